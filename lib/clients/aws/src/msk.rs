//! Tokens for the IAM access control of Amazon MSK.
//!
//! A token is a presigned URL of the action `kafka-cluster:Connect`, in URL-safe Base64. The client sends it
//! by SASL/OAUTHBEARER.

use std::time::{Duration, SystemTime};

use http_client::percent_encode;

use crate::{Credentials, sign};

/// The longest validity that the brokers accept.
const TOKEN_LIFETIME: Duration = Duration::from_mins(15);

/// Returns a token, and the time at which it or its credentials expire.
///
/// # Errors
/// Fails if the region is not a valid part of a host name.
pub fn msk_token(
    credentials: &Credentials,
    region: &str,
    now: SystemTime,
) -> Result<(String, SystemTime), String> {
    let mut url = format!("https://kafka.{region}.amazonaws.com/?Action=kafka-cluster%3AConnect");
    for (name, value) in sign::presign(&url, "kafka-cluster", credentials, region, now, TOKEN_LIFETIME)? {
        url.push_str(&format!("&{name}={}", percent_encode(&value, "")));
    }

    // As in Amazon's signers, this parameter is not signed.
    url.push_str("&User-Agent=bareplane");
    let expires_at = now + TOKEN_LIFETIME;
    let expires_at = credentials
        .expiry()
        .filter(|expiry| *expiry > now)
        .map_or(expires_at, |expiry| expiry.min(expires_at));
    Ok((data_encoding::BASE64URL_NOPAD.encode(url.as_bytes()), expires_at))
}

/// Returns the region in the host name of a broker of Amazon MSK.
pub fn msk_region(host: &str) -> Option<&str> {
    let labels: Vec<_> = host.split('.').collect();
    labels.array_windows().find_map(|[service, region, domain]| {
        let is_kafka = ["kafka", "kafka-serverless", "kafka-fips"].contains(service);
        if is_kafka && domain.starts_with("amazonaws") { Some(*region) } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_region_of_provisioned_and_serverless_brokers() {
        assert_eq!(msk_region("b-1.shop.ab12cd.c3.kafka.eu-north-1.amazonaws.com"), Some("eu-north-1"));
        assert_eq!(msk_region("boot-ab12.c1.kafka-serverless.us-east-2.amazonaws.com"), Some("us-east-2"));
        assert_eq!(msk_region("kafka.shop.example.com"), None);
    }
}
