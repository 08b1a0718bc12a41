//! A blocking client for the objects of an S3 bucket.
//!
//! A [`Bucket`] lists, reads, creates and removes objects, with conditional writes, multipart uploads and retries. An
//! object appears whole or not at all.
//!
//! It is written directly on the HTTP client: it needs only request signing, a few calls and four XML elements, whereas
//! an SDK would add an async runtime, a date library and a second HTTP stack.

mod bucket;
mod error;

pub use bucket::{Bucket, CreateOutcome, Options};
pub use error::{Error, Result};
