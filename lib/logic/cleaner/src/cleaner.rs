//! Applies all rules to a record, which is either a plain row or a change record that contains rows.

use std::collections::BTreeMap;

use fault::Error;
use jiff::civil::DateTime;
use message::change::Op;
use ndjson::FieldNameChecker;
use pipeline::clean::{Dedupe, FieldPath, Hash, Rule};
use ring::{digest, hmac};
use streaming_records::{Marks, SourceColumns};

use crate::change::{Change, ChangeFormat};
use crate::columns::column_in;
use crate::connect_schema::SchemaRewriter;
use crate::dedupe::{DedupeState, Origin};
use crate::hash_key::{HashKey, ReadSecret};
use crate::hidden::HiddenFields;
use crate::key_and_headers::MessagePart;
use crate::key_guard::KeyGuard;
use crate::key_layout::KeyLayout;
use crate::known_columns::KnownColumns;
use crate::mask_guard::{ColumnEvidence, MaskGuard, RowKind};
use crate::message_parts::{MessageParts, split_at_row};
use crate::row::Row;
use crate::step::{Step, Verdict};
use crate::violation::Violation;
use crate::warning::Warning;
use crate::{change_rules, decimals, expression};

/// The fields of a message, without `ts`, which many rows have too.
const MESSAGE_FIELDS: [&str; 10] = [
    "record",
    "topic",
    "partition",
    "offset",
    "key",
    "key_b64",
    "headers",
    "value",
    "value_text",
    "value_b64",
];

/// The compiled rules, with the state that they keep between records.
#[derive(Debug)]
pub struct Cleaner {
    pub(crate) rules: Vec<Rule>,
    steps: Vec<Step>,
    /// For each step that hides `after.COLUMN`, a step that hides the same column in `before`.
    mirror_steps: Vec<Option<Step>>,
    pub(crate) now: DateTime,
    pub(crate) hidden_fields: HiddenFields,
    known_columns: KnownColumns,
    value_schema: SchemaRewriter,
    key_schema: SchemaRewriter,
    /// True if the last record was a plain row. A tombstone is then treated as a plain row too.
    is_plain_stream: bool,
    /// What the records are if they are no changes.
    plain_row_kind: RowKind,
    key_layout: KeyLayout,
    /// `None` if the records are not sent on, so that their keys need not identify rows.
    pub(crate) key_guard: Option<KeyGuard>,
    /// True if the rules name the columns of a plain row that is the value of a message, and not the message's fields.
    pub(crate) is_for_values: bool,
    /// Whether a rule has named a field of a change record itself, such as `op` or `after.card`.
    pub(crate) has_used_envelope: bool,
    /// Each warning once. The caller has taken the first `taken_warnings`.
    warnings: Vec<Warning>,
    taken_warnings: usize,
}

impl Cleaner {
    /// Compiles the rules.
    ///
    /// # Errors
    /// Fails if a rule is invalid, or its key or schema cannot be read.
    pub fn new(rules: &[Rule], read_secret: ReadSecret) -> fault::Result<Self> {
        let mut warnings = Vec::new();
        let mut cleaner = Self::compile(rules, |hash| {
            let Some(secret) = &hash.key else {
                return Err(
                    Error::invalid("reading rules", "hashing needs a key").hint("give `hash` a `key`")
                );
            };
            let key = HashKey::read(secret, read_secret)?;
            warnings.extend(key.warning);
            Ok(hmac::Key::new(hmac::HMAC_SHA256, &key.bytes))
        })?;

        for warning in warnings {
            cleaner.warn(warning);
        }
        Ok(cleaner)
    }

    /// `load_key` returns the HMAC key of a `hash` rule.
    pub(crate) fn compile(
        rules: &[Rule],
        mut load_key: impl FnMut(&Hash) -> fault::Result<hmac::Key>,
    ) -> fault::Result<Self> {
        let mut steps = Vec::new();
        for rule in rules {
            let hmac_key = if let Rule::Hash(hash) = rule { Some(load_key(hash)?) } else { None };
            for rule in rule.clone().split() {
                steps.push(Step::new(rule, hmac_key.clone())?);
            }
        }

        let hidden_fields = HiddenFields::trace(steps.iter());
        let origins_of = |index: usize| {
            let earlier_steps = steps[..index].iter().filter(|step| !hides_fields(step));
            HiddenFields::trace(earlier_steps.chain(&steps[index..=index])).paths()
        };
        let origin_paths: Vec<_> = (0..steps.len()).map(origins_of).collect();
        for (index, origin_paths) in origin_paths.into_iter().enumerate() {
            let (earlier_steps, rest) = steps.split_at_mut(index);
            let Some((step, later_steps)) = rest.split_first_mut() else { break };
            step.is_sensitive = step.paths.iter().any(|path| hidden_fields.contains(path))
                || hidden_fields.has_masks && matches!(step.rule, Rule::Jq(_))
                || later_steps.iter().any(|later| is_not_kept(step, later));
            step.guard = new_guard(step, earlier_steps, &hidden_fields, origin_paths);
        }

        let mut key_layout = KeyLayout::default();
        key_layout.hidden_columns = hidden_fields.paths().iter().map(|path| split_at_row(path).1).collect();
        let hides_named_fields = |step: &Step| {
            hides_fields(step) && step.paths[0].top_level_name() != "ts" || matches!(step.rule, Rule::Keep(_))
        };
        let names_message =
            |step: &Step| step.paths.iter().any(|path| MESSAGE_FIELDS.contains(&path.top_level_name()));
        let mirror_steps =
            steps.iter().map(|step| mirror_step(step, &steps)).collect::<fault::Result<_>>()?;

        let value_schema = SchemaRewriter::new(steps.iter().map(|step| &step.rule));

        Ok(Self {
            rules: rules.to_vec(),
            key_schema: value_schema.clone(),
            value_schema,
            key_layout,
            key_guard: Some(KeyGuard::new(&steps)),
            is_for_values: steps.iter().any(hides_named_fields) && !steps.iter().any(names_message),
            steps,
            mirror_steps,
            now: DateTime::MIN,
            hidden_fields,
            known_columns: KnownColumns::default(),
            is_plain_stream: false,
            plain_row_kind: RowKind::Document,
            has_used_envelope: false,
            warnings: Vec::new(),
            taken_warnings: 0,
        })
    }

    /// Sets the current time in UTC, without which `purge` removes nothing.
    pub fn set_now(&mut self, now: DateTime) {
        self.now = now;
    }

    /// Whether a `mask` or `hash` is among the rules.
    pub fn has_masks(&self) -> bool {
        self.hidden_fields.has_masks
    }

    /// Whether a `dedupe` is among the rules.
    pub fn has_dedupe(&self) -> bool {
        self.dedupe_states().next().is_some()
    }

    /// Returns the warnings that have not been returned before.
    pub fn take_warnings(&mut self) -> Vec<Warning> {
        let warnings = self.warnings[self.taken_warnings..].to_vec();
        self.taken_warnings = self.warnings.len();
        warnings
    }

    pub(crate) fn warn(&mut self, warning: Warning) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Adds the warnings about the records so far.
    pub(crate) fn collect_warnings(&mut self) {
        if let Some(warning) = self.key_guard.as_ref().and_then(KeyGuard::warning) {
            self.warn(warning);
        }
        if self.has_dedupe_overflowed() {
            self.warn(Warning::new(
                "dedupe: more keys than `last` allows within the time: the oldest were dropped",
            ));
        }
    }

    /// Returns the fields that the input must have, with those that a jq expression is to delete from it.
    pub(crate) fn expected_fields(&self) -> FieldNameChecker {
        let mut fields = pipeline::clean::expected_fields(&self.rules);
        let may_add_fields = |rule: &&Rule| {
            matches!(rule, Rule::Jq(_) | Rule::Rename(_) | Rule::Copy(_) | Rule::Format(_) | Rule::Default(_))
        };
        if let Some(Rule::Jq(text)) = self.rules.iter().find(may_add_fields) {
            for path in expression::deleted_paths(text) {
                // A `FieldPath` is always a valid path.
                _ = fields.add_field("jq", &path.to_string());
            }
        }

        fields
    }

    /// Forgets what the records so far have shown about their fields and keys, except the keys of `dedupe`.
    pub(crate) fn forget_observations(&mut self) {
        for guard in self.steps.iter_mut().filter_map(|step| step.guard.as_mut()) {
            guard.reset();
        }
        if let Some(guard) = &mut self.key_guard {
            *guard = KeyGuard::new(&self.steps);
        }
        self.known_columns = KnownColumns::default();
        self.is_plain_stream = false;
        self.has_used_envelope = false;
    }

    pub(crate) fn forget_keys(&mut self) {
        self.dedupe_states_mut().for_each(DedupeState::clear);
    }

    /// Tells `dedupe` which message the next record is.
    pub(crate) fn set_origin(&mut self, origin: Origin, marks: Option<&Marks>) {
        for state in self.dedupe_states_mut() {
            state.set_origin(origin, marks.map(|marks| marks.position));
        }
    }

    pub(crate) fn oldest_remembered_offsets(&self) -> BTreeMap<i32, i64> {
        let mut offsets = BTreeMap::new();
        for origin in self.dedupe_states().flat_map(DedupeState::origins) {
            let oldest = offsets.entry(origin.partition).or_insert(origin.offset);
            *oldest = origin.offset.min(*oldest);
        }
        offsets
    }

    /// Gives `dedupe` the keys of earlier runs, which [`Self::take_changed_keys`] has returned, and has it track them.
    ///
    /// # Errors
    /// Fails if a part is damaged.
    pub fn restore_keys(&mut self, parts: &BTreeMap<String, String>, context: &str) -> fault::Result<()> {
        for (index, (rule, state)) in self.dedupe_rules().enumerate() {
            let prefix = format!("{index}-");
            let own_parts = parts.iter().filter(|(name, _)| name.starts_with(&prefix));
            state
                .restore(rule, own_parts.map(|(_, text)| text.as_str()))
                .ok_or_else(|| Error::invalid(context, "the stored keys of dedupe are damaged"))?;
        }
        Ok(())
    }

    /// Returns the name and the text of each part of the keys that has changed. An empty one is gone.
    pub fn take_changed_keys(&mut self) -> Vec<(String, String)> {
        let mut parts = Vec::new();
        for (index, state) in self.dedupe_states_mut().enumerate() {
            for (number, text) in state.take_changed_parts() {
                parts.push((format!("{index}-{number}"), text));
            }
        }
        parts
    }

    /// Returns a digest of the rules up to the last `dedupe`, which decide the keys that it sees; `None` if there is none.
    pub fn dedupe_fingerprint(&self) -> Option<String> {
        let last = self.rules.iter().rposition(|rule| matches!(rule, Rule::Dedupe(_)))?;
        let json = serde_json::to_vec(&self.rules[..=last]).ok()?;
        let digest = digest::digest(&digest::SHA256, &json);
        Some(data_encoding::HEXLOWER.encode(&digest.as_ref()[..8]))
    }

    /// Returns each `dedupe` rule with its state.
    fn dedupe_rules(&mut self) -> impl Iterator<Item = (&Dedupe, &mut DedupeState)> {
        self.steps.iter_mut().filter_map(|step| match &step.rule {
            Rule::Dedupe(rule) => Some((rule, step.dedupe_state.as_mut()?)),
            _ => None,
        })
    }

    fn dedupe_states(&self) -> impl Iterator<Item = &DedupeState> {
        self.steps.iter().filter_map(|step| step.dedupe_state.as_ref())
    }

    fn dedupe_states_mut(&mut self) -> impl Iterator<Item = &mut DedupeState> {
        self.steps.iter_mut().filter_map(|step| step.dedupe_state.as_mut())
    }

    /// Returns a cleaner that only removes the fields that this one masks, hashes or drops.
    pub(crate) fn redactor(&self) -> fault::Result<Self> {
        let no_key = |_: &Hash| Err(Error::invalid("reading rules", "no key"));
        Ok(Self { key_guard: None, ..Self::compile(&self.hidden_fields.redaction_rules(), no_key)? })
    }

    /// Returns whether the redactor can remove all masked values from a record: it must be a readable change
    /// record with each masked column where the rules expect it. A mask whose column is missing counts as
    /// unmatched until a row has it.
    pub(crate) fn prepare_redaction(&mut self, record: &Row) -> bool {
        let Some(change) =
            ChangeFormat::detect(record).and_then(|format| Change::unwrap_envelope(record, format))
        else {
            return false;
        };
        if let Some(after) = &change.after {
            let guards = self.steps.iter_mut().filter_map(|step| step.guard.as_mut());
            for guard in guards {
                guard.inspect_rejected(record, after);
            }
        }

        let hidden_paths = self.hidden_fields.paths();
        let is_reachable = |row: &Row| {
            hidden_paths.iter().all(|path| {
                MaskGuard::new(path.clone(), hidden_paths.clone(), Vec::new())
                    .inspect(row, ColumnEvidence::None)
                    .is_ok()
            })
        };
        let rows: Vec<_> = change.after.iter().chain(&change.before).collect();
        change.parse_error.is_none() && !rows.is_empty() && rows.into_iter().all(is_reachable)
    }

    /// Whether a `dedupe` rule had to evict keys before their time window ended.
    pub(crate) fn has_dedupe_overflowed(&self) -> bool {
        self.dedupe_states().any(|state| state.has_overflowed)
    }

    /// Returns the rule name and guard of each `mask`, `hash`, `drop`, `discard` and `purge`.
    pub(crate) fn guards(&self) -> impl Iterator<Item = (&'static str, &MaskGuard)> {
        self.steps.iter().filter_map(|step| Some((step.rule.name(), step.guard.as_ref()?)))
    }

    /// Names the columns and the key of the table that the rows come from, unless it has no declared columns.
    pub fn set_source_columns(&mut self, columns: &SourceColumns) {
        if columns.columns.is_empty() {
            return;
        }
        let guards = self.steps.iter_mut().filter_map(|step| step.guard.as_mut());
        for guard in guards {
            guard.set_source_columns(columns);
        }
        self.key_layout.declared_key = columns.key.iter().map(|name| vec![name.clone()]).collect();
    }

    /// Declares that each plain row has all columns of its table or file, so that a column that one lacks is not optional.
    pub fn expect_table_rows(&mut self) {
        self.plain_row_kind = RowKind::Table;
    }

    /// Names the columns that identify a row, and of which the keys of messages consist.
    pub fn declare_key(&mut self, columns: &[FieldPath]) {
        let in_row = |path: &FieldPath| {
            column_in("after", path).unwrap_or_else(|| path.clone()).names().map(str::to_owned).collect()
        };
        self.key_layout.declared_key = columns.iter().map(in_row).collect();
    }

    fn may_hide_row_key(&self, change: &Change) -> bool {
        let KeyLayout { declared_key, hidden_columns, .. } = &self.key_layout;
        if declared_key.is_empty() {
            // The only column of a delete is its key.
            return change.format.op == Op::Delete
                && change.before.as_ref().is_some_and(|row| row.fields.len() == 1);
        }
        let hides_unnamed_fields = || self.steps.iter().any(|step| step.may_hide() && !hides_fields(step));
        declared_key.iter().any(|column| hidden_columns.contains(column) || hides_unnamed_fields())
    }

    /// Whether the rules can change the key or a header of a message.
    pub fn changes_values(&self) -> bool {
        self.steps.iter().any(Step::changes_values)
    }

    /// Returns the first of [`Self::guards`] whose field all rows so far have lacked, unless it seems just optional.
    pub(crate) fn unmatched_mask(&self) -> Option<(&'static str, &MaskGuard)> {
        let rows = if self.is_plain_stream { self.plain_row_kind } else { RowKind::Change };
        self.guards().find(|(_, guard)| guard.is_likely_wrong(rows))
    }

    pub(crate) fn require_masks_matched(&self, context: &str) -> fault::Result<()> {
        match self.unmatched_mask() {
            Some((rule, guard)) => Err(guard.unmatched_error(context, rule)),
            None => Ok(()),
        }
    }

    /// Applies all rules to a record. Rules remember a row only if it passes, so a rejected row does not make
    /// a later, equal row a duplicate.
    pub(crate) fn clean(&mut self, record: &mut Row) -> Result<Verdict, Violation> {
        if self.is_for_values && record.is_tombstone() {
            return self.clean_message(record, None);
        }

        let is_plain_message =
            self.is_for_values && record.is_message() && ChangeFormat::detect(record).is_none();
        let value = if is_plain_message {
            record.field("value").and_then(|json| Row::parse(json.as_bytes()).ok())
        } else {
            None
        };
        let Some(mut value) = value.map(Row::into_owned) else { return self.clean_record(record, None) };
        let verdict = self.clean_message(record, Some(&mut value))?;
        record.set_field("value", value.json());
        Ok(verdict)
    }

    /// Applies all rules to the `value` of a message, and to the columns in its key and headers.
    pub(crate) fn clean_message(
        &mut self,
        message: &mut Row,
        value: Option<&mut Row>,
    ) -> Result<Verdict, Violation> {
        match value {
            Some(value) => self.clean_record(value, Some(message)),
            None => self.clean_record(&mut message.clone(), Some(message)),
        }
    }

    /// Learns from a message which columns the keys of tombstones consist of.
    pub(crate) fn learn_key(&mut self, message: &Row, value: &Row) {
        let change = ChangeFormat::detect(value).and_then(|format| Change::unwrap_envelope(value, format));
        MessageParts::find(&mut self.key_layout, &self.steps, Some(message), value, change.as_ref());
    }

    /// `outer` is the message whose value the record is. The record of a tombstone is the message too.
    fn clean_record(&mut self, record: &mut Row, outer: Option<&mut Row>) -> Result<Verdict, Violation> {
        // The rules name the fields of a message's value, and this message has none.
        let lacks_value = outer.is_some() && record.is_tombstone();
        let format =
            ChangeFormat::detect(record).filter(|format| !(format.is_tombstone() && self.is_plain_stream));
        let change = format.and_then(|format| Change::unwrap_envelope(record, format));
        if !lacks_value {
            self.is_plain_stream = change.is_none();
        }
        if let Some(change) = &change {
            self.known_columns.record_names(change);
        }

        let message =
            outer.as_deref().map_or_else(|| if record.is_message() { Some(&*record) } else { None }, Some);
        let has_row_key = change.as_ref().is_some_and(|change| self.may_hide_row_key(change));
        let mut parts = if message.is_some() && self.changes_values() || has_row_key {
            MessageParts::find(&mut self.key_layout, &self.steps, message, record, change.as_ref())
        } else {
            MessageParts::default()
        };

        let verdict = self.apply_steps(record, change, &mut parts, outer.is_some());
        if verdict == Ok(Verdict::Passed) {
            for part in &mut parts.parts {
                part.rewrite_schema(&mut self.key_schema);
            }
            match outer {
                Some(message) => parts.write_back(message),
                None if record.is_message() => parts.write_back(record),
                None => {}
            }
        }

        for step in &mut self.steps {
            step.finish_record(verdict == Ok(Verdict::Passed));
        }
        verdict
    }

    /// Applies each step to the record and to `parts`, the key and headers of its message. A step sees either the rows
    /// of a change record, or the whole record.
    ///
    /// With `is_value`, the record is only the value of that message, so the rules cannot name its key or headers.
    fn apply_steps(
        &mut self,
        record: &mut Row,
        mut change: Option<Change>,
        parts: &mut MessageParts,
        is_value: bool,
    ) -> Result<Verdict, Violation> {
        let now = self.now;
        let is_tombstone = record.is_tombstone();
        let schema = if is_tombstone { &mut self.key_schema } else { &mut self.value_schema };
        let key_schema = parts.parts.iter().find_map(MessagePart::schema);
        schema.load(if is_tombstone {
            key_schema
        } else {
            change.as_ref().and_then(|change| change.schema(record))
        });

        for index in 0..self.steps.len() {
            let step = &mut self.steps[index];
            let mirror = self.mirror_steps[index].as_mut();
            let rule = Some(step.rule.name());
            let named = |violation| Violation { rule, ..violation };
            let decimals = [index, index + 1].map(|index| schema.decimals_before(index));
            let is_for_row = change
                .as_ref()
                .is_some_and(|change| !self.known_columns.is_for_envelope(step, record, change));

            if is_value && is_tombstone {
                parts.apply(step, &[], decimals, now).map_err(named)?;
            } else if is_for_row && let Some(change) = change.as_mut() {
                let decoded = decimals::decode(step, change.rows(), decimals[0]);
                if change_rules::apply(step, change, now).map_err(named)? == Verdict::Filtered {
                    return Ok(Verdict::Filtered);
                }
                decimals::restore(change.rows(), &decoded, decimals[1]).map_err(named)?;
                if !parts.parts.is_empty() {
                    parts.apply(step, &change.row_path(), decimals, now).map_err(named)?;
                }
            } else {
                let sees_parts = !is_value && !parts.parts.is_empty() && record.is_message();
                let names_parts = step
                    .paths
                    .iter()
                    .any(|path| matches!(path.top_level_name(), "key" | "key_b64" | "headers"));
                let key_and_headers =
                    |record: &Row| ["key", "headers"].map(|name| record.field(name).map(str::to_owned));
                if !(sees_parts && names_parts) {
                    parts.apply(step, &[], [&[], &[]], now).map_err(named)?;
                }

                // A rule may copy the key into the row, so it must see the cleaned one.
                let written = if sees_parts {
                    parts.write_back(record);
                    Some(key_and_headers(record))
                } else {
                    None
                };

                self.has_used_envelope |= change.is_some();
                if apply_to_record(step, mirror, record, &mut change, now).map_err(named)?
                    == Verdict::Filtered
                {
                    return Ok(Verdict::Filtered);
                }

                if written
                    .is_some_and(|written| names_parts && !is_tombstone || written != key_and_headers(record))
                {
                    // What the rules have made of this message says nothing about the next.
                    *parts = MessageParts::find(
                        &mut KeyLayout::default(),
                        &self.steps,
                        Some(record),
                        record,
                        change.as_ref(),
                    );
                }
            }
        }

        let is_change = change.is_some() && !is_tombstone;
        if let Some(mut change) = change {
            change.rewrite_schema(record, &mut self.value_schema);
            change.write_back(record);
        }
        self.key_guard.as_mut().map_or(Ok(Verdict::Passed), |guard| guard.check(parts, record, is_change))
    }
}

/// Applies a rule to the whole record, and unwraps the result again if it is still a change record.
fn apply_to_record(
    step: &mut Step,
    mirror: Option<&mut Step>,
    record: &mut Row,
    change: &mut Option<Change>,
    now: DateTime,
) -> Result<Verdict, Violation> {
    let Some(mut unwrapped_change) = change.take() else {
        step.inspect(record, ColumnEvidence::Complete)?;
        return step.apply(record, now);
    };
    if let Some(mirror) = mirror {
        change_rules::apply_to_before(mirror, &mut unwrapped_change, now)?;
    }

    let format = unwrapped_change.format;
    let kept_markers = if format.is_flattened && matches!(step.rule, Rule::Keep(_)) {
        Some(unwrapped_change.markers.clone())
    } else {
        None
    };

    let json_nulls = unwrapped_change.json_nulls.clone();
    unwrapped_change.write_back(record);
    step.inspect(
        record,
        if format.op == Op::Insert { ColumnEvidence::Complete } else { ColumnEvidence::None },
    )?;

    let verdict = step.apply(record, now)?;
    if let Some(markers) = kept_markers {
        *change = Change::unwrap_envelope(record, format);
        for change in change.iter_mut() {
            change.markers = markers.clone();
        }
        return Ok(verdict);
    }

    let previous_format = Some(format).filter(|format| !format.is_tombstone() && !format.is_flattened);
    *change = ChangeFormat::detect(record)
        .or(previous_format)
        .and_then(|format| Change::unwrap_envelope(record, format));

    // The list belongs to the values of `after`, so `keep` need not name it.
    if let Some(change) = change
        && matches!(step.rule, Rule::Keep(_))
    {
        change.json_nulls = json_nulls;
    }
    Ok(verdict)
}

/// Returns the guard of a step that is to hide a field, or the rows that have some value in it.
fn new_guard(
    step: &Step,
    earlier_steps: &[Step],
    hidden_fields: &HiddenFields,
    origins: Vec<FieldPath>,
) -> Option<MaskGuard> {
    let [path] = &step.paths[..] else { return None };
    let origins = match step.rule {
        Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_) => origins,
        Rule::Discard(_) | Rule::Purge(_) => vec![path.clone()],
        _ => return None,
    };

    let mut guard = MaskGuard::new(path.clone(), hidden_fields.paths(), origins);
    guard.is_lenient = !matches!(step.rule, Rule::Mask(_) | Rule::Hash(_));
    guard.is_derived = earlier_steps.iter().any(|earlier| sets_field(&earlier.rule, path));
    Some(guard)
}

fn sets_field(rule: &Rule, path: &FieldPath) -> bool {
    match rule {
        Rule::Rename(names) => names.values().any(|new| path.is_within(new)),
        Rule::Copy(names) => names.keys().any(|new| path.is_within(new)),
        Rule::Format(templates) => templates.keys().any(|new| path.is_within(new)),
        Rule::Default(values) => values.keys().any(|new| path.is_within(new)),
        _ => false,
    }
}

fn hides_fields(step: &Step) -> bool {
    matches!(step.rule, Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_))
}

/// Whether the errors of a step may quote a value that a `later` one removes without naming it.
fn is_not_kept(step: &Step, later: &Step) -> bool {
    match (&step.rule, &later.rule) {
        (Rule::Jq(_), Rule::Keep(_) | Rule::Drop(_)) => true,
        (_, Rule::Keep(kept)) => step.paths.iter().any(|path| !kept.iter().any(|kept| path.is_within(kept))),
        _ => false,
    }
}

/// For a step that hides `after.COLUMN`, returns one that hides that column of the old row in the same way. Returns
/// `None` for any other step, and if a rule hides `before.COLUMN` already.
fn mirror_step(step: &Step, steps: &[Step]) -> fault::Result<Option<Step>> {
    let Some(column) = step.paths.first().and_then(|path| column_in("after", path)) else { return Ok(None) };
    let mut hiding_steps = steps.iter().filter(|step| hides_fields(step));
    if hiding_steps
        .any(|step| step.paths.iter().any(|path| column_in("before", path).as_ref() == Some(&column)))
    {
        return Ok(None);
    }

    let rule = match &step.rule {
        Rule::Mask(ends) => Rule::Mask(ends.values().map(|end| (column.clone(), *end)).collect()),
        Rule::Hash(hash) => Rule::Hash(Hash { fields: vec![column], key: hash.key.clone() }),
        Rule::Drop(_) => Rule::Drop(vec![column]),
        _ => return Ok(None),
    };
    Step::new(rule, step.hmac_key.clone()).map(Some)
}

#[cfg(test)]
mod json_null_tests;
#[cfg(test)]
mod message_tests;
#[cfg(test)]
mod rule_tests;
#[cfg(test)]
mod tests;
