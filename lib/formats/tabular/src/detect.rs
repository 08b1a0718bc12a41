//! Detects the format of an input from its content and its name.

use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use files::text::{Encoding, ForeignFormat, InputReader};

use crate::source::{Replay, Source};
use crate::{Error, Format, csv};

/// The silence after which the rows that a pipe has delivered so far are the sample.
pub(crate) const SAMPLE_PAUSE: Duration = Duration::from_secs(2);

const CHUNK_BYTES: usize = 128 << 10;

impl Format {
    /// Returns the format that a name such as `orders.CSV.gz` promises. Only CSV and TSV need that.
    pub fn from_file_name(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        let extension = name.rsplit('.').find(|extension| !matches!(*extension, "gz" | "zst" | "zstd"))?;
        if !name.contains('.') {
            return None;
        }
        match extension {
            "csv" => Some(Self::Csv),
            "tsv" | "tab" => Some(Self::Tsv),
            _ => None,
        }
    }
}

/// Detects Parquet and Avro, also inside of gzip or zstd. Returns the format and whether it is compressed.
///
/// # Errors
/// Fails if reading fails, or if the input is a workbook.
pub(crate) fn binary_format<S: Source>(input: &mut Replay<S>) -> io::Result<Option<(Format, bool)>> {
    let mut head = read_magic(input.peek())?;
    let is_compressed = files::text::detect_compression(&head).is_some();
    if is_compressed {
        head = read_magic(InputReader::text(input.peek()))?;
    }

    let workbook = |kind: &str| {
        let hint = "save the sheet as CSV UTF-8, or convert it: in2csv FILE";
        Err(Error::new(format!("this is {kind}")).hint(hint).into())
    };

    match &head[..] {
        b"PAR1" => Ok(Some((Format::Parquet, is_compressed))),
        b"PARE" if input.file().as_ref().is_some_and(crate::parquet_file::has_encrypted_footer) => {
            Err(Error::new("this is an encrypted Parquet file").into())
        }
        b"Obj\x01" => Ok(Some((Format::Avro, is_compressed))),
        b"\xd0\xcf\x11\xe0" => workbook("an Excel workbook (.xls)"),
        b"PK\x03\x04" => {
            let mut archive = Vec::new();
            input.peek().take(64 << 10).read_to_end(&mut archive)?;
            let contains = |name: &[u8]| memchr::memmem::find(&archive, name).is_some();
            if contains(b"xl/workbook") || contains(b"xl/worksheets") || contains(b"xl/_rels") {
                workbook("an Excel workbook (.xlsx)")
            } else if contains(b"opendocument.spreadsheet") {
                workbook("an OpenDocument workbook (.ods)")
            } else {
                Ok(None)
            }
        }
        _ => Ok(None),
    }
}

/// Reads four bytes, or fewer if a line ends: a pipe may not deliver more for a long time.
fn read_magic(mut input: impl Read) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    while head.len() < 4 && !head.contains(&b'\n') {
        match input.read(&mut chunk)? {
            0 => break,
            length => head.extend_from_slice(&chunk[..length]),
        }
    }
    head.truncate(4);
    Ok(head)
}

/// The start of a text.
pub(crate) struct Head {
    pub(crate) text: Vec<u8>,
    pub(crate) is_complete: bool,
}

pub(crate) enum Text {
    Table(Head),
    /// JSON, or another format that the JSON reader names.
    Other,
    /// JSON lines of which the first lacks its start, and whose commas must not suggest CSV.
    BrokenJson,
}

/// Reads as much of a text as it takes to classify it. `format` is the user's choice, and `promised` the format of the name.
pub(crate) fn text_kind<S: Source>(
    input: &mut Replay<S>,
    format: Option<Format>,
    promised: Option<Format>,
    encoding: Option<&'static Encoding>,
) -> io::Result<Text> {
    let mut reader = InputReader::text(input.peek()).with_encoding(encoding);
    let mut text = Vec::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut is_complete = false;
    let mut line_count = 0;
    while text.len() < csv::SAMPLE_BYTES && !is_complete {
        if line_count >= 2 && !reader.has_buffered_data() && !reader.input().is_ready_within(SAMPLE_PAUSE) {
            break;
        }

        let length = reader.read(&mut chunk)?;
        // Overlap with the previous read, because the `\n{"` that `json_kind` searches for may span both.
        let new_start = text.len().saturating_sub(3);
        text.extend_from_slice(&chunk[..length]);
        is_complete = length == 0;
        line_count += memchr::memchr_iter(b'\n', &chunk[..length]).count();

        if let Some(json) = json_kind(&text, new_start, promised.is_some())
            && format.is_none()
        {
            return Ok(json);
        }
    }

    if format.is_none() {
        let first_lines = String::from_utf8_lossy(&text[..text.len().min(64 << 10)]);
        let is_table = match ForeignFormat::detect_text(&first_lines) {
            Some(
                ForeignFormat::Xml | ForeignFormat::Html | ForeignFormat::Markdown | ForeignFormat::Platform,
            ) => false,
            _ if promised.is_some() => true,
            Some(ForeignFormat::Yaml) if first_lines.starts_with("---") => false,
            _ => csv::is_table(&text, is_complete),
        };
        if !is_table {
            return Ok(Text::Other);
        }
    }

    Ok(Text::Table(Head { text, is_complete }))
}

/// Recognizes JSON, possibly with a broken first line. Lines before `new_start` were seen before.
fn json_kind(text: &[u8], new_start: usize, is_named_table: bool) -> Option<Text> {
    let is_json = match text.trim_ascii_start() {
        [b'{', ..] => true,
        // SQL Server puts the names of columns in brackets.
        [b'[', rest @ ..] => !is_named_table || rest.trim_ascii_start().starts_with(b"{"),
        _ if is_named_table => false,
        trimmed => {
            let first_line = memchr::memchr(b'\n', trimmed).map_or(trimmed, |end| &trimmed[..end]);
            if first_line.trim_ascii_end().ends_with(b"}")
                && memchr::memmem::find(first_line, b"\":").is_some()
            {
                return Some(Text::BrokenJson);
            }
            // Inside of a quoted field, the quote would be doubled.
            let starts_object = |index| text.get(new_start + index + 3).is_some_and(|byte| *byte != b'"');
            memchr::memmem::find_iter(&text[new_start..], b"\n{\"").any(starts_object)
        }
    };
    if is_json { Some(Text::Other) } else { None }
}
