//! Schemas, fields and types.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The type of a field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Value", into = "Value")]
pub enum Type {
    /// True or false.
    Boolean,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
    /// A 32-bit floating-point number.
    Float,
    /// A 64-bit floating-point number.
    Double,
    /// A fixed-point number.
    Decimal {
        /// The total number of digits, up to 38.
        precision: u8,
        /// The number of digits after the point.
        scale: u8,
    },
    /// Days since 1970.
    Date,
    /// Microseconds since 1970, without a time zone.
    Timestamp,
    /// Microseconds since 1970 in UTC.
    Timestamptz,
    /// UTF-8 text.
    String,
    /// Microseconds since midnight.
    Time,
    /// A universally unique identifier.
    Uuid,
    /// This number of bytes.
    Fixed(u16),
    /// Any number of bytes.
    Binary,
    /// Named members.
    Struct(Vec<Field>),
    /// Any number of values of the field `element`.
    List(Box<Field>),
    /// Any number of pairs of the fields `key` and `value`.
    Map(Box<[Field; 2]>),
    /// A type of a later format version, in its JSON form.
    Other(Value),
}

const TYPE_NAMES: [(&str, Type); 12] = [
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("date", Type::Date),
    ("timestamp", Type::Timestamp),
    ("timestamptz", Type::Timestamptz),
    ("string", Type::String),
    ("time", Type::Time),
    ("uuid", Type::Uuid),
    ("binary", Type::Binary),
];

impl Type {
    /// Whether this is a struct, a list or a map.
    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Struct(_) | Self::List(_) | Self::Map(_))
    }

    /// Returns the fields directly inside a nested type.
    pub fn children(&self) -> &[Field] {
        match self {
            Self::Struct(members) => members,
            Self::List(element) => std::slice::from_ref(element),
            Self::Map(pair) => &**pair,
            _ => &[],
        }
    }

    /// Returns the fields directly inside a nested type.
    pub fn children_mut(&mut self) -> &mut [Field] {
        match self {
            Self::Struct(members) => members,
            Self::List(element) => std::slice::from_mut(element),
            Self::Map(pair) => &mut **pair,
            _ => &mut [],
        }
    }

    /// Whether files with this type can be read as `wider` without being rewritten.
    pub fn is_promotable_to(&self, wider: &Self) -> bool {
        match (self, wider) {
            (Self::Int, Self::Long) | (Self::Float, Self::Double) => true,
            (
                Self::Decimal { precision, scale },
                Self::Decimal { precision: wider_precision, scale: wider_scale },
            ) => scale == wider_scale && precision <= wider_precision,
            (Self::Struct(_), Self::Struct(_))
            | (Self::List(_), Self::List(_))
            | (Self::Map(_), Self::Map(_)) => {
                let old = self.children();
                let new = wider.children();
                let is_kept = |old: &Field| {
                    new.iter().any(|new| new.id == old.id && old.field_type.is_promotable_to(&new.field_type))
                };
                let is_satisfied =
                    |new: &Field| !new.required || old.iter().any(|old| old.id == new.id && old.required);
                old.iter().all(is_kept) && new.iter().all(is_satisfied)
            }
            _ => self == wider,
        }
    }

    /// Returns the least number of bytes that hold every decimal of a precision.
    pub fn decimal_bytes(precision: u8) -> usize {
        let magnitude_bits = 10_u128.pow(u32::from(precision.min(38))).ilog2() as usize + 1;
        (magnitude_bits + 1).div_ceil(8)
    }

    fn parse_decimal(name: &str) -> Option<Self> {
        let (precision, scale) = name.strip_circumfix("decimal(", ')')?.split_once(',')?;
        let precision = precision.trim().parse().ok()?;
        let scale = scale.trim().parse().ok()?;
        if (1..=38).contains(&precision) && scale <= precision {
            Some(Self::Decimal { precision, scale })
        } else {
            None
        }
    }

    fn parse_fixed(name: &str) -> Option<Self> {
        let length = name.strip_circumfix("fixed[", ']')?.trim().parse().ok();
        length.filter(|length| *length > 0).map(Self::Fixed)
    }

    fn parse_nested(json: &Value) -> Option<Self> {
        let child = |name: &str| {
            let id = json[format!("{name}-id")].as_i64()?.try_into().ok()?;
            let required = name == "key" || json[format!("{name}-required")].as_bool()?;
            Some(Field { required, ..Field::new(id, name, json.get(name)?.clone().into()) })
        };
        match json["type"].as_str()? {
            "struct" => Vec::deserialize(&json["fields"]).ok().map(Self::Struct),
            "list" => Some(Self::List(Box::new(child("element")?))),
            "map" => Some(Self::Map(Box::new([child("key")?, child("value")?]))),
            _ => None,
        }
    }
}

impl From<Value> for Type {
    fn from(json: Value) -> Self {
        let name = json.as_str().unwrap_or_default();
        let named = TYPE_NAMES.into_iter().find(|(other, _)| *other == name).map(|(_, named)| named);
        named
            .or_else(|| Self::parse_decimal(name))
            .or_else(|| Self::parse_fixed(name))
            .or_else(|| Self::parse_nested(&json))
            .unwrap_or(Self::Other(json))
    }
}

impl From<Type> for Value {
    fn from(field_type: Type) -> Self {
        match field_type {
            Type::Other(json) => json,
            Type::Struct(members) => json!({"type": "struct", "fields": members}),
            Type::List(element) => json!({
                "type": "list", "element-id": element.id, "element": element.field_type,
                "element-required": element.required,
            }),
            Type::Map(pair) => json!({
                "type": "map", "key-id": pair[0].id, "key": pair[0].field_type,
                "value-id": pair[1].id, "value": pair[1].field_type, "value-required": pair[1].required,
            }),
            primitive => primitive.to_string().into(),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Self::Fixed(length) => write!(f, "fixed[{length}]"),
            Self::Struct(_) => f.write_str("struct"),
            Self::List(_) => f.write_str("list"),
            Self::Map(_) => f.write_str("map"),
            Self::Other(json) => f.write_str(json.as_str().or(json["type"].as_str()).unwrap_or("unknown")),
            _ => f.write_str(TYPE_NAMES.iter().find(|(_, named)| named == self).map_or("", |(name, _)| name)),
        }
    }
}

/// A column, or a part of a nested one. Data files refer to it by its ID, never by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Field {
    /// The ID, which is never reused within a table.
    pub id: i32,
    /// The current name.
    pub name: String,
    /// Whether null is forbidden.
    pub required: bool,
    /// The type of the values.
    #[serde(rename = "type")]
    pub field_type: Type,
    /// The comment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
    /// The remaining keys, such as `initial-default`.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

impl Field {
    /// Creates an optional field.
    pub fn new(id: i32, name: &str, field_type: Type) -> Self {
        Self { id, name: name.to_owned(), required: false, field_type, doc: None, other: Map::new() }
    }
}

/// One version of a table's columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "type", rename = "struct")]
pub struct Schema {
    /// The ID of this version.
    #[serde(default)]
    pub schema_id: i32,
    /// The fields that form the key of a row; empty if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub identifier_field_ids: Vec<i32>,
    /// The columns, in order.
    pub fields: Vec<Field>,
}

impl Schema {
    /// Returns the top-level field with this ID.
    pub fn field(&self, id: i32) -> Option<&Field> {
        self.fields.iter().find(|field| field.id == id)
    }

    /// Returns the top-level field with this name.
    pub fn field_named(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name)
    }

    /// Returns the fields from a top-level one down through structs to the one with this ID.
    pub fn path_to(&self, id: i32) -> Option<Vec<&Field>> {
        path_to(&self.fields, id)
    }

    /// Returns the highest field ID at any depth.
    pub fn highest_field_id(&self) -> i32 {
        highest_id(&self.fields)
    }
}

fn path_to(fields: &[Field], id: i32) -> Option<Vec<&Field>> {
    fields.iter().find_map(|field| match &field.field_type {
        _ if field.id == id => Some(vec![field]),
        Type::Struct(members) => Some([vec![field], path_to(members, id)?].concat()),
        _ => None,
    })
}

fn highest_id(fields: &[Field]) -> i32 {
    fields.iter().map(|field| field.id.max(highest_id(field.field_type.children()))).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_types_and_keys_that_it_does_not_know() {
        let list = json!({"type": "list", "element-id": 3, "element": "uuid", "element-required": true});
        let json = json!({"type": "struct", "schema-id": 1, "fields": [
            {"id": 1, "name": "a", "required": true, "type": "decimal(9, 2)", "write-default": "1.00"},
            {"id": 2, "name": "b", "required": false, "type": list},
            {"id": 4, "name": "c", "required": false, "type": {
                "type": "map", "key-id": 5, "key": "fixed[3]", "value-id": 6, "value-required": false,
                "value": {"type": "struct", "fields": [{"id": 7, "name": "d", "required": true, "type": "variant"}]},
            }},
        ]});

        let schema: Schema = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(schema.fields[0].field_type, Type::Decimal { precision: 9, scale: 2 });
        assert_eq!(schema.fields[1].field_type.to_string(), "list");
        assert_eq!(schema.highest_field_id(), 7);
        assert_eq!(serde_json::to_value(&schema).unwrap(), json);
    }

    #[test]
    fn a_decimal_grows_only_in_precision() {
        let decimal = |precision, scale| Type::Decimal { precision, scale };
        assert!(decimal(9, 2).is_promotable_to(&decimal(20, 2)));
        assert!(!decimal(9, 2).is_promotable_to(&decimal(20, 3)));
        assert!(!Type::Long.is_promotable_to(&decimal(38, 0)));
    }

    #[test]
    fn a_struct_may_gain_optional_members_but_lose_none() {
        let first = Field::new(2, "a", Type::Int);
        let second = Field::new(3, "b", Type::Uuid);
        let old = Type::Struct(vec![first.clone()]);
        assert!(old.is_promotable_to(&Type::Struct(vec![second.clone(), Field::new(2, "c", Type::Long)])));
        assert!(!old.is_promotable_to(&Type::Struct(vec![second.clone()])));
        assert!(!old.is_promotable_to(&Type::Struct(vec![first, Field { required: true, ..second }])));
    }

    #[test]
    fn sizes_decimals_as_parquet_does() {
        assert_eq!([2, 3, 9, 10, 18, 19, 38].map(Type::decimal_bytes), [1, 2, 4, 5, 8, 9, 16]);
    }
}
