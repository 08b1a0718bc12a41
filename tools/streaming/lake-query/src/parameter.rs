//! Binds values to the parameters of a query plan. Values are never interpolated into the SQL text.

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{ParamValues, Result, ScalarValue, plan_datafusion_err};
use datafusion::logical_expr::LogicalPlan;
use values::time;

/// Binds every parameter of a plan, converting its value to the type that the plan infers for it.
pub(crate) fn bind(plan: LogicalPlan, values: &BTreeMap<String, String>) -> Result<LogicalPlan> {
    if values.is_empty() {
        return Ok(plan);
    }

    let parameter_types = plan.get_parameter_types()?;
    let bind_value = |(name, text): (&String, &String)| {
        let data_type = parameter_types.get(&format!("${name}")).and_then(Option::as_ref);
        let value = parse_scalar(text, data_type)
            .map_err(|expected| plan_datafusion_err!("${name} must be {expected}, not `{text}`"))?;
        Ok((name.clone(), value.into()))
    };
    plan.with_param_values(ParamValues::Map(values.iter().map(bind_value).collect::<Result<_>>()?))
}

/// Parses `text` as `data_type` without losing precision. The error describes the expected value.
fn parse_scalar(text: &str, data_type: Option<&DataType>) -> std::result::Result<ScalarValue, &'static str> {
    match data_type {
        Some(number) if number.is_numeric() => self::parse_number(text).ok_or("a number"),
        Some(DataType::Timestamp(..)) => {
            parse_timestamp(text).ok_or("a time such as 2026-01-31T12:00:00Z, in whole microseconds")
        }
        Some(DataType::Date32 | DataType::Date64) => {
            let day = time::parse_days(text).map(|days| ScalarValue::Date32(Some(days)));
            day.or_else(|| parse_timestamp(text)).ok_or("a day such as 2026-01-31")
        }
        Some(DataType::Boolean) => {
            text.parse().map(|flag| ScalarValue::Boolean(Some(flag))).map_err(|_| "true or false")
        }
        _ => Ok(ScalarValue::Utf8(Some(text.to_owned()))),
    }
}

/// Parses a time or a day. A lake has microseconds, and a finer time would be rounded to that of other rows.
fn parse_timestamp(text: &str) -> Option<ScalarValue> {
    if time::has_submicrosecond_digits(text) {
        return None;
    }

    let micros = time::parse_micros(text)
        .or_else(|| time::parse_days(text).map(|days| i64::from(days) * time::MICROS_PER_DAY));
    micros.map(|micros| ScalarValue::TimestampMicrosecond(Some(micros), Some("UTC".into())))
}

/// Parses an integer, a decimal with the scale that `text` has, or else a double.
fn parse_number(text: &str) -> Option<ScalarValue> {
    if let Ok(integer) = text.parse() {
        return Some(ScalarValue::Int64(Some(integer)));
    }

    // Parsing as a double first rejects text with several points, such as 1.234.567.
    let double = text.parse::<f64>().ok().filter(|value| value.is_finite())?;
    let digits: String = text.chars().filter(|c| *c != '.').collect();
    let scale = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let is_plain = text.trim_start_matches('-').starts_with(|c: char| c.is_ascii_digit()) && scale <= 38;

    match (digits.parse::<i128>(), i8::try_from(scale)) {
        (Ok(value), Ok(scale)) if is_plain && digits.len() <= 38 => {
            Some(ScalarValue::Decimal128(Some(value), 38, scale))
        }
        _ => Some(ScalarValue::Float64(Some(double))),
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn parses_values_as_the_inferred_type_without_losing_digits() {
        let utc_timestamp = || DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
        for (text, data_type, expected) in [
            ("5", DataType::Int64, "5"),
            ("-1.50", DataType::Decimal128(18, 2), "-1.50"),
            ("0.005", DataType::Decimal128(18, 2), "0.005"),
            ("1e3", DataType::Int64, "1000"),
            ("2026-01-31T01:00:00+01:00", utc_timestamp(), "1769817600000000"),
            ("2026-01-31", utc_timestamp(), "1769817600000000"),
            ("1970-01-02", DataType::Date32, "1970-01-02"),
            ("true", DataType::Boolean, "true"),
            ("' or 1=1 --", DataType::Utf8View, "' or 1=1 --"),
        ] {
            assert_eq!(parse_scalar(text, Some(&data_type)).unwrap().to_string(), expected, "{text}");
        }

        for (text, data_type) in [
            ("x", DataType::Int64),
            ("1; drop", DataType::Int64),
            ("1.234.567", DataType::Decimal128(18, 2)),
            ("inf", DataType::Float64),
            ("soon", utc_timestamp()),
            ("2026-01-31T00:00:00.000000500Z", utc_timestamp()),
            ("1", DataType::Boolean),
        ] {
            assert!(parse_scalar(text, Some(&data_type)).is_err(), "{text}");
        }
    }
}
