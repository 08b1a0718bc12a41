//! Gives the messages of a topic their keys, headers and partitions, for kafka-relay and for the sources of db-capture.
//!
//! A [`RecordPreparer`] applies the [`Settings`] to each [`ProducerRecord`], and encodes it. The changes of one key stay
//! in one partition. [`choose_partitioner`] decides how keys are placed, and [`PartitionerCheck`] notices a declared
//! partitioner that would put a key into another partition than earlier runs did.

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
