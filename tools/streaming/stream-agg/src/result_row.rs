//! Writes the result of a window as JSON.

use event_windows::Row;

use crate::job::Job;
use crate::parse::KEY_SEPARATOR;
use crate::time;

/// Appends a result's message key: its window start and key fields. Revisions of a result share this key.
pub(crate) fn write_row_key(row: &Row, job: &Job, key: &mut String) {
    key.push_str("{\"window_start\":\"");
    time::write_rfc3339(row.start_us, key);
    key.push('"');
    let key_values = row.key.split(|byte| *byte == KEY_SEPARATOR);
    for (name, value) in job.key_names.iter().zip(key_values) {
        write_field(key, name, &String::from_utf8_lossy(value));
    }
    key.push('}');
}

/// Appends a result row as a line of JSON, and increments `row_count`.
pub(crate) fn write_row(row: &Row, job: &Job, rows: &mut String, row_count: &mut u64) {
    *row_count += 1;
    rows.push_str("{\"window_start\":\"");
    time::write_rfc3339(row.start_us, rows);
    rows.push_str("\",\"window_end\":\"");
    time::write_rfc3339(row.end_us, rows);
    rows.push('"');

    let key_values = row.key.split(|byte| *byte == KEY_SEPARATOR);
    for (name, value) in job.key_names.iter().zip(key_values) {
        write_field(rows, name, &String::from_utf8_lossy(value));
    }
    for (name, value) in job.aggregate_names.iter().zip(row.values()) {
        write_field(rows, name, &value);
    }

    write_field(rows, "\"rev\"", &row.revision.to_string());
    write_field(rows, "\"final\"", if row.is_final { "true" } else { "false" });
    rows.push_str("}\n");
}

fn write_field(rows: &mut String, name: &str, value: &str) {
    rows.push(',');
    rows.push_str(name);
    rows.push(':');
    rows.push_str(value);
}
