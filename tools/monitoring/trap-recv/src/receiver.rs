//! What a message says, whether it is believed, and what its sender hears.

use std::hash::{BuildHasher, RandomState};

use snmp::{
    Body, Message, Oid, Pdu, PduType, ScopedPdu, SecurityError, V1, V2C, V3, V3Header, V3Message, Value,
    VarBind,
};

use crate::clock::{Clocks, OwnClock};
use crate::listener::Datagram;
use crate::users::Users;

/// What a message was.
#[derive(Debug)]
pub(crate) enum Heard {
    /// Somebody tells something, and may want to hear that it arrived.
    Trap(Told, Option<Vec<u8>>),
    /// Somebody only wants to know something of us.
    Question(Vec<u8>),
    /// It is not believed, or makes no sense; its sender may have to hear why.
    Refused(String, Option<Vec<u8>>),
}

/// What somebody tells.
#[derive(Clone, Debug)]
pub(crate) struct Told {
    pub(crate) version: &'static str,
    pub(crate) user: Option<String>,
    pub(crate) body: Body,
}

/// Who listens.
pub(crate) struct Receiver {
    users: Users,
    /// The name of our engine, by which senders of informs know us.
    engine: Vec<u8>,
    clock: OwnClock,
    clocks: Clocks,
    salt: u64,
}

/// The counters of RFC 3414 that say why a message was not taken.
const LEVEL: u32 = 1;
const CLOCK: u32 = 2;
const USER: u32 = 3;
const ENGINE: u32 = 4;
const SIGNATURE: u32 = 5;
const PRIVACY: u32 = 6;

impl Receiver {
    pub(crate) fn new(users: Users) -> Self {
        // A name for this machine that nobody can tell it by.
        let machine = std::fs::read("/etc/machine-id").unwrap_or_default();
        let name = files::sha256_hex(&[b"trap-recv", &machine[..]].concat());
        Self {
            users,
            engine: [&[0x80, 0, 0, 0, 5][..], &name.as_bytes()[..24]].concat(),
            clock: OwnClock::start(),
            clocks: Clocks::default(),
            salt: RandomState::new().hash_one(0),
        }
    }

    /// Reads one message.
    pub(crate) fn hear(&mut self, datagram: &Datagram) -> Heard {
        let bytes = &datagram.bytes;
        match snmp::peek_version(bytes) {
            Ok(V1 | V2C) => self.open_for_all(datagram),
            Ok(V3) => match V3Message::decode(bytes) {
                Ok(sealed) => self.sealed(&sealed, datagram),
                Err(error) => refused(error),
            },
            Ok(_) => refused("unsupported SNMP version"),
            Err(error) => refused(format!("not an SNMP message: {error}")),
        }
    }

    fn open_for_all(&self, datagram: &Datagram) -> Heard {
        let message = match Message::decode(&datagram.bytes) {
            Ok(message) => message,
            Err(error) => return refused(error),
        };
        if !self.users.knows(&message.community) {
            return refused("its community is not in --users");
        }
        let version = if message.version == V1 { "1" } else { "2c" };
        let reply = match &message.body {
            Body::Pdu(pdu) if pdu.kind == PduType::Inform => {
                let body = Body::Pdu(Pdu { kind: PduType::Response, ..pdu.clone() });
                Some(Message { body, ..message.clone() }.encode())
            }
            _ => None,
        };
        notification(Told { version, user: None, body: message.body }, reply)
    }

    fn sealed(&mut self, sealed: &V3Message, datagram: &Datagram) -> Heard {
        let V3Header { engine_id, engine_boots, engine_time, user, .. } = &sealed.header;
        if engine_id.is_empty() && sealed.is_reportable() {
            return Heard::Question(self.report(sealed, ENGINE, None));
        }
        let Some(login) = self.users.login(user).cloned() else {
            let why = format!("no user {} in --users", String::from_utf8_lossy(user));
            return Heard::Refused(why, self.answer(sealed, USER));
        };
        let keys = login.localize(engine_id);
        let scoped = match sealed.open(&datagram.bytes, keys.as_ref()) {
            Ok(scoped) => scoped,
            Err(error) => {
                let reason = match error {
                    SecurityError::LevelTooLow | SecurityError::MissingKey => LEVEL,
                    SecurityError::WrongDigest => SIGNATURE,
                    SecurityError::DecryptionFailed => PRIVACY,
                    SecurityError::Malformed(_) => return refused(error),
                };
                return Heard::Refused(format!("user {}: {error}", login.name), self.answer(sealed, reason));
            }
        };
        // Who wants an acknowledgement goes by our engine and our clock, all others by their own.
        let is_ours = *engine_id == self.engine;
        if scoped.pdu.kind == PduType::Inform && !is_ours {
            return Heard::Question(self.report(sealed, ENGINE, None));
        }
        if keys.is_some() && is_ours && !self.clock.is_met(*engine_boots, *engine_time) {
            // Signed, or anybody could set their clocks.
            let keys = login.without_privacy().localize(engine_id);
            return Heard::Question(self.report(sealed, CLOCK, keys.as_ref()));
        }
        if keys.is_some() && !is_ours && !self.clocks.is_new(engine_id, *engine_boots, *engine_time) {
            let why = "its clock went back: a replayed message, or a sender with a reset clock; SIGHUP resets all known clocks";
            return refused(why);
        }
        let reply = (scoped.pdu.kind == PduType::Inform).then(|| {
            let pdu = Pdu { kind: PduType::Response, ..scoped.pdu.clone() };
            let (boots, time) = self.clock.now();
            let outside = V3Header { engine_boots: boots, engine_time: time, ..sealed.header.clone() };
            ScopedPdu { pdu, ..scoped.clone() }.seal(&outside, keys.as_ref(), self.salt())
        });
        notification(Told { version: "3", user: Some(login.name), body: Body::Pdu(scoped.pdu) }, reply)
    }

    fn answer(&mut self, sealed: &V3Message, reason: u32) -> Option<Vec<u8>> {
        sealed.is_reportable().then(|| self.report(sealed, reason, None))
    }

    /// Tells a sender why we do not take its message, with our engine and our clock.
    fn report(&mut self, sealed: &V3Message, reason: u32, keys: Option<&snmp::LocalizedKeys>) -> Vec<u8> {
        let (boots, time) = self.clock.now();
        let outside = V3Header {
            engine_id: self.engine.clone(),
            engine_boots: boots,
            engine_time: time,
            ..sealed.header.clone()
        };
        let oid = Oid::default().join(&[1, 3, 6, 1, 6, 3, 15, 1, 1, reason, 0]);
        let pdu = Pdu {
            kind: PduType::Report,
            request_id: sealed.header.message_id,
            bindings: vec![VarBind { oid, value: Value::Counter32(1) }],
            ..Pdu::request(&[])
        };
        ScopedPdu { context_engine_id: self.engine.clone(), context_name: Vec::new(), pdu }.seal(
            &outside,
            keys,
            self.salt(),
        )
    }

    fn salt(&mut self) -> [u8; 8] {
        self.salt = self.salt.wrapping_add(1);
        self.salt.to_be_bytes()
    }
}

fn notification(told: Told, acknowledgement: Option<Vec<u8>>) -> Heard {
    match &told.body {
        Body::Pdu(pdu) if !matches!(pdu.kind, PduType::Trap | PduType::Inform) => {
            refused("it is a request, which trap-recv does not answer")
        }
        _ => Heard::Trap(told, acknowledgement),
    }
}

fn refused(why: impl std::fmt::Display) -> Heard {
    Heard::Refused(why.to_string(), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message of v3 by a user without a password, and perhaps one that wants to hear of trouble.
    fn message(user: &str, kind: PduType, is_reportable: bool) -> Datagram {
        let outside = V3Header {
            message_id: 1,
            engine_id: b"switch".to_vec(),
            user: user.into(),
            ..V3Header::default()
        };
        let pdu = Pdu { kind, ..Pdu::request(&[]) };
        let mut bytes = ScopedPdu { context_engine_id: Vec::new(), context_name: Vec::new(), pdu }
            .seal(&outside, None, [0; 8]);
        if is_reportable {
            // The flags are the first text, and of one byte.
            let at = bytes.windows(3).position(|bytes| bytes == [4, 1, 0]).unwrap();
            bytes[at + 2] = 4;
        }
        Datagram::of(bytes)
    }

    #[test]
    fn a_trap_of_a_switch_that_wants_to_hear_of_trouble_is_one_all_the_same() {
        let mut receiver = Receiver::new(Users::one("lab"));
        for is_reportable in [false, true] {
            let heard = receiver.hear(&message("lab", PduType::Trap, is_reportable));
            assert!(matches!(heard, Heard::Trap(_, None)), "{heard:?}");
        }
        let heard = receiver.hear(&message("nobody", PduType::Trap, true));
        assert!(matches!(heard, Heard::Refused(_, Some(_))), "{heard:?}");
    }

    #[test]
    fn any_bytes_are_refused_with_a_reason() {
        let mut receiver = Receiver::new(Users::default());
        for bytes in [&b""[..], b"GET / HTTP/1.0", &[0x30, 3, 2, 1, 2], &[0x30, 3, 2, 1, 3]] {
            assert!(matches!(receiver.hear(&Datagram::of(bytes.to_vec())), Heard::Refused(..)), "{bytes:?}");
        }
    }
}
