//! Converts certificates to output records.

use std::time::SystemTime;

use crate::source::{ChainEntry, Origin};

pub(crate) fn certificate_records<'a>(
    chains: impl Iterator<Item = &'a ChainEntry>,
    now: SystemTime,
) -> Vec<cluster_records::Certificate> {
    chains
        .flat_map(|entry| (0_u32..).zip(&entry.chain).map(move |item| certificate_record(entry, item, now)))
        .collect()
}

fn certificate_record(
    entry: &ChainEntry,
    (position, certificate): (u32, &pki::x509::Certificate),
    now: SystemTime,
) -> cluster_records::Certificate {
    let (field, link_target_path) = match &entry.origin {
        Origin::Kubeconfig { field, .. } => (Some(field.clone()), None),
        Origin::File { link_target, .. } => {
            (None, link_target.as_ref().map(|path| path.display().to_string()))
        }
        Origin::Server(_) => (None, None),
    };

    let addresses = certificate.ip_addresses.iter().map(ToString::to_string);
    cluster_records::Certificate {
        source: entry.source.clone(),
        field,
        leads_to: link_target_path,
        position,
        subject: certificate.subject.clone(),
        issuer: certificate.issuer.clone(),
        serial: certificate.serial.clone(),
        not_before: format_time(certificate.not_before),
        not_after: format_time(certificate.not_after),
        remaining_s: seconds_until(certificate.not_after, now),
        sans: certificate.dns_names.iter().cloned().chain(addresses).collect(),
        is_ca: certificate.is_ca,
        key: certificate.key_type.clone(),
        sha256: certificate.sha256.clone(),
    }
}

/// Formats a time as RFC 3339 in whole seconds, the precision of X.509 validity times.
pub(crate) fn format_time(time: SystemTime) -> String {
    cli::rfc3339(time).to_string().replace(".000Z", "Z")
}

/// Returns the seconds from `now` until `end`; negative if `end` has passed.
pub(crate) fn seconds_until(end: SystemTime, now: SystemTime) -> i64 {
    let whole_seconds = |duration: std::time::Duration| i64::try_from(duration.as_secs()).unwrap_or(i64::MAX);
    match end.duration_since(now) {
        Ok(remaining) => whole_seconds(remaining),
        Err(overdue) => -whole_seconds(overdue.duration()),
    }
}
