//! Finds out whether the table still has the loads of its ledger.
//!
//! The ledger knows a table only by its name. But the catalog shows whether the table was created, renamed, truncated
//! or rewritten after its last load: its rows there then come from a later transaction than all of the ledger's. Only
//! then is the content examined, since a dump and restore or a `VACUUM FULL` keeps all rows. A restore into the same
//! table shows in the rows themselves, which then all come from later transactions.

use database::load::{quote_identifier, quote_literal};

use super::loader::{Loader, with_db_context};
use super::sample::Sample;
use crate::OnEmpty;
use crate::iceberg::Content;

/// The way in which a table has lost rows that were loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The table is missing or empty.
    All,
    /// The table has rows, but was restored from an earlier time or replaced.
    Some,
}

const CONTEXT: &str = "comparing the table with its ledger";

/// Returns the condition that no row of a table or subquery is older than `max_age`. The age of a very old row may
/// have wrapped around to a negative one.
fn are_all_within(rows: &str, max_age: &str) -> String {
    let older_rows = format!("SELECT FROM {rows} r WHERE pg_catalog.age(r.xmin) NOT BETWEEN 0 AND {max_age}");
    format!("{max_age} IS NOT NULL AND NOT EXISTS ({older_rows})")
}

impl Loader<'_> {
    /// Returns the quoted name of a table in the target's schema.
    pub(super) fn qualified(&self, name: &str) -> String {
        format!("{}.{}", quote_identifier(&self.target.schema), quote_identifier(name))
    }

    pub(super) fn holds(&self, condition: &str) -> cli::Result<bool> {
        Ok(!with_db_context(CONTEXT, self.session.query(&format!("SELECT 1 WHERE {condition}")))?.is_empty())
    }

    fn has_table(&self, quoted_name: &str) -> cli::Result<bool> {
        self.holds(&format!("pg_catalog.to_regclass({}) IS NOT NULL", quote_literal(quoted_name)))
    }

    /// Returns `TABLE l WHERE …`, which follows a `FROM` and selects the target's rows in the ledger or in the table of
    /// versions. More conditions may be added with `AND`.
    pub(super) fn own_rows(&self, table: &str) -> String {
        format!("{} l WHERE target = {}", self.qualified(table), quote_literal(&self.table_name()))
    }

    pub(super) fn versions_name(&self) -> String {
        format!("{}_keys", self.ledger)
    }

    pub(super) fn has_rows(&self) -> cli::Result<bool> {
        let table = self.qualified(&self.target.table);
        Ok(!self.target.columns.is_empty() && self.holds(&format!("EXISTS (SELECT FROM {table})"))?)
    }

    /// Returns whether this user may read a table, and sees all its rows.
    fn can_read(&self, quoted_name: &str) -> cli::Result<bool> {
        let table = format!("pg_catalog.to_regclass({})::oid", quote_literal(quoted_name));
        self.holds(&format!(
            "pg_catalog.has_table_privilege({table}, 'SELECT') AND NOT pg_catalog.row_security_active({table})"
        ))
    }

    /// Returns the condition that one of the catalog rows of `from` was written after the last load. `from` has the
    /// form `CATALOG c WHERE …`. The transaction that wrote a row is its `xmin`, and a later one has a lower age.
    fn is_after_loads(&self, from: &str) -> String {
        let age = format!("SELECT min(pg_catalog.age(c.xmin)) FROM {from} AND pg_catalog.age(c.xmin) >= 0");
        let loads = self.own_rows(self.ledger);
        format!(
            "({age}) IS NOT NULL AND NOT EXISTS (SELECT FROM {loads} AND pg_catalog.age(l.xmin) <= ({age}))"
        )
    }

    /// Returns the condition that a table was created or renamed after the last load. Both write its row type.
    fn is_new(&self, quoted_name: &str) -> String {
        self.is_after_loads(&format!(
            "pg_catalog.pg_type c WHERE typrelid = {}::regclass",
            quote_literal(quoted_name)
        ))
    }

    /// Returns a subquery for the OIDs of the table and its partitions.
    fn table_oids(&self) -> String {
        let oid = format!("{}::regclass", quote_literal(&self.qualified(&self.target.table)));
        format!("(SELECT {oid} UNION SELECT relid FROM pg_catalog.pg_partition_tree({oid}))")
    }

    /// Whether the table was truncated, rewritten or altered after the last load.
    fn was_altered(&self) -> cli::Result<bool> {
        self.holds(&self.is_after_loads(&format!("pg_catalog.pg_class c WHERE oid IN {}", self.table_oids())))
    }

    /// Whether another table, or other content, has taken the name after the last load. `pg_upgrade` creates the ledger
    /// again too.
    fn was_replaced(&self) -> cli::Result<bool> {
        let is_table_new = self.is_new(&self.qualified(&self.target.table));
        let is_ledger_new = self.is_new(&self.qualified(self.ledger));
        if self.holds(&format!("{is_table_new} AND NOT ({is_ledger_new})"))? {
            return Ok(true);
        }

        // The user has said that another job truncates the table, and other writers may fill it.
        if self.config.on_empty == Some(OnEmpty::Continue) {
            return Ok(false);
        }
        self.was_truncated_and_filled()
    }

    /// Whether the table was truncated after the last load, and has got all its rows since. That renews its indexes too,
    /// unlike a `GRANT`. `VACUUM FULL` keeps the rows' transactions, and a new type changes a column.
    fn was_truncated_and_filled(&self) -> cli::Result<bool> {
        if !self.shows_row_ages()? {
            return Ok(false);
        }

        let oids = self.table_oids();
        let indexes = format!("(SELECT indexrelid FROM pg_catalog.pg_index WHERE indrelid IN {oids})");
        let storage = format!(
            "(SELECT xmin FROM pg_catalog.pg_class WHERE relkind IN ('r', 'i') AND (oid IN {oids} OR oid IN {indexes}))"
        );
        let is_storage_new = self.are_all_after_loads(&storage);
        let has_new_column =
            self.is_after_loads(&format!("pg_catalog.pg_attribute c WHERE attrelid IN {oids}"));
        if !self.holds(&format!("{is_storage_new} AND NOT ({has_new_column})"))? {
            return Ok(false);
        }

        let table = self.qualified(&self.target.table);
        let storage_age = format!("(SELECT max(pg_catalog.age(s.xmin)) FROM {storage} s)");
        // An `UPDATE` of all rows after a `VACUUM FULL` has the same ages, but moves the first row away.
        let has_first_row = format!("EXISTS (SELECT FROM {table} WHERE ctid = '(0,1)')");
        self.holds(&format!("{has_first_row} AND {}", are_all_within(&table, &storage_age)))
    }

    /// Whether all rows were written after the last load: by a restore after `DELETE`, or by an `UPDATE` of each.
    fn was_rewritten(&self) -> cli::Result<bool> {
        Ok(self.shows_row_ages()?
            && self.holds(&self.are_all_after_loads(&self.qualified(&self.target.table)))?)
    }

    /// Returns the condition that all rows of a table or subquery were written after the last load.
    fn are_all_after_loads(&self, rows: &str) -> String {
        let loads = self.own_rows(self.ledger);
        are_all_within(
            rows,
            &format!("(SELECT min(pg_catalog.age(l.xmin)) - 1 FROM {loads} AND pg_catalog.age(l.xmin) >= 0)"),
        )
    }

    /// Whether the rows have an `xmin`. Those of views, foreign tables and the storage of extensions may not.
    fn shows_row_ages(&self) -> cli::Result<bool> {
        self.holds(&format!(
            "NOT EXISTS (SELECT FROM pg_catalog.pg_class c LEFT JOIN pg_catalog.pg_am a ON a.oid = c.relam \
             WHERE c.oid IN {} AND relkind <> 'p' AND (amname IS DISTINCT FROM 'heap' OR relhassubclass))",
            self.table_oids()
        ))
    }

    fn count_rows(&self) -> cli::Result<u64> {
        let table = self.qualified(&self.target.table);
        let [rows] = self.query_counts(CONTEXT, &format!("SELECT count(*) FROM {table}"))?;
        Ok(rows)
    }

    /// Looks at a table for which the ledger has loads. Needs an open transaction.
    pub(super) fn content(&self) -> cli::Result<Content> {
        let table = self.qualified(&self.target.table);
        if self.target.columns.is_empty() {
            return Ok(Content::Missing);
        }
        if !self.can_read(&table)? {
            return Ok(Content::Rows);
        }

        let was_altered = self.was_altered()?;
        if !self.has_rows()? {
            return Ok(if was_altered { Content::Emptied } else { Content::Drained });
        }
        if was_altered && self.was_replaced()? {
            return Ok(Content::Replaced(self.count_rows()?));
        }
        if self.was_rewritten()? {
            return Ok(Content::Rewritten(self.count_rows()?));
        }
        Ok(Content::Rows)
    }

    /// Compares the table with the ledger and the versions of its keys. Needs an open transaction.
    pub(super) fn find_loss(&self) -> cli::Result<Option<Loss>> {
        let table = self.qualified(&self.target.table);
        let ledger = self.qualified(self.ledger);
        let loads = self.own_rows(self.ledger);
        let versions = self.own_rows(&self.versions_name());
        if !self.has_table(&ledger)? || !self.holds(&format!("EXISTS (SELECT FROM {loads})"))? {
            return Ok(None);
        }

        let follows_changes = self.can_read(&self.qualified(&self.versions_name()))?
            && self.holds(&format!(
                "EXISTS (SELECT FROM {versions} AND key = {})",
                quote_literal(&self.table_name())
            ))?;
        let expected_rows = if follows_changes {
            format!("SELECT count(*) FROM {versions} AND action = 'u'")
        } else {
            format!("SELECT sum(inserted) FROM {loads}")
        };

        let had_rows = if follows_changes {
            format!("EXISTS (SELECT FROM {versions} AND action = 'u')")
        } else {
            format!("EXISTS (SELECT FROM {loads} AND inserted + updated + unchanged > 0)")
        };
        let loss_of_all = || Ok(if self.holds(&had_rows)? { Some(Loss::All) } else { None });
        if self.target.columns.is_empty() {
            return loss_of_all();
        }

        let was_altered = self.was_altered()?;
        // Plain rows that were deleted stay loaded: the table may be a queue, or keep them for a limited time.
        if !was_altered && !follows_changes || !self.can_read(&table)? {
            return Ok(None);
        }
        if !self.has_rows()? {
            return loss_of_all();
        }

        let was_replaced = was_altered && self.was_replaced()?;
        let may_be_restored = was_replaced || follows_changes && self.was_rewritten()?;
        if may_be_restored && self.holds(&format!("(SELECT count(*) FROM {table}) < ({expected_rows})"))? {
            return Ok(Some(Loss::Some));
        }

        // No count shows a lost update. Plain rows have no sample either, but merging them again does no harm.
        let may_lack_updates = if follows_changes {
            was_altered && Sample::differs(self)?
        } else {
            let is_merge = !self.key_columns.is_empty();
            was_replaced
                && is_merge
                && self.holds(&format!("EXISTS (SELECT FROM {loads} AND updated > 0)"))?
        };
        Ok(if may_lack_updates { Some(Loss::Some) } else { None })
    }

    /// Deletes the table's loads from the ledger, and the versions of its keys.
    pub(super) fn forget_loads(&self) -> cli::Result<()> {
        for table in [self.ledger, &self.versions_name()] {
            let rows = self.own_rows(table);
            if self.can_read(&self.qualified(table))?
                && self.holds(&format!("EXISTS (SELECT FROM {rows})"))?
            {
                with_db_context(CONTEXT, self.session.execute(&format!("DELETE FROM {rows}")))?;
            }
        }
        Ok(())
    }

    /// Looks for missing batches before this run's. If there is such a gap, returns the number of the last batch of the
    /// stream that the table has, or 0 if it has none. A table that has rows, but no batch of the stream, was filled in
    /// another way, and has no gap.
    pub(super) fn find_gap(&self) -> cli::Result<Option<u64>> {
        let Some(batch) = self.batch.as_ref().filter(|batch| batch.previous_number() > 0) else {
            return Ok(None);
        };
        if self.loss.is_some() {
            return Ok(Some(0));
        }

        let prefix = format!("batch:{}-", batch.stream);
        if self.read_ledger_entry(&format!("{prefix}{}", batch.previous_number()))?.is_some() {
            return Ok(None);
        }

        let query = format!(
            "SELECT max(substring(load_id FROM '[0-9]+$')::numeric) FROM {} AND starts_with(load_id, {})",
            self.own_rows(self.ledger),
            quote_literal(&prefix)
        );

        let has_ledger = self.has_table(&self.qualified(self.ledger))?;
        let rows =
            if has_ledger { with_db_context(CONTEXT, self.session.query(&query))? } else { Vec::new() };

        Ok(match rows.concat().pop().flatten().and_then(|number| number.parse().ok()) {
            Some(number) => Some(number).filter(|number| *number < batch.previous_number()),
            None => {
                if self.has_rows()? {
                    None
                } else {
                    Some(0)
                }
            }
        })
    }
}
