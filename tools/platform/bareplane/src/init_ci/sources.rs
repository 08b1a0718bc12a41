//! Searches a project's files.

use std::path::{Path, PathBuf};

const MAX_FILE_BYTES: u64 = 4 << 20;
const MAX_FILES: usize = 100_000;
const CODE_EXTENSIONS: [&str; 4] = ["java", "kt", "groovy", "scala"];
/// The texts that show that a source file starts an application.
const MAIN_MARKS: [&str; 3] = ["void main(", "fun main(", "@SpringBootApplication"];

/// Returns a file's text; empty if it cannot be read.
pub(super) fn read(path: &Path) -> String {
    String::from_utf8_lossy(&files::read(path, MAX_FILE_BYTES).unwrap_or_default()).into_owned()
}

/// Returns the files in and below a directory, in order. Links are not followed.
pub(super) fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut directories = vec![directory.to_owned()];
    while files.len() < MAX_FILES
        && let Some(directory) = directories.pop()
    {
        for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            if is_directory { &mut directories } else { &mut files }.push(entry.path());
        }
    }

    files.sort();
    files
}

/// Returns the text of each source file in and below a directory.
pub(super) fn code_below(directory: &Path) -> impl Iterator<Item = String> {
    let is_code = |path: &PathBuf| {
        path.extension().is_some_and(|own| CODE_EXTENSIONS.iter().any(|extension| own == *extension))
    };
    files_below(directory).into_iter().filter(is_code).map(|path| read(&path))
}

/// Returns the text of a module's source files that have a main method.
pub(super) fn main_classes(module: &Path) -> Vec<String> {
    code_below(&module.join("src/main"))
        .filter(|text| MAIN_MARKS.iter().any(|mark| text.contains(mark)))
        .collect()
}

/// Returns the number that a text starts with.
pub(super) fn leading_number(text: &str) -> Option<u32> {
    text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
