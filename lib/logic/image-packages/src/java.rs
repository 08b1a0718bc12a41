//! Java's archives: what Maven leaves in them, archives in archives, and a guess
//! where nothing was left.
//!
//! Maven writes `META-INF/maven/GROUP/ARTIFACT/pom.properties` into what it builds, and
//! `pom.xml` beside it, which may be there alone. A shaded archive has those of all it swallowed.

mod identity;
mod pom;

use std::borrow::Cow;
use std::io::Read;

use flate2::read::DeflateDecoder;
use image_records::{Confidence, Package, UnreadableFile};
use rawzip::{CompressionMethod, ZipArchive, ZipFileHeaderRecord, ZipSliceArchive};
use records::PackageType;

use crate::package;
use crate::told::Told;
use identity::Clues;
use pom::Pom;

/// What ends the names of archives.
pub(crate) const ENDINGS: [&str; 9] = ["jar", "war", "ear", "par", "sar", "nar", "jpi", "hpi", "lpkg"];

/// An EAR holds a WAR, which holds a JAR, which may hold another: four.
const DEPTH: usize = 8;
/// What the archives in one archive may unpack to, all together.
const UNPACKED_BYTES: u64 = 512 << 20;
/// An archive in which more than this is wrong is not looked into any further.
const FAULTS: usize = 20;

/// The packages in an archive.
pub(crate) fn packages(path: &str, archive: &[u8]) -> Told {
    let mut reader = Reader { told: Told::default(), left: UNPACKED_BYTES, stored: 0 };
    reader.holds(archive);
    reader.archive(path, archive, 1);
    reader.told
}

struct Reader {
    told: Told,
    /// What may still be unpacked.
    left: u64,
    /// What may still be read as it is stored.
    stored: usize,
}

impl Reader {
    /// Each byte stands in one entry of each archive around it: who reads more
    /// reads entries that overlap, and would not come to an end.
    fn holds(&mut self, bytes: &[u8]) {
        self.stored = self.stored.saturating_add(bytes.len().saturating_mul(DEPTH));
    }

    fn archive(&mut self, path: &str, bytes: &[u8], depth: usize) {
        let found = self.told.packages.len();
        let mut seen = Inside::default();
        if let Err(why) = self.entries(path, bytes, depth, &mut seen) {
            self.told.unread.push(UnreadableFile { location: path.to_owned(), why });
        }
        // What is deeper in stands at a place of its own.
        let own = self.told.packages[found..].iter().filter(|package| package.location == path);
        let mut own: Vec<_> = own.cloned().collect();
        for pom in &seen.poms {
            let is_said = own.iter().any(|package| package.name.ends_with(&format!(":{}", pom.artifact)));
            if let Some((name, version)) = pom.says().filter(|_| !is_said) {
                own.push(package(PackageType::Maven, &name, &version, path));
                self.told.packages.extend(own.last().cloned());
            }
        }
        self.itself(path, &own, &seen);
    }

    /// Adds what an archive is, if that is none of the artifacts it names: it swallowed them,
    /// and lost its own name.
    fn itself(&mut self, path: &str, named: &[Package], seen: &Inside) {
        let file = file_of(path);
        let stem = file.rsplit_once('.').map_or(file, |(stem, _)| stem);
        let is_stem = |package: &Package| {
            package.name.rsplit(':').next().is_some_and(|artifact| stem.starts_with(artifact))
        };
        if named.iter().any(is_stem) {
            return;
        }
        let poms: Vec<_> = seen.poms.iter().map(|pom| (pom.group.clone(), pom.artifact.clone())).collect();
        let guess = seen.clues.guess(stem, &poms);
        let Some(version) = guess.version else {
            if guess.is_known && named.is_empty() {
                let why = format!("{}, version unknown", guess.name);
                self.told.unread.push(UnreadableFile { location: path.to_owned(), why });
            }
            return;
        };
        // Somebody gave it a name of his own.
        let is_renamed = matches!(named, [only] if only.version == version && !guess.is_known);
        if !is_renamed {
            let mut package = package(PackageType::Maven, &guess.name, &version, path);
            package.confidence = Confidence::Low;
            self.told.packages.push(package);
        }
    }

    fn entries(&mut self, path: &str, bytes: &[u8], depth: usize, seen: &mut Inside) -> Result<(), String> {
        let archive = ZipArchive::from_slice(bytes).map_err(|error| format!("not a ZIP archive: {error}"))?;
        let mut entries = archive.entries();
        while let Some(entry) = entries.next_entry().map_err(|error| error.to_string())? {
            let raw = entry.file_path();
            let name = String::from_utf8_lossy(raw.as_ref());
            if name == "META-INF/MANIFEST.MF" {
                seen.clues.manifest(&String::from_utf8_lossy(&self.content(&archive, &entry)?));
            } else if name.ends_with(".class") {
                seen.clues.class(&name);
            } else if name.starts_with("META-INF/maven/") && name.ends_with("/pom.properties") {
                let properties = self.content(&archive, &entry)?;
                self.properties(path, &String::from_utf8_lossy(&properties));
            } else if let Some((group, artifact)) = pom::place(&name) {
                let text = self.content(&archive, &entry)?.into_owned();
                seen.poms.push(Pom { group: group.to_owned(), artifact: artifact.to_owned(), text });
            } else if is_archive(&name) && !name.ends_with('/') {
                let inner = format!("{path}!/{name}");
                if depth == DEPTH {
                    return Err(format!("archives nested more than {DEPTH} levels deep"));
                }
                match self.content(&archive, &entry) {
                    Ok(bytes) => {
                        if let Cow::Owned(unpacked) = &bytes {
                            self.holds(unpacked);
                        }
                        self.archive(&inner, &bytes, depth + 1);
                    }
                    Err(why) => self.told.unread.push(UnreadableFile { location: inner, why }),
                }
            }
            if self.told.unread.len() >= FAULTS {
                return Err("the rest was not read".to_owned());
            }
        }
        Ok(())
    }

    /// What an entry holds; what is stored as it is costs no memory.
    fn content<'a>(
        &mut self,
        archive: &ZipSliceArchive<&'a [u8]>,
        entry: &ZipFileHeaderRecord<'_>,
    ) -> Result<Cow<'a, [u8]>, String> {
        let found = archive.get_entry(entry.wayfinder()).map_err(|error| error.to_string())?;
        let (begin, end) = found.compressed_data_range();
        let place = |offset| usize::try_from(offset).unwrap_or(usize::MAX);
        let data = archive.get_ref().get(place(begin)..place(end)).ok_or("ends too early")?;
        match entry.compression_method() {
            CompressionMethod::STORE => {
                self.stored = self.stored.checked_sub(data.len()).ok_or("its entries overlap")?;
                Ok(Cow::Borrowed(data))
            }
            CompressionMethod::DEFLATE => {
                let mut content = Vec::new();
                let read = DeflateDecoder::new(data).take(self.left + 1).read_to_end(&mut content);
                read.map_err(|error| error.to_string())?;
                let left = self.left.checked_sub(content.len() as u64);
                self.left =
                    left.ok_or_else(|| format!("unpacks to more than {} MiB", UNPACKED_BYTES >> 20))?;
                Ok(Cow::Owned(content))
            }
            other => Err(format!("unsupported compression: {other:?}")),
        }
    }

    fn properties(&mut self, path: &str, text: &str) {
        let value = |key: &str| {
            let lines = text.lines().filter_map(|line| line.split_once('='));
            lines
                .into_iter()
                .find(|(name, _)| name.trim() == key)
                .map(|(_, value)| value.trim())
                .unwrap_or_default()
        };
        let (group, artifact, version) = (value("groupId"), value("artifactId"), value("version"));
        // A template that nobody filled in.
        if [group, artifact, version].iter().any(|value| value.is_empty() || value.contains("${")) {
            return;
        }
        self.told.packages.push(package(PackageType::Maven, &format!("{group}:{artifact}"), version, path));
    }
}

fn is_archive(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, ending)| ENDINGS.contains(&ending))
}

fn file_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// What tells which artifact an archive is, beside Maven's properties.
#[derive(Default)]
struct Inside {
    clues: Clues,
    poms: Vec<Pom>,
}

#[cfg(test)]
mod tests;
