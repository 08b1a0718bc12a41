//! Converts between lines and messages, and sets the key, headers and partition of outgoing messages.

use std::borrow::Cow;

use message::change::Op;
use ndjson::{FieldSelector, Value};

use crate::job::{HeaderValue, Job, Partitioning};

/// The representation of a message as a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineFormat {
    /// A JSON record with key, headers and timestamp.
    Envelope,
    /// Only the message's value.
    Raw,
    /// The output of `kcat -J`.
    Kcat,
}

type Bytes<'a> = Cow<'a, [u8]>;

/// A message to be produced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProducerRecord<'a> {
    pub(crate) partition: Option<i32>,
    pub(crate) time_ms: Option<i64>,
    pub(crate) key: Option<Bytes<'a>>,
    pub(crate) value: Option<Bytes<'a>>,
    pub(crate) headers: Vec<(Bytes<'a>, Option<Bytes<'a>>)>,
}

/// The reason why a message is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidMessage {
    pub(crate) field: Option<String>,
    pub(crate) error: String,
}

impl InvalidMessage {
    pub(crate) fn new(error: impl Into<String>) -> Self {
        Self { field: None, error: error.into() }
    }

    pub(crate) fn field(field: &str, error: impl Into<String>) -> Self {
        Self { field: Some(field.to_owned()), error: error.into() }
    }
}

impl std::fmt::Display for InvalidMessage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.field {
            Some(field) => write!(f, "{field}: {}", self.error),
            None => f.write_str(&self.error),
        }
    }
}

/// Parses a line in the given format.
pub(crate) fn parse_line(format: LineFormat, line: &[u8]) -> Result<ProducerRecord<'_>, InvalidMessage> {
    let decode_result = match format {
        LineFormat::Raw => {
            return Ok(ProducerRecord { value: Some(Cow::Borrowed(line)), ..ProducerRecord::default() });
        }
        LineFormat::Envelope => message::read(line),
        LineFormat::Kcat => message::read_kcat(line),
    };
    let message = decode_result.map_err(|error| match error {
        message::DecodeError::InvalidField(field, reason) => InvalidMessage::field(field, reason),
        message::DecodeError::NotAMessage => {
            InvalidMessage::new("not a record of type message; use --raw for any line")
        }
        error @ message::DecodeError::InvalidJson(_) => InvalidMessage::new(error.to_string()),
    })?;
    Ok(ProducerRecord {
        partition: message.partition,
        time_ms: message.time_ms,
        key: message.key,
        value: message.value,
        headers: message.headers,
    })
}

/// Returns a value as a `--raw` line. Fails for a tombstone or a value that contains a line feed.
pub(crate) fn raw_line(value: Option<&[u8]>) -> Result<&[u8], InvalidMessage> {
    let value = value
        .ok_or_else(|| InvalidMessage::field("value", "a tombstone has no line in --raw; leave out --raw"))?;
    if value.contains(&b'\n') {
        return Err(InvalidMessage::field(
            "value",
            "it contains a line feed, which --raw cannot keep; leave out --raw",
        ));
    }
    Ok(value)
}

/// Sets the key, headers and partition of outgoing messages, and checks their size.
pub(crate) struct RecordPreparer {
    field_selector: FieldSelector,
    field_values: Vec<Value<'static>>,
    /// The slot and path of each key field.
    key_fields: Vec<(usize, String)>,
    key_text: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, HeaderSource)>,
    partitioning: Partitioning,
    partition_count: usize,
    max_message_bytes: usize,
    /// Set once a field has been looked up inside a change record.
    pub(crate) has_seen_changes: bool,
}

enum HeaderSource {
    Text(Vec<u8>),
    Field(usize, String),
}

impl RecordPreparer {
    pub(crate) fn new(job: &Job, partition_count: usize) -> Self {
        let mut field_selector = FieldSelector::new();
        // The paths were validated when the arguments were parsed.
        let mut register = |path: &str| field_selector.select(path).unwrap_or_default();
        let key_fields = job.key_paths.iter().map(|path| (register(path), path.clone())).collect();
        let headers = job.headers.iter().map(|header| {
            let source = match &header.value {
                HeaderValue::Text(text) => HeaderSource::Text(text.clone().into_bytes()),
                HeaderValue::Field(path) => HeaderSource::Field(register(path), path.clone()),
            };
            (header.name.clone().into_bytes(), source)
        });
        let headers = headers.collect();
        Self {
            field_values: field_selector.empty_slots(),
            field_selector,
            key_fields,
            key_text: job.key_text.clone().map(String::into_bytes),
            headers,
            partitioning: job.partitioning,
            partition_count,
            max_message_bytes: job.max_message_bytes,
            has_seen_changes: false,
        }
    }

    /// Applies the key, header and partition options to a record, and checks it against `--max-bytes`.
    pub(crate) fn prepare(&mut self, record: &mut ProducerRecord) -> Result<(), InvalidMessage> {
        if !self.key_fields.is_empty() || !self.headers.is_empty() {
            self.set_key_and_headers(record)?;
        }
        if let Some(text) = &self.key_text {
            record.key = Some(Cow::Owned(text.clone()));
        }
        record.partition = match self.partitioning {
            Partitioning::Key(_) => None,
            Partitioning::Keep => Some(record.partition.ok_or_else(|| {
                InvalidMessage::field("partition", "missing, and --partitioner keep needs it")
            })?),
            Partitioning::Fixed(number) => Some(number),
        };
        if let Some(number) = record.partition
            && !usize::try_from(number).is_ok_and(|number| number < self.partition_count)
        {
            return Err(InvalidMessage::field(
                "partition",
                format!("{number}: the topic has {}", self.partition_count),
            ));
        }
        let size_bytes = record.size_bytes();
        if size_bytes > self.max_message_bytes {
            return Err(InvalidMessage::new(format!("{size_bytes} bytes are more than --max-bytes")));
        }
        Ok(())
    }

    /// Returns the part of a value that goes to the reject topic. An oversized value is cut to at most 1 KiB.
    pub(crate) fn truncate_for_reject<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        if value.len() > self.max_message_bytes { &value[..self.max_message_bytes.min(1024)] } else { value }
    }

    fn set_key_and_headers(&mut self, record: &mut ProducerRecord) -> Result<(), InvalidMessage> {
        let needs_fields = !self.key_fields.is_empty()
            || self.headers.iter().any(|(_, source)| matches!(source, HeaderSource::Field(..)));
        let mut field_values = ndjson::recycle_slots(std::mem::take(&mut self.field_values));
        let key_and_headers = (|| {
            if needs_fields {
                let value = record
                    .value
                    .as_deref()
                    .ok_or_else(|| InvalidMessage::field("value", "a tombstone has no fields"))?;
                self.field_selector
                    .extract(value, &mut field_values)
                    .map_err(|error| InvalidMessage::field("value", error.to_string()))?;
            }
            let op = record.value.as_deref().and_then(|value| self.find_in_change(value, &mut field_values));
            // A truncate affects all keys, and a delete may carry only its key columns.
            let key = if matches!(op, Some(Op::Truncate | Op::Message)) {
                None
            } else {
                self.build_key(&field_values)?
            };
            let is_partial = op.is_some_and(|op| op != Op::Insert);
            let mut headers = Vec::with_capacity(self.headers.len());
            for (name, source) in &self.headers {
                let value = match source {
                    HeaderSource::Text(text) => Some(text.clone()),
                    HeaderSource::Field(slot, _) if is_partial && field_values[*slot] == Value::Missing => {
                        None
                    }
                    HeaderSource::Field(slot, path) => field_text(&field_values[*slot], path)?,
                };
                headers.push((Cow::Owned(name.clone()), value.map(Cow::Owned)));
            }
            Ok((key, headers))
        })();
        self.field_values = ndjson::recycle_slots(field_values);
        let (key, headers) = key_and_headers?;
        if !self.key_fields.is_empty() {
            record.key = key.map(Cow::Owned);
        }
        record.headers.extend(headers);
        Ok(())
    }

    /// If `value` is a change record, looks up the missing fields in its row and returns its operation.
    fn find_in_change<'a>(&mut self, value: &'a [u8], values: &mut [Value<'a>]) -> Option<Op> {
        let change = values.contains(&Value::Missing).then(|| message::change::read(value))??;
        self.has_seen_changes = true;
        let mut in_row = self.field_selector.empty_slots();
        if let Some(row) = change.row() {
            self.field_selector.extract(row.as_bytes(), &mut in_row).ok()?;
        }
        for (values, in_row) in values.iter_mut().zip(in_row).filter(|(values, _)| **values == Value::Missing)
        {
            *values = in_row;
        }
        Some(change.op)
    }

    /// Builds the key: the text of a single field, or a JSON array of several.
    fn build_key(&self, values: &[Value]) -> Result<Option<Vec<u8>>, InvalidMessage> {
        match &self.key_fields[..] {
            [] => Ok(None),
            [(slot, path)] => field_text(&values[*slot], path),
            several => {
                let mut json_array = String::from("[");
                for (slot, path) in several {
                    if json_array.len() > 1 {
                        json_array.push(',');
                    }
                    json_array.push_str(&field_json(&values[*slot], path)?);
                }
                json_array.push(']');
                Ok(Some(json_array.into_bytes()))
            }
        }
    }
}

impl ProducerRecord<'_> {
    /// Returns the total size of key, value and headers.
    fn size_bytes(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, |bytes| bytes.len());
        let headers = self.headers.iter().map(|(name, value)| name.len() + length(value));
        length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }
}

/// Returns a field's text without quotes, or `None` if it is null.
fn field_text(value: &Value, path: &str) -> Result<Option<Vec<u8>>, InvalidMessage> {
    Ok(match value {
        Value::Null => None,
        Value::Text(text) => Some(text.decode().into_owned().into_bytes()),
        value => Some(field_json(value, path)?.as_bytes().to_vec()),
    })
}

/// Returns a field as JSON. Numbers are normalized, so that equal numbers give the same key.
fn field_json<'a>(value: &Value<'a>, path: &str) -> Result<Cow<'a, str>, InvalidMessage> {
    Ok(match value {
        Value::Missing => return Err(InvalidMessage::field(path, "missing in the value")),
        Value::Null => "null".into(),
        Value::Bool(flag) => if *flag { "true" } else { "false" }.into(),
        Value::Number(text) => values::number::canonical(text),
        Value::Array(text) | Value::Object(text) => (*text).into(),
        Value::Text(text) => text.quoted().into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn preparer(keys: &[&str]) -> RecordPreparer {
        let mut field_selector = FieldSelector::new();
        let keys =
            keys.iter().map(|path| (field_selector.select(path).unwrap(), (*path).to_owned())).collect();
        RecordPreparer {
            field_values: field_selector.empty_slots(),
            field_selector,
            key_fields: keys,
            key_text: None,
            headers: Vec::new(),
            partitioning: Partitioning::Key(kafka::Partitioner::Consistent),
            partition_count: 4,
            max_message_bytes: 100,
            has_seen_changes: false,
        }
    }

    fn record(value: &str) -> ProducerRecord<'_> {
        ProducerRecord { value: Some(Cow::Borrowed(value.as_bytes())), ..ProducerRecord::default() }
    }

    fn prepared_key(keys: &[&str], value: &str) -> Result<Option<String>, String> {
        let mut record = record(value);
        preparer(keys).prepare(&mut record).map_err(|error| error.to_string())?;
        Ok(record.key.map(|key| String::from_utf8(key.into_owned()).unwrap()))
    }

    #[test]
    fn key_is_the_field_text_or_a_json_array() {
        assert_eq!(prepared_key(&["a"], r#"{"a":"x"}"#), Ok(Some("x".into())));
        assert_eq!(prepared_key(&["m.a"], r#"{"m":{"a":1.50}}"#), Ok(Some("1.5".into())));
        assert_eq!(prepared_key(&["a"], r#"{"a":null}"#), Ok(None));
        assert_eq!(prepared_key(&["a", "b"], r#"{"b":2,"a":"x\n"}"#), Ok(Some(r#"["x\n",2]"#.into())));
        assert_eq!(prepared_key(&["a"], r#"{"b":2}"#), Err("a: missing in the value".into()));
        assert!(prepared_key(&["a"], "no json").unwrap_err().starts_with("value: "));
    }

    #[test]
    fn key_of_a_change_record_comes_from_its_row() {
        assert_eq!(
            prepared_key(&["a"], r#"{"op":"u","before":{"a":1},"after":{"a":2}}"#),
            Ok(Some("2".into()))
        );
        assert_eq!(prepared_key(&["a"], r#"{"op":"d","before":{"a":1},"after":null}"#), Ok(Some("1".into())));
        assert_eq!(prepared_key(&["a"], r#"{"op":"t","before":null,"after":null}"#), Ok(None));
        assert_eq!(prepared_key(&["after.a"], r#"{"op":"c","after":{"a":3}}"#), Ok(Some("3".into())));
        assert_eq!(
            prepared_key(&["b"], r#"{"op":"d","before":{"a":1}}"#),
            Err("b: missing in the value".into())
        );
    }

    #[test]
    fn rejects_a_missing_or_out_of_range_partition() {
        let mut preparer = preparer(&[]);
        preparer.partitioning = Partitioning::Keep;
        assert!(
            preparer.prepare(&mut record("x")).unwrap_err().to_string().starts_with("partition: missing")
        );
        let in_partition = |partition| ProducerRecord { partition: Some(partition), ..record("x") };
        assert_eq!(preparer.prepare(&mut in_partition(3)), Ok(()));
        assert_eq!(
            preparer.prepare(&mut in_partition(4)).unwrap_err().to_string(),
            "partition: 4: the topic has 4"
        );
        assert!(preparer.prepare(&mut in_partition(-1)).is_err());
    }

    #[test]
    fn reports_the_size_of_an_oversized_message() {
        let oversized_value = "x".repeat(101);
        let error = preparer(&[]).prepare(&mut record(&oversized_value)).unwrap_err();
        assert_eq!(error.to_string(), "101 bytes are more than --max-bytes");
    }

    #[test]
    fn truncates_rejected_values_to_fit_the_size_limit() {
        let large_value = [b'x'; 2000];
        assert_eq!(
            (
                preparer(&[]).truncate_for_reject(&large_value).len(),
                preparer(&[]).truncate_for_reject(&large_value[..99]).len()
            ),
            (100, 99)
        );
        let preparer = RecordPreparer { max_message_bytes: 1999, ..preparer(&[]) };
        assert_eq!(
            (
                preparer.truncate_for_reject(&large_value).len(),
                preparer.truncate_for_reject(&large_value[1..]).len()
            ),
            (1024, 1999)
        );
    }

    #[test]
    fn raw_format_rejects_tombstones_and_line_feeds() {
        assert_eq!(raw_line(Some(b"a")), Ok(&b"a"[..]));
        assert!(raw_line(None).is_err() && raw_line(Some(b"a\nb")).is_err());
    }
}
