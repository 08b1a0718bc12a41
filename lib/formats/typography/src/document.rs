//! Documents: YAML and JSON.

use crate::{is_blank, is_dash, quote};

/// A document with syntax where it has what looks like it; `None` if there is no such thing.
///
/// It is for a document that was refused as it is: what could be read needs no mending.
pub fn document(text: &str) -> Option<String> {
    let mut mended = String::with_capacity(text.len());
    let mut quoted = None;
    for line in text.split_inclusive('\n') {
        mend(line, &mut quoted, &mut mended);
    }
    (mended != text).then_some(mended)
}

/// Characters that values stand between.
const MARKS: &str = ":,[]{}#";

fn mend(line: &str, quoted: &mut Option<char>, to: &mut String) {
    let chars: Vec<char> = line.chars().collect();
    let blank = |c: char| c.is_whitespace() || is_blank(c);
    // Whether nothing but blanks stands between this place and the next mark or the line's end.
    let ends = |at: usize| chars[at..].iter().find(|c| !blank(**c)).is_none_or(|c| MARKS.contains(*c));
    // Whether a value can begin here.
    let mut begins = true;
    let mut at = 0;
    while at < chars.len() {
        let c = chars[at];
        at += 1;
        if let Some(end) = *quoted {
            to.push(c);
            if c == '\\' && end == '"' && at < chars.len() {
                to.push(chars[at]);
                at += 1;
            } else if c == end {
                *quoted = None;
            }
            continue;
        }
        if begins && let Some(straight) = quote(c) {
            let closes =
                |from: usize| (from..chars.len()).find(|n| quote(chars[*n]) == Some(straight) && ends(n + 1));
            if let Some(close) = closes(at).filter(|close| !chars[at..*close].contains(&straight)) {
                to.push(straight);
                to.extend(&chars[at..close]);
                to.push(straight);
                at = close + 1;
                begins = false;
                continue;
            }
        }
        let is_item = begins && is_dash(c) && chars.get(at).is_none_or(|next| blank(*next));
        to.push(match c {
            _ if is_item => '-',
            _ if is_blank(c) && (begins || ends(at)) => ' ',
            c => c,
        });
        if begins && matches!(c, '"' | '\'') {
            *quoted = Some(c);
        }
        begins = is_item || MARKS.contains(c) || (begins && (blank(c) || c == '-'));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn syntax_is_syntax_again() {
        for (typed, meant) in [
            ("\u{a0}\u{a0}name: x", "  name: x"),
            ("name:\u{a0}x\u{a0}", "name: x "),
            ("– a\n— b\n", "- a\n- b\n"),
            ("name: “x”", "name: \"x\""),
            ("name: „x“ # why", "name: \"x\" # why"),
            ("{“a”: “b c”, “d”:\u{a0}[‘e’]}", "{\"a\": \"b c\", \"d\": ['e']}"),
            ("- “10.0.0.1”", "- \"10.0.0.1\""),
        ] {
            assert_eq!(document(typed).as_deref(), Some(meant), "{typed}");
        }
    }

    #[test]
    fn what_is_somebodys_own_stays() {
        for text in [
            "name: Ada’s – 10\u{a0}km “fast”",
            "name: \"a:\u{a0}“b”\"",
            "name: 'Prix\u{202f}:\u{a0}10'",
            "text: \"one\n  – two\u{a0}\n\"",
            "range: 1–9",
        ] {
            assert_eq!(document(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn mended_once_is_mended(text in "[a:,\\-\"'{}\\[\\]# \n\u{a0}–“”’\\\\]{0,40}") {
            if let Some(mended) = document(&text) {
                prop_assert_eq!(mended.chars().count(), text.chars().count());
                prop_assert_eq!(mended.lines().count(), text.lines().count());
            }
        }
    }
}
