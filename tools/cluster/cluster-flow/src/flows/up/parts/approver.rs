//! The service that approves the requests of `cluster.kubelet_certificates`. It is there before the first of them.

use platform::Role;

use super::nodes::NodePreparation;
use super::{Init, Join, Reconfigure, Upgrade};
use crate::flows::up::{Up, sections};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part, Parts};
use crate::run::Run;

const SECTION: &str = "approver";

pub(in crate::flows::up) struct Approver;

impl Approver {
    /// Whether any host has the service.
    pub(in crate::flows::up) fn is_installed(run: &Run) -> bool {
        run.any_host(|host| host.has_agents(SECTION))
    }
}

impl Part<Up> for Approver {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().cluster.kubelet_certificates.is_some() || Self::is_installed(run)
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on(Role::ControlPlane, &["node-agents", "kubeadm-renew"])
    }

    /// A selected worker needs the approvers of control planes that are not selected.
    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        let dependents: &Parts<Up> = &[&NodePreparation, &Upgrade, &Reconfigure, &Init, &Join];
        let is_due = if run.platform().cluster.kubelet_certificates.is_some() {
            dependents.iter().any(|part| up.selects(*part)) && !run.selected().nodes().is_empty()
        } else {
            // It stays for as long as a kubelet may keep its settings.
            up.selects(&Reconfigure) && run.inventory.nodes().without(&run.selected()).is_empty()
        };
        if !is_due {
            return Hosts::default();
        }
        run.hosts().control_planes().filter(|host| host.is_selected || host.has_joined())
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        sections::converge_agents(run, hosts, SECTION, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.provide_commands(hosts, &["kubeadm-renew"])?;
        sections::converge_agents(run, hosts, SECTION, Verb::Apply)
    }
}
