//! Determines the outcome of a test case from its child elements and status attributes.

use xml::{Node, non_empty_attribute};

use crate::junit::{Cause, Outcome};

/// The elements that report a failed assertion or an exception.
pub(crate) const FAILURE_ELEMENTS: [&str; 2] = ["failure", "error"];
/// The elements that record the other attempts of a retried test.
pub(crate) const RETRY_ELEMENTS: [&str; 5] =
    ["flakyFailure", "flakyError", "rerunFailure", "rerunError", "rerun"];
/// The elements that mark a test as not run.
pub(crate) const SKIP_ELEMENTS: [&str; 3] = ["skipped", "ignored", "skip"];

/// Returns the outcome of a `testcase` element. A status of unknown meaning is an error, unless the test is
/// marked as skipped.
pub(crate) fn parse(case: Node) -> Outcome {
    let skip_element = children_named(case, &SKIP_ELEMENTS).next();
    if let Some(element) = skip_element.filter(|element| allows_failure(*element)) {
        return Outcome::Skipped(parse_cause(element));
    }
    if let Some(failure) = parse_failure(case) {
        return failure;
    }

    let mut outcome = skip_element.map(|element| Outcome::Skipped(parse_cause(element)));
    let mut unknown_status = None;
    for status in ["result", "status"].into_iter().filter_map(|name| non_empty_attribute(case, name)) {
        match parse_status(status) {
            Some(failure @ (Outcome::Failed(_) | Outcome::Error(_))) => return failure,
            Some(skipped @ Outcome::Skipped(_)) => outcome = outcome.or(Some(skipped)),
            Some(_) => {}
            None => unknown_status = Some(status),
        }
    }

    match (outcome, unknown_status) {
        (Some(outcome), _) => outcome,
        (None, Some(status)) => Outcome::Error(Cause::new("", format!("unknown status `{status}`"), "")),
        (None, None) => {
            let failed_attempt = children_named(case, &RETRY_ELEMENTS).next();
            failed_attempt
                .map_or(Outcome::Passed(String::new()), |attempt| Outcome::Flaky(parse_cause(attempt)))
        }
    }
}

/// Whether a `skipped` element excuses the failures beside it, as for Catch2's `[!mayfail]` and the `todo`
/// of Node.js. Any other does not: pytest writes both if the teardown of a skipped test fails.
fn allows_failure(skipped: Node) -> bool {
    skipped.attribute("type") == Some("todo")
        || skipped.attribute("message").is_some_and(|message| message.ends_with("!mayfail"))
}

/// Returns the error or failure that a test case or suite has as a child element.
pub(crate) fn parse_failure(node: Node) -> Option<Outcome> {
    let child_cause = |name| xml::children(node, name).next().map(parse_cause);
    child_cause("error").map(Outcome::Error).or_else(|| child_cause("failure").map(Outcome::Failed))
}

/// Parses a `status` or `result` attribute, in which some runners alone report the outcome.
fn parse_status(status: &str) -> Option<Outcome> {
    let cause = Cause::new("", status, "");
    match status.to_ascii_lowercase().replace(['_', '-', ' '], "").as_str() {
        "run" | "completed" | "pass" | "passed" | "success" | "successful" | "succeeded" | "ok" => {
            Some(Outcome::Passed(String::new()))
        }
        "fail" | "failed" | "failure" => Some(Outcome::Failed(cause)),
        "error" | "errored" | "broken" | "crashed" | "panicked" | "aborted" | "interrupted" | "timeout"
        | "timedout" => Some(Outcome::Error(cause)),
        "notrun" | "skip" | "skipped" | "suppressed" | "disabled" | "ignored" | "pending" | "todo"
        | "untested" | "filtered" => Some(Outcome::Skipped(cause)),
        _ => None,
    }
}

/// Returns the child elements that have one of the names.
pub(crate) fn children_named<'a, 'b>(
    node: Node<'a, 'b>,
    names: &'static [&str],
) -> impl Iterator<Item = Node<'a, 'b>> {
    node.children().filter(|child| names.contains(&child.tag_name().name()))
}

fn parse_cause(node: Node) -> Cause {
    // Surefire puts the trace of a rerun in a `stackTrace` element.
    let details = xml::children(node, "stackTrace").next().map_or_else(|| xml::text(node), xml::text);
    let message = non_empty_attribute(node, "message")
        .map_or_else(|| details.lines().next().unwrap_or_default(), str::trim);
    Cause {
        kind: non_empty_attribute(node, "type").unwrap_or_default().to_owned(),
        message: message.to_owned(),
        details,
    }
}
