//! What is on a server, as a file that changes only when somebody changes something.

use std::collections::BTreeSet;

use cli::{Answer, Out, Result};
use serde_json::{Value, json};

use crate::client::Client;
use crate::object::{DASHBOARD, VIEW, list, name, packed, references, text, unpacked};

/// Prints dashboards with all that they refer to: those of these titles, or all.
pub(crate) fn run(client: &Client, titles: &[String], out: &mut Out) -> Result {
    let question = json!({"type": [DASHBOARD], "includeReferencesDeep": true});
    let mut objects = client.export(&question)?.unwrap_or_default();
    let summary = objects.iter().position(|it| it["exportedCount"].is_number()).map(|n| objects.remove(n));
    let mut objects: Vec<_> = objects.into_iter().map(unpacked).collect();
    objects.sort_by_key(name);
    let known = |title: &&String| objects.iter().any(|it| is_called(it, title));
    let unknown: Vec<_> = titles.iter().filter(|title| !known(title)).collect();
    unknown.iter().for_each(|title| cli::warn(format!("there is no dashboard `{title}`")));
    let wanted = reached(&objects, titles);
    for missing in summary.iter().flat_map(|it| list(&it["missingReferences"])).map(name) {
        let by =
            objects.iter().find(|it| wanted.contains(&name(it)) && references(it).any(|it| it == missing));
        if let Some(by) = by {
            cli::warn(format!("{} refers to {missing}, which does not exist", name(by)));
        }
    }
    for object in objects.iter().filter(|it| wanted.contains(&name(it))) {
        out.write(format!("{}\n", packed(&still(object))).as_bytes())?;
    }
    Ok(Answer::from(unknown.is_empty() && !wanted.is_empty()))
}

fn is_called(object: &Value, title: &str) -> bool {
    text(object, "type") == DASHBOARD && text(&object["attributes"], "title") == title
}

/// The dashboards, and what they refer to, and what that refers to.
fn reached(objects: &[Value], titles: &[String]) -> BTreeSet<String> {
    let is_wanted = |it: &&Value| titles.is_empty() || titles.iter().any(|title| is_called(it, title));
    let mut open: Vec<_> = objects.iter().filter(is_wanted).map(name).collect();
    let mut reached = BTreeSet::new();
    while let Some(next) = open.pop() {
        if let Some(object) = objects.iter().find(|it| name(it) == next)
            && reached.insert(next)
        {
            open.extend(references(object));
        }
    }
    reached
}

/// A view without what it learns by being looked at: the fields of its indexes, and how often each was shown.
pub(crate) fn still(object: &Value) -> Value {
    let mut object = object.clone();
    if text(&object, "type") != VIEW {
        return object;
    }
    for list in ["fields", "fieldAttrs"] {
        let parsed =
            object["attributes"][list].as_str().and_then(|it| serde_json::from_str::<Value>(it).ok());
        let Some(mut fields) = parsed else { continue };
        let each: Vec<&mut Value> = match &mut fields {
            Value::Array(fields) => fields.iter_mut().collect(),
            Value::Object(fields) => fields.values_mut().collect(),
            _ => continue,
        };
        let mut is_ours = false;
        for field in each.into_iter().filter_map(Value::as_object_mut) {
            field.shift_remove("count");
            // Somebody wrote a script, or gave it a name.
            is_ours |= field.get("scripted") == Some(&Value::Bool(true))
                || list == "fieldAttrs" && !field.is_empty();
        }
        let attributes = &mut object["attributes"];
        if is_ours {
            attributes[list] = fields.to_string().into();
        } else if let Some(attributes) = attributes.as_object_mut() {
            attributes.shift_remove(list);
        }
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_that_was_only_looked_at_is_the_same_file() {
        let view = |fields: &str, shown: &str| {
            let attributes = json!({"title": "l-*", "fields": fields, "fieldAttrs": shown});
            still(&json!({"type": VIEW, "id": "v", "attributes": attributes}))["attributes"].clone()
        };
        let read = r#"[{"name":"a","scripted":false,"count":3}]"#;
        assert_eq!(view(read, r#"{"a":{"count":7}}"#), json!({"title": "l-*"}));
        let script = r#"[{"name":"a","scripted":true,"count":3}]"#;
        let kept = view(script, r#"{"a":{"count":7,"customLabel":"A"}}"#);
        assert_eq!(kept["fields"], r#"[{"name":"a","scripted":true}]"#);
        assert_eq!(kept["fieldAttrs"], r#"{"a":{"customLabel":"A"}}"#);
    }

    #[test]
    fn what_a_dashboard_leads_to_comes_with_it_and_nothing_else() {
        let object = |id: &str, title: &str, to: &[&str]| {
            let references: Vec<_> = to.iter().map(|id| json!({"type": DASHBOARD, "id": id})).collect();
            json!({"type": DASHBOARD, "id": id, "attributes": {"title": title}, "references": references})
        };
        // They may go round in circles.
        let all = [object("a", "A", &["b"]), object("b", "B", &["a", "gone"]), object("c", "C", &[])];
        let names = reached(&all, &["B".to_owned()]);
        assert_eq!(names.into_iter().collect::<Vec<_>>(), ["dashboard/a", "dashboard/b"]);
    }
}
