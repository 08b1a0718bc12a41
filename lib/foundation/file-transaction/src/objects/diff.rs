//! Compares the server with the document, without changing either.

use std::collections::{HashMap, HashSet};

use fault::Result;
use records::{Finding, Rule, Severity};
use serde_json::Value;

use super::journal::Operation;
use super::{DesiredObject, ObjectServer, OnChanges, RefusedChange, is_in_sync};

/// The changes that would bring the server in line with the document.
pub(super) struct Diff {
    pub(super) operations: Vec<Operation>,
    pub(super) refused_changes: Vec<RefusedChange>,
}

impl Diff {
    pub(super) fn compute(server: &mut impl ObjectServer, desired: &[DesiredObject]) -> Result<Self> {
        let mut diff = Self { operations: Vec::new(), refused_changes: Vec::new() };
        for entry in desired {
            let live_object = server.read(&entry.name)?;
            if !is_in_sync(server, live_object.as_ref(), entry.object.as_ref()) {
                diff.add(server, &entry.name, live_object, entry.object.as_ref());
            }
        }
        for name in server.list_orphans(desired)? {
            if let Some(live_object) = server.read(&name)? {
                diff.add(server, &name, Some(live_object), None);
            }
        }

        Ok(diff)
    }

    fn add(&mut self, server: &impl ObjectServer, name: &str, live: Option<Value>, desired: Option<&Value>) {
        if let Some(refused) = live.as_ref().and_then(|live| server.skip_reason(name, live)) {
            return self.refused_changes.push(refused);
        }
        match desired.map(|desired| server.merge(name, live.as_ref(), desired)).transpose() {
            Ok(after) => self.operations.push(Operation::new(name, live, after)),
            Err(refused) => self.refused_changes.push(refused),
        }
    }
}

/// Returns a finding for each object, which fails if the object differs from the document.
///
/// # Errors
/// Fails if a request fails.
pub fn check(
    tool: &'static str,
    server: &mut impl ObjectServer,
    desired: &[DesiredObject],
) -> Result<Vec<Finding>> {
    let rule = Rule::new(tool, "as-wanted", Severity::Medium, "the server differs from the document")
        .fix("plan shows the difference, apply removes it");

    let diff = Diff::compute(server, desired)?;
    let refused: HashMap<_, _> =
        diff.refused_changes.iter().map(|refused| (&refused.name, refused)).collect();
    let mut differing_names: Vec<_> = diff.operations.iter().map(|operation| &operation.name).collect();
    differing_names.extend(diff.refused_changes.iter().map(|refused| &refused.name));
    let failing_names: HashSet<_> = differing_names.iter().copied().collect();

    // The document's objects come first, and then the orphans.
    let mut seen_names = HashSet::new();
    let mut findings = Vec::new();
    for name in desired.iter().map(|entry| &entry.name).chain(differing_names) {
        if !seen_names.insert(name) {
            continue;
        }
        let finding = rule.pass_if(name, !failing_names.contains(name));
        findings.push(match refused.get(name) {
            Some(refused) => refused.explain(finding),
            None => finding,
        });
    }

    findings.extend(server.unresolved_findings(desired)?);
    Ok(findings)
}

/// Reports the changes that apply would make, and returns findings for those that it cannot make.
///
/// # Errors
/// Fails if a request fails.
pub fn plan(
    tool: &'static str,
    server: &mut impl ObjectServer,
    desired: &[DesiredObject],
    on_changes: OnChanges,
) -> Result<Vec<Finding>> {
    let diff = Diff::compute(server, desired)?;
    let records: Vec<_> = diff.operations.iter().map(Operation::to_change_record).collect();
    on_changes(&records)?;

    let mut findings: Vec<_> = refusal_findings(tool, &diff.refused_changes).collect();
    findings.extend(server.unresolved_findings(desired)?);
    Ok(findings)
}

pub(super) fn refusal_findings(
    tool: &'static str,
    refused: &[RefusedChange],
) -> impl Iterator<Item = Finding> {
    let rule =
        Rule::new(tool, "made", Severity::Medium, "it differs from the document and cannot be changed");
    refused.iter().map(move |refused| refused.explain(rule.pass_if(&refused.name, false)))
}

impl RefusedChange {
    fn explain(&self, finding: Finding) -> Finding {
        Finding {
            current: Some(self.reason.clone()),
            fix: self.fix.clone().or(finding.fix.clone()),
            ..finding
        }
    }
}

/// Whether `live` has every field of `desired` with the same value. Maps may have more fields; lists must
/// have the same length.
///
/// This does not notice a field that was removed from the document. Use it only for parts of an object
/// that other writers share, such as labels.
pub fn is_superset(live: &Value, desired: &Value) -> bool {
    match (live, desired) {
        (Value::Object(live), Value::Object(desired)) => {
            desired.iter().all(|(name, value)| live.get(name).is_some_and(|live| is_superset(live, value)))
        }
        (Value::Array(live), Value::Array(desired)) => {
            live.len() == desired.len() && live.iter().zip(desired).all(|(a, b)| is_superset(a, b))
        }
        _ => live == desired,
    }
}
