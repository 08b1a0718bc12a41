//! AWS Signature Version 4.

use std::fmt::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ring::{digest, hmac};

use crate::Credentials;

/// The parts of an HTTP request that a signature covers.
#[derive(Debug)]
pub struct SignableRequest<'a> {
    /// The service's name, such as `s3`.
    pub service: &'a str,
    /// The HTTP method.
    pub method: &'a str,
    /// The host, with the port unless it is the scheme's default.
    pub host: &'a str,
    /// The percent-encoded path.
    pub path: &'a str,
    /// The percent-encoded query string, with sorted parameters.
    pub query: &'a str,
    /// The request body.
    pub body: &'a [u8],
    /// The headers to sign in addition to `host`, with lower-case names, sorted.
    pub headers: &'a [(&'a str, &'a str)],
}

impl SignableRequest<'_> {
    /// Returns the headers to add to the request: `authorization` and the `x-amz-*` headers that it covers.
    pub fn sign(
        &self,
        credentials: &Credentials,
        region: &str,
        now: SystemTime,
    ) -> Vec<(&'static str, String)> {
        let (date, timestamp) = format_timestamps(now);
        let payload_hash = hex(digest::digest(&digest::SHA256, self.body).as_ref());
        let mut headers = vec![("host", self.host.to_owned())];
        headers.extend(self.headers.iter().map(|(name, value)| (*name, (*value).to_owned())));
        headers.push(("x-amz-content-sha256", payload_hash.clone()));
        headers.push(("x-amz-date", timestamp.clone()));
        if let Some(token) = &credentials.session_token {
            headers.push(("x-amz-security-token", token.clone()));
        }
        headers.sort_by_key(|(name, _)| *name);
        let signed_headers = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
        let canonical_headers = headers.iter().map(|(name, value)| format!("{name}:{}\n", value.trim()));
        let canonical_headers: String = canonical_headers.collect();
        let canonical_request = format!(
            "{}\n{}\n{}\n{canonical_headers}\n{signed_headers}\n{payload_hash}",
            self.method, self.path, self.query
        );
        let scope = format!("{date}/{region}/{}/aws4_request", self.service);
        let request_hash = hex(digest::digest(&digest::SHA256, canonical_request.as_bytes()).as_ref());
        let string_to_sign = format!("AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{request_hash}");
        let signing_key = [&*date, region, self.service, "aws4_request"]
            .iter()
            .fold(format!("AWS4{}", credentials.secret_access_key).into_bytes(), |signing_key, part| {
                hmac_sha256(&signing_key, part.as_bytes())
            });
        let signature = hex(&hmac_sha256(&signing_key, string_to_sign.as_bytes()));
        let mut auth_headers = vec![
            ("x-amz-content-sha256", payload_hash),
            ("x-amz-date", timestamp),
            (
                "authorization",
                format!(
                    "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={signed_headers}, Signature={signature}",
                    credentials.access_key_id
                ),
            ),
        ];
        if let Some(token) = &credentials.session_token {
            auth_headers.push(("x-amz-security-token", token.clone()));
        }
        auth_headers
    }
}

fn hmac_sha256(key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message).as_ref().to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(bytes.len() * 2), |mut hex, byte| {
        let _ = write!(hex, "{byte:02x}");
        hex
    })
}

/// Formats the date and the timestamp of a signature, such as `20260131` and `20260131T120000Z`.
fn format_timestamps(now: SystemTime) -> (String, String) {
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_secs();
    let micros = i64::try_from(seconds).unwrap_or_default().saturating_mul(1_000_000);
    let mut rfc3339_time = String::new();
    values::time::write_rfc3339(micros, &mut rfc3339_time);
    let timestamp: String = rfc3339_time.chars().filter(|c| !matches!(c, '-' | ':')).collect();
    (timestamp.chars().take(8).collect(), timestamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials() -> Credentials {
        Credentials {
            access_key_id: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret_access_key: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned(),
            session_token: None,
        }
    }

    fn signature(request: &SignableRequest) -> String {
        // 2013-05-24T00:00:00Z
        let now = UNIX_EPOCH + Duration::from_hours(380_376);
        let headers = request.sign(&credentials(), "us-east-1", now);
        let (_, authorization) = headers.iter().find(|(name, _)| *name == "authorization").unwrap();
        authorization.rsplit_once('=').unwrap().1.to_owned()
    }

    // The examples of Amazon S3's API reference, "Authenticating Requests (AWS Signature Version 4)".
    #[test]
    fn signatures_match_the_s3_reference_examples() {
        let get_request = SignableRequest {
            service: "s3",
            method: "GET",
            host: "examplebucket.s3.amazonaws.com",
            path: "/test.txt",
            query: "",
            body: b"",
            headers: &[("range", "bytes=0-9")],
        };
        assert_eq!(
            signature(&get_request),
            "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        );
        let list_request =
            SignableRequest { query: "max-keys=2&prefix=J", path: "/", headers: &[], ..get_request };
        assert_eq!(
            signature(&list_request),
            "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"
        );
        let put_request = SignableRequest {
            method: "PUT",
            path: "/test%24file.text",
            query: "",
            body: b"Welcome to Amazon S3.",
            headers: &[
                ("date", "Fri, 24 May 2013 00:00:00 GMT"),
                ("x-amz-storage-class", "REDUCED_REDUNDANCY"),
            ],
            ..list_request
        };
        assert_eq!(
            signature(&put_request),
            "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"
        );
    }

    #[test]
    fn debug_output_hides_credentials() {
        assert!(!format!("{:?}", credentials()).contains("AKIA"));
    }
}
