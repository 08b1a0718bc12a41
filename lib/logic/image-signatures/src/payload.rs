//! The signed payload: a simple signing claim that an image has a digest
//! ([containers-signature(5)](https://github.com/containers/image/blob/main/docs/containers-signature.5.md#json-data-format)),
//! with cosign's value for `type`
//! ([its specification](https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md#simple-signing)).

use oci::Digest;
use serde::{Deserialize, Serialize};

const SIGNATURE_TYPE: &str = "cosign container image signature";

#[derive(Serialize, Deserialize)]
struct Payload {
    critical: Critical,
    /// Arbitrary annotations of the signer.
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
    /// Informational only: a signature stays valid when the image is copied to another repository.
    docker_reference: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Image {
    /// The example in cosign's specification has a capital letter.
    #[serde(alias = "Docker-manifest-digest")]
    docker_manifest_digest: String,
}

/// Serializes the claim that a repository has an image with this digest.
pub(crate) fn claim(repository: &str, digest: &Digest) -> serde_json::Result<Vec<u8>> {
    serde_json::to_vec(&Payload {
        critical: Critical {
            identity: Identity { docker_reference: repository.to_owned() },
            image: Image { docker_manifest_digest: digest.to_string() },
            r#type: SIGNATURE_TYPE.to_owned(),
        },
        optional: None,
    })
}

/// Returns whether a signed payload refers to this digest. A signature of another image could be stored under
/// this image's tag.
pub(crate) fn is_for_image(payload: &[u8], digest: &Digest) -> bool {
    serde_json::from_slice::<Payload>(payload).is_ok_and(|Payload { critical, .. }| {
        critical.r#type == SIGNATURE_TYPE && critical.image.docker_manifest_digest == digest.as_str()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_matches_the_output_of_cosign() {
        let digest = Digest::sha256(b"");
        let expected = format!(
            r#"{{"critical":{{"identity":{{"docker-reference":"r.lan/a"}},"image":{{"docker-manifest-digest":"{digest}"}},"type":"cosign container image signature"}},"optional":null}}"#
        );
        assert_eq!(String::from_utf8(claim("r.lan/a", &digest).unwrap()).unwrap(), expected);
    }

    #[test]
    fn claim_matches_only_its_own_image() {
        let claim = claim("r.lan/a", &Digest::sha256(b"a")).unwrap();
        assert!(is_for_image(&claim, &Digest::sha256(b"a")));
        assert!(!is_for_image(&claim, &Digest::sha256(b"b")));
        let capitalized = String::from_utf8_lossy(&claim).replace("docker-manifest", "Docker-manifest");
        assert!(is_for_image(capitalized.as_bytes(), &Digest::sha256(b"a")));
        let foreign_claim = String::from_utf8(claim).unwrap().replace("cosign container", "atomic container");
        assert!(!is_for_image(foreign_claim.as_bytes(), &Digest::sha256(b"a")));
        assert!(!is_for_image(b"{}", &Digest::sha256(b"a")));
    }
}
