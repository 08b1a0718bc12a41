//! Supports JSON's UTF-16 escapes, such as `"\ud83d\ude80"`, which the YAML scanner rejects.
//!
//! [`mask`] moves each surrogate into the private-use plane 16, and [`unmask`] reverts that in a scalar.

const MASKED_PREFIX: &str = "\\U0010";
const PLANE_16: u32 = 0x10_0000;

pub(crate) fn mask(text: &str) -> String {
    replace_prefix(text, "\\u", MASKED_PREFIX)
}

/// Decodes masked pairs. Where an escape was literal text, as in single quotes, that text is restored.
pub(crate) fn unmask(scalar: &str) -> Result<String, String> {
    let mut units = Vec::new();
    for character in replace_prefix(scalar, MASKED_PREFIX, "\\u").chars() {
        match u32::from(character).checked_sub(PLANE_16).and_then(|unit| u16::try_from(unit).ok()) {
            Some(unit @ 0xd800..=0xdfff) => units.push(unit),
            _ => units.extend_from_slice(character.encode_utf16(&mut [0; 2])),
        }
    }
    String::from_utf16(&units).map_err(|_| "invalid YAML: half of a surrogate pair".to_owned())
}

/// Replaces `old` with `new` wherever the four digits of a surrogate follow it.
fn replace_prefix(text: &str, old: &str, new: &str) -> String {
    let mut parts = text.split(old);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let unit = part.get(..4).and_then(|digits| u16::from_str_radix(digits, 16).ok());
        replaced.extend([if matches!(unit, Some(0xd800..=0xdfff)) { new } else { old }, part]);
    }
    replaced
}
