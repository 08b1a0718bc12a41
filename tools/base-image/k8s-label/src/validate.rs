//! Checks labels and selectors, and builds the findings.

use records::{Finding, Rule, Severity, Status};
use yaml::edit::{Node, Style, Value};
use yaml::manifests::{Object, ResolvedDocument};

use crate::grammar;
use crate::label_set::LabelSet;

const TOOL: &str = "k8s-label";
const SYNTAX_DOCS_URL: &str = "https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/";
const RECOMMENDED_LABELS_URL: &str =
    "https://kubernetes.io/docs/concepts/overview/working-with-objects/common-labels/";

const NON_STRING_MESSAGE: &str =
    "without quotes this is a number, a boolean or null, which the API server rejects";

pub(crate) const REQUIRED_CHECK: &str = "label-required";
const REQUIRED_RULE: Rule =
    Rule::new(TOOL, REQUIRED_CHECK, Severity::Medium, "it is set").reference(RECOMMENDED_LABELS_URL);
const LABEL_VALUE_RULE: Rule = Rule::new(TOOL, "label-value", Severity::High, "").reference(SYNTAX_DOCS_URL);
const REFUSED_RULE: Rule = Rule::new(TOOL, "refused", Severity::Medium, "");
const READ_RULE: Rule = Rule::new(TOOL, "read", Severity::Medium, "");

/// Checks that the required labels are present, and that the API server would accept all labels.
pub(crate) fn check_labels(
    file: &str,
    values: &ResolvedDocument,
    label_set: &LabelSet,
    require: &[String],
) -> Vec<Finding> {
    let labels = values.get_path(label_set.owner, &["metadata", "labels"]);
    let line = labels.map_or(label_set.line, |labels| labels.line);
    let required_findings = require.iter().map(|key| {
        let label_value = labels.and_then(|labels| values.get_str(labels, key));
        let mut finding = REQUIRED_RULE.pass_if(&label_set.target, label_value.is_some());
        finding.file(file).line(line);
        if let Some(label_value) = label_value {
            return finding.with_current(format!("{key}={label_value}"));
        }
        let template = if label_set.is_template { " --template" } else { "" };
        finding.fix(format!("`k8s-label apply{template}` with --set {key}=VALUE"));
        Finding { want: Some(key.clone()), why: format!("{key} is missing"), ..finding }
    });

    let invalid_findings = entries_in_order(values, labels).filter_map(|(key, label_value)| {
        let reason = match label_value.text() {
            None => "a label must be a single text".to_owned(),
            Some(_) if is_non_string(label_value) => {
                format!("{key}: {NON_STRING_MESSAGE}")
            }
            Some(text) => grammar::key_problem(key).or_else(|| grammar::value_problem(text))?,
        };

        let mut finding = LABEL_VALUE_RULE.finding(&label_set.target, Status::Fail);
        finding
            .file(file)
            .line(label_value.line)
            .current(format!("{key}={}", label_value.text().unwrap_or("…")));
        Some(Finding { why: reason, ..finding })
    });
    required_findings.chain(invalid_findings).collect()
}

/// Returns the entries in effect, merged ones included, in the order of the file.
fn entries_in_order<'n>(
    values: &ResolvedDocument<'n>,
    map: Option<&'n Node>,
) -> impl Iterator<Item = (&'n str, &'n Node)> {
    map.map_or_default(|map| values.entries(map)).into_iter().rev()
}

/// Reports selector values that are not strings, which the API server rejects as it does in labels.
pub(crate) fn check_selector_values(file: &str, values: &ResolvedDocument, object: &Object) -> Vec<Finding> {
    // Services and replication controllers have the labels directly in `spec.selector`.
    let path = ["spec", "selector", "matchLabels"];
    let selector_labels =
        values.get_path(object.node, if object.group().is_none() { &path[..2] } else { &path });
    let invalid_findings = entries_in_order(values, selector_labels)
        .filter(|(_, value)| is_non_string(value))
        .filter_map(|(key, value)| {
            let mut finding =
                LABEL_VALUE_RULE.finding(&format!("{} spec.selector", object.display_name()), Status::Fail);
            finding.file(file).line(value.line).current(format!("{key}={}", value.text()?));
            Some(Finding { why: format!("{key}: {NON_STRING_MESSAGE}"), ..finding })
        });
    invalid_findings.collect()
}

/// Reports labels that a workload selects but its pod template lacks. The API server rejects such a workload.
pub(crate) fn check_selector_matches_pods(
    file: &str,
    values: &ResolvedDocument,
    object: &Object,
    label_set: &LabelSet,
) -> Vec<Finding> {
    let selector_labels = if label_set.is_template {
        values.get_path(object.node, &["spec", "selector", "matchLabels"])
    } else {
        None
    };

    let labels = values.get_path(label_set.owner, &["metadata", "labels"]);
    let mismatch_findings = entries_in_order(values, selector_labels).filter_map(|(key, value)| {
        let value = value.text()?;
        let pod_value = labels.and_then(|labels| values.get(labels, key)?.text());
        if pod_value == Some(value) {
            return None;
        }

        let mut finding =
            LABEL_VALUE_RULE.finding(&label_set.target, Status::Fail).with_expected(format!("{key}={value}"));
        finding.file(file).line(labels.map_or(label_set.line, |labels| labels.line));

        let reason = format!("spec.selector requires {key}={value}, which the pods do not have");
        Some(Finding {
            why: reason,
            current: pod_value.map(|pod_value| format!("{key}={pod_value}")),
            ..finding
        })
    });
    mismatch_findings.collect()
}

/// Returns whether Kubernetes, which parses YAML 1.1, reads a scalar as a number or a boolean.
pub(crate) fn is_non_string(value: &Node) -> bool {
    let Value::Scalar(text, Style::Plain) = &value.value else { return false };
    if value.is_null() {
        // A key without a value is read as an empty string.
        return false;
    }
    let lowercase = text.to_ascii_lowercase();
    let is_hex = lowercase.strip_prefix("0x").is_some_and(|digits| u64::from_str_radix(digits, 16).is_ok());
    let is_number = text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first))
        && (is_hex || text.replace('_', "").parse::<f64>().is_ok_and(f64::is_finite));
    is_number || ["true", "false", "yes", "no", "on", "off", "y", "n"].contains(&lowercase.as_str())
}

/// Builds the finding for a change that `plan` and `apply` refuse.
pub(crate) fn refused_change(file: &str, line: u32, target: &str, reason: &str) -> Finding {
    let mut finding = REFUSED_RULE.finding(target, Status::Fail);
    finding.file(file).line(line);
    let object = if target == file { String::new() } else { format!("{target}: ") };
    Finding { why: format!("left as it is: {object}{reason}"), ..finding }
}

pub(crate) fn unrendered_template(file: &str, line: u32) -> Finding {
    let mut finding = READ_RULE.unknown(file, "a template: only its rendered output is a manifest");
    finding.file(file).line(line).fix("`helm template CHART | k8s-label check -`");
    finding
}

/// Builds the finding for the unchecked pods of a kind that is not built in.
pub(crate) fn custom_kind_pods(file: &str, line: u32, object: &Object) -> Finding {
    let reason = format!(
        "the labels of its pods were not checked: {} is not a kind of Kubernetes itself",
        object.kind
    );
    let mut finding = READ_RULE.unknown(&object.display_name(), &reason);
    finding.file(file).line(line);
    finding
}

pub(crate) fn unparsable_file(file: &str, error: &cli::Error) -> Finding {
    let mut finding = READ_RULE.finding(file, Status::Fail);
    finding.file(file);
    Finding { why: error.to_string(), ..finding }
}

/// Builds the finding for labels that Kustomize adds to the manifests.
pub(crate) fn added_by_kustomize(file: &str, line: u32) -> Finding {
    let mut finding = READ_RULE.unknown(file, "Kustomize adds these labels to those of the manifests");
    finding.file(file).line(line).fix("`kubectl kustomize DIR | k8s-label check -`");
    finding
}

pub(crate) fn no_object(file: &str) -> Finding {
    let mut finding = READ_RULE.not_applicable(file, "no Kubernetes object in it");
    finding.file(file);
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    #[test]
    fn detects_unquoted_numbers_and_booleans() {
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
            assert_eq!(is_non_string(stream.documents[0].root.get("a").unwrap()), expected, "{text}");
        }
    }
}
