//! The form of the documents stored in `MongoDB`.

use mongo::Number;
use mongo::bson::raw::CStr;
use mongo::bson::{Bson, Document, RawBsonRef, RawDocumentBuf, cstr};
use records::RowError;

use crate::item::{Item, Key, RowKey};
use crate::store::Found;

const MAX_DOCUMENT_BYTES: usize = 16 << 20;

pub(super) const ID_FIELD: &CStr = cstr!("_id");

pub(super) const VERSION_FIELD: &CStr = cstr!("_v");

const DELETED_FIELD: &CStr = cstr!("_deleted");

/// The field that holds the position of a change at its source.
const POSITION_FIELD: &CStr = cstr!("_pos");

pub(super) struct Encoding {
    /// `{_id: KEY}`.
    pub(super) id: RawDocumentBuf,
    pub(super) version: i64,
    pub(super) document: RawDocumentBuf,
}

/// Encodes an item. `is_keyed_by_id` tells whether the row's own `_id` is the key.
pub(super) fn encode(item: &Item, is_keyed_by_id: bool) -> Result<Encoding, RowError> {
    let id = encode_id(&item.pk, item.sk.as_ref())?;
    let version = i64::try_from(item.version)
        .map_err(|_| RowError { rule: Some("version"), ..RowError::whole_row("a version above 2^63") })?;
    let mut document = if is_keyed_by_id && item.row.is_some() { RawDocumentBuf::new() } else { id.clone() };
    if let Some(row) = &item.row {
        let reserved = [POSITION_FIELD, VERSION_FIELD, DELETED_FIELD, ID_FIELD].map(CStr::as_str);
        // The row may have its own `_pos` if the item has no position, and its own `_id` if that is the key.
        let start = usize::from(item.position.is_none());
        let end = reserved.len() - usize::from(is_keyed_by_id);
        let reserved = &reserved[start..end];
        mongo::append_json(&mut document, row, reserved).map_err(|error| RowError {
            field: error.field,
            rule: error.rule,
            message: error.message,
        })?;
    } else {
        document.append(DELETED_FIELD, true);
    }

    if let Some(position) = &item.position {
        document.append(POSITION_FIELD, position.as_str());
    }

    document.append(VERSION_FIELD, version);
    if document.as_bytes().len() > MAX_DOCUMENT_BYTES {
        return Err(RowError { rule: Some("size"), ..RowError::whole_row("larger than 16 MB") });
    }
    Ok(Encoding { id, version, document })
}

/// Returns `{_id: KEY}`.
pub(super) fn encode_id(pk: &Key, sk: Option<&Key>) -> Result<RawDocumentBuf, RowError> {
    let mut id = RawDocumentBuf::new();
    match sk {
        None => id.append(ID_FIELD, key_value(pk)?),
        Some(sk) => {
            let parts = [(cstr!("pk"), key_value(pk)?), (cstr!("sk"), key_value(sk)?)];
            id.append(ID_FIELD, RawDocumentBuf::from_iter(parts));
        }
    }
    Ok(id)
}

/// Returns the key that [`encode_id`] encodes as a stored `_id`, or `None` if there is none.
pub(super) fn decode_id(id: &Bson) -> Option<RowKey> {
    let part = |value: &Bson| match value {
        Bson::String(text) => Some(Key::Text(text.clone())),
        value => Number::parse(&to_json(value)).map(|_| Key::Number(to_json(value))),
    };
    Some(match id {
        Bson::Document(parts) => RowKey { pk: part(parts.get("pk")?)?, sk: Some(part(parts.get("sk")?)?) },
        id => RowKey { pk: part(id)?, sk: None },
    })
}

pub(super) fn decode(document: &Document, with_row: bool) -> Found {
    let version = document.get(VERSION_FIELD.as_str()).and_then(integer);
    Found {
        version: version.and_then(|version| version.try_into().ok()),
        position: document.get_str(POSITION_FIELD.as_str()).ok().map(str::to_owned),
        is_deleted: document.contains_key(DELETED_FIELD.as_str()),
        row: if with_row { Some(document_to_json(document)) } else { None },
    }
}

fn document_to_json(document: &Document) -> String {
    let field =
        |(name, value): (&String, &Bson)| format!("{}:{}", serde_json::Value::from(&**name), to_json(value));
    format!("{{{}}}", document.iter().map(field).collect::<Vec<_>>().join(","))
}

/// Converts a value to the JSON text that is encoded as that value again. Types that no row has become text.
fn to_json(value: &Bson) -> String {
    match value {
        Bson::Document(document) => document_to_json(document),
        Bson::Array(items) => format!("[{}]", items.iter().map(to_json).collect::<Vec<_>>().join(",")),
        Bson::Null | Bson::Boolean(_) | Bson::Int32(_) | Bson::Int64(_) => value.to_string(),
        Bson::Double(double) if double.is_finite() => format!("{double:e}"),
        Bson::Decimal128(decimal) if Number::parse(&decimal.to_string()).is_some() => decimal.to_string(),
        Bson::String(text) => serde_json::Value::from(&**text).to_string(),
        other => serde_json::Value::from(other.to_string()).to_string(),
    }
}

/// Converts a key component. A numeric key becomes a BSON number, whatever its notation.
fn key_value(key: &Key) -> Result<RawBsonRef<'_>, RowError> {
    match key {
        Key::Text(_) | Key::Ambiguous(_) | Key::State => Ok(RawBsonRef::String(key.text())),
        Key::Number(text) => Number::parse(text).map(RawBsonRef::from).ok_or_else(|| RowError {
            rule: Some("key"),
            ..RowError::whole_row("a number of more than 34 digits")
        }),
    }
}

/// Returns the bytes of `{_id: KEY}` as [`encode`] writes them, for a stored `_id`. `MongoDB` considers numbers
/// of different types equal, such as 1 and 1.0.
pub(super) fn canonical_id(id: &Bson) -> Vec<u8> {
    let mut document = RawDocumentBuf::new();
    append_canonical(&mut document, ID_FIELD, id);
    document.into_bytes()
}

fn append_canonical(document: &mut RawDocumentBuf, name: &CStr, value: &Bson) {
    let number = |text: String| Number::parse(&text).map_or(RawBsonRef::Null, RawBsonRef::from);
    match value {
        Bson::String(text) => document.append(name, text.as_str()),
        Bson::Int32(_) | Bson::Int64(_) => document.append(name, integer(value).unwrap_or_default()),
        Bson::Double(double) => document.append(name, number(format!("{double:e}"))),
        Bson::Decimal128(decimal) => document.append(name, number(decimal.to_string())),
        Bson::Document(parts) => {
            let mut canonical_parts = RawDocumentBuf::new();
            for (name, part) in parts {
                if let Ok(name) = name.as_str().try_into() {
                    append_canonical(&mut canonical_parts, name, part);
                }
            }
            document.append(name, canonical_parts);
        }
        _ => document.append(name, RawBsonRef::Null),
    }
}

/// Returns an integer of either size: tools that copy collections store small ones in 32 bits.
pub(super) fn integer(value: &Bson) -> Option<i64> {
    value.as_i64().or_else(|| value.as_i32().map(i64::from))
}

#[cfg(test)]
mod tests {
    use mongo::bson::{bson, rawdoc};

    use super::*;

    fn encoding(pk: Key, sk: Option<Key>, row: Option<&str>) -> Encoding {
        let row = row.map(|row| row.as_bytes().into());
        encode(&Item { line_number: 1, pk, sk, version: 7, row, message: None, position: None }, false)
            .unwrap()
    }

    #[test]
    fn the_key_comes_first_and_the_version_last() {
        let row = encoding(Key::Text("a".into()), Some(Key::Number("2".into())), Some(r#"{"n":1}"#));
        assert_eq!(row.document, rawdoc! { "_id": { "pk": "a", "sk": 2_i64 }, "n": 1_i64, "_v": 7_i64 });
        let tombstone = encoding(Key::Text("a".into()), None, None);
        assert_eq!(tombstone.document, rawdoc! { "_id": "a", "_deleted": true, "_v": 7_i64 });
    }

    #[test]
    fn a_stored_row_is_read_back_as_the_same_document() {
        let row = r#"{"a":[1,0.1,1e-300,null,true],"b":{"n":-12345678901234567890.12345,"s":"é\n"}}"#;
        let mut stored = RawDocumentBuf::new();
        let mut again = RawDocumentBuf::new();
        mongo::append_json(&mut stored, row.as_bytes(), &[]).unwrap();
        let read = decode(&Document::try_from(&*stored).unwrap(), true).row.unwrap();
        mongo::append_json(&mut again, read.as_bytes(), &[]).unwrap();
        assert_eq!(again, stored);
    }

    #[test]
    fn canonical_ids_ignore_the_numeric_type() {
        let id = |number: &str| encoding(Key::Number(number.into()), None, None).id.into_bytes();
        let decimal = |text: &str| Bson::Decimal128(text.parse().unwrap());
        for stored in [bson!(1), bson!(1_i64), bson!(1.0), decimal("1.00")] {
            assert_eq!(canonical_id(&stored), id("1"), "{stored}");
        }

        assert_eq!(canonical_id(&bson!(0.1)), id("0.1"));
        assert_eq!(canonical_id(&decimal("12345678901234567890")), id("12345678901234567890"));
        assert_ne!(canonical_id(&bson!("1")), id("1"));
        assert_ne!(
            canonical_id(&bson!({"pk": "a", "sk": "b"})),
            canonical_id(&bson!({"pk": "ab", "sk": ""}))
        );
    }
}
