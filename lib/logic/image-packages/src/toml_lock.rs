//! Parser for TOML lock files with one table per package: `Cargo.lock`, those of Poetry, uv and PDM, and
//! `pylock.toml` (PEP 751).

use delivery_records::{Package, PackageType};
use toml_edit::{Document, Item, Table};

use crate::{file_scan::FileScan, locked_package};

/// The names of dependency groups that are installed only for development.
pub(crate) const DEV_GROUPS: [&str; 8] =
    ["dev", "develop", "docs", "lint", "style", "test", "tests", "typing"];

/// Returns the locked packages, except the project's own and its development dependencies.
pub(crate) fn parse(kind: PackageType, path: &str, text: &str) -> FileScan {
    let document = match Document::parse(text) {
        Ok(document) => document,
        Err(error) => return FileScan::unreadable(path, error.message()),
    };

    // Only `pylock.toml` uses the key `packages`.
    let tables = ["package", "packages"].map(|name| document.get(name).and_then(Item::as_array_of_tables));
    let tables: Vec<_> = tables.into_iter().flatten().flat_map(|tables| tables.iter()).collect();
    let marker_keys = ["version", "metadata", "lock-version"];
    if tables.is_empty() && !marker_keys.iter().any(|key| document.contains_key(key)) {
        return FileScan::unreadable(path, "not a lock file: it has neither packages nor a version");
    }
    FileScan::from_entries(path, tables.into_iter().filter_map(|table| parse_package(kind, path, table)))
}

fn parse_package(kind: PackageType, path: &str, table: &Table) -> Option<Result<Package, String>> {
    let string_field = |name: &str| table.get(name).and_then(Item::as_str);
    let Some(name) = string_field("name") else { return Some(Err("a package without a name".to_owned())) };

    // Packages without a version or from a local directory belong to the project. Cargo omits their `source`.
    let is_local = match (kind, table.get("source")) {
        (PackageType::Cargo, source) => source.is_none(),
        (_, Some(source)) => {
            ["virtual", "editable", "directory"].iter().any(|key| source.get(key).is_some())
                || source.get("type").and_then(Item::as_str) == Some("directory")
        }
        _ => table.contains_key("directory"),
    };

    let groups = table.get("groups").and_then(Item::as_array);
    let groups: Vec<_> =
        groups.into_iter().flat_map(|groups| groups.iter()).filter_map(|group| group.as_str()).collect();
    let is_dev_only = string_field("category") == Some("dev")
        || !groups.is_empty() && groups.iter().all(|group| DEV_GROUPS.contains(group));
    if is_local || is_dev_only {
        return None;
    }

    let version = string_field("version")?;
    Some(Ok(locked_package(kind, name, version, path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(kind: PackageType, text: &str) -> Vec<String> {
        let scan = parse(kind, "x.lock", text);
        assert_eq!(scan.unread, []);
        scan.packages.iter().map(|package| format!("{}@{}", package.name, package.version)).collect()
    }

    #[test]
    fn parses_poetry_uv_and_pylock_files() {
        let poetry = "[[package]]\nname = \"jinja2\"\nversion = \"3.1.2\"\ngroups = [\"main\", \"dev\"]\n\n\
            [[package]]\nname = \"pytest\"\nversion = \"8.0.0\"\ngroups = [\"dev\"]\n\n\
            [[package]]\nname = \"mypy\"\nversion = \"1.0.0\"\ncategory = \"dev\"\n\n\
            [[package]]\nname = \"own\"\nversion = \"0.1.0\"\n[package.source]\ntype = \"directory\"\nurl = \"../own\"\n";
        assert_eq!(names(PackageType::Pypi, poetry), ["jinja2@3.1.2"]);

        let uv = "version = 1\r\n\r\n[[package]]\r\nname = \"app\"\r\nversion = \"0.1.0\"\r\nsource = { editable = \".\" }\r\n\r\n\
            [[package]]\r\nname = \"idna\"\r\nversion = \"3.6\"\r\nsource = { registry = \"https://example.org\" }\r\n";
        assert_eq!(names(PackageType::Pypi, uv), ["idna@3.6"]);

        let pylock = "lock-version = \"1.0\"\n[[packages]]\nname = \"idna\"\nversion = \"3.6\"\n[[packages]]\nname = \"own\"\ndirectory = { path = \".\" }\n";
        assert_eq!(names(PackageType::Pypi, pylock), ["idna@3.6"]);
        assert_eq!(names(PackageType::Pypi, "version = 1\n"), [""; 0]);
    }

    #[test]
    fn skips_workspace_crates() {
        let lock_text = "version = 4\n[[package]]\nname = \"app\"\nversion = \"0.1.0\"\n\n\
            [[package]]\nname = \"time\"\nversion = \"0.1.43\"\nsource = \"registry+https://example.org/index\"\n";
        assert_eq!(names(PackageType::Cargo, lock_text), ["time@0.1.43"]);
    }

    #[test]
    fn reports_invalid_entries_and_keeps_the_rest() {
        let lock_text = "[[package]]\nversion = \"1\"\n[[package]]\nname = \"idna\"\nversion = \"3.6\"\n";
        let scan = parse(PackageType::Pypi, "poetry.lock", lock_text);
        assert_eq!((scan.packages.len(), scan.unread.len()), (1, 1));
        for lock_text in ["hello", "a = 1\n"] {
            assert_eq!(parse(PackageType::Pypi, "poetry.lock", lock_text).unread.len(), 1, "{lock_text}");
        }
    }
}
