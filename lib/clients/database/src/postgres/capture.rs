//! Reads the changes of many tables from one replication slot.

mod adoption;
mod report;
mod router;
mod snapshot;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use streaming_records::{Bookmark, Checkpoint, LogPosition, Relation};

use self::report::Departure;
use self::router::Router;
use super::connection::{Connection, Lease, quote_identifier, quote_literal};
use super::log::{Event, SlotReader, lost};
use super::pgoutput::parse_lsn;
use super::slot::{Slot, SlotNames};
use super::{fingerprint, table, timeline};
use crate::capture::{
    Catalog, ChangeLog, Followed, Goal, LogOptions, MAX_BATCH_BYTES, MAX_READ_TIME, Progress, TableSnapshot,
    Tables, stored_position,
};
use crate::url::{Server, TargetSession};
use crate::{Error, ReadOptions, Reader, Result, Warning};

const MAX_QUERY_MESSAGES: u32 = 200_000;
/// The pause between two queries of a slot that cannot be streamed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The bytes by which a record is longer than its message.
const RECORD_OVERHEAD_BYTES: usize = 200;

pub(crate) struct SlotLog {
    log: SlotReader,
    router: Router,
    owns_publication: bool,
    options: LogOptions,
    /// The cluster, the database and the slot.
    identity: String,
    /// The time at which the reader has caught up, if the last read ended so.
    caught_up_at: Option<Instant>,
    /// How long the next snapshot waits for the table's open transactions.
    writer_timeout: Duration,
    departures: Vec<Departure>,
}

impl SlotLog {
    pub(crate) fn open(server: &Server, password: Option<&str>, options: LogOptions) -> Result<Self> {
        let catalog = Connection::open(server, password, TargetSession::Primary, &options.wait_policy)?;
        let system = catalog.system_identifier()?.unwrap_or_default();
        let log = Self {
            identity: format!("{system}/{}/{}", server.database, options.slot),
            owns_publication: options.publication.is_none(),
            options: options.clone(),
            router: Router::new(&server.database),
            log: SlotReader::open(
                catalog,
                SlotNames {
                    publication: options.publication.unwrap_or_else(|| options.slot.clone()),
                    slot: options.slot,
                },
                MAX_QUERY_MESSAGES,
            )?,
            caught_up_at: None,
            departures: Vec::new(),
            writer_timeout: snapshot::MIN_WRITER_TIMEOUT,
        };
        log.check_rights(server).map(|()| log)
    }

    fn check_rights(&self, server: &Server) -> Result<()> {
        // Hosted services grant the right to use slots in their own ways, so it is tried out. No slot can be named `-`,
        // and the server checks the right before the name: the call changes nothing, and its error tells which failed.
        let probe = self.log.catalog.query_text("SELECT pg_replication_slot_advance('-', '0/1')");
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
        if let Some(table) = &self.options.reported_table {
            // The error then has the statements that suit this table.
            self.check_one_table(&ReadOptions { table: table.clone(), ..ReadOptions::default() })?;
        }

        let name = quote_identifier(&self.log.names.publication);
        Err(Error::invalid(format!("there is no publication {name}, and this user does not create it"))
            .with_code("no_publication")
            .with_hint(format!(
                "CREATE PUBLICATION {name} FOR TABLE …, with the tables that have a primary key"
            )))
    }

    fn check_one_table(&self, options: &ReadOptions) -> Result<()> {
        let catalog = &self.log.catalog;
        let table = table::find_table(catalog, &options.table)?;
        catalog.in_transaction(|| self.plan(catalog, &table, options))?.map(drop)
    }

    fn holds(&self, condition: &str) -> Result<bool> {
        Ok(!self.log.catalog.query_rows(&format!("SELECT WHERE {condition}"), &[])?.is_empty())
    }

    fn has_publication(&self) -> Result<bool> {
        self.holds(&format!(
            "{} IN (SELECT pubname FROM pg_catalog.pg_publication)",
            quote_literal(&self.log.names.publication)
        ))
    }
}

impl Catalog for SlotLog {
    fn open_table(&self, options: ReadOptions) -> Result<Reader> {
        let reader = table::Reader::begin(Lease::new(&self.log.catalog), options)?;
        Ok(Reader(Box::new(reader)))
    }

    fn collations(&self, table: &str) -> Result<BTreeMap<String, String>> {
        let catalog = &self.log.catalog;
        catalog.in_transaction(|| super::collations(catalog, table))
    }
}

impl ChangeLog for SlotLog {
    fn catalog(&self) -> Option<&dyn Catalog> {
        Some(self)
    }

    fn claim(&mut self, stored: Option<&LogPosition>) -> Result<LogPosition> {
        let name = &self.log.names.slot;
        let file = Some(self.identity.clone());
        if stored.is_none_or(|stored| stored.file != file) && Slot::find(&self.log.catalog, name)?.is_some() {
            return Err(Error::invalid(format!("the slot {name} exists, but there is no state for it"))
                .with_code("slot_exists")
                .with_hint(format!(
                    "name another `slot`; or if nothing reads it, SELECT pg_drop_replication_slot('{name}')"
                )));
        }
        Ok(LogPosition { file, ..LogPosition::default() })
    }

    fn adopt(&mut self, checkpoint: &Checkpoint, options: ReadOptions) -> Result<(LogPosition, Bookmark)> {
        let stored = stored_position(checkpoint)?;
        if let Some(bookmark) = &checkpoint.bookmark {
            return Ok((stored.clone(), bookmark.clone()));
        }
        let bookmark = match stored.at {
            Some(_) => self.log.catalog.in_transaction(|| self.adopt_table(checkpoint, stored, &options))?,
            None => Bookmark::default(),
        };
        Ok((self.adopt_position(stored), bookmark))
    }

    fn start(&mut self) -> Result<()> {
        // A slot cannot be read from before its publication existed.
        if self.owns_publication && !self.has_publication()? {
            let name = quote_identifier(&self.log.names.publication);
            self.log.catalog.query_text(&format!("CREATE PUBLICATION {name}"))?;
        }
        self.log.create_slot()
    }

    fn resume(&mut self, position: &LogPosition, tables: &mut Tables) -> Result<()> {
        if position.file.as_ref() != Some(&self.identity) {
            return Err(lost("the stored position belongs to another slot or server"));
        }

        let may_have_lost_rows = self.log.resume(position)?;
        for table in tables.values_mut() {
            let snapshot_lsn = table.bookmark.snapshot.saw_until.as_deref().and_then(parse_lsn);
            if may_have_lost_rows && snapshot_lsn > Some(self.log.lsn) {
                table.mark_stale("the database has failed over or restarted soon after the snapshot");
            }
        }
        Ok(())
    }

    fn check_catalog(&mut self, tables: &mut Tables) -> Result<Vec<Relation>> {
        timeline::check_unchanged(&self.log.catalog, self.log.timeline.as_deref())?;
        if !self.has_publication()? {
            return Err(lost("the publication was dropped"));
        }

        let oids: Vec<_> = tables.values().map(|table| table.bookmark.oid).collect();
        let mut fingerprints = fingerprint::query(&self.log.catalog, &self.log.names.publication, &oids)?;
        for table in tables.values_mut() {
            let current = fingerprints.remove(&table.bookmark.oid).unwrap_or_default();
            if let Some(reason) = fingerprint::find_unlogged_change(&table.bookmark.fingerprint, &current) {
                table.mark_stale(reason);
            } else if fingerprint::partitions(&current).any(|oid| self.router.has_ignored(oid)) {
                table.mark_stale("a partition got rows before it was visible");
            }
            table.bookmark.fingerprint = current;
        }

        table::list_relations(&self.log.catalog)
    }

    fn snapshot(
        &mut self,
        options: ReadOptions,
    ) -> Result<std::result::Result<(TableSnapshot, Bookmark), Warning>> {
        self.start_snapshot(options)
    }

    fn check_reports(&mut self, tables: &mut Tables) -> Result<()> {
        timeline::check_unchanged(&self.log.catalog, self.log.timeline.as_deref())?;
        for (name, table) in tables.iter_mut().filter(|(_, table)| table.report.is_some()) {
            self.check_report(name, table)?;
        }
        Ok(())
    }

    fn check_table(&mut self, options: &ReadOptions) -> Result<()> {
        self.check_one_table(options)
    }

    fn find_gap(&mut self, options: &ReadOptions) -> Result<Option<Warning>> {
        let catalog = &self.log.catalog;
        let table = table::find_table(catalog, &options.table)?;
        let Err(gap) = catalog.in_transaction(|| self.plan(catalog, &table, options))? else {
            return Ok(None);
        };

        let is_added_later = gap.code == Some("no_publication") && self.would_publish(&table)?;
        Ok(if is_added_later { None } else { Some(gap.into()) })
    }

    fn check_whole_copy(&mut self, options: &ReadOptions) -> Result<()> {
        let table = table::find_table(&self.log.catalog, &options.table)?;
        super::publication::check_not_restricted(
            &self.log.catalog,
            &self.log.names.publication,
            &table,
            &options.columns,
        )
    }

    fn release(&mut self, table: &str) -> Result<()> {
        match table::find_table(&self.log.catalog, table) {
            Err(error) if error.code == Some("no_such_table") => Ok(()),
            table => self.set_published(&table?, false),
        }
    }

    fn read(&mut self, tables: &mut Tables, goal: Goal) -> Result<Progress> {
        let has_just_polled =
            self.log.is_polling() && self.caught_up_at.is_some_and(|time| time.elapsed() < POLL_INTERVAL);
        if has_just_polled && goal == Goal::Arrived {
            return Ok(Progress::CaughtUp);
        }

        self.caught_up_at = None;
        let has_reports = self.options.reported_table.is_some();
        if has_reports && self.log.is_before_query() {
            self.router.prepare_reports(tables, &self.log)?;
        }

        let started_at = Instant::now();
        let was_partial = self.log.transaction.is_open;
        let mut bytes = 0;

        loop {
            match self.log.next(goal)? {
                Event::Message(message) => {
                    self.router.route(&message, tables, &mut self.log)?;
                    bytes += message.len() + RECORD_OVERHEAD_BYTES;
                }
                Event::Commit => {
                    self.router.commit(tables, &mut self.log.transaction);
                    self.write_departures(tables);
                    if has_reports && tables.values_mut().any(Followed::needs_pause) {
                        return Ok(Progress::Committed);
                    }
                }
                // The next query starts at the position that the caller confirms.
                Event::Pause if self.log.is_polling() => return Ok(Progress::Behind),
                Event::Pause => {}
                Event::CaughtUp => {
                    self.write_departures(tables);
                    self.caught_up_at = Some(Instant::now());
                    return Ok(Progress::CaughtUp);
                }
            }

            let is_full = bytes >= MAX_BATCH_BYTES;
            if self.log.transaction.is_open || self.log.is_in_query() {
                if is_full {
                    return Ok(Progress::Partial);
                }
            } else if is_full || was_partial || started_at.elapsed() >= MAX_READ_TIME {
                return Ok(Progress::Behind);
            }
        }
    }

    fn take_warning(&mut self) -> Option<Warning> {
        self.log.warning.take()
    }

    fn position(&self) -> LogPosition {
        LogPosition { file: Some(self.identity.clone()), ..self.log.position() }
    }

    fn needs_confirmation(&self) -> bool {
        self.log.is_polling()
    }

    fn confirm(&mut self) -> Result<()> {
        self.log.confirm(self.log.lsn)
    }

    fn retained_bytes(&mut self) -> Result<Option<u64>> {
        self.log.retained_bytes().map(Some)
    }
}
