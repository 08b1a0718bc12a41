//! The commit message: its template and its trailers.

use delivery_records::ChartValue;

/// A commit message, which may have the placeholders `{files}` and `{changes}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template {
    text: String,
    placeholders: &'static [&'static str],
}

const PLACEHOLDERS: [&str; 2] = ["{files}", "{changes}"];

pub(crate) fn parse_text(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("the commit message is empty"),
        // An unquoted, unset variable makes the next option the value.
        word if word.starts_with("--") && !word.contains(char::is_whitespace) => {
            Err("expected a message, not an option")
        }
        text => Ok(text.to_owned()),
    }
}

impl Template {
    /// Fails if the text has an unknown name in braces, which is probably a misspelt placeholder.
    pub(crate) fn new(text: &str, is_literal: bool) -> Result<Self, String> {
        if is_literal {
            return Ok(Self { text: text.to_owned(), placeholders: &[] });
        }

        for (name, _) in text.split('{').skip(1).filter_map(|rest| rest.split_once('}')) {
            let is_placeholder =
                !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
            if is_placeholder && !PLACEHOLDERS.contains(&format!("{{{name}}}").as_str()) {
                return Err(format!(
                    "unknown placeholder {{{name}}}; there are: {}",
                    PLACEHOLDERS.join(", ")
                ));
            }
        }

        Ok(Self { text: text.to_owned(), placeholders: &PLACEHOLDERS })
    }

    /// Renders the message for the changed files, and the values that the command reported setting.
    pub(crate) fn render(&self, files: &[String], values: &[ChartValue], skip_ci: bool) -> String {
        let file_names = files.join(", ");
        let assignments: Vec<_> =
            values.iter().map(|value| format!("{} {}", value.field, value.after)).collect();
        let changes = if assignments.is_empty() { file_names.clone() } else { assignments.join(", ") };

        // A single pass, so that placeholders in substituted text are not expanded.
        let mut message = String::new();
        let mut remaining_template = self.text.as_str();
        while let Some((index, placeholder)) = self
            .placeholders
            .iter()
            .filter_map(|placeholder| Some((remaining_template.find(placeholder)?, *placeholder)))
            .min()
        {
            message += &remaining_template[..index];
            let value = if placeholder == PLACEHOLDERS[0] { &file_names } else { &changes };
            // A value must not end the subject, or start a line that looks like a trailer.
            message += &value.replace(char::is_control, " ");
            remaining_template = &remaining_template[index + placeholder.len()..];
        }

        message += remaining_template;
        if skip_ci {
            message += "\n\n[skip ci]";
        }
        message
    }
}

/// Appends trailers. `git interpret-trailers` would put them before a `---` line, or before a subject that
/// starts with `#`.
pub(crate) fn with_trailers(message: &str, trailers: &[String]) -> String {
    // Git reads only the last paragraph: join the user's trailers, but not copies of the new ones.
    let is_other_trailer = |line: &str| {
        line.split_once(": ").is_some_and(|(key, _)| {
            key.starts_with(char::is_alphabetic)
                && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
                && !trailers.iter().any(|trailer| trailer.starts_with(&format!("{key}:")))
        })
    };
    let has_trailers =
        message.rsplit_once("\n\n").is_some_and(|(_, last)| last.lines().all(is_other_trailer));
    format!("{message}\n{}{}\n", if has_trailers { "" } else { "\n" }, trailers.join("\n"))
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
            Template::new(text, false).unwrap().render(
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
        assert!(Template::new("bump {file}", false).unwrap_err().contains("{files}"));
        assert!(Template::new("bump {\"a\": 1} {A}", false).is_ok());
    }

    #[test]
    fn a_file_name_stays_on_its_line() {
        let template = Template::new("bump {files}", false).unwrap();
        assert_eq!(template.render(&["a\n\n/merge".to_owned()], &[], false), "bump a  /merge");
    }

    #[test]
    fn trailers_join_only_the_users_trailers() {
        let append = |message| with_trailers(message, &["Own: 2".to_owned()]);
        assert_eq!(append("api: 1.2"), "api: 1.2\n\nOwn: 2\n");
        assert_eq!(append("a\n\nSigned-off-by: b"), "a\n\nSigned-off-by: b\nOwn: 2\n");
        assert_eq!(append("a\n\nOwn: 1"), "a\n\nOwn: 1\n\nOwn: 2\n");
    }
}
