//! The columns of a table, and their types.

use std::fmt;
use std::str::FromStr;

use ndjson::Value;
use serde::de::Error as _;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use values::number;

use crate::decimal;

/// The type of a column. Every column is nullable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// `true` or `false`.
    Bool,
    /// A 64-bit signed integer.
    Int,
    /// A 64-bit floating-point number.
    Double,
    /// An exact decimal number.
    Decimal {
        /// The total number of digits, up to 38.
        precision: u8,
        /// The number of digits after the point.
        scale: u8,
    },
    /// A UTF-8 string, called `string` in schemas.
    Text,
    /// A UTC timestamp with microsecond precision.
    Timestamp,
    /// A calendar date.
    Date,
    /// Any JSON value, stored as text.
    Json,
}

impl ColumnType {
    /// Returns whether both types are the same in a Parquet file.
    pub(crate) fn is_stored_like(self, other: Self) -> bool {
        self == other || matches!((self, other), (Self::Text, Self::Json) | (Self::Json, Self::Text))
    }

    /// Returns the number of digits before and after the point, for integers and decimals.
    pub(crate) fn digits(self) -> Option<(usize, usize)> {
        match self {
            // Spark reads an integer column as a decimal only if that has 20 digits before the point.
            Self::Int => Some((20, 0)),
            Self::Decimal { precision, scale } => Some(((precision - scale).into(), scale.into())),
            _ => None,
        }
    }

    /// Returns a decimal type with room for the given digits and a precision of at least 18, or `None` if it
    /// would need more than 38.
    fn decimal_for_digits(integer_digits: usize, scale: usize) -> Option<Self> {
        let precision =
            u8::try_from((integer_digits + scale).max(18)).ok().filter(|precision| *precision <= 38)?;
        Some(Self::Decimal { precision, scale: u8::try_from(scale).ok()? })
    }

    /// Returns a decimal type that holds both this type's values and the number `value`.
    pub(crate) fn widened_for(self, value: &Value) -> Option<Self> {
        let (Value::Number(text), (integer_digits, scale)) = (value, self.digits()?) else { return None };
        let (value_integer_digits, value_scale) = decimal::count_digits(&number::canonical(text));
        Self::decimal_for_digits(integer_digits.max(value_integer_digits), scale.max(value_scale))
    }

    /// Returns the type that a column of this type takes if the user or the source asks for `requested`.
    pub(crate) fn changed_to(self, requested: Self) -> Option<Self> {
        match (self, requested) {
            (Self::Bool | Self::Double | Self::Timestamp, Self::Text) | (Self::Date, Self::Timestamp) => {
                Some(requested)
            }
            _ => self.common_type(requested),
        }
    }

    /// Returns a type that holds the values of both types. Text absorbs the types that have a canonical text
    /// form.
    pub(crate) fn common_type(self, other: Self) -> Option<Self> {
        if self == other {
            return Some(self);
        }

        let is_text = |column_type: Self| matches!(column_type, Self::Text);
        let has_canonical_text =
            |column_type: Self| matches!(column_type, Self::Int | Self::Decimal { .. } | Self::Date);
        if is_text(self) && has_canonical_text(other) || is_text(other) && has_canonical_text(self) {
            return Some(Self::Text);
        }

        let (integer_digits, scale) = self.digits()?;
        let (other_integer_digits, other_scale) = other.digits()?;
        Self::decimal_for_digits(integer_digits.max(other_integer_digits), scale.max(other_scale))
    }
}

const TYPE_NAMES: [(&str, ColumnType); 7] = [
    ("bool", ColumnType::Bool),
    ("int", ColumnType::Int),
    ("double", ColumnType::Double),
    ("string", ColumnType::Text),
    ("timestamp", ColumnType::Timestamp),
    ("date", ColumnType::Date),
    ("json", ColumnType::Json),
];

impl FromStr for ColumnType {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((_, column_type)) = TYPE_NAMES.iter().find(|(name, _)| *name == text) {
            return Ok(*column_type);
        }

        let decimal_arguments = text.strip_circumfix("decimal(", ')');
        let digits = decimal_arguments
            .and_then(|decimal_arguments| decimal_arguments.split_once(','))
            .and_then(|(precision, scale)| {
                Some((precision.trim().parse::<u8>().ok()?, scale.trim().parse::<u8>().ok()?))
            });
        match digits {
            Some((precision @ 1..=38, scale)) if scale <= precision => Ok(Self::Decimal { precision, scale }),
            _ => Err(format!(
                "`{}` is not one of: bool, int, double, decimal(P,S) of up to 38 digits, string, timestamp, date, json",
                text.chars().take(64).collect::<String>()
            )),
        }
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision},{scale})"),
            other => f.write_str(
                TYPE_NAMES.iter().find(|(_, column_type)| column_type == other).map_or("", |(name, _)| name),
            ),
        }
    }
}

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The name, which is that of the JSON field.
    pub name: String,
    /// The type of the values.
    pub data_type: ColumnType,
}

/// The ordered columns of a table, serialized as a map from names to types.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schema {
    columns: Vec<Column>,
    /// The columns that have had no value yet, in ascending order. They are not serialized.
    empty_indices: Vec<usize>,
}

/// The maximum number of columns. More are assumed to be a mistake.
pub(crate) const MAX_COLUMNS: usize = 4096;

impl Schema {
    /// Creates a schema.
    ///
    /// # Errors
    /// Fails if there are no or too many columns, or if a name is invalid or a duplicate.
    pub fn new(columns: Vec<Column>) -> Result<Self, String> {
        if columns.is_empty() || columns.len() > MAX_COLUMNS {
            return Err(format!("{} columns; a table has 1 to {MAX_COLUMNS}", columns.len()));
        }

        for (index, column) in columns.iter().enumerate() {
            if column.name.is_empty() || column.name.chars().any(char::is_control) {
                return Err(format!("`{}` is not a column name", column.name.escape_debug()));
            }
            // Column names are case-insensitive in Athena and Hive.
            let has_same_name = |other: &&Column| other.name.to_lowercase() == column.name.to_lowercase();
            if let Some(other) = columns[..index].iter().find(has_same_name) {
                return Err(format!("the columns `{}` and `{}` get the same name", other.name, column.name));
            }
        }

        Ok(Self { columns, empty_indices: Vec::new() })
    }

    /// Returns the columns in order.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Returns the names of the columns that have had no value yet. Their types are provisional.
    pub fn empty_columns(&self) -> Vec<String> {
        self.empty_indices.iter().map(|index| self.columns[*index].name.clone()).collect()
    }

    pub(crate) fn empty_indices(&self) -> &[usize] {
        &self.empty_indices
    }

    /// Returns the schema in which exactly the named columns count as empty.
    #[must_use]
    pub fn with_empty_columns(self, names: &[String]) -> Self {
        let indices = (0..self.columns.len()).filter(|index| names.contains(&self.columns[*index].name));
        Self { empty_indices: indices.collect(), ..self }
    }

    /// Returns the schema with another type for the column `name`.
    #[must_use]
    pub fn with_type(mut self, name: &str, data_type: ColumnType) -> Self {
        if let Some(index) = self.position(name) {
            self.columns[index].data_type = data_type;
        }
        self
    }

    /// Returns whether rows of this schema and of its widened form `later` can share a Parquet file.
    pub fn is_stored_like(&self, later: &Self) -> bool {
        self.columns.len() == later.columns.len() && !self.is_retyped_in(later)
    }

    /// Returns whether `later` stores one of this schema's columns in another Parquet type.
    pub(crate) fn is_retyped_in(&self, later: &Self) -> bool {
        self.columns != later.columns
            && self.columns.iter().any(|column| {
                let later_type = later.position(&column.name).map(|index| later.columns[index].data_type);
                later_type.is_some_and(|later_type| !later_type.is_stored_like(column.data_type))
            })
    }

    /// Merges two schemas: this one's columns first, then the other's new ones. An empty column takes the
    /// other schema's type. Returns `None` if a column's two types have no common type.
    pub fn merged_with(&self, other: &Self) -> Option<Self> {
        let mut columns = self.columns.clone();
        let mut empty_columns = self.empty_columns();
        for (other_index, other_column) in other.columns.iter().enumerate() {
            let is_other_empty = other.empty_indices.contains(&other_index);
            match self.position(&other_column.name) {
                Some(_) if is_other_empty => {}
                Some(index) if self.empty_indices.contains(&index) => {
                    columns[index].data_type = other_column.data_type;
                    empty_columns.retain(|name| *name != other_column.name);
                }
                Some(index) => {
                    let own_type = columns[index].data_type;
                    let other_type = other_column.data_type;
                    columns[index].data_type =
                        own_type.changed_to(other_type).or_else(|| other_type.changed_to(own_type))?;
                }
                None => {
                    if is_other_empty {
                        empty_columns.push(other_column.name.clone());
                    }
                    columns.push(other_column.clone());
                }
            }
        }

        Some(Self::new(columns).ok()?.with_empty_columns(&empty_columns))
    }

    /// Returns the index of the column with this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }
}

impl Serialize for Schema {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map_serializer = serializer.serialize_map(Some(self.columns.len()))?;
        for column in &self.columns {
            map_serializer.serialize_entry(&column.name, &column.data_type.to_string())?;
        }
        map_serializer.end()
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let types_by_name = serde_json::Map::deserialize(deserializer)?;
        let column = |(name, data_type): (String, serde_json::Value)| {
            let data_type =
                data_type.as_str().ok_or_else(|| D::Error::custom(format!("{name}: a type is a text")))?;
            let data_type =
                data_type.parse().map_err(|error| D::Error::custom(format!("{name}: {error}")))?;
            Ok(Column { name, data_type })
        };
        let columns = types_by_name.into_iter().map(column).collect::<Result<_, D::Error>>()?;
        Self::new(columns).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn widens_only_for_numbers_and_new_fields() {
        let schema: Schema = serde_json::from_str(r#"{"n":"int","x":"decimal(18,1)","s":"string"}"#).unwrap();
        let widened_schema = |row: &str, fixed: &[&str]| {
            schema.widened(row.as_bytes(), fixed).map(|schema| serde_json::to_string(&schema).unwrap())
        };
        assert_eq!(
            widened_schema(r#"{"n":7.25,"x":1.255,"shop":"north","none":null}"#, &[]).as_deref(),
            Some(r#"{"n":"decimal(22,2)","x":"decimal(20,3)","s":"string","shop":"string"}"#)
        );

        assert_eq!(widened_schema(r#"{"x":1.255}"#, &["x"]), None, "a partition column is fixed");
        for row in [r#"{"n":"x"}"#, r#"{"s":1}"#, r#"{"n":7}"#, r#"{"x":1e-40}"#, "{"] {
            assert_eq!(widened_schema(row, &[]), None, "{row}");
        }
    }

    #[test]
    fn merges_schemas_whose_columns_have_a_common_type() {
        let merged_type = |left: &str, right: &str| {
            let parse = |column_type: &str| {
                serde_json::from_str::<Schema>(&format!(r#"{{"a":"{column_type}"}}"#)).unwrap()
            };
            parse(left).merged_with(&parse(right)).map(|schema| schema.columns[0].data_type.to_string())
        };
        assert_eq!(merged_type("int", "decimal(18,2)").as_deref(), Some("decimal(22,2)"));
        assert_eq!(merged_type("decimal(38,3)", "int").as_deref(), Some("decimal(38,3)"));
        assert_eq!(merged_type("string", "int").as_deref(), Some("string"));
        assert_eq!(merged_type("bool", "int"), None);
    }

    #[test]
    fn a_schema_round_trips_and_invalid_ones_are_rejected() {
        let schema_json = r#"{"b":"decimal(38,10)","a":"timestamp"}"#;
        let schema: Schema = serde_json::from_str(schema_json).unwrap();
        assert_eq!(serde_json::to_string(&schema).unwrap(), schema_json);

        for invalid_schema in [
            "{}",
            r#"{"a":1}"#,
            r#"{"a":"float"}"#,
            r#"{"a":"decimal(39,2)"}"#,
            r#"{"a":"decimal(2,3)"}"#,
            r#"{"a":"int","A":"int"}"#,
            r#"{"":"int"}"#,
        ] {
            assert!(serde_json::from_str::<Schema>(invalid_schema).is_err(), "{invalid_schema}");
        }
    }
}
