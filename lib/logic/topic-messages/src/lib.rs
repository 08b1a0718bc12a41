//! Builds the messages of a topic, and runs the loop that consumes and commits them.
//!
//! kafka-relay and the sources of db-capture give messages their keys, headers and partitions here. A
//! [`RecordPreparer`] applies the [`Settings`] to each [`ProducerRecord`], and encodes it. The changes of one key stay
//! in one partition. [`choose_partitioner`] decides how keys are placed, and [`PartitionerCheck`] notices a declared
//! partitioner that would put a key into another partition than earlier runs did.
//!
//! kafka-relay, stream-agg and record-clean read their topics in the [`consumer_loop`].

pub mod consumer_loop;
mod key_change;
mod partitioner_check;
mod partitioner_choice;
mod prepare;
mod record;
mod settings;
mod value_fields;

pub use partitioner_check::PartitionerCheck;
pub use partitioner_choice::choose_partitioner;
pub use prepare::{Delivery, RecordPreparer};
pub use record::{InvalidMessage, ProducerRecord};
pub use settings::{Header, HeaderValue, Partitioning, Settings, check_source_key};
