//! `plan`, `apply`, `guard`, `status` and `abort`.

mod pods;

use std::collections::{HashMap, HashSet};
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use cli::Answer;
use cluster_records::{RollHost, RollState, RollStatus};
use kubernetes::Node;
use maintenance::Refusal;
use maintenance::identify::{self, NodeIndex};
use platform::{Host, Role};
use records::{Rule, Severity};

use crate::cluster::{Cluster, View};
use crate::failure::{CHECK_FAILED, Failure, Kind, LOCKED, Result, STALLED, UNREACHABLE};
use crate::guard::Guard;
use crate::journal::{Journal, Stage, belongs_to, out_of_service};
use crate::operation::{Operation, Reboot};
use crate::program::{self, Programs};
use crate::protocol::ApiRequest;
use crate::replicas::{self, Reading, Replicas, is_replica};
use crate::report::Reporter;
use crate::turn::Turn;

/// The time for which the first guard is repeated, so that one slow answer refuses nothing.
const FIRST_GUARD_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that the cluster gets to settle after a host, and for a request that is retried.
pub(crate) const SETTLE_TIMEOUT: Duration = Duration::from_mins(1);

const GUARD_RULE: Rule = Rule::new(
    "node-roll",
    "roll-guard",
    Severity::High,
    "a roll needs a cluster that can do without each host",
);

pub(crate) struct Roll<'a> {
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) operation: &'a Operation,
    pub(crate) programs: Programs<'a>,
    pub(crate) reporter: &'a Reporter<'a>,
    /// The selected hosts, in the document's order.
    pub(crate) selected: Vec<&'a Host>,
    /// This run's name in the lock.
    pub(crate) holder: &'a str,
    /// Held from counting a workload's replicas until some are evicted.
    pub(crate) eviction_lock: Mutex<()>,
}

/// The result of the checks.
#[derive(Default)]
struct Checked<'a> {
    due: Vec<&'a Host>,
    unreachable: Vec<&'a str>,
}

/// A roll that the guard has accepted.
struct Schedule<'a> {
    batches: Vec<Vec<&'a Host>>,
    /// The name of each registered host's node.
    nodes: HashMap<&'a str, String>,
    view: View,
}

impl<'a> Roll<'a> {
    pub(crate) fn guard_for<'v>(&'v self, view: &'v View) -> Guard<'v> {
        Guard { cluster: self.cluster, operation: self.operation, view }
    }

    /// Prints the hosts that are due, in their order.
    pub(crate) fn plan(&self) -> Result<Answer> {
        let reading = replicas::read(self.cluster)?;
        let own_journal = reading.unfinished().filter(|journal| journal.name == self.operation.name);
        let active = own_journal.map(|journal| self.active_hosts(journal)).transpose()?.unwrap_or_default();
        let checked = self.check_hosts(&self.candidates(own_journal, &active), true)?;
        if checked.due.is_empty() && own_journal.is_none() {
            return conclude(&checked.unreachable);
        }

        let view = self.cluster.view("");
        let batches = self.batches(&checked.due, &view);
        let resumed = Some(&active).filter(|active| !active.is_empty());
        for (position, batch) in resumed.into_iter().chain(&batches).enumerate() {
            for host in batch {
                let steps = self.planned_steps(host, &view);
                self.reporter
                    .emit(None, &RollHost { host: host.name.clone(), batch: position + 1, steps })?;
            }
        }

        let is_own = |journal: &Journal| journal.name == self.operation.name;
        if let Err(failure) = self.check_start(&reading, is_own, &checked.due, Some(view)) {
            return self.reporter.step(None, "guard", || Err(failure));
        }
        Ok(Answer::No)
    }

    /// Prints a finding that tells whether a roll could start, or continue.
    pub(crate) fn guard(&self, name: Option<&str>) -> Result<Answer> {
        let reading = replicas::read(self.cluster)?;
        let is_own = |journal: &Journal| name.is_none_or(|name| belongs_to(journal, name));
        let result = self.check_start(&reading, is_own, &self.selected, None);
        let mut finding = GUARD_RULE.pass_if(&self.cluster.platform.cluster.name, result.is_ok());
        match &result {
            Ok(()) => {}
            Err(failure) if failure.kind == Kind::Refused || failure.code == LOCKED => {
                failure.reason().clone_into(&mut finding.why);
                finding.current = Some(failure.code.clone());
                finding.fix.clone_from(&failure.hint);
            }
            Err(failure) => return Err(failure.clone()),
        }

        self.reporter.emit(None, &finding)?;
        Ok(Answer::from(result.is_ok()))
    }

    /// Judges, without the lock, whether `apply` would start.
    fn check_start(
        &self,
        reading: &Reading,
        is_own: impl Fn(&Journal) -> bool,
        hosts: &[&'a Host],
        view: Option<View>,
    ) -> Result {
        if let Some(holder) = &reading.holder {
            return Err(Failure::unavailable(LOCKED, format!("another roll is running: {holder}")));
        }

        match reading.unfinished() {
            Some(journal) if !is_own(journal) => Err(unfinished_refusal(journal)),
            Some(journal) if !journal.active.is_empty() => {
                let active = self.active_hosts(journal)?;
                self.cluster.wait_for(FIRST_GUARD_TIMEOUT, || {
                    let view = self.cluster.view(&active[0].name);
                    active.iter().try_for_each(|host| self.guard_for(&view).check_continuation(host))
                })
            }
            _ => self.schedule(hosts, view, FIRST_GUARD_TIMEOUT).map(drop),
        }
    }

    /// Prints the state of the last roll.
    pub(crate) fn status(&self, name: Option<&str>) -> Result<Answer> {
        let reading = replicas::read(self.cluster)?;
        let journal =
            reading.journal.as_ref().filter(|journal| name.is_none_or(|name| belongs_to(journal, name)));
        let state = match journal {
            None => RollState::None,
            Some(journal) if journal.is_finished => RollState::Finished,
            Some(_) if reading.holder.is_some() => RollState::Running,
            Some(_) => RollState::Unfinished,
        };

        let status = RollStatus {
            cluster: self.cluster.platform.cluster.name.clone(),
            name: journal.map(|journal| journal.name.clone()),
            state,
            started_at: journal.map(|journal| journal.started_at.clone()),
            holder: reading.holder.clone(),
            done: journal.map_or_default(|journal| journal.done.clone()),
            out_of_service: journal.map_or_default(out_of_service),
            error: if state == RollState::Unfinished {
                journal.and_then(|journal| journal.error.clone())
            } else {
                None
            },
        };
        self.reporter.emit(None, &status)?;
        Ok(Answer::from(matches!(state, RollState::None | RollState::Finished)))
    }

    /// Runs or continues the roll.
    pub(crate) fn apply(&self) -> Result<Answer> {
        let replicas = self.lock()?;
        let unfinished =
            replicas.read(|journal| Some(journal.clone())).filter(|journal| !journal.is_finished);
        if let Some(journal) = unfinished.as_ref().filter(|journal| journal.name != self.operation.name) {
            return self.yield_to(journal);
        }

        let sequence = replicas.read(|journal| journal.sequence);
        let result = self.run(&replicas, unfinished.as_ref());

        // A run that was refused at once leaves the journal as it is.
        let has_written = replicas.read(|journal| journal.sequence != sequence && !journal.is_finished);
        if let Err(failure) = &result
            && (has_written || [STALLED, CHECK_FAILED].contains(&failure.code.as_str()))
        {
            // The failure may be that the journal cannot be written.
            let _ = replicas.update(|journal| journal.error = Some(failure.code.clone()));
        }
        result
    }

    fn run(&self, replicas: &Replicas, unfinished: Option<&Journal>) -> Result<Answer> {
        let resumed = unfinished.map(|journal| self.resume(replicas, journal)).transpose()?;
        let candidates = self.candidates(unfinished, resumed.as_deref().unwrap_or_default());
        let Checked { due, mut unreachable } = self.check_hosts(&candidates, false)?;
        if !due.is_empty() {
            let has_resumed = resumed.is_some_and(|hosts| !hosts.is_empty());
            let timeout = if has_resumed { SETTLE_TIMEOUT } else { FIRST_GUARD_TIMEOUT };
            let schedule = self.reporter.step(None, "guard", || self.schedule(&due, None, timeout))?;
            unreachable.extend(self.run_batches(replicas, schedule)?);
        }

        replicas.update(|journal| journal.is_finished = true)?;
        conclude(&unreachable)
    }

    /// Puts the hosts of an unfinished roll back, and forgets it.
    pub(crate) fn abort(&self, name: Option<&str>, force: bool) -> Result<Answer> {
        let replicas = self.lock()?;
        let journal = replicas.read(Journal::clone);
        if journal.is_finished {
            return Ok(Answer::Yes);
        }
        if name.is_some_and(|name| !belongs_to(&journal, name)) {
            return self.reporter.step(None, "guard", || Err(unfinished_refusal(&journal)));
        }

        for name in journal.active.keys() {
            match self.host_of_journal(name).and_then(|host| Turn::new(self, &replicas, host).abort()) {
                Ok(()) => {}
                Err(failure) if force => cli::warn(format!("{name} is left as it is: {}", failure.message)),
                Err(failure) => {
                    return Err(failure.or_hint(
                        "repair the host, or leave it as it is: `node-roll abort --force --ready-timeout 0s`",
                    ));
                }
            }
        }

        replicas.update(|journal| {
            journal.active.clear();
            journal.error = None;
            journal.is_finished = true;
        })?;
        Ok(Answer::Yes)
    }

    fn lock(&self) -> Result<Replicas<'a>> {
        Replicas::lock(self.cluster, self.holder, self.operation.timeouts.ready)
            .or_else(|failure| self.reporter.step(None, "lock", || Err(failure)))
    }

    /// Succeeds beside another unfinished roll if nothing is due, so that a flow of several rolls can get to the
    /// one that was interrupted.
    fn yield_to(&self, journal: &Journal) -> Result<Answer> {
        let checked =
            self.operation.check.as_ref().map(|_| self.check_hosts(&self.selected, false)).transpose()?;
        match checked {
            Some(checked) if checked.due.is_empty() => conclude(&checked.unreachable),
            _ => self.reporter.step(None, "guard", || Err(unfinished_refusal(journal))),
        }
    }

    /// Finishes the hosts that an earlier run left out of service, and returns them.
    fn resume(&self, replicas: &Replicas, journal: &Journal) -> Result<Vec<&'a Host>> {
        let hosts = self.active_hosts(journal)?;
        if journal.fingerprint != self.operation.fingerprint {
            replicas.update(|journal| {
                journal.fingerprint.clone_from(&self.operation.fingerprint);
                journal.done.clear();
                for progress in journal.active.values_mut() {
                    // The step or its input has changed, so it must run again. A host that is back in service must
                    // first be taken out again.
                    progress.stage =
                        progress.stage.min(if progress.is_back { Stage::Preparing } else { Stage::Running });
                }
            })?;
        }

        first_failure(self.cluster.in_parallel(&hosts, |host| Turn::new(self, replicas, host).resume()))?;
        Ok(hosts)
    }

    fn active_hosts(&self, journal: &Journal) -> Result<Vec<&'a Host>> {
        journal.active.keys().map(|name| self.host_of_journal(name)).collect()
    }

    fn host_of_journal(&self, name: &str) -> Result<&'a Host> {
        self.cluster.platform.host(name).ok_or_else(|| {
            let reason = format!("the unfinished roll has taken out {name}, which is not in the document");
            Refusal::new("other-target", reason)
                .with_hint("`node-roll abort --force` forgets that roll")
                .into()
        })
    }

    /// Returns the selected hosts that may be due. With a check, the check decides and not the journal.
    fn candidates(&self, journal: Option<&Journal>, resumed: &[&Host]) -> Vec<&'a Host> {
        let is_valid = |journal: &&Journal| {
            self.operation.check.is_none() && journal.fingerprint == self.operation.fingerprint
        };
        let done = journal.filter(is_valid).into_iter().flat_map(|journal| &journal.done);
        let skipped: HashSet<_> = done.chain(resumed.iter().map(|host| &host.name)).collect();
        self.selected.iter().filter(|host| !skipped.contains(&host.name)).copied().collect()
    }

    fn check_hosts(&self, hosts: &[&'a Host], is_plan: bool) -> Result<Checked<'a>> {
        let Some(line) = &self.operation.check else {
            return Ok(Checked { due: hosts.to_vec(), unreachable: Vec::new() });
        };

        self.reporter.progress(format!("checking {} hosts", hosts.len()));
        let outcomes = self.cluster.in_parallel(hosts, |host| {
            let outcome = self.programs.run_line(&host.name, line);
            self.release(host);
            outcome
        });

        let mut checked = Checked::default();
        let mut results = Vec::new();
        for (&host, outcome) in hosts.iter().zip(outcomes) {
            let is_due = outcome.and_then(|outcome| {
                self.reporter.pass_on(&host.name, &outcome, |kind| is_plan || kind != "change")?;
                program::is_due(&host.name, &outcome)
            });
            match is_due {
                Ok(is_due) => checked.due.extend(is_due.then_some(host)),
                Err(failure) => {
                    let result = self.reporter.step(Some(&host.name), "check", || Err(failure));
                    results.push(skip_dead_worker(host, result, &mut checked.unreachable));
                }
            }
        }

        first_failure(results).map(|()| checked)
    }

    /// Closes the session of a host that holds no lock.
    fn release(&self, host: &Host) {
        if !is_replica(host) {
            self.cluster.transport.disconnect(&host.name);
        }
    }

    fn batches(&self, hosts: &[&'a Host], view: &View) -> Vec<Vec<&'a Host>> {
        let worker_count = self.selected.iter().filter(|host| !is_replica(host)).count();
        self.operation.batches(hosts, worker_count, view.holder())
    }

    /// Orders the hosts, and checks that the cluster can do without each batch.
    fn schedule(
        &self,
        hosts: &[&'a Host],
        mut view: Option<View>,
        timeout: Duration,
    ) -> Result<Schedule<'a>> {
        let (batches, view) = self.cluster.wait_for(timeout, || {
            let view = view.take().unwrap_or_else(|| self.cluster.view(""));
            let batches = self.batches(hosts, &view);
            self.guard_for(&view).check_cluster(None)?;
            for batch in &batches {
                self.guard_for(&view).check_batch(batch)?;
            }
            Ok((batches, view))
        })?;

        let registered: Vec<Node> =
            self.cluster.retry(timeout, || self.cluster.api("", &ApiRequest::Nodes))?;
        let platform = self.cluster.platform;
        identify::check_same_platform(platform, &registered)?;

        let index = NodeIndex::new(&registered);
        let mut nodes = HashMap::new();
        for host in hosts.iter().filter(|host| is_node(host)) {
            let hint = "correct the platform document, or delete a stale node with kubectl";
            let node = index.find(platform, host).map_err(|refusal| refusal.with_hint(hint))?;
            nodes.extend(node.map(|node| (host.name.as_str(), node.metadata.name.clone())));
        }

        let schedule = Schedule { batches, nodes, view };
        self.forecast(&schedule, timeout)?;
        Ok(schedule)
    }

    /// Returns the workers that were skipped.
    fn run_batches(&self, replicas: &Replicas, schedule: Schedule<'a>) -> Result<Vec<&'a str>> {
        let Schedule { batches, nodes, view } = schedule;
        let mut first_view = Some(view);
        let mut unreachable = Vec::new();
        for (position, batch) in batches.iter().enumerate() {
            let names: Vec<_> = batch.iter().map(|host| host.name.as_str()).collect();
            self.reporter.progress(format!("[{}/{}] {}", position + 1, batches.len(), names.join(", ")));
            let view = match first_view.take() {
                Some(view) => view,
                None => self
                    .wait_until_spared(batch, None)
                    .or_else(|failure| self.reporter.step(Some(names[0]), "guard", || Err(failure)))?,
            };

            let node_of = |host: &Host| nodes.get(host.name.as_str()).map(String::as_str);
            // All are taken before the batch's first eviction.
            let baselines = self.cluster.in_parallel(batch, |host| self.baselines(node_of(host)));
            let baselines = baselines.into_iter().collect::<Result<Vec<_>>>();
            let baselines =
                baselines.or_else(|failure| self.reporter.step(Some(names[0]), "guard", || Err(failure)))?;
            let turns: Vec<_> = batch.iter().zip(baselines).collect();
            let results = self.cluster.in_parallel(&turns, |(host, workloads)| {
                let result = Turn::new(self, replicas, host).start(node_of(host), workloads, &view);
                self.release(host);
                result
            });

            let has_begun = |host: &Host| replicas.read(|journal| journal.active.contains_key(&host.name));
            let results = batch.iter().zip(results).map(|(&host, result)| {
                if has_begun(host) { result } else { skip_dead_worker(host, result, &mut unreachable) }
            });
            first_failure(results.collect())?;
        }

        Ok(unreachable)
    }

    /// Waits until the guard accepts the batch, and returns the view that it accepted.
    pub(crate) fn wait_until_spared(&self, batch: &[&Host], excused: Option<&Host>) -> Result<View> {
        self.cluster.wait_for(SETTLE_TIMEOUT, || {
            let view = self.cluster.view(&batch[0].name);
            self.guard_for(&view).check_cluster(excused)?;
            self.guard_for(&view).check_batch(batch)?;
            Ok(view)
        })
    }

    /// Starts this operation's journal, unless it is the current one.
    pub(crate) fn begin(&self, journal: &mut Journal) {
        if journal.is_finished {
            journal.cluster.clone_from(&self.cluster.platform.cluster.name);
            journal.name.clone_from(&self.operation.name);
            journal.fingerprint.clone_from(&self.operation.fingerprint);
            journal.started_at = cli::rfc3339(SystemTime::now()).to_string();
            journal.is_finished = false;
            journal.done.clear();
        }
    }

    /// Returns the steps that take the host out of service and work on it.
    fn planned_steps(&self, host: &Host, view: &View) -> Vec<String> {
        let operation = self.operation;
        let name = host.name.as_str();
        let is_balanced = view.reachable_balancers().any(|(_, balancer)| {
            balancer.servers_of(name).any(|(backend, _)| balancer.serves_without(backend, &[name]))
        });
        let steps = [
            ("balancer-drain", is_balanced),
            ("drain", is_node(host) && operation.drain.is_some()),
            ("api-server", host.has_role(Role::ControlPlane) && self.cluster.control_planes.len() > 1),
            ("etcd-leader", self.cluster.runs_etcd(host) && self.cluster.etcd_hosts.len() > 1),
            ("hand-over", operation.hands_over(host) && self.cluster.balancers.len() > 1),
            ("run", !operation.step.is_empty()),
            ("reboot", operation.reboot != Reboot::Never),
        ];
        steps.iter().filter(|(_, is_planned)| *is_planned).map(|(step, _)| (*step).to_owned()).collect()
    }
}

fn is_node(host: &Host) -> bool {
    host.has_role(Role::ControlPlane) || host.has_role(Role::Worker)
}

fn unfinished_refusal(journal: &Journal) -> Failure {
    let hosts = out_of_service(journal);
    let detail =
        if hosts.is_empty() { String::new() } else { format!(", with {} out of service", hosts.join(", ")) };
    let reason = format!("the roll `{}` of {} is unfinished{detail}", journal.name, journal.started_at);
    Refusal::new("unfinished", reason)
        .with_hint("run it again to finish it, or end it with `node-roll abort`")
        .into()
}

/// Lets the roll go on without a worker that could not be reached, and so was not touched.
fn skip_dead_worker<'a>(host: &'a Host, result: Result, unreachable: &mut Vec<&'a str>) -> Result {
    match result {
        Err(failure) if failure.code == UNREACHABLE && !is_replica(host) && failure.is_from(&host.name) => {
            cli::warn(failure.message);
            unreachable.push(&host.name);
            Ok(())
        }
        result => result,
    }
}

/// Returns the first failure, and prints the others.
fn first_failure(results: Vec<Result>) -> Result {
    let mut failures = results.into_iter().filter_map(Result::err);
    let first = failures.next();
    for failure in failures {
        cli::warn(failure.message);
    }
    first.map_or(Ok(()), Err)
}

fn conclude(unreachable: &[&str]) -> Result<Answer> {
    if unreachable.is_empty() {
        return Ok(Answer::Yes);
    }
    let message = format!("skipped, since they do not answer: {}", unreachable.join(", "));
    Err(Failure::unavailable(UNREACHABLE, message)
        .or_hint("when they are back, run again with --select name=HOST"))
}
