//! The signature format of cosign 3: a Sigstore bundle
//! ([sigstore_bundle.proto](https://github.com/sigstore/protobuf-specs/blob/main/protos/sigstore_bundle.proto))
//! with an in-toto statement about the image in an envelope
//! ([DSSE](https://github.com/secure-systems-lab/dsse/blob/master/protocol.md)).

use data_encoding::BASE64;
use oci::Digest;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::key::{KeyError, PrivateKey, PublicKey};

/// Media type of a bundle, and artifact type of the manifest that attaches it to the image.
pub(crate) const BUNDLE_MEDIA_TYPE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
pub(crate) const BUNDLE_MEDIA_TYPE_PREFIX: &str = "application/vnd.dev.sigstore.bundle";
/// Predicate type of an image signature. Other predicate types attest provenance or contents.
pub(crate) const SIGN_PREDICATE_TYPE: &str = "https://sigstore.dev/cosign/sign/v1";
const STATEMENT_MEDIA_TYPE: &str = "application/vnd.in-toto+json";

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

/// Signs an image digest and returns the serialized bundle.
pub(crate) fn sign(key: &PrivateKey, image: &Digest) -> Result<Vec<u8>, KeyError> {
    let statement = json!({
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"digest": {image.algorithm().name(): image.hex()}}],
        "predicateType": SIGN_PREDICATE_TYPE,
        "predicate": {},
    });
    let statement = statement.to_string().into_bytes();
    let signature = key.sign(&pre_auth_encoding(STATEMENT_MEDIA_TYPE, &statement))?;
    let envelope = Envelope {
        payload: BASE64.encode(&statement),
        payload_type: STATEMENT_MEDIA_TYPE.to_owned(),
        signatures: vec![Signature { sig: BASE64.encode(&signature) }],
    };

    let bundle = json!({
        "mediaType": BUNDLE_MEDIA_TYPE,
        "verificationMaterial": {"publicKey": {"hint": key.public().hint()}},
        "dsseEnvelope": envelope,
    });
    Ok(bundle.to_string().into_bytes())
}

/// Returns whether the bundle holds a valid signature of `image` by `key`.
pub(crate) fn verifies(bundle: &[u8], key: &PublicKey, image: &Digest) -> bool {
    let Ok(Bundle { dsse_envelope: envelope }) = serde_json::from_slice(bundle) else { return false };
    let Ok(payload) = BASE64.decode(envelope.payload.as_bytes()) else { return false };
    let message = pre_auth_encoding(&envelope.payload_type, &payload);
    let is_signed_by_key = |signature: &Signature| {
        BASE64.decode(signature.sig.as_bytes()).is_ok_and(|signature| key.verifies(&message, &signature))
    };
    let is_about_image = |statement: Statement| {
        let matches_digest = |subject: &Subject| {
            subject.digest.get(image.algorithm().name()).is_some_and(|hex| hex == image.hex())
        };
        statement.predicate_type == SIGN_PREDICATE_TYPE && statement.subject.iter().any(matches_digest)
    };
    envelope.payload_type == STATEMENT_MEDIA_TYPE
        && envelope.signatures.iter().any(is_signed_by_key)
        && serde_json::from_slice(&payload).is_ok_and(is_about_image)
}

/// Returns the bytes that DSSE signs: the payload type and the payload, each after its length.
fn pre_auth_encoding(payload_type: &str, payload: &[u8]) -> Vec<u8> {
    [format!("DSSEv1 {} {payload_type} {} ", payload_type.len(), payload.len()).as_bytes(), payload].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIVATE_KEY: &[u8] = include_bytes!("../tests/keys/openssl.key");
    const OTHER_PUBLIC_KEY: &[u8] = include_bytes!("../tests/keys/cosign.pub");

    #[test]
    fn bundle_verifies_only_for_its_image_and_key() {
        let key = PrivateKey::parse(PRIVATE_KEY, "").unwrap();
        let image = Digest::sha256(b"a");
        let other_image = Digest::sha256(b"b");
        let bundle = sign(&key, &image).unwrap();
        assert!(verifies(&bundle, &key.public(), &image));
        assert!(!verifies(&bundle, &key.public(), &other_image));

        let other_keys = crate::TrustedKeys::parse(OTHER_PUBLIC_KEY).unwrap();
        let other_key = other_keys.for_repository("r.lan/a").remove(0).unwrap();
        assert!(!verifies(&bundle, &other_key, &image));

        // An attestation by the same key is not a signature of the image.
        let statement = json!({"subject": [{"digest": {"sha256": image.hex()}}], "predicateType": "https://slsa.dev/provenance/v1"});
        let statement = statement.to_string().into_bytes();
        let signature =
            BASE64.encode(&key.sign(&pre_auth_encoding(STATEMENT_MEDIA_TYPE, &statement)).unwrap());
        let envelope = json!({"payload": BASE64.encode(&statement), "payloadType": STATEMENT_MEDIA_TYPE, "signatures": [{"sig": signature}]});
        let bundle = json!({"dsseEnvelope": envelope}).to_string();
        assert!(!verifies(bundle.as_bytes(), &key.public(), &image));
        assert!(!verifies(b"{}", &key.public(), &image));
    }
}
