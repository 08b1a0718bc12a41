//! Turns one topic's rows and change records into changes of its table.

use std::borrow::Cow;
use std::collections::BTreeMap;

use change_merge::{KeyGuard, Line, Merger, copy_columns};
use lake::iceberg::{Committed, Key, Result, TableWriter};
use lake::{ColumnType, CommittedOffsets, InvalidRow, Schema, SourceTypes};
use message::change::{Decoder, Event, Op, Position, RowChange, Truncate, has_debezium_headers, is_change};
use streaming_records::SourceColumns;

use super::target::{TableTarget, parse_version};
use crate::loader::RowFitter;
use crate::row::Row;

/// The size of the lines at which changes are merged. Each merge reads the keys of the table's files.
const MAX_WAITING_BYTES: usize = 128 << 20;
/// Changes that come straight from a source's log are merged earlier, to save memory: at this size, plus so much for
/// each stored row that reading the keys stays cheap in comparison.
const EARLY_MERGE_BYTES: usize = 4 << 20;
const EARLY_MERGE_BYTES_PER_ROW: usize = 24;

/// A number of waiting records that is never reached, so that only their size decides.
const NO_RECORD_LIMIT: usize = usize::MAX / 2;

/// The property with the key that the source had at the last commit.
const SOURCE_KEY: &str = "bareplane.source-key";

/// What became of a row.
pub(super) enum Outcome {
    /// It is written, or waits in the merger, which may still skip or reject it.
    Accepted,
    /// A delete. Debezium's next record may need the deleted row, so no commit should follow.
    Deleted,
    /// A record that changes no row.
    Skipped,
    Invalid(InvalidRow),
    /// A change record that no `--reject` may pass over, since the table would then differ from its source.
    Refused {
        reason: String,
        hint: String,
    },
}

/// The settings of a run that decide how rows are written.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub(super) struct RowPolicy<'a> {
    pub(super) topic: &'a str,
    pub(super) fitter: &'a RowFitter,
    pub(super) source_types: &'a SourceTypes,
    /// The key that the source declares, and that of `--key`, which overrides it.
    pub(super) source_key: &'a [String],
    pub(super) own_key: &'a [String],
    pub(super) may_widen: bool,
    pub(super) keeps_changes: bool,
    /// Whether the input is a topic with several partitions.
    pub(super) is_partitioned: bool,
    /// Whether the rows are those of a snapshot that replaces the table.
    pub(super) is_snapshot: bool,
}

pub(super) struct TopicWriter {
    pub(super) target: TableTarget,
    pub(super) has_key: bool,
    pub(super) has_unwrapped_rows: bool,
    decoder: Decoder,
    /// The source's declaration, until the first row compares the keys.
    declared: Option<SourceColumns>,
    guard: KeyGuard<Key>,
    merger: Merger<Key>,
    early_merge_bytes: usize,
    /// Whether the table has the columns of Kafka Connect's wrapper, as earlier releases created them.
    stores_wrapper: bool,
}

/// The result for one row. The error of a `Result` around it is a failure of the whole table.
type Checked<T> = std::result::Result<T, InvalidRow>;

pub(super) fn invalid(reason: impl std::fmt::Display) -> Outcome {
    Outcome::Invalid(InvalidRow { field: None, reason: reason.to_string() })
}

/// Returns a decoder that keeps the fields which `add.fields` has added to flattened changes, and these columns.
pub(super) fn new_decoder<'a>(columns: impl Iterator<Item = &'a str>) -> Decoder {
    let mut decoder = Decoder::default();
    decoder.keep_metadata(columns.filter(|name| name.starts_with("__")).chain(["*"]));
    decoder
}

impl TopicWriter {
    pub(super) fn new(table: TableWriter, declared: SourceColumns, accepts_gaps: bool) -> Self {
        let names = || table.schema().columns().iter().map(|column| &*column.name);
        let has_key = table.key().next().is_some();
        Self {
            has_key,
            has_unwrapped_rows: false,
            decoder: new_decoder(names()),
            declared: Some(declared),
            guard: KeyGuard::new(Vec::new(), None),
            merger: Merger::default(),
            early_merge_bytes: early_merge_bytes(&table),
            stores_wrapper: names().any(|name| name == "payload")
                && names().all(|name| name == "schema" || name == "payload"),
            target: TableTarget::new(table, accepts_gaps),
        }
    }

    /// Whether a commit is due.
    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.target.table.is_full() || self.merger.has_reached(NO_RECORD_LIMIT, MAX_WAITING_BYTES)
    }

    fn has_waiting_changes(&self) -> bool {
        !self.merger.is_empty() || !self.guard.is_empty()
    }

    /// Merges the waiting changes into the next commit. Returns whether some still wait for their old row, which
    /// `is_last` rejects.
    pub(super) fn merge(&mut self, is_last: bool) -> Result<bool> {
        if self.has_waiting_changes() {
            self.target.table.refresh()?;
            let mut deletions = self.target.table.latest_deleted()?;
            if self.guard.is_empty() {
                deletions.retain(|latest| {
                    !parse_version(latest).is_ok_and(|latest| self.merger.is_after(&latest))
                });
            }
            self.target.relevant_deletions = deletions;
            self.guard.drain(&mut self.merger, &mut self.target)?;
            self.merger.flush(&mut self.target, is_last)?;
        }

        Ok(self.merger.has_deferred())
    }

    /// Commits the merged changes. Also returns the number of accepted records that changed nothing.
    pub(super) fn commit(
        &mut self,
        offsets: BTreeMap<String, CommittedOffsets>,
        source_types: &SourceTypes,
    ) -> Result<(Committed, u64)> {
        self.target.table.remember_declared_decimals(&with_record_types(source_types, &self.decoder));
        let committed = self.target.table.commit(offsets)?;
        self.target.after_commit();
        self.early_merge_bytes = early_merge_bytes(&self.target.table);
        let counts = std::mem::take(self.merger.counts(0));
        Ok((committed, counts.unchanged + counts.superseded))
    }

    /// Merges small files now and then. The rows are committed, so a failure is only a warning.
    pub(super) fn merge_tiny_files(&mut self) {
        if let Err(error) = self.target.table.merge_tiny_files() {
            cli::warn(format!("{}: small files were not merged: {error}", self.target.table.table().name()));
        }
    }

    /// Whether the table has change records as they are.
    pub(super) fn stores_changes(&self) -> bool {
        !self.has_key && has_change_columns(self.target.table.schema())
    }

    #[inline]
    pub(super) fn write(&mut self, row: &Row, policy: RowPolicy) -> Result<Outcome> {
        if self.has_key && !policy.keeps_changes && !policy.is_snapshot {
            let outcome = self.write_keyed(row, policy)?;
            // Only the source itself declares a key. Messages of several partitions need a large batch to be sorted.
            let is_in_order =
                !policy.source_key.is_empty() && !policy.is_partitioned && !self.merger.has_deferred();
            let max_bytes = if is_in_order { self.early_merge_bytes } else { MAX_WAITING_BYTES * 2 };
            if self.merger.has_reached(NO_RECORD_LIMIT, max_bytes) || self.guard.is_full() {
                self.merge(false)?;
            }
            return Ok(outcome);
        }

        if !policy.keeps_changes && is_change(row.value) {
            return self.write_insert(row, policy);
        }
        self.write_plain(row.value, policy)
    }

    /// Writes a change record where no stored row can be looked up: in a snapshot, or without a key.
    fn write_insert(&mut self, row: &Row, policy: RowPolicy) -> Result<Outcome> {
        if self.stores_changes() && !policy.is_snapshot {
            return Ok(Outcome::Refused {
                reason: "the table has change records as they are".to_owned(),
                hint: "--keep-changes adds further ones; to apply them, use a new table".to_owned(),
            });
        }

        let change = match self.decoder.decode(row.value) {
            Ok(Some(Event::Row(change))) if change.op == Op::Insert => change,
            Ok(Some(Event::Truncate(_))) if policy.is_snapshot => return Ok(Outcome::Skipped),
            Ok(Some(Event::Truncate(truncate))) if !truncate.is_partition && !policy.is_partitioned => {
                self.target.table.reset();
                return Ok(Outcome::Accepted);
            }
            Ok(Some(Event::Ignored)) => return Ok(Outcome::Skipped),
            Ok(_) if policy.is_snapshot => return Ok(invalid("an update or a delete inside a snapshot")),
            Ok(_) => return Ok(needs_key()),
            Err(error) => return Ok(invalid(error)),
        };
        let after = self.target.table.with_json_nulls(change.after.unwrap_or_default(), &change.json_nulls);
        self.write_plain(after.as_bytes(), policy)
    }

    #[inline]
    fn write_plain(&mut self, value: &[u8], policy: RowPolicy) -> Result<Outcome> {
        if value.is_empty() {
            return Ok(invalid("no value"));
        }

        let unwrapped = match self.decoder.plain_row(if self.stores_wrapper { &[] } else { value }) {
            Ok(unwrapped) => unwrapped,
            Err(error) => return Ok(invalid(error)),
        };
        self.has_unwrapped_rows |= unwrapped.is_some();

        let row = unwrapped.as_ref().map_or(value, String::as_bytes);
        let checked = match self.target.table.push(row)? {
            Ok(()) => return Ok(Outcome::Accepted),
            Err(error) => self.retry(row, error, policy, false, &TableWriter::push)?,
        };
        Ok(checked.map_or_else(Outcome::Invalid, |_| Outcome::Accepted))
    }

    /// Widens the table for a row that does not fit, or else fits its values, and passes it to `write` again. Returns
    /// the row that was accepted.
    #[cold]
    fn retry<'r>(
        &mut self,
        row: &'r [u8],
        mut error: InvalidRow,
        policy: RowPolicy,
        is_change: bool,
        write: &impl Fn(&mut TableWriter, &[u8]) -> Result<Checked<()>>,
    ) -> Result<Checked<Cow<'r, [u8]>>> {
        match self.widen_for(row, policy)? {
            Ok(true) => match write(&mut self.target.table, row)? {
                Ok(()) => return Ok(Ok(row.into())),
                Err(next) => error = next,
            },
            Ok(false) => {}
            Err(reason) => error.reason = format!("{}; {reason}", error.reason),
        }

        let schema = self.target.table.schema().clone();
        let key = self.key();
        let source_types = with_record_types(policy.source_types, &self.decoder);
        let widen = |field: &[u8]| self.widen_for(field, policy).map(|widened| widened == Ok(true));
        let Some(fitted) =
            policy.fitter.fit(policy.topic, row, (&schema, &source_types, &key), is_change, widen)?
        else {
            return Ok(Err(error));
        };

        Ok(match write(&mut self.target.table, &fitted)? {
            Ok(()) => Ok(fitted.into()),
            Err(error) => {
                self.retry(&fitted, error, policy, is_change, write)?.map(|row| row.into_owned().into())
            }
        })
    }

    pub(super) fn key(&self) -> Vec<String> {
        self.target.table.key().map(str::to_owned).collect()
    }

    /// Returns a row's key as the table stores it. Each column comes from the first of the rows that has it.
    fn parse_key(&self, rows: [Option<&str>; 2], policy: RowPolicy) -> Checked<Key> {
        let table = &self.target.table;
        table.parse_key(rows).or_else(|_| {
            let fit = |row: &str| policy.fitter.fit_key(row.as_bytes(), table.schema(), &self.key());
            let fitted = rows.map(|row| String::from_utf8(fit(row?)?).ok());
            table.parse_key([0, 1].map(|index| fitted[index].as_deref().or(rows[index])))
        })
    }

    /// Adds or changes columns so that a row fits. Returns whether any has changed, or in the inner error why one
    /// cannot.
    fn widen_for(&mut self, row: &[u8], policy: RowPolicy) -> Result<std::result::Result<bool, String>> {
        if !policy.may_widen {
            return Ok(Ok(false));
        }

        let source_types = with_record_types(policy.source_types, &self.decoder);
        // The waiting changes were checked against the present types, and a new one must hold their values too.
        if self.target.table.would_retype(row, &source_types) {
            self.merge(false)?;
        }

        let widened = self.target.table.widen_for(row, &source_types)?;
        if widened != Ok(false) || self.target.table.retypable_columns(row).is_empty() {
            return Ok(widened);
        }

        self.merge(false)?;
        self.target.table.retype_empty_columns(row, &source_types).map(Ok)
    }

    fn write_keyed(&mut self, row: &Row, policy: RowPolicy) -> Result<Outcome> {
        let text = row.origin.bytes();
        // A plain row must not overtake the waiting changes.
        let decoded = if self.has_waiting_changes() || has_debezium_headers(&text) {
            self.decoder.decode_any(&text)
        } else {
            self.decoder.decode(&text)
        };
        let event = match decoded {
            Ok(Some(event)) => event,
            Ok(None) if self.has_outdated_key() => return Ok(outdated_key(policy.source_key)),
            Ok(None) => return self.write_plain(row.value, policy),
            Err(error) => return Ok(invalid(error)),
        };

        if let Some(declared) = self.declared.take() {
            if let Some(refusal) = self.follow_source_key(policy)? {
                return Ok(refusal);
            }
            self.guard = KeyGuard::new(self.key(), (!declared.columns.is_empty()).then_some(declared.key));
        }

        self.target.is_ordered = !policy.is_partitioned;
        let line = Line { input: 0, number: row.number, text: (*text).into() };
        match event {
            Event::Row(change) => self.push_change(change, line, policy),
            Event::Truncate(truncate) => self.push_truncate(truncate, line, policy),
            Event::Ignored => Ok(Outcome::Skipped),
            Event::Tombstone { key } => Ok(match self.parse_message_key(&key, policy) {
                Ok(key) => {
                    self.guard.push_tombstone(&mut self.merger, key, line);
                    Outcome::Deleted
                }
                Err(error) => Outcome::Invalid(error),
            }),
        }
    }

    fn has_outdated_key(&self) -> bool {
        let declared = self.declared.as_ref().filter(|declared| !declared.former_keys.is_empty());
        declared.is_some_and(|declared| declared.has_outgrown(&self.key()))
    }

    /// Gives the table the new key of its source, if it had the old one. Returns the refusal if it cannot.
    fn follow_source_key(&mut self, policy: RowPolicy) -> Result<Option<Outcome>> {
        let table = &mut self.target.table;
        let source_key = policy.source_key;
        let key: Vec<_> = table.key().map(str::to_owned).collect();
        let is_same =
            |other: &[String]| key.len() == other.len() && key.iter().all(|name| other.contains(name));
        let former = table.table().metadata().properties.get(SOURCE_KEY);
        let former = former.and_then(|json| serde_json::from_str::<Vec<String>>(json).ok());

        // Earlier releases did not store the source's key. Then one common column counts as having followed it.
        let was_following =
            former.as_deref().map_or(key.iter().any(|name| source_key.contains(name)), is_same);
        if source_key.is_empty() {
            return Ok(None);
        }
        if former.as_deref() != Some(source_key) {
            table.set_property(SOURCE_KEY, serde_json::Value::from(source_key).to_string());
        }

        if is_same(source_key) || !policy.own_key.is_empty() || !was_following {
            return Ok(None);
        }

        let name = table.table().name().to_owned();
        let new_key = source_key.join(", ");
        Ok(match table.change_key(source_key)? {
            Ok(()) => {
                cli::info(format!("{name}: the key is now ({new_key}), as in the source"));
                None
            }
            Err(reason) => Some(Outcome::Refused {
                reason: format!(
                    "schema_changed: the key of the source is now ({new_key}), and the table cannot follow: {reason}"
                ),
                hint: NEW_TABLE_HINT.to_owned(),
            }),
        })
    }

    fn push_change(&mut self, mut change: RowChange, line: Line, policy: RowPolicy) -> Result<Outcome> {
        if !change.position.has_offset() {
            if policy.is_partitioned && has_null_key(&line.text) && is_change(&line.text) {
                return Ok(Outcome::Refused {
                    reason: "this change has no message key and no position in the log, so its order among those of its row is unknown".to_owned(),
                    hint: "capture the table again, into a topic with one partition or by kafka-relay --key COLUMNS".to_owned(),
                });
            }
            // The order of arrival is more reliable than a clock.
            change.position = Position::from_message(&line.text);
        }

        // A delete may identify its row by other columns than the table's key. The guard then looks the key up.
        let columns = if change.after.is_none() { self.guard.lookup_columns(&change) } else { Vec::new() };
        if !columns.is_empty()
            && columns.iter().all(|name| self.target.table.schema().position(name).is_some())
        {
            self.guard.push_change(&mut self.merger, change, [None, None], line);
            return Ok(Outcome::Deleted);
        }

        let mut key = None;
        if let Some(after) = change.after.take() {
            let after = self.with_key(after, &mut change);
            let after = self.target.table.with_json_nulls(after, &change.json_nulls);
            let unchanged = &change.unchanged;
            let check = |table: &mut TableWriter, row: &[u8]| Ok(table.check_row(row, unchanged).map(drop));

            change.after = Some(match self.target.table.check_row(after.as_bytes(), unchanged) {
                Ok(row_key) => {
                    key = row_key;
                    after
                }
                Err(error) => match self.retry(after.as_bytes(), error, policy, true, &check)? {
                    Ok(row) => String::from_utf8_lossy(&row).into_owned().into(),
                    Err(error) => return Ok(Outcome::Invalid(error)),
                },
            });
        }

        let before = change.before.as_deref();
        let after = change.after.as_deref();
        // Only a change with both rows has an old key apart from its key.
        let old_key = before.and(after).map(|_| self.parse_key([before, after], policy)).transpose();
        let key = key.map_or_else(|| self.parse_key([after, before], policy), Ok);
        let (key, old_key) = match key.and_then(|key| Ok((key, old_key?))) {
            Ok(keys) => keys,
            Err(error) => return Ok(Outcome::Invalid(error)),
        };
        let outcome = if after.is_some() { Outcome::Accepted } else { Outcome::Deleted };
        self.guard.push_change(&mut self.merger, change, [Some(key), old_key], line);
        Ok(outcome)
    }

    /// Adds a long key that did not change to the new row, from the old one.
    fn with_key<'r>(&self, after: Cow<'r, str>, change: &mut RowChange) -> Cow<'r, str> {
        let is_key = |name: &mut String| self.target.table.key().any(|key| key == name);
        let omitted: Vec<_> = change.unchanged.extract_if(.., is_key).collect();
        if omitted.is_empty() {
            return after;
        }
        copy_columns(&after, change.before.as_deref().unwrap_or_default(), &omitted).into()
    }

    /// Parses a tombstone's key, which is an object of the key columns, a list in the order of `--key`, or the value of
    /// the only one.
    fn parse_message_key(&self, key: &str, policy: RowPolicy) -> Checked<Key> {
        let parse = |row: &str| self.parse_key([Some(row), None], policy);
        if policy.own_key.len() > 1
            && let Ok(values) = serde_json::from_str::<Vec<&serde_json::value::RawValue>>(key)
            && values.len() == policy.own_key.len()
        {
            let fields = policy
                .own_key
                .iter()
                .zip(values)
                .map(|(name, value)| format!("{}:{value}", serde_json::Value::from(&**name)));
            return parse(&format!("{{{}}}", fields.collect::<Vec<_>>().join(",")));
        }

        let names: Vec<_> = self.target.table.key().map(serde_json::Value::from).collect();
        let [name] = &names[..] else { return parse(key) };
        if key.starts_with('{') {
            return parse(key);
        }

        // The bare value is tried as a string first, and then as JSON.
        parse(&format!("{{{name}:{}}}", serde_json::Value::from(key)))
            .or_else(|_| parse(&format!("{{{name}:{key}}}")))
    }

    fn push_truncate(&mut self, mut truncate: Truncate, line: Line, policy: RowPolicy) -> Result<Outcome> {
        let refuse = |reason| Ok(Outcome::Refused { reason, hint: NEW_TABLE_HINT.to_owned() });
        if truncate.is_partition {
            return refuse(format!(
                "the partition {} was truncated, and the record does not name its rows",
                truncate.table
            ));
        }

        // The merger compares a new snapshot with what it has applied.
        self.merge(false)?;
        // kafka-relay sends a truncate to every partition, so its first copy precedes all later changes.
        let has_copies = message::change::read(&line.text).is_some_and(|change| change.is_native);
        let position = &truncate.position;
        if policy.is_partitioned
            && !has_copies
            && (!position.has_offset() || self.target.may_lose_rows(position)?)
        {
            return refuse("this truncate is in only one of several partitions, and the table's rows have no position to compare with it".to_owned());
        }

        if !position.has_offset() && !policy.is_partitioned {
            truncate.position = Position::default();
        }

        self.guard.push_truncate(&mut self.merger, &mut self.target, truncate, line)?;
        Ok(Outcome::Accepted)
    }
}

pub(super) const NEW_TABLE_HINT: &str = "drop the table or use another --topic, and send all rows again: db-extract --resnapshot, or a new snapshot of Debezium";

fn early_merge_bytes(table: &TableWriter) -> usize {
    let snapshot = table.table().metadata().current_snapshot();
    let rows = snapshot.map_or(Some(0), |snapshot| snapshot.summary.get("total-records")?.parse().ok());
    let bytes = rows.unwrap_or(usize::MAX).saturating_mul(EARLY_MERGE_BYTES_PER_ROW);
    bytes.saturating_add(EARLY_MERGE_BYTES).min(MAX_WAITING_BYTES * 2)
}

fn has_null_key(message: &[u8]) -> bool {
    let mut is_null = false;
    // Cannot fail: the message was decoded before.
    let _ = ndjson::for_each_field(message, |name, value| {
        is_null |= value == ndjson::Value::Null && name.as_plain_str() == Some("key");
    });
    is_null
}

fn outdated_key(source_key: &[String]) -> Outcome {
    let key = source_key.join(",");
    Outcome::Refused {
        reason: format!(
            "schema_changed: the key of the source has more columns now; a new table needs --key {key}"
        ),
        hint: NEW_TABLE_HINT.to_owned(),
    }
}

pub(super) fn needs_key() -> Outcome {
    Outcome::Refused {
        reason: "this changes an earlier row, but the table has no key".to_owned(),
        hint: "--key COLUMNS, or `key` in the step, applies changes; --keep-changes stores them as rows"
            .to_owned(),
    }
}

/// Whether these are the columns of change records that are stored as they are.
pub(super) fn has_change_columns(schema: &Schema) -> bool {
    let is_json = |name: &str| {
        schema.position(name).is_some_and(|index| schema.columns()[index].data_type == ColumnType::Json)
    };
    schema.position("op").is_some()
        && is_json("after")
        && (is_json("src") || is_json("source") || is_json("before"))
}

/// Adds the column types of the last change record's schema.
pub(super) fn with_record_types(source_types: &SourceTypes, decoder: &Decoder) -> SourceTypes {
    let mut types = source_types.clone();
    for (column, type_name) in decoder.column_types() {
        types.declare(column, type_name);
    }
    for (column, declared) in decoder.logical_types() {
        types.declare_logical(column, declared);
    }
    types
}
