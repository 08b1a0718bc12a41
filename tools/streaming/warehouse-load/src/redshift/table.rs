//! The table as the system's views have it.

use cli::Error;

use super::api::Api;
use super::columns::Column;
use super::sql::Sql;

/// The columns of the table, and the names of the ledger's, if there is one. Names in the key are made the table's.
pub(crate) fn look(api: &mut Api, sql: &mut Sql, doing: &str) -> cli::Result<(Vec<Column>, Vec<String>)> {
    let (mut columns, mut ledger) = (Vec::new(), Vec::new());
    for row in api.ask(doing, sql.columns())? {
        let text = |at: usize| row.get(at).cloned().flatten();
        if text(0).as_deref() == Some(&*sql.ledger) {
            ledger.push(text(1).unwrap_or_default());
            continue;
        }
        let digits = |at: usize| text(at).and_then(|digits| digits.parse().ok());
        columns.push(Column {
            name: text(1).unwrap_or_default(),
            of: text(2).unwrap_or_default().to_lowercase(),
            digits: digits(3).zip(digits(4)),
            not_null: text(5).as_deref() == Some("NO"),
            has_default: text(6).is_some_and(|default| !default.is_empty()),
        });
    }
    if columns.is_empty() {
        return Err(Error::invalid(doing, format!("no_such_table: there is no table {}", sql.name()))
            .hint("a table outside of public is SCHEMA.NAME; names are lower case unless the cluster says otherwise"));
    }
    for name in sql.key.iter_mut().chain(&mut sql.version_field) {
        let found = columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        let Some(found) = found else {
            let there: Vec<_> = columns.iter().map(|column| &*column.name).collect();
            return Err(Error::invalid(doing, format!("no_such_column: there is no column `{name}`"))
                .hint(format!("there are: {}", there.join(", "))));
        };
        name.clone_from(&found.name);
    }
    Ok((columns, ledger))
}
