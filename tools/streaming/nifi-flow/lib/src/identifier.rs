//! Derives identifiers from names, so that the same flow always gets the same identifiers.

use sha1::{Digest, Sha1};

/// The UUID namespace of all component names. Its value is arbitrary but must not change.
const UUID_NAMESPACE: [u8; 16] =
    [0x5e, 0x1b, 0x0c, 0x7a, 0x3f, 0x4d, 0x4c, 0x2e, 0x9a, 0x61, 0xba, 0x2e, 0x91, 0xa0, 0x0e, 0x01];

/// Returns the name-based UUID of `name` (RFC 9562, version 5).
pub fn uuid(name: &str) -> String {
    uuid_v5(&UUID_NAMESPACE, name)
}

fn uuid_v5(namespace: &[u8; 16], name: &str) -> String {
    let hash = Sha1::new().chain_update(namespace).chain_update(name).finalize();
    let mut uuid_bytes = [0; 16];
    uuid_bytes.copy_from_slice(&hash[..16]);
    uuid_bytes[6] = uuid_bytes[6] & 0x0f | 0x50;
    uuid_bytes[8] = uuid_bytes[8] & 0x3f | 0x80;
    let hex = data_encoding::HEXLOWER.encode(&uuid_bytes);
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_matches_the_rfc_example() {
        // RFC 9562, appendix A.4: www.example.com in the DNS namespace.
        let dns_namespace = *b"\x6b\xa7\xb8\x10\x9d\xad\x11\xd1\x80\xb4\x00\xc0\x4f\xd4\x30\xc8";
        assert_eq!(uuid_v5(&dns_namespace, "www.example.com"), "2ed6657d-e927-568b-95e1-2665a8aea6a2");
    }
}
