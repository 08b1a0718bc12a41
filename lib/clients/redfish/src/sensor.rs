//! A number, whatever form it comes in.

use monitoring_records::{Metric, Thresholds};
use serde_json::Value;

use crate::field::{Status, number, text, word};

/// What is measured, by `ReadingType` or by unit: the metric's name, and its unit.
const KINDS: [(&str, &[&str], &str, &str); 15] = [
    ("Temperature", &["Cel", "C", "Celsius"], "temperature_celsius", "celsius"),
    ("Rotational", &["{rev}/min", "RPM"], "fan_speed_rpm", "rpm"),
    ("Humidity", &[], "humidity_percent", "percent"),
    ("Percent", &["%", "Percent"], "level_percent", "percent"),
    ("Power", &["W", "Watts"], "power_watts", "watts"),
    ("Voltage", &["V", "Volts"], "voltage_volts", "volts"),
    ("Current", &["A", "Amps"], "current_amperes", "amperes"),
    ("EnergykWh", &["kW.h", "kWh"], "energy_kilowatt_hours", "kilowatt_hours"),
    ("EnergyJoules", &["J"], "energy_joules", "joules"),
    ("EnergyWh", &["W.h"], "energy_watt_hours", "watt_hours"),
    ("Frequency", &["Hz"], "frequency_hertz", "hertz"),
    ("PressurekPa", &["kPa"], "pressure_kilopascals", "kilopascals"),
    ("PressurePa", &["Pa"], "pressure_pascals", "pascals"),
    ("LiquidFlowLPM", &["L/min"], "flow_litres_per_minute", "litres_per_minute"),
    ("AirFlowCMM", &["m3/min"], "flow_cubic_metres_per_minute", "cubic_metres_per_minute"),
];

/// Temperatures may well have a limit at 0.
pub(crate) const TEMPERATURE: &str = "temperature_celsius";

/// A resource of the `Sensors`.
pub(crate) fn sensor(of: &Value, id: &str) -> Metric {
    let (kind, units) = (text(of, "ReadingType"), text(of, "ReadingUnits"));
    let by_kind = kind.and_then(|kind| KINDS.iter().find(|known| known.0 == kind));
    let by_unit = || units.and_then(|unit| KINDS.iter().find(|known| known.1.contains(&unit)));
    let (name, unit) = match by_kind.or_else(by_unit) {
        Some(&(_, _, name, unit)) => (name.to_owned(), Some(unit.to_owned())),
        None => (kind.map_or_else(|| "reading".to_owned(), word), units.map(str::to_owned)),
    };
    let mut metric = metric(of, &name, &of["Reading"], id);
    metric.unit = unit;
    let limit = |limit: &str| number(&of["Thresholds"][limit]["Reading"]);
    metric.limits = limits(
        &name,
        [
            limit("LowerFatal"),
            limit("LowerCritical"),
            limit("LowerCaution"),
            limit("UpperCaution"),
            limit("UpperCritical"),
            limit("UpperFatal"),
        ],
    );
    metric
}

/// An item of the older `Thermal` and `Power`, whose limits are fields of its own.
pub(crate) fn item(of: &Value, name: &str, reading: &Value, id: &str) -> Metric {
    let mut metric = metric(of, name, reading, id);
    let limit = |limit: &str| number(&of[limit]);
    metric.limits = limits(
        name,
        [
            limit("LowerThresholdFatal"),
            limit("LowerThresholdCritical"),
            limit("LowerThresholdNonCritical"),
            limit("UpperThresholdNonCritical"),
            limit("UpperThresholdCritical"),
            limit("UpperThresholdFatal"),
        ],
    );
    metric
}

/// A number with what its resource says of itself. What is absent or off has none, even where
/// the machine writes 0.
pub(crate) fn metric(of: &Value, name: &str, reading: &Value, id: &str) -> Metric {
    let status = Status::of(of);
    let mut metric = Metric {
        name: name.to_owned(),
        value: number(reading).filter(|_| status.measures()),
        unit: KINDS.iter().find(|known| known.2 == name).map(|known| known.3.to_owned()),
        state: status.state,
        health: status.health,
        ..Metric::default()
    };
    metric.labels.insert("id".into(), id.to_owned());
    let called = ["Name", "FanName", "DeviceName", "MemberId", "Id"].iter().find_map(|field| text(of, field));
    metric.labels.insert("name".into(), called.unwrap_or(crate::field::last(id)).to_owned());
    if let Some(context) = text(of, "PhysicalContext").or_else(|| text(of, "Context")) {
        metric.labels.insert("context".into(), word(context));
    }
    metric
}

/// The limits, lowest first. Machines write 0 where they have none: an upper limit of 0 is none,
/// and so is a lower one, but for a temperature that has others.
fn limits(name: &str, all: [Option<f64>; 6]) -> Option<Thresholds> {
    let is_set = |limit: &Option<f64>| limit.is_some_and(|limit| limit != 0.0);
    let frost = name == TEMPERATURE && all[3..].iter().any(is_set);
    let [lower_fatal, lower_critical, lower_caution, upper_caution, upper_critical, upper_fatal] =
        std::array::from_fn(|at| all[at].filter(|&limit| limit != 0.0 || frost && at < 3));
    let limits =
        Thresholds { lower_fatal, lower_critical, lower_caution, upper_caution, upper_critical, upper_fatal };
    (limits != Thresholds::default()).then_some(limits)
}

/// Builds a [`metric`] with an explicit unit. An empty `unit` means that the value has none.
pub(crate) fn metric_with_unit(resource: &Value, name: &str, value: &Value, unit: &str, id: &str) -> Metric {
    let mut metric = metric(resource, name, value, id);
    metric.unit = (!unit.is_empty()).then(|| unit.to_owned());
    metric
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_absent_has_no_value_and_no_limits_of_zero() {
        let of = json!({"Name": "CPU2", "ReadingCelsius": 0, "UpperThresholdCritical": 0,
            "LowerThresholdCritical": 0, "Status": {"State": "Absent"}});
        let metric = item(&of, TEMPERATURE, &of["ReadingCelsius"], "/t/1");
        assert_eq!((metric.value, metric.limits, metric.state.as_deref()), (None, None, Some("absent")));
    }

    #[test]
    fn frost_is_a_limit_where_there_are_others() {
        let of = json!({"Reading": "21.5", "ReadingUnits": "Cel",
            "Thresholds": {"LowerCritical": {"Reading": 0}, "UpperCritical": {"Reading": 45}, "UpperFatal": {}}});
        let metric = sensor(&of, "/s/1");
        let limits = metric.limits.unwrap();
        assert_eq!((metric.name.as_str(), metric.value), (TEMPERATURE, Some(21.5)));
        assert_eq!(
            (limits.lower_critical, limits.upper_critical, limits.upper_fatal),
            (Some(0.0), Some(45.0), None)
        );
    }

    #[test]
    fn a_sensor_of_a_kind_nobody_knows_keeps_its_own_words() {
        let metric =
            sensor(&json!({"Reading": 3, "ReadingType": "HeatFlux", "ReadingUnits": "W/m2"}), "/s/1");
        assert_eq!((metric.name.as_str(), metric.unit.as_deref()), ("heat_flux", Some("W/m2")));
    }
}
