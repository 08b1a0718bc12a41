//! The `plan`, `apply` and `undo` subcommands, and the removal steps.

use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, StepReporter};
use etcd::Code;
use fault::{Fault, FaultKind};
use kubernetes::{Node, ObjectMeta};
use maintenance::drain::{self, Removal, Round};
use maintenance::{Refusal, quorum};
use process::StopSignal;
use records::{Action, Change};

use crate::cluster::{ClusterClient, ClusterState};
use crate::journal::{Journal, JournalStore, Member, State, Step};
use crate::{ReplaceArgs, guard, next_steps, power, volumes};

/// Delay between two polls of the pods or the node.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for a single request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for Kubernetes to start detaching the volumes of a dead node.
const DETACH_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks that the cluster can lose the node, and that no pod which is deleted by force still runs.
fn check(
    options: &ReplaceArgs,
    client: &ClusterClient,
    state: &ClusterState,
    journal: &Journal,
) -> Result<(), Refusal> {
    guard::check_removal(
        state,
        client.platform,
        client.host,
        &client.api_host,
        journal.member.as_ref(),
        options.force,
    )?;

    if options.force && journal_node(state, journal).is_some_and(Node::is_unreachable) {
        power::check(options, client.host)?;
    }
    Ok(())
}

/// Prints the changes that remain to be made.
pub(crate) fn plan(
    options: &ReplaceArgs,
    client: &ClusterClient,
    journal: Option<Journal>,
    out: &mut Out,
) -> cli::Result {
    let state = match client
        .fetch_state(Instant::now() + REQUEST_TIMEOUT.min(options.run_timeout(client.platform)))?
    {
        Ok(state) => state,
        Err(refusal) => return report_refusal(&refusal, "guard", &mut StepReporter::new(out)),
    };
    let journal = match resume_or_create_journal(options, client, &state, journal).and_then(|journal| {
        check(options, client, &state, &journal)?;
        Ok(journal)
    }) {
        Ok(journal) => journal,
        Err(refusal) => return report_refusal(&refusal, "guard", &mut StepReporter::new(out)),
    };

    let mut has_changes = false;
    let is_unfinished = !journal.steps.is_empty();
    let mut emit_change = |target: String, action: Action| {
        has_changes = true;
        out.emit(&change_record(target, action))
    };
    let node_name = &journal.node;

    if let Some(node) = journal_node(&state, &journal) {
        if !node.spec.unschedulable {
            emit_change(format!("node/{node_name}"), Action::Update)?;
        }
        for pod in drain::evictable_pods(&state.pods) {
            emit_change(format!("pod/{}", pod.namespaced_name()), Action::Delete)?;
        }
    }

    if let Some(member) = remaining_member(&state, &journal) {
        emit_change(format!("etcd-member/{}", member.id), Action::Delete)?;
    }

    if let Some(node) = journal_node(&state, &journal) {
        for claim in local_claims(options, client, node)? {
            let target = volumes::claim_target(&claim);
            if volumes::has_backup(client.platform, node, &claim) {
                cli::warn_with_hint(
                    format!(
                        "the pod of {target} will wait for its data, which is on {node_name} and in a backup"
                    ),
                    "cluster-restore-volume then brings it to another node",
                );
            } else if options.delete_local_volumes {
                emit_change(target, Action::Delete)?;
            } else {
                cli::warn_with_hint(
                    format!("the pod of {target} will wait for {node_name}, which has its data"),
                    "--delete-local-volumes lets it start elsewhere, without that data",
                );
            }
        }

        emit_change(format!("node/{node_name}"), Action::Delete)?;
    }

    if is_unfinished && !has_changes {
        cli::verbose("an interrupted run is not finished: apply prints the next steps");
    }
    Ok(Answer::from(!has_changes && !is_unfinished))
}

/// Runs the remaining steps, recording each in the journal.
pub(crate) fn apply(
    options: &ReplaceArgs,
    client: &ClusterClient,
    store: &JournalStore,
    journal: Option<Journal>,
    out: &mut Out,
) -> cli::Result {
    let deadline = Instant::now() + options.run_timeout(client.platform);
    let mut steps = StepReporter::new(out);
    let state = match client.fetch_state(deadline.min(Instant::now() + REQUEST_TIMEOUT))? {
        Ok(state) => state,
        Err(refusal) => return report_refusal(&refusal, "guard", &mut steps),
    };
    let is_resumed = journal.as_ref().is_some_and(|journal| journal.state == State::InProgress);
    let mut journal = match resume_or_create_journal(options, client, &state, journal) {
        Ok(journal) => journal,
        Err(refusal) => return report_refusal(&refusal, "guard", &mut steps),
    };
    if let Err(refusal) = check(options, client, &state, &journal) {
        return report_refusal(&refusal, "guard", &mut steps);
    }

    if !is_resumed && journal.uid.is_none() && journal.member.is_none() {
        cli::verbose(format!("{} is neither a node nor a member of etcd: nothing to do", journal.node));
        return Ok(Answer::Yes);
    }

    steps.done("guard")?;
    store.save(&journal)?;
    let stop_signal = StopSignal::on_signals().unavailable("catching signals")?;
    let mut runner = StepRunner { options, client, steps, stop_signal, deadline };
    for step in Step::ALL {
        if journal.has_ended(step) {
            continue;
        }
        if runner.stop_signal.is_requested() {
            return Err(interrupted_error());
        }

        store.start_step(&mut journal, step)?;
        let outcome = match step {
            Step::Cordon => runner.cordon(&journal),
            Step::Drain => runner.drain(&journal),
            Step::EtcdMember => runner.remove_member(&journal),
            Step::Node => runner.delete_node(&journal),
        };
        match outcome {
            Ok(Ok(())) => {
                store.finish_step(&mut journal, step)?;
                runner.steps.done(step.name())?;
            }
            Ok(Err(refusal)) => return report_refusal(&refusal, step.name(), &mut runner.steps),
            Err(error) => {
                let code = match error.kind() {
                    FaultKind::Invalid => "invalid",
                    FaultKind::Unavailable if Instant::now() + POLL_INTERVAL >= deadline => "timeout",
                    FaultKind::Unavailable => "unavailable",
                };
                runner.steps.failed(step.name(), code)?;
                return Err(match error.hint_text() {
                    Some(_) => error,
                    None => error.hint("run apply again to continue from here"),
                });
            }
        }
    }

    for step in next_steps::steps(client.host, &options.document_path()) {
        runner.steps.out.emit(&step)?;
    }

    journal.state = State::Finished;
    store.save(&journal)?;
    Ok(Answer::Yes)
}

/// Handles a repeated run after a finished replacement: succeeds if the journal is for this cluster.
pub(crate) fn confirm_finished(
    options: &ReplaceArgs,
    client: &ClusterClient,
    journal: &Journal,
    out: &mut Out,
) -> cli::Result {
    let deadline = Instant::now() + REQUEST_TIMEOUT.min(options.run_timeout(client.platform));
    if let Err(refusal) = client.check_same_cluster(journal, &client.cluster_id(deadline)?) {
        return report_refusal(&refusal, "guard", &mut StepReporter::new(out));
    }
    if client.api.get::<Node>(&Node::path(&journal.node), deadline).is_ok() {
        let message =
            format!("{} was replaced before, and a new node of that name is left running", journal.node);
        cli::warn_with_hint(message, "to remove that one too, use --start-over");
    }
    Ok(Answer::Yes)
}

/// Uncordons the node, provided that it and its etcd member still exist.
pub(crate) fn undo(
    options: &ReplaceArgs,
    client: &ClusterClient,
    store: &JournalStore,
    mut journal: Journal,
    out: &mut Out,
) -> cli::Result {
    let deadline = Instant::now() + REQUEST_TIMEOUT.min(options.run_timeout(client.platform));
    let mut steps = StepReporter::new(out);
    if journal.cluster.is_some()
        && let Err(refusal) = client.check_same_cluster(&journal, &client.cluster_id(deadline)?)
    {
        return report_refusal(&refusal, "undo", &mut steps);
    }
    if journal.state == State::Undone {
        return Ok(Answer::Yes);
    }

    // If the removal of the member was started, only etcd knows whether it took effect.
    if journal.has_started(Step::EtcdMember)
        && let Some(member) = &journal.member
        && client.fetch_etcd_state(deadline)?.members.find_by_id(member.numeric_id()).is_none()
    {
        return report_refusal(&cannot_undo(&journal.node), "undo", &mut steps);
    }

    let node = fetch_journal_node(client, &journal, deadline)?;
    if journal.uid.is_some() && node.is_none() {
        return report_refusal(&cannot_undo(&journal.node), "undo", &mut steps);
    }
    if let Some(node) = &node {
        volumes::set_out_of_service(&client.api, node, false, deadline)
            .context("removing the node's taint")?;
    }

    if journal.cordoned && node.is_some_and(|node| node.spec.unschedulable) {
        set_schedulable(client, &journal, true, deadline)?;
        steps.out.emit(&change_record(format!("node/{}", journal.node), Action::Update))?;
    }

    journal.state = State::Undone;
    store.save(&journal)?;
    steps.done("undo")?;
    Ok(Answer::Yes)
}

/// Builds the refusal to undo after the node has left the cluster.
pub(crate) fn cannot_undo(node: &str) -> Refusal {
    let reason = format!("{node} has left the cluster: this cannot be undone");
    Refusal { code: "guard", reason, hint: None }
}

/// Reports a refusal as a failed step record and a warning, and returns status 1.
pub(crate) fn report_refusal(refusal: &Refusal, step: &str, steps: &mut StepReporter) -> cli::Result {
    let prefix = if step == "undo" { "undoing" } else { "refused" };
    let message = format!("{prefix}: {}", refusal.reason);
    steps.failed(step, refusal.code)?;
    match refusal.hint {
        Some(hint) => cli::warn_with_hint(message, hint),
        None => cli::warn(message),
    }
    Ok(Answer::No)
}

/// Returns the unfinished journal after validating it against the cluster, or else a new one.
fn resume_or_create_journal(
    options: &ReplaceArgs,
    client: &ClusterClient,
    state: &ClusterState,
    stored_journal: Option<Journal>,
) -> Result<Journal, Refusal> {
    if let Some(mut journal) = stored_journal.filter(|journal| journal.state == State::InProgress) {
        client.check_same_cluster(&journal, &state.cluster_id)?;
        if let Some((etcd, member)) = state.etcd.as_ref().zip(journal.member.as_ref())
            && format!("{:x}", etcd.members.cluster_id) != member.cluster
        {
            let reason = format!(
                "the journal is about etcd {}, this one is {:x}",
                member.cluster, etcd.members.cluster_id
            );
            return Err(Refusal { code: "guard", reason, hint: None });
        }

        match (journal_node(state, &journal), &state.node) {
            // The node may have been uncordoned, and received pods, since the run was interrupted.
            (Some(node), _) => {
                if !node.spec.unschedulable {
                    journal.reopen(Step::Cordon);
                    journal.cordoned = true;
                }
                if !node.spec.unschedulable || drain::evictable_pods(&state.pods).next().is_some() {
                    journal.reopen(Step::Drain);
                }
            }
            // Before the last step, a new node of the same name cannot be the result of this replacement.
            (None, Some(other_node)) if !journal.has_started(Step::Node) => {
                let reason = format!("the journal is about another node named {}", other_node.metadata.name);
                return Err(guard::other_target_refusal(reason));
            }
            _ => {}
        }

        return Ok(journal);
    }

    let member = match &state.etcd {
        None => None,
        Some(etcd) => quorum::find_member(etcd, client.platform, client.host, options.peer_url.as_deref())?
            .map(|member| Member {
                id: format!("{:x}", member.id),
                cluster: format!("{:x}", etcd.members.cluster_id),
                peer_urls: member.peer_urls.clone(),
            }),
    };

    Ok(Journal {
        node: state.node.as_ref().map_or(&client.host.name, |node| &node.metadata.name).clone(),
        cluster: Some(state.cluster_id.clone()),
        uid: state.node.as_ref().map(|node| node.metadata.uid.clone()),
        cordoned: state.node.as_ref().is_some_and(|node| !node.spec.unschedulable),
        member,
        steps: Vec::new(),
        state: State::InProgress,
    })
}

/// Returns the node if it has the journal's uid, and so is not a successor with the same name.
fn journal_node<'a>(state: &'a ClusterState, journal: &Journal) -> Option<&'a Node> {
    state.node.as_ref().filter(|node| journal.uid.as_ref() == Some(&node.metadata.uid))
}

fn remaining_member<'a>(state: &ClusterState, journal: &'a Journal) -> Option<&'a Member> {
    let member = journal.member.as_ref()?;
    state.etcd.as_ref()?.members.find_by_id(member.numeric_id())?;
    Some(member)
}

/// Fetches the journal's node; `None` if it is deleted or has been replaced by one with another uid.
fn fetch_journal_node(
    client: &ClusterClient,
    journal: &Journal,
    deadline: Instant,
) -> cli::Result<Option<Node>> {
    match client.api.get::<Node>(&Node::path(&journal.node), deadline) {
        Ok(node) => Ok(Some(node).filter(|node| journal.uid.as_ref() == Some(&node.metadata.uid))),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error).context(format!("asking for node {}", journal.node)),
    }
}

/// Cordons or uncordons the journal's node, but never a successor.
fn set_schedulable(
    client: &ClusterClient,
    journal: &Journal,
    is_schedulable: bool,
    deadline: Instant,
) -> cli::Result<()> {
    drain::set_schedulable(&client.api, &journal.node, journal.uid.as_deref(), is_schedulable, deadline)
        .context(format!("changing node {}", journal.node))
}

/// Lists the node's local claims. The permission for that is needed only to delete them.
fn local_claims(options: &ReplaceArgs, client: &ClusterClient, node: &Node) -> cli::Result<Vec<ObjectMeta>> {
    match volumes::local_claims(&client.api, node, Instant::now() + REQUEST_TIMEOUT) {
        Err(error) if !options.delete_local_volumes => {
            cli::warn(format!("local volumes were not checked: {error}"));
            Ok(Vec::new())
        }
        claims => claims.context("listing the volumes"),
    }
}

fn change_record(target: String, action: Action) -> Change {
    Change { target, path: None, action, before_sha256: None, after_sha256: None, diff: None }
}

fn interrupted_error() -> Error {
    Error::unavailable("replacing", "interrupted").hint("run apply again to continue from here")
}

/// The result of a step. The outer error is a failure, the inner one a refusal.
type StepResult = cli::Result<Result<(), Refusal>>;

/// Executes the removal steps until `deadline` or a signal.
struct StepRunner<'a> {
    options: &'a ReplaceArgs,
    client: &'a ClusterClient<'a>,
    steps: StepReporter<'a>,
    stop_signal: StopSignal,
    deadline: Instant,
}

impl StepRunner<'_> {
    fn request_deadline(&self) -> Instant {
        self.deadline.min(Instant::now() + REQUEST_TIMEOUT)
    }

    fn emit_change(&mut self, target: String, action: Action) -> cli::Result<()> {
        self.steps.out.emit(&change_record(target, action))
    }

    fn cordon(&mut self, journal: &Journal) -> StepResult {
        let node = fetch_journal_node(self.client, journal, self.request_deadline())?;
        if node.is_some_and(|node| !node.spec.unschedulable) {
            set_schedulable(self.client, journal, false, self.request_deadline())?;
            self.emit_change(format!("node/{}", journal.node), Action::Update)?;
        }
        Ok(Ok(()))
    }

    fn drain(&mut self, journal: &Journal) -> StepResult {
        let Some(node) = fetch_journal_node(self.client, journal, self.request_deadline())? else {
            return Ok(Ok(()));
        };

        let policy = &self.client.platform.maintenance.drain;
        let (removal, selector) = if self.options.force && node.is_unreachable() {
            (Removal::ForceDelete, None)
        } else {
            let grace_period_secs = self.options.grace.or(policy.grace_period_s);
            (Removal::Evict { grace_period_secs }, policy.pod_selector.as_deref())
        };

        let deadline = self.deadline.min(Instant::now() + self.options.drain_timeout(self.client.platform));
        let context = format!("draining {}", journal.node);
        let mut reported_uids: Vec<String> = Vec::new();
        let mut last_round = Round::default();

        loop {
            let result = drain::remove_pods(&self.client.api, &journal.node, selector, removal, || {
                self.request_deadline()
            });
            let is_late = Instant::now() + POLL_INTERVAL >= deadline;
            let round = match result {
                // Retry, so that a restarting API server does not abort the drain.
                Err(error) if error.kind() == FaultKind::Unavailable && !is_late => {
                    self.wait()?;
                    continue;
                }
                round => round.context(&context)?,
            };

            if round.remaining.is_empty() {
                return Ok(Ok(()));
            }
            for (uid, name) in &round.removed {
                if !reported_uids.contains(uid) {
                    reported_uids.push(uid.clone());
                    self.emit_change(format!("pod/{name}"), Action::Delete)?;
                }
            }

            if round.blocker != last_round.blocker
                && let Some(blocker) = &round.blocker
            {
                cli::verbose(format!("{context}: {blocker}"));
            }

            last_round = Round { blocker: round.blocker.or(last_round.blocker), ..round };
            if is_late {
                self.deadline = deadline;
                return Err(Error::unavailable(context, last_round.timeout_reason()));
            }
            self.wait()?;
        }
    }

    fn wait(&self) -> cli::Result<()> {
        if self.stop_signal.sleep(POLL_INTERVAL) { Err(interrupted_error()) } else { Ok(()) }
    }

    fn remove_member(&mut self, journal: &Journal) -> StepResult {
        let Some(member) = &journal.member else { return Ok(Ok(())) };
        let member_id = member.numeric_id();
        let context = format!("removing etcd's member {}", member.id);
        let etcd = self.client.fetch_etcd_state(self.request_deadline())?;
        if etcd.members.find_by_id(member_id).is_none() {
            return Ok(Ok(()));
        }

        // Check the quorum again: members may have failed during the drain.
        if let Err(refusal) = quorum::check_quorum_without(&etcd, member_id) {
            return Ok(Err(refusal));
        }

        let other_members = etcd.urls.iter().filter(|(other_id, _)| *other_id != member_id);
        let mut failure = None;
        for (_, url) in other_members {
            match self.client.etcd_client(url)?.member_remove(member_id, self.request_deadline()) {
                Ok(_) => {
                    self.emit_change(format!("etcd-member/{}", member.id), Action::Delete)?;
                    return Ok(Ok(()));
                }
                Err(error) => failure = Some(error),
            }

            // The member may have been removed even though the request failed.
            if self.client.fetch_etcd_state(self.request_deadline())?.members.find_by_id(member_id).is_none()
            {
                self.emit_change(format!("etcd-member/{}", member.id), Action::Delete)?;
                return Ok(Ok(()));
            }
        }

        match failure {
            Some(etcd::Error::Denied { code: Code::Precondition, message }) => {
                let hint = Some("bring a member back first; etcd-check shows what is wrong with each");
                Ok(Err(Refusal { code: "quorum", reason: format!("etcd refuses: {message}"), hint }))
            }
            Some(error) => Err(error).context(context),
            None => Err(Error::unavailable(context, "no other member is alive")),
        }
    }

    /// The taint has an effect only while the node exists.
    fn detach_volumes(&mut self, node: &Node) -> cli::Result<()> {
        let api = &self.client.api;
        let name = &node.metadata.name;
        let context = format!("detaching the volumes of {name}");
        if !volumes::has_attachments(api, name, self.request_deadline()).context(&context)? {
            return Ok(());
        }

        volumes::set_out_of_service(api, node, true, self.request_deadline()).context(&context)?;
        let started_at = Instant::now();
        while volumes::has_attachments(api, name, self.request_deadline()).context(&context)? {
            if started_at.elapsed() > DETACH_TIMEOUT {
                return Err(Error::unavailable(context, "some are still attached"));
            }
            self.wait()?;
        }
        Ok(())
    }

    fn release_volumes(&mut self, node: &Node) -> cli::Result<()> {
        if self.options.force && node.is_unreachable() {
            match self.detach_volumes(node) {
                Err(error) if !self.stop_signal.is_requested() => {
                    cli::warn_with_hint(error.to_string(), "see `kubectl get volumeattachments`");
                }
                result => result?,
            }
        }

        let (backed_up, others): (Vec<_>, Vec<_>) = local_claims(self.options, self.client, node)?
            .into_iter()
            .partition(|claim| volumes::has_backup(self.client.platform, node, claim));
        if !backed_up.is_empty() {
            let document = self.options.document_path();
            self.steps.out.emit(&volumes::restore_step(&backed_up, &node.metadata.name, &document))?;
        }

        for claim in others {
            let target = volumes::claim_target(&claim);
            if !self.options.delete_local_volumes {
                self.steps.out.emit(&volumes::next_step(&claim, &node.metadata.name))?;
            } else if volumes::delete_claim(&self.client.api, &claim, self.request_deadline())
                .context(format!("deleting {target}"))?
            {
                self.emit_change(target, Action::Delete)?;
            }
        }

        Ok(())
    }

    fn delete_node(&mut self, journal: &Journal) -> StepResult {
        let Some(uid) = &journal.uid else { return Ok(Ok(())) };
        if let Some(node) = fetch_journal_node(self.client, journal, self.request_deadline())? {
            self.release_volumes(&node)?;
        }

        match self.client.api.delete(&Node::path(&journal.node), uid, None, self.request_deadline()) {
            Ok(()) => self.emit_change(format!("node/{}", journal.node), Action::Delete)?,
            Err(error) if error.is_not_found() => {}
            Err(error) if error.code() == "conflict" => {
                cli::warn(format!("another node named {} has joined since: not removed", journal.node));
            }
            Err(error) => return Err(error).context(format!("deleting node {}", journal.node)),
        }

        // A finalizer keeps the node after its deletion was accepted.
        while fetch_journal_node(self.client, journal, self.request_deadline())?.is_some() {
            if Instant::now() + POLL_INTERVAL >= self.deadline {
                let reason = "time limit reached, and the node still exists: check its finalizers";
                return Err(Error::unavailable(format!("deleting node {}", journal.node), reason));
            }
            self.wait()?;
        }
        Ok(Ok(()))
    }
}
