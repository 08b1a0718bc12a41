//! Reads the changes of many tables from one replication slot.

mod decoder;
mod fingerprint;
mod snapshot;

use std::pin::Pin;
use std::time::Duration;

use futures_util::StreamExt;
use streaming_records::{Bookmark, LogPosition, Relation};
use tokio_postgres::RowStream;

use self::decoder::Decoder;
use super::changes::{current_flush_lsn, unexpected_response};
use super::connection::{Connection, READ_COMMITTED, quote_identifier, quote_literal};
use super::pgoutput::{format_lsn, parse_lsn};
use super::slot::{self, Slot, map_slot_error};
use super::{table, timeline};
use crate::capture::{ChangeLog, LogOptions, MAX_BATCH_BYTES, Progress, TableSnapshot, Tables};
use crate::url::{Server, TargetSession};
use crate::{CdcOptions, Error, ReadOptions, Result, Warning};

/// The number of messages after which a query of the slot ends. Each query decodes again from the slot's restart point.
const MAX_PEEK_MESSAGES: u32 = 200_000;

pub(crate) struct SlotLog {
    /// The connection for the slot's messages, and the one for all other queries.
    log: Connection,
    catalog: Connection,
    cdc: CdcOptions,
    owns_publication: bool,
    /// The cluster, the database and the slot.
    identity: String,
    timeline: Option<String>,
    decoder: Decoder,
    peek: Option<Peek>,
    /// The LSN at which the reader has caught up.
    end_lsn: Option<u64>,
    /// How long the next snapshot waits for the table's open transactions.
    writer_timeout: Duration,
}

/// A running query of the slot.
struct Peek {
    rows: Pin<Box<RowStream>>,
    message_count: u32,
}

fn lost(reason: &str) -> Error {
    Error::invalid(reason).with_code("wal_lost")
}

impl SlotLog {
    pub(crate) fn open(server: &Server, password: Option<&str>, options: LogOptions) -> Result<Self> {
        let catalog = Connection::open(server, password, TargetSession::Primary, &options.wait_policy)?;
        slot::check_server(&catalog)?;
        let (owns_publication, slot) = (options.publication.is_none(), options.slot);
        let publication = options.publication.unwrap_or_else(|| slot.clone());
        let log = Self {
            log: catalog.open_another()?,
            identity: format!(
                "{}/{}/{slot}",
                catalog.system_identifier()?.unwrap_or_default(),
                server.database
            ),
            timeline: timeline::current(&catalog)?,
            catalog,
            cdc: CdcOptions { slot, publication, ..CdcOptions::default() },
            owns_publication,
            decoder: Decoder::new(&server.database),
            peek: None,
            end_lsn: None,
            writer_timeout: snapshot::MIN_WRITER_TIMEOUT,
        };
        log.check_rights(server).map(|()| log)
    }

    fn check_rights(&self, server: &Server) -> Result<()> {
        // Hosted services grant this right in their own ways. The server checks it before the name, which no slot can have.
        let probe = self.catalog.query_text("SELECT pg_replication_slot_advance('-', '0/1')");
        if probe.is_err_and(|error| error.code == Some("auth")) {
            let hint = format!("ALTER ROLE {} REPLICATION", quote_identifier(&server.user));
            return Err(Error::invalid("the user may not use replication slots")
                .with_code("auth")
                .with_hint(hint));
        }
        let may_create =
            self.owns_publication && self.holds("has_database_privilege(current_database(), 'CREATE')")?;
        if may_create || self.has_publication()? {
            return Ok(());
        }
        let name = quote_identifier(&self.cdc.publication);
        Err(Error::invalid(format!("there is no publication {name}, and this user does not create it"))
            .with_code("no_publication")
            .with_hint(format!(
                "CREATE PUBLICATION {name} FOR TABLE …, with the tables that have a primary key"
            )))
    }

    fn holds(&self, condition: &str) -> Result<bool> {
        Ok(!self.catalog.query_rows(&format!("SELECT WHERE {condition}"), &[])?.is_empty())
    }

    fn has_publication(&self) -> Result<bool> {
        self.holds(&format!(
            "{} IN (SELECT pubname FROM pg_catalog.pg_publication)",
            quote_literal(&self.cdc.publication)
        ))
    }

    fn usable_slot(&self) -> Result<Slot> {
        let name = &self.cdc.slot;
        let slot = Slot::find(&self.catalog, name)?.ok_or_else(|| Slot::missing_error(name))?;
        slot.check_usable(name)?;
        if slot.confirmed_lsn > self.decoder.lsn {
            return Err(lost("the slot is ahead of the stored position"));
        }
        Ok(slot)
    }

    fn start_peek(&self) -> Result<Peek> {
        self.usable_slot()?;
        self.log.begin(READ_COMMITTED)?;
        timeline::check_unchanged(&self.log, self.timeline.as_deref())?;
        let rows = self.log.stream_and_commit(&slot::peek_query(&self.cdc, None, Some(MAX_PEEK_MESSAGES)))?;
        Ok(Peek {
            rows: Box::pin(rows.map_err(|error| map_slot_error(error, &self.cdc.slot))?),
            message_count: 0,
        })
    }
}

impl ChangeLog for SlotLog {
    fn claim(&mut self, stored: Option<&LogPosition>) -> Result<LogPosition> {
        let (name, file) = (&self.cdc.slot, Some(self.identity.clone()));
        if stored.is_none_or(|stored| stored.file != file) && Slot::find(&self.catalog, name)?.is_some() {
            return Err(Error::invalid(format!("the slot {name} exists, but there is no state for it"))
                .with_code("slot_exists")
                .with_hint(format!(
                    "name another `slot`; or if nothing reads it, SELECT pg_drop_replication_slot('{name}')"
                )));
        }
        Ok(LogPosition { file, ..LogPosition::default() })
    }

    fn start(&mut self) -> Result<()> {
        let CdcOptions { slot: name, publication, .. } = &self.cdc;
        // A slot cannot be read from before its publication existed.
        if self.owns_publication && !self.has_publication()? {
            self.catalog.query_text(&format!("CREATE PUBLICATION {}", quote_identifier(publication)))?;
        }
        if let Some(slot) = Slot::find(&self.catalog, name)? {
            slot.remove(&self.catalog, name)?;
        }
        self.decoder.lsn = Slot::create(&self.catalog, name)?.ok_or_else(unexpected_response)?;
        Ok(())
    }

    fn resume(&mut self, position: &LogPosition, tables: &mut Tables) -> Result<()> {
        let lsn = position
            .at
            .as_deref()
            .and_then(parse_lsn)
            .filter(|_| position.file.as_ref() == Some(&self.identity));
        self.decoder.lsn =
            lsn.ok_or_else(|| lost("the stored position belongs to another slot or server"))?;
        self.decoder.last_transaction.clone_from(&position.transactions);
        let slot = self.usable_slot()?;
        if position.server != self.timeline {
            self.decoder.lsn = timeline::resume_lsn(&self.log, &self.cdc, position, slot.confirmed_lsn)?;
            for table in tables.values_mut() {
                if table.bookmark.snapshot.saw_until.as_deref().and_then(parse_lsn) > Some(self.decoder.lsn) {
                    table.mark_stale("the database has failed over soon after the snapshot");
                }
            }
        }
        if self.decoder.lsn > current_flush_lsn(&self.catalog)? {
            return Err(lost("the server was restored to a time before the stored position"));
        }
        Ok(())
    }

    fn check_catalog(&mut self, tables: &mut Tables) -> Result<Vec<Relation>> {
        if !self.has_publication()? {
            return Err(lost("the publication was dropped"));
        }
        let oids: Vec<_> = tables.values().map(|table| table.bookmark.oid).collect();
        let mut fingerprints = fingerprint::query(&self.catalog, &self.cdc.publication, &oids)?;
        for table in tables.values_mut() {
            let current = fingerprints.remove(&table.bookmark.oid).unwrap_or_default();
            if let Some(reason) = fingerprint::find_unlogged_change(&table.bookmark.fingerprint, &current) {
                table.mark_stale(reason);
            } else if fingerprint::partitions(&current).any(|oid| self.decoder.has_ignored(oid)) {
                table.mark_stale("a partition got rows before it was visible");
            }
            table.bookmark.fingerprint = current;
        }
        table::list_relations(&self.catalog)
    }

    fn snapshot(
        &mut self,
        options: ReadOptions,
    ) -> Result<std::result::Result<(TableSnapshot, Bookmark), Warning>> {
        self.start_snapshot(options)
    }

    fn release(&mut self, table: &str) -> Result<()> {
        match table::find_table(&self.catalog, table) {
            Err(error) if error.code == Some("no_such_table") => Ok(()),
            table => self.set_published(&table?, false),
        }
    }

    fn read(&mut self, tables: &mut Tables) -> Result<Progress> {
        let end_lsn = self.end_lsn.take().map_or_else(|| current_flush_lsn(&self.catalog), Ok)?;
        let mut peek = match self.peek.take() {
            Some(peek) => peek,
            None if end_lsn <= self.decoder.lsn => return Ok(Progress::CaughtUp),
            None => self.start_peek()?,
        };
        let mut bytes = 0;
        while let Some(row) = self.log.wait(peek.rows.next())? {
            let row = row.map_err(|error| map_slot_error(error, &self.cdc.slot))?;
            let message: &[u8] = row.get(0);
            self.decoder.decode(message, tables, &self.catalog)?;
            peek.message_count = peek.message_count.saturating_add(1);
            // A record is longer than its message.
            bytes += message.len() + 200;
            if bytes >= MAX_BATCH_BYTES {
                (self.peek, self.end_lsn) = (Some(peek), Some(end_lsn));
                return Ok(Progress::Partial);
            }
        }
        self.log.await_commit()?;
        if peek.message_count < MAX_PEEK_MESSAGES {
            self.decoder.lsn = self.decoder.lsn.max(end_lsn);
        }
        self.end_lsn = Some(end_lsn).filter(|end| *end > self.decoder.lsn);
        Ok(if self.end_lsn.is_some() { Progress::Behind } else { Progress::CaughtUp })
    }

    fn position(&self) -> LogPosition {
        LogPosition {
            at: Some(format_lsn(self.decoder.lsn)),
            file: Some(self.identity.clone()),
            server: self.timeline.clone(),
            transactions: self.decoder.last_transaction.clone(),
            ..LogPosition::default()
        }
    }

    fn confirm(&mut self) -> Result<Option<u64>> {
        let slot = self.usable_slot()?;
        if slot.confirmed_lsn == self.decoder.lsn {
            return Ok(Some(slot.retained_bytes));
        }
        Slot::advance(&self.log, &self.cdc.slot, self.decoder.lsn, self.timeline.as_deref())?;
        Ok(Some(self.usable_slot()?.retained_bytes))
    }
}
