//! Collects the temperature, fan and power metrics of every chassis.

use std::collections::{BTreeMap, BTreeSet};

use monitoring_records::{Health, Metric, UNRATED};
use serde_json::Value;

use crate::field::{Status, array_items, last_segment, parse_number, resource_path, text_field};
use crate::sensor::{TEMPERATURE_METRIC, UNTYPED_METRIC, build_metric, legacy_sensor_metric, sensor_metric};
use crate::walk::{Group, Walk};

/// The metrics of one chassis, indexed by sensor ID.
#[derive(Default)]
struct ChassisMetrics {
    metrics: Vec<Metric>,
    index_by_id: BTreeMap<String, usize>,
}

impl ChassisMetrics {
    fn push(&mut self, metric: Metric) {
        if let Some(id) = metric.labels.get("id") {
            self.index_by_id.entry(id.clone()).or_insert(self.metrics.len());
        }
        self.metrics.push(metric);
    }

    fn has_any(&self, names: &[&str]) -> bool {
        self.metrics.iter().any(|metric| names.contains(&metric.name.as_str()))
    }
}

pub(crate) fn collect(walk: &mut Walk, root: &Value) {
    let wants_thermal = walk.wants(Group::Thermal);
    let wants_power = walk.wants(Group::Power);
    if walk.options.groups.iter().all(|group| matches!(group, Group::Logs | Group::Telemetry)) {
        return;
    }

    for chassis in walk.members(root, "Chassis") {
        let id = resource_path(&chassis).map_or("", last_segment).to_owned();
        let mut chassis_metrics = ChassisMetrics::default();
        if wants_thermal || wants_power {
            for resource in walk.members(&chassis, "Sensors") {
                if let Some(metric) = resource_path(&resource).and_then(|id| sensor_metric(&resource, id)) {
                    chassis_metrics.push(metric);
                }
            }
        }

        if wants_thermal {
            collect_thermal_subsystem(walk, &chassis, &mut chassis_metrics);
            collect_legacy_thermal(walk, &chassis, &mut chassis_metrics);
        }
        if wants_power {
            collect_power(walk, &chassis, &mut chassis_metrics);
        }
        if walk.wants(Group::System) {
            chassis_metrics.metrics.extend(health_metric(&chassis, "chassis"));
        }

        // iLO lists its temperatures again under `Sensors`, without type or unit.
        let typed_metrics = chassis_metrics.metrics.iter().filter(|metric| metric.name == TEMPERATURE_METRIC);
        let temperatures: BTreeSet<_> = typed_metrics.map(|metric| metric.labels["name"].clone()).collect();
        let is_wanted = |metric: &Metric| match metric.name.as_str() {
            "part_health" => true,
            UNTYPED_METRIC => wants_thermal && !temperatures.contains(&metric.labels["name"]),
            TEMPERATURE_METRIC | "humidity_percent" | "fan_speed_rpm" | "fan_speed_percent" => wants_thermal,
            _ => wants_power,
        };
        for mut metric in chassis_metrics.metrics.into_iter().filter(is_wanted) {
            metric.labels.insert("chassis".into(), id.clone());
            walk.report.metrics.push(metric);
        }
    }
}

/// Builds the `part_health` metric from a resource's `Status`. Returns `None` for an active component that
/// reports no health.
pub(crate) fn health_metric(resource: &Value, kind: &str) -> Option<Metric> {
    let status = Status::from_resource(resource);
    if status.health.is_none() && status.is_active() {
        return None;
    }

    let mut metric = build_metric(resource, "part_health", &Value::Null, resource_path(resource)?);
    // An unplugged power supply is offline and critical, which counts. An empty slot may also report
    // critical, which does not.
    let is_faulty = |health| health > Health::Ok && status.state.as_deref() != Some("absent");
    metric.value = status.health.filter(|health| status.is_active() || is_faulty(*health)).map(Health::value);
    metric.labels.insert("part".into(), kind.to_owned());
    Some(metric)
}

/// Builds the `part_health` metrics of components of one kind. One without a health is unreadable if others
/// have theirs, and otherwise `unrated`: some BMCs rate none, and most stop while the system is off.
pub(crate) fn health_metrics(resources: &[Value], kind: &str) -> Vec<Metric> {
    let has_rated = resources.iter().any(|resource| Status::from_resource(resource).health.is_some());
    let unrated_metric = |resource: &Value| {
        let mut metric = build_metric(resource, "part_health", &Value::Null, resource_path(resource)?);
        metric.state = if has_rated { None } else { Some(UNRATED.to_owned()) };
        metric.labels.insert("part".into(), kind.to_owned());
        Some(metric)
    };
    resources
        .iter()
        .filter_map(|resource| health_metric(resource, kind).or_else(|| unrated_metric(resource)))
        .collect()
}

/// Collects fans from `ThermalSubsystem`, which has each fan's health and a link to its sensor. Also takes
/// its temperatures if no sensor had any.
fn collect_thermal_subsystem(walk: &mut Walk, chassis: &Value, chassis_metrics: &mut ChassisMetrics) {
    let subsystem = walk.follow_expanded(chassis, "ThermalSubsystem", 2).unwrap_or_default();
    let fans = walk.members(&subsystem, "Fans");
    chassis_metrics.metrics.extend(health_metrics(&fans, "fan"));
    for fan in fans {
        let speed = &fan["SpeedPercent"];
        let sensor_id =
            speed["DataSourceUri"].as_str().or_else(|| resource_path(&fan)).unwrap_or_default().to_owned();
        match chassis_metrics.index_by_id.get(&sensor_id) {
            // A percentage sensor does not state what it measures. The fan's link identifies it as a speed.
            Some(&index) if chassis_metrics.metrics[index].name == "level_percent" => {
                "fan_speed_percent".clone_into(&mut chassis_metrics.metrics[index].name);
            }
            None if !speed["Reading"].is_null() && !exceeds_percent(&speed["Reading"]) => {
                chassis_metrics.push(build_metric(&fan, "fan_speed_percent", &speed["Reading"], &sensor_id));
            }
            None if exceeds_percent(&speed["Reading"]) && speed["SpeedRPM"].is_null() => {
                chassis_metrics.push(build_metric(&fan, "fan_speed_rpm", &speed["Reading"], &sensor_id));
            }
            _ => {}
        }

        if !speed["SpeedRPM"].is_null() {
            chassis_metrics.metrics.push(build_metric(&fan, "fan_speed_rpm", &speed["SpeedRPM"], &sensor_id));
        }
    }

    if !chassis_metrics.has_any(&[TEMPERATURE_METRIC]) {
        let metrics = walk.follow(&subsystem, "ThermalMetrics").unwrap_or_default();
        for entry in array_items(&metrics["TemperatureReadingsCelsius"]) {
            if let Some(id) = entry["DataSourceUri"].as_str() {
                chassis_metrics.push(build_metric(entry, TEMPERATURE_METRIC, &entry["Reading"], id));
            }
        }
    }
}

/// Collects from the legacy `Thermal` resource whatever the newer schemas did not provide.
fn collect_legacy_thermal(walk: &mut Walk, chassis: &Value, chassis_metrics: &mut ChassisMetrics) {
    let has_fans = chassis_metrics.has_any(&["fan_speed_rpm", "fan_speed_percent"]);
    let has_temperatures = chassis_metrics.has_any(&[TEMPERATURE_METRIC]);
    if has_fans && has_temperatures {
        return;
    }

    let Some(thermal) = walk.follow(chassis, "Thermal") else { return };
    if !has_temperatures {
        for (id, entry) in items_with_ids(&thermal, "Temperatures") {
            chassis_metrics.push(legacy_sensor_metric(
                entry,
                TEMPERATURE_METRIC,
                first_numeric(entry, &["ReadingCelsius", "CurrentReading"]),
                &id,
            ));
        }
    }

    if !has_fans {
        // Fans without a unit are judged together, so that one that has stopped keeps its metric.
        let is_rpm_by_value = array_items(&thermal["Fans"]).iter().any(|fan| {
            !fan["ReadingRPM"].is_null()
                || ["Reading", "CurrentReading", "LowerThresholdCritical"]
                    .iter()
                    .any(|name| exceeds_percent(&fan[name]))
        });
        for (id, entry) in items_with_ids(&thermal, "Fans") {
            let unit = text_field(entry, "ReadingUnits").or_else(|| text_field(entry, "Units"));
            let is_rpm =
                unit.map_or(is_rpm_by_value, |unit| unit.eq_ignore_ascii_case("rpm") || unit == "{rev}/min");
            let name = if is_rpm { "fan_speed_rpm" } else { "fan_speed_percent" };
            chassis_metrics.push(legacy_sensor_metric(
                entry,
                name,
                first_numeric(entry, &["Reading", "ReadingRPM", "CurrentReading"]),
                &id,
            ));
        }
    }

    chassis_metrics.metrics.extend(redundancy_metrics(&thermal));
}

/// Whether a fan's number is too large for a percentage, and so must be in RPM. BMCs report 255 or 65535 if they have
/// no reading, so these do not count.
fn exceeds_percent(value: &Value) -> bool {
    parse_number(value).is_some_and(|number| number > 255.0 && number < 65_535.0)
}

fn collect_power(walk: &mut Walk, chassis: &Value, chassis_metrics: &mut ChassisMetrics) {
    let subsystem = walk.follow_expanded(chassis, "PowerSubsystem", 2).unwrap_or_default();
    for (name, kind) in [("PowerSupplies", "power_supply"), ("Batteries", "battery")] {
        chassis_metrics.metrics.extend(health_metrics(&walk.members(&subsystem, name), kind));
    }

    let is_supply = |metric: &Metric| metric.labels.get("part").is_some_and(|kind| kind == "power_supply");
    let has_power = chassis_metrics.has_any(&["power_watts"]);
    let has_supplies = chassis_metrics.metrics.iter().any(is_supply);
    if has_power && has_supplies {
        return;
    }

    let Some(power) = walk.follow(chassis, "Power") else { return };
    if !has_power {
        for (id, control) in items_with_ids(&power, "PowerControl") {
            let metric = legacy_sensor_metric(control, "power_watts", &control["PowerConsumedWatts"], &id);
            chassis_metrics
                .push(Metric { health: metric.health.filter(|_| !is_unused_control(&metric)), ..metric });
        }

        for (id, voltage) in items_with_ids(&power, "Voltages") {
            chassis_metrics.push(legacy_sensor_metric(
                voltage,
                "voltage_volts",
                &voltage["ReadingVolts"],
                &id,
            ));
        }
    }

    if !has_supplies {
        let supplies: Vec<_> =
            items_with_ids(&power, "PowerSupplies").map(|(id, supply)| with_id(supply, &id)).collect();
        chassis_metrics.metrics.extend(health_metrics(&supplies, "power_supply"));
    }

    for (id, supply) in items_with_ids(&power, "PowerSupplies") {
        let power_fields = ["PowerOutputWatts", "LastPowerOutputWatts", "PowerInputWatts"];
        for (name, readings) in [("power_watts", &power_fields[..]), ("voltage_volts", &["LineInputVoltage"])]
        {
            let reading = first_numeric(supply, readings);
            if !has_power && !reading.is_null() {
                chassis_metrics.push(legacy_sensor_metric(supply, name, reading, &id));
            }
        }
    }

    chassis_metrics.metrics.extend(redundancy_metrics(&power));
}

/// Whether a metric is of a disabled power control. It is a setting, not a part, and Gigabyte rates it as critical.
pub(crate) fn is_unused_control(metric: &Metric) -> bool {
    metric.state.as_deref() == Some("disabled") && metric.labels["id"].contains("/PowerControl/")
}

fn redundancy_metrics(resource: &Value) -> Vec<Metric> {
    items_with_ids(resource, "Redundancy")
        .filter_map(|(id, entry)| health_metric(&with_id(entry, &id), "redundancy"))
        .collect()
}

/// Returns the items of an array field with their IDs. Synthesizes an ID where an old BMC gives none.
fn items_with_ids<'a>(resource: &'a Value, name: &'a str) -> impl Iterator<Item = (String, &'a Value)> {
    let parent_path = resource_path(resource).unwrap_or_default();
    // Some BMCs list only nulls while the server is powered off.
    let objects = array_items(&resource[name]).iter().enumerate().filter(|(_, item)| item.is_object());
    objects.map(move |(index, item)| {
        // A path that only repeats the parent's does not identify the item.
        let id = resource_path(item).filter(|id| id.contains('#') || *id != parent_path);
        (id.map_or_else(|| format!("{parent_path}#/{name}/{index}"), str::to_owned), item)
    })
}

pub(crate) fn with_id(item: &Value, id: &str) -> Value {
    let mut item = item.clone();
    if let Some(fields) = item.as_object_mut() {
        fields.insert("@odata.id".into(), id.into());
    }
    item
}

/// Returns the first of the named fields that holds a number, or null.
fn first_numeric<'a>(resource: &'a Value, names: &[&str]) -> &'a Value {
    names
        .iter()
        .map(|name| &resource[*name])
        .find(|value| parse_number(value).is_some())
        .unwrap_or(&Value::Null)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_unplugged_supply_is_faulty_but_an_empty_slot_is_not() {
        let health_value = |state, health| {
            let supply = json!({"@odata.id": "/s", "Status": {"State": state, "Health": health}});
            health_metric(&supply, "power_supply").and_then(|part| part.value)
        };
        assert_eq!(health_value("UnavailableOffline", "Critical"), Some(2.0));
        assert_eq!(health_value("UnavailableOffline", "OK"), None);
        assert_eq!((health_value("Absent", "Critical"), health_value("Absent", "OK")), (None, None));
        assert_eq!(health_value("Enabled", "OK"), Some(0.0));
    }

    #[test]
    fn an_enabled_part_without_health_has_no_metric() {
        let drive = |state| json!({"@odata.id": "/d", "Status": {"State": state, "Health": null}});
        assert!(health_metric(&drive("Enabled"), "drive").is_none());
        assert_eq!(health_metric(&drive("Absent"), "drive").unwrap().state.as_deref(), Some("absent"));
    }

    #[test]
    fn a_part_without_health_is_unreadable_only_among_rated_ones() {
        let drive =
            |health: Value| json!({"@odata.id": "/d", "Status": {"State": "Enabled", "Health": health}});
        let is_inactive = |drives: &[Value]| health_metrics(drives, "drive")[0].is_inactive();
        assert!(is_inactive(&[drive(Value::Null), drive(Value::Null)]));
        assert!(!is_inactive(&[drive(Value::Null), drive("OK".into())]));
    }

    #[test]
    fn skips_null_fan_entries() {
        let thermal = json!({"@odata.id": "/t", "Fans": [null, {"Name": "Fan 2"}]});
        assert_eq!(items_with_ids(&thermal, "Fans").map(|(id, _)| id).collect::<Vec<_>>(), ["/t#/Fans/1"]);
    }
}
