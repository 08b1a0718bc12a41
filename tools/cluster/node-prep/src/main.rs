//! Prepares a machine for Kubernetes.
//!
//! It sets up swap, kernel modules and parameters, firewall, hostname and clock, as
//! the host's roles in the platform document need them. `apply` changes files and,
//! on the running machine, the live settings too.
//!
//! To turn off swap in an image, and to undo it:
//!
//! ```console
//! $ mkdir -p image/etc && printf '/swap.img\tnone\tswap\tsw\t0\t0\n' > image/etc/fstab
//! $ node-prep check --root image --host w1 --only swap platform.yaml || echo not ready
//! {"record":"finding","tool":"node-prep","target":"w1","check":"swap-fstab","status":"fail",[..]"file":"/etc/fstab","line":1,"current":"/swap.img",[..]
//! {"record":"finding","tool":"node-prep","target":"w1","check":"swap-target",[..]
//! not ready
//! $ node-prep apply --root image --host w1 --only swap platform.yaml
//! {"record":"change","target":"w1","path":"/etc/fstab","action":"update",[..]
//! {"record":"change","target":"w1","path":"/etc/systemd/system/swap.target","action":"create",[..]
//! $ tr "\t" " " < image/etc/fstab
//! #node-prep: no swap on Kubernetes nodes# /swap.img none swap sw 0 0
//! $ node-prep apply --root image --host w1 --only swap platform.yaml && echo nothing left to do
//! nothing left to do
//! $ node-prep undo --root image --host w1 | grep -c fstab
//! 1
//! ```
//!
//! To prepare all nodes of a cluster:
//!
//! ```sh
//! $ inventory nodes platform.yaml | ssh-fan run --stdin platform.yaml --records -- node-prep apply --host {name}
//! ```
//!
//! # Areas
//!
//! - swap: as `cluster.swap` says (off, no-swap or limited-swap). Turns off active
//!   swap and everything that would bring it back: fstab lines, .swap units,
//!   zram-generator, swap services, cloud-init and GPT partitions. If the document
//!   allows swap later, these changes are reported (swap-disabled), not reverted: the
//!   kubelet must be configured for swap first
//! - modules: `overlay`, `br_netfilter`, `nf_conntrack` and those that Calico's
//!   encapsulation needs
//! - sysctl: the current parameters and those after a reboot; higher values than
//!   needed are kept. For `fs.inotify.max_user_watches`, 524288 is enough, and
//!   1048576 is written
//! - firewall: opens the ports that the roles need in firewalld, ufw or nftables,
//!   also those of `load_balancing.listeners`, `cluster.other_cni` and
//!   `service-node-port-range`.
//!   `--firewall disable` turns the firewall off
//! - hostname: the name in the platform document; machine-id and product UUID are
//!   only checked. A node that has joined is never renamed
//! - selinux: `SELinux` and `AppArmor` are only checked; `--selinux permissive`
//!   or `defaults.selinux: permissive` changes the mode
//! - cgroup: version 2, which the kubelet requires from 1.35 on, unless its flag `fail-cgroupv1` is false; only
//!   checked
//! - time: a time synchronization service; systemd-timesyncd is enabled if
//!   installed
//! - packages: programs that the kubelet needs, and upgrades; only if named with
//!   `--only`. On a node that has joined, `--upgrade` leaves out kubelet, kubeadm and
//!   kubectl, and another minor version of containerd. `apply` updates apt's package
//!   lists first; `plan` does so with `--refresh`. A pending reboot is a warning
//! - reboot: fails if installed updates need a reboot, because of a new kernel or
//!   `/run/reboot-required`; only checked, and only if named with `--only`. A newer
//!   kernel that the last boot did not start is a warning: another boot would not help
//!
//! # Files
//!
//! - `/etc/fstab`, `/etc/systemd/system/`, `/etc/systemd/zram-generator.conf`
//! - `/etc/cloud/cloud.cfg.d/99-zz-node-prep.cfg`
//! - `/etc/modules-load.d/bareplane-node.conf`,
//!   `/etc/sysctl.d/99-zz-bareplane-node.conf`
//! - `/etc/hostname`, `/etc/selinux/config`
//! - nftables: `/etc/bareplane/node.nft`, and a line at the end of
//!   `/etc/nftables.conf`
//! - ufw: `/etc/ufw/before.rules` and `before6.rules`
//! - firewalld: the zone's file in `/etc/firewalld/zones`, and the list of added
//!   rules in `/etc/bareplane/node.firewalld`
//! - `/var/lib/bareplane/undo/node-prep`: journals
//!
//! # Exit status
//!
//! 0 no problems found (warnings are allowed), or done; 1 findings, changes
//! pending, or `undo` refused because a file was changed since (`changed-since`) or on
//! another host (`other-target`); 2 invalid arguments or document; 3 another run is active, or a change failed: try
//! again.
//!
//! # Notes
//!
//! `apply` makes all changes or none. If one fails, the others are undone; after a
//! killed run, the next run does this.
//!
//! Some problems cannot be fixed by changing files, such as cgroup version 1 or a
//! missing kernel module. `plan` and `apply` report them as findings, with status 1;
//! `apply` still makes the other changes. If something cannot be checked, such as the
//! modules of a tree without a kernel, `check` fails, and `plan` and `apply` warn.
//!
//! Modules, parameters and ports that the document no longer needs are removed from
//! the files. Loaded modules and current parameters stay until the next boot.
//!
//! `undo` does not unload modules or downgrade packages.
//!
//! With `--root`, the journals are inside the tree. Remove its
//! `/var/lib/bareplane/undo` before you make an image of it.
//!
//! In a container, kernel parameters outside the network are only written to the
//! file, with a warning. What the host's kernel lacks fails `check`, and is a warning in
//! `plan` and `apply`.
//!
//! firewalld and ufw are reloaded. Existing nftables rules, such as those of
//! kube-proxy and Calico, are kept. In firewalld, only rules that are listed in
//! `node.firewalld` are ever removed.

// The `node` crate checks each area and returns findings and desired files, which the `plan_apply` crate
// prints, applies or undoes. `upgrade` installs and upgrades packages as a separate step.
mod upgrade;

use std::process::ExitCode;
use std::rc::Rc;

use clap::{Args as Group, Parser, Subcommand, ValueEnum};
use cli::{Answer, Context, Input, Out};
use file_transaction::{FileTree, InspectionReport};
use node::{Area, Kernel, Machine, Options, Requirements};
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::{Platform, Selinux};
use records::{Finding, Status};

use crate::upgrade::Transaction;

const INSPECTION_CONTEXT: &str = "looking at the machine";

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check what Kubernetes needs
    Check(PrepArgs),
    /// Show what would change
    Plan {
        #[command(flatten)]
        prep: PrepArgs,
        /// Update apt's package lists first (with --only packages)
        #[arg(long)]
        refresh: bool,
    },
    /// Apply the changes
    Apply {
        #[command(flatten)]
        prep: PrepArgs,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Undo an apply
    Undo(FileUndoArgs),
}

#[derive(Group)]
struct PrepArgs {
    #[command(flatten)]
    target: RootArgs,
    /// Only these areas
    #[arg(long, value_name = "AREA", value_delimiter = ',')]
    only: Vec<AreaArg>,
    /// What to do with an active firewall
    #[arg(long, value_name = "ACTION", default_value = "open")]
    firewall: FirewallAction,
    /// Change the mode of `SELinux`
    #[arg(long, value_name = "MODE")]
    selinux: Option<SelinuxMode>,
    /// Packages to upgrade (with --only packages)
    #[arg(long, value_name = "SCOPE", default_value = "none")]
    upgrade: UpgradeScope,
    /// Time limit for the package manager
    #[arg(long, value_name = "TIME", default_value = "30m")]
    timeout: cli::Duration,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AreaArg {
    Swap,
    Modules,
    Sysctl,
    Firewall,
    Hostname,
    Selinux,
    Cgroup,
    Time,
    Packages,
    Reboot,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FirewallAction {
    /// Open the ports that the host's roles need
    Open,
    /// Turn the firewall off
    Disable,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SelinuxMode {
    /// Log violations, but deny nothing
    Permissive,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum UpgradeScope {
    None,
    Security,
    All,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check(prep) => check(prep, out),
        Command::Plan { prep, refresh } => plan(prep, *refresh, out),
        Command::Apply { prep, keep } => apply(prep, keep.keep, out),
        Command::Undo(FileUndoArgs { root_args: target, id }) => {
            let _lock = target.lock_node()?;
            let tree = open_tree(target, &target.host_name()?)?;
            plan_apply::undo(&tree, *id, out)
        }
    }
}

fn check(prep: &PrepArgs, out: &mut Out) -> cli::Result {
    let platform = prep.platform()?;
    let inspection = prep.inspect(&platform, None)?;
    plan_apply::check(&inspection.tree, &inspection.report, out)
}

fn plan(prep: &PrepArgs, refresh: bool, out: &mut Out) -> cli::Result {
    upgrade::validate_args(prep)?;
    let platform = prep.platform()?;

    let mut inspection = prep.inspect(&platform, None)?;
    downgrade_unfixable(&mut inspection.report, &prep.target);
    let files_answer = plan_apply::plan_report(&inspection.tree, &inspection.report, out)?;

    let packages_answer = match Transaction::new(prep, &platform, &inspection, refresh)? {
        Some(packages) => packages.plan(&inspection.host, out)?,
        None => Answer::Yes,
    };
    Ok(combine_answers(files_answer, packages_answer))
}

fn apply(prep: &PrepArgs, keep: usize, out: &mut Out) -> cli::Result {
    upgrade::validate_args(prep)?;
    let platform = prep.platform()?;
    let _lock = prep.target.lock_node()?;

    let inspection = prep.inspect(&platform, Some(out))?;
    plan_apply::apply(&inspection.tree, &inspection.report.desired_entries, keep, out)?;

    let refresh = prep.upgrade != UpgradeScope::None || !inspection.missing_packages.is_empty();
    let packages = Transaction::new(prep, &platform, &inspection, refresh)?;
    let packages_answer = match packages {
        Some(packages) => packages.apply(&inspection.host, out)?,
        None => Answer::Yes,
    };

    let mut report_after_apply = prep.inspect(&platform, None)?.report;
    if prep.includes_packages() {
        warn_about_reboot(&report_after_apply);
    }
    downgrade_unfixable(&mut report_after_apply, &prep.target);

    let files_answer = plan_apply::verify(&inspection.report, &report_after_apply, out)?;
    Ok(combine_answers(packages_answer, files_answer))
}

fn warn_about_reboot(report: &InspectionReport) {
    for item in &report.findings {
        let finding = &item.finding;
        if finding.check == "reboot-required" && finding.status == Status::Warn {
            cli::warn_finding(finding);
        }
    }
}

/// Downgrades to warnings the findings that `plan` and `apply` cannot act on: checks that cannot run here
/// and, in a container, settings of the host's kernel.
fn downgrade_unfixable(report: &mut InspectionReport, target: &RootArgs) {
    let is_container = machine(target).is_container();
    for item in &mut report.findings {
        let finding = &mut item.finding;
        if item.is_fixable || !finding.is_failing() {
            continue;
        }

        if finding.status == Status::Unknown || (is_container && is_about_kernel(finding)) {
            cli::warn_finding(finding);
            finding.status = Status::Warn;
        }
    }
}

/// Whether a finding is about the running kernel, and not about a file that configures it.
fn is_about_kernel(finding: &Finding) -> bool {
    ["cgroup", "module", "sysctl"].contains(&finding.check.as_str())
        && finding.file.as_ref().is_none_or(|file| file.starts_with("/proc/"))
}

fn combine_answers(first: Answer, second: Answer) -> Answer {
    if first == Answer::Yes { second } else { first }
}

/// The findings, desired files and missing packages of a host, with the file tree to apply them to.
struct Inspection {
    tree: FileTree,
    host: String,
    report: InspectionReport,
    missing_packages: Vec<&'static str>,
    has_joined: bool,
}

impl PrepArgs {
    fn platform(&self) -> cli::Result<Platform> {
        self.file.parse_document(platform::parse)
    }

    /// Inspects the host. With `recover`, as in `apply`, first cleans up after a killed run.
    fn inspect(&self, platform: &Platform, recover: Option<&mut Out>) -> cli::Result<Inspection> {
        let host = self.target.find_host(platform)?;
        let machine = machine(&self.target);
        let options = Options {
            disable_firewall: self.firewall == FirewallAction::Disable,
            selinux_permissive: self.selinux.is_some() || platform.defaults.selinux == Selinux::Permissive,
        };
        let requirements = Requirements { platform, host, options };

        let tree = open_tree(&self.target, &host.name)?;
        if let Some(out) = recover {
            plan_apply::recover(&tree, out)?;
        }

        let has_joined = machine.has_joined();
        let mut report = InspectionReport::new(node::TOOL, &host.name);
        for area in self.areas() {
            let area_report = node::check(area, &machine, &requirements).context(INSPECTION_CONTEXT)?;
            report.append(area_report);
        }

        let mut missing_packages = Vec::new();
        if self.includes_packages() {
            if machine.is_running() && !self.only.contains(&AreaArg::Reboot) {
                report.append(reboot_warnings(&machine, &requirements)?);
            }
            missing_packages = node::missing_packages(&machine, &requirements).context(INSPECTION_CONTEXT)?;
        }

        Ok(Inspection { tree, host: host.name.clone(), report, missing_packages, has_joined })
    }

    /// Returns the selected areas in execution order. Modules precede sysctl, because they provide some of
    /// its parameters.
    fn areas(&self) -> Vec<Area> {
        let ordered_areas = [
            (AreaArg::Swap, Area::Swap),
            (AreaArg::Modules, Area::Modules),
            (AreaArg::Sysctl, Area::Sysctl),
            (AreaArg::Firewall, Area::Firewall),
            (AreaArg::Hostname, Area::Hostname),
            (AreaArg::Selinux, Area::Selinux),
            (AreaArg::Cgroup, Area::Cgroup),
            (AreaArg::Time, Area::Time),
            (AreaArg::Packages, Area::Packages),
            (AreaArg::Reboot, Area::Reboot),
        ];

        ordered_areas.into_iter().filter(|(arg, _)| self.is_selected(*arg)).map(|(_, area)| area).collect()
    }

    fn is_selected(&self, area: AreaArg) -> bool {
        if self.only.is_empty() {
            !matches!(area, AreaArg::Packages | AreaArg::Reboot)
        } else {
            self.only.contains(&area)
        }
    }

    fn includes_packages(&self) -> bool {
        self.only.contains(&AreaArg::Packages)
    }
}

/// Returns the problems of the reboot area as warnings, for a run that has selected the packages but not that area.
fn reboot_warnings(machine: &Machine, requirements: &Requirements) -> cli::Result<InspectionReport> {
    let mut report = node::check(Area::Reboot, machine, requirements).context(INSPECTION_CONTEXT)?;

    report.findings.retain(|item| item.finding.status != Status::Pass);
    for item in &mut report.findings {
        item.finding.status = Status::Warn;
    }
    Ok(report)
}

fn machine(target: &RootArgs) -> Machine {
    if target.is_live() { Machine::running() } else { Machine::tree(&target.root) }
}

fn open_tree(target: &RootArgs, host: &str) -> cli::Result<FileTree> {
    let tree = target.tree("node-prep", host)?;
    Ok(if target.is_live() { tree.with_live_settings(Rc::new(Kernel)) } else { tree })
}
