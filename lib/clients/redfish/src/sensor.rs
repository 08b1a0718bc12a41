//! Converts sensor readings and their thresholds to metrics, for both current and legacy schemas.

use monitoring_records::{Metric, Thresholds};
use serde_json::Value;

use crate::field::{Status, parse_number, snake_case, text_field};

/// The supported sensor types: `ReadingType`, spellings of `ReadingUnits`, metric name, and metric unit.
const READING_TYPES: [(&str, &[&str], &str, &str); 15] = [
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

/// The name of the temperature metric, the only one for which 0 can be a real threshold.
pub(crate) const TEMPERATURE_METRIC: &str = "temperature_celsius";

/// Converts a member of a `Sensors` collection.
pub(crate) fn sensor_metric(resource: &Value, id: &str) -> Metric {
    let (reading_type, units) = (text_field(resource, "ReadingType"), text_field(resource, "ReadingUnits"));
    let by_type =
        reading_type.and_then(|reading_type| READING_TYPES.iter().find(|entry| entry.0 == reading_type));
    let by_unit = || units.and_then(|unit| READING_TYPES.iter().find(|entry| entry.1.contains(&unit)));
    let (name, unit) = match by_type.or_else(by_unit) {
        Some(&(_, _, name, unit)) => (name.to_owned(), Some(unit.to_owned())),
        None => (reading_type.map_or_else(|| "reading".to_owned(), snake_case), units.map(str::to_owned)),
    };
    let mut metric = build_metric(resource, &name, &resource["Reading"], id);
    metric.unit = unit;
    let threshold = |threshold: &str| parse_number(&resource["Thresholds"][threshold]["Reading"]);
    metric.limits = parse_limits(
        &name,
        [
            threshold("LowerFatal"),
            threshold("LowerCritical"),
            threshold("LowerCaution"),
            threshold("UpperCaution"),
            threshold("UpperCritical"),
            threshold("UpperFatal"),
        ],
    );
    metric
}

/// Converts an item of the legacy `Thermal` or `Power` resource, which has its thresholds as top-level
/// fields.
pub(crate) fn legacy_sensor_metric(resource: &Value, name: &str, reading: &Value, id: &str) -> Metric {
    let mut metric = build_metric(resource, name, reading, id);
    let threshold = |threshold: &str| parse_number(&resource[threshold]);
    metric.limits = parse_limits(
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
    let mut metric = Metric {
        name: name.to_owned(),
        value: parse_number(reading).filter(|_| status.is_active()),
        unit: READING_TYPES.iter().find(|entry| entry.2 == name).map(|entry| entry.3.to_owned()),
        state: status.state,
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

/// Builds the limits from thresholds that are ordered lowest first. BMCs report 0 for an unset threshold, so
/// 0 is dropped, except as a lower threshold of a temperature that has an upper one.
fn parse_limits(name: &str, thresholds: [Option<f64>; 6]) -> Option<Thresholds> {
    let is_set = |limit: &Option<f64>| limit.is_some_and(|limit| limit != 0.0);
    let keeps_zero_lower = name == TEMPERATURE_METRIC && thresholds[3..].iter().any(is_set);
    let [lower_fatal, lower_critical, lower_caution, upper_caution, upper_critical, upper_fatal] =
        std::array::from_fn(|index| {
            thresholds[index].filter(|&limit| limit != 0.0 || keeps_zero_lower && index < 3)
        });
    let limits =
        Thresholds { lower_fatal, lower_critical, lower_caution, upper_caution, upper_critical, upper_fatal };
    (limits != Thresholds::default()).then_some(limits)
}

/// Calls [`build_metric`] and sets an explicit unit. An empty `unit` means that the value has none.
pub(crate) fn metric_with_unit(resource: &Value, name: &str, value: &Value, unit: &str, id: &str) -> Metric {
    let mut metric = build_metric(resource, name, value, id);
    metric.unit = (!unit.is_empty()).then(|| unit.to_owned());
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
        let metric = sensor_metric(&resource, "/s/1");
        let limits = metric.limits.unwrap();
        assert_eq!((metric.name.as_str(), metric.value), (TEMPERATURE_METRIC, Some(21.5)));
        assert_eq!(
            (limits.lower_critical, limits.upper_critical, limits.upper_fatal),
            (Some(0.0), Some(45.0), None)
        );
    }

    #[test]
    fn an_unknown_sensor_type_keeps_its_name_and_unit() {
        let metric =
            sensor_metric(&json!({"Reading": 3, "ReadingType": "HeatFlux", "ReadingUnits": "W/m2"}), "/s/1");
        assert_eq!((metric.name.as_str(), metric.unit.as_deref()), ("heat_flux", Some("W/m2")));
    }
}
