//! The reply of `host.get`, and its conversion to a [`Host`].

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::entry::{Content, Entry, Fields};
use crate::host::{Host, INTERFACE_TYPES, Section};

/// Placeholder for a password in plans and journals.
pub(crate) const REDACTED: &str = "(secret)";

/// The writable properties of a host in 6.0 to 7.4, with their defaults.
const DEFAULT_SETTINGS: [(&str, &str); 15] = [
    ("description", ""),
    ("status", "0"),
    ("monitored_by", "0"),
    ("proxy_hostid", "0"),
    ("proxyid", "0"),
    ("proxy_groupid", "0"),
    ("inventory_mode", "-1"),
    ("ipmi_authtype", "-1"),
    ("ipmi_privilege", "2"),
    ("ipmi_username", ""),
    ("ipmi_password", ""),
    ("tls_connect", "1"),
    ("tls_accept", "1"),
    ("tls_issuer", ""),
    ("tls_subject", ""),
];

#[derive(Debug, Deserialize)]
pub(crate) struct HostReply {
    pub(crate) hostid: String,
    status: String,
    /// Called `hostgroups` since 6.2.
    #[serde(alias = "hostgroups")]
    groups: Vec<HostGroup>,
    #[serde(rename = "parentTemplates")]
    templates: Vec<HostName>,
    tags: Vec<Tag>,
    macros: Vec<Macro>,
    interfaces: Vec<Interface>,
    #[serde(flatten)]
    properties: Fields,
}

#[derive(Debug, Deserialize)]
pub(crate) struct HostGroup {
    pub(crate) name: String,
    pub(crate) groupid: String,
}

/// The technical name of a host or template.
#[derive(Debug, Deserialize)]
pub(crate) struct HostName {
    pub(crate) host: String,
}

#[derive(Debug, Deserialize)]
struct Tag {
    tag: String,
    value: String,
}

#[derive(Debug, Deserialize)]
struct Macro {
    hostmacroid: String,
    #[serde(rename = "macro")]
    name: String,
    #[serde(flatten)]
    value: MacroValue,
    description: String,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "type")]
enum MacroValue {
    #[serde(rename = "0")]
    Text { value: String },
    #[serde(rename = "1")]
    Secret,
    #[serde(rename = "2")]
    Vault { value: String },
}

#[derive(Debug, Deserialize)]
struct Interface {
    interfaceid: String,
    #[serde(rename = "type")]
    kind: String,
    main: String,
    useip: String,
    ip: String,
    dns: String,
    port: String,
    /// An empty list for all types but SNMP.
    #[serde(default)]
    details: Value,
}

/// A host, with the IDs that an update needs.
#[derive(Debug)]
pub(crate) struct LiveHost {
    pub(crate) id: String,
    pub(crate) host: Host,
    /// Zabbix's IDs of the macros and interfaces.
    pub(crate) entry_ids: BTreeMap<(Section, String), String>,
}

impl HostReply {
    pub(crate) fn into_live(mut self, name: &str) -> LiveHost {
        let mut host = Host::default();
        let mut entry_ids = BTreeMap::new();
        self.properties.insert("status".to_owned(), self.status.as_str().into());
        host.settings = self.settings(name);
        for group in &self.groups {
            host.add(Section::Groups, &group.name);
        }
        for template in &self.templates {
            host.add(Section::Templates, &template.host);
        }

        for tag in &self.tags {
            host.add_tag(&tag.tag, &tag.value);
        }

        for Macro { hostmacroid, name, value, description } in self.macros {
            let content = match value {
                MacroValue::Text { value } => Content::Text { value },
                MacroValue::Secret => Content::Secret { secret: true },
                MacroValue::Vault { value } => Content::Vault { vault: value },
            };
            let description = Some(description).filter(|text| !text.is_empty());
            host.insert(Section::Macros, &name, Entry { description, ..content.into() });
            entry_ids.insert((Section::Macros, name), hostmacroid);
        }

        self.interfaces.sort_by_key(|interface| interface.interfaceid.parse::<u64>().ok());
        for interface in self.interfaces {
            let known_type = INTERFACE_TYPES.iter().find(|(_, kind, _)| interface.kind == *kind);
            let kind = known_type.map_or("jmx", |(name, ..)| name);
            let name = host.add_interface(kind, interface.main == "1", interface.entry());
            entry_ids.insert((Section::Interfaces, name), interface.interfaceid);
        }
        LiveHost { id: self.hostid, host, entry_ids }
    }

    fn settings(&self, host: &str) -> Fields {
        let mut settings = Fields::new();
        for (name, default) in DEFAULT_SETTINGS.into_iter().chain([("name", host)]) {
            if let Some(value) = self.properties.get(name).filter(|value| *value != default) {
                settings.insert(name.to_owned(), redact_password(name, value));
            }
        }

        // Items fill an automatic inventory, so its content is not a manual edit.
        if settings.get("inventory_mode").is_none_or(|mode| mode != "1") {
            let inventory = self.properties.get("inventory").and_then(Value::as_object).into_iter().flatten();
            let is_set =
                |name: &str, value: &Value| value != "" && !["hostid", "inventory_mode"].contains(&name);
            let inventory = inventory.filter(|(name, value)| is_set(name, value));
            let inventory: Fields = inventory.map(|(name, value)| (name.clone(), value.clone())).collect();
            if !inventory.is_empty() {
                settings.insert("inventory".to_owned(), inventory.into());
            }
        }

        settings
    }
}

impl Interface {
    fn entry(&self) -> Entry {
        let details = self.details.as_object().into_iter().flatten();
        let details = details.filter(|(name, value)| *name != "max_repetitions" || *value != "10");
        let details: Fields =
            details.map(|(name, value)| (name.clone(), redact_password(name, value))).collect();
        let is_default = default_snmp_details().as_object() == Some(&details);

        Entry {
            dns: Some(self.dns.clone()).filter(|name| !name.is_empty()),
            useip: Some(self.useip.clone()).filter(|useip| useip != "1"),
            details: if is_default { Fields::new() } else { details },
            ..Content::Interface { address: self.ip.clone(), port: self.port.clone() }.into()
        }
    }
}

/// The details of an SNMP interface that zbx-sync creates.
pub(crate) fn default_snmp_details() -> Value {
    json!({"version": "2", "bulk": "1", "community": "{$SNMP_COMMUNITY}"})
}

/// Hides a password, unless it is a reference to a macro.
fn redact_password(field: &str, value: &Value) -> Value {
    let is_password = ["community", "authpassphrase", "privpassphrase", "ipmi_password"].contains(&field);
    let is_literal = |text: &str| !(text.is_empty() || text.starts_with("{$") && text.ends_with('}'));
    if is_password && value.as_str().is_some_and(is_literal) { REDACTED.into() } else { value.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_needs_its_status_and_groups_and_only_a_secret_macro_has_no_value() {
        let host = |kind: &str| {
            let user_macro = json!({"hostmacroid": "2", "macro": "{$A}", "type": kind, "description": ""});
            json!({"hostid": "1", "status": "0", "hostgroups": [], "parentTemplates": [], "tags": [],
                "macros": [user_macro], "interfaces": []})
        };
        assert!(HostReply::deserialize(host("1")).is_ok() && HostReply::deserialize(host("0")).is_err());

        for field in ["status", "hostgroups"] {
            let mut host = host("1");
            host.as_object_mut().unwrap().remove(field);
            assert!(HostReply::deserialize(host).is_err(), "{field}");
        }
    }
}
