//! Runs check, plan, apply and undo against a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cli::{Answer, Context, Error, Out, StepReporter};
use fault::FaultKind;
use kafka::{Admin, Cluster, Connection, NewTopic};
use pipeline::Pipeline;
use records::{Finding, Rule, Severity, Status};

use crate::ledger::{self, Ledger, Writer};
use crate::ownership::{self, Claims};
use crate::plan::{self, Allowed, Known, Move, Plan, Refusal, Shape};
use crate::{Job, look};

const TOOL: &str = env!("CARGO_PKG_NAME");
const IMPOSSIBLE: Rule =
    Rule::new(TOOL, "made", Severity::High, "it differs from the document and cannot be changed");
const INEFFECTIVE: Rule =
    Rule::new(TOOL, "in-effect", Severity::High, "the brokers accepted the change, but it is not in effect")
        .fix("plan shows the difference");
const LEFT_OVER: Rule = Rule::new(TOOL, "left-over", Severity::Low, "no longer in the document")
    .fix("kafka-topics apply --prune");

/// Brokers learn of a change one after the other.
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(15);
const READ_BACK_PAUSE: Duration = Duration::from_millis(100);

type Wanted = BTreeMap<String, Shape>;

/// A cluster, and the pipeline whose topics it has.
pub(crate) struct Site {
    pipeline: Pipeline,
    connection: Connection,
    cluster: Cluster,
    admin: Admin,
    deadline: Option<Instant>,
}

impl Site {
    pub(crate) fn open(job: &Job) -> cli::Result<Self> {
        let pipeline = job.pipeline.parse_document(pipeline::parse)?;
        let connection = job.brokers.connection(pipeline.kafka.as_ref())?;
        let cluster = connection.cluster_uncommitted().context("connecting")?;
        let admin = connection.admin().context("connecting")?;
        Ok(Self { pipeline, connection, cluster, admin, deadline: job.brokers.deadline() })
    }

    fn ledger(&self) -> cli::Result<Ledger> {
        Ledger::read(&self.connection, &self.cluster, &self.pipeline.name)
    }

    fn writer(&self) -> cli::Result<Writer<'_>> {
        Writer::open(&self.connection, &self.cluster, &self.admin, &self.pipeline.name)
    }

    /// Reads the topics that are wanted or claimed, and drops the claims on those that were recreated.
    fn observe(&self, ledger: &Ledger, claims: &Claims) -> cli::Result<(Wanted, Known)> {
        let brokers = self.cluster.broker_count().context("asking for the brokers")?;
        let mut wanted = look::wanted(&self.pipeline);
        let journaled = ledger.last.iter().flat_map(|last| &last.moves).map(|update| &update.topic);
        let names: BTreeSet<_> = wanted.keys().chain(claims.keys()).chain(journaled).collect();
        let found = look::look(&self.cluster, &self.admin, names)?;
        for (name, shape) in wanted.iter_mut().filter(|(name, _)| !self.pipeline.topics.contains_key(*name)) {
            if let Some(found) = found.get(name) {
                (shape.partitions, shape.replicas) = (found.shape.partitions, found.shape.replicas);
            }
        }
        let owned = ownership::settle(claims, &found, &wanted);
        let others = found.iter().map(|(name, topic)| (name.clone(), ledger.others(name, topic))).collect();
        Ok((wanted, Known { found, owned, others, brokers }))
    }

    /// Observes until `pending` finds no change left, or the time is up; returns what is left then.
    fn read_back(
        &self,
        ledger: &Ledger,
        claims: &Claims,
        pending: impl Fn(&Wanted, &Known) -> Vec<Move>,
    ) -> cli::Result<(Known, Vec<Finding>)> {
        let until = Instant::now() + READ_BACK_TIMEOUT;
        let until = self.deadline.map_or(until, |deadline| deadline.min(until));
        loop {
            let (wanted, known) = self.observe(ledger, claims)?;
            let moves = pending(&wanted, &known);
            if moves.is_empty() || Instant::now() > until {
                return Ok((
                    known,
                    moves.iter().map(|update| INEFFECTIVE.pass_if(&update.topic, false)).collect(),
                ));
            }
            std::thread::sleep(READ_BACK_PAUSE);
        }
    }

    pub(crate) fn check(&self, out: &mut Out) -> cli::Result {
        let ledger = self.ledger()?;
        let (wanted, known) = self.observe(&ledger, &ledger.claims())?;
        out.emit_findings(plan::findings(&wanted, &known, &plan::plan(&wanted, &known, Allowed::default())))
    }

    pub(crate) fn plan(&self, allowed: Allowed, out: &mut Out) -> cli::Result {
        let ledger = self.ledger()?;
        let (wanted, mut known) = self.observe(&ledger, &ledger.claims())?;
        if allowed.adopt {
            known.adopt(&wanted);
        }
        let plan = plan::plan(&wanted, &known, allowed);
        plan.moves.iter().try_for_each(|update| out.emit(&update.record()))?;
        refused("planning", &plan.refusals, out)?;
        out.emit_findings(left_over(&plan, allowed))?;
        Ok(Answer::from(plan.moves.is_empty() && plan.refusals.is_empty()))
    }

    pub(crate) fn apply(&self, allowed: Allowed, out: &mut Out) -> cli::Result {
        let mut ledger = self.ledger()?;
        let (wanted, mut known) = self.observe(&ledger, &ledger.claims())?;
        let adopted = if allowed.adopt { known.adopt(&wanted) } else { Vec::new() };
        let plan = plan::plan(&wanted, &known, allowed);
        if refused("applying", &plan.refusals, out)? == Answer::No {
            return Ok(Answer::No);
        }
        // Another pipeline must not prune a topic that this one uses.
        for (name, others) in &known.others {
            if wanted.contains_key(name) && !others.is_empty() {
                known.owned.entry(name.clone()).or_default().id.clone_from(&known.found[name].id);
            }
        }
        let unfinished = ledger.last.clone().filter(|last| !last.done);
        if known.owned != ledger.owned || !adopted.is_empty() {
            self.writer()?.claim(&ledger.owned, &known.owned, &adopted)?;
            ledger = self.ledger()?;
        }
        if !plan.moves.is_empty() || unfinished.is_some() {
            let (writer, cluster_id) = (self.writer()?, self.admin.cluster_id());
            let resumed = unfinished.filter(|last| last.is_for(cluster_id.as_deref()));
            let mut apply = ledger::merge(resumed, plan.moves.clone(), now_ms());
            apply.cluster_id = cluster_id;
            writer.journal(Some(&apply))?;
            self.execute(&plan.moves, out)?;
            let mut claims = known.owned;
            ownership::add_pending(&mut claims, &plan.moves);
            let (now, ineffective) =
                self.read_back(&ledger, &claims, |wanted, known| plan::plan(wanted, known, allowed).moves)?;
            if !ineffective.is_empty() {
                return out.emit_findings(ineffective);
            }
            writer.claim(&ledger.owned, &now.owned, &[])?;
            apply.done = true;
            writer.journal(Some(&apply))?;
        }
        out.emit_findings(left_over(&plan, allowed))
    }

    pub(crate) fn undo(&self, out: &mut Out) -> cli::Result {
        let ledger = self.ledger()?;
        let last = ledger.last.as_ref().ok_or_else(ledger::nothing)?;
        if !last.is_for(self.admin.cluster_id().as_deref()) {
            let recorded = last.cluster_id.as_deref().unwrap_or_default();
            let why = format!(
                "undoing: the last apply changed cluster {recorded}; this one has a copy of its journal"
            );
            cli::warn_with_hint(why, "give undo the same brokers as apply");
            StepReporter::new(out).failed("undo", "other-target")?;
            return Ok(Answer::No);
        }
        let mut claims = ledger.claims();
        let (_, known) = self.observe(&ledger, &claims)?;
        // A topic that was deleted and created again is not the one that the apply changed.
        let is_recreated = |topic: &String| {
            claims.get(topic).zip(known.found.get(topic)).is_some_and(|(owned, found)| !owned.is_for(found))
        };
        let (recreated, moves): (Vec<_>, Vec<_>) =
            last.moves.iter().cloned().partition(|update| is_recreated(&update.topic));
        let mut plan = plan::back(&moves, &known.found);
        plan.refuse_conflicts(&known);
        for update in recreated {
            plan.refuse(
                &update.topic,
                "changed_since",
                "it was deleted and created again",
                "change it by hand",
                None,
            );
        }
        let writer = self.writer()?;
        // Settling drops the claims on what is reverted; those on what comes back are added first.
        for update in &plan.moves {
            if let Some(restored) = &update.owned_after {
                let owned = claims.entry(update.topic.clone()).or_default();
                owned.add(restored);
                if update.before.is_none() {
                    owned.id = None;
                }
            }
        }
        writer.claim(&ledger.owned, &claims, &[])?;
        self.execute(&plan.moves, out)?;
        let is_reverted = |topic: &String| plan.moves.iter().any(|update| update.topic == *topic);
        let (mut now, ineffective) = self.read_back(&ledger, &claims, |_, known| {
            plan::back(&moves, &known.found)
                .moves
                .into_iter()
                .filter(|update| is_reverted(&update.topic))
                .collect()
        })?;
        let answer = refused("undoing", &plan.refusals, out)?;
        if !ineffective.is_empty() {
            return out.emit_findings(ineffective);
        }
        // A value that the apply had overwritten belongs to its author again.
        for update in &plan.moves {
            if let Some(owned) = now.owned.get_mut(&update.topic) {
                owned
                    .config
                    .retain(|name| update.owned_after.as_ref().is_some_and(|old| old.config.contains(name)));
            }
        }
        writer.claim(&claims, &now.owned, &[])?;
        writer.journal(None)?;
        Ok(answer)
    }

    fn execute(&self, moves: &[Move], out: &mut Out) -> cli::Result<()> {
        for update in moves {
            self.make(update)?;
            out.emit(&update.record())?;
            out.flush()?;
        }
        Ok(())
    }

    /// Makes one change. One that is made already is none.
    fn make(&self, update: &Move) -> cli::Result<()> {
        let (name, doing) = (&update.topic, format!("changing topic {}", update.topic));
        if self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
            return Err(Error::unavailable(doing, "deadline: --timeout reached"));
        }
        match (&update.before, &update.after) {
            (None, Some(shape)) => {
                let new = NewTopic {
                    name: name.clone(),
                    partitions: shape.partitions,
                    replicas: shape.replicas,
                    config: shape.config.clone(),
                };
                match self.admin.create(&new) {
                    Err(kafka::Error::TopicExists(_)) => Ok(()),
                    made => made.context(doing),
                }
            }
            (_, None) => match self.admin.delete(&[name]) {
                Err(kafka::Error::NoSuchTopic(_)) => Ok(()),
                gone => gone.context(doing),
            },
            (Some(before), Some(after)) => {
                if after.partitions > before.partitions {
                    self.admin.add_partitions(name, after.partitions).context(&doing)?;
                }
                let settings = update.settings();
                if settings.is_empty() { Ok(()) } else { self.admin.alter(name, &settings).context(doing) }
            }
        }
    }
}

/// Reports refusals; fails if more brokers would resolve one.
fn refused(doing: &str, refusals: &[Refusal], out: &mut Out) -> cli::Result {
    for refusal in refusals {
        cli::warn_with_hint(format!("topic {}: {}", refusal.topic, refusal.why), &refusal.fix);
        StepReporter::new(out).failed(&format!("{doing} {}", refusal.topic), refusal.word)?;
        if refusal.kind == Some(FaultKind::Invalid) {
            out.emit(IMPOSSIBLE.pass_if(&refusal.topic, false).with_current(&refusal.why).fix(&refusal.fix))?;
        }
    }
    let count = |kind| refusals.iter().filter(|refusal| refusal.kind == Some(kind)).count();
    match (count(FaultKind::Invalid), count(FaultKind::Unavailable)) {
        (0, count @ 1..) => Err(Error::unavailable(
            doing,
            format!("{count} topics cannot be changed to what the document says"),
        )),
        _ => Ok(Answer::from(refusals.is_empty())),
    }
}

fn left_over(plan: &Plan, allowed: Allowed) -> impl Iterator<Item = Finding> {
    let kept = plan.left_over.iter().filter(move |_| !allowed.prunes());
    kept.map(|topic| LEFT_OVER.finding(topic, Status::Warn))
}

fn now_ms() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis())
}
