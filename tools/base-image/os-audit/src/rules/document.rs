//! The parser of built-in and user rule documents.

use std::collections::BTreeSet;

use cluster_records::SettingSyntax;
use hardening::Scale;
use records::Severity;
use yaml::{Field, MappingReader, Problem, Problems};

use super::{
    AccessRule, AccountCheck, AptSourceCheck, Check, ContentRule, FileSearch, FileState, ForbiddenWords,
    Profile, Rule, ServiceState, SettingRule, SetuidPolicy, SkippedPaths, SudoCheck, ValueConstraint,
};

const PROFILES: [(&str, Profile); 3] = [
    ("minimal", Profile::Minimal),
    ("kubernetes-node", Profile::KubernetesNode),
    ("container", Profile::Container),
];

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
    const CHECK_PARSERS: [(&str, CheckParser); 17] = [
        ("file", parse_access),
        ("content", parse_content),
        ("setuid", parse_setuid),
        ("search", |field| {
            let searches = [
                ("world-writable", FileSearch::WorldWritable),
                ("unsticky", FileSearch::MissingStickyBit),
                ("unowned", FileSearch::Unowned),
            ];
            field.one_of(&searches).map(Check::Search)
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
        ("pam", parse_pam),
        ("sudo", |field| {
            let checks = [("password", SudoCheck::Password), ("authenticate", SudoCheck::Authenticate)];
            field.one_of(&checks).map(Check::Sudo)
        }),
        ("sources", parse_sources),
        ("release", parse_release),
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
    let skipped = keys.optional_or("skip", SkippedPaths::None, |field| {
        field.one_of(&[
            ("directories", SkippedPaths::Directories),
            ("empty-directories", SkippedPaths::EmptyDirectories),
        ])
    });
    keys.finish();
    Some(Check::File(AccessRule { paths: paths?, mode: mode?, owner, groups, shared_with, skipped }))
}

/// Parses a list of allowed programs, or a mapping with the keys `allow` and `packaged`.
fn parse_setuid(field: &Field) -> Option<Check> {
    let names = |field: &Field| field.list(Field::text).map(BTreeSet::from_iter);
    let policy = if matches!(field.value(), yaml::Value::List(_)) {
        SetuidPolicy { allowed: names(field)?, packaged: None }
    } else {
        let mut keys = field.mapping()?;
        let allowed = keys.optional_or("allow", BTreeSet::new(), names);
        let packaged = keys.optional("packaged", names);
        keys.finish();
        SetuidPolicy { allowed, packaged }
    };
    Some(Check::Search(FileSearch::Setuid(policy)))
}

fn parse_pam(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let module = keys.required("module", Field::text);
    let forbidden_arguments = keys.required("lacks", string_or_list);
    keys.finish();
    Some(Check::Pam { module: module?, forbidden_arguments: forbidden_arguments? })
}

fn parse_sources(field: &Field) -> Option<Check> {
    field.one_of(&[
        ("security", Check::Sources(AptSourceCheck::Security)),
        ("trusted", Check::Sources(AptSourceCheck::Trusted)),
        ("readable", Check::Sources(AptSourceCheck::Readable)),
        ("one-release", Check::Sources(AptSourceCheck::OneRelease)),
        ("rpm-signed", Check::RpmSignatures),
        ("apk-one-release", Check::ApkRelease),
    ])
}

fn parse_release(field: &Field) -> Option<Check> {
    if !field.boolean()? {
        field.report("expected true; to leave the rule out, use --skip");
        return None;
    }
    Some(Check::Release)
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
    let paths = keys.required("path", string_or_list);
    let state = keys.required("is", |field| {
        field.one_of(&[
            ("absent", FileState::Absent),
            ("empty", FileState::Empty),
            ("present", FileState::Present),
        ])
    });
    keys.finish();
    Some(Check::Content(ContentRule { paths: paths?, state: state? }))
}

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
        scale: name.map_or_default(Scale::for_key),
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
