//! A conversation with one host.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

use data_encoding::BASE64;
use process::{InterruptibleSocket, StopSignal};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::Value;

use crate::scram::Scram;
use crate::{Document, Error, Place, Result, read};

/// No message is longer.
const MESSAGE_BYTES: usize = 48_000_000;

const CA_BYTES: u64 = 4 << 20;

/// `OP_MSG`.
const MESSAGE: i32 = 2013;

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

/// A conversation.
pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    number: i32,
    out: Vec<u8>,
}

impl Connection {
    /// Shakes hands with a host.
    pub(crate) fn open(place: &Place, (host, port): &(String, u16), stop: &Arc<StopSignal>) -> Result<Self> {
        let mut stream = InterruptibleSocket::connect_tcp(host, *port, stop)?;
        let stream: Box<dyn Stream> = if place.tls {
            let name = ServerName::try_from(host.clone()).map_err(|error| Error::Tls(error.to_string()))?;
            let mut session = ClientConnection::new(Arc::new(config(place)?), name)
                .map_err(|error| Error::Tls(error.to_string()))?;
            while session.is_handshaking() {
                session.complete_io(&mut stream).map_err(of_tls)?;
            }
            Box::new(StreamOwned::new(session, stream))
        } else {
            Box::new(stream)
        };
        Ok(Self { stream, number: 0, out: Vec::new() })
    }

    /// Proves who we are.
    pub(crate) fn authenticate(&mut self, source: &str, user: &str, password: &str) -> Result<()> {
        let wrong = || Error::Auth("the server does not prove that it knows the password".to_owned());
        let scram = Scram::new(user).ok_or(Error::Garbled)?;
        let payload = |answer: &Value| {
            let bytes = BASE64.decode(answer["payload"].as_str()?.as_bytes()).ok()?;
            String::from_utf8(bytes).ok()
        };
        let start = Document::new()
            .int("saslStart", 1)
            .text("mechanism", "SCRAM-SHA-256")
            .binary("payload", scram.message().as_bytes())
            .document("options", &Document::new().bool("skipEmptyExchange", true));
        let answer = self.run(source, &start, None)?;
        let id = answer["conversationId"].as_i64().and_then(|id| i32::try_from(id).ok()).unwrap_or(1);
        let proof = payload(&answer).and_then(|said| scram.prove(password, &said)).ok_or_else(wrong)?;
        let go_on = |payload: &str| {
            Document::new()
                .int("saslContinue", 1)
                .short("conversationId", id)
                .binary("payload", payload.as_bytes())
        };
        let mut answer = self.run(source, &go_on(&proof.message), None)?;
        if payload(&answer).as_deref() != Some(&*proof.signature) {
            return Err(wrong());
        }
        if answer["done"] != true {
            answer = self.run(source, &go_on(""), None)?;
        }
        if answer["done"] == true { Ok(()) } else { Err(wrong()) }
    }

    /// Runs a command in a database, with a list beside it, and waits for its answer.
    pub(crate) fn run(
        &mut self,
        database: &str,
        command: &Document,
        list: Option<(&str, &[Document])>,
    ) -> Result<Value> {
        self.send(database, command, list)?;
        self.answer()
    }

    fn send(&mut self, database: &str, command: &Document, list: Option<(&str, &[Document])>) -> Result<()> {
        self.number = self.number.wrapping_add(1);
        let Self { out, number, .. } = self;
        out.clear();
        for field in [0, *number, 0, MESSAGE, 0] {
            out.extend_from_slice(&field.to_le_bytes());
        }
        out.push(0);
        command.clone().text("$db", database).write(out);
        if let Some((name, documents)) = list {
            out.push(1);
            let start = out.len();
            out.extend_from_slice(&[0; 4]);
            out.extend_from_slice(name.as_bytes());
            out.push(0);
            documents.iter().for_each(|document| document.write(out));
            let length = length(out.len() - start)?;
            out[start..start + 4].copy_from_slice(&length);
        }
        let length = length(out.len())?;
        out[..4].copy_from_slice(&length);
        self.stream.write_all(out)?;
        Ok(self.stream.flush()?)
    }

    fn answer(&mut self) -> Result<Value> {
        // Length, number, what it answers, kind, flags; then the one section of an answer.
        let mut head = [0; 21];
        self.stream.read_exact(&mut head)?;
        let field = |at: usize| i32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let length = usize::try_from(field(0)).ok().and_then(|length| length.checked_sub(head.len()));
        let length = length.filter(|length| *length <= MESSAGE_BYTES).ok_or(Error::Garbled)?;
        if field(12) != MESSAGE || head[20] != 0 {
            return Err(Error::Garbled);
        }
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        // A checksum may follow: the flag says so.
        let end = if field(16) & 1 == 1 { length.saturating_sub(4) } else { length };
        let answer = read(&body[..end]).ok_or(Error::Garbled)?;
        if answer["ok"].as_f64() == Some(1.0) { Ok(answer) } else { Err(Error::of(&answer)) }
    }
}

fn length(bytes: usize) -> Result<[u8; 4]> {
    let whole = i32::try_from(bytes).ok().filter(|_| bytes <= MESSAGE_BYTES);
    let whole = whole.ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, "longer than 48 MB"))?;
    Ok(whole.to_le_bytes())
}

/// A certificate that is not believed is not better next time.
fn of_tls(error: io::Error) -> Error {
    let rustls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match rustls.map(ToString::to_string) {
        Some(why) => Error::Tls(why),
        None => Error::Network(error),
    }
}

fn config(place: &Place) -> Result<ClientConfig> {
    let wrong = |why: String| Error::Tls(why);
    let mut roots = RootCertStore::empty();
    if let Some(path) = &place.ca_file {
        let of_file = |why: String| wrong(format!("{}: {why}", path.display()));
        let pem = files::read(path, CA_BYTES).map_err(|error| wrong(error.to_string()))?;
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate = certificate.map_err(|error| of_file(error.to_string()))?;
            roots.add(certificate).map_err(|error| of_file(error.to_string()))?;
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    if roots.is_empty() {
        return Err(wrong(
            "no CA certificate to verify the server: give one with ?tlsCAFile=PATH".to_owned(),
        ));
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| wrong(error.to_string()))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}
