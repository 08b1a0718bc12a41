//! Detects the containerd release, and maps it to the config versions that it reads.

use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use cli::{Context, Error};
use node::Machine;
use platform::Platform;

/// A containerd version, to the precision that matters for its configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release {
    pub(crate) major: u32,
    pub(crate) minor: u32,
    /// The patch version; `None` if it was not specified.
    pub(crate) patch: Option<u32>,
}

impl Release {
    /// The newest release whose rules are known here.
    pub(crate) const NEWEST: Self = Self::new(2, 3);

    pub(crate) const fn new(major: u32, minor: u32) -> Self {
        Self { major, minor, patch: None }
    }

    /// Returns whether both have the same major and minor version, and so read the same configuration.
    pub(crate) fn is_same_minor(self, other: Self) -> bool {
        (self.major, self.minor) == (other.major, other.minor)
    }

    /// Returns whether this release migrates each file before it merges them, and so also those of version 1.
    pub(crate) fn migrates_each_file(self) -> bool {
        self >= Self::new(2, 3)
    }

    /// Returns whether an imported file may have a higher version than config.toml (containerd/containerd#13939). Earlier
    /// patches of 2.3 do not start with one, so an unknown patch counts as the first.
    pub(crate) fn accepts_higher_import(self) -> bool {
        self >= Self { major: 2, minor: 3, patch: Some(5) }
    }

    pub(crate) fn has_cni_bin_dirs(self) -> bool {
        self >= Self::new(2, 1)
    }

    /// Returns whether this release refuses a config version that it does not know. Early patches of 1.6 and
    /// 1.7 read it as version 2.
    pub(crate) fn refuses_newer_config_version(self) -> bool {
        self.has_patch_of_1(32, 17)
    }

    /// Returns whether this release has a change that came with these patches of 1.6 and 1.7. An unknown
    /// patch counts as the newest.
    pub(crate) fn has_patch_of_1(self, of_1_6: u32, of_1_7: u32) -> bool {
        match (self.major, self.minor) {
            (1, 6) => self.patch.is_none_or(|patch| patch >= of_1_6),
            (1, 7) => self.patch.is_none_or(|patch| patch >= of_1_7),
            (major, _) => major >= 2,
        }
    }

    /// Returns the tag of the pause image that this release uses by default.
    pub(crate) fn pause_tag(self) -> &'static str {
        match (self.major, self.minor) {
            (..=1, ..=6) => "3.6",
            (..=1, _) => "3.8",
            (2, 0 | 1) => "3.10",
            (2, 2) => "3.10.1",
            _ => "3.10.2",
        }
    }

    pub(crate) fn newest_config_version(self) -> i64 {
        match self {
            Self { major: 0 | 1, .. } => 2,
            Self { major: 2, minor: 0..=2, .. } => 3,
            _ => 4,
        }
    }
}

impl std::fmt::Display for Release {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// Parses `2.3`, `v2.1.4`, or a package version such as `1:1.6.20~ds1-1+deb12u3`.
impl FromStr for Release {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bare_version = text.rsplit(':').next().unwrap_or(text).trim_start_matches('v');
        let mut parts = bare_version.split(|c: char| !c.is_ascii_digit());
        match (parts.next().map(str::parse), parts.next().map(str::parse)) {
            (Some(Ok(major)), Some(Ok(minor))) => {
                Ok(Self { major, minor, patch: parts.next().and_then(|patch| patch.parse().ok()) })
            }
            _ => Err("expected a version such as 2.3".into()),
        }
    }
}

/// Determines a machine's containerd release: from `containerd --version` if it is live, else from dpkg, else
/// from the platform document; `None` if none of them tells.
pub(crate) fn detect(machine: &Machine, is_live: bool, platform: &Platform) -> cli::Result<Option<Release>> {
    if is_live && let Some(release) = from_binary()? {
        return Ok(Some(release));
    }
    let dpkg_status = machine.read_text("/var/lib/dpkg/status").context("looking at the machine")?;
    if let Some(release) = from_dpkg_status(&dpkg_status.unwrap_or_default()) {
        return Ok(Some(release));
    }
    Ok(platform.cluster.runtime.as_ref().and_then(|runtime| runtime.containerd.parse().ok()))
}

/// Runs `containerd --version`; `None` if the program cannot be run.
pub(crate) fn from_binary() -> cli::Result<Option<Release>> {
    let timeout = Duration::from_secs(10);
    let Ok(output) = node::version_query::run(Command::new("containerd").arg("--version"), timeout) else {
        return Ok(None);
    };
    let stdout = String::from_utf8_lossy(&output.stdout);

    match stdout.split_whitespace().nth(2).map(str::parse) {
        Some(Ok(release)) if output.exit.success() => Ok(Some(release)),
        _ => Err(Error::unavailable(
            "asking containerd for its version",
            format!("it answered {:?}", stdout.trim()),
        )),
    }
}

fn from_dpkg_status(status: &str) -> Option<Release> {
    let mut packages = conf::dpkg::parse_packages(status).filter(|package| package.is_installed);
    packages.find(|p| matches!(p.name.as_str(), "containerd" | "containerd.io"))?.version.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_version_formats() {
        for (text, expected) in
            [("2.3", (2, 3)), ("v2.1.4", (2, 1)), ("1.6.20~ds1", (1, 6)), ("1:1.7.27-1", (1, 7))]
        {
            let release: Release = text.parse().unwrap();
            assert_eq!((release.major, release.minor), expected);
        }
        assert!("two".parse::<Release>().is_err());
        assert!("2".parse::<Release>().is_err());
    }

    #[test]
    fn maps_each_release_to_its_newest_config_version() {
        for (text, expected) in [("1.6", 2), ("1.7", 2), ("2.0", 3), ("2.2", 3), ("2.3", 4), ("3.0", 4)] {
            assert_eq!(text.parse::<Release>().unwrap().newest_config_version(), expected, "{text}");
        }
    }

    #[test]
    fn ignores_a_removed_package() {
        let dpkg_status = "Package: containerd\nStatus: deinstall ok config-files\nVersion: 1.6.20\n\n\
                    Package: containerd.io\nStatus: install ok installed\nVersion: 1.7.27-1\n";
        assert_eq!(from_dpkg_status(dpkg_status), Some(Release { patch: Some(27), ..Release::new(1, 7) }));
        assert_eq!(from_dpkg_status(""), None);
    }
}
