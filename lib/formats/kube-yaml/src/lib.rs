//! Converts YAML manifests to JSON as kubectl and Helm do.
//!
//! Kubernetes' tools read YAML through `sigs.k8s.io/yaml`, a dialect of YAML 1.1: `no` and `off` are false,
//! `0644` is octal, and aliases and merge keys (`<<`) are expanded. [`parse_all`] returns the [`Document`]s
//! of a file. It refuses what it cannot convert in the same way, such as custom tags, and a key that occurs
//! twice. Size and depth are limited after the expansion of aliases too.
//!
//! ```
//! let documents = kube_yaml::parse_all("{debug: no, country: 'no', mode: 0644}").unwrap();
//! assert_eq!(documents[0].value.to_string(), r#"{"debug":false,"country":"no","mode":420}"#);
//! ```

mod parse;
mod scalar;

pub use parse::{Document, parse_all};
