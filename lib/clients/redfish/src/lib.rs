//! Collects sensor readings, component health and log entries from any vendor's BMC over Redfish.
//!
//! A [`Source`] provides Redfish resources: [`Bmc`] fetches them over HTTP, and [`SavedTree`] reads saved
//! responses from disk. [`collect()`] walks a source and returns a [`Report`]. The walk:
//!
//! - visits all chassis, systems and managers, sorted by path;
//! - fetches sensors in one request if the BMC supports `$expand`, otherwise one by one;
//! - reads each subsystem from the newest schema that has it: `Sensors`, `ThermalSubsystem` and
//!   `PowerSubsystem`, then `Thermal` and `Power`. Many BMCs mix them;
//! - then follows all remaining links, and reports every `Status` that has a health.
//!
//! An absent or disabled component has no value, whatever number the BMC reports. A resource that fails loses
//! only its own values.

mod bmc;
mod chassis;
mod collect;
mod discovery;
mod drive;
mod error;
mod excerpt;
mod field;
mod fuzz;
pub mod lenient;
mod log;
mod resources;
mod sensor;
mod smart_storage;
mod source;
mod sweep;
mod systems;
mod telemetry;
mod tree;
mod vendor;
mod walk;

pub use bmc::{Auth, Bmc, ConnectOptions, LOGOUT_TIMEOUT, OpenSession, Reply, base_url};
pub use collect::collect;
pub use error::{Error, Result};
pub use fuzz::fuzz;
pub use source::Source;
pub use tree::{RecordingSource, SavedTree};
pub use walk::{CollectOptions, Group, Report, SeenEntries};
