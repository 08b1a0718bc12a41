//! Imports objects without replacing the copies that users made of them.
//!
//! An ID is unique across all spaces, so a copy in another space gets a new ID, and the original's as its
//! `originId`. An import that finds no object with an ID replaces the one with the same origin instead.
//! Source: `check_origin_conflicts.ts` in Kibana's repository.

use std::collections::{BTreeMap, BTreeSet};

use cli::Result;
use plan_apply::RefusedChange;
use serde_json::Value;

use crate::client::Client;
use crate::compare::is_same;
use crate::object::{name, references, str_field};
use crate::response::{ImportFailure, ImportReport, ObjectId};

/// Live objects by name; `None` if one does not exist.
pub(crate) type LiveObjects = BTreeMap<String, Option<Value>>;

pub(crate) fn read_live_objects(client: &Client, objects: &[&Value]) -> Result<LiveObjects> {
    let mut live = LiveObjects::new();
    for object in objects {
        let name = name(object);
        let live_object = client.find_object(&name)?;
        live.insert(name, live_object);
    }
    Ok(live)
}

/// Refuses the new objects whose import would replace a copy, and all that refer to them.
pub(crate) fn refuse_copied(
    client: &Client,
    objects: &[&Value],
    live: &LiveObjects,
) -> Result<Vec<RefusedChange>> {
    let new_objects: Vec<_> =
        objects.iter().filter(|object| live.get(&name(object)).is_none_or(Option::is_none)).collect();
    let kinds: BTreeSet<_> = new_objects.iter().map(|object| str_field(object, "type")).collect();

    let mut refused_changes = Vec::new();
    for kind in kinds {
        let existing_objects = client.list_objects(kind)?;
        let copies = index_by_origin(&existing_objects);
        for object in new_objects.iter().filter(|object| str_field(object, "type") == kind) {
            let origin = object["originId"].as_str().unwrap_or(str_field(object, "id"));
            let Some(copy) = copies.get(origin) else { continue };
            let title = str_field(&copy["attributes"], "title");
            refused_changes.push(RefusedChange {
                name: name(object),
                reason: format!(
                    "an import would replace {} ({title}), which has the same origin",
                    name(copy)
                ),
                fix: Some("export that object and apply its export, or delete it".to_owned()),
            });
        }
    }

    refuse_dependents(objects, &mut refused_changes);
    Ok(refused_changes)
}

/// Returns, for each ID, the first object that has it as its own or as its origin.
fn index_by_origin(objects: &[Value]) -> BTreeMap<&str, &Value> {
    let mut index = BTreeMap::new();
    for object in objects {
        for id in [&object["id"], &object["originId"]].into_iter().filter_map(Value::as_str) {
            index.entry(id).or_insert(object);
        }
    }
    index
}

fn is_refused(refused: &[RefusedChange], name: &str) -> bool {
    refused.iter().any(|change| change.name == name)
}

/// Adds the objects that refer to a refused one, directly or not.
fn refuse_dependents(objects: &[&Value], refused: &mut Vec<RefusedChange>) {
    let mut next_index = 0;
    while let Some(refused_name) = refused.get(next_index).map(|rejection| rejection.name.clone()) {
        for object in objects {
            let is_dependent = references(object).any(|reference| reference == refused_name);
            if is_dependent && !is_refused(refused, &name(object)) {
                let reason = format!("it refers to {refused_name}, which is not written");
                refused.push(RefusedChange { name: name(object), reason, fix: None });
            }
        }
        next_index += 1;
    }
}

/// Imports objects, and returns those that are not written.
pub(crate) fn run(client: &Client, objects: &[&Value]) -> Result<Vec<RefusedChange>> {
    let objects_before = read_live_objects(client, objects)?;
    let mut refused_changes = refuse_copied(client, objects, &objects_before)?;
    let objects: Vec<_> =
        objects.iter().copied().filter(|object| !is_refused(&refused_changes, &name(object))).collect();
    if objects.is_empty() {
        return Ok(refused_changes);
    }

    let report = client.import(&objects)?;
    refused_changes.extend(report.errors.iter().map(refusal_for));
    for reverted in revert_redirected(client, &report, &objects, &objects_before)? {
        if !is_refused(&refused_changes, &reverted.name) {
            refused_changes.push(reverted);
        }
    }
    if report.success {
        return Ok(refused_changes);
    }

    // After an error the server may have written the other objects, or none at all.
    for object in objects {
        let name = name(object);
        if is_refused(&refused_changes, &name) {
            continue;
        }

        let live = client.find_object(&name)?;
        let is_written = live.is_some_and(|live| is_same(&live, object));
        if !is_written {
            let reason = "not written, since others are refused".to_owned();
            refused_changes.push(RefusedChange { name, reason, fix: None });
        }
    }
    Ok(refused_changes)
}

/// If another space has an object's ID, Kibana stores it under a new one and rewrites the references to it.
/// Reverts both, since the next run could not find these objects.
fn revert_redirected(
    client: &Client,
    report: &ImportReport,
    objects: &[&Value],
    before: &LiveObjects,
) -> Result<Vec<RefusedChange>> {
    let mut refused_changes = Vec::new();
    let mut created_names = Vec::new();
    for imported in &report.success_results {
        let Some(destination_id) = &imported.destination_id else { continue };
        let destination = format!("{}/{destination_id}", imported.object.kind);
        let name = imported.object.name();

        if imported.overwrite {
            let reason = format!("it was imported over {destination}, a copy that was made meanwhile");
            refused_changes.push(RefusedChange { name, reason, fix: None });
        } else {
            created_names.push(destination);
            refused_changes.push(RefusedChange {
                name,
                reason: "another space has an object with this identifier".to_owned(),
                fix: Some("import it on another server, or write your own document".to_owned()),
            });
        }
    }

    let redirected_count = refused_changes.len();
    refuse_dependents(objects, &mut refused_changes);
    let mut replaced_objects = Vec::new();
    for dependent in &refused_changes[redirected_count..] {
        match before.get(&dependent.name) {
            Some(Some(object)) => replaced_objects.push(object),
            _ => client.delete(&dependent.name)?,
        }
    }

    if !replaced_objects.is_empty() {
        client.import(&replaced_objects)?;
    }
    for name in &created_names {
        client.delete(name)?;
    }
    Ok(refused_changes)
}

/// Converts an entry of the import report's `errors` into a rejection.
fn refusal_for(failure: &ImportFailure) -> RefusedChange {
    let error = &failure.error;
    let detail = if error.references.is_empty() {
        error.message.clone().unwrap_or_default()
    } else {
        let missing_names: Vec<_> = error.references.iter().map(ObjectId::name).collect();
        missing_names.join(", ")
    };
    let mut parts = vec![error.kind.as_str(), &detail];
    parts.retain(|part| !part.is_empty());

    let fix = match error.kind.as_str() {
        "missing_references" => Some("create what it refers to first"),
        "unsupported_type" => Some("this server has no such objects: take it out of the file"),
        _ => None,
    };
    RefusedChange { name: failure.object.name(), reason: parts.join(": "), fix: fix.map(str::to_owned) }
}
