//! Checks certificates for expiry, issuer, key and SANs, and compares served certificates with their files.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use cli::HostPort;
use pki::x509::Certificate;
use platform::{Host, Platform};
use records::{Finding, Severity, Status};

use crate::record::{format_time, seconds_until};
use crate::source::{ChainEntry, Origin, Scan};
use crate::static_pods::FileInUse;
use crate::superseded::is_reissued_in_bundle;

const TOOL: &str = "cert-expiry";
const RENEWAL_REFERENCE: &str = "kubernetes.io: certificate management with kubeadm";
/// Well-known local ports, and the certificate file that each should serve.
const CERT_FILE_BY_PORT: [(u16, &str); 4] =
    [(6443, "apiserver.crt"), (2379, "etcd/server.crt"), (2380, "etcd/peer.crt"), (10250, "kubelet.crt")];
/// Certificate files, and their names in `kubeadm certs renew`.
const KUBEADM_RENEW_NAMES: [(&str, &str); 11] = [
    ("apiserver.crt", "apiserver"),
    ("apiserver-kubelet-client.crt", "apiserver-kubelet-client"),
    ("apiserver-etcd-client.crt", "apiserver-etcd-client"),
    ("front-proxy-client.crt", "front-proxy-client"),
    ("etcd/server.crt", "etcd-server"),
    ("etcd/peer.crt", "etcd-peer"),
    ("etcd/healthcheck-client.crt", "etcd-healthcheck-client"),
    ("super-admin.conf", "super-admin.conf"),
    ("admin.conf", "admin.conf"),
    ("controller-manager.conf", "controller-manager.conf"),
    ("scheduler.conf", "scheduler.conf"),
];

/// The time, expiry thresholds and platform document that certificates are checked against.
pub(crate) struct CertificateChecker<'a> {
    pub(crate) now: SystemTime,
    pub(crate) warn_threshold: Duration,
    pub(crate) critical_threshold: Duration,
    pub(crate) platform: Option<&'a Platform>,
}

impl CertificateChecker<'_> {
    /// Runs all checks on the scanned certificates, and reports unreachable servers.
    pub(crate) fn findings(&self, scan: &Scan) -> Vec<Finding> {
        let mut findings = Vec::new();
        for entry in &scan.chains {
            for certificate in entry.chain.iter().filter(|old| !is_reissued_in_bundle(old, &entry.chain)) {
                findings.extend(self.check_validity(entry, certificate));
            }
            findings.extend(check_signatures(entry, scan));
            findings.extend(check_key(entry));
            findings.extend(self.check_sans(entry));
            findings.extend(check_served_certificate(entry, scan));
        }

        findings.extend(scan.files_in_use.iter().filter_map(check_restart));
        for (entry, replacement) in &scan.superseded {
            let reason = format!("an unused copy, not checked: {replacement} has replaced it");
            findings.push(Finding {
                status: Status::NotApplicable,
                ..failed_finding(entry, "superseded", Severity::Low, reason)
            });
        }

        for (server, failure) in &scan.unreachable {
            findings.push(Finding {
                tool: TOOL.into(),
                target: server.to_string(),
                check: "unreachable".into(),
                status: Status::Unknown,
                severity: Severity::High,
                current: Some(failure.cause.as_str().to_owned()),
                why: failure.message.clone(),
                ..Finding::default()
            });
        }

        findings
    }

    /// Checks that the certificate is valid now and does not expire soon.
    fn check_validity(&self, entry: &ChainEntry, certificate: &Certificate) -> Option<Finding> {
        let subject = &certificate.subject;
        if certificate.not_before > self.now {
            let reason = format!(
                "{subject} is not valid before {}: is the clock right?",
                format_time(certificate.not_before)
            );
            let fix = Some("set the clock; or wait, if the issuing machine's clock is ahead".to_owned());
            let current = Some(format_time(certificate.not_before));
            return Some(Finding {
                current,
                fix,
                ..failed_finding(entry, "not-yet-valid", Severity::High, reason)
            });
        }

        let remaining_secs = seconds_until(certificate.not_after, self.now);
        let expires_within =
            |limit: Duration| remaining_secs <= i64::try_from(limit.as_secs()).unwrap_or(i64::MAX);
        let (status, severity) = match remaining_secs {
            ..=0 => (Status::Fail, Severity::Critical),
            _ if expires_within(self.critical_threshold) => (Status::Fail, Severity::High),
            _ if expires_within(self.warn_threshold) => (Status::Warn, Severity::Medium),
            _ => return None,
        };

        let reason = if remaining_secs > 0 {
            format!("{subject} expires in {}", format_duration(remaining_secs))
        } else {
            format!("{subject} expired {} ago", format_duration(-remaining_secs))
        };
        Some(Finding {
            status,
            current: Some(format_time(certificate.not_after)),
            fix: Some(renewal_hint(entry, certificate)),
            reference: Some(RENEWAL_REFERENCE.into()),
            ..failed_finding(entry, "expiry", severity, reason)
        })
    }

    /// Checks that API server and etcd certificates list the platform's addresses as SANs.
    fn check_sans(&self, entry: &ChainEntry) -> Vec<Finding> {
        let Some(platform) = self.platform else { return Vec::new() };
        let ports = [platform.network.api_port, platform.balanced_port()];
        let (is_api, is_etcd) = match &entry.origin {
            Origin::File { path, .. } => (
                path.ends_with("apiserver.crt"),
                path.ends_with("etcd/server.crt") || path.ends_with("etcd/peer.crt"),
            ),
            Origin::Server(server) => (ports.contains(&server.port), [2379, 2380].contains(&server.port)),
            Origin::Kubeconfig { .. } => (false, false),
        };

        let leaf = &entry.chain[0];
        let hosts: Vec<&Host> = match (is_api, is_etcd) {
            (true, _) => platform.control_planes().collect(),
            (_, true) => platform.with_role(platform::Role::Etcd).collect(),
            _ => return Vec::new(),
        };

        let missing_san = |address: IpAddr, owner: &str| {
            let reason = format!("not valid for {owner} {address}: clients refuse it there");
            let fix = if is_api {
                "add it to apiServer.certSANs, remove apiserver.crt and .key, kubeadm init phase certs apiserver"
            } else {
                "remove it and its key, kubeadm init phase certs etcd-server (or etcd-peer)"
            };
            Finding {
                current: Some(
                    leaf.ip_addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
                ),
                want: Some(address.to_string()),
                fix: Some(fix.to_owned()),
                reference: Some(RENEWAL_REFERENCE.into()),
                ..failed_finding(entry, "san", Severity::High, reason)
            }
        };

        let has_san = |address: &IpAddr| leaf.ip_addresses.contains(address);
        let mut findings: Vec<_> = platform
            .network
            .vips
            .iter()
            .filter(|vip| is_api && !has_san(vip))
            .map(|vip| missing_san(*vip, "the virtual address"))
            .collect();

        let server_ip = match &entry.origin {
            Origin::Server(server) => server.host.parse::<IpAddr>().ok(),
            _ => None,
        };
        let is_server_host = |host: &&&Host| {
            server_ip.is_some_and(|server_ip| host.addresses().any(|address| address == server_ip))
        };
        let has_any_host_san = || hosts.iter().any(|host| host.addresses().any(|address| has_san(&address)));

        if let (Some(host), Some(address)) = (hosts.iter().find(is_server_host), server_ip) {
            if !has_san(&address) {
                findings.push(missing_san(address, &host.name));
            }
        } else if let Some(example) = hosts.iter().find_map(|host| host.addresses().next())
            && !has_any_host_san()
        {
            // The certificate's host is unknown, but it must be valid for at least one of these hosts.
            findings.push(missing_san(example, "any host of the platform, such as"));
        }

        findings
    }
}

/// Checks that each certificate in a chain is signed by the next, and the last by itself or a scanned CA.
fn check_signatures(entry: &ChainEntry, scan: &Scan) -> Option<Finding> {
    let broken_link = entry.chain.array_windows().position(|[subject, issuer]| !subject.is_signed_by(issuer));
    let last_certificate = &entry.chain[broken_link.unwrap_or(entry.chain.len() - 1)];
    let authorities = || {
        let certificates = |source| ChainEntry::certificates(source);
        scan.chains.iter().flat_map(certificates).filter(|(_, certificate)| certificate.is_ca)
    };

    // Verifying a signature is slow, and each kubelet has a CA of its own, so the named issuers go first.
    let named = authorities().filter(|(_, authority)| authority.subject == last_certificate.issuer);
    let others = authorities().filter(|(_, authority)| authority.subject != last_certificate.issuer);
    if last_certificate.is_signed_by(last_certificate)
        || named.chain(others).any(|(_, authority)| last_certificate.is_signed_by(authority))
    {
        return None;
    }

    let ca_by_name = authorities().find(|(_, authority)| authority.subject == last_certificate.issuer);
    let ca_in_same_source = authorities().find(|(ca_entry, _)| {
        ca_entry.source_index == entry.source_index && matches!(entry.origin, Origin::File { .. })
    });
    let (ca_entry, reason) = match (ca_by_name, ca_in_same_source) {
        (Some((ca_entry, _)), _) => (
            ca_entry,
            format!(
                "the CA {} in {} did not sign {}",
                last_certificate.issuer, ca_entry.source, last_certificate.subject
            ),
        ),
        (None, Some((ca_entry, _))) => {
            (ca_entry, format!("no CA certificate found that issued {}", last_certificate.subject))
        }
        (None, None) => return None,
    };

    Some(Finding {
        current: Some(last_certificate.issuer.clone()),
        want: Some(format!("signed by {}", ca_entry.source)),
        fix: Some("renew it with the CA that is there, or restore the CA that signed it".into()),
        ..failed_finding(entry, "ca-mismatch", Severity::High, reason)
    })
}

/// Checks that the `.key` file next to a certificate file matches it. An unreadable key is ignored.
fn check_key(entry: &ChainEntry) -> Option<Finding> {
    let Origin::File { path, .. } = &entry.origin else { return None };
    let key_path = path.with_extension("key");
    let public_key = pki::x509::public_key(&files::read(&key_path, 1 << 16).ok()?).ok()?;
    if public_key == entry.chain[0].public_key {
        return None;
    }

    let reason = format!("the key in {} belongs to another certificate", key_path.display());
    let fix = Some("restore the matching key, or renew both".to_owned());
    Some(Finding { fix, ..failed_finding(entry, "key-mismatch", Severity::Critical, reason) })
}

/// Checks that a static pod was started after its file was written. The served certificate does not show this:
/// the API server and etcd reload theirs, but kubeadm requires the restart of all four pods.
fn check_restart(file: &FileInUse) -> Option<Finding> {
    Some(Finding {
        current: Some(format!("started {}", format_time(file.outdated_since?))),
        tool: TOOL.into(),
        target: file.source.clone(),
        check: "not-restarted".into(),
        status: Status::Fail,
        severity: Severity::High,
        file: Some(file.source.clone()),
        why: format!(
            "renewed but not restarted: {} runs since before this file was written",
            file.pod.name()
        ),
        fix: Some("`cluster-renew --within 30d PLATFORM` restarts it".into()),
        reference: Some(RENEWAL_REFERENCE.into()),
        ..Finding::default()
    })
}

/// Checks that a server presents the certificate in its file.
fn check_served_certificate(entry: &ChainEntry, scan: &Scan) -> Option<Finding> {
    let Origin::Server(server) = &entry.origin else { return None };
    let (file, expected_certificate) = match &scan.expected_certificate {
        Some((path, certificate)) => (path.display().to_string(), certificate),
        None => local_certificate(server, scan)?,
    };
    let served_certificate = &entry.chain[0];
    if served_certificate.sha256 == expected_certificate.sha256 {
        return None;
    }

    let mismatch = Finding {
        current: Some(format!(
            "{}, from {}",
            served_certificate.serial,
            format_time(served_certificate.not_before)
        )),
        want: Some(format!(
            "{}, from {}",
            expected_certificate.serial,
            format_time(expected_certificate.not_before)
        )),
        reference: Some(RENEWAL_REFERENCE.into()),
        ..failed_finding(
            entry,
            "stale",
            Severity::High,
            format!("renewed but not restarted: the server still presents the certificate before {file}"),
        )
    };

    if expected_certificate.not_before > served_certificate.not_before {
        let fix = "restart the server: move its manifest out of /etc/kubernetes/manifests for 20 s and back";
        return Some(Finding { fix: Some(fix.into()), ..mismatch });
    }

    let reason = format!("the server presents another certificate than {file}, which is not newer");
    Some(Finding {
        check: "differs".into(),
        status: Status::Warn,
        severity: Severity::Medium,
        why: reason,
        ..mismatch
    })
}

/// Returns the file name and certificate that a local server should present, if the scan read that file.
fn local_certificate<'s>(server: &HostPort, scan: &'s Scan) -> Option<(String, &'s Certificate)> {
    let (_, name) = CERT_FILE_BY_PORT.iter().find(|(port, _)| *port == server.port)?;
    if !is_local_host(&server.host) {
        return None;
    }
    // Of several files with this name, the others are in subdirectories or renamed directories.
    let is_named =
        |entry: &&ChainEntry| matches!(&entry.origin, Origin::File { path, .. } if path.ends_with(name));
    let entry = scan.chains.iter().filter(is_named).min_by_key(|entry| entry.source.len())?;
    Some((entry.source.clone(), &entry.chain[0]))
}

/// Returns whether `host` is this machine. Checks the interface addresses instead of trying to bind, because
/// hosts that take over a virtual address allow binding to any address.
fn is_local_host(host: &str) -> bool {
    let is_local = |address: IpAddr| {
        address.is_loopback() || matches!(balancer::arp_ndp::find_local(address), Ok(Some(_)))
    };
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(is_local)
}

fn renewal_hint(entry: &ChainEntry, certificate: &Certificate) -> String {
    let path = match &entry.origin {
        Origin::File { path, .. } | Origin::Kubeconfig { path, .. } => path.as_path(),
        Origin::Server(_) => Path::new(""),
    };
    let is_file = |name: &str| path.ends_with(name);
    if is_file("kubelet.crt") {
        return "the kubelet created it at its first start and never renews it: remove it and kubelet.key, restart the kubelet; or set serverTLSBootstrap".into();
    }

    if certificate.is_ca {
        return "kubeadm does not renew CAs: plan the rotation (kubernetes.io: manual rotation of CA certificates)".into();
    }
    if let Some((_, name)) = KUBEADM_RENEW_NAMES.iter().find(|(file, _)| is_file(file)) {
        return format!("kubeadm certs renew {name}, then restart the components that use it");
    }
    if is_file("kubelet.conf") || path.to_string_lossy().contains("kubelet") {
        return "the kubelet renews it itself: journalctl -u kubelet says why it did not".into();
    }

    match &entry.origin {
        Origin::Server(_) => "renew its file, then restart the server".into(),
        _ => "renew it where it was issued".into(),
    }
}

/// Formats a duration in its two largest units.
fn format_duration(seconds: i64) -> String {
    let units = [(86_400, "d"), (3600, "h"), (60, "min"), (1, "s")];
    let mut remaining_secs = seconds;
    let parts = units.map(|(size, unit)| {
        let count = remaining_secs / size;
        remaining_secs %= size;
        (count, unit)
    });
    let largest_units =
        parts.iter().skip_while(|(count, _)| *count == 0).take(2).filter(|(count, _)| *count > 0);
    let largest_units: Vec<_> = largest_units.map(|(count, unit)| format!("{count} {unit}")).collect();
    if largest_units.is_empty() { "0 s".into() } else { largest_units.join(" ") }
}

impl ChainEntry {
    fn certificates(entry: &Self) -> impl Iterator<Item = (&Self, &Certificate)> {
        entry.chain.iter().map(move |certificate| (entry, certificate))
    }
}

fn failed_finding(entry: &ChainEntry, check: &str, severity: Severity, reason: String) -> Finding {
    let (file, line) = match &entry.origin {
        Origin::File { .. } => (Some(entry.source.clone()), None),
        Origin::Kubeconfig { line, .. } => (Some(entry.source.clone()), Some(*line)),
        Origin::Server(_) => (None, None),
    };
    Finding {
        tool: TOOL.into(),
        target: entry.source.clone(),
        check: check.to_owned(),
        status: Status::Fail,
        severity,
        file,
        line,
        why: reason,
        ..Finding::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_durations_in_the_two_largest_units() {
        for (seconds, expected) in [
            (0, "0 s"),
            (59, "59 s"),
            (61, "1 min 1 s"),
            (86_400, "1 d"),
            (90_061, "1 d 1 h"),
            (86_460, "1 d"),
        ] {
            assert_eq!(format_duration(seconds), expected);
        }
    }

    /// Builds a scan of one certificate file and one server, which presents the fixture `served`.
    fn scan(file: &str, server: &str, served: &str) -> Scan {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fixtures/examples/pki");
        let chain =
            |name| pki::x509::parse_certificates(&std::fs::read(examples.join(name)).unwrap()).unwrap();
        let origin = Origin::File { path: Path::new("/etc/kubernetes/pki").join(file), link_target: None };
        let from_file =
            ChainEntry { source: file.into(), origin, source_index: 0, chain: chain("apiserver.crt") };
        let origin = Origin::Server(server.parse().unwrap());
        let from_server = ChainEntry { source: server.into(), origin, source_index: 1, chain: chain(served) };
        Scan { chains: vec![from_file, from_server], ..Scan::default() }
    }

    #[test]
    fn compares_a_local_port_with_its_certificate_file() {
        for (file, server, served, check) in [
            ("apiserver.crt", "127.0.0.1:6443", "ca.crt", Some("stale")),
            ("apiserver.crt", "127.0.0.1:6443", "apiserver.crt", None),
            ("etcd/peer.crt", "localhost:2380", "ca.crt", Some("stale")),
            ("etcd/server.crt", "127.0.0.1:6443", "ca.crt", None),
            // A remote server is not compared with local files.
            ("apiserver.crt", "192.0.2.1:6443", "ca.crt", None),
        ] {
            let scan = scan(file, server, served);
            let actual = check_served_certificate(&scan.chains[1], &scan).map(|finding| finding.check);
            assert_eq!(actual.as_deref(), check, "{file} {server} {served}");
        }
    }

    #[test]
    fn warns_if_the_served_certificate_is_newer_than_the_file() {
        let mut scan = scan("apiserver.crt", "10.77.0.21:6443", "apiserver.crt");
        let older_certificate = scan.chains[0].chain[0].clone();
        scan.chains[1].chain[0].not_before += Duration::from_secs(1);
        scan.chains[1].chain[0].sha256 = "other".into();
        scan.expected_certificate = Some(("apiserver.crt".into(), older_certificate));
        let finding = check_served_certificate(&scan.chains[1], &scan).unwrap();
        assert_eq!((finding.check.as_str(), finding.status), ("differs", Status::Warn));
    }

    #[test]
    fn recognizes_local_addresses() {
        assert!(is_local_host("127.0.0.1") && is_local_host("localhost"));
        assert!(!is_local_host("192.0.2.1") && !is_local_host("elsewhere"));
    }
}
