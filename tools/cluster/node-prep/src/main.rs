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
//! - firewall: opens the ports that the roles need in firewalld, ufw or nftables;
//!   `--firewall disable` turns the firewall off
//! - hostname: the name in the platform document; machine-id and product UUID are
//!   only checked. A node that has joined is never renamed
//! - selinux: `SELinux` and `AppArmor` are only checked; `--selinux permissive`
//!   changes the mode
//! - cgroup: version 2, which the kubelet requires from 1.35 on; only checked
//! - time: a time synchronization service; systemd-timesyncd is enabled if
//!   installed
//! - packages: programs that the kubelet needs, and upgrades; only if named with
//!   `--only`. On a node that has joined, `--upgrade` leaves out kubelet, kubeadm and
//!   kubectl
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

mod upgrade;

use std::process::ExitCode;
use std::rc::Rc;

use clap::{Args as Group, Parser, Subcommand, ValueEnum};
use cli::{Answer, Context, Input, Out};
use file_transaction::{FileTree, InspectionReport};
use node::{Area, Kernel, Machine, Options, Requirements};
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::Platform;
use records::Status;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Check what Kubernetes needs
    Check(Job),
    /// Show what would change
    Plan(Job),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        job: Job,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Undo an apply
    Undo(FileUndoArgs),
}

#[derive(Group)]
struct Job {
    #[command(flatten)]
    place: RootArgs,
    /// Only these areas
    #[arg(long, value_name = "AREA", value_delimiter = ',')]
    only: Vec<Part>,
    /// What to do with an active firewall
    #[arg(long, value_name = "WHAT", default_value = "open")]
    firewall: Firewall,
    /// Change the mode of `SELinux`
    #[arg(long, value_name = "MODE")]
    selinux: Option<Selinux>,
    /// Packages to upgrade (with --only packages)
    #[arg(long, value_name = "WHICH", default_value = "none")]
    upgrade: Upgrade,
    /// Time limit for the package manager
    #[arg(long, value_name = "TIME", default_value = "30m")]
    timeout: cli::Duration,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Swap,
    Modules,
    Sysctl,
    Firewall,
    Hostname,
    Selinux,
    Cgroup,
    Time,
    Packages,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Firewall {
    /// Open the ports that the host's roles need
    Open,
    /// Turn the firewall off
    Disable,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Selinux {
    /// Log violations, but deny nothing
    Permissive,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Upgrade {
    None,
    Security,
    All,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.verb {
        Verb::Check(job) => {
            let looked = job.look(&job.platform()?, None)?;
            plan_apply::check(&looked.tree, &looked.report, out)
        }
        Verb::Plan(job) => {
            upgrade::refuse(job)?;
            let mut looked = job.look(&job.platform()?, None)?;
            warn_of_unreachable(&mut looked.report, &job.place);
            let files = plan_apply::plan_report(&looked.tree, &looked.report, out)?;
            Ok(both(files, upgrade::plan(job, &looked, out)?))
        }
        Verb::Apply { job, keep } => {
            upgrade::refuse(job)?;
            let platform = job.platform()?;
            let looked = job.look(&platform, Some(out))?;
            plan_apply::apply(&looked.tree, &looked.report.desired, keep.keep, out)?;
            let packages = upgrade::apply(job, &looked, out)?;
            let mut after = job.look(&platform, None)?.report;
            warn_of_unreachable(&mut after, &job.place);
            Ok(both(packages, plan_apply::verify(&looked.report, &after, out)?))
        }
        Verb::Undo(FileUndoArgs { root_args: place, id }) => {
            plan_apply::undo(&tree(place, &place.host_name()?)?, *id, out)
        }
    }
}

/// Turns into warnings what plan and apply can do nothing about: checks that cannot be made here, and in
/// a container the kernel of its host.
fn warn_of_unreachable(report: &mut InspectionReport, place: &RootArgs) {
    let is_container = machine(place).is_container();
    for judged in
        report.findings.iter_mut().filter(|judged| !judged.is_fixable && judged.finding.is_failing())
    {
        let finding = &mut judged.finding;
        let is_kernel = ["cgroup", "module", "sysctl"].contains(&finding.check.as_str())
            && finding.file.as_ref().is_none_or(|file| file.starts_with("/proc/"));
        if finding.status == Status::Unknown || (is_container && is_kernel) {
            cli::warn_finding(finding);
            finding.status = Status::Warn;
        }
    }
}

fn both(one: Answer, other: Answer) -> Answer {
    if one == Answer::Yes { other } else { one }
}

/// What was found on a machine, and what is wanted of it.
struct Looked {
    tree: FileTree,
    host: String,
    report: InspectionReport,
    packages: Vec<&'static str>,
    has_joined: bool,
}

impl Job {
    fn platform(&self) -> cli::Result<Platform> {
        self.file.parse_document(platform::parse)
    }

    /// Looks at the machine; who is about to change it clears up after a killed run first.
    fn look(&self, platform: &Platform, recover: Option<&mut Out>) -> cli::Result<Looked> {
        let host = self.place.find_host(platform)?;
        let machine = machine(&self.place);
        let options = Options {
            disable_firewall: self.firewall == Firewall::Disable,
            selinux_permissive: self.selinux.is_some(),
        };
        let want = Requirements { platform, host, options };
        let tree = tree(&self.place, &host.name)?;
        if let Some(out) = recover {
            plan_apply::recover(&tree, out)?;
        }
        let mut looked = Looked {
            tree,
            host: host.name.clone(),
            report: InspectionReport::new(node::TOOL, &host.name),
            packages: Vec::new(),
            has_joined: machine.has_joined(),
        };
        for area in self.areas() {
            looked.report.append(node::check(area, &machine, &want).context("looking at the machine")?);
        }
        if self.is_about_packages() {
            looked.packages = node::missing_packages(&machine, &want).context("looking at the machine")?;
        }
        Ok(looked)
    }

    /// Modules before the parameters they bring.
    fn areas(&self) -> Vec<Area> {
        let all = [
            (Part::Swap, Area::Swap),
            (Part::Modules, Area::Modules),
            (Part::Sysctl, Area::Sysctl),
            (Part::Firewall, Area::Firewall),
            (Part::Hostname, Area::Hostname),
            (Part::Selinux, Area::Selinux),
            (Part::Cgroup, Area::Cgroup),
            (Part::Time, Area::Time),
            (Part::Packages, Area::Packages),
        ];
        let named =
            |part| if self.only.is_empty() { part != Part::Packages } else { self.only.contains(&part) };
        all.into_iter().filter(|(part, _)| named(*part)).map(|(_, area)| area).collect()
    }

    fn is_about_packages(&self) -> bool {
        self.only.contains(&Part::Packages)
    }
}

fn machine(place: &RootArgs) -> Machine {
    if place.is_live() { Machine::running() } else { Machine::tree(&place.root) }
}

fn tree(place: &RootArgs, host: &str) -> cli::Result<FileTree> {
    let tree = place.tree("node-prep", host)?;
    Ok(if place.is_live() { tree.with_live_settings(Rc::new(Kernel)) } else { tree })
}
