//! Applies all rules to a record, which is either a plain row or a change record that contains rows.

use jiff::civil::DateTime;
use message::change::Op;
use pipeline::clean::{Hash, Rule};
use ring::hmac;

use crate::change::{Change, ChangeFormat, KnownColumns, column_in};
use crate::connect_schema::SchemaRewriter;
use crate::hidden::HiddenFields;
use crate::key_and_headers::MessagePart;
use crate::mask_guard::{ColumnEvidence, MaskGuard};
use crate::row::Row;
use crate::step::{Step, Verdict, Violation};
use crate::{change_rules, decimals};

/// The compiled rules, with the state that they keep between records.
#[derive(Debug)]
pub(crate) struct Cleaner {
    steps: Vec<Step>,
    /// For each step that hides `after.COLUMN`, a step that hides the same column in `before`, the key and
    /// the headers.
    mirror_steps: Vec<Option<MirrorStep>>,
    pub(crate) now: DateTime,
    pub(crate) hidden_fields: HiddenFields,
    known_columns: KnownColumns,
    value_schema: SchemaRewriter,
    key_schema: SchemaRewriter,
    /// True if the last record was a plain row. A tombstone is then treated as a plain row too.
    is_plain_stream: bool,
    /// The key of the last change message, before and after cleaning.
    last_key: Option<(String, String)>,
    /// Whether a rule has named a field of a change record itself, such as `op` or `after.card`.
    pub(crate) has_used_envelope: bool,
}

/// A step that applies a rule for `after.COLUMN` to the other copies of that column.
#[derive(Debug)]
struct MirrorStep {
    step: Step,
    /// False if another rule names `before.COLUMN`.
    covers_before: bool,
}

impl Cleaner {
    /// Compiles the rules. `load_key` returns the HMAC key of a `hash` rule.
    pub(crate) fn new(
        rules: Vec<Rule>,
        now: DateTime,
        mut load_key: impl FnMut(&Hash) -> cli::Result<hmac::Key>,
    ) -> cli::Result<Self> {
        let mut steps = Vec::new();
        for rule in rules {
            let hmac_key = if let Rule::Hash(hash) = &rule { Some(load_key(hash)?) } else { None };
            for rule in rule.split() {
                steps.push(Step::new(rule, hmac_key.clone())?);
            }
        }
        let hidden_fields = HiddenFields::trace(steps.iter());
        let origins_of = |index: usize| {
            let earlier_steps = steps[..index].iter().filter(|step| !hides_fields(step));
            HiddenFields::trace(earlier_steps.chain(&steps[index..=index])).paths()
        };
        let origin_paths: Vec<_> = (0..steps.len()).map(origins_of).collect();
        for (step, origin_paths) in steps.iter_mut().zip(origin_paths) {
            step.is_sensitive = step.paths.iter().any(|path| hidden_fields.contains(path))
                || hidden_fields.has_masks && matches!(step.rule, Rule::Jq(_));
            if let (Rule::Mask(_) | Rule::Hash(_), [path]) = (&step.rule, &step.paths[..]) {
                step.guard = Some(MaskGuard::new(path.clone(), hidden_fields.paths(), origin_paths));
            }
        }
        let mirror_steps = steps.iter().map(|step| mirror_step(step, &steps)).collect::<cli::Result<_>>()?;
        let value_schema = SchemaRewriter::new(steps.iter().map(|step| &step.rule));
        Ok(Self {
            key_schema: value_schema.clone(),
            value_schema,
            steps,
            mirror_steps,
            now,
            hidden_fields,
            known_columns: KnownColumns::default(),
            is_plain_stream: false,
            last_key: None,
            has_used_envelope: false,
        })
    }

    /// Returns a cleaner that only removes the fields that this one masks, hashes or drops.
    pub(crate) fn redactor(&self) -> cli::Result<Self> {
        Self::new(self.hidden_fields.redaction_rules(), self.now, |_| {
            Err(cli::Error::invalid("reading rules", "no key"))
        })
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
            guards.for_each(|guard| guard.inspect_rejected(record, after));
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
        self.steps.iter().filter_map(|step| step.dedupe_state.as_ref()).any(|state| state.has_overflowed)
    }

    /// Returns the rule name and guard of each `mask` and `hash`.
    pub(crate) fn guards(&self) -> impl Iterator<Item = (&'static str, &MaskGuard)> {
        self.steps.iter().filter_map(|step| Some((step.rule.name(), step.guard.as_ref()?)))
    }

    pub(crate) fn set_source_columns(&mut self, columns: &streaming_records::SourceColumns) {
        let guards = self.steps.iter_mut().filter_map(|step| step.guard.as_mut());
        guards.for_each(|guard| guard.set_source_columns(columns));
    }

    /// Returns the first `mask` or `hash` whose field all rows so far have lacked, unless it seems just optional.
    pub(crate) fn unmatched_mask(&self) -> Option<(&'static str, &MaskGuard)> {
        self.guards().find(|(_, guard)| guard.is_likely_wrong(!self.is_plain_stream))
    }

    /// Applies all rules to a record. Rules remember a row only if it passes, so a rejected row does not make
    /// a later, equal row a duplicate.
    pub(crate) fn clean(&mut self, record: &mut Row) -> Result<Verdict, Violation> {
        let format =
            ChangeFormat::detect(record).filter(|format| !(format.is_tombstone() && self.is_plain_stream));
        let change = format.and_then(|format| Change::unwrap_envelope(record, format));
        self.is_plain_stream = change.is_none();
        let verdict = match change {
            Some(change) => self.clean_change(record, change),
            None => self.apply_steps(record, None),
        };
        self.steps.iter_mut().for_each(|step| step.finish_record(verdict == Ok(Verdict::Passed)));
        verdict
    }

    fn clean_change(&mut self, record: &mut Row, change: Change) -> Result<Verdict, Violation> {
        self.known_columns.record_names(&change);
        let message_key =
            record.field("key").filter(|_| change.message_parts.iter().any(MessagePart::is_unnamed_key));
        let Some(message_key) = message_key.map(str::to_owned) else {
            return self.apply_steps(record, Some(change));
        };
        if !change.format.is_tombstone() {
            let verdict = self.apply_steps(record, Some(change))?;
            if verdict == Verdict::Passed {
                self.last_key = record.field("key").map(|cleaned| (message_key, cleaned.to_owned()));
            }
            return Ok(verdict);
        }
        // The tombstone's key has no column names, so only an earlier change shows whether it repeats a
        // hidden column.
        let masks_a_column = self.steps.iter().any(|step| {
            step.guard.is_some()
                && step.paths.iter().all(|path| record.field(path.top_level_name()).is_none())
        });
        let cleaned_key = match &self.last_key {
            Some((old, new)) if old == new => None,
            Some((old, new)) if *old == message_key => Some(new.clone()),
            _ if masks_a_column => {
                return Err(Violation::in_row(
                    "the key of this tombstone names no columns, and may be a masked value",
                ));
            }
            _ => None,
        };
        let verdict = self.apply_steps(record, Some(change))?;
        if let Some(cleaned_key) = cleaned_key.filter(|_| record.field("key") == Some(&message_key)) {
            record.set_field("key", cleaned_key);
        }
        Ok(verdict)
    }

    fn apply_steps(&mut self, record: &mut Row, mut change: Option<Change>) -> Result<Verdict, Violation> {
        let now = self.now;
        let is_tombstone = change.as_ref().is_some_and(|change| change.format.is_tombstone());
        let schema = if is_tombstone { &mut self.key_schema } else { &mut self.value_schema };
        schema.load(change.as_ref().and_then(|change| change.schema(record)));
        for (index, (step, mirror)) in self.steps.iter_mut().zip(&mut self.mirror_steps).enumerate() {
            let verdict = match &mut change {
                None => step.inspect(record, ColumnEvidence::Complete).and_then(|()| step.apply(record, now)),
                Some(unwrapped) if self.known_columns.is_for_envelope(step, record, unwrapped) => {
                    self.has_used_envelope = true;
                    apply_to_envelope(step, mirror.as_mut(), record, &mut change, now)
                }
                Some(unwrapped) => {
                    let decoded = decimals::decode(step, unwrapped, schema.decimals_before(index));
                    change_rules::apply(step, unwrapped, now).and_then(|verdict| {
                        decimals::restore(unwrapped, &decoded, schema.decimals_before(index + 1))
                            .map(|()| verdict)
                    })
                }
            };
            if verdict.map_err(|violation| Violation { rule: Some(step.rule.name()), ..violation })?
                == Verdict::Filtered
            {
                return Ok(Verdict::Filtered);
            }
        }
        if let Some(mut change) = change {
            change.rewrite_schemas(record, &mut self.value_schema, &mut self.key_schema);
            change.write_back(record);
        }
        Ok(Verdict::Passed)
    }
}

/// Applies a rule to the whole record, and unwraps the result again if it is still a change record.
fn apply_to_envelope(
    step: &mut Step,
    mirror: Option<&mut MirrorStep>,
    record: &mut Row,
    change: &mut Option<Change>,
    now: DateTime,
) -> Result<Verdict, Violation> {
    let Some(mut unwrapped_change) = change.take() else { return Ok(Verdict::Passed) };
    if let Some(mirror) = mirror {
        change_rules::apply_to_message_parts(&mut mirror.step, &mut unwrapped_change, now)?;
        if mirror.covers_before {
            change_rules::apply_to_before(&mut mirror.step, &mut unwrapped_change, now)?;
        }
    }
    let format = unwrapped_change.format;
    let kept_markers =
        (format.is_flattened && matches!(step.rule, Rule::Keep(_))).then(|| unwrapped_change.markers.clone());
    unwrapped_change.write_back(record);
    step.inspect(
        record,
        if format.op == Op::Insert { ColumnEvidence::Complete } else { ColumnEvidence::None },
    )?;
    let verdict = step.apply(record, now)?;
    if let Some(markers) = kept_markers {
        *change = Change::unwrap_envelope(record, format);
        change.iter_mut().for_each(|change| change.markers = markers.clone());
        return Ok(verdict);
    }
    let previous_format = Some(format).filter(|format| !format.is_tombstone() && !format.is_flattened);
    *change = ChangeFormat::detect(record)
        .or(previous_format)
        .and_then(|format| Change::unwrap_envelope(record, format));
    Ok(verdict)
}

fn hides_fields(step: &Step) -> bool {
    matches!(step.rule, Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_))
}

fn mirror_step(step: &Step, steps: &[Step]) -> cli::Result<Option<MirrorStep>> {
    let Some(column) = step.paths.first().and_then(|path| column_in("after", path)) else { return Ok(None) };
    let mut hiding_steps = steps.iter().filter(|step| hides_fields(step));
    let covers_before = !hiding_steps
        .any(|step| step.paths.iter().any(|path| column_in("before", path).as_ref() == Some(&column)));
    let rule = match &step.rule {
        Rule::Mask(ends) => Rule::Mask(ends.values().map(|end| (column.clone(), *end)).collect()),
        Rule::Hash(hash) => Rule::Hash(Hash { fields: vec![column], key: hash.key.clone() }),
        Rule::Drop(_) => Rule::Drop(vec![column]),
        _ => return Ok(None),
    };
    Ok(Some(MirrorStep { step: Step::new(rule, step.hmac_key.clone())?, covers_before }))
}

#[cfg(test)]
mod tests;
