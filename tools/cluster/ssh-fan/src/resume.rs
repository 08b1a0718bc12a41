//! Reads the results of earlier runs, for `--resume`.

use std::collections::HashMap;

use cli::{Error, Input};
use host_records::HostEntry;
use serde_json::Value;

const MAX_FILE_BYTES: u64 = 1 << 30;
const START: &str = r#"{"record":"#;

/// Removes the hosts whose last result is a success. Clusters often use the same host names, so a
/// result counts only for its own cluster.
pub(crate) fn skip_done(hosts: &mut Vec<HostEntry>, results: &Input) -> cli::Result<()> {
    let clusters: HashMap<&str, &str> = hosts.iter().map(|host| (&*host.name, &*host.cluster)).collect();
    let mut is_done = HashMap::new();
    // Other records of --records stand in between.
    for record in read(results)?.iter().filter(|record| record["record"] == "ssh-result") {
        // Of a result of another release no more is read than has to be there.
        let (Some(host), Some(error)) = (record["host"].as_str(), record.get("error")) else {
            return Err(Error::invalid("reading results", format!("no host or no error in {record}")));
        };
        if record["cluster"].as_str().is_none_or(|cluster| clusters.get(host) == Some(&cluster)) {
            is_done.insert(host.to_owned(), error.is_null());
        }
    }
    hosts.retain(|host| is_done.get(&host.name) != Some(&true));
    Ok(())
}

fn read(results: &Input) -> cli::Result<Vec<Value>> {
    let error = match results.records().and_then(Iterator::collect) {
        Err(error) if matches!(results, Input::File(_)) => error,
        read => return read,
    };
    let bytes = results.read(MAX_FILE_BYTES)?;
    let records = without_truncated(&String::from_utf8_lossy(&bytes)).ok_or(error)?;
    cli::warn(format!("reading {results}: a record is cut off, so its host counts as not done"));
    Ok(records)
}

/// Returns the complete records of a file in which a kill or a full disk has cut some off. The next run
/// may have appended to the same line. None if it is not a file of records.
fn without_truncated(text: &str) -> Option<Vec<Value>> {
    let mut records = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let mut starts = line.match_indices(START).map(|(at, _)| &line[at..]);
        records.extend(starts.find_map(|rest| serde_json::from_str::<Value>(rest).ok()));
        line.starts_with('{').then_some(())?;
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_cut_off_at_any_byte_costs_no_other_record() {
        let record = |host: &str| format!(r#"{{"record":"ssh-result","host":"{host}","error":null}}"#);
        let (first, second, third) = (record("a"), record("b"), record("c"));
        for length in 1..second.len() {
            let records = without_truncated(&format!("{first}\n{}{third}\n", &second[..length])).unwrap();
            let hosts: Vec<_> = records.iter().filter_map(|record| record["host"].as_str()).collect();
            assert_eq!(hosts, ["a", "c"], "{length}");
        }
        assert_eq!(without_truncated("version: 1\n"), None);
    }
}
