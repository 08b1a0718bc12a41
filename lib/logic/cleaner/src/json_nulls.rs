//! Follows the field `json_nulls` of a `row_change` through the rules.

use pipeline::clean::{FieldPath, Rule};

use crate::columns::is_column;
use crate::expression;
use crate::row::Row;

const FIELD: &str = "json_nulls";

/// The columns of `after` whose null is JSON's, and not SQL's. The rules see both as null.
#[derive(Clone, Debug, Default)]
pub(crate) struct JsonNulls(Vec<String>);

impl JsonNulls {
    pub(crate) fn read(envelope: &Row) -> Self {
        let names = envelope.field(FIELD).and_then(|json| serde_json::from_str(json).ok());
        Self(names.unwrap_or_default())
    }

    /// Follows a rule that has been applied to `after`.
    pub(crate) fn follow(&mut self, rule: &Rule, after: &Row) {
        if self.0.is_empty() {
            return;
        }

        match rule {
            Rule::Rename(names) => {
                let moved = self.targets(names.iter());
                self.remove(names.keys());
                self.0.extend(moved);
            }
            Rule::Copy(names) => {
                let copied = self.targets(names.iter().map(|(target, source)| (source, target)));
                self.remove(names.keys());
                self.0.extend(copied);
            }
            // These give the column a type that has no null of its own.
            Rule::Cast(_) | Rule::Mask(_) | Rule::Hash(_) => self.remove(rule.fields().into_iter()),
            Rule::Jq(text) => {
                let changes = expression::field_changes(text).unwrap_or_default();
                self.remove(changes.assigned.iter());
            }
            _ => {}
        }

        self.retain_nulls(after);
    }

    /// Sets the field of a change record with this new row, or removes it if it would be empty.
    pub(crate) fn write(mut self, after: Option<&Row>, envelope: &mut Row) {
        match after {
            Some(after) => self.retain_nulls(after),
            None => self.0.clear(),
        }

        if self.0.is_empty() {
            envelope.remove(FIELD);
        } else {
            envelope.set_field(FIELD, serde_json::Value::from(self.0).to_string());
        }
    }

    /// Returns the columns that get one of these nulls from a pair of source and target.
    fn targets<'a>(&self, pairs: impl Iterator<Item = (&'a FieldPath, &'a FieldPath)>) -> Vec<String> {
        let mut targets = Vec::new();
        for (source, target) in pairs {
            let is_json_null = self.0.iter().any(|name| is_column(source, name));
            if is_json_null && target.nested_names().is_empty() {
                targets.push(target.top_level_name().to_owned());
            }
        }
        targets
    }

    fn remove<'a>(&mut self, paths: impl Iterator<Item = &'a FieldPath>) {
        for path in paths {
            self.0.retain(|name| !is_column(path, name));
        }
    }

    fn retain_nulls(&mut self, after: &Row) {
        self.0.retain(|name| after.field(name) == Some("null"));
    }
}
