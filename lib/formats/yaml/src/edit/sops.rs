//! Recognizes files that SOPS has encrypted.

use crate::edit::{Node, Stream};

const CIPHERTEXT_PREFIX: &str = "ENC[AES256_GCM,";

/// Returns whether SOPS has encrypted this YAML or JSON text, in whole or in part.
///
/// Such a file must not be edited. Its MAC covers all documents, readable values included. With
/// `mac_only_encrypted` it does not, but SOPS still fails on a plain value that its rules would encrypt.
pub fn is_sops_encrypted(text: &str) -> bool {
    if !text.contains("sops") {
        return false;
    }
    match Stream::parse(text.trim_prefix('\u{feff}')) {
        Ok(stream) => stream.documents.iter().any(|document| has_metadata(&document.root)),
        // SOPS reads some texts that this parser does not.
        Err(_) => text.contains(CIPHERTEXT_PREFIX) && text.contains("lastmodified"),
    }
}

/// Returns whether a document has SOPS metadata. A chart may have its own `sops` key, so the key alone is not
/// enough.
fn has_metadata(root: &Node) -> bool {
    root.get("sops").is_some_and(|metadata| {
        metadata.get("mac").and_then(Node::text).is_some_and(|mac| mac.starts_with("ENC["))
            || (metadata.get("lastmodified").is_some() && metadata.get("version").is_some())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENCRYPTED_MAC: &str = "ENC[AES256_GCM,data:bWFj,iv:aXY=,tag:dGFn,type:str]";

    #[test]
    fn sops_metadata_is_found_in_yaml_json_and_any_document() {
        for text in [
            format!("replicas: 2\nsops:\n    mac: {ENCRYPTED_MAC}\n"),
            format!("\u{feff}sops:\r\n  mac: {ENCRYPTED_MAC}\r\n  mac_only_encrypted: true\r\n"),
            format!("{{\n\t\"replicas\": 2,\n\t\"sops\": {{\n\t\t\"mac\": \"{ENCRYPTED_MAC}\"\n\t}}\n}}"),
            format!("kind: ConfigMap\n---\nkind: Secret\nsops:\n  mac: {ENCRYPTED_MAC}\n"),
            "sops:\n  lastmodified: \"2026-03-01T10:00:00Z\"\n  version: 3.10.2\n".to_owned(),
            format!("args: [\nsops:\n  lastmodified: \"2026-03-01T10:00:00Z\"\n  mac: {ENCRYPTED_MAC}\n"),
        ] {
            assert!(is_sops_encrypted(&text), "{text}");
        }
    }

    #[test]
    fn a_text_that_only_mentions_sops_is_not_encrypted() {
        for text in [
            "sops:\n  enabled: true\n  version: 3.10.2\n".to_owned(),
            "spec:\n  decryption: {provider: sops}\n".to_owned(),
            format!("data:\n  example.yaml: |\n    sops:\n      mac: {ENCRYPTED_MAC}\n"),
            "name: {{ .Values.sops }\n".to_owned(),
        ] {
            assert!(!is_sops_encrypted(&text), "{text}");
        }
    }
}
