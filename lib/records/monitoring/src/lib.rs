//! Record types of the monitoring commands.
//!
//! The main types are [`Metric`] and [`Scrape`] for collectors, [`HardwareEvent`] for BMC logs, [`SnmpValue`]
//! and [`Trap`] for SNMP, and [`ZabbixValue`] for Zabbix. Their serialized form is a public format, and their
//! doc comments are the descriptions in the JSON Schemas.

mod metric;
mod snmp;
mod zabbix;

pub use metric::{
    HardwareEvent, Health, Metric, MissedItem, PART_HEALTH, PART_INFO, Scrape, Thresholds, UNRATED,
    is_placeholder,
};
pub use snmp::{SnmpKind, SnmpValue, Trap, VariableBinding};
pub use zabbix::{ZabbixItem, ZabbixValue};
