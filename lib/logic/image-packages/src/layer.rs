//! Scans a single layer, independently of the layers below and above it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, Read};
use std::path::Path;

use delivery_records::UnreadableFile;
use fault::{Fault, FaultKind};
use oci::{Descriptor, Entry, EntryContent, EntryKind, Layer, LayerOutline, Limits, Result};
use serde::{Deserialize, Serialize};

use crate::executable::{self, StreamScan};
use crate::file_scan::FileScan;
use crate::format::Format;
use crate::owners::FileOwners;
use crate::{golang, release, rpm, runtime};

/// The size of the largest executable that is loaded into memory.
const MAX_EXECUTABLE_BYTES: u64 = 1 << 30;

#[derive(Debug, Default)]
pub(crate) struct LayerScan {
    /// The layer's file tree.
    pub(crate) outline: LayerOutline,
    /// The information extracted from the layer's files, by path.
    pub(crate) files: BTreeMap<Vec<u8>, FileInfo>,
    /// The reason why the layer could not be scanned, if it is unavailable.
    pub(crate) missing_reason: Option<String>,
    /// The paths of a directory tree that this user may not read.
    pub(crate) denied: Vec<UnreadableFile>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum FileInfo {
    /// The packages that the file lists.
    #[serde(rename = "told")]
    Packages(FileScan),
    /// The distribution release, if the file names one.
    Release(Option<String>),
    /// A hard link to the given path, in this layer or a lower one.
    #[serde(rename = "hard")]
    HardLink(Vec<u8>),
    /// A symbolic link, which is resolved when the layers are overlaid.
    #[serde(rename = "symbolic")]
    Symlink,
}

/// Scans a layer. A foreign (non-distributable) layer is often absent from the image, and is recorded as
/// missing instead of causing an error.
pub(crate) fn scan(layer: &Layer) -> Result<LayerScan> {
    match walk(layer) {
        Err(error)
            if error.kind() == FaultKind::Invalid
                && layer.blob.as_ref().is_some_and(Descriptor::is_foreign) =>
        {
            Ok(LayerScan {
                missing_reason: Some(format!("a foreign layer that is not in the image: {error}")),
                ..LayerScan::default()
            })
        }
        result => result,
    }
}

fn walk(layer: &Layer) -> Result<LayerScan> {
    let mut scanner = LayerScanner::default();
    let mut denied = Vec::new();
    let note_denied = |path: &Path, _| {
        denied.push(UnreadableFile {
            location: path.display().to_string(),
            why: "permission denied".to_owned(),
        });
        Ok(())
    };

    let outline = layer.walk_readable(&Limits::default(), note_denied, |entry, content| {
        scanner.visit_entry(entry, content)
    })?;
    scanner.parse_rpm_databases();

    if !scanner.deferred_executables.is_empty() {
        let deferred_paths = std::mem::take(&mut scanner.deferred_executables);
        let file_infos = scan_files(
            layer,
            &deferred_paths.iter().map(|path| (path.clone(), vec![path.clone()])).collect(),
        )?;
        scanner.files.extend(file_infos);
    }

    scanner.assign_owners();
    Ok(LayerScan { outline, files: scanner.files, missing_reason: None, denied })
}

/// Loads selected files of a layer completely. `requests` maps each file's path to the paths under which to
/// parse it.
pub(crate) fn scan_files(
    layer: &Layer,
    requests: &BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
) -> Result<BTreeMap<Vec<u8>, FileInfo>> {
    let mut file_infos = BTreeMap::new();
    // The first walk has reported the paths that may not be read.
    layer.walk_readable(
        &Limits::default(),
        |_, _| Ok(()),
        |entry, content| {
            let Some(aliases) = requests.get(entry.path) else { return Ok(()) };
            let EntryKind::File { .. } = entry.kind else { return Ok(()) };
            let max_bytes = aliases
                .iter()
                .filter_map(|alias| Format::from_path(&lossy_path(alias)))
                .map(Format::max_file_bytes)
                .max();
            let file_content = read_limited(content, max_bytes.unwrap_or(MAX_EXECUTABLE_BYTES))?;

            for alias in aliases {
                let path = lossy_path(alias);
                let info = match (&file_content, Format::from_path(&path)) {
                    (Err(reason), _) => FileInfo::Packages(FileScan::unreadable(&path, reason)),
                    (Ok(file_content), Some(format)) => {
                        parse_file(format, &path, file_content, &mut FileOwners::default())
                    }
                    (Ok(file_content), None) => {
                        FileInfo::Packages(executable::scan_in_memory(&path, file_content))
                    }
                };
                file_infos.insert(alias.clone(), info);
            }

            Ok(())
        },
    )?;
    Ok(file_infos)
}

pub(crate) fn lossy_path(path: &[u8]) -> String {
    String::from_utf8_lossy(path).into_owned()
}

/// Reads a file's content. The inner error is the message for a file above the limit.
fn read_limited(
    content: &mut EntryContent<'_>,
    limit_bytes: u64,
) -> Result<std::result::Result<Vec<u8>, String>> {
    let mut file_content = Vec::new();
    content.take(limit_bytes + 1).read_to_end(&mut file_content)?;
    let is_within_limit = file_content.len() as u64 <= limit_bytes;
    Ok(if is_within_limit { Ok(file_content) } else { Err(format!("larger than {} MiB", limit_bytes >> 20)) })
}

fn parse_file(format: Format, path: &str, content: &[u8], owners: &mut FileOwners) -> FileInfo {
    match format {
        Format::Release => FileInfo::Release(release::parse(path, &String::from_utf8_lossy(content))),
        Format::Rpm => FileInfo::Packages(rpm::parse_database(path, content, &[], owners)),
        _ => FileInfo::Packages(format.scan(path, content, owners)),
    }
}

#[derive(Default)]
struct LayerScanner {
    files: BTreeMap<Vec<u8>, FileInfo>,
    owners: FileOwners,
    /// Executables that the second pass must load completely.
    deferred_executables: BTreeSet<Vec<u8>>,
    /// RPM databases and their write-ahead logs, by path. They are parsed after the walk, when both are
    /// available.
    rpm_files: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl LayerScanner {
    fn visit_entry(&mut self, entry: &Entry<'_>, content: &mut EntryContent<'_>) -> Result<()> {
        // A path can occur twice in a layer; the later entry wins.
        if !(self.files.is_empty() && self.deferred_executables.is_empty())
            && entry.kind != EntryKind::Directory
        {
            self.files.remove(entry.path);
            self.deferred_executables.remove(entry.path);
        }

        let path = String::from_utf8_lossy(entry.path);
        let format = Format::from_path(&path);
        let info = match (entry.kind, format) {
            (EntryKind::File { .. }, Some(format @ (Format::Rpm | Format::RpmWal))) => {
                match read_limited(content, format.max_file_bytes())? {
                    Ok(bytes) => {
                        self.rpm_files.insert(entry.path.to_owned(), bytes);
                        None
                    }
                    Err(reason) => Some(FileInfo::Packages(FileScan::unreadable(&path, reason))),
                }
            }
            (EntryKind::File { size, .. }, Some(format @ Format::Zip)) if size > format.max_file_bytes() => {
                let why = format!(
                    "not searched for Java archives: larger than {} MiB",
                    format.max_file_bytes() >> 20
                );
                let harmless = vec![UnreadableFile { location: path.to_string(), why }];
                Some(FileInfo::Packages(FileScan { harmless, ..FileScan::default() }))
            }
            (EntryKind::File { size, .. }, Some(format))
                if format != Format::JavaRelease || size <= format.max_file_bytes() =>
            {
                Some(match read_limited(content, format.max_file_bytes())? {
                    Ok(bytes) => parse_file(format, &path, &bytes, &mut self.owners),
                    Err(reason) => FileInfo::Packages(FileScan::unreadable(&path, reason)),
                })
            }
            (EntryKind::File { size, mode }, None | Some(Format::JavaRelease))
                if size > 64 && (mode & 0o111 != 0 || path.contains(".so")) =>
            {
                self.scan_executable(entry.path, &path, content)?
            }
            (EntryKind::HardLink { target }, format) => {
                let is_relevant = format.is_some()
                    || self.files.contains_key(target)
                    || self.deferred_executables.contains(target);
                if is_relevant { Some(FileInfo::HardLink(target.to_owned())) } else { None }
            }
            // A link named `release` or `*.zip` is not followed: its name says too little about the target.
            (EntryKind::Symlink { .. }, Some(format))
                if !matches!(format, Format::JavaRelease | Format::Zip) =>
            {
                Some(FileInfo::Symlink)
            }
            _ => None,
        };

        // Files without package information need no record: the layer's file tree already lists them.
        if let Some(info) = info.filter(|info| {
            *info != FileInfo::Packages(FileScan::default()) || format.is_some_and(Format::is_database)
        }) {
            self.files.insert(entry.path.to_owned(), info);
        }
        Ok(())
    }

    fn scan_executable(
        &mut self,
        raw_path: &[u8],
        path: &str,
        content: &mut impl BufRead,
    ) -> Result<Option<FileInfo>> {
        Ok(match executable::scan_stream(content, runtime::Probe::for_path(path))? {
            StreamScan::Runtime(runtime, version) => {
                Some(FileInfo::Packages(runtime::scan_result(runtime, version.as_deref(), path)))
            }
            StreamScan::Nothing => None,
            StreamScan::Go(build_info) => {
                Some(FileInfo::Packages(golang::scan_build_info(path, &build_info)))
            }
            StreamScan::NeedsFullRead => {
                self.deferred_executables.insert(raw_path.to_owned());
                None
            }
        })
    }

    /// Parses the collected RPM databases, each with its write-ahead log.
    fn parse_rpm_databases(&mut self) {
        let mut pending_rpm_files = std::mem::take(&mut self.rpm_files);
        let wal_paths: Vec<_> =
            pending_rpm_files.keys().filter(|path| path.ends_with(b"-wal")).cloned().collect();
        for path in wal_paths {
            let wal = pending_rpm_files.remove(&path).unwrap_or_default();
            let database = path.strip_suffix(b"-wal").unwrap_or_default().to_vec();
            let name = lossy_path(&database);
            let scan = match pending_rpm_files.remove(&database) {
                Some(bytes) => rpm::parse_database(&name, &bytes, &wal, &mut self.owners),
                None if wal.is_empty() => continue,
                None => FileScan::unreadable(&name, "changed in a layer that only has its log"),
            };
            self.files.insert(database, FileInfo::Packages(scan));
        }

        for (path, bytes) in pending_rpm_files {
            let scan = rpm::parse_database(&lossy_path(&path), &bytes, &[], &mut self.owners);
            self.files.insert(path, FileInfo::Packages(scan));
        }
    }

    /// Sets the owner of each language package whose file belongs to a distribution package.
    fn assign_owners(&mut self) {
        for (path, info) in &mut self.files {
            let FileInfo::Packages(scan) = info else { continue };
            let Some(owner) = self.owners.owner_of(path) else { continue };
            // Ignore unreadable executables and lock files that the distribution owns: it tracks the content
            // of its programs itself, and does not use the lock files.
            if Format::from_path(&lossy_path(path)).is_none_or(Format::is_lock) {
                scan.unread.clear();
                scan.harmless.clear();
            }
            for package in scan.packages.iter_mut().filter(|package| !package.kind.is_distro()) {
                package.owner = Some(owner.to_owned());
            }
        }
    }
}
