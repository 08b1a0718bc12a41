//! The part `hosts`: the hosts' names in /etc/hosts.

use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::Remote;
use crate::run::{Query, Run};

pub(super) struct HostsFile;

impl Part<Up> for HostsFile {
    type Checked = ();

    fn name(&self) -> &'static str {
        "hosts"
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on_all(&["hosts-render"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected()
    }

    fn queries(&self, _: &Run, _: &Up, hosts: &Hosts) -> Vec<Query> {
        vec![(hosts.clone(), command(Verb::Plan))]
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &command(Verb::Plan))
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &command(Verb::Apply).tolerating_findings())
    }
}

fn command(verb: Verb) -> Remote {
    Remote::command("hosts-render", verb).for_host()
}
