//! Parses SPDX 3, which is a JSON-LD graph of elements.

use serde_json::Value;

use super::{ExternalRef, InputDocument, Package};

/// Returns whether the document has an SPDX 3 `@context`.
pub(crate) fn matches_format(document: &Value) -> bool {
    let context = &document["@context"];
    let contexts = context.as_array().map_or(std::slice::from_ref(context), Vec::as_slice);
    contexts.iter().any(|context| context.as_str().is_some_and(|url| url.contains("spdx.org/rdf/3")))
}

pub(super) fn read(document: &Value) -> InputDocument {
    // A document with a single element has no `@graph`.
    let elements = document["@graph"].as_array().map_or(std::slice::from_ref(document), Vec::as_slice);
    let mut input_document = InputDocument::default();
    for element in elements {
        let ids = |name: &str| element[name].as_array().into_iter().flatten().filter_map(Value::as_str);
        match element["type"].as_str().unwrap_or_default() {
            "software_Package" => input_document.packages.push(parse_package(element)),
            "SpdxDocument" => {
                input_document.name = string_field(element, "name");
                input_document.document_describes.extend(ids("rootElement").map(str::to_owned));
            }
            "software_Sbom" => {
                input_document.document_describes.extend(ids("rootElement").map(str::to_owned));
            }
            "Relationship" if element["relationshipType"] == "describes" => {
                input_document.document_describes.extend(ids("to").map(str::to_owned));
            }
            "Tool" => input_document.creation_info.creators.push(string_field(element, "name")),
            _ => {}
        }
    }

    input_document
}

fn parse_package(element: &Value) -> Package {
    let identifiers = element["externalIdentifier"].as_array().into_iter().flatten();
    let mut urls = identifiers.filter(|identifier| identifier["externalIdentifierType"] == "packageUrl");
    let package_url = string_field(element, "software_packageUrl");
    let url = if package_url.is_empty() {
        urls.next().map(|identifier| string_field(identifier, "identifier"))
    } else {
        Some(package_url)
    };

    let purpose = match element["software_primaryPurpose"].as_str().unwrap_or_default() {
        "operatingSystem" => "OPERATING-SYSTEM".to_owned(),
        purpose => purpose.to_uppercase(),
    };

    Package {
        id: string_field(element, "spdxId"),
        name: string_field(element, "name"),
        version_info: string_field(element, "software_packageVersion"),
        primary_package_purpose: purpose,
        source_info: string_field(element, "software_sourceInfo"),
        external_refs: url.into_iter().map(ExternalRef::from_purl).collect(),
        ..Package::default()
    }
}

fn string_field(element: &Value, name: &str) -> String {
    element[name].as_str().unwrap_or_default().to_owned()
}
