//! Collects new entries from the BMC's log services.

use monitoring_records::HardwareEvent;
use serde_json::{Value, json};

use crate::field::{last_segment, parse_health, resource_path, text};
use crate::walk::{Group, SeenEntries, Walk};

pub(crate) fn collect(walk: &mut Walk, root: &Value) {
    if !walk.wants(Group::Logs) {
        return;
    }
    for owners in ["Systems", "Managers", "Chassis"] {
        for owner in walk.members(root, owners) {
            for service in walk.members(&owner, "LogServices") {
                collect_entries(walk, &service);
            }
        }
    }
    // Keep the previous state of any log that could not be read.
    for (log, seen) in &walk.options.seen_entries {
        walk.report.seen_entries.entry(log.clone()).or_insert_with(|| seen.clone());
    }
}

fn collect_entries(walk: &mut Walk, service: &Value) {
    let Some(log) = resource_path(service).map(str::to_owned) else { return };
    if walk.report.seen_entries.contains_key(&log) {
        return; // Systems and managers may share one.
    }
    let missed_before = walk.report.missed.len();
    // A controller that is starting answers 404 for a while: that is not a cleared log.
    let Some(first_page) = walk.follow_expanded(service, "Entries", 1) else { return };
    let mut entries = walk.members(&json!({"Entries": first_page}), "Entries");
    if walk.report.fatal_error.is_some() || walk.report.missed.len() > missed_before && entries.is_empty() {
        return;
    }
    entries.sort_by_cached_key(|entry| {
        let number = text(entry, "Id").and_then(|id| id.parse::<u64>().ok());
        (text(entry, "Created").map(str::to_owned), number)
    });
    let previous = walk.options.seen_entries.get(&log);
    let has_hashes = previous.is_some_and(|keys| keys.iter().any(|key| !key.contains(' ')));
    let mut seen = SeenEntries::new();
    for entry in &entries {
        let (id, time) = (text(entry, "Id").unwrap_or_default(), text(entry, "Created"));
        let key = format!("{id} {}", time.unwrap_or_default());
        let event = parse_event(entry, id, time, &log);
        let hash = format!("{:.8}", files::sha256_hex(format!("{key} {}", event.message).as_bytes()));
        if !previous.is_some_and(|keys| keys.contains(&key) && (!has_hashes || keys.contains(&hash))) {
            walk.report.events.push(event);
        }
        seen.extend([key, hash]);
    }
    // Entries that could not be read this time must not look new next time.
    if walk.report.missed.len() > missed_before {
        seen.extend(previous.into_iter().flatten().cloned());
    }
    walk.report.seen_entries.insert(log, seen);
}

fn parse_event(entry: &Value, id: &str, time: Option<&str>, log: &str) -> HardwareEvent {
    HardwareEvent {
        target: String::new(),
        log: Some(last_segment(log).to_owned()),
        id: id.to_owned(),
        // Drop times in 1970, which come from a clock that was never set.
        time: time
            .and_then(values::time::parse_micros)
            .filter(|&time| time >= values::time::MICROS_PER_DAY * 365)
            .map(|time| {
                let mut text = String::new();
                values::time::write_rfc3339(time, &mut text);
                text
            }),
        severity: parse_health(&entry["Severity"]),
        message: text(entry, "Message").or_else(|| text(entry, "Name")).unwrap_or_default().to_owned(),
        part: text(entry, "SensorType")
            .or_else(|| resource_path(&entry["Links"]["OriginOfCondition"]))
            .map(str::to_owned),
        code: text(entry, "MessageId").or_else(|| text(entry, "EntryCode")).map(str::to_owned),
    }
}
