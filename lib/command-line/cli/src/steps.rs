//! Prints step records while a command works.

use std::time::Instant;

use records::Step;

use crate::{Out, Result};

/// Prints a record as each step ends, with the time since the previous step.
#[derive(Debug)]
pub struct StepReporter<'a> {
    /// The output, for printing other records between steps.
    pub out: &'a mut Out,
    step_started_at: Instant,
}

impl<'a> StepReporter<'a> {
    /// Creates a reporter and starts timing the first step.
    pub fn new(out: &'a mut Out) -> Self {
        Self { out, step_started_at: Instant::now() }
    }

    /// Reports a successful step.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn done(&mut self, step: &str) -> Result<()> {
        self.report(step, true, None)
    }

    /// Reports a failed step; `error` is an error code that scripts can compare.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn failed(&mut self, step: &str, error: &str) -> Result<()> {
        self.report(step, false, Some(error))
    }

    /// Reports a step and flushes the output, since the process may not survive the next step.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn report(&mut self, step: &str, ok: bool, error: Option<&str>) -> Result<()> {
        let elapsed_ms = u64::try_from(self.step_started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.step_started_at = Instant::now();
        self.out.emit(&Step { step: step.to_owned(), ok, elapsed_ms, error: error.map(str::to_owned) })?;
        self.out.flush()
    }
}
