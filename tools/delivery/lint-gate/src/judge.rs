//! Findings of one shape, compared with those of before and held against the limit.

use std::collections::{BTreeMap, HashMap};

use cli::{Error, Input};
use delivery_records::{LintCounts, LintFinding, LintLevel};
use gate_options::UnreadReports;
use lint::{Diagnostic, Report};
use records::{Finding, Severity, Status};
use serde_json::Value;

use crate::source::Sources;

/// Fingerprints of an earlier run.
#[derive(Debug, Default)]
pub(crate) struct Baseline(std::collections::BTreeSet<String>);

impl Baseline {
    /// Reads what lint-gate printed, in any of its forms.
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let mut known = Self::default();
        for record in input.records::<Value>()? {
            if !known.take(&record?) {
                let hint = "create it with: lint-gate REPORT… >FILE";
                return Err(
                    Error::invalid(format!("reading {input}"), "this is not output of lint-gate").hint(hint)
                );
            }
        }
        Ok(known)
    }

    /// Whether the record is one that lint-gate printed.
    fn take(&mut self, record: &Value) -> bool {
        if let Some(print) = record["fingerprint"].as_str() {
            self.0.insert(print.to_owned());
            return true;
        }
        let runs = record["runs"].as_array();
        let results = runs.into_iter().flatten().filter_map(|run| run["results"].as_array()).flatten();
        let prints =
            results.filter_map(|result| result["partialFingerprints"][crate::written::FINGERPRINT].as_str());
        self.0.extend(prints.map(str::to_owned));
        runs.is_some() || record["record"] == "lint"
    }
}

/// What was read so far.
pub(crate) struct Seen {
    pub(crate) counts: LintCounts,
    sources: Sources,
    baseline: Option<Baseline>,
    findings: Vec<LintFinding>,
    /// How often a rule was broken by one text in one file.
    alike: HashMap<String, u32>,
    /// Findings in lines that are not there.
    lineless: Vec<String>,
}

impl Seen {
    pub(crate) fn new(sources: Sources, baseline: Option<Baseline>) -> Self {
        let (counts, findings, alike) = (LintCounts::default(), Vec::new(), HashMap::new());
        Self { counts, sources, baseline, findings, alike, lineless: Vec::new() }
    }

    pub(crate) fn add(&mut self, name: &str, report: Report) {
        self.counts.reports += 1;
        self.counts
            .why
            .extend(report.analysis_errors.iter().map(|missed| format!("{name} is incomplete: {missed}")));
        for found in report.findings {
            let finding = self.finding(found);
            self.findings.push(finding);
        }
    }

    fn finding(&mut self, found: Diagnostic) -> LintFinding {
        let path = self.sources.path(&found.location);
        let text = found.line.and_then(|line| self.sources.line(&path, line));
        if let (Some(line), None) = (found.line, &text) {
            self.lineless.push(format!("{path} line {line}"));
        }
        // Without the line its message has to do; numbers in it may be those of lines.
        let known_by =
            text.clone().unwrap_or_else(|| found.message.replace(|c: char| c.is_ascii_digit(), ""));
        let print = files::sha256_hex(format!("{}\0{path}\0{known_by}", found.rule).as_bytes());
        let nth = self.alike.entry(print.clone()).or_default();
        *nth += 1;
        let fingerprint =
            if *nth == 1 { print } else { files::sha256_hex(format!("{print}\0{nth}").as_bytes()) };
        let known = self.baseline.as_ref().map(|baseline| baseline.0.contains(&fingerprint));
        let finding = Finding {
            tool: "lint-gate".to_owned(),
            target: found.tool,
            check: found.rule,
            status: if found.suppressed.is_some() { Status::NotApplicable } else { Status::Warn },
            severity: match found.level {
                LintLevel::Error => Severity::High,
                LintLevel::Warning => Severity::Medium,
                LintLevel::Note => Severity::Low,
            },
            file: Some(path).filter(|path| !path.is_empty()),
            line: found.line,
            current: text,
            want: None,
            why: found.message,
            fix: None,
            reference: found.help_url,
        };
        let known = if known == Some(true) { known } else { found.is_in_baseline.or(known) };
        LintFinding { finding, level: found.level, fingerprint, known }
    }

    /// The lines that are not among the sources.
    pub(crate) fn lineless(&self) -> &[String] {
        &self.lineless
    }

    /// The judgement, and all findings by file and line.
    pub(crate) fn judged(
        mut self,
        least: LintLevel,
        max: u64,
        unread: &UnreadReports,
    ) -> (LintCounts, Vec<LintFinding>) {
        let counts = &mut self.counts;
        for one in &mut self.findings {
            counts.findings += 1;
            if one.finding.status == Status::NotApplicable {
                counts.suppressed += 1;
            } else if one.known == Some(true) {
                counts.known += 1;
            } else if one.level >= least {
                counts.counted += 1;
                one.finding.status = Status::Fail;
            }
        }
        if counts.counted > max {
            let word = match least {
                LintLevel::Note => "note",
                LintLevel::Warning => "warning",
                LintLevel::Error => "error",
            };
            let new = if self.baseline.is_some() { "new " } else { "" };
            counts.why.push(format!("{} {new}findings of {word} or worse, --max is {max}", counts.counted));
        }
        counts.why.extend(unread.unmatched.iter().map(|pattern| format!("{pattern} matches no report")));
        counts.pass = unread.verdict(&counts.why);
        counts.unread.clone_from(&unread.files);
        let key = |one: &LintFinding| (one.finding.file.clone(), one.finding.line);
        self.findings.sort_by_cached_key(key);
        (self.counts, self.findings)
    }
}

/// Findings by linter, for forms that keep them apart.
pub(crate) fn by_tool(findings: &[LintFinding]) -> BTreeMap<&str, Vec<&LintFinding>> {
    let mut tools: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for finding in findings {
        tools.entry(finding.finding.target.as_str()).or_default().push(finding);
    }
    tools
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(
        lines: &[(u32, &str)],
        text: &str,
        before: Option<&[LintFinding]>,
        max: u64,
    ) -> (LintCounts, Vec<LintFinding>) {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("a.c"), text).unwrap();
        let errors: String = lines
            .iter()
            .map(|(line, level)| format!("<error line='{line}' severity='{level}' source='r'/>"))
            .collect();
        let baseline = before.map(|all| Baseline(all.iter().map(|one| one.fingerprint.clone()).collect()));
        let mut seen = Seen::new(Sources::new(folder.path()), baseline);
        let report = format!("<checkstyle><file name='/w/a.c'>{errors}</file></checkstyle>");
        seen.add("r.xml", lint::parse(&report).unwrap());
        seen.judged(LintLevel::Warning, max, &UnreadReports::default())
    }

    #[test]
    fn a_line_that_moved_is_no_new_finding_and_another_of_its_kind_is() {
        let (_, before) = judged(&[(1, "error")], "goto a;\n", None, 0);
        let (moved, _) = judged(&[(3, "error")], "\n\n  goto  a;\n", Some(&before), 0);
        assert_eq!((moved.pass, moved.known), (Some(true), 1));
        let (more, _) = judged(&[(1, "error"), (2, "error")], "goto a;\ngoto a;\n", Some(&before), 0);
        assert_eq!((more.pass, more.known, more.counted), (Some(false), 1, 1));
        let (changed, _) = judged(&[(1, "error")], "goto b;\n", Some(&before), 0);
        assert_eq!(changed.why, ["1 new findings of warning or worse, --max is 0"]);
    }

    #[test]
    fn what_is_below_the_level_does_not_count_and_the_limit_is_the_last_that_passes() {
        let lines = [(1, "info"), (1, "warning"), (1, "error")];
        assert_eq!(judged(&lines, "x\n", None, 2).0.pass, Some(true));
        assert_eq!(judged(&lines, "x\n", None, 1).0.pass, Some(false));
    }
}
