//! Maps the columns of a lake to those of a Redshift table.

use database::load::quote_identifier;
use lake::{ColumnType, Schema};

/// A column of a Redshift table, as described by `svv_columns`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// The data type in lowercase, such as `character varying`.
    pub(crate) data_type: String,
    /// The precision and scale of a `numeric` column.
    pub(crate) digits: Option<(u8, u8)>,
    pub(crate) not_null: bool,
    pub(crate) has_default: bool,
}

/// The way one lake column is staged and loaded into a table column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ColumnMapping {
    /// The column's name in the target table and in the staging table.
    pub(crate) name: String,
    /// The column's type in the staging table, into which COPY reads the Parquet column.
    pub(crate) staging_type: String,
    /// An expression that converts the staged value for the target column, if one is needed.
    pub(crate) conversion: Option<String>,
    /// An expression that casts the staged value to the target type and back, if that could lose digits.
    pub(crate) round_trip: Option<String>,
}

/// Maps each lake column to a table column, or returns all mismatches. Keeps the order of the lake's files,
/// because COPY matches Parquet columns by position.
pub(crate) fn map_columns(schema: &Schema, table: &[Column]) -> Result<Vec<ColumnMapping>, Vec<String>> {
    let mut mappings = Vec::new();
    let mut errors = Vec::new();
    for column in schema.columns() {
        // By default, Redshift folds identifiers to lowercase.
        let exact_match = table.iter().find(|candidate| candidate.name == column.name);
        let matches_ignoring_case =
            |candidate: &&Column| candidate.name.to_lowercase() == column.name.to_lowercase();
        let Some(target) = exact_match.or_else(|| table.iter().find(matches_ignoring_case)) else {
            errors.push(format!("{}: schema_changed: the table has no such column to load", column.name));
            continue;
        };

        if let Some(mapping) = map_column(column.data_type, target) {
            mappings.push(mapping);
        } else {
            let name = &column.name;
            let lake_type = column.data_type;
            errors.push(format!(
                "{name}: schema_changed: the column holds {}, the lake {lake_type}",
                target.data_type
            ));
        }
    }

    let required_columns = table.iter().filter(|column| column.not_null && !column.has_default);
    for column in
        required_columns.filter(|column| !mappings.iter().any(|mapping| mapping.name == column.name))
    {
        if !errors.iter().any(|error| error.starts_with(&format!("{}:", column.name))) {
            errors.push(format!(
                "{}: the column does not allow nulls, and the lake has no such column",
                column.name
            ));
        }
    }

    if errors.is_empty() { Ok(mappings) } else { Err(errors) }
}

/// Returns the type into which COPY reads a column of a lake.
pub(crate) fn lake_sql_type(lake_type: ColumnType) -> String {
    match lake_type {
        ColumnType::Bool => "BOOLEAN".to_owned(),
        ColumnType::Int => "BIGINT".to_owned(),
        ColumnType::Double => "DOUBLE PRECISION".to_owned(),
        ColumnType::Decimal { precision, scale } => format!("DECIMAL({precision},{scale})"),
        // This is the longest `VARCHAR` that Redshift allows.
        ColumnType::Text | ColumnType::Json => "VARCHAR(65535)".to_owned(),
        ColumnType::Timestamp => "TIMESTAMP".to_owned(),
        ColumnType::Date => "DATE".to_owned(),
    }
}

fn map_column(lake_type: ColumnType, target: &Column) -> Option<ColumnMapping> {
    let name = quote_identifier(&target.name);
    let is_number = matches!(lake_type, ColumnType::Int | ColumnType::Double | ColumnType::Decimal { .. });
    let staging_type = lake_sql_type(lake_type);
    let mut conversion = None;
    let mut round_trip = None;
    match (lake_type, &*target.data_type) {
        (ColumnType::Bool, "boolean")
        | (ColumnType::Text | ColumnType::Json, "character varying" | "character" | "text")
        | (ColumnType::Timestamp, "timestamp without time zone")
        | (ColumnType::Date, "date") => {}
        // COPY ignores time zones in Parquet; the lake's times are UTC.
        (ColumnType::Timestamp, "timestamp with time zone") => {
            conversion = Some(format!("{name} AT TIME ZONE 'UTC'"));
        }
        (ColumnType::Json, "super") => conversion = Some(format!("JSON_PARSE({name})")),
        (_, "smallint" | "integer" | "bigint" | "numeric" | "real" | "double precision") if is_number => {
            if may_round(lake_type, target) {
                round_trip = Some(format!("CAST(CAST({name} AS {}) AS {staging_type})", sql_type(target)));
            }
        }
        _ => return None,
    }

    Some(ColumnMapping { name: target.name.clone(), staging_type, conversion, round_trip })
}

/// Whether the target column could silently round a number of the lake's type.
fn may_round(lake_type: ColumnType, target: &Column) -> bool {
    match (lake_type, &*target.data_type) {
        (ColumnType::Decimal { scale, .. }, "numeric") => {
            target.digits.is_none_or(|(_, target_scale)| target_scale < scale)
        }
        (
            ColumnType::Int | ColumnType::Decimal { scale: 0, .. },
            "smallint" | "integer" | "bigint" | "numeric",
        )
        | (ColumnType::Double, "double precision") => false,
        _ => true,
    }
}

fn sql_type(column: &Column) -> String {
    match column.digits {
        Some((precision, scale)) if column.data_type == "numeric" => format!("DECIMAL({precision},{scale})"),
        _ => column.data_type.to_uppercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, data_type: &str) -> Column {
        Column { name: name.into(), data_type: data_type.into(), ..Column::default() }
    }

    fn schema(text: &str) -> Schema {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn maps_columns_by_name_in_file_order() {
        let table = [column("b", "super"), column("a", "timestamp with time zone"), column("c", "integer")];
        let mappings = map_columns(&schema(r#"{"A":"timestamp","b":"json"}"#), &table).unwrap();
        let actual: Vec<_> = mappings
            .iter()
            .map(|mapping| (&*mapping.name, &*mapping.staging_type, mapping.conversion.as_deref()))
            .collect();

        assert_eq!(
            actual,
            [
                ("a", "TIMESTAMP", Some("\"a\" AT TIME ZONE 'UTC'")),
                ("b", "VARCHAR(65535)", Some("JSON_PARSE(\"b\")"))
            ]
        );
    }

    #[test]
    fn reports_all_mismatches_at_once() {
        let id = Column { not_null: true, ..column("id", "bigint") };
        let table = [id, column("a", "date")];
        let errors = map_columns(&schema(r#"{"a":"string","b":"int"}"#), &table).unwrap_err();

        assert_eq!(
            errors,
            [
                "a: schema_changed: the column holds date, the lake string",
                "b: schema_changed: the table has no such column to load",
                "id: the column does not allow nulls, and the lake has no such column",
            ]
        );
    }

    #[test]
    fn adds_a_round_trip_check_where_digits_may_be_lost() {
        let has_round_trip = |lake_type: &str, target: Column| {
            map_columns(&schema(&format!(r#"{{"a":"{lake_type}"}}"#)), &[target]).unwrap()[0]
                .round_trip
                .is_some()
        };

        let numeric = Column { digits: Some((12, 2)), ..column("a", "numeric") };
        assert!(
            !has_round_trip("decimal(38,2)", numeric.clone()),
            "too many digits are an error of the database"
        );
        assert!(has_round_trip("decimal(18,3)", numeric.clone()));
        assert!(has_round_trip("double", numeric.clone()));
        assert!(!has_round_trip("int", numeric));
        assert!(has_round_trip("int", column("a", "double precision")));
        assert!(has_round_trip("decimal(18,2)", column("a", "bigint")));
        assert!(!has_round_trip("int", column("a", "smallint")));
    }
}
