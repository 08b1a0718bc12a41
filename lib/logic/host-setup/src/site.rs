//! The document, and the files beside it.

use std::path::{Path, PathBuf};

use cluster_records::HostImage;
use fault::{Context, Error, Result};
use platform::install::Install;
use platform::{Host, Platform};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A platform document, and the directory of its images and installations.
#[derive(Debug)]
pub struct Site {
    /// The document, with absolute paths.
    pub platform: Platform,
    /// The directory `NAME.hosts` beside it.
    pub directory: PathBuf,
}

/// How far an installation has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The system is being written to the disks, and is incomplete.
    Writing,
    /// The system is complete, and may have booted.
    Written,
    /// A login to it has succeeded.
    Done,
}

/// The last installation of a host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Installation {
    /// The version of this format.
    pub version: u32,
    /// How far it has come.
    pub phase: Phase,
    /// The random ID of the partition table on each disk, which proves that the disk has this installation.
    pub table_ids: Vec<String>,
    /// The public key of the installed sshd.
    pub host_key: String,
}

impl Site {
    /// Returns the site of the document that was read from `path`.
    ///
    /// # Errors
    /// Fails if the working directory is unknown.
    pub fn new(mut platform: Platform, path: &Path) -> Result<Self> {
        let document = std::path::absolute(path).invalid("reading arguments")?;
        platform.resolve_paths(document.parent().unwrap_or(Path::new("/")));
        Ok(Self { platform, directory: document.with_extension("hosts") })
    }

    /// Returns the section `host_image`.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn image_settings(&self) -> Result<&platform::install::HostImage> {
        let missing = || {
            Error::invalid("reading the platform document", "it has no section host_image")
                .hint("add host_image: {authorized_keys: FILE}; see docs/base-images.md")
        };
        self.platform.host_image.as_ref().ok_or_else(missing)
    }

    /// Returns the named hosts, or else all that have `install`.
    ///
    /// # Errors
    /// Fails if a name is unknown, or there is nothing to install.
    pub fn hosts(&self, names: &[String]) -> Result<Vec<(&Host, &Install)>> {
        let all = self.platform.hosts.iter().filter_map(|host| Some((host, host.install.as_ref()?)));
        let hosts: Vec<_> = all.filter(|(host, _)| names.is_empty() || names.contains(&host.name)).collect();
        let reason = match names.iter().find(|name| hosts.iter().all(|(host, _)| host.name != **name)) {
            Some(name) if self.platform.host(name).is_none() => format!("no host is called {name}"),
            Some(name) => format!("{name} has no key install"),
            None if hosts.is_empty() => "no host has the key install".to_owned(),
            None => return Ok(hosts),
        };
        Err(Error::invalid("reading the platform document", reason)
            .hint("a host to install has install: {macs: [MAC], disks: [SERIAL]}"))
    }

    /// Returns the path of one of a host's files: `image.json`, `known_hosts`, `installation.json` or `lock`.
    pub fn path(&self, host: &Host, name: &str) -> PathBuf {
        self.directory.join("hosts").join(&host.name).join(name)
    }

    fn load<T: DeserializeOwned>(&self, host: &Host, name: &str) -> Result<Option<T>> {
        let path = self.path(host, name);
        let context = format!("reading {}", path.display());
        let read =
            || serde_json::from_slice(&files::read_versioned(&path, 1).context(&context)?).invalid(&context);
        path.exists().then(read).transpose()
    }

    /// Writes one of a host's files.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn save(&self, host: &Host, name: &str, content: &str) -> Result<()> {
        let path = self.path(host, name);
        let context = format!("writing {}", path.display());
        std::fs::create_dir_all(self.path(host, "")).context(&context)?;
        files::replace(&path, format!("{content}\n").as_bytes(), &files::Attributes::mode(0o644))
            .context(context)
    }

    /// Returns the image that was last built for a host.
    ///
    /// # Errors
    /// Fails if its record is damaged.
    pub fn image(&self, host: &Host) -> Result<Option<HostImage>> {
        self.load(host, "image.json")
    }

    /// Returns the last installation of a host.
    ///
    /// # Errors
    /// Fails if its record is damaged.
    pub fn installation(&self, host: &Host) -> Result<Option<Installation>> {
        self.load(host, "installation.json")
    }
}
