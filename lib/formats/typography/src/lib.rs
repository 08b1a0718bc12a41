//! Restores the ASCII dashes, quotes and spaces that word processors and chat tools replace in pasted text.
//!
//! [`normalize_document`] and [`normalize_args`] replace typographic characters only where they must be
//! syntax; characters inside values are preserved. [`hint`] describes the first such character in a rejected
//! text.
//!
//! ```
//! assert_eq!(typography::normalize_document("hosts:\n\u{a0}– “lb–1”\n").as_deref(), Some("hosts:\n - \"lb–1\"\n"));
//! assert_eq!(typography::normalize_document("title: “Prices” – 10\u{a0}€\n"), None);
//! assert_eq!(typography::hint("lb–1"), Some("`–` is a dash, not a hyphen"));
//! ```

mod args;
mod document;

pub use args::{normalize_args, normalize_command_line};
pub use document::normalize_document;

fn is_typographic_dash(c: char) -> bool {
    matches!(c, '‐' | '‑' | '‒' | '–' | '—' | '―' | '−')
}

fn is_typographic_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2002}'..='\u{200a}' | '\u{202f}' | '\u{3000}')
}

/// Returns the ASCII quote that corresponds to a typographic quote.
fn straight_quote(c: char) -> Option<char> {
    match c {
        '“' | '”' | '„' | '‟' | '«' | '»' => Some('"'),
        '‘' | '’' | '‚' | '‛' => Some('\''),
        _ => None,
    }
}

/// Returns an error hint that describes the first typographic character in `text`, if any.
pub fn hint(text: &str) -> Option<&'static str> {
    text.chars().find_map(|c| match c {
        '–' => Some("`–` is a dash, not a hyphen"),
        '—' => Some("`—` is a dash, not two hyphens"),
        _ if is_typographic_dash(c) => Some("it has a dash instead of a hyphen"),
        _ if is_typographic_space(c) => Some("it has a no-break space instead of a space"),
        _ => straight_quote(c).map(|straight| {
            if straight == '"' { "its quotes are not \"straight\"" } else { "its quotes are not 'straight'" }
        }),
    })
}
