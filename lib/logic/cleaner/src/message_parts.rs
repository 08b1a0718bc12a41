//! Applies the rules to the key and the headers of one message, step by step beside its value.

use jiff::civil::DateTime;
use message::change::Op;
use pipeline::clean::{FieldPath, Rule};
use serde_json::Value;

use crate::change::Change;
use crate::key_and_headers::{MessagePart, PartFinder};
use crate::key_layout::{KeyLayout, leaves};
use crate::row::Row;
use crate::step::Step;
use crate::violation::Violation;
use crate::{change_rules, decimals};

/// The fields that lead from a record to its row.
const WRAPPER_FIELDS: [&str; 4] = ["value", "payload", "after", "before"];

/// Returns the names at the start of a path that lead to a row, and the column in it.
pub(crate) fn split_at_row(path: &FieldPath) -> (Vec<String>, Vec<String>) {
    let mut names: Vec<_> = path.names().map(str::to_owned).collect();
    let column = names.split_off(wrapper_depth(&names));
    (names, column)
}

fn wrapper_depth(names: &[String]) -> usize {
    names.iter().take_while(|name| WRAPPER_FIELDS.contains(&name.as_str())).count()
}

/// Guesses the path to the row from the rules, for a tombstone that precedes all rows.
fn guess_row_path(steps: &[Step]) -> Vec<String> {
    let paths = steps.iter().flat_map(|step| &step.paths).map(|path| split_at_row(path).0);
    paths.filter(|names| !names.iter().any(|name| name == "before")).max_by_key(Vec::len).unwrap_or_default()
}

/// The key and the headers of a message.
#[derive(Debug, Default)]
pub(crate) struct MessageParts {
    pub(crate) parts: Vec<MessagePart>,
    /// For a tombstone, the length of the path to the rows of other messages.
    tombstone_depth: Option<usize>,
    /// Whether this is a tombstone, or a delete that has nothing but its key.
    pub(crate) is_key_only: bool,
}

impl MessageParts {
    /// Finds the columns of a record in the `message` that has it, or else in its declared key.
    pub(crate) fn find(
        layout: &mut KeyLayout,
        steps: &[Step],
        message: Option<&Row>,
        record: &Row,
        change: Option<&Change>,
    ) -> Self {
        let plain_row = if change.is_none() { plain_row(record) } else { None };
        let is_tombstone = record.is_tombstone();
        let (row_path, rows): (_, Vec<&Row>) = if is_tombstone {
            (layout.row_path.clone().unwrap_or_else(|| guess_row_path(steps)), Vec::new())
        } else {
            match (change, &plain_row) {
                (Some(change), _) => (change.row_path(), change.after.iter().chain(&change.before).collect()),
                (None, Some((path, row))) => (path.clone(), vec![row]),
                (None, None) => (Vec::new(), vec![record]),
            }
        };

        if !rows.is_empty() {
            layout.row_path = Some(row_path.clone());
        }

        let leaves: Vec<_> = rows.iter().flat_map(|row| leaves(row)).collect();
        // Debezium fills the other columns of a delete with these.
        let value_count = leaves.iter().filter(|leaf| !matches!(&*leaf.json, "\"\"" | "0" | "0.0")).count();
        let finder = PartFinder { layout, rows: &rows, leaves, row_path: &row_path };
        let parts = match message {
            Some(message) => finder.find_all(message),
            None => finder.find_row_key().into_iter().collect(),
        };

        let is_delete = change.is_some_and(|change| change.format.op == Op::Delete);
        let is_key_only = is_tombstone
            || is_delete && parts.iter().any(|part| part.is_key() && value_count <= part.values.len());
        Self { parts, tombstone_depth: if is_tombstone { Some(row_path.len()) } else { None }, is_key_only }
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.tombstone_depth.is_some()
    }

    /// Applies a step that sees the row at `row_path` of the record. `decimals` are those before and after it.
    pub(crate) fn apply(
        &mut self,
        step: &mut Step,
        row_path: &[String],
        decimals: [&[Value]; 2],
        now: DateTime,
    ) -> Result<(), Violation> {
        // A rule that drops a whole row is not meant for the key.
        let is_whole_row = |path: &FieldPath| split_at_row(path).1.is_empty();
        if self.parts.is_empty()
            || !step.changes_values()
            || matches!(step.rule, Rule::Drop(_))
                && row_path.is_empty()
                && step.paths.iter().all(is_whole_row)
        {
            return Ok(());
        }

        let tombstone_depth = self.tombstone_depth;
        // Returns how many names of a column's path lead to the row that the step sees; `None` if the column is outside
        // that row. A tombstone has no row, so the depth is inferred from the paths.
        let depth = |step: &Step, names: &[String]| match tombstone_depth {
            Some(_)
                if row_path.is_empty() && step.paths.iter().any(|path| path.top_level_name() == names[0]) =>
            {
                Some(0)
            }
            Some(max) => Some(wrapper_depth(names).min(max).min(names.len() - 1)),
            None => {
                if names.starts_with(row_path) && names.len() > row_path.len() {
                    Some(row_path.len())
                } else {
                    None
                }
            }
        };

        let clean = |step: &mut Step, row: &mut Row<'static>| {
            let decoded = decimals::decode(step, [&mut *row], decimals[0]);
            change_rules::apply_to_partial(step, row, now)?;
            decimals::restore([row], &decoded, decimals[1])
        };

        // Any change removes a binary part, which is too much for one that hides nothing.
        let may_remove = step.may_hide() || matches!(step.rule, Rule::Rename(_));
        let parts = self.parts.iter_mut().filter(|part| may_remove || !part.is_binary());
        for value in parts.flat_map(|part| &mut part.values) {
            value.apply(step, depth, clean)?;
        }
        Ok(())
    }

    /// Writes the cleaned key and headers into their message.
    pub(crate) fn write_back(&mut self, message: &mut Row) {
        for part in &mut self.parts {
            part.write(part.cleaned_text(), message);
        }
    }
}

/// Returns the row in the value of a message or in the wrapper of Kafka Connect, with its path.
fn plain_row(record: &Row) -> Option<(Vec<String>, Row<'static>)> {
    let is_wrapper = record.fields.len() == 2 && record.field("schema").is_some();
    let name = if record.is_message() {
        "value"
    } else if is_wrapper {
        "payload"
    } else {
        return None;
    };
    let row = Row::parse(record.field(name)?.as_bytes()).ok()?.into_owned();
    let (path, row) = plain_row(&row).unwrap_or((Vec::new(), row));
    Some(([vec![name.to_owned()], path].concat(), row))
}
