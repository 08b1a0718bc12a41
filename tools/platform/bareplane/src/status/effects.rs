//! Finds the findings that follow from a host that is down, so that the text can fold them under it.

use std::collections::HashMap;

use cluster_records::subject::WORKLOAD_KINDS;
use records::{Finding, Status};

use super::cluster::UNREACHABLE;
use super::render::description;

/// The checks of what runs on every node.
const PER_NODE_CHECKS: [&str; 2] = ["calico-ready", "daemonset"];

/// The findings of the hosts that are down.
pub(super) struct DeadHosts<'a> {
    findings: Vec<&'a Finding>,
    /// The position of each host's first finding.
    positions: HashMap<&'a str, usize>,
}

impl<'a> DeadHosts<'a> {
    pub(super) fn new(findings: &[&'a Finding]) -> Self {
        let findings: Vec<_> =
            findings.iter().copied().filter(|finding| finding.check == UNREACHABLE).collect();

        let mut positions = HashMap::new();
        for (position, &finding) in findings.iter().enumerate() {
            positions.entry(finding.target.as_str()).or_insert(position);
        }
        Self { findings, positions }
    }

    /// Returns the first host that the finding names. A workload that has only lost some of its pods follows from any.
    pub(super) fn cause_of(&self, finding: &Finding) -> Option<&'a Finding> {
        if finding.check == UNREACHABLE {
            return None;
        }

        let is_thinned = finding.status == Status::Warn
            && (WORKLOAD_KINDS.contains(&finding.check.as_str()) || finding.check == "coredns-ready");
        if is_thinned || PER_NODE_CHECKS.contains(&finding.check.as_str()) {
            return self.findings.first().copied();
        }

        let description = description(finding);
        let names = words(&finding.target).chain(words(&description));
        let position = names.filter_map(|name| self.positions.get(name)).min()?;
        Some(self.findings[*position])
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '-')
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
