//! The changes of a table, by logical decoding.
//!
//! A slot is asked what it holds (`pg_logical_slot_peek_binary_changes`), and
//! told how far that is safe (`pg_replication_slot_advance`): an ordinary
//! connection is enough. The rows that are there already come first. The
//! snapshot says which transactions it saw; these are passed over in the slot,
//! so that each change is in the rows or behind them, never both.

use std::collections::{HashMap, HashSet};
use std::pin::Pin;
use std::time::Instant;

use futures_util::StreamExt;
use streaming_records::LogPosition;
use tokio_postgres::RowStream;

use super::connection::{Connection, literal};
use super::pgoutput::{self, Message, Old, Relation, Saw, Tuple};
use super::publication::{self, Part};
use super::shape::Shape;
use super::slot::{Slot, lost};
use super::table::{self, Column, Table};
use super::value::Types;
use crate::changes::{self, Follow, Gap, Got, Log};
use crate::reader::Source;
use crate::url::Server;
use crate::{Batch, Error, Result, Wanted, Warning, json, time};

/// From here on a batch ends with the next transaction.
const BATCH_BYTES: usize = 8 << 20;
/// And from here on in the middle of one.
const PART_BYTES: usize = 64 << 20;

pub(crate) struct Changes {
    server: Server,
    password: Option<String>,
    connection: Option<Connection>,
    follow: Follow,
    wanted: Wanted,
    table: Table,
    /// Columns that the log does not have.
    hidden: Vec<String>,
    warnings: Vec<Warning>,
    /// Partitions that left the table, and how far the log is to be read before that is told.
    gone: Vec<(String, String)>,
    gone_until: u64,
    watched_at: Instant,
    /// Its partitions, and whether they have rows themselves.
    parts: HashMap<u32, bool>,
    /// What is in the log and is neither.
    others: HashSet<u32>,
    columns: Vec<String>,
    /// The columns as they are now; the log may speak of earlier ones.
    catalog: Vec<Column>,
    types: Types,
    relations: HashMap<u32, Shape>,
    phase: Phase,
    place: LogPosition,
    /// What the snapshot saw, and until where that matters.
    saw: Option<(Saw, u64)>,
    /// How far changes were given.
    given: u64,
    /// How far they are safe, and how far the slot was told so.
    safe: u64,
    confirmed: u64,
    /// Where `until_now` ends.
    end: u64,
    idle_since: Instant,
    transaction: Transaction,
}

enum Phase {
    Begin,
    Rows(Box<table::Reader>),
    Ask,
    Answer(Pin<Box<RowStream>>),
}

/// The transaction that is being read.
#[derive(Debug, Default)]
struct Transaction {
    xid: u32,
    commit_lsn: String,
    at: String,
    changes: u64,
    /// The rows had it already.
    passed_over: bool,
    open: bool,
    /// Behind the last one that is complete.
    end: Option<u64>,
}

impl Changes {
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        wanted: Wanted,
        follow: Follow,
    ) -> Result<Self> {
        let connection = Connection::open(server, password, &wanted.patience)?;
        let level = connection.rows("SELECT current_setting('wal_level')", &[])?;
        if level.first().is_some_and(|row| row.get::<_, String>(0) != "logical") {
            return Err(Error::invalid(
                "the server's log settings do not allow it: wal_level is not logical",
            )
            .hint("ALTER SYSTEM SET wal_level = logical, then restart the server"));
        }
        let table = table::find_table(&connection, &wanted.table)?;
        let all = table::columns(&connection, table.oid)?;
        for name in &wanted.columns {
            if !all.iter().any(|column| column.name == *name) {
                return Err(Error::no_column(&wanted.table, name, all.iter().map(|c| c.name.as_str())));
            }
        }
        let parts = publication::parts(&connection, table.oid)?;
        let published = publication::judge(&connection, &follow.publication, &table, &all, &parts)?;
        let hidden = published.hidden;
        let mut gaps = published.gaps;
        if let Some(name) = wanted.columns.iter().find(|name| hidden.contains(name)) {
            return Err(Error::invalid(format!(
                "the log does not have {name}: it is generated or not published"
            ))
            .hint("leave it out of --columns"));
        }
        if wanted.columns.is_empty() && !hidden.is_empty() {
            let why =
                format!("left out of all rows, because the log does not have them: {}", hidden.join(", "));
            gaps.push(Gap::few(why, "use --mode snapshot for generated and unpublished columns"));
        }
        let warnings = follow.judge(gaps)?;
        let is_chosen = |column: &&Column| {
            !hidden.contains(&column.name)
                && (wanted.columns.is_empty() || wanted.columns.contains(&column.name))
        };
        let chosen = all.iter().filter(is_chosen);
        let columns = chosen.map(|column| format!("{} {}", column.name, column.sql_type)).collect();
        let types = connection.types()?;
        let place = follow.from.clone().unwrap_or_default();
        let mut this = Self {
            server: server.clone(),
            password: password.map(str::to_owned),
            connection: None,
            wanted,
            parts: leaves(&parts, table.oid),
            table,
            hidden,
            warnings,
            gone: Vec::new(),
            gone_until: 0,
            watched_at: Instant::now(),
            others: HashSet::new(),
            columns,
            catalog: all,
            types,
            relations: HashMap::new(),
            phase: Phase::Begin,
            saw: None,
            given: 0,
            safe: 0,
            confirmed: 0,
            end: 0,
            idle_since: Instant::now(),
            transaction: Transaction::default(),
            place,
            follow,
        };
        this.watch(&connection, &parts)?;
        this.resume(&connection)?;
        this.connection = Some(connection);
        Ok(this)
    }

    /// Holds the slot against the state.
    fn resume(&mut self, connection: &Connection) -> Result<()> {
        let name = &self.follow.slot;
        let slot = Slot::find(connection, name)?;
        let again = "drop the slot (SELECT pg_drop_replication_slot(…)) and remove the state to start over with all rows";
        match (&self.follow.from, slot) {
            (None, Some(_)) => {
                return Err(Error::invalid(format!("the slot {name} exists, but there is no state for it"))
                    .word("slot_exists")
                    .hint("use another slot, give its state file, or drop it"));
            }
            (None, None) => {}
            (Some(place), slot) => {
                let Some(at) = &place.at else { return Ok(()) };
                let at = pgoutput::lsn(at)
                    .ok_or_else(|| Error::invalid("the state has no position in the log"))?;
                let slot = slot.ok_or_else(|| Slot::gone(name))?;
                slot.judge(name)?;
                if slot.confirmed > at {
                    let why = format!(
                        "the slot {name} is at {}, ahead of the state: another reader has consumed the changes between",
                        pgoutput::lsn_text(slot.confirmed)
                    );
                    return Err(Error::invalid(why).word("wal_lost").hint(again));
                }
                self.confirmed = slot.confirmed;
                let saw = place.saw.as_deref().zip(place.saw_until.as_deref());
                self.saw = saw.and_then(|(saw, until)| Some((Saw::parse(saw)?, pgoutput::lsn(until)?)));
                self.phase = Phase::Ask;
                // What the log holds next is of the columns that were, until it says otherwise.
                self.columns.clone_from(&self.follow.columns);
                (self.given, self.safe) = (at, at);
                self.tell(connection)?;
            }
        }
        self.end = current(connection)?;
        if self.given > self.end {
            let why = format!(
                "the server's log ends at {}, before the state: the server was restored, or is another one",
                pgoutput::lsn_text(self.end)
            );
            return Err(Error::invalid(why).word("wal_lost").hint(again));
        }
        Ok(())
    }

    /// Holds the table and its partitions against those the state knows: of what left and what joined
    /// the log has no word.
    fn watch(&mut self, connection: &Connection, parts: &[Part]) -> Result<()> {
        self.watched_at = Instant::now();
        let known = &mut self.place.tables;
        let own = self.table.oid.to_string();
        if !known.is_empty() && !known.contains_key(&own) && !self.follow.accept_schema {
            let why = format!("{} is another table than the state's, of the same name", self.table.name);
            return Err(Error::invalid(why).word("schema_changed").hint(changes::ACCEPT));
        }
        let (is_new, begun) = (known.is_empty(), self.place.at.is_some());
        let leaves = parts.iter().filter(|part| part.is_leaf || part.oid == self.table.oid);
        let now: HashMap<_, _> = leaves.map(|part| (part.oid.to_string(), part)).collect();
        self.gone = known
            .iter()
            .filter(|(oid, _)| !now.contains_key(*oid))
            .map(|(a, b)| (a.clone(), b.clone()))
            .collect();
        for (oid, part) in now {
            if known.insert(oid, part.name.clone()).is_none() && part.joined && !is_new && begun {
                let why = format!(
                    "{} was attached to the table, and the rows it already had are not in the log",
                    part.name
                );
                self.warnings
                    .push(Warning::new(why, "remove the state and the slot to start over with all rows"));
            }
        }
        if !self.gone.is_empty() {
            self.gone_until = current(connection)?;
        }
        Ok(())
    }

    /// Partitions that left the table, once the log is read as far as they were in it.
    fn tell_gone(&mut self, until: u64, batch: &mut Batch) {
        if until < self.gone_until {
            return;
        }
        for (oid, name) in std::mem::take(&mut self.gone) {
            self.place.tables.remove(&oid);
            changes::emptied([&self.server.database, &name, &pgoutput::lsn_text(until)], batch);
            batch.warnings.push(changes::part_emptied(&self.table.name, &name));
        }
    }

    /// The slot first, then the rows: what happens between is in both, and told apart by the snapshot.
    fn begin(&mut self) -> Result<()> {
        let connection = self.connection.take().ok_or_else(broken)?;
        let name = &self.follow.slot;
        self.confirmed = if let Some(slot) = Slot::find(&connection, name)? {
            slot.judge(name)?;
            slot.confirmed
        } else {
            let asked = "SELECT lsn::text FROM pg_create_logical_replication_slot($1, 'pgoutput')";
            let rows = connection.rows(asked, &[name])?;
            rows.first().and_then(|row| pgoutput::lsn(row.get(0))).ok_or_else(broken)?
        };
        connection.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")?;
        let asked = "SELECT pg_current_snapshot()::text, pg_current_wal_insert_lsn()::text";
        let rows = connection.rows(asked, &[])?;
        let row = rows.first().ok_or_else(broken)?;
        let (saw, until): (String, String) = (row.get(0), row.get(1));
        self.saw = Saw::parse(&saw).zip(pgoutput::lsn(&until));
        let at = Some(pgoutput::lsn_text(self.confirmed));
        self.place =
            LogPosition { at, saw: Some(saw), saw_until: Some(until), ..std::mem::take(&mut self.place) };
        let mut wanted = Wanted { cursor: Vec::new(), after: None, overlap: None, ..self.wanted.clone() };
        if wanted.columns.is_empty() && !self.hidden.is_empty() {
            let names = self.catalog.iter().map(|column| column.name.clone());
            wanted.columns = names.filter(|name| !self.hidden.contains(name)).collect();
        }
        let reader = table::Reader::within(connection, wanted)?;
        self.phase = Phase::Rows(Box::new(reader));
        Ok(())
    }

    /// Rows that are there already, as changes that read them.
    fn rows(&mut self, mut reader: Box<table::Reader>, batch: &mut Batch) -> Result<Got> {
        let mut plain = Batch::default();
        let more = reader.next(&mut plain)?;
        let at = self.place.saw_until.as_deref().unwrap_or_default();
        changes::of_rows(&plain, [&self.server.database, &self.wanted.table, at], batch);
        if more {
            self.phase = Phase::Rows(reader);
        } else {
            let connection = reader.into_connection();
            connection.execute("COMMIT")?;
            self.connection = Some(connection);
            self.phase = Phase::Ask;
            batch.log = Some(self.place.clone());
        }
        Ok(Got::More)
    }

    /// Asks the slot for what it holds.
    fn ask(&mut self, batch: &mut Batch) -> Result<Got> {
        let connection = self.connection.take().ok_or_else(broken)?;
        let told = self.tell(&connection);
        let connection = self.connection.insert(connection);
        told?;
        let slot = Slot::find(connection, &self.follow.slot)?;
        let slot = slot.ok_or_else(|| Slot::gone(&self.follow.slot))?;
        slot.judge(&self.follow.slot)?;
        if self.watched_at.elapsed() >= self.follow.heartbeat {
            self.look_again()?;
        }
        let connection = self.connection.as_ref().ok_or_else(broken)?;
        let now = current(connection)?;
        let asked = format!(
            "SELECT xid::text, data FROM pg_logical_slot_peek_binary_changes({}, NULL, {}, 'proto_version', '1', 'publication_names', {})",
            literal(&self.follow.slot),
            self.wanted.batch_rows,
            literal(&format!("\"{}\"", self.follow.publication.replace('"', "\"\""))),
        );
        let none: [&str; 0] = [];
        let answer = connection.wait(connection.client.query_raw(&asked, none))??;
        self.transaction = Transaction::default();
        let got = self.answer(Box::pin(answer), batch)?;
        if got != Got::Idle {
            return Ok(got);
        }
        // Everything up to `now` was decoded, and nothing of it is ours.
        let due = self.idle_since.elapsed() >= self.follow.heartbeat;
        let ended = self.follow.until_now && now >= self.end;
        self.tell_gone(now, batch);
        if (due || ended) && now > self.confirmed || batch.rows > 0 {
            self.idle_since = Instant::now();
            batch.log = Some(self.at(now));
        }
        let over = self.follow.max_slot_bytes.is_some_and(|most| slot.held_bytes > most);
        Ok(match () {
            () if over => Got::OverLimit(slot.held_bytes),
            () if ended => Got::End,
            () => Got::Idle,
        })
    }

    /// Whether the publication and the partitions are what they were.
    fn look_again(&mut self) -> Result<()> {
        let connection = self.connection.take().ok_or_else(broken)?;
        let parts = publication::parts(&connection, self.table.oid)?;
        let columns = table::columns(&connection, self.table.oid)?;
        publication::judge(&connection, &self.follow.publication, &self.table, &columns, &parts)?;
        self.watch(&connection, &parts)?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Where to go on once everything up to `lsn` is safe.
    fn at(&mut self, lsn: u64) -> LogPosition {
        if self.saw.as_ref().is_some_and(|(_, until)| lsn > *until) {
            self.saw = None;
            (self.place.saw, self.place.saw_until) = (None, None);
        }
        self.place.at = Some(pgoutput::lsn_text(lsn));
        self.place.clone()
    }

    fn answer(&mut self, mut answer: Pin<Box<RowStream>>, batch: &mut Batch) -> Result<Got> {
        loop {
            let connection = self.connection.as_ref().ok_or_else(broken)?;
            let Some(row) = connection.wait(answer.next())? else {
                self.phase = Phase::Ask;
                break;
            };
            let row = row.map_err(|error| lost(error, &self.follow.slot))?;
            self.message(row.get(1), batch)?;
            let size = batch.lines.len();
            if size >= PART_BYTES || size >= BATCH_BYTES && !self.transaction.open {
                self.phase = Phase::Answer(answer);
                break;
            }
        }
        if self.transaction.open {
            return Ok(Got::More);
        }
        Ok(match self.transaction.end.take() {
            Some(end) => {
                self.idle_since = Instant::now();
                self.tell_gone(end, batch);
                batch.log = Some(self.at(end));
                let ended = self.follow.until_now && end >= self.end && matches!(self.phase, Phase::Ask);
                if ended { Got::End } else { Got::More }
            }
            None => Got::Idle,
        })
    }

    fn message(&mut self, bytes: &[u8], batch: &mut Batch) -> Result<()> {
        match pgoutput::parse(bytes)? {
            Message::Begin { commit_lsn, at_us, xid } => {
                let seen = |(saw, until): &(Saw, u64)| commit_lsn <= *until && saw.sees(xid);
                // A slot gives again what it was not told is safe.
                let again = commit_lsn < self.given;
                self.transaction = Transaction {
                    xid,
                    commit_lsn: pgoutput::lsn_text(commit_lsn),
                    at: time::rfc3339(at_us.saturating_add(time::YEAR_2000_US)),
                    passed_over: again || self.saw.as_ref().is_some_and(seen),
                    open: true,
                    ..Transaction::default()
                };
            }
            Message::Commit { end_lsn } => {
                self.transaction.open = false;
                self.given = self.given.max(end_lsn);
                self.transaction.end = Some(self.given);
            }
            Message::Relation(relation) => {
                self.look_for(relation.oid)?;
                if self.has(relation.oid) {
                    self.learn(relation)?;
                }
            }
            Message::Insert(oid, new) => self.change(oid, b'c', None, Some(&new), batch)?,
            Message::Update(oid, old, new) => self.change(oid, b'u', old.as_ref(), Some(&new), batch)?,
            Message::Delete(oid, old) => self.change(oid, b'd', Some(&old), None, batch)?,
            Message::Truncate(oids) => self.truncate(&oids, batch),
            Message::Other => {}
        }
        Ok(())
    }

    /// Whether a relation is the table or one of its partitions.
    fn has(&self, oid: u32) -> bool {
        oid == self.table.oid || self.parts.contains_key(&oid)
    }

    /// Partitions may have been made since they were asked for.
    fn look_for(&mut self, oid: u32) -> Result<()> {
        if !self.has(oid) && !self.parts.is_empty() && self.others.insert(oid) {
            // Our own connection is busy with the answer.
            let other = Connection::open(&self.server, self.password.as_deref(), &self.wanted.patience)?;
            self.parts.extend(leaves(&publication::parts(&other, self.table.oid)?, self.table.oid));
        }
        Ok(())
    }

    /// A table as it is from here on.
    fn learn(&mut self, relation: Relation) -> Result<()> {
        if self.relations.get(&relation.oid).is_some_and(|shape| shape.relation == relation) {
            return Ok(());
        }
        self.describe(&relation)?;
        self.follow.accepts(&self.columns, false)?;
        self.follow.columns.clone_from(&self.columns);
        let wanted = |name: &String| self.wanted.columns.is_empty() || self.wanted.columns.contains(name);
        let columns = relation.columns.iter().map(|column| {
            wanted(&column.name).then(|| {
                let mut head = Vec::new();
                json::text(column.name.as_bytes(), &mut head);
                head.push(b':');
                (head, self.types.kind(column.oid))
            })
        });
        let columns = columns.collect();
        self.relations.insert(relation.oid, Shape { relation, columns });
        Ok(())
    }

    /// The table's columns in words. The log names types by number; where the
    /// catalog's are others by now, the server is asked for the words.
    fn describe(&mut self, relation: &Relation) -> Result<()> {
        let mut busy = None;
        self.columns.clear();
        for part in &relation.columns {
            if !self.wanted.columns.is_empty() && !self.wanted.columns.contains(&part.name) {
                continue;
            }
            let same = |c: &&Column| c.name == part.name && c.oid == part.oid && c.modifier == part.modifier;
            let words = if let Some(column) = self.catalog.iter().find(same) {
                column.sql_type.clone()
            } else {
                // Our own connection is busy with the answer.
                let other = match busy.take() {
                    Some(other) => other,
                    None => Connection::open(&self.server, self.password.as_deref(), &self.wanted.patience)?,
                };
                self.types = other.types()?;
                let rows = other.rows("SELECT format_type($1, $2)", &[&part.oid, &part.modifier])?;
                busy = Some(other);
                rows.first().map(|row| row.get(0)).unwrap_or_default()
            };
            self.columns.push(format!("{} {words}", part.name));
        }
        Ok(())
    }

    fn change(
        &mut self,
        oid: u32,
        op: u8,
        old: Option<&Old>,
        new: Option<&Tuple>,
        batch: &mut Batch,
    ) -> Result<()> {
        if self.transaction.passed_over || !self.has(oid) {
            return Ok(());
        }
        let shape = self.relations.get(&oid).ok_or_else(|| Error::invalid("a change of an unknown table"))?;
        let out = &mut batch.lines;
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"");
        out.push(op);
        out.extend_from_slice(b"\",\"before\":");
        match old {
            None => out.extend_from_slice(b"null"),
            Some(Old::Key(tuple)) => shape.write(tuple, true, None, out),
            Some(Old::Whole(tuple)) => shape.write(tuple, false, None, out),
        }
        out.extend_from_slice(b",\"after\":");
        let whole = if let Some(Old::Whole(tuple)) = old { Some(tuple) } else { None };
        match new {
            None => out.extend_from_slice(b"null"),
            Some(tuple) => shape.write(tuple, false, whole, out),
        }
        let unsent =
            new.map(|tuple| shape.unchanged(tuple, whole, &self.place.unsent, out)).unwrap_or_default();
        if !unsent.is_empty() {
            let why = format!(
                "updates omit unchanged long values: {} are then missing in `after`, not null",
                unsent.join(", ")
            );
            batch.warnings.push(Warning::new(
                why,
                format!("ALTER TABLE {} REPLICA IDENTITY FULL has them sent", self.table.name),
            ));
            self.place.unsent.extend(unsent);
        }
        self.end_change(None, batch);
        Ok(())
    }

    /// All rows are gone, or those of some partitions: these are told by their own names.
    fn truncate(&mut self, oids: &[u32], batch: &mut Batch) {
        if self.transaction.passed_over {
            return;
        }
        let name = |oid: &u32| {
            let Relation { schema, name, .. } = &self.relations.get(oid)?.relation;
            Some(Some(format!("{schema}.{name}")))
        };
        let names: Vec<_> = if is_all(oids, self.table.oid, &self.parts) {
            vec![None]
        } else {
            oids.iter().filter_map(name).collect()
        };
        for partition in names {
            let head = b"{\"record\":\"row_change\",\"op\":\"t\",\"before\":null,\"after\":null";
            batch.lines.extend_from_slice(head);
            self.end_change(partition.as_deref(), batch);
            if let Some(name) = partition {
                batch.warnings.push(changes::part_emptied(&self.table.name, &name));
            }
        }
    }

    /// Where a change comes from.
    fn end_change(&mut self, partition: Option<&str>, batch: &mut Batch) {
        let Transaction { xid, commit_lsn, at, changes, .. } = &mut self.transaction;
        *changes += 1;
        let tail = format!(
            ",\"src\":{{\"db\":{},\"table\":{},\"lsn\":\"{commit_lsn}\",\"tx\":{xid},\"seq\":{changes},\"ts\":\"{at}\"}}}}\n",
            json::quoted(&self.server.database),
            json::quoted(partition.unwrap_or(&self.wanted.table)),
        );
        batch.lines.extend_from_slice(tail.as_bytes());
        batch.rows += 1;
    }

    /// Tells the slot what is safe.
    fn tell(&mut self, connection: &Connection) -> Result<()> {
        let at = self.safe;
        if at <= self.confirmed {
            return Ok(());
        }
        let asked = format!(
            "SELECT pg_replication_slot_advance({}, {}::pg_lsn)",
            literal(&self.follow.slot),
            literal(&pgoutput::lsn_text(at))
        );
        let done = connection.wait(connection.client.batch_execute(&asked))?;
        done.map_err(|error| lost(error, &self.follow.slot))?;
        self.confirmed = at;
        Ok(())
    }
}

impl Log for Changes {
    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn next(&mut self, batch: &mut Batch) -> Result<Got> {
        batch.warnings.append(&mut self.warnings);
        match std::mem::replace(&mut self.phase, Phase::Ask) {
            Phase::Begin => {
                self.begin()?;
                Ok(Got::More)
            }
            Phase::Rows(reader) => self.rows(reader, batch),
            Phase::Ask => self.ask(batch),
            Phase::Answer(answer) => self.answer(answer, batch),
        }
    }

    /// While an answer is being read the slot is in use: it is told before it is asked again.
    fn confirm(&mut self, place: &LogPosition) -> Result<()> {
        let at = place.at.as_deref().and_then(pgoutput::lsn);
        self.safe = self.safe.max(at.unwrap_or_default());
        if !matches!(self.phase, Phase::Ask) {
            return Ok(());
        }
        let Some(connection) = self.connection.take() else { return Ok(()) };
        let told = self.tell(&connection);
        self.connection = Some(connection);
        told
    }
}

/// The partitions of a table, and whether they have rows themselves.
fn leaves(parts: &[Part], table: u32) -> HashMap<u32, bool> {
    if parts.len() < 2 && parts.iter().all(|part| part.is_leaf) {
        return HashMap::new();
    }
    parts
        .iter()
        .filter(|part| part.oid != table || !part.is_leaf)
        .map(|part| (part.oid, part.is_leaf))
        .collect()
}

/// Whether a table has no rows any more once these are truncated.
fn is_all(truncated: &[u32], table: u32, parts: &HashMap<u32, bool>) -> bool {
    let mut leaves = parts.iter().filter(|(_, is_leaf)| **is_leaf).map(|(part, _)| part).peekable();
    truncated.contains(&table) || leaves.peek().is_some() && leaves.all(|leaf| truncated.contains(leaf))
}

/// How far the log is written.
fn current(connection: &Connection) -> Result<u64> {
    let rows = connection.rows("SELECT pg_current_wal_flush_lsn()::text", &[])?;
    rows.first().and_then(|row| pgoutput::lsn(row.get(0))).ok_or_else(broken)
}

fn broken() -> Error {
    Error::unavailable("unexpected answer from the server")
}

impl std::fmt::Debug for Changes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Changes").field("place", &self.place).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_truncated_once_all_its_partitions_are() {
        let parts = HashMap::from([(1, false), (2, true), (3, false), (4, true)]);
        for (truncated, all) in [(&[2][..], false), (&[4, 2], true), (&[1], true), (&[9], false)] {
            assert_eq!(is_all(truncated, 1, &parts), all, "{truncated:?}");
        }
        assert!(is_all(&[9, 1], 1, &HashMap::new()));
        assert!(!is_all(&[9], 1, &HashMap::new()));
    }
}
