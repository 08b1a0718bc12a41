//! The topics of a capture, for the commands that write, copy and check them.
//!
//! Each table has a topic, whose first partition holds its change records in one order: a snapshot, the changes
//! since, perhaps another snapshot, and so on. [`Marks`] in the headers number the messages and carry the columns, so
//! a sink can prove that it has missed none.
//!
//! A compacted topic holds the [`State`]: the source's position, which it commits together with the records, each
//! step's heartbeat and problems, and the requests for snapshots. So no step needs a disk, and the steps can be checked
//! and repaired from anywhere.
//!
//! [`Selection`] compares the table names of the document with the database. A table's life is a [`Phase`].
//! [`follow`] keeps a sink's [`Copies`] up to date, and [`Stream::findings`] judges the state. A [`Comparison`]
//! proves a copy, with the hashes of a [`Digester`]. A [`ResultFollower`] drives the same [`Copies`] from the results of queries.

mod comparison;
mod dbt_build;
mod digest;
mod follower;
mod former;
mod health;
mod observer;
mod results;
mod selection;
mod similar;
mod state;
mod stream;
mod table_state;

pub use comparison::{Comparison, Pass, Suspects, Verdict, VerifierState};
pub use dbt_build::{DbtBuild, DbtProblem};
pub use digest::Digester;
pub use follower::{Change, Copies, CopyState, FollowOptions, Rejected, follow};
pub use former::{FormerStep, find_left_over_slots, left_over_steps, remove_command};
pub use health::resnapshot_command;
pub use observer::{Count, Observer};
pub use results::{ExpectedResults, ResultFollower, spark_report};
pub use selection::{Decision, Selection};
pub use state::{
    CopyStatus, Entry, Heartbeat, HiddenTable, Problem, SinkState, SourceState, State, StateReader,
    WaitingColumns, now_ms,
};
pub use stream::{HEARTBEAT_INTERVAL, MAX_MESSAGE_BYTES, Stream, Writer, copy_name, warehouse_column};
pub use streaming_records::{Marks, Position};
pub use table_state::{PartialSnapshot, Phase, TableState};
