//! What a commit says.

use std::str::FromStr;

use delivery_records::ChartValue;

/// A text in which `{files}` and `{changes}` stand for what changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template(String);

const WORDS: [&str; 2] = ["{files}", "{changes}"];

impl FromStr for Template {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err("the commit message is empty".to_owned());
        }
        // A word in braces that means nothing here was meant to mean something.
        for (at, _) in text.match_indices('{') {
            let word = text[at + 1..].split_once('}').map_or("", |(word, _)| word);
            let is_word =
                !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
            if is_word && !WORDS.contains(&format!("{{{word}}}").as_str()) {
                return Err(format!("unknown placeholder {{{word}}}; there are: {}", WORDS.join(", ")));
            }
        }
        Ok(Self(text.to_owned()))
    }
}

impl Template {
    /// The message for these files, of which the command may have said what it set there.
    pub(crate) fn fill(&self, files: &[String], values: &[ChartValue], skip_ci: bool) -> String {
        let names = files.join(", ");
        let set: Vec<_> = values.iter().map(|value| format!("{} {}", value.field, value.after)).collect();
        let changes = if set.is_empty() { names.clone() } else { set.join(", ") };
        // What is put in is not looked through again.
        let mut text = String::new();
        let mut rest = self.0.as_str();
        while let Some((at, word)) = WORDS.iter().filter_map(|word| Some((rest.find(word)?, *word))).min() {
            text += &rest[..at];
            text += if word == WORDS[0] { &names } else { &changes };
            rest = &rest[at + word.len()..];
        }
        text += rest;
        if skip_ci {
            text += "\n\n[skip ci]";
        }
        text
    }
}

/// The values that helm-bump says it has set, among whatever a command prints.
pub(crate) fn values(printed: &[u8]) -> Vec<ChartValue> {
    printed.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changed_stands_where_its_word_was() {
        let printed = br#"{"record":"chart-value","file":"v.yaml","line":6,"field":"image.tag","before":"1","after":"{files}"}
text
"#;
        let fill = |text: &str, printed| {
            text.parse::<Template>().unwrap().fill(&["v.yaml".to_owned()], &values(printed), false)
        };
        assert_eq!(fill("api: {changes} in {files} {}", printed), "api: image.tag {files} in v.yaml {}");
        assert_eq!(fill("{changes}", b"text"), "v.yaml");
    }

    #[test]
    fn a_word_that_means_nothing_is_refused() {
        assert!("bump {file}".parse::<Template>().unwrap_err().contains("{files}"));
        assert!("bump {\"a\": 1} {A}".parse::<Template>().is_ok());
    }
}
