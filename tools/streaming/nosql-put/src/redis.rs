//! The Redis store: one string per key, which holds a row and its version.
//!
//! New keys are written with `SET … NX`, which costs no more than `SET`. Existing keys go through a Lua script
//! that compares versions first. This file pipelines the batches and retries those that were not applied.

mod connection;
mod endpoint;
mod layout;
mod resp;

use std::collections::VecDeque;
use std::sync::Arc;

use cli::Error;
use process::StopSignal;

use self::connection::Connection;
pub(crate) use self::endpoint::Endpoint;
use self::layout::SET_IF_NEWER_SCRIPT;
use self::resp::Reply;
use crate::item::Item;
use crate::store::{PutOutcomes, Store};

/// The number of items in a batch.
const BATCH_SIZE: usize = 128;

/// The most batches that may await their replies.
const MAX_IN_FLIGHT_BATCHES: usize = 32;

/// While most keys exist, one batch in this many still uses `SET … NX`, to detect that keys are new again.
const PROBE_INTERVAL_BATCHES: u64 = 16;

/// A pipelined writer of one table's keys.
pub(crate) struct Redis {
    connection: Connection,
    table: String,
    /// The digest by which `EVALSHA` calls the script.
    script_sha: String,
    /// The batches whose replies have not been read, oldest first.
    in_flight: VecDeque<(WriteMode, Vec<Item>)>,
    /// `SetIfNewer` if most keys of the last `SetIfAbsent` batch existed.
    preferred_mode: WriteMode,
    batch_count: u64,
    /// A reused buffer for the encoded commands of one batch.
    commands: Vec<u8>,
}

/// The command with which a batch is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteMode {
    /// One `SET … NX` for each item.
    SetIfAbsent,
    /// One call of the script for the batch.
    SetIfNewer,
}

/// Items that must be sent again through the script.
#[derive(Default)]
struct Retry {
    items: Vec<Item>,
    /// The error reply that caused the retry; `None` if the keys merely existed.
    error: Option<String>,
}

impl Redis {
    pub(crate) fn open(endpoint: Endpoint, table: &str, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let mut connection = Connection::open(endpoint, stop)?;
        let script_sha = connection.handshake(SET_IF_NEWER_SCRIPT)?;
        Ok(Self {
            connection,
            table: table.to_owned(),
            script_sha,
            in_flight: VecDeque::new(),
            preferred_mode: WriteMode::SetIfAbsent,
            batch_count: 0,
            commands: Vec::new(),
        })
    }

    fn send_batch(&mut self, mode: WriteMode, items: Vec<Item>) -> cli::Result<()> {
        let out = &mut self.commands;
        out.clear();
        let mut key_buffer = Vec::new();
        match mode {
            WriteMode::SetIfAbsent => {
                for item in &items {
                    resp::write_array_header(4, out);
                    resp::write_bulk(b"SET", out);
                    layout::encode_key(&self.table, item, &mut key_buffer);
                    resp::write_bulk(&key_buffer, out);
                    layout::write_value(item, out);
                    resp::write_bulk(b"NX", out);
                }
            }
            WriteMode::SetIfNewer => {
                resp::write_array_header(3 + 2 * items.len(), out);
                for arg in ["EVALSHA", &self.script_sha, &items.len().to_string()] {
                    resp::write_bulk(arg.as_bytes(), out);
                }
                for item in &items {
                    layout::encode_key(&self.table, item, &mut key_buffer);
                    resp::write_bulk(&key_buffer, out);
                }
                items.iter().for_each(|item| layout::write_value(item, out));
            }
        }
        self.connection.send(out)?;
        self.in_flight.push_back((mode, items));
        Ok(())
    }

    /// Reads the replies to the oldest batch, and resends the items that were not applied. Later batches may
    /// have been applied in the meantime. They are not overwritten, since the script writes only newer versions.
    fn complete_oldest_batch(&mut self, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        let mut retry = self.read_oldest_batch(outcomes)?;
        while !retry.items.is_empty() {
            // Replies arrive in order, so those in flight must be read before a new handshake can read its own.
            if retry.error.is_some() {
                self.drain_in_flight(&mut retry, outcomes)?;
            }
            match retry.error.take() {
                Some(text) if text.starts_with("NOSCRIPT") => {
                    self.script_sha = self.connection.handshake(SET_IF_NEWER_SCRIPT)?;
                }
                Some(text) => self.connection.back_off_or_fail(&text)?,
                None => {}
            }
            for items in retry.items.chunks(BATCH_SIZE).map(<[Item]>::to_vec) {
                self.send_batch(WriteMode::SetIfNewer, items)?;
            }
            retry.items.clear();
            self.drain_in_flight(&mut retry, outcomes)?;
        }
        Ok(())
    }

    /// Reads the replies to all batches in flight, and adds their unapplied items and first error to `retry`.
    fn drain_in_flight(&mut self, retry: &mut Retry, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        while !self.in_flight.is_empty() {
            let Retry { items, error } = self.read_oldest_batch(outcomes)?;
            retry.items.extend(items);
            retry.error = retry.error.take().or(error);
        }
        Ok(())
    }

    fn read_oldest_batch(&mut self, outcomes: &mut PutOutcomes) -> cli::Result<Retry> {
        match self.in_flight.pop_front() {
            None => Ok(Retry::default()),
            Some((WriteMode::SetIfAbsent, items)) => self.read_set_replies(items, outcomes),
            Some((WriteMode::SetIfNewer, items)) => self.read_script_reply(items, outcomes),
        }
    }

    fn read_set_replies(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<Retry> {
        let mut retry = Retry::default();
        let item_count = items.len();
        for item in items {
            match self.connection.read_reply()? {
                Reply::Text(Some(_)) if item.row.is_some() => outcomes.written += 1,
                Reply::Text(Some(_)) => outcomes.deleted += 1,
                Reply::Text(None) => retry.items.push(item),
                Reply::Error(text) => {
                    retry.error = Some(text);
                    retry.items.push(item);
                }
                reply => return Err(self.connection.unexpected_reply(&reply)),
            }
        }
        if retry.error.is_none() {
            self.connection.backoff.reset();
        }
        self.preferred_mode =
            if retry.items.len() * 2 > item_count { WriteMode::SetIfNewer } else { WriteMode::SetIfAbsent };
        Ok(retry)
    }

    fn read_script_reply(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<Retry> {
        let counts = match self.connection.read_reply()? {
            Reply::List(counts) => counts,
            Reply::Error(text) => return Ok(Retry { items, error: Some(text) }),
            reply => return Err(self.connection.unexpected_reply(&reply)),
        };
        let count_at = |index: usize| match counts.get(index) {
            Some(Reply::Number(count)) => u64::try_from(*count).unwrap_or_default(),
            _ => 0,
        };
        let (written, deleted, unchanged, stale) = (count_at(0), count_at(1), count_at(2), count_at(3));
        if written + deleted + unchanged + stale != items.len() as u64 {
            return Err(Error::invalid(
                &self.connection.context,
                "unexpected answer: its count does not match what was sent",
            ));
        }
        outcomes.written += written;
        outcomes.deleted += deleted;
        outcomes.unchanged += unchanged;
        outcomes.stale += stale;
        self.connection.backoff.reset();
        Ok(Retry::default())
    }
}

impl Store for Redis {
    fn batch_size(&self) -> usize {
        BATCH_SIZE
    }

    fn put(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        self.connection.backoff.check_stop(&self.connection.context)?;
        self.batch_count += 1;
        let is_probe = self.batch_count.is_multiple_of(PROBE_INTERVAL_BATCHES);
        self.send_batch(if is_probe { WriteMode::SetIfAbsent } else { self.preferred_mode }, items)?;
        while self.in_flight.len() > MAX_IN_FLIGHT_BATCHES {
            self.complete_oldest_batch(outcomes)?;
        }
        Ok(())
    }

    fn flush(&mut self, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        while !self.in_flight.is_empty() {
            self.complete_oldest_batch(outcomes)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_silent_server_is_not_awaited_past_the_deadline() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = Endpoint::parse(&format!("redis://{}", server.local_addr().unwrap()), None).unwrap();
        let stop = Arc::new(StopSignal::on_signals().unwrap().with_deadline(Some(Instant::now())).unwrap());
        let error = Redis::open(endpoint, "t", &stop).err().unwrap();
        assert!(error.to_string().ends_with("deadline: --timeout reached"), "{error}");
    }

    #[test]
    fn too_many_clients_is_a_transient_error() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = Endpoint::parse(&format!("redis://{}", server.local_addr().unwrap()), None).unwrap();
        let server_thread = std::thread::spawn(move || {
            let (mut client, _) = server.accept().unwrap();
            client.write_all(b"-ERR max number of clients reached\r\n").unwrap();
            client
        });
        let error = Redis::open(endpoint, "t", &Arc::new(StopSignal::on_signals().unwrap())).err().unwrap();
        assert_eq!(error.status(), 3, "{error}");
        drop(server_thread.join());
    }
}
