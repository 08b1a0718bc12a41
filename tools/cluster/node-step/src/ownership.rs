//! Treats the objects of all add-ons as one set. An object moves freely within it, and none enters from outside.

use std::collections::{BTreeMap, BTreeSet};

use crate::addon::Addon;
use crate::addon_record::{FIELD_MANAGER, Kind, Record};
use crate::deletion::{Deletion, RELEASED};
use crate::objects::{self, Object, annotate, existing, existing_lines, on_object, use_namespace};
use crate::step::Result;

const RELEASE_NAME: &str = "meta.helm.sh/release-name";
const RELEASE_NAMESPACE: &str = "meta.helm.sh/release-namespace";
/// The programs whose objects make up the cluster itself.
const SYSTEM_MANAGERS: [&str; 2] = ["kubeadm", "kube-apiserver"];

fn is_in_release(object: &Object, name: &str, namespace: &str) -> bool {
    object.annotation(RELEASE_NAME) == Some(name) && object.annotation(RELEASE_NAMESPACE) == Some(namespace)
}

fn is_system_object(object: &Object) -> bool {
    object.managers().any(|manager| SYSTEM_MANAGERS.contains(&manager))
}

/// Whether one of these add-ons has the object.
fn is_held(records: &BTreeMap<String, Record>, object: &Object) -> bool {
    records.iter().any(|(name, record)| match record.kind {
        Kind::Manifest => record.has_object(&object.line()),
        Kind::Chart => is_in_release(object, name, &record.namespace),
    })
}

impl Addon<'_, '_> {
    /// Returns the objects that exist, and are to join the add-on. Refuses those that no add-on has created.
    pub(crate) fn arriving(&self, wanted: &str, before: &BTreeSet<String>) -> Result<Vec<String>> {
        let mut objects = existing(self.step, wanted)?;
        // Namespaces are shared.
        objects.retain(|object| !before.contains(&object.line()) && object.resource() != "Namespace");
        objects.retain(|object| !is_in_release(object, self.name, self.namespace));
        if objects.is_empty() {
            return Ok(Vec::new());
        }

        let records = Record::read_all(self.step)?;
        let is_ours = |object: &Object| {
            is_held(&records, object)
                || object.annotation(RELEASED).is_some()
                || (object.managers().any(|manager| manager == FIELD_MANAGER) && !is_system_object(object))
        };
        let foreign: Vec<_> = objects
            .iter()
            .filter(|object| !is_ours(object))
            .map(|object| objects::label(&object.line()))
            .collect();

        if !foreign.is_empty() {
            let why = "it lists objects that exist, and that no add-on has created";
            return Err(self.refuse(
                "addon-owner",
                &foreign.join(", "),
                why,
                "leave them out, or delete them first",
            ));
        }
        Ok(objects.iter().map(Object::line).collect())
    }

    /// Helm accepts an object that exists only if it names the release.
    pub(crate) fn hand_to_helm(&self, arriving: &[String]) -> Result {
        let name = format!("{RELEASE_NAME}={}", self.name);
        let namespace = format!("{RELEASE_NAMESPACE}={}", self.namespace);
        for line in arriving {
            annotate(self.step, line, &[&name, &namespace])?;
            on_object(self.step, line, &["label", "--overwrite"], &["app.kubernetes.io/managed-by=Helm"])?;
        }
        Ok(())
    }

    /// Decides what becomes of the objects that leave the add-on. `named` has those whose data may go.
    pub(crate) fn leaving(&self, lines: &BTreeSet<String>, named: &[String]) -> Result<Deletion> {
        if lines.is_empty() {
            return Ok(Deletion::default());
        }

        let mut others = Record::read_all(self.step)?;
        others.remove(self.name);
        let listed = self.listed_by_others()?;

        let mut unowned = BTreeSet::new();
        let mut moved = BTreeSet::new();
        let mut unclaimed = BTreeSet::new();
        for line in lines {
            let Some(object) = objects::fetch(self.step, line)? else { continue };
            if is_held(&others, &object) {
                moved.insert(line.clone());
            } else if listed.contains(line) {
                moved.insert(line.clone());
                unclaimed.insert(line.clone());
            } else if !is_system_object(&object) {
                // The record of an earlier release may list an object of the cluster itself.
                unowned.insert(line.clone());
            }
        }

        Ok(Deletion { moved, unclaimed, ..Deletion::plan(self.step, unowned, named)? })
    }

    /// Returns the existing objects that the run's other add-ons list.
    fn listed_by_others(&self) -> Result<BTreeSet<String>> {
        let mut lines = BTreeSet::new();
        for (name, namespace) in &self.args.beside {
            let other = Addon { name, namespace, ..*self };
            use_namespace(self.step, namespace)?;
            lines.extend(existing_lines(self.step, &other.wanted()?)?);
        }
        use_namespace(self.step, self.namespace)?;
        Ok(lines)
    }
}
