//! The `MongoDB` store. New keys are inserted in bulk. For existing keys, the stored versions are read, and
//! older documents are replaced with a conditional update that is safe against concurrent writers.

use std::collections::HashMap;
use std::sync::Arc;

use ::mongo::{Client, ConnectionString, Document, Number, decode};
use cli::{Backoff, Error};
use fault::{Fault, FaultKind};
use process::StopSignal;
use records::RowError;
use serde_json::Value;

use crate::config::SinkConfig;
use crate::item::{Item, Key};
use crate::store::{PutOutcomes, Store, put_newest_first};

/// The number of items in a batch.
const BATCH_SIZE: usize = 1000;

/// The size at which a batch is split. A wire protocol message may have at most 48 MB.
const MAX_BATCH_BYTES: usize = 16 << 20;

/// The maximum size of a BSON document.
const MAX_DOCUMENT_BYTES: usize = 16 << 20;

/// The field that holds a document's version.
const VERSION_FIELD: &str = "_v";

/// The field that marks a tombstone.
const DELETED_FIELD: &str = "_deleted";

/// A writer of one `MongoDB` collection.
pub(crate) struct Mongo {
    context: String,
    client: Client,
    collection: String,
    /// Whether the row's own `_id` is the key.
    is_keyed_by_id: bool,
    /// Whether most keys of the last insert already existed.
    most_keys_existed: bool,
    batch_count: u64,
    backoff: Backoff,
    /// A separate backoff for a shard that is unavailable while commands still succeed.
    shard_backoff: Backoff,
}

/// An item with its BSON encoding.
struct EncodedItem {
    item: Item,
    /// `{_id: KEY}`.
    id: Document,
    /// The canonical form of the key, to match it with the documents in a response.
    canonical_key: String,
    document: Document,
}

/// The response to a bulk write.
struct WriteResponse {
    body: Value,
    /// The items that the command contained, in order.
    items: Vec<EncodedItem>,
}

impl Mongo {
    pub(crate) fn open(
        config: &SinkConfig,
        endpoint: ConnectionString,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let context = format!("writing to MongoDB at {endpoint}");
        let client = Client::new(endpoint, config.password.clone(), stop);
        let is_keyed_by_id = config.pk == "_id" && config.sk.is_none();
        let (collection, backoff, shard_backoff) =
            (config.table.clone(), Backoff::new(stop), Backoff::new(stop));
        let mut mongo = Self {
            context,
            client,
            collection,
            is_keyed_by_id,
            most_keys_existed: false,
            batch_count: 0,
            backoff,
            shard_backoff,
        };
        // A server that is unreachable at startup fails the run without retries.
        let ping = Document::new().int64("ping", 1);
        if let Err(error @ ::mongo::Error::Network(_)) = mongo.client.run(&ping, None) {
            return Err(Error::unavailable(&mongo.context, format!("{}: {error}", error.code())));
        }
        mongo.call(&ping, None)?;
        Ok(mongo)
    }

    /// Encodes an item. If it is invalid, adds it to the rejected items and returns `None`.
    fn encode_or_reject(&self, item: Item, outcomes: &mut PutOutcomes) -> Option<EncodedItem> {
        match self.encode(&item) {
            Ok((id, document)) => {
                let key = decode(&id.to_bytes()).map(|id| canonical_key(&id["_id"])).unwrap_or_default();
                Some(EncodedItem { item, id, canonical_key: key, document })
            }
            Err(error) => {
                outcomes.rejected.push((item, error));
                None
            }
        }
    }

    /// Encodes an item's key, as `{_id: KEY}`, and its document.
    fn encode(&self, item: &Item) -> Result<(Document, Document), RowError> {
        let id = match &item.sk {
            None => append_key(Document::new(), "_id", &item.pk)?,
            Some(sk) => {
                let composite_id = append_key(append_key(Document::new(), "pk", &item.pk)?, "sk", sk)?;
                Document::new().document("_id", &composite_id)
            }
        };
        let version = i64::try_from(item.version)
            .map_err(|_| RowError { rule: Some("version"), ..RowError::whole_row("a version above 2^63") })?;
        let reserved_fields = if self.is_keyed_by_id {
            &[VERSION_FIELD, DELETED_FIELD][..]
        } else {
            &[VERSION_FIELD, DELETED_FIELD, "_id"]
        };
        let row = match &item.row {
            Some(row) => Document::from_json_with_reserved(row, reserved_fields).map_err(to_bad_row)?,
            None => Document::new().bool(DELETED_FIELD, true),
        };
        let document = match &item.row {
            Some(_) if self.is_keyed_by_id => row,
            _ => id.clone().with_fields(&row),
        };
        let document = document.int64(VERSION_FIELD, version);
        if document.encoded_len() > MAX_DOCUMENT_BYTES {
            return Err(RowError { rule: Some("size"), ..RowError::whole_row("larger than 16 MB") });
        }
        Ok((id, document))
    }

    /// Runs a command, retrying after transient errors.
    fn call(&mut self, command: &Document, sequence: Option<(&str, &[Document])>) -> cli::Result<Value> {
        match self.try_call(command, sequence)? {
            Ok(response) => Ok(response),
            Err(reason) => Err(Error::invalid(&self.context, reason)),
        }
    }

    /// Like [`Self::call`], but returns an error that one document caused as `Ok(Err(message))`, since it
    /// does not end the run.
    fn try_call(
        &mut self,
        command: &Document,
        sequence: Option<(&str, &[Document])>,
    ) -> cli::Result<Result<Value, String>> {
        loop {
            let error = match self.client.run(command, sequence) {
                // The write has not reached a majority, so a new primary could lose it.
                Ok(response) if response["writeConcernError"].is_object() => {
                    let reason =
                        response["writeConcernError"]["errmsg"].as_str().unwrap_or_default().to_owned();
                    self.backoff.wait(&self.context, "network", &reason, None)?;
                    continue;
                }
                Ok(response) => {
                    self.backoff.reset();
                    return Ok(Ok(response));
                }
                Err(error) => error,
            };
            let reason = error.to_string();
            if error.kind() == FaultKind::Unavailable {
                self.backoff.wait(&self.context, error.code(), &reason, None)?;
                continue;
            }
            match error {
                ::mongo::Error::Command { code, message, .. } if DOCUMENT_ERROR_CODES.contains(&code) => {
                    return Ok(Err(message));
                }
                ::mongo::Error::Auth(_) => {
                    return Err(Error::invalid(&self.context, format!("auth: {reason}"))
                        .hint("--password file:PATH or env:NAME; ?authSource= names the database that knows the user"));
                }
                other => return Err(Error::invalid(&self.context, format!("{}: {reason}", other.code()))),
            }
        }
    }

    /// Runs a bulk write. One invalid document can fail the whole command, so a failed batch is bisected
    /// until that document is isolated and rejected.
    fn bulk_write(
        &mut self,
        command: &Document,
        sequence_name: &str,
        items: Vec<EncodedItem>,
        to_document: &dyn Fn(&EncodedItem) -> Document,
        outcomes: &mut PutOutcomes,
    ) -> cli::Result<Vec<WriteResponse>> {
        let documents: Vec<_> = items.iter().map(to_document).collect();
        let reason = match self.try_call(command, Some((sequence_name, &documents)))? {
            Ok(response) => return Ok(vec![WriteResponse { body: response, items }]),
            Err(reason) => reason,
        };
        let mut first_half = items;
        if first_half.len() < 2 {
            outcomes.rejected.extend(
                first_half.into_iter().map(|encoded| (encoded.item, RowError::whole_row(reason.clone()))),
            );
            return Ok(Vec::new());
        }
        let second_half = first_half.split_off(first_half.len() / 2);
        let mut responses = self.bulk_write(command, sequence_name, first_half, to_document, outcomes)?;
        responses.extend(self.bulk_write(command, sequence_name, second_half, to_document, outcomes)?);
        Ok(responses)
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
        let (item_count, mut remaining_items, mut transient_failures) = (items.len(), Vec::new(), Vec::new());
        let command = with_write_options(Document::new().string("insert", &self.collection));
        for WriteResponse { body, items } in
            self.bulk_write(&command, "documents", items, &|encoded| encoded.document.clone(), outcomes)?
        {
            let mut errors = write_errors(&body);
            for (index, encoded) in items.into_iter().enumerate() {
                match errors.remove(&index) {
                    None => count_put(&encoded.item, outcomes),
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
        let (mut retry_items, mut newer_items) = (Vec::new(), Vec::new());
        for encoded in items {
            match versions.get(&encoded.canonical_key) {
                None => retry_items.push(encoded),
                Some(None) => {
                    let reason = format!("foreign: {} was not written by nosql-put", encoded.item.pk.text());
                    return Err(Error::invalid(&self.context, reason).hint(format!(
                        "a document without {VERSION_FIELD} already has a key of these rows"
                    )));
                }
                Some(Some(stored)) if *stored < encoded.item.version => newer_items.push(encoded),
                Some(Some(stored)) if *stored == encoded.item.version => outcomes.unchanged += 1,
                Some(Some(_)) => outcomes.stale += 1,
            }
        }
        if newer_items.is_empty() {
            return Ok(retry_items);
        }
        let command = with_write_options(Document::new().string("update", &self.collection));
        let to_update_statement = |encoded: &EncodedItem| {
            let version = i64::try_from(encoded.item.version).unwrap_or(i64::MAX);
            let older_version_filter = Document::new().int64("$lt", version);
            let filter = encoded.id.clone().document(VERSION_FIELD, &older_version_filter);
            Document::new().document("q", &filter).document("u", &encoded.document)
        };
        let mut transient_failures = Vec::new();
        for WriteResponse { body, items } in
            self.bulk_write(&command, "updates", newer_items, &to_update_statement, outcomes)?
        {
            let mut errors = write_errors(&body);
            let replaced_count = body["n"].as_u64().unwrap_or_default();
            let all_matched = replaced_count + errors.len() as u64 == items.len() as u64;
            for (index, encoded) in items.into_iter().enumerate() {
                match errors.remove(&index) {
                    Some((WriteErrorKind::Transient, reason)) => transient_failures.push((encoded, reason)),
                    Some((_, reason)) => outcomes.rejected.push((encoded.item, RowError::whole_row(reason))),
                    None if all_matched => count_put(&encoded.item, outcomes),
                    // The response does not say which updates matched, so the versions are read again.
                    None => retry_items.push(encoded),
                }
            }
        }
        self.queue_retries(transient_failures, &mut retry_items)?;
        Ok(retry_items)
    }

    /// Returns the stored version of each existing key; `None` for a document that nosql-put did not write.
    fn fetch_versions(&mut self, items: &[EncodedItem]) -> cli::Result<HashMap<String, Option<u64>>> {
        let id_filters = items.iter().enumerate();
        let id_filters = id_filters.fold(Document::new(), |id_filters, (index, encoded)| {
            id_filters.document(&index.to_string(), &encoded.id)
        });
        let filter = Document::new().array("$or", &id_filters);
        let command = Document::new()
            .string("find", &self.collection)
            .document("filter", &filter)
            .document("projection", &Document::new().int64(VERSION_FIELD, 1))
            .int64("batchSize", i64::try_from(items.len()).unwrap_or(i64::MAX))
            .bool("singleBatch", true);
        let mut response = self.call(&command, None)?;
        let documents =
            response["cursor"]["firstBatch"].as_array_mut().map(std::mem::take).unwrap_or_default();
        Ok(documents
            .into_iter()
            .map(|document| (canonical_key(&document["_id"]), document[VERSION_FIELD].as_u64()))
            .collect())
    }
}

impl Mongo {
    /// Writes items with distinct keys, until each is stored, superseded or rejected.
    fn put_with_retries(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        // While most keys exist, every 16th batch still starts with an insert, to detect that keys are new
        // again.
        self.batch_count += 1;
        let mut should_replace = self.most_keys_existed && !self.batch_count.is_multiple_of(16);
        let (mut pending_items, mut pending_bytes) = (Vec::new(), 0);
        let mut remaining_items = items.into_iter().peekable();
        while let Some(item) = remaining_items.next() {
            if let Some(encoded) = self.encode_or_reject(item, outcomes) {
                pending_bytes += encoded.document.encoded_len();
                pending_items.push(encoded);
            }
            if pending_bytes < MAX_BATCH_BYTES && remaining_items.peek().is_some() {
                continue;
            }
            while !pending_items.is_empty() {
                self.backoff.check_stop(&self.context)?;
                pending_items = if should_replace {
                    self.replace(pending_items, outcomes)?
                } else {
                    self.insert(pending_items, outcomes)?
                };
                should_replace = !should_replace;
            }
            pending_bytes = 0;
        }
        Ok(())
    }
}

impl Store for Mongo {
    fn validate(&self, item: &Item) -> Result<(), RowError> {
        self.encode(item).map(|_| ())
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
const DOCUMENT_ERROR_CODES: [i64; 8] = [2, 9, 52, 57, 66, 121, 10334, 17280];

/// Makes a write unordered, with the write concern `majority`, so that it survives a failover.
fn with_write_options(command: Document) -> Document {
    command.bool("ordered", false).document("writeConcern", &Document::new().string("w", "majority"))
}

fn count_put(item: &Item, outcomes: &mut PutOutcomes) {
    if item.row.is_some() { outcomes.written += 1 } else { outcomes.deleted += 1 }
}

/// The reason why one item of a bulk write failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteErrorKind {
    /// A document with this `_id` already exists.
    DuplicateId,
    /// The shard or its primary is temporarily unavailable.
    Transient,
    InvalidDocument,
}

/// Returns the kind and message of each entry in `writeErrors`, by the index of its item.
fn write_errors(response: &Value) -> HashMap<usize, (WriteErrorKind, String)> {
    let errors = response["writeErrors"].as_array().map(Vec::as_slice).unwrap_or_default();
    let error = |error: &Value| {
        let index = usize::try_from(error["index"].as_u64()?).ok()?;
        // Code 11000 is DuplicateKey. `keyPattern` tells `_id` from other unique indexes.
        let is_id_index = error["keyPattern"].as_object().is_none_or(|pattern| pattern.contains_key("_id"));
        let kind = match error["code"].as_i64() {
            Some(11000) if is_id_index => WriteErrorKind::DuplicateId,
            Some(code) if ::mongo::is_retryable_code(code) => WriteErrorKind::Transient,
            _ => WriteErrorKind::InvalidDocument,
        };
        Some((index, (kind, error["errmsg"].as_str().unwrap_or_default().to_owned())))
    };
    errors.iter().filter_map(error).collect()
}

/// Appends a key component to a document. A numeric key becomes a BSON number, whatever its notation.
fn append_key(document: Document, name: &str, key: &Key) -> Result<Document, RowError> {
    match key {
        Key::Text(text) | Key::Ambiguous(text) => Ok(document.string(name, text)),
        Key::Number(text) => match Number::parse(text) {
            Some(number) => Ok(document.number(name, number)),
            None => {
                Err(RowError { rule: Some("key"), ..RowError::whole_row("a number of more than 34 digits") })
            }
        },
    }
}

/// Returns a canonical string for an `_id`, which is equal for values that `MongoDB` considers equal, such as
/// 1 and 1.0.
fn canonical_key(id: &Value) -> String {
    match id {
        Value::Number(number) => match number.as_f64().filter(|_| !number.is_i64()) {
            Some(double) if double.fract() == 0.0 && double.abs() < 9e15 => format!("{double:.0}"),
            _ => number.to_string(),
        },
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| format!("{name}\0{}\0", canonical_key(value))).collect()
        }
        other => other.to_string(),
    }
}

fn to_bad_row(error: ::mongo::EncodeError) -> RowError {
    RowError { field: error.field, rule: error.rule, message: error.message }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn canonical_keys_ignore_the_numeric_type() {
        assert_eq!(canonical_key(&json!(1.0)), canonical_key(&json!(1)));
        assert_ne!(canonical_key(&json!("1")), canonical_key(&json!(1)));
        let key = |key: Key| {
            let id = append_key(Document::new(), "_id", &key).unwrap();
            canonical_key(&decode(&id.to_bytes()).unwrap()["_id"])
        };
        let digits = "12345678901234567890";
        assert_ne!(key(Key::Text(digits.into())), key(Key::Number(digits.into())));
        assert_ne!(
            canonical_key(&json!({"pk": "a", "sk": "b"})),
            canonical_key(&json!({"pk": "ab", "sk": ""}))
        );
    }

    #[test]
    fn indexes_write_errors_by_document() {
        let response =
            json!({"n": 1, "writeErrors": [{"index": 2, "code": 11000, "errmsg": "E11000 duplicate"}]});
        assert_eq!(write_errors(&response)[&2].0, WriteErrorKind::DuplicateId);
        assert!(write_errors(&json!({"n": 3})).is_empty());
    }

    #[test]
    fn a_duplicate_in_another_unique_index_is_an_invalid_document() {
        let error_kind = |index: Value| {
            let error = json!({"index": 0, "code": 11000, "keyPattern": index, "errmsg": "E11000 duplicate"});
            write_errors(&json!({"writeErrors": [error]}))[&0].0
        };
        assert_eq!(
            (error_kind(json!({"_id": 1})), error_kind(json!({"email": 1}))),
            (WriteErrorKind::DuplicateId, WriteErrorKind::InvalidDocument)
        );
    }

    #[test]
    fn an_unavailable_shard_is_a_transient_error() {
        for (code, expected) in [
            (133, WriteErrorKind::Transient),
            (189, WriteErrorKind::Transient),
            (121, WriteErrorKind::InvalidDocument),
        ] {
            let response =
                json!({"ok": 1, "n": 0, "writeErrors": [{"index": 0, "code": code, "errmsg": ""}]});
            assert_eq!(write_errors(&response)[&0].0, expected, "{code}");
        }
    }
}
