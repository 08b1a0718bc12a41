//! A request that a BMC has refused, at once or through its task, and what that means for a retry.

use cli::Error;
use redfish::Reply;

use crate::resources::{ErrorResponse, Message, Task};

/// The messages that mean "not yet". `SYS518` and `RAC0679` are those of an iDRAC that is not ready, or runs another job.
const BUSY_MESSAGES: [&str; 4] = ["ServiceTemporarilyUnavailable", "SYS518", "RAC0679", "Retry in "];
/// The messages of an iLO whose server is in its self-test, or has just been switched.
const STATE_MESSAGES: [&str; 2] = ["InvalidOperationForSystemState", "UnableToModifyDuringSystemPOST"];

/// The result of a request to which the BMC has responded.
pub(crate) type Outcome = Result<(), Refusal>;

pub(crate) struct Refusal {
    /// The HTTP status; `None` if the request was accepted, and its task has failed.
    pub(crate) status: Option<u16>,
    /// The whole response, since vendors name a missing parameter in different places.
    body: String,
    message: String,
}

fn describe(message: &Message) -> Option<&str> {
    message.text.as_deref().or(message.id.as_deref())
}

impl Refusal {
    pub(crate) fn from_reply(reply: Reply) -> Self {
        let ErrorResponse { error } = serde_json::from_str(&reply.body).unwrap_or_default();
        let detail = error.extended_info.first().and_then(describe);
        let message = detail.or(error.message.as_deref()).unwrap_or("no message").to_owned();
        Self { status: Some(reply.status), body: reply.body, message }
    }

    pub(crate) fn from_task(task: &Task) -> Self {
        let messages: Vec<_> = task.messages.iter().filter_map(describe).collect();
        let message = if messages.is_empty() { "no message".to_owned() } else { messages.join(" ") };
        Self { status: None, body: message.clone(), message }
    }

    pub(crate) fn mentions(&self, text: &str) -> bool {
        self.body.contains(text)
    }

    /// Whether the BMC asks for the same request later.
    pub(crate) fn is_busy(&self) -> bool {
        matches!(self.status, Some(429 | 503)) || BUSY_MESSAGES.iter().any(|text| self.mentions(text))
    }

    /// Whether the server's present state forbids the request.
    pub(crate) fn is_state_conflict(&self) -> bool {
        STATE_MESSAGES.iter().any(|text| self.mentions(text))
    }

    /// Whether it may be a passing fault, as that of an iDRAC just after an ejection.
    pub(crate) fn is_server_error(&self) -> bool {
        self.status.is_some_and(|status| status >= 500 && status != 501)
    }

    /// Returns an error with the BMC's own message.
    pub(crate) fn to_error(&self, context: &str, what: &str) -> Error {
        let how = match self.status {
            Some(status) => format!("with status {status}"),
            None => "in its task".to_owned(),
        };
        let reason = format!("it refuses {what} {how}: {:.300}", self.message);
        if self.is_server_error() || self.is_state_conflict() {
            Error::unavailable(context, reason)
        } else {
            Error::invalid(context, reason)
        }
    }
}
