//! Judges the certificates of cert-manager.

use std::time::Duration;

use kubernetes::Condition;
use records::Finding;
use serde::Deserialize;

use super::model::{Clock, GRACE, Object, condition};
use crate::checks::failure;

/// cert-manager repeats a failed renewal after an hour.
const RENEWAL_GRACE: Duration = Duration::from_hours(2);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Issuance {
    conditions: Vec<Condition>,
    renewal_time: Option<String>,
    not_after: String,
}

/// A certificate whose renewal fails stays ready until it has expired, which is too late for an alarm.
pub(super) fn check(Object { metadata, status, .. }: &Object<Issuance>, clock: Clock) -> Option<Finding> {
    let target = metadata.target("certificate");
    if let Some(unready) = condition(&status.conditions, "Ready", "False") {
        let has_lasted = clock.age(&unready.changed_at)? > GRACE;
        let why = format!("it is not issued: {:.300}", unready.message);
        return if has_lasted { Some(failure("managed-certificate", &target, why)) } else { None };
    }

    if clock.age(&status.renewal_time)? <= RENEWAL_GRACE {
        return None;
    }

    Some(failure(
        "managed-certificate",
        &target,
        format!("it is not renewed, and expires at {}", status.not_after),
    ))
}
