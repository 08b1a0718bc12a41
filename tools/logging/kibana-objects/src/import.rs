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
use crate::object::{array_items, name, references, str_field};

/// Live objects by name; `None` if one does not exist.
pub(crate) type LiveObjects = BTreeMap<String, Option<Value>>;

pub(crate) fn read_live_objects(client: &Client, objects: &[&Value]) -> Result<LiveObjects> {
    objects.iter().map(|object| Ok((name(object), client.find_object(&name(object))?))).collect()
}

/// Refuses the new objects whose import would replace a copy, and all that refer to them.
pub(crate) fn refuse_copied(
    client: &Client,
    objects: &[&Value],
    live: &LiveObjects,
) -> Result<Vec<RefusedChange>> {
    let new_objects: Vec<_> =
        objects.iter().filter(|object| live.get(&name(object)).is_none_or(Option::is_none)).collect();
    let mut refused_changes = Vec::new();
    for kind in new_objects.iter().map(|object| str_field(object, "type")).collect::<BTreeSet<_>>() {
        let existing_objects = client.list_objects(kind)?;
        for object in new_objects.iter().filter(|object| str_field(object, "type") == kind) {
            let origin = object["originId"].as_str().unwrap_or(str_field(object, "id"));
            if let Some(copy) = existing_objects
                .iter()
                .find(|candidate| candidate["id"] == origin || candidate["originId"] == origin)
            {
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
    }

    refuse_dependents(objects, &mut refused_changes);
    Ok(refused_changes)
}

/// Adds the objects that refer to a refused one, directly or not.
fn refuse_dependents(objects: &[&Value], refused: &mut Vec<RefusedChange>) {
    let mut next_index = 0;
    while let Some(refused_name) = refused.get(next_index).map(|rejection| rejection.name.clone()) {
        for object in
            objects.iter().filter(|object| references(object).any(|reference| reference == refused_name))
        {
            if refused.iter().all(|rejection| rejection.name != name(object)) {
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
    let is_refused = |refused_changes: &[RefusedChange], object: &Value| {
        refused_changes.iter().any(|rejection| rejection.name == name(object))
    };
    let objects: Vec<_> =
        objects.iter().copied().filter(|object| !is_refused(&refused_changes, object)).collect();
    if objects.is_empty() {
        return Ok(refused_changes);
    }

    let report = client.import(&objects)?;
    refused_changes.extend(array_items(&report["errors"]).map(parse_import_error));
    for reverted in revert_redirected(client, &report, &objects, &objects_before)? {
        if refused_changes.iter().all(|rejection| rejection.name != reverted.name) {
            refused_changes.push(reverted);
        }
    }

    // After an error the server may have written the other objects, or none at all.
    for object in objects.iter().filter(|_| report["success"] != true) {
        if !is_refused(&refused_changes, object)
            && !client.find_object(&name(object))?.is_some_and(|live| is_same(&live, object))
        {
            let reason = "not written, since others are refused".to_owned();
            refused_changes.push(RefusedChange { name: name(object), reason, fix: None });
        }
    }
    Ok(refused_changes)
}

/// If another space has an object's ID, Kibana stores it under a new one and rewrites the references to it.
/// Reverts both, since the next run could not find these objects.
fn revert_redirected(
    client: &Client,
    report: &Value,
    objects: &[&Value],
    before: &LiveObjects,
) -> Result<Vec<RefusedChange>> {
    let mut refused_changes = Vec::new();
    let mut created_names = Vec::new();
    for import_result in array_items(&report["successResults"])
        .filter(|import_result| import_result["destinationId"].is_string())
    {
        let destination =
            format!("{}/{}", str_field(import_result, "type"), str_field(import_result, "destinationId"));
        let (reason, fix) = if import_result["overwrite"] == true {
            (format!("it was imported over {destination}, a copy that was made meanwhile"), None)
        } else {
            created_names.push(destination);
            let fix = "import it on another server, or write your own document".to_owned();
            ("another space has an object with this identifier".to_owned(), Some(fix))
        };
        refused_changes.push(RefusedChange { name: name(import_result), reason, fix });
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
fn parse_import_error(error: &Value) -> RefusedChange {
    let cause = &error["error"];
    let missing_references: Vec<_> = array_items(&cause["references"]).map(name).collect();
    let detail = if missing_references.is_empty() {
        str_field(cause, "message").to_owned()
    } else {
        missing_references.join(", ")
    };
    let reason = [str_field(cause, "type"), &detail]
        .iter()
        .filter(|part| !part.is_empty())
        .copied()
        .collect::<Vec<_>>()
        .join(": ");

    let fix = match str_field(cause, "type") {
        "missing_references" => Some("create what it refers to first"),
        "unsupported_type" => Some("this server has no such objects: take it out of the file"),
        _ => None,
    };
    RefusedChange { name: name(error), reason, fix: fix.map(str::to_owned) }
}
