//! Parser for `apt_preferences(5)`: stanzas of fields, separated by blank lines.

use std::ops::Range;

/// Returns the byte range of each stanza, including its comments and its final line ending.
pub fn stanzas(text: &str) -> Vec<Range<usize>> {
    let mut stanzas: Vec<Range<usize>> = Vec::new();
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        let end = start + line.len();
        match stanzas.last_mut() {
            _ if line.trim().is_empty() => {}
            Some(last) if last.end == start => last.end = end,
            _ => stanzas.push(start..end),
        }
        start = end;
    }

    stanzas
}

/// Returns the value of a field in a stanza. Field names are case-insensitive.
pub fn field<'a>(stanza: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = stanza.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}
