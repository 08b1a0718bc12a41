//! Values for the names of a question: bound, never pasted into its text.

use std::collections::BTreeMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{ParamValues, Result, ScalarValue, plan_datafusion_err};
use datafusion::logical_expr::LogicalPlan;
use values::time;

/// Gives every parameter of a plan its value, as the type its place asks for.
pub(crate) fn bind(plan: LogicalPlan, values: &BTreeMap<String, String>) -> Result<LogicalPlan> {
    if values.is_empty() {
        return Ok(plan);
    }
    let types = plan.get_parameter_types()?;
    let value = |(name, text): (&String, &String)| {
        let wanted = types.get(&format!("${name}")).and_then(Option::as_ref);
        let value = scalar(text, wanted)
            .map_err(|what| plan_datafusion_err!("${name} must be {what}, not `{text}`"))?;
        Ok((name.clone(), value.into()))
    };
    plan.with_param_values(ParamValues::Map(values.iter().map(value).collect::<Result<_>>()?))
}

/// A text as what is wanted, without losing a digit; what that is called if it is none.
fn scalar(text: &str, wanted: Option<&DataType>) -> std::result::Result<ScalarValue, &'static str> {
    match wanted {
        Some(number) if number.is_numeric() => self::number(text).ok_or("a number"),
        Some(DataType::Timestamp(..)) => moment(text).ok_or("a time such as 2026-01-31T12:00:00Z"),
        Some(DataType::Date32 | DataType::Date64) => {
            let day = time::parse_days(text).map(|days| ScalarValue::Date32(Some(days)));
            day.or_else(|| moment(text)).ok_or("a day such as 2026-01-31")
        }
        Some(DataType::Boolean) => {
            text.parse().map(|yes| ScalarValue::Boolean(Some(yes))).map_err(|_| "true or false")
        }
        _ => Ok(ScalarValue::Utf8(Some(text.to_owned()))),
    }
}

fn moment(text: &str) -> Option<ScalarValue> {
    let micros = time::parse_micros(text)
        .or_else(|| time::parse_days(text).map(|days| i64::from(days) * time::MICROS_PER_DAY));
    micros.map(|micros| ScalarValue::TimestampMicrosecond(Some(micros), Some("UTC".into())))
}

/// A whole number, a decimal of as many digits as there are, or a double.
fn number(text: &str) -> Option<ScalarValue> {
    if let Ok(whole) = text.parse() {
        return Some(ScalarValue::Int64(Some(whole)));
    }
    // Two points, as in 1.234.567, are no number.
    let double = text.parse::<f64>().ok().filter(|value| value.is_finite())?;
    let digits: String = text.chars().filter(|c| *c != '.').collect();
    let scale = text.split_once('.').map_or(0, |(_, part)| part.len());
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
    fn values_become_what_their_place_wants_and_keep_every_digit() {
        let zone = || DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into()));
        for (text, wanted, want) in [
            ("5", DataType::Int64, "5"),
            ("-1.50", DataType::Decimal128(18, 2), "-1.50"),
            ("0.005", DataType::Decimal128(18, 2), "0.005"),
            ("1e3", DataType::Int64, "1000"),
            ("2026-01-31T01:00:00+01:00", zone(), "1769817600000000"),
            ("2026-01-31", zone(), "1769817600000000"),
            ("1970-01-02", DataType::Date32, "1970-01-02"),
            ("true", DataType::Boolean, "true"),
            ("' or 1=1 --", DataType::Utf8View, "' or 1=1 --"),
        ] {
            assert_eq!(scalar(text, Some(&wanted)).unwrap().to_string(), want, "{text}");
        }
        for (text, wanted) in [
            ("x", DataType::Int64),
            ("1; drop", DataType::Int64),
            ("1.234.567", DataType::Decimal128(18, 2)),
            ("inf", DataType::Float64),
            ("soon", zone()),
            ("1", DataType::Boolean),
        ] {
            assert!(scalar(text, Some(&wanted)).is_err(), "{text}");
        }
    }
}
