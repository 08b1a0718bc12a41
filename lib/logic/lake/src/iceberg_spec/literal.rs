//! Single values: partition values and column bounds.

use apache_avro::Uuid;

use crate::iceberg_spec::Type;

/// A value that is not null. Only values of one variant can be compared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Literal {
    /// A boolean.
    Bool(bool),
    /// An integer, a date, a time or a timestamp.
    Long(i64),
    /// The unscaled value of a decimal.
    Decimal(i128),
    /// A string, or a UUID in lower case, which sorts like its bytes.
    Text(String),
    /// A value of any other type, in its binary form.
    Bytes(Vec<u8>),
}

impl Literal {
    /// Returns the binary single-value serialization (Appendix D).
    pub fn to_bytes(&self, field_type: &Type) -> Vec<u8> {
        match (self, field_type) {
            (Self::Bool(flag), _) => vec![u8::from(*flag)],
            (Self::Long(value), Type::Int | Type::Date) => value.to_le_bytes()[..4].to_vec(),
            (Self::Long(value), _) => value.to_le_bytes().to_vec(),
            (Self::Decimal(value), _) => {
                let sign_bits = value.leading_zeros().max(value.leading_ones()) as usize;
                value.to_be_bytes()[(sign_bits - 1) / 8..].to_vec()
            }
            (Self::Text(text), Type::Uuid) => Uuid::try_parse(text).unwrap_or_default().as_bytes().to_vec(),
            (Self::Text(text), _) => text.clone().into_bytes(),
            (Self::Bytes(bytes), _) => bytes.clone(),
        }
    }

    /// Parses a binary single value, which may predate a type promotion. Returns `None` if it is malformed or
    /// its type has no order here.
    pub fn from_bytes(bytes: &[u8], field_type: &Type) -> Option<Self> {
        match field_type {
            Type::Boolean => Some(Self::Bool(*bytes.first()? != 0)),
            Type::Int | Type::Long | Type::Date if bytes.len() == 4 => {
                Some(Self::Long(i32::from_le_bytes(bytes.try_into().ok()?).into()))
            }
            Type::Long | Type::Timestamp | Type::Timestamptz => {
                Some(Self::Long(i64::from_le_bytes(bytes.try_into().ok()?)))
            }
            Type::Decimal { .. } => Self::unscaled(bytes).map(Self::Decimal),
            Type::String => String::from_utf8(bytes.to_vec()).ok().map(Self::Text),
            Type::Uuid => Uuid::from_slice(bytes).ok().map(|uuid| Self::Text(uuid.to_string())),
            _ => None,
        }
    }

    /// Parses a big-endian integer in two's complement, of 1 to 16 bytes.
    pub fn unscaled(bytes: &[u8]) -> Option<i128> {
        let sign = if *bytes.first()? >= 0x80 { -1 } else { 0 };
        if bytes.len() > 16 {
            return None;
        }
        Some(bytes.iter().fold(sign, |value, byte| (value << 8) | i128::from(*byte)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_takes_the_fewest_bytes() {
        let decimal = Type::Decimal { precision: 38, scale: 0 };
        for (value, bytes) in [
            (0, &[0][..]),
            (127, &[127]),
            (128, &[0, 128]),
            (-1, &[255]),
            (-128, &[128]),
            (-129, &[255, 127]),
        ] {
            assert_eq!(Literal::Decimal(value).to_bytes(&decimal), bytes);
            assert_eq!(Literal::from_bytes(bytes, &decimal), Some(Literal::Decimal(value)));
        }
    }

    #[test]
    fn reads_the_bound_of_an_int_that_became_a_long() {
        let bytes = Literal::Long(-7).to_bytes(&Type::Int);
        assert_eq!((bytes.len(), Literal::from_bytes(&bytes, &Type::Long)), (4, Some(Literal::Long(-7))));
    }
}
