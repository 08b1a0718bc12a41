//! The output of a command that a flow has run, and the records in it.

use std::ops::{Deref, DerefMut};

use cli::Context;
use cluster_records::SshError;
use records::{Change, Finding};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default)]
pub(crate) struct Reply {
    pub(crate) text: String,
    pub(crate) messages: String,
    pub(crate) status: u8,
}

impl Reply {
    pub(crate) fn records<T: DeserializeOwned>(&self, kind: &str) -> cli::Result<Vec<T>> {
        let lines = self.text.lines().filter(|line| Outline::parse(line).record == kind);
        lines.map(|line| serde_json::from_str(line).unavailable(format!("reading a {kind} record"))).collect()
    }

    pub(crate) fn findings(&self) -> cli::Result<Vec<HostFinding>> {
        self.records("finding")
    }

    pub(crate) fn results(&self) -> cli::Result<Vec<HostResult>> {
        self.records("ssh-result")
    }

    pub(crate) fn changes(&self) -> cli::Result<Vec<Hosted<Change>>> {
        self.records("change")
    }

    /// Returns the lines that are not records of this kind.
    pub(crate) fn without(&self, kind: &str) -> Vec<String> {
        self.text.lines().filter(|line| Outline::parse(line).record != kind).map(str::to_owned).collect()
    }
}

/// The fields by which any record is sorted. They are empty for a line that is no record.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Outline {
    pub(crate) record: String,
    pub(crate) host: Option<String>,
    ok: Option<bool>,
}

impl Outline {
    pub(crate) fn parse(line: &str) -> Self {
        if !line.starts_with('{') {
            return Self::default();
        }
        serde_json::from_str(line).unwrap_or_default()
    }

    pub(crate) fn is_failed_step(&self) -> bool {
        self.record == "step" && self.ok == Some(false)
    }
}

/// A record with the name of the host that it is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hosted<T> {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    #[serde(flatten)]
    pub(crate) inner: T,
}

pub(crate) type HostFinding = Hosted<Finding>;

impl<T: Serialize> Hosted<T> {
    pub(crate) fn on(host: &str, inner: T) -> Self {
        Self { host: Some(host.to_owned()), inner }
    }

    pub(crate) fn host(&self) -> &str {
        self.host.as_deref().unwrap_or_default()
    }

    /// Returns the record as JSON, with `record` first and `host` second.
    pub(crate) fn to_line(&self) -> String {
        let mut value = serde_json::to_value(&self.inner).unwrap_or_default();
        if let Some(host) = &self.host
            && let Some(fields) = value.as_object_mut()
        {
            fields.shift_insert(fields.len().min(1), "host".into(), host.as_str().into());
        }
        value.to_string()
    }
}

impl<T> Deref for Hosted<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.inner
    }
}

impl<T> DerefMut for Hosted<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.inner
    }
}

/// The fields of ssh-fan's result that the flows use.
#[derive(Debug, Deserialize)]
pub(crate) struct HostResult {
    pub(crate) host: String,
    pub(crate) error: Option<SshError>,
    pub(crate) rc: Option<i32>,
    pub(crate) stdout: Option<String>,
    pub(crate) stderr: Option<String>,
    pub(crate) reason: Option<String>,
    #[serde(default, rename = "truncated")]
    is_truncated: bool,
}

impl HostResult {
    /// Whether the command ran, and answered "no".
    pub(crate) fn is_negative(&self) -> bool {
        self.error == Some(SshError::HostFailed) && self.rc == Some(1)
    }

    /// Returns the command's standard output, or a message that says why it failed.
    pub(crate) fn into_output(self) -> Result<String, String> {
        if self.error.is_none() {
            if self.is_truncated {
                return Err(format!("{}: the command's output is cut off", self.host));
            }
            return Ok(self.stdout.unwrap_or_default());
        }

        let reason = match &self.stderr {
            Some(messages) if !messages.trim().is_empty() => messages.clone(),
            _ => self.failure_reason(),
        };
        Err(format!("{}: {}", self.host, reason.trim_end()))
    }

    pub(crate) fn error_name(&self) -> String {
        serde_json::to_value(self.error).unwrap_or_default().as_str().unwrap_or_default().to_owned()
    }

    pub(crate) fn failure_reason(&self) -> String {
        let last_message = self
            .stderr
            .iter()
            .flat_map(|messages| messages.lines())
            .rfind(|line| !line.starts_with("hint: "));
        match (self.reason.as_deref().or(last_message), self.rc) {
            (Some(reason), _) => reason.to_owned(),
            (None, Some(status)) => format!("a step ended with status {status}"),
            (None, None) => self.error_name(),
        }
    }
}
