//! The controller's list of its sensors (SDR).
//!
//! Chapters 33, 35 and 43 of the IPMI specification 2.0. Some controllers cannot tell a record at
//! once, and all forget where somebody reads once another one begins to: so records are read in
//! pieces where they have to be, and again where they must.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use fault::FaultKind;
use serde::{Deserialize, Serialize};

use crate::bmc::{APPLICATION, Bmc, SENSOR, STORAGE, To};
use crate::cipher::Cipher;
use crate::error::code;
use crate::factor::Factor;
use crate::wire::CONTROLLER;
use crate::{Error, Result};

/// What was known after the last run, so that the list need not be read again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    /// What the controller says of itself and of its list; both change with it.
    key: String,
    /// The records of sensors, as they were told.
    records: Vec<String>,
    /// The number of the cipher suite that it took.
    pub(crate) cipher: u8,
}

impl Known {
    /// The cipher suite that it took.
    pub fn cipher(&self) -> Option<Cipher> {
        Cipher::of_number(self.cipher)
    }
}

/// A sensor, by its record.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Sensor {
    pub(crate) at: To,
    pub(crate) number: u8,
    pub(crate) name: String,
    /// What it watches.
    pub(crate) kind: u8,
    /// What kind of states it has; 1 if it compares with limits.
    pub(crate) event_type: u8,
    /// The states it can be in.
    pub(crate) states: u16,
    /// How its bytes become values; `None` if it measures nothing.
    pub(crate) factor: Option<Factor>,
    /// The three bytes that say what it counts.
    pub(crate) unit: [u8; 3],
    /// Whether it tells its limits.
    pub(crate) has_limits: bool,
    /// Whether it can be read, and not only reports events.
    pub(crate) is_readable: bool,
}

/// Where a list is: most have a repository, some only what the controller itself measures.
struct List {
    group: u8,
    about: u8,
    reserve: u8,
    get: u8,
}

const REPOSITORY: List = List { group: STORAGE, about: 0x20, reserve: 0x22, get: 0x23 };
const OWN: List = List { group: SENSOR, about: 0x20, reserve: 0x22, get: 0x21 };

/// All of a record; then as much as fits into any answer, then less.
const PIECES: [u8; 4] = [0xff, 32, 16, 8];
/// How often a list is begun anew because somebody else reads it.
const RESERVATIONS: u32 = 20;
const HEADER: usize = 5;

/// All sensors, from what is known where that still holds; and why they are not all, if so.
pub(crate) fn sensors(bmc: &mut Bmc, known: &mut Known) -> Result<(Vec<Sensor>, Option<Error>)> {
    let device = bmc.ask(APPLICATION, 0x01, &[])?;
    let (list, about) = match bmc.ask(REPOSITORY.group, REPOSITORY.about, &[]) {
        Err(error) if error.code == Some(code::UNKNOWN_COMMAND) => (OWN, bmc.ask(OWN.group, OWN.about, &[])?),
        about => (REPOSITORY, about?),
    };
    let key = HEXLOWER.encode(&[device, about].concat());
    let mut end = None;
    if known.key != key {
        let mut records = Vec::new();
        end = read(bmc, &list, &mut records).err();
        known.records = records.iter().map(|record| HEXLOWER.encode(record)).collect();
        // What is not whole is not taken for it the next time.
        known.key = if end.is_none() { key } else { String::new() };
    }
    let mut seen = BTreeSet::new();
    let records = known.records.iter().filter_map(|record| HEXLOWER.decode(record.as_bytes()).ok());
    // One number is one sensor, however often it is listed.
    let sensors = records.flat_map(|record| Sensor::parse(&record));
    Ok((sensors.filter(|sensor| seen.insert((sensor.at, sensor.number))).collect(), end))
}

/// The records of sensors.
fn read(bmc: &mut Bmc, list: &List, records: &mut Vec<Vec<u8>>) -> Result<()> {
    let mut reader = Reader { list, reservation: [0; 2], reserved: 0, piece: 0 };
    let (mut seen, mut id) = (BTreeSet::new(), [0, 0]);
    while id != [0xff; 2] {
        if !seen.insert(id) {
            return Err(Error::protocol("its list of sensors repeats itself"));
        }
        let (next, record) = reader.record(bmc, id)?;
        if is_sensor(&record) {
            records.push(record);
        }
        id = next;
    }
    Ok(())
}

/// Other records say where parts are, or what only the maker knows.
fn is_sensor(record: &[u8]) -> bool {
    matches!(record.get(3), Some(1..=3))
}

struct Reader<'a> {
    list: &'a List,
    reservation: [u8; 2],
    reserved: u32,
    /// Which of [`PIECES`] it takes.
    piece: usize,
}

impl Reader<'_> {
    /// A record, and the id of the next; of those that are no sensors the header does.
    fn record(&mut self, bmc: &mut Bmc, id: [u8; 2]) -> Result<([u8; 2], Vec<u8>)> {
        let (mut record, mut next) = (Vec::new(), [0xff; 2]);
        loop {
            // The header says how long the record is.
            let length = record.get(4).map_or(HEADER, |&length| HEADER + usize::from(length));
            if record.len() >= HEADER && (record.len() >= length || !is_sensor(&record)) {
                record.truncate(length);
                return Ok((next, record));
            }
            let left = u8::try_from(length - record.len()).unwrap_or(u8::MAX);
            let wanted = if self.piece == 0 { PIECES[0] } else { PIECES[self.piece].min(left) };
            let at =
                u8::try_from(record.len()).map_err(|_| Error::protocol("a record of its list has no end"))?;
            let [r0, r1] = self.reservation;
            match bmc.ask(self.list.group, self.list.get, &[r0, r1, id[0], id[1], at, wanted]) {
                Ok(answer) => {
                    let Some((&follows, part @ [_, ..])) = answer.split_first_chunk() else {
                        return Err(Error::protocol("its list of sensors has an empty record"));
                    };
                    next = follows;
                    record.extend(part);
                    // Some cut what does not fit, and say nothing of it.
                    let whole = record.get(4).map_or(HEADER, |&length| HEADER + usize::from(length));
                    if self.piece == 0 && record.len() < whole {
                        self.in_pieces(bmc)?;
                    }
                }
                Err(error) if error.code == Some(code::RESERVATION_LOST) => {
                    self.reserve(bmc)?;
                    record.clear();
                }
                // Too much at once: each maker has a code of its own for it.
                Err(Error { code: Some(0xc4..=0xca | 0xcc | 0xff), .. }) if self.piece + 1 < PIECES.len() => {
                    self.in_pieces(bmc)?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// From now on asks for less at once; what comes in pieces has to be reserved.
    fn in_pieces(&mut self, bmc: &mut Bmc) -> Result<()> {
        self.piece += 1;
        if self.reserved == 0 { self.reserve(bmc) } else { Ok(()) }
    }

    fn reserve(&mut self, bmc: &mut Bmc) -> Result<()> {
        self.reserved += 1;
        if self.reserved > RESERVATIONS {
            let why = "other clients keep interrupting its list of sensors";
            return Err(Error::new("busy", FaultKind::Unavailable, why));
        }
        let answer = bmc.ask(self.list.group, self.list.reserve, &[])?;
        let reservation = answer.first_chunk().ok_or_else(|| Error::protocol("it gave no reservation"))?;
        self.reservation = *reservation;
        Ok(())
    }
}

impl Sensor {
    /// The sensors of a record: some stand for several alike.
    pub(crate) fn parse(record: &[u8]) -> Vec<Self> {
        Self::of(record).unwrap_or_default()
    }

    fn of(record: &[u8]) -> Option<Vec<Self>> {
        let byte = |at: usize| record.get(at).copied();
        let word = |at: usize| Some(u16::from_le_bytes([byte(at)?, byte(at + 1)?]));
        let form = byte(3)?;
        let (owner, place, number) = (byte(5)?, byte(6)?, byte(7)?);
        let only_events = form == 3;
        let (kind, event_type) = if only_events { (byte(10)?, byte(11)?) } else { (byte(12)?, byte(13)?) };
        let (sharing, name) = match form {
            1 => (None, 47),
            2 => (Some(23), 31),
            3 => (Some(12), 16),
            _ => return None,
        };
        let unit = if only_events { [0xc0, 0, 0] } else { [byte(20)?, byte(21)?, byte(22)?] };
        let factor = (form == 1 && unit[0] >> 6 != 3).then(|| {
            let factors = record.get(24..)?.first_chunk()?;
            Some(Factor::new(unit[0] >> 6, byte(23)?, *factors))
        });
        let sensor = Self {
            at: To { owner, unit: place & 0x03, channel: place >> 4 },
            number,
            name: text(byte(name)?, record.get(name + 1..)?),
            kind,
            event_type,
            states: if only_events { 0 } else { word(18)? },
            factor: factor.flatten(),
            unit,
            has_limits: !only_events && event_type == 1 && matches!(byte(11)? >> 2 & 3, 1 | 2),
            // An odd owner is software, which nobody can ask.
            is_readable: !only_events && owner & 1 == 0,
        };
        let Some(sharing) = sharing else { return Some(vec![sensor]) };
        let (shared, from) = (byte(sharing)?, byte(sharing + 1)? & 0x7f);
        let count = (shared & 0x0f).max(1);
        let each = (0..count).map(|at| {
            let mut one = sensor.clone();
            one.number = number.wrapping_add(at);
            if count > 1 {
                one.name += &numbered(shared >> 4 & 3, from.wrapping_add(at));
            }
            one
        });
        Some(each.collect())
    }

    /// What tells it from the others of its machine.
    pub(crate) fn id(&self) -> String {
        match (self.at.owner, self.at.unit) {
            (CONTROLLER, 0) => format!("{:#04x}", self.number),
            (owner, unit) => format!("{owner:#04x}.{unit}/{:#04x}", self.number),
        }
    }
}

/// What tells names apart that one record gives to several: a number, or letters.
fn numbered(form: u8, at: u8) -> String {
    if form == 0 {
        return at.to_string();
    }
    let letter = char::from(b'A' + at % 26);
    if at < 26 { letter.to_string() } else { format!("{}{letter}", char::from(b'A' + (at / 26 - 1) % 26)) }
}

/// A text of one of the four kinds; the first byte has kind and length.
fn text(form: u8, bytes: &[u8]) -> String {
    let bytes = &bytes[..bytes.len().min(usize::from(form & 0x1f))];
    let letters: Vec<char> = match form >> 6 {
        1 => {
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0x0f]);
            digits.map(|digit| char::from(b"0123456789 -.:,_"[usize::from(digit)])).collect()
        }
        2 => {
            // Four letters of six bits in three bytes, the lowest bits first.
            let bits = bytes.chunks(3).flat_map(|part| {
                let all = part.iter().rev().fold(0_u32, |all, byte| all << 8 | u32::from(*byte));
                (0..part.len() * 8 / 6).map(move |at| all >> (6 * at) & 0x3f)
            });
            bits.filter_map(|bits| char::from_u32(0x20 + bits)).collect()
        }
        _ => bytes.iter().map(|&byte| char::from(byte)).collect(),
    };
    let text: String = letters.into_iter().filter(|letter| !letter.is_control()).collect();
    text.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn names_come_in_four_kinds() {
        assert_eq!(text(0xc5, b"Inlet"), "Inlet");
        assert_eq!(text(0xc8, b"Fan 1\0\0\0"), "Fan 1");
        assert_eq!(text(0x42, &[0x12, 0xb3]), "12-3");
        // "IPMI" is the specification's own example.
        assert_eq!(text(0x83, &[0x29, 0xdc, 0xa6]), "IPMI");
    }

    #[test]
    fn one_record_may_stand_for_several_sensors() {
        let mut record = vec![
            1, 0, 0x51, 2, 32, 0x20, 0, 0x40, 10, 1, 0x67, 0x40, 8, 0x6f, 0, 0, 0, 0, 0x0f, 0, 0xc0, 0, 0,
        ];
        record.extend([0x02, 1, 0, 0, 0, 0, 0, 0, 0xc3]);
        record.extend(b"PSU");
        let sensors = Sensor::parse(&record);
        let named: Vec<_> = sensors.iter().map(|sensor| (sensor.id(), sensor.name.as_str())).collect();
        assert_eq!(named, [("0x40".into(), "PSU1"), ("0x41".into(), "PSU2")]);
        assert!(sensors[0].is_readable && sensors[0].factor.is_none() && sensors[0].states == 0x0f);
    }

    proptest! {
        #[test]
        fn any_bytes_are_sensors_or_none(mut bytes in prop::collection::vec(any::<u8>(), 0..80), form in 0..4_u8) {
            if let Some(kind) = bytes.get_mut(3) {
                *kind = form;
            }
            let sensors = Sensor::parse(&bytes);
            prop_assert!(sensors.len() <= 15);
        }
    }
}
