//! Decodes the firewall, hardening and TLS.

use yaml::Field;

use super::decode_allowed_networks;
use super::operation::cni_port;
use crate::{Firewall, Hardening, KubeletCertificates, OpenPort, Tls, rules};

pub(super) fn decode_firewall(field: &Field) -> Option<Firewall> {
    let mut keys = field.mapping()?;
    let open = keys.optional_or("open", Vec::new(), |f| f.list(decode_open_port));
    keys.finish();
    Some(Firewall { open })
}

fn decode_open_port(field: &Field) -> Option<OpenPort> {
    let mut keys = field.mapping()?;
    let port = keys.required("port", cni_port);
    let allow = keys.optional_or("allow", Vec::new(), decode_allowed_networks);
    keys.finish();
    Some(OpenPort { port: port?, allow })
}

pub(super) fn decode_hardening(field: &Field) -> Option<Hardening> {
    let mut keys = field.mapping()?;
    let skip = keys.optional_or("skip", Vec::new(), |f| f.list(rules::dns_label));
    keys.finish();
    Some(Hardening { skip })
}

pub(super) fn decode_tls(field: &Field) -> Option<Tls> {
    let mut keys = field.mapping()?;
    let cert_file = keys.required("cert_file", rules::path);
    let key = keys.required("key", rules::secret_reference);
    keys.finish();
    Some(Tls { cert_file: cert_file?, key: key? })
}

pub(super) fn decode_kubelet_certificates(field: &Field) -> Option<KubeletCertificates> {
    field.one_of(&[("signed", KubeletCertificates::Signed), ("verified", KubeletCertificates::Verified)])
}
