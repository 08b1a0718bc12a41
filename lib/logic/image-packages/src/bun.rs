//! Parser for Bun's `bun.lock`, which is JSON with trailing commas.
//!
//! ```text
//! "packages": {
//!   "lodash": ["lodash@4.17.21", "", {}, "sha512-…"],
//! }
//! ```

use std::collections::BTreeMap;

use delivery_records::{Package, PackageType};
use serde::Deserialize;
use serde_json::Value;

use crate::locked_package;

#[derive(Deserialize)]
struct LockFile {
    packages: BTreeMap<String, Vec<Value>>,
}

/// Returns the locked packages, except the project's own, which have the form `NAME@workspace:PATH`.
pub(crate) fn parse_lock(path: &str, text: &str) -> Result<Vec<Package>, String> {
    if text.starts_with("#!") {
        return Err(
            "Bun's binary format; create a readable one with `bun install --save-text-lockfile`".to_owned()
        );
    }

    let lock: LockFile = serde_json::from_str(&to_strict_json(text)).map_err(|error| error.to_string())?;
    let names_and_versions =
        lock.packages.values().filter_map(|entry| entry.first()?.as_str()?.rsplit_once('@'));
    let exact_versions =
        names_and_versions.filter(|(_, version)| version.starts_with(|first: char| first.is_ascii_digit()));
    Ok(exact_versions.map(|(name, version)| locked_package(PackageType::Npm, name, version, path)).collect())
}

/// Converts the text to JSON by removing comments and trailing commas.
fn to_strict_json(text: &str) -> String {
    let mut json = String::with_capacity(text.len());
    let mut remaining_text = text;
    while let Some(first) = remaining_text.chars().next() {
        let token_len = match first {
            '"' => string_literal_len(remaining_text),
            '/' if remaining_text.starts_with("//") => {
                remaining_text = remaining_text.split_once('\n').map_or("", |(_, after)| after);
                continue;
            }
            '/' if remaining_text.starts_with("/*") => {
                remaining_text = remaining_text.split_once("*/").map_or("", |(_, after)| after);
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
        let (token, after) = remaining_text.split_at(token_len);
        json.push_str(token);
        remaining_text = after;
    }

    json
}

/// Returns the length in bytes of the string literal at the start of `text`, including its quotes.
fn string_literal_len(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |end| end + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_package_names_and_versions() {
        let lock_text = r#"{
          "lockfileVersion": 1, // of Bun 1.2
          "workspaces": { "": { "name": "a, }", }, },
          "packages": {
            "@types/node": ["@types/node@20.1.0", "", {}, "sha512-x"],
            "ms": ["ms@2.1.3", "", {}, "sha512-\"x"],
            "own": ["own@workspace:packages/own"],
          },
        }"#;

        let names: Vec<_> =
            parse_lock("bun.lock", lock_text).unwrap().into_iter().map(|package| package.purl).collect();
        assert_eq!(names, ["pkg:npm/%40types/node@20.1.0", "pkg:npm/ms@2.1.3"]);
        assert!(parse_lock("bun.lock", "hello").is_err());
        assert_eq!(to_strict_json("[\"a\\\\\", ]\"é,}"), "[\"a\\\\\"]\"é,}");
    }
}
