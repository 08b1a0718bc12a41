//! Parsers for the `NAME.deps.json` next to each .NET program, and for a project's lists of packages.

use std::collections::BTreeMap;

use delivery_records::{Confidence, Package, PackageType};
use serde::Deserialize;

use crate::{locked_package, new_package};

#[derive(Deserialize)]
struct DepsFile {
    libraries: BTreeMap<String, Library>,
}

#[derive(Deserialize)]
struct Library {
    #[serde(rename = "type")]
    kind: String,
}

/// Returns the packages that ship with a program, from the `NAME/VERSION` keys of `libraries`. Includes the
/// bundled runtime (type `runtimepack`) and the program's own projects: an application such as Jellyfin has
/// advisories under their names. A project has low confidence, because its name need not be that of a package.
pub(crate) fn parse_deps_json(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let text = text.trim_prefix(b"\xef\xbb\xbf");
    let deps: DepsFile = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let to_package = |(key, library): (&String, &Library)| {
        let (name, version) = key.split_once('/')?;
        let name = name.trim_prefix("runtimepack.");
        let mut package = new_package(PackageType::Nuget, name, version, path);
        match library.kind.as_str() {
            "package" | "runtimepack" => {}
            "project" => package.confidence = Confidence::Low,
            _ => return None,
        }
        Some(package)
    };
    Ok(deps.libraries.iter().filter_map(to_package).collect())
}

#[derive(Deserialize)]
struct LockFile {
    dependencies: BTreeMap<String, BTreeMap<String, LockEntry>>,
}

#[derive(Deserialize)]
struct LockEntry {
    resolved: Option<String>,
}

/// Returns the locked packages of all target frameworks, without duplicates.
pub(crate) fn parse_lock(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let text = text.trim_prefix(b"\xef\xbb\xbf");
    let lock: LockFile = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let mut entries: Vec<_> = lock.dependencies.values().flatten().collect();
    entries.sort_unstable_by_key(|(name, entry)| (*name, &entry.resolved));
    entries.dedup_by_key(|(name, entry)| (*name, &entry.resolved));

    let resolved_versions =
        entries.into_iter().filter_map(|(name, entry)| Some((name, entry.resolved.as_ref()?)));
    let to_package = |(name, version): (&String, &String)| {
        let mut package = new_package(PackageType::Nuget, name, version, path);
        package.confidence = Confidence::Low;
        package
    };
    Ok(resolved_versions.map(to_package).collect())
}

/// Returns the packages of `packages.config` or `Directory.Packages.props`, except development dependencies and
/// those whose version is a range or a property.
pub(crate) fn parse_xml_list(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let document = xml::parse(text).map_err(|error| error.to_string())?;
    let to_package = |node: xml::Node| {
        let (name, version) = match node.tag_name().name() {
            "package" if node.attribute("developmentDependency") != Some("true") => {
                (node.attribute("id")?, node.attribute("version")?)
            }
            "PackageVersion" | "PackageReference" => {
                (node.attribute("Include").or(node.attribute("Update"))?, node.attribute("Version")?)
            }
            _ => return None,
        };

        let version = version.trim().trim_matches(['[', ']']);
        let is_literal = |text: &str| !text.is_empty() && !text.contains(['$', '*', ',']);
        if is_literal(name) && is_literal(version) {
            Some(locked_package(PackageType::Nuget, name.trim(), version, path))
        } else {
            None
        }
    };
    Ok(document.descendants().filter_map(to_package).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_the_runtime_and_the_program_are_listed() {
        let deps_json = r#"{"runtimeTarget":{"name":"x"},"targets":{},"libraries":{
            "app/1.0.0":{"type":"project","serviceable":false},
            "Vendor.Driver/2.0.0.0":{"type":"reference"},
            "Newtonsoft.Json/13.0.1":{"type":"package","serviceable":true},
            "runtimepack.Microsoft.NETCore.App.Runtime.linux-x64/6.0.9":{"type":"runtimepack"}}}"#;
        let packages = parse_deps_json("x", deps_json.as_bytes()).unwrap();
        assert_eq!(
            packages.iter().map(|package| (package.purl.as_str(), package.confidence)).collect::<Vec<_>>(),
            [
                ("pkg:nuget/Newtonsoft.Json@13.0.1", Confidence::High),
                ("pkg:nuget/app@1.0.0", Confidence::Low),
                ("pkg:nuget/Microsoft.NETCore.App.Runtime.linux-x64@6.0.9", Confidence::High),
            ]
        );
        assert!(parse_deps_json("x", b"{}").is_err());
    }

    #[test]
    fn lists_each_locked_package_once() {
        let lock_json = r#"{"version":1,"dependencies":{
            "net6.0":{"A":{"type":"Direct","resolved":"1.0.0"},"B":{"type":"Project"}},
            "net8.0":{"A":{"type":"Direct","resolved":"1.0.0"}}}}"#;
        assert_eq!(parse_lock("x", lock_json.as_bytes()).unwrap().len(), 1);
    }
}
