//! The JSON forms of typed values, shared by the readers and writers of Parquet, Avro and Protobuf.
//!
//! The forms are those of db-extract(1). Numbers keep all their digits, and NaN and the infinities are text.
//! Bytes are Base64, and text that is not UTF-8 is `{"b64":"…"}`. A timestamp with a zone is RFC 3339 in UTC;
//! one without a zone stays without. [`mod@write`] produces the forms, and [`parse`] reads them back exactly.
//!
//! [`avro`] converts between those forms and Avro's binary encoding.

pub mod avro;
pub mod parse;
pub mod write;

use std::fmt;

use serde_json::{Map, Value, json};

/// The number of nanoseconds in a second.
pub const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// The number of nanoseconds in a day.
pub const NANOS_PER_DAY: i128 = 86_400 * NANOS_PER_SECOND;

/// The maximum number of digits of a decimal, which keeps the conversion between bases fast.
pub const MAX_DECIMAL_DIGITS: usize = 4096;

/// The type of a column. It is displayed as in `lake-sink --row-schema`, which has no words for the types from
/// `Uuid` on: see [`ColumnType::logical_type`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// `true` or `false`.
    Bool,
    /// A 64-bit signed integer.
    Int,
    /// A floating-point number.
    Double,
    /// An exact number with this precision and scale.
    Decimal(u8, u8),
    /// An exact number without a limit that a column could enforce.
    UnboundedDecimal,
    /// Text.
    Text,
    /// A date with a time of day.
    Timestamp,
    /// A calendar date.
    Date,
    /// Any JSON value.
    Json,
    /// A universally unique identifier.
    Uuid,
    /// A date with a time of day, without a zone.
    LocalTimestamp,
    /// A list of values of this type.
    List(Box<ColumnType>),
    /// A map with these types of keys and values.
    Map(Box<[ColumnType; 2]>),
    /// Named members.
    Struct(Columns),
}

impl ColumnType {
    /// The type that holds every unsigned 64-bit integer.
    pub const UNSIGNED_64: Self = Self::Decimal(20, 0);

    /// Returns the type of decimals with this precision and scale.
    pub fn decimal(precision: i64, scale: i64) -> Self {
        match (u8::try_from(precision), u8::try_from(scale)) {
            (Ok(precision @ 1..=38), Ok(scale)) if scale <= precision => Self::Decimal(precision, scale),
            _ => Self::UnboundedDecimal,
        }
    }

    /// Returns the type as `logical_types` of `BAREPLANE_COLUMNS` has it, unless its displayed word says the same.
    pub fn logical_type(&self) -> Option<Value> {
        let to_json = |inner: &Self| inner.logical_type().unwrap_or_else(|| inner.to_string().into());
        Some(match self {
            Self::Uuid => "uuid".into(),
            Self::LocalTimestamp => "local-timestamp".into(),
            Self::List(element) => json!({"list": to_json(element)}),
            Self::Map(pair) => json!({"map": [to_json(&pair[0]), to_json(&pair[1])]}),
            Self::Struct(members) => {
                let members = members.iter().map(|(name, member)| (name.clone(), to_json(member)));
                json!({"struct": members.collect::<Map<_, _>>()})
            }
            _ => return None,
        })
    }
}

/// Limits how far the named types of a schema, which may contain themselves, are expanded into one column's type.
#[derive(Debug)]
pub struct Expansion<Id> {
    ancestors: Vec<Id>,
    struct_count: usize,
}

impl<Id> Default for Expansion<Id> {
    fn default() -> Self {
        Self { ancestors: Vec::new(), struct_count: 0 }
    }
}

impl<Id: PartialEq> Expansion<Id> {
    const MAX_DEPTH: usize = 16;
    const MAX_STRUCTS: usize = 256;

    /// Returns the struct of `members` for the named type `id`, or JSON if that is recursive or too large.
    pub fn expand(&mut self, id: Id, members: impl FnOnce(&mut Self) -> Columns) -> ColumnType {
        if self.ancestors.contains(&id)
            || self.ancestors.len() == Self::MAX_DEPTH
            || self.struct_count == Self::MAX_STRUCTS
        {
            return ColumnType::Json;
        }

        self.struct_count += 1;
        self.ancestors.push(id);
        let members = members(self);
        self.ancestors.pop();
        ColumnType::Struct(members)
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bool => "bool",
            Self::Int => "int",
            Self::Double => "double",
            Self::Decimal(precision, scale) => return write!(f, "decimal({precision},{scale})"),
            Self::UnboundedDecimal => "decimal",
            Self::Text | Self::Uuid => "string",
            Self::Timestamp | Self::LocalTimestamp => "timestamp",
            Self::Date => "date",
            Self::Json | Self::List(_) | Self::Map(_) | Self::Struct(_) => "json",
        })
    }
}

/// The names and types of columns, in order.
pub type Columns = Vec<(String, ColumnType)>;

/// A value that cannot be converted, and its place in the row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueError {
    /// The names of the enclosing fields, innermost first.
    path: Vec<String>,
    reason: String,
}

impl ValueError {
    /// Creates an error for the current value.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { path: Vec::new(), reason: reason.into() }
    }

    /// Creates the error for a JSON value of the wrong type or range. It omits the value, which may be secret.
    pub fn expected(wanted: &str, found: ndjson::Value) -> Self {
        Self::new(format!("{} does not fit: expected {wanted}", found.type_name()))
    }

    /// Adds the field that contains the value.
    #[must_use]
    pub fn in_field(mut self, name: &str) -> Self {
        self.path.push(name.chars().take(100).collect());
        self
    }
}

impl fmt::Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            let path: Vec<&str> = self.path.iter().rev().take(8).map(String::as_str).collect();
            write!(f, "field {}: ", path.join("."))?;
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for ValueError {}
