//! Tables without a catalog, in the layout of Iceberg's Hadoop tables: `metadata/vN.metadata.json`.
//!
//! A commit creates the next number, only if it is free. `version-hint.text` follows, and may lag. Old versions are
//! removed oldest first, so a number is free for the first time only if the version before it is still there.

use std::sync::Arc;

use crate::iceberg_spec::{TableMetadata, Update};

use super::backend::{Backend, Version, encode_metadata, parse_metadata};
use crate::iceberg::file_io::{FileIo, normalize};
use crate::iceberg::{Result, now_ms, unsupported};

pub(super) struct Directory {
    pub(super) root: String,
    pub(super) io: Arc<FileIo>,
}

impl Directory {
    fn metadata_uri(&self, name: &str, number: u64) -> String {
        format!("{}/{name}/metadata/v{number}.metadata.json", self.root)
    }

    fn metadata_names(&self, location: &str, prefix: &str) -> Result<Vec<String>> {
        Ok(self.io.directory(location)?.list_names("metadata", prefix)?)
    }

    fn version_numbers(&self, location: &str) -> Result<Vec<u64>> {
        let parse = |name: &String| name.strip_circumfix('v', ".metadata.json")?.parse().ok();
        let mut numbers: Vec<_> = self.metadata_names(location, "v")?.iter().filter_map(parse).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn hinted_number(&self, location: &str) -> Result<Option<u64>> {
        let hint = self.io.find(&hint_uri(location))?;
        Ok(hint.and_then(|hint| std::str::from_utf8(&hint).ok()?.trim().parse().ok()))
    }

    /// Reads the last of the consecutive versions from `number`; `None` if that one does not exist.
    fn latest_from(&self, name: &str, number: u64) -> Result<Option<(u64, Vec<u8>)>> {
        let mut latest = None;
        for number in number.. {
            let Some(content) = self.io.find(&self.metadata_uri(name, number))? else { break };
            latest = Some((number, content));
        }
        Ok(latest)
    }

    /// Writes the version after `base`, or the first one, and updates the hint. Returns `None` for a conflict.
    fn write_version(
        &self,
        name: &str,
        base: Option<&Version>,
        metadata: TableMetadata,
    ) -> Result<Option<Version>> {
        let number = base.map_or(1, |base| number_of(base) + 1);
        let metadata_location = self.metadata_uri(name, number);
        let content = encode_metadata(&metadata_location, &metadata)?;
        if !self.io.create(&metadata_location, &content)? {
            return Ok(None);
        }

        // The number may have been free only because its earlier file was removed as too old.
        let is_reused = match base {
            Some(base) => !self.is_stored(base)?,
            None => self.version_numbers(&metadata.location)?.iter().any(|other| *other > number),
        };
        if is_reused {
            // The commit may have been valid, and built upon since. The caller then finds its snapshot in a later
            // version when it retries.
            if base.is_some() || self.latest_from(name, number)?.is_some_and(|(latest, _)| latest == number) {
                self.io.remove(&metadata_location)?;
            }
            return Ok(None);
        }

        self.write_hint(&metadata.location, number)?;
        Ok(Some(Version { metadata, metadata_location, token: token(number, &content) }))
    }

    /// Points the hint to a version, or to the last one after it. `PyIceberg` reads only the version that the hint
    /// names, and this write may have replaced that of a faster writer.
    fn write_hint(&self, location: &str, mut number: u64) -> Result<()> {
        loop {
            self.io.replace(&hint_uri(location), number.to_string().as_bytes())?;

            let written = number;
            while self.has_version(location, number + 1)? {
                number += 1;
            }
            if number == written {
                return Ok(());
            }
        }
    }

    fn has_version(&self, location: &str, number: u64) -> Result<bool> {
        Ok(self.io.find(&format!("{location}/metadata/v{number}.metadata.json"))?.is_some())
    }

    /// Whether a version's file still exists, with the same content.
    fn is_stored(&self, version: &Version) -> Result<bool> {
        let content = self.io.find(&version.metadata_location)?;
        Ok(content.is_some_and(|content| token(number_of(version), &content) == version.token))
    }
}

/// Returns the token of a [`Version`]: its number, and the hash of its file.
fn token(number: u64, content: &[u8]) -> serde_json::Value {
    [number, twox_hash::XxHash64::oneshot(0, content)].into()
}

fn hint_uri(location: &str) -> String {
    format!("{location}/metadata/version-hint.text")
}

fn number_of(version: &Version) -> u64 {
    version.token[0].as_u64().unwrap_or_default()
}

/// Returns whether two URIs name one directory, if need be through symbolic links.
fn is_same_directory(left: &str, right: &str) -> bool {
    let real_path = |uri: &str| std::fs::canonicalize(uri.strip_prefix("file://")?).ok();
    left == right || real_path(left).is_some_and(|path| Some(path) == real_path(right))
}

impl Backend for Directory {
    fn list(&self) -> Result<Vec<String>> {
        let mut names = self.io.directory(&self.root)?.list_directories()?;
        // These are the directories of a Parquet lake, which may be many.
        names.retain(|name| !name.contains('=') && name != "_log" && name != "_replaced");
        Ok(names)
    }

    fn load(&self, name: &str) -> Result<Option<Version>> {
        let location = format!("{}/{name}", self.root);
        let mut latest = None;
        if let Some(number) = self.hinted_number(&location)? {
            latest = self.latest_from(name, number)?;
        }
        if latest.is_none()
            && let Some(number) = self.version_numbers(&location)?.pop()
        {
            latest = self.latest_from(name, number)?;
        }

        let Some((number, content)) = latest else { return Ok(None) };
        let metadata_location = self.metadata_uri(name, number);
        let metadata = parse_metadata(&metadata_location, &content)?;
        if !is_same_directory(normalize(&metadata.location)?.trim_end_matches('/'), &location) {
            let reason = format!("the table {name} was moved or copied from {}", metadata.location);
            return Err(unsupported(reason)
                .hint("Iceberg stores absolute paths: use it at that location")
                .into());
        }
        Ok(Some(Version { metadata, metadata_location, token: token(number, &content) }))
    }

    fn is_current(&self, name: &str, version: &Version) -> Result<bool> {
        Ok(self.io.find(&self.metadata_uri(name, number_of(version) + 1))?.is_none()
            && self.is_stored(version)?)
    }

    fn directory_name(&self, _namespace: &str, name: &str, _uuid: &str) -> String {
        name.to_owned()
    }

    fn create(&self, name: &str, metadata: &TableMetadata) -> Result<()> {
        let is_catalog_version = |name: &String| name.ends_with(".metadata.json");
        if self.metadata_names(&metadata.location, "0")?.iter().any(is_catalog_version) {
            let reason = format!("{} is a table of a catalog", metadata.location);
            return Err(unsupported(reason).hint("name the catalog with --catalog").into());
        }
        self.write_version(name, None, metadata.clone()).map(drop)
    }

    fn commit(&self, name: &str, base: &Version, updates: &[Update]) -> Result<Option<Version>> {
        let metadata = base.metadata.updated(updates, &base.metadata_location, now_ms());
        self.write_version(name, Some(base), metadata)
    }

    fn remove(&self, name: &str, version: &Version) -> Result<()> {
        let location = &version.metadata.location;
        self.io.remove(&hint_uri(location))?;
        for number in self.version_numbers(location)? {
            self.io.remove(&self.metadata_uri(name, number))?;
        }
        Ok(())
    }

    fn repair(&self, version: &Version) -> Result<()> {
        let location = &version.metadata.location;
        let number = number_of(version);

        // A higher number is right if another writer has committed meanwhile.
        let is_current = match self.hinted_number(location)? {
            Some(hinted) if hinted > number => self.has_version(location, hinted)?,
            hinted => hinted == Some(number),
        };
        if !is_current {
            self.write_hint(location, number)?;
        }
        Ok(())
    }

    fn remove_old_versions(&self, version: &Version, before_ms: i64) -> Result<u64> {
        let location = &version.metadata.location;
        let oldest_logged =
            number_of(version).saturating_sub(version.metadata.previous_files().count() as u64);
        let mut removed = 0;

        // Oldest first, so that the versions stay consecutive. For writers of other engines, a number must
        // stay taken for as long as they could still try to commit it.
        for number in self.version_numbers(location)?.into_iter().take_while(|number| *number < oldest_logged)
        {
            let uri = format!("{location}/metadata/v{number}.metadata.json");
            let Some(content) = self.io.find(&uri)? else { continue };
            if parse_metadata(&uri, &content)?.last_updated_ms >= before_ms {
                break;
            }
            self.io.remove(&uri)?;
            removed += 1;
        }

        Ok(removed)
    }
}
