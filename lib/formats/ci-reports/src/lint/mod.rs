//! Parses linter reports: Checkstyle XML (which many linters write), `SpotBugs` XML, the XML of PMD and
//! its CPD, and SARIF 2.1.0.
//!
//! [`parse`] detects the format from the content and returns a [`Report`] of [`Diagnostic`]s. The report also
//! lists the linter's own errors and any content of unknown meaning, so that an incomplete analysis is not
//! mistaken for a clean one.
//!
//! ```
//! let text = r#"<checkstyle><file name="src/A.java">
//!   <error line="3" severity="error" message="no braces" source="x.NeedBracesCheck"/></file></checkstyle>"#;
//! let found = &ci_reports::lint::parse(text)?.findings[0];
//! assert_eq!((found.rule.as_str(), found.line), ("NeedBraces", Some(3)));
//! # Ok::<(), ci_reports::lint::Error>(())
//! ```

mod checkstyle;
mod pmd;
mod sarif;
mod spotbugs;

use std::collections::BTreeSet;

pub use delivery_records::LintLevel as Level;
use fault::{Fault, FaultKind};
use xml::Node;

/// A parsed linter report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The findings in report order.
    pub findings: Vec<Diagnostic>,
    /// Errors of the linter itself, such as files that it could not analyze. If there are any, the findings
    /// are incomplete.
    pub analysis_errors: Vec<String>,
    /// Problems of the linter that leave the findings of its other rules complete.
    pub warnings: Vec<String>,
    /// Whether the report was derived from a more detailed one, which may be read as well.
    pub is_derived: bool,
}

impl Report {
    /// Adds an analysis error for each kind of child element that is not among the `known` ones.
    fn check_children(&mut self, parent: Node, known: &[&str]) {
        let names = parent.children().filter(Node::is_element).map(|child| child.tag_name().name());
        let unknown_names: BTreeSet<_> = names.filter(|name| !known.contains(name)).collect();
        let parent = parent.tag_name().name();
        self.analysis_errors.extend(
            unknown_names.iter().map(|name| format!("the meaning of <{name}> in <{parent}> is unknown")),
        );
    }
}

/// A rule violation that a linter reported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The name of the linter.
    pub tool: String,
    /// The ID of the violated rule.
    pub rule: String,
    /// The severity that the linter assigned.
    pub level: Level,
    /// The linter's description of the violation.
    pub message: String,
    /// The file that contains the violation.
    pub location: FileLocation,
    /// The 1-based line number.
    pub line: Option<u32>,
    /// The URL of the rule's documentation.
    pub help_url: Option<String>,
    /// The reason for suppression, if the finding is suppressed.
    pub suppression_reason: Option<String>,
    /// Whether the finding is in the baseline. `None` if the linter did not compare with a baseline.
    pub is_in_baseline: Option<bool>,
}

/// The location of a file, as given in a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileLocation {
    /// The path, which is empty if the finding does not refer to a file.
    pub path: String,
    /// The source directories that a relative path may be based on.
    pub source_roots: Vec<String>,
}

/// An error from parsing a report.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text starts like XML but is not acceptable XML.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// The text starts like JSON but is not valid JSON.
    #[error("invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// The text is not in a supported report format.
    #[error("not a report of Checkstyle, SpotBugs or PMD, nor SARIF: {0}")]
    UnknownFormat(String),
    /// The text has findings in the own format of the linter named here.
    #[error("findings in the format of {0}: make the linter write SARIF or Checkstyle XML")]
    UnsupportedFormat(&'static str),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// The root elements of the supported XML formats.
const ROOT_ELEMENTS: [&str; 4] = ["checkstyle", "BugCollection", "pmd", "pmd-cpd"];

/// Parses a report in any supported format.
///
/// # Errors
/// Fails if the format is not supported, or if the text is malformed or truncated.
pub fn parse(text: &str) -> Result<Report, Error> {
    let report = parse_strict(text);
    if matches!(report, Err(Error::Xml(xml::Error::Invalid(_))))
        && let Some(repaired_xml) = xml::replace_invalid_chars(text)
    {
        return parse_strict(&repaired_xml);
    }
    report
}

fn parse_strict(text: &str) -> Result<Report, Error> {
    let text = text.trim_start();
    if text.starts_with('<') {
        let unknown_format = |root: &str| Error::UnknownFormat(format!("it begins with <{root}>"));
        // The Checkstyle plugin writes its configuration next to the report. That file has a document type,
        // so report it as an unknown format.
        let document = xml::parse(text).map_err(|error| match error {
            xml::Error::DocumentType(root) if !ROOT_ELEMENTS.contains(&root.as_str()) => {
                unknown_format(&root)
            }
            error => error.into(),
        })?;

        let root = document.root_element();
        return match root.tag_name().name() {
            "checkstyle" => Ok(checkstyle::parse(root)),
            "BugCollection" => Ok(spotbugs::parse(root)),
            "pmd" => Ok(pmd::parse(root)),
            "pmd-cpd" => Ok(pmd::parse_duplications(root)),
            "CodeNarc" => Err(Error::UnsupportedFormat("CodeNarc")),
            "issues" if root.has_attribute("by") => Err(Error::UnsupportedFormat("Android Lint")),
            "results" if xml::children(root, "cppcheck").next().is_some() => {
                Err(Error::UnsupportedFormat("Cppcheck"))
            }
            other => Err(unknown_format(other)),
        };
    }

    if text.starts_with(['{', '[']) {
        let json: serde_json::Value = serde_json::from_str(text)?;
        if json[0]["filePath"].is_string() && json[0]["messages"].is_array() {
            return Err(Error::UnsupportedFormat("ESLint"));
        }
        return sarif::parse(&json);
    }

    let reason = if text.is_empty() { "it is empty" } else { "neither XML nor JSON" };
    Err(Error::UnknownFormat(reason.to_owned()))
}

/// Parses a line number attribute, in which 0 means no line.
fn parse_line_number(text: Option<&str>) -> Option<u32> {
    text?.trim().parse().ok().filter(|line| *line > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_of_unknown_meaning_makes_a_report_incomplete() {
        for text in [
            "<checkstyle><error line='1'/></checkstyle>",
            "<checkstyle><file name='a'><warning/></file></checkstyle>",
            "<pmd><violation/></pmd>",
            "<pmd><file name='a'><defect/></file></pmd>",
            "<pmd-cpd><clone/></pmd-cpd>",
            "<BugCollection><package><BugInstance/></package></BugCollection>",
            "<BugCollection><file><Bug/></file></BugCollection>",
            r#"{"version": "2.1.0", "runs": null}"#,
            r#"{"runs": [{"results": [{"kind": "violation"}]}]}"#,
            r#"{"runs": [{"results": [{"level": "critical"}]}]}"#,
            r#"{"runs": [{"results": [], "externalPropertyFileReferences": {"results": [{}]}}]}"#,
        ] {
            assert_eq!(parse(text).unwrap().analysis_errors.len(), 1, "{text}");
        }
    }

    #[test]
    fn findings_in_another_format_differ_from_unrelated_files() {
        for text in [
            "<results><cppcheck/></results>",
            "<issues by='lint 8'/>",
            r#"[{"filePath": "a", "messages": []}]"#,
        ] {
            assert!(matches!(parse(text), Err(Error::UnsupportedFormat(_))), "{text}");
        }
        assert!(matches!(parse("<results/>"), Err(Error::UnknownFormat(_))));
    }
}
