//! Routes the messages of logical decoding to their tables.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use crate::Result;
use crate::capture::{Followed, Tables};
use crate::postgres::connection::Connection;
use crate::postgres::log::{RowChange, SlotReader, TableDecoder, Transaction};
use crate::postgres::pgoutput::{self, Message, Relation};
use crate::postgres::relations::Relations;
use crate::postgres::{fingerprint, table};

#[derive(Default)]
pub(super) struct Router {
    pub(super) database: String,
    /// The last description of each relation, and the base type of each domain. A stream does not repeat them for a
    /// table that is followed later.
    descriptions: HashMap<u32, Relation>,
    domains: HashMap<u32, String>,
    /// The table to which each relation belongs; `None` if that is not followed.
    owners: HashMap<u32, Option<Rc<str>>>,
    decoders: HashMap<Rc<str>, TableDecoder>,
    /// The relations whose columns are yet to be compared with their table's bookmark.
    unchecked: HashSet<u32>,
    /// The tables that hold changes until the commit.
    holding: HashSet<Rc<str>>,
}

impl Router {
    pub(super) fn new(database: &str) -> Self {
        Self { database: database.to_owned(), ..Self::default() }
    }

    /// Drops what is known about a table and its relations, before a new snapshot.
    pub(super) fn forget(&mut self, table: &str, relations: impl Iterator<Item = u32>) {
        self.decoders.remove(table);
        self.owners.retain(|_, owner| owner.as_deref() != Some(table));
        relations.for_each(|oid| _ = self.owners.remove(&oid));
    }

    pub(super) fn has_ignored(&self, oid: u32) -> bool {
        self.owners.get(&oid).is_some_and(Option::is_none)
    }

    pub(super) fn route(&mut self, bytes: &[u8], tables: &mut Tables, log: &mut SlotReader) -> Result<()> {
        let message = pgoutput::parse(bytes)?;
        if let Some(change) = RowChange::of(&message) {
            return self.write(change.oid, Some(&change), tables, log);
        }
        match message {
            Message::Relation(relation) => self.add_relation(relation, tables, log)?,
            Message::Domain(oid, base_name) => _ = self.domains.insert(oid, base_name),
            Message::Truncate(oids) => {
                oids.into_iter().try_for_each(|oid| self.write(oid, None, tables, log))?;
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn commit(&mut self, tables: &mut Tables, transaction: &mut Transaction) {
        for name in self.holding.drain() {
            let Some(decoder) = self.decoders.get_mut(&name) else { continue };
            let mut discarded = Vec::new();
            let lines = tables.get_mut(&*name).map_or(&mut discarded, |table| &mut table.lines);
            decoder.write_held_changes(transaction, lines);
        }
    }

    fn add_relation(&mut self, relation: Relation, tables: &mut Tables, log: &SlotReader) -> Result<()> {
        let oid = relation.oid;
        self.descriptions.insert(oid, relation.clone());
        let owner =
            self.owners.get(&oid).cloned().map_or_else(|| find_owner(oid, tables, &log.catalog), Ok)?;
        self.owners.insert(oid, owner.clone());
        let Some((table, name)) = owner.and_then(|name| Some((tables.get(&*name)?, name))) else {
            return Ok(());
        };
        let mut decoder =
            self.decoders.remove(&name).map_or_else(|| self.new_decoder(&name, table, log), Ok)?;
        for (domain, base_name) in &self.domains {
            decoder.relations.types.add_logged_domain(*domain, base_name);
        }
        if decoder.relations.apply(relation, &log.catalog)? {
            self.unchecked.insert(oid);
        }
        self.decoders.insert(name, decoder);
        Ok(())
    }

    fn new_decoder(&self, name: &str, table: &Followed, log: &SlotReader) -> Result<TableDecoder> {
        let (catalog, oid) = (&log.catalog, table.bookmark.oid);
        let relations = catalog.in_transaction(|| {
            Relations::new(catalog, oid, table::query_columns(catalog, oid)?, &table.selection)
        })?;
        let mut decoder = TableDecoder::new(relations, [&self.database, name], log.has_raw_values());
        decoder.set_snapshot(&table.bookmark.snapshot);
        Ok(decoder)
    }

    /// Writes the change of a relation, or else its truncate, if its table needs it.
    fn write(
        &mut self,
        oid: u32,
        change: Option<&RowChange>,
        tables: &mut Tables,
        log: &mut SlotReader,
    ) -> Result<()> {
        if !self.owners.contains_key(&oid)
            && let Some(relation) = self.descriptions.get(&oid)
        {
            self.add_relation(relation.clone(), tables, log)?;
        }
        let Some(Some(name)) = self.owners.get(&oid) else { return Ok(()) };
        let Some((table, decoder)) = tables.get_mut(&**name).zip(self.decoders.get_mut(name)) else {
            return Ok(());
        };
        if !decoder.needs(&log.transaction) {
            return Ok(());
        }
        if self.unchecked.remove(&oid)
            && let Some(writer) = decoder.relations.writers.get(&oid)
        {
            table.set_columns(&writer.source_columns);
        }
        match change {
            _ if table.stale.is_some() => {}
            None if oid != table.bookmark.oid => table.mark_stale("a partition was truncated"),
            None => decoder.write_truncate(None, &mut log.transaction, &mut table.lines),
            Some(change) => {
                if let Err(error) = decoder.write_change(change, &[], &mut log.transaction, &mut table.lines)
                {
                    table.mark_stale(error.message);
                }
                if decoder.has_held_changes() {
                    self.holding.insert(Rc::clone(name));
                }
            }
        }
        Ok(())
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
