//! Exempts the namespaces of add-ons from `cluster.pod_security`, and finds the pods that it would refuse.
//!
//! A second label marks the exemptions that came from the document, so that only they are removed later.

use std::collections::BTreeSet;

use clap::Args as Group;
use records::{Action, Finding, Status};
use serde_json::json;

use crate::Mode;
use crate::step::{Result, Step, failure, text, with_retries};

const ENFORCE: &str = "pod-security.kubernetes.io/enforce";
const WARN: &str = "pod-security.kubernetes.io/warn";
const MARKER: &str = "bareplane/pod-security";

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// The level of the other namespaces
    #[arg(value_parser = ["baseline", "restricted"])]
    level: String,
    /// The namespaces whose pods may be privileged
    #[arg(value_name = "NAMESPACE")]
    exempt: Vec<String>,
    /// An add-on that the run removes, so that its pods do not count; may be repeated
    #[arg(long, value_name = "NAME")]
    leaving: Vec<String>,
}

pub(crate) fn run(step: &mut Step, args: &Args) -> Result {
    let wanted: BTreeSet<_> = args.exempt.iter().cloned().collect();
    if step.mode == Mode::Check {
        return report_violations(step, args);
    }
    for name in &wanted - &namespaces(step, &format!("{ENFORCE}=privileged"))? {
        set_exemption(step, &name, true)?;
    }
    for name in &(&namespaces(step, MARKER)? - &wanted) {
        set_exemption(step, name, false)?;
    }

    Ok(())
}

fn namespaces(step: &Step, selector: &str) -> cli::Result<BTreeSet<String>> {
    let get = ["kubectl", "get", "namespaces", "-l", selector, "-o", "jsonpath={.items[*].metadata.name}"];
    Ok(with_retries(|| step.read(&get))?.split_whitespace().map(str::to_owned).collect())
}

fn set_exemption(step: &mut Step, name: &str, is_exempt: bool) -> Result {
    if step.is_apply() {
        let labels = if is_exempt {
            json!({ENFORCE: "privileged", WARN: "privileged", MARKER: "exempt"})
        } else {
            json!({})
        };
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}});
        let apply =
            ["kubectl", "apply", "--server-side", "--force-conflicts", "--field-manager", MARKER, "-f", "-"];
        with_retries(|| step.feed(&apply, &namespace.to_string()))?;
    }

    let diff = format!("{}label {ENFORCE}=privileged\n", if is_exempt { '+' } else { '-' });
    step.report_change(&format!("namespace/{name}"), Action::Update, Some(diff))
}

/// Lets the API server judge: it warns about the existing pods when a dry run makes a namespace stricter.
fn report_violations(step: &mut Step, Args { level, exempt, leaving }: &Args) -> Result {
    let skipped: Vec<_> = exempt.iter().map(String::as_str).chain(["kube-system"]).collect();
    let label = format!("{ENFORCE}={level}");
    // The level will apply to the namespaces without a level of their own, and to those that lose their exemption.
    for affected in [&format!("!{ENFORCE}"), MARKER] {
        let selector = format!("{affected},kubernetes.io/metadata.name notin ({})", skipped.join(","));
        let words =
            ["kubectl", "label", "--dry-run=server", "--overwrite", "namespaces", "-l", &selector, &label];
        let warnings = with_retries(|| {
            let output = step.run(&words, "")?;
            if output.exit.success() { Ok(text(&output.stderr)) } else { Err(failure(&words, &output)) }
        })
        .map_err(|error| {
            let finding = step.finding(
                "pod-security",
                "the pods and namespaces are not checked",
                "run this again when the API answers",
            );
            Finding { status: Status::Unknown, ..finding.with_current(error.to_string()) }
        })?;

        for (namespace, pods) in parse_warnings(&warnings) {
            if affected == MARKER && leaving.iter().any(|addon| is_installed_in(step, addon, namespace)) {
                continue;
            }
            step.has_changes = true;
            let why = format!("pods in {namespace} could not be replaced under the level {level}");
            let fix = format!(
                "correct them, give their add-on `privileged: true`, or run `kubectl label --overwrite namespace {namespace} {ENFORCE}=privileged {MARKER}-`"
            );
            step.out.emit(&step.finding("pod-security", &why, &fix).with_current(pods.join("; ")))?;
        }
    }

    Ok(())
}

fn is_installed_in(step: &Step, addon: &str, namespace: &str) -> bool {
    let selector = format!("bareplane-addon={addon}");
    let get = [
        "kubectl",
        "get",
        "configmaps",
        "-n",
        "kube-system",
        "-l",
        &selector,
        "-o",
        "jsonpath={..data.namespace}",
    ];
    step.read(&get).is_ok_and(|found| found.trim() == namespace)
}

/// Returns each namespace with the warnings about its pods.
fn parse_warnings(messages: &str) -> Vec<(&str, Vec<&str>)> {
    let mut namespaces: Vec<(&str, Vec<&str>)> = Vec::new();
    for warning in messages.lines().filter_map(|line| line.strip_prefix("Warning: ")) {
        let heading =
            warning.strip_prefix("existing pods in namespace \"").and_then(|rest| rest.split_once('"'));
        match (heading, namespaces.last_mut()) {
            (Some((name, _)), _) => namespaces.push((name, Vec::new())),
            (None, Some((_, pods))) => pods.push(warning),
            // Such as the notice that the server has checked only some of the pods.
            (None, None) => cli::warn(warning),
        }
    }

    namespaces
}
