//! Parser for the `updateinfo.xml` of Amazon Linux's repositories, which has its security advisories (ALAS).

use delivery_records::PackageType;
use xml::Node;

use super::{FeedEntry, FeedError, element_date, element_text, truncate_summary};
use crate::ecosystem::release_by_dist_tag;
use crate::severity::parse_rating;
use crate::{Advisory, AffectedPackage, RangeEnd, VersionRange};

/// Parses the file, and calls `on_entry` with the ID and the result of each security update.
///
/// # Errors
/// Fails if the input is not such a file.
pub fn parse_updateinfo(
    text: &str,
    mut on_entry: impl FnMut(&str, Result<FeedEntry, FeedError>),
) -> Result<(), FeedError> {
    let document = xml::parse(text)?;
    if document.root_element().tag_name().name() != "updates" {
        return Err("its root element is not `updates`".into());
    }
    let updates = xml::children(document.root_element(), "update");
    for update in updates.filter(|update| update.attribute("type") == Some("security")) {
        let id = element_text(update, "id");
        on_entry(&id, parse_update(&id, update));
    }
    Ok(())
}

fn parse_update(id: &str, update: Node) -> Result<FeedEntry, FeedError> {
    let elements =
        |name: &'static str| update.descendants().filter(move |node| node.tag_name().name() == name);
    let mut tags =
        elements("package").filter_map(|package| release_by_dist_tag(package.attribute("release")?));
    let distro =
        tags.find(|distro| distro.starts_with("amzn-")).ok_or("it names no package of Amazon Linux")?;
    let issued = element_date(update, "issued").unwrap_or_default();
    let severity = parse_rating(&element_text(update, "severity"));

    let mut affected = Vec::new();
    for package in elements("package") {
        let attribute =
            |name: &str| package.attribute(name).ok_or_else(|| format!("a package has no {name}"));
        let name = attribute("name")?;
        if name.contains("-debuginfo") || name.ends_with("-debugsource") {
            continue;
        }

        let epoch = package.attribute("epoch").filter(|epoch| !matches!(*epoch, "" | "0"));
        let epoch = epoch.map_or_default(|epoch| format!("{epoch}:"));
        let fixed = RangeEnd::Fixed(format!("{epoch}{}-{}", attribute("version")?, attribute("release")?));
        affected.push(AffectedPackage {
            fixed_since: issued.clone(),
            severity,
            ..AffectedPackage::new(PackageType::Rpm, &distro, name, vec![VersionRange::up_to(fixed)])
        });
    }

    let references = elements("reference").filter_map(|reference| reference.attribute("id"));
    let advisory = Advisory {
        id: id.to_owned(),
        aliases: references.filter(|id| id.starts_with("CVE-")).map(str::to_owned).collect(),
        summary: truncate_summary(&element_text(update, "title")),
        published: issued.clone(),
        affected,
        ..Advisory::default()
    };
    Ok(FeedEntry::new(element_date(update, "updated").unwrap_or(issued), advisory))
}
