//! Writes `JUnit` XML reports.

use std::collections::HashSet;
use std::fmt::Write;

use crate::junit::{Cause, Outcome, TestCase};

/// Renders a report with a single suite named `suite`.
///
/// Duplicate test names get a numeric suffix, because GitLab shows only the first test with a given name.
pub fn write(suite: &str, cases: &[TestCase]) -> String {
    write_suites(None, &[(suite, cases)])
}

/// Renders a report of several named suites, as [`write()`] does for one.
pub fn write_suites(name: Option<&str>, suites: &[(impl AsRef<str>, impl AsRef<[TestCase]>)]) -> String {
    let name = name.map_or_default(|name| format!(r#"name="{}" "#, escape(name, true)));
    let totals = counters(&suites.iter().flat_map(|(_, cases)| cases.as_ref()));

    // The schema of Jenkins' xUnit plugin allows `skipped` only in a suite.
    let totals = totals.rsplit_once(' ').map_or("", |(others, _)| others);
    let mut xml = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {name}{totals}>\n");
    let mut names = UniqueNames::default();
    for (suite, cases) in suites {
        let suite = escape(suite.as_ref(), true);
        let cases = cases.as_ref().iter();
        let _ = writeln!(xml, "  <testsuite name=\"{suite}\" {}>", counters(&cases));
        for case in cases {
            write_case(&mut xml, case, &names.assign(case));
        }
        xml.push_str("  </testsuite>\n");
    }

    xml + "</testsuites>\n"
}

/// Formats the attributes that count the cases by outcome.
fn counters<'a>(cases: &(impl Iterator<Item = &'a TestCase> + Clone)) -> String {
    let count =
        |predicate: fn(&Outcome) -> bool| cases.clone().filter(|case| predicate(&case.outcome)).count();
    format!(
        r#"tests="{}" failures="{}" errors="{}" skipped="{}""#,
        count(|_| true),
        count(|outcome| matches!(outcome, Outcome::Failed(_))),
        count(|outcome| matches!(outcome, Outcome::Error(_))),
        count(|outcome| matches!(outcome, Outcome::Skipped(_))),
    )
}

fn write_case(xml: &mut String, case: &TestCase, name: &str) {
    let _ = write!(
        xml,
        r#"    <testcase classname="{}" name="{}""#,
        escape(&case.class, true),
        escape(name, true)
    );

    if let Some(file) = &case.file {
        let _ = write!(xml, r#" file="{}""#, escape(file, true));
    }
    if let Some(time) = case.time_s {
        let _ = write!(xml, r#" time="{time}""#);
    }

    match &case.outcome {
        Outcome::Passed(text) if text.is_empty() => return xml.push_str("/>\n"),
        Outcome::Passed(text) => {
            let _ = write!(xml, ">\n      <system-out>{}</system-out>", escape(text, false));
        }
        Outcome::Flaky(cause) => write_cause(xml, "flakyFailure", cause),
        Outcome::Skipped(cause) => write_cause(xml, "skipped", cause),
        Outcome::Failed(cause) => write_cause(xml, "failure", cause),
        Outcome::Error(cause) => write_cause(xml, "error", cause),
    }

    xml.push_str("\n    </testcase>\n");
}

/// Writes a failure, error or skip element. The body starts with the message, because GitLab shows only the
/// body while Jenkins shows both.
fn write_cause(xml: &mut String, element: &str, cause: &Cause) {
    let Cause { kind, message, details } = cause;
    let body = match (details.starts_with(message.as_str()), details.is_empty()) {
        (true, _) => details.clone(),
        (_, true) => message.clone(),
        _ => format!("{message}\n{details}"),
    };
    let _ = write!(
        xml,
        ">\n      <{element} message=\"{}\" type=\"{}\">{}</{element}>",
        escape(message, true),
        escape(kind, true),
        escape(&body, false),
    );
}

/// Escapes text for XML. Most control characters are illegal in XML even when escaped, so they become Unicode
/// control pictures, such as ␛.
fn escape(text: &str, in_attribute: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' if in_attribute => out.push_str("&quot;"),
            // XML parsers would normalize these characters to spaces or other line endings.
            '\n' | '\t' if in_attribute => {
                let _ = write!(out, "&#{};", u32::from(c));
            }
            '\r' => out.push_str("&#13;"),
            '\n' | '\t' => out.push(c),
            '\0'..' ' => out.extend(char::from_u32(0x2400 + u32::from(c))),
            '\u{fffe}' | '\u{ffff}' => out.push(char::REPLACEMENT_CHARACTER),
            c => out.push(c),
        }
    }

    out
}

/// Assigns unique test names within each class.
#[derive(Default)]
struct UniqueNames {
    used_names: HashSet<(String, String)>,
    last_suffix: std::collections::HashMap<(String, String), u32>,
}

impl UniqueNames {
    /// Returns the name of the test case, with a numeric suffix if its class already has a test of that name.
    fn assign(&mut self, case: &TestCase) -> String {
        let class_and_name = (case.class.clone(), case.name.clone());
        let suffix = self.last_suffix.entry(class_and_name.clone()).or_insert(1);
        let mut name = class_and_name;
        while !self.used_names.insert(name.clone()) {
            *suffix += 1;
            name.1 = format!("{} ({suffix})", case.name);
        }
        name.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed_case(name: &str) -> TestCase {
        TestCase::new("c", name, Outcome::Passed(String::new()))
    }

    #[test]
    fn escapes_markup_and_replaces_control_characters() {
        assert_eq!(escape("a<b>&\"c\"\n", false), "a&lt;b&gt;&amp;\"c\"\n");
        assert_eq!(escape("\"a\"\n\tb", true), "&quot;a&quot;&#10;&#9;b");
        assert_eq!(escape("\u{1b}[31mred\r\0\u{ffff}", false), "␛[31mred&#13;␀\u{fffd}");
    }

    #[test]
    fn numbers_duplicate_test_names() {
        let report_xml = write("s", &["a", "a (2)", "a", "a"].map(passed_case));
        let names: Vec<_> =
            report_xml.split(" name=\"").skip(2).filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(names, ["a", "a (2)", "a (3)", "a (4)"]);
    }

    #[test]
    fn body_contains_the_message_once() {
        let render = |message: &str, text: &str| {
            write("s", &[TestCase::new("c", "n", Outcome::Failed(Cause::new("k", message, text)))])
        };
        assert!(render("it leaks", "at: line 3").contains(">it leaks\nat: line 3</failure>"));
        assert!(render("it leaks", "it leaks at 3").contains(">it leaks at 3</failure>"));
        assert!(render("it leaks", "").contains(">it leaks</failure>"));
    }
}
