//! Resolves scalars to JSON values and keys.

use serde_json::Value;

/// Resolves an unquoted scalar. Dates and times stay strings.
pub(crate) fn resolve_plain(text: &str) -> Result<Value, String> {
    Ok(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            Value::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            Value::Bool(false)
        }
        _ if is_non_finite(text) => return Err(format!("JSON has no number {text}; quote it if it is text")),
        _ => parse_number(text).unwrap_or_else(|| text.into()),
    })
}

/// Resolves a scalar with a tag of the YAML core schema, given by its name, such as `str`.
pub(crate) fn resolve_tagged(text: &str, tag: &str) -> Result<Value, String> {
    if tag == "str" {
        return Ok(text.into());
    }
    match (tag, resolve_plain(text)?) {
        ("null", value @ Value::Null)
        | ("bool", value @ Value::Bool(_))
        | ("float", value @ Value::Number(_)) => Ok(value),
        ("int", value) if parse_integer(&text.replace('_', "")).is_some() => Ok(value),
        _ => Err(format!("the tag !!{tag} is not supported for this value")),
    }
}

/// Converts a resolved key to a JSON key: that of `on` is `true`.
pub(crate) fn to_key(value: Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text),
        Value::Bool(flag) => Ok(flag.to_string()),
        Value::Number(number) => {
            // Floats are rounded to 32 bits, and large or small ones get an exponent.
            let text = number.to_string();
            let is_exact = |float: f32| float.to_string() == text && (1e-4..1e6).contains(&float.abs());
            if number.is_i64() || text.parse().is_ok_and(is_exact) {
                Ok(text)
            } else {
                Err("quote this number to use it as a key".to_owned())
            }
        }
        _ => Err("a key must be text, a number or a boolean".to_owned()),
    }
}

fn is_non_finite(text: &str) -> bool {
    let unsigned = text.trim_prefix(['+', '-']);
    matches!(text, ".nan" | ".NaN" | ".NAN") || matches!(unsigned, ".inf" | ".Inf" | ".INF")
}

fn parse_number(text: &str) -> Option<Value> {
    if !text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) {
        return None;
    }

    // After a leading dot, an underscore must be between digits.
    let is_digit_at = |index: usize| text.as_bytes().get(index).is_some_and(u8::is_ascii_digit);
    if text.starts_with('.')
        && text.match_indices('_').any(|(index, _)| !is_digit_at(index - 1) || !is_digit_at(index + 1))
    {
        return None;
    }

    let digits = text.replace('_', "");
    parse_integer(&digits).or_else(|| {
        let float = digits.parse::<f64>().ok().filter(|float| float.is_finite())?;
        // Go writes a float without a fraction as an integer.
        Some(float.to_string().parse::<i64>().map_or_else(|_| float.into(), Value::from))
    })
}

/// Parses a 64-bit integer with Go's prefixes: `0x`, `0b`, and `0o` or `0` for octal.
fn parse_integer(text: &str) -> Option<Value> {
    let unsigned = text.trim_prefix(['+', '-']);
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', ..] => (8, unsigned),
        _ => (10, unsigned),
    };

    if digits.starts_with('+') {
        return None;
    }

    let magnitude = u64::from_str_radix(digits, radix).ok()?;
    match text.as_bytes()[0] {
        b'-' => 0_i64.checked_sub_unsigned(magnitude).map(Value::from),
        b'+' => i64::try_from(magnitude).ok().map(Value::from),
        _ => Some(magnitude.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn resolves_the_booleans_and_numbers_of_yaml_1_1() {
        let texts = ["no", "Off", "y", "0644", "0o17", "-0x1F", "0b11", "1_000", "08", "1.0", "1e3", "+.5"];
        let values: Value = texts.iter().map(|text| resolve_plain(text).unwrap()).collect();
        assert_eq!(values, json!([false, false, true, 420, 15, -31, 3, 1000, 8, 1, 1000, 0.5]));
    }

    #[test]
    fn other_scalars_are_text() {
        for text in [
            "nO",
            "12:30",
            "2026-01-31",
            "1.2.3",
            "0x",
            "0x+1",
            "1e999",
            "+inf",
            "-",
            ".",
            "_1",
            "._5",
            "12e4567",
        ] {
            assert_eq!(resolve_plain(text).unwrap(), text);
        }

        assert!(resolve_plain("-.inf").is_err() && resolve_tagged("1.5", "int").is_err());
    }
}
