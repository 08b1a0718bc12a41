//! Everything that is wanted of one controller.

use std::collections::BTreeSet;

use fault::FailureReason;
use monitoring_records::{HardwareEvent, Metric, MissedItem};

use crate::cipher::Cipher;
use crate::sdr::Sensor;
use crate::{Bmc, Error, Known, Place, Result, chassis, log, sdr, sensor};

/// What can be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// What sensors measure, and the states they are in.
    Sensors,
    /// The power the whole machine takes.
    Power,
    /// Whether the machine is on, what it knows to be broken, and how full its log is.
    System,
    /// Entries of the event log.
    Logs,
}

impl Group {
    /// All there are, by name.
    pub const ALL: [(&str, Self); 4] =
        [("sensors", Self::Sensors), ("power", Self::Power), ("system", Self::System), ("logs", Self::Logs)];
}

/// What is wanted, and what is known already.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// What is asked for.
    pub groups: BTreeSet<Group>,
    /// The list of sensors, as the last run left it.
    pub known: Known,
    /// How far the log was told.
    pub place: Place,
}

/// What a controller told.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// Its numbers, their target and time not filled in; each has a label `id` of its own.
    pub metrics: Vec<Metric>,
    /// New entries of its log.
    pub events: Vec<HardwareEvent>,
    /// What it has, but did not tell.
    pub missed: Vec<MissedItem>,
    /// Why it told no more; `None` if it told all.
    pub end: Option<Error>,
    /// The list of sensors, for the next time.
    pub known: Known,
    /// How far the log is told now.
    pub place: Place,
}

impl Told {
    pub(crate) fn miss(&mut self, id: &str, error: &Error) {
        let FailureReason { code, message, .. } = &error.reason;
        self.missed.push(MissedItem { id: id.to_owned(), error: (*code).to_owned(), why: message.clone() });
    }

    /// Notes why a part is missing, unless nothing else would be answered either.
    fn pass(&mut self, id: &str, result: Result<()>) -> Result<()> {
        match result {
            Err(error) if !error.is_the_end => self.miss(id, &error),
            other => return other,
        }
        Ok(())
    }
}

/// Asks for everything that is wanted.
pub fn read(bmc: &mut Bmc, wanted: &Wanted) -> Told {
    let mut told = Told { known: wanted.known.clone(), place: wanted.place.clone(), ..Told::default() };
    told.known.cipher = bmc.cipher().map_or(0, Cipher::number);
    told.end = all(bmc, wanted, &mut told).err();
    told
}

fn all(bmc: &mut Bmc, wanted: &Wanted, told: &mut Told) -> Result<()> {
    let wants = |group| wanted.groups.contains(&group);
    let mut several = |told: &mut Told, id, ask: fn(&mut Bmc) -> Result<Vec<Metric>>| {
        let found = ask(bmc).map(|metrics| told.metrics.extend(metrics));
        told.pass(id, found)
    };
    if wants(Group::System) {
        several(told, "chassis", chassis::status)?;
        several(told, "event_log", log::fill)?;
    }
    if wants(Group::Power) {
        several(told, "dcmi", chassis::power)?;
    }
    let mut sensors = Vec::new();
    if wants(Group::Sensors) {
        sensors = listed(bmc, told)?;
        sensor::read(bmc, &sensors, told)?;
    }
    if wants(Group::Logs) {
        let mut entries = Vec::new();
        let mut end = log::read(bmc, &mut told.place, &mut entries);
        if sensors.is_empty() && !entries.is_empty() && end.is_ok() {
            // Nobody waits for the names of sensors of which the log has nothing new.
            end = listed(bmc, told).map(|found| sensors = found);
        }
        told.events = entries.iter().map(|entry| log::event(entry, &sensors)).collect();
        told.pass("event_log", end)?;
    }
    Ok(())
}

/// The sensors there are; what keeps us from some is noted.
fn listed(bmc: &mut Bmc, told: &mut Told) -> Result<Vec<Sensor>> {
    let (sensors, end) = match sdr::sensors(bmc, &mut told.known) {
        Ok((sensors, end)) => (sensors, end.map_or(Ok(()), Err)),
        Err(error) => (Vec::new(), Err(error)),
    };
    told.pass("sensors", end)?;
    Ok(sensors)
}
