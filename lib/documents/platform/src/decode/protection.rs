//! Decodes the firewall, hardening and TLS.

use std::num::NonZeroU16;

use yaml::{Field, Value};

use super::decode_allowed_networks;
use super::operation::port_range;
use crate::{Firewall, Hardening, KubeletCertificates, OpenPort, Tls, rules};

pub(super) fn decode_firewall(field: &Field) -> Option<Firewall> {
    let mut keys = field.mapping()?;
    let open = keys.optional_or("open", Vec::new(), |f| f.list(decode_open_port));
    keys.finish();
    Some(Firewall { open })
}

fn decode_open_port(field: &Field) -> Option<OpenPort> {
    if let Value::Number(port) | Value::Text(port) = field.value() {
        let (number, protocol) = port.split_once('/').unwrap_or((port, "tcp"));
        let is_port = number.parse::<NonZeroU16>().is_ok() && ["tcp", "udp"].contains(&protocol);
        let example = if is_port { format!("{number}/{protocol}") } else { "PORT/tcp".to_owned() };
        field.report_with_hint("expected a mapping", format!("write {{port: {example}}}"));
        return None;
    }

    let mut keys = field.mapping()?;
    let port = keys.required("port", port_range);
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
