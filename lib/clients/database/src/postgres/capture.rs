//! Reads the changes of many tables from one replication slot: as a stream, or else by polling it.

mod decoder;
mod fingerprint;
mod snapshot;

use std::pin::Pin;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use streaming_records::{Bookmark, LogPosition, Relation};
use tokio_postgres::RowStream;

use self::decoder::Decoder;
use super::changes::{current_flush_lsn, unexpected_response};
use super::connection::{Connection, quote_identifier, quote_literal};
use super::pgoutput::{format_lsn, parse_lsn};
use super::replication::{Event, Replication};
use super::slot::{self, Slot, map_slot_error};
use super::{table, timeline};
use crate::capture::{ChangeLog, LogOptions, MAX_BATCH_BYTES, Progress, TableSnapshot, Tables};
use crate::url::{Server, TargetSession};
use crate::{CdcOptions, Error, ReadOptions, Result, Warning};

/// The number of messages after which a query of the slot ends. Each query decodes again from the slot's restart point.
const MAX_PEEK_MESSAGES: u32 = 200_000;
/// The bytes by which a record is longer than its message.
const RECORD_OVERHEAD_BYTES: usize = 200;
/// The polling of the slot after a confirmation. It is skipped for a slot that retains less than the minimum.
const CONFIRMATION_POLLS: u32 = 10;
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(5);
const MIN_AWAITED_BYTES: u64 = 1 << 20;
/// The time after which the reading of a stream pauses, between two transactions.
const MAX_READ_TIME: Duration = Duration::from_secs(1);

pub(crate) struct SlotLog {
    transport: Transport,
    /// Why the slot is polled, until the caller has taken it.
    warning: Option<Warning>,
    server_started_at: Option<String>,
    /// The connection for polling the slot, and the one for all other queries.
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

enum Transport {
    /// Nothing has been read yet.
    Undecided,
    Stream(Replication),
    Polling,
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
        let rows = catalog.query_rows("SELECT extract(epoch FROM pg_postmaster_start_time())::text", &[])?;
        let mut decoder = Decoder::new(&server.database);
        decoder.has_raw_values = slot::value_encoding(&catalog)? != "UTF8";
        let log = Self {
            transport: Transport::Undecided,
            warning: None,
            server_started_at: rows.first().map(|row| row.get(0)),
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
            decoder,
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
        let mut slot = Slot::find(&self.catalog, name)?.ok_or_else(|| Slot::missing_error(name))?;
        slot.is_active &= !matches!(self.transport, Transport::Stream(_));
        slot.check_usable(name)?;
        if slot.confirmed_lsn > self.decoder.lsn {
            return Err(lost("the slot is ahead of the stored position"));
        }
        Ok(slot)
    }

    fn start_peek(&self) -> Result<Peek> {
        self.usable_slot()?;
        slot::begin_peek(&self.log)?;
        timeline::check_unchanged(&self.log, self.timeline.as_deref())?;
        let rows = self.log.stream_and_commit(&slot::peek_query(&self.cdc, None, Some(MAX_PEEK_MESSAGES)))?;
        Ok(Peek {
            rows: Box::pin(rows.map_err(|error| map_slot_error(error, &self.cdc.slot))?),
            message_count: 0,
        })
    }

    fn choose_transport(&mut self) -> Result<Transport> {
        self.usable_slot()?;
        match Replication::start(
            &self.catalog,
            &self.cdc,
            self.decoder.lsn,
            slot::value_encoding(&self.catalog)?,
        ) {
            // A proxy may have led the new connection to a new primary.
            Ok(stream) => timeline::check_unchanged(&self.catalog, self.timeline.as_deref())
                .map(|()| Transport::Stream(stream)),
            Err(error) if error.is_cancellation() => Err(error),
            Err(error) => {
                self.warning = Some(Warning::new(
                    format!("the slot is polled, since a replication connection fails: {}", error.message),
                    "connect without a pooler, or raise max_wal_senders; beside a long transaction, polling loads the server",
                ));
                Ok(Transport::Polling)
            }
        }
    }

    /// Reads the stream up to `end_lsn`, or for a while.
    fn read_stream(&mut self, end_lsn: u64, tables: &mut Tables) -> Result<Progress> {
        let Self { transport: Transport::Stream(stream), decoder, catalog, .. } = self else {
            return Err(unexpected_response());
        };
        let (started_at, was_partial, mut bytes) = (Instant::now(), decoder.is_in_transaction(), 0);
        if decoder.lsn < end_lsn && !was_partial {
            stream.request_keepalive();
        }
        loop {
            let is_full = bytes >= MAX_BATCH_BYTES;
            if decoder.is_in_transaction() {
                if is_full {
                    return Ok(Progress::Partial);
                }
            } else if decoder.lsn >= end_lsn {
                return Ok(Progress::CaughtUp);
            } else if is_full || was_partial || started_at.elapsed() >= MAX_READ_TIME {
                return Ok(Progress::Behind);
            }
            match stream.next(catalog, MAX_READ_TIME)? {
                Some(Event::Message(message)) => {
                    decoder.decode(&message, tables, catalog)?;
                    bytes += message.len() + RECORD_OVERHEAD_BYTES;
                }
                Some(Event::Keepalive(lsn)) if !decoder.is_in_transaction() => {
                    decoder.lsn = decoder.lsn.max(lsn);
                }
                Some(Event::Keepalive(_)) => {}
                // The server may be decoding a large transaction. If it is gone, the other connection tells.
                None => timeline::check_unchanged(catalog, self.timeline.as_deref())?,
            }
        }
    }

    /// Reads on in a query of the slot, or starts one.
    fn poll(&mut self, end_lsn: u64, tables: &mut Tables) -> Result<Progress> {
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
            bytes += message.len() + RECORD_OVERHEAD_BYTES;
            if bytes >= MAX_BATCH_BYTES {
                self.peek = Some(peek);
                return Ok(Progress::Partial);
            }
        }
        self.log.await_commit()?;
        if peek.message_count < MAX_PEEK_MESSAGES {
            self.decoder.lsn = self.decoder.lsn.max(end_lsn);
        }
        Ok(if end_lsn > self.decoder.lsn { Progress::Behind } else { Progress::CaughtUp })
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
        Slot::take_over(&self.catalog, name)?;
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
        Slot::take_over(&self.catalog, &self.cdc.slot)?;
        let slot = self.usable_slot()?;
        let has_failed_over = position.server != self.timeline;
        // The slot of a restored disk is behind, as is one whose last confirmation was lost.
        if has_failed_over || slot.confirmed_lsn < self.decoder.lsn {
            self.decoder.lsn = timeline::resume_lsn(&self.log, &self.cdc, position, slot.confirmed_lsn)?;
            let has_restarted = position
                .server_started_at
                .as_ref()
                .is_some_and(|time| Some(time) != self.server_started_at.as_ref());
            for table in tables.values_mut().filter(|_| has_failed_over || has_restarted) {
                if table.bookmark.snapshot.saw_until.as_deref().and_then(parse_lsn) > Some(self.decoder.lsn) {
                    table.mark_stale("the database has failed over or restarted soon after the snapshot");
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

    fn check_whole_copy(&mut self, options: &ReadOptions) -> Result<()> {
        let table = table::find_table(&self.catalog, &options.table)?;
        super::publication::check_not_restricted(
            &self.catalog,
            &self.cdc.publication,
            &table,
            &options.columns,
        )
    }

    fn release(&mut self, table: &str) -> Result<()> {
        match table::find_table(&self.catalog, table) {
            Err(error) if error.code == Some("no_such_table") => Ok(()),
            table => self.set_published(&table?, false),
        }
    }

    fn read(&mut self, tables: &mut Tables) -> Result<Progress> {
        let end_lsn = self.end_lsn.take().map_or_else(|| current_flush_lsn(&self.catalog), Ok)?;
        if matches!(self.transport, Transport::Undecided) {
            self.transport = self.choose_transport()?;
        }
        let progress = match self.transport {
            Transport::Stream(_) => self.read_stream(end_lsn, tables)?,
            _ => self.poll(end_lsn, tables)?,
        };
        self.end_lsn = Some(end_lsn).filter(|_| progress != Progress::CaughtUp);
        Ok(progress)
    }

    fn take_warning(&mut self) -> Option<Warning> {
        self.warning.take()
    }

    fn position(&self) -> LogPosition {
        LogPosition {
            at: Some(format_lsn(self.decoder.lsn)),
            file: Some(self.identity.clone()),
            server: self.timeline.clone(),
            server_started_at: self.server_started_at.clone(),
            transactions: self.decoder.last_transaction.clone(),
            ..LogPosition::default()
        }
    }

    fn confirm(&mut self) -> Result<Option<u64>> {
        let slot = self.usable_slot()?;
        if let Transport::Stream(stream) = &self.transport {
            stream.confirm(self.decoder.lsn);
            // The size is known only once the server has moved the slot.
            let mut slot = slot;
            for _ in 0..CONFIRMATION_POLLS {
                if slot.confirmed_lsn == self.decoder.lsn || slot.retained_bytes < MIN_AWAITED_BYTES {
                    break;
                }
                std::thread::sleep(CONFIRMATION_PAUSE);
                slot = self.usable_slot()?;
            }
            return Ok(Some(slot.retained_bytes));
        } else if slot.confirmed_lsn == self.decoder.lsn {
            return Ok(Some(slot.retained_bytes));
        }
        Slot::advance(&self.log, &self.cdc.slot, self.decoder.lsn, self.timeline.as_deref())?;
        Ok(Some(self.usable_slot()?.retained_bytes))
    }
}
