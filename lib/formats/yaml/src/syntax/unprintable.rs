//! Hides control characters from the parser, which refuses them even in comments.
//!
//! Each is moved to a private-use plane, so that the positions of all characters stay the same.

const PRIVATE_PLANE: u32 = 0x10_0000;

fn is_unprintable(character: char) -> bool {
    matches!(character, '\u{fffe}' | '\u{ffff}')
        || character.is_control() && !matches!(character, '\0' | '\t' | '\n' | '\r' | '\u{85}')
}

/// Returns `None` if there is nothing to hide.
pub(crate) fn mask(text: &str) -> Option<String> {
    let masked = |character: char| {
        char::from_u32(PRIVATE_PLANE + u32::from(character)).filter(|_| is_unprintable(character))
    };
    if !text.contains(is_unprintable) {
        return None;
    }
    Some(text.chars().map(|it| masked(it).unwrap_or(it)).collect())
}

pub(crate) fn unmask(text: &str) -> String {
    let original = |character: char| {
        char::from_u32(u32::from(character).checked_sub(PRIVATE_PLANE)?).filter(|it| is_unprintable(*it))
    };
    text.chars().map(|it| original(it).unwrap_or(it)).collect()
}
