//! One run of a node's timer: backs up the claims that are due, reports them, and deletes old backups.

use std::path::Path;
use std::sync::Arc;

use cli::{Answer, Context, Error, Out, Result};
use cluster_records::volumes::{Outcome, REPORT};
use files::Lock;
use process::StopSignal;
use records::{Finding, Rule, Severity, Status};
use serde_json::json;

use super::keys::Vault;
use super::pod_backup::{self, ClaimResult, PodBackup};
use super::restic::Restic;
use super::schedule::{self, Round, now_s};
use super::snapshots::{self, Snapshot};
use super::state::{self, State};
use super::work::{self, PodWork};
use crate::claims::api::{ADMIN_CONF, Api, KUBELET_CONF};
use crate::claims::assign;
use crate::claims::objects::Helper;

const RULE: Rule = Rule::new(crate::TOOL, "volume-backup", Severity::High, "the claim is backed up");
/// The number of the schedule's intervals for which a node reports a claim that it no longer has.
const REPORTED_INTERVALS: u64 = 4;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// A date of the schedule has come.
    All,
    /// The claims that have no backup since the last date.
    Missed,
}

struct Run<'a> {
    vault: &'a Vault<'a>,
    host: &'a str,
    api: Api,
    node: String,
    stop: &'a StopSignal,
    state: State,
    findings: Vec<Finding>,
    /// The errors that belong to no claim.
    errors: Vec<Error>,
}

pub(crate) fn run(vault: &Vault, host: &str, selection: Selection, out: &mut Out) -> cli::Result {
    let lock_path = state::lock_path("push")?;
    let lock = match selection {
        Selection::All => Lock::acquire_blocking(&lock_path),
        Selection::Missed => Lock::acquire(&lock_path),
    };
    let _lock = match lock {
        // The other run takes these claims too, or the next one does.
        Err(files::Error::Locked { .. }) => return Ok(Answer::Yes),
        lock => lock.context("locking the backups")?,
    };

    let offsite = vault.offsite;
    let mut state =
        State::load(&format!("{} {}", offsite.url, offsite.endpoint.as_deref().unwrap_or_default()))?;
    let mut errors: Vec<_> = pod_backup::run_owed_hook(&mut state).err().into_iter().collect();
    if selection == Selection::All {
        state.round_started_at = now_s();
        state.save()?;
    }

    let round = Round { started_at: state.round_started_at, now: now_s() };

    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    if Path::new(ADMIN_CONF).exists() {
        let image = vault.platform.busybox_image();
        match Api::connect(ADMIN_CONF, &stop).and_then(|api| assign::run(&api, &image, round)) {
            Ok(of_claims) => errors.extend(of_claims),
            Err(error) => errors.push(error),
        }
    }

    let api = Api::connect(KUBELET_CONF, &stop)?;
    let node = work::node_name(&api)?;
    let mut run = Run { vault, host, api, node, stop: &stop, state, findings: Vec::new(), errors };
    run.back_up_claims(selection, round)?;

    let answer = out.emit_findings(&run.findings)?;
    if run.errors.is_empty() {
        return Ok(answer);
    }
    Err(Error::invalid_all("", &run.errors).retryable())
}

impl Run<'_> {
    fn back_up_claims(&mut self, selection: Selection, round: Round) -> Result<()> {
        let (mut pods, errors) = work::find(&self.api, &self.node)?;
        self.errors.extend(errors);
        pods.retain(|work| {
            let is_due = |source: &work::Source| {
                round.is_due(self.state.report.claims.get(&source.claim.metadata.uid))
            };
            let is_wanted = selection == Selection::All || work.sources.iter().any(is_due);
            // A control plane starts a helper only for a claim that is due.
            !work.is_starting() && (is_wanted || work.pod.helper().is_some())
        });

        if pods.iter().all(|work| work.sources.is_empty()) {
            for work in &pods {
                self.delete_helper(work);
            }
            return self.publish();
        }

        match self.open_repository() {
            Ok((restic, snapshots)) => self.back_up_pods(&pods, &restic, snapshots),
            Err(error) => {
                for work in &pods {
                    self.record(
                        work,
                        now_s(),
                        work.sources.iter().map(|_| ClaimResult::failed(&error)).collect(),
                    );
                }
                Ok(())
            }
        }
    }

    fn open_repository(&mut self) -> Result<(Restic, Vec<Snapshot>)> {
        let abort = super::abort_on(self.stop);
        let restic = self.vault.open_own(self.host, &mut self.state, &abort)?;

        if self.state.is_unfinished {
            restic.unlock(&abort)?;
        }

        self.state.is_unfinished = true;
        self.state.save()?;

        let snapshots = restic.snapshots(&abort)?;
        Ok((restic, snapshots))
    }

    fn back_up_pods(
        &mut self,
        pods: &[PodWork],
        restic: &Restic,
        mut snapshots: Vec<Snapshot>,
    ) -> Result<()> {
        for work in pods {
            let started_at = now_s();
            let mut backup = PodBackup { api: &self.api, restic, stop: self.stop, snapshots: &mut snapshots };
            let results =
                if work.sources.is_empty() { Vec::new() } else { backup.run(work, &mut self.state) };

            // An interruption is no failure of the claims, which stay due.
            if self.stop.is_requested() {
                return Err(Error::unavailable("backing up the claims", self.stop.reason()));
            }
            self.record(work, started_at, results);
        }

        let expired = snapshots::expired(&snapshots, self.vault.offsite.keep as usize);
        if !expired.is_empty() {
            restic.forget(&expired, &super::abort_on(self.stop))?;
        }

        // A restic that has failed may have left its lock.
        self.state.is_unfinished = self.findings.iter().any(|finding| finding.status == Status::Fail);
        self.state.save()
    }

    /// Records and publishes the results of a pod, and deletes the pod if it is a backup's helper. Errors are only
    /// collected, so that a full disk or a missing API does not keep the next pod from its backup.
    fn record(&mut self, work: &PodWork, started_at: u64, results: Vec<ClaimResult>) {
        for (source, result) in work.sources.iter().zip(results) {
            self.findings.push(finding(&source.claim.name().to_string(), &result.outcome));
            let uid = &source.claim.metadata.uid;
            schedule::record(&mut self.state.report, uid, started_at, result.outcome, result.is_saved);
        }

        if !work.sources.is_empty() {
            let published = self.publish();
            self.errors.extend(published.err());
        }
        self.delete_helper(work);
    }

    /// Drops old entries of the report, saves the state, and writes the report into the node's annotation.
    fn publish(&mut self) -> Result<()> {
        let interval = platform::longest_interval(&self.vault.platform.cluster.backup.schedule);
        schedule::trim(
            &mut self.state.report,
            now_s().saturating_sub(REPORTED_INTERVALS * interval.as_secs()),
        );

        let saved = self.state.save();

        let annotations = json!({REPORT: json!(self.state.report).to_string()});
        self.api
            .patch(&kubernetes::Node::path(&self.node), &json!({"metadata": {"annotations": annotations}}))?;
        saved
    }

    fn delete_helper(&mut self, work: &PodWork) {
        if work.pod.helper() == Some(Helper::Backup) {
            self.errors.extend(self.api.delete(&work.pod.path(), &work.pod.metadata.uid, None).err());
        }
    }
}

fn finding(claim: &str, outcome: &Outcome) -> Finding {
    match outcome {
        Outcome::Saved => RULE.finding(claim, Status::Pass),
        Outcome::Changed(path) => Finding {
            why: "its files changed while they were read, so the backup may not open".to_owned(),
            fix: Some("give the pod a backup command: see backup-store(1)".to_owned()),
            ..RULE.finding(claim, Status::Fail).with_current(path)
        },
        Outcome::Failed(reason) => Finding {
            why: "its backup has failed".to_owned(),
            ..RULE.finding(claim, Status::Fail).with_current(reason)
        },
    }
}
