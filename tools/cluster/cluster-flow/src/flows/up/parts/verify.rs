//! The part `verify`: checks the cluster, and waits for new or restarted nodes to settle.

use std::time::Duration;

use platform::Role;

use super::addons::Addons;
use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Stop, Verb};
use crate::part::{Commands, Part};
use crate::remote::Remote;
use crate::run::{Query, Run};

/// The time that new nodes get to pull the network plugin's images.
const NEW_NODE_TIMEOUT: Duration = Duration::from_mins(10);
/// The time that pods get to become ready again after their kubelet has restarted.
const ROLLED_NODE_TIMEOUT: Duration = Duration::from_mins(2);
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(in crate::flows::up) struct Verify;

impl Part<Up> for Verify {
    type Checked = ();

    fn name(&self) -> &'static str {
        "verify"
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on(Role::ControlPlane, &["cluster-verify"]).on(Role::Lb, &["vip-status"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.seed()
    }

    fn queries(&self, run: &Run, _: &Up, _: &Hosts) -> Vec<Query> {
        vec![(run.hosts().balancers(), vip_status())]
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, run: &mut Run, up: &mut Up, _: &Hosts, (): ()) -> Outcome {
        // cluster-verify would report the versions that the plan of the upgrade has shown.
        if !up.upgrading.is_empty() {
            run.skipped_checks.push("versions".into());
        }
        if run.has_cluster() {
            verify_within(run, Duration::ZERO)?;
        }
        Ok(())
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        if !run.has_cluster() {
            return Ok(());
        }
        if run.selected().new_nodes().is_empty() {
            verify_within(run, if run.has_rolled { ROLLED_NODE_TIMEOUT } else { Duration::ZERO })?;
        } else if verify_within(run, NEW_NODE_TIMEOUT)? {
            run.step(hosts, &Remote::node_step("spread-dns", Verb::Apply))?;
        }

        // On a broken pod network the add-ons would time out, and end the run before its last check.
        if up.selects(&Addons) && Addons.is_needed(run) && !run.hosts().new_nodes().is_empty() {
            run.verify_traffic()?;
        }
        Ok(())
    }
}

/// Repeats the verification until it passes, and returns whether it did. Only the last attempt is printed.
fn verify_within(run: &mut Run, timeout: Duration) -> Outcome<bool> {
    let deadline = run.system.now() + timeout;
    loop {
        let (result, lines) = run.attempt(verify_once)?;
        if !matches!(result, Ok(false) | Err(1 | 3)) || run.system.now() >= deadline {
            run.report.replay(&lines);
            run.findings.is_unresolved |= result != Ok(true);
            return result.map_err(Stop::Status);
        }
        run.system.sleep(RETRY_DELAY)?;
    }
}

fn verify_once(run: &mut Run) -> Outcome<bool> {
    let mut command = run.verify_command();
    let balancers = run.hosts().balancers();
    if !balancers.is_empty() {
        let reply = run.fan_out(&balancers, &vip_status())?;
        let records: String = reply.without("ssh-result").into_iter().map(|line| line + "\n").collect();
        command = command.arg("--vip").arg(&run.stage("vip.ndjson", records)?);
        // This sends the file and the command in one request.
        run.prefetch(&[(run.seed(), command.clone())])?;
    }
    run.verify(&command)
}

fn vip_status() -> Remote {
    Remote::bare_command("vip-status").fan_options(&["--records"])
}
