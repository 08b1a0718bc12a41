//! Runs the rules over a record: a plain row, or a change with rows in it.

use jiff::civil::DateTime;
use message::change::Op;
use pipeline::clean::{FieldPath, Hash, Rule};
use ring::hmac;

use crate::change::{Change, Columns, Shape};
use crate::change_rules;
use crate::clean::{Step, Verdict, Wrong};
use crate::guard::{Evidence, Guard};
use crate::hidden::Hidden;
use crate::repeats::Repeat;
use crate::row::Row;

/// The rules, ready to run.
#[derive(Debug)]
pub(crate) struct Cleaner {
    steps: Vec<Step>,
    /// For each step that hides `after.COLUMN`, its counterpart for the other places of that column.
    mirrors: Vec<Option<Mirror>>,
    now: DateTime,
    pub(crate) hidden: Hidden,
    columns: Columns,
    /// True after a plain row: a tombstone is then a plain row too.
    is_plain_stream: bool,
    /// The key of the last change message, as it came and as it was written.
    last_key: Option<(String, String)>,
    /// Whether a rule has named the envelope of a change.
    pub(crate) has_used_envelope: bool,
}

#[derive(Debug)]
struct Mirror {
    step: Step,
    /// False if another rule names `before.COLUMN`.
    covers_before: bool,
}

impl Cleaner {
    /// Prepares rules; `key` finds the key of a hash.
    pub(crate) fn new(
        rules: Vec<Rule>,
        now: DateTime,
        mut key: impl FnMut(&Hash) -> cli::Result<hmac::Key>,
    ) -> cli::Result<Self> {
        let mut steps = Vec::new();
        for rule in rules {
            let key = if let Rule::Hash(hash) = &rule { Some(key(hash)?) } else { None };
            for rule in rule.split() {
                steps.push(Step::new(rule, key.clone())?);
            }
        }
        let hidden = Hidden::trace(steps.iter());
        let origins = |at: usize| {
            let earlier = steps[..at].iter().filter(|step| !is_hiding(step));
            Hidden::trace(earlier.chain(&steps[at..=at])).paths()
        };
        let origins: Vec<_> = (0..steps.len()).map(origins).collect();
        for (step, origins) in steps.iter_mut().zip(origins) {
            step.is_sensitive = step.paths.iter().any(|path| hidden.contains(path))
                || hidden.has_masks && matches!(step.rule, Rule::Jq(_));
            if let (Rule::Mask(_) | Rule::Hash(_), [path]) = (&step.rule, &step.paths[..]) {
                step.guard = Some(Guard::new(path.clone(), hidden.paths(), origins));
            }
        }
        let mirrors = steps.iter().map(|step| mirror(step, &steps)).collect::<cli::Result<_>>()?;
        Ok(Self {
            steps,
            mirrors,
            now,
            hidden,
            columns: Columns::default(),
            is_plain_stream: false,
            last_key: None,
            has_used_envelope: false,
        })
    }

    /// Returns a cleaner that only removes what this one hides.
    pub(crate) fn redactor(&self) -> cli::Result<Self> {
        Self::new(self.hidden.redaction(), self.now, |_| Err(cli::Error::invalid("reading rules", "no key")))
    }

    /// Whether the redactor reaches the masked values of a record: it is a readable change, and each masked
    /// column is where the rules expect it. A mask whose column it lacks counts as unmatched until a row has it.
    pub(crate) fn prepare_redaction(&mut self, record: &Row) -> bool {
        let Some(change) = Shape::detect(record).and_then(|shape| Change::open(record, shape)) else {
            return false;
        };
        if let Some(after) = &change.after {
            let guards = self.steps.iter_mut().filter_map(|step| step.guard.as_mut());
            guards.for_each(|guard| guard.inspect_rejected(record, after));
        }
        let paths = self.hidden.paths();
        let is_reachable = |row: &Row| {
            paths.iter().all(|path| {
                Guard::new(path.clone(), paths.clone(), Vec::new()).inspect(row, Evidence::None).is_ok()
            })
        };
        let rows: Vec<_> = change.after.iter().chain(&change.before).collect();
        change.unreadable.is_none() && !rows.is_empty() && rows.into_iter().all(is_reachable)
    }

    /// Whether a dedupe had to forget keys before their time.
    pub(crate) fn overflowed(&self) -> bool {
        self.steps.iter().filter_map(|step| step.seen.as_ref()).any(|seen| seen.overflowed)
    }

    /// Returns the first mask or hash whose field all rows so far have lacked, with the rule's name.
    pub(crate) fn unmatched(&self) -> Option<(&'static str, &Guard)> {
        let mut guards = self.steps.iter().filter_map(|step| Some((step.rule.name(), step.guard.as_ref()?)));
        guards.find(|(_, guard)| guard.is_unmatched())
    }

    /// Applies all rules. A rule remembers a row only if the row gets through: of two equal rows, one that
    /// is rejected does not hide the other.
    pub(crate) fn clean(&mut self, record: &mut Row) -> Result<Verdict, Wrong> {
        let shape = Shape::detect(record).filter(|shape| !(shape.is_tombstone() && self.is_plain_stream));
        let change = shape.and_then(|shape| Change::open(record, shape));
        self.is_plain_stream = change.is_none();
        let verdict = match change {
            Some(change) => self.clean_change(record, change),
            None => self.run(record, None),
        };
        self.steps.iter_mut().for_each(|step| step.finish(verdict == Ok(Verdict::Out)));
        verdict
    }

    fn clean_change(&mut self, record: &mut Row, change: Change) -> Result<Verdict, Wrong> {
        self.columns.learn(&change);
        let key = record.field("key").filter(|_| change.repeats.iter().any(Repeat::is_unnamed_key));
        let Some(key) = key.map(str::to_owned) else { return self.run(record, Some(change)) };
        if !change.shape.is_tombstone() {
            let verdict = self.run(record, Some(change))?;
            if verdict == Verdict::Out {
                self.last_key = record.field("key").map(|cleaned| (key, cleaned.to_owned()));
            }
            return Ok(verdict);
        }
        // Only an earlier change tells whether such a key repeats a hidden column.
        let masks_a_column = self.steps.iter().any(|step| {
            step.guard.is_some() && step.paths.iter().all(|path| record.field(path.first()).is_none())
        });
        let cleaned = match &self.last_key {
            Some((old, new)) if old == new => None,
            Some((old, new)) if *old == key => Some(new.clone()),
            _ if masks_a_column => {
                return Err(Wrong::row(
                    "the key of this tombstone names no columns, and may be a masked value",
                ));
            }
            _ => None,
        };
        let verdict = self.run(record, Some(change))?;
        if let Some(cleaned) = cleaned.filter(|_| record.field("key") == Some(&key)) {
            record.put("key", cleaned);
        }
        Ok(verdict)
    }

    fn run(&mut self, record: &mut Row, mut change: Option<Change>) -> Result<Verdict, Wrong> {
        let now = self.now;
        for (step, mirror) in self.steps.iter_mut().zip(&mut self.mirrors) {
            let verdict = match &mut change {
                None => step.inspect(record, Evidence::Complete).and_then(|()| step.apply(record, now)),
                Some(open) if self.columns.is_for_envelope(step, record, open) => {
                    self.has_used_envelope = true;
                    apply_to_envelope(step, mirror.as_mut(), record, &mut change, now)
                }
                Some(open) => change_rules::apply(step, open, now),
            };
            if verdict.map_err(|wrong| Wrong { rule: Some(step.rule.name()), ..wrong })? == Verdict::Filtered
            {
                return Ok(Verdict::Filtered);
            }
        }
        if let Some(change) = change {
            change.store(record);
        }
        Ok(Verdict::Out)
    }
}

/// Applies a rule to the whole record, and opens the result if that is still a change.
fn apply_to_envelope(
    step: &mut Step,
    mirror: Option<&mut Mirror>,
    record: &mut Row,
    change: &mut Option<Change>,
    now: DateTime,
) -> Result<Verdict, Wrong> {
    let Some(mut open) = change.take() else { return Ok(Verdict::Out) };
    if let Some(mirror) = mirror {
        change_rules::apply_to_repeats(&mut mirror.step, &mut open, now)?;
        if mirror.covers_before {
            change_rules::apply_to_before(&mut mirror.step, &mut open, now)?;
        }
    }
    let shape = open.shape;
    open.store(record);
    step.inspect(record, if shape.op == Op::Insert { Evidence::Complete } else { Evidence::None })?;
    let verdict = step.apply(record, now)?;
    let remaining = Some(shape).filter(|shape| !shape.is_tombstone());
    *change = Shape::detect(record).or(remaining).and_then(|shape| Change::open(record, shape));
    Ok(verdict)
}

fn is_hiding(step: &Step) -> bool {
    matches!(step.rule, Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_))
}

/// Returns the column in `after.card`, `value.after.card` or `payload.after.card`.
fn column_in(image: &str, path: &FieldPath) -> Option<FieldPath> {
    let depth = path.names().position(|name| !matches!(name, "value" | "payload"))?;
    path.skip(depth + 1).filter(|_| path.names().nth(depth) == Some(image))
}

fn mirror(step: &Step, steps: &[Step]) -> cli::Result<Option<Mirror>> {
    let Some(column) = step.paths.first().and_then(|path| column_in("after", path)) else { return Ok(None) };
    let mut hiding = steps.iter().filter(|step| is_hiding(step));
    let covers_before =
        !hiding.any(|step| step.paths.iter().any(|path| column_in("before", path).as_ref() == Some(&column)));
    let rule = match &step.rule {
        Rule::Mask(ends) => Rule::Mask(ends.values().map(|end| (column.clone(), *end)).collect()),
        Rule::Hash(hash) => Rule::Hash(Hash { fields: vec![column], key: hash.key.clone() }),
        Rule::Drop(_) => Rule::Drop(vec![column]),
        _ => return Ok(None),
    };
    Ok(Some(Mirror { step: Step::new(rule, step.key.clone())?, covers_before }))
}

#[cfg(test)]
mod tests;
