//! A `ConfigMap` to which a client writes rising numbers, and from which it reads each one back.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use kubernetes::{Client, Error, ObjectMeta};
use serde::Deserialize;
use serde_json::{Value, json};

use super::retry_after::RetryAfter;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Write,
    Read,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Success {
    /// A read returned the last acknowledged write.
    Verified,
    Other,
}

#[derive(Debug)]
pub(crate) enum Failure {
    Request(Error),
    /// A read did not return the last acknowledged write.
    LostWrite {
        written: u64,
        found: Option<String>,
    },
    /// A request to an application failed.
    Application {
        code: &'static str,
        why: String,
    },
}

impl Failure {
    pub(crate) fn code(&self) -> &'static str {
        match self {
            Self::Request(error) => error.code(),
            Self::LostWrite { .. } => "lost-write",
            Self::Application { code, .. } => code,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Request(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(error) => error.fmt(f),
            Self::Application { why, .. } => f.write_str(why),
            Self::LostWrite { written, found } => {
                write!(
                    f,
                    "write {written} was acknowledged, but the read returned {}",
                    found.as_deref().unwrap_or("nothing")
                )
            }
        }
    }
}

#[derive(Deserialize)]
struct ConfigMap {
    metadata: ObjectMeta,
    #[serde(default)]
    data: BTreeMap<String, String>,
}

pub(super) struct Register {
    namespace: String,
    name: String,
    /// Whether the server has confirmed that the object exists.
    is_created: bool,
    /// Whether a write may have reached the server.
    needs_removal: bool,
    next_operation: Operation,
    last_number: u64,
    /// The number of failed writes, which names the key to write. A write that timed out may take effect
    /// later, and must not overwrite a newer one.
    generation: u64,
    /// Whether `last_number` was acknowledged and not yet read back.
    has_unread_write: bool,
}

impl Register {
    pub(super) fn new(namespace: &str, name: String) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name,
            is_created: false,
            needs_removal: false,
            next_operation: Operation::Write,
            last_number: 0,
            generation: 0,
            has_unread_write: false,
        }
    }

    fn collection(&self) -> String {
        format!("/api/v1/namespaces/{}/configmaps", self.namespace)
    }

    pub(super) fn path(&self) -> String {
        format!("{}/{}", self.collection(), self.name)
    }

    fn key(&self) -> String {
        format!("number-{}", self.generation)
    }

    pub(super) fn removal_command(&self) -> String {
        format!("kubectl -n {} delete configmap {}", self.namespace, self.name)
    }

    pub(super) fn next_operation(&self) -> Operation {
        self.next_operation
    }

    pub(super) fn has_unread_write(&self) -> bool {
        self.has_unread_write
    }

    /// Sends the next request.
    pub(super) fn request(
        &mut self,
        client: &Client,
        retry_after: &mut RetryAfter,
        deadline: Instant,
    ) -> Result<Success, Failure> {
        if self.next_operation == Operation::Read {
            let response = retry_after.send(deadline, || client.get::<ConfigMap>(&self.path(), deadline));
            return self.finish_read(response.map(|object| object.data));
        }

        self.last_number += 1;
        let data = json!({self.key(): self.last_number.to_string()});
        let response = if self.is_created {
            let patch = json!({"data": data});
            retry_after.send(deadline, || client.patch::<Value>(&self.path(), &patch, deadline).map(drop))
        } else {
            let metadata = json!({"name": self.name, "labels": {"app.kubernetes.io/managed-by": "ha-drill"}});
            let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
            retry_after.send(deadline, || client.create(&self.collection(), &object, deadline))
        };
        self.finish_write(response)
    }

    fn finish_write(&mut self, response: Result<(), Error>) -> Result<Success, Failure> {
        self.next_operation = Operation::Read;
        self.has_unread_write = response.is_ok();
        self.needs_removal |= response.as_ref().err().is_none_or(may_have_taken_effect);
        match response {
            Ok(()) => self.is_created = true,
            Err(_) => self.generation += 1,
        }
        Ok(response.map(|()| Success::Other)?)
    }

    /// No further write is sent until an acknowledged one was read back, since it would hide a loss.
    fn finish_read(&mut self, response: Result<BTreeMap<String, String>, Error>) -> Result<Success, Failure> {
        let data = match response {
            Ok(data) => Some(data),
            Err(error) if error.is_not_found() => None,
            Err(error) => {
                self.next_operation = if self.has_unread_write { Operation::Read } else { Operation::Write };
                return Err(error.into());
            }
        };

        self.next_operation = Operation::Write;
        self.is_created = data.is_some();
        if !std::mem::take(&mut self.has_unread_write) {
            return Ok(Success::Other);
        }
        match data.and_then(|mut data| data.remove(&self.key())) {
            Some(found) if found == self.last_number.to_string() => Ok(Success::Verified),
            found => Err(Failure::LostWrite { written: self.last_number, found }),
        }
    }

    pub(super) fn remove(&self, client: &Client, deadline: Instant) -> Result<(), Error> {
        if !self.needs_removal {
            return Ok(());
        }
        let object = client.get::<ConfigMap>(&self.path(), deadline);
        match object.and_then(|object| client.delete(&self.path(), &object.metadata.uid, None, deadline)) {
            Err(error) if error.is_not_found() => Ok(()),
            result => result,
        }
    }
}

/// Whether a write with this error may have been stored all the same.
fn may_have_taken_effect(error: &Error) -> bool {
    match error {
        Error::Api { status, .. } => *status >= 500,
        Error::Http(error) => {
            !matches!(error.code(), "refused" | "resolve" | "unreachable") && !is_permanent(error)
        }
        Error::Config(_) | Error::File(_) | Error::Login { .. } => false,
    }
}

fn is_permanent(error: &impl fault::Fault) -> bool {
    error.kind() == fault::FaultKind::Invalid
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(status: u16) -> Error {
        Error::Api {
            status,
            reason: String::new(),
            message: String::new(),
            is_blocked_by_budget: false,
            retry_after: None,
        }
    }

    fn data(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    /// Returns a register whose write of `number` got this response.
    fn after_write(number: u64, response: Result<(), Error>) -> Register {
        let mut register = Register::new("default", "probe".to_owned());
        register.last_number = number;
        let _ = register.finish_write(response);
        register
    }

    #[test]
    fn an_acknowledged_write_is_verified_by_the_next_read() {
        let mut register = after_write(7, Ok(()));
        assert_eq!(register.finish_read(Ok(data(&[("number-0", "7")]))).unwrap(), Success::Verified);
        assert_eq!(register.next_operation(), Operation::Write);
    }

    #[test]
    fn an_older_number_or_a_missing_object_is_a_lost_write() {
        for response in [Ok(data(&[("number-0", "6")])), Ok(data(&[])), Err(status(404))] {
            assert_eq!(after_write(7, Ok(())).finish_read(response).unwrap_err().code(), "lost-write");
        }
    }

    #[test]
    fn a_missing_object_is_created_again() {
        let mut register = after_write(7, Ok(()));
        let _ = register.finish_read(Err(status(404)));
        assert!(!register.is_created);
        assert_eq!(register.next_operation(), Operation::Write);
    }

    #[test]
    fn nothing_is_written_until_the_acknowledged_write_was_read() {
        let mut register = after_write(7, Ok(()));
        assert_eq!(register.finish_read(Err(status(503))).unwrap_err().code(), "server-error");
        assert_eq!(register.next_operation(), Operation::Read);
        assert!(register.has_unread_write());
    }

    #[test]
    fn a_failed_write_that_takes_effect_late_is_no_lost_write() {
        let mut register = after_write(7, Err(status(504)));
        assert_eq!(register.finish_read(Ok(data(&[("number-0", "6")]))).unwrap(), Success::Other);
        register.last_number = 8;
        register.finish_write(Ok(())).unwrap();
        let stored = data(&[("number-0", "7"), ("number-1", "8")]);
        assert_eq!(register.finish_read(Ok(stored)).unwrap(), Success::Verified);
    }

    #[test]
    fn only_a_write_that_may_be_stored_needs_removal() {
        assert!(after_write(1, Ok(())).needs_removal);
        assert!(after_write(1, Err(status(504))).needs_removal);
        assert!(!after_write(1, Err(status(403))).needs_removal);
    }
}
