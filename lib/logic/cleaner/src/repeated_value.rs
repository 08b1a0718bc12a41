//! Follows a value of a key or header through the rules, as if it were the only column of a record.

use pipeline::clean::Rule;

use crate::json_text::unquote;
use crate::key_layout::{Leaf, leaves};
use crate::nested_json;
use crate::row::Row;
use crate::step::Step;
use crate::violation::Violation;

/// A value in a key or header, and the columns that have it.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub(crate) struct RepeatedValue {
    /// The value as JSON.
    pub(crate) original: String,
    /// The name of its field in a key, or else of its first column.
    pub(crate) name: String,
    /// True if the key's field is the column, and is renamed with it.
    is_named_after_column: bool,
    /// Each column with its path in the record. One that a rule removes is taken out.
    columns: Vec<Leaf>,
    pub(crate) has_had_columns: bool,
    /// True if this is a whole key, since the value's place in it is unknown.
    pub(crate) is_guess: bool,
    /// True if a rule has made another column of it.
    pub(crate) has_derivative: bool,
    /// True if a jq expression has failed without the other columns, and so may have changed it.
    pub(crate) is_unverified: bool,
}

impl RepeatedValue {
    pub(crate) fn new(json: &str, paths: impl IntoIterator<Item = Vec<String>>) -> Self {
        let columns: Vec<_> = paths.into_iter().map(|names| Leaf { names, json: json.to_owned() }).collect();
        Self {
            original: json.to_owned(),
            name: columns.first().and_then(|column| column.names.last()).cloned().unwrap_or_default(),
            is_named_after_column: false,
            has_had_columns: !columns.is_empty(),
            columns,
            is_guess: false,
            has_derivative: false,
            is_unverified: false,
        }
    }

    /// Returns the field of a key that has the name of its column.
    pub(crate) fn of_column(path: Vec<String>, json: &str) -> Self {
        Self { is_named_after_column: true, ..Self::new(json, [path]) }
    }

    pub(crate) fn with_field_name(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    /// Returns the columns, with their paths from this depth on.
    pub(crate) fn leaves(&self, depth: usize) -> impl Iterator<Item = Leaf> {
        self.columns
            .iter()
            .map(move |column| Leaf { names: column.names[depth..].to_vec(), json: column.json.clone() })
    }

    /// Returns the name and the value after the rules; `None` if they have removed it. A value that a column still
    /// shows is not hidden, so it stays.
    pub(crate) fn cleaned(&self) -> Option<(&str, &str)> {
        if self.is_named_after_column {
            let column = self.columns.first()?;
            return Some((column.names.last()?, &column.json));
        }
        let is_shown = self.columns.iter().any(|column| unquote(&column.json) == unquote(&self.original));
        Some((
            &self.name,
            if is_shown || !self.has_had_columns { &self.original } else { &self.columns.first()?.json },
        ))
    }

    pub(crate) fn has_changed(&self) -> bool {
        self.cleaned() != Some((&self.name, &self.original))
    }

    pub(crate) fn remove(&mut self) {
        self.columns.clear();
    }

    /// Applies a step with `clean`. `depth` returns how many names of a path lead to the row that the step sees.
    pub(crate) fn apply(
        &mut self,
        step: &mut Step,
        depth: impl Fn(&Step, &[String]) -> Option<usize>,
        mut clean: impl FnMut(&mut Step, &mut Row<'static>) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        for column in std::mem::take(&mut self.columns) {
            let Some(depth) = depth(step, &column.names) else {
                self.columns.push(column);
                continue;
            };
            let (parents, names) = column.names.split_at(depth);
            let is_named =
                step.paths.iter().any(|path| path.names().zip(names).all(|(left, right)| left == right));
            self.has_derivative |= is_named && matches!(step.rule, Rule::Copy(_) | Rule::Format(_));

            if !is_named && !matches!(step.rule, Rule::Keep(_) | Rule::Jq(_)) {
                self.columns.push(column);
                continue;
            }

            let mut row = Row::parse(nested_json::nest(names, &column.json).as_bytes())?.into_owned();
            match clean(step, &mut row) {
                Err(_) if matches!(step.rule, Rule::Jq(_)) => self.is_unverified = true,
                result => result?,
            }

            let json = row.json();
            let others = leaves(&row);
            let range = nested_json::find(&json, names).ok().flatten();
            let in_place = range.map(|range| Leaf { names: names.to_vec(), json: json[range].to_owned() });
            let moved = || others.iter().find(|leaf| leaf.json == column.json).cloned();
            match in_place.or_else(moved) {
                Some(leaf) => self.columns.push(Leaf { names: [parents, &leaf.names].concat(), ..leaf }),
                None => self.has_derivative |= is_named && !others.is_empty(),
            }
        }

        Ok(())
    }
}
