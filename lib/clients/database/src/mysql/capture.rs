//! Reads the changes of many tables through one binlog connection.

mod adoption;
mod cascades;
mod names;
mod router;
mod savepoints;
mod tracker;

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use streaming_records::{Bookmark, Checkpoint, LogPosition, Relation};

use self::cascades::Parents;
use self::router::Router;
use super::connection::Connection;
use super::definition::Definition;
use super::gaps::{self, TableInfo};
use super::layout::Layout;
use super::log::BinlogReader;
use super::position::BinlogPosition;
use super::resume::{self, ServerInfo};
use super::snapshot::{Bounds, SnapshotRequest};
use super::table;
use super::value::{Column, ValueType};
use crate::capture::{
    ChangeLog, Followed, Goal, LogOptions, MAX_BATCH_BYTES, MAX_READ_TIME, Progress, TableSnapshot, Tables,
    Verdict, no_key_error, stored_position,
};
use crate::gap::check_gaps;
use crate::url::Server;
use crate::{Error, ReadOptions, Reader, Result, Warning};

/// The server sends heartbeats, so a stream that is silent for this long is broken.
const EVENT_TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct Binlog {
    log: BinlogReader,
    router: Router,
    server: Server,
    options: LogOptions,
    /// The end of the log that the current reads aim for; `None` if they only take what has arrived.
    end: Option<BinlogPosition>,
    received_at: Instant,
}

/// What the log has of a table.
struct Plan {
    catalog: Vec<Column>,
    /// Whether a row of a query can be found in the log by its key.
    has_key: bool,
    parents: Parents,
    warnings: Vec<Warning>,
}

fn with_grant(error: Error) -> Error {
    match error.code {
        Some("auth") => error.with_hint("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* to this user"),
        _ => error,
    }
}

fn silence_error() -> Error {
    Error::unavailable("the server has stopped sending its log").with_code("network")
}

impl Binlog {
    pub(crate) fn open(server: &Server, password: Option<&str>, options: &LogOptions) -> Result<Self> {
        let mut log =
            BinlogReader::open(Connection::open(server, password, &options.wait_policy)?, options.server_id)?;
        log.end().map_err(with_grant)?;

        let server = Server { database: log.logged_name(&server.database), ..server.clone() };
        Ok(Self {
            log,
            router: Router::new(&server.database),
            server,
            options: options.clone(),
            end: None,
            received_at: Instant::now(),
        })
    }

    fn request<'a>(server: &'a ServerInfo, schema: &'a str, table: &'a str) -> SnapshotRequest<'a> {
        SnapshotRequest { server, schema, table, is_transactional: true, has_key: true }
    }

    /// Checks that the log has all changes of the selected columns.
    fn plan(&mut self, options: &ReadOptions) -> Result<Verdict<Plan>> {
        self.router.names.add(&options.table, &self.server, &mut self.log)?;
        let [schema, name] = self.router.names.logged(&options.table);
        let connection = &mut self.log.connection;

        let catalog = table::query_columns(connection, schema, name)?;
        let layout = match Layout::new(&Definition::new(&catalog), &options.columns, catalog.len()) {
            Ok(layout) => layout,
            Err(error) => return Ok(Err(error.with_hint("leave it out of `columns`"))),
        };
        let key = layout.selected_key(&table::unique_key(connection, schema, name)?);
        if key.is_empty() && !self.options.accept_no_key {
            return Ok(Err(no_key_error()));
        }

        // The text of such a value in a query may differ from that in the binlog.
        let is_float_key = |column: &Column| {
            key.contains(&column.name) && matches!(column.value_type, ValueType::Float | ValueType::Double)
        };
        let needs_exact_key = self.options.reported_table.is_some();
        let has_key = !(key.is_empty() || needs_exact_key && layout.columns().any(is_float_key));

        let mut gaps = gaps::find_gaps_besides_cascades(connection, schema, name)?;
        gaps.extend(gaps::label_gap(connection, &layout.columns().collect::<Vec<_>>())?);
        gaps.extend(gaps::encoding_gap(connection, &catalog)?);

        let mut parents = None;
        if let Some(gap) = gaps::cascade_gap(connection, schema, name)? {
            if self.options.repairs_cascades {
                parents = cascades::find_parents(&mut self.log, schema, name)?;
            }
            if parents.is_none() {
                gaps.push(gap);
            }
        }

        let parents = parents.unwrap_or_default();
        Ok(check_gaps(gaps, self.options.accept_gaps).map(|warnings| Plan {
            catalog,
            has_key,
            parents,
            warnings,
        }))
    }

    /// Starts a snapshot's transaction on `reader`, and returns which part of the binlog the snapshot includes.
    ///
    /// Fails unless it includes all transactions that were already read. It may lack one, because a transaction is
    /// in the binlog a moment before queries see it.
    fn start_transaction(
        &mut self,
        [schema, table]: [&str; 2],
        has_key: bool,
        reader: &mut Connection,
    ) -> Result<LogPosition> {
        let is_transactional = TableInfo::query(&mut self.log.connection, schema, table)?.is_transactional;
        let request = SnapshotRequest {
            is_transactional,
            has_key,
            ..Self::request(&self.log.server_info, schema, table)
        };
        let (saw, saw_until) = match request.start(reader, &mut self.log.connection)? {
            Bounds::Exact(position, _) if position.has_reached(&self.log.position) => (None, position),
            // The changes in between have whole rows, so it does no harm to apply them again.
            Bounds::Between(gtids, end)
                if self.log.gtids.as_ref().is_some_and(|read| gtids.contains(read)) =>
            {
                (Some(gtids.to_string()), end)
            }
            _ => return Err(Error::unavailable("its snapshot waits for a commit").with_code("locked")),
        };
        Ok(LogPosition { saw, saw_until: Some(saw_until.to_text()), ..LogPosition::default() })
    }

    /// Forgets the bounds of the snapshots that the log has passed. They mean nothing on another server.
    fn forget_snapshots(&self, tables: &mut Tables) {
        for snapshot in tables.values_mut().map(|table| &mut table.bookmark.snapshot) {
            let end = snapshot.saw_until.as_deref().and_then(BinlogPosition::parse);
            if end.is_some_and(|end| self.log.position.has_reached(&end)) {
                snapshot.saw = None;
                snapshot.saw_until = None;
            }
        }
    }
}

impl ChangeLog for Binlog {
    fn check_access(&mut self) -> Result<()> {
        // A stream with the server ID 0 does not disconnect a running reader, as one with the reader's own ID would.
        let end = self.log.end()?;
        let mut stream = resume::open_binlog(&self.log.connection, 0, &end, None).map_err(with_grant)?;
        self.log
            .connection
            .wait(stream.next())?
            .transpose()
            .map(drop)
            .map_err(|error| with_grant(error.into()))
    }

    fn claim(&mut self, _stored: Option<&LogPosition>) -> Result<LogPosition> {
        Ok(LogPosition::default())
    }

    fn adopt(&mut self, checkpoint: &Checkpoint, options: ReadOptions) -> Result<(LogPosition, Bookmark)> {
        let stored = stored_position(checkpoint)?;
        let bookmark = match &checkpoint.bookmark {
            Some(bookmark) => bookmark.clone(),
            None if stored.at.is_some() => self.adopt_table(checkpoint, stored, &options)?,
            None => Bookmark::default(),
        };
        Ok((LogPosition { definition: None, ..stored.clone() }, bookmark))
    }

    fn start(&mut self) -> Result<()> {
        // In MySQL, the end of the binlog may follow transactions that no snapshot sees yet. Reading them adds them to
        // the GTIDs that a snapshot waits for.
        if !self.log.server_info.is_mariadb
            && let Some(executed) = self.log.server_info.executed_gtids(&mut self.log.connection)?
        {
            let end = self.log.end()?;
            self.log.seek(executed, end);
            while self.log.is_seeking() {
                self.log.next(EVENT_TIMEOUT, &mut |_, _| Ok(()))?.ok_or_else(silence_error)?;
                self.log.connection.check_cancelled()?;
            }
            self.log.disconnect();
            return Ok(());
        }

        if let Bounds::Exact(position, gtids) =
            Self::request(&self.log.server_info, "", "").current_bounds(&mut self.log.connection)?
        {
            self.log.position = position;
            self.log.gtids = gtids;
        }
        Ok(())
    }

    fn resume(&mut self, stored: &LogPosition, tables: &mut Tables) -> Result<()> {
        for name in tables.keys() {
            self.router.names.add(name, &self.server, &mut self.log)?;
        }
        if !self.log.resume(Some(stored))? {
            return self.start();
        }
        for table in tables.values_mut() {
            if self.log.is_seeking() && table.bookmark.snapshot.saw_until.is_some() {
                table.mark_stale("the database has failed over soon after the snapshot");
            }
        }

        Ok(())
    }

    fn check_catalog(&mut self, tables: &mut Tables) -> Result<Vec<Relation>> {
        // A switchover makes a primary a replica while it runs.
        if !self.options.accept_gaps
            && let Some(gap) = gaps::replica_gap(&mut self.log.connection)?
        {
            for table in tables.values_mut() {
                table.mark_stale(&gap.warning.message);
            }
        }
        table::list_relations(&mut self.log.connection, &self.server)
    }

    fn find_standstill(&mut self) -> Result<Option<String>> {
        gaps::find_standstill(&mut self.log.connection)
    }

    fn snapshot(
        &mut self,
        options: ReadOptions,
    ) -> Result<std::result::Result<(TableSnapshot, Bookmark), Warning>> {
        let plan = match self.plan(&options)? {
            Ok(plan) => plan,
            Err(error) => return Ok(Err(error.into())),
        };
        self.router.forget(&options.table);

        let [schema, name] = self.router.names.logged(&options.table).map(str::to_owned);

        let mut connection = Connection::open_like(&self.log.connection)?;
        let mut included = self.start_transaction([&schema, &name], plan.has_key, &mut connection)?;
        let reader = Reader(Box::new(table::Reader::in_transaction(connection, &self.server, options)?));
        if table::query_columns(&mut self.log.connection, &schema, &name)? != plan.catalog {
            return Err(Error::altered_during_start(&name));
        }

        included.definition = Some(Definition::new(&plan.catalog).to_stored());

        let mut snapshot = TableSnapshot::new(reader, [&schema, &name, &self.log.position.to_text()]);
        snapshot.warnings = plan.warnings;
        if included.saw.is_some() {
            snapshot.allow_corrections();
        }

        let bookmark = Bookmark {
            columns: snapshot.columns.clone(),
            snapshot: included,
            parents: plan.parents,
            ..Bookmark::default()
        };
        Ok(Ok((snapshot, bookmark)))
    }

    fn check_table(&mut self, options: &ReadOptions) -> Result<()> {
        let catalog = self.plan(options)??.catalog;
        let names = || catalog.iter().map(|column| column.name.as_str());
        match options.columns.iter().find(|name| !names().any(|known| known.eq_ignore_ascii_case(name))) {
            Some(name) => Err(Error::no_such_column(&options.table, name, names())),
            None => Ok(()),
        }
    }

    fn find_gap(&mut self, options: &ReadOptions) -> Result<Option<Warning>> {
        Ok(self.plan(options)?.err().map(Warning::from))
    }

    fn check_reports(&mut self, tables: &mut Tables) -> Result<()> {
        self.router.add_trackers(tables, &mut self.log)?;
        for (name, tracker) in &mut self.router.trackers {
            let Some(table) = tables.get_mut(name) else { continue };
            if tracker.check_exists(table, &mut self.log)? && !self.options.accept_gaps {
                let [schema, logged_name] = self.router.names.logged(name);
                table.add_gaps(gaps::find_gaps(&mut self.log.connection, schema, logged_name)?);
            }
        }
        Ok(())
    }

    fn read(&mut self, tables: &mut Tables, goal: Goal) -> Result<Progress> {
        if self.end.is_none() && (goal == Goal::End || self.log.is_seeking()) {
            self.end = Some(self.log.end()?);
        }

        let has_reports = self.options.reported_table.is_some();
        if has_reports && self.router.trackers.is_empty() {
            self.router.add_trackers(tables, &mut self.log)?;
        }

        let started_at = Instant::now();
        let was_partial = self.log.is_in_transaction();
        let mut bytes = 0;
        let progress = loop {
            let is_between_transactions = self.log.is_resumable();
            let is_at_end = is_between_transactions
                && self.end.as_ref().is_none_or(|end| self.log.position.has_reached(end));
            if has_reports && is_between_transactions {
                if tables.values_mut().any(Followed::needs_pause) {
                    return Ok(Progress::Committed);
                }
                // Each return above restarts `MAX_READ_TIME`. On a busy server, events would keep arriving and the
                // checks below would never report that the end is reached.
                if is_at_end && self.end.is_some() {
                    break Progress::CaughtUp;
                }
            }

            // A transaction that the last read left unfinished is handed over as soon as it is complete.
            let should_pause =
                is_between_transactions && (was_partial || started_at.elapsed() >= MAX_READ_TIME);
            if bytes >= MAX_BATCH_BYTES || should_pause {
                break match is_between_transactions {
                    true if is_at_end && self.end.is_some() => Progress::CaughtUp,
                    true => Progress::Behind,
                    false => Progress::Partial,
                };
            }

            // At the end, this only takes what has arrived.
            let timeout = if is_at_end { Duration::ZERO } else { EVENT_TIMEOUT };
            match self.log.next(timeout, &mut |log, entry| self.router.route(entry, tables, log))? {
                Some(size) => {
                    bytes += size;
                    self.received_at = Instant::now();
                }
                None if is_at_end && self.received_at.elapsed() < EVENT_TIMEOUT => break Progress::CaughtUp,
                None => return Err(silence_error()),
            }
        };

        if progress == Progress::CaughtUp {
            self.end = None;
        }
        self.forget_snapshots(tables);
        if progress == Progress::CaughtUp {
            for (name, tracker) in &mut self.router.trackers {
                let Some(table) = tables.get_mut(name) else { continue };
                tracker.catch_up(table, &mut self.log);
            }
        }
        Ok(progress)
    }

    fn position(&self) -> LogPosition {
        self.log.log_position()
    }
}
