//! Ends a restore onto new machines: withdraws the access that the backup has brought back.

use crate::flows::up::Up;
use crate::hosts::{Host, Hosts};
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::Remote;
use crate::run::Run;

use super::Init;

pub(super) struct RestoredAccess;

impl Part<Up> for RestoredAccess {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.any_host(Host::has_saved_access) && !run.is_plan()
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        let planes = run.selected().control_planes();
        planes.filter(|host| host.has_saved_access() && (host.has_joined() || up.selects(&Init)))
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, _: &mut Run, _: &mut Up, _: &Hosts, (): ()) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &Remote::node_step("review-access", Verb::Apply).tolerating_findings())
    }
}
