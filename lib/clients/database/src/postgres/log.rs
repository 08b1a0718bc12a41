//! Reads the transactions of a replication slot: as a stream, or else by polling it.
//!
//! [`SlotReader`] gives the messages, and a [`TableDecoder`] for each table writes the records.

mod table_decoder;

use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use streaming_records::LogPosition;
use tokio_postgres::RowStream;

pub(super) use self::table_decoder::{RowChange, TableDecoder};
use super::connection::{Connection, SNAPSHOT};
use super::pgoutput::{self, Message, format_lsn, parse_lsn};
use super::replication::{self, Replication};
use super::slot::{self, RESTART_HINT, Slot, SlotNames, map_slot_error};
use super::timeline;
use crate::capture::Goal;
use crate::{Error, Result, Warning, time};

/// The time without a message after which the server is checked.
const MAX_SILENCE: Duration = Duration::from_secs(1);
/// The polling of the slot after a confirmation. It is skipped for a slot that retains less than the minimum.
const CONFIRMATION_POLLS: u32 = 10;
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(5);
const MIN_AWAITED_BYTES: u64 = 1 << 20;

pub(super) struct SlotReader {
    /// The connection for all queries but those that read the slot.
    pub(super) catalog: Rc<Connection>,
    pub(super) names: SlotNames,
    pub(super) timeline: Option<String>,
    server_started_at: Option<String>,
    /// The encoding in which values are requested.
    encoding: &'static str,
    /// The number of messages after which a query of the slot ends. Each query decodes again from the restart point.
    max_query_messages: u32,
    transport: Transport,
    /// Why the slot is polled, until the caller has taken it.
    pub(super) warning: Option<Warning>,
    /// The LSN up to which all transactions were read.
    pub(super) lsn: u64,
    last_transaction: Option<String>,
    pub(super) transaction: Transaction,
    /// The LSN up to which the caller has stored the changes.
    durable_lsn: u64,
    /// The end of the log that the current reads aim for; `None` if they only take what has arrived.
    end_lsn: Option<u64>,
}

enum Transport {
    /// Nothing has been read yet.
    Undecided,
    Stream(Replication),
    Polling(Box<Connection>, Option<Query>),
}

/// A running query of the slot.
struct Query {
    rows: Pin<Box<RowStream>>,
    message_count: u32,
}

/// The transaction that is being read.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    pub(super) is_open: bool,
    xid: u32,
    commit_lsn: u64,
    commit_time_us: i64,
    /// Whether the slot repeats it, since it is not confirmed yet.
    is_repeat: bool,
    /// The fields of `src` before and after the number of a change.
    source: [String; 2],
    /// The number of records written for it.
    pub(super) change_count: u64,
}

pub(super) enum Event {
    /// A message of `pgoutput` inside a transaction.
    Message(Bytes),
    Commit,
    /// The server has nothing to send at this moment, but the goal is not reached.
    Pause,
    /// The goal is reached, between two transactions.
    CaughtUp,
}

pub(super) fn lost(reason: impl Into<String>) -> Error {
    Error::invalid(reason).with_code("wal_lost").with_hint(RESTART_HINT)
}

pub(super) fn unexpected_response() -> Error {
    Error::unavailable("unexpected answer from the server")
}

impl SlotReader {
    /// Checks the server, and changes nothing.
    pub(super) fn open(catalog: Connection, names: SlotNames, max_query_messages: u32) -> Result<Self> {
        slot::check_server(&catalog)?;
        let rows = catalog.query_rows("SELECT extract(epoch FROM pg_postmaster_start_time())::text", &[])?;
        Ok(Self {
            names,
            timeline: timeline::current(&catalog)?,
            server_started_at: rows.first().map(|row| row.get(0)),
            encoding: slot::value_encoding(&catalog)?,
            catalog: Rc::new(catalog),
            max_query_messages,
            transport: Transport::Undecided,
            warning: None,
            lsn: 0,
            last_transaction: None,
            transaction: Transaction::default(),
            durable_lsn: 0,
            end_lsn: None,
        })
    }

    /// Creates the slot at the end of the log. An old one may have lost WAL, or predate the publication.
    pub(super) fn create_slot(&mut self) -> Result<()> {
        let name = &self.names.slot;
        Slot::take_over(&self.catalog, name)?;
        if let Some(slot) = Slot::find(&self.catalog, name)? {
            slot.remove(&self.catalog, name)?;
        }
        self.lsn = Slot::create(&self.catalog, name)?.ok_or_else(unexpected_response)?;
        Ok(())
    }

    /// Continues at a stored position. After a failover or a restore, it continues after the last transaction that
    /// was read, and fails if the server lacks that transaction.
    ///
    /// Returns whether the server may have lost transactions after the resulting [`Self::lsn`]. A snapshot that was
    /// taken after that LSN may then have rows which the server no longer has.
    pub(super) fn resume(&mut self, position: &LogPosition) -> Result<bool> {
        let name = &self.names.slot;
        let stored_lsn = position.at.as_deref().and_then(parse_lsn);
        self.lsn = stored_lsn.ok_or_else(|| Error::invalid("the state has no position in the log"))?;
        self.last_transaction.clone_from(&position.transactions);

        let differs = |stored: &Option<String>, current: &Option<String>| {
            stored.is_some() && current.is_some() && stored != current
        };
        let has_failed_over = differs(&position.server, &self.timeline);
        let has_restarted = differs(&position.server_started_at, &self.server_started_at);
        Slot::take_over(&self.catalog, name)?;
        if has_failed_over && Slot::find(&self.catalog, name)?.is_none() {
            return Err(Slot::lost_in_failover_error(name));
        }

        let confirmed_lsn = self.usable_slot()?.confirmed_lsn;
        if has_failed_over && position.saw_until.as_deref().and_then(parse_lsn) > Some(confirmed_lsn) {
            return Err(lost("after a failover, the new primary may lack rows of the first snapshot"));
        }

        // After a restart, a slot that is behind the state has two possible causes: the last confirmation was lost, or
        // the disk was restored. `resume_lsn` tells them apart by the last transaction. That is not possible with a
        // state of the first releases, which stores neither the server nor that transaction.
        let may_be_restored =
            position.server.is_some() && position.server_started_at != self.server_started_at;
        let is_in_doubt = has_failed_over || may_be_restored && confirmed_lsn < self.lsn;
        if is_in_doubt {
            self.lsn = timeline::resume_lsn(&self.catalog, &self.names, position, confirmed_lsn)?;
        }

        let flush_lsn = self.flush_lsn()?;
        if self.lsn > flush_lsn {
            return Err(lost(format!(
                "the server's log ends at {}, before the state: the server was restored, or is another one",
                format_lsn(flush_lsn)
            )));
        }

        // After a failover, the state must have the new timeline before the slot moves on it.
        if !has_failed_over {
            self.durable_lsn = self.lsn;
        }
        if position.server.is_none() {
            self.advance_slot()?;
        }
        Ok(is_in_doubt && (has_failed_over || has_restarted))
    }

    /// Returns the position after the last complete transaction.
    pub(super) fn position(&self) -> LogPosition {
        LogPosition {
            at: Some(format_lsn(self.lsn)),
            server: self.timeline.clone(),
            server_started_at: self.server_started_at.clone(),
            transactions: self.last_transaction.clone(),
            ..LogPosition::default()
        }
    }

    /// Starts the transaction of a snapshot on another connection. Returns the transactions that it sees.
    pub(super) fn begin_snapshot(&self, connection: &Connection) -> Result<LogPosition> {
        connection.begin(SNAPSHOT)?;
        timeline::check_unchanged(connection, self.timeline.as_deref())?;
        let rows = connection
            .query_rows("SELECT pg_current_snapshot()::text, pg_current_wal_insert_lsn()::text", &[])?;
        let row = rows.first().ok_or_else(unexpected_response)?;
        Ok(LogPosition { saw: row.get(0), saw_until: row.get(1), ..LogPosition::default() })
    }

    pub(super) fn flush_lsn(&self) -> Result<u64> {
        let rows = self.catalog.query_rows("SELECT pg_current_wal_flush_lsn()::text", &[])?;
        rows.first().and_then(|row| parse_lsn(row.get(0))).ok_or_else(unexpected_response)
    }

    /// Whether the server has not checked that the values are UTF-8.
    pub(super) fn has_raw_values(&self) -> bool {
        self.encoding != "UTF8"
    }

    pub(super) fn is_polling(&self) -> bool {
        matches!(self.transport, Transport::Polling(..))
    }

    /// Whether a query of the slot is running. It may occupy the only connection of a pool.
    pub(super) fn is_in_query(&self) -> bool {
        matches!(self.transport, Transport::Polling(_, Some(_)))
    }

    /// Whether the next message may come from a new query of the slot.
    pub(super) fn is_before_query(&self) -> bool {
        matches!(self.transport, Transport::Undecided | Transport::Polling(_, None))
    }

    fn usable_slot(&self) -> Result<Slot> {
        let name = &self.names.slot;
        let mut slot = Slot::find(&self.catalog, name)?.ok_or_else(|| Slot::missing_error(name))?;
        // While this reader streams the slot, it is itself the client that makes the slot active.
        slot.is_active &= !matches!(self.transport, Transport::Stream(_));
        slot.check_usable(name)?;

        if slot.confirmed_lsn > self.lsn {
            return Err(lost(format!(
                "the slot {name} is at {}, ahead of the state: another reader has consumed the changes between",
                format_lsn(slot.confirmed_lsn)
            )));
        }
        Ok(slot)
    }

    fn choose_transport(&mut self) -> Result<Transport> {
        self.usable_slot()?;
        if replication::would_be_synchronous(&self.catalog)? {
            return self.start_polling(Warning::new(
                "the slot is polled, since synchronous_standby_names would let commits wait for its stream",
                "list the standbys there by their names; beside a long transaction, polling loads the server",
            ));
        }

        match Replication::start(&self.catalog, &self.names, self.lsn, self.encoding) {
            Ok(stream) => {
                // A proxy may have led the new connection to a new primary.
                timeline::check_unchanged(&self.catalog, self.timeline.as_deref())?;
                stream.confirm(self.durable_lsn);
                Ok(Transport::Stream(stream))
            }
            Err(error) if error.is_cancellation() => Err(error),
            Err(error) => self.start_polling(Warning::new(
                format!("the slot is polled, since a replication connection fails: {}", error.message),
                "connect without a pooler, or raise max_wal_senders; beside a long transaction, polling loads the server",
            )),
        }
    }

    fn start_polling(&mut self, reason: Warning) -> Result<Transport> {
        self.warning = Some(reason);
        Ok(Transport::Polling(Box::new(self.catalog.open_another()?), None))
    }

    pub(super) fn next(&mut self, goal: Goal) -> Result<Event> {
        if matches!(self.transport, Transport::Undecided) {
            self.transport = self.choose_transport()?;
        }
        if self.end_lsn.is_none() && (goal == Goal::End || self.is_polling()) {
            self.end_lsn = Some(self.flush_lsn()?);
            if let Transport::Stream(stream) = &self.transport {
                stream.request_keepalive();
            }
        }

        loop {
            let event = if self.is_polling() { self.poll()? } else { self.receive()? };
            match &event {
                // The messages Begin and Commit are handled here, and not passed on.
                Event::Message(bytes) if matches!(bytes.first(), Some(b'B' | b'C')) => {
                    if self.track_transaction(&pgoutput::parse(bytes)?) {
                        return Ok(Event::Commit);
                    }
                    continue;
                }
                Event::CaughtUp => self.end_lsn = None,
                _ => {}
            }
            return Ok(event);
        }
    }

    /// Returns whether the message ends the transaction.
    fn track_transaction(&mut self, message: &Message) -> bool {
        match *message {
            Message::Begin { commit_lsn, commit_time_us, xid } => {
                let committed_at = time::rfc3339(commit_time_us.saturating_add(time::POSTGRES_EPOCH_US));
                self.transaction = Transaction {
                    is_open: true,
                    xid,
                    commit_lsn,
                    commit_time_us,
                    is_repeat: commit_lsn < self.lsn,
                    source: [
                        format!(",\"lsn\":\"{}\",\"tx\":{xid},\"seq\":", format_lsn(commit_lsn)),
                        format!(",\"ts\":\"{committed_at}\""),
                    ],
                    change_count: 0,
                };
            }
            Message::Commit { end_lsn } => {
                let Transaction { commit_lsn, commit_time_us, is_repeat, .. } = self.transaction;
                if !is_repeat {
                    self.last_transaction = Some(timeline::transaction_id(commit_lsn, commit_time_us));
                }
                self.lsn = self.lsn.max(end_lsn);
                self.transaction.is_open = false;
            }
            _ => {}
        }

        !self.transaction.is_open
    }

    fn receive(&mut self) -> Result<Event> {
        let Transport::Stream(stream) = &mut self.transport else { return Err(unexpected_response()) };
        let is_open = self.transaction.is_open;
        let must_wait = is_open || self.end_lsn.is_some();
        while is_open || self.end_lsn.is_none_or(|end_lsn| self.lsn < end_lsn) {
            let next = stream.next(&self.catalog, if must_wait { MAX_SILENCE } else { Duration::ZERO });
            match next.map_err(|error| slot::explain_loss(error, &self.names.slot))? {
                Some(replication::Event::Message(bytes)) => return Ok(Event::Message(bytes)),
                Some(replication::Event::Keepalive(_)) if is_open => {}
                Some(replication::Event::Keepalive(lsn)) => self.lsn = self.lsn.max(lsn),
                None if must_wait => {
                    // The server may be decoding a large transaction. If it is gone, the other connection tells.
                    stream.request_keepalive();
                    timeline::check_unchanged(&self.catalog, self.timeline.as_deref())?;
                    return Ok(Event::Pause);
                }
                None => break,
            }
        }

        Ok(Event::CaughtUp)
    }

    fn poll(&mut self) -> Result<Event> {
        let end_lsn = self.end_lsn.unwrap_or_default();
        if !self.is_in_query() {
            if end_lsn <= self.lsn {
                return Ok(Event::CaughtUp);
            }
            self.advance_slot()?;
        }

        let Transport::Polling(connection, running) = &mut self.transport else {
            return Err(unexpected_response());
        };

        let to_error = |error| map_slot_error(error, &self.names.slot);
        let mut query = if let Some(query) = running.take() {
            query
        } else {
            slot::begin_peek(connection)?;
            timeline::check_unchanged(connection, self.timeline.as_deref())?;
            let sql = slot::peek_query(&self.names, None, Some(self.max_query_messages));
            Query { rows: Box::pin(connection.stream_and_commit(&sql)?.map_err(to_error)?), message_count: 0 }
        };

        if let Some(row) = connection.wait(query.rows.next())? {
            query.message_count = query.message_count.saturating_add(1);
            *running = Some(query);
            return Ok(Event::Message(Bytes::copy_from_slice(row.map_err(to_error)?.get(0))));
        }

        connection.await_commit()?;
        // A query that stopped short of its limit has read the whole log up to `end_lsn`.
        if query.message_count < self.max_query_messages {
            self.lsn = self.lsn.max(end_lsn);
        }
        Ok(if self.lsn < end_lsn { Event::Pause } else { Event::CaughtUp })
    }

    /// Lets the server discard the log up to an LSN that the caller has stored. A running query defers that.
    pub(super) fn confirm(&mut self, lsn: u64) -> Result<()> {
        if lsn <= self.durable_lsn {
            return Ok(());
        }

        self.durable_lsn = lsn;

        // If the server's settings now make commits wait for this stream, close it and poll the slot instead.
        if matches!(self.transport, Transport::Stream(_)) && replication::would_be_synchronous(&self.catalog)?
        {
            self.transport = Transport::Undecided;
            Slot::take_over(&self.catalog, &self.names.slot)?;
            self.transport = self.choose_transport()?;
        }
        match &self.transport {
            Transport::Stream(stream) => stream.confirm(lsn),
            _ if self.is_in_query() => {}
            _ => self.advance_slot()?,
        }

        Ok(())
    }

    fn advance_slot(&self) -> Result<()> {
        if self.usable_slot()?.confirmed_lsn >= self.durable_lsn {
            return Ok(());
        }
        Slot::advance(&self.catalog, &self.names.slot, self.durable_lsn, self.timeline.as_deref())
    }

    /// Returns the size of the log that the slot retains, once the server has got the last confirmation.
    pub(super) fn retained_bytes(&self) -> Result<u64> {
        let mut slot = self.usable_slot()?;
        let Transport::Stream(stream) = &self.transport else { return Ok(slot.retained_bytes) };
        for _ in 0..CONFIRMATION_POLLS {
            if slot.confirmed_lsn >= self.durable_lsn || slot.retained_bytes < MIN_AWAITED_BYTES {
                break;
            }
            stream.request_keepalive();
            std::thread::sleep(CONFIRMATION_PAUSE);
            slot = self.usable_slot()?;
        }

        Ok(slot.retained_bytes)
    }
}
