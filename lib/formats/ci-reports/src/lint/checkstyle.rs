//! Parses Checkstyle reports: `<checkstyle><file name><error line severity message
//! source/></file></checkstyle>`.

use xml::{Node, children, non_empty_attribute};

use crate::lint::{Diagnostic, FileLocation, Level, Report, parse_line_number};

pub(crate) fn parse(root: Node) -> Report {
    let mut report = Report::default();
    report.check_children(root, &["file", "exception"]);
    for file in children(root, "file") {
        report.check_children(file, &["error", "exception"]);
        let location = FileLocation {
            path: non_empty_attribute(file, "name").unwrap_or_default().to_owned(),
            source_roots: Vec::new(),
        };
        report.findings.extend(children(file, "error").map(|error| parse_finding(error, &location)));
        let exceptions =
            children(file, "exception").map(|_| format!("{}: Checkstyle stopped there", location.path));
        report.analysis_errors.extend(exceptions);
    }

    let exceptions = children(root, "exception").map(|_| "Checkstyle stopped early".to_owned());
    report.analysis_errors.extend(exceptions);
    report
}

fn parse_finding(error: Node, location: &FileLocation) -> Diagnostic {
    let source = non_empty_attribute(error, "source").unwrap_or("unnamed");
    // Checkstyle's built-in rules are class names: `…checks.blocks.NeedBracesCheck` is the module
    // `NeedBraces`.
    let class = source.rsplit('.').next().and_then(|class| class.strip_suffix("Check"));
    let rule = class.unwrap_or(source);
    let severity = non_empty_attribute(error, "severity").unwrap_or("error").to_ascii_lowercase();

    Diagnostic {
        tool: "checkstyle".to_owned(),
        rule: rule.to_owned(),
        level: match severity.as_str() {
            "info" | "ignore" => Level::Note,
            "warning" => Level::Warning,
            _ => Level::Error,
        },
        message: non_empty_attribute(error, "message").unwrap_or_default().to_owned(),
        location: location.clone(),
        line: parse_line_number(non_empty_attribute(error, "line")),
        help_url: None,
        suppression_reason: if severity == "ignore" {
            Some("its severity is `ignore`".to_owned())
        } else {
            None
        },
        is_in_baseline: None,
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::{Level, parse};

    #[test]
    fn shortens_check_class_names_to_module_names() {
        let rule_of_source = |source: &str| {
            let report_xml =
                format!("<checkstyle><file name='a'><error source='{source}'/></file></checkstyle>");
            parse(&report_xml).unwrap().findings.remove(0).rule
        };
        assert_eq!(
            rule_of_source("com.puppycrawl.tools.checkstyle.checks.blocks.NeedBracesCheck"),
            "NeedBraces"
        );
        assert_eq!(rule_of_source("eslint.rules.semi"), "eslint.rules.semi");
    }

    #[test]
    fn reports_exceptions_as_analysis_errors() {
        let report =
            parse("<checkstyle><file name='A.java'><exception>trace</exception></file></checkstyle>")
                .unwrap();
        assert_eq!(report.analysis_errors, ["A.java: Checkstyle stopped there"]);
    }

    #[test]
    fn missing_severity_defaults_to_error() {
        let report = parse("<checkstyle><file name='a'><error line='0'/></file></checkstyle>").unwrap();
        assert_eq!((report.findings[0].level, report.findings[0].line), (Level::Error, None));
    }
}
