//! Changes a schema so that it holds a row which does not fit.

use ndjson::Value;
use values::number;

use crate::cell::fits;
use crate::decimal;
use crate::field_stats::{FieldStats, MAX_INFERRED_SCALE};
use crate::schema::{Column, ColumnType, Schema};
use crate::source_types::SourceTypes;

/// The changes that make a row fit a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Widening {
    /// The schema after the changes that are lossless whatever the earlier rows hold.
    pub schema: Schema,
    /// The numeric columns whose new type depends on the numbers that they already hold.
    pub outgrown: Vec<OutgrownColumn>,
}

/// A numeric column that cannot simply get more digits for a new number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgrownColumn {
    /// The column's name.
    pub name: String,
    current: ColumnType,
    declared: Option<ColumnType>,
    number: NumberRange,
}

impl OutgrownColumn {
    /// Returns the type that holds the new number and the numbers in `held`, if there is one.
    pub fn type_for(&self, held: NumberRange) -> Option<ColumnType> {
        self.number.union(held).column_type(self.current, self.declared)
    }
}

/// The digits that a set of numbers needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NumberRange {
    integer_digits: usize,
    scale: usize,
    /// Whether a double would change one of the numbers.
    exceeds_double: bool,
    /// Whether a number has no decimal form, such as NaN.
    exceeds_decimal: bool,
}

impl NumberRange {
    /// Adds a JSON number.
    pub(crate) fn observe(&mut self, text: &str) {
        let digits = number::canonical(text);
        let (integer_digits, scale) = decimal::count_digits(&digits);
        self.integer_digits = self.integer_digits.max(integer_digits);
        self.scale = self.scale.max(scale);
        self.exceeds_double = self.exceeds_double || !number::fits_float(text, false);
        self.exceeds_decimal |= digits.contains(['e', 'E']);
    }

    /// Returns the range of both sets of numbers.
    fn union(self, other: Self) -> Self {
        Self {
            integer_digits: self.integer_digits.max(other.integer_digits),
            scale: self.scale.max(other.scale),
            exceeds_double: self.exceeds_double || other.exceeds_double,
            exceeds_decimal: self.exceeds_decimal || other.exceeds_decimal,
        }
    }

    /// Returns the range of one value, or `None` if no numeric type holds it.
    fn from_value(value: Value, declared: Option<ColumnType>) -> Option<Self> {
        let mut range = Self::default();
        match value {
            Value::Number(text) => range.observe(text),
            _ if declared == Some(ColumnType::Double) && fits(value, ColumnType::Double) => {
                range.exceeds_decimal = true;
            }
            _ => return None,
        }
        range.column_type(ColumnType::Int, declared).map(|_| range)
    }

    /// Returns the type that holds all the numbers without loss, in place of `current`: a decimal of 38
    /// digits or a double. If both do, the source's `declared` type decides, or else the number of places.
    /// A declared decimal never becomes a double.
    fn column_type(&self, current: ColumnType, declared: Option<ColumnType>) -> Option<ColumnType> {
        let double = if self.exceeds_double { None } else { Some(ColumnType::Double) };
        if current == ColumnType::Double {
            return double;
        }

        let scale = self.scale.max(current.digits()?.1);
        let decimal = u8::try_from(scale)
            .ok()
            .filter(|_| !self.exceeds_decimal && self.integer_digits + scale <= 38)
            .map(|scale| ColumnType::Decimal { precision: 38, scale });

        match declared {
            Some(ColumnType::Double) => double.or(decimal),
            Some(ColumnType::Decimal { .. }) => decimal,
            _ if scale <= MAX_INFERRED_SCALE.into() => decimal.or(double),
            _ => double.or(decimal),
        }
    }
}

/// Returns the type of a column whose first value is `value`.
fn first_type(value: Value, declared: Option<ColumnType>) -> ColumnType {
    let mut stats = FieldStats::new(declared);
    stats.observe(&value);
    stats.column_type()
}

impl Schema {
    /// Returns the schema widened to hold a row that does not fit: columns for new fields, more digits for
    /// decimals, and decimals in place of integers. The columns named in `fixed` must not change.
    ///
    /// Returns `None` if widening does not help. For example, a string in a numeric column is an error until
    /// the user changes the schema.
    pub fn widened(&self, line: &[u8], fixed: &[&str]) -> Option<Self> {
        let widening = self.widening(line, fixed, &SourceTypes::default())?;
        if widening.outgrown.is_empty() { Some(widening.schema) } else { None }
    }

    /// Returns the changes that make a row fit, as [`Schema::widened`] does, with the source's types. An
    /// empty column gets its type from its first value.
    pub fn widening(&self, line: &[u8], fixed: &[&str], source: &SourceTypes) -> Option<Widening> {
        let mut columns = self.columns().to_vec();
        let mut empty_columns = self.empty_columns();
        let mut outgrown = Vec::new();
        let mut does_row_fit = true;
        ndjson::for_each_field(line, |name, value| {
            if value == Value::Null {
                return;
            }

            let name = name.decode();
            let declared = source.get(&name);
            let Some(column) = columns.iter_mut().find(|column| column.name == name) else {
                columns.push(Column { name: name.into_owned(), data_type: first_type(value, declared) });
                return;
            };

            let current = column.data_type;
            let is_fixed = fixed.contains(&&*name);
            if let Some(index) = empty_columns.iter().position(|empty| *empty == name) {
                empty_columns.remove(index);
                if !is_fixed {
                    let provisional = if current == ColumnType::Json { None } else { Some(current) };
                    column.data_type = first_type(value, declared.or(provisional));
                    return;
                }
            }

            if fits(value, current) {
                return;
            }

            let wider = declared.and_then(|declared| current.changed_to(declared));
            let wider =
                wider.into_iter().chain(current.widened_for(&value)).find(|wider| fits(value, *wider));
            let range = current.digits().and_then(|_| NumberRange::from_value(value, declared));
            let outgrow = |number| OutgrownColumn { name: name.to_string(), current, declared, number };

            match (wider, range) {
                _ if is_fixed => does_row_fit = false,
                (_, Some(range))
                    if declared == Some(ColumnType::Double) && fits(value, ColumnType::Double) =>
                {
                    outgrown.push(outgrow(range));
                }
                (Some(wider), _) => column.data_type = wider,
                (None, Some(range)) => outgrown.push(outgrow(range)),
                (None, None) => does_row_fit = false,
            }
        })
        .ok()?;

        let schema = Self::new(columns).ok()?.with_empty_columns(&empty_columns);
        if does_row_fit && (schema != *self || !outgrown.is_empty()) {
            Some(Widening { schema, outgrown })
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SchemaSampler;

    fn source(types: &[(&str, &str)]) -> SourceTypes {
        let mut source = SourceTypes::default();
        for (column, type_name) in types {
            source.declare(column, type_name);
        }
        source
    }

    fn sample(types: &[(&str, &str)], row: &str) -> Schema {
        let mut sampler = SchemaSampler::with_source_types(source(types));
        sampler.add_row(row.as_bytes()).unwrap();
        sampler.provisional_schema().unwrap()
    }

    fn json(schema: &Schema) -> String {
        serde_json::to_string(schema).unwrap()
    }

    #[test]
    fn a_declared_type_applies_if_the_values_fit_it() {
        let types = [
            ("a", "double"),
            ("b", "decimal(8,2)"),
            ("c", "string"),
            ("masked", "int"),
            ("d", "decimal"),
            ("e", "decimal"),
            ("dropped", "int"),
        ];

        let row = r#"{"a":1,"b":null,"c":"2026-01-01","masked":"x","d":1,"e":0.1234567890123}"#;
        assert_eq!(
            json(&sample(&types, row)),
            r#"{"a":"double","b":"decimal(8,2)","c":"string","masked":"string","d":"decimal(38,9)","e":"decimal(38,13)"}"#
        );
    }

    #[test]
    fn an_empty_column_gets_its_type_from_its_first_value() {
        let schema = sample(&[("masked", "int")], r#"{"id":1,"a":null,"b":null,"masked":null}"#);
        let wider = schema.widened(br#"{"a":"x","b":null,"masked":"***"}"#, &[]).unwrap();
        assert_eq!(json(&wider), r#"{"id":"int","a":"string","b":"json","masked":"string"}"#);
        assert_eq!(wider.empty_columns(), ["b"]);
        assert_eq!(schema.merged_with(&wider).as_ref(), Some(&wider));
        assert_eq!(wider.merged_with(&schema).as_ref(), Some(&wider));
        assert_eq!(wider.widened(br#"{"a":1}"#, &[]), None);
    }

    #[test]
    fn a_column_follows_its_source_to_text() {
        let schema = sample(&[], r#"{"zip":1234}"#);
        let widening = schema.widening(br#"{"zip":"A1"}"#, &[], &source(&[("zip", "string")])).unwrap();
        assert_eq!(json(&widening.schema), r#"{"zip":"string"}"#);
    }

    #[test]
    fn a_declared_decimal_never_becomes_a_double() {
        let types = [("amount", "decimal")];
        let huge = br#"{"amount":1e300}"#;
        assert_eq!(json(&sample(&types, str::from_utf8(huge).unwrap())), r#"{"amount":"decimal(38,9)"}"#);
        assert_eq!(sample(&types, r#"{"amount":1.5}"#).widening(huge, &[], &source(&types)), None);
    }

    #[test]
    fn an_outgrown_column_gets_a_type_that_keeps_every_number() {
        let current = ColumnType::Decimal { precision: 38, scale: 2 };
        for (numbers, expected) in [
            (["21.25", "1.2345678901234566e-07"], Some("double")),
            // No double has these 17 digits.
            (["21.25", "1.2345678901234567e-07"], Some("decimal(38,23)")),
            (["21.25", "1e300"], Some("double")),
            (["21.25", "1.255"], Some("decimal(38,3)")),
            (["21.25", "0.33333333333333333333333"], Some("decimal(38,23)")),
            (["9007199254740993", "1e-20"], Some("decimal(38,20)")),
            (["9007199254740993", "1e300"], None),
            (["1", "1e999"], None),
        ] {
            let mut range = NumberRange::default();
            for number in numbers {
                range.observe(number);
            }
            let column_type = range.column_type(current, None).map(|column_type| column_type.to_string());
            assert_eq!(column_type.as_deref(), expected, "{numbers:?}");
        }
    }
}
