//! What is signed: simple signing's claim that an image has a digest
//! ([containers-signature(5)](https://github.com/containers/image/blob/main/docs/containers-signature.5.md#json-data-format)),
//! with the type cosign gives it
//! ([its specification](https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md#simple-signing)).

use oci::Digest;
use serde::{Deserialize, Serialize};

const TYPE: &str = "cosign container image signature";

#[derive(Serialize, Deserialize)]
struct Payload {
    critical: Critical,
    /// Whatever the signer adds.
    #[serde(default)]
    optional: Option<serde_json::Value>,
}

#[derive(Serialize, Deserialize)]
struct Critical {
    identity: Identity,
    image: Image,
    r#type: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Identity {
    /// For people: images are copied, and stay what they are.
    docker_reference: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Image {
    docker_manifest_digest: String,
}

/// The claim that a repository has an image of this digest.
pub(crate) fn claim(repository: &str, digest: &Digest) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Payload {
        critical: Critical {
            identity: Identity { docker_reference: repository.to_owned() },
            image: Image { docker_manifest_digest: digest.to_string() },
            r#type: TYPE.to_owned(),
        },
        optional: None,
    })
}

/// Whether what was signed is about this image: a signature of another one may lie at its place.
pub(crate) fn is_about(payload: &[u8], digest: &Digest) -> bool {
    serde_json::from_slice::<Payload>(payload).is_ok_and(|Payload { critical, .. }| {
        critical.r#type == TYPE && critical.image.docker_manifest_digest == digest.as_str()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_is_written_as_cosign_writes_it() {
        let digest = Digest::sha256(b"");
        let wanted = format!(
            r#"{{"critical":{{"identity":{{"docker-reference":"r.lan/a"}},"image":{{"docker-manifest-digest":"{digest}"}},"type":"cosign container image signature"}},"optional":null}}"#
        );
        assert_eq!(String::from_utf8(claim("r.lan/a", &digest).unwrap()).unwrap(), wanted);
    }

    #[test]
    fn a_claim_is_about_one_image_alone() {
        let claim = claim("r.lan/a", &Digest::sha256(b"a")).unwrap();
        assert!(is_about(&claim, &Digest::sha256(b"a")));
        assert!(!is_about(&claim, &Digest::sha256(b"b")));
        let other = String::from_utf8(claim).unwrap().replace("cosign container", "atomic container");
        assert!(!is_about(other.as_bytes(), &Digest::sha256(b"a")));
        assert!(!is_about(b"{}", &Digest::sha256(b"a")));
    }
}
