//! Expands the `include` directives of a keepalived.conf.

use std::path::{Path, PathBuf};

use failover::lint::SourceFile;
use values::wildcard;

/// Maximum nesting of includes; also ends include cycles.
const MAX_INCLUDE_DEPTH: usize = 16;
const MAX_FILE_BYTES: u64 = 4 << 20;

/// Returns `file` with its includes expanded. Unreadable files are skipped with a warning.
pub(crate) fn expand_includes(file: &SourceFile) -> SourceFile {
    let mut expanded_file = SourceFile { name: file.name.clone(), ..SourceFile::default() };
    append_expanded(&mut expanded_file, &file.name, &file.text, 0);
    if expanded_file.line_origins.iter().all(|(name, _)| *name == file.name) {
        file.clone()
    } else {
        expanded_file
    }
}

fn append_expanded(expanded: &mut SourceFile, name: &str, text: &str, depth: usize) {
    for (number, line) in (1..).zip(text.lines()) {
        let mut tokens = line.split_whitespace();
        // The variants of `include` differ only in how keepalived treats missing files.
        let pattern = match tokens.next() {
            Some("include" | "includer" | "includem" | "includew" | "includeb" | "includea") => tokens.next(),
            _ => None,
        };
        let keep_line = |expanded: &mut SourceFile| {
            expanded.text.push_str(line);
            expanded.text.push('\n');
            expanded.line_origins.push((name.to_owned(), number));
        };

        let Some(pattern) = pattern else {
            keep_line(expanded);
            continue;
        };
        let files = glob(Path::new(name), pattern.trim_matches('"'));

        // The line that stays tells the linter that statements may be missing.
        let skip = |expanded: &mut SourceFile, reason: &str| {
            cli::warn(format!("{name} line {number}: {}: {reason}", line.trim()));
            keep_line(expanded);
        };
        if files.is_empty() {
            skip(expanded, "no such file, so it was not judged");
        }

        for path in files {
            match files::read(&path, MAX_FILE_BYTES) {
                Ok(bytes) if depth < MAX_INCLUDE_DEPTH => {
                    append_expanded(
                        expanded,
                        &path.display().to_string(),
                        &String::from_utf8_lossy(&bytes),
                        depth + 1,
                    );
                }
                Ok(_) => skip(expanded, "files include one another, and were not judged to the end"),
                Err(error) => skip(expanded, &format!("{error}, so it was not judged")),
            }
        }
    }
}

/// Returns the paths that match `pattern`, sorted. A relative pattern starts at the directory of `file`.
fn glob(file: &Path, pattern: &str) -> Vec<PathBuf> {
    let start =
        if pattern.starts_with('/') { Path::new("/") } else { file.parent().unwrap_or(Path::new("")) };
    let mut paths = vec![start.to_owned()];
    for component in pattern.split('/').filter(|component| !component.is_empty()) {
        paths = paths.iter().flat_map(|dir| glob_component(dir, component)).collect();
    }
    paths
}

fn glob_component(dir: &Path, component: &str) -> Vec<PathBuf> {
    if !wildcard::is_pattern(component) {
        return Some(dir.join(component)).into_iter().filter(|path| path.exists()).collect();
    }

    let readable_dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    let names = std::fs::read_dir(readable_dir).into_iter().flatten().flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names
        .filter(|name| !name.starts_with('.') && wildcard::Syntax::Glob.matches(component, name))
        .collect();
    names.sort();
    names.into_iter().map(|name| dir.join(name)).collect()
}
