//! Parses the vulnerabilities and their analyses in a `CycloneDX` JSON or XML document.

use std::collections::HashMap;

use serde_json::Value;

use crate::vex::product::Product;
use crate::vex::statement::{array_field, string_field, with_version};
use crate::vex::{Statement, Status};

/// The XML elements that become JSON arrays. All others become objects or strings.
const ARRAY_ELEMENTS: [&str; 5] = ["components", "vulnerabilities", "references", "affects", "versions"];

/// Converts `CycloneDX` XML to its JSON shape, as far as [`read`] needs it. Returns `None` if the text is not
/// `CycloneDX` XML.
pub(crate) fn xml_to_json(text: &str) -> Result<Option<Value>, xml::Error> {
    if !text.trim_start().starts_with('<') || !text.contains("cyclonedx.org/schema/bom") {
        return Ok(None);
    }
    let document = xml::parse(text)?;
    let mut bom_json = element_to_json(document.root_element());
    bom_json["bomFormat"] = "CycloneDX".into();
    Ok(Some(bom_json))
}

fn element_to_json(node: xml::Node) -> Value {
    let children = || node.children().filter(xml::Node::is_element);
    if ARRAY_ELEMENTS.contains(&node.tag_name().name()) {
        children().map(element_to_json).collect()
    } else if children().next().is_none() && !node.has_tag_name("bom") {
        xml::text(node).into()
    } else {
        let attributes =
            node.attributes().map(|attribute| (attribute.name().to_owned(), attribute.value().into()));
        attributes
            .chain(children().map(|child| (child.tag_name().name().to_owned(), element_to_json(child))))
            .collect()
    }
}

pub(crate) fn read(document: &Value) -> Vec<Statement> {
    let mut components = HashMap::new();
    index_component(&document["metadata"]["component"], &mut components);
    for component in array_field(document, "components") {
        index_component(component, &mut components);
    }
    let document_timestamp = string_field(&document["metadata"], "timestamp");
    array_field(document, "vulnerabilities")
        .iter()
        .filter_map(|vulnerability| parse_statement(vulnerability, &components, document_timestamp.as_ref()))
        .collect()
}

fn index_component(component: &Value, components: &mut HashMap<String, String>) {
    let name = string_field(component, "purl").or_else(|| string_field(component, "name"));
    components.extend(string_field(component, "bom-ref").zip(name));
    for child in array_field(component, "components") {
        self::index_component(child, components);
    }
}

/// Converts a vulnerability to a statement. Returns `None` if it has no analysis state.
fn parse_statement(
    vulnerability: &Value,
    components: &HashMap<String, String>,
    document_timestamp: Option<&String>,
) -> Option<Statement> {
    let analysis = &vulnerability["analysis"];
    let status = match analysis["state"].as_str()? {
        "not_affected" | "false_positive" => Status::NotAffected,
        "resolved" | "resolved_with_pedigree" => Status::Fixed,
        "exploitable" => Status::Affected,
        _ => Status::UnderInvestigation,
    };

    let aliases =
        array_field(vulnerability, "references").iter().filter_map(|reference| string_field(reference, "id"));
    let is_waived = matches!(status, Status::NotAffected | Status::Fixed);

    Some(Statement {
        names: string_field(vulnerability, "id").into_iter().chain(aliases).collect(),
        products: array_field(vulnerability, "affects")
            .iter()
            .flat_map(|target| affected_products(target, components, is_waived))
            .collect(),
        status,
        reason: string_field(analysis, "detail").or_else(|| string_field(analysis, "justification")),
        timestamp: ["lastUpdated", "firstIssued"]
            .iter()
            .find_map(|name| string_field(analysis, name))
            .or_else(|| string_field(vulnerability, "updated"))
            .or_else(|| document_timestamp.cloned()),
    })
}

/// Resolves an `affects` entry: a local component, a package URL, or either one behind a BOM-Link. If the
/// entry lists versions, a waiving statement applies only to those marked `unaffected`.
fn affected_products(target: &Value, components: &HashMap<String, String>, is_waived: bool) -> Vec<Product> {
    let Some(reference) = string_field(target, "ref") else { return Vec::new() };
    // `urn:cdx:SERIAL/VERSION#REFERENCE`
    let bom_ref = match reference.strip_prefix("urn:cdx:").and_then(|link| link.split_once('#')) {
        Some((_, bom_ref)) => crate::percent_decode(bom_ref).unwrap_or_default(),
        None => reference,
    };
    let name = components.get(&bom_ref).cloned().unwrap_or(bom_ref);
    let versions = array_field(target, "versions");
    if versions.is_empty() || !is_waived {
        return vec![Product::named(name)];
    }

    let unaffected_versions = versions.iter().filter(|version| version["status"] == "unaffected");
    unaffected_versions
        .filter_map(|version| with_version(&name, version["version"].as_str()?))
        .map(Product::named)
        .collect()
}
