//! SCRAM-SHA-256 (RFC 7677): mutual authentication of client and server by password.

use std::num::NonZeroU32;

use data_encoding::BASE64;
use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};

/// Limits the PBKDF2 iterations, so that a hostile server cannot tie up the CPU.
const MAX_ITERATIONS: u32 = 1_000_000;

/// The client's state in one SCRAM exchange.
#[derive(Debug)]
pub(crate) struct Scram {
    /// The client-first message without its GS2 header: `n=USER,r=NONCE`.
    client_first_bare: String,
    nonce: String,
}

/// The client-final message, and the server-final message that is expected in return.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Proof {
    pub(crate) client_final: String,
    pub(crate) expected_server_final: String,
}

impl Scram {
    pub(crate) fn new(user: &str) -> Option<Self> {
        let mut nonce_bytes = [0; 24];
        SystemRandom::new().fill(&mut nonce_bytes).ok()?;
        Some(Self::with_nonce(user, BASE64.encode(&nonce_bytes)))
    }

    fn with_nonce(user: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self { client_first_bare: format!("n={user},r={nonce}"), nonce }
    }

    /// Returns the client-first message, without channel binding.
    pub(crate) fn client_first(&self) -> String {
        format!("n,,{}", self.client_first_bare)
    }

    /// Computes the reply to the server-first message. Returns `None` if that message is invalid.
    pub(crate) fn prove(&self, password: &str, server_first: &str) -> Option<Proof> {
        let attribute =
            |name: &str| server_first.split(',').find_map(|attribute| attribute.strip_prefix(name));
        let nonce = attribute("r=")
            .filter(|nonce| nonce.len() > self.nonce.len() && nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(attribute("s=")?.as_bytes()).ok()?;
        let iterations: NonZeroU32 =
            attribute("i=")?.parse().ok().filter(|count: &NonZeroU32| count.get() <= MAX_ITERATIONS)?;
        let password = stringprep::saslprep(password).ok()?;
        let mut salted_password = [0; digest::SHA256_OUTPUT_LEN];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            iterations,
            &salt,
            password.as_bytes(),
            &mut salted_password,
        );
        let client_key = hmac_sha256(&salted_password, b"Client Key");
        let stored_key = digest::digest(&digest::SHA256, &client_key);
        let final_without_proof = format!("c=biws,r={nonce}");
        let auth_message = format!("{},{server_first},{final_without_proof}", self.client_first_bare);
        let client_signature = hmac_sha256(stored_key.as_ref(), auth_message.as_bytes());
        let proof: Vec<_> = client_key.iter().zip(&client_signature).map(|(key, sign)| key ^ sign).collect();
        let server_signature =
            hmac_sha256(&hmac_sha256(&salted_password, b"Server Key"), auth_message.as_bytes());
        Some(Proof {
            client_final: format!("{final_without_proof},p={}", BASE64.encode(&proof)),
            expected_server_final: format!("v={}", BASE64.encode(&server_signature)),
        })
    }
}

fn hmac_sha256(key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    // The exchange of RFC 7677, section 3.
    #[test]
    fn exchange_matches_the_rfc_example() {
        let scram = Scram::with_nonce("user", "rOprNGfwEbeRWgbNEkqO".into());
        assert_eq!(scram.client_first(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let server_first =
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let proof = scram.prove("pencil", server_first).unwrap();
        assert_eq!(
            proof.client_final,
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
        );
        assert_eq!(proof.expected_server_final, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn rejects_a_wrong_nonce_or_iteration_count() {
        let scram = Scram::with_nonce("a,b=", "abc".into());
        assert_eq!(scram.client_first_bare, "n=a=2Cb=3D,r=abc");
        for bad in [
            "r=abc,s=AA==,i=4096",
            "r=xbcd,s=AA==,i=4096",
            "r=abcd,s=AA==,i=0",
            "r=abcd,s=AA==,i=2000000",
            "e=no",
            "",
        ] {
            assert_eq!(scram.prove("x", bad), None, "{bad}");
        }
    }
}
