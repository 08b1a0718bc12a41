//! Typed access to the values of a document, with error collection.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use crate::parse::join_path;
use crate::problem::{Problem, Problems, Report};
use crate::suggest;
use crate::tree::{Entry, Node, Value};
use crate::write::flow_scalar;

/// A value of a document, with its path and the collector for its problems.
///
/// Each typed accessor reports a problem and returns `None` if the value is invalid.
#[derive(Clone, Debug)]
pub struct Field<'a> {
    node: &'a Node,
    path: String,
    problems: &'a Problems,
}

impl<'a> Field<'a> {
    /// Creates the field for the root of a document.
    pub fn root(node: &'a Node, problems: &'a Problems) -> Self {
        Self { node, path: String::new(), problems }
    }

    /// Returns the path of the field, such as `hosts[2].bmc.address`.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the 1-based line on which the value starts.
    pub fn line(&self) -> u32 {
        self.node.line
    }

    /// Returns the untyped value.
    pub fn value(&self) -> &'a Value {
        &self.node.value
    }

    /// Reports a problem at this field.
    pub fn report(&self, message: impl Display) {
        self.add_problem(message.to_string(), None);
    }

    /// Reports a problem at this field, with a hint on how to fix it.
    pub fn report_with_hint(&self, message: impl Display, hint: impl Display) {
        self.add_problem(message.to_string(), Some(hint.to_string()));
    }

    /// Detects that the user passed another kind of document. Each of `kinds` is a description and the keys
    /// that identify it. Reports a problem and returns `true` if all keys of one kind are present.
    pub fn reject_other_document(&self, kinds: &[(&str, &[&str])]) -> bool {
        let Value::Map(entries) = &self.node.value else { return false };
        let has_key = |key: &&str| entries.iter().any(|entry| entry.key == *key);
        let matched_kind = kinds.iter().find(|(_, keys)| keys.iter().all(has_key));
        if let Some((description, _)) = matched_kind {
            self.report(format!("this is {description}"));
        }
        matched_kind.is_some()
    }

    /// Returns a reader for a mapping with a fixed set of keys.
    pub fn mapping(&self) -> Option<MappingReader<'a>> {
        match &self.node.value {
            Value::Map(entries) => {
                Some(MappingReader { field: self.clone(), entries, known_keys: Vec::new() })
            }
            other => self.type_mismatch("a mapping", other),
        }
    }

    /// Returns the keys and values of a mapping with arbitrary keys.
    pub fn entries(&self) -> Option<Vec<(&'a str, Field<'a>)>> {
        match &self.node.value {
            Value::Map(entries) => {
                Some(entries.iter().map(|e| (e.key.as_str(), self.child(&e.node, &e.key))).collect())
            }
            other => self.type_mismatch("a mapping", other),
        }
    }

    /// Reads a list by applying `read` to each item. Invalid items are omitted from the result.
    pub fn list<T>(&self, read: impl Fn(&Field<'a>) -> Option<T>) -> Option<Vec<T>> {
        match &self.node.value {
            Value::List(items) => {
                let fields = items.iter().enumerate().map(|(n, node)| Self {
                    node,
                    path: format!("{}[{n}]", self.path),
                    problems: self.problems,
                });
                Some(fields.filter_map(|item| read(&item)).collect())
            }
            Value::Text(scalar) | Value::Number(scalar)
                if scalar.len() <= 40 && !scalar.contains(['\n', ',', '[', ']']) =>
            {
                let kind = self.node.value.type_name();
                // The brackets may just be missing. Suggest them only if the value would be a valid item.
                let hint = match self.problems.probe(|| drop(read(self))).first() {
                    Some(report) if !report.needs_quotes => {
                        format!("as an item it is invalid too: {}", report.problem.message)
                    }
                    None if matches!(self.node.value, Value::Number(_)) => format!("write [{scalar}]"),
                    _ => format!("write [{}]", flow_scalar(scalar)),
                };
                self.report_with_hint(format!("expected a list, not {kind}"), hint);
                None
            }
            other => self.type_mismatch("a list", other),
        }
    }

    /// Reads a string. An unquoted number or boolean is a problem, since other YAML parsers would read `1.30` as 1.3.
    /// Its text is still returned: if the caller refuses that too, its problem replaces the advice to add quotes.
    pub fn text(&self) -> Option<String> {
        let text = match &self.node.value {
            Value::Text(text) => return Some(text.clone()),
            Value::Number(number) => number.clone(),
            Value::Boolean(boolean) => boolean.to_string(),
            other => return self.type_mismatch("text", other),
        };
        let message = format!("{text} is {}, not text", self.node.value.type_name());
        let problem = self.problem(message, Some(format!("write \"{text}\"")));
        self.problems.add(Report { problem, needs_quotes: true });
        Some(text)
    }

    /// Reads a string, number or boolean as it is written: `0644` and `True` stay as they are.
    pub fn scalar_text(&self) -> Option<String> {
        match (&self.node.value, self.node.boolean_spelling) {
            (Value::Number(number), _) => Some(number.clone()),
            (_, Some(spelling)) => Some(spelling.to_owned()),
            _ => self.text(),
        }
    }

    /// Reads a string and parses it with [`FromStr`].
    pub fn parse<T: FromStr<Err: Display>>(&self) -> Option<T> {
        let text = self.text()?;
        text.parse().map_err(|error| self.report(error)).ok()
    }

    /// Like [`Field::parse`], but never quotes the value, which may be a secret that was written by mistake.
    pub fn parse_secret<T: FromStr<Err: Display>>(&self) -> Option<T> {
        let text = if let Value::Text(text) = &self.node.value { text.as_str() } else { "" };
        text.parse().map_err(|error| self.report(error)).ok()
    }

    /// Reads an integer within `range`.
    pub fn integer<T>(&self, range: RangeInclusive<T>) -> Option<T>
    where
        T: TryFrom<i64> + PartialOrd + Display,
    {
        let Value::Number(literal) = &self.node.value else {
            return self.type_mismatch("a whole number", &self.node.value);
        };
        let number = literal.parse::<i64>().ok().and_then(|n| T::try_from(n).ok());

        match number.filter(|n| range.contains(n)) {
            None => {
                let excerpt: String = literal.chars().take(40).collect();
                let (min, max) = range.into_inner();
                self.report(format!("{excerpt} is not a whole number from {min} to {max}"));
                None
            }
            number => number,
        }
    }

    /// Reads a finite number.
    pub fn float(&self) -> Option<f64> {
        let Value::Number(literal) = &self.node.value else {
            return self.type_mismatch("a number", &self.node.value);
        };
        let number = literal.parse::<f64>().ok().filter(|number| number.is_finite());
        if number.is_none() {
            self.report(format!("{literal} is not a number to compare with"));
        }
        number
    }

    /// Reads `true` or `false`. Rejects YAML 1.1 spellings such as `yes` with a hint.
    pub fn boolean(&self) -> Option<bool> {
        match &self.node.value {
            Value::Boolean(value) => Some(*value),
            Value::Text(text) if matches!(text.to_ascii_lowercase().as_str(), "yes" | "on" | "y") => {
                self.report_with_hint(format!("`{text}` is text, not a boolean"), "write true");
                None
            }
            Value::Text(text) if matches!(text.to_ascii_lowercase().as_str(), "no" | "off" | "n") => {
                self.report_with_hint(format!("`{text}` is text, not a boolean"), "write false");
                None
            }
            other => self.type_mismatch("true or false", other),
        }
    }

    /// Reads a string that must be one of `choices`, and returns the associated value. Suggests the closest
    /// choice on a mismatch.
    pub fn one_of<T: Clone>(&self, choices: &[(&str, T)]) -> Option<T> {
        let text = self.text()?;
        let chosen_value = choices.iter().find(|(name, _)| *name == text).map(|(_, value)| value.clone());
        if chosen_value.is_none() {
            let names = choices.iter().map(|(name, _)| *name);
            let choice_list = names.clone().collect::<Vec<_>>().join(", ");
            let excerpt: String = text.chars().take(64).collect();
            let suggestion = suggest::closest(&text, names).map(|name| format!("did you mean `{name}`?"));
            self.add_problem(format!("`{excerpt}` is not one of: {choice_list}"), suggestion);
        }
        chosen_value
    }

    fn child(&self, node: &'a Node, key: &str) -> Self {
        Self { node, path: join_path(&self.path, key), problems: self.problems }
    }

    fn type_mismatch<T>(&self, expected: &str, value: &Value) -> Option<T> {
        self.report(format!("expected {expected}, not {}", value.type_name()));
        None
    }

    fn add_problem(&self, message: String, hint: Option<String>) {
        self.problems.push(self.problem(message, hint));
    }

    fn problem(&self, message: String, hint: Option<String>) -> Problem {
        let line = self.node.line;
        let column = self.node.column;
        let typography_hint = || match &self.node.value {
            Value::Text(text) => values::typography::hint(text).map(str::to_owned),
            _ => None,
        };
        let hint = hint.or_else(typography_hint);
        Problem { line, column, path: self.path.clone(), message, hint }
    }
}

/// Reads a mapping key by key. [`finish`](Self::finish) reports the keys that were never requested.
#[derive(Debug)]
pub struct MappingReader<'a> {
    field: Field<'a>,
    entries: &'a [Entry],
    known_keys: Vec<&'static str>,
}

impl<'a> MappingReader<'a> {
    /// Returns the field for a key, or `None` if it is absent or null.
    pub fn get(&mut self, key: &'static str) -> Option<Field<'a>> {
        self.known_keys.push(key);
        let entry = self.entries.iter().find(|entry| entry.key == key)?;
        if entry.node.value == Value::Null {
            return None;
        }
        Some(self.field.child(&entry.node, key))
    }

    /// Reads an optional key with `read`.
    pub fn optional<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&Field<'a>) -> Option<T>,
    ) -> Option<T> {
        self.get(key).and_then(|field| read(&field))
    }

    /// Reads an optional key that stored documents may have under its former name. Giving both is a problem.
    pub fn optional_with_alias<T>(
        &mut self,
        key: &'static str,
        alias: &'static str,
        read: impl FnOnce(&Field<'a>) -> Option<T>,
    ) -> Option<T> {
        match (self.get(key), self.former(alias)) {
            (Some(field), Some(duplicate)) => {
                duplicate.report(format!("is an alias of `{key}`: give only one of them"));
                read(&field)
            }
            (field, aliased) => read(&field.or(aliased)?),
        }
    }

    /// Returns a key that only stored documents have. It is never suggested.
    pub fn former(&mut self, key: &'static str) -> Option<Field<'a>> {
        if self.entries.iter().any(|entry| entry.key == key) { self.get(key) } else { None }
    }

    /// Reads a required key with `read`. Reports a problem if it is absent or null.
    pub fn required<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&Field<'a>) -> Option<T>,
    ) -> Option<T> {
        let field = self.get(key);
        if field.is_none() {
            let (line, column) = match self.entries.iter().find(|entry| entry.key == key) {
                Some(entry) => (entry.line, entry.column),
                None => (self.field.node.line, self.field.node.column),
            };
            self.add_problem(line, column, key, "missing", None);
        }
        read(&field?)
    }

    /// Reads an optional key with `read`. Returns `default` if it is absent or invalid.
    pub fn optional_or<T>(
        &mut self,
        key: &'static str,
        default: T,
        read: impl FnOnce(&Field<'a>) -> Option<T>,
    ) -> T {
        self.optional(key, read).unwrap_or(default)
    }

    /// Reports every key that was never requested as unknown, and suggests the closest known key.
    pub fn finish(self) {
        for entry in self.entries.iter().filter(|entry| !self.known_keys.contains(&entry.key.as_str())) {
            let suggestion = suggest::closest(&entry.key, self.known_keys.iter().copied());
            let hint = match suggestion {
                Some(key) => format!("did you mean `{key}`?"),
                None => format!("known here: {}", self.known_keys.join(", ")),
            };
            self.add_problem(entry.line, entry.column, &entry.key, "unknown key", Some(hint));
        }
    }

    fn add_problem(&self, line: u32, column: u32, key: &str, message: &str, hint: Option<String>) {
        let path = join_path(&self.field.path, key);
        self.field.problems.push(Problem { line, column, path, message: message.to_owned(), hint });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `read` on a document and returns the formatted problems.
    fn problem_messages(text: &str, read: impl FnOnce(&Field)) -> Vec<String> {
        let tree = crate::parse(text).unwrap();
        let problems = Problems::default();
        read(&Field::root(&tree, &problems));
        problems.into_sorted().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn reports_all_problems_in_one_pass() {
        let messages = problem_messages("port: 0\nnmae: x\nlist: [1, a]\n", |root| {
            let mut keys = root.mapping().unwrap();
            keys.required("name", Field::text);
            keys.required::<u16>("port", |f| f.integer(1..=65535));
            keys.required("list", |f| f.list(|item| item.integer(0..=9_u8)));
            keys.finish();
        });
        assert_eq!(
            messages,
            [
                "line 1 column 1: name: missing",
                "line 1 column 7: port: 0 is not a whole number from 1 to 65535",
                "line 2 column 1: nmae: unknown key; did you mean `name`?",
                "line 3 column 11: list[1]: expected a whole number, not text",
            ]
        );
    }

    #[test]
    fn rejects_a_number_where_text_is_expected() {
        let tree = crate::parse("version: 1.30\n").unwrap();
        let problems = Problems::default();
        Field::root(&tree, &problems).mapping().unwrap().required("version", Field::text);
        assert_eq!(problems.into_sorted()[0].hint.as_deref(), Some("write \"1.30\""));
    }

    #[test]
    fn advises_quotes_and_brackets_only_if_the_key_accepts_the_result() {
        let messages = problem_messages("a: 7\nb: '*.lan'\nc: 7\nd: 7\ne: x", |root| {
            let mut keys = root.mapping().unwrap();
            keys.required("a", |f| f.one_of(&[("red", ())]));
            keys.required("b", |f| f.list(Field::text));
            keys.required("c", |f| f.list(Field::text));
            keys.required("d", |f| f.list(|f| f.integer(0..=9_u8)));
            keys.required("e", |f| f.list(|f| f.integer(0..=9_u8)));
        });

        let endings =
            ["one of: red", r#"write ["*.lan"]"#, r#"write ["7"]"#, "write [7]", "whole number, not text"];
        assert_eq!(messages.len(), endings.len(), "{messages:?}");
        for (message, ending) in messages.iter().zip(endings) {
            assert!(message.ends_with(ending), "{message}");
        }
    }

    #[test]
    fn null_is_allowed_only_for_optional_keys() {
        let messages = problem_messages("a:\nb: ~\n", |root| {
            let mut keys = root.mapping().unwrap();
            assert_eq!(keys.optional("a", Field::text), None);
            assert_eq!(keys.required("b", Field::text), None);
            keys.finish();
        });
        assert_eq!(messages, ["line 2 column 1: b: missing"]);
    }

    #[test]
    fn reports_unrepresentable_numbers_without_panicking() {
        for number in ["99999999999999999999", "-1", "1.5", "0x10", ".inf", "1e400"] {
            let messages = problem_messages(&format!("n: {number}"), |root| {
                root.mapping().unwrap().required::<u8>("n", |f| f.integer(0..=255));
            });
            assert_eq!(messages.len(), 1, "{number}");
        }
    }

    #[test]
    fn accepts_a_key_or_its_alias_but_not_both() {
        let messages_for = |text| {
            problem_messages(text, |root| {
                let mut keys = root.mapping().unwrap();
                assert_eq!(keys.optional_with_alias("new", "old", Field::boolean), Some(true));
                keys.finish();
            })
        };
        for text in ["new: true", "old: true", "new: ~\nold: true"] {
            assert!(messages_for(text).is_empty(), "{text}");
        }

        assert_eq!(
            messages_for("new: true\nold: true"),
            ["line 2 column 6: old: is an alias of `new`: give only one of them"]
        );
    }

    #[test]
    fn rejects_yes_as_a_boolean_with_a_hint() {
        let messages = problem_messages("b: yes", |root| {
            root.mapping().unwrap().required("b", Field::boolean);
        });
        assert_eq!(messages, ["line 1 column 4: b: `yes` is text, not a boolean; write true"]);
    }
}
