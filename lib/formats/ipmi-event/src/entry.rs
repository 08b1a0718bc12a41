//! An entry of the event log, as 16 bytes.

use monitoring_records::HardwareEvent;

use crate::Event;

/// An entry of the event log (SEL).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// What tells it apart until the log is cleared.
    pub id: u16,
    /// Seconds since 1970 by the machine's clock; `None` if that was not set yet.
    pub time: Option<u32>,
    /// What it tells.
    pub what: What,
}

/// What an entry tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// Something happened at a sensor.
    Sensor {
        /// What.
        event: Event,
        /// Where.
        source: Source,
        /// The event's data; the upper half of the first byte says what the others mean.
        data: [u8; 3],
    },
    /// What only its maker can read.
    Oem {
        /// The type of the entry.
        kind: u8,
        /// The maker's number at IANA, where the entry has one.
        maker: Option<u32>,
        /// The rest.
        data: Vec<u8>,
    },
}

/// A sensor, by numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// The controller it belongs to; an odd number is software.
    pub owner: u8,
    /// The unit within the controller.
    pub unit: u8,
    /// Its number there.
    pub number: u8,
}

/// Below it a time counts from the start of the machine.
const FIRST_TIME: u32 = 0x2000_0000;

impl Entry {
    /// Takes 16 bytes apart.
    pub fn parse(bytes: &[u8; 16]) -> Self {
        let [id, more, kind, rest @ ..] = bytes;
        let [t0, t1, t2, t3, rest @ ..] = rest;
        let time = u32::from_le_bytes([*t0, *t1, *t2, *t3]);
        let time = (FIRST_TIME..u32::MAX).contains(&time).then_some(time);
        let id = u16::from_le_bytes([*id, *more]);
        match kind {
            0xe0.. => Self {
                id,
                time: None,
                what: What::Oem { kind: *kind, maker: None, data: bytes[3..].to_vec() },
            },
            0xc0.. => {
                let maker = u32::from_le_bytes([rest[0], rest[1], rest[2], 0]);
                Self {
                    id,
                    time,
                    what: What::Oem { kind: *kind, maker: Some(maker), data: rest[3..].to_vec() },
                }
            }
            _ => {
                let [owner, unit, _, sensor_type, number, event, data @ ..] = *rest;
                let event = Event::new(sensor_type, event, data[0]);
                let source = Source { owner, unit: unit & 0x03, number };
                Self { id, time, what: What::Sensor { event, source, data } }
            }
        }
    }

    /// The same as a record; whoever read it fills in the target, and may know the sensor's name.
    pub fn hardware_event(&self) -> HardwareEvent {
        let event = HardwareEvent {
            id: format!("{:#06x}", self.id),
            time: self.time.map(|time| written(time.into())),
            ..HardwareEvent::default()
        };
        match &self.what {
            What::Sensor { event: what, source, .. } => HardwareEvent {
                severity: what.severity(),
                message: what.message(),
                part: Some(format!("{:#04x}", source.number)),
                code: Some(format!("{:06x}", what.code())),
                ..event
            },
            What::Oem { kind, maker, data } => {
                let maker = maker.map_or_else(String::new, |maker| format!(" of maker {maker}"));
                let data: String = data.iter().map(|byte| format!("{byte:02x}")).collect();
                HardwareEvent { message: format!("entry of type {kind:#04x}{maker}: {data}"), ..event }
            }
        }
    }
}

/// Seconds since 1970 as records write them.
pub(crate) fn written(seconds: i64) -> String {
    let mut text = String::new();
    values::time::write_rfc3339(seconds * 1_000_000, &mut text);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_of_a_sensor_says_where_and_what() {
        let bytes =
            [0x01, 0x02, 0x02, 0x00, 0x5e, 0x2b, 0x69, 0x20, 0x00, 0x04, 0x08, 0x52, 0x6f, 0xa3, 0xff, 0xff];
        let entry = Entry::parse(&bytes);
        assert_eq!((entry.id, entry.time), (0x0201, Some(0x692b_5e00)));
        let event = entry.hardware_event();
        assert_eq!((event.id.as_str(), event.time.as_deref()), ("0x0201", Some("2025-11-29T20:56:32Z")));
        assert_eq!(
            (event.message.as_str(), event.part.as_deref()),
            ("power supply: input lost", Some("0x52"))
        );
        let What::Sensor { source, .. } = entry.what else { panic!("{entry:?}") };
        assert_eq!(source, Source { owner: 0x20, unit: 0, number: 0x52 });
    }

    #[test]
    fn a_clock_that_was_not_set_tells_no_time() {
        let mut bytes = [0x02; 16];
        for unset in [[0, 0, 0, 0], [0x10, 0x0e, 0, 0], [0xff; 4]] {
            bytes[3..7].copy_from_slice(&unset);
            assert_eq!(Entry::parse(&bytes).time, None, "{unset:?}");
        }
    }

    #[test]
    fn a_maker_s_own_entries_keep_their_bytes() {
        let mut bytes: [u8; 16] = std::array::from_fn(|at| u8::try_from(at).unwrap());
        bytes[2] = 0xc1;
        let What::Oem { maker, data, .. } = Entry::parse(&bytes).what else { panic!("not the maker's") };
        assert_eq!((maker, &data[..]), (Some(0x0009_0807), &[10, 11, 12, 13, 14, 15][..]));
        assert!(Entry::parse(&bytes).hardware_event().message.ends_with("of maker 591879: 0a0b0c0d0e0f"));
        bytes[2] = 0xe0;
        assert_eq!(
            Entry::parse(&bytes).what,
            What::Oem { kind: 0xe0, maker: None, data: bytes[3..].to_vec() }
        );
    }
}
