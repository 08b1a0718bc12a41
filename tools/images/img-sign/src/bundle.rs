//! Signatures as cosign 3 keeps them: a bundle
//! ([sigstore_bundle.proto](https://github.com/sigstore/protobuf-specs/blob/main/protos/sigstore_bundle.proto))
//! with a statement about the image in an envelope
//! ([DSSE](https://github.com/secure-systems-lab/dsse/blob/master/protocol.md)).

use data_encoding::BASE64;
use oci::Digest;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::key::{Private, Public, Wrong};

/// The media type of a bundle, and of the manifest that refers to the image with it.
pub(crate) const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
/// What all versions of it begin with.
pub(crate) const ANY_BUNDLE: &str = "application/vnd.dev.sigstore.bundle";
/// What is said of an image that is signed. Others attest where it comes from, or what is in it.
pub(crate) const SIGNED: &str = "https://sigstore.dev/cosign/sign/v1";
const STATEMENT: &str = "application/vnd.in-toto+json";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    payload: String,
    payload_type: String,
    signatures: Vec<Signature>,
}

#[derive(Serialize, Deserialize)]
struct Signature {
    sig: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Bundle {
    dsse_envelope: Envelope,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Statement {
    predicate_type: String,
    subject: Vec<Subject>,
}

#[derive(Deserialize)]
struct Subject {
    digest: std::collections::BTreeMap<String, String>,
}

/// A bundle in which a key signs an image.
pub(crate) fn sign(key: &Private, image: &Digest) -> Result<Vec<u8>, Wrong> {
    let statement = json!({
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"digest": {image.algorithm().name(): image.hex()}}],
        "predicateType": SIGNED,
        "predicate": {},
    });
    let statement = statement.to_string().into_bytes();
    let signature = key.sign(&signed(STATEMENT, &statement))?;
    let envelope = Envelope {
        payload: BASE64.encode(&statement),
        payload_type: STATEMENT.to_owned(),
        signatures: vec![Signature { sig: BASE64.encode(&signature) }],
    };
    let bundle = json!({
        "mediaType": BUNDLE,
        "verificationMaterial": {"publicKey": {"hint": key.public().hint()}},
        "dsseEnvelope": envelope,
    });
    Ok(bundle.to_string().into_bytes())
}

/// Whether a key signs this image in a bundle.
pub(crate) fn verifies(bundle: &[u8], key: &Public, image: &Digest) -> bool {
    let Ok(Bundle { dsse_envelope: envelope }) = serde_json::from_slice(bundle) else { return false };
    let Ok(payload) = BASE64.decode(envelope.payload.as_bytes()) else { return false };
    let text = signed(&envelope.payload_type, &payload);
    let is_keys = |signature: &Signature| {
        BASE64.decode(signature.sig.as_bytes()).is_ok_and(|signature| key.verifies(&text, &signature))
    };
    let is_about = |statement: Statement| {
        let is_it = |subject: &Subject| {
            subject.digest.get(image.algorithm().name()).is_some_and(|hex| hex == image.hex())
        };
        statement.predicate_type == SIGNED && statement.subject.iter().any(is_it)
    };
    envelope.payload_type == STATEMENT
        && envelope.signatures.iter().any(is_keys)
        && serde_json::from_slice(&payload).is_ok_and(is_about)
}

/// What is signed of an envelope: its type and content, each with its length.
fn signed(kind: &str, content: &[u8]) -> Vec<u8> {
    [format!("DSSEv1 {} {kind} {} ", kind.len(), content.len()).as_bytes(), content].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = include_str!("../tests/keys/openssl.key");
    const OTHER: &str = include_str!("../tests/keys/cosign.pub");

    #[test]
    fn a_bundle_vouches_for_one_image_by_one_key() {
        let key = Private::parse(KEY, "").unwrap();
        let (image, other) = (Digest::sha256(b"a"), Digest::sha256(b"b"));
        let bundle = sign(&key, &image).unwrap();
        assert!(verifies(&bundle, &key.public(), &image));
        assert!(!verifies(&bundle, &key.public(), &other));
        assert!(!verifies(&bundle, &Public::parse(OTHER).unwrap(), &image));
        // What a key attests of an image is no signature of it.
        let statement = json!({"subject": [{"digest": {"sha256": image.hex()}}], "predicateType": "https://slsa.dev/provenance/v1"});
        let statement = statement.to_string().into_bytes();
        let signature = BASE64.encode(&key.sign(&signed(STATEMENT, &statement)).unwrap());
        let envelope = json!({"payload": BASE64.encode(&statement), "payloadType": STATEMENT, "signatures": [{"sig": signature}]});
        let bundle = json!({"dsseEnvelope": envelope}).to_string();
        assert!(!verifies(bundle.as_bytes(), &key.public(), &image));
        assert!(!verifies(b"{}", &key.public(), &image));
    }
}
