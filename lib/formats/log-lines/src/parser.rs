//! The log parser: joins partial and multiline messages, detects their format and writes rows.

use std::borrow::Cow;
use std::collections::BTreeMap;

use logging_records::LogLines;
use ndjson::ShapeCache;
use serde::{Deserialize, Serialize};
use values::time::TimestampParser;

use crate::cri::{self, Stream};
use crate::json::JsonParser;
use crate::rules::Rules;
use crate::trace::Trace;
use crate::{access, event_id, row, source, syslog, time};

/// The size at which joining stops and further lines start a new event.
const MAX_EVENT_BYTES: usize = 1 << 20;

/// Counts of lines and of events by format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of lines read.
    pub lines: u64,
    /// The number of lines that were appended to an earlier line.
    pub joined_lines: u64,
    /// The number of JSON events.
    pub json_events: u64,
    /// The number of access log events.
    pub access_events: u64,
    /// The number of syslog events.
    pub syslog_events: u64,
    /// The number of plain text events, which matched no format.
    pub text_events: u64,
    /// The number of events that matched each user-defined rule.
    pub events_per_rule: Vec<u64>,
}

impl Counts {
    /// Returns the total number of events.
    pub fn events(&self) -> u64 {
        self.json_events
            + self.access_events
            + self.syslog_events
            + self.text_events
            + self.events_per_rule.iter().sum::<u64>()
    }
}

/// The unfinished events of one log file. They can be stored and passed to [`LogParser::restore`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingEvents {
    #[serde(rename = "head")]
    header: LogLines,
    #[serde(rename = "begun")]
    streams: [PendingStream; 3],
}

/// The unfinished line and event of one output stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PendingStream {
    /// The partial CRI lines joined so far. `partial_row_prefix` holds the ID and timestamp fields of the
    /// first one.
    #[serde(rename = "part")]
    partial_line: String,
    #[serde(rename = "part_head")]
    partial_row_prefix: String,
    /// The incomplete row of an event whose message may continue, or empty if there is none.
    #[serde(with = "as_text")]
    row: Vec<u8>,
    trace: Trace,
}

/// Serializes UTF-8 bytes as a string.
mod as_text {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(std::str::from_utf8(bytes).map_err(serde::ser::Error::custom)?)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        String::deserialize(deserializer).map(String::into_bytes)
    }
}

/// The parser's state for one log file.
#[derive(Debug, Default)]
struct LogState {
    pending: PendingEvents,
    /// The source fields and closing brace that end each row, per stream.
    row_suffixes: [Vec<u8>; 3],
    shape_caches: [ShapeCache; 3],
}

impl LogState {
    fn new(pending: PendingEvents) -> Self {
        let row_suffixes = [Stream::Unspecified, Stream::Stdout, Stream::Stderr]
            .map(|stream| source::row_suffix(&pending.header, stream));
        Self { pending, row_suffixes, shape_caches: Default::default() }
    }
}

/// The origin of an event's ID and timestamp.
#[derive(Clone, Copy)]
enum EventStart<'a> {
    Line {
        offset: u64,
        line: &'a str,
        time: Option<&'a str>,
    },
    /// The ID and timestamp fields, already rendered from the first partial line.
    Rendered(&'a str),
}

/// Parses batches of log lines into NDJSON rows, keeping multiline state per log file.
#[derive(Debug)]
pub struct LogParser {
    logs: BTreeMap<String, LogState>,
    json_parser: JsonParser,
    rules: Rules,
    timestamp_parser: TimestampParser,
    /// The fallback timestamp for lines without one: the read time of the latest batch, or else the initial
    /// value.
    default_time: String,
    /// A scratch buffer for the fields of the current row.
    field_buffer: Vec<u8>,
    parsed_time: Vec<u8>,
    counts: Counts,
}

impl LogParser {
    /// Creates a parser that tries `rules` before the built-in formats. `now` is the timestamp for lines
    /// without one.
    pub fn new(rules: Rules, now: &str) -> Self {
        let counts = Counts { events_per_rule: vec![0; rules.rules.len()], ..Counts::default() };
        Self {
            logs: BTreeMap::new(),
            json_parser: JsonParser::default(),
            rules,
            timestamp_parser: TimestampParser::default(),
            default_time: now.to_owned(),
            field_buffer: Vec::new(),
            parsed_time: Vec::new(),
            counts,
        }
    }

    /// Returns the counts so far.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Parses a batch of complete lines from one log file, and appends the rows of all finished events.
    pub fn parse_batch(&mut self, header: &LogLines, lines: &[u8], rows: &mut Vec<u8>) {
        let mut log = match self.logs.remove(&header.path) {
            Some(log) if log.pending.header.host == header.host => log,
            _ => LogState::new(PendingEvents {
                header: LogLines {
                    path: header.path.clone(),
                    host: header.host.clone(),
                    ..LogLines::default()
                },
                ..PendingEvents::default()
            }),
        };
        log.pending.header.id.clone_from(&header.id);
        if !header.time.is_empty() {
            self.default_time.clone_from(&header.time);
        }
        // Most batches are valid UTF-8, and validating a batch at once is faster than line by line.
        let batch_text = std::str::from_utf8(lines).ok();
        let mut start = 0;
        let unterminated_end = (!lines.is_empty() && !lines.ends_with(b"\n")).then_some(lines.len());
        for end in memchr::memchr_iter(b'\n', lines).chain(unterminated_end) {
            let line = match batch_text {
                Some(batch_text) => Cow::Borrowed(&batch_text[start..end]),
                None => String::from_utf8_lossy(&lines[start..end]),
            };
            self.parse_line(
                &mut log,
                header.offset + start as u64,
                line.strip_suffix('\r').unwrap_or(&line),
                rows,
            );
            start = end + 1;
        }
        if header.quiet {
            self.flush_log(&mut log, rows);
        } else {
            self.logs.insert(header.path.clone(), log);
        }
    }

    /// Finishes all pending events at the end of input and appends their rows.
    pub fn flush(&mut self, rows: &mut Vec<u8>) {
        for mut log in std::mem::take(&mut self.logs).into_values() {
            self.flush_log(&mut log, rows);
        }
    }

    /// Returns the unfinished events of each log file.
    pub fn pending(&self) -> Vec<PendingEvents> {
        let has_pending = |pending: &&PendingEvents| {
            pending
                .streams
                .iter()
                .any(|stream| !stream.row.is_empty() || !stream.partial_row_prefix.is_empty())
        };
        self.logs.values().map(|log| &log.pending).filter(has_pending).cloned().collect()
    }

    /// Restores unfinished events from an earlier call of [`Self::pending`].
    pub fn restore(&mut self, pending: Vec<PendingEvents>) {
        self.logs
            .extend(pending.into_iter().map(|events| (events.header.path.clone(), LogState::new(events))));
    }

    #[inline]
    fn parse_line(&mut self, log: &mut LogState, offset: u64, line: &str, rows: &mut Vec<u8>) {
        self.counts.lines += 1;
        let Some(cri_line) = cri::parse(line) else {
            return self.parse_message(
                log,
                Stream::Unspecified,
                EventStart::Line { offset, line, time: None },
                line,
                rows,
            );
        };
        let event_start = EventStart::Line { offset, line, time: Some(cri_line.time) };
        let pending_stream = &mut log.pending.streams[cri_line.stream as usize];
        if !cri_line.is_partial && pending_stream.partial_row_prefix.is_empty() {
            return self.parse_message(log, cri_line.stream, event_start, cri_line.message, rows);
        }
        if pending_stream.partial_row_prefix.is_empty() {
            let mut prefix = Vec::new();
            self.parsed_time.clear();
            self.write_row_prefix(&log.pending.header.id, event_start, &mut prefix);
            pending_stream.partial_row_prefix = String::from_utf8(prefix).unwrap_or_default();
        } else {
            self.counts.joined_lines += 1;
        }
        pending_stream.partial_line.push_str(cri_line.message);
        if !cri_line.is_partial || pending_stream.partial_line.len() >= MAX_EVENT_BYTES {
            let (joined_message, prefix) = (
                std::mem::take(&mut pending_stream.partial_line),
                std::mem::take(&mut pending_stream.partial_row_prefix),
            );
            self.parse_message(log, cri_line.stream, EventStart::Rendered(&prefix), &joined_message, rows);
        }
    }

    /// Parses a complete line of program output, after any partial CRI lines have been joined.
    #[inline]
    fn parse_message(
        &mut self,
        log: &mut LogState,
        stream: Stream,
        event_start: EventStart,
        message: &str,
        rows: &mut Vec<u8>,
    ) {
        let pending_stream = &mut log.pending.streams[stream as usize];
        if !pending_stream.row.is_empty() {
            let is_continuation = match &self.rules.multiline_start {
                Some(pattern) => !pattern.is_match(message),
                None => pending_stream.trace.continues_with(message),
            };
            if is_continuation && pending_stream.row.len() < MAX_EVENT_BYTES {
                self.counts.joined_lines += 1;
                pending_stream.row.extend_from_slice(b"\\n");
                ndjson::escape(message, &mut pending_stream.row);
                return;
            }
            finish_event(pending_stream, &log.row_suffixes[stream as usize], rows);
        }
        let (start, has_cri_time) = (rows.len(), !matches!(event_start, EventStart::Line { time: None, .. }));
        rows.push(b'{');
        self.parsed_time.clear();
        let (shape_cache, id) = (&mut log.shape_caches[stream as usize], &log.pending.header.id);
        let is_structured = if has_cri_time {
            self.write_row_prefix(id, event_start, rows);
            self.write_fields(shape_cache, message, has_cri_time, rows)
        } else {
            // The timestamp comes first in the row but may come from the message, so buffer the fields.
            let mut field_buffer = std::mem::take(&mut self.field_buffer);
            let is_structured = self.write_fields(shape_cache, message, has_cri_time, &mut field_buffer);
            self.write_row_prefix(id, event_start, rows);
            rows.append(&mut field_buffer);
            self.field_buffer = field_buffer;
            is_structured
        };
        if !is_structured {
            // Hold back a plain text event, because later lines may continue it.
            self.counts.text_events += 1;
            if let Some(level) = crate::level::detect(message) {
                crate::row::write_string("log.level", level, rows);
            }
            rows.extend_from_slice(b"\"message\":\"");
            ndjson::escape(message, rows);
            let pending_stream = &mut log.pending.streams[stream as usize];
            pending_stream.row.extend_from_slice(&rows[start..]);
            pending_stream.trace = Trace::detect(message);
            rows.truncate(start);
            return;
        }
        end_row(&log.row_suffixes[stream as usize], rows);
    }

    /// Writes the fields of a line in a recognized format. Returns false and writes nothing for plain text.
    /// Unless the line has a CRI timestamp, stores the line's own timestamp in `parsed_time`.
    #[inline]
    fn write_fields(
        &mut self,
        shape_cache: &mut ShapeCache,
        line: &str,
        has_cri_time: bool,
        out: &mut Vec<u8>,
    ) -> bool {
        let start = out.len();
        if !self.rules.rules.is_empty()
            && let Some((rule, time)) = self.rules.apply(line, out)
        {
            self.counts.events_per_rule[rule] += 1;
            if let Some(text) = time.filter(|_| !has_cri_time) {
                time::write_utc(text, &mut self.timestamp_parser, &mut self.parsed_time);
            }
            return true;
        }
        if line.as_bytes().first() == Some(&b'{') {
            let time_output = (!has_cri_time).then_some((&mut self.timestamp_parser, &mut self.parsed_time));
            let is_json = self.json_parser.parse(line, shape_cache, time_output, out);
            self.counts.json_events += u64::from(is_json);
            return is_json;
        }
        let (time, format_counter) = if let Some(time) = access::parse(line, out) {
            (
                if has_cri_time { String::new() } else { access::normalize_time(time) },
                &mut self.counts.access_events,
            )
        } else if !has_cri_time && let Some(time) = syslog::parse(line, &self.default_time, out) {
            (time, &mut self.counts.syslog_events)
        } else {
            out.truncate(start);
            if !has_cri_time {
                time::write_leading(line, &mut self.timestamp_parser, &mut self.parsed_time);
            }
            return false;
        };
        *format_counter += 1;
        if !has_cri_time {
            time::write_utc(&time, &mut self.timestamp_parser, &mut self.parsed_time);
        }
        true
    }

    /// Writes the `_id` and `@timestamp` fields that start a row.
    fn write_row_prefix(&mut self, id: &str, event_start: EventStart, row: &mut Vec<u8>) {
        let (offset, line, time) = match event_start {
            EventStart::Line { offset, line, time } => (offset, line, time),
            EventStart::Rendered(prefix) => return row.extend_from_slice(prefix.as_bytes()),
        };
        if id.len() == 8 {
            row.extend_from_slice(b"\"_id\":\"");
            event_id::write(id, offset, line, row);
            row.extend_from_slice(b"\",");
        }
        row::write_key("@timestamp", row);
        row.push(b'"');
        let has_time = time.is_some_and(|time| time::write_utc(time, &mut self.timestamp_parser, row));
        if !has_time {
            let fallback_time: &[u8] =
                if self.parsed_time.is_empty() { self.default_time.as_bytes() } else { &self.parsed_time };
            row.extend_from_slice(fallback_time);
        }
        row.extend_from_slice(b"\",");
    }

    fn flush_log(&mut self, log: &mut LogState, rows: &mut Vec<u8>) {
        for stream in [Stream::Unspecified, Stream::Stdout, Stream::Stderr] {
            let pending_stream = &mut log.pending.streams[stream as usize];
            if !pending_stream.partial_row_prefix.is_empty() {
                let (joined_message, prefix) = (
                    std::mem::take(&mut pending_stream.partial_line),
                    std::mem::take(&mut pending_stream.partial_row_prefix),
                );
                self.parse_message(log, stream, EventStart::Rendered(&prefix), &joined_message, rows);
            }
            let pending_stream = &mut log.pending.streams[stream as usize];
            if !pending_stream.row.is_empty() {
                finish_event(pending_stream, &log.row_suffixes[stream as usize], rows);
            }
        }
    }
}

/// Closes the message of a pending event and appends its row.
fn finish_event(pending: &mut PendingStream, suffix: &[u8], rows: &mut Vec<u8>) {
    rows.extend_from_slice(&pending.row);
    rows.extend_from_slice(b"\",");
    end_row(suffix, rows);
    pending.row.clear();
}

/// Appends a row's suffix. Removes the trailing comma first if the suffix has no fields.
fn end_row(suffix: &[u8], rows: &mut Vec<u8>) {
    if suffix.first() == Some(&b'}') {
        rows.pop();
    }
    rows.extend_from_slice(suffix);
}
