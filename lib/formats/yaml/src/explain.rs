//! Improves the problems of a document that is invalid as a whole: it names another kind, and shows valid values.

use crate::{Node, Problem};

/// The kinds of documents, each with top-level keys that it always has.
const KINDS: [(&str, &[&str]); 6] = [
    ("a platform document", &["cluster", "hosts"]),
    ("a pipeline document", &["name", "kafka"]),
    ("a document of ci-render", &["stages"]),
    ("a policy of scan-gate", &["max"]),
    ("a manifest of Kubernetes", &["apiVersion", "kind"]),
    ("a Helm chart's Chart.yaml", &["apiVersion", "name", "version"]),
];

/// What a parser knows about its own documents.
#[derive(Clone, Copy, Debug)]
pub struct DocumentKind {
    /// A top-level key of those in `KINDS`.
    pub key: &'static str,
    /// The usual name of the file.
    pub file_name: &'static str,
    /// Lines with a path, a blank and a valid value. `*` stands for an index or a name.
    pub examples: &'static str,
}

impl DocumentKind {
    /// Returns a valid value for a path such as `hosts[2].ip`.
    pub fn example(self, path: &str) -> Option<&'static str> {
        let path = path.replace('[', ".").replace(']', "");
        let matches = |pattern: &str| {
            pattern.split('.').count() == path.split('.').count()
                && pattern
                    .split('.')
                    .zip(path.split('.'))
                    .all(|(wanted, step)| wanted == "*" || wanted == step)
        };

        self.examples
            .lines()
            .filter_map(|line| line.split_once(' '))
            .find(|(pattern, _)| matches(pattern))
            .map(|(_, value)| value)
    }

    /// Returns one problem in place of all if the document is of another kind. Otherwise each that is about a value, and
    /// does not say what would be right, gets an example.
    pub fn explain(self, tree: &Node, mut problems: Vec<Problem>) -> Vec<Problem> {
        let top = tree.value.to_json();
        let found = KINDS.iter().find(|(_, keys)| keys.iter().all(|key| top.get(key).is_some()));
        let own = KINDS.iter().find(|(_, keys)| keys.contains(&self.key));
        if top.get(self.key).is_none()
            && let Some(((found, _), (own, _))) = found.zip(own)
        {
            let hint = Some(format!("give the command its own document, usually {}", self.file_name));
            return vec![Problem {
                line: 1,
                column: 1,
                path: String::new(),
                message: format!("this is {found}, not {own}"),
                hint,
            }];
        }

        let lacks_example = |problem: &&mut Problem| {
            problem.hint.is_none()
                && problem.message.starts_with("expected ")
                && !["such as", "one of", " or ", "`"].iter().any(|words| problem.message.contains(words))
        };
        for problem in problems.iter_mut().filter(lacks_example) {
            problem.hint = self.example(&problem.path).map(|value| format!("for example {value}"));
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: DocumentKind =
        DocumentKind { key: "hosts", file_name: "platform.yaml", examples: "hosts.*.roles [worker]\n" };

    fn explained(text: &str) -> String {
        let problem = Problem {
            line: 2,
            column: 1,
            path: "hosts[3].roles".into(),
            message: "expected a list, not text".into(),
            hint: None,
        };
        KIND.explain(&crate::parse(text).unwrap(), vec![problem]).remove(0).to_string()
    }

    #[test]
    fn another_kind_is_named_unless_the_document_has_its_own_key() {
        assert!(
            explained("{name: a, kafka: {}}")
                .contains("this is a pipeline document, not a platform document")
        );
        assert!(explained("{name: a, kafka: {}, hosts: []}").ends_with("not text; for example [worker]"));
    }
}
