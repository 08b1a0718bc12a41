//! A request's documents.

use std::borrow::Cow;
use std::ops::Range;

use bytes::Bytes;
use ndjson::Value;

/// Documents for one request: for each a line that says what to do, and the document's.
#[derive(Clone, Debug, Default)]
pub struct Bulk {
    body: Vec<u8>,
    documents: Vec<Document>,
}

/// Where a document stands in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Document {
    start: usize,
    source: usize,
    end: usize,
    /// The line it came from.
    pub line: u64,
}

/// What begins a document that has an id of its own.
const ID: &[u8] = b"{\"_id\":\"";

impl Bulk {
    /// Adds a row: its field `_id` is the document's id, or else `id` is. False if it is no object.
    #[inline]
    pub fn add(&mut self, row: &[u8], line: u64, id: impl FnOnce() -> String) -> bool {
        let row = row.trim_ascii();
        if row.first() != Some(&b'{') || row.last() != Some(&b'}') {
            return false;
        }
        let row = &*id_first(row);
        let start = self.body.len();
        let own = row.strip_prefix(ID).and_then(|rest| {
            let end = end_of_text(rest).filter(|end| *end > 0)?;
            // A comma, if more follows.
            let more = rest[end + 1..].strip_prefix(b",").unwrap_or(&rest[end + 1..]);
            Some((&rest[..end], more))
        });
        self.body.extend_from_slice(b"{\"create\":{\"_id\":\"");
        let source = if let Some((own, more)) = own {
            self.body.extend_from_slice(own);
            more
        } else {
            self.body.extend_from_slice(id().as_bytes());
            &row[1..]
        };
        self.body.extend_from_slice(b"\"}}\n{");
        let begins = self.body.len() - 1;
        self.body.extend_from_slice(source);
        self.body.push(b'\n');
        self.documents.push(Document { start, source: begins, end: self.body.len(), line });
        true
    }

    /// How many bytes the request has.
    pub fn bytes(&self) -> usize {
        self.body.len()
    }

    /// Its documents.
    pub fn documents(&self) -> &[Document] {
        &self.documents
    }

    /// Takes all out, and keeps the room.
    pub fn clear(&mut self) {
        self.body.clear();
        self.documents.clear();
    }

    /// Lends the body to requests; it is given back by [`Bulk::take_back`].
    pub(crate) fn lend(&mut self) -> Bytes {
        std::mem::take(&mut self.body).into()
    }

    pub(crate) fn take_back(&mut self, body: Bytes) {
        self.body = body.into();
    }

    /// The request for all documents of a body, or for some of them.
    pub(crate) fn request(&self, body: &Bytes, which: &[usize]) -> Bytes {
        if which.len() == self.documents.len() {
            return body.clone();
        }
        let mut some = Vec::new();
        for at in which {
            some.extend_from_slice(&body[self.documents[*at].start..self.documents[*at].end]);
        }
        some.into()
    }

    /// The row a document came from, with its id.
    pub fn row(&self, at: usize) -> Vec<u8> {
        let Document { start, source, end, .. } = self.documents[at];
        let id: Range<usize> = start + b"{\"create\":".len()..source - b"}}\n".len();
        let rest = &self.body[source + 1..end - 1];
        let comma: &[u8] = if rest.trim_ascii_start().starts_with(b"}") { b"" } else { b"," };
        [&self.body[id], comma, rest].concat()
    }
}

/// Where the quote is that ends a string, of what stands behind the one that begins it.
fn end_of_text(rest: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += memchr::memchr2(b'"', b'\\', rest.get(at..)?)?;
        if rest[at] == b'"' {
            return Some(at);
        }
        at += 2;
    }
}

/// The row as log-parse writes it, where others write an id with spaces, behind other fields, or
/// as a number.
fn id_first(row: &[u8]) -> Cow<'_, [u8]> {
    if row.starts_with(ID) || memchr::memmem::find(row, b"\"_id\"").is_none() {
        return row.into();
    }
    let (mut id, mut rest) = (None, Vec::new());
    let read = ndjson::for_each_field(row, |name, value| {
        let written = match value {
            Value::Missing | Value::Null => "null",
            Value::Bool(is) => ["false", "true"][usize::from(is)],
            Value::Text(text) => text.quoted(),
            Value::Number(text) | Value::Array(text) | Value::Object(text) => text,
        };
        match (name.as_plain_str(), value) {
            (Some("_id"), Value::Text(text)) => id = Some(text.quoted().to_owned()),
            (Some("_id"), Value::Number(text)) => id = Some(format!("\"{text}\"")),
            _ => rest.extend([",", name.quoted(), ":", written]),
        }
    });
    match id.filter(|_| read.is_ok()) {
        Some(id) => ["{\"_id\":", &id, &rest.concat(), "}"].concat().into_bytes().into(),
        None => row.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(rows: &[&str]) -> Bulk {
        let mut bulk = Bulk::default();
        for (line, row) in rows.iter().enumerate() {
            assert!(bulk.add(row.as_bytes(), line as u64, || format!("n{line}")), "{row}");
        }
        bulk
    }

    #[test]
    fn an_id_stands_outside_its_document_and_comes_back_with_the_row() {
        let rows = [r#"{"_id":"a1","m":1}"#, r#"{"m":2}"#, r#"{"_id":"b"}"#, "{}", r#"{"_id":"c\"","m":1}"#];
        let mut bulk = bulk(&rows);
        let body = bulk.lend();
        let request = String::from_utf8(bulk.request(&body, &[0, 1, 2, 3, 4]).to_vec()).unwrap();
        assert_eq!(bulk.request(&body, &[1]), "{\"create\":{\"_id\":\"n1\"}}\n{\"m\":2}\n");
        bulk.take_back(body);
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
    fn an_id_is_one_however_and_wherever_it_is_written() {
        let row = r#"{"_id":"7","a":[1, "_id"],"b":{"_id":2},"c":1.50,"d":null}"#;
        for other in [
            r#"{"_id": "7", "a": [1, "_id"], "b": {"_id":2}, "c": 1.50, "d": null}"#,
            r#"{"a":[1, "_id"],"b":{"_id":2},"c":1.50,"_id":7,"d":null}"#,
        ] {
            assert_eq!(String::from_utf8(bulk(&[other]).row(0)).unwrap(), row);
        }
        // The server says what is wrong with these.
        assert_eq!(bulk(&[r#"{"a":1,"_id":[7]}"#]).row(0), br#"{"_id":"n0","a":1,"_id":[7]}"#);
    }

    #[test]
    fn what_is_no_object_is_not_added() {
        for row in ["", "7", "[1]", "{\"a\":1", "x}"] {
            assert!(!Bulk::default().add(row.as_bytes(), 1, String::new), "{row}");
        }
    }
}
