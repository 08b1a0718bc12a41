//! Stores a person's request for snapshots, which also approves new tables and columns.

use capture_stream::{Entry, Stream, Writer, now_ms};
use cli::{Answer, Error};

/// The tables that a person asks for.
pub(crate) struct Request<'a> {
    pub(crate) named: &'a [String],
    /// Whether it includes the stopped tables that need no approval.
    pub(crate) has_stopped: bool,
    /// Whether it includes those that do.
    pub(crate) has_waiting: bool,
}

impl Request<'_> {
    /// Returns the tables of a capture.
    pub(crate) fn tables(&self, stream: &Stream) -> cli::Result<Vec<String>> {
        let mut state = stream.read_state()?;
        state.tables.retain(|_, table| !table.phase.is_dropped());
        if let Some(name) = self.named.iter().find(|name| !state.tables.contains_key(*name)) {
            let names: Vec<_> = state.tables.keys().map(String::as_str).collect();
            let hint = if names.is_empty() {
                "the capture has not run yet".to_owned()
            } else {
                format!("there are: {}", names.join(", "))
            };
            return Err(
                Error::invalid("reading --table", format!("the capture has no table {name}")).hint(hint)
            );
        }

        let mut tables = self.named.to_vec();
        for (name, table) in state.tables {
            let is_new = table.phase.is_new() && stream.capture.needs_approval(&name);
            let is_waiting = is_new || state.waiting.contains_key(&name);
            if table.phase.problem().is_some() && self.includes_stopped(is_waiting) {
                tables.push(name);
            }
        }
        Ok(tables)
    }

    /// Returns the table of a source, or nothing.
    pub(crate) fn source_table(&self, stream: &Stream, table: &str) -> cli::Result<Vec<String>> {
        if let Some(name) = self.named.iter().find(|name| *name != table) {
            return Err(Error::invalid("reading --table", format!("the source has no table {name}"))
                .hint(format!("it reads {table}")));
        }

        let state = stream.read_state()?;
        let has_problem = state.tables.values().any(|table| table.phase.problem().is_some());
        let is_stopped = has_problem || state.lasting_failure(&stream.capture.name).is_some();
        let is_included = is_stopped && self.includes_stopped(state.waiting.contains_key(table));
        Ok(if is_included || !self.named.is_empty() { vec![table.to_owned()] } else { Vec::new() })
    }

    fn includes_stopped(&self, is_waiting: bool) -> bool {
        if is_waiting { self.has_waiting } else { self.has_stopped }
    }
}

pub(crate) fn submit(stream: &Stream, tables: &[String]) -> cli::Result {
    if tables.is_empty() {
        cli::info("no table is stopped");
        return Ok(Answer::Yes);
    }

    let writer = Writer::plain(stream)?;
    for name in tables {
        writer.put(&Entry::Request(name.clone(), now_ms()))?;
    }

    writer.commit()?;
    cli::info(format!("requested {}; kafka-lag names each until its copies are replaced", tables.join(", ")));
    Ok(Answer::Yes)
}
