//! Replaces `loader` in the demo's minimal build, which has no credential providers.

use std::time::Duration;

use fault::FailureReason;

use crate::source::Source;
use crate::{Credentials, SharedConfig};

pub(crate) enum Loader {}

impl Loader {
    pub(crate) fn new(
        _: &SharedConfig,
        _: &http_client::Options,
        _: Duration,
    ) -> Result<Self, FailureReason> {
        Err(FailureReason::not_in_minimal_build("AWS"))
    }

    pub(crate) fn instance_region(&self) -> Result<Option<String>, FailureReason> {
        match *self {}
    }

    pub(crate) fn credentials(&self, _: Source, _: &str) -> Result<Credentials, FailureReason> {
        match *self {}
    }
}

pub(crate) use std::convert::identity as explain_missing_role;
