//! Saved objects: their form between us and a server, what of it says something, and whose they are.
//!
//! <https://www.elastic.co/docs/extend/kibana/saved-objects/export>

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// Attributes that are JSON in a text. Here they are JSON: a change of them can be read.
const TEXTS: [&str; 5] = ["visState", "uiStateJSON", "searchSourceJSON", "panelsJSON", "optionsJSON"];
/// What changes without anybody changing the object.
const RESTLESS: [&str; 6] = ["version", "updated_at", "updated_by", "created_at", "created_by", "namespaces"];
/// Names of what says something, in whatever depth. Servers add others of their own when they take an
/// object, and again with later versions; these do not make it another one.
pub(crate) const KNOWN: [&str; 34] = [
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

/// What the servers call each kind.
pub(crate) const VIEW: &str = "index-pattern";
pub(crate) const SEARCH: &str = "search";
pub(crate) const CHART: &str = "visualization";
pub(crate) const DASHBOARD: &str = "dashboard";

/// Those that have a description, of what a dashboard may lead to.
const DESCRIBED: [&str; 5] = [DASHBOARD, SEARCH, CHART, "lens", "map"];

/// As a server gives it, made readable, without what changes by itself.
pub(crate) fn unpacked(mut object: Value) -> Value {
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, _| !RESTLESS.contains(&name.as_str()));
    }
    each_text(&mut object["attributes"], &|value| {
        if let Some(Ok(content)) = value.as_str().map(serde_json::from_str::<Value>)
            && (content.is_object() || content.is_array())
        {
            *value = content;
        }
    });
    object
}

/// As a server takes it.
pub(crate) fn packed(object: &Value) -> Value {
    let mut object = object.clone();
    each_text(&mut object["attributes"], &|value| {
        if !value.is_string() {
            *value = value.to_string().into();
        }
    });
    object
}

/// The innermost first, so that it is a text where what holds it becomes one.
fn each_text(value: &mut Value, change: &impl Fn(&mut Value)) {
    for (name, value) in value.as_object_mut().into_iter().flatten() {
        if TEXTS.contains(&name.as_str()) {
            change(value);
        } else {
            each_text(value, change);
        }
    }
}

/// `dashboard/bareplane.logs.overview`.
pub(crate) fn name(object: &Value) -> String {
    format!("{}/{}", text(object, "type"), text(object, "id"))
}

pub(crate) fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The names of the objects that an object refers to.
pub(crate) fn references(object: &Value) -> impl Iterator<Item = String> {
    list(&object["references"]).map(name)
}

/// What an object says, however a server has put it.
pub(crate) fn meaning(object: &Value) -> Value {
    let mut attributes = object["attributes"].clone();
    lift_tab(&mut attributes);
    let references: Vec<_> = list(&object["references"]).collect();
    let panels = attributes["panelsJSON"].as_array_mut().into_iter().flatten();
    panels.filter(|panel| panel.is_object()).for_each(|panel| same_panel(panel, &references));
    if let Some(about) = attributes["description"].as_str() {
        attributes["description"] = Mark::split(about).0.into();
    }
    // Lists of an index's fields are read again, and count how often each was looked at.
    for lost in ["fields", "fieldAttrs"] {
        take(&mut attributes, lost);
    }
    if attributes["description"].is_null() {
        take(&mut attributes, "description");
    }
    let references: BTreeSet<_> = references.into_iter().map(name).collect();
    json!({"attributes": attributes, "references": references})
}

/// A panel by what it shows and where. Servers name panels and references anew: `panel_1`, `1:panel_1`.
fn same_panel(panel: &mut Value, references: &[&Value]) {
    let link = text(panel, "panelRefName").to_owned();
    let leads = |it: &&&Value| {
        let theirs = text(it, "name");
        theirs == link || theirs.ends_with(&format!(":{link}"))
    };
    if let Some(shown) = references.iter().find(leads).filter(|_| !link.is_empty()) {
        panel["shows"] = name(shown).into();
        take(panel, "type");
    }
    ["panelRefName", "panelIndex", "version"].iter().for_each(|name| take(panel, name));
    take(&mut panel["gridData"], "i");
}

/// The newest servers keep a search in the first of its tabs.
fn lift_tab(attributes: &mut Value) {
    let Some(tabs) = attributes["tabs"].as_array_mut() else {
        take(attributes, "tabs");
        return;
    };
    let first = if tabs.is_empty() { Value::Null } else { tabs.remove(0) };
    let is_only = tabs.is_empty();
    for (name, value) in first["attributes"].as_object().into_iter().flatten() {
        attributes[name] = value.clone();
    }
    if is_only {
        take(attributes, "tabs");
    }
}

fn take(value: &mut Value, name: &str) {
    if let Some(fields) = value.as_object_mut() {
        fields.shift_remove(name);
    }
}

/// What stands at the end of a description: whose the object is, and what it said when it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The document.
    pub(crate) of: String,
    /// The same in a word that a search finds.
    pub(crate) token: String,
    pub(crate) digest: String,
}

const BEGINS: &str = "Kept as code (";
/// In the place of a document's token: the object comes from a file of objects.
pub(crate) const FILE: &str = "file";

impl Mark {
    /// A description, and the mark at its end.
    pub(crate) fn split(about: &str) -> (&str, Option<Self>) {
        let found = about.rfind(BEGINS).and_then(|start| {
            let mut words = about[start + BEGINS.len()..].trim_end().strip_suffix(')')?.split(' ');
            let (of, token, digest) = (words.next()?, words.next()?, words.next()?);
            let mark = Self { of: of.to_owned(), token: token.to_owned(), digest: digest.to_owned() };
            words.next().is_none().then_some((start, mark))
        });
        match found {
            Some((start, mark)) => (about[..start].trim_end(), Some(mark)),
            None => (about, None),
        }
    }

    /// The mark of an object.
    pub(crate) fn of(object: &Value) -> Option<Self> {
        Self::split(object["attributes"]["description"].as_str()?).1
    }

    /// Puts it at the end of the object's description, in the place of another.
    pub(crate) fn put(object: &mut Value, of: &str, token: &str) {
        let about = Self::split(text(&object["attributes"], "description")).0.to_owned();
        object["attributes"]["description"] = about.as_str().into();
        let digest = digest(object, token);
        let space = if about.is_empty() { "" } else { " " };
        object["attributes"]["description"] = format!("{about}{space}{BEGINS}{of} {token} {digest})").into();
    }

    /// Marks what comes from a file of objects, unless it still is as its document says.
    pub(crate) fn put_of_file(object: &mut Value) {
        let is_marked = Self::of(object).is_some_and(|mark| mark.token != FILE && mark.fits(object));
        if DESCRIBED.contains(&text(object, "type")) && !is_marked {
            Self::put(object, "export", FILE);
        }
    }

    /// Whether the object says what it said when it was written.
    pub(crate) fn fits(&self, object: &Value) -> bool {
        self.digest == digest(object, &self.token)
    }
}

/// Eight digits of what an object says. In one that people made by hand, anything may say something.
fn digest(object: &Value, token: &str) -> String {
    let meaning = meaning(object);
    let mut said = if token == FILE { meaning } else { known(&meaning) };
    said.sort_all_objects();
    word(&said.to_string())
}

/// A short word that stands for a text.
pub(crate) fn word(text: &str) -> String {
    files::sha256_hex(text.as_bytes())[..8].to_owned()
}

pub(crate) fn known(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| KNOWN.contains(&name.as_str()));
            Value::Object(fields.map(|(name, value)| (name.clone(), known(value))).collect::<Map<_, _>>())
        }
        Value::Array(items) => items.iter().map(known).collect(),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests;
