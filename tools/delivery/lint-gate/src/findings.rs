//! Normalizes findings, and compares them with the baseline and the limit.

use std::collections::{BTreeMap, HashMap};

use ci_options::gate::UnreadReports;
use ci_reports::lint::{Diagnostic, Report};
use cli::{Error, Input};
use delivery_records::{LintCounts, LintFinding, LintLevel};
use records::{Finding, Severity, Status};
use serde_json::Value;

use crate::source::Sources;

/// Fingerprints of the lint findings of an earlier run, which `--new-only` ignores.
#[derive(Debug, Default)]
pub(crate) struct Baseline(std::collections::BTreeSet<String>);

impl Baseline {
    /// Reads earlier output of lint-gate, in any of its formats.
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let mut baseline = Self::default();
        for record in input.records::<Value>()? {
            if !baseline.add_record(&record?) {
                let hint = "create it with: lint-gate REPORT… >FILE";
                return Err(
                    Error::invalid(format!("reading {input}"), "this is not output of lint-gate").hint(hint)
                );
            }
        }
        Ok(baseline)
    }

    /// Adds the fingerprints in a record; returns false if lint-gate did not print the record.
    fn add_record(&mut self, record: &Value) -> bool {
        if let Some(fingerprint) = record["fingerprint"].as_str() {
            self.0.insert(fingerprint.to_owned());
            return true;
        }
        let runs = record["runs"].as_array();
        let results = runs.into_iter().flatten().filter_map(|run| run["results"].as_array()).flatten();
        let fingerprints = results
            .filter_map(|result| result["partialFingerprints"][crate::export::FINGERPRINT_KEY].as_str());
        self.0.extend(fingerprints.map(str::to_owned));
        runs.is_some() || record["record"] == "lint"
    }
}

/// The findings of the reports read so far.
pub(crate) struct FindingCollector {
    pub(crate) counts: LintCounts,
    sources: Sources,
    baseline: Option<Baseline>,
    findings: Vec<LintFinding>,
    /// The number of findings with the same rule, file and line text, by their hash.
    occurrences: HashMap<String, u32>,
    /// The locations of findings whose source line was not found.
    missing_lines: Vec<String>,
    /// The findings of derived reports, which wait until all original reports are read.
    derived_findings: Vec<Diagnostic>,
}

impl FindingCollector {
    pub(crate) fn new(sources: Sources, baseline: Option<Baseline>) -> Self {
        let counts = LintCounts::default();
        let findings = Vec::new();
        let occurrences = HashMap::new();

        Self {
            counts,
            sources,
            baseline,
            findings,
            occurrences,
            missing_lines: Vec::new(),
            derived_findings: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, name: &str, report: Report) {
        self.counts.reports += 1;
        self.counts
            .why
            .extend(report.analysis_errors.iter().map(|missed| format!("{name} is incomplete: {missed}")));
        if report.is_derived {
            self.derived_findings.extend(report.findings);
            return;
        }

        for diagnostic in report.findings {
            let finding = self.normalize(diagnostic);
            self.findings.push(finding);
        }
    }

    /// Adds the findings of derived reports that no original report has. Call it after the last report.
    pub(crate) fn add_derived_findings(&mut self) {
        if self.derived_findings.is_empty() {
            return;
        }

        let mut originals: HashMap<_, u32> = HashMap::new();
        for LintFinding { finding, .. } in &self.findings {
            *originals.entry((finding.check.clone(), finding.why.clone())).or_default() += 1;
        }

        for diagnostic in std::mem::take(&mut self.derived_findings) {
            if let Some(count @ 1..) =
                originals.get_mut(&(diagnostic.rule.clone(), diagnostic.message.clone()))
            {
                *count -= 1;
            } else {
                let finding = self.normalize(diagnostic);
                self.findings.push(finding);
            }
        }
    }

    fn normalize(&mut self, diagnostic: Diagnostic) -> LintFinding {
        let path = self.sources.resolve_path(&diagnostic.location);
        let source_line = diagnostic.line.and_then(|line| self.sources.line(&path, line));
        if let (Some(line), None) = (diagnostic.line, &source_line) {
            self.missing_lines.push(format!("{path} line {line}"));
        }

        // Without the source line, use the message, minus its digits, which may be line numbers.
        let identity = source_line
            .clone()
            .unwrap_or_else(|| diagnostic.message.replace(|c: char| c.is_ascii_digit(), ""));
        let hash = files::sha256_hex(format!("{}\0{path}\0{identity}", diagnostic.rule).as_bytes());
        let occurrence = self.occurrences.entry(hash.clone()).or_default();
        *occurrence += 1;

        // Equal findings in one file are told apart by their number.
        let fingerprint = if *occurrence == 1 {
            hash
        } else {
            files::sha256_hex(format!("{hash}\0{occurrence}").as_bytes())
        };
        let is_known = self.baseline.as_ref().map(|baseline| baseline.0.contains(&fingerprint));
        let finding = Finding {
            tool: "lint-gate".to_owned(),
            target: diagnostic.tool,
            check: diagnostic.rule,
            status: if diagnostic.suppression_reason.is_some() {
                Status::NotApplicable
            } else {
                Status::Warn
            },
            severity: match diagnostic.level {
                LintLevel::Error => Severity::High,
                LintLevel::Warning => Severity::Medium,
                LintLevel::Note => Severity::Low,
            },
            file: Some(path).filter(|path| !path.is_empty()),
            line: diagnostic.line,
            current: source_line,
            want: None,
            why: diagnostic.message,
            fix: None,
            reference: diagnostic.help_url,
        };
        // A finding is known if either `--new-only` or the report's own baseline has it.
        let is_known = if is_known == Some(true) { is_known } else { diagnostic.is_in_baseline.or(is_known) };
        LintFinding { finding, level: diagnostic.level, fingerprint, known: is_known }
    }

    /// Returns the locations of findings whose source line was not found.
    pub(crate) fn missing_lines(&self) -> &[String] {
        &self.missing_lines
    }

    /// Returns the counts with the verdict, and all findings sorted by file and line.
    pub(crate) fn evaluate(
        mut self,
        min_level: LintLevel,
        max: u64,
        unread: &UnreadReports,
    ) -> (LintCounts, Vec<LintFinding>) {
        let counts = &mut self.counts;
        for entry in &mut self.findings {
            counts.findings += 1;
            if entry.finding.status == Status::NotApplicable {
                counts.suppressed += 1;
            } else if entry.known == Some(true) {
                counts.known += 1;
            } else if entry.level >= min_level {
                counts.counted += 1;
                entry.finding.status = Status::Fail;
            }
        }

        if counts.counted > max {
            let level_name = match min_level {
                LintLevel::Note => "note",
                LintLevel::Warning => "warning",
                LintLevel::Error => "error",
            };
            let new_prefix = if self.baseline.is_some() { "new " } else { "" };
            counts.why.push(format!(
                "{} {new_prefix}findings of {level_name} or worse, --max is {max}",
                counts.counted
            ));
        }

        counts
            .why
            .extend(unread.unmatched_patterns.iter().map(|pattern| format!("{pattern} matches no report")));
        counts.pass = unread.verdict(&counts.why);
        counts.unread.clone_from(&unread.files);

        let sort_key = |entry: &LintFinding| (entry.finding.file.clone(), entry.finding.line);
        self.findings.sort_by_cached_key(sort_key);
        (self.counts, self.findings)
    }
}

/// Groups findings by linter, for formats that list each linter separately.
pub(crate) fn group_by_tool(findings: &[LintFinding]) -> BTreeMap<&str, Vec<&LintFinding>> {
    let mut tools: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for finding in findings {
        tools.entry(finding.finding.target.as_str()).or_default().push(finding);
    }
    tools
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evaluate(
        lines: &[(u32, &str)],
        text: &str,
        before: Option<&[LintFinding]>,
        max: u64,
    ) -> (LintCounts, Vec<LintFinding>) {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a.c"), text).unwrap();
        let errors: String = lines
            .iter()
            .map(|(line, level)| format!("<error line='{line}' severity='{level}' source='r'/>"))
            .collect();
        let baseline = before
            .map(|findings| Baseline(findings.iter().map(|finding| finding.fingerprint.clone()).collect()));
        let mut collector = FindingCollector::new(Sources::new(dir.path()), baseline);
        let report = format!("<checkstyle><file name='/w/a.c'>{errors}</file></checkstyle>");
        collector.add("r.xml", ci_reports::lint::parse(&report).unwrap());
        collector.evaluate(LintLevel::Warning, max, &UnreadReports::default())
    }

    #[test]
    fn a_moved_line_is_known_but_a_second_occurrence_is_new() {
        let (_, baseline_findings) = evaluate(&[(1, "error")], "goto a;\n", None, 0);
        let (moved_counts, _) = evaluate(&[(3, "error")], "\n\n  goto  a;\n", Some(&baseline_findings), 0);
        assert_eq!((moved_counts.pass, moved_counts.known), (Some(true), 1));

        let (repeated_counts, _) =
            evaluate(&[(1, "error"), (2, "error")], "goto a;\ngoto a;\n", Some(&baseline_findings), 0);
        assert_eq!(
            (repeated_counts.pass, repeated_counts.known, repeated_counts.counted),
            (Some(false), 1, 1)
        );
        let (changed_counts, _) = evaluate(&[(1, "error")], "goto b;\n", Some(&baseline_findings), 0);
        assert_eq!(changed_counts.why, ["1 new findings of warning or worse, --max is 0"]);
    }

    #[test]
    fn ignores_lower_levels_and_treats_the_limit_as_inclusive() {
        let lines = [(1, "info"), (1, "warning"), (1, "error")];
        assert_eq!(evaluate(&lines, "x\n", None, 2).0.pass, Some(true));
        assert_eq!(evaluate(&lines, "x\n", None, 1).0.pass, Some(false));
    }

    #[test]
    fn a_bug_in_both_reports_of_the_maven_plugin_counts_once() {
        let derived = "<file classname='A'><BugInstance type='NP' priority='High' message='null'/></file>";
        let native = "<BugInstance type='NP' priority='1'><LongMessage>null</LongMessage></BugInstance>";
        for reports in [&[derived][..], &[derived, native]] {
            let mut collector = FindingCollector::new(Sources::new(std::path::Path::new(".")), None);
            for report in reports {
                collector.add(
                    "r.xml",
                    ci_reports::lint::parse(&format!("<BugCollection>{report}</BugCollection>")).unwrap(),
                );
            }
            collector.add_derived_findings();
            assert_eq!(collector.evaluate(LintLevel::Error, 0, &UnreadReports::default()).0.counted, 1);
        }
    }
}
