//! Rules of cleaning as processors that work on lines.
//!
//! A row is one line of JSON, as NiFi wrote it: flat, without blanks between its
//! parts, each column there. A quotation mark within a text has a backslash before it,
//! so `,"name":` is found where a field begins and nowhere else. Lines are looked at and
//! cut, never parsed and written anew: every digit stays as the database gave it.

use std::collections::BTreeMap;

use nifi::{escape_regex, is_literal};
use pipeline::clean::{FieldPath, Rule, Scalar};

/// A processor's worth of cleaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Lines this is found in break the rule.
    Reject(String),
    /// Lines this is found in are filtered out.
    Discard(String),
    /// What is found becomes that.
    Replace(String, String),
}

/// A value without parts.
const VALUE: &str = r#"(?:"[^"\\]*+(?:\\.[^"\\]*+)*+"|[^",{}\[\]]*+)"#;

/// What a rule comes to, where NiFi can do exactly that. `columns` are those the row has now, if known.
pub(crate) fn work(rule: &Rule, columns: &mut Option<Vec<String>>) -> Result<Vec<Work>, String> {
    match rule {
        Rule::Require(fields) => {
            let good = |path| Ok(format!("(?!.*{}(?!(?:null|\"\")[,}}]))", key(path)?));
            let missing: Vec<_> = fields.iter().map(good).collect::<Result<_, String>>()?;
            Ok(vec![Work::Reject(format!("^(?:{})", missing.join("|")))])
        }
        Rule::OneOf(fields) => {
            let other =
                |path: &_, values: &Vec<_>| Ok(format!("{}(?!(?:null|{})[,}}])", key(path)?, any(values)?));
            Ok(vec![Work::Reject(either(fields, other)?)])
        }
        Rule::Discard(fields) => {
            let one = |path: &_, values: &Vec<_>| Ok(format!("{}(?:{})[,}}]", key(path)?, any(values)?));
            Ok(vec![Work::Discard(either(fields, one)?)])
        }
        Rule::Default(fields) => fields
            .iter()
            .map(|(path, value)| {
                Ok(Work::Replace(format!("(?<={})null(?=[,}}])", key(path)?), by(value.to_json())?))
            })
            .collect(),
        Rule::Drop(fields) => fields.iter().map(|path| drop(path, columns)).collect(),
        Rule::Keep(fields) => {
            let all =
                columns.clone().ok_or("the resulting columns are unknown: list the source's `columns`")?;
            let kept: Vec<_> = fields.iter().map(top).collect::<Result<_, _>>()?;
            let gone = all.iter().filter(|column| !kept.contains(&column.as_str()));
            gone.map(|column| {
                drop(&format!("/{}", column.replace('~', "~0").replace('/', "~1")).parse()?, columns)
            })
            .collect()
        }
        Rule::Rename(names) => rename(names, columns),
        _ => Err("no NiFi processor does exactly this".into()),
    }
}

fn either<V>(
    fields: &BTreeMap<FieldPath, V>,
    one: impl Fn(&FieldPath, &V) -> Result<String, String>,
) -> Result<String, String> {
    let all: Result<Vec<_>, _> = fields.iter().map(|(path, value)| one(path, value)).collect();
    Ok(all?.join("|"))
}

fn top(path: &FieldPath) -> Result<&str, String> {
    if path.rest().is_empty() {
        Ok(path.first())
    } else {
        Err(format!("`{path}`: NiFi writes database objects as text, so they have no fields"))
    }
}

/// Finds where a field's value begins.
fn key(path: &FieldPath) -> Result<String, String> {
    Ok(format!("[{{,]{}:", escape_regex(&json(top(path)?))))
}

fn json(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Finds one of these values, however a number is written.
fn any(values: &[Scalar]) -> Result<String, String> {
    let one = |value: &Scalar| match value {
        Scalar::Int(0) => Ok("-?0(?:\\.0*)?".to_owned()),
        // From here on a floating number has an exponent.
        Scalar::Int(number) if number.unsigned_abs() < 10_000_000 => Ok(format!("{number}(?:\\.0*)?")),
        Scalar::Int(number) => {
            Err(format!("{number}: NiFi may write numbers from 10000000 on with an exponent"))
        }
        value => Ok(escape_regex(&value.to_json())),
    };
    Ok(values.iter().map(one).collect::<Result<Vec<_>, _>>()?.join("|"))
}

/// What is put in a found text's place: these signs mean something there.
fn by(text: String) -> Result<String, String> {
    if is_literal(&text) && !text.contains(['\\', '$']) {
        Ok(text)
    } else {
        Err(format!("{text}: NiFi cannot put in a text with `$`, `\\`, `#{{` or quotation marks"))
    }
}

fn drop(path: &FieldPath, columns: &mut Option<Vec<String>>) -> Result<Work, String> {
    let name = top(path)?;
    if let Some(columns) = columns {
        columns.retain(|column| column != name);
    }
    let field = format!("{}:{VALUE}", escape_regex(&json(name)));
    Ok(Work::Replace(format!("(?<=^\\{{){field},?|,{field}(?=[,}}])"), String::new()))
}

/// One after the other, so no new name may be an old one.
fn rename(
    names: &BTreeMap<FieldPath, FieldPath>,
    columns: &mut Option<Vec<String>>,
) -> Result<Vec<Work>, String> {
    let columns = columns.as_mut().ok_or("the new name may be taken: list the source's `columns`")?;
    let mut all = Vec::new();
    for (old, new) in names {
        let (from, to) = (top(old)?, top(new)?);
        if columns.iter().any(|column| column == to) {
            return Err(format!("`{to}` already exists when `{from}` is renamed to it"));
        }
        if let Some(column) = columns.iter_mut().find(|column| *column == from) {
            to.clone_into(column);
        }
        let found = format!("(?<=[{{,]){}:", escape_regex(&json(from)));
        all.push(Work::Replace(found, by(format!("{}:", json(to)))?));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(rule: &str, columns: &[&str]) -> Result<Vec<Work>, String> {
        let mut columns =
            (!columns.is_empty()).then(|| columns.iter().map(|&column| column.to_owned()).collect());
        work(&pipeline::clean::parse(rule).unwrap()[0], &mut columns)
    }

    #[test]
    fn what_nifi_does_otherwise_is_refused_with_the_reason() {
        for (rule, why) in [
            ("cast: {a: int}", "no NiFi processor does exactly this"),
            ("drop: [a.b]", "they have no fields"),
            ("keep: [a]", "list the source's `columns`"),
            ("rename: {a: b}", "list the source's `columns`"),
            ("one_of: {a: [10000000]}", "exponent"),
            ("default: {a: \"${b}\"}", "cannot put in"),
        ] {
            assert!(of(rule, &[]).unwrap_err().contains(why), "{rule}");
        }
        assert!(of("rename: {a: b, b: a}", &["a", "b"]).unwrap_err().contains("already exists"));
    }

    #[test]
    fn no_name_of_the_document_is_code_in_a_property() {
        for rule in ["require: [\"${a}#{b}\"]", "discard: {\"#{a}\": [\"${b}\"]}", "drop: [\"${a\"]"] {
            for work in of(rule, &[]).unwrap() {
                let (Work::Reject(text) | Work::Discard(text) | Work::Replace(text, _)) = work;
                assert!(is_literal(&text), "{text}");
            }
        }
    }

    #[test]
    fn to_keep_columns_is_to_drop_the_others() {
        assert_eq!(of("keep: [b]", &["a", "b", "c"]).unwrap().len(), 2);
    }
}
