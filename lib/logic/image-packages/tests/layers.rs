//! Images of known content, layer by layer.
use std::fs;
use std::path::{Path, PathBuf};

use files::sha256_hex;
use image_records::{Confidence, Package};
use oci::{Descriptor, ImageSink, Layout, media_type};
use sbom::Bom;
use serde_json::json;

/// A layer: a tar file as it grows.
#[derive(Default)]
struct Layer(Vec<u8>);

impl Layer {
    fn entry(mut self, path: &[u8], kind: u8, link: &str, content: &[u8], mode: u32) -> Self {
        let mut head = [0; 512];
        head[..path.len()].copy_from_slice(path);
        head[100..107].copy_from_slice(format!("{mode:07o}").as_bytes());
        head[124..135].copy_from_slice(format!("{:011o}", content.len()).as_bytes());
        head[148..156].fill(b' ');
        head[156] = kind;
        head[157..157 + link.len()].copy_from_slice(link.as_bytes());
        head[257..265].copy_from_slice(b"ustar\x0000");
        let sum: u32 = head.iter().map(|&byte| u32::from(byte)).sum();
        head[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
        self.0.extend(head);
        self.0.extend(content);
        self.0.resize(self.0.len().next_multiple_of(512), 0);
        self
    }

    fn file(self, path: &str, content: impl AsRef<[u8]>) -> Self {
        self.entry(path.as_bytes(), b'0', "", content.as_ref(), 0o644)
    }

    fn program(self, path: &str, content: impl AsRef<[u8]>) -> Self {
        self.entry(path.as_bytes(), b'0', "", content.as_ref(), 0o755)
    }

    fn hard(self, path: &str, target: &str) -> Self {
        self.entry(path.as_bytes(), b'1', target, b"", 0o644)
    }

    fn symbolic(self, path: &str, target: &str) -> Self {
        self.entry(path.as_bytes(), b'2', target, b"", 0o777)
    }

    fn whole(&self) -> Vec<u8> {
        [self.0.as_slice(), &[0; 1024]].concat()
    }
}

/// An image as `docker save` writes it.
struct Saved {
    folder: tempfile::TempDir,
}

impl Saved {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap() }
    }

    fn cache(&self) -> PathBuf {
        self.folder.path().join("cache")
    }

    fn image(&self, layers: &[Layer]) -> oci::Image {
        let layers: Vec<_> = layers.iter().map(Layer::whole).collect();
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
        let path = self.folder.path().join("app.tar");
        fs::write(&path, archive.whole()).unwrap();
        open(&path)
    }
}

fn open(path: &Path) -> oci::Image {
    let platform = "linux/amd64".parse().unwrap();
    oci::ImageLocation::DockerArchive { file: path.to_owned(), name: None }
        .open_image(Some(&platform))
        .unwrap()
}

fn contents(layers: &[Layer]) -> Bom {
    image_packages::contents(&Saved::new().image(layers), "app", None).unwrap()
}

fn deb(packages: &[(&str, &str)]) -> String {
    let paragraph = |(name, version): &(&str, &str)| {
        format!("Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {version}\n")
    };
    packages.iter().map(paragraph).collect::<Vec<_>>().join("\n")
}

const DEBIAN: &str = "ID=debian\nVERSION_ID=\"12\"\n";
const STATUS: &str = "var/lib/dpkg/status";

fn metadata(name: &str, version: &str) -> String {
    format!("Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
}

fn found<'a>(bom: &'a Bom, name: &str) -> Vec<&'a Package> {
    bom.packages.iter().filter(|package| package.name == name).collect()
}

fn layer(package: &Package) -> u32 {
    package.layer.as_ref().unwrap().index
}

#[test]
fn a_package_says_the_layer_that_brought_its_version() {
    let base = Layer::default()
        .file("etc/os-release", DEBIAN)
        .file(STATUS, deb(&[("apt", "2.6"), ("libc6", "2.36-9"), ("nano", "7")]));
    let upgrade =
        Layer::default().file(STATUS, deb(&[("apt", "2.6"), ("curl", "7.88"), ("libc6", "2.36-9+deb12u4")]));
    let more = Layer::default()
        .file(STATUS, deb(&[("apt", "2.6"), ("curl", "7.88"), ("jq", "1.6"), ("libc6", "2.36-9+deb12u4")]));
    let bom = contents(&[base, upgrade, more]);
    let layers: Vec<_> = bom.packages.iter().map(|package| (package.name.as_str(), layer(package))).collect();
    assert_eq!(layers, [("apt", 0), ("curl", 1), ("jq", 2), ("libc6", 1)]);
    let libc = found(&bom, "libc6")[0];
    assert_eq!(libc.purl, "pkg:deb/debian/libc6@2.36-9%2Bdeb12u4?arch=amd64&distro=debian-12");
    assert_eq!(libc.layer.as_ref().unwrap().created_by.as_deref(), Some("step 1"));
    assert_eq!(libc.distro.as_deref(), Some("debian-12"));
}

#[test]
fn distroless_says_its_release_through_a_link() {
    let layer = Layer::default()
        .symbolic("etc/os-release", "../usr/lib/os-release")
        .file("usr/lib/os-release", DEBIAN)
        .file("var/lib/dpkg/status.d/base", "Package: base-files\nVersion: 12.4\nArchitecture: amd64\n")
        .file("var/lib/dpkg/status.d/base.md5sums", "0  usr/lib/python3/dist-packages/six.egg-info\n")
        .file("usr/lib/python3/dist-packages/six.egg-info", metadata("six", "1.16.0"));
    let bom = contents(&[layer]);
    assert_eq!(bom.list.distro.as_deref(), Some("debian-12"));
    assert_eq!(found(&bom, "base-files")[0].location, "var/lib/dpkg/status.d/base");
    assert_eq!(found(&bom, "six")[0].owner.as_deref(), Some("base"));
    assert!(bom.list.unread.is_empty());
}

#[test]
fn a_release_behind_an_unusual_link_is_found() {
    let layer = Layer::default()
        .file("store/a1/release", "ID=wolfi\nVERSION_ID=1\n")
        .symbolic("etc/os-release", "/store/a1/release");
    assert_eq!(contents(&[layer]).list.distro.as_deref(), Some("wolfi-1"));
}

#[test]
fn metadata_that_is_a_link_to_a_file_of_a_lower_layer_is_read() {
    let store = Layer::default().file("store/0123", metadata("Jinja2", "3.1.2"));
    let linked = Layer::default().hard("venv/Jinja2-3.1.2.dist-info/METADATA", "store/0123");
    let bom = contents(&[store, linked]);
    let [package] = bom.packages.as_slice() else { panic!("{bom:?}") };
    assert_eq!((package.location.as_str(), layer(package)), ("venv/Jinja2-3.1.2.dist-info/METADATA", 1));
}

#[test]
fn what_a_higher_layer_takes_away_is_gone() {
    let place = |name: &str| format!("lib/{name}-1.dist-info/METADATA");
    let mut base = Layer::default();
    for name in ["a", "b", "c", "d", "e"] {
        base = base.file(&place(name), metadata(name, "1"));
    }
    let base = base.file("opt/x/f-1.dist-info/METADATA", metadata("f", "1"));
    let above = Layer::default()
        .file("lib/a-1.dist-info/.wh.METADATA", "")
        .file("lib/.wh.b-1.dist-info", "")
        .file(&place("c"), metadata("c", "2"))
        .file("lib/d-1.dist-info", "no folder any more")
        .file("opt/x/.wh..wh..opq", "");
    let bom = contents(&[base, above]);
    let left: Vec<_> = bom.packages.iter().map(|p| (p.name.as_str(), p.version.as_str(), layer(p))).collect();
    assert_eq!(left, [("c", "2", 1), ("e", "1", 0)]);
}

#[test]
fn a_package_that_is_there_twice_has_two_records() {
    let manifest = r#"{"name":"a","version":"1.0.0"}"#;
    let layer = Layer::default()
        .file("./x/node_modules/a/package.json", manifest)
        .file("y/node_modules/a/package.json", manifest)
        .hard("z/node_modules/a/package.json", "y/node_modules/a/package.json");
    let bom = contents(&[layer]);
    let places: Vec<_> = found(&bom, "a").iter().map(|package| package.location.as_str()).collect();
    assert_eq!(places, ["x", "y", "z"].map(|folder| format!("{folder}/node_modules/a/package.json")));
}

#[test]
fn a_database_that_says_nothing_is_no_answer() {
    for (layers, why) in [
        (vec![Layer::default().file(STATUS, "")], "lists no package"),
        (
            vec![
                Layer::default().file(STATUS, deb(&[("apt", "2")])),
                Layer::default().file("var/lib/.wh.dpkg", ""),
            ],
            "removed by a later layer",
        ),
        (vec![Layer::default().file("var/lib/rpm/Packages", "hello")], "not an rpm database"),
        (vec![Layer::default().file("var/lib/rpm/rpmdb.sqlite-wal", "hello")], "only has its log"),
        // Squashed after its database was removed, or of a distribution with another one.
        (vec![Layer::default().file("etc/os-release", DEBIAN)], "says debian-12"),
    ] {
        let bom = contents(&layers);
        assert!(bom.list.unread.iter().any(|file| file.why.contains(why)), "{why}: {:?}", bom.list.unread);
    }
    assert!(contents(&[Layer::default().file("hello", "world")]).list.unread.is_empty());
}

#[test]
fn rpm_without_a_release_file_of_its_own_says_its_release() {
    let database = fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/rpm/rpmdb.sqlite")).unwrap();
    let log = fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/rpm/rpmdb.sqlite-wal")).unwrap();
    let layer = Layer::default()
        .file("usr/lib/os-release", "ID=\"rhel\"\nVERSION_ID=\"9.3\"\n")
        .file("var/lib/rpm/rpmdb.sqlite-wal", log)
        .file("var/lib/rpm/rpmdb.sqlite", database);
    let bom = contents(&[layer]);
    assert_eq!(bom.packages.len(), 42);
    let big = found(&bom, "big")[0];
    assert_eq!(
        big.purl,
        "pkg:rpm/redhat/big@2.5-1.el9?arch=x86_64&distro=rhel-9.3&epoch=32&upstream=large-2.5-1.el9.src.rpm"
    );
}

#[test]
fn a_lock_file_counts_where_nothing_is_installed() {
    let lock = "# yarn lockfile v1\n\n\na@^1:\n  version \"1.0.0\"\n\nb@^2:\n  version \"2.0.0\"\n";
    let installed = r#"{"name":"a","version":"1.0.0"}"#;
    let layer = Layer::default()
        .file("bundled/yarn.lock", lock)
        .file("bundled/package.json", r#"{"name":"app","version":"1.0.0"}"#)
        .file("installed/yarn.lock", lock)
        .file("installed/node_modules/a/package.json", installed);
    let bom = contents(&[layer]);
    let all: Vec<_> =
        bom.packages.iter().map(|p| (p.location.as_str(), p.name.as_str(), p.confidence)).collect();
    assert_eq!(
        all,
        [
            ("installed/node_modules/a/package.json", "a", Confidence::High),
            ("bundled/package.json", "app", Confidence::High),
            ("bundled/yarn.lock", "b", Confidence::Low)
        ]
    );
}

#[test]
fn python_has_one_version_of_a_package_wherever_its_lock_file_is() {
    let bom = contents(&[Layer::default()
        .file("usr/lib/python3/site-packages/Foo_Bar-3.6.dist-info/METADATA", metadata("Foo_Bar", "3.6"))
        .file("srv/requirements.txt", "foo-bar==3.4\nrich\nfoo.bar\n")]);
    assert_eq!(bom.packages.iter().map(|package| &*package.version).collect::<Vec<_>>(), ["3.6"]);
    let unread: Vec<_> = bom.list.unread.iter().map(|file| (&*file.location, &*file.why)).collect();
    assert_eq!(unread, [("srv/requirements.txt", "requires rich in any version, but none is installed")]);
}

#[test]
fn of_go_s_files_the_one_that_chooses_versions_counts() {
    let bom = contents(&[Layer::default()
        .file("srv/go.mod", "module example.com/app\nrequire example.com/a v1.0.0\n")
        .file("srv/go.sum", "example.com/a v1.1.0 h1:x=\nexample.com/b v1.0.0 h1:x=\n")]);
    let names: Vec<_> = bom.packages.iter().map(|package| package.purl.as_str()).collect();
    assert_eq!(names, ["pkg:golang/example.com/a@v1.0.0", "pkg:golang/example.com/b@v1.0.0"]);
}

/// Windows' first layer may be had from its maker alone.
#[test]
fn a_layer_that_stayed_with_its_maker_is_said_and_the_others_are_read() {
    let folder = tempfile::tempdir().unwrap();
    let layout = Layout::create(folder.path()).unwrap();
    let put = |kind: &str, content: &[u8]| {
        let put = Descriptor::from_content(kind, content);
        layout.put(&put, &mut &*content).unwrap();
        put
    };
    let open = |first: &str| {
        let first = Descriptor::from_content(first, b"not here");
        let files = Layer::default().file("app/a-1.dist-info/METADATA", metadata("a", "1")).whole();
        let own = put(media_type::LAYER, &files);
        let config = json!({"os": "windows", "architecture": "amd64",
            "rootfs": {"type": "layers", "diff_ids": [first.digest, own.digest]}});
        let config = put(media_type::CONFIG, config.to_string().as_bytes());
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": [first, own]});
        let root = put(media_type::MANIFEST, manifest.to_string().as_bytes());
        layout.publish(&root, Some("1")).unwrap();
        let place =
            oci::ImageLocation::Layout { directory: folder.path().to_owned(), name: Some("1".to_owned()) };
        image_packages::contents(&place.open_image(None).unwrap(), "app", None)
    };
    let bom = open("application/vnd.docker.image.rootfs.foreign.diff.tar.gzip").unwrap();
    assert_eq!((bom.packages.len(), bom.list.unread.len()), (1, 1));
    assert!(bom.list.unread[0].location.starts_with("sha256:"));
    assert!(open(media_type::LAYER).is_err(), "one of its own is missing");
}

#[test]
fn a_file_that_comes_twice_in_a_layer_counts_once() {
    let layer = Layer::default().file(STATUS, deb(&[("apt", "1")])).file(STATUS, deb(&[("apt", "2")]));
    let bom = contents(&[layer]);
    assert_eq!(bom.packages.iter().map(|package| package.version.as_str()).collect::<Vec<_>>(), ["2"]);
}

#[test]
fn a_name_that_is_no_text_is_no_obstacle() {
    let path = b"caf\xe9/a-1.dist-info/METADATA";
    let saved = Saved::new();
    let image = saved.image(&[Layer::default().entry(path, b'0', "", metadata("a", "1").as_bytes(), 0o644)]);
    for _ in 0..2 {
        let bom = image_packages::contents(&image, "app", Some(&saved.cache())).unwrap();
        assert_eq!(bom.packages[0].location, "caf\u{fffd}/a-1.dist-info/METADATA");
    }
}

/// The inline form of Go's build information in what looks like a program.
fn go(version: &str) -> Vec<u8> {
    let mut program = vec![0; 4096];
    // An ELF file whose one segment, from 4096 on, can be written to.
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
fn programs_of_go_and_their_other_names_are_found() {
    let layer = Layer::default()
        .program("usr/bin/a", go("go1.22.1"))
        .hard("usr/bin/b", "usr/bin/a")
        .file("usr/share/not-a-program", go("go1.22.1"));
    let bom = contents(&[layer]);
    let places: Vec<_> = found(&bom, "stdlib").iter().map(|package| package.location.as_str()).collect();
    assert_eq!(places, ["usr/bin/a", "usr/bin/b"]);
}

#[test]
fn a_known_layer_is_not_read_again() {
    let saved = Saved::new();
    let base = || Layer::default().file("etc/os-release", DEBIAN).file(STATUS, deb(&[("apt", "2.6")]));
    let above = || Layer::default().file("x/a-1.dist-info/METADATA", metadata("a", "1")).file("x/.wh.b", "");
    let image = saved.image(&[base(), above()]);
    let first = image_packages::contents(&image, "app", Some(&saved.cache())).unwrap();
    assert_eq!(first.packages.len(), 2);

    // The archive now holds nothing but its documents.
    let archive = saved.folder.path().join("app.tar");
    let mut bytes = fs::read(&archive).unwrap();
    let begin = memchr::memmem::find(&bytes, b"ID=debian").unwrap();
    bytes[begin] = b'X';
    fs::write(&archive, &bytes).unwrap();
    let image = open(&archive);
    assert_eq!(image_packages::contents(&image, "app", Some(&saved.cache())).unwrap(), first);

    // A damaged entry is as none.
    for entry in fs::read_dir(saved.cache()).unwrap() {
        let path = entry.unwrap().path();
        let mut kept = fs::read(&path).unwrap();
        let last = kept.len() / 2;
        kept[last] ^= 1;
        fs::write(&path, kept).unwrap();
    }
    assert!(image_packages::contents(&image, "app", Some(&saved.cache())).is_err(), "its digest is wrong");

    let other = Saved::new();
    let image = other.image(&[base(), Layer::default()]);
    assert_eq!(image_packages::contents(&image, "app", Some(&saved.cache())).unwrap().packages.len(), 1);
}

#[test]
fn a_root_directory_is_read_like_an_image() {
    let root = tempfile::tempdir().unwrap();
    for (path, content) in [("etc/os-release", DEBIAN.to_owned()), (STATUS, deb(&[("apt", "2.6")]))] {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let bom = image_packages::contents(&oci::Image::from_tree(root.path()), "root", None).unwrap();
    assert_eq!(bom.packages[0].purl, "pkg:deb/debian/apt@2.6?arch=amd64&distro=debian-12");
    assert_eq!(bom.packages[0].layer, None);
}
