//! One host's turn: it is taken out of service, worked on, and put back.
//!
//! Each step can be repeated, so a resumed turn starts again at the beginning of its [`Stage`].

mod address;
mod backends;
mod control_plane;
mod node;
mod pods;
mod site_check;

use std::time::Duration;

use maintenance::{Refusal, survey};
use platform::{Host, Role};

use crate::cluster::{Cluster, View};
use crate::failure::{Failure, Kind, Result, STALLED};
use crate::journal::{Progress, Stage};
use crate::operation::{Operation, Reboot};
use crate::program;
use crate::protocol::{ApiRequest, EtcdRequest, HostState, Request};
use crate::replicas::{Replicas, is_replica};
use crate::roll::{Roll, SETTLE_TIMEOUT};
use crate::workload::Baseline;

/// The time between the two probes that must both find a host ready.
const STABILITY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Turn<'a> {
    roll: &'a Roll<'a>,
    cluster: &'a Cluster<'a>,
    operation: &'a Operation,
    replicas: &'a Replicas<'a>,
    host: &'a Host,
    name: &'a str,
}

impl<'a> Turn<'a> {
    pub(crate) fn new(roll: &'a Roll<'a>, replicas: &'a Replicas<'a>, host: &'a Host) -> Self {
        Self { roll, cluster: roll.cluster, operation: roll.operation, replicas, host, name: &host.name }
    }

    /// Runs the turn of a host that is in service. The guard has accepted `view`.
    pub(crate) fn start(&self, node_name: Option<&str>, workloads: &[Baseline], view: &View) -> Result {
        self.step("guard", || {
            self.host_state()?;
            let node = node_name.map(|name| self.inspect_node(name)).transpose()?.flatten();
            self.replicas.update(|journal| {
                self.roll.begin(journal);
                journal.active.insert(
                    self.name.to_owned(),
                    Progress { node, workloads: workloads.to_vec(), ..Progress::default() },
                );
            })
        })?;
        self.run(view)
    }

    /// Continues the turn of a host that an earlier run left out of service.
    pub(crate) fn resume(&self) -> Result {
        let view = self.step("resume", || {
            self.wait_for_host(None)?;
            let progress = self.progress();
            match progress.stage {
                Stage::Preparing => {
                    // A node that was put back may have got other pods.
                    if progress.is_back
                        && let Some(node) = progress.node
                    {
                        self.inspect_node(&node.name)?;
                    }
                    self.roll.wait_until_spared(&[self.host], Some(self.host))
                }
                Stage::Running => self.wait_until_continuable(),
                Stage::Rebooting | Stage::Returning => Ok(self.cluster.view(self.name)),
            }
        });
        self.run(&view.map_err(|failure| self.explain(failure))?)
    }

    /// Puts the host back without working on it.
    pub(crate) fn abort(&self) -> Result {
        self.step("ready", || self.wait_for_host(None).and_then(|_| self.wait_until_ready()))?;
        self.put_back()?;
        self.end(false)
    }

    fn run(&self, view: &View) -> Result {
        let stage = self.progress().stage;
        if stage <= Stage::Running
            && let Err(failure) = self.take_out(view)
        {
            // Nothing was done to the host itself, so it can serve again.
            if stage != Stage::Preparing || self.put_back().is_err() {
                return Err(self.explain(failure));
            }
            // After a stall the host stays in the journal, with its baselines. A new turn would take the stalled
            // workload for one that was failing before, and evict its last replica.
            if failure.code != STALLED {
                let _ = self.end(false);
            }
            return Err(failure.or_hint("run again to continue"));
        }

        if !self.progress().is_back {
            self.while_kept_drained(|| self.work())
                .and_then(|()| self.put_back())
                .map_err(|failure| self.explain(failure))?;
        }

        // The host stays in the journal meanwhile, so that the next run cannot take another before this holds.
        self.wait_for_workloads()?;
        self.run_site_check()?;
        let is_confirmed = self.repeat_check();
        self.end(is_confirmed.is_ok())?;
        is_confirmed
    }

    fn explain(&self, failure: Failure) -> Failure {
        if self.progress().is_back {
            return failure.or_hint("run again to continue");
        }
        let hint = format!("{} stays out of service: run again to continue, or `node-roll abort`", self.name);
        Failure {
            hint: Some(failure.hint.as_ref().map_or(hint.clone(), |own| format!("{own}; {hint}"))),
            ..failure
        }
    }

    /// Refuses a login that leads to another machine. The machine must have an address of the host's entry or, if ssh
    /// connects by that address, the entry's name. A host that does not answer passes here, and fails at its step.
    fn check_machine(&self) -> Result {
        let state = self.cluster.call::<HostState>(self.name, &Request::Host { timeout: Duration::ZERO });
        let Ok(HostState { hostname, addresses, .. }) = state else { return Ok(()) };
        let ssh = &self.host.ssh;
        let is_by_address = ssh.host.is_none() && !ssh.by_name.unwrap_or(ssh.config.is_some());
        if addresses.is_empty()
            || self.host.addresses().any(|address| addresses.contains(&address))
            || (is_by_address && hostname.to_lowercase().split('.').next() == Some(self.name))
        {
            return Ok(());
        }

        let reason =
            format!("the login for {} leads to the machine {hostname}, which lacks its address", self.name);
        Err(Refusal::new("other-target", reason)
            .with_hint("correct the entry's ssh.host, ssh.port or ip")
            .into())
    }

    fn take_out(&self, view: &View) -> Result {
        self.check_machine()?;
        self.record(|progress| progress.is_back = false)?;
        self.drain_in_balancers(view)?;
        if let Some(policy) = &self.operation.drain
            && self.progress().node.is_some()
        {
            self.drain_node(view, policy)?;
            // A drain can take minutes.
            if self.progress().stage == Stage::Preparing && is_replica(self.host) {
                self.roll.wait_until_spared(&[self.host], Some(self.host))?;
            }
        }

        self.restart_api_server(view)?;
        self.move_etcd_leader()?;
        self.hand_over()
    }

    /// Runs the step and the reboot, and waits until the host is ready.
    fn work(&self) -> Result {
        if self.progress().stage <= Stage::Running {
            self.run_step()?;
            let boot_id = if self.needs_reboot()? { Some(self.host_state()?.boot_id) } else { None };
            self.record(|progress| {
                progress.stage = if boot_id.is_some() { Stage::Rebooting } else { Stage::Returning };
                progress.boot_id = boot_id;
            })?;
        }

        if self.progress().stage == Stage::Rebooting {
            self.reboot()?;
        }

        let result =
            self.step("ready", || self.wait_until_ready()).and_then(|()| self.wait_for_daemon_sets());
        if result.is_err() && !self.operation.step.is_empty() {
            // The user may correct the step's input, which then has to run again.
            let _ = self.record(|progress| progress.stage = Stage::Running);
        }
        result
    }

    fn run_step(&self) -> Result {
        if self.operation.step.is_empty() {
            return Ok(());
        }

        self.record(|progress| progress.stage = Stage::Running)?;
        self.step("run", || {
            let outcome = self.roll.programs.run_step(self.name)?;
            self.roll.reporter.pass_on(self.name, &outcome, |_| true)?;
            if outcome.status == Some(0) {
                Ok(())
            } else {
                Err(program::program_failure(self.name, "the step", &outcome))
            }
        })
    }

    fn needs_reboot(&self) -> Result<bool> {
        match &self.operation.reboot {
            Reboot::Never => Ok(false),
            Reboot::Always => Ok(true),
            Reboot::If(line) => self.run_check(line),
        }
    }

    /// Runs a check, whose output matters only if it fails.
    fn run_check(&self, line: &str) -> Result<bool> {
        let outcome = self.roll.programs.run_line(self.name, line)?;
        program::is_due(self.name, &outcome).inspect_err(|_| {
            let _ = self.roll.reporter.pass_on(self.name, &outcome, |_| true);
        })
    }

    fn reboot(&self) -> Result {
        let old_boot_id = self.progress().boot_id;
        let is_pending = Some(self.wait_for_host(None)?.boot_id) == old_boot_id;
        if is_pending {
            // The step, or the time since an interruption, may have undone the preparations.
            let view = self.wait_until_continuable()?;
            self.drain_again(&view)?;
            self.move_etcd_leader_if_needed(&view)?;
            self.hand_over_if_needed(&view)?;
        }

        self.step("reboot", || {
            if is_pending {
                match self.cluster.call(self.name, &Request::Reboot) {
                    // The host may go down before it has answered.
                    Err(failure) if failure.code != "dropped" && failure.code != "timeout" => {
                        return Err(failure);
                    }
                    Ok(()) | Err(_) => self.cluster.transport.disconnect(self.name),
                }
                self.wait_for_host(old_boot_id.as_deref())?;
            }
            self.record(|progress| progress.stage = Stage::Returning)
        })
    }

    fn wait_until_continuable(&self) -> Result<View> {
        self.cluster.wait_for(SETTLE_TIMEOUT, || {
            let view = self.cluster.view(self.name);
            self.roll.guard_for(&view).check_continuation(self.host)?;
            Ok(view)
        })
    }

    fn host_state(&self) -> Result<HostState> {
        self.cluster.call(self.name, &Request::Host { timeout: self.operation.timeouts.step })
    }

    /// Waits until the host answers, runs no step, and is in another boot than `old_boot_id`.
    fn wait_for_host(&self, old_boot_id: Option<&str>) -> Result<HostState> {
        let state = self.cluster.wait_for(self.operation.timeouts.ready, || {
            let state = self.host_state()?;
            if state.is_shutting_down || Some(state.boot_id.as_str()) == old_boot_id {
                // A session that outlives the host's network would hang.
                self.cluster.transport.disconnect(self.name);
                return Err(Failure::unavailable("timeout", format!("{} has not rebooted", self.name)));
            }
            Ok(state)
        })?;
        self.replicas.rejoin(self.name);
        Ok(state)
    }

    /// Waits until the host's etcd member, API server and node work.
    fn wait_until_ready(&self) -> Result {
        let boot_id = self.wait_for_host(None)?.boot_id;
        let mut first_heartbeat = None;
        let mut probe = || {
            if let Some(url) = survey::client_url(self.host)
                && self.cluster.runs_etcd(self.host)
            {
                self.cluster.etcd::<()>(self.name, EtcdRequest::Read { url })?;
            }
            if self.host.has_role(Role::ControlPlane) {
                self.cluster.api_on::<()>(self.host, &ApiRequest::Ready)?;
            }
            self.probe_node(&boot_id, &mut first_heartbeat)
        };

        let result = self.cluster.wait_for(self.operation.timeouts.ready, || {
            probe()?;
            self.cluster.transport.sleep(STABILITY_INTERVAL);
            probe()
        });
        result.map_err(|failure| {
            Failure::unavailable("timeout", format!("{} is not ready: {}", self.name, failure.message))
        })
    }

    fn put_back(&self) -> Result {
        self.uncordon()?;
        self.return_to_balancers()?;
        self.return_to_election()?;
        self.wait_for_holder()?;
        self.record(|progress| progress.is_back = true)
    }

    fn repeat_check(&self) -> Result {
        if !self.operation.repeats_check {
            return Ok(());
        }

        let Some(line) = self.operation.check.as_ref() else {
            return Ok(());
        };
        self.step("check", || {
            let outcome = self.roll.programs.run_line(self.name, line)?;
            self.roll.reporter.pass_on(self.name, &outcome, |kind| kind != "change")?;
            if program::is_due(self.name, &outcome)? {
                let message = format!("{} is back in service, but the check still finds it due", self.name);
                return Err(Failure::new(Kind::Refused, "still-due", message));
            }
            Ok(())
        })
    }

    /// Removes the host from the journal. A roll that has achieved nothing is forgotten.
    fn end(&self, is_done: bool) -> Result {
        self.replicas.update(|journal| {
            journal.active.remove(self.name);
            journal.error = None;
            if is_done && !journal.done.iter().any(|name| name == self.name) {
                journal.done.push(self.name.to_owned());
            }
            journal.is_finished = journal.active.is_empty() && journal.done.is_empty();
        })
    }

    fn step<T>(&self, step: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
        self.roll.reporter.step(Some(self.name), step, work)
    }

    fn progress(&self) -> Progress {
        self.replicas.read(|journal| journal.active.get(self.name).cloned()).unwrap_or_default()
    }

    fn record(&self, change: impl FnOnce(&mut Progress)) -> Result {
        self.replicas.update(|journal| change(journal.active.entry(self.name.to_owned()).or_default()))
    }

    fn retry<T>(&self, attempt: impl FnMut() -> Result<T>) -> Result<T> {
        self.cluster.retry(SETTLE_TIMEOUT, attempt)
    }
}
