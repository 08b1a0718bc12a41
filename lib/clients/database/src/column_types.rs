//! Builds the description of a table's columns that sinks read.

use streaming_records::SourceColumns;

/// The largest precision of a decimal in Parquet readers and warehouses.
const MAX_DECIMAL_DIGITS: i32 = 38;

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

/// Returns the type of a decimal column from its declaration.
pub(crate) fn declared_decimal(sql_type: &str) -> String {
    match arguments(sql_type)[..] {
        [precision] => decimal(precision, 0),
        [precision, scale] => decimal(precision, scale),
        _ => "decimal".to_owned(),
    }
}

/// Describes the selected columns, each with its type if it has one. The key counts only if all of it is selected.
pub(crate) fn describe<'a>(
    columns: impl IntoIterator<Item = (&'a String, Option<String>)>,
    key: &[String],
) -> SourceColumns {
    let columns: Vec<_> = columns.into_iter().collect();
    let has_key = key.iter().all(|name| columns.iter().any(|(column, _)| *column == name));
    SourceColumns {
        columns: columns.into_iter().filter_map(|(name, kind)| Some((name.clone(), kind?))).collect(),
        key: if has_key { key.to_vec() } else { Vec::new() },
    }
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
