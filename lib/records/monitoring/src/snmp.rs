//! What machines tell over SNMP, as they tell it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::HardwareEvent;

/// A value of a machine, read as it is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "snmp-value")]
pub struct SnmpValue {
    /// The machine.
    pub target: String,
    /// The value with its name.
    #[serde(flatten)]
    pub variable: Variable,
}

/// A name of SNMP with its value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Variable {
    /// Its object identifier, in numbers.
    pub oid: String,
    /// What kind the value is of.
    #[serde(rename = "type")]
    pub kind: SnmpKind,
    /// The value: a number or text; null if there is none.
    pub value: Value,
}

/// What kind a value is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum SnmpKind {
    /// A number with a sign, or a word of a list.
    Integer,
    /// Text.
    Text,
    /// Bytes that are no text, in hexadecimal digits.
    Hex,
    /// An object identifier.
    Oid,
    /// An IPv4 address.
    Address,
    /// What only grows, of 32 bits.
    Counter,
    /// What goes up and down.
    Gauge,
    /// Hundredths of a second.
    Ticks,
    /// What only grows, of 64 bits.
    Counter64,
    /// A number with a fraction.
    Float,
    /// Bytes in hexadecimal digits whose meaning only their maker knows.
    Opaque,
    /// There is no value.
    Absent,
}

/// What a machine told without being asked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "trap")]
pub struct Trap {
    /// When it came.
    pub time: String,
    /// The address it came from.
    pub from: String,
    /// The address it names as its origin, if a relay sent it; null if it names none.
    pub agent: Option<String>,
    /// The version of SNMP: `1`, `2c` or `3`.
    pub version: String,
    /// Who sent it; null before v3, where nobody proves it.
    pub user: Option<String>,
    /// Whether its sender waited for an acknowledgement.
    pub inform: bool,
    /// What happened, as an object identifier (of v1 the one it has in v2); null if it does not say.
    pub oid: Option<String>,
    /// How long the sender had been up; null if it does not say.
    pub uptime_ms: Option<u64>,
    /// What it tells of it.
    pub variables: Vec<Variable>,
    /// The same in words, if a management controller sent it as a platform event; null otherwise.
    pub event: Option<HardwareEvent>,
}
