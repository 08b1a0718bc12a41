//! The format version of the ledger table, which is shared by all warehouses.

use cli::Error;

/// The newest supported value of a ledger row's `version` column. Ledgers of the first release lack that
/// column.
pub(crate) const LEDGER_VERSION: u64 = 1;

/// Builds the error for a ledger row that a newer release wrote.
pub(crate) fn unsupported_version(version: u64) -> Error {
    let reason =
        format!("written by a newer release (version {version}; this one supports up to {LEDGER_VERSION})");
    Error::invalid("reading the ledger", reason).hint("use the newer release")
}
