use std::io::{Cursor, Write};

use crate::tar_header::BLOCK_BYTES;

use super::*;

const SNAPSHOT: &[u8] = b"the snapshot";

fn key_file(path: &str) -> NodeFile {
    NodeFile { path: path.into(), mode: 0o640, content: b"a private key".to_vec() }
}

fn write_archive(version: u64, node_files: &[NodeFile]) -> Result<Vec<u8>> {
    let mut output = Cursor::new(Vec::new());
    let metadata = Metadata { version, host: "cp1".into(), ..Metadata::default() };
    let writer = Writer::start(&mut output, &metadata, node_files)?;
    output.write_all(SNAPSHOT)?;
    writer.finish(&mut output, &files::sha256_hex(SNAPSHOT))?;
    Ok(output.into_inner())
}

fn position(archive: &[u8], text: &[u8]) -> usize {
    archive.windows(text.len()).position(|window| window == text).unwrap()
}

#[test]
fn reads_what_was_written_also_with_long_names() {
    let node_files =
        [key_file("/etc/a b.key"), key_file(&format!("/{}/{}", "d".repeat(120), "f".repeat(90)))];
    let bytes = write_archive(VERSION, &node_files).unwrap();
    let archive = Archive::read(Cursor::new(&bytes)).unwrap();
    assert_eq!((archive.metadata.host.as_str(), archive.files.as_slice()), ("cp1", node_files.as_slice()));
    let start = position(&bytes, SNAPSHOT) as u64;
    assert_eq!(archive.snapshot_range, start..start + SNAPSHOT.len() as u64);
    assert_eq!(archive.snapshot_sha256, files::sha256_hex(SNAPSHOT));
}

#[test]
fn a_changed_file_or_identity_fails_its_checksum() {
    for (text, entry) in [(&b"private"[..], "files/etc/a.key"), (b"cp1", "backup.json")] {
        let mut bytes = write_archive(VERSION, &[key_file("/etc/a.key")]).unwrap();
        let at = position(&bytes, text);
        bytes[at] ^= 1;
        assert!(matches!(Archive::read(Cursor::new(bytes)), Err(Error::Checksum(name)) if name == entry));
    }
}

#[test]
fn an_archive_that_is_cut_off_is_refused_but_identified() {
    let bytes = write_archive(VERSION, &[key_file("/etc/a.key")]).unwrap();
    for length in (2 * BLOCK_BYTES..bytes.len() - 2 * BLOCK_BYTES).step_by(97) {
        let mut input = Cursor::new(&bytes[..length]);
        assert!(matches!(Archive::read(&mut input), Err(Error::Malformed(_))), "{length}");
        assert!(is_archive(&mut input) && read_metadata(&mut input).is_ok(), "{length}");
    }
    assert!(!is_archive(Cursor::new(SNAPSHOT)));
}

#[test]
fn paths_that_leave_the_tree_are_neither_written_nor_read() {
    for path in ["/etc/../a", "etc/a", "//a", "/a\nb"] {
        assert!(write_archive(VERSION, &[key_file(path)]).is_err(), "{path}");
    }
    let mut bytes = write_archive(VERSION, &[key_file("/etc/a.key")]).unwrap();
    let at = position(&bytes, b"files/etc");
    let header = crate::tar_header::encode("files/../a.key", 0o600, 13, 0).unwrap();
    bytes[at..at + BLOCK_BYTES].copy_from_slice(&header);
    assert_eq!(Archive::read(Cursor::new(bytes)).unwrap_err().to_string(), "unexpected entry files/../a.key");
}

#[test]
fn a_newer_version_is_refused() {
    let bytes = write_archive(VERSION + 1, &[]).unwrap();
    assert!(matches!(Archive::read(Cursor::new(bytes)), Err(Error::UnsupportedVersion(_))));
}

#[test]
fn clusters_differ_by_any_fact_that_both_have() {
    let identity = |name: Option<&str>, ca: &str, etcd_ca: &str| ClusterIdentity {
        name: name.map(str::to_owned),
        ca_pins: ca.chars().map(String::from).collect(),
        etcd_ca_pins: etcd_ca.chars().map(String::from).collect(),
    };
    for (other, difference) in [
        (identity(Some("east"), "ab", "e"), None),
        (identity(None, "", ""), None),
        (identity(Some("west"), "a", "e"), Some("name")),
        (identity(Some("east"), "b", "e"), Some("CA")),
        (identity(Some("east"), "a", "f"), Some("etcd CA")),
    ] {
        assert_eq!(identity(Some("east"), "a", "e").difference(&other), difference, "{other:?}");
    }
}
