//! Gives the messages of a topic their keys, headers and partitions, for kafka-relay and for the sources of db-capture.
//!
//! A [`RecordPreparer`] applies the [`Settings`] to each [`ProducerRecord`], and encodes it. The changes of one key stay
//! in one partition. [`PartitionerCheck`] notices a run that would put a key into another partition than earlier ones.

mod key_change;
mod partitioner_check;
mod prepare;
mod record;
mod settings;
mod value_fields;

pub use partitioner_check::PartitionerCheck;
pub use prepare::{Delivery, RecordPreparer};
pub use record::{InvalidMessage, ProducerRecord};
pub use settings::{Header, HeaderValue, Partitioning, Settings, check_source_key};
