//! Reboots the hosts of a cluster one after the other, while the cluster keeps
//! serving. It can install updates first.
//!
//! # The roll
//!
//! Control planes go first, then workers, then balancers. Each is taken out of
//! haproxy and drained; the next starts when etcd, the API server and the node are
//! ready again. See node-roll(1). The run is refused before any change if the
//! cluster cannot do without one of the hosts. After a failure or an interruption,
//! run it again: it continues. After a finished run, one without --if-needed
//! reboots every host again. The section maintenance of the document has the
//! defaults of the options, and a check between hosts. The run ends with the check
//! traffic of cluster-verify(1).
//!
//! A host needs a reboot if a newer kernel is installed, or a package has asked for
//! it; see node-prep(1). Updates leave kubelet, kubeadm, kubectl and other minor
//! versions of containerd to cluster-up(1). A plan uses the hosts' package lists as
//! they are; a run refreshes them.
//!
//! # Output
//!
//! Prints a record for each step and each package.
//!
//! # Exit status
//!
//! 0 done, or nothing is due; 1 a plan has hosts that are due, the run was refused
//! or a step failed; 2 the document or an option is invalid; 3 a host or the
//! cluster is unreachable.

use crate::flows::traffic::Traffic;
use crate::hosts::{Host, Hosts};
use crate::manual::Manual;
use crate::options::{DrainArgs, usage_error};
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::{Arg, HostFile, Remote};
use crate::run::{Roll, Run};

const NEEDS_REBOOT: &str = "node-prep plan --host {name} --only reboot";

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("reboot.rs"),
    plan: "prints the hosts in order, and their updates",
    shared_options: &[
        ("select", "Only the hosts that match, such as role=worker"),
        ("max_unavailable", "Work on this many workers at once"),
        ("allow_downtime", "Go on if there is only one control plane or balancer"),
    ],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// Install these updates while a host is out of service
    #[arg(long, value_parser = ["security", "all"], value_name = "UPDATES")]
    upgrade: Option<String>,
    /// Skip hosts that need nothing; reboot only where required
    #[arg(long)]
    if_needed: bool,
    #[command(flatten)]
    drain: DrainArgs,
}

pub(super) fn run(run: &mut Run, mut args: Args) -> Outcome {
    if !run.options.trailing.is_empty() {
        return Err(usage_error(&run.flow, "cluster-reboot takes nothing after --").into());
    }

    run.give_notice("reboot every host of")?;
    run.roll_options.extend(args.drain.to_words());

    // node-roll itself can wait for a host that an interrupted run is rebooting; copying the commands cannot.
    let hosts = if run.options.commands.is_some() {
        let hosts = run.require_machines(&run.hosts().filter(Host::takes_part))?;
        run.lock()?;
        hosts
    } else {
        run.log_in_and_lock()?;
        run.hosts().filter(Host::takes_part)
    };
    if !hosts.control_planes().joined().is_empty() {
        run.check_authorities(&hosts)?;
    }

    run.run_parts(&mut args, &[&Reboot, &Traffic])
}

struct Reboot;

impl Part<Args> for Reboot {
    /// node-roll's guard is the preflight, and is repeated before each host.
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn hosts(&self, run: &Run, _: &Args) -> Hosts {
        run.selected()
    }

    fn preflight(&self, _: &mut Run, _: &mut Args, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, args: &mut Args, hosts: &Hosts, (): ()) -> Outcome {
        roll(run, args, hosts, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, args: &mut Args, hosts: &Hosts, (): ()) -> Outcome {
        roll(run, args, hosts, Verb::Apply)?;
        run.log_in()
    }
}

fn roll(run: &mut Run, args: &Args, hosts: &Hosts, verb: Verb) -> Outcome {
    let mut check = match &args.upgrade {
        Some(updates) => format!("node-prep plan --host {{name}} --only packages,reboot --upgrade {updates}"),
        None => NEEDS_REBOOT.to_owned(),
    };

    // An apply resolves what the check finds, so only a plan prints it.
    if verb == Verb::Apply {
        check += if args.upgrade.is_some() { " --refresh >/dev/null" } else { " >/dev/null" };
    }

    let step = args.upgrade.as_ref().map(|updates| {
        Remote::command("node-prep", Verb::Apply)
            .args(["--host", "{name}", "--only", "packages", "--upgrade", updates])
            .arg(Arg::NoTimeout)
    });
    let mut roll = Roll { name: "reboot".into(), options: vec!["--drain".into()], step };
    roll = if args.if_needed {
        roll.options(&["--check", &check, "--recheck", "--reboot-check", NEEDS_REBOOT])
    } else if verb == Verb::Plan && args.upgrade.is_some() {
        // Every host is due. The check only lists the updates.
        roll.options(&["--reboot", "--check", &format!("{check}; status=$?; exit $((status ? status : 1))")])
    } else {
        roll.options(&["--reboot"])
    };

    if args.if_needed || args.upgrade.is_some() {
        run.provide_commands(hosts, &["node-prep"])?;
        // A reboot empties /run, so node-prep gets the document on standard input.
        roll = roll.options(&["--stdin", &run.local_path(&HostFile::document())]);
    }
    run.roll(verb, hosts, &roll)
}
