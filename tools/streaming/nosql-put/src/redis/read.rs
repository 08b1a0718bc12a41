//! Reads and lists keys, for change records. All writes are confirmed before.

use redis::{Cmd, Value};

use super::Redis;
use super::connection::convert;
use super::error::Error;
use super::layout;
use super::primary::ask_target;
use crate::item::{Item, RowKey};
use crate::store::{Found, PutOutcomes, ScanCursor};

/// The number of keys that one `SCAN` looks at.
const SCAN_COUNT: usize = 1000;

impl Redis {
    pub(super) fn read_items(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<Vec<Option<Found>>> {
        let encode = |key: &RowKey| {
            let mut name = Vec::new();
            layout::encode_key(&self.table, &key.pk, key.sk.as_ref(), &mut name);
            name
        };
        let names: Vec<_> = keys.iter().map(encode).collect();
        let values = self.read_values(&names)?;
        let mut found: Vec<_> = values.iter().map(|value| layout::decode_value(value)).collect();
        self.confirm_reads(keys, &names, &found)?;

        if !with_rows {
            for found in found.iter_mut().flatten() {
                found.row = None;
            }
        }
        Ok(found)
    }

    /// Returns the value of each key; it is empty if there is none.
    fn read_values(&mut self, names: &[Vec<u8>]) -> cli::Result<Vec<Vec<u8>>> {
        let mut values = vec![None; names.len()];
        self.retry.reset();
        loop {
            let mut indices_by_shard = vec![Vec::new(); self.topology.shards.len()];
            for index in (0..names.len()).filter(|index| values[*index].is_none()) {
                match self.shard_of(&names[index]) {
                    Some(shard) => indices_by_shard[shard].push(index),
                    None => self.ledger.record_error(Error::unserved_slot()),
                }
            }
            for (shard, indices) in indices_by_shard.into_iter().enumerate() {
                let commands: Vec<_> = indices.iter().map(|index| read_command(&names[*index])).collect();
                let replies = self.primaries[shard].query(&commands, &mut self.ledger);
                for (index, reply) in indices.into_iter().zip(replies) {
                    values[index] = self.read_reply(shard, &names[index], reply);
                }
            }

            if values.iter().all(Option::is_some) {
                return Ok(values.into_iter().flatten().collect());
            }
            self.recover()?;
        }
    }

    /// Converts a reply, and follows it if it is an `ASK` redirection. Records an error and returns `None` otherwise.
    fn read_reply(&mut self, shard: usize, name: &[u8], mut reply: Value) -> Option<Vec<u8>> {
        if let Value::ServerError(error) = &reply
            && let Some(address) = ask_target(error, &self.primaries[shard].address)
        {
            let importer = self.primary_at(address);
            let commands = [redis::cmd("ASKING"), read_command(name)];
            reply = self.primaries[importer].query(&commands, &mut self.ledger).pop()?;
        }
        match reply {
            // A key of another type is another program's. Any value that is not in our format reports that.
            Value::ServerError(error) if error.code() == "WRONGTYPE" => Some(b"foreign".to_vec()),
            reply => convert(reply).map_err(|error| self.ledger.record_error(error)).ok(),
        }
    }

    /// Waits until the replicas have what was read. A killed run may have written it without waiting, and this one
    /// will skip it. Writing one item again to each primary makes `WAIT` cover all earlier writes.
    fn confirm_reads(
        &mut self,
        keys: &[RowKey],
        names: &[Vec<u8>],
        found: &[Option<Found>],
    ) -> cli::Result<()> {
        let mut items = vec![None; self.primaries.len()];
        for ((key, name), found) in keys.iter().zip(names).zip(found) {
            if let Some(Found { version: Some(version), position: Some(position), row, .. }) = found
                && let Some(shard) = self.shard_of(name).filter(|shard| self.primaries[*shard].needs_touch())
            {
                let item =
                    || Item::from_change(key.clone(), *version, position.clone(), row.as_deref(), None);
                items[shard].get_or_insert_with(item);
            }
        }

        let items: Vec<_> = items.into_iter().flatten().collect();
        if items.is_empty() {
            return Ok(());
        }

        self.send_batch(self.script_mode, items);
        self.settle(true, &mut PutOutcomes::default())
    }

    /// Returns the next keys of the table, one primary after the other.
    pub(super) fn scan_keys(
        &mut self,
        cursor: &mut ScanCursor,
        has_sk: bool,
    ) -> cli::Result<Option<Vec<RowKey>>> {
        self.retry.reset();
        while cursor.part < self.topology.shards.len() {
            let mut command = redis::cmd("SCAN");
            command.arg(cursor.token.as_deref().unwrap_or("0"));
            command.arg("MATCH").arg(layout::key_pattern(&self.table)).arg("COUNT").arg(SCAN_COUNT);

            let reply = self.primaries[cursor.part].query(&[command], &mut self.ledger).pop();
            match reply.map(convert::<(String, Vec<Vec<u8>>)>) {
                Some(Ok((token, names))) => {
                    cursor.advance((token != "0").then_some(token));
                    return Ok(Some(
                        names
                            .iter()
                            .filter_map(|name| layout::decode_key(&self.table, name, has_sk))
                            .collect(),
                    ));
                }
                Some(Err(error)) => self.ledger.record_error(error),
                None => {}
            }

            // A cursor is valid only on the server that gave it.
            *cursor = ScanCursor::default();
            self.recover()?;
        }

        Ok(None)
    }
}

/// Reads a whole value with the command that the script needs anyway, so that users need no further permission.
fn read_command(name: &[u8]) -> Cmd {
    let mut command = redis::cmd("GETRANGE");
    command.arg(name).arg(0).arg(-1);
    command
}
