//! Quotes values for Python, the POSIX shell, YAML and URLs.
//!
//! Values from user documents enter generated programs only through these functions, so that a quote,
//! newline, slash or `$(…)` in a name stays data. [`python_literal`], [`python_string`], [`yaml_string`] and
//! [`percent_encode`] return ASCII; [`shell_word`] keeps newlines and non-ASCII characters inside its quotes.
//!
//! ```
//! assert_eq!(values::quoting::python_string("a'\"\n{{x}}"), r#""a'\"\x0a{{x}}""#);
//! assert_eq!(values::quoting::shell_word("it's $(here)"), r"'it'\''s $(here)'");
//! assert_eq!(values::quoting::percent_encode("../a b", ""), "..%2Fa%20b");
//! ```

use std::fmt::Write;

use serde_json::Value;

/// The line width above which a Python literal is wrapped, where possible.
const MAX_LINE_WIDTH: usize = 110;

/// Formats a JSON value as a Python literal. A value that does not fit on one line is wrapped, with `indent`
/// spaces of base indentation. Lists of scalars always stay on one line.
pub fn python_literal(value: &Value, indent: usize) -> String {
    let single_line = single_line_literal(value);
    let is_scalar = |value: &Value| !value.is_array() && !value.is_object();
    if indent + single_line.len() <= MAX_LINE_WIDTH {
        return single_line;
    }

    let (open, close, items): (_, _, Vec<String>) = match value {
        Value::Array(items) if items.iter().all(is_scalar) => return single_line,
        Value::Array(items) => {
            ('[', ']', items.iter().map(|item| python_literal(item, indent + 4)).collect())
        }
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| {
                format!("{}: {}", python_string(name), python_literal(value, indent + 4))
            };
            ('{', '}', fields.iter().map(field).collect())
        }
        _ => return single_line,
    };
    let lines: String = items.iter().map(|item| format!("{:indent$}    {item},\n", "")).collect();
    format!("{open}\n{lines}{:indent$}{close}", "")
}

/// Formats a JSON value as a Python literal on one line.
fn single_line_literal(value: &Value) -> String {
    match value {
        Value::Null => "None".to_owned(),
        Value::Bool(true) => "True".to_owned(),
        Value::Bool(false) => "False".to_owned(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => python_string(text),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(single_line_literal).collect::<Vec<_>>().join(", "))
        }
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| {
                format!("{}: {}", python_string(name), single_line_literal(value))
            };
            format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
    }
}

/// Quotes a text as a Python string literal, on one line of ASCII.
pub fn python_string(text: &str) -> String {
    let mut literal = String::from('"');
    for c in text.chars() {
        match u32::from(c) {
            _ if c == '"' || c == '\\' => literal.extend(['\\', c]),
            0x20..0x7f => literal.push(c),
            code @ ..0x100 => literal += &format!("\\x{code:02x}"),
            code @ ..0x1_0000 => literal += &format!("\\u{code:04x}"),
            code => literal += &format!("\\U{code:08x}"),
        }
    }

    literal.push('"');
    literal
}

/// Quotes a text as one word for a POSIX shell. Newlines are kept verbatim inside the quotes.
pub fn shell_word(text: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c);
    if !text.is_empty() && text.chars().all(is_safe) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Quotes a text as a YAML scalar, on one line of ASCII. It is also JSON, unless it has a character above
/// U+FFFF: YAML parsers reject the surrogate pairs that JSON would use.
pub fn yaml_string(text: &str) -> String {
    let mut scalar = String::new();
    for c in Value::from(text).to_string().chars() {
        match c {
            ' '..='~' => scalar.push(c),
            '\0'..='\u{ffff}' => scalar += &format!("\\u{:04x}", u32::from(c)),
            _ => scalar += &format!("\\U{:08x}", u32::from(c)),
        }
    }
    scalar
}

/// Quotes all but plain words. kubectl reads YAML 1.1, in which `no` and `on` are booleans.
pub fn yaml_scalar(text: &str) -> String {
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "./-".contains(c));
    let is_keyword =
        "y n yes no on off true false null".split(' ').any(|word| word.eq_ignore_ascii_case(text));
    if is_word && !is_keyword { text.to_owned() } else { yaml_string(text) }
}

/// Percent-encodes a text as one URL component (RFC 3986, section 2). The reserved characters in `allowed`
/// are not encoded.
pub fn percent_encode(text: &str, allowed: &str) -> String {
    text.bytes().fold(String::with_capacity(text.len()), |mut encoded, byte| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) || allowed.as_bytes().contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            let _ = write!(encoded, "%{byte:02X}");
        }
        encoded
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    #[test]
    fn wraps_long_python_values() {
        let long_text = "x".repeat(60);
        let value =
            json!({"a": [[long_text], [long_text]], "b": null, "c": true, "d": [long_text, long_text]});
        let wrapped_lists =
            format!("    \"a\": [\n        [\"{long_text}\"],\n        [\"{long_text}\"],\n    ],\n");
        let expected = format!(
            "{{\n{wrapped_lists}    \"b\": None,\n    \"c\": True,\n    \"d\": [\"{long_text}\", \"{long_text}\"],\n}}"
        );
        assert_eq!(python_literal(&value, 0), expected);
        assert_eq!(python_literal(&json!({"a": [1, -2.5]}), 0), r#"{"a": [1, -2.5]}"#);
    }

    #[test]
    fn escapes_non_ascii_characters() {
        assert_eq!(python_string("é€😀\u{7f}"), r#""\xe9\u20ac\U0001f600\x7f""#);
        assert_eq!(yaml_string("é😀\n"), r#""\u00e9\U0001f600\n""#);
    }

    #[test]
    fn quotes_shell_words_only_when_needed() {
        assert_eq!(shell_word("s3://b/p-1"), "s3://b/p-1");
        for (text, word) in [("", "''"), ("a b", "'a b'"), ("`x`", "'`x`'"), ("~", "'~'"), ("a\nb", "'a\nb'")]
        {
            assert_eq!(shell_word(text), word);
        }
    }

    #[test]
    fn percent_encodes_reserved_characters() {
        assert_eq!(percent_encode("a-b.c_d~1", ""), "a-b.c_d~1");
        assert_eq!(percent_encode("../x?y#z é", ""), "..%2Fx%3Fy%23z%20%C3%A9");
        assert_eq!(percent_encode("dt=1/a%2Fb", "/"), "dt%3D1/a%252Fb");
    }

    proptest! {
        #[test]
        fn strings_are_one_line_of_ascii_and_yaml_strings_parse_as_json(text in any::<String>()) {
            for quoted in [python_string(&text), yaml_string(&text)] {
                prop_assert!(quoted.bytes().all(|byte| (b' '..=b'~').contains(&byte)), "{quoted}");
            }
            let text: String = text.chars().filter(|c| c.len_utf16() == 1).collect();
            prop_assert_eq!(serde_json::from_str::<String>(&yaml_string(&text)).unwrap(), text);
        }
    }
}
