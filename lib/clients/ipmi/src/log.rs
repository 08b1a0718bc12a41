//! The event log (SEL): how full it is, and what it says that is new.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use ipmi_event::{SelEntry, SelRecord};
use monitoring_records::{HardwareEvent, Health, Metric};
use serde::{Deserialize, Serialize};

use crate::bmc::{Bmc, STORAGE};
use crate::error::code;
use crate::sdr::Sensor;
use crate::unit::measure;
use crate::{Error, Result};

/// The entry of a log that was told last, as it stood there. Ids count anew once a log was cleared, so
/// they alone are no place.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Place(String);

/// Follows the last entry; also asks for it.
const LAST: [u8; 2] = [0xff; 2];
const FIRST: [u8; 2] = [0; 2];

/// How full the log is. A full one drops what happens next, and nobody hears of it.
pub(crate) fn fill(bmc: &mut Bmc) -> Result<Vec<Metric>> {
    let about = match bmc.ask(STORAGE, 0x40, &[]) {
        Ok(about) => about,
        Err(error) if error.reason.code == "unsupported" => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let [_, n0, n1, f0, f1, ..] = about[..] else {
        return Err(Error::protocol("no information about its event log"));
    };
    let has_dropped = about.get(13).is_some_and(|supports| supports & 0x80 != 0);
    let (health, state) = if has_dropped { (Health::Warning, "full") } else { (Health::Ok, "enabled") };
    let labels = || [("id", "event_log".to_owned()), ("name", "Event log".to_owned())];
    let number = |low, high| Some(f64::from(u16::from_le_bytes([low, high])));
    let part = labels().into_iter().chain([("part", "event_log".to_owned())]);
    Ok(vec![
        Metric::new("event_log_entries", number(n0, n1), "", labels()),
        Metric::new("event_log_free_bytes", number(f0, f1), "bytes", labels()),
        Metric {
            health: Some(health),
            state: Some(state.to_owned()),
            ..Metric::new("part_health", Some(health.value()), "", part)
        },
    ])
}

/// The entries that follow the place, which moves on behind them; those before an error too.
pub(crate) fn read(bmc: &mut Bmc, place: &mut Place, entries: &mut Vec<SelEntry>) -> Result<()> {
    let last = known(place);
    let mut next = FIRST;
    if let Some(last) = last
        && let Some((follows, found)) = entry(bmc, [last[0], last[1]])?
        && found == last
    {
        next = follows;
    }
    let (mut seen, mut before) = (BTreeSet::new(), None);
    while next != LAST {
        if !seen.insert(next) {
            return Err(Error::protocol("its event log repeats itself"));
        }
        let Some((follows, bytes)) = entry(bmc, next)? else { break };
        if last == Some(bytes) {
            // Some lose an entry for a moment. It is there: what stands before it was told.
            entries.clear();
        } else if before != Some(bytes) {
            // Some tell their first entry twice.
            entries.push(SelEntry::parse(&bytes));
        }
        *place = Place(HEXLOWER.encode(&bytes));
        (next, before) = (follows, Some(bytes));
    }
    Ok(())
}

fn known(place: &Place) -> Option<[u8; 16]> {
    HEXLOWER.decode(place.0.as_bytes()).ok()?.try_into().ok()
}

/// An entry, and the id of the next; `None` if there is none with this id.
fn entry(bmc: &mut Bmc, id: [u8; 2]) -> Result<Option<([u8; 2], [u8; 16])>> {
    let answer = match bmc.ask(STORAGE, 0x43, &[0, 0, id[0], id[1], 0, 0xff]) {
        Ok(answer) => answer,
        Err(error) if error.code == Some(code::NOT_PRESENT) => return Ok(None),
        Err(error) => return Err(error),
    };
    let whole = answer.split_first_chunk().and_then(|(next, entry)| Some((*next, *entry.first_chunk()?)));
    whole.map(Some).ok_or_else(|| Error::protocol("it truncated an entry of its event log"))
}

/// An entry with the name of its sensor, and what that read.
pub(crate) fn event(entry: &SelEntry, sensors: &[Sensor]) -> HardwareEvent {
    let mut told = entry.hardware_event();
    let SelRecord::Sensor { event, source, data } = &entry.record else { return told };
    let is_it = |sensor: &&Sensor| {
        (sensor.at.owner, sensor.at.unit, sensor.number) == (source.owner, source.lun, source.number)
    };
    let Some(sensor) = sensors.iter().find(is_it) else { return told };
    told.part = Some(sensor.name.clone()).filter(|name| !name.is_empty()).or(told.part);
    // The upper bits say whether the reading and the limit follow.
    if let (1, Some(factor)) = (event.event_type, sensor.factor.filter(|factor| !factor.varies())) {
        let measure = measure(sensor);
        let value = |byte| factor.value(byte).map(|value| measure.value(value));
        if let Some(value) = value(data[1]).filter(|_| data[0] >> 6 == 1) {
            told.message += &format!(", at {value} {}", measure.unit);
        }
        if let Some(limit) = value(data[2]).filter(|_| data[0] >> 4 & 3 == 1) {
            told.message += &format!(", limit {limit}");
        }
    }
    told
}
