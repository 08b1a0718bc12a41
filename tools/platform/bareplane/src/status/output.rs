//! Validates the output of a check, so that the areas can read it without dropping what they do not understand.

use records::{Finding, Status};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::cluster::{Certificate, Member, Server, VirtualAddress};
use super::facts::{Disk, FileAge, Firewall, OperationState, Sample, SilentNode, Unit};
use super::probes::Probe;
use super::services::{Lag, Scrape};

/// Returns why the output of a check that has ended is not its complete result.
pub(super) fn defect(name: &str, probe: &Probe) -> Option<String> {
    let unless_success = || if probe.status == Some(0) { None } else { Some(probe.problem()) };
    let records = || unreadable(probe, &|line| is_message(line) || is_record(line));
    let require = |kind: &str| {
        if probe.records::<Value>(kind).is_empty() { Some(format!("it has printed no {kind}")) } else { None }
    };
    let verdict = || unexplained(probe, Finding::is_failing);

    match name {
        "login" => None,
        "units" | "steps" | "ages" | "disks" | "shippers" | "pods" | "machine" => {
            unless_success().or_else(records)
        }
        "operation" | "firewall" => unless_success().or_else(records).or_else(|| require(name)),
        "haproxy" => unless_success().or_else(records).or_else(|| require("lb-server")),
        "vip" => records().or_else(|| require("vip")).or_else(|| {
            let addresses = probe.records::<VirtualAddress>("vip");
            addresses.iter().all(VirtualAddress::has_one_holder).then(unless_success).flatten()
        }),
        "etcd" => records().or_else(|| require("etcd-member")).or_else(verdict),
        "nodes" | "urls" | "log-servers" => records().or_else(|| require("finding")).or_else(verdict),
        // cert-expiry ends with 1 for a warning too.
        "certificates" | "tls" => {
            records().or_else(|| unexplained(probe, |finding| finding.status != Status::Pass))
        }
        "hardware" if probe.records::<Scrape>("scrape").iter().any(|scrape| !scrape.complete) => records(),
        // Their areas know what status 1 means.
        "logs" | "kafka" => records(),
        _ => records().or_else(verdict),
    }
}

fn unreadable(probe: &Probe, is_valid: &dyn Fn(&str) -> bool) -> Option<String> {
    let line = probe.lines.iter().find(|line| !is_valid(line))?;
    Some(format!("its output cannot be read: {line:.200}"))
}

/// Returns the check's message if it has ended with 1, although no finding says why.
fn unexplained(probe: &Probe, is_cause: impl Fn(&Finding) -> bool) -> Option<String> {
    if probe.status != Some(1) || probe.records("finding").iter().any(is_cause) {
        return None;
    }
    Some(probe.problem())
}

/// Whether a line has the form `tool: text` or `hint: text`.
fn is_message(line: &str) -> bool {
    line.split_once(": ").is_some_and(|(tool, _)| !tool.contains([' ', '"']))
}

/// Whether a line is a JSON object, with the fields that the areas read from its type.
fn is_record(line: &str) -> bool {
    fn has_type<T: DeserializeOwned>(record: &Value) -> bool {
        T::deserialize(record).is_ok()
    }

    let Ok(record @ Value::Object(_)) = &serde_json::from_str(line) else { return false };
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
        _ => true,
    }
}
