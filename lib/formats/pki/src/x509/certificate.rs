//! The fields of an X.509 certificate (RFC 5280), and checks of its signature and host names.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use x509_parser::error::X509Error;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::{OID_X509_EXT_NAME_CONSTRAINTS, OID_X509_EXT_SUBJECT_ALT_NAME};
use x509_parser::prelude::{FromDer, X509Certificate, X509Name, X509Version};
use x509_parser::public_key::PublicKey;
use x509_parser::time::ASN1Time;

use crate::x509::Error;
use crate::x509::encoding::{fields, pem_block};

/// A parsed X.509 certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent properties")]
pub struct Certificate {
    /// The DER encoding of the certificate.
    pub der: Vec<u8>,
    /// The subject's distinguished name, such as `O=system:masters, CN=kubernetes-admin`.
    pub subject: String,
    /// The issuer's distinguished name.
    pub issuer: String,
    /// The subject's last common name.
    pub common_name: Option<String>,
    /// The issuer's last common name.
    pub issuer_common_name: Option<String>,
    /// The serial number in hex.
    pub serial: String,
    /// The start of the validity period.
    pub not_before: SystemTime,
    /// The end of the validity period.
    pub not_after: SystemTime,
    /// The DNS names in the subject alternative name extension.
    pub dns_names: Vec<String>,
    /// The IP addresses in the subject alternative name extension.
    pub ip_addresses: Vec<IpAddr>,
    /// Whether this is a CA certificate, which may sign others.
    pub is_ca: bool,
    /// Whether it is of X.509 version 1, which has no extensions.
    pub is_version_1: bool,
    /// Whether it has the subject alternative name extension, with names of any kind.
    pub has_alternative_names: bool,
    /// Whether it limits the names of the certificates below it.
    pub has_name_constraints: bool,
    /// The key algorithm and size, such as `rsa-2048` or `ecdsa-p256`.
    pub key_type: String,
    /// The public key as a DER-encoded `SubjectPublicKeyInfo`.
    pub public_key: Vec<u8>,
    /// The SHA-256 fingerprint of the certificate in hex.
    pub sha256: String,
}

/// The issuer's signature of a certificate.
#[derive(Clone, Copy, Debug)]
pub struct Signature<'a> {
    /// The `TBSCertificate`, which the issuer signed.
    pub signed_data: &'a [u8],
    /// The content of the `AlgorithmIdentifier`.
    pub algorithm: &'a [u8],
    /// The signature itself.
    pub value: &'a [u8],
}

impl Certificate {
    /// Parses a DER-encoded certificate.
    ///
    /// # Errors
    /// Fails if it is malformed or followed by extra data.
    pub fn from_der(der: &[u8]) -> Result<Self, Error> {
        let Ok(([], certificate)) = X509Certificate::from_der(der) else {
            return Err(Error::DamagedCertificate);
        };
        let has_extension = |oid| certificate.extensions().iter().any(|extension| extension.oid == oid);
        let (dns_names, ip_addresses) = subject_alt_names(&certificate);

        Ok(Self {
            der: der.to_vec(),
            subject: certificate.subject().to_string(),
            issuer: certificate.issuer().to_string(),
            common_name: common_name(certificate.subject()),
            issuer_common_name: common_name(certificate.issuer()),
            serial: format_serial(certificate.raw_serial()),
            not_before: to_system_time(certificate.validity().not_before),
            not_after: to_system_time(certificate.validity().not_after),
            dns_names,
            ip_addresses,
            is_ca: certificate.is_ca(),
            is_version_1: certificate.version() == X509Version::V1 && certificate.extensions().is_empty(),
            has_alternative_names: has_extension(OID_X509_EXT_SUBJECT_ALT_NAME),
            has_name_constraints: has_extension(OID_X509_EXT_NAME_CONSTRAINTS),
            key_type: key_type(&certificate),
            public_key: certificate.public_key().raw.to_vec(),
            sha256: files::sha256_hex(der),
        })
    }

    /// Verifies the signature with the public key of `issuer`. For curves that ring does not support, such as
    /// P-521, only the issuer name is compared.
    pub fn is_signed_by(&self, issuer: &Self) -> bool {
        match self.verify_signature(issuer) {
            Err(X509Error::SignatureUnsupportedAlgorithm) => {
                issuer.key_type.starts_with("ecdsa") && self.issuer == issuer.subject
            }
            verified => verified.is_ok(),
        }
    }

    /// Whether `issuer` has the issuer's name, and the signature is its own or cannot be verified with ring.
    pub(crate) fn may_be_issued_by(&self, issuer: &Self) -> bool {
        // ring rejects every signature of an RSA key this short, valid or not.
        let has_short_key = issuer
            .key_type
            .strip_prefix("rsa-")
            .is_some_and(|bits| bits.parse().is_ok_and(|bits: u32| bits < 2048));
        self.issuer.eq_ignore_ascii_case(&issuer.subject)
            && (has_short_key || self.verify_signature(issuer) != Err(X509Error::SignatureVerificationError))
    }

    fn verify_signature(&self, issuer: &Self) -> Result<(), X509Error> {
        let (_, certificate) = X509Certificate::from_der(&self.der)?;
        let (_, signer) = X509Certificate::from_der(&issuer.der)?;
        certificate.verify_signature(Some(signer.public_key()))
    }

    /// Returns the parts of the signature, for a verifier with its own choice of algorithms.
    pub fn signature(&self) -> Option<Signature<'_>> {
        let mut parts = fields(&self.der);
        let signed_data = parts.next()?.1;
        let algorithm = parts.next()?.0.data;
        // A bit string starts with the number of its unused bits.
        Some(Signature { signed_data, algorithm, value: parts.next()?.0.data.get(1..)? })
    }

    /// Encodes the certificate as PEM.
    pub fn to_pem(&self) -> String {
        pem_block("CERTIFICATE", &self.der)
    }

    /// Returns the public key pin in kubeadm's format: `sha256:` and the hex SHA-256 of the
    /// `SubjectPublicKeyInfo` (RFC 7469 section 2.4).
    pub fn public_key_pin(&self) -> String {
        format!("sha256:{}", files::sha256_hex(&self.public_key))
    }
}

fn common_name(name: &X509Name) -> Option<String> {
    name.iter_common_name().last().map(|attribute| String::from_utf8_lossy(attribute.as_slice()).into_owned())
}

/// Returns the DNS names and IP addresses in the `subjectAltName` extension.
fn subject_alt_names(parsed: &X509Certificate) -> (Vec<String>, Vec<IpAddr>) {
    let extension = parsed.subject_alternative_name().ok().flatten();
    extension.map_or_default(|extension| names_and_addresses(&extension.value.general_names))
}

pub(crate) fn names_and_addresses(general_names: &[GeneralName]) -> (Vec<String>, Vec<IpAddr>) {
    let mut names = Vec::new();
    let mut addresses = Vec::new();
    for name in general_names {
        match name {
            GeneralName::DNSName(name) => names.push((*name).to_owned()),
            GeneralName::IPAddress(bytes) => {
                let ipv4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
                addresses.extend(ipv4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from)));
            }
            _ => {}
        }
    }

    (names, addresses)
}

fn key_type(parsed: &X509Certificate) -> String {
    match parsed.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => format!("rsa-{}", key.key_size()),
        // The size is rounded up to whole bytes, which gives 528 bits for P-521.
        Ok(PublicKey::EC(key)) => format!("ecdsa-p{}", key.key_size().min(521)),
        _ => match parsed.public_key().algorithm.algorithm.to_id_string().as_str() {
            // RFC 8410 section 3.
            "1.3.101.112" => "ed25519".into(),
            other => other.into(),
        },
    }
}

fn to_system_time(time: ASN1Time) -> SystemTime {
    let seconds = time.timestamp();
    let distance = Duration::from_secs(seconds.unsigned_abs());
    if seconds < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance }
}

/// Formats a serial number as openssl does: in hex, without the leading zero byte that keeps it positive.
fn format_serial(number: &[u8]) -> String {
    let digits = if let [0, rest @ ..] = number
        && !rest.is_empty()
    {
        rest
    } else {
        number
    };
    data_encoding::HEXLOWER.encode(digits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::x509::{parse_certificates, public_key};
    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

    /// Generated by `openssl req -x509` with a secp521r1 key.
    const P521_CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----
MIIB9jCCAVigAwIBAgIUKC8ZwMfXnWv3LT8JFhZLjK+b99swCgYIKoZIzj0EAwIw
DDEKMAgGA1UEAwwBazAgFw0yNjEyMTcxMDQ4MDVaGA8yMTI2MTEyMzEwNDgwNVow
DDEKMAgGA1UEAwwBazCBmzAQBgcqhkjOPQIBBgUrgQQAIwOBhgAEABg0+1tSpkPC
d2w+DQbRGVjKq6uRcNwvCarEPQDWfQvjXam7oUJuSzhpDYNjQAJM6uf8mjM0LVQ9
OWwyNkaFRtkyAAgJ2bcGMMjifx8I3HNG39Q+OdjFdk+1xNL5XcL0s9HwYmZRYjYG
p2k5ZtEkjXPO078VRkJV+hSyoUoSbWOXV0Rmo1MwUTAdBgNVHQ4EFgQU3JUoGZEl
uhi/Oel15H75gDvFDhowHwYDVR0jBBgwFoAU3JUoGZEluhi/Oel15H75gDvFDhow
DwYDVR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgOBiwAwgYcCQgEko85RvGpOX0sA
6tQ/46vE/nWD2B2w4iZiuKdaJ4pWWDXyLqCM2NRAPGw963lLS14wt9IrYDD3+IL9
5r62LCBzCAJBLwRtkPENamMWuT8hI/FmLPzyV9JkApc+OEMyz5mPLI/Pj51AbA+a
V5g1A7tfxcgxj+/fqh02sdBpHasYBQJ91Uc=
-----END CERTIFICATE-----
";

    #[test]
    fn names_an_ecdsa_key_by_its_curve() {
        let (ca, ..) = generate_chain();
        assert_eq!(ca.key_type, "ecdsa-p256");
        assert_eq!(parse_certificates(P521_CERTIFICATE.as_bytes()).unwrap()[0].key_type, "ecdsa-p521");
    }

    #[test]
    fn formats_serial_numbers_without_the_sign_byte() {
        for (number, expected) in [(&[0, 0x8d, 1][..], "8d01"), (&[8, 0], "0800"), (&[0], "00")] {
            assert_eq!(format_serial(number), expected);
        }
    }

    /// Returns a CA, a leaf certificate that it signed for `cp1`, `*.lab` and 10.77.0.100, and the leaf's
    /// private key.
    fn generate_chain() -> (Certificate, Certificate, String) {
        let ca_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut ca = CertificateParams::new(Vec::new()).unwrap();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca_pem = ca.self_signed(&ca_key).unwrap().pem();
        let key = KeyPair::generate().unwrap();
        let names = ["cp1", "*.lab", "10.77.0.100"].map(String::from);
        let leaf = CertificateParams::new(names).unwrap();
        let leaf = leaf.signed_by(&key, &Issuer::new(ca, ca_key)).unwrap();
        let parse_first_certificate = |pem: String| parse_certificates(pem.as_bytes()).unwrap().remove(0);
        (parse_first_certificate(ca_pem), parse_first_certificate(leaf.pem()), key.serialize_pem())
    }

    #[test]
    fn identifies_the_issuer_by_signature_not_by_name() {
        let (ca, leaf, _) = generate_chain();
        let (other_ca, _, _) = generate_chain();
        assert_eq!(ca.subject, other_ca.subject);
        assert!(leaf.is_signed_by(&ca) && !leaf.is_signed_by(&other_ca) && !ca.is_signed_by(&leaf));
        assert!(ca.is_ca && !leaf.is_ca);
    }

    #[test]
    fn falls_back_to_the_issuer_name_for_an_unsupported_curve() {
        let (ca, ..) = generate_chain();
        let root = parse_certificates(P521_CERTIFICATE.as_bytes()).unwrap().remove(0);
        assert!(root.is_signed_by(&root) && !root.is_signed_by(&ca) && !ca.is_signed_by(&root));
    }

    #[test]
    fn a_private_key_matches_only_its_certificate() {
        let (ca, leaf, key) = generate_chain();
        assert_eq!(public_key(key.as_bytes()).unwrap(), leaf.public_key);
        assert_ne!(public_key(key.as_bytes()).unwrap(), ca.public_key);
        assert!(matches!(public_key(b"nothing"), Err(Error::NoPrivateKey)));
    }

    #[test]
    fn rejects_missing_and_malformed_certificates() {
        assert!(matches!(parse_certificates(b"hello"), Err(Error::NoCertificate)));
        let malformed_pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert!(matches!(parse_certificates(malformed_pem.as_bytes()), Err(Error::DamagedCertificate)));
        let partly_damaged = format!("{P521_CERTIFICATE}{malformed_pem}");
        assert!(matches!(parse_certificates(partly_damaged.as_bytes()), Err(Error::DamagedCertificate)));
        let bundle = crate::x509::Bundle::parse(partly_damaged.as_bytes()).unwrap();
        assert_eq!((bundle.to_pem().as_str(), bundle.damaged_count), (P521_CERTIFICATE, 1));
    }
}
