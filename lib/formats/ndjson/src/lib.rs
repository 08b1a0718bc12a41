//! Finds the fields a step needs in lines of JSON, and refuses what is broken.
//!
//! [`Fields`] holds the paths that are wanted. [`Fields::find`] goes over a
//! line once: it checks that the whole line is one JSON object, as strictly as
//! `serde_json` does, and borrows the wanted values from it. Nothing is copied,
//! numbers keep their exact text, and of fields that stand twice the last wins.
//! [`each`] hands out all fields of a row, wanted or not, and [`quote`] writes a text.
//! [`Lines`] splits input into lines without holding more than a bound, and [`Named`] tells of fields
//! that somebody named and no row has.
//!
//! ```
//! let mut fields = ndjson::Fields::new();
//! let country = fields.want("meta.country")?;
//! let mut found = fields.none();
//! fields.find(br#"{"id":1,"meta":{"country":"SE"}}"#, &mut found).unwrap();
//! assert_eq!(found[country].text().as_deref(), Some("SE"));
//!
//! let broken = fields.find(br#"{"id":01}"#, &mut found).unwrap_err();
//! assert_eq!(broken.to_string(), "column 8: expected a comma or the end of the object");
//! # Ok::<(), ndjson::PathError>(())
//! ```

mod fields;
mod lines;
mod named;
mod scan;
mod shape;
mod value;

pub use fields::{Fields, PathError, names};
pub use lines::{Block, Line, Lines};
pub use named::{Mistaken, Named};
pub use scan::{Broken, Why, each, items};
pub use shape::Habit;
pub use value::{Text, Value, emptied, escape, quote};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as ndjson;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
