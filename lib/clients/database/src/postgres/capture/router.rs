//! Routes the messages of logical decoding to their tables.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;

use crate::Result;
use crate::capture::{FindingKind, Followed, Tables};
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
    owners: BTreeMap<u32, Option<Rc<str>>>,
    decoders: BTreeMap<Rc<str>, TableDecoder>,
    /// The relations whose columns are yet to be compared with their table's bookmark.
    unchecked: HashSet<u32>,
    /// The tables that hold changes until the commit.
    holding: HashSet<Rc<str>>,
    /// Whether an unknown relation may be a partition of a followed table.
    pub(super) may_have_partitions: bool,
    /// The hint to set REPLICA IDENTITY FULL, which logs unchanged long values; `None` if that is not safe to advise.
    pub(super) full_identity_hint: Option<String>,
}

impl Router {
    pub(super) fn new(database: &str) -> Self {
        Self { database: database.to_owned(), may_have_partitions: true, ..Self::default() }
    }

    /// Drops what is known about a table and its relations, before a new snapshot.
    pub(super) fn forget(&mut self, table: &str, relations: impl Iterator<Item = u32>) {
        self.decoders.remove(table);
        self.owners.retain(|_, owner| owner.as_deref() != Some(table));
        self.forget_relations(relations);
    }

    /// Has the tables of these relations looked up again.
    pub(super) fn forget_relations(&mut self, relations: impl Iterator<Item = u32>) {
        for oid in relations {
            _ = self.owners.remove(&oid);
        }
    }

    /// Returns whether a relation's changes were ignored because no followed table owned it, and forgets that verdict.
    pub(super) fn stop_ignoring(&mut self, oid: u32) -> bool {
        self.has_ignored(oid) && self.owners.remove(&oid).is_some()
    }

    /// Reads the columns and keys of the tables with a report, before a query of the slot takes a pool's connection.
    pub(super) fn prepare_reports(&mut self, tables: &Tables, log: &SlotReader) -> Result<()> {
        for (name, table) in tables.iter().filter(|(_, table)| table.report.is_some()) {
            if self.decoders.contains_key(name.as_str()) {
                self.refresh_key(name, table, log)?;
            } else {
                self.decoders.insert(name.as_str().into(), self.new_decoder(name, table, log)?);
            }
        }
        Ok(())
    }

    fn refresh_key(&mut self, name: &str, table: &Followed, log: &SlotReader) -> Result<()> {
        let Some(decoder) = self.decoders.get_mut(name) else { return Ok(()) };
        if log.catalog.in_transaction(|| decoder.relations.refresh_key(&log.catalog, table.bookmark.oid))? {
            self.unchecked.extend(decoder.relations.writers.keys());
        }
        Ok(())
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
                for oid in &oids {
                    self.write(*oid, None, tables, log)?;
                }
                self.report_truncate(&oids, tables, &mut log.transaction);
            }
            _ => {}
        }

        Ok(())
    }

    pub(super) fn commit(&mut self, tables: &mut Tables, transaction: &mut Transaction) {
        if self.holding.is_empty() {
            return;
        }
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
        let owner = match self.owners.get(&oid) {
            Some(owner) => owner.clone(),
            None => self.find_owner(&relation, tables, &log.catalog)?,
        };
        self.owners.insert(oid, owner.clone());

        let Some((table, name)) = owner.and_then(|name| Some((tables.get(&*name)?, name))) else {
            return Ok(());
        };

        // A stream describes a relation again after each change of its indexes.
        if table.report.is_some() && !log.is_polling() {
            self.refresh_key(&name, table, log)?;
        }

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
        let catalog = &log.catalog;
        let oid = table.bookmark.oid;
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
        let Some(owner) = self.owners.get(&oid) else {
            let Some(relation) = self.descriptions.get(&oid) else { return Ok(()) };
            // The owner was forgotten. Applying the last description finds it again, so this recurses only once.
            self.add_relation(relation.clone(), tables, log)?;
            return self.write(oid, change, tables, log);
        };

        let Some(name) = owner else { return Ok(()) };
        let Some((table, decoder)) = tables.get_mut(&**name).zip(self.decoders.get_mut(name)) else {
            return Ok(());
        };
        if !decoder.needs(&log.transaction) {
            return Ok(());
        }
        if !self.unchecked.is_empty() && self.unchecked.remove(&oid) {
            switch_columns(oid, decoder, table, &mut log.transaction);
        }

        match change {
            _ if table.stale.is_some() => {}
            // `report_truncate` writes this record, once it knows all truncated relations.
            None if table.report.is_some() => {}
            None if oid != table.bookmark.oid => table.mark_stale("a partition was truncated"),
            None => decoder.write_truncate(None, &mut log.transaction, &mut table.lines),
            Some(change) => {
                let reported = &table.bookmark.snapshot.unsent;
                match decoder.write_change(change, reported, &mut log.transaction, &mut table.lines) {
                    Ok(omitted) if omitted.is_empty() || table.report.is_none() => {}
                    Ok(omitted) => report_omitted(omitted, self.full_identity_hint.as_deref(), table),
                    Err(error) => table.mark_stale(error.message),
                }
                if decoder.has_held_changes() {
                    self.holding.insert(Rc::clone(name));
                }
            }
        }

        Ok(())
    }

    /// Gives a table with a report one record `t`, or one for each truncated partition if others keep their rows.
    fn report_truncate(&mut self, oids: &[u32], tables: &mut Tables, transaction: &mut Transaction) {
        for (name, table) in tables.iter_mut().filter(|(_, table)| table.report.is_some()) {
            let Some(decoder) = self.decoders.get_mut(name.as_str()) else { continue };
            if !decoder.needs(transaction) {
                continue;
            }

            let partitions = &table.bookmark.snapshot.tables;
            let truncated: Vec<_> =
                oids.iter().filter_map(|oid| partitions.get(&oid.to_string()).cloned()).collect();
            let has_all_partitions = !truncated.is_empty() && truncated.len() == partitions.len();
            if has_all_partitions || oids.contains(&table.bookmark.oid) {
                decoder.write_truncate(None, transaction, &mut table.lines);
                continue;
            }

            for partition in truncated {
                decoder.write_truncate(Some(&partition), transaction, &mut table.lines);
                table.note_emptied_partition(name, &partition);
            }
        }
    }

    /// Finds the followed table that is a relation, or has it as a partition.
    fn find_owner(
        &self,
        relation: &Relation,
        tables: &mut Tables,
        catalog: &Connection,
    ) -> Result<Option<Rc<str>>> {
        let oid = relation.oid;
        let oid_text = oid.to_string();
        let has_relation = |table: &Followed| {
            table.bookmark.oid == oid || table.bookmark.snapshot.tables.contains_key(&oid_text)
        };
        if let Some((name, _)) = tables.iter().find(|(_, table)| has_relation(table)) {
            return Ok(Some(name.as_str().into()));
        }

        if !self.may_have_partitions {
            return Ok(None);
        }

        let rows =
            catalog.query_rows("SELECT relid::oid FROM pg_partition_ancestors($1::regclass)", &[&oid])?;
        let ancestors: Vec<u32> = rows.iter().map(|row| row.get(0)).collect();
        let Some((name, table)) =
            tables.iter_mut().find(|(_, table)| ancestors.contains(&table.bookmark.oid))
        else {
            return Ok(None);
        };

        // It may be dropped again before the next look at the catalog.
        fingerprint::add_partition(&mut table.bookmark.fingerprint, oid);
        if table.report.is_some() {
            table.bookmark.snapshot.tables.insert(oid_text, format!("{}.{}", relation.schema, relation.name));
            table.note_new_bookmark();
        }
        Ok(Some(name.as_str().into()))
    }
}

/// Compares the columns of a relation with the bookmark, or switches a table with a report to them.
fn switch_columns(oid: u32, decoder: &mut TableDecoder, table: &mut Followed, transaction: &mut Transaction) {
    let Some(writer) = decoder.relations.writers.get(&oid) else { return };
    let mut columns = writer.source_columns.clone();

    // A partition may have a key of its own, which does not identify a row of the table.
    let has_own_key = oid != table.bookmark.oid && decoder.relations.lacks_key();
    let may_lack_key = table.report.is_some() || table.bookmark.columns.key.is_empty();
    if may_lack_key && (has_own_key || !writer.has_known_key) {
        columns.key.clone_from(&table.bookmark.columns.key);
    }
    if table.report.is_none() {
        return table.set_columns(&columns);
    }

    // The server checks a deferred key before it alters a table. So the held changes are free of duplicate keys by
    // now, and are written before any change that has the new columns.
    let known = &table.bookmark.columns;
    let was_altered = !writer.has_deferred_key || !columns.extends(known) || !known.extends(&columns);
    table.report_columns(columns, writer.signatures.clone());
    if was_altered {
        decoder.write_held_changes(transaction, &mut table.lines);
    }
}

/// Explains, once for each column, that updates omit its long values.
fn report_omitted(columns: Vec<String>, hint: Option<&str>, table: &mut Followed) {
    let message = format!(
        "updates omit unchanged long values: {} are then missing in `after`, not null",
        columns.join(", ")
    );
    let hint = hint.unwrap_or("a reader must keep the values of the columns in `unchanged`");
    table.add_finding(FindingKind::Notice, message, hint);
    table.bookmark.snapshot.unsent.extend(columns);
    table.note_new_bookmark();
}
