//! What an operating system is like, and what would mend it.

use records::Finding;
use serde::{Deserialize, Serialize};

/// A rule for an operating system, held against one: a finding, and what would mend it.
///
/// `check` is the rule's name, `file` a path of the system that was judged, links followed
/// as from inside it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AuditFinding {
    /// What every finding says.
    #[serde(flatten)]
    pub finding: Finding,
    /// What benchmarks call the rule, such as `CIS Ubuntu 24.04 5.1.20`.
    #[serde(default)]
    pub standards: Vec<String>,
    /// What os-harden does about it; null if nothing is to be done, or only somebody who knows the
    /// machine can do it.
    #[serde(default)]
    pub remedy: Option<Remedy>,
}

/// One thing that has to be so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Remedy {
    /// A file or directory has these permission bits and owners.
    Access {
        /// The path.
        path: String,
        /// The bits in octal, such as `0640`.
        mode: String,
        /// The user's name; null to leave it.
        owner: Option<String>,
        /// The group's name; null to leave it.
        group: Option<String>,
        /// The bits that the rule forbids, in octal. os-harden only clears these and sets the sticky
        /// bit; null stands for all that `mode` lacks.
        #[serde(default)]
        forbidden: Option<String>,
    },
    /// A file has this content; null if there should be none.
    File {
        /// The path.
        path: String,
        /// What is in it.
        content: Option<String>,
        /// The permission bits of a new one, in octal.
        mode: String,
        /// The group of a new one; null for root's.
        group: Option<String>,
        /// Whether an existing file keeps its content.
        #[serde(default)]
        keep_existing: bool,
        /// Whether this is only for images, and would harm a running machine.
        #[serde(default)]
        image_only: bool,
    },
    /// A kernel parameter has this value.
    Sysctl {
        /// Its name with dots, such as `kernel.kptr_restrict`.
        key: String,
        /// The value.
        value: String,
        /// The values that pass, and so are never replaced.
        #[serde(default)]
        accepted: Option<Accepted>,
    },
    /// The SSH daemon goes by this value.
    Sshd {
        /// The keyword.
        keyword: String,
        /// The value.
        value: String,
        /// The values that pass, and so are never replaced.
        #[serde(default)]
        accepted: Option<Accepted>,
    },
    /// A kernel module cannot be loaded.
    Module {
        /// Its name.
        name: String,
    },
    /// Nobody can start a unit.
    Mask {
        /// Its name.
        unit: String,
    },
    /// A file of keys and values says this.
    Setting {
        /// The file.
        path: String,
        /// How it writes them.
        form: SettingForm,
        /// The section; null where there are none.
        section: Option<String>,
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// The values that pass, and so are never replaced.
        #[serde(default)]
        accepted: Option<Accepted>,
    },
    /// No line of a file has this word.
    Word {
        /// The file.
        path: String,
        /// The word.
        word: String,
        /// Only lines that have this one too are meant; null for all.
        with: Option<String>,
    },
    /// A file system is mounted with these options.
    Mount {
        /// Where.
        path: String,
        /// The options it lacks.
        options: Vec<String>,
    },
    /// An account without a password is locked.
    Lock {
        /// Its name.
        name: String,
    },
}

/// The values that pass a rule: those that meet all of these conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Accepted {
    /// One of these, or a stricter umask, mode, algorithm list or `PermitRootLogin`; empty for any value.
    pub any: Vec<String>,
    /// The lowest number; null for no limit.
    pub min: Option<i64>,
    /// The highest number; null for no limit.
    pub max: Option<i64>,
    /// Items that a comma-separated list must not have.
    pub without: Vec<String>,
}

/// How a file writes keys and values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SettingForm {
    /// `KEY value`, as login.defs.
    Words,
    /// `key = value`, in sections or not, as systemd's.
    #[default]
    Equals,
    /// `Key "value";`, as apt's.
    Apt,
}

/// What was judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum AuditPlace {
    /// The running machine.
    Machine,
    /// A tree of files.
    Tree,
    /// An image.
    Image,
}

/// What stands at the end of an audit. Without it the audit was cut off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "audit")]
pub struct Audit {
    /// What was judged, as it was named; a running machine by its hostname.
    pub target: String,
    /// What kind of thing that is.
    pub place: AuditPlace,
    /// The rules it was judged by.
    pub profile: String,
    /// Its distribution and release, such as `debian-12`; null if it does not say.
    pub distro: Option<String>,
    /// How many findings say that a rule is kept.
    pub pass: u64,
    /// How many say that it works, but asks for trouble.
    pub warn: u64,
    /// How many say that a rule is broken.
    pub fail: u64,
    /// How many say that nobody could tell.
    pub unknown: u64,
    /// How many say that a rule means nothing here.
    pub not_applicable: u64,
    /// Directories nobody looked into: other file systems are mounted there.
    pub unseen: Vec<String>,
    /// The absolute path of a tree, links resolved; null for a machine or an image.
    #[serde(default)]
    pub root: Option<String>,
    /// The SHA-256 of the system's machine ID; null if it has none.
    #[serde(default)]
    pub machine_id_sha256: Option<String>,
}
