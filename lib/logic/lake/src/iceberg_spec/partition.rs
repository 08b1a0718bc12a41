//! Partition specs and their transforms.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::iceberg_spec::{Error, Literal, Result, Schema, Type};

const MICROS_PER_HOUR: i64 = 3_600_000_000;

/// One version of a table's partitioning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionSpec {
    /// The ID of this version.
    pub spec_id: i32,
    /// The partition fields, outermost first.
    pub fields: Vec<PartitionField>,
}

/// A value that is derived from a column, and is the same for all rows of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionField {
    /// The ID of the source column.
    #[serde(default)]
    pub source_id: i32,
    /// The ID of the partition field, from 1000.
    #[serde(default)]
    pub field_id: i32,
    /// The name of the partition field.
    pub name: String,
    /// The function from the column's value to the partition value.
    pub transform: Transform,
}

impl PartitionField {
    /// Returns the type of the partition values.
    ///
    /// # Errors
    /// Fails if the source column is missing, or the transform is unknown or does not apply to its type.
    pub fn result_type(&self, schema: &Schema) -> Result<Type> {
        use Type::{Date, Decimal, Int, Long, Timestamp, Timestamptz};

        let Some(source) = schema.path_to(self.source_id).and_then(|mut path| path.pop()) else {
            return Err(Error(format!("the partition field {} has no source column", self.name)));
        };
        match (&self.transform, &source.field_type) {
            (_, nested) if nested.is_nested() => None,
            (_, Type::Float | Type::Double | Type::Other(_)) | (Transform::Bucket(_), Type::Boolean) => None,
            (Transform::Identity | Transform::Void, _)
            | (Transform::Truncate(_), Int | Long | Decimal { .. } | Type::String | Type::Binary) => {
                Some(source.field_type.clone())
            }
            (Transform::Day, Date | Timestamp | Timestamptz) => Some(Date),
            (Transform::Bucket(_), _)
            | (Transform::Year | Transform::Month, Date | Timestamp | Timestamptz)
            | (Transform::Hour, Timestamp | Timestamptz) => Some(Int),
            _ => None,
        }
        .ok_or_else(|| {
            Error(format!("cannot partition by {}({}), a {}", self.transform, source.name, source.field_type))
        })
    }
}

/// A partition transform.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Transform {
    /// The value itself.
    Identity,
    /// The value's hash, modulo this number.
    Bucket(u32),
    /// A multiple of this width, or a prefix of this length.
    Truncate(u32),
    /// Years since 1970.
    Year,
    /// Months since 1970.
    Month,
    /// Days since 1970.
    Day,
    /// Hours since 1970.
    Hour,
    /// Always null.
    Void,
    /// A transform that can be ignored when reading, but not written.
    Unknown(String),
}

const TRANSFORM_NAMES: [(&str, Transform); 6] = [
    ("identity", Transform::Identity),
    ("year", Transform::Year),
    ("month", Transform::Month),
    ("day", Transform::Day),
    ("hour", Transform::Hour),
    ("void", Transform::Void),
];

impl Transform {
    /// Returns the partition value of a column's value; `None` stands for null. The transform must apply to
    /// `source_type`: see [`PartitionField::result_type`].
    pub fn apply(&self, value: Literal, source_type: &Type) -> Option<Literal> {
        let to_days = |value: i64| match source_type {
            Type::Date => value,
            _ => value.div_euclid(24 * MICROS_PER_HOUR),
        };

        match (self, value) {
            (Self::Identity, value) => Some(value),
            (Self::Bucket(count), value) => {
                // An int hashes like a long, so that promoting it keeps its buckets.
                let hashed_type = if *source_type == Type::Uuid { source_type } else { &Type::Long };
                let hash = murmur3(&value.to_bytes(hashed_type));
                Some(Literal::Long(((hash & (u32::MAX >> 1)) % count).into()))
            }
            (Self::Truncate(width), Literal::Long(value)) => {
                Some(Literal::Long(value.wrapping_sub(value.rem_euclid((*width).into()))))
            }
            (Self::Truncate(width), Literal::Decimal(value)) => {
                Some(Literal::Decimal(value - value.rem_euclid((*width).into())))
            }
            (Self::Truncate(length), Literal::Text(text)) => {
                Some(Literal::Text(text.chars().take(*length as usize).collect()))
            }
            (Self::Truncate(length), Literal::Bytes(mut bytes)) => {
                bytes.truncate(*length as usize);
                Some(Literal::Bytes(bytes))
            }
            (Self::Year, Literal::Long(value)) => Some(Literal::Long(months(to_days(value)).div_euclid(12))),
            (Self::Month, Literal::Long(value)) => Some(Literal::Long(months(to_days(value)))),
            (Self::Day, Literal::Long(value)) => Some(Literal::Long(to_days(value))),
            (Self::Hour, Literal::Long(micros)) => Some(Literal::Long(micros.div_euclid(MICROS_PER_HOUR))),
            _ => None,
        }
    }
}

/// Converts days since 1970 to whole months since 1970.
fn months(days: i64) -> i64 {
    let (year, month, _) = values::time::civil_from_days(days);
    (year - 1970) * 12 + month - 1
}

/// Computes Murmur3 for x86 with 32 bits and seed 0 (Appendix B).
fn murmur3(bytes: &[u8]) -> u32 {
    let scramble = |block: u32| block.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
    let (blocks, tail) = bytes.as_chunks::<4>();
    let mut hash = blocks.iter().fold(0_u32, |hash, block| {
        (hash ^ scramble(u32::from_le_bytes(*block)))
            .rotate_left(13)
            .wrapping_mul(5)
            .wrapping_add(0xe654_6b64)
    });

    hash ^= scramble(tail.iter().rev().fold(0, |block, byte| (block << 8) | u32::from(*byte)));
    hash ^= u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    hash = (hash ^ (hash >> 16)).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ (hash >> 13)).wrapping_mul(0xc2b2_ae35);
    hash ^ (hash >> 16)
}

impl From<String> for Transform {
    fn from(text: String) -> Self {
        let parameter = |name: &str| {
            let digits = text.strip_prefix(name)?.strip_circumfix('[', ']')?;
            digits.parse().ok().filter(|parameter| *parameter > 0)
        };
        let named = TRANSFORM_NAMES.into_iter().find(|(name, _)| *name == text).map(|(_, named)| named);
        named
            .or(parameter("bucket").map(Self::Bucket))
            .or(parameter("truncate").map(Self::Truncate))
            .unwrap_or(Self::Unknown(text))
    }
}

impl From<Transform> for String {
    fn from(transform: Transform) -> Self {
        transform.to_string()
    }
}

impl fmt::Display for Transform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bucket(count) => write!(f, "bucket[{count}]"),
            Self::Truncate(width) => write!(f, "truncate[{width}]"),
            Self::Unknown(text) => f.write_str(text),
            _ => f.write_str(
                TRANSFORM_NAMES.iter().find(|(_, named)| named == self).map_or("", |(name, _)| name),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_the_test_values_of_the_specification() {
        for (value, hash) in [
            (Literal::Long(34), 2_017_239_379),
            (Literal::Decimal(1420), -500_754_589),
            (Literal::Long(17_486), -653_330_422),
            (Literal::Text("iceberg".to_owned()), 1_210_000_089),
        ] {
            assert_eq!(murmur3(&value.to_bytes(&Type::Long)).cast_signed(), hash, "{value:?}");
        }

        let uuid = Literal::Text("f79c3e09-677c-4bbd-a479-3f349cb785e7".to_owned());
        assert_eq!(
            Transform::Bucket(1000).apply(uuid, &Type::Uuid),
            Some(Literal::Long(1_488_055_340 % 1000))
        );
    }

    #[test]
    fn rounds_down_before_1970_and_below_zero() {
        for (transform, expected) in
            [("year", -1), ("month", -1), ("day", -1), ("hour", -1), ("truncate[10]", -10)]
        {
            let value = Transform::from(transform.to_owned()).apply(Literal::Long(-1), &Type::Timestamptz);
            assert_eq!(value, Some(Literal::Long(expected)), "{transform}");
        }

        // 2017-11-16
        assert_eq!(
            Transform::Month.apply(Literal::Long(17_486), &Type::Date),
            Some(Literal::Long(47 * 12 + 10))
        );
    }

    #[test]
    fn zero_buckets_are_an_unknown_transform() {
        assert_eq!(Transform::from("bucket[0]".to_owned()), Transform::Unknown("bucket[0]".to_owned()));
    }
}
