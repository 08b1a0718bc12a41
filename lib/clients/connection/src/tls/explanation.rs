//! Describes TLS failures in words, with their fix.

use std::error::Error as StdError;
use std::fmt;
use std::io;
use std::sync::Arc;

use fault::{Fault, FaultKind};
use pki::x509::Certificate;
use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, InvalidMessage, OtherError, PeerIncompatible};

use super::Fingerprint;
use super::authorities::check_validity;

const OUTDATED_TLS_HINT: &str = "update its firmware or software, put a proxy with TLS 1.2 before it, or use http:// in a trusted network";
/// The number of a certificate's names that a message lists.
const MAX_LISTED_NAMES: usize = 8;

/// The cause of a TLS failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// No trusted CA signed the peer's certificate.
    UnknownIssuer,
    /// The peer's certificate is self-signed, and is not trusted.
    SelfSigned,
    /// The peer's certificate is not the pinned one.
    OtherFingerprint,
    /// A certificate of the peer's chain has expired.
    Expired,
    /// A certificate of the peer's chain is not valid yet.
    NotYetValid,
    /// The server's certificate is not for this host.
    WrongName,
    /// The peer's certificate has another defect.
    BadCertificate,
    /// The server requires a client certificate, or rejected it.
    ClientCertificate,
    /// The peers have no protocol version or cipher in common.
    Incompatible,
    /// The peer does not speak TLS on this port.
    NotTls,
    /// Any other failure.
    Other,
}

/// A TLS failure in words. `Display` prints the message.
#[derive(Clone, PartialEq, Eq)]
pub struct Explanation {
    /// The cause, for callers whose options have other names than those in the hint.
    pub problem: Problem,
    /// The failure. It names no option.
    pub message: String,
    /// The fix, in terms of `--ca-file`, `--cert-file`, `--key-file`, `--fingerprint` and `--insecure`.
    pub hint: Option<String>,
}

/// Explains a client's TLS failure; `None` if neither `error` nor any of its causes comes from rustls.
pub fn explain(error: &(dyn StdError + 'static)) -> Option<Explanation> {
    find_tls_error(error).map(Explanation::from)
}

/// Like [`explain`], for a library that passes on only the text of a rustls error.
pub fn explain_text(text: &str) -> Option<Explanation> {
    let alerts = (0..=u8::MAX).map(|code| rustls::Error::AlertReceived(code.into()));
    let mut known_errors = alerts.chain([InvalidMessage::InvalidContentType.into()]);
    if let Some(error) = known_errors.find(|error| text.ends_with(&error.to_string())) {
        return Some(Explanation::from(&error));
    }

    let (problem, message) = if let Some((_, reason)) = text.split_once("invalid peer certificate: ") {
        // Inside this wrapper, text with spaces is an `Explanation`. A single word is an identifier of webpki.
        let explained = reason.strip_circumfix("Other(OtherError(", "))");
        let explained = explained.filter(|reason| reason.contains(' ')).map(str::to_owned);
        (
            Problem::BadCertificate,
            explained.unwrap_or_else(|| format!("the certificate is invalid: {}", words(reason))),
        )
    } else {
        let starts = ["peer is incompatible", "received corrupt message"].map(|start| text.find(start));
        // Without either phrase, the text is not that of a TLS error.
        let start = starts.into_iter().flatten().next()?;
        (Problem::Other, format!("TLS failed: {}", words(&text[start..])))
    };
    Some(Explanation { problem, message, hint: None })
}

/// Explains to a server why the handshake with a client failed; `None` as in [`explain`].
pub fn explain_client(error: &(dyn StdError + 'static)) -> Option<String> {
    use AlertDescription as Alert;

    let message = match find_tls_error(error)? {
        rustls::Error::NoCertificatesPresented => "the client sent no certificate, which --ca-file requires",
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => "the client does not use TLS",
        rustls::Error::PeerIncompatible(_) => {
            "the client supports neither TLS 1.2 nor 1.3 with a current cipher"
        }
        rustls::Error::AlertReceived(
            Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateUnknown | Alert::CertificateExpired,
        ) => "the client does not trust the certificate of --cert-file",
        other => return Some(Explanation::from(other).message),
    };
    Some(message.to_owned())
}

/// Iterates over an error and its causes. Unlike `source`, it includes the error that an [`io::Error`] wraps.
pub fn causes<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| {
        let io_error = error.downcast_ref::<io::Error>();
        let io_error = io_error.or_else(|| error.downcast_ref::<Arc<io::Error>>().map(Arc::as_ref));
        let wrapped = io_error.and_then(io::Error::get_ref);
        wrapped.map(|wrapped| wrapped as &(dyn StdError + 'static)).or_else(|| error.source())
    })
}

fn find_tls_error<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a rustls::Error> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

impl Explanation {
    /// Returns the error code for records: `certificate` if the peer's certificate was refused, otherwise `tls`.
    pub fn code(&self) -> &'static str {
        match self.problem {
            Problem::ClientCertificate | Problem::Incompatible | Problem::NotTls | Problem::Other => "tls",
            _ => "certificate",
        }
    }

    fn new(problem: Problem, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { problem, message: message.into(), hint: Some(hint.into()) }
    }

    /// Explains why the chain of `leaf` is not trusted. `source` completes "the issuer is not …".
    pub(super) fn untrusted(error: &rustls::Error, leaf: &Certificate, source: &str) -> Self {
        let mut explanation = Self::from(error);
        let subject = quoted_name(leaf.common_name.as_deref());
        let issuer = quoted_name(leaf.issuer_common_name.as_deref());
        if leaf.issuer == leaf.subject {
            let message = format!("the certificate of {subject} is self-signed, and is not {source}");
            return Self::new(
                Problem::SelfSigned,
                message,
                format!("give it with --ca-file, {}", pin_hint(leaf)),
            );
        }

        if let rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { time, not_after }) = error
            && check_validity(leaf, *time).is_ok()
        {
            explanation.message =
                format!("a CA certificate in the chain of {subject} expired at {}", format_time(*not_after));
        }
        if leaf.is_version_1 && matches!(explanation.problem, Problem::UnknownIssuer) {
            explanation.hint =
                Some("for an X.509 version 1 certificate, --ca-file must have the issuer itself".into());
        }

        if matches!(error, rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) {
            explanation.message =
                format!("the certificate of {subject} is signed by {issuer}, which is not {source}");
        }

        explanation.hint = explanation.hint.map(|hint| format!("{hint}; {}", pin_hint(leaf)));
        explanation
    }

    pub(super) fn wrong_name(leaf: &Certificate, host: &str) -> Self {
        let addresses = leaf.ip_addresses.iter().map(ToString::to_string);
        let mut names: Vec<_> = leaf.dns_names.iter().map(|name| printable(name)).chain(addresses).collect();
        if names.is_empty() {
            let message = format!(
                "the certificate of {} has no subject alternative name, so it is not valid for {host}",
                quoted_name(leaf.common_name.as_deref())
            );
            let hint = format!("issue one with {host} as a subject alternative name, {}", pin_hint(leaf));
            return Self::new(Problem::WrongName, message, hint);
        }

        if names.len() > MAX_LISTED_NAMES {
            names.truncate(MAX_LISTED_NAMES);
            names.push("…".into());
        }

        let message =
            format!("the certificate is not valid for the name {host}, only for {}", names.join(", "));
        Self::new(Problem::WrongName, message, format!("connect by one of its names, {}", pin_hint(leaf)))
    }

    pub(super) fn other_fingerprint(leaf: &Certificate) -> Self {
        let message = format!(
            "the certificate of {} is not the pinned one: its SHA-256 fingerprint is {}",
            quoted_name(leaf.common_name.as_deref()),
            Fingerprint::from_certificate(&leaf.der)
        );
        let hint =
            "if it was replaced, check the new fingerprint on the server and give it with --fingerprint";
        Self::new(Problem::OtherFingerprint, message, hint)
    }

    pub(super) fn weak_key(bits: usize) -> Self {
        let message = format!("the certificate has an RSA key of {bits} bits, which is too short to verify");
        let hint = "create a certificate with a key of 2048 bits; until then only --insecure connects";
        Self::new(Problem::BadCertificate, message, hint)
    }

    fn from_certificate_error(error: &CertificateError) -> Self {
        use CertificateError as E;
        const CA_HINT: &str = "give the certificates of its CA, intermediate ones included, with --ca-file";
        const RENEW_HINT: &str = "renew it, or correct this host's clock";
        const CLOCK_HINT: &str = "correct the clock of this host, or of the host that issued it";
        const REISSUE_HINT: &str = "issue a new certificate";

        let (problem, message, hint): (_, String, _) = match error {
            E::UnknownIssuer => {
                (Problem::UnknownIssuer, "the certificate is signed by an unknown CA".into(), CA_HINT)
            }
            E::BadSignature => {
                let message = "the certificate's signature does not match: its CA may have a new key under the same name";
                (Problem::UnknownIssuer, message.into(), CA_HINT)
            }
            E::Expired => (Problem::Expired, "the certificate has expired".into(), RENEW_HINT),
            E::ExpiredContext { not_after, .. } => (
                Problem::Expired,
                format!("the certificate expired at {}", format_time(*not_after)),
                RENEW_HINT,
            ),
            E::NotValidYet => (Problem::NotYetValid, "the certificate is not valid yet".into(), CLOCK_HINT),
            E::NotValidYetContext { time, not_before } => {
                let start = format_time(*not_before);
                let now = format_time(*time);
                (
                    Problem::NotYetValid,
                    format!("the certificate is not valid before {start}, and it is now {now}"),
                    CLOCK_HINT,
                )
            }
            E::NotValidForName | E::NotValidForNameContext { .. } => {
                let hint = "connect by one of its subject alternative names";
                (Problem::WrongName, "the certificate is not valid for this host name".into(), hint)
            }
            E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
                let hint =
                    "issue one with the extended key usage serverAuth for a server, clientAuth for a client";
                (
                    Problem::BadCertificate,
                    "the certificate's extended key usage does not allow this use".into(),
                    hint,
                )
            }
            E::UnsupportedSignatureAlgorithmContext { .. }
            | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                let message =
                    "the certificate is signed with an unsupported algorithm, such as SHA-1, MD5 or P-521";
                (Problem::BadCertificate, message.into(), "issue one that is signed with SHA-256")
            }
            E::BadEncoding => (Problem::BadCertificate, "the certificate is malformed".into(), REISSUE_HINT),
            E::Other(OtherError(inner)) => {
                if let Some(explanation) = inner.downcast_ref::<Self>() {
                    return explanation.clone();
                }

                // rustls does not export webpki's error type.
                match inner.to_string().as_str() {
                    "CaUsedAsEndEntity" => {
                        let message = "the certificate is marked as a CA, as self-signed ones often are";
                        (Problem::BadCertificate, message.into(), "issue one with basicConstraints CA:FALSE")
                    }
                    "UnsupportedCertVersion" => {
                        let hint = "issue one of version 3 with a subject alternative name, or give its issuer with --ca-file";
                        (Problem::BadCertificate, "the certificate is of X.509 version 1".into(), hint)
                    }
                    other => (
                        Problem::BadCertificate,
                        format!("the certificate is invalid: {}", words(other)),
                        REISSUE_HINT,
                    ),
                }
            }
            other => (
                Problem::BadCertificate,
                format!("the certificate is invalid: {}", words(&other.to_string())),
                REISSUE_HINT,
            ),
        };
        Self::new(problem, message, hint)
    }
}

impl From<&rustls::Error> for Explanation {
    fn from(error: &rustls::Error) -> Self {
        use rustls::Error as E;
        use {AlertDescription as Alert, PeerIncompatible as Incompatible};
        const CLIENT_HINT: &str =
            "give a client certificate from a CA that the server trusts, with --cert-file and --key-file";

        let (problem, message, hint) = match error {
            E::InvalidCertificate(error) => return Self::from_certificate_error(error),
            E::NoCertificatesPresented => {
                (Problem::BadCertificate, "it sent no certificate", "install one on it")
            }
            E::AlertReceived(Alert::CertificateRequired) => {
                (Problem::ClientCertificate, "the server requires a client certificate", CLIENT_HINT)
            }
            E::AlertReceived(Alert::CertificateExpired) => (
                Problem::ClientCertificate,
                "the server rejected the client certificate as expired",
                "renew it",
            ),
            E::AlertReceived(Alert::UnknownCA) => (
                Problem::ClientCertificate,
                "the server does not know the CA of the client certificate",
                CLIENT_HINT,
            ),
            E::AlertReceived(
                Alert::BadCertificate
                | Alert::CertificateUnknown
                | Alert::CertificateRevoked
                | Alert::UnsupportedCertificate
                | Alert::AccessDenied,
            ) => (
                Problem::ClientCertificate,
                "the server rejected the client certificate, or requires one",
                CLIENT_HINT,
            ),
            E::AlertReceived(Alert::ProtocolVersion)
            | E::PeerIncompatible(
                Incompatible::ServerDoesNotSupportTls12Or13
                | Incompatible::ServerTlsVersionIsDisabledByOurConfig,
            ) => (Problem::Incompatible, "it only supports TLS versions older than 1.2", OUTDATED_TLS_HINT),
            E::AlertReceived(Alert::HandshakeFailure | Alert::InsufficientSecurity) => (
                Problem::Incompatible,
                "no common TLS cipher, or it requires a client certificate",
                "give one with --cert-file and --key-file; or enable ECDHE with AES-GCM on it",
            ),
            E::AlertReceived(Alert::UnrecognisedName) => (
                Problem::Other,
                "the server has no certificate for this host name",
                "connect by a name that it serves",
            ),
            E::InvalidMessage(InvalidMessage::InvalidContentType) => {
                (Problem::NotTls, "no TLS on this port", "use http:// instead of https://, or another port")
            }
            other => {
                let message = format!("TLS failed: {}", words(&other.to_string()));
                return Self { problem: Problem::Other, message, hint: None };
            }
        };
        Self::new(problem, message, hint)
    }
}

/// Carries the explanation through the handshake, from a verifier to [`explain`].
impl From<Explanation> for rustls::Error {
    fn from(explanation: Explanation) -> Self {
        CertificateError::Other(OtherError(Arc::new(explanation))).into()
    }
}

fn pin_hint(leaf: &Certificate) -> String {
    let fingerprint = Fingerprint::from_certificate(&leaf.der);
    format!("or compare its SHA-256 fingerprint on the server and give --fingerprint {fingerprint}")
}

fn quoted_name(common_name: Option<&str>) -> String {
    common_name.map_or_else(|| "an unnamed party".to_owned(), |name| format!("\"{}\"", printable(name)))
}

/// Converts a name from a peer's certificate to text that is safe in a message.
fn printable(name: &str) -> String {
    name.chars().filter(|c| !c.is_control()).take(100).collect()
}

fn format_time(time: UnixTime) -> String {
    let mut text = String::new();
    values::time::write_rfc3339(
        i64::try_from(time.as_secs()).unwrap_or(0).saturating_mul(1_000_000),
        &mut text,
    );
    text
}

/// Spells out the identifiers in a message of rustls: `Alert(BadRecordMac)` becomes `alert bad record mac`.
fn words(text: &str) -> String {
    let mut words = String::new();
    let mut is_after_lowercase = false;
    for c in text.chars().filter(|c| *c != ')') {
        if c == '(' || (c.is_ascii_uppercase() && is_after_lowercase) {
            words.push(' ');
        }
        if c != '(' {
            words.push(c.to_ascii_lowercase());
        }
        is_after_lowercase = c.is_ascii_lowercase();
    }

    words
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// rustls prints a verifier's error with `Debug`, and some libraries pass on only that text.
impl fmt::Debug for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl StdError for Explanation {}

impl Fault for Explanation {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }
}
