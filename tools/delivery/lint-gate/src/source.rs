//! The sources that reports speak of: by which path, and what a line says.

use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};

use lint::FileLocation;

/// No source is longer; a line of a longer one is not looked at.
const SOURCE_BYTES: u64 = 16 << 20;

/// The folder of the sources, and what was read there.
pub(crate) struct Sources {
    root: PathBuf,
    lines: HashMap<String, Option<Vec<String>>>,
}

impl Sources {
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), lines: HashMap::new() }
    }

    /// A file's path below the folder. Reports are often made elsewhere: in a container, by another
    /// checkout, on Windows. So the longest end of the path that is there counts.
    pub(crate) fn path(&self, place: &FileLocation) -> String {
        let roots =
            place.roots.iter().map(|root| format!("{}/{}", root.trim_end_matches(['/', '\\']), place.path));
        let all: Vec<_> = roots.chain([place.path.clone()]).map(|path| path.replace('\\', "/")).collect();
        let there = all.iter().find_map(|path| self.longest_end(path));
        there.unwrap_or_else(|| {
            all.last().map(|path| path.trim_start_matches("./").to_owned()).unwrap_or_default()
        })
    }

    fn longest_end(&self, path: &str) -> Option<String> {
        let parts: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
        (0..parts.len()).map(|from| parts[from..].join("/")).find(|end| {
            // Only what is really below it is read.
            let plain = Path::new(end).components().all(|part| matches!(part, Component::Normal(_)));
            plain && self.root.join(end).is_file()
        })
    }

    /// A line without its blanks: what moves or is indented anew stays the same.
    pub(crate) fn line(&mut self, path: &str, line: u32) -> Option<String> {
        let root = &self.root;
        let lines = self.lines.entry(path.to_owned()).or_insert_with(|| {
            let content = files::read(&root.join(path), SOURCE_BYTES).ok()?;
            Some(String::from_utf8_lossy(&content).lines().map(bare).collect())
        });
        lines.as_ref()?.get(usize::try_from(line).ok()?.checked_sub(1)?).cloned()
    }
}

fn bare(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_found_wherever_the_report_was_made() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(folder.path().join("src/main")).unwrap();
        std::fs::write(folder.path().join("src/main/A.java"), "class A {\n\tint  x;\n}\n").unwrap();
        let mut sources = Sources::new(folder.path());
        let path = |path: &str, roots: &[&str]| {
            let roots = roots.iter().map(|root| (*root).to_owned()).collect();
            sources.path(&FileLocation { path: path.to_owned(), roots })
        };
        let ours = "src/main/A.java";
        assert_eq!(path("/builds/shop/src/main/A.java", &[]), ours);
        assert_eq!(path(r"C:\work\src\main\A.java", &[]), ours);
        assert_eq!(path("A.java", &["/other", "/builds/src/main"]), ours);
        assert_eq!(path("./gone/B.java", &[]), "gone/B.java");
        assert_eq!(path("../../etc/passwd", &[]), "../../etc/passwd");
        assert_eq!(sources.line(ours, 2).as_deref(), Some("int x;"));
        assert_eq!([sources.line(ours, 9), sources.line("gone", 1)], [None, None]);
    }
}
