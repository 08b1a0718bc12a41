//! Judges the keys that copy-diff suspects, and publishes the rows in which a copy is wrong.

use std::collections::BTreeMap;
use std::time::Instant;

use capture_stream::{Digester, Suspects, Verdict};
use cleaner::Cleaned;
use cli::Context;
use database::ReadOptions;
use database::capture::Goal;
use message::change;
use streaming_records::SourceColumns;

use super::{Failure, MAX_ROUND, Run};

const CONTEXT: &str = "reading a range again";
const MAX_NAMED_KEYS: usize = 20;
/// The size of the records above which the remaining suspects wait for the next comparison.
const MAX_RECORD_BYTES: usize = 64 << 20;

/// The hash of a key's row in the copy, and its record from the table.
#[derive(Default)]
struct Versions {
    copy: Option<u64>,
    table: Option<Vec<u8>>,
}

type Keys = BTreeMap<String, Versions>;

/// Names the wrong keys by their kind.
fn describe(keys: &Keys, has_more: bool) -> String {
    let kinds = [("missing", (false, true)), ("surplus", (true, false)), ("different", (true, true))];
    let parts = kinds.into_iter().filter_map(|(kind, presence)| {
        let wrong = keys
            .iter()
            .filter(|(_, versions)| (versions.copy.is_some(), versions.table.is_some()) == presence);
        let named: Vec<_> =
            wrong.clone().take(MAX_NAMED_KEYS).map(|(key, _)| format!("{key:.200}")).collect();
        if named.is_empty() { None } else { Some(format!("{} {kind}: {}", wrong.count(), named.join(" "))) }
    });
    parts.chain(has_more.then(|| "and more".to_owned())).collect::<Vec<_>>().join("; ")
}

impl Run<'_> {
    /// Answers the suspects of one comparison. Returns whether there were any.
    pub(super) fn judge_suspects(&mut self) -> Result<bool, Failure> {
        let waiting = self.broker.state().comparisons.iter().find_map(|((sink, name), comparison)| {
            let pass = comparison.pass.as_ref()?;
            let state = &self.tables.get(name)?.state;
            let is_answered = |suspects: &&Suspects| {
                state.verdicts.get(sink).is_some_and(|verdict| verdict.id == suspects.id)
            };
            let suspects = pass.suspects.as_ref().filter(|suspects| !is_answered(suspects))?;
            if state.phase.bookmark().is_some() && state.snapshot == pass.snapshot {
                Some((sink.clone(), name.clone(), suspects.clone()))
            } else {
                None
            }
        });

        let Some((sink, name, suspects)) = waiting else { return Ok(false) };
        // `None` makes the verdict void, so that copy-diff compares the range again.
        let wrong = match self.find_wrong_keys(&name, &suspects) {
            Err(Failure::Other(error)) if !self.stop.is_requested() => {
                cli::warn(format!("{name}: {error}"));
                None
            }
            result => result?,
        };

        let verdicts = &mut self.tables.entry(name.clone()).or_default().state.verdicts;
        let verdict = verdicts.entry(sink.clone()).or_default();
        *verdict =
            Verdict { id: suspects.id, is_void: wrong.is_none(), difference: verdict.difference.take() };

        let Some((keys, truncate)) = wrong.filter(|(keys, _)| !keys.is_empty()) else { return Ok(true) };
        let description = describe(&keys, suspects.has_more);
        cli::warn(format!("the copy of {name} in {sink} is wrong, and is repaired: {description}"));
        verdict.difference = Some((suspects.id, description));
        if suspects.has_more && suspects.range.is_none() {
            self.require_snapshot(&name, "too many rows of a copy are wrong")?;
            return Ok(true);
        }

        // A surplus row gets a delete, which belongs to no transaction. Its `src` is taken from the end of the truncate
        // record, which has the position at which the rows were read.
        let (_, source) = truncate.split_once(r#""after":null"#).unwrap_or_default();
        let to_record = |(key, versions): (String, Versions)| match versions.table {
            Some(record) => record,
            None => format!(r#"{{"record":"row_change","op":"d","before":{key},"after":null{source}"#)
                .into_bytes(),
        };
        self.send(
            &name,
            Cleaned { lines: keys.into_iter().flat_map(to_record).collect(), rejects: Vec::new() },
        )?;
        Ok(true)
    }

    /// Returns the suspects that no change explains, and a truncate record at the position of their rows. Returns `None`
    /// if that cannot be known.
    fn find_wrong_keys(
        &mut self,
        name: &str,
        suspects: &Suspects,
    ) -> Result<Option<(Keys, String)>, Failure> {
        let rules = self.rules(name);
        let source_columns = self.tables[name].state.columns.clone();
        let columns = self.job.cleaned_columns(rules, &source_columns)?;
        let mut keys: Keys = suspects
            .keys
            .iter()
            .map(|(key, copy)| (key.clone(), Versions { copy: *copy, table: None }))
            .collect();

        let Some(offset) = self.drop_changed_keys(name, &columns, suspects.offset, &mut keys)? else {
            return Ok(None);
        };
        if keys.is_empty() {
            return Ok(Some((keys, String::new())));
        }

        let options =
            ReadOptions { range: suspects.range.clone(), ..self.source.read_options(name, &rules.columns) };
        let rows = self.source.read_range(options).context(CONTEXT)?;
        let Some(mut rows) = rows.filter(|rows| rows.columns.extends(&source_columns)) else {
            return Ok(None);
        };
        if !self.unapproved_columns(name, &rows.columns).is_empty() {
            return Ok(None);
        }

        let digester = Digester::new(&columns);
        let mut cleaner = self.job.cleaner(rules, &rows.columns)?;
        let mut has_more = true;
        let mut bytes = 0;
        let mut committed_at = Instant::now();
        while has_more {
            let lines;
            (lines, has_more) = rows.next_lines().context(CONTEXT)?;
            for record in cleaner.clean(&lines)?.lines.split_inclusive(|byte| *byte == b'\n') {
                let row =
                    change::read(record.trim_ascii_end()).and_then(|change| change.after).unwrap_or_default();
                let (key, hash) = digester.key_and_hash(row.as_bytes());
                match keys.get_mut(&key) {
                    Some(versions) if versions.copy == Some(hash) || bytes > MAX_RECORD_BYTES => {
                        _ = keys.remove(&key);
                    }
                    Some(versions) => (versions.table, bytes) = (Some(record.to_vec()), bytes + record.len()),
                    None => {}
                }
            }

            // The other tables go on.
            if committed_at.elapsed() >= MAX_ROUND {
                self.read_log(Goal::Arrived)?;
                self.commit(true, false)?;
                committed_at = Instant::now();
            }
        }

        // A key that neither side has is no difference.
        keys.retain(|_, versions| versions.copy.is_some() || versions.table.is_some());
        let is_known = self.drop_changed_keys(name, &columns, offset, &mut keys)?.is_some();
        if !is_known {
            return Ok(None);
        }
        Ok(Some((keys, String::from_utf8_lossy(&rows.first_line()).into_owned())))
    }

    /// Publishes all changes so far, and removes the keys that the topic has from an offset on. Returns the topic's end
    /// offset, or `None` if the topic does not show all changes of the table since `offset`.
    fn drop_changed_keys(
        &mut self,
        name: &str,
        columns: &SourceColumns,
        offset: i64,
        keys: &mut Keys,
    ) -> Result<Option<i64>, Failure> {
        self.read_log_to_end()?;
        self.commit(true, false)?;
        if self.followed.get(name).is_none_or(|table| table.bookmark.lacks_cascades) {
            return Ok(None);
        }
        let topic = &self.tables[name].state.topic;
        Ok(self
            .broker
            .changed_keys(topic, offset, &Digester::new(columns), &mut |key| _ = keys.remove(key))?)
    }
}
