//! Splits a file into instructions, and reads their arguments.

use crate::dockerfile::{Error, Variables, words};

/// An instruction, with its continuation lines joined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instruction {
    /// Its first line, from 1.
    pub line: usize,
    /// Its first word, in upper case.
    pub keyword: String,
    /// The name and the unexpanded value of each leading `--NAME[=VALUE]`.
    pub flags: Vec<(String, String)>,
    /// What follows the flags, as it is written.
    pub text: String,
    /// Whether a here-document follows. Its content is not kept.
    pub has_heredoc: bool,
    escape: char,
}

pub(crate) fn split(text: &str, escape: char) -> Vec<Instruction> {
    let is_code = |(_, line): &(usize, &str)| !matches!(line.trim_start().chars().next(), None | Some('#'));
    let mut lines = (1..).zip(text.lines());
    let mut instructions = Vec::new();
    while let Some((number, mut line)) = lines.find(is_code) {
        let mut joined = String::new();
        while let Some(start) = line.trim_end().strip_suffix(escape) {
            joined += start;
            line = lines.find(is_code).map_or("", |(_, line)| line);
        }

        let mut instruction = Instruction::new(number, &(joined + line), escape);
        if ["RUN", "COPY", "ADD", "ONBUILD"].contains(&instruction.keyword.as_str()) {
            for delimiter in words::split(&instruction.text, escape).into_iter().filter_map(heredoc_delimiter)
            {
                instruction.has_heredoc = true;
                lines.find(|(_, line)| line.trim() == delimiter);
            }
        }
        instructions.push(instruction);
    }

    instructions
}

fn heredoc_delimiter(word: &str) -> Option<&str> {
    let delimiter = word.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix("<<")?;
    let delimiter = delimiter.trim_start_matches('-').trim_matches(['"', '\'']);
    if delimiter.is_empty() || delimiter.contains('<') {
        return None;
    }
    Some(delimiter)
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
    (word, rest.trim_start())
}

impl Instruction {
    fn new(line: usize, text: &str, escape: char) -> Self {
        let (keyword, mut text) = first_word(text);
        let mut flags = Vec::new();
        while let Some(rest) = text.strip_prefix("--") {
            let (flag, rest) = first_word(rest);
            let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
            flags.push((name.to_owned(), value.to_owned()));
            text = rest;
        }

        Self {
            line,
            keyword: keyword.to_uppercase(),
            flags,
            text: text.to_owned(),
            has_heredoc: false,
            escape,
        }
    }

    /// Creates an error at this instruction.
    pub fn error(&self, reason: impl Into<String>) -> Error {
        Error { line: self.line, reason: reason.into() }
    }

    /// Expands the variables in a part of the instruction, and removes its quotes.
    ///
    /// # Errors
    /// Fails if a quote is not closed, or a substitution is invalid or not supported.
    pub fn expand(&self, text: &str, variables: &Variables) -> Result<String, Error> {
        words::expand(text, self.escape, variables).map_err(|reason| self.error(reason))
    }

    /// Returns the expanded value of a flag.
    ///
    /// # Errors
    /// As [`Self::expand`].
    pub fn flag(&self, name: &str, variables: &Variables) -> Result<Option<String>, Error> {
        let flag = self.flags.iter().rfind(|(own_name, _)| own_name == name);
        flag.map(|(_, value)| self.expand(value, variables)).transpose()
    }

    /// Returns the arguments if they are a JSON array of strings.
    pub fn json_array(&self) -> Option<Vec<String>> {
        serde_json::from_str(&self.text).ok()
    }

    /// Returns the expanded arguments, which are a JSON array or separated by blanks.
    ///
    /// # Errors
    /// As [`Self::expand`].
    pub fn words(&self, variables: &Variables) -> Result<Vec<String>, Error> {
        let split = || words::split(&self.text, self.escape).into_iter().map(str::to_owned).collect();
        self.json_array().unwrap_or_else(split).iter().map(|word| self.expand(word, variables)).collect()
    }

    /// Returns the `NAME[=DEFAULT]` of an `ARG`.
    ///
    /// # Errors
    /// As [`Self::expand`].
    pub fn arguments(&self, variables: &Variables) -> Result<Vec<(String, Option<String>)>, Error> {
        let parse = |word: &str| {
            let (name, value) =
                word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
            Ok((self.expand(name, variables)?, value.map(|value| self.expand(value, variables)).transpose()?))
        };
        words::split(&self.text, self.escape).into_iter().map(parse).collect()
    }

    /// Returns the `NAME=VALUE…` or the single `NAME VALUE` of an `ENV` or a `LABEL`.
    ///
    /// # Errors
    /// As [`Self::expand`], or if a name or a value is missing.
    pub fn assignments(&self, variables: &Variables) -> Result<Vec<(String, String)>, Error> {
        let invalid = || self.error(format!("expected {} NAME=VALUE", self.keyword));
        let name = *words::split(&self.text, self.escape).first().ok_or_else(invalid)?;
        let value = self.text[name.len()..].trim_start();
        if !name.contains('=') && !value.is_empty() {
            return Ok(vec![(self.expand(name, variables)?, self.expand(value, variables)?)]);
        }
        let pairs = self.arguments(variables)?.into_iter();
        pairs
            .map(|(name, value)| Some(name).filter(|name| !name.is_empty()).zip(value).ok_or_else(invalid))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_lines_across_comments_and_blank_lines() {
        let [copy, cmd] = &split("  copy --chown=1:2 --link a \\ \n# b\n\n c\nCMD x\\", '\\')[..] else {
            panic!()
        };
        assert_eq!((copy.keyword.as_str(), copy.text.as_str(), copy.flags.len()), ("COPY", "a  c", 2));
        assert_eq!((cmd.line, cmd.text.as_str()), (5, "x"));
    }

    #[test]
    fn reads_both_forms_of_env() {
        let read =
            |text| split(text, '\\')[0].assignments(&Variables::new()).map(|pairs| format!("{pairs:?}"));
        assert_eq!(read(r#"ENV a="b c" d=e\ f g="#).unwrap(), r#"[("a", "b c"), ("d", "e f"), ("g", "")]"#);
        assert_eq!(read("ENV a  b=c d").unwrap(), r#"[("a", "b=c d")]"#);
        assert!(["ENV", "ENV a", "ENV a=b c", "ENV =b"].into_iter().all(|text| read(text).is_err()));
    }
}
