//! The certificates of a file: a CA bundle or a chain.

use std::path::Path;

use x509_parser::asn1_rs::Tag;

use crate::x509::encoding::{self, Block, elements, fields, is_context_0};
use crate::x509::{Certificate, Error, Result, key};

/// The certificates of a file in PEM, DER or PKCS #7, and a note of what else it had.
#[derive(Clone, Debug)]
pub struct Bundle {
    /// The certificates in the file's order; at least one.
    pub certificates: Vec<Certificate>,
    /// The number of truncated or damaged certificates, which are left out.
    pub damaged_count: usize,
    /// Whether the file also has a private key, which is left out.
    pub has_private_key: bool,
}

impl Bundle {
    /// Reads a file. Errors and their hints name it.
    ///
    /// # Errors
    /// As [`Bundle::parse`], or if the file cannot be read.
    pub fn read(path: &Path) -> Result<Self> {
        crate::x509::read_file(path, Self::parse)
    }

    /// Parses a file's content.
    ///
    /// # Errors
    /// Fails if it has no intact certificate.
    pub fn parse(content: &[u8]) -> Result<Self> {
        let blocks = encoding::blocks(content);
        let has_private_key = blocks.iter().any(key::is_private_key);
        let mut bundle = Self { certificates: Vec::new(), damaged_count: 0, has_private_key };
        for block in &blocks {
            bundle.add(block);
        }

        let has_label = |part: &str| blocks.iter().any(|block| block.label.contains(part));
        if !bundle.certificates.is_empty() {
            Ok(bundle)
        } else if let Some(error) = encoding::keystore_error(content, &blocks) {
            Err(error)
        } else if bundle.damaged_count > 0 {
            Err(Error::DamagedCertificate)
        } else if has_label("REQUEST") {
            Err(Error::OnlyRequest)
        } else if has_private_key || has_label("KEY") {
            Err(Error::OnlyKey)
        } else {
            Err(Error::NoCertificate)
        }
    }

    /// Adds the certificates of a block, or counts it as damaged. A distrusted certificate is left out.
    ///
    /// The content decides the format, not the label: Microsoft's CA labels a PKCS #7 bundle `CERTIFICATE`.
    fn add(&mut self, block: &Block) {
        if is_distrusted(&block.der) {
            return;
        }
        let count_before = self.certificates.len();
        let listed = elements(pkcs7_certificates(&block.der).unwrap_or(&block.der));
        self.certificates.extend(listed.filter_map(|(_, der)| Certificate::from_der(der).ok()));
        let should_have_one = block.label.ends_with("CERTIFICATE") || block.label == "PKCS7";
        if should_have_one && self.certificates.len() == count_before {
            self.damaged_count += 1;
        }
    }

    /// Encodes the certificates as PEM that every parser reads. Nothing else of the file is in it.
    pub fn to_pem(&self) -> String {
        self.certificates.iter().map(Certificate::to_pem).collect()
    }

    /// Describes the damaged certificates; `None` if there are none.
    pub fn damage(&self) -> Option<String> {
        let damaged = self.damaged_count;
        let total = self.damaged_count + self.certificates.len();
        if damaged == 0 {
            return None;
        }
        Some(format!("{damaged} of its {total} certificates cannot be read, and is left out"))
    }

    /// Describes what [`Bundle::to_pem`] leaves out of a CA file.
    pub fn omissions(&self) -> impl Iterator<Item = String> {
        let key = if self.has_private_key {
            Some("it also has a private key, which is left out".to_owned())
        } else {
            None
        };
        key.into_iter().chain(self.damage())
    }
}

/// Parses all certificates of a file's content, in order. Unlike [`Bundle::parse`], it accepts no damaged one.
///
/// # Errors
/// Fails if there is no certificate or one is malformed.
pub fn parse_certificates(content: &[u8]) -> Result<Vec<Certificate>> {
    let bundle = Bundle::parse(content)?;
    if bundle.damaged_count > 0 { Err(Error::DamagedCertificate) } else { Ok(bundle.certificates) }
}

/// Returns the `certificates` field of a `SignedData` (RFC 2315 §9.1).
fn pkcs7_certificates(der: &[u8]) -> Option<&[u8]> {
    let mut content_info = fields(der);
    content_info.next().filter(|(content_type, _)| content_type.tag() == Tag::Oid)?;
    let mut signed_data = fields(content_info.next()?.0.data);
    signed_data.find(|(_, encoded)| is_context_0(encoded)).map(|(field, _)| field.data)
}

/// Whether the trust settings after OpenSSL's `TRUSTED CERTIFICATE` reject it for servers, or for every purpose.
fn is_distrusted(der: &[u8]) -> bool {
    // The object identifiers `serverAuth` and `anyExtendedKeyUsage`, in DER.
    const PURPOSES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x55, 29, 37, 0]];
    let Some((_, settings)) = elements(der).nth(1) else { return false };
    let rejected = fields(settings).find(|(_, encoded)| is_context_0(encoded));
    rejected.is_some_and(|(list, _)| elements(list.data).any(|(purpose, _)| PURPOSES.contains(&purpose.data)))
}
