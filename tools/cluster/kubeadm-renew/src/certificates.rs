//! Decides which of kubeadm's certificates are due, and whether kubeadm can renew them.

use std::time::{Duration, SystemTime};

use kubeadm::static_pod::StaticPod;
use kubeadm_node::Node;
use pki::x509::{Certificate, CertificateSource};
use records::{Finding, Rule, Severity, Status};

pub(crate) const TOOL: &str = "kubeadm-renew";
const REFERENCE: &str = "kubernetes.io: certificate management with kubeadm";
const EXTERNAL_CA: Rule = Rule::new(
    TOOL,
    "external-ca",
    Severity::Critical,
    "it is due, but the key of its CA is not on this node",
)
.fix("have your CA sign it (`kubeadm certs generate-csr`); a later run restarts what uses it")
.reference(REFERENCE);
const CA_EXPIRED: Rule =
    Rule::new(TOOL, "ca-expired", Severity::Critical, "it is due, but its CA has expired")
        .fix("replace the CA first")
        .reference("kubernetes.io: manual rotation of CA certificates");
pub(crate) const UNREADABLE: Rule = Rule::new(
    TOOL,
    "unreadable",
    Severity::Critical,
    "this file, or the certificate of its CA, is damaged",
)
.fix(
    "restore it from a backup, or remove it and run its phase of `kubeadm init phase certs` or `kubeconfig`",
);

/// The names in `kubeadm certs renew`, with the base names of the certificate and of its CA. Kubeconfigs have
/// no base name.
const RENEWABLE: [(&str, Option<&str>, &str); 11] = [
    ("etcd-server", Some("etcd/server"), "etcd/ca"),
    ("etcd-peer", Some("etcd/peer"), "etcd/ca"),
    ("etcd-healthcheck-client", Some("etcd/healthcheck-client"), "etcd/ca"),
    ("apiserver-etcd-client", Some("apiserver-etcd-client"), "etcd/ca"),
    ("apiserver", Some("apiserver"), "ca"),
    ("apiserver-kubelet-client", Some("apiserver-kubelet-client"), "ca"),
    ("front-proxy-client", Some("front-proxy-client"), "front-proxy-ca"),
    ("controller-manager.conf", None, "ca"),
    ("scheduler.conf", None, "ca"),
    ("admin.conf", None, "ca"),
    ("super-admin.conf", None, "ca"),
];

/// The certificates that a run renews.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    All,
    Within(Duration),
    Expired,
}

impl Scope {
    pub(crate) fn includes(self, expires_at: SystemTime, now: SystemTime) -> bool {
        let remaining = expires_at.duration_since(now).unwrap_or_default();
        match self {
            Self::All => true,
            Self::Within(window) => remaining <= window,
            Self::Expired => remaining.is_zero(),
        }
    }
}

/// A certificate or kubeconfig that kubeadm is to renew.
#[derive(Clone, Debug)]
pub(crate) struct DueCertificate {
    /// The name in `kubeadm certs renew`.
    pub(crate) name: &'static str,
    pub(crate) path: String,
    /// The fingerprint before the renewal.
    pub(crate) sha256: String,
}

/// Returns the certificates and kubeconfigs that these CAs have issued to this control plane.
pub(crate) fn issued_by(node: &Node, authorities: &[&str]) -> cli::Result<Vec<DueCertificate>> {
    let mut findings = Vec::new();
    let mut due = find_due(node, Scope::All, SystemTime::now(), &mut findings)?;
    if let Some(finding) = findings.iter().find(|finding| finding.check == "unreadable") {
        return Err(cli::Error::invalid(format!("reading {}", finding.target), &finding.why));
    }
    due.retain(|due| RENEWABLE.iter().any(|(name, _, ca)| *name == due.name && authorities.contains(ca)));
    Ok(due)
}

/// Returns the due certificates of a control plane, and adds a finding for each that cannot be renewed.
pub(crate) fn find_due(
    node: &Node,
    scope: Scope,
    now: SystemTime,
    findings: &mut Vec<Finding>,
) -> cli::Result<Vec<DueCertificate>> {
    let mut due = Vec::new();
    for (name, base_name, ca) in RENEWABLE {
        let path = base_name
            .map_or_else(|| format!("/etc/kubernetes/{name}"), |base| node.pki_path(&format!("{base}.crt")));
        let Some(content) = node.read(&path)? else { continue };
        let mut refuse = |rule: Rule| {
            findings.push(Finding { file: Some(path.clone()), ..rule.finding(&path, Status::Fail) });
        };
        let authorities = pki::x509::parse_certificates(
            &node.read(&node.pki_path(&format!("{ca}.crt")))?.unwrap_or_default(),
        );

        let (Some(certificate), Ok(authorities)) = (parse_own_certificate(&path, &content), authorities)
        else {
            refuse(UNREADABLE);
            continue;
        };
        let CertificateSource::Embedded(chain) = certificate else {
            if scope != Scope::Expired {
                cli::warn(format!("{path}: left alone, because it embeds no certificate"));
            }
            continue;
        };

        let leaf = &chain[0];
        // kubeadm writes the key before the certificate, so an interrupted renewal leaves a key that does not match.
        let key_pem = match base_name {
            Some(base) => node.read(&node.pki_path(&format!("{base}.key")))?,
            None => None,
        };
        let public_key = key_pem.and_then(|pem| pki::x509::public_key(&pem).ok());
        let has_other_key = public_key.is_some_and(|key| key != leaf.public_key);
        if !has_other_key && !scope.includes(leaf.not_after, now) {
            continue;
        }

        let has_ca_key = node.root.path(&node.pki_path(&format!("{ca}.key"))).exists();
        let is_external_etcd = ca == "etcd/ca" && !node.installed_pods.contains(&StaticPod::Etcd);
        if !authorities.iter().any(|authority| leaf.is_signed_by(authority))
            || (is_external_etcd && !has_ca_key)
        {
            cli::warn_with_hint(
                format!("{path}: left alone, because it is from {}", leaf.issuer),
                "renew it there",
            );
        } else if !has_ca_key {
            refuse(EXTERNAL_CA);
        } else if authorities[0].not_after <= now {
            refuse(CA_EXPIRED);
        } else {
            due.push(DueCertificate { name, path: path.clone(), sha256: leaf.sha256.clone() });
        }
    }

    Ok(due)
}

/// Parses a certificate file, or the client certificate of a kubeconfig; `None` if it is damaged. For a
/// kubeconfig without a client certificate, the result is a `CertificateSource::File` with an empty path.
pub(crate) fn parse_own_certificate(path: &str, content: &[u8]) -> Option<CertificateSource> {
    if path.rsplit('.').next() != Some("conf") {
        return pki::x509::parse_certificates(content).ok().map(CertificateSource::Embedded);
    }
    let entries = pki::x509::kubeconfig_certificates(&String::from_utf8_lossy(content)).ok()?;
    let user = entries.into_iter().find(|entry| entry.field.starts_with("users"));
    Some(user.map_or(CertificateSource::File(String::new()), |entry| entry.source))
}

/// Reads the first certificate of a file, or the one that a kubeconfig embeds; `None` if there is none.
pub(crate) fn read_leaf(node: &Node, path: &str) -> cli::Result<Option<Certificate>> {
    Ok(match node.read(path)?.and_then(|content| parse_own_certificate(path, &content)) {
        Some(CertificateSource::Embedded(chain)) => chain.into_iter().next(),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scope_includes_the_narrower_ones() {
        let day = Duration::from_hours(24);
        let now = SystemTime::UNIX_EPOCH + 100 * day;
        for (expires_at, expected) in [
            (now - day, [true, true, true]),
            (now + 30 * day, [false, true, true]),
            (now + 31 * day, [false, false, true]),
        ] {
            let scopes = [Scope::Expired, Scope::Within(30 * day), Scope::All];
            assert_eq!(scopes.map(|scope| scope.includes(expires_at, now)), expected);
        }
    }
}
