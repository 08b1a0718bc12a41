//! The log parser: joins partial and multiline messages, detects their format and writes rows.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use monitoring_records::LogLines;
use ndjson::ShapeCache;
use regex::Regex;

use crate::container::{self, Envelope, Stream};
use crate::formats::json::JsonParser;
use crate::formats::{self, Entry, Format};
use crate::overrides::{Annotations, LogFormat, LogFormats};
use crate::pending::{PendingEvents, PendingStream, Standing, end_row};
use crate::row::{self, EventLevel};
use crate::rules::{Rule, RuleMatch};
use crate::screen::{Screen, Verdict};
use crate::time::{Clock, LineTime, LocalZone, TimeFormat};
use crate::trace::{self, Continuation, Trace};
use crate::{Level, colour, event_id, source};

/// The size at which joining stops and further lines start a new event.
const MAX_EVENT_BYTES: usize = 1 << 20;
/// The number of lines that an exception's message may have before its first frame.
const MAX_UNDECIDED_LINES: usize = 64;
/// The size of each log's cache of JSON shapes, of which a node has hundreds.
const MAX_SHAPE_EDGES: usize = 128;
const STREAMS: [Stream; 3] = [Stream::Unspecified, Stream::Stdout, Stream::Stderr];

/// The user's formats and filters.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Formats that are tried in order, before the built-in ones.
    pub rules: Vec<Rule>,
    /// The pattern for the first line of an event. If set, every other line is a continuation.
    pub multiline_start: Option<Regex>,
    /// Notations of time that are tried before the built-in ones.
    pub time_formats: Vec<TimeFormat>,
    /// The zone of times that name none; UTC if `None`.
    pub time_zone: Option<LocalZone>,
    /// Events whose first line matches one of these are dropped.
    pub drop_patterns: Vec<Regex>,
    /// Events of a lower level are dropped.
    pub min_level: Option<Level>,
    /// Text that matches one of these is hidden.
    pub mask_patterns: Vec<Regex>,
    /// The formats of single pods, which take precedence.
    pub annotations: Annotations,
}

/// Counts of lines and events: `lines` is the sum of `events`, `dropped_events` and `joined_lines`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of lines read.
    pub lines: u64,
    /// The number of lines that were appended to an earlier line.
    pub joined_lines: u64,
    /// The number of events that are kept.
    pub events: u64,
    /// The number of events that a filter dropped.
    pub dropped_events: u64,
    /// The number of events that matched no format.
    pub text_events: u64,
    /// The number of events whose time could not be read, and which have the time of reading.
    pub unread_times: u64,
    /// The first line of the first such event.
    pub first_unread_time: Option<String>,
    /// The format of the latest event.
    pub last_format: Option<Format>,
}

#[derive(Debug)]
struct LogState {
    pending: PendingEvents,
    /// The source fields and closing brace that end each row, per stream.
    row_suffixes: [Vec<u8>; 3],
    shape_cache: ShapeCache,
    format: Arc<LogFormat>,
}

/// A line of a file, without its line break.
#[derive(Clone, Copy)]
struct RawLine<'a> {
    offset: u64,
    bytes: &'a [u8],
    /// The bytes, with those that are not UTF-8 replaced.
    text: &'a str,
    verdict: Verdict,
}

/// The origin of an event's ID and timestamp.
#[derive(Clone, Copy)]
enum EventStart<'a> {
    Line {
        offset: u64,
        line: &'a [u8],
        envelope: Option<&'a Envelope<'a>>,
    },
    /// The ID and timestamp fields, already rendered from the first piece of the line.
    Rendered(&'a str),
}

/// Parses batches of log lines into NDJSON rows, keeping multiline state per log file.
#[derive(Debug)]
pub struct LogParser {
    logs: BTreeMap<String, LogState>,
    json_parser: &'static JsonParser,
    options: Options,
    formats: LogFormats,
    clock: Clock,
    /// The timestamp of lines without one: the read time of the latest batch, or else the initial value.
    default_time: String,
    /// A scratch buffer for the fields of the current row.
    field_buffer: Vec<u8>,
    counts: Counts,
}

impl LogParser {
    /// Creates a parser. `now` is the timestamp for lines without one.
    pub fn new(options: Options, now: &str) -> Self {
        Self {
            logs: BTreeMap::new(),
            json_parser: JsonParser::shared(),
            clock: Clock::new(options.time_formats.clone(), options.time_zone.clone(), now),
            options,
            formats: LogFormats::default(),
            default_time: now.to_owned(),
            field_buffer: Vec::new(),
            counts: Counts::default(),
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
            other_hosts_log => {
                if let Some(mut log) = other_hosts_log {
                    self.flush_log(&mut log, rows);
                }
                let header =
                    LogLines { path: header.path.clone(), host: header.host.clone(), ..LogLines::default() };
                self.open_log(PendingEvents { header, ..PendingEvents::default() })
            }
        };

        log.pending.header.id.clone_from(&header.id);
        if !header.time.is_empty() {
            self.default_time.clone_from(&header.time);
            self.clock.set_now(&header.time);
        }

        self.parse_lines(&mut log, header.offset, lines, rows);

        if header.quiet {
            self.flush_log(&mut log, rows);
        } else {
            self.logs.insert(header.path.clone(), log);
        }
    }

    fn parse_lines(&mut self, log: &mut LogState, first_offset: u64, lines: &[u8], rows: &mut Vec<u8>) {
        // Most batches are valid UTF-8, and validating a batch at once is faster than line by line.
        let batch_text = simdutf8::basic::from_utf8(lines).ok();
        // The user's masks may be anchored to a line, so they are searched for in each.
        let mut screen =
            if self.options.mask_patterns.is_empty() { batch_text.map(Screen::new) } else { None };

        let mut start = 0;
        let unterminated_end =
            if !lines.is_empty() && !lines.ends_with(b"\n") { Some(lines.len()) } else { None };
        for end in memchr::memchr_iter(b'\n', lines).chain(unterminated_end) {
            let range = start..end - usize::from(lines[start..end].ends_with(b"\r"));
            let offset = first_offset + start as u64;
            let bytes = &lines[range.clone()];
            let verdict = screen.as_mut().map_or(Verdict::Suspect, |screen| screen.check(range.clone()));
            let repaired_text;
            let text = if let Some(batch_text) = batch_text {
                &batch_text[range]
            } else {
                repaired_text = String::from_utf8_lossy(bytes);
                &repaired_text
            };

            self.parse_line(log, RawLine { offset, bytes, text, verdict }, rows);
            start = end + 1;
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
        let has_pending = |pending: &&PendingEvents| !pending.streams.iter().all(PendingStream::is_empty);
        self.logs.values().map(|log| &log.pending).filter(has_pending).cloned().collect()
    }

    /// Restores unfinished events from an earlier call of [`Self::pending`].
    pub fn restore(&mut self, pending: Vec<PendingEvents>) {
        for events in pending {
            let log = self.open_log(events);
            self.logs.insert(log.pending.header.path.clone(), log);
        }
    }

    fn open_log(&mut self, pending: PendingEvents) -> LogState {
        let format = self.formats.get(&pending.header.path, &self.options);
        let row_suffixes =
            STREAMS.map(|stream| source::row_suffix(&pending.header, stream, format.error.as_deref()));
        LogState { pending, row_suffixes, shape_cache: ShapeCache::with_max_edges(MAX_SHAPE_EDGES), format }
    }

    #[inline]
    fn parse_line(&mut self, log: &mut LogState, line: RawLine, rows: &mut Vec<u8>) {
        let RawLine { offset, bytes, text, mut verdict } = line;
        self.counts.lines += 1;
        let event_start = |envelope| EventStart::Line { offset, line: text.as_bytes(), envelope };
        // A container runtime wraps each line in an envelope, and splits a long one into pieces. `piece` is the
        // payload as bytes, which may end within a character, and `message` is the same as text.
        let docker_line;
        let (envelope, piece, message) = if let Some((envelope, start)) = container::parse_cri(text) {
            (envelope, bytes.get(start..).unwrap_or_default(), &text[start..])
        } else if let Some((envelope, message)) = container::parse_docker(text) {
            docker_line = message;
            // The screen has seen only the escaped text.
            verdict = Verdict::Suspect;
            let message = docker_line.strip_suffix('\n').map(|line| line.trim_suffix('\r'));
            let message = message.unwrap_or(&docker_line);
            (envelope, message.as_bytes(), message)
        } else {
            return self.parse_message(log, Stream::Unspecified, event_start(None), text, verdict, rows);
        };

        let event_start = EventStart::Line { offset, line: text.as_bytes(), envelope: Some(&envelope) };
        let pending = &mut log.pending.streams[envelope.stream as usize];
        // The payload is a later piece of a line, the first piece of one, or a whole line.
        if !pending.partial_row_prefix.is_empty() {
            self.counts.joined_lines += 1;
        } else if envelope.is_partial {
            let mut prefix = Vec::new();
            self.write_row_prefix(&log.pending.header.id, event_start, LineTime::Absent, &mut prefix);
            pending.partial_row_prefix = String::from_utf8(prefix).unwrap_or_default();
        } else {
            return self.parse_message(log, envelope.stream, event_start, message, verdict, rows);
        }

        pending.push_piece(piece);
        if !envelope.is_partial || pending.partial_line.len() >= MAX_EVENT_BYTES {
            let (line, prefix) = pending.take_line(!envelope.is_partial);
            self.parse_message(
                log,
                envelope.stream,
                EventStart::Rendered(&prefix),
                &line,
                Verdict::Suspect,
                rows,
            );
        }
    }

    /// Parses a complete line of program output, after its pieces have been joined.
    #[inline]
    fn parse_message(
        &mut self,
        log: &mut LogState,
        stream: Stream,
        event_start: EventStart,
        line: &str,
        verdict: Verdict,
        rows: &mut Vec<u8>,
    ) {
        match verdict {
            Verdict::Clean => self.parse_masked(log, stream, event_start, line, rows),
            Verdict::Suspect => self.parse_suspect(log, stream, event_start, line, rows),
        }
    }

    /// Removes the colour codes and the secrets from a line, and parses it.
    fn parse_suspect(
        &mut self,
        log: &mut LogState,
        stream: Stream,
        event_start: EventStart,
        line: &str,
        rows: &mut Vec<u8>,
    ) {
        let plain_line = colour::remove(line);
        // A user's rule may spell out the colour codes.
        let has_rule = |line| RuleMatch::find(&log.format.rules, line).is_some();
        let needs_colours = matches!(plain_line, Cow::Owned(_)) && has_rule(line) && !has_rule(&plain_line);
        let line = if needs_colours { line } else { &plain_line };

        self.parse_masked(
            log,
            stream,
            event_start,
            &log_formats::masks::apply(&self.options.mask_patterns, line),
            rows,
        );
    }

    /// Adds a line, whose masks are already applied, to the pending event, or finishes that event and starts another.
    #[inline]
    fn parse_masked(
        &mut self,
        log: &mut LogState,
        stream: Stream,
        event_start: EventStart,
        line: &str,
        rows: &mut Vec<u8>,
    ) {
        loop {
            let pending = &mut log.pending.streams[stream as usize];
            let was_in_message = pending.trace == Trace::Message && log.format.multiline_start.is_none();
            let has_room =
                pending.row.len() < MAX_EVENT_BYTES && pending.undecided_lines.len() < MAX_UNDECIDED_LINES;
            if !pending.row.is_empty() && has_room && self.continues(&log.format, pending, line) {
                // After an exception's header, a plain line may be more of its message, or a new event. It stays
                // undecided until a frame follows or the event ends.
                let is_in_doubt = !pending.undecided_lines.is_empty() || !trace::is_inner_line(line);
                if was_in_message && pending.trace == Trace::Message && is_in_doubt {
                    let mut prefix = Vec::new();
                    self.write_row_prefix(&log.pending.header.id, event_start, LineTime::Absent, &mut prefix);
                    pending
                        .undecided_lines
                        .push((String::from_utf8(prefix).unwrap_or_default(), line.to_owned()));
                } else {
                    self.counts.joined_lines += pending.join(line);
                }
                return;
            }

            // If the event had undecided lines, they become events of their own. This line may continue the last of
            // them, so it is tried again.
            if !self.finish_event(log, stream, rows) {
                return self.start_event(log, stream, event_start, line, rows);
            }
        }
    }

    /// Finishes the pending event. Returns true if it had undecided lines, which are then parsed again.
    #[inline]
    fn finish_event(&mut self, log: &mut LogState, stream: Stream, rows: &mut Vec<u8>) -> bool {
        let pending = &mut log.pending.streams[stream as usize];
        pending.finish_event(&log.row_suffixes[stream as usize], rows);
        if pending.undecided_lines.is_empty() {
            return false;
        }
        for (prefix, line) in std::mem::take(&mut pending.undecided_lines) {
            self.parse_masked(log, stream, EventStart::Rendered(&prefix), &line, rows);
        }
        true
    }

    #[inline]
    fn start_event(
        &mut self,
        log: &mut LogState,
        stream: Stream,
        event_start: EventStart,
        line: &str,
        rows: &mut Vec<u8>,
    ) {
        let pending = &mut log.pending.streams[stream as usize];
        let suffix = &log.row_suffixes[stream as usize];
        let start = rows.len();
        let id = &log.pending.header.id;
        let shape_cache = &mut log.shape_cache;
        rows.push(b'{');

        let entry = if let EventStart::Line { envelope: None, .. } = event_start {
            // The timestamp comes first in the row but from the message, so buffer the fields.
            let mut fields = std::mem::take(&mut self.field_buffer);
            let entry = self.write_fields(&log.format.rules, shape_cache, line, true, &mut fields);
            if !self.write_row_prefix(id, event_start, entry.time, rows) {
                self.counts.unread_times += 1;
                self.counts.first_unread_time.get_or_insert_with(|| line.to_owned());
            }
            rows.append(&mut fields);
            self.field_buffer = fields;
            entry
        } else {
            self.write_row_prefix(id, event_start, LineTime::Absent, rows);
            self.write_fields(&log.format.rules, shape_cache, line, false, rows)
        };

        let standing = self.count_event(&entry, line);
        match &entry.message {
            Some(message) => {
                if let EventLevel::Known(level) = entry.level {
                    row::write_level(level, rows);
                }

                rows.extend_from_slice(b"\"message\":\"");
                ndjson::escape(message, rows);
                pending.trace =
                    if entry.format == Format::Text { Trace::at_start(line) } else { Trace::None };
                pending.standing = standing;

                let is_single_line =
                    matches!(entry.format, Format::Access | Format::Haproxy | Format::Syslog);
                if !is_single_line || log.format.multiline_start.is_some() {
                    // Hold the event back, because later lines may continue it.
                    pending.row.extend_from_slice(&rows[start..]);
                    rows.truncate(start);
                } else if standing == Standing::Dropped {
                    rows.truncate(start);
                } else {
                    rows.extend_from_slice(b"\",");
                    end_row(suffix, rows);
                }
            }
            None if standing == Standing::Dropped => rows.truncate(start),
            None => end_row(suffix, rows),
        }
    }

    /// Whether the line belongs to the pending event. If so, follows it in the event's stack trace.
    #[inline]
    fn continues(&self, format: &LogFormat, pending: &mut PendingStream, line: &str) -> bool {
        let is_routine = pending.standing == Standing::Routine;
        let is_severe = pending.standing == Standing::Severe;
        let (continuation, trace) = pending.trace.next(line, is_routine, is_severe);
        let rule_match = || RuleMatch::find(&format.rules, line);
        let is_continuation = match (&format.multiline_start, continuation) {
            (Some(pattern), _) => !pattern.is_match(line),
            (None, Continuation::No) => false,
            (None, Continuation::Layout) => rule_match().is_none(),
            (None, Continuation::UnlessHeader) => {
                rule_match().is_none() && !formats::has_header(line, &self.clock)
            }
            (None, Continuation::Trace) => !rule_match().is_some_and(|fields| fields.has_time()),
        };
        if is_continuation {
            pending.trace = trace;
        }

        is_continuation
    }

    /// Writes the fields that are particular to the line's format.
    #[inline]
    fn write_fields<'a>(
        &self,
        rules: &[Rule],
        shape_cache: &mut ShapeCache,
        line: &'a str,
        needs_time: bool,
        out: &mut Vec<u8>,
    ) -> Entry<'a> {
        let clock = if needs_time { Some(&self.clock) } else { None };
        if !rules.is_empty()
            && let Some(fields) = RuleMatch::find(rules, line)
        {
            return fields.write(line, clock, out);
        }
        if line.starts_with('{')
            && let Some(entry) = self.json_parser.parse(line, shape_cache, clock, out)
        {
            return entry;
        }
        formats::parse(line, &self.clock, needs_time, out)
    }

    /// Applies the filters to a new event, counts it, and returns its standing.
    #[inline]
    fn count_event(&mut self, entry: &Entry, line: &str) -> Standing {
        self.counts.last_format = Some(entry.format);
        let standing = if self.options.drop_patterns.iter().any(|pattern| pattern.is_match(line)) {
            Standing::Dropped
        } else {
            match entry.level {
                EventLevel::Known(level) if Some(level) < self.options.min_level => Standing::Dropped,
                EventLevel::Known(Level::Info | Level::Notice) => Standing::Routine,
                EventLevel::Known(Level::Debug) | EventLevel::Written => Standing::Other,
                EventLevel::Known(_) => Standing::Severe,
                EventLevel::Absent => Standing::Unrated,
            }
        };

        if standing == Standing::Dropped {
            self.counts.dropped_events += 1;
        } else {
            self.counts.events += 1;
            self.counts.text_events += u64::from(entry.format == Format::Text);
        }
        standing
    }

    /// Writes the `_id` and `@timestamp` fields that start a row. Returns false if the line's `time` is unreadable.
    #[inline]
    fn write_row_prefix(
        &mut self,
        id: &str,
        event_start: EventStart,
        time: LineTime,
        row: &mut Vec<u8>,
    ) -> bool {
        let (offset, line, envelope) = match event_start {
            EventStart::Line { offset, line, envelope } => (offset, line, envelope),
            EventStart::Rendered(prefix) => {
                row.extend_from_slice(prefix.as_bytes());
                return true;
            }
        };
        if let Some(id) = id.as_bytes().as_array() {
            row.extend_from_slice(b"\"_id\":\"");
            event_id::write(*id, offset, line, row);
            row.extend_from_slice(b"\",");
        }

        row.extend_from_slice(b"\"@timestamp\":\"");
        let has_time = match (envelope, time) {
            (Some(envelope), _) => self.clock.write_runtime_time(envelope.time, row),
            (None, LineTime::Given(stamp)) => self.clock.write(&stamp, row),
            (None, _) => false,
        };
        if !has_time {
            row.extend_from_slice(self.default_time.as_bytes());
        }

        row.extend_from_slice(b"\",");
        if let Some(attributes) = envelope.and_then(|envelope| envelope.attributes) {
            row::write_raw("container.labels", attributes, row);
        }
        has_time || time == LineTime::Absent
    }

    fn flush_log(&mut self, log: &mut LogState, rows: &mut Vec<u8>) {
        for stream in STREAMS {
            let pending = &mut log.pending.streams[stream as usize];
            if !pending.partial_row_prefix.is_empty() {
                let (line, prefix) = pending.take_line(true);
                self.parse_message(log, stream, EventStart::Rendered(&prefix), &line, Verdict::Suspect, rows);
            }
            while self.finish_event(log, stream, rows) {}
        }
    }
}

#[cfg(test)]
mod tests;
