//! Records of Airflow DAG runs.

use serde::{Deserialize, Serialize};

/// A state change of a DAG run or one of its tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "dag-state")]
pub struct DagState {
    /// Time at which the change was observed.
    pub at: String,
    /// The ID of the Airflow DAG.
    pub dag: String,
    /// The ID of the DAG run whose state changed.
    pub run: String,
    /// The task's ID; null for the run itself.
    pub task: Option<String>,
    /// Airflow's name for the state, such as `running`, `up_for_retry`, `success`, `failed`; null if there is
    /// none yet.
    pub state: Option<String>,
    /// The task's attempt number, from 1; null for the run, and before the first attempt.
    pub try_number: Option<u32>,
    /// Start time of the run or attempt, as Airflow reports it; null if it has not started.
    pub started_at: Option<String>,
    /// End time of the run or attempt; null if it has not ended.
    pub ended_at: Option<String>,
}

/// The result of watching a DAG run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "dag-run")]
pub struct DagRun {
    /// The ID of the Airflow DAG.
    pub dag: String,
    /// The ID of the DAG run that was watched.
    pub run: String,
    /// The run's last known state; null if none is known.
    pub state: Option<String>,
    /// Error code: `dag_failed`, `deadline`, `interrupted`, `network`; null on success.
    pub error: Option<String>,
    /// Whether the run already existed when watching started.
    pub attached: bool,
    /// Number of times that the run's failed tasks were cleared, including by earlier watchers.
    pub cleared: u32,
    /// Number of polls of the run's state.
    pub polls: u64,
    /// Number of polls that failed.
    pub polls_failed: u64,
    /// The largest number of consecutive failed polls.
    pub polls_failed_in_a_row: u64,
    /// Duration of watching, in milliseconds.
    pub elapsed_ms: u64,
}
