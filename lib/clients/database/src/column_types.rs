//! Builds the description of a table's columns that sinks read.

use serde_json::{Value, json};
use streaming_records::SourceColumns;

/// The largest precision of a decimal in Parquet readers and warehouses.
const MAX_DECIMAL_DIGITS: i32 = 38;

/// The type in which a sink can store a column, as [`SourceColumns`] names it.
#[derive(Clone)]
pub(crate) struct SinkType {
    name: String,
    logical_type: Option<Value>,
}

impl SinkType {
    pub(crate) fn uuid() -> Self {
        Self { name: "string".to_owned(), logical_type: Some("uuid".into()) }
    }

    pub(crate) fn local_timestamp() -> Self {
        Self { name: "timestamp".to_owned(), logical_type: Some("local-timestamp".into()) }
    }

    pub(crate) fn list(element: Self) -> Self {
        let element = element.logical_type.unwrap_or(element.name.into());
        Self { name: "json".to_owned(), logical_type: Some(json!({"list": element})) }
    }
}

impl From<String> for SinkType {
    fn from(name: String) -> Self {
        Self { name, logical_type: None }
    }
}

/// Returns the type that holds an SQL `decimal(precision, scale)`. PostgreSQL allows a scale below zero or above
/// the precision.
pub(crate) fn decimal(precision: i32, scale: i32) -> String {
    match precision.saturating_sub(scale).max(0).saturating_add(scale.max(0)) {
        digits @ 1..=MAX_DECIMAL_DIGITS => format!("decimal({digits},{})", scale.max(0)),
        _ => "decimal".to_owned(),
    }
}

/// Returns the numbers in the parentheses of a type such as `decimal(8, 2)`.
pub(crate) fn arguments(sql_type: &str) -> Vec<i32> {
    let list = sql_type.split_once('(').and_then(|(_, rest)| rest.split_once(')')).unwrap_or_default().0;
    list.split(',').map_while(|number| number.trim().parse().ok()).collect()
}

pub(crate) fn declared_decimal(sql_type: &str) -> String {
    match arguments(sql_type)[..] {
        [precision] => decimal(precision, 0),
        [precision, scale] => decimal(precision, scale),
        _ => "decimal".to_owned(),
    }
}

/// Describes the selected columns, each with its type if it has one. The key counts only if all of it is selected.
pub(crate) fn describe<'a>(
    columns: impl IntoIterator<Item = (&'a String, Option<impl Into<SinkType>>)>,
    key: &[String],
) -> SourceColumns {
    let columns: Vec<_> = columns.into_iter().collect();
    let has_key = key.iter().all(|name| columns.iter().any(|(column, _)| *column == name));
    let columns = columns.into_iter().filter_map(|(column, sink_type)| {
        let SinkType { name, logical_type } = sink_type?.into();
        Some((column.clone(), name, logical_type))
    });
    SourceColumns { key: if has_key { key.to_vec() } else { Vec::new() }, ..SourceColumns::new(columns) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_has_room_for_every_value_or_no_limit() {
        for (declared, expected) in [
            ("DECIMAL(8, 2)", "decimal(8,2)"),
            ("numeric(5)", "decimal(5,0)"),
            ("numeric(2,-3)", "decimal(5,0)"),
            ("numeric(3,5)", "decimal(5,5)"),
            ("decimal(65,30)", "decimal"),
            ("decimal(0)", "decimal"),
            ("NUMERIC", "decimal"),
        ] {
            assert_eq!(declared_decimal(declared), expected, "{declared}");
        }
    }
}
