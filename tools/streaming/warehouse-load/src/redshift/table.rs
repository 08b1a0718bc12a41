//! Reads the definitions of the target table and the ledger from Redshift's system views.

use cli::Error;

use super::api::DataApiClient;
use super::columns::Column;
use super::sql::Statements;

/// Returns the table's columns and the ledger's column names, which are empty if there is no ledger. Also
/// rewrites the key and version columns in `sql` to the table's spelling.
pub(crate) fn describe(
    api: &mut DataApiClient,
    sql: &mut Statements,
    context: &str,
) -> cli::Result<(Vec<Column>, Vec<String>)> {
    let (mut columns, mut ledger) = (Vec::new(), Vec::new());
    for row in api.query(context, sql.select_columns())? {
        let text = |index: usize| row.get(index).cloned().flatten();
        if text(0).as_deref() == Some(&*sql.ledger) {
            ledger.push(text(1).unwrap_or_default());
            continue;
        }
        let digits = |index: usize| text(index).and_then(|digits| digits.parse().ok());
        columns.push(Column {
            name: text(1).unwrap_or_default(),
            data_type: text(2).unwrap_or_default().to_lowercase(),
            digits: digits(3).zip(digits(4)),
            not_null: text(5).as_deref() == Some("NO"),
            has_default: text(6).is_some_and(|default| !default.is_empty()),
        });
    }
    if columns.is_empty() {
        return Err(Error::invalid(context, format!("no_such_table: there is no table {}", sql.table_name()))
            .hint("a table outside of public is SCHEMA.NAME; names are lower case unless the cluster says otherwise"));
    }
    for name in sql.key.iter_mut().chain(&mut sql.version_field) {
        let found = columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        let Some(found) = found else {
            let available: Vec<_> = columns.iter().map(|column| &*column.name).collect();
            return Err(Error::invalid(context, format!("no_such_column: there is no column `{name}`"))
                .hint(format!("there are: {}", available.join(", "))));
        };
        name.clone_from(&found.name);
    }
    Ok((columns, ledger))
}
