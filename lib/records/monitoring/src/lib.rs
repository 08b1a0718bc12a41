//! Record types of the monitoring and logging commands.
//!
//! The main types are [`Metric`] and [`Scrape`] for collectors, [`HardwareEvent`] for BMC logs, [`SnmpValue`]
//! and [`Trap`] for SNMP, and [`ZabbixValue`] for Zabbix. Their serialized form is a public format, and their
//! doc comments are the descriptions in the JSON Schemas.
//!
//! [`presence`] notices a part of a machine that no longer has metrics.

mod logging;
mod metric;
pub mod presence;
mod snmp;
mod zabbix;

pub use self::logging::*;
pub use metric::{
    HardwareEvent, Health, Metric, MissedItem, PART_HEALTH, PART_INFO, Scrape, Thresholds, UNRATED,
    is_placeholder,
};
pub use snmp::{SnmpKind, SnmpValue, Trap, VariableBinding};
pub use zabbix::{ZabbixItem, ZabbixValue};
