//! Splits a file, as people save it, into its encoded objects.
//!
//! Besides PEM (RFC 7468) these are DER, UTF-16 from PowerShell, PEM that is indented or joined into one line, and
//! base64 of any of these as Kubernetes stores it.

use data_encoding::{BASE64, BASE64_NOPAD};
use x509_parser::asn1_rs::{Any, FromBer, Tag};

use crate::x509::Error;

/// One encoded object: a PEM block, or a DER element with an empty label.
pub struct Block {
    /// The text after `BEGIN`, such as `CERTIFICATE`.
    pub label: String,
    /// The content; empty if the block is truncated or is not base64.
    pub der: Vec<u8>,
}

/// Returns the objects in a file's content, and ignores the text around them.
pub fn blocks(content: &[u8]) -> Vec<Block> {
    let mut found = Vec::new();
    let mut rest = content;

    // The tag of a sequence is also the digit 0, but text has neither the tag of an integer nor that of an identifier.
    for (element, encoded) in elements(content) {
        if element.tag() != Tag::Sequence || !encoded.iter().any(|byte| matches!(byte, 2 | 6)) {
            break;
        }
        found.push(Block { label: String::new(), der: encoded.to_vec() });
        rest = &rest[encoded.len()..];
    }

    let text = files::text::decode_text_lossy(rest);
    if has_blocks_in_another_encoding(rest, &text) {
        found.push(Block { label: "CERTIFICATE".to_owned(), der: Vec::new() });
    } else if text.contains("-----BEGIN ") {
        found.extend(text.split("-----BEGIN ").skip(1).filter_map(parse_pem_block));
    } else if let Some(decoded) = decode_base64(&text).filter(|decoded| !decoded.is_empty()) {
        found.extend(blocks(&decoded));
    }
    found
}

/// Whether files in UTF-8 and UTF-16 were joined, so that `text` lacks the blocks of one.
fn has_blocks_in_another_encoding(content: &[u8], text: &str) -> bool {
    let without_zeros = String::from_utf8_lossy(content).replace('\0', "");
    without_zeros.matches("-----BEGIN ").count() > text.matches("-----BEGIN ").count()
}

/// Encodes one object as PEM that every parser reads.
pub(crate) fn pem_block(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|chunk| BASE64.encode(chunk) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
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
    text.retain(|c| !c.is_whitespace());
    BASE64_NOPAD.decode(text.trim_end_matches('=').as_bytes()).ok()
}

/// Iterates over consecutive ASN.1 elements, each with its encoding. It ends at the first malformed one.
pub(crate) fn elements(mut bytes: &[u8]) -> impl Iterator<Item = (Any<'_>, &[u8])> {
    std::iter::from_fn(move || {
        let (rest, element) = Any::from_ber(bytes).ok()?;
        let encoded = &bytes[..bytes.len() - rest.len()];
        bytes = rest;
        Some((element, encoded))
    })
}

/// Iterates over the fields of the sequence that `der` starts with.
pub(crate) fn fields(der: &[u8]) -> impl Iterator<Item = (Any<'_>, &[u8])> {
    let sequence = elements(der).next().filter(|(element, _)| element.tag() == Tag::Sequence);
    elements(sequence.map_or(&[], |(sequence, _)| sequence.data))
}

/// Whether an element has the constructed, context-specific tag `[0]`.
pub(crate) fn is_context_0(encoded: &[u8]) -> bool {
    encoded.first() == Some(&0xa0)
}

/// Recognizes PKCS #12 (RFC 7292 §4) and Java key stores, which need a password.
pub(crate) fn keystore_error(content: &[u8], blocks: &[Block]) -> Option<Error> {
    if content.starts_with(&[0xfe, 0xed, 0xfe, 0xed]) {
        return Some(Error::JavaKeyStore);
    }
    let is_version_3 = |(version, _): (Any, _)| version.tag() == Tag::Integer && version.data == [3];
    if !blocks.iter().any(|block| fields(&block.der).next().is_some_and(is_version_3)) {
        return None;
    }
    Some(Error::Pkcs12)
}
