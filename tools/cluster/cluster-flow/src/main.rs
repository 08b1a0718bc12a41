//! Runs cluster-up(1) and the other cluster flows.
//!
//! Call a flow by its own name: its manual has the options, records and exit statuses.
//! The flows are thin wrappers around this command, whose arguments serve the wrappers
//! of the same release and may change.
//!
//! ```console
//! $ cluster-flow cluster-reset -- plan --destroy other platform.yaml || echo "status $?"
//! cluster-reset: the document describes the cluster lab, not other
//! status 2
//! ```
//!
//! # Runs
//!
//! A flow is a list of parts. The preflights of all parts come first, and change nothing.
//! Then each part is planned or applied, by commands that ssh-fan(1) and node-roll(1)
//! run on the hosts.
//!
//! A run reads the document once, so an edit during the run has no effect. The hosts get
//! the document without the add-ons' values. Other files go only to the hosts that use
//! them, into a directory of this run that only root can read. The run removes it. If the
//! run is killed, the next apply does; the directory of a killed plan stays for six hours.
//!
//! A plan of cluster-up for a running cluster sends each host most of its commands in one
//! request, and these run side by side. An apply sends each command in its turn, as does `-v`.
//!
//! With `-v` a flow prints each command line before it runs. The line names your own
//! files instead of the run's copies, so that you can repeat it. If it uses a file in the
//! run's directory on a host, first repeat the `ssh-fan copy` of that file.
//!
//! A flow that is typed on a terminal without any argument says what it is about to
//! change, and waits ten seconds. Under nohup(1) a run survives a hangup. Installing
//! packages has no time limit; timeout(1) sets one for the whole run.
//!
//! # Machines
//!
//! Before a flow takes the lock or copies anything, it checks that each machine which
//! answers is that of its entry. The finding `identity` names a machine that
//!
//! - has neither the entry's `ip` nor its `ip6`. Its hostname is enough if the login goes
//!   to that address, as to a cloud's public one;
//! - is also that of another entry;
//! - has the name of another entry, and has joined or has swapped names with it.
//!
//! A new or replaced machine may have any other name. The finding `membership` names a
//! control plane whose cluster has another name, and a host with another CA than the first
//! control plane. cluster-restore and cluster-bundle do not compare CAs.
//!
//! The run is then refused with status 1, unless the machine is a worker outside `--select`.
//! Backups, bundles and kubeconfigs continue with the other hosts, and end with status 1;
//! control planes with different CAs refuse a backup or kubeconfig until `--select` chooses.
//!
//! # Dangers
//!
//! A flow refuses what it finds would lose data, expose a secret, cause an outage or have no
//! effect. The finding has a name for that one danger. `--accept NAME` lets this run go on;
//! the key `accept` of bareplane-platform(5) does so for every run.
//!
//! # Selecting
//!
//! Each term of `--select` that matches no host is named. A flow that changes hosts refuses
//! such an exclusion with status 2 if a selected host resembles it, as `w2` does `name!=W2`.
//! cluster-reset and cluster-restore refuse every exclusion without a host, except of a role.
//!
//! # The lock
//!
//! An apply of cluster-up, cluster-reboot, cluster-renew, cluster-reset or either restore
//! holds the cluster's lock. A second one ends with status 3, and names the holder. Plans,
//! backups, bundles and kubeconfigs need no lock, so they work during any operation.
//!
//! The lock is held on every reachable host that is not only a worker, and is taken again
//! on a host that reboots. Two runs exclude each other if they reach one such host in
//! common. The lock is free when its holder ends, or a minute after the holder's machine
//! stops responding. A run that has lost it stops before its next command.
//!
//! # Files
//!
//! On the hosts:
//!
//! - `/run/bareplane/cluster.lock`
//! - `/run/bareplane/run-ID`: the files of a run, and the commands of its preflight
//! - `/var/lib/bareplane/run-ID`: the backup that cluster-restore has sent
//!
//! # Exit status
//!
//! That of the flow; 128 and the signal's number if it was interrupted.

// Each module of `flows` lists its parts, and `part` runs such a list. A `run` has the `document`, the `hosts` and the
// `findings`, and starts the parts' commands, such as a `remote` one. All of them end in a `system`, which the tests
// replace with a simulation. Only `flows` and `part` know the run; the other modules are what it is made of.
mod document;
mod findings;
mod flows;
mod hosts;
mod lock;
mod manual;
mod options;
mod outcome;
mod part;
mod pipe;
mod remote;
mod reply;
mod report;
mod run;
mod system;
#[cfg(test)]
mod tests;
mod text;
mod work_dir;

use std::process::ExitCode;
use std::rc::Rc;

use clap::{Parser, ValueEnum};
use cli::{Answer, Error, Out, Tool};

use crate::flows::FlowName;
use crate::system::Machine;

#[derive(Parser)]
struct Args {
    /// The flow
    flow: FlowName,
    /// Its arguments
    #[arg(last = true, value_name = "ARG")]
    words: Vec<String>,
}

#[derive(Parser)]
struct NoArgs {}

fn main() -> ExitCode {
    let mut tool = cli::tool!();

    // A wrapper that is asked for its help starts this program under its own name.
    if let Some((flow, name)) = flow_in_argument(0) {
        let (command, source) = flow.manual(name);
        let tool = Tool { name, source, ..tool };
        return cli::main_with(
            &tool,
            |_, _| Ok(command),
            |_: &NoArgs, _| {
                Err(Error::invalid("", format!("run `cluster-flow {name} -- ARG…`, or the script {name}")))
            },
        );
    }

    // Messages carry the flow's name.
    if let Some((_, name)) = flow_in_argument(1) {
        tool.name = name;
    }
    cli::main(&tool, run)
}

/// Returns the flow that this word of the command line names, and that name.
fn flow_in_argument(position: usize) -> Option<(FlowName, &'static str)> {
    let word = std::env::args_os().nth(position)?.into_string().ok()?;
    let flow = FlowName::from_str(&word, false).ok()?;
    Some((flow, word.leak()))
}

fn run(args: &Args, _: &mut Out) -> cli::Result {
    let machine = Rc::new(Machine::new()?);
    let status = args.flow.run(&args.words, machine.clone())?;
    machine.check_output()?;
    Ok(Answer::ChildStatus(status))
}
