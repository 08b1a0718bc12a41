//! Renders templates and lifecycle policies for Elasticsearch and `OpenSearch`.

use clap::ValueEnum;
use plan_apply::DesiredObject;
use serde_json::{Value, json};

use crate::document::{Document, Stream};
use crate::merge::{Fields, flatten_fields, nest_as_properties};

/// The type of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum ServerKind {
    /// Elasticsearch 7.13 or later
    #[default]
    Elasticsearch,
    /// `OpenSearch` 2.7 or later
    Opensearch,
}

impl ServerKind {
    pub(crate) fn policy_path(self) -> &'static str {
        match self {
            Self::Elasticsearch => ILM_POLICY_PATH,
            Self::Opensearch => ISM_POLICY_PATH,
        }
    }
}

/// Name of the component template that all streams share.
pub(crate) const COMMON_COMPONENT: &str = "bareplane-logs";
/// Precedes the name of a stream in the ID of its policy and template.
pub(crate) const ID_PREFIX: &str = "bareplane-";
pub(crate) const INDEX_TEMPLATE_PATH: &str = "_index_template/";
pub(crate) const ILM_POLICY_PATH: &str = "_ilm/policy/";
pub(crate) const ISM_POLICY_PATH: &str = "_plugins/_ism/policies/";
/// The states of an ISM policy.
pub(crate) const STATE_WRITTEN: &str = "written";
pub(crate) const STATE_DELETED: &str = "deleted";
/// The objects below `kubernetes` that only Fluentd and Fluent Bit send. Components of earlier releases lack them.
const FORWARDED_FIELDS: [&str; 3] = ["annotations", "namespace_labels", "namespace_annotations"];
/// The `ignore_above` limit: longer keywords are stored, but not searchable.
const MAX_KEYWORD_CHARS: u32 = 1024;

/// Returns the objects that must exist on the server, each after those that it depends on.
pub(crate) fn desired_objects(document: &Document, kind: ServerKind) -> Vec<DesiredObject> {
    let mut objects = vec![DesiredObject {
        name: format!("_component_template/{COMMON_COMPONENT}"),
        object: Some(common_component(kind, &FORWARDED_FIELDS)),
    }];
    let owner = document.name.as_deref();
    for (name, stream) in &document.streams {
        let id = format!("{ID_PREFIX}{name}");
        if let Some(stream) = stream {
            let lifecycle = match kind {
                ServerKind::Elasticsearch => ilm_policy(stream, owner),
                ServerKind::Opensearch => ism_policy(stream, owner),
            };
            objects
                .push(DesiredObject { name: format!("{}{id}", kind.policy_path()), object: Some(lifecycle) });
        }
        let template = stream.as_ref().map(|stream| with_owner(index_template(&id, stream, kind), owner));
        objects.push(DesiredObject { name: format!("{INDEX_TEMPLATE_PATH}{id}"), object: template });
    }

    objects
}

fn with_owner(mut object: Value, owner: Option<&str>) -> Value {
    if let Some(owner) = owner {
        object["_meta"] = json!({"bareplane": {"document": owner}});
    }
    object
}

/// The mapping that indexes a whole JSON object as a single field.
fn flattened_mapping(kind: ServerKind) -> Value {
    match kind {
        ServerKind::Elasticsearch => json!({"type": "flattened", "ignore_above": MAX_KEYWORD_CHARS}),
        ServerKind::Opensearch => json!({"type": "flat_object"}),
    }
}

/// Whether `live` is the shared component as earlier releases wrote it, which stays valid.
pub(crate) fn is_earlier_component(live: &Value, desired: &Value, kind: ServerKind) -> bool {
    *desired == common_component(kind, &FORWARDED_FIELDS)
        && crate::merge::is_same(live, &common_component(kind, &[]))
}

fn common_component(kind: ServerKind, forwarded_fields: &[&str]) -> Value {
    let objects =
        ["labels"].iter().chain(forwarded_fields).map(|name| ((*name).to_owned(), flattened_mapping(kind)));
    let keyword = json!({"type": "keyword", "ignore_above": MAX_KEYWORD_CHARS});
    let dynamic_templates = ["string", "long", "double", "boolean"]
        .map(|json_type| json!({format!("{json_type}_as_keyword"): {"match_mapping_type": json_type, "mapping": keyword}}));

    json!({"template": {"mappings": {
        "date_detection": false,
        "dynamic_templates": dynamic_templates,
        "properties": {
            "@timestamp": {"type": "date_nanos"},
            "message": {"type": "text"},
            "kubernetes": {"properties": objects.collect::<serde_json::Map<_, _>>()},
            "http": {"properties": {"response": {"properties": {
                "status_code": {"type": "long"}, "body": {"properties": {"bytes": {"type": "long"}}},
            }}}},
        },
    }}})
}

fn index_template(id: &str, stream: &Stream, kind: ServerKind) -> Value {
    let mut index_settings = json!({"number_of_shards": stream.shards.to_string(), "number_of_replicas": stream.replicas.to_string()});
    // Only ILM needs this setting: an ISM policy selects its indexes through its `ism_template`.
    if kind == ServerKind::Elasticsearch {
        index_settings["lifecycle"] = json!({"name": id});
    }

    let fields = template_fields(stream, kind);
    let meta = json!({"bareplane": {"fields": fields.keys().collect::<Vec<_>>()}});
    json!({
        "index_patterns": stream.names,
        "data_stream": {},
        "priority": stream.priority,
        "composed_of": [COMMON_COMPONENT],
        "template": {"settings": {"index": index_settings}, "mappings": {"_meta": meta, "properties": nest_as_properties(fields)}},
    })
}

fn template_fields(stream: &Stream, kind: ServerKind) -> Fields {
    let mapping = |field_type: &str| {
        if field_type == "flattened" { flattened_mapping(kind) } else { json!({"type": field_type}) }
    };
    let mut fields: Fields =
        stream.fields.iter().map(|(name, field_type)| (name.clone(), mapping(field_type))).collect();
    // With `dynamic: false`, the parts of `app` that have no type create no fields.
    let has_typed_part = fields.keys().any(|name| name.starts_with("app."));
    let app_mapping = if has_typed_part { json!({"dynamic": "false"}) } else { flattened_mapping(kind) };
    fields.entry("app".to_owned()).or_insert(app_mapping);
    fields
}

/// The fields that every index of the stream must have.
pub(crate) fn index_fields(stream: &Stream, kind: ServerKind) -> Fields {
    let mut all_fields = flatten_fields(&common_component(kind, &[])["template"]["mappings"]);
    all_fields.extend(template_fields(stream, kind));
    all_fields
}

/// Renders the ILM policy of a stream.
///
/// <https://www.elastic.co/docs/reference/elasticsearch/index-lifecycle-actions/>
fn ilm_policy(stream: &Stream, owner: Option<&str>) -> Value {
    let rollover = json!({"max_primary_shard_size": format_rollover_size(stream), "max_age": stream.rollover_age.to_string()});
    let mut phases = json!({"hot": {"min_age": "0ms", "actions": {"rollover": rollover}}});
    if let Some(keep) = stream.keep {
        phases["delete"] = json!({"min_age": keep.to_string(), "actions": {"delete": {}}});
    }
    json!({"policy": with_owner(json!({"phases": phases}), owner)})
}

/// Renders the ISM policy of a stream.
///
/// <https://docs.opensearch.org/latest/im-plugin/ism/policies/>
pub(crate) fn ism_policy(stream: &Stream, owner: Option<&str>) -> Value {
    let rollover = json!({"min_primary_shard_size": format_rollover_size(stream), "min_index_age": stream.rollover_age.to_string()});
    let mut states =
        vec![json!({"name": STATE_WRITTEN, "actions": [{"rollover": rollover}], "transitions": []})];
    if let Some(keep) = stream.keep {
        let conditions = json!({"min_rollover_age": keep.to_string()});
        states[0]["transitions"] = json!([{"state_name": STATE_DELETED, "conditions": conditions}]);
        states.push(json!({"name": STATE_DELETED, "actions": [{"delete": {}}], "transitions": []}));
    }

    // An ISM policy has no `_meta`, so the owner goes into the description.
    let owner = owner.map_or_default(|owner| format!(" (document {owner})"));
    json!({"policy": {
        "description": format!("How long logs are kept{owner}"),
        "default_state": STATE_WRITTEN,
        "states": states,
        "ism_template": [{"index_patterns": stream.names, "priority": stream.priority}],
    }})
}

/// Formats the rollover size, such as `25gb`. Both servers use binary units, written without the `i`.
fn format_rollover_size(stream: &Stream) -> String {
    stream.rollover_size.to_string().to_lowercase().replace('i', "")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::document;

    fn objects(kind: ServerKind) -> BTreeMap<String, Option<Value>> {
        let document_yaml = "version: 1\nstreams:\n  a: {names: [a-*], keep: 7d, rollover: {size: 512MiB}, fields: {app.ms: long, b: ip}}\n  old:\n";
        let rendered_objects = desired_objects(&document::parse(document_yaml).unwrap(), kind);
        rendered_objects.into_iter().map(|entry| (entry.name, entry.object)).collect()
    }

    #[test]
    fn renders_ilm_for_elasticsearch_and_ism_for_opensearch() {
        let phases = &objects(ServerKind::Elasticsearch)["_ilm/policy/bareplane-a"].clone().unwrap()["policy"]
            ["phases"];
        assert_eq!(phases["hot"]["actions"]["rollover"]["max_primary_shard_size"], "512mb");
        assert_eq!(phases["delete"]["min_age"], "7d");

        let rendered_objects = objects(ServerKind::Opensearch);
        let policy = &rendered_objects["_plugins/_ism/policies/bareplane-a"].clone().unwrap()["policy"];
        assert_eq!(policy["states"][0]["transitions"][0]["conditions"]["min_rollover_age"], "7d");

        let settings =
            &rendered_objects["_index_template/bareplane-a"].clone().unwrap()["template"]["settings"];
        assert!(settings["index"]["lifecycle"].is_null());
        assert_eq!(rendered_objects["_index_template/bareplane-old"], None);
    }

    #[test]
    fn app_itself_may_have_a_type() {
        let document_yaml = "version: 1\nstreams:\n  a: {names: [a-*], fields: {app: keyword}}\n";
        let rendered_objects =
            desired_objects(&document::parse(document_yaml).unwrap(), ServerKind::Elasticsearch);
        let template = rendered_objects
            .iter()
            .find(|entry| entry.name == "_index_template/bareplane-a")
            .unwrap()
            .object
            .clone()
            .unwrap();
        assert_eq!(template["template"]["mappings"]["properties"]["app"], json!({"type": "keyword"}));
    }

    #[test]
    fn typed_parts_of_app_disable_dynamic_mapping() {
        let template = objects(ServerKind::Elasticsearch)["_index_template/bareplane-a"].clone().unwrap();
        let fields = &template["template"]["mappings"]["properties"];
        assert_eq!(fields["app"], json!({"dynamic": "false", "properties": {"ms": {"type": "long"}}}));
        assert_eq!(fields["b"], json!({"type": "ip"}));
    }
}
