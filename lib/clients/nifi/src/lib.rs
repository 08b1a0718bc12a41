//! Apache NiFi: flows as it reads them, what its extensions take, its REST API.
//!
//! A flow is made of [`Group`]s, whose components are of a [`Kind`](kind::Kind);
//! [`Group::snapshot`] gives what NiFi calls a `RegisteredFlowSnapshot`. All
//! identifiers are made of names, so the same flow is the same bytes. A
//! [`Catalogue`] tells what a release's extensions take, [`check`] whether a flow is
//! one for them, [`Api`] is a server.
//!
//! ```
//! use nifi::{Group, Processor, Schedule, kind};
//! let mut flow = Group::new(&"2.3.0".parse().unwrap(), "shop", "");
//! let split = Processor {
//!     kind: &kind::SPLIT_LINES, name: "Split", at: (0, 0), own: vec![],
//!     properties: vec![("Line Split Count", "1".into())],
//!     ends: &["splits", "original", "failure"], retried: &[],
//!     schedule: Schedule::Always, primary: false,
//! };
//! flow.processor(split);
//! let snapshot = flow.snapshot(&[]);
//! assert_eq!(snapshot["flowContents"]["processors"][0]["name"], "Split");
//! ```
//!
//! # Text
//! Wherever a property stands, `#{name}` is a parameter and `${…}` an expression.
//! [`is_plain`] tells whether a text is neither. NiFi has signs to escape both, but
//! 2.3 gives some of them back as they were written: so a text that is not plain
//! may stand in no property but as [`regex`].

mod api;
mod catalogue;
mod check;
mod compare;
mod entity;
mod error;
mod flow;
pub mod kind;
mod merge;
mod name;
mod text;

pub use api::{Api, ParameterContext, Run};
#[doc(hidden)]
pub use catalogue::fuzz;
pub use catalogue::{Catalogue, Extension, Property};
pub use check::{Flaw, check};
pub use compare::{Defaults, GROUP, lines};
pub use entity::{Component, ConnectionStatusSnapshot, ControllerServiceEntity, ProcessorEntity};
pub use error::{Error, Result};
pub use flow::{Group, Node, Parameter, Processor, Schedule, Version};
pub use merge::{KeepsProperty, added_components, merge, rendered_part};
pub use name::uuid;
pub use text::{is_plain, regex};
