//! Sensor events, with their messages and severities.

use monitoring_records::Health;

use crate::event::{lookup_state, sensor_type_name};

/// The assertion or deassertion of a sensor state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The sensor type code, which [`sensor_type_name`](crate::event::sensor_type_name()) translates.
    pub sensor_type: u8,
    /// The event/reading type code, which selects the set of states.
    pub event_type: u8,
    /// The offset of the state within that set.
    pub offset: u8,
    /// Whether the sensor left the state rather than entered it.
    pub is_deassertion: bool,
}

/// The direction bit in a SEL entry's event type byte and in the last byte of a specific trap number.
const DEASSERTION_BIT: u8 = 0x80;

impl Event {
    /// Creates an event from a SEL entry's sensor type, its event direction and type byte, and its first data
    /// byte.
    pub fn new(sensor_type: u8, event: u8, data: u8) -> Self {
        Self {
            sensor_type,
            event_type: event & !DEASSERTION_BIT,
            offset: data & 0x0f,
            is_deassertion: event & DEASSERTION_BIT != 0,
        }
    }

    /// Creates an event from a specific trap number.
    pub fn from_trap_number(specific: u32) -> Self {
        let [_, sensor_type, event_type, state] = specific.to_be_bytes();
        Self { sensor_type, event_type, offset: state & 0x0f, is_deassertion: state & DEASSERTION_BIT != 0 }
    }

    /// Returns the specific trap number of the event, which serves as a common code for SEL entries and
    /// traps.
    pub fn code(self) -> u32 {
        let direction = if self.is_deassertion { DEASSERTION_BIT } else { 0 };
        u32::from_be_bytes([0, self.sensor_type, self.event_type, self.offset | direction])
    }

    /// Describes the event, such as `power supply: input lost`.
    pub fn message(self) -> String {
        let sensor = match sensor_type_name(self.sensor_type) {
            Some(name) => name.replace('_', " "),
            None => format!("sensor of type {:#04x}", self.sensor_type),
        };
        let state = match lookup_state(self.sensor_type, self.event_type, self.offset) {
            Some(state) => state.name.replace('_', " "),
            None => format!("state {} of type {:#04x}", self.offset, self.event_type),
        };
        format!("{sensor}: {}{state}", if self.is_deassertion { "no longer " } else { "" })
    }

    /// Returns the severity, or `None` if it is manufacturer-specific. A deassertion is OK, unless it means
    /// that a component, redundancy or a heartbeat was lost.
    pub fn severity(self) -> Option<Health> {
        let state = lookup_state(self.sensor_type, self.event_type, self.offset)?;
        let is_required_state = matches!(state.name, "present" | "fully_redundant" | "heartbeat");
        match state.health? {
            Health::Ok if self.is_deassertion && is_required_state => Some(Health::Warning),
            _ if self.is_deassertion => Some(Health::Ok),
            health => Some(health),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn deassertion_is_ok_unless_a_required_state_ended() {
        let input_lost = Event::new(0x08, 0x6f | DEASSERTION_BIT, 3);
        assert_eq!(input_lost.message(), "power supply: no longer input lost");
        assert_eq!(input_lost.severity(), Some(Health::Ok));
        assert_eq!(
            Event::new(0x08, 0x6f | DEASSERTION_BIT, 0).severity(),
            Some(Health::Warning),
            "the supply was taken out"
        );
    }

    #[test]
    fn cleared_log_is_ok_and_failed_supply_is_critical() {
        assert_eq!(Event::new(0x10, 0x6f, 2).severity(), Some(Health::Ok));
        assert_eq!(Event::new(0x08, 0x6f, 1).severity(), Some(Health::Critical));
    }

    #[test]
    fn describes_oem_events_by_number() {
        let event = Event::new(0xc0, 0x70, 0xa3);
        assert_eq!(event.message(), "sensor of type 0xc0: state 3 of type 0x70");
        assert_eq!(event.severity(), None);
    }

    proptest! {
        #[test]
        fn sel_events_round_trip_through_trap_numbers(sensor_type: u8, event: u8, data: u8) {
            let event = Event::new(sensor_type, event, data);
            prop_assert_eq!(Event::from_trap_number(event.code()), event);
            prop_assert!(!event.message().is_empty());
        }
    }
}
