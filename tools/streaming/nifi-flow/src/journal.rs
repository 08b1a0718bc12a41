//! The journal that records an apply, so that it can be resumed or undone.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cli::{Context, Error};
use files::Attributes;
use nifi::PropertyDefaults;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::parameters::{self, Update, Updates};

/// The newest journal format that this release can read.
const FORMAT_VERSION: u64 = 1;

/// The state before and after one apply.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct JournalEntry {
    /// The flow before the apply; `None` if there was none.
    pub(crate) before: Option<Value>,
    /// The settings of the flow after the apply.
    pub(crate) after: BTreeMap<String, String>,
    /// The flow that an unfinished apply is writing; `None` once its result has been read back.
    #[serde(default)]
    #[serde(rename = "wanted")]
    pub(crate) pending_flow: Option<Value>,
    /// Whether the parameter context existed before the apply. If so, undo does not delete it.
    #[serde(default)]
    pub(crate) had_parameters: bool,
    /// The parameter changes that undo can revert.
    #[serde(default)]
    pub(crate) parameters: Updates,
    /// The URL of the NiFi that was changed; absent in the journals of earlier releases.
    #[serde(default)]
    pub(crate) url: Option<String>,
}

/// The settings of a flow, by component and name.
pub(crate) type FlowSettings = BTreeMap<String, String>;

/// The live flow and its parameters.
pub(crate) struct LiveState<'a> {
    pub(crate) settings: FlowSettings,
    parameters: Option<&'a BTreeMap<String, Value>>,
    defaults: &'a PropertyDefaults,
}

impl<'a> LiveState<'a> {
    pub(crate) fn new(
        flow: Option<&Value>,
        parameters: Option<&'a BTreeMap<String, Value>>,
        defaults: &'a PropertyDefaults,
    ) -> Self {
        let mut live_state = Self { settings: FlowSettings::new(), parameters, defaults };
        live_state.settings = live_state.settings_of(flow);
        live_state
    }

    pub(crate) fn settings_of(&self, flow: Option<&Value>) -> FlowSettings {
        flow.map_or_else(FlowSettings::new, |flow| {
            nifi::flatten_settings(&nifi::rendered_part(flow), self.defaults)
        })
    }

    fn matches_flow(&self, flow: Option<&Value>) -> bool {
        self.settings_of(flow) == self.settings
    }

    fn parameter(&self, name: &str) -> Option<&Value> {
        self.parameters?.get(name)
    }

    fn has_parameter(&self, name: &str, parameter: Option<&Value>) -> bool {
        let live_parameter = self.parameter(name);
        live_parameter.is_some() == parameter.is_some()
            && parameters::value(live_parameter) == parameters::value(parameter)
    }
}

impl JournalEntry {
    pub(crate) fn is_for(&self, url: &str) -> bool {
        self.url.as_deref().is_none_or(|recorded| recorded == url)
    }

    /// Records the changes of an apply. A resumed apply keeps the old values that were recorded first.
    pub(crate) fn record_changes(&mut self, flow: &Value, updates: &Updates) {
        self.pending_flow = Some(flow.clone());
        for (name, update) in updates {
            if let Some(update) = update.redacted() {
                let journaled_update = self.parameters.entry(name.clone()).or_insert_with(|| update.clone());
                journaled_update.after = update.after;
            }
        }
    }

    /// Returns the updates that restore the parameters.
    pub(crate) fn reverts(&self, live: &LiveState) -> Updates {
        let changed_parameters =
            self.parameters.iter().filter(|(name, update)| !live.has_parameter(name, update.before.as_ref()));
        let reverts = changed_parameters.map(|(name, update)| {
            let live_parameter = live.parameter(name).map(parameters::writable_fields);
            (name.clone(), Update { before: live_parameter, after: update.before.clone() })
        });
        reverts.collect()
    }

    /// Whether the live state is the result of this apply, or of a killed undo of it.
    fn is_consistent_with(&self, live: &LiveState) -> bool {
        let mut settings = live.settings.clone();
        if self.url.is_none() {
            // Earlier releases recorded nothing of the groups themselves.
            settings.retain(|name, _| !name.contains(nifi::GROUP_KEY) || self.after.contains_key(name));
        }
        let is_expected = |(name, update): (&String, &Update)| {
            [&update.before, &update.after].iter().any(|recorded| live.has_parameter(name, recorded.as_ref()))
        };
        (settings == self.after || live.matches_flow(self.before.as_ref()))
            && self.parameters.iter().all(is_expected)
    }
}

/// The journal files of one pipeline. An apply in progress has its own file, so that it does not overwrite
/// the last completed one.
pub(crate) struct Journal {
    pipeline: String,
    completed_path: PathBuf,
    pending_path: PathBuf,
}

impl Journal {
    /// Locates the journal of a pipeline in a parent group. The root group of each NiFi has a unique ID, so
    /// different servers get different files.
    pub(crate) fn new(dir: &Path, pipeline: &str, parent_id: &str) -> Self {
        let file_stem = format!("{pipeline}-{}", &files::sha256_hex(parent_id.as_bytes())[..12]);
        Self {
            pipeline: pipeline.to_owned(),
            completed_path: dir.join(format!("{file_stem}.json")),
            pending_path: dir.join(format!("{file_stem}.begun.json")),
        }
    }

    /// Whether the pipeline has a journal, but only for another NiFi or parent group.
    pub(crate) fn is_only_for_other_parents(&self) -> bool {
        let is_journal = |name: &str| {
            let hash =
                name.strip_prefix(&format!("{}-", self.pipeline)).and_then(|rest| rest.split_once('.'));
            hash.is_some_and(|(hash, _)| {
                hash.len() == 12 && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
            })
        };

        let mut files =
            self.completed_path.parent().and_then(|dir| dir.read_dir().ok()).into_iter().flatten().flatten();
        !self.completed_path.exists()
            && !self.pending_path.exists()
            && files.any(|file| is_journal(&file.file_name().to_string_lossy()))
    }

    /// Returns the apply that was killed or failed after it had changed something.
    pub(crate) fn unfinished(&self, live: &LiveState) -> Option<JournalEntry> {
        read_entry(&self.pending_path).ok().flatten().filter(|entry| is_partly_applied(entry, live))
    }

    /// Records an apply before it changes anything.
    pub(crate) fn begin(&self, entry: &JournalEntry) -> cli::Result<()> {
        write_entry(&self.pending_path, entry)
    }

    /// Records the completed apply, and removes the pending entry.
    pub(crate) fn finish(&self, entry: &JournalEntry) -> cli::Result<()> {
        write_entry(&self.completed_path, entry)?;
        remove_if_exists(&self.pending_path)
    }

    /// Returns the apply that produced the live state; `None` if the flow was changed by other means since.
    /// Fails if there is nothing to undo.
    pub(crate) fn last_apply(&self, live: &LiveState) -> cli::Result<Option<JournalEntry>> {
        let pending_entry = read_entry(&self.pending_path)?;
        let completed_entry = read_entry(&self.completed_path)?;
        let has_changed_nothing =
            |entry: &JournalEntry| live.matches_flow(entry.before.as_ref()) && entry.reverts(live).is_empty();
        if completed_entry.is_none() && pending_entry.as_ref().is_none_or(has_changed_nothing) {
            let reason = format!("nothing to undo: there is no {}", self.completed_path.display());
            return Err(Error::invalid("undoing the last change", reason));
        }
        let pending_entry = pending_entry.filter(|entry| is_partly_applied(entry, live));
        Ok(pending_entry.or_else(|| completed_entry.filter(|entry| entry.is_consistent_with(live))))
    }

    /// Removes an entry that was undone. Undoing an unfinished apply keeps the last completed one.
    pub(crate) fn discard(&self, entry: &JournalEntry) -> cli::Result<()> {
        if entry.pending_flow.is_none() {
            remove_if_exists(&self.completed_path)?;
        }
        remove_if_exists(&self.pending_path)
    }
}

/// Whether an unfinished apply has taken effect: the flow is the pending one, or only parameters have changed
/// so far.
fn is_partly_applied(entry: &JournalEntry, live: &LiveState) -> bool {
    if live.matches_flow(entry.before.as_ref()) {
        !entry.reverts(live).is_empty()
    } else {
        live.matches_flow(entry.pending_flow.as_ref())
    }
}

fn read_entry(path: &Path) -> cli::Result<Option<JournalEntry>> {
    if !path.exists() {
        return Ok(None);
    }
    let entry_json = files::read_versioned(path, FORMAT_VERSION).context("reading the last change")?;
    serde_json::from_slice(&entry_json).invalid(format!("reading {}", path.display()))
}

fn write_entry(path: &Path, entry: &JournalEntry) -> cli::Result<()> {
    let context = format!("writing {}", path.display());
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).context(&context)?;
    }
    let entry_json = serde_json::to_vec(entry).invalid(&context)?;
    files::replace(path, &entry_json, &Attributes::mode(0o600)).context(context)
}

fn remove_if_exists(path: &Path) -> cli::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).context(format!("removing {}", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn flow(processor: &str) -> Value {
        json!({"flowContents": {"name": "shop", "processors": [{"identifier": nifi::uuid(processor), "name": processor, "type": "T"}]}})
    }

    fn settings(flow: &Value) -> BTreeMap<String, String> {
        nifi::flatten_settings(flow, &PropertyDefaults::default())
    }

    #[test]
    fn each_parent_group_has_its_own_journal() {
        let dir = Path::new("/keep");
        assert_ne!(
            Journal::new(dir, "shop", "a").completed_path,
            Journal::new(dir, "shop", "b").completed_path
        );
        assert_eq!(Journal::new(dir, "shop", "../../a").completed_path.parent(), Some(dir));
    }

    #[test]
    fn a_failed_apply_keeps_the_last_entry_and_an_interrupted_one_has_its_own() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::new(dir.path(), "shop", "root");
        let defaults = PropertyDefaults::default();
        let last_apply = |live: &Value| journal.last_apply(&LiveState::new(Some(live), None, &defaults));
        let [a, b, c, d] = ["a", "b", "c", "d"].map(flow);
        assert_eq!(last_apply(&a).unwrap_err().status(), 2);

        let completed_entry =
            JournalEntry { before: Some(a.clone()), after: settings(&b), ..JournalEntry::default() };
        journal
            .begin(&JournalEntry {
                before: Some(a.clone()),
                pending_flow: Some(b.clone()),
                ..JournalEntry::default()
            })
            .unwrap();

        journal.finish(&completed_entry).unwrap();
        assert_eq!(last_apply(&b).unwrap().as_ref(), Some(&completed_entry));

        let pending_entry = JournalEntry {
            before: Some(b.clone()),
            pending_flow: Some(c.clone()),
            ..JournalEntry::default()
        };
        journal.begin(&pending_entry).unwrap();

        // Three cases: the apply failed, it was killed after the change, and another user changed the flow.
        assert_eq!(last_apply(&b).unwrap().as_ref(), Some(&completed_entry));
        assert_eq!(last_apply(&c).unwrap().as_ref(), Some(&pending_entry));
        assert_eq!(last_apply(&d).unwrap(), None);

        // A killed undo can be finished.
        assert_eq!(last_apply(&a).unwrap().as_ref(), Some(&completed_entry));
        // An apply resumes an interrupted one, so that undo reverts both.
        let unfinished_apply =
            |live: &Value| journal.unfinished(&LiveState::new(Some(live), None, &defaults));
        assert_eq!([unfinished_apply(&c), unfinished_apply(&b)], [Some(pending_entry.clone()), None]);

        journal.discard(&pending_entry).unwrap();
        assert_eq!(last_apply(&b).unwrap().as_ref(), Some(&completed_entry));
        journal.discard(&completed_entry).unwrap();
        assert_eq!(last_apply(&b).unwrap_err().status(), 2);
    }
}
