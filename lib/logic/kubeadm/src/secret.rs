//! Bootstrap tokens and certificate keys.

use std::fmt;
use std::str::FromStr;
use std::time::SystemTime;

use data_encoding::HEXLOWER;

use crate::error::invalid;
use crate::{Error, Result, yaml_writer};

/// A bootstrap token: a public ID of six characters, a dot, and a secret of sixteen characters.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    id: String,
    secret: String,
}

impl Token {
    /// Generates a random token.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn generate() -> Result<Self> {
        Ok(Self { id: random_alphanumeric(6)?, secret: random_alphanumeric(16)? })
    }

    /// Returns the token's public ID.
    pub fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn secret(&self) -> &str {
        &self.secret
    }

    /// Returns the full token, including its secret.
    pub fn reveal(&self) -> String {
        format!("{}.{}", self.id, self.secret)
    }
}

impl FromStr for Token {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let is_valid_part = |part: &str, length| {
            part.len() == length && part.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
        };
        match text.trim().split_once('.') {
            Some((id, secret)) if is_valid_part(id, 6) && is_valid_part(secret, 16) => {
                Ok(Self { id: id.to_owned(), secret: secret.to_owned() })
            }
            // Do not quote the input, which might be a secret.
            _ => invalid("a bootstrap token is [a-z0-9]{6}.[a-z0-9]{16}"),
        }
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({}.****************)", self.id)
    }
}

/// Generates a string of uniformly distributed characters from `[a-z0-9]`.
fn random_alphanumeric(length: usize) -> Result<String> {
    const ALPHABET: &[u8; 36] = b"abcdefghijklmnopqrstuvwxyz0123456789";

    let mut random_text = String::with_capacity(length);
    while random_text.len() < length {
        let mut random_bytes = [0; 32];
        getrandom::fill(&mut random_bytes).map_err(|_| Error::Random)?;
        // Reject bytes from 252, the largest multiple of 36 below 256, to avoid modulo bias.
        let unbiased_chars = random_bytes
            .iter()
            .filter(|byte| **byte < 252)
            .map(|byte| char::from(ALPHABET[usize::from(byte % 36)]));
        random_text.extend(unbiased_chars.take(length - random_text.len()));
    }

    Ok(random_text)
}

/// The AES-256 key that encrypts the uploaded control plane certificates.
#[derive(Clone, PartialEq, Eq)]
pub struct CertificateKey(String);

impl CertificateKey {
    /// Generates a random key.
    ///
    /// # Errors
    /// Fails if the system's random number generator fails.
    pub fn generate() -> Result<Self> {
        let mut key_bytes = [0; 32];
        getrandom::fill(&mut key_bytes).map_err(|_| Error::Random)?;
        Ok(Self(HEXLOWER.encode(&key_bytes)))
    }

    /// Returns the key in hex.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl FromStr for CertificateKey {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let text = text.trim().to_lowercase();
        match HEXLOWER.decode(text.as_bytes()) {
            Ok(bytes) if bytes.len() == 32 => Ok(Self(text)),
            _ => invalid("a certificate key is 64 hexadecimal digits"),
        }
    }
}

impl fmt::Debug for CertificateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CertificateKey(****)")
    }
}

/// Renders the Secret manifest that registers a bootstrap token, for `kubectl apply`. `expires` is `None` for
/// a token that never expires.
pub fn token_secret_manifest(token: &Token, expires: Option<SystemTime>) -> String {
    let mut secret_data = serde_json::json!({
        "description": "made by kubeadm-join mint-token",
        "token-id": token.id(),
        "token-secret": token.secret(),
        "usage-bootstrap-authentication": "true",
        "usage-bootstrap-signing": "true",
        "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token",
    });

    if let Some(expires) = expires {
        secret_data["expiration"] = values::time::format_seconds(expires).into();
    }

    yaml_writer::to_yaml(&serde_json::json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": format!("bootstrap-token-{}", token.id()), "namespace": "kube-system"},
        "type": "bootstrap.kubernetes.io/token",
        "stringData": secret_data,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_secrets_are_valid_and_unique() {
        let first_token = Token::generate().unwrap();
        let second_token = Token::generate().unwrap();
        assert_eq!(first_token.reveal().parse::<Token>().unwrap(), first_token);
        assert_ne!(first_token, second_token);
        let certificate_key = CertificateKey::generate().unwrap();
        assert_eq!(certificate_key.reveal().parse::<CertificateKey>().unwrap(), certificate_key);
    }

    #[test]
    fn rejects_an_invalid_token_without_quoting_it() {
        for text in
            ["", "abcdef", "abcdef.0123456789abcde", "ABCDEF.0123456789abcdef", "abcdef.0123456789abcdefg"]
        {
            let error = text.parse::<Token>().unwrap_err().to_string();
            assert_eq!(error, "a bootstrap token is [a-z0-9]{6}.[a-z0-9]{16}");
        }
        assert!("xyz".parse::<CertificateKey>().is_err());
        assert!("ab".repeat(31).parse::<CertificateKey>().is_err());
    }

    #[test]
    fn debug_output_redacts_secrets() {
        let token: Token = "abcdef.0123456789abcdef".parse().unwrap();
        assert_eq!(format!("{token:?}"), "Token(abcdef.****************)");
        assert_eq!(format!("{:?}", CertificateKey::generate().unwrap()), "CertificateKey(****)");
    }

    #[test]
    fn random_characters_are_uniformly_distributed() {
        let random_text = random_alphanumeric(36_000).unwrap();
        for letter in ('a'..='z').chain('0'..='9') {
            let count = random_text.matches(letter).count();
            // 1000 are expected; the standard deviation is 31.
            assert!((800..1200).contains(&count), "{letter}: {count}");
        }
    }
}
