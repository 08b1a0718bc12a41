//! The part `groups`: the labels and taints of `cluster.node_groups`.

use super::Join;
use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::Remote;
use crate::run::Run;
use records::host_files::STATE_DIR;

pub(super) struct Groups;

impl Part<Up> for Groups {
    type Checked = ();

    fn name(&self) -> &'static str {
        "groups"
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["node_groups", "labels", "taints"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        !run.platform().cluster.node_groups.is_empty()
            || run.any_host(|host| host.has_file(&format!("{STATE_DIR}/node-groups")))
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        if up.selects(&Join) { run.selected().nodes() } else { run.selected().joined() }
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome {
        let mut taints = run.platform().cluster.node_groups.iter().flat_map(|group| &group.taints);
        let may_evict = taints.any(|taint| taint.effect == "NoExecute");
        let nodes = hosts.joined();
        if !may_evict || nodes.is_empty() || up.comparison.is_none() {
            return Ok(());
        }

        let check = Remote::node_step("node-groups", "check").args(nodes.names());
        for finding in run.query(&run.seed(), &check)?.findings()? {
            run.add_danger(&format!("evictions.{}", finding.target), finding);
        }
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
