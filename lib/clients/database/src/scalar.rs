//! Sort column values, and their stored JSON form.

use data_encoding::BASE64;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

/// The value of a sort column. A resume position has one per sort column.
#[derive(Clone, Debug, PartialEq)]
pub enum Scalar {
    /// The value of an integer column.
    Int(i64),
    /// The value of a floating-point column.
    Real(f64),
    /// Text, or the text form of a type that only the database interprets.
    Text(String),
    /// The value of a binary column, stored in a position as base64.
    Bytes(Vec<u8>),
}

impl Scalar {
    /// Returns the stored form: integers and text as they are, the others as `{"real":"0.1"}` and `{"b64":"…"}`.
    pub(crate) fn to_json(&self) -> Value {
        match self {
            Self::Int(number) => json!(number),
            Self::Text(text) => json!(text),
            Self::Real(number) => json!({"real": format!("{number:?}")}),
            Self::Bytes(bytes) => json!({"b64": BASE64.encode(bytes)}),
        }
    }

    /// Parses a stored position.
    pub(crate) fn from_stored(values: &[Value]) -> crate::Result<Vec<Self>> {
        let parse = |value: &Value| {
            Self::deserialize(value).map_err(|error| crate::Error::invalid(error.to_string()))
        };
        values.iter().map(parse).collect()
    }

    /// Returns whether a database could treat the values as equal, given collations that ignore case and
    /// trailing spaces.
    pub(crate) fn may_equal(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Text(left), Self::Text(right)) => {
                left == right || left.trim_end().to_lowercase() == right.trim_end().to_lowercase()
            }
            _ => self == other,
        }
    }
}

impl Serialize for Scalar {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_json().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let string_field = |key: &str| value.get(key).and_then(Value::as_str);
        let scalar = match &value {
            Value::Number(number) => number.as_i64().map(Self::Int),
            Value::String(text) => Some(Self::Text(text.clone())),
            _ => string_field("real").and_then(|text| text.parse().ok().map(Self::Real)).or_else(|| {
                string_field("b64").and_then(|text| BASE64.decode(text.as_bytes()).ok().map(Self::Bytes))
            }),
        };
        scalar.ok_or_else(|| serde::de::Error::custom(format!("`{value}` is not a position")))
    }
}

impl std::fmt::Display for Scalar {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Int(number) => write!(f, "{number}"),
            Self::Real(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(&text.chars().take(64).collect::<String>()),
            Self::Bytes(bytes) => write!(f, "{} bytes", bytes.len()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_through_json() {
        for scalar in [
            Scalar::Int(i64::MIN),
            Scalar::Real(0.1 + 0.2),
            Scalar::Real(f64::INFINITY),
            Scalar::Text("real".into()),
            Scalar::Bytes(vec![0, 255]),
        ] {
            let json_text = serde_json::to_string(&scalar).unwrap();
            assert_eq!(serde_json::from_str::<Scalar>(&json_text).unwrap(), scalar, "{json_text}");
        }

        assert!(serde_json::from_str::<Scalar>("null").is_err());
        assert!(serde_json::from_str::<Scalar>("{\"b64\":\"?\"}").is_err());
    }
}
