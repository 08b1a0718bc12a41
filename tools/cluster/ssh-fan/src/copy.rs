//! The `copy` operation: compares the files on each host, then sends only those that differ.

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli::{Context, Error};
use cluster_records::{SshError, SshResult};
use records::HostEntry;

use crate::scheduler::Operation;
use crate::session::Task;

/// Size limit for all files together, which are held in memory.
const MAX_TOTAL_BYTES: u64 = 1 << 30;

/// Remote script that reads paths and prints `SHA256 MODE` for each, or `-` if that fails.
const COMPARE_SCRIPT: &str = r#"while IFS= read -r path; do
  if [ -f "$path" ]; then sum=$(sha256sum <"$path") && echo "${sum%% *} $(stat -c %a -- "$path")" || echo -
  else echo -; fi
done"#;

/// Remote script that reads `SIZE SHA256 MODE PATH` lines, each followed by SIZE bytes, and installs each
/// file with an atomic rename.
const RECEIVE_SCRIPT: &str = r#"umask 077
while IFS= read -r line; do
  size=${line%% *}; line=${line#* }; sum=${line%% *}; line=${line#* }; mode=${line%% *}; path=${line#* }
  part=$path.$$.part
  trap 'rm -f -- "$part"' EXIT
  (umask 022 && mkdir -p -- "$(dirname -- "$path")") || exit 1
  [ ! -d "$path" ] || { echo "$path is a directory" >&2; exit 1; }
  head -c "$size" >"$part" || exit 1
  got=$(sha256sum <"$part") || exit 1
  [ "${got%% *}" = "$sum" ] || { echo "$path: it did not arrive whole" >&2; exit 1; }
  chmod "$mode" -- "$part" && sync -- "$part" && mv -f -- "$part" "$path" || exit 1
  trap - EXIT
done"#;

/// A file to send, with its remote path.
#[derive(Debug)]
struct SourceFile {
    path: String,
    mode: u32,
    sha256: String,
    content: Vec<u8>,
}

/// A set of files to copy to each host.
#[derive(Debug)]
pub(crate) struct FileCopy {
    files: Vec<SourceFile>,
    remote_path_list: Arc<Vec<u8>>,
    /// Payloads cached by the indices of their files, since most hosts need the same ones.
    payloads: HashMap<Vec<usize>, Arc<Vec<u8>>>,
    /// Names of the hosts that are in the upload step.
    uploading_hosts: Vec<String>,
}

impl FileCopy {
    /// Reads the source files and determines their remote paths.
    pub(crate) fn read(sources: &[PathBuf], target: &str) -> cli::Result<Self> {
        let is_target_dir = target.ends_with('/') || sources.len() > 1;
        let mut files = Vec::new();
        for source in sources {
            let name = source.file_name().map(|name| name.to_string_lossy().into_owned());
            let name =
                name.ok_or_else(|| Error::invalid("copying", format!("{} has no name", source.display())))?;
            let path = if is_target_dir {
                format!("{}/{name}", target.trim_end_matches('/'))
            } else {
                target.to_owned()
            };
            collect_files(source, path, &mut Vec::new(), &mut files)?;
        }

        let mut total_bytes = 0;
        let mut source_files = Vec::new();
        for (source, path) in files {
            let context = format!("reading {}", source.display());
            if path.contains('\n') {
                return Err(Error::invalid(context, "its name has a line break"));
            }
            let mode = fs::metadata(&source).context(&context)?.permissions().mode() & 0o7777;
            let content = files::read(&source, MAX_TOTAL_BYTES - total_bytes).context(&context)?;
            total_bytes += content.len() as u64;
            source_files.push(SourceFile { sha256: files::sha256_hex(&content), path, mode, content });
        }

        let path_list = source_files.iter().map(|item| format!("{}\n", item.path)).collect::<String>();
        Ok(Self {
            files: source_files,
            remote_path_list: Arc::new(path_list.into()),
            payloads: HashMap::new(),
            uploading_hosts: Vec::new(),
        })
    }

    /// Returns the indices of the files that differ, given the output of [`COMPARE_SCRIPT`]; `None` if that
    /// output is incomplete.
    fn outdated_files(&self, output: &str) -> Option<Vec<usize>> {
        let lines: Vec<_> = output.lines().collect();
        // Skip any banner that the login shell prints first.
        let banner_lines = lines.len().checked_sub(self.files.len())?;
        let lines = lines[banner_lines..].iter().copied();
        let differs = |item: &SourceFile, line: &str| line != format!("{} {:o}", item.sha256, item.mode);

        let pairs = self.files.iter().zip(lines).enumerate();
        Some(pairs.filter(|(_, (item, line))| differs(item, line)).map(|(index, _)| index).collect())
    }

    fn payload_for(&mut self, indices: Vec<usize>) -> Arc<Vec<u8>> {
        let files = &self.files;
        let payload = self.payloads.entry(indices).or_insert_with_key(|indices| {
            let mut payload = Vec::new();
            for item in indices.iter().map(|index| &files[*index]) {
                let header =
                    format!("{} {} {:o} {}\n", item.content.len(), item.sha256, item.mode, item.path);
                payload.extend(header.into_bytes());
                payload.extend(&item.content);
            }
            Arc::new(payload)
        });
        Arc::clone(payload)
    }
}

impl Operation for FileCopy {
    fn first_task(&mut self, _host: &HostEntry) -> Task {
        Task { command: COMPARE_SCRIPT.to_owned(), stdin_bytes: Arc::clone(&self.remote_path_list) }
    }

    fn next_task(&mut self, host: &HostEntry, result: &mut SshResult) -> Option<Task> {
        let upload_position = self.uploading_hosts.iter().position(|name| *name == host.name);
        if let Some(index) = upload_position {
            self.uploading_hosts.swap_remove(index);
            result.changed = if result.error.is_none() { Some(true) } else { None };
            return None;
        }
        if result.error.is_some() {
            return None;
        }

        let Some(outdated_indices) = self.outdated_files(result.stdout.as_deref().unwrap_or_default()) else {
            result.error = Some(SshError::HostFailed);
            result.reason = Some("it did not report which files it has".into());
            return None;
        };

        result.stdout = Some(String::new());
        if outdated_indices.is_empty() {
            result.changed = Some(false);
            return None;
        }

        self.uploading_hosts.push(host.name.clone());
        Some(Task { command: RECEIVE_SCRIPT.to_owned(), stdin_bytes: self.payload_for(outdated_indices) })
    }
}

/// Collects the files at or below `source`, each with its remote path. `ancestors` holds the device and inode
/// of the parent directories, to detect symlink loops.
fn collect_files(
    source: &Path,
    path: String,
    ancestors: &mut Vec<(u64, u64)>,
    files: &mut Vec<(PathBuf, String)>,
) -> cli::Result<()> {
    let context = format!("reading {}", source.display());
    let metadata = fs::metadata(source).context(&context)?;
    if metadata.is_file() {
        files.push((source.to_owned(), path));
        return Ok(());
    }
    if !metadata.is_dir() {
        return Err(Error::invalid(context, "neither a file nor a directory"));
    }

    let dir_id = (metadata.dev(), metadata.ino());
    if ancestors.contains(&dir_id) {
        return Err(Error::invalid(context, "a link points back to a directory above it"));
    }

    ancestors.push(dir_id);
    let entries = fs::read_dir(source).and_then(Iterator::collect::<Result<Vec<_>, _>>).context(&context)?;
    let mut entries: Vec<_> = entries.into_iter().map(|entry| entry.path()).collect();
    entries.sort();
    for entry in entries {
        let name = entry.file_name().unwrap_or_default().to_string_lossy().into_owned();
        collect_files(&entry, format!("{path}/{name}"), ancestors, files)?;
    }

    ancestors.pop();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn ignores_a_login_banner_before_the_checksums() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a");
        fs::write(&file, "a").unwrap();
        let copy = FileCopy::read(&[file], "/a").unwrap();
        let up_to_date = format!("{} {:o}\n", copy.files[0].sha256, copy.files[0].mode);
        assert_eq!(copy.outdated_files(&up_to_date), Some(vec![]));
        assert_eq!(copy.outdated_files(&format!("Have a nice day\n\n{up_to_date}")), Some(vec![]));
        assert_eq!(copy.outdated_files(""), None);
    }

    #[test]
    fn follows_symlinks_and_rejects_loops() {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("one");
        let linked_dir = dir.path().join("two");
        fs::create_dir(&source).unwrap();
        fs::create_dir(&linked_dir).unwrap();
        fs::write(linked_dir.join("file"), "a").unwrap();
        symlink(&linked_dir, source.join("link")).unwrap();
        symlink(&linked_dir, source.join("other")).unwrap();

        let paths: Vec<_> = FileCopy::read(std::slice::from_ref(&source), "/to")
            .unwrap()
            .files
            .into_iter()
            .map(|item| item.path)
            .collect();
        assert_eq!(paths, ["/to/link/file", "/to/other/file"]);
        symlink(&source, linked_dir.join("back")).unwrap();
        assert!(FileCopy::read(&[source], "/to").unwrap_err().to_string().contains("points back"));
    }
}
