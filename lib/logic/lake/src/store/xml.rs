//! Minimal XML parsing for S3 responses.

/// Returns the text of every element called `name`, in document order.
pub(super) fn element_texts(xml: &str, name: &str) -> Vec<String> {
    let (open_tag, close_tag) = (format!("<{name}>"), format!("</{name}>"));
    let mut remaining_xml = xml;
    let mut texts = Vec::new();
    while let Some((_, after)) = remaining_xml.split_once(&open_tag) {
        let Some((text, after)) = after.split_once(&close_tag) else { break };
        texts.push(unescape(text));
        remaining_xml = after;
    }
    texts
}

/// Returns the text of the first element called `name`.
pub(super) fn element_text(xml: &str, name: &str) -> Option<String> {
    element_texts(xml, name).into_iter().next()
}

/// Resolves XML entities, and leaves unknown ones unchanged.
fn unescape(text: &str) -> String {
    let mut unescaped_text = String::with_capacity(text.len());
    let mut remaining_text = text;
    while let Some(position) = remaining_text.find('&') {
        unescaped_text.push_str(&remaining_text[..position]);
        remaining_text = &remaining_text[position..];
        let decoded_entity =
            remaining_text.find(';').and_then(|end| Some((decode_entity(&remaining_text[1..end])?, end + 1)));
        let (c, length) = decoded_entity.unwrap_or(('&', 1));
        unescaped_text.push(c);
        remaining_text = &remaining_text[length..];
    }
    unescaped_text.push_str(remaining_text);
    unescaped_text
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
