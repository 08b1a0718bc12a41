//! Reads the desired files from `file` records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};

use cli::{Context, Error, Input};
use file_transaction::DesiredEntry;
use records::FileRecord;

pub(crate) struct FileSet {
    pub(crate) node: String,
    pub(crate) files: Vec<DesiredEntry>,
    /// Node name from the header of each file that lb-render generated, by path.
    pub(crate) rendered_for: BTreeMap<String, String>,
}

/// Reads the files of one node and skips records of other types.
///
/// One invalid record rejects the whole input, so that a partly corrupt set is never partly installed.
pub(crate) fn read_file_set(input: &Input, node: Option<&str>) -> cli::Result<FileSet> {
    let context = format!("reading {input}");
    let mut records = Vec::new();
    for record in input.records::<serde_json::Value>()? {
        let record = record?;
        if record["record"] == "file" {
            records.push(serde_json::from_value::<FileRecord>(record).invalid(&context)?);
        }
    }

    let errors: Vec<_> = records
        .iter()
        .filter_map(|file| validation_error(file).map(|reason| format!("{}: {reason}", file.path)))
        .collect();
    if !errors.is_empty() {
        return Err(Error::invalid_all(context, errors));
    }
    select_node_files(&records, node).map_err(|(reason, hint)| Error::invalid(context, reason).hint(hint))
}

/// Selects the files of one node. `Err` holds a message and a hint.
fn select_node_files(records: &[FileRecord], node: Option<&str>) -> Result<FileSet, (String, String)> {
    let nodes: BTreeSet<_> = records.iter().filter_map(|file| file.node.as_deref()).collect();
    let node_names = nodes.iter().copied().collect::<Vec<_>>().join(", ");
    if node.is_none() && nodes.len() > 1 {
        let hint = "choose one with --node NAME".to_owned();
        return Err((format!("files of several nodes: {node_names}"), hint));
    }

    let is_for_node =
        |file: &&FileRecord| node.is_none() || file.node.is_none() || file.node.as_deref() == node;
    let mode = |file: &FileRecord| u32::from_str_radix(&file.mode, 8).unwrap_or(0o600);
    let files: Vec<_> = records
        .iter()
        .filter(is_for_node)
        .map(|file| DesiredEntry::file(&file.path, file.content.as_str(), mode(file)))
        .collect();

    let header = |file: &FileRecord| {
        Some((file.path.clone(), crate::rendered::header_node(&file.content)?.to_owned()))
    };
    let rendered_for = records.iter().filter(is_for_node).filter_map(header).collect();
    let node = node.or(nodes.first().copied()).unwrap_or("localhost").to_owned();

    match (files.is_empty(), nodes.is_empty()) {
        (false, _) => Ok(FileSet { node, files, rendered_for }),
        (true, true) => Err(("no file records".to_owned(), "`lb-render --json` prints them".to_owned())),
        (true, false) => {
            Err((format!("no file records for {node}"), format!("there are some for {node_names}")))
        }
    }
}

/// Returns why a record is invalid, or `None` if it is valid.
fn validation_error(file: &FileRecord) -> Option<String> {
    let path = Path::new(&file.path);
    if !path.is_absolute() || path.components().any(|component| component == Component::ParentDir) {
        return Some("not an absolute path without `..`".to_owned());
    }
    match u32::from_str_radix(&file.mode, 8) {
        Ok(mode) if mode <= 0o7777 => {}
        _ => return Some(format!("mode `{}` is not octal, such as 0644", file.mode)),
    }

    let sha256 = files::sha256_hex(file.content.as_bytes());
    if sha256 == file.sha256 {
        return None;
    }
    Some(format!("the content has SHA-256 {sha256}, not {}", file.sha256))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(node: Option<&str>, path: &str, content: &str) -> FileRecord {
        FileRecord {
            node: node.map(str::to_owned),
            path: path.to_owned(),
            mode: "0644".to_owned(),
            sha256: files::sha256_hex(content.as_bytes()),
            content: content.to_owned(),
        }
    }

    #[test]
    fn accepts_a_valid_record() {
        assert_eq!(validation_error(&file(None, "/etc/f", "x")), None);
    }

    #[test]
    fn rejects_a_wrong_checksum_an_invalid_mode_and_an_unsafe_path() {
        let mut damaged_record = file(None, "/etc/f", "x");
        damaged_record.content.push('y');
        assert!(validation_error(&damaged_record).unwrap().contains("SHA-256"));
        for mode in ["rw", "", "0o644", "17777"] {
            let invalid_record = FileRecord { mode: mode.to_owned(), ..file(None, "/etc/f", "x") };
            assert!(validation_error(&invalid_record).unwrap().contains("octal"), "{mode}");
        }
        for path in ["etc/f", "", "/etc/../f"] {
            assert!(validation_error(&file(None, path, "x")).unwrap().contains("absolute"), "{path}");
        }
    }

    #[test]
    fn files_of_several_nodes_require_a_node_name() {
        let records = [file(Some("lb1"), "/f", "1"), file(Some("lb2"), "/f", "2"), file(None, "/g", "3")];
        assert!(select_node_files(&records, None).is_err());
        let file_set =
            select_node_files(&records, Some("lb2")).unwrap_or_else(|(reason, _)| panic!("{reason}"));
        assert_eq!((file_set.node.as_str(), file_set.files.len()), ("lb2", 2));
        assert!(select_node_files(&records[..2], Some("lb3")).is_err());
    }

    #[test]
    fn rejects_empty_input() {
        assert!(select_node_files(&[], None).is_err());
        assert!(select_node_files(&[], Some("lb1")).is_err());
    }
}
