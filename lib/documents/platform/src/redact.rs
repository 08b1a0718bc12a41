//! Takes the add-ons' values out of a document, since any of them may be a password.

use serde_json::Value;

use crate::{Addon, Platform};

/// The start of a value that was taken out. A digest follows, by which a change of the value shows.
const MARKER: &str = "redacted:";
const DIGEST_CHARS: usize = 12;
/// A plan shows such values too.
const MAX_SHOWN_CHARS: usize = 3;

impl Platform {
    /// Returns the document's text without the values that may be secret. If it has none, that is `text` itself.
    pub fn redact(&self, text: &str) -> Option<String> {
        let written = yaml::parse(text).ok()?.value.to_json();
        let mut document = written.clone();
        let entries = document.get_mut("addons").and_then(Value::as_array_mut);
        for (entry, addon) in entries.into_iter().flatten().zip(&self.addons) {
            entry.get_mut("secret_values").into_iter().for_each(redact);
            let values = entry.get_mut("values").and_then(Value::as_object_mut).into_iter().flatten();
            for (_, value) in values.filter(|(name, _)| addon.value_class(name).is_none()) {
                redact(value);
            }
        }

        if document == written {
            Some(text.to_owned())
        } else {
            serde_json::to_string_pretty(&document).ok().map(|text| text + "\n")
        }
    }
}

impl Addon {
    /// Whether a value is still the marker that [`Platform::redact`] has put in its place.
    pub fn has_redacted_value(&self) -> bool {
        fn has_marker(value: &Value) -> bool {
            match value {
                Value::Object(entries) => entries.values().any(has_marker),
                Value::Array(items) => items.iter().any(has_marker),
                value => value.as_str().is_some_and(is_marker),
            }
        }
        self.values.values().chain(self.secret_values.values()).any(has_marker)
    }
}

fn is_marker(text: &str) -> bool {
    text.strip_prefix(MARKER).is_some_and(|digest| digest.len() == DIGEST_CHARS)
}

fn redact(value: &mut Value) {
    match value {
        Value::Object(entries) => entries.values_mut().for_each(redact),
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Null | Value::Bool(_) => {}
        Value::String(_) | Value::Number(_) => {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if text.chars().count() > MAX_SHOWN_CHARS
                && !is_marker(&text)
                && Addon::secret_reference(&text).is_none()
            {
                *value =
                    format!("{MARKER}{:.DIGEST_CHARS$}", files::sha256_hex(value.to_string().as_bytes()))
                        .into();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::EXAMPLE;

    fn redact(text: &str) -> String {
        crate::parse(text).unwrap().redact(text).unwrap()
    }

    #[test]
    fn only_values_that_may_be_secret_are_taken_out() {
        let known = format!("{EXAMPLE}addons: [{{name: kafka, values: {{storage: 500Gi}}}}] # ours\n");
        assert_eq!(redact(&known), known);
        let shop = "{name: shop, namespace: a, chart: ./c, values: {n: 2, db: [{word: sesame, pin: 73915528}]}, secret_values: {a: 'env:WORD', b: sesame}}";
        let redacted = redact(&format!("{EXAMPLE}addons: [{shop}]\n"));
        assert!(
            !redacted.contains("sesame") && !redacted.contains("73915528") && redacted.contains("env:WORD")
        );
        assert_eq!(redact(&redacted), redacted);
        let addon = &crate::parse(&redacted).unwrap().addons[0];
        assert!(addon.has_redacted_value() && addon.values["n"] == 2);
    }
}
