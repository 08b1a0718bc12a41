//! Decodes change records of either format into the events that a sink applies.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use ndjson::Value;

use super::debezium::{self, Encoding, is_unavailable};
use super::{Change, ObjectFields, Op, Position, as_object, flattened, json_text};

/// The meaning of a change record or a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// An insert, update or delete.
    Row(RowChange<'a>),
    /// The removal of all rows of a table or a partition.
    Truncate(Truncate),
    /// A message whose value is null, which deletes the row of its key. It has no position in the source's log.
    Tombstone {
        /// The message's key. Debezium's is a JSON object of the key columns, converted like a row.
        key: String,
    },
    /// A record that changes no row: a logical decoding message, a message that only marks the start or the end of a
    /// snapshot, or the tombstone that follows a delete.
    Ignored,
}

/// A change to one row. The rows are JSON objects with values in the forms that db-extract writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowChange<'a> {
    /// `Insert`, `Update` or `Delete`.
    pub op: Op,
    /// The old row, often only its key. A delete always has it. If its key differs from that of `after`, the key
    /// changed. Debezium sends a key change as a delete and an insert; that insert has the old key here if it has
    /// `unchanged` columns.
    pub before: Option<Cow<'a, str>>,
    /// The new row without its `unchanged` columns; `None` for a delete.
    pub after: Option<Cow<'a, str>>,
    /// The columns that keep the value of the old row.
    pub unchanged: Vec<String>,
    /// The columns of `after` whose null is JSON's, and not SQL's.
    pub json_nulls: Vec<String>,
    /// Whether the row was read by a snapshot. A change that follows a snapshot may have a lower position.
    pub is_snapshot: bool,
    /// Whether no other change has the same position, so that an equal position means a duplicate.
    pub has_unique_position: bool,
    /// The name of the source table; empty if the record has none.
    pub table: Cow<'a, str>,
    /// The position in the source's log.
    pub position: Position,
}

/// A truncate of the source table or of one of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncate {
    /// The name of the table or partition; empty if the record has none.
    pub table: String,
    /// Whether only a partition was truncated, whose rows the record does not name. A record from PostgreSQL may
    /// show that only by a `table` other than that of the row changes. The decoder compares it with the last one
    /// that it has read; a sink that keeps state should compare it with those of earlier runs too.
    pub is_partition: bool,
    /// The position in the source's log.
    pub position: Position,
}

/// The error for a change record that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidChange {
    /// The named row image is needed, but is missing or not an object.
    #[error("the change record has no row in `{0}`")]
    MissingRow(&'static str),
    /// The value of the named column is not encoded as the record's schema says.
    #[error("{0} does not have the type that the record's schema gives it")]
    Value(String),
}

/// Decodes the change records of one input, in their order.
///
/// ```
/// use message::change::{Decoder, Event};
///
/// let line = br#"{"op":"u","after":{"id":7,"text":"__debezium_unavailable_value"},"source":{"lsn":9}}"#;
/// let Ok(Some(Event::Row(change))) = Decoder::default().decode(line) else { panic!() };
/// assert_eq!((change.after.as_deref(), change.unchanged), (Some(r#"{"id":7}"#), vec!["text".to_owned()]));
/// ```
#[derive(Debug, Default)]
pub struct Decoder {
    /// The last schema, which usually repeats in each record, and what was read from it.
    schema: String,
    column_types: Vec<(String, String)>,
    logical_types: Vec<(String, serde_json::Value)>,
    encodings: HashMap<String, Encoding>,
    last_table: String,
    /// The old row and the position of Debezium's last delete, which may be the first half of a key change.
    last_delete: Option<(String, Position)>,
    /// The topics and partitions whose last message was a delete.
    deleting_partitions: HashSet<String>,
    /// Selects the metadata fields of flattened changes that stay in their rows.
    kept_metadata: Vec<String>,
}

impl Decoder {
    /// Keeps fields such as `__deleted` and `__lsn` in flattened changes, for a target with these columns. The name
    /// `*` stands for all but `__deleted`.
    pub fn keep_metadata(&mut self, columns: impl IntoIterator<Item = impl Into<String>>) {
        self.kept_metadata = columns.into_iter().map(Into::into).collect();
    }

    /// Decodes a line. Returns `None` if it is neither a change record nor a tombstone.
    ///
    /// # Errors
    /// Fails if a change record lacks its row, or a value contradicts the schema.
    pub fn decode<'a>(&mut self, line: &'a [u8]) -> Result<Option<Event<'a>>, InvalidChange> {
        self.decode_line(line, None)
    }

    /// Like [`Self::decode`], but a plain row is an insert, since it may be a flattened change. Returns `None` if the
    /// line, or the value of its message, is not an object.
    ///
    /// # Errors
    /// As [`Self::decode`].
    pub fn decode_any<'a>(&mut self, line: &'a [u8]) -> Result<Option<Event<'a>>, InvalidChange> {
        self.decode_line(line, Some(Op::Insert))
    }

    /// Returns the row in Kafka Connect's `{schema, payload}`, with its values converted; `None` for other JSON.
    ///
    /// # Errors
    /// Fails if a value contradicts the schema.
    pub fn plain_row(&mut self, value: &[u8]) -> Result<Option<String>, InvalidChange> {
        let start = value.trim_ascii_start().strip_prefix(b"{").unwrap_or_default().trim_ascii_start();
        if !start.starts_with(b"\"schema\"") && !start.starts_with(b"\"payload\"") {
            return Ok(None);
        }

        let wrapper = ObjectFields::parse(value).filter(ObjectFields::has_connect_schema);
        let Some((wrapper, row)) =
            wrapper.and_then(|wrapper| as_object(wrapper.get("payload")).map(|row| (wrapper, row)))
        else {
            return Ok(None);
        };
        if super::read(value).is_some() {
            return Ok(None);
        }

        let schema = as_object(wrapper.get("schema"));
        self.read_schema(schema, false);
        let (mut row, unchanged) = convert_row(row, None, schema.map(|_| &self.encodings), &|_| true)?;
        // `convert_row` has left out the columns with a placeholder. A plain row keeps them, so add them at its end.
        for name in unchanged {
            let separator = if row.len() > 2 { "," } else { "" };
            let field = format!("{separator}{}:\"{}\"", serde_json::Value::from(name), debezium::PLACEHOLDER);
            row.insert_str(row.len() - 1, &field);
        }
        Ok(Some(row))
    }

    /// Decodes a line. `plain_op` is the operation of a row that names none; without it, such a row gives `None`.
    fn decode_line<'a>(
        &mut self,
        line: &'a [u8],
        plain_op: Option<Op>,
    ) -> Result<Option<Event<'a>>, InvalidChange> {
        let (Some(fields), Ok(json)) = (ObjectFields::parse(line), str::from_utf8(line)) else {
            return Ok(None);
        };
        if !fields.is_record("message") {
            return self.decode_value(json, fields, None, plain_op);
        }
        if fields.get("value") == Value::Null && crate::is_bare_mark(line) {
            return Ok(Some(Event::Ignored));
        }

        let partition = [json_text(fields.get("topic")), json_text(fields.get("partition"))].concat();
        let follows_delete = self.deleting_partitions.remove(&partition);
        let value = fields.object("value");

        // `JsonConverter` writes a flattened delete as the text `null`, or as a schema without a payload.
        let is_null = fields.get("value") == Value::Null
            || fields.get("value_text").text().as_deref() == Some("null")
            || value
                .as_ref()
                .is_some_and(|value| value.has_connect_schema() && value.get("payload") == Value::Null);
        if is_null && follows_delete {
            return Ok(Some(Event::Ignored));
        }

        if is_null {
            let key = self.convert_key(&fields.get("key").text().unwrap_or_default())?;
            return Ok(Some(Event::Tombstone { key }));
        }

        let Some(value) = value else { return Ok(None) };
        let event = self.decode_value(json_text(fields.get("value")), value, Some(&fields), plain_op)?;
        if matches!(&event, Some(Event::Row(change)) if change.op == Op::Delete) {
            self.deleting_partitions.insert(partition);
        }

        Ok(event)
    }

    /// Returns the name and type of each column of the last record that had a schema. The types are `bool`, `int`,
    /// `double`, `decimal(P,S)`, `decimal`, `string`, `timestamp`, `date` and `json`.
    pub fn column_types(&self) -> &[(String, String)] {
        &self.column_types
    }

    /// Returns the finer types of some of those columns, as `logical_types` of `BAREPLANE_COLUMNS` has them.
    pub fn logical_types(&self) -> &[(String, serde_json::Value)] {
        &self.logical_types
    }

    /// Decodes an envelope or a flattened change, either of which may be the `payload` next to a `schema`. `value`
    /// has the fields of `json`, and `message` those of the message around it, if there is one.
    fn decode_value<'a>(
        &mut self,
        json: &'a str,
        value: ObjectFields<'a>,
        message: Option<&ObjectFields<'a>>,
        plain_op: Option<Op>,
    ) -> Result<Option<Event<'a>>, InvalidChange> {
        let wrapped_row = if value.has_connect_schema() { as_object(value.get("payload")) } else { None };
        let has_payload = value.has_only(&["schema", "payload"]) && as_object(value.get("payload")).is_some();
        let (envelope, schema) = match value.object("payload") {
            Some(payload) if value.has_only(&["schema", "payload"]) => {
                (payload, as_object(value.get("schema")))
            }
            _ => (value, None),
        };

        let Some(change) = envelope.parse_envelope(&[]) else {
            // Without an envelope, this is a row. If its fields `schema` and `payload` are not Kafka Connect's
            // wrapper, they are the row's own columns.
            let (row, schema, op) = match wrapped_row {
                None if has_payload => (json, None, None),
                row => (row.unwrap_or(json), schema, flattened::parse_op(&envelope)),
            };
            return op.or(plain_op).map(|op| self.decode_flattened(op, row, schema, message)).transpose();
        };

        let source = envelope.object(if change.is_native { "src" } else { "source" });
        let source = source.unwrap_or(ObjectFields(Vec::new()));
        let mut position = if change.is_native {
            Position::from_native(&source)
        } else {
            Position::from_debezium(&source, &envelope)
        };
        if let Some(message) = message {
            position = position.or_message_offset(message);
        }

        let table = source.get("table").text().unwrap_or_default();
        match change.op {
            Op::Message => return Ok(Some(Event::Ignored)),
            Op::Truncate => {
                let is_other_table =
                    !self.last_table.is_empty() && !table.is_empty() && table != self.last_table;
                let is_marked =
                    !matches!(source.get("partition"), Value::Missing | Value::Null | Value::Bool(false));
                // MySQL names a partition `TABLE#P#PARTITION`.
                let is_partition = change.is_native && (is_other_table || is_marked || table.contains("#P#"));
                return Ok(Some(Event::Truncate(Truncate {
                    table: table.into_owned(),
                    is_partition,
                    position,
                })));
            }
            Op::Delete if change.before.is_none() => return Err(InvalidChange::MissingRow("before")),
            Op::Insert | Op::Update if change.after.is_none() => {
                return Err(InvalidChange::MissingRow("after"));
            }
            _ => {}
        }

        if table != self.last_table {
            self.last_table = table.to_string();
        }

        let mut row_change = RowChange {
            op: change.op,
            before: change.before.map(Cow::Borrowed),
            after: if change.op == Op::Delete { None } else { change.after.map(Cow::Borrowed) },
            unchanged: Vec::new(),
            json_nulls: change.json_nulls(),
            is_snapshot: envelope.get("op").text().as_deref() == Some("r"),
            has_unique_position: change.is_native && position.has_offset() && source.integer("seq").is_some(),
            table,
            position,
        };

        if !change.is_native {
            self.convert_debezium(&change, schema, true, message, &mut row_change)?;
        } else if let Value::Array(names) = envelope.get("unchanged") {
            row_change.unchanged = serde_json::from_str(names).unwrap_or_default();
        }
        Ok(Some(Event::Row(row_change)))
    }

    /// Decodes a flattened change. Its `__lsn` is of no use: a snapshot's rows may have a later one than the changes
    /// that follow them.
    fn decode_flattened<'a>(
        &mut self,
        op: Op,
        row: &'a str,
        schema: Option<&str>,
        message: Option<&ObjectFields>,
    ) -> Result<Event<'a>, InvalidChange> {
        let (before, after) = if op == Op::Delete { (Some(row), None) } else { (None, Some(row)) };
        let mut row_change = RowChange {
            op,
            before: None,
            after: None,
            unchanged: Vec::new(),
            json_nulls: Vec::new(),
            is_snapshot: false,
            has_unique_position: false,
            table: Cow::Borrowed(""),
            position: message.map_or_default(|message| Position::default().or_message_offset(message)),
        };

        let change = Change { op, is_native: false, path: &[], before, after, json_nulls: None };
        self.convert_debezium(&change, schema, false, message, &mut row_change)?;
        Ok(Event::Row(row_change))
    }

    fn read_schema(&mut self, schema: Option<&str>, is_envelope: bool) {
        if let Some(schema) = schema.filter(|schema| *schema != self.schema) {
            let columns = debezium::parse_columns(schema, is_envelope).into_iter();
            (self.column_types, self.encodings) = columns
                .map(|(name, type_word, encoding)| ((name.clone(), type_word), (name, encoding)))
                .unzip();
            self.logical_types = debezium::parse_logical_types(schema, is_envelope);
            schema.clone_into(&mut self.schema);
        }
    }

    /// Sets the converted rows and the unchanged columns of `out`. Also remembers a delete, so that the insert that
    /// completes a key change gets the old key in `before`.
    fn convert_debezium(
        &mut self,
        change: &Change,
        schema: Option<&str>,
        is_envelope: bool,
        message: Option<&ObjectFields>,
        out: &mut RowChange,
    ) -> Result<(), InvalidChange> {
        self.read_schema(schema, is_envelope);
        let encodings = schema.map(|_| &self.encodings);
        let is_column = |name: &str| {
            let is_kept = |kept: &String| kept == name || kept == "*" && name != flattened::DELETED_FIELD;
            is_envelope || !flattened::is_metadata_field(name) || self.kept_metadata.iter().any(is_kept)
        };
        if let Some(before) = change.before {
            out.before = Some(convert_row(before, None, encodings, &is_column)?.0.into());
        }

        if change.op != Op::Delete
            && let Some(after) = change.after
        {
            let (after, unchanged) = convert_row(after, change.before, encodings, &is_column)?;
            out.after = Some(after.into());
            out.unchanged = unchanged;
        }

        let last_delete = self.last_delete.take();
        if change.op == Op::Delete {
            self.last_delete = out.before.as_ref().map(|row| (row.to_string(), out.position.clone()));
        } else if change.op == Op::Insert && !out.unchanged.is_empty() {
            let old_key = message
                .and_then(|message| message.header(super::OLD_KEY_HEADER))
                .map(|key| self.convert_key(&key))
                .transpose()?;
            // Without that header, a delete at the same position is the first half. Kafka offsets are no evidence of
            // that, because those of different partitions compare as equal.
            let deleted_row = last_delete.filter(|(_, position)| {
                position.compare(&out.position).is_eq() && !position.is_message_offset()
            });
            out.before = old_key.or(deleted_row.map(|(row, _)| row)).map(Cow::Owned);
        }

        Ok(())
    }

    /// Unwraps and converts a message key that has a schema. Other keys stay as they are.
    fn convert_key(&self, key: &str) -> Result<String, InvalidChange> {
        let fields =
            ObjectFields::parse(key.as_bytes()).filter(|fields| fields.has_only(&["schema", "payload"]));
        let Some(fields) = fields else { return Ok(key.to_owned()) };
        let Some(payload) = as_object(fields.get("payload")) else { return Ok(key.to_owned()) };
        let own_encodings = as_object(fields.get("schema")).map(debezium::parse_key_encodings);
        Ok(convert_row(payload, None, own_encodings.as_ref().or(Some(&self.encodings)), &|_| true)?.0)
    }
}

/// Converts the values of a Debezium row. A placeholder is replaced by the value in `old_row`; if that has none,
/// the column is left out, and its name is returned.
fn convert_row(
    row: &str,
    old_row: Option<&str>,
    encodings: Option<&HashMap<String, Encoding>>,
    is_column: &dyn Fn(&str) -> bool,
) -> Result<(String, Vec<String>), InvalidChange> {
    let mut out = String::with_capacity(row.len());
    let mut unchanged = Vec::new();
    let mut error = None;
    let mut old_fields = None;
    out.push('{');

    // Cannot fail: the row was scanned as part of its record.
    let _ = ndjson::for_each_field(row.as_bytes(), |raw_name, mut value| {
        let name = raw_name.decode();
        if !is_column(&name) {
            return;
        }

        if is_unavailable(value) {
            let old_fields = old_fields.get_or_insert_with(|| ObjectFields::parse(old_row?.as_bytes()));
            value = old_fields.as_ref().map_or(Value::Missing, |fields| fields.get(&name));
            // The placeholder stands for a long value, which cannot have been null. So a null in the old row only
            // means that this row has no more than the key.
            if matches!(value, Value::Missing | Value::Null) || is_unavailable(value) {
                return unchanged.push(name.into_owned());
            }
        }

        if out.len() > 1 {
            out.push(',');
        }

        out.push_str(raw_name.quoted());
        out.push(':');
        let encoding = encodings.and_then(|encodings| encodings.get(&*name)).unwrap_or(&Encoding::Plain);
        if encoding.write(value, &mut out).is_none() {
            error.get_or_insert(InvalidChange::Value(name.into_owned()));
        }
    });
    out.push('}');
    error.map_or(Ok((out, unchanged)), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCHEMA: &str = r#"{"type":"struct","fields":[{"type":"struct","field":"before","fields":[
        {"type":"int32","field":"id"},
        {"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","field":"amount",
         "parameters":{"scale":"2","connect.decimal.precision":"8"}},
        {"type":"int32","name":"io.debezium.time.Date","field":"day"},
        {"type":"string","name":"io.debezium.data.Json","field":"doc"}]}]}"#;

    fn message(key: &str, headers: &str, value: &str) -> String {
        let key = serde_json::Value::from(key);
        format!(
            r#"{{"record":"message","topic":"T","partition":0,"offset":1,"key":{key},"headers":{headers},"value":{value}}}"#
        )
    }

    fn row<'a>(decoder: &mut Decoder, line: &'a str) -> RowChange<'a> {
        match decoder.decode(line.as_bytes()) {
            Ok(Some(Event::Row(change))) => change,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_bare_mark_is_no_delete() {
        let line = br#"{"record":"message","partition":0,"offset":3,"key":"bareplane.mark","value":null}"#;
        assert_eq!(Decoder::default().decode(line), Ok(Some(Event::Ignored)));
    }

    #[test]
    fn json_null_stays_apart_from_sql_null() {
        let line = br#"{"record":"row_change","op":"r","after":{"a":null,"b":null},"json_nulls":["b"]}"#;

        let Ok(Some(Event::Row(change))) = Decoder::default().decode(line) else { panic!("no row") };
        assert_eq!(change.json_nulls, ["b"]);

        let row = crate::change::read(line).unwrap().snapshot_row().unwrap();
        assert_eq!(row.json_nulls, ["b"]);
    }

    #[test]
    fn a_schema_gives_types_and_plain_values() {
        let after = r#"{"id":1,"amount":"BOc=","day":1,"doc":"__debezium_unavailable_value"}"#;
        let schema = SCHEMA.replace('\n', "");
        let value = format!(
            r#"{{"schema":{schema},"payload":{{"op":"u","after":{after},"source":{{"table":"t"}}}}}}"#
        );
        let mut decoder = Decoder::default();
        for line in [message("1", "[]", &value), value.clone()] {
            let change = row(&mut decoder, &line);
            assert_eq!(change.after.as_deref(), Some(r#"{"id":1,"amount":12.55,"day":"1970-01-02"}"#));
            assert_eq!((change.unchanged, &*change.table), (vec!["doc".to_owned()], "t"));
        }

        let types: Vec<_> = decoder.column_types().iter().map(|(_, type_word)| type_word).collect();
        assert_eq!(types, ["int", "decimal(8,2)", "date", "json"]);
        let broken = value.replace("BOc=", "?");
        assert_eq!(decoder.decode(broken.as_bytes()), Err(InvalidChange::Value("amount".to_owned())));
    }

    #[test]
    fn the_insert_of_a_key_change_gets_the_old_key_for_its_unchanged_columns() {
        let insert = r#"{"op":"c","after":{"id":2,"doc":"__debezium_unavailable_value"},"source":{"lsn":5}}"#;
        let mut decoder = Decoder::default();
        row(&mut decoder, r#"{"op":"d","before":{"id":1},"source":{"lsn":5}}"#);
        assert_eq!(row(&mut decoder, insert).before.as_deref(), Some(r#"{"id":1}"#));
        assert_eq!(row(&mut decoder, insert).before, None);
        let line = message("2", r#"[["__debezium.oldkey","{\"id\":3}"]]"#, insert);
        assert_eq!(row(&mut decoder, &line).before.as_deref(), Some(r#"{"id":3}"#));
    }

    #[test]
    fn a_tombstone_deletes_only_if_it_follows_no_delete() {
        let key =
            r#"{"schema":{"fields":[{"name":"io.debezium.time.Date","field":"day"}]},"payload":{"day":0}}"#;
        let mut decoder = Decoder::default();
        let tombstone = message(key, "[]", "null");
        row(&mut decoder, &message(key, "[]", r#"{"op":"d","before":{"day":0},"source":{}}"#));
        assert_eq!(decoder.decode(tombstone.as_bytes()), Ok(Some(Event::Ignored)));
        let key = r#"{"day":"1970-01-01"}"#.to_owned();
        assert_eq!(decoder.decode(tombstone.as_bytes()), Ok(Some(Event::Tombstone { key })));
    }

    #[test]
    fn a_flattened_row_is_a_change_if_it_has_a_marker_or_a_placeholder() {
        let mut decoder = Decoder::default();
        let update = row(&mut decoder, r#"{"id":1,"doc":"__debezium_unavailable_value","__own":2}"#);
        assert_eq!(
            (update.after.as_deref(), update.unchanged),
            (Some(r#"{"id":1,"__own":2}"#), vec!["doc".into()])
        );

        let delete = row(&mut decoder, r#"{"id":1,"__deleted":"true","__lsn":7}"#);
        assert_eq!((delete.op, delete.before.as_deref()), (Op::Delete, Some(r#"{"id":1}"#)));
        decoder.keep_metadata(["*"]);

        let insert = row(&mut decoder, r#"{"id":1,"__deleted":"false","__lsn":7}"#);
        assert_eq!(insert.after.as_deref(), Some(r#"{"id":1,"__lsn":7}"#));
        assert_eq!(decoder.decode(br#"{"id":1}"#), Ok(None));
        assert!(matches!(decoder.decode_any(br#"{"id":1}"#), Ok(Some(Event::Row(_)))));
    }

    #[test]
    fn a_row_is_taken_out_of_kafka_connects_wrapper() {
        let schema =
            r#"{"type":"struct","fields":[{"type":"int32","name":"io.debezium.time.Date","field":"day"}]}"#;
        let mut decoder = Decoder::default();
        let wrap = |row| format!(r#"{{"schema":{schema},"payload":{row}}}"#);
        let plain = decoder.plain_row(wrap(r#"{"day":1}"#).as_bytes());
        assert_eq!(plain, Ok(Some(r#"{"day":"1970-01-02"}"#.to_owned())));
        assert_eq!(decoder.plain_row(br#"{"schema":"v2","payload":{"day":1}}"#), Ok(None));

        let as_text = message("k", "[]", "\"null\"").replace("\"value\"", "\"value_text\"");
        for delete in [message("k", "[]", &wrap("null")), as_text] {
            assert_eq!(decoder.decode(delete.as_bytes()), Ok(Some(Event::Tombstone { key: "k".to_owned() })));
        }
    }

    #[test]
    fn a_truncate_under_another_name_is_that_of_a_partition() {
        let mut decoder = Decoder::default();
        let update =
            r#"{"record":"row_change","op":"u","after":{"id":1},"unchanged":["a"],"src":{"table":"t"}}"#;
        assert_eq!(row(&mut decoder, update).unchanged, ["a"]);

        for (table, expected) in [("t", false), ("public.t_1", true), ("t#P#p0", true)] {
            let line = format!(r#"{{"record":"row_change","op":"t","src":{{"table":"{table}"}}}}"#);
            let Ok(Some(Event::Truncate(truncate))) = decoder.decode(line.as_bytes()) else {
                panic!("{line}")
            };
            assert_eq!(truncate.is_partition, expected, "{table}");
        }
    }

    #[test]
    fn a_change_needs_its_row_and_a_plain_row_is_no_change() {
        let decode = |line: &'static str| Decoder::default().decode(line.as_bytes());
        assert_eq!(
            decode(r#"{"op":"d","before":null,"source":{}}"#),
            Err(InvalidChange::MissingRow("before"))
        );
        assert_eq!(decode(r#"{"op":"c","after":"{}","source":{}}"#), Err(InvalidChange::MissingRow("after")));
        assert_eq!(decode(r#"{"id":1,"op":"d"}"#), Ok(None));
    }
}
