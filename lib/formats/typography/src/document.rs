//! Restores ASCII syntax characters in YAML and JSON documents.

use crate::{is_typographic_dash, is_typographic_space, straight_quote};

/// Replaces typographic dashes, quotes and spaces that are in syntax positions. Returns `None` if nothing
/// changes.
///
/// Call this only after parsing has failed: a document that parses needs no repair.
pub fn normalize_document(text: &str) -> Option<String> {
    let mut normalized_text = String::with_capacity(text.len());
    let mut open_quote = None;
    for line in text.split_inclusive('\n') {
        normalize_line(line, &mut open_quote, &mut normalized_text);
    }
    (normalized_text != text).then_some(normalized_text)
}

/// The characters that separate values.
const DELIMITERS: &str = ":,[]{}#";

fn normalize_line(line: &str, open_quote: &mut Option<char>, out: &mut String) {
    let chars: Vec<char> = line.chars().collect();
    let is_space = |c: char| c.is_whitespace() || is_typographic_space(c);
    // Whether only whitespace lies between this index and the next delimiter or the end of the line.
    let is_value_end =
        |index: usize| chars[index..].iter().find(|c| !is_space(**c)).is_none_or(|c| DELIMITERS.contains(*c));
    let mut at_value_start = true;
    let mut i = 0;
    while i < chars.len() {
        let c = chars[i];
        i += 1;
        if let Some(closing_quote) = *open_quote {
            out.push(c);
            if c == '\\' && closing_quote == '"' && i < chars.len() {
                out.push(chars[i]);
                i += 1;
            } else if c == closing_quote {
                *open_quote = None;
            }
            continue;
        }
        if at_value_start && let Some(straight) = straight_quote(c) {
            let find_closing = |from: usize| {
                (from..chars.len())
                    .find(|n| straight_quote(chars[*n]) == Some(straight) && is_value_end(n + 1))
            };
            if let Some(closing_index) =
                find_closing(i).filter(|closing_index| !chars[i..*closing_index].contains(&straight))
            {
                out.push(straight);
                out.extend(&chars[i..closing_index]);
                out.push(straight);
                i = closing_index + 1;
                at_value_start = false;
                continue;
            }
        }
        let is_item =
            at_value_start && is_typographic_dash(c) && chars.get(i).is_none_or(|next| is_space(*next));
        out.push(match c {
            _ if is_item => '-',
            _ if is_typographic_space(c) && (at_value_start || is_value_end(i)) => ' ',
            c => c,
        });
        if at_value_start && matches!(c, '"' | '\'') {
            *open_quote = Some(c);
        }
        at_value_start = is_item || DELIMITERS.contains(c) || (at_value_start && (is_space(c) || c == '-'));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn restores_syntax_characters() {
        for (input, expected) in [
            ("\u{a0}\u{a0}name: x", "  name: x"),
            ("name:\u{a0}x\u{a0}", "name: x "),
            ("– a\n— b\n", "- a\n- b\n"),
            ("name: “x”", "name: \"x\""),
            ("name: „x“ # why", "name: \"x\" # why"),
            ("{“a”: “b c”, “d”:\u{a0}[‘e’]}", "{\"a\": \"b c\", \"d\": ['e']}"),
            ("- “10.0.0.1”", "- \"10.0.0.1\""),
        ] {
            assert_eq!(normalize_document(input).as_deref(), Some(expected), "{input}");
        }
    }

    #[test]
    fn preserves_characters_inside_values() {
        for text in [
            "name: Ada’s – 10\u{a0}km “fast”",
            "name: \"a:\u{a0}“b”\"",
            "name: 'Prix\u{202f}:\u{a0}10'",
            "text: \"one\n  – two\u{a0}\n\"",
            "range: 1–9",
        ] {
            assert_eq!(normalize_document(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn preserves_character_and_line_counts(text in "[a:,\\-\"'{}\\[\\]# \n\u{a0}–“”’\\\\]{0,40}") {
            if let Some(normalized) = normalize_document(&text) {
                prop_assert_eq!(normalized.chars().count(), text.chars().count());
                prop_assert_eq!(normalized.lines().count(), text.lines().count());
            }
        }
    }
}
