//! Alpine's lists of what each version of a package repaired, and those of Wolfi and Chainguard.
//!
//! One file is one repository of one release, if there are any; `0` stands for a package
//! that never had the vulnerability.

use std::collections::BTreeMap;

use records::{PackageType, Severity};
use serde::Deserialize;
use serde_json::Value;

use super::{Content, Item, Malformed, yaml};
use crate::{Advisory, Affected, Range, Until};

#[derive(Deserialize)]
struct Repository {
    /// Missing where there are no releases.
    #[serde(default)]
    distroversion: String,
    #[serde(default)]
    urlprefix: String,
    #[serde(default)]
    reponame: String,
    #[serde(default)]
    packages: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    pkg: Package,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    /// Names by version. A list without entries is a null, or missing.
    #[serde(default)]
    secfixes: Option<BTreeMap<String, Value>>,
}

/// Reads a repository's list in JSON.
///
/// # Errors
/// Fails, with the reason, if it is no such list.
pub fn secdb_json(bytes: &[u8]) -> Result<Vec<Item>, Malformed> {
    items(serde_json::from_slice(bytes)?)
}

/// Reads a repository's list in YAML.
///
/// # Errors
/// As [`secdb_json`].
pub fn secdb_yaml(text: &str) -> Result<Vec<Item>, Malformed> {
    items(serde_json::from_value(yaml(text)?)?)
}

impl Repository {
    fn distro(&self) -> Result<String, Malformed> {
        let release = self.distroversion.trim_start_matches('v');
        if !release.is_empty() {
            return Ok(format!("alpine-{release}"));
        }
        let place = format!("{}/{}", self.urlprefix, self.reponame);
        let known = ["wolfi", "chainguard"].into_iter().find(|name| place.contains(name));
        known
            .map(str::to_owned)
            .ok_or_else(|| "it has no distroversion, and is neither Wolfi's nor Chainguard's".into())
    }
}

fn items(repository: Repository) -> Result<Vec<Item>, Malformed> {
    let distro = repository.distro()?;
    let mut items = Vec::new();
    for Entry { pkg } in repository.packages {
        for (version, names) in pkg.secfixes.unwrap_or_default() {
            let Value::Array(names) = names else {
                if names.is_null() {
                    continue;
                }
                return Err(format!("{}: secfixes of {version} are no list", pkg.name).into());
            };
            let ranges = match version.as_str() {
                "0" => Vec::new(),
                fixed => vec![Range { from: String::new(), until: Until::Fixed(fixed.to_owned()) }],
            };
            let lines = names.iter().filter_map(Value::as_str);
            items.extend(lines.map(|line| item(line, &pkg.name, &distro, &ranges)));
        }
    }
    Ok(items)
}

/// A line has one vulnerability by all its names: `CVE-2019-18423 XSA-296`.
fn item(line: &str, package: &str, distro: &str, ranges: &[Range]) -> Item {
    let is_name = |word: &&str| word.contains('-') && word.starts_with(|c: char| c.is_ascii_uppercase());
    let mut names = line.split_whitespace().filter(is_name).map(ToOwned::to_owned);
    let id = names.next().unwrap_or_else(|| line.trim().to_owned());
    let affected = Affected {
        kind: PackageType::Apk,
        distro: distro.to_owned(),
        name: package.to_owned(),
        ranges: ranges.to_vec(),
        versions: Vec::new(),
        fixed_since: String::new(),
        severity: Severity::Unknown,
    };
    let advisory = Advisory {
        aliases: names.collect(),
        summary: String::new(),
        cvss: None,
        severity: Severity::Unknown,
        ratings: BTreeMap::new(),
        is_malware: false,
        published: String::new(),
        reference: None,
        affected: vec![affected],
        id,
    };
    Item { modified: String::new(), content: Content::Advisory(Box::new(advisory)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_says_whose_it_is() {
        let distro = |fields: &str| {
            let list = format!(
                r#"{{{fields},"packages":[{{"pkg":{{"name":"a","secfixes":{{"1-r0":["CVE-2026-1"]}}}}}}]}}"#
            );
            secdb_json(list.as_bytes()).map(|items| match &items[0].content {
                Content::Advisory(advisory) => advisory.affected[0].distro.clone(),
                Content::LeftOut(_) => String::new(),
            })
        };
        assert_eq!(distro(r#""distroversion":"v3.22""#).unwrap(), "alpine-3.22");
        assert_eq!(distro(r#""urlprefix":"https://packages.wolfi.dev","reponame":"os""#).unwrap(), "wolfi");
        assert_eq!(
            distro(r#""urlprefix":"https://packages.cgr.dev","reponame":"chainguard""#).unwrap(),
            "chainguard"
        );
        assert!(distro(r#""urlprefix":"https://example.org""#).is_err());
    }
}
