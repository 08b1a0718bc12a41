//! What goes to Zabbix, and what does not get there.

use serde::{Deserialize, Serialize};

/// A value of an item, for whoever sends it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "zabbix-value")]
pub struct ZabbixValue {
    /// The host, as Zabbix names it.
    pub host: String,
    /// The item's key.
    pub key: String,
    /// The value.
    pub value: String,
}

/// An item whose values did not get where they should.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "zabbix-item")]
pub struct ZabbixItem {
    /// The host, as Zabbix names it.
    pub host: String,
    /// The item's key.
    pub key: String,
    /// What is wrong: `unknown`, if Zabbix has no such item that takes values from here;
    /// `not_supported`, if it takes them and can make nothing of them.
    pub error: String,
    /// The same in words.
    pub why: String,
    /// How many values are lost; null if that is not known.
    pub values: Option<u64>,
}
