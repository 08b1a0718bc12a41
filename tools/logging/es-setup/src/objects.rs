//! Templates and lifecycles, as each of the two servers wants them and tells of them.

use clap::ValueEnum;
use plan_apply::DesiredObject;
use serde_json::{Value, json};

use crate::document::{Document, Stream};
use crate::merge::{Fields, fields, properties};

/// Which server it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// Elasticsearch 7.13 or later
    #[default]
    Elasticsearch,
    /// `OpenSearch` 2.7 or later
    Opensearch,
}

impl Kind {
    pub(crate) fn policy_path(self) -> &'static str {
        match self {
            Self::Elasticsearch => ILM,
            Self::Opensearch => ISM,
        }
    }
}

/// What all streams have in common.
pub(crate) const COMMON: &str = "bareplane-logs";
/// Precedes the name of a stream in the ID of its policy and template.
pub(crate) const PREFIX: &str = "bareplane-";
pub(crate) const TEMPLATE: &str = "_index_template/";
pub(crate) const ILM: &str = "_ilm/policy/";
pub(crate) const ISM: &str = "_plugins/_ism/policies/";
/// The states of an ISM policy.
pub(crate) const WRITTEN: &str = "written";
pub(crate) const DELETED: &str = "deleted";
/// Longer words are kept, and not found.
const WORD_CHARACTERS: u32 = 1024;

/// What has to stand on the server, in the order in which one needs the other.
pub(crate) fn wanted(document: &Document, kind: Kind) -> Vec<DesiredObject> {
    let mut wanted =
        vec![DesiredObject { name: format!("_component_template/{COMMON}"), object: Some(common(kind)) }];
    let owner = document.name.as_deref();
    for (name, stream) in &document.streams {
        let own = format!("{PREFIX}{name}");
        if let Some(stream) = stream {
            let lifecycle = match kind {
                Kind::Elasticsearch => ilm(stream, owner),
                Kind::Opensearch => ism(stream, owner),
            };
            wanted.push(DesiredObject {
                name: format!("{}{own}", kind.policy_path()),
                object: Some(lifecycle),
            });
        }
        let template = stream.as_ref().map(|stream| marked(template(&own, stream, kind), owner));
        wanted.push(DesiredObject { name: format!("{TEMPLATE}{own}"), object: template });
    }
    wanted
}

fn marked(mut object: Value, owner: Option<&str>) -> Value {
    if let Some(owner) = owner {
        object["_meta"] = json!({"bareplane": {"document": owner}});
    }
    object
}

/// One field, whatever is in it.
fn whole(kind: Kind) -> Value {
    match kind {
        Kind::Elasticsearch => json!({"type": "flattened", "ignore_above": WORD_CHARACTERS}),
        Kind::Opensearch => json!({"type": "flat_object"}),
    }
}

fn common(kind: Kind) -> Value {
    let word = json!({"type": "keyword", "ignore_above": WORD_CHARACTERS});
    let words = ["string", "long", "double", "boolean"]
        .map(|of| json!({format!("{of}_as_keyword"): {"match_mapping_type": of, "mapping": word}}));
    json!({"template": {"mappings": {
        "date_detection": false,
        "dynamic_templates": words,
        "properties": {
            "@timestamp": {"type": "date_nanos"},
            "message": {"type": "text"},
            "kubernetes": {"properties": {"labels": whole(kind)}},
            "http": {"properties": {"response": {"properties": {
                "status_code": {"type": "long"}, "body": {"properties": {"bytes": {"type": "long"}}},
            }}}},
        },
    }}})
}

fn template(own: &str, stream: &Stream, kind: Kind) -> Value {
    let mut index = json!({"number_of_shards": stream.shards.to_string(), "number_of_replicas": stream.replicas.to_string()});
    // OpenSearch's lifecycles say themselves whose they are.
    if kind == Kind::Elasticsearch {
        index["lifecycle"] = json!({"name": own});
    }
    let fields = template_fields(stream, kind);
    let meta = json!({"bareplane": {"fields": fields.keys().collect::<Vec<_>>()}});
    json!({
        "index_patterns": stream.names,
        "data_stream": {},
        "priority": stream.priority,
        "composed_of": [COMMON],
        "template": {"settings": {"index": index}, "mappings": {"_meta": meta, "properties": properties(fields)}},
    })
}

fn template_fields(stream: &Stream, kind: Kind) -> Fields {
    let mut fields: Fields =
        stream.fields.iter().map(|(name, it)| (name.clone(), json!({"type": it}))).collect();
    // Parts that have no type of their own make no fields.
    let has_typed_part = fields.keys().any(|name| name.starts_with("app."));
    let app = if has_typed_part { json!({"dynamic": "false"}) } else { whole(kind) };
    fields.entry("app".to_owned()).or_insert(app);
    fields
}

/// The fields that a new index of the stream starts with.
pub(crate) fn index_fields(stream: &Stream, kind: Kind) -> Fields {
    let mut all = fields(&common(kind)["template"]["mappings"]);
    all.extend(template_fields(stream, kind));
    all
}

/// <https://www.elastic.co/docs/reference/elasticsearch/index-lifecycle-actions/>
fn ilm(stream: &Stream, owner: Option<&str>) -> Value {
    let rollover = json!({"max_primary_shard_size": size(stream), "max_age": stream.age.to_string()});
    let mut phases = json!({"hot": {"min_age": "0ms", "actions": {"rollover": rollover}}});
    if let Some(keep) = stream.keep {
        phases["delete"] = json!({"min_age": keep.to_string(), "actions": {"delete": {}}});
    }
    json!({"policy": marked(json!({"phases": phases}), owner)})
}

/// <https://docs.opensearch.org/latest/im-plugin/ism/policies/>
pub(crate) fn ism(stream: &Stream, owner: Option<&str>) -> Value {
    let rollover = json!({"min_primary_shard_size": size(stream), "min_index_age": stream.age.to_string()});
    let mut states = vec![json!({"name": WRITTEN, "actions": [{"rollover": rollover}], "transitions": []})];
    if let Some(keep) = stream.keep {
        let conditions = json!({"min_rollover_age": keep.to_string()});
        states[0]["transitions"] = json!([{"state_name": DELETED, "conditions": conditions}]);
        states.push(json!({"name": DELETED, "actions": [{"delete": {}}], "transitions": []}));
    }
    // An ISM policy has no `_meta`.
    let owner = owner.map(|owner| format!(" (document {owner})")).unwrap_or_default();
    json!({"policy": {
        "description": format!("How long logs are kept{owner}"),
        "default_state": WRITTEN,
        "states": states,
        "ism_template": [{"index_patterns": stream.names, "priority": stream.priority}],
    }})
}

/// `25gb`: both count in powers of two, and leave out the i.
fn size(stream: &Stream) -> String {
    stream.size.to_string().to_lowercase().replace('i', "")
}

/// Extracts an object from the response to a GET, without the fields that the server sets on each write.
pub(crate) fn from_response(path: &str, response: &Value) -> Value {
    const DATES: [&str; 4] = ["created_date", "created_date_millis", "modified_date", "modified_date_millis"];
    let without = |value: &Value, names: &[&str]| {
        let fields =
            value.as_object().into_iter().flatten().filter(|(name, _)| !names.contains(&name.as_str()));
        Value::Object(fields.map(|(name, value)| (name.clone(), value.clone())).collect())
    };
    let (api, name) = path.rsplit_once('/').unwrap_or(("", path));
    match api {
        "_component_template" => without(&response["component_templates"][0]["component_template"], &DATES),
        "_index_template" => without(&response["index_templates"][0]["index_template"], &DATES),
        "_ilm/policy" => json!({"policy": response[name]["policy"]}),
        _ => {
            let mut policy =
                without(&response["policy"], &["policy_id", "last_updated_time", "schema_version"]);
            for template in policy.get_mut("ism_template").and_then(Value::as_array_mut).into_iter().flatten()
            {
                *template = without(template, &["last_updated_time"]);
            }
            json!({"policy": policy})
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::document;

    fn objects(kind: Kind) -> BTreeMap<String, Option<Value>> {
        let text = "version: 1\nstreams:\n  a: {names: [a-*], keep: 7d, rollover: {size: 512MiB}, fields: {app.ms: long, b: ip}}\n  old:\n";
        let wanted = wanted(&document::parse(text).unwrap(), kind);
        wanted.into_iter().map(|one| (one.name, one.object)).collect()
    }

    #[test]
    fn each_server_has_its_own_lifecycle() {
        let phases =
            &objects(Kind::Elasticsearch)["_ilm/policy/bareplane-a"].clone().unwrap()["policy"]["phases"];
        assert_eq!(phases["hot"]["actions"]["rollover"]["max_primary_shard_size"], "512mb");
        assert_eq!(phases["delete"]["min_age"], "7d");
        let all = objects(Kind::Opensearch);
        let policy = &all["_plugins/_ism/policies/bareplane-a"].clone().unwrap()["policy"];
        assert_eq!(policy["states"][0]["transitions"][0]["conditions"]["min_rollover_age"], "7d");
        let settings = &all["_index_template/bareplane-a"].clone().unwrap()["template"]["settings"];
        assert!(settings["index"]["lifecycle"].is_null());
        assert_eq!(all["_index_template/bareplane-old"], None);
    }

    #[test]
    fn app_itself_may_have_a_type() {
        let text = "version: 1\nstreams:\n  a: {names: [a-*], fields: {app: keyword}}\n";
        let all = wanted(&document::parse(text).unwrap(), Kind::Elasticsearch);
        let template =
            all.iter().find(|one| one.name == "_index_template/bareplane-a").unwrap().object.clone().unwrap();
        assert_eq!(template["template"]["mappings"]["properties"]["app"], json!({"type": "keyword"}));
    }

    #[test]
    fn named_parts_of_app_have_types_and_the_others_make_no_fields() {
        let template = objects(Kind::Elasticsearch)["_index_template/bareplane-a"].clone().unwrap();
        let fields = &template["template"]["mappings"]["properties"];
        assert_eq!(fields["app"], json!({"dynamic": "false", "properties": {"ms": {"type": "long"}}}));
        assert_eq!(fields["b"], json!({"type": "ip"}));
    }
}
