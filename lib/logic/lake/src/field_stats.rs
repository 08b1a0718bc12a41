//! Infers the type of one field from its values.

use ndjson::Value;
use values::{number, time};

use crate::cell::fits;
use crate::decimal;
use crate::schema::ColumnType;
use crate::substitute::substitute;

/// The most decimal places of a number that counts as exact if its source declares no type.
pub(crate) const MAX_INFERRED_SCALE: u8 = 12;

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

    /// Returns the type for a field of a `day` or `hour` level. One time among its values is enough to keep the
    /// declared type.
    pub(crate) fn time_column_type(&self) -> ColumnType {
        match self.declared {
            Some(declared) if self.has_misfit && self.has_time => declared,
            _ => self.column_type(),
        }
    }

    /// Whether no value has told anything about the type.
    pub(crate) fn is_empty(&self) -> bool {
        self.kinds == 0
    }

    pub(crate) fn observe(&mut self, value: &Value) {
        if let Some(declared) = self.declared.filter(|declared| !fits(*value, *declared)) {
            // Such a value has a substitute, and says nothing against the type.
            if substitute(*value, declared, false).is_some() {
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
