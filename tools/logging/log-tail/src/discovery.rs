//! Keeps the list of logs in step with the disk: adds new logs, and lists the files of each.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};

use crate::directories::{Directories, ListedFile};
use crate::log::Log;
use crate::names;

/// Adds a log for each of the `paths` that is new, and returns the files of each log. A path that is a rotated file
/// of another log has none.
pub(crate) fn list_files(
    logs: &mut Vec<Log>,
    paths: &BTreeSet<PathBuf>,
    rotated_dirs: &[PathBuf],
    directories: &mut Directories,
    temp_dir: &Path,
) -> Vec<Option<Vec<ListedFile>>> {
    add_new_logs(logs, paths);
    let mut files = vec![None; logs.len()];

    // The log of each rotated file. A log's name is shorter than those of its rotated files.
    let mut owners: HashMap<PathBuf, usize> = HashMap::new();
    let mut order: Vec<_> = (0..logs.len()).collect();
    order.sort_by_key(|index| (logs[*index].is_missing(), logs[*index].path.as_os_str().len()));
    for index in order {
        let log = &mut logs[index];
        if owners.contains_key(&log.path) {
            continue;
        }

        let mut listed = directories.files_of(&log.path, rotated_dirs, &log.schemes);
        if log.learn_schemes(&listed, directories, temp_dir) {
            listed = directories.files_of(&log.path, rotated_dirs, &log.schemes);
        }
        for file in listed.iter().filter(|file| file.path != log.path) {
            let original = file.path.with_file_name(names::uncompressed(names::file_name(&file.path)));
            owners.extend([(original, index), (file.path.clone(), index)]);
        }
        files[index] = Some(listed);
    }

    for index in 0..logs.len() {
        let owner = owners.get(&logs[index].path).filter(|owner| !owners.contains_key(&logs[**owner].path));
        if let Some(Ok([owner, log])) = owner.map(|owner| logs.get_disjoint_mut([*owner, index])) {
            owner.absorb(log);
            files[index] = None;
        }
    }
    files
}

fn add_new_logs(logs: &mut Vec<Log>, paths: &BTreeSet<PathBuf>) {
    let tracked: HashSet<_> = logs.iter().map(|log| log.path.clone()).collect();
    let mut new_paths = paths.iter().filter(|path| !tracked.contains(*path)).peekable();
    if new_paths.peek().is_none() {
        return;
    }

    // A log that is no longer found may be found under the same name in another directory.
    let mut unmatched: HashMap<String, Vec<usize>> = HashMap::new();
    for (index, log) in logs.iter().enumerate().filter(|(_, log)| !paths.contains(&log.path)) {
        unmatched.entry(names::file_name(&log.path).to_owned()).or_default().push(index);
    }

    for path in new_paths {
        let moved = unmatched.get_mut(names::file_name(path)).and_then(|indices| {
            let position = indices.iter().position(|index| logs[*index].has_moved_to(path))?;
            Some(indices.swap_remove(position))
        });
        match moved {
            Some(index) => logs[index].path.clone_from(path),
            None => logs.push(Log::new(path.clone())),
        }
    }
}
