//! Parser for the security databases (secdb) of Alpine, Wolfi and Chainguard, which list the vulnerabilities
//! that each package version fixed.
//!
//! One file covers one repository of one release, if the distribution has releases. Version `0` means that
//! the package was never affected.

use std::collections::BTreeMap;

use delivery_records::PackageType;
use records::Severity;
use serde::Deserialize;
use serde_json::Value;

use super::{EntryContent, FeedEntry, FeedError, parse_yaml_as_json};
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

#[derive(Deserialize)]
struct Repository {
    /// Absent in distributions without releases.
    #[serde(default)]
    distroversion: String,
    #[serde(default)]
    urlprefix: String,
    #[serde(default)]
    reponame: String,
    /// A list; in a repository without fixes also null or an empty object.
    #[serde(default)]
    packages: Value,
}

#[derive(Deserialize)]
struct SecdbEntry {
    pkg: Package,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    /// The fixed vulnerability IDs, by version. An empty list may be null or absent.
    #[serde(default)]
    secfixes: Option<BTreeMap<String, Value>>,
}

/// Parses a repository's secdb file in JSON.
///
/// # Errors
/// Fails if the input is not a valid secdb file.
pub fn parse_secdb_json(bytes: &[u8]) -> Result<Vec<FeedEntry>, FeedError> {
    convert_repository(&serde_json::from_slice(bytes)?)
}

/// Parses a repository's secdb file in YAML.
///
/// # Errors
/// As [`parse_secdb_json`].
pub fn parse_secdb_yaml(text: &str) -> Result<Vec<FeedEntry>, FeedError> {
    convert_repository(&serde_json::from_value(parse_yaml_as_json(text)?)?)
}

impl Repository {
    fn distro(&self) -> Result<String, FeedError> {
        let release = self.distroversion.trim_start_matches('v');
        if !release.is_empty() {
            return Ok(format!("alpine-{release}"));
        }
        let url = format!("{}/{}", self.urlprefix, self.reponame);
        let distro = ["wolfi", "chainguard"].into_iter().find(|name| url.contains(name));
        distro
            .map(str::to_owned)
            .ok_or_else(|| "it has no distroversion, and is neither Wolfi's nor Chainguard's".into())
    }
}

fn convert_repository(repository: &Repository) -> Result<Vec<FeedEntry>, FeedError> {
    let distro = repository.distro()?;
    let mut feed_entries = Vec::new();
    for item in repository.packages.as_array().into_iter().flatten() {
        let pkg = match SecdbEntry::deserialize(item) {
            Ok(entry) => entry.pkg,
            Err(error) => {
                let name = item["pkg"]["name"].as_str().unwrap_or_default();
                feed_entries.push(FeedEntry::invalid(name.to_owned(), error.to_string()));
                continue;
            }
        };

        for (version, names) in pkg.secfixes.unwrap_or_default() {
            let Value::Array(names) = names else {
                if !names.is_null() {
                    feed_entries.push(FeedEntry::invalid(
                        pkg.name.clone(),
                        format!("secfixes of {version} are no list"),
                    ));
                }
                continue;
            };

            let ranges = match version.as_str() {
                "0" => Vec::new(),
                // The lists are written by hand. `1.18.-r2` would sort after every revision of 1.18.
                fixed => vec![VersionRange::up_to(RangeEnd::Fixed(fixed.replace(".-r", "-r")))],
            };
            let lines = names.iter().filter_map(Value::as_str);
            feed_entries.extend(lines.map(|line| parse_fix_line(line, &pkg.name, &distro, &ranges)));
        }
    }

    Ok(feed_entries)
}

/// Parses a line that lists all IDs of one vulnerability, such as `CVE-2019-18423 XSA-296`.
fn parse_fix_line(line: &str, package: &str, distro: &str, ranges: &[VersionRange]) -> FeedEntry {
    let is_id = |word: &&str| word.contains('-') && word.starts_with(|c: char| c.is_ascii_uppercase());
    let mut ids = line.split_whitespace().filter(is_id).map(ToOwned::to_owned);
    let id = ids.next().unwrap_or_else(|| line.trim().to_owned());
    let affected_package = AffectedPackage {
        kind: PackageType::Apk,
        distro: distro.to_owned(),
        name: package.to_owned(),
        ranges: ranges.to_vec(),
        versions: Vec::new(),
        fixed_since: String::new(),
        stream: String::new(),
        is_binary_only: false,
        architecture: String::new(),
        binaries: Vec::new(),
        severity: Severity::Unknown,
    };

    let advisory = Advisory {
        aliases: ids.collect(),
        summary: String::new(),
        cvss: None,
        severity: Severity::Unknown,
        ratings: BTreeMap::new(),
        is_malware: false,
        invalid_ranges: Vec::new(),
        published: String::new(),
        reference: None,
        affected: vec![affected_package],
        id,
    };
    FeedEntry { modified: String::new(), content: EntryContent::Advisory(Box::new(advisory)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_a_stray_dot_before_the_revision() {
        let json = br#"{"distroversion":"v3.5","packages":[{"pkg":{"name":"a","secfixes":{"1.18.-r2":["CVE-1"]}}}]}"#;
        let EntryContent::Advisory(advisory) = &parse_secdb_json(json).unwrap()[0].content else {
            panic!("skipped")
        };
        assert_eq!(advisory.affected[0].ranges[0].describe(), "< 1.18-r2");
    }

    #[test]
    fn detects_the_distribution_of_a_secdb_file() {
        let distro = |fields: &str| {
            let secdb_json = format!(
                r#"{{{fields},"packages":[{{"pkg":{{"name":"a","secfixes":{{"1-r0":["CVE-2026-1"]}}}}}}]}}"#
            );
            parse_secdb_json(secdb_json.as_bytes()).map(|items| match &items[0].content {
                EntryContent::Advisory(advisory) => advisory.affected[0].distro.clone(),
                EntryContent::Skipped(_) => String::new(),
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
