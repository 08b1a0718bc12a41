//! Collects new entries from the BMC's log services.

use monitoring_records::HardwareEvent;
use serde_json::{Value, json};

use crate::field::{last_segment, parse_health, resource_path, text_field};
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
    let Some(log_path) = resource_path(service).map(str::to_owned) else { return };
    if walk.report.seen_entries.contains_key(&log_path) {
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
        let numeric_id = text_field(entry, "Id").and_then(|id| id.parse::<u64>().ok());
        (text_field(entry, "Created").map(str::to_owned), numeric_id)
    });

    let previous_keys = walk.options.seen_entries.get(&log_path);
    let has_hashes = previous_keys.is_some_and(|keys| keys.iter().any(|key| !key.contains(' ')));
    let mut seen_keys = SeenEntries::new();
    for entry in &entries {
        let id = text_field(entry, "Id").unwrap_or_default();
        let time = text_field(entry, "Created");
        let entry_key = format!("{id} {}", time.unwrap_or_default());
        let event = parse_event(entry, id, time, &log_path);
        let entry_hash =
            format!("{:.8}", files::sha256_hex(format!("{entry_key} {}", event.message).as_bytes()));
        if !previous_keys
            .is_some_and(|keys| keys.contains(&entry_key) && (!has_hashes || keys.contains(&entry_hash)))
        {
            walk.report.events.push(event);
        }
        seen_keys.extend([entry_key, entry_hash]);
    }

    // Entries that could not be read this time must not look new next time.
    if walk.report.missed.len() > missed_before {
        seen_keys.extend(previous_keys.into_iter().flatten().cloned());
    }
    walk.report.seen_entries.insert(log_path, seen_keys);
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
                let mut rfc3339_time = String::new();
                values::time::write_rfc3339(time, &mut rfc3339_time);
                rfc3339_time
            }),
        severity: parse_health(&entry["Severity"]),
        message: text_field(entry, "Message")
            .or_else(|| text_field(entry, "Name"))
            .unwrap_or_default()
            .to_owned(),
        part: text_field(entry, "SensorType")
            .or_else(|| resource_path(&entry["Links"]["OriginOfCondition"]))
            .map(str::to_owned),
        code: text_field(entry, "MessageId").or_else(|| text_field(entry, "EntryCode")).map(str::to_owned),
    }
}
