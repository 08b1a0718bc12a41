//! Detects content that must not be edited: encrypted files, signed files and template placeholders.

use crate::edit::{Node, Value};

use crate::manifests::{ResolvedDocument, objects};

/// Returns the reason why the text must not be edited and a hint on how to change it instead, or `None` if it
/// is neither encrypted nor signed.
pub fn edit_protection(text: &str) -> Option<(&'static str, &'static str)> {
    if crate::edit::is_sops_encrypted(text) {
        return Some((
            "encrypted by SOPS, which cannot decrypt it after an edit",
            "change it with `sops edit`",
        ));
    }

    // k8s-manifest-sigstore, whose signatures Kyverno verifies, signs all objects of a file together.
    if !text.contains("/signature") {
        return None;
    }

    let stream = crate::manifests::parse(text).ok()?;
    let is_signed = stream.documents.iter().any(|document| {
        let resolved_document = ResolvedDocument::new(&document.root);
        objects(&resolved_document).iter().any(|object| {
            resolved_document
                .get_path(object.node, &["metadata", "annotations", "cosign.sigstore.dev/signature"])
                .is_some()
        })
    });
    if !is_signed {
        return None;
    }

    Some(("signed, and an edit would invalidate the signature", "change the original and sign it again"))
}

/// Returns whether a value is filled in later: by Helm or Jinja (`{{ … }}`), by Flux or envsubst
/// (`${…}`), or by Kustomize (`$(…)`). Without quotes, `{{ … }}` parses as a mapping.
pub fn is_placeholder(node: &Node) -> bool {
    match &node.value {
        Value::Scalar(text, _) => ["{{", "${", "$("].iter().any(|start| text.contains(start)),
        Value::Map(entries) => entries.iter().any(|(key, _)| matches!(key.value, Value::Map(_))),
        Value::List(_) | Value::Alias(_) => false,
    }
}

/// Returns the line of a `{{ … }}` that stands for an entire object, or for its kind. The object would
/// otherwise be overlooked.
pub(crate) fn generated_object_line(root: &Node) -> Option<u32> {
    let nodes = [Some(root), root.get("apiVersion"), root.get("kind")];
    nodes
        .into_iter()
        .flatten()
        .find(|node| node.text().is_none() && is_placeholder(node))
        .map(|node| node.line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edit::Stream;

    #[test]
    fn protects_a_file_only_if_the_signature_is_an_annotation() {
        let config_map = |rest: &str| format!("apiVersion: v1\nkind: ConfigMap\n{rest}\n");
        let signature = "{cosign.sigstore.dev/signature: MEUCIQ==}";
        assert!(edit_protection(&config_map(&format!("metadata: {{annotations: {signature}}}"))).is_some());
        assert_eq!(edit_protection(&config_map(&format!("data: {signature}"))), None);
    }

    #[test]
    fn a_placeholder_is_recognized_with_and_without_quotes() {
        for (value, expected) in [
            ("{{ toYaml .Values.labels }}", true),
            ("\"{{ .Chart.AppVersion }}\"", true),
            ("v${VERSION}", true),
            ("{app: api}", false),
            ("Always", false),
        ] {
            let yaml = format!("a: {value}");
            let stream = Stream::parse(&yaml).unwrap();
            assert_eq!(is_placeholder(stream.documents[0].root.get("a").unwrap()), expected, "{value}");
        }
    }
}
