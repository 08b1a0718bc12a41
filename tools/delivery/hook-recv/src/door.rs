//! Who may deliver.

use cli::{Error, read_secret};
use fault::SecretRef;
use gitlab_hook::{SignatureHeaders, WebhookKey};
use hyper::header::{HeaderMap, HeaderValue};

use crate::spool::now;

/// Whether a request is let in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// It shows a token that we know.
    Known,
    /// It is, if its body is signed.
    IfSigned,
    Refused,
}

pub(crate) struct Door {
    keys: Vec<WebhookKey>,
}

impl Door {
    pub(crate) fn new(tokens: &[SecretRef]) -> cli::Result<Self> {
        let key = |place: &SecretRef| {
            WebhookKey::new(&read_secret(place)?)
                .map_err(|why| Error::invalid(format!("reading the secret {place}"), why))
        };
        let keys = tokens.iter().map(key).collect::<cli::Result<_>>()?;
        Ok(Self { keys })
    }

    pub(crate) fn judge(&self, headers: &HeaderMap) -> Entry {
        let shown = headers.get("x-gitlab-token").map(HeaderValue::as_bytes);
        // All are looked at: how long that takes tells nothing.
        let known = self.keys.iter().filter(|key| shown.is_some_and(|shown| key.verify_token(shown))).count();
        let may_be_signed = headers.contains_key("webhook-signature")
            && self.keys.iter().any(|key| matches!(key, WebhookKey::SigningToken(_)));
        match known {
            0 if may_be_signed => Entry::IfSigned,
            0 => Entry::Refused,
            _ => Entry::Known,
        }
    }

    pub(crate) fn is_signed(&self, headers: &HeaderMap, body: &[u8]) -> bool {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let signed = SignatureHeaders {
            id: header("webhook-id"),
            timestamp: header("webhook-timestamp"),
            signatures: header("webhook-signature"),
        };
        self.keys.iter().any(|key| key.verify_signature(&signed, body, now()))
    }
}
