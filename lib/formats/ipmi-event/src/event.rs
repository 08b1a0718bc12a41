//! That something happened at a sensor.

use monitoring_records::Health;

use crate::{kind, state};

/// That a sensor came into a state, or left it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// What the sensor watches, as [`kind`](crate::kind()) names it.
    pub sensor_type: u8,
    /// What kind of states it has.
    pub event_type: u8,
    /// The number of the state.
    pub number: u8,
    /// Whether it left the state.
    pub is_over: bool,
}

/// The bit of an event's type, and of a trap's last byte, that says it is over.
const OVER: u8 = 0x80;

impl Event {
    /// By the bytes of a log entry: the event's type with its direction, and its first data byte.
    pub fn new(sensor_type: u8, event: u8, data: u8) -> Self {
        Self { sensor_type, event_type: event & !OVER, number: data & 0x0f, is_over: event & OVER != 0 }
    }

    /// By the number of a specific trap.
    pub fn of_trap(specific: u32) -> Self {
        let [_, sensor_type, event_type, state] = specific.to_be_bytes();
        Self { sensor_type, event_type, number: state & 0x0f, is_over: state & OVER != 0 }
    }

    /// The number of the specific trap that tells it: one code for logs and traps.
    pub fn code(self) -> u32 {
        let over = if self.is_over { OVER } else { 0 };
        u32::from_be_bytes([0, self.sensor_type, self.event_type, self.number | over])
    }

    /// What happened, such as `power supply: input lost`.
    pub fn message(self) -> String {
        let what = match kind(self.sensor_type) {
            Some(kind) => kind.replace('_', " "),
            None => format!("sensor of type {:#04x}", self.sensor_type),
        };
        let state = match state(self.sensor_type, self.event_type, self.number) {
            Some(state) => state.word.replace('_', " "),
            None => format!("state {} of type {:#04x}", self.number, self.event_type),
        };
        format!("{what}: {}{state}", if self.is_over { "no longer " } else { "" })
    }

    /// How bad that is: a bad state that is over is fine, a part that is gone is not. `None` if
    /// only the maker knows.
    pub fn severity(self) -> Option<Health> {
        let state = state(self.sensor_type, self.event_type, self.number)?;
        let is_missed = matches!(state.word, "present" | "fully_redundant" | "heartbeat");
        match state.health? {
            Health::Ok if self.is_over && is_missed => Some(Health::Warning),
            _ if self.is_over => Some(Health::Ok),
            health => Some(health),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_state_that_ended_is_fine_unless_it_was_a_good_one() {
        let input_lost = Event::new(0x08, 0x6f | OVER, 3);
        assert_eq!(input_lost.message(), "power supply: no longer input lost");
        assert_eq!(input_lost.severity(), Some(Health::Ok));
        assert_eq!(
            Event::new(0x08, 0x6f | OVER, 0).severity(),
            Some(Health::Warning),
            "the supply was taken out"
        );
    }

    #[test]
    fn a_log_that_was_cleared_is_no_alarm_and_a_supply_that_failed_is_one() {
        assert_eq!(Event::new(0x10, 0x6f, 2).severity(), Some(Health::Ok));
        assert_eq!(Event::new(0x08, 0x6f, 1).severity(), Some(Health::Critical));
    }

    #[test]
    fn what_only_the_maker_knows_is_told_by_its_numbers() {
        let event = Event::new(0xc0, 0x70, 0xa3);
        assert_eq!(event.message(), "sensor of type 0xc0: state 3 of type 0x70");
        assert_eq!(event.severity(), None);
    }

    proptest! {
        #[test]
        fn logs_and_traps_have_one_code(sensor_type: u8, event: u8, data: u8) {
            let event = Event::new(sensor_type, event, data);
            prop_assert_eq!(Event::of_trap(event.code()), event);
            prop_assert!(!event.message().is_empty());
        }
    }
}
