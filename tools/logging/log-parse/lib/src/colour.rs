//! Removes the escape sequences that colour text on a terminal (ECMA-48 SGR and EL).

use std::borrow::Cow;

/// Returns the offset of the first escape character.
#[inline]
pub(crate) fn find(text: &str) -> Option<usize> {
    memchr::memchr(0x1b, text.as_bytes())
}

#[inline]
pub(crate) fn remove(text: &str) -> Cow<'_, str> {
    if find(text).is_none() { text.into() } else { remove_after("\x1b[", text).into() }
}

/// Like [`remove`], for a JSON string.
#[inline]
pub(crate) fn remove_escaped(json: &str) -> Cow<'_, str> {
    // After an escaped backslash, the same characters are text.
    let mut escapes = memchr::memchr_iter(b'\\', json.as_bytes());
    if !escapes.any(|index| json[index..].starts_with("\\u001")) || json.contains("\\\\u001") {
        return json.into();
    }
    remove_after("\\u001B[", &remove_after("\\u001b[", json)).into()
}

fn remove_after(introducer: &str, text: &str) -> String {
    let mut pieces = text.split(introducer);
    let mut plain_text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let after_parameters = piece.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';' || c == ':');
        plain_text
            .extend(after_parameters.strip_prefix(['m', 'K']).map_or([introducer, piece], |rest| ["", rest]));
    }
    plain_text
}
