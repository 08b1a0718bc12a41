//! Keeps the values that rules hide out of messages and rejected change records.

use std::collections::BTreeSet;

use pipeline::clean::{FieldPath, Rule};

use crate::cast::shown;
use crate::clean::Step;
use crate::row::{Row, text};

/// The fields whose values are masked, hashed or dropped.
#[derive(Debug, Default)]
pub(crate) struct Hidden {
    /// By their names at any step.
    paths: BTreeSet<FieldPath>,
    /// Whether a mask or hash is among the rules.
    pub(crate) has_masks: bool,
}

impl Hidden {
    /// Follows the hidden fields back through the rules that moved their values.
    pub(crate) fn trace<'a>(steps: impl DoubleEndedIterator<Item = &'a Step>) -> Self {
        let mut hidden = Self::default();
        for step in steps.rev() {
            let sources: Vec<&FieldPath> = match &step.rule {
                Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_) => step.paths.iter().collect(),
                Rule::Rename(names) => {
                    names.iter().filter(|(_, new)| hidden.contains(new)).map(|(old, _)| old).collect()
                }
                Rule::Copy(names) => {
                    names.iter().filter(|(new, _)| hidden.contains(new)).map(|(_, old)| old).collect()
                }
                Rule::Format(templates) if templates.keys().any(|new| hidden.contains(new)) => {
                    step.paths.iter().collect()
                }
                Rule::Jq(_) if hidden.has_masks => step.paths.iter().collect(),
                _ => Vec::new(),
            };
            hidden.paths.extend(sources.into_iter().cloned());
            hidden.has_masks |= matches!(step.rule, Rule::Mask(_) | Rule::Hash(_));
        }
        hidden
    }

    /// Whether a field is hidden, lies in a hidden one, or has one in it.
    pub(crate) fn contains(&self, path: &FieldPath) -> bool {
        self.paths.iter().any(|hidden| hidden.is_within(path) || path.is_within(hidden))
    }

    pub(crate) fn paths(&self) -> Vec<FieldPath> {
        self.paths.iter().cloned().collect()
    }

    /// Returns the rules that remove the hidden values from a record as it came.
    pub(crate) fn redaction(&self) -> Vec<Rule> {
        if self.paths.is_empty() { Vec::new() } else { vec![Rule::Drop(self.paths())] }
    }
}

/// Removes a field's value from an error that begins with it.
pub(crate) fn without_value(error: String, row: &Row, path: &FieldPath) -> String {
    let Ok(Some(json)) = row.get(path) else { return error };
    let plain = text(json).unwrap_or_default();
    let quoted = [format!("`{}` ", shown(&plain)), format!("{} ", shown(json))];
    let rest = quoted.iter().find_map(|value| error.strip_prefix(value));
    rest.map(|rest| format!("the value {rest}")).unwrap_or(error)
}
