//! The format version of the ledger table and the messages about it, which all warehouses share.

use cli::Error;

/// The newest supported value of a ledger row's `version` column. Ledgers of the first release lack that
/// column.
pub(crate) const LEDGER_VERSION: u64 = 1;

/// Warns that a table's loads were removed from the ledger.
pub(crate) fn warn_forgotten(table: &str) {
    cli::warn_with_hint(
        format!("{table} was emptied, replaced or restored: its earlier loads no longer count as loaded"),
        "those of a lake are repeated now; repeat any others",
    );
}

/// Builds the error for a ledger row that a newer release wrote.
pub(crate) fn unsupported_version(version: u64) -> Error {
    let reason =
        format!("written by a newer release (version {version}; this one supports up to {LEDGER_VERSION})");
    Error::invalid("reading the ledger", reason).hint("use the newer release")
}
