//! Preflight checks, which run before kubeadm changes anything on a host.

use std::net::{IpAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::ifaddrs::getifaddrs;
use platform::{Host, Platform, Role};
use records::{Finding, Severity, Status};

use crate::address::node_address;

/// Timeout for a program to print its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of one connection attempt. It is short because the kernel backs off between SYN retries.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay between connection attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Runs checks on one host and collects the findings.
#[derive(Debug)]
pub struct NodeChecker<'a> {
    /// Name of the command, for the `tool` field of findings.
    pub tool: &'a str,
    /// The platform that the host belongs to.
    pub platform: &'a Platform,
    /// The host to check.
    pub host: &'a Host,
    /// The findings collected so far.
    pub findings: Vec<Finding>,
}

impl<'a> NodeChecker<'a> {
    /// Creates a [`NodeChecker`] for one host of the platform, with no findings yet.
    pub fn new(tool: &'a str, platform: &'a Platform, host: &'a Host) -> Self {
        Self { tool, platform, host, findings: Vec::new() }
    }

    /// Returns whether any check failed.
    pub fn has_failures(&self) -> bool {
        self.failures().next().is_some()
    }

    /// Returns the findings of failed checks.
    pub fn failures(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.status == Status::Fail)
    }

    /// Returns the failures and warnings.
    pub fn failures_and_warnings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| matches!(finding.status, Status::Warn | Status::Fail))
    }

    /// Returns the failures that show a cluster, node or version other than that of the documents.
    pub fn critical_failures(&self) -> impl Iterator<Item = &Finding> {
        self.failures().filter(|finding| finding.severity == Severity::Critical)
    }

    /// Returns whether files of another role, cluster or version rule out an init or join.
    pub fn has_conflicting_state(&self) -> bool {
        self.critical_failures().next().is_some() || self.failures().any(|finding| finding.check == "stage")
    }

    /// Adds a finding, and returns it so that the caller can add details.
    pub fn add_finding(&mut self, check: &str, status: Status, message: impl Into<String>) -> &mut Finding {
        let severity = match status {
            Status::Fail => Severity::High,
            Status::Warn | Status::Unknown => Severity::Medium,
            _ => Severity::Info,
        };
        self.findings.push(Finding {
            tool: self.tool.into(),
            target: self.host.name.clone(),
            check: check.into(),
            status,
            severity,
            why: message.into(),
            ..Finding::default()
        });
        let last_index = self.findings.len() - 1;
        &mut self.findings[last_index]
    }

    /// Checks that this host has the address that the API server advertises and the kubelet registers, and
    /// holds a VIP only as a balancer.
    pub fn check_address(&mut self) {
        let platform = self.platform;
        let host = self.host;
        let expected_address = match node_address(platform, host) {
            Ok(expected_address) => expected_address,
            Err(error) => {
                self.add_finding("address", Status::Fail, error.to_string());
                return;
            }
        };

        let interface_addresses = local_addresses();
        let local_list =
            interface_addresses.iter().map(|(_, ip)| ip.to_string()).collect::<Vec<_>>().join(", ");
        let actual_interface = interface_addresses
            .iter()
            .find(|(_, ip)| *ip == expected_address)
            .map(|(interface, _)| interface);

        if let (Some(actual_interface), Some(expected_interface)) = (actual_interface, &host.interface)
            && actual_interface != expected_interface
        {
            let finding =
                self.add_finding("interface", Status::Fail, "the platform's address is on another interface");
            finding.current = Some(actual_interface.clone());
            finding.want = Some(expected_interface.clone());
            finding.fix = Some("correct hosts[].interface in the platform document".into());
        }

        let finding = if actual_interface.is_some() {
            self.add_finding("address", Status::Pass, "the platform's address is this machine's")
        } else {
            let finding =
                self.add_finding("address", Status::Fail, "the platform's address is not this machine's");
            finding.fix =
                Some("correct hosts[].ip in the platform document, or the machine's network".into());
            finding.reference = Some("kubernetes/kubeadm#2289".into());
            finding
        };

        finding.want = Some(expected_address.to_string());
        finding.current = Some(local_list);
        for vip in
            platform.network.vips.iter().filter(|vip| interface_addresses.iter().any(|(_, ip)| ip == *vip))
        {
            self.check_held_vip(*vip);
        }
    }

    /// Judges a VIP on this host. The kubelet and the API server are given the node's own address, so only
    /// Calico can mistake it.
    fn check_held_vip(&mut self, vip: IpAddr) {
        let cni = self.platform.cluster.cni.as_ref();
        let finding = if !self.host.has_role(Role::Lb) && self.platform.has_balancers() {
            self.add_finding(
                "vip",
                Status::Fail,
                "this node holds the virtual address, but is not a balancer",
            )
            .fix("remove the address, or give the host the role lb")
        } else if cni.is_some_and(|cni| cni.autodetect != "kubernetes-internal-ip") {
            self.add_finding(
                "vip",
                Status::Warn,
                "this node holds the virtual address: Calico may use it as the node's own",
            )
            .fix("set cluster.cni.autodetect to kubernetes-internal-ip")
            .reference("projectcalico/calico#5094")
        } else {
            self.add_finding(
                "vip",
                Status::Pass,
                "this node holds the virtual address as one of the balancers",
            )
        };
        finding.current(vip.to_string());
    }

    /// Checks that kubeadm and the kubelet have the platform's version. Another minor version fails,
    /// following kubeadm's version skew policy; another patch version is a warning.
    pub fn check_versions(&mut self, kubeadm: &Path) {
        let expected_version =
            self.host.kubernetes.as_ref().unwrap_or(&self.platform.cluster.kubernetes).clone();
        for (check, program, args) in [
            ("kubeadm-version", kubeadm, ["version", "-o", "short"].as_slice()),
            ("kubelet-version", Path::new("kubelet"), &["--version"]),
        ] {
            let name = check.trim_end_matches("-version");
            let Some(installed_version) = program_version(program, args) else {
                let missing_program_finding =
                    self.add_finding(check, Status::Fail, format!("{name} is not installed or does not run"));
                missing_program_finding.want = Some(expected_version.clone());
                missing_program_finding.fix =
                    Some("`repo-setup apply`, then install kubelet, kubeadm and kubectl".into());
                continue;
            };

            let (status, message) = if installed_version == expected_version {
                (Status::Pass, format!("{name} has the platform's version"))
            } else if major_minor(&installed_version) == major_minor(&expected_version) {
                (Status::Warn, format!("{name} has another patch version than the platform"))
            } else {
                (Status::Fail, format!("{name} has another minor version than the platform"))
            };
            let finding = self.add_finding(check, status, message);
            finding.current = Some(installed_version);

            finding.want = Some(expected_version.clone());
            if status != Status::Pass {
                finding.fix =
                    Some(format!("install {name} {expected_version}, or correct cluster.kubernetes"));
                finding.reference = Some("https://kubernetes.io/releases/version-skew-policy/".into());
            }
        }
    }

    /// Checks that the container runtime's socket accepts connections.
    pub fn check_runtime(&mut self, socket: &str) {
        let path = socket.trim_prefix("unix://");
        let finding = match std::os::unix::net::UnixStream::connect(path) {
            Ok(_) => self.add_finding("runtime", Status::Pass, "the container runtime listens"),
            Err(error) => {
                let finding = self.add_finding(
                    "runtime",
                    Status::Fail,
                    format!("the container runtime does not listen: {error}"),
                );
                finding.fix =
                    Some("`systemctl enable --now containerd`, after `runtime-config apply`".into());
                finding
            }
        };
        finding.current = Some(socket.to_owned());
    }

    /// Checks that the cluster's API endpoint accepts TCP connections.
    pub fn check_endpoint(&mut self, endpoint: &str, timeout: Duration) {
        let finding = match wait_for_endpoint(endpoint, timeout) {
            Ok(()) => {
                self.add_finding("endpoint", Status::Pass, "a service listens at the cluster's address")
            }
            Err(error) => {
                let message = format!("no service listens at the cluster's address: {error}");
                let finding = self.add_finding("endpoint", Status::Fail, message);
                finding.fix = Some("check whether a balancer holds it: `vip-status`, `lb-stats`".into());
                finding
            }
        };
        finding.current = Some(endpoint.to_owned());
    }
}

/// Retries a TCP connection until it succeeds or the timeout expires. Retries are needed because the VIP may
/// be failing over between balancers.
///
/// # Errors
/// Returns the error of name resolution or of the last attempt.
pub fn wait_for_endpoint(endpoint: &str, timeout: Duration) -> Result<(), String> {
    let deadline = Instant::now() + timeout;
    let addresses: Vec<_> = endpoint.to_socket_addrs().map_err(|error| error.to_string())?.collect();
    let mut last_error = "no address".to_owned();

    loop {
        for address in &addresses {
            let attempt_timeout =
                deadline.saturating_duration_since(Instant::now()).clamp(RETRY_INTERVAL, CONNECT_TIMEOUT);
            match TcpStream::connect_timeout(address, attempt_timeout) {
                Ok(_) => return Ok(()),
                Err(error) => last_error = error.to_string(),
            }
        }
        if Instant::now() + RETRY_INTERVAL >= deadline {
            return Err(last_error);
        }
        thread::sleep(RETRY_INTERVAL);
    }
}

/// Returns this host's non-loopback addresses, each with its interface.
fn local_addresses() -> Vec<(String, IpAddr)> {
    let Ok(interfaces) = getifaddrs() else { return Vec::new() };
    let addresses = interfaces.filter_map(|interface| {
        let address = interface.address?;
        let ip = match (address.as_sockaddr_in(), address.as_sockaddr_in6()) {
            (Some(v4), _) => IpAddr::V4(v4.ip()),
            (_, Some(v6)) => IpAddr::V6(v6.ip()),
            _ => return None,
        };
        // An address with a label, such as eth0:1, is listed under that label.
        Some((interface.interface_name.split(':').next()?.to_owned(), ip))
    });
    addresses.filter(|(_, ip)| !ip.is_loopback()).collect()
}

/// Runs a program and extracts `1.36.3` from output such as `v1.36.3` or `Kubernetes v1.36.3`.
pub(crate) fn program_version(program: &Path, args: &[&str]) -> Option<String> {
    let output = node::version_query::run(Command::new(program).args(args), VERSION_TIMEOUT).ok()?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let version = stdout.split_whitespace().find_map(|word| word.strip_prefix('v'))?;
    if output.exit.success() { Some(version.to_owned()) } else { None }
}

fn major_minor(version: &str) -> Option<(&str, &str)> {
    let mut parts = version.split('.');
    Some((parts.next()?, parts.next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE_PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    #[test]
    fn fails_if_the_host_lacks_its_address() {
        let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
        let mut checker = NodeChecker::new("t", &platform, platform.host("cp1").unwrap());
        checker.check_address();
        assert!(checker.has_failures());
        assert_eq!(checker.findings[0].want.as_deref(), Some("10.77.0.21"));
    }

    #[test]
    fn only_a_balancer_may_hold_the_vip() {
        for (name, autodetect, expected) in [
            ("lb1", "kubernetes-internal-ip", Status::Pass),
            ("lb1", "first-found", Status::Warn),
            ("cp1", "kubernetes-internal-ip", Status::Fail),
        ] {
            let mut platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
            platform.cluster.cni.as_mut().unwrap().autodetect = autodetect.into();
            let mut checker = NodeChecker::new("t", &platform, platform.host(name).unwrap());
            checker.check_held_vip(platform.network.vips[0]);
            assert_eq!(checker.findings[0].status, expected, "{name} {autodetect}");
        }
    }

    #[test]
    fn fails_if_a_program_is_missing_or_has_another_minor_version() {
        let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
        let mut checker = NodeChecker::new("t", &platform, platform.host("cp1").unwrap());
        checker.check_versions(Path::new("/nonexistent/kubeadm"));
        assert_eq!(checker.findings[0].status, Status::Fail);
        assert!(
            major_minor("1.36.3") == major_minor("1.36.9") && major_minor("1.36.3") != major_minor("1.35.3")
        );
    }

    #[test]
    fn fails_if_the_endpoint_refuses_connections() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        assert!(wait_for_endpoint(&endpoint, Duration::from_secs(1)).is_ok());
        drop(listener);
        assert!(wait_for_endpoint(&endpoint, Duration::from_millis(300)).is_err());
    }
}
