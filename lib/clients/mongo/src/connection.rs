//! A connection to one host: TLS, authentication and `OP_MSG` framing.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;

use data_encoding::BASE64;
use process::{InterruptibleSocket, StopSignal};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::Value;

use crate::scram::Scram;
use crate::{ConnectionString, Document, Error, Result, decode};

/// The size limit for a message in either direction.
const MAX_MESSAGE_BYTES: usize = 48_000_000;

const MAX_CA_FILE_BYTES: u64 = 4 << 20;

/// The opcode of the only message type that is used.
const OP_MSG: i32 = 2013;

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

/// An open connection to one MongoDB host.
pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    request_id: i32,
    write_buffer: Vec<u8>,
}

impl Connection {
    /// Connects to a host, with a TLS handshake if the connection string requires TLS.
    pub(crate) fn open(
        target: &ConnectionString,
        (host, port): &(String, u16),
        stop: &Arc<StopSignal>,
    ) -> Result<Self> {
        let mut stream = InterruptibleSocket::connect_tcp(host, *port, stop)?;
        let stream: Box<dyn Stream> = if target.tls {
            let server_name =
                ServerName::try_from(host.clone()).map_err(|error| Error::Tls(error.to_string()))?;
            let mut session = ClientConnection::new(Arc::new(tls_config(target)?), server_name)
                .map_err(|error| Error::Tls(error.to_string()))?;
            while session.is_handshaking() {
                session.complete_io(&mut stream).map_err(handshake_error)?;
            }
            Box::new(StreamOwned::new(session, stream))
        } else {
            Box::new(stream)
        };
        Ok(Self { stream, request_id: 0, write_buffer: Vec::new() })
    }

    /// Authenticates with SCRAM-SHA-256, and verifies the server's signature.
    pub(crate) fn authenticate(&mut self, auth_source: &str, user: &str, password: &str) -> Result<()> {
        let unverified_server =
            || Error::Auth("the server does not prove that it knows the password".to_owned());
        let scram = Scram::new(user).ok_or(Error::MalformedResponse)?;
        let decode_payload = |response: &Value| {
            let bytes = BASE64.decode(response["payload"].as_str()?.as_bytes()).ok()?;
            String::from_utf8(bytes).ok()
        };
        let sasl_start = Document::new()
            .int64("saslStart", 1)
            .string("mechanism", "SCRAM-SHA-256")
            .binary("payload", scram.client_first().as_bytes())
            .document("options", &Document::new().bool("skipEmptyExchange", true));
        let response = self.run(auth_source, &sasl_start, None)?;
        let conversation_id = response["conversationId"]
            .as_i64()
            .and_then(|conversation_id| i32::try_from(conversation_id).ok())
            .unwrap_or(1);
        let proof = decode_payload(&response)
            .and_then(|server_first| scram.prove(password, &server_first))
            .ok_or_else(unverified_server)?;
        let sasl_continue = |decode_payload: &str| {
            Document::new()
                .int64("saslContinue", 1)
                .int32("conversationId", conversation_id)
                .binary("payload", decode_payload.as_bytes())
        };
        let mut response = self.run(auth_source, &sasl_continue(&proof.client_final), None)?;
        if decode_payload(&response).as_deref() != Some(&*proof.expected_server_final) {
            return Err(unverified_server());
        }
        if response["done"] != true {
            response = self.run(auth_source, &sasl_continue(""), None)?;
        }
        if response["done"] == true { Ok(()) } else { Err(unverified_server()) }
    }

    /// Runs a command in a database, with an optional document sequence, and waits for the response.
    pub(crate) fn run(
        &mut self,
        database: &str,
        command: &Document,
        sequence: Option<(&str, &[Document])>,
    ) -> Result<Value> {
        self.send(database, command, sequence)?;
        self.read_response()
    }

    fn send(
        &mut self,
        database: &str,
        command: &Document,
        sequence: Option<(&str, &[Document])>,
    ) -> Result<()> {
        self.request_id = self.request_id.wrapping_add(1);
        let Self { write_buffer, request_id, .. } = self;
        write_buffer.clear();
        for field in [0, *request_id, 0, OP_MSG, 0] {
            write_buffer.extend_from_slice(&field.to_le_bytes());
        }
        write_buffer.push(0);
        command.clone().string("$db", database).write(write_buffer);
        if let Some((name, documents)) = sequence {
            write_buffer.push(1);
            let section_start = write_buffer.len();
            write_buffer.extend_from_slice(&[0; 4]);
            write_buffer.extend_from_slice(name.as_bytes());
            write_buffer.push(0);
            documents.iter().for_each(|document| document.write(write_buffer));
            let length = encode_length(write_buffer.len() - section_start)?;
            write_buffer[section_start..section_start + 4].copy_from_slice(&length);
        }
        let length = encode_length(write_buffer.len())?;
        write_buffer[..4].copy_from_slice(&length);
        self.stream.write_all(write_buffer)?;
        Ok(self.stream.flush()?)
    }

    fn read_response(&mut self) -> Result<Value> {
        // The header (length, request ID, response-to, opcode), the flags, and the kind of the only section.
        let mut header = [0; 21];
        self.stream.read_exact(&mut header)?;
        let int32_at = |offset: usize| {
            i32::from_le_bytes([header[offset], header[offset + 1], header[offset + 2], header[offset + 3]])
        };
        let length = usize::try_from(int32_at(0)).ok().and_then(|length| length.checked_sub(header.len()));
        let length = length.filter(|length| *length <= MAX_MESSAGE_BYTES).ok_or(Error::MalformedResponse)?;
        if int32_at(12) != OP_MSG || header[20] != 0 {
            return Err(Error::MalformedResponse);
        }
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        // Flag bit 0 means that a checksum follows the body.
        let end = if int32_at(16) & 1 == 1 { length.saturating_sub(4) } else { length };
        let response = decode(&body[..end]).ok_or(Error::MalformedResponse)?;
        if response["ok"].as_f64() == Some(1.0) { Ok(response) } else { Err(Error::from_response(&response)) }
    }
}

fn encode_length(bytes: usize) -> Result<[u8; 4]> {
    let length = i32::try_from(bytes).ok().filter(|_| bytes <= MAX_MESSAGE_BYTES);
    let length = length.ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, "longer than 48 MB"))?;
    Ok(length.to_le_bytes())
}

/// Separates TLS failures, such as an untrusted certificate, from retryable network errors.
fn handshake_error(error: io::Error) -> Error {
    let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    match tls_error.map(ToString::to_string) {
        Some(message) => Error::Tls(message),
        None => Error::Network(error),
    }
}

fn tls_config(target: &ConnectionString) -> Result<ClientConfig> {
    let tls_error = |message: String| Error::Tls(message);
    let mut roots = RootCertStore::empty();
    if let Some(path) = &target.ca_file {
        let file_error = |message: String| tls_error(format!("{}: {message}", path.display()));
        let pem = files::read(path, MAX_CA_FILE_BYTES).map_err(|error| tls_error(error.to_string()))?;
        for certificate in CertificateDer::pem_slice_iter(&pem) {
            let certificate = certificate.map_err(|error| file_error(error.to_string()))?;
            roots.add(certificate).map_err(|error| file_error(error.to_string()))?;
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    if roots.is_empty() {
        return Err(tls_error(
            "no CA certificate to verify the server: give one with ?tlsCAFile=PATH".to_owned(),
        ));
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| tls_error(error.to_string()))?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}
