//! The commit message template.

use std::str::FromStr;

use delivery_records::ChartValue;

/// A commit message with the placeholders `{files}` and `{changes}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template(String);

const PLACEHOLDERS: [&str; 2] = ["{files}", "{changes}"];

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err("the commit message is empty".to_owned());
        }
        // An unknown name in braces is probably a misspelt placeholder.
        for (index, _) in text.match_indices('{') {
            let name = text[index + 1..].split_once('}').map_or("", |(name, _)| name);
            let is_placeholder =
                !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
            if is_placeholder && !PLACEHOLDERS.contains(&format!("{{{name}}}").as_str()) {
                return Err(format!(
                    "unknown placeholder {{{name}}}; there are: {}",
                    PLACEHOLDERS.join(", ")
                ));
            }
        }
        Ok(Self(text.to_owned()))
    }
}

impl Template {
    /// Renders the message for the changed files, and the values that the command reported setting.
    pub(crate) fn render(&self, files: &[String], values: &[ChartValue], skip_ci: bool) -> String {
        let file_names = files.join(", ");
        let assignments: Vec<_> =
            values.iter().map(|value| format!("{} {}", value.field, value.after)).collect();
        let changes = if assignments.is_empty() { file_names.clone() } else { assignments.join(", ") };
        // A single pass, so that placeholders in substituted text are not expanded.
        let mut message = String::new();
        let mut remaining_template = self.0.as_str();
        while let Some((index, placeholder)) = PLACEHOLDERS
            .iter()
            .filter_map(|placeholder| Some((remaining_template.find(placeholder)?, *placeholder)))
            .min()
        {
            message += &remaining_template[..index];
            message += if placeholder == PLACEHOLDERS[0] { &file_names } else { &changes };
            remaining_template = &remaining_template[index + placeholder.len()..];
        }
        message += remaining_template;
        if skip_ci {
            message += "\n\n[skip ci]";
        }
        message
    }
}

/// Extracts helm-bump's `chart-value` records from a command's output, and ignores all other lines.
pub(crate) fn parse_chart_values(stdout: &[u8]) -> Vec<ChartValue> {
    stdout.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_placeholders_in_a_single_pass() {
        let stdout = br#"{"record":"chart-value","file":"v.yaml","line":6,"field":"image.tag","before":"1","after":"{files}"}
text
"#;
        let render = |text: &str, stdout| {
            text.parse::<Template>().unwrap().render(
                &["v.yaml".to_owned()],
                &parse_chart_values(stdout),
                false,
            )
        };
        assert_eq!(render("api: {changes} in {files} {}", stdout), "api: image.tag {files} in v.yaml {}");
        assert_eq!(render("{changes}", b"text"), "v.yaml");
    }

    #[test]
    fn rejects_an_unknown_placeholder() {
        assert!("bump {file}".parse::<Template>().unwrap_err().contains("{files}"));
        assert!("bump {\"a\": 1} {A}".parse::<Template>().is_ok());
    }
}
