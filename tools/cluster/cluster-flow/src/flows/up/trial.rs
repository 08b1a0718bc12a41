//! Makes a change that could cut a host off, and keeps it only if the logins and the pods' traffic still work.
//!
//! A host undoes the change by itself unless it is confirmed, so a lost connection or a killed run leaves none behind.

use crate::hosts::Hosts;
use crate::outcome::{Outcome, Stop, Verb};
use crate::remote::Remote;
use crate::run::Run;

pub(super) struct Trial {
    pub(super) change: Remote,
    /// The advice for a host that refuses the login afterwards.
    pub(super) lockout_fix: &'static str,
    /// Whether a failure of the pods' traffic undoes the change.
    pub(super) needs_traffic: bool,
}

impl Trial {
    /// Tries the change on one host, a worker if there is one, and then on the others.
    pub(super) fn apply(&self, run: &mut Run, hosts: &Hosts) -> Outcome {
        let first = hosts.named(hosts.workers().joined().names().chain(hosts.names()).take(1));
        for batch in [&first, &hosts.without(&first)].into_iter().filter(|batch| !batch.is_empty()) {
            let outcome = self.change_and_check(run, batch);
            if let Err(Stop::Status(_)) = outcome {
                run.report.message(
                    "undoing the change; a host that is cut off does that by itself within ten minutes",
                );
                run.step(batch, &Remote::node_step("rollback", Verb::Apply))?;
            }
            outcome?;
            run.step(batch, &Remote::node_step("confirm", Verb::Apply))?;
        }

        Ok(())
    }

    fn change_and_check(&self, run: &mut Run, hosts: &Hosts) -> Outcome {
        run.step(hosts, &self.change)?;
        let hosts = run.available(hosts);
        let (passed, failed): (Vec<_>, Vec<_>) =
            run.try_new_logins(&hosts)?.into_iter().partition(|login| login.error.is_none());
        for login in failed {
            let finding =
                run.finding(&login.host, "lockout", "a new login fails after the change", self.lockout_fix);
            run.report.records(&[finding.with_values(Some(&login.failure_reason()), None)]);
        }

        if passed.len() < hosts.len() {
            return Err(Stop::Status(1));
        }
        if self.needs_traffic && !run.check_traffic()? {
            return run.refuse(1, "the pods' traffic fails after the change; name its ports in cluster.other_cni.ports or firewall.open");
        }
        Ok(())
    }
}
