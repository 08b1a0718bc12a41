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
    /// The sensor's state in the vendor's terms: `enabled`, `absent`, `disabled`; or
    /// `unrated` for a component without a health. Only for hardware components.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// Whether a working component has no such value, as opposed to one that could not be read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_measured: bool,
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
            unit: if unit.is_empty() { None } else { Some(unit.to_owned()) },
            labels: labels.into_iter().map(|(label, text)| (label.to_owned(), text)).collect(),
            ..Self::default()
        }
    }

    /// Returns the hardware's verdict on the component. An empty slot has none, whatever health it reports.
    pub fn verdict(&self) -> Option<Health> {
        let part_health =
            || if self.name == PART_HEALTH { self.value.and_then(Health::from_value) } else { None };
        if self.state.as_deref() == Some("absent") { None } else { self.health.or_else(part_health) }
    }

    /// Whether the metric lacks a value for a harmless reason: the component is absent, off or does not
    /// measure this, and reports no fault.
    pub fn is_inactive(&self) -> bool {
        self.value.is_none()
            && (self.not_measured || self.state.as_deref().is_some_and(|state| state != "enabled"))
            && self.verdict().is_none_or(|health| health == Health::Ok)
    }

    /// Returns a reading's health as a `part_health` metric, for consumers that store only numbers.
    pub fn sensor_health(&self) -> Option<Self> {
        if self.name == PART_HEALTH || self.is_inactive() {
            return None;
        }

        let health = self.verdict()?;
        let mut metric = Self {
            name: PART_HEALTH.to_owned(),
            value: Some(health.value()),
            unit: None,
            limits: None,
            not_measured: false,
            ..self.clone()
        };
        metric.labels.entry("part".to_owned()).or_insert_with(|| "sensor".to_owned());
        Some(metric)
    }
}

/// The name of the metric that rates a whole component.
pub const PART_HEALTH: &str = "part_health";
/// The name of the metric whose labels hold a component's model, serial number and firmware.
pub const PART_INFO: &str = "part_info";
/// The state of a component that is present, but reports no health.
pub const UNRATED: &str = "unrated";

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

    /// Converts a value of the metric `part_health`.
    pub fn from_value(value: f64) -> Option<Self> {
        [Self::Ok, Self::Warning, Self::Critical]
            .into_iter()
            .find(|health| health.value().total_cmp(&value).is_eq())
    }

    /// Parses the words that vendors use for a health, in any case.
    pub fn from_word(word: &str) -> Option<Self> {
        let letters: String = word.chars().filter(char::is_ascii_alphabetic).collect();
        match letters.to_ascii_lowercase().as_str() {
            "ok" | "normal" | "good" | "healthy" | "optimal" => Some(Self::Ok),
            "warning" | "warn" | "caution" | "degraded" | "minor" | "noncritical" => Some(Self::Warning),
            "critical" | "major" | "error" | "fail" | "failed" | "failure" | "fault" | "fatal"
            | "nonrecoverable" => Some(Self::Critical),
            _ => None,
        }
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

impl Thresholds {
    /// The names of the thresholds, lowest first.
    pub const NAMES: [&str; 6] =
        ["lower_fatal", "lower_critical", "lower_caution", "upper_caution", "upper_critical", "upper_fatal"];

    /// Builds the thresholds of the metric `name` from a device's numbers, in the order of [`Self::NAMES`].
    /// Drops placeholders, and returns `None` if the rest is empty or leaves no good value.
    pub fn from_device(name: &str, numbers: [Option<f64>; 6]) -> Option<Self> {
        let mut numbers = numbers.map(|number| number.filter(|number| !is_placeholder(name, *number)));
        let (lower, upper) = numbers.split_at_mut(3);

        // Devices write zero for a limit that does not exist.
        for limit in upper.iter_mut() {
            *limit = limit.filter(|limit| *limit != 0.0);
        }

        // A lower limit of zero is real only for a temperature that has an upper limit too.
        if !name.ends_with("_celsius") || upper.iter().all(Option::is_none) {
            for limit in lower.iter_mut() {
                *limit = limit.filter(|limit| *limit != 0.0);
            }
        }

        let has_overlap = lower.iter().flatten().any(|low| upper.iter().flatten().any(|high| low >= high));
        let [lower_fatal, lower_critical, lower_caution, upper_caution, upper_critical, upper_fatal] =
            numbers;
        let limits =
            Self { lower_fatal, lower_critical, lower_caution, upper_caution, upper_critical, upper_fatal };
        if !has_overlap && limits != Self::default() { Some(limits) } else { None }
    }

    /// Returns the name and value of each threshold that exists.
    pub fn named(self) -> impl Iterator<Item = (&'static str, f64)> {
        let limits = [
            self.lower_fatal,
            self.lower_critical,
            self.lower_caution,
            self.upper_caution,
            self.upper_critical,
            self.upper_fatal,
        ];
        Self::NAMES.into_iter().zip(limits).filter_map(|(name, limit)| Some((name, limit?)))
    }
}

/// Whether devices use `number` to say that a reading or limit of the metric `name` does not exist. A
/// number outside the range of its schema means the same.
pub fn is_placeholder(name: &str, number: f64) -> bool {
    const ANY_UNIT: [f64; 5] = [-1.0, -32_768.0, -2_147_483_648.0, 2_147_483_647.0, 4_294_967_295.0];
    let by_unit: &[f64] = match name.rsplit('_').next() {
        Some("celsius") => &[-128.0, -127.0, -99.0, 255.0, 32_767.0, 65_535.0],
        Some("percent") => &[255.0, 65_535.0],
        Some("rpm" | "volts" | "amperes" | "watts" | "reading") => &[65_535.0],
        _ => &[],
    };
    let is_share = ["humidity_percent", "drive_life_left_percent", "battery_charge_percent"].contains(&name);
    ANY_UNIT.contains(&number) || by_unit.contains(&number) || is_share && !(0.0..=100.0).contains(&number)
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
    /// others; `not-asked` if the run had no time left for the target; otherwise null.
    pub error: Option<String>,
    /// The error message; null when `error` is.
    pub why: Option<String>,
    /// Items that could not be read although the rest could.
    pub missed: Vec<MissedItem>,
    /// Data that the target does not offer in a known form, such as hardware that no SNMP profile reads. It
    /// does not make the scrape incomplete. Left out if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Number of metrics that precede this record.
    pub metrics: u64,
    /// Number of requests sent.
    pub requests: u64,
    /// Duration of the scrape, in milliseconds.
    pub elapsed_ms: u64,
    /// Time at which the scrape ended.
    pub time: String,
}

impl Scrape {
    /// The error code of a target that was postponed to the next run.
    pub const NOT_ASKED: &str = "not-asked";

    /// Whether the target was contacted. If not, the record says nothing about its health.
    pub fn was_asked(&self) -> bool {
        self.error.as_deref() != Some(Self::NOT_ASKED)
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_and_overlapping_limits_are_none() {
        let limits = |name, numbers: [f64; 6]| {
            let limits = Thresholds::from_device(name, numbers.map(Some));
            limits.into_iter().flat_map(Thresholds::named).map(|(_, limit)| limit).collect::<Vec<_>>()
        };
        assert_eq!(limits("temperature_celsius", [0.0, 0.0, 0.0, -1.0, -1.0, -1.0]), [0.0; 0]);
        assert_eq!(limits("voltage_volts", [65_535.0; 6]), [0.0; 0]);
        assert_eq!(limits("fan_speed_rpm", [500.0; 6]), [0.0; 0]);
        assert_eq!(
            limits("temperature_celsius", [-128.0, 0.0, 5.0, 0.0, 90.0, 90.0]),
            [0.0, 5.0, 90.0, 90.0]
        );
        assert_eq!(limits("voltage_volts", [0.0, -13.0, 0.0, 0.0, -11.0, 0.0]), [-13.0, -11.0]);
    }

    #[test]
    fn an_offline_sensor_keeps_its_fault_but_an_empty_slot_has_none() {
        let fan = |state: &str, health| Metric {
            state: Some(state.to_owned()),
            health: Some(health),
            ..Metric::new("fan_speed_rpm", None, "rpm", [])
        };
        let health_value = |metric: Metric| metric.sensor_health().and_then(|metric| metric.value);
        assert_eq!(health_value(fan("unavailable_offline", Health::Critical)), Some(2.0));
        assert_eq!(health_value(fan("enabled", Health::Ok)), Some(0.0));
        assert!(fan("absent", Health::Critical).is_inactive() && fan("disabled", Health::Ok).is_inactive());
    }
}
