//! The `MySQL` and `MariaDB` backend.

mod alter;
mod capture;
mod collations;
mod compression;
mod connection;
mod definition;
mod gaps;
mod gtid;
mod history;
mod layout;
mod log;
mod lookahead;
mod migration;
mod position;
mod resume;
mod snapshot;
mod statement;
mod table;
mod table_map;
mod transactions;
mod value;

pub(crate) use capture::Binlog;
pub(crate) use collations::collations;
pub(crate) use connection::Connection;
pub(crate) use table::{Reader, relations};
pub(crate) use transactions::watch_transactions;

/// Applies a statement of the binlog to the table `shop.t` with these columns, and returns their names afterwards.
/// For the fuzz target.
#[doc(hidden)]
pub fn columns_after_statement(columns: &[&str], sql: &str) -> Option<Vec<String>> {
    let target =
        statement::TargetTable { schema: "shop", table: "t", default_schema: "shop", ignores_case: true };
    let mut definition =
        definition::Definition(columns.iter().map(|name| ((*name).to_owned(), None)).collect());
    if let Some(alteration) = statement::Statement::classify(sql, target).alteration() {
        definition = definition.altered(&alteration)?;
    }
    Some(definition.0.into_iter().map(|(name, _)| name).collect())
}
