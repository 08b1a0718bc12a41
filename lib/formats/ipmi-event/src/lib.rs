//! What sensors of a machine say, in words: the states they are in, the entries of its event log
//! (SEL) and the platform event traps (PET) it sends.
//!
//! IPMI has one way to say that something happened: the type of a sensor, the type of its states,
//! and the number of one of them. Log entries carry these three as bytes, traps as the number of
//! the trap. [`Event`] is what they have in common, [`Entry`] one of the log, [`Trap`] one that was
//! sent.
//!
//! ```
//! // Enterprise 1.3.6.1.4.1.3183.1.1, specific trap 65801.
//! let event = ipmi_event::Event::of_trap(65801);
//! assert_eq!(event.message(), "temperature: upper critical going high");
//! assert_eq!(event.severity(), Some(monitoring_records::Health::Critical));
//! ```

mod entry;
mod event;
mod kind;
mod state;
mod trap;

pub use entry::{Entry, Source, What};
pub use event::Event;
pub use kind::kind;
pub use state::{State, state};
pub use trap::{ENTERPRISE, TooShort, Trap};
