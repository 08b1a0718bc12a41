//! Reads the requested groups of metrics and events from one BMC.

use std::collections::BTreeSet;

use fault::FailureReason;
use monitoring_records::{HardwareEvent, Metric, MissedItem};

use crate::cipher::Cipher;
use crate::sdr::Sensor;
use crate::{Bmc, Error, Result, SdrCache, SelCursor, chassis, sdr, sel, sensor};

/// A group of metrics or events that can be requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// The readings and states of all sensors in the BMC's sensor data records.
    Sensors,
    /// The system's power consumption.
    Power,
    /// The power state, chassis faults and event log usage.
    System,
    /// Entries of the event log.
    Logs,
}

impl Group {
    /// Every metric group, with the name that selects it.
    pub const ALL: [(&str, Self); 4] =
        [("sensors", Self::Sensors), ("power", Self::Power), ("system", Self::System), ("logs", Self::Logs)];
}

/// The groups to read, and the state from the previous run.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// The groups of metrics and events to request from the BMC.
    pub groups: BTreeSet<Group>,
    /// The sensor data records from the previous run.
    pub sdr_cache: SdrCache,
    /// The last event log entry that was already reported.
    pub sel_cursor: SelCursor,
}

/// The data read from one BMC, and the state for the next run.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// The metrics, without target and time. Each has its own `id` label.
    pub metrics: Vec<Metric>,
    /// The new event log entries.
    pub events: Vec<HardwareEvent>,
    /// The sensors and groups that exist but could not be read.
    pub missed: Vec<MissedItem>,
    /// The error that ended the read early, if any.
    pub fatal_error: Option<Error>,
    /// The sensor data records, for the next run.
    pub sdr_cache: SdrCache,
    /// The last event log entry in this or an earlier report.
    pub sel_cursor: SelCursor,
}

impl Report {
    pub(crate) fn record_missed(&mut self, id: &str, error: &Error) {
        let FailureReason { code, message, .. } = &error.reason;
        self.missed.push(MissedItem { id: id.to_owned(), error: (*code).to_owned(), why: message.clone() });
    }

    /// Records a non-fatal error as a missed item, and returns a fatal one.
    fn tolerate(&mut self, id: &str, result: Result<()>) -> Result<()> {
        match result {
            Err(error) if !error.is_fatal => self.record_missed(id, &error),
            other => return other,
        }
        Ok(())
    }
}

/// Reads all requested groups. Errors are recorded in the report.
pub fn read(bmc: &mut Bmc, options: &ReadOptions) -> Report {
    let mut report = Report {
        sdr_cache: options.sdr_cache.clone(),
        sel_cursor: options.sel_cursor.clone(),
        ..Report::default()
    };
    report.sdr_cache.cipher = bmc.cipher().map_or(0, Cipher::id);
    report.fatal_error = read_groups(bmc, options, &mut report).err();
    report
}

fn read_groups(bmc: &mut Bmc, options: &ReadOptions, report: &mut Report) -> Result<()> {
    let is_requested = |group| options.groups.contains(&group);
    let mut collect_metrics = |report: &mut Report, id, read_metrics: fn(&mut Bmc) -> Result<Vec<Metric>>| {
        let read_result = read_metrics(bmc).map(|metrics| report.metrics.extend(metrics));
        report.tolerate(id, read_result)
    };
    if is_requested(Group::System) {
        collect_metrics(report, "chassis", chassis::read_status)?;
        collect_metrics(report, "event_log", sel::read_usage)?;
    }

    if is_requested(Group::Power) {
        collect_metrics(report, "dcmi", chassis::read_power)?;
    }

    let mut sensors = Vec::new();
    if is_requested(Group::Sensors) {
        sensors = list_sensors(bmc, report)?;
        sensor::read_all(bmc, &sensors, report)?;
    }

    if is_requested(Group::Logs) {
        let mut entries = Vec::new();
        let mut read_result = sel::read_entries(bmc, &mut report.sel_cursor, &mut entries);
        if sensors.is_empty() && !entries.is_empty() && read_result.is_ok() {
            // The sensor names are needed only for new entries, so the slow SDR read is otherwise skipped.
            read_result = list_sensors(bmc, report).map(|loaded| sensors = loaded);
        }
        report.events = entries.iter().map(|entry| sel::to_hardware_event(entry, &sensors)).collect();
        report.tolerate("event_log", read_result)?;
    }

    Ok(())
}

/// Lists the sensors, recording a non-fatal error that makes the list incomplete.
fn list_sensors(bmc: &mut Bmc, report: &mut Report) -> Result<Vec<Sensor>> {
    let (sensors, load_result) = match sdr::load_sensors(bmc, &mut report.sdr_cache) {
        Ok((sensors, error)) => (sensors, error.map_or(Ok(()), Err)),
        Err(error) => (Vec::new(), Err(error)),
    };
    report.tolerate("sensors", load_result)?;
    Ok(sensors)
}
