//! `<pmd><file name><violation beginline rule priority>text</violation></file></pmd>`.

use xml::{Node, children, non_empty_attribute};

use crate::{Found, Level, Place, Report, line};

pub(crate) fn read(root: Node) -> Report {
    let mut report = Report::default();
    for file in children(root, "file") {
        let place = place(file, "name");
        report.findings.extend(children(file, "violation").map(|violation| Found {
            rule: non_empty_attribute(violation, "rule").unwrap_or("unnamed").to_owned(),
            // As PMD itself does when it writes SARIF.
            level: match non_empty_attribute(violation, "priority").unwrap_or_default() {
                "4" | "5" => Level::Note,
                "3" => Level::Warning,
                _ => Level::Error,
            },
            line: line(non_empty_attribute(violation, "beginline")),
            help: non_empty_attribute(violation, "externalInfoUrl").map(str::to_owned),
            ..found(xml::text(violation), place.clone())
        }));
    }
    report.findings.extend(children(root, "suppressedviolation").map(|suppressed| {
        let why = non_empty_attribute(suppressed, "usermsg")
            .or_else(|| non_empty_attribute(suppressed, "suppressiontype"));
        Found {
            level: Level::Note,
            suppressed: Some(why.unwrap_or("suppressed").to_owned()),
            ..found(
                non_empty_attribute(suppressed, "msg").unwrap_or_default().to_owned(),
                place(suppressed, "filename"),
            )
        }
    }));
    let broken = children(root, "error")
        .map(|error| (non_empty_attribute(error, "filename"), non_empty_attribute(error, "msg")));
    let wrong = children(root, "configerror")
        .map(|error| (non_empty_attribute(error, "rule"), non_empty_attribute(error, "msg")));
    let missed = broken
        .chain(wrong)
        .map(|(at, why)| format!("{}: {}", at.unwrap_or("PMD"), why.unwrap_or("an error")));
    report.missed.extend(missed);
    report
}

fn place(node: Node, name: &str) -> Place {
    Place { path: non_empty_attribute(node, name).unwrap_or_default().to_owned(), roots: Vec::new() }
}

fn found(message: String, place: Place) -> Found {
    Found {
        tool: "pmd".to_owned(),
        rule: "unnamed".to_owned(),
        level: Level::Error,
        message,
        place,
        line: None,
        help: None,
        suppressed: None,
        known: None,
    }
}

#[cfg(test)]
mod tests {
    use crate::{Level, read};

    #[test]
    fn violations_count_suppressed_ones_do_not_and_unread_files_are_missed() {
        let report = read(
            "<pmd xmlns='http://pmd.sourceforge.net/report/2.0.0'><file name='/w/A.java'>\
             <violation beginline='7' rule='UnusedLocalVariable' priority='3'>\n Avoid x \n</violation></file>\
             <suppressedviolation filename='/w/B.java' suppressiontype='//nopmd' msg='m' usermsg='later'/>\
             <error filename='/w/C.java' msg='cannot be parsed'/></pmd>",
        )
        .unwrap();
        let [one, two] = &report.findings[..] else { panic!("{report:?}") };
        assert_eq!((one.level, one.line, one.message.as_str()), (Level::Warning, Some(7), "Avoid x"));
        assert_eq!(two.suppressed.as_deref(), Some("later"));
        assert_eq!(report.missed, ["/w/C.java: cannot be parsed"]);
    }
}
