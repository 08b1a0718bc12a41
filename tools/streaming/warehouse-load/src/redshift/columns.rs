//! From a lake's columns to those of a table.

use database::load::quote_identifier;
use lake::{ColumnType, Schema};

/// A column of a table of Redshift, as `svv_columns` has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// Its type, in lower case: `character varying`.
    pub(crate) of: String,
    /// Digits in all and after the point, of `numeric`.
    pub(crate) digits: Option<(u8, u8)>,
    pub(crate) not_null: bool,
    pub(crate) has_default: bool,
}

/// A column that is loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Loaded {
    /// Its name in the table, and in the staging table.
    pub(crate) name: String,
    /// What the staging table holds: what COPY makes of the file's column.
    pub(crate) staged: String,
    /// The staged value as the table's column takes it; none if it is the same.
    pub(crate) converted: Option<String>,
    /// The staged value after a stay in the table's column, where digits may be lost by it.
    pub(crate) back: Option<String>,
}

/// The columns of a table that those of a lake go to, in the order of the lake's files: COPY
/// knows columns of Parquet by their place alone.
pub(crate) fn fit(schema: &Schema, table: &[Column]) -> Result<Vec<Loaded>, Vec<String>> {
    let (mut loaded, mut wrong) = (Vec::new(), Vec::new());
    for column in schema.columns() {
        // Redshift folds names unless it is told not to.
        let exact = table.iter().find(|there| there.name == column.name);
        let same = |there: &&Column| there.name.to_lowercase() == column.name.to_lowercase();
        let Some(there) = exact.or_else(|| table.iter().find(same)) else {
            wrong.push(format!("{}: schema_changed: the table has no such column to load", column.name));
            continue;
        };
        if let Some(one) = one(column.data_type, there) {
            loaded.push(one);
        } else {
            let (name, of) = (&column.name, column.data_type);
            wrong.push(format!("{name}: schema_changed: the column holds {}, the lake {of}", there.of));
        }
    }
    let missing = table.iter().filter(|column| column.not_null && !column.has_default);
    for column in missing.filter(|column| !loaded.iter().any(|one| one.name == column.name)) {
        if !wrong.iter().any(|why| why.starts_with(&format!("{}:", column.name))) {
            wrong.push(format!(
                "{}: the column does not allow nulls, and the lake has no such column",
                column.name
            ));
        }
    }
    if wrong.is_empty() { Ok(loaded) } else { Err(wrong) }
}

fn one(of: ColumnType, there: &Column) -> Option<Loaded> {
    let name = quote_identifier(&there.name);
    let number = matches!(of, ColumnType::Int | ColumnType::Double | ColumnType::Decimal { .. });
    let staged = match of {
        ColumnType::Bool => "BOOLEAN".to_owned(),
        ColumnType::Int => "BIGINT".to_owned(),
        ColumnType::Double => "DOUBLE PRECISION".to_owned(),
        ColumnType::Decimal { precision, scale } => format!("DECIMAL({precision},{scale})"),
        // As long as there is any.
        ColumnType::Text | ColumnType::Json => "VARCHAR(65535)".to_owned(),
        ColumnType::Timestamp => "TIMESTAMP".to_owned(),
        ColumnType::Date => "DATE".to_owned(),
    };
    let (mut converted, mut back) = (None, None);
    match (of, &*there.of) {
        (ColumnType::Bool, "boolean")
        | (ColumnType::Text | ColumnType::Json, "character varying" | "character" | "text")
        | (ColumnType::Timestamp, "timestamp without time zone")
        | (ColumnType::Date, "date") => {}
        // COPY knows no zones in Parquet; the lake's times are UTC.
        (ColumnType::Timestamp, "timestamp with time zone") => {
            converted = Some(format!("{name} AT TIME ZONE 'UTC'"));
        }
        (ColumnType::Json, "super") => converted = Some(format!("JSON_PARSE({name})")),
        (_, "smallint" | "integer" | "bigint" | "numeric" | "real" | "double precision") if number => {
            if rounds(of, there) {
                back = Some(format!("CAST(CAST({name} AS {}) AS {staged})", written(there)));
            }
        }
        _ => return None,
    }
    Some(Loaded { name: there.name.clone(), staged, converted, back })
}

/// Whether a number may lose digits on its way into a column without an error.
fn rounds(of: ColumnType, there: &Column) -> bool {
    match (of, &*there.of) {
        (ColumnType::Decimal { scale, .. }, "numeric") => there.digits.is_none_or(|(_, there)| there < scale),
        (
            ColumnType::Int | ColumnType::Decimal { scale: 0, .. },
            "smallint" | "integer" | "bigint" | "numeric",
        )
        | (ColumnType::Double, "double precision") => false,
        _ => true,
    }
}

fn written(column: &Column) -> String {
    match column.digits {
        Some((precision, scale)) if column.of == "numeric" => format!("DECIMAL({precision},{scale})"),
        _ => column.of.to_uppercase(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, of: &str) -> Column {
        Column { name: name.into(), of: of.into(), ..Column::default() }
    }

    fn schema(text: &str) -> Schema {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn columns_are_found_by_name_in_the_order_of_the_file() {
        let table = [column("b", "super"), column("a", "timestamp with time zone"), column("c", "integer")];
        let loaded = fit(&schema(r#"{"A":"timestamp","b":"json"}"#), &table).unwrap();
        let told: Vec<_> =
            loaded.iter().map(|one| (&*one.name, &*one.staged, one.converted.as_deref())).collect();
        assert_eq!(
            told,
            [
                ("a", "TIMESTAMP", Some("\"a\" AT TIME ZONE 'UTC'")),
                ("b", "VARCHAR(65535)", Some("JSON_PARSE(\"b\")"))
            ]
        );
    }

    #[test]
    fn what_does_not_fit_is_told_all_at_once() {
        let id = Column { not_null: true, ..column("id", "bigint") };
        let table = [id, column("a", "date")];
        let wrong = fit(&schema(r#"{"a":"string","b":"int"}"#), &table).unwrap_err();
        assert_eq!(
            wrong,
            [
                "a: schema_changed: the column holds date, the lake string",
                "b: schema_changed: the table has no such column to load",
                "id: the column does not allow nulls, and the lake has no such column",
            ]
        );
    }

    #[test]
    fn where_digits_may_be_lost_the_way_back_is_tried() {
        let back = |of: &str, there: Column| {
            fit(&schema(&format!(r#"{{"a":"{of}"}}"#)), &[there]).unwrap()[0].back.is_some()
        };
        let numeric = Column { digits: Some((12, 2)), ..column("a", "numeric") };
        assert!(!back("decimal(38,2)", numeric.clone()), "too many digits are an error of the database");
        assert!(back("decimal(18,3)", numeric.clone()));
        assert!(back("double", numeric.clone()));
        assert!(!back("int", numeric));
        assert!(back("int", column("a", "double precision")));
        assert!(back("decimal(18,2)", column("a", "bigint")));
        assert!(!back("int", column("a", "smallint")));
    }
}
