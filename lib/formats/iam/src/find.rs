//! Searches a JSON document for embedded policies.

use percent_encoding::percent_decode_str;

use crate::account::Account;
use crate::policy::{Policy, PolicyKind, escape_pointer_token};
use crate::tree::{Error, Node, Value};

/// The maximum depth of JSON nested in JSON strings. Terraform state has two such levels.
const MAX_QUOTING_DEPTH: usize = 4;

/// The policies and identities found in one file.
#[derive(Debug)]
pub struct PolicyFile {
    /// All policies in file order.
    pub policies: Vec<Policy>,
    /// The identities, if the file holds the authorization details of an account.
    pub account: Option<Account>,
}

/// Finds every policy in a JSON text: a policy document, AWS CLI output, a Terraform state or plan, or a
/// `CloudFormation` template.
///
/// # Errors
/// Fails if the text is not JSON or contains no policy.
pub fn find_policies(text: &str) -> Result<PolicyFile, Error> {
    let tree = Node::parse(text)?;
    let mut finder = PolicyFinder::default();
    finder.visit(&tree, "", &PolicyContext::default(), 0);
    let account = Account::from_details(&tree, &finder.policies);
    if finder.policies.is_empty() {
        return Err(Error::NoPolicy);
    }
    Ok(PolicyFile { policies: finder.policies, account })
}

#[derive(Default)]
struct PolicyFinder {
    policies: Vec<Policy>,
}

/// The policy kind and name inferred from the JSON around a policy document.
#[derive(Clone, Default)]
struct PolicyContext {
    kind: Option<PolicyKind>,
    name: Option<String>,
}

impl PolicyContext {
    /// Returns the context for the children of `node`, based on its fields such as `RoleName`.
    fn enter_object(&self, node: &Node) -> Self {
        let inline_owner_fields = [
            ("RoleName", PolicyKind::Role),
            ("UserName", PolicyKind::User),
            ("GroupName", PolicyKind::Group),
        ];
        let kind =
            inline_owner_fields.iter().find(|(name, _)| node.get(name).is_some()).map(|(_, kind)| *kind);
        // Fall back to the Terraform resource type.
        let kind = kind.or_else(|| match node.get_str("type")? {
            "aws_iam_role_policy" => Some(PolicyKind::Role),
            "aws_iam_user_policy" => Some(PolicyKind::User),
            "aws_iam_group_policy" => Some(PolicyKind::Group),
            _ => None,
        });
        let name = ["PolicyName", "RoleName", "UserName", "GroupName", "name"];
        let name = name.iter().find_map(|name| node.get_str(name)).map(str::to_owned);
        Self { kind: kind.or(self.kind), name: name.or_else(|| self.name.clone()) }
    }

    fn enter_field(&self, name: &str) -> Self {
        let kind = match name {
            "AssumeRolePolicyDocument" | "assume_role_policy" => Some(PolicyKind::Trust),
            "PolicyVersionList" | "PolicyVersion" => Some(PolicyKind::Managed),
            _ => self.kind,
        };
        Self { kind, name: self.name.clone() }
    }
}

impl PolicyFinder {
    fn visit(&mut self, node: &Node, pointer: &str, context: &PolicyContext, quoting_depth: usize) {
        match &node.value {
            Value::Object(_) if is_policy(node) => {
                self.policies.push(Policy::new(node.clone(), pointer, context.kind, context.name.clone()));
            }
            // Versions that are not the default have no effect.
            Value::Object(fields) if !is_non_default_version(node) => {
                let context = context.enter_object(node);
                for (name, value) in fields {
                    let pointer = format!("{pointer}/{}", escape_pointer_token(name));
                    self.visit(value, &pointer, &context.enter_field(name), quoting_depth);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, &format!("{pointer}/{index}"), context, quoting_depth);
                }
            }
            Value::Text(text) if quoting_depth < MAX_QUOTING_DEPTH => {
                if let Some(embedded_json) = parse_embedded(text) {
                    self.visit(&embedded_json.with_line(node.line), pointer, context, quoting_depth + 1);
                }
            }
            _ => {}
        }
    }
}

fn is_policy(node: &Node) -> bool {
    let is_statement = |node: &Node| {
        node.get("Effect").is_some() || node.get("Action").is_some() && node.get("Resource").is_some()
    };
    match node.get("Statement") {
        Some(Node { value: Value::Array(items), .. }) => items.is_empty() || items.iter().any(is_statement),
        Some(statement) => is_statement(statement),
        None => {
            node.get("Effect").is_some() && (node.get("Action").is_some() || node.get("NotAction").is_some())
        }
    }
}

fn is_non_default_version(node: &Node) -> bool {
    let default_version_flag = node.get("IsDefaultVersion").map(|field| &field.value);
    node.get("Document").is_some()
        && node.get("VersionId").is_some()
        && default_version_flag == Some(&Value::Literal("false".into()))
}

/// Parses JSON that is embedded in a string, either directly or URL-encoded.
fn parse_embedded(text: &str) -> Option<Node> {
    let text = text.trim_start();
    if text.starts_with(['{', '"', '[']) {
        return Node::parse(text).ok();
    }
    let is_encoded = text.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("%7B"));
    is_encoded.then(|| Node::parse(&percent_decode_str(text).decode_utf8().ok()?).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: &str =
        r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}"#;

    fn pointers_and_kinds(text: &str) -> Vec<(String, PolicyKind)> {
        find_policies(text)
            .unwrap()
            .policies
            .into_iter()
            .map(|policy| (policy.pointer, policy.kind))
            .collect()
    }

    #[test]
    fn finds_nested_quoted_and_url_encoded_policies() {
        let quoted_policy = serde_json::to_string(POLICY).unwrap();
        let encoded_policy =
            percent_encoding::utf8_percent_encode(POLICY, percent_encoding::NON_ALPHANUMERIC);
        for (text, pointer, kind) in [
            (POLICY.to_owned(), "", PolicyKind::Managed),
            // As printed by `terraform output`, and by `terraform console` with `jsonencode`.
            (quoted_policy.clone(), "", PolicyKind::Managed),
            (serde_json::to_string(&quoted_policy).unwrap(), "", PolicyKind::Managed),
            (
                format!(
                    r#"{{"PolicyVersion":{{"Document":{POLICY},"VersionId":"v2","IsDefaultVersion":true}}}}"#
                ),
                "/PolicyVersion/Document",
                PolicyKind::Managed,
            ),
            (
                format!(r#"{{"PolicyVersion":{{"Document":"{encoded_policy}"}}}}"#),
                "/PolicyVersion/Document",
                PolicyKind::Managed,
            ),
            (
                format!(r#"{{"RoleName":"r","PolicyName":"p","PolicyDocument":{POLICY}}}"#),
                "/PolicyDocument",
                PolicyKind::Role,
            ),
            (
                format!(r#"{{"values":{{"name":"x","policy":{quoted_policy}}}}}"#),
                "/values/policy",
                PolicyKind::Managed,
            ),
        ] {
            assert_eq!(pointers_and_kinds(&text), [(pointer.to_owned(), kind)], "{text}");
        }
    }

    #[test]
    fn rejects_a_file_without_a_policy() {
        assert!(matches!(find_policies(r#"{"a": ["Statement"]}"#), Err(Error::NoPolicy)));
        assert!(find_policies("version: 1").is_err());
    }

    #[test]
    fn ignores_non_default_policy_versions() {
        let version_list = format!(
            r#"{{"PolicyVersionList":[{{"Document":{POLICY},"VersionId":"v1","IsDefaultVersion":false}},{{"Document":{POLICY},"VersionId":"v2","IsDefaultVersion":true}}]}}"#
        );
        assert_eq!(
            pointers_and_kinds(&version_list),
            [("/PolicyVersionList/1/Document".to_owned(), PolicyKind::Managed)]
        );
    }
}
