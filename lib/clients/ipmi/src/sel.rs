//! Reads the system event log (SEL): its usage and its new entries.

use std::collections::BTreeSet;

use crate::event::{SelEntry, SelRecord};
use data_encoding::HEXLOWER;
use monitoring_records::{HardwareEvent, Health, Metric};
use serde::{Deserialize, Serialize};

use crate::bmc::{Bmc, NETFN_STORAGE};
use crate::error::code;
use crate::sdr::Sensor;
use crate::unit::metric_unit;
use crate::{Error, Result};

/// The last SEL entry that was reported, as its raw bytes in hex. A record ID alone is not enough, because
/// IDs restart when the log is cleared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SelCursor(String);

/// Commands of [`NETFN_STORAGE`].
const GET_SEL_INFO: u8 = 0x40;
const GET_SEL_ENTRY: u8 = 0x43;

/// The "next record ID" of the last entry. In a request, it selects the last entry.
const LAST_RECORD_ID: [u8; 2] = [0xff; 2];
const FIRST_RECORD_ID: [u8; 2] = [0; 2];

/// Reads the SEL's usage. A full log silently drops new events.
pub(crate) fn read_usage(bmc: &mut Bmc) -> Result<Vec<Metric>> {
    let sel_info = match bmc.request(NETFN_STORAGE, GET_SEL_INFO, &[]) {
        Ok(sel_info) => sel_info,
        Err(error) if error.reason.code == "unsupported" => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let [_, n0, n1, f0, f1, ..] = sel_info[..] else {
        return Err(Error::protocol("no information about its event log"));
    };

    let has_overflowed = sel_info.get(13).is_some_and(|flags| flags & 0x80 != 0);
    let (health, state) = if has_overflowed { (Health::Warning, "full") } else { (Health::Ok, "enabled") };
    let labels = || [("id", "event_log".to_owned()), ("name", "Event log".to_owned())];
    let count_from_bytes = |low, high| Some(f64::from(u16::from_le_bytes([low, high])));
    let health_labels = labels().into_iter().chain([("part", "event_log".to_owned())]);

    Ok(vec![
        Metric::new("event_log_entries", count_from_bytes(n0, n1), "", labels()),
        Metric::new("event_log_free_bytes", count_from_bytes(f0, f1), "bytes", labels()),
        Metric {
            health: Some(health),
            state: Some(state.to_owned()),
            ..Metric::new("part_health", Some(health.value()), "", health_labels)
        },
    ])
}

/// Appends the entries after `cursor` and advances it. After an error, both reflect the entries read so far.
pub(crate) fn read_entries(bmc: &mut Bmc, cursor: &mut SelCursor, entries: &mut Vec<SelEntry>) -> Result<()> {
    let last_reported = decode_cursor(cursor);
    let mut record_id = FIRST_RECORD_ID;
    if let Some(last_reported) = last_reported
        && let Some((next_id, stored)) = get_entry(bmc, [last_reported[0], last_reported[1]])?
        && stored == last_reported
    {
        record_id = next_id;
    }

    let mut visited_ids = BTreeSet::new();
    let mut previous_entry = None;
    while record_id != LAST_RECORD_ID {
        if !visited_ids.insert(record_id) {
            return Err(Error::protocol("its event log repeats itself"));
        }

        let Some((next_id, bytes)) = get_entry(bmc, record_id)? else { break };
        if last_reported == Some(bytes) {
            // Some BMCs briefly fail to return an entry. It still exists, so the entries before it were
            // already reported.
            entries.clear();
        } else if previous_entry != Some(bytes) {
            // Some BMCs return their first entry twice.
            entries.push(SelEntry::parse(&bytes));
        }

        *cursor = SelCursor(HEXLOWER.encode(&bytes));
        record_id = next_id;
        previous_entry = Some(bytes);
    }

    Ok(())
}

fn decode_cursor(cursor: &SelCursor) -> Option<[u8; 16]> {
    HEXLOWER.decode(cursor.0.as_bytes()).ok()?.try_into().ok()
}

/// Returns the next record ID and the entry with this ID, or `None` if there is no such entry.
fn get_entry(bmc: &mut Bmc, id: [u8; 2]) -> Result<Option<([u8; 2], [u8; 16])>> {
    // No reservation, the record ID, the offset 0, and 0xff for the whole entry.
    let response = match bmc.request(NETFN_STORAGE, GET_SEL_ENTRY, &[0, 0, id[0], id[1], 0, 0xff]) {
        Ok(response) => response,
        Err(error) if error.completion_code == Some(code::NOT_PRESENT) => return Ok(None),
        Err(error) => return Err(error),
    };
    let next_id_and_entry =
        response.split_first_chunk().and_then(|(next, entry)| Some((*next, *entry.first_chunk()?)));
    next_id_and_entry.map(Some).ok_or_else(|| Error::protocol("it truncated an entry of its event log"))
}

/// Converts an entry to a record, adding its sensor's name and the reading that triggered it.
pub(crate) fn to_hardware_event(entry: &SelEntry, sensors: &[Sensor]) -> HardwareEvent {
    let mut record = entry.hardware_event();
    let SelRecord::Sensor { event, source, data } = &entry.record else { return record };
    let is_source = |sensor: &&Sensor| {
        (sensor.owner.address, sensor.owner.lun, sensor.number) == (source.owner, source.lun, source.number)
    };
    let Some(sensor) = sensors.iter().find(is_source) else { return record };
    record.part = Some(sensor.name.clone()).filter(|name| !name.is_empty()).or(record.part);

    // In a threshold event (type 1), the upper bits of the first data byte say whether reading and threshold follow.
    if let (1, Some(conversion)) =
        (event.event_type, sensor.conversion.filter(|conversion| !conversion.is_non_linear()))
    {
        let unit = metric_unit(sensor);
        let convert_reading = |byte| conversion.convert(byte).map(|value| unit.convert(value));
        if let Some(reading) = convert_reading(data[1])
            && data[0] >> 6 == 1
        {
            record.message += &format!(", at {reading} {}", unit.unit);
        }

        if let Some(limit) = convert_reading(data[2])
            && data[0] >> 4 & 3 == 1
        {
            record.message += &format!(", limit {limit}");
        }
    }

    record
}
