//! Calls against small servers of our own, over plain TCP and over TLS.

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

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(5)
}

fn plain() -> Client {
    Client::new(&Options::default()).unwrap()
}

/// Serves each connection with `serve`, which gets what was asked.
fn server(serve: impl Fn(&mut TcpStream, String) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for connection in listener.incoming() {
            let mut connection = connection.unwrap();
            let asked = head(&mut connection);
            serve(&mut connection, asked);
        }
    });
    address
}

fn head(connection: &mut impl Read) -> String {
    let mut text = Vec::new();
    let mut byte = [0];
    while !text.ends_with(b"\r\n\r\n") && connection.read(&mut byte).unwrap() == 1 {
        text.push(byte[0]);
    }
    String::from_utf8(text).unwrap()
}

fn answering(answer: &'static str) -> String {
    let address = server(move |connection, _| connection.write_all(answer.as_bytes()).unwrap());
    format!("http://{address}/")
}

#[test]
fn an_answer_has_a_status_headers_and_a_body() {
    let url = answering("HTTP/1.1 200 OK\r\nX-Is: there\r\nContent-Length: 7\r\n\r\n{\"a\":1}");
    let answer = plain().get(&url, soon()).unwrap().success().unwrap();
    assert_eq!((answer.status(), answer.header("x-is"), answer.length()), (200, Some("there"), Some(7)));
    let json: serde_json::Value = answer.json(100).unwrap();
    assert_eq!(json["a"], 1);
}

#[test]
fn a_body_above_its_bound_is_refused_and_one_at_its_bound_is_not() {
    let url = answering("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello");
    assert_eq!(plain().get(&url, soon()).unwrap().text(5).unwrap(), "hello");
    let error = plain().get(&url, soon()).unwrap().text(4).unwrap_err();
    assert!(matches!(error, Error::TooLong { limit_bytes: 4 }), "{error:?}");
}

#[test]
fn a_stream_gives_every_byte_in_order() {
    let address = server(|connection, _| {
        connection.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").unwrap();
        for piece in 0..1000u32 {
            write!(connection, "{:x}\r\n{piece:04}\r\n", 4).unwrap();
        }
        connection.write_all(b"0\r\n\r\n").unwrap();
    });
    let mut text = String::new();
    plain().get(&format!("http://{address}/"), soon()).unwrap().reader().read_to_string(&mut text).unwrap();
    assert_eq!(text, (0..1000).map(|piece| format!("{piece:04}")).collect::<String>());
}

#[test]
fn a_body_that_breaks_off_is_worth_another_try() {
    let url = answering("HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello");
    let error = plain().get(&url, soon()).unwrap().bytes(100).unwrap_err();
    assert_eq!(error.kind(), FaultKind::Unavailable, "{error:?}");
}

#[test]
fn the_deadline_holds_before_the_answer_and_within_the_body() {
    for begun in ["", "HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello"] {
        let address = server(move |connection, _| {
            connection.write_all(begun.as_bytes()).unwrap();
            thread::sleep(Duration::from_hours(1));
        });
        let deadline = Instant::now() + Duration::from_millis(200);
        let answer =
            plain().get(&format!("http://{address}/"), deadline).and_then(|answer| answer.bytes(100));
        let error = answer.unwrap_err();
        assert_eq!((error.word(), error.kind()), ("timeout", FaultKind::Unavailable));
    }
}

#[test]
fn a_call_ends_when_the_end_is_asked_for() {
    let address = server(|_, _| thread::sleep(Duration::from_hours(1)));
    let start = Instant::now();
    let stop =
        StopSignal::on_signals().unwrap().with_deadline(Some(start + Duration::from_millis(200))).unwrap();
    let client = plain().stopped_by(&Arc::new(stop));
    let error = client.get(&format!("http://{address}/"), start + Duration::from_hours(1)).unwrap_err();
    assert_eq!((error.word(), error.kind()), ("interrupted", FaultKind::Unavailable), "{error:?}");
}

#[test]
fn a_refusal_is_quoted_and_says_how_long_to_wait() {
    let url = answering(
        "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 7\r\nContent-Length: 12\r\n\r\nslow\n\ndown\u{1b}\n",
    );
    let error = plain().get(&url, soon()).unwrap().success().unwrap_err();
    assert_eq!(error.retry_after(), Some(Duration::from_secs(7)));
    assert_eq!(
        (error.to_string().as_str(), error.kind()),
        ("answered 429: slow down", FaultKind::Unavailable)
    );
}

#[test]
fn a_redirect_is_an_answer() {
    let url = answering("HTTP/1.1 302 Found\r\nLocation: /new\r\nContent-Length: 0\r\n\r\n");
    assert_eq!(plain().get(&url, soon()).unwrap().status(), 302);
}

#[test]
fn headers_body_and_token_arrive() {
    let address = server(|connection, asked| {
        let asked = asked.to_lowercase();
        let right = asked.starts_with("post /x")
            && asked.contains("authorization: bearer t0")
            && asked.contains("x-a: b");
        let mut body = [0; 2];
        connection.read_exact(&mut body).unwrap();
        let status = if right && &body == b"{}" { 200 } else { 400 };
        write!(connection, "HTTP/1.1 {status} .\r\nContent-Length: 0\r\n\r\n").unwrap();
    });
    let options = Options { token: Some(Token::Text("t0\n".into())), ..Options::default() };
    let request = Request::post_json(&format!("http://{address}/x"), "{}").header("x-a", "b");
    assert_eq!(Client::new(&options).unwrap().send(&request, soon()).unwrap().status(), 200);
}

/// Reads as many bytes as the head says, and says how many came and what they add up to.
fn swallow(connection: &mut TcpStream, asked: &str) -> (u64, u64) {
    let asked = asked.to_lowercase();
    let length = asked.split("content-length: ").nth(1).unwrap().lines().next().unwrap().parse().unwrap();
    let mut body = connection.take(length);
    let (mut count, mut sum, mut room) = (0, 0, [0; 4096]);
    while let Ok(read @ 1..) = body.read(&mut room) {
        count += read as u64;
        sum += room[..read].iter().map(|byte| u64::from(*byte)).sum::<u64>();
    }
    (count, sum)
}

#[test]
fn a_body_is_sent_while_it_is_read() {
    let address = server(|connection, asked| {
        let (count, sum) = swallow(connection, &asked);
        let text = format!("{count} {sum}");
        write!(connection, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{text}", text.len()).unwrap();
    });
    let request = Request::new("PATCH", &format!("http://{address}/"));
    // An odd length, above all that may wait; and none at all.
    for length in [3_000_001, 1, 0] {
        let mut body = std::io::repeat(3);
        let answer = plain().send_from(&request, &mut body, length, soon()).unwrap();
        assert_eq!(answer.text(100).unwrap(), format!("{length} {}", length * 3));
    }
    let error = plain().send_from(&request, &mut &b"short"[..], 6, soon()).unwrap_err();
    assert!(matches!(error, Error::Body(_)), "{error:?}");
}

#[test]
fn a_refusal_ends_the_sending() {
    let address = server(|connection, _| {
        connection.write_all(b"HTTP/1.1 413 .\r\nContent-Length: 0\r\n\r\n").unwrap();
        let _ = swallow(connection, "content-length: 1000000000000\n");
    });
    let request = Request::new("PUT", &format!("http://{address}/"));
    let answer = plain().send_from(&request, &mut std::io::repeat(0), 1 << 40, soon()).unwrap();
    assert_eq!(answer.status(), 413);
}

#[test]
fn a_body_that_stalls_is_given_up_before_the_deadline() {
    let address = server(|connection, asked| {
        if asked.starts_with("GET") {
            connection.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 50\r\n\r\nhello").unwrap();
        }
        thread::sleep(Duration::from_secs(20));
    });
    let url = format!("http://{address}/");
    let stall = Duration::from_millis(200);
    let late = Instant::now() + Duration::from_mins(5);
    let error = plain().send(&Request::get(&url).stall(stall), late).unwrap().bytes(100).unwrap_err();
    assert_eq!(error.word(), "timeout");
    // The server still sleeps over the first call: this one is never accepted.
    let request = Request::new("PUT", &url).stall(stall);
    let error = plain().send_from(&request, &mut std::io::repeat(0), 1 << 40, late).unwrap_err();
    assert_eq!(error.word(), "timeout");
}

#[test]
fn nonsense_is_refused_before_anybody_is_asked() {
    for request in [
        Request::get("nonsense"),
        Request::get("http://"),
        Request::new("G ET", "http://127.0.0.1:1/"),
        Request::get("http://127.0.0.1:1/").header("a b", "c"),
        Request::get("http://127.0.0.1:1/").header("a", "b\nc"),
    ] {
        let error = plain().send(&request, soon()).unwrap_err();
        assert_eq!((error.word(), error.kind()), ("invalid", FaultKind::Invalid), "{request:?}: {error:?}");
    }
}

#[test]
fn a_name_without_an_address_is_worth_another_try() {
    let error = plain().get("http://nobody.invalid/", soon()).unwrap_err();
    assert_eq!((error.word(), error.kind()), ("resolve", FaultKind::Unavailable), "{error:?}");
}

/// A certificate authority, a server that wants certificates of it, a client's certificate.
struct Tls {
    ca: String,
    own: String,
    address: SocketAddr,
    client: Identity,
}

fn tls() -> Tls {
    let mut params = CertificateParams::new(Vec::<String>::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let issue = |name: &str| {
        let key = KeyPair::generate().unwrap();
        let leaf = CertificateParams::new(vec![name.to_owned()]).unwrap().signed_by(&key, &ca).unwrap();
        (leaf.pem(), key.serialize_pem())
    };
    let (certificate, key) = issue("etcd.lan");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ca.der().clone()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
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
            let mut asked = [0; 4096];
            if stream.read(&mut asked).is_ok() {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
                let _ = stream.flush();
            }
        }
    });
    let own = certificate;
    let (certificate, key) = issue("client");
    Tls { ca: ca.pem(), own, address, client: Identity::pem(certificate.as_bytes(), key.as_bytes()) }
}

#[test]
fn both_sides_show_their_certificates() {
    let tls = tls();
    let url = format!("https://etcd.lan:{}/", tls.address.port());
    let right = Options {
        trust: Trust::Ca(tls.ca.clone().into_bytes()),
        identity: Some(tls.client.clone()),
        resolve: vec![("etcd.lan".into(), tls.address)],
        ..Options::default()
    };
    let ask = |options: &Options, url: &str| {
        Client::new(options).unwrap().get(url, soon()).and_then(|answer| answer.text(10))
    };
    assert_eq!(ask(&right, &url).unwrap(), "ok");
    // Another authority, another name, no certificate of our own.
    let stranger = Options { trust: Trust::System, ..right.clone() };
    let error = ask(&stranger, &url).unwrap_err();
    assert_eq!((error.word(), error.kind()), ("certificate", FaultKind::Invalid), "{error:?}");
    let error = ask(&right, &format!("https://{}/", tls.address)).unwrap_err();
    assert_eq!((error.word(), error.kind()), ("certificate", FaultKind::Invalid), "{error:?}");
    // Who named exactly this one means it, whatever name it is for.
    let named = Options { trust: Trust::Ca(tls.own.into_bytes()), ..right.clone() };
    assert_eq!(ask(&named, &format!("https://{}/", tls.address)).unwrap(), "ok");
    let nobody = Options { identity: None, ..right.clone() };
    let error = ask(&nobody, &url).unwrap_err();
    assert_eq!((error.word(), error.kind()), ("tls", FaultKind::Invalid), "{error:?}");
    assert_eq!(ask(&Options { trust: Trust::Anybody, ..right }, &url).unwrap(), "ok");
}

/// A server that answers whoever greets it with these bytes.
fn answers(bytes: Vec<u8>) -> String {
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
fn who_speaks_an_old_tls_or_none_is_named_with_a_way_out() {
    // Fatal alerts: 70 is protocol_version, 40 handshake_failure. Then a greeting of TLS 1.0 with AES-128-CBC.
    let alert = |number| vec![21, 3, 1, 0, 2, 2, number];
    let old = [&[22, 3, 1, 0, 42, 2, 0, 0, 38, 3, 1][..], &[7; 32], &[0, 0, 47, 0]].concat();
    for (bytes, why) in [
        (alert(70), "older than 1.2"),
        (alert(40), "no common TLS cipher"),
        (old, "older than 1.2"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), "no TLS on this port"),
    ] {
        let error = plain().get(&answers(bytes), soon()).unwrap_err();
        assert_eq!((error.word(), error.kind()), ("tls", FaultKind::Invalid), "{error:?}");
        assert!(error.to_string().contains(why) && error.hint().unwrap().contains("http://"), "{error:?}");
    }
}
