//! Tests reading layers written by GNU tar, from every kind of image location, and malicious layers.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::{Cursor, Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use oci::{
    ArchiveWriter, BlobStore, Descriptor, Digest, EntryKind, Error, Image, ImageLocation, ImageSink,
    ImageSource, Layout, Limits, Overlay, Result, media_type,
};
use serde_json::json;

fn archive_with_gnu_tar(directory: &Path, options: &[&str]) -> Vec<u8> {
    let mut command = Command::new("tar");
    command.arg("-C").arg(directory).args(["--sort=name", "--owner=0", "--group=0"]).args(options);
    let output = command.args(["-cf", "-", "."]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Writes an image to a sink. Each layer is given as its stored bytes and its uncompressed bytes.
fn write_image(sink: &dyn ImageSink, name: &str, layers: &[(&[u8], &[u8])]) -> Descriptor {
    let put = |media_type: &str, bytes: &[u8]| {
        let blob = Descriptor::from_content(media_type, bytes);
        sink.put(&blob, &mut &*bytes).unwrap();
        blob
    };

    let diff_ids: Vec<_> = layers.iter().map(|(_, plain)| Digest::sha256(plain)).collect();
    let config =
        json!({"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": diff_ids}});
    let config = put(media_type::CONFIG, config.to_string().as_bytes());
    let layers: Vec<_> = layers.iter().map(|(stored, _)| put(media_type::LAYER, stored)).collect();
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": layers}).to_string();
    let root = put(media_type::MANIFEST, manifest.as_bytes());
    sink.publish(&root, Some(name)).unwrap();
    root
}

/// Describes every entry of an image's layers by path, including the first bytes of its content.
fn describe_entries(image: &Image) -> Result<BTreeMap<String, String>> {
    let mut descriptions = BTreeMap::new();
    for layer in &image.layers {
        layer.walk(&Limits::default(), |entry, content| {
            let lossy_string = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let mut head = Vec::new();
            content.take(20).read_to_end(&mut head)?;
            let description = match entry.kind {
                EntryKind::File { size, mode } => format!("{mode:o} {size} {}", lossy_string(&head)),
                EntryKind::Symlink { target } => format!("-> {}", lossy_string(target)),
                EntryKind::HardLink { target } => format!("= {}", lossy_string(target)),
                other => format!("{other:?}"),
            };
            descriptions.insert(lossy_string(entry.path), description);
            Ok(())
        })?;
    }

    Ok(descriptions)
}

fn create_sample_tree(directory: &Path) {
    fs::create_dir_all(directory.join("etc")).unwrap();
    fs::write(directory.join("etc/motd"), "hello\n").unwrap();
    fs::set_permissions(directory.join("etc/motd"), fs::Permissions::from_mode(0o640)).unwrap();
    fs::hard_link(directory.join("etc/motd"), directory.join("etc/same")).unwrap();
    symlink("../etc/motd", directory.join("etc/link")).unwrap();
}

#[test]
fn all_tar_formats_yield_the_same_entries() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    create_sample_tree(&root);

    let deep_path = format!("{}/{}", "d".repeat(90), "f".repeat(120));
    fs::create_dir_all(root.join(&deep_path)).unwrap();
    fs::write(root.join(&deep_path).join("name\nwith a line"), "deep").unwrap();
    symlink("x".repeat(150), root.join("long")).unwrap();

    for format in ["gnu", "oldgnu", "posix"] {
        let layout = Layout::create(&dir.path().join(format)).unwrap();
        let plain_tar = archive_with_gnu_tar(&root, &[&format!("--format={format}")]);
        write_image(&layout, "1", &[(&gzip(&plain_tar), &plain_tar)]);
        let location = ImageLocation::Layout { directory: dir.path().join(format), name: None };
        let entries = describe_entries(&location.open_image(None).unwrap()).unwrap();
        assert_eq!(entries["etc/motd"], "640 6 hello\n", "{format}");
        assert_eq!(entries["etc/same"], "= etc/motd", "{format}");
        assert_eq!(entries["etc/link"], "-> ../etc/motd", "{format}");
        assert_eq!(entries["long"], format!("-> {}", "x".repeat(150)), "{format}");
        assert_eq!(entries[&format!("{deep_path}/name\nwith a line")], "644 4 deep", "{format}");
        assert_eq!((entries.len(), entries[""].as_str()), (9, "Directory"), "{format}: {entries:?}");
    }
}

#[test]
fn reads_sparse_files_in_all_formats() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    fs::create_dir(&root).unwrap();

    let mut expected = vec![0_u8; 3 << 20];
    for segment in 0..8 {
        expected[segment * 300_000 + 5000..][..9000].fill(b'a' + u8::try_from(segment).unwrap());
    }

    let file = fs::File::create(root.join("holes")).unwrap();
    file.set_len(expected.len() as u64).unwrap();
    for (index, page) in
        expected.chunks(4096).enumerate().filter(|(_, page)| page.iter().any(|&byte| byte != 0))
    {
        std::os::unix::fs::FileExt::write_all_at(&file, page, index as u64 * 4096).unwrap();
    }

    fs::write(root.join("last"), "after").unwrap();
    let formats: [&[&str]; 4] = [
        &["-S", "--format=gnu"],
        &["-S", "--format=posix", "--sparse-version=0.0"],
        &["-S", "--format=posix", "--sparse-version=0.1"],
        &["-S", "--format=posix", "--sparse-version=1.0"],
    ];
    for (index, options) in formats.iter().enumerate() {
        let plain_tar = archive_with_gnu_tar(&root, options);
        assert!(plain_tar.len() < 1 << 20, "tar did not store the file as sparse");
        let layout_dir = dir.path().join(index.to_string());
        write_image(&Layout::create(&layout_dir).unwrap(), "1", &[(&plain_tar, &plain_tar)]);

        let mut sparse_content = Vec::new();
        let mut last_content = String::new();
        let image = ImageLocation::Path(layout_dir).open_image(None).unwrap();
        image.layers[0]
            .walk(&Limits::default(), |entry, content| {
                match entry.path {
                    b"holes" => {
                        assert_eq!(entry.kind, EntryKind::File { size: 3 << 20, mode: 0o644 });
                        content.read_to_end(&mut sparse_content).map(drop)?;
                    }
                    b"last" => content.read_to_string(&mut last_content).map(drop)?,
                    _ => {}
                }
                Ok(())
            })
            .unwrap();
        assert!(sparse_content == expected && last_content == "after", "{options:?}");
    }
}

#[test]
fn an_image_is_the_same_in_a_layout_an_archive_and_a_tree() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    create_sample_tree(&root);

    let plain_tar = archive_with_gnu_tar(&root, &[]);
    let layers: [(&[u8], &[u8]); 3] = [
        (&gzip(&plain_tar), &plain_tar),
        (&plain_tar, &plain_tar),
        (&zstd::encode_all(&*plain_tar, 1).unwrap(), &plain_tar),
    ];
    write_image(&Layout::create(&dir.path().join("layout")).unwrap(), "1", &layers);

    let writer = ArchiveWriter::create(&dir.path().join("a.tar")).unwrap();
    let root_digest = write_image(&writer, "1", &layers).digest;
    writer.finish().unwrap();
    fs::write(dir.path().join("a.tar.gz"), gzip(&fs::read(dir.path().join("a.tar")).unwrap())).unwrap();

    let read_image = |name: &str| {
        let image = format!("{}/{name}", dir.path().display())
            .parse::<ImageLocation>()
            .unwrap()
            .open_image(None)
            .unwrap();
        (image.digest.clone(), describe_entries(&image).unwrap())
    };

    let layout = read_image("layout");
    assert_eq!(layout.0, Some(root_digest));
    assert_eq!(read_image("a.tar"), layout);
    assert_eq!(read_image("a.tar.gz"), layout);
    assert_eq!(read_image("a.tar:1"), layout);

    let (tree_digest, mut files) = read_image("root");
    // In a tree, both names of a hard-linked file are regular files.
    files.insert("etc/same".to_owned(), "= etc/motd".to_owned());
    assert_eq!((tree_digest, files), (None, layout.1));
}

/// Uses the legacy `docker save` format, in which a repeated layer is a symbolic link.
#[test]
fn reads_a_docker_archive_with_and_without_compression() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    create_sample_tree(&root);

    let layer = archive_with_gnu_tar(&root, &[]);
    let save_dir = dir.path().join("save");
    for (layer_dir, bytes) in [("a", &layer), ("b", &gzip(&layer))] {
        fs::create_dir_all(save_dir.join(layer_dir)).unwrap();
        fs::write(save_dir.join(layer_dir).join("layer.tar"), bytes).unwrap();
    }

    fs::create_dir(save_dir.join("c")).unwrap();
    symlink("../a/layer.tar", save_dir.join("c/layer.tar")).unwrap();
    let diff_id = Digest::sha256(&layer);
    let config =
        json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": [diff_id, diff_id, diff_id]}});
    fs::write(save_dir.join("config.json"), config.to_string()).unwrap();

    let layers = ["a/layer.tar", "b/layer.tar", "c/layer.tar"];
    let manifest = json!([{"Config": "config.json", "RepoTags": ["app:1"], "Layers": layers}]);
    fs::write(save_dir.join("manifest.json"), manifest.to_string()).unwrap();

    let archive = archive_with_gnu_tar(&save_dir, &[]);
    fs::write(dir.path().join("app.tar"), &archive).unwrap();
    fs::write(dir.path().join("app.tgz"), gzip(&archive)).unwrap();

    for file in ["app.tar", "app.tgz"] {
        let location: ImageLocation =
            format!("docker-archive:{}/{file}:app:1", dir.path().display()).parse().unwrap();
        let source = location.open_source().unwrap();
        assert_eq!((source.names.as_slice(), source.is_synthesized), (&["app:1".to_owned()][..], true));
        let image = Image::open(&source, None).unwrap();
        assert_eq!((image.digest.as_ref(), image.layers.len()), (None, 3));
        assert_eq!(describe_entries(&image).unwrap()["etc/motd"], "640 6 hello\n", "{file}");
    }
}

/// Walks a layer with the blob `stored` and the diff ID of `plain`. Returns the number of paths.
fn walk_layer(stored: &[u8], plain: &[u8], limits: &Limits) -> Result<usize> {
    let dir = tempfile::tempdir().unwrap();
    write_image(&Layout::create(dir.path()).unwrap(), "1", &[(stored, plain)]);
    let image = ImageLocation::Path(dir.path().into()).open_image(None)?;
    Ok(image.layers[0].walk(limits, |_, _| Ok(()))?.len())
}

#[test]
fn rejects_a_layer_that_does_not_match_its_digests() {
    let dir = tempfile::tempdir().unwrap();
    create_sample_tree(dir.path());
    let plain_tar = archive_with_gnu_tar(dir.path(), &[]);
    let walk_result = |stored: &[u8], plain_tar: &[u8]| {
        walk_layer(stored, plain_tar, &Limits::default()).map_err(|error| error.code())
    };
    assert_eq!(walk_result(&gzip(&plain_tar), &plain_tar), Ok(5));
    assert_eq!(walk_result(&gzip(&plain_tar), b"other"), Err("digest_mismatch"));

    assert_eq!(walk_result(&plain_tar, b"other"), Err("digest_mismatch"));
    // These blobs match their digests, but their content is truncated.
    let gzipped_tar = gzip(&plain_tar);
    assert_eq!(walk_result(&gzipped_tar[..gzipped_tar.len() / 2], &plain_tar), Err("truncated"));
    assert_eq!(walk_result(&plain_tar[..1000], &plain_tar[..1000]), Err("truncated"));
    assert_eq!(
        walk_result(b"no tar file at all, but rather long", b"no tar file at all, but rather long"),
        Err("truncated")
    );
    assert_eq!(walk_result(&[b'x'; 1024], &[b'x'; 1024]), Err("unreadable"));
    assert_eq!(walk_result(&gzip(&[]), &[]), Ok(0));
}

#[test]
fn reports_a_blob_corrupted_on_disk_as_mismatched_or_truncated() {
    let dir = tempfile::tempdir().unwrap();
    create_sample_tree(&dir.path().join("root"));
    let plain_tar = archive_with_gnu_tar(&dir.path().join("root"), &[]);

    for stored in [gzip(&plain_tar), plain_tar.clone()] {
        let layout_dir = dir.path().join("layout");
        write_image(&Layout::create(&layout_dir).unwrap(), "1", &[(&stored, &plain_tar)]);
        let blob = layout_dir.join("blobs/sha256").join(Digest::sha256(&stored).hex());
        let error_code = |bytes: &[u8]| {
            fs::write(&blob, bytes).unwrap();
            let image = ImageLocation::Path(layout_dir.clone()).open_image(None).unwrap();
            image.layers[0].walk(&Limits::default(), |_, _| Ok(())).unwrap_err().code()
        };

        let mut corrupted_blob = stored.clone();
        corrupted_blob[stored.len() / 2] ^= 1;
        assert_eq!(error_code(&corrupted_blob), "digest_mismatch");
        assert_eq!(error_code(&stored[..stored.len() - 100]), "truncated");
        fs::remove_dir_all(&layout_dir).unwrap();
    }
}

#[test]
fn limits_stop_decompression_bombs() {
    let dir = tempfile::tempdir().unwrap();
    fs::File::create(dir.path().join("zeros")).unwrap().set_len(8 << 20).unwrap();
    for name in 0..50 {
        fs::write(dir.path().join(name.to_string()), "").unwrap();
    }

    let plain_tar = archive_with_gnu_tar(dir.path(), &[]);
    let gzipped_tar = gzip(&plain_tar);
    let error_code = |limits: &Limits| walk_layer(&gzipped_tar, &plain_tar, limits).unwrap_err().code();
    let limits = Limits::default();
    assert_eq!(walk_layer(&gzipped_tar, &plain_tar, &limits).unwrap(), 52);
    assert_eq!(error_code(&Limits { max_bytes: 1 << 20, ..limits }), "too_large");
    assert_eq!(error_code(&Limits { max_entries: 40, ..limits }), "too_large");

    // A name over a megabyte, which the reader would have to hold in memory.
    let long_name_tar =
        [raw_header("././@LongLink", 2 << 20, b'L').as_slice(), &vec![b'a'; 2 << 20]].concat();
    assert_eq!(walk_layer(&long_name_tar, &long_name_tar, &limits).unwrap_err().code(), "too_large");
}

#[test]
fn the_size_limit_applies_to_all_sparse_files_together() {
    let dir = tempfile::tempdir().unwrap();
    for name in ["a", "b"] {
        fs::File::create(dir.path().join(name)).unwrap().set_len(8 << 20).unwrap();
    }
    let plain_tar = archive_with_gnu_tar(dir.path(), &["-S", "--format=gnu"]);
    assert!(plain_tar.len() < 1 << 20, "tar did not store the files as sparse");
    let limits = Limits { max_bytes: 12 << 20, ..Limits::default() };
    assert_eq!(walk_layer(&plain_tar, &plain_tar, &limits).unwrap_err().code(), "too_large");
    assert_eq!(walk_layer(&plain_tar, &plain_tar, &Limits { max_bytes: 16 << 20, ..limits }).unwrap(), 3);
}

/// Builds a raw tar header without validation, as a malicious image might contain.
fn raw_header(name: &str, size: u64, flag: u8) -> [u8; 512] {
    let mut header = [0; 512];
    header[..name.len()].copy_from_slice(name.as_bytes());
    header[100..108].copy_from_slice(b"0000644\0");
    header[124..136].copy_from_slice(format!("{size:011o}\0").as_bytes());
    header[156] = flag;
    header[257..265].copy_from_slice(b"ustar\x0000");
    set_checksum(&mut header);
    header
}

fn set_checksum(header: &mut [u8]) {
    header[148..156].fill(b' ');
    let checksum: u32 = header.iter().map(|&byte| u32::from(byte)).sum();
    header[148..156].copy_from_slice(format!("{checksum:06o}\0 ").as_bytes());
}

/// Builds a PAX extended header for the next entry.
fn pax_header(records: &[(&str, &str)]) -> Vec<u8> {
    // The length has two digits.
    let record = |(key, value): &(&str, &str)| format!("{} {key}={value}\n", 5 + key.len() + value.len());
    let records_text: String = records.iter().map(record).collect();
    let mut entry =
        [raw_header("x", records_text.len() as u64, b'x').as_slice(), records_text.as_bytes()].concat();
    entry.resize(1024, 0);
    entry
}

#[test]
fn ignores_name_overrides_that_go_ignores() {
    let real_header = raw_header("real", 0, b'0').to_vec();
    let decoy_header = pax_header(&[("path", "decoy")]);
    let empty_long_name = [&raw_header("././@LongLink", 1, b'L')[..], &[0; 512]].concat();
    let mut nul_in_size = raw_header("real", 512, b'0').to_vec();
    nul_in_size[124] = 0;
    set_checksum(&mut nul_in_size);

    for (index, layer) in [
        [empty_long_name, real_header.clone()].concat(),
        [decoy_header.clone(), pax_header(&[("comment", "a later one")]), real_header.clone()].concat(),
        [decoy_header, raw_header("g", 0, b'g').to_vec(), real_header.clone()].concat(),
        [pax_header(&[("GNU.sparse.name", "decoy"), ("GNU.sparse.size", "0")]), real_header].concat(),
        // The content of the first entry looks like the header of a second one.
        [nul_in_size, raw_header("decoy", 0, b'0').to_vec()].concat(),
    ]
    .into_iter()
    .enumerate()
    {
        let layer = [layer, vec![0; 1024]].concat();
        let dir = tempfile::tempdir().unwrap();
        write_image(&Layout::create(dir.path()).unwrap(), "1", &[(&layer, &layer)]);
        let entries =
            describe_entries(&ImageLocation::Path(dir.path().into()).open_image(None).unwrap()).unwrap();
        assert_eq!(entries.into_keys().collect::<Vec<_>>(), ["real"], "{index}");
    }
}

#[test]
fn path_traversal_stops_at_the_root() {
    let dir = tempfile::tempdir().unwrap();
    let layer: Vec<u8> = ["../../etc/passwd", "/abs", "a/../../b", "./c/./d//e", "f\\..\\g"]
        .iter()
        .flat_map(|name| raw_header(name, 0, b'0'))
        .chain([0; 1024])
        .collect();
    write_image(&Layout::create(dir.path()).unwrap(), "1", &[(&layer, &layer)]);
    let entries =
        describe_entries(&ImageLocation::Path(dir.path().into()).open_image(None).unwrap()).unwrap();
    assert_eq!(entries.into_keys().collect::<Vec<_>>(), ["abs", "b", "c/d/e", "etc/passwd", "f\\..\\g"]);
}

#[test]
fn a_whiteout_may_be_a_hard_link() {
    let dir = tempfile::tempdir().unwrap();
    let layer: Vec<u8> = [raw_header(".wh.a", 0, b'0'), raw_header(".wh.b", 0, b'1')]
        .into_iter()
        .flatten()
        .chain([0; 1024])
        .collect();
    write_image(&Layout::create(dir.path()).unwrap(), "1", &[(&layer, &layer)]);
    let entries =
        describe_entries(&ImageLocation::Path(dir.path().into()).open_image(None).unwrap()).unwrap();
    assert_eq!((entries["a"].as_str(), entries["b"].as_str()), ("Whiteout", "Whiteout"));
}

#[test]
fn walks_layers_in_parallel_and_merges_them() {
    let dir = tempfile::tempdir().unwrap();
    let layer = |index: usize, names: &[&str]| {
        let root = dir.path().join(index.to_string());
        for name in names {
            let path = root.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, index.to_string()).unwrap();
        }
        archive_with_gnu_tar(&root, &[])
    };

    let layers =
        [layer(0, &["a", "b/c", "d/e"]), layer(1, &["a", "b/.wh.c"]), layer(2, &["d/.wh..wh..opq", "d/f"])];
    let stored_layers: Vec<_> = layers.iter().map(|plain| (plain.as_slice(), plain.as_slice())).collect();
    let layout_dir = dir.path().join("layout");
    write_image(&Layout::create(&layout_dir).unwrap(), "1", &stored_layers);

    let image = ImageLocation::Path(layout_dir).open_image(None).unwrap();
    let outlines =
        oci::par_map_layers(&image.layers, |layer| layer.walk(&Limits::default(), |_, _| Ok(()))).unwrap();
    let overlay = Overlay::new(&outlines);
    let layer_of = |path: &str| overlay.find(path.as_bytes()).map(|location| location.layer);
    assert_eq!(["a", "b/c", "d/e", "d/f"].map(layer_of), [Some(1), None, None, Some(2)]);

    let failed_walk = oci::par_map_layers(&image.layers, |layer| match layer.index {
        0 => Ok(()),
        _ => Err(Error::Unsupported("no".into())),
    });
    assert!(failed_walk.is_err());
}

#[test]
fn selects_a_platform_or_lists_the_available_ones() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let put = |media_type: &str, bytes: &[u8]| {
        let blob = Descriptor::from_content(media_type, bytes);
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

    let without_platform = Descriptor { platform: None, ..manifests[1].clone() };
    for (name, manifests) in [("1", manifests), ("2", vec![without_platform])] {
        let index = oci::to_json(&oci::Index::new(manifests)).unwrap();
        layout.publish(&put(media_type::INDEX, &index), Some(name)).unwrap();
    }

    let location =
        |name: &str| ImageLocation::Layout { directory: dir.path().into(), name: Some(name.to_owned()) };
    let without_platform = location("2");
    let location = location("1");
    let s390x = location.open_image(Some(&"linux/s390x".parse().unwrap())).unwrap();
    assert_eq!(s390x.config.unwrap().platform.to_string(), "linux/s390x");

    let error = location.open_image(None).unwrap_err().to_string();
    assert!(error.ends_with("only for linux/riscv64, linux/s390x"), "{error}");
    assert!(without_platform.open_image(Some(&"linux/s390x".parse().unwrap())).is_ok());
    assert!(without_platform.open_image(Some(&"linux/riscv64".parse().unwrap())).is_err());
}

#[test]
fn a_manifest_over_the_limit_is_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let oversized_manifest = vec![b' '; (4 << 20) + 1];
    let root = Descriptor::from_content(media_type::MANIFEST, &oversized_manifest);
    layout.put(&root, &mut &*oversized_manifest).unwrap();
    layout.publish(&root, None).unwrap();
    assert_eq!(ImageLocation::Path(dir.path().into()).open_image(None).unwrap_err().code(), "too_large");
    assert!(layout.open_blob(&root, 0).is_ok());
}

#[test]
fn a_file_deleted_during_a_tree_walk_reads_as_empty() {
    let dir = tempfile::tempdir().unwrap();
    create_sample_tree(dir.path());
    let walk_result = Image::from_tree(dir.path()).layers[0].walk(&Limits::default(), |entry, content| {
        if let EntryKind::File { .. } = entry.kind {
            fs::remove_file(dir.path().join(&*String::from_utf8_lossy(entry.path))).unwrap();
            assert_eq!(content.read_to_end(&mut Vec::new())?, 0);
        }
        Ok(())
    });
    assert_eq!(walk_result.unwrap().len(), 5);
}

/// Opens an in-memory image with one arbitrary layer descriptor and the given blobs.
fn image_with_layer(layer: &Descriptor, diff_id: &Digest, blobs: &[(&Descriptor, &[u8])]) -> Image {
    let store = MemoryStore::default();
    let put = |blob: &Descriptor, mut bytes: &[u8]| store.put(blob, &mut bytes).unwrap();
    for (blob, bytes) in blobs {
        put(blob, bytes);
    }

    let document = |media_type: &str, document: serde_json::Value| {
        let document_json = document.to_string();
        let blob = Descriptor::from_content(media_type, document_json.as_bytes());
        put(&blob, document_json.as_bytes());
        blob
    };

    let config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": [diff_id]}});
    let config = document(media_type::CONFIG, config);
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": [layer]});
    let root = document(media_type::MANIFEST, manifest);
    Image::open(&ImageSource { store: Arc::new(store), root, names: Vec::new(), is_synthesized: false }, None)
        .unwrap()
}

#[test]
fn the_image_size_saturates_instead_of_overflowing() {
    let digest = Digest::sha256(b"");
    let image = image_with_layer(&Descriptor::new(media_type::LAYER, digest.clone(), u64::MAX), &digest, &[]);
    assert_eq!(image.to_record("a", &[]).unwrap().size_bytes, u64::MAX);
}

#[test]
fn an_uncompressed_layer_may_use_two_digest_algorithms() {
    let plain_tar = [0; 1024];
    let mut hasher = oci::Hasher::new(oci::Algorithm::Sha512);
    hasher.update(&plain_tar);
    let layer = Descriptor::new(media_type::LAYER, hasher.finalize(), 1024);
    let path_count = |bytes: &[u8]| {
        let image = image_with_layer(&layer, &Digest::sha256(&plain_tar), &[(&layer, bytes)]);
        image.layers[0].walk(&Limits::default(), |_, _| Ok(())).map(|outline| outline.len())
    };
    assert_eq!(path_count(&plain_tar).unwrap(), 0);
    assert_eq!(path_count(&[0; 1000]).unwrap_err().code(), "truncated");
}

/// An in-memory blob store.
#[derive(Debug, Default)]
struct MemoryStore(Mutex<HashMap<Digest, Vec<u8>>>);

impl BlobStore for MemoryStore {
    fn open_blob(&self, blob: &Descriptor, _offset: u64) -> Result<Box<dyn Read + Send>> {
        Ok(Box::new(Cursor::new(self.0.lock().unwrap()[&blob.digest].clone())))
    }
}

impl ImageSink for MemoryStore {
    fn has_blob(&self, blob: &Descriptor) -> Result<bool> {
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
fn corrupted_archives_never_panic_or_yield_unbounded_data() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("root");
    create_sample_tree(&root);
    fs::File::create(root.join("holes")).unwrap().set_len(1 << 20).unwrap();
    fs::write(root.join("x".repeat(150)), "long").unwrap();

    let archives = [
        archive_with_gnu_tar(&root, &["-S", "--format=gnu"]),
        archive_with_gnu_tar(&root, &["-S", "--format=posix"]),
    ];
    let mut seed = 1_u64;
    let mut random = |bound: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(seed >> 33).unwrap() % bound
    };

    for round in 0..400 {
        let mut bytes = archives[round % 2].clone();
        for _ in 0..=random(3) {
            let index = random(bytes.len());
            bytes[index] = b"\x0019 =\n/\xff"[random(8)];
        }

        // Fix the checksums, or the reader would reject the headers before parsing them.
        let blocks = bytes.as_chunks_mut::<512>().0.iter_mut();
        for header in blocks.filter(|header| &header[257..262] == b"ustar") {
            set_checksum(header);
        }

        bytes.truncate(bytes.len() - random(2) * random(bytes.len()));
        let store = MemoryStore::default();
        let root = write_image(&store, "1", &[(&bytes, &bytes)]);
        let source = ImageSource { store: Arc::new(store), root, names: Vec::new(), is_synthesized: false };
        let image = Image::open(&source, None).unwrap();
        let mut bytes_read = 0;
        let limits = Limits { max_bytes: 4 << 20, ..Limits::default() };
        let _ = image.layers[0].walk(&limits, |_, content| {
            bytes_read += std::io::copy(content, &mut std::io::sink())?;
            Ok(())
        });
        assert!(bytes_read <= 64 << 20, "round {round}: {bytes_read} bytes");
    }
}

#[test]
fn revise_fails_if_the_image_changed_in_the_meantime() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::create(dir.path()).unwrap();
    let old_manifest = write_image(&layout, "1", &[]);
    write_image(&layout, "1", &[(b"newer", b"newer")]);
    let revision = oci::Revision::new(&old_manifest, &json!({"a": "b"})).unwrap();
    let location = ImageLocation::Layout { directory: dir.path().into(), name: Some("1".to_owned()) };
    assert_eq!(location.revise(&[revision]).unwrap_err().code(), "changed");
}

#[test]
fn revise_changes_only_the_selected_tag_in_a_docker_archive() {
    let dir = tempfile::tempdir().unwrap();
    let save_dir = dir.path().join("save");
    fs::create_dir(&save_dir).unwrap();

    let mut config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": []}});
    let old_config = Descriptor::from_content(media_type::CONFIG, config.to_string().as_bytes());
    fs::write(save_dir.join("config.json"), config.to_string()).unwrap();

    let docker_manifest = json!([{"Config": "config.json", "RepoTags": ["app:1", "app:2"], "Layers": []}]);
    fs::write(save_dir.join("manifest.json"), docker_manifest.to_string()).unwrap();
    let file = dir.path().join("a.tar");
    fs::write(&file, archive_with_gnu_tar(&save_dir, &[])).unwrap();

    config["config"] = json!({"Labels": {"a": "b"}});
    let revisions = [oci::Revision::new(&old_config, &config).unwrap()];
    let location = |name: &str| -> ImageLocation {
        format!("docker-archive:{}:{name}", file.display()).parse().unwrap()
    };
    location("docker.io/library/app:1").revise(&revisions).unwrap();
    for (name, label) in [("app:1", Some("b")), ("app:2", None)] {
        let image = location(name).open_image(None).unwrap();
        assert_eq!(image.config.unwrap().config.labels.get("a").map(String::as_str), label, "{name}");
    }

    assert_eq!(location("app:1").revise(&revisions).unwrap_err().code(), "changed");
    location("app:2").revise(&revisions).unwrap();
    let names = Command::new("tar").arg("-tf").arg(&file).output().unwrap().stdout;
    assert!(!String::from_utf8(names).unwrap().contains("config.json"), "the unreferenced config is removed");
}

#[test]
fn concurrent_revisions_of_an_archive_all_succeed() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.tar");
    let writer = ArchiveWriter::create(&file).unwrap();
    let locations: Vec<ImageLocation> = (0..6)
        .map(|name| {
            let name = name.to_string();
            write_image(&writer, &name, &[(name.as_bytes(), name.as_bytes())]);
            format!("oci-archive:{}:{name}", file.display()).parse().unwrap()
        })
        .collect();

    writer.finish().unwrap();
    std::thread::scope(|scope| {
        for location in &locations {
            scope.spawn(move || {
                let source = location.open_source().unwrap();
                let mut manifest = oci::parse_json(&source.read_document(&source.root).unwrap()).unwrap();
                manifest["annotations"] = json!({"a": "b"});
                location.revise(&[oci::Revision::new(&source.root, &manifest).unwrap()]).unwrap();
            });
        }
    });

    for location in &locations {
        let manifest = location.open_image(None).unwrap().manifest.unwrap();
        assert!(manifest.annotations.contains_key("a"), "{location} was not revised");
    }
}

#[test]
fn revise_keeps_documents_that_another_name_refers_to() {
    let dir = tempfile::tempdir().unwrap();
    create_sample_tree(&dir.path().join("root"));
    let plain_tar = archive_with_gnu_tar(&dir.path().join("root"), &[]);
    let layout_dir = dir.path().join("layout");
    let layout = Layout::create(&layout_dir).unwrap();
    let root = write_image(&layout, "1", &[(&plain_tar, &plain_tar)]);
    layout.publish(&root, Some("2")).unwrap();

    let source = ImageLocation::Layout { directory: layout_dir.clone(), name: Some("1".to_owned()) }
        .open_source()
        .unwrap();
    let manifest = source.read_document(&root).unwrap();
    let config = oci::Manifest::parse(&manifest).unwrap().config;

    // Docker writes its own `manifest.json` next to the index.
    let docker_manifest = json!([{"Config": format!("blobs/sha256/{}", config.digest.hex()), "Layers": []}]);
    fs::write(layout_dir.join("manifest.json"), docker_manifest.to_string()).unwrap();
    let file = dir.path().join("a.tar");
    fs::write(&file, archive_with_gnu_tar(&layout_dir, &[])).unwrap();

    let mut labelled_config = oci::parse_json(&source.read_document(&config).unwrap()).unwrap();
    labelled_config["config"] = json!({"Labels": {"a": "b"}});
    let new_config = oci::Revision::new(&config, &labelled_config).unwrap();
    let mut manifest = oci::parse_json(&manifest).unwrap();
    new_config.apply(&mut manifest["config"]);

    let new_manifest = oci::Revision::new(&root, &manifest).unwrap();
    let location =
        |name: &str| -> ImageLocation { format!("oci-archive:{}:{name}", file.display()).parse().unwrap() };
    location("1").revise(&[new_config, new_manifest]).unwrap();
    for (name, label) in [("1", Some("b")), ("2", None)] {
        let image = location(name).open_image(None).unwrap();
        assert_eq!(image.config.unwrap().config.labels.get("a").map(String::as_str), label);
    }
}

#[test]
fn revise_replaces_one_document_and_keeps_everything_else() {
    let dir = tempfile::tempdir().unwrap();
    create_sample_tree(&dir.path().join("root"));
    let plain_tar = archive_with_gnu_tar(&dir.path().join("root"), &[]);
    let file = dir.path().join("a.tar");
    let writer = ArchiveWriter::create(&file).unwrap();
    let old_manifest = write_image(&writer, "1", &[(&plain_tar, &plain_tar)]);
    write_image(&writer, "2", &[(&gzip(&plain_tar), &plain_tar)]);
    writer.finish().unwrap();

    write_image(&Layout::create(&dir.path().join("l")).unwrap(), "1", &[(&plain_tar, &plain_tar)]);

    for location in [format!("oci-archive:{}:1", file.display()), format!("oci:{}/l:1", dir.path().display())]
    {
        let location: ImageLocation = location.parse().unwrap();
        let source = location.open_source().unwrap();
        let mut manifest = oci::parse_json(&source.read_document(&source.root).unwrap()).unwrap();
        manifest["annotations"] = json!({"a": "b"});
        let revision = oci::Revision::new(&source.root, &manifest).unwrap();
        location.revise(std::slice::from_ref(&revision)).unwrap();
        let image = location.open_image(None).unwrap();
        assert_eq!(image.digest, Some(revision.new_descriptor.digest));
        assert_eq!(describe_entries(&image).unwrap()["etc/motd"], "640 6 hello\n");
    }

    let names = Command::new("tar").arg("-tf").arg(&file).output().unwrap().stdout;
    assert!(
        !String::from_utf8(names).unwrap().contains(old_manifest.digest.hex()),
        "the unreferenced manifest is removed"
    );

    let other_location: ImageLocation = format!("{}:2", file.display()).parse().unwrap();
    assert_eq!(
        describe_entries(&other_location.open_image(None).unwrap()).unwrap()["etc/motd"],
        "640 6 hello\n"
    );
}
