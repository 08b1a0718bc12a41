//! Collects connection failures from librdkafka's logs and error callbacks, to explain timeouts.

use std::sync::{Mutex, MutexGuard, PoisonError};

use fault::FaultKind;
use rdkafka::client::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::ConsumerContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::producer::{DeliveryResult, ProducerContext};

use crate::Error;
use crate::error::describe_code;
use crate::login::Login;

/// Client context that records the connection failures that librdkafka reports asynchronously.
#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    state: Mutex<FailureState>,
    login: Option<Login>,
}

#[derive(Debug, Default)]
struct FailureState {
    /// The description of the latest connection failure.
    last_failure: Option<String>,
    is_auth_failure: bool,
}

impl Diagnostics {
    pub(crate) fn new(login: Option<Login>) -> Self {
        Self { state: Mutex::default(), login }
    }

    /// Returns whether an authentication failed only for want of a new token or a connection, and records that
    /// cause.
    pub(crate) fn record_lapse(&self, rejection: &str) -> bool {
        if is_interrupted_sasl_handshake(rejection) {
            self.state().last_failure = Some(simplify_reason(rejection));
            return true;
        }

        let Some(login) = &self.login else { return false };
        if let Some(failure) = login.lapse() {
            self.state().last_failure = Some(failure.message);
            return true;
        }

        // As a token nears its expiry, the client authenticates ever more often. A broker allows that once a
        // second, and then closes the connection.
        rejection.contains("not valid in current SASL state")
    }

    fn current_lapse(&self) -> Option<fault::FailureReason> {
        self.login.as_ref()?.current_lapse()
    }

    fn state(&self) -> MutexGuard<'_, FailureState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a connection failure has been recorded.
    pub(crate) fn has_failure(&self) -> bool {
        self.state().last_failure.is_some()
    }

    /// Replaces a network error or timeout with the recorded connection failure, if any.
    pub(crate) fn explain(&self, error: Error) -> Error {
        // A failed reauthentication also fails the requests that wait on its connection.
        if error == Error::from_code(Code::Authentication, "")
            && let Some(failure) = self.login.as_ref().and_then(Login::lapse)
        {
            return Error::Login(failure);
        }
        if let (Error::Network(_) | Error::Timeout | Error::Other(_), Some(failure)) =
            (&error, self.current_lapse())
        {
            return Error::Login(failure);
        }

        let state = self.state();
        match (error, &state.last_failure) {
            (Error::Network(_) | Error::Timeout, Some(cause)) if state.is_auth_failure => {
                Error::Auth(cause.clone())
            }
            (Error::Network(_) | Error::Timeout, Some(cause)) => Error::Network(cause.clone()),
            (error, _) => error,
        }
    }

    /// Returns an error if the brokers rejected authentication, which retrying cannot fix.
    pub(crate) fn auth_error(&self) -> Option<Error> {
        if let Some(failure) = self.current_lapse().filter(|failure| failure.kind == FaultKind::Invalid) {
            return Some(Error::Login(failure));
        }
        let state = self.state();
        if !state.is_auth_failure {
            return None;
        }
        Some(Error::Auth(state.last_failure.clone().unwrap_or_else(|| "rejected".to_owned())))
    }

    pub(crate) fn record_log(&self, facility: &str, message: &str) {
        if facility == "FAIL"
            && !(message.contains("SASL authentication error") && self.record_lapse(message))
        {
            let mut state = self.state();
            // A client that only queries metadata learns of a wrong password through the log alone.
            state.is_auth_failure |=
                message.contains("SASL authentication error") || is_tls_rejection(message);
            state.last_failure = Some(simplify_reason(message));
        }
    }

    pub(crate) fn record_error(&self, code: Code, reason: &str) {
        if matches!(code, Code::Authentication | Code::SaslAuthenticationFailed) && self.record_lapse(reason)
        {
            return;
        }

        let mut state = self.state();
        match code {
            Code::Authentication | Code::SaslAuthenticationFailed => state.is_auth_failure = true,
            Code::SSL => state.is_auth_failure |= is_tls_rejection(reason),
            _ => {}
        }

        // A bare error code is less informative than a failure recorded earlier.
        let is_bare_code = code == Code::AllBrokersDown || reason == code.to_string();
        if !is_bare_code || state.last_failure.is_none() {
            state.last_failure =
                Some(if is_bare_code { describe_code(code) } else { simplify_reason(reason) });
        }
    }
}

/// Whether the TLS handshake failed permanently, rather than because a stopping broker closed the connection.
fn is_tls_rejection(message: &str) -> bool {
    message.contains("SSL handshake failed: error:") && !message.contains("unexpected eof")
}

/// Whether the connection failed before any credentials were sent. librdkafka calls that an authentication error.
fn is_interrupted_sasl_handshake(message: &str) -> bool {
    let cause = message.split_once("mechanism handshake failed: Local: ").map_or("", |(_, cause)| cause);
    cause.starts_with("Broker transport failure") || cause.starts_with("Timed out")
}

/// Shortens a librdkafka message to its cause. For example, `…/bootstrap: Connect to ipv4#127.0.0.1:1 failed:
/// Connection refused (after 0ms in state CONNECT)` becomes `127.0.0.1:1: connection refused`.
fn simplify_reason(reason: &str) -> String {
    let reason = reason.trim();
    let reason = reason.rsplit_once("]: ").map_or(reason, |(_, rest)| rest);

    // librdkafka has this hint too, but misses the case: it searches its format string instead of the
    // formatted text.
    if reason.contains("Disconnected") && reason.contains("in state APIVERSION_QUERY") {
        return "the broker closes the connection at once: it is down behind a balancer, or it may require TLS or a password, see security.protocol"
            .to_owned();
    }

    // librdkafka's wording depends on whether it was reading or writing.
    if reason.contains("Disconnected") && reason.contains("in state SSL_HANDSHAKE") {
        return "TLS handshake: the broker closes the connection: it is down behind a balancer, or it may not use TLS on this port, see security.protocol"
            .to_owned();
    }

    let reason = reason.split_once(" (after ").map_or(reason, |(text, _)| text);
    if let Some((_, rest)) = reason.split_once("SSL handshake failed: ") {
        // OpenSSL's error number and library name do not help the user.
        return format!("TLS handshake: {}", rest.split_once("::").map_or(rest, |(_, cause)| cause));
    }
    if let Some((_, rest)) = reason.split_once("Connect to ")
        && let Some((address, cause)) = rest.split_once(" failed: ")
    {
        let address = address.split_once('#').map_or(address, |(_, address)| address);
        return format!("{address}: {}", cause.to_lowercase());
    }

    reason.split_once("/bootstrap: ").map_or(reason, |(_, rest)| rest).to_owned()
}

impl ClientContext for Diagnostics {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        self.record_log(facility, message);
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if let Some(code) = error.rdkafka_error_code() {
            self.record_error(code, reason);
        }
    }
}

impl ConsumerContext for Diagnostics {}

impl ProducerContext for Diagnostics {
    type DeliveryOpaque = ();

    /// Called only for messages that are in flight when the producer is dropped.
    fn delivery(&self, _: &DeliveryResult, (): ()) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortens_librdkafka_messages_to_their_cause() {
        assert_eq!(
            simplify_reason(
                "[thrd:127.0.0.1:1/bootstrap]: 127.0.0.1:1/bootstrap: Connect to ipv4#127.0.0.1:1 failed: Connection refused (after 0ms in state CONNECT)"
            ),
            "127.0.0.1:1: connection refused"
        );
        assert_eq!(
            simplify_reason(
                "sasl_plaintext://127.0.0.1:1/bootstrap: SASL authentication error: no (after 3ms in state AUTH_REQ)"
            ),
            "SASL authentication error: no"
        );

        let disconnect_message = "[thrd:x]: x/bootstrap: Disconnected: connection closed by peer: receive 0 after POLLIN (after 1ms in state APIVERSION_QUERY)";
        assert!(simplify_reason(disconnect_message).contains("may require TLS"));
        for text in [
            "ssl://x/bootstrap: Disconnected: SSL connection closed by peer (after 2ms in state SSL_HANDSHAKE)",
            "ssl://x/bootstrap: SSL handshake failed: Disconnected: connection closed by peer: connecting to a PLAINTEXT broker listener? (after 2ms in state SSL_HANDSHAKE, 1 identical error(s) suppressed)",
        ] {
            assert!(simplify_reason(text).contains("may not use TLS"), "{text}");
        }
    }

    #[test]
    fn a_bad_certificate_is_permanent_and_a_disconnect_is_not() {
        let bad_certificate = "[thrd:x]: ssl://x/bootstrap: SSL handshake failed: error:0A000086:SSL routines::certificate verify failed: broker certificate could not be verified (after 6ms in state SSL_HANDSHAKE)";
        let diagnostics = Diagnostics::default();
        diagnostics.record_log(
            "FAIL",
            "[thrd:x]: ssl://x/bootstrap: SSL handshake failed: Disconnected (after 1ms)",
        );
        assert_eq!(diagnostics.explain(Error::Timeout), Error::Network("TLS handshake: Disconnected".into()));
        diagnostics.record_log("FAIL", bad_certificate);
        let expected = "TLS handshake: certificate verify failed: broker certificate could not be verified";
        assert_eq!(diagnostics.explain(Error::Timeout), Error::Auth(expected.into()));
    }

    #[test]
    fn reports_an_authentication_failure_instead_of_a_timeout() {
        let diagnostics = Diagnostics::default();
        assert_eq!(diagnostics.explain(Error::Timeout), Error::Timeout);
        diagnostics.record_error(
            Code::BrokerTransportFailure,
            "Connect to ipv4#127.0.0.1:1 failed: Connection refused",
        );

        let code = Code::BrokerTransportFailure;
        diagnostics.record_error(code, &code.to_string());
        let expected = Error::Network("127.0.0.1:1: connection refused".into());
        assert_eq!(diagnostics.explain(Error::Timeout), expected);
        diagnostics.record_error(Code::Authentication, "wrong password");
        assert_eq!(diagnostics.explain(Error::Timeout), Error::Auth("wrong password".into()));

        let diagnostics = Diagnostics::default();
        diagnostics.record_log(
            "FAIL",
            "[thrd:x]: x/bootstrap: SASL authentication error: Invalid username or password",
        );
        assert_eq!(diagnostics.explain(Error::Timeout).code(), "auth");
    }

    #[test]
    fn a_connection_that_fails_in_the_sasl_handshake_can_be_retried() {
        for (cause, code) in [
            ("Local: Broker transport failure", "network"),
            ("Local: Timed out", "network"),
            ("Broker: Unsupported SASL mechanism", "auth"),
        ] {
            let diagnostics = Diagnostics::default();
            let reason =
                format!("x: SASL PLAIN mechanism handshake failed: {cause}: broker's supported mechanisms: ");
            diagnostics.record_error(Code::Authentication, &reason);
            assert_eq!(diagnostics.explain(Error::Timeout).code(), code, "{cause}");
            assert_eq!(diagnostics.auth_error().is_some(), code == "auth", "{cause}");
        }
    }
}
