//! Records of GitLab webhook events.

use serde::{Deserialize, Serialize};

/// A GitLab webhook event and its processing state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "hook-event")]
pub struct HookEvent {
    /// The event's number in the spool.
    pub id: u64,
    /// GitLab's event type, such as `push`, `tag_push` or `merge_request`.
    pub event: String,
    /// The project's path, including its groups; null if the event names none.
    pub project: Option<String>,
    /// The Git ref to fetch, such as refs/heads/main; null if the event concerns no commit.
    #[serde(rename = "ref")]
    pub git_ref: Option<String>,
    /// The commit's SHA; null if there is none.
    pub sha: Option<String>,
    /// The ref's previous commit; null if there was none.
    pub before: Option<String>,
    /// The merge request's number in its project; null if the event concerns none.
    pub mr_iid: Option<u64>,
    /// The user who caused the event; null if not reported.
    pub user: Option<String>,
    /// Time at which the event was received.
    pub received_at: String,
    /// The event's processing state.
    pub state: HookState,
    /// A reason code for the state, such as `deleted` or `skip_ci`; null if none is needed.
    pub why: Option<String>,
    /// Number of times that a command was started for the event.
    pub tries: u32,
    /// The last command's exit status; null if none has exited, or a signal or `--timeout` ended it.
    pub exit_status: Option<i32>,
    /// The payload that GitLab sent. It is present only on the command's standard input.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub payload: Option<serde_json::Value>,
}

/// The processing state of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HookState {
    /// The event is waiting for its command to start.
    Pending,
    /// The event's command is running.
    Running,
    /// The event's command exited with status 0.
    Done,
    /// The event's command failed, and will not be retried.
    Failed,
    /// There is nothing to build.
    Skipped,
    /// A later event for the same ref superseded this one.
    Joined,
    /// The event's command was interrupted when the host went down, so its progress is unknown.
    CutOff,
}
