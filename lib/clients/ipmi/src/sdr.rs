//! Reads and parses the sensor data records (SDR).
//!
//! See chapters 33, 35 and 43 of the IPMI 2.0 specification. Some BMCs cannot return a record in one
//! response, and all cancel a reader's reservation when another client reserves. Records are therefore read
//! in chunks if necessary, and read again after a lost reservation.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use fault::FaultKind;
use serde::{Deserialize, Serialize};

use crate::bmc::{Bmc, Destination, NETFN_APP, NETFN_SENSOR, NETFN_STORAGE};
use crate::cipher::Cipher;
use crate::conversion::Conversion;
use crate::error::code;
use crate::wire::BMC_ADDRESS;
use crate::{Error, Result};

/// The sensor data records and cipher suite of a BMC, cached between runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SdrCache {
    /// The responses to Get Device ID and to the SDR info command, in hex. A change invalidates the cache.
    key: String,
    /// The raw sensor records, in hex.
    records: Vec<String>,
    /// The ID of the cipher suite that the BMC accepted.
    pub(crate) cipher: u8,
}

impl SdrCache {
    /// Returns the cipher suite that the BMC accepted.
    pub fn cipher(&self) -> Option<Cipher> {
        Cipher::from_id(self.cipher)
    }
}

#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_field_names, reason = "the IPMI specification names the field sensor type")]
pub(crate) struct Sensor {
    pub(crate) owner: Destination,
    pub(crate) number: u8,
    pub(crate) name: String,
    /// The sensor type code, such as temperature or fan.
    pub(crate) sensor_type: u8,
    /// The event/reading type code; 1 for a threshold sensor.
    pub(crate) event_type: u8,
    /// The mask of the states that the sensor can report.
    pub(crate) state_mask: u16,
    /// The conversion for raw readings; `None` if the sensor has no analog reading.
    pub(crate) conversion: Option<Conversion>,
    /// The three sensor unit bytes of the record.
    pub(crate) unit: [u8; 3],
    pub(crate) has_thresholds: bool,
    /// Whether the sensor can be read, as opposed to only generating events.
    pub(crate) is_readable: bool,
}

/// The commands for one source of records. Most BMCs have an SDR repository; some have only device SDRs for
/// their own sensors.
struct SdrCommands {
    netfn: u8,
    info: u8,
    reserve: u8,
    get: u8,
}

const SDR_REPOSITORY: SdrCommands =
    SdrCommands { netfn: NETFN_STORAGE, info: 0x20, reserve: 0x22, get: 0x23 };
const DEVICE_SDRS: SdrCommands = SdrCommands { netfn: NETFN_SENSOR, info: 0x20, reserve: 0x22, get: 0x21 };

/// The read sizes to try in order: the whole record, a size that fits any response, then smaller ones.
const CHUNK_SIZES: [u8; 4] = [0xff, 32, 16, 8];
/// The limit on reservations per read, since other clients can cancel them repeatedly.
const MAX_RESERVATIONS: u32 = 20;
const SDR_HEADER_BYTES: usize = 5;
const GET_DEVICE_ID: u8 = 0x01;

/// The types of the records that describe sensors. Only a full record has conversion factors.
const FULL_RECORD: u8 = 1;
const COMPACT_RECORD: u8 = 2;
const EVENT_ONLY_RECORD: u8 = 3;

/// Returns all sensors, from the cache if it is still valid, and the error that made the list incomplete, if
/// any.
pub(crate) fn load_sensors(bmc: &mut Bmc, cache: &mut SdrCache) -> Result<(Vec<Sensor>, Option<Error>)> {
    let device_id = bmc.request(NETFN_APP, GET_DEVICE_ID, &[])?;
    let (commands, sdr_info) = match bmc.request(SDR_REPOSITORY.netfn, SDR_REPOSITORY.info, &[]) {
        Err(error) if error.completion_code == Some(code::INVALID_COMMAND) => {
            (DEVICE_SDRS, bmc.request(DEVICE_SDRS.netfn, DEVICE_SDRS.info, &[])?)
        }
        sdr_info => (SDR_REPOSITORY, sdr_info?),
    };
    let cache_key = HEXLOWER.encode(&[device_id, sdr_info].concat());

    let mut read_error = None;
    if cache.key != cache_key {
        let mut records = Vec::new();
        read_error = read_records(bmc, &commands, &mut records).err();
        cache.records = records.iter().map(|record| HEXLOWER.encode(record)).collect();
        // An incomplete list must not be reused by the next run.
        cache.key = if read_error.is_none() { cache_key } else { String::new() };
    }

    let mut seen_sensors = BTreeSet::new();
    let records = cache.records.iter().filter_map(|record| HEXLOWER.decode(record.as_bytes()).ok());

    // A sensor that is listed more than once is reported once.
    let sensors = records.flat_map(|record| Sensor::parse(&record));
    Ok((sensors.filter(|sensor| seen_sensors.insert((sensor.owner, sensor.number))).collect(), read_error))
}

/// Appends all sensor records to `records`.
fn read_records(bmc: &mut Bmc, commands: &SdrCommands, records: &mut Vec<Vec<u8>>) -> Result<()> {
    let mut reader =
        RecordReader { commands, reservation: [0; 2], reservation_count: 0, chunk_size_index: 0 };
    let mut visited_ids = BTreeSet::new();
    let mut record_id = [0, 0];
    while record_id != [0xff; 2] {
        if !visited_ids.insert(record_id) {
            return Err(Error::protocol("its list of sensors repeats itself"));
        }
        let (next_record_id, record) = reader.read_record(bmc, record_id)?;
        if is_sensor(&record) {
            records.push(record);
        }
        record_id = next_record_id;
    }

    Ok(())
}

/// Returns whether a record describes a sensor. Other types are device locators or OEM data.
fn is_sensor(record: &[u8]) -> bool {
    matches!(record.get(3), Some(&(FULL_RECORD | COMPACT_RECORD | EVENT_ONLY_RECORD)))
}

struct RecordReader<'a> {
    commands: &'a SdrCommands,
    reservation: [u8; 2],
    reservation_count: u32,
    /// The index of the current read size in [`CHUNK_SIZES`].
    chunk_size_index: usize,
}

impl RecordReader<'_> {
    /// Returns the next record ID and the record. Reading stops after the header if the record is not a
    /// sensor.
    fn read_record(&mut self, bmc: &mut Bmc, id: [u8; 2]) -> Result<([u8; 2], Vec<u8>)> {
        let mut record = Vec::new();
        let mut next_record_id = [0xff; 2];
        loop {
            // The fifth header byte is the length of the record body.
            let length =
                record.get(4).map_or(SDR_HEADER_BYTES, |&length| SDR_HEADER_BYTES + usize::from(length));
            if record.len() >= SDR_HEADER_BYTES && (record.len() >= length || !is_sensor(&record)) {
                record.truncate(length);
                return Ok((next_record_id, record));
            }

            let remaining_bytes = u8::try_from(length - record.len()).unwrap_or(u8::MAX);
            let read_bytes = if self.chunk_size_index == 0 {
                CHUNK_SIZES[0]
            } else {
                CHUNK_SIZES[self.chunk_size_index].min(remaining_bytes)
            };

            let offset =
                u8::try_from(record.len()).map_err(|_| Error::protocol("a record of its list has no end"))?;
            let [r0, r1] = self.reservation;

            match bmc.request(
                self.commands.netfn,
                self.commands.get,
                &[r0, r1, id[0], id[1], offset, read_bytes],
            ) {
                Ok(response) => {
                    let Some((&next_id, chunk @ [_, ..])) = response.split_first_chunk() else {
                        return Err(Error::protocol("its list of sensors has an empty record"));
                    };
                    next_record_id = next_id;
                    record.extend(chunk);
                    // Some BMCs silently truncate a record that does not fit the response.
                    let full_length = record
                        .get(4)
                        .map_or(SDR_HEADER_BYTES, |&length| SDR_HEADER_BYTES + usize::from(length));
                    if self.chunk_size_index == 0 && record.len() < full_length {
                        self.reduce_chunk_size(bmc)?;
                    }
                }
                Err(error) if error.completion_code == Some(code::RESERVATION_LOST) => {
                    self.reserve(bmc)?;
                    record.clear();
                }
                // The read size is too large. Vendors use different completion codes for this.
                Err(Error { completion_code: Some(0xc4..=0xca | 0xcc | 0xff), .. })
                    if self.chunk_size_index + 1 < CHUNK_SIZES.len() =>
                {
                    self.reduce_chunk_size(bmc)?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Switches to the next smaller read size. Partial reads need a reservation.
    fn reduce_chunk_size(&mut self, bmc: &mut Bmc) -> Result<()> {
        self.chunk_size_index += 1;
        if self.reservation_count == 0 { self.reserve(bmc) } else { Ok(()) }
    }

    fn reserve(&mut self, bmc: &mut Bmc) -> Result<()> {
        self.reservation_count += 1;
        if self.reservation_count > MAX_RESERVATIONS {
            let message = "other clients keep interrupting its list of sensors";
            return Err(Error::new("busy", FaultKind::Unavailable, message));
        }
        let response = bmc.request(self.commands.netfn, self.commands.reserve, &[])?;
        let reservation = response.first_chunk().ok_or_else(|| Error::protocol("it gave no reservation"))?;
        self.reservation = *reservation;
        Ok(())
    }
}

impl Sensor {
    /// Parses a record into its sensors. A shared record describes several similar ones.
    pub(crate) fn parse(record: &[u8]) -> Vec<Self> {
        Self::try_parse(record).unwrap_or_default()
    }

    fn try_parse(record: &[u8]) -> Option<Vec<Self>> {
        let byte_at = |offset: usize| record.get(offset).copied();
        let read_u16 = |offset: usize| Some(u16::from_le_bytes([byte_at(offset)?, byte_at(offset + 1)?]));
        let record_type = byte_at(3)?;
        let owner = byte_at(5)?;
        let channel_and_lun = byte_at(6)?;
        let number = byte_at(7)?;
        let is_event_only = record_type == EVENT_ONLY_RECORD;
        let (sensor_type, event_type) =
            if is_event_only { (byte_at(10)?, byte_at(11)?) } else { (byte_at(12)?, byte_at(13)?) };

        let (sharing_offset, name_offset) = match record_type {
            FULL_RECORD => (None, 47),
            COMPACT_RECORD => (Some(23), 31),
            EVENT_ONLY_RECORD => (Some(12), 16),
            _ => return None,
        };

        // The two high bits of the first unit byte are the format of a reading. 3 means that there is no analog one.
        let unit = if is_event_only { [0xc0, 0, 0] } else { [byte_at(20)?, byte_at(21)?, byte_at(22)?] };
        let conversion = (record_type == FULL_RECORD && unit[0] >> 6 != 3).then(|| {
            let factors = record.get(24..)?.first_chunk()?;
            Some(Conversion::new(unit[0] >> 6, byte_at(23)?, *factors))
        });
        let sensor = Self {
            owner: Destination { address: owner, lun: channel_and_lun & 0x03, channel: channel_and_lun >> 4 },
            number,
            name: decode_id_string(byte_at(name_offset)?, record.get(name_offset + 1..)?),
            sensor_type,
            event_type,
            state_mask: if is_event_only { 0 } else { read_u16(18)? },
            conversion: conversion.flatten(),
            unit,
            // Bits 2 and 3 of the capabilities say whether thresholds are readable (1), or also settable (2).
            has_thresholds: !is_event_only && event_type == 1 && matches!(byte_at(11)? >> 2 & 3, 1 | 2),
            // An odd owner ID is system software, which cannot be queried.
            is_readable: !is_event_only && owner & 1 == 0,
        };

        let Some(sharing_offset) = sharing_offset else { return Some(vec![sensor]) };
        let sharing = byte_at(sharing_offset)?;
        let first_suffix = byte_at(sharing_offset + 1)? & 0x7f;
        let share_count = (sharing & 0x0f).max(1);
        let sensors = (0..share_count).map(|index| {
            let mut instance = sensor.clone();
            instance.number = number.wrapping_add(index);
            if share_count > 1 {
                instance.name += &instance_suffix(sharing >> 4 & 3, first_suffix.wrapping_add(index));
            }
            instance
        });
        Some(sensors.collect())
    }

    /// Returns an ID that is unique among the sensors of a BMC.
    pub(crate) fn id(&self) -> String {
        match (self.owner.address, self.owner.lun) {
            (BMC_ADDRESS, 0) => format!("{:#04x}", self.number),
            (owner, lun) => format!("{owner:#04x}.{lun}/{:#04x}", self.number),
        }
    }
}

/// Returns the name suffix of a sensor in a shared record: a number, or letters.
fn instance_suffix(modifier_type: u8, index: u8) -> String {
    if modifier_type == 0 {
        return index.to_string();
    }
    let letter = char::from(b'A' + index % 26);
    if index < 26 {
        letter.to_string()
    } else {
        format!("{}{letter}", char::from(b'A' + (index / 26 - 1) % 26))
    }
}

/// Decodes an ID string in one of the four encodings. `type_length` holds the encoding and the length.
fn decode_id_string(type_length: u8, bytes: &[u8]) -> String {
    let bytes = &bytes[..bytes.len().min(usize::from(type_length & 0x1f))];
    let letters: Vec<char> = match type_length >> 6 {
        1 => {
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0x0f]);
            digits.map(|digit| char::from(b"0123456789 -.:,_"[usize::from(digit)])).collect()
        }
        2 => {
            // Packed 6-bit ASCII: four characters in three bytes, least significant bits first.
            let bits = bytes.chunks(3).flat_map(|group| {
                let packed = group.iter().rev().fold(0_u32, |packed, byte| packed << 8 | u32::from(*byte));
                (0..group.len() * 8 / 6).map(move |index| packed >> (6 * index) & 0x3f)
            });
            bits.filter_map(|bits| char::from_u32(0x20 + bits)).collect()
        }
        _ => bytes.iter().map(|&byte| char::from(byte)).collect(),
    };

    // Bytes after a NUL are left over from a longer name.
    let id_string: String = letters
        .into_iter()
        .take_while(|letter| *letter != '\0')
        .filter(|letter| !letter.is_control())
        .collect();
    id_string.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_name_ends_at_nul() {
        assert_eq!(decode_id_string(0xc0 | 0x0a, b"Fan 2\0Tach"), "Fan 2");
    }

    #[test]
    fn decodes_id_strings() {
        assert_eq!(decode_id_string(0xc5, b"Inlet"), "Inlet");
        assert_eq!(decode_id_string(0xc8, b"Fan 1\0\0\0"), "Fan 1");
        assert_eq!(decode_id_string(0x42, &[0x12, 0xb3]), "12-3");
        // "IPMI" is the specification's own example.
        assert_eq!(decode_id_string(0x83, &[0x29, 0xdc, 0xa6]), "IPMI");
    }

    #[test]
    fn shared_record_gives_several_sensors() {
        let mut record = vec![
            1, 0, 0x51, 2, 32, 0x20, 0, 0x40, 10, 1, 0x67, 0x40, 8, 0x6f, 0, 0, 0, 0, 0x0f, 0, 0xc0, 0, 0,
        ];
        record.extend([0x02, 1, 0, 0, 0, 0, 0, 0, 0xc3]);
        record.extend(b"PSU");
        let sensors = Sensor::parse(&record);
        let ids_and_names: Vec<_> =
            sensors.iter().map(|sensor| (sensor.id(), sensor.name.as_str())).collect();
        assert_eq!(ids_and_names, [("0x40".into(), "PSU1"), ("0x41".into(), "PSU2")]);
        assert!(sensors[0].is_readable && sensors[0].conversion.is_none() && sensors[0].state_mask == 0x0f);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(mut bytes in prop::collection::vec(any::<u8>(), 0..80), record_type in 0..4_u8) {
            if let Some(type_byte) = bytes.get_mut(3) {
                *type_byte = record_type;
            }
            let sensors = Sensor::parse(&bytes);
            prop_assert!(sensors.len() <= 15);
        }
    }
}
