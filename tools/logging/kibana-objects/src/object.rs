//! Saved objects: conversion to and from the wire format, normalization for comparison, and ownership marks.
//!
//! <https://www.elastic.co/docs/extend/kibana/saved-objects/export>

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// Attributes that the server stores as JSON in a string. They are parsed here, so that a diff of them is
/// readable.
const JSON_STRING_ATTRIBUTES: [&str; 5] =
    ["visState", "uiStateJSON", "searchSourceJSON", "panelsJSON", "optionsJSON"];
/// Fields that the server sets, and that can change although the object was not edited.
const VOLATILE_FIELDS: [&str; 6] =
    ["version", "updated_at", "updated_by", "created_at", "created_by", "namespaces"];
/// The keys, at any depth, that define the content of a rendered object. Servers add other keys on import and
/// on upgrades; those do not count as changes.
pub(crate) const SIGNIFICANT_KEYS: [&str; 34] = [
    "aggs",
    "attributes",
    "columns",
    "description",
    "field",
    "filter",
    "gridData",
    "h",
    "id",
    "interval",
    "kibanaSavedObjectMeta",
    "language",
    "order",
    "orderBy",
    "panelsJSON",
    "params",
    "perPage",
    "query",
    "references",
    "schema",
    "searchSourceJSON",
    "shows",
    "size",
    "sort",
    "tabs",
    "timeFieldName",
    "timeFrom",
    "timeTo",
    "title",
    "type",
    "visState",
    "w",
    "x",
    "y",
];

/// The saved object types, as the servers name them.
pub(crate) const VIEW_TYPE: &str = "index-pattern";
pub(crate) const SEARCH_TYPE: &str = "search";
pub(crate) const CHART_TYPE: &str = "visualization";
pub(crate) const DASHBOARD_TYPE: &str = "dashboard";

/// The types in a dashboard's export that have a description, and so can carry a [`Mark`].
const TYPES_WITH_DESCRIPTION: [&str; 5] = [DASHBOARD_TYPE, SEARCH_TYPE, CHART_TYPE, "lens", "map"];

/// Converts an object from the wire format: parses the JSON strings and drops the volatile fields.
pub(crate) fn from_wire(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| !VOLATILE_FIELDS.contains(&name.as_str()));
    }

    for_each_json_attribute(&mut object["attributes"], &|value| {
        if let Some(Ok(content)) = value.as_str().map(serde_json::from_str::<Value>)
            && (content.is_object() || content.is_array())
        {
            *value = content;
        }
    });
    object
}

/// Converts an object to the wire format, with JSON strings.
pub(crate) fn to_wire(object: &Value) -> Value {
    let mut object = object.clone();
    for_each_json_attribute(&mut object["attributes"], &|value| {
        if !value.is_string() {
            *value = value.to_string().into();
        }
    });
    object
}

/// Calls `change` on each of the `JSON_STRING_ATTRIBUTES`, at any depth.
fn for_each_json_attribute(value: &mut Value, change: &impl Fn(&mut Value)) {
    for item in value.as_array_mut().into_iter().flatten() {
        for_each_json_attribute(item, change);
    }
    for (name, value) in value.as_object_mut().into_iter().flatten() {
        if JSON_STRING_ATTRIBUTES.contains(&name.as_str()) {
            change(value);
        } else {
            for_each_json_attribute(value, change);
        }
    }
}

/// Returns an object's name as `TYPE/ID`, such as `dashboard/bareplane.logs.overview`.
pub(crate) fn name(object: &Value) -> String {
    format!("{}/{}", str_field(object, "type"), str_field(object, "id"))
}

pub(crate) fn str_field<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

pub(crate) fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The names of the objects that an object refers to.
pub(crate) fn references(object: &Value) -> impl Iterator<Item = String> {
    array_items(&object["references"]).map(name)
}

/// Returns the normalized content without the attributes that servers keep for themselves, and newer ones drop.
pub(crate) fn comparable(object: &Value) -> Value {
    let mut content = normalize(object);
    for key in &["hits", "version"] {
        remove_key(&mut content["attributes"], key);
    }
    content
}

/// Returns the content of an object in a form that does not depend on the server's version.
pub(crate) fn normalize(object: &Value) -> Value {
    let mut attributes = object["attributes"].clone();
    flatten_first_tab(&mut attributes);
    let references: Vec<_> = array_items(&object["references"]).collect();
    let panels = attributes["panelsJSON"].as_array_mut().into_iter().flatten();
    for panel in panels.filter(|panel| panel.is_object()) {
        normalize_panel(panel, &references);
    }
    if let Some(description) = attributes["description"].as_str() {
        attributes["description"] = Mark::split(description).0.into();
    }

    // The server refreshes the field lists and counts each field's use, so they are not content.
    for key in ["fields", "fieldAttrs"] {
        remove_key(&mut attributes, key);
    }
    if attributes["description"].is_null() {
        remove_key(&mut attributes, "description");
    }

    let references: BTreeSet<_> = references.into_iter().map(name).collect();
    json!({"attributes": attributes, "references": references})
}

/// Reduces a panel to the object it shows and its position. Servers rename panels and references: `panel_1`,
/// `1:panel_1`.
fn normalize_panel(panel: &mut Value, references: &[&Value]) {
    let ref_name = str_field(panel, "panelRefName").to_owned();
    let is_target = |reference: &&&Value| {
        let candidate = str_field(reference, "name");
        candidate == ref_name || candidate.ends_with(&format!(":{ref_name}"))
    };
    if !ref_name.is_empty()
        && let Some(target) = references.iter().find(is_target)
    {
        panel["shows"] = name(target).into();
        remove_key(panel, "type");
    }

    for name in &["panelRefName", "panelIndex", "version"] {
        remove_key(panel, name);
    }
    remove_key(&mut panel["gridData"], "i");
}

/// Moves the attributes of a saved search's first tab to the top level. The newest servers store them in a
/// tab.
fn flatten_first_tab(attributes: &mut Value) {
    let Some(tabs) = attributes["tabs"].as_array_mut() else {
        remove_key(attributes, "tabs");
        return;
    };
    let first_tab = if tabs.is_empty() { Value::Null } else { tabs.remove(0) };
    let is_only_tab = tabs.is_empty();
    for (name, value) in first_tab["attributes"].as_object().into_iter().flatten() {
        attributes[name] = value.clone();
    }

    if is_only_tab {
        remove_key(attributes, "tabs");
    }
}

fn remove_key(value: &mut Value, name: &str) {
    if let Some(fields) = value.as_object_mut() {
        fields.shift_remove(name);
    }
}

/// The ownership mark at the end of a description: the object's document, and a digest of the content as it
/// was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) document: String,
    /// A hash of the document's name and space, as a single word that the server's search can find.
    pub(crate) token: String,
    pub(crate) digest: String,
}

const MARK_PREFIX: &str = "Kept as code (";
/// The token of an object that comes from an export file instead of a document.
pub(crate) const EXPORT_TOKEN: &str = "file";

impl Mark {
    /// Splits a description into the user's text and the mark at its end.
    pub(crate) fn split(description: &str) -> (&str, Option<Self>) {
        let located_mark = description.rfind(MARK_PREFIX).and_then(|start| {
            let mut parts = description[start + MARK_PREFIX.len()..].trim_end().strip_suffix(')')?.split(' ');
            let document = parts.next()?;
            let token = parts.next()?;
            let digest = parts.next()?;
            let mark =
                Self { document: document.to_owned(), token: token.to_owned(), digest: digest.to_owned() };
            if parts.next().is_none() { Some((start, mark)) } else { None }
        });
        match located_mark {
            Some((start, mark)) => (description[..start].trim_end(), Some(mark)),
            None => (description, None),
        }
    }

    /// Returns the mark in an object's description, if there is one.
    pub(crate) fn from_object(object: &Value) -> Option<Self> {
        Self::split(object["attributes"]["description"].as_str()?).1
    }

    /// Appends a mark to the object's description, replacing any existing one.
    pub(crate) fn stamp(object: &mut Value, document: &str, token: &str) {
        let description = Self::split(str_field(&object["attributes"], "description")).0.to_owned();
        object["attributes"]["description"] = description.as_str().into();
        let digest = digest(object, token);
        let separator = if description.is_empty() { "" } else { " " };
        object["attributes"]["description"] =
            format!("{description}{separator}{MARK_PREFIX}{document} {token} {digest})").into();
    }

    /// Marks an object from an export file, unless it has a document's mark and is unchanged since.
    pub(crate) fn stamp_exported(object: &mut Value) {
        let is_marked =
            Self::from_object(object).is_some_and(|mark| mark.token != EXPORT_TOKEN && mark.matches(object));
        if TYPES_WITH_DESCRIPTION.contains(&str_field(object, "type")) && !is_marked {
            Self::stamp(object, "export", EXPORT_TOKEN);
        }
    }

    /// Whether the object's content is unchanged since the mark was written.
    pub(crate) fn matches(&self, object: &Value) -> bool {
        self.digest == digest(object, &self.token)
    }
}

/// Returns eight hex digits of a hash of the object's content. For an exported object all keys count, because
/// users may have set any of them.
fn digest(object: &Value, token: &str) -> String {
    let normalized_object = normalize(object);
    let mut content =
        if token == EXPORT_TOKEN { normalized_object } else { significant_content(&normalized_object) };
    content.sort_all_objects();
    short_hash(&content.to_string())
}

/// Returns the first eight hex digits of the SHA-256 of a text.
pub(crate) fn short_hash(text: &str) -> String {
    files::sha256_hex(text.as_bytes())[..8].to_owned()
}

pub(crate) fn significant_content(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| SIGNIFICANT_KEYS.contains(&name.as_str()));
            Value::Object(
                fields.map(|(name, value)| (name.clone(), significant_content(value))).collect::<Map<_, _>>(),
            )
        }
        Value::Array(items) => items.iter().map(significant_content).collect(),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests;
