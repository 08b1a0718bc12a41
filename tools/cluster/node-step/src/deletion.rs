//! Decides which of the objects that leave an add-on are deleted. Those with data stay, unless the user names them.

use std::collections::BTreeSet;

use records::{Action, Finding, Severity, Status};
use serde::Deserialize;

use crate::objects::{Object, Objects, has_objects, parse};
use crate::step::{Result, Step, failure, text, with_retries};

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

/// Returns the resource, the namespace and the name.
fn split(line: &str) -> [&str; 3] {
    let mut words = line.splitn(3, ' ');
    [(); 3].map(|()| words.next().unwrap_or_default())
}

fn kind(line: &str) -> &str {
    line.split(['.', ' ']).next().unwrap_or_default()
}

/// Returns `kind/name`, by which the user names an object.
fn label(line: &str) -> String {
    format!("{}/{}", kind(line).to_lowercase(), split(line)[2])
}

/// Returns those of a manifest's objects that the cluster has.
pub(crate) fn existing_objects(step: &Step, manifest: &str) -> cli::Result<BTreeSet<String>> {
    if !has_objects(manifest) {
        return Ok(BTreeSet::new());
    }
    let words = ["kubectl", "get", "-f", "-", "--ignore-not-found", "-o", "json"];
    let reply = with_retries(|| {
        let output = step.run(&words, manifest)?;
        // An object whose definition is missing does not exist either.
        let is_harmless = |line: &str| {
            ["no matches for kind", "ensure CRDs", "Warning:"].iter().any(|it| line.contains(it))
        };
        let errors = text(&output.stderr);
        let is_complete = output.exit.success() || (!errors.is_empty() && errors.lines().all(is_harmless));
        if is_complete { Ok(text(&output.stdout)) } else { Err(failure(&words, &output)) }
    })?;
    if reply.trim().is_empty() {
        return Ok(BTreeSet::new());
    }
    Ok(parse::<Objects>(&reply)?.into_list().iter().map(Object::line).collect())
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
        self.kept.iter().map(|line| split(line)).try_for_each(|[resource, namespace, name]| {
            step.call(&[
                "kubectl",
                "-n",
                namespace,
                "annotate",
                "--overwrite",
                "--",
                resource,
                name,
                "helm.sh/resource-policy=keep",
            ])
        })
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
    objects.iter().map(|line| split(line)).try_for_each(|[resource, namespace, name]| {
        let words = [
            "kubectl",
            "-n",
            namespace,
            "delete",
            "--ignore-not-found",
            "--wait=false",
            "--",
            resource,
            name,
        ];
        match step.read(&words) {
            // Its definition is gone, and so is the object.
            Err(error) if error.to_string().contains("doesn't have a resource type") => Ok(()),
            result => Ok(result.map(drop)?),
        }
    })
}
