//! Decodes `cluster.node_groups`, with the API server's rules for labels and taints.

use std::collections::BTreeMap;

use yaml::Field;

use super::settings::{decode_component, scalar_line};
use crate::node_groups::{NodeGroup, Taint};
use crate::{Selector, rules};

const NAME_RULE: &str = "up to 63 letters, digits, `-`, `_` and `.`, with a letter or digit at both ends";

pub(super) fn decode_node_group(field: &Field) -> Option<NodeGroup> {
    let mut keys = field.mapping()?;
    let group = NodeGroup {
        select: keys.required("select", |f| f.parse::<Selector>().and_then(|_| f.text())).unwrap_or_default(),
        labels: keys.optional("labels", decode_labels).unwrap_or_default(),
        taints: keys.optional("taints", |f| f.list(decode_taint)).unwrap_or_default(),
        kubelet: keys.optional("kubelet", decode_component).unwrap_or_default(),
    };
    keys.finish();
    Some(group)
}

fn decode_labels(field: &Field) -> Option<BTreeMap<String, String>> {
    let mut labels = BTreeMap::new();
    for (key, value) in field.entries()? {
        match scalar_line(&value) {
            _ if !is_key(key) => {
                value.report(format!("a label's key is an optional DOMAIN/ and {NAME_RULE}"));
            }
            Some(text) if !is_value(&text) => value.report(format!("a label's value has {NAME_RULE}")),
            text => labels.extend(text.map(|text| (key.to_owned(), text))),
        }
    }

    Some(labels)
}

fn decode_taint(field: &Field) -> Option<Taint> {
    let text = field.text()?;
    let (pair, effect) = text.split_once(':').unwrap_or_default();
    let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
    let is_valid =
        is_key(key) && is_value(value) && ["NoSchedule", "PreferNoSchedule", "NoExecute"].contains(&effect);
    if !is_valid {
        field.report(
            "expected KEY=VALUE:EFFECT or KEY:EFFECT, with NoSchedule, PreferNoSchedule or NoExecute",
        );
    }

    if !is_valid {
        return None;
    }
    Some(Taint { key: key.into(), value: value.into(), effect: effect.into() })
}

fn is_key(key: &str) -> bool {
    key.split_once('/').map_or(is_name(key), |(prefix, name)| rules::is_domain(prefix) && is_name(name))
}

fn is_value(value: &str) -> bool {
    value.is_empty() || is_name(value)
}

fn is_name(name: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    name.len() <= 63
        && name.starts_with(is_alphanumeric)
        && name.ends_with(is_alphanumeric)
        && name.chars().all(|c| is_alphanumeric(c) || "-_.".contains(c))
}
