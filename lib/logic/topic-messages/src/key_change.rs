//! Splits an update that changes the key into a delete and an insert, as Debezium does. The two keys may be in
//! different partitions, and each must see the end or the start of its row.

use message::change::{self, Change};
use ndjson::Value;

/// The header of the delete that names the new key. The names of both headers are Debezium's.
pub(crate) const NEW_KEY_HEADER: &str = "__debezium.newkey";
/// The header of the insert that names the old key.
pub(crate) const OLD_KEY_HEADER: &str = "__debezium.oldkey";

/// Returns the values for the old key and for the new one: a delete and an insert, which keep the update's source
/// position.
///
/// Both are the update itself if a sink that reads the delete first would lose data: the values of unchanged
/// columns, or the whole row, if the table's `primary_key` stays the same.
pub(crate) fn split(update: &[u8], change: &Change, primary_key: &[String]) -> [Vec<u8>; 2] {
    if has_unchanged_columns(update) || keeps_columns(change, primary_key) {
        return [update.to_vec(), update.to_vec()];
    }
    [[("op", "\"d\""), ("after", "null")], [("op", "\"c\""), ("before", "null")]]
        .map(|replacements| replace_fields(update, change.path, &replacements))
}

fn has_unchanged_columns(update: &[u8]) -> bool {
    let event = change::Decoder::default().decode(update);
    matches!(event, Ok(Some(change::Event::Row(row))) if !row.unchanged.is_empty())
}

/// Whether there are columns, and both rows have the same values in them.
fn keeps_columns<'a>(change: &Change<'a>, columns: &[String]) -> bool {
    let find = |row: Option<&'a str>, column: &str| {
        let mut found = None;
        let visit =
            |name: ndjson::RawString, value| found = (name.decode() == column).then_some(value).or(found);
        ndjson::for_each_field(row?.as_bytes(), visit).ok().and(found)
    };
    let is_kept = |column: &String| {
        find(change.before, column).is_some_and(|old| find(change.after, column) == Some(old))
    };
    !columns.is_empty() && columns.iter().all(is_kept)
}

/// Copies a valid JSON object, and replaces fields of the object at `path`.
fn replace_fields(object: &[u8], path: &[&str], replacements: &[(&str, &str)]) -> Vec<u8> {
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
                Some((_, json)) => json.as_bytes(),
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
        split(update.as_bytes(), &change, &["id".to_owned()]).map(|half| String::from_utf8(half).unwrap())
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
    fn an_update_stays_whole_if_its_delete_would_lose_data() {
        for update in [
            r#"{"record":"row_change","op":"u","before":{"id":1},"after":{"id":2},"unchanged":["text"]}"#,
            r#"{"op":"u","before":{"id":1},"after":{"id":2,"text":"__debezium_unavailable_value"}}"#,
            r#"{"op":"u","before":{"id":1,"country":"DE"},"after":{"id":1,"country":"FR"}}"#,
        ] {
            assert_eq!(halves(update), [update, update]);
        }
    }
}
