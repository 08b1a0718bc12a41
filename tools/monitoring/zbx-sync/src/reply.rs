//! The reply of `host.get`, and its conversion to a [`Host`].

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::host::{Fields, Host, INTERFACE_TYPES, Section};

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
    #[serde(default)]
    groups: Vec<HostGroup>,
    /// The name of `groups` since 6.2.
    #[serde(default)]
    hostgroups: Vec<HostGroup>,
    #[serde(rename = "parentTemplates")]
    templates: Vec<Template>,
    tags: Vec<Tag>,
    macros: Vec<Macro>,
    interfaces: Vec<Interface>,
    #[serde(flatten)]
    properties: Fields,
}

#[derive(Debug, Deserialize)]
struct HostGroup {
    name: String,
}

#[derive(Debug, Deserialize)]
struct Template {
    host: String,
}

#[derive(Debug, Deserialize)]
struct Tag {
    tag: String,
    #[serde(default)]
    value: String,
}

#[derive(Debug, Deserialize)]
struct Macro {
    hostmacroid: String,
    #[serde(rename = "macro")]
    name: String,
    #[serde(rename = "type", default)]
    kind: String,
    /// Absent for a secret.
    #[serde(default)]
    value: String,
    #[serde(default)]
    description: String,
}

#[derive(Debug, Deserialize)]
struct Interface {
    interfaceid: String,
    #[serde(rename = "type")]
    kind: String,
    main: String,
    useip: String,
    ip: String,
    #[serde(default)]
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
        let (mut host, mut entry_ids) = (Host::default(), BTreeMap::new());
        host.settings = self.settings(name);
        for group in self.groups.iter().chain(&self.hostgroups) {
            host.insert(Section::Groups, &group.name, &Value::Null);
        }
        for template in &self.templates {
            host.insert(Section::Templates, &template.host, &Value::Null);
        }
        for tag in &self.tags {
            host.add_tag(&tag.tag, &tag.value);
        }
        for user_macro in self.macros {
            host.insert(Section::Macros, &user_macro.name, &user_macro.entry());
            entry_ids.insert((Section::Macros, user_macro.name), user_macro.hostmacroid);
        }
        self.interfaces.sort_by_key(|interface| interface.interfaceid.parse::<u64>().ok());
        for interface in self.interfaces {
            let kind = INTERFACE_TYPES
                .iter()
                .find(|(_, kind, _)| interface.kind == *kind)
                .map_or("jmx", |(name, ..)| name);
            let name = host.add_interface(kind, interface.main == "1", &interface.entry());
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

impl Macro {
    fn entry(&self) -> Value {
        let mut entry = match self.kind.as_str() {
            "1" => json!({"secret": true}),
            "2" => json!({"vault": self.value}),
            _ => json!({"value": self.value}),
        };
        if !self.description.is_empty() {
            entry["description"] = self.description.as_str().into();
        }
        entry
    }
}

impl Interface {
    fn entry(&self) -> Value {
        let mut entry = json!({"address": self.ip, "port": self.port});
        if !self.dns.is_empty() {
            entry["dns"] = self.dns.as_str().into();
        }
        if self.useip != "1" {
            entry["useip"] = self.useip.as_str().into();
        }
        let details = self.details.as_object().into_iter().flatten();
        let details = details.filter(|(name, value)| *name != "max_repetitions" || *value != "10");
        let details: Fields =
            details.map(|(name, value)| (name.clone(), redact_password(name, value))).collect();
        if !details.is_empty() && default_snmp_details().as_object() != Some(&details) {
            entry["details"] = details.into();
        }
        entry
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
