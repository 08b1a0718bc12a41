//! Recognizes a row by its key, in a store or in a message.

use std::str::FromStr;

use cleaner::TableCleaner;
use cli::Context;
use message::change::{self, json_text};
use pipeline::clean::Rule;
use serde_json::{Map, Value};
use streaming_records::SourceColumns;

/// The fields in which rejects and the entries of a state have a record.
const WRAPPERS: [&str; 6] = ["row", "row_text", "value", "table", "partial", "last_record"];

/// The value of `--key`.
#[derive(Clone, Debug)]
pub(super) struct KeyColumn {
    pub(super) name: String,
    value: String,
}

impl FromStr for KeyColumn {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, value) = text.split_once('=').ok_or("expected COLUMN=VALUE, such as id=7")?;
        Ok(Self { name: name.to_owned(), value: value.to_owned() })
    }
}

/// The columns of a key, each with its value as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RowKey(Vec<(String, String)>);

impl RowKey {
    pub(super) fn new(columns: &[KeyColumn]) -> Self {
        Self(columns.iter().map(|column| (column.name.clone(), column.value.clone())).collect())
    }

    pub(super) fn has_column(&self, name: &str) -> bool {
        self.0.iter().any(|(own, _)| own == name)
    }

    /// Returns the key that the row has after these rules; `None` if they leave none that identifies it.
    pub(super) fn after(&self, rules: &[Rule]) -> cli::Result<Option<Self>> {
        let mut key = self.clone();
        for rule in rules.iter().cloned().flat_map(Rule::split) {
            let names_column = |path: &pipeline::clean::FieldPath| key.has_column(path.top_level_name());
            // Reduce the rule to its effect on the key, and skip it if it has none.
            let rule = match rule {
                Rule::Keep(paths) if paths.iter().filter(|path| names_column(path)).count() < key.0.len() => {
                    return Ok(None);
                }
                Rule::Rename(mut pairs) => {
                    pairs.retain(|from, _| names_column(from));
                    Rule::Rename(pairs)
                }
                rule if !rule.fields().into_iter().any(names_column) => continue,
                Rule::Drop(_) | Rule::Mask(_) => return Ok(None),
                Rule::Hash(_) | Rule::Cast(_) | Rule::Trim(_) | Rule::Lower(_) | Rule::Upper(_) => rule,
                _ => continue,
            };

            // Apply it to a row that consists of the key alone.
            let row: Map<_, _> =
                key.0.iter().map(|(name, value)| (name.clone(), Value::from(&**value))).collect();
            let mut cleaner = TableCleaner::new(&[rule], &SourceColumns::default(), &cli::read_secret_bytes)?;
            let cleaned = cleaner.clean(format!("{}\n", Value::Object(row)).as_bytes())?.lines;
            if cleaned.is_empty() {
                return Ok(None);
            }

            key.0.clear();
            ndjson::for_each_field(cleaned.trim_ascii(), |name, value| {
                key.0.push((name.decode().into_owned(), text_of(value)));
            })
            .invalid("applying the rules to the key")?;
        }

        Ok(Some(key))
    }

    /// Whether a JSON object has this key.
    pub(super) fn is_of_row(&self, row: &[u8]) -> bool {
        let mut count = 0;
        _ = ndjson::for_each_field(row, |name, value| {
            let name = name.decode();
            if self.0.iter().any(|(own_name, own_value)| *own_name == name && *own_value == text_of(value)) {
                count += 1;
            }
        });
        count == self.0.len()
    }

    /// Whether a message's value has the row: as itself, in a change record, in a reject or in an entry of a state.
    pub(super) fn is_in_message(&self, value: &[u8]) -> bool {
        if let Some(change) = change::read(value) {
            return [change.before, change.after]
                .into_iter()
                .flatten()
                .any(|row| self.is_of_row(row.as_bytes()));
        }

        let is_wrapped = value.starts_with(br#"{"record":"reject""#) || value.starts_with(br#"{"version":"#);
        if is_wrapped && serde_json::from_slice(value).is_ok_and(|record| self.is_wrapped_in(&record)) {
            return true;
        }
        self.is_of_row(value)
    }

    fn is_wrapped_in(&self, record: &Value) -> bool {
        match record {
            Value::String(text) => self.is_in_message(text.as_bytes()),
            Value::Array(items) => items.iter().any(|item| self.is_wrapped_in(item)),
            Value::Object(fields) => {
                let mut inner =
                    WRAPPERS.iter().chain(&["before", "after"]).filter_map(|name| fields.get(*name));
                self.is_of_row(record.to_string().as_bytes())
                    || inner.any(|record| self.is_wrapped_in(record))
            }
            _ => false,
        }
    }
}

fn text_of(value: ndjson::Value) -> String {
    value.text().unwrap_or_else(|| json_text(value).into()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(columns: &[&str]) -> RowKey {
        RowKey::new(&columns.iter().map(|text| text.parse().unwrap()).collect::<Vec<_>>())
    }

    #[test]
    fn finds_the_row_in_records_and_rejects_but_not_inside_another_row() {
        let key = key(&["id=7", "shop=a"]);
        let change = r#"{"record":"row_change","op":"d","before":{"shop":"a","id":7},"after":null,"src":{}}"#;
        let reject = serde_json::json!({"record": "reject", "row_text": change}).to_string();
        for found in [r#"{"id":7,"shop":"a","n":1}"#, change, &reject] {
            assert!(key.is_in_message(found.as_bytes()), "{found}");
        }
        for other in [r#"{"id":70,"shop":"a"}"#, r#"{"id":7}"#, r#"{"id":1,"value":{"id":7,"shop":"a"}}"#] {
            assert!(!key.is_in_message(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn follows_the_rules_that_change_the_key() {
        let after = |rules| key(&["mail=A@x"]).after(&pipeline::clean::parse(rules).unwrap()).unwrap();
        assert_eq!(
            after("[{require: [n]}, {lower: [mail, n]}, {rename: {mail: m, n: o}}]"),
            Some(key(&["m=a@x"]))
        );
        assert_eq!(after("keep: [n]"), None);
        assert_eq!(after("mask: {mail: 1}"), None);
    }
}
