//! Advisories of `RustSec`: TOML, then Markdown.
//!
//! They name the versions without the fault, as Cargo writes requirements;
//! those between are the ones that have it.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use records::{PackageType, Severity};
use toml_edit::{Document, Item as Toml};
use version::{ParseError, Scheme};

use super::{Content, Item, LeftOut, Malformed, one_line};
use crate::malware::is_malware_label;
use crate::severity::severity;
use crate::{Advisory, Affected, Range, Until};

/// Reads an advisory on a crate.
///
/// # Errors
/// Fails, with the reason, if it is none.
pub fn rustsec(text: &str) -> Result<Item, Malformed> {
    let (front, rest) = text
        .trim_start()
        .strip_prefix("```toml")
        .and_then(|text| text.split_once("\n```"))
        .ok_or("it does not begin with a block of TOML")?;
    let document = Document::parse(front).map_err(|why| why.message().to_owned())?;
    let field = |name: &str| document.get("advisory").and_then(|advisory| advisory.get(name));
    let field_text = |name: &str| field(name).and_then(Toml::as_str).map(ToOwned::to_owned);
    let safe = |name: &str| texts(document.get("versions").and_then(|versions| versions.get(name)));
    let id = field_text("id").ok_or("it has no id")?;
    let name = field_text("package").ok_or("it has no package")?;
    let modified = field_text("date").unwrap_or_default();
    if field("withdrawn").is_some() {
        return Ok(Item { modified, content: Content::LeftOut(LeftOut::Withdrawn) });
    }
    let safe: Vec<String> = safe("patched").into_iter().chain(safe("unaffected")).collect();
    let cvss = field_text("cvss");
    // Nobody maintains it, or it deserves a note: no vulnerability, but good to know.
    let is_notice = matches!(field("informational").and_then(Toml::as_str), Some("unmaintained" | "notice"));
    let judged = cvss.as_deref().map_or(Severity::Unknown, severity);
    let affected = Affected {
        kind: PackageType::Cargo,
        distro: String::new(),
        name,
        ranges: between(&safe)?,
        versions: Vec::new(),
        fixed_since: String::new(),
        severity: if is_notice { Severity::Info } else { Severity::Unknown },
    };
    let title = rest.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default();
    let content = Content::Advisory(Box::new(Advisory {
        aliases: texts(field("aliases")),
        summary: one_line(title),
        severity: judged,
        ratings: BTreeMap::new(),
        is_malware: texts(field("categories")).iter().any(|category| is_malware_label(category)),
        cvss,
        published: modified.clone(),
        reference: None,
        affected: vec![affected],
        id,
    }));
    Ok(Item { modified, content })
}

fn texts(item: Option<&Toml>) -> Vec<String> {
    let items = item.and_then(Toml::as_array).into_iter().flatten();
    items.filter_map(|item| item.as_str()).map(ToOwned::to_owned).collect()
}

/// Versions without the fault, one after the other.
struct Safe {
    /// The first one; empty if there is none before.
    from: String,
    /// How what has the fault ends there.
    ends: Until,
    /// The first one after them; none if all later ones are well.
    to: Option<String>,
}

/// The versions that fit none of the requirements.
fn between(requirements: &[String]) -> Result<Vec<Range>, ParseError> {
    let mut safe = requirements.iter().map(|text| one(text)).collect::<Result<Vec<_>, _>>()?;
    let is_after = |a: &str, b: &str| {
        !a.is_empty() && (b.is_empty() || Scheme::Semver.compare(a, b).is_ok_and(Ordering::is_gt))
    };
    safe.sort_by(|a, b| match (is_after(&a.from, &b.from), is_after(&b.from, &a.from)) {
        (true, _) => Ordering::Greater,
        (_, true) => Ordering::Less,
        _ => Ordering::Equal,
    });
    let mut ranges = Vec::new();
    let mut from = String::new();
    for safe in safe {
        if is_after(&safe.from, &from) {
            ranges.push(Range { from: from.clone(), until: safe.ends });
        }
        match safe.to {
            Some(to) if is_after(&to, &from) => from = to,
            Some(_) => {}
            None => return Ok(ranges),
        }
    }
    ranges.push(Range { from, until: Until::Open });
    Ok(ranges)
}

/// One requirement: `>= 1.2.3, < 2`, `^1.2`, `1.2`.
fn one(requirement: &str) -> Result<Safe, ParseError> {
    let mut safe = Safe { from: String::new(), ends: Until::Open, to: None };
    for part in requirement.split(',').map(str::trim).filter(|part| !matches!(*part, "" | "*")) {
        let bare = part.trim_start_matches(['<', '>', '=', '^', '~']);
        let (sign, version) = (&part[..part.len() - bare.len()], bare.trim());
        Scheme::Semver.parse(version)?;
        let own = version.to_owned();
        if !sign.starts_with('<') {
            safe.from = if sign == ">" { after(version) } else { own.clone() };
            safe.ends = if sign == ">" { Until::Last(own.clone()) } else { Until::Fixed(own.clone()) };
        }
        match sign {
            ">" | ">=" => {}
            "<" => safe.to = Some(own),
            "<=" | "=" => safe.to = Some(after(version)),
            "~" => safe.to = Some(next(version, 1)),
            _ => safe.to = Some(next(version, leading_zeros(version))),
        }
    }
    Ok(safe)
}

fn numbers(version: &str) -> Vec<u64> {
    let core = version.split(['-', '+']).next().unwrap_or_default();
    core.split('.').map_while(|part| part.parse().ok()).take(3).collect()
}

/// The place of the number a caret holds fast.
fn leading_zeros(version: &str) -> usize {
    let numbers = numbers(version);
    numbers.iter().position(|number| *number > 0).unwrap_or(numbers.len().saturating_sub(1))
}

/// The lowest version above all that share the numbers up to this place.
fn next(version: &str, place: usize) -> String {
    let mut numbers = numbers(version);
    let place = place.min(numbers.len().saturating_sub(1));
    numbers.truncate(place + 1);
    if let Some(last) = numbers.last_mut() {
        *last = last.saturating_add(1);
    }
    numbers.resize(3, 0);
    format!("{}.{}.{}-0", numbers[0], numbers[1], numbers[2])
}

/// The lowest version above this one.
fn after(version: &str) -> String {
    let bare = version.split('+').next().unwrap_or_default();
    if bare.contains('-') { format!("{bare}.0") } else { next(version, 2) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(requirements: &[&str]) -> String {
        let requirements: Vec<String> = requirements.iter().map(|text| (*text).to_owned()).collect();
        between(&requirements).unwrap().iter().map(Range::text).collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn what_is_not_safe_is_affected() {
        assert_eq!(told(&[]), "every version");
        assert_eq!(told(&[">= 1.22.0", "< 1.3.0"]), ">= 1.3.0, < 1.22.0");
        assert_eq!(
            told(&["^0.8.4", "^0.9.1", ">= 0.10.2"]),
            "< 0.8.4 | >= 0.9.0-0, < 0.9.1 | >= 0.10.0-0, < 0.10.2"
        );
        assert_eq!(told(&["> 1.2.3"]), "<= 1.2.3");
        assert_eq!(told(&["<= 1.2.3"]), ">= 1.2.4-0");
        assert_eq!(told(&["< 0.7.0, >= 0.6.1"]), "< 0.6.1 | >= 0.7.0");
        assert_eq!(told(&["=1.0.0-rc.1", "1.2"]), "< 1.0.0-rc.1 | >= 1.0.0-rc.1.0, < 1.2 | >= 2.0.0-0");
        assert_eq!(told(&["*"]), "");
    }
}
