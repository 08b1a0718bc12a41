//! An authenticated RMCP+ session.
//!
//! A BMC has only a few sessions, and leaked ones eventually block all logins. Dropping a [`LanSession`]
//! therefore always closes it, even after an error.

use std::time::Duration;

use fault::FaultKind;

use crate::bmc::{Destination, NETFN_APP, SessionOptions};
use crate::cipher::Cipher;
use crate::error::code;
use crate::login::{Session, log_in};
use crate::transport::Transport;
use crate::wire::{BMC_ADDRESS, MessageHeader, Packet, session_packet, sessionless_packet};
use crate::{Error, Result};

/// Commands of [`NETFN_APP`].
const SEND_MESSAGE: u8 = 0x34;
const GET_CHANNEL_AUTH_CAPABILITIES: u8 = 0x38;
const CLOSE_SESSION: u8 = 0x3c;

/// The number of attempts with the first cipher suite before falling back to the other one.
const FIRST_CIPHER_TRIES: u32 = 2;
/// How often, and after what delay, a busy BMC is asked to close the session.
const CLOSE_TRIES: u32 = 4;
const CLOSE_RETRY_DELAY: Duration = Duration::from_millis(100);
/// IPMI's length limits for user names and passwords.
const MAX_USER_BYTES: usize = 16;
const MAX_PASSWORD_BYTES: usize = 20;

pub(crate) struct LanSession<'a> {
    options: &'a SessionOptions,
    pub(crate) transport: Transport<'a>,
    pub(crate) session: Option<Session>,
    request_sequence: u8,
}

impl<'a> LanSession<'a> {
    pub(crate) fn open(
        address: &str,
        options: &'a SessionOptions,
        last_cipher: Option<Cipher>,
    ) -> Result<Self> {
        let too_long_error = |field, max_bytes| {
            let message = format!("IPMI has no {field} of more than {max_bytes} bytes");
            Err(Error::new("auth", FaultKind::Invalid, message).into_fatal())
        };
        if options.user.len() > MAX_USER_BYTES {
            return too_long_error("name", MAX_USER_BYTES);
        }
        if options.password.len() > MAX_PASSWORD_BYTES
            || options.kg.as_ref().is_some_and(|kg| kg.len() > MAX_PASSWORD_BYTES)
        {
            return too_long_error("password or key", MAX_PASSWORD_BYTES);
        }

        let mut lan = Self {
            options,
            transport: Transport::open(address, options)?,
            session: None,
            request_sequence: 0,
        };
        lan.check_capabilities()?;
        lan.session = Some(match options.cipher {
            Some(cipher) => log_in(&mut lan.transport, options, cipher, options.max_tries)?,
            None => lan.negotiate_cipher(last_cipher.unwrap_or(Cipher::Suite17))?,
        });
        Ok(lan)
    }

    /// Logs in with the cipher suite `first`, falling back to the other one.
    fn negotiate_cipher(&mut self, first: Cipher) -> Result<Session> {
        let error = match log_in(
            &mut self.transport,
            self.options,
            first,
            FIRST_CIPHER_TRIES.min(self.options.max_tries),
        ) {
            // Some BMCs do not respond at all to an unsupported suite.
            Err(error) if matches!(error.reason.code, "cipher" | "timeout") => error,
            session => return session,
        };

        let fallback = if first == Cipher::Suite3 { Cipher::Suite17 } else { Cipher::Suite3 };
        let session = log_in(&mut self.transport, self.options, fallback, self.options.max_tries);
        session.map_err(|second| if second.reason.code == "cipher" { error } else { second })
    }

    /// Sends Get Channel Authentication Capabilities, which needs no session. A response proves that the BMC
    /// is reachable, even if the login then fails.
    fn check_capabilities(&mut self) -> Result<()> {
        let header = MessageHeader {
            responder: BMC_ADDRESS,
            lun: 0,
            netfn: NETFN_APP,
            command: GET_CHANNEL_AUTH_CAPABILITIES,
            sequence: 0,
        };

        // 0x8e requests the current channel, with the IPMI 2.0 extended data.
        let request = sessionless_packet(&header.encode(&[0x8e, self.options.privilege as u8]));
        let (code, capabilities) = self.transport.request(
            self.options.max_tries,
            || request.clone(),
            |bytes| {
                header
                    .parse_response(Packet::parse(bytes, 0)?.payload)
                    .map(|(code, data)| (code, data.to_vec()))
            },
        )?;

        let is_v15_only = code == 0 && capabilities.get(1).is_some_and(|flags| flags & 0x80 == 0);
        if is_v15_only {
            return Err(Error::protocol("it only supports IPMI 1.5, which is not encrypted").into_fatal());
        }
        Ok(())
    }

    /// Sends a command, and returns the completion code and the data of its response.
    pub(crate) fn exchange(
        &mut self,
        destination: Destination,
        netfn: u8,
        command: u8,
        data: &[u8],
    ) -> Result<(u8, Vec<u8>)> {
        self.request_sequence = (self.request_sequence + 1) & 0x3f;
        let session = self.session.as_mut().ok_or_else(|| Error::protocol("not logged in"))?;
        let command_header = MessageHeader {
            responder: destination.address,
            lun: destination.lun,
            netfn,
            command,
            sequence: self.request_sequence,
        };

        let bridge_header = MessageHeader {
            responder: BMC_ADDRESS,
            lun: 0,
            netfn: NETFN_APP,
            command: SEND_MESSAGE,
            sequence: self.request_sequence,
        };
        let message = if destination.is_bridged() {
            // Wrap the request in Send Message with request tracking, so that the BMC routes the response
            // back.
            let bridged_request =
                [&[0x40 | destination.channel], &command_header.encode_from(BMC_ADDRESS, data)[..]].concat();
            bridge_header.encode(&bridged_request)
        } else {
            command_header.encode(data)
        };

        let keys = &session.keys;
        let bmc_id = session.bmc_id;
        let console_id = session.console_id;
        let sequence = &mut session.sequence;
        let auth_code_bytes = session.cipher.auth_code_bytes();
        let build_request = || {
            *sequence = sequence.wrapping_add(1).max(1);
            session_packet(bmc_id, *sequence, &keys.encrypt(&message), |bytes| keys.sign(bytes))
        };

        let parse_response = |bytes: &[u8]| {
            let packet = Packet::parse(bytes, auth_code_bytes)?;
            let (signed_bytes, auth_code) = packet.signed_parts?;
            if packet.session_id != console_id
                || packet.payload_type != 0
                || !constant_time_eq(auth_code, &keys.sign(signed_bytes))
            {
                return None;
            }

            let message =
                if packet.is_encrypted { keys.decrypt(packet.payload)? } else { packet.payload.to_vec() };
            let response = command_header.parse_response(&message);
            let response = response.or_else(|| {
                match bridge_header.parse_response(&message).filter(|_| destination.is_bridged())? {
                    // The request was forwarded. Its response arrives separately, or is embedded in this one.
                    (0, []) => None,
                    (0, embedded) => command_header.parse_response(embedded),
                    failure => Some(failure),
                }
            });
            response.map(|(code, data)| (code, data.to_vec()))
        };
        self.transport.request(self.options.max_tries, build_request, parse_response)
    }
}

impl Drop for LanSession<'_> {
    fn drop(&mut self) {
        let Some(session) = &self.session else { return };
        let session_id = session.bmc_id.to_le_bytes();
        self.transport.start_closing();
        for _ in 0..CLOSE_TRIES {
            let response = self.exchange(Destination::BMC, NETFN_APP, CLOSE_SESSION, &session_id);
            if !matches!(response, Ok((code::BUSY, _))) {
                return;
            }
            std::thread::sleep(CLOSE_RETRY_DELAY);
        }
    }
}

/// Compares two byte strings in constant time.
fn constant_time_eq(left: &[u8], right: &[u8]) -> bool {
    left.len() == right.len()
        && left.iter().zip(right).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}
