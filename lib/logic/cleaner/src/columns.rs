//! Applies the rules to the names and types of a table's columns.

use std::collections::BTreeMap;

use fault::Error;
use pipeline::clean::{Cast, FieldPath, Hash, Rule, Scalar};
use streaming_records::SourceColumns;

use crate::expression;

const CONTEXT: &str = "applying its rules";

/// Returns the columns and the key that rows have after these rules. A jq expression is taken to keep them.
///
/// # Errors
/// Fails if a rule removes or masks a column of the key.
pub fn cleaned_columns(rules: &[Rule], source: &SourceColumns) -> fault::Result<SourceColumns> {
    let mut table = source.clone();
    for rule in rules {
        apply_rule(rule, &mut table);
        let is_masked =
            |name: &str| matches!(rule, Rule::Mask(paths) if paths.keys().any(|path| is_column(path, name)));
        if let Some(name) = table.key.iter().find(|name| table.type_of(name).is_none() || is_masked(name)) {
            return Err(Error::invalid(
                CONTEXT,
                format!("after `{}`, {name} no longer identifies a row", rule.name()),
            )
            .hint("keep the columns of the key, or use `hash` for them"));
        }
    }

    let names: Vec<String> = table.names().cloned().collect();
    table.collations.retain(|name, _| names.contains(name));
    Ok(table)
}

/// Returns the columns of a message's row after any rules; `None` if they cannot be known. The key is empty if a rule
/// has made it unfit to identify a row.
pub(crate) fn message_columns(
    rules: &[Rule],
    source: &SourceColumns,
    scope: RuleScope,
) -> Option<SourceColumns> {
    let mut table = source.clone();
    for rule in rules {
        let mut unfit_columns = Vec::new();
        if let Rule::Jq(text) = rule {
            let changes = expression::field_changes(text)?;
            for path in changes.assigned.iter().chain(&changes.deleted) {
                match scope.resolve(path, &table) {
                    Target::Row => return None,
                    Target::Column(column) => unfit_columns.push(column),
                    Target::Other => {}
                }
            }
            // The type of an assigned column is unknown, so it is left out too.
            apply_rule(&Rule::Drop(unfit_columns.clone()), &mut table);
        } else if let Some(rule) = scope.row_rule(rule, &table).ok()? {
            apply_rule(&rule, &mut table);
            if let Rule::Mask(paths) = rule {
                unfit_columns.extend(paths.into_keys());
            }
        }

        let is_unfit = |name: &String| {
            let is_never_typed = source.type_of(name).is_none() && source.key.contains(name);
            let is_removed = table.type_of(name).is_none() && !is_never_typed;
            is_removed || unfit_columns.iter().any(|path| path.top_level_name() == name)
        };
        if table.key.iter().any(is_unfit) {
            table.key.clear();
            table.former_keys.clear();
        }
    }

    let names: Vec<String> = table.names().cloned().collect();
    table.logical_types.retain(|name, _| names.contains(name));
    table.collations.retain(|name, _| names.contains(name));
    Some(table)
}

/// The record in which the fields of the rules are looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RuleScope {
    /// A plain row, or a change record with its rows.
    Row,
    /// A message whose `value` is a plain row.
    Message,
}

/// The thing that a rule's field names.
enum Target {
    /// The whole row, such as `after`.
    Row,
    /// A column, or a field inside it.
    Column(FieldPath),
    /// A field of the message or the change record that is not the row.
    Other,
}

/// A rule moves values between the row and what surrounds it.
struct UnknownColumns;

impl RuleScope {
    fn resolve(self, path: &FieldPath, table: &SourceColumns) -> Target {
        let is_column = |name: &str| table.type_of(name).is_some();
        let is_wrapper = |name: &&str| matches!(*name, "value" | "payload" | "after") && !is_column(name);

        let mut depth = 0;
        if self == Self::Message {
            if path.top_level_name() != "value" {
                return Target::Other;
            }
            depth = 1;
        }

        depth += path.names().skip(depth).take_while(is_wrapper).count();

        let Some(column) = path.skip(depth) else { return Target::Row };
        let name = column.top_level_name();
        if matches!(name, "record" | "op" | "before" | "unchanged" | "json_nulls" | "src") && !is_column(name)
        {
            return Target::Other;
        }
        Target::Column(column)
    }

    /// Returns the part of a rule that changes columns, with paths that start at the row.
    fn row_rule(self, rule: &Rule, table: &SourceColumns) -> Result<Option<Rule>, UnknownColumns> {
        let keeps_row = |path: &FieldPath| matches!(self.resolve(path, table), Target::Row);
        let rule = match rule {
            Rule::Keep(paths) if paths.iter().any(keeps_row) => return Ok(None),
            Rule::Keep(paths) => Rule::Keep(self.row_paths(paths, table)?),
            Rule::Drop(paths) => Rule::Drop(self.row_paths(paths, table)?),
            Rule::Hash(hash) => Rule::Hash(Hash { fields: self.row_paths(&hash.fields, table)?, key: None }),
            Rule::Mask(ends) => Rule::Mask(self.row_settings(ends, table)?),
            Rule::Cast(casts) => Rule::Cast(self.row_settings(casts, table)?),
            Rule::Default(values) => Rule::Default(self.row_settings(values, table)?),
            Rule::Format(templates) => Rule::Format(self.row_settings(templates, table)?),
            Rule::Rename(pairs) => Rule::Rename(self.row_pairs(pairs, table)?),
            Rule::Copy(pairs) => Rule::Copy(self.row_pairs(pairs, table)?),
            _ => return Ok(None),
        };
        Ok(Some(rule))
    }

    fn row_path(self, path: &FieldPath, table: &SourceColumns) -> Result<Option<FieldPath>, UnknownColumns> {
        match self.resolve(path, table) {
            Target::Row => Err(UnknownColumns),
            Target::Column(column) => Ok(Some(column)),
            Target::Other => Ok(None),
        }
    }

    fn row_paths(self, paths: &[FieldPath], table: &SourceColumns) -> Result<Vec<FieldPath>, UnknownColumns> {
        paths.iter().filter_map(|path| self.row_path(path, table).transpose()).collect()
    }

    fn row_settings<T: Clone>(
        self,
        settings: &BTreeMap<FieldPath, T>,
        table: &SourceColumns,
    ) -> Result<BTreeMap<FieldPath, T>, UnknownColumns> {
        let mut row_settings = BTreeMap::new();
        for (path, setting) in settings {
            if let Some(column) = self.row_path(path, table)? {
                row_settings.insert(column, setting.clone());
            }
        }
        Ok(row_settings)
    }

    fn row_pairs(
        self,
        pairs: &BTreeMap<FieldPath, FieldPath>,
        table: &SourceColumns,
    ) -> Result<BTreeMap<FieldPath, FieldPath>, UnknownColumns> {
        let mut row_pairs = BTreeMap::new();
        for (left, right) in pairs {
            match (self.row_path(left, table)?, self.row_path(right, table)?) {
                (Some(left), Some(right)) => _ = row_pairs.insert(left, right),
                (None, None) => {}
                _ => return Err(UnknownColumns),
            }
        }
        Ok(row_pairs)
    }
}

pub(crate) fn is_column(path: &FieldPath, name: &str) -> bool {
    path.nested_names().is_empty() && path.top_level_name() == name
}

/// Gives a column a type, and adds it if need be. The column of a nested field is JSON.
fn set_type(table: &mut SourceColumns, path: &FieldPath, column_type: &str) {
    let name = path.top_level_name();
    let column = (name.to_owned(), if is_column(path, name) { column_type } else { "json" }.to_owned());
    table.logical_types.remove(name);
    table.collations.remove(name);
    match table.columns.iter_mut().find(|(other, _)| other == name) {
        Some(existing) => *existing = column,
        None => table.columns.push(column),
    }
}

fn apply_rule(rule: &Rule, table: &mut SourceColumns) {
    match rule {
        Rule::Keep(paths) => {
            table.columns.retain(|(name, _)| paths.iter().any(|path| path.top_level_name() == name));
        }
        Rule::Drop(paths) => {
            table.columns.retain(|(name, _)| !paths.iter().any(|path| is_column(path, name)));
        }
        Rule::Rename(pairs) => {
            let before = table.clone();
            table.columns.retain(|(name, _)| !pairs.keys().any(|from| is_column(from, name)));
            for (from, to) in pairs {
                copy_column(&before, from, table, to);
            }
            for name in &mut table.key {
                if let Some((_, to)) = pairs.iter().find(|(from, _)| is_column(from, name)) {
                    to.top_level_name().clone_into(name);
                }
            }
        }
        Rule::Copy(pairs) => {
            for (to, from) in pairs {
                copy_column(&table.clone(), from, table, to);
            }
        }
        Rule::Format(templates) => templates.keys().for_each(|path| set_type(table, path, "string")),
        Rule::Mask(_) | Rule::Hash(_) => {
            for path in rule.fields() {
                set_type(table, path, "string");
            }
        }
        Rule::Cast(casts) => casts.iter().for_each(|(path, cast)| set_type(table, path, &cast_type(cast))),
        Rule::Default(values) => {
            for (path, value) in values {
                if table.type_of(path.top_level_name()).is_some() {
                    continue;
                }
                match value {
                    Scalar::Int(_) => set_type(table, path, "int"),
                    Scalar::Bool(_) => set_type(table, path, "bool"),
                    Scalar::Text(_) => set_type(table, path, "string"),
                }
            }
        }
        _ => {}
    }
}

fn copy_column(source: &SourceColumns, from: &FieldPath, table: &mut SourceColumns, to: &FieldPath) {
    let Some(column_type) = source.type_of(from.top_level_name()) else { return };
    set_type(table, to, column_type);

    let is_whole_column = from.nested_names().is_empty() && to.nested_names().is_empty();
    if is_whole_column && let Some(logical_type) = source.logical_types.get(from.top_level_name()) {
        table.logical_types.insert(to.top_level_name().to_owned(), logical_type.clone());
    }
    if is_whole_column && let Some(collation) = source.collations.get(from.top_level_name()) {
        table.collations.insert(to.top_level_name().to_owned(), collation.clone());
    }
}

fn cast_type(cast: &Cast) -> String {
    match cast {
        Cast::Decimal(Some((precision, scale))) => return format!("decimal({precision},{scale})"),
        Cast::Decimal(None) => "decimal",
        Cast::Int => "int",
        Cast::Bool => "bool",
        Cast::Text => "string",
        Cast::Timestamp(_) => "timestamp",
    }
    .to_owned()
}

/// Returns the column in `after.card`, `value.after.card` or `payload.after.card`.
pub(crate) fn column_in(image: &str, path: &FieldPath) -> Option<FieldPath> {
    let depth = path.names().position(|name| !matches!(name, "value" | "payload"))?;
    path.skip(depth + 1).filter(|_| path.names().nth(depth) == Some(image))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_follows_a_rename_and_must_not_be_masked() {
        let source =
            SourceColumns::parse(r#"{"columns":{"id":"int","card":"int","n":"string"},"key":["id"]}"#)
                .unwrap();
        let after = |rules| cleaned_columns(&pipeline::clean::parse(rules).unwrap(), &source);
        let expected =
            SourceColumns::parse(r#"{"columns":{"card":"string","n":"int","k":"int"},"key":["k"]}"#).unwrap();
        assert_eq!(after("[{rename: {id: k}}, {mask: {card: 4}}, {cast: {n: int}}]").unwrap(), expected);
        assert!(after("mask: {id: 1}").is_err() && after("keep: [card]").is_err());
    }

    #[test]
    fn the_columns_of_a_message_follow_the_rules_or_are_unknown() {
        let source = SourceColumns::parse(r#"{"columns":{"id":"int","card":"int"},"key":["id"]}"#).unwrap();
        let unchanged = Some(r#"{"columns":{"id":"int","card":"int"},"key":["id"]}"#);
        let masked = Some(r#"{"columns":{"id":"int","card":"string"},"key":["id"]}"#);
        let only_key = Some(r#"{"columns":{"id":"int"},"key":["id"]}"#);

        for (rules, scope, expected) in [
            ("mask: {card: 4}", RuleScope::Row, masked),
            ("mask: {after.card: 4}", RuleScope::Row, masked),
            ("mask: {value.card: 4}", RuleScope::Message, masked),
            ("rename: {card: c}", RuleScope::Message, unchanged),
            ("[drop: [before], keep: [op, after]]", RuleScope::Row, unchanged),
            ("jq: 'select(.id > 1)'", RuleScope::Row, unchanged),
            ("jq: '.card |= tostring'", RuleScope::Row, only_key),
            ("jq: 'del(.card)'", RuleScope::Row, only_key),
            ("drop: [id]", RuleScope::Row, Some(r#"{"columns":{"card":"int"}}"#)),
            ("mask: {id: 1}", RuleScope::Row, Some(r#"{"columns":{"id":"string","card":"int"}}"#)),
            ("jq: '{a: .id}'", RuleScope::Row, None),
            ("rename: {after: row}", RuleScope::Row, None),
        ] {
            let columns = message_columns(&pipeline::clean::parse(rules).unwrap(), &source, scope);
            assert_eq!(columns, expected.map(|json| SourceColumns::parse(json).unwrap()), "{rules}");
        }
    }
}
