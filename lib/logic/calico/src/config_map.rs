//! Finds settings in Calico's `ConfigMap`: the MTU, the backend, the CNI configuration and flannel's network.

use std::ops::Range;

use values::cidr::Family;
use yaml::edit::{Node, Stream, Style, Value};

use crate::setting::{EditSite, InstallMethod, Setting, SettingKind, SettingState, describe_object};

/// Returns the settings of a `ConfigMap`; empty for other objects.
pub(crate) fn find_settings<'s>(stream: &'s Stream<'_>, root: &'s Node) -> Vec<Setting<'s>> {
    if root.get("kind").and_then(Node::text) != Some("ConfigMap") {
        return Vec::new();
    }

    let is_canal = root.get_path(&["data", "net-conf.json"]).is_some();
    let install_method = if is_canal { InstallMethod::Canal } else { InstallMethod::Manifest };
    let keys = [
        ("veth_mtu", SettingKind::Mtu),
        ("calico_backend", SettingKind::Backend),
        ("cni_network_config", SettingKind::AssignIpv6),
        ("net-conf.json", SettingKind::FlannelNetwork),
    ];

    let settings = keys.into_iter().filter_map(|(key, kind)| {
        let node = root.get_path(&["data", key])?;
        let setting = Setting {
            install_method,
            object: describe_object(root),
            kind,
            family: None,
            field: format!("data.{key}"),
            value: node.text().map(str::to_owned),
            state: SettingState::Active,
            line: Some(node.line),
            overridden_line: None,
            edit_site: EditSite::Scalar(node),
        };

        match kind {
            SettingKind::FlannelNetwork => Some(flannel_network(stream, node, setting)),
            SettingKind::AssignIpv6 => assign_ipv6_setting(stream, node, setting),
            _ => Some(setting),
        }
    });
    settings.collect()
}

/// Completes the setting for the pod network in flannel's `net-conf.json`.
fn flannel_network<'s>(stream: &Stream, node: &'s Node, setting: Setting<'s>) -> Setting<'s> {
    let missing_network_site = EditSite::NotEditable(node.line, "no \"Network\" in it");
    let empty_setting =
        Setting { family: Some(Family::V4), value: None, edit_site: missing_network_site, ..setting };

    match json_string_range(stream, node, "Network") {
        None => empty_setting,
        Some(bytes) => Setting {
            value: Some(stream.text[bytes.clone()].to_owned()),
            line: Some(stream.line_at(bytes.start)),
            edit_site: EditSite::Bytes(bytes),
            ..empty_setting
        },
    }
}

/// Completes the setting for `assign_ipv6` in the CNI configuration; `None` if Calico's IPAM is not used.
fn assign_ipv6_setting<'s>(stream: &Stream, node: &Node, setting: Setting<'s>) -> Option<Setting<'s>> {
    let ipam_type = "\"calico-ipam\"";
    let insert_offset = node.range.start + stream.text[node.range.clone()].find(ipam_type)? + ipam_type.len();
    let value_range = json_string_range(stream, node, "assign_ipv6");
    let assign_ipv6_value = value_range.clone().map_or("false", |bytes| &stream.text[bytes]).to_owned();
    let offset = value_range.as_ref().map_or(insert_offset, |bytes| bytes.start);
    let has_key = stream.text[node.range.clone()].contains("\"assign_ipv6\"");
    let edit_site = match value_range {
        Some(bytes) => EditSite::Bytes(bytes),
        // Calico accepts only a string, and an inserted duplicate key would lose to the later one.
        None if has_key => EditSite::NotEditable(node.line, "\"assign_ipv6\" is not a text in quotes"),
        None if is_verbatim(node) => {
            let key_prefix = ", \"assign_ipv6\": \"";
            EditSite::InsertAt(insert_offset, key_prefix.to_owned(), "\"".to_owned())
        }
        None => EditSite::NotEditable(node.line, "the JSON is written with escapes"),
    };

    Some(Setting {
        family: Some(Family::V6),
        value: Some(assign_ipv6_value),
        line: Some(stream.line_at(offset)),
        edit_site,
        ..setting
    })
}

/// Whether a scalar's double quotes appear unescaped in the source, so that its JSON can be edited in place.
fn is_verbatim(node: &Node) -> bool {
    matches!(node.value, Value::Scalar(_, Style::Block | Style::Single))
}

/// Returns the source range of the string value of a key, in the JSON that a scalar holds.
fn json_string_range(stream: &Stream, node: &Node, key: &str) -> Option<Range<usize>> {
    if !is_verbatim(node) {
        return None;
    }

    let json_text = &stream.text[node.range.clone()];
    let quoted_key = format!("\"{key}\"");
    let key_end = json_text.find(&quoted_key)? + quoted_key.len();
    let from_value_start =
        json_text[key_end..].trim_start().strip_prefix(':')?.trim_start().strip_prefix('"')?;
    let start = json_text.len() - from_value_start.len();
    let length = from_value_start.find(['"', '\\', '\n'])?;
    if !from_value_start[length..].starts_with('"') {
        return None;
    }

    Some(node.range.start + start..node.range.start + start + length)
}
