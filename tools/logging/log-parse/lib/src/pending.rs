//! The state that outlasts a line: pieces of a long line, and an event that later lines may continue.

use monitoring_records::LogLines;
use serde::{Deserialize, Serialize};

use crate::trace::Trace;
use crate::{Level, row};

/// The unfinished events of one log file. They can be stored and passed to [`crate::LogParser::restore`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingEvents {
    #[serde(rename = "head")]
    pub(crate) header: LogLines,
    #[serde(rename = "begun")]
    pub(crate) streams: [PendingStream; 3],
}

/// The unfinished line and event of one output stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingStream {
    /// The pieces of a line that are joined so far.
    #[serde(rename = "part")]
    pub(crate) partial_line: String,
    /// The first bytes of a character that the last piece ended in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    cut_character: Vec<u8>,
    /// The ID and timestamp fields of the first piece; empty if there is none.
    #[serde(rename = "part_head")]
    pub(crate) partial_row_prefix: String,
    /// The incomplete row of an event whose message may continue, or empty if there is none.
    #[serde(with = "as_text")]
    pub(crate) row: Vec<u8>,
    pub(crate) trace: Trace,
    /// Lines after an exception's header, each with its row prefix. They are part of its message if a frame follows,
    /// and events of their own otherwise.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) undecided_lines: Vec<(String, String)>,
    #[serde(default)]
    pub(crate) standing: Standing,
}

/// What the level and the filters mean for an unfinished event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Standing {
    /// It has no level, and becomes an error if it has a stack trace.
    Unrated,
    /// Information or a notice.
    Routine,
    /// A warning or worse.
    Severe,
    Dropped,
    #[default]
    Other,
}

impl PendingStream {
    pub(crate) fn is_empty(&self) -> bool {
        self.row.is_empty() && self.partial_row_prefix.is_empty()
    }

    /// Appends a piece of a line. A character may start in one piece and end in the next.
    pub(crate) fn push_piece(&mut self, piece: &[u8]) {
        if let (true, Ok(text)) = (self.cut_character.is_empty(), simdutf8::basic::from_utf8(piece)) {
            return self.partial_line.push_str(text);
        }
        let joined = [&std::mem::take(&mut self.cut_character), piece].concat();
        let invalid_end = joined.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
        let is_cut = str::from_utf8(invalid_end).is_err_and(|error| error.error_len().is_none());
        let (whole, cut) = joined.split_at(joined.len() - if is_cut { invalid_end.len() } else { 0 });
        self.partial_line.push_str(&String::from_utf8_lossy(whole));
        self.cut_character = cut.to_vec();
    }

    /// Takes the joined line and its row prefix. Unless it `is_complete`, a cut character stays for the rest.
    pub(crate) fn take_line(&mut self, is_complete: bool) -> (String, String) {
        if is_complete && !std::mem::take(&mut self.cut_character).is_empty() {
            self.partial_line.push(char::REPLACEMENT_CHARACTER);
        }
        (std::mem::take(&mut self.partial_line), std::mem::take(&mut self.partial_row_prefix))
    }

    /// Appends the undecided lines and then `line` to the event's message. Returns their number.
    #[inline]
    pub(crate) fn join(&mut self, line: &str) -> u64 {
        for line in self.undecided_lines.iter().map(|(_, line)| line.as_str()).chain([line]) {
            self.row.extend_from_slice(b"\\n");
            ndjson::escape(line, &mut self.row);
        }
        self.undecided_lines.drain(..).count() as u64 + 1
    }

    /// Closes the message of the pending event, if there is one, and appends its row.
    #[inline]
    pub(crate) fn finish_event(&mut self, suffix: &[u8], rows: &mut Vec<u8>) {
        if !self.row.is_empty() && self.standing != Standing::Dropped {
            rows.extend_from_slice(&self.row);
            rows.extend_from_slice(b"\",");
            if self.standing == Standing::Unrated && self.trace.is_error() {
                row::write_level(Level::Error, rows);
            }
            end_row(suffix, rows);
        }
        self.row.clear();
    }
}

/// Appends a row's suffix. Removes the trailing comma first if the suffix has no fields.
#[inline]
pub(crate) fn end_row(suffix: &[u8], rows: &mut Vec<u8>) {
    if suffix.first() == Some(&b'}') {
        rows.pop();
    }
    rows.extend_from_slice(suffix);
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
