//! Installs exact versions with apt or dnf, and keeps the administrator's holds.

use std::process::Command;
use std::time::Instant;

use cli::Error;
use process::RunOptions;

use crate::installation::Installation;
use crate::programs::run_checked;
use crate::versions::{self, Version};

/// Docker's package and the distribution's.
const CONTAINERD_PACKAGES: [&str; 2] = ["containerd.io", "containerd"];
const MANAGED_PACKAGES: [&str; 5] = ["kubeadm", "kubelet", "kubectl", "containerd.io", "containerd"];
/// Lifts `exclude=` in dnf's configuration: `all` for dnf 4, `*` for dnf 5.
const DNF_WITHOUT_EXCLUDES: &str = "--setopt=disable_excludes=all,*";

/// A package in one version, in the package manager's syntax.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Package {
    pub(crate) name: String,
    spec: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Apt,
    Dnf,
}

/// The node's package manager.
#[derive(Clone, Copy)]
pub(crate) struct PackageManager<'a> {
    node: &'a Installation,
    kind: Kind,
    deadline: Instant,
}

impl<'a> PackageManager<'a> {
    pub(crate) fn detect(node: &'a Installation, deadline: Instant) -> cli::Result<Self> {
        let kind = match (node.programs.find("apt-get"), node.programs.find("dnf")) {
            (Some(_), _) => Kind::Apt,
            (None, Some(_)) => Kind::Dnf,
            (None, None) => {
                return Err(Error::invalid("installing packages", "neither apt-get nor dnf is here"));
            }
        };
        Ok(Self { node, kind, deadline })
    }

    /// Returns whether only a hold keeps a general upgrade from installing the repository's kubelet. For dnf,
    /// repo-setup excludes the packages instead.
    pub(crate) fn needs_temporary_holds(&self) -> bool {
        self.kind == Kind::Apt
    }

    /// Returns those packages of an upgrade that are held (apt) or locked (dnf).
    pub(crate) fn held_packages(&self) -> cli::Result<Vec<String>> {
        let list = match self.kind {
            Kind::Apt => self.node.programs.query("apt-mark", &["showhold"]).ok_or_else(|| {
                Error::unavailable("reading the held packages", "`apt-mark showhold` failed")
            })?,
            Kind::Dnf => {
                self.node.text("/etc/dnf/plugins/versionlock.list")
                    + "\n"
                    + &self.node.text("/etc/dnf/versionlock.toml")
            }
        };
        Ok(listed_packages(&list))
    }

    pub(crate) fn hold(&self, names: &[String]) -> cli::Result<()> {
        self.mark(names, "hold", "add")
    }

    pub(crate) fn release(&self, names: &[String]) -> cli::Result<()> {
        self.mark(names, "unhold", "delete")
    }

    fn mark(&self, names: &[String], apt_verb: &str, dnf_verb: &str) -> cli::Result<()> {
        match self.kind {
            _ if names.is_empty() => Ok(()),
            Kind::Apt => self.run("apt-mark", &[apt_verb], names),
            Kind::Dnf => self.run("dnf", &["-q", DNF_WITHOUT_EXCLUDES, "versionlock", dnf_verb], names),
        }
    }

    /// Completes the transaction of a killed run, without which apt refuses to work.
    pub(crate) fn recover(&self) -> cli::Result<()> {
        if self.kind == Kind::Dnf {
            return Ok(());
        }
        self.run("dpkg", &["--force-confdef", "--force-confold", "--configure", "-a"], &[])
    }

    /// A repository that has nothing to do with the upgrade may be broken, so a failure is only a warning.
    pub(crate) fn refresh(&self) {
        let result = match self.kind {
            Kind::Apt => self.run("apt-get", &["-q", "update"], &[]),
            Kind::Dnf => self.run("dnf", &["-q", "-y", "--refresh", "makecache"], &[]),
        };
        if let Err(error) = result {
            cli::warn(error.to_string());
        }
    }

    pub(crate) fn kubernetes(&self, name: &str, version: &Version) -> Package {
        // Packages write a prerelease with a tilde.
        let version = version.to_string().replacen('-', "~", 1);
        let spec = match self.kind {
            Kind::Apt => format!("{name}={version}-*"),
            Kind::Dnf => format!("{name}-{version}"),
        };
        Package { name: name.to_owned(), spec }
    }

    /// Returns the name of the installed package of containerd.
    pub(crate) fn installed_containerd(&self) -> Option<&'static str> {
        let status = self.node.text("/var/lib/dpkg/status");
        CONTAINERD_PACKAGES.into_iter().find(|name| match self.kind {
            Kind::Apt => conf::dpkg::parse_packages(&status)
                .any(|package| package.name == *name && package.is_installed),
            Kind::Dnf => self.node.programs.query("rpm", &["-q", name]).is_some(),
        })
    }

    /// Returns the newest containerd of this version that the repositories have; from the installed package
    /// if it has one.
    pub(crate) fn containerd(&self, wanted: &Version) -> cli::Result<Package> {
        let offered = |name: &str| {
            let offers = match self.kind {
                Kind::Apt => self.node.programs.query("apt-cache", &["madison", name])?,
                Kind::Dnf => {
                    let format = "%{name} | %{version}-%{release}\n";
                    let args = [
                        "-q",
                        DNF_WITHOUT_EXCLUDES,
                        "--disableplugin=versionlock",
                        "repoquery",
                        "--qf",
                        format,
                        name,
                    ];
                    self.node.programs.query("dnf", &args)?
                }
            };
            let separator = if self.kind == Kind::Apt { '=' } else { '-' };
            let spec = format!("{name}{separator}{}", newest_offer(&offers, wanted)?);
            Some(Package { name: name.to_owned(), spec })
        };
        self.installed_containerd().into_iter().chain(CONTAINERD_PACKAGES).find_map(offered).ok_or_else(
            || {
                let reason =
                    format!("no repository of this node has containerd {}", versions::as_written(wanted));
                Error::invalid("looking for containerd", reason)
                    .hint("add Docker's repository with --docker-key, or correct cluster.runtime.containerd")
            },
        )
    }

    pub(crate) fn download(&self, packages: &[Package]) -> cli::Result<()> {
        let options: &[&str] = match self.kind {
            Kind::Apt => &["--download-only"],
            Kind::Dnf => &["--downloadonly", "--disableplugin=versionlock"],
        };
        self.transact(options, packages)
    }

    /// Installs the packages. apt drops their holds, and for dnf their locks are deleted: hold them again.
    pub(crate) fn install(&self, packages: &[Package]) -> cli::Result<()> {
        if self.kind == Kind::Dnf {
            let mut locked = self.held_packages()?;
            locked.retain(|name| packages.iter().any(|package| package.name == *name));
            self.release(&locked)?;
        }
        self.transact(&[], packages)
    }

    fn transact(&self, options: &[&str], packages: &[Package]) -> cli::Result<()> {
        if packages.is_empty() {
            return Ok(());
        }
        // A hold also keeps Docker's package from replacing the distribution's.
        if let Some(new) = packages.iter().find(|package| package.name.starts_with("containerd")) {
            let mut replaced = self.held_packages()?;
            replaced.retain(|name| name.starts_with("containerd") && *name != new.name);
            self.release(&replaced)?;
        }
        let (program, mut args) = match self.kind {
            Kind::Apt => (
                "apt-get",
                vec![
                    "install",
                    "-y",
                    "-q",
                    "--no-install-recommends",
                    "--allow-change-held-packages",
                    // kubeadm goes back when an upgrade is given up.
                    "--allow-downgrades",
                    "-oDPkg::Lock::Timeout=120",
                    // containerd.io ships a config.toml that disables the CRI.
                    "-oDpkg::Options::=--force-confdef",
                    "-oDpkg::Options::=--force-confold",
                ],
            ),
            Kind::Dnf => ("dnf", vec!["install", "-y", "-q", DNF_WITHOUT_EXCLUDES]),
        };
        args.extend(options);
        let specs: Vec<_> = packages.iter().map(|package| package.spec.clone()).collect();
        self.run(program, &args, &specs).map_err(|error| {
            error.hint(format!("check that the node's repositories have {}", specs.join(" ")))
        })
    }

    fn run(&self, program: &str, args: &[&str], operands: &[String]) -> cli::Result<()> {
        let mut command = Command::new(self.node.programs.require(program)?);
        // needrestart would restart the kubelet and containerd on a node that is not drained.
        command.envs([("DEBIAN_FRONTEND", "noninteractive"), ("LC_ALL", "C"), ("NEEDRESTART_SUSPEND", "1")]);
        let timeout = self.deadline.saturating_duration_since(Instant::now());
        // A half-installed package would block every later change.
        run_checked(
            command.args(args).args(operands),
            &RunOptions { must_finish: true, ..RunOptions::with_timeout(timeout) },
        )
    }
}

/// Returns the managed packages in the output of `apt-mark showhold`, or in dnf's lists of locks.
fn listed_packages(list: &str) -> Vec<String> {
    let entries = list.lines().map(|line| line.trim().trim_start_matches("name = ").trim_matches('"'));
    let is_listed = |name: &&str| {
        entries.clone().filter_map(|entry| entry.strip_prefix(*name)).any(|rest| {
            rest.is_empty()
                || rest
                    .strip_prefix('-')
                    .is_some_and(|version| version.starts_with(|c: char| c.is_ascii_digit()))
        })
    };
    MANAGED_PACKAGES.into_iter().filter(is_listed).map(str::to_owned).collect()
}

/// Returns the newest package version that matches `wanted`, from lines of the form `NAME | VERSION | …`.
fn newest_offer<'t>(offers: &'t str, wanted: &Version) -> Option<&'t str> {
    let offers = offers.lines().rev().filter(|line| !line.ends_with("Sources"));
    let offers = offers.filter_map(|line| line.split('|').nth(1).map(str::trim));
    let matching = offers.filter_map(|offer| {
        Some((versions::from_package(offer).filter(|v| versions::matches(v, wanted))?, offer))
    });
    matching.max_by(|a, b| a.0.cmp(&b.0)).map(|(_, offer)| offer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::versions::v;

    #[test]
    fn reads_holds_of_apt_and_locks_of_both_dnf_versions() {
        assert_eq!(listed_packages("kubectx\nkubelet\ncontainerd.io\n"), ["kubelet", "containerd.io"]);
        assert_eq!(
            listed_packages("# kubectl-0:1.2\nkubeadm-0:1.33.4-150500.1.1.*\n!kubelet-0:1.33.1-1.*\n"),
            ["kubeadm"]
        );
        assert_eq!(
            listed_packages("[[packages]]\nname = \"kubectl\"\n[[packages]]\nname = \"kubelet-extras\"\n"),
            ["kubectl"]
        );
    }

    #[test]
    fn chooses_the_newest_containerd_of_the_wanted_version() {
        let offers = "containerd.io | 2.3.0-1~debian.12~bookworm | file:/m bookworm/stable amd64 Packages\n\
            containerd.io | 2.2.10-2~debian.12~bookworm | file:/m bookworm/stable amd64 Packages\n\
            containerd.io | 2.2.10-1~debian.12~bookworm | file:/m bookworm/stable amd64 Packages\n\
            containerd.io | 2.2.9-1~debian.12~bookworm | file:/m bookworm/stable amd64 Packages\n";
        assert_eq!(newest_offer(offers, &v("2.2")), Some("2.2.10-2~debian.12~bookworm"));
        assert_eq!(newest_offer(offers, &v("2.2.9")), Some("2.2.9-1~debian.12~bookworm"));
        assert_eq!(newest_offer(offers, &v("2.1")), None);
    }
}
