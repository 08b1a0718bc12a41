//! Converts sensor excerpts: the readings in `EnvironmentMetrics`, `PowerSupplyMetrics`, outlets and the like.

use monitoring_records::Metric;
use serde_json::{Value, json};

use crate::field::{array_items, text_field};
use crate::sensor::{TEMPERATURE_METRIC, build_metric};

/// The ends of field names, which state the unit, and their metrics.
const METRICS_BY_SUFFIX: [(&str, &str); 11] = [
    ("TemperatureCelsius", TEMPERATURE_METRIC),
    ("HumidityPercent", "humidity_percent"),
    ("FanSpeedPercent", "fan_speed_percent"),
    ("FanSpeedsPercent", "fan_speed_percent"),
    ("PowerWatts", "power_watts"),
    ("Voltage", "voltage_volts"),
    ("CurrentAmps", "current_amperes"),
    ("EnergykWh", "energy_kilowatt_hours"),
    ("FrequencyHz", "frequency_hertz"),
    ("PressurekPa", "pressure_kilopascals"),
    ("FlowLitersPerMinute", "flow_litres_per_minute"),
];

/// Returns the readings of a resource. One that mirrors a sensor has that sensor's ID.
pub(crate) fn metrics(resource: &Value, id: &str) -> Vec<Metric> {
    // `Metrics` and `EnvironmentMetrics` are named after the resource that they belong to.
    let owner = id.rsplit('/').find(|segment| !segment.ends_with("Metrics")).unwrap_or_default();
    let mut metrics = Vec::new();
    for (field, value) in resource.as_object().into_iter().flatten() {
        let Some((_, name)) = METRICS_BY_SUFFIX.iter().find(|(suffix, _)| field.ends_with(suffix)) else {
            continue;
        };

        let items = array_items(value).iter().enumerate().map(|(index, item)| (format!("/{index}"), item));
        for (index, excerpt) in
            items.chain([(String::new(), value)]).filter(|(_, item)| !item["Reading"].is_null())
        {
            let own_id = format!("{id}#/{field}{index}");
            let own_name = format!("{owner} {field}{index}");
            let sensor = json!({"Name": text_field(excerpt, "DeviceName").unwrap_or(&own_name)});
            let id = text_field(excerpt, "DataSourceUri").unwrap_or(&own_id);
            metrics.push(build_metric(&sensor, name, &excerpt["Reading"], id));
        }
    }

    metrics
}
