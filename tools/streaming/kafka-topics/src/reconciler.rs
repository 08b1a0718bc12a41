//! Runs check, plan, apply and undo against a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use capture_stream::{now_ms, spark_report};
use cli::{Answer, Context, Error, Out, StepReporter};
use fault::FaultKind;
use kafka::{Admin, Cluster, Connection, NewTopic};
use lake_options::Access;
use pipeline::{Pipeline, StepKind};
use process::StopSignal;
use records::{Finding, Rule, Severity, Status};

use crate::analysis::Analyst;
use crate::document::DocumentPlan;
use crate::ledger::{self, Ledger, Writer};
use crate::ownership::{self, Claims};
use crate::plan::{self, ClusterState, Permissions, Plan, Refusal, TopicChange, TopicSpec};
use crate::queries::Task;
use crate::{CommonArgs, engines, findings, observe, queries, replication};

const TOOL: &str = env!("CARGO_PKG_NAME");
const IMPOSSIBLE_CHANGE_RULE: Rule =
    Rule::new(TOOL, "made", Severity::High, "it differs from the document and cannot be changed");
const INEFFECTIVE_CHANGE_RULE: Rule =
    Rule::new(TOOL, "in-effect", Severity::High, "the brokers accepted the change, but it is not in effect")
        .fix("plan shows the difference");
const LEFT_OVER_TOPIC_RULE: Rule = Rule::new(TOOL, "left-over", Severity::Low, "no longer in the document")
    .fix("kafka-topics apply --prune");

/// The time to wait for a change to take effect: it reaches the brokers one after the other.
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(15);
const READ_BACK_INTERVAL: Duration = Duration::from_millis(100);

type DesiredTopics = BTreeMap<String, TopicSpec>;

/// Reconciles the topics of one cluster with a pipeline document.
pub(crate) struct Reconciler {
    pub(crate) pipeline: Pipeline,
    /// The document's path.
    pub(crate) path: String,
    pub(crate) connection: Connection,
    pub(crate) cluster: Cluster,
    pub(crate) admin: Admin,
    deadline: Option<Instant>,
}

impl Reconciler {
    pub(crate) fn open(args: &CommonArgs) -> cli::Result<Self> {
        let pipeline = pipeline_options::read(&args.pipeline)?;
        pipeline.spark_errors().iter().for_each(cli::warn);
        let connection = args.brokers.connection(pipeline.kafka.as_ref())?;
        let cluster = connection.cluster_uncommitted().context("connecting")?;
        let admin = connection.admin().context("connecting")?;

        Ok(Self {
            pipeline,
            path: args.pipeline.to_string(),
            connection,
            cluster,
            admin,
            deadline: args.brokers.deadline(),
        })
    }

    fn read_ledger(&self) -> cli::Result<Ledger> {
        Ledger::read(&self.connection, &self.cluster, &self.pipeline.name)
    }

    fn plan_document(&self, ledger: &Ledger) -> cli::Result<DocumentPlan<'_>> {
        DocumentPlan::new(&self.pipeline, &self.path, &ledger.applied, &self.connection, &self.cluster)
    }

    fn open_writer(&self) -> cli::Result<Writer<'_>> {
        Writer::open(&self.connection, &self.cluster, &self.pipeline.name)
    }

    /// Reads the topics that are desired or claimed, and drops the claims on those that were recreated.
    fn observe(&self, ledger: &Ledger, claims: &Claims) -> cli::Result<(DesiredTopics, ClusterState)> {
        let broker_count = self.cluster.broker_count().context("asking for the brokers")?;
        let document_topics = self.pipeline.all_topics();
        let journaled_topics =
            ledger.last_apply.iter().flat_map(|last| &last.changes).map(|change| &change.topic);
        let topic_names: BTreeSet<_> =
            document_topics.keys().chain(claims.keys()).chain(journaled_topics).collect();
        let topics = observe::describe_topics(&self.cluster, &self.admin, topic_names)?;
        let desired_topics = observe::desired_topics(&self.pipeline, &topics, broker_count);
        let valid_claims = ownership::retain_valid(claims, &topics, &desired_topics);
        let other_claims =
            topics.iter().map(|(name, topic)| (name.clone(), ledger.other_claims(name, topic))).collect();
        Ok((desired_topics, ClusterState { topics, claims: valid_claims, other_claims, broker_count }))
    }

    /// Like [`Self::observe`], but also reads the newest messages of topics that name a partitioner.
    fn observe_with_partitioners(
        &self,
        ledger: &Ledger,
        document: &DocumentPlan,
    ) -> cli::Result<(DesiredTopics, ClusterState)> {
        let (desired_topics, mut state) = self.observe(ledger, &ledger.claims())?;
        // A topic that is no longer declared goes back to the capture that writes it.
        let captured = document.captured.live_topics();
        state.claims.retain(|name, _| {
            desired_topics.contains_key(name) || !captured.contains(name.trim_end_matches(".reject"))
        });
        observe::find_partitioner_changes(&self.connection, &self.pipeline, &mut state.topics)?;
        Ok((desired_topics, state))
    }

    /// Polls the cluster until `pending` returns no changes or the timeout expires. Returns the last state,
    /// and a finding for each change that is not in effect.
    fn read_back(
        &self,
        ledger: &Ledger,
        claims: &Claims,
        pending: impl Fn(&DesiredTopics, &ClusterState) -> Vec<TopicChange>,
    ) -> cli::Result<(ClusterState, Vec<Finding>)> {
        let expires_at = Instant::now() + READ_BACK_TIMEOUT;
        let expires_at = self.deadline.map_or(expires_at, |deadline| deadline.min(expires_at));
        loop {
            let (desired_topics, state) = self.observe(ledger, claims)?;
            let changes = pending(&desired_topics, &state);
            if changes.is_empty() || Instant::now() > expires_at {
                return Ok((
                    state,
                    changes
                        .iter()
                        .map(|change| INEFFECTIVE_CHANGE_RULE.pass_if(&change.topic, false))
                        .collect(),
                ));
            }
            std::thread::sleep(READ_BACK_INTERVAL);
        }
    }

    pub(crate) fn check(&self, step: Option<&str>, out: &mut Out) -> cli::Result {
        let ledger = self.read_ledger()?;
        let engines = engines::compare(&self.pipeline, &ledger.engines, &self.cluster)?;
        let engine_findings = engines.refusals.into_iter().chain(engines.unrecorded).chain(engines.edits);
        if let Some(step) = step {
            let Pipeline { sources, windows, .. } = &self.pipeline;
            if !sources.iter().any(|source| source.name == step)
                && !windows.iter().any(|window| window.name == step)
            {
                return Err(Error::invalid("reading --step", format!("no source or window named {step}")));
            }
            return out.emit_findings(engine_findings.filter(|finding| finding.target == step));
        }

        let document = self.plan_document(&ledger)?;
        let (desired_topics, state) = self.observe_with_partitioners(&ledger, &document)?;
        let plan = plan::plan(&desired_topics, &state, Permissions::default());
        let mut findings = findings::compare(&self.pipeline, &desired_topics, &state, &plan);
        findings.extend(replication::findings(&self.pipeline, &self.cluster, &state.topics)?);

        out.emit_findings(
            findings
                .into_iter()
                .chain(left_over_findings(&plan, Permissions::default()))
                .chain(document.left_over_findings())
                .chain(document.refusals)
                .chain(engine_findings),
        )
    }

    pub(crate) fn rebuild(&self, step: &str) -> cli::Result {
        let query = self.pipeline.queries.iter().find(|query| query.name == step).ok_or_else(|| {
            Error::invalid("reading --step", format!("no query named {step}"))
                .hint("a window needs a new name and a new topic; db-capture resnapshot reads a table again")
        })?;
        queries::check_rebuild(&self.pipeline, query, &self.cluster)?;
        queries::request(&self.pipeline, query, &self.connection, &Task::Rebuild)?;

        let mut engines = self.read_ledger()?.engines;
        engines.queries.extend(queries::definitions(&self.pipeline).remove_entry(step));
        self.open_writer()?.write_engines(&engines)?;
        cli::info("requested; the job does it once it runs with this document, if that is within a week");
        Ok(Answer::Yes)
    }

    pub(crate) fn plan(
        &self,
        permissions: Permissions,
        stop: &Arc<StopSignal>,
        out: &mut Out,
    ) -> cli::Result {
        let ledger = self.read_ledger()?;
        let document = self.plan_document(&ledger)?;
        let (desired_topics, mut state) = self.observe_with_partitioners(&ledger, &document)?;
        if permissions.adopt {
            state.adopt(&desired_topics);
        }

        let plan = plan::plan(&desired_topics, &state, permissions);
        for change in &plan.changes {
            out.emit(&change.to_record())?;
        }

        report_refusals("planning", &plan.refusals, out)?;
        out.emit_findings(left_over_findings(&plan, permissions))?;
        let engines = engines::compare(&self.pipeline, &ledger.engines, &self.cluster)?;
        out.emit_findings(&engines.edits)?;
        out.emit_findings(replication::findings(&self.pipeline, &self.cluster, &state.topics)?)?;
        out.emit_findings(document.effects())?;
        out.emit_findings(document.left_over_findings())?;

        let mut failures = engines.refusals;
        failures.extend(self.analyse_queries(&document, stop)?);
        failures.extend(document.refusals.iter().cloned());
        if plan.changes.is_empty() {
            failures.extend(engines.unrecorded);
            failures.extend(document.unrecorded());
        }

        let is_current = out.emit_findings(failures)? == Answer::Yes;
        Ok(Answer::from(plan.changes.is_empty() && plan.refusals.is_empty() && is_current))
    }

    fn analyse_queries(&self, document: &DocumentPlan, stop: &Arc<StopSignal>) -> cli::Result<Vec<Finding>> {
        let mut analyst = Analyst::new(&self.pipeline, stop);
        let mut findings = Vec::new();
        for step in self.pipeline.steps() {
            let StepKind::Query(query) = step.kind else { continue };
            if !document.has_applied(query)
                || spark_report(&self.pipeline, &step, &self.cluster)?.last_commit.is_none()
            {
                findings.push(analyst.finding(query)?);
            }
        }

        Ok(findings)
    }

    /// Applies the document, and then removes the leftovers that have these `targets`.
    pub(crate) fn apply(
        &self,
        permissions: Permissions,
        targets: &[String],
        access: &Access,
        out: &mut Out,
    ) -> cli::Result {
        let ledger = self.read_ledger()?;
        let mut document = self.plan_document(&ledger)?;
        document.check_targets(targets)?;

        let mut recorded = ledger.applied.clone();
        if self.apply_topics(ledger, &document, permissions, out)? == Answer::No {
            return Ok(Answer::No);
        }

        out.emit_findings(document.effects())?;
        document.hand_over_checkpoints(&self.connection, &self.cluster)?;
        if document.desired != recorded {
            self.open_writer()?.write_applied(&document.desired)?;
            recorded = document.desired.clone();
        }

        document.remove(targets, &self.connection, &self.admin, access, out)?;
        if document.desired != recorded {
            self.open_writer()?.write_applied(&document.desired)?;
        }
        out.emit_findings(document.left_over_findings())
    }

    /// Changes the topics, unless anything is refused. The journal is written before the changes, and marked as done
    /// only once they are in effect, so that the next apply or an undo finds those of a killed run.
    fn apply_topics(
        &self,
        mut ledger: Ledger,
        document: &DocumentPlan,
        permissions: Permissions,
        out: &mut Out,
    ) -> cli::Result {
        let (desired_topics, mut state) = self.observe_with_partitioners(&ledger, document)?;
        let adopted_claims = if permissions.adopt { state.adopt(&desired_topics) } else { Vec::new() };
        let plan = plan::plan(&desired_topics, &state, permissions);
        let mut engines = engines::compare(&self.pipeline, &ledger.engines, &self.cluster)?;
        if permissions.adopt {
            engines.desired.windows = crate::windows::definitions(&self.pipeline);
            engines.desired.queries = queries::definitions(&self.pipeline);
        } else {
            out.emit_findings(&engines.edits)?;
        }

        let engine_answer = if permissions.adopt {
            Answer::Yes
        } else {
            out.emit_findings(engines.refusals.iter().chain(&document.refusals))?
        };
        if report_refusals("applying", &plan.refusals, out)? == Answer::No || engine_answer == Answer::No {
            return Ok(Answer::No);
        }

        out.emit_findings(replication::findings(&self.pipeline, &self.cluster, &state.topics)?)?;
        if permissions.adopt {
            for query in self.pipeline.queries.iter().filter(|query| state.topics.contains_key(&query.to)) {
                queries::request(&self.pipeline, query, &self.connection, &Task::Adopt)?;
            }
        }

        if engines.desired != ledger.engines {
            self.open_writer()?.write_engines(&engines.desired)?;
        }

        // Another pipeline must not prune a topic that this one uses.
        for (name, others) in &state.other_claims {
            if desired_topics.contains_key(name) && !others.is_empty() {
                state.claims.entry(name.clone()).or_default().id.clone_from(&state.topics[name].id);
            }
        }

        let unfinished_apply = ledger.last_apply.clone().filter(|last| !last.done);
        if state.claims != ledger.stored_claims || !adopted_claims.is_empty() {
            self.open_writer()?.write_claims(&ledger.stored_claims, &state.claims, &adopted_claims)?;
            ledger = self.read_ledger()?;
        }

        if !plan.changes.is_empty() || unfinished_apply.is_some() {
            let writer = self.open_writer()?;
            let cluster_id = self.admin.cluster_id();
            let resumed_apply = unfinished_apply.filter(|last| last.is_for(cluster_id.as_deref()));
            let mut journal = ledger::merge_journal(resumed_apply, plan.changes.clone(), now_ms().into());
            journal.cluster_id = cluster_id;
            writer.write_journal(Some(&journal))?;
            self.execute(&plan.changes, out)?;

            let mut claims = state.claims;
            ownership::add_pending(&mut claims, &plan.changes);
            let (observed_state, ineffective_findings) =
                self.read_back(&ledger, &claims, |desired, state| {
                    plan::plan(desired, state, permissions).changes
                })?;
            if !ineffective_findings.is_empty() {
                return out.emit_findings(ineffective_findings);
            }

            writer.write_claims(&ledger.stored_claims, &observed_state.claims, &[])?;
            journal.finish(&observed_state.topics);
            writer.write_journal(Some(&journal))?;
        }

        out.emit_findings(left_over_findings(&plan, permissions))
    }

    pub(crate) fn undo(&self, out: &mut Out) -> cli::Result {
        let ledger = self.read_ledger()?;
        let last_apply = ledger.last_apply.as_ref().ok_or_else(ledger::nothing_to_undo)?;
        if !last_apply.is_for(self.admin.cluster_id().as_deref()) {
            let recorded_cluster_id = last_apply.cluster_id.as_deref().unwrap_or_default();
            let reason = format!(
                "undoing: the last apply changed cluster {recorded_cluster_id}; this one has a copy of its journal"
            );
            cli::warn_with_hint(reason, "give undo the same brokers as apply");
            StepReporter::new(out).failed("undo", "other-target")?;
            return Ok(Answer::No);
        }

        let mut claims = ledger.claims();
        let (_, state) = self.observe(&ledger, &claims)?;

        // A topic that was deleted and created again is not the one that the apply changed.
        // The journal counts too, because a later apply without changes drops the claim on such a topic.
        let is_recreated = |change: &TopicChange| {
            let mut claims = claims.get(&change.topic).into_iter().chain(&change.owned_after);
            state.topics.get(&change.topic).is_some_and(|current| claims.any(|claim| !claim.is_for(current)))
        };
        let (recreated_changes, changes): (Vec<_>, Vec<_>) =
            last_apply.changes.iter().cloned().partition(is_recreated);
        let mut plan = plan::plan_undo(&changes, &state.topics);
        plan.refuse_conflicts(&state);

        for change in recreated_changes {
            plan.refuse(
                &change.topic,
                "changed_since",
                "it was deleted and created again",
                "change it by hand",
                None,
            );
        }

        let writer = self.open_writer()?;
        // `retain_valid` drops the claims on reverted changes, so first add the claims on restored topics and
        // settings.
        for change in &plan.changes {
            if let Some(restored_claim) = &change.owned_after {
                let claim = claims.entry(change.topic.clone()).or_default();
                claim.merge(restored_claim);
                if change.before.is_none() {
                    claim.id = None;
                }
            }
        }

        writer.write_claims(&ledger.stored_claims, &claims, &[])?;
        self.execute(&plan.changes, out)?;
        let is_reverted = |topic: &String| plan.changes.iter().any(|change| change.topic == *topic);
        let (mut observed_state, ineffective_findings) = self.read_back(&ledger, &claims, |_, state| {
            plan::plan_undo(&changes, &state.topics)
                .changes
                .into_iter()
                .filter(|change| is_reverted(&change.topic))
                .collect()
        })?;

        let answer = report_refusals("undoing", &plan.refusals, out)?;
        if !ineffective_findings.is_empty() {
            return out.emit_findings(ineffective_findings);
        }

        // A value that the apply had overwritten belongs to its author again.
        for change in &plan.changes {
            if let Some(claim) = observed_state.claims.get_mut(&change.topic) {
                claim
                    .config
                    .retain(|name| change.owned_after.as_ref().is_some_and(|old| old.config.contains(name)));
            }
        }

        writer.write_claims(&claims, &observed_state.claims, &[])?;
        writer.write_journal(None)?;
        Ok(answer)
    }

    fn execute(&self, changes: &[TopicChange], out: &mut Out) -> cli::Result<()> {
        for change in changes {
            self.apply_change(change)?;
            out.emit(&change.to_record())?;
            out.flush()?;
        }
        Ok(())
    }

    /// Applies one change. A topic that is already created or deleted is not an error.
    fn apply_change(&self, change: &TopicChange) -> cli::Result<()> {
        let name = &change.topic;
        let context = format!("changing topic {}", change.topic);
        if self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
            return Err(Error::unavailable(context, "deadline: --timeout reached"));
        }

        match (&change.before, &change.after) {
            (None, Some(spec)) => {
                let new_topic = NewTopic {
                    name: name.clone(),
                    partitions: spec.partitions,
                    replicas: spec.replicas,
                    config: spec.config.clone(),
                };
                match self.admin.create_topic(&new_topic) {
                    Err(kafka::Error::TopicExists(_)) => Ok(()),
                    result => result.context(context),
                }
            }
            (_, None) => match self.admin.delete_topics(&[name]) {
                Err(kafka::Error::NoSuchTopic(_)) => Ok(()),
                result => result.context(context),
            },
            (Some(before), Some(after)) => {
                if after.partitions > before.partitions {
                    self.admin.add_partitions(name, after.partitions).context(&context)?;
                }
                let settings = change.changed_settings();
                if settings.is_empty() {
                    Ok(())
                } else {
                    self.admin.alter_topic_config(name, &settings).context(context)
                }
            }
        }
    }
}

/// Reports refusals; fails if more brokers would resolve one.
fn report_refusals(context: &str, refusals: &[Refusal], out: &mut Out) -> cli::Result {
    for refusal in refusals {
        cli::warn_with_hint(format!("topic {}: {}", refusal.topic, refusal.reason), &refusal.fix);
        StepReporter::new(out).failed(&format!("{context} {}", refusal.topic), refusal.code)?;
        if refusal.kind == Some(FaultKind::Invalid) {
            out.emit(
                IMPOSSIBLE_CHANGE_RULE
                    .pass_if(&refusal.topic, false)
                    .with_current(&refusal.reason)
                    .fix(&refusal.fix),
            )?;
        }
    }

    let count_refusals = |kind| refusals.iter().filter(|refusal| refusal.kind == Some(kind)).count();
    match (count_refusals(FaultKind::Invalid), count_refusals(FaultKind::Unavailable)) {
        (0, count @ 1..) => Err(Error::unavailable(
            context,
            format!("{count} topics cannot be changed to what the document says"),
        )),
        _ => Ok(Answer::from(refusals.is_empty())),
    }
}

fn left_over_findings(plan: &Plan, permissions: Permissions) -> impl Iterator<Item = Finding> {
    let unpruned_topics = plan.left_over_topics.iter().filter(move |_| !permissions.should_prune());
    unpruned_topics.map(|topic| LEFT_OVER_TOPIC_RULE.finding(topic, Status::Warn))
}
