//! Authenticates webhook deliveries by secret token or signature.

use std::fmt;
use std::time::Duration;

use data_encoding::BASE64;
use ring::hmac;

/// The maximum difference between a signed delivery's timestamp and the local clock. It bounds both clock
/// skew and replay.
const TIMESTAMP_TOLERANCE: Duration = Duration::from_mins(5);

/// The secret shared with GitLab: a secret token, or a signing token (`whsec_…`).
#[derive(Clone)]
pub enum WebhookKey {
    /// A secret token, which GitLab sends in the `x-gitlab-token` header.
    SecretToken(hmac::Key, hmac::Tag),
    /// A signing token. GitLab sends only a signature, as specified by <https://www.standardwebhooks.com>.
    SigningToken(hmac::Key),
}

/// The signature headers of a delivery.
#[derive(Clone, Copy, Debug)]
pub struct SignatureHeaders<'a> {
    /// The `webhook-id` header.
    pub id: &'a str,
    /// The `webhook-timestamp` header, in seconds since the Unix epoch.
    pub timestamp: &'a str,
    /// The `webhook-signature` header: one or more signatures, separated by spaces.
    pub signatures: &'a str,
}

impl WebhookKey {
    /// Creates a key from a token as it appears in GitLab's settings.
    ///
    /// # Errors
    /// Fails if the token is empty, or is a signing token with invalid base64.
    pub fn new(token: &str) -> Result<Self, &'static str> {
        if let Some(secret) = token.strip_prefix("whsec_") {
            let secret = BASE64.decode(secret.as_bytes()).map_err(|_| "the signing token is incomplete")?;
            return Ok(Self::SigningToken(hmac::Key::new(hmac::HMAC_SHA256, &secret)));
        }
        if token.is_empty() {
            return Err("the token is empty");
        }

        // Comparing HMAC tags takes constant time and does not reveal the length of the token.
        let hmac_key = hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes());
        let tag = hmac::sign(&hmac_key, token.as_bytes());
        Ok(Self::SecretToken(hmac_key, tag))
    }

    /// Whether `presented` equals the secret token. Always false for a signing token.
    pub fn verify_token(&self, presented: &[u8]) -> bool {
        match self {
            Self::SecretToken(key, tag) => hmac::verify(key, presented, tag.as_ref()).is_ok(),
            Self::SigningToken(_) => false,
        }
    }

    /// Whether the body has a valid signature with a timestamp within five minutes of `now`, the time since
    /// the Unix epoch. Always false for a secret token.
    pub fn verify_signature(&self, headers: &SignatureHeaders, body: &[u8], now: Duration) -> bool {
        let Self::SigningToken(key) = self else { return false };
        let signed_at = headers.timestamp.parse().map(Duration::from_secs);
        if !signed_at.is_ok_and(|signed_at| signed_at.abs_diff(now) <= TIMESTAMP_TOLERANCE) {
            return false;
        }

        let signed_content = [headers.id.as_bytes(), b".", headers.timestamp.as_bytes(), b".", body].concat();
        let signatures =
            headers.signatures.split_whitespace().filter_map(|signature| signature.strip_prefix("v1,"));
        signatures
            .filter_map(|signature| BASE64.decode(signature.as_bytes()).ok())
            .any(|signature| hmac::verify(key, &signed_content, &signature).is_ok())
    }
}

impl fmt::Debug for WebhookKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_the_exact_token() {
        let key = WebhookKey::new("hunter2").unwrap();
        assert!(key.verify_token(b"hunter2"));
        for other in ["", "hunter", "hunter22", "Hunter2"] {
            assert!(!key.verify_token(other.as_bytes()), "{other}");
        }
        assert!(WebhookKey::new("").is_err() && WebhookKey::new("whsec_?").is_err());
        assert!(!format!("{key:?}").contains("hunter2"));
    }

    /// Uses the test vector from the Standard Webhooks specification.
    #[test]
    fn signature_is_bound_to_its_body_and_timestamp() {
        let key = WebhookKey::new("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let headers = SignatureHeaders {
            id: "msg_p5jXN8AQM9LWM0D4loKWxJek",
            timestamp: "1614265330",
            signatures: "v1,AAAA v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
        };

        let body = br#"{"test": 2432232314}"#;
        let now = Duration::from_secs(1_614_265_400);
        assert!(key.verify_signature(&headers, body, now));
        assert!(!key.verify_signature(&headers, b"{}", now));
        assert!(!key.verify_signature(&headers, body, now + TIMESTAMP_TOLERANCE));
        assert!(!key.verify_signature(&SignatureHeaders { timestamp: "1614265331", ..headers }, body, now));
    }
}
