//! Collects the fields that the options name, so that one pass over a row extracts them all.

use cli::Context;

use crate::changes::{self, ChangeReader};
use crate::parse::FieldRef;

/// Registers the fields to extract from a row (side 0) and from its join partner (side 1).
#[derive(Default)]
pub(super) struct FieldRegistry {
    pub(super) field_selectors: [ndjson::FieldSelector; 2],
    joined_topic: Option<String>,
    has_message_input: bool,
    pub(super) expected_fields: ndjson::FieldNameChecker,
    /// The same fields, as they are selected in the row of a change record.
    row_selectors: [ndjson::FieldSelector; 2],
    /// Whether a field is a column, rather than a field of a change record itself.
    has_column: bool,
    /// Whether a field tells the kind of a flattened change.
    has_marker: bool,
}

impl FieldRegistry {
    pub(super) fn new(joined_topic: Option<String>, has_message_input: bool) -> Self {
        Self { joined_topic, has_message_input, ..Self::default() }
    }

    /// Registers a field that `option` names. If W is the joined topic, `W.amount` and `/W/amount` are fields of the joined row.
    pub(super) fn register(&mut self, option: &'static str, path: &str) -> cli::Result<FieldRef> {
        match self.joined_topic.as_ref().and_then(|topic| pipeline::Join::field_of(topic, path)) {
            Some(joined_path) => self.register_on_side(option, 1, joined_path),
            None => self.register_on_side(option, 0, path),
        }
    }

    pub(super) fn register_all<'a>(
        &mut self,
        option: &'static str,
        paths: impl Iterator<Item = &'a String>,
    ) -> cli::Result<Vec<FieldRef>> {
        paths.map(|path| self.register(option, path)).collect()
    }

    pub(super) fn register_on_side(
        &mut self,
        option: &'static str,
        side: usize,
        path: &str,
    ) -> cli::Result<FieldRef> {
        let full_path = self.path_in_line(path);
        let slot = self.field_selectors[side].select(&full_path).invalid("reading arguments")?;
        self.row_selectors[side].select(path).invalid("reading arguments")?;

        self.has_marker |= matches!(path, "__op" | "__deleted");
        self.has_column |= !changes::is_envelope_path(path);
        if side == 0 {
            self.expected_fields.add_field(option, &full_path).invalid("reading arguments")?;
        }
        Ok(FieldRef { side, slot, path: path.to_owned() })
    }

    fn path_in_line(&self, path: &str) -> String {
        if !self.has_message_input {
            return path.to_owned();
        }
        if path.starts_with('/') { format!("/value{path}") } else { format!("value.{path}") }
    }

    /// Returns the reader of change records, unless the job aggregates these records themselves. Must follow
    /// the registration of all fields of the row.
    pub(super) fn change_reader(&mut self) -> cli::Result<Option<ChangeReader>> {
        if !self.has_column {
            return Ok(None);
        }

        let paths = ["op", "payload.op", "__op", "__deleted"].map(|path| self.path_in_line(path));
        let mut op_slots = [[0; 4]; 2];
        for (selector, slots) in self.field_selectors.iter_mut().zip(&mut op_slots) {
            for (path, slot) in paths.iter().zip(slots) {
                *slot = selector.select(path).invalid("reading arguments")?;
            }
        }

        Ok(Some(ChangeReader {
            row_selectors: self.row_selectors.clone(),
            op_slots,
            keeps_flattened: self.has_marker,
        }))
    }

    /// Registers a field of the Kafka message record itself, such as `topic`, outside its value.
    pub(super) fn register_envelope(&mut self, path: &str) -> cli::Result<FieldRef> {
        let slot = self.field_selectors[0].select(path).invalid("reading arguments")?;
        Ok(FieldRef { side: 0, slot, path: path.to_owned() })
    }
}
