//! Stores the numbers of a source database as text where the store has no number that is precise or large enough.

use records::RowError;

use crate::item::{Item, Key, RowKey};
use crate::store::Store;

/// Quotes numbers.
#[derive(Debug, Default)]
pub(crate) struct NumberQuoter {
    /// Set once a row was changed: the error under which its original must be kept.
    pub(crate) substitution: Option<RowError>,
}

impl NumberQuoter {
    /// Validates an item. If the store refuses only numbers of its row, they are turned into text.
    pub(crate) fn validate(&mut self, store: &dyn Store, item: &mut Item) -> Result<(), RowError> {
        let Err(error) = store.validate(item) else { return Ok(()) };
        let row = if error.rule == Some("number") { item.row.as_deref() } else { None };
        let Some(row) = row.and_then(|row| str::from_utf8(row).ok()) else { return Err(error) };
        let fits = |number: &str| {
            let key = RowKey { pk: Key::State, sk: item.sk.as_ref().map(|_| Key::State) };
            let probe = Item::from_change(key, 0, String::new(), Some(&format!("{{\"n\":{number}}}")), None);
            store.validate(&probe).err().is_none_or(|error| error.rule != Some("number"))
        };

        item.row = Some(quote_numbers(row, fits).into_bytes().into());
        store.validate(item)?;

        let message = format!("the number needs a substitute, which is its text: {}", error.message);
        self.substitution = Some(RowError { rule: Some("substitute"), message, ..error });
        Ok(())
    }
}

/// Quotes the numbers in a JSON text that do not fit.
fn quote_numbers(mut json: &str, fits: impl Fn(&str) -> bool) -> String {
    let mut out = String::with_capacity(json.len() + 2);
    while let Some(start) = json.find(|c: char| matches!(c, '"' | '-' | '0'..='9')) {
        out.push_str(&json[..start]);
        json = &json[start..];

        // The opening quote does not end the string.
        let is_string = json.starts_with('"');
        let mut is_escaped = true;
        let end = if is_string {
            let is_end = |c| {
                let was_escaped = is_escaped;
                is_escaped = !was_escaped && c == '\\';
                !was_escaped && c == '"'
            };
            json.find(is_end).map(|index| index + 1)
        } else {
            json.find(|c| !matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'))
        };
        let (token, rest) = json.split_at(end.unwrap_or(json.len()));
        let quote = if is_string || fits(token) { "" } else { "\"" };
        out.extend([quote, token, quote]);
        json = rest;
    }

    out + json
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_only_the_numbers_that_do_not_fit() {
        let quoted =
            quote_numbers(r#"{"a 1234":"\\","b":"\" 1234","c":[12,-1e+30,true]}"#, |number| number.len() < 4);
        assert_eq!(quoted, r#"{"a 1234":"\\","b":"\" 1234","c":[12,"-1e+30",true]}"#);
    }
}
