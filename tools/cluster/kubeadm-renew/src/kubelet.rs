//! The kubelet's certificates, which `kubeadm certs renew` leaves alone.

use std::path::Path;
use std::time::SystemTime;

use cli::{Context, Error};
use kubeadm::KUBELET_CONF;
use kubeadm_node::Node;
use pki::x509::{Certificate, CertificateSource};
use records::{Finding, Status};

use crate::certificates::{Scope, UNREADABLE, parse_own_certificate, read_leaf};
use crate::marks;

const PKI_DIR: &str = "/var/lib/kubelet/pki";
pub(crate) const CLIENT_CERTIFICATE: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";
pub(crate) const SERVING_CERTIFICATE: &str = "/var/lib/kubelet/pki/kubelet.crt";
const SIGNED_SERVING_CERTIFICATE: &str = "/var/lib/kubelet/pki/kubelet-server-current.pem";
const SERVING_KEY: &str = "/var/lib/kubelet/pki/kubelet.key";
const CONFIG: &str = "/var/lib/kubelet/config.yaml";
/// The kubelet rotates its certificate when 10 to 30 % of its lifetime remain. With less than this fraction,
/// it has failed to.
const OVERDUE_LIFETIME_DIVISOR: u32 = 12;

/// The work that is due for the kubelet.
#[derive(Clone, Debug, Default)]
pub(crate) struct KubeletPlan {
    /// The node's name, if it needs a new client certificate.
    pub(crate) locked_out_as: Option<String>,
    /// Whether kubelet.conf embeds a certificate that rotation does not replace.
    pub(crate) is_kubeconfig_due: bool,
    pub(crate) is_serving_due: bool,
    /// Whether an earlier run has changed the files, but not restarted the kubelet.
    is_restart_pending: bool,
}

impl KubeletPlan {
    pub(crate) fn build(
        node: &Node,
        scope: Scope,
        now: SystemTime,
        findings: &mut Vec<Finding>,
    ) -> cli::Result<Self> {
        let mut plan = Self {
            is_serving_due: scope != Scope::Expired && is_serving_due(node, scope, now)?,
            is_restart_pending: node.root.path(marks::RESTART_KUBELET).exists(),
            ..Self::default()
        };

        let kubeconfig = node.read(KUBELET_CONF)?.unwrap_or_default();
        let embedded = match parse_own_certificate(KUBELET_CONF, &kubeconfig) {
            Some(CertificateSource::Embedded(chain)) => chain.into_iter().next(),
            Some(CertificateSource::File(path)) if path == CLIENT_CERTIFICATE => None,
            // The administrator manages these credentials.
            Some(CertificateSource::File(_)) => return Ok(plan),
            None => {
                findings.push(Finding {
                    file: Some(KUBELET_CONF.into()),
                    ..UNREADABLE.finding(KUBELET_CONF, Status::Fail)
                });
                return Ok(plan);
            }
        };

        let rotated = read_leaf(node, CLIENT_CERTIFICATE)?;
        let current = rotated.as_ref().or(embedded.as_ref());
        if current.is_none_or(|current| is_overdue(current.not_before, current.not_after, now)) {
            plan.locked_out_as = Some(current.and_then(node_name).unwrap_or(&node.host.name).to_owned());
        }

        // An embedded certificate gives way to the rotated file if this run writes that file, or if it exists already.
        // In the latter case, a run for expired certificates leaves one alone that is still valid.
        plan.is_kubeconfig_due = embedded.is_some_and(|embedded| {
            plan.locked_out_as.is_some()
                || (rotated.is_some() && (scope != Scope::Expired || embedded.not_after <= now))
        });
        Ok(plan)
    }

    /// Returns the files that change.
    pub(crate) fn paths(&self) -> Vec<&'static str> {
        let files = [
            (self.locked_out_as.is_some(), CLIENT_CERTIFICATE),
            (self.is_kubeconfig_due, KUBELET_CONF),
            (self.is_serving_due, SERVING_CERTIFICATE),
        ];
        files.into_iter().filter_map(|(is_due, path)| if is_due { Some(path) } else { None }).collect()
    }

    pub(crate) fn needs_restart(&self) -> bool {
        self.is_restart_pending || !self.paths().is_empty()
    }

    /// Changes the files. `credentials` are a certificate and its key in PEM.
    pub(crate) fn write_files(&self, node: &Node, credentials: Option<&[u8]>) -> cli::Result<()> {
        if let Some((name, pem)) = self.locked_out_as.as_deref().zip(credentials) {
            install_client_certificate(node, name, pem)?;
        }

        if self.is_kubeconfig_due {
            let kubeconfig = node.read(KUBELET_CONF)?.unwrap_or_default();
            let edited = refer_to_rotated_file(&String::from_utf8_lossy(&kubeconfig));
            let expected = CertificateSource::File(CLIENT_CERTIFICATE.into());
            if parse_own_certificate(KUBELET_CONF, edited.as_bytes()) != Some(expected) {
                let error = Error::invalid(
                    format!("editing {KUBELET_CONF}"),
                    "it is not laid out as kubeadm writes it",
                );
                return Err(
                    error.hint(format!("set client-certificate and client-key to {CLIENT_CERTIFICATE}"))
                );
            }

            node.write(KUBELET_CONF, edited.as_bytes(), 0o600)?;
        }

        if self.is_serving_due {
            // The kubelet creates both at its start. The certificate goes last: while it exists, it is due.
            node.remove(SERVING_KEY)?;
            node.remove(SERVING_CERTIFICATE)?;
        }
        Ok(())
    }
}

/// Gives the kubelet these client credentials. At its next start, it requests a serving certificate if it had one of the
/// cluster's CA.
pub(crate) fn replace_certificates(node: &Node, credentials: &[u8]) -> cli::Result<()> {
    let plan =
        KubeletPlan { locked_out_as: Some(node.name()?), is_kubeconfig_due: true, ..KubeletPlan::default() };
    plan.write_files(node, Some(credentials))?;
    node.remove(SIGNED_SERVING_CERTIFICATE)
}

/// Fails while the kubelet waits for the serving certificate that it has requested.
pub(crate) fn check_serving_certificate(node: &Node) -> cli::Result<()> {
    if read_config(node)?["serverTLSBootstrap"] == true && node.read(SIGNED_SERVING_CERTIFICATE)?.is_none() {
        let error = Error::unavailable("waiting for the kubelet", "its serving certificate is not approved");
        return Err(error.hint("see `kubectl get csr`"));
    }
    Ok(())
}

fn read_config(node: &Node) -> cli::Result<serde_json::Value> {
    let config = yaml::parse(&String::from_utf8_lossy(&node.read(CONFIG)?.unwrap_or_default()));
    Ok(config.map_or_default(|config| config.value.to_json()))
}

/// Returns whether the kubelet serves a certificate of its own making that is due.
fn is_serving_due(node: &Node, scope: Scope, now: SystemTime) -> cli::Result<bool> {
    let config = read_config(node)?;
    let has_other_source = config["serverTLSBootstrap"] == true
        || config["tlsCertFile"].as_str().is_some_and(|path| !path.is_empty())
        || node.read(SIGNED_SERVING_CERTIFICATE)?.is_some();
    let certificate = read_leaf(node, SERVING_CERTIFICATE)?;
    // The kubelet names its throwaway CA `HOST-ca@TIME`.
    Ok(!has_other_source
        && certificate.is_some_and(|own| own.issuer.contains("-ca@") && scope.includes(own.not_after, now)))
}

fn is_overdue(not_before: SystemTime, not_after: SystemTime, now: SystemTime) -> bool {
    let lifetime = not_after.duration_since(not_before).unwrap_or_default();
    not_after.duration_since(now).unwrap_or_default() <= lifetime / OVERDUE_LIFETIME_DIVISOR
}

fn node_name(certificate: &Certificate) -> Option<&str> {
    certificate.subject.split_once("CN=system:node:")?.1.split(',').next()
}

/// Stores the credentials as the kubelet's own rotation does: in a file named by the time, and a link to it.
fn install_client_certificate(node: &Node, name: &str, pem: &[u8]) -> cli::Result<()> {
    let context = "reading the kubelet's new credentials";
    let certificate = pki::x509::parse_certificates(pem).context(context)?.remove(0);
    let authorities =
        pki::x509::parse_certificates(&node.read(&node.pki_path("ca.crt"))?.unwrap_or_default());
    let is_valid = node_name(&certificate) == Some(name)
        && pki::x509::public_key(pem).context(context)? == certificate.public_key
        && authorities.context("reading the cluster's CA")?.iter().any(|ca| certificate.is_signed_by(ca));
    if !is_valid {
        return Err(Error::invalid(context, format!("they are not those of {name} in this cluster")));
    }

    let time = cli::rfc3339(SystemTime::now()).to_string().replace(['T', ':'], "-");
    let file_name = format!("kubelet-client-{}.pem", time.split('.').next().unwrap_or_default());
    node.write(&format!("{PKI_DIR}/{file_name}"), pem, 0o600)?;
    files::replace_link(&node.root.path(CLIENT_CERTIFICATE), Path::new(&file_name)).context("writing a link")
}

fn refer_to_rotated_file(kubeconfig: &str) -> String {
    let edit_line = |line: &str| {
        let field = ["client-certificate", "client-key"].into_iter().find_map(|name| {
            let indent = line.split_once(&format!("{name}-data:"))?.0;
            Some(format!("{indent}{name}: {CLIENT_CERTIFICATE}\n"))
        });
        field.unwrap_or_else(|| format!("{line}\n"))
    };
    kubeconfig.lines().map(edit_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_kubelet_has_until_after_its_latest_rotation_time() {
        let day = |number: u64| SystemTime::UNIX_EPOCH + Duration::from_hours(24 * number);
        for (today, expected) in [(1, false), (329, false), (336, true), (400, true)] {
            assert_eq!(is_overdue(day(0), day(365), day(today)), expected, "day {today}");
        }
    }

    #[test]
    fn only_the_embedded_credentials_of_a_kubeconfig_change() {
        let edited = refer_to_rotated_file(
            "clusters:\n- cluster:\n    certificate-authority-data: QQ==\nusers:\n- user:\n    client-certificate-data: Qg==\n    client-key-data: Qw==\n",
        );
        let expected = format!(
            "clusters:\n- cluster:\n    certificate-authority-data: QQ==\nusers:\n- user:\n    client-certificate: {CLIENT_CERTIFICATE}\n    client-key: {CLIENT_CERTIFICATE}\n"
        );
        assert_eq!(edited, expected);
    }
}
