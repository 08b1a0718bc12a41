//! Protocol data units (PDUs): requests, responses and notifications.

use std::net::Ipv4Addr;

use crate::ber::{self, Reader};
use crate::{Error, Oid, Result, Value};

/// The type of a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PduType {
    /// Requests the values of the given OIDs.
    Get,
    /// Requests the variable that follows each given OID.
    GetNext,
    /// Replies to a request or an inform.
    Response,
    /// Requests several variables that follow each given OID.
    GetBulk,
    /// A notification that the receiver must acknowledge.
    Inform,
    /// An unacknowledged notification.
    Trap,
    /// Reports why a v3 message was rejected.
    Report,
}

const PDU_TAGS: [(u8, PduType); 7] = [
    (0xa0, PduType::Get),
    (0xa1, PduType::GetNext),
    (0xa2, PduType::Response),
    (0xa5, PduType::GetBulk),
    (0xa6, PduType::Inform),
    (0xa7, PduType::Trap),
    (0xa8, PduType::Report),
];

/// A variable binding: an OID and its value.
#[derive(Clone, Debug, PartialEq)]
pub struct VarBind {
    /// The OID of the variable.
    pub oid: Oid,
    /// The value; [`Value::Null`] in requests.
    pub value: Value,
}

/// A request, response or notification.
#[derive(Clone, Debug, PartialEq)]
pub struct Pdu {
    /// The operation that the PDU performs, encoded as its BER tag.
    pub kind: PduType,
    /// Matches a response to its request.
    pub request_id: i32,
    /// The error status, 0 on success. In `GetBulk` this field is `non-repeaters`.
    pub error_status: u32,
    /// The 1-based index of the binding that caused the error. In `GetBulk` this field is `max-repetitions`.
    pub error_index: u32,
    /// The OIDs that are requested, or the OIDs and values that are reported.
    pub bindings: Vec<VarBind>,
}

/// An SNMP v1 trap PDU.
#[derive(Clone, Debug, PartialEq)]
pub struct V1Trap {
    /// The OID of the enterprise that defines the trap.
    pub enterprise: Oid,
    /// The address that the agent reports as its own.
    pub agent_address: Ipv4Addr,
    /// The generic trap type: 0 to 5 are standard traps, and 6 means enterprise-specific.
    pub generic: u32,
    /// The enterprise-specific trap code.
    pub specific: u32,
    /// The agent's uptime in hundredths of a second.
    pub uptime_ticks: u32,
    /// The OIDs and values that the trap reports.
    pub bindings: Vec<VarBind>,
}

impl Pdu {
    /// Creates a `Get` request for the OIDs with request ID 0. The caller overrides the type and ID.
    pub fn request(oids: &[Oid]) -> Self {
        let bindings = oids.iter().map(|oid| VarBind { oid: oid.clone(), value: Value::Null });
        Self {
            kind: PduType::Get,
            request_id: 0,
            error_status: 0,
            error_index: 0,
            bindings: bindings.collect(),
        }
    }

    pub(crate) fn decode(tag: u8, mut fields: Reader) -> Result<Self> {
        let kind = PDU_TAGS.iter().find(|(pdu_tag, _)| *pdu_tag == tag);
        let (_, kind) = kind.ok_or(Error("unsupported request"))?;
        Ok(Self {
            kind: *kind,
            request_id: fields.read_integer()?,
            error_status: fields.read_integer()?,
            error_index: fields.read_integer()?,
            bindings: decode_bindings(&mut fields)?,
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let tag = PDU_TAGS.iter().find(|(_, kind)| *kind == self.kind).map_or(0, |(tag, _)| *tag);
        let [id, status, index] =
            [self.request_id.into(), self.error_status.into(), self.error_index.into()].map(encode_integer);
        ber::encode(tag, &[&id, &status, &index, &encode_bindings(&self.bindings)])
    }
}

impl V1Trap {
    pub(crate) const TAG: u8 = 0xa4;

    pub(crate) fn decode(mut fields: Reader) -> Result<Self> {
        let enterprise = Oid::decode(&fields.read_tagged(ber::OID)?)?;
        let (tag, address) = fields.read_any()?;
        let address = match Value::decode(tag, &address) {
            Value::IpAddress(address) => address,
            _ => Ipv4Addr::UNSPECIFIED,
        };
        let generic = fields.read_integer()?;

        // Agents disagree on the sign of a code whose highest bit is set.
        let specific = fields.read_integer::<i64>()? & i64::from(u32::MAX);
        let specific = u32::try_from(specific).unwrap_or_default();
        let (_, ticks) = fields.read_any()?;
        let ticks = ticks.bytes().iter().fold(0, |ticks, byte| ticks << 8 | u32::from(*byte));

        Ok(Self {
            enterprise,
            agent_address: address,
            generic,
            specific,
            uptime_ticks: ticks,
            bindings: decode_bindings(&mut fields)?,
        })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let [generic, specific] = [self.generic.into(), self.specific.into()].map(encode_integer);
        let address = Value::IpAddress(self.agent_address).encode();
        let ticks = Value::TimeTicks(self.uptime_ticks).encode();
        let parts = [
            &self.enterprise.encode(),
            &address,
            &generic,
            &specific,
            &ticks,
            &encode_bindings(&self.bindings),
        ];
        ber::encode(Self::TAG, &parts.map(Vec::as_slice))
    }

    /// Returns the equivalent SNMP v2 trap OID (RFC 3584).
    pub fn trap_oid(&self) -> Oid {
        // Type 6 is enterprise-specific. The standard types are numbered from 1 below `snmpTraps`.
        match self.generic {
            6 => self.enterprise.join(&[0, self.specific]),
            generic => Oid::default().join(&[1, 3, 6, 1, 6, 3, 1, 1, 5, generic.saturating_add(1)]),
        }
    }
}

fn encode_integer(number: i64) -> Vec<u8> {
    ber::encode_signed(ber::INTEGER, number)
}

fn encode_bindings(bindings: &[VarBind]) -> Vec<u8> {
    let encoded_bindings = bindings
        .iter()
        .map(|binding| ber::encode(ber::SEQUENCE, &[&binding.oid.encode(), &binding.value.encode()]));
    ber::encode(ber::SEQUENCE, &[&encoded_bindings.collect::<Vec<_>>().concat()])
}

fn decode_bindings(fields: &mut Reader) -> Result<Vec<VarBind>> {
    let mut bindings_reader = fields.read_tagged(ber::SEQUENCE)?;
    let mut bindings = Vec::new();
    while !bindings_reader.is_empty() {
        let mut binding = bindings_reader.read_tagged(ber::SEQUENCE)?;
        let oid = Oid::decode(&binding.read_tagged(ber::OID)?)?;
        let (tag, content) = binding.read_any()?;
        bindings.push(VarBind { oid, value: Value::decode(tag, &content) });
    }
    Ok(bindings)
}
