//! Resolves the paths in reports to source files, and reads their lines.

use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};

use ci_reports::lint::FileLocation;

/// Larger source files are not read.
const MAX_SOURCE_BYTES: u64 = 16 << 20;

/// The source directory, with a cache of the files read from it.
pub(crate) struct Sources {
    root: PathBuf,
    lines: HashMap<String, Option<Vec<String>>>,
}

impl Sources {
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), lines: HashMap::new() }
    }

    /// Returns a file's path relative to the source directory. Reports are often created elsewhere (in a
    /// container, in another checkout, on Windows), so the longest suffix of the path that exists is used.
    pub(crate) fn resolve_path(&self, location: &FileLocation) -> String {
        let roots = location
            .source_roots
            .iter()
            .map(|root| format!("{}/{}", root.trim_end_matches(['/', '\\']), location.path));
        let candidates: Vec<_> =
            roots.chain([location.path.clone()]).map(|path| path.replace('\\', "/")).collect();
        let existing_path = candidates.iter().find_map(|path| self.longest_existing_suffix(path));
        existing_path.unwrap_or_else(|| {
            candidates.last().map_or_default(|path| path.trim_start_matches("./").to_owned())
        })
    }

    fn longest_existing_suffix(&self, path: &str) -> Option<String> {
        let parts: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
        (0..parts.len()).map(|start| parts[start..].join("/")).find(|suffix| {
            // Never read a file outside the source directory.
            let is_contained =
                Path::new(suffix).components().all(|part| matches!(part, Component::Normal(_)));
            is_contained && self.root.join(suffix).is_file()
        })
    }

    /// Returns a line with its whitespace normalized, so that reindenting does not change it.
    pub(crate) fn line(&mut self, path: &str, line: u32) -> Option<String> {
        let root = &self.root;
        let lines = self.lines.entry(path.to_owned()).or_insert_with(|| {
            let source_bytes = files::read(&root.join(path), MAX_SOURCE_BYTES).ok()?;
            Some(String::from_utf8_lossy(&source_bytes).lines().map(normalize_whitespace).collect())
        });
        lines.as_ref()?.get(usize::try_from(line).ok()?.checked_sub(1)?).cloned()
    }
}

fn normalize_whitespace(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_paths_from_other_machines() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("src/main")).unwrap();
        std::fs::write(dir.path().join("src/main/A.java"), "class A {\n\tint  x;\n}\n").unwrap();

        let mut sources = Sources::new(dir.path());
        let path = |path: &str, roots: &[&str]| {
            let roots = roots.iter().map(|root| (*root).to_owned()).collect();
            sources.resolve_path(&FileLocation { path: path.to_owned(), source_roots: roots })
        };
        let local_path = "src/main/A.java";
        assert_eq!(path("/builds/shop/src/main/A.java", &[]), local_path);
        assert_eq!(path(r"C:\work\src\main\A.java", &[]), local_path);

        assert_eq!(path("A.java", &["/other", "/builds/src/main"]), local_path);
        assert_eq!(path("./gone/B.java", &[]), "gone/B.java");
        assert_eq!(path("../../etc/passwd", &[]), "../../etc/passwd");
        assert_eq!(sources.line(local_path, 2).as_deref(), Some("int x;"));
        assert_eq!([sources.line(local_path, 9), sources.line("gone", 1)], [None, None]);
    }
}
