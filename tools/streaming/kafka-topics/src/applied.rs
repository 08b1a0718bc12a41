//! The record of the last apply: its document, and what earlier documents have left behind.

use cli::{Context, Error};
use pipeline::{Pipeline, Sink};
use serde::{Deserialize, Serialize};
use serde_json::Value;

const CONTEXT: &str = "reading the applied pipeline";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Applied {
    /// The keys of the document that decide what is published and stored; null before the first apply.
    pub(crate) document: Value,
    pub(crate) remains: Vec<Remains>,
}

/// Something that only an earlier document names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Remains {
    /// The tables that a sink has had for these topics.
    Copies { sink: Value, topics: Vec<String> },
    /// The topics that a capture has written under another prefix.
    Topics { step: String, topics: Vec<String> },
    /// The checkpoint of a Spark step; `None` if neither the document nor the job has told its place.
    Checkpoint { step: String, url: Option<String> },
    /// A database in which a former step may have its slot.
    Database { url: String, password: Option<String> },
}

impl Applied {
    pub(crate) fn pipeline(&self) -> cli::Result<Option<Pipeline>> {
        if self.document.is_null() {
            return Ok(None);
        }
        pipeline::parse_recorded(&self.document.to_string()).map(Some).ok_or_else(unreadable)
    }
}

/// Returns what is recorded of a document: null if it has no step.
pub(crate) fn document_of(pipeline: &Pipeline) -> cli::Result<Value> {
    if pipeline.steps().is_empty() {
        return Ok(Value::Null);
    }

    let mut document = serde_json::to_value(pipeline).invalid("recording the pipeline")?;
    if let Some(keys) = document.as_object_mut() {
        keys.retain(|key, _| {
            !["kafka", "schedule", "watch", "page", "nifi", "workloads", "pods"].contains(&&**key)
        });
    }
    Ok(document)
}

/// Whether two recorded documents have the same steps that publish or store. The edits of others have their own record.
pub(crate) fn has_same_ends(left: &Value, right: &Value) -> bool {
    let names = |document: &Value, key: &str| -> Vec<Value> {
        document[key].as_array().into_iter().flatten().map(|step| step["name"].clone()).collect()
    };
    // The path of a secret depends on the directory of the caller.
    let has_same_names = ["sources", "sinks", "queries", "windows", "transforms"]
        .iter()
        .all(|key| names(left, key) == names(right, key));
    has_same_names && left["captures"] == right["captures"]
}

pub(crate) fn parse_sink(sink: &Value) -> cli::Result<Sink> {
    pipeline::parse_recorded_sink(&sink.to_string()).ok_or_else(unreadable)
}

fn unreadable() -> Error {
    Error::invalid(CONTEXT, "it has keys that this release does not know")
        .hint("use the release that has applied it")
}
