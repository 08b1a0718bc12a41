//! Parses input lines into events: a time, a key and the input values of the aggregates.

#![expect(clippy::inline_always, reason = "returning events through memory costs a fifth of the run")]

use event_windows::{Decimal, Input, Side};
use message::change::{Decoder, InvalidChange};
use ndjson::{FieldSelector, Line, LineBlock, ShapeCache, Value};
use records::Reject;

use crate::changes::{self, ChangeReader};
use crate::time::{self, TimestampParser, Unit};

/// The maximum length of a line: 1 MiB.
pub(crate) const MAX_LINE_BYTES: usize = 1 << 20;

/// The separator between the fields of a key. JSON text cannot contain this control character.
pub(crate) const KEY_SEPARATOR: u8 = 0x1e;

/// Ends a row with enough bytes that the scanner can load whole words up to its last field.
const ROW_PADDING: &str = "\n                                ";

/// Extracts the time, key and aggregate inputs from JSON rows.
#[derive(Clone, Debug)]
pub(crate) struct RowParser {
    /// The fields to extract from a row and from its join partner.
    pub(crate) field_selectors: [FieldSelector; 2],
    /// The time field on each side of a join.
    pub(crate) time_fields: [FieldRef; 2],
    pub(crate) unit: Option<Unit>,
    pub(crate) key_fields: Vec<FieldRef>,
    pub(crate) inputs: Vec<AggregateInput>,
    /// The fields that identify duplicates; empty without `--dedupe`.
    pub(crate) dedupe_key: Vec<FieldRef>,
    pub(crate) join_keys: [Vec<FieldRef>; 2],
    /// The topic and partition fields, if lines are Kafka message records (`--envelope`).
    pub(crate) envelope: Option<[FieldRef; 2]>,
    /// Finds the fields inside change records; `None` if they are fields of these records themselves.
    pub(crate) changes: Option<ChangeReader>,
    /// The topic on the right side of the join.
    pub(crate) joined_topic: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FieldRef {
    /// The row that has the field: 0 for the main row, 1 for its join partner.
    pub(crate) side: usize,
    pub(crate) slot: usize,
    /// The field's path, for error messages.
    pub(crate) path: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AggregateInput {
    /// No field: the aggregate counts rows.
    Row,
    Number(FieldRef),
    Any(FieldRef),
    /// The same input as the earlier aggregate with this index.
    SameAs(usize),
}

/// The reason why a line is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RowError {
    #[error("longer than {MAX_LINE_BYTES} bytes")]
    TooLong,
    #[error("{0}")]
    InvalidJson(#[from] ndjson::ScanError),
    #[error("{field}: {reason}")]
    Field { field: String, reason: String },
    /// A row or message in another format that has no JSON form. Holds the reason.
    #[error("{0}")]
    NotConverted(String),
    #[error(transparent)]
    InvalidChange(InvalidChange),
    /// An update, delete or truncate. It is skipped or ends the run, but is never rejected.
    #[error("this change record is {0}, which cannot be taken out of a window")]
    Change(&'static str),
    /// A change record that concerns no row. It is skipped.
    #[error("this change record has no row")]
    NoRow,
}

impl RowError {
    #[cold]
    fn field(field_ref: &FieldRef, reason: impl Into<String>) -> Self {
        Self::Field { field: field_ref.path.clone(), reason: reason.into() }
    }
}

/// The events of many lines, in reusable buffers.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) events: Vec<ParsedLine>,
    pub(crate) line_count: usize,
    /// The text that the events' spans point into.
    span_text: String,
    values: Vec<StoredValue>,
    numbers: Vec<Decimal>,
    /// Outlives the events, since it takes many lines to learn.
    pub(crate) shape_cache: ShapeCache,
}

/// A parsed line: its position in the block, and its event or error.
#[derive(Debug)]
pub(crate) struct ParsedLine {
    /// The line's index in its block, its start offset and its length.
    line: [usize; 3],
    pub(crate) result: Result<RowEvent, Box<RowError>>,
}

impl ParsedLine {
    #[inline]
    pub(crate) fn line<'a>(&self, block: &'a LineBlock) -> Line<'a> {
        let [index, start, length] = self.line;
        block.line(index, start, length)
    }
}

/// The time, key and values extracted from a row. The spans point into a [`Batch`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowEvent {
    pub(crate) time_us: i64,
    /// The grouping key or, for a row that takes part in a join, the join key.
    key: Span,
    first_value: usize,
    dedupe_key: Span,
    topic: Span,
    pub(crate) partition: i32,
    pub(crate) side: Side,
}

type Span = (usize, usize);

/// An aggregate's input value, stored in the batch independently of its line.
#[derive(Clone, Copy, Debug)]
enum StoredValue {
    Missing,
    Present,
    /// An index into the batch's numbers.
    Number(usize),
    Json(Span),
}

/// Reusable buffers and caches for parsing lines.
#[derive(Debug)]
pub(crate) struct Scratch {
    values: [Vec<Value<'static>>; 2],
    timestamp_parser: TimestampParser,
    change_decoder: Decoder,
    /// Whether the last change record was a row of a snapshot.
    pub(crate) has_read_snapshot: bool,
    /// A copy of a single row, followed by [`ROW_PADDING`].
    padded_row: String,
}

impl Batch {
    pub(crate) fn clear(&mut self) {
        self.line_count = 0;
        self.events.clear();
        self.span_text.clear();
        self.values.clear();
        self.numbers.clear();
    }

    pub(crate) fn key(&self, event: &RowEvent) -> &[u8] {
        &self.span_text.as_bytes()[event.key.0..event.key.1]
    }

    pub(crate) fn dedupe_key(&self, event: &RowEvent) -> &[u8] {
        &self.span_text.as_bytes()[event.dedupe_key.0..event.dedupe_key.1]
    }

    pub(crate) fn topic(&self, event: &RowEvent) -> &str {
        &self.span_text[event.topic.0..event.topic.1]
    }

    /// Returns the event's input for each of the `count` aggregates.
    #[inline]
    pub(crate) fn values(
        &self,
        event: &RowEvent,
        count: usize,
    ) -> impl Iterator<Item = Input<'_>> + Clone + use<'_> {
        self.values[event.first_value..event.first_value + count].iter().map(|stored| match *stored {
            StoredValue::Missing => Input::Nothing,
            StoredValue::Present => Input::Present,
            StoredValue::Number(index) => Input::Number(self.numbers[index]),
            StoredValue::Json((from, to)) => Input::Json(&self.span_text[from..to]),
        })
    }

    /// Appends the result of the next line; `None` stands for a blank line.
    #[inline(always)]
    fn push_line(&mut self, start: usize, length: usize, result: Option<Result<RowEvent, RowError>>) {
        if let Some(result) = result {
            self.events.push(ParsedLine {
                line: [self.line_count, start, length],
                result: result.map_err(Box::new),
            });
        }
        self.line_count += 1;
    }

    fn span_from(&mut self, from: usize) -> Span {
        (from, self.span_text.len())
    }
}

impl RowParser {
    pub(crate) fn new_scratch(&self) -> Scratch {
        let values = [self.field_selectors[0].empty_slots(), self.field_selectors[1].empty_slots()];
        Scratch {
            values,
            timestamp_parser: TimestampParser::default(),
            change_decoder: Decoder::default(),
            has_read_snapshot: false,
            padded_row: String::new(),
        }
    }

    /// Parses the lines of a block into `batch`, skipping blank lines.
    pub(crate) fn parse_block(&self, block: &LineBlock, batch: &mut Batch) {
        batch.clear();
        let mut scratch = self.new_scratch();
        // A block that is not available as text is parsed line by line, without the fast path.
        let Some(block_text) = block.text() else {
            let mut start = 0;
            for line in block.lines() {
                let length = usize::try_from(line.length_bytes).unwrap_or(usize::MAX);
                let parse_result = self.parse_line(&line, &mut scratch, batch);
                batch.push_line(start, length, parse_result);
                start += length + 1;
            }
            return;
        };

        let mut start = 0;
        let mut values = self.field_selectors[0].empty_slots();
        while start < block_text.len() {
            let (line_len, scan_result) = self.field_selectors[0].extract_first_line(
                &block_text[start..],
                &mut batch.shape_cache,
                &mut values,
            );
            let line = block.line(batch.line_count, start, line_len);
            if scan_result.is_ok() && !line.is_too_long() {
                match self.build_event(&values, line.bytes, &mut scratch, batch) {
                    Ok(event) => batch.push_line(start, line_len, Some(Ok(event))),
                    Err(error) => batch.push_line(start, line_len, Some(Err(error))),
                }
            } else {
                let parse_result = self.parse_line(&line, &mut scratch, batch);
                batch.push_line(start, line_len, parse_result);
            }

            start += line_len + 1;
        }
    }

    pub(crate) fn parse_line(
        &self,
        line: &Line,
        scratch: &mut Scratch,
        batch: &mut Batch,
    ) -> Option<Result<RowEvent, RowError>> {
        if line.is_too_long() {
            return Some(Err(RowError::TooLong));
        }
        if line.bytes.trim_ascii().is_empty() {
            return None;
        }
        Some(self.parse_row(line.bytes, scratch, batch))
    }

    pub(crate) fn parse_row(
        &self,
        line: &[u8],
        scratch: &mut Scratch,
        batch: &mut Batch,
    ) -> Result<RowEvent, RowError> {
        let mut padded_row = std::mem::take(&mut scratch.padded_row);
        padded_row.clear();
        padded_row.extend([simdutf8::basic::from_utf8(line).unwrap_or_default(), ROW_PADDING]);

        let mut field_values = ndjson::recycle_slots(std::mem::take(&mut scratch.values[0]));
        // Try the fast path for rows with the same layout as earlier ones. It stops at a line feed, which a
        // message's value may contain.
        let (length, scan_result) = self.field_selectors[0].extract_first_line(
            &padded_row,
            &mut batch.shape_cache,
            &mut field_values,
        );

        let parse_result = if scan_result.is_ok() && length == line.len() {
            Ok(())
        } else {
            self.field_selectors[0].extract(line, &mut field_values).map_err(RowError::from)
        };
        let parse_result = parse_result.and_then(|()| self.build_event(&field_values, line, scratch, batch));
        scratch.values[0] = ndjson::recycle_slots(field_values);
        scratch.padded_row = padded_row;
        parse_result
    }

    #[inline(always)]
    pub(crate) fn build_event(
        &self,
        values: &[Value],
        line: &[u8],
        scratch: &mut Scratch,
        batch: &mut Batch,
    ) -> Result<RowEvent, RowError> {
        let (topic, partition, side) = self.parse_envelope(values, batch)?;
        let mut event = match side {
            Side::Left if self.may_be_change(0, values) => {
                self.change_event(0, values, line, scratch, batch)?
            }
            Side::Left => self.left_event(values, &mut scratch.timestamp_parser, batch)?,
            Side::Right => self.parse_joined_row(line, scratch, batch)?,
        };
        event.topic = topic;
        event.partition = partition;
        Ok(event)
    }

    /// Returns the time and key of a row that is not joined, and sets the `inputs` of its aggregates, without a copy.
    /// Returns `None` for the less common rows, which need [`Self::build_event`].
    #[inline(always)]
    pub(crate) fn borrow_event<'a>(
        &self,
        values: &[Value<'a>],
        scratch: &mut Scratch,
        inputs: &mut [Input],
    ) -> Option<(i64, &'a str)> {
        let [key_field] = &self.key_fields[..] else { return None };
        let Value::Text(key) = values[key_field.slot] else { return None };
        if key.as_plain_str().is_none() || self.may_be_change(0, values) {
            return None;
        }

        for (index, input) in self.inputs.iter().enumerate() {
            inputs[index] = match input {
                AggregateInput::Row => Input::Present,
                AggregateInput::SameAs(earlier) => inputs[*earlier],
                AggregateInput::Number(field) => match values[field.slot] {
                    Value::Number(text) => Input::Number(text.parse().ok()?),
                    _ => return None,
                },
                AggregateInput::Any(_) => return None,
            };
        }

        Some((
            self.parse_time(&self.time_fields[0], values, &mut scratch.timestamp_parser).ok()?,
            key.quoted(),
        ))
    }

    pub(crate) fn parse_joined_row(
        &self,
        line: &[u8],
        scratch: &mut Scratch,
        batch: &mut Batch,
    ) -> Result<RowEvent, RowError> {
        let mut field_values = ndjson::recycle_slots(std::mem::take(&mut scratch.values[1]));
        let parse_result = self.field_selectors[1].extract(line, &mut field_values).map_err(RowError::from);
        let parse_result = parse_result.and_then(|()| {
            if self.may_be_change(1, &field_values) {
                return self.change_event(1, &field_values, line, scratch, batch);
            }
            self.right_event(&field_values, &mut scratch.timestamp_parser, batch)
        });
        scratch.values[1] = ndjson::recycle_slots(field_values);
        parse_result
    }

    #[inline]
    fn may_be_change(&self, side: usize, values: &[Value]) -> bool {
        self.changes.as_ref().is_some_and(|changes| changes.may_be_change(side, values))
    }

    /// Builds the event of a line that may be a change record.
    #[inline(never)]
    fn change_event(
        &self,
        side: usize,
        values: &[Value],
        line: &[u8],
        scratch: &mut Scratch,
        batch: &mut Batch,
    ) -> Result<RowEvent, RowError> {
        let row = changes::inserted_row(line, &mut scratch.change_decoder)?;
        let mut values = values.to_vec();
        if let (Some(changes), Some((row, is_snapshot))) = (&self.changes, &row) {
            scratch.has_read_snapshot = *is_snapshot;
            changes.overlay_row(side, row, &mut values);
        }
        match side {
            0 => self.left_event(&values, &mut scratch.timestamp_parser, batch),
            _ => self.right_event(&values, &mut scratch.timestamp_parser, batch),
        }
    }

    /// Builds the event of a joined pair of rows.
    pub(crate) fn parse_pair(&self, rows: [&[u8]; 2], batch: &mut Batch) -> Result<RowEvent, RowError> {
        let mut inserted_rows = [None, None];
        let mut values = [self.field_selectors[0].empty_slots(), self.field_selectors[1].empty_slots()];
        for (side, inserted_row) in inserted_rows.iter_mut().enumerate() {
            self.field_selectors[side].extract(rows[side], &mut values[side])?;
            if self.may_be_change(side, &values[side]) {
                *inserted_row = changes::inserted_row(rows[side], &mut Decoder::default())?;
            }
            if let (Some(changes), Some((row, _))) = (&self.changes, inserted_row) {
                changes.overlay_row(side, row, &mut values[side]);
            }
        }

        let values = [&values[0][..], &values[1][..]];
        let key = store_key(&self.key_fields, values, batch)?;
        let first_value = self.store_values(values, batch)?;

        Ok(RowEvent {
            time_us: 0,
            key,
            first_value,
            dedupe_key: (0, 0),
            topic: (0, 0),
            partition: 0,
            side: Side::Left,
        })
    }

    /// Returns the topic, partition and join side of a Kafka message record (`--envelope`). Plain rows have
    /// an empty topic.
    #[inline(always)]
    fn parse_envelope(&self, values: &[Value], batch: &mut Batch) -> Result<(Span, i32, Side), RowError> {
        let Some([topic, partition]) = &self.envelope else { return Ok(((0, 0), 0, Side::Left)) };
        let partition_number = match values[partition.slot] {
            Value::Number(partition_number) => partition_number.parse().ok(),
            _ => None,
        };
        let partition_number = partition_number
            .ok_or_else(|| RowError::field(partition, "expected the number of a partition"))?;
        let topic_name = values[topic.slot]
            .text()
            .ok_or_else(|| RowError::field(topic, "expected the name of a topic"))?;

        let span_start = batch.span_text.len();
        batch.span_text.push_str(&topic_name);
        let side = if self.joined_topic.as_deref() == Some(&*topic_name) { Side::Right } else { Side::Left };
        Ok((batch.span_from(span_start), partition_number, side))
    }

    #[inline(always)]
    fn left_event(
        &self,
        values: &[Value],
        timestamp_parser: &mut TimestampParser,
        batch: &mut Batch,
    ) -> Result<RowEvent, RowError> {
        let time_us = self.parse_time(&self.time_fields[0], values, timestamp_parser)?;
        let is_join = self.joined_topic.is_some();
        let sides = [values, &[]];
        let key = store_key(if is_join { &self.join_keys[0] } else { &self.key_fields }, sides, batch)?;
        let dedupe_key = store_key(&self.dedupe_key, sides, batch)?;

        // A joined row is parsed again for each pair; here its values are only validated.
        let first_value = self.store_values(sides, batch)?;
        if is_join {
            store_key(&self.key_fields, sides, batch)?;
        }
        Ok(RowEvent { time_us, key, first_value, dedupe_key, topic: (0, 0), partition: 0, side: Side::Left })
    }

    fn right_event(
        &self,
        values: &[Value],
        timestamp_parser: &mut TimestampParser,
        batch: &mut Batch,
    ) -> Result<RowEvent, RowError> {
        let time_us = self.parse_time(&self.time_fields[1], values, timestamp_parser)?;
        let sides = [&[], values];
        let key = store_key(&self.join_keys[1], sides, batch)?;
        let first_value = self.store_values(sides, batch)?;
        store_key(&self.key_fields, sides, batch)?;

        Ok(RowEvent {
            time_us,
            key,
            first_value,
            dedupe_key: (0, 0),
            topic: (0, 0),
            partition: 0,
            side: Side::Right,
        })
    }

    #[inline(always)]
    fn parse_time(
        &self,
        field: &FieldRef,
        values: &[Value],
        timestamp_parser: &mut TimestampParser,
    ) -> Result<i64, RowError> {
        let time_us = match (values[field.slot], self.unit) {
            (Value::Text(text), unit) => {
                match text.as_plain_str().and_then(|text| timestamp_parser.parse(text)) {
                    Some(time_us) => time_us,
                    None => time::parse_text(&text.decode(), unit).ok_or_else(|| {
                        RowError::field(field, "not a time of RFC 3339 such as 2026-01-31T12:00:00Z")
                    })?,
                }
            }
            (Value::Number(text), Some(unit)) => {
                time::parse_number(text, unit).ok_or_else(|| RowError::field(field, "not a time"))?
            }
            (Value::Number(_), None) => {
                return Err(RowError::field(field, "a number, and --time-unit does not say what it counts"));
            }
            (other, _) => {
                return Err(RowError::field(field, format!("expected a time, found {}", other.type_name())));
            }
        };

        if time::is_in_range(time_us) {
            Ok(time_us)
        } else {
            Err(RowError::field(field, "not between 1970 and 2199"))
        }
    }

    /// Stores a row's input for each aggregate, and returns the index of the first.
    #[inline(always)]
    fn store_values(&self, values: [&[Value]; 2], batch: &mut Batch) -> Result<usize, RowError> {
        let first_index = batch.values.len();
        for input in &self.inputs {
            let stored_value = match input {
                AggregateInput::Row => StoredValue::Present,
                AggregateInput::SameAs(index) => batch.values[first_index + index],
                AggregateInput::Number(field) => match field_value(field, values) {
                    Value::Missing | Value::Null => StoredValue::Missing,
                    Value::Number(text) => {
                        let number = text.parse();
                        let to_row_error = |error| {
                            RowError::field(field, event_windows::ParseDecimalError::to_string(&error))
                        };
                        batch.numbers.push(number.map_err(to_row_error)?);
                        StoredValue::Number(batch.numbers.len() - 1)
                    }
                    // Some producers write numbers as strings to preserve their digits.
                    Value::Text(text) if text.decode().parse::<Decimal>().is_ok() => {
                        batch.numbers.extend(text.decode().parse::<Decimal>());
                        StoredValue::Number(batch.numbers.len() - 1)
                    }
                    other => {
                        let reason = format!("expected a number, found {}", other.type_name());
                        return Err(RowError::field(field, reason));
                    }
                },
                AggregateInput::Any(field) => {
                    let span_start = batch.span_text.len();
                    match field_value(field, values) {
                        Value::Missing | Value::Null => {}
                        Value::Text(text) => match text.as_plain_str() {
                            Some(_) => batch.span_text.push_str(text.quoted()),
                            None => batch.span_text.push_str(&canonical_string(&text)),
                        },
                        Value::Number(text) | Value::Array(text) | Value::Object(text) => {
                            batch.span_text.push_str(text);
                        }
                        Value::Bool(flag) => batch.span_text.push_str(if flag { "true" } else { "false" }),
                    }

                    match batch.span_from(span_start) {
                        (span_start, to) if span_start == to => StoredValue::Missing,
                        span => StoredValue::Json(span),
                    }
                }
            };
            batch.values.push(stored_value);
        }

        Ok(first_index)
    }
}

/// Appends the fields' values to the batch as JSON, separated by [`KEY_SEPARATOR`].
#[inline(always)]
fn store_key(fields: &[FieldRef], values: [&[Value]; 2], batch: &mut Batch) -> Result<Span, RowError> {
    let span_start = batch.span_text.len();
    if fields.is_empty() {
        return Ok((0, 0));
    }

    // Fast path: most keys are a single string without escapes.
    if let [field] = fields
        && let Value::Text(text) = field_value(field, values)
        && text.as_plain_str().is_some()
    {
        batch.span_text.push_str(text.quoted());
        return Ok(batch.span_from(span_start));
    }

    store_any_key(fields, values, batch)?;
    Ok(batch.span_from(span_start))
}

fn store_any_key(fields: &[FieldRef], values: [&[Value]; 2], batch: &mut Batch) -> Result<(), RowError> {
    for (index, field) in fields.iter().enumerate() {
        if index > 0 {
            batch.span_text.push(char::from(KEY_SEPARATOR));
        }

        match field_value(field, values) {
            Value::Missing | Value::Null => batch.span_text.push_str("null"),
            Value::Bool(flag) => batch.span_text.push_str(if flag { "true" } else { "false" }),
            Value::Number(text) => batch.span_text.push_str(&values::number::canonical(text)),
            Value::Text(text) => match text.as_plain_str() {
                Some(_) => batch.span_text.push_str(text.quoted()),
                None => batch.span_text.push_str(&canonical_string(&text)),
            },
            other @ (Value::Array(_) | Value::Object(_)) => {
                return Err(RowError::field(field, format!("{} cannot be a key", other.type_name())));
            }
        }
    }

    Ok(())
}

/// Returns a field's value, or `Missing` if its side of the join is absent.
#[inline]
fn field_value<'a>(field: &FieldRef, values: [&[Value<'a>]; 2]) -> Value<'a> {
    values[field.side].get(field.slot).copied().unwrap_or_default()
}

/// Returns a JSON string with only the necessary escapes.
fn canonical_string(text: &ndjson::RawString) -> String {
    serde_json::Value::from(text.decode()).to_string()
}

/// Builds the `--reject` record: the unchanged row and the reason.
pub(crate) fn reject_record(line: &Line, error: &RowError) -> Reject {
    let row = Reject::new(line.number, line.bytes, line.length_bytes);
    match error {
        RowError::Field { field, reason } => {
            Reject { field: Some(field.clone()), rule: Some("type".to_owned()), error: reason.clone(), ..row }
        }
        RowError::InvalidJson(cause) => Reject { error: cause.to_string(), ..row },
        RowError::TooLong => Reject { rule: Some("length".to_owned()), error: error.to_string(), ..row },
        RowError::NotConverted(_) | RowError::InvalidChange(_) | RowError::Change(_) | RowError::NoRow => {
            Reject { error: error.to_string(), ..row }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field_ref(fields: &mut FieldSelector, path: &str) -> FieldRef {
        FieldRef { side: 0, slot: fields.select(path).unwrap(), path: path.to_owned() }
    }

    fn parser(keys: &[&str], numbers: &[&str], other: &[&str]) -> RowParser {
        let mut fields = FieldSelector::new();
        let time = field_ref(&mut fields, "ts");
        let keys = keys.iter().map(|path| field_ref(&mut fields, path)).collect();
        let mut inputs: Vec<_> =
            numbers.iter().map(|path| AggregateInput::Number(field_ref(&mut fields, path))).collect();
        inputs.extend(other.iter().map(|path| AggregateInput::Any(field_ref(&mut fields, path))));

        RowParser {
            field_selectors: [fields, FieldSelector::new()],
            time_fields: [time.clone(), time],
            unit: None,
            key_fields: keys,
            inputs,
            dedupe_key: Vec::new(),
            join_keys: [Vec::new(), Vec::new()],
            envelope: None,
            changes: None,
            joined_topic: None,
        }
    }

    fn parse(parser: &RowParser, row: &str) -> Result<(Batch, RowEvent), RowError> {
        let mut batch = Batch::default();
        let row = format!("{{\"ts\":\"2026-01-01T00:00:00Z\",{}", row.strip_prefix('{').unwrap());
        parser.parse_row(row.as_bytes(), &mut parser.new_scratch(), &mut batch).map(|event| (batch, event))
    }

    fn key_in(line: &str) -> Result<String, RowError> {
        let (batch, event) = parse(&parser(&["a", "b"], &[], &[]), line)?;
        Ok(String::from_utf8(batch.key(&event).to_vec()).unwrap())
    }

    #[test]
    fn key_does_not_depend_on_escapes() {
        let expected = Ok("\"é/\\n\"\u{1e}null".to_owned());
        assert_eq!(key_in(r#"{"a":"é/\n"}"#), expected);
        assert_eq!(key_in(r#"{"a":"\u00e9\/\u000a","b":null}"#), expected);
    }

    #[test]
    fn rejects_an_array_or_object_as_key() {
        assert_eq!(key_in(r#"{"a":[1]}"#).unwrap_err().to_string(), "a: a list cannot be a key");
        assert_eq!(key_in(r#"{"b":{}}"#).unwrap_err().to_string(), "b: an object cannot be a key");
    }

    #[test]
    fn rejects_a_non_number_for_a_numeric_aggregate() {
        let parser = parser(&[], &["n"], &["any"]);
        let inputs_of = |line: &str| {
            parse(&parser, line).map(|(batch, event)| {
                let values: Vec<_> = batch.values(&event, 2).collect();
                format!("{values:?}")
            })
        };
        assert_eq!(inputs_of(r#"{"n":null}"#).as_deref(), Ok("[Nothing, Nothing]"));

        assert_eq!(inputs_of(r#"{"n":null,"any":"\u0041"}"#).as_deref(), Ok(r#"[Nothing, Json("\"A\"")]"#));
        assert_eq!(inputs_of(r#"{"n":"1.0"}"#), inputs_of(r#"{"n":1}"#), "numbers may be strings");
        assert_eq!(
            inputs_of(r#"{"n":"x"}"#).unwrap_err().to_string(),
            "n: expected a number, found a string"
        );
        assert!(inputs_of(r#"{"n":1e99}"#).unwrap_err().to_string().contains("more than 24 digits"));
    }
}
