//! What GitLab has told.

use serde::{Deserialize, Serialize};

/// Something GitLab told by a webhook, and what became of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "hook-event")]
pub struct HookEvent {
    /// Its number in the spool.
    pub id: u64,
    /// What GitLab calls it, such as push, `tag_push` or `merge_request`.
    pub event: String,
    /// The project, with its groups; null if it names none.
    pub project: Option<String>,
    /// What Git can fetch there, such as refs/heads/main; null if it is about no commit.
    #[serde(rename = "ref")]
    pub place: Option<String>,
    /// The commit; null if there is none.
    pub sha: Option<String>,
    /// The commit that was there before; null if there was none.
    pub before: Option<String>,
    /// The merge request's number in its project; null if it is about none.
    pub mr_iid: Option<u64>,
    /// Who did it; null if it does not say.
    pub user: Option<String>,
    /// When it came.
    pub received_at: String,
    /// What became of it.
    pub state: HookState,
    /// A word for why it is so, such as `deleted` or `skip_ci`; null if that needs no word.
    pub why: Option<String>,
    /// How often a command was started for it.
    pub tries: u32,
    /// The last one's exit status; null if none has ended, or a signal or `--timeout` ended it.
    pub exit_status: Option<i32>,
    /// What GitLab sent. The command's standard input alone has it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub payload: Option<serde_json::Value>,
}

/// What became of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HookState {
    /// A command will be started for it.
    Pending,
    /// Its command runs.
    Running,
    /// Its command ended with status 0.
    Done,
    /// Its command ended otherwise, and is not tried again.
    Failed,
    /// There is nothing to build.
    Skipped,
    /// A later event of the same place took its turn.
    Joined,
    /// Its command was cut off with the machine: nobody knows how far it came.
    CutOff,
}
