//! Sets the key, headers and partition of outgoing messages, and checks their size.

use std::borrow::Cow;

use message::change::{self, Op};
use ndjson::Value;
use schema_registry::Encoders;
use streaming_records::Marks;

use crate::record::Bytes;
use crate::value_fields::{FieldFinder, FoundFields};
use crate::{Header, HeaderValue, InvalidMessage, Partitioning, ProducerRecord, Settings, key_change};

/// Applies the options for keys, headers and partitions to records.
pub struct RecordPreparer {
    /// Finds the key fields, followed by the fields of the headers.
    field_finder: FieldFinder,
    key_paths: Vec<String>,
    source_key: Vec<String>,
    key_text: Option<Vec<u8>>,
    headers: Vec<Header>,
    partitioning: Partitioning,
    partition_count: usize,
    max_message_bytes: usize,
    /// Whether messages bring their own keys, as `--raw` lines do not.
    has_own_keys: bool,
    /// Set once a field has been looked up inside a change record.
    pub has_seen_changes: bool,
}

/// The messages that are sent for a record.
#[derive(Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The record alone.
    Single,
    /// A copy of the record for each partition: a truncate concerns all keys.
    AllPartitions,
    /// This message for the old key, and then the record for the new one.
    KeyChange(Box<ProducerRecord<'static>>),
}

impl RecordPreparer {
    /// Creates it for a topic with this many partitions.
    pub fn new(settings: &Settings, partition_count: usize) -> Self {
        Self {
            field_finder: FieldFinder::new(
                settings.key_paths.iter().chain(settings.headers.iter().filter_map(Header::path)),
            ),
            key_paths: settings.key_paths.clone(),
            source_key: settings.source_key.clone(),
            key_text: settings.key_text.clone().map(String::into_bytes),
            headers: settings.headers.clone(),
            partitioning: settings.partitioning,
            partition_count,
            max_message_bytes: settings.max_message_bytes,
            has_own_keys: settings.has_own_keys,
            has_seen_changes: false,
        }
    }

    /// Completes and encodes a record, and tells which messages it takes.
    ///
    /// # Errors
    /// Fails if the record lacks a field, does not fit its schema, or is too large.
    pub fn build(
        &mut self,
        record: &mut ProducerRecord,
        encoders: &Encoders,
    ) -> Result<Delivery, InvalidMessage> {
        if Marks::is_bare(record.key.as_deref(), record.value.as_deref()) {
            return self.place_bare_mark(record);
        }

        let mut delivery = self.prepare(record)?;
        if let Delivery::KeyChange(for_old_key) = &mut delivery {
            encode(encoders, for_old_key)?;
            self.check_size(for_old_key)?;
        }

        encode(encoders, record)?;
        self.check_size(record).map(|()| delivery)
    }

    /// Chooses the partitions of a bare mark: a message without a value that only marks the start or the end of a
    /// snapshot. It goes to its own partition if this topic has that one, and to all partitions otherwise.
    /// Fails if the options demand a partition that the mark or the topic lacks.
    fn place_bare_mark(&self, mark: &mut ProducerRecord) -> Result<Delivery, InvalidMessage> {
        if let Some(partition) = self.fixed_partition(mark)? {
            mark.partition = Some(partition);
        }

        let exists = |number: i32| usize::try_from(number).is_ok_and(|number| number < self.partition_count);
        Ok(if mark.partition.is_some_and(exists) { Delivery::Single } else { Delivery::AllPartitions })
    }

    /// Applies the key, header and partition options to a record.
    fn prepare(&mut self, record: &mut ProducerRecord) -> Result<Delivery, InvalidMessage> {
        record.partition = self.fixed_partition(record)?;
        let mut delivery = Delivery::Single;
        if !self.key_paths.is_empty() || !self.headers.is_empty() {
            delivery = self.set_key_and_headers(record)?;
        }
        if let Some(text) = &self.key_text {
            record.key = Some(Cow::Owned(text.clone()));
        }

        if self.key_paths.is_empty()
            && record.key.is_none()
            && record.partition.is_none()
            && self.is_truncate(record)
        {
            delivery = Delivery::AllPartitions;
        }
        Ok(delivery)
    }

    /// Checks a record against `--max-bytes`.
    fn check_size(&self, record: &ProducerRecord) -> Result<(), InvalidMessage> {
        let size_bytes = record.size_bytes();
        if size_bytes > self.max_message_bytes {
            return Err(InvalidMessage::new(format!("{size_bytes} bytes are more than --max-bytes")));
        }
        Ok(())
    }

    /// Returns the part of a value that goes to the reject topic. An oversized value is cut to at most 1 KiB.
    pub fn truncate_for_reject<'a>(&self, value: &'a [u8]) -> &'a [u8] {
        if value.len() > self.max_message_bytes { &value[..self.max_message_bytes.min(1024)] } else { value }
    }

    /// Returns the record's partition, or `None` if its key decides.
    fn fixed_partition(&self, record: &ProducerRecord) -> Result<Option<i32>, InvalidMessage> {
        let number = match self.partitioning {
            Partitioning::Key(_) => return Ok(None),
            Partitioning::Keep => record.partition.ok_or_else(|| {
                InvalidMessage::field("partition", "missing, and --partitioner keep needs it")
            })?,
            Partitioning::Fixed(number) => number,
        };
        if usize::try_from(number).is_ok_and(|number| number < self.partition_count) {
            return Ok(Some(number));
        }

        Err(InvalidMessage::field("partition", format!("{number}: the topic has {}", self.partition_count)))
    }

    fn is_truncate(&self, record: &ProducerRecord) -> bool {
        if !self.has_own_keys {
            return false;
        }
        let Some(value) = record.value.as_deref() else { return false };
        // The search for the operation's letter saves parsing most values.
        let may_be_truncate =
            value.starts_with(b"{") && str::from_utf8(value).is_ok_and(|json| json.contains("\"t\""));
        may_be_truncate && change::read(value).is_some_and(|change| change.op == Op::Truncate)
    }

    fn find_fields<'a>(&self, record: &'a ProducerRecord) -> Result<FoundFields<'a>, InvalidMessage> {
        if self.key_paths.is_empty() && self.headers.iter().all(|header| header.path().is_none()) {
            return Ok(FoundFields::default());
        }
        if let Some(value) = &record.value {
            return self.field_finder.find(value);
        }
        let has_key = |found: &FoundFields| !found.values[..self.key_paths.len()].contains(&Value::Missing);
        let found = record.key.as_deref().and_then(|key| self.field_finder.find_in_key(key));
        found.filter(has_key).ok_or_else(|| InvalidMessage::field("value", "a tombstone has no fields"))
    }

    /// Sets the key and the headers from the record's fields. An update that changes the key is split in two: the
    /// record becomes an insert of the new key, and the delete of the old key is returned in the [`Delivery`].
    fn set_key_and_headers(&mut self, record: &mut ProducerRecord) -> Result<Delivery, InvalidMessage> {
        let FoundFields { values, change, old_values, has_placeholder } = self.find_fields(record)?;
        self.has_seen_changes |= change.is_some();
        let op = change.map(|change| change.op);

        // A delete may carry only its key columns.
        let is_partial = record.value.is_none() || has_placeholder || op.is_some_and(|op| op != Op::Insert);
        let headers = self.build_headers(&values, is_partial)?;
        if self.key_paths.is_empty() {
            record.headers.extend(headers);
            return Ok(Delivery::Single);
        }
        if matches!(op, Some(Op::Truncate | Op::Message)) {
            record.key = None;
            record.headers.extend(headers);
            let concerns_all = op == Some(Op::Truncate) && record.partition.is_none();
            return Ok(if concerns_all { Delivery::AllPartitions } else { Delivery::Single });
        }

        let key = self.build_key(&values)?;
        let is_change = || {
            let is_flattened = |value| matches!(change::Decoder::default().decode(value), Ok(Some(_)));
            op.is_some() || record.value.as_deref().is_some_and(is_flattened)
        };
        let old_key = if old_values.is_empty() { None } else { Some(self.build_key(&old_values)?) };

        // The partitioners scatter messages with a null or empty key, but changes must stay in order.
        // So such a change goes to partition 0, unless the record has a fixed partition.
        let partition_of = |key: &Option<Vec<u8>>| {
            let is_scattered = match self.partitioning {
                Partitioning::Key(kafka::Partitioner::Murmur2) => key.is_none(),
                _ => key.as_ref().is_none_or(Vec::is_empty),
            };
            record.partition.or((is_scattered && is_change()).then_some(0))
        };
        let partition = partition_of(&key);

        let replaced_key = old_key.filter(|old_key| *old_key != key);
        let (Some(old_key), Some(change), Some(update)) = (replaced_key, change, &record.value) else {
            // The key stays the same, so one message is enough.
            record.partition = partition;
            record.key = key.map(Cow::Owned);
            record.headers.extend(headers);
            return Ok(Delivery::Single);
        };

        let [delete, insert] = key_change::split(update, &change, &self.source_key);
        let own = |bytes: &Bytes| Cow::Owned(bytes.to_vec());
        let delete_headers = record.headers.iter().map(|(name, value)| (own(name), value.as_ref().map(own)));
        let delete = ProducerRecord {
            partition: partition_of(&old_key),
            time_ms: record.time_ms,
            key: old_key.map(Cow::Owned),
            value: Some(Cow::Owned(delete)),
            headers: delete_headers
                .chain(self.build_headers(&old_values, true)?)
                .chain([self.key_header(key_change::NEW_KEY_HEADER, &values)])
                .collect(),
        };

        let old_key_header = self.key_header(key_change::OLD_KEY_HEADER, &old_values);
        record.headers.extend(headers.into_iter().chain([old_key_header]));
        record.partition = partition;
        record.key = key.map(Cow::Owned);
        record.value = Some(Cow::Owned(insert));
        Ok(Delivery::KeyChange(Box::new(delete)))
    }

    fn build_headers(&self, values: &[Value], is_partial: bool) -> Result<Vec<OwnedHeader>, InvalidMessage> {
        let mut field_values = values.iter().skip(self.key_paths.len());
        let build = |header: &Header| {
            let value = match &header.value {
                HeaderValue::Text(text) => Some(text.clone().into_bytes()),
                HeaderValue::Field(path) => match field_values.next().unwrap_or(&Value::Missing) {
                    Value::Missing if is_partial => None,
                    value => field_text(value, path)?,
                },
            };
            Ok((Cow::Owned(header.name.clone().into_bytes()), value.map(Cow::Owned)))
        };
        self.headers.iter().map(build).collect()
    }

    /// Builds a header with the key fields as a JSON object, the form in which Debezium writes keys.
    fn key_header(&self, name: &'static str, values: &[Value]) -> OwnedHeader {
        let mut object = Vec::new();
        for (path, value) in self.key_paths.iter().zip(values) {
            object.push(if object.is_empty() { b'{' } else { b',' });
            let column = ndjson::path_segments(path).ok().and_then(|mut names| names.pop());
            ndjson::quote(&column.unwrap_or_default(), &mut object);
            object.push(b':');
            object.extend_from_slice(change::json_text(*value).as_bytes());
        }
        object.push(b'}');
        (Cow::Borrowed(name.as_bytes()), Some(Cow::Owned(object)))
    }

    /// Builds the key: the text of a single field, or a JSON array of several.
    fn build_key(&self, values: &[Value]) -> Result<Option<Vec<u8>>, InvalidMessage> {
        if let [path] = &self.key_paths[..] {
            return field_text(&values[0], path);
        }
        let items = self.key_paths.iter().zip(values).map(|(path, value)| field_json(value, path));
        Ok(Some(format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(",")).into_bytes()))
    }
}

/// Encodes the key and the value of a record, if they have a schema.
fn encode(encoders: &Encoders, record: &mut ProducerRecord) -> Result<(), InvalidMessage> {
    if let (Some(encoder), Some(key)) = (&encoders.key, &mut record.key) {
        let mut framed = Vec::new();
        encoder.encode_key(key, &mut framed).map_err(InvalidMessage::new)?;
        *key = Cow::Owned(framed);
    }
    if let (Some(encoder), Some(value)) = (&encoders.value, &mut record.value) {
        let mut framed = Vec::with_capacity(value.len());
        encoder.encode(value, &mut framed).map_err(|reason| InvalidMessage::field("value", reason))?;
        *value = Cow::Owned(framed);
    }

    Ok(())
}

type OwnedHeader = (Bytes<'static>, Option<Bytes<'static>>);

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
        let key_paths: Vec<_> = keys.iter().map(|path| (*path).to_owned()).collect();
        RecordPreparer {
            field_finder: FieldFinder::new(&key_paths),
            key_paths,
            source_key: Vec::new(),
            has_own_keys: true,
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
    fn key_of_a_flattened_change_is_never_the_placeholder() {
        let wrap = |row: &str| format!(r#"{{"schema":{{"type":"struct"}},"payload":{row}}}"#);
        assert_eq!(prepared_key(&["a"], &wrap(r#"{"a":7,"__deleted":"true"}"#)), Ok(Some("7".into())));
        let unchanged = r#"{"a":"__debezium_unavailable_value"}"#;
        for value in [unchanged, &wrap(unchanged)] {
            assert_eq!(prepared_key(&["a"], value), Err("a: missing in the value".into()));
        }
        let mut keyless = record(r#"{"a":null,"__deleted":"false"}"#);
        preparer(&["a"]).prepare(&mut keyless).unwrap();
        assert_eq!(keyless.partition, Some(0));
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
    fn a_column_hides_the_envelope_field_of_its_name() {
        let delete = r#"{"op":"d","before":{"source":"web","id":1},"after":null,"source":{"table":"t"}}"#;
        assert_eq!(prepared_key(&["source"], delete), Ok(Some("web".into())));
        assert_eq!(prepared_key(&["source.table", "after.id"], delete), Ok(Some(r#"["t",1]"#.into())));
    }

    #[test]
    fn only_an_update_with_another_old_key_is_split() {
        let old_key = |before: &str| {
            let update = format!(r#"{{"op":"u","before":{before},"after":{{"id":2,"n":5}}}}"#);
            match preparer(&["id"]).prepare(&mut record(&update)).unwrap() {
                Delivery::KeyChange(delete) => delete.key.map(Cow::into_owned),
                _ => None,
            }
        };
        assert_eq!(old_key(r#"{"id":1}"#), Some(b"1".to_vec()));
        for before in ["null", r#"{"id":2.0,"n":4}"#, r#"{"n":4}"#, r#"{"id":null}"#] {
            assert_eq!(old_key(before), None, "{before}");
        }
    }

    #[test]
    fn a_truncate_goes_to_all_partitions_and_a_null_key_to_the_first() {
        for keys in [&["id"][..], &[]] {
            let delivery = preparer(keys).prepare(&mut record(r#"{"record":"row_change","op":"t"}"#));
            assert_eq!(delivery, Ok(Delivery::AllPartitions));
        }
        let mut insert = record(r#"{"op":"c","after":{"id":null}}"#);
        preparer(&["id"]).prepare(&mut insert).unwrap();
        assert_eq!((insert.key, insert.partition), (None, Some(0)));
    }

    #[test]
    fn a_bare_mark_keeps_its_key_and_its_partition() {
        let mark = ProducerRecord {
            partition: Some(2),
            key: Some(Marks::BARE_KEY.into()),
            ..ProducerRecord::default()
        };
        let mut sent = mark.clone();
        assert_eq!(preparer(&["id"]).build(&mut sent, &Encoders::default()), Ok(Delivery::Single));
        assert_eq!(sent, mark);

        sent.partition = None;
        assert_eq!(preparer(&["id"]).build(&mut sent, &Encoders::default()), Ok(Delivery::AllPartitions));
    }

    #[test]
    fn a_tombstone_of_debezium_gets_its_key_from_the_old_one() {
        let new_key = |key: &'static str| {
            let mut tombstone =
                ProducerRecord { key: Some(key.as_bytes().into()), ..ProducerRecord::default() };
            preparer(&["id"]).prepare(&mut tombstone).ok().and(tombstone.key)
        };
        assert_eq!(new_key(r#"{"id":7}"#).as_deref(), Some(&b"7"[..]));
        assert_eq!(new_key(r#"{"schema":{},"payload":{"id":7}}"#).as_deref(), Some(&b"7"[..]));
        assert_eq!([new_key("7"), new_key(r#"{"n":7}"#)], [None, None]);
    }

    #[test]
    fn rejects_a_missing_or_out_of_range_partition() {
        let mut preparer = preparer(&[]);
        preparer.partitioning = Partitioning::Keep;
        assert!(
            preparer.prepare(&mut record("x")).unwrap_err().to_string().starts_with("partition: missing")
        );

        let in_partition = |partition| ProducerRecord { partition: Some(partition), ..record("x") };
        assert_eq!(preparer.prepare(&mut in_partition(3)), Ok(Delivery::Single));
        assert_eq!(
            preparer.prepare(&mut in_partition(4)).unwrap_err().to_string(),
            "partition: 4: the topic has 4"
        );
        assert!(preparer.prepare(&mut in_partition(-1)).is_err());
    }

    #[test]
    fn reports_the_size_of_an_oversized_message() {
        let oversized_value = "x".repeat(101);
        let error = preparer(&[]).check_size(&record(&oversized_value)).unwrap_err();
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
}
