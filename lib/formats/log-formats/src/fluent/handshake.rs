//! The shared-key handshake, in which the key itself is never sent.
//!
//! The receiver sends a fresh nonce (`HELO`). The sender replies with a digest of the nonce and the key
//! (`PING`). The receiver then proves in the same way that it knows the key (`PONG`).

use std::fmt;

use data_encoding::HEXLOWER;
use sha2::{Digest, Sha512};

use crate::fluent::unpack::{Decoder, Item};
use crate::fluent::{Error, Result, pack};

fn sha512_hex(parts: &[&[u8]]) -> String {
    let hash = parts.iter().fold(Sha512::new(), Digest::chain_update);
    HEXLOWER.encode(&hash.finalize())
}

/// Compares two digests in a time that does not depend on where they differ.
fn constant_time_eq(expected: &str, actual: &str) -> bool {
    expected.len() == actual.len()
        && expected.bytes().zip(actual.bytes()).fold(0, |diff, (a, b)| diff | (a ^ b)) == 0
}

/// Reads the next value as a string or binary. Nil counts as empty.
fn read_bytes<'a>(decoder: &mut Decoder<'a>) -> Result<&'a [u8]> {
    match decoder.read_item()? {
        Item::Text(bytes) | Item::Bytes(bytes) => Ok(bytes),
        Item::Nil => Ok(b""),
        _ => Err(Error::Malformed("a handshake with something else than text")),
    }
}

fn read_string(decoder: &mut Decoder) -> Result<String> {
    read_bytes(decoder).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// A user name and password for the handshake.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The name of the user whom the sender authenticates as.
    pub user: String,
    /// The password, which `Debug` output omits.
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

/// The `HELO` message, with which the receiver requests authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// A single-use value that goes into the shared-key digests.
    nonce: Vec<u8>,
    /// The salt for the password digest; empty if the receiver requires no login.
    salt: Vec<u8>,
}

impl Hello {
    /// Creates a `HELO` with a fresh `nonce`. If `salt` is given, the sender must also log in with a
    /// password.
    pub fn new(nonce: &str, salt: Option<&str>) -> Self {
        Self { nonce: nonce.into(), salt: salt.unwrap_or_default().into() }
    }

    /// Encodes the message as `MessagePack`.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        pack::array_header(2, &mut out);
        pack::string("HELO", &mut out);
        pack::map_header(if self.offers_login() { 3 } else { 2 }, &mut out);

        // Omit an empty salt, because Fluent Bit treats even that as a request for a password.
        for (name, value) in [("nonce", &self.nonce), ("auth", &self.salt)] {
            if !value.is_empty() {
                pack::string(name, &mut out);
                pack::string(&String::from_utf8_lossy(value), &mut out);
            }
        }

        pack::string("keepalive", &mut out);
        pack::bool(true, &mut out);
        out
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self> {
        let mut hello = Self { nonce: Vec::new(), salt: Vec::new() };
        let Item::Map(count) = decoder.read_item()? else {
            return Err(Error::Malformed("a HELO without its options"));
        };
        for _ in 0..count {
            match decoder.read_item()? {
                Item::Text(b"nonce") => hello.nonce = read_bytes(decoder)?.to_vec(),
                Item::Text(b"auth") => hello.salt = read_bytes(decoder)?.to_vec(),
                _ => drop(decoder.skip()?),
            }
        }

        Ok(hello)
    }

    /// Whether a user may log in. Fluentd and Fluent Bit say so even if they have no users and require none.
    pub fn offers_login(&self) -> bool {
        !self.salt.is_empty()
    }
}

/// The `PING` message, with which the sender authenticates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ping {
    host: String,
    salt: Vec<u8>,
    digest: String,
    user: String,
    password_digest: String,
}

impl Ping {
    /// Creates the reply to a [`Hello`]. `salt` must be a fresh value.
    pub fn new(hello: &Hello, host: &str, salt: &str, key: &str, login: Option<&Login>) -> Self {
        let key_digest = sha512_hex(&[salt.as_bytes(), host.as_bytes(), &hello.nonce, key.as_bytes()]);
        let login = login.filter(|_| hello.offers_login());
        let password_digest = login
            .map(|Login { user, password }| sha512_hex(&[&hello.salt, user.as_bytes(), password.as_bytes()]));

        Self {
            host: host.to_owned(),
            salt: salt.into(),
            digest: key_digest,
            user: login.map_or_default(|login| login.user.clone()),
            password_digest: password_digest.unwrap_or_default(),
        }
    }

    /// Encodes the message as `MessagePack`.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        pack::array_header(6, &mut out);
        let salt = String::from_utf8_lossy(&self.salt);
        for field in ["PING", &self.host, &salt, &self.digest, &self.user, &self.password_digest] {
            pack::string(field, &mut out);
        }
        out
    }

    /// Decodes the elements after the `PING` type string.
    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self> {
        Ok(Self {
            host: read_string(decoder)?,
            salt: read_bytes(decoder)?.to_vec(),
            digest: read_string(decoder)?,
            user: read_string(decoder)?,
            password_digest: read_string(decoder)?,
        })
    }

    /// Returns the host name that the sender reports.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Verifies that the sender knows the shared key and, if `hello` requires a login, is one of `users`.
    ///
    /// # Errors
    /// Returns the reason for the rejection, in Fluentd's wording.
    pub fn verify(&self, hello: &Hello, key: &str, users: &[Login]) -> std::result::Result<(), &'static str> {
        let expected_key_digest =
            sha512_hex(&[&self.salt, self.host.as_bytes(), &hello.nonce, key.as_bytes()]);
        if !constant_time_eq(&expected_key_digest, &self.digest) {
            return Err("shared_key mismatch");
        }

        let matches_login = |login: &Login| {
            let expected_password_digest =
                sha512_hex(&[&hello.salt, login.user.as_bytes(), login.password.as_bytes()]);
            login.user == self.user && constant_time_eq(&expected_password_digest, &self.password_digest)
        };
        if hello.offers_login() && !users.iter().any(matches_login) {
            return Err("username/password mismatch");
        }
        Ok(())
    }
}

/// The `PONG` message, with which the receiver accepts or rejects the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pong {
    /// The reason for the rejection, or `None` if the sender is accepted.
    pub rejection: Option<String>,
    host: String,
    digest: String,
}

impl Pong {
    /// Creates the reply to a [`Ping`]: a proof of the shared key if `verification` succeeded, and otherwise
    /// the reason for the rejection.
    pub fn new(
        verification: std::result::Result<(), &str>,
        ping: &Ping,
        hello: &Hello,
        host: &str,
        key: &str,
    ) -> Self {
        let proof = || sha512_hex(&[&ping.salt, host.as_bytes(), &hello.nonce, key.as_bytes()]);
        Self {
            rejection: verification.err().map(str::to_owned),
            host: host.to_owned(),
            digest: if verification.is_ok() { proof() } else { String::new() },
        }
    }

    /// Encodes the message as `MessagePack`.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        pack::array_header(5, &mut out);
        pack::string("PONG", &mut out);
        pack::bool(self.rejection.is_none(), &mut out);
        for field in [self.rejection.as_deref().unwrap_or_default(), &self.host, &self.digest] {
            pack::string(field, &mut out);
        }
        out
    }

    /// Decodes the elements after the `PONG` type string.
    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self> {
        let is_accepted = decoder.read_item()? == Item::Bool(true);
        let reason = read_string(decoder)?;
        Ok(Self {
            rejection: if is_accepted { None } else { Some(reason) },
            host: read_string(decoder)?,
            digest: read_string(decoder)?,
        })
    }

    /// Whether the digest proves that the receiver knows the shared key. Acceptance alone does not
    /// authenticate the receiver.
    pub fn proves_key(&self, ping: &Ping, hello: &Hello, key: &str) -> bool {
        constant_time_eq(
            &sha512_hex(&[&ping.salt, self.host.as_bytes(), &hello.nonce, key.as_bytes()]),
            &self.digest,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fluent::{Message, Response};

    /// Runs a handshake in which the sender logs in as `u` with password `p`. Returns the rejection reason,
    /// and whether the receiver proved its key.
    fn handshake(sender_key: &str, receiver_key: &str, users: &[(&str, &str)]) -> (Option<String>, bool) {
        let login = |&(user, password): &(&str, &str)| Login { user: user.into(), password: password.into() };
        let users: Vec<_> = users.iter().map(login).collect();
        let hello = Hello::new("nonce", (!users.is_empty()).then_some("salt"));
        let Ok(Response::Hello(received_hello)) = Response::parse(&hello.encode()) else { panic!() };
        let ping = Ping::new(&received_hello, "web1", "s", sender_key, Some(&login(&("u", "p"))));
        let encoded_ping = ping.encode();
        let Ok(Message::Ping(received_ping)) = Message::parse(&encoded_ping, 1000) else { panic!() };
        let response = Pong::new(
            received_ping.verify(&hello, receiver_key, &users),
            &received_ping,
            &hello,
            "logs",
            receiver_key,
        )
        .encode();
        let Ok(Response::Pong(response)) = Response::parse(&response) else { panic!() };
        (response.rejection.clone(), response.proves_key(&ping, &received_hello, sender_key))
    }

    #[test]
    fn accepts_only_the_correct_key_and_password() {
        assert_eq!(handshake("k", "k", &[]), (None, true));
        assert_eq!(handshake("k", "k", &[("a", "x"), ("u", "p")]), (None, true));
        assert_eq!(handshake("k", "other", &[]).0.as_deref(), Some("shared_key mismatch"));
        for users in [&[("u", "x")], &[("a", "p")]] {
            assert_eq!(handshake("k", "k", users).0.as_deref(), Some("username/password mismatch"));
        }
    }

    #[test]
    fn pong_with_the_wrong_key_does_not_authenticate_the_receiver() {
        let hello = Hello::new("nonce", None);
        let ping = Ping::new(&hello, "web1", "s", "k", None);
        assert!(!Pong::new(Ok(()), &ping, &hello, "logs", "guess").proves_key(&ping, &hello, "k"));
    }

    #[test]
    fn accepts_a_salt_that_is_not_utf8() {
        let ping =
            Ping { salt: b"\xff\x00".to_vec(), ..Ping::new(&Hello::new("n", None), "h", "", "k", None) };
        let encoded_ping = b"\x96\xa4PING\xa1h\xa2\xff\x00\xa0\xa0\xa0";
        let Ok(Message::Ping(decoded_ping)) = Message::parse(encoded_ping, 1000) else { panic!() };
        assert_eq!(decoded_ping.salt, ping.salt);
    }

    #[test]
    fn a_digest_is_sha_512_of_salt_host_nonce_and_key() {
        // printf 'sweb1noncek' | sha512sum
        let ping = Ping::new(&Hello::new("nonce", None), "web1", "s", "k", None);
        assert!(ping.digest.starts_with("f1b29e2fe9f4c25623a0c27e"), "{}", ping.digest);
    }
}
