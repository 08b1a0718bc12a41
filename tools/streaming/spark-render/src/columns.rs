//! Tells a job how the cleaning rules of a NiFi source change the columns of its Avro schema.

use pipeline::clean::{Cast, FieldPath, Rule, Scalar};
use serde_json::{Value, json};

/// Returns an edit for each rule that has any effect on columns. NiFi's rules name only top-level fields.
pub(crate) fn edits(rules: &[Rule]) -> Vec<Value> {
    rules.iter().filter_map(edit).collect()
}

fn edit(rule: &Rule) -> Option<Value> {
    let name = |path: &FieldPath| path.top_level_name().to_owned();
    let texts = |paths: Vec<&FieldPath>| paths.into_iter().map(|path| (name(path), "string")).collect();
    let (verb, argument): (_, Value) = match rule {
        Rule::Keep(paths) => ("keep", paths.iter().map(name).collect()),
        Rule::Drop(paths) => ("drop", paths.iter().map(name).collect()),
        Rule::Rename(pairs) => ("rename", pairs.iter().map(|(from, to)| (name(from), name(to))).collect()),
        Rule::Copy(pairs) => ("copy", pairs.iter().map(|(to, from)| (name(to), name(from))).collect()),
        Rule::Format(templates) => ("set", texts(templates.keys().collect())),
        Rule::Mask(_) | Rule::Hash(_) => ("set", texts(rule.fields())),
        Rule::Cast(casts) => {
            ("set", casts.iter().map(|(path, cast)| (name(path), cast_type(cast))).collect())
        }
        Rule::Default(values) => {
            ("add", values.iter().map(|(path, value)| (name(path), scalar_type(value))).collect())
        }
        _ => return None,
    };
    Some(json!([verb, argument]))
}

fn cast_type(cast: &Cast) -> String {
    match cast {
        Cast::Decimal(Some((precision, scale))) => format!("decimal({precision},{scale})"),
        Cast::Decimal(None) => "decimal".to_owned(),
        Cast::Int => "bigint".to_owned(),
        Cast::Bool => "boolean".to_owned(),
        Cast::Text => "string".to_owned(),
        Cast::Timestamp(_) => "timestamp".to_owned(),
    }
}

fn scalar_type(value: &Scalar) -> &'static str {
    match value {
        Scalar::Int(_) => "bigint",
        Scalar::Bool(_) => "boolean",
        Scalar::Text(_) => "string",
    }
}
