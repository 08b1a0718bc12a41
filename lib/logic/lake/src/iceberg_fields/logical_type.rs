//! Chooses the types of nested fields, UUIDs and local timestamps: from their source's declaration, and from
//! values that do not fit them yet.
//!
//! A new field has the ID 0 until [`assign_ids`] gives it one.

use std::collections::HashSet;

use crate::iceberg_spec::{Field, Type};
use ndjson::Value;
use serde_json::Value as Json;
use typed_json::parse;

use super::mapping::{column_type, new_field};
use super::shred::validate;
use crate::field_stats::FieldStats;
use crate::{Column, ColumnType};

/// Returns the field for a type in the form of `BAREPLANE_COLUMNS`. What Iceberg cannot express, such as a
/// decimal of any length, is JSON text.
pub(crate) fn declared_field(name: &str, declared: &Json) -> Field {
    // A field's comment (`doc`) marks it as JSON text. Elements, keys and values cannot have a comment, so a list or
    // a map that would need one becomes JSON text as a whole.
    let unnamed = |name: &str, declared: &Json| {
        Some(declared_field(name, declared)).filter(|field| field.doc.is_none())
    };
    let parse = || match (declared.as_str(), declared.as_object().and_then(|kinds| kinds.iter().next())) {
        (Some("uuid"), _) => Some(Type::Uuid),
        (Some("local-timestamp"), _) => Some(Type::Timestamp),
        (_, Some((kind, element))) if kind == "list" => {
            Some(Type::List(Box::new(unnamed("element", element)?)))
        }
        (_, Some((kind, pair))) if kind == "map" => {
            let key = Field { required: true, ..unnamed("key", &pair[0])? };
            Some(Type::Map(Box::new([key, unnamed("value", &pair[1])?])))
        }
        (_, Some((kind, Json::Object(members)))) if kind == "struct" && !members.is_empty() => {
            let members: Vec<_> = members.iter().map(|(name, member)| declared_field(name, member)).collect();
            if has_valid_names(&members) { Some(Type::Struct(members)) } else { None }
        }
        _ => None,
    };
    let data_type = declared.as_str().and_then(|word| word.parse().ok()).unwrap_or(ColumnType::Json);
    parse().map_or_else(|| plain_field(name, data_type), |field_type| Field::new(0, name, field_type))
}

fn plain_field(name: &str, data_type: ColumnType) -> Field {
    new_field(0, &Column { name: name.to_owned(), data_type })
}

/// Whether engines that ignore case can tell the members apart.
fn has_valid_names(members: &[Field]) -> bool {
    let mut names = HashSet::new();
    members.iter().all(|member| !member.name.is_empty() && names.insert(member.name.to_lowercase()))
}

/// Whether a column of a declared type can store a value, perhaps with more members or digits.
pub(crate) fn can_store(declared: &Field, value: Value) -> bool {
    let has_zone = |text: &str| text.get(11..).is_some_and(|time| time.contains(['Z', 'z', '+', '-']));
    match declared.field_type {
        Type::Timestamp => !value.text().is_some_and(|text| has_zone(&text)),
        _ => validate(declared, value).is_ok() || widened(declared, value, None).is_some(),
    }
}

/// Returns a nested field with the members and digits that a value needs; `None` if that does not make it fit.
pub(crate) fn widened(field: &Field, value: Value, declared: Option<&Field>) -> Option<Field> {
    let mut wider = field.clone();
    widen(&mut wider, value, declared);
    if validate(&wider, value).is_ok() { Some(wider) } else { None }
}

fn widen(field: &mut Field, value: Value, declared: Option<&Field>) {
    let declared_child = |name: &str| declared?.field_type.children().iter().find(|child| child.name == name);
    match &mut field.field_type {
        Type::Struct(members) => {
            for (name, value) in parse::fields(value).unwrap_or_default() {
                if let Some(member) = members.iter_mut().find(|member| member.name == name) {
                    widen(member, value, declared_child(&name));
                } else if value != Value::Null {
                    members.push(new_member(&name, value, declared_child(&name)));
                    if !has_valid_names(members) {
                        members.pop();
                    }
                }
            }
        }
        Type::List(element) => {
            let items = parse::items(value).unwrap_or_default();
            for item in items {
                widen(element, item, declared_child("element"));
            }
        }
        Type::Map(pair) => {
            let entries = parse::fields(value).unwrap_or_default();
            for (_, item) in entries {
                widen(&mut pair[1], item, declared_child("value"));
            }
        }
        _ => widen_number(field, value, declared),
    }
}

fn widen_number(field: &mut Field, value: Value, declared: Option<&Field>) {
    if validate(field, value).is_ok() {
        return;
    }

    let promoted = declared.map(|declared| declared.field_type.clone());
    let promoted = promoted.filter(|promoted| field.field_type.is_promotable_to(promoted));
    let decimal = column_type(field).and_then(|current| current.widened_for(&value));
    let types = promoted.into_iter().chain(decimal.map(|decimal| plain_field("", decimal).field_type));
    let mut candidates = types.map(|field_type| Field { field_type, ..field.clone() });
    if let Some(wider) = candidates.find(|wider| validate(wider, value).is_ok()) {
        *field = wider;
    }
}

fn new_member(name: &str, value: Value, declared: Option<&Field>) -> Field {
    declared.and_then(|declared| widened(declared, value, None)).unwrap_or_else(|| {
        let mut stats = FieldStats::new(None);
        stats.observe(&value);
        plain_field(name, stats.column_type())
    })
}

/// Numbers the new fields, or all of them, after `last_id`. Siblings come before their children, as in catalogs.
pub(crate) fn assign_ids(fields: &mut [Field], should_replace: bool, last_id: &mut i32) {
    for field in fields.iter_mut().filter(|field| should_replace || field.id == 0) {
        *last_id += 1;
        field.id = *last_id;
    }
    for field in fields {
        assign_ids(field.field_type.children_mut(), should_replace, last_id);
    }
}
