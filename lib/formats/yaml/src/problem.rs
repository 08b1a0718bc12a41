//! Validation errors with their positions, and their collector.

use std::cell::RefCell;
use std::fmt;

use fault::{Fault, FaultKind};

/// A syntax or validation error in a document.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    /// The 1-based line.
    pub line: u32,
    /// The 1-based column, in characters.
    pub column: u32,
    /// The path of the field, such as `hosts[2].bmc.address`. Empty for the root.
    pub path: String,
    /// Describes what is wrong with the field, such as `unknown key`.
    pub message: String,
    /// A suggested fix, if there is one.
    pub hint: Option<String>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} column {}: ", self.line, self.column)?;
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.message)?;
        if let Some(hint) = &self.hint {
            write!(f, "; {hint}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Problem {}

impl Fault for Problem {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// The maximum number of problems kept; more would not help the user.
const MAX_PROBLEMS: usize = 1000;

/// Collects the problems found while a document is read.
#[derive(Debug, Default)]
pub struct Problems(RefCell<Vec<Report>>);

#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) problem: Problem,
    /// Whether the value only needs quotes, unless a later problem of the same field shows that they do not help.
    pub(crate) needs_quotes: bool,
}

impl Problems {
    /// Adds a problem. Problems beyond the first 1,000 are dropped.
    pub fn push(&self, problem: Problem) {
        self.add(Report { problem, needs_quotes: false });
    }

    pub(crate) fn add(&self, report: Report) {
        let mut reports = self.0.borrow_mut();
        reports.retain(|earlier| !earlier.needs_quotes || earlier.problem.path != report.problem.path);
        if reports.len() < MAX_PROBLEMS {
            reports.push(report);
        }
    }

    /// Runs `read`, and returns its problems instead of collecting them.
    pub(crate) fn probe(&self, read: impl FnOnce()) -> Vec<Report> {
        let earlier = self.0.take();
        read();
        self.0.replace(earlier)
    }

    /// Returns whether no problem has been reported.
    pub fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Returns whether a problem was reported at `path` or in a field below it.
    pub fn any_under(&self, path: &str) -> bool {
        let is_within = |rest: &str| rest.is_empty() || rest.starts_with(['.', '[']);
        self.0.borrow().iter().any(|report| report.problem.path.strip_prefix(path).is_some_and(is_within))
    }

    /// Returns the problems sorted by position.
    pub fn into_sorted(self) -> Vec<Problem> {
        let mut problems: Vec<_> = self.0.into_inner().into_iter().map(|report| report.problem).collect();
        problems.sort();
        problems
    }
}
