//! Applies a table's cleaning rules: to its rows by running record-clean, and to its columns.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use pipeline::clean::{Cast, FieldPath, Rule, Scalar};
use process::{ProcessExit, RunOptions};
use records::Reject;
use serde_json::value::{RawValue, to_raw_value};
use streaming_records::SourceColumns;

use crate::ColumnTrace;

const CONTEXT: &str = "applying its rules";

/// The result of cleaning rows.
#[derive(Debug, Default)]
pub struct Cleaned {
    /// The rows that have passed, one a line.
    pub lines: Vec<u8>,
    /// The rows that break a rule.
    pub rejects: Vec<Reject>,
}

/// Cleans rows or change records of a table with these columns.
///
/// # Errors
/// Fails if record-clean cannot be run, or refuses the rules.
pub fn clean(rules: &[Rule], columns: &SourceColumns, lines: Vec<u8>) -> cli::Result<Cleaned> {
    if rules.is_empty() || lines.is_empty() {
        return Ok(Cleaned { lines, rejects: Vec::new() });
    }
    let reject_file = tempfile::NamedTempFile::new().context(CONTEXT)?;
    let mut command = Command::new("record-clean");
    command
        .arg("--reject")
        .arg(reject_file.path())
        .arg("--rule")
        .arg(serde_json::to_string(rules).invalid(CONTEXT)?);
    command.env(SourceColumns::VARIABLE, serde_json::to_string(columns).invalid(CONTEXT)?);
    let options = RunOptions {
        timeout: Duration::from_mins(5),
        max_output_bytes: usize::MAX / 2,
        input: lines,
        must_finish: true,
    };
    let output = process::run(&mut command, &options).context(CONTEXT)?;
    let messages = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    match output.exit {
        ProcessExit::Code(0) => {}
        ProcessExit::Code(2) => {
            return Err(Error::invalid(CONTEXT, messages).hint("correct the table's rules in the document"));
        }
        _ => return Err(Error::unavailable(CONTEXT, format!("record-clean has failed: {messages}"))),
    }
    let rejects = std::fs::read_to_string(reject_file.path()).context(CONTEXT)?;
    let mut rejects: Vec<_> = rejects.lines().map(parse_reject).collect::<Result<_, _>>().invalid(CONTEXT)?;
    if !rejects.is_empty() {
        let trace = ColumnTrace::new(rules, columns);
        let safe_columns = trace.safe_columns();
        if safe_columns.len() < columns.columns.len() {
            rejects.iter_mut().for_each(|reject| redact(reject, &safe_columns));
        }
    }
    Ok(Cleaned { lines: output.stdout, rejects })
}

/// Removes all but these columns from a rejected row or change, whose topic has the same readers as the cleaned ones.
fn redact(reject: &mut Reject, columns: &[&str]) {
    type Object = BTreeMap<String, Box<RawValue>>;
    let redacted = |change: Box<RawValue>| {
        let is_change = message::change::is_change(change.get().as_bytes());
        let mut change: Object = serde_json::from_str(change.get()).ok()?;
        change.retain(|name, _| is_change || columns.contains(&name.as_str()));
        for (_, image) in
            change.iter_mut().filter(|(name, _)| is_change && matches!(name.as_str(), "before" | "after"))
        {
            if let Some(mut row) = serde_json::from_str::<Option<Object>>(image.get()).ok()? {
                row.retain(|name, _| columns.contains(&name.as_str()));
                *image = to_raw_value(&row).ok()?;
            }
        }
        to_raw_value(&change).ok()
    };
    (reject.row, reject.row_text, reject.row_b64) = (reject.row.take().and_then(redacted), None, None);
}

fn parse_reject(line: &str) -> serde_json::Result<Reject> {
    #[derive(serde::Deserialize)]
    #[serde(remote = "Reject")]
    struct Fields {
        line: u64,
        field: Option<String>,
        rule: Option<String>,
        error: String,
        row: Option<Box<RawValue>>,
        row_text: Option<String>,
        row_b64: Option<String>,
        row_bytes: u64,
    }
    Fields::deserialize(&mut serde_json::Deserializer::from_str(line))
}

/// Returns the columns and the key that rows have after these rules. A jq expression is taken to keep them.
///
/// # Errors
/// Fails if a rule removes or masks a column of the key.
pub fn cleaned_columns(rules: &[Rule], source: &SourceColumns) -> cli::Result<SourceColumns> {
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
    Ok(table)
}

fn is_column(path: &FieldPath, name: &str) -> bool {
    path.nested_names().is_empty() && path.top_level_name() == name
}

/// Gives a column a type, and adds it if need be. The column of a nested field is JSON.
fn set_type(table: &mut SourceColumns, path: &FieldPath, column_type: &str) {
    let name = path.top_level_name();
    let column = (name.to_owned(), if is_column(path, name) { column_type } else { "json" }.to_owned());
    table.logical_types.remove(name);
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
            pairs.iter().for_each(|(from, to)| copy_column((&before, from), table, to));
            for name in &mut table.key {
                if let Some((_, to)) = pairs.iter().find(|(from, _)| is_column(from, name)) {
                    to.top_level_name().clone_into(name);
                }
            }
        }
        Rule::Copy(pairs) => {
            pairs.iter().for_each(|(to, from)| copy_column((&table.clone(), from), table, to));
        }
        Rule::Format(templates) => templates.keys().for_each(|path| set_type(table, path, "string")),
        Rule::Mask(_) | Rule::Hash(_) => {
            rule.fields().into_iter().for_each(|path| set_type(table, path, "string"));
        }
        Rule::Cast(casts) => casts.iter().for_each(|(path, cast)| set_type(table, path, &cast_type(cast))),
        Rule::Default(values) => {
            for (path, value) in values {
                match value {
                    _ if table.type_of(path.top_level_name()).is_some() => {}
                    Scalar::Int(_) => set_type(table, path, "int"),
                    Scalar::Bool(_) => set_type(table, path, "bool"),
                    Scalar::Text(_) => set_type(table, path, "string"),
                }
            }
        }
        _ => {}
    }
}

fn copy_column((source, from): (&SourceColumns, &FieldPath), table: &mut SourceColumns, to: &FieldPath) {
    let (old_name, new_name) = (from.top_level_name(), to.top_level_name());
    let Some(column_type) = source.type_of(old_name) else { return };
    set_type(table, to, column_type);
    let logical_type =
        source.logical_types.get(old_name).filter(|_| is_column(from, old_name) && is_column(to, new_name));
    table.logical_types.extend(logical_type.map(|logical_type| (new_name.to_owned(), logical_type.clone())));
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
}
