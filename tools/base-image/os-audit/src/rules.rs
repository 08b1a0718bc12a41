//! The rule types, and the built-in rules.

mod document;

use std::collections::BTreeSet;

use cluster_records::{AcceptedValues, SettingSyntax};
use hardening::Scale;
use records::Severity;

pub(crate) use self::document::parse;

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
    /// Arguments that no service may pass to a PAM module.
    Pam {
        module: String,
        forbidden_arguments: Vec<String>,
    },
    Sudo(SudoCheck),
    Sources(AptSourceCheck),
    /// Whether dnf and zypper verify the signatures of packages.
    RpmSignatures,
    /// Whether apk's repositories belong to the installed release.
    ApkRelease,
    Release,
}

/// A way in which sudo or doas waives the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SudoCheck {
    /// `NOPASSWD` in sudoers, or `nopass` in doas.conf.
    Password,
    /// `!authenticate` or `exempt_group` in sudoers.
    Authenticate,
}

/// The programs that may be setuid or setgid.
#[derive(Clone, Debug)]
pub(crate) struct SetuidPolicy {
    /// Absolute paths, and file names in any directory.
    pub(crate) allowed: BTreeSet<String>,
    /// If set, the programs that packages ship with these bits are allowed. The names identify them where the
    /// package database has no modes.
    pub(crate) packaged: Option<BTreeSet<String>>,
}

/// The required state of a service.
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
    pub(crate) skipped: SkippedPaths,
}

/// The paths that an [`AccessRule`] leaves out although they match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SkippedPaths {
    None,
    Directories,
    EmptyDirectories,
}

#[derive(Clone, Debug)]
pub(crate) struct ContentRule {
    pub(crate) paths: Vec<String>,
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
    /// Setuid or setgid programs that the policy does not allow.
    Setuid(SetuidPolicy),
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
        assert!(errors_for("release: false").contains("expected true"));
        assert!(errors_for("file: {path: /x, mode: \"999\"}").contains("permission bits"));
    }
}
