//! Support for UTF-16 surrogate pair escapes such as `"\ud83d\ude80"`. JSON uses them for characters above
//! U+FFFF, but the YAML scanner rejects them.

/// Two private-use characters appended to a rewritten escape, so that the following text keeps its column.
const PADDING: &str = "\u{f8fe}\u{f8ff}";

/// Rewrites each surrogate pair as one YAML escape, such as `"\U0001f680"`. Returns `None` if there are no
/// pairs.
pub(crate) fn join_pairs(text: &str) -> Option<String> {
    let mut out = String::new();
    let mut remaining_text = text;
    while let Some(start) = remaining_text.find('\\') {
        let (before_escape, escape) = remaining_text.split_at(start);
        out.push_str(before_escape);
        let code_unit = |start: usize| {
            let digits = escape.get(start..start + 6)?.strip_prefix("\\u")?;
            u16::from_str_radix(digits, 16).ok()
        };
        let pair = code_unit(0)
            .zip(code_unit(6))
            .and_then(|(high, low)| char::decode_utf16([high, low]).next()?.ok());
        if let Some(character) = pair.filter(|character| character.len_utf16() == 2) {
            out.push_str(&format!("\\U{:08x}{PADDING}", u32::from(character)));
            remaining_text = &escape[12..];
        } else {
            // Skip the escaped character, so that `\\` does not start another escape.
            let length = 1 + escape[1..].chars().next().map_or(0, char::len_utf8);
            out.push_str(&escape[..length]);
            remaining_text = &escape[length..];
        }
    }
    out.push_str(remaining_text);
    out.contains(PADDING).then_some(out)
}

/// Undoes the effects of [`join_pairs`] on a parsed scalar: removes the padding, and outside double quotes,
/// where escapes are literal, restores the original pair.
pub(crate) fn restore_scalar(text: &str, is_double_quoted: bool) -> String {
    if is_double_quoted {
        return text.replace(PADDING, "");
    }
    let mut parts = text.split(PADDING).peekable();
    let mut out = String::new();
    while let Some(part) = parts.next() {
        let code =
            part.len().checked_sub(8).and_then(|start| part.get(start..)).filter(|_| parts.peek().is_some());
        let character = code.and_then(|code| char::from_u32(u32::from_str_radix(code, 16).ok()?));
        match character {
            Some(character) => {
                out.push_str(&part[..part.len() - 10]);
                character
                    .encode_utf16(&mut [0; 2])
                    .iter()
                    .for_each(|unit| out.push_str(&format!("\\u{unit:04x}")));
            }
            None => out.push_str(part),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use crate::{parse, parse_all};

    #[test]
    fn decodes_surrogate_pairs_and_preserves_columns() {
        let problems = parse(r#"{"a": "\ud83d\uDE80 \u00e9 \\ud83d\\ude80", "b": x, "b": y}"#).unwrap_err();
        assert_eq!((problems.len(), problems[0].column), (1, 53));
        let tree = parse(r#"{"a": "\ud83d\uDE80 \\ud83d\\ude80"}"#).unwrap();
        let debug_text = format!("{tree:?}");
        assert!(debug_text.contains(r#"Text("🚀 \\ud83d\\ude80")"#), "{debug_text}");
        assert_eq!(parse_all("a: \"\\ud83d\\ude80\"\n---\nb: 1\n").unwrap().len(), 2);
    }

    #[test]
    fn surrogate_escapes_are_literal_outside_double_quotes() {
        let debug_text = format!("{:?}", parse("a: '\\ud83d\\ude80'\nb: \"\\ud83d\\ude80\"\n").unwrap());
        assert!(
            debug_text.contains(r#"Text("\\ud83d\\ude80")"#) && debug_text.contains("Text(\"🚀\")"),
            "{debug_text}"
        );
    }

    #[test]
    fn rejects_unpaired_surrogates() {
        assert!(parse(r#"a: "\ud83d""#).is_err() && parse(r#"a: "\ude80\ud83d""#).is_err());
    }
}
