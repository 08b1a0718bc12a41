//! A run's snapshot of the platform document.

use std::path::{Path, PathBuf};

use cli::{Context, Input};
use fault::SecretFiles;
use platform::{Addon, Failover, Platform};
use serde_json::Map;

pub(crate) struct Document {
    /// The user's file. The run does not read it again.
    pub(crate) path: String,
    /// The directory to which the document's paths are relative.
    directory: PathBuf,
    pub(crate) text: String,
    /// The text for local commands that read a copy elsewhere: its secrets have absolute paths.
    pub(crate) local_text: String,
    /// The text that the hosts get.
    pub(crate) host_text: String,
    /// The content, with resolved paths.
    pub(crate) platform: Platform,
}

impl Document {
    pub(crate) fn read(path: &Path) -> cli::Result<Self> {
        let (mut platform, text) = Input::File(path.to_owned())
            .parse_document(|text| platform::parse(text).map(|platform| (platform, text.to_owned())))?;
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
        Ok(Self { path: path.display().to_string(), directory, text, local_text, host_text, platform })
    }

    pub(crate) fn resolve(&self, path: &str) -> String {
        self.directory.join(path).display().to_string()
    }
}

/// Returns the document without the add-ons' values. With fast failover the balancers check Traefik by HTTP, so they
/// must know of it.
fn for_hosts(platform: &Platform) -> Platform {
    let traefik = platform.built_in_addon("traefik").filter(|_| platform.cluster.failover == Failover::Fast);
    let without_values =
        |addon: &Addon| Addon { values: Map::new(), secret_values: Map::new(), ..addon.clone() };
    let mut shared = platform.without_addons();
    shared.addons.extend(traefik.map(without_values));
    shared
}
