//! The rule types, and the parser of built-in and user rule documents.

use std::collections::BTreeSet;

use base_image_records::{AcceptedValues, SettingSyntax};
use hardening::Scale;
use records::Severity;
use yaml::{Field, MappingReader, Problem, Problems};

/// The YAML document of the built-in rules.
pub(crate) const BUILTIN_RULES: &str = include_str!("rules.yaml");

/// The role of the audited system, which selects the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Profile {
    /// Any machine with user logins.
    Minimal,
    /// A machine that runs a kubelet.
    KubernetesNode,
    /// The inside of a container.
    Container,
}

impl Profile {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Minimal => "minimal",
            Self::KubernetesNode => "kubernetes-node",
            Self::Container => "container",
        }
    }
}

const PROFILES: [(&str, Profile); 3] = [
    ("minimal", Profile::Minimal),
    ("kubernetes-node", Profile::KubernetesNode),
    ("container", Profile::Container),
];

/// One hardening rule: a check, and the metadata of its findings.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub(crate) id: String,
    pub(crate) profiles: Vec<Profile>,
    pub(crate) severity: Severity,
    pub(crate) rationale: String,
    /// Manual fix, shown if os-harden has no remedy.
    pub(crate) fix: Option<String>,
    pub(crate) standards: Vec<String>,
    pub(crate) reference: Option<String>,
    /// Whether a violation is a warning instead of a failure.
    pub(crate) warn_only: bool,
    /// Whether os-harden may fix a violation.
    pub(crate) remediate: bool,
    /// os-harden must not fix a violation if one of these paths exists, because another program manages the setting.
    pub(crate) remediate_unless: Vec<String>,
    /// Whether the rule applies only to images and trees, and not to a running host.
    pub(crate) is_image_only: bool,
    /// If not empty, the rule applies only if one of these paths exists.
    pub(crate) required_paths: Vec<String>,
    pub(crate) check: Check,
}

/// The condition that a rule checks.
#[derive(Clone, Debug)]
pub(crate) enum Check {
    /// Mode and owner of the files at some paths.
    File(AccessRule),
    /// Whether a file is present, absent or empty.
    Content(ContentRule),
    /// A search of the whole system for unsafe files.
    Search(FileSearch),
    /// A property of the users and groups.
    Accounts(AccountCheck),
    Sshd {
        keyword: String,
        value: ValueConstraint,
    },
    Sysctl {
        key: String,
        value: ValueConstraint,
    },
    Mount {
        path: String,
        options: Vec<String>,
    },
    Module {
        name: String,
        is_required: bool,
    },
    Service {
        units: Vec<String>,
        state: ServiceState,
    },
    Package {
        names: Vec<String>,
        should_be_installed: bool,
    },
    Setting(SettingRule),
    ForbiddenWords(ForbiddenWords),
    Sources(AptSourceCheck),
    Release,
}

/// The required state of a systemd unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceState {
    Enabled,
    Disabled,
    Masked,
}

#[derive(Clone, Debug)]
pub(crate) struct AccessRule {
    pub(crate) paths: Vec<String>,
    /// The allowed permission bits.
    pub(crate) mode: u32,
    pub(crate) owner: Option<String>,
    /// The allowed groups. A remedy sets the first one that exists.
    pub(crate) groups: Vec<String>,
    /// If set, the group bits of `mode` are allowed for this group only.
    pub(crate) shared_with: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct ContentRule {
    pub(crate) path: String,
    pub(crate) state: FileState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileState {
    Absent,
    Empty,
    Present,
}

#[derive(Clone, Debug)]
pub(crate) enum FileSearch {
    /// Setuid or setgid programs other than those named.
    Setuid(BTreeSet<String>),
    /// Files that every user may write.
    WorldWritable,
    /// World-writable directories without the sticky bit.
    MissingStickyBit,
    /// Files of users or groups that do not exist.
    Unowned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccountCheck {
    OnlyRootIsZero,
    OnlyRootGroupIsZero,
    NoEmptyPassword,
    Shadowed,
    UniqueIds,
    UniqueGroupIds,
    UniqueNames,
    UniqueGroupNames,
    GroupsExist,
    ShadowGroupEmpty,
    SystemWithoutShell,
    HomesPrivate,
}

const ACCOUNT_CHECKS: [(&str, AccountCheck); 12] = [
    ("only-root-is-zero", AccountCheck::OnlyRootIsZero),
    ("only-root-group-is-zero", AccountCheck::OnlyRootGroupIsZero),
    ("no-empty-password", AccountCheck::NoEmptyPassword),
    ("shadowed", AccountCheck::Shadowed),
    ("unique-ids", AccountCheck::UniqueIds),
    ("unique-group-ids", AccountCheck::UniqueGroupIds),
    ("unique-names", AccountCheck::UniqueNames),
    ("unique-group-names", AccountCheck::UniqueGroupNames),
    ("groups-exist", AccountCheck::GroupsExist),
    ("shadow-group-empty", AccountCheck::ShadowGroupEmpty),
    ("system-without-shell", AccountCheck::SystemWithoutShell),
    ("homes-private", AccountCheck::HomesPrivate),
];

#[derive(Clone, Debug)]
pub(crate) struct SettingRule {
    /// The main configuration file; drop-ins may override it.
    pub(crate) file: String,
    pub(crate) format: SettingSyntax,
    pub(crate) section: Option<String>,
    pub(crate) key: String,
    pub(crate) value: ValueConstraint,
}

/// Words that must not occur in certain files.
#[derive(Clone, Debug)]
pub(crate) struct ForbiddenWords {
    pub(crate) paths: Vec<String>,
    pub(crate) words: Vec<String>,
    /// If set, only lines that contain this word are checked.
    pub(crate) line_filter: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AptSourceCheck {
    Security,
    Trusted,
    Readable,
    OneRelease,
}

const APT_SOURCE_CHECKS: [(&str, AptSourceCheck); 4] = [
    ("security", AptSourceCheck::Security),
    ("trusted", AptSourceCheck::Trusted),
    ("readable", AptSourceCheck::Readable),
    ("one-release", AptSourceCheck::OneRelease),
];

/// The conditions that a setting's value must meet.
#[derive(Clone, Debug, Default)]
pub(crate) struct ValueConstraint {
    /// The values that the setting may have.
    pub(crate) any_of: Vec<String>,
    pub(crate) min: Option<i64>,
    pub(crate) max: Option<i64>,
    /// Items that must not occur in a comma-separated list.
    pub(crate) forbidden_items: Vec<String>,
    /// The value that os-harden writes.
    pub(crate) remedy_value: Option<String>,
    /// The value in effect if nothing sets one.
    pub(crate) default_value: Option<String>,
    pub(crate) scale: Scale,
}

impl ValueConstraint {
    /// Whether a value meets the conditions.
    pub(crate) fn accepts(&self, value: &str) -> bool {
        self.scale.accepts(&self.accepted_values(), value)
    }

    /// Returns the conditions in the format of a remedy record.
    pub(crate) fn accepted_values(&self) -> AcceptedValues {
        AcceptedValues {
            any: self.any_of.clone(),
            min: self.min,
            max: self.max,
            without: self.forbidden_items.clone(),
        }
    }

    /// Describes the conditions, for the `want` field of a finding.
    pub(crate) fn describe(&self) -> String {
        match (self.min, self.max) {
            (Some(min), Some(max)) => format!("{min} to {max}"),
            (Some(min), None) => format!("{min} or more"),
            (None, Some(max)) => format!("{max} or less"),
            (None, None) if self.any_of.is_empty() => format!("none of {}", self.forbidden_items.join(", ")),
            (None, None) => self.any_of.join(" or "),
        }
    }

    /// Returns the value that os-harden writes: the explicit one, else the first accepted value, else a
    /// bound.
    pub(crate) fn target_value(&self) -> Option<String> {
        let bound = || self.max.or(self.min).map(|bound| bound.to_string());
        self.remedy_value.clone().or_else(|| self.any_of.first().cloned()).or_else(bound)
    }
}

/// Parses a rules document. Returns all of its problems at once.
pub(crate) fn parse(text: &str) -> Result<Vec<Rule>, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let rules = parse_document(&Field::root(&tree, &problems));
    match rules {
        Some(rules) if problems.is_empty() => Ok(rules),
        _ => Err(problems.into_sorted()),
    }
}

fn parse_document(root: &Field) -> Option<Vec<Rule>> {
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let cis = keys.optional_or("cis", "CIS".to_owned(), Field::text);
    let stig = keys.optional_or("stig", "STIG".to_owned(), Field::text);
    let rules = keys.required("rules", |field| field.list(|rule| parse_rule(rule, &cis, &stig)));
    keys.finish();
    let rules = rules?;
    let mut ids = BTreeSet::new();
    for rule in &rules {
        if !ids.insert(&rule.id) {
            root.report(format!("two rules are named {}", rule.id));
        }
    }
    Some(rules)
}

fn parse_rule(field: &Field, cis: &str, stig: &str) -> Option<Rule> {
    let mut keys = field.mapping()?;
    let id: Option<String> = keys.required("id", Field::text);
    let all_profiles = PROFILES.map(|(_, profile)| profile).to_vec();
    let profiles = keys.optional_or("for", all_profiles, |field| match field.value() {
        yaml::Value::List(_) => field.list(|word| word.one_of(&PROFILES)),
        _ => field.one_of(&[("machines", vec![Profile::Minimal, Profile::KubernetesNode])]),
    });
    let severity = keys.optional_or("severity", Severity::Medium, |field| {
        field.one_of(&[
            ("info", Severity::Info),
            ("low", Severity::Low),
            ("medium", Severity::Medium),
            ("high", Severity::High),
            ("critical", Severity::Critical),
        ])
    });
    let rationale: Option<String> = keys.required("why", Field::text);
    let mut standards = Vec::new();
    standards.extend(keys.optional("cis", Field::text).map(|number| format!("{cis} {number}")));
    standards.extend(keys.optional("stig", Field::text).map(|number| format!("{stig} {number}")));
    let rule = Rule {
        id: id.unwrap_or_default(),
        profiles,
        severity,
        rationale: rationale.unwrap_or_default(),
        fix: keys.optional("fix", Field::text),
        standards,
        reference: keys.optional("ref", Field::text),
        warn_only: keys.optional_with_alias("warn_only", "advice", Field::boolean).unwrap_or(false),
        remediate: keys.optional_with_alias("remediate", "mend", Field::boolean).unwrap_or(true),
        remediate_unless: keys
            .optional_with_alias("remediate_unless", "mend_unless", string_or_list)
            .unwrap_or_default(),
        is_image_only: keys.optional_or("images", false, Field::boolean),
        required_paths: keys.optional_or("needs", Vec::new(), string_or_list),
        check: parse_check(&mut keys, field)?,
    };
    keys.finish();
    Some(rule)
}

/// Reads a string or a list of strings.
fn string_or_list(field: &Field) -> Option<Vec<String>> {
    if matches!(field.value(), yaml::Value::List(_)) {
        field.list(Field::text)
    } else {
        Some(vec![field.text()?])
    }
}

/// Parses the check of a rule, which must have exactly one of the check keys.
fn parse_check(keys: &mut MappingReader, rule: &Field) -> Option<Check> {
    type CheckParser = fn(&Field) -> Option<Check>;
    const CHECK_PARSERS: [(&str, CheckParser); 15] = [
        ("file", parse_access),
        ("content", parse_content),
        ("setuid", |field| {
            Some(Check::Search(FileSearch::Setuid(field.list(Field::text)?.into_iter().collect())))
        }),
        ("search", |field| {
            let search = field.one_of(&[("world-writable", 0), ("unsticky", 1), ("unowned", 2)])?;
            Some(Check::Search(
                [FileSearch::WorldWritable, FileSearch::MissingStickyBit, FileSearch::Unowned][search]
                    .clone(),
            ))
        }),
        ("accounts", |field| field.one_of(&ACCOUNT_CHECKS).map(Check::Accounts)),
        ("sshd", |field| {
            let (keyword, value) = parse_named_value(field, "keyword")?;
            Some(Check::Sshd { keyword, value })
        }),
        ("sysctl", |field| {
            let (key, value) = parse_named_value(field, "key")?;
            Some(Check::Sysctl { key, value })
        }),
        ("mount", parse_mount),
        ("module", |field| Some(Check::Module { name: field.text()?, is_required: false })),
        ("service", |field| {
            let states = [
                ("on", ServiceState::Enabled),
                ("off", ServiceState::Disabled),
                ("masked", ServiceState::Masked),
            ];
            parse_names_and_state(field, &states).map(|(units, state)| Check::Service { units, state })
        }),
        ("package", |field| {
            parse_names_and_state(field, &[("absent", false), ("present", true)])
                .map(|(names, should_be_installed)| Check::Package { names, should_be_installed })
        }),
        ("setting", parse_setting),
        ("words", parse_forbidden_words),
        ("sources", |field| field.one_of(&APT_SOURCE_CHECKS).map(Check::Sources)),
        ("release", |field| field.boolean().map(|_| Check::Release)),
    ];
    let mut present_checks =
        CHECK_PARSERS.iter().filter_map(|(key, parser)| keys.get(key).map(|field| (field, parser)));
    let Some((field, parser)) = present_checks.next() else {
        let names = CHECK_PARSERS.map(|(name, _)| name).join(", ");
        rule.report(format!("checks nothing; there are: {names}"));
        return None;
    };
    if let Some((second_check, _)) = present_checks.next() {
        second_check.report("a rule can only check one thing: split it");
    }
    parser(&field)
}

fn parse_access(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let paths = keys.required("path", string_or_list);
    let mode = keys.required("mode", parse_mode);
    let owner = keys.optional("owner", Field::text);
    let groups = keys.optional_or("group", Vec::new(), string_or_list);
    let shared_with = keys.optional("shared_with", Field::text);
    keys.finish();
    Some(Check::File(AccessRule { paths: paths?, mode: mode?, owner, groups, shared_with }))
}

fn parse_mode(field: &Field) -> Option<u32> {
    let octal_text = field.text()?;
    let mode = u32::from_str_radix(&octal_text, 8).ok().filter(|mode| *mode <= 0o7777);
    if mode.is_none() {
        field.report("not permission bits such as \"0640\"");
    }
    mode
}

fn parse_content(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let path = keys.required("path", Field::text);
    let state = keys.required("is", |field| {
        field.one_of(&[
            ("absent", FileState::Absent),
            ("empty", FileState::Empty),
            ("present", FileState::Present),
        ])
    });
    keys.finish();
    Some(Check::Content(ContentRule { path: path?, state: state? }))
}

/// Parses the name of a setting and the conditions on its value.
fn parse_named_value(field: &Field, name: &'static str) -> Option<(String, ValueConstraint)> {
    let mut keys = field.mapping()?;
    let name = keys.required(name, Field::text);
    let constraint = parse_constraint(&mut keys, name.as_deref());
    keys.finish();
    Some((name?, constraint))
}

fn parse_constraint(keys: &mut MappingReader, name: Option<&str>) -> ValueConstraint {
    let parse_integer = |field: &Field| field.integer(i64::MIN..=i64::MAX);
    ValueConstraint {
        any_of: keys.optional_or("is", Vec::new(), string_or_list),
        min: keys.optional("min", parse_integer),
        max: keys.optional("max", parse_integer),
        forbidden_items: keys.optional_or("without", Vec::new(), string_or_list),
        remedy_value: keys.optional("set", Field::text),
        default_value: keys.optional("default", Field::text),
        scale: name.map(Scale::for_key).unwrap_or_default(),
    }
}

fn parse_mount(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let path = keys.required("path", Field::text);
    let options = keys.optional_or("options", Vec::new(), string_or_list);
    keys.finish();
    Some(Check::Mount { path: path?, options })
}

/// Parses the keys `names` and `is`: services or packages, and their required state.
fn parse_names_and_state<T: Clone>(field: &Field, states: &[(&str, T)]) -> Option<(Vec<String>, T)> {
    let mut keys = field.mapping()?;
    let names = keys.required("names", string_or_list);
    let state = keys.required("is", |field| field.one_of(states));
    keys.finish();
    Some((names?, state?))
}

fn parse_setting(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let file = keys.required("file", Field::text);
    let format = keys.optional_or("form", SettingSyntax::Equals, |field| {
        field.one_of(&[
            ("words", SettingSyntax::Words),
            ("equals", SettingSyntax::Equals),
            ("apt", SettingSyntax::Apt),
        ])
    });
    let section = keys.optional("section", Field::text);
    let key = keys.required("key", Field::text);
    let constraint = parse_constraint(&mut keys, key.as_deref());
    keys.finish();
    Some(Check::Setting(SettingRule { file: file?, format, section, key: key?, value: constraint }))
}

fn parse_forbidden_words(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let paths = keys.required("path", string_or_list);
    let forbidden_words = keys.required("lacks", string_or_list);
    let line_filter = keys.optional("with", Field::text);
    keys.finish();
    Some(Check::ForbiddenWords(ForbiddenWords { paths: paths?, words: forbidden_words?, line_filter }))
}

/// Returns rules for the sysctls and kernel modules that node-prep sets, so that both commands agree.
pub(crate) fn node_prep_rules() -> Vec<Rule> {
    let rule = |id: String, rationale: &str, check| Rule {
        id,
        profiles: vec![Profile::KubernetesNode],
        severity: Severity::High,
        rationale: rationale.to_owned(),
        fix: None,
        standards: Vec::new(),
        reference: Some("node-prep(1)".to_owned()),
        warn_only: false,
        remediate: true,
        remediate_unless: Vec::new(),
        is_image_only: false,
        required_paths: Vec::new(),
        check,
    };
    let sysctl_rules = node::REQUIRED_SYSCTLS.iter().map(|parameter| {
        let sysctl_value = parameter.value.to_string();
        let constraint = match parameter.min {
            Some(minimum) => ValueConstraint {
                min: i64::try_from(minimum).ok(),
                remedy_value: Some(sysctl_value),
                ..ValueConstraint::default()
            },
            None => ValueConstraint { any_of: vec![sysctl_value], ..ValueConstraint::default() },
        };
        let key = parameter.key.replace('/', ".");
        let id = format!("node-{}", key.replace(['.', '_'], "-"));
        rule(id, parameter.reason, Check::Sysctl { key, value: constraint })
    });
    let module_rules = node::REQUIRED_MODULES.iter().map(|(name, rationale)| {
        let check = Check::Module { name: (*name).to_owned(), is_required: true };
        rule(format!("node-module-{}", name.replace('_', "-")), rationale, check)
    });
    sysctl_rules.chain(module_rules).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builtin_rules_parse_and_a_node_has_at_least_120() {
        let rules = parse(BUILTIN_RULES).unwrap_or_else(|problems| panic!("{problems:#?}"));
        let builtin_count =
            rules.iter().filter(|rule| rule.profiles.contains(&Profile::KubernetesNode)).count();
        assert!(builtin_count + node_prep_rules().len() >= 120, "{builtin_count}");
        assert!(node_prep_rules().iter().all(|node| rules.iter().all(|rule| rule.id != node.id)));
    }

    #[test]
    fn accepts_listed_values_and_values_within_bounds() {
        let any_of = |any_of: &[&str]| ValueConstraint {
            any_of: any_of.iter().map(|&value| value.into()).collect(),
            ..ValueConstraint::default()
        };
        assert!(any_of(&["no", "prohibit-password"]).accepts("No") && !any_of(&["no"]).accepts("yes"));
        let bounded_constraint =
            ValueConstraint { min: Some(1), max: Some(60), ..ValueConstraint::default() };
        let results = ["1", "60", "1m", "0", "2m", "x"].map(|value| bounded_constraint.accepts(value));
        assert_eq!(results, [true, true, true, false, false, false]);
        let without_3des =
            ValueConstraint { forbidden_items: vec!["3des-cbc".into()], ..ValueConstraint::default() };
        let results = ["aes128-ctr", "aes128-ctr,3des-cbc", "+3des-cbc", "-3des-cbc"]
            .map(|value| without_3des.accepts(value));
        assert_eq!(results, [true, false, false, true]);
    }

    #[test]
    fn reports_problems_in_invalid_rules() {
        let errors_for = |rule: &str| {
            let problems = parse(&format!("version: 1\nrules:\n- {{id: a, why: b, {rule}}}\n")).unwrap_err();
            problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
        };
        assert!(errors_for("sever: low, module: x").contains("did you mean `severity`?"));
        assert!(errors_for("severity: low").contains("checks nothing"));
        assert!(errors_for("module: x, release: true").contains("split it"));
        assert!(errors_for("file: {path: /x, mode: \"999\"}").contains("permission bits"));
    }
}
