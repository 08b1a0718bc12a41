//! Reads hardware metrics and events from a baseboard management controller (BMC) of any vendor over IPMI
//! 2.0.
//!
//! [`Bmc`] is an authenticated RMCP+ session with an encrypting cipher suite, or the kernel's device for
//! the local BMC. [`read`] uses it to fill a
//! [`Report`] with sensor readings, component health, power consumption and new event log entries.
//!
//! The sensor data records (SDR) change only with the hardware and take longer to read than everything else,
//! so [`SdrCache`] keeps them for the next run. A failing sensor does not affect the readings of the others.
//!
//! [`event`] decodes the records of the event log, and the traps that carry them.

mod bmc;
mod chassis;
mod cipher;
mod conversion;
mod error;
pub mod event;
mod lan;
mod local;
mod login;
mod read;
mod sdr;
mod sel;
mod sensor;
mod transport;
mod unit;
mod wire;

pub use bmc::{Bmc, Privilege, SessionOptions};
pub use cipher::Cipher;
pub use error::{Error, Result};
pub use local::is_local;
pub use read::{Group, ReadOptions, Report, read};
pub use sdr::SdrCache;
pub use sel::SelCursor;

/// The fuzzing entry point: parses `bytes` both as a packet and as a sensor data record.
#[doc(hidden)]
pub fn parse(bytes: &[u8]) {
    let _ = wire::Packet::parse(bytes, 16);
    let _ = sdr::Sensor::parse(bytes);
}
