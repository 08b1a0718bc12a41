//! What a management controller (BMC) tells over Redfish, whoever made it.
//!
//! [`Bmc`] is one that is asked over HTTP, [`Tree`] one whose answers somebody
//! saved. [`read`] walks either and tells what it measures, how its parts are
//! and what its logs say:
//!
//! - all chassis, systems and managers, in the order of their names;
//! - sensors in one answer where the machine can (`$expand`), one by one where not;
//! - each subsystem from the newest form that has it: `Sensors`, `ThermalSubsystem` and
//!   `PowerSubsystem`, then `Thermal` and `Power`. Many machines mix them.
//!
//! What is absent or switched off has no value, whatever number stands there.
//! One resource that fails costs its own values and no others.

mod bmc;
mod chassis;
mod collect;
mod drive;
mod error;
mod field;
mod fuzz;
mod log;
mod parts;
mod sensor;
mod smart_storage;
mod source;
mod telemetry;
mod tree;
mod walk;

pub use bmc::{Access, Auth, Bmc};
pub use collect::read;
pub use error::{Error, Result};
pub use fuzz::fuzz;
pub use source::Source;
pub use tree::{Saving, Tree};
pub use walk::{Group, Seen, Told, Wanted};
