//! A blocking MongoDB client on the official driver, which does discovery, TLS and authentication.
//!
//! [`ConnectionString`] reads the URLs that any driver takes, and names the options that have no effect. A
//! [`Client`] runs one command at a time on the primary, and stops waiting on a stop request. It does not
//! retry: after a failover, the caller repeats an idempotent command.
//!
//! [`append_json`] encodes JSON as BSON without losing digits.
//!
//! ```
//! let mut row = mongo::bson::RawDocumentBuf::new();
//! mongo::append_json(&mut row, br#"{"id":"a","n":12.5}"#, &[]).unwrap();
//! assert_eq!(row, mongo::bson::rawdoc! { "id": "a", "n": 12.5 });
//! ```

mod client;
mod connection_string;
mod document;
mod error;
mod number;
mod runtime;
mod tls;
mod topology;

pub use client::Client;
pub use connection_string::{ConnectionString, Overrides};
pub use document::{EncodeError, append_json};
pub use error::{Error, Result, is_retryable_code};
pub use mongodb::bson;
pub use number::Number;
