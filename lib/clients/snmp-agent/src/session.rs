//! What is known between two questions: nothing with a community, an engine and its clock with a user.

use std::time::Instant;

use snmp::{
    Body, LocalizedKeys, Message, Oid, Pdu, PduType, ScopedPdu, SecurityError, UsmUser, V1, V2C, V3Header,
    V3Message,
};

use crate::{Error, Result, Who};

/// How questions are wrapped, and answers unwrapped.
#[derive(Debug)]
pub(crate) enum Session {
    /// The word, and the version of the messages.
    Community(Vec<u8>, u8),
    User(Box<User>),
}

/// A user at one machine.
#[derive(Debug)]
pub(crate) struct User {
    login: UsmUser,
    context: Vec<u8>,
    /// The machine's engine; empty until it has told it.
    engine: Vec<u8>,
    keys: Option<LocalizedKeys>,
    clock: Clock,
    salt: u64,
}

/// The machine's clock, and when it was read.
#[derive(Clone, Copy, Debug)]
struct Clock {
    boots: u32,
    time: u32,
    read: Instant,
}

/// What a datagram was.
#[derive(Debug)]
pub(crate) enum Heard {
    /// An answer, to whatever question.
    Answer(Pdu),
    /// The machine told what we have to know first: its engine, or its clock.
    Again,
}

/// The counters in reports that say why a message was not taken (RFC 3414).
const REPORTS: &[u32] = &[1, 3, 6, 1, 6, 3, 15, 1, 1];

impl Session {
    pub(crate) fn new(who: &Who) -> Self {
        match who {
            Who::Community(word) => Self::Community(word.clone().into_bytes(), V2C),
            Who::Old(word) => Self::Community(word.clone().into_bytes(), V1),
            Who::User(login, context) => Self::User(Box::new(User {
                login: login.clone(),
                context: context.clone().into_bytes(),
                engine: Vec::new(),
                keys: None,
                clock: Clock { boots: 0, time: 0, read: Instant::now() },
                salt: std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0),
            })),
        }
    }

    /// Whether the machine has told who it is, which only needs it to be there.
    pub(crate) fn is_met(&self) -> bool {
        matches!(self, Self::User(user) if !user.engine.is_empty())
    }

    /// The bytes of a question.
    pub(crate) fn write(&mut self, question: &Pdu) -> Vec<u8> {
        match self {
            Self::Community(word, version) => {
                let body = Body::Pdu(question.clone());
                Message { version: *version, community: word.clone(), body }.encode()
            }
            Self::User(user) => user.write(question),
        }
    }

    /// What a datagram says; an error that ends it all if it says that we are not let in.
    pub(crate) fn read(&mut self, bytes: &[u8], id: i32) -> Result<Heard> {
        let odd = |error: snmp::Error| Error::unavailable("protocol", format!("unexpected answer: {error}"));
        match self {
            Self::Community(..) => match Message::decode(bytes).map_err(odd)?.body {
                Body::Pdu(pdu) => Ok(Heard::Answer(pdu)),
                Body::V1Trap(_) => Err(Error::unavailable("protocol", "its answer is a trap")),
            },
            Self::User(user) => user.read(&V3Message::decode(bytes).map_err(odd)?, bytes, id),
        }
    }
}

impl User {
    fn write(&mut self, question: &Pdu) -> Vec<u8> {
        self.salt = self.salt.wrapping_add(1);
        let mut outside = V3Header { message_id: question.request_id, ..V3Header::default() };
        if self.engine.is_empty() {
            // Who nobody is asks for nothing: the machine says who it is.
            let nothing = Pdu { request_id: question.request_id, ..Pdu::request(&[]) };
            return ScopedPdu { context_engine_id: Vec::new(), context_name: Vec::new(), pdu: nothing }
                .seal(&outside, None, [0; 8]);
        }
        let since = u32::try_from(self.clock.read.elapsed().as_secs()).unwrap_or(u32::MAX);
        outside.engine_id.clone_from(&self.engine);
        outside.user = self.login.name.clone().into_bytes();
        (outside.engine_boots, outside.engine_time) =
            (self.clock.boots, self.clock.time.saturating_add(since));
        let inside = ScopedPdu {
            context_engine_id: self.engine.clone(),
            context_name: self.context.clone(),
            pdu: question.clone(),
        };
        inside.seal(&outside, self.keys.as_ref(), self.salt.to_be_bytes())
    }

    fn read(&mut self, sealed: &V3Message, bytes: &[u8], id: i32) -> Result<Heard> {
        let keys = if sealed.is_signed() { self.keys.as_ref() } else { None };
        let scoped = match sealed.open(bytes, keys) {
            Ok(scoped) => scoped,
            // Reports about the clock are signed, but not encrypted.
            Err(SecurityError::LevelTooLow) => self.signed_only(sealed, bytes)?,
            Err(why) => {
                return Err(Error::unavailable("protocol", format!("its answer is not trusted: {why}")));
            }
        };
        match scoped.pdu.kind {
            PduType::Report if sealed.header.message_id == id => self.report(sealed, &scoped.pdu),
            PduType::Response if keys.is_some() || self.keys.is_none() => Ok(Heard::Answer(scoped.pdu)),
            _ => Err(Error::unavailable("protocol", "its answer is not signed")),
        }
    }

    fn signed_only(&self, sealed: &V3Message, bytes: &[u8]) -> Result<ScopedPdu> {
        let keys = self.login.without_privacy().localize(&self.engine);
        let scoped = sealed.open(bytes, keys.as_ref()).ok();
        let report = scoped.filter(|scoped| scoped.pdu.kind == PduType::Report);
        report.ok_or_else(|| Error::unavailable("protocol", "its answer is not encrypted"))
    }

    fn report(&mut self, sealed: &V3Message, report: &Pdu) -> Result<Heard> {
        let reports = Oid::default().join(REPORTS);
        let reason = report.bindings.first().and_then(|one| one.oid.strip_prefix(&reports)?.first().copied());
        let refused = |why: String| Error::invalid("auth", why);
        let user = &self.login.name;
        Err(match reason {
            Some(2 | 4) if !sealed.header.engine_id.is_empty() => {
                self.clock = Clock {
                    boots: sealed.header.engine_boots,
                    time: sealed.header.engine_time,
                    read: Instant::now(),
                };
                if self.engine != sealed.header.engine_id {
                    self.engine.clone_from(&sealed.header.engine_id);
                    self.keys = self.login.localize(&self.engine);
                }
                return Ok(Heard::Again);
            }
            Some(1) => refused(format!("it requires another security level for {user}"))
                .hint("the user may have no password there, or only one for signing"),
            Some(3) => refused(format!("it has no user {user}")),
            Some(5) => refused(format!("wrong password of {user}, or another algorithm than --auth")),
            Some(6) => refused("wrong --privacy-password, or another algorithm than --privacy".to_owned()),
            _ => Error::unavailable("protocol", "it rejects the messages for an unknown reason"),
        })
    }
}
