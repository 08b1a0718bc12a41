//! Recognizes the dashes, quotes and spaces that word processors and chat tools put into pasted text.
//!
//! [`is_pasted_option`] and [`is_pasted_value`] find them where syntax was meant, so that the caller can refuse the text.
//! [`hint`] describes the first such character. Nothing is repaired.
//!
//! ```
//! assert!(values::typography::is_pasted_option("—node") && values::typography::is_pasted_value("“test”"));
//! assert!(!values::typography::is_pasted_value("Ada’s “fast” 10\u{a0}km"));
//! assert_eq!(values::typography::hint("lb–1"), Some("`–` is a dash, not a hyphen"));
//! ```

/// Whether an argument is an option with a dash for its hyphens, or with a no-break space before its value.
pub fn is_pasted_option(argument: &str) -> bool {
    let name = argument.trim_start_matches(|c| c == '-' || is_typographic_dash(c));
    let dashes = &argument[..argument.len() - name.len()];
    let after_name = name.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '-');

    let is_option = !dashes.is_empty() && name.starts_with(|c: char| c.is_ascii_alphabetic());
    let is_misspelt = !dashes.is_ascii() && (after_name.is_empty() || after_name.starts_with('='));
    is_option && (is_misspelt || after_name.starts_with(is_typographic_space))
}

/// Whether a YAML key or value without quotes has a typographic character in place of syntax.
pub fn is_pasted_value(text: &str) -> bool {
    let is_quote = |c| straight_quote(c).is_some();
    // A comma or colon between the quotes has cut off the closing one.
    let is_quoted =
        text.strip_prefix(is_quote).is_some_and(|rest| rest.ends_with(is_quote) || !rest.contains(is_quote));
    let is_item = text.starts_with(is_typographic_dash)
        || text.strip_prefix('-').is_some_and(|rest| rest.starts_with(is_typographic_space));
    let is_padded = text.starts_with(is_typographic_space) || text.ends_with(is_typographic_space);
    let is_entry = text.split_once(':').is_some_and(|(key, rest)| {
        !key.contains(char::is_whitespace) && rest.starts_with(is_typographic_space)
    });
    is_quoted || is_item || is_padded || is_entry
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_options_but_no_values() {
        for argument in ["—node", "–v", "––format=text", "-–node", "--node\u{a0}lb1"] {
            assert!(is_pasted_option(argument), "{argument}");
        }
        for argument in ["--node", "–5", "a: –v", "--node=a\u{a0}b", "x\u{a0}y", "—and more", "-"] {
            assert!(!is_pasted_option(argument), "{argument}");
        }
    }

    #[test]
    fn finds_syntax_but_no_prose() {
        for text in
            ["“test”", "„x“", "‘a", "– a", "−5", "-\u{a0}a", "\u{a0}\u{a0}name", "x\u{a0}", "name:\u{a0}x"]
        {
            assert!(is_pasted_value(text), "{text}");
        }
        for text in ["Ada’s", "“Prices” – 10\u{a0}€", "1–9", "Prix\u{202f}:\u{a0}10", "the “fast”"]
        {
            assert!(!is_pasted_value(text), "{text}");
        }
    }
}
