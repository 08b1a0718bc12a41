//! Splits an input line of `zabbix_sender` into its fields.

const BLANKS: [char; 2] = [' ', '\t'];

/// Splits a line into `count` fields. An unquoted last field is the rest of the line. Returns `None` if the line
/// has fewer or more fields, or an open quote.
pub fn split_fields(line: &str, count: usize) -> Option<Vec<String>> {
    let mut fields = Vec::new();
    let mut rest = line.trim_end_matches('\r');
    while fields.len() < count {
        rest = Some(rest.trim_start_matches(BLANKS)).filter(|rest| !rest.is_empty())?;
        let (field, tail) = match rest.strip_prefix('"') {
            Some(quoted) => unquote(quoted)?,
            None if fields.len() + 1 == count => (rest.to_owned(), ""),
            None => rest.split_once(BLANKS).map(|(field, tail)| (field.to_owned(), tail))?,
        };
        fields.push(field);
        rest = tail;
    }

    if rest.trim_matches(BLANKS).is_empty() { Some(fields) } else { None }
}

/// Reads up to the closing quote, and returns the text and the rest. Other backslashes stay.
fn unquote(quoted: &str) -> Option<(String, &str)> {
    let mut text = String::new();
    let mut chars = quoted.chars();
    loop {
        match chars.next()? {
            '"' => {
                return if chars.as_str().is_empty() || chars.as_str().starts_with(BLANKS) {
                    Some((text, chars.as_str()))
                } else {
                    None
                };
            }
            '\\' => match chars.next()? {
                'n' => text.push('\n'),
                escaped @ ('"' | '\\') => text.push(escaped),
                other => text.extend(['\\', other]),
            },
            other => text.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_quoted_and_unquoted_fields() {
        let fields = |line| split_fields(line, 3).map(|fields| fields.join("|"));
        assert_eq!(fields("cp1\tload  0.5 and more\r").as_deref(), Some("cp1|load|0.5 and more"));
        assert_eq!(fields(r#""Web 1" "k[\"a\"]" "x\ny\z""#).as_deref(), Some("Web 1|k[\"a\"]|x\ny\\z"));
        for line in ["cp1 load", "cp1 load \"open", "cp1 load \"1\" 2", "\"a\"b k 1"] {
            assert_eq!(fields(line), None, "{line}");
        }
    }
}
