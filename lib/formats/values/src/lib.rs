//! Parses timestamps, durations, numbers, booleans and addresses by the rules in bareplane(7), so that all
//! commands agree.
//!
//! The [`time`] module handles timestamps and the calendar, [`Decimal`] holds numbers without loss of
//! precision, [`Address`] is a host and a port, and [`wildcard`] matches patterns.
//!
//! ```
//! use std::time::Duration;
//!
//! // Different spellings give the same instant. The default time zone is UTC.
//! for text in ["2026-01-31T12:00:00.5Z", "2026-01-31 13:00:00.500000000 +0100", "2026-01-31T12:00:00.5"] {
//!     assert_eq!(values::time::parse_micros(text), Some(1_769_860_800_500_000));
//! }
//! assert_eq!(values::parse_duration("1h 30m"), Some(Duration::from_secs(5400)));
//! // Equal numbers have the same canonical form.
//! assert_eq!(values::number::canonical("7.0"), "7");
//! assert_eq!(values::parse_boolean("yes"), Some(true));
//! ```
//!
//! [`units`] and [`cidr`] add sizes and networks. [`quoting`] and [`unit_file`] keep a value text in a shell, a URL or a
//! systemd unit, and [`typography`] recognises the quotes and dashes of word processors.

mod address;
pub mod cidr;
mod duration;
pub mod number;
pub mod quoting;
pub mod time;
pub mod typography;
pub mod unit_file;
pub mod units;
pub mod wildcard;

pub use address::{Address, AddressError};
pub use duration::{format_duration, parse_duration};
pub use number::Decimal;

/// Parses a boolean as users, databases and spreadsheets write it, such as `yes`, `t`, `off` or `1.0`.
/// Ignores case.
pub fn parse_boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" | "1.0" => Some(true),
        "false" | "f" | "no" | "n" | "off" | "0" | "0.0" => Some(false),
        _ => None,
    }
}
