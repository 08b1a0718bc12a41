//! Builds, validates and deploys Apache NiFi flows.
//!
//! A flow is a tree of [`ProcessGroup`]s whose components each have a
//! [`ComponentType`](component_type::ComponentType). [`ProcessGroup::snapshot`] serializes the flow as a
//! `RegisteredFlowSnapshot`. All identifiers are derived from names, so the same flow always gives the same
//! bytes.
//!
//! A [`Catalogue`] describes the extensions of a NiFi release, and [`check`] validates a flow against it.
//! [`Api`] is a client for a server's REST API.
//!
//! ```
//! use nifi::{ProcessGroup, Processor, Retries, Schedule, component_type};
//! let mut flow = ProcessGroup::new(&"2.3.0".parse().unwrap(), "shop", "");
//! let split = Processor {
//!     kind: &component_type::SPLIT_TEXT, name: "Split", position: (0, 0), dynamic_properties: vec![],
//!     properties: vec![("Line Split Count", "1".into())],
//!     auto_terminated: &["splits", "original", "failure"], retried_relationships: &[],
//!     retries: Retries::Penalizing, schedule: Schedule::Always, primary_node_only: false,
//! };
//! flow.add_processor(split);
//! let snapshot = flow.snapshot(&[]);
//! assert_eq!(snapshot["flowContents"]["processors"][0]["name"], "Split");
//! ```
//!
//! # Text in properties
//! In any property value, NiFi reads `#{name}` as a parameter and `${…}` as an expression. [`is_literal`]
//! tells whether text contains neither. NiFi has escapes for both, but 2.3 leaves some of them in the value.
//! Text that is not literal may therefore appear in a property only through [`escape_regex`].

mod api;
mod catalogue;
mod check;
mod compare;
pub mod component_type;
mod descriptors;
mod entity;
mod error;
mod escape;
mod flow;
mod identifier;
mod merge;
mod parameter_context;
mod response;

pub use api::{Api, RunAction};
#[doc(hidden)]
pub use catalogue::fuzz;
pub use catalogue::{Catalogue, Extension, Property};
pub use check::{Violation, check};
pub use compare::{GROUP_KEY, PropertyDefaults, flatten_settings};
pub use entity::{Bulletin, Component, ConnectionStatusSnapshot, ControllerServiceEntity, ProcessorEntity};
pub use error::{Error, Result};
pub use escape::{escape_regex, is_literal};
pub use flow::{
    Connectable, Parameter, ProcessGroup, Processor, Retries, SECRET_PROPERTY_PREFIX, Schedule, Version,
};
pub use identifier::uuid;
pub use merge::{KeepsProperty, added_components, merge, rendered_part};
pub use parameter_context::ParameterContext;
