//! Read access to the files of a system.

use std::collections::BTreeMap;

use values::wildcard::Syntax;

/// The files of a system, by absolute path. Links are followed as from inside it.
pub trait Files {
    /// The reason why an existing file cannot be read.
    type Error;

    /// Returns a file's text, or `None` if there is no such file.
    fn read_text(&self, path: &str) -> Result<Option<String>, Self::Error>;

    /// Returns the sorted names in a directory.
    fn list_directory(&self, directory: &str) -> Vec<String>;

    /// Resolves all symbolic links in a path; `None` if the path does not exist.
    fn resolve(&self, path: &str) -> Option<String>;

    /// Whether a path exists.
    fn exists(&self, path: &str) -> bool {
        self.resolve(path).is_some()
    }

    /// Returns the sorted paths that match a glob pattern.
    fn glob(&self, pattern: &str) -> Vec<String> {
        let Some(first_wildcard) = pattern.find(['*', '?', '[']) else {
            return if self.exists(pattern) { vec![pattern.to_owned()] } else { Vec::new() };
        };
        let (base_directory, wildcard_part) =
            pattern.split_at(pattern[..first_wildcard].rfind('/').unwrap_or(0));
        let mut matching_paths = vec![base_directory.to_owned()];
        for segment in wildcard_part.split('/').filter(|segment| !segment.is_empty()) {
            let matching_children = |directory: &String| -> Vec<String> {
                let names = self.list_directory(&format!("{directory}/")).into_iter();
                names
                    .filter(|name| Syntax::Glob.matches(segment, name))
                    .map(|name| format!("{directory}/{name}"))
                    .collect()
            };
            matching_paths = matching_paths.iter().flat_map(matching_children).collect();
        }

        matching_paths
    }

    /// Returns the drop-ins of several directories, sorted by name. A file hides those of its name in
    /// later directories, as in sysctl.d(5). Names that start with a dot are skipped.
    fn drop_ins(&self, directories: &[&str], suffix: &str) -> Vec<String> {
        let mut by_name: BTreeMap<String, String> = BTreeMap::new();
        for directory in directories {
            let is_drop_in = |name: &String| name.ends_with(suffix) && !name.starts_with('.');
            for name in self.list_directory(directory).into_iter().filter(is_drop_in) {
                let path = format!("{directory}/{name}");
                by_name.entry(name).or_insert(path);
            }
        }
        by_name.into_values().collect()
    }
}

/// Whether `path` is `directory` or lies below it.
pub fn is_within(path: &str, directory: &str) -> bool {
    let relative_path = path.strip_prefix(directory.trim_end_matches('/'));
    relative_path.is_some_and(|relative_path| relative_path.is_empty() || relative_path.starts_with('/'))
}

/// Returns a digest of the machine ID, which itself is confidential (machine-id(5)).
pub fn machine_id_sha256(system: &impl Files) -> Option<String> {
    let machine_id = system.read_text("/etc/machine-id").ok()??;
    if ["", "uninitialized"].contains(&machine_id.trim()) {
        return None;
    }
    Some(files::sha256_hex(machine_id.trim().as_bytes()))
}

/// An in-memory file system of (path, text) pairs, without links.
impl Files for [(&str, &str)] {
    type Error = !;

    fn read_text(&self, path: &str) -> Result<Option<String>, Self::Error> {
        Ok(self.iter().find(|(file, _)| *file == path).map(|(_, text)| (*text).to_owned()))
    }

    fn list_directory(&self, directory: &str) -> Vec<String> {
        let prefix = format!("{}/", directory.trim_end_matches('/'));
        let names = self.iter().filter_map(|(file, _)| file.strip_prefix(&prefix)?.split('/').next());
        let mut names: Vec<_> = names.map(str::to_owned).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    fn resolve(&self, path: &str) -> Option<String> {
        if !self.iter().any(|(file, _)| is_within(file, path)) {
            return None;
        }
        Some(path.trim_end_matches('/').to_owned())
    }
}
