//! Compares the server with the document, without changing either.

use std::collections::{HashMap, HashSet};

use cli::{Answer, Out, Result};
use records::{Finding, Rule, Severity};
use serde_json::Value;

use super::journal::Operation;
use super::{Objects, Refused, Wanted, in_sync};

/// The changes that would bring the server in line with the document.
pub(super) struct Diff {
    pub(super) operations: Vec<Operation>,
    pub(super) refused: Vec<Refused>,
}

impl Diff {
    pub(super) fn compute(objects: &mut impl Objects, wanted: &[Wanted]) -> Result<Self> {
        let mut diff = Self { operations: Vec::new(), refused: Vec::new() };
        for one in wanted {
            let live = objects.read(&one.name)?;
            if !in_sync(objects, live.as_ref(), one.object.as_ref()) {
                diff.add(objects, &one.name, live, one.object.as_ref());
            }
        }
        for name in objects.left_over(wanted)? {
            if let Some(live) = objects.read(&name)? {
                diff.add(objects, &name, Some(live), None);
            }
        }
        Ok(diff)
    }

    fn add(&mut self, objects: &impl Objects, name: &str, live: Option<Value>, wanted: Option<&Value>) {
        if let Some(refused) = live.as_ref().and_then(|live| objects.spared(name, live)) {
            return self.refused.push(refused);
        }
        match wanted.map(|wanted| objects.merged(name, live.as_ref(), wanted)).transpose() {
            Ok(after) => self.operations.push(Operation::new(name, live, after)),
            Err(refused) => self.refused.push(refused),
        }
    }
}

/// Prints a finding for each object; the answer is no if one differs from the document.
///
/// # Errors
/// Fails if a request fails.
pub fn check(tool: &'static str, objects: &mut impl Objects, wanted: &[Wanted], out: &mut Out) -> Result {
    let rule = Rule::new(tool, "as-wanted", Severity::Medium, "the server differs from the document")
        .fix("plan shows the difference, apply removes it");
    let diff = Diff::compute(objects, wanted)?;
    let refused: HashMap<_, _> = diff.refused.iter().map(|refused| (&refused.name, refused)).collect();
    let differing = diff.operations.iter().map(|operation| &operation.name);
    let differing = differing.chain(diff.refused.iter().map(|refused| &refused.name));
    let failing: HashSet<_> = differing.clone().collect();
    let mut seen = HashSet::new();
    let names = wanted.iter().map(|one| &one.name).chain(differing).filter(|name| seen.insert(*name));
    let findings = names.map(|name| {
        let finding = rule.pass_if(name, !failing.contains(name));
        match refused.get(name) {
            Some(refused) => refused.explain(finding),
            None => finding,
        }
    });
    out.emit_findings(findings.chain(objects.unresolved(wanted)?))
}

/// Prints the changes that apply would make, and findings for those it cannot make; the answer is no if
/// there are any.
///
/// # Errors
/// Fails if a request fails.
pub fn plan(tool: &'static str, objects: &mut impl Objects, wanted: &[Wanted], out: &mut Out) -> Result {
    let diff = Diff::compute(objects, wanted)?;
    diff.operations.iter().try_for_each(|operation| out.emit(&operation.record()))?;
    let answer =
        out.emit_findings(refusal_findings(tool, &diff.refused).chain(objects.unresolved(wanted)?))?;
    Ok(if diff.operations.is_empty() { answer } else { Answer::No })
}

pub(super) fn refusal_findings(tool: &'static str, refused: &[Refused]) -> impl Iterator<Item = Finding> {
    let rule =
        Rule::new(tool, "made", Severity::Medium, "it differs from the document and cannot be changed");
    refused.iter().map(move |refused| refused.explain(rule.pass_if(&refused.name, false)))
}

impl Refused {
    fn explain(&self, finding: Finding) -> Finding {
        Finding { current: Some(self.by.clone()), fix: self.fix.clone().or(finding.fix.clone()), ..finding }
    }
}

/// Whether `live` has every field of `wanted` with the same value. Maps may have more fields; lists must
/// have the same length.
///
/// This does not notice a field that was removed from the document. Use it only for parts of an object
/// that other writers share, such as labels.
pub fn contains(live: &Value, wanted: &Value) -> bool {
    match (live, wanted) {
        (Value::Object(live), Value::Object(wanted)) => {
            wanted.iter().all(|(name, value)| live.get(name).is_some_and(|live| contains(live, value)))
        }
        (Value::Array(live), Value::Array(wanted)) => {
            live.len() == wanted.len() && live.iter().zip(wanted).all(|(a, b)| contains(a, b))
        }
        _ => live == wanted,
    }
}
