//! What stands at an object identifier.

use std::net::Ipv4Addr;

use data_encoding::HEXLOWER;
use monitoring_records::{SnmpKind, VariableBinding};

use crate::ber::{self, Reader};
use crate::pdu::Binding;
use crate::{Error, Oid, Result};

/// A value, as the machine typed it.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A number with a sign; also a word of a list.
    Integer(i64),
    /// Text, or any bytes.
    Octets(Vec<u8>),
    /// Nothing: what stands in questions.
    Null,
    /// The name of another value.
    Oid(Oid),
    /// An IPv4 address.
    Address(Ipv4Addr),
    /// What only grows, of 32 bits.
    Counter(u32),
    /// What goes up and down.
    Gauge(u32),
    /// Hundredths of a second.
    Ticks(u32),
    /// What only grows, of 64 bits.
    Counter64(u64),
    /// A number with a fraction, as net-snmp's relatives wrap it.
    Float(f64),
    /// Bytes nobody here knows the meaning of.
    Opaque(Vec<u8>),
    /// The machine has nothing of this name.
    NoObject,
    /// The machine has no such row.
    NoInstance,
    /// Nothing comes after it.
    End,
}

const ADDRESS: u8 = 0x40;
const COUNTER: u8 = 0x41;
const GAUGE: u8 = 0x42;
const TICKS: u8 = 0x43;
const OPAQUE: u8 = 0x44;
const COUNTER64: u8 = 0x46;
/// An unsigned number of RFC 1442, which old agents still send.
const UNSIGNED: u8 = 0x47;

impl Value {
    /// Whether there is one.
    pub fn is_there(&self) -> bool {
        !matches!(self, Self::NoObject | Self::NoInstance | Self::End | Self::Null)
    }

    /// It as a number; also text that is one, as many machines write their readings.
    pub fn number(&self) -> Option<f64> {
        match self {
            #[expect(clippy::cast_precision_loss, reason = "metrics are such numbers")]
            Self::Integer(number) => Some(*number as f64),
            #[expect(clippy::cast_precision_loss, reason = "the same")]
            Self::Counter64(number) => Some(*number as f64),
            Self::Counter(number) | Self::Gauge(number) | Self::Ticks(number) => Some(f64::from(*number)),
            Self::Float(number) => Some(*number).filter(|number| number.is_finite()),
            Self::Octets(_) => self.text()?.trim().parse().ok().filter(|number: &f64| number.is_finite()),
            _ => None,
        }
    }

    /// It as text, where it is some: without the zeros that C leaves at its end.
    pub fn text(&self) -> Option<&str> {
        let Self::Octets(bytes) = self else { return None };
        let length = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let text = std::str::from_utf8(&bytes[..length]).ok()?;
        let shown = |c: char| !c.is_control() || matches!(c, '\n' | '\r' | '\t');
        text.chars().all(shown).then_some(text)
    }

    pub(crate) fn read(tag: u8, value: &Reader) -> Result<Self> {
        let small = || u32::try_from(value.unsigned()?).map_err(|_| Error("a number is out of its range"));
        Ok(match tag {
            ber::INTEGER => Self::Integer(value.signed()?),
            ber::OCTETS => Self::Octets(value.bytes().to_vec()),
            ber::NULL => Self::Null,
            ber::OID => Self::Oid(Oid::read(value)?),
            ADDRESS => {
                let bytes: [u8; 4] =
                    value.bytes().try_into().map_err(|_| Error("an address is not of four bytes"))?;
                Self::Address(bytes.into())
            }
            COUNTER => Self::Counter(small()?),
            GAUGE | UNSIGNED => Self::Gauge(small()?),
            TICKS => Self::Ticks(small()?),
            COUNTER64 => Self::Counter64(value.unsigned()?),
            OPAQUE => wrapped(value.bytes()),
            0x80 => Self::NoObject,
            0x81 => Self::NoInstance,
            0x82 => Self::End,
            // Kinds of ASN.1 that SNMP does not have, and some machines send: text first.
            0x0c | 0x13 | 0x16 => Self::Octets(value.bytes().to_vec()),
            _ => Self::Opaque(value.bytes().to_vec()),
        })
    }

    pub(crate) fn write(&self) -> Vec<u8> {
        match self {
            Self::Integer(number) => ber::signed(ber::INTEGER, *number),
            Self::Octets(bytes) => ber::value(ber::OCTETS, &[bytes]),
            Self::Null => ber::value(ber::NULL, &[]),
            Self::Oid(oid) => oid.write(),
            Self::Address(address) => ber::value(ADDRESS, &[&address.octets()]),
            Self::Counter(number) => ber::unsigned(COUNTER, (*number).into()),
            Self::Gauge(number) => ber::unsigned(GAUGE, (*number).into()),
            Self::Ticks(number) => ber::unsigned(TICKS, (*number).into()),
            Self::Counter64(number) => ber::unsigned(COUNTER64, *number),
            Self::Float(number) => ber::value(OPAQUE, &[&[0x9f, 0x79, 8], &number.to_be_bytes()]),
            Self::Opaque(bytes) => ber::value(OPAQUE, &[bytes]),
            Self::NoObject => ber::value(0x80, &[]),
            Self::NoInstance => ber::value(0x81, &[]),
            Self::End => ber::value(0x82, &[]),
        }
    }
}

/// Numbers with a fraction are not in SNMP; net-snmp and others wrap them so.
fn wrapped(bytes: &[u8]) -> Value {
    match bytes {
        [0x9f, 0x78, 4, number @ ..] => number.try_into().map(f32::from_be_bytes).map(f64::from),
        [0x9f, 0x79, 8, number @ ..] => number.try_into().map(f64::from_be_bytes),
        _ => return Value::Opaque(bytes.to_vec()),
    }
    .map_or_else(|_| Value::Opaque(bytes.to_vec()), Value::Float)
}

/// What records say of it.
impl From<&Binding> for VariableBinding {
    fn from(binding: &Binding) -> Self {
        let (kind, value) = match &binding.value {
            Value::Integer(number) => (SnmpKind::Integer, (*number).into()),
            Value::Octets(bytes) => match binding.value.text() {
                Some(text) => (SnmpKind::Text, text.into()),
                None => (SnmpKind::Hex, HEXLOWER.encode(bytes).into()),
            },
            Value::Oid(oid) => (SnmpKind::Oid, oid.to_string().into()),
            Value::Address(address) => (SnmpKind::Address, address.to_string().into()),
            Value::Counter(number) => (SnmpKind::Counter, (*number).into()),
            Value::Gauge(number) => (SnmpKind::Gauge, (*number).into()),
            Value::Ticks(number) => (SnmpKind::Ticks, (*number).into()),
            Value::Counter64(number) => (SnmpKind::Counter64, (*number).into()),
            Value::Float(number) => (SnmpKind::Float, (*number).into()),
            Value::Opaque(bytes) => (SnmpKind::Opaque, HEXLOWER.encode(bytes).into()),
            Value::Null | Value::NoObject | Value::NoInstance | Value::End => {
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
    fn readings_written_as_text_are_numbers() {
        let number = |text: &[u8]| Value::Octets(text.to_vec()).number();
        assert_eq!(
            (number(b" 38.000 \0"), number(b"n/a"), number(b"nan"), number(b"")),
            (Some(38.0), None, None, None)
        );
    }

    #[test]
    fn bytes_are_text_only_if_people_can_read_them() {
        let told = |bytes: &[u8]| {
            let variable =
                VariableBinding::from(&Binding { oid: Oid::default(), value: Value::Octets(bytes.to_vec()) });
            (variable.kind, variable.value)
        };
        assert_eq!(told("Gerät\0".as_bytes()), (SnmpKind::Text, "Gerät".into()));
        assert_eq!(told(&[0, 0x1b, 0x21]), (SnmpKind::Hex, "001b21".into()));
        assert_eq!(told(b""), (SnmpKind::Text, "".into()));
    }

    #[test]
    fn a_kind_that_snmp_does_not_have_costs_no_other_value() {
        let read = |tag| Value::read(tag, &Reader::new(b"ap"));
        assert_eq!(
            (read(0x0c), read(0x01)),
            (Ok(Value::Octets(b"ap".into())), Ok(Value::Opaque(b"ap".into())))
        );
    }

    #[test]
    fn a_fraction_comes_out_of_its_wrapping() {
        let value = Value::Float(0.25).write();
        let (tag, bytes) = Reader::new(&value).next().unwrap();
        assert_eq!(Value::read(tag, &bytes), Ok(Value::Float(0.25)));
        assert_eq!(wrapped(&[0x9f, 0x78, 4, 0x3e, 0x80, 0, 0]), Value::Float(0.25));
        assert_eq!(wrapped(&[0x9f, 0x78, 4, 0]), Value::Opaque(vec![0x9f, 0x78, 4, 0]));
    }
}
