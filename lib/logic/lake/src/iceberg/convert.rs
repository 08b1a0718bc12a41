//! Converts stored values when their column gets another type.

use std::borrow::Cow;

use ndjson::Value;
use values::time;

use super::{Result, unsupported};
use crate::cell::Cell;
use crate::{ColumnType, NumberRange, decimal};

pub(super) fn into_owned(cell: Cell) -> Cell<'static> {
    match cell {
        Cell::Null => Cell::Null,
        Cell::Bool(flag) => Cell::Bool(flag),
        Cell::Int(value) => Cell::Int(value),
        Cell::Double(value) => Cell::Double(value),
        Cell::Decimal(value) => Cell::Decimal(value),
        Cell::Text(text) => Cell::Text(Cow::Owned(text.into_owned())),
    }
}

/// Adds a cell of a numeric column to `range`.
pub(super) fn observe_number(cell: &Cell, column_type: ColumnType, range: &mut NumberRange) {
    match (cell, column_type) {
        (Cell::Int(value), _) => range.observe(&value.to_string()),
        (Cell::Decimal(value), ColumnType::Decimal { scale, .. }) => {
            range.observe(&decimal::format_unscaled(*value, scale));
        }
        _ => {}
    }
}

/// Converts a value of the column `name` without loss, or fails.
pub(super) fn convert(cell: &mut Cell<'static>, name: &str, from: ColumnType, to: ColumnType) -> Result<()> {
    let text = match (&*cell, from) {
        (Cell::Null, _) => return Ok(()),
        _ if from == to => return Ok(()),
        (Cell::Bool(flag), _) => flag.to_string(),
        (Cell::Int(value), ColumnType::Timestamp | ColumnType::Date) => {
            let is_date = from == ColumnType::Date;
            let mut text = String::new();
            time::write_rfc3339(if is_date { value * time::MICROS_PER_DAY } else { *value }, &mut text);
            if is_date && to != ColumnType::Timestamp {
                text.truncate(text.find('T').unwrap_or(text.len()));
            }
            text
        }
        (Cell::Int(value), _) => value.to_string(),
        (Cell::Double(value), _) => format!("{value:?}"),
        (Cell::Decimal(value), ColumnType::Decimal { scale, .. }) => decimal::format_unscaled(*value, scale),
        (Cell::Decimal(value), _) => value.to_string(),
        (Cell::Text(text), _) => text.to_string(),
    };

    let is_json_string = matches!(from, ColumnType::Text | ColumnType::Timestamp | ColumnType::Date);
    let json = if is_json_string { serde_json::Value::from(&*text).to_string() } else { text.clone() };
    let mut converted = Err("not JSON".to_owned());
    let row = format!("{{\"\":{json}}}");
    let _ = ndjson::for_each_field(row.as_bytes(), |_, value| {
        converted = match value {
            Value::Number(_) | Value::Bool(_) | Value::Array(_) | Value::Object(_)
                if to == ColumnType::Text =>
            {
                Ok(Cell::Text(text.clone().into()))
            }
            _ => Cell::from_json(value, to).map(into_owned),
        };
    });

    *cell = converted
        .map_err(|reason| unsupported(format!("{name} cannot become {to}: a stored value: {reason}")))?;
    Ok(())
}
