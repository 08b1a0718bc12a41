//! Writes generated files, or checks that they are up to date.

use std::fs;
use std::path::Path;

use crate::{Report, Result};

/// Writes the files that differ or, with `check`, only lists them. Also lists the other files in the first
/// file's directory for which `is_managed` holds, since nothing generates them any more.
pub(crate) fn sync_files(
    root: &Path,
    files: &[(String, String)],
    check: bool,
    is_managed: impl Fn(&str) -> bool,
) -> Result<Report> {
    let mut lines = Vec::new();
    for (path, content) in files {
        let file = root.join(path);
        if fs::read_to_string(&file).is_ok_and(|current| current == *content) {
            continue;
        }
        lines.push(if check { format!("{path}: out of date") } else { format!("{path}: written") });
        if !check {
            fs::write(&file, content).map_err(|error| format!("writing {path}: {error}"))?;
        }
    }

    let directory =
        files.first().and_then(|(path, _)| path.rsplit_once('/')).map_or("", |(directory, _)| directory);
    for entry in fs::read_dir(root.join(directory)).into_iter().flatten().flatten() {
        let path = format!("{directory}/{}", entry.file_name().to_string_lossy());
        if is_managed(&path) && !files.iter().any(|(generated, _)| *generated == path) {
            lines.push(format!("{path}: nothing generates it, remove it"));
        }
    }

    let is_success = lines.is_empty() || !check;
    if lines.is_empty() {
        lines.push("up to date".into());
    }
    Ok(Report { lines, is_success })
}
