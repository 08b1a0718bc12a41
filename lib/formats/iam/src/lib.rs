//! Policies of AWS Identity and Access Management.
//!
//! People keep them in files, and get them from commands that wrap them, quote them as a text, or
//! encode them as part of a URL. [`read`] finds them all, and keeps the line of every part. What a
//! policy allows is told by [`pattern`]; who has which policies by [`Account`].
//!
//! ```
//! let text = r#"{"PolicyVersion": {"Document": "%7B%22Statement%22%3A%7B%22Effect%22%3A%22Allow%22%2C%22Action%22%3A%22s3%3A%2A%22%7D%7D"}}"#;
//! let found = iam::read(text).unwrap();
//! let statement = &found.policies[0].statements[0];
//! assert_eq!(found.policies[0].pointer, "/PolicyVersion/Document");
//! assert!(statement.allow && statement.actions.matches("S3:getObject"));
//! ```

mod account;
mod find;
pub mod pattern;
mod policy;
mod template;
mod tree;

pub use account::{Account, Holder, Missing};
pub use find::{Found, read};
pub use policy::{Condition, Fault, Kind, Policy, Principal, Statement, Term, Terms};
pub use tree::{Error, Node, Value};
