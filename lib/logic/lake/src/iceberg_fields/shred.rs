//! Validates nested JSON values, and splits them into Parquet's primitive columns with their definition and
//! repetition levels (<https://parquet.apache.org/docs/file-format/nestedencoding/>).

use std::collections::HashSet;

use crate::iceberg_spec::{Field, Literal, Type};
use ndjson::{RawString, Value};
use typed_json::{ValueError, parse};

use super::primitive::{has_text_form, parse_json, parse_text};
use crate::cell::Cell;
use crate::columns::RowGroupBuffer;

type Result<T = ()> = std::result::Result<T, ValueError>;

/// Checks that a JSON value fits a field.
pub(crate) fn validate(field: &Field, value: Value) -> Result {
    Shredder { buffer: None, column: 0 }.value(field, value, Levels::default())
}

/// Appends a row with one cell for each of `fields`. After an error, the buffer must not be written.
pub(crate) fn push_row(fields: &[Field], cells: &[Cell], buffer: &mut RowGroupBuffer) -> Result {
    buffer.rows += 1;
    let mut shredder = Shredder { buffer: Some(buffer), column: 0 };
    for (field, cell) in fields.iter().zip(cells) {
        match cell {
            Cell::Text(json) if field.field_type.is_nested() => {
                parse::document(json.as_bytes(), |value| shredder.value(field, value, Levels::default()))
            }
            _ => shredder.cell(field, cell, Levels::default()),
        }
        .map_err(|error| error.in_field(&field.name))?;
    }

    Ok(())
}

/// Passes the key of a map entry to `visit`. JSON has only strings as keys, so another key is its JSON text.
fn with_key<T>(name: RawString, key: &Field, mut visit: impl FnMut(Value) -> Result<T>) -> Result<T> {
    let is_json_text = match key.field_type {
        Type::Float | Type::Double => !matches!(name.as_plain_str(), Some("NaN" | "Infinity" | "-Infinity")),
        Type::Boolean | Type::Int | Type::Long | Type::Decimal { .. } => true,
        ref other => other.is_nested(),
    };
    if is_json_text { parse::document(name.decode().as_bytes(), visit) } else { visit(Value::Text(name)) }
}

#[derive(Clone, Copy, Default)]
struct Levels {
    /// The number of optional and repeated ancestors that exist.
    definition: i16,
    /// The depth of the list or map that the next value continues; zero if it starts a row.
    repetition: i16,
    /// The number of lists and maps among the ancestors.
    depth: i16,
}

impl Levels {
    /// Returns the levels of the entry at `index` of a list or a map.
    fn entry(self, index: usize) -> Self {
        let depth = self.depth + 1;
        Self {
            definition: self.definition + 1,
            repetition: if index == 0 { self.repetition } else { depth },
            depth,
        }
    }
}

struct Shredder<'a> {
    /// The output; `None` while validating.
    buffer: Option<&'a mut RowGroupBuffer>,
    column: usize,
}

impl Shredder<'_> {
    fn value(&mut self, field: &Field, value: Value, parent: Levels) -> Result {
        let levels = Levels { definition: parent.definition + i16::from(!field.required), ..parent };
        let first_column = self.column;
        if matches!(value, Value::Null | Value::Missing) {
            return self.cell(field, &Cell::Null, parent);
        }

        match &field.field_type {
            Type::Struct(members) => self.members(members, value, levels),
            Type::List(element) => {
                let items = parse::items(value)?;
                if items.is_empty() {
                    self.absent(field, levels);
                }
                items.into_iter().enumerate().try_for_each(|(index, item)| {
                    self.column = first_column;
                    self.value(element, item, levels.entry(index))
                })
            }
            Type::Map(pair) => {
                let entries = entries(value)?;
                let mut names = HashSet::new();
                if entries.is_empty() {
                    self.absent(field, levels);
                }

                entries.into_iter().enumerate().try_for_each(|(index, (name, item))| {
                    if self.buffer.is_none() && !names.insert(name.decode()) {
                        return Err(ValueError::new("a map has the same key twice"));
                    }
                    self.column = first_column;
                    with_key(name, &pair[0], |key| self.value(&pair[0], key, levels.entry(index)))
                        .map_err(|error| error.in_field("key"))?;
                    self.value(&pair[1], item, levels.entry(index))
                })
            }
            _ => self.cell(field, &parse_json(value, field).map_err(ValueError::new)?, parent),
        }
    }

    fn members(&mut self, members: &[Field], object: Value, levels: Levels) -> Result {
        let mut values = vec![Value::Missing; members.len()];
        for (position, (name, value)) in parse::fields(object)?.into_iter().enumerate() {
            let is_in_order = members.get(position).is_some_and(|member| member.name == name);
            match is_in_order
                .then_some(position)
                .or_else(|| members.iter().position(|member| member.name == name))
            {
                Some(index) => values[index] = value,
                None if value == Value::Null => {}
                None => return Err(ValueError::new("no such field").in_field(&name)),
            }
        }

        for (member, value) in members.iter().zip(values) {
            self.value(member, value, levels).map_err(|error| error.in_field(&member.name))?;
        }
        Ok(())
    }

    /// Appends a null, or the value of a primitive field.
    fn cell(&mut self, field: &Field, cell: &Cell, parent: Levels) -> Result {
        let stored = match cell {
            Cell::Null if field.required => {
                return Err(ValueError::new("missing or null, but the table requires a value"));
            }
            Cell::Null => {
                self.absent(field, parent);
                return Ok(());
            }
            Cell::Text(text) if has_text_form(&field.field_type) => {
                Some(parse_text(text, &field.field_type).map_err(ValueError::new)?)
            }
            _ => None,
        };

        if let Some(buffer) = &mut self.buffer {
            // As in a flat row, a value has a level above zero, even if its column stores no levels.
            let levels = ((parent.definition + i16::from(!field.required)).max(1), parent.repetition);
            match stored {
                Some(Literal::Bytes(bytes)) => buffer.push_bytes(self.column, levels, &bytes),
                Some(Literal::Long(micros)) => buffer.push_cell(self.column, levels, &Cell::Int(micros)),
                _ => buffer.push_cell(self.column, levels, cell),
            }
        }

        self.column += 1;
        Ok(())
    }

    /// Appends an entry without a value to each column of a field.
    fn absent(&mut self, field: &Field, levels: Levels) {
        if field.field_type.is_nested() {
            return field.field_type.children().iter().for_each(|child| self.absent(child, levels));
        }
        if let Some(buffer) = &mut self.buffer {
            buffer.push_cell(self.column, (levels.definition, levels.repetition), &Cell::Null);
        }
        self.column += 1;
    }
}

/// Returns the entries of a JSON object, with their keys as written.
fn entries(value: Value<'_>) -> Result<Vec<(RawString<'_>, Value<'_>)>> {
    let Value::Object(json) = value else { return Err(ValueError::expected("an object", value)) };
    let mut entries = Vec::new();
    ndjson::for_each_field(json.as_bytes(), |name, value| entries.push((name, value)))
        .map_err(|error| ValueError::new(format!("not JSON: {error}")))?;
    Ok(entries)
}
