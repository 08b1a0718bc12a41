//! Reads the chassis power state and faults, and the DCMI power consumption, and switches the power.

use monitoring_records::{Health, Metric};

use crate::bmc::{Bmc, NETFN_CHASSIS, NETFN_GROUP_EXTENSION};
use crate::error::code;
use crate::{Error, Result};

/// The fault bits of Get Chassis Status (table 28-3): byte index, mask, state name and severity.
const CHASSIS_FAULTS: [(usize, u8, &str, Health); 7] = [
    (0, 0x02, "power_overload", Health::Critical),
    (0, 0x08, "power_fault", Health::Critical),
    (0, 0x10, "power_control_fault", Health::Critical),
    (2, 0x01, "chassis_intrusion", Health::Warning),
    (2, 0x04, "drive_fault", Health::Critical),
    (2, 0x08, "cooling_fault", Health::Critical),
    (0, 0x04, "interlock", Health::Warning),
];
/// The DCMI group extension ID, which starts every DCMI request and response.
const DCMI_GROUP_ID: u8 = 0xdc;

impl Bmc<'_> {
    /// Returns whether the machine is switched on.
    ///
    /// # Errors
    /// Fails if the BMC does not say.
    pub fn is_power_on(&mut self) -> Result<bool> {
        let status = self.request(NETFN_CHASSIS, 0x01, &[])?;
        status.first().map(|power| power & 1 == 1).ok_or_else(|| Error::protocol("no status in its answer"))
    }

    /// Switches the machine on, or off without a shutdown. It needs the privilege of an operator.
    ///
    /// # Errors
    /// Fails if the BMC refuses.
    pub fn set_power(&mut self, is_on: bool) -> Result<()> {
        self.request(NETFN_CHASSIS, 0x02, &[is_on.into()]).map(drop)
    }

    /// Returns the bytes of Get System GUID. Vendors differ in their order.
    ///
    /// # Errors
    /// Fails if the BMC does not say.
    pub fn system_guid(&mut self) -> Result<[u8; 16]> {
        self.request(crate::bmc::NETFN_APP, 0x37, &[])?
            .first_chunk()
            .copied()
            .ok_or_else(|| Error::protocol("no GUID in its answer"))
    }
}

/// Reads the power state and the chassis health.
pub(crate) fn read_status(bmc: &mut Bmc) -> Result<Vec<Metric>> {
    let status = bmc.request(NETFN_CHASSIS, 0x01, &[])?;
    let [power, _, _, ..] = status[..] else { return Err(Error::protocol("no status in its answer")) };
    let faults = CHASSIS_FAULTS.iter().filter(|(index, bit, ..)| status[*index] & bit != 0);
    let health = faults.clone().map(|fault| fault.3).max().unwrap_or(Health::Ok);
    let fault_names: Vec<_> = faults.map(|fault| fault.2).collect();
    let state = if fault_names.is_empty() { "enabled".to_owned() } else { fault_names.join(",") };
    let power_on = f64::from(power & 1);

    Ok(vec![
        Metric::new("power_on", Some(power_on), "", labels("chassis", "Chassis")),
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

/// Reads the system's power consumption, if the BMC supports DCMI.
pub(crate) fn read_power(bmc: &mut Bmc) -> Result<Vec<Metric>> {
    // Get DCMI Capabilities needs no privilege, so even "forbidden" means that DCMI is unsupported.
    match bmc.request(NETFN_GROUP_EXTENSION, 0x01, &[DCMI_GROUP_ID, 0x01]) {
        Err(error) if error.completion_code.is_some_and(|code| code != code::BUSY) => return Ok(Vec::new()),
        capabilities => capabilities?,
    };

    // Request the current reading, not a rolling average.
    let response = match bmc.request(NETFN_GROUP_EXTENSION, 0x02, &[DCMI_GROUP_ID, 0x01, 0x00, 0x00]) {
        Err(error) if error.reason.code == "unsupported" => return Ok(Vec::new()),
        response => response?,
    };
    let (Some(&DCMI_GROUP_ID), Some(&[low, high]), Some(state)) =
        (response.first(), response.get(1..3).and_then(<[u8]>::first_chunk), response.get(17))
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
