//! Detects unquoted tags that Helm reads as numbers.

use yaml::edit::{Node, Style, Value};

/// Returns the text that templates render for an unquoted number, if it differs from the source: `1.20`
/// becomes 1.2, and a date becomes 2.0240101e+07.
pub(crate) fn rendered_if_different(node: &Node) -> Option<String> {
    let Value::Scalar(text, Style::Plain) = &node.value else { return None };
    let number = parse_yaml_number(&text.replace('_', ""))?;
    let scientific_text = format!("{number:e}");
    let (digits, exponent) = scientific_text.split_once('e')?;
    let exponent: i32 = exponent.parse().ok()?;

    // Format like Go's `%v` for floats. Helm reads all numbers in values as floats.
    let rendered_text = if (-4..6).contains(&exponent) {
        number.to_string()
    } else {
        format!("{digits}e{}{:02}", if exponent < 0 { '-' } else { '+' }, exponent.abs())
    };
    if rendered_text == *text { None } else { Some(rendered_text) }
}

fn parse_yaml_number(text: &str) -> Option<f64> {
    let octal = text.strip_prefix('0').filter(|rest| !rest.is_empty());
    let integer = octal.and_then(|digits| match digits.strip_prefix('x') {
        Some(digits) => u32::from_str_radix(digits, 16).ok(),
        None => u32::from_str_radix(digits, 8).ok(),
    });
    let starts_like_number = text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first));
    integer
        .map(f64::from)
        .or_else(|| text.parse().ok().filter(|number: &f64| starts_like_number && number.is_finite()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    // The expected values are those of Helm 4.2.0. The end-to-end test `manifests` checks the installed Helm.
    #[test]
    fn unquoted_numeric_tags_render_differently() {
        for (text, expected) in [
            ("1.20", Some("1.2")),
            ("20240101", Some("2.0240101e+07")),
            ("012", Some("10")),
            ("0x1F", Some("31")),
            ("0812", Some("812")),
            ("1_000", Some("1000")),
            ("1e5", Some("100000")),
            ("1.0", Some("1")),
            ("1.27", None),
            ("123456", None),
            ("1.10.0", None),
            ("123e4567", None),
            ("2024-01-01", None),
            ("\"1.20\"", None),
            ("", None),
        ] {
            let text = format!("tag: {text}");
            let stream = Stream::parse(&text).unwrap();
            let tag = stream.documents[0].root.get("tag").unwrap();
            assert_eq!(rendered_if_different(tag).as_deref(), expected, "{text}");
        }
    }
}
