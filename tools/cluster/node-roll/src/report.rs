//! Prints the records of a roll from several threads, and its progress on a terminal.

use std::io::{self, IsTerminal};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use cli::{Context, Out};
use records::Step;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::failure::Result;
use crate::protocol::Outcome;

pub(crate) trait Sink: Sync {
    fn write(&self, record: &Value) -> cli::Result<()>;
}

impl Sink for Mutex<&mut Out> {
    fn write(&self, record: &Value) -> cli::Result<()> {
        let mut out = self.lock().unwrap_or_else(PoisonError::into_inner);
        out.emit(record)?;
        // The process may not survive the next step. A table is printed when it is complete.
        if out.is_json() { out.flush() } else { Ok(()) }
    }
}

pub(crate) struct Reporter<'a> {
    sink: &'a dyn Sink,
    shows_progress: bool,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(sink: &'a dyn Sink) -> Self {
        Self { sink, shows_progress: io::stderr().is_terminal() }
    }

    pub(crate) fn progress(&self, message: impl AsRef<str>) {
        if self.shows_progress {
            cli::info(message);
        } else {
            cli::verbose(message);
        }
    }

    /// Prints a record, with `host` as its second field if there is one.
    pub(crate) fn emit(&self, host: Option<&str>, record: &impl Serialize) -> Result {
        let mut record = serde_json::to_value(record).invalid("writing a record")?;
        if let (Some(host), Value::Object(fields)) = (host, &mut record) {
            let mut tagged = Map::new();
            tagged.extend(fields.get("record").map(|kind| ("record".to_owned(), kind.clone())));
            tagged.insert("host".to_owned(), host.into());
            for (name, value) in std::mem::take(fields) {
                tagged.entry(name).or_insert(value);
            }
            *fields = tagged;
        }

        Ok(self.sink.write(&record)?)
    }

    /// Runs a step and prints its record.
    pub(crate) fn step<T>(
        &self,
        host: Option<&str>,
        step: &str,
        work: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        self.progress(host.map_or_else(|| step.to_owned(), |host| format!("{host}: {step}")));
        let started_at = Instant::now();
        let result = work();
        let elapsed_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        let error = result.as_ref().err().map(|failure| failure.code.clone());
        self.emit(host, &Step { step: step.to_owned(), ok: error.is_none(), elapsed_ms, error })?;
        result
    }

    /// Passes on the records of a program that `is_wanted` selects by their type. Other lines become messages.
    pub(crate) fn pass_on(&self, host: &str, outcome: &Outcome, is_wanted: impl Fn(&str) -> bool) -> Result {
        for line in outcome.stdout.lines() {
            let record = serde_json::from_str(line).unwrap_or(Value::Null);
            match record["record"].as_str() {
                Some(kind) if is_wanted(kind) => self.emit(Some(host), &record)?,
                Some(_) => {}
                None => cli::warn(format!("{host}: {line}")),
            }
        }

        for line in outcome.stderr.lines() {
            cli::warn(format!("{host}: {line}"));
        }
        Ok(())
    }
}
