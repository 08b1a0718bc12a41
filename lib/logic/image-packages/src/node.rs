//! Parsers for the `package.json` of installed Node.js packages, and for the lock files of npm, Yarn and
//! pnpm.

use std::collections::BTreeMap;

use delivery_records::{Package, PackageType};
use serde::Deserialize;
use serde_json::Value;

use crate::file_scan::FileScan;
use crate::new_package;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Manifest {
    name: Option<String>,
    version: Option<String>,
    /// Not necessarily a boolean: any value but `null` and `false` marks the package as private.
    private: Value,
}

/// Returns the package that a `package.json` describes. The result is empty for a private project, and for a
/// file without name or version, such as one that only sets the module type.
pub(crate) fn parse_package_json(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    // Some editors add a byte order mark, which npm ignores.
    let text = text.trim_prefix(b"\xef\xbb\xbf");
    let manifest: Manifest = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let is_installed = path.contains("node_modules/");
    let is_private = !matches!(manifest.private, Value::Null | Value::Bool(false));

    Ok(match (manifest.name, manifest.version) {
        (Some(name), Some(version)) if is_installed || !is_private => {
            vec![new_package(PackageType::Npm, &name, &version, path)]
        }
        _ => Vec::new(),
    })
}

/// Creates an npm package that a lock file lists.
fn locked_npm_package(name: &str, version: &str, path: &str) -> Package {
    crate::locked_package(PackageType::Npm, name, version, path)
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LockFile {
    packages: BTreeMap<String, Value>,
    dependencies: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LockEntry {
    name: Option<String>,
    version: Option<String>,
    dev: bool,
    link: bool,
    dependencies: Value,
}

/// Deserializes a lock file entry. The error message includes its key.
fn parse_lock_entry(key: &str, entry: Value) -> Result<LockEntry, String> {
    serde_json::from_value(entry).map_err(|error| format!("`{key}`: {error}"))
}

/// Parses `package-lock.json` or `npm-shrinkwrap.json`. Lock file versions 2 and 3 have `packages` keyed by
/// path; version 1 has nested `dependencies`.
pub(crate) fn parse_npm_lock(path: &str, text: &[u8]) -> FileScan {
    let lock: LockFile = match serde_json::from_slice(text) {
        Ok(lock) => lock,
        Err(error) => return FileScan::unreadable(path, error.to_string()),
    };
    let mut packages = Vec::new();
    if lock.packages.is_empty() {
        collect_v1_dependencies(lock.dependencies, path, &mut packages);
    }

    for (key, entry) in lock.packages {
        // Skip the project itself (empty key) and its workspace directories (no `node_modules` in the key).
        let Some((_, name)) = key.rsplit_once("node_modules/") else { continue };
        packages.extend(match parse_lock_entry(&key, entry) {
            Ok(LockEntry { version: Some(version), dev: false, link: false, name: real_name, .. }) => {
                Some(Ok(locked_npm_package(real_name.as_deref().unwrap_or(name), &version, path)))
            }
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        });
    }

    FileScan::from_entries(path, packages.into_iter())
}

fn collect_v1_dependencies(
    dependencies: BTreeMap<String, Value>,
    path: &str,
    packages: &mut Vec<Result<Package, String>>,
) {
    for (name, entry) in dependencies {
        let entry = match parse_lock_entry(&name, entry) {
            Ok(entry) => entry,
            Err(error) => {
                packages.push(Err(error));
                continue;
            }
        };

        // `npm:NAME@VERSION` is an alias. Any other version with a colon is a directory or a URL.
        let version = entry.version.as_deref().unwrap_or_default();
        let (name, version) = version
            .strip_prefix("npm:")
            .and_then(|real_name| real_name.rsplit_once('@'))
            .unwrap_or((&name, version));
        if !entry.dev && !version.is_empty() && !version.contains(':') {
            packages.push(Ok(locked_npm_package(name, version, path)));
        }

        if let Value::Object(inner) = entry.dependencies {
            collect_v1_dependencies(inner.into_iter().collect(), path, packages);
        }
    }
}

/// Parses `yarn.lock`, in the format of Yarn 1 (left) or the YAML of later versions (right).
///
/// ```text
/// "@babel/core@^7.0.0", "@babel/core@^7.1.0":      "@babel/core@npm:^7.0.0":
///   version "7.2.2"                                  version: 7.2.2
///                                                    resolution: "@babel/core@npm:7.2.2"
/// ```
pub(crate) fn parse_yarn_lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let mut packages = Vec::new();
    let mut descriptor = "";
    for line in text.lines() {
        if !line.starts_with([' ', '#']) && line.ends_with(':') {
            descriptor = line.trim_end_matches(':').split(", ").next().unwrap_or_default().trim_matches('"');
            continue;
        }

        let Some(line) = line.strip_prefix("  ").filter(|line| !line.starts_with(' ')) else { continue };
        if let Some(version) = line.strip_prefix("version \"") {
            if let Some((name, range)) = split_descriptor(descriptor) {
                // `alias@npm:NAME@RANGE`
                let name = range
                    .strip_prefix("npm:")
                    .and_then(split_descriptor)
                    .map_or(name, |(real_name, _)| real_name);
                packages.push(locked_npm_package(name, version.trim_end_matches('"'), path));
            }
        } else if let Some(resolution) = line.strip_prefix("resolution: ") {
            // Protocols other than `npm:` refer to the project itself or to sources outside the registry.
            let resolved_descriptor = split_descriptor(resolution.trim_matches('"'));
            if let Some((name, version)) = resolved_descriptor
                .and_then(|(name, reference)| Some((name, reference.strip_prefix("npm:")?)))
            {
                packages.push(locked_npm_package(name, version.split("::").next().unwrap_or(version), path));
            }
        }
    }

    if packages.is_empty() && !text.contains("yarn lockfile") && !text.contains("__metadata") {
        return Err("not a lock file of yarn".to_owned());
    }
    Ok(packages)
}

/// Splits `NAME@REST`, where the name may itself start with `@`.
fn split_descriptor(text: &str) -> Option<(&str, &str)> {
    let separator_index = text.get(1..)?.find('@')? + 1;
    Some((&text[..separator_index], &text[separator_index + 1..]))
}

/// Parses `pnpm-lock.yaml`.
///
/// Each key below `packages:` is `/NAME/VERSION` in version 5, `/NAME@VERSION` in 6 and `NAME@VERSION` in 9.
/// A suffix that starts with `_` or `(` lists peer dependencies.
pub(crate) fn parse_pnpm_lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    if !text.contains("lockfileVersion") {
        return Err("not a lock file of pnpm".to_owned());
    }

    let mut packages = Vec::new();
    let mut lines = text.lines().skip_while(|line| *line != "packages:").skip(1);
    let version = text.lines().find_map(|line| line.strip_prefix("lockfileVersion:"));
    let is_v5 = version.is_some_and(|version| version.trim_matches([' ', '\'', '"']).starts_with("5."));
    let mut package_key = None;

    // A package is added when its entry ends, at the next key or at the end of the section. Until then, a line
    // `dev: true` can still drop it.
    loop {
        let line = lines.next().filter(|line| line.is_empty() || line.starts_with(' '));
        let next_key = line.and_then(|line| line.strip_prefix("  ")).filter(|line| !line.starts_with(' '));
        if next_key.is_some() || line.is_none() {
            if let Some((name, version)) =
                package_key.and_then(|package_key| parse_pnpm_key(package_key, is_v5))
            {
                packages.push(locked_npm_package(name, version, path));
            }
            package_key = next_key.filter(|next_key| !next_key.is_empty());
        }

        match line.map(str::trim) {
            None => return Ok(packages),
            Some("dev: true") => package_key = None,
            Some(_) => {}
        }
    }
}

fn parse_pnpm_key(key: &str, is_v5: bool) -> Option<(&str, &str)> {
    let key =
        key.trim_end_matches(" {}").trim_end_matches(':').trim_matches(['\'', '"']).trim_start_matches('/');
    let key = key.split('(').next()?;
    let (name, version) = if is_v5 { key.rsplit_once('/')? } else { split_descriptor(key)? };
    let version = if is_v5 { version.split('_').next()? } else { version };
    if !version.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    Some((name, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(packages: Result<Vec<Package>, String>) -> Vec<String> {
        packages.unwrap().iter().map(|package| format!("{}@{}", package.name, package.version)).collect()
    }

    #[test]
    fn parses_package_json() {
        let package_json =
            br#"{"name":"@types/node","version":"20.1.0","private":true,"dependencies":{"a":"1"}}"#;
        assert_eq!(
            names(parse_package_json("app/node_modules/@types/node/package.json", package_json)),
            ["@types/node@20.1.0"]
        );
        assert_eq!(names(parse_package_json("app/package.json", package_json)), [""; 0]);
        assert_eq!(
            names(parse_package_json("opt/yarn/package.json", br#"{"name":"yarn","version":"1.22.19"}"#)),
            ["yarn@1.22.19"]
        );

        assert_eq!(
            names(parse_package_json("a/node_modules/b/package.json", br#"{"type":"module"}"#)),
            [""; 0]
        );

        let with_bom = "\u{feff}{\"name\":\"b\",\"version\":\"1.0.0\",\"private\":\"true\"}".as_bytes();
        assert_eq!(names(parse_package_json("a/node_modules/b/package.json", with_bom)), ["b@1.0.0"]);
        assert_eq!(names(parse_package_json("b/package.json", with_bom)), [""; 0]);
        assert!(parse_package_json("a/node_modules/b/package.json", b"{").is_err());
    }

    #[test]
    fn parses_npm_lock_versions_1_and_3() {
        let v1 = br#"{"lockfileVersion":1,"dependencies":{
            "a":{"version":"1.0.0","dependencies":{"b":{"version":"2.0.0"}}},
            "c":{"version":"3.0.0","dev":true},
            "d":{"version":"npm:e@4.0.0"},
            "f":{"version":"file:../f"},
            "g":{"version":"git+ssh://git@example.com/g.git#0123"}}}"#;
        assert_eq!(
            names(Ok(parse_npm_lock("package-lock.json", v1).packages)),
            ["a@1.0.0", "b@2.0.0", "e@4.0.0"]
        );

        let v3 = br#"{"lockfileVersion":3,"packages":{
            "":{"name":"app","version":"0.1.0"},
            "lib/x":{"version":"1.0.0"},
            "node_modules/x":{"resolved":"lib/x","link":true},
            "node_modules/a":{"version":"1.0.0","dependencies":{"b":"^2"}},
            "node_modules/a/node_modules/@s/b":{"version":"2.0.0"},
            "node_modules/c":{"version":"3.0.0","dev":true},
            "node_modules/d":{"name":"e","version":"4.0.0"}}}"#;
        let v3 = parse_npm_lock("package-lock.json", v3);
        assert_eq!(names(Ok(v3.packages)), ["a@1.0.0", "@s/b@2.0.0", "e@4.0.0"]);
    }

    #[test]
    fn reports_an_invalid_entry_and_keeps_the_rest() {
        let lock_json =
            br#"{"packages":{"node_modules/a":{"version":1},"node_modules/b":{"version":"2.0.0"}}}"#;
        let scan = parse_npm_lock("package-lock.json", lock_json);
        assert_eq!((scan.packages.len(), scan.unread.len()), (1, 1));
    }

    #[test]
    fn parses_both_yarn_lock_formats() {
        let classic_lock_text = "# yarn lockfile v1\n\n\n\"@babel/core@^7.0.0\", \"@babel/core@^7.1.0\":\n  version \"7.2.2\"\n  resolved \"x\"\n  dependencies:\n    version \"9\"\n\nlodash@^4:\n  version \"4.17.21\"\n\n\"old@npm:real@^1\":\n  version \"1.2.3\"\n";
        assert_eq!(
            names(parse_yarn_lock("yarn.lock", classic_lock_text)),
            ["@babel/core@7.2.2", "lodash@4.17.21", "real@1.2.3"]
        );
        let berry_lock_text = "__metadata:\n  version: 6\n\n\"@babel/core@npm:^7.0.0\":\n  version: 7.2.2\n  resolution: \"@babel/core@npm:7.2.2\"\n  dependencies:\n    a: ^1\n\n\"app@workspace:.\":\n  version: 0.0.0-use.local\n  resolution: \"app@workspace:.\"\n\n\"t@patch:t@^5\":\n  version: 5.0.0\n  resolution: \"t@npm:5.0.0::__archiveUrl=x\"\n";
        assert_eq!(names(parse_yarn_lock("yarn.lock", berry_lock_text)), ["@babel/core@7.2.2", "t@5.0.0"]);
        assert!(parse_yarn_lock("yarn.lock", "hello").is_err());
    }

    #[test]
    fn parses_pnpm_lock_versions_5_6_and_9() {
        let v5 = "lockfileVersion: 5.4\n\npackages:\n\n  /@babel/core/7.2.2_x@1.0.0:\n    resolution: {integrity: x}\n    dev: false\n\n  /lodash/4.17.21:\n    dev: true\n\n  /a/1.0.0:\n    resolution: {}\n";
        assert_eq!(names(parse_pnpm_lock("pnpm-lock.yaml", v5)), ["@babel/core@7.2.2", "a@1.0.0"]);
        let v6 = "lockfileVersion: '6.0'\n\npackages:\n\n  /@babel/core@7.2.2(x@1.0.0):\n    dev: false\n\n  /my_a@1.0.0:\n    dev: true\n";
        assert_eq!(names(parse_pnpm_lock("pnpm-lock.yaml", v6)), ["@babel/core@7.2.2"]);
        let v9 = "lockfileVersion: '9.0'\n\nimporters:\n\n  .:\n    dependencies:\n      a:\n        version: 1.0.0\n\npackages:\n\n  '@babel/core@7.2.2':\n    resolution: {}\n\n  a_b@1.0.0:\n    engines: {node: '>=4'}\n\nsnapshots:\n\n  a_b@1.0.0: {}\n";
        assert_eq!(names(parse_pnpm_lock("pnpm-lock.yaml", v9)), ["@babel/core@7.2.2", "a_b@1.0.0"]);
        assert!(parse_pnpm_lock("pnpm-lock.yaml", "packages:").is_err());
    }
}
