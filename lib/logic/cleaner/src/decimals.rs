//! Shows Debezium's Base64 decimals to a rule as numbers.

use pipeline::clean::Rule;
use serde_json::Value;

use crate::json_text::{JsonKind, is_unavailable, json_kind};
use crate::row::Row;
use crate::step::Step;
use crate::violation::Violation;

#[derive(Debug)]
pub(crate) struct DecodedDecimal<'a> {
    column: &'a Value,
    encoded: String,
    number: String,
}

/// Replaces the decimals that a step reads by numbers. `columns` are their Kafka Connect schemas.
pub(crate) fn decode<'a, 'r>(
    step: &Step,
    rows: impl IntoIterator<Item = &'r mut Row<'static>>,
    columns: &'a [Value],
) -> Vec<DecodedDecimal<'a>> {
    let mut decoded = Vec::new();
    for row in rows {
        for column in columns.iter().filter(|column| reads_as_number(step, name_of(column))) {
            if let Some(encoded) = row.field(name_of(column)).filter(|json| !is_unavailable(json))
                && let Some(number) = message::change::decode_decimal(column, encoded)
            {
                decoded.push(DecodedDecimal { column, encoded: encoded.to_owned(), number: number.clone() });
                row.set_field(name_of(column), number);
            }
        }
    }

    decoded
}

/// Encodes the decimals again that the step has not changed. `columns` are the decimals after the step.
///
/// # Errors
/// Fails if the step has left text in a decimal column, since a reader would take it for Base64.
pub(crate) fn restore<'r>(
    rows: impl IntoIterator<Item = &'r mut Row<'static>>,
    decoded: &[DecodedDecimal],
    columns: &[Value],
) -> Result<(), Violation> {
    for row in rows {
        for column in columns.iter().filter(|column| decoded.iter().any(|decimal| decimal.column == *column))
        {
            let name = name_of(column);
            let Some(json) = row.field(name).filter(|json| !is_unavailable(json)) else { continue };
            let is_unchanged = |decimal: &&DecodedDecimal| decimal.column == column && decimal.number == json;
            if let Some(decimal) = decoded.iter().find(is_unchanged) {
                row.set_field(name, decimal.encoded.clone());
            } else if json_kind(json) == JsonKind::Text {
                let error = "the schema calls this text a decimal; cast the column to text first".to_owned();
                return Err(Violation { field: Some(name.to_owned()), error, rule: None });
            }
        }
    }

    Ok(())
}

fn name_of(column: &Value) -> &str {
    column["field"].as_str().unwrap_or_default()
}

/// `hash` and `schema` take a value as it is written, so that pseudonyms and JSON Schemas stay valid.
fn reads_as_number(step: &Step, name: &str) -> bool {
    match step.rule {
        Rule::Jq(_) => true,
        Rule::Cast(_)
        | Rule::Format(_)
        | Rule::Range(_)
        | Rule::OneOf(_)
        | Rule::Discard(_)
        | Rule::Mask(_)
        | Rule::Lower(_)
        | Rule::Upper(_) => {
            step.paths.iter().any(|path| path.top_level_name() == name && path.nested_names().is_empty())
        }
        _ => false,
    }
}
