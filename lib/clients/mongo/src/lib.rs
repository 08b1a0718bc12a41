//! A minimal blocking MongoDB client that runs commands on the primary.
//!
//! A [`Client`] discovers the primary among the hosts of a [`ConnectionString`], connects to it (TLS,
//! SCRAM-SHA-256) and runs one command at a time. After a broken connection or a failover, the next command
//! reconnects, so a caller only has to repeat an idempotent command.
//!
//! [`Document::from_json`] encodes JSON as BSON without losing digits. Responses are decoded to JSON.
//!
//! The official driver is not used: it needs an async runtime and some thirty crates, while the protocol used
//! here is a 16-byte header, twenty value types and a handshake.
//!
//! ```
//! let row = mongo::Document::from_json(br#"{"id":"a","n":12.5}"#).unwrap();
//! assert_eq!(mongo::decode(&row.to_bytes()).unwrap().to_string(), r#"{"id":"a","n":12.5}"#);
//! ```

mod client;
mod connection;
mod connection_string;
mod decode;
mod document;
mod error;
mod number;
mod scram;

pub use client::Client;
pub use connection_string::ConnectionString;
pub use decode::decode;
pub use document::{Document, EncodeError};
pub use error::{Error, Result, is_retryable_code};
pub use number::Number;
