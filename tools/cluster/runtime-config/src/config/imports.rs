//! Reads the files that config.toml imports, in containerd's order: breadth first, and each file once.

use std::path::{Component, Path, PathBuf};

use node::Machine;

use super::{CONFIG_FILE, ConfigFile};
use crate::release::Release;
use crate::toml_text::{ParseError, TomlText};

/// An imported file that keeps containerd from starting.
pub(crate) struct BrokenImport {
    pub(crate) path: String,
    /// The index of the file that imports it.
    pub(crate) parent: usize,
    /// `None` if the file is missing.
    pub(crate) error: Option<ParseError>,
}

/// Returns config.toml, followed by the files that it imports directly or through others.
pub(super) fn load(
    machine: &Machine,
    root: TomlText,
    release: Release,
) -> node::Result<(Vec<ConfigFile>, Vec<BrokenImport>)> {
    let mut files = vec![ConfigFile { path: CONFIG_FILE.to_owned(), text: root }];
    let mut broken: Vec<BrokenImport> = Vec::new();
    let mut parent = 0;
    while let Some(file) = files.get(parent) {
        let patterns = file.text.get_strings(&["imports"]).unwrap_or_default();
        let paths: Vec<String> = patterns
            .iter()
            .flat_map(|pattern| expand(machine, &absolute(&file.path, pattern, release)))
            .collect();
        for path in paths {
            if files.iter().any(|file| file.path == path) || broken.iter().any(|import| import.path == path) {
                continue;
            }
            match machine.read_text(&path)?.map(TomlText::parse) {
                Some(Ok(text)) => files.push(ConfigFile { path, text }),
                other => broken.push(BrokenImport { path, parent, error: other.and_then(Result::err) }),
            }
        }

        parent += 1;
    }

    Ok((files, broken))
}

/// Resolves an import against the directory of the file that names it, as Go's `filepath.Join` does.
pub(crate) fn absolute(parent: &str, pattern: &str, release: Release) -> String {
    // The working directory of a service is the root directory.
    let parent = if is_relative_to_working_directory(pattern, release) { "/config.toml" } else { parent };
    let mut path = PathBuf::new();
    for component in Path::new(parent).with_file_name("").join(pattern).components() {
        if component == Component::ParentDir {
            path.pop();
        } else {
            path.push(component);
        }
    }
    path.to_string_lossy().into_owned()
}

/// Returns whether a pattern is relative and, as before 1.6.29 and 1.7.16, not resolved against its file.
pub(crate) fn is_relative_to_working_directory(pattern: &str, release: Release) -> bool {
    pattern.contains('*') && !pattern.starts_with('/') && !release.has_patch_of_1(29, 16)
}

/// Expands a pattern into existing paths. Without a `*` it is a plain path, which must exist.
fn expand(machine: &Machine, pattern: &str) -> Vec<String> {
    if !pattern.contains('*') {
        return vec![pattern.to_owned()];
    }

    pattern.split('/').skip(1).fold(vec![String::new()], |directories, part| {
        let matches = |directory: &String| -> Vec<String> {
            let names = machine.list_directory(&format!("{directory}/")).into_iter();
            let names = names.filter(|name| values::wildcard::Syntax::Glob.matches(part, name));
            names.map(|name| format!("{directory}/{name}")).collect()
        };
        directories.iter().flat_map(matches).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_an_import_against_the_directory_of_its_parent() {
        let resolve = |pattern, release: &str| {
            absolute("/etc/containerd/conf.d/a.toml", pattern, release.parse().unwrap())
        };
        assert_eq!(resolve("../more/./*.toml", "1.7.16"), "/etc/containerd/more/*.toml");
        assert_eq!(resolve("/opt/a.toml", "2.0"), "/opt/a.toml");
        assert_eq!(resolve("b.toml", "1.7.15"), "/etc/containerd/conf.d/b.toml");
        assert_eq!(resolve("more/*.toml", "1.7.15"), "/more/*.toml");
    }
}
