//! Records of operating system audits: findings, remedies and the summary.

use records::Finding;
use serde::{Deserialize, Serialize};

/// The result of checking an operating system against one rule: a finding with its remedy.
///
/// `check` is the rule's name. `file` is a path in the audited system, with links resolved within that
/// system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AuditFinding {
    /// The fields common to all findings.
    #[serde(flatten)]
    pub finding: Finding,
    /// The rule's identifiers in benchmarks, such as `CIS Ubuntu 24.04 5.1.20`.
    #[serde(default)]
    pub standards: Vec<String>,
    /// The fix that os-harden applies; null if none is needed, or only an administrator who knows the host
    /// can make it.
    #[serde(default)]
    pub remedy: Option<Remedy>,
}

impl AuditFinding {
    /// The words in `why` for a module or a service on which the host depends.
    pub const IN_USE: &str = "it is in use";
}

/// A desired state that fixes a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Remedy {
    /// A file or directory must have these permissions and owners.
    Access {
        /// Path of the file or directory.
        path: String,
        /// The permission bits in octal, such as `0640`.
        mode: String,
        /// The owning user's name; null to leave it unchanged.
        owner: Option<String>,
        /// The owning group's name; null to leave it unchanged.
        group: Option<String>,
        /// The bits that the rule forbids, in octal. os-harden only clears these and sets the sticky bit.
        /// Null means all bits that `mode` lacks.
        #[serde(default)]
        forbidden: Option<String>,
    },
    /// A file must have this content, or must not exist.
    File {
        /// Path of the file to write or remove.
        path: String,
        /// The file's content; null if the file must not exist.
        content: Option<String>,
        /// The permission bits of a newly created file, in octal.
        mode: String,
        /// The group of a newly created file; null for root's group.
        group: Option<String>,
        /// Whether an existing file keeps its content.
        #[serde(default)]
        keep_existing: bool,
        /// Whether the remedy applies only to images, because it would harm a running host.
        #[serde(default)]
        image_only: bool,
    },
    /// A kernel parameter must have this value.
    Sysctl {
        /// The parameter's dotted name, such as `kernel.kptr_restrict`.
        key: String,
        /// The value to set the kernel parameter to.
        value: String,
        /// The values that already satisfy the audit rule, and so are never replaced.
        #[serde(default)]
        accepted: Option<AcceptedValues>,
    },
    /// The SSH daemon's effective configuration must have this value.
    Sshd {
        /// The `sshd_config` keyword.
        keyword: String,
        /// The value to set the `sshd_config` keyword to.
        value: String,
        /// The values that already satisfy the audit rule, and so are never replaced.
        #[serde(default)]
        accepted: Option<AcceptedValues>,
    },
    /// A kernel module must not be loadable.
    Module {
        /// The name of the kernel module to disable.
        name: String,
    },
    /// A systemd unit must be masked.
    Mask {
        /// The name of the systemd unit to mask.
        unit: String,
    },
    /// A key-value file must have this setting.
    Setting {
        /// Path of the key-value file to edit.
        path: String,
        /// The syntax in which the file writes its keys and values.
        form: SettingSyntax,
        /// The setting's section; null if the file has no sections.
        section: Option<String>,
        /// The name of the setting in the file.
        key: String,
        /// The value to set the key to.
        value: String,
        /// The values that already satisfy the audit rule, and so are never replaced.
        #[serde(default)]
        accepted: Option<AcceptedValues>,
    },
    /// No line of a file may contain this word.
    Word {
        /// Path of the file that must not contain the word.
        path: String,
        /// The forbidden word.
        word: String,
        /// Restricts the remedy to lines that also contain this word; null for all lines.
        with: Option<String>,
    },
    /// A file system must be mounted with these options.
    Mount {
        /// The mount point.
        path: String,
        /// The missing mount options.
        options: Vec<String>,
    },
    /// An account without a password must be locked.
    Lock {
        /// The name of the user account to lock.
        name: String,
    },
}

/// The values that pass a rule: those that meet all of these conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
#[cfg_attr(feature = "schema", schemars(rename = "Accepted"))]
pub struct AcceptedValues {
    /// Allowed values. A stricter umask, mode, algorithm list or `PermitRootLogin` also passes. Empty for any
    /// value.
    pub any: Vec<String>,
    /// The lowest allowed number; null for no limit.
    pub min: Option<i64>,
    /// The highest allowed number; null for no limit.
    pub max: Option<i64>,
    /// Items that a comma-separated list must not have.
    pub without: Vec<String>,
}

/// The syntax of a key-value file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", schemars(rename = "SettingForm"))]
pub enum SettingSyntax {
    /// `KEY value`, as in login.defs.
    Words,
    /// `key = value`, with or without sections, as in systemd's files.
    #[default]
    Equals,
    /// `Key "value";`, as in apt's files.
    Apt,
}

/// The kind of system that was audited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", schemars(rename = "AuditPlace"))]
pub enum AuditTargetKind {
    /// The running host.
    Machine,
    /// A root file system in a directory.
    Tree,
    /// The file system of an image.
    Image,
}

/// The summary that ends an audit. If it is missing, the output was truncated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "audit")]
pub struct Audit {
    /// The audited system as the user named it, or the hostname of a running host.
    pub target: String,
    /// The kind of the audited system.
    pub place: AuditTargetKind,
    /// The profile of rules that was applied.
    pub profile: String,
    /// The system's distribution and release, such as `debian-12`; null if it declares none.
    pub distro: Option<String>,
    /// Number of findings whose rule is satisfied.
    pub pass: u64,
    /// Number of findings that show a working but risky configuration.
    pub warn: u64,
    /// Number of findings whose rule is violated.
    pub fail: u64,
    /// Number of findings whose result could not be determined.
    pub unknown: u64,
    /// Number of findings whose rule does not apply to this system.
    pub not_applicable: u64,
    /// Directories that were skipped because other file systems are mounted on them.
    pub unseen: Vec<String>,
    /// The absolute path of a tree, with links resolved; null for a host or an image.
    #[serde(default)]
    pub root: Option<String>,
    /// The SHA-256 of the system's machine ID; null if it has none.
    #[serde(default)]
    pub machine_id_sha256: Option<String>,
}
