//! The format of the keys and values stored in Redis, and the Lua script that relies on it.

use percent_encoding::percent_decode;

use crate::item::{Item, Key, RowKey};
use crate::store::Found;

/// The start of every value. The version follows, padded to 20 digits so that versions compare as text.
const VALUE_PREFIX: &[u8] = b"{\"v\":\"";

/// The index of the quotation mark that ends the version.
const VERSION_END: usize = VALUE_PREFIX.len() + 20;

/// A Lua script that sets each key whose stored version is older, and returns the counts of written, deleted,
/// equal and older items, and of the equal ones that have another row. It recognizes a tombstone by its length: `{"v":"VERSION"}` without a `row` field is
/// exactly 28 bytes.
///
/// Since Redis 7.2, `WAIT` returns at once on a connection that has written nothing, although the values that it
/// has read may not be replicated yet. So with `touch` after the values, a call that changes nothing overwrites
/// one byte with itself.
pub(super) const SET_IF_NEWER_SCRIPT: &str = "local put,gone,same,older,tied=0,0,0,0,0
for i=1,#KEYS do
 local k,new=KEYS[i],ARGV[i]
 local cur=redis.call('GETRANGE',k,0,25)
 local old,v=string.sub(cur,7),string.sub(new,7,26)
 if cur~='' and (#cur~=26 or string.sub(cur,1,6)~='{\"v\":\"') then
  return redis.error_reply('FOREIGN '..k..' holds what is not ours')
 elseif cur~='' and old>=v then
  if old==v then same=same+1 else older=older+1 end
  if old==v and redis.call('GETRANGE',k,0,-1)~=new then tied=tied+1 end
 else
  redis.call('SET',k,new)
  if #new==28 then gone=gone+1 else put=put+1 end
 end
end
if ARGV[#KEYS+1] and put+gone==0 then redis.pcall('SETRANGE',KEYS[1],0,'{') end
return {put,gone,same,older,tied}";

/// Replaces the contents of `key` with `TABLE:PK:SK`. `:` and `%` inside a component are percent-encoded, so
/// that different primary keys never collide.
pub(super) fn encode_key(table: &str, pk: &Key, sk: Option<&Key>, key: &mut Vec<u8>) {
    key.clear();
    key.extend_from_slice(table.as_bytes());
    for component in [Some(pk), sk].into_iter().flatten() {
        key.push(b':');
        for byte in Key::text(component).bytes() {
            match byte {
                b':' => key.extend_from_slice(b"%3A"),
                b'%' if *component != Key::State => key.extend_from_slice(b"%25"),
                byte => key.push(byte),
            }
        }
    }
}

/// Returns the key that [`encode_key`] encodes as `name`, or `None` if there is none.
pub(super) fn decode_key(table: &str, name: &[u8], has_sk: bool) -> Option<RowKey> {
    let mut components = name.strip_prefix(table.as_bytes())?.strip_prefix(b":")?.split(|byte| *byte == b':');
    let mut next = || Some(Key::Text(percent_decode(components.next()?).decode_utf8().ok()?.into_owned()));
    let key = RowKey { pk: next()?, sk: if has_sk { Some(next()?) } else { None } };
    let mut encoded = Vec::new();
    encode_key(table, &key.pk, key.sk.as_ref(), &mut encoded);
    if encoded == name { Some(key) } else { None }
}

pub(super) fn key_pattern(table: &str) -> String {
    let escape = |c: char| matches!(c, '*' | '?' | '[' | ']' | '\\').then_some('\\').into_iter().chain([c]);
    table.chars().flat_map(escape).chain(":*".chars()).collect()
}

/// Parses a value. Returns `None` if it is empty, as that of a missing key is.
pub(super) fn decode_value(value: &[u8]) -> Option<Found> {
    let mut found = Found { is_deleted: true, ..Found::default() };
    let result = ndjson::for_each_field(value, |name, value| match (name.as_plain_str(), value) {
        (Some("v"), value) => found.version = value.text().and_then(|digits| digits.parse().ok()),
        (Some("pos"), value) => found.position = value.text().map(std::borrow::Cow::into_owned),
        (Some("row"), ndjson::Value::Object(row)) => {
            found.row = Some(row.to_owned());
            found.is_deleted = false;
        }
        _ => {}
    });

    let is_ours = result.is_ok() && value.starts_with(VALUE_PREFIX) && value.get(VERSION_END) == Some(&b'"');
    if value.is_empty() {
        return None;
    }
    Some(if is_ours { found } else { Found::default() })
}

/// Replaces the contents of `value` with `{"v":"00000000000000000007","pos":…,"row":…}`. A tombstone has no `row`,
/// and only an item from change records has `pos`.
pub(super) fn encode_value(item: &Item, value: &mut Vec<u8>) {
    let mut digits = [b'0'; 20];
    let mut rest = item.version;
    for digit in digits.iter_mut().rev() {
        if rest == 0 {
            break;
        }
        *digit = b'0' + (rest % 10) as u8;
        rest /= 10;
    }

    value.clear();
    value.extend_from_slice(VALUE_PREFIX);
    value.extend_from_slice(&digits);
    value.push(b'"');
    if let Some(position) = &item.position {
        value.extend_from_slice(b",\"pos\":");
        ndjson::quote(position, value);
    }

    if let Some(row) = &item.row {
        value.extend_from_slice(b",\"row\":");
        value.extend_from_slice(row);
    }
    value.push(b'}');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_json_with_the_version_at_the_offset_that_the_script_reads() {
        let item = |row: Option<&str>| Item {
            line_number: 1,
            pk: Key::Number("1".into()),
            sk: None,
            version: u64::MAX,
            row: row.map(|row| row.as_bytes().into()),
            message: None,
            position: None,
        };

        let encoded_value = |row| {
            let mut out = Vec::new();
            encode_value(&item(row), &mut out);
            String::from_utf8(out).unwrap()
        };
        let row_value = encoded_value(Some(r#"{"a":1}"#));
        assert_eq!(row_value, r#"{"v":"18446744073709551615","row":{"a":1}}"#);
        assert_eq!((&row_value[..6], &row_value[6..26]), (r#"{"v":""#, "18446744073709551615"));
        assert_eq!(encoded_value(None).len(), 28);
    }

    #[test]
    fn a_scan_finds_only_the_keys_of_its_table() {
        let text = |text: &str| Key::Text(text.to_owned());
        assert_eq!(
            decode_key("t", b"t:a%3Ab:%25", true),
            Some(RowKey { pk: text("a:b"), sk: Some(text("%")) })
        );
        for name in ["t:a:b", "t2:a", "t:%bareplane-state", "t:100%"] {
            assert_eq!(decode_key("t", name.as_bytes(), false), None, "{name}");
        }
        assert_eq!(key_pattern("a*[b]"), r"a\*\[b\]:*");
    }
}
