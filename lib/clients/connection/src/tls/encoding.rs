//! Finds certificates and keys in files as people save them.
//!
//! Besides PEM these are DER, PKCS #7 bundles, OpenSSL's trusted certificates, UTF-16 from PowerShell, PEM that
//! is indented or joined into one line, and base64 of any of these as Kubernetes stores it.

use std::path::Path;

use data_encoding::{BASE64, BASE64_NOPAD};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::certificate::Certificate;
use super::der::{self, CONTEXT_0, Elements, INTEGER, OBJECT_IDENTIFIER, SEQUENCE};
use crate::{Error, Result};

/// The size limit of a file, far above any real bundle.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// One encoded object: a PEM block, or a whole file with an empty label.
struct Block {
    label: String,
    /// Empty if the block is truncated or is not base64.
    der: Vec<u8>,
}

/// Reads a file and parses it. Errors name the file.
pub(super) fn read_file<T>(path: &Path, parse: fn(&[u8]) -> Result<T>) -> Result<T> {
    parse(&files::read(path, MAX_FILE_BYTES)?).map_err(|error| error.in_file(path))
}

/// Returns the certificates in a file's content, at least one. Other and damaged blocks are skipped.
pub(super) fn certificates(content: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    let blocks = blocks(content);
    let certificates: Vec<_> = blocks.iter().flat_map(|block| certificates_in(&block.der)).collect();
    if !certificates.is_empty() {
        return Ok(certificates);
    }
    let has_label = |part: &str| blocks.iter().any(|block| block.label.contains(part));
    Err(if has_label("REQUEST") {
        Error::with_hint(
            "no certificate, only a signing request",
            "give the certificate that the CA issued for it",
        )
    } else if has_label("CERTIFICATE") {
        Error::with_hint(
            "the certificate is truncated or damaged",
            "copy it again, with its BEGIN and END lines",
        )
    } else if has_label("KEY") {
        Error::with_hint("no certificate, only a key", "give the file that has BEGIN CERTIFICATE")
    } else {
        keystore_error(content)
            .unwrap_or_else(|| Error::invalid("no certificate in PEM, DER or PKCS #7 format"))
    })
}

pub(super) fn private_key(content: &[u8]) -> Result<PrivateKeyDer<'static>> {
    let blocks = blocks(content);
    let is_key = |block: &&Block| block.label.is_empty() || block.label.ends_with("PRIVATE KEY");
    let parse = |block: &Block| PrivateKeyDer::try_from(block.der.clone()).ok();
    if let Some(error) = keystore_error(content) {
        return Err(error);
    }
    blocks.iter().filter(is_key).find_map(parse).ok_or_else(|| {
        if text(content).contains("ENCRYPTED") {
            Error::with_hint("the key has a passphrase", "remove it: openssl pkey -in FILE -out key.pem")
        } else {
            Error::with_hint(
                "no private key in PEM or DER format",
                "give the file that has BEGIN PRIVATE KEY",
            )
        }
    })
}

pub(super) fn certificates_to_pem(certificates: &[CertificateDer]) -> Vec<u8> {
    certificates.iter().flat_map(|der| pem_block("CERTIFICATE", der)).collect()
}

pub(super) fn key_to_pem(key: &PrivateKeyDer) -> Vec<u8> {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    pem_block(label, key.secret_der())
}

fn pem_block(label: &str, der: &[u8]) -> Vec<u8> {
    let lines: String = der.chunks(48).map(|chunk| BASE64.encode(chunk) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n").into_bytes()
}

fn blocks(content: &[u8]) -> Vec<Block> {
    let text = text(content);
    if text.contains("-----BEGIN ") {
        return text.split("-----BEGIN ").skip(1).filter_map(parse_pem_block).collect();
    }
    match decode_base64(&text) {
        Some(decoded) if !decoded.is_empty() => blocks(&decoded),
        _ => vec![Block { label: String::new(), der: content.to_vec() }],
    }
}

/// Keeps the ASCII characters, which drops a byte order mark, no-break spaces and the zeros of UTF-16.
fn text(content: &[u8]) -> String {
    content.iter().filter(|byte| matches!(byte, 1..=0x7f)).map(|&byte| char::from(byte)).collect()
}

/// Parses the text that follows `-----BEGIN `.
fn parse_pem_block(text: &str) -> Option<Block> {
    let (label, rest) = text.split_once("-----")?;
    let der = rest.split_once("-----END").and_then(|(body, _)| decode_base64(body));
    Some(Block { label: label.to_owned(), der: der.unwrap_or_default() })
}

/// Decodes base64 with white space, or with line ends escaped as in a JSON string.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let mut text = text.replace("\\n", "").replace("\\r", "");
    text.retain(|c| !c.is_ascii_whitespace());
    BASE64_NOPAD.decode(text.trim_end_matches('=').as_bytes()).ok()
}

/// Goes by content, not by label: Microsoft's CA labels a PKCS #7 bundle `CERTIFICATE`.
fn certificates_in(der: &[u8]) -> Vec<CertificateDer<'static>> {
    let elements = Elements(pkcs7_certificates(der).unwrap_or(der));
    let certificates = elements.filter_map(|element| Certificate::parse(element.encoded));
    certificates.filter(|_| !is_distrusted(der)).map(|certificate| certificate.der.to_vec().into()).collect()
}

/// Returns the `certificates` field of a `SignedData` (RFC 2315 §9.1).
fn pkcs7_certificates(der: &[u8]) -> Option<&[u8]> {
    let mut content_info = der::sequence(der)?;
    content_info.next()?.with_tag(OBJECT_IDENTIFIER)?;
    let mut signed_data = der::sequence(content_info.next()?.content)?;
    signed_data.find(|field| field.tag == CONTEXT_0).map(|field| field.content)
}

/// Whether the trust settings after a `TRUSTED CERTIFICATE` reject it for servers, or for every purpose.
fn is_distrusted(der: &[u8]) -> bool {
    const PURPOSES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x55, 29, 37, 0]];
    let settings = Elements(der).nth(1).and_then(|settings| settings.with_tag(SEQUENCE));
    let rejected = settings.and_then(|settings| settings.children().find(|field| field.tag == CONTEXT_0));
    rejected.is_some_and(|list| list.children().any(|purpose| PURPOSES.contains(&purpose.content)))
}

/// Recognizes PKCS #12 (RFC 7292 §4) and Java key stores, which need a password.
fn keystore_error(content: &[u8]) -> Option<Error> {
    if content.starts_with(&[0xfe, 0xed, 0xfe, 0xed]) {
        return Some(Error::with_hint(
            "it is a Java key store",
            "export it: keytool -list -rfc -keystore FILE",
        ));
    }
    let version = der::sequence(content)?.next()?.with_tag(INTEGER)?;
    (version.content == [3]).then(|| {
        Error::with_hint("it is a PKCS #12 file", "convert it: openssl pkcs12 -in FILE -nodes -out all.pem")
    })
}
