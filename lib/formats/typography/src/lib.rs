//! Dashes, quotes and blanks as word processors and chats change them in what people paste.
//!
//! [`document`] and [`words`] make syntax of them again where they can be nothing else; what stands
//! within a value is somebody's own and stays. [`odd`] names the first one in a text that was refused.
//!
//! ```
//! assert_eq!(typography::document("hosts:\n\u{a0}– “lb–1”\n").as_deref(), Some("hosts:\n - \"lb–1\"\n"));
//! assert_eq!(typography::document("title: “Prices” – 10\u{a0}€\n"), None);
//! assert_eq!(typography::odd("lb–1"), Some("`–` is a dash, not a hyphen"));
//! ```

mod document;
mod words;

pub use document::document;
pub use words::{command_line, words};

fn is_dash(c: char) -> bool {
    matches!(c, '‐' | '‑' | '‒' | '–' | '—' | '―' | '−')
}

fn is_blank(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2002}'..='\u{200a}' | '\u{202f}' | '\u{3000}')
}

/// The straight quote that one of these was.
fn quote(c: char) -> Option<char> {
    match c {
        '“' | '”' | '„' | '‟' | '«' | '»' => Some('"'),
        '‘' | '’' | '‚' | '‛' => Some('\''),
        _ => None,
    }
}

/// What the first odd character of a text is taken for, in words that can stand in a hint.
pub fn odd(text: &str) -> Option<&'static str> {
    text.chars().find_map(|c| match c {
        '–' => Some("`–` is a dash, not a hyphen"),
        '—' => Some("`—` is a dash, not two hyphens"),
        _ if is_dash(c) => Some("it has a dash instead of a hyphen"),
        _ if is_blank(c) => Some("it has a no-break space instead of a space"),
        _ => quote(c).map(|straight| {
            if straight == '"' { "its quotes are not \"straight\"" } else { "its quotes are not 'straight'" }
        }),
    })
}
