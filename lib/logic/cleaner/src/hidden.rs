//! Finds the masked, hashed and dropped fields, whose values stay out of error messages and rejected change records.

use std::collections::BTreeSet;

use pipeline::clean::{FieldPath, Rule};

use crate::step::Step;

/// The fields whose values are masked, hashed or dropped.
#[derive(Debug, Default)]
pub(crate) struct HiddenFields {
    /// The paths of these fields, under every name that they have at any step.
    paths: BTreeSet<FieldPath>,
    /// Whether a mask or hash is among the rules.
    pub(crate) has_masks: bool,
}

impl HiddenFields {
    /// Traces the hidden fields backwards through the rules that moved their values.
    pub(crate) fn trace<'a>(steps: impl DoubleEndedIterator<Item = &'a Step>) -> Self {
        let mut hidden_fields = Self::default();
        for step in steps.rev() {
            let sources: Vec<&FieldPath> = match &step.rule {
                Rule::Mask(_) | Rule::Hash(_) | Rule::Drop(_) => step.paths.iter().collect(),
                Rule::Rename(names) => {
                    names.iter().filter(|(_, new)| hidden_fields.contains(new)).map(|(old, _)| old).collect()
                }
                Rule::Copy(names) => {
                    names.iter().filter(|(new, _)| hidden_fields.contains(new)).map(|(_, old)| old).collect()
                }
                Rule::Format(templates) if templates.keys().any(|new| hidden_fields.contains(new)) => {
                    step.paths.iter().collect()
                }
                Rule::Jq(_) if hidden_fields.has_masks => step.paths.iter().collect(),
                _ => Vec::new(),
            };
            hidden_fields.paths.extend(sources.into_iter().cloned());
            hidden_fields.has_masks |= matches!(step.rule, Rule::Mask(_) | Rule::Hash(_));
        }

        hidden_fields
    }

    /// Whether a field is hidden, is nested in a hidden field, or contains one.
    pub(crate) fn contains(&self, path: &FieldPath) -> bool {
        self.paths.iter().any(|hidden| hidden.is_within(path) || path.is_within(hidden))
    }

    pub(crate) fn paths(&self) -> Vec<FieldPath> {
        self.paths.iter().cloned().collect()
    }

    /// Returns the rules that remove the hidden values from an uncleaned record.
    pub(crate) fn redaction_rules(&self) -> Vec<Rule> {
        if self.paths.is_empty() { Vec::new() } else { vec![Rule::Drop(self.paths())] }
    }
}
