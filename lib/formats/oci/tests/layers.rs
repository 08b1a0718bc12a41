//! Layers as GNU tar writes them, read from every kind of place, and hostile ones.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::{Cursor, Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use oci::{
    ArchiveWriter, Descriptor, Digest, Error, Image, Kind, Layout, Limits, Overlay, Place, Result, Sink,
    Source, Store, media_type,
};
use serde_json::json;

/// A tar file of a folder, as GNU tar writes it.
fn tar(folder: &Path, options: &[&str]) -> Vec<u8> {
    let mut command = Command::new("tar");
    command.arg("-C").arg(folder).args(["--sort=name", "--owner=0", "--group=0"]).args(options);
    let made = command.args(["-cf", "-", "."]).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    made.stdout
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Puts an image of these layers into a sink: what is stored, and what it is uncompressed.
fn image(sink: &dyn Sink, name: &str, layers: &[(&[u8], &[u8])]) -> Descriptor {
    let put = |media_type: &str, bytes: &[u8]| {
        let blob = Descriptor::of(media_type, bytes);
        sink.put(&blob, &mut &*bytes).unwrap();
        blob
    };
    let diff_ids: Vec<_> = layers.iter().map(|(_, plain)| Digest::of(plain)).collect();
    let config =
        json!({"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": diff_ids}});
    let config = put(media_type::CONFIG, config.to_string().as_bytes());
    let layers: Vec<_> = layers.iter().map(|(stored, _)| put(media_type::LAYER, stored)).collect();
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": layers}).to_string();
    let root = put(media_type::MANIFEST, manifest.as_bytes());
    sink.publish(&root, Some(name)).unwrap();
    root
}

/// Every entry of an image's layers, with the beginning of its content.
fn entries(image: &Image) -> Result<BTreeMap<String, String>> {
    let mut all = BTreeMap::new();
    for layer in &image.layers {
        layer.walk(&Limits::default(), |entry, content| {
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let mut start = Vec::new();
            content.take(20).read_to_end(&mut start)?;
            let what = match entry.kind {
                Kind::File { size, mode } => format!("{mode:o} {size} {}", text(&start)),
                Kind::Symlink { target } => format!("-> {}", text(target)),
                Kind::HardLink { target } => format!("= {}", text(target)),
                other => format!("{other:?}"),
            };
            all.insert(text(entry.path), what);
            Ok(())
        })?;
    }
    Ok(all)
}

fn tree(folder: &Path) {
    fs::create_dir_all(folder.join("etc")).unwrap();
    fs::write(folder.join("etc/motd"), "hello\n").unwrap();
    fs::set_permissions(folder.join("etc/motd"), fs::Permissions::from_mode(0o640)).unwrap();
    fs::hard_link(folder.join("etc/motd"), folder.join("etc/same")).unwrap();
    symlink("../etc/motd", folder.join("etc/link")).unwrap();
}

#[test]
fn every_form_of_tar_says_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    tree(&root);
    let deep = format!("{}/{}", "d".repeat(90), "f".repeat(120));
    fs::create_dir_all(root.join(&deep)).unwrap();
    fs::write(root.join(&deep).join("name\nwith a line"), "deep").unwrap();
    symlink("x".repeat(150), root.join("long")).unwrap();
    for format in ["gnu", "oldgnu", "posix"] {
        let layout = Layout::create(&dir.path().join(format)).unwrap();
        let plain = tar(&root, &[&format!("--format={format}")]);
        image(&layout, "1", &[(&gzip(&plain), &plain)]);
        let place = Place::Layout { folder: dir.path().join(format), name: None };
        let read = entries(&place.image(None).unwrap()).unwrap();
        assert_eq!(read["etc/motd"], "640 6 hello\n", "{format}");
        assert_eq!(read["etc/same"], "= etc/motd", "{format}");
        assert_eq!(read["etc/link"], "-> ../etc/motd", "{format}");
        assert_eq!(read["long"], format!("-> {}", "x".repeat(150)), "{format}");
        assert_eq!(read[&format!("{deep}/name\nwith a line")], "644 4 deep", "{format}");
        assert_eq!((read.len(), read[""].as_str()), (9, "Directory"), "{format}: {read:?}");
    }
}

#[test]
fn a_file_with_holes_is_read_whole_in_every_form() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    fs::create_dir(&root).unwrap();
    let mut whole = vec![0_u8; 3 << 20];
    for piece in 0..8 {
        whole[piece * 300_000 + 5000..][..9000].fill(b'a' + u8::try_from(piece).unwrap());
    }
    let file = fs::File::create(root.join("holes")).unwrap();
    file.set_len(whole.len() as u64).unwrap();
    for (at, page) in whole.chunks(4096).enumerate().filter(|(_, page)| page.iter().any(|&byte| byte != 0)) {
        std::os::unix::fs::FileExt::write_all_at(&file, page, at as u64 * 4096).unwrap();
    }
    fs::write(root.join("last"), "after").unwrap();
    let forms: [&[&str]; 4] = [
        &["-S", "--format=gnu"],
        &["-S", "--format=posix", "--sparse-version=0.0"],
        &["-S", "--format=posix", "--sparse-version=0.1"],
        &["-S", "--format=posix", "--sparse-version=1.0"],
    ];
    for (number, form) in forms.iter().enumerate() {
        let plain = tar(&root, form);
        assert!(plain.len() < 1 << 20, "tar has left out no holes");
        let folder = dir.path().join(number.to_string());
        image(&Layout::create(&folder).unwrap(), "1", &[(&plain, &plain)]);
        let (mut read, mut last) = (Vec::new(), String::new());
        let found = Place::Path(folder).image(None).unwrap();
        found.layers[0]
            .walk(&Limits::default(), |entry, content| {
                match entry.path {
                    b"holes" => {
                        assert_eq!(entry.kind, Kind::File { size: 3 << 20, mode: 0o644 });
                        content.read_to_end(&mut read).map(drop)?;
                    }
                    b"last" => content.read_to_string(&mut last).map(drop)?,
                    _ => {}
                }
                Ok(())
            })
            .unwrap();
        assert!(read == whole && last == "after", "{form:?}");
    }
}

#[test]
fn an_image_is_the_same_from_every_place() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    tree(&root);
    let plain = tar(&root, &[]);
    let layers: [(&[u8], &[u8]); 3] =
        [(&gzip(&plain), &plain), (&plain, &plain), (&zstd::encode_all(&*plain, 1).unwrap(), &plain)];
    image(&Layout::create(&dir.path().join("layout")).unwrap(), "1", &layers);
    let writer = ArchiveWriter::create(&dir.path().join("a.tar")).unwrap();
    let root_digest = image(&writer, "1", &layers).digest;
    writer.finish().unwrap();
    fs::write(dir.path().join("a.tar.gz"), gzip(&fs::read(dir.path().join("a.tar")).unwrap())).unwrap();

    let read = |name: &str| {
        let image = format!("{}/{name}", dir.path().display()).parse::<Place>().unwrap().image(None).unwrap();
        (image.digest.clone(), entries(&image).unwrap())
    };
    let layout = read("layout");
    assert_eq!(layout.0, Some(root_digest));
    assert_eq!(read("a.tar"), layout);
    assert_eq!(read("a.tar.gz"), layout);
    assert_eq!(read("a.tar:1"), layout);
    let (none, mut files) = read("root");
    // In a tree both names of a file are files.
    files.insert("etc/same".to_owned(), "= etc/motd".to_owned());
    assert_eq!((none, files), (None, layout.1));
}

/// An archive as `docker save` wrote them: a layer that comes twice is a link.
#[test]
fn an_archive_of_dockers_is_read_packed_or_not() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    tree(&root);
    let layer = tar(&root, &[]);
    let save = dir.path().join("save");
    for (folder, bytes) in [("a", &layer), ("b", &gzip(&layer))] {
        fs::create_dir_all(save.join(folder)).unwrap();
        fs::write(save.join(folder).join("layer.tar"), bytes).unwrap();
    }
    fs::create_dir(save.join("c")).unwrap();
    symlink("../a/layer.tar", save.join("c/layer.tar")).unwrap();
    let diff_id = Digest::of(&layer);
    let config =
        json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": [diff_id, diff_id, diff_id]}});
    fs::write(save.join("config.json"), config.to_string()).unwrap();
    let layers = ["a/layer.tar", "b/layer.tar", "c/layer.tar"];
    let manifest = json!([{"Config": "config.json", "RepoTags": ["app:1"], "Layers": layers}]);
    fs::write(save.join("manifest.json"), manifest.to_string()).unwrap();
    let archive = tar(&save, &[]);
    fs::write(dir.path().join("app.tar"), &archive).unwrap();
    fs::write(dir.path().join("app.tgz"), gzip(&archive)).unwrap();
    for file in ["app.tar", "app.tgz"] {
        let place: Place = format!("docker-archive:{}/{file}:app:1", dir.path().display()).parse().unwrap();
        let source = place.source().unwrap();
        assert_eq!((source.names.as_slice(), source.made_up), (&["app:1".to_owned()][..], true));
        let image = Image::open(&source, None).unwrap();
        assert_eq!((image.digest.as_ref(), image.layers.len()), (None, 3));
        assert_eq!(entries(&image).unwrap()["etc/motd"], "640 6 hello\n", "{file}");
    }
}

/// What a walk of one layer gives, stored as `stored`, said to be `plain`.
fn walk(stored: &[u8], plain: &[u8], limits: &Limits) -> Result<usize> {
    let dir = tempfile::tempdir().unwrap();
    image(&Layout::create(dir.path()).unwrap(), "1", &[(stored, plain)]);
    let image = Place::Path(dir.path().into()).image(None)?;
    Ok(image.layers[0].walk(limits, |_, _| Ok(()))?.len())
}

#[test]
fn a_layer_that_is_not_what_its_digests_say_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    tree(dir.path());
    let plain = tar(dir.path(), &[]);
    let word =
        |stored: &[u8], plain: &[u8]| walk(stored, plain, &Limits::default()).map_err(|error| error.word());
    assert_eq!(word(&gzip(&plain), &plain), Ok(5));
    assert_eq!(word(&gzip(&plain), b"other"), Err("digest_mismatch"));
    assert_eq!(word(&plain, b"other"), Err("digest_mismatch"));
    // Whole blobs, whose content ends early.
    let packed = gzip(&plain);
    assert_eq!(word(&packed[..packed.len() / 2], &plain), Err("truncated"));
    assert_eq!(word(&plain[..1000], &plain[..1000]), Err("truncated"));
    assert_eq!(
        word(b"no tar file at all, but rather long", b"no tar file at all, but rather long"),
        Err("truncated")
    );
    assert_eq!(word(&[b'x'; 1024], &[b'x'; 1024]), Err("unreadable"));
    assert_eq!(word(&gzip(&[]), &[]), Ok(0));
}

#[test]
fn a_blob_changed_on_the_disk_is_told_apart_from_a_bad_one() {
    let dir = tempfile::tempdir().unwrap();
    tree(&dir.path().join("root"));
    let plain = tar(&dir.path().join("root"), &[]);
    for packed in [gzip(&plain), plain.clone()] {
        let folder = dir.path().join("layout");
        image(&Layout::create(&folder).unwrap(), "1", &[(&packed, &plain)]);
        let blob = folder.join("blobs/sha256").join(Digest::of(&packed).hex());
        let walked = |bytes: &[u8]| {
            fs::write(&blob, bytes).unwrap();
            let image = Place::Path(folder.clone()).image(None).unwrap();
            image.layers[0].walk(&Limits::default(), |_, _| Ok(())).unwrap_err().word()
        };
        let mut flipped = packed.clone();
        flipped[packed.len() / 2] ^= 1;
        assert_eq!(walked(&flipped), "digest_mismatch");
        assert_eq!(walked(&packed[..packed.len() - 100]), "truncated");
        fs::remove_dir_all(&folder).unwrap();
    }
}

#[test]
fn bombs_go_off_outside() {
    let dir = tempfile::tempdir().unwrap();
    fs::File::create(dir.path().join("zeros")).unwrap().set_len(8 << 20).unwrap();
    for name in 0..50 {
        fs::write(dir.path().join(name.to_string()), "").unwrap();
    }
    let plain = tar(dir.path(), &[]);
    let packed = gzip(&plain);
    let word = |limits: &Limits| walk(&packed, &plain, limits).unwrap_err().word();
    let limits = Limits::default();
    assert_eq!(walk(&packed, &plain, &limits).unwrap(), 52);
    assert_eq!(word(&Limits { bytes: 1 << 20, ..limits }), "too_large");
    assert_eq!(word(&Limits { entries: 40, ..limits }), "too_large");
    // A name of a megabyte, which would have to be held in memory.
    let long = [header("././@LongLink", 2 << 20, b'L').as_slice(), &vec![b'a'; 2 << 20]].concat();
    assert_eq!(walk(&long, &long, &limits).unwrap_err().word(), "too_large");
}

#[test]
fn holes_are_counted_for_all_files_together() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["a", "b"] {
        fs::File::create(dir.path().join(name)).unwrap().set_len(8 << 20).unwrap();
    }
    let plain = tar(dir.path(), &["-S", "--format=gnu"]);
    assert!(plain.len() < 1 << 20, "tar has left out no holes");
    let limits = Limits { bytes: 12 << 20, ..Limits::default() };
    assert_eq!(walk(&plain, &plain, &limits).unwrap_err().word(), "too_large");
    assert_eq!(walk(&plain, &plain, &Limits { bytes: 16 << 20, ..limits }).unwrap(), 3);
}

/// A header as a hostile hand would write it.
fn header(name: &str, size: u64, flag: u8) -> [u8; 512] {
    let mut header = [0; 512];
    header[..name.len()].copy_from_slice(name.as_bytes());
    header[100..108].copy_from_slice(b"0000644\0");
    header[124..136].copy_from_slice(format!("{size:011o}\0").as_bytes());
    header[156] = flag;
    header[257..265].copy_from_slice(b"ustar\x0000");
    seal(&mut header);
    header
}

/// Writes the sum a header has to have.
fn seal(header: &mut [u8]) {
    header[148..156].fill(b' ');
    let sum: u32 = header.iter().map(|&byte| u32::from(byte)).sum();
    header[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
}

/// An entry of POSIX's extensions about the next one.
fn extension(records: &[(&str, &str)]) -> Vec<u8> {
    // The length has two digits.
    let record = |(key, value): &(&str, &str)| format!("{} {key}={value}\n", 5 + key.len() + value.len());
    let text: String = records.iter().map(record).collect();
    let mut entry = [header("x", text.len() as u64, b'x').as_slice(), text.as_bytes()].concat();
    entry.resize(1024, 0);
    entry
}

#[test]
fn a_name_that_go_would_not_take_hides_nothing() {
    let real = header("real", 0, b'0').to_vec();
    let decoy = extension(&[("path", "decoy")]);
    let empty = [&header("././@LongLink", 1, b'L')[..], &[0; 512]].concat();
    let mut nul = header("real", 512, b'0').to_vec();
    nul[124] = 0;
    seal(&mut nul);
    for (number, layer) in [
        [empty, real.clone()].concat(),
        [decoy.clone(), extension(&[("comment", "a later one")]), real.clone()].concat(),
        [decoy, header("g", 0, b'g').to_vec(), real.clone()].concat(),
        [extension(&[("GNU.sparse.name", "decoy"), ("GNU.sparse.size", "0")]), real].concat(),
        // The content of the one is the header of the other.
        [nul, header("decoy", 0, b'0').to_vec()].concat(),
    ]
    .into_iter()
    .enumerate()
    {
        let layer = [layer, vec![0; 1024]].concat();
        let dir = tempfile::tempdir().unwrap();
        image(&Layout::create(dir.path()).unwrap(), "1", &[(&layer, &layer)]);
        let found = entries(&Place::Path(dir.path().into()).image(None).unwrap()).unwrap();
        assert_eq!(found.into_keys().collect::<Vec<_>>(), ["real"], "{number}");
    }
}

#[test]
fn a_path_that_leads_out_ends_at_the_root() {
    let dir = tempfile::tempdir().unwrap();
    let layer: Vec<u8> = ["../../etc/passwd", "/abs", "a/../../b", "./c/./d//e", "f\\..\\g"]
        .iter()
        .flat_map(|name| header(name, 0, b'0'))
        .chain([0; 1024])
        .collect();
    image(&Layout::create(dir.path()).unwrap(), "1", &[(&layer, &layer)]);
    let read = entries(&Place::Path(dir.path().into()).image(None).unwrap()).unwrap();
    assert_eq!(read.into_keys().collect::<Vec<_>>(), ["abs", "b", "c/d/e", "etc/passwd", "f\\..\\g"]);
}

#[test]
fn a_whiteout_may_be_a_link_to_another() {
    let dir = tempfile::tempdir().unwrap();
    let layer: Vec<u8> =
        [header(".wh.a", 0, b'0'), header(".wh.b", 0, b'1')].into_iter().flatten().chain([0; 1024]).collect();
    image(&Layout::create(dir.path()).unwrap(), "1", &[(&layer, &layer)]);
    let read = entries(&Place::Path(dir.path().into()).image(None).unwrap()).unwrap();
    assert_eq!((read["a"].as_str(), read["b"].as_str()), ("Whiteout", "Whiteout"));
}

#[test]
fn layers_are_looked_at_together_and_seen_from_the_top() {
    let dir = tempfile::tempdir().unwrap();
    let layer = |number: usize, names: &[&str]| {
        let root = dir.path().join(number.to_string());
        for name in names {
            let path = root.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, number.to_string()).unwrap();
        }
        tar(&root, &[])
    };
    let layers =
        [layer(0, &["a", "b/c", "d/e"]), layer(1, &["a", "b/.wh.c"]), layer(2, &["d/.wh..wh..opq", "d/f"])];
    let stored: Vec<_> = layers.iter().map(|plain| (plain.as_slice(), plain.as_slice())).collect();
    let folder = dir.path().join("layout");
    image(&Layout::create(&folder).unwrap(), "1", &stored);
    let image = Place::Path(folder).image(None).unwrap();
    let outlines = oci::each(&image.layers, |layer| layer.walk(&Limits::default(), |_, _| Ok(()))).unwrap();
    let overlay = Overlay::new(&outlines);
    let top = |path: &str| overlay.find(path.as_bytes()).map(|found| found.layer);
    assert_eq!(["a", "b/c", "d/e", "d/f"].map(top), [Some(1), None, None, Some(2)]);
    let failed = oci::each(&image.layers, |layer| match layer.index {
        0 => Ok(()),
        _ => Err(Error::Unsupported("no".into())),
    });
    assert!(failed.is_err());
}

#[test]
fn a_platform_is_chosen_and_what_there_is_is_told() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let put = |media_type: &str, bytes: &[u8]| {
        let blob = Descriptor::of(media_type, bytes);
        layout.put(&blob, &mut &*bytes).unwrap();
        blob
    };
    let mut manifests = Vec::new();
    for (os, architecture) in [("linux", "riscv64"), ("linux", "s390x"), ("unknown", "unknown")] {
        let config = json!({"os": os, "architecture": architecture, "rootfs": {"diff_ids": []}});
        let config = put(media_type::CONFIG, config.to_string().as_bytes());
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": []}).to_string();
        let mut manifest = put(media_type::MANIFEST, manifest.as_bytes());
        manifest.platform = Some(format!("{os}/{architecture}").parse().unwrap());
        manifests.push(manifest);
    }
    let silent = Descriptor { platform: None, ..manifests[1].clone() };
    for (name, manifests) in [("1", manifests), ("2", vec![silent])] {
        let index = oci::to_json(&oci::Index::new(manifests)).unwrap();
        layout.publish(&put(media_type::INDEX, &index), Some(name)).unwrap();
    }
    let place = |name: &str| Place::Layout { folder: dir.path().into(), name: Some(name.to_owned()) };
    let (silent, place) = (place("2"), place("1"));
    let s390x = place.image(Some(&"linux/s390x".parse().unwrap())).unwrap();
    assert_eq!(s390x.config.unwrap().platform.to_string(), "linux/s390x");
    let none = place.image(None).unwrap_err().to_string();
    assert!(none.ends_with("only for linux/riscv64, linux/s390x"), "{none}");
    assert!(silent.image(Some(&"linux/s390x".parse().unwrap())).is_ok());
    assert!(silent.image(Some(&"linux/riscv64".parse().unwrap())).is_err());
}

#[test]
fn a_manifest_over_the_limit_is_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let long = vec![b' '; (4 << 20) + 1];
    let root = Descriptor::of(media_type::MANIFEST, &long);
    layout.put(&root, &mut &*long).unwrap();
    layout.publish(&root, None).unwrap();
    assert_eq!(Place::Path(dir.path().into()).image(None).unwrap_err().word(), "too_large");
    assert!(layout.blob(&root, 0).is_ok());
}

#[test]
fn a_file_that_goes_while_a_tree_is_looked_at_is_empty() {
    let dir = tempfile::tempdir().unwrap();
    tree(dir.path());
    let walked = Image::tree(dir.path()).layers[0].walk(&Limits::default(), |entry, content| {
        if let Kind::File { .. } = entry.kind {
            fs::remove_file(dir.path().join(&*String::from_utf8_lossy(entry.path))).unwrap();
            assert_eq!(content.read_to_end(&mut Vec::new())?, 0);
        }
        Ok(())
    });
    assert_eq!(walked.unwrap().len(), 5);
}

/// An image of one layer, described in any way, and these blobs.
fn described(layer: &Descriptor, diff_id: &Digest, blobs: &[(&Descriptor, &[u8])]) -> Image {
    let memory = Memory::default();
    let put = |blob: &Descriptor, mut bytes: &[u8]| memory.put(blob, &mut bytes).unwrap();
    blobs.iter().for_each(|(blob, bytes)| put(blob, bytes));
    let document = |media_type: &str, document: serde_json::Value| {
        let text = document.to_string();
        let blob = Descriptor::of(media_type, text.as_bytes());
        put(&blob, text.as_bytes());
        blob
    };
    let config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": [diff_id]}});
    let config = document(media_type::CONFIG, config);
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": [layer]});
    let root = document(media_type::MANIFEST, manifest);
    Image::open(&Source { store: Arc::new(memory), root, names: Vec::new(), made_up: false }, None).unwrap()
}

#[test]
fn sizes_nobody_has_make_no_small_sum() {
    let digest = Digest::of(b"");
    let image = described(&Descriptor::new(media_type::LAYER, digest.clone(), u64::MAX), &digest, &[]);
    assert_eq!(image.record("a", &[]).unwrap().size_bytes, u64::MAX);
}

#[test]
fn a_plain_layer_may_have_digests_of_two_kinds() {
    let plain = [0; 1024];
    let mut hasher = oci::Hasher::new(oci::Algorithm::Sha512);
    hasher.update(&plain);
    let layer = Descriptor::new(media_type::LAYER, hasher.digest(), 1024);
    let walked = |bytes: &[u8]| {
        let image = described(&layer, &Digest::of(&plain), &[(&layer, bytes)]);
        image.layers[0].walk(&Limits::default(), |_, _| Ok(())).map(|outline| outline.len())
    };
    assert_eq!(walked(&plain).unwrap(), 0);
    assert_eq!(walked(&[0; 1000]).unwrap_err().word(), "truncated");
}

/// Blobs in memory.
#[derive(Debug, Default)]
struct Memory(Mutex<HashMap<Digest, Vec<u8>>>);

impl Store for Memory {
    fn blob(&self, blob: &Descriptor, _offset: u64) -> Result<Box<dyn Read + Send>> {
        Ok(Box::new(Cursor::new(self.0.lock().unwrap()[&blob.digest].clone())))
    }
}

impl Sink for Memory {
    fn has(&self, blob: &Descriptor) -> Result<bool> {
        Ok(self.0.lock().unwrap().contains_key(&blob.digest))
    }

    fn put(&self, blob: &Descriptor, content: &mut dyn Read) -> Result<()> {
        let mut bytes = Vec::new();
        content.read_to_end(&mut bytes)?;
        self.0.lock().unwrap().insert(blob.digest.clone(), bytes);
        Ok(())
    }

    fn publish(&self, _root: &Descriptor, _name: Option<&str>) -> Result<()> {
        Ok(())
    }
}

#[test]
fn bytes_that_are_wrong_anywhere_are_refused_or_read_but_never_more() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    tree(&root);
    fs::File::create(root.join("holes")).unwrap().set_len(1 << 20).unwrap();
    fs::write(root.join("x".repeat(150)), "long").unwrap();
    let forms = [tar(&root, &["-S", "--format=gnu"]), tar(&root, &["-S", "--format=posix"])];
    let mut seed = 1_u64;
    let mut random = |below: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(seed >> 33).unwrap() % below
    };
    for round in 0..400 {
        let mut bytes = forms[round % 2].clone();
        for _ in 0..=random(3) {
            let at = random(bytes.len());
            bytes[at] = b"\x0019 =\n/\xff"[random(8)];
        }
        // Checksums would hide the rest of the reader.
        bytes.chunks_exact_mut(512).filter(|header| &header[257..262] == b"ustar").for_each(seal);
        bytes.truncate(bytes.len() - random(2) * random(bytes.len()));
        let memory = Memory::default();
        let root = image(&memory, "1", &[(&bytes, &bytes)]);
        let source = Source { store: Arc::new(memory), root, names: Vec::new(), made_up: false };
        let found = Image::open(&source, None).unwrap();
        let mut read = 0;
        let limits = Limits { bytes: 4 << 20, ..Limits::default() };
        let _ = found.layers[0].walk(&limits, |_, content| {
            read += std::io::copy(content, &mut std::io::sink())?;
            Ok(())
        });
        assert!(read <= 64 << 20, "round {round}: {read} bytes");
    }
}

#[test]
fn what_somebody_else_has_changed_is_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let old = image(&layout, "1", &[]);
    image(&layout, "1", &[(b"newer", b"newer")]);
    let revision = oci::Revision::new(&old, &json!({"a": "b"})).unwrap();
    let place = Place::Layout { folder: dir.path().into(), name: Some("1".to_owned()) };
    assert_eq!(place.revise(&[revision]).unwrap_err().word(), "changed");
}

#[test]
fn of_two_names_in_an_archive_of_dockers_only_the_one_that_is_meant_changes() {
    let dir = tempfile::tempdir().unwrap();
    let save = dir.path().join("save");
    fs::create_dir(&save).unwrap();
    let mut config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": []}});
    let old = Descriptor::of(media_type::CONFIG, config.to_string().as_bytes());
    fs::write(save.join("config.json"), config.to_string()).unwrap();
    let saved = json!([{"Config": "config.json", "RepoTags": ["app:1", "app:2"], "Layers": []}]);
    fs::write(save.join("manifest.json"), saved.to_string()).unwrap();
    let file = dir.path().join("a.tar");
    fs::write(&file, tar(&save, &[])).unwrap();

    config["config"] = json!({"Labels": {"a": "b"}});
    let new = [oci::Revision::new(&old, &config).unwrap()];
    let place =
        |name: &str| -> Place { format!("docker-archive:{}:{name}", file.display()).parse().unwrap() };
    place("docker.io/library/app:1").revise(&new).unwrap();
    for (name, label) in [("app:1", Some("b")), ("app:2", None)] {
        let image = place(name).image(None).unwrap();
        assert_eq!(image.config.unwrap().config.labels.get("a").map(String::as_str), label, "{name}");
    }
    assert_eq!(place("app:1").revise(&new).unwrap_err().word(), "changed");
    place("app:2").revise(&new).unwrap();
    let names = Command::new("tar").arg("-tf").arg(&file).output().unwrap().stdout;
    assert!(!String::from_utf8(names).unwrap().contains("config.json"), "nothing names it any more");
}

#[test]
fn many_may_change_an_archive_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.tar");
    let writer = ArchiveWriter::create(&file).unwrap();
    let places: Vec<Place> = (0..6)
        .map(|name| {
            let name = name.to_string();
            image(&writer, &name, &[(name.as_bytes(), name.as_bytes())]);
            format!("oci-archive:{}:{name}", file.display()).parse().unwrap()
        })
        .collect();
    writer.finish().unwrap();
    std::thread::scope(|scope| {
        for place in &places {
            scope.spawn(move || {
                let source = place.source().unwrap();
                let mut manifest = oci::to_edit(&source.document(&source.root).unwrap()).unwrap();
                manifest["annotations"] = json!({"a": "b"});
                place.revise(&[oci::Revision::new(&source.root, &manifest).unwrap()]).unwrap();
            });
        }
    });
    for place in &places {
        let manifest = place.image(None).unwrap().manifest.unwrap();
        assert!(manifest.annotations.contains_key("a"), "{place} is as it was");
    }
}

#[test]
fn what_another_name_means_stays_whole() {
    let dir = tempfile::tempdir().unwrap();
    tree(&dir.path().join("root"));
    let plain = tar(&dir.path().join("root"), &[]);
    let folder = dir.path().join("layout");
    let layout = Layout::create(&folder).unwrap();
    let root = image(&layout, "1", &[(&plain, &plain)]);
    layout.publish(&root, Some("2")).unwrap();
    let source = Place::Layout { folder: folder.clone(), name: Some("1".to_owned()) }.source().unwrap();
    let manifest = source.document(&root).unwrap();
    let config = oci::Manifest::parse(&manifest).unwrap().config;
    // Docker writes its own list beside the index.
    let saved = json!([{"Config": format!("blobs/sha256/{}", config.digest.hex()), "Layers": []}]);
    fs::write(folder.join("manifest.json"), saved.to_string()).unwrap();
    let file = dir.path().join("a.tar");
    fs::write(&file, tar(&folder, &[])).unwrap();

    let mut labelled = oci::to_edit(&source.document(&config).unwrap()).unwrap();
    labelled["config"] = json!({"Labels": {"a": "b"}});
    let new_config = oci::Revision::new(&config, &labelled).unwrap();
    let mut manifest = oci::to_edit(&manifest).unwrap();
    new_config.apply(&mut manifest["config"]);
    let new = oci::Revision::new(&root, &manifest).unwrap();
    let place = |name: &str| -> Place { format!("oci-archive:{}:{name}", file.display()).parse().unwrap() };
    place("1").revise(&[new_config, new]).unwrap();
    for (name, label) in [("1", Some("b")), ("2", None)] {
        let image = place(name).image(None).unwrap();
        assert_eq!(image.config.unwrap().config.labels.get("a").map(String::as_str), label);
    }
}

#[test]
fn a_new_document_takes_the_place_of_the_old_one_and_nothing_else_moves() {
    let dir = tempfile::tempdir().unwrap();
    tree(&dir.path().join("root"));
    let plain = tar(&dir.path().join("root"), &[]);
    let file = dir.path().join("a.tar");
    let writer = ArchiveWriter::create(&file).unwrap();
    let old = image(&writer, "1", &[(&plain, &plain)]);
    image(&writer, "2", &[(&gzip(&plain), &plain)]);
    writer.finish().unwrap();
    image(&Layout::create(&dir.path().join("l")).unwrap(), "1", &[(&plain, &plain)]);

    for place in [format!("oci-archive:{}:1", file.display()), format!("oci:{}/l:1", dir.path().display())] {
        let place: Place = place.parse().unwrap();
        let source = place.source().unwrap();
        let mut manifest = oci::to_edit(&source.document(&source.root).unwrap()).unwrap();
        manifest["annotations"] = json!({"a": "b"});
        let revision = oci::Revision::new(&source.root, &manifest).unwrap();
        place.revise(std::slice::from_ref(&revision)).unwrap();
        let image = place.image(None).unwrap();
        assert_eq!(image.digest, Some(revision.new.digest));
        assert_eq!(entries(&image).unwrap()["etc/motd"], "640 6 hello\n");
    }
    let names = Command::new("tar").arg("-tf").arg(&file).output().unwrap().stdout;
    assert!(!String::from_utf8(names).unwrap().contains(old.digest.hex()), "nothing names it any more");
    let other: Place = format!("{}:2", file.display()).parse().unwrap();
    assert_eq!(entries(&other.image(None).unwrap()).unwrap()["etc/motd"], "640 6 hello\n");
}
