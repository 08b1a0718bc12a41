//! The part `nodes`: swap, kernel modules, sysctls, the firewall and the time service.

use platform::{Role, Selinux};

use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Arg, NO_TIME_LIMIT, Remote};
use crate::run::{Query, Run};

pub(in crate::flows::up) struct NodePreparation;

impl Part<Up> for NodePreparation {
    type Checked = ();

    fn name(&self) -> &'static str {
        "nodes"
    }

    /// These add-ons have ports on the hosts.
    fn keys(&self) -> &'static [&'static str] {
        &[
            "firewall",
            "load_balancing.listeners",
            "addons[metallb]",
            "addons[elastic]",
            "addons[kafka]",
            "addons[traefik]",
        ]
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["firewall", "swap", "sysctl"]
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on_all(&["node-prep"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected()
    }

    fn queries(&self, run: &Run, _: &Up, hosts: &Hosts) -> Vec<Query> {
        steps(run, hosts, Verb::Plan)
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.steps(&steps(run, hosts, Verb::Plan))
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.steps(&steps(run, hosts, Verb::Apply))
    }
}

fn steps(run: &Run, hosts: &Hosts, verb: Verb) -> Vec<(Hosts, Remote)> {
    let node_prep = || {
        Remote::command("node-prep", verb)
            .for_host()
            .tolerating_findings()
            .arg(Arg::NoTimeout)
            .timeout(NO_TIME_LIMIT)
    };

    let mut steps = vec![
        (hosts.filter(|host| host.is_node() || host.has_role(Role::Etcd)), node_prep()),
        (hosts.balancers(), node_prep().args(["--only", "firewall,hostname,time"])),
    ];
    if run.platform().defaults.selinux == Selinux::Permissive {
        steps.push((hosts.balancers().without(&hosts.nodes()), node_prep().args(["--only", "selinux"])));
    }
    steps
}
