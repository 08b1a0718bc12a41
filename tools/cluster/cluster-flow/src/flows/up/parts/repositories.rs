//! The part `repositories`: the package repositories of Kubernetes and Docker.

use records::{Severity, Status};

use crate::flows::up::Up;
use crate::flows::up::sources::Nodes;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::Remote;
use crate::run::{Query, Run};

const RENEWAL_FIX: &str = "before the next upgrade, get the renewed key with cluster-download(1), or give it with --key or --docker-key";

pub(in crate::flows::up) struct Repositories;

impl Part<Up> for Repositories {
    /// The nodes that keep their repositories, since a signing key has expired.
    type Checked = Hosts;

    fn name(&self) -> &'static str {
        "repositories"
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        super::upgrade::without_planned(run, up, &run.selected().nodes())
    }

    fn queries(&self, _: &Run, up: &Up, hosts: &Hosts) -> Vec<Query> {
        // New nodes may get further keys in the preflight.
        steps(up, &hosts.joined(), Verb::Plan)
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Hosts> {
        // A joined node that is not upgraded takes no package from these repositories. An expired key must not keep the
        // run from repairing it.
        let settled = hosts.joined().without(&up.upgrading);
        let names = settled.name_set();
        let mut exempt = Vec::new();
        for finding in run.findings.missing.iter_mut().filter(|finding| finding.check == "key-expired") {
            if let Some(name) = names.get(finding.host()) {
                finding.status = Status::Warn;
                finding.severity = Severity::Medium;
                finding.why += "; this node's repositories are left as they are";
                finding.fix(RENEWAL_FIX);
                exempt.push(*name);
            }
        }

        Ok(hosts.named(exempt))
    }

    fn plan(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, exempt: Hosts) -> Outcome {
        run.steps(&steps(up, &hosts.without(&exempt), Verb::Plan))
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, exempt: Hosts) -> Outcome {
        run.steps(&steps(up, &hosts.without(&exempt), Verb::Apply))
    }
}

pub(super) fn steps(up: &Up, hosts: &Hosts, verb: Verb) -> Vec<(Hosts, Remote)> {
    let mut steps = Vec::new();
    for (nodes, hosts) in [(Nodes::New, hosts.new_nodes()), (Nodes::Joined, hosts.joined())] {
        let args = up.sources.repository_args(nodes);
        if !args.is_empty() {
            steps.push((hosts, Remote::command("repo-setup", verb).for_host().args(args)));
        }
    }
    steps
}
