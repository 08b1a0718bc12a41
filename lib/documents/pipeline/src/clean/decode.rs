//! Decodes cleaning rules from YAML. Each rule is a mapping with one key.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use yaml::{Field, Value};

use super::rule::{Dedupe, Hash, RULE_NAMES, Rule, Scalar};
use crate::field_path::FieldPath;
use crate::{defaults, validators};

/// Decodes one rule or a list of rules.
pub(super) fn rules(field: &Field) -> Option<Vec<Rule>> {
    match field.value() {
        Value::Map(_) | Value::Text(_) => rule(field).map(|rule| vec![rule]),
        _ => field.list(rule),
    }
}

/// Returns the rule that a text such as `mask email` probably means.
fn suggested_rule(text: &str) -> Option<String> {
    let mut words = text.split([' ', ',', ':', '=']).filter(|word| !word.is_empty());
    let name = words.next()?;
    let fields = words.collect::<Vec<_>>();
    let list = if fields.is_empty() { "FIELD".to_owned() } else { fields.join(", ") };
    let first = fields.first().unwrap_or(&"FIELD");
    let second = |default| fields.get(1).copied().unwrap_or(default);

    Some(match name {
        "require" | "keep" | "drop" | "trim" | "lower" | "upper" => format!("{name}: [{list}]"),
        "mask" => format!(
            "mask: {{{first}: {}}}",
            Some(second("0")).filter(|n| n.parse::<u8>().is_ok()).unwrap_or("0")
        ),
        "hash" => format!("hash: {{fields: [{list}]}}"),
        "cast" => format!("cast: {{{first}: {}}}", second("int")),
        "rename" => format!("rename: {{{first}: {}}}", second("NEW")),
        _ => return None,
    })
}

pub(crate) fn rule(field: &Field) -> Option<Rule> {
    if let Value::Text(text) = field.value() {
        let example =
            suggested_rule(text).unwrap_or_else(|| "NAME: SETTINGS, such as trim: [name]".to_owned());
        field.report_with_hint("expected a rule, not text", format!("write {example}"));
        return None;
    }

    let entries = field.entries()?;
    let [(name, argument)] = entries.as_slice() else {
        field.report_with_hint("expected one rule", "each rule is an item of the list: - trim: [name]");
        return None;
    };
    Some(match *name {
        "require" => Rule::Require(decode_field_paths(argument)?),
        "keep" => Rule::Keep(decode_field_paths(argument)?),
        "drop" => Rule::Drop(decode_field_paths(argument)?),
        "rename" => Rule::Rename(decode_renames(argument)?),
        "copy" => Rule::Copy(decode_field_map(argument, decode_from_str)?),
        "format" => Rule::Format(decode_field_map(argument, decode_from_str)?),
        "cast" => Rule::Cast(decode_field_map(argument, decode_from_str)?),
        "default" => Rule::Default(decode_field_map(argument, decode_scalar)?),
        "trim" => Rule::Trim(decode_field_paths(argument)?),
        "lower" => Rule::Lower(decode_field_paths(argument)?),
        "upper" => Rule::Upper(decode_field_paths(argument)?),
        "range" => Rule::Range(decode_field_map(argument, decode_from_str)?),
        "match" => Rule::Match(decode_field_map(argument, decode_regex)?),
        "one_of" => {
            Rule::OneOf(decode_field_map(argument, |f| validators::non_empty_list(f, decode_scalar))?)
        }
        "mask" => Rule::Mask(decode_field_map(argument, |f| f.integer(0..=64))?),
        "hash" => Rule::Hash(decode_hash_rule(argument)?),
        "discard" => {
            Rule::Discard(decode_field_map(argument, |f| validators::non_empty_list(f, decode_scalar))?)
        }
        "purge" => Rule::Purge(decode_field_map(argument, validators::positive_span)?),
        "dedupe" => Rule::Dedupe(decode_dedupe_rule(argument)?),
        "jq" => Rule::Jq(decode_jq_expression(argument)?),
        "schema" => Rule::Schema(validators::file(argument)?),
        _ => {
            // Decode the name as a keyword, to reuse the YAML reader's "did you mean" hint.
            let choices = RULE_NAMES.map(|name| (name, ()));
            let name_node = yaml::Node {
                line: 0,
                column: 0,
                value: Value::Text((*name).to_owned()),
                boolean_spelling: None,
            };

            let problems = yaml::Problems::default();
            Field::root(&name_node, &problems).one_of(&choices);
            match problems.into_sorted().into_iter().next() {
                Some(yaml::Problem { message, hint: Some(hint), .. }) => {
                    argument.report_with_hint(message, hint);
                }
                Some(problem) => argument.report(problem.message),
                None => argument.report("unknown rule"),
            }
            return None;
        }
    })
}

/// Decodes a non-empty mapping from distinct field paths to values.
fn decode_field_map<T>(field: &Field, read: impl Fn(&Field) -> Option<T>) -> Option<BTreeMap<FieldPath, T>> {
    let mut values_by_path = BTreeMap::new();
    let entries = field.entries()?;
    for (name, entry) in &entries {
        match name.parse::<FieldPath>() {
            Ok(path) if values_by_path.contains_key(&path) => entry.report(format!("`{path}` occurs twice")),
            Ok(path) => {
                if let Some(value) = read(entry) {
                    values_by_path.insert(path, value);
                }
            }
            Err(message) => entry.report(message),
        }
    }

    if entries.is_empty() {
        field.report("at least one field is required");
    }
    Some(values_by_path)
}

/// Decodes a non-empty list of distinct field paths.
fn decode_field_paths(field: &Field) -> Option<Vec<FieldPath>> {
    let paths: Vec<FieldPath> = validators::non_empty_list(field, decode_from_str)?;
    for (n, path) in paths.iter().enumerate() {
        if paths[..n].contains(path) {
            field.report(format!("`{path}` occurs twice"));
        }
    }
    Some(paths)
}

/// Decodes a mapping of old to new names. Rejects nested paths on the same side, because the result would
/// depend on their order.
fn decode_renames(field: &Field) -> Option<BTreeMap<FieldPath, FieldPath>> {
    let renames = decode_field_map(field, decode_from_str)?;
    let new_names: BTreeSet<&FieldPath> = renames.values().collect();
    for side in [renames.keys().collect(), new_names] {
        let nested = side.iter().find_map(|path| {
            let outer = side.iter().find(|other| path != *other && path.is_within(other))?;
            Some((path, outer))
        });
        if let Some((nested, outer)) = nested {
            field.report_with_hint(
                format!("`{nested}` is inside `{outer}`"),
                "two rules, one after the other",
            );
        }
    }

    Some(renames)
}

fn decode_from_str<T: FromStr<Err: Display>>(field: &Field) -> Option<T> {
    field.parse()
}

/// Decodes a string, an integer or a boolean.
fn decode_scalar(field: &Field) -> Option<Scalar> {
    match field.value() {
        Value::Boolean(flag) => Some(Scalar::Bool(*flag)),
        Value::Number(_) => field.integer(i64::MIN..=i64::MAX).map(Scalar::Int),
        Value::Text(text) => Some(Scalar::Text(text.clone())),
        other => {
            field.report(format!("expected text, a whole number or a boolean, not {}", other.type_name()));
            None
        }
    }
}

/// Decodes a regular expression and checks that it compiles.
fn decode_regex(field: &Field) -> Option<String> {
    let pattern = field.text()?;
    match regex::Regex::new(&pattern) {
        Ok(_) => Some(pattern),
        Err(error) => {
            let message = error.to_string();
            let message = message.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default();
            field.report(format!(
                "not a valid regular expression: {}",
                message.trim().trim_start_matches("error: ")
            ));
            None
        }
    }
}

/// Decodes a jq expression and checks that it parses.
fn decode_jq_expression(field: &Field) -> Option<String> {
    let expression = field.text()?;
    match jq::Filter::parse(&expression) {
        Ok(_) => Some(expression),
        Err(message) => {
            field.report(message);
            None
        }
    }
}

fn decode_hash_rule(field: &Field) -> Option<Hash> {
    let mut keys = field.mapping()?;
    let fields = keys.required("fields", decode_field_paths);
    let key = keys.optional("key", Field::parse);
    keys.finish();
    Some(Hash { fields: fields?, key })
}

fn decode_dedupe_rule(field: &Field) -> Option<Dedupe> {
    let mut keys = field.mapping()?;
    let key = keys.required("key", decode_field_paths);
    let max_keys = keys.optional("last", |f| f.integer(1..=10_000_000));
    let within = keys.optional("within", validators::positive_span);
    let time = keys.optional("time", decode_from_str);
    keys.finish();

    match (max_keys, within, &time) {
        (None, None, _) => {
            field.report("missing how long keys are remembered: last: N, or within: 10m with time: FIELD");
        }
        (_, Some(_), None) => {
            field.report_with_hint("missing: the field that says when a row happened", "time: FIELD");
        }
        (_, None, Some(_)) => field.report("`time` needs `within`"),
        _ => {}
    }

    Some(Dedupe { key: key?, last: max_keys.unwrap_or_else(defaults::dedupe_last), within, time })
}
