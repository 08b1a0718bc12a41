//! Finds, parses and validates AWS Identity and Access Management (IAM) policies.
//!
//! A policy can be a file of its own, or be nested, quoted as a string or URL-encoded in the output of a
//! command, a `CloudFormation` template, or a Terraform plan or state. [`find_policies`] returns each as a [`Policy`] in which every element has its line number and
//! JSON pointer. [`pattern`] matches action and resource wildcards. [`Account`] maps users, groups and roles
//! to their policies.
//!
//! ```
//! let text = r#"{"PolicyVersion": {"Document": "%7B%22Statement%22%3A%7B%22Effect%22%3A%22Allow%22%2C%22Action%22%3A%22s3%3A%2A%22%7D%7D"}}"#;
//! let found = iam::find_policies(text).unwrap();
//! let statement = &found.policies[0].statements[0];
//! assert_eq!(found.policies[0].pointer, "/PolicyVersion/Document");
//! assert!(statement.is_allow && statement.actions.matches("S3:getObject"));
//! ```

mod account;
mod attachments;
mod cloudformation;
mod find;
pub mod pattern;
mod policy;
mod template;
mod terraform;
mod tree;
mod yaml;

pub use account::{Account, Identity, MissingPolicy};
pub use find::{PolicyFile, find_policies};
pub use policy::{
    Condition, Pattern, PatternList, Policy, PolicyKind, Principal, Statement, ValidationError,
};
pub use tree::{Error, Node, Value};
