//! From lines to rows.

use std::borrow::Cow;
use std::collections::BTreeMap;

use logging_records::LogLines;
use ndjson::ShapeCache;
use serde::{Deserialize, Serialize};
use values::time::TimestampParser;

use crate::cri::{self, Stream};
use crate::json::Json;
use crate::rules::Rules;
use crate::trace::Trace;
use crate::{access, mark, row, source, syslog, time};

/// An event grows no longer: what follows is another.
const EVENT_BYTES: usize = 1 << 20;

/// What became of lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Lines read.
    pub lines: u64,
    /// Lines that went on with what the ones before them had begun.
    pub joined: u64,
    /// Events, by what they are like: json, access, syslog, text.
    pub json: u64,
    /// Requests of a web server.
    pub access: u64,
    /// Messages of syslog.
    pub syslog: u64,
    /// Text like nothing else.
    pub text: u64,
    /// Of each rule, how many are like it.
    pub rules: Vec<u64>,
}

impl Counts {
    /// How many events there were.
    pub fn events(&self) -> u64 {
        self.json + self.access + self.syslog + self.text + self.rules.iter().sum::<u64>()
    }
}

/// What lines begun and did not end, to go on with later.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Open {
    head: LogLines,
    begun: [Begun; 3],
}

/// The same of one stream of a program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Begun {
    /// The pieces of a line so far, and the row's beginning that the first one made.
    part: String,
    part_head: String,
    /// An event whose message may go on: its row so far; empty if there is none.
    #[serde(with = "as_text")]
    row: Vec<u8>,
    trace: Trace,
}

/// Bytes that are text, written as such.
mod as_text {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(std::str::from_utf8(bytes).map_err(serde::ser::Error::custom)?)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        String::deserialize(from).map(String::into_bytes)
    }
}

/// A log as it is read.
#[derive(Debug, Default)]
struct Log {
    open: Open,
    /// The end of each stream's rows.
    ends: [Vec<u8>; 3],
    habits: [ShapeCache; 3],
}

impl Log {
    fn new(open: Open) -> Self {
        let ends = [Stream::Own, Stream::Out, Stream::Err].map(|stream| source::end(&open.head, stream));
        Self { open, ends, habits: Default::default() }
    }
}

/// Where an event begins.
#[derive(Clone, Copy)]
enum Head<'a> {
    Line {
        offset: u64,
        line: &'a str,
        time: Option<&'a str>,
    },
    /// Its first piece was read before.
    Written(&'a str),
}

/// Makes events of lines.
#[derive(Debug)]
pub struct Events {
    logs: BTreeMap<String, Log>,
    json: Json,
    rules: Rules,
    clock: TimestampParser,
    /// The time of what has none, where nobody says when it was read.
    now: String,
    /// Fields of the row in the making.
    fields: Vec<u8>,
    at: Vec<u8>,
    counts: Counts,
}

impl Events {
    /// Own formats come first; `now` is the time of lines that have none.
    pub fn new(rules: Rules, now: &str) -> Self {
        let counts = Counts { rules: vec![0; rules.rules.len()], ..Counts::default() };
        Self {
            logs: BTreeMap::new(),
            json: Json::default(),
            rules,
            clock: TimestampParser::default(),
            now: now.to_owned(),
            fields: Vec::new(),
            at: Vec::new(),
            counts,
        }
    }

    /// What became of the lines so far.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Reads whole lines of a log, and writes the rows of all events that are over.
    pub fn lines(&mut self, head: &LogLines, lines: &[u8], rows: &mut Vec<u8>) {
        let mut log = match self.logs.remove(&head.path) {
            Some(log) if log.open.head.host == head.host => log,
            _ => Log::new(Open {
                head: LogLines { path: head.path.clone(), host: head.host.clone(), ..LogLines::default() },
                ..Open::default()
            }),
        };
        log.open.head.id.clone_from(&head.id);
        if !head.time.is_empty() {
            self.now.clone_from(&head.time);
        }
        // Most are text from end to end, and that is found out fastest at once.
        let text = std::str::from_utf8(lines).ok();
        let mut start = 0;
        let last = (!lines.is_empty() && !lines.ends_with(b"\n")).then_some(lines.len());
        for end in memchr::memchr_iter(b'\n', lines).chain(last) {
            let line = match text {
                Some(text) => Cow::Borrowed(&text[start..end]),
                None => String::from_utf8_lossy(&lines[start..end]),
            };
            self.line(&mut log, head.offset + start as u64, line.strip_suffix('\r').unwrap_or(&line), rows);
            start = end + 1;
        }
        if head.quiet {
            self.close(&mut log, rows);
        } else {
            self.logs.insert(head.path.clone(), log);
        }
    }

    /// Nothing more comes: all events are over.
    pub fn end(&mut self, rows: &mut Vec<u8>) {
        for mut log in std::mem::take(&mut self.logs).into_values() {
            self.close(&mut log, rows);
        }
    }

    /// What is begun and not over.
    pub fn open(&self) -> Vec<Open> {
        let is_open = |open: &&Open| {
            open.begun.iter().any(|begun| !begun.row.is_empty() || !begun.part_head.is_empty())
        };
        self.logs.values().map(|log| &log.open).filter(is_open).cloned().collect()
    }

    /// Goes on with what was begun before.
    pub fn go_on(&mut self, open: Vec<Open>) {
        self.logs.extend(open.into_iter().map(|open| (open.head.path.clone(), Log::new(open))));
    }

    #[inline]
    fn line(&mut self, log: &mut Log, offset: u64, line: &str, rows: &mut Vec<u8>) {
        self.counts.lines += 1;
        let Some(cri) = cri::line(line) else {
            return self.event(log, Stream::Own, Head::Line { offset, line, time: None }, line, rows);
        };
        let head = Head::Line { offset, line, time: Some(cri.time) };
        let begun = &mut log.open.begun[cri.stream as usize];
        if !cri.goes_on && begun.part_head.is_empty() {
            return self.event(log, cri.stream, head, cri.message, rows);
        }
        if begun.part_head.is_empty() {
            let mut written = Vec::new();
            self.at.clear();
            self.head(&log.open.head.id, head, &mut written);
            begun.part_head = String::from_utf8(written).unwrap_or_default();
        } else {
            self.counts.joined += 1;
        }
        begun.part.push_str(cri.message);
        if !cri.goes_on || begun.part.len() >= EVENT_BYTES {
            let (part, head) = (std::mem::take(&mut begun.part), std::mem::take(&mut begun.part_head));
            self.event(log, cri.stream, Head::Written(&head), &part, rows);
        }
    }

    /// A whole line of a program.
    #[inline]
    fn event(&mut self, log: &mut Log, stream: Stream, head: Head, message: &str, rows: &mut Vec<u8>) {
        let begun = &mut log.open.begun[stream as usize];
        if !begun.row.is_empty() {
            let goes_on = match &self.rules.begins {
                Some(begins) => !begins.is_match(message),
                None => begun.trace.goes_on(message),
            };
            if goes_on && begun.row.len() < EVENT_BYTES {
                self.counts.joined += 1;
                begun.row.extend_from_slice(b"\\n");
                ndjson::escape(message, &mut begun.row);
                return;
            }
            finish(begun, &log.ends[stream as usize], rows);
        }
        let (start, is_timed) = (rows.len(), !matches!(head, Head::Line { time: None, .. }));
        rows.push(b'{');
        self.at.clear();
        let (habit, id) = (&mut log.habits[stream as usize], &log.open.head.id);
        let is_known = if is_timed {
            self.head(id, head, rows);
            self.read(habit, message, is_timed, rows)
        } else {
            // The line itself may say when it was written, and that comes first.
            let mut fields = std::mem::take(&mut self.fields);
            let is_known = self.read(habit, message, is_timed, &mut fields);
            self.head(id, head, rows);
            rows.append(&mut fields);
            self.fields = fields;
            is_known
        };
        if !is_known {
            // Text may go on.
            self.counts.text += 1;
            rows.extend_from_slice(b"\"message\":\"");
            ndjson::escape(message, rows);
            let begun = &mut log.open.begun[stream as usize];
            begun.row.extend_from_slice(&rows[start..]);
            begun.trace = Trace::of(message);
            rows.truncate(start);
            return;
        }
        end(&log.ends[stream as usize], rows);
    }

    /// Writes the fields of a line of a known form, and keeps its time where nobody else tells; false, and
    /// nothing written, if it has none.
    #[inline]
    fn read(&mut self, habit: &mut ShapeCache, line: &str, is_timed: bool, to: &mut Vec<u8>) -> bool {
        let start = to.len();
        if !self.rules.rules.is_empty()
            && let Some((rule, time)) = self.rules.read(line, to)
        {
            self.counts.rules[rule] += 1;
            if let Some(text) = time.filter(|_| !is_timed) {
                time::utc(text, &mut self.clock, &mut self.at);
            }
            return true;
        }
        if line.as_bytes().first() == Some(&b'{') {
            let at = (!is_timed).then_some((&mut self.clock, &mut self.at));
            let read = self.json.read(line, habit, at, to);
            self.counts.json += u64::from(read);
            return read;
        }
        let (time, count) = if let Some(time) = access::read(line, to) {
            (if is_timed { String::new() } else { access::time(time) }, &mut self.counts.access)
        } else if !is_timed && let Some(time) = syslog::read(line, &self.now, to) {
            (time, &mut self.counts.syslog)
        } else {
            to.truncate(start);
            if !is_timed {
                time::leading(line, &mut self.clock, &mut self.at);
            }
            return false;
        };
        *count += 1;
        if !is_timed {
            time::utc(&time, &mut self.clock, &mut self.at);
        }
        true
    }

    /// The id and the time a row begins with.
    fn head(&mut self, id: &str, head: Head, row: &mut Vec<u8>) {
        let (offset, line, time) = match head {
            Head::Line { offset, line, time } => (offset, line, time),
            Head::Written(written) => return row.extend_from_slice(written.as_bytes()),
        };
        if id.len() == 8 {
            row.extend_from_slice(b"\"_id\":\"");
            mark::id(id, offset, line, row);
            row.extend_from_slice(b"\",");
        }
        row::begin("@timestamp", row);
        row.push(b'"');
        let is_known = time.is_some_and(|time| time::utc(time, &mut self.clock, row));
        if !is_known {
            let at: &[u8] = if self.at.is_empty() { self.now.as_bytes() } else { &self.at };
            row.extend_from_slice(at);
        }
        row.extend_from_slice(b"\",");
    }

    fn close(&mut self, log: &mut Log, rows: &mut Vec<u8>) {
        for stream in [Stream::Own, Stream::Out, Stream::Err] {
            let begun = &mut log.open.begun[stream as usize];
            if !begun.part_head.is_empty() {
                let (part, head) = (std::mem::take(&mut begun.part), std::mem::take(&mut begun.part_head));
                self.event(log, stream, Head::Written(&head), &part, rows);
            }
            let begun = &mut log.open.begun[stream as usize];
            if !begun.row.is_empty() {
                finish(begun, &log.ends[stream as usize], rows);
            }
        }
    }
}

/// An event's message is over.
fn finish(begun: &mut Begun, ending: &[u8], rows: &mut Vec<u8>) {
    rows.extend_from_slice(&begun.row);
    rows.extend_from_slice(b"\",");
    end(ending, rows);
    begun.row.clear();
}

/// The row's last fields, and its end.
fn end(ending: &[u8], rows: &mut Vec<u8>) {
    if ending.first() == Some(&b'}') {
        rows.pop();
    }
    rows.extend_from_slice(ending);
}
