//! Extracts an SBOM from its wrappers (signed attestations, API responses) and identifies unsupported
//! documents.

use data_encoding::BASE64;
use serde_json::Value;

/// Strips all wrappers from a document: Sigstore bundles, DSSE envelopes, in-toto statements, and GitHub or
/// `BuildKit` responses. A payload that is not JSON is returned as a string.
pub fn unwrap_envelopes(mut document: Value) -> Value {
    while let Some(inner_document) = unwrap_once(&document) {
        document = inner_document;
    }
    document
}

fn unwrap_once(document: &Value) -> Option<Value> {
    let field = |name: &str| document.get(name).filter(|inner| !inner.is_null()).cloned();
    if let Some(envelope) = field("dsseEnvelope") {
        return Some(envelope);
    }
    if let (Some(payload), Some(_)) = (document["payload"].as_str(), field("payloadType")) {
        return serde_json::from_slice(&BASE64.decode(payload.as_bytes()).ok()?).ok();
    }
    if document["_type"].as_str().is_some_and(|kind| kind.contains("in-toto.io/Statement")) {
        // Early Cosign versions nested the document under `predicate.Data`.
        let predicate = field("predicate")?;
        return Some(predicate.get("Data").cloned().unwrap_or(predicate));
    }

    let has_single_field = document.as_object().is_some_and(|fields| fields.len() == 1);
    if has_single_field { field("sbom").or_else(|| field("SPDX")) } else { None }
}

/// Normalizes a document for lenient parsing: removes nulls, and converts numbers and booleans to strings, so
/// that an unquoted `1.2` is accepted as a version.
pub(crate) fn normalize(document: &mut Value) {
    match document {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(normalize);
        }
        Value::Array(items) => {
            items.retain(|value| !value.is_null());
            items.iter_mut().for_each(normalize);
        }
        Value::Number(_) | Value::Bool(_) => *document = Value::String(document.to_string()),
        Value::Null | Value::String(_) => {}
    }
}

/// Identifies a known document type that is not an SBOM or is not supported, for the error message.
pub(crate) fn unsupported_format_name(document: &Value) -> Option<&'static str> {
    let has_field = |name: &str| document.get(name).is_some();
    let context = document["@context"].as_str().unwrap_or_default();
    Some(match () {
        () if has_field("SchemaVersion") && has_field("ArtifactName") => "Trivy's own JSON",
        () if has_field("matches") && has_field("descriptor") => "Grype's own JSON",
        () if has_field("buildDefinition") || has_field("buildType") => "a statement of provenance (SLSA)",
        () if context.starts_with("https://openvex.dev/") => "OpenVEX",
        () if document["document"].get("csaf_version").is_some() => "CSAF",
        () if has_field("detector") && has_field("manifests") => "a dependency snapshot for GitHub",
        () if has_field("lockfileVersion") => "a lock file of npm",
        () if document["spdxVersion"].is_string() => "an unsupported version of SPDX",
        () => return None,
    })
}
