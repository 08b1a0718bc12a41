//! A group, template, macro, interface or tag of a host, as plans and journals show it.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Properties of Zabbix that are only compared and forwarded.
pub(crate) type Fields = Map<String, Value>;

/// The fields of an entry that zbx-sync sets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Content {
    Tag { tag: String, value: String },
    Text { value: String },
    Secret { secret: bool },
    Vault { vault: String },
    Interface { address: String, port: String },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// `None` for a group or template, and after undo has removed the fields.
    #[serde(flatten)]
    pub(crate) content: Option<Content>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    /// Whether an existing secret is written again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) renew: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dns: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) useip: Option<String>,
    /// The settings of an SNMP interface; empty for the defaults.
    #[serde(default, skip_serializing_if = "Fields::is_empty")]
    pub(crate) details: Fields,
}

impl From<Content> for Entry {
    fn from(content: Content) -> Self {
        Self { content: Some(content), ..Self::default() }
    }
}
