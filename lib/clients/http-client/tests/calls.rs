//! Tests requests against small local servers, over plain TCP and TLS.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use http_client::{Client, Error, Identity, Options, Request, Token, Trust};
use process::StopSignal;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub(super) fn default_deadline() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

fn default_client() -> Client {
    Client::new(&Options::default()).unwrap()
}

/// Starts a server that calls `serve` with each connection and its request head.
pub(super) fn server(serve: impl Fn(&mut TcpStream, String) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for connection in listener.incoming() {
            let mut connection = connection.unwrap();
            let head = read_head(&mut connection);
            serve(&mut connection, head);
        }
    });
    address
}

fn read_head(connection: &mut impl Read) -> String {
    let mut head_bytes = Vec::new();
    let mut byte = [0];
    while !head_bytes.ends_with(b"\r\n\r\n") && connection.read(&mut byte).unwrap() == 1 {
        head_bytes.push(byte[0]);
    }
    String::from_utf8(head_bytes).unwrap()
}

fn serve_fixed(response: &'static str) -> String {
    let address = server(move |connection, _| connection.write_all(response.as_bytes()).unwrap());
    format!("http://{address}/")
}

#[test]
fn a_response_has_a_status_headers_and_a_body() {
    let url = serve_fixed("HTTP/1.1 200 OK\r\nX-Is: there\r\nContent-Length: 7\r\n\r\n{\"a\":1}");
    let response = default_client().get(&url, default_deadline()).unwrap().error_for_status().unwrap();
    assert_eq!(
        (response.status(), response.header("x-is"), response.content_length()),
        (200, Some("there"), Some(7))
    );
    let json: serde_json::Value = response.json(100).unwrap();
    assert_eq!(json["a"], 1);
}

#[test]
fn accepts_a_body_at_the_limit_and_rejects_a_longer_one() {
    let url = serve_fixed("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello");
    assert_eq!(default_client().get(&url, default_deadline()).unwrap().text(5).unwrap(), "hello");
    let error = default_client().get(&url, default_deadline()).unwrap().text(4).unwrap_err();
    assert!(matches!(error, Error::TooLong { limit_bytes: 4 }), "{error:?}");
}

#[test]
fn streams_every_byte_in_order() {
    let address = server(|connection, _| {
        connection.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").unwrap();
        for number in 0..1000u32 {
            write!(connection, "{:x}\r\n{number:04}\r\n", 4).unwrap();
        }
        connection.write_all(b"0\r\n\r\n").unwrap();
    });

    let mut body_text = String::new();
    default_client()
        .get(&format!("http://{address}/"), default_deadline())
        .unwrap()
        .reader()
        .read_to_string(&mut body_text)
        .unwrap();
    assert_eq!(body_text, (0..1000).map(|number| format!("{number:04}")).collect::<String>());
}

#[test]
fn a_truncated_body_is_retryable() {
    let url = serve_fixed("HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello");
    let error = default_client().get(&url, default_deadline()).unwrap().bytes(100).unwrap_err();
    assert_eq!(error.kind(), FaultKind::Unavailable, "{error:?}");
}

#[test]
fn the_deadline_covers_the_head_and_the_body() {
    for partial in ["", "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello"] {
        let address = server(move |connection, _| {
            connection.write_all(partial.as_bytes()).unwrap();
            thread::sleep(Duration::from_hours(1));
        });
        let deadline = Instant::now() + Duration::from_millis(200);
        let response = default_client()
            .get(&format!("http://{address}/"), deadline)
            .and_then(|response| response.bytes(100));
        let error = response.unwrap_err();
        assert_eq!((error.code(), error.kind()), ("timeout", FaultKind::Unavailable));
    }
}

#[test]
fn shutdown_interrupts_a_request() {
    let address = server(|_, _| thread::sleep(Duration::from_hours(1)));
    let start = Instant::now();
    let stop =
        StopSignal::on_signals().unwrap().with_deadline(Some(start + Duration::from_millis(200))).unwrap();
    let client = default_client().with_stop(&Arc::new(stop));
    let error = client.get(&format!("http://{address}/"), start + Duration::from_hours(1)).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("interrupted", FaultKind::Unavailable), "{error:?}");
}

#[test]
fn a_status_error_quotes_the_body_and_reports_retry_after() {
    let url = serve_fixed(
        "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 7\r\nContent-Length: 12\r\n\r\nslow\n\ndown\u{1b}\n",
    );
    let error = default_client().get(&url, default_deadline()).unwrap().error_for_status().unwrap_err();
    assert_eq!(error.retry_after(), Some(Duration::from_secs(7)));
    assert_eq!(
        (error.to_string().as_str(), error.kind()),
        ("answered 429: slow down", FaultKind::Unavailable)
    );
}

#[test]
fn returns_a_redirect_without_following_it() {
    let url = serve_fixed("HTTP/1.1 302 Found\r\nLocation: /new\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(default_client().get(&url, default_deadline()).unwrap().status(), 302);
}

#[test]
fn headers_body_and_token_arrive() {
    let address = server(|connection, head| {
        let head = head.to_lowercase();
        let is_expected = head.starts_with("post /x")
            && head.contains("authorization: bearer t0")
            && head.contains("x-a: b");
        let mut body = [0; 2];
        connection.read_exact(&mut body).unwrap();
        let status = if is_expected && &body == b"{}" { 200 } else { 400 };
        write!(connection, "HTTP/1.1 {status} .\r\nContent-Length: 0\r\n\r\n").unwrap();
    });

    let options = Options { token: Some(Token::Text("t0\n".into())), ..Options::default() };
    let request = Request::post_json(&format!("http://{address}/x"), "{}").header("x-a", "b");
    assert_eq!(Client::new(&options).unwrap().send(&request, default_deadline()).unwrap().status(), 200);
}

/// Reads the body that `head` announces and returns the count and sum of its bytes.
fn consume_body(connection: &mut TcpStream, head: &str) -> (u64, u64) {
    let head = head.to_lowercase();
    let length = head.split("content-length: ").nth(1).unwrap().lines().next().unwrap().parse().unwrap();
    let mut body = connection.take(length);
    let mut byte_count = 0;
    let mut byte_sum = 0;
    let mut buffer = [0; 4096];
    while let Ok(filled @ 1..) = body.read(&mut buffer) {
        byte_count += filled as u64;
        byte_sum += buffer[..filled].iter().map(|byte| u64::from(*byte)).sum::<u64>();
    }

    (byte_count, byte_sum)
}

#[test]
fn streams_a_request_body() {
    let address = server(|connection, head| {
        let (byte_count, byte_sum) = consume_body(connection, &head);
        let response_body = format!("{byte_count} {byte_sum}");
        write!(
            connection,
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{response_body}",
            response_body.len()
        )
        .unwrap();
    });

    let request = Request::new("PATCH", &format!("http://{address}/"));
    // An odd length that exceeds the queue, a single byte, and an empty body.
    for length in [3_000_001, 1, 0] {
        let mut body = std::io::repeat(3);
        let response =
            default_client().send_streaming(&request, &mut body, length, default_deadline()).unwrap();
        assert_eq!(response.text(100).unwrap(), format!("{length} {}", length * 3));
    }

    let error =
        default_client().send_streaming(&request, &mut &b"short"[..], 6, default_deadline()).unwrap_err();
    assert!(matches!(error, Error::Body(_)), "{error:?}");
}

#[test]
fn an_early_rejection_stops_the_upload() {
    let address = server(|connection, _| {
        connection.write_all(b"HTTP/1.1 413 .\r\nContent-Length: 0\r\n\r\n").unwrap();
        let _ = consume_body(connection, "content-length: 1000000000000\n");
    });
    let request = Request::new("PUT", &format!("http://{address}/"));
    let response = default_client()
        .send_streaming(&request, &mut std::io::repeat(0), 1 << 40, default_deadline())
        .unwrap();
    assert_eq!(response.status(), 413);
}

#[test]
fn a_stalled_body_times_out_before_the_deadline() {
    let address = server(|connection, head| {
        if head.starts_with("GET") {
            connection.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello").unwrap();
        }
        thread::sleep(Duration::from_secs(20));
    });
    let url = format!("http://{address}/");
    let stall_timeout = Duration::from_millis(200);

    let deadline = Instant::now() + Duration::from_mins(5);
    let error = default_client()
        .send(&Request::get(&url).stall_timeout(stall_timeout), deadline)
        .unwrap()
        .bytes(100)
        .unwrap_err();
    assert_eq!(error.code(), "timeout");

    // The server is still sleeping on the first connection, so it never accepts this one.
    let request = Request::new("PUT", &url).stall_timeout(stall_timeout);
    let error =
        default_client().send_streaming(&request, &mut std::io::repeat(0), 1 << 40, deadline).unwrap_err();
    assert_eq!(error.code(), "timeout");
}

#[test]
fn rejects_an_invalid_request_before_connecting() {
    for request in [
        Request::get("nonsense"),
        Request::get("http://"),
        Request::new("G ET", "http://127.0.0.1:1/"),
        Request::get("http://127.0.0.1:1/").header("a b", "c"),
        Request::get("http://127.0.0.1:1/").header("a", "b\nc"),
    ] {
        let error = default_client().send(&request, default_deadline()).unwrap_err();
        assert_eq!((error.code(), error.kind()), ("invalid", FaultKind::Invalid), "{request:?}: {error:?}");
    }
}

#[test]
fn an_unresolvable_name_is_retryable() {
    let error = default_client().get("http://nobody.invalid/", default_deadline()).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("resolve", FaultKind::Unavailable), "{error:?}");
}

/// A certificate authority, a server that requires client certificates from it, and a client identity.
struct TlsFixture {
    ca: String,
    server_cert: String,
    address: SocketAddr,
    client: Identity,
}

fn tls() -> TlsFixture {
    let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let issue_certificate = |name: &str| {
        let key = KeyPair::generate().unwrap();
        let leaf = CertificateParams::new(vec![name.to_owned()]).unwrap().signed_by(&key, &ca).unwrap();
        (leaf.pem(), key.serialize_pem())
    };

    let (certificate, key) = issue_certificate("etcd.lan");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();

    let provider = Arc::new(connection::tls::crypto_provider());
    let verifier =
        rustls::server::WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier.build().unwrap())
        .with_single_cert(
            vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()],
            PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
        )
        .unwrap();

    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for connection in listener.incoming() {
            let session = rustls::ServerConnection::new(Arc::clone(&config)).unwrap();
            let mut stream = rustls::StreamOwned::new(session, connection.unwrap());
            let mut buffer = [0; 4096];
            if stream.read(&mut buffer).is_ok() {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
                let _ = stream.flush();
            }
        }
    });

    let server_cert = certificate;
    let (certificate, key) = issue_certificate("client");
    TlsFixture {
        ca: ca.pem(),
        server_cert,
        address,
        client: Identity::from_pem(certificate.as_bytes(), key.as_bytes()),
    }
}

#[test]
fn verifies_both_sides_with_mutual_tls() {
    let tls = tls();
    let url = format!("https://etcd.lan:{}/", tls.address.port());
    let valid_options = Options {
        trust: Trust::Ca(tls.ca.clone().into_bytes()),
        identity: Some(tls.client.clone()),
        resolve: vec![("etcd.lan".into(), tls.address)],
        ..Options::default()
    };

    let get = |options: &Options, url: &str| {
        Client::new(options).unwrap().get(url, default_deadline()).and_then(|response| response.text(10))
    };
    assert_eq!(get(&valid_options, &url).unwrap(), "ok");

    // The failures: another authority, another name, and no client certificate.
    let other_ca = Options { trust: Trust::System, ..valid_options.clone() };
    let error = get(&other_ca, &url).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("certificate", FaultKind::Invalid), "{error:?}");

    let error = get(&valid_options, &format!("https://{}/", tls.address)).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("certificate", FaultKind::Invalid), "{error:?}");

    // A pinned certificate is accepted for any name.
    let pinned_options = Options { trust: Trust::Ca(tls.server_cert.into_bytes()), ..valid_options.clone() };
    assert_eq!(get(&pinned_options, &format!("https://{}/", tls.address)).unwrap(), "ok");
    let anonymous_options = Options { identity: None, ..valid_options.clone() };
    let error = get(&anonymous_options, &url).unwrap_err();
    assert_eq!((error.code(), error.kind()), ("tls", FaultKind::Invalid), "{error:?}");
    assert_eq!(get(&Options { trust: Trust::Insecure, ..valid_options }, &url).unwrap(), "ok");
}

/// Starts a server that responds to the `ClientHello` with `bytes`, and returns its URL.
fn serve_raw_handshake(bytes: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    thread::spawn(move || {
        let (mut connection, _) = listener.accept().unwrap();
        let _ = connection.read(&mut [0; 4096]);
        let _ = connection.write_all(&bytes);
        let _ = connection.read(&mut [0; 4096]);
    });
    url
}

#[test]
fn explains_outdated_or_missing_tls_with_a_hint() {
    // Fatal alerts: 70 is protocol_version, 40 handshake_failure. Then a `ServerHello` for TLS 1.0 with
    // AES-128-CBC.
    let alert = |number| vec![21, 3, 1, 0, 2, 2, number];
    let tls10_server_hello = [&[22, 3, 1, 0, 42, 2, 0, 0, 38, 3, 1][..], &[7; 32], &[0, 0, 47, 0]].concat();
    for (bytes, expected) in [
        (alert(70), "older than 1.2"),
        (alert(40), "no common TLS cipher"),
        (tls10_server_hello, "older than 1.2"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), "no TLS on this port"),
    ] {
        let error = default_client().get(&serve_raw_handshake(bytes), default_deadline()).unwrap_err();
        assert_eq!((error.code(), error.kind()), ("tls", FaultKind::Invalid), "{error:?}");
        assert!(error.to_string().contains(expected) && error.hint().is_some(), "{error:?}");
    }
}
