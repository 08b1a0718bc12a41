//! The logs a machine keeps itself.

use monitoring_records::HardwareEvent;
use serde_json::{Value, json};

use crate::field::{health, last, path, text};
use crate::walk::{Group, Seen, Walk};

pub(crate) fn read(walk: &mut Walk, root: &Value) {
    if !walk.wants(Group::Logs) {
        return;
    }
    for owners in ["Systems", "Managers", "Chassis"] {
        for owner in walk.members(root, owners) {
            for service in walk.members(&owner, "LogServices") {
                entries(walk, &service);
            }
        }
    }
    // A log that could not be read is known as it was.
    for (log, seen) in &walk.wanted.known {
        walk.told.known.entry(log.clone()).or_insert_with(|| seen.clone());
    }
}

fn entries(walk: &mut Walk, service: &Value) {
    let Some(log) = path(service).map(str::to_owned) else { return };
    if walk.told.known.contains_key(&log) {
        return; // Systems and managers may share one.
    }
    let missed = walk.told.missed.len();
    // A controller that is starting answers 404 for a while: that is not a cleared log.
    let Some(first_page) = walk.linked_with(service, "Entries", 1) else { return };
    let mut entries = walk.members(&json!({"Entries": first_page}), "Entries");
    if walk.told.end.is_some() || walk.told.missed.len() > missed && entries.is_empty() {
        return;
    }
    entries.sort_by_cached_key(|entry| {
        let number = text(entry, "Id").and_then(|id| id.parse::<u64>().ok());
        (text(entry, "Created").map(str::to_owned), number)
    });
    let known = walk.wanted.known.get(&log);
    let has_hashes = known.is_some_and(|known| known.iter().any(|key| !key.contains(' ')));
    let mut seen = Seen::new();
    for entry in &entries {
        let (id, time) = (text(entry, "Id").unwrap_or_default(), text(entry, "Created"));
        let key = format!("{id} {}", time.unwrap_or_default());
        let event = event(entry, id, time, &log);
        let hash = format!("{:.8}", files::sha256_hex(format!("{key} {}", event.message).as_bytes()));
        if !known.is_some_and(|known| known.contains(&key) && (!has_hashes || known.contains(&hash))) {
            walk.told.events.push(event);
        }
        seen.extend([key, hash]);
    }
    // Entries that could not be read this time must not look new next time.
    if walk.told.missed.len() > missed {
        seen.extend(known.into_iter().flatten().cloned());
    }
    walk.told.known.insert(log, seen);
}

fn event(entry: &Value, id: &str, time: Option<&str>, log: &str) -> HardwareEvent {
    HardwareEvent {
        target: String::new(),
        log: Some(last(log).to_owned()),
        id: id.to_owned(),
        // Some clocks were never set.
        time: time
            .and_then(values::time::parse_micros)
            .filter(|&time| time >= values::time::MICROS_PER_DAY * 365)
            .map(|time| {
                let mut text = String::new();
                values::time::write_rfc3339(time, &mut text);
                text
            }),
        severity: health(&entry["Severity"]),
        message: text(entry, "Message").or_else(|| text(entry, "Name")).unwrap_or_default().to_owned(),
        part: text(entry, "SensorType")
            .or_else(|| path(&entry["Links"]["OriginOfCondition"]))
            .map(str::to_owned),
        code: text(entry, "MessageId").or_else(|| text(entry, "EntryCode")).map(str::to_owned),
    }
}
