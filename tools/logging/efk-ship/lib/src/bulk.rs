//! Builds the body of a bulk request.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use ndjson::Value;

/// The body of a bulk request: an action line and a source line for each document.
#[derive(Clone, Debug, Default)]
pub struct Bulk {
    body: Vec<u8>,
    documents: Vec<Document>,
}

/// The byte offsets of a document in a [`Bulk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Document {
    action_start: usize,
    id_start: usize,
    source_start: usize,
    end: usize,
    /// The number of the input line that the document came from.
    pub line: u64,
}

/// The start of a row whose first field is a string `_id`.
const ID_PREFIX: &[u8] = b"{\"_id\":\"";

/// The largest body for which memory is reserved in advance.
const MAX_RESERVED_BYTES: usize = 32 << 20;

impl Bulk {
    /// Creates a request that can grow to `bytes`, and by a last document, without being moved. The system provides
    /// the memory only as it is filled.
    pub fn for_size(bytes: usize) -> Self {
        Self { body: Vec::with_capacity(2 * bytes.min(MAX_RESERVED_BYTES)), documents: Vec::new() }
    }

    /// Adds a row. The document ID is the row's `_id` field, or else the result of `default_id`. `index` must
    /// need no escaping. Returns false if the row is not a JSON object.
    #[inline]
    pub fn add(
        &mut self,
        row: &[u8],
        line: u64,
        index: Option<&str>,
        default_id: impl FnOnce() -> String,
    ) -> bool {
        let row = row.trim_ascii();
        if row.first() != Some(&b'{') || row.last() != Some(&b'}') {
            return false;
        }

        let row = if row.starts_with(ID_PREFIX) { Cow::Borrowed(row) } else { move_id_first(row) };
        let start = self.body.len();
        let explicit_id = row.strip_prefix(ID_PREFIX).and_then(|rest| {
            let end = find_closing_quote(rest).filter(|end| *end > 0)?;
            // Skip the comma if more fields follow.
            let other_fields = rest[end + 1..].trim_prefix(b",");
            Some((&rest[..end], other_fields))
        });

        self.body.extend_from_slice(b"{\"create\":{");
        if let Some(index) = index {
            for part in &["\"_index\":\"", index, "\","] {
                self.body.extend_from_slice(part.as_bytes());
            }
        }

        let id_start = self.body.len();
        self.body.extend_from_slice(&ID_PREFIX[1..]);
        let source = if let Some((id, other_fields)) = explicit_id {
            self.body.extend_from_slice(id);
            other_fields
        } else {
            self.body.extend_from_slice(default_id().as_bytes());
            &row[1..]
        };

        self.body.extend_from_slice(b"\"}}\n{");
        let source_start = self.body.len() - 1;
        self.body.extend_from_slice(source);
        self.body.push(b'\n');
        self.documents.push(Document {
            action_start: start,
            id_start,
            source_start,
            end: self.body.len(),
            line,
        });
        true
    }

    /// Returns the size of the request body in bytes.
    pub fn bytes(&self) -> usize {
        self.body.len()
    }

    /// Returns the documents in the order they were added.
    pub fn documents(&self) -> &[Document] {
        &self.documents
    }

    /// Removes all documents and keeps the allocated capacity.
    pub fn clear(&mut self) {
        self.body.clear();
        self.documents.clear();
    }

    /// Moves the body out, so that requests can share it. [`Bulk::restore_body`] puts it back.
    pub(crate) fn take_body(&mut self) -> Bytes {
        std::mem::take(&mut self.body).into()
    }

    pub(crate) fn restore_body(&mut self, body: Bytes) {
        self.body = body.into();
    }

    /// Returns the part of `body`, which comes from [`Bulk::take_body`], with the documents at these indices.
    pub(crate) fn request_body(&self, body: &Bytes, indices: &[usize]) -> Bytes {
        if indices.len() == self.documents.len() {
            return body.clone();
        }
        let mut partial_body = Vec::new();
        for index in indices {
            partial_body
                .extend_from_slice(&body[self.documents[*index].action_start..self.documents[*index].end]);
        }
        partial_body.into()
    }

    /// Reconstructs the input row of a document, with its `_id` as the first field.
    pub fn row(&self, index: usize) -> Vec<u8> {
        let Document { id_start, source_start, end, .. } = self.documents[index];
        let id_range: Range<usize> = id_start..source_start - b"}}\n".len();
        let source_fields = &self.body[source_start + 1..end - 1];
        let comma: &[u8] = if source_fields.trim_ascii_start().starts_with(b"}") { b"" } else { b"," };
        [b"{", &self.body[id_range], comma, source_fields].concat()
    }
}

/// Finds the closing quote of a JSON string. `rest` starts after the opening quote.
#[inline]
fn find_closing_quote(rest: &[u8]) -> Option<usize> {
    let mut offset = 0;
    loop {
        offset = ndjson::find_byte_or_special(rest, offset.min(rest.len()), b'"');
        match rest.get(offset)? {
            b'"' => return Some(offset),
            b'\\' => offset += 2,
            _ => offset += 1,
        }
    }
}

/// Normalizes a row so that it starts with a string `_id`, as log-parse writes it. Other producers put spaces
/// around the ID, place it after other fields, or write it as a number.
fn move_id_first(row: &[u8]) -> Cow<'_, [u8]> {
    if memchr::memmem::find(row, b"\"_id\"").is_none() {
        return row.into();
    }

    let mut id = None;
    let mut other_fields = Vec::new();
    let parse_result = ndjson::for_each_field(row, |name, value| {
        let raw_value = match value {
            Value::Missing | Value::Null => "null",
            Value::Bool(flag) => ["false", "true"][usize::from(flag)],
            Value::Text(text) => text.quoted(),
            Value::Number(text) | Value::Array(text) | Value::Object(text) => text,
        };
        match (name.as_plain_str(), value) {
            (Some("_id"), Value::Text(text)) => id = Some(text.quoted().to_owned()),
            (Some("_id"), Value::Number(text)) => id = Some(format!("\"{text}\"")),
            _ => other_fields.extend([",", name.quoted(), ":", raw_value]),
        }
    });
    match id.filter(|_| parse_result.is_ok()) {
        Some(id) => ["{\"_id\":", &id, &other_fields.concat(), "}"].concat().into_bytes().into(),
        None => row.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(rows: &[&str]) -> Bulk {
        let mut bulk = Bulk::default();
        for (line, row) in rows.iter().enumerate() {
            assert!(bulk.add(row.as_bytes(), line as u64, None, || format!("n{line}")), "{row}");
        }
        bulk
    }

    #[test]
    fn moves_the_id_to_the_action_line_and_restores_it_in_the_row() {
        let rows = [r#"{"_id":"a1","m":1}"#, r#"{"m":2}"#, r#"{"_id":"b"}"#, "{}", r#"{"_id":"c\"","m":1}"#];
        let mut bulk = bulk(&rows);
        let body = bulk.take_body();
        let request = String::from_utf8(bulk.request_body(&body, &[0, 1, 2, 3, 4]).to_vec()).unwrap();
        assert_eq!(bulk.request_body(&body, &[1]), "{\"create\":{\"_id\":\"n1\"}}\n{\"m\":2}\n");
        bulk.restore_body(body);

        let lines: Vec<_> = request.lines().collect();
        assert_eq!(
            lines[..4],
            [r#"{"create":{"_id":"a1"}}"#, r#"{"m":1}"#, r#"{"create":{"_id":"n1"}}"#, r#"{"m":2}"#]
        );
        assert_eq!((lines[4], lines[5], lines[7]), (r#"{"create":{"_id":"b"}}"#, "{}", "{}"));
        assert_eq!(lines[8], r#"{"create":{"_id":"c\""}}"#);
        assert_eq!(bulk.row(0), rows[0].as_bytes());
        assert_eq!(bulk.row(1), br#"{"_id":"n1","m":2}"#);
        assert_eq!(bulk.row(2), rows[2].as_bytes());
    }

    #[test]
    fn finds_the_id_in_any_position_or_notation() {
        let row = r#"{"_id":"7","a":[1, "_id"],"b":{"_id":2},"c":1.50,"d":null}"#;
        for other in [
            r#"{"_id": "7", "a": [1, "_id"], "b": {"_id":2}, "c": 1.50, "d": null}"#,
            r#"{"a":[1, "_id"],"b":{"_id":2},"c":1.50,"_id":7,"d":null}"#,
        ] {
            assert_eq!(String::from_utf8(bulk(&[other]).row(0)).unwrap(), row);
        }
        // An ID of another type stays in the source, for the server to reject.
        assert_eq!(bulk(&[r#"{"a":1,"_id":[7]}"#]).row(0), br#"{"_id":"n0","a":1,"_id":[7]}"#);
    }

    #[test]
    fn rejects_rows_that_are_not_objects() {
        for row in ["", "7", "[1]", "{\"a\":1", "x}"] {
            assert!(!Bulk::default().add(row.as_bytes(), 1, None, String::new), "{row}");
        }
    }
}
