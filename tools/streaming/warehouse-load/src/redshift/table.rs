//! Reads the definitions of the target table and of the ledger from Redshift's system views.

use cli::Error;

use super::api::DataApiClient;
use super::columns::Column;
use super::sql::Statements;

/// Returns the table's columns and the ledger's column names. Each is empty if its table does not exist.
pub(crate) fn describe(
    api: &mut DataApiClient,
    sql: &Statements,
    context: &str,
) -> cli::Result<(Vec<Column>, Vec<String>)> {
    let mut columns = Vec::new();
    let mut ledger_columns = Vec::new();
    for row in api.query(context, sql.select_columns())? {
        let text_at = |index: usize| row.get(index).cloned().flatten();
        if text_at(0).as_deref() == Some(&*sql.ledger) {
            ledger_columns.push(text_at(1).unwrap_or_default());
            continue;
        }

        let digits = |index: usize| text_at(index).and_then(|digits| digits.parse().ok());
        columns.push(Column {
            name: text_at(1).unwrap_or_default(),
            data_type: text_at(2).unwrap_or_default().to_lowercase(),
            digits: digits(3).zip(digits(4)),
            not_null: text_at(5).as_deref() == Some("NO"),
            has_default: text_at(6).is_some_and(|default| !default.is_empty()),
        });
    }

    Ok((columns, ledger_columns))
}

pub(crate) fn no_such_table(sql: &Statements, context: &str) -> Error {
    Error::invalid(context, format!("no_such_table: there is no table {}", sql.table_name())).hint(
        "a table outside of public is SCHEMA.NAME; names are lower case unless the cluster says otherwise",
    )
}

/// Rewrites the key and version columns in `sql` to the table's spelling.
pub(crate) fn resolve_names(sql: &mut Statements, columns: &[Column], context: &str) -> cli::Result<()> {
    for name in sql.key_columns.iter_mut().chain(&mut sql.version_field) {
        let table_column = columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        let Some(table_column) = table_column else {
            let column_names: Vec<_> = columns.iter().map(|column| &*column.name).collect();
            return Err(Error::invalid(context, format!("no_such_column: there is no column `{name}`"))
                .hint(format!("there are: {}", column_names.join(", "))));
        };
        name.clone_from(&table_column.name);
    }
    Ok(())
}
