//! SNMP v1 and v2c messages, whose only protection is a plaintext community string.

use crate::ber::{self, Reader};
use crate::{Pdu, Result, V1Trap};

/// The value of the version field in SNMP v1 messages.
pub const V1: u8 = 0;
/// The value of the version field in SNMP v2c messages.
pub const V2C: u8 = 1;
/// The value of the version field in SNMP v3 messages.
pub const V3: u8 = 3;

/// An SNMP v1 or v2c message.
#[derive(Clone, PartialEq)]
pub struct Message {
    /// [`V1`] or [`V2C`].
    pub version: u8,
    /// The community string, which serves as a plaintext password.
    pub community: Vec<u8>,
    /// The PDU that the message carries.
    pub body: Body,
}

/// Omits the community.
impl std::fmt::Debug for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Message")
            .field("version", &self.version)
            .field("body", &self.body)
            .finish_non_exhaustive()
    }
}

/// The PDU of a v1 or v2c message.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// Any PDU other than a v1 trap.
    Pdu(Pdu),
    /// An SNMP v1 trap, which has its own layout.
    V1Trap(V1Trap),
}

/// Reads only the version field of a message, so that the caller can choose the decoder.
///
/// # Errors
/// Fails if the bytes do not start like an SNMP message.
pub fn peek_version(bytes: &[u8]) -> Result<u8> {
    Reader::new(bytes).read_tagged(ber::SEQUENCE)?.read_integer()
}

impl Message {
    /// Decodes a message from BER.
    ///
    /// # Errors
    /// Fails if the message is malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut message_reader = Reader::new(bytes).read_tagged(ber::SEQUENCE)?;
        let version = message_reader.read_integer()?;
        let community = message_reader.read_octet_string()?;
        let body = match message_reader.read_any()? {
            (V1Trap::TAG, trap) => Body::V1Trap(V1Trap::decode(trap)?),
            (tag, pdu) => Body::Pdu(Pdu::decode(tag, pdu)?),
        };
        Ok(Self { version, community, body })
    }

    /// Encodes the message as BER.
    pub fn encode(&self) -> Vec<u8> {
        let body = match &self.body {
            Body::Pdu(pdu) => pdu.encode(),
            Body::V1Trap(trap) => trap.encode(),
        };
        let version = ber::encode_signed(ber::INTEGER, self.version.into());
        ber::encode(ber::SEQUENCE, &[&version, &ber::encode(ber::OCTET_STRING, &[&self.community]), &body])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PduType, Value, VarBind};
    use proptest::prelude::*;

    fn values() -> impl Strategy<Value = Value> {
        prop_oneof![
            any::<i64>().prop_map(Value::Integer),
            prop::collection::vec(any::<u8>(), 0..300).prop_map(Value::OctetString),
            Just(Value::Null),
            any::<[u8; 4]>().prop_map(|address| Value::IpAddress(address.into())),
            any::<u32>().prop_map(Value::Counter32),
            any::<u32>().prop_map(Value::Gauge32),
            any::<u32>().prop_map(Value::TimeTicks),
            any::<u64>().prop_map(Value::Counter64),
            (-1e9..1e9).prop_map(Value::Float),
            Just(Value::NoSuchObject),
            Just(Value::EndOfMibView),
        ]
    }

    fn bodies() -> impl Strategy<Value = Body> {
        let oid = || "1.3.6.1.4.1.3183.1.1".parse::<crate::Oid>().unwrap();
        let bindings = move || {
            let binding = values().prop_map(move |value| VarBind { oid: oid(), value });
            prop::collection::vec(binding, 0..5)
        };
        let pdu = (any::<i32>(), any::<u16>(), bindings()).prop_map(|(id, index, bindings)| {
            Body::Pdu(Pdu {
                kind: PduType::Trap,
                request_id: id,
                error_status: 0,
                error_index: index.into(),
                bindings,
            })
        });

        let trap = (any::<[u8; 4]>(), any::<u16>(), any::<u32>(), bindings());
        let trap = trap.prop_map(move |(address, specific, ticks, bindings)| {
            let enterprise = oid();
            let address = address.into();
            let specific = specific.into();
            Body::V1Trap(V1Trap {
                enterprise,
                agent_address: address,
                generic: 6,
                specific,
                uptime_ticks: ticks,
                bindings,
            })
        });
        prop_oneof![pdu, trap]
    }

    proptest! {
        #[test]
        fn messages_round_trip_and_truncated_ones_are_rejected(body in bodies(), community in prop::collection::vec(any::<u8>(), 0..40), cut in any::<prop::sample::Index>()) {
            let message = Message { version: V2C, community, body };
            let bytes = message.encode();
            prop_assert_eq!(peek_version(&bytes), Ok(V2C));
            prop_assert!(Message::decode(&bytes[..cut.index(bytes.len())]).is_err());
            prop_assert_eq!(Message::decode(&bytes), Ok(message));
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = (peek_version(&bytes), Message::decode(&bytes), crate::V3Message::decode(&bytes));
        }
    }
}
