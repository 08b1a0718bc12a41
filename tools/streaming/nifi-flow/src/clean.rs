//! Translates cleaning rules into regular expressions for NiFi's line-based processors.
//!
//! A row is one line of JSON as NiFi wrote it: flat, without whitespace between tokens, and with every column
//! present. A quotation mark inside a string is escaped, so `,"name":` matches only at the start of a field.
//! Lines are matched and edited, never parsed and serialized again, so numbers keep all their digits. No regex matches an
//! empty line, or one that stands for a mark.

use std::collections::BTreeMap;

use nifi::{escape_regex, is_literal};
use pipeline::clean::{FieldPath, Rule, Scalar};

use crate::source::marks::MARK_LINE;

/// A cleaning operation that one NiFi processor performs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LineOperation {
    /// Rejects the lines that match this regex.
    Reject(String),
    /// Discards the lines that match this regex.
    Discard(String),
    /// Replaces each match of the regex with the second string.
    Replace(String, String),
}

/// A regex that matches a scalar JSON value.
const SCALAR_REGEX: &str = r#"(?:"[^"\\]*+(?:\\.[^"\\]*+)*+"|[^",{}\[\]]*+)"#;

/// Returns the operations for each rule of a source.
pub(crate) fn translate_rules(source: &pipeline::Source) -> Result<Vec<Vec<LineOperation>>, String> {
    let mut after_first_check =
        source.clean.iter().skip_while(|rule| !matches!(rule, Rule::Require(_) | Rule::OneOf(_)));
    if let Some(rule) = after_first_check.find(|rule| matches!(rule, Rule::Drop(_) | Rule::Keep(_))) {
        return Err(format!("{}: a row that an earlier rule rejects would keep these columns", rule.name()));
    }

    let mut columns = if source.columns.is_empty() { None } else { Some(source.columns.clone()) };
    let translate = |rule: &Rule| {
        translate_rule(rule, &mut columns).map_err(|reason| format!("{}: {reason}", rule.name()))
    };
    source.clean.iter().map(translate).collect()
}

/// Fails for a name in `drop` or `discard` that is none of the listed columns, since its regex would hide nothing.
/// A name such as `/card` may be added later.
pub(crate) fn check_hidden_names(source: &pipeline::Source) -> Result<(), String> {
    let mut columns = Some(source.columns.clone());
    for rule in &source.clean {
        for path in rule.fields() {
            let name = path.top_level_name();
            let is_column = columns.iter().flatten().any(|column| column == name);
            if is_hiding(rule) && !is_column && !path.is_rare() {
                return Err(format!(
                    "`{}` names {name}, which is none of its `columns`; correct or remove that name",
                    rule.name()
                ));
            }
        }

        // Only the effect of the rule on `columns` is needed.
        translate_rule(rule, &mut columns)?;
    }
    Ok(())
}

fn is_hiding(rule: &Rule) -> bool {
    matches!(rule, Rule::Drop(_) | Rule::Discard(_))
}

/// Translates a rule into operations, or fails if NiFi has no exact equivalent. `columns` holds the row's
/// current columns, if they are known, and is updated.
fn translate_rule(rule: &Rule, columns: &mut Option<Vec<String>>) -> Result<Vec<LineOperation>, String> {
    if let Some(columns) = columns.as_ref()
        && is_hiding(rule)
    {
        let is_other_case = |path: &&FieldPath| {
            let name = path.top_level_name();
            let is_listed = columns.iter().any(|column| column == name);
            !is_listed && columns.iter().any(|column| column.eq_ignore_ascii_case(name))
        };
        if let Some(path) = rule.fields().into_iter().find(is_other_case) {
            return Err(format!("`columns` spells `{path}` in another case"));
        }
    }

    match rule {
        Rule::Require(fields) => {
            let missing_regex = |path| Ok(format!("(?!.*{}(?!(?:null|\"\")[,}}]))", key_regex(path)?));
            let missing_regexes: Vec<_> = fields.iter().map(missing_regex).collect::<Result<_, String>>()?;
            Ok(vec![LineOperation::Reject(format!(
                "^(?=\\{{)(?!{MARK_LINE})(?:{})",
                missing_regexes.join("|")
            ))])
        }
        Rule::OneOf(fields) => {
            let disallowed_regex = |path: &_, values: &Vec<_>| {
                Ok(format!("{}(?!(?:null|{})[,}}])", key_regex(path)?, values_regex(values)?))
            };
            Ok(vec![LineOperation::Reject(join_alternatives(fields, disallowed_regex)?)])
        }
        Rule::Discard(fields) => {
            let matching_regex = |path: &_, values: &Vec<_>| {
                Ok(format!("{}(?:{})[,}}]", key_regex(path)?, values_regex(values)?))
            };
            Ok(vec![LineOperation::Discard(join_alternatives(fields, matching_regex)?)])
        }
        Rule::Default(fields) => fields
            .iter()
            .map(|(path, value)| {
                Ok(LineOperation::Replace(
                    format!("(?<={})null(?=[,}}])", key_regex(path)?),
                    validate_replacement(value.to_json())?,
                ))
            })
            .collect(),
        Rule::Drop(fields) => fields.iter().map(|path| drop_column(path, columns)).collect(),
        Rule::Keep(fields) => {
            let current_columns =
                columns.clone().ok_or("the resulting columns are unknown: list the source's `columns`")?;
            let retained_columns: Vec<_> = fields.iter().map(top_level_name).collect::<Result<_, _>>()?;
            let removed_columns =
                current_columns.iter().filter(|column| !retained_columns.contains(&column.as_str()));

            removed_columns
                .map(|column| {
                    drop_column(
                        &format!("/{}", column.replace('~', "~0").replace('/', "~1")).parse()?,
                        columns,
                    )
                })
                .collect()
        }
        Rule::Rename(names) => rename_columns(names, columns),
        _ => Err("no NiFi processor does exactly this".into()),
    }
}

fn join_alternatives<V>(
    fields: &BTreeMap<FieldPath, V>,
    to_regex: impl Fn(&FieldPath, &V) -> Result<String, String>,
) -> Result<String, String> {
    let alternatives: Result<Vec<_>, _> = fields.iter().map(|(path, value)| to_regex(path, value)).collect();
    Ok(alternatives?.join("|"))
}

fn top_level_name(path: &FieldPath) -> Result<&str, String> {
    if path.nested_names().is_empty() {
        Ok(path.top_level_name())
    } else {
        Err(format!("`{path}`: NiFi writes database objects as text, so they have no fields"))
    }
}

/// Returns a regex that matches a field's key, up to the start of its value.
fn key_regex(path: &FieldPath) -> Result<String, String> {
    Ok(format!("[{{,]{}:", escape_regex(&json_string(top_level_name(path)?))))
}

fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Returns a regex that matches any of `values`. An integer also matches with a zero fraction.
fn values_regex(values: &[Scalar]) -> Result<String, String> {
    let to_regex = |value: &Scalar| match value {
        Scalar::Int(0) => Ok("-?0(?:\\.0*)?".to_owned()),
        // From 10,000,000 on, NiFi writes a floating-point number with an exponent.
        Scalar::Int(number) if number.unsigned_abs() < 10_000_000 => Ok(format!("{number}(?:\\.0*)?")),
        Scalar::Int(number) => {
            Err(format!("{number}: NiFi may write numbers from 10000000 on with an exponent"))
        }
        value => Ok(escape_regex(&value.to_json())),
    };
    Ok(values.iter().map(to_regex).collect::<Result<Vec<_>, _>>()?.join("|"))
}

/// Validates a replacement string: NiFi would interpret `\`, `$` and expressions in it.
fn validate_replacement(text: String) -> Result<String, String> {
    if is_literal(&text) && !text.contains(['\\', '$']) {
        Ok(text)
    } else {
        Err(format!("{text}: NiFi cannot put in a text with `$`, `\\`, `#{{` or quotation marks"))
    }
}

fn drop_column(path: &FieldPath, columns: &mut Option<Vec<String>>) -> Result<LineOperation, String> {
    let name = top_level_name(path)?;
    if let Some(columns) = columns {
        columns.retain(|column| column != name);
    }
    let field_regex = format!("{}:{SCALAR_REGEX}", escape_regex(&json_string(name)));
    Ok(LineOperation::Replace(format!("(?<=^\\{{){field_regex},?|,{field_regex}(?=[,}}])"), String::new()))
}

/// Renames columns one after the other, so a new name must not be in use yet.
fn rename_columns(
    names: &BTreeMap<FieldPath, FieldPath>,
    columns: &mut Option<Vec<String>>,
) -> Result<Vec<LineOperation>, String> {
    let columns = columns.as_mut().ok_or("the new name may be taken: list the source's `columns`")?;
    let mut operations = Vec::new();
    for (old_path, new_path) in names {
        let old_name = top_level_name(old_path)?;
        let new_name = top_level_name(new_path)?;
        if columns.iter().any(|column| column == new_name) {
            return Err(format!("`{new_name}` already exists when `{old_name}` is renamed to it"));
        }
        if let Some(column) = columns.iter_mut().find(|column| *column == old_name) {
            new_name.clone_into(column);
        }

        let pattern = format!("(?<=[{{,]){}:", escape_regex(&json_string(old_name)));
        operations.push(LineOperation::Replace(
            pattern,
            validate_replacement(format!("{}:", json_string(new_name)))?,
        ));
    }

    Ok(operations)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translate(rule: &str, columns: &[&str]) -> Result<Vec<LineOperation>, String> {
        let mut columns = if columns.is_empty() {
            None
        } else {
            Some(columns.iter().map(|&column| column.to_owned()).collect())
        };
        translate_rule(&pipeline::clean::parse(rule).unwrap()[0], &mut columns)
    }

    #[test]
    fn rejects_rules_without_an_exact_equivalent() {
        for (rule, reason) in [
            ("cast: {a: int}", "no NiFi processor does exactly this"),
            ("drop: [a.b]", "they have no fields"),
            ("keep: [a]", "list the source's `columns`"),
            ("rename: {a: b}", "list the source's `columns`"),
            ("one_of: {a: [10000000]}", "exponent"),
            ("default: {a: \"${b}\"}", "cannot put in"),
        ] {
            assert!(translate(rule, &[]).unwrap_err().contains(reason), "{rule}");
        }

        assert!(translate("rename: {a: b, b: a}", &["a", "b"]).unwrap_err().contains("already exists"));
    }

    #[test]
    fn escapes_nifi_expressions_in_names_and_values() {
        for rule in ["require: [\"${a}#{b}\"]", "discard: {\"#{a}\": [\"${b}\"]}", "drop: [\"${a\"]"] {
            for operation in translate(rule, &[]).unwrap() {
                let (LineOperation::Reject(text)
                | LineOperation::Discard(text)
                | LineOperation::Replace(text, _)) = operation;
                assert!(is_literal(&text), "{text}");
            }
        }
    }

    #[test]
    fn a_name_that_hides_something_is_compared_with_the_listed_columns() {
        assert!(translate("drop: [Pin]", &["id", "pin"]).unwrap_err().contains("another case"));
        let check = |columns: &str| {
            let document = pipeline::parse(&format!(
                "{{version: 1, name: a, databases: {{d: {{url: 'sqlite:d'}}}}, topics: {{V: {{}}}}, sources: [{{name: s, from: d,
                  table: t, to: V, columns: [{columns}], clean: [{{discard: {{kind: [x]}}}}, {{drop: [pin]}}, {{require: [n]}}]}}]}}"
            ));
            check_hidden_names(&document.unwrap().sources[0])
        };
        assert_eq!(check("kind, pin"), Ok(()));
        assert!(check("kind, pin_code").unwrap_err().contains("`drop` names pin"));
        assert!(check("sort, pin").unwrap_err().contains("`discard` names kind"));
    }

    #[test]
    fn keep_drops_all_other_columns() {
        assert_eq!(translate("keep: [b]", &["a", "b", "c"]).unwrap().len(), 2);
    }
}
