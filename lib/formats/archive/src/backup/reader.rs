//! Reads and verifies an archive.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;

use crate::tar_header::{BLOCK_BYTES, MODE, SIZE, TYPE_FLAG, padding_bytes, parse_number};

use crate::backup::{
    CHECKSUMS_ENTRY, Error, FILES_PREFIX, METADATA_ENTRY, Metadata, NodeFile, Result, SNAPSHOT_ENTRY,
    VERSION, is_plain_path,
};

/// Limit for all entries but the snapshot together; a node's keys take about 50 KiB.
const MAX_FILES_BYTES: u64 = 256 << 20;

/// A complete archive whose files match their checksums.
#[derive(Debug)]
pub struct Archive {
    /// The content of `backup.json`.
    pub metadata: Metadata,
    /// The node's files.
    pub files: Vec<NodeFile>,
    /// The position of the snapshot in the archive, in bytes.
    pub snapshot_range: Range<u64>,
    /// The SHA-256 that the snapshot must have, in hex.
    pub snapshot_sha256: String,
}

impl Archive {
    /// Reads everything but the snapshot.
    pub fn read(mut input: impl Read + Seek) -> Result<Self> {
        let (metadata, metadata_json) = read_first_entry(&mut input)?;
        let mut actual = BTreeMap::from([(METADATA_ENTRY.to_owned(), files::sha256_hex(&metadata_json))]);
        let mut node_files = Vec::new();
        let mut budget = MAX_FILES_BYTES;
        let mut header = read_header(&mut input)?;
        while header.name != SNAPSHOT_ENTRY {
            let path = header.name.strip_prefix(FILES_PREFIX).filter(|path| is_plain_path(path));
            let path = path.ok_or_else(|| unexpected(&header))?.to_owned();
            let content = read_content(&mut input, &header, &mut budget)?;
            if actual.insert(header.name.clone(), files::sha256_hex(&content)).is_some() {
                return Err(unexpected(&header));
            }
            node_files.push(NodeFile { path, mode: header.mode, content });
            header = read_header(&mut input)?;
        }

        let start = input.stream_position()?;
        if header.size > input.seek(SeekFrom::End(0))? - start {
            return Err(cut_off());
        }

        let snapshot_range = start..start + header.size;
        input.seek(SeekFrom::Start(snapshot_range.end + padding_bytes(header.size)))?;
        let header = read_header(&mut input)?;
        if header.name != CHECKSUMS_ENTRY {
            return Err(unexpected(&header));
        }

        let checksums = read_content(&mut input, &header, &mut budget)?;
        let snapshot_sha256 = verify_checksums(&String::from_utf8_lossy(&checksums), &actual)?;
        Ok(Self { metadata, files: node_files, snapshot_range, snapshot_sha256 })
    }

    /// Returns the node's file at this path.
    pub fn file(&self, path: &str) -> Option<&NodeFile> {
        self.files.iter().find(|file| file.path == path)
    }
}

/// Returns whether the input starts like an archive. It may still be damaged.
pub fn is_archive(mut input: impl Read + Seek) -> bool {
    input.rewind().is_ok() && read_header(&mut input).is_ok_and(|header| header.name == METADATA_ENTRY)
}

/// Reads `backup.json` without verifying it.
pub fn read_metadata(mut input: impl Read + Seek) -> Result<Metadata> {
    Ok(read_first_entry(&mut input)?.0)
}

fn read_first_entry(input: &mut (impl Read + Seek)) -> Result<(Metadata, Vec<u8>)> {
    input.rewind()?;
    let header = read_header(input)?;
    if header.name != METADATA_ENTRY {
        return Err(unexpected(&header));
    }

    let mut budget = MAX_FILES_BYTES;
    let json = read_content(input, &header, &mut budget)?;
    if let Some(version) = files::unsupported_version(&json, VERSION) {
        return Err(Error::UnsupportedVersion(version));
    }

    let metadata = serde_json::from_slice(&json);
    Ok((metadata.map_err(|error| Error::Malformed(format!("{METADATA_ENTRY}: {error}")))?, json))
}

/// Compares the list with the `actual` checksums, and returns the snapshot's.
fn verify_checksums(list: &str, actual: &BTreeMap<String, String>) -> Result<String> {
    // A malformed line counts as an entry for the list itself, which `actual` never has, and so fails below.
    let lines = list.lines().map(|line| line.split_once("  ").unwrap_or(("", CHECKSUMS_ENTRY)));
    let mut expected: BTreeMap<_, _> = lines.map(|(sha256, name)| (name, sha256)).collect();
    let snapshot_sha256 =
        expected.remove(SNAPSHOT_ENTRY).ok_or_else(|| Error::Checksum(SNAPSHOT_ENTRY.into()))?;

    for (name, sha256) in actual {
        if expected.remove(name.as_str()) != Some(sha256.as_str()) {
            return Err(Error::Checksum(name.clone()));
        }
    }
    match expected.keys().next() {
        Some(name) => Err(Error::Malformed(format!("{} is missing", name.escape_debug()))),
        None => Ok(snapshot_sha256.to_owned()),
    }
}

struct Header {
    name: String,
    mode: u32,
    size: u64,
}

impl Header {
    fn decode(block: &crate::tar_header::Block) -> Option<Self> {
        let mut name = Vec::new();
        crate::tar_header::append_path(block, &mut name);
        let name = String::from_utf8(name).ok()?;
        let size = parse_number(&block[SIZE])?;
        let mode = u32::try_from(parse_number(&block[MODE])? & 0o777).ok()?;
        if !crate::tar_header::is_intact(block) || block[TYPE_FLAG] != b'0' {
            return None;
        }
        Some(Self { name, mode, size })
    }
}

fn read_header(input: &mut impl Read) -> Result<Header> {
    let mut block = [0; BLOCK_BYTES];
    input.read_exact(&mut block).map_err(read_error)?;
    Header::decode(&block).ok_or_else(|| Error::Malformed("a tar header is damaged or missing".into()))
}

fn read_content(input: &mut impl Read, header: &Header, budget: &mut u64) -> Result<Vec<u8>> {
    let too_large = || Error::Malformed(format!("{} is too large", header.name.escape_debug()));
    *budget = budget.checked_sub(header.size).ok_or_else(too_large)?;
    let padded_size = header.size + padding_bytes(header.size);
    let mut content = Vec::new();
    if input.take(padded_size).read_to_end(&mut content)? as u64 != padded_size {
        return Err(cut_off());
    }
    content.truncate(usize::try_from(header.size).map_err(|_| too_large())?);
    Ok(content)
}

fn read_error(error: io::Error) -> Error {
    if error.kind() == ErrorKind::UnexpectedEof { cut_off() } else { error.into() }
}

fn cut_off() -> Error {
    Error::Malformed("the archive is cut off".into())
}

fn unexpected(header: &Header) -> Error {
    Error::Malformed(format!("unexpected entry {}", header.name.escape_debug()))
}
