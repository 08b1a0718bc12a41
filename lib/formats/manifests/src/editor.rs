//! Texts that change, keys that are added, and the proof that nothing else did.

use std::collections::HashMap;

use yaml_edit::{Edits, Error, Node, Stream, Style, Value, double_quote, format_scalar};

/// The bytes of a value, by which it is known again.
type At = (usize, usize);

/// Keys and texts that are new in a mapping, below further new keys.
#[derive(Debug, PartialEq, Eq)]
struct Added {
    below: Vec<String>,
    entries: Vec<(String, String)>,
}

/// Edits of one stream.
#[derive(Debug)]
pub struct Editor<'s, 't> {
    stream: &'s Stream<'t>,
    edits: Edits<'s, 't>,
    texts: HashMap<At, String>,
    added: HashMap<At, Vec<Added>>,
}

fn at(node: &Node) -> At {
    (node.range.start, node.range.end)
}

impl<'s, 't> Editor<'s, 't> {
    /// None so far.
    pub fn of(stream: &'s Stream<'t>) -> Self {
        Self { stream, edits: Edits::new(stream), texts: HashMap::new(), added: HashMap::new() }
    }

    /// Whether nothing would change.
    pub fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    /// Gives a scalar another text, which stays text for every reader. What several aliases lead to
    /// is changed once.
    ///
    /// # Errors
    /// Fails if it is written in a way that is not edited.
    pub fn set(&mut self, node: &Node, text: &str) -> Result<(), Error> {
        if self.texts.get(&at(node)).is_some_and(|known| known == text) {
            return Ok(());
        }
        self.edits.set_text(node, text)?;
        self.texts.insert(at(node), text.to_owned());
        Ok(())
    }

    /// Adds texts to a mapping, behind the value `behind` or at its end; below keys that are new as
    /// well, if there are some.
    ///
    /// # Errors
    /// Fails if it is no mapping, or written in a way that is not edited.
    pub fn add(
        &mut self,
        map: &Node,
        behind: Option<&Node>,
        below: &[&str],
        entries: &[(String, String)],
    ) -> Result<(), Error> {
        let new = Added { below: below.iter().map(ToString::to_string).collect(), entries: entries.to_vec() };
        if entries.is_empty() || self.added.get(&at(map)).is_some_and(|known| known.contains(&new)) {
            return Ok(());
        }
        let place = &self.stream.text[map.range.clone()];
        match &map.value {
            _ if map.is_null() && !map.has_anchor_or_tag => {
                // Behind `key:` a blank comes first.
                let blank = if place.is_empty() { " " } else { "" };
                self.edits.replace(map.range.clone(), format!("{blank}{}", braces(below, entries, false)));
            }
            Value::Map(all) if all.is_empty() => {
                self.edits.replace(map.range.clone(), braces(below, entries, false));
            }
            Value::Map(all) => {
                let (first, last) = (&all[0].0, &all[all.len() - 1].1);
                let behind = behind.unwrap_or(last);
                if place.starts_with('{') {
                    let json = matches!(first.value, Value::Scalar(_, Style::Double));
                    let inside = braces(below, entries, json);
                    let end = behind.range.end;
                    self.edits.replace(end..end, format!(", {}", &inside[1..inside.len() - 1]));
                } else {
                    let start = self.stream.line_range(first.line).start;
                    let indent = self.stream.text[start..first.range.start].chars().count();
                    let end = behind.range.end.saturating_sub(1).max(behind.range.start);
                    self.edits.add_lines(self.stream.line_at(end), &lines(indent, below, entries));
                }
            }
            _ => {
                return Err(Error::NotEditable { line: map.line, reason: "no mapping to add to" });
            }
        }
        self.added.entry(at(map)).or_default().push(new);
        Ok(())
    }

    /// The edited text.
    ///
    /// # Errors
    /// Fails if it would say anything else than was meant.
    pub fn finish(self) -> Result<String, Error> {
        let Self { stream, edits, texts, added } = self;
        let text = edits.apply()?;
        let edited = Stream::parse(&text)?;
        let proof = Proof { texts, added };
        let pairs = stream.documents.iter().zip(&edited.documents);
        for (number, (old, new)) in pairs.enumerate() {
            if !proof.holds(&old.root, &new.root) {
                return Err(Error::UnintendedChange(format!("document {}", number + 1)));
            }
        }
        Ok(text)
    }
}

/// What was meant.
struct Proof {
    texts: HashMap<At, String>,
    added: HashMap<At, Vec<Added>>,
}

impl Proof {
    /// Whether the new value is the old one, but for what was meant to change.
    fn holds(&self, old: &Node, new: &Node) -> bool {
        if let Some(text) = self.texts.get(&at(old)).filter(|_| old.text().is_some()) {
            return new.text() == Some(text);
        }
        let added = self.added.get(&at(old)).map(Vec::as_slice).unwrap_or_default();
        match (&old.value, &new.value) {
            (Value::List(old), Value::List(new)) => {
                old.len() == new.len() && old.iter().zip(new).all(|(old, new)| self.holds(old, new))
            }
            (Value::Map(_), Value::Map(_)) => self.holds_map(old.entries(), new, added),
            (_, Value::Map(_)) if old.is_null() && !added.is_empty() => self.holds_map(&[], new, added),
            _ => old.is_equivalent(new),
        }
    }

    fn holds_map(&self, old: &[(Node, Node)], new: &Node, added: &[Added]) -> bool {
        let is_new = |(key, value): &(Node, Node)| added.iter().any(|added| added.is(key, value));
        let mut left = old.iter();
        let mut fresh = 0;
        let all = new.entries().iter().all(|entry| {
            if is_new(entry) {
                fresh += 1;
                return true;
            }
            left.next().is_some_and(|(key, value)| key.is_equivalent(&entry.0) && self.holds(value, &entry.1))
        });
        all && left.next().is_none() && fresh == added.iter().map(Added::len).sum::<usize>()
    }
}

impl Added {
    /// How many keys the mapping gets itself.
    fn len(&self) -> usize {
        if self.below.is_empty() { self.entries.len() } else { 1 }
    }

    fn is(&self, key: &Node, value: &Node) -> bool {
        let Some((first, rest)) = self.below.split_first() else { return self.has(key, value) };
        let mut node = value;
        for below in rest {
            match node.entries() {
                [(key, value)] if key.text() == Some(below) => node = value,
                _ => return false,
            }
        }
        key.text() == Some(first)
            && node.entries().len() == self.entries.len()
            && node.entries().iter().all(|(key, value)| self.has(key, value))
    }

    fn has(&self, key: &Node, value: &Node) -> bool {
        self.entries
            .iter()
            .any(|(name, text)| key.text() == Some(name) && value.text() == Some(text) && !value.is_null())
    }
}

/// `{labels: {app: api}}`
fn braces(below: &[&str], entries: &[(String, String)], json: bool) -> String {
    let write = if json { double_quote } else { format_scalar };
    let entries: Vec<_> =
        entries.iter().map(|(key, text)| format!("{}: {}", write(key), write(text))).collect();
    let inside = format!("{{{}}}", entries.join(", "));
    below.iter().rev().fold(inside, |inside, key| format!("{{{}: {inside}}}", write(key)))
}

/// The same as lines of their own.
fn lines(indent: usize, below: &[&str], entries: &[(String, String)]) -> String {
    let blanks = |depth: usize| " ".repeat(indent + 2 * depth);
    let heads =
        below.iter().enumerate().map(|(depth, key)| format!("{}{}:", blanks(depth), format_scalar(key)));
    let entry = |(key, text): &(String, String)| {
        format!("{}{}: {}", blanks(below.len()), format_scalar(key), format_scalar(text))
    };
    heads.chain(entries.iter().map(entry)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Values, objects};
    use proptest::prelude::*;

    fn added(text: &str, path: &[&str], below: &[&str]) -> Result<String, Error> {
        let stream = Stream::parse(text)?;
        let mut editor = Editor::of(&stream);
        let entries = [("app".to_owned(), "api".to_owned()), ("version".to_owned(), "1.10".to_owned())];
        editor.add(stream.documents[0].root.get_path(path).unwrap(), None, below, &entries)?;
        editor.finish()
    }

    #[test]
    fn keys_are_added_as_the_mapping_is_written() {
        for (before, after) in [
            ("a:\n  b: 1 # c\n# d\n", "a:\n  b: 1 # c\n  app: api\n  version: \"1.10\"\n# d\n"),
            ("a:\r\n    b: 1\r\nc: 2", "a:\r\n    b: 1\r\n    app: api\r\n    version: \"1.10\"\r\nc: 2"),
            ("a: {b: 1} # c\n", "a: {b: 1, app: api, version: \"1.10\"} # c\n"),
            (
                "{\"a\": {\n\t\"b\": 1\n}}",
                "{\"a\": {\n\t\"b\": 1, \"app\": \"api\", \"version\": \"1.10\"\n}}",
            ),
            ("a: # c\nb: 1\n", "a: {app: api, version: \"1.10\"} # c\nb: 1\n"),
            ("a: {}\n", "a: {app: api, version: \"1.10\"}\n"),
            ("a:\n  b: |\n    x\n\nc: 1\n", "a:\n  b: |\n    x\n  app: api\n  version: \"1.10\"\n\nc: 1\n"),
        ] {
            assert_eq!(added(before, &["a"], &[]).as_deref(), Ok(after), "{before:?}");
        }
    }

    #[test]
    fn keys_above_them_may_be_new_too() {
        let after = "a:\n- b: 1\n  metadata:\n    labels:\n      app: api\n      version: \"1.10\"\n";
        let stream = Stream::parse("a:\n- b: 1\n").unwrap();
        let mut editor = Editor::of(&stream);
        let item = &stream.documents[0].root.get("a").unwrap().items()[0];
        let entries = [("app".to_owned(), "api".to_owned()), ("version".to_owned(), "1.10".to_owned())];
        editor.add(item, None, &["metadata", "labels"], &entries).unwrap();
        assert_eq!(editor.finish().as_deref(), Ok(after));
        assert_eq!(
            added("a: {b: 1}", &["a"], &["labels"]).as_deref(),
            Ok("a: {b: 1, labels: {app: api, version: \"1.10\"}}")
        );
    }

    proptest! {
        /// As tests/fuzz/fuzz_targets/manifests.rs has it.
        #[test]
        fn no_object_panics(text in "(apiVersion: v1\nkind: (Pod|List)\n)?([a-z&*<{}\\[\\]:,#|'\" \n-]{0,9}(metadata|items): ?){0,3}[a-z&*<{}:,\" \n-]{0,20}") {
            let Ok(stream) = Stream::parse(&text) else { return Ok(()) };
            let mut editor = Editor::of(&stream);
            let label = [("app".to_owned(), "a: b".to_owned())];
            for document in &stream.documents {
                let values = Values::of(&document.root);
                for object in objects(&values) {
                    assert!(object.title().starts_with(object.kind));
                    let _refused = editor.add(object.node, None, &["fuzzed", "labels"], &label);
                }
            }
            if let Ok(edited) = editor.finish() {
                prop_assert!(Stream::parse(&edited).is_ok());
            }
        }
    }

    #[test]
    fn what_would_say_something_else_is_not_handed_out() {
        // The blank lines at the end of this text are part of it.
        assert!(matches!(
            added("a:\n  b: |+\n    x\n\nc: 1\n", &["a"], &[]),
            Err(Error::UnintendedChange(_))
        ));
        assert!(matches!(added("a: [1]\n", &["a"], &[]), Err(Error::NotEditable { line: 1, .. })));
    }
}
