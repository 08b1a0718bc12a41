//! Records of Zabbix values, and of items that do not accept them.

use serde::{Deserialize, Serialize};

/// A value to send to a Zabbix item.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "zabbix-value")]
pub struct ZabbixValue {
    /// The host's name in Zabbix.
    pub host: String,
    /// The key of the Zabbix item that receives the value.
    pub key: String,
    /// The value to store in the Zabbix item, as text.
    pub value: String,
}

/// A Zabbix item whose values were not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "zabbix-item")]
pub struct ZabbixItem {
    /// The host's name in Zabbix.
    pub host: String,
    /// The key of the Zabbix item whose values were not stored.
    pub key: String,
    /// Error code: `unknown` if Zabbix has no such item that accepts values from this sender; `not_supported`
    /// if it accepts the values but cannot process them.
    pub error: String,
    /// The error message that explains why Zabbix did not store the values.
    pub why: String,
    /// Number of lost values; null if unknown.
    pub values: Option<u64>,
}
