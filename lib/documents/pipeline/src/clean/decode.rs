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
        Value::Map(_) => rule(field).map(|rule| vec![rule]),
        _ => field.list(rule),
    }
}

pub(crate) fn rule(field: &Field) -> Option<Rule> {
    let entries = field.entries()?;
    let [(name, argument)] = entries.as_slice() else {
        field.report_with_hint("expected one rule", "each rule is an item of the list: - trim: [name]");
        return None;
    };
    Some(match *name {
        "require" => Rule::Require(paths(argument)?),
        "keep" => Rule::Keep(paths(argument)?),
        "drop" => Rule::Drop(paths(argument)?),
        "rename" => Rule::Rename(rename(argument)?),
        "copy" => Rule::Copy(per_field(argument, parsed)?),
        "format" => Rule::Format(per_field(argument, parsed)?),
        "cast" => Rule::Cast(per_field(argument, parsed)?),
        "default" => Rule::Default(per_field(argument, scalar)?),
        "trim" => Rule::Trim(paths(argument)?),
        "lower" => Rule::Lower(paths(argument)?),
        "upper" => Rule::Upper(paths(argument)?),
        "range" => Rule::Range(per_field(argument, parsed)?),
        "match" => Rule::Match(per_field(argument, pattern)?),
        "one_of" => Rule::OneOf(per_field(argument, |f| validators::non_empty_list(f, scalar))?),
        "mask" => Rule::Mask(per_field(argument, |f| f.integer(0..=64))?),
        "hash" => Rule::Hash(hash(argument)?),
        "discard" => Rule::Discard(per_field(argument, |f| validators::non_empty_list(f, scalar))?),
        "purge" => Rule::Purge(per_field(argument, validators::positive_span)?),
        "dedupe" => Rule::Dedupe(dedupe(argument)?),
        "jq" => Rule::Jq(expression(argument)?),
        "schema" => Rule::Schema(validators::file(argument)?),
        _ => {
            // Decode the name as a keyword, to reuse the YAML reader's "did you mean" hint.
            let choices = RULE_NAMES.map(|name| (name, ()));
            let name_node = yaml::Node { line: 0, column: 0, value: Value::Text((*name).to_owned()) };
            let problems = yaml::Problems::default();
            Field::root(&name_node, &problems).one_of(&choices);
            match problems.into_sorted().into_iter().next() {
                Some(yaml::Problem { message, hint: Some(hint), .. }) => {
                    argument.report_with_hint(message, hint);
                }
                Some(name_node) => argument.report(name_node.message),
                None => argument.report("unknown rule"),
            }
            return None;
        }
    })
}

/// Decodes a non-empty mapping from distinct field paths to values.
fn per_field<T>(field: &Field, read: impl Fn(&Field) -> Option<T>) -> Option<BTreeMap<FieldPath, T>> {
    let mut map = BTreeMap::new();
    let entries = field.entries()?;
    for (name, entry) in &entries {
        match name.parse::<FieldPath>() {
            Ok(path) if map.contains_key(&path) => entry.report(format!("`{path}` occurs twice")),
            Ok(path) => drop(read(entry).map(|value| map.insert(path, value))),
            Err(message) => entry.report(message),
        }
    }
    if entries.is_empty() {
        field.report("at least one field is required");
    }
    Some(map)
}

/// Decodes a non-empty list of distinct field paths.
fn paths(field: &Field) -> Option<Vec<FieldPath>> {
    let paths: Vec<FieldPath> = validators::non_empty_list(field, parsed)?;
    for (n, path) in paths.iter().enumerate() {
        if paths[..n].contains(path) {
            field.report(format!("`{path}` occurs twice"));
        }
    }
    Some(paths)
}

/// Decodes a mapping of old to new names. Rejects nested paths on the same side, because the result would
/// depend on their order.
fn rename(field: &Field) -> Option<BTreeMap<FieldPath, FieldPath>> {
    let names = per_field(field, parsed)?;
    let new_names: BTreeSet<&FieldPath> = names.values().collect();
    for side in [names.keys().collect(), new_names] {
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
    Some(names)
}

/// Decodes a value from its string form.
fn parsed<T: FromStr<Err: Display>>(field: &Field) -> Option<T> {
    field.parse()
}

/// Decodes a string, an integer or a boolean.
fn scalar(field: &Field) -> Option<Scalar> {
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
fn pattern(field: &Field) -> Option<String> {
    let text = field.text()?;
    match regex::Regex::new(&text) {
        Ok(_) => Some(text),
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
fn expression(field: &Field) -> Option<String> {
    let text = field.text()?;
    match jq::Filter::parse(&text) {
        Ok(_) => Some(text),
        Err(message) => {
            field.report(message);
            None
        }
    }
}

fn hash(field: &Field) -> Option<Hash> {
    let mut keys = field.mapping()?;
    let fields = keys.required("fields", paths);
    let key = keys.optional("key", Field::parse);
    keys.finish();
    Some(Hash { fields: fields?, key })
}

fn dedupe(field: &Field) -> Option<Dedupe> {
    let mut keys = field.mapping()?;
    let key = keys.required("key", paths);
    let last = keys.optional("last", |f| f.integer(1..=10_000_000));
    let within = keys.optional("within", validators::positive_span);
    let time = keys.optional("time", parsed);
    keys.finish();
    match (last, within, &time) {
        (None, None, _) => {
            field.report("missing how long keys are remembered: last: N, or within: 10m with time: FIELD");
        }
        (_, Some(_), None) => {
            field.report_with_hint("missing: the field that says when a row happened", "time: FIELD");
        }
        (_, None, Some(_)) => field.report("`time` needs `within`"),
        _ => {}
    }
    Some(Dedupe { key: key?, last: last.unwrap_or_else(defaults::dedupe_last), within, time })
}
