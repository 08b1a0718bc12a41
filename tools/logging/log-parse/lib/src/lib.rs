//! Parses raw log lines into structured JSON events.
//!
//! A [`LogParser`] takes batches of lines and appends one NDJSON row per event to a buffer. It unwraps the lines of
//! container runtimes, joins stack traces, and recognizes each [`Format`]; user-defined [`Rule`]s take precedence.
//! No line is rejected: an unrecognized line becomes the message of an event. [`PendingEvents`] carries unfinished
//! events across restarts.
//!
//! Rows are written directly from slices of the input, without building a tree.
//!
//! ```
//! let mut events = log_lines::LogParser::new(log_lines::Options::default(), "2026-01-31T12:00:00Z");
//! let lines = b"2026-01-31T11:59:00.5Z stderr F boom\n2026-01-31T11:59:00.6Z stderr F \tagain\n";
//! let mut rows = Vec::new();
//! events.parse_batch(&monitoring_records::LogLines::default(), lines, &mut rows);
//! events.flush(&mut rows);
//! let row = r#"{"@timestamp":"2026-01-31T11:59:00.5Z","message":"boom\n\tagain","stream":"stderr"}"#;
//! assert_eq!(String::from_utf8(rows).unwrap(), format!("{row}\n"));
//! ```

mod colour;
mod container;
mod event_id;
mod formats;
mod grok;
mod level;
mod overrides;
mod parser;
mod pending;
mod row;
mod rules;
mod screen;
mod source;
mod time;
mod trace;

pub use formats::Format;
pub use grok::{Patterns, RuleError};
pub use level::Level;
pub use overrides::Annotations;
pub use parser::{Counts, LogParser, Options};
pub use pending::PendingEvents;
pub use rules::Rule;
pub use time::{LocalZone, TimeFormat};

#[cfg(test)]
const TEST_NOW: &str = "2026-02-01T00:00:00Z";

/// Parses a whole log, for tests.
#[cfg(test)]
fn parse_all(options: Options, lines: &[u8]) -> (Vec<serde_json::Value>, Counts) {
    let mut parser = LogParser::new(options, TEST_NOW);
    let mut rows = Vec::new();
    parser.parse_batch(&monitoring_records::LogLines::default(), lines, &mut rows);
    parser.flush(&mut rows);
    let events = serde_json::Deserializer::from_slice(&rows).into_iter().map(Result::unwrap).collect();
    (events, parser.counts().clone())
}

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as log_lines;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
