//! The message types that stand for a plain value.

use prost_reflect::{DynamicMessage, MessageDescriptor, Value};
use typed_json::parse::{self, Decimal};
use typed_json::{NANOS_PER_SECOND, write};
use values::time::{civil_from_days, days_from_civil, parse_days};

/// A message type with a JSON form of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WellKnown {
    /// A type whose JSON is that of its only field, such as `Int64Value`, `Struct` or `ListValue`.
    Wrapper,
    /// `google.protobuf.Value`, which is any JSON value.
    Json,
    Timestamp,
    Duration,
    Date,
    TimeOfDay,
    Decimal,
}

impl WellKnown {
    pub(crate) fn of(message: &MessageDescriptor) -> Option<Self> {
        Some(match (message.package_name(), message.name()) {
            ("google.protobuf", "Value") => Self::Json,
            ("google.protobuf", "Timestamp") => Self::Timestamp,
            ("google.protobuf", "Duration") => Self::Duration,
            ("google.protobuf", name)
                if name == "Struct" || name.ends_with("Value") && message.fields().len() == 1 =>
            {
                Self::Wrapper
            }
            ("google.type", "Date") => Self::Date,
            ("google.type", "TimeOfDay") => Self::TimeOfDay,
            ("confluent.type", "Decimal") => Self::Decimal,
            _ => return None,
        })
    }

    /// Appends a time or a decimal. Returns `None` if the message is not a valid one.
    pub(crate) fn write(self, message: &DynamicMessage, out: &mut Vec<u8>) -> Option<()> {
        // The fields are read by number, from 1:
        // - Timestamp and Duration: seconds, nanos
        // - Date: year, month, day
        // - TimeOfDay: hours, minutes, seconds, nanos
        // - Decimal: unscaled bytes, precision, scale
        let integer = |number| {
            let value = message.get_field_by_number(number)?;
            value.as_i64().or_else(|| value.as_i32().map(i64::from))
        };
        let nanos = |seconds: i64, number| {
            Some(i128::from(seconds) * NANOS_PER_SECOND + i128::from(integer(number)?))
        };

        match self {
            Self::Timestamp => write::timestamp(nanos(integer(1)?, 2)?, true, out),
            Self::Duration => {
                out.push(b'"');
                write::decimal(&nanos(integer(1)?, 2)?.to_be_bytes(), 9, out)?;
                // Drop the fraction's trailing zeros, and the point if no digit follows it.
                while out.pop_if(|byte| *byte == b'0').is_some() {}
                out.pop_if(|byte| *byte == b'.');
                out.extend_from_slice(b"s\"");
            }
            Self::Date => {
                let date = (integer(1)?, integer(2)?, integer(3)?);
                let days = days_from_civil(date.0, date.1, date.2);
                write::date(i32::try_from(days).ok().filter(|_| civil_from_days(days) == date)?, out);
            }
            Self::TimeOfDay => {
                write::time(nanos(integer(1)? * 3600 + integer(2)? * 60 + integer(3)?, 4)?, out);
            }
            Self::Decimal => write::decimal(message.get_field_by_number(1)?.as_bytes()?, integer(3)?, out)?,
            Self::Wrapper | Self::Json => return None,
        }

        Some(())
    }

    /// Returns the values of the fields 1, 2, … of a time or a decimal.
    pub(crate) fn parse(self, text: &str) -> Option<Vec<Value>> {
        let small =
            |parts: &[i128]| parts.iter().map(|part| Some(Value::I32((*part).try_into().ok()?))).collect();
        let seconds_and_nanos = |seconds: i128, nanos: i128| {
            Some(vec![Value::I64(seconds.try_into().ok()?), Value::I32(nanos.try_into().ok()?)])
        };

        match self {
            Self::Timestamp => {
                let nanos = parse::timestamp(text)?;
                seconds_and_nanos(nanos.div_euclid(NANOS_PER_SECOND), nanos.rem_euclid(NANOS_PER_SECOND))
            }
            Self::Duration => {
                let nanos = parse::integer(&format!("{}e9", text.strip_suffix('s')?))?;
                seconds_and_nanos(nanos / NANOS_PER_SECOND, nanos % NANOS_PER_SECOND)
            }
            Self::Date => small(&<[i64; 3]>::from(civil_from_days(parse_days(text)?.into())).map(i128::from)),
            Self::TimeOfDay => {
                let nanos = parse::time(text).filter(|nanos| *nanos >= 0)?;
                let seconds = nanos / NANOS_PER_SECOND;
                small(&[seconds / 3600, seconds / 60 % 60, seconds % 60, nanos % NANOS_PER_SECOND])
            }
            Self::Decimal => {
                let decimal = Decimal::parse(text)?;
                Some(vec![
                    Value::Bytes(decimal.unscaled_bytes().into()),
                    Value::U32(decimal.precision().max(1).try_into().ok()?),
                    Value::I32(decimal.scale().try_into().ok()?),
                ])
            }
            Self::Wrapper | Self::Json => None,
        }
    }

    /// Names the JSON form, for an error.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::Timestamp => "a timestamp",
            Self::Duration => "a duration such as 1.5s",
            Self::Date => "a date",
            Self::TimeOfDay => "a time of day",
            Self::Decimal => "a number",
            Self::Wrapper | Self::Json => "a value",
        }
    }
}
