//! Notices a mask or hash whose field the rows do not have.

use ndjson::FieldNameChecker;
use pipeline::clean::FieldPath;

use crate::Wrong;
use crate::row::{Field, Kind, Row, kind};

/// How much a row says about the columns of its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// It has all columns.
    Complete,
    /// It may have only the key.
    Partial,
    /// It lacks the field for a reason of its own.
    None,
}

/// Watches the field of one mask or hash.
#[derive(Debug)]
pub(crate) struct Guard {
    path: FieldPath,
    /// The fields that any rule hides.
    hidden: Vec<FieldPath>,
    /// The field, and those that earlier rules make it of.
    origins: Vec<FieldPath>,
    has_matched: bool,
    /// Set if the current row lacks the field; it counts unless the row is filtered or rejected.
    is_missing: bool,
    has_missed: bool,
    similar: Option<String>,
}

impl Guard {
    pub(crate) fn new(path: FieldPath, hidden: Vec<FieldPath>, origins: Vec<FieldPath>) -> Self {
        Self {
            path,
            hidden,
            origins,
            has_matched: false,
            is_missing: false,
            has_missed: false,
            similar: None,
        }
    }

    /// Looks for the field in a row.
    ///
    /// # Errors
    /// Fails if the row has the value where the rule cannot reach it.
    pub(crate) fn inspect(&mut self, row: &Row, evidence: Evidence) -> Result<(), Wrong> {
        if row.get(&self.path)?.is_some() {
            self.has_matched = true;
            return Ok(());
        }
        let path = self.path.clone();
        let names: Vec<_> = path.names().collect();
        let is_absent = self.is_absent(row, &names).inspect_err(|_| self.has_missed = true);
        if !is_absent.map_err(|why| Wrong::field(&self.path, why))? || self.has_matched {
            return Ok(());
        }
        if self.similar.is_none() && !self.has_missed && evidence != Evidence::None {
            self.similar = similar(row, &self.path);
        }
        self.is_missing |= match evidence {
            Evidence::Complete => true,
            Evidence::Partial => self.similar.is_some() || has_more_than_a_key(row),
            Evidence::None => false,
        };
        Ok(())
    }

    /// False if the field's parent is null, so that there is nothing to hide.
    fn is_absent(&mut self, row: &Row, names: &[&str]) -> Result<bool, String> {
        let Some((name, below)) = names.split_first() else { return Ok(false) };
        let Some(json) = row.field(name) else {
            if row.is_message() {
                self.similar = Some(format!("value.{}", self.path));
                return Err("the value of this message is not a change record".to_owned());
            }
            let is_hidden =
                |other: &str| self.hidden.iter().any(|path| path.names().any(|name| name == other));
            let is_variant = |field: &&Field| folded(&field.name).eq(folded(name)) && !is_hidden(&field.name);
            return match row.fields.iter().find(is_variant).filter(|_| !self.path.is_rare()) {
                Some(field) => {
                    self.similar = Some(field.name.to_string());
                    Err(format!("this row spells it {}", field.name))
                }
                None => Ok(true),
            };
        };
        match kind(json) {
            Kind::Null => Ok(false),
            Kind::Nested if json.starts_with('{') => {
                self.is_absent(&Row::parse(json.as_bytes()).map_err(|wrong| wrong.error)?, below)
            }
            _ if below.last().is_some_and(|last| has_member(json, last)) => {
                Err(format!("{name} is a list or a text, and rules cannot reach into it"))
            }
            _ => Ok(json != "[]"),
        }
    }

    /// Looks for the field in a change that is rejected, perhaps before it came to this rule.
    pub(crate) fn inspect_rejected(&mut self, record: &Row, after: &Row) {
        let has_origin = |row: &Row| self.origins.iter().any(|path| row.field(path.first()).is_some());
        self.has_missed |= !has_origin(record) && !has_origin(after);
    }

    /// Ends a row.
    pub(crate) fn finish(&mut self, is_written: bool) {
        self.has_missed |= std::mem::take(&mut self.is_missing) && is_written;
    }

    /// Whether rows lacked the field, and none had it.
    pub(crate) fn is_unmatched(&self) -> bool {
        self.has_missed && !self.has_matched && !self.path.is_rare()
    }

    pub(crate) fn error(&self, doing: &str, rule: &str) -> cli::Error {
        let path = &self.path;
        let guess = self.similar.as_ref().map(|name| format!("did you mean {name}? ")).unwrap_or_default();
        cli::Error::invalid(doing, format!("{rule}: the rows have no field {path}"))
            .hint(format!("{guess}if {path} is just rare, use {}", path.pointer()))
    }
}

/// Whether JSON, or a text with JSON in it, has a member of this name at any depth.
fn has_member(json: &str, name: &str) -> bool {
    json.contains(&format!("\"{name}\"")) || json.contains(&format!("\"{name}\\\""))
}

/// A name without case and separators.
fn folded(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|c| !matches!(c, '_' | '-' | ' ')).flat_map(char::to_lowercase)
}

/// Finds a field that may be meant: a slip of the pen, or `card_number` for `card`.
fn similar(row: &Row, path: &FieldPath) -> Option<String> {
    let mut named = FieldNameChecker::new();
    named.add_field("", &path.to_string()).ok()?;
    if let Err(mistaken) = named.check_lines(row.json().as_bytes(), true) {
        return Some(mistaken.suggestion);
    }
    let wanted: String = folded(path.first()).collect();
    let overlaps = |field: &&Field| {
        let name: String = folded(&field.name).collect();
        let is_long = name.len().min(wanted.len()) >= 4;
        is_long && name != wanted && (name.contains(&wanted) || wanted.contains(&name))
    };
    row.fields.iter().filter(|field| !may_be_key(field)).find(overlaps).map(|field| field.name.to_string())
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

/// Debezium fills the other columns of a key-only row with null, 0 or empty text.
fn may_be_key(field: &Field) -> bool {
    let name = field.name.to_lowercase();
    name.ends_with("id")
        || name.ends_with("key")
        || matches!(&*field.json, "null" | "\"\"" | "false" | "0.0")
        || field.json.parse::<i32>().is_ok()
        || is_uuid(field.json.trim_matches('"'))
}

/// Whether `before` has the whole row. A change record does not say so, and a key may have one text or
/// time beside its numbers, unless that looks like an address or the number of a card or phone.
pub(crate) fn has_more_than_a_key(row: &Row) -> bool {
    let is_personal = |json: &str| {
        let has_many_digits = json.bytes().filter(u8::is_ascii_digit).count() >= 9;
        json.contains('@') || json.starts_with('"') && has_many_digits && !json.contains(':')
    };
    let others: Vec<_> = row.fields.iter().filter(|field| !may_be_key(field)).collect();
    others.len() > 1 || row.fields.len() > 1 && others.iter().any(|field| is_personal(&field.json))
}
