//! Platform event traps (PET), as machines send them over SNMP whose operating system is gone.
//!
//! The octets are those of the Platform Event Trap Format Specification 1.0, table 6.

use monitoring_records::{HardwareEvent, Health};

use crate::Event;

/// The enterprise of these traps; the octets are its variable 1.
pub const ENTERPRISE: &str = "1.3.6.1.4.1.3183.1.1";

/// A platform event trap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trap {
    /// What happened.
    pub event: Event,
    /// The machine's own identity, in the order sent; `None` if it has none.
    pub guid: Option<String>,
    /// Counts the events of a machine: a trap that was sent again has the same number.
    pub sequence: u16,
    /// Seconds since 1970, by the machine's clock; `None` if it does not say.
    pub time: Option<i64>,
    /// How bad the machine finds it; `None` if it does not say.
    pub severity: Option<Health>,
    /// The number of the sensor; `None` if it was none.
    pub sensor: Option<u8>,
    /// The event's data; the first three are those of a log entry.
    pub data: [u8; 8],
    /// The maker's number at IANA.
    pub maker: u32,
}

/// The octets are no platform event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooShort(usize);

impl std::fmt::Display for TooShort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a platform event has {FIXED} octets or more, this one {}", self.0)
    }
}

impl std::error::Error for TooShort {}

/// The octets every trap has; what its maker adds follows them.
const FIXED: usize = 46;
/// 1998 began so many seconds after 1970; these traps count from there.
const EPOCH: i64 = 883_612_800;

impl Trap {
    /// Takes a trap apart: its specific number, and the octets of its variable.
    ///
    /// # Errors
    /// Fails if there are too few octets.
    pub fn parse(specific: u32, octets: &[u8]) -> Result<Self, TooShort> {
        let fixed: &[u8; FIXED] = octets.first_chunk().ok_or(TooShort(octets.len()))?;
        let word = |at: usize| u16::from_be_bytes([fixed[at], fixed[at + 1]]);
        let long = |at: usize| (u32::from(word(at)) << 16) | u32::from(word(at + 2));
        let mut data = [0; 8];
        data.copy_from_slice(&fixed[31..39]);
        let guid = &fixed[..16];
        let is_known = guid.iter().any(|&octet| octet != 0) && guid.iter().any(|&octet| octet != 0xff);
        Ok(Self {
            event: Event::of_trap(specific),
            guid: is_known.then(|| uuid(guid)),
            sequence: word(16),
            time: time(long(18), word(22)),
            severity: match fixed[26] {
                0x01 | 0x02 | 0x04 => Some(Health::Ok),
                0x08 => Some(Health::Warning),
                0x10 | 0x20 => Some(Health::Critical),
                _ => None,
            },
            sensor: Some(fixed[28]).filter(|&number| number != 0 && number != 0xff),
            data,
            maker: long(40),
        })
    }

    /// How bad it is: what the machine says, else what we think of such events.
    pub fn severity(&self) -> Option<Health> {
        self.severity.or_else(|| self.event.severity())
    }

    /// The same as an entry of the machine's log; whoever received it fills in the target.
    pub fn hardware_event(&self) -> HardwareEvent {
        HardwareEvent {
            id: self.sequence.to_string(),
            time: self.time.map(crate::entry::written),
            severity: self.severity(),
            message: self.event.message(),
            part: self.sensor.map(|number| format!("{number:#04x}")),
            code: Some(format!("{:06x}", self.event.code())),
            ..HardwareEvent::default()
        }
    }
}

/// A time of the machine's own zone, and by how many minutes that is before UTC.
fn time(local: u32, zone: u16) -> Option<i64> {
    let minutes = if zone == u16::MAX { 0 } else { i64::from(zone.cast_signed()) };
    (local != 0).then(|| EPOCH + i64::from(local) - 60 * minutes)
}

fn uuid(octets: &[u8]) -> String {
    let mut text = String::with_capacity(36);
    for (at, octet) in octets.iter().enumerate() {
        if matches!(at, 4 | 6 | 8 | 10) {
            text.push('-');
        }
        text += &format!("{octet:02x}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn octets() -> Vec<u8> {
        let mut octets = vec![0; FIXED + 3];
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
    fn a_trap_tells_the_same_as_the_log() {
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
    fn a_machine_that_does_not_say_how_bad_it_is_is_judged_by_us() {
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
        fn any_octets_are_a_trap_or_too_short(specific: u32, octets in prop::collection::vec(any::<u8>(), 0..80)) {
            match Trap::parse(specific, &octets) {
                Ok(trap) => prop_assert!(octets.len() >= FIXED && !trap.hardware_event().message.is_empty()),
                Err(error) => prop_assert_eq!(error, TooShort(octets.len())),
            }
        }
    }
}
