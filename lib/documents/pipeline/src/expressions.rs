//! Aggregates and lake partitions, which the document writes as short expressions such as `sum(amount)`.

use std::fmt;
use std::str::FromStr;

pub use fault::SecretRef;
use serde::{Serialize, Serializer};
use values::units::excerpt;

/// An aggregate over the rows of a window: `count`, `sum(amount)`, `quantile(amount,0.99)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Aggregate {
    /// The number of rows.
    Count,
    /// An aggregate function applied to the named field, such as `sum(amount)`.
    Field(Function, String),
    /// A quantile of a field's values.
    Quantile {
        /// The field to aggregate.
        field: String,
        /// The quantile in thousandths, from 1 to 999.
        per_mille: u16,
    },
}

/// A function of a field over the rows of a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    /// The sum of the field's values in the window.
    Sum,
    /// The smallest value of the field in the window.
    Min,
    /// The largest value of the field in the window.
    Max,
    /// The arithmetic mean of the field's values in the window.
    Avg,
    /// The field's value in the window's earliest row, by event time.
    First,
    /// The field's value in the window's latest row, by event time.
    Last,
    /// The estimated number of distinct values.
    Distinct,
}

const AGGREGATE_FUNCTIONS: [(&str, Function); 7] = [
    ("sum", Function::Sum),
    ("min", Function::Min),
    ("max", Function::Max),
    ("avg", Function::Avg),
    ("first", Function::First),
    ("last", Function::Last),
    ("distinct", Function::Distinct),
];

impl FromStr for Aggregate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || {
            let functions = AGGREGATE_FUNCTIONS.map(|(name, _)| format!("{name}(FIELD)")).join(", ");
            format!("`{}` is not one of: count, {functions}, quantile(FIELD,0.99)", excerpt(text))
        };
        if text == "count" {
            return Ok(Self::Count);
        }

        let call_parts = text.strip_suffix(')').and_then(|text| text.split_once('('));
        let (name, arguments) = call_parts.ok_or_else(syntax_error)?;
        if name == "quantile" {
            let (field, quantile) = arguments.rsplit_once(',').ok_or_else(syntax_error)?;
            let digits = quantile.trim().strip_prefix("0.").filter(|digits| (1..=3).contains(&digits.len()));
            let digits = digits.filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()));
            let per_mille = digits.and_then(|digits| format!("{digits:0<3}").parse().ok());
            let per_mille = per_mille.filter(|n| (1..=999).contains(n)).ok_or_else(syntax_error)?;
            let field =
                crate::validators::is_field_name(field).then(|| field.to_owned()).ok_or_else(syntax_error)?;
            return Ok(Self::Quantile { field, per_mille });
        }

        let function = AGGREGATE_FUNCTIONS
            .iter()
            .find(|(candidate, _)| *candidate == name)
            .map(|(_, function)| *function);

        match function {
            Some(function) if crate::validators::is_field_name(arguments) => {
                Ok(Self::Field(function, arguments.to_owned()))
            }
            _ => Err(syntax_error()),
        }
    }
}

impl fmt::Display for Aggregate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count => f.write_str("count"),
            Self::Field(function, field) => {
                let name = AGGREGATE_FUNCTIONS
                    .iter()
                    .find(|(_, candidate)| candidate == function)
                    .map_or("", |(name, _)| name);
                write!(f, "{name}({field})")
            }
            Self::Quantile { field, per_mille } => {
                let digits = format!("{per_mille:03}");
                write!(f, "quantile({field},0.{})", digits.trim_end_matches('0'))
            }
        }
    }
}

impl Serialize for Aggregate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// One level of a lake's partition directories: `topic`, `country`, `c=country`, `dt=day(ts)`, `h=hour(ts)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The part of the directory name before the `=`.
    pub name: String,
    /// The source of the value after the `=`.
    pub source: PartitionSource,
}

/// The source of a row's partition value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartitionSource {
    /// The row's topic.
    Topic,
    /// The value of a field.
    Field(String),
    /// The UTC day of a time field.
    Day(String),
    /// The UTC hour of a time field, such as `2026-01-31-23`.
    Hour(String),
}

impl FromStr for Partition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || {
            format!(
                "`{}` is not one of: topic, FIELD, NAME=FIELD, NAME=day(FIELD), NAME=hour(FIELD)",
                excerpt(text)
            )
        };

        let (name, source_expression) = match text.split_once('=') {
            Some((name, source_expression)) => (Some(name), source_expression),
            None => (None, text),
        };
        let source = match source_expression
            .strip_suffix(')')
            .and_then(|source_expression| source_expression.split_once('('))
        {
            Some(("day", field)) => PartitionSource::Day(field.to_owned()),
            Some(("hour", field)) => PartitionSource::Hour(field.to_owned()),
            Some(_) => return Err(syntax_error()),
            None if source_expression == "topic" => PartitionSource::Topic,
            None if source_expression.contains(['(', ')']) => return Err(syntax_error()),
            None => PartitionSource::Field(source_expression.to_owned()),
        };

        let field = match &source {
            PartitionSource::Topic => "topic",
            PartitionSource::Field(field) => field,
            PartitionSource::Day(field) | PartitionSource::Hour(field) if name.is_some() => field,
            PartitionSource::Day(_) | PartitionSource::Hour(_) => return Err(syntax_error()),
        };
        if !crate::validators::is_field_name(field) {
            return Err(syntax_error());
        }

        let name = name.unwrap_or(source_expression);
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
        if !(1..=128).contains(&name.len()) || !name.chars().all(is_allowed) {
            return Err(format!(
                "`{}`: a folder's name is 1 to 128 letters, digits and `_`: NAME={}",
                excerpt(name),
                excerpt(source_expression)
            ));
        }
        Ok(Self { name: name.to_owned(), source })
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        match &self.source {
            PartitionSource::Topic if name == "topic" => f.write_str("topic"),
            PartitionSource::Topic => write!(f, "{name}=topic"),
            PartitionSource::Field(field) if field == name => f.write_str(field),
            PartitionSource::Field(field) => write!(f, "{name}={field}"),
            PartitionSource::Day(field) => write!(f, "{name}=day({field})"),
            PartitionSource::Hour(field) => write!(f, "{name}=hour({field})"),
        }
    }
}

impl Serialize for Partition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aggregates_round_trip() {
        for text in ["count", "sum(amount)", "distinct(user)", "quantile(amount,0.99)", "quantile(a,0.005)"] {
            assert_eq!(text.parse::<Aggregate>().unwrap().to_string(), text);
        }
        for bad in
            ["", "sum", "sum()", "count(x)", "total(x)", "quantile(x)", "quantile(x,1)", "quantile(x,0.0)"]
        {
            assert!(bad.parse::<Aggregate>().is_err(), "{bad}");
        }
    }

    #[test]
    fn partitions_round_trip() {
        for text in ["topic", "t=topic", "country", "c=country", "dt=day(window_start)", "h=hour(ts)"] {
            assert_eq!(text.parse::<Partition>().unwrap().to_string(), text);
        }
        for bad in ["", "=", "day(ts)", "dt=day()", "dt=week(ts)", "dt=day(ts", "a-b", "a/b=c", "x="] {
            assert!(bad.parse::<Partition>().is_err(), "{bad}");
        }
    }
}
