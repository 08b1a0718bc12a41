//! Parses an NDJSON file of saved objects, as written by `export` or by a server.

use std::collections::BTreeSet;

use serde_json::{Deserializer, Value};

use crate::object::{array_items, from_wire, name, str_field};

/// Parses all objects. Every referenced object must be in the file too.
pub(crate) fn parse(input: &str) -> Result<Vec<Value>, Vec<String>> {
    let mut objects = Vec::new();
    for (n, value) in Deserializer::from_str(input).into_iter::<Value>().enumerate() {
        let object = value.map_err(|error| vec![format!("object {}: {error}", n + 1)])?;
        // A server's export ends with a summary line.
        if object["exportedCount"].is_number() {
            continue;
        }

        let is_object =
            object["attributes"].is_object() && object["type"].is_string() && object["id"].is_string();
        if !is_object {
            return Err(vec![format!(
                "object {} is not a saved object: it needs type, id and attributes",
                n + 1
            )]);
        }
        objects.push(from_wire(object));
    }

    let names: BTreeSet<_> = objects.iter().map(name).collect();
    let mut problems = Vec::new();
    if names.len() < objects.len() {
        problems.push("an object occurs twice".to_owned());
    }

    for object in &objects {
        let missing_references =
            array_items(&object["references"]).map(name).filter(|reference| !names.contains(reference));
        let title = str_field(&object["attributes"], "title");
        problems.extend(missing_references.map(|reference| {
            format!("{} ({title}) refers to {reference}, which does not exist", name(object))
        }));
    }

    if problems.is_empty() { Ok(objects) } else { Err(problems) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_missing_references_and_duplicates() {
        let view = r#"{"type":"index-pattern","id":"v","attributes":{"title":"l-*"},"references":[]}"#;
        let search = r#"{"type":"search","id":"s","attributes":{"title":"S"},"references":[{"name":"i","type":"index-pattern","id":"v"}]}"#;
        let summary = r#"{"exportedCount":2,"missingRefCount":0,"missingReferences":[]}"#;
        assert_eq!(parse(&format!("{search}\n{view}\n{summary}\n")).unwrap().len(), 2);
        assert_eq!(
            parse(search).unwrap_err(),
            ["search/s (S) refers to index-pattern/v, which does not exist"]
        );
        assert_eq!(parse(&format!("{view}\n{view}")).unwrap_err(), ["an object occurs twice"]);
    }

    #[test]
    fn rejects_json_that_is_not_a_saved_object() {
        for text in ["{}", "{\"type\": 1", "[1]", "{\"type\":\"search\",\"id\":\"s\",\"attributes\":[]}"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
