//! The machine as a whole: whether it is on, what it takes, and what it knows to be broken.

use monitoring_records::{Health, Metric};

use crate::bmc::{Bmc, CHASSIS, EXTENSION};
use crate::error::code;
use crate::{Error, Result};

/// What the status has as bits (table 28-3): where, which, and what it means.
const FAULTS: [(usize, u8, &str, Health); 7] = [
    (0, 0x02, "power_overload", Health::Critical),
    (0, 0x08, "power_fault", Health::Critical),
    (0, 0x10, "power_control_fault", Health::Critical),
    (2, 0x01, "chassis_intrusion", Health::Warning),
    (2, 0x04, "drive_fault", Health::Critical),
    (2, 0x08, "cooling_fault", Health::Critical),
    (0, 0x04, "interlock", Health::Warning),
];
/// The group of DCMI, which every question and answer repeats.
const DCMI: u8 = 0xdc;

/// Whether the machine is on, and how it is.
pub(crate) fn status(bmc: &mut Bmc) -> Result<Vec<Metric>> {
    let status = bmc.ask(CHASSIS, 0x01, &[])?;
    let [power, _, _, ..] = status[..] else { return Err(Error::protocol("no status in its answer")) };
    let faults = FAULTS.iter().filter(|(at, bit, ..)| status[*at] & bit != 0);
    let health = faults.clone().map(|fault| fault.3).max().unwrap_or(Health::Ok);
    let words: Vec<_> = faults.map(|fault| fault.2).collect();
    let state = if words.is_empty() { "enabled".to_owned() } else { words.join(",") };
    let on = f64::from(power & 1);
    Ok(vec![
        Metric::new("power_on", Some(on), "", labels("chassis", "Chassis")),
        Metric {
            health: Some(health),
            state: Some(state),
            ..Metric::new(
                "part_health",
                Some(health.value()),
                "",
                labels("chassis", "Chassis").into_iter().chain([("part", "chassis".to_owned())]),
            )
        },
    ])
}

/// The power the whole machine takes, if the controller has DCMI.
pub(crate) fn power(bmc: &mut Bmc) -> Result<Vec<Metric>> {
    // Who has it tells everybody what it can; some refuse what they do not know as forbidden.
    match bmc.ask(EXTENSION, 0x01, &[DCMI, 0x01]) {
        Err(error) if error.code.is_some_and(|code| code != code::BUSY) => return Ok(Vec::new()),
        can => can?,
    };
    // The mode of now, not that of an average.
    let answer = match bmc.ask(EXTENSION, 0x02, &[DCMI, 0x01, 0x00, 0x00]) {
        Err(error) if error.reason.code == "unsupported" => return Ok(Vec::new()),
        answer => answer?,
    };
    let (Some(&DCMI), Some(&[low, high]), Some(state)) =
        (answer.first(), answer.get(1..3).and_then(<[u8]>::first_chunk), answer.get(17))
    else {
        return Err(Error::protocol("no power reading in its answer"));
    };
    let is_active = state & 0x40 != 0;
    let watts = f64::from(u16::from_le_bytes([low, high]));
    let metric =
        Metric::new("power_watts", is_active.then_some(watts), "watts", labels("dcmi", "System power"));
    Ok(vec![Metric { state: Some(if is_active { "enabled" } else { "disabled" }.to_owned()), ..metric }])
}

fn labels(id: &str, name: &str) -> [(&'static str, String); 2] {
    [("id", id.to_owned()), ("name", name.to_owned())]
}
