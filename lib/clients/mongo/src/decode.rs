//! Decodes BSON documents to JSON.

use data_encoding::{BASE64, HEXLOWER};
use serde_json::{Map, Value, json};

use crate::number;

/// The limit on nesting, above that of any server response.
const MAX_DEPTH: usize = 128;

/// Decodes a BSON document to JSON. Returns `None` if the bytes are not exactly one valid document.
///
/// Binary data becomes base64, times become milliseconds since 1970, and object IDs become hex strings.
/// Decimals become `{"$numberDecimal":"1.5"}`, which keeps them distinct from strings.
pub fn decode(bytes: &[u8]) -> Option<Value> {
    let mut unread_bytes = bytes;
    let document = read_document(&mut unread_bytes, false, MAX_DEPTH)?;
    unread_bytes.is_empty().then_some(document)
}

fn read_document(rest: &mut &[u8], is_array: bool, depth: usize) -> Option<Value> {
    let length = usize::try_from(i32::from_le_bytes(take(rest, 4)?.try_into().ok()?)).ok()?;
    let mut element_bytes = take(rest, length.checked_sub(4)?)?;
    let (mut object_fields, mut array_items) = (Map::new(), Vec::new());
    loop {
        let element_type = *take(&mut element_bytes, 1)?.first()?;
        if element_type == 0 {
            let document = if is_array { Value::Array(array_items) } else { Value::Object(object_fields) };
            return element_bytes.is_empty().then_some(document);
        }
        let name = read_cstring(&mut element_bytes)?;
        let value = read_value(&mut element_bytes, element_type, depth.checked_sub(1)?)?;
        if is_array {
            array_items.push(value);
        } else {
            object_fields.insert(name, value);
        }
    }
}

fn read_value(rest: &mut &[u8], element_type: u8, depth: usize) -> Option<Value> {
    let read_i64 = |rest: &mut &[u8]| Some(i64::from_le_bytes(take(rest, 8)?.try_into().ok()?));
    let read_i32 = |rest: &mut &[u8]| Some(i32::from_le_bytes(take(rest, 4)?.try_into().ok()?));
    Some(match element_type {
        0x01 => json!(f64::from_le_bytes(take(rest, 8)?.try_into().ok()?)),
        0x02 | 0x0d | 0x0e => {
            let length = usize::try_from(read_i32(rest)?).ok()?;
            let string_bytes = take(rest, length)?;
            json!(std::str::from_utf8(string_bytes.strip_suffix(b"\0")?).ok()?)
        }
        0x03 => read_document(rest, false, depth)?,
        0x04 => read_document(rest, true, depth)?,
        0x05 => {
            let length = usize::try_from(read_i32(rest)?).ok()?;
            take(rest, 1)?;
            json!(BASE64.encode(take(rest, length)?))
        }
        0x07 => json!(HEXLOWER.encode(take(rest, 12)?)),
        0x08 => json!(*take(rest, 1)?.first()? != 0),
        0x09 | 0x11 | 0x12 => json!(read_i64(rest)?),
        0x06 | 0x0a | 0x7f | 0xff => Value::Null,
        0x0b => json!([read_cstring(rest)?, read_cstring(rest)?]),
        0x10 => json!(read_i32(rest)?),
        0x13 => {
            let bits = u128::from_le_bytes(take(rest, 16)?.try_into().ok()?);
            json!({"$numberDecimal": number::format_decimal128(bits)})
        }
        _ => return None,
    })
}

fn take<'a>(rest: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let (head, tail) = rest.split_at_checked(length)?;
    *rest = tail;
    Some(head)
}

fn read_cstring(rest: &mut &[u8]) -> Option<String> {
    let length = rest.iter().position(|byte| *byte == 0)?;
    let name = std::str::from_utf8(take(rest, length)?).ok()?.to_owned();
    take(rest, 1)?;
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Document;
    use proptest::prelude::*;

    #[test]
    fn rejects_truncated_documents_and_trailing_bytes() {
        let bytes = Document::from_json(br#"{"a":{"b":["x",1]}}"#).unwrap().to_bytes();
        assert!(decode(&bytes).is_some());
        for cut in 0..bytes.len() {
            assert_eq!(decode(&bytes[..cut]), None);
        }
        let mut with_trailing_byte = bytes.clone();
        with_trailing_byte.push(0);
        assert_eq!(decode(&with_trailing_byte), None);
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes: Vec<u8>, index: usize, byte: u8) {
            decode(&bytes);
            let mut corrupt_bytes = Document::from_json(br#"{"a":{"b":["x",1]},"c":1.5}"#).unwrap().to_bytes();
            let index = index % corrupt_bytes.len();
            corrupt_bytes[index] = byte;
            decode(&corrupt_bytes);
        }
    }
}
