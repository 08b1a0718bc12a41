//! The timer of `cluster.failover: fast`, which moves pods back to a node that has returned.

use platform::{Failover, Role};

use super::{Init, Join, Reconfigure};
use crate::flows::up::{Up, sections};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part, Parts};
use crate::run::Run;

const SECTION: &str = "spread";

pub(super) struct SpreadTimer;

impl Part<Up> for SpreadTimer {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().cluster.failover == Failover::Fast || run.any_host(|host| host.has_agents(SECTION))
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on(Role::ControlPlane, &["node-agents", "node-roll"])
    }

    /// It comes with the parts that apply the key's other settings.
    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        let parts: &Parts<Up> = &[&Reconfigure, &Init, &Join];
        if parts.iter().any(|part| up.selects(*part)) {
            run.selected().control_planes()
        } else {
            Hosts::default()
        }
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        sections::converge_agents(run, hosts, SECTION, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        sections::converge_agents(run, hosts, SECTION, Verb::Apply)
    }
}
