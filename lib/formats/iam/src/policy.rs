//! One policy: its statements, and what of them AWS would refuse.

use std::collections::BTreeSet;

use crate::tree::{Node, Value};
use crate::{pattern, template};

/// What a policy is for; it decides how long it may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// It stands by itself, and is attached to whoever needs it.
    Managed,
    /// Written into a user.
    User,
    /// Written into a group.
    Group,
    /// Written into a role.
    Role,
    /// Who may take a role on.
    Trust,
    /// Who may use a bucket, a queue, a key.
    Resource,
}

/// A policy, and where it stands.
#[derive(Clone, Debug)]
pub struct Policy {
    /// Its place in the file, as a JSON pointer (RFC 6901).
    pub pointer: String,
    /// Its line.
    pub line: u32,
    /// What it is for.
    pub kind: Kind,
    /// What it is called; none if nothing says so.
    pub name: Option<String>,
    /// The document itself.
    pub document: Node,
    /// What it says.
    pub statements: Vec<Statement>,
    /// What AWS would refuse, or take for something else than is meant.
    pub faults: Vec<Fault>,
}

/// Something wrong with a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Its place.
    pub pointer: String,
    /// Its line.
    pub line: u32,
    /// What it is.
    pub what: String,
}

/// A statement.
#[derive(Clone, Debug)]
pub struct Statement {
    /// Its place.
    pub pointer: String,
    /// Its line.
    pub line: u32,
    /// Whether it allows; otherwise it denies.
    pub allow: bool,
    /// What may be done.
    pub actions: Terms,
    /// With what; all if it does not say.
    pub resources: Terms,
    /// By whom; none in a policy of who has it.
    pub principals: Option<Vec<Principal>>,
    /// When.
    pub conditions: Vec<Condition>,
}

/// Actions or resources.
#[derive(Clone, Debug, Default)]
pub struct Terms {
    /// All but these: `NotAction`, `NotResource`.
    pub but: bool,
    /// The patterns.
    pub terms: Vec<Term>,
    /// Their place.
    pub pointer: String,
    /// Their line.
    pub line: u32,
}

/// A pattern, and where it stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Term {
    /// The pattern.
    pub text: String,
    /// Its place.
    pub pointer: String,
    /// Its line.
    pub line: u32,
}

/// Somebody named in a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// `AWS`, `Service`, `Federated`, `CanonicalUser`; `AWS` for a lone `*`.
    pub of: String,
    /// Everybody but them: `NotPrincipal`.
    pub but: bool,
    /// Who.
    pub who: Term,
}

/// When a statement counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// How it compares, such as `StringEquals`.
    pub operator: String,
    /// What it compares, in lower case, such as `aws:sourcearn`.
    pub key: String,
    /// With what.
    pub values: Vec<String>,
}

impl Terms {
    /// Whether an action is among them, in any case.
    pub fn matches(&self, action: &str) -> bool {
        self.terms.iter().any(|term| pattern::matches_action(&term.text, action)) != self.but
    }

    /// Whether they are everything.
    pub fn is_all(&self) -> bool {
        if self.but { self.terms.is_empty() } else { self.terms.iter().any(|term| is_star(&term.text)) }
    }
}

/// `*`, and what means the same.
pub(crate) fn is_star(text: &str) -> bool {
    !text.is_empty() && text.split(':').all(|part| !part.is_empty() && part.bytes().all(|byte| byte == b'*'))
}

/// What a statement may have; `Version` and `Id` stand beside one that is the whole document.
const ELEMENTS: [&str; 11] = [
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

/// Reads one, and notes what is wrong with it on the way.
pub(crate) struct Reader {
    faults: Vec<Fault>,
    /// What IAM refuses, but buckets, queues and keys take.
    faults_in_iam: Vec<Fault>,
}

impl Policy {
    /// Makes one of a document. `kind` is what the place tells; otherwise the document does.
    pub(crate) fn new(document: Node, pointer: &str, kind: Option<Kind>, name: Option<String>) -> Self {
        let mut reader = Reader { faults: Vec::new(), faults_in_iam: Vec::new() };
        let statements = match document.get("Statement") {
            Some(found) => reader.statements(found, &format!("{pointer}/Statement")),
            None => vec![reader.statement(&document, pointer)],
        };
        reader.old_variables(&document, pointer);
        let kind = kind.unwrap_or_else(|| {
            let is_trust = |one: &Statement| {
                let mut terms = one.actions.terms.iter();
                one.principals.is_some()
                    && terms.all(|term| term.text.to_ascii_lowercase().starts_with("sts:"))
            };
            match &statements[..] {
                [] => Kind::Managed,
                all if all.iter().all(is_trust) => Kind::Trust,
                all if all.iter().any(|one| one.principals.is_some()) => Kind::Resource,
                _ => Kind::Managed,
            }
        });
        let mut faults = reader.faults;
        if kind != Kind::Resource {
            faults.extend(reader.faults_in_iam);
        }
        if !matches!(kind, Kind::Trust | Kind::Resource) {
            let named = statements.iter().filter(|one| one.principals.is_some());
            faults.extend(named.map(|one| Fault {
                pointer: one.pointer.clone(),
                line: one.line,
                what: "an identity policy must not have a Principal".to_owned(),
            }));
        }
        let (pointer, line) = (pointer.to_owned(), document.line);
        Self { pointer, line, kind, name, document, statements, faults }
    }

    /// Whether a part of it depends on a condition of its template.
    pub fn has_branches(&self) -> bool {
        template::has_branches(&self.document)
    }

    /// How long it is, as AWS counts: without blanks and line ends.
    pub fn characters(&self) -> usize {
        serde_json::Value::from(&self.document).to_string().chars().filter(|c| !c.is_whitespace()).count()
    }
}

impl Reader {
    fn fault(&mut self, node: &Node, pointer: &str, what: impl Into<String>) {
        self.faults.push(Fault { pointer: pointer.to_owned(), line: node.line, what: what.into() });
    }

    fn statements(&mut self, node: &Node, pointer: &str) -> Vec<Statement> {
        match &node.value {
            Value::Map(_) => vec![self.statement(node, pointer)],
            Value::List(items) if !items.is_empty() => {
                let mut names = BTreeSet::new();
                for (at, item) in items.iter().enumerate() {
                    if let Some(name) =
                        item.text_of("Sid").filter(|name| !name.is_empty() && !names.insert(*name))
                    {
                        let what = format!("two statements are called {name}");
                        self.fault(item, &format!("{pointer}/{at}/Sid"), what);
                    }
                }
                let all = template::members(node, pointer).into_iter();
                all.map(|(item, pointer)| self.statement(item, &pointer)).collect()
            }
            _ => {
                self.fault(node, pointer, "no statement");
                Vec::new()
            }
        }
    }

    fn statement(&mut self, node: &Node, pointer: &str) -> Statement {
        for (name, value) in node.fields().iter().filter(|(name, _)| !ELEMENTS.contains(&&**name)) {
            self.fault(value, &format!("{pointer}/{}", escaped(name)), format!("a statement has no {name}"));
        }
        let is_odd =
            |name: &&str| !name.contains("${") && name.contains(|c: char| !c.is_ascii_alphanumeric());
        if let Some(name) = node.text_of("Sid").filter(is_odd) {
            let what = format!("`{name}` is not a Sid: only letters and digits are allowed");
            self.faults_in_iam.push(Fault { pointer: format!("{pointer}/Sid"), line: node.line, what });
        }
        let effect = node.text_of("Effect");
        if !matches!(effect, Some("Allow" | "Deny")) && !node.get("Effect").is_some_and(template::is_function)
        {
            let found = effect.map_or_else(|| "none".to_owned(), |word| format!("`{word}`"));
            self.fault(node, pointer, format!("Effect must be Allow or Deny, not {found}"));
        }
        let principals = self.principals(node, pointer);
        let actions = self.terms(node, pointer, ["Action", "NotAction"], true);
        for term in &actions.terms {
            let is_whole = is_star(&term.text)
                || term
                    .text
                    .split_once(':')
                    .is_some_and(|(service, name)| !service.is_empty() && !name.is_empty());
            // Terraform and CloudFormation fill these in later.
            if !is_whole && !term.text.contains("${") {
                let what =
                    format!("`{}` is not an action: its service is missing, as in s3:GetObject", term.text);
                self.faults.push(Fault { pointer: term.pointer.clone(), line: term.line, what });
            } else if template::blanked(&term.text).matches(':').count() > 1 {
                let what = format!("`{}` is not an action: it has more than one colon", term.text);
                self.faults.push(Fault { pointer: term.pointer.clone(), line: term.line, what });
            }
        }
        let resources = self.terms(node, pointer, ["Resource", "NotResource"], principals.is_none());
        for term in &resources.terms {
            // What a template fills in may be all of it.
            if !term.text.starts_with("arn:") && !term.text.contains(['*', '$', '{']) {
                let what = format!("`{}` is not a resource: it must begin with arn:, or be `*`", term.text);
                self.faults.push(Fault { pointer: term.pointer.clone(), line: term.line, what });
            }
        }
        // What is neither is judged as if it allowed.
        let allow = !effect.is_some_and(|word| word.eq_ignore_ascii_case("deny"));
        let mut conditions = self.conditions(node, pointer);
        // What a template may allow counts as allowed; what it may deny does not count as denied.
        if !allow && (pointer.contains("/Fn::If/") || template::has_branches(node)) {
            conditions.push(Condition {
                operator: "Fn::If".to_owned(),
                key: String::new(),
                values: Vec::new(),
            });
        }
        Statement {
            pointer: pointer.to_owned(),
            line: node.line,
            allow,
            actions,
            resources,
            principals,
            conditions,
        }
    }

    /// A text or a list of texts, under one of two names.
    fn terms(&mut self, node: &Node, pointer: &str, names: [&str; 2], required: bool) -> Terms {
        let found = names.map(|name| node.get(name));
        let (name, value, but) = match found {
            [Some(value), None] => (names[0], value, false),
            [None, Some(value)] => (names[1], value, true),
            [None, None] => {
                if required {
                    self.fault(node, pointer, format!("neither {} nor {}", names[0], names[1]));
                }
                let (pointer, line) = (pointer.to_owned(), node.line);
                // A bucket's or a role's own policy speaks of that alone.
                return Terms { pointer, line, but: false, terms: Vec::new() };
            }
            [Some(value), Some(_)] => {
                self.fault(node, pointer, format!("{} and {} exclude each other", names[0], names[1]));
                (names[0], value, false)
            }
        };
        let pointer = format!("{pointer}/{name}");
        let terms = self.texts(value, &pointer);
        if matches!(&value.value, Value::List(items) if items.is_empty()) {
            self.fault(value, &pointer, format!("there is nothing in {name}"));
        }
        Terms { but, terms, pointer, line: value.line }
    }

    /// What `CloudFormation` fills in later stands for a name of some kind; all else but texts is refused.
    fn texts(&mut self, node: &Node, pointer: &str) -> Vec<Term> {
        let mut terms = Vec::new();
        for (item, pointer) in template::members(node, pointer) {
            let line = item.line;
            match item.text() {
                Some(text) => terms.push(Term { text: text.to_owned(), pointer, line }),
                None if template::is_function(item) => {
                    terms.push(Term { text: template::text(item), pointer, line });
                }
                None => self.fault(item, &pointer, "only texts are allowed here"),
            }
        }
        terms
    }

    fn principals(&mut self, node: &Node, pointer: &str) -> Option<Vec<Principal>> {
        let (name, value) =
            ["Principal", "NotPrincipal"].iter().find_map(|name| Some((*name, node.get(name)?)))?;
        let (but, pointer) = (name == "NotPrincipal", format!("{pointer}/{name}"));
        if let Value::Text(text) = &value.value {
            if text != "*" {
                self.fault(
                    value,
                    &pointer,
                    format!("`{text}` is not a principal: use {{\"AWS\": …}}, or `*`"),
                );
            }
            let who = Term { text: text.clone(), pointer, line: value.line };
            return Some(vec![Principal { of: "AWS".to_owned(), but, who }]);
        }
        let mut all = Vec::new();
        for (of, value) in value.fields() {
            let who = self.texts(value, &format!("{pointer}/{of}"));
            for term in who.iter().filter(|term| of == "AWS" && is_broken_arn(&term.text)) {
                let what = format!("`{}` is not a principal: expected arn:aws:iam::ACCOUNT:NAME", term.text);
                self.faults.push(Fault { pointer: term.pointer.clone(), line: term.line, what });
            }
            all.extend(who.into_iter().map(|who| Principal { of: of.clone(), but, who }));
        }
        Some(all)
    }

    fn conditions(&mut self, node: &Node, pointer: &str) -> Vec<Condition> {
        let Some(found) = node.get("Condition") else { return Vec::new() };
        let pointer = format!("{pointer}/Condition");
        let mut all = Vec::new();
        for (operator, keys) in found.fields() {
            if !is_operator(operator) {
                let pointer = format!("{pointer}/{}", escaped(operator));
                self.fault(keys, &pointer, format!("`{operator}` compares nothing"));
            }
            for (key, values) in keys.fields() {
                let values = match &values.value {
                    Value::List(items) => items.iter().collect(),
                    _ => vec![values],
                };
                let words = values.into_iter().map(|node| match &node.value {
                    Value::Text(text) | Value::Word(text) => text.clone(),
                    _ => "${}".to_owned(),
                });
                let (operator, key) = (operator.clone(), key.to_ascii_lowercase());
                all.push(Condition { operator, key, values: words.collect() });
            }
        }
        all
    }

    /// Before version 2012-10-17, `${aws:username}` was a text like any other.
    fn old_variables(&mut self, document: &Node, pointer: &str) {
        let version = document.text_of("Version");
        if let Some(word) = version.filter(|word| !matches!(*word, "2012-10-17" | "2008-10-17")) {
            self.fault(document, &format!("{pointer}/Version"), format!("no version `{word}`"));
        }
        if version != Some("2012-10-17") && document.get("Statement").is_some() && has_variable(document) {
            let what = "variables such as ${aws:username} only work with \"Version\": \"2012-10-17\"";
            self.fault(document, pointer, what);
        }
    }
}

/// Whether a principal begins as an ARN, and is none of an account, a role, a user or a session.
fn is_broken_arn(who: &str) -> bool {
    let who = template::blanked(who);
    let parts: Vec<_> = who.splitn(6, ':').collect();
    who.starts_with("arn:") && !matches!(parts[..], [_, _, "iam" | "sts", _, _, _])
}

fn has_variable(node: &Node) -> bool {
    match &node.value {
        Value::Text(text) => text.contains("${aws:"),
        Value::List(items) => items.iter().any(has_variable),
        Value::Map(fields) => fields.iter().any(|(_, node)| has_variable(node)),
        Value::Word(_) => false,
    }
}

/// <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements_condition_operators.html>
fn is_operator(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    let word =
        word.strip_prefix("forallvalues:").or_else(|| word.strip_prefix("foranyvalue:")).unwrap_or(&word);
    let word = word.strip_suffix("ifexists").unwrap_or(word);
    let compared = ["equals", "notequals", "lessthan", "lessthanequals", "greaterthan", "greaterthanequals"];
    let texts = ["equals", "notequals", "equalsignorecase", "notequalsignorecase", "like", "notlike"];
    let arns = ["equals", "notequals", "like", "notlike"];
    let of = |kind, ways: &[&str]| word.strip_prefix(kind).is_some_and(|way| ways.contains(&way));
    ["null", "bool", "binaryequals", "ipaddress", "notipaddress"].contains(&word)
        || of("string", &texts)
        || of("arn", &arns)
        || of("numeric", &compared)
        || of("date", &compared)
}

/// A name as part of a JSON pointer.
pub(crate) fn escaped(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(text: &str) -> Policy {
        Policy::new(Node::parse(text).unwrap(), "", None, None)
    }

    fn wrong(text: &str) -> Vec<String> {
        policy(text).faults.into_iter().map(|fault| format!("{} {}", fault.pointer, fault.what)).collect()
    }

    #[test]
    fn texts_and_lists_single_statements_and_several_are_read_alike() {
        let one = policy(r#"{"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}}"#);
        let many = policy(r#"{"Statement": [{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["*"]}]}"#);
        assert!(one.faults.is_empty() && many.faults.is_empty());
        for policy in [one, many] {
            assert!(policy.statements[0].actions.matches("s3:x") && policy.statements[0].resources.is_all());
            assert_eq!(policy.kind, Kind::Managed);
        }
    }

    #[test]
    fn what_aws_refuses_is_told_with_its_place() {
        let told = wrong(
            r#"{"Version": "2012-10-18", "Statement": [{"Effect": "allow", "Action": ["GetObject", 1], "Resources": "*"}]}"#,
        );
        for part in [
            "/Version no version",
            "/Statement/0/Resources a statement has no Resources",
            "/Statement/0 Effect must be",
            "/Statement/0/Action/0 `GetObject` is not an action",
            "/Statement/0/Action/1 only texts",
            "/Statement/0 neither Resource",
        ] {
            assert!(told.iter().any(|line| line.starts_with(part)), "{part}: {told:?}");
        }
    }

    #[test]
    fn statements_of_one_name_empty_lists_and_names_in_place_of_arns_are_refused() {
        let told = wrong(
            r#"{"Version": "2012-10-17", "Statement": [
                {"Sid": "a", "Effect": "Allow", "Action": "s3:ListBucket", "Resource": ["bucket", "arn:aws:s3:::b", "*", "${arn}"]},
                {"Sid": "a", "Effect": "Allow", "Action": [], "Resource": "*"}, {"Sid": "", "Effect": "Deny", "Action": "s3:*", "Resource": "*"}]}"#,
        );
        assert_eq!(told.len(), 3, "{told:?}");
        assert!(told[0].starts_with("/Statement/1/Sid two statements"));
        assert!(told[1].starts_with("/Statement/0/Resource/0 `bucket` is not a resource"));
        assert!(told[2].starts_with("/Statement/1/Action there is nothing"));
    }

    #[test]
    fn variables_without_the_version_that_knows_them_are_told() {
        let text = r#"{"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::x/${aws:username}"}}"#;
        assert!(wrong(text)[0].contains("2012-10-17"));
        assert!(wrong(&text.replacen('{', r#"{"Version": "2012-10-17", "#, 1)).is_empty());
    }

    #[test]
    fn a_policy_says_itself_what_it_is_for() {
        let trust = r#"{"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ec2.amazonaws.com"}}}"#;
        assert_eq!(policy(trust).kind, Kind::Trust);
        assert_eq!(policy(&trust.replace("sts:AssumeRole", "sqs:SendMessage")).kind, Kind::Resource);
        assert!(wrong(trust).is_empty());
    }

    #[test]
    fn operators_are_known_with_their_prefixes_and_endings() {
        for word in [
            "StringEquals",
            "ForAnyValue:StringLike",
            "NumericLessThanEqualsIfExists",
            "Bool",
            "DateGreaterThan",
        ] {
            assert!(is_operator(word), "{word}");
        }
        assert!(!is_operator("StringEqual") && !is_operator("NumericLike"));
    }

    // aws-cloudformation/cfn-lint#249, #948, #4022
    #[test]
    fn both_branches_of_a_template_are_read() {
        let found = policy(
            r#"{"Statement": [
                {"Effect": {"Ref": "E"}, "Action": [{"Fn::If": ["C", "iam:*", {"Ref": "AWS::NoValue"}]}],
                 "Resource": {"Fn::Sub": "arn:${AWS::Partition}:iam::${Id}:user/${!name}"}},
                {"Fn::If": ["C", {"Effect": "Deny", "Action": "*", "Resource": "*"}, {"Ref": "AWS::NoValue"}]}]}"#,
        );
        assert!(found.faults.is_empty() && found.has_branches(), "{:?}", found.faults);
        let (allows, denies) = (&found.statements[0], &found.statements[1]);
        assert!(allows.allow && allows.actions.matches("iam:PassRole"));
        assert_eq!(allows.resources.terms[0].text, "arn:${}:iam::${}:user/${name}");
        assert_eq!(denies.pointer, "/Statement/1/Fn::If/1");
        assert!(!denies.allow && !denies.conditions.is_empty());
    }

    // aws-cloudformation/cfn-lint#708, #935, #2412
    #[test]
    fn odd_sids_second_colons_and_broken_principals_are_refused() {
        let own = r#"{"Sid": "read all", "Effect": "Allow", "Action": "s3:s3:GetObject", "Resource": "*"}"#;
        let told = wrong(own);
        assert!(told.len() == 2 && told[0].contains("colon") && told[1].starts_with("/Sid"), "{told:?}");
        let bucket = |who: &str| {
            let principal = format!(r#""Principal": {{"AWS": "{who}"}}, "Effect""#);
            wrong(&own.replace("s3:s3:", "s3:").replace(r#""Effect""#, &principal)).len()
        };
        let good = ["arn:aws:iam::1:root", "arn:aws:sts::${AWS::AccountId}:assumed-role/a/b", "111111111111"];
        assert_eq!(good.map(bucket), [0; 3]);
        assert_eq!(["arn:aws:iam::1/role/a", "arn:aws::iam::1:root"].map(bucket), [1; 2]);
    }
}
