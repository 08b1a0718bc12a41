//! Tells a reader how the rows of a table have changed since its [`Bookmark`].
//!
//! [`Table::changes_since`] compares the files of two snapshots, so its cost follows the changes. A comparison never
//! spans a compaction or an expiry of rows, whose files differ although a reader has nothing to do.

mod diff;
mod files;
mod rows;

use crate::iceberg_spec::{Field, Schema, Snapshot, Type};

use self::diff::{Diff, FileRows};
pub use self::files::SideFiles;
pub use self::rows::RowValues;
use super::properties::{CONVERTED, CONVERTING, Finished, KEY_PROPERTY, OPERATION};
use super::{Result, Table, corrupt, unsupported};
use crate::ColumnType;
use crate::iceberg_fields::mapping::column_type;

/// The value of [`OPERATION`] for a commit that removes old rows.
const EXPIRE_ROWS: &str = "expire-rows";

/// The version of a table whose rows a reader has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bookmark {
    /// The table's UUID, which a table that is created again does not have.
    pub table_uuid: String,
    /// The snapshot; `None` before the first one, or if it is unknown.
    pub snapshot_id: Option<i64>,
    /// The snapshot's sequence number.
    pub sequence_number: i64,
    /// The schema of the rows; `None` if it is unknown.
    pub schema_id: Option<i32>,
    /// The number of the table's rows.
    pub rows: u64,
}

/// The relation of a [`Changelog`] to the rows at the reader's bookmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// Rows were added. In a table with a key, some may have been removed too.
    Incremental,
    /// No earlier row is left. The removed rows are listed if the table has kept its key.
    Replaced,
    /// No row has expired, but the changes cannot be told. All rows count as added.
    Rewritten,
    /// Snapshots after the bookmark have expired. All rows count as added.
    HistoryExpired,
    /// The bookmark is not of this table. All rows count as added.
    Unrelated,
}

/// A column of a [`Changelog`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeColumn {
    /// The column's name.
    pub name: String,
    /// The type of its values.
    pub data_type: ColumnType,
    /// `uuid` or `local-timestamp`, as in `BAREPLANE_COLUMNS`.
    pub logical_type: Option<&'static str>,
}

/// The progress of filling a table from a Parquet lake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Conversion {
    /// The table lacks some commits of the Parquet lake.
    Unfinished,
    /// The table has all of them.
    Finished(Finished),
}

/// The changes that lead from one version of a table to a later one.
pub struct Changelog<'a> {
    table: &'a Table,
    /// How the rows relate to those at the reader's bookmark.
    pub kind: ChangeKind,
    /// The reader's bookmark after these changes.
    pub bookmark: Bookmark,
    schema: Schema,
    /// The schema at the reader's bookmark.
    former_schema: Option<&'a Schema>,
    added: Vec<FileRows>,
    removed: Vec<FileRows>,
}

impl Changelog<'_> {
    /// Returns the columns, in the order of [`Self::for_each_added`].
    ///
    /// # Errors
    /// Fails if a column has a type of a later format version.
    pub fn columns(&self) -> Result<Vec<ChangeColumn>> {
        let describe = |field: &Field| {
            let reason = || format!("the column {} has the type {}", field.name, field.field_type);
            change_column(field).ok_or_else(|| unsupported(reason()).into())
        };
        self.schema.fields.iter().map(describe).collect()
    }

    /// Returns the columns at the reader's bookmark, as far as they are known.
    pub fn former_columns(&self) -> Vec<ChangeColumn> {
        let fields = self.former_schema.iter().flat_map(|schema| &schema.fields);
        fields.filter_map(change_column).collect()
    }

    /// Returns the names of the key's columns; empty if the table has no key.
    pub fn key(&self) -> Vec<String> {
        self.table.key_of(&self.schema).into_iter().map(|field| field.name.clone()).collect()
    }

    /// Returns the key at the reader's bookmark, as far as it is known.
    pub fn former_key(&self) -> Vec<String> {
        let fields = self.former_schema.map_or_default(|schema| self.table.key_of(schema));
        fields.into_iter().map(|field| field.name.clone()).collect()
    }

    /// Returns the number of added rows.
    pub fn added_rows(&self) -> u64 {
        diff::count_rows(&self.added)
    }

    /// Returns the number of removed rows. An updated row is both removed and added.
    pub fn removed_rows(&self) -> u64 {
        diff::count_rows(&self.removed)
    }

    /// Whether the rows at the reader's bookmark have the same key as these, or none as well.
    pub fn has_same_key(&self) -> bool {
        let ids = |schema| self.table.key_of(schema).into_iter().map(|field| field.id).collect::<Vec<_>>();
        self.former_schema.is_none_or(|former| ids(former) == ids(&self.schema))
    }

    /// Whether a column has got a type for which the stored rows had to be written again.
    fn has_converted_column(&self) -> bool {
        let former_fields = self.former_schema.iter().flat_map(|schema| &schema.fields);
        former_fields
            .filter_map(|former| Some((former, self.schema.field_named(&former.name)?)))
            .any(|(former, field)| former.id != field.id)
    }
}

fn change_column(field: &Field) -> Option<ChangeColumn> {
    let logical_type = match field.field_type {
        Type::Uuid => Some("uuid"),
        Type::Timestamp => Some("local-timestamp"),
        _ => None,
    };
    Some(ChangeColumn { name: field.name.clone(), data_type: column_type(field)?, logical_type })
}

fn has_summary(snapshot: &Snapshot, key: &str, value: &str) -> bool {
    snapshot.summary.get(key).is_some_and(|stored| stored == value)
}

fn expires_rows(snapshot: &Snapshot) -> bool {
    has_summary(snapshot, OPERATION, EXPIRE_ROWS)
}

/// Whether a commit is a compaction or an expiry of rows.
fn is_maintenance(snapshot: &Snapshot) -> bool {
    has_summary(snapshot, "operation", "replace") || expires_rows(snapshot)
}

impl Table {
    /// Returns the next changes after a bookmark; `None` if that is at the current snapshot.
    ///
    /// # Errors
    /// Fails if a manifest or a delete file cannot be read.
    pub fn changes_since(&self, bookmark: &Bookmark) -> Result<Option<Changelog<'_>>> {
        if bookmark.table_uuid != self.metadata().table_uuid {
            return self.current_rows().map(Some);
        }

        let ancestors = self.ancestors();
        let is_at_start = bookmark.snapshot_id.is_none() && bookmark.sequence_number == 0;
        let is_known = bookmark.snapshot_id.is_some() || is_at_start;
        if is_known && ancestors.last().map(|snapshot| snapshot.snapshot_id) == bookmark.snapshot_id {
            return Ok(None);
        }

        let is_child = |snapshot: &&Snapshot| is_known && snapshot.parent_snapshot_id == bookmark.snapshot_id;
        let changelog = match ancestors.iter().position(is_child) {
            // The oldest ancestor is the child of the bookmark's snapshot, so that snapshot has expired.
            Some(0) if !is_at_start => self.changes_after_expired(bookmark, ancestors[0])?,
            Some(index) => {
                self.changes_along(bookmark, ancestors[..index].last().copied(), &ancestors[index..])?
            }
            None => self.changes_across_gap(bookmark, &ancestors)?,
        };
        Ok(Some(changelog))
    }

    /// Returns all rows of the current snapshot.
    ///
    /// # Errors
    /// Fails if a manifest or a delete file cannot be read.
    pub fn current_rows(&self) -> Result<Changelog<'_>> {
        self.all_rows(ChangeKind::Unrelated, None, self.metadata().current_snapshot())
    }

    /// Returns all rows of the oldest snapshot from which the current one descends. Unlike a compacted table, the
    /// changes from there on show the order in which the rows were added.
    ///
    /// # Errors
    /// Fails if a manifest or a delete file cannot be read.
    pub fn oldest_rows(&self) -> Result<Changelog<'_>> {
        self.all_rows(ChangeKind::Unrelated, None, self.ancestors().first().copied())
    }

    /// Returns a changelog without rows that leads to the snapshot of this sequence number; `None` if that has expired.
    ///
    /// # Errors
    /// Fails if a manifest or a delete file cannot be read.
    pub fn skip_to(&self, sequence_number: i64) -> Result<Option<Changelog<'_>>> {
        let snapshots = &self.metadata().snapshots;
        let snapshot = snapshots.iter().find(|snapshot| snapshot.sequence_number == sequence_number);
        if snapshot.is_none() && sequence_number > 0 {
            return Ok(None);
        }

        let changelog = self.all_rows(ChangeKind::Incremental, None, snapshot)?;
        Ok(Some(Changelog { added: Vec::new(), ..changelog }))
    }

    /// Returns the names of the key's columns; empty if the table has no key.
    pub fn key_columns(&self) -> Vec<String> {
        self.key_of(self.metadata().schema()).into_iter().map(|field| field.name.clone()).collect()
    }

    /// Whether one of the snapshots that are left has removed old rows.
    pub fn has_expired_rows(&self) -> bool {
        self.metadata().snapshots.iter().any(expires_rows)
    }

    /// Returns how far the table was filled from a Parquet lake; `None` if it never was.
    ///
    /// # Errors
    /// Fails if the table's property is corrupt.
    pub fn conversion(&self) -> Result<Option<Conversion>> {
        let properties = &self.metadata().properties;
        if properties.contains_key(CONVERTING) {
            return Ok(Some(Conversion::Unfinished));
        }

        let Some(json) = properties.get(CONVERTED) else { return Ok(None) };
        let converted = serde_json::from_str(json).map_err(|error| corrupt(CONVERTED, error))?;
        Ok(Some(Conversion::Finished(converted)))
    }

    /// Returns the current snapshot and its ancestors, oldest first, back to the first one that is missing.
    fn ancestors(&self) -> Vec<&Snapshot> {
        let metadata = self.metadata();
        let parent = |child: &&Snapshot| metadata.snapshot(child.parent_snapshot_id?);
        let lineage = std::iter::successors(metadata.current_snapshot(), parent);

        let mut ancestors: Vec<_> = lineage.take(metadata.snapshots.len()).collect();
        ancestors.reverse();
        ancestors
    }

    /// Returns the changes from `base` through the leading `later` snapshots that are either all maintenance, or all
    /// not maintenance.
    fn changes_along(
        &self,
        bookmark: &Bookmark,
        base: Option<&Snapshot>,
        later: &[&Snapshot],
    ) -> Result<Changelog<'_>> {
        let is_skipped = is_maintenance(later[0]);
        let count = later.iter().take_while(|snapshot| is_maintenance(snapshot) == is_skipped).count();
        let end = later[count - 1];
        if is_skipped {
            return self.skip_maintenance(bookmark, &later[..count]);
        }

        let Diff { added, removed, has_kept_files } = diff::compare(self, base, end)?;
        let rows = (bookmark.rows + diff::count_rows(&added)).saturating_sub(diff::count_rows(&removed));
        let mut changelog = Changelog { added, removed, ..self.no_rows(Some(bookmark), Some(end), rows)? };

        let is_keyed = changelog.has_same_key() && !changelog.key().is_empty();
        let is_appended = changelog.has_same_key() && changelog.removed.is_empty();
        if is_appended || is_keyed && has_kept_files {
            return Ok(changelog);
        }

        let is_converted = changelog.has_same_key() && changelog.has_converted_column();
        if !is_keyed && (has_kept_files || is_converted) {
            return self.all_rows(ChangeKind::Rewritten, Some(bookmark), Some(end));
        }

        changelog.kind = ChangeKind::Replaced;
        if !is_keyed {
            changelog.removed.clear();
        }
        Ok(changelog)
    }

    fn skip_maintenance(&self, bookmark: &Bookmark, snapshots: &[&Snapshot]) -> Result<Changelog<'_>> {
        let end = snapshots.last().copied();
        let rows = if snapshots.iter().copied().any(expires_rows) {
            diff::count_rows(&diff::live_rows(self, end)?)
        } else {
            bookmark.rows
        };
        self.no_rows(Some(bookmark), end, rows)
    }

    /// Returns the changes of the snapshot that follows the bookmark's, which has expired.
    fn changes_after_expired(&self, bookmark: &Bookmark, child: &Snapshot) -> Result<Changelog<'_>> {
        if is_maintenance(child) {
            return self.skip_maintenance(bookmark, &[child]);
        }

        match self.appended_since(bookmark, child)? {
            Some(changelog) => Ok(changelog),
            None => self.all_rows(ChangeKind::Rewritten, Some(bookmark), Some(child)),
        }
    }

    /// Returns the changes after a bookmark whose snapshot is not the parent of an ancestor.
    fn changes_across_gap(&self, bookmark: &Bookmark, ancestors: &[&Snapshot]) -> Result<Changelog<'_>> {
        let current = ancestors.last().copied();
        let oldest = ancestors.first().filter(|oldest| oldest.sequence_number > bookmark.sequence_number);
        let Some(oldest) = oldest else {
            // The table was rolled back.
            return self.all_rows(ChangeKind::Rewritten, Some(bookmark), current);
        };

        match self.appended_since(bookmark, oldest)? {
            Some(changelog) => Ok(changelog),
            None => self.all_rows(ChangeKind::HistoryExpired, Some(bookmark), current),
        }
    }

    /// Returns the rows of a snapshot's files that are newer than the bookmark, if its older files still have all the
    /// bookmark's rows. No newer file can have one of those then.
    fn appended_since(&self, bookmark: &Bookmark, snapshot: &Snapshot) -> Result<Option<Changelog<'_>>> {
        let mut changelog = self.all_rows(ChangeKind::Incremental, Some(bookmark), Some(snapshot))?;
        changelog.added.retain(|rows| rows.sequence_number > bookmark.sequence_number);

        let older_rows = changelog.bookmark.rows - changelog.added_rows();
        let is_appended = older_rows == bookmark.rows && changelog.has_same_key();
        Ok(if is_appended { Some(changelog) } else { None })
    }

    fn all_rows(
        &self,
        kind: ChangeKind,
        bookmark: Option<&Bookmark>,
        snapshot: Option<&Snapshot>,
    ) -> Result<Changelog<'_>> {
        let added = diff::live_rows(self, snapshot)?;
        let changelog = self.no_rows(bookmark, snapshot, diff::count_rows(&added))?;
        Ok(Changelog { kind, added, ..changelog })
    }

    /// Returns a changelog without rows that leads to `snapshot`, in which the table has `rows` rows.
    fn no_rows(
        &self,
        bookmark: Option<&Bookmark>,
        snapshot: Option<&Snapshot>,
        rows: u64,
    ) -> Result<Changelog<'_>> {
        let metadata = self.metadata();
        let schema_with =
            |id: Option<i32>| metadata.schemas().iter().find(|schema| Some(schema.schema_id) == id);

        let snapshot_id = snapshot.map(|snapshot| snapshot.snapshot_id);
        let is_current = snapshot_id == metadata.current_snapshot().map(|current| current.snapshot_id);
        let schema = match snapshot.and_then(|snapshot| schema_with(snapshot.schema_id)) {
            Some(schema) if !is_current => schema.clone(),
            _ => self.readable_schema()?,
        };

        Ok(Changelog {
            table: self,
            kind: ChangeKind::Incremental,
            bookmark: Bookmark {
                table_uuid: metadata.table_uuid.clone(),
                snapshot_id,
                sequence_number: snapshot.map_or(0, |snapshot| snapshot.sequence_number),
                schema_id: Some(schema.schema_id),
                rows,
            },
            schema,
            former_schema: bookmark.and_then(|bookmark| schema_with(bookmark.schema_id)),
            added: Vec::new(),
            removed: Vec::new(),
        })
    }

    /// Returns the fields of the key. A table of another engine has it in a property, if its columns may be null.
    fn key_of<'s>(&self, schema: &'s Schema) -> Vec<&'s Field> {
        let mut ids = schema.identifier_field_ids.clone();
        if ids.is_empty()
            && let Some(json) = self.metadata().properties.get(KEY_PROPERTY)
        {
            ids = serde_json::from_str(json).unwrap_or_default();
        }
        ids.into_iter().filter_map(|id| schema.field(id)).collect()
    }
}
