//! The pipeline to one primary.
//!
//! Every item that is given to a [`Primary`] ends in exactly one of two places of the [`Ledger`]: counted, once
//! the primary and its replicas have it, or in the backlog, to be sent again.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use redis::{Cmd, RedisError, Value};

use super::connection::{Connection, Connector, convert};
use super::endpoint::Address;
use super::error::{Error, Result};
use super::layout::{self, SET_IF_NEWER_SCRIPT};
use super::replication::Replication;
use crate::item::Item;
use crate::store::PutOutcomes;

/// The time that a primary has to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The most requests that may await their replies, and the number of batches that one `WAIT` confirms.
const MAX_IN_FLIGHT: usize = 32;

/// The commands with which a batch is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteMode {
    /// One `SET … NX` for each item.
    SetIfAbsent,
    /// One call of the script for the batch.
    Script,
    /// One call of the script for each item, because a script must not use keys of different slots.
    ScriptPerKey,
    /// As `ScriptPerKey`, each after `ASKING`, for keys of a slot that is being imported.
    AskingScriptPerKey,
}

/// The results of the replies that were read.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The outcomes that are final.
    pub(super) confirmed: PutOutcomes,
    /// The items to send again through the script.
    pub(super) backlog: Vec<Item>,
    /// The items to send to the node that imports their slot.
    pub(super) redirected: Vec<(Address, Item)>,
    /// The distinct errors since the last recovery.
    pub(super) errors: Vec<Error>,
    /// Whether most keys of the last `SetIfAbsent` batch existed.
    pub(super) most_keys_existed: bool,
}

impl Ledger {
    pub(super) fn is_settled(&self) -> bool {
        self.backlog.is_empty() && self.redirected.is_empty() && self.errors.is_empty()
    }

    pub(super) fn record_error(&mut self, error: Error) {
        if !self
            .errors
            .iter()
            .any(|known| *known == error || (known.code().is_some() && known.code() == error.code()))
        {
            self.errors.push(error);
        }
    }

    /// Records items that the server answered with an error reply.
    fn record_refusal(
        &mut self,
        reply: redis::ServerError,
        items: impl Iterator<Item = Item>,
        origin: &Address,
    ) {
        if let Some(target) = ask_target(&reply, origin) {
            self.redirected.extend(items.map(|item| (target.clone(), item)));
        } else {
            self.record_error(reply.into());
            self.backlog.extend(items);
        }
    }
}

/// Returns the node of an `ASK` redirection. Without a host, it is on that of `origin`.
pub(super) fn ask_target(reply: &redis::ServerError, origin: &Address) -> Option<Address> {
    let Address::Tcp(origin) = origin else { return None };
    if reply.code() != "ASK" {
        return None;
    }
    let error = RedisError::from(reply.clone());
    let (host, port) = error.redirect_node()?.0.rsplit_once(':')?;
    let host = if host.is_empty() { &origin.host } else { host.trim_matches(['[', ']']) };
    Some(Address::Tcp(values::Address { host: host.to_owned(), port: port.parse().ok()? }))
}

/// Commands whose replies have not been read.
enum Request {
    Write(WriteMode, Vec<Item>),
    CountReplicas,
    Wait,
}

/// A connection with the script loaded.
struct Session {
    connection: Connection,
    script_sha: String,
    /// Whether a call of the script has succeeded. See `touch` in the script.
    has_run_script: bool,
}

/// The items that the primary has, but its replicas may lack, and their outcomes.
#[derive(Default)]
struct Unconfirmed {
    items: Vec<Item>,
    outcomes: PutOutcomes,
}

/// A pipelined writer to one primary. It connects on demand.
pub(super) struct Primary {
    pub(super) address: Address,
    pub(super) replication: Replication,
    connector: Rc<Connector>,
    session: Option<Session>,
    in_flight: VecDeque<Request>,
    unconfirmed: Unconfirmed,
    batches_since_wait: usize,
    /// A reused buffer for the encoded commands of one batch.
    buffer: Vec<u8>,
}

impl Primary {
    pub(super) fn new(connector: &Rc<Connector>, address: Address, replica_count: usize) -> Self {
        Self {
            address,
            replication: Replication::new(connector.endpoint.replicas, replica_count),
            connector: Rc::clone(connector),
            session: None,
            in_flight: VecDeque::new(),
            unconfirmed: Unconfirmed::default(),
            batches_since_wait: 0,
            buffer: Vec::new(),
        }
    }

    /// Connects, unless there is a connection.
    pub(super) fn connect(&mut self) -> Result<()> {
        if self.session.is_none() {
            let mut connection = self.connector.connect(&self.address, RESPONSE_TIMEOUT)?;
            let script_sha = connection.query(redis::cmd("SCRIPT").arg("LOAD").arg(SET_IF_NEWER_SCRIPT))?;
            self.replication.expire_count();
            while let Some(command) = self.replication.count_command() {
                connection.send(&command.get_packed_command())?;
                self.replication.record_count(connection.read_reply()?);
            }
            self.session = Some(Session { connection, script_sha, has_run_script: false });
        }

        Ok(())
    }

    /// Closes the connection, and moves all items that are not counted to the backlog.
    pub(super) fn disconnect(&mut self, ledger: &mut Ledger) {
        self.session = None;
        self.batches_since_wait = 0;
        ledger.backlog.append(&mut std::mem::take(&mut self.unconfirmed).items);
        for request in self.in_flight.drain(..) {
            if let Request::Write(_, items) = request {
                ledger.backlog.extend(items);
            }
        }
    }

    /// Sends a batch, and reads the oldest replies if too many are outstanding.
    pub(super) fn write(&mut self, table: &str, mode: WriteMode, items: Vec<Item>, ledger: &mut Ledger) {
        // After an error, no connection is attempted until the recovery.
        if ledger.errors.is_empty()
            && let Err(error) = self.connect()
        {
            ledger.record_error(error);
        }

        let Some(session) = &self.session else { return ledger.backlog.extend(items) };
        if let Some(command) = self.replication.count_command() {
            command.write_packed_command(&mut self.buffer);
            self.in_flight.push_back(Request::CountReplicas);
        }

        let should_touch = self.needs_touch();
        encode_batch(table, mode, &items, (&session.script_sha, should_touch), &mut self.buffer);
        self.in_flight.push_back(Request::Write(mode, items));
        self.batches_since_wait += 1;
        if self.batches_since_wait >= MAX_IN_FLIGHT {
            self.queue_wait();
        }

        self.send_buffer(ledger);
        while self.in_flight.len() > MAX_IN_FLIGHT {
            self.read_oldest(ledger);
        }
    }

    /// Sends commands while no write is in flight, and returns their replies. After a failure, it records the error
    /// and returns none.
    pub(super) fn query(&mut self, commands: &[Cmd], ledger: &mut Ledger) -> Vec<Value> {
        if commands.is_empty() {
            return Vec::new();
        }

        let replies = self.connect().and_then(|()| {
            let bytes: Vec<u8> = commands.iter().flat_map(Cmd::get_packed_command).collect();
            self.session.as_mut().ok_or(Error::Timeout)?.connection.send(&bytes)?;
            commands.iter().map(|_| self.read_reply()).collect()
        });
        replies.unwrap_or_else(|error| {
            ledger.record_error(error);
            self.disconnect(ledger);
            Vec::new()
        })
    }

    /// Whether `WAIT` would not yet cover what this connection has read. See `touch` in the script.
    pub(super) fn needs_touch(&self) -> bool {
        self.replication.is_required() && self.session.as_ref().is_none_or(|session| !session.has_run_script)
    }

    /// Asks the replicas to acknowledge all writes so far, if there are any to confirm.
    pub(super) fn request_confirmation(&mut self, ledger: &mut Ledger) {
        if self.batches_since_wait > 0 || !self.unconfirmed.items.is_empty() {
            self.queue_wait();
            self.send_buffer(ledger);
        }
    }

    /// Whether all items that were written are counted or in the backlog.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.unconfirmed.items.is_empty()
    }

    /// Reads all outstanding replies.
    pub(super) fn drain(&mut self, ledger: &mut Ledger) {
        while !self.in_flight.is_empty() {
            self.read_oldest(ledger);
        }
    }

    fn queue_wait(&mut self) {
        self.batches_since_wait = 0;
        if self.replication.is_required() {
            self.replication.wait_command().write_packed_command(&mut self.buffer);
            self.in_flight.push_back(Request::Wait);
        }
    }

    fn send_buffer(&mut self, ledger: &mut Ledger) {
        let result = self.session.as_mut().map_or(Ok(()), |session| session.connection.send(&self.buffer));
        self.buffer.clear();
        if let Err(error) = result {
            ledger.record_error(error);
            self.disconnect(ledger);
        }
    }

    fn read_oldest(&mut self, ledger: &mut Ledger) {
        let result = match self.in_flight.pop_front() {
            None => Ok(()),
            Some(Request::CountReplicas) => {
                self.read_reply().map(|reply| self.replication.record_count(reply))
            }
            Some(Request::Wait) => self
                .read_reply()
                .and_then(|reply| self.replication.record_wait(reply))
                .map(|()| self.confirm(ledger)),
            Some(Request::Write(mode, items)) => {
                let mut unread_items = items.into_iter();
                let result = match mode {
                    WriteMode::SetIfAbsent => self.read_set_replies(&mut unread_items, ledger),
                    _ => self.read_script_replies(mode, &mut unread_items, ledger),
                };
                ledger.backlog.extend(unread_items);
                if !self.replication.is_required() {
                    self.confirm(ledger);
                }
                result
            }
        };

        if let Err(error) = result {
            // After a `WAIT` that fell short, the next one on this connection covers the same writes.
            if !matches!(error, Error::Unreplicated { .. }) {
                self.disconnect(ledger);
            }
            ledger.record_error(error);
        }
    }

    fn confirm(&mut self, ledger: &mut Ledger) {
        self.unconfirmed.items.clear();
        ledger.confirmed.absorb(&mut self.unconfirmed.outcomes);
    }

    fn read_reply(&mut self) -> Result<Value> {
        self.session.as_mut().ok_or(Error::Timeout)?.connection.read_reply()
    }

    fn read_set_replies(&mut self, items: &mut std::vec::IntoIter<Item>, ledger: &mut Ledger) -> Result<()> {
        let item_count = items.len();
        let mut existing_count = 0;
        while let Some(item) = items.as_slice().first() {
            match self.read_reply()? {
                Value::Okay => {
                    self.unconfirmed.outcomes.count_put(item);
                    self.unconfirmed.items.extend(items.next());
                }
                Value::Nil => {
                    existing_count += 1;
                    ledger.backlog.extend(items.next());
                }
                Value::ServerError(reply) => ledger.record_refusal(reply, items.take(1), &self.address),
                reply => return Err(Error::Mismatch(format!("unexpected answer: {reply:?}"))),
            }
        }

        ledger.most_keys_existed = existing_count * 2 > item_count;
        Ok(())
    }

    fn read_script_replies(
        &mut self,
        mode: WriteMode,
        items: &mut std::vec::IntoIter<Item>,
        ledger: &mut Ledger,
    ) -> Result<()> {
        let items_per_call = if mode == WriteMode::Script { items.len() } else { 1 };
        while items.len() > 0 {
            if mode == WriteMode::AskingScriptPerKey {
                convert::<()>(self.read_reply()?)?;
            }

            let (written, deleted, unchanged, stale, tied): (u64, u64, u64, u64, u64) =
                match self.read_reply()? {
                    // Only a new connection loads the script.
                    Value::ServerError(reply) if reply.code() == "NOSCRIPT" => return Err(reply.into()),
                    Value::ServerError(reply) => {
                        ledger.record_refusal(reply, items.take(items_per_call), &self.address);
                        continue;
                    }
                    reply => convert(reply)?,
                };

            if written + deleted + unchanged + stale != items_per_call as u64 {
                return Err(Error::Mismatch(
                    "unexpected answer: its count does not match what was sent".to_owned(),
                ));
            }

            self.unconfirmed.outcomes.absorb(&mut PutOutcomes {
                written,
                deleted,
                unchanged,
                tied,
                stale,
                rejected: Vec::new(),
            });

            self.unconfirmed.items.extend(items.take(items_per_call));
            if let Some(session) = &mut self.session {
                session.has_run_script = true;
            }
        }

        Ok(())
    }
}

/// Appends the commands that write a batch. `script` is its digest and its `touch` argument.
fn encode_batch(table: &str, mode: WriteMode, items: &[Item], script: (&str, bool), out: &mut Vec<u8>) {
    let (script_sha, should_touch) = script;
    let mut command = Cmd::new();
    let mut scratch = Vec::new();
    let items_per_command = if mode == WriteMode::Script { items.len().max(1) } else { 1 };

    for items in items.chunks(items_per_command) {
        command.clear();
        if mode == WriteMode::AskingScriptPerKey {
            redis::cmd("ASKING").write_packed_command(out);
        }
        if mode == WriteMode::SetIfAbsent {
            command.arg("SET");
        } else {
            command.arg("EVALSHA").arg(script_sha).arg(items.len());
        }

        for item in items {
            layout::encode_key(table, &item.pk, item.sk.as_ref(), &mut scratch);
            command.arg(&scratch);
        }
        for item in items {
            layout::encode_value(item, &mut scratch);
            command.arg(&scratch);
        }

        if mode == WriteMode::SetIfAbsent {
            command.arg("NX");
        } else if should_touch {
            command.arg("touch");
        }
        command.write_packed_command(out);
    }
}
