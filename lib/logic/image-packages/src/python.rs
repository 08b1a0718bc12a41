//! Parsers for the `METADATA` or `PKG-INFO` of installed Python distributions, which start with email-style
//! headers, and for `Pipfile.lock` and `requirements.txt`.

use std::collections::BTreeMap;

use delivery_records::{Confidence, Package, PackageType};
use serde::Deserialize;
use serde_json::Value;

use crate::{java, locked_package, new_package};

/// Returns the distribution that a metadata file describes.
pub(crate) fn parse_metadata(path: &str, text: &str) -> Result<Vec<Package>, String> {
    // The description after the first empty line can hold anything.
    let headers = text.lines().take_while(|line| !line.trim().is_empty());
    let mut name = "";
    let mut version = "";
    for line in headers {
        match line.split_once(':') {
            Some(("Name", value)) => name = value.trim(),
            Some(("Version", value)) => version = value.trim(),
            _ => {}
        }
    }

    if !name.is_empty() && !version.is_empty() {
        return Ok(vec![new_package(PackageType::Pypi, name, version, path)]);
    }

    // Fall back to the path, which contains `NAME-VERSION.dist-info` or `NAME-VERSION-py3.11.egg-info`.
    let mut info_dirs = path.rsplit('/').filter_map(|part| part.strip_suffix("-info")?.rsplit_once('.'));
    let name_and_version = info_dirs.next().and_then(|(stem, _)| stem.split_once('-'));
    let (name, version) = name_and_version.ok_or("no name or no version")?;
    let mut package =
        new_package(PackageType::Pypi, name, version.split("-py").next().unwrap_or(version), path);
    package.confidence = Confidence::Low;
    Ok(vec![package])
}

/// Returns the distribution in a zipped egg; nothing for another ZIP archive of this extension.
pub(crate) fn parse_egg(path: &str, archive: &[u8]) -> Result<Vec<Package>, String> {
    let metadata = java::read_member(archive, |name| {
        name.ends_with("EGG-INFO/PKG-INFO") || name.ends_with(".egg-info/PKG-INFO")
    })?;
    metadata.map_or(Ok(Vec::new()), |metadata| parse_metadata(path, &String::from_utf8_lossy(&metadata)))
}

#[derive(Deserialize)]
struct PipfileLock {
    default: BTreeMap<String, Value>,
}

/// Returns the packages in `Pipfile.lock`. Those from a directory or repository have no version and are
/// skipped.
pub(crate) fn parse_pipfile_lock(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let lock: PipfileLock = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let version = |entry: &Value| Some(entry.get("version")?.as_str()?.trim_start_matches('=').to_owned());
    let versioned_packages = lock.default.iter().filter_map(|(name, entry)| Some((name, version(entry)?)));
    Ok(versioned_packages
        .map(|(name, version)| locked_package(PackageType::Pypi, name, &version, path))
        .collect())
}

/// Returns the packages in `requirements.txt`. The version is empty if it is not pinned; the caller resolves
/// such packages against the installed ones.
///
/// ```text
/// jinja2==3.1.2 ; python_version >= "3.8" \
///     --hash=sha256:…
/// idna
/// ```
pub(crate) fn parse_requirements(path: &str, text: &str) -> Vec<Package> {
    text.lines()
        .filter_map(|line| parse_requirement(line.trim()))
        .map(|(name, version)| locked_package(PackageType::Pypi, name, version, path))
        .collect()
}

/// Returns the name and the pinned version, if any, of a requirement. Returns `None` for options, URLs,
/// comments, and unpinned requirements with an environment marker.
fn parse_requirement(line: &str) -> Option<(&str, &str)> {
    let line = line.split(" #").next()?.trim_end_matches('\\');
    let line = line.split(" --").next()?.trim();
    let (line, marker) = line.split_once(';').unwrap_or((line, ""));
    let is_name = |char: char| char.is_ascii_alphanumeric() || ['-', '_', '.'].contains(&char);
    let (name, specifier) = line.split_at(line.find(|char| !is_name(char)).unwrap_or(line.len()));
    if !name.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return None;
    }

    // `name[extra]`
    let specifier = specifier.trim_start();
    let specifier = specifier
        .strip_prefix('[')
        .and_then(|specifier| specifier.split_once(']'))
        .map_or(specifier, |(_, specifier)| specifier)
        .trim();
    if let Some(version) =
        specifier.strip_prefix("===").or_else(|| specifier.strip_prefix("==")).map(str::trim)
        && !version.contains([',', '*', ' '])
    {
        return Some((name, version));
    }

    let is_unpinned = specifier.is_empty() || specifier.starts_with(['=', '>', '<', '~', '!', '(']);
    if is_unpinned && marker.is_empty() { Some((name, "")) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_name_and_version_from_the_headers() {
        let metadata_text =
            "Metadata-Version: 2.1\nName: Jinja2\nVersion: 3.1.2\nSummary: x\n\nName: not this\n";
        let packages = parse_metadata("x/Jinja2-3.1.2.dist-info/METADATA", metadata_text).unwrap();
        assert_eq!(packages[0].purl, "pkg:pypi/jinja2@3.1.2");
        assert_eq!(packages[0].name, "Jinja2");
    }

    #[test]
    fn rejects_metadata_without_a_name() {
        assert!(parse_metadata("x", "\nName: a\nVersion: 1\n").is_err());
    }

    #[test]
    fn falls_back_to_the_directory_name() {
        for path in [
            "lib/idna-3.6.dist-info/METADATA",
            "lib/idna-3.6-py3.11.egg-info/PKG-INFO",
            "lib/idna-3.6.egg-info",
        ] {
            let packages = parse_metadata(path, "").unwrap();
            assert_eq!(
                (packages[0].purl.as_str(), packages[0].confidence),
                ("pkg:pypi/idna@3.6", Confidence::Low)
            );
        }
    }

    #[test]
    fn parses_pipfile_lock_without_dev_dependencies() {
        let lock_json = br#"{"_meta":{},"default":{"idna":{"version":"==3.6"},"own":{"path":"."}},"develop":{"pytest":{"version":"==8.0.0"}}}"#;
        let packages = parse_pipfile_lock("Pipfile.lock", lock_json).unwrap();
        assert_eq!(
            packages.iter().map(|package| package.purl.as_str()).collect::<Vec<_>>(),
            ["pkg:pypi/idna@3.6"]
        );
    }

    #[test]
    fn parses_pinned_and_unpinned_requirements() {
        for (line, expected) in [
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
            assert_eq!(parse_requirement(line), expected, "{line}");
        }
    }
}
