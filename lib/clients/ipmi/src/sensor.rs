//! What a sensor reads, as a metric.

use std::collections::BTreeSet;

use fault::FaultKind;
use ipmi_event::{lookup_state, sensor_type_name};
use monitoring_records::{Health, Metric, Thresholds};

use crate::bmc::{Bmc, SENSOR};
use crate::error::code;
use crate::sdr::Sensor;
use crate::unit::{Measure, measure};
use crate::{Error, Result, Told};

/// The bits of a reading that say what it is worth.
const SCANS: u8 = 0x40;
const UNAVAILABLE: u8 = 0x20;
/// The event type of sensors that compare with limits.
const THRESHOLD: u8 = 1;

/// Reads all sensors, and then their limits: should the time end, the values are there.
pub(crate) fn read(bmc: &mut Bmc, sensors: &[Sensor], told: &mut Told) -> Result<()> {
    let mut silent = BTreeSet::new();
    let mut limited = Vec::new();
    for sensor in sensors.iter().filter(|sensor| sensor.is_readable) {
        let reading = if silent.contains(&sensor.at.owner) {
            Err(Error::new("timeout", FaultKind::Unavailable, "its controller does not answer"))
        } else {
            reading(bmc, sensor)
        };
        match reading {
            Ok(metrics) => {
                if sensor.has_limits && metrics[0].value.is_some() {
                    limited.push((sensor, told.metrics.len()));
                }
                told.metrics.extend(metrics);
            }
            Err(error) if error.is_the_end => return Err(error),
            Err(error) => {
                if matches!(error.reason.code, "timeout" | "unreachable") && sensor.at.is_behind() {
                    silent.insert(sensor.at.owner);
                }
                told.miss(&sensor.id(), &error);
            }
        }
    }
    for (sensor, at) in limited {
        match bmc.ask_at(sensor.at, SENSOR, 0x27, &[sensor.number]) {
            Ok(answer) => told.metrics[at].limits = limits(sensor, &answer),
            Err(error) if error.is_the_end => return Err(error),
            Err(error) if error.reason.code == "unsupported" => {}
            Err(error) => told.miss(&format!("{} limits", sensor.id()), &error),
        }
    }
    Ok(())
}

/// A number, how the part is, or both.
fn reading(bmc: &mut Bmc, sensor: &Sensor) -> Result<Vec<Metric>> {
    let answer = match bmc.ask_at(sensor.at, SENSOR, 0x2d, &[sensor.number]) {
        Ok(answer) => answer,
        Err(error) if error.code == Some(code::NOT_PRESENT) => return Ok(vec![silent(sensor, "absent")]),
        // Some only report events; many cannot be read while the machine is off.
        Err(Error { code: Some(code::NOT_NOW | code::NOT_OF_THIS_SENSOR), .. }) => {
            return Ok(vec![silent(sensor, "unavailable")]);
        }
        Err(error) => return Err(error),
    };
    let [byte, about, states @ ..] = &answer[..] else {
        return Err(Error::protocol("no reading in its answer"));
    };
    if about & UNAVAILABLE != 0 {
        return Ok(vec![silent(sensor, "unavailable")]);
    }
    if about & SCANS == 0 {
        return Ok(vec![silent(sensor, "disabled")]);
    }
    let states = states.iter().take(2).rev().fold(0, |all, &byte| all << 8 | u16::from(byte)) & 0x7fff;
    let Some(mut factor) = sensor.factor else { return Ok(vec![part(sensor, states)]) };
    if factor.varies() {
        let answer = bmc.ask_at(sensor.at, SENSOR, 0x23, &[sensor.number, *byte])?;
        let bytes = answer.get(1..).and_then(<[u8]>::first_chunk);
        factor = factor.at(*bytes.ok_or_else(|| Error::protocol("no conversion factors in its answer"))?);
    }
    let measure = measure(sensor);
    let mut number = numbered(sensor, measure, factor.value(*byte).map(|value| measure.value(value)));
    number.state = Some("enabled".to_owned());
    if sensor.event_type == THRESHOLD {
        number.health = Some(compared(states));
        return Ok(vec![number]);
    }
    // A supply may tell its watts, and in the same breath that it lost its input.
    Ok(vec![number, part(sensor, states)])
}

/// One that has nothing to tell, and why.
fn silent(sensor: &Sensor, state: &str) -> Metric {
    let metric = match sensor.factor {
        Some(_) => numbered(sensor, measure(sensor), None),
        None => labelled(sensor, Metric::new("part_health", None, "", [])),
    };
    Metric { state: Some(state.to_owned()), ..metric }
}

fn numbered(sensor: &Sensor, measure: Measure, value: Option<f64>) -> Metric {
    labelled(sensor, Metric::new(measure.name, value, measure.unit, []))
}

fn labelled(sensor: &Sensor, mut metric: Metric) -> Metric {
    metric.labels.insert("id".into(), sensor.id());
    metric.labels.insert("name".into(), sensor.name.clone());
    if metric.name == "part_health" {
        metric.labels.insert("part".into(), sensor_type_name(sensor.kind).unwrap_or("unknown").to_owned());
    }
    metric
}

/// How bad it is that a value is beyond these limits: two bits are only a warning.
fn compared(beyond: u16) -> Health {
    const CAUTION: u16 = 0b00_1001;
    match beyond & 0x3f {
        0 => Health::Ok,
        limits if limits & !CAUTION == 0 => Health::Warning,
        _ => Health::Critical,
    }
}

/// How a part is, by the states it is in.
fn part(sensor: &Sensor, asserted: u16) -> Metric {
    let (health, state) = if sensor.event_type == THRESHOLD {
        (Some(compared(asserted)), "enabled".to_owned())
    } else {
        judged(sensor, asserted)
    };
    let metric = Metric::new("part_health", health.map(Health::value), "", []);
    labelled(sensor, Metric { health, state: Some(state), ..metric })
}

/// The words of all states, and the worst of them.
fn judged(sensor: &Sensor, asserted: u16) -> (Option<Health>, String) {
    let known = |number: &u8| lookup_state(sensor.kind, sensor.event_type, *number);
    let set = |bits: u16| (0..15_u8).filter(move |number| bits >> number & 1 != 0);
    let words: Vec<_> = set(asserted)
        .map(|number| known(&number).map_or_else(|| format!("state_{number}"), |state| state.name.to_owned()))
        .collect();
    let could_be_there =
        set(sensor.states).filter_map(|number| known(&number)).any(|state| state.name == "present");
    match &words[..] {
        // It could say that the part is there, and does not.
        [] if could_be_there => return (None, "absent".to_owned()),
        [word] if word == "absent" => return (None, "absent".to_owned()),
        [] if (0..15).any(|number| known(&number).is_some()) => {
            return (Some(Health::Ok), "enabled".to_owned());
        }
        // Whoever reads "enabled" expects a value with it.
        [] => return (None, "no_state".to_owned()),
        _ => {}
    }
    let all: Vec<_> = set(asserted).map(|number| known(&number)?.health).collect();
    let worst = all.iter().copied().flatten().max().unwrap_or(Health::Ok);
    // What nobody can judge is not fine; what is bad beside it is bad.
    ((worst > Health::Ok || !all.contains(&None)).then_some(worst), words.join(","))
}

/// The limits that a sensor has, by the mask before them.
fn limits(sensor: &Sensor, answer: &[u8]) -> Option<Thresholds> {
    let (&mask, bytes) = answer.split_first()?;
    let (factor, measure) = (sensor.factor.filter(|factor| !factor.varies())?, measure(sensor));
    let limit = |at: usize| {
        let byte = bytes.get(at).filter(|_| mask >> at & 1 != 0)?;
        factor.value(*byte).map(|value| measure.value(value))
    };
    // Some write 0 where they have no upper limit.
    let upper = |at| limit(at).filter(|&limit| limit != 0.0);
    let limits = Thresholds {
        lower_caution: limit(0),
        lower_critical: limit(1),
        lower_fatal: limit(2),
        upper_caution: upper(3),
        upper_critical: upper(4),
        upper_fatal: upper(5),
    };
    (limits != Thresholds::default()).then_some(limits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bmc::To;
    use crate::factor::Factor;

    fn sensor(kind: u8, event_type: u8, states: u16) -> Sensor {
        Sensor {
            at: To::ITSELF,
            number: 1,
            name: "S".into(),
            kind,
            event_type,
            states,
            factor: None,
            unit: [0xc0, 0, 0],
            has_limits: false,
            is_readable: true,
        }
    }

    #[test]
    fn the_worst_of_all_states_counts() {
        let supply = sensor(0x08, 0x6f, 0x0f);
        assert_eq!(judged(&supply, 0b1001), (Some(Health::Critical), "present,input_lost".into()));
        assert_eq!(judged(&supply, 0b0001), (Some(Health::Ok), "present".into()));
    }

    #[test]
    fn a_part_that_is_not_there_is_neither_well_nor_ill() {
        assert_eq!(judged(&sensor(0x08, 0x6f, 0x0f), 0), (None, "absent".into()));
        assert_eq!(judged(&sensor(0x25, 0x6f, 3), 0b10), (None, "absent".into()));
        assert_eq!(judged(&sensor(0x05, 0x6f, 1), 0), (Some(Health::Ok), "enabled".into()), "no intrusion");
    }

    #[test]
    fn states_that_only_the_maker_knows_are_not_fine() {
        assert_eq!(judged(&sensor(0xc0, 0x70, 3), 0b10), (None, "state_1".into()));
        assert_eq!(judged(&sensor(0xc0, 0x70, 3), 0), (None, "no_state".into()));
        assert_eq!(judged(&sensor(0x0d, 0x6f, 0x7fff), 0x4001).0, None, "a drive in a state of its maker's");
    }

    #[test]
    fn a_limit_that_is_not_there_is_none() {
        let mut sensor = sensor(0x04, THRESHOLD, 0);
        (sensor.factor, sensor.unit) = (Some(Factor::new(0, 0, [120, 0, 0, 0, 0, 0])), [0, 18, 0]);
        let limits = limits(&sensor, &[0b01_0010, 9, 3, 9, 9, 0, 9]).unwrap();
        assert_eq!(limits, Thresholds { lower_critical: Some(360.0), ..Thresholds::default() });
    }
}
