//! Checks, plans, applies and undoes objects that a server stores by name: templates, dashboards, parameters.
//!
//! A command implements [`ObjectServer`] for its server and lists the desired state as [`DesiredObject`]
//! values. This module guarantees the rest:
//!
//! - The journal is written before the first object, so the next apply resumes a killed one.
//! - apply reads every change back, and reports one that is not in effect.
//! - The journal records the [`ServerIdentity`], and undo refuses any other server.
//! - undo reverts only the fields that apply changed.

mod apply;
mod diff;
mod journal;
mod undo;

use std::time::SystemTime;

use fault::Result;
use records::{Change, Finding};
use serde_json::Value;

pub use apply::{Applied, apply};
pub use diff::{check, is_superset, plan};
pub use journal::ServerIdentity;
pub use undo::{Undone, undo};

/// The receiver of each batch of changes, as soon as it is known.
pub type OnChanges<'a> = &'a mut dyn FnMut(&[Change]) -> Result<()>;

/// A server that stores objects by name.
pub trait ObjectServer {
    /// Identifies the server: by its own ID where it has one, else by URL, account or region.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn target(&mut self) -> Result<ServerIdentity>;

    /// Reads an object; `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn read(&mut self, name: &str) -> Result<Option<Value>>;

    /// Drops cached responses, so that the next [`ObjectServer::read`] sees the server's current state.
    fn invalidate_cache(&mut self) {}

    /// Creates or replaces an object.
    ///
    /// # Errors
    /// Fails if the server rejects it.
    fn write(&mut self, name: &str, object: &Value) -> Result<()>;

    /// Deletes an object; one that is already gone is no error.
    ///
    /// # Errors
    /// Fails if the server rejects the request.
    fn remove(&mut self, name: &str) -> Result<()>;

    /// Lists managed objects that the document no longer names, and that apply deletes.
    ///
    /// # Errors
    /// Fails if the request fails.
    fn list_orphans(&mut self, _desired: &[DesiredObject]) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Whether the live object equals the desired one in all managed fields. A managed field that the
    /// document omits must be absent or at its default, which [`is_superset`] alone does not check.
    fn is_up_to_date(&self, live: &Value, desired: &Value) -> bool;

    /// Builds the object to write, which keeps the live object's unmanaged fields. The plan shows this
    /// value, so [`ObjectServer::write`] must send nothing else.
    ///
    /// # Errors
    /// Returns the reason if the live object cannot be changed in this way.
    fn merge(
        &self,
        _name: &str,
        _live: Option<&Value>,
        desired: &Value,
    ) -> std::result::Result<Value, RefusedChange> {
        Ok(desired.clone())
    }

    /// Returns a reason to leave a live object alone, such as another owner.
    fn skip_reason(&self, _name: &str, _live: &Value) -> Option<RefusedChange> {
        None
    }

    /// Reports differences in the effective state that writing objects does not remove, such as an index
    /// that still runs the old policy. check and plan call it, and apply after its changes.
    ///
    /// # Errors
    /// Fails if a request fails.
    fn unresolved_findings(&mut self, _desired: &[DesiredObject]) -> Result<Vec<Finding>> {
        Ok(Vec::new())
    }

    /// Whether the object was edited since apply read it back. Override this to ignore fields that the
    /// server changes by itself, such as a status.
    fn is_edited(&self, live: &Value, read_back: &Value) -> bool {
        live != read_back
    }

    /// For a journal that records no target: whether this object, whose content matches, is the one that
    /// was written, and not a copy on another server. The apply ended at `applied_at`.
    ///
    /// # Errors
    /// Fails if a request fails.
    fn is_original(&mut self, _name: &str, _live: &Value, _applied_at: SystemTime) -> Result<bool> {
        Ok(true)
    }

    /// Returns the number of changes that [`ObjectServer::apply_batch`] gets in one call.
    fn batch_size(&self) -> usize {
        1
    }

    /// Applies changes in order, and returns those that the server rejects.
    ///
    /// # Errors
    /// Fails if the server is unavailable; the next apply resumes.
    fn apply_batch(&mut self, changes: &[DesiredObject]) -> Result<Vec<RefusedChange>> {
        for change in changes {
            match &change.object {
                Some(object) => self.write(&change.name, object)?,
                None => self.remove(&change.name)?,
            }
        }
        Ok(Vec::new())
    }
}

/// A change that is needed and cannot be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedChange {
    /// The name of the object that could not be changed.
    pub name: String,
    /// The reason that the change was refused, in a few words.
    pub reason: String,
    /// The action that the user can take, if known.
    pub fix: Option<String>,
}

/// The desired state of one object.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredObject {
    /// The name under which the server stores the object.
    pub name: String,
    /// The object's content; `None` if it should not exist.
    pub object: Option<Value>,
}

/// Like [`ObjectServer::is_up_to_date`], but for objects that may be absent.
fn is_in_sync(server: &impl ObjectServer, live: Option<&Value>, desired: Option<&Value>) -> bool {
    match (live, desired) {
        (Some(live), Some(desired)) => server.is_up_to_date(live, desired),
        (live, desired) => live.is_none() && desired.is_none(),
    }
}
