//! The part `init`: the first control plane of a new cluster.

use platform::Role;

use crate::flows::up::{Up, images, kubeadm};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::Remote;
use crate::run::Run;

pub(in crate::flows::up) struct Init;

impl Part<Up> for Init {
    type Checked = ();

    fn name(&self) -> &'static str {
        "init"
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on(Role::ControlPlane, &["kubeadm-init"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.seed().new_nodes().selected()
    }

    fn preflight(&self, run: &mut Run, _: &mut Up, hosts: &Hosts) -> Outcome {
        if run.is_plan() || !hosts.is_empty() {
            images::look_up_own(run, "cluster.kubernetes", &images::of_kubernetes(run.platform()))?;
        }
        Ok(())
    }

    fn plan(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &kubeadm::hiding_planned_steps(command(up, Verb::Plan), up))
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &command(up, Verb::Apply).tolerating_findings().timeout(kubeadm::PULL_TIMEOUT))
    }
}

fn command(up: &Up, verb: Verb) -> Remote {
    Remote::command("kubeadm-init", verb).args(up.kubeadm.node_args()).args(up.kubeadm.trailing_args())
}
