//! Lock files that are TOML with a table for each package: Rust's `Cargo.lock`, and for
//! Python those of Poetry, uv and PDM, and `pylock.toml` (PEP 751).

use image_records::Package;
use records::PackageType;
use toml_edit::{Document, Item, Table};

use crate::{told::Told, wanted};

/// Groups of packages that only who works on a project installs.
pub(crate) const FOR_DEVELOPERS: [&str; 8] =
    ["dev", "develop", "docs", "lint", "style", "test", "tests", "typing"];

/// What a lock file wants, but for the project itself and what only its developers use.
pub(crate) fn packages(kind: PackageType, path: &str, text: &str) -> Told {
    let document = match Document::parse(text) {
        Ok(document) => document,
        Err(error) => return Told::unread(path, error.message()),
    };
    // `pylock.toml` alone has the plural.
    let tables = ["package", "packages"].map(|name| document.get(name).and_then(Item::as_array_of_tables));
    let tables: Vec<_> = tables.into_iter().flatten().flat_map(|tables| tables.iter()).collect();
    let marks = ["version", "metadata", "lock-version"];
    if tables.is_empty() && !marks.iter().any(|mark| document.contains_key(mark)) {
        return Told::unread(path, "not a lock file: it has neither packages nor a version");
    }
    Told::listed(path, tables.into_iter().filter_map(|table| package(kind, path, table)))
}

fn package(kind: PackageType, path: &str, table: &Table) -> Option<Result<Package, String>> {
    let text = |name: &str| table.get(name).and_then(Item::as_str);
    let Some(name) = text("name") else { return Some(Err("a package without a name".to_owned())) };
    // What has no version, or comes from a folder, is the project's own. Cargo gives such no source.
    let is_own = match (kind, table.get("source")) {
        (PackageType::Cargo, source) => source.is_none(),
        (_, Some(source)) => {
            ["virtual", "editable", "directory"].iter().any(|place| source.get(place).is_some())
                || source.get("type").and_then(Item::as_str) == Some("directory")
        }
        _ => table.contains_key("directory"),
    };
    let groups = table.get("groups").and_then(Item::as_array);
    let groups: Vec<_> =
        groups.into_iter().flat_map(|groups| groups.iter()).filter_map(|it| it.as_str()).collect();
    let for_developers = text("category") == Some("dev")
        || !groups.is_empty() && groups.iter().all(|group| FOR_DEVELOPERS.contains(group));
    let version = text("version").filter(|_| !is_own && !for_developers)?;
    Some(Ok(wanted(kind, name, version, path)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(kind: PackageType, text: &str) -> Vec<String> {
        let told = packages(kind, "x.lock", text);
        assert_eq!(told.unread, []);
        told.packages.iter().map(|package| format!("{}@{}", package.name, package.version)).collect()
    }

    #[test]
    fn each_tool_for_python_is_understood() {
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
    fn crates_of_the_workspace_itself_are_not_wanted() {
        let text = "version = 4\n[[package]]\nname = \"app\"\nversion = \"0.1.0\"\n\n\
            [[package]]\nname = \"time\"\nversion = \"0.1.43\"\nsource = \"registry+https://example.org/index\"\n";
        assert_eq!(names(PackageType::Cargo, text), ["time@0.1.43"]);
    }

    #[test]
    fn what_is_odd_is_said_and_the_rest_counts() {
        let text = "[[package]]\nversion = \"1\"\n[[package]]\nname = \"idna\"\nversion = \"3.6\"\n";
        let told = packages(PackageType::Pypi, "poetry.lock", text);
        assert_eq!((told.packages.len(), told.unread.len()), (1, 1));
        for text in ["hello", "a = 1\n"] {
            assert_eq!(packages(PackageType::Pypi, "poetry.lock", text).unread.len(), 1, "{text}");
        }
    }
}
