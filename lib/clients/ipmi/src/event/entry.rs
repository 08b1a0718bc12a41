//! Decodes the 16-byte entries of the system event log (SEL).

use monitoring_records::HardwareEvent;

use crate::event::Event;

/// An entry of the system event log (SEL).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelEntry {
    /// The record ID, which is unique until the log is cleared.
    pub id: u16,
    /// Seconds since the Unix epoch by the BMC's clock. `None` if the clock was not set or the record has no
    /// timestamp.
    pub time: Option<u32>,
    /// The sensor event or OEM data that the entry records.
    pub record: SelRecord,
}

/// The content of a SEL entry, by record type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SelRecord {
    /// A system event record, which reports a sensor event.
    Sensor {
        /// The sensor state that was asserted or deasserted.
        event: Event,
        /// The sensor that generated the event.
        source: SensorAddress,
        /// The event data. The upper four bits of the first byte define the meaning of the other two bytes.
        data: [u8; 3],
    },
    /// An OEM record in a manufacturer-specific format.
    Oem {
        /// The SEL record type, which is 0xC0 to 0xFF for OEM records.
        record_type: u8,
        /// The manufacturer's IANA enterprise number, if the record has one.
        manufacturer_id: Option<u32>,
        /// The OEM-defined bytes.
        data: Vec<u8>,
    },
}

/// The address of a sensor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SensorAddress {
    /// The ID of the controller that owns the sensor. An odd value is a software ID.
    pub owner: u8,
    /// The logical unit number (LUN) within the controller.
    pub lun: u8,
    /// The sensor number within the logical unit.
    pub number: u8,
}

/// Smaller timestamps are relative to system start rather than to the Unix epoch.
const MIN_ABSOLUTE_TIMESTAMP: u32 = 0x2000_0000;

impl SelEntry {
    /// Decodes a 16-byte SEL record.
    pub fn parse(bytes: &[u8; 16]) -> Self {
        let [id_low, id_high, record_type, record_body @ ..] = bytes;
        let [t0, t1, t2, t3, record_body @ ..] = record_body;
        let time = u32::from_le_bytes([*t0, *t1, *t2, *t3]);
        let time = if (MIN_ABSOLUTE_TIMESTAMP..u32::MAX).contains(&time) { Some(time) } else { None };
        let id = u16::from_le_bytes([*id_low, *id_high]);

        match record_type {
            0xe0.. => Self {
                id,
                time: None,
                record: SelRecord::Oem {
                    record_type: *record_type,
                    manufacturer_id: None,
                    data: bytes[3..].to_vec(),
                },
            },
            0xc0.. => {
                let manufacturer_id = u32::from_le_bytes([record_body[0], record_body[1], record_body[2], 0]);
                Self {
                    id,
                    time,
                    record: SelRecord::Oem {
                        record_type: *record_type,
                        manufacturer_id: Some(manufacturer_id),
                        data: record_body[3..].to_vec(),
                    },
                }
            }
            _ => {
                let [owner, lun, _, sensor_type, number, event, data @ ..] = *record_body;
                let event = Event::new(sensor_type, event, data[0]);
                let source = SensorAddress { owner, lun: lun & 0x03, number };
                Self { id, time, record: SelRecord::Sensor { event, source, data } }
            }
        }
    }

    /// Converts the entry to an output record. The caller fills in the target, and may substitute the
    /// sensor's name.
    pub fn hardware_event(&self) -> HardwareEvent {
        let event = HardwareEvent {
            id: format!("{:#06x}", self.id),
            time: self.time.map(|time| format_timestamp(time.into())),
            ..HardwareEvent::default()
        };
        match &self.record {
            SelRecord::Sensor { event: sensor_event, source, .. } => HardwareEvent {
                severity: sensor_event.severity(),
                message: sensor_event.message(),
                part: Some(format!("{:#04x}", source.number)),
                code: Some(format!("{:06x}", sensor_event.code())),
                ..event
            },
            SelRecord::Oem { record_type, manufacturer_id, data } => {
                let manufacturer = manufacturer_id
                    .map_or_else(String::new, |manufacturer| format!(" of maker {manufacturer}"));
                let hex_data = data_encoding::HEXLOWER.encode(data);
                HardwareEvent {
                    message: format!("entry of type {record_type:#04x}{manufacturer}: {hex_data}"),
                    ..event
                }
            }
        }
    }
}

/// Formats seconds since the Unix epoch as the timestamp of an output record.
pub(crate) fn format_timestamp(seconds: i64) -> String {
    let mut timestamp = String::new();
    values::time::write_rfc3339(seconds * 1_000_000, &mut timestamp);
    timestamp
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_a_sensor_event_entry() {
        let bytes =
            [0x01, 0x02, 0x02, 0x00, 0x5e, 0x2b, 0x69, 0x20, 0x00, 0x04, 0x08, 0x52, 0x6f, 0xa3, 0xff, 0xff];
        let entry = SelEntry::parse(&bytes);
        assert_eq!((entry.id, entry.time), (0x0201, Some(0x692b_5e00)));

        let event = entry.hardware_event();
        assert_eq!((event.id.as_str(), event.time.as_deref()), ("0x0201", Some("2025-11-29T20:56:32Z")));
        assert_eq!(
            (event.message.as_str(), event.part.as_deref()),
            ("power supply: input lost", Some("0x52"))
        );
        let SelRecord::Sensor { source, .. } = entry.record else { panic!("{entry:?}") };
        assert_eq!(source, SensorAddress { owner: 0x20, lun: 0, number: 0x52 });
    }

    #[test]
    fn unset_clock_gives_no_time() {
        let mut bytes = [0x02; 16];
        for unset_timestamp in [[0, 0, 0, 0], [0x10, 0x0e, 0, 0], [0xff; 4]] {
            bytes[3..7].copy_from_slice(&unset_timestamp);
            assert_eq!(SelEntry::parse(&bytes).time, None, "{unset_timestamp:?}");
        }
    }

    #[test]
    fn oem_entries_keep_their_bytes() {
        let mut bytes: [u8; 16] = std::array::from_fn(|index| u8::try_from(index).unwrap());
        bytes[2] = 0xc1;
        let SelRecord::Oem { manufacturer_id, data, .. } = SelEntry::parse(&bytes).record else {
            panic!("not an OEM record")
        };
        assert_eq!((manufacturer_id, &data[..]), (Some(0x0009_0807), &[10, 11, 12, 13, 14, 15][..]));
        assert!(SelEntry::parse(&bytes).hardware_event().message.ends_with("of maker 591879: 0a0b0c0d0e0f"));
        bytes[2] = 0xe0;

        assert_eq!(
            SelEntry::parse(&bytes).record,
            SelRecord::Oem { record_type: 0xe0, manufacturer_id: None, data: bytes[3..].to_vec() }
        );
    }
}
