//! Finds Maven artifacts in Java archives, including nested ones, and guesses the artifact if there is no
//! Maven metadata.
//!
//! Maven writes `META-INF/maven/GROUP/ARTIFACT/pom.properties` and `pom.xml` into each archive that it
//! builds; sometimes only `pom.xml` is present. A shaded archive has the metadata of every artifact that it
//! bundles.

mod identity;
mod pom;

use std::borrow::Cow;
use std::io::Read;

use delivery_records::{Confidence, Package, PackageType, UnreadableFile};
use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, ZipArchive, ZipFileHeaderRecord, ZipSliceArchive};

use crate::file_scan::FileScan;
use crate::new_package;
use identity::IdentityHints;
use pom::Pom;

const JAVA_EXTENSIONS: [&str; 9] = ["jar", "war", "ear", "par", "sar", "nar", "jpi", "hpi", "lpkg"];
/// The extensions that Java archives share with other formats: Android libraries and Axis services, Felix
/// and Karaf features, resource adapters, `OSGi` subsystems, ZAP add-ons.
const SHARED_EXTENSIONS: [&str; 8] = ["aar", "far", "kar", "rar", "eba", "esa", "zap", "zip"];

/// The nesting limit. Real archives reach four levels: an EAR holds a WAR, which holds a JAR, which may hold
/// another.
const MAX_NESTING_DEPTH: usize = 8;
/// The limit for all data decompressed from one top-level archive.
const MAX_UNPACKED_BYTES: u64 = 512 << 20;
/// The number of unreadable entries at which the scan of an archive stops.
const MAX_ERRORS: usize = 20;

pub(crate) fn scan_archive(path: &str, archive: &[u8]) -> FileScan {
    let mut scanner = ArchiveScanner::new(archive);
    scanner.scan(path, archive, 1);
    let mut scan = scanner.file_scan;
    // Most ZIP archives are data, and some are damaged or encrypted on purpose.
    (scan.harmless, scan.unread) = scan.unread.into_iter().partition(|file| is_plain_zip(&file.location));
    scan
}

/// Returns the content of the first member of a ZIP archive whose name `is_wanted` accepts.
pub(crate) fn read_member(bytes: &[u8], is_wanted: impl Fn(&str) -> bool) -> Result<Option<Vec<u8>>, String> {
    let mut scanner = ArchiveScanner::new(bytes);
    let archive = ZipArchive::from_slice(bytes).map_err(|error| format!("not a ZIP archive: {error}"))?;
    let mut entries = archive.entries();
    while let Some(entry) = entries.next_entry().map_err(|error| error.to_string())? {
        if is_wanted(&String::from_utf8_lossy(entry.file_path().as_ref())) {
            return Ok(Some(scanner.read_entry(&archive, &entry)?.into_owned()));
        }
    }
    Ok(None)
}

struct ArchiveScanner {
    file_scan: FileScan,
    /// The number of bytes that may still be decompressed.
    unpack_budget: u64,
    /// The number of bytes that may still be read from uncompressed entries.
    stored_budget: usize,
}

impl ArchiveScanner {
    fn new(archive: &[u8]) -> Self {
        let mut scanner =
            Self { file_scan: FileScan::default(), unpack_budget: MAX_UNPACKED_BYTES, stored_budget: 0 };
        scanner.extend_stored_budget(archive);
        scanner
    }

    /// Raises `stored_budget` for a new buffer. In a valid archive, each byte belongs to one entry per
    /// nesting level. Reading more means that entries overlap, which could make the scan practically endless.
    fn extend_stored_budget(&mut self, bytes: &[u8]) {
        self.stored_budget = self.stored_budget.saturating_add(bytes.len().saturating_mul(MAX_NESTING_DEPTH));
    }

    fn scan(&mut self, path: &str, bytes: &[u8], depth: usize) {
        if has_extension(path, &SHARED_EXTENSIONS) && !bytes.starts_with(b"PK") {
            return;
        }

        let first_index = self.file_scan.packages.len();
        let mut metadata = ArchiveMetadata::default();
        if let Err(reason) = self.scan_entries(path, bytes, depth, &mut metadata) {
            self.file_scan.unread.push(UnreadableFile { location: path.to_owned(), why: reason });
        }

        // Packages of nested archives have a different location.
        let declared_packages =
            self.file_scan.packages[first_index..].iter().filter(|package| package.location == path);
        let mut declared_packages: Vec<_> = declared_packages.cloned().collect();
        for pom in &metadata.poms {
            let is_declared =
                declared_packages.iter().any(|package| package.name.ends_with(&format!(":{}", pom.artifact)));
            if let Some((name, version)) = pom.coordinates()
                && !is_declared
            {
                declared_packages.push(new_package(PackageType::Maven, &name, &version, path));
                self.file_scan.packages.extend(declared_packages.last().cloned());
            }
        }

        if !is_plain_zip(path) {
            self.add_guessed_package(path, &declared_packages, &metadata);
        }
    }

    /// Adds a guess for the archive itself, if its file name matches none of the declared artifacts. A shaded
    /// archive may have only the metadata of the artifacts that it bundles.
    fn add_guessed_package(&mut self, path: &str, declared: &[Package], metadata: &ArchiveMetadata) {
        let file = file_name(path);
        let stem = file.rsplit_once('.').map_or(file, |(stem, _)| stem);
        let matches_file_name = |package: &Package| {
            package.name.rsplit(':').next().is_some_and(|artifact| stem.starts_with(artifact))
        };
        if declared.iter().any(matches_file_name) {
            return;
        }

        let poms: Vec<_> =
            metadata.poms.iter().map(|pom| (pom.group.clone(), pom.artifact.clone())).collect();
        let guess = metadata.hints.guess(stem, &poms);
        let Some(version) = guess.version else {
            if guess.is_known && declared.is_empty() {
                let reason = format!("{}, version unknown", guess.name);
                self.file_scan.unread.push(UnreadableFile { location: path.to_owned(), why: reason });
            }
            return;
        };

        // A single declared artifact with the same version means that the file was only renamed.
        let is_renamed = matches!(declared, [only] if only.version == version && !guess.is_known);
        if !is_renamed {
            let mut package = new_package(PackageType::Maven, &guess.name, &version, path);
            package.confidence = Confidence::Low;
            self.file_scan.packages.push(package);
        }
    }

    fn scan_entries(
        &mut self,
        path: &str,
        bytes: &[u8],
        depth: usize,
        metadata: &mut ArchiveMetadata,
    ) -> Result<(), String> {
        let archive = ZipArchive::from_slice(bytes).map_err(|error| format!("not a ZIP archive: {error}"))?;
        let mut entries = archive.entries();
        while let Some(entry) = entries.next_entry().map_err(|error| error.to_string())? {
            let raw_path = entry.file_path();
            let name = String::from_utf8_lossy(raw_path.as_ref());
            if name == "META-INF/MANIFEST.MF" {
                metadata.hints.set_manifest(&String::from_utf8_lossy(&self.read_entry(&archive, &entry)?));
            } else if name.ends_with(".class") {
                metadata.hints.add_class(&name);
            } else if name.starts_with("META-INF/maven/") && name.ends_with("/pom.properties") {
                let properties = self.read_entry(&archive, &entry)?;
                self.add_pom_properties(path, &String::from_utf8_lossy(&properties));
            } else if let Some((group, artifact)) = pom::parse_path(&name) {
                let pom_xml = self.read_entry(&archive, &entry)?.into_owned();
                metadata.poms.push(Pom {
                    group: group.to_owned(),
                    artifact: artifact.to_owned(),
                    xml_bytes: pom_xml,
                });
            } else if is_archive(&name) && !name.ends_with('/') {
                let nested_path = format!("{path}!/{name}");
                if depth == MAX_NESTING_DEPTH {
                    return Err(format!("archives nested more than {MAX_NESTING_DEPTH} levels deep"));
                }

                match self.read_entry(&archive, &entry) {
                    Ok(bytes) => {
                        if let Cow::Owned(unpacked) = &bytes {
                            self.extend_stored_budget(unpacked);
                        }
                        self.scan(&nested_path, &bytes, depth + 1);
                    }
                    Err(reason) => {
                        self.file_scan.unread.push(UnreadableFile { location: nested_path, why: reason });
                    }
                }
            }

            if self.file_scan.unread.len() >= MAX_ERRORS {
                return Err("the rest was not read".to_owned());
            }
        }

        Ok(())
    }

    /// Returns an entry's content. Uncompressed entries are borrowed, not copied.
    fn read_entry<'a>(
        &mut self,
        archive: &ZipSliceArchive<&'a [u8]>,
        entry: &ZipFileHeaderRecord<'_>,
    ) -> Result<Cow<'a, [u8]>, String> {
        let local_entry = archive.get_entry(entry.wayfinder()).map_err(|error| error.to_string())?;
        let (start, end) = local_entry.compressed_data_range();
        let to_index = |offset| usize::try_from(offset).unwrap_or(usize::MAX);
        let entry_data = archive.get_ref().get(to_index(start)..to_index(end)).ok_or("ends too early")?;

        match entry.compression_method() {
            CompressionMethod::STORE => {
                self.stored_budget =
                    self.stored_budget.checked_sub(entry_data.len()).ok_or("its entries overlap")?;
                Ok(Cow::Borrowed(entry_data))
            }
            CompressionMethod::DEFLATE => {
                let mut content = Vec::new();
                let inflate_result =
                    DeflateDecoder::new(entry_data).take(self.unpack_budget + 1).read_to_end(&mut content);
                inflate_result.map_err(|error| error.to_string())?;
                let remaining_budget = self.unpack_budget.checked_sub(content.len() as u64);
                self.unpack_budget = remaining_budget
                    .ok_or_else(|| format!("unpacks to more than {} MiB", MAX_UNPACKED_BYTES >> 20))?;
                Ok(Cow::Owned(content))
            }
            other => Err(format!("unsupported compression: {other:?}")),
        }
    }

    fn add_pom_properties(&mut self, path: &str, text: &str) {
        let property = |key: &str| {
            let lines = text.lines().filter_map(|line| line.split_once('='));
            lines
                .into_iter()
                .find(|(name, _)| name.trim() == key)
                .map_or_default(|(_, property)| property.trim())
        };
        let group = property("groupId");

        let artifact = property("artifactId");
        let version = property("version");

        // Skip incomplete files and templates with unexpanded placeholders.
        if [group, artifact, version].iter().any(|property| property.is_empty() || property.contains("${")) {
            return;
        }

        // Microsoft's JDBC driver is published as 12.4.2.jre11, which only its file name says.
        let named_version = file_name(path)
            .strip_suffix(".jar")
            .and_then(|stem| stem.strip_prefix(artifact)?.strip_prefix('-'));
        let version =
            named_version.filter(|named| named.starts_with(&format!("{version}.jre"))).unwrap_or(version);

        self.file_scan.packages.push(new_package(
            PackageType::Maven,
            &format!("{group}:{artifact}"),
            version,
            path,
        ));
    }
}

/// Whether a file of this name may be a Java archive, or contain one.
pub(crate) fn is_archive(name: &str) -> bool {
    has_extension(name, &JAVA_EXTENSIONS) || has_extension(name, &SHARED_EXTENSIONS)
}

pub(crate) fn is_plain_zip(name: &str) -> bool {
    has_extension(name, &["zip"])
}

fn has_extension(name: &str, extensions: &[&str]) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, actual)| extensions.iter().any(|known| actual.eq_ignore_ascii_case(known)))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The information that identifies an archive, apart from `pom.properties`.
#[derive(Default)]
struct ArchiveMetadata {
    hints: IdentityHints,
    poms: Vec<Pom>,
}

#[cfg(test)]
mod tests;
