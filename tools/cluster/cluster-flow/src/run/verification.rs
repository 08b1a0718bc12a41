//! Checks the cluster with cluster-verify.

use records::Status;

use super::Run;
use super::fan_out::RemoteCall;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Stop};
use crate::remote::{ADMIN_CONF, Arg, Negative, Remote};
use crate::reply::Reply;
use crate::text::abridge;

impl Run {
    pub(crate) fn skips_check(&self, name: &str) -> bool {
        self.skipped_checks.iter().any(|check| check == name)
    }

    pub(crate) fn verify_command(&self) -> Remote {
        let skip = if self.skipped_checks.is_empty() {
            None
        } else {
            Some(format!("--skip={}", self.skipped_checks.join(",")))
        };
        Remote::command("cluster-verify", "run")
            .args(["--kubeconfig", ADMIN_CONF])
            .args(skip)
            .arg(Arg::document())
            .timeout("45m")
    }

    /// Runs cluster-verify on the seed, prints what is wrong, and returns whether the cluster has passed.
    pub(crate) fn verify(&mut self, command: &Remote) -> Outcome<bool> {
        let reply = self.try_on(&self.seed(), command, Negative::Failure)?;
        self.evaluate_verification(&reply)
    }

    /// Findings about hosts that were left out or are not selected do not count.
    fn evaluate_verification(&mut self, reply: &Reply) -> Outcome<bool> {
        let ignored = self.inventory.without(&self.selected());
        let ignored = ignored.name_set();
        let mut findings = reply.findings()?;
        let others = reply.without("finding");
        let has_verdict = !findings.is_empty();
        findings.retain(|finding| !ignored.contains(finding.target.as_str()));

        let unchecked: Vec<_> =
            findings.iter().filter(|finding| finding.check == "traffic-not-checked").collect();
        if let Some(reason) = unchecked.first().and_then(|finding| finding.current.as_ref()) {
            let names: Vec<_> = unchecked.iter().map(|finding| finding.target.as_str()).collect();
            self.report.message(format!("traffic is not checked from {}: {reason}", abridge(&names)));
        }
        if reply.status == 0 && findings.iter().all(|finding| finding.status != Status::Unknown) {
            return Ok(true);
        }

        findings.retain(|finding| finding.is_failing());
        self.report.records(&findings);
        self.report.lines(&others);
        if reply.status > 1 {
            return Err(Stop::Status(reply.status));
        }
        Ok(has_verdict && findings.is_empty() && others.is_empty())
    }

    /// Starts the check that runs a pod on each node, unless the user skips it. A quick failure is retried.
    fn start_traffic_check(&mut self) -> Outcome<RemoteCall> {
        let seed =
            if self.has_cluster() && !self.skips_check("traffic") { self.seed() } else { Hosts::default() };
        // After an outage of the API, kube-proxy's watches back off for up to a minute, and miss the check's Service.
        let wait = if self.is_running() || self.hosts().joined().is_empty() { "20s" } else { "90s" };
        self.start_on(&seed, &self.verify_command().args(["--checks", "traffic", "--wait", wait]))
    }

    /// Starts the check beside the parts of a run that expects no change. It mostly waits for its pods.
    pub(crate) fn start_early_traffic_check(&mut self) -> Outcome {
        self.early_traffic_check = Some(self.start_traffic_check()?);
        Ok(())
    }

    /// Waits until the early check has removed its pods, and ignores its result.
    pub(crate) fn discard_early_traffic_check(&mut self) -> Outcome {
        if let Some(call) = self.early_traffic_check.take() {
            call.started.wait()?;
        }
        Ok(())
    }

    pub(crate) fn verify_traffic(&mut self) -> Outcome {
        let has_passed = self.check_traffic()?;
        self.findings.is_unresolved |= !has_passed;
        Ok(())
    }

    /// Returns whether the traffic passes. The early check counts only if the run has changed nothing.
    pub(crate) fn check_traffic(&mut self) -> Outcome<bool> {
        if self.report.change_count > 0 {
            self.discard_early_traffic_check()?;
        }
        let call = match self.early_traffic_check.take() {
            Some(call) => call,
            None => self.start_traffic_check()?,
        };
        let reply = self.finish_on(call, Negative::Failure)?;
        self.evaluate_verification(&reply)
    }
}
