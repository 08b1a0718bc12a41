//! Parsers for the OVAL definitions of Oracle Linux and Azure Linux.
//!
//! Neither evaluates OVAL in general: each reads the shape that its vendor's generator writes.

use std::collections::{BTreeMap, HashMap};

use delivery_records::PackageType;
use version::Scheme;
use xml::Node;

use super::{FeedEntry, FeedError, element_date, element_text, truncate_summary};
use crate::build_line::flavor;
use crate::ecosystem::release_by_dist_tag;
use crate::severity::parse_rating;
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

/// Parses an OVAL file, and calls `on_entry` with the ID and the result of each definition.
///
/// # Errors
/// Fails if the input is truncated, or is from another vendor.
pub fn parse_oval(
    text: &str,
    mut on_entry: impl FnMut(&str, Result<FeedEntry, FeedError>),
) -> Result<(), FeedError> {
    if !text.trim_end().ends_with("oval_definitions>") {
        return Err("it does not end like an OVAL file".into());
    }

    if text.contains("\"oval:com.oracle.") {
        // Oracle's file has hundreds of megabytes, so only one definition at a time becomes a tree.
        for element in text.split_inclusive("</definition>") {
            let Some(start) = element.rfind("<definition ") else { continue };
            let id = element[start..].split('"').find(|value| value.starts_with("oval:")).unwrap_or_default();
            let document = xml::parse(&element[start..]).map_err(FeedError::from);
            on_entry(id, document.and_then(|document| parse_oracle(document.root_element())));
        }
    } else if text.contains("\"oval:com.microsoft.") {
        let document = xml::parse(text)?;
        let by_id = document.descendants().filter_map(|node| Some((node.attribute("id")?, node))).collect();
        let generated_at = element_text(document.root_element(), "timestamp");
        for definition in elements(document.root_element(), "definition") {
            let entry = parse_azure(definition, &by_id)
                .map(|advisory| FeedEntry::new(generated_at.clone(), advisory));
            on_entry(definition.attribute("id").unwrap_or_default(), entry);
        }
    } else {
        return Err("its definitions are neither Oracle Linux's nor Azure Linux's".into());
    }

    Ok(())
}

fn elements<'a, 'b>(node: Node<'a, 'b>, name: &'static str) -> impl Iterator<Item = Node<'a, 'b>> {
    node.descendants().filter(move |child| child.tag_name().name() == name)
}

/// The fixed versions of an erratum, by release, package, module stream and flavor.
type Fixes<'a> = BTreeMap<(&'a str, &'a str, &'a str, Option<&'static str>), &'a str>;

fn parse_oracle(definition: Node) -> Result<FeedEntry, FeedError> {
    let title = element_text(definition, "title");
    let (id, summary) = title.split_once(':').ok_or("its title has no ID")?;
    let issued = element_date(definition, "issued").unwrap_or_default();
    let severity = parse_rating(&element_text(definition, "severity"));
    let mut fixes = Fixes::new();
    for criteria in xml::children(definition, "criteria") {
        collect_fixes(criteria, "", "", &mut fixes);
    }

    let affected = fixes.into_iter().map(|((release, name, stream, _), fixed)| {
        let range = VersionRange::up_to(RangeEnd::Fixed(fixed.trim_prefix("0:").to_owned()));
        AffectedPackage {
            fixed_since: issued.clone(),
            severity,
            stream: stream.to_owned(),
            ..AffectedPackage::new(PackageType::Rpm, &format!("ol-{release}"), name, vec![range])
        }
    });

    let references = || elements(definition, "reference");
    let ids = references().filter_map(|reference| reference.attribute("ref_id"));

    // The erratum's severity is that of its worst CVE.
    let ratings = elements(definition, "cve")
        .filter_map(|cve| Some((xml::text(cve), parse_rating(cve.attribute("impact")?))));
    let advisory = Advisory {
        id: id.trim().to_owned(),
        aliases: ids.filter(|id| id.starts_with("CVE-")).map(str::to_owned).collect(),
        summary: truncate_summary(summary),
        ratings: ratings.collect(),
        published: issued.clone(),
        reference: references().find_map(|reference| reference.attribute("ref_url")).map(str::to_owned),
        affected: affected.collect(),
        ..Advisory::default()
    };
    Ok(FeedEntry::new(issued, advisory))
}

/// Collects the fixes below `criteria`. A criterion on the release or the module applies to its siblings.
fn collect_fixes<'a>(criteria: Node<'a, '_>, release: &'a str, stream: &'a str, fixes: &mut Fixes<'a>) {
    let comments =
        || xml::children(criteria, "criterion").filter_map(|criterion| criterion.attribute("comment"));
    let between = |prefix: &str, suffix: &str| {
        comments().find_map(|comment| comment.strip_prefix(prefix)?.strip_suffix(suffix))
    };
    let release = between("Oracle Linux ", " is installed").unwrap_or(release);
    let stream = between("Module ", " is enabled").unwrap_or(stream);
    let versions = comments().filter_map(|comment| comment.split_once(" is earlier than "));

    if !release.is_empty() {
        for (name, version) in versions {
            // One architecture may have got the fix in a later build. The other never reaches that version.
            let fixed = fixes.entry((release, name, stream, flavor(version))).or_insert(version);
            if Scheme::Rpm.compare(version, fixed).is_ok_and(std::cmp::Ordering::is_lt) {
                *fixed = version;
            }
        }
    }

    for child in xml::children(criteria, "criteria") {
        collect_fixes(child, release, stream, fixes);
    }
}

/// Converts a definition, which is about one CVE and one source package.
fn parse_azure(definition: Node, by_id: &HashMap<&str, Node>) -> Result<Advisory, FeedError> {
    let follow = |node: Node, attribute: &str| {
        let id = node.descendants().find_map(|child| child.attribute(attribute));
        id.and_then(|id| by_id.get(id)).copied().ok_or_else(|| format!("its {attribute} refers to nothing"))
    };
    let mut name = String::new();
    let mut distro = None;
    let mut range = VersionRange::up_to(RangeEnd::Open);

    for criterion in elements(definition, "criterion") {
        let test = follow(criterion, "test_ref")?;
        name = element_text(follow(test, "object_ref")?, "name");
        let evr = elements(follow(test, "state_ref")?, "evr").next().ok_or("a state has no version")?;
        let version = xml::text(evr);
        let version = version.trim_prefix("0:").to_owned();
        distro = distro.or_else(|| release_by_dist_tag(&version));

        match evr.attribute("operation").unwrap_or_default() {
            "less than" => range.end = RangeEnd::Fixed(version),
            "less than or equal" => range.end = RangeEnd::LastAffected(version),
            // The bound has a distribution tag but no release: `1.22.0.azl3`.
            "greater than" | "greater than or equal" => {
                version.rsplit_once('.').unwrap_or_default().0.clone_into(&mut range.introduced);
            }
            other => return Err(format!("unknown operation {other:?}").into()),
        }
    }

    let distro = distro.ok_or("no version in it names a release")?;
    let is_applicable = element_text(definition, "patchable") != "Not Applicable";
    let ranges = if is_applicable { vec![range] } else { Vec::new() };
    let package = AffectedPackage {
        fixed_since: element_text(definition, "advisory_date"),
        severity: parse_rating(&element_text(definition, "severity")),
        ..AffectedPackage::new(PackageType::Rpm, &distro, &name, ranges)
    };

    let id = elements(definition, "reference")
        .find_map(|reference| reference.attribute("ref_id"))
        .ok_or("it names no CVE")?;
    Ok(Advisory { id: id.to_owned(), affected: vec![package], ..Advisory::default() })
}
