//! A bulk API client for Elasticsearch and `OpenSearch` that tracks the outcome of each document.
//!
//! A [`Bulk`] holds documents in the request format. [`Index::deliver`] sends it until every document has a
//! final [`Outcome`]: created, duplicate, or rejected with a reason. Only the documents that failed
//! transiently are retried: a whole request after 429 or 503, single documents after the same item statuses,
//! and the two halves of a request after 413. Every document has an ID, so an index stores it once, even if it
//! is sent twice.
//!
//! <https://www.elastic.co/docs/api/doc/elasticsearch/operation/operation-bulk>

mod bulk;
mod deliver;
mod response;

pub use bulk::{Bulk, Document};
pub use deliver::{DeliveryReport, Error, Index, Rejection};
pub use response::{Outcome, parse_outcomes};
