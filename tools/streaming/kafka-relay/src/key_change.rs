//! Splits an update that changes the key into a delete and an insert, as Debezium does. The two keys may be in
//! different partitions, and each must see the end or the start of its row.

use message::change::{self, Change};
use ndjson::Value;

/// The header of the delete that names the new key. The names of both headers are Debezium's.
pub(crate) const NEW_KEY_HEADER: &str = "__debezium.newkey";
/// The header of the insert that names the old key.
pub(crate) const OLD_KEY_HEADER: &str = "__debezium.oldkey";

/// Returns the delete of the old row and the insert of the new one. Both keep the update's source position.
pub(crate) fn split(update: &[u8], change: &Change) -> [Vec<u8>; 2] {
    let delete = [("op", Some("\"d\"")), ("after", Some("null")), ("unchanged", None)];
    // A sink finds the values of unchanged columns under the old key.
    let before = if has_unchanged_columns(update) { change.before } else { Some("null") };
    let insert = [("op", Some("\"c\"")), ("before", before)];
    [replace_fields(update, change.path, &delete), replace_fields(update, change.path, &insert)]
}

fn has_unchanged_columns(update: &[u8]) -> bool {
    let event = change::Decoder::default().decode(update);
    matches!(event, Ok(Some(change::Event::Row(row))) if !row.unchanged.is_empty())
}

/// Copies a valid JSON object, and replaces or (for `None`) removes fields of the object at `path`.
fn replace_fields(object: &[u8], path: &[&str], replacements: &[(&str, Option<&str>)]) -> Vec<u8> {
    let mut copy = vec![b'{'];
    let _ = ndjson::for_each_field(object, |raw_name, value| {
        let name = raw_name.decode();
        let nested;
        let json = match (path, value) {
            ([first, rest @ ..], Value::Object(inner)) if *first == name => {
                nested = replace_fields(inner.as_bytes(), rest, replacements);
                &nested[..]
            }
            _ => match replacements.iter().find(|(replaced, _)| path.is_empty() && *replaced == name) {
                Some((_, None)) => return,
                Some((_, Some(json))) => json.as_bytes(),
                None => change::json_text(value).as_bytes(),
            },
        };
        if copy.len() > 1 {
            copy.push(b',');
        }
        copy.extend_from_slice(&[raw_name.quoted().as_bytes(), b":", json].concat());
    });
    copy.push(b'}');
    copy
}

#[cfg(test)]
mod tests {
    use super::*;

    fn halves(update: &str) -> [String; 2] {
        let change = change::read(update.as_bytes()).unwrap();
        split(update.as_bytes(), &change).map(|half| String::from_utf8(half).unwrap())
    }

    #[test]
    fn splits_the_payload_and_keeps_schema_and_position() {
        let wrap =
            |fields: &str| format!(r#"{{"schema":{{"op":1}},"payload":{{{fields},"source":{{"lsn":9}}}}}}"#);
        assert_eq!(
            halves(&wrap(r#""op":"u","before":{"id":1},"after":{"id":2,"op":"x"}"#)),
            [
                wrap(r#""op":"d","before":{"id":1},"after":null"#),
                wrap(r#""op":"c","before":null,"after":{"id":2,"op":"x"}"#)
            ]
        );
    }

    #[test]
    fn an_insert_with_unchanged_columns_keeps_the_old_key() {
        assert_eq!(
            halves(
                r#"{"record":"row_change","op":"u","before":{"id":1},"after":{"id":2},"unchanged":["text"]}"#
            ),
            [
                r#"{"record":"row_change","op":"d","before":{"id":1},"after":null}"#,
                r#"{"record":"row_change","op":"c","before":{"id":1},"after":{"id":2},"unchanged":["text"]}"#
            ]
        );
    }
}
