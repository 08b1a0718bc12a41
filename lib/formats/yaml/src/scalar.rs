//! Resolves plain scalars by the YAML 1.2 core schema (section 10.3.2).

use crate::Value;

pub(crate) const BOOLEANS: [&str; 6] = ["true", "True", "TRUE", "false", "False", "FALSE"];

/// Resolves an unquoted scalar to null, a boolean, a number or a string.
pub(crate) fn resolve_plain(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        _ if BOOLEANS.contains(&text) => Value::Boolean(text.eq_ignore_ascii_case("true")),
        _ if is_number(text) => Value::Number(text.to_owned()),
        _ => Value::Text(text.to_owned()),
    }
}

fn is_number(text: &str) -> bool {
    let is_digits_in = |digits: &str, radix| !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix));
    if let Some(digits) = text.strip_prefix("0x") {
        return is_digits_in(digits, 16);
    }
    if let Some(digits) = text.strip_prefix("0o") {
        return is_digits_in(digits, 8);
    }

    let unsigned_text = text.trim_prefix(['-', '+']);
    if matches!(unsigned_text, ".inf" | ".Inf" | ".INF") || matches!(text, ".nan" | ".NaN" | ".NAN") {
        return true;
    }
    values::number::Literal::parse_saturating(text).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yaml_1_1_booleans_are_strings() {
        for word in ["off", "on", "no", "yes", "y", "n", "Off", "NO"] {
            assert_eq!(resolve_plain(word), Value::Text(word.into()));
        }
    }

    #[test]
    fn resolves_numbers_by_the_core_schema() {
        for number in ["0", "-1", "+1", "007", "0x1F", "0o17", "1.5", ".5", "1.", "1e3", "-1.5E-3", ".inf"] {
            assert_eq!(resolve_plain(number), Value::Number(number.into()), "{number}");
        }
        for text in ["1.36.3", "v1", "1_000", "0x", "0o9", ".", "-", "e3", "1e", "12:30", "10.0.0.0/8"] {
            assert_eq!(resolve_plain(text), Value::Text(text.into()), "{text}");
        }
    }

    #[test]
    fn resolves_the_five_spellings_of_null() {
        for text in ["", "~", "null", "Null", "NULL"] {
            assert_eq!(resolve_plain(text), Value::Null);
        }
        assert_eq!(resolve_plain("none"), Value::Text("none".into()));
    }
}
