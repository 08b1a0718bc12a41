//! Compares whole Kubernetes objects, field by field, with those that kubeadm writes.
//!
//! The reference is what the node's kubeadm renders. If that kubeadm cannot run, or is not the version that wrote the
//! object, `stock.yaml` supplies the values that kubeadm is known to write. There, `|` separates alternatives, and `*`
//! stands for any value.

use std::sync::LazyLock;

use serde_json::Value;

use super::Settings;
use super::settings::{env_setting, is_equivalent, value_text};

static STOCK: LazyLock<Value> =
    LazyLock::new(|| yaml::parse(include_str!("stock.yaml")).map_or_default(|stock| stock.value.to_json()));
/// Parts of the names of fields that controllers maintain, that kubeadm keeps, or that only record an action.
const IGNORED_FIELDS: [&str; 10] = [
    "annotations.bareplane/",
    "annotations.deployment.kubernetes.io/",
    "annotations.deprecated.daemonset.",
    "annotations.kubeadm.kubernetes.io/",
    "annotations.kubectl.kubernetes.io/",
    "data.config.conf",
    "secrets[",
    "spec.clusterIP",
    "spec.ipFamil",
    "spec.replicas",
];

/// A setting that was changed by hand, and that kubeadm would not keep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The flag, volume, variable or field; or `second manifest NAME` for a copy of the manifest.
    pub name: String,
    /// The value in effect, or a digest for a variable; `None` if the setting was removed.
    pub value: Option<String>,
    /// False if the value may come from a patch, a controller or a change to the cluster's configuration.
    pub is_certain: bool,
}

impl Edit {
    pub(super) fn new(name: &str, value: Option<&str>) -> Self {
        Self { name: name.to_owned(), value: value.map(str::to_owned), is_certain: true }
    }
}

/// Returns the leaves of an object by path. Items of lists go by their name, and the container `main` is `container`.
pub(super) fn object_fields(object: &Value, main: &str) -> Settings {
    let mut object = object.clone();
    let pod_path = if object.pointer("/spec/template").is_some() { "/spec/template/spec" } else { "/spec" };
    let containers = object.pointer_mut(&format!("{pod_path}/containers")).and_then(Value::as_array_mut);
    let container = containers.and_then(|containers| {
        Some(containers.remove(containers.iter().position(|container| container["name"] == main)?))
    });
    let mut fields = Settings::new();
    collect(&container.unwrap_or_default(), "container", &mut fields);

    for (name, value) in object.as_object().into_iter().flatten() {
        match name.as_str() {
            "apiVersion" | "kind" | "status" => {}
            "metadata" => ["labels", "annotations"]
                .iter()
                .for_each(|part| collect(&value[part], &format!("metadata.{part}"), &mut fields)),
            _ => collect(value, name, &mut fields),
        }
    }

    fields.retain(|name, value| {
        let is_unset = value.is_empty() || (name.ends_with(".readOnly") && value == "false");
        !is_unset && name != "container.name" && !IGNORED_FIELDS.iter().any(|part| name.contains(part))
    });
    fields
}

fn collect(value: &Value, path: &str, fields: &mut Settings) {
    match value {
        Value::Null => {}
        Value::Object(members) => {
            for (name, member) in members {
                if name == "value" && path.contains(".env[") {
                    fields.insert(format!("{path}.value"), env_setting(value).1);
                } else {
                    collect(member, &format!("{path}.{name}"), fields);
                }
            }
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            let mut keys = Vec::new();
            for (index, item) in items.iter().enumerate() {
                let key = item["name"].as_str().or(item["key"].as_str()).filter(|key| !keys.contains(key));
                keys.extend(key);
                collect(item, &format!("{path}[{}]", key.map_or(index.to_string(), str::to_owned)), fields);
            }
        }
        Value::Array(items) => {
            fields.insert(path.to_owned(), items.iter().map(value_text).collect::<Vec<_>>().join(" "));
        }
        scalar => {
            fields.insert(path.to_owned(), value_text(scalar));
        }
    }
}

/// Returns the fields of these sections of `stock.yaml`.
pub(super) fn stock_fields(sections: &[&str]) -> Settings {
    sections.iter().flat_map(|section| object_fields(&STOCK[section], "")).collect()
}

/// Returns the fields of `current` that are neither in `rendered` nor in `stock`, and kubeadm's own that it lacks.
/// `is_same_version` tells whether the kubeadm that has rendered is the one that wrote the object.
pub(super) fn edited_fields(
    current: &Settings,
    rendered: Option<&Settings>,
    stock: &Settings,
    is_same_version: bool,
) -> Vec<Edit> {
    let is_edited = |(name, value): &(&String, &String)| {
        let rendered_value = rendered.and_then(|rendered| rendered.get(*name));
        let is_stock = |known: &str| match known {
            "*" => !is_same_version || rendered_value.is_none(),
            known => is_equivalent(known, value),
        };
        !rendered_value.is_some_and(|rendered| is_equivalent(rendered, value))
            && !stock.get(*name).is_some_and(|values| values.split('|').any(is_stock))
    };

    // Fields that only `rendered` has may come from a new patch, or from a later version.
    let is_removed = |name: &&String| {
        let is_recent = name.contains(".ports[") || (name.contains("readinessProbe") && !is_same_version);
        !current.contains_key(*name) && stock.contains_key(*name) && !is_recent
    };
    let edited = current.iter().filter(is_edited).map(|(name, value)| Edit::new(name, Some(value)));
    let removed = rendered.into_iter().flat_map(Settings::keys).filter(is_removed);
    let mut edits: Vec<_> = edited.chain(removed.map(|name| Edit::new(name, None))).collect();

    // An item that was added or removed whole, such as a container, is named once.
    let items: Vec<_> =
        edits.iter().filter_map(|edit| edit.name.strip_suffix("].name")).map(str::to_owned).collect();
    edits.retain(|edit| {
        let mut rests = items.iter().filter_map(|item| edit.name.strip_prefix(item)?.strip_prefix("]."));
        rests.all(|rest| rest == "name")
    });
    for edit in edits.iter_mut().filter(|edit| edit.name.ends_with("].name")) {
        edit.name.truncate(edit.name.len() - ".name".len());
    }
    edits
}

/// Returns an image without its tag. A digest stays.
pub(super) fn without_tag(image: &str) -> String {
    let (name, digest) = image.split_at(image.find('@').unwrap_or(image.len()));
    let tag_start = name.rfind(':').filter(|colon| !name[*colon..].contains('/'));
    format!("{}{digest}", &name[..tag_start.unwrap_or(name.len())])
}
