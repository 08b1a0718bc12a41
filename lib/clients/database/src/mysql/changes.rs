//! The changes of a table, by the binary log.
//!
//! The rows that are there already come first; the server says which place in
//! the log they are of. From there on the log is read as a replica reads it.

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use mysql_async::binlog::events::{Event, EventData, OptionalMetadataField, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::consts::ColumnType;
use mysql_async::prelude::Queryable;
use mysql_async::{BinlogStream, BinlogStreamRequest};
use streaming_records::LogPosition;

use super::connection::{Connection, purged, quoted};
use super::gaps::{self, Nature};
use super::place::{At, current};
use super::statement::{Ours, Statement};
use super::transaction::{Mark, Transaction};
use super::value::{self, Charset, Column, Kind};
use super::{packed, table};
use crate::changes::{self, Follow, Got, Log};
use crate::reader::Source;
use crate::url::Server;
use crate::{Batch, Error, Result, Wanted, Warning, json, time};

/// From here on a batch ends with the next transaction.
const BATCH_BYTES: usize = 8 << 20;
/// And from here on in the middle of one.
const PART_BYTES: usize = 64 << 20;
/// How long the log is waited for at once.
const WAIT: Duration = Duration::from_millis(200);
/// How often the server says that there is nothing.
const HEARTBEAT_NS: u64 = 100_000_000;
/// We know what `MariaDB`'s own events are.
const CAPABILITY: u32 = 4;

pub(crate) struct Changes {
    server: Server,
    connection: Connection,
    follow: Follow,
    wanted: Wanted,
    schema: String,
    table: String,
    /// Whether the server makes the names of tables lower case.
    folds: bool,
    columns: Vec<String>,
    /// The table's columns.
    shape: Vec<Part>,
    /// The number the log gives the table as `shape` has it.
    known: Option<u64>,
    phase: Phase,
    /// Whether the log has said how its events end.
    sums_known: bool,
    at: At,
    /// Where `until_now` ends.
    end: At,
    told_at: Instant,
    told: (At, Option<String>),
    /// What tells the log's file from another of its name.
    file: Option<String>,
    nature: Nature,
    warnings: Vec<Warning>,
    transaction: Transaction,
}

/// A column, with what stands before its values if it is wanted.
type Part = (Column, Option<Vec<u8>>);

enum Phase {
    Begin,
    Rows(Box<table::Reader>),
    Open,
    Log(Box<BinlogStream>),
}

impl Changes {
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        wanted: Wanted,
        follow: Follow,
    ) -> Result<Self> {
        let mut connection = Connection::open(server, password, &wanted.patience)?;
        let (mut schema, mut table) = table::place(server, &wanted.table);
        // Such a server finds `Orders`, too, but its log says `orders`.
        let folds = connection.value("SELECT @@lower_case_table_names")?.as_deref() == Some("1");
        if folds {
            (schema, table) = (schema.to_lowercase(), table.to_lowercase());
        }
        // Whether there is such a table at all.
        table::columns(&mut connection, &schema, &table)?;
        let nature = Nature::of(&mut connection, &schema, &table)?;
        check_settings(&mut connection)?;
        let warnings = follow.judge(gaps::of(&mut connection, &schema, &table)?)?;
        let end = current(&mut connection)?;
        let from = follow.from.as_ref().and_then(|place| place.at.as_deref());
        let at = from
            .map(|at| At::parse(at).ok_or_else(|| Error::invalid("the state has no position in the log")));
        let at = at.transpose()?;
        if let Some(at) = &at {
            let files = connection.rows("SHOW BINARY LOGS")?;
            if !files.iter().any(|row| row.first().cloned().flatten().as_ref() == Some(&at.file)) {
                return Err(purged(&format!("the server no longer has {}", at.file)));
            }
        }
        let mut this = Self {
            server: server.clone(),
            connection,
            columns: Vec::new(),
            shape: Vec::new(),
            known: None,
            sums_known: false,
            phase: if at.is_some() { Phase::Open } else { Phase::Begin },
            told: (at.clone().unwrap_or_default(), follow.from.as_ref().and_then(|place| place.file.clone())),
            file: None,
            nature,
            warnings,
            at: at.unwrap_or_default(),
            end,
            told_at: Instant::now(),
            transaction: Transaction::default(),
            wanted,
            follow,
            schema,
            table,
            folds,
        };
        this.learn()?;
        if from_state(&this.follow) {
            this.columns.clone_from(&this.follow.columns);
        }
        Ok(this)
    }

    /// The table's columns as the catalog has them.
    fn learn(&mut self) -> Result<()> {
        let all = table::columns(&mut self.connection, &self.schema, &self.table)?;
        let chosen = |column: &Column| {
            self.wanted.columns.is_empty()
                || self.wanted.columns.iter().any(|name| name.eq_ignore_ascii_case(&column.name))
        };
        for name in &self.wanted.columns {
            if !all.iter().any(|column| column.name.eq_ignore_ascii_case(name)) {
                return Err(Error::no_column(&self.table, name, all.iter().map(|c| c.name.as_str())));
            }
        }
        for column in all.iter().filter(|column| chosen(column)) {
            if matches!(column.kind, Kind::Other(_) | Kind::Text(Charset::Other)) {
                let why = format!(
                    "{} is {}, which the log stores in an unsupported form",
                    column.name, column.sql_type
                );
                return Err(
                    Error::invalid(why).hint("leave it out with --columns, or use --mode incremental")
                );
            }
        }
        self.columns = all
            .iter()
            .filter(|column| chosen(column))
            .map(|column| format!("{} {}", column.name, column.sql_type))
            .collect();
        let head = |column: &Column| {
            chosen(column).then(|| {
                let mut head = Vec::new();
                json::text(column.name.as_bytes(), &mut head);
                head.push(b':');
                head
            })
        };
        let shape = all.iter().map(|column| (column.clone(), head(column))).collect();
        self.shape = shape;
        Ok(())
    }

    /// A transaction whose place in the log is known.
    fn begin(&mut self) -> Result<()> {
        let mut connection = self.connection_for_rows()?;
        if !self.nature.is_transactional {
            // Its rows are of one moment while nobody may write them.
            let (schema, table) = (quoted(&self.schema), quoted(&self.table));
            connection.execute(&format!("LOCK TABLES {schema}.{table} READ"))?;
            self.at = current(&mut connection)?;
            return self.read(connection);
        }
        connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")?;
        let consistent = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";
        connection.execute(consistent)?;
        let status = connection.rows("SHOW STATUS LIKE 'binlog_snapshot_%'")?;
        let value = |name: &str| {
            let row =
                status.iter().find(|row| row[0].as_deref().is_some_and(|n| n.eq_ignore_ascii_case(name)));
            row.and_then(|row| row[1].clone()).filter(|value| !value.is_empty())
        };
        let position = value("binlog_snapshot_position").and_then(|text| text.parse().ok());
        if let Some((file, position)) = value("binlog_snapshot_file").zip(position) {
            self.at = At { file, position };
        } else {
            // MySQL knows no place of a snapshot: nobody may write for a moment.
            connection.execute("ROLLBACK")?;
            connection.execute("FLUSH TABLES WITH READ LOCK")?;
            connection.execute(consistent)?;
            self.at = current(&mut connection)?;
            connection.execute("UNLOCK TABLES")?;
        }
        self.read(connection)
    }

    fn read(&mut self, connection: Connection) -> Result<()> {
        let wanted = Wanted { cursor: Vec::new(), after: None, overlap: None, ..self.wanted.clone() };
        self.phase = Phase::Rows(Box::new(table::Reader::within(connection, &self.server, wanted)?));
        Ok(())
    }

    fn connection_for_rows(&mut self) -> Result<Connection> {
        let other = Connection::like(&self.connection)?;
        Ok(std::mem::replace(&mut self.connection, other))
    }

    /// Rows that are there already, as changes that read them.
    fn rows(&mut self, mut reader: Box<table::Reader>, batch: &mut Batch) -> Result<Got> {
        let mut plain = Batch::default();
        let more = reader.next(&mut plain)?;
        changes::of_rows(&plain, [&self.schema, &self.table, &self.at.text()], batch);
        if more {
            self.phase = Phase::Rows(reader);
        } else {
            self.phase = Phase::Open;
            self.tell(batch);
        }
        Ok(Got::More)
    }

    /// Where to go on once everything so far is safe.
    fn tell(&mut self, batch: &mut Batch) {
        self.told_at = Instant::now();
        self.told = (self.at.clone(), self.file.clone());
        let file = self.file.clone();
        batch.log = Some(LogPosition { at: Some(self.at.text()), file, ..LogPosition::default() });
    }

    fn request(&mut self) -> Result<BinlogStream> {
        self.known = None;
        self.sums_known = false;
        if !self.at.can_begin() {
            let why = format!("{} is beyond 4 GiB, where MySQL cannot start a reader", self.at.text());
            return Err(Error::invalid(why).hint("remove the state to start over with all rows"));
        }
        let mut conn = self.connection.another()?;
        let request = BinlogStreamRequest::new(self.follow.server_id)
            .with_filename(self.at.file.as_bytes())
            .with_pos(self.at.position);
        let settings = format!(
            "SET @master_heartbeat_period = {HEARTBEAT_NS}, @source_heartbeat_period = {HEARTBEAT_NS}, \
             @mariadb_slave_capability = {CAPABILITY}"
        );
        Ok(self.connection.wait(async move {
            conn.query_drop(settings).await?;
            conn.get_binlog_stream(request).await
        })??)
    }

    fn log(&mut self, mut stream: Box<BinlogStream>, batch: &mut Batch) -> Result<Got> {
        let mut got = Got::More;
        loop {
            let next = self.connection.wait(async { tokio::time::timeout(WAIT, stream.next()).await })?;
            match next {
                // What is rolled back at its end must not have been given: it is waited for.
                Err(_) if self.transaction.is_open() => self.connection.has_patience()?,
                Err(_) => got = Got::Idle,
                Ok(None) => return Err(Error::unavailable("the server ended the log").word("network")),
                Ok(Some(event)) => {
                    let event = event?;
                    let beat = event.header().event_type_raw() == HEARTBEAT;
                    self.event(&stream, &event, batch)?;
                    if beat && !self.transaction.is_open() {
                        got = Got::Idle;
                    }
                }
            }
            let size = batch.lines.len();
            let full = size >= PART_BYTES || size >= BATCH_BYTES && !self.transaction.is_open();
            let enough = batch.rows >= u64::from(self.wanted.batch_rows) && !self.transaction.is_open();
            let ended = self.follow.until_now && !self.transaction.is_open() && self.at.reached(&self.end);
            if full || enough || ended || got == Got::Idle {
                if ended {
                    got = Got::End;
                }
                break;
            }
        }
        self.phase = Phase::Log(stream);
        if self.transaction.is_open() {
            self.transaction.parted();
        }
        let is_told = self.told.0 == self.at && (self.told.1 == self.file || self.file.is_none());
        if !self.transaction.is_open() && !is_told && self.at.can_begin() {
            let due = self.told_at.elapsed() >= self.follow.heartbeat;
            if batch.rows > 0 || !batch.lines.is_empty() || due || got == Got::End {
                self.tell(batch);
            }
        }
        Ok(got)
    }

    fn event(&mut self, stream: &BinlogStream, event: &Event, batch: &mut Batch) -> Result<()> {
        let header = event.header();
        let strange =
            |error: std::io::Error| Error::invalid(format!("cannot read an event of the log: {error}"));
        self.transaction.payload.take(header).map_err(strange)?;
        // MariaDB's transactions begin with an event of its own.
        if header.event_type_raw() == MARIADB_GTID {
            let data = event.data();
            let number = data.first_chunk::<8>().map(|bytes| u64::from_le_bytes(*bytes)).unwrap_or_default();
            let domain =
                data.get(8..12).and_then(|b| b.try_into().ok()).map(u32::from_le_bytes).unwrap_or_default();
            let standalone = data.get(12).is_some_and(|flags| flags & 1 == 1);
            let gtid = Some(format!("{domain}-{}-{number}", header.server_id()));
            let (open, begun) = (!standalone, !standalone);
            return self.start(Transaction { gtid, open, begun, ..Transaction::default() }, batch);
        }
        if let Some(plain) = packed::unpacked(event).map_err(strange)? {
            return self.event(stream, &plain, batch);
        }
        match event.read_data().map_err(strange)? {
            Some(EventData::RotateEvent(rotate)) => {
                // The first one comes before it is known that events end with a
                // checksum, and takes it for a part of the name: it is the file asked for.
                let name = rotate.name();
                let file = if self.sums_known { name.into_owned() } else { self.at.file.clone() };
                self.at = At { file, position: rotate.position() };
                self.file = None;
                return Ok(());
            }
            Some(EventData::FormatDescriptionEvent(_)) => {
                self.sums_known = true;
                // A server that fell leaves its last transaction without an end.
                self.start(Transaction::default(), batch)?;
                return self.is_file(format!("{}@{}", header.server_id(), header.timestamp()));
            }
            Some(EventData::GtidEvent(gtid)) => {
                let sid = data_encoding::HEXLOWER.encode(&gtid.sid());
                let gtid = Some(format!("{sid}:{}", gtid.gno()));
                self.start(Transaction { gtid, open: true, ..Transaction::default() }, batch)?;
            }
            Some(EventData::AnonymousGtidEvent(_)) => {
                self.start(Transaction { open: true, ..Transaction::default() }, batch)?;
            }
            Some(EventData::QueryEvent(query)) => {
                self.statement(&query.query(), &query.schema(), header.timestamp(), batch)?;
                self.transaction.open &= self.transaction.begun;
            }
            // LOAD DATA, where the log has statements.
            Some(EventData::ExecuteLoadQueryEvent(query)) => {
                self.statement(&query.query(), &query.schema(), header.timestamp(), batch)?;
            }
            Some(EventData::XidEvent(_)) => self.transaction.open = false,
            Some(EventData::XaPrepareLogEvent(event)) => self.transaction.prepared(&event)?,
            Some(EventData::TransactionPayloadEvent(payload)) => {
                self.transaction.payload = packed::Payload::of(&payload);
            }
            Some(EventData::TableMapEvent(map)) => {
                let ours = map.database_name() == self.schema && map.table_name() == self.table;
                if !ours && self.known == Some(map.table_id()) {
                    self.known = None;
                }
                if ours && self.known != Some(map.table_id()) {
                    self.table_map(&map)?;
                }
            }
            Some(EventData::RowsEvent(rows)) => self.row_events(stream, &rows, header.timestamp(), batch)?,
            _ => {}
        }
        if header.log_pos() > 0 {
            self.at.pass(header.log_pos());
        }
        Ok(())
    }

    /// A transaction begins. One before it that has no end was never committed.
    fn start(&mut self, transaction: Transaction, batch: &mut Batch) -> Result<()> {
        if self.transaction.open && self.transaction.begun && self.nature.is_transactional {
            self.transaction.start.back(batch)?;
        }
        self.transaction = Transaction { start: Mark::here(batch, 0), ..transaction };
        Ok(())
    }

    /// The file that is read; one that was begun at another time than the state's is another.
    fn is_file(&mut self, file: String) -> Result<()> {
        if self.at == self.told.0 && self.told.1.as_ref().is_some_and(|known| *known != file) {
            return Err(purged(&format!("{} has changed, or is from another server", self.at.file)));
        }
        self.file = Some(file);
        Ok(())
    }

    fn statement(&mut self, text: &str, here: &str, seconds: u32, batch: &mut Batch) -> Result<()> {
        let text = if self.folds { text.to_lowercase() } else { text.to_owned() };
        let again = "remove the state to start over with all rows";
        match Statement::of(&text, Ours { schema: &self.schema, table: &self.table, here }) {
            Statement::Begin => (self.transaction.open, self.transaction.begun) = (true, true),
            Statement::End => self.transaction.open = false,
            Statement::Rollback => {
                if self.nature.is_transactional {
                    self.transaction.start.back(batch)?;
                }
                self.transaction.open = false;
            }
            Statement::Savepoint(name) => {
                let mark = Mark::here(batch, self.transaction.changes);
                self.transaction.savepoints.retain(|(known, _)| *known != name);
                self.transaction.savepoints.push((name, mark));
            }
            Statement::BackTo(name) => {
                let known = self.transaction.savepoints.iter().find(|(known, _)| *known == name);
                // One before the first change is not in the log.
                let mark = known.map_or(self.transaction.start, |(_, mark)| *mark);
                if self.nature.is_transactional {
                    mark.back(batch)?;
                }
            }
            Statement::Emptied => self.change(b't', None, [None, None], seconds, batch)?,
            Statement::PartsEmptied(names) => {
                for name in names {
                    self.change(b't', Some(&name), [None, None], seconds, batch)?;
                    batch.warnings.push(changes::part_emptied(&self.table, &name));
                }
            }
            Statement::Replaced if self.follow.accept_schema => {}
            Statement::Replaced => {
                let why = format!("{} got rows of another table: {}", self.table, short(&text));
                return Err(Error::invalid(why).word("schema_changed").hint(changes::ACCEPT));
            }
            Statement::Rows => {
                return Err(Error::invalid("the log has a statement instead of the changed rows")
                    .hint(format!("SET GLOBAL binlog_format = 'ROW', {again}")));
            }
            Statement::Other => {}
        }
        Ok(())
    }

    /// The catalog says what the table's columns are now; the log may speak of earlier ones.
    fn table_map(&mut self, map: &TableMapEvent) -> Result<()> {
        self.learn()?;
        let names = names(map);
        self.follow.accepts(&self.columns, names.is_none())?;
        let count = usize::try_from(map.columns_count()).unwrap_or_default();
        let types: Vec<_> = (0..count).map(|nth| map.get_column_type(nth).ok().flatten()).collect();
        self.shape = as_logged(&self.shape, names.as_deref(), &types).ok_or_else(|| {
            Error::invalid("the log has other columns than the table has now")
                .word("schema_changed")
                .hint("remove the state to start over with all rows")
        })?;
        self.follow.columns.clone_from(&self.columns);
        self.known = Some(map.table_id());
        Ok(())
    }

    fn row_events(
        &mut self,
        stream: &BinlogStream,
        rows: &RowsEventData,
        seconds: u32,
        batch: &mut Batch,
    ) -> Result<()> {
        if self.known != Some(rows.table_id()) {
            return Ok(());
        }
        let map =
            stream.get_tme(rows.table_id()).ok_or_else(|| Error::invalid("rows of an unknown table"))?;
        for row in rows.rows(map) {
            let (before, after) =
                row.map_err(|error| Error::invalid(format!("a row of the log: {error}")))?;
            let op = match (&before, &after) {
                (None, Some(_)) => b'c',
                (Some(_), None) => b'd',
                _ => b'u',
            };
            self.change(op, None, [before.as_ref(), after.as_ref()], seconds, batch)?;
        }
        Ok(())
    }

    fn change(
        &mut self,
        op: u8,
        part: Option<&str>,
        [before, after]: [Option<&BinlogRow>; 2],
        seconds: u32,
        batch: &mut Batch,
    ) -> Result<()> {
        let out = &mut batch.lines;
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"");
        out.push(op);
        out.extend_from_slice(b"\",\"before\":");
        write(&self.shape, before, out)?;
        out.extend_from_slice(b",\"after\":");
        write(&self.shape, after, out)?;
        self.transaction.changes += 1;
        let Transaction { gtid, changes, .. } = &self.transaction;
        let tail = format!(
            ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":{},\"tx\":{},\"seq\":{changes},\"ts\":\"{}\"}}}}\n",
            json::quoted(&self.schema),
            json::quoted(&part.map_or(self.table.clone(), |part| format!("{}#P#{part}", self.table))),
            json::quoted(&self.at.text()),
            gtid.as_deref().map_or("null".to_owned(), json::quoted),
            time::rfc3339(i64::from(seconds) * 1_000_000),
        );
        out.extend_from_slice(tail.as_bytes());
        batch.rows += 1;
        Ok(())
    }
}

const HEARTBEAT: u8 = 27;
const MARIADB_GTID: u8 = 162;

/// Whether the state has a place: its columns are those of the log, until the log says otherwise.
fn from_state(follow: &Follow) -> bool {
    follow.from.as_ref().is_some_and(|place| place.at.is_some())
}

/// The names the log gives a table's columns; none if it does not (`binlog_row_metadata`).
fn names(map: &TableMapEvent) -> Option<Vec<String>> {
    map.iter_optional_meta().find_map(|field| match field {
        Ok(OptionalMetadataField::ColumnName(names)) => {
            names.iter_names().map(|name| name.ok().map(|name| name.name().into_owned())).collect()
        }
        _ => None,
    })
}

/// The columns in the order of the log: by their names, or else as they stand; none if they cannot be
/// those it speaks of.
fn as_logged(shape: &[Part], names: Option<&[String]>, types: &[Option<ColumnType>]) -> Option<Vec<Part>> {
    let by_name = |name: &String| shape.iter().find(|(column, _)| column.name == *name).cloned();
    let found: Vec<_> = match names {
        Some(names) => names.iter().map(by_name).collect::<Option<_>>()?,
        None => shape.to_vec(),
    };
    let fit = |((column, _), of): (&Part, &Option<ColumnType>)| of.is_none_or(|of| column.kind.fits(of));
    (found.len() == types.len() && found.iter().zip(types).all(fit)).then_some(found)
}

fn write(shape: &[Part], row: Option<&BinlogRow>, out: &mut Vec<u8>) -> Result<()> {
    let Some(row) = row else {
        out.extend_from_slice(b"null");
        return Ok(());
    };
    if row.len() != shape.len() {
        return Err(
            Error::invalid("the log only has parts of rows").hint("SET GLOBAL binlog_row_image = 'FULL'")
        );
    }
    let mut between = b'{';
    for (nth, (column, head)) in shape.iter().enumerate() {
        let (Some(head), Some(value)) = (head, row.as_ref(nth)) else { continue };
        out.push(between);
        between = b',';
        out.extend_from_slice(head);
        value::write_logged(&column.kind, value, out)?;
    }
    if between == b'{' {
        out.push(b'{');
    }
    out.push(b'}');
    Ok(())
}

/// So much of a statement as fits into a message.
fn short(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}

/// What the log must be for rows to be in it.
fn check_settings(connection: &mut Connection) -> Result<()> {
    for (name, wanted) in [("log_bin", "1"), ("binlog_format", "ROW"), ("binlog_row_image", "FULL")] {
        let found = connection.value(&format!("SELECT @@GLOBAL.{name}"))?.unwrap_or_default();
        if !found.eq_ignore_ascii_case(wanted) {
            let want = if name == "log_bin" {
                "start the server with log_bin".to_owned()
            } else {
                format!("SET GLOBAL {name} = '{wanted}'")
            };
            return Err(Error::invalid(format!(
                "the server's log settings do not allow it: {name} is {found}"
            ))
            .hint(want));
        }
    }
    Ok(())
}

impl Log for Changes {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn next(&mut self, batch: &mut Batch) -> Result<Got> {
        batch.warnings.append(&mut self.warnings);
        match std::mem::replace(&mut self.phase, Phase::Open) {
            Phase::Begin => {
                self.begin()?;
                Ok(Got::More)
            }
            Phase::Rows(reader) => self.rows(reader, batch),
            Phase::Open => {
                let stream = Box::new(self.request()?);
                self.log(stream, batch)
            }
            Phase::Log(stream) => self.log(stream, batch),
        }
    }

    /// The server keeps its log by its own rules.
    fn confirm(&mut self, _place: &LogPosition) -> Result<()> {
        Ok(())
    }
}

impl std::fmt::Debug for Changes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("at", &self.at).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_that_changed_places_since_are_found_by_name_or_refused() {
        let part = |name: &str, kind| {
            let column = Column { name: name.to_owned(), sql_type: String::new(), kind, not_null: false };
            (column, Some(name.as_bytes().to_vec()))
        };
        let now = [part("id", Kind::Int { bits: 64, unsigned: false }), part("price", Kind::Decimal)];
        let (int, decimal) = (Some(ColumnType::MYSQL_TYPE_LONG), Some(ColumnType::MYSQL_TYPE_NEWDECIMAL));
        let logged = |names: Option<[&str; 2]>, types: &[_]| {
            let names = names.map(|names| names.map(str::to_owned));
            let found = as_logged(&now, names.as_ref().map(<[String; 2]>::as_slice), types)?;
            Some(found.into_iter().map(|(column, _)| column.name).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(logged(Some(["price", "id"]), &[decimal, int]).as_deref(), Some("price id"));
        assert_eq!(logged(None, &[int, decimal]).as_deref(), Some("id price"));
        assert_eq!(logged(None, &[decimal, int]), None);
        assert_eq!(logged(None, &[int]), None);
        assert_eq!(logged(Some(["id", "cost"]), &[int, decimal]), None, "nobody knows what it is called now");
    }
}
