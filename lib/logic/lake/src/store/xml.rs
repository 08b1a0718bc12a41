//! Minimal XML parsing for S3 responses.

/// Returns the text of every element called `name`, in document order.
pub(super) fn element_texts(xml: &str, name: &str) -> Vec<String> {
    let (open, close) = (format!("<{name}>"), format!("</{name}>"));
    let mut rest = xml;
    let mut texts = Vec::new();
    while let Some((_, after)) = rest.split_once(&open) {
        let Some((text, after)) = after.split_once(&close) else { break };
        texts.push(unescape(text));
        rest = after;
    }
    texts
}

/// Returns the text of the first element called `name`.
pub(super) fn element_text(xml: &str, name: &str) -> Option<String> {
    element_texts(xml, name).into_iter().next()
}

/// Resolves XML entities, and leaves unknown ones unchanged.
fn unescape(text: &str) -> String {
    let mut unescaped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(position) = rest.find('&') {
        unescaped.push_str(&rest[..position]);
        rest = &rest[position..];
        let decoded = rest.find(';').and_then(|end| Some((decode_entity(&rest[1..end])?, end + 1)));
        let (c, length) = decoded.unwrap_or(('&', 1));
        unescaped.push(c);
        rest = &rest[length..];
    }
    unescaped.push_str(rest);
    unescaped
}

fn decode_entity(name: &str) -> Option<char> {
    match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => {
            let number = name.strip_prefix('#')?;
            let code = match number.strip_prefix('x') {
                Some(hex) => u32::from_str_radix(hex, 16),
                None => number.parse(),
            };
            char::from_u32(code.ok()?)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_element_texts_and_resolves_entities() {
        let xml = "<L><K>a&amp;b</K><C><K>&#xe9;&#60;</K></C><K>&bad; &</K><K>cut";
        assert_eq!(element_texts(xml, "K"), ["a&b", "é<", "&bad; &"]);
        assert_eq!(element_text(xml, "N"), None);
    }
}
