//! Detects a rule that is to hide a field or a row, and whose field the rows do not have, so that a misspelt name leaks
//! no data.

use ndjson::FieldNameChecker;
use pipeline::clean::FieldPath;
use streaming_records::SourceColumns;

use crate::json_text::{JsonKind, json_kind};
use crate::key_layout::is_id_name;
use crate::known_columns::ENVELOPE_FIELDS;
use crate::message_parts::split_at_row;
use crate::row::{Field, Row};
use crate::violation::Violation;

/// The extent to which a row shows which columns its table has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnEvidence {
    Complete,
    /// The row may have only the key columns.
    Partial,
    /// A missing field proves nothing, as in the `before` of an update.
    None,
}

/// What the records of the input are, which tells whether a field that they lack may be optional.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowKind {
    /// Any JSON objects. Each has its own fields.
    Document,
    /// Plain rows that have all columns of their table or file.
    Table,
    Change,
}

/// Tracks whether the field of one step occurs in the input.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub(crate) struct MaskGuard {
    path: FieldPath,
    /// The fields that any rule hides.
    hidden_paths: Vec<FieldPath>,
    /// The field itself, and the fields from which earlier rules derive it.
    origins: Vec<FieldPath>,
    /// True for `drop`, `discard` and `purge`. Their values have no typical form, so only names can show a mistake.
    pub(crate) is_lenient: bool,
    /// True if an earlier rule sets the field, which it may do for only some rows.
    pub(crate) is_derived: bool,
    has_matched: bool,
    /// Set if the current row lacks the field. This counts as a miss unless the row is filtered or rejected.
    is_missing_in_row: bool,
    has_missed: bool,
    suggested_name: Option<String>,
    /// Set if a row that lacks the field seems to have its value elsewhere.
    has_seen_lookalike: bool,
    /// Whether the source table has the field's column, if its columns are known.
    is_source_column: Option<bool>,
}

impl MaskGuard {
    pub(crate) fn new(path: FieldPath, hidden_paths: Vec<FieldPath>, origins: Vec<FieldPath>) -> Self {
        Self {
            path,
            hidden_paths,
            origins,
            is_lenient: false,
            is_derived: false,
            has_matched: false,
            is_missing_in_row: false,
            has_missed: false,
            suggested_name: None,
            has_seen_lookalike: false,
            is_source_column: None,
        }
    }

    /// Forgets what the rows so far have shown.
    pub(crate) fn reset(&mut self) {
        self.has_matched = false;
        self.has_missed = false;
        self.suggested_name = None;
        self.has_seen_lookalike = false;
    }

    pub(crate) fn set_source_columns(&mut self, columns: &SourceColumns) {
        let is_column = |path: &FieldPath| columns.type_of(path.top_level_name()).is_some();
        self.is_source_column = Some(self.origins.iter().any(is_column));
    }

    /// Looks for the field in a row.
    ///
    /// # Errors
    /// Fails if the row has the value where the rule cannot reach it.
    pub(crate) fn inspect(&mut self, row: &Row, evidence: ColumnEvidence) -> Result<(), Violation> {
        if row.get(&self.path)?.is_some() {
            self.has_matched = true;
            return Ok(());
        }

        let path = self.path.clone();
        let names: Vec<_> = path.names().collect();
        let is_absent = self
            .is_absent(row, &names)
            .inspect_err(|_| (self.has_missed, self.has_seen_lookalike) = (true, true));
        if !is_absent.map_err(|reason| Violation::in_field(&self.path, reason))? || self.has_matched {
            return Ok(());
        }

        if self.suggested_name.is_none() && !self.has_missed && evidence != ColumnEvidence::None {
            self.suggested_name = find_similar_field(row, &self.path).filter(|name| !self.is_hidden(name));
        }

        self.is_missing_in_row |= match evidence {
            ColumnEvidence::Complete => true,
            ColumnEvidence::Partial => {
                self.suggested_name.is_some() || !self.is_lenient && has_more_than_a_key(row)
            }
            ColumnEvidence::None => false,
        };
        Ok(())
    }

    /// Whether the field at `names` is absent. Returns `false` if its parent is null, since there is nothing
    /// to hide.
    fn is_absent(&mut self, row: &Row, names: &[&str]) -> Result<bool, String> {
        let Some((name, subpath)) = names.split_first() else { return Ok(false) };
        let Some(json) = row.field(name) else {
            let has_it_as_value = |field: &Field| {
                field.name.starts_with("value") && has_member(&field.json, subpath.last().unwrap_or(name))
            };
            if row.is_message() && (!self.is_lenient || row.fields.iter().any(has_it_as_value)) {
                self.suggested_name = Some(format!("value.{}", self.path));
                return Err("the value of this message is not a change record".to_owned());
            }

            let is_variant = |field: &&Field| {
                let is_same = if self.is_lenient {
                    field.name.eq_ignore_ascii_case(name)
                } else {
                    normalize_name(&field.name).eq(normalize_name(name))
                };
                is_same && !self.is_hidden(&field.name)
            };

            if !self.path.is_rare()
                && let Some(field) = row.fields.iter().find(is_variant)
            {
                self.suggested_name = Some(field.name.to_string());
                return Err(format!("this row spells it {}", field.name));
            }
            if !self.is_lenient && !self.has_matched && !self.has_seen_lookalike && !self.path.is_rare() {
                self.has_seen_lookalike = self.has_lookalike(row, subpath.last().unwrap_or(name));
            }
            return Ok(true);
        };

        match json_kind(json) {
            JsonKind::Null => Ok(false),
            JsonKind::Nested if json.starts_with('{') => {
                self.is_absent(&Row::parse(json.as_bytes()).map_err(|violation| violation.error)?, subpath)
            }
            _ if subpath.last().is_some_and(|last| has_member(json, last)) => {
                Err(format!("{name} is a list or a text, and rules cannot reach into it"))
            }
            _ => Ok(json != "[]"),
        }
    }

    /// Whether a field that no rule hides completely may hold the value that is expected under `name`.
    fn has_lookalike(&self, row: &Row, name: &str) -> bool {
        let is_covered = |field: &Field| {
            self.hidden_paths.iter().any(|path| path.names().last().is_some_and(|last| last == field.name))
        };
        row.fields.iter().any(|field| may_stand_for(field, name) && !is_covered(field))
    }

    fn is_hidden(&self, field_name: &str) -> bool {
        self.hidden_paths.iter().any(|path| path.names().any(|name| name == field_name))
    }

    /// Looks for the field in a rejected change record, which may not have reached this rule.
    pub(crate) fn inspect_rejected(&mut self, record: &Row, after: &Row) {
        if self.is_lenient {
            return;
        }

        let has_origin =
            |row: &Row| self.origins.iter().any(|path| row.field(path.top_level_name()).is_some());
        self.has_missed |= !has_origin(record) && !has_origin(after);
    }

    /// Finishes a row. A missing field counts only if the row was written to the output.
    pub(crate) fn finish_row(&mut self, is_written: bool) {
        self.has_missed |= std::mem::take(&mut self.is_missing_in_row) && is_written;
    }

    /// Whether some rows lacked the field and no row had it.
    pub(crate) fn is_unmatched(&self) -> bool {
        self.has_missed && !self.has_matched && !self.path.is_rare()
    }

    /// Whether the rule more likely names a wrong field than an optional one.
    pub(crate) fn is_likely_wrong(&self, rows: RowKind) -> bool {
        if !self.is_unmatched() {
            return false;
        }

        let has_similar_name = self.suggested_name.is_some();
        if self.is_lenient {
            let lacks_column = match self.is_source_column {
                Some(is_column) => !is_column,
                None => rows != RowKind::Document || has_similar_name,
            };
            return lacks_column && self.names_input_column();
        }

        let lacks_column = match (self.is_source_column, rows) {
            (Some(is_column), _) => !is_column,
            (None, RowKind::Change) => true,
            (None, RowKind::Table) => self.names_input_column(),
            (None, RowKind::Document) => false,
        };
        lacks_column || self.has_seen_lookalike || has_similar_name
    }

    /// Whether the field is one that each complete row of the input must have. A field inside a column may be optional,
    /// and so may the old row and the envelope's own fields.
    fn names_input_column(&self) -> bool {
        let (wrappers, names) = split_at_row(&self.path);
        let [name] = &names[..] else { return false };

        let is_in_old_row = wrappers.iter().any(|wrapper| wrapper == "before");
        !self.is_derived && !is_in_old_row && !ENVELOPE_FIELDS.contains(&name.as_str())
    }

    pub(crate) fn path(&self) -> &FieldPath {
        &self.path
    }

    pub(crate) fn unmatched_error(&self, context: &str, rule: &str) -> fault::Error {
        let path = &self.path;
        let suggestion = self.suggested_name.as_ref().map_or_default(|name| format!("did you mean {name}? "));
        fault::Error::invalid(context, format!("{rule}: the rows have no field {path}"))
            .hint(format!("{suggestion}if {path} is just rare, use {}", path.pointer()))
    }
}

/// Whether a JSON value, or a string that contains JSON, has a member of this name at any depth.
fn has_member(json: &str, name: &str) -> bool {
    json.contains(&format!("\"{name}\"")) || json.contains(&format!("\"{name}\\\""))
}

/// Lowercases a name and removes its separators.
fn normalize_name(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|c| !matches!(c, '_' | '-' | ' ')).flat_map(char::to_lowercase)
}

/// Finds a field that the rule may have meant: a near miss of the name, or `card_number` for `card`.
fn find_similar_field(row: &Row, path: &FieldPath) -> Option<String> {
    let mut name_checker = FieldNameChecker::new();
    name_checker.add_field("", &path.to_string()).ok()?;
    if let Err(misspelling) = name_checker.check_lines(row.json().as_bytes(), true) {
        return Some(misspelling.suggestion);
    }
    let overlaps = |field: &&Field| !may_be_key(field) && names_overlap(&field.name, path.top_level_name());
    row.fields.iter().find(overlaps).map(|field| field.name.to_string())
}

fn names_overlap(first: &str, second: &str) -> bool {
    let first: String = normalize_name(first).collect();
    let second: String = normalize_name(second).collect();
    first.len().min(second.len()) >= 4
        && first != second
        && (first.contains(&second) || second.contains(&first))
}

/// Whether a field may hold the value that a rule expects under `name`: it has a similar name, a member of that
/// name, or a value of that kind.
fn may_stand_for(field: &Field, name: &str) -> bool {
    let has_such_value = if name.to_lowercase().contains("mail") {
        field.json.contains('@')
    } else {
        is_long_number(&field.json)
    };
    let is_nested = field.json.contains('{') && has_member(&field.json, name);
    !may_be_key(field) && (has_such_value || is_nested || names_overlap(&field.name, name))
}

/// Whether a JSON value is a string like a card, account or phone number.
fn is_long_number(json: &str) -> bool {
    json.starts_with('"') && json.bytes().filter(u8::is_ascii_digit).count() >= 9 && !json.contains(':')
}

/// Whether the text of a key looks like an email address or a card, account or phone number.
pub(crate) fn is_personal(text: &str) -> bool {
    text.contains('@') || text.bytes().filter(u8::is_ascii_digit).count() >= 9 && !is_uuid(text)
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

/// Whether a field may belong to a key-only row: it looks like an ID, or holds null, 0 or an empty string,
/// with which Debezium fills the other columns.
fn may_be_key(field: &Field) -> bool {
    is_id_name(&field.name)
        || matches!(&*field.json, "null" | "\"\"" | "false" | "0.0")
        || field.json.parse::<i32>().is_ok()
        || is_uuid(field.json.trim_matches('"'))
}

/// Guesses whether `before` holds the complete row, which a change record does not state. Besides its
/// numbers, a key may have one string or time, unless that looks like an email address or a card or phone
/// number.
pub(crate) fn has_more_than_a_key(row: &Row) -> bool {
    let is_personal = |json: &str| json.contains('@') || is_long_number(json);
    let non_key_fields: Vec<_> = row.fields.iter().filter(|field| !may_be_key(field)).collect();
    non_key_fields.len() > 1
        || row.fields.len() > 1 && non_key_fields.iter().any(|field| is_personal(&field.json))
}
