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
//!
//! The modules depend in one direction: `json_text` and `violation` come first, then `row`, `change`, `step`, the
//! modules that apply steps, `cleaner`, and last its three feeders.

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
mod json_text;
mod key_and_headers;
mod key_guard;
mod key_layout;
mod known_columns;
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
mod violation;
mod warning;

pub use cleaner::Cleaner;
pub use column_trace::ColumnTrace;
pub use columns::cleaned_columns;
pub use hash_key::{HashKey, ReadSecret};
pub use lines::{Cleaned, Counts, LineCleaner, MAX_LINE_BYTES};
pub use messages::{CleanedMessage, Header, InputMessage, MessageCleaner, Outcome, OutputMessage};
pub use redaction::redact_by_rules;
pub use table::TableCleaner;
pub use violation::Violation;
pub use warning::Warning;
