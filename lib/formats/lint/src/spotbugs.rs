//! `<BugCollection><Project><SrcDir/></Project><BugInstance type priority>…</BugInstance></BugCollection>`.

use xml::{Node, children, non_empty_attribute};

use crate::{Found, Level, Place, Report, line};

pub(crate) fn read(root: Node) -> Report {
    let sources = children(root, "Project").flat_map(|project| children(project, "SrcDir"));
    let roots: Vec<_> = sources.map(xml::text).filter(|root| !root.is_empty()).collect();
    let findings = children(root, "BugInstance").map(|bug| found(bug, &roots)).collect();
    let mut missed = Vec::new();
    for errors in children(root, "Errors") {
        let told = children(errors, "Error").filter_map(|error| children(error, "ErrorMessage").next());
        missed.extend(told.map(|message| format!("SpotBugs: {}", xml::text(message))));
        // Classes that were missing hide little; classes it could not read hide all that is in them.
        if missed.is_empty() && non_empty_attribute(errors, "errors").is_some_and(|count| count.trim() != "0")
        {
            missed.push("SpotBugs could not analyse all classes".to_owned());
        }
    }
    Report { findings, missed }
}

fn found(bug: Node, roots: &[String]) -> Found {
    let rule = non_empty_attribute(bug, "type").unwrap_or("unnamed");
    let message = ["LongMessage", "ShortMessage"].into_iter().find_map(|name| children(bug, name).next());
    let source = source(bug);
    let path = source.and_then(|line| {
        non_empty_attribute(line, "relSourcepath").or_else(|| non_empty_attribute(line, "sourcepath"))
    });
    Found {
        tool: "spotbugs".to_owned(),
        rule: rule.to_owned(),
        level: match non_empty_attribute(bug, "priority").unwrap_or_default() {
            "1" => Level::Error,
            "3" | "4" | "5" => Level::Note,
            _ => Level::Warning,
        },
        message: message.map_or_else(|| rule.to_owned(), xml::text),
        place: Place { path: path.unwrap_or_default().to_owned(), roots: roots.to_vec() },
        line: source.and_then(|source| line(non_empty_attribute(source, "start"))),
        help: None,
        suppressed: None,
        known: None,
    }
}

/// The line that matters: the bug's own, else that of the method, else that of the class.
fn source<'a, 'b>(bug: Node<'a, 'b>) -> Option<Node<'a, 'b>> {
    let own = || children(bug, "SourceLine");
    let primary = own().find(|line| non_empty_attribute(*line, "primary").is_some()).or_else(|| own().next());
    let of = |name| children(bug, name).find_map(|part| children(part, "SourceLine").next());
    primary.or_else(|| of("Method")).or_else(|| of("Field")).or_else(|| of("Class"))
}

#[cfg(test)]
mod tests {
    use crate::{Level, read};

    #[test]
    fn the_line_is_the_bugs_own_or_that_of_its_method() {
        let method = "<Class><SourceLine start='1' sourcepath='a/B.java'/></Class><Method><SourceLine start='7' sourcepath='a/B.java'/></Method>";
        let line = |own: &str| {
            let bug = format!("<BugInstance type='NP' priority='1'>{method}{own}</BugInstance>");
            let text =
                format!("<BugCollection><Project><SrcDir>/w/src</SrcDir></Project>{bug}</BugCollection>");
            let found = read(&text).unwrap().findings.remove(0);
            assert_eq!(
                (found.level, found.place.roots.len(), found.place.path.as_str()),
                (Level::Error, 1, "a/B.java")
            );
            found.line
        };
        assert_eq!(line(""), Some(7));
        assert_eq!(line("<SourceLine start='9' sourcepath='a/B.java'/>"), Some(9));
    }

    #[test]
    fn classes_it_could_not_analyse_are_missed() {
        let missed = |errors: &str| read(&format!("<BugCollection>{errors}</BugCollection>")).unwrap().missed;
        assert!(missed("<Errors errors='0' missingClasses='4'/>").is_empty());
        assert_eq!(missed("<Errors errors='1'/>"), ["SpotBugs could not analyse all classes"]);
        let told =
            "<Errors errors='1'><Error><ErrorMessage>Unable to read a/B</ErrorMessage></Error></Errors>";
        assert_eq!(missed(told), ["SpotBugs: Unable to read a/B"]);
    }
}
