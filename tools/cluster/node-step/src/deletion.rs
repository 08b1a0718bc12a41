//! Decides which of the objects that leave an add-on are deleted. Those with data stay, unless the user names them.

use std::collections::BTreeSet;

use records::{Action, Finding, Severity, Status};
use serde::Deserialize;

use crate::objects::{annotate, kind, label, on_object, parse, split};
use crate::step::{Result, Step, with_retries};

/// Marks an object that has left an add-on but stays, so that another add-on may have it.
pub(crate) const RELEASED: &str = "bareplane/released-by";

/// The kinds whose deletion takes data along.
const DATA_KINDS: [&str; 6] = [
    "Namespace",
    "CustomResourceDefinition",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "VolumeSnapshot",
    "KafkaTopic",
];

/// The objects that leave an add-on, each as a line `KIND[.GROUP] NAMESPACE NAME`.
#[derive(Default)]
pub(crate) struct Deletion {
    /// Those without data.
    pub(crate) plain: BTreeSet<String>,
    /// Those with data that the user has named.
    pub(crate) named: BTreeSet<String>,
    /// The others with data.
    pub(crate) kept: BTreeSet<String>,
    /// Those that another add-on has, or is about to get.
    pub(crate) moved: BTreeSet<String>,
    /// Those of them that the other add-on does not have yet.
    pub(crate) unclaimed: BTreeSet<String>,
}

#[derive(Default, Deserialize)]
struct Claims {
    items: Vec<Claim>,
}

#[derive(Deserialize)]
struct Claim {
    metadata: ClaimMetadata,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClaimMetadata {
    #[serde(default)]
    namespace: String,
    #[serde(default)]
    owner_references: Vec<Owner>,
}

#[derive(Deserialize)]
struct Owner {
    kind: String,
    name: String,
}

impl Deletion {
    /// `named` has the labels of the objects whose data may go.
    pub(crate) fn plan(step: &Step, objects: BTreeSet<String>, named: &[String]) -> cli::Result<Self> {
        let mut deletion = Self::default();
        if objects.is_empty() {
            return Ok(deletion);
        }

        // The garbage collector deletes a claim with its owner, such as a database of an operator.
        let reply = with_retries(|| step.read(&["kubectl", "get", "pvc", "-A", "-o", "json"]))?;
        let claims = if reply.trim().is_empty() { Claims::default() } else { parse(&reply)? };
        let owners: BTreeSet<_> = claims
            .items
            .iter()
            .flat_map(|Claim { metadata }| {
                metadata
                    .owner_references
                    .iter()
                    .map(|owner| [owner.kind.as_str(), &metadata.namespace, &owner.name])
            })
            .collect();

        for line in objects {
            let [_, namespace, name] = split(&line);
            let has_data =
                DATA_KINDS.contains(&kind(&line)) || owners.contains(&[kind(&line), namespace, name]);
            match (has_data, named.contains(&label(&line))) {
                (false, _) => deletion.plain.insert(line),
                (true, true) => deletion.named.insert(line),
                (true, false) => deletion.kept.insert(line),
            };
        }

        Ok(deletion)
    }

    /// Makes `helm upgrade` spare the objects that stay.
    pub(crate) fn protect_from_helm(&self, step: &Step) -> Result {
        for line in self.kept.union(&self.moved) {
            annotate(step, line, &["helm.sh/resource-policy=keep"])?;
        }
        Ok(())
    }

    /// Lets the chart that gets a moved object delete it one day.
    pub(crate) fn end_protection(&self, step: &Step) -> Result {
        for line in &self.moved {
            annotate(step, line, &["helm.sh/resource-policy-"])?;
        }
        Ok(())
    }

    /// Marks the objects that stay, before they leave the add-on's record.
    pub(crate) fn release(&self, step: &Step, addon: &str) -> Result {
        let annotation = format!("{RELEASED}={addon}");
        for line in self.kept.union(&self.unclaimed) {
            annotate(step, line, &[&annotation])?;
        }
        Ok(())
    }

    /// Deletes the objects that do not stay.
    pub(crate) fn apply(&self, step: &Step) -> Result {
        delete(step, &self.plain).and_then(|()| delete(step, &self.named))
    }

    /// Prints a change for each object that is deleted, and a warning for each that stays.
    pub(crate) fn report(&self, step: &mut Step, addon: &str) -> Result {
        for line in self.plain.iter().chain(&self.named) {
            step.report_change(&format!("{} of add-on {addon}", label(line)), Action::Delete, None)?;
        }

        for label in self.kept.iter().map(|line| label(line)) {
            let why = format!("add-on {addon}: {label} stays, since it may hold data");
            let fix = if step.is_apply() {
                "delete it with kubectl when you no longer need it".to_owned()
            } else {
                format!("to delete it, add `--delete-data {addon}/{label}`")
            };
            let finding = step.finding("data-kept", &why, &fix);
            step.out.emit(&Finding { status: Status::Warn, severity: Severity::Low, ..finding })?;
        }

        Ok(())
    }

    /// Warns of each name that matches no object with data.
    pub(crate) fn warn_of_unmatched(&self, addon: &str, named: &[String]) {
        for name in named.iter().filter(|name| self.named.iter().all(|line| label(line) != **name)) {
            cli::warn(format!("--delete-data {addon}/{name}: no such object with data leaves the add-on"));
        }
    }
}

pub(crate) fn delete(step: &Step, objects: &BTreeSet<String>) -> Result {
    for line in objects {
        on_object(step, line, &["delete", "--ignore-not-found", "--wait=false"], &[])?;
    }
    Ok(())
}
