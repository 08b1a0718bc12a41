//! The Redis store: one string per key, which holds a row and its version.
//!
//! New keys are written with `SET … NX`, which costs no more than `SET`. Existing keys go through a Lua script
//! that compares versions first. Both are safe to repeat, so after any failure the items that are not counted
//! yet are sent again. This file routes batches to the primaries and recovers from failures.

mod cluster;
mod connection;
mod discovery;
mod endpoint;
mod error;
mod layout;
mod primary;
mod read;
mod replication;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use process::{Retry, StopSignal};
use redis::cluster_routing::Slot;
use rustls::ClientConfig;

use self::connection::Connector;
use self::discovery::{Discovery, Topology};
use self::endpoint::Address;
pub(crate) use self::endpoint::{Endpoint, Overrides};
use self::error::{Error, Recovery};
use self::primary::{Ledger, Primary, WriteMode};
use crate::item::{Item, RowKey};
use crate::store::{Found, PutOutcomes, ScanCursor, Store};

const BATCH_SIZE: usize = 128;

/// While most keys exist, one batch in this many still uses `SET … NX`, to detect that keys are new again.
const PROBE_INTERVAL_BATCHES: u64 = 16;

/// The attempts without progress at a server that nothing can replace.
const MAX_ATTEMPTS: u32 = 13;

/// The time without progress in which a failover must complete. Sentinel starts one after 30 seconds by default.
const FAILOVER_TIMEOUT: Duration = Duration::from_mins(2);

/// A pipelined writer of one table's keys.
pub(crate) struct Redis {
    /// The context that prefixes error messages: `writing to Redis at ADDRESS`.
    context: String,
    table: String,
    connector: Rc<Connector>,
    discovery: Discovery,
    topology: Topology,
    primaries: Vec<Primary>,
    ledger: Ledger,
    /// `ScriptPerKey` once the keys are known to be in different slots.
    script_mode: WriteMode,
    batch_count: u64,
    retry: Retry,
}

impl Redis {
    pub(crate) fn open(
        endpoint: Endpoint,
        tls: Option<Arc<ClientConfig>>,
        table: &str,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let connector = Rc::new(Connector { endpoint, tls, stop: Arc::clone(stop) });
        let mut redis = Self {
            context: format!("writing to Redis at {}", connector.endpoint),
            table: table.to_owned(),
            discovery: Discovery::new(&connector),
            connector,
            topology: Topology::default(),
            primaries: Vec::new(),
            ledger: Ledger::default(),
            script_mode: WriteMode::Script,
            batch_count: 0,
            retry: Retry::new(Duration::from_millis(50), Duration::from_secs(5)).stop(Arc::clone(stop)),
        };

        loop {
            let result = match redis.discover() {
                // If no host of the URL is reachable at startup, the run fails without retries.
                Err(error @ (Error::Network(_) | Error::Timeout)) => return Err(redis.fail(error)),
                result => result.and_then(|()| redis.primaries.iter_mut().try_for_each(Primary::connect)),
            };
            match result {
                Ok(()) => break,
                Err(error) => redis.back_off(error)?,
            }
        }

        redis.retry.reset();
        Ok(redis)
    }

    /// Replaces the topology. The uncounted items of a server that is no longer a primary go to the backlog.
    fn discover(&mut self) -> error::Result<()> {
        self.topology = self.discovery.discover()?;
        if self.topology.slots.is_some() {
            self.script_mode = WriteMode::ScriptPerKey;
        }

        let mut former = std::mem::take(&mut self.primaries);
        for shard in &self.topology.shards {
            let known = former.extract_if(.., |primary| primary.address == shard.primary).next();
            let new = || Primary::new(&self.connector, shard.primary.clone(), shard.replica_count);
            let mut primary = known.unwrap_or_else(new);
            primary.replication.set_promotable(shard.has_promotable_replica);

            // The name may lead to another server by now, so the connection is not kept.
            if primary.replication.give_up_lagging_replicas() {
                cli::warn(format!(
                    "a replica of {} confirms no rows; continuing without it",
                    primary.address
                ));
                primary.disconnect(&mut self.ledger);
            }
            self.primaries.push(primary);
        }

        for primary in &mut former {
            primary.disconnect(&mut self.ledger);
        }
        Ok(())
    }

    /// Sends a batch, split by primary. `primaries` starts with those of the shards, in their order.
    fn send_batch(&mut self, mode: WriteMode, items: Vec<Item>) {
        if self.topology.slots.is_none() {
            return self.primaries[0].write(&self.table, mode, items, &mut self.ledger);
        }

        let mut batches = vec![Vec::new(); self.topology.shards.len()];
        let mut key = Vec::new();
        for item in items {
            layout::encode_key(&self.table, &item.pk, item.sk.as_ref(), &mut key);
            if let Some(index) = self.shard_of(&key) {
                batches[index].push(item);
            } else {
                self.ledger.record_error(Error::unserved_slot());
                self.ledger.backlog.push(item);
            }
        }

        for (primary, items) in self.primaries.iter_mut().zip(batches).filter(|(_, items)| !items.is_empty())
        {
            primary.write(&self.table, mode, items, &mut self.ledger);
        }
    }

    fn shard_of(&self, key: &[u8]) -> Option<usize> {
        self.topology.slots.as_ref().map_or(Some(0), |slots| slots.get(&Slot::for_key(key)).copied())
    }

    /// Returns the index of a node that imports a slot, and may have no slot of its own yet.
    fn primary_at(&mut self, address: Address) -> usize {
        self.primaries.iter().position(|primary| primary.address == address).unwrap_or_else(|| {
            self.primaries.push(Primary::new(&self.connector, address, 0));
            self.primaries.len() - 1
        })
    }

    /// Sends an item to the node that imports its slot.
    fn send_redirected(&mut self, address: Address, item: Item) {
        let index = self.primary_at(address);
        self.primaries[index].write(&self.table, WriteMode::AskingScriptPerKey, vec![item], &mut self.ledger);
    }

    /// Sends the backlog until it is empty; with `should_confirm`, until all items are counted. Later batches
    /// may have been applied in the meantime. They are not overwritten, since the script writes only newer
    /// versions.
    fn settle(&mut self, mut should_confirm: bool, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        while !self.ledger.is_settled() || (should_confirm && !self.primaries.iter().all(Primary::is_idle)) {
            if !self.ledger.errors.is_empty() {
                // No more input is read until the failure is over.
                should_confirm = true;
                self.drain(outcomes);
                self.recover()?;
            }

            let mut backlog = std::mem::take(&mut self.ledger.backlog).into_iter();
            while backlog.len() > 0 {
                self.send_batch(self.script_mode, backlog.by_ref().take(BATCH_SIZE).collect());
            }
            for (address, item) in std::mem::take(&mut self.ledger.redirected) {
                self.send_redirected(address, item);
            }
            if should_confirm {
                for primary in &mut self.primaries {
                    primary.request_confirmation(&mut self.ledger);
                }
            }

            self.drain(outcomes);
        }

        self.take_confirmed(outcomes);
        self.retry.reset();
        Ok(())
    }

    fn drain(&mut self, outcomes: &mut PutOutcomes) {
        for primary in &mut self.primaries {
            primary.drain(&mut self.ledger);
        }
        self.take_confirmed(outcomes);
    }

    fn take_confirmed(&mut self, outcomes: &mut PutOutcomes) {
        if self.ledger.confirmed != PutOutcomes::default() {
            outcomes.absorb(&mut self.ledger.confirmed);
            self.retry.reset();
        }
    }

    /// Waits, and finds the primaries again if the worst of the recorded errors calls for it.
    fn recover(&mut self) -> cli::Result<()> {
        let errors = std::mem::take(&mut self.ledger.errors);
        // A proxy in front of shards, such as that of Redis Enterprise, looks like a single server until then.
        if errors.iter().any(|error| error.code() == Some("CROSSSLOT")) {
            self.script_mode = WriteMode::ScriptPerKey;
        }

        let Some(error) = errors.into_iter().max_by_key(|error| self.recovery(error)) else { return Ok(()) };
        let recovery = self.recovery(&error);

        // A server that was demoted keeps the connection, although its name leads to the new primary.
        if error.code() == Some("READONLY") {
            for primary in &mut self.primaries {
                primary.disconnect(&mut self.ledger);
            }
        }

        self.back_off(error)?;
        while recovery == Recovery::Rediscover
            && let Err(error) = self.discover()
        {
            self.back_off(error)?;
        }
        Ok(())
    }

    fn can_fail_over(&self) -> bool {
        let Endpoint { sentinel, hosts, .. } = &self.connector.endpoint;
        sentinel.is_some()
            || hosts.len() > 1
            || self.topology.slots.is_some()
            || self.primaries.iter().any(|primary| primary.replication.has_had_replicas())
    }

    fn recovery(&self, error: &Error) -> Recovery {
        match error.code() {
            Some("MOVED") if self.topology.slots.is_none() => Recovery::None,
            _ => error.recovery(self.can_fail_over()),
        }
    }

    /// Waits before a retry. Fails if the error is permanent or no retry is left.
    fn back_off(&mut self, error: Error) -> cli::Result<()> {
        let has_retries_left = if self.can_fail_over() {
            self.retry.elapsed() < FAILOVER_TIMEOUT
        } else {
            self.retry.failures() + 1 < MAX_ATTEMPTS
        };
        if self.recovery(&error) == Recovery::None || !has_retries_left {
            return Err(self.fail(error));
        }
        cli::verbose(format!("{}; retrying", error.clone().into_cli(&self.context)));
        self.retry.wait(None).map_err(|_| self.fail(error))
    }

    fn fail(&self, error: Error) -> cli::Error {
        let stop = &self.connector.stop;
        if stop.is_requested() {
            return cli::Error::unavailable(&self.context, stop.reason());
        }

        // A server does not tell that it expects TLS, or that it does not.
        let is_first_contact = self.topology.shards.is_empty();
        let hint = match (&error, &self.connector.tls) {
            (Error::Network(reason), None) if is_first_contact && reason.contains("closed") => {
                "if the server requires TLS, use rediss://"
            }
            (Error::Timeout, Some(_)) if is_first_contact => "if the server does not use TLS, use redis://",
            (Error::Reply(text), _) if text.starts_with("MOVED") && self.topology.slots.is_some() => {
                return cli::Error::unavailable(&self.context, format!("network: {text}"));
            }
            _ => return error.into_cli(&self.context),
        };
        error.into_cli(&self.context).hint(hint)
    }
}

impl Store for Redis {
    fn context(&self) -> &str {
        &self.context
    }

    fn fetch(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<Vec<Option<Found>>> {
        self.read_items(keys, with_rows)
    }

    fn scan(&mut self, cursor: &mut ScanCursor, has_sk: bool) -> cli::Result<Option<Vec<RowKey>>> {
        self.scan_keys(cursor, has_sk)
    }

    fn batch_size(&self) -> usize {
        BATCH_SIZE
    }

    fn put(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        if self.connector.stop.is_requested() {
            return Err(self.fail(Error::Timeout));
        }

        self.retry.reset();
        self.batch_count += 1;
        let is_probe = self.batch_count.is_multiple_of(PROBE_INTERVAL_BATCHES);
        let mode = if self.ledger.most_keys_existed && !is_probe {
            self.script_mode
        } else {
            WriteMode::SetIfAbsent
        };
        self.send_batch(mode, items);
        self.settle(false, outcomes)
    }

    fn flush(&mut self, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        self.settle(true, outcomes)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;
    use std::time::Instant;

    use super::*;

    fn open(server: &TcpListener, deadline: Option<Instant>) -> cli::Error {
        let url = format!("redis://{}", server.local_addr().unwrap());
        let endpoint = Endpoint::parse(&url, Overrides::default()).unwrap();
        let stop = Arc::new(StopSignal::on_signals().unwrap().with_deadline(deadline).unwrap());
        Redis::open(endpoint, None, "t", &stop).err().unwrap()
    }

    /// Returns the error of a run against a server that sends `reply` to the first client.
    fn error_after(reply: &'static [u8]) -> cli::Error {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        std::thread::scope(|scope| {
            let server_thread = scope.spawn(|| {
                let (mut client, _) = server.accept().unwrap();
                client.write_all(reply).unwrap();
                client
            });
            let error = open(&server, None);
            drop(server_thread.join());
            error
        })
    }

    #[test]
    fn a_silent_server_is_not_awaited_past_the_deadline() {
        let error = open(&TcpListener::bind("127.0.0.1:0").unwrap(), Some(Instant::now()));
        assert!(error.to_string().ends_with("deadline: --timeout reached"), "{error}");
    }

    #[test]
    fn too_many_clients_is_a_transient_error() {
        let error = error_after(b"-ERR max number of clients reached\r\n");
        assert_eq!(error.status(), 3, "{error}");
    }

    #[test]
    fn another_protocol_is_a_permanent_error() {
        let error = error_after(b"HTTP/1.1 400 Bad Request\r\n\r\n");
        assert!(error.status() == 2 && error.to_string().ends_with("not a Redis server"), "{error}");
    }
}
