//! Parses PMD reports: `<pmd><file name><violation beginline rule priority>text</violation></file></pmd>`.

use xml::{Node, children, non_empty_attribute};

use crate::lint::{Diagnostic, FileLocation, Level, Report, parse_line_number};

pub(crate) fn parse(root: Node) -> Report {
    let mut report = Report::default();
    report.check_children(root, &["file", "suppressedviolation", "error", "configerror"]);
    for file in children(root, "file") {
        report.check_children(file, &["violation"]);
        let location = parse_location(file, "name");
        report.findings.extend(children(file, "violation").map(|violation| Diagnostic {
            rule: non_empty_attribute(violation, "rule").unwrap_or("unnamed").to_owned(),
            // PMD uses the same mapping when it writes SARIF.
            level: match non_empty_attribute(violation, "priority").unwrap_or_default() {
                "4" | "5" => Level::Note,
                "3" => Level::Warning,
                _ => Level::Error,
            },
            line: parse_line_number(non_empty_attribute(violation, "beginline")),
            help_url: non_empty_attribute(violation, "externalInfoUrl").map(str::to_owned),
            ..base_finding(xml::text(violation), location.clone())
        }));
    }

    report.findings.extend(children(root, "suppressedviolation").map(|suppressed| {
        let reason = non_empty_attribute(suppressed, "usermsg")
            .or_else(|| non_empty_attribute(suppressed, "suppressiontype"));
        Diagnostic {
            level: Level::Note,
            suppression_reason: Some(reason.unwrap_or("suppressed").to_owned()),
            ..base_finding(
                non_empty_attribute(suppressed, "msg").unwrap_or_default().to_owned(),
                parse_location(suppressed, "filename"),
            )
        }
    }));

    report.analysis_errors.extend(describe_errors(root, "error", "filename"));
    // PMD drops a misconfigured rule and runs the others.
    report.warnings.extend(
        describe_errors(root, "configerror", "rule").map(|error| format!("PMD did not run the rule {error}")),
    );
    report
}

/// Parses a report of CPD, the detector of copied code: one finding for each place that has a copy.
pub(crate) fn parse_duplications(root: Node) -> Report {
    let mut report = Report::default();
    report.check_children(root, &["file", "duplication", "error"]);
    for duplication in children(root, "duplication") {
        let message =
            format!("{} duplicated lines", non_empty_attribute(duplication, "lines").unwrap_or("some"));
        report.findings.extend(children(duplication, "file").map(|file| Diagnostic {
            tool: "cpd".to_owned(),
            rule: "duplication".to_owned(),
            level: Level::Warning,
            line: parse_line_number(non_empty_attribute(file, "line")),
            ..base_finding(message.clone(), parse_location(file, "path"))
        }));
    }

    report.analysis_errors.extend(describe_errors(root, "error", "filename"));
    report
}

fn describe_errors(root: Node, element: &'static str, subject: &'static str) -> impl Iterator<Item = String> {
    children(root, element).map(move |error| {
        let subject = non_empty_attribute(error, subject);
        let message = non_empty_attribute(error, "msg");
        format!("{}: {}", subject.unwrap_or("PMD"), message.unwrap_or("an error"))
    })
}

fn parse_location(node: Node, attribute: &str) -> FileLocation {
    FileLocation {
        path: non_empty_attribute(node, attribute).unwrap_or_default().to_owned(),
        source_roots: Vec::new(),
    }
}

fn base_finding(message: String, location: FileLocation) -> Diagnostic {
    Diagnostic {
        tool: "pmd".to_owned(),
        rule: "unnamed".to_owned(),
        level: Level::Error,
        message,
        location,
        line: None,
        help_url: None,
        suppression_reason: None,
        is_in_baseline: None,
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::{Level, parse};

    #[test]
    fn parses_violations_suppressions_and_processing_errors() {
        let report = parse(
            "<pmd xmlns='http://pmd.sourceforge.net/report/2.0.0'><file name='/w/A.java'>\
             <violation beginline='7' rule='UnusedLocalVariable' priority='3'>\n Avoid x \n</violation></file>\
             <suppressedviolation filename='/w/B.java' suppressiontype='//nopmd' msg='m' usermsg='later'/>\
             <error filename='/w/C.java' msg='cannot be parsed'/></pmd>",
        )
        .unwrap();
        let [violation, suppressed] = &report.findings[..] else { panic!("{report:?}") };
        assert_eq!(
            (violation.level, violation.line, violation.message.as_str()),
            (Level::Warning, Some(7), "Avoid x")
        );
        assert_eq!(suppressed.suppression_reason.as_deref(), Some("later"));
        assert_eq!(report.analysis_errors, ["/w/C.java: cannot be parsed"]);
    }

    #[test]
    fn a_misconfigured_rule_is_a_warning() {
        let report =
            parse("<pmd><configerror rule='LoosePackageCoupling' msg='No packages specified'/></pmd>")
                .unwrap();
        assert!(report.analysis_errors.is_empty());
        assert_eq!(report.warnings, ["PMD did not run the rule LoosePackageCoupling: No packages specified"]);
    }

    #[test]
    fn each_copy_of_duplicated_code_is_a_finding() {
        let copies = "<file line='3' path='A.java'/><file line='9' path='B.java'/>";
        let report = parse(&format!(
            "<pmd-cpd><file path='A.java'/><duplication lines='20'>{copies}</duplication></pmd-cpd>"
        ))
        .unwrap();
        let places: Vec<_> =
            report.findings.iter().map(|copy| (copy.location.path.as_str(), copy.line)).collect();
        assert_eq!(places, [("A.java", Some(3)), ("B.java", Some(9))]);
    }
}
