//! What a team adds to the documents that are made from the platform's.

use serde_json::Value;
use yaml::{MAX_BYTES, Problem, parse};

use crate::Result;
use crate::error::value;

/// A document for kubeadm that a person wrote, such as a `KubeProxyConfiguration`.
#[derive(Clone, Debug)]
pub struct Extra(Value);

impl Extra {
    /// At most so long.
    pub const LIMIT_BYTES: u64 = MAX_BYTES;

    /// Reads one document of YAML, or JSON.
    ///
    /// # Errors
    /// Tells everything that keeps it from being one.
    pub fn parse(text: &str) -> Result<Self, Vec<Problem>> {
        let tree = parse(text)?;
        let read = tree.value.to_json();
        let named = |field: &str| read[field].is_string();
        if named("apiVersion") && named("kind") {
            return Ok(Self(read));
        }
        let message = "a kubeadm document needs apiVersion and kind".to_owned();
        Err(vec![Problem { line: tree.line, column: tree.column, path: String::new(), message, hint: None }])
    }

    pub(crate) fn is(&self, kind: &str) -> bool {
        self.0["kind"] == kind
    }

    /// Adds it to the others. A kind that is among them gets its fields, and lists
    /// grow; what the platform document has decided stays decided.
    pub(crate) fn join(&self, documents: &mut Vec<Value>) -> Result<()> {
        if let Some(own) = documents.iter_mut().find(|own| own["kind"] == self.0["kind"]) {
            return merge(own, &self.0, self.0["kind"].as_str().unwrap_or_default());
        }
        documents.push(self.0.clone());
        Ok(())
    }
}

fn merge(own: &mut Value, extra: &Value, path: &str) -> Result<()> {
    match (own, extra) {
        (Value::Object(own), Value::Object(extra)) => extra.iter().try_for_each(|(name, extra)| {
            match own.get_mut(name) {
                Some(own) => merge(own, extra, &format!("{path}.{name}"))?,
                None => drop(own.insert(name.clone(), extra.clone())),
            }
            Ok(())
        }),
        (Value::Array(own), Value::Array(extra)) => {
            own.extend(extra.iter().cloned());
            Ok(())
        }
        (own, extra) if own == extra => Ok(()),
        (own, extra) => {
            value(format!("{path} is {own} by the platform document and the options, not {extra}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn joined(extra: &str) -> Result<Vec<Value>> {
        let mut documents =
            vec![json!({"apiVersion": "v1", "kind": "Own", "name": "lab", "in": {"names": ["a"]}})];
        Extra::parse(extra).unwrap().join(&mut documents)?;
        Ok(documents)
    }

    #[test]
    fn another_kind_stands_beside_and_the_same_one_grows() {
        let beside =
            joined("apiVersion: v1\nkind: Proxy\nconntrack: {min: 0, share: 0.5, off: null}").unwrap();
        assert_eq!(beside[1]["conntrack"], json!({"min": 0, "share": 0.5, "off": null}));
        let grown =
            joined("apiVersion: v1\nkind: Own\nname: lab\nfast: true\nin: {names: [b], more: x}").unwrap();
        let wanted = json!({"apiVersion": "v1", "kind": "Own", "name": "lab", "in": {"names": ["a", "b"], "more": "x"}, "fast": true});
        assert_eq!(grown, [wanted]);
    }

    #[test]
    fn what_the_platform_decides_cannot_be_said_otherwise() {
        let told = joined("apiVersion: v1\nkind: Own\nin: {names: none}").unwrap_err().to_string();
        assert_eq!(told, "Own.in.names is [\"a\"] by the platform document and the options, not \"none\"");
    }

    #[test]
    fn what_has_no_kind_is_no_document_for_kubeadm() {
        for text in ["mode: nftables", "[]", "kind: [a]\napiVersion: v1"] {
            let told = Extra::parse(text).unwrap_err()[0].to_string();
            assert!(told.contains("needs apiVersion and kind"), "{told}");
        }
    }
}
