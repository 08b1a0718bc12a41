//! What one layer tells, whatever lies below or above it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, Read};

use fault::{Fault, FaultKind as Fate};
use oci::{Descriptor, Entry, EntryContent, EntryKind, Layer, LayerOutline, Limits, Result};
use serde::{Deserialize, Serialize};

use crate::executable::{self, Seen};
use crate::format::Format;
use crate::owners::Owners;
use crate::told::Told;
use crate::{golang, release, rpm};

/// The largest executable that is held whole.
const EXECUTABLE_BYTES: u64 = 1 << 30;

/// What a layer tells.
#[derive(Debug, Default)]
pub(crate) struct Sheet {
    /// What it has where.
    pub(crate) outline: LayerOutline,
    /// What its files tell, by their paths.
    pub(crate) files: BTreeMap<Vec<u8>, Fact>,
    /// Why nobody knows what is in it.
    pub(crate) missing: Option<String>,
}

/// What a file tells.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fact {
    /// Of packages.
    Told(Told),
    /// Which distribution it is, if it says so.
    Release(Option<String>),
    /// Nothing itself: it is another name of a file of this layer or a lower one.
    Hard(Vec<u8>),
    /// Nothing itself: it leads to another file.
    Symbolic,
}

/// Walks a layer. One that may be had from its maker alone is often not there: the others are.
pub(crate) fn read(layer: &Layer) -> Result<Sheet> {
    match walk(layer) {
        Err(error)
            if error.kind() == Fate::Invalid && layer.blob.as_ref().is_some_and(Descriptor::is_foreign) =>
        {
            Ok(Sheet {
                missing: Some(format!("a foreign layer that is not in the image: {error}")),
                ..Sheet::default()
            })
        }
        read => read,
    }
}

fn walk(layer: &Layer) -> Result<Sheet> {
    let mut reader = Reader::default();
    let outline = layer.walk(&Limits::default(), |entry, content| reader.see(entry, content))?;
    reader.databases();
    if !reader.again.is_empty() {
        let again = std::mem::take(&mut reader.again);
        let facts =
            read_files(layer, &again.iter().map(|path| (path.clone(), vec![path.clone()])).collect())?;
        reader.files.extend(facts);
    }
    reader.name_owners();
    Ok(Sheet { outline, files: reader.files, missing: None })
}

/// Reads files of a layer whole, each as if it were at other places.
pub(crate) fn read_files(
    layer: &Layer,
    wanted: &BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
) -> Result<BTreeMap<Vec<u8>, Fact>> {
    let mut facts = BTreeMap::new();
    layer.walk(&Limits::default(), |entry, content| {
        let Some(places) = wanted.get(entry.path) else { return Ok(()) };
        let EntryKind::File { .. } = entry.kind else { return Ok(()) };
        let limit =
            places.iter().filter_map(|place| Format::of(&lossy(place))).map(Format::limit_bytes).max();
        let whole = bounded(content, limit.unwrap_or(EXECUTABLE_BYTES))?;
        for place in places {
            let path = lossy(place);
            let fact = match (&whole, Format::of(&path)) {
                (Err(why), _) => Fact::Told(Told::unread(&path, why)),
                (Ok(whole), Some(format)) => tell(format, &path, whole, &mut Owners::default()),
                (Ok(whole), None) => Fact::Told(executable::whole(&path, whole)),
            };
            facts.insert(place.clone(), fact);
        }
        Ok(())
    })?;
    Ok(facts)
}

pub(crate) fn lossy(path: &[u8]) -> String {
    String::from_utf8_lossy(path).into_owned()
}

/// A file's content, or why it is not taken.
fn bounded(content: &mut EntryContent<'_>, limit_bytes: u64) -> Result<std::result::Result<Vec<u8>, String>> {
    let mut bytes = Vec::new();
    content.take(limit_bytes + 1).read_to_end(&mut bytes)?;
    let fits = bytes.len() as u64 <= limit_bytes;
    Ok(if fits { Ok(bytes) } else { Err(format!("larger than {} MiB", limit_bytes >> 20)) })
}

fn tell(format: Format, path: &str, content: &[u8], owners: &mut Owners) -> Fact {
    match format {
        Format::Release => Fact::Release(release::of(path, &String::from_utf8_lossy(content))),
        Format::Rpm => Fact::Told(rpm::packages(path, content, &[], owners)),
        _ => Fact::Told(format.read(path, content, owners)),
    }
}

#[derive(Default)]
struct Reader {
    files: BTreeMap<Vec<u8>, Fact>,
    owners: Owners,
    /// Executables that are needed whole.
    again: BTreeSet<Vec<u8>>,
    /// rpm's databases, which are read when their logs are there.
    rpm: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Reader {
    fn see(&mut self, entry: &Entry<'_>, content: &mut EntryContent<'_>) -> Result<()> {
        // A path can come twice; the later entry counts.
        if !(self.files.is_empty() && self.again.is_empty()) && entry.kind != EntryKind::Directory {
            self.files.remove(entry.path);
            self.again.remove(entry.path);
        }
        let path = String::from_utf8_lossy(entry.path);
        let format = Format::of(&path);
        let fact = match (entry.kind, format) {
            (EntryKind::File { .. }, Some(format @ (Format::Rpm | Format::RpmLog))) => {
                match bounded(content, format.limit_bytes())? {
                    Ok(bytes) => {
                        self.rpm.insert(entry.path.to_owned(), bytes);
                        None
                    }
                    Err(why) => Some(Fact::Told(Told::unread(&path, why))),
                }
            }
            (EntryKind::File { .. }, Some(format)) => Some(match bounded(content, format.limit_bytes())? {
                Ok(bytes) => tell(format, &path, &bytes, &mut self.owners),
                Err(why) => Fact::Told(Told::unread(&path, why)),
            }),
            (EntryKind::File { size, mode }, None)
                if size > 64 && (mode & 0o111 != 0 || path.contains(".so")) =>
            {
                self.executable(entry.path, &path, content)?
            }
            (EntryKind::HardLink { target }, format) => {
                let tells =
                    format.is_some() || self.files.contains_key(target) || self.again.contains(target);
                tells.then(|| Fact::Hard(target.to_owned()))
            }
            (EntryKind::Symlink { .. }, Some(_)) => Some(Fact::Symbolic),
            _ => None,
        };
        // A file that tells nothing does not have to be remembered: the outline has it.
        if let Some(fact) = fact
            .filter(|fact| *fact != Fact::Told(Told::default()) || format.is_some_and(Format::is_database))
        {
            self.files.insert(entry.path.to_owned(), fact);
        }
        Ok(())
    }

    fn executable(&mut self, raw: &[u8], path: &str, content: &mut impl BufRead) -> Result<Option<Fact>> {
        Ok(match executable::skim(content)? {
            Seen::Nothing => None,
            Seen::Go(built) => Some(Fact::Told(golang::told(path, &built))),
            Seen::Again => {
                self.again.insert(raw.to_owned());
                None
            }
        })
    }

    /// Reads rpm's databases, each with its log.
    fn databases(&mut self) {
        let mut found = std::mem::take(&mut self.rpm);
        let logs: Vec<_> = found.keys().filter(|path| path.ends_with(b"-wal")).cloned().collect();
        for path in logs {
            let log = found.remove(&path).unwrap_or_default();
            let database = path.strip_suffix(b"-wal").unwrap_or_default().to_vec();
            let name = lossy(&database);
            let told = match found.remove(&database) {
                Some(bytes) => rpm::packages(&name, &bytes, &log, &mut self.owners),
                None if log.is_empty() => continue,
                None => Told::unread(&name, "changed in a layer that only has its log"),
            };
            self.files.insert(database, Fact::Told(told));
        }
        for (path, bytes) in found {
            let told = rpm::packages(&lossy(&path), &bytes, &[], &mut self.owners);
            self.files.insert(path, Fact::Told(told));
        }
    }

    /// Whatever came with a package of the distribution says so.
    fn name_owners(&mut self) {
        for (path, fact) in &mut self.files {
            let Fact::Told(told) = fact else { continue };
            let Some(owner) = self.owners.of(path) else { continue };
            // The distribution knows what is in a program it has built, and uses no lock file.
            if Format::of(&lossy(path)).is_none_or(Format::is_lock) {
                told.unread.clear();
            }
            for package in told.packages.iter_mut().filter(|package| !package.kind.is_distro()) {
                package.owner = Some(owner.to_owned());
            }
        }
    }
}
