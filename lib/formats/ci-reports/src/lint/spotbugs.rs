//! Parses `SpotBugs` reports: `<BugCollection><Project><SrcDir/></Project><BugInstance type
//! priority>…</BugInstance></BugCollection>`.
//!
//! The Maven plugin derives a second format from it, `spotbugs.xml`, which has the bugs in
//! `<file classname>` elements and their details in attributes.

use xml::{Node, children, non_empty_attribute};

use crate::lint::{Diagnostic, FileLocation, Level, Report, parse_line_number};

/// The children of the root element, in either format.
const ROOT_CHILDREN: [&str; 12] = [
    "Project",
    "BugInstance",
    "BugCategory",
    "BugPattern",
    "BugCode",
    "Errors",
    "FindBugsSummary",
    "SummaryHTML",
    "ClassFeatures",
    "History",
    "file",
    "Error",
];

pub(crate) fn parse(root: Node) -> Report {
    let source_dirs = children(root, "Project").flat_map(|project| children(project, "SrcDir"));
    let source_roots: Vec<_> = source_dirs.map(xml::text).filter(|root| !root.is_empty()).collect();
    let findings = children(root, "BugInstance").map(|bug| parse_finding(bug, &source_roots)).collect();
    let mut analysis_errors = Vec::new();
    for errors in children(root, "Errors") {
        let messages = children(errors, "Error").filter_map(|error| children(error, "ErrorMessage").next());
        analysis_errors.extend(messages.map(|message| format!("SpotBugs: {}", xml::text(message))));
        // Missing dependencies hide few bugs and are ignored, but a class that could not be analyzed hides
        // all of its bugs.
        if analysis_errors.is_empty()
            && non_empty_attribute(errors, "errors").is_some_and(|count| count.trim() != "0")
        {
            analysis_errors.push("SpotBugs could not analyse all classes".to_owned());
        }
    }

    let derived_errors = children(root, "Error").flat_map(|errors| children(errors, "AnalysisError"));
    analysis_errors.extend(derived_errors.map(|error| format!("SpotBugs: {}", xml::text(error))));
    let mut report = Report { findings, analysis_errors, ..Report::default() };
    report.check_children(root, &ROOT_CHILDREN);

    for file in children(root, "file") {
        report.is_derived = true;
        report.check_children(file, &["BugInstance"]);
        let class = non_empty_attribute(file, "classname");
        report.findings.extend(
            children(file, "BugInstance").map(|bug| parse_derived_finding(bug, class, &source_roots)),
        );
    }
    report
}

/// Parses a bug of the Maven plugin's format. It names no source file, so that of the outermost class is
/// assumed.
fn parse_derived_finding(bug: Node, class: Option<&str>, roots: &[String]) -> Diagnostic {
    let mut finding = parse_finding(bug, roots);
    if let Some(outer_class) = class.and_then(|class| class.split('$').next()) {
        finding.location.path = format!("{}.java", outer_class.replace('.', "/"));
    }
    if let Some(message) = non_empty_attribute(bug, "message") {
        message.trim().clone_into(&mut finding.message);
    }
    finding.line = parse_line_number(non_empty_attribute(bug, "lineNumber"));
    finding
}

fn parse_finding(bug: Node, roots: &[String]) -> Diagnostic {
    let rule = non_empty_attribute(bug, "type").unwrap_or("unnamed");
    let message = ["LongMessage", "ShortMessage"].into_iter().find_map(|name| children(bug, name).next());
    let source_line = primary_source_line(bug);
    let path = source_line.and_then(|line| {
        non_empty_attribute(line, "relSourcepath").or_else(|| non_empty_attribute(line, "sourcepath"))
    });

    Diagnostic {
        tool: "spotbugs".to_owned(),
        rule: rule.to_owned(),
        level: match non_empty_attribute(bug, "priority").unwrap_or_default() {
            "2" | "Normal" | "Medium" => Level::Warning,
            "3" | "4" | "5" | "Low" | "Exp" | "Ignore" => Level::Note,
            _ => Level::Error,
        },
        message: message.map_or_else(|| rule.to_owned(), xml::text),
        location: FileLocation { path: path.unwrap_or_default().to_owned(), source_roots: roots.to_vec() },
        line: source_line
            .and_then(|source_line| parse_line_number(non_empty_attribute(source_line, "start"))),
        help_url: None,
        suppression_reason: None,
        is_in_baseline: None,
    }
}

/// Returns the most specific `SourceLine`: that of the bug, or else of its method, field or class.
fn primary_source_line<'a, 'b>(bug: Node<'a, 'b>) -> Option<Node<'a, 'b>> {
    let direct_lines = || children(bug, "SourceLine");
    let primary_line = direct_lines()
        .find(|line| non_empty_attribute(*line, "primary").is_some())
        .or_else(|| direct_lines().next());
    let line_in = |name| children(bug, name).find_map(|part| children(part, "SourceLine").next());
    primary_line.or_else(|| line_in("Method")).or_else(|| line_in("Field")).or_else(|| line_in("Class"))
}

#[cfg(test)]
mod tests {
    use crate::lint::{Level, parse};

    #[test]
    fn prefers_the_bug_line_over_the_method_line() {
        let method = "<Class><SourceLine start='1' sourcepath='a/B.java'/></Class><Method><SourceLine start='7' sourcepath='a/B.java'/></Method>";
        let line = |source_line: &str| {
            let bug = format!("<BugInstance type='NP' priority='1'>{method}{source_line}</BugInstance>");
            let report_xml =
                format!("<BugCollection><Project><SrcDir>/w/src</SrcDir></Project>{bug}</BugCollection>");
            let finding = parse(&report_xml).unwrap().findings.remove(0);
            assert_eq!(
                (finding.level, finding.location.source_roots.len(), finding.location.path.as_str()),
                (Level::Error, 1, "a/B.java")
            );
            finding.line
        };
        assert_eq!(line(""), Some(7));
        assert_eq!(line("<SourceLine start='9' sourcepath='a/B.java'/>"), Some(9));
    }

    #[test]
    fn reports_unanalyzed_classes_as_analysis_errors() {
        let analysis_errors = |errors: &str| {
            parse(&format!("<BugCollection>{errors}</BugCollection>")).unwrap().analysis_errors
        };
        assert!(analysis_errors("<Errors errors='0' missingClasses='4'/>").is_empty());
        assert_eq!(analysis_errors("<Errors errors='1'/>"), ["SpotBugs could not analyse all classes"]);
        let errors_with_message =
            "<Errors errors='1'><Error><ErrorMessage>Unable to read a/B</ErrorMessage></Error></Errors>";
        assert_eq!(analysis_errors(errors_with_message), ["SpotBugs: Unable to read a/B"]);
    }

    #[test]
    fn parses_the_format_of_the_maven_plugin() {
        let report = parse(
            "<BugCollection><file classname='a.B$1'><BugInstance type='NP' priority='High' message='null' lineNumber='12'/>\
             <BugInstance type='SE' priority='Low' lineNumber='-1'/></file><Error><AnalysisError>a.C</AnalysisError></Error></BugCollection>",
        ).unwrap();
        let [high, low] = &report.findings[..] else { panic!("{report:?}") };
        assert_eq!(
            (high.level, high.location.path.as_str(), high.line, high.message.as_str()),
            (Level::Error, "a/B.java", Some(12), "null")
        );
        assert_eq!((low.level, low.line), (Level::Note, None));
        assert_eq!(report.analysis_errors, ["SpotBugs: a.C"]);
    }
}
