//! The part `groups`: the labels and taints of `cluster.node_groups`.

use super::Join;
use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::part::Part;
use crate::remote::Remote;
use crate::run::{Outcome, Run, Verb};

pub(super) struct Groups;

impl Part<Up> for Groups {
    type Checked = ();

    fn name(&self) -> &'static str {
        "groups"
    }

    fn is_needed(&self, run: &Run) -> bool {
        !run.platform().cluster.node_groups.is_empty() || run.has_remains_of(self.name())
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        if up.selects(&Join) { run.selected().nodes() } else { run.selected().joined() }
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        converge(run, hosts, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        converge(run, hosts, Verb::Apply)
    }
}

fn converge(run: &mut Run, nodes: &Hosts, verb: Verb) -> Outcome {
    if nodes.is_empty() {
        return Ok(());
    }
    run.step(&run.seed(), &Remote::node_step("node-groups", verb).args(nodes.names()))
}
