//! Vulnerabilities in a `CycloneDX` document, JSON or XML, with what was found out about them.

use std::collections::HashMap;

use serde_json::Value;

use crate::product::Product;
use crate::statement::{list, text, with_version};
use crate::{Statement, Status};

/// What XML has as a list. The rest are fields.
const LISTS: [&str; 5] = ["components", "vulnerabilities", "references", "affects", "versions"];

/// The document as it would be in JSON, as far as it matters here; `None` if it is no `CycloneDX`.
pub(crate) fn of_xml(text: &str) -> Result<Option<Value>, xml::Error> {
    if !text.trim_start().starts_with('<') || !text.contains("cyclonedx.org/schema/bom") {
        return Ok(None);
    }
    let document = xml::parse(text)?;
    let mut value = value(document.root_element());
    value["bomFormat"] = "CycloneDX".into();
    Ok(Some(value))
}

fn value(node: xml::Node) -> Value {
    let parts = || node.children().filter(xml::Node::is_element);
    if LISTS.contains(&node.tag_name().name()) {
        parts().map(value).collect()
    } else if parts().next().is_none() && !node.has_tag_name("bom") {
        xml::text(node).into()
    } else {
        let attributes = node.attributes().map(|said| (said.name().to_owned(), said.value().into()));
        attributes.chain(parts().map(|part| (part.tag_name().name().to_owned(), value(part)))).collect()
    }
}

pub(crate) fn read(document: &Value) -> Vec<Statement> {
    let mut components = HashMap::new();
    component(&document["metadata"]["component"], &mut components);
    list(document, "components").iter().for_each(|one| component(one, &mut components));
    let made = text(&document["metadata"], "timestamp");
    list(document, "vulnerabilities")
        .iter()
        .filter_map(|said| statement(said, &components, made.as_ref()))
        .collect()
}

fn component(component: &Value, components: &mut HashMap<String, String>) {
    let name = text(component, "purl").or_else(|| text(component, "name"));
    components.extend(text(component, "bom-ref").zip(name));
    list(component, "components").iter().for_each(|one| self::component(one, components));
}

/// None if nobody has looked into it.
fn statement(said: &Value, components: &HashMap<String, String>, made: Option<&String>) -> Option<Statement> {
    let analysis = &said["analysis"];
    let status = match analysis["state"].as_str()? {
        "not_affected" | "false_positive" => Status::NotAffected,
        "resolved" | "resolved_with_pedigree" => Status::Fixed,
        "exploitable" => Status::Affected,
        _ => Status::UnderInvestigation,
    };
    let others = list(said, "references").iter().filter_map(|reference| text(reference, "id"));
    let harmless = matches!(status, Status::NotAffected | Status::Fixed);
    Some(Statement {
        names: text(said, "id").into_iter().chain(others).collect(),
        products: list(said, "affects").iter().flat_map(|one| affected(one, components, harmless)).collect(),
        status,
        why: text(analysis, "detail").or_else(|| text(analysis, "justification")),
        timestamp: ["lastUpdated", "firstIssued"]
            .iter()
            .find_map(|name| text(analysis, name))
            .or_else(|| text(said, "updated"))
            .or_else(|| made.cloned()),
    })
}

/// What a reference stands for: a component here, a package URL, or either in another document. Of
/// single versions, a good word holds for those that are called unaffected.
fn affected(said: &Value, components: &HashMap<String, String>, harmless: bool) -> Vec<Product> {
    let Some(reference) = text(said, "ref") else { return Vec::new() };
    // `urn:cdx:SERIAL/VERSION#REFERENCE`
    let own = match reference.strip_prefix("urn:cdx:").and_then(|link| link.split_once('#')) {
        Some((_, own)) => sbom::percent_decode(own).unwrap_or_default(),
        None => reference,
    };
    let name = components.get(&own).cloned().unwrap_or(own);
    let versions = list(said, "versions");
    if versions.is_empty() || !harmless {
        return vec![Product::named(name)];
    }
    let well = versions.iter().filter(|version| version["status"] == "unaffected");
    well.filter_map(|version| with_version(&name, version["version"].as_str()?)).map(Product::named).collect()
}
