//! Routes the messages of logical decoding to their tables, as change records.

use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::rc::Rc;

use super::fingerprint;
use crate::capture::{Followed, Tables};
use crate::postgres::connection::Connection;
use crate::postgres::deferred_key::{self, Change};
use crate::postgres::pgoutput::{self, Message, OldTuple, Relation, Snapshot, Tuple, Value};
use crate::postgres::relations::Relations;
use crate::postgres::{table, timeline};
use crate::{Result, json, time};

#[derive(Default)]
pub(super) struct Decoder {
    pub(super) database: String,
    /// The LSN up to which all transactions were read.
    pub(super) lsn: u64,
    pub(super) last_transaction: Option<String>,
    /// Whether the server has not checked that the values are UTF-8.
    pub(super) has_raw_values: bool,
    /// The last description of each relation. A stream does not repeat it for a table that is followed later.
    descriptions: HashMap<u32, Relation>,
    /// The table to which each relation belongs; `None` if that is not followed.
    owners: HashMap<u32, Option<Rc<str>>>,
    tables: HashMap<Rc<str>, TableDecoder>,
    transaction: Transaction,
}

struct TableDecoder {
    relations: Relations,
    /// The start of the `src` object of its records.
    source: String,
    /// Its snapshot, and the LSN up to which the transactions of that can appear in the slot.
    snapshot: Option<(Snapshot, u64)>,
    /// The relations whose columns are yet to be compared with the bookmark.
    unchecked: HashSet<u32>,
}

#[derive(Default)]
struct Transaction {
    is_open: bool,
    xid: u32,
    commit_lsn: u64,
    /// Whether the slot repeats it, since it is not confirmed yet.
    is_repeat: bool,
    /// The parts of `src` before and after the number of a change.
    source: [String; 2],
    change_count: u64,
    /// The changes that wait for the commit, because they may violate a deferrable key.
    held: HashMap<Rc<str>, Vec<Change>>,
}

impl Transaction {
    fn is_new_to(&self, decoder: &TableDecoder) -> bool {
        let includes =
            |(snapshot, lsn): &(Snapshot, u64)| self.commit_lsn <= *lsn && snapshot.is_visible(self.xid);
        !self.is_repeat && !decoder.snapshot.as_ref().is_some_and(includes)
    }

    fn finish_record(&mut self, decoder: &TableDecoder, out: &mut Vec<u8>) {
        self.change_count += 1;
        let _ = writeln!(out, "{}{}{}{}", decoder.source, self.source[0], self.change_count, self.source[1]);
    }
}

impl Decoder {
    pub(super) fn new(database: &str) -> Self {
        Self { database: database.to_owned(), ..Self::default() }
    }

    /// Drops what is known about a table and its relations, before a new snapshot.
    pub(super) fn forget(&mut self, table: &str, relations: impl Iterator<Item = u32>) {
        self.tables.remove(table);
        self.owners.retain(|_, owner| owner.as_deref() != Some(table));
        relations.for_each(|oid| _ = self.owners.remove(&oid));
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.transaction.is_open
    }

    pub(super) fn has_ignored(&self, oid: u32) -> bool {
        self.owners.get(&oid).is_some_and(Option::is_none)
    }

    pub(super) fn decode(&mut self, message: &[u8], tables: &mut Tables, catalog: &Connection) -> Result<()> {
        let message = pgoutput::parse(message)?;
        let changed = match &message {
            Message::Insert(oid, _) | Message::Update(oid, ..) | Message::Delete(oid, _) => {
                std::slice::from_ref(oid)
            }
            Message::Truncate(oids) => oids,
            _ => &[],
        };
        for oid in changed {
            if let Some(relation) = self.descriptions.get(oid).filter(|_| !self.owners.contains_key(oid)) {
                self.add_relation(relation.clone(), tables, catalog)?;
            }
        }
        match message {
            Message::Begin { commit_lsn, commit_time_us, xid } => self.begin(commit_lsn, commit_time_us, xid),
            Message::Commit { end_lsn } => {
                self.write_held_changes(tables);
                (self.lsn, self.transaction.is_open) = (self.lsn.max(end_lsn), false);
            }
            Message::Relation(relation) => self.add_relation(relation, tables, catalog)?,
            Message::Insert(oid, new) => _ = self.write_change(oid, b'c', (None, Some(&new)), tables),
            Message::Update(oid, old, new) => {
                _ = self.write_change(oid, b'u', (old.as_ref(), Some(&new)), tables);
            }
            Message::Delete(oid, old) => _ = self.write_change(oid, b'd', (Some(&old), None), tables),
            Message::Truncate(oids) => {
                oids.into_iter().for_each(|oid| _ = self.write_change(oid, b't', (None, None), tables));
            }
            Message::Domain(..) | Message::Other => {}
        }
        Ok(())
    }

    fn begin(&mut self, commit_lsn: u64, commit_time_us: i64, xid: u32) {
        let is_repeat = commit_lsn < self.lsn;
        if !is_repeat {
            self.last_transaction = Some(timeline::transaction_id(commit_lsn, commit_time_us));
        }
        let committed_at = time::rfc3339(commit_time_us.saturating_add(time::POSTGRES_EPOCH_US));
        let source = [
            format!(",\"lsn\":\"{}\",\"tx\":{xid},\"seq\":", pgoutput::format_lsn(commit_lsn)),
            format!(",\"ts\":\"{committed_at}\"}}}}"),
        ];
        self.transaction =
            Transaction { is_open: true, xid, commit_lsn, is_repeat, source, ..Transaction::default() };
    }

    fn add_relation(&mut self, relation: Relation, tables: &mut Tables, catalog: &Connection) -> Result<()> {
        let oid = relation.oid;
        self.descriptions.insert(oid, relation.clone());
        let owner = self.owners.get(&oid).cloned().map_or_else(|| find_owner(oid, tables, catalog), Ok)?;
        self.owners.insert(oid, owner.clone());
        let Some((table, name)) = owner.and_then(|name| Some((tables.get(&*name)?, name))) else {
            return Ok(());
        };
        let mut decoder =
            self.tables.remove(&name).map_or_else(|| self.new_table(&name, table, catalog), Ok)?;
        if decoder.relations.apply(relation, catalog)? {
            decoder.unchecked.insert(oid);
        }
        self.tables.insert(name, decoder);
        Ok(())
    }

    fn new_table(
        &self,
        name: &str,
        Followed { bookmark, selection, .. }: &Followed,
        catalog: &Connection,
    ) -> Result<TableDecoder> {
        let relations = catalog.in_transaction(|| {
            Relations::new(catalog, bookmark.oid, table::query_columns(catalog, bookmark.oid)?, selection)
        })?;
        let snapshot = bookmark.snapshot.saw.as_deref().and_then(Snapshot::parse);
        Ok(TableDecoder {
            relations,
            source: format!(
                ",\"src\":{{\"db\":{},\"table\":{}",
                json::quoted(&self.database),
                json::quoted(name)
            ),
            snapshot: snapshot.zip(bookmark.snapshot.saw_until.as_deref().and_then(pgoutput::parse_lsn)),
            unchecked: HashSet::new(),
        })
    }

    /// Returns `None` if the change is not wanted.
    fn write_change(
        &mut self,
        oid: u32,
        op: u8,
        (old, new): (Option<&OldTuple>, Option<&Tuple>),
        tables: &mut Tables,
    ) -> Option<()> {
        let name = self.owners.get(&oid)?.as_ref()?;
        let table = tables.get_mut(&**name)?;
        let decoder = self.tables.get_mut(name).filter(|decoder| self.transaction.is_new_to(decoder))?;
        let writer = decoder.relations.writers.get(&oid)?;
        if decoder.unchecked.remove(&oid) {
            table.set_columns(&writer.source_columns);
        }
        if op == b't' && oid != table.bookmark.oid {
            table.mark_stale("a partition was truncated");
        }
        let old_values = old.map(|(OldTuple::Key(tuple) | OldTuple::Full(tuple))| tuple);
        let is_invalid =
            |value: &Value| matches!(value, Value::Text(text) if std::str::from_utf8(text).is_err());
        if self.has_raw_values && old_values.into_iter().chain(new).flatten().any(is_invalid) {
            table.mark_stale("a value is not UTF-8");
        }
        if table.stale.is_some() {
            return None;
        }
        let old_row = old.and_then(OldTuple::full);
        if op == b't' {
            self.transaction.held.remove(name);
        } else if writer.has_deferred_key {
            let [before, after] =
                [old_row, new].map(|tuple| tuple.map(|tuple| writer.keyed_row(tuple, old_row)));
            self.transaction.held.entry(Rc::clone(name)).or_default().push(Change { before, after });
            return Some(());
        }
        writer.write_change(op, old, new, &mut table.lines);
        if let Some(tuple) = new {
            writer.write_unchanged(tuple, old_row, &[], &mut table.lines);
        }
        self.transaction.finish_record(decoder, &mut table.lines);
        Some(())
    }

    fn write_held_changes(&mut self, tables: &mut Tables) {
        for (name, changes) in std::mem::take(&mut self.transaction.held) {
            let Some((table, decoder)) = tables.get_mut(&*name).zip(self.tables.get(&name)) else { continue };
            for change in deferred_key::reorder(changes) {
                change.write(&mut table.lines);
                self.transaction.finish_record(decoder, &mut table.lines);
            }
        }
    }
}

/// Finds the followed table that is a relation, or has it as a partition.
fn find_owner(oid: u32, tables: &mut Tables, catalog: &Connection) -> Result<Option<Rc<str>>> {
    if let Some((name, _)) = tables.iter().find(|(_, table)| table.bookmark.oid == oid) {
        return Ok(Some(name.as_str().into()));
    }
    let rows = catalog.query_rows("SELECT pg_partition_root($1::regclass)::oid", &[&oid])?;
    let root: Option<u32> = rows.first().and_then(|row| row.get(0));
    Ok(tables.iter_mut().find(|(_, table)| Some(table.bookmark.oid) == root).map(|(name, table)| {
        // It may be dropped again before the next look at the catalog.
        fingerprint::add_partition(&mut table.bookmark.fingerprint, oid);
        name.as_str().into()
    }))
}
