//! .NET's packages: `NAME.deps.json` beside each program, and
//! `packages.lock.json`, which says what was wanted.

use std::collections::BTreeMap;

use image_records::{Confidence, Package};
use records::PackageType;
use serde::Deserialize;

use crate::package;

#[derive(Deserialize)]
struct Dependencies {
    libraries: BTreeMap<String, Library>,
}

#[derive(Deserialize)]
struct Library {
    #[serde(rename = "type")]
    kind: String,
}

/// The packages a program brings along: `NAME/VERSION`, by type. What is no
/// `package` is the project itself, or the runtime in it, which is one under another name.
pub(crate) fn dependencies(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    let read: Dependencies = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let there = read
        .libraries
        .iter()
        .filter(|(_, library)| ["package", "runtimepack"].contains(&library.kind.as_str()));
    let named = there.filter_map(|(name, _)| name.split_once('/'));
    let new = |(name, version): (&str, &str)| {
        package(PackageType::Nuget, name.strip_prefix("runtimepack.").unwrap_or(name), version, path)
    };
    Ok(named.map(new).collect())
}

#[derive(Deserialize)]
struct Lock {
    dependencies: BTreeMap<String, BTreeMap<String, Locked>>,
}

#[derive(Deserialize)]
struct Locked {
    resolved: Option<String>,
}

/// The packages a lock file wants, for whatever framework.
pub(crate) fn lock(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    let lock: Lock = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let mut wanted: Vec<_> = lock.dependencies.values().flatten().collect();
    wanted.sort_unstable_by_key(|(name, locked)| (*name, &locked.resolved));
    wanted.dedup_by_key(|(name, locked)| (*name, &locked.resolved));
    let resolved = wanted.into_iter().filter_map(|(name, locked)| Some((name, locked.resolved.as_ref()?)));
    let new = |(name, version): (&String, &String)| {
        let mut package = package(PackageType::Nuget, name, version, path);
        package.confidence = Confidence::Low;
        package
    };
    Ok(resolved.map(new).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_and_the_runtime_are_listed_but_not_the_program() {
        let text = r#"{"runtimeTarget":{"name":"x"},"targets":{},"libraries":{
            "app/1.0.0":{"type":"project","serviceable":false},
            "Newtonsoft.Json/13.0.1":{"type":"package","serviceable":true},
            "runtimepack.Microsoft.NETCore.App.Runtime.linux-x64/6.0.9":{"type":"runtimepack"}}}"#;
        let names: Vec<_> = dependencies("x", text.as_bytes()).unwrap().into_iter().map(|p| p.purl).collect();
        assert_eq!(
            names,
            ["pkg:nuget/Newtonsoft.Json@13.0.1", "pkg:nuget/Microsoft.NETCore.App.Runtime.linux-x64@6.0.9"]
        );
        assert!(dependencies("x", b"{}").is_err());
    }

    #[test]
    fn a_lock_file_names_each_once() {
        let text = r#"{"version":1,"dependencies":{
            "net6.0":{"A":{"type":"Direct","resolved":"1.0.0"},"B":{"type":"Project"}},
            "net8.0":{"A":{"type":"Direct","resolved":"1.0.0"}}}}"#;
        assert_eq!(lock("x", text.as_bytes()).unwrap().len(), 1);
    }
}
