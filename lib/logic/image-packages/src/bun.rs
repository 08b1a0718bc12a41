//! `bun.lock`, in which Bun says what a project of Node wants: JSON with commas too many.
//!
//! ```text
//! "packages": {
//!   "lodash": ["lodash@4.17.21", "", {}, "sha512-…"],
//! }
//! ```

use std::collections::BTreeMap;

use image_records::Package;
use records::PackageType;
use serde::Deserialize;
use serde_json::Value;

use crate::wanted;

#[derive(Deserialize)]
struct Lock {
    packages: BTreeMap<String, Vec<Value>>,
}

/// The packages it wants; those of the project itself are `NAME@workspace:PLACE`.
pub(crate) fn lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    if text.starts_with("#!") {
        return Err(
            "Bun's binary format; create a readable one with `bun install --save-text-lockfile`".to_owned()
        );
    }
    let lock: Lock = serde_json::from_str(&json(text)).map_err(|error| error.to_string())?;
    let resolved = lock.packages.values().filter_map(|entry| entry.first()?.as_str()?.rsplit_once('@'));
    let exact = resolved.filter(|(_, version)| version.starts_with(|first: char| first.is_ascii_digit()));
    Ok(exact.map(|(name, version)| wanted(PackageType::Npm, name, version, path)).collect())
}

/// The same as JSON: without comments, and without commas that nothing follows.
fn json(text: &str) -> String {
    let mut json = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let taken = match first {
            '"' => string(rest),
            '/' if rest.starts_with("//") => {
                rest = rest.split_once('\n').map_or("", |(_, after)| after);
                continue;
            }
            '/' if rest.starts_with("/*") => {
                rest = rest.split_once("*/").map_or("", |(_, after)| after);
                continue;
            }
            ']' | '}' => {
                let end = json.trim_end().len();
                if json[..end].ends_with(',') {
                    json.truncate(end - 1);
                }
                1
            }
            _ => first.len_utf8(),
        };
        let (part, after) = rest.split_at(taken);
        json.push_str(part);
        rest = after;
    }
    json
}

/// How long the string is that a text begins with.
fn string(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    });
    end.map_or(text.len(), |end| end + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_are_named_with_their_versions() {
        let text = r#"{
          "lockfileVersion": 1, // of Bun 1.2
          "workspaces": { "": { "name": "a, }", }, },
          "packages": {
            "@types/node": ["@types/node@20.1.0", "", {}, "sha512-x"],
            "ms": ["ms@2.1.3", "", {}, "sha512-\"x"],
            "own": ["own@workspace:packages/own"],
          },
        }"#;
        let names: Vec<_> = lock("bun.lock", text).unwrap().into_iter().map(|package| package.purl).collect();
        assert_eq!(names, ["pkg:npm/%40types/node@20.1.0", "pkg:npm/ms@2.1.3"]);
        assert!(lock("bun.lock", "hello").is_err());
        assert_eq!(json("[\"a\\\\\", ]\"é,}"), "[\"a\\\\\"]\"é,}");
    }
}
