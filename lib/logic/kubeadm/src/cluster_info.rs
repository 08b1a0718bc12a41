//! Fetches and verifies cluster-info, which a joining node uses to discover the cluster.
//!
//! The `ConfigMap` kube-public/cluster-info holds a kubeconfig with the cluster's CA, and one detached JWS
//! (RFC 7515 appendix F, HS256) of that kubeconfig for each bootstrap token that may sign. A client that has
//! the token's secret can therefore verify the kubeconfig.

use std::collections::BTreeMap;
use std::time::Instant;

use data_encoding::{BASE64, BASE64URL_NOPAD};
use ring::hmac;
use serde::Deserialize;
use serde_json::Value;

use crate::Token;

/// API path of the `ConfigMap`, which is readable without authentication.
const CLUSTER_INFO_PATH: &str = "/api/v1/namespaces/kube-public/configmaps/cluster-info";
const MAX_RESPONSE_BYTES: u64 = 1 << 20;

/// The reason why a cluster-info failed verification.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    /// The input is not a cluster-info `ConfigMap`.
    #[error("this is not a cluster-info: {0}")]
    Malformed(String),
    /// There is no signature for the token: it expired, or belongs to another cluster.
    #[error("no signature for token {0}: it expired, or belongs to another cluster")]
    Unsigned(String),
    /// The signature does not match the token's secret.
    #[error("the signature for token {0} is wrong: another secret, or an attacker in between")]
    BadSignature(String),
    /// The cluster's CA does not match the pin.
    #[error("the cluster's CA is {found}, not {pinned}")]
    CaMismatch {
        /// The pin of the CA in the cluster-info.
        found: String,
        /// The pin of the CA's public key that the caller asked to verify against.
        pinned: String,
    },
}

/// The contents of a verified cluster-info.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// URL of the API server.
    pub server: String,
    /// The cluster's CA certificate, in PEM format.
    pub ca: Vec<u8>,
    /// The pin of the CA's public key: `sha256:` and 64 hex digits.
    pub ca_pin: String,
}

#[derive(Deserialize)]
struct ConfigMap {
    data: ConfigMapData,
}

#[derive(Deserialize)]
struct ConfigMapData {
    kubeconfig: String,
    /// The signatures, each under the key `jws-kubeconfig-TOKEN_ID`.
    #[serde(flatten)]
    signatures: BTreeMap<String, String>,
}

/// The header of a JWS.
#[derive(Deserialize)]
struct JoseHeader {
    #[serde(rename = "alg")]
    algorithm: String,
    #[serde(rename = "kid")]
    key_id: String,
}

/// Verifies a cluster-info (the `ConfigMap` as JSON) against a token and, if given, a CA pin.
///
/// # Errors
/// Fails if the input is malformed, the signature is missing or invalid, or the CA does not match.
pub fn verify(config_map: &str, token: &Token, pin: Option<&str>) -> Result<ClusterInfo, VerifyError> {
    let ConfigMapData { kubeconfig, signatures } = parse_config_map(config_map)?.data;
    let Some(signature) = signatures.get(&format!("jws-kubeconfig-{}", token.id())) else {
        return Err(VerifyError::Unsigned(token.id().to_owned()));
    };
    if !has_valid_signature(&kubeconfig, signature, token) {
        return Err(VerifyError::BadSignature(token.id().to_owned()));
    }

    let cluster_info = parse_kubeconfig(&kubeconfig).map_err(VerifyError::Malformed)?;
    if let Some(pin) = pin
        && !has_pinned_ca(&cluster_info.ca, pin)
    {
        return Err(VerifyError::CaMismatch { found: cluster_info.ca_pin, pinned: pin.to_owned() });
    }
    Ok(cluster_info)
}

fn parse_config_map(text: &str) -> Result<ConfigMap, VerifyError> {
    let json: Value = serde_json::from_str(text).map_err(|_| VerifyError::Malformed("no JSON".into()))?;
    serde_json::from_value(json).map_err(|_| VerifyError::Malformed("no data.kubeconfig".into()))
}

/// Returns whether one of the CAs in `pem` has this pin. There are two during a rotation, and kubeadm accepts either.
fn has_pinned_ca(pem: &[u8], pin: &str) -> bool {
    let authorities = pki::x509::parse_certificates(pem).unwrap_or_default();
    authorities.iter().any(|ca| ca.public_key_pin() == pin)
}

/// Fetches the cluster-info from an API server (HOST:PORT) without verifying its TLS certificate. The caller
/// must pass the result to [`verify`].
///
/// # Errors
/// Fails if there is no successful response by the deadline.
pub fn fetch(endpoint: &str, deadline: Instant) -> http_client::Result<String> {
    let options =
        http_client::Options { trust: http_client::Trust::Insecure, ..http_client::Options::default() };
    let client = http_client::Client::new(&options)?;

    let url = format!("https://{endpoint}{CLUSTER_INFO_PATH}");
    let response = client.get(&url, deadline)?.error_for_status()?;
    let body = response.bytes(MAX_RESPONSE_BYTES)?;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Returns whether the detached JWS `header..signature` is the token's signature of `text`.
fn has_valid_signature(text: &str, jws: &str, token: &Token) -> bool {
    let parts: Vec<&str> = jws.split('.').collect();
    let [encoded_header, "", encoded_signature] = parts[..] else { return false };

    let Some(header) = parse_jose_header(encoded_header) else { return false };
    // Reject every other algorithm, including `none`.
    if header.algorithm != "HS256" || header.key_id != token.id() {
        return false;
    }

    let Ok(signature) = BASE64URL_NOPAD.decode(encoded_signature.as_bytes()) else { return false };
    let signing_input = format!("{encoded_header}.{}", BASE64URL_NOPAD.encode(text.as_bytes()));
    let hmac_key = hmac::Key::new(hmac::HMAC_SHA256, token.secret().as_bytes());
    hmac::verify(&hmac_key, signing_input.as_bytes(), &signature).is_ok()
}

fn parse_jose_header(encoded: &str) -> Option<JoseHeader> {
    let json = BASE64URL_NOPAD.decode(encoded.as_bytes()).ok()?;
    serde_json::from_slice(&json).ok()
}

/// Parses a kubeconfig as kubeadm writes it, with exactly one `server` and one CA entry.
fn parse_kubeconfig(kubeconfig: &str) -> Result<ClusterInfo, String> {
    let encoded_ca = single_field(kubeconfig, "certificate-authority-data")?;
    let ca = BASE64.decode(encoded_ca.as_bytes()).map_err(|_| "its CA is not base64".to_owned())?;
    let ca_pin = crate::ca_pin(&ca).map_err(|error| error.to_string())?;
    let server = single_field(kubeconfig, "server")?;
    Ok(ClusterInfo { server, ca, ca_pin })
}

/// Returns the value of a field that must occur exactly once in a kubeconfig.
fn single_field(kubeconfig: &str, name: &str) -> Result<String, String> {
    let values: Vec<&str> = kubeconfig
        .lines()
        .map(|line| line.trim().trim_start_matches("- "))
        .filter_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
        .collect();
    let [value] = values[..] else { return Err(format!("its kubeconfig has not exactly one {name}")) };
    Ok(value.trim().trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
    use serde_json::json;

    fn generate_ca() -> String {
        let mut ca = CertificateParams::new(Vec::new()).unwrap();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.self_signed(&KeyPair::generate().unwrap()).unwrap().pem()
    }

    fn kubeconfig(ca: &str) -> String {
        let ca = BASE64.encode(ca.as_bytes());
        format!(
            "apiVersion: v1\nclusters:\n- cluster:\n    certificate-authority-data: {ca}\n    server: https://10.77.0.100:6443\n  name: \"\"\n"
        )
    }

    fn sign(text: &str, token: &Token, header: &Value) -> String {
        let header = BASE64URL_NOPAD.encode(header.to_string().as_bytes());
        let hmac_key = hmac::Key::new(hmac::HMAC_SHA256, token.secret().as_bytes());
        let tag =
            hmac::sign(&hmac_key, format!("{header}.{}", BASE64URL_NOPAD.encode(text.as_bytes())).as_bytes());
        format!("{header}..{}", BASE64URL_NOPAD.encode(tag.as_ref()))
    }

    fn config_map(text: &str, jws: &str) -> String {
        json!({"data": {"kubeconfig": text, "jws-kubeconfig-abcdef": jws}}).to_string()
    }

    #[test]
    fn accepts_only_a_valid_signature_by_the_token() {
        let token: Token = "abcdef.0123456789abcdef".parse().unwrap();
        let wrong_secret: Token = "abcdef.ffffffffffffffff".parse().unwrap();
        let unknown_token: Token = "zzzzzz.0123456789abcdef".parse().unwrap();
        let kubeconfig_text = kubeconfig(&generate_ca());
        let header = json!({"alg": "HS256", "kid": "abcdef"});
        let signed_config_map = config_map(&kubeconfig_text, &sign(&kubeconfig_text, &token, &header));
        let info = verify(&signed_config_map, &token, None).unwrap();
        assert_eq!(info.server, "https://10.77.0.100:6443");

        assert!(verify(&signed_config_map, &token, Some(&info.ca_pin)).is_ok());
        let pin = format!("sha256:{}", "1".repeat(64));
        assert!(matches!(
            verify(&signed_config_map, &token, Some(&pin)),
            Err(VerifyError::CaMismatch { .. })
        ));
        assert_eq!(
            verify(&signed_config_map, &wrong_secret, None),
            Err(VerifyError::BadSignature("abcdef".into()))
        );

        assert_eq!(
            verify(&signed_config_map, &unknown_token, None),
            Err(VerifyError::Unsigned("zzzzzz".into()))
        );

        let tampered_config_map = config_map(
            &kubeconfig_text.replace("10.77.0.100", "10.77.0.66"),
            &sign(&kubeconfig_text, &token, &header),
        );
        assert_eq!(
            verify(&tampered_config_map, &token, None),
            Err(VerifyError::BadSignature("abcdef".into()))
        );

        for header in [json!({"alg": "none", "kid": "abcdef"}), json!({"alg": "HS256", "kid": "ffffff"})] {
            let jws = sign(&kubeconfig_text, &token, &header);
            assert_eq!(
                verify(&config_map(&kubeconfig_text, &jws), &token, None),
                Err(VerifyError::BadSignature("abcdef".into()))
            );
        }
    }

    #[test]
    fn accepts_the_pin_of_either_ca_during_a_rotation() {
        let token: Token = "abcdef.0123456789abcdef".parse().unwrap();
        let old_ca = generate_ca();
        let new_ca = generate_ca();
        let kubeconfig_text = kubeconfig(&format!("{old_ca}\n{new_ca}"));
        let signed_config_map = config_map(
            &kubeconfig_text,
            &sign(&kubeconfig_text, &token, &json!({"alg": "HS256", "kid": "abcdef"})),
        );
        for ca in [old_ca, new_ca] {
            let pin = crate::ca_pin(ca.as_bytes()).unwrap();
            assert!(verify(&signed_config_map, &token, Some(&pin)).is_ok(), "{pin}");
        }
    }
}
