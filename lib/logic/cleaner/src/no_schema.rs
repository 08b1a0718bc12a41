//! Replaces `schema` in the demo's minimal build, which has no validator.

use std::path::Path;

use fault::{Context, FailureReason};
use pipeline::clean::FieldPath;

use crate::violation::Violation;

#[derive(Debug)]
pub(crate) struct Schema {
    never: !,
    pub(crate) envelope_fields: Vec<FieldPath>,
}

impl Schema {
    pub(crate) fn read(file: &Path) -> fault::Result<Self> {
        Err(FailureReason::not_in_minimal_build("JSON Schema"))
            .context(format!("reading the schema {}", file.display()))
    }

    pub(crate) fn validate(&self, _: &[u8], _: &[String]) -> Result<(), Violation> {
        match self.never {}
    }
}
