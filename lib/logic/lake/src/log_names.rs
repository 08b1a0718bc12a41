//! The names of the files in a Parquet lake's commit log.

/// Parses the sequence number from the file name of a log entry.
pub(crate) fn parse_entry_number(name: &str) -> Option<u64> {
    name.strip_suffix(".json").filter(|digits| digits.len() == 20)?.parse().ok()
}

pub(crate) fn entry_path(number: u64) -> String {
    format!("_log/{number:020}.json")
}

pub(crate) fn intent_path(writer_id: &str) -> String {
    format!("_log/intent-{writer_id}.json")
}
