//! Metrics: one number about one thing at one time, and how the asking went.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One measured value, for whoever stores values: Zabbix, Prometheus, a threshold.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "metric")]
pub struct Metric {
    /// What was measured, lower case with underscores, its unit last; the same for every target.
    pub name: String,
    /// What it was measured on: a host, or an object of it such as `apiservers/cp1`.
    pub target: String,
    /// The value; null if it is not known.
    pub value: Option<f64>,
    /// Its unit (`s`, `bytes`, `1/s`, `celsius`); null for a count, a state or a ratio.
    pub unit: Option<String>,
    /// What tells series of one name apart, by label.
    pub labels: BTreeMap<String, String>,
    /// When it was measured.
    pub time: String,
    /// How the part that measures is, in its maker's word: `enabled`, `absent`, `disabled`.
    /// Only parts of machines have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// What the machine itself thinks of it. Only parts of machines have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// The limits the machine itself has for it. Only parts of machines have them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
}

impl Metric {
    /// A number; an empty unit is none. Whoever collects it fills in target and time.
    pub fn of<'a>(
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

/// How well a part of a machine is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// Nothing to do.
    Ok,
    /// Somebody should look at it.
    Warning,
    /// Somebody should look at it now.
    Critical,
}

impl Health {
    /// The value of a metric named `part_health`: 0, 1 or 2.
    pub fn value(self) -> f64 {
        f64::from(self as u8)
    }
}

/// Where a value begins to be bad; a limit that does not exist is null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Limits {
    /// Below it the machine may break or end itself.
    pub lower_fatal: Option<f64>,
    /// Below it things are critical.
    pub lower_critical: Option<f64>,
    /// Below it somebody should look.
    pub lower_caution: Option<f64>,
    /// Above it somebody should look.
    pub upper_caution: Option<f64>,
    /// Above it things are critical.
    pub upper_critical: Option<f64>,
    /// Above it the machine may break or end itself.
    pub upper_fatal: Option<f64>,
}

/// How reading one target went: the last record of each target, also when nothing could be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "scrape")]
pub struct Scrape {
    /// The target.
    pub target: String,
    /// How it was asked: `redfish`, `ipmi`, `snmp`.
    pub source: String,
    /// Whether everything was read that was asked for.
    pub complete: bool,
    /// Why the reading ended early: `auth`, `tls`, `refused`, `timeout`, `busy`, `protocol` and
    /// others; null if it did not.
    pub error: Option<String>,
    /// The same in words; null as above.
    pub why: Option<String>,
    /// What could not be read while the rest was.
    pub missed: Vec<Missed>,
    /// Metrics before this record.
    pub metrics: u64,
    /// Questions asked.
    pub requests: u64,
    /// How long it took.
    pub elapsed_ms: u64,
    /// When it was over.
    pub time: String,
}

/// Something a target has, but did not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Missed {
    /// What it is: a path, a sensor, an object identifier.
    pub id: String,
    /// Why, as in `error` of the whole.
    pub error: String,
    /// The same in words.
    pub why: String,
}

/// An entry of the log that a machine keeps itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "hardware-event")]
pub struct HardwareEvent {
    /// The machine.
    pub target: String,
    /// The log it is in; null if the machine has only one.
    pub log: Option<String>,
    /// What tells entries of one log apart.
    pub id: String,
    /// When it happened, by the machine's clock; null if it does not say.
    pub time: Option<String>,
    /// How bad it is; null if the machine does not say.
    pub severity: Option<Health>,
    /// What happened.
    pub message: String,
    /// The part it is about; null if unknown.
    pub part: Option<String>,
    /// The maker's code for it; null if it has none.
    pub code: Option<String>,
}
