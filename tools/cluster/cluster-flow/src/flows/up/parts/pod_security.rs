//! Prepares the namespaces for `cluster.pod_security`, which itself is a setting of the API servers.

use super::{Addons, Init, Network, Reconfigure, Upgrade, network};
use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Part, Parts};
use crate::remote::{Arg, Remote};
use crate::run::{Query, Run};

/// The exemptions of a running cluster precede the roll of its API servers. Those of a new one follow `init`.
#[derive(PartialEq, Eq)]
pub(super) enum PodSecurity {
    OfRunningCluster,
    OfNewCluster,
}

impl Part<Up> for PodSecurity {
    /// Whether the namespaces can be changed. A run that repairs the API must go on without that.
    type Checked = bool;

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().cluster.pod_security.is_some() && run.is_running() == (*self == Self::OfRunningCluster)
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        let dependents: &Parts<Up> =
            if run.is_running() { &[&Upgrade, &Reconfigure, &Network, &Addons] } else { &[&Init] };
        let is_due =
            dependents.iter().any(|part| up.selects(*part)) && !run.selected().control_planes().is_empty();
        if is_due && run.has_cluster() { run.seed() } else { Hosts::default() }
    }

    fn queries(&self, run: &Run, _: &Up, seed: &Hosts) -> Vec<Query> {
        vec![(seed.clone(), command(run, "check")), (seed.clone(), command(run, Verb::Plan))]
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, seed: &Hosts) -> Outcome<bool> {
        if !run.is_running() || up.comparison.is_none() {
            return Ok(!run.is_running());
        }
        let findings = run.query(seed, &command(run, "check"))?.findings()?;
        let is_ready = findings.is_empty();
        run.forbid_failures(findings);
        Ok(is_ready)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, seed: &Hosts, is_ready: bool) -> Outcome {
        if is_ready { run.step(seed, &command(run, Verb::Plan)) } else { Ok(()) }
    }

    fn apply(&self, run: &mut Run, _: &mut Up, seed: &Hosts, is_ready: bool) -> Outcome {
        if is_ready { run.step(seed, &command(run, Verb::Apply)) } else { Ok(()) }
    }
}

fn command(run: &Run, mode: impl Into<Arg>) -> Remote {
    let addons = run.platform().resolved_addons();
    let exempt =
        addons.iter().filter(|addon| !addon.remove && (addon.privileged || network::is_plugin(run, addon)));
    Remote::node_step("pod-security", mode)
        .args(run.platform().cluster.pod_security.map(platform::PodSecurity::name))
        .args(exempt.filter_map(|addon| addon.namespace.as_deref()))
        .args(addons.iter().filter(|addon| addon.remove).flat_map(|addon| ["--leaving", &addon.name]))
}
