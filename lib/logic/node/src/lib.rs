//! Checks a host against the requirements of Kubernetes, and plans the fixes.
//!
//! A [`Machine`] is the running host or an image tree. [`check`] compares one [`Area`] of it with the
//! [`Requirements`] of a platform host. The report holds the findings, and the desired files, links and
//! kernel settings that would fix them, for [`file_transaction`] to apply and undo. [`Kernel`] reads and
//! writes those settings.
//!
//! Checks change nothing. They start no program for an image tree, and almost none for the running host: they
//! read /proc, /sys and /etc directly. [`PackageManager`] installs packages with apt or dnf.
//!
//! ```
//! use node::{Area, Machine, Options, Requirements};
//! # let text = include_str!("../../../../tests/fixtures/examples/platform.yaml");
//! let platform = platform::parse(text).unwrap();
//! # let dir = tempfile::tempdir().unwrap();
//! # std::fs::create_dir(dir.path().join("etc")).unwrap();
//! # std::fs::write(dir.path().join("etc/fstab"), "/swap.img\tnone\tswap\tsw\t0\t0\n").unwrap();
//! let machine = Machine::tree(dir.path());
//! let requirements = Requirements { platform: &platform, host: platform.host("w1").unwrap(), options: Options::default() };
//! let report = node::check(Area::Swap, &machine, &requirements).unwrap();
//! assert!(report.findings.iter().any(|entry| entry.finding.check == "swap-fstab"));
//! ```

mod cgroup;
mod clock;
mod containerd;
mod firewall;
mod hostname;
mod kernel;
mod kubernetes_url;
mod machine;
mod modules;
pub mod package_manager;
mod packages;
mod reboot;
pub mod registry_logins;
mod search_path;
mod security;
mod swap;
mod sysctl;
pub mod version_query;

pub use containerd::{ContainerdSupport, wanted_containerd};
pub use firewall::own::HostFirewall;
pub use kernel::Kernel;
pub use kubernetes_url::KubernetesUrl;
pub use machine::Machine;
pub use modules::REQUIRED_MODULES;
pub use package_manager::PackageManager;
pub use packages::missing_packages;
pub use search_path::SearchPath;
pub use sysctl::{Parameter, REQUIRED_SYSCTLS};

use fault::{Fault, FaultKind};
use file_transaction::{DesiredEntry, InspectionReport};
use platform::{Host, Platform, Role};

/// The value of the `tool` field in findings.
pub const TOOL: &str = "node-prep";

/// A group of related checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Area {
    /// All sources of swap.
    Swap,
    /// The kernel modules that container runtimes, kube-proxy and Calico need.
    Modules,
    /// The sysctl parameters that Kubernetes needs, such as IP forwarding.
    Sysctl,
    /// The ports that the host's roles need.
    Firewall,
    /// The hostname, machine ID and product UUID.
    Hostname,
    /// `SELinux` and `AppArmor`.
    Selinux,
    /// The cgroup version and driver that the kubelet will use.
    Cgroup,
    /// Whether a service such as chrony synchronizes the clock.
    Time,
    /// Programs that the kubelet and kubeadm run.
    Packages,
    /// Whether installed updates need a reboot.
    Reboot,
}

/// Options that are not in the platform document.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Disables the firewall instead of opening the required ports.
    pub disable_firewall: bool,
    /// Makes `SELinux` permissive.
    pub selinux_permissive: bool,
}

/// The inputs that determine how a machine must be configured.
#[derive(Clone, Copy, Debug)]
pub struct Requirements<'a> {
    /// The platform document.
    pub platform: &'a Platform,
    /// The platform's entry for this machine.
    pub host: &'a Host,
    /// Additional options from the command line.
    pub options: Options,
}

impl Requirements<'_> {
    /// Returns whether the host runs a kubelet.
    pub(crate) fn is_node(&self) -> bool {
        self.host.has_role(Role::ControlPlane) || self.host.has_role(Role::Worker)
    }

    /// Returns the host's Kubernetes version as (major, minor).
    pub(crate) fn kubernetes_version(&self) -> (u32, u32) {
        self.platform.kubernetes_version(self.host)
    }
}

/// Removes a file that node-prep wrote while the host was a Kubernetes node.
fn remove_unneeded_file(machine: &Machine, path: &str, check: &str, report: &mut InspectionReport) {
    if machine.exists(path) {
        report
            .fail_fixable(check, "node-prep wrote the file for a role that the host no longer has")
            .file(path);
        report.desired_entries.push(DesiredEntry::absent(path));
    }
}

/// An error that prevented a check.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file of the machine could not be read.
    #[error(transparent)]
    Files(#[from] files::Error),
    /// An external program could not be run, or failed.
    #[error("{0}")]
    Command(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Files(error) => error.kind(),
            Self::Command(_) => FaultKind::Unavailable,
        }
    }
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Checks one area of a machine.
///
/// # Errors
/// Fails if a file cannot be read, or a required program cannot be run.
pub fn check(area: Area, machine: &Machine, requirements: &Requirements) -> Result<InspectionReport> {
    let mut report = InspectionReport::new(TOOL, &requirements.host.name);
    match area {
        Area::Swap => swap::check(machine, requirements, &mut report),
        Area::Modules => modules::check(machine, requirements, &mut report),
        Area::Sysctl => sysctl::check(machine, requirements, &mut report),
        Area::Firewall => firewall::check(machine, requirements, &mut report),
        Area::Hostname => hostname::check(machine, requirements, &mut report),
        Area::Selinux => security::check(machine, requirements, &mut report),
        Area::Cgroup => {
            cgroup::check(machine, requirements, &mut report);
            Ok(())
        }
        Area::Time => {
            clock::check(machine, &mut report);
            Ok(())
        }
        Area::Packages => packages::check(machine, requirements, &mut report),
        Area::Reboot => reboot::check(machine, &mut report),
    }?;
    Ok(report)
}
