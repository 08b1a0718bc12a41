//! What the source knows about a table: its phase, and the facts that outlast phases.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use streaming_records::{Bookmark, KeyRange, SourceColumns};

use crate::{Problem, Verdict};

const NEW_REASON: &str = "it is new";
const STOPPED_REASON: &str = "it was stopped";

/// A table's place in its life. Only the source changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It has appeared after the first run, and none of its rows is published. It may need a person's approval.
    New {
        /// The reason why its snapshot has not started.
        problem: Option<Problem>,
    },
    /// It waits for its turn to be copied.
    NeedsSnapshot {
        /// The reason why its topic does not have its rows.
        reason: String,
    },
    /// Its snapshot is being published. This is stored as such only if the next run can continue it.
    Copying {
        /// The reason for the snapshot.
        reason: String,
        /// What the next run needs to continue.
        partial: Option<Box<PartialSnapshot>>,
        /// The error of the last attempt, until this one has got further.
        problem: Option<Problem>,
    },
    /// Its changes are read from the log.
    Following(Box<Bookmark>),
    /// Its new rows are read by a cursor.
    Polling {
        /// The reason why its copies lack rows or changes all the same.
        problem: Option<Problem>,
    },
    /// Its last snapshot is complete, and only the next one brings changes.
    #[default]
    Copied,
    /// It needs a snapshot that has failed, or that only a person may start.
    Stopped {
        /// The reason why it needs a snapshot.
        reason: String,
        /// The reason why it gets none.
        problem: Problem,
    },
    /// The database does not have it.
    Dropped {
        /// The time at which that was found, in milliseconds since 1970.
        at_ms: u64,
        /// Set if the document names it.
        problem: Option<Problem>,
    },
}

impl Phase {
    /// Returns what a person should know about the table, if anything is wrong.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::New { problem }
            | Self::Copying { problem, .. }
            | Self::Polling { problem }
            | Self::Dropped { problem, .. } => problem.as_ref(),
            Self::Stopped { problem, .. } => Some(problem),
            Self::NeedsSnapshot { .. } | Self::Following(_) | Self::Copied => None,
        }
    }

    /// Returns why the table needs a snapshot, or gets one now.
    pub fn snapshot_reason(&self) -> Option<&str> {
        match self {
            Self::New { .. } => Some(NEW_REASON),
            Self::NeedsSnapshot { reason } | Self::Copying { reason, .. } | Self::Stopped { reason, .. } => {
                Some(reason)
            }
            Self::Following(_) | Self::Polling { .. } | Self::Copied | Self::Dropped { .. } => None,
        }
    }

    /// Returns the table's place in the log, while its changes are read from there.
    pub fn bookmark(&self) -> Option<&Bookmark> {
        if let Self::Following(bookmark) = self { Some(bookmark) } else { None }
    }

    /// Whether the table has appeared after the first run, and was never published.
    pub fn is_new(&self) -> bool {
        matches!(self, Self::New { .. })
    }

    /// Whether the database does not have the table.
    pub fn is_dropped(&self) -> bool {
        matches!(self, Self::Dropped { .. })
    }

    /// Makes the table wait for a snapshot. A problem stays until that has started.
    pub fn require_snapshot(&mut self, reason: &str) {
        if self.is_new() || self.is_dropped() {
            return;
        }

        let reason = reason.to_owned();
        *self = match self {
            Self::Copying { problem: Some(problem), .. } | Self::Stopped { problem, .. } => {
                Self::Stopped { reason, problem: problem.clone() }
            }
            _ => Self::NeedsSnapshot { reason },
        };
    }

    /// Records why the table gets no snapshot.
    pub fn stop(&mut self, new_problem: Problem) {
        if let Self::New { problem } | Self::Dropped { problem, .. } = self {
            *problem = Some(new_problem);
            return;
        }

        let reason = self.snapshot_reason().unwrap_or(STOPPED_REASON).to_owned();
        *self = Self::Stopped { reason, problem: new_problem };
    }

    /// Records that a snapshot has started.
    pub fn start_copying(&mut self, reason: &str) {
        *self = Self::Copying { reason: reason.to_owned(), partial: None, problem: self.problem().cloned() };
    }
}

/// What the source knows about a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TableState {
    /// Its topic; empty until the source has found that to be unused.
    pub topic: String,
    /// The ID of its last complete snapshot; 0 if there is none.
    pub snapshot: u64,
    /// A hash of the document's settings for that snapshot.
    pub settings: String,
    /// The ID of the last request that a snapshot has served.
    pub request: u64,
    /// The columns that were last published, before cleaning.
    pub columns: SourceColumns,
    /// The names of the columns that a person has approved, if the rules hide anything.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub approved_columns: Vec<String>,
    /// A digest of the keys with which its rows were hashed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_keys: Option<String>,
    /// Whether the document no longer selects it, while its topic exists. Its phase is then [`Phase::Dropped`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_left_over: bool,
    /// Its place in its life.
    #[serde(flatten, with = "stored_phase")]
    pub phase: Phase,
    /// A reason, found in the log, why its changes cannot be read from there.
    pub unsupported: Option<String>,
    /// The limits of its copies.
    pub notes: Vec<Problem>,
    /// The number of rows that were rejected since the snapshot started.
    pub rejected: u64,
    /// The answer to the last suspects of each sink's comparison.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub verdicts: BTreeMap<String, Verdict>,
    /// The time from which the rows behind a cursor may be read again, to find edits and deletes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_comparison_ms: Option<u64>,
}

/// The progress of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartialSnapshot {
    /// Its ID.
    pub id: u64,
    /// The ID of the request that it serves.
    pub request: u64,
    /// A hash of the document's settings for it.
    pub settings: String,
    /// Its last record so far. That waits, since the last one of a snapshot is marked.
    pub last_record: String,
    /// For a table that is followed in the log: the last chunk that was published, and its bookmark.
    pub chunk: Option<(KeyRange, Bookmark)>,
    /// For any other table: the sort values of the last row.
    pub after: Option<Vec<serde_json::Value>>,
    /// The offset from which the topic of held changes has those of this snapshot, and their number.
    pub held_changes: (i64, u64),
    /// The limits of the copies.
    pub notes: Vec<Problem>,
}

/// The stored form of a [`Phase`]: optional fields beside those of its table.
mod stored_phase {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use streaming_records::Bookmark;

    use super::{PartialSnapshot, Phase, STOPPED_REASON};
    use crate::Problem;

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Fields {
        bookmark: Option<Bookmark>,
        stale: Option<String>,
        problem: Option<Problem>,
        dropped_at_ms: Option<u64>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        is_new: bool,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        has_cursor: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        partial: Option<Box<PartialSnapshot>>,
    }

    pub(super) fn serialize<S: Serializer>(phase: &Phase, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = Fields {
            bookmark: phase.bookmark().cloned(),
            stale: phase.snapshot_reason().map(str::to_owned),
            problem: phase.problem().cloned(),
            is_new: phase.is_new(),
            has_cursor: matches!(phase, Phase::Polling { .. }),
            ..Fields::default()
        };

        match phase {
            Phase::Copying { partial, .. } => fields.partial.clone_from(partial),
            Phase::Dropped { at_ms, .. } => fields.dropped_at_ms = Some(*at_ms),
            _ => {}
        }
        fields.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Phase, D::Error> {
        Ok(match Fields::deserialize(deserializer)? {
            Fields { dropped_at_ms: Some(at_ms), problem, .. } => Phase::Dropped { at_ms, problem },
            Fields { is_new: true, problem, .. } => Phase::New { problem },
            Fields { has_cursor: true, problem, .. } => Phase::Polling { problem },
            Fields { stale: Some(reason), partial: partial @ Some(_), problem, .. } => {
                Phase::Copying { reason, partial, problem }
            }
            Fields { stale, problem: Some(problem), .. } => {
                Phase::Stopped { reason: stale.unwrap_or_else(|| STOPPED_REASON.to_owned()), problem }
            }
            Fields { stale: Some(reason), .. } => Phase::NeedsSnapshot { reason },
            Fields { bookmark: Some(bookmark), .. } => Phase::Following(Box::new(bookmark)),
            Fields { .. } => Phase::Copied,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn phase_of(json: &str) -> Phase {
        serde_json::from_str::<TableState>(json).unwrap().phase
    }

    #[test]
    fn a_table_that_waits_for_approval_stays_new_whatever_happens() {
        let mut phase = phase_of(r#"{"stale":"it is new","is_new":true,"problem":{"message":"it waits"}}"#);
        phase.require_snapshot("the document has changed");
        phase.stop(Problem::new("it may be a hidden table", "name it"));
        assert!(phase.is_new());

        phase.start_copying("on request");
        assert!(!phase.is_new());
    }

    #[test]
    fn each_phase_is_read_as_it_was_stored() {
        let problem = Problem::new("it is locked", "wait");
        let reason = "on request".to_owned();
        let partial = PartialSnapshot {
            id: 7,
            after: Some(vec![9_007_199_254_740_993_u64.into()]),
            ..Default::default()
        };
        for phase in [
            Phase::New { problem: Some(problem.clone()) },
            Phase::NeedsSnapshot { reason: reason.clone() },
            Phase::Copying {
                reason: reason.clone(),
                partial: Some(Box::new(partial)),
                problem: Some(problem.clone()),
            },
            Phase::Following(Box::new(Bookmark { oid: 5, ..Bookmark::default() })),
            Phase::Polling { problem: Some(problem.clone()) },
            Phase::Copied,
            Phase::Stopped { reason, problem: problem.clone() },
            Phase::Dropped { at_ms: 3, problem: Some(problem) },
        ] {
            let state = TableState { phase, ..TableState::default() };
            assert_eq!(phase_of(&serde_json::to_string(&state).unwrap()), state.phase);
        }
    }

    #[test]
    fn a_snapshot_that_cannot_be_continued_starts_again() {
        let mut state = TableState::default();
        state.phase.start_copying("it is old");
        let stored = serde_json::to_string(&state).unwrap();
        assert_eq!(phase_of(&stored), Phase::NeedsSnapshot { reason: "it is old".to_owned() });
    }
}
