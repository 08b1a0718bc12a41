//! The start of an apply: installs Bareplane's commands, for this run and for later checks and operations.

use super::{Init, Join, Verify};
use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::Outcome;
use crate::part::{Commands, Part};
use crate::run::Run;

pub(in crate::flows::up) const INSTALLED_COMMANDS: &[&str] = &[
    "hosts-render",
    "repo-setup",
    "node-prep",
    "runtime-config",
    "lb-render",
    "lb-apply",
    "ha-vipcheck",
    "ha-notify",
    "vip-status",
    "kubeadm-init",
    "kubeadm-join",
    "cluster-verify",
    "kubeadm-upgrade",
    "kubeadm-reconfigure",
    "node-step",
    "lb-stats",
    "cert-expiry",
    "etcd-check",
    "node-replace",
    "node-roll",
    "kubeadm-renew",
    "kubeadm-restore",
];

/// A host that has its commands from elsewhere need not have these; the status then uses a script.
const STATUS_COMMANDS: &[&str] = &["bareplane"];

pub(super) struct InstallCommands;

impl Part<Up> for InstallCommands {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn commands(&self, run: &Run) -> Commands {
        let is_copying = run.options.commands.is_none() && !run.is_plan();
        Commands::default().locally_if(is_copying, INSTALLED_COMMANDS).locally_if(is_copying, STATUS_COMMANDS)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected()
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, _: &Hosts, (): ()) -> Outcome {
        require_seed(run)
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        require_seed(run)?;
        up.applied.begin(run)?;
        run.note_start(intentions(run, up))?;
        let copied = if run.options.commands.is_none() { STATUS_COMMANDS } else { &[] };
        run.provide_commands(hosts, &[INSTALLED_COMMANDS, copied].concat())?;
        let is_settled =
            !up.expects_change && !run.may_have_unfinished_roll() && run.hosts().new_nodes().is_empty();
        if is_settled && up.selects(&Verify) { run.start_early_traffic_check() } else { Ok(()) }
    }
}

/// Returns the keys that the run changes, and the nodes that it adds.
fn intentions(run: &Run, up: &Up) -> Vec<String> {
    let mut intentions: Vec<_> = up.applied.changes.iter().map(|change| change.key.clone()).collect();
    let new_nodes = run.selected().new_nodes();
    let seed = run.seed();
    if up.selects(&Init) {
        intentions.extend(
            new_nodes.named(seed.names()).names().map(|name| format!("create the cluster on {name}")),
        );
    }

    if up.selects(&Join) {
        intentions.extend(new_nodes.without(&seed).names().map(|name| format!("join {name}")));
    }
    intentions
}

/// This follows the findings of the preflight, which say more if a control plane is selected.
fn require_seed(run: &mut Run) -> Outcome {
    if run.seed().is_empty() { run.refuse(3, "no control plane is reachable") } else { Ok(()) }
}
