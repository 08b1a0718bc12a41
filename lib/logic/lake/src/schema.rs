//! The columns of a table: said by somebody, or found in the first rows.

use std::fmt;
use std::str::FromStr;

use ndjson::Value;
use serde::de::Error as _;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use values::{number, time};

use crate::decimal;

/// What a column holds; every one may hold nulls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// `true` or `false`.
    Bool,
    /// Whole numbers of 64 bits.
    Int,
    /// Doubles.
    Double,
    /// Exact numbers.
    Decimal {
        /// Digits in all, up to 38.
        precision: u8,
        /// Digits after the point.
        scale: u8,
    },
    /// Text.
    Text,
    /// Times, in microseconds, in UTC.
    Timestamp,
    /// Days.
    Date,
    /// Any value of JSON, as text.
    Json,
}

impl Type {
    /// Digits before and after the point, of exact numbers.
    fn digits(self) -> Option<(usize, usize)> {
        match self {
            // Spark reads whole numbers as decimals with room for twenty digits before the point.
            Self::Int => Some((20, 0)),
            Self::Decimal { precision, scale } => Some(((precision - scale).into(), scale.into())),
            _ => None,
        }
    }

    /// Decimals of so many digits: what was held before still fits, and there is room for more.
    fn of_digits(whole: usize, part: usize) -> Option<Self> {
        let precision = u8::try_from((whole + part).max(18)).ok().filter(|precision| *precision <= 38)?;
        Some(Self::Decimal { precision, scale: u8::try_from(part).ok()? })
    }

    /// The type that also holds this number.
    fn with(self, value: &Value) -> Option<Self> {
        let (Value::Number(text), (whole, part)) = (value, self.digits()?) else { return None };
        let (more_whole, more_part) = decimal::digits(&number::canonical(text));
        Self::of_digits(whole.max(more_whole), part.max(more_part))
    }

    /// The type that holds what both hold: text, if one of them is, for what is written in one way.
    fn joined(self, other: Self) -> Option<Self> {
        if self == other {
            return Some(self);
        }
        let is_text = |of: Self| matches!(of, Self::Text);
        let has_words = |of: Self| matches!(of, Self::Int | Self::Decimal { .. } | Self::Date);
        if is_text(self) && has_words(other) || is_text(other) && has_words(self) {
            return Some(Self::Text);
        }
        let ((whole, part), (their_whole, their_part)) = (self.digits()?, other.digits()?);
        Self::of_digits(whole.max(their_whole), part.max(their_part))
    }
}

const WORDS: [(&str, Type); 7] = [
    ("bool", Type::Bool),
    ("int", Type::Int),
    ("double", Type::Double),
    ("string", Type::Text),
    ("timestamp", Type::Timestamp),
    ("date", Type::Date),
    ("json", Type::Json),
];

impl FromStr for Type {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some((_, known)) = WORDS.iter().find(|(word, _)| *word == text) {
            return Ok(*known);
        }
        let inner = text.strip_prefix("decimal(").and_then(|rest| rest.strip_suffix(')'));
        let digits = inner.and_then(|inner| inner.split_once(',')).and_then(|(precision, scale)| {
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

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision},{scale})"),
            other => f.write_str(WORDS.iter().find(|(_, known)| known == other).map_or("", |(word, _)| word)),
        }
    }
}

/// A column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name: the field's.
    pub name: String,
    /// What it holds.
    pub of: Type,
}

/// The columns of a table, in order; written as a mapping of names to types.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schema {
    columns: Vec<Column>,
}

/// More columns than this were not meant.
const COLUMNS: usize = 4096;

impl Schema {
    /// These columns.
    ///
    /// # Errors
    /// Tells what is wrong with them.
    pub fn new(columns: Vec<Column>) -> Result<Self, String> {
        if columns.is_empty() || columns.len() > COLUMNS {
            return Err(format!("{} columns; a table has 1 to {COLUMNS}", columns.len()));
        }
        for (at, column) in columns.iter().enumerate() {
            if column.name.is_empty() || column.name.chars().any(char::is_control) {
                return Err(format!("`{}` is not a column name", column.name.escape_debug()));
            }
            // Athena and Hive do not tell upper and lower case apart.
            let same = |other: &&Column| other.name.to_lowercase() == column.name.to_lowercase();
            if let Some(other) = columns[..at].iter().find(same) {
                return Err(format!("the columns `{}` and `{}` get the same name", other.name, column.name));
            }
        }
        Ok(Self { columns })
    }

    /// The columns.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// The same with room for a row that does not fit: columns for fields that are new, more digits for
    /// numbers, decimals where whole numbers were. None of these `fixed` columns changes. `None` if that
    /// is not it: a text among numbers is a mistake until somebody says otherwise.
    pub fn widened(&self, line: &[u8], fixed: &[&str]) -> Option<Self> {
        let mut columns = self.columns.clone();
        let mut fits = true;
        ndjson::for_each_field(line, |name, value| {
            let name = name.decode();
            match columns.iter_mut().find(|column| column.name == name) {
                Some(column) if crate::cell::Cell::of(value, column.of).is_ok() => {}
                Some(column) => match (column.of.with(&value), fixed.contains(&&*name)) {
                    (Some(of), false) => column.of = of,
                    _ => fits = false,
                },
                None if value == Value::Null => {}
                None => {
                    let mut seen = Seen::default();
                    seen.value(&value);
                    columns.push(Column { name: name.into_owned(), of: seen.of() });
                }
            }
        })
        .ok()?;
        Self::new(columns).ok().filter(|wider| fits && wider != self)
    }

    /// The columns that hold what both hold: those here first, then the others. `None` if a column
    /// holds things that nothing holds together.
    pub fn joined(&self, other: &Self) -> Option<Self> {
        let mut columns = self.columns.clone();
        for theirs in &other.columns {
            match columns.iter_mut().find(|ours| ours.name == theirs.name) {
                Some(ours) => ours.of = ours.of.joined(theirs.of)?,
                None => columns.push(theirs.clone()),
            }
        }
        Self::new(columns).ok()
    }

    /// Where the column of that name is.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }
}

impl Serialize for Schema {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.columns.len()))?;
        for column in &self.columns {
            map.serialize_entry(&column.name, &column.of.to_string())?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Schema {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let map = serde_json::Map::deserialize(deserializer)?;
        let column = |(name, of): (String, serde_json::Value)| {
            let of = of.as_str().ok_or_else(|| D::Error::custom(format!("{name}: a type is a text")))?;
            let of = of.parse().map_err(|why| D::Error::custom(format!("{name}: {why}")))?;
            Ok(Column { name, of })
        };
        let columns = map.into_iter().map(column).collect::<Result<_, D::Error>>()?;
        Self::new(columns).map_err(D::Error::custom)
    }
}

/// What the rows of a sample say about their columns.
#[derive(Debug, Default)]
pub struct Sample {
    columns: Vec<(String, Seen)>,
}

/// What was seen of a field.
#[derive(Debug, Default)]
struct Seen {
    kinds: u8,
    /// Digits of the longest numbers, before and after the point.
    whole: usize,
    part: usize,
    /// Whether a number has more digits than a double keeps.
    long: bool,
}

const BOOL: u8 = 1;
const INT: u8 = 2;
const DECIMAL: u8 = 4;
const DOUBLE: u8 = 8;
const TIME: u8 = 16;
const DAY: u8 = 32;
const TEXT: u8 = 64;
const NESTED: u8 = 128;

impl Sample {
    /// Takes another row into account.
    ///
    /// # Errors
    /// Fails if it is not one JSON object; it is then left out.
    pub fn row(&mut self, line: &[u8]) -> Result<(), ndjson::ScanError> {
        ndjson::for_each_field(line, |_, _| ())?;
        let mut hint = 0;
        ndjson::for_each_field(line, |name, value| {
            // There is no table of so many: the others need not be told apart.
            if self.columns.len() > COLUMNS {
                return;
            }
            let name = name.decode();
            let place = match self.columns.get(hint) {
                Some((known, _)) if *known == name => Some(hint),
                _ => self.columns.iter().position(|(known, _)| *known == name),
            };
            let place = place.unwrap_or_else(|| {
                self.columns.push((name.into_owned(), Seen::default()));
                self.columns.len() - 1
            });
            hint = place + 1;
            self.columns[place].1.value(&value);
        })
    }

    /// Whether no row had a field.
    pub fn is_empty(&self) -> bool {
        self.columns.is_empty()
    }

    /// The columns these rows fit into.
    ///
    /// # Errors
    /// Tells why rows like these make no table.
    pub fn schema(&self) -> Result<Schema, String> {
        let column = |(name, seen): &(String, Seen)| Column { name: name.clone(), of: seen.of() };
        Schema::new(self.columns.iter().map(column).collect())
    }
}

impl Seen {
    fn value(&mut self, value: &Value) {
        self.kinds |= match value {
            Value::Missing | Value::Null => 0,
            Value::Bool(_) => BOOL,
            Value::Array(_) | Value::Object(_) => NESTED,
            Value::Number(text) => self.number(text),
            Value::Text(text) => {
                let text = text.decode();
                if time::parse_days(&text).is_some() {
                    DAY
                } else if crate::cell::micros(&text).is_ok() && text.as_bytes()[10] == b'T' {
                    TIME
                } else {
                    TEXT
                }
            }
        }
    }

    fn number(&mut self, text: &str) -> u8 {
        if text.contains(['e', 'E']) {
            return DOUBLE;
        }
        self.long |= !number::fits_float(text, false);
        let (whole, mut part) = decimal::digits(text);
        // 12.50 and 12.00 are money; 7.0 is how some write 7.
        let written = text.split_once('.').map_or(0, |(_, part)| part.len());
        if written == 2 {
            part = written;
        }
        (self.whole, self.part) = (self.whole.max(whole), self.part.max(part));
        if part > 0 {
            DECIMAL
        } else if text.parse::<i64>().is_ok() {
            INT
        } else {
            // Too large for 64 bits.
            DECIMAL
        }
    }

    fn of(&self) -> Type {
        match self.kinds {
            BOOL => Type::Bool,
            INT => Type::Int,
            TIME => Type::Timestamp,
            DAY => Type::Date,
            kinds if kinds & !(TIME | DAY | TEXT) == 0 && kinds != 0 => Type::Text,
            kinds if kinds & !(INT | DECIMAL | DOUBLE) == 0 && kinds != 0 => self.decimal(),
            _ => Type::Json,
        }
    }

    /// Decimals while they look like somebody's: with up to 12 digits after the point.
    fn decimal(&self) -> Type {
        let scale = u8::try_from(self.part).unwrap_or(u8::MAX);
        match self.whole + self.part {
            _ if (self.kinds & DOUBLE != 0 || scale > 12) && !self.long => Type::Double,
            digits if scale > 12 && digits <= 38 => Type::Decimal { precision: 38, scale },
            _ if self.kinds & DOUBLE != 0 => Type::Json,
            // Somebody computed them: the next ones have other digits.
            0..=26 if scale > 4 => Type::Decimal { precision: 38, scale: 12 },
            // Room for numbers a thousand times larger, in 64 bits.
            0..=15 => Type::Decimal { precision: 18, scale },
            16..=38 => Type::Decimal { precision: 38, scale },
            // No column holds more digits but text.
            _ => Type::Json,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(rows: &[&str]) -> String {
        let mut sample = Sample::default();
        rows.iter().for_each(|row| sample.row(row.as_bytes()).unwrap());
        serde_json::to_string(&sample.schema().unwrap()).unwrap()
    }

    #[test]
    fn a_sample_says_what_its_columns_hold() {
        assert_eq!(
            found(&[r#"{"a":true,"b":1,"c":"x","d":"2026-01-01T00:00:00Z","e":"2026-01-31"}"#]),
            r#"{"a":"bool","b":"int","c":"string","d":"timestamp","e":"date"}"#
        );
        assert_eq!(found(&[r#"{"a":1.25}"#, r#"{"a":100}"#]), r#"{"a":"decimal(18,2)"}"#);
        assert_eq!(found(&[r#"{"a":123456789012345678901}"#]), r#"{"a":"decimal(38,0)"}"#);
        assert_eq!(found(&[r#"{"a":1234567890123456789012345678901234567890}"#]), r#"{"a":"json"}"#);
        assert_eq!(found(&[r#"{"a":1234.56789}"#]), r#"{"a":"decimal(38,12)"}"#);
        assert_eq!(found(&[r#"{"a":1e5}"#, r#"{"a":0.1}"#]), r#"{"a":"double"}"#);
        assert_eq!(found(&[r#"{"a":0.30000000000000004}"#]), r#"{"a":"double"}"#);
        assert_eq!(found(&[r#"{"a":null}"#, r#"{"b":{}}"#]), r#"{"a":"json","b":"json"}"#);
        assert_eq!(found(&[r#"{"a":null}"#, r#"{"a":1}"#]), r#"{"a":"int"}"#);
    }

    #[test]
    fn columns_widen_for_numbers_and_new_fields_alone() {
        let schema: Schema = serde_json::from_str(r#"{"n":"int","x":"decimal(18,1)","s":"string"}"#).unwrap();
        let wider = |row: &str, fixed: &[&str]| {
            schema.widened(row.as_bytes(), fixed).map(|schema| serde_json::to_string(&schema).unwrap())
        };
        assert_eq!(
            wider(r#"{"n":7.25,"x":1.255,"shop":"north","none":null}"#, &[]).as_deref(),
            Some(r#"{"n":"decimal(22,2)","x":"decimal(20,3)","s":"string","shop":"string"}"#)
        );
        assert_eq!(wider(r#"{"x":1.255}"#, &["x"]), None, "folders are named after it");
        for row in [r#"{"n":"x"}"#, r#"{"s":1}"#, r#"{"n":7}"#, r#"{"x":1e-40}"#, "{"] {
            assert_eq!(wider(row, &[]), None, "{row}");
        }
    }

    #[test]
    fn two_sets_of_columns_are_one_if_something_holds_both() {
        let joined = |one: &str, other: &str| {
            let read = |of: &str| serde_json::from_str::<Schema>(&format!(r#"{{"a":"{of}"}}"#)).unwrap();
            read(one).joined(&read(other)).map(|schema| schema.columns[0].of.to_string())
        };
        assert_eq!(joined("int", "decimal(18,2)").as_deref(), Some("decimal(22,2)"));
        assert_eq!(joined("decimal(38,3)", "int").as_deref(), Some("decimal(38,3)"));
        assert_eq!(joined("string", "int").as_deref(), Some("string"));
        assert_eq!(joined("bool", "int"), None);
    }

    #[test]
    fn what_is_now_this_now_that_is_text_or_json() {
        assert_eq!(found(&[r#"{"a":"2026-01-01"}"#, r#"{"a":"x"}"#]), r#"{"a":"string"}"#);
        assert_eq!(found(&[r#"{"a":"1"}"#, r#"{"a":1}"#]), r#"{"a":"json"}"#);
        assert_eq!(found(&[r#"{"a":"2026-01-01T00:00:00.0000001"}"#]), r#"{"a":"string"}"#);
        assert_eq!(found(&[r#"{"a":"2026-01-01 00:00:00"}"#]), r#"{"a":"string"}"#);
    }

    #[test]
    fn of_rows_with_more_fields_than_a_table_has_columns_no_more_are_kept() {
        let mut sample = Sample::default();
        for row in 0..100 {
            let fields: Vec<_> = (0..1000).map(|field| format!("\"{row}-{field}\":1")).collect();
            sample.row(format!("{{{}}}", fields.join(",")).as_bytes()).unwrap();
        }
        assert_eq!(sample.columns.len(), COLUMNS + 1);
        assert!(sample.schema().unwrap_err().contains("columns"));
    }

    #[test]
    fn a_schema_is_written_as_it_is_read() {
        let text = r#"{"b":"decimal(38,10)","a":"timestamp"}"#;
        let schema: Schema = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&schema).unwrap(), text);
        for bad in [
            "{}",
            r#"{"a":1}"#,
            r#"{"a":"float"}"#,
            r#"{"a":"decimal(39,2)"}"#,
            r#"{"a":"decimal(2,3)"}"#,
            r#"{"a":"int","A":"int"}"#,
            r#"{"":"int"}"#,
        ] {
            assert!(serde_json::from_str::<Schema>(bad).is_err(), "{bad}");
        }
    }
}
