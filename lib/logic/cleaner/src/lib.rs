//! Applies the cleaning rules of bareplane-pipeline(5) to rows, change records and Kafka messages.
//!
//! A [`Cleaner`] holds the compiled rules. Three types feed it:
//!
//! - [`TableCleaner`] cleans the batches of one table, for a capture or a source.
//! - [`LineCleaner`] cleans a stream of JSON lines, and holds back its output while a mask has matched nothing.
//! - [`MessageCleaner`] cleans the messages of a topic, and passes the marks of snapshots on.
//!
//! Values that no rule changes are copied byte for byte. No error or warning shows a value that a rule hides.
//! [`cleaned_columns`] gives the columns that a table has after the rules, and [`ColumnTrace`] tells which of them the
//! rules hide.
//!
//! Inside, each input becomes a `row::Row`, and each rule a `step::Step`. For a change record, `change` unwraps the
//! envelope and `change_rules` applies each step to the rows inside. `message_parts` applies it to the key and the
//! headers. `key_guard` checks the resulting key, and `mask_guard` that each mask finds its field.

mod cast;
mod change;
mod change_rules;
mod cleaner;
mod column_trace;
mod columns;
mod connect_schema;
mod decimals;
mod dedupe;
mod expression;
mod flattened;
mod hash_key;
mod hidden;
mod json_nulls;
mod key_and_headers;
mod key_guard;
mod key_layout;
mod lines;
mod marks;
mod mask_guard;
mod message_parts;
mod messages;
mod nested_json;
mod redaction;
mod repeated_value;
mod row;
#[cfg_attr(minimal_build, path = "no_schema.rs")]
mod schema;
mod step;
mod table;
mod value_set;

pub use cleaner::Cleaner;
pub use column_trace::ColumnTrace;
pub use columns::cleaned_columns;
pub use hash_key::{HashKey, ReadSecret};
pub use lines::{Cleaned, Counts, LineCleaner, MAX_LINE_BYTES};
pub use messages::{CleanedMessage, Header, InputMessage, MessageCleaner, Outcome, OutputMessage};
pub use redaction::redact_by_rules;
pub use step::Violation;
pub use table::TableCleaner;

/// A problem that does not stop the cleaning, for the caller to log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The problem.
    pub message: String,
    /// The remedy, if one is known.
    pub hint: Option<String>,
}

impl Warning {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None }
    }

    fn missing_field(rule: &str, field: &str) -> Self {
        Self::new(format!("{rule}: no row had a field {field}"))
    }

    fn with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: Some(hint.into()) }
    }
}
