//! Records of metrics, scrape results and hardware events.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One measured value, for consumers such as Zabbix, Prometheus or a threshold check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "metric")]
pub struct Metric {
    /// The metric's name: lower case with underscores, with the unit last. It is the same for every target.
    pub name: String,
    /// The measured host, or an object of it such as `apiservers/cp1`.
    pub target: String,
    /// The measured value, in `unit`; null if unknown.
    pub value: Option<f64>,
    /// The unit (`s`, `bytes`, `1/s`, `celsius`); null for a count, a state or a ratio.
    pub unit: Option<String>,
    /// Labels that distinguish series of the same name.
    pub labels: BTreeMap<String, String>,
    /// Time of the measurement.
    pub time: String,
    /// The sensor's state in the vendor's terms: `enabled`, `absent`, `disabled`. Only for hardware
    /// components.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The health that the hardware reports. Only for hardware components.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// The thresholds that the hardware reports. Only for hardware components.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Thresholds>,
}

impl Metric {
    /// Creates a metric. An empty `unit` means no unit. The collector fills in `target` and `time`.
    pub fn new<'a>(
        name: &str,
        value: Option<f64>,
        unit: &str,
        labels: impl IntoIterator<Item = (&'a str, String)>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            value,
            unit: (!unit.is_empty()).then(|| unit.to_owned()),
            labels: labels.into_iter().map(|(label, text)| (label.to_owned(), text)).collect(),
            ..Self::default()
        }
    }
}

/// The health of a hardware component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// The hardware component is healthy and needs no action.
    Ok,
    /// The component needs attention.
    Warning,
    /// The component needs immediate attention.
    Critical,
}

impl Health {
    /// Returns the value of the metric `part_health`: 0, 1 or 2.
    pub fn value(self) -> f64 {
        f64::from(self as u8)
    }
}

/// The thresholds of a sensor. A threshold that does not exist is null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Limits"))]
pub struct Thresholds {
    /// Below this value the hardware may fail or shut down.
    pub lower_fatal: Option<f64>,
    /// Below this value the reading is critical.
    pub lower_critical: Option<f64>,
    /// Below this value the reading needs attention.
    pub lower_caution: Option<f64>,
    /// Above this value the reading needs attention.
    pub upper_caution: Option<f64>,
    /// Above this value the reading is critical.
    pub upper_critical: Option<f64>,
    /// Above this value the hardware may fail or shut down.
    pub upper_fatal: Option<f64>,
}

/// The result of scraping one target. It is each target's last record, even if nothing could be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "scrape")]
pub struct Scrape {
    /// The name of the host or BMC that was scraped.
    pub target: String,
    /// The protocol used: `redfish`, `ipmi`, `snmp`.
    pub source: String,
    /// Whether all requested data was read.
    pub complete: bool,
    /// Error code if the scrape ended early: `auth`, `tls`, `refused`, `timeout`, `busy`, `protocol` and
    /// others; otherwise null.
    pub error: Option<String>,
    /// The error message; null when `error` is.
    pub why: Option<String>,
    /// Items that could not be read although the rest could.
    pub missed: Vec<MissedItem>,
    /// Number of metrics that precede this record.
    pub metrics: u64,
    /// Number of requests sent.
    pub requests: u64,
    /// Duration of the scrape, in milliseconds.
    pub elapsed_ms: u64,
    /// Time at which the scrape ended.
    pub time: String,
}

/// An item of a target that could not be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "Missed"))]
pub struct MissedItem {
    /// The item's path, sensor name or object identifier.
    pub id: String,
    /// An error code, as in `error` of the scrape.
    pub error: String,
    /// The error message that explains why the item could not be read.
    pub why: String,
}

/// An entry of a machine's hardware event log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "hardware-event")]
pub struct HardwareEvent {
    /// The machine that logged the event.
    pub target: String,
    /// The name of the log; null if the machine has only one.
    pub log: Option<String>,
    /// The entry's ID within its log.
    pub id: String,
    /// Time of the event, by the machine's clock; null if not reported.
    pub time: Option<String>,
    /// The event's severity; null if not reported.
    pub severity: Option<Health>,
    /// The text of the entry in the hardware event log.
    pub message: String,
    /// The affected component; null if unknown.
    pub part: Option<String>,
    /// The vendor's event code; null if there is none.
    pub code: Option<String>,
}
