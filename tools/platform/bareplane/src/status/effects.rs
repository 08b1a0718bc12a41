//! Finds the findings that follow from a host that is down, so that the text can fold them under it.

use cluster_records::subject::WORKLOAD_KINDS;
use records::{Finding, Status};

use super::cluster::UNREACHABLE;
use super::render::description;

/// The checks of what runs on every node.
const PER_NODE_CHECKS: [&str; 2] = ["calico-ready", "daemonset"];

fn names(text: &str, host: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric() && c != '-').any(|word| word == host)
}

/// Whether the finding is about the host, or about a workload that has only lost some of its pods.
pub(super) fn follows_from(finding: &Finding, dead: &Finding) -> bool {
    if finding.check == UNREACHABLE || dead.check != UNREACHABLE {
        return false;
    }
    let is_thinned = finding.status == Status::Warn
        && (WORKLOAD_KINDS.contains(&finding.check.as_str()) || finding.check == "coredns-ready");
    is_thinned
        || PER_NODE_CHECKS.contains(&finding.check.as_str())
        || names(&finding.target, &dead.target)
        || names(&description(finding), &dead.target)
}

/// Returns a line for each effect that says something new, and one for all checks that could not run.
pub(super) fn lines(dead: &Finding, effects: &[&Finding]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut unchecked = Vec::new();
    for effect in effects {
        if effect.status == Status::Unknown {
            unchecked.push(effect.check.trim_end_matches("-not-checked"));
        } else if effect.target == dead.target {
            lines.push(effect.why.clone());
        } else {
            lines.push(format!("{}: {}", effect.target, effect.current.as_ref().unwrap_or(&effect.why)));
        }
    }

    lines.dedup();
    unchecked.dedup();
    if !unchecked.is_empty() {
        lines.push(format!("not checked: {}", unchecked.join(", ")));
    }
    lines
}
