//! Parses feed files into entries, in parallel.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use advisories::PackedAdvisory;
use advisories::feed::{self, EntryContent, FeedEntry, FeedError, SkipReason};
use cli::{Context, Error, Result};
use files::text::InputReader;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::tree::FeedFile;

/// Size limit of a file, or a member of a zip archive, that is read into memory.
pub(crate) const MAX_FILE_BYTES: u64 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FeedFormat {
    Announcements,
    Epss,
    Kev,
    Nvd,
    Osv,
    Oval,
    Photon,
    Rustsec,
    Secdb,
    Tracker,
    Updateinfo,
}

impl FeedFormat {
    /// Whether the feed has advisories, and not only scores for those of other feeds.
    pub(crate) fn has_advisories(self) -> bool {
        !matches!(self, Self::Epss | Self::Kev | Self::Nvd)
    }
}

pub(crate) struct ParsedFile {
    pub(crate) sha256: String,
    pub(crate) entries: Vec<Entry>,
}

/// A feed entry and its position in the file.
pub(crate) struct Entry {
    /// Name of the zip member. Empty outside a zip archive.
    pub(crate) member: String,
    pub(crate) line: u64,
    pub(crate) parse_result: std::result::Result<ValidEntry, InvalidEntry>,
}

/// A valid entry, in a form that is small enough to hold a whole feed in memory.
pub(crate) struct ValidEntry {
    /// The time of the last modification in RFC 3339; empty if the entry has none.
    pub(crate) modified: String,
    pub(crate) content: std::result::Result<PackedAdvisory, SkipReason>,
    /// A message for each invalid range of versions.
    pub(crate) warnings: Box<[String]>,
}

impl ValidEntry {
    fn new(entry: FeedEntry) -> std::result::Result<Self, FeedError> {
        let (content, warnings) = match entry.content {
            EntryContent::Skipped(reason) => (Err(reason), Box::default()),
            EntryContent::Advisory(mut advisory) => {
                let packed = PackedAdvisory::new(&mut advisory)?;
                let describe = |reason| format!("{}: a range of versions is left out: {reason}", advisory.id);
                (Ok(packed), advisory.invalid_ranges.iter().map(describe).collect())
            }
        };
        Ok(Self { modified: entry.modified, content, warnings })
    }
}

impl Entry {
    fn new(
        member: String,
        line: u64,
        bytes: &[u8],
        parse_result: std::result::Result<FeedEntry, FeedError>,
    ) -> Self {
        let parse_result = parse_result.and_then(ValidEntry::new).map_err(|error| InvalidEntry {
            reason: error.0,
            bytes: bytes.to_vec(),
            is_file_damaged: false,
        });
        Self { member, line, parse_result }
    }

    /// Creates the entry that stands for a damaged file, or for the damaged rest of one.
    fn damaged(member: String, line: u64, bytes: &[u8], error: FeedError) -> Self {
        let bytes = bytes[..bytes.len().min(1 << 16)].to_vec();
        Self {
            member,
            line,
            parse_result: Err(InvalidEntry { reason: error.0, bytes, is_file_damaged: true }),
        }
    }

    /// Parses an OSV entry in JSON that no checksum protects, so that a syntax error means damage.
    fn from_json(line: u64, bytes: &[u8]) -> Self {
        match feed::parse_osv_json(bytes) {
            Err(error) if serde_json::from_slice::<IgnoredAny>(bytes).is_err() => {
                Self::damaged(String::new(), line, bytes, error)
            }
            parsed => Self::new(String::new(), line, bytes, parsed),
        }
    }
}

/// An entry that could not be parsed or validated.
pub(crate) struct InvalidEntry {
    pub(crate) reason: String,
    pub(crate) bytes: Vec<u8>,
    /// Whether the file is cut off or in another format, so that an unknown number of entries is missing.
    pub(crate) is_file_damaged: bool,
}

/// Parses the files in parallel and returns the results in the order of `members`.
pub(crate) fn read_all(format: FeedFormat, members: &[FeedFile]) -> Result<Vec<ParsedFile>> {
    let next_index = AtomicUsize::new(0);
    let parse_files = || {
        let mut parsed_files = Vec::new();
        loop {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            let Some(member) = members.get(index) else { break };
            let parse_result = read_file(format, &member.path);
            let has_failed = parse_result.is_err();
            parsed_files.push((index, parse_result));
            if has_failed {
                // No worker starts another file.
                next_index.store(members.len(), Ordering::Relaxed);
            }
        }

        parsed_files
    };

    let worker_count = thread::available_parallelism().map_or(1, usize::from).min(members.len().max(1));
    let mut parsed_files = thread::scope(|scope| {
        let workers: Vec<_> = (0..worker_count).map(|_| scope.spawn(parse_files)).collect();
        workers
            .into_iter()
            // Propagate a worker's panic, or its files would be silently missing.
            .flat_map(|worker| worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect::<Vec<_>>()
    });
    parsed_files.sort_by_key(|(index, _)| *index);
    parsed_files.into_iter().map(|(_, parse_result)| parse_result).collect()
}

fn read_file(format: FeedFormat, path: &Path) -> Result<ParsedFile> {
    let context = || format!("reading {}", path.display());
    let extension = file_extension(&path.to_string_lossy());

    // Most files hold one entry, and a feed may have hundreds of thousands of files.
    let mut entries = Vec::with_capacity(1);
    if format == FeedFormat::Osv && extension == "zip" {
        unzip(path, &mut entries).context(context())?;
        return Ok(ParsedFile {
            sha256: File::open(path).and_then(files::sha256_hex_reader).context(context())?,
            entries,
        });
    }

    let (bytes, sha256) = read_decoded(path, MAX_FILE_BYTES)?;

    // Reject a truncated list entirely: the missing part may hold the most important entries.
    if let Err(error) = parse_entries(format, &extension, &bytes, &mut entries) {
        entries = vec![Entry::damaged(String::new(), 1, &bytes, error)];
    }
    Ok(ParsedFile { sha256, entries })
}

fn parse_entries(
    format: FeedFormat,
    extension: &str,
    bytes: &[u8],
    entries: &mut Vec<Entry>,
) -> std::result::Result<(), FeedError> {
    let mut add = |line, bytes: &[u8], parsed| entries.push(Entry::new(String::new(), line, bytes, parsed));
    // The line of a list's entry is unknown, so its ID identifies it.
    let mut add_by_id = |id: &str, parsed| add(1, id.as_bytes(), parsed);
    let mut add_valid = |entry: FeedEntry| match &entry.content {
        EntryContent::Advisory(advisory) => add_by_id(&advisory.id.clone(), Ok(entry)),
        EntryContent::Skipped(_) => add_by_id("", Ok(entry)),
    };

    match (format, extension) {
        // Some feeds put all entries into one JSON array.
        (FeedFormat::Osv, "json") if bytes.starts_with(b"[") => {
            let array: Vec<Value> = serde_json::from_slice(bytes)?;
            entries.extend(array.iter().map(|entry| Entry::from_json(1, entry.to_string().as_bytes())));
        }
        (FeedFormat::Osv, "json") => entries.push(Entry::from_json(1, bytes)),
        (FeedFormat::Osv, "yaml" | "yml") => add(1, bytes, parse_osv(extension, bytes)),
        (FeedFormat::Osv, _) => {
            let lines = (1..)
                .zip(bytes.split(|byte| *byte == b'\n'))
                .filter(|(_, line)| !line.trim_ascii().is_empty());
            entries.extend(lines.map(|(number, line)| Entry::from_json(number, line)));
        }
        (FeedFormat::Rustsec, _) => add(1, bytes, decode_utf8(bytes).and_then(feed::parse_rustsec)),
        (FeedFormat::Announcements, _) => {
            feed::parse_dsa_list(decode_utf8(bytes)?, |line, head, parsed| {
                add(line, head.as_bytes(), parsed);
            });
        }
        (FeedFormat::Secdb, "json") => feed::parse_secdb_json(bytes)?.into_iter().for_each(add_valid),
        (FeedFormat::Secdb, _) => {
            feed::parse_secdb_yaml(decode_utf8(bytes)?)?.into_iter().for_each(add_valid);
        }
        (FeedFormat::Tracker, _) => feed::parse_debian_tracker(bytes, &mut add_valid)?,
        (FeedFormat::Oval, _) => feed::parse_oval(&String::from_utf8_lossy(bytes), add_by_id)?,
        (FeedFormat::Updateinfo, _) => feed::parse_updateinfo(&String::from_utf8_lossy(bytes), add_by_id)?,
        (FeedFormat::Photon, _) => feed::parse_photon(bytes, add_by_id)?,
        (FeedFormat::Epss | FeedFormat::Kev | FeedFormat::Nvd, _) => {
            return Err("it has no advisories".into());
        }
    }

    Ok(())
}

/// Returns a file's content, decompressed and converted to UTF-8, and the SHA-256 of the file as stored.
pub(crate) fn read_decoded(path: &Path, limit: u64) -> Result<(Vec<u8>, String)> {
    let context = || format!("reading {}", path.display());
    let bytes = files::read(path, limit).context(context())?;
    let sha256 = files::sha256_hex(&bytes);

    // Fast path for plain text: a feed may have hundreds of thousands of files. No compressed file starts with one
    // of these bytes, and in UTF-16 the second byte would be zero.
    let is_plain = matches!(bytes.as_slice(), [b'{' | b'[' | b'`' | b'#' | b'<' | b'a'..=b'z', second, ..] if *second != 0);
    if is_plain {
        return Ok((bytes, sha256));
    }

    let mut decoded_bytes = Vec::new();
    if bytes.starts_with(b"BZh") {
        let decoder = bzip2::bufread::MultiBzDecoder::new(bytes.as_slice());
        decoder.take(limit + 1).read_to_end(&mut decoded_bytes).invalid(context())?;
    } else {
        InputReader::text(bytes.as_slice())
            .take(limit + 1)
            .read_to_end(&mut decoded_bytes)
            .context(context())?;
    }

    if decoded_bytes.len() as u64 > limit {
        return Err(Error::invalid(context(), format!("larger than {limit} bytes when unpacked")));
    }
    if decoded_bytes.get(257..262) == Some(b"ustar") {
        return Err(Error::invalid(context(), "this is a tar archive").hint("unpack it, and pass the folder"));
    }
    Ok((decoded_bytes, sha256))
}

pub(crate) fn strip_compression_suffix(name: &str) -> &str {
    let stripped_name = [".gz", ".zst", ".xz", ".bz2"].iter().find_map(|suffix| name.strip_suffix(suffix));
    stripped_name.unwrap_or(name)
}

/// Returns a file's extension in lower case, ignoring a compression suffix.
pub(crate) fn file_extension(name: &str) -> String {
    strip_compression_suffix(name).rsplit_once('.').map_or_default(|(_, extension)| extension.to_lowercase())
}

/// Returns whether a file with this extension can be part of an OSV feed.
pub(crate) fn is_osv(extension: &str) -> bool {
    is_single_entry(extension) || matches!(extension, "ndjson" | "jsonl" | "zip")
}

fn is_single_entry(extension: &str) -> bool {
    matches!(extension, "json" | "yaml" | "yml")
}

fn parse_osv(extension: &str, bytes: &[u8]) -> std::result::Result<FeedEntry, FeedError> {
    if extension == "json" {
        feed::parse_osv_json(bytes)
    } else {
        decode_utf8(bytes).and_then(feed::parse_osv_yaml)
    }
}

fn decode_utf8(bytes: &[u8]) -> std::result::Result<&str, FeedError> {
    std::str::from_utf8(bytes).map_err(|_| "it is not UTF-8".into())
}

/// Parses each member of a zip archive as one entry.
#[cfg(not(minimal_build))]
fn unzip(path: &Path, entries: &mut Vec<Entry>) -> io::Result<()> {
    let mut archive = zip::ZipArchive::new(BufReader::new(File::open(path)?))?;
    entries.reserve(archive.len());
    for member_index in 0..archive.len() {
        let file = archive.by_index(member_index)?;
        let member = file.name()?.into_owned();
        let extension = file_extension(&member);
        if !is_single_entry(&extension) {
            continue;
        }

        let mut bytes = Vec::new();
        let entry = match file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes) {
            Ok(length) if length as u64 > MAX_FILE_BYTES => {
                Entry::damaged(member, 1, &bytes, format!("it is larger than {MAX_FILE_BYTES} bytes").into())
            }
            Ok(_) => Entry::new(member, 1, &bytes, parse_osv(&extension, &bytes)),
            Err(error) => Entry::damaged(member, 1, &bytes, error.to_string().into()),
        };
        entries.push(entry);
    }

    Ok(())
}

#[cfg(minimal_build)]
fn unzip(_: &Path, _: &mut Vec<Entry>) -> io::Result<()> {
    Err(io::Error::other(fault::FailureReason::not_in_minimal_build("zip")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_compressed_files_arrays_and_byte_order_marks() {
        let dir = tempfile::tempdir().unwrap();
        let entry =
            br#"{"id":"A-1","affected":[{"package":{"ecosystem":"npm","name":"a"},"versions":["1.0.0"]}]}"#;
        let with_bom = [b"\xef\xbb\xbf".as_slice(), entry].concat();
        for (name, bytes) in [
            ("a.json", entry.to_vec()),
            ("b.json", with_bom),
            ("list.json", [b"[", entry.as_slice(), b"]"].concat()),
            ("c.json.zst", zstd::encode_all(entry.as_slice(), 1).unwrap()),
            ("d.ndjson.zst", zstd::encode_all(entry.as_slice(), 1).unwrap()),
        ] {
            let path = dir.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            assert!(read_file(FeedFormat::Osv, &path).unwrap().entries[0].parse_result.is_ok(), "{name}");
        }

        for (name, start, expected) in
            [("e.json.xz", b"\xfd7zXZ\0".to_vec(), "xz"), ("f", tar_header(), "tar archive")]
        {
            let path = dir.path().join(name);
            std::fs::write(&path, start).unwrap();
            let error = read_file(FeedFormat::Osv, &path).err().unwrap().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    /// Returns a minimal tar header that is enough for format detection.
    fn tar_header() -> Vec<u8> {
        let mut tar = vec![0; 512];
        tar[..1].copy_from_slice(b"A");
        tar[257..262].copy_from_slice(b"ustar");
        tar
    }

    #[test]
    fn invalid_entry_of_a_list_is_identified_by_its_id() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tracker.json");
        let tracker = r#"{"openssl":{"CVE-2023-2650":{"releases":{"bookworm":{"status":"resolved","fixed_version":"one:1"}}}}}"#;
        std::fs::write(&path, tracker).unwrap();
        let file = read_file(FeedFormat::Tracker, &path).unwrap();
        let invalid_entry = file.entries[0].parse_result.as_ref().err().unwrap();
        assert_eq!(invalid_entry.bytes, b"CVE-2023-2650");
    }
}
