//! Reads the changes of many tables through one binlog connection.

mod events;
mod migration;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use mysql_async::BinlogStream;
use streaming_records::{Bookmark, LogPosition, Relation};

use self::events::{MappedTable, Transaction};
use super::connection::Connection;
use super::definition::Definition;
use super::gaps::{self, TableInfo};
use super::gtid::GtidSet;
use super::layout::Layout;
use super::position::{BinlogPosition, current_position};
use super::resume::{self, ServerInfo, Start};
use super::snapshot::{Bounds, SnapshotRequest};
use super::table;
use crate::capture::{
    ChangeLog, LogOptions, MAX_BATCH_BYTES, Progress, TableSnapshot, Tables, no_key_warning,
};
use crate::url::Server;
use crate::{CdcOptions, Error, ReadOptions, Reader, Result, Warning};

/// The server sends heartbeats, so a stream that is silent for this long is broken.
const EVENT_TIMEOUT: Duration = Duration::from_mins(1);
/// The time after which the reading of a backlog pauses, at the end of a transaction.
const MAX_READ_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Binlog {
    stream: Option<Box<BinlogStream>>,
    connection: Connection,
    server: Server,
    server_info: ServerInfo,
    server_id: u32,
    lowercases_names: bool,
    position: BinlogPosition,
    /// The server ID and creation time of the current file.
    file_identity: Option<String>,
    has_format_description: bool,
    gtids: Option<GtidSet>,
    /// Set for a stream that starts by GTID, until `position` is a place to resume from.
    is_seeking: bool,
    /// The position at which the reader has caught up.
    end: Option<BinlogPosition>,
    /// The followed tables, by the ID that their events have.
    mapped_tables: HashMap<u64, MappedTable>,
    transaction: Transaction,
}

fn with_grant(error: Error) -> Error {
    match error.code {
        Some("auth") => error.with_hint("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* to this user"),
        _ => error,
    }
}

impl Binlog {
    pub(crate) fn open(server: &Server, password: Option<&str>, options: &LogOptions) -> Result<Self> {
        let mut connection = Connection::open(server, password, &options.wait_policy)?;
        gaps::check_settings(&mut connection)?;
        let position = current_position(&mut connection).map_err(with_grant)?;
        let lowercases_names =
            connection.query_value("SELECT @@lower_case_table_names")?.as_deref() == Some("1");
        let database =
            if lowercases_names { server.database.to_lowercase() } else { server.database.clone() };
        Ok(Self {
            stream: None,
            server: Server { database, ..server.clone() },
            server_info: ServerInfo::query(&mut connection)?,
            connection,
            server_id: options.server_id,
            lowercases_names,
            position,
            file_identity: None,
            has_format_description: false,
            gtids: None,
            is_seeking: false,
            end: None,
            mapped_tables: HashMap::new(),
            transaction: Transaction::default(),
        })
    }

    fn request<'a>(server: &'a ServerInfo, schema: &'a str, table: &'a str) -> SnapshotRequest<'a> {
        SnapshotRequest { server, schema, table, is_transactional: true, has_key: true }
    }

    /// Starts a snapshot's transaction, and returns what it includes. That must be all that was read: a transaction is
    /// in the binlog a moment before it is visible.
    fn start_transaction(&mut self, table: &str, reader: &mut Connection) -> Result<LogPosition> {
        let is_transactional =
            TableInfo::query(&mut self.connection, &self.server.database, table)?.is_transactional;
        let request = SnapshotRequest {
            is_transactional,
            ..Self::request(&self.server_info, &self.server.database, table)
        };
        let (saw, saw_until) = match request.start(reader, &mut self.connection)? {
            Bounds::Exact(position, _) if position.has_reached(&self.position) => (None, position),
            // The changes in between have whole rows, so it does no harm to apply them again.
            Bounds::Between(gtids, end) if self.gtids.as_ref().is_some_and(|read| gtids.contains(read)) => {
                (Some(gtids.to_string()), end)
            }
            _ => return Err(Error::unavailable("its snapshot waits for a commit").with_code("locked")),
        };
        Ok(LogPosition { saw, saw_until: Some(saw_until.to_text()), ..LogPosition::default() })
    }

    /// Forgets the bounds of the snapshots that the log has passed. They mean nothing on another server.
    fn forget_snapshots(&self, tables: &mut Tables) {
        for snapshot in tables.values_mut().map(|table| &mut table.bookmark.snapshot) {
            if snapshot
                .saw_until
                .as_deref()
                .and_then(BinlogPosition::parse)
                .is_some_and(|end| self.position.has_reached(&end))
            {
                (snapshot.saw, snapshot.saw_until) = (None, None);
            }
        }
    }
}

impl ChangeLog for Binlog {
    fn check_access(&mut self) -> Result<()> {
        // The ID 0 displaces no replica.
        let mut stream =
            resume::open_binlog(&self.connection, 0, &self.position, None).map_err(with_grant)?;
        self.connection.wait(stream.next())?.transpose().map(drop).map_err(|error| with_grant(error.into()))
    }

    fn claim(&mut self, _stored: Option<&LogPosition>) -> Result<LogPosition> {
        Ok(LogPosition::default())
    }

    fn start(&mut self) -> Result<()> {
        if let Bounds::Exact(position, gtids) =
            Self::request(&self.server_info, "", "").current_bounds(&mut self.connection)?
        {
            (self.position, self.gtids) = (position, gtids);
        }
        Ok(())
    }

    fn resume(&mut self, stored: &LogPosition, tables: &mut Tables) -> Result<()> {
        match self.server_info.find_start(&mut self.connection, Some(stored))? {
            Start::Snapshot => self.start()?,
            Start::Position(position, gtids) => {
                (self.position, self.gtids, self.file_identity) = (position, gtids, stored.file.clone());
            }
            Start::After(gtids) => {
                (self.position, self.gtids, self.is_seeking) = (BinlogPosition::default(), Some(gtids), true);
                let recent = tables.values_mut().filter(|table| table.bookmark.snapshot.saw_until.is_some());
                recent.for_each(|table| {
                    table.mark_stale("the database has failed over soon after the snapshot");
                });
            }
        }
        Ok(())
    }

    fn check_catalog(&mut self, tables: &mut Tables) -> Result<Vec<Relation>> {
        // A switchover makes a primary a replica while it runs.
        if let Err(error) =
            CdcOptions::default().check_gaps(Vec::from_iter(gaps::replica_gap(&mut self.connection)?))
        {
            tables.values_mut().for_each(|table| table.mark_stale(&error.message));
        }
        table::list_relations(&mut self.connection, &self.server)
    }

    fn snapshot(
        &mut self,
        options: ReadOptions,
    ) -> Result<std::result::Result<(TableSnapshot, Bookmark), Warning>> {
        let (schema, name) = (self.server.database.clone(), options.table.clone());
        let catalog = table::query_columns(&mut self.connection, &schema, &name)?;
        let layout = match Layout::new(&Definition::new(&catalog), &options.columns, catalog.len()) {
            Ok(layout) => layout,
            Err(error) => return Ok(Err(Warning::new(error.message, "leave it out of `columns`"))),
        };
        if layout.selected_key(&table::unique_key(&mut self.connection, &schema, &name)?).is_empty() {
            return Ok(Err(no_key_warning()));
        }
        let mut gaps = gaps::find_gaps(&mut self.connection, &schema, &name)?;
        gaps.extend(gaps::label_gap(&mut self.connection, &layout.columns().collect::<Vec<_>>())?);
        let warnings = match CdcOptions::default().check_gaps(gaps) {
            Ok(warnings) => warnings,
            Err(error) => return Ok(Err(error.into())),
        };
        let mut connection = Connection::open_like(&self.connection)?;
        let mut included = self.start_transaction(&name, &mut connection)?;
        let reader = Reader(Box::new(table::Reader::in_transaction(connection, &self.server, options)?));
        if table::query_columns(&mut self.connection, &schema, &name)? != catalog {
            return Err(Error::altered_during_start(&name));
        }
        included.definition = Some(Definition::new(&catalog).to_stored());
        self.mapped_tables.retain(|_, mapped| mapped.name != name);
        let mut snapshot = TableSnapshot::new(reader, [&schema, &name, &self.position.to_text()]);
        snapshot.warnings = warnings;
        let bookmark =
            Bookmark { columns: snapshot.columns.clone(), snapshot: included, ..Bookmark::default() };
        Ok(Ok((snapshot, bookmark)))
    }

    fn read(&mut self, tables: &mut Tables) -> Result<Progress> {
        let end = self.end.take().map_or_else(|| current_position(&mut self.connection), Ok)?;
        let mut stream = if let Some(stream) = self.stream.take() {
            stream
        } else {
            let gtids = self.gtids.as_ref().filter(|_| self.is_seeking);
            Box::new(resume::open_binlog(&self.connection, self.server_id, &self.position, gtids)?)
        };
        let (started_at, mut bytes, was_partial) = (Instant::now(), 0, self.transaction.is_open());
        let progress = loop {
            let is_between =
                !self.transaction.is_open() && self.position.is_resumable() && self.has_format_description;
            let is_at_end = is_between && self.position.has_reached(&end);
            // At the end, this only drains the heartbeats.
            let timeout = if is_at_end { Duration::ZERO } else { EVENT_TIMEOUT };
            if bytes >= MAX_BATCH_BYTES
                || is_between && (was_partial || started_at.elapsed() >= MAX_READ_TIME)
            {
                break match (is_at_end, is_between) {
                    (true, _) => Progress::CaughtUp,
                    (false, true) => Progress::Behind,
                    (false, false) => Progress::Partial,
                };
            }
            let event =
                match self.connection.wait(async { tokio::time::timeout(timeout, stream.next()).await })? {
                    Ok(Some(event)) => event?,
                    Err(_) if is_at_end => break Progress::CaughtUp,
                    _ => {
                        return Err(
                            Error::unavailable("the server has stopped sending its log").with_code("network")
                        );
                    }
                };
            bytes += event.data().len();
            self.handle_event(&event, tables)?;
        };
        (self.stream, self.end) = (Some(stream), Some(end).filter(|_| progress != Progress::CaughtUp));
        self.is_seeking &= progress != Progress::CaughtUp;
        self.forget_snapshots(tables);
        Ok(progress)
    }

    fn position(&self) -> LogPosition {
        LogPosition {
            at: Some(self.position.to_text()),
            file: self.file_identity.clone(),
            server: (!self.is_seeking).then(|| self.server_info.identity.clone()),
            transactions: self.gtids.as_ref().map(GtidSet::to_string),
            ..LogPosition::default()
        }
    }
}
