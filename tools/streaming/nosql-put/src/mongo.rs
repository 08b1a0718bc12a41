//! The `MongoDB` store. New keys are inserted in bulk. For existing keys, the stored versions are read, and
//! older documents are replaced with a conditional update that is safe against concurrent writers.

mod layout;
mod read;
mod response;

use std::collections::HashMap;
use std::sync::Arc;

use ::mongo::bson::{RawArrayBuf, RawDocumentBuf, rawdoc};
use ::mongo::{Client, ConnectionString};
use cli::{Backoff, Error};
use fault::{Fault, FaultKind};
use process::StopSignal;
use records::RowError;
use serde::de::DeserializeOwned;

use self::layout::{Encoding, ID_FIELD, VERSION_FIELD};
use self::response::{FindResponse, StoredVersion, WriteErrorKind, WriteResponse};
use crate::config::SinkConfig;
use crate::item::{Item, RowKey};
use crate::store::{Found, PutOutcomes, ScanCursor, Store, put_newest_first};

const BATCH_SIZE: usize = 1000;

/// The most bytes of keys and documents in one command, unless it has a single item. A command may be only
/// 16 KB larger than the largest document.
const MAX_BATCH_BYTES: usize = 15 << 20;

/// The rounds of inserts and updates without progress after which the keys are taken to conflict for good.
const MAX_IDLE_ROUNDS: u32 = 100;

/// While most keys exist, one batch in this many still starts with an insert, to detect that keys are new again.
const PROBE_INTERVAL_BATCHES: u64 = 16;

/// A writer of one `MongoDB` collection.
pub(crate) struct Mongo {
    context: String,
    client: Client,
    collection: String,
    write_concern: RawDocumentBuf,
    /// Whether the row's own `_id` is the key.
    is_keyed_by_id: bool,
    /// Whether most keys of the last insert already existed.
    most_keys_existed: bool,
    batch_count: u64,
    backoff: Backoff,
    /// A separate backoff for replicas that lag while commands still succeed.
    write_concern_backoff: Backoff,
    /// A separate backoff for a shard that is unavailable while commands still succeed.
    shard_backoff: Backoff,
}

struct EncodedItem {
    item: Item,
    encoding: Encoding,
}

#[derive(Clone, Copy)]
enum WriteCommand {
    Insert,
    /// Replaces documents that have an older version.
    Update,
}

/// The result of one write command.
struct WrittenBatch {
    /// Each item, with the kind and message of its error.
    items: Vec<(EncodedItem, Option<(WriteErrorKind, String)>)>,
    /// Whether each item without an error was inserted or matched a document.
    all_matched: bool,
}

impl Mongo {
    pub(crate) fn open(
        config: &SinkConfig,
        target: &ConnectionString,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let context = format!("writing to MongoDB at {target}");
        let namespace = target.database().map(|database| (database, &*config.table));
        let (database, collection) = namespace.or_else(|| config.table.split_once('.')).ok_or_else(|| {
            Error::invalid("reading the store's URL", "it names no database")
                .hint("add /DATABASE after the hosts, or use --table DATABASE.COLLECTION")
        })?;
        let backoff = Backoff::new(stop);
        let client = Client::connect(target, database, stop);

        backoff.check_stop(&context)?;
        let mut mongo = Self {
            client: client.map_err(|error| match (&error, to_cli_error(&context, &error)) {
                // A server does not tell that it expects TLS, or that it does not.
                (::mongo::Error::Network(reason), error) if reason.contains("closed") && target.has_tls() => {
                    error.hint("the server may need a client certificate, or may not use TLS (?tls=false)")
                }
                (::mongo::Error::Network(reason), error) if reason.contains("closed") => {
                    error.hint("if the server requires TLS, add ?tls=true")
                }
                (_, error) => error,
            })?,
            context,
            collection: collection.to_owned(),
            write_concern: target.write_concern(),
            is_keyed_by_id: config.pk == "_id" && config.sk.is_none(),
            most_keys_existed: false,
            batch_count: 0,
            backoff,
            write_concern_backoff: Backoff::new(stop),
            shard_backoff: Backoff::new(stop),
        };
        if mongo.write_concern != rawdoc! { "w": "majority" } {
            mongo.check_write_concern()?;
        }

        Ok(mongo)
    }

    /// Runs an update that matches nothing. The server reports an invalid write concern with the same code as
    /// an invalid document, so it would otherwise reject every row.
    fn check_write_concern(&mut self) -> cli::Result<()> {
        let command = rawdoc! {
            "update": self.collection.as_str(),
            "updates": [{ "q": { "_id": { "$in": [] } }, "u": {} }],
            "writeConcern": self.write_concern.clone(),
        };
        let response = self.write(&command)?;
        response.map(drop).map_err(|reason| Error::invalid(&self.context, format!("write concern: {reason}")))
    }

    /// Runs a command, retrying after transient errors. An error that one document may have caused is
    /// `Ok(Err(message))`, since it does not end the run.
    fn call<T: DeserializeOwned>(&mut self, command: &RawDocumentBuf) -> cli::Result<Result<T, String>> {
        loop {
            match self.client.run(command) {
                Ok(response) => {
                    self.backoff.reset();
                    return Ok(Ok(response));
                }
                Err(error) if error.kind() == FaultKind::Unavailable => {
                    self.backoff.check_stop(&self.context)?;
                    cli::verbose(format!("{}; retrying", to_cli_error(&self.context, &error)));
                    self.backoff.wait(&self.context, error.code(), &error.to_string(), None)?;
                }
                Err(::mongo::Error::Command { code, message, .. })
                    if DOCUMENT_ERROR_CODES.contains(&code) =>
                {
                    return Ok(Err(message));
                }
                Err(error) => return Err(to_cli_error(&self.context, &error)),
            }
        }
    }

    /// Repeats a write command until its write concern is met. Before that, a new primary could lose the write.
    fn write(&mut self, command: &RawDocumentBuf) -> cli::Result<Result<WriteResponse, String>> {
        loop {
            match self.call(command)? {
                Ok(WriteResponse { write_concern_error: Some(error), .. }) => {
                    let reason = format!("write concern: {}", error.errmsg);
                    if error.is_permanent() {
                        return Err(Error::invalid(&self.context, reason));
                    }
                    cli::verbose(format!("{}: {reason}; retrying", self.context));
                    self.write_concern_backoff.wait(&self.context, "network", &reason, None)?;
                }
                result => {
                    self.write_concern_backoff.reset();
                    return Ok(result);
                }
            }
        }
    }

    fn write_command(&self, kind: WriteCommand, items: &[EncodedItem]) -> RawDocumentBuf {
        let collection = self.collection.as_str();
        let concern = self.write_concern.clone();
        let encodings = items.iter().map(|encoded| &encoded.encoding);

        match kind {
            WriteCommand::Insert => {
                let documents: RawArrayBuf = encodings.map(|encoding| &encoding.document).collect();
                rawdoc! { "insert": collection, "ordered": false, "writeConcern": concern, "documents": documents }
            }
            WriteCommand::Update => {
                let updates: RawArrayBuf = encodings.map(update_statement).collect();
                rawdoc! { "update": collection, "ordered": false, "writeConcern": concern, "updates": updates }
            }
        }
    }

    /// Runs a bulk write. One invalid document can fail the whole command, so a failed batch is bisected
    /// until that document is isolated and rejected.
    fn bulk_write(
        &mut self,
        kind: WriteCommand,
        mut items: Vec<EncodedItem>,
        outcomes: &mut PutOutcomes,
    ) -> cli::Result<Vec<WrittenBatch>> {
        match self.write(&self.write_command(kind, &items))? {
            Ok(response) => {
                let all_matched = response.n + response.write_errors.len() == items.len();
                let errors = response.write_errors.into_iter();
                let mut errors: HashMap<_, _> =
                    errors.map(|error| (error.index, (error.kind(), error.errmsg))).collect();
                let items =
                    items.into_iter().enumerate().map(|(index, encoded)| (encoded, errors.remove(&index)));
                Ok(vec![WrittenBatch { items: items.collect(), all_matched }])
            }
            Err(reason) if items.len() < 2 => {
                outcomes
                    .rejected
                    .extend(items.pop().map(|encoded| (encoded.item, RowError::whole_row(reason))));
                Ok(Vec::new())
            }
            Err(_) => {
                let second_half = items.split_off(items.len() / 2);
                let mut batches = self.bulk_write(kind, items, outcomes)?;
                batches.extend(self.bulk_write(kind, second_half, outcomes)?);
                Ok(batches)
            }
        }
    }

    /// Backs off if any items failed with a transient shard error, and adds them to `to_retry`.
    fn queue_retries(
        &mut self,
        transient: Vec<(EncodedItem, String)>,
        to_retry: &mut Vec<EncodedItem>,
    ) -> cli::Result<()> {
        match transient.first() {
            Some((_, reason)) => self.shard_backoff.wait(&self.context, "network", reason, None)?,
            None => self.shard_backoff.reset(),
        }
        to_retry.extend(transient.into_iter().map(|(encoded, _)| encoded));
        Ok(())
    }

    /// Inserts items. Returns those whose key already exists or that must be retried.
    fn insert(
        &mut self,
        items: Vec<EncodedItem>,
        outcomes: &mut PutOutcomes,
    ) -> cli::Result<Vec<EncodedItem>> {
        let item_count = items.len();
        let mut remaining_items = Vec::new();
        let mut transient_failures = Vec::new();
        for batch in self.bulk_write(WriteCommand::Insert, items, outcomes)? {
            for (encoded, error) in batch.items {
                match error {
                    None => outcomes.count_put(&encoded.item),
                    Some((WriteErrorKind::DuplicateId, _)) => remaining_items.push(encoded),
                    Some((WriteErrorKind::Transient, reason)) => transient_failures.push((encoded, reason)),
                    Some((WriteErrorKind::InvalidDocument, reason)) => {
                        outcomes.rejected.push((encoded.item, RowError::whole_row(reason)));
                    }
                }
            }
        }

        self.most_keys_existed = remaining_items.len() * 2 > item_count;
        self.queue_retries(transient_failures, &mut remaining_items)?;
        Ok(remaining_items)
    }

    /// Reads the stored versions and replaces older documents. Returns the items to try again: those whose
    /// key is absent, that may have raced with another writer, or that had a transient error.
    fn replace(
        &mut self,
        items: Vec<EncodedItem>,
        outcomes: &mut PutOutcomes,
    ) -> cli::Result<Vec<EncodedItem>> {
        let versions = self.fetch_versions(&items)?;
        let mut retry_items = Vec::new();
        let mut newer_items = Vec::new();
        let mut equal_items = Vec::new();
        for encoded in items {
            match versions.get(encoded.encoding.id.as_bytes()) {
                None => retry_items.push(encoded),
                Some(None) => {
                    let reason = format!("foreign: {} was not written by nosql-put", encoded.item.pk.text());
                    return Err(Error::invalid(&self.context, reason).hint(format!(
                        "a document without {VERSION_FIELD} already has a key of these rows"
                    )));
                }
                Some(Some(stored)) if *stored < encoded.encoding.version => newer_items.push(encoded),
                Some(Some(stored)) if *stored == encoded.encoding.version => equal_items.push(encoded),
                Some(Some(_)) => outcomes.stale += 1,
            }
        }

        outcomes.unchanged += equal_items.len() as u64;
        outcomes.tied += self.count_differing(&equal_items)?;
        if newer_items.is_empty() {
            return Ok(retry_items);
        }

        let mut transient_failures = Vec::new();
        for WrittenBatch { items, all_matched } in
            self.bulk_write(WriteCommand::Update, newer_items, outcomes)?
        {
            for (encoded, error) in items {
                match error {
                    Some((WriteErrorKind::Transient, reason)) => transient_failures.push((encoded, reason)),
                    Some((_, reason)) => outcomes.rejected.push((encoded.item, RowError::whole_row(reason))),
                    None if all_matched => outcomes.count_put(&encoded.item),
                    // The response does not say which updates matched, so the versions are read again.
                    None => retry_items.push(encoded),
                }
            }
        }

        self.queue_retries(transient_failures, &mut retry_items)?;
        Ok(retry_items)
    }

    /// Returns the stored version of each existing key; `None` for a document that nosql-put did not write.
    fn fetch_versions(&mut self, items: &[EncodedItem]) -> cli::Result<HashMap<Vec<u8>, Option<i64>>> {
        let ids: RawArrayBuf =
            items.iter().filter_map(|encoded| encoded.encoding.id.get(ID_FIELD).ok()?).collect();
        let command = rawdoc! {
            "find": self.collection.as_str(),
            "filter": { "_id": { "$in": ids } },
            "projection": { "_v": 1 },
            "batchSize": i64::try_from(items.len()).unwrap_or(i64::MAX),
            "singleBatch": true,
        };

        let response: FindResponse<StoredVersion> =
            self.call(&command)?.map_err(|reason| Error::invalid(&self.context, reason))?;
        let documents = response.cursor.first_batch.iter();
        Ok(documents
            .map(|stored| {
                (layout::canonical_id(&stored.id), stored.version.as_ref().and_then(layout::integer))
            })
            .collect())
    }

    /// Writes items with distinct keys, in as many commands as their size needs.
    fn put_with_retries(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        self.batch_count += 1;
        let mut pending_items = Vec::new();
        let mut pending_bytes = 0;
        for item in items {
            match layout::encode(&item, self.is_keyed_by_id) {
                Err(error) => outcomes.rejected.push((item, error)),
                Ok(encoding) => {
                    let bytes = encoding.id.as_bytes().len() + encoding.document.as_bytes().len();
                    if pending_bytes + bytes > MAX_BATCH_BYTES {
                        self.put_encoded(std::mem::take(&mut pending_items), outcomes)?;
                        pending_bytes = 0;
                    }
                    pending_bytes += bytes;
                    pending_items.push(EncodedItem { item, encoding });
                }
            }
        }

        self.put_encoded(pending_items, outcomes)
    }

    /// Inserts and updates in turn, until each item is stored, superseded or rejected.
    fn put_encoded(&mut self, mut items: Vec<EncodedItem>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        let is_probe = self.batch_count.is_multiple_of(PROBE_INTERVAL_BATCHES);
        let mut should_replace = self.most_keys_existed && !is_probe;
        let mut idle_rounds = 0;
        while let Some(first) = items.first() {
            self.backoff.check_stop(&self.context)?;
            if idle_rounds == MAX_IDLE_ROUNDS {
                let reason = format!("the key {} is neither free nor found", first.item.pk.text());
                return Err(Error::invalid(&self.context, reason)
                    .hint("the collection's collation may take different keys for equal"));
            }
            let item_count = items.len();
            items =
                if should_replace { self.replace(items, outcomes)? } else { self.insert(items, outcomes)? };
            idle_rounds = if items.len() < item_count { 0 } else { idle_rounds + 1 };
            should_replace = !should_replace;
        }

        Ok(())
    }
}

impl Store for Mongo {
    fn context(&self) -> &str {
        &self.context
    }

    fn fetch(&mut self, keys: &[RowKey], with_rows: bool) -> cli::Result<Vec<Option<Found>>> {
        self.read_items(keys, with_rows)
    }

    fn scan(&mut self, cursor: &mut ScanCursor, _: bool) -> cli::Result<Option<Vec<RowKey>>> {
        self.scan_keys(cursor)
    }

    fn validate(&self, item: &Item) -> Result<(), RowError> {
        layout::encode(item, self.is_keyed_by_id).map(drop)
    }

    fn batch_size(&self) -> usize {
        BATCH_SIZE
    }

    fn put(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        let numeric_items: Vec<_> = items.iter().filter_map(Item::with_numeric_key).collect();
        put_newest_first(items, outcomes, &mut |items, outcomes| self.put_with_retries(items, outcomes))?;
        if numeric_items.is_empty() {
            return Ok(());
        }
        // An ambiguous key matches two documents, a string and a number. Both are deleted, but counted once.
        put_newest_first(numeric_items, &mut PutOutcomes::default(), &mut |items, outcomes| {
            self.put_with_retries(items, outcomes)
        })
    }
}

/// The error codes that concern one document rather than the whole command: `BadValue`, `FailedToParse`,
/// `DollarPrefixedFieldName`, `DottedFieldName`, `ImmutableField`, `DocumentValidationFailure`,
/// `BSONObjectTooLarge`, `KeyTooLong`.
const DOCUMENT_ERROR_CODES: [i32; 8] = [2, 9, 52, 57, 66, 121, 10334, 17280];

fn update_statement(encoding: &Encoding) -> RawDocumentBuf {
    let mut filter = encoding.id.clone();
    filter.append(VERSION_FIELD, rawdoc! { "$lt": encoding.version });
    let mut statement = rawdoc! { "q": filter };
    statement.append(::mongo::bson::cstr!("u"), &encoding.document);
    statement
}

fn to_cli_error(context: &str, error: &::mongo::Error) -> Error {
    let reason = format!("{}: {error}", error.code());
    if error.kind() == FaultKind::Unavailable {
        return Error::unavailable(context, reason);
    }
    match error {
        ::mongo::Error::Auth(_) => Error::invalid(context, reason)
            .hint("--password file:PATH or env:NAME; ?authSource= names the database that knows the user"),
        _ => Error::invalid(context, reason),
    }
}
