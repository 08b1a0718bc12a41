//! Authenticates webhook requests by token or signature.

use cli::{Error, read_required_secret};
use fault::SecretRef;
use gitlab_hook::{SignatureHeaders, WebhookKey};
use hyper::header::{HeaderMap, HeaderValue};

use crate::spool::unix_time;

/// The result of checking a request's headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Authentication {
    /// The request has a valid token.
    ValidToken,
    /// The request is accepted only if its body has a valid signature.
    NeedsSignature,
    Rejected,
}

pub(crate) struct Authenticator {
    keys: Vec<WebhookKey>,
}

impl Authenticator {
    pub(crate) fn new(tokens: &[SecretRef]) -> cli::Result<Self> {
        let load_key = |source: &SecretRef| {
            WebhookKey::new(&read_required_secret(source)?)
                .map_err(|reason| Error::invalid(format!("reading the secret {source}"), reason))
        };
        let keys = tokens.iter().map(load_key).collect::<cli::Result<_>>()?;
        Ok(Self { keys })
    }

    pub(crate) fn check_headers(&self, headers: &HeaderMap) -> Authentication {
        let token = headers.get("x-gitlab-token").map(HeaderValue::as_bytes);
        // Compare with every key, so that the timing does not reveal which one matched.
        let match_count =
            self.keys.iter().filter(|key| token.is_some_and(|token| key.verify_token(token))).count();
        let may_be_signed = headers.contains_key("webhook-signature")
            && self.keys.iter().any(|key| matches!(key, WebhookKey::SigningToken(_)));
        match match_count {
            0 if may_be_signed => Authentication::NeedsSignature,
            0 => Authentication::Rejected,
            _ => Authentication::ValidToken,
        }
    }

    pub(crate) fn is_signed(&self, headers: &HeaderMap, body: &[u8]) -> bool {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let signature_headers = SignatureHeaders {
            id: header("webhook-id"),
            timestamp: header("webhook-timestamp"),
            signatures: header("webhook-signature"),
        };
        self.keys.iter().any(|key| key.verify_signature(&signature_headers, body, unix_time()))
    }
}
