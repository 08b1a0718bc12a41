//! Finds the other lakes and the Iceberg tables below a lake's root.

use std::collections::BTreeSet;

/// The root directories of nested lakes and tables, each with a trailing slash.
pub(crate) struct Neighbours(BTreeSet<String>);

impl Neighbours {
    /// Recognizes them among the paths of all stored files: by a commit log, or by table metadata.
    pub(crate) fn find<'a>(paths: impl IntoIterator<Item = &'a String>) -> Self {
        let root_of = |path: &String| {
            let is_table_metadata = |(_, name): &(&str, &str)| name.contains(".metadata.json");
            let table = || path.rsplit_once("/metadata/").filter(is_table_metadata);
            path.split_once("/_log/").or_else(table).map(|(root, _)| format!("{root}/"))
        };
        Self(paths.into_iter().filter_map(root_of).collect())
    }

    /// Returns whether a file is below one of them.
    pub(crate) fn contains(&self, path: &str) -> bool {
        path.match_indices('/').any(|(slash, _)| self.0.contains(&path[..=slash]))
    }
}
