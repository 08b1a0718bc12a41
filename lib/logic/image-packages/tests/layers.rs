//! Scans images that the tests build layer by layer.
use std::fs;
use std::path::{Path, PathBuf};

use delivery_records::{Confidence, Package};
use files::sha256_hex;
use oci::{Descriptor, ImageSink, Layout, media_type};
use sbom::Bom;
use serde_json::json;

/// A builder for a layer's tar archive.
#[derive(Default)]
struct Layer(Vec<u8>);

impl Layer {
    fn entry(mut self, path: &[u8], kind: u8, link: &str, content: &[u8], mode: u32) -> Self {
        let mut header = [0; 512];
        header[..path.len()].copy_from_slice(path);
        header[100..107].copy_from_slice(format!("{mode:07o}").as_bytes());
        header[124..135].copy_from_slice(format!("{:011o}", content.len()).as_bytes());
        header[148..156].fill(b' ');
        header[156] = kind;
        header[157..157 + link.len()].copy_from_slice(link.as_bytes());
        header[257..265].copy_from_slice(b"ustar\x0000");

        let header_checksum: u32 = header.iter().map(|&byte| u32::from(byte)).sum();
        header[148..155].copy_from_slice(format!("{header_checksum:06o}\0").as_bytes());
        self.0.extend(header);
        self.0.extend(content);
        self.0.resize(self.0.len().next_multiple_of(512), 0);
        self
    }

    fn file(self, path: &str, content: impl AsRef<[u8]>) -> Self {
        self.entry(path.as_bytes(), b'0', "", content.as_ref(), 0o644)
    }

    fn executable(self, path: &str, content: impl AsRef<[u8]>) -> Self {
        self.entry(path.as_bytes(), b'0', "", content.as_ref(), 0o755)
    }

    fn hard_link(self, path: &str, target: &str) -> Self {
        self.entry(path.as_bytes(), b'1', target, b"", 0o644)
    }

    fn symlink(self, path: &str, target: &str) -> Self {
        self.entry(path.as_bytes(), b'2', target, b"", 0o777)
    }

    fn to_tar(&self) -> Vec<u8> {
        [self.0.as_slice(), &[0; 1024]].concat()
    }
}

/// A temporary directory for an image in the format of `docker save`, and for its cache.
struct ImageFixture {
    dir: tempfile::TempDir,
}

impl ImageFixture {
    fn new() -> Self {
        Self { dir: tempfile::tempdir().unwrap() }
    }

    fn cache(&self) -> PathBuf {
        self.dir.path().join("cache")
    }

    fn image(&self, layers: &[Layer]) -> oci::Image {
        let layers: Vec<_> = layers.iter().map(Layer::to_tar).collect();
        let digests: Vec<_> = layers.iter().map(|layer| format!("sha256:{}", sha256_hex(layer))).collect();
        let steps: Vec<_> =
            (0..layers.len()).map(|index| json!({"created_by": format!("step {index}")})).collect();
        let config = json!({"architecture": "amd64", "os": "linux", "config": {},
            "rootfs": {"type": "layers", "diff_ids": digests}, "history": steps});
        let names: Vec<_> = (0..layers.len()).map(|index| format!("{index}/layer.tar")).collect();
        let manifest = json!([{"Config": "config.json", "RepoTags": ["app:1"], "Layers": names}]);

        let mut archive = Layer::default();
        for (name, layer) in names.iter().zip(&layers) {
            archive = archive.file(name, layer);
        }

        let archive =
            archive.file("config.json", config.to_string()).file("manifest.json", manifest.to_string());
        let path = self.dir.path().join("app.tar");
        fs::write(&path, archive.to_tar()).unwrap();
        open(&path)
    }
}

fn open(path: &Path) -> oci::Image {
    let platform = "linux/amd64".parse().unwrap();
    oci::ImageLocation::DockerArchive { file: path.to_owned(), name: None }
        .open_image(Some(&platform))
        .unwrap()
}

fn scan_layers(layers: &[Layer]) -> Bom {
    image_packages::scan_image(&ImageFixture::new().image(layers), "app", None).unwrap()
}

fn dpkg_status(packages: &[(&str, &str)]) -> String {
    let paragraph = |(name, version): &(&str, &str)| {
        format!("Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {version}\n")
    };
    packages.iter().map(paragraph).collect::<Vec<_>>().join("\n")
}

const DEBIAN_OS_RELEASE: &str = "ID=debian\nVERSION_ID=\"12\"\n";
const DPKG_STATUS_PATH: &str = "var/lib/dpkg/status";

fn metadata(name: &str, version: &str) -> String {
    format!("Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
}

fn packages_named<'a>(bom: &'a Bom, name: &str) -> Vec<&'a Package> {
    bom.packages.iter().filter(|package| package.name == name).collect()
}

fn layer_index(package: &Package) -> u32 {
    package.layer.as_ref().unwrap().index
}

#[test]
fn attributes_a_package_to_the_layer_that_added_its_version() {
    let base_layer = Layer::default()
        .file("etc/os-release", DEBIAN_OS_RELEASE)
        .file(DPKG_STATUS_PATH, dpkg_status(&[("apt", "2.6"), ("libc6", "2.36-9"), ("nano", "7")]));
    let upgrade = Layer::default().file(
        DPKG_STATUS_PATH,
        dpkg_status(&[("apt", "2.6"), ("curl", "7.88"), ("libc6", "2.36-9+deb12u4")]),
    );
    let install_jq = Layer::default().file(
        DPKG_STATUS_PATH,
        dpkg_status(&[("apt", "2.6"), ("curl", "7.88"), ("jq", "1.6"), ("libc6", "2.36-9+deb12u4")]),
    );
    let bom = scan_layers(&[base_layer, upgrade, install_jq]);
    let layers: Vec<_> =
        bom.packages.iter().map(|package| (package.name.as_str(), layer_index(package))).collect();
    assert_eq!(layers, [("apt", 0), ("curl", 1), ("jq", 2), ("libc6", 1)]);

    let libc = packages_named(&bom, "libc6")[0];
    assert_eq!(libc.purl, "pkg:deb/debian/libc6@2.36-9%2Bdeb12u4?arch=amd64&distro=debian-12");
    assert_eq!(libc.layer.as_ref().unwrap().created_by.as_deref(), Some("step 1"));
    assert_eq!(libc.distro.as_deref(), Some("debian-12"));
}

#[test]
fn reads_the_distroless_release_through_a_symlink() {
    let layer = Layer::default()
        .symlink("etc/os-release", "../usr/lib/os-release")
        .file("usr/lib/os-release", DEBIAN_OS_RELEASE)
        .file("var/lib/dpkg/status.d/base", "Package: base-files\nVersion: 12.4\nArchitecture: amd64\n")
        .file("var/lib/dpkg/status.d/base.md5sums", "0  usr/lib/python3/dist-packages/six.egg-info\n")
        .file("usr/lib/python3/dist-packages/six.egg-info", metadata("six", "1.16.0"));
    let bom = scan_layers(&[layer]);
    assert_eq!(bom.list.distro.as_deref(), Some("debian-12"));
    assert_eq!(packages_named(&bom, "base-files")[0].location, "var/lib/dpkg/status.d/base");
    assert_eq!(packages_named(&bom, "six")[0].owner.as_deref(), Some("base"));
    assert!(bom.list.unread.is_empty());
}

#[test]
fn follows_a_release_symlink_to_an_unusual_path() {
    let layer = Layer::default()
        .file("store/a1/release", "ID=wolfi\nVERSION_ID=1\n")
        .symlink("etc/os-release", "/store/a1/release");
    assert_eq!(scan_layers(&[layer]).list.distro.as_deref(), Some("wolfi-1"));
}

#[test]
fn reads_metadata_hard_linked_to_a_lower_layer() {
    let store = Layer::default().file("store/0123", metadata("Jinja2", "3.1.2"));
    let link_layer = Layer::default().hard_link("venv/Jinja2-3.1.2.dist-info/METADATA", "store/0123");
    let bom = scan_layers(&[store, link_layer]);
    let [package] = bom.packages.as_slice() else { panic!("{bom:?}") };
    assert_eq!(
        (package.location.as_str(), layer_index(package)),
        ("venv/Jinja2-3.1.2.dist-info/METADATA", 1)
    );
}

#[test]
fn omits_packages_that_a_higher_layer_removes() {
    let metadata_path = |name: &str| format!("lib/{name}-1.dist-info/METADATA");
    let mut base_layer = Layer::default();
    for name in ["a", "b", "c", "d", "e"] {
        base_layer = base_layer.file(&metadata_path(name), metadata(name, "1"));
    }

    let base_layer = base_layer.file("opt/x/f-1.dist-info/METADATA", metadata("f", "1"));
    let upper_layer = Layer::default()
        .file("lib/a-1.dist-info/.wh.METADATA", "")
        .file("lib/.wh.b-1.dist-info", "")
        .file(&metadata_path("c"), metadata("c", "2"))
        .file("lib/d-1.dist-info", "no folder any more")
        .file("opt/x/.wh..wh..opq", "");
    let bom = scan_layers(&[base_layer, upper_layer]);
    let remaining_packages: Vec<_> =
        bom.packages.iter().map(|p| (p.name.as_str(), p.version.as_str(), layer_index(p))).collect();
    assert_eq!(remaining_packages, [("c", "2", 1), ("e", "1", 0)]);
}

#[test]
fn lists_a_package_once_per_location() {
    let manifest = r#"{"name":"a","version":"1.0.0"}"#;
    let layer = Layer::default()
        .file("./x/node_modules/a/package.json", manifest)
        .file("y/node_modules/a/package.json", manifest)
        .hard_link("z/node_modules/a/package.json", "y/node_modules/a/package.json");
    let bom = scan_layers(&[layer]);
    let locations: Vec<_> =
        packages_named(&bom, "a").iter().map(|package| package.location.as_str()).collect();
    assert_eq!(locations, ["x", "y", "z"].map(|dir| format!("{dir}/node_modules/a/package.json")));
}

#[test]
fn reports_an_empty_deleted_or_invalid_database() {
    for (layers, reason) in [
        (vec![Layer::default().file(DPKG_STATUS_PATH, "")], "lists no package"),
        (
            vec![
                Layer::default().file(DPKG_STATUS_PATH, dpkg_status(&[("apt", "2")])),
                Layer::default().file("var/lib/.wh.dpkg", ""),
            ],
            "removed by a later layer",
        ),
        (vec![Layer::default().file("var/lib/rpm/Packages", "hello")], "not an rpm database"),
        (vec![Layer::default().file("var/lib/rpm/rpmdb.sqlite-wal", "hello")], "only has its log"),
        // An image squashed after its database was removed, or a distribution with an unsupported database.
        (vec![Layer::default().file("etc/os-release", DEBIAN_OS_RELEASE)], "says debian-12"),
    ] {
        let bom = scan_layers(&layers);
        assert!(
            bom.list.unread.iter().any(|file| file.why.contains(reason)),
            "{reason}: {:?}",
            bom.list.unread
        );
    }

    assert!(scan_layers(&[Layer::default().file("hello", "world")]).list.unread.is_empty());
}

#[test]
fn scans_an_rpm_image_with_only_usr_lib_os_release() {
    let database = fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/rpm/rpmdb.sqlite")).unwrap();
    let wal = fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/rpm/rpmdb.sqlite-wal")).unwrap();
    let layer = Layer::default()
        .file("usr/lib/os-release", "ID=\"rhel\"\nVERSION_ID=\"9.3\"\n")
        .file("var/lib/rpm/rpmdb.sqlite-wal", wal)
        .file("var/lib/rpm/rpmdb.sqlite", database);
    let bom = scan_layers(&[layer]);
    assert_eq!(bom.packages.len(), 42);

    let big_package = packages_named(&bom, "big")[0];
    assert_eq!(
        big_package.purl,
        "pkg:rpm/redhat/big@2.5-1.el9?arch=x86_64&distro=rhel-9.3&epoch=32&upstream=large-2.5-1.el9.src.rpm"
    );
}

#[test]
fn uses_a_lock_file_only_if_its_packages_are_not_installed() {
    let lock = "# yarn lockfile v1\n\n\na@^1:\n  version \"1.0.0\"\n\nb@^2:\n  version \"2.0.0\"\n";
    let installed_package_json = r#"{"name":"a","version":"1.0.0"}"#;
    let layer = Layer::default()
        .file("bundled/yarn.lock", lock)
        .file("bundled/package.json", r#"{"name":"app","version":"1.0.0"}"#)
        .file("installed/yarn.lock", lock)
        .file("installed/node_modules/a/package.json", installed_package_json);
    let bom = scan_layers(&[layer]);
    let actual: Vec<_> =
        bom.packages.iter().map(|p| (p.location.as_str(), p.name.as_str(), p.confidence)).collect();

    assert_eq!(
        actual,
        [
            ("installed/node_modules/a/package.json", "a", Confidence::High),
            ("bundled/package.json", "app", Confidence::High),
            ("bundled/yarn.lock", "b", Confidence::Low)
        ]
    );
}

#[test]
fn installed_python_packages_supersede_requirements_anywhere() {
    let bom = scan_layers(&[Layer::default()
        .file("usr/lib/python3/site-packages/Foo_Bar-3.6.dist-info/METADATA", metadata("Foo_Bar", "3.6"))
        .file("srv/requirements.txt", "foo-bar==3.4\nrich\nfoo.bar\n")]);
    assert_eq!(bom.packages.iter().map(|package| &*package.version).collect::<Vec<_>>(), ["3.6"]);
    let notes: Vec<_> = bom.list.harmless.iter().map(|file| (&*file.location, &*file.why)).collect();
    assert_eq!(bom.list.unread, []);
    assert_eq!(notes, [("srv/requirements.txt", "requires rich in any version, but none is installed")]);
}

#[test]
fn prefers_go_mod_versions_to_go_sum() {
    let bom = scan_layers(&[Layer::default()
        .file("srv/go.mod", "module example.com/app\nrequire example.com/a v1.0.0\n")
        .file("srv/go.sum", "example.com/a v1.1.0 h1:x=\nexample.com/b v1.0.0 h1:x=\n")]);
    let names: Vec<_> = bom.packages.iter().map(|package| package.purl.as_str()).collect();
    assert_eq!(names, ["pkg:golang/example.com/a@v1.0.0", "pkg:golang/example.com/b@v1.0.0"]);
}

/// The base layer of a Windows image is a foreign layer, available only from its vendor.
#[test]
fn reports_a_missing_foreign_layer_and_scans_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let put_blob = |kind: &str, content: &[u8]| {
        let descriptor = Descriptor::from_content(kind, content);
        layout.put(&descriptor, &mut &*content).unwrap();
        descriptor
    };
    let scan_with_missing_layer = |first: &str| {
        let missing_layer = Descriptor::from_content(first, b"not here");
        let files = Layer::default().file("app/a-1.dist-info/METADATA", metadata("a", "1")).to_tar();
        let app_layer = put_blob(media_type::LAYER, &files);
        let config = json!({"os": "windows", "architecture": "amd64",
            "rootfs": {"type": "layers", "diff_ids": [missing_layer.digest, app_layer.digest]}});
        let config = put_blob(media_type::CONFIG, config.to_string().as_bytes());
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": [missing_layer, app_layer]});
        let root = put_blob(media_type::MANIFEST, manifest.to_string().as_bytes());
        layout.publish(&root, Some("1")).unwrap();
        let source =
            oci::ImageLocation::Layout { directory: dir.path().to_owned(), name: Some("1".to_owned()) };
        image_packages::scan_image(&source.open_image(None).unwrap(), "app", None)
    };
    let bom = scan_with_missing_layer("application/vnd.docker.image.rootfs.foreign.diff.tar.gzip").unwrap();
    assert_eq!((bom.packages.len(), bom.list.unread.len()), (1, 1));
    assert!(bom.list.unread[0].location.starts_with("sha256:"));
    assert!(scan_with_missing_layer(media_type::LAYER).is_err(), "a missing regular layer is an error");
}

#[test]
fn uses_the_last_entry_of_a_duplicated_path() {
    let layer = Layer::default()
        .file(DPKG_STATUS_PATH, dpkg_status(&[("apt", "1")]))
        .file(DPKG_STATUS_PATH, dpkg_status(&[("apt", "2")]));
    let bom = scan_layers(&[layer]);
    assert_eq!(bom.packages.iter().map(|package| package.version.as_str()).collect::<Vec<_>>(), ["2"]);
}

#[test]
fn handles_paths_that_are_not_utf8() {
    let path = b"caf\xe9/a-1.dist-info/METADATA";
    let fixture = ImageFixture::new();
    let image =
        fixture.image(&[Layer::default().entry(path, b'0', "", metadata("a", "1").as_bytes(), 0o644)]);
    for _ in 0..2 {
        let bom = image_packages::scan_image(&image, "app", Some(&fixture.cache())).unwrap();
        assert_eq!(bom.packages[0].location, "caf\u{fffd}/a-1.dist-info/METADATA");
    }
}

/// Builds a minimal ELF file with inline Go build information.
fn go_executable(version: &str) -> Vec<u8> {
    let mut program = vec![0; 4096];
    // An ELF header with one writable segment at offset 4096.
    program[..6].copy_from_slice(b"\x7fELF\x02\x01");
    program[32] = 64;
    (program[54], program[56]) = (56, 1);
    (program[64], program[68], program[73], program[97]) = (1, 6, 16, 16);
    program.extend(b"\xff Go buildinf:\x08\x02");
    program.extend([0; 16]);

    program.push(u8::try_from(version.len()).unwrap());
    program.extend(version.as_bytes());
    program.resize(8192, 0);
    program
}

#[test]
fn finds_go_executables_and_their_hard_links() {
    let layer = Layer::default()
        .executable("usr/bin/a", go_executable("go1.22.1"))
        .hard_link("usr/bin/b", "usr/bin/a")
        .file("usr/share/not-a-program", go_executable("go1.22.1"));
    let bom = scan_layers(&[layer]);
    let locations: Vec<_> =
        packages_named(&bom, "stdlib").iter().map(|package| package.location.as_str()).collect();
    assert_eq!(locations, ["usr/bin/a", "usr/bin/b"]);
}

#[test]
fn reuses_cached_layer_scans() {
    let fixture = ImageFixture::new();
    let base_layer = || {
        Layer::default()
            .file("etc/os-release", DEBIAN_OS_RELEASE)
            .file(DPKG_STATUS_PATH, dpkg_status(&[("apt", "2.6")]))
    };

    let upper_layer =
        || Layer::default().file("x/a-1.dist-info/METADATA", metadata("a", "1")).file("x/.wh.b", "");
    let image = fixture.image(&[base_layer(), upper_layer()]);
    let first_bom = image_packages::scan_image(&image, "app", Some(&fixture.cache())).unwrap();
    assert_eq!(first_bom.packages.len(), 2);

    // Corrupt a layer in the archive, so that only a cache hit can succeed.
    let archive = fixture.dir.path().join("app.tar");
    let mut archive_bytes = fs::read(&archive).unwrap();
    let offset = memchr::memmem::find(&archive_bytes, b"ID=debian").unwrap();
    archive_bytes[offset] = b'X';
    fs::write(&archive, &archive_bytes).unwrap();

    let image = open(&archive);
    assert_eq!(image_packages::scan_image(&image, "app", Some(&fixture.cache())).unwrap(), first_bom);

    // A corrupt cache entry is a cache miss.
    for entry in fs::read_dir(fixture.cache()).unwrap() {
        let path = entry.unwrap().path();
        let mut cache_entry = fs::read(&path).unwrap();
        let middle = cache_entry.len() / 2;
        cache_entry[middle] ^= 1;
        fs::write(&path, cache_entry).unwrap();
    }

    assert!(
        image_packages::scan_image(&image, "app", Some(&fixture.cache())).is_err(),
        "the rescanned layer has a wrong digest"
    );

    let other_fixture = ImageFixture::new();
    let image = other_fixture.image(&[base_layer(), Layer::default()]);
    assert_eq!(image_packages::scan_image(&image, "app", Some(&fixture.cache())).unwrap().packages.len(), 1);
}

#[test]
fn a_root_directory_is_read_like_an_image() {
    let root = tempfile::tempdir().unwrap();
    for (path, content) in
        [("etc/os-release", DEBIAN_OS_RELEASE.to_owned()), (DPKG_STATUS_PATH, dpkg_status(&[("apt", "2.6")]))]
    {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    let bom = image_packages::scan_image(&oci::Image::from_tree(root.path()), "root", None).unwrap();
    assert_eq!(bom.packages[0].purl, "pkg:deb/debian/apt@2.6?arch=amd64&distro=debian-12");
    assert_eq!(bom.packages[0].layer, None);
}

fn purls(bom: &Bom) -> Vec<&str> {
    bom.packages.iter().map(|package| package.purl.as_str()).collect()
}

#[test]
fn ignores_locked_gems_that_bundler_left_out_of_another_directory() {
    let lock = "GEM\n  specs:\n    json (2.7.1)\n    puma (6.5.0)\n    web-console (4.2.0)\n\nDEPENDENCIES\n";
    let gemspec = |name: &str, version: &str| format!("  s.name = \"{name}\"\n  s.version = \"{version}\"\n");
    let ruby = || {
        Layer::default()
            .file("rails/Gemfile.lock", lock)
            .file("usr/local/lib/ruby/specifications/default/json.gemspec", gemspec("json", "2.7.1"))
    };
    assert_eq!(scan_layers(&[ruby()]).packages.len(), 3, "a default gem does not show an installed bundle");

    let bundle =
        Layer::default().file("usr/local/bundle/specifications/puma.gemspec", gemspec("puma", "6.5.0"));
    assert_eq!(purls(&scan_layers(&[ruby(), bundle])), ["pkg:gem/json@2.7.1", "pkg:gem/puma@6.5.0"]);
}

#[test]
fn ignores_locked_packages_of_projects_installed_in_a_venv_or_a_parent_directory() {
    let yarn_lock = "# yarn lockfile v1\n\n\na@^1:\n  version \"1.0.0\"\n\nb@^2:\n  version \"2.0.0\"\n";
    let bom = scan_layers(&[Layer::default()
        .file("srv/requirements.txt", "idna==3.6\npytest==8.0.0\n")
        .file("opt/venv/idna-3.6.dist-info/METADATA", metadata("idna", "3.6"))
        .file("opt/app/yarn.lock", yarn_lock)
        .file("opt/node_modules/a/package.json", r#"{"name":"a","version":"1.0.0"}"#)]);
    assert_eq!(purls(&bom), ["pkg:npm/a@1.0.0", "pkg:pypi/idna@3.6"]);
}

#[test]
fn lists_runtimes_unless_the_distribution_installed_them() {
    let program = |text: &str| [b"\x7fELF".as_slice(), &vec![0; (256 << 10) - 16], text.as_bytes()].concat();
    let bom = scan_layers(&[Layer::default()
        .file("var/lib/dpkg/status", dpkg_status(&[("nginx", "1.22.1-9")]))
        .executable("usr/sbin/nginx", program("nginx version: nginx/1.22.1\n"))
        .executable("usr/local/bin/node", program("node.js/v22.11.0\0"))
        .file("opt/java/release", "IMPLEMENTOR=\"x\"\nJAVA_VERSION=\"17.0.9\"\n")
        .executable(
            "opt/web/nginx",
            [b"\x7fELF".as_slice(), &[0; 64], b"nginx version: nginx/1.27.3\n"].concat(),
        )
        .file("opt/app/release", "1.0\n")]);

    assert_eq!(
        purls(&bom)[1..],
        ["pkg:generic/java@17.0.9", "pkg:generic/nginx@1.27.3", "pkg:generic/node@22.11.0"]
    );
    assert_eq!(bom.list.unread, []);
}

#[test]
fn lists_packages_of_conda_r_julia_and_old_nuget_projects() {
    let bom = scan_layers(&[Layer::default()
        .file("opt/conda/conda-meta/history", "")
        .file(
            "opt/conda/conda-meta/zlib-1.3.1-h1_2.json",
            r#"{"name":"zlib","version":"1.3.1","build":"h1_2"}"#,
        )
        .file("usr/lib/R/site-library/gh/DESCRIPTION", "Package: gh\nVersion: 1.4.1\nBuilt: R 4.4.0\n")
        .file(
            "app/Manifest.toml",
            "[[deps.Dates]]\nuuid = \"1\"\n[[deps.HTTP]]\nuuid = \"2\"\nversion = \"1.10.0\"\n",
        )
        .file("web/packages.config", r#"<packages><package id="A.B" version="6.0.4"/></packages>"#)]);

    let expected = [
        "pkg:conda/zlib@1.3.1?build=h1_2",
        "pkg:cran/gh@1.4.1",
        "pkg:julia/HTTP@1.10.0",
        "pkg:nuget/A.B@6.0.4",
    ];
    assert_eq!(purls(&bom), expected);
    assert_eq!(bom.list.unread, []);
}
