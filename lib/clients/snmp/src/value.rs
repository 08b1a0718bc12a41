//! The value types of SNMP variables.

use std::net::Ipv4Addr;

use data_encoding::HEXLOWER;
use monitoring_records::{SnmpKind, VariableBinding};

use crate::ber::{self, Reader};
use crate::pdu::VarBind;
use crate::{Error, Oid, Result};

/// The value of an SNMP variable, with the type that the agent sent.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A signed integer, also used for enumerations.
    Integer(i64),
    /// An octet string: text or arbitrary bytes.
    OctetString(Vec<u8>),
    /// The placeholder value in requests.
    Null,
    /// An object identifier.
    Oid(Oid),
    /// An IPv4 address.
    IpAddress(Ipv4Addr),
    /// A 32-bit counter.
    Counter32(u32),
    /// A 32-bit value that can rise and fall.
    Gauge32(u32),
    /// A duration in hundredths of a second.
    TimeTicks(u32),
    /// A 64-bit counter.
    Counter64(u64),
    /// A floating-point number, wrapped in `Opaque` as net-snmp does it.
    Float(f64),
    /// Bytes of an unknown type.
    Opaque(Vec<u8>),
    /// The agent does not implement this object.
    NoSuchObject,
    /// The object has no such instance or table row.
    NoSuchInstance,
    /// No variable follows the requested OID.
    EndOfMibView,
}

const IP_ADDRESS_TAG: u8 = 0x40;
const COUNTER32_TAG: u8 = 0x41;
const GAUGE32_TAG: u8 = 0x42;
const TIME_TICKS_TAG: u8 = 0x43;
const OPAQUE_TAG: u8 = 0x44;
const COUNTER64_TAG: u8 = 0x46;
/// The `UInteger32` type of RFC 1442, which old agents still send.
const UINTEGER32_TAG: u8 = 0x47;

impl Value {
    /// Returns whether this is an actual value, not null or an exception such as `NoSuchObject`.
    pub fn is_present(&self) -> bool {
        !matches!(self, Self::NoSuchObject | Self::NoSuchInstance | Self::EndOfMibView | Self::Null)
    }

    /// Returns the value as a finite number. Also parses numeric text, because many devices report readings
    /// as strings.
    pub fn to_f64(&self) -> Option<f64> {
        match self {
            #[expect(clippy::cast_precision_loss, reason = "metric values are f64")]
            Self::Integer(number) => Some(*number as f64),
            #[expect(clippy::cast_precision_loss, reason = "metric values are f64")]
            Self::Counter64(number) => Some(*number as f64),
            Self::Counter32(number) | Self::Gauge32(number) | Self::TimeTicks(number) => {
                Some(f64::from(*number))
            }
            Self::Float(number) => Some(*number).filter(|number| number.is_finite()),
            Self::OctetString(_) => {
                self.as_text()?.trim().parse().ok().filter(|number: &f64| number.is_finite())
            }
            _ => None,
        }
    }

    /// Returns an octet string as text if it is printable UTF-8, without trailing NUL bytes.
    pub fn as_text(&self) -> Option<&str> {
        let Self::OctetString(bytes) = self else { return None };
        let length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let text = std::str::from_utf8(&bytes[..length]).ok()?;
        let is_printable = |c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t');
        if text.chars().all(is_printable) { Some(text) } else { None }
    }

    /// Decodes a value. One that does not fit its type is opaque, so that it does not spoil its message.
    pub(crate) fn decode(tag: u8, value: &Reader) -> Self {
        Self::decode_strict(tag, value).unwrap_or_else(|_| Self::Opaque(value.bytes().to_vec()))
    }

    fn decode_strict(tag: u8, value: &Reader) -> Result<Self> {
        let read_u32 =
            || u32::try_from(value.decode_unsigned()?).map_err(|_| Error("a number is out of its range"));

        // Counters and clocks wrap, so the lower 32 bits of a wider one are right. net-snmp keeps them too.
        let read_wrapping =
            || value.bytes().last_chunk().map_or_else(read_u32, |bytes| Ok(u32::from_be_bytes(*bytes)));
        Ok(match tag {
            ber::INTEGER => Self::Integer(value.decode_signed()?),
            ber::OCTET_STRING => Self::OctetString(value.bytes().to_vec()),
            ber::NULL => Self::Null,
            ber::OID => Self::Oid(Oid::decode(value)?),
            IP_ADDRESS_TAG => {
                let bytes: [u8; 4] =
                    value.bytes().try_into().map_err(|_| Error("an address is not of four bytes"))?;
                Self::IpAddress(bytes.into())
            }
            COUNTER32_TAG => Self::Counter32(read_wrapping()?),
            GAUGE32_TAG | UINTEGER32_TAG => Self::Gauge32(read_u32()?),
            TIME_TICKS_TAG => Self::TimeTicks(read_wrapping()?),
            COUNTER64_TAG => Self::Counter64(value.decode_unsigned()?),
            OPAQUE_TAG => decode_opaque(value.bytes()),
            0x80 => Self::NoSuchObject,
            0x81 => Self::NoSuchInstance,
            0x82 => Self::EndOfMibView,
            // Some devices send ASN.1 types that SNMP does not define. Treat the string types as text and the
            // rest as opaque.
            0x0c | 0x13 | 0x16 => Self::OctetString(value.bytes().to_vec()),
            _ => Self::Opaque(value.bytes().to_vec()),
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Integer(number) => ber::encode_signed(ber::INTEGER, *number),
            Self::OctetString(bytes) => ber::encode(ber::OCTET_STRING, &[bytes]),
            Self::Null => ber::encode(ber::NULL, &[]),
            Self::Oid(oid) => oid.encode(),
            Self::IpAddress(address) => ber::encode(IP_ADDRESS_TAG, &[&address.octets()]),
            Self::Counter32(number) => ber::encode_unsigned(COUNTER32_TAG, (*number).into()),
            Self::Gauge32(number) => ber::encode_unsigned(GAUGE32_TAG, (*number).into()),
            Self::TimeTicks(number) => ber::encode_unsigned(TIME_TICKS_TAG, (*number).into()),
            Self::Counter64(number) => ber::encode_unsigned(COUNTER64_TAG, *number),
            Self::Float(number) => ber::encode(OPAQUE_TAG, &[&[0x9f, 0x79, 8], &number.to_be_bytes()]),
            Self::Opaque(bytes) => ber::encode(OPAQUE_TAG, &[bytes]),
            Self::NoSuchObject => ber::encode(0x80, &[]),
            Self::NoSuchInstance => ber::encode(0x81, &[]),
            Self::EndOfMibView => ber::encode(0x82, &[]),
        }
    }
}

/// Decodes an `Opaque` value. SNMP has no floating-point type, so net-snmp and others wrap floats and doubles
/// in one.
fn decode_opaque(bytes: &[u8]) -> Value {
    match bytes {
        [0x9f, 0x78, 4, number @ ..] => number.try_into().map(f32::from_be_bytes).map(f64::from),
        [0x9f, 0x79, 8, number @ ..] => number.try_into().map(f64::from_be_bytes),
        _ => return Value::Opaque(bytes.to_vec()),
    }
    .map_or_else(|_| Value::Opaque(bytes.to_vec()), Value::Float)
}

/// Converts a binding to its representation in output records.
impl From<&VarBind> for VariableBinding {
    fn from(binding: &VarBind) -> Self {
        let (kind, value) = match &binding.value {
            Value::Integer(number) => (SnmpKind::Integer, (*number).into()),
            Value::OctetString(bytes) => match binding.value.as_text() {
                Some(text) => (SnmpKind::Text, text.into()),
                None => (SnmpKind::Hex, HEXLOWER.encode(bytes).into()),
            },
            Value::Oid(oid) => (SnmpKind::Oid, oid.to_string().into()),
            Value::IpAddress(address) => (SnmpKind::Address, address.to_string().into()),
            Value::Counter32(number) => (SnmpKind::Counter, (*number).into()),
            Value::Gauge32(number) => (SnmpKind::Gauge, (*number).into()),
            Value::TimeTicks(number) => (SnmpKind::Ticks, (*number).into()),
            Value::Counter64(number) => (SnmpKind::Counter64, (*number).into()),
            Value::Float(number) => (SnmpKind::Float, (*number).into()),
            Value::Opaque(bytes) => (SnmpKind::Opaque, HEXLOWER.encode(bytes).into()),
            Value::Null | Value::NoSuchObject | Value::NoSuchInstance | Value::EndOfMibView => {
                (SnmpKind::Absent, serde_json::Value::Null)
            }
        };
        Self { oid: binding.oid.to_string(), kind, value }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_numeric_text_as_a_number() {
        let number = |text: &[u8]| Value::OctetString(text.to_vec()).to_f64();
        assert_eq!(
            (number(b" 38.000 \0"), number(b"n/a"), number(b"nan"), number(b"")),
            (Some(38.0), None, None, None)
        );
    }

    #[test]
    fn reports_unprintable_bytes_as_hex() {
        let to_record = |bytes: &[u8]| {
            let variable = VariableBinding::from(&VarBind {
                oid: Oid::default(),
                value: Value::OctetString(bytes.to_vec()),
            });
            (variable.kind, variable.value)
        };
        assert_eq!(to_record("Gerät\0".as_bytes()), (SnmpKind::Text, "Gerät".into()));
        assert_eq!(to_record(&[0, 0x1b, 0x21]), (SnmpKind::Hex, "001b21".into()));
        assert_eq!(to_record(b""), (SnmpKind::Text, "".into()));
    }

    #[test]
    fn tolerates_types_that_snmp_does_not_define() {
        let decode = |tag| Value::decode(tag, &Reader::new(b"ap"));
        assert_eq!(
            (decode(0x0c), decode(0x01)),
            (Value::OctetString(b"ap".into()), Value::Opaque(b"ap".into()))
        );
    }

    #[test]
    fn a_value_that_does_not_fit_its_type_wraps_or_is_opaque() {
        let decode = |tag, bytes: &[u8]| Value::decode(tag, &Reader::new(bytes));
        assert_eq!(decode(COUNTER32_TAG, &[1, 0, 0, 0, 5]), Value::Counter32(5));
        for (tag, bytes) in [
            (GAUGE32_TAG, &[1; 5][..]),
            (IP_ADDRESS_TAG, &[1; 16]),
            (ber::INTEGER, &[]),
            (ber::OID, &[0x2b, 0x80]),
        ] {
            assert_eq!(decode(tag, bytes), Value::Opaque(bytes.to_vec()));
        }
    }

    #[test]
    fn decodes_floats_wrapped_in_opaque() {
        let encoded_float = Value::Float(0.25).encode();
        let (tag, bytes) = Reader::new(&encoded_float).read_any().unwrap();
        assert_eq!(Value::decode(tag, &bytes), Value::Float(0.25));
        assert_eq!(decode_opaque(&[0x9f, 0x78, 4, 0x3e, 0x80, 0, 0]), Value::Float(0.25));
        assert_eq!(decode_opaque(&[0x9f, 0x78, 4, 0]), Value::Opaque(vec![0x9f, 0x78, 4, 0]));
    }
}
