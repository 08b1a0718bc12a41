//! Encodes, decodes, authenticates and encrypts SNMP v1, v2c and v3 messages. Only [`agent`], the
//! client of an SNMP agent, does I/O.
//!
//! [`Message`] is a v1 or v2c message, with a plaintext community. [`V3Message`] is a v3 message:
//! [`V3Message::decode`] parses its unauthenticated header, and [`V3Message::open`] verifies and decrypts it
//! with the user's [`LocalizedKeys`] to return the [`ScopedPdu`].
//!
//! ```
//! use snmp::{Body, PduType, Message, Pdu, V2C, Value};
//! let request = Pdu { kind: PduType::Get, request_id: 7, ..Pdu::request(&["1.3.6.1.2.1.1.3.0".parse().unwrap()]) };
//! let bytes = Message { version: V2C, community: b"public".to_vec(), body: Body::Pdu(request) }.encode();
//! let Body::Pdu(pdu) = Message::decode(&bytes).unwrap().body else { panic!("expected a PDU") };
//! assert_eq!((pdu.request_id, &pdu.bindings[0].value), (7, &Value::Null));
//! ```

pub mod agent;
mod ber;
mod message;
mod oid;
mod pdu;
mod usm;
mod v3;
mod value;

pub use message::{Body, Message, V1, V2C, V3, peek_version};
pub use oid::Oid;
pub use pdu::{Pdu, PduType, V1Trap, VarBind};
pub use usm::{AuthProtocol, LocalizedKeys, PrivacyProtocol, UsmUser};
pub use v3::{ScopedPdu, SecurityError, V3Header, V3Message};
pub use value::Value;

/// An error from decoding a malformed SNMP message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(crate) &'static str);

/// The result of decoding an SNMP message or one of its BER values.
pub type Result<T> = std::result::Result<T, Error>;
