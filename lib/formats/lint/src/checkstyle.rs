//! `<checkstyle><file name><error line severity message source/></file></checkstyle>`.

use xml::{Node, children, non_empty_attribute};

use crate::{Found, Level, Place, Report, line};

pub(crate) fn read(root: Node) -> Report {
    let mut report = Report::default();
    for file in children(root, "file") {
        let place = Place {
            path: non_empty_attribute(file, "name").unwrap_or_default().to_owned(),
            roots: Vec::new(),
        };
        report.findings.extend(children(file, "error").map(|error| found(error, &place)));
        let broken = children(file, "exception").map(|_| format!("{}: Checkstyle stopped there", place.path));
        report.missed.extend(broken);
    }
    let broken = children(root, "exception").map(|_| "Checkstyle stopped early".to_owned());
    report.missed.extend(broken);
    report
}

fn found(error: Node, place: &Place) -> Found {
    let source = non_empty_attribute(error, "source").unwrap_or("unnamed");
    // Checkstyle's own are classes: `…checks.blocks.NeedBracesCheck` is the module `NeedBraces`.
    let class = source.rsplit('.').next().and_then(|class| class.strip_suffix("Check"));
    let rule = class.unwrap_or(source);
    let severity = non_empty_attribute(error, "severity").unwrap_or("error").to_ascii_lowercase();
    Found {
        tool: "checkstyle".to_owned(),
        rule: rule.to_owned(),
        level: match severity.as_str() {
            "info" | "ignore" => Level::Note,
            "warning" => Level::Warning,
            _ => Level::Error,
        },
        message: non_empty_attribute(error, "message").unwrap_or_default().to_owned(),
        place: place.clone(),
        line: line(non_empty_attribute(error, "line")),
        help: None,
        suppressed: (severity == "ignore").then(|| "its severity is `ignore`".to_owned()),
        known: None,
    }
}

#[cfg(test)]
mod tests {
    use crate::{Level, read};

    #[test]
    fn a_rule_has_the_name_that_its_users_know() {
        let rule = |source: &str| {
            let text = format!("<checkstyle><file name='a'><error source='{source}'/></file></checkstyle>");
            read(&text).unwrap().findings.remove(0).rule
        };
        assert_eq!(rule("com.puppycrawl.tools.checkstyle.checks.blocks.NeedBracesCheck"), "NeedBraces");
        assert_eq!(rule("eslint.rules.semi"), "eslint.rules.semi");
    }

    #[test]
    fn a_file_it_broke_off_at_is_missed() {
        let report =
            read("<checkstyle><file name='A.java'><exception>trace</exception></file></checkstyle>").unwrap();
        assert_eq!(report.missed, ["A.java: Checkstyle stopped there"]);
    }

    #[test]
    fn what_has_no_severity_is_serious() {
        let report = read("<checkstyle><file name='a'><error line='0'/></file></checkstyle>").unwrap();
        assert_eq!((report.findings[0].level, report.findings[0].line), (Level::Error, None));
    }
}
