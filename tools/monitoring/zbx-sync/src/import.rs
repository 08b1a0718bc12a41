//! Imports templates, and tells beforehand which would change.

use cli::{Context, Input, Result};
use records::Change;
use serde_json::{Value, json};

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
        let comparison =
            server.api.query("configuration.importcompare", &self.parameters).context(&self.context)?;
        let of_kind = |kind| comparison["templates"][kind].as_array().into_iter().flatten();
        let defaults = if server.api.version() < (7, 0) { DEFAULTS_BEFORE_7 } else { DEFAULTS };
        let templates =
            of_kind("added").chain(of_kind("updated").filter(|template| has_difference(template, defaults)));
        let change = |template: &Value| {
            let name = template["after"]["template"].as_str().unwrap_or_default();
            let before = template["before"]["template"].is_string().then_some("as in Zabbix");
            let target = format!("template {name}");
            Change {
                path: None,
                diff: None,
                ..file_transaction::setting_change(&target, &target, before, Some("as in the file"))
            }
        };
        Ok(templates
            .map(change)
            .map(|change| Change { before_sha256: None, after_sha256: None, ..change })
            .collect())
    }

    pub(crate) fn apply(&self, server: &Server) -> Result<()> {
        server.api.mutate("configuration.import", &self.parameters).context(&self.context).map(drop)
    }
}

/// Whether an updated object of `configuration.importcompare`, or one below it, really differs. Zabbix also lists
/// objects that differ only in a spelt-out default, or in the order of a filter's conditions.
fn has_difference(object: &Value, defaults: &[(&str, &str)]) -> bool {
    let is_listed = |objects: &Value| objects.as_array().is_some_and(|objects| !objects.is_empty());
    let mut children = object.as_object().into_iter().flatten().map(|(_, kinds)| kinds);
    normalised(&object["before"], defaults) != normalised(&object["after"], defaults)
        || children.any(|kinds| {
            is_listed(&kinds["added"])
                || is_listed(&kinds["removed"])
                || kinds["updated"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(|child| has_difference(child, defaults))
        })
}

fn normalised(object: &Value, defaults: &[(&str, &str)]) -> Value {
    let mut object = object.clone();
    if let Some(fields) = object.as_object_mut() {
        fields.retain(|name, value| !defaults.iter().any(|default| name == default.0 && value == default.1));
    }
    let has_formula = object["filter"]["evaltype"] == "FORMULA";
    if let Some(conditions) = object.pointer_mut("/filter/conditions").and_then(Value::as_array_mut) {
        for condition in conditions.iter_mut().filter_map(Value::as_object_mut).filter(|_| !has_formula) {
            condition.remove("formulaid");
        }
        conditions
            .sort_by_key(|condition| ["macro", "operator", "value"].map(|name| condition[name].to_string()));
    }
    object
}
