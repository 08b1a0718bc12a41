//! Keeps a cleaned key from leading a change to another row, and a tombstone from showing a hidden value.

use pipeline::clean::Rule;

use crate::key_and_headers::MessagePart;
use crate::mask_guard::is_personal;
use crate::message_parts::MessageParts;
use crate::repeated_value::RepeatedValue;
use crate::row::Row;
use crate::step::{Step, Verdict};
use crate::violation::Violation;
use crate::warning::Warning;

const USE_HASH: &str = "use `hash` for the columns of the key";

/// Judges what the rules have made of keys.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub(crate) struct KeyGuard {
    has_masks: bool,
    has_drops: bool,
    may_hide: bool,
    /// True if the rules take the new rows out of change records, so that no reader applies deletes.
    ignores_deletes: bool,
    /// True if a row has lacked a key's value that a jq expression could not be tried on.
    has_jq_removed_key: bool,
    warning: Option<(String, &'static str)>,
    /// The number of records that were rejected for their key, and the reason for the last.
    pub(crate) rejected: Option<(u64, String)>,
}

impl KeyGuard {
    pub(crate) fn new(steps: &[Step]) -> Self {
        let takes_new_rows = |step: &Step| {
            let mut last_names = step.paths.iter().filter_map(|path| path.names().last());
            matches!(step.rule, Rule::Jq(_)) && last_names.any(|name| name == "after")
        };

        Self {
            has_masks: steps.iter().any(|step| matches!(step.rule, Rule::Mask(_) | Rule::Hash(_))),
            has_drops: steps.iter().any(|step| matches!(step.rule, Rule::Drop(_))),
            may_hide: steps.iter().any(Step::may_hide),
            ignores_deletes: steps.iter().any(takes_new_rows),
            ..Self::default()
        }
    }

    /// Checks the key of a record that has passed all rules, and removes it if it would merge plain rows.
    pub(crate) fn check(
        &mut self,
        parts: &mut MessageParts,
        record: &Row,
        is_change: bool,
    ) -> Result<Verdict, Violation> {
        self.verify_jq(parts, record);
        let is_tombstone = parts.is_tombstone();
        let is_key_only = parts.is_key_only;
        let Some(key) =
            parts.parts.iter_mut().find(|part| part.is_key() && (is_change || part.is_in_message()))
        else {
            return Ok(Verdict::Passed);
        };

        let may_encode_hidden_value = !is_tombstone && (self.has_masks || self.has_drops) && key.is_opaque();
        let problem = if may_encode_hidden_value {
            Some("the key has the value of no column, and may encode a hidden one; name its columns with --key, or as the topic's `key`".to_owned())
        } else if is_tombstone && self.may_show_hidden_value(key) {
            Some("the key of this tombstone may be a hidden value; name its columns with --key, or as the topic's `key`".to_owned())
        } else {
            self.check_identity(key, is_tombstone, is_key_only && (is_change || is_tombstone), is_change)
        };

        match problem {
            None => Ok(Verdict::Passed),
            Some(_) if is_tombstone && self.ignores_deletes => Ok(Verdict::Filtered),
            Some(problem) => {
                self.rejected =
                    Some((self.rejected.as_ref().map_or(0, |(count, _)| *count) + 1, problem.clone()));
                Err(Violation::in_row(problem))
            }
        }
    }

    /// Removes the values that a jq expression may have changed, unless the cleaned record still has them.
    fn verify_jq(&mut self, parts: &mut MessageParts, record: &Row) {
        let is_tombstone = parts.is_tombstone();
        for part in &mut parts.parts {
            let is_key = part.is_key();
            for value in part.values.iter_mut().filter(|value| value.is_unverified) {
                let is_shown = |(_, json): (&str, &str)| {
                    record
                        .fields
                        .iter()
                        .any(|field| !matches!(&*field.name, "key" | "headers") && field.json.contains(json))
                };
                let is_kept = if is_tombstone {
                    !self.has_jq_removed_key
                } else {
                    value.cleaned().is_some_and(is_shown)
                };
                if !is_kept {
                    self.has_jq_removed_key |= is_key;
                    value.remove();
                }
            }
        }
    }

    /// Without a mask, a key of unknown columns passes if it looks like a serial number or a code.
    fn may_show_hidden_value(&self, key: &MessagePart) -> bool {
        let text = &key.original_text;
        let is_code = text.contains(|c: char| c.is_ascii_digit()) && !is_personal(text);
        key.is_unknown && (self.has_masks || self.may_hide && !is_code)
            || key.values.iter().any(|value| value.is_guess && value.has_changed())
    }

    /// Returns why the record cannot reach its row, if so. Also notes a warning, and removes the key of a plain
    /// row if it may stand for several rows.
    fn check_identity(
        &mut self,
        key: &mut MessagePart,
        is_tombstone: bool,
        is_key_only: bool,
        is_change: bool,
    ) -> Option<String> {
        // The row of a change record still has a column that was made of the key.
        let is_needed = |value: &&RepeatedValue| is_tombstone || !is_change || !value.has_derivative;
        let needed = || key.values.iter().filter(is_needed);
        if let Some(value) =
            needed().find(|value| key.is_binary() && value.has_changed() || value.cleaned().is_none())
        {
            let problem = format!("the rules remove {} from the key", value.name);
            let fix = if key.is_binary() { "write keys as text" } else { USE_HASH };
            self.warning
                .get_or_insert_with(|| (format!("{problem}, so deletes cannot reach their rows"), fix));
            if !is_change {
                // The rest of a composite key would stand for several rows.
                key.remove();
            }

            return if is_key_only {
                Some(format!("{problem}, so this delete cannot reach its row; {fix}"))
            } else {
                None
            };
        }

        let is_masked = |value: &&RepeatedValue| {
            value.has_changed() && value.cleaned().is_some_and(|(_, json)| json.starts_with("\"*"))
        };
        let name = needed().find(is_masked)?.name.clone();
        let problem = format!("the rules mask {name} in the key, so different rows may get the same key");
        self.warning.get_or_insert_with(|| (problem.clone(), USE_HASH));

        // The other row may be from any earlier run, so no masked key is known to be unique. A key without names may only
        // choose the partition of a change.
        if is_key_only || is_change && key.has_names() {
            return Some(format!("{problem}; {USE_HASH}"));
        }
        if !is_change {
            key.remove();
        }
        None
    }

    /// Returns a warning if the rules have removed or masked a column of a key.
    pub(crate) fn warning(&self) -> Option<Warning> {
        let (message, hint) = self.warning.as_ref()?;
        Some(Warning::with_hint(message, *hint))
    }
}
