//! Monitoring: metrics, hardware events, SNMP values, Zabbix items.

mod metric;
mod snmp;
mod zabbix;

pub use metric::{HardwareEvent, Health, Limits, Metric, Missed, Scrape};
pub use snmp::{SnmpKind, SnmpValue, Trap, Variable};
pub use zabbix::{ZabbixItem, ZabbixValue};
