//! Searches a document for embedded policies.

use percent_encoding::percent_decode_str;

use crate::account::Account;
use crate::policy::{Policy, PolicyKind, ValidationError, escape_pointer_token};
use crate::terraform::{self, Terraform};
use crate::tree::{Error, Node, Value};
use crate::{cloudformation, template, yaml};

/// The maximum depth of JSON nested in JSON strings. Terraform state has two such levels.
const MAX_QUOTING_DEPTH: usize = 4;

/// The policies and identities found in one file.
#[derive(Debug)]
pub struct PolicyFile {
    /// All policies in file order.
    pub policies: Vec<Policy>,
    /// The places that hold a policy or statement whose content is not known, each with the reason.
    pub unreadable_policies: Vec<ValidationError>,
    /// The identities, if the file holds the authorization details of an account, or declares identities.
    pub account: Option<Account>,
    /// Whether the file is a Terraform plan or state.
    pub is_terraform: bool,
}

/// Finds every policy in a JSON or YAML text: a policy document, AWS CLI output, a Terraform state or plan, or
/// a `CloudFormation` template. Of a plan, only the planned values count.
///
/// # Errors
/// Fails if the text is neither JSON nor YAML, or contains no policy.
pub fn find_policies(text: &str) -> Result<PolicyFile, Error> {
    // Invalid JSON can be valid YAML, but AWS would not accept it.
    let is_json = text.trim_start().starts_with(['{', '[']);
    let tree = Node::parse(text).or_else(|error| if is_json { Err(error) } else { yaml::parse(text) })?;
    let mut finder = PolicyFinder::default();
    let terraform = Terraform::new(&tree);
    match terraform.as_ref().filter(|terraform| terraform.is_plan) {
        Some(plan) => finder.visit_plan(plan),
        None => finder.visit(&tree, "", &PolicyContext::default(), 0),
    }

    let PolicyFinder { policies, unreadable_policies } = finder;
    let account = match &terraform {
        Some(terraform) => terraform.account(&policies),
        None => Account::from_details(&tree, &policies).or_else(|| cloudformation::account(&tree, &policies)),
    };
    let has_attachments = account
        .iter()
        .flat_map(|account| &account.identities)
        .any(|identity| !identity.missing_policies.is_empty());
    if policies.is_empty() && unreadable_policies.is_empty() && !has_attachments {
        return Err(Error::NoPolicy);
    }

    Ok(PolicyFile { policies, unreadable_policies, account, is_terraform: terraform.is_some() })
}

#[derive(Default)]
struct PolicyFinder {
    policies: Vec<Policy>,
    unreadable_policies: Vec<ValidationError>,
}

/// The policy kind and name inferred from the JSON around a policy document.
#[derive(Clone, Default)]
struct PolicyContext {
    kind: Option<PolicyKind>,
    name: Option<String>,
    is_aws_managed: bool,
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

        // The type of a CloudFormation or Terraform resource.
        let kind = kind.or_else(|| match node.get_str("type").or(node.get_str("Type"))? {
            "aws_iam_role" | "aws_iam_role_policy" | "AWS::IAM::Role" | "AWS::IAM::Policy" => {
                Some(PolicyKind::Role)
            }
            "aws_iam_user_policy" | "AWS::IAM::User" => Some(PolicyKind::User),
            "aws_iam_group_policy" | "AWS::IAM::Group" => Some(PolicyKind::Group),
            "aws_vpc_endpoint"
            | "aws_vpc_endpoint_policy"
            | "aws_organizations_policy"
            | "AWS::EC2::VPCEndpoint"
            | "AWS::Organizations::Policy" => Some(PolicyKind::Guardrail),
            _ => None,
        });

        let is_aws_managed =
            self.is_aws_managed || node.get_str("Arn").is_some_and(|arn| arn.contains(":aws:policy/"));
        let name = ["PolicyName", "RoleName", "UserName", "GroupName", "name"];
        let name = name.iter().find_map(|name| node.get_str(name)).map(str::to_owned);
        Self { kind: kind.or(self.kind), name: name.or_else(|| self.name.clone()), is_aws_managed }
    }

    fn enter_field(&self, name: &str) -> Self {
        let kind = match name {
            "AssumeRolePolicyDocument" | "assume_role_policy" => Some(PolicyKind::Trust),
            "PolicyVersionList" | "PolicyVersion" => Some(PolicyKind::Managed),
            _ => self.kind,
        };
        Self { kind, ..self.clone() }
    }
}

impl PolicyFinder {
    fn report(&mut self, node: &Node, pointer: &str, reason: &str) {
        let pointer = pointer.to_owned();
        let message = reason.to_owned();
        self.unreadable_policies.push(ValidationError { pointer, line: node.line, message });
    }

    /// Reports the functions that stand for a policy or a statement.
    fn report_functions(&mut self, node: &Node, pointer: &str) {
        for (item, pointer) in template::possible_items(node, pointer) {
            if template::is_function(item) {
                self.report(item, &pointer, "a function of the template supplies it");
            }
        }
    }

    fn visit_plan(&mut self, plan: &Terraform) {
        for resource in &plan.resources {
            let context = PolicyContext::default().enter_object(resource.node);
            if resource.node.get_str("mode") != Some("data") {
                self.visit(resource.values, &resource.pointer, &context, 0);
            }
            for (attribute, source) in plan.unknown_policies(resource) {
                let pointer = format!("{}/{attribute}", resource.pointer);
                if let Some(document) = source.and_then(|source| terraform::policy_document(source.values)) {
                    self.visit(&document, &pointer, &context.enter_field(attribute), 0);
                } else {
                    self.report(resource.values, &pointer, "the policy is known only after the apply");
                }
            }
        }
    }

    fn visit(&mut self, node: &Node, pointer: &str, context: &PolicyContext, quoting_depth: usize) {
        match &node.value {
            Value::Object(_) if is_policy(node) => {
                let policy = Policy::new(node.clone(), pointer, context.kind, context.name.clone());
                self.policies.push(Policy { is_aws_managed: context.is_aws_managed, ..policy });
                if let Some(statements) = node.get("Statement") {
                    self.report_functions(statements, &format!("{pointer}/Statement"));
                }
            }
            // Versions that are not the default have no effect.
            Value::Object(fields) if !is_non_default_version(node) => {
                let context = context.enter_object(node);
                for (name, value) in fields {
                    let pointer = format!("{pointer}/{}", escape_pointer_token(name));
                    let found_count = self.policies.len() + self.unreadable_policies.len();
                    self.visit(value, &pointer, &context.enter_field(name), quoting_depth);
                    // If a field that should hold a policy has yielded nothing, a function may supply it.
                    let is_policy_field = name.ends_with("PolicyDocument") || name == "KeyPolicy";
                    if is_policy_field && found_count == self.policies.len() + self.unreadable_policies.len()
                    {
                        self.report_functions(value, &pointer);
                    }
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.visit(item, &format!("{pointer}/{index}"), context, quoting_depth);
                }
            }
            Value::Text(text) if quoting_depth < MAX_QUOTING_DEPTH => {
                let is_template = pointer.contains("/Fn::Sub");
                let text = if is_template { &template::mask_variables(text) } else { text };
                let nested_template =
                    || if pointer.ends_with("/TemplateBody") { yaml::parse(text).ok() } else { None };
                if let Some(embedded_json) = parse_embedded(text).or_else(nested_template) {
                    self.visit(&embedded_json.with_line(node.line), pointer, context, quoting_depth + 1);
                } else if text.trim_start().starts_with('{') && text.contains("\"Statement\"") {
                    self.report(node, pointer, "the policy in this string is not valid JSON");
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
        Some(Node { value: Value::Array(items), .. }) if items.is_empty() => true,
        Some(statements) => {
            let has_version = node.get_str("Version").is_some_and(|version| version.ends_with("-10-17"));
            has_version || template::possible_items(statements, "").iter().any(|(item, _)| is_statement(item))
        }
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
    if !is_encoded {
        return None;
    }
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    Node::parse(&decoded).ok()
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

    #[test]
    fn reports_the_policies_that_it_cannot_read() {
        let template = "
A: {PolicyDocument: !Ref Document}
B: {PolicyDocument: {Version: 2012-10-17, Statement: [!FindInMap [a, b, c]]}}
C: {Policy: !Sub '{\"Statement\": ${Statements}}'}
D: {PolicyDocument: !Ref AWS::NoValue}
";
        let unreadable_policies = find_policies(template).unwrap().unreadable_policies;
        let pointers: Vec<_> = unreadable_policies.iter().map(|place| &*place.pointer).collect();
        assert_eq!(pointers, ["/A/PolicyDocument", "/B/PolicyDocument/Statement/0", "/C/Policy/Fn::Sub"]);
    }
}
