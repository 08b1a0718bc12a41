//! Schemas, fields and types.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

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
    /// A nested or other type, in its JSON form.
    Other(Value),
}

const TYPE_NAMES: [(&str, Type); 9] = [
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("date", Type::Date),
    ("timestamp", Type::Timestamp),
    ("timestamptz", Type::Timestamptz),
    ("string", Type::String),
];

impl Type {
    /// Whether files with this type can be read as `wider` without being rewritten.
    pub fn is_promotable_to(&self, wider: &Self) -> bool {
        match (self, wider) {
            (Self::Int, Self::Long) | (Self::Float, Self::Double) => true,
            (
                Self::Decimal { precision, scale },
                Self::Decimal { precision: wider_precision, scale: wider_scale },
            ) => scale == wider_scale && precision <= wider_precision,
            _ => self == wider,
        }
    }

    /// Returns the least number of bytes that hold every decimal of a precision.
    pub fn decimal_bytes(precision: u8) -> usize {
        let magnitude_bits = 10_u128.pow(u32::from(precision.min(38))).ilog2() as usize + 1;
        (magnitude_bits + 1).div_ceil(8)
    }

    fn parse_decimal(name: &str) -> Option<Self> {
        let (precision, scale) = name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
        let (precision, scale) = (precision.trim().parse().ok()?, scale.trim().parse().ok()?);
        ((1..=38).contains(&precision) && scale <= precision).then_some(Self::Decimal { precision, scale })
    }
}

impl From<Value> for Type {
    fn from(json: Value) -> Self {
        let name = json.as_str().unwrap_or_default();
        let named = TYPE_NAMES.into_iter().find(|(other, _)| *other == name).map(|(_, named)| named);
        named.or_else(|| Self::parse_decimal(name)).unwrap_or(Self::Other(json))
    }
}

impl From<Type> for Value {
    fn from(field_type: Type) -> Self {
        match field_type {
            Type::Other(json) => json,
            primitive => primitive.to_string().into(),
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Self::Other(json) => f.write_str(json.as_str().or(json["type"].as_str()).unwrap_or("unknown")),
            _ => f.write_str(TYPE_NAMES.iter().find(|(_, named)| named == self).map_or("", |(name, _)| name)),
        }
    }
}

/// A top-level column. Data files refer to it by its ID, never by its name.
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
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keeps_types_and_keys_that_it_does_not_know() {
        let list = json!({"type": "list", "element-id": 3, "element": "uuid", "element-required": true});
        let json = json!({"type": "struct", "schema-id": 1, "fields": [
            {"id": 1, "name": "a", "required": true, "type": "decimal(9, 2)", "write-default": "1.00"},
            {"id": 2, "name": "b", "required": false, "type": list},
        ]});
        let schema: Schema = serde_json::from_value(json.clone()).unwrap();
        assert_eq!(schema.fields[0].field_type, Type::Decimal { precision: 9, scale: 2 });
        assert_eq!(schema.fields[1].field_type.to_string(), "list");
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
    fn sizes_decimals_as_parquet_does() {
        assert_eq!([2, 3, 9, 10, 18, 19, 38].map(Type::decimal_bytes), [1, 2, 4, 5, 8, 9, 16]);
    }
}
