//! The document that was applied last: reads it from the control planes, compares, and records this run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use cli::Context;
use cluster_records::{AppliedChange, AppliedDocument, ChangeSummary};
use platform::{KeyChange, Platform, SafeDefault, plain_key};
use records::ChangeClass;
use serde_json::Value;

use super::parts::{Init, Join, Selection};
use crate::hosts::Hosts;
use crate::lock::operator;
use crate::outcome::Outcome;
use crate::part::ListedPart;
use crate::remote::Remote;
use crate::reply::{HostResult, Hosted};
use crate::run::Run;

const MAX_CHANGES: usize = 1000;

/// The record of the last run, and the recording of this one.
///
/// A run calls `read` and `compare` in its preflight, `begin` before its first change, `finish_part` after each part,
/// and `finish` at its end.
#[derive(Default)]
pub(super) struct Applied {
    /// The newest copy; `None` if the cluster has none.
    record: Option<AppliedDocument>,
    /// Whether a control plane lacks that copy.
    is_incomplete: bool,
    /// The document in it.
    pub(super) platform: Option<Platform>,
    /// The keys that this run's document changes.
    pub(super) changes: Vec<KeyChange>,
    /// This run's document, without secrets; `None` if the run is not recorded.
    text: Option<String>,
    /// The run's `--part`.
    parts: Option<String>,
    /// The time at which this run has started to change the cluster.
    started_at: Option<String>,
    /// The number of changes that the run had printed at the last write.
    recorded_count: usize,
    /// Whether the part `init` or `join` has changed something.
    has_set_up_nodes: bool,
}

fn digest(value: &Value) -> String {
    files::sha256_hex(value.to_string().as_bytes())
}

fn in_effect(text: &str, held: &[SafeDefault]) -> Option<Platform> {
    platform::parse(&platform::without_defaults(text, held)?).ok()
}

/// Returns the document as it was in effect; `None` if it is of a later release.
fn read_platform(record: &AppliedDocument) -> Option<Platform> {
    if record.version != AppliedDocument::VERSION {
        return None;
    }
    let mut held = SafeDefault::ALL.to_vec();
    if let Some(keys) = &record.held_defaults {
        held.retain(|default| keys.iter().any(|key| key == default.key()));
    }
    in_effect(&record.document, &held)
}

fn held_keys(run: &Run) -> Vec<String> {
    run.document.held_defaults.iter().map(|default| default.key().to_owned()).collect()
}

/// Returns each control plane's copy; `None` for one that has none.
fn read_copies(run: &mut Run, planes: &Hosts) -> Outcome<Vec<Option<AppliedDocument>>> {
    let command =
        Remote::host_script("show").arg(AppliedDocument::PATH).fan_options(&["--limit-output", "67108864"]);
    let mut copies = Vec::new();
    for result in run.fan_out(planes, &command)?.results()? {
        match parse_copy(result) {
            Ok(copy) => copies.push(copy),
            Err(reason) => {
                run.report.message(format!("a copy of the applied document is not read: {reason}"));
                copies.push(None);
            }
        }
    }

    Ok(copies)
}

fn parse_copy(result: HostResult) -> Result<Option<AppliedDocument>, String> {
    let host = result.host.clone();
    let output = result.into_output()?;
    // A login shell may print a banner first.
    let Some(line) = output.lines().find(|line| line.starts_with('{')) else { return Ok(None) };
    serde_json::from_str(line).map(Some).map_err(|error| format!("{host}: {error}"))
}

impl Applied {
    pub(super) fn read(run: &mut Run, parts: Option<String>) -> Outcome<Self> {
        let mut applied = Self { parts, ..Self::default() };
        let planes =
            run.hosts().control_planes().filter(|host| host.has_joined() || host.has_unfinished_restore());
        let copies = read_copies(run, &planes)?;
        applied.record = copies.iter().flatten().max_by_key(|copy| copy.serial).cloned();
        applied.is_incomplete = copies.iter().any(|copy| *copy != applied.record);

        if let Some(record) = &applied.record {
            applied.platform = read_platform(record);
            if applied.platform.is_none() {
                let why = format!(
                    "the document that {} applied at {} is of a later release, and is not compared",
                    record.by, record.time
                );
                run.report_unchecked(
                    &run.cluster(),
                    "applied-document",
                    why,
                    "install that release of Bareplane",
                );
            }
        }

        Ok(applied)
    }

    /// Compares this run's document with the record. From here on, the run is recorded.
    pub(super) fn compare(&mut self, run: &Run) {
        let text = run.platform().redact(&run.document.text);
        let wanted = text.as_deref().and_then(|text| in_effect(text, &run.document.held_defaults));
        let is_of_later_release = self.record.is_some() && self.platform.is_none();
        if wanted.is_some() && !is_of_later_release {
            self.text = text;
        }

        if let Some(before) = &self.platform
            && let Some(after) = &wanted
        {
            self.changes = platform::changes(before, after);
            // A swap of the addresses adds none.
            let has_same_addresses = before.all_vips().count() == after.all_vips().count()
                && before.all_vips().all(|vip| after.all_vips().any(|other| other == vip));
            self.changes.retain(|change| change.key != "network.extra_vips" || !has_same_addresses);
        }
    }

    pub(super) fn is_recorded(&self) -> bool {
        self.text.is_some()
    }

    /// Returns the hosts that keep the record. On a machine without a cluster, it would hide that of a backup.
    pub(super) fn holders(&self, run: &Run) -> Hosts {
        run.hosts()
            .control_planes()
            .filter(|host| host.has_joined() || (host.is_selected && self.has_set_up_nodes))
    }

    /// Whether a run of all parts on all hosts has shown that the record describes the cluster.
    pub(super) fn is_confirmed(&self) -> bool {
        self.record.as_ref().is_some_and(|record| record.is_confirmed)
    }

    /// Keeps this run out of the record.
    pub(super) fn do_not_record(&mut self) {
        self.text = None;
    }

    fn history(&self) -> &[AppliedChange] {
        self.record.as_ref().map_or(&[], |record| &record.changes)
    }

    /// Whether an earlier run has changed the key, but not on all hosts.
    pub(super) fn is_pending(&self, key: &str) -> bool {
        self.history().iter().any(|change| change.is_pending && change.key == key)
    }

    /// Whether some host may still have another value of the key.
    pub(super) fn is_changing(&self, key: &str) -> bool {
        self.is_pending(key) || self.changes.iter().any(|change| change.key == key)
    }

    /// Prints the keys by class, the gravest first, and adds the dangers among them.
    pub(super) fn summarize(&self, run: &mut Run) {
        let pending = self.history().iter().filter(|old| old.is_pending).map(|old| (&old.key, old.class));
        // A key has the class of its last change.
        let classes: BTreeMap<_, _> =
            pending.chain(self.changes.iter().map(|new| (&new.key, new.class))).collect();
        for class in ChangeClass::ALL.into_iter().rev() {
            let keys: Vec<_> =
                classes.iter().filter(|entry| *entry.1 == class).map(|entry| (*entry.0).clone()).collect();
            if run.is_plan() && !keys.is_empty() {
                run.report.records(&[Hosted { host: None, inner: ChangeSummary { class, keys } }]);
            }
        }

        if run.is_running() && self.is_recorded() {
            for change in &self.changes {
                self.check(run, change);
            }
        }
    }

    /// An old copy of the document must not undo a colleague's work, delete data or remove a protection.
    fn check(&self, run: &mut Run, change: &KeyChange) {
        let key = &change.key;
        // An earlier change is undone if this one brings back the value from before it.
        let new_digest = digest(&change.after);
        let undone = self.history().iter().rfind(|old| old.key == *key && old.before_sha256 == new_digest);

        // The document must name an add-on's removal, so no old copy causes it.
        let deletes_data = change.class == ChangeClass::DeletesData && change.item_of("addons").is_none();

        let (check, why) = if let Some(old) = undone
            && old.by != operator()
        {
            let why = format!(
                "this document takes back the change of {key} that {} applied at {}",
                old.by, old.time
            );
            ("taken-back", why)
        } else if deletes_data {
            ("deletes-data", format!("this change of {key} deletes data"))
        } else if change.removes_protection() {
            ("removes-protection", format!("this change of {key} removes a protection"))
        } else {
            return;
        };

        let fix = "if your copy is out of date, update it; `etcd-check applied` on a control plane prints the cluster's";
        run.add_danger(&plain_key(key), run.finding(&run.cluster(), check, why, fix));
    }

    /// Records the document before the first change, if it is another one.
    pub(super) fn begin(&mut self, run: &mut Run) -> Outcome {
        if self.changes.is_empty() { Ok(()) } else { self.write(run, |_| ()) }
    }

    /// Records a part that has changed something.
    pub(super) fn finish_part(&mut self, run: &mut Run, name: &str) -> Outcome {
        if name.is_empty() || run.report.change_count == self.recorded_count {
            return Ok(());
        }
        self.has_set_up_nodes |= name == Init.title() || name == Join.title();
        self.write(run, |record| record.last_part = Some(name.to_owned()))
    }

    /// Records the end of the run. One that has changed nothing leaves the record as it is.
    pub(super) fn finish(&mut self, run: &mut Run, selection: &Selection) -> Outcome {
        let has_all_hosts = run.selected().len() == run.inventory.len();
        let has_all_parts = selection.has_all();

        let complete = |record: &mut AppliedDocument| {
            record.is_finished = true;
            record.is_confirmed |= has_all_hosts && has_all_parts;
            for change in &mut record.changes {
                if has_all_hosts && selection.applies_key(&change.key) {
                    change.is_pending = false;
                }
            }
        };

        // Try the edit on a copy, to see whether it would change the record.
        let mut completed = self.record.clone();
        if let Some(record) = &mut completed
            && let Some(text) = &self.text
        {
            record.document.clone_from(text);
            record.held_defaults = Some(held_keys(run));
            record.lock = read_lock_file(run);
            complete(record);
        }
        if completed.is_some() && completed == self.record && !self.is_incomplete {
            return Ok(());
        }

        self.write(run, complete)
    }

    fn write(&mut self, run: &mut Run, edit: impl FnOnce(&mut AppliedDocument)) -> Outcome {
        let planes = self.holders(run);
        if run.is_plan() || planes.is_empty() {
            return Ok(());
        }

        let Some(text) = self.text.clone() else {
            return Ok(());
        };

        let mut record = self.record.clone().unwrap_or_default();
        if self.started_at.is_none() {
            self.start_record(run, &mut record, text);
        }
        record.version = AppliedDocument::VERSION;
        record.serial += 1;
        record.lock = read_lock_file(run);
        edit(&mut record);

        let json = serde_json::to_string(&record).invalid("recording the run")?;
        let file = run.work.write("applied.json", json + "\n")?;
        self.record = Some(record);

        let is_everywhere = leave_record(run, &planes, file, AppliedDocument::PATH)?;
        self.is_incomplete = !is_everywhere;
        self.recorded_count = run.report.change_count;
        Ok(())
    }

    /// Makes the record that of this run, whose changes are pending.
    fn start_record(&mut self, run: &Run, record: &mut AppliedDocument, document: String) {
        let by = operator();
        let time = run.history.time.clone();
        record.changes.extend(self.changes.iter().map(|change| AppliedChange {
            key: change.key.clone(),
            class: change.class,
            before_sha256: digest(&change.before),
            by: by.clone(),
            time: time.clone(),
            is_pending: true,
        }));
        record.changes.drain(..record.changes.len().saturating_sub(MAX_CHANGES));
        self.started_at = Some(time.clone());

        record.document = document;
        record.held_defaults = Some(held_keys(run));
        record.by = by;
        record.time = time;
        record.select.clone_from(&run.options.select);
        record.parts.clone_from(&self.parts);
        record.last_part = None;
        record.is_finished = false;
    }
}

/// Copies a file to the control planes, and returns whether all have it. The document asks for no such change, so none
/// is printed.
pub(super) fn leave_record(run: &mut Run, planes: &Hosts, file: String, target: &str) -> Outcome<bool> {
    let count = run.report.change_count;
    let (result, lines) = run.attempt(|run| run.copy(planes, &[file], target))?;
    run.report.change_count = count;

    if result.is_err() {
        run.report.replay(&lines);
        let why = "not every control plane has the record of this run";
        run.report_unchecked(&run.cluster(), "applied-document", why, "repair it, and run this again");
    }
    Ok(result.is_ok())
}

fn read_lock_file(run: &Run) -> Option<String> {
    fs::read_to_string(Path::new(&run.document.path).with_extension("lock")).ok()
}
