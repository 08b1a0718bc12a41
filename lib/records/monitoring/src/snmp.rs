//! Records of raw SNMP values and traps.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::HardwareEvent;

/// A raw value read from an SNMP agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "snmp-value")]
pub struct SnmpValue {
    /// The machine that was queried.
    pub target: String,
    /// The object identifier that was read, with its type and value.
    #[serde(flatten)]
    pub variable: VariableBinding,
}

/// An SNMP variable binding: an object identifier with its value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Variable"))]
pub struct VariableBinding {
    /// The numeric object identifier.
    pub oid: String,
    /// The SNMP data type of `value`.
    #[serde(rename = "type")]
    pub kind: SnmpKind,
    /// The value: a number or text; null if there is none.
    pub value: Value,
}

/// The type of an SNMP value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum SnmpKind {
    /// A signed integer, or an enumeration value.
    Integer,
    /// An octet string that is text.
    Text,
    /// An octet string that is not text, in hex.
    Hex,
    /// An object identifier.
    Oid,
    /// An IPv4 address.
    Address,
    /// A 32-bit counter, which only increases.
    Counter,
    /// A gauge, which can increase and decrease.
    Gauge,
    /// SNMP `TimeTicks`: a duration in hundredths of a second.
    Ticks,
    /// A 64-bit counter, which only increases.
    Counter64,
    /// A floating-point number.
    Float,
    /// Vendor-specific bytes, in hex.
    Opaque,
    /// The agent returned no value for the object identifier.
    Absent,
}

/// An SNMP trap or inform: an unsolicited notification from an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "trap")]
pub struct Trap {
    /// Time at which the notification was received.
    pub time: String,
    /// The sender's address.
    pub from: String,
    /// The address of the original agent, if a relay forwarded the notification; null if none is named.
    pub agent: Option<String>,
    /// The version of SNMP: `1`, `2c` or `3`.
    pub version: String,
    /// The sender's authenticated user name; null for versions before 3, which have no users.
    pub user: Option<String>,
    /// Whether the notification is an inform, whose sender waits for an acknowledgement.
    pub inform: bool,
    /// The notification's object identifier, translated to v2 for a v1 trap; null if it has none.
    pub oid: Option<String>,
    /// The sender's uptime, in milliseconds; null if not reported.
    pub uptime_ms: Option<u64>,
    /// The notification's variable bindings.
    pub variables: Vec<VariableBinding>,
    /// The decoded event, if a management controller sent a platform event trap; otherwise null.
    pub event: Option<HardwareEvent>,
}
