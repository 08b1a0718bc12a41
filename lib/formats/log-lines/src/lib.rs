//! Events out of lines of logs.
//!
//! [`Events`] takes lines as they were written, and adds a row of JSON for each event to a buffer. It
//! knows what container runtimes, nginx and syslog write, JSON, times, and traces over several lines of
//! Java, Python and Go; [`Rule`]s come first. Nothing is refused: a line that is like nothing else is an
//! event whose message it is.
//!
//! No tree is built: rows are written from slices of the lines.
//!
//! ```
//! let mut events = log_lines::Events::new(log_lines::Rules::default(), "2026-01-31T12:00:00Z");
//! let lines = b"2026-01-31T11:59:00.5Z stderr F boom\n2026-01-31T11:59:00.6Z stderr F \tat main\n";
//! let mut rows = Vec::new();
//! events.lines(&logging_records::LogLines::default(), lines, &mut rows);
//! events.end(&mut rows);
//! let row = r#"{"@timestamp":"2026-01-31T11:59:00.5Z","message":"boom\n\tat main","stream":"stderr"}"#;
//! assert_eq!(String::from_utf8(rows).unwrap(), format!("{row}\n"));
//! ```

mod access;
mod cri;
mod events;
mod json;
mod mark;
mod row;
mod rules;
mod source;
mod syslog;
mod time;
mod trace;

pub use events::{Counts, Events, Open};
pub use rules::{Rule, RuleError, Rules};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as log_lines;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
