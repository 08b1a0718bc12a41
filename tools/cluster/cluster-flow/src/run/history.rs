//! Notes a run in the history of the control planes, which `bareplane history` reads.
//!
//! The start and the end have a line each, with the same time. So a run that is killed stays listed as interrupted.

use std::time::SystemTime;

use serde_json::json;

use super::Run;
use crate::lock::operator;
use crate::outcome::Outcome;
use crate::remote::{Arg, Remote};
use crate::text::plural;

pub(crate) struct History {
    /// The start of the run, in RFC 3339.
    pub(crate) time: String,
    /// What the run set out to do.
    intentions: Vec<String>,
}

impl History {
    pub(crate) fn new() -> Self {
        Self { time: cli::rfc3339(SystemTime::now()).to_string(), intentions: Vec::new() }
    }
}

impl Run {
    /// Notes what an apply is about to do, if it is anything but a repair.
    pub(crate) fn note_start(&mut self, intentions: Vec<String>) -> Outcome {
        if self.is_plan() || intentions.is_empty() {
            return Ok(());
        }
        self.note("interrupted", &intentions)?;
        self.history.intentions = intentions;
        Ok(())
    }

    /// Notes the end of a run that has held the lock, unless it had nothing to do.
    pub(crate) fn note_end(&mut self, status: u8, is_complete: bool) {
        let mut changes = std::mem::take(&mut self.history.intentions);
        if changes.is_empty() && self.has_lock && self.is_applying && self.report.change_count > 0 {
            changes.push(plural(self.report.change_count, "step"));
        }

        let state = if is_complete {
            "done"
        } else if status >= 128 {
            "interrupted"
        } else {
            "failed"
        };
        if !changes.is_empty() {
            self.note(state, &changes).ok();
        }
    }

    fn note(&mut self, state: &str, changes: &[String]) -> Outcome {
        let line = json!({
            "time": self.history.time,
            "tool": self.flow,
            "by": operator(),
            "state": state,
            "changes": changes,
        });
        let command = Remote::host_script("note").arg(Arg::literal(&line.to_string())).timeout("30s");
        let results = self.fan_out(&self.hosts().control_planes(), &command)?.results()?;
        if results.iter().all(|result| result.error.is_some()) {
            self.report.message("no control plane has noted this run in its history");
        }

        Ok(())
    }
}
