//! Decodes IPMI sensor states, system event log (SEL) entries and platform event traps (PET) into messages
//! and severities.
//!
//! IPMI identifies an event by three numbers: the sensor type, the event type and the state offset. SEL
//! entries carry them as bytes, and traps carry them in the specific trap number. [`Event`] holds these
//! numbers, [`SelEntry`] is a log entry, and [`Trap`] is a received trap. Unknown and OEM codes are reported
//! as numbers rather than rejected.
//!
//! ```
//! // Enterprise 1.3.6.1.4.1.3183.1.1, specific trap 65801.
//! let event = ipmi::event::Event::from_trap_number(65801);
//! assert_eq!(event.message(), "temperature: upper critical going high");
//! assert_eq!(event.severity(), Some(monitoring_records::Health::Critical));
//! ```

mod decode;
mod entry;
mod sensor_type;
mod state;
mod trap;

pub use decode::Event;
pub use entry::{SelEntry, SelRecord, SensorAddress};
pub use sensor_type::sensor_type_name;
pub use state::{SensorState, lookup_state};
pub use trap::{ENTERPRISE_OID, Trap, TrapTooShort};
