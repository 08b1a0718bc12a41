//! Parses and validates handwritten YAML documents, and reports all errors at once.
//!
//! [`parse`] builds a tree of [`Node`]s with line and column numbers. It accepts one document of at most
//! [`MAX_BYTES`] and [`MAX_DEPTH`] levels, without anchors, tags or duplicate keys. Plain scalars follow the
//! YAML 1.2 core schema, so `off`, `no` and `yes` are strings. As in kubectl, the lines inside brackets and quotes
//! may have any indentation. [`kubectl`] reads the dialect of manifests instead, and [`write()`] writes YAML.
//!
//! A [`Field`] is a cursor into that tree for building a typed model. Errors are collected in [`Problems`]
//! while reading continues, so that the author sees all of them in one run:
//!
//! ```
//! use yaml::{Field, Problems};
//!
//! let tree = yaml::parse("name: lab\nprot: 6443\n").unwrap();
//! let problems = Problems::default();
//! if let Some(mut keys) = Field::root(&tree, &problems).mapping() {
//!     let name: Option<String> = keys.required("name", Field::text);
//!     let port: Option<u16> = keys.optional("port", |field| field.integer(1..=65535));
//!     assert_eq!((name.as_deref(), port), (Some("lab"), None));
//!     keys.finish();
//! }
//! let errors = problems.into_sorted();
//! assert_eq!(errors[0].to_string(), "line 2 column 1: prot: unknown key; did you mean `port`?");
//! ```
//!
//! All of this builds on [`syntax`], the tree of any YAML text. [`edit`] changes such a text in place, and [`manifests`]
//! finds the containers and labels of Kubernetes objects in it.

pub mod edit;
mod explain;
mod field;
pub mod kubectl;
pub mod manifests;
mod parse;
mod problem;
mod protection;
mod scalar;
mod suggest;
pub mod syntax;
mod tree;
mod write;

pub use crate::syntax::MAX_DEPTH;
pub use explain::DocumentKind;
pub use field::{Field, MappingReader};
pub use parse::{MAX_BYTES, parse, parse_all, parse_with_limit};
pub use problem::{Problem, Problems};
pub use protection::{Protection, add_protection_hints, refuse_empty_protections};
pub use suggest::closest;
pub use tree::{Entry, Node, Value};
pub use write::{flow_scalar, write};

// Lets the tests in `tests/` refer to the crate by its name.
#[cfg(test)]
extern crate self as yaml;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
