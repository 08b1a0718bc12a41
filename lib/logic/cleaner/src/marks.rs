//! Passes the marks of snapshots, and the header that names the columns, through the rules.
//!
//! The marks are a header with a message's position in its snapshot. A *bare mark* is a message without a value that
//! only carries such headers. It stands in for a message that the rules leave out.

use pipeline::clean::Rule;
use serde_json::Value;
use streaming_records::{Marks, SourceColumns};

use crate::cleaner::Cleaner;
use crate::columns::{RuleScope, message_columns};
use crate::dedupe::Origin;
use crate::expression;
use crate::json_text::{quoted, unquote};
use crate::row::Row;

/// Rewrites the header `bareplane.columns`, which seldom differs from that of the message before.
#[derive(Debug)]
pub(crate) struct ColumnsHeader {
    rules: Vec<Rule>,
    /// The last header that was rewritten.
    cached: Option<Rewritten>,
    /// The last header that has reached the output.
    written: Option<Vec<u8>>,
}

#[derive(Debug)]
struct Rewritten {
    original: Vec<u8>,
    scope: RuleScope,
    cleaned: Option<Vec<u8>>,
}

impl ColumnsHeader {
    pub(crate) fn new(cleaner: &Cleaner) -> Self {
        Self { rules: cleaner.rules.clone(), cached: None, written: None }
    }

    /// Returns the header with the columns after the rules; `None` if they cannot be known.
    pub(crate) fn rewrite(&mut self, original: &[u8], scope: RuleScope) -> Option<Vec<u8>> {
        if let Some(cached) = &self.cached
            && cached.original == original
            && cached.scope == scope
        {
            return cached.cleaned.clone();
        }

        let cleaned = serde_json::from_slice(original)
            .ok()
            .and_then(|columns| message_columns(&self.rules, &columns, scope))
            .and_then(|columns| serde_json::to_vec(&columns).ok());
        self.cached = Some(Rewritten { original: original.to_vec(), scope, cleaned: cleaned.clone() });
        cleaned
    }

    /// Records that a message with this header is written.
    pub(crate) fn set_written(&mut self, cleaned: Option<&[u8]>) {
        if cleaned.is_some() && cleaned != self.written.as_deref() {
            self.written = cleaned.map(<[u8]>::to_vec);
        }
    }

    /// Whether a bare mark must stand in for a message that is left out. A capture names new columns only once.
    pub(crate) fn needs_bare_mark(&self, marks: &Marks, cleaned: Option<&[u8]>) -> bool {
        let has_new_columns = cleaned.is_some() && cleaned != self.written.as_deref();
        marks.position.starts_snapshot() || marks.ends_snapshot || has_new_columns
    }
}

/// Passes on the marks of messages that are lines, as kafka-relay prints them.
#[derive(Debug)]
pub(crate) struct LineMarks {
    columns: ColumnsHeader,
    /// False if the rules turn messages into other rows, among which a bare mark would be taken for one.
    keeps_headers: bool,
    /// Whether the last message with a value was a change record.
    has_changes: bool,
}

/// The marks of one line, read before the rules change it.
#[derive(Debug)]
pub(crate) struct MarkedLine {
    /// The fields that give the message's place.
    place: Row<'static>,
    position_header: Option<String>,
    marks: Option<Marks>,
    cleaned_columns: Option<Vec<u8>>,
}

impl LineMarks {
    pub(crate) fn new(cleaner: &Cleaner) -> Self {
        let keeps_headers = !cleaner.rules.iter().any(removes_headers);
        Self { columns: ColumnsHeader::new(cleaner), keeps_headers, has_changes: false }
    }

    /// Writes a line that is a bare mark. Returns false for any other.
    pub(crate) fn pass_bare_mark(
        &mut self,
        record: &Row,
        cleaner: &mut Cleaner,
        output: &mut Vec<u8>,
    ) -> bool {
        if !record.is_tombstone() {
            return false;
        }

        let key = record.field("key").and_then(unquote);
        if !Marks::is_bare(key.as_deref().map(str::as_bytes), None) {
            return false;
        }

        if let Some(marked) = self.observe(record, cleaner) {
            self.write_bare_mark(&marked, output);
        }
        true
    }

    /// Reads the marks of a message, and shows them to the rules. Returns `None` if it has none.
    pub(crate) fn observe(&mut self, record: &Row, cleaner: &mut Cleaner) -> Option<MarkedLine> {
        let json = record.field("headers")?;
        if !record.is_message() {
            return None;
        }

        let mut headers = Vec::new();
        if json.contains("\"bareplane.") {
            headers = parse_headers(json);
        }

        let position_header = find_header(&headers, Marks::HEADER);
        let columns_header = find_header(&headers, SourceColumns::HEADER);
        let marks =
            position_header.and_then(|header| Marks::parse(header.as_bytes())).map(|(_, marks)| marks);

        let partition = record.field("partition").and_then(|json| json.parse().ok()).unwrap_or_default();
        cleaner.set_origin(Origin { partition, offset: 0 }, marks.as_ref());
        if position_header.is_none() && columns_header.is_none() {
            return None;
        }

        if columns_header.is_some() {
            cleaner.expect_table_rows();
        }
        if let Some(value) = record.field("value").filter(|json| *json != "null") {
            self.has_changes = message::change::is_change(value.as_bytes());
        }

        let scope =
            if self.has_changes || cleaner.is_for_values { RuleScope::Row } else { RuleScope::Message };

        let mut place = record.clone();
        place
            .fields
            .retain(|field| matches!(&*field.name, "record" | "topic" | "partition" | "offset" | "ts"));

        Some(MarkedLine {
            place: place.into_owned(),
            position_header: position_header.map(str::to_owned),
            marks,
            cleaned_columns: columns_header.and_then(|header| self.columns.rewrite(header.as_bytes(), scope)),
        })
    }

    /// Gives a message that has passed the rules its new columns.
    pub(crate) fn update_headers(&mut self, marked: &MarkedLine, record: &mut Row) {
        let mut headers = record.field("headers").map_or_default(parse_headers);
        self.keeps_headers = record.is_message() && !headers.is_empty();
        if !self.keeps_headers {
            return;
        }

        headers.retain(|(name, _)| name.as_str().map(str::as_bytes) != Some(SourceColumns::HEADER));
        if let Some(columns) = &marked.cleaned_columns {
            headers.push(text_header(SourceColumns::HEADER, columns));
        }

        record.set_field("headers", serde_json::to_string(&headers).unwrap_or_default());
        self.columns.set_written(marked.cleaned_columns.as_deref());
    }

    /// Writes a bare mark for a filtered or rejected message, if readers need its marks.
    pub(crate) fn replace_left_out(&mut self, marked: &MarkedLine, output: &mut Vec<u8>) {
        if let Some(marks) = &marked.marks
            && self.columns.needs_bare_mark(marks, marked.cleaned_columns.as_deref())
        {
            self.write_bare_mark(marked, output);
        }
    }

    fn write_bare_mark(&mut self, marked: &MarkedLine, output: &mut Vec<u8>) {
        if !self.keeps_headers {
            return;
        }

        let mut headers = Vec::new();
        if let Some(position) = &marked.position_header {
            headers.push(text_header(Marks::HEADER, position.as_bytes()));
        }
        if let Some(columns) = &marked.cleaned_columns {
            headers.push(text_header(SourceColumns::HEADER, columns));
        }

        let mut mark = marked.place.clone();
        mark.set_field("key", quoted(&String::from_utf8_lossy(Marks::BARE_KEY)));
        mark.set_field("headers", serde_json::to_string(&headers).unwrap_or_default());
        mark.set_field("value", "null".to_owned());
        mark.write(output);
        self.columns.set_written(marked.cleaned_columns.as_deref());
    }
}

/// Whether a rule seems to take the headers from a message. The first message that passes shows whether it does.
fn removes_headers(rule: &Rule) -> bool {
    let names = |name: &str| rule.fields().iter().any(|path| path.top_level_name() == name);
    match rule {
        Rule::Keep(_) => names("value") && !names("headers"),
        Rule::Drop(_) => names("headers"),
        Rule::Jq(text) => text.contains(".value") && expression::field_changes(text).is_none(),
        _ => false,
    }
}

fn parse_headers(json: &str) -> Vec<(Value, Value)> {
    serde_json::from_str(json).unwrap_or_default()
}

fn find_header<'a>(headers: &'a [(Value, Value)], wanted: &[u8]) -> Option<&'a str> {
    let (_, value) = headers.iter().rfind(|(name, _)| name.as_str().map(str::as_bytes) == Some(wanted))?;
    value.as_str()
}

fn text_header(name: &[u8], value: &[u8]) -> (Value, Value) {
    (String::from_utf8_lossy(name).into(), String::from_utf8_lossy(value).into())
}
