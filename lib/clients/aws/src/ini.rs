//! Parses `~/.aws/config` and `~/.aws/credentials` in the dialect of the AWS CLI, which is that of Python's
//! `configparser`. `aws-config` rejects some of it: indented settings and comments, and `name: value`.

use std::collections::BTreeMap;

/// The settings of a section, by lower-case name. A nested setting is named `PARENT.NAME`.
pub(crate) type Settings = BTreeMap<String, String>;

/// Returns each section's header, without the brackets, and its settings. An error names the line but never
/// quotes it, since it may hold a secret.
pub(crate) fn parse(text: &str) -> Result<Vec<(String, Settings)>, String> {
    let mut sections: Vec<(String, Settings)> = Vec::new();
    // The last setting and its indentation. A line that is indented further continues it.
    let mut open_setting: Option<(String, usize)> = None;
    for (line_number, line) in (1..).zip(text.lines()) {
        let content = line.trim();
        let indent = line.len() - line.trim_start().len();
        if content.is_empty() || content.starts_with(['#', ';']) {
            continue;
        }

        let line_error = |message: &str| format!("line {line_number}: {message}");
        let parent = open_setting.as_ref().filter(|(_, parent_indent)| indent > *parent_indent);
        if let (Some((parent, _)), Some((_, settings))) = (parent, sections.last_mut()) {
            match settings.get_mut(parent).filter(|value| !value.is_empty()) {
                Some(value) if parent == "credential_process" => value.push_str(&format!(" {content}")),
                Some(value) => value.push_str(&format!("\n{content}")),
                None => {
                    let (name, value) =
                        split_setting(content).ok_or_else(|| line_error("expected NAME = VALUE"))?;
                    settings.insert(format!("{parent}.{name}"), value);
                }
            }
        } else if let Some((header, _)) = content.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            sections.push((header.trim().to_owned(), Settings::new()));
            open_setting = None;
        } else {
            let (_, settings) = sections.last_mut().ok_or_else(|| line_error("expected a [section]"))?;
            let (name, value) = split_setting(content).ok_or_else(|| line_error("expected NAME = VALUE"))?;
            settings.insert(name.clone(), value);
            open_setting = Some((name, indent));
        }
    }

    for (_, settings) in &mut sections {
        settings.retain(|_, value| !value.is_empty());
    }
    Ok(sections)
}

fn split_setting(line: &str) -> Option<(String, String)> {
    let (name, value) = line.split_once(['=', ':']).filter(|(name, _)| !name.trim().is_empty())?;
    // The SDKs end a value at a comment that follows a space.
    let value = [" #", " ;", "\t#", "\t;"]
        .iter()
        .fold(value, |value, comment| value.split_once(comment).map_or(value, |(value, _)| value));
    Some((name.trim().to_lowercase(), value.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flatten(text: &str) -> Vec<String> {
        let sections = parse(text).unwrap();
        let lines = sections.iter().flat_map(|(header, settings)| {
            settings.iter().map(move |(name, value)| format!("{header}|{name}|{value}"))
        });
        lines.collect()
    }

    #[test]
    fn reads_indented_settings_colons_and_comments() {
        let text = "[a] # note\r\n  Region: r # note\r\n  ; note\r\n  url = http://h:1/#x\r\n\n[b]\nkey=c=d\nempty =\n";
        assert_eq!(flatten(text), ["a|region|r", "a|url|http://h:1/#x", "b|key|c=d"]);
    }

    #[test]
    fn deeper_lines_belong_to_the_setting_above() {
        let text = "[a]\n s3 =\n   region = nested\n region = r\n credential_process = get\n   --json\n";
        assert_eq!(flatten(text), ["a|credential_process|get --json", "a|region|r", "a|s3.region|nested"]);
    }

    #[test]
    fn errors_do_not_quote_the_line() {
        assert_eq!(parse("[a]\n\nhunter2").unwrap_err(), "line 3: expected NAME = VALUE");
        assert_eq!(parse("key = hunter2").unwrap_err(), "line 1: expected a [section]");
    }
}
