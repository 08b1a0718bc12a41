//! Sets up a host's background services, as the platform document describes them.
//!
//! cluster-up(1) runs it on every host. It writes systemd units and their settings, and starts, restarts or
//! stops the units. When a section leaves the document, its files and units go too. Checkpoints, spools and
//! the package of the Zabbix agent stay.
//!
//! To see what a host would get:
//!
//! ```console
//! $ printf '  elasticsearch: [https://es.lan:9200]\nlogging: {}\n' | cat platform.yaml - >all.yaml
//! $ node-agents plan --root . --host w1 --only logging all.yaml | jq -r .path
//! /etc/systemd/system/bareplane-logs-journal.service
//! /etc/systemd/system/bareplane-logs-pods.service
//! /etc/systemd/system/bareplane-logs-metadata.service
//! /etc/systemd/system/bareplane-heartbeat.service
//! /etc/systemd/system/bareplane-heartbeat.timer
//! /etc/systemd/system/multi-user.target.d/50-bareplane-logging.conf
//! ```
//!
//! # Monitoring
//! - `zabbix-agent.service` gets a configuration with the server and the pre-shared key. The package's own
//!   stays as it is; files in its include directory still apply.
//! - `bareplane-checks.timer` sends the host's problems to Zabbix every minute, with `monitor` of bareplane(1).
//! - `bareplane-hardware.timer`, on one host, polls all BMCs every minute with monitor-bmc(1).
//! - With the role `monitor`, `bareplane-zabbix.timer` runs `zabbix-upkeep` of node-step(1) there and on each control plane.
//!
//! The host needs the package `zabbix-agent`, jq, and systemd 247 or later. With `monitoring.notify`, a control plane
//! needs curl too.
//!
//! # Logging
//! - `bareplane-logs-journal.service` ships the host's journal.
//! - `bareplane-logs-pods.service` ships the logs of a node's pods.
//! - `bareplane-logs-metadata.service` watches their labels and annotations, as the kubelet.
//! - `bareplane-logs-audit.service` ships a control plane's audit log, with `logging.audit`.
//! - `bareplane-heartbeat.timer` logs one line a minute, by which `bareplane status` knows that logs arrive.
//!
//! The shippers run outside the cluster, so they also report why it is down. Rejected events are kept in
//! `/var/lib/bareplane/shipper`.
//!
//! # The cluster's upkeep
//! - With `cluster.backup.offsite`, `bareplane-backup.service` of a control plane ends with backup-store(1).
//!   On each node, `bareplane-volumes.timer` backs up the claims on the same schedule, and
//!   `bareplane-volumes-missed.timer` looks for new and failed ones every five minutes. They need restic.
//! - With `cluster.certificate_renewal`, `bareplane-renewal.timer` runs kubeadm-renew(1) on each node.
//! - With `cluster.kubelet_certificates`, `bareplane-approver.service` runs its `approve` on each control plane.
//! - With `cluster.failover: fast`, `bareplane-spread.timer` runs `spread` of node-roll(1) there.
//!
//! # Secrets
//! The document names secrets and files on the operator's machine. There, `stage` collects them in a
//! directory, which you copy to the host and give as `--files`. Without that option they are read on the host.
//! They are installed in `/etc/bareplane/agents`, with mode 0600. If a BMC's own password or CA cannot be read, there
//! is a warning; the poller keeps its copy, or else looks where the document says.
//!
//! # Exit status
//! 0 the host matches the document, or was changed; 1 changes are pending, a unit does not run, or `undo` is
//! refused; 2 invalid arguments, document or secret; 3 systemd does not respond, or the disk is full.

// A module for each `Kind` renders a `Section`: files, and the units that depend on them. `sources`
// reads the secrets for them. `systemd` brings the running units into line with the files.
mod approver;
mod backup;
mod logging;
mod monitoring;
mod renewal;
mod section;
mod sources;
mod spread;
mod systemd;
mod unit_file;
mod volumes;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Input, Out};
use file_transaction::{DesiredEntry, FileTree};
use plan_apply::{FileUndoArgs, KeepArgs, RootArgs};
use platform::Platform;
use records::{Rule, Severity};

use crate::section::{Kind, Section, Setting};
use crate::sources::Sources;

const TOOL: &str = env!("CARGO_PKG_NAME");
const FILE_RULE: Rule =
    Rule::new(TOOL, "agent-files", Severity::High, "the agents' files match the document")
        .fix("`node-agents apply`");

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Collect the secrets and files that the hosts need
    Stage {
        /// Directory to write them to
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Read the document's text from this copy; its paths stay relative to the original
        #[arg(long, value_name = "COPY")]
        snapshot: Option<Input>,
        #[command(flatten)]
        document: DocumentArgs,
    },
    /// Check the host against the platform document
    Check(TargetArgs),
    /// Show what would change
    Plan(TargetArgs),
    /// Apply the changes
    Apply {
        #[command(flatten)]
        options: TargetArgs,
        #[command(flatten)]
        keep: KeepArgs,
    },
    /// Undo an apply
    Undo(FileUndoArgs),
}

#[derive(Group)]
struct DocumentArgs {
    /// Work on this section only
    #[arg(long, value_name = "SECTION")]
    only: Option<Kind>,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

impl DocumentArgs {
    fn kinds(&self) -> Vec<Kind> {
        self.only.map_or_else(|| Kind::ALL.to_vec(), |kind| vec![kind])
    }

    /// Returns a copy for reading the secrets. What hosts get of the document does not depend on its directory.
    fn with_located_secrets(&self, platform: &Platform) -> Platform {
        let mut located = platform.clone();
        self.file.locate_secrets(&mut located);
        located
    }

    fn directory(&self) -> &Path {
        match &self.file {
            Input::File(path) => path.parent().unwrap_or(Path::new(".")),
            Input::Stdin => Path::new("."),
        }
    }
}

#[derive(Group)]
struct TargetArgs {
    #[command(flatten)]
    target: RootArgs,
    /// Read secrets and files from DIR, as `stage` wrote them
    #[arg(long, value_name = "DIR")]
    files: Option<PathBuf>,
    /// Directory of Bareplane's commands on the host
    #[arg(long, value_name = "DIR", default_value = "/usr/local/bin")]
    tools_dir: String,
    #[command(flatten)]
    document: DocumentArgs,
}

/// The desired state of a host.
struct Target {
    tree: FileTree,
    sections: Vec<Section>,
    entries: Vec<DesiredEntry>,
}

impl TargetArgs {
    fn load(&self) -> cli::Result<Target> {
        let platform: Platform = self.document.file.parse_document(platform::parse)?;
        let host = self.target.find_host(&platform)?;
        let sources = Sources::new(
            &self.document.with_located_secrets(&platform),
            self.document.directory(),
            self.files.as_deref(),
        );
        let setting = Setting {
            platform: &platform,
            host,
            root: &self.target.root,
            tools_dir: &self.tools_dir,
            sources: &sources,
        };

        let render = |kind| match kind {
            Kind::Monitoring => monitoring::render(&setting),
            Kind::Logging => logging::render(&setting),
            Kind::Backup => backup::render(&setting),
            Kind::Volumes => volumes::render(&setting),
            Kind::Renewal => renewal::render(&setting),
            Kind::Approver => approver::render(&setting),
            Kind::Spread => Ok(spread::render(&setting)),
        };
        let sections = self.document.kinds().into_iter().map(render).collect::<cli::Result<Vec<_>>>()?;
        let entries = sections.iter().flat_map(Section::entries).collect();
        Ok(Target { tree: self.target.tree(TOOL, &host.name)?, sections, entries })
    }

    /// Returns the units of the selected sections; none for an image, which runs nothing.
    fn units(&self) -> Vec<&'static systemd::Unit> {
        systemd::units_of(&self.document.kinds()).filter(|_| self.target.is_live()).collect()
    }
}

impl Target {
    fn changed_paths(&self) -> cli::Result<Vec<String>> {
        let plan = self.tree.plan(&self.entries).context("comparing")?;
        Ok(plan.changes().filter_map(|change| change.path.clone()).collect())
    }

    fn has_file(&self, path: &str) -> bool {
        self.sections.iter().any(|section| section.has_file(path))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Stage { out: directory, snapshot, document } => {
            let platform = snapshot.as_ref().unwrap_or(&document.file).parse_document(platform::parse)?;
            Sources::new(&document.with_located_secrets(&platform), document.directory(), None)
                .stage(&document.kinds(), directory)?;
            Ok(Answer::Yes)
        }
        Command::Check(options) => check(options, out),
        Command::Plan(options) => {
            let target = options.load()?;
            let answer = plan_apply::plan(&target.tree, &target.entries, out)?;
            let steps =
                systemd::plan(&options.units(), |path| target.has_file(path), &target.changed_paths()?)?;
            for step in &steps {
                out.emit(&step.change(target.tree.target()))?;
            }
            Ok(if steps.is_empty() { answer } else { Answer::No })
        }
        Command::Apply { options, keep } => {
            let target = options.load()?;
            systemd::mark_stale(&options.units(), &target.changed_paths()?)?;
            plan_apply::apply(&target.tree, &target.entries, keep.keep, out)?;
            systemd::apply(&options.units(), target.tree.target(), out)
        }
        Command::Undo(undo) => {
            let units: Vec<_> = systemd::units_of(&Kind::ALL).filter(|_| undo.root_args.is_live()).collect();
            // The units whose files the undo changes must restart, so their files are compared before and after it.
            let before = systemd::read_files(&units);
            let answer = undo.run(TOOL, out)?;
            let changed = systemd::read_files(&units).into_iter().filter(|file| !before.contains(file));
            systemd::mark_stale(&units, &changed.map(|(path, _)| path).collect::<Vec<_>>())?;
            if answer == Answer::Yes {
                systemd::apply(&units, &undo.root_args.host_name()?, out)
            } else {
                Ok(answer)
            }
        }
    }
}

fn check(options: &TargetArgs, out: &mut Out) -> cli::Result {
    let target = options.load()?;
    let host = target.tree.target();
    let changed_paths = target.changed_paths()?;
    let files = FILE_RULE.pass_if(host, changed_paths.is_empty());
    let files = if changed_paths.is_empty() { files } else { files.with_current(changed_paths.join(", ")) };
    let steps = systemd::plan(&options.units(), |path| target.has_file(path), &[])?;
    let answer =
        out.emit_findings(std::iter::once(files).chain(steps.iter().map(|step| step.finding(host))))?;
    let journals =
        plan_apply::check(&target.tree, &file_transaction::InspectionReport::new(TOOL, host), out)?;
    Ok(if journals == Answer::Yes { answer } else { journals })
}
