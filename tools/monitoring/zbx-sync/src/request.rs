//! The parameters of `host.create` and `host.update`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::entry::{Content, Entry, Fields};
use crate::host::{Host, INTERFACE_TYPES, Section};
use crate::psk::{self, Psk};
use crate::reply::{LiveHost, REDACTED, default_snmp_details};
use crate::snmp_v3;

/// The bit of `tls_connect` and `tls_accept` for a pre-shared key.
const TLS_PSK: u8 = 2;

// The `type` of a macro.
const TEXT_MACRO: &str = "0";
const SECRET_MACRO: &str = "1";
const VAULT_MACRO: &str = "2";
/// The `type` of a JMX interface, the only one that `INTERFACE_TYPES` lacks.
const JMX_INTERFACE: &str = "4";

/// Builder for the request that creates or updates one host.
pub(crate) struct Request<'a> {
    pub(crate) desired_host: &'a Host,
    pub(crate) live_host: Option<&'a LiveHost>,
    /// The texts of secret macros.
    pub(crate) secrets: &'a BTreeMap<String, String>,
    pub(crate) psk: Option<&'a Psk>,
    /// Secrets that the host had, and that neither Zabbix nor the journal reveals.
    pub(crate) lost_secrets: Vec<String>,
}

impl Request<'_> {
    /// Returns whether a section has changed and must be sent. Zabbix keeps omitted sections.
    pub(crate) fn has_changed(&self, section: Section) -> bool {
        self.live_host.is_none_or(|live| !live.host.section(section).eq(self.desired_host.section(section)))
    }

    /// Returns all parameters but groups and templates, which need their IDs.
    pub(crate) fn parameters(&mut self, name: &str) -> Value {
        let encryption = psk::parameters(self.desired_host, self.live_host.map(|live| &live.host), self.psk);
        let has_key = encryption.as_ref().is_some_and(|encryption| encryption["tls_psk"].is_string());
        let mut parameters = match self.live_host {
            Some(live) => json!({"hostid": live.id}),
            None => self.new_host(name, has_key),
        };
        match encryption {
            Some(Value::Object(fields)) => {
                for (field, value) in fields {
                    parameters[field] = value;
                }
            }
            // The key is not available. For a new host, `new_host` has recorded that.
            _ if self.live_host.is_some() => self.lost_secrets.push("its earlier pre-shared key".to_owned()),
            _ => {}
        }

        let host = self.desired_host;
        if self.has_changed(Section::Tags) {
            parameters["tags"] = host.section(Section::Tags).map(|(_, tag)| json!(tag)).collect();
        }
        if self.has_changed(Section::Macros) {
            let macros = host.section(Section::Macros);
            parameters["macros"] = macros.filter_map(|(name, entry)| self.user_macro(name, entry)).collect();
        }

        if self.has_changed(Section::Interfaces) {
            let interfaces = host.section(Section::Interfaces);
            parameters["interfaces"] =
                interfaces.filter_map(|(name, entry)| self.interface(name, entry)).collect();
        }
        parameters
    }

    fn new_host(&mut self, name: &str, has_key: bool) -> Value {
        let mut settings = self.desired_host.settings.clone();
        self.drop_redacted(&mut settings);
        let modes = psk::TLS_SETTINGS.map(|name| self.desired_host.setting(name)?.parse::<u8>().ok());
        if !has_key && modes.into_iter().flatten().any(|bits| bits & TLS_PSK != 0) {
            // Enabled without its key, the host would accept unencrypted connections.
            settings.retain(|field, _| !field.starts_with("tls_"));
            settings.insert("status".to_owned(), "1".into());
            self.lost_secrets.push("its pre-shared key (the host is disabled)".to_owned());
        }

        settings.insert("host".to_owned(), name.into());
        settings.into()
    }

    fn entry_id(&self, section: Section, name: &str) -> Option<&str> {
        self.live_host?.entry_ids.get(&(section, name.to_owned())).map(String::as_str)
    }

    /// Builds a macro's parameters, or `None` if its secret is lost. An existing secret keeps its text unless
    /// the entry has `renew`.
    fn user_macro(&mut self, name: &str, entry: &Entry) -> Option<Value> {
        let mut params =
            json!({"macro": name, "description": entry.description.as_deref().unwrap_or_default()});
        if let Some(id) = self.entry_id(Section::Macros, name) {
            params["hostmacroid"] = id.into();
        }

        let live_macro = self.live_host.and_then(|live| live.host.get(Section::Macros, name));
        let (kind, value) = match &entry.content {
            Some(Content::Text { value }) => (TEXT_MACRO, Some(value)),
            Some(Content::Vault { vault }) => (VAULT_MACRO, Some(vault)),
            _ if !entry.renew && live_macro.is_some_and(|live| live.content == entry.content) => {
                (SECRET_MACRO, None)
            }
            _ if self.secrets.contains_key(name) => (SECRET_MACRO, self.secrets.get(name)),
            _ => {
                self.lost_secrets.push(name.to_owned());
                return None;
            }
        };

        params["type"] = kind.into();
        if let Some(value) = value {
            params["value"] = value.as_str().into();
        }
        Some(params)
    }

    /// Builds an interface's parameters. An existing interface keeps its ID, to which items refer, and every
    /// field but its address, its port and managed SNMP v3 settings.
    fn interface(&mut self, name: &str, entry: &Entry) -> Option<Value> {
        let Some(Content::Interface { address, port }) = &entry.content else { return None };
        let known_type = INTERFACE_TYPES.iter().find(|(kind, ..)| name.starts_with(kind));
        let kind = known_type.map_or(JMX_INTERFACE, |(_, kind, _)| kind);
        // The default interface of a type is named by the type alone. The others are numbered, as in `snmp 2`.
        let is_numbered = name.contains(' ');
        let live_interface = self.live_host.and_then(|live| live.host.get(Section::Interfaces, name));
        let manual_fields = live_interface.unwrap_or(entry);
        let mut params = json!({
            "type": kind,
            "main": if is_numbered { "0" } else { "1" },
            "useip": manual_fields.useip.as_deref().unwrap_or("1"),
            "dns": manual_fields.dns.as_deref().unwrap_or_default(),
            "ip": address,
            "port": port,
        });

        if let Some(id) = self.entry_id(Section::Interfaces, name) {
            params["interfaceid"] = id.into();
        }

        let needs_details = live_interface.is_none_or(|live| {
            live.details != entry.details && (snmp_v3::is_managed(live) || snmp_v3::is_managed(entry))
        });
        if name.starts_with("snmp") && needs_details {
            params["details"] = default_snmp_details();
            let mut details = entry.details.clone();
            self.drop_redacted(&mut details);
            for (field, value) in details {
                params["details"][field] = value;
            }
        }

        Some(params)
    }

    /// Removes the passwords of which a plan or journal has only a placeholder, and records them as lost.
    fn drop_redacted(&mut self, fields: &mut Fields) {
        let redacted_fields = fields.iter().filter(|(_, value)| *value == REDACTED);
        self.lost_secrets.extend(redacted_fields.map(|(field, _)| field.clone()));
        fields.retain(|_, value| *value != REDACTED);
    }
}
