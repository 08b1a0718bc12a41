//! Parses the JSON forms of typed values. No function drops a digit of an exact value.

use std::borrow::Cow;

use ndjson::Value;
use num_bigint::BigInt;
use values::number::Literal;
use values::time;

use crate::{MAX_DECIMAL_DIGITS, NANOS_PER_SECOND, ValueError};

/// Parses a JSON text and passes its value to `visit`.
///
/// # Errors
/// Fails if the text is not one JSON value, or if `visit` fails.
pub fn document<T>(json: &[u8], visit: impl FnOnce(Value) -> Result<T, ValueError>) -> Result<T, ValueError> {
    let invalid = |cause: &dyn std::fmt::Display| ValueError::new(format!("not JSON: {cause}"));
    let text = str::from_utf8(json).map_err(|_| invalid(&"not UTF-8"))?.trim_ascii();
    if text.starts_with('{') {
        // `fields` validates it.
        return visit(Value::Object(text));
    }
    match ndjson::array_items(&format!("[{text}]")).map_err(|error| invalid(&error.kind))?[..] {
        [value] => visit(value),
        _ => Err(invalid(&"expected one value")),
    }
}

/// Returns the fields of an object.
///
/// # Errors
/// Fails if the value is not a valid object.
pub fn fields(value: Value<'_>) -> Result<Vec<(Cow<'_, str>, Value<'_>)>, ValueError> {
    let Value::Object(json) = value else { return Err(ValueError::expected("an object", value)) };
    let mut fields = Vec::new();
    ndjson::for_each_field(json.as_bytes(), |name, value| fields.push((name.decode(), value)))
        .map_err(|error| ValueError::new(format!("not JSON: {error}")))?;
    Ok(fields)
}

/// Returns the items of an array.
///
/// # Errors
/// Fails if the value is not a valid array.
pub fn items(value: Value<'_>) -> Result<Vec<Value<'_>>, ValueError> {
    let Value::Array(json) = value else { return Err(ValueError::expected("a list", value)) };
    ndjson::array_items(json).map_err(|error| ValueError::new(format!("not JSON: {error}")))
}

/// Returns the text of a string or a number. Either is accepted for the other, since a number may be quoted and a
/// text may consist of digits.
pub fn scalar(value: Value<'_>) -> Option<Cow<'_, str>> {
    match value {
        Value::Number(text) => Some(text.into()),
        _ => value.text(),
    }
}

/// Returns a value as JSON text.
pub fn json_text(value: Value<'_>) -> &str {
    match value {
        Value::Missing | Value::Null => "null",
        Value::Bool(true) => "true",
        Value::Bool(false) => "false",
        Value::Text(text) => text.quoted(),
        Value::Number(json) | Value::Array(json) | Value::Object(json) => json,
    }
}

/// Parses a boolean, which may also be 1 or 0.
pub fn boolean(value: Value) -> Option<bool> {
    match value {
        Value::Bool(value) => Some(value),
        _ => values::parse_boolean(&scalar(value)?),
    }
}

/// Parses a floating-point number. One that is too large for the type does not become infinite.
pub fn float<F: std::str::FromStr + Into<f64> + Copy>(text: &str) -> Option<F> {
    text.parse()
        .ok()
        .filter(|value: &F| (*value).into().is_finite() || matches!(text, "NaN" | "Infinity" | "-Infinity"))
}

/// A decimal number: `digits` × 10^-`scale`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decimal {
    is_negative: bool,
    /// The digits without leading zeros. Zero has none.
    digits: String,
    scale: i64,
}

impl Decimal {
    /// Parses a number such as `-12.50` or `1e3`.
    pub fn parse(text: &str) -> Option<Self> {
        let literal = Literal::parse(text).filter(|literal| i16::try_from(literal.exponent).is_ok())?;
        let digits = [literal.integer, literal.fraction].concat();
        if digits.len() > MAX_DECIMAL_DIGITS {
            return None;
        }
        Some(Self {
            is_negative: literal.is_negative,
            digits: digits.trim_start_matches('0').to_owned(),
            scale: literal.scale(),
        })
    }

    /// Returns the same number with another scale, unless that drops a digit other than zero.
    pub fn with_scale(mut self, scale: i64) -> Option<Self> {
        let difference = usize::try_from(scale.abs_diff(self.scale)).ok()?;
        if self.digits.is_empty() {
            // Zero fits every scale.
        } else if scale < self.scale {
            let dropped = self.digits.split_off(self.digits.len().checked_sub(difference)?);
            if !dropped.bytes().all(|digit| digit == b'0') {
                return None;
            }
        } else if difference <= MAX_DECIMAL_DIGITS {
            self.digits.extend(std::iter::repeat_n('0', difference));
        } else {
            return None;
        }

        Some(Self { scale, ..self })
    }

    /// Returns the number of digits after the point.
    pub fn scale(&self) -> i64 {
        self.scale
    }

    /// Returns the number of digits.
    pub fn precision(&self) -> usize {
        self.digits.len()
    }

    /// Returns the unscaled value in big-endian two's complement, in as few bytes as possible.
    pub fn unscaled_bytes(&self) -> Vec<u8> {
        let magnitude = self.digits.parse::<BigInt>().unwrap_or_default();
        if self.is_negative { -magnitude } else { magnitude }.to_signed_bytes_be()
    }
}

/// Parses an integer, which may also be written as `7.0` or `70e-1`.
pub fn integer(text: &str) -> Option<i128> {
    text.parse().ok().or_else(|| {
        let Decimal { is_negative, digits, .. } = Decimal::parse(text)?.with_scale(0)?;
        let magnitude: i128 = if digits.is_empty() { 0 } else { digits.parse().ok()? };
        Some(if is_negative { -magnitude } else { magnitude })
    })
}

/// Parses a timestamp to nanoseconds since 1970-01-01T00:00Z. One without a zone is UTC.
pub fn timestamp(text: &str) -> Option<i128> {
    let micros = time::parse_micros(text)?;
    let fraction = text.split_once(['.', ',']).map_or("", |(_, rest)| rest);
    let digit_count = fraction.bytes().take_while(u8::is_ascii_digit).count();
    Some(i128::from(micros) * 1000 + fraction_nanos(&fraction[..digit_count])? % 1000)
}

/// Parses a time of day such as `09:30` or `09:30:00.5` to nanoseconds. Hours may be negative or above 23.
pub fn time(text: &str) -> Option<i128> {
    let (sign, unsigned) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let (clock, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let mut parts = clock.splitn(3, ':').map(|part| part.parse::<u32>().ok().map(i128::from));
    let hours = parts.next()??;
    let minutes = parts.next()??;
    let seconds = parts.next().unwrap_or(Some(0))?;
    let nanos = ((hours * 60 + minutes) * 60 + seconds) * NANOS_PER_SECOND + fraction_nanos(fraction)?;
    (minutes < 60 && seconds < 60).then_some(sign * nanos)
}

fn fraction_nanos(digits: &str) -> Option<i128> {
    let digits = digits.trim_end_matches('0');
    let is_valid = digits.len() <= 9 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_valid {
        return None;
    }
    format!("{digits:0<9}").parse().ok()
}

/// Parses Base64.
pub fn bytes(text: &str) -> Option<Vec<u8>> {
    data_encoding::BASE64.decode(text.as_bytes()).ok()
}

/// Parses a UUID in its usual notation.
pub fn uuid(text: &str) -> Option<[u8; 16]> {
    let has_groups = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    let bytes = data_encoding::HEXLOWER_PERMISSIVE.decode(text.replace('-', "").as_bytes()).ok()?;
    if has_groups { bytes.try_into().ok() } else { None }
}

/// Parses an interval as [`crate::write::interval`] writes it.
pub fn interval(text: &str) -> Option<[u8; 12]> {
    let (months, rest) = text.strip_prefix('P')?.split_once('M')?;
    let (days, seconds) = rest.strip_suffix('S')?.split_once("DT")?;
    let millis = u32::try_from(integer(&format!("{seconds}e3"))?).ok()?;
    [months.parse().ok()?, days.parse().ok()?, millis].map(u32::to_le_bytes).concat().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_is_rescaled_only_without_loss() {
        let unscaled = |text, scale| Some(Decimal::parse(text)?.with_scale(scale)?.unscaled_bytes());
        assert_eq!(unscaled("12.5", 2), Some(vec![0x04, 0xe2]));
        assert_eq!(unscaled("-1.2800", 2), Some(vec![0x80]));
        assert_eq!(unscaled("0.000", 1), Some(vec![0]));
        assert_eq!(unscaled("12.555", 2), None);
        assert_eq!(unscaled("0.0001", 2), None);
        assert_eq!((integer("70e-1"), integer("7.5"), integer("")), (Some(7), None, None));
    }

    #[test]
    fn times_keep_their_nanoseconds() {
        assert_eq!(timestamp("1970-01-01T01:00:00.000000007+01:00"), Some(7));
        assert_eq!(timestamp("1969-12-31T23:59:59.999999999Z"), Some(-1));
        assert_eq!(timestamp("1970-01-01T00:00:00.0000000001Z"), None);
        assert_eq!(time("00:01:01.5"), Some(61_500_000_000));
        assert_eq!(interval("P1M2DT0.003S"), Some([1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0]));
    }
}
