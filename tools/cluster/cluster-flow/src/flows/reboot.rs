//! cluster-reboot: updates and reboots one host after the other.

use crate::hosts::{Host, Hosts};
use crate::options::{DrainArgs, usage_error};
use crate::part::Part;
use crate::remote::{Arg, HostFile, Remote};
use crate::roll::Roll;
use crate::run::{Outcome, Run, Verb};
use crate::verification::Traffic;

const NEEDS_REBOOT: &str = "node-prep plan --host {name} --only reboot";

#[derive(clap::Args)]
pub(super) struct Args {
    #[arg(long, value_parser = ["security", "all"])]
    upgrade: Option<String>,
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
    let mut check = args.upgrade.as_ref().map_or_else(
        || NEEDS_REBOOT.to_owned(),
        |updates| format!("node-prep plan --host {{name}} --only packages,reboot --upgrade {updates}"),
    );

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
