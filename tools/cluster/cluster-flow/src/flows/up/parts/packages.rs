//! The part `packages`: containerd, Kubernetes, haproxy and keepalived.

use platform::Role;

use super::repositories::{self, Repositories};
use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::{NO_TIME_LIMIT, Remote};
use crate::run::{Query, Run};

pub(in crate::flows::up) struct Packages;

impl Part<Up> for Packages {
    /// The check of the sources covers this part.
    type Checked = ();

    fn name(&self) -> &'static str {
        "packages"
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        let hosts = run.selected().filter(|host| host.is_node() || host.has_role(Role::Lb));
        super::upgrade::without_planned(run, up, &hosts)
    }

    fn queries(&self, run: &Run, up: &Up, hosts: &Hosts) -> Vec<Query> {
        [containerd_steps(run, up, hosts, Verb::Plan), other_steps(hosts, Verb::Plan)].concat()
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        install(run, up, hosts, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        install(run, up, hosts, Verb::Apply)
    }
}

fn install(run: &mut Run, up: &Up, hosts: &Hosts, verb: Verb) -> Outcome {
    run.steps(&containerd_steps(run, up, hosts, verb))?;
    // repo-setup holds Docker's containerd at the version that is now installed.
    if verb == Verb::Apply && up.selects(&Repositories) && up.sources.docker_key.path().is_some() {
        run.steps(&repositories::steps(up, &hosts.new_nodes(), verb))?;
    }
    run.steps(&other_steps(hosts, verb))
}

fn containerd_steps(run: &Run, up: &Up, hosts: &Hosts, verb: Verb) -> Vec<(Hosts, Remote)> {
    vec![
        (hosts.new_nodes(), command("containerd", verb).arg(up.sources.containerd(run))),
        // A node that has joined gets another version only in the rolling upgrade.
        (hosts.joined(), command("containerd", verb)),
    ]
}

fn other_steps(hosts: &Hosts, verb: Verb) -> Vec<(Hosts, Remote)> {
    vec![
        (hosts.balancers(), command("programs", verb).arg("/usr/sbin/haproxy,/usr/sbin/keepalived")),
        (hosts.nodes(), command("packages", verb)),
    ]
}

fn command(step: &str, verb: Verb) -> Remote {
    Remote::node_step(step, verb).timeout(NO_TIME_LIMIT)
}
