//! SNMP v3 messages: header, authentication, encryption and scoped PDU (RFC 3412, 3414).

use std::ops::Range;

use crate::ber::{self, Reader};
use crate::{Error, LocalizedKeys, Pdu, PduType, Result, V3};

const AUTH_FLAG: u8 = 1;
const PRIV_FLAG: u8 = 2;
/// Asks the receiver to send a report if it rejects the message.
const REPORTABLE_FLAG: u8 = 4;

/// The number of the user-based security model (USM), the only one supported.
const USM_SECURITY_MODEL: i64 = 3;

/// The plaintext header fields and security parameters of a v3 message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V3Header {
    /// Matches a response to its request (`msgID`).
    pub message_id: i32,
    /// The ID of the authoritative engine, whose clock and keys apply: the responder, or the sender of a
    /// trap.
    pub engine_id: Vec<u8>,
    /// The number of times the authoritative engine has started.
    pub engine_boots: u32,
    /// The seconds since the authoritative engine last started.
    pub engine_time: u32,
    /// The USM user name.
    pub user: Vec<u8>,
}

/// An SNMP v3 message that is not yet authenticated or decrypted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V3Message {
    /// The header, which cannot be trusted until [`Self::open`] succeeds.
    pub header: V3Header,
    flags: u8,
    mac_range: Range<usize>,
    salt: Vec<u8>,
    payload_range: Range<usize>,
}

/// The payload of a v3 message: a PDU and its context.
#[derive(Clone, Debug, PartialEq)]
pub struct ScopedPdu {
    /// The ID of the engine whose data the PDU refers to.
    pub context_engine_id: Vec<u8>,
    /// The name of the context within that engine. Usually empty.
    pub context_name: Vec<u8>,
    /// The request, response or notification.
    pub pdu: Pdu,
}

/// The reason that a v3 message was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecurityError {
    /// The message has a lower security level than the user requires.
    #[error("its security level is lower than this user requires")]
    LevelTooLow,
    /// The message is authenticated or encrypted, but the user has no key for that.
    #[error("it is signed or encrypted, but no password is set for that")]
    MissingKey,
    /// The MAC does not match: the authentication password or protocol differs.
    #[error("its signature is wrong: another password, or another algorithm")]
    WrongDigest,
    /// The MAC is valid, but the payload cannot be decrypted or decoded.
    #[error("it cannot be decrypted: another privacy password, or another algorithm")]
    DecryptionFailed,
    /// The payload is not valid BER.
    #[error(transparent)]
    Malformed(#[from] Error),
}

impl V3Message {
    /// Decodes the header of a v3 message, without authenticating it.
    ///
    /// # Errors
    /// Fails if the message is malformed, is not v3, or does not use USM.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut message_reader = Reader::new(bytes).read_tagged(ber::SEQUENCE)?;
        if message_reader.read_integer::<u8>()? != V3 {
            return Err(Error("it has another version"));
        }

        let mut global_data = message_reader.read_tagged(ber::SEQUENCE)?;
        let id = global_data.read_integer()?;
        let _max_size = global_data.read_integer::<i64>()?;
        let flags = global_data.read_tagged(ber::OCTET_STRING)?.bytes().first().copied().unwrap_or_default();
        if global_data.read_integer::<i64>()? != USM_SECURITY_MODEL {
            return Err(Error("unsupported security model"));
        }

        let mut security_parameters =
            message_reader.read_tagged(ber::OCTET_STRING)?.read_tagged(ber::SEQUENCE)?;
        let engine = security_parameters.read_octet_string()?;
        let boots = security_parameters.read_integer()?;
        let time = security_parameters.read_integer()?;
        let user = security_parameters.read_octet_string()?;
        let mac_range = security_parameters.read_tagged(ber::OCTET_STRING)?.range();
        let salt = security_parameters.read_octet_string()?;

        let payload_range = match flags & PRIV_FLAG {
            0 => message_reader.range(),
            _ => message_reader.read_tagged(ber::OCTET_STRING)?.range(),
        };
        let header =
            V3Header { message_id: id, engine_id: engine, engine_boots: boots, engine_time: time, user };
        Ok(Self { header, flags, mac_range, salt, payload_range })
    }

    /// Returns whether the message's authentication flag is set.
    pub fn is_signed(&self) -> bool {
        self.flags & AUTH_FLAG != 0
    }

    /// Returns whether the message's privacy flag is set.
    pub fn is_encrypted(&self) -> bool {
        self.flags & PRIV_FLAG != 0
    }

    /// Returns whether the sender wants a report if the message is rejected.
    pub fn is_reportable(&self) -> bool {
        self.flags & REPORTABLE_FLAG != 0
    }

    /// Authenticates and decrypts the message, and returns its payload. `bytes` must be the input of
    /// [`Self::decode`]. Without keys, only an unprotected message is accepted.
    ///
    /// # Errors
    /// Fails if the security level does not match the keys, or if authentication or decryption fails.
    pub fn open(
        &self,
        bytes: &[u8],
        keys: Option<&LocalizedKeys>,
    ) -> std::result::Result<ScopedPdu, SecurityError> {
        let Some(keys) = keys else {
            return if self.is_signed() || self.is_encrypted() {
                Err(SecurityError::MissingKey)
            } else {
                Ok(ScopedPdu::decode(&bytes[self.payload_range.clone()])?)
            };
        };
        if !self.is_signed() || keys.has_privacy() && !self.is_encrypted() {
            return Err(SecurityError::LevelTooLow);
        }

        let before_mac = &bytes[..self.mac_range.start];
        let after_mac = &bytes[self.mac_range.end..];
        if !keys.verify(&[before_mac, &keys.mac_placeholder(), after_mac], &bytes[self.mac_range.clone()]) {
            return Err(SecurityError::WrongDigest);
        }

        let payload = &bytes[self.payload_range.clone()];
        if !self.is_encrypted() {
            return Ok(ScopedPdu::decode(payload)?);
        }
        if !keys.has_privacy() {
            return Err(SecurityError::MissingKey);
        }

        let mut payload = payload.to_vec();
        let salt = self.salt.as_slice().try_into().map_err(|_| SecurityError::DecryptionFailed)?;
        keys.apply_cipher([self.header.engine_boots, self.header.engine_time], salt, &mut payload, true)
            .ok_or(SecurityError::DecryptionFailed)?;
        ScopedPdu::decode(&payload).map_err(|_| SecurityError::DecryptionFailed)
    }
}

impl ScopedPdu {
    fn decode(bytes: &[u8]) -> Result<Self> {
        let mut pdu_reader = Reader::new(bytes).read_tagged(ber::SEQUENCE)?;
        let engine = pdu_reader.read_octet_string()?;
        let context = pdu_reader.read_octet_string()?;
        let (tag, pdu) = pdu_reader.read_any()?;
        Ok(Self { context_engine_id: engine, context_name: context, pdu: Pdu::decode(tag, pdu)? })
    }

    /// Encodes a complete v3 message, authenticated and encrypted as far as the keys allow. The caller must
    /// never reuse a salt.
    pub fn seal(&self, header: &V3Header, keys: Option<&LocalizedKeys>, salt: [u8; 8]) -> Vec<u8> {
        let integer = |integer: i64| ber::encode_signed(ber::INTEGER, integer);
        let octets = |bytes: &[u8]| ber::encode(ber::OCTET_STRING, &[bytes]);
        let engine = octets(&self.context_engine_id);
        let context = octets(&self.context_name);
        let mut payload = ber::encode(ber::SEQUENCE, &[&engine, &context, &self.pdu.encode()]);
        let mut flags = u8::from(keys.is_some()) * AUTH_FLAG;
        let clock = [header.engine_boots, header.engine_time];
        if keys.is_some_and(|keys| keys.apply_cipher(clock, salt, &mut payload, false).is_some()) {
            flags |= PRIV_FLAG;
            payload = octets(&payload);
        }

        if !matches!(self.pdu.kind, PduType::Response | PduType::Trap | PduType::Report) {
            flags |= REPORTABLE_FLAG;
        }

        let max_message_size = integer(65_507);
        let global_data = [
            &integer(header.message_id.into()),
            &max_message_size,
            &octets(&[flags]),
            &integer(USM_SECURITY_MODEL),
        ];
        let encode_with = |mac: &[u8]| {
            let salt = if flags & PRIV_FLAG == 0 { &[][..] } else { &salt };
            let security = [
                &octets(&header.engine_id),
                &integer(header.engine_boots.into()),
                &integer(header.engine_time.into()),
                &octets(&header.user),
                &octets(mac),
                &octets(salt),
            ];
            let security = octets(&ber::encode(ber::SEQUENCE, &security.map(Vec::as_slice)));
            let global_data = ber::encode(ber::SEQUENCE, &global_data.map(Vec::as_slice));
            ber::encode(ber::SEQUENCE, &[&integer(V3.into()), &global_data, &security, &payload])
        };
        match keys {
            Some(keys) => encode_with(&keys.sign(&[&encode_with(&keys.mac_placeholder())])),
            None => encode_with(&[]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AuthProtocol, PrivacyProtocol, UsmUser};

    fn header() -> V3Header {
        V3Header {
            message_id: 5,
            engine_id: b"engine".to_vec(),
            engine_boots: 3,
            engine_time: 99,
            user: b"u".to_vec(),
        }
    }

    fn keys(auth: &str, privacy: Option<&str>) -> LocalizedKeys {
        let privacy = privacy.map(|password| (PrivacyProtocol::Aes128, password));
        UsmUser::new("u", Some((AuthProtocol::Sha256, auth)), privacy).localize(b"engine").unwrap()
    }

    fn scoped_pdu() -> ScopedPdu {
        let pdu = Pdu::request(&["1.3.6.1.2.1.1.3.0".parse().unwrap()]);
        ScopedPdu { context_engine_id: b"engine".to_vec(), context_name: Vec::new(), pdu }
    }

    #[test]
    fn opens_only_with_the_keys_that_sealed_it() {
        let correct_keys = keys("authpass", Some("privpass"));
        let bytes = scoped_pdu().seal(&header(), Some(&correct_keys), [1; 8]);
        let message = V3Message::decode(&bytes).unwrap();
        assert_eq!(
            (message.header.message_id, message.header.engine_time, message.is_encrypted()),
            (5, 99, true)
        );

        let open_with = |keys: Option<LocalizedKeys>| message.open(&bytes, keys.as_ref());
        assert_eq!(open_with(Some(correct_keys.clone())), Ok(scoped_pdu()));
        assert_eq!(open_with(Some(keys("authpasz", Some("privpass")))), Err(SecurityError::WrongDigest));
        assert_eq!(open_with(Some(keys("authpass", Some("privpasz")))), Err(SecurityError::DecryptionFailed));
        assert_eq!(open_with(Some(keys("authpass", None))), Err(SecurityError::MissingKey));
        assert_eq!(open_with(None), Err(SecurityError::MissingKey));
    }

    #[test]
    fn rejects_a_security_level_below_the_users() {
        let auth_priv = keys("authpass", Some("privpass"));
        let auth_only = keys("authpass", None);
        for weaker_keys in [None, Some(&auth_only)] {
            let bytes = scoped_pdu().seal(&header(), weaker_keys, [1; 8]);
            assert_eq!(
                V3Message::decode(&bytes).unwrap().open(&bytes, Some(&auth_priv)),
                Err(SecurityError::LevelTooLow)
            );
        }
    }

    #[test]
    fn rejects_any_single_bit_flip() {
        let auth_keys = keys("authpass", None);
        let bytes = scoped_pdu().seal(&header(), Some(&auth_keys), [1; 8]);
        for bit in 0..bytes.len() * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(
                V3Message::decode(&bytes)
                    .map(|message| message.open(&bytes, Some(&auth_keys)))
                    .is_ok_and(|result| result.is_err())
                    || V3Message::decode(&bytes).is_err(),
                "{bit}"
            );
        }
    }
}
