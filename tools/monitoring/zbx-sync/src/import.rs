//! Imports templates, and tells beforehand which would change.

use cli::{Context, Input, Result};
use records::Change;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::entry::Fields;
use crate::server::Server;

const MAX_EXPORT_BYTES: u64 = 16 << 20;
/// Default values that the templates of zbx-lld spell out, and that an export omits.
const DEFAULTS: &[(&str, &str)] = &[("value_type", "UNSIGNED"), ("lifetime", "7d")];
const DEFAULTS_BEFORE_7: &[(&str, &str)] = &[("value_type", "UNSIGNED"), ("lifetime", "30d")];

/// A file of templates, as Zabbix exports them in YAML or JSON.
pub(crate) struct Import {
    parameters: Value,
    context: String,
}

/// The result of `configuration.importcompare`. Zabbix omits every empty part.
#[derive(Deserialize)]
struct Comparison {
    #[serde(default)]
    templates: Changes,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Changes {
    added: Vec<ChangedObject>,
    removed: Vec<IgnoredAny>,
    updated: Vec<ChangedObject>,
}

#[derive(Deserialize)]
struct ChangedObject {
    before: Option<Value>,
    after: Value,
    /// The [`Changes`] of its items, triggers and so on.
    #[serde(flatten)]
    children: Fields,
}

impl Import {
    pub(crate) fn read(file: &Input, server: &Server) -> Result<Self> {
        let source = file.read_text(MAX_EXPORT_BYTES)?;
        let format = if source.trim_start().starts_with('{') { "json" } else { "yaml" };
        let groups = if server.api.has_template_groups() { "template_groups" } else { "groups" };

        // Nothing is deleted, since an item would take its history along.
        let write = json!({"createMissing": true, "updateExisting": true});
        let rules = json!({groups: {"createMissing": true}, "templates": write, "items": write, "discoveryRules": write,
            "triggers": write, "graphs": write, "valueMaps": write, "templateLinkage": {"createMissing": true}});
        Ok(Self {
            parameters: json!({"format": format, "source": source, "rules": rules}),
            context: format!("importing {file}"),
        })
    }

    /// Returns a change for each template that the import would create or update.
    pub(crate) fn changes(&self, server: &Server) -> Result<Vec<Change>> {
        let Comparison { templates } =
            server.api.query("configuration.importcompare", &self.parameters).context(&self.context)?;
        let defaults = if server.api.version() < (7, 0) { DEFAULTS_BEFORE_7 } else { DEFAULTS };
        let updated = templates.updated.iter().filter(|template| has_difference(template, defaults));
        let change = |template: &ChangedObject| {
            let target =
                format!("template {}", template.after["template"].as_str().unwrap_or("without a name"));
            let before = if template.before.is_some() { Some("as in Zabbix") } else { None };
            let change = file_transaction::setting_change(&target, &target, before, Some("as in the file"));
            Change { path: None, diff: None, before_sha256: None, after_sha256: None, ..change }
        };
        Ok(templates.added.iter().chain(updated).map(change).collect())
    }

    pub(crate) fn apply(&self, server: &Server) -> Result<()> {
        server.api.mutate::<IgnoredAny>("configuration.import", &self.parameters).context(&self.context)?;
        Ok(())
    }
}

/// Whether an updated object of `configuration.importcompare`, or one below it, really differs. Zabbix also lists
/// objects that differ only in a spelt-out default, or in the order of a filter's conditions.
fn has_difference(object: &ChangedObject, defaults: &[(&str, &str)]) -> bool {
    let is_unchanged = |Changes { added, removed, updated }| {
        added.is_empty() && removed.is_empty() && !updated.iter().any(|child| has_difference(child, defaults))
    };
    let before = object.before.as_ref().map(|before| normalised(before, defaults));
    if before != Some(normalised(&object.after, defaults)) {
        return true;
    }

    let mut children = object.children.values().filter(|child| child.is_object());
    !children.all(|child| Changes::deserialize(child).is_ok_and(is_unchanged))
}

fn normalised(object: &Value, defaults: &[(&str, &str)]) -> Value {
    let mut object = object.clone();
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, value| !defaults.iter().any(|default| name == default.0 && value == default.1));
    }

    let has_formula = object["filter"]["evaltype"] == "FORMULA";
    if let Some(conditions) = object.pointer_mut("/filter/conditions").and_then(Value::as_array_mut) {
        if !has_formula {
            for condition in conditions.iter_mut().filter_map(Value::as_object_mut) {
                condition.remove("formulaid");
            }
        }
        conditions
            .sort_by_key(|condition| ["macro", "operator", "value"].map(|name| condition[name].to_string()));
    }

    object
}
