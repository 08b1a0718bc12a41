//! The sessions that stay open between scrapes. Every login is an entry in the BMC's audit log, and some BMCs
//! take seconds for one.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use redfish::OpenSession;
use serde::{Deserialize, Serialize};

/// The open session of each machine, by its name.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Sessions(Mutex<BTreeMap<String, OpenSession>>);

impl Sessions {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, OpenSession>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn take(&self, machine: &str) -> Option<OpenSession> {
        self.lock().remove(machine)
    }

    pub(crate) fn keep(&self, machine: &str, session: OpenSession) {
        self.lock().insert(machine.to_owned(), session);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }
}
