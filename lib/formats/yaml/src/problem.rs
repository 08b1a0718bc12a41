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
        self.hint.as_ref().map_or(Ok(()), |hint| write!(f, "; {hint}"))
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
pub struct Problems(RefCell<Vec<Problem>>);

impl Problems {
    /// Adds a problem. Problems beyond the first 1,000 are dropped.
    pub fn push(&self, problem: Problem) {
        let mut problems = self.0.borrow_mut();
        if problems.len() < MAX_PROBLEMS {
            problems.push(problem);
        }
    }

    /// Returns whether no problem has been reported.
    pub fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Returns whether a problem was reported at `path` or in a field below it.
    pub fn any_under(&self, path: &str) -> bool {
        let is_within = |rest: &str| rest.is_empty() || rest.starts_with(['.', '[']);
        self.0.borrow().iter().any(|problem| problem.path.strip_prefix(path).is_some_and(is_within))
    }

    /// Returns the problems sorted by position.
    pub fn into_sorted(self) -> Vec<Problem> {
        let mut problems = self.0.into_inner();
        problems.sort();
        problems
    }
}
