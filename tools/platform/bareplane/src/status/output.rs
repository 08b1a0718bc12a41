//! Validates the output of a check, so that the areas can read it without dropping what they do not understand.

use records::{Finding, Status};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::cluster::{Certificate, Member, Server, VirtualAddress};
use super::operation::Journal;
use super::probes::Probe;
use super::services::{Lag, Scrape};

/// The numbers of fields that `probes.sh` lists.
const WORKLOAD_FIELDS: usize = 16;
const APPLICATION_FIELDS: usize = 5;
/// The positions of a workload's counts and generations.
const NUMERIC_FIELDS: [usize; 9] = [3, 4, 5, 6, 7, 12, 13, 14, 15];

/// Returns why the output of a check that has ended is not its complete result.
pub(super) fn defect(name: &str, probe: &Probe) -> Option<String> {
    let is_number = |text: &str| text.parse::<f64>().is_ok();
    let unless_success = || (probe.status != Some(0)).then(|| probe.problem());
    let lines = |is_valid: &dyn Fn(&str) -> bool| unless_success().or_else(|| unreadable(probe, is_valid));
    let records = || unreadable(probe, &|line| is_message(line) || is_record(line));
    let require =
        |kind: &str| probe.records::<Value>(kind).is_empty().then(|| format!("it has printed no {kind}"));
    let verdict = || unexplained(probe, Finding::is_failing);
    match name {
        "units" => lines(&|line| line.split(' ').count() == 4),
        "steps" => lines(&|line| line.starts_with("uptime ") || line.split(' ').count() == 5),
        "ages" => {
            lines(&|line| line.split_once(' ').is_some_and(|(_, age)| age.is_empty() || is_number(age)))
        }
        "disks" => lines(&|line| line.starts_with("Use%") || line.contains(" /")),
        "shippers" => lines(&|line| line.rsplit_once(' ').is_some_and(|(_, value)| is_number(value))),
        "pods" => lines(&|line| line.starts_with("unreachable ") || is_kubectl_message(line)),
        "workloads" => lines(&|line| is_workload(line) || is_kubectl_message(line)),
        // Most clusters have no Argo CD.
        "applications" if probe.lines.iter().any(|line| line.contains("doesn't have a resource type")) => {
            None
        }
        "applications" => {
            lines(&|line| line.split('|').count() == APPLICATION_FIELDS || is_kubectl_message(line))
        }
        "operation" => unless_success().or_else(|| Journal::read(probe).err()),
        // Any output but the expected one is a failure.
        "login" | "firewall" => None,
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
    (probe.status == Some(1) && !probe.records("finding").iter().any(is_cause)).then(|| probe.problem())
}

/// Whether a line has the form `tool: text` or `hint: text`.
fn is_message(line: &str) -> bool {
    line.split_once(": ").is_some_and(|(tool, _)| !tool.contains([' ', '"']))
}

/// Whether a line is a warning of the API server, or a log line such as `W0104 10:58:08.000000 …`.
fn is_kubectl_message(line: &str) -> bool {
    let severity_and_date = line.strip_prefix(['I', 'W', 'E']).and_then(|rest| rest.get(..4));
    is_message(line)
        || line.starts_with("No resources found")
        || severity_and_date.is_some_and(|date| date.parse::<u16>().is_ok())
}

fn is_workload(line: &str) -> bool {
    let fields: Vec<_> = line.split('|').collect();
    fields.len() == WORKLOAD_FIELDS
        && NUMERIC_FIELDS.iter().all(|index| fields[*index].bytes().all(|byte| byte.is_ascii_digit()))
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
        _ => true,
    }
}
