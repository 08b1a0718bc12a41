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

pub(crate) fn read_all(client: &Client, objects: &[&Value]) -> Result<LiveObjects> {
    objects.iter().map(|object| Ok((name(object), client.find(&name(object))?))).collect()
}

/// Refuses the new objects whose import would replace a copy, and all that refer to them.
pub(crate) fn refuse_copied(
    client: &Client,
    objects: &[&Value],
    live: &LiveObjects,
) -> Result<Vec<RefusedChange>> {
    let new: Vec<_> =
        objects.iter().filter(|object| live.get(&name(object)).is_none_or(Option::is_none)).collect();
    let mut refused = Vec::new();
    for kind in new.iter().map(|object| str_field(object, "type")).collect::<BTreeSet<_>>() {
        let existing = client.list(kind)?;
        for object in new.iter().filter(|object| str_field(object, "type") == kind) {
            let origin = object["originId"].as_str().unwrap_or(str_field(object, "id"));
            if let Some(copy) =
                existing.iter().find(|candidate| candidate["id"] == origin || candidate["originId"] == origin)
            {
                let title = str_field(&copy["attributes"], "title");
                refused.push(RefusedChange {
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
    refuse_dependents(objects, &mut refused);
    Ok(refused)
}

/// Adds the objects that refer to a refused one, directly or not.
fn refuse_dependents(objects: &[&Value], refused: &mut Vec<RefusedChange>) {
    let mut next = 0;
    while let Some(missing) = refused.get(next).map(|rejection| rejection.name.clone()) {
        for object in objects.iter().filter(|object| references(object).any(|reference| reference == missing))
        {
            if refused.iter().all(|rejection| rejection.name != name(object)) {
                let reason = format!("it refers to {missing}, which is not written");
                refused.push(RefusedChange { name: name(object), reason, fix: None });
            }
        }
        next += 1;
    }
}

/// Imports objects, and returns those that are not written.
pub(crate) fn run(client: &Client, objects: &[&Value]) -> Result<Vec<RefusedChange>> {
    let before = read_all(client, objects)?;
    let mut refused = refuse_copied(client, objects, &before)?;
    let is_refused = |refused: &[RefusedChange], object: &Value| {
        refused.iter().any(|rejection| rejection.name == name(object))
    };
    let objects: Vec<_> = objects.iter().copied().filter(|object| !is_refused(&refused, object)).collect();
    if objects.is_empty() {
        return Ok(refused);
    }
    let report = client.import(&objects)?;
    refused.extend(array_items(&report["errors"]).map(parse_import_error));
    for reverted in revert_redirected(client, &report, &objects, &before)? {
        if refused.iter().all(|rejection| rejection.name != reverted.name) {
            refused.push(reverted);
        }
    }
    // After an error the server may have written the other objects, or none at all.
    for object in objects.iter().filter(|_| report["success"] != true) {
        if !is_refused(&refused, object)
            && !client.find(&name(object))?.is_some_and(|live| is_same(&live, object))
        {
            let reason = "not written, since others are refused".to_owned();
            refused.push(RefusedChange { name: name(object), reason, fix: None });
        }
    }
    Ok(refused)
}

/// If another space has an object's ID, Kibana stores it under a new one and rewrites the references to it.
/// Reverts both, since the next run could not find these objects.
fn revert_redirected(
    client: &Client,
    report: &Value,
    objects: &[&Value],
    before: &LiveObjects,
) -> Result<Vec<RefusedChange>> {
    let mut refused = Vec::new();
    let mut created = Vec::new();
    for result in array_items(&report["successResults"]).filter(|result| result["destinationId"].is_string())
    {
        let destination = format!("{}/{}", str_field(result, "type"), str_field(result, "destinationId"));
        let (reason, fix) = if result["overwrite"] == true {
            (format!("it was imported over {destination}, a copy that was made meanwhile"), None)
        } else {
            created.push(destination);
            let fix = "import it on another server, or write your own document".to_owned();
            ("another space has an object with this identifier".to_owned(), Some(fix))
        };
        refused.push(RefusedChange { name: name(result), reason, fix });
    }
    let redirected = refused.len();
    refuse_dependents(objects, &mut refused);
    let mut replaced = Vec::new();
    for dependent in &refused[redirected..] {
        match before.get(&dependent.name) {
            Some(Some(object)) => replaced.push(object),
            _ => client.delete(&dependent.name)?,
        }
    }
    if !replaced.is_empty() {
        client.import(&replaced)?;
    }
    created.iter().try_for_each(|name| client.delete(name))?;
    Ok(refused)
}

/// Converts an entry of the import report's `errors` into a rejection.
fn parse_import_error(error: &Value) -> RefusedChange {
    let cause = &error["error"];
    let missing: Vec<_> = array_items(&cause["references"]).map(name).collect();
    let detail = if missing.is_empty() { str_field(cause, "message").to_owned() } else { missing.join(", ") };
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
