//! Temperatures, fans and power of every chassis.

use std::collections::BTreeMap;

use monitoring_records::{Health, Metric};
use serde_json::Value;

use crate::field::{Status, last, list, number, path, text};
use crate::sensor::{TEMPERATURE, item, metric, sensor};
use crate::walk::{Group, Walk};

/// What one chassis measures, by the id of what measures it.
#[derive(Default)]
struct Measured {
    metrics: Vec<Metric>,
    at: BTreeMap<String, usize>,
}

impl Measured {
    fn add(&mut self, metric: Metric) {
        if let Some(id) = metric.labels.get("id") {
            self.at.entry(id.clone()).or_insert(self.metrics.len());
        }
        self.metrics.push(metric);
    }

    fn has(&self, names: &[&str]) -> bool {
        self.metrics.iter().any(|metric| names.contains(&metric.name.as_str()))
    }
}

pub(crate) fn read(walk: &mut Walk, root: &Value) {
    let (thermal, power) = (walk.wants(Group::Thermal), walk.wants(Group::Power));
    if !thermal && !power && !walk.wants(Group::System) {
        return;
    }
    for chassis in walk.members(root, "Chassis") {
        let id = path(&chassis).map_or("", last).to_owned();
        let mut found = Measured::default();
        if thermal || power {
            for one in walk.members(&chassis, "Sensors") {
                if let Some(id) = path(&one) {
                    found.add(sensor(&one, id));
                }
            }
        }
        if thermal {
            fans(walk, &chassis, &mut found);
            temperatures(walk, &chassis, &mut found);
        }
        if power {
            supplies(walk, &chassis, &mut found);
        }
        if walk.wants(Group::System) {
            found.metrics.extend(part(&chassis, "chassis"));
        }
        let is_wanted = |metric: &Metric| match metric.name.as_str() {
            "part_health" => true,
            TEMPERATURE | "humidity_percent" | "fan_speed_rpm" | "fan_speed_percent" => thermal,
            _ => power,
        };
        for mut metric in found.metrics.into_iter().filter(is_wanted) {
            metric.labels.insert("chassis".into(), id.clone());
            walk.told.metrics.push(metric);
        }
    }
}

/// How a part is that has a `Status`; none if it says nothing of its health.
pub(crate) fn part(of: &Value, kind: &str) -> Option<Metric> {
    let status = Status::of(of);
    if status.health.is_none() && status.measures() {
        return None;
    }
    let mut metric = metric(of, "part_health", &Value::Null, path(of)?);
    // A supply without its cable is offline, and critical by its own word. An empty slot may say so too.
    let is_trouble = |health| health > Health::Ok && status.state.as_deref() != Some("absent");
    metric.value = status.health.filter(|health| status.measures() || is_trouble(*health)).map(Health::value);
    metric.labels.insert("part".into(), kind.to_owned());
    Some(metric)
}

/// Fans: the newest form says how each is, and which sensor is its own.
fn fans(walk: &mut Walk, chassis: &Value, found: &mut Measured) {
    let subsystem = walk.linked_with(chassis, "ThermalSubsystem", 2).unwrap_or_default();
    for fan in walk.members(&subsystem, "Fans") {
        found.metrics.extend(part(&fan, "fan"));
        let speed = &fan["SpeedPercent"];
        let own = speed["DataSourceUri"].as_str().or_else(|| path(&fan)).unwrap_or_default().to_owned();
        match found.at.get(&own) {
            // A sensor in percent does not say of what.
            Some(&at) if found.metrics[at].name == "level_percent" => {
                "fan_speed_percent".clone_into(&mut found.metrics[at].name);
            }
            None if !speed["Reading"].is_null() => {
                found.add(metric(&fan, "fan_speed_percent", &speed["Reading"], &own));
            }
            _ => {}
        }
        if !speed["SpeedRPM"].is_null() {
            found.metrics.push(metric(&fan, "fan_speed_rpm", &speed["SpeedRPM"], &own));
        }
    }
    if !found.has(&[TEMPERATURE]) {
        let metrics = walk.linked(&subsystem, "ThermalMetrics").unwrap_or_default();
        for one in list(&metrics["TemperatureReadingsCelsius"]) {
            if let Some(id) = one["DataSourceUri"].as_str() {
                found.add(metric(one, TEMPERATURE, &one["Reading"], id));
            }
        }
    }
}

/// What newer forms did not have, from the old one.
fn temperatures(walk: &mut Walk, chassis: &Value, found: &mut Measured) {
    let has_fans = found.has(&["fan_speed_rpm", "fan_speed_percent"]);
    let has_temperatures = found.has(&[TEMPERATURE]);
    if has_fans && has_temperatures {
        return;
    }
    let Some(thermal) = walk.linked(chassis, "Thermal") else { return };
    if !has_temperatures {
        for (id, one) in items(&thermal, "Temperatures") {
            found.add(item(one, TEMPERATURE, first(one, &["ReadingCelsius", "CurrentReading"]), &id));
        }
    }
    if !has_fans {
        for (id, one) in items(&thermal, "Fans") {
            // Without a unit it is a share: those who turn say so.
            let unit = text(one, "ReadingUnits").or_else(|| text(one, "Units")).unwrap_or_default();
            let turns = unit.eq_ignore_ascii_case("rpm");
            let name = if turns { "fan_speed_rpm" } else { "fan_speed_percent" };
            found.add(item(one, name, first(one, &["Reading", "ReadingRPM", "CurrentReading"]), &id));
        }
    }
    found.metrics.extend(redundancies(&thermal));
}

fn supplies(walk: &mut Walk, chassis: &Value, found: &mut Measured) {
    let subsystem = walk.linked_with(chassis, "PowerSubsystem", 2).unwrap_or_default();
    for (name, kind) in [("PowerSupplies", "power_supply"), ("Batteries", "battery")] {
        for one in walk.members(&subsystem, name) {
            found.metrics.extend(part(&one, kind));
        }
    }
    let is_supply = |metric: &Metric| metric.labels.get("part").is_some_and(|of| of == "power_supply");
    let (has_power, has_supplies) = (found.has(&["power_watts"]), found.metrics.iter().any(is_supply));
    if has_power && has_supplies {
        return;
    }
    let Some(power) = walk.linked(chassis, "Power") else { return };
    if !has_power {
        for (id, one) in items(&power, "PowerControl") {
            found.add(item(one, "power_watts", &one["PowerConsumedWatts"], &id));
        }
        for (id, one) in items(&power, "Voltages") {
            found.add(item(one, "voltage_volts", &one["ReadingVolts"], &id));
        }
    }
    for (id, one) in items(&power, "PowerSupplies") {
        if !has_supplies {
            found.metrics.extend(part(&with_id(one, &id), "power_supply"));
        }
        let output = ["PowerOutputWatts", "LastPowerOutputWatts", "PowerInputWatts"];
        for (name, readings) in [("power_watts", &output[..]), ("voltage_volts", &["LineInputVoltage"])] {
            let reading = first(one, readings);
            if !has_power && !reading.is_null() {
                found.add(item(one, name, reading, &id));
            }
        }
    }
    found.metrics.extend(redundancies(&power));
}

fn redundancies(of: &Value) -> Vec<Metric> {
    items(of, "Redundancy").filter_map(|(id, one)| part(&with_id(one, &id), "redundancy")).collect()
}

/// The items of a list with their ids; old machines give them none.
fn items<'a>(of: &'a Value, name: &'a str) -> impl Iterator<Item = (String, &'a Value)> {
    let above = path(of).unwrap_or_default();
    // Of a machine that is off some list nothing but nulls.
    let all = list(&of[name]).iter().enumerate().filter(|(_, item)| item.is_object());
    all.map(move |(at, item)| {
        let id = path(item).filter(|id| id.contains('#') || *id != above);
        (id.map_or_else(|| format!("{above}#/{name}/{at}"), str::to_owned), item)
    })
}

fn with_id(item: &Value, id: &str) -> Value {
    let mut item = item.clone();
    if let Some(fields) = item.as_object_mut() {
        fields.insert("@odata.id".into(), id.into());
    }
    item
}

/// The first of these fields that is there.
fn first<'a>(of: &'a Value, names: &[&str]) -> &'a Value {
    names.iter().map(|name| &of[*name]).find(|value| number(value).is_some()).unwrap_or(&Value::Null)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_supply_without_power_is_trouble_and_an_empty_slot_is_none() {
        let value = |state, health| {
            let supply = json!({"@odata.id": "/s", "Status": {"State": state, "Health": health}});
            part(&supply, "power_supply").and_then(|part| part.value)
        };
        assert_eq!(value("UnavailableOffline", "Critical"), Some(2.0));
        assert_eq!(value("UnavailableOffline", "OK"), None);
        assert_eq!((value("Absent", "Critical"), value("Absent", "OK")), (None, None));
        assert_eq!(value("Enabled", "OK"), Some(0.0));
    }

    #[test]
    fn a_part_that_is_there_and_has_no_health_is_no_trouble() {
        let drive = |state| json!({"@odata.id": "/d", "Status": {"State": state, "Health": null}});
        assert!(part(&drive("Enabled"), "drive").is_none());
        assert_eq!(part(&drive("Absent"), "drive").unwrap().state.as_deref(), Some("absent"));
    }

    #[test]
    fn nulls_are_no_fans() {
        let thermal = json!({"@odata.id": "/t", "Fans": [null, {"Name": "Fan 2"}]});
        assert_eq!(items(&thermal, "Fans").map(|(id, _)| id).collect::<Vec<_>>(), ["/t#/Fans/1"]);
    }
}
