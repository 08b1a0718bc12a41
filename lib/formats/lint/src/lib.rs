//! Reports of linters, each known by its content: Checkstyle's XML, which dozens of linters write,
//! that of SpotBugs and PMD, and SARIF 2.1.0.
//!
//! ```
//! let text = r#"<checkstyle><file name="src/A.java">
//!   <error line="3" severity="error" message="no braces" source="x.NeedBracesCheck"/></file></checkstyle>"#;
//! let found = &lint::read(text)?.findings[0];
//! assert_eq!((found.rule.as_str(), found.line), ("NeedBraces", Some(3)));
//! # Ok::<(), lint::Error>(())
//! ```

mod checkstyle;
mod pmd;
mod sarif;
mod spotbugs;

pub use delivery_records::LintLevel as Level;
use fault::{Fault, FaultKind};

/// What a report says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// What was found, in order.
    pub findings: Vec<Found>,
    /// What the linter itself could not look at: the report does not tell all.
    pub missed: Vec<String>,
}

/// Something a linter found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The linter.
    pub tool: String,
    /// Its rule.
    pub rule: String,
    /// How serious it takes that.
    pub level: Level,
    /// What it says.
    pub message: String,
    /// Where it is.
    pub place: Place,
    /// The line, from 1.
    pub line: Option<u32>,
    /// Where to read more of the rule.
    pub help: Option<String>,
    /// Why it does not count, if somebody has said so.
    pub suppressed: Option<String>,
    /// Whether it was there before, where the report itself was compared with an earlier one.
    pub known: Option<bool>,
}

/// A file as a report names it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// Its path; empty if the finding is about no file.
    pub path: String,
    /// The folders it may be in.
    pub roots: Vec<String>,
}

/// Why a text is no report.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It begins like XML, but is none.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// It begins like JSON, but is none.
    #[error("invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// It is something else.
    #[error("not a report of Checkstyle, SpotBugs or PMD, nor SARIF: {0}")]
    Foreign(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// How reports in XML begin.
const ROOTS: [&str; 3] = ["checkstyle", "BugCollection", "pmd"];

/// Reads a report, whichever it is.
///
/// # Errors
/// Fails if it is none of those, or cut off.
pub fn read(text: &str) -> Result<Report, Error> {
    let report = of(text);
    if matches!(report, Err(Error::Xml(xml::Error::Invalid(_))))
        && let Some(mended) = xml::replace_invalid_chars(text)
    {
        return of(&mended);
    }
    report
}

fn of(text: &str) -> Result<Report, Error> {
    let text = text.trim_start();
    if text.starts_with('<') {
        let foreign = |root: &str| Error::Foreign(format!("it begins with <{root}>"));
        // Beside a report Checkstyle's plugin leaves its configuration, which has one.
        let document = xml::parse(text).map_err(|error| match error {
            xml::Error::DocumentType(root) if !ROOTS.contains(&root.as_str()) => foreign(&root),
            error => error.into(),
        })?;
        let root = document.root_element();
        return match root.tag_name().name() {
            "checkstyle" => Ok(checkstyle::read(root)),
            "BugCollection" => Ok(spotbugs::read(root)),
            "pmd" => Ok(pmd::read(root)),
            other => Err(foreign(other)),
        };
    }
    if text.starts_with(['{', '[']) {
        return sarif::read(&serde_json::from_str(text)?);
    }
    let what = if text.is_empty() { "it is empty" } else { "neither XML nor JSON" };
    Err(Error::Foreign(what.to_owned()))
}

/// A line as reports write it; 0 stands for none.
fn line(text: Option<&str>) -> Option<u32> {
    text?.trim().parse().ok().filter(|line| *line > 0)
}
