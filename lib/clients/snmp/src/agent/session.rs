//! Message encoding and the state kept between requests: none for a community, the engine ID and clock for a
//! v3 user.

use std::time::Instant;

use crate::{
    Body, LocalizedKeys, Message, Oid, Pdu, PduType, ScopedPdu, SecurityError, UsmUser, V1, V2C, V3Header,
    V3Message,
};

use crate::agent::{Credentials, Error, Result};

/// Encodes requests and decodes responses for one SNMP version.
pub(crate) enum Session {
    /// The community string and the message version.
    Community(Vec<u8>, u8),
    User(Box<UserSession>),
}

/// The state of a v3 user at one agent.
#[derive(Debug)]
pub(crate) struct UserSession {
    login: UsmUser,
    context: Vec<u8>,
    /// The agent's engine ID; empty until it has been discovered.
    engine_id: Vec<u8>,
    keys: Option<LocalizedKeys>,
    clock: EngineClock,
    salt: u64,
}

/// The agent's engine boots and engine time, and when they were received.
#[derive(Clone, Copy, Debug)]
struct EngineClock {
    boots: u32,
    time: u32,
    received_at: Instant,
}

/// A decoded datagram from the agent.
#[derive(Debug)]
pub(crate) enum Incoming {
    /// A response, possibly to an earlier request.
    Response(Pdu),
    /// A report with the agent's engine ID or clock; the request must be sent again.
    Resync,
}

/// The OID of the `usmStats` counters, which reports use to state why a message was rejected (RFC 3414).
const USM_STATS: &[u32] = &[1, 3, 6, 1, 6, 3, 15, 1, 1];

// The last arcs of these counters.
const UNSUPPORTED_SEC_LEVELS: u32 = 1;
const NOT_IN_TIME_WINDOWS: u32 = 2;
const UNKNOWN_USER_NAMES: u32 = 3;
const UNKNOWN_ENGINE_IDS: u32 = 4;
const WRONG_DIGESTS: u32 = 5;
const DECRYPTION_ERRORS: u32 = 6;

impl Session {
    pub(crate) fn new(credentials: &Credentials) -> Self {
        match credentials {
            Credentials::V2c(community) => Self::Community(community.clone().into_bytes(), V2C),
            Credentials::V1(community) => Self::Community(community.clone().into_bytes(), V1),
            Credentials::V3(login, context) => Self::User(Box::new(UserSession {
                login: login.clone(),
                context: context.clone().into_bytes(),
                engine_id: Vec::new(),
                keys: None,
                clock: EngineClock { boots: 0, time: 0, received_at: Instant::now() },
                salt: getrandom::u64().expect("the system has random numbers"),
            })),
        }
    }

    /// Whether the agent has reported its engine ID, which shows only that it is reachable.
    pub(crate) fn is_engine_discovered(&self) -> bool {
        matches!(self, Self::User(user) if !user.engine_id.is_empty())
    }

    pub(crate) fn encode(&mut self, request: &Pdu) -> Vec<u8> {
        match self {
            Self::Community(community, version) => {
                let body = Body::Pdu(request.clone());
                Message { version: *version, community: community.clone(), body }.encode()
            }
            Self::User(user) => user.encode(request),
        }
    }

    /// Decodes a datagram. An authentication failure yields an `auth` error, which ends the request.
    pub(crate) fn decode(&mut self, bytes: &[u8], id: i32) -> Result<Incoming> {
        let protocol_error =
            |error: crate::Error| Error::unavailable("protocol", format!("unexpected answer: {error}"));
        match self {
            Self::Community(..) => match Message::decode(bytes).map_err(protocol_error)?.body {
                Body::Pdu(pdu) => Ok(Incoming::Response(pdu)),
                Body::V1Trap(_) => Err(Error::unavailable("protocol", "its answer is a trap")),
            },
            Self::User(user) => user.decode(&V3Message::decode(bytes).map_err(protocol_error)?, bytes, id),
        }
    }
}

impl UserSession {
    fn encode(&mut self, request: &Pdu) -> Vec<u8> {
        self.salt = self.salt.wrapping_add(1);
        let mut header = V3Header { message_id: request.request_id, ..V3Header::default() };
        if self.engine_id.is_empty() {
            // Engine discovery: an empty request without a user makes the agent report its engine ID.
            let discovery = Pdu { request_id: request.request_id, ..Pdu::request(&[]) };
            return ScopedPdu { context_engine_id: Vec::new(), context_name: Vec::new(), pdu: discovery }
                .seal(&header, None, [0; 8]);
        }

        let elapsed = u32::try_from(self.clock.received_at.elapsed().as_secs()).unwrap_or(u32::MAX);
        header.engine_id.clone_from(&self.engine_id);
        header.user = self.login.name.clone().into_bytes();
        header.engine_boots = self.clock.boots;
        header.engine_time = self.clock.time.saturating_add(elapsed);

        let scoped_pdu = ScopedPdu {
            context_engine_id: self.engine_id.clone(),
            context_name: self.context.clone(),
            pdu: request.clone(),
        };
        scoped_pdu.seal(&header, self.keys.as_ref(), self.salt.to_be_bytes())
    }

    fn decode(&mut self, message: &V3Message, bytes: &[u8], id: i32) -> Result<Incoming> {
        let keys = if message.is_signed() { self.keys.as_ref() } else { None };
        let scoped_pdu = match message.open(bytes, keys) {
            Ok(scoped_pdu) => scoped_pdu,
            // Reports about the clock are signed, but not encrypted.
            Err(SecurityError::LevelTooLow) => self.decode_signed_report(message, bytes)?,
            Err(reason) => {
                return Err(Error::unavailable("protocol", format!("its answer is not trusted: {reason}")));
            }
        };

        match scoped_pdu.pdu.kind {
            PduType::Report if message.header.message_id == id => {
                self.handle_report(message, &scoped_pdu.pdu)
            }
            PduType::Response if keys.is_some() || self.keys.is_none() => {
                Ok(Incoming::Response(scoped_pdu.pdu))
            }
            _ => Err(Error::unavailable("protocol", "its answer is not signed")),
        }
    }

    fn decode_signed_report(&self, message: &V3Message, bytes: &[u8]) -> Result<ScopedPdu> {
        let keys = self.login.without_privacy().localize(&self.engine_id);
        let scoped_pdu = message.open(bytes, keys.as_ref()).ok();
        let report = scoped_pdu.filter(|scoped_pdu| scoped_pdu.pdu.kind == PduType::Report);
        report.ok_or_else(|| Error::unavailable("protocol", "its answer is not encrypted"))
    }

    fn handle_report(&mut self, message: &V3Message, report: &Pdu) -> Result<Incoming> {
        let usm_stats = Oid::default().join(USM_STATS);
        let counter = report
            .bindings
            .first()
            .and_then(|binding| binding.oid.strip_prefix(&usm_stats)?.first().copied());
        let auth_error = |reason: String| Error::invalid("auth", reason);
        let user = &self.login.name;

        Err(match counter {
            Some(NOT_IN_TIME_WINDOWS | UNKNOWN_ENGINE_IDS) if !message.header.engine_id.is_empty() => {
                self.clock = EngineClock {
                    boots: message.header.engine_boots,
                    time: message.header.engine_time,
                    received_at: Instant::now(),
                };
                if self.engine_id != message.header.engine_id {
                    self.engine_id.clone_from(&message.header.engine_id);
                    self.keys = self.login.localize(&self.engine_id);
                }
                return Ok(Incoming::Resync);
            }
            Some(UNSUPPORTED_SEC_LEVELS) => {
                auth_error(format!("it requires another security level for {user}"))
                    .hint("the user may have no password there, or only one for signing")
            }
            Some(UNKNOWN_USER_NAMES) => auth_error(format!("it has no user {user}")),
            Some(WRONG_DIGESTS) => {
                auth_error(format!("wrong password of {user}, or another algorithm than --auth"))
            }
            Some(DECRYPTION_ERRORS) => {
                auth_error("wrong --privacy-password, or another algorithm than --privacy".to_owned())
            }
            _ => Error::unavailable("protocol", "it rejects the messages for an unknown reason"),
        })
    }
}
