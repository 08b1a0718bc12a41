//! Parses the statements of a policy and collects the errors for which AWS would reject it.

use std::collections::BTreeSet;

use crate::tree::{Node, Value};
use crate::{pattern, template};

/// The type of a policy, which determines its size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PolicyKind {
    /// A managed policy, which is standalone and can be attached to any identity.
    Managed,
    /// An inline policy of a user.
    User,
    /// An inline policy of a group.
    Group,
    /// An inline policy of a role.
    Role,
    /// A trust policy, which specifies the principals that may assume a role.
    Trust,
    /// A resource-based policy, such as that of a bucket, queue or key.
    Resource,
    /// A policy that only limits what others grant: that of a VPC endpoint or of an organization.
    Guardrail,
}

/// A parsed policy and its location in the file.
#[derive(Clone, Debug)]
pub struct Policy {
    /// The location in the file, as a JSON pointer (RFC 6901).
    pub pointer: String,
    /// The 1-based line number.
    pub line: u32,
    /// Whether this is a managed, inline, trust or resource-based policy.
    pub kind: PolicyKind,
    /// The name, if the surrounding JSON provides one.
    pub name: Option<String>,
    /// Whether the surrounding JSON shows that AWS manages the policy. Size quotas do not apply to those.
    pub is_aws_managed: bool,
    /// The JSON of the policy document.
    pub document: Node,
    /// The policy's `Allow` and `Deny` statements, in document order.
    pub statements: Vec<Statement>,
    /// The errors that AWS would reject, or that would make it misinterpret the policy.
    pub errors: Vec<ValidationError>,
}

/// An error in a policy document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidationError {
    /// The JSON pointer of the invalid element.
    pub pointer: String,
    /// The 1-based line number.
    pub line: u32,
    /// The description of the error.
    pub message: String,
}

/// A policy statement.
#[derive(Clone, Debug)]
pub struct Statement {
    /// The JSON pointer of the statement.
    pub pointer: String,
    /// The 1-based line number.
    pub line: u32,
    /// Whether the effect is `Allow` rather than `Deny`.
    pub is_allow: bool,
    /// The `Action` or `NotAction` element.
    pub actions: PatternList,
    /// The `Resource` or `NotResource` element. It has no patterns if the statement omits it.
    pub resources: PatternList,
    /// The `Principal` or `NotPrincipal` element. `None` in an identity-based policy.
    pub principals: Option<Vec<Principal>>,
    /// The entries of the `Condition` element.
    pub conditions: Vec<Condition>,
}

/// The patterns of an action or resource element.
#[derive(Clone, Debug, Default)]
pub struct PatternList {
    /// Whether the element is `NotAction` or `NotResource`, which matches everything except the patterns.
    pub is_negated: bool,
    /// The action or resource patterns, which may contain the wildcards `*` and `?`.
    pub patterns: Vec<Pattern>,
    /// The JSON pointer of the element.
    pub pointer: String,
    /// The 1-based line number.
    pub line: u32,
}

/// An action, resource or principal pattern and its location in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    /// The pattern as written in the policy, such as `s3:Get*`.
    pub text: String,
    /// The JSON pointer of the pattern.
    pub pointer: String,
    /// The 1-based line number.
    pub line: u32,
}

/// An entry of a `Principal` or `NotPrincipal` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The principal type: `AWS`, `Service`, `Federated` or `CanonicalUser`. A bare `*` has type `AWS`.
    pub kind: String,
    /// Whether the element is `NotPrincipal`, which matches all other principals.
    pub is_negated: bool,
    /// The ARN, account ID, service name or `*`.
    pub identifier: Pattern,
}

/// A condition that must hold for a statement to apply.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Condition {
    /// The condition operator, such as `StringEquals`.
    pub operator: String,
    /// The condition key in lowercase, such as `aws:sourcearn`.
    pub key: String,
    /// The values that the key is compared with.
    pub values: Vec<String>,
}

impl PatternList {
    /// Whether the element matches `action`, ignoring case.
    pub fn matches(&self, action: &str) -> bool {
        self.patterns.iter().any(|term| pattern::matches_action(&term.text, action)) != self.is_negated
    }

    /// Whether the element matches everything.
    pub fn matches_all(&self) -> bool {
        if self.is_negated {
            self.patterns.is_empty()
        } else {
            self.patterns.iter().any(|term| is_full_wildcard(&term.text))
        }
    }
}

/// Whether a pattern is `*` or an equivalent, such as `*:*`.
pub(crate) fn is_full_wildcard(text: &str) -> bool {
    !text.is_empty() && text.split(':').all(|part| !part.is_empty() && part.bytes().all(|byte| byte == b'*'))
}

/// The valid elements of a statement. `Version` and `Id` are included because a bare statement can be the
/// entire document.
const STATEMENT_ELEMENTS: [&str; 11] = [
    "Sid",
    "Effect",
    "Action",
    "NotAction",
    "Resource",
    "NotResource",
    "Principal",
    "NotPrincipal",
    "Condition",
    "Version",
    "Id",
];

/// Parses a policy and collects validation errors.
pub(crate) struct PolicyParser {
    errors: Vec<ValidationError>,
    /// Errors that IAM rejects but that resource-based policies accept.
    iam_only_errors: Vec<ValidationError>,
}

impl Policy {
    /// Parses a policy document. If `kind` is `None`, it is inferred from the statements.
    pub(crate) fn new(
        mut document: Node,
        pointer: &str,
        kind: Option<PolicyKind>,
        name: Option<String>,
    ) -> Self {
        let mut parser = PolicyParser { errors: Vec::new(), iam_only_errors: Vec::new() };
        parser.remove_duplicate_keys(&mut document, pointer);
        let statements = match document.get("Statement") {
            Some(node) => parser.parse_statements(node, &format!("{pointer}/Statement")),
            None => vec![parser.parse_statement(&document, pointer)],
        };
        parser.check_version(&document, pointer);

        let kind = kind.unwrap_or_else(|| {
            let is_trust = |statement: &Statement| {
                let mut actions = statement.actions.patterns.iter();
                statement.principals.is_some()
                    && actions.all(|term| term.text.to_ascii_lowercase().starts_with("sts:"))
            };
            match &statements[..] {
                [] => PolicyKind::Managed,
                non_empty if non_empty.iter().all(is_trust) => PolicyKind::Trust,
                non_empty if non_empty.iter().any(|statement| statement.principals.is_some()) => {
                    PolicyKind::Resource
                }
                _ => PolicyKind::Managed,
            }
        });

        let mut errors = parser.errors;
        if !matches!(kind, PolicyKind::Resource | PolicyKind::Guardrail) {
            errors.extend(parser.iam_only_errors);
        }

        if !matches!(kind, PolicyKind::Trust | PolicyKind::Resource | PolicyKind::Guardrail) {
            let statements_with_principals =
                statements.iter().filter(|statement| statement.principals.is_some());
            errors.extend(statements_with_principals.map(|statement| ValidationError {
                pointer: statement.pointer.clone(),
                line: statement.line,
                message: "an identity policy must not have a Principal".to_owned(),
            }));
        }

        let pointer = pointer.to_owned();
        let line = document.line;
        Self { pointer, line, kind, name, is_aws_managed: false, document, statements, errors }
    }

    /// Whether the policy is identity-based, as opposed to a trust policy, resource policy or guardrail.
    pub fn is_identity_based(&self) -> bool {
        !matches!(self.kind, PolicyKind::Trust | PolicyKind::Resource | PolicyKind::Guardrail)
    }

    /// Whether any part of the policy depends on a `CloudFormation` condition (`Fn::If`).
    pub fn has_branches(&self) -> bool {
        template::has_branches(&self.document)
    }

    /// Returns the size as AWS counts it: in characters, excluding whitespace. Of a template's functions, only
    /// the known text counts.
    pub fn character_count(&self) -> usize {
        template::known_json(&self.document).to_string().chars().filter(|c| !c.is_whitespace()).count()
    }
}

impl PolicyParser {
    fn add_error(&mut self, node: &Node, pointer: &str, message: impl Into<String>) {
        self.errors.push(ValidationError {
            pointer: pointer.to_owned(),
            line: node.line,
            message: message.into(),
        });
    }

    /// Reports each key that occurs twice in an object, and keeps only its last value.
    fn remove_duplicate_keys(&mut self, node: &mut Node, pointer: &str) {
        match &mut node.value {
            Value::Object(fields) => {
                let mut names = BTreeSet::new();
                fields.reverse();
                fields.retain_mut(|(name, value)| {
                    // `${}` stands for a key that is not known yet, so two of them need not be equal.
                    let is_last = names.insert(name.clone()) || name == "${}";
                    if is_last && value.as_str().is_some() {
                        return true;
                    }

                    let pointer = format!("{pointer}/{}", escape_pointer_token(name));
                    if is_last {
                        self.remove_duplicate_keys(value, &pointer);
                    } else {
                        self.add_error(
                            value,
                            &pointer,
                            format!("{name} occurs twice: only the last one counts"),
                        );
                    }

                    is_last
                });
                fields.reverse();
            }
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate().filter(|(_, item)| item.as_str().is_none())
                {
                    self.remove_duplicate_keys(item, &format!("{pointer}/{index}"));
                }
            }
            Value::Text(_) | Value::Literal(_) => {}
        }
    }

    fn parse_statements(&mut self, node: &Node, pointer: &str) -> Vec<Statement> {
        match &node.value {
            Value::Object(_) if !template::is_function(node) => vec![self.parse_statement(node, pointer)],
            _ if !node.items().is_empty() || template::is_function(node) => {
                let mut sids = BTreeSet::new();
                for (index, item) in node.items().iter().enumerate() {
                    if let Some(name) =
                        item.get_str("Sid").filter(|name| !name.is_empty() && !sids.insert(*name))
                    {
                        let message = format!("two statements are called {name}");
                        self.add_error(item, &format!("{pointer}/{index}/Sid"), message);
                    }
                }

                let statement_nodes = template::possible_items(node, pointer).into_iter();
                // The finder reports a statement that another function supplies.
                let statement_nodes = statement_nodes.filter(|(item, _)| !template::is_function(item));
                statement_nodes.map(|(item, pointer)| self.parse_statement(item, &pointer)).collect()
            }
            _ => {
                self.add_error(node, pointer, "no statement");
                Vec::new()
            }
        }
    }

    fn parse_statement(&mut self, node: &Node, pointer: &str) -> Statement {
        for (name, value) in node.fields().iter().filter(|(name, _)| !STATEMENT_ELEMENTS.contains(&&**name)) {
            self.add_error(
                value,
                &format!("{pointer}/{}", escape_pointer_token(name)),
                format!("a statement has no {name}"),
            );
        }

        let is_invalid_sid =
            |name: &&str| !name.contains("${") && name.contains(|c: char| !c.is_ascii_alphanumeric());
        if let Some(name) = node.get_str("Sid").filter(is_invalid_sid) {
            let message = format!("`{name}` is not a Sid: only letters and digits are allowed");
            self.iam_only_errors.push(ValidationError {
                pointer: format!("{pointer}/Sid"),
                line: node.line,
                message,
            });
        }

        let effect = node.get_str("Effect");
        if !matches!(effect, Some("Allow" | "Deny")) && !node.get("Effect").is_some_and(template::is_function)
        {
            let actual_effect = effect.map_or_else(|| "none".to_owned(), |effect| format!("`{effect}`"));
            self.add_error(node, pointer, format!("Effect must be Allow or Deny, not {actual_effect}"));
        }

        let principals = self.parse_principals(node, pointer);
        let actions = self.parse_pattern_list(node, pointer, ["Action", "NotAction"], true);
        for action in &actions.patterns {
            let has_service_and_name = is_full_wildcard(&action.text)
                || action
                    .text
                    .split_once(':')
                    .is_some_and(|(service, name)| !service.is_empty() && !name.is_empty());

            // Terraform and CloudFormation substitute `${…}` at deployment.
            if !has_service_and_name && !action.text.contains("${") {
                let message =
                    format!("`{}` is not an action: its service is missing, as in s3:GetObject", action.text);
                self.errors.push(ValidationError {
                    pointer: action.pointer.clone(),
                    line: action.line,
                    message,
                });
            } else if template::mask_variables(&action.text).matches(':').count() > 1 {
                let message = format!("`{}` is not an action: it has more than one colon", action.text);
                self.errors.push(ValidationError {
                    pointer: action.pointer.clone(),
                    line: action.line,
                    message,
                });
            }
        }

        let resources =
            self.parse_pattern_list(node, pointer, ["Resource", "NotResource"], principals.is_none());
        for resource in &resources.patterns {
            // A template variable may expand to the entire ARN.
            if !resource.text.starts_with("arn:") && !resource.text.contains(['*', '$', '{']) {
                let message =
                    format!("`{}` is not a resource: it must begin with arn:, or be `*`", resource.text);
                self.errors.push(ValidationError {
                    pointer: resource.pointer.clone(),
                    line: resource.line,
                    message,
                });
            }
        }

        // Treat an invalid effect as Allow, which is the cautious assumption.
        let is_allow = !effect.is_some_and(|effect| effect.eq_ignore_ascii_case("deny"));
        let mut conditions = self.parse_conditions(node, pointer);

        // Mark a Deny under `Fn::If` as conditional, so that it is not relied on. A conditional Allow still
        // counts as allowed.
        if !is_allow && (pointer.contains("/Fn::If/") || template::has_branches(node)) {
            conditions.push(Condition {
                operator: "Fn::If".to_owned(),
                key: String::new(),
                values: Vec::new(),
            });
        }

        Statement {
            pointer: pointer.to_owned(),
            line: node.line,
            is_allow,
            actions,
            resources,
            principals,
            conditions,
        }
    }

    /// Parses a string or a list of strings under one of two element names, such as `Action` and `NotAction`.
    fn parse_pattern_list(
        &mut self,
        node: &Node,
        pointer: &str,
        names: [&str; 2],
        is_required: bool,
    ) -> PatternList {
        let elements = names.map(|name| node.get(name));
        let (name, value, is_negated) = match elements {
            [Some(value), None] => (names[0], value, false),
            [None, Some(value)] => (names[1], value, true),
            [None, None] => {
                if is_required {
                    self.add_error(node, pointer, format!("neither {} nor {}", names[0], names[1]));
                }
                let pointer = pointer.to_owned();
                let line = node.line;
                // A resource-based or trust policy applies implicitly to its own resource.
                return PatternList { pointer, line, is_negated: false, patterns: Vec::new() };
            }
            [Some(value), Some(_)] => {
                self.add_error(node, pointer, format!("{} and {} exclude each other", names[0], names[1]));
                (names[0], value, false)
            }
        };

        let pointer = format!("{pointer}/{name}");
        let patterns = self.parse_patterns(value, &pointer);
        if matches!(&value.value, Value::Array(items) if items.is_empty()) {
            self.add_error(value, &pointer, format!("there is nothing in {name}"));
        }
        PatternList { is_negated, patterns, pointer, line: value.line }
    }

    /// Parses a list of strings. A `CloudFormation` function becomes a placeholder pattern, and any other
    /// non-string is an error.
    fn parse_patterns(&mut self, node: &Node, pointer: &str) -> Vec<Pattern> {
        let mut patterns = Vec::new();
        for (item, pointer) in template::possible_items(node, pointer) {
            let line = item.line;
            match item.as_str() {
                Some(text) => patterns.push(Pattern { text: text.to_owned(), pointer, line }),
                None if template::is_function(item) => {
                    patterns.push(Pattern { text: template::placeholder_text(item), pointer, line });
                }
                None => self.add_error(item, &pointer, "only texts are allowed here"),
            }
        }

        patterns
    }

    fn parse_principals(&mut self, node: &Node, pointer: &str) -> Option<Vec<Principal>> {
        let (name, value) =
            ["Principal", "NotPrincipal"].iter().find_map(|name| Some((*name, node.get(name)?)))?;
        let is_negated = name == "NotPrincipal";
        let pointer = format!("{pointer}/{name}");
        let branches = template::branches(value, &pointer).into_iter();
        Some(branches.flat_map(|(value, pointer)| self.parse_principal(value, pointer, is_negated)).collect())
    }

    fn parse_principal(&mut self, value: &Node, pointer: String, is_negated: bool) -> Vec<Principal> {
        if let Value::Text(text) = &value.value {
            if text != "*" {
                self.add_error(
                    value,
                    &pointer,
                    format!("`{text}` is not a principal: use {{\"AWS\": …}}, or `*`"),
                );
            }
            let identifier = Pattern { text: text.clone(), pointer, line: value.line };
            return vec![Principal { kind: "AWS".to_owned(), is_negated, identifier }];
        }

        let mut principals = Vec::new();
        for (kind, value) in value.fields() {
            let identifiers = self.parse_patterns(value, &format!("{pointer}/{kind}"));
            for identifier in identifiers
                .iter()
                .filter(|identifier| kind == "AWS" && is_malformed_principal_arn(&identifier.text))
            {
                let message =
                    format!("`{}` is not a principal: expected arn:aws:iam::ACCOUNT:NAME", identifier.text);
                self.errors.push(ValidationError {
                    pointer: identifier.pointer.clone(),
                    line: identifier.line,
                    message,
                });
            }

            principals.extend(identifiers.into_iter().map(|identifier| Principal {
                kind: kind.clone(),
                is_negated,
                identifier,
            }));
        }

        principals
    }

    /// Parses the conditions. Of those under `Fn::If`, keeps the ones that every branch has.
    fn parse_conditions(&mut self, node: &Node, pointer: &str) -> Vec<Condition> {
        let Some(element) = node.get("Condition") else { return Vec::new() };
        let pointer = format!("{pointer}/Condition");
        template::common_conditions(element, &mut |element| {
            let mut conditions = Vec::new();
            for (operator, keys) in element.fields().iter().filter(|_| !template::is_function(element)) {
                if !is_operator(operator) {
                    let pointer = format!("{pointer}/{}", escape_pointer_token(operator));
                    self.add_error(keys, &pointer, format!("`{operator}` compares nothing"));
                }
                conditions
                    .extend(template::common_conditions(keys, &mut |keys| parse_comparisons(operator, keys)));
            }
            conditions
        })
    }

    /// Validates `Version`, and reports policy variables such as `${aws:username}`, which are literal text
    /// before version 2012-10-17.
    fn check_version(&mut self, document: &Node, pointer: &str) {
        let version = document.get_str("Version");
        if let Some(version) = version.filter(|version| !matches!(*version, "2012-10-17" | "2008-10-17")) {
            self.add_error(document, &format!("{pointer}/Version"), format!("no version `{version}`"));
        }
        if version != Some("2012-10-17") && document.get("Statement").is_some() && has_variable(document) {
            let message = "variables such as ${aws:username} only work with \"Version\": \"2012-10-17\"";
            self.add_error(document, pointer, message);
        }
    }
}

/// Parses the keys and values of one operator. Keys that a function supplies become one key, `${}`.
fn parse_comparisons(operator: &str, keys: &Node) -> Vec<Condition> {
    let condition = |key: &str, values| Condition {
        operator: operator.to_owned(),
        key: key.to_ascii_lowercase(),
        values,
    };
    if template::is_function(keys) {
        return vec![condition("${}", vec!["${}".to_owned()])];
    }

    let value_text = |(node, _): (&Node, String)| match &node.value {
        Value::Text(text) | Value::Literal(text) => text.clone(),
        _ => template::placeholder_text(node),
    };
    let values = |node| template::possible_items(node, "").into_iter().map(value_text).collect();
    keys.fields().iter().map(|(key, node)| condition(key, values(node))).collect()
}

/// Whether a principal starts like an ARN but is not a well-formed IAM or STS ARN.
fn is_malformed_principal_arn(principal: &str) -> bool {
    let principal = template::mask_variables(principal);
    let arn_parts: Vec<_> = principal.splitn(6, ':').collect();
    principal.starts_with("arn:") && !matches!(arn_parts[..], [_, _, "iam" | "sts", _, _, _])
}

fn has_variable(node: &Node) -> bool {
    match &node.value {
        Value::Text(text) => text.contains("${aws:"),
        Value::Array(items) => items.iter().any(has_variable),
        Value::Object(fields) => fields.iter().any(|(_, node)| has_variable(node)),
        Value::Literal(_) => false,
    }
}

/// Whether a name is a valid condition operator. See
/// <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html>.
fn is_operator(operator: &str) -> bool {
    let operator = operator.to_ascii_lowercase();
    let operator = operator
        .strip_prefix("forallvalues:")
        .or_else(|| operator.strip_prefix("foranyvalue:"))
        .unwrap_or(&operator);
    let operator = operator.trim_suffix("ifexists");
    let ordered_comparisons =
        ["equals", "notequals", "lessthan", "lessthanequals", "greaterthan", "greaterthanequals"];

    let string_comparisons =
        ["equals", "notequals", "equalsignorecase", "notequalsignorecase", "like", "notlike"];
    let arn_comparisons = ["equals", "notequals", "like", "notlike"];
    let is_in_family = |kind, comparisons: &[&str]| {
        operator.strip_prefix(kind).is_some_and(|suffix| comparisons.contains(&suffix))
    };
    ["null", "bool", "binaryequals", "ipaddress", "notipaddress"].contains(&operator)
        || is_in_family("string", &string_comparisons)
        || is_in_family("arn", &arn_comparisons)
        || is_in_family("numeric", &ordered_comparisons)
        || is_in_family("date", &ordered_comparisons)
}

/// Escapes a field name for use in a JSON pointer.
pub(crate) fn escape_pointer_token(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(text: &str) -> Policy {
        Policy::new(Node::parse(text).unwrap(), "", None, None)
    }

    fn validation_errors(text: &str) -> Vec<String> {
        policy(text).errors.into_iter().map(|error| format!("{} {}", error.pointer, error.message)).collect()
    }

    #[test]
    fn single_values_and_lists_are_equivalent() {
        let single_value_policy =
            policy(r#"{"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}}"#);
        let list_policy =
            policy(r#"{"Statement": [{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["*"]}]}"#);
        assert!(single_value_policy.errors.is_empty() && list_policy.errors.is_empty());

        for policy in [single_value_policy, list_policy] {
            assert!(
                policy.statements[0].actions.matches("s3:x") && policy.statements[0].resources.matches_all()
            );
            assert_eq!(policy.kind, PolicyKind::Managed);
        }
    }

    #[test]
    fn reports_validation_errors_with_pointers() {
        let errors = validation_errors(
            r#"{"Version": "2012-10-18", "Statement": [{"Effect": "allow", "Action": ["GetObject", 1], "Resources": "*"}]}"#,
        );

        for prefix in [
            "/Version no version",
            "/Statement/0/Resources a statement has no Resources",
            "/Statement/0 Effect must be",
            "/Statement/0/Action/0 `GetObject` is not an action",
            "/Statement/0/Action/1 only texts",
            "/Statement/0 neither Resource",
        ] {
            assert!(errors.iter().any(|line| line.starts_with(prefix)), "{prefix}: {errors:?}");
        }
    }

    #[test]
    fn rejects_duplicate_sids_empty_lists_and_non_arn_resources() {
        let errors = validation_errors(
            r#"{"Version": "2012-10-17", "Statement": [
                {"Sid": "a", "Effect": "Allow", "Action": "s3:ListBucket", "Resource": ["bucket", "arn:aws:s3:::b", "*", "${arn}"]},
                {"Sid": "a", "Effect": "Allow", "Action": [], "Resource": "*"}, {"Sid": "", "Effect": "Deny", "Action": "s3:*", "Resource": "*"}]}"#,
        );
        assert_eq!(errors.len(), 3, "{errors:?}");
        assert!(errors[0].starts_with("/Statement/1/Sid two statements"));
        assert!(errors[1].starts_with("/Statement/0/Resource/0 `bucket` is not a resource"));
        assert!(errors[2].starts_with("/Statement/1/Action there is nothing"));
    }

    #[test]
    fn reports_variables_without_version_2012_10_17() {
        let policy_json = r#"{"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::x/${aws:username}"}}"#;
        assert!(validation_errors(policy_json)[0].contains("2012-10-17"));
        assert!(validation_errors(&policy_json.replacen('{', r#"{"Version": "2012-10-17", "#, 1)).is_empty());
    }

    #[test]
    fn infers_the_policy_kind_from_its_statements() {
        let trust_policy_json = r#"{"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ec2.amazonaws.com"}}}"#;
        assert_eq!(policy(trust_policy_json).kind, PolicyKind::Trust);
        assert_eq!(
            policy(&trust_policy_json.replace("sts:AssumeRole", "sqs:SendMessage")).kind,
            PolicyKind::Resource
        );
        assert!(validation_errors(trust_policy_json).is_empty());
    }

    #[test]
    fn recognizes_operators_with_prefixes_and_suffixes() {
        for operator in [
            "StringEquals",
            "ForAnyValue:StringLike",
            "NumericLessThanEqualsIfExists",
            "Bool",
            "DateGreaterThan",
        ] {
            assert!(is_operator(operator), "{operator}");
        }
        assert!(!is_operator("StringEqual") && !is_operator("NumericLike"));
    }

    // aws-cloudformation/cfn-lint#249, #948, #4022
    #[test]
    fn both_branches_of_a_template_are_read() {
        let template_policy = policy(
            r#"{"Statement": [
                {"Effect": {"Ref": "E"}, "Action": [{"Fn::If": ["C", "iam:*", {"Ref": "AWS::NoValue"}]}],
                 "Resource": {"Fn::Sub": "arn:${AWS::Partition}:iam::${Id}:user/${!name}"}},
                {"Fn::If": ["C", {"Effect": "Deny", "Action": "*", "Resource": "*"}, {"Ref": "AWS::NoValue"}]}]}"#,
        );
        assert!(
            template_policy.errors.is_empty() && template_policy.has_branches(),
            "{:?}",
            template_policy.errors
        );

        let allow_statement = &template_policy.statements[0];
        let deny_statement = &template_policy.statements[1];
        assert!(allow_statement.is_allow && allow_statement.actions.matches("iam:PassRole"));
        assert_eq!(allow_statement.resources.patterns[0].text, "arn:${}:iam::${}:user/${name}");
        assert_eq!(deny_statement.pointer, "/Statement/1/Fn::If/1");
        assert!(!deny_statement.is_allow && !deny_statement.conditions.is_empty());
    }

    // aws-cloudformation/cfn-lint#708, #935, #2412
    #[test]
    fn rejects_invalid_sids_extra_colons_and_malformed_principals() {
        let statement =
            r#"{"Sid": "read all", "Effect": "Allow", "Action": "s3:s3:GetObject", "Resource": "*"}"#;
        let errors = validation_errors(statement);
        assert!(
            errors.len() == 2 && errors[0].contains("colon") && errors[1].starts_with("/Sid"),
            "{errors:?}"
        );

        let error_count = |arn: &str| {
            let principal = format!(r#""Principal": {{"AWS": "{arn}"}}, "Effect""#);
            validation_errors(&statement.replace("s3:s3:", "s3:").replace(r#""Effect""#, &principal)).len()
        };
        let valid_principals =
            ["arn:aws:iam::1:root", "arn:aws:sts::${AWS::AccountId}:assumed-role/a/b", "111111111111"];
        assert_eq!(valid_principals.map(error_count), [0; 3]);
        assert_eq!(["arn:aws:iam::1/role/a", "arn:aws::iam::1:root"].map(error_count), [1; 2]);
    }

    #[test]
    fn a_key_that_occurs_twice_is_an_error_and_the_last_one_counts() {
        let text = r#"{"Effect": "Allow", "Action": "s3:*", "Resource": "*", "Condition": {
            "StringEquals": {"aws:PrincipalOrgID": "o-1"}, "StringEquals": {"s3:prefix": "a"}}}"#;
        assert!(validation_errors(text)[0].starts_with("/Condition/StringEquals StringEquals occurs twice"));
        let conditions = policy(text).statements.remove(0).conditions;
        assert_eq!(conditions.iter().map(|condition| &*condition.key).collect::<Vec<_>>(), ["s3:prefix"]);
    }

    #[test]
    fn only_a_condition_in_both_branches_counts() {
        let values = |otherwise: &str| {
            let condition = format!(r#"{{"Fn::If": ["C", {{"StringEquals": {{"k": "a"}}}}, {otherwise}]}}"#);
            let parsed = policy(&format!(
                r#"{{"Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {condition}}}"#
            ));
            assert_eq!(parsed.errors, []);
            parsed.statements[0]
                .conditions
                .iter()
                .flat_map(|condition| condition.values.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(values(r#"{"StringEquals": {"k": "b"}}"#), ["a", "b"]);
        assert_eq!(values(r#"{"Ref": "AWS::NoValue"}"#), [""; 0]);
    }
}
