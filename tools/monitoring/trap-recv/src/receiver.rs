//! Decodes and authenticates SNMP messages, and builds their replies.

use snmp::{
    Body, Message, Oid, Pdu, PduType, ScopedPdu, SecurityError, V1, V2C, V3, V3Header, V3Message, Value,
    VarBind,
};

use crate::clock::{LocalClock, RemoteClocks};
use crate::listener::Datagram;
use crate::users::Users;

/// Result of decoding one datagram.
#[derive(Debug)]
pub(crate) enum Decoded {
    /// An accepted trap, or an inform with its encoded acknowledgement.
    Trap(Notification, Option<Vec<u8>>),
    /// An engine discovery or time synchronization request, with the encoded report to send.
    Discovery(Vec<u8>),
    /// A malformed or unauthenticated message, with the reason and an optional report for the sender.
    Rejected(String, Option<Vec<u8>>),
}

/// An accepted trap or inform.
#[derive(Clone, Debug)]
pub(crate) struct Notification {
    pub(crate) version: &'static str,
    pub(crate) user: Option<String>,
    pub(crate) body: Body,
}

/// The local SNMP engine, which authenticates incoming notifications.
pub(crate) struct Receiver {
    users: Users,
    /// The local engine ID, which senders of informs discover.
    engine_id: Vec<u8>,
    clock: LocalClock,
    remote_clocks: RemoteClocks,
    salt: u64,
}

/// Sub-identifiers of the `usmStats` counters (RFC 3414), which give the reason in a report.
const UNSUPPORTED_SEC_LEVELS: u32 = 1;
const NOT_IN_TIME_WINDOWS: u32 = 2;
const UNKNOWN_USER_NAMES: u32 = 3;
const UNKNOWN_ENGINE_IDS: u32 = 4;
const WRONG_DIGESTS: u32 = 5;
const DECRYPTION_ERRORS: u32 = 6;

/// The start of the local engine ID (RFC 3411): the enterprise number 0 with its top bit set, and the format "octets".
const ENGINE_ID_PREFIX: &[u8] = &[0x80, 0, 0, 0, 5];

impl Receiver {
    pub(crate) fn new(users: Users) -> Self {
        // Hash the machine ID, so that the engine ID is stable but does not reveal it.
        let machine_id = std::fs::read("/etc/machine-id").unwrap_or_default();
        let digest = files::sha256_hex(&[b"trap-recv", &machine_id[..]].concat());
        Self {
            users,
            engine_id: [ENGINE_ID_PREFIX, &digest.as_bytes()[..24]].concat(),
            clock: LocalClock::start(),
            remote_clocks: RemoteClocks::default(),
            salt: getrandom::u64().expect("the system has random numbers"),
        }
    }

    pub(crate) fn decode(&mut self, datagram: &Datagram) -> Decoded {
        let bytes = &datagram.bytes;
        match snmp::peek_version(bytes) {
            Ok(V1 | V2C) => self.decode_community(datagram),
            Ok(V3) => match V3Message::decode(bytes) {
                Ok(message) => self.decode_v3(&message, datagram),
                Err(error) => rejected(error),
            },
            Ok(_) => rejected("unsupported SNMP version"),
            Err(error) => rejected(format!("not an SNMP message: {error}")),
        }
    }

    fn decode_community(&self, datagram: &Datagram) -> Decoded {
        let message = match Message::decode(&datagram.bytes) {
            Ok(message) => message,
            Err(error) => return rejected(error),
        };
        if !self.users.accepts_community(&message.community) {
            return rejected("its community is not in --users");
        }

        let version = if message.version == V1 { "1" } else { "2c" };
        let reply = match &message.body {
            Body::Pdu(pdu) if pdu.kind == PduType::Inform => {
                let body = Body::Pdu(Pdu { kind: PduType::Response, ..pdu.clone() });
                Some(Message { body, ..message.clone() }.encode())
            }
            _ => None,
        };
        accept_notification(Notification { version, user: None, body: message.body }, reply)
    }

    fn decode_v3(&mut self, v3_message: &V3Message, datagram: &Datagram) -> Decoded {
        let V3Header { engine_id, engine_boots, engine_time, user, .. } = &v3_message.header;
        if engine_id.is_empty() && v3_message.is_reportable() {
            return Decoded::Discovery(self.encode_report(v3_message, UNKNOWN_ENGINE_IDS, None));
        }

        let Some(login) = self.users.login(user).cloned() else {
            let message = format!("no user {} in --users", String::from_utf8_lossy(user));
            return Decoded::Rejected(message, self.report_if_requested(v3_message, UNKNOWN_USER_NAMES));
        };
        let keys = login.localize(engine_id);
        let scoped_pdu = match v3_message.open(&datagram.bytes, keys.as_ref()) {
            Ok(scoped_pdu) => scoped_pdu,
            Err(error) => {
                let reason = match error {
                    SecurityError::LevelTooLow | SecurityError::MissingKey => UNSUPPORTED_SEC_LEVELS,
                    SecurityError::WrongDigest => WRONG_DIGESTS,
                    SecurityError::DecryptionFailed => DECRYPTION_ERRORS,
                    SecurityError::Malformed(_) => return rejected(error),
                };
                return Decoded::Rejected(
                    format!("user {}: {error}", login.name),
                    self.report_if_requested(v3_message, reason),
                );
            }
        };

        // For an inform the local engine is authoritative; for a trap, the sender's.
        let is_local_engine = *engine_id == self.engine_id;
        if scoped_pdu.pdu.kind == PduType::Inform && !is_local_engine {
            return Decoded::Discovery(self.encode_report(v3_message, UNKNOWN_ENGINE_IDS, None));
        }
        if keys.is_some() && is_local_engine && !self.clock.is_in_time_window(*engine_boots, *engine_time) {
            // The report is authenticated, or an attacker could set the sender's view of this clock.
            let keys = login.without_privacy().localize(engine_id);
            return Decoded::Discovery(self.encode_report(v3_message, NOT_IN_TIME_WINDOWS, keys.as_ref()));
        }

        if keys.is_some()
            && !is_local_engine
            && !self.remote_clocks.check_timeliness(engine_id, *engine_boots, *engine_time)
        {
            let message = "its clock went back: a replayed message, or a sender with a reset clock; SIGHUP resets all known clocks";
            return rejected(message);
        }

        let reply = if scoped_pdu.pdu.kind == PduType::Inform {
            let pdu = Pdu { kind: PduType::Response, ..scoped_pdu.pdu.clone() };
            let (boots, time) = self.clock.now();
            let header = V3Header { engine_boots: boots, engine_time: time, ..v3_message.header.clone() };
            Some(ScopedPdu { pdu, ..scoped_pdu.clone() }.seal(&header, keys.as_ref(), self.next_salt()))
        } else {
            None
        };
        accept_notification(
            Notification { version: "3", user: Some(login.name), body: Body::Pdu(scoped_pdu.pdu) },
            reply,
        )
    }

    fn report_if_requested(&mut self, message: &V3Message, reason: u32) -> Option<Vec<u8>> {
        if !message.is_reportable() {
            return None;
        }
        Some(self.encode_report(message, reason, None))
    }

    /// Encodes a Report PDU with the `usmStats` counter `reason` and the local engine ID and clock.
    fn encode_report(
        &mut self,
        message: &V3Message,
        reason: u32,
        keys: Option<&snmp::LocalizedKeys>,
    ) -> Vec<u8> {
        let (boots, time) = self.clock.now();
        let header = V3Header {
            engine_id: self.engine_id.clone(),
            engine_boots: boots,
            engine_time: time,
            ..message.header.clone()
        };

        let oid = Oid::default().join(&[1, 3, 6, 1, 6, 3, 15, 1, 1, reason, 0]);
        let pdu = Pdu {
            kind: PduType::Report,
            request_id: message.header.message_id,
            bindings: vec![VarBind { oid, value: Value::Counter32(1) }],
            ..Pdu::request(&[])
        };
        ScopedPdu { context_engine_id: self.engine_id.clone(), context_name: Vec::new(), pdu }.seal(
            &header,
            keys,
            self.next_salt(),
        )
    }

    fn next_salt(&mut self) -> [u8; 8] {
        self.salt = self.salt.wrapping_add(1);
        self.salt.to_be_bytes()
    }
}

fn accept_notification(notification: Notification, acknowledgement: Option<Vec<u8>>) -> Decoded {
    match &notification.body {
        Body::Pdu(pdu) if !matches!(pdu.kind, PduType::Trap | PduType::Inform) => {
            rejected("it is a request, which trap-recv does not answer")
        }
        _ => Decoded::Trap(notification, acknowledgement),
    }
}

fn rejected(reason: impl std::fmt::Display) -> Decoded {
    Decoded::Rejected(reason.to_string(), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an unauthenticated v3 message, optionally with the reportable flag.
    fn message(user: &str, kind: PduType, is_reportable: bool) -> Datagram {
        let header = V3Header {
            message_id: 1,
            engine_id: b"switch".to_vec(),
            user: user.into(),
            ..V3Header::default()
        };

        let pdu = Pdu { kind, ..Pdu::request(&[]) };
        let mut bytes = ScopedPdu { context_engine_id: Vec::new(), context_name: Vec::new(), pdu }
            .seal(&header, None, [0; 8]);
        if is_reportable {
            // `msgFlags` is the first OCTET STRING, and is one byte long.
            let offset = bytes.windows(3).position(|bytes| bytes == [4, 1, 0]).unwrap();
            bytes[offset + 2] = 4;
        }
        Datagram::for_test(bytes)
    }

    #[test]
    fn accepts_a_v3_trap_with_the_reportable_flag() {
        let mut receiver = Receiver::new(Users::with_user("lab"));
        for is_reportable in [false, true] {
            let decoded = receiver.decode(&message("lab", PduType::Trap, is_reportable));
            assert!(matches!(decoded, Decoded::Trap(_, None)), "{decoded:?}");
        }
        let decoded = receiver.decode(&message("nobody", PduType::Trap, true));
        assert!(matches!(decoded, Decoded::Rejected(_, Some(_))), "{decoded:?}");
    }

    #[test]
    fn rejects_malformed_datagrams() {
        let mut receiver = Receiver::new(Users::default());
        for bytes in [&b""[..], b"GET / HTTP/1.0", &[0x30, 3, 2, 1, 2], &[0x30, 3, 2, 1, 3]] {
            assert!(
                matches!(receiver.decode(&Datagram::for_test(bytes.to_vec())), Decoded::Rejected(..)),
                "{bytes:?}"
            );
        }
    }
}
