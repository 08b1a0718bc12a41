//! Converts the arrays, tuples and maps of `ClickHouse` to JSON.

use super::{base_type, quote, rename_special_float, unescape_text};
use crate::json;

/// Deeper types are converted without their names and zones.
const MAX_DEPTH: usize = 32;

/// A type, as far as its JSON depends on it.
#[derive(Debug)]
pub(super) struct Shape {
    kind: Kind,
    /// The type with its times in UTC.
    sql_type: String,
    /// The element of an array, the key and the value of a map, or the fields of a tuple.
    parts: Vec<Self>,
    /// The names of those fields; empty if they have none.
    names: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Plain,
    Time,
    Container,
}

/// A container whose end has not been read yet.
struct Open<'a> {
    shape: Option<&'a Shape>,
    /// The number of its values before the current one. The keys of a map count too.
    index: usize,
}

/// Splits at the commas that are neither in parentheses nor in quotes.
pub(super) fn split_arguments(text: &str) -> Vec<&str> {
    let mut arguments = Vec::new();
    let mut start = 0;
    let mut depth = 0_usize;
    let mut position = 0;

    while let Some(byte) = text.as_bytes().get(position) {
        match byte {
            b'\'' | b'`' => position += quoted_length(&text.as_bytes()[position..]) + 1,
            b'(' => depth += 1,
            b')' => depth = depth.saturating_sub(1),
            b',' if depth == 0 => {
                arguments.push(text[start..position].trim());
                start = position + 1;
            }
            _ => {}
        }
        position += 1;
    }

    arguments.push(text[start..].trim());
    arguments
}

/// Returns the number of bytes between the quote at the start of `text` and the one that closes it.
fn quoted_length(text: &[u8]) -> usize {
    let mut end = 1;
    while end < text.len() && text[end] != text[0] {
        end += if text[end] == b'\\' { 2 } else { 1 };
    }
    end.min(text.len()) - 1
}

/// Splits a field of a tuple into its name, if it has one, and its type.
fn split_field(field: &str) -> (Option<String>, &str) {
    if field.starts_with('`') {
        let length = quoted_length(field.as_bytes());
        let name = unescape_text(&field.as_bytes()[1..=length]);
        let sql_type = field.get(length + 2..).unwrap_or_default();
        return (Some(String::from_utf8_lossy(&name).into_owned()), sql_type.trim());
    }
    match field.split_once(' ') {
        Some((name, sql_type)) if !name.contains('(') => (Some(name.to_owned()), sql_type.trim()),
        _ => (None, field),
    }
}

impl Shape {
    pub(super) fn parse(sql_type: &str) -> Self {
        Self::parse_at(sql_type, 0)
    }

    fn parse_at(sql_type: &str, depth: usize) -> Self {
        let base = base_type(sql_type);
        let (family, arguments) = base.split_once('(').unwrap_or((base, ")"));
        let arguments = split_arguments(arguments.trim_suffix(')'));

        let mut shape = match family {
            "DateTime" => Self::leaf(Kind::Time, "DateTime('UTC')".to_owned()),
            "DateTime64" => Self::leaf(Kind::Time, format!("DateTime64({}, 'UTC')", arguments[0])),
            "Array" | "Map" | "Tuple" if depth < MAX_DEPTH => Self::container(family, &arguments, depth),
            "Nested" if depth < MAX_DEPTH => {
                let tuple = Self::container("Tuple", &arguments, depth);
                let mut array = Self::leaf(Kind::Container, format!("Array({})", tuple.sql_type));
                array.parts.push(tuple);
                array
            }
            _ => Self::leaf(Kind::Plain, base.to_owned()),
        };
        if shape.kind != Kind::Container && sql_type.contains("Nullable(") && base != sql_type {
            shape.sql_type = format!("Nullable({})", shape.sql_type);
        }

        shape
    }

    fn leaf(kind: Kind, sql_type: String) -> Self {
        Self { kind, sql_type, parts: Vec::new(), names: Vec::new() }
    }

    fn container(family: &str, arguments: &[&str], depth: usize) -> Self {
        let mut shape = Self::leaf(Kind::Container, String::new());
        let mut fields = Vec::new();
        for argument in arguments {
            let (name, sql_type) = split_field(argument);
            let part = Self::parse_at(sql_type, depth + 1);
            match &name {
                Some(name) => fields.push(format!("{} {}", quote(name, '`'), part.sql_type)),
                None => fields.push(part.sql_type.clone()),
            }
            shape.names.extend(name);
            shape.parts.push(part);
        }

        shape.sql_type = format!("{family}({})", fields.join(", "));
        shape
    }

    fn has_times(&self) -> bool {
        self.kind == Kind::Time || self.parts.iter().any(Self::has_times)
    }

    /// Returns the SQL for the text of a column. Times are printed in their zone, without naming it.
    pub(super) fn select(&self, column: &str) -> String {
        if self.has_times() {
            format!("toString(CAST({column}, {}))", quote(&self.sql_type, '\''))
        } else {
            format!("toString({column})")
        }
    }

    /// Converts that text. A tuple becomes an object if its fields have names, and otherwise an array.
    pub(super) fn to_json(&self, mut text: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(text.len());
        let mut open: Vec<Open> = Vec::new();

        while let Some(first) = text.first() {
            let current = open.last().map_or(Some(self), Open::current);
            let length = match first {
                b'\'' => write_quoted(text, current, &mut out),
                b'[' | b'{' | b'(' => {
                    let container = Open { shape: current, index: 0 };
                    out.push(if *first == b'{' || container.has_names() { b'{' } else { b'[' });
                    container.write_name(&mut out);
                    open.push(container);
                    1
                }
                b']' | b'}' | b')' => {
                    let has_names = open.pop().is_some_and(|container| container.has_names());
                    out.push(if *first == b'}' || has_names { b'}' } else { b']' });
                    1
                }
                b',' | b':' => {
                    out.push(*first);
                    if let Some(container) = open.last_mut() {
                        container.index += 1;
                        container.write_name(&mut out);
                    }
                    1
                }
                _ => write_word(text, &mut out),
            };
            text = text.get(length..).unwrap_or_default();
        }

        out
    }
}

impl<'a> Open<'a> {
    /// Returns the shape of the current value. The parts repeat: an array has one for all its elements, and a map
    /// alternates between key and value.
    fn current(&self) -> Option<&'a Shape> {
        let parts = &self.shape?.parts;
        parts.get(self.index.checked_rem(parts.len())?)
    }

    fn has_names(&self) -> bool {
        self.shape.is_some_and(|shape| !shape.names.is_empty())
    }

    fn write_name(&self, out: &mut Vec<u8>) {
        if let Some(name) = self.shape.and_then(|shape| shape.names.get(self.index)) {
            json::write_string(name.as_bytes(), out);
            out.push(b':');
        }
    }
}

/// Writes the string at the start of `text`, and returns its length there.
fn write_quoted(text: &[u8], shape: Option<&Shape>, out: &mut Vec<u8>) -> usize {
    let length = quoted_length(text);
    let mut value = unescape_text(&text[1..=length]);
    if shape.is_some_and(|shape| shape.kind == Kind::Time)
        && let Some(space) = value.iter_mut().find(|byte| **byte == b' ')
    {
        *space = b'T';
        value.push(b'Z');
    }
    json::write_text_or_bytes(&value, out);
    length + 2
}

/// Writes the number or the word at the start of `text`, and returns its length there.
fn write_word(text: &[u8], out: &mut Vec<u8>) -> usize {
    let length = text.iter().position(|byte| b"])},:".contains(byte)).unwrap_or(text.len());
    let word = rename_special_float(&text[..length]);
    let is_key = text.get(length) == Some(&b':');

    if word == b"NULL" {
        out.extend_from_slice(b"null");
    } else if is_key || matches!(&word[..], b"NaN" | b"Infinity" | b"-Infinity") {
        json::write_string(&word, out);
    } else {
        out.extend_from_slice(&word);
    }
    length
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn nested_values_become_json() {
        for (sql_type, text, expected) in [
            (
                "Array(Tuple(Nullable(Int8), String))",
                r"[(1,'a\'\\'),(NULL,'\0]')]",
                r#"[[1,"a'\\"],[null,"\u0000]"]]"#,
            ),
            ("Map(Int8, Array(Float64))", "{1:[nan,-1.5],2:[]}", r#"{"1":["NaN",-1.5],"2":[]}"#),
            (
                "Nested(`a, b` Enum8('(' = 1), at Nullable(DateTime('Asia/Tokyo')))",
                "[('(','2026-01-01 00:00:00'),('(',NULL)]",
                r#"[{"a, b":"(","at":"2026-01-01T00:00:00Z"},{"a, b":"(","at":null}]"#,
            ),
        ] {
            assert_eq!(String::from_utf8(Shape::parse(sql_type).to_json(text.as_bytes())).unwrap(), expected);
        }
    }

    proptest! {
        #[test]
        fn no_input_panics(sql_type in r"(Tuple\(|Array\(|[`'\\,() aé]){0,12}", text in r"[\[\](){}'\\,:1é]{0,12}") {
            Shape::parse(&sql_type).to_json(text.as_bytes());
        }
    }
}
