//! User-supplied kubeadm documents, which are merged into the generated configuration.

use serde_json::Value;
use yaml::{MAX_BYTES, Problem, parse};

use crate::error::invalid;
use crate::{NodeRoot, Result};

/// A user-supplied kubeadm document, such as a `KubeProxyConfiguration`.
#[derive(Clone, Debug)]
pub struct ExtraConfig(Value);

impl ExtraConfig {
    /// Maximum size of a document.
    pub const MAX_BYTES: u64 = MAX_BYTES;

    /// Parses one YAML or JSON document.
    ///
    /// # Errors
    /// Returns all syntax errors, or an error if `apiVersion` or `kind` is missing.
    pub fn parse(text: &str) -> Result<Self, Vec<Problem>> {
        let tree = parse(text)?;
        let document = tree.value.to_json();
        let has_string = |field: &str| document[field].is_string();
        if has_string("apiVersion") && has_string("kind") {
            return Ok(Self(document));
        }
        let message = "a kubeadm document needs apiVersion and kind".to_owned();
        Err(vec![Problem { line: tree.line, column: tree.column, path: String::new(), message, hint: None }])
    }

    /// Creates a document with nothing but the `controlPlaneEndpoint`.
    pub fn with_endpoint(endpoint: &str) -> Self {
        Self(serde_json::json!({"kind": "ClusterConfiguration", "controlPlaneEndpoint": endpoint}))
    }

    pub(crate) fn endpoint(&self) -> Option<&str> {
        self.0["controlPlaneEndpoint"].as_str()
    }

    /// Returns the directory of patches that a `JoinConfiguration` among `configs` names, if the node has it.
    pub fn patches_for_join(configs: &[Self], node: &NodeRoot) -> Option<String> {
        let mut joins = configs.iter().filter(|config| config.has_kind("JoinConfiguration"));
        let directory = joins.find_map(|config| config.0["patches"]["directory"].as_str())?;
        if node.path(directory).is_dir() { Some(directory.to_owned()) } else { None }
    }

    pub(crate) fn has_kind(&self, kind: &str) -> bool {
        self.0["kind"] == kind
    }

    /// Adds this document to `documents`, or merges it into the one of the same kind: fields are added and
    /// lists are extended. Changing a generated value is an error.
    pub(crate) fn merge_into(&self, documents: &mut Vec<Value>) -> Result<()> {
        if let Some(generated) = documents.iter_mut().find(|generated| generated["kind"] == self.0["kind"]) {
            return merge(generated, &self.0, self.0["kind"].as_str().unwrap_or_default());
        }
        documents.push(self.0.clone());
        Ok(())
    }
}

fn merge(generated: &mut Value, extra: &Value, path: &str) -> Result<()> {
    match (generated, extra) {
        (Value::Object(generated), Value::Object(extra)) => extra.iter().try_for_each(|(name, extra)| {
            match generated.get_mut(name) {
                Some(generated) => merge(generated, extra, &format!("{path}.{name}"))?,
                None => drop(generated.insert(name.clone(), extra.clone())),
            }
            Ok(())
        }),
        (Value::Array(generated), Value::Array(extra)) => {
            generated.extend(extra.iter().cloned());
            Ok(())
        }
        (generated, extra) if generated == extra => Ok(()),
        (generated, extra) => {
            invalid(format!("{path} is {generated} by the platform document and the options, not {extra}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn merge_extra(extra: &str) -> Result<Vec<Value>> {
        let mut documents =
            vec![json!({"apiVersion": "v1", "kind": "Own", "name": "lab", "in": {"names": ["a"]}})];
        ExtraConfig::parse(extra).unwrap().merge_into(&mut documents)?;
        Ok(documents)
    }

    #[test]
    fn appends_a_new_kind_and_merges_an_existing_one() {
        let appended_documents =
            merge_extra("apiVersion: v1\nkind: Proxy\nconntrack: {min: 0, share: 0.5, off: null}").unwrap();
        assert_eq!(appended_documents[1]["conntrack"], json!({"min": 0, "share": 0.5, "off": null}));
        let merged_documents =
            merge_extra("apiVersion: v1\nkind: Own\nname: lab\nfast: true\nin: {names: [b], more: x}")
                .unwrap();
        let expected = json!({"apiVersion": "v1", "kind": "Own", "name": "lab", "in": {"names": ["a", "b"], "more": "x"}, "fast": true});
        assert_eq!(merged_documents, [expected]);
    }

    #[test]
    fn rejects_a_conflict_with_a_generated_value() {
        let message = merge_extra("apiVersion: v1\nkind: Own\nin: {names: none}").unwrap_err().to_string();
        assert_eq!(message, "Own.in.names is [\"a\"] by the platform document and the options, not \"none\"");
    }

    #[test]
    fn rejects_a_document_without_api_version_and_kind() {
        for text in ["mode: nftables", "[]", "kind: [a]\napiVersion: v1"] {
            let message = ExtraConfig::parse(text).unwrap_err()[0].to_string();
            assert!(message.contains("needs apiVersion and kind"), "{message}");
        }
    }
}
