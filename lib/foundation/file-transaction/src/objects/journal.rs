//! The journal of the last apply: its target, and each object before and after.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use fault::{Context, Error, Result};
use records::Change;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const JOURNAL_VERSION: u32 = 1;

/// Identifies a server by named attributes, such as account and region. None of them may be a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerIdentity(BTreeMap<String, String>);

impl ServerIdentity {
    /// Creates a server identity with one attribute.
    pub fn new(attribute: &str, value: impl Into<String>) -> Self {
        Self(BTreeMap::new()).with(attribute, value)
    }

    /// Adds an identifying attribute, such as the account or region.
    #[must_use]
    pub fn with(mut self, attribute: &str, value: impl Into<String>) -> Self {
        self.0.insert(attribute.to_owned(), value.into());
        self
    }

    /// Whether both have an attribute in common, and agree on all that they have in common. A later
    /// release may record more attributes, and a login may lack the right to read one.
    pub fn matches(&self, other: &Self) -> bool {
        let mut shared_attribute_matches =
            self.0.iter().filter_map(|(name, value)| Some(other.0.get(name)? == value)).peekable();
        shared_attribute_matches.peek().is_some() && shared_attribute_matches.all(|is_equal| is_equal)
    }
}

impl fmt::Display for ServerIdentity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let attributes: Vec<_> = self.0.iter().map(|(name, value)| format!("{name} {value}")).collect();
        formatter.write_str(&attributes.join(", "))
    }
}

/// The content of a journal file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Transaction {
    version: u32,
    /// The server that the apply changed; absent in the journals of early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) target: Option<ServerIdentity>,
    #[serde(rename = "done")]
    pub(super) is_finished: bool,
    #[serde(rename = "moves")]
    pub(super) operations: Vec<Operation>,
}

/// The change of one object; `None` means that it does not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Operation {
    pub(super) name: String,
    pub(super) before: Option<Value>,
    pub(super) after: Option<Value>,
    /// The object as the server returned it after the write, with the fields that the server adds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) read_back: Option<Value>,
}

impl Operation {
    pub(super) fn new(name: &str, before: Option<Value>, after: Option<Value>) -> Self {
        Self { name: name.to_owned(), before, after, read_back: None }
    }

    pub(super) fn to_change_record(&self) -> Change {
        let pretty_json = |value: &Option<Value>| value.as_ref().map(|value| format!("{value:#}"));
        let before = pretty_json(&self.before);
        let after = pretty_json(&self.after);
        let change = crate::setting_change(&self.name, &self.name, before.as_deref(), after.as_deref());
        Change { path: None, ..change }
    }
}

impl Transaction {
    pub(super) fn start(target: ServerIdentity, operations: Vec<Operation>) -> Self {
        Self { version: JOURNAL_VERSION, target: Some(target), is_finished: false, operations }
    }

    pub(super) fn load(path: &Path) -> Result<Option<Self>> {
        if !path.exists() {
            return Ok(None);
        }
        let context = format!("reading {}", path.display());
        let journal_json = files::read(path, files::MAX_STATE_BYTES).context(&context)?;
        let transaction: Self = serde_json::from_slice(&journal_json).invalid(&context)?;
        if transaction.version > JOURNAL_VERSION {
            return Err(Error::invalid(context, "written by a newer release").hint("use the newer release"));
        }
        Ok(Some(transaction))
    }

    pub(super) fn store(&self, path: &Path) -> Result<()> {
        let context = format!("writing {}", path.display());
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory).context(&context)?;
        }
        let journal_json = serde_json::to_vec(self).invalid(&context)?;
        // Objects may hold secrets.
        files::replace(path, &journal_json, &files::Attributes::mode(0o600)).context(context)
    }
}

/// Returns the path that holds the unfinished transaction of `target` while another target uses the journal.
pub(super) fn suspended_path(journal: &Path, target: &ServerIdentity) -> PathBuf {
    let identity_hash = files::sha256_hex(target.to_string().as_bytes());
    let mut path = journal.as_os_str().to_owned();
    path.push(format!(".{identity_hash:.12}"));
    path.into()
}
