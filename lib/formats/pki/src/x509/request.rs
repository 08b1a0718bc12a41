//! The names that a certificate signing request (PKCS #10, RFC 2986) asks for.
//!
//! The parser is strict, so that a signer cannot find other names in the same text.

use std::net::IpAddr;

use data_encoding::BASE64;
use x509_parser::oid_registry::OID_X509_EXT_SUBJECT_ALT_NAME;
use x509_parser::prelude::{
    FromDer, GeneralName, ParsedCriAttribute, ParsedExtension, X509CertificationRequest,
    X509CertificationRequestInfo,
};

use crate::x509::certificate::names_and_addresses;

/// A request for a server's certificate.
#[derive(Debug)]
pub struct ServerRequest {
    /// The subject's common name.
    pub common_name: String,
    /// The subject's organization.
    pub organization: String,
    /// The alternative DNS names.
    pub dns_names: Vec<String>,
    /// The alternative IP addresses.
    pub ip_addresses: Vec<IpAddr>,
}

impl ServerRequest {
    /// Parses one PEM block with nothing around it, and does not check its signature. Returns `None` also if the
    /// subject or the alternative names have more than this type holds.
    pub fn from_pem(pem: &[u8]) -> Option<Self> {
        let body = str::from_utf8(pem).ok()?.trim().strip_prefix("-----BEGIN CERTIFICATE REQUEST-----")?;
        let body: String =
            body.strip_suffix("-----END CERTIFICATE REQUEST-----")?.split_ascii_whitespace().collect();
        let der = BASE64.decode(body.as_bytes()).ok()?;
        let Ok(([], request)) = X509CertificationRequest::from_der(&der) else { return None };
        let info = &request.certification_request_info;
        let names = alternative_names(info)?;
        let (dns_names, ip_addresses) = names_and_addresses(names);

        let common_name = info.subject.iter_common_name().next()?.as_str().ok()?.to_owned();
        let organization = info.subject.iter_organization().next()?.as_str().ok()?.to_owned();
        let is_whole = info.subject.iter_attributes().count() == 2
            && dns_names.len() + ip_addresses.len() == names.len();
        if !is_whole {
            return None;
        }
        Some(Self { common_name, organization, dns_names, ip_addresses })
    }
}

/// Returns the names of the request's only attribute and its only extension for them.
fn alternative_names<'a>(info: &'a X509CertificationRequestInfo) -> Option<&'a [GeneralName<'a>]> {
    let [attribute] = info.attributes() else { return None };
    let ParsedCriAttribute::ExtensionRequest(request) = attribute.parsed_attribute() else { return None };
    let mut extensions =
        request.extensions.iter().filter(|extension| extension.oid == OID_X509_EXT_SUBJECT_ALT_NAME);
    match (extensions.next()?.parsed_extension(), extensions.next()) {
        (ParsedExtension::SubjectAlternativeName(names), None) => Some(&names.general_names),
        _ => None,
    }
}
