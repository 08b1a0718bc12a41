//! Reads sensors and converts their readings to metrics.

use std::collections::BTreeSet;

use crate::event::{lookup_state, sensor_type_name};
use fault::FaultKind;
use monitoring_records::{Health, Metric, Thresholds};

use crate::bmc::{Bmc, NETFN_SENSOR};
use crate::error::code;
use crate::sdr::Sensor;
use crate::unit::{MetricUnit, metric_unit};
use crate::{Error, Report, Result};

/// Commands of [`NETFN_SENSOR`].
const GET_SENSOR_READING_FACTORS: u8 = 0x23;
const GET_SENSOR_THRESHOLDS: u8 = 0x27;
const GET_SENSOR_READING: u8 = 0x2d;

/// The validity flags of a Get Sensor Reading response.
const SCANNING_ENABLED: u8 = 0x40;
const READING_UNAVAILABLE: u8 = 0x20;
/// The event/reading type of threshold sensors.
const THRESHOLD_EVENT_TYPE: u8 = 1;

/// Reads all sensors, and only then their thresholds, so that the readings are complete if time runs out.
pub(crate) fn read_all(bmc: &mut Bmc, sensors: &[Sensor], report: &mut Report) -> Result<()> {
    let mut unresponsive_owners = BTreeSet::new();
    let mut threshold_sensors = Vec::new();
    for sensor in sensors.iter().filter(|sensor| sensor.is_readable) {
        let reading = if unresponsive_owners.contains(&sensor.owner.address) {
            Err(Error::new("timeout", FaultKind::Unavailable, "its controller does not answer"))
        } else {
            read_sensor(bmc, sensor)
        };
        match reading {
            Ok(metrics) => {
                if sensor.has_thresholds && metrics[0].value.is_some() {
                    threshold_sensors.push((sensor, report.metrics.len()));
                }
                report.metrics.extend(metrics);
            }
            Err(error) if error.is_fatal => return Err(error),
            Err(error) => {
                if matches!(error.reason.code, "timeout" | "unreachable") && sensor.owner.is_bridged() {
                    unresponsive_owners.insert(sensor.owner.address);
                }
                report.record_missed(&sensor.id(), &error);
            }
        }
    }

    for (sensor, index) in threshold_sensors {
        match bmc.request_to(sensor.owner, NETFN_SENSOR, GET_SENSOR_THRESHOLDS, &[sensor.number]) {
            Ok(response) => report.metrics[index].limits = parse_thresholds(sensor, &response),
            Err(error) if error.is_fatal => return Err(error),
            Err(error) if error.reason.code == "unsupported" => {}
            Err(error) => report.record_missed(&format!("{} limits", sensor.id()), &error),
        }
    }
    Ok(())
}

/// Reads one sensor and returns its value, its component health, or both.
fn read_sensor(bmc: &mut Bmc, sensor: &Sensor) -> Result<Vec<Metric>> {
    let response = match bmc.request_to(sensor.owner, NETFN_SENSOR, GET_SENSOR_READING, &[sensor.number]) {
        Ok(response) => response,
        Err(error) if error.completion_code == Some(code::NOT_PRESENT) => {
            return Ok(vec![empty_metric(sensor, "absent")]);
        }
        // Some sensors only generate events, and many cannot be read while the host is powered off.
        Err(Error {
            completion_code: Some(code::UNSUPPORTED_IN_STATE | code::ILLEGAL_FOR_SENSOR), ..
        }) => {
            return Ok(vec![empty_metric(sensor, "unavailable")]);
        }
        Err(error) => return Err(error),
    };

    let [raw_reading, flags, states @ ..] = &response[..] else {
        return Err(Error::protocol("no reading in its answer"));
    };
    if flags & READING_UNAVAILABLE != 0 {
        return Ok(vec![empty_metric(sensor, "unavailable")]);
    }
    if flags & SCANNING_ENABLED == 0 {
        return Ok(vec![empty_metric(sensor, "disabled")]);
    }

    // Up to two bytes follow, the low one first, with a bit for each of 15 states.
    let states = states.iter().take(2).rev().fold(0, |mask, &byte| mask << 8 | u16::from(byte)) & 0x7fff;
    let Some(mut conversion) = sensor.conversion else { return Ok(vec![health_metric(sensor, states)]) };
    if conversion.is_non_linear() {
        let response = bmc.request_to(
            sensor.owner,
            NETFN_SENSOR,
            GET_SENSOR_READING_FACTORS,
            &[sensor.number, *raw_reading],
        )?;
        let factor_bytes = response.get(1..).and_then(<[u8]>::first_chunk);
        conversion = conversion.with_factors(
            *factor_bytes.ok_or_else(|| Error::protocol("no conversion factors in its answer"))?,
        );
    }

    let unit = metric_unit(sensor);
    let mut metric =
        value_metric(sensor, unit, conversion.convert(*raw_reading).map(|value| unit.convert(value)));
    metric.state = Some("enabled".to_owned());
    if sensor.event_type == THRESHOLD_EVENT_TYPE {
        metric.health = Some(threshold_health(states));
        return Ok(vec![metric]);
    }

    // A power supply may report both its wattage and a state such as lost input.
    Ok(vec![metric, health_metric(sensor, states)])
}

/// Returns a metric without a value, whose `state` gives the reason.
fn empty_metric(sensor: &Sensor, state: &str) -> Metric {
    let metric = match sensor.conversion {
        Some(_) => value_metric(sensor, metric_unit(sensor), None),
        None => with_labels(sensor, Metric::new("part_health", None, "", [])),
    };
    Metric { state: Some(state.to_owned()), ..metric }
}

fn value_metric(sensor: &Sensor, unit: MetricUnit, value: Option<f64>) -> Metric {
    with_labels(sensor, Metric::new(unit.name, value, unit.unit, []))
}

fn with_labels(sensor: &Sensor, mut metric: Metric) -> Metric {
    metric.labels.insert("id".into(), sensor.id());
    metric.labels.insert("name".into(), sensor.name.clone());
    if metric.name == "part_health" {
        metric
            .labels
            .insert("part".into(), sensor_type_name(sensor.sensor_type).unwrap_or("unknown").to_owned());
    }
    metric
}

/// Maps threshold status bits to a health. The two non-critical thresholds give only a warning.
fn threshold_health(status_bits: u16) -> Health {
    const NON_CRITICAL: u16 = 0b00_1001;
    match status_bits & 0x3f {
        0 => Health::Ok,
        crossed if crossed & !NON_CRITICAL == 0 => Health::Warning,
        _ => Health::Critical,
    }
}

/// Returns the `part_health` metric for a sensor's asserted states.
fn health_metric(sensor: &Sensor, asserted: u16) -> Metric {
    let (health, state) = if sensor.event_type == THRESHOLD_EVENT_TYPE {
        (Some(threshold_health(asserted)), "enabled".to_owned())
    } else {
        discrete_health(sensor, asserted)
    };
    let metric = Metric::new("part_health", health.map(Health::value), "", []);
    with_labels(sensor, Metric { health, state: Some(state), ..metric })
}

/// Returns the worst health of the asserted states of a discrete sensor, and their comma-separated names.
fn discrete_health(sensor: &Sensor, asserted: u16) -> (Option<Health>, String) {
    let lookup = |number: &u8| lookup_state(sensor.sensor_type, sensor.event_type, *number);
    let set_bits = |bits: u16| (0..15_u8).filter(move |number| bits >> number & 1 != 0);
    let state_names: Vec<_> = set_bits(asserted)
        .map(|number| {
            lookup(&number).map_or_else(|| format!("state_{number}"), |state| state.name.to_owned())
        })
        .collect();

    let reports_presence =
        set_bits(sensor.state_mask).filter_map(|number| lookup(&number)).any(|state| state.name == "present");
    match &state_names[..] {
        // The sensor can report "present" and does not.
        [] if reports_presence => return (None, "absent".to_owned()),
        [name] if name == "absent" => return (None, "absent".to_owned()),
        [] if (0..15).any(|number| lookup(&number).is_some()) => {
            return (Some(Health::Ok), "enabled".to_owned());
        }
        // "enabled" would suggest that the metric has a value.
        [] => return (None, "no_state".to_owned()),
        _ => {}
    }

    let healths: Vec<_> = set_bits(asserted).map(|number| lookup(&number)?.health).collect();
    let worst_health = healths.iter().copied().flatten().max().unwrap_or(Health::Ok);

    // An unknown state makes the health unknown, unless another state is already bad.
    ((worst_health > Health::Ok || !healths.contains(&None)).then_some(worst_health), state_names.join(","))
}

/// Parses a Get Sensor Thresholds response, whose first byte is the mask of readable thresholds.
fn parse_thresholds(sensor: &Sensor, response: &[u8]) -> Option<Thresholds> {
    let (&mask, bytes) = response.split_first()?;
    let conversion = sensor.conversion.filter(|conversion| !conversion.is_non_linear())?;
    let unit = metric_unit(sensor);
    let threshold_at = |index: usize| {
        let byte = bytes.get(index).filter(|_| mask >> index & 1 != 0)?;
        conversion.convert(*byte).map(|value| unit.convert(value))
    };
    // The response has the lower thresholds from the highest down.
    Thresholds::from_device(unit.name, [2, 1, 0, 3, 4, 5].map(threshold_at))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bmc::Destination;
    use crate::conversion::Conversion;

    fn sensor(sensor_type: u8, event_type: u8, state_mask: u16) -> Sensor {
        Sensor {
            owner: Destination::BMC,
            number: 1,
            name: "S".into(),
            sensor_type,
            event_type,
            state_mask,
            conversion: None,
            unit: [0xc0, 0, 0],
            has_thresholds: false,
            is_readable: true,
        }
    }

    #[test]
    fn worst_state_determines_health() {
        let power_supply = sensor(0x08, 0x6f, 0x0f);
        assert_eq!(
            discrete_health(&power_supply, 0b1001),
            (Some(Health::Critical), "present,input_lost".into())
        );
        assert_eq!(discrete_health(&power_supply, 0b0001), (Some(Health::Ok), "present".into()));
    }

    #[test]
    fn absent_component_has_no_health() {
        assert_eq!(discrete_health(&sensor(0x08, 0x6f, 0x0f), 0), (None, "absent".into()));
        assert_eq!(discrete_health(&sensor(0x25, 0x6f, 3), 0b10), (None, "absent".into()));
        assert_eq!(
            discrete_health(&sensor(0x05, 0x6f, 1), 0),
            (Some(Health::Ok), "enabled".into()),
            "no intrusion"
        );
    }

    #[test]
    fn oem_states_have_unknown_health() {
        assert_eq!(discrete_health(&sensor(0xc0, 0x70, 3), 0b10), (None, "state_1".into()));
        assert_eq!(discrete_health(&sensor(0xc0, 0x70, 3), 0), (None, "no_state".into()));
        assert_eq!(discrete_health(&sensor(0x0d, 0x6f, 0x7fff), 0x4001).0, None, "a drive in an OEM state");
    }

    #[test]
    fn omits_unreadable_and_zero_upper_thresholds() {
        let mut sensor = sensor(0x04, THRESHOLD_EVENT_TYPE, 0);
        sensor.conversion = Some(Conversion::new(0, 0, [120, 0, 0, 0, 0, 0]));
        sensor.unit = [0, 18, 0];
        let limits = parse_thresholds(&sensor, &[0b01_0010, 9, 3, 9, 9, 0, 9]).unwrap();
        assert_eq!(limits, Thresholds { lower_critical: Some(360.0), ..Thresholds::default() });
    }
}
