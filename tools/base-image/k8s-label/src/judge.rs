//! Labels against what is wanted of them.

use manifests::{Object, ResolvedDocument};
use records::{Finding, Rule, Severity, Status};
use yaml_edit::{Node, Style, Value};

use crate::grammar;
use crate::place::Place;

const TOOL: &str = "k8s-label";
const SYNTAX: &str = "https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/";
const COMMON: &str = "https://kubernetes.io/docs/concepts/overview/working-with-objects/common-labels/";

const NO_TEXT: &str = "without quotes this is a number, a boolean or null, which the API server rejects";

/// The check for keys that have to be there.
pub(crate) const MISSING: &str = "label-required";
const REQUIRED: Rule = Rule::new(TOOL, MISSING, Severity::Medium, "it is set").reference(COMMON);
const VALUE: Rule = Rule::new(TOOL, "label-value", Severity::High, "").reference(SYNTAX);
const REFUSED: Rule = Rule::new(TOOL, "refused", Severity::Medium, "");
const READ: Rule = Rule::new(TOOL, "read", Severity::Medium, "");

/// Whether all keys are there, and what the API server would refuse.
pub(crate) fn judge(
    file: &str,
    values: &ResolvedDocument,
    place: &Place,
    require: &[String],
) -> Vec<Finding> {
    let labels = values.get_path(place.holder, &["metadata", "labels"]);
    let line = labels.map_or(place.line, |labels| labels.line);
    let required = require.iter().map(|key| {
        let value = labels.and_then(|labels| values.get_str(labels, key));
        let mut finding = REQUIRED.pass_if(&place.target, value.is_some());
        finding.file(file).line(line);
        if let Some(value) = value {
            return finding.with_current(format!("{key}={value}"));
        }
        let template = if place.is_template { " --template" } else { "" };
        finding.fix(format!("`k8s-label apply{template}` with --set {key}=VALUE"));
        Finding { want: Some(key.clone()), why: format!("{key} is missing"), ..finding }
    });
    let wrong = labels.map(Node::entries).unwrap_or_default().iter().filter_map(|(key, value)| {
        let value = values.resolve_alias(value);
        let key = key.text().filter(|key| *key != "<<")?;
        let why = match value.text() {
            None => "a label must be a single text".to_owned(),
            Some(_) if is_no_text(value) => {
                format!("{key}: {NO_TEXT}")
            }
            Some(text) => grammar::wrong_key(key).or_else(|| grammar::wrong_value(text))?,
        };
        let mut finding = VALUE.finding(&place.target, Status::Fail);
        finding.file(file).line(value.line).current(format!("{key}={}", value.text().unwrap_or("…")));
        Some(Finding { why, ..finding })
    });
    required.chain(wrong).collect()
}

/// Values in an object's selector that are no text, which the API server refuses as it does in labels.
pub(crate) fn unquoted(file: &str, values: &ResolvedDocument, object: &Object) -> Vec<Finding> {
    // Services and replication controllers have the labels right there.
    let path = ["spec", "selector", "matchLabels"];
    let selected = values.get_path(object.node, if object.group().is_none() { &path[..2] } else { &path });
    let wrong = selected.map(Node::entries).unwrap_or_default().iter().filter_map(|(key, value)| {
        let value = Some(values.resolve_alias(value)).filter(|value| is_no_text(value))?;
        let mut finding = VALUE.finding(&format!("{} spec.selector", object.display_name()), Status::Fail);
        finding.file(file).line(value.line).current(format!("{}={}", key.text()?, value.text()?));
        Some(Finding { why: format!("{}: {NO_TEXT}", key.text()?), ..finding })
    });
    wrong.collect()
}

/// The labels that a workload selects and its own pods lack: the API server refuses it.
pub(crate) fn unselected(
    file: &str,
    values: &ResolvedDocument,
    object: &Object,
    place: &Place,
) -> Vec<Finding> {
    let selected =
        values.get_path(object.node, &["spec", "selector", "matchLabels"]).filter(|_| place.is_template);
    let labels = values.get_path(place.holder, &["metadata", "labels"]);
    let lacking = selected.map(Node::entries).unwrap_or_default().iter().filter_map(|(key, value)| {
        let (key, value) = (key.text().filter(|key| *key != "<<")?, values.resolve_alias(value).text()?);
        let there = labels.and_then(|labels| values.get(labels, key)?.text());
        if there == Some(value) {
            return None;
        }
        let mut finding = VALUE.finding(&place.target, Status::Fail).with_expected(format!("{key}={value}"));
        finding.file(file).line(labels.map_or(place.line, |labels| labels.line));
        let why = format!("spec.selector requires {key}={value}, which the pods do not have");
        Some(Finding { why, current: there.map(|there| format!("{key}={there}")), ..finding })
    });
    lacking.collect()
}

/// Whether Kubernetes' reader takes a value for something else than text: it goes by YAML 1.1.
pub(crate) fn is_no_text(value: &Node) -> bool {
    let Value::Scalar(text, Style::Plain) = &value.value else { return false };
    if value.is_null() {
        // `key:` alone is read as an empty text.
        return false;
    }
    let word = text.to_ascii_lowercase();
    let is_hex = word.strip_prefix("0x").is_some_and(|digits| u64::from_str_radix(digits, 16).is_ok());
    let is_number = text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first))
        && (is_hex || text.replace('_', "").parse::<f64>().is_ok_and(f64::is_finite));
    is_number || ["true", "false", "yes", "no", "on", "off", "y", "n"].contains(&word.as_str())
}

/// A change that plan and apply leave out.
pub(crate) fn refused(file: &str, line: u32, target: &str, why: &str) -> Finding {
    let mut finding = REFUSED.finding(target, Status::Fail);
    finding.file(file).line(line);
    let object = if target == file { String::new() } else { format!("{target}: ") };
    Finding { why: format!("left as it is: {object}{why}"), ..finding }
}

/// A file that was not judged.
pub(crate) fn unread(file: &str, line: u32) -> Finding {
    let mut finding = READ.unknown(file, "a template: only its rendered output is a manifest");
    finding.file(file).line(line).fix("`helm template CHART | k8s-label check -`");
    finding
}

/// Pods of a kind that others have made.
pub(crate) fn foreign(file: &str, line: u32, object: &Object) -> Finding {
    let why = format!(
        "the labels of its pods were not checked: {} is not a kind of Kubernetes itself",
        object.kind
    );
    let mut finding = READ.unknown(&object.display_name(), &why);
    finding.file(file).line(line);
    finding
}

/// A file that nobody can read.
pub(crate) fn broken(file: &str, error: &cli::Error) -> Finding {
    let mut finding = READ.finding(file, Status::Fail);
    finding.file(file);
    Finding { why: error.to_string(), ..finding }
}

/// Labels that Kustomize adds to those of the manifests.
pub(crate) fn added(file: &str, line: u32) -> Finding {
    let mut finding = READ.unknown(file, "Kustomize adds these labels to those of the manifests");
    finding.file(file).line(line).fix("`kubectl kustomize FOLDER | k8s-label check -`");
    finding
}

/// A file without anything that could have labels.
pub(crate) fn no_object(file: &str) -> Finding {
    let mut finding = READ.not_applicable(file, "no Kubernetes object in it");
    finding.file(file);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml_edit::Stream;

    #[test]
    fn a_value_without_quotes_may_be_no_text() {
        for (text, expected) in [
            ("a: 1.4", true),
            ("a: 1e5", true),
            ("a: 1_000", true),
            ("a: 0x1F", true),
            ("a: on", true),
            ("a: True", true),
            ("a: 1.4.2", false),
            ("a: \"1.4\"", false),
            ("a: 12e4567", false),
            ("a: e5", false),
            ("a: infinity", false),
            ("a:", false),
        ] {
            let stream = Stream::parse(text).unwrap();
            assert_eq!(is_no_text(stream.documents[0].root.get("a").unwrap()), expected, "{text}");
        }
    }
}
