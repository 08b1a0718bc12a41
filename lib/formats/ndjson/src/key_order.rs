//! The fast path for rows that have known keys in a known order.

use crate::literal::Literal;
use crate::scan::Scanner;
use crate::value::{Value, quote};

/// The top-level keys that rows have, in their usual order.
#[derive(Clone, Debug)]
pub struct KeyOrder {
    /// Each key with its quotes and its colon.
    keys: Vec<Literal>,
}

impl KeyOrder {
    /// Creates the order of `names`, which must all be different.
    pub fn new<'n>(names: impl IntoIterator<Item = &'n str>) -> Self {
        let key = |name| {
            let mut bytes = Vec::new();
            quote(name, &mut bytes);
            bytes.push(b':');
            Literal::new(&bytes)
        };
        Self { keys: names.into_iter().map(key).collect() }
    }

    /// Calls `visit` with the index and the value of each key, which may be [`Value::Missing`].
    ///
    /// Returns false if `visit` does, or if the line is invalid, has other keys, another order or unusual
    /// whitespace. The caller must then discard the values and use [`for_each_field`](crate::for_each_field).
    #[inline]
    pub fn visit_values<'a>(&self, line: &'a [u8], visit: impl FnMut(usize, Value<'a>) -> bool) -> bool {
        simdutf8::basic::from_utf8(line)
            .is_ok_and(|text| Scanner::from_text(text).match_keys(&self.keys, visit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 3] = ["a", "é\"", "a_name_of_more_than_thirty_two_bytes"];

    fn fast_values(line: &[u8]) -> Option<Vec<Value<'_>>> {
        let mut values = Vec::new();
        let is_match = KeyOrder::new(NAMES).visit_values(line, |index, value| {
            values.push(value);
            values.len() == index + 1
        });
        if is_match { Some(values) } else { None }
    }

    fn general_values(line: &[u8]) -> Option<Vec<Value<'_>>> {
        let mut values = vec![Value::Missing; NAMES.len()];
        let mut has_other_key = false;
        let result = crate::for_each_field(line, |key, value| {
            match NAMES.iter().position(|name| *name == key.decode()) {
                Some(index) => values[index] = value,
                None => has_other_key = true,
            }
        });
        if result.is_ok() && !has_other_key { Some(values) } else { None }
    }

    #[test]
    fn a_match_has_the_values_of_the_general_scanner_after_any_edit_of_one_byte() {
        for line in [
            r#"{"a":-10.5,"é\"":"x\n","a_name_of_more_than_thirty_two_bytes":{"b":[1,null]}}"#,
            r#"{"a": true, "a_name_of_more_than_thirty_two_bytes": "a text of some length"}"#,
            "{\"é\\\"\":1e3}\r",
        ] {
            assert!(fast_values(line.as_bytes()).is_some(), "{line}");
            for index in 0..line.len() {
                let (head, tail) = line.as_bytes().split_at(index);
                let edits =
                    (0..=255).flat_map(|byte| [tail, &tail[1..]].map(|tail| [head, &[byte], tail].concat()));
                for edited in edits.chain([head.to_vec(), [head, &tail[1..]].concat()]) {
                    let values = fast_values(&edited);
                    assert!(
                        values.is_none() || values == general_values(&edited),
                        "{}",
                        edited.escape_ascii()
                    );
                }
            }
        }
    }

    #[test]
    fn other_repeated_or_reordered_keys_do_not_match() {
        for line in [r#"{"a":1,"b":2}"#, r#"{"a":1,"a":2}"#, r#"{"é\"":1,"a":2}"#, r#"{"a":1,}"#] {
            assert_eq!(fast_values(line.as_bytes()), None, "{line}");
        }
    }
}
