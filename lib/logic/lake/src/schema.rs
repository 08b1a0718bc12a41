//! Table schemas: declared by the user, or inferred from a sample of rows.

use std::fmt;
use std::str::FromStr;

use ndjson::Value;
use pipeline::{Partition, PartitionSource};
use serde::de::Error as _;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use values::{number, time};

use crate::cell::Cell;
use crate::source_types::SourceTypes;
use crate::{decimal, fit};

/// The most decimal places of a number that counts as exact if its source declares no type.
pub(crate) const MAX_INFERRED_SCALE: u8 = 12;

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
const MAX_COLUMNS: usize = 4096;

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

/// Infers a schema from a sample of rows.
#[derive(Debug, Default)]
pub struct SchemaSampler {
    columns: Vec<(String, FieldStats)>,
    source_types: SourceTypes,
    /// The fields of `day` and `hour` levels.
    time_fields: Vec<String>,
}

/// Statistics on the sampled values of one field.
#[derive(Debug, Default)]
pub(crate) struct FieldStats {
    declared: Option<ColumnType>,
    /// Whether a value does not fit that type.
    has_misfit: bool,
    /// Whether a value is a date or a time of any precision.
    has_time: bool,
    /// The kinds of values seen, as a bit set of `KIND_BOOL`, `KIND_INT` and the other flags below.
    kinds: u8,
    /// The most digits seen before the point; `scale` is the most seen after it.
    integer_digits: usize,
    scale: usize,
    /// Whether a number has more digits than a double can store.
    exceeds_double: bool,
}

const KIND_BOOL: u8 = 1;
const KIND_INT: u8 = 2;
const KIND_DECIMAL: u8 = 4;
const KIND_DOUBLE: u8 = 8;
const KIND_TIMESTAMP: u8 = 16;
const KIND_DATE: u8 = 32;
const KIND_TEXT: u8 = 64;
const KIND_NESTED: u8 = 128;

impl SchemaSampler {
    /// Creates a sampler that prefers the source's types to inferred ones.
    pub fn with_source_types(source_types: SourceTypes) -> Self {
        Self { source_types, ..Self::default() }
    }

    /// Makes the fields of `day` and `hour` levels times, even if some of their values do not fit.
    #[must_use]
    pub fn partitioned_by(self, partitioning: &[Partition]) -> Self {
        let time_field = |level: &Partition| match &level.source {
            PartitionSource::Day(field) | PartitionSource::Hour(field) => Some(field.clone()),
            PartitionSource::Topic | PartitionSource::Field(_) => None,
        };
        Self { time_fields: partitioning.iter().filter_map(time_field).collect(), ..self }
    }

    /// Adds a row to the sample.
    ///
    /// # Errors
    /// Fails, and ignores the row, if it is not a single JSON object.
    pub fn add_row(&mut self, line: &[u8]) -> Result<(), ndjson::ScanError> {
        ndjson::for_each_field(line, |_, _| ())?;
        let mut expected_index = 0;
        ndjson::for_each_field(line, |name, value| {
            // The schema already has too many columns, so further fields need not be tracked.
            if self.columns.len() > MAX_COLUMNS {
                return;
            }

            let name = name.decode();
            let index = match self.columns.get(expected_index) {
                Some((column_name, _)) if *column_name == name => Some(expected_index),
                _ => self.columns.iter().position(|(column_name, _)| *column_name == name),
            };
            let index = index.unwrap_or_else(|| {
                let stats = FieldStats::new(self.source_types.get(&name));
                self.columns.push((name.into_owned(), stats));
                self.columns.len() - 1
            });
            expected_index = index + 1;
            self.columns[index].1.observe(&value);
        })
    }

    /// Returns whether no sampled row had a field.
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// Returns a schema that holds all sampled rows.
    ///
    /// # Errors
    /// Fails if the fields do not form a valid schema.
    pub fn schema(&self) -> Result<Schema, String> {
        let column = |(name, stats): &(String, FieldStats)| Column {
            name: name.clone(),
            data_type: match stats.declared {
                Some(declared) if stats.has_misfit && stats.has_time && self.time_fields.contains(name) => {
                    declared
                }
                _ => stats.column_type(),
            },
        };
        Schema::new(self.columns.iter().map(column).collect())
    }

    /// Returns [`SchemaSampler::schema`], in which the columns that were always null count as empty.
    ///
    /// # Errors
    /// Fails if the fields do not form a valid schema.
    pub fn provisional_schema(&self) -> Result<Schema, String> {
        let empty_indices =
            (0..self.columns.len()).filter(|index| self.columns[*index].1.kinds == 0).collect();
        Ok(Schema { empty_indices, ..self.schema()? })
    }
}

impl FieldStats {
    pub(crate) fn new(declared: Option<ColumnType>) -> Self {
        Self { declared, ..Self::default() }
    }

    /// Returns the declared type if all values fit it, or else the inferred one. A declared decimal stays a
    /// decimal as long as the values are numbers.
    pub(crate) fn column_type(&self) -> ColumnType {
        let is_exact_number = self.kinds & !(KIND_INT | KIND_DECIMAL) == 0;
        let is_number = self.kinds & !(KIND_INT | KIND_DECIMAL | KIND_DOUBLE) == 0;
        match (self.declared, u8::try_from(self.scale)) {
            (Some(ColumnType::Timestamp), _) if self.kinds == KIND_DATE => ColumnType::Date,
            (Some(declared), _) if !self.has_misfit => declared,
            (Some(ColumnType::Decimal { .. }), Ok(scale))
                if is_exact_number && self.integer_digits + self.scale <= 38 =>
            {
                ColumnType::Decimal { precision: 38, scale }
            }
            // The rows with such numbers are rejected, since a double would make all others inexact.
            (Some(declared @ ColumnType::Decimal { .. }), _) if is_number => declared,
            _ => self.inferred_type(),
        }
    }

    pub(crate) fn observe(&mut self, value: &Value) {
        if let Some(declared) = self.declared.filter(|declared| Cell::from_json(*value, *declared).is_err()) {
            // Such a value has a substitute, and says nothing against the type.
            if fit::substitute(*value, declared, false).is_some() {
                return;
            }
            self.has_misfit = true;
        }

        self.kinds |= match value {
            Value::Missing | Value::Null => 0,
            Value::Bool(_) => KIND_BOOL,
            Value::Array(_) | Value::Object(_) => KIND_NESTED,
            Value::Number(text) => self.observe_number(text),
            Value::Text(text) => {
                let text = text.decode();
                let is_time = time::parse_micros(&text).is_some();
                self.has_time |= is_time;
                if time::parse_days(&text).is_some() {
                    KIND_DATE
                } else if is_time && !time::has_submicrosecond_digits(&text) {
                    KIND_TIMESTAMP
                } else {
                    KIND_TEXT
                }
            }
        }
    }

    fn observe_number(&mut self, text: &str) -> u8 {
        if text.contains(['e', 'E']) {
            return KIND_DOUBLE;
        }

        self.exceeds_double |= !number::fits_float(text, false);
        let (integer_digits, mut scale) = decimal::count_digits(text);

        // Keep two written decimal places, as in the amounts 12.50 and 12.00. In contrast, 7.0 is just
        // another way to write 7.
        let written_places = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        if written_places == 2 {
            scale = written_places;
        }

        (self.integer_digits, self.scale) = (self.integer_digits.max(integer_digits), self.scale.max(scale));
        if scale > 0 {
            KIND_DECIMAL
        } else if text.parse::<i64>().is_ok() {
            KIND_INT
        } else {
            // Too large for 64 bits.
            KIND_DECIMAL
        }
    }

    fn inferred_type(&self) -> ColumnType {
        match self.kinds {
            KIND_BOOL => ColumnType::Bool,
            KIND_INT => ColumnType::Int,
            KIND_TIMESTAMP => ColumnType::Timestamp,
            KIND_DATE => ColumnType::Date,
            kinds if kinds & !(KIND_TIMESTAMP | KIND_DATE | KIND_TEXT) == 0 && kinds != 0 => ColumnType::Text,
            kinds if kinds & !(KIND_INT | KIND_DECIMAL | KIND_DOUBLE) == 0 && kinds != 0 => {
                self.numeric_type()
            }
            _ => ColumnType::Json,
        }
    }

    /// Chooses the type of a numeric field. Numbers with up to 12 decimal places are assumed to be exact
    /// decimals.
    fn numeric_type(&self) -> ColumnType {
        let scale = u8::try_from(self.scale).unwrap_or(u8::MAX);
        match self.integer_digits + self.scale {
            _ if (self.kinds & KIND_DOUBLE != 0 || scale > MAX_INFERRED_SCALE) && !self.exceeds_double => {
                ColumnType::Double
            }
            digits if scale > MAX_INFERRED_SCALE && digits <= 38 => {
                ColumnType::Decimal { precision: 38, scale }
            }
            _ if self.kinds & KIND_DOUBLE != 0 => ColumnType::Json,
            // These numbers look computed, so later ones may have more decimal places.
            0..=26 if scale > 4 => ColumnType::Decimal { precision: 38, scale: MAX_INFERRED_SCALE },
            // This leaves room for numbers a thousand times larger and still fits in 64 bits.
            0..=15 => ColumnType::Decimal { precision: 18, scale },
            16..=38 => ColumnType::Decimal { precision: 38, scale },
            // No decimal type holds more than 38 digits.
            _ => ColumnType::Json,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn infer(rows: &[&str]) -> String {
        let mut sampler = SchemaSampler::default();
        for row in rows.iter() {
            sampler.add_row(row.as_bytes()).unwrap();
        }
        serde_json::to_string(&sampler.schema().unwrap()).unwrap()
    }

    #[test]
    fn infers_column_types_from_a_sample() {
        assert_eq!(
            infer(&[r#"{"a":true,"b":1,"c":"x","d":"2026-01-01T00:00:00Z","e":"2026-01-31"}"#]),
            r#"{"a":"bool","b":"int","c":"string","d":"timestamp","e":"date"}"#
        );
        assert_eq!(infer(&[r#"{"a":1.25}"#, r#"{"a":100}"#]), r#"{"a":"decimal(18,2)"}"#);
        assert_eq!(infer(&[r#"{"a":123456789012345678901}"#]), r#"{"a":"decimal(38,0)"}"#);
        assert_eq!(infer(&[r#"{"a":1234567890123456789012345678901234567890}"#]), r#"{"a":"json"}"#);
        assert_eq!(infer(&[r#"{"a":1234.56789}"#]), r#"{"a":"decimal(38,12)"}"#);

        assert_eq!(infer(&[r#"{"a":1e5}"#, r#"{"a":0.1}"#]), r#"{"a":"double"}"#);
        assert_eq!(infer(&[r#"{"a":0.30000000000000004}"#]), r#"{"a":"double"}"#);
        assert_eq!(infer(&[r#"{"a":null}"#, r#"{"b":{}}"#]), r#"{"a":"json","b":"json"}"#);
        assert_eq!(infer(&[r#"{"a":null}"#, r#"{"a":1}"#]), r#"{"a":"int"}"#);
    }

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
    fn infers_text_or_json_for_mixed_values() {
        assert_eq!(infer(&[r#"{"a":"2026-01-01"}"#, r#"{"a":"x"}"#]), r#"{"a":"string"}"#);
        assert_eq!(infer(&[r#"{"a":"1"}"#, r#"{"a":1}"#]), r#"{"a":"json"}"#);
        assert_eq!(infer(&[r#"{"a":"2026-01-01T00:00:00.0000001"}"#]), r#"{"a":"string"}"#);
        assert_eq!(infer(&[r#"{"a":"2026-01-01 00:00:00"}"#]), r#"{"a":"timestamp"}"#);
    }

    #[test]
    fn stops_sampling_fields_at_the_column_limit() {
        let mut sampler = SchemaSampler::default();
        for row in 0..100 {
            let json_members: Vec<_> = (0..1000).map(|field| format!("\"{row}-{field}\":1")).collect();
            sampler.add_row(format!("{{{}}}", json_members.join(",")).as_bytes()).unwrap();
        }
        assert_eq!(sampler.columns.len(), MAX_COLUMNS + 1);
        assert!(sampler.schema().unwrap_err().contains("columns"));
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
