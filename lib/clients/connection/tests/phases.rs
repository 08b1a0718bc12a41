//! Tests probes against servers that fail in each phase.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use connection::probe::{Cause, Phase, Reply, Target, Trust};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// A certificate authority and a server configuration with a certificate that it signed.
struct Pki {
    ca: Vec<u8>,
    config: Arc<ServerConfig>,
}

fn pki(expiry_year: i32) -> Pki {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key_pair = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(vec!["kubernetes".into()]).unwrap();
    params.not_before = rcgen::date_time_ymd(2020, 1, 1);
    params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);

    let certificate = params.signed_by(&key_pair, &ca).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(connection::tls::crypto_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key_pair.serialize_der())),
        )
        .unwrap();
    Pki { ca: ca.pem().into_bytes(), config: Arc::new(config) }
}

/// Starts a server that passes one connection to `handler`, and returns its port.
fn server(handler: impl FnOnce(TcpStream) + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || handler(listener.accept().unwrap().0));
    port
}

/// Reads a request and responds with `chunks`, pausing before each.
fn respond(mut stream: impl Read + Write, chunks: &[&str], pause: Duration) {
    let _ = stream.read(&mut [0; 1024]);
    for chunk in chunks {
        thread::sleep(pause);
        if stream.write_all(chunk.as_bytes()).and_then(|()| stream.flush()).is_err() {
            return;
        }
    }
}

fn http(chunks: &'static [&'static str], pause: Duration) -> Reply {
    let port = server(move |stream| respond(stream, chunks, pause));
    let target =
        Target::new(&format!("http://127.0.0.1:{port}/readyz"), &Trust::Insecure, None, Instant::now())
            .unwrap();
    target.get(Instant::now() + Duration::from_millis(300))
}

fn https(pki: &Pki, trust: &Trust, name: &str) -> Reply {
    let config = Arc::clone(&pki.config);
    let port = server(move |stream| {
        let tls = StreamOwned::new(ServerConnection::new(config).unwrap(), stream);
        respond(tls, &["HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"], Duration::ZERO);
    });
    let target =
        Target::new(&format!("https://127.0.0.1:{port}/readyz"), trust, Some(name), Instant::now()).unwrap();
    target.get(Instant::now() + Duration::from_secs(2))
}

fn outcome(reply: &Reply) -> (Phase, Option<Cause>) {
    (reply.phase, reply.error.as_ref().map(|failure| failure.cause))
}

#[test]
fn reports_the_expiry_of_a_verified_certificate() {
    let pki = pki(2090);
    let reply = https(&pki, &Trust::Ca(pki.ca.clone()), "kubernetes");
    assert_eq!(outcome(&reply), (Phase::Body, None), "{:?}", reply.error);
    assert!(reply.is_success(&[200]) && !reply.is_success(&[204]));
    let days = reply.not_after.unwrap().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs() / 86_400;
    assert_eq!(days, 43_830, "2090-01-01");
}

#[test]
fn rejects_an_unknown_ca_a_wrong_name_and_an_expired_certificate() {
    let valid_pki = pki(2090);
    let unrelated_pki = pki(2090);
    let expired_pki = pki(2021);
    for (server, ca, name) in [
        (&valid_pki, &unrelated_pki.ca, "kubernetes"),
        (&valid_pki, &valid_pki.ca, "localhost"),
        (&expired_pki, &expired_pki.ca, "kubernetes"),
    ] {
        let reply = https(server, &Trust::Ca(ca.clone()), name);
        assert_eq!(outcome(&reply), (Phase::Tls, Some(Cause::Certificate)), "{:?}", reply.error);
    }

    assert!(https(&expired_pki, &Trust::Insecure, "localhost").is_success(&[200]));
}

#[test]
fn reports_handshake_failures_in_the_tls_phase() {
    let probe_server = |handler: fn(TcpStream)| {
        let target = format!("https://127.0.0.1:{}/", server(handler));
        let target = Target::new(&target, &Trust::Insecure, None, Instant::now()).unwrap();
        outcome(&target.get(Instant::now() + Duration::from_millis(200)))
    };
    assert_eq!(
        probe_server(|stream| thread::sleep(stream.ttl().map_or(Duration::ZERO, |_| Duration::from_secs(1)))),
        (Phase::Tls, Some(Cause::Timeout))
    );

    let (phase, cause) = probe_server(drop);
    assert_eq!(phase, Phase::Tls);
    assert!(matches!(cause, Some(Cause::Eof | Cause::Reset)), "{cause:?}");
    let non_tls = probe_server(|mut stream| drop(stream.write_all(b"SSH-2.0-OpenSSH_9.2\r\n")));
    assert!(matches!(non_tls, (Phase::Tls, Some(Cause::Tls | Cause::Reset))), "{non_tls:?}");
}

#[test]
fn follows_http_body_framing() {
    let outcome_for = |chunks| outcome(&http(chunks, Duration::ZERO));
    assert_eq!(outcome_for(&["HTTP/1.1 200 OK\r\n\r\nuntil closed"]), (Phase::Body, None));
    assert_eq!(outcome_for(&["HTTP/1.1 204 No\r\n\r\n"]), (Phase::Body, None));

    let unfinished_chunked_response = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n";
    assert_eq!(
        outcome_for(&["HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", "0\r\n\r\n"]),
        (Phase::Body, None)
    );

    let port = server(move |stream| respond(stream, &[unfinished_chunked_response], Duration::ZERO));
    let target =
        Target::new(&format!("http://127.0.0.1:{port}/"), &Trust::Insecure, None, Instant::now()).unwrap();
    let truncated_reply = target.get(Instant::now() + Duration::from_secs(1));
    assert_eq!(outcome(&truncated_reply), (Phase::Body, Some(Cause::Eof)));
    assert_eq!(
        outcome_for(&["HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nshort"]),
        (Phase::Body, Some(Cause::Eof))
    );
    assert_eq!(outcome_for(&["220 smtp ready\r\n"]), (Phase::Http, Some(Cause::Garbled)));
    assert_eq!(outcome_for(&[]), (Phase::Http, Some(Cause::Eof)));
}

#[test]
fn a_redirect_is_not_followed() {
    let reply =
        http(&["HTTP/1.1 302 Found\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n"], Duration::ZERO);
    assert_eq!((reply.status, reply.is_success(&[200])), (Some(302), false));
}

#[test]
fn a_trickling_response_cannot_outlast_the_deadline() {
    let reply = http(&["H", "T", "T", "P", "/", "1", ".", "1", " "], Duration::from_millis(90));
    assert_eq!(outcome(&reply), (Phase::Http, Some(Cause::Timeout)));
    let elapsed = reply.elapsed;
    assert!(elapsed >= Duration::from_millis(299) && elapsed < Duration::from_millis(600), "{elapsed:?}");
}
