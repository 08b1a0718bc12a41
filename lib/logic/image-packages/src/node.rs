//! Node's packages: `package.json` of what is installed, and the lock files of
//! npm, yarn and pnpm, which say what was wanted.

use std::collections::BTreeMap;

use image_records::Package;
use records::PackageType;
use serde::Deserialize;
use serde_json::Value;

use crate::package;
use crate::told::Told;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Manifest {
    name: Option<String>,
    version: Option<String>,
    /// Whatever JavaScript takes for a yes.
    private: Value,
}

/// The installed package; none if it is a project nobody publishes, or a file that
/// says something else, such as the type of a folder's modules.
pub(crate) fn manifest(path: &str, text: &[u8]) -> Result<Vec<Package>, String> {
    // Some editors put a mark before the text, and npm passes over it.
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    let manifest: Manifest = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let installed = path.contains("node_modules/");
    let is_private = !matches!(manifest.private, Value::Null | Value::Bool(false));
    Ok(match (manifest.name, manifest.version) {
        (Some(name), Some(version)) if installed || !is_private => {
            vec![package(PackageType::Npm, &name, &version, path)]
        }
        _ => Vec::new(),
    })
}

/// A package a lock file wants.
fn wanted(name: &str, version: &str, path: &str) -> Package {
    crate::wanted(PackageType::Npm, name, version, path)
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Lock {
    packages: BTreeMap<String, Value>,
    dependencies: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Locked {
    name: Option<String>,
    version: Option<String>,
    dev: bool,
    link: bool,
    dependencies: Value,
}

/// An entry, of which it is said where it stands if it is none.
fn locked(place: &str, entry: Value) -> Result<Locked, String> {
    serde_json::from_value(entry).map_err(|error| format!("`{place}`: {error}"))
}

/// npm's `package-lock.json` and `npm-shrinkwrap.json`: `packages` by their place
/// in versions 2 and 3, `dependencies` in one another in version 1.
pub(crate) fn npm_lock(path: &str, text: &[u8]) -> Told {
    let lock: Lock = match serde_json::from_slice(text) {
        Ok(lock) => lock,
        Err(error) => return Told::unread(path, error.to_string()),
    };
    let mut packages = Vec::new();
    if lock.packages.is_empty() {
        nested(lock.dependencies, path, &mut packages);
    }
    for (place, entry) in lock.packages {
        // The project itself has an empty place, a folder of its workspace none of `node_modules`.
        let Some((_, name)) = place.rsplit_once("node_modules/") else { continue };
        packages.extend(match locked(&place, entry) {
            Ok(Locked { version: Some(version), dev: false, link: false, name: real, .. }) => {
                Some(Ok(wanted(real.as_deref().unwrap_or(name), &version, path)))
            }
            Ok(_) => None,
            Err(why) => Some(Err(why)),
        });
    }
    Told::listed(path, packages.into_iter())
}

fn nested(dependencies: BTreeMap<String, Value>, path: &str, packages: &mut Vec<Result<Package, String>>) {
    for (name, entry) in dependencies {
        let entry = match locked(&name, entry) {
            Ok(entry) => entry,
            Err(why) => {
                packages.push(Err(why));
                continue;
            }
        };
        // `npm:NAME@VERSION` is a package under another name; a version with a colon is a folder or an address.
        let version = entry.version.as_deref().unwrap_or_default();
        let (name, version) =
            version.strip_prefix("npm:").and_then(|real| real.rsplit_once('@')).unwrap_or((&name, version));
        if !entry.dev && !version.is_empty() && !version.contains(':') {
            packages.push(Ok(wanted(name, version, path)));
        }
        if let Value::Object(inner) = entry.dependencies {
            nested(inner.into_iter().collect(), path, packages);
        }
    }
}

/// `yarn.lock`, of yarn 1 and of those after it, which write YAML.
///
/// ```text
/// "@babel/core@^7.0.0", "@babel/core@^7.1.0":      "@babel/core@npm:^7.0.0":
///   version "7.2.2"                                  version: 7.2.2
///                                                    resolution: "@babel/core@npm:7.2.2"
/// ```
pub(crate) fn yarn_lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    let mut packages = Vec::new();
    let mut wanted_by = "";
    for line in text.lines() {
        if !line.starts_with([' ', '#']) && line.ends_with(':') {
            wanted_by = line.trim_end_matches(':').split(", ").next().unwrap_or_default().trim_matches('"');
            continue;
        }
        let Some(line) = line.strip_prefix("  ").filter(|line| !line.starts_with(' ')) else { continue };
        if let Some(version) = line.strip_prefix("version \"") {
            if let Some((name, range)) = split(wanted_by) {
                // `alias@npm:NAME@RANGE`
                let name = range.strip_prefix("npm:").and_then(split).map_or(name, |(real, _)| real);
                packages.push(wanted(name, version.trim_end_matches('"'), path));
            }
        } else if let Some(resolution) = line.strip_prefix("resolution: ") {
            // Others than `npm:` are of the project itself, or come from elsewhere.
            let resolved = split(resolution.trim_matches('"'));
            if let Some((name, version)) =
                resolved.and_then(|(name, at)| Some((name, at.strip_prefix("npm:")?)))
            {
                packages.push(wanted(name, version.split("::").next().unwrap_or(version), path));
            }
        }
    }
    if packages.is_empty() && !text.contains("yarn lockfile") && !text.contains("__metadata") {
        return Err("not a lock file of yarn".to_owned());
    }
    Ok(packages)
}

/// A name, which may begin with an `@`, and what follows after the next one.
fn split(text: &str) -> Option<(&str, &str)> {
    let at = text.get(1..)?.find('@')? + 1;
    Some((&text[..at], &text[at + 1..]))
}

/// `pnpm-lock.yaml`: below `packages:` a key each, `/NAME/VERSION` in version 5,
/// `/NAME@VERSION` in 6, `NAME@VERSION` in 9; what belongs to it after `_` or `(`.
pub(crate) fn pnpm_lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    if !text.contains("lockfileVersion") {
        return Err("not a lock file of pnpm".to_owned());
    }
    let mut packages = Vec::new();
    let mut lines = text.lines().skip_while(|line| *line != "packages:").skip(1);
    let version = text.lines().find_map(|line| line.strip_prefix("lockfileVersion:"));
    let old = version.is_some_and(|version| version.trim_matches([' ', '\'', '"']).starts_with("5."));
    let mut key = None;
    loop {
        let line = lines.next().filter(|line| line.is_empty() || line.starts_with(' '));
        let next = line.and_then(|line| line.strip_prefix("  ")).filter(|line| !line.starts_with(' '));
        if next.is_some() || line.is_none() {
            if let Some((name, version)) = key.and_then(|key| pnpm_key(key, old)) {
                packages.push(wanted(name, version, path));
            }
            key = next.filter(|next| !next.is_empty());
        }
        match line.map(str::trim) {
            None => return Ok(packages),
            Some("dev: true") => key = None,
            Some(_) => {}
        }
    }
}

fn pnpm_key(key: &str, old: bool) -> Option<(&str, &str)> {
    let key =
        key.trim_end_matches(" {}").trim_end_matches(':').trim_matches(['\'', '"']).trim_start_matches('/');
    let key = key.split('(').next()?;
    let (name, version) = if old { key.rsplit_once('/')? } else { split(key)? };
    let version = if old { version.split('_').next()? } else { version };
    version.starts_with(|first: char| first.is_ascii_digit()).then_some((name, version))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(packages: Result<Vec<Package>, String>) -> Vec<String> {
        packages.unwrap().iter().map(|package| format!("{}@{}", package.name, package.version)).collect()
    }

    #[test]
    fn an_installed_package_says_its_name() {
        let text = br#"{"name":"@types/node","version":"20.1.0","private":true,"dependencies":{"a":"1"}}"#;
        assert_eq!(
            names(manifest("app/node_modules/@types/node/package.json", text)),
            ["@types/node@20.1.0"]
        );
        assert_eq!(names(manifest("app/package.json", text)), [""; 0]);
        assert_eq!(
            names(manifest("opt/yarn/package.json", br#"{"name":"yarn","version":"1.22.19"}"#)),
            ["yarn@1.22.19"]
        );
        assert_eq!(names(manifest("a/node_modules/b/package.json", br#"{"type":"module"}"#)), [""; 0]);
        let marked = "\u{feff}{\"name\":\"b\",\"version\":\"1.0.0\",\"private\":\"true\"}".as_bytes();
        assert_eq!(names(manifest("a/node_modules/b/package.json", marked)), ["b@1.0.0"]);
        assert_eq!(names(manifest("b/package.json", marked)), [""; 0]);
        assert!(manifest("a/node_modules/b/package.json", b"{").is_err());
    }

    #[test]
    fn npm_s_lock_is_read_in_all_versions() {
        let one = br#"{"lockfileVersion":1,"dependencies":{
            "a":{"version":"1.0.0","dependencies":{"b":{"version":"2.0.0"}}},
            "c":{"version":"3.0.0","dev":true},
            "d":{"version":"npm:e@4.0.0"},
            "f":{"version":"file:../f"},
            "g":{"version":"git+ssh://git@example.com/g.git#0123"}}}"#;
        assert_eq!(names(Ok(npm_lock("package-lock.json", one).packages)), ["a@1.0.0", "b@2.0.0", "e@4.0.0"]);
        let three = br#"{"lockfileVersion":3,"packages":{
            "":{"name":"app","version":"0.1.0"},
            "lib/x":{"version":"1.0.0"},
            "node_modules/x":{"resolved":"lib/x","link":true},
            "node_modules/a":{"version":"1.0.0","dependencies":{"b":"^2"}},
            "node_modules/a/node_modules/@s/b":{"version":"2.0.0"},
            "node_modules/c":{"version":"3.0.0","dev":true},
            "node_modules/d":{"name":"e","version":"4.0.0"}}}"#;
        let three = npm_lock("package-lock.json", three);
        assert_eq!(names(Ok(three.packages)), ["a@1.0.0", "@s/b@2.0.0", "e@4.0.0"]);
    }

    #[test]
    fn one_odd_entry_does_not_hide_the_others() {
        let text = br#"{"packages":{"node_modules/a":{"version":1},"node_modules/b":{"version":"2.0.0"}}}"#;
        let told = npm_lock("package-lock.json", text);
        assert_eq!((told.packages.len(), told.unread.len()), (1, 1));
    }

    #[test]
    fn yarn_s_lock_is_read_old_and_new() {
        let old = "# yarn lockfile v1\n\n\n\"@babel/core@^7.0.0\", \"@babel/core@^7.1.0\":\n  version \"7.2.2\"\n  resolved \"x\"\n  dependencies:\n    version \"9\"\n\nlodash@^4:\n  version \"4.17.21\"\n\n\"old@npm:real@^1\":\n  version \"1.2.3\"\n";
        assert_eq!(names(yarn_lock("yarn.lock", old)), ["@babel/core@7.2.2", "lodash@4.17.21", "real@1.2.3"]);
        let new = "__metadata:\n  version: 6\n\n\"@babel/core@npm:^7.0.0\":\n  version: 7.2.2\n  resolution: \"@babel/core@npm:7.2.2\"\n  dependencies:\n    a: ^1\n\n\"app@workspace:.\":\n  version: 0.0.0-use.local\n  resolution: \"app@workspace:.\"\n\n\"t@patch:t@^5\":\n  version: 5.0.0\n  resolution: \"t@npm:5.0.0::__archiveUrl=x\"\n";
        assert_eq!(names(yarn_lock("yarn.lock", new)), ["@babel/core@7.2.2", "t@5.0.0"]);
        assert!(yarn_lock("yarn.lock", "hello").is_err());
    }

    #[test]
    fn pnpm_s_lock_is_read_in_all_versions() {
        let five = "lockfileVersion: 5.4\n\npackages:\n\n  /@babel/core/7.2.2_x@1.0.0:\n    resolution: {integrity: x}\n    dev: false\n\n  /lodash/4.17.21:\n    dev: true\n\n  /a/1.0.0:\n    resolution: {}\n";
        assert_eq!(names(pnpm_lock("pnpm-lock.yaml", five)), ["@babel/core@7.2.2", "a@1.0.0"]);
        let six = "lockfileVersion: '6.0'\n\npackages:\n\n  /@babel/core@7.2.2(x@1.0.0):\n    dev: false\n\n  /my_a@1.0.0:\n    dev: true\n";
        assert_eq!(names(pnpm_lock("pnpm-lock.yaml", six)), ["@babel/core@7.2.2"]);
        let nine = "lockfileVersion: '9.0'\n\nimporters:\n\n  .:\n    dependencies:\n      a:\n        version: 1.0.0\n\npackages:\n\n  '@babel/core@7.2.2':\n    resolution: {}\n\n  a_b@1.0.0:\n    engines: {node: '>=4'}\n\nsnapshots:\n\n  a_b@1.0.0: {}\n";
        assert_eq!(names(pnpm_lock("pnpm-lock.yaml", nine)), ["@babel/core@7.2.2", "a_b@1.0.0"]);
        assert!(pnpm_lock("pnpm-lock.yaml", "packages:").is_err());
    }
}
