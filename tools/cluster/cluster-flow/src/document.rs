//! A run's snapshot of the platform document.

use std::path::{Path, PathBuf};

use cli::{Context, Error, Input};
use fault::SecretFiles;
use platform::{Addon, Failover, Platform, SafeDefault};
use serde_json::Map;

pub(crate) struct Document {
    /// The user's file. The run does not read it again.
    pub(crate) path: String,
    /// The directory to which the document's paths are relative.
    pub(crate) directory: PathBuf,
    pub(crate) text: String,
    /// The text for local commands that read a copy elsewhere: its secrets have absolute paths.
    pub(crate) local_text: String,
    /// The text that the hosts get.
    pub(crate) host_text: String,
    /// The content, with resolved paths. Its `accept` has the run's `--accept` too.
    pub(crate) platform: Platform,
    /// The defaults that the text implies, but that this run leaves off.
    pub(crate) held_defaults: Vec<SafeDefault>,
}

impl Document {
    pub(crate) fn read(path: &Path, accepted: &[String]) -> cli::Result<Self> {
        let (platform, text) = Input::File(path.to_owned())
            .parse_document(|text| platform::parse(text).map(|platform| (platform, text.to_owned())))?;
        Self::new(path, text, platform, accepted)
    }

    /// Returns the document with these implied defaults off.
    pub(crate) fn holding(&self, held_defaults: Vec<SafeDefault>, accepted: &[String]) -> cli::Result<Self> {
        let text = platform::without_defaults(&self.text, &held_defaults).unwrap_or_default();
        let platform = platform::parse(&text)
            .map_err(|problems| Error::invalid_all(format!("reading {}", self.path), problems))?;
        Ok(Self {
            text: self.text.clone(),
            held_defaults,
            ..Self::new(self.path.as_ref(), text, platform, accepted)?
        })
    }

    fn new(path: &Path, text: String, mut platform: Platform, accepted: &[String]) -> cli::Result<Self> {
        let has_values =
            platform.addons.iter().any(|addon| !addon.values.is_empty() || !addon.secret_values.is_empty());
        let host_text = if has_values {
            serde_json::to_string(&for_hosts(&platform)).invalid("printing the document")?
        } else {
            text.clone()
        };

        let as_written = platform.clone();
        let input = Input::File(path.to_owned());
        platform.map_paths(&|path| {
            let located = input.locate(path);
            std::path::absolute(&located).map_or(located, |path| path.display().to_string())
        });

        let local_text = if platform == as_written {
            text.clone()
        } else {
            serde_json::to_string(&platform).invalid("printing the document")?
        };

        let mut directory = std::path::absolute(path).context("locating the document")?;
        directory.pop();
        platform.resolve_paths(&directory);
        platform.accept.extend_from_slice(accepted);

        let path = path.display().to_string();
        Ok(Self { path, directory, text, local_text, host_text, platform, held_defaults: Vec::new() })
    }

    pub(crate) fn resolve(&self, path: &str) -> String {
        self.directory.join(path).display().to_string()
    }
}

/// Returns the document without the add-ons' values. With fast failover the balancers check Traefik by HTTP, so they
/// must know of it.
fn for_hosts(platform: &Platform) -> Platform {
    let traefik =
        if platform.cluster.failover == Failover::Fast { platform.built_in_addon("traefik") } else { None };
    let without_values =
        |addon: &Addon| Addon { values: Map::new(), secret_values: Map::new(), ..addon.clone() };
    let mut shared = platform.without_addons();
    shared.addons.extend(traefik.map(without_values));
    shared
}
