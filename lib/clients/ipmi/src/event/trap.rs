//! Decodes platform event traps (PET), which a BMC sends over SNMP even when the operating system is down.
//!
//! The layout follows table 6 of the Platform Event Trap Format Specification 1.0.

use monitoring_records::{HardwareEvent, Health};

use crate::event::Event;

/// The enterprise OID of platform event traps. Variable 1 under it holds the event's octets.
pub const ENTERPRISE_OID: &str = "1.3.6.1.4.1.3183.1.1";

/// A platform event trap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trap {
    /// The sensor state change that the trap reports, decoded from the specific trap number.
    pub event: Event,
    /// The system GUID, with its bytes in wire order. `None` if it is unset.
    pub guid: Option<String>,
    /// The sequence number of the event. A retransmitted trap has the same number.
    pub sequence: u16,
    /// Seconds since the Unix epoch by the BMC's clock, if the trap has a timestamp.
    pub time: Option<i64>,
    /// The severity that the BMC reports, if any.
    pub severity: Option<Health>,
    /// The sensor number, if the trap specifies one.
    pub sensor: Option<u8>,
    /// The event data. The first three bytes are the same as in a SEL entry.
    pub data: [u8; 8],
    /// The manufacturer's IANA enterprise number.
    pub manufacturer_id: u32,
}

/// The error for a trap whose variable is too short. Holds the actual length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrapTooShort(usize);

impl std::fmt::Display for TrapTooShort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a platform event has {FIXED_FIELDS_BYTES} octets or more, this one {}", self.0)
    }
}

impl std::error::Error for TrapTooShort {}

/// The length of the fields that every trap has. OEM fields follow them.
const FIXED_FIELDS_BYTES: usize = 46;
/// The Unix time of 1998-01-01, from which trap timestamps count.
const PET_EPOCH: i64 = 883_612_800;

impl Trap {
    /// Decodes a trap from its specific trap number and the octets of its variable.
    ///
    /// # Errors
    /// Fails if there are too few octets.
    pub fn parse(specific: u32, octets: &[u8]) -> Result<Self, TrapTooShort> {
        let fixed_fields: &[u8; FIXED_FIELDS_BYTES] =
            octets.first_chunk().ok_or(TrapTooShort(octets.len()))?;
        let u16_at = |offset: usize| u16::from_be_bytes([fixed_fields[offset], fixed_fields[offset + 1]]);
        let u32_at = |offset: usize| (u32::from(u16_at(offset)) << 16) | u32::from(u16_at(offset + 2));
        let mut event_data = [0; 8];
        event_data.copy_from_slice(&fixed_fields[31..39]);

        let guid = &fixed_fields[..16];
        let has_guid = guid.iter().any(|&octet| octet != 0) && guid.iter().any(|&octet| octet != 0xff);
        Ok(Self {
            event: Event::from_trap_number(specific),
            guid: if has_guid { Some(format_uuid(guid)) } else { None },
            sequence: u16_at(16),
            time: unix_time(u32_at(18), u16_at(22)),
            severity: match fixed_fields[26] {
                0x01 | 0x02 | 0x04 => Some(Health::Ok),
                0x08 => Some(Health::Warning),
                0x10 | 0x20 => Some(Health::Critical),
                _ => None,
            },
            sensor: Some(fixed_fields[28]).filter(|&number| number != 0 && number != 0xff),
            data: event_data,
            manufacturer_id: u32_at(40),
        })
    }

    /// Returns the severity that the BMC reports, or else the default severity of the event.
    pub fn severity(&self) -> Option<Health> {
        self.severity.or_else(|| self.event.severity())
    }

    /// Converts the trap to the same output record as a SEL entry. The caller fills in the target.
    pub fn hardware_event(&self) -> HardwareEvent {
        HardwareEvent {
            id: self.sequence.to_string(),
            time: self.time.map(crate::event::entry::format_timestamp),
            severity: self.severity(),
            message: self.event.message(),
            part: self.sensor.map(|number| format!("{number:#04x}")),
            code: Some(format!("{:06x}", self.event.code())),
            ..HardwareEvent::default()
        }
    }
}

/// Converts a trap's local timestamp and UTC offset to Unix time. Returns `None` if the timestamp is
/// unspecified.
fn unix_time(local: u32, utc_offset_minutes: u16) -> Option<i64> {
    let offset_minutes =
        if utc_offset_minutes == u16::MAX { 0 } else { i64::from(utc_offset_minutes.cast_signed()) };
    if local == 0 {
        return None;
    }
    Some(PET_EPOCH + i64::from(local) - 60 * offset_minutes)
}

fn format_uuid(octets: &[u8]) -> String {
    let mut uuid = String::with_capacity(36);
    for (index, octet) in octets.iter().enumerate() {
        if matches!(index, 4 | 6 | 8 | 10) {
            uuid.push('-');
        }
        uuid += &format!("{octet:02x}");
    }
    uuid
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn octets() -> Vec<u8> {
        let mut octets = vec![0; FIXED_FIELDS_BYTES + 3];
        octets[..16].copy_from_slice(&[0xa1; 16]);
        octets[16..18].copy_from_slice(&[0x01, 0x02]);
        // A day and an hour after the epoch, an hour east of Greenwich.
        octets[18..22].copy_from_slice(&90_000_u32.to_be_bytes());
        octets[22..24].copy_from_slice(&60_u16.to_be_bytes());
        octets[26] = 0x10;
        octets[28] = 0x30;
        octets[31..34].copy_from_slice(&[0x59, 0x47, 0x46]);
        octets
    }

    #[test]
    fn trap_gives_the_same_record_as_a_sel_entry() {
        let trap = Trap::parse(65801, &octets()).unwrap();
        assert_eq!(trap.guid.as_deref(), Some("a1a1a1a1-a1a1-a1a1-a1a1-a1a1a1a1a1a1"));
        let event = trap.hardware_event();
        assert_eq!((event.id.as_str(), event.time.as_deref()), ("258", Some("1998-01-02T00:00:00Z")));
        assert_eq!((event.severity, event.part.as_deref()), (Some(Health::Critical), Some("0x30")));
        assert_eq!(
            (event.message.as_str(), event.code.as_deref()),
            ("temperature: upper critical going high", Some("010109"))
        );
    }

    #[test]
    fn unspecified_severity_falls_back_to_the_event_default() {
        let mut octets = octets();
        octets[26] = 0;
        octets[18..22].fill(0);
        let trap = Trap::parse(0x0008_6f00 | 0x83, &octets).unwrap();
        assert_eq!(
            (trap.severity, trap.severity(), trap.time),
            (None, Some(Health::Ok), None),
            "the input is back"
        );
    }

    proptest! {
        #[test]
        fn arbitrary_octets_parse_or_are_too_short(specific: u32, octets in prop::collection::vec(any::<u8>(), 0..80)) {
            match Trap::parse(specific, &octets) {
                Ok(trap) => prop_assert!(octets.len() >= FIXED_FIELDS_BYTES && !trap.hardware_event().message.is_empty()),
                Err(error) => prop_assert_eq!(error, TrapTooShort(octets.len())),
            }
        }
    }
}
