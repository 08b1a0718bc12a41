//! Checks a host that has no `bareplane probe` with a script, and converts its text to the records of that command.

use std::collections::BTreeMap;

use quoting::shell_word;
use records::{Finding, Severity, Status};

use super::facts::{Disk, FileAge, Firewall, OperationState, Sample, SilentNode, Unit};
use super::host::Settings;
use super::output::{is_message, unreadable};
use super::probes::{Probe, RATES_DIR};
use crate::remote::shell_line;

pub(super) const SCRIPT: &str = include_str!("../../templates/fallback.sh");
/// The numbers of fields that the script lists.
const WORKLOAD_FIELDS: usize = 16;
const APPLICATION_FIELDS: usize = 5;
/// The positions of a workload's counts and generations.
const NUMERIC_FIELDS: [usize; 9] = [3, 4, 5, 6, 7, 12, 13, 14, 15];

/// Returns the script for all hosts. It starts `bareplane probe` where it can.
pub(super) fn script(settings: &Settings) -> String {
    let variables = [
        ("SETTINGS", &*serde_json::json!(settings).to_string()),
        ("RATES_DIR", RATES_DIR),
        ("COMMANDS", &settings.commands),
        ("DOCUMENT", &settings.document),
        ("CHECK_TIMEOUT", &format!("{}ms", settings.check_timeout_ms)),
        ("CONNECT_SECONDS", &format!("{:.1}", settings.connect_timeout().as_secs_f32())),
        ("NODE_CHECKS", &settings.node_checks),
        ("SOCKET", &settings.stats_socket),
        ("BACKUP_DIR", &settings.backup_dir),
        ("POLLER", settings.bmc_poller.as_deref().unwrap_or_default()),
    ];
    let lists = [
        ("VIPS", &settings.vips),
        ("OBSERVERS", &settings.observers),
        ("URLS", &settings.urls),
        ("TLS_ENDPOINTS", &settings.tls_endpoints),
    ];
    let variables = variables.iter().map(|(name, value)| format!("{name}={}\n", shell_word(value)));
    let variables: String = variables
        .chain(lists.iter().map(|(name, words)| format!("{name}=({})\n", shell_line(words))))
        .collect();
    format!("#!/bin/bash\n{variables}{SCRIPT}")
}

/// Returns the checks in the script's output.
pub(super) fn parse<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeMap<String, Probe> {
    let mut probes: BTreeMap<String, Probe> = BTreeMap::new();
    let mut unfinished_lines: BTreeMap<&str, String> = BTreeMap::new();
    for (name, line) in lines.filter_map(|line| line.split_once('\t')) {
        if let Some(name) = name.strip_suffix('+') {
            unfinished_lines.entry(name).or_default().push_str(line);
            continue;
        }
        let line = unfinished_lines.remove(name).unwrap_or_default() + line;
        let probe = probes.entry(name.to_owned()).or_default();
        match line.strip_prefix("exit ").and_then(|status| status.parse().ok()) {
            Some(status) => probe.status = Some(status),
            None => probe.lines.push(line),
        }
    }
    probes.into_iter().map(|(name, probe)| (name.clone(), to_records(&name, probe))).collect()
}

/// Converts the checks that print text. A line that cannot be read is a defect.
fn to_records(name: &str, probe: Probe) -> Probe {
    let is_number = |text: &str| text.parse::<f64>().is_ok();
    let (lines, number) =
        (probe.lines.iter().map(String::as_str), |text: &str| text.parse::<u64>().unwrap_or_default());
    let (converted, is_valid): (Probe, &dyn Fn(&str) -> bool) = match name {
        "units" => {
            let unit = |line: &str| {
                let [id, state, result, load] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
                Some(Unit {
                    id: id.into(),
                    state: state.into(),
                    result: result.into(),
                    is_missing: load == "not-found",
                    ..Unit::default()
                })
            };
            (Probe::of_records(lines.filter_map(unit)), &|line| line.split(' ').count() == 4)
        }
        "steps" => {
            let uptime = lines.clone().find_map(|line| line.strip_prefix("uptime ")).map_or(0, number);
            let unit = |line: &str| {
                let [id, state, kind, restarts, started_us] = line.split(' ').collect::<Vec<_>>()[..] else {
                    return None;
                };
                let running_s = uptime.saturating_sub(number(started_us) / 1_000_000);
                Some(Unit {
                    id: id.into(),
                    state: state.into(),
                    is_oneshot: kind == "oneshot",
                    restarts: number(restarts),
                    running_s,
                    ..Unit::default()
                })
            };
            (Probe::of_records(lines.filter_map(unit)), &|line| {
                line.starts_with("uptime ") || line.split(' ').count() == 5
            })
        }
        "ages" => {
            let age = |(name, age): (&str, &str)| {
                (!age.is_empty()).then(|| FileAge { name: name.into(), age_s: number(age) })
            };
            (Probe::of_records(lines.filter_map(|line| age(line.split_once(' ')?))), &|line| {
                line.split_once(' ').is_some_and(|(_, age)| age.is_empty() || is_number(age))
            })
        }
        "disks" => (Probe::of_records(lines.filter_map(Disk::parse)), &|line| {
            line.starts_with("Use%") || line.contains(" /")
        }),
        "shippers" => (Probe::of_records(lines.filter_map(Sample::parse)), &|line| {
            line.rsplit_once(' ').is_some_and(|(_, value)| is_number(value))
        }),
        "pods" => {
            let nodes = lines
                .filter_map(|line| line.strip_prefix("unreachable "))
                .map(|node| SilentNode { node: node.into() });
            (Probe::of_records(nodes), &|line| line.starts_with("unreachable ") || is_kubectl_message(line))
        }
        // Most clusters have no Argo CD.
        "applications" if lines.clone().any(|line| line.contains("doesn't have a resource type")) => {
            return Probe::passed(Vec::new());
        }
        "applications" => (Probe::of_records(lines.filter_map(finding)), &|line| {
            line.split('|').count() == APPLICATION_FIELDS || is_kubectl_message(line)
        }),
        "workloads" => (Probe::of_records(lines.filter_map(finding)), &|line| {
            is_workload(line) || is_kubectl_message(line)
        }),
        "operation" => {
            let state = OperationState::new(
                lines.clone().any(|line| line == "running"),
                &lines.filter(|line| *line != "running").collect::<String>(),
            );
            (
                state.map_or_else(
                    |defect| Probe { defect: Some(defect), ..Probe::passed(Vec::new()) },
                    |state| Probe::of_records([state]),
                ),
                &|_| true,
            )
        }
        // Any output but the expected one is a failure.
        "firewall" if probe.status.is_some() => {
            return Probe::of_records([Firewall {
                is_open: !lines.clone().any(|line| line == "absent" || line.contains("policy drop")),
            }]);
        }
        _ => return probe,
    };
    if probe.status != Some(0) {
        return Probe { defect: Some(probe.problem()), ..probe };
    }
    Probe { defect: unreadable(&probe, is_valid).or(converted.defect), ..converted }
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

/// Returns a finding for each listed object, also for one that is ready.
fn finding(line: &str) -> Option<Finding> {
    let [kind, namespace, name, state @ ..] = &line.split('|').collect::<Vec<_>>()[..] else { return None };
    let (status, why) = problem(kind, state).unwrap_or((Status::Pass, String::new()));
    let severity = if status == Status::Fail { Severity::High } else { Severity::Medium };
    let finding = Finding {
        tool: "bareplane".into(),
        check: kind.to_lowercase(),
        target: format!("{namespace}/{name}"),
        status,
        severity,
        why,
        ..Finding::default()
    };
    (*namespace != "kube-system" || !name.starts_with("bareplane-verify-")).then_some(finding)
}

/// Returns what is wrong with an object, from the fields that the script lists.
pub(super) fn problem(kind: &str, state: &[&str]) -> Option<(Status, String)> {
    let number = |text: &str| text.parse::<u64>().unwrap_or_default();
    let (desired, available, is_rolling) = match (kind, state) {
        ("Application", ["Healthy" | "Suspended", "Synced"]) => return None,
        ("Application", [health, sync]) => {
            let status = if ["Degraded", "Missing"].contains(health) { Status::Fail } else { Status::Warn };
            return Some((status, format!("Argo CD reports health `{health}` and sync `{sync}`")));
        }
        // Times in RFC 3339 and UTC sort as text.
        ("CronJob", [_, _, _, _, _, _, scheduled, succeeded, active, ..]) => {
            return (active.is_empty() && succeeded < scheduled)
                .then(|| (Status::Fail, format!("its run of {scheduled} did not succeed")));
        }
        (_, [_, _, _, _, _, "ProgressDeadlineExceeded", ..]) => {
            return Some((Status::Fail, "its rollout is stuck".to_owned()));
        }
        ("DaemonSet", [_, _, _, desired, available, ..]) => (number(desired), number(available), false),
        (_, [desired, available, _, _, _, reason, ..]) => (
            number(desired),
            number(available),
            !["", "NewReplicaSetAvailable", "DeploymentPaused"].contains(reason),
        ),
        _ => return Some((Status::Unknown, "its state could not be read".to_owned())),
    };
    let why = format!(
        "{available} of {desired} pods are available{}",
        if is_rolling { ", during a rollout" } else { "" }
    );
    let status = if available == 0 && !is_rolling { Status::Fail } else { Status::Warn };
    if available < desired || is_rolling {
        return Some((status, why));
    }
    let [_, _, updated_replicas, _, _, _, _, _, _, generation, observed, updated_pods, misplaced] = state
    else {
        return None;
    };
    let updated = number(updated_replicas) + number(updated_pods);
    let why = if generation != observed {
        "its controller has not acted on the last change".to_owned()
    } else if kind != "Deployment" && updated < desired {
        format!("{updated} of {desired} pods are up to date")
    } else if number(misplaced) > 0 {
        format!("{misplaced} pods run on nodes where they should not")
    } else {
        return None;
    };
    Some((Status::Warn, why))
}
