//! Converts sensor readings and their thresholds to metrics, for both current and legacy schemas.

use monitoring_records::{Metric, Thresholds, is_placeholder};
use serde_json::Value;

use crate::chassis::health_metric;
use crate::field::{Status, parse_number, snake_case, text_field};

/// The supported sensor types: `ReadingType`, spellings of `ReadingUnits`, metric name, and metric unit.
const READING_TYPES: [(&str, &[&str], &str, &str); 15] = [
    (
        "Temperature",
        &["Cel", "C", "Celsius", "°C", "DegreesC", "Degrees C"],
        "temperature_celsius",
        "celsius",
    ),
    ("Rotational", &["{rev}/min", "RPM"], "fan_speed_rpm", "rpm"),
    ("Humidity", &[], "humidity_percent", "percent"),
    ("Percent", &["%", "Percent"], "level_percent", "percent"),
    ("Power", &["W", "Watt", "Watts"], "power_watts", "watts"),
    ("Voltage", &["V", "Volt", "Volts"], "voltage_volts", "volts"),
    ("Current", &["A", "Amp", "Amps", "Amperes"], "current_amperes", "amperes"),
    ("EnergykWh", &["kW.h", "kWh"], "energy_kilowatt_hours", "kilowatt_hours"),
    ("EnergyJoules", &["J"], "energy_joules", "joules"),
    ("EnergyWh", &["W.h"], "energy_watt_hours", "watt_hours"),
    ("Frequency", &["Hz"], "frequency_hertz", "hertz"),
    ("PressurekPa", &["kPa"], "pressure_kilopascals", "kilopascals"),
    ("PressurePa", &["Pa"], "pressure_pascals", "pascals"),
    ("LiquidFlowLPM", &["L/min"], "flow_litres_per_minute", "litres_per_minute"),
    ("AirFlowCMM", &["m3/min"], "flow_cubic_metres_per_minute", "cubic_metres_per_minute"),
];

/// Units with a prefix, the unit without it, and the power of ten between them.
const PREFIXED_UNITS: [(&str, &str, i32); 4] =
    [("mV", "V", -3), ("mA", "A", -3), ("mW", "W", -3), ("kW", "W", 3)];

pub(crate) const TEMPERATURE_METRIC: &str = "temperature_celsius";
/// The metric of a sensor that states neither type nor unit.
pub(crate) const UNTYPED_METRIC: &str = "reading";

/// Returns the metric's name and unit. A stated unit takes precedence over the type.
fn name_and_unit(reading_type: Option<&str>, unit: Option<&str>) -> (String, Option<String>) {
    let by_type = READING_TYPES.iter().find(|entry| Some(entry.0) == reading_type);
    let has_spelling =
        |spellings: &[&str], unit: &str| spellings.iter().any(|known| known.eq_ignore_ascii_case(unit));
    let entry = match unit {
        Some(unit) => READING_TYPES.iter().find(|entry| has_spelling(entry.1, unit)),
        None => by_type,
    };
    let name = match (entry, reading_type) {
        (None, _) => {
            return (
                reading_type.map_or_else(|| UNTYPED_METRIC.to_owned(), snake_case),
                unit.map(str::to_owned),
            );
        }
        (Some((.., "percent")), Some("Humidity")) => "humidity_percent",
        (Some((.., "percent")), Some("Rotational")) => "fan_speed_percent",
        (Some(entry), _) => entry.2,
    };
    (name.to_owned(), entry.map(|entry| entry.3.to_owned()))
}

/// Converts a member of a `Sensors` collection. A sensor that is only an on/off flag yields its health instead of a
/// reading, or `None` if it has no health.
pub(crate) fn sensor_metric(resource: &Value, id: &str) -> Option<Metric> {
    let reading_type = text_field(resource, "ReadingType");
    let unit = text_field(resource, "ReadingUnits");

    // Lenovo lists flags such as "OverTemp" with a type, an empty unit and the reading 0.
    let is_flag = unit.is_none()
        && resource["ReadingUnits"].is_string()
        && parse_number(&resource["Reading"]).is_none_or(|reading| [0.0, 1.0].contains(&reading));
    if is_flag {
        return health_metric(resource, "sensor");
    }

    let prefixed_unit = PREFIXED_UNITS.iter().find(|entry| Some(entry.0) == unit);
    let (name, unit) = name_and_unit(reading_type, prefixed_unit.map(|entry| entry.1).or(unit));
    let scale = |number: f64| match prefixed_unit {
        Some(&(.., exponent)) if exponent < 0 => number / 10_f64.powi(-exponent),
        Some(&(.., exponent)) => number * 10_f64.powi(exponent),
        None => number,
    };
    let thresholds =
        ["LowerFatal", "LowerCritical", "LowerCaution", "UpperCaution", "UpperCritical", "UpperFatal"]
            .map(|name| &resource["Thresholds"][name])
            .map(|threshold| {
                parse_number(&threshold["Reading"]).filter(|_| threshold["Activation"] != "Disabled")
            })
            .map(|limit| limit.filter(|limit| !is_placeholder(&name, *limit)).map(scale));

    let metric = build_metric(resource, &name, &resource["Reading"], id);
    Some(Metric {
        unit,
        value: metric.value.map(scale),
        limits: Thresholds::from_device(&name, thresholds),
        ..metric
    })
}

/// Converts an item of the legacy `Thermal` or `Power` resource, which has its thresholds as top-level
/// fields.
pub(crate) fn legacy_sensor_metric(resource: &Value, name: &str, reading: &Value, id: &str) -> Metric {
    let mut metric = build_metric(resource, name, reading, id);
    let threshold = |threshold: &str| parse_number(&resource[threshold]);
    metric.limits = Thresholds::from_device(
        name,
        [
            threshold("LowerThresholdFatal"),
            threshold("LowerThresholdCritical"),
            threshold("LowerThresholdNonCritical"),
            threshold("UpperThresholdNonCritical"),
            threshold("UpperThresholdCritical"),
            threshold("UpperThresholdFatal"),
        ],
    );
    metric
}

/// Builds a metric from a reading and its resource's status and name. An absent or disabled component gets no
/// value, even if the BMC reports 0.
pub(crate) fn build_metric(resource: &Value, name: &str, reading: &Value, id: &str) -> Metric {
    let status = Status::from_resource(resource);
    let number = parse_number(reading);
    let value = number.filter(|number| status.is_active() && !is_placeholder(name, *number));

    // An active sensor may have no value. If it reports a placeholder, or has no state, it just does not measure.
    // If it has a state and no number at all, its reading has failed.
    let is_unmeasured = value.is_none() && status.is_active() && (number.is_some() || status.state.is_none());
    let unit = READING_TYPES.iter().find(|entry| entry.2 == name).map(|entry| entry.3);
    let mut metric = Metric {
        name: name.to_owned(),
        value,
        unit: unit.or(name.ends_with("_percent").then_some("percent")).map(str::to_owned),
        state: status.state,
        not_measured: is_unmeasured && name != "part_health",
        health: status.health,
        ..Metric::default()
    };

    metric.labels.insert("id".into(), id.to_owned());
    let display_name = ["Name", "FanName", "DeviceName", "MemberId", "Id"]
        .iter()
        .find_map(|field| text_field(resource, field));
    metric.labels.insert("name".into(), display_name.unwrap_or(crate::field::last_segment(id)).to_owned());
    if let Some(context) = text_field(resource, "PhysicalContext").or_else(|| text_field(resource, "Context"))
    {
        metric.labels.insert("context".into(), snake_case(context));
    }
    metric
}

/// Calls [`build_metric`] and sets an explicit unit. An empty `unit` means that the value has none.
pub(crate) fn metric_with_unit(resource: &Value, name: &str, value: &Value, unit: &str, id: &str) -> Metric {
    let mut metric = build_metric(resource, name, value, id);
    metric.unit = if unit.is_empty() { None } else { Some(unit.to_owned()) };
    metric
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_absent_sensor_has_no_value_and_no_zero_limits() {
        let resource = json!({"Name": "CPU2", "ReadingCelsius": 0, "UpperThresholdCritical": 0,
            "LowerThresholdCritical": 0, "Status": {"State": "Absent"}});
        let metric = legacy_sensor_metric(&resource, TEMPERATURE_METRIC, &resource["ReadingCelsius"], "/t/1");
        assert_eq!((metric.value, metric.limits, metric.state.as_deref()), (None, None, Some("absent")));
    }

    #[test]
    fn keeps_a_zero_lower_limit_for_a_temperature_with_upper_limits() {
        let resource = json!({"Reading": "21.5", "ReadingUnits": "Cel",
            "Thresholds": {"LowerCritical": {"Reading": 0}, "UpperCritical": {"Reading": 45}, "UpperFatal": {}}});
        let metric = sensor_metric(&resource, "/s/1").unwrap();
        let limits = metric.limits.unwrap();
        assert_eq!((metric.name.as_str(), metric.value), (TEMPERATURE_METRIC, Some(21.5)));
        assert_eq!(
            (limits.lower_critical, limits.upper_critical, limits.upper_fatal),
            (Some(0.0), Some(45.0), None)
        );
    }

    #[test]
    fn the_stated_unit_wins_over_the_type() {
        for (reading_type, unit, reading, name, value) in [
            ("Current", "Watts", 700.0, "power_watts", Some(700.0)),
            ("Rotational", "%", 40.0, "fan_speed_percent", Some(40.0)),
            ("Humidity", "%", 40.0, "humidity_percent", Some(40.0)),
            ("Voltage", "mV", 12_100.0, "voltage_volts", Some(12.1)),
            ("Temperature", "[degF]", 70.0, "temperature", Some(70.0)),
            ("Power", "W", 65_535.0, "power_watts", None),
            ("Temperature", "", 0.0, "part_health", Some(0.0)),
        ] {
            let resource = json!({"@odata.id": "/s", "ReadingType": reading_type, "ReadingUnits": unit,
                "Reading": reading, "Status": {"State": "Enabled", "Health": "OK"}});
            let metric = sensor_metric(&resource, "/s").unwrap();
            assert_eq!((metric.name.as_str(), metric.value), (name, value), "{resource}");
        }
    }

    #[test]
    fn a_disabled_threshold_is_none() {
        let resource = json!({"Reading": 50, "ReadingUnits": "Cel",
            "Thresholds": {"UpperCritical": {"Reading": 45, "Activation": "Disabled"}}});
        assert_eq!(sensor_metric(&resource, "/s").unwrap().limits, None);
    }

    #[test]
    fn an_unknown_sensor_type_keeps_its_name_and_unit() {
        let metric =
            sensor_metric(&json!({"Reading": 3, "ReadingType": "HeatFlux", "ReadingUnits": "W/m2"}), "/s/1")
                .unwrap();
        assert_eq!((metric.name.as_str(), metric.unit.as_deref()), ("heat_flux", Some("W/m2")));
    }
}
