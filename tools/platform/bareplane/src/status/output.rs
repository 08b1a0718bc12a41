//! Validates the output of a check, so that the areas can read it without dropping what they do not understand.

use records::{Finding, Status};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::cluster::{Certificate, Member, Server, VirtualAddress};
use super::facts::{Disk, FileAge, Firewall, OperationState, Sample, SilentNode, Unit};
use super::line::Line;
use super::probes::Probe;
use super::services::{Lag, Scrape};

/// Returns why the output of a check that has ended is not its complete result.
pub(super) fn defect(name: &str, probe: &Probe) -> Option<String> {
    let failure = || if probe.status == Some(0) { None } else { Some(probe.problem()) };
    let unreadable = || unreadable_line(probe);
    let missing = |kind| missing_record(probe, kind);
    let verdict = || unexplained(probe, Finding::is_failing);

    match name {
        "login" => None,
        "units" | "steps" | "ages" | "disks" | "shippers" | "pods" | "machine" => {
            failure().or_else(unreadable)
        }
        "operation" | "firewall" => failure().or_else(unreadable).or_else(|| missing(name)),
        "haproxy" => failure().or_else(unreadable).or_else(|| missing("lb-server")),
        "vip" => unreadable().or_else(|| missing("vip")).or_else(|| {
            // An address without exactly one holder explains the status.
            let addresses = probe.records::<VirtualAddress>("vip");
            if addresses.iter().all(VirtualAddress::has_one_holder) { failure() } else { None }
        }),
        "etcd" => unreadable().or_else(|| missing("etcd-member")).or_else(verdict),
        "nodes" | "urls" | "log-servers" => unreadable().or_else(|| missing("finding")).or_else(verdict),
        // cert-expiry ends with 1 for a warning too.
        "certificates" | "tls" => {
            unreadable().or_else(|| unexplained(probe, |finding| finding.status != Status::Pass))
        }
        "hardware" if probe.records::<Scrape>("scrape").iter().any(|scrape| !scrape.complete) => unreadable(),
        // Their areas know what status 1 means.
        "logs" | "kafka" => unreadable(),
        _ => unreadable().or_else(verdict),
    }
}

fn unreadable_line(probe: &Probe) -> Option<String> {
    let line = probe.lines.iter().find(|line| !is_readable(line))?;
    Some(format!("its output cannot be read: {:.200}", line.to_string()))
}

fn missing_record(probe: &Probe, kind: &str) -> Option<String> {
    let mut records = probe.lines.iter().filter_map(Line::as_record);
    if records.any(|record| record["record"] == kind) {
        return None;
    }
    Some(format!("it has printed no {kind}"))
}

/// Returns the check's message if it has ended with 1, although no finding says why.
fn unexplained(probe: &Probe, is_cause: impl Fn(&Finding) -> bool) -> Option<String> {
    if probe.status != Some(1) || probe.records("finding").iter().any(is_cause) {
        return None;
    }
    Some(probe.problem())
}

fn is_readable(line: &Line) -> bool {
    match line {
        Line::Record(record) => has_needed_fields(record),
        Line::Damaged(text) | Line::Hint(text) | Line::Text(text) => is_message(text),
    }
}

/// Whether a line has the form `tool: text` or `hint: text`.
fn is_message(line: &str) -> bool {
    line.split_once(": ").is_some_and(|(tool, _)| !tool.contains([' ', '"']))
}

/// Whether a record has the fields that the areas read from its type.
fn has_needed_fields(record: &Value) -> bool {
    fn has_type<T: DeserializeOwned>(record: &Value) -> bool {
        T::deserialize(record).is_ok()
    }

    match record["record"].as_str() {
        Some("finding") => has_type::<Finding>(record),
        Some("lb-server") => has_type::<Server>(record),
        Some("vip") => has_type::<VirtualAddress>(record),
        Some("etcd-member") => has_type::<Member>(record),
        Some("certificate") => has_type::<Certificate>(record),
        Some("scrape") => has_type::<Scrape>(record),
        Some("lag") => has_type::<Lag>(record),
        Some("unit") => has_type::<Unit>(record),
        Some("file-age") => has_type::<FileAge>(record),
        Some("disk") => has_type::<Disk>(record),
        Some("sample") => has_type::<Sample>(record),
        Some("silent-node") => has_type::<SilentNode>(record),
        Some("firewall") => has_type::<Firewall>(record),
        Some("operation") => has_type::<OperationState>(record),
        _ => record.is_object(),
    }
}
