//! Parses SARIF 2.1.0 logs: <https://docs.oasis-open.org/sarif/sarif/v2.1.0/>.

use std::collections::{BTreeSet, HashMap};

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::lint::{Diagnostic, Error, FileLocation, Level, Report};

pub(crate) fn parse(log: &Value) -> Result<Report, Error> {
    let Some(runs) = log["runs"].as_array() else {
        // §3.13.4: `runs` is null if the producer failed before it could start one.
        if log.get("runs").is_some() && log["version"] == "2.1.0" {
            return Ok(Report {
                analysis_errors: vec!["the log has no runs".to_owned()],
                ..Report::default()
            });
        }
        return Err(Error::UnknownFormat("it is JSON without `runs`".to_owned()));
    };

    let mut report = Report::default();
    for run in runs {
        let tool = run["tool"]["driver"]["name"].as_str().unwrap_or("unnamed");
        match run["results"].as_array() {
            Some(results) => {
                let rules = Rules::new(run);
                let findings = results.iter().filter_map(|result| parse_finding(run, &rules, tool, result));
                report.findings.extend(findings);
            }
            // §3.14.23: a run without `results` did not analyze anything.
            None => report.analysis_errors.push(format!("{tool}: the run has no results")),
        }

        if array_items(&run["externalPropertyFileReferences"]["results"]).next().is_some() {
            report.analysis_errors.push(format!("{tool}: the run has results in other files"));
        }

        let unknown_values: BTreeSet<_> =
            array_items(&run["results"]).filter_map(find_unknown_value).collect();
        report
            .analysis_errors
            .extend(unknown_values.iter().map(|value| format!("{tool}: the meaning of {value} is unknown")));
        for invocation in array_items(&run["invocations"]) {
            check_invocation(tool, invocation, &mut report);
        }
    }

    Ok(report)
}

/// Describes a `kind` or `level` of a result that SARIF does not define.
fn find_unknown_value(result: &Value) -> Option<String> {
    let kinds = &["fail", "pass", "notApplicable", "review", "open", "informational"][..];
    [("kind", kinds), ("level", &["error", "warning", "note", "none"])].into_iter().find_map(
        |(key, known)| {
            let value = &result[key];
            if !value.is_null() && !known.iter().any(|name| value == name) {
                Some(format!("the {key} {value}"))
            } else {
                None
            }
        },
    )
}

/// Reports an invocation that did not analyze everything.
fn check_invocation(tool: &str, invocation: &Value, report: &mut Report) {
    let notifications = |key: &str| array_items(&invocation[key]).collect::<Vec<_>>();
    let execution = notifications("toolExecutionNotifications");
    let configuration = notifications("toolConfigurationNotifications");
    let describe =
        |notification: &&Value| format!("{tool}: {}", format_message(&notification["message"], &Value::Null));
    let has_failed = invocation["executionSuccessful"] == false;

    // As in their XML reports, a misconfigured rule of PMD and a dependency that SpotBugs lacks leave the
    // other findings complete. Both call such a run unsuccessful.
    if has_failed && matches!(tool, "PMD" | "SpotBugs") && execution.is_empty() && !configuration.is_empty() {
        report.warnings.extend(configuration.iter().map(describe));
    } else if has_failed {
        report.analysis_errors.push(format!("{tool}: the run failed"));
    } else {
        // §3.20.21: a notification of this level means that the run failed.
        report
            .analysis_errors
            .extend(execution.iter().filter(|notification| notification["level"] == "error").map(describe));
    }
}

fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Converts a result to a finding. Returns `None` if it passed, does not apply, or exists only in the
/// baseline.
fn parse_finding(run: &Value, rules: &Rules, tool: &str, result: &Value) -> Option<Diagnostic> {
    let baseline_state = result["baselineState"].as_str();
    if baseline_state == Some("absent") {
        return None;
    }

    let rule = rules.find(result);
    let level = match result["kind"].as_str().unwrap_or("fail") {
        "pass" | "notApplicable" => return None,
        // §3.27.10: the level defaults to the rule's level, and then to `warning`.
        "fail" => {
            let configured_level = result["level"]
                .as_str()
                .or_else(|| rules.overridden_level(result, rule))
                .or_else(|| rule["defaultConfiguration"]["level"].as_str());
            match configured_level.unwrap_or("warning") {
                "error" => Level::Error,
                "note" | "none" => Level::Note,
                _ => Level::Warning,
            }
        }
        _ => Level::Note,
    };

    let physical_location = &result["locations"][0]["physicalLocation"];
    let line = physical_location["region"]["startLine"].as_u64().and_then(|line| u32::try_from(line).ok());
    let rule_id =
        result["ruleId"].as_str().or_else(|| result["rule"]["id"].as_str()).or_else(|| rule["id"].as_str());

    Some(Diagnostic {
        tool: tool.to_owned(),
        rule: rule_id.unwrap_or("unnamed").to_owned(),
        level,
        message: format_message(&result["message"], rule),
        location: self::parse_location(run, &physical_location["artifactLocation"]),
        line,
        help_url: rule["helpUri"].as_str().map(str::to_owned),
        suppression_reason: suppression_reason(result),
        is_in_baseline: baseline_state.map(|baseline_state| baseline_state != "new"),
    })
}

/// The rules of a run, indexed by their IDs.
struct Rules<'a> {
    tool: &'a Value,
    /// The descriptors, by the index of their extension and their ID. Those of the driver have no index.
    descriptors: HashMap<(Option<usize>, &'a str), &'a Value>,
    /// The first override of each rule with its position, by the index of the invocation and the rule's ID.
    overrides: HashMap<(usize, &'a str), (usize, &'a Value)>,
}

impl<'a> Rules<'a> {
    fn new(run: &'a Value) -> Self {
        let tool = &run["tool"];
        let mut rules = Self { tool, descriptors: HashMap::new(), overrides: HashMap::new() };

        rules.add_descriptors(None, &tool["driver"]);
        for (index, extension) in array_items(&tool["extensions"]).enumerate() {
            rules.add_descriptors(Some(index), extension);
        }
        for (index, invocation) in array_items(&run["invocations"]).enumerate() {
            rules.add_overrides(index, invocation);
        }

        rules
    }

    fn add_descriptors(&mut self, extension_index: Option<usize>, component: &'a Value) {
        for rule in array_items(&component["rules"]) {
            if let Some(id) = rule["id"].as_str() {
                self.descriptors.insert((extension_index, id), rule);
            }
        }
    }

    fn add_overrides(&mut self, invocation_index: usize, invocation: &'a Value) {
        let driver_rules = &self.tool["driver"]["rules"];
        for (position, entry) in array_items(&invocation["ruleConfigurationOverrides"]).enumerate() {
            let descriptor = &entry["descriptor"];
            let rule_index = to_index(descriptor["index"].as_u64().unwrap_or(u64::MAX));
            let id = descriptor.get("id").unwrap_or(&driver_rules[rule_index]["id"]);
            if let Some(id) = id.as_str() {
                self.overrides.entry((invocation_index, id)).or_insert((position, entry));
            }
        }
    }

    /// Returns the descriptor of the result's rule, or null if the run has none.
    fn find(&self, result: &'a Value) -> &'a Value {
        let extension_index = result["rule"]["toolComponent"]["index"].as_u64().map(to_index);
        let rule_index = result["ruleIndex"].as_u64().or_else(|| result["rule"]["index"].as_u64());
        if let Some(rule_index) = rule_index {
            let component = match extension_index {
                Some(index) => &self.tool["extensions"][index],
                None => &self.tool["driver"],
            };
            return &component["rules"][to_index(rule_index)];
        }

        // Rule IDs are hierarchical: `CA1000/1` belongs to the rule `CA1000`.
        let rule_id = result["ruleId"].as_str().or_else(|| result["rule"]["id"].as_str());
        let mut ids = std::iter::successors(rule_id, |id| Some(id.rsplit_once('/')?.0));
        ids.find_map(|id| self.descriptors.get(&(extension_index, id)).copied()).unwrap_or(&Value::Null)
    }

    /// Returns the level to which the result's invocation has set its rule (§3.20.5).
    fn overridden_level(&self, result: &'a Value, rule: &'a Value) -> Option<&'a str> {
        let invocation_index = to_index(result["provenance"]["invocationIndex"].as_u64().unwrap_or(0));
        let ids = [&rule["id"], &result["ruleId"]].into_iter().filter_map(Value::as_str);
        let overrides = ids.filter_map(|id| self.overrides.get(&(invocation_index, id)).copied());

        let (_, first) = overrides.min_by_key(|(position, _)| *position)?;
        first["configuration"]["level"].as_str()
    }
}

fn to_index(index: u64) -> usize {
    usize::try_from(index).unwrap_or(usize::MAX)
}

/// Returns the text of a message, or else the rule's message string with placeholders such as `{0}` filled
/// in.
fn format_message(message: &Value, rule: &Value) -> String {
    if let Some(text) = message["text"].as_str().or_else(|| message["markdown"].as_str()) {
        return text.to_owned();
    }
    let id = message["id"].as_str().unwrap_or_default();
    let mut message_text = rule["messageStrings"][id]["text"].as_str().unwrap_or(id).to_owned();
    for (index, argument) in array_items(&message["arguments"]).enumerate() {
        message_text = message_text.replace(&format!("{{{index}}}"), argument.as_str().unwrap_or_default());
    }
    message_text
}

fn parse_location(run: &Value, artifact: &Value) -> FileLocation {
    let uri_path = |artifact: &Value| artifact["uri"].as_str().map(uri_to_path);
    let indexed_path = || uri_path(&run["artifacts"][to_index(artifact["index"].as_u64()?)]["location"]);
    let base_path =
        artifact["uriBaseId"].as_str().and_then(|base_path| uri_path(&run["originalUriBaseIds"][base_path]));
    FileLocation {
        path: uri_path(artifact).or_else(indexed_path).unwrap_or_default(),
        source_roots: base_path.into_iter().collect(),
    }
}

/// Converts a URI to a path: `file:///w/a%20b.c` becomes `/w/a b.c`.
fn uri_to_path(uri: &str) -> String {
    let encoded_path = uri.trim_prefix("file://");
    percent_decode_str(encoded_path).decode_utf8_lossy().into_owned()
}

/// Returns the justification if the result has suppressions and none of them is under review or rejected.
fn suppression_reason(result: &Value) -> Option<String> {
    let suppressions = result["suppressions"].as_array().filter(|suppressions| !suppressions.is_empty())?;
    let is_accepted = |suppression: &Value| matches!(suppression["status"].as_str(), None | Some("accepted"));
    if !suppressions.iter().all(is_accepted) {
        return None;
    }
    let justification = suppressions.iter().find_map(|suppression| suppression["justification"].as_str());
    Some(justification.unwrap_or("suppressed").to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[expect(clippy::needless_pass_by_value, reason = "so that `json!` can stand in a call")]
    fn finding_for(result: Value, rule: Value) -> Option<Diagnostic> {
        let log =
            json!({"runs": [{"tool": {"driver": {"name": "t", "rules": [rule]}}, "results": [result]}]});
        parse(&log).unwrap().findings.pop()
    }

    #[test]
    fn level_defaults_to_the_rule_level_and_then_to_warning() {
        let level = |result, rule| finding_for(result, rule).unwrap().level;
        assert_eq!(level(json!({"ruleId": "r"}), json!({"id": "r"})), Level::Warning);
        let error_level_rule = json!({"id": "r", "defaultConfiguration": {"level": "error"}});
        assert_eq!(level(json!({"ruleId": "r/2"}), error_level_rule.clone()), Level::Error);
        assert_eq!(level(json!({"ruleIndex": 0, "level": "note"}), error_level_rule), Level::Note);
    }

    #[test]
    fn skips_passed_and_absent_results() {
        for result in
            [json!({"kind": "pass"}), json!({"kind": "notApplicable"}), json!({"baselineState": "absent"})]
        {
            assert_eq!(finding_for(result, json!({})), None);
        }

        assert_eq!(
            finding_for(json!({"baselineState": "unchanged"}), json!({})).unwrap().is_in_baseline,
            Some(true)
        );
        assert_eq!(
            finding_for(json!({"baselineState": "new"}), json!({})).unwrap().is_in_baseline,
            Some(false)
        );
    }

    #[test]
    fn suppresses_only_if_all_suppressions_are_accepted() {
        let reason = |suppressions: Value| {
            finding_for(json!({"suppressions": suppressions}), json!({})).unwrap().suppression_reason
        };
        assert_eq!(
            reason(json!([{"kind": "inSource", "justification": "a test"}])).as_deref(),
            Some("a test")
        );
        assert_eq!(reason(json!([{"status": "accepted"}, {"status": "underReview"}])), None);
        assert_eq!(reason(json!([])), None);
    }

    #[test]
    fn resolves_message_strings_and_artifact_indices() {
        let log = json!({"runs": [{
            "tool": {"driver": {"name": "t", "rules": [{"id": "r", "messageStrings": {"m": {"text": "{0} is {1}"}}}]}},
            "artifacts": [{"location": {"uri": "src/a%20b.c"}}],
            "results": [{"ruleId": "r", "message": {"id": "m", "arguments": ["x", "unused"]},
                "locations": [{"physicalLocation": {"artifactLocation": {"index": 0}, "region": {"startLine": 4}}}]}],
        }]});
        let finding = parse(&log).unwrap().findings.remove(0);
        assert_eq!(
            (finding.message.as_str(), finding.location.path.as_str(), finding.line),
            ("x is unused", "src/a b.c", Some(4))
        );
    }

    #[test]
    fn run_without_results_is_an_analysis_error() {
        let log = json!({"runs": [{"tool": {"driver": {"name": "t"}}}]});
        assert_eq!(parse(&log).unwrap().analysis_errors, ["t: the run has no results"]);
        assert!(parse(&json!([])).is_err());
    }

    #[test]
    fn an_invocation_can_override_the_level_of_a_rule() {
        for descriptor in [json!({"id": "r"}), json!({"index": 0})] {
            let log = json!({"runs": [{
                "tool": {"driver": {"rules": [{"id": "r", "defaultConfiguration": {"level": "note"}}]}},
                "invocations": [{"ruleConfigurationOverrides": [{"descriptor": descriptor, "configuration": {"level": "error"}}]}],
                "results": [{"ruleId": "r"}],
            }]});
            assert_eq!(parse(&log).unwrap().findings[0].level, Level::Error);
        }
    }

    #[test]
    fn notifications_show_whether_the_analysis_is_complete() {
        let problems = |tool: &str, is_successful: bool, key: &str| {
            let invocation = json!({"executionSuccessful": is_successful, key: [{"level": "error", "message": {"text": "m"}}]});
            let report = parse(&json!({"runs": [{"tool": {"driver": {"name": tool}}, "results": [], "invocations": [invocation]}]})).unwrap();
            (report.analysis_errors.len(), report.warnings.len())
        };
        assert_eq!(problems("PMD", false, "toolConfigurationNotifications"), (0, 1));
        assert_eq!(problems("PMD", false, "toolExecutionNotifications"), (1, 0));
        assert_eq!(problems("ESLint", false, "toolConfigurationNotifications"), (1, 0));
        assert_eq!(problems("t", true, "toolExecutionNotifications"), (1, 0));
    }
}
