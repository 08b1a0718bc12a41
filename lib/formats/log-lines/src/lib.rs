//! Parses raw log lines into structured JSON events.
//!
//! A [`LogParser`] takes batches of lines and appends one NDJSON row per event to a buffer. It recognizes CRI
//! container logs, nginx access logs, syslog, JSON, leading timestamps, and multiline stack traces of Java,
//! Python and Go. User-defined [`Rule`]s take precedence. No line is rejected: an unrecognized line becomes
//! the message of an event. [`PendingEvents`] carries unfinished events across restarts.
//!
//! Rows are written directly from slices of the input, without building a tree.
//!
//! ```
//! let mut events = log_lines::LogParser::new(log_lines::Rules::default(), "2026-01-31T12:00:00Z");
//! let lines = b"2026-01-31T11:59:00.5Z stderr F boom\n2026-01-31T11:59:00.6Z stderr F \tat main\n";
//! let mut rows = Vec::new();
//! events.parse_batch(&logging_records::LogLines::default(), lines, &mut rows);
//! events.flush(&mut rows);
//! let row = r#"{"@timestamp":"2026-01-31T11:59:00.5Z","message":"boom\n\tat main","stream":"stderr"}"#;
//! assert_eq!(String::from_utf8(rows).unwrap(), format!("{row}\n"));
//! ```

mod access;
mod cri;
mod event_id;
mod json;
mod level;
mod parser;
mod row;
mod rules;
mod source;
mod syslog;
mod time;
mod trace;

pub use parser::{Counts, LogParser, PendingEvents};
pub use rules::{Rule, RuleError, Rules};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as log_lines;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
