//! Parser for `RustSec` advisories: TOML front matter followed by Markdown.
//!
//! An advisory lists the safe versions as Cargo version requirements. All other versions are affected.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use delivery_records::PackageType;
use records::Severity;
use toml_edit::{Document, Item as Toml};
use version::{ParseError, Scheme};

use super::{EntryContent, FeedEntry, FeedError, SkipReason, truncate_summary};
use crate::malware::is_malware_label;
use crate::severity::cvss_severity;
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

/// Parses a `RustSec` advisory.
///
/// # Errors
/// Fails if the text is not a valid advisory.
pub fn parse_rustsec(text: &str) -> Result<FeedEntry, FeedError> {
    let (front_matter, markdown) = text
        .trim_start()
        .strip_prefix("```toml")
        .and_then(|text| text.split_once("\n```"))
        .ok_or("it does not begin with a block of TOML")?;
    let document = Document::parse(front_matter).map_err(|error| error.message().to_owned())?;
    let field = |name: &str| document.get("advisory").and_then(|advisory| advisory.get(name));
    let field_text = |name: &str| field(name).and_then(Toml::as_str).map(ToOwned::to_owned);

    let requirements =
        |name: &str| string_array(document.get("versions").and_then(|versions| versions.get(name)));
    let id = field_text("id").ok_or("it has no id")?;
    let name = field_text("package").ok_or("it has no package")?;
    let modified = field_text("date").unwrap_or_default();
    if field("withdrawn").is_some() {
        return Ok(FeedEntry { modified, content: EntryContent::Skipped(SkipReason::Withdrawn) });
    }

    let requirements: Vec<String> =
        requirements("patched").into_iter().chain(requirements("unaffected")).collect();
    let cvss = field_text("cvss");

    // Unmaintained crates and notices are informational, not vulnerabilities.
    let is_notice = matches!(field("informational").and_then(Toml::as_str), Some("unmaintained" | "notice"));
    let scored_severity = cvss.as_deref().map_or(Severity::Unknown, cvss_severity);
    let affected_package = AffectedPackage {
        kind: PackageType::Cargo,
        distro: String::new(),
        name,
        ranges: affected_ranges(&requirements)?,
        versions: Vec::new(),
        fixed_since: String::new(),
        stream: String::new(),
        is_binary_only: false,
        architecture: String::new(),
        binaries: Vec::new(),
        severity: if is_notice { Severity::Info } else { Severity::Unknown },
    };

    let title = markdown.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default();
    let content = EntryContent::Advisory(Box::new(Advisory {
        aliases: string_array(field("aliases")),
        summary: truncate_summary(title),
        severity: scored_severity,
        ratings: BTreeMap::new(),
        is_malware: string_array(field("categories")).iter().any(|category| is_malware_label(category)),
        invalid_ranges: Vec::new(),
        cvss,
        published: modified.clone(),
        reference: None,
        affected: vec![affected_package],
        id,
    }));
    Ok(FeedEntry { modified, content })
}

fn string_array(item: Option<&Toml>) -> Vec<String> {
    let array_items = item.and_then(Toml::as_array).into_iter().flatten();
    array_items.filter_map(|item| item.as_str()).map(ToOwned::to_owned).collect()
}

/// A contiguous range of unaffected versions.
struct SafeRange {
    /// The first safe version; empty if there is no lower bound.
    first_safe_version: String,
    /// The upper bound of the affected range that precedes this one.
    preceding_end: RangeEnd,
    /// The exclusive upper bound; `None` if all later versions are safe.
    end_version: Option<String>,
}

/// Returns the ranges of versions that satisfy none of the requirements.
fn affected_ranges(requirements: &[String]) -> Result<Vec<VersionRange>, ParseError> {
    let mut safe_ranges =
        requirements.iter().map(|text| parse_requirement(text)).collect::<Result<Vec<_>, _>>()?;
    let is_after = |a: &str, b: &str| {
        !a.is_empty() && (b.is_empty() || Scheme::Semver.compare(a, b).is_ok_and(Ordering::is_gt))
    };
    safe_ranges.sort_by(|a, b| {
        match (
            is_after(&a.first_safe_version, &b.first_safe_version),
            is_after(&b.first_safe_version, &a.first_safe_version),
        ) {
            (true, _) => Ordering::Greater,
            (_, true) => Ordering::Less,
            _ => Ordering::Equal,
        }
    });

    let mut ranges = Vec::new();
    let mut affected_start = String::new();
    for safe_ranges in safe_ranges {
        if is_after(&safe_ranges.first_safe_version, &affected_start) {
            ranges.push(VersionRange { introduced: affected_start.clone(), end: safe_ranges.preceding_end });
        }
        match safe_ranges.end_version {
            Some(to) if is_after(&to, &affected_start) => affected_start = to,
            Some(_) => {}
            None => return Ok(ranges),
        }
    }

    ranges.push(VersionRange { introduced: affected_start, end: RangeEnd::Open });
    Ok(ranges)
}

/// Parses a Cargo version requirement, such as `>= 1.2.3, < 2`, `^1.2` or `1.2`.
fn parse_requirement(requirement: &str) -> Result<SafeRange, ParseError> {
    let mut safe_range =
        SafeRange { first_safe_version: String::new(), preceding_end: RangeEnd::Open, end_version: None };
    for part in requirement.split(',').map(str::trim).filter(|part| !matches!(*part, "" | "*")) {
        let without_operator = part.trim_start_matches(['<', '>', '=', '^', '~']);
        let operator = &part[..part.len() - without_operator.len()];
        let version = without_operator.trim();
        Scheme::Semver.parse(version)?;

        let bound = version.to_owned();
        if !operator.starts_with('<') {
            safe_range.first_safe_version = if operator == ">" { successor(version) } else { bound.clone() };
            safe_range.preceding_end = if operator == ">" {
                RangeEnd::LastAffected(bound.clone())
            } else {
                RangeEnd::Fixed(bound.clone())
            };
        }

        match operator {
            ">" | ">=" => {}
            "<" => safe_range.end_version = Some(bound),
            "<=" | "=" => safe_range.end_version = Some(successor(version)),
            "~" => safe_range.end_version = Some(bump_component(version, 1)),
            _ => safe_range.end_version = Some(bump_component(version, caret_index(version))),
        }
    }

    Ok(safe_range)
}

fn numeric_components(version: &str) -> Vec<u64> {
    let version_core = version.split(['-', '+']).next().unwrap_or_default();
    version_core.split('.').map_while(|part| part.parse().ok()).take(3).collect()
}

/// Returns the index of the last component that a caret requirement pins: the first that is not zero.
fn caret_index(version: &str) -> usize {
    let numbers = numeric_components(version);
    numbers.iter().position(|number| *number > 0).unwrap_or(numbers.len().saturating_sub(1))
}

/// Returns the lowest version above all that share the components up to and including `index`.
fn bump_component(version: &str, index: usize) -> String {
    let mut numbers = numeric_components(version);
    let index = index.min(numbers.len().saturating_sub(1));
    numbers.truncate(index + 1);
    if let Some(last) = numbers.last_mut() {
        *last = last.saturating_add(1);
    }
    numbers.resize(3, 0);
    format!("{}.{}.{}-0", numbers[0], numbers[1], numbers[2])
}

/// Returns the lowest version above `version`.
fn successor(version: &str) -> String {
    let without_build_metadata = version.split('+').next().unwrap_or_default();
    if without_build_metadata.contains('-') {
        format!("{without_build_metadata}.0")
    } else {
        bump_component(version, 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_affected(requirements: &[&str]) -> String {
        let requirements: Vec<String> = requirements.iter().map(|text| (*text).to_owned()).collect();
        affected_ranges(&requirements)
            .unwrap()
            .iter()
            .map(VersionRange::describe)
            .collect::<Vec<_>>()
            .join(" | ")
    }

    #[test]
    fn affected_ranges_are_the_complement_of_safe_ranges() {
        assert_eq!(describe_affected(&[]), "every version");
        assert_eq!(describe_affected(&[">= 1.22.0", "< 1.3.0"]), ">= 1.3.0, < 1.22.0");
        assert_eq!(
            describe_affected(&["^0.8.4", "^0.9.1", ">= 0.10.2"]),
            "< 0.8.4 | >= 0.9.0-0, < 0.9.1 | >= 0.10.0-0, < 0.10.2"
        );
        assert_eq!(describe_affected(&["> 1.2.3"]), "<= 1.2.3");
        assert_eq!(describe_affected(&["<= 1.2.3"]), ">= 1.2.4-0");

        assert_eq!(describe_affected(&["< 0.7.0, >= 0.6.1"]), "< 0.6.1 | >= 0.7.0");
        assert_eq!(
            describe_affected(&["=1.0.0-rc.1", "1.2"]),
            "< 1.0.0-rc.1 | >= 1.0.0-rc.1.0, < 1.2 | >= 2.0.0-0"
        );
        assert_eq!(describe_affected(&["*"]), "");
    }
}
