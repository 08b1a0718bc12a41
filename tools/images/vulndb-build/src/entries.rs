//! From files to entries, on all processors.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use advisories::feed::{self, EntryContent, FeedEntry, FeedError};
use cli::{Context, Error, Result};
use serde_json::Value;
use text_input::InputReader;

use crate::tree::Member;

/// The largest entry, bytes. The longest real ones have some hundred kilobytes.
const LONGEST: u64 = 16 << 20;

/// The largest file that holds many entries and is read at once: the Debian tracker's.
const LARGEST: u64 = 1 << 30;

/// How a feed is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Announcements,
    Osv,
    Rustsec,
    Secdb,
    Tracker,
}

/// A file that has been read.
pub(crate) struct ReadFile {
    pub(crate) sha256: String,
    pub(crate) entries: Vec<Entry>,
}

/// An entry, and where it stands.
pub(crate) struct Entry {
    /// The member of a zip; empty for a file itself.
    pub(crate) member: String,
    pub(crate) line: u64,
    pub(crate) read: std::result::Result<FeedEntry, Broken>,
}

impl Entry {
    fn new(member: String, line: u64, bytes: &[u8], read: std::result::Result<FeedEntry, FeedError>) -> Self {
        let checked = read.and_then(|mut item| {
            if let EntryContent::Advisory(advisory) = &mut item.content {
                advisory.normalize()?;
            }
            Ok(item)
        });
        let read = checked.map_err(|why| Broken { why: why.0, bytes: bytes.to_vec() });
        Self { member, line, read }
    }
}

/// An entry that is none.
pub(crate) struct Broken {
    pub(crate) why: String,
    pub(crate) bytes: Vec<u8>,
}

/// Reads all files; what comes of them stands in their order.
pub(crate) fn read_all(form: Form, members: &[Member]) -> Result<Vec<ReadFile>> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut done = Vec::new();
        while let Some((place, member)) = {
            let place = next.fetch_add(1, Ordering::Relaxed);
            members.get(place).map(|member| (place, member))
        } {
            let read = read(form, &member.path);
            let failed = read.is_err();
            done.push((place, read));
            if failed {
                next.store(members.len(), Ordering::Relaxed);
            }
        }
        done
    };
    let workers = thread::available_parallelism().map_or(1, usize::from).min(members.len().max(1));
    let mut done = thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        workers
            .into_iter()
            // What one has read that panics would be missing in silence.
            .flat_map(|worker| worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect::<Vec<_>>()
    });
    done.sort_by_key(|(place, _)| *place);
    done.into_iter().map(|(_, read)| read).collect()
}

fn read(form: Form, path: &Path) -> Result<ReadFile> {
    let doing = || format!("reading {}", path.display());
    let ending = ending(&path.to_string_lossy());
    // Most files hold one, and there may be hundreds of thousands.
    let mut entries = Vec::with_capacity(1);
    if form == Form::Osv && ending == "zip" {
        unzip(path, &mut entries).context(doing())?;
        return Ok(ReadFile {
            sha256: File::open(path).and_then(files::sha256_hex_reader).context(doing())?,
            entries,
        });
    }
    let many = form != Form::Rustsec && !(form == Form::Osv && is_single(&ending));
    let (bytes, sha256) = whole(path, if many { LARGEST } else { LONGEST })?;
    let mut add = |line, bytes: &[u8], read| entries.push(Entry::new(String::new(), line, bytes, read));
    match form {
        // Some put all in one list.
        Form::Osv if ending == "json" && bytes.starts_with(b"[") => match serde_json::from_slice(&bytes) {
            Ok(Value::Array(all)) => all.iter().for_each(|entry| {
                let entry = entry.to_string();
                add(1, entry.as_bytes(), feed::parse_osv_json(entry.as_bytes()));
            }),
            Ok(_) => {}
            Err(why) => add(1, &bytes[..bytes.len().min(1 << 16)], Err(why.into())),
        },
        Form::Osv if is_single(&ending) => add(1, &bytes, osv(&ending, &bytes)),
        Form::Osv => {
            for (number, line) in bytes.split(|byte| *byte == b'\n').enumerate() {
                if !line.trim_ascii().is_empty() {
                    add(number as u64 + 1, line, feed::parse_osv_json(line));
                }
            }
        }
        Form::Rustsec => add(1, &bytes, text(&bytes).and_then(feed::parse_rustsec)),
        Form::Announcements => match text(&bytes) {
            Ok(list) => feed::parse_dsa_list(list, |line, head, read| add(line, head.as_bytes(), read)),
            Err(why) => add(1, &bytes, Err(why)),
        },
        Form::Secdb | Form::Tracker => {
            let mut items = Vec::new();
            let read = match form {
                Form::Tracker => feed::parse_debian_tracker(&bytes, |item| items.push(item)),
                _ if ending == "json" => feed::parse_secdb_json(&bytes).map(|all| items = all),
                _ => text(&bytes).and_then(feed::parse_secdb_yaml).map(|all| items = all),
            };
            // A list that breaks off may lack what matters most: nothing of it is taken.
            match read {
                Ok(()) => {
                    for item in items {
                        // Its place in the list is not known, but its name is.
                        let name = match &item.content {
                            EntryContent::Advisory(advisory) => advisory.id.clone(),
                            EntryContent::Skipped(_) => String::new(),
                        };
                        add(1, name.as_bytes(), Ok(item));
                    }
                }
                Err(why) => add(1, &bytes[..bytes.len().min(1 << 16)], Err(why)),
            }
        }
    }
    Ok(ReadFile { sha256, entries })
}

/// A file's content, unpacked and as UTF-8 however it was saved, and the checksum of the file itself.
pub(crate) fn whole(path: &Path, limit: u64) -> Result<(Vec<u8>, String)> {
    let doing = || format!("reading {}", path.display());
    let bytes = files::read(path, limit).context(doing())?;
    let sha256 = files::sha256_hex(&bytes);
    // Most are plain, which needs no second look: there may be hundreds of thousands.
    let is_plain =
        matches!(bytes.as_slice(), [b'{' | b'[' | b'`' | b'#' | b'a'..=b'z', second, ..] if *second != 0);
    if is_plain {
        return Ok((bytes, sha256));
    }
    let mut text = Vec::new();
    InputReader::text(bytes.as_slice()).take(limit + 1).read_to_end(&mut text).context(doing())?;
    if text.len() as u64 > limit {
        return Err(Error::invalid(doing(), format!("larger than {limit} bytes when unpacked")));
    }
    if text.get(257..262) == Some(b"ustar") {
        return Err(Error::invalid(doing(), "this is a tar archive").hint("unpack it, and pass the folder"));
    }
    Ok((text, sha256))
}

/// A file's name without the ending that says it is compressed.
pub(crate) fn unpacked(name: &str) -> &str {
    let packed = [".gz", ".zst", ".xz", ".bz2"].iter().find_map(|ending| name.strip_suffix(ending));
    packed.unwrap_or(name)
}

/// How a file's name ends, in lower case, compressed or not.
pub(crate) fn ending(name: &str) -> String {
    unpacked(name).rsplit_once('.').map(|(_, ending)| ending.to_lowercase()).unwrap_or_default()
}

/// Whether a file with this ending may be part of an OSV feed.
pub(crate) fn is_osv(ending: &str) -> bool {
    is_single(ending) || matches!(ending, "ndjson" | "jsonl" | "zip")
}

/// Whether it holds one entry.
fn is_single(ending: &str) -> bool {
    matches!(ending, "json" | "yaml" | "yml")
}

fn osv(ending: &str, bytes: &[u8]) -> std::result::Result<FeedEntry, FeedError> {
    if ending == "json" { feed::parse_osv_json(bytes) } else { text(bytes).and_then(feed::parse_osv_yaml) }
}

fn text(bytes: &[u8]) -> std::result::Result<&str, FeedError> {
    std::str::from_utf8(bytes).map_err(|_| "it is not UTF-8".into())
}

/// Reads a zip member by member, none larger than an entry may be.
fn unzip(path: &Path, entries: &mut Vec<Entry>) -> io::Result<()> {
    let mut archive = zip::ZipArchive::new(BufReader::new(File::open(path)?))?;
    for number in 0..archive.len() {
        let file = archive.by_index(number)?;
        let member = file.name()?.into_owned();
        let ending = ending(&member);
        if !is_single(&ending) {
            continue;
        }
        let mut bytes = Vec::new();
        let read = match file.take(LONGEST + 1).read_to_end(&mut bytes) {
            Ok(length) if length as u64 > LONGEST => Err(format!("it is larger than {LONGEST} bytes").into()),
            Ok(_) => osv(&ending, &bytes),
            Err(why) => Err(why.to_string().into()),
        };
        entries.push(Entry::new(member, 1, &bytes, read));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feed_may_be_as_it_was_downloaded() {
        let folder = tempfile::tempdir().unwrap();
        let entry =
            br#"{"id":"A-1","affected":[{"package":{"ecosystem":"npm","name":"a"},"versions":["1.0.0"]}]}"#;
        let marked = [b"\xef\xbb\xbf".as_slice(), entry].concat();
        for (name, bytes) in [
            ("a.json", entry.to_vec()),
            ("b.json", marked),
            ("list.json", [b"[", entry.as_slice(), b"]"].concat()),
            ("c.json.zst", zstd::encode_all(entry.as_slice(), 1).unwrap()),
            ("d.ndjson.zst", zstd::encode_all(entry.as_slice(), 1).unwrap()),
        ] {
            let path = folder.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            assert!(read(Form::Osv, &path).unwrap().entries[0].read.is_ok(), "{name}");
        }
        for (name, start, why) in [("e.json.xz", b"\xfd7zXZ\0".to_vec(), "xz"), ("f", tar(), "tar archive")] {
            let path = folder.path().join(name);
            std::fs::write(&path, start).unwrap();
            let error = read(Form::Osv, &path).err().unwrap().to_string();
            assert!(error.contains(why), "{error}");
        }
    }

    /// A file in an archive, as far as it can be told by.
    fn tar() -> Vec<u8> {
        let mut tar = vec![0; 512];
        tar[..1].copy_from_slice(b"A");
        tar[257..262].copy_from_slice(b"ustar");
        tar
    }

    #[test]
    fn a_broken_entry_of_a_list_is_told_by_its_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("tracker.json");
        let tracker = r#"{"openssl":{"CVE-2023-2650":{"releases":{"bookworm":{"status":"resolved","fixed_version":"one:1"}}}}}"#;
        std::fs::write(&path, tracker).unwrap();
        let read = read(Form::Tracker, &path).unwrap();
        let broken = read.entries[0].read.as_ref().err().unwrap();
        assert_eq!(broken.bytes, b"CVE-2023-2650");
    }
}
