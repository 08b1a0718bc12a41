//! Reads the binlog as a replica does, and tracks its transactions and the position to resume from.
//!
//! [`BinlogReader`] also tracks the GTIDs that it has read, to continue on another server after a failover.

use std::borrow::Cow;
use std::io::Write;
use std::time::Duration;

use futures_util::StreamExt;
use mysql_async::BinlogStream;
use mysql_async::binlog::StatusVarKey;
use mysql_async::binlog::events::{Event, EventData, RowsEventData, StatusVarVal, StatusVars, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;
use streaming_records::LogPosition;

use super::compression::{self, PayloadTracker};
use super::connection::{Connection, binlog_purged_error, unreadable_event_error};
use super::gtid::{Gtid, GtidSet, MariadbGtidEvent};
use super::layout::Layout;
use super::position::{BinlogPosition, current_position};
use super::resume::{self, ServerInfo, Start};
use super::statement::{Statement, TargetTable};
use super::{gaps, migration, value};
use crate::capture::records;
use crate::{Error, Result, json, time};

const HEARTBEAT_EVENT: u8 = 27;
/// The IDs of the collations of `latin1`, as SHOW COLLATION lists them.
const LATIN1_COLLATIONS: [u16; 8] = [5, 8, 15, 31, 47, 48, 49, 94];

pub(super) struct BinlogReader {
    stream: Option<Box<BinlogStream>>,
    pub(super) connection: Connection,
    pub(super) server_info: ServerInfo,
    server_id: u32,
    /// Whether the server accepts `Orders` in a query, but writes `orders` to the binlog.
    pub(super) lowercases_names: bool,
    /// The position after the last event that was handled.
    pub(super) position: BinlogPosition,
    /// The server ID and creation time of the current file, which distinguish it from another file of the same name.
    pub(super) file_identity: Option<String>,
    /// Set once the format description event, which declares the checksum algorithm, has been read.
    has_format_description: bool,
    /// The transactions that were read or precede the stream; `None` if they are not known.
    pub(super) gtids: Option<GtidSet>,
    /// Set for a stream that starts by GTID, until it has reached this position. Before it, the server may still
    /// skip transactions, so `position` is no place to resume from.
    seek_end: Option<BinlogPosition>,
    pub(super) transaction: Transaction,
    /// The time of the current event, in seconds since 1970.
    seconds: u32,
    /// The time of the last record, and its text.
    formatted_time: Option<(u32, String)>,
}

#[derive(Default)]
pub(super) struct Transaction {
    /// The GTID, and its text in records.
    pub(super) gtid: Option<(Gtid, String)>,
    is_open: bool,
    /// Whether it started with BEGIN. Otherwise it ends with its single statement, as DDL does.
    is_explicit: bool,
    /// Whether it only announces or withdraws an ALTER.
    is_uncommitted_alter: bool,
    payload: PayloadTracker,
    /// The number of records written for it.
    pub(super) change_count: u64,
}

/// What an event means for the reader's tables.
pub(super) enum Entry<'a> {
    /// A transaction starts. If the server has crashed while it logged the last one, that is rolled back first.
    Begin,
    Savepoint(String),
    /// The transaction is rolled back, to a savepoint or in whole.
    Rollback(Option<String>),
    /// The transaction's outcome is logged only later.
    XaPrepare,
    /// A binlog file starts. Known table IDs are void, because a restarted server gives them to other tables.
    NewFile,
    /// The server reports that changes are missing from its log.
    Incident,
    Statement(LoggedStatement<'a>),
    TableMap(&'a Event, &'a TableMapEvent<'a>),
    Rows(&'a RowsEventData<'a>),
}

/// A statement that does not concern the transaction itself.
pub(super) struct LoggedStatement<'a> {
    pub(super) text: &'a str,
    default_schema: &'a str,
    ignores_case: bool,
}

impl<'a> LoggedStatement<'a> {
    pub(super) fn target(&self, schema: &'a str, table: &'a str) -> TargetTable<'a> {
        TargetTable { schema, table, default_schema: self.default_schema, ignores_case: self.ignores_case }
    }

    /// Describes how the statement may change a table's rows outside the log, now or later.
    pub(super) fn find_gap(&self, target: TargetTable) -> Option<&'static str> {
        if !target.table.is_ascii() && self.text.contains(char::REPLACEMENT_CHARACTER) {
            return Some("a statement in another character set may have changed it");
        }
        let bypasses_log = target.is_altered_by(self.text) && migration::bypasses_log(self.text);
        if !bypasses_log {
            return None;
        }
        Some("a migration has deleted rows, or lets later changes bypass the log")
    }
}

pub(super) type Handler<'a> = &'a mut dyn FnMut(&mut BinlogReader, Entry) -> Result<()>;

/// Decodes a statement, which is in its client's character set.
fn statement_text<'a>(bytes: &'a [u8], variables: &StatusVars) -> Cow<'a, str> {
    let variable = variables.get_status_var(StatusVarKey::Charset);
    match variable.as_ref().and_then(|variable| variable.get_value().ok()) {
        // Applications also send UTF-8 through connections that claim to be Latin-1.
        Some(StatusVarVal::Charset { charset_client, .. })
            if LATIN1_COLLATIONS.contains(&charset_client) && str::from_utf8(bytes).is_err() =>
        {
            bytes.iter().map(|byte| value::decode_latin1(*byte)).collect()
        }
        _ => String::from_utf8_lossy(bytes),
    }
}

impl BinlogReader {
    /// Checks the server's settings.
    pub(super) fn open(mut connection: Connection, server_id: u32) -> Result<Self> {
        gaps::check_settings(&mut connection)?;
        Ok(Self {
            stream: None,
            lowercases_names: connection.query_value("SELECT @@lower_case_table_names")?.as_deref()
                == Some("1"),
            server_info: ServerInfo::query(&mut connection)?,
            connection,
            server_id,
            position: BinlogPosition::default(),
            file_identity: None,
            has_format_description: false,
            gtids: None,
            seek_end: None,
            transaction: Transaction::default(),
            seconds: 0,
            formatted_time: None,
        })
    }

    /// Returns a name as the binlog has it.
    pub(super) fn logged_name(&self, name: &str) -> String {
        if self.lowercases_names { name.to_lowercase() } else { name.to_owned() }
    }

    /// Continues at a stored position. Returns false if there is none.
    pub(super) fn resume(&mut self, stored: Option<&LogPosition>) -> Result<bool> {
        match self.server_info.find_start(&mut self.connection, stored)? {
            Start::Snapshot => return Ok(false),
            Start::Position(position, gtids) => {
                self.position = position;
                self.gtids = gtids;
                self.file_identity = stored.and_then(|stored| stored.file.clone());
            }
            Start::After(gtids) => {
                let end = self.end()?;
                self.seek(gtids, end);
            }
        }

        Ok(true)
    }

    /// Starts after these transactions, which all precede `end`.
    pub(super) fn seek(&mut self, gtids: GtidSet, end: BinlogPosition) {
        self.gtids = Some(gtids);
        self.seek_end = Some(end);
    }

    pub(super) fn is_seeking(&self) -> bool {
        self.seek_end.is_some()
    }

    /// Closes the stream. The next read opens another at the position.
    pub(super) fn disconnect(&mut self) {
        self.stream = None;
        self.has_format_description = false;
    }

    pub(super) fn end(&mut self) -> Result<BinlogPosition> {
        current_position(&mut self.connection)
    }

    /// Whether more events of the current transaction follow.
    pub(super) fn is_in_transaction(&self) -> bool {
        self.transaction.is_open || !self.transaction.payload.is_finished()
    }

    /// Whether a later run could start at the position.
    pub(super) fn is_resumable(&self) -> bool {
        !self.is_in_transaction() && self.position.is_resumable() && self.has_format_description
    }

    pub(super) fn log_position(&self) -> LogPosition {
        LogPosition {
            at: Some(self.position.to_text()),
            // While seeking, `at` is no place to resume from. A release that does not know GTIDs would use it anyway,
            // so it gets a file identity that matches no file.
            file: if self.is_seeking() { Some("by GTID".into()) } else { self.file_identity.clone() },
            server: if self.is_seeking() { None } else { Some(self.server_info.identity.clone()) },
            transactions: self.gtids.as_ref().map(GtidSet::to_string),
            ..LogPosition::default()
        }
    }

    /// Handles the next event. Returns its size, which is 0 for a heartbeat; `None` if none arrives in time.
    pub(super) fn next(&mut self, timeout: Duration, handle: Handler) -> Result<Option<usize>> {
        let mut stream = if let Some(stream) = self.stream.take() {
            stream
        } else {
            let gtids = if self.is_seeking() { self.gtids.as_ref() } else { None };
            Box::new(resume::open_binlog(&self.connection, self.server_id, &self.position, gtids)?)
        };
        let next = self.connection.wait(async { tokio::time::timeout(timeout, stream.next()).await })?;
        self.stream = Some(stream);

        let Ok(next) = next else { return Ok(None) };
        let event =
            next.ok_or_else(|| Error::unavailable("the server ended the log").with_code("network"))??;
        self.handle_event(&event, handle)?;
        Ok(Some(if event.header().event_type_raw() == HEARTBEAT_EVENT { 0 } else { event.data().len() }))
    }

    fn handle_event(&mut self, event: &Event, handle: Handler) -> Result<()> {
        let header = event.header();
        self.seconds = header.timestamp();
        self.transaction.payload.consume(header).map_err(unreadable_event_error)?;
        if let Some(MariadbGtidEvent { domain, sequence, is_standalone, is_uncommitted_alter }) =
            MariadbGtidEvent::parse(event)
        {
            let server = header.server_id();
            self.begin(
                Some((Gtid::Mariadb(domain, server, sequence), format!("{domain}-{server}-{sequence}"))),
                handle,
            )?;
            self.transaction.is_explicit = !is_standalone;
            self.transaction.is_uncommitted_alter = is_uncommitted_alter;
            return Ok(());
        }

        if let Some(decompressed) = compression::decompress_event(event).map_err(unreadable_event_error)? {
            return self.handle_event(&decompressed, handle);
        }

        match event.read_data().map_err(unreadable_event_error)? {
            Some(EventData::RotateEvent(rotate)) => {
                // The first one precedes the format description, so its checksum is parsed as part of the name.
                if self.has_format_description {
                    self.position.file = rotate.name().into_owned();
                    self.file_identity = None;
                } else if self.is_seeking() {
                    self.position.file = resume::find_file(&mut self.connection, rotate.name_raw())?;
                }
                self.position.offset = rotate.position();
                return Ok(());
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                return self.start_file(format!("{}@{}", header.server_id(), header.timestamp()), handle);
            }
            // At the start of a file, all earlier ones are read. This completes the GTIDs of an older state.
            Some(EventData::PreviousGtidsEvent(previous))
                if u64::from(header.log_pos()) > self.position.offset =>
            {
                self.gtids = self.gtids.take().or_else(|| self.server_info.parse_gtids(Some("")));
                if let Some(gtids) = &mut self.gtids {
                    gtids.insert_previous(&previous);
                }
            }
            Some(EventData::GtidEvent(gtid)) => {
                let text = format!("{}:{}", data_encoding::HEXLOWER.encode(&gtid.sid()), gtid.gno());
                self.begin(Some((Gtid::from(&gtid), text)), handle)?;
            }
            Some(EventData::AnonymousGtidEvent(_)) => {
                self.gtids = None;
                self.begin(None, handle)?;
            }
            Some(EventData::QueryEvent(query)) => {
                self.handle_statement(
                    &statement_text(query.query_raw(), query.status_vars()),
                    &query.schema(),
                    handle,
                )?;
            }
            // LOAD DATA in statement-based logging.
            Some(EventData::ExecuteLoadQueryEvent(query)) => {
                self.handle_statement(
                    &statement_text(query.query_raw(), query.status_vars()),
                    &query.schema(),
                    handle,
                )?;
            }
            Some(EventData::IncidentEvent(_)) => {
                handle(self, Entry::Incident)?;
                self.transaction.is_open &= self.transaction.is_explicit;
            }
            Some(EventData::XidEvent(_)) => self.transaction.is_open = false,
            Some(EventData::XaPrepareLogEvent(event)) => {
                let is_one_phase = event.first() == Some(&1);
                if !is_one_phase {
                    handle(self, Entry::XaPrepare)?;
                }
                self.transaction.is_open = false;
            }
            Some(EventData::TransactionPayloadEvent(payload)) => {
                self.transaction.payload = PayloadTracker::new(&payload);
            }
            Some(EventData::TableMapEvent(map)) => handle(self, Entry::TableMap(event, &map))?,
            Some(EventData::RowsEvent(rows)) => handle(self, Entry::Rows(&rows))?,
            _ => {}
        }

        if header.log_pos() > 0 {
            self.position.advance_to(header.log_pos());
        }

        if !self.is_in_transaction() {
            let ended = std::mem::take(&mut self.transaction);
            if let Some((gtid, _)) = ended.gtid
                && let Some(gtids) = &mut self.gtids
            {
                gtids.insert(gtid);
            }
            self.seek_end.take_if(|end| self.position.has_reached(end));
        }
        Ok(())
    }

    fn begin(&mut self, gtid: Option<(Gtid, String)>, handle: Handler) -> Result<()> {
        if self.transaction.is_open && self.transaction.is_explicit {
            handle(self, Entry::Rollback(None))?;
        }
        self.transaction = Transaction { gtid, is_open: true, ..Transaction::default() };
        handle(self, Entry::Begin)
    }

    /// Handles the format description event that starts a file. Fails if the file is not that of the stored position.
    fn start_file(&mut self, identity: String, handle: Handler) -> Result<()> {
        // No transaction spans two files. Beginning an empty one rolls back what a crash has left open.
        self.begin(None, handle)?;
        self.transaction.is_open = false;
        self.has_format_description = true;
        if self.file_identity.as_ref().is_some_and(|stored| *stored != identity) {
            let file = &self.position.file;
            return Err(binlog_purged_error(&format!("{file} has changed, or is from another server")));
        }
        self.file_identity = Some(identity);
        self.seek_end.take_if(|end| self.position.has_reached(end));
        handle(self, Entry::NewFile)
    }

    fn handle_statement(&mut self, text: &str, default_schema: &str, handle: Handler) -> Result<()> {
        let statement = LoggedStatement { text, default_schema, ignores_case: self.lowercases_names };
        match Statement::classify(text, statement.target("", "")) {
            _ if self.transaction.is_uncommitted_alter => {}
            Statement::Begin => {
                // Servers without GTID events start a transaction in this way.
                if !self.transaction.is_open {
                    self.begin(None, handle)?;
                }
                self.transaction.is_explicit = true;
            }
            Statement::Commit => self.transaction.is_open = false,
            Statement::Savepoint(name) => handle(self, Entry::Savepoint(name))?,
            Statement::RollbackTo(name) => handle(self, Entry::Rollback(Some(name)))?,
            Statement::Rollback => {
                handle(self, Entry::Rollback(None))?;
                self.transaction.is_open = false;
            }
            _ => handle(self, Entry::Statement(statement))?,
        }

        self.transaction.is_open &= self.transaction.is_explicit;
        Ok(())
    }

    /// Writes a change record of the current event; without rows, a truncate.
    pub(super) fn write_change(
        &mut self,
        [schema, table]: [&str; 2],
        partition: Option<&str>,
        layout: &Layout,
        rows: [Option<&BinlogRow>; 2],
        out: &mut Vec<u8>,
    ) -> Result<()> {
        layout.write_change(rows, out)?;
        self.transaction.change_count += 1;

        out.extend_from_slice(b",\"src\":{\"db\":");
        json::write_string(schema.as_bytes(), out);
        out.extend_from_slice(b",\"table\":");
        match partition {
            Some(partition) => json::write_string(format!("{table}#P#{partition}").as_bytes(), out),
            None => json::write_string(table.as_bytes(), out),
        }

        out.extend_from_slice(b",\"lsn\":\"");
        json::write_escaped(self.position.file.as_bytes(), out);
        let _ = write!(out, ":{}\",\"tx\":", self.position.offset);
        match &self.transaction.gtid {
            Some((_, text)) => json::write_string(text.as_bytes(), out),
            None => out.extend_from_slice(b"null"),
        }

        if self.formatted_time.as_ref().is_none_or(|(seconds, _)| *seconds != self.seconds) {
            self.formatted_time = Some((self.seconds, time::rfc3339(i64::from(self.seconds) * 1_000_000)));
        }

        let time = self.formatted_time.as_ref().map_or("", |(_, text)| text);
        let last_field = records::partition_field(partition.is_some());
        let _ = writeln!(out, ",\"seq\":{},\"ts\":\"{time}\"{last_field}}}}}", self.transaction.change_count);
        Ok(())
    }
}
