//! Python's distributions: the `METADATA` or `PKG-INFO` beside each, whose head
//! is that of a letter; and what a project wants by `Pipfile.lock` and `requirements.txt`.

use std::collections::BTreeMap;

use image_records::{Confidence, Package};
use records::PackageType;
use serde::Deserialize;
use serde_json::Value;

use crate::{package, wanted};

/// The distribution.
pub(crate) fn packages(path: &str, text: &str) -> Result<Vec<Package>, String> {
    // The description after the first empty line can hold anything.
    let head = text.lines().take_while(|line| !line.trim().is_empty());
    let (mut name, mut version) = ("", "");
    for line in head {
        match line.split_once(':') {
            Some(("Name", value)) => name = value.trim(),
            Some(("Version", value)) => version = value.trim(),
            _ => {}
        }
    }
    if !name.is_empty() && !version.is_empty() {
        return Ok(vec![package(PackageType::Pypi, name, version, path)]);
    }
    // What it lies in is named `NAME-VERSION.dist-info`, or `NAME-VERSION-py3.11.egg-info`.
    let mut places = path.rsplit('/').filter_map(|part| part.strip_suffix("-info")?.rsplit_once('.'));
    let named = places.next().and_then(|(stem, _)| stem.split_once('-'));
    let (name, version) = named.ok_or("no name or no version")?;
    let mut package = package(PackageType::Pypi, name, version.split("-py").next().unwrap_or(version), path);
    package.confidence = Confidence::Low;
    Ok(vec![package])
}

#[derive(Deserialize)]
struct Pipfile {
    default: BTreeMap<String, Value>,
}

/// What `Pipfile.lock` wants; what comes from a folder or a repository has no version there.
pub(crate) fn pipfile_lock(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let lock: Pipfile = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let version = |entry: &Value| Some(entry.get("version")?.as_str()?.trim_start_matches('=').to_owned());
    let named = lock.default.iter().filter_map(|(name, entry)| Some((name, version(entry)?)));
    Ok(named.map(|(name, version)| wanted(PackageType::Pypi, name, &version, path)).collect())
}

/// What `requirements.txt` wants. The version is empty where it leaves that open: whoever
/// knows what is installed knows more.
///
/// ```text
/// jinja2==3.1.2 ; python_version >= "3.8" \
///     --hash=sha256:…
/// idna
/// ```
pub(crate) fn requirements(path: &str, text: &str) -> Vec<Package> {
    text.lines()
        .filter_map(|line| requirement(line.trim()))
        .map(|(name, version)| wanted(PackageType::Pypi, name, version, path))
        .collect()
}

/// Name and exact version of a line. None if it is an option, an address or a comment, or
/// leaves the version open on some machines alone.
fn requirement(line: &str) -> Option<(&str, &str)> {
    let line = line.split(" #").next()?.trim_end_matches('\\');
    let line = line.split(" --").next()?.trim();
    let (line, marker) = line.split_once(';').unwrap_or((line, ""));
    let is_name = |char: char| char.is_ascii_alphanumeric() || ['-', '_', '.'].contains(&char);
    let (name, rest) = line.split_at(line.find(|char| !is_name(char)).unwrap_or(line.len()));
    if !name.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return None;
    }
    // `name[extra]`
    let rest = rest.trim_start();
    let rest =
        rest.strip_prefix('[').and_then(|rest| rest.split_once(']')).map_or(rest, |(_, rest)| rest).trim();
    if let Some(version) = rest.strip_prefix("===").or_else(|| rest.strip_prefix("==")).map(str::trim)
        && !version.contains([',', '*', ' '])
    {
        return Some((name, version));
    }
    let is_open = rest.is_empty() || rest.starts_with(['=', '>', '<', '~', '!', '(']);
    (is_open && marker.is_empty()).then_some((name, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_head_names_the_distribution() {
        let text = "Metadata-Version: 2.1\nName: Jinja2\nVersion: 3.1.2\nSummary: x\n\nName: not this\n";
        let packages = packages("x/Jinja2-3.1.2.dist-info/METADATA", text).unwrap();
        assert_eq!(packages[0].purl, "pkg:pypi/jinja2@3.1.2");
        assert_eq!(packages[0].name, "Jinja2");
    }

    #[test]
    fn metadata_without_a_name_is_said() {
        assert!(packages("x", "\nName: a\nVersion: 1\n").is_err());
    }

    #[test]
    fn metadata_without_a_name_is_known_by_its_folder() {
        for path in [
            "lib/idna-3.6.dist-info/METADATA",
            "lib/idna-3.6-py3.11.egg-info/PKG-INFO",
            "lib/idna-3.6.egg-info",
        ] {
            let packages = packages(path, "").unwrap();
            assert_eq!(
                (packages[0].purl.as_str(), packages[0].confidence),
                ("pkg:pypi/idna@3.6", Confidence::Low)
            );
        }
    }

    #[test]
    fn pipenv_s_lock_is_read_without_what_developers_use() {
        let text = br#"{"_meta":{},"default":{"idna":{"version":"==3.6"},"own":{"path":"."}},"develop":{"pytest":{"version":"==8.0.0"}}}"#;
        let packages = pipfile_lock("Pipfile.lock", text).unwrap();
        assert_eq!(
            packages.iter().map(|package| package.purl.as_str()).collect::<Vec<_>>(),
            ["pkg:pypi/idna@3.6"]
        );
    }

    #[test]
    fn requirements_are_exact_or_open() {
        for (line, want) in [
            ("jinja2==3.1.2", Some(("jinja2", "3.1.2"))),
            ("uvicorn[standard] == 0.23.0 ; python_version >= \"3.8\" \\", Some(("uvicorn", "0.23.0"))),
            ("idna===3.6 --hash=sha256:00", Some(("idna", "3.6"))),
            ("idna  # any", Some(("idna", ""))),
            ("idna>=3,<4", Some(("idna", ""))),
            ("idna==3.*", Some(("idna", ""))),
            ("pywin32 ; sys_platform == \"win32\"", None),
            ("own @ https://example.org/own.zip", None),
            ("-r base.txt", None),
            ("--hash=sha256:00", None),
            ("# idna==3.6", None),
            ("You need a table", None),
            ("", None),
        ] {
            assert_eq!(requirement(line), want, "{line}");
        }
    }
}
