//! The rules: a document, ours or a user's.

use std::collections::BTreeSet;

use base_image_records::{AcceptedValues, SettingSyntax};
use hardening::Scale;
use records::Severity;
use yaml::{Field, MappingReader, Problem, Problems};

/// Ours.
pub(crate) const OWN: &str = include_str!("rules.yaml");

/// What a system is for.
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
    pub(crate) fn word(self) -> &'static str {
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

/// A rule.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub(crate) id: String,
    pub(crate) profiles: Vec<Profile>,
    pub(crate) severity: Severity,
    pub(crate) why: String,
    /// What somebody has to do about it, where os-harden does nothing.
    pub(crate) fix: Option<String>,
    pub(crate) standards: Vec<String>,
    pub(crate) reference: Option<String>,
    /// Whoever breaks it is only warned.
    pub(crate) warn_only: bool,
    /// Whether os-harden may mend it.
    pub(crate) remediate: bool,
    /// With one of these paths it may not: another program has a say there.
    pub(crate) remediate_unless: Vec<String>,
    /// Whether it is about what is copied to many machines, and not about one that runs.
    pub(crate) images: bool,
    /// Without one of these paths it means nothing.
    pub(crate) needs: Vec<String>,
    pub(crate) test: Test,
}

/// What is looked at.
#[derive(Clone, Debug)]
pub(crate) enum Test {
    /// Bits and owners of what is at some paths.
    File(Access),
    /// Whether there is a file, and an empty one.
    Content(Content),
    /// Something that should be nowhere.
    Search(Search),
    /// The accounts.
    Accounts(Accounts),
    Sshd {
        keyword: String,
        value: Expected,
    },
    Sysctl {
        key: String,
        value: Expected,
    },
    Mount {
        path: String,
        options: Vec<String>,
    },
    Module {
        name: String,
        wanted: bool,
    },
    Service {
        units: Vec<String>,
        switch: Switch,
    },
    Package {
        names: Vec<String>,
        there: bool,
    },
    Setting(Setting),
    Words(Words),
    Sources(Sources),
    Release,
}

/// What a unit should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Switch {
    On,
    Off,
    Masked,
}

#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub(crate) paths: Vec<String>,
    /// No other bits may be set.
    pub(crate) mode: u32,
    pub(crate) owner: Option<String>,
    /// Any of these; the first is what it becomes.
    pub(crate) groups: Vec<String>,
    /// If set, the group bits of `mode` are allowed for this group only.
    pub(crate) shared_with: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Content {
    pub(crate) path: String,
    pub(crate) state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Absent,
    Empty,
    Present,
}

#[derive(Clone, Debug)]
pub(crate) enum Search {
    /// Programs that run as somebody else, beside those known.
    Setuid(BTreeSet<String>),
    /// Files everybody may write.
    WorldWritable,
    /// Directories where everybody may take away what is others'.
    Unsticky,
    /// Files of users or groups that do not exist.
    Unowned,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Accounts {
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

const ACCOUNTS: [(&str, Accounts); 12] = [
    ("only-root-is-zero", Accounts::OnlyRootIsZero),
    ("only-root-group-is-zero", Accounts::OnlyRootGroupIsZero),
    ("no-empty-password", Accounts::NoEmptyPassword),
    ("shadowed", Accounts::Shadowed),
    ("unique-ids", Accounts::UniqueIds),
    ("unique-group-ids", Accounts::UniqueGroupIds),
    ("unique-names", Accounts::UniqueNames),
    ("unique-group-names", Accounts::UniqueGroupNames),
    ("groups-exist", Accounts::GroupsExist),
    ("shadow-group-empty", Accounts::ShadowGroupEmpty),
    ("system-without-shell", Accounts::SystemWithoutShell),
    ("homes-private", Accounts::HomesPrivate),
];

#[derive(Clone, Debug)]
pub(crate) struct Setting {
    /// The main file.
    pub(crate) file: String,
    pub(crate) form: SettingSyntax,
    pub(crate) section: Option<String>,
    pub(crate) key: String,
    pub(crate) value: Expected,
}

/// Words that no line may have.
#[derive(Clone, Debug)]
pub(crate) struct Words {
    pub(crate) paths: Vec<String>,
    pub(crate) lacks: Vec<String>,
    /// Only lines that have this are looked at.
    pub(crate) with: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sources {
    Security,
    Trusted,
    Readable,
    OneRelease,
}

const SOURCES: [(&str, Sources); 4] = [
    ("security", Sources::Security),
    ("trusted", Sources::Trusted),
    ("readable", Sources::Readable),
    ("one-release", Sources::OneRelease),
];

/// What a value has to be.
#[derive(Clone, Debug, Default)]
pub(crate) struct Expected {
    /// One of these.
    pub(crate) any: Vec<String>,
    pub(crate) min: Option<i64>,
    pub(crate) max: Option<i64>,
    /// None of these, in a list with commas.
    pub(crate) without: Vec<String>,
    /// What it becomes.
    pub(crate) set: Option<String>,
    /// What it is where nobody says.
    pub(crate) default: Option<String>,
    pub(crate) scale: Scale,
}

impl Expected {
    /// Whether a value will do.
    pub(crate) fn holds(&self, value: &str) -> bool {
        self.scale.accepts(&self.accepted(), value)
    }

    /// The conditions, as a remedy carries them.
    pub(crate) fn accepted(&self) -> AcceptedValues {
        AcceptedValues { any: self.any.clone(), min: self.min, max: self.max, without: self.without.clone() }
    }

    /// The same in words.
    pub(crate) fn words(&self) -> String {
        match (self.min, self.max) {
            (Some(min), Some(max)) => format!("{min} to {max}"),
            (Some(min), None) => format!("{min} or more"),
            (None, Some(max)) => format!("{max} or less"),
            (None, None) if self.any.is_empty() => format!("none of {}", self.without.join(", ")),
            (None, None) => self.any.join(" or "),
        }
    }

    /// What os-harden sets.
    pub(crate) fn target(&self) -> Option<String> {
        let bound = || self.max.or(self.min).map(|bound| bound.to_string());
        self.set.clone().or_else(|| self.any.first().cloned()).or_else(bound)
    }
}

/// Reads rules; everything that is wrong is told in one go.
pub(crate) fn parse(text: &str) -> Result<Vec<Rule>, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let rules = document(&Field::root(&tree, &problems));
    match rules {
        Some(rules) if problems.is_empty() => Ok(rules),
        _ => Err(problems.into_sorted()),
    }
}

fn document(root: &Field) -> Option<Vec<Rule>> {
    let mut keys = root.mapping()?;
    keys.required("version", |field| field.integer(1..=1_u8));
    let cis = keys.optional_or("cis", "CIS".to_owned(), Field::text);
    let stig = keys.optional_or("stig", "STIG".to_owned(), Field::text);
    let rules = keys.required("rules", |field| field.list(|rule| read(rule, &cis, &stig)));
    keys.finish();
    let rules = rules?;
    let mut seen = BTreeSet::new();
    for rule in &rules {
        if !seen.insert(&rule.id) {
            root.report(format!("two rules are named {}", rule.id));
        }
    }
    Some(rules)
}

fn read(field: &Field, cis: &str, stig: &str) -> Option<Rule> {
    let mut keys = field.mapping()?;
    let id: Option<String> = keys.required("id", Field::text);
    let all = PROFILES.map(|(_, profile)| profile).to_vec();
    let profiles = keys.optional_or("for", all, |field| match field.value() {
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
    let why: Option<String> = keys.required("why", Field::text);
    let mut standards = Vec::new();
    standards.extend(keys.optional("cis", Field::text).map(|number| format!("{cis} {number}")));
    standards.extend(keys.optional("stig", Field::text).map(|number| format!("{stig} {number}")));
    let rule = Rule {
        id: id.unwrap_or_default(),
        profiles,
        severity,
        why: why.unwrap_or_default(),
        fix: keys.optional("fix", Field::text),
        standards,
        reference: keys.optional("ref", Field::text),
        warn_only: keys.optional_with_alias("warn_only", "advice", Field::boolean).unwrap_or(false),
        remediate: keys.optional_with_alias("remediate", "mend", Field::boolean).unwrap_or(true),
        remediate_unless: keys
            .optional_with_alias("remediate_unless", "mend_unless", texts)
            .unwrap_or_default(),
        images: keys.optional_or("images", false, Field::boolean),
        needs: keys.optional_or("needs", Vec::new(), texts),
        test: test(&mut keys, field)?,
    };
    keys.finish();
    Some(rule)
}

/// One text, or a list of them.
fn texts(field: &Field) -> Option<Vec<String>> {
    if matches!(field.value(), yaml::Value::List(_)) {
        field.list(Field::text)
    } else {
        Some(vec![field.text()?])
    }
}

/// What a rule looks at: exactly one of these keys.
fn test(keys: &mut MappingReader, rule: &Field) -> Option<Test> {
    type Reader = fn(&Field) -> Option<Test>;
    const TESTS: [(&str, Reader); 15] = [
        ("file", access),
        ("content", content),
        ("setuid", |field| {
            Some(Test::Search(Search::Setuid(field.list(Field::text)?.into_iter().collect())))
        }),
        ("search", |field| {
            let search = field.one_of(&[("world-writable", 0), ("unsticky", 1), ("unowned", 2)])?;
            Some(Test::Search([Search::WorldWritable, Search::Unsticky, Search::Unowned][search].clone()))
        }),
        ("accounts", |field| field.one_of(&ACCOUNTS).map(Test::Accounts)),
        ("sshd", |field| {
            let (keyword, value) = named(field, "keyword")?;
            Some(Test::Sshd { keyword, value })
        }),
        ("sysctl", |field| {
            let (key, value) = named(field, "key")?;
            Some(Test::Sysctl { key, value })
        }),
        ("mount", mount),
        ("module", |field| Some(Test::Module { name: field.text()?, wanted: false })),
        ("service", |field| {
            let words = [("on", Switch::On), ("off", Switch::Off), ("masked", Switch::Masked)];
            switched(field, &words).map(|(units, switch)| Test::Service { units, switch })
        }),
        ("package", |field| {
            switched(field, &[("absent", false), ("present", true)])
                .map(|(names, there)| Test::Package { names, there })
        }),
        ("setting", setting),
        ("words", words),
        ("sources", |field| field.one_of(&SOURCES).map(Test::Sources)),
        ("release", |field| field.boolean().map(|_| Test::Release)),
    ];
    let mut found = TESTS.iter().filter_map(|(key, read)| keys.get(key).map(|field| (field, read)));
    let Some((field, read)) = found.next() else {
        let names = TESTS.map(|(name, _)| name).join(", ");
        rule.report(format!("checks nothing; there are: {names}"));
        return None;
    };
    if let Some((second, _)) = found.next() {
        second.report("a rule can only check one thing: split it");
    }
    read(&field)
}

fn access(field: &Field) -> Option<Test> {
    let mut keys = field.mapping()?;
    let paths = keys.required("path", texts);
    let mode = keys.required("mode", octal);
    let owner = keys.optional("owner", Field::text);
    let groups = keys.optional_or("group", Vec::new(), texts);
    let shared_with = keys.optional("shared_with", Field::text);
    keys.finish();
    Some(Test::File(Access { paths: paths?, mode: mode?, owner, groups, shared_with }))
}

fn octal(field: &Field) -> Option<u32> {
    let text = field.text()?;
    let mode = u32::from_str_radix(&text, 8).ok().filter(|mode| *mode <= 0o7777);
    if mode.is_none() {
        field.report("not permission bits such as \"0640\"");
    }
    mode
}

fn content(field: &Field) -> Option<Test> {
    let mut keys = field.mapping()?;
    let path = keys.required("path", Field::text);
    let state = keys.required("is", |field| {
        field.one_of(&[("absent", State::Absent), ("empty", State::Empty), ("present", State::Present)])
    });
    keys.finish();
    Some(Test::Content(Content { path: path?, state: state? }))
}

/// A name, and what its value has to be.
fn named(field: &Field, name: &'static str) -> Option<(String, Expected)> {
    let mut keys = field.mapping()?;
    let name = keys.required(name, Field::text);
    let value = expected(&mut keys, name.as_deref());
    keys.finish();
    Some((name?, value))
}

fn expected(keys: &mut MappingReader, name: Option<&str>) -> Expected {
    let number = |field: &Field| field.integer(i64::MIN..=i64::MAX);
    Expected {
        any: keys.optional_or("is", Vec::new(), texts),
        min: keys.optional("min", number),
        max: keys.optional("max", number),
        without: keys.optional_or("without", Vec::new(), texts),
        set: keys.optional("set", Field::text),
        default: keys.optional("default", Field::text),
        scale: name.map(Scale::for_key).unwrap_or_default(),
    }
}

fn mount(field: &Field) -> Option<Test> {
    let mut keys = field.mapping()?;
    let path = keys.required("path", Field::text);
    let options = keys.optional_or("options", Vec::new(), texts);
    keys.finish();
    Some(Test::Mount { path: path?, options })
}

/// Names, and what they should be.
fn switched<T: Clone>(field: &Field, words: &[(&str, T)]) -> Option<(Vec<String>, T)> {
    let mut keys = field.mapping()?;
    let names = keys.required("names", texts);
    let is = keys.required("is", |field| field.one_of(words));
    keys.finish();
    Some((names?, is?))
}

fn setting(field: &Field) -> Option<Test> {
    let mut keys = field.mapping()?;
    let file = keys.required("file", Field::text);
    let form = keys.optional_or("form", SettingSyntax::Equals, |field| {
        field.one_of(&[
            ("words", SettingSyntax::Words),
            ("equals", SettingSyntax::Equals),
            ("apt", SettingSyntax::Apt),
        ])
    });
    let section = keys.optional("section", Field::text);
    let key = keys.required("key", Field::text);
    let value = expected(&mut keys, key.as_deref());
    keys.finish();
    Some(Test::Setting(Setting { file: file?, form, section, key: key?, value }))
}

fn words(field: &Field) -> Option<Test> {
    let mut keys = field.mapping()?;
    let paths = keys.required("path", texts);
    let lacks = keys.required("lacks", texts);
    let with = keys.optional("with", Field::text);
    keys.finish();
    Some(Test::Words(Words { paths: paths?, lacks: lacks?, with }))
}

/// What node-prep makes of every node, as rules: both want the same.
pub(crate) fn of_nodes() -> Vec<Rule> {
    let rule = |id: String, why: &str, test| Rule {
        id,
        profiles: vec![Profile::KubernetesNode],
        severity: Severity::High,
        why: why.to_owned(),
        fix: None,
        standards: Vec::new(),
        reference: Some("node-prep(1)".to_owned()),
        warn_only: false,
        remediate: true,
        remediate_unless: Vec::new(),
        images: false,
        needs: Vec::new(),
        test,
    };
    let parameters = node::PARAMETERS.iter().map(|parameter| {
        let value = parameter.value.to_string();
        let expected = match parameter.min {
            Some(least) => {
                Expected { min: i64::try_from(least).ok(), set: Some(value), ..Expected::default() }
            }
            None => Expected { any: vec![value], ..Expected::default() },
        };
        let key = parameter.key.replace('/', ".");
        let id = format!("node-{}", key.replace(['.', '_'], "-"));
        rule(id, parameter.reason, Test::Sysctl { key, value: expected })
    });
    let modules = node::MODULES.iter().map(|(name, why)| {
        let test = Test::Module { name: (*name).to_owned(), wanted: true };
        rule(format!("node-module-{}", name.replace('_', "-")), why, test)
    });
    parameters.chain(modules).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_rules_are_well_formed_and_a_node_has_more_than_120() {
        let rules = parse(OWN).unwrap_or_else(|problems| panic!("{problems:#?}"));
        let own = rules.iter().filter(|rule| rule.profiles.contains(&Profile::KubernetesNode)).count();
        assert!(own + of_nodes().len() >= 120, "{own}");
        assert!(of_nodes().iter().all(|node| rules.iter().all(|rule| rule.id != node.id)));
    }

    #[test]
    fn a_value_is_one_of_some_or_within_bounds() {
        let any = |any: &[&str]| Expected {
            any: any.iter().map(|&one| one.into()).collect(),
            ..Expected::default()
        };
        assert!(any(&["no", "prohibit-password"]).holds("No") && !any(&["no"]).holds("yes"));
        let between = Expected { min: Some(1), max: Some(60), ..Expected::default() };
        let held = ["1", "60", "1m", "0", "2m", "x"].map(|value| between.holds(value));
        assert_eq!(held, [true, true, true, false, false, false]);
        let clean = Expected { without: vec!["3des-cbc".into()], ..Expected::default() };
        let held =
            ["aes128-ctr", "aes128-ctr,3des-cbc", "+3des-cbc", "-3des-cbc"].map(|value| clean.holds(value));
        assert_eq!(held, [true, false, false, true]);
    }

    #[test]
    fn a_rule_says_what_is_wrong_with_it() {
        let said = |rule: &str| {
            let problems = parse(&format!("version: 1\nrules:\n- {{id: a, why: b, {rule}}}\n")).unwrap_err();
            problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
        };
        assert!(said("sever: low, module: x").contains("did you mean `severity`?"));
        assert!(said("severity: low").contains("checks nothing"));
        assert!(said("module: x, release: true").contains("split it"));
        assert!(said("file: {path: /x, mode: \"999\"}").contains("permission bits"));
    }
}
