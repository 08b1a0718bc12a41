//! Decides at which minor version containerd is held, so that updates of the system bring only its patches.

use std::process::Command;
use std::time::Duration;

use cli::Context;
use file_transaction::InspectionReport;
use node::Machine;
use platform::Platform;
use process::RunOptions;

pub(crate) const CHECK: &str = "hold-containerd";
pub(crate) const REASON: &str =
    "an upgrade of all packages could take containerd to another minor version, without a drain";
/// The names of the distributions' package and of Docker's.
pub(crate) const PACKAGES: [&str; 2] = ["containerd", "containerd.io"];

/// A major and a minor version.
type MinorVersion = (u32, u32);

/// The packages to hold, and their version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) packages: Vec<&'static str>,
    pub(crate) version: MinorVersion,
}

/// The circumstances that decide the hold.
pub(crate) struct Facts {
    installed: Option<Hold>,
    planned: Option<MinorVersion>,
    /// Whether the node has joined a cluster, and is not being upgraded.
    is_in_service: bool,
    has_docker_repository: bool,
}

impl Facts {
    pub(crate) fn gather(
        machine: &Machine,
        is_live: bool,
        platform: &Platform,
        is_forced: bool,
        has_docker_repository: bool,
    ) -> cli::Result<Self> {
        let installed = match machine.read_text("/var/lib/dpkg/status").context("looking at the machine")? {
            Some(status) => installed_by_dpkg(&status),
            None if is_live => installed_by_rpm(),
            None => None,
        };
        Ok(Self {
            installed,
            planned: platform.cluster.runtime.as_ref().and_then(|runtime| parse_minor(&runtime.containerd)),
            is_in_service: machine.has_joined() && !is_forced,
            has_docker_repository,
        })
    }

    /// Returns the hold; `None` if no package of containerd is installed or about to be.
    pub(crate) fn hold(self, report: &mut InspectionReport) -> Option<Hold> {
        let planned = self.planned.map(|version| Hold { packages: PACKAGES.to_vec(), version });
        match (self.installed, planned) {
            (Some(installed), Some(planned))
                if self.is_in_service && installed.version != planned.version =>
            {
                report
                    .warn(CHECK, "this node has joined with another containerd, and stays at that version")
                    .current(installed.pattern())
                    .want(planned.pattern())
                    .fix("upgrade the node with cluster-up, or use `repo-setup apply --force`");
                Some(installed)
            }
            (Some(installed), planned) => planned.or(Some(installed)),
            (None, planned) => {
                if self.has_docker_repository {
                    planned
                } else {
                    None
                }
            }
        }
    }
}

impl Hold {
    /// Returns the versions as apt matches them.
    pub(crate) fn pattern(&self) -> String {
        format!("{}.{}.*", self.version.0, self.version.1)
    }

    /// Returns dnf's patterns for the later minor versions of Docker's package. They contain no ranges,
    /// since dnf splits a pattern into name and version at hyphens.
    pub(crate) fn later_versions(&self) -> Vec<String> {
        let (major, minor) = self.version;
        let digits_after = |number: u32| {
            (0..10).filter(|digit| *digit > number).map(|digit| digit.to_string()).collect::<String>()
        };
        // For 2.3, the patterns are `2.[456789]`, any minor version of two digits, and `[3456789]`.
        let versions = if minor < 10 {
            [format!("{major}.[{}]", digits_after(minor)), format!("{major}.[123456789][0123456789]")]
        } else {
            [
                format!("{major}.{}[{}]", minor / 10, digits_after(minor % 10)),
                format!("{major}.[{}][0123456789]", digits_after(minor / 10)),
            ]
        };

        let versions = versions.into_iter().chain([format!("[{}]", digits_after(major))]);
        versions
            .filter(|version| !version.contains("[]"))
            .map(|version| format!("containerd.io-{version}.*"))
            .collect()
    }
}

/// Returns whether an entry of dnf's `exclude` has the form of [`Hold::later_versions`].
pub(crate) fn is_version_exclusion(entry: &str) -> bool {
    entry.starts_with("containerd.io-") && entry.ends_with("].*")
}

fn installed_by_dpkg(status: &str) -> Option<Hold> {
    conf::dpkg::parse_packages(status).filter(|package| package.is_installed).find_map(|package| {
        let name = PACKAGES.into_iter().find(|name| *name == package.name)?;
        Some(Hold { packages: vec![name], version: parse_minor(&package.version)? })
    })
}

fn installed_by_rpm() -> Option<Hold> {
    let mut command = Command::new("rpm");
    command.args(["--query", "--queryformat", "%{VERSION}", "containerd.io"]);
    let output = process::run(&mut command, &RunOptions::with_timeout(Duration::from_secs(30))).ok()?;
    let version = parse_minor(&String::from_utf8_lossy(&output.stdout))?;
    Some(Hold { packages: vec!["containerd.io"], version })
}

/// Parses `2.3`, `v2.3.1`, or a package version such as `1:1.6.20~ds1-1`.
fn parse_minor(text: &str) -> Option<MinorVersion> {
    let mut numbers = text.rsplit(':').next()?.trim_start_matches('v').split(|c: char| !c.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEBIAN_STATUS: &str = "Package: containerd\nStatus: install ok installed\nVersion: 1.7.24~ds1-6\n";

    fn held(
        status: &str,
        planned: Option<&str>,
        is_in_service: bool,
        has_docker_repository: bool,
    ) -> Option<String> {
        let installed = installed_by_dpkg(status);
        let planned = planned.and_then(parse_minor);
        let facts = Facts { installed, planned, is_in_service, has_docker_repository };
        let hold = facts.hold(&mut InspectionReport::new("t", "h"))?;
        Some(format!("{} {}", hold.packages.join(" "), hold.pattern()))
    }

    #[test]
    fn the_document_decides_unless_the_node_is_in_service() {
        assert_eq!(held(DEBIAN_STATUS, Some("2.2"), false, false).unwrap(), "containerd containerd.io 2.2.*");
        assert_eq!(held(DEBIAN_STATUS, Some("2.2"), true, true).unwrap(), "containerd 1.7.*");
    }

    #[test]
    fn the_version_of_the_distribution_does_not_limit_dockers_package() {
        assert_eq!(held(DEBIAN_STATUS, None, false, true).unwrap(), "containerd 1.7.*");
    }

    #[test]
    fn nothing_is_held_where_no_package_provides_containerd() {
        assert_eq!(held("", Some("2.2"), true, false), None);
        assert_eq!(held("", None, false, true), None);
        assert_eq!(held("", Some("2.2"), false, true).unwrap(), "containerd containerd.io 2.2.*");
    }

    #[test]
    fn excludes_every_later_minor_version() {
        let later = |version| {
            Hold { packages: Vec::new(), version }.later_versions().join(" ").replace("containerd.io-", "")
        };
        assert_eq!(later((1, 7)), "1.[89].* 1.[123456789][0123456789].* [23456789].*");
        assert_eq!(later((2, 9)), "2.[123456789][0123456789].* [3456789].*");
        assert_eq!(later((2, 17)), "2.1[89].* 2.[23456789][0123456789].* [3456789].*");
    }
}
