//! Record types of the commands that collect, parse and ship logs.
//!
//! The types are [`LogLines`], [`LogMatch`] and [`WaitingBatch`]. Their serialized form is a public format,
//! and their doc comments are the descriptions in the JSON Schemas.

mod lines;
mod pods;

pub use lines::{LogLines, LogMatch, WaitingBatch};
pub use pods::{ContainerFormat, PodFormats};
