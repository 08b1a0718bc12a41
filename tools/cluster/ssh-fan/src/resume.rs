//! Reads the results of earlier runs, for `--resume`.

use std::collections::HashMap;

use cli::{Error, Input};
use records::HostEntry;
use serde_json::Value;

const MAX_FILE_BYTES: u64 = 1 << 30;
const RECORD_PREFIX: &str = r#"{"record":"#;

/// Removes the hosts whose last result is a success. Clusters often use the same host names, so a
/// result counts only for its own cluster.
pub(crate) fn skip_succeeded_hosts(hosts: &mut Vec<HostEntry>, results: &Input) -> cli::Result<()> {
    let clusters: HashMap<&str, &str> = hosts.iter().map(|host| (&*host.name, &*host.cluster)).collect();
    let mut is_done = HashMap::new();

    // With --records, the file also holds records of other types.
    for record in read_results(results)?.iter().filter(|record| record["record"] == "ssh-result") {
        // Read only the required fields, so that results of other releases are accepted.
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

fn read_results(results: &Input) -> cli::Result<Vec<Value>> {
    let error = match results.records().and_then(Iterator::collect) {
        Err(error) if matches!(results, Input::File(_)) => error,
        result => return result,
    };
    let results_bytes = results.read(MAX_FILE_BYTES)?;
    let records = complete_records(&String::from_utf8_lossy(&results_bytes)).ok_or(error)?;
    cli::warn(format!("reading {results}: a record is cut off, so its host counts as not done"));
    Ok(records)
}

/// Returns the complete records of a file in which a kill or a full disk truncated some. A later run may have
/// appended to the same line. Returns `None` if the text is not a file of records.
fn complete_records(text: &str) -> Option<Vec<Value>> {
    let mut records = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let mut record_candidates = line.match_indices(RECORD_PREFIX).map(|(offset, _)| &line[offset..]);
        records.extend(record_candidates.find_map(|rest| serde_json::from_str::<Value>(rest).ok()));
        if !line.starts_with('{') {
            return None;
        }
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_record_does_not_affect_the_others() {
        let record = |host: &str| format!(r#"{{"record":"ssh-result","host":"{host}","error":null}}"#);
        let first = record("a");
        let second = record("b");
        let third = record("c");
        for length in 1..second.len() {
            let records = complete_records(&format!("{first}\n{}{third}\n", &second[..length])).unwrap();
            let hosts: Vec<_> = records.iter().filter_map(|record| record["host"].as_str()).collect();
            assert_eq!(hosts, ["a", "c"], "{length}");
        }
        assert_eq!(complete_records("version: 1\n"), None);
    }
}
