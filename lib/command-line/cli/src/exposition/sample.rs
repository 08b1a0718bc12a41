//! Reads the samples of a metrics page.

/// One line of a metrics page.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample<'a> {
    /// The metric's name, with a suffix such as `_bucket`.
    pub name: &'a str,
    labels: Vec<(&'a str, &'a str)>,
    /// The value.
    pub value: f64,
}

impl<'a> Sample<'a> {
    /// Parses a line; `None` for a comment, or if it is malformed.
    pub fn parse(line: &'a str) -> Option<Self> {
        let (name, mut rest) = line.split_at(line.find(['{', ' ']).filter(|_| !line.starts_with('#'))?);
        let mut labels = Vec::new();
        while let Some((label, quoted)) =
            rest.strip_prefix(['{', ',']).and_then(|rest| rest.split_once("=\""))
        {
            let mut is_escaped = false;
            let end = quoted.bytes().position(|byte| {
                let is_end = byte == b'"' && !is_escaped;
                is_escaped = byte == b'\\' && !is_escaped;
                is_end
            })?;
            labels.push((label, &quoted[..end]));
            rest = &quoted[end + 1..];
        }

        let value = rest.trim_start_matches(['{', ',', '}']).split_whitespace().next()?.parse().ok()?;
        Some(Self { name, labels, value })
    }

    /// Returns a label's value with its escapes; an empty one if there is no such label.
    pub fn label(&self, name: &str) -> &'a str {
        self.labels.iter().find(|(label, _)| *label == name).map_or("", |(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_may_hold_quotes_braces_and_commas() {
        let sample =
            Sample::parse(r#"requests_total{path="a\"},b=\\",le="+Inf",} 1.5e+03 1700000000"#).unwrap();
        assert_eq!(
            (sample.name, sample.label("le"), sample.label("b"), sample.value),
            ("requests_total", "+Inf", "", 1500.0)
        );
        assert_eq!(Sample::parse("up 1"), Some(Sample { name: "up", labels: Vec::new(), value: 1.0 }));
        assert_eq!(["# 1", "up", "up{a=\"b 1"].map(Sample::parse), [None, None, None]);
    }
}
