//! The part of plan, check and apply that concerns the whole document: its edits, its record and its leftovers.

use cli::{Error, Out};
use kafka::{Admin, Cluster, Connection};
use lake_options::Access;
use pipeline::Pipeline;
use records::{Action, Change, Finding, Rule, Severity, Status};

use crate::applied::{self, Applied, Remains};
use crate::captured::Captured;
use crate::left_overs::{self, LeftOver, Remover};
use crate::{edits, queries};

const RECORD: Rule = Rule::new(
    env!("CARGO_PKG_NAME"),
    "recorded",
    Severity::Low,
    "this document is not the applied one, so the plan of the next edit would be wrong",
)
.fix("kafka-topics apply");

/// Drops the logins to former databases once no step is left over. They are recorded only to drop such a step's slot.
fn forget_unneeded_databases(remains: &mut Vec<Remains>, left_overs: &[LeftOver]) {
    if !left_overs.iter().any(|left_over| matches!(left_over, LeftOver::Step(_))) {
        remains.retain(|it| !matches!(it, Remains::Database { .. }));
    }
}

/// The comparison of a document with the applied one.
pub(crate) struct DocumentPlan<'a> {
    pipeline: &'a Pipeline,
    /// The document's path.
    path: &'a str,
    old: Option<Pipeline>,
    pub(crate) captured: Captured,
    /// The record after an apply.
    pub(crate) desired: Applied,
    left_overs: Vec<LeftOver>,
    /// The edits that only `--adopt` accepts.
    pub(crate) refusals: Vec<Finding>,
    is_recorded: bool,
}

impl<'a> DocumentPlan<'a> {
    pub(crate) fn new(
        pipeline: &'a Pipeline,
        path: &'a str,
        applied: &Applied,
        connection: &Connection,
        cluster: &Cluster,
    ) -> cli::Result<Self> {
        let captured = Captured::read(pipeline, connection)?;
        let old = applied.pipeline()?;
        let refusals = match &old {
            Some(old) => edits::refuse_renames(old, pipeline, cluster)?,
            None => Vec::new(),
        };

        let mut remains = left_overs::remains(pipeline, &captured, applied, connection, cluster)?;
        let left_overs = left_overs::find(pipeline, &captured, &remains, connection, cluster)?;
        forget_unneeded_databases(&mut remains, &left_overs);

        let desired = Applied { document: applied::document_of(pipeline)?, remains };
        let is_recorded = desired.remains == applied.remains
            && applied::has_same_ends(&desired.document, &applied.document);
        Ok(Self { pipeline, path, old, captured, desired, left_overs, refusals, is_recorded })
    }

    /// Returns what the edits do.
    pub(crate) fn effects(&self) -> Vec<Finding> {
        self.old.as_ref().map_or_default(|old| edits::compare(old, self.pipeline, &self.captured))
    }

    /// Returns a failure if an apply has something to record.
    pub(crate) fn unrecorded(&self) -> Option<Finding> {
        if self.is_recorded { None } else { Some(RECORD.finding(&self.pipeline.name, Status::Fail)) }
    }

    pub(crate) fn left_over_findings(&self) -> Vec<Finding> {
        self.left_overs.iter().map(|left_over| left_over.to_finding(self.path)).collect()
    }

    /// Whether the applied document has this query, with the same SQL and inputs.
    pub(crate) fn has_applied(&self, query: &pipeline::Query) -> bool {
        self.old.as_ref().is_some_and(|old| old.queries.contains(query))
    }

    /// Tells the job of each renamed query where its checkpoint is.
    pub(crate) fn hand_over_checkpoints(
        &self,
        connection: &Connection,
        cluster: &Cluster,
    ) -> cli::Result<()> {
        let Some(old) = &self.old else { return Ok(()) };
        for (before, query) in edits::renamed_queries(old, self.pipeline) {
            let Some(step) = old.step(&before.name) else { continue };
            if let Some(checkpoint) = queries::checkpoint(old, &step, cluster)? {
                queries::request(self.pipeline, query, connection, &queries::Task::Continue { checkpoint })?;
            }
        }
        Ok(())
    }

    /// Fails unless each target names a leftover.
    pub(crate) fn check_targets(&self, targets: &[String]) -> cli::Result<()> {
        let mut known: Vec<_> = self.left_overs.iter().map(LeftOver::target).collect();
        known.dedup();
        match targets.iter().find(|target| !known.contains(target)) {
            None => Ok(()),
            Some(target) => {
                Err(Error::invalid("reading --remove", format!("nothing named {target} is left over")).hint(
                    format!(
                        "there are: {}",
                        if known.is_empty() { "none".to_owned() } else { known.join(", ") }
                    ),
                ))
            }
        }
    }

    /// Removes the leftovers with these targets, and takes them out of [`Self::desired`].
    pub(crate) fn remove(
        &mut self,
        targets: &[String],
        connection: &Connection,
        admin: &Admin,
        access: &Access,
        out: &mut Out,
    ) -> cli::Result<()> {
        while let Some(index) =
            self.left_overs.iter().position(|left_over| targets.contains(&left_over.target()))
        {
            let remains = &self.desired.remains;
            let remover = Remover {
                pipeline: self.pipeline,
                captured: &self.captured,
                remains,
                connection,
                admin,
                access,
            };

            remover.remove(&self.left_overs[index])?;

            let removed = self.left_overs.remove(index);
            if let LeftOver::Recorded(removed) = &removed {
                self.desired.remains.retain(|it| it != removed);
            }

            out.emit(&Change {
                target: removed.target(),
                path: None,
                action: Action::Delete,
                before_sha256: None,
                after_sha256: None,
                diff: removed.to_finding(self.path).current.map(|text| format!("-{text}\n")),
            })?;
        }

        forget_unneeded_databases(&mut self.desired.remains, &self.left_overs);
        Ok(())
    }
}
