//! The `DynamoDB` store: one conditional `PutItem` per item, with several requests in flight.

mod read;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aws::{ApiError, DYNAMODB, Options, Service};
use aws_options::AwsConnection;
use cli::{Backoff, Context, Error};
use fault::Fault;
use process::StopSignal;
use records::RowError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use values::number;

use crate::config::SinkConfig;
use crate::item::{Item, Key, RowKey};
use crate::store::{Found, PutOutcomes, ScanCursor, Store, put_newest_first};

const BATCH_SIZE: usize = 256;

/// The maximum number of concurrent requests.
const MAX_CONCURRENCY: usize = 16;

/// The maximum size of an item, as `DynamoDB` calculates it.
const MAX_ITEM_BYTES: usize = 400 << 10;

const MAX_NESTING_DEPTH: usize = 32;

const VERSION_ATTRIBUTE: &str = "_v";

const DELETED_ATTRIBUTE: &str = "_deleted";

/// The attribute that holds the position of a change at its source.
const POSITION_ATTRIBUTE: &str = "_pos";

/// The value of [`Key::State`] in a numeric key attribute.
const STATE_NUMBER: &str = "-0.000000000000000000000000000000000000001";

/// A writer of one `DynamoDB` table.
pub(crate) struct Dynamo {
    context: String,
    service: Service,
    table: String,
    partition_key: KeyAttribute,
    sort_key: Option<KeyAttribute>,
    /// The current number of concurrent requests. It is halved on throttling and doubled after a round
    /// without retries.
    concurrency: usize,
    backoff: Backoff,
}

/// A key attribute of the table, and the row field that supplies its value.
#[derive(Clone, Debug, Default)]
struct KeyAttribute {
    name: String,
    is_number: bool,
    field: String,
    max_bytes: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TableDescription {
    table_status: Option<String>,
    key_schema: Vec<KeyDescription>,
    attribute_definitions: Vec<KeyDescription>,
}

#[derive(Deserialize)]
struct KeyDescription {
    #[serde(rename = "AttributeName")]
    name: String,
    /// `HASH` or `RANGE` in the key schema; `S`, `N` or `B` in a definition.
    #[serde(rename = "KeyType", alias = "AttributeType")]
    kind: String,
}

enum PutOutcome {
    Written,
    /// The table has the same version; holds whether its item differs.
    Unchanged(bool),
    Stale,
    /// The item is invalid, so a retry cannot succeed.
    Rejected(RowError),
    /// A transient error: its code, its message and the server's `Retry-After` delay.
    Retry(&'static str, String, Option<Duration>),
    Failed(Error),
}

enum CallError {
    /// The condition failed. Holds the stored item, which has the same or a newer version, or none at all.
    ConditionFailed(Value),
    InvalidItem(String),
    Transient(&'static str, String, Option<Duration>),
    Fatal(Error),
}

impl Dynamo {
    pub(crate) fn open(
        config: &SinkConfig,
        aws_connection: AwsConnection,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let context = format!("writing to DynamoDB's {}", config.table);
        let AwsConnection { options, max_attempts } = aws_connection;
        let endpoint = config.url.clone().or(options.endpoint);
        let service = Service::new(DYNAMODB, Options { endpoint, ..options })
            .map_err(|reason| Error::invalid(&context, reason))?;
        let backoff = Backoff::new(stop).with_max_retries(max_attempts);
        let table = config.table.clone();
        let partition_key = KeyAttribute::default();
        let mut dynamo = Self {
            context,
            service,
            table,
            partition_key,
            sort_key: None,
            concurrency: MAX_CONCURRENCY,
            backoff,
        };
        let table_description = dynamo.describe_table()?;
        (dynamo.partition_key, dynamo.sort_key) = parse_key_schema(&table_description, config)
            .map_err(|reason| Error::invalid(&dynamo.context, reason))?;
        Ok(dynamo)
    }

    /// Returns the table's description, waiting while the table is being created.
    fn describe_table(&mut self) -> cli::Result<TableDescription> {
        loop {
            let response = self.call_with_retries("DescribeTable", &json!({"TableName": self.table}))?;
            let table: TableDescription =
                aws::parse_field("DescribeTable", &response, "Table").context(&self.context)?;
            if table.table_status.as_deref() != Some("CREATING") {
                return Ok(table);
            }
            self.backoff.wait(&self.context, "throttled", "the table is being created", None)?;
        }
    }

    /// Calls an action that only reads, and retries it after transient errors.
    fn call_with_retries<T: DeserializeOwned>(&mut self, action: &str, body: &Value) -> cli::Result<T> {
        loop {
            self.backoff.check_stop(&self.context)?;
            match self.call(action, body) {
                Ok(response) => return aws::parse_response(action, &response).context(&self.context),
                Err(CallError::Transient(code, reason, retry_after)) => {
                    self.backoff.wait(&self.context, code, &reason, retry_after)?;
                }
                Err(CallError::Fatal(error)) => return Err(error),
                Err(CallError::InvalidItem(reason)) => return Err(Error::invalid(&self.context, reason)),
                Err(CallError::ConditionFailed(_)) => {
                    return Err(Error::invalid(&self.context, "unexpected answer"));
                }
            }
        }
    }

    fn call(&self, action: &str, body: &Value) -> Result<Value, CallError> {
        self.service.call(action, body).map_err(|error| self.classify_error(error))
    }

    fn classify_error(&self, mut error: ApiError) -> CallError {
        if let Some(code) = error.retry_reason() {
            return CallError::Transient(code, error.to_string(), error.retry_after);
        }

        match &*error.code {
            "ConditionalCheckFailedException" => CallError::ConditionFailed(error.body["Item"].take()),
            "ValidationException" | "ItemCollectionSizeLimitExceededException" => {
                CallError::InvalidItem(error.message)
            }
            "ResourceNotFoundException" => {
                CallError::Fatal(Error::invalid(&self.context, format!("no_such_table: {}", error.message)))
            }
            _ => CallError::Fatal(match error.hint() {
                Some(hint) => Error::invalid(&self.context, error).hint(hint),
                None => Error::invalid(&self.context, error),
            }),
        }
    }

    /// Converts an item to its `DynamoDB` attributes, including the key and the version.
    fn attributes(&self, item: &Item) -> Result<Map<String, Value>, RowError> {
        let mut size_bytes = 0;
        let mut attributes = match &item.row {
            Some(row) => encode_row(row, &mut size_bytes)?,
            None => Map::from_iter([(DELETED_ATTRIBUTE.to_owned(), json!({"BOOL": true}))]),
        };
        let key_parts =
            [(Some(&self.partition_key), Some(&item.pk)), (self.sort_key.as_ref(), item.sk.as_ref())];

        for (key_attribute, key) in
            key_parts.into_iter().filter_map(|(key_attribute, key)| key_attribute.zip(key))
        {
            let key_value = key_attribute.encode(key)?;
            if key_attribute.field != key_attribute.name
                && attributes.get(&key_attribute.name).is_some_and(|existing| *existing != key_value)
            {
                let reason = format!("the table's key has this name, and is {}", key_attribute.field);
                return Err(RowError::field(&key_attribute.name, "name", reason));
            }
            size_bytes += key_attribute.name.len() + key.text().len();
            attributes.insert(key_attribute.name.clone(), key_value);
        }

        attributes.insert(VERSION_ATTRIBUTE.to_owned(), json!({"N": item.version.to_string()}));
        if let Some(position) = &item.position
            && attributes.insert(POSITION_ATTRIBUTE.to_owned(), json!({"S": position})).is_some()
        {
            return Err(RowError::field(POSITION_ATTRIBUTE, "name", "this field name is reserved"));
        }
        if size_bytes > MAX_ITEM_BYTES {
            return Err(RowError { rule: Some("size"), ..RowError::whole_row("larger than 400 KB") });
        }
        Ok(attributes)
    }

    fn put_item(&self, item: &Item) -> PutOutcome {
        let attributes = match self.attributes(item) {
            Ok(attributes) => attributes,
            Err(bad) => return PutOutcome::Rejected(bad),
        };
        let body = json!({
            "TableName": self.table,
            "Item": attributes,
            "ConditionExpression": "attribute_not_exists(#k) OR #v < :v",
            "ExpressionAttributeNames": {"#k": self.partition_key.name, "#v": VERSION_ATTRIBUTE},
            "ExpressionAttributeValues": {":v": {"N": item.version.to_string()}},
            "ReturnValuesOnConditionCheckFailure": "ALL_OLD",
        });

        match self.call("PutItem", &body) {
            Ok(_) => PutOutcome::Written,
            Err(CallError::ConditionFailed(existing)) => {
                let version =
                    existing[VERSION_ATTRIBUTE]["N"].as_str().and_then(|version| version.parse::<u64>().ok());
                match version {
                    Some(version) if version == item.version => {
                        PutOutcome::Unchanged(!is_same_value(&existing, &body["Item"]))
                    }
                    Some(_) => PutOutcome::Stale,
                    None => PutOutcome::Failed(
                        Error::invalid(
                            &self.context,
                            format!("foreign: {} was not written by nosql-put", item.pk.text()),
                        )
                        .hint(format!("an item without {VERSION_ATTRIBUTE} already has a key of these rows")),
                    ),
                }
            }
            Err(CallError::InvalidItem(reason)) if reason.contains("size") => {
                PutOutcome::Rejected(RowError { rule: Some("size"), ..RowError::whole_row(reason) })
            }
            Err(CallError::InvalidItem(reason)) => PutOutcome::Rejected(RowError::whole_row(reason)),
            Err(CallError::Transient(code, reason, retry_after)) => {
                PutOutcome::Retry(code, reason, retry_after)
            }
            Err(CallError::Fatal(error)) => PutOutcome::Failed(error),
        }
    }

    /// Puts items concurrently until one fails or must be retried. Items that were not attempted get `None`.
    fn put_concurrently(&self, items: &[Item]) -> Vec<Option<PutOutcome>> {
        let outcomes: Vec<_> = items.iter().map(|_| Mutex::new(None)).collect();
        let next_index = AtomicUsize::new(0);
        let should_stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for _ in 0..self.concurrency.min(items.len()) {
                scope.spawn(|| {
                    while !should_stop.load(Ordering::Relaxed) {
                        let index = next_index.fetch_add(1, Ordering::Relaxed);
                        let Some(item) = items.get(index) else { return };
                        let outcome = self.put_item(item);
                        if matches!(outcome, PutOutcome::Retry(..) | PutOutcome::Failed(_)) {
                            should_stop.store(true, Ordering::Relaxed);
                        }
                        *outcomes[index].lock().unwrap_or_else(PoisonError::into_inner) = Some(outcome);
                    }
                });
            }
        });
        outcomes.into_iter().map(|slot| slot.into_inner().unwrap_or_else(PoisonError::into_inner)).collect()
    }
}

impl Store for Dynamo {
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
        self.attributes(item).map(|_| ())
    }

    fn batch_size(&self) -> usize {
        BATCH_SIZE
    }

    fn put(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        put_newest_first(items, outcomes, &mut |items, outcomes| self.put_with_retries(items, outcomes))
    }
}

impl Dynamo {
    /// Puts items with distinct keys, retrying until each is written, superseded or rejected.
    fn put_with_retries(&mut self, items: Vec<Item>, outcomes: &mut PutOutcomes) -> cli::Result<()> {
        let mut pending_items = items;
        while !pending_items.is_empty() {
            self.backoff.check_stop(&self.context)?;
            let put_outcomes = self.put_concurrently(&pending_items);
            let mut retry_items = Vec::new();
            let mut transient_error = None;
            let mut fatal_error = None;
            let pending_count = pending_items.len();

            for (item, outcome) in pending_items.into_iter().zip(put_outcomes) {
                match outcome {
                    None => retry_items.push(item),
                    Some(PutOutcome::Written) if item.row.is_some() => outcomes.written += 1,
                    Some(PutOutcome::Written) => outcomes.deleted += 1,
                    Some(PutOutcome::Unchanged(differs)) => {
                        outcomes.unchanged += 1;
                        outcomes.tied += u64::from(differs);
                    }
                    Some(PutOutcome::Stale) => outcomes.stale += 1,
                    Some(PutOutcome::Rejected(bad)) => outcomes.rejected.push((item, bad)),
                    Some(PutOutcome::Retry(code, reason, retry_after)) => {
                        transient_error = Some((code, reason, retry_after));
                        retry_items.push(item);
                    }
                    Some(PutOutcome::Failed(error)) => fatal_error = Some(error),
                }
            }

            if let Some(error) = fatal_error {
                return Err(error);
            }
            if retry_items.len() < pending_count {
                self.backoff.reset();
            }

            if let Some((code, reason, retry_after)) = transient_error {
                if code == "throttled" {
                    self.concurrency = (self.concurrency / 2).max(1);
                }
                self.backoff.wait(&self.context, code, &reason, retry_after)?;
            } else {
                self.concurrency = (self.concurrency * 2).min(MAX_CONCURRENCY);
            }
            pending_items = retry_items;
        }

        Ok(())
    }
}

impl KeyAttribute {
    fn encode(&self, key: &Key) -> Result<Value, RowError> {
        let invalid_key = |reason: String| RowError::field(&self.field, "key", reason);
        match (key, self.is_number) {
            (Key::Number(text) | Key::Ambiguous(text), true) => encode_number(text)
                .map_err(|error| RowError { field: Some(self.field.clone()), rule: Some("key"), ..error }),
            (Key::State, true) => Ok(json!({"N": STATE_NUMBER})),
            (Key::Text(_), true) => Err(invalid_key(format!("the table's {} is a number", self.name))),
            (key, false) if key.text().len() > self.max_bytes => {
                Err(invalid_key(format!("longer than {} bytes", self.max_bytes)))
            }
            (key, false) => Ok(json!({"S": key.text()})),
        }
    }
}

/// Returns the partition key and the sort key from a table's description.
fn parse_key_schema(
    table: &TableDescription,
    config: &SinkConfig,
) -> Result<(KeyAttribute, Option<KeyAttribute>), String> {
    let find_key = |key_type: &str, field: &str, max_bytes| {
        let Some(key) = table.key_schema.iter().find(|key| key.kind == key_type) else { return Ok(None) };
        let name = key.name.clone();
        match table.attribute_definitions.iter().find(|key| key.name == name).map(|key| &*key.kind) {
            Some(kind @ ("S" | "N")) => {
                Ok(Some(KeyAttribute { name, is_number: kind == "N", field: field.to_owned(), max_bytes }))
            }
            Some(_) => Err(format!("the table's {name} is binary, which rows cannot have")),
            None => Err(format!("the response to DescribeTable does not define the key {name}")),
        }
    };

    let partition_key =
        find_key("HASH", &config.pk, 2048)?.ok_or("the response to DescribeTable has no key")?;
    let sort_key = find_key("RANGE", config.sk.as_deref().unwrap_or_default(), 1024)?;
    match (&sort_key, &config.sk) {
        (Some(key), None) => Err(format!("the table has a sort key {}: --sk FIELD is missing", key.name)),
        (None, Some(_)) => Err("the table has no sort key, but --sk names one".to_owned()),
        _ => Ok((partition_key, sort_key)),
    }
}

/// Compares items or attribute values. The server changes the order of names and the notation of numbers.
fn is_same_value(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Object(a), Value::Object(b)) => {
            let is_same_field = |(name, value): (&String, &Value)| match (value, b.get(name)) {
                (Value::String(m), Some(Value::String(n))) if name == "N" => {
                    number::canonical(m) == number::canonical(n)
                }
                (value, other) => other.is_some_and(|other| is_same_value(value, other)),
            };
            a.len() == b.len() && a.iter().all(is_same_field)
        }
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same_value(a, b))
        }
        _ => a == b,
    }
}

/// Converts the fields of a row to attributes, and adds their size to `size`.
fn encode_row(row: &[u8], size: &mut usize) -> Result<Map<String, Value>, RowError> {
    let row_fields: BTreeMap<String, &RawValue> =
        serde_json::from_slice(row).map_err(|error| RowError::whole_row(error.to_string()))?;
    let mut attributes = Map::new();
    for (name, value) in row_fields {
        if [VERSION_ATTRIBUTE, DELETED_ATTRIBUTE].contains(&&*name) {
            return Err(RowError::field(&name, "name", "this field name is reserved"));
        }
        *size += name.len();
        let value = encode_value(value, 1, size)
            .map_err(|error| RowError { field: error.field.or(Some(name.clone())), ..error })?;
        attributes.insert(name, value);
    }

    Ok(attributes)
}

/// Converts a JSON value to an attribute value, and adds a lower bound of its size to `size`.
fn encode_value(raw: &RawValue, depth: usize, size: &mut usize) -> Result<Value, RowError> {
    let json_text = raw.get();
    let invalid_json = |error: serde_json::Error| RowError::whole_row(error.to_string());
    if depth > MAX_NESTING_DEPTH {
        return Err(RowError { rule: Some("size"), ..RowError::whole_row("nested deeper than 32 levels") });
    }

    *size += 1;
    Ok(match json_text.as_bytes().first() {
        Some(b'{') => {
            let fields: BTreeMap<String, &RawValue> =
                serde_json::from_str(json_text).map_err(invalid_json)?;
            let mut attributes = Map::new();
            for (name, value) in fields {
                *size += name.len();
                let value = encode_value(value, depth + 1, size)?;
                attributes.insert(name, value);
            }
            json!({"M": attributes})
        }
        Some(b'[') => {
            let values: Vec<&RawValue> = serde_json::from_str(json_text).map_err(invalid_json)?;
            let values = values.into_iter().map(|value| encode_value(value, depth + 1, size));
            json!({"L": values.collect::<Result<Vec<_>, _>>()?})
        }
        Some(b'"') => {
            let string_value: String = serde_json::from_str(json_text).map_err(invalid_json)?;
            *size += string_value.len().saturating_sub(1);
            json!({"S": string_value})
        }
        Some(b'n') => json!({"NULL": true}),
        Some(b't') => json!({"BOOL": true}),
        Some(b'f') => json!({"BOOL": false}),
        _ => encode_number(json_text)?,
    })
}

/// Encodes a number. `DynamoDB` allows at most 38 significant digits and magnitudes from 1e-130 to below
/// 1e126.
fn encode_number(text: &str) -> Result<Value, RowError> {
    let invalid_number = |reason: &str| RowError { rule: Some("number"), ..RowError::whole_row(reason) };
    let literal =
        values::number::Literal::parse(text).ok_or_else(|| invalid_number("its exponent is too large"))?;
    let Some(powers) = literal.significant_powers() else { return Ok(json!({"N": "0"})) };
    if powers.end - powers.start > 38 {
        return Err(invalid_number("more than 38 digits"));
    }
    if !(-130..=125).contains(&(powers.end - 1)) {
        return Err(invalid_number("not between 1e-130 and 1e126"));
    }

    Ok(json!({"N": text}))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(row: &str) -> Result<Value, (Option<String>, Option<&'static str>, String)> {
        let details = |error: RowError| (error.field, error.rule, error.message);
        encode_row(row.as_bytes(), &mut 0).map(Value::Object).map_err(details)
    }

    #[test]
    fn encodes_a_row_without_losing_digits() {
        assert_eq!(
            encode(
                r#"{"s":"é\n","n":12345678901234567890.123456789,"b":true,"z":null,"l":[1,""],"m":{"a":-0.0}}"#
            ),
            Ok(json!({
                "s": {"S": "é\n"}, "n": {"N": "12345678901234567890.123456789"}, "b": {"BOOL": true},
                "z": {"NULL": true}, "l": {"L": [{"N": "1"}, {"S": ""}]}, "m": {"M": {"a": {"N": "0"}}},
            }))
        );
    }

    #[test]
    fn reports_the_field_that_dynamodb_cannot_store() {
        let deeply_nested_row = format!("{{\"d\":{}1{}}}", "[".repeat(33), "]".repeat(33));
        for (row, field, rule) in [
            (r#"{"_v":1}"#, "_v", "name"),
            (r#"{"x":1e126}"#, "x", "number"),
            (r#"{"x":[0.1e-130]}"#, "x", "number"),
            (r#"{"x":123456789012345678901234567890123456789}"#, "x", "number"),
            (&*deeply_nested_row, "d", "size"),
        ] {
            let error = encode(row).unwrap_err();
            assert_eq!((error.0.as_deref(), error.1), (Some(field), Some(rule)), "{row}");
        }

        for valid in ["1e125", "1e-130", "123e123", "1230000000000000000000000000000000000000000"] {
            assert!(encode(&format!("{{\"x\":{valid}}}")).is_ok(), "{valid}");
        }
        assert!(encode("[1]").is_err());
    }

    #[test]
    fn encodes_keys_by_the_key_schema() {
        let config = |sk: Option<&str>| SinkConfig {
            pk: "a.id".into(),
            sk: sk.map(str::to_owned),
            ..SinkConfig::default()
        };

        let table = json!({
            "KeySchema": [{"AttributeName": "k", "KeyType": "HASH"}, {"AttributeName": "s", "KeyType": "RANGE"}],
            "AttributeDefinitions": [{"AttributeName": "s", "AttributeType": "N"}, {"AttributeName": "k", "AttributeType": "S"}],
        });
        let table = serde_json::from_value(table).unwrap();
        let (partition_key, sort_key) = parse_key_schema(&table, &config(Some("at"))).unwrap();
        assert_eq!(partition_key.encode(&Key::Number("1.50".into())).unwrap(), json!({"S": "1.50"}));
        assert!(partition_key.encode(&Key::Text("x".repeat(2049))).is_err());

        let sort_key = sort_key.unwrap();
        assert_eq!(sort_key.encode(&Key::Number("7".into())).unwrap(), json!({"N": "7"}));
        assert_eq!(sort_key.encode(&Key::Ambiguous("7".into())).unwrap(), json!({"N": "7"}));
        assert_eq!(partition_key.encode(&Key::Ambiguous("7".into())).unwrap(), json!({"S": "7"}));
        assert_eq!(sort_key.encode(&Key::Text("7".into())).unwrap_err().field.as_deref(), Some("at"));
        assert!(parse_key_schema(&table, &config(None)).is_err());
    }
}
