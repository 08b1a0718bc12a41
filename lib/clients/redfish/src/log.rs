//! Collects new entries from the BMC's log services.

use monitoring_records::{HardwareEvent, Health};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::field::{last_segment, resource_path};
use crate::resources::LogEntry;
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
    let members = walk.members(&json!({"Entries": first_page}), "Entries");
    let is_incomplete = walk.report.missed.len() > missed_before;
    if walk.report.fatal_error.is_some() || (is_incomplete && members.is_empty()) {
        return;
    }

    let mut entries: Vec<_> =
        members.into_iter().map(|member| LogEntry::deserialize(member).unwrap_or_default()).collect();
    entries.sort_by_cached_key(|entry| {
        let numeric_id = entry.id.as_ref().and_then(|id| id.parse::<u64>().ok());
        (entry.created.clone(), numeric_id)
    });

    // An entry is remembered by a key, which has a space, and by a hash, which has none.
    let previous_keys = walk.options.seen_entries.get(&log_path);
    let has_hashes = previous_keys.is_some_and(|keys| keys.iter().any(|key| !key.contains(' ')));
    let mut seen_keys = SeenEntries::new();
    for entry in entries {
        let id = entry.id.as_deref().unwrap_or_default();
        let key = format!("{id} {}", entry.created.as_deref().unwrap_or_default());
        let event = to_event(entry, &log_path);
        let hash = format!("{:.8}", files::sha256_hex(format!("{key} {}", event.message).as_bytes()));

        let is_seen =
            previous_keys.is_some_and(|keys| keys.contains(&key) && (!has_hashes || keys.contains(&hash)));
        if !is_seen {
            walk.report.events.push(event);
        }
        seen_keys.extend([key, hash]);
    }

    // Entries that could not be read this time must not look new next time.
    if is_incomplete {
        seen_keys.extend(previous_keys.into_iter().flatten().cloned());
    }
    walk.report.seen_entries.insert(log_path, seen_keys);
}

fn to_event(entry: LogEntry, log_path: &str) -> HardwareEvent {
    let origin = entry.links.origin_of_condition.path();
    HardwareEvent {
        target: String::new(),
        log: Some(last_segment(log_path).to_owned()),
        id: entry.id.unwrap_or_default(),
        time: entry.created.as_deref().and_then(normalize_time),
        severity: entry.severity.as_deref().and_then(Health::from_word),
        message: entry.message.or(entry.name).unwrap_or_default(),
        part: entry.sensor_type.or_else(|| origin.map(str::to_owned)),
        code: entry.message_id.or(entry.entry_code),
    }
}

/// Returns a time in the form of RFC 3339; `None` for one in 1970, which comes from a clock that was never set.
fn normalize_time(time: &str) -> Option<String> {
    let micros = values::time::parse_micros(time)?;
    if micros < values::time::MICROS_PER_DAY * 365 {
        return None;
    }

    let mut text = String::new();
    values::time::write_rfc3339(micros, &mut text);
    Some(text)
}
