//! Parsers for the values of command-line options.

use oci::Reference;

use crate::path::Path;
use crate::policy::Policy;
use crate::unset;

const INCOMPLETE_MESSAGE: &str = "it is incomplete: is a variable unset?";

pub(crate) fn parse_assignment(text: &str) -> Result<(Path, String), String> {
    // An equals sign in brackets belongs to the path, as in `containers[name=api].image`.
    let mut is_escaped = false;
    let mut is_in_brackets = false;
    let index = text.find(|character| {
        match character {
            _ if std::mem::take(&mut is_escaped) => {}
            '\\' => is_escaped = !is_in_brackets,
            '[' | ']' => is_in_brackets = character == '[',
            '=' => return !is_in_brackets,
            _ => {}
        }
        false
    });

    let index = index.ok_or(if text.contains('=') {
        "the path has a `[` without a `]`"
    } else {
        "use PATH=TEXT, such as image.tag=1.4.2"
    })?;
    Ok((text[..index].parse()?, text[index + 1..].to_owned()))
}

/// Accepts a version unless it looks like the result of an unset variable.
pub(crate) fn parse_version(text: &str) -> Result<String, &'static str> {
    if version::is_incomplete(text) { Err(INCOMPLETE_MESSAGE) } else { Ok(text.to_owned()) }
}

/// Parses an image reference, which must have a tag or a digest.
pub(crate) fn parse_image(text: &str) -> Result<Reference, String> {
    match Reference::split(text) {
        (_, None, None) => Err(format!("`{text}` has neither a tag nor a digest")),
        _ if unset::is_incomplete_image(text) => Err(INCOMPLETE_MESSAGE.to_owned()),
        _ => text.parse().map_err(|error: oci::Error| error.to_string()),
    }
}

/// Parses the `NAMESPACE:NAME=IMAGE` of `--policy`.
pub(crate) fn parse_policy(text: &str) -> Result<Policy, String> {
    let (name, image) = text.split_once('=').ok_or("use NAMESPACE:NAME=IMAGE")?;
    if name.split(':').any(str::is_empty) {
        return Err(INCOMPLETE_MESSAGE.to_owned());
    }
    parse_image(image)?;
    Ok(Policy { name: name.to_owned(), image: image.to_owned() })
}
