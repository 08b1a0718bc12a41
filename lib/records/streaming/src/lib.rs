//! Record types of the commands that move rows between databases, Kafka, data lakes and warehouses.
//!
//! The main types are [`Message`] and [`Lag`] for Kafka, [`RowChange`] and [`Checkpoint`] for extraction,
//! [`LakeFile`] and [`Load`] for sinks, and [`DagRun`] for Airflow. Their serialized form is a public format,
//! and their doc comments are the descriptions in the JSON Schemas.

mod bookmark;
mod columns;
mod dag;
mod extract;
mod key_range;
mod lag;
mod lake;
mod marks;
mod message;
mod page;
mod relation;
mod step_progress;
mod warehouse;

pub use self::page::*;
pub use bookmark::{Bookmark, Fingerprint};
pub use columns::SourceColumns;
pub use dag::{DagRun, DagState};
pub use extract::{
    ChangeSource, Checkpoint, HeldRows, LogColumn, LogPosition, OpenTransaction, PublicationVersion,
    RowChange, RowDigest, RowOp, TableSample, TransactionStage,
};
pub use key_range::{KeyBound, KeyRange};
pub use lag::{Lag, LagState};
pub use lake::{LakeColumn, LakeFile, LakeMaintenance, LakeTable};
pub use marks::{Marks, Position};
pub use message::Message;
pub use relation::Relation;
pub use step_progress::{DroppedRows, JobReport, LastCommit, StepReport, WindowProgress};
pub use warehouse::{Load, LoadPlan};
