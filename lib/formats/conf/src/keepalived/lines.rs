//! Turns the text of a `keepalived.conf` into lines of words: comments, parameters, conditions and braces.

use std::collections::HashMap;

/// Limits for parameters that refer to each other.
const MAX_EXPANSION_DEPTH: usize = 8;
const MAX_EXPANDED_BYTES: usize = 1 << 20;

/// A line with at least one word.
pub(super) struct Line {
    pub(super) number: u32,
    pub(super) words: Vec<String>,
}

/// Returns the lines that keepalived parses, and whether some of them could not be determined.
pub(super) fn preprocess(text: &str) -> (Vec<Line>, bool) {
    let mut preprocessor = Preprocessor::default();
    let mut lines = (1..).zip(text.lines().map(remove_comment));
    while let Some((number, mut line)) = lines.next() {
        let is_definition = line.split_once('=').is_some_and(|(head, _)| head.contains('$'));
        while is_definition && line.ends_with('\\') {
            line.pop();
            line.push('\n');
            line.extend(lines.next().map(|(_, continuation)| continuation));
        }
        preprocessor.add(number, &line, 0);
    }

    (preprocessor.lines, preprocessor.is_partial)
}

#[derive(Default)]
struct Preprocessor {
    lines: Vec<Line>,
    parameters: HashMap<String, String>,
    /// The ID for which conditional lines are evaluated.
    config_id: Option<String>,
    expanded_bytes: usize,
    is_partial: bool,
}

impl Preprocessor {
    /// Processes one line: a parameter's definition, a directive that is not evaluated (`~SEQ`, `include`), a line
    /// with parameters to expand, or a plain one. `depth` counts the expansions that have produced it.
    fn add(&mut self, number: u32, line: &str, depth: usize) {
        let mut line = line.trim();
        if let Some(conditional) = line.strip_prefix('@') {
            let (condition, rest) = conditional.split_once([' ', '\t']).unwrap_or((conditional, ""));
            let id = condition.trim_start_matches('^');
            // `@ID` selects the line for that ID, and `@^ID` for all others. The first ID in the file is assumed.
            let is_own_id = *self.config_id.get_or_insert_with(|| id.to_owned()) == id;
            let is_selected = if condition.starts_with('^') { !is_own_id } else { is_own_id };
            if !is_selected {
                return;
            }
            line = rest.trim();
        }

        let definition = line.strip_prefix('$').and_then(|rest| rest.split_once('='));
        if let Some((name, value)) = definition.filter(|(name, _)| name.trim_end().chars().all(is_name_char))
        {
            self.parameters.insert(name.trim_end().to_owned(), value.trim().to_owned());
        } else if line.starts_with('~') || line.starts_with("include") && !line.starts_with("include_") {
            self.is_partial = true;
        } else if let Some(expanded) = self.substitute(line) {
            if depth == MAX_EXPANSION_DEPTH || self.expanded_bytes > MAX_EXPANDED_BYTES {
                self.is_partial = true;
            } else {
                for line in expanded.lines() {
                    self.add(number, line, depth + 1);
                }
            }
        } else {
            // Predefined parameters, such as `${_ENV NAME}`, depend on the machine.
            let is_evaluated = !line.contains("${_");
            self.is_partial |= !is_evaluated;
            for part in if is_evaluated { split_at_braces(line) } else { vec![line] } {
                let is_script = part.split_whitespace().next() == Some("script");
                let words = if is_script { split_command(part) } else { split_words(part) };
                if !words.is_empty() {
                    self.lines.push(Line { number, words });
                }
            }
        }
    }

    /// Replaces `$NAME` and `${NAME}`. Returns `None` if the line uses no defined parameter.
    fn substitute(&mut self, line: &str) -> Option<String> {
        let mut parts = line.split('$');
        let mut expanded = parts.next()?.to_owned();
        let mut has_changed = false;
        for part in parts {
            let (name, rest) = match part.strip_prefix('{') {
                Some(braced) => braced.split_once('}').unwrap_or_default(),
                None => part.split_at(part.find(|c| !is_name_char(c)).unwrap_or(part.len())),
            };
            let Some(value) = self.parameters.get(name) else {
                expanded.extend(["$", part]);
                continue;
            };

            has_changed = true;
            self.expanded_bytes += value.len() + rest.len() + 1;
            if self.expanded_bytes > MAX_EXPANDED_BYTES {
                break;
            }
            expanded.extend([value.as_str(), rest]);
        }

        if has_changed { Some(expanded) } else { None }
    }
}

fn is_name_char(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// Removes the comment, which starts at `#` or `!` outside double quotes, and surrounding whitespace.
fn remove_comment(line: &str) -> String {
    let mut text = String::new();
    let mut is_quoted = false;
    let mut characters = line.trim().chars();
    while let Some(character) = characters.next() {
        match character {
            '#' | '!' if !is_quoted => break,
            '\\' => match characters.next() {
                Some(escaped @ ('#' | '!')) if !is_quoted => text.push(escaped),
                escaped => text.extend(['\\'].into_iter().chain(escaped)),
            },
            _ => {
                is_quoted ^= character == '"';
                text.push(character);
            }
        }
    }

    text.trim_end().to_owned()
}

/// Splits a line so that each brace outside double quotes is a line of its own.
fn split_at_braces(line: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    for (offset, character) in line.char_indices() {
        is_quoted ^= character == '"';
        if matches!(character, '{' | '}') && !is_quoted {
            parts.extend([&line[start..offset], &line[offset..=offset]]);
            start = offset + 1;
        }
    }

    parts.push(&line[start..]);
    parts
}

/// Splits an ordinary line, in which a text in double quotes is a word of its own.
fn split_words(line: &str) -> Vec<String> {
    let parts = line.split('"').zip([false, true].into_iter().cycle());
    let words = parts.flat_map(
        |(part, is_quoted)| if is_quoted { vec![part] } else { part.split_ascii_whitespace().collect() },
    );
    words.map(str::to_owned).collect()
}

/// Splits a script's command line into arguments, as keepalived does instead of a shell: with single and
/// double quotes and backslash escapes, and without any operator.
pub fn split_command(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut open_quote = None;
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (open_quote, character) {
            (None, ' ' | '\t') => words.extend(word.take()),
            (None, '"' | '\'') => open_quote = Some(character),
            (Some(quote), _) if quote == character => open_quote = None,
            (_, '\\') => word.get_or_insert_default().extend(characters.next()),
            _ => word.get_or_insert_default().push(character),
        }
    }

    words.extend(word);
    words
}
