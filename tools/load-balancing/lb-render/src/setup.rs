//! Derives the template variables of one balancer from the platform document and the options.

use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use failover::{Detection, Timing, VrrpVersion};
use platform::{CheckMode, Failover, Host, LoadBalancing, Platform};
use serde::Serialize;
use values::cidr::Family;

use crate::backlog::Backlog;
use crate::listeners::{self, ListenerSetup};

/// The `--timeout` of the check script in the template `keepalived.conf`.
const SCRIPT_TIMEOUT_MS: u32 = 800;

/// Rendering options that are not in the platform document.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Render static pods for the kubelet instead of systemd drop-ins
    #[arg(long, requires = "keepalived_image")]
    static_pod: bool,
    /// Image for haproxy's pod
    #[arg(long, value_name = "IMAGE", default_value = "docker.io/library/haproxy:2.6", value_parser = parse_image)]
    haproxy_image: String,
    /// Image for keepalived's pod
    #[arg(long, value_name = "IMAGE", value_parser = parse_image)]
    keepalived_image: Option<String>,
    /// Version of haproxy on the balancers, 2.2 or later
    #[arg(long, value_name = "VERSION", default_value = "2.6")]
    haproxy_version: HaproxyVersion,
    /// Directory to use instead of /etc on the balancers
    #[arg(long, value_name = "DIR", default_value = "/etc", value_parser = parse_absolute_path)]
    etc_dir: String,
    /// Directory to use instead of /run on the balancers
    #[arg(long, value_name = "DIR", default_value = "/run", value_parser = parse_absolute_path)]
    run_dir: String,
    /// Directory of ha-vipcheck and ha-notify on the balancers
    #[arg(long, value_name = "DIR", default_value = default_tools_dir(), value_parser = parse_absolute_path)]
    tools_dir: String,
}

/// Returns the default of `--tools-dir`, assuming that the balancers were installed like this machine: from
/// the Debian package or by `just install`.
fn default_tools_dir() -> &'static str {
    let is_packaged =
        std::env::current_exe().is_ok_and(|program| program.parent() == Some("/usr/bin".as_ref()));
    if is_packaged { "/usr/bin" } else { "/usr/local/bin" }
}

/// Accepts only absolute paths that need no quoting in any of the rendered files.
fn parse_absolute_path(text: &str) -> Result<String, String> {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "/._-+:@".contains(c);
    match text.trim_suffix('/') {
        path if path.starts_with('/') && path.chars().all(is_safe) && !path.contains("..") => {
            Ok(path.to_owned())
        }
        _ => Err("must be an absolute path of letters, digits and ._-+:@".to_owned()),
    }
}

/// Accepts only the characters of an image reference, which needs no quoting in a manifest.
fn parse_image(text: &str) -> Result<String, String> {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    let has_valid_characters = text.chars().all(|c| is_alphanumeric(c) || "/._-:@".contains(c));
    if has_valid_characters && text.starts_with(is_alphanumeric) && !text.ends_with([':', '/', '@']) {
        Ok(text.to_owned())
    } else {
        Err("not an image, such as docker.io/library/haproxy:2.6".to_owned())
    }
}

/// Major and minor version of haproxy; 2.2 or later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HaproxyVersion(u32, u32);

impl FromStr for HaproxyVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split('.').map(|part| part.parse().ok());
        match (parts.next().flatten(), parts.next().flatten()) {
            (Some(major), Some(minor)) if Self(major, minor) >= Self(2, 2) => Ok(Self(major, minor)),
            (Some(_), Some(_)) => Err("older than 2.2, the first that sends a check's headers".to_owned()),
            _ => Err("not MAJOR.MINOR, such as 2.6".to_owned()),
        }
    }
}

/// Reason why a balancer's files cannot be rendered.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SetupError {
    /// The document lacks the named value, such as `load_balancing` or a host's address.
    Missing(String),
    /// A host has no address in the IP family of one of the VIPs.
    NoAddressInFamily(String, Family),
}

impl fmt::Display for SetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(name) => write!(f, "{name} is missing"),
            Self::NoAddressInFamily(host, family) => {
                write!(f, "{host} has no {family:?} address, but a virtual address is {family:?}")
            }
        }
    }
}

impl std::error::Error for SetupError {}

/// The template variables of one balancer. The templates refer to the fields by name.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a condition in a template")]
pub(crate) struct BalancerSetup {
    pub(crate) node: String,
    pub(crate) static_pod: bool,
    /// Whether keepalived follows the track file of `ha-vipcheck --watch`, instead of running a check script.
    pub(crate) watch: bool,
    interface: String,
    port: u16,
    health_port: u16,
    vrid: u8,
    pub(crate) priority: u8,
    pub(crate) advert_ms: u32,
    /// The advert interval in seconds, without trailing zeros.
    advert_s: String,
    pub(crate) preempt: bool,
    /// Whether there are both IPv4 and IPv6 VIPs.
    dual: bool,
    families: Vec<FamilySetup>,
    servers: Vec<Server>,
    /// Whether an API server that returns must stay ready for some seconds before it gets requests.
    has_slow_rise: bool,
    /// Whether the master sends a gratuitous ARP every second.
    has_fast_garp_refresh: bool,
    pub(crate) listeners: Vec<ListenerSetup>,
    /// The ports that the listeners connect to, separated by commas.
    node_ports: String,
    /// The options with which ha-vipcheck keeps the address for the listeners, each after a space.
    fallback_options: String,
    pub(crate) backlog: Backlog,
    /// The loopback address that haproxy listens on, in URL form.
    loopback: &'static str,
    check: Check,
    pub(crate) paths: Paths,
    images: Images,
    /// Whether haproxy supports TCP keep-alive timers (2.4 and later).
    keepalive_times: bool,
    /// Whether the host is of the RHEL family, whose systemd units differ.
    el: bool,
}

/// The VIP of one IP family, and its VRRP instance.
#[derive(Debug, Serialize)]
struct FamilySetup {
    instance: &'static str,
    v6: bool,
    wildcard: &'static str,
    vip: IpAddr,
    /// `vip` and the extra VIPs of its family. They are sorted, so that swapping two of them in the document does
    /// not change the adverts.
    addresses: BTreeSet<IpAddr>,
    bits: u8,
    source: IpAddr,
    peers: Vec<IpAddr>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Server {
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
}

#[derive(Debug, Serialize)]
struct Check {
    interval_ms: u32,
    timeout_ms: u32,
    interval_s: u32,
    rise: u32,
    fall: u32,
}

#[derive(Debug, Serialize)]
struct Images {
    haproxy: String,
    keepalived: Option<String>,
}

/// Paths of files and directories on the balancer.
#[derive(Debug, Serialize)]
pub(crate) struct Paths {
    pub(crate) etc: String,
    run: String,
    tools: String,
    state: String,
    track: String,
    fifo: String,
    socket: String,
    /// Directory of the stats socket; `None` if it is under `run`.
    socket_dir: Option<String>,
    master: String,
    pidfile: String,
    ca: String,
    haproxy_dir: String,
    pub(crate) haproxy: String,
    keepalived_dir: String,
    pub(crate) keepalived: String,
}

impl BalancerSetup {
    pub(crate) fn new(platform: &Platform, name: &str, options: &Options) -> Result<Self, SetupError> {
        let missing_error = |field: &str| SetupError::Missing(field.to_owned());
        let balancing = platform.load_balancing.as_ref().ok_or_else(|| missing_error("load_balancing"))?;
        let host = platform.host(name).ok_or_else(|| missing_error(name))?;
        let families = families(platform, host)?;
        let first_family = families.first().ok_or_else(|| missing_error("network.vips"))?;
        let mut advert_s = format!("{:.2}", f64::from(balancing.advert_ms) / 1000.0);
        advert_s.truncate(advert_s.trim_end_matches('0').trim_end_matches('.').len());

        let listeners = balancing.listeners.iter().map(|listener| ListenerSetup::new(platform, listener));
        Ok(Self {
            node: name.to_owned(),
            static_pod: options.static_pod,
            watch: balancing.check.mode == CheckMode::TrackFile,
            interface: host.interface.clone().ok_or_else(|| missing_error(&format!("{name}'s interface")))?,
            port: platform.balanced_port(),
            health_port: balancing.health_port,
            vrid: balancing.vrid,
            priority: host.priority.ok_or_else(|| missing_error(&format!("{name}'s priority")))?,
            advert_ms: balancing.advert_ms,
            advert_s,
            preempt: balancing.preempt,
            dual: families.len() > 1,
            loopback: if first_family.v6 { "[::1]" } else { "127.0.0.1" },
            fallback_options: fallback_options(balancing, first_family, platform.balanced_port()),
            families,
            servers: servers(platform)?,
            has_slow_rise: platform.cluster.failover == Failover::Fast && servers(platform)?.len() > 1,
            has_fast_garp_refresh: platform.cluster.failover == Failover::Fast,
            listeners: listeners.collect::<Result<_, _>>()?,
            node_ports: listeners::node_ports(&balancing.listeners),
            backlog: Backlog::MINIMUM,
            check: Check::new(balancing),
            paths: Paths::new(balancing, options),
            images: Images {
                haproxy: options.haproxy_image.clone(),
                keepalived: options.keepalived_image.clone(),
            },
            keepalive_times: options.haproxy_version >= HaproxyVersion(2, 4),
            el: host.os.as_deref().is_some_and(is_rhel_family),
        })
    }

    /// Returns the timers of a failover to a balancer with `priority`.
    pub(crate) fn timing(&self, priority: u8) -> Timing {
        let Check { interval_ms, timeout_ms, interval_s, fall, .. } = self.check;
        let detection = if self.watch {
            Detection::Watch { interval_ms, timeout_ms, fall }
        } else {
            Detection::Script {
                interval_ms: interval_s * 1000,
                timeout_ms: SCRIPT_TIMEOUT_MS,
                fall,
                weighted: false,
            }
        };
        Timing {
            version: VrrpVersion::V3,
            advert_ms: self.advert_ms,
            priority,
            preempt: self.preempt,
            detection,
        }
    }
}

fn fallback_options(balancing: &LoadBalancing, family: &FamilySetup, port: u16) -> String {
    if balancing.listeners.is_empty() {
        return String::new();
    }
    let peer_option = |peer: &IpAddr| format!(" --peer-url https://{}/readyz", SocketAddr::new(*peer, port));
    let mut options = vec![format!(" --fallback-url http://127.0.0.1:{}/listeners", balancing.health_port)];
    options.extend(family.peers.iter().map(peer_option));
    if !family.peers.is_empty() {
        options.push(format!(" --vip {}", family.vip));
    }
    options.concat()
}

/// Returns whether `os` is of the RHEL family, such as `rhel-9`, `rocky-9.4` or `AlmaLinux 9`.
fn is_rhel_family(os: &str) -> bool {
    let os = os.to_ascii_lowercase();
    ["rhel", "red", "rocky", "alma", "centos", "oracle", "ol-", "fedora"]
        .iter()
        .any(|name| os.starts_with(name))
}

fn families(platform: &Platform, host: &Host) -> Result<Vec<FamilySetup>, SetupError> {
    let setup_for = |vip: &IpAddr| {
        let family = Family::from_address(*vip);
        let address = |host: &Host| {
            host.address(family).ok_or_else(|| SetupError::NoAddressInFamily(host.name.clone(), family))
        };
        let peer_hosts = platform.balancers().filter(|peer| peer.name != host.name);
        let v6 = vip.is_ipv6();

        Ok(FamilySetup {
            instance: if v6 { "VI_6" } else { "VI_4" },
            v6,
            wildcard: if v6 { "[::]" } else { "*" },
            vip: *vip,
            addresses: platform.all_vips().filter(|other| other.is_ipv6() == v6).collect(),
            bits: if v6 { 128 } else { 32 },
            source: address(host)?,
            peers: peer_hosts.map(address).collect::<Result<_, _>>()?,
        })
    };
    platform.network.vips.iter().map(setup_for).collect()
}

/// Returns the API servers, with the IPv4 address of those that have both families.
fn servers(platform: &Platform) -> Result<Vec<Server>, SetupError> {
    let server_for = |host: &Host| {
        let address =
            host.addresses().next().ok_or_else(|| SetupError::Missing(format!("{}'s address", host.name)))?;
        Ok(Server { name: host.name.clone(), address: (address, platform.network.api_port).into() })
    };
    platform.control_planes().map(server_for).collect()
}

impl Check {
    fn new(balancing: &LoadBalancing) -> Self {
        let platform::Check { interval_ms, rise, fall, .. } = balancing.check;
        Self {
            interval_ms,
            // Twice the interval, so that one late response on a busy machine is not a failure.
            timeout_ms: 2 * interval_ms,
            interval_s: interval_ms.div_ceil(1000),
            rise,
            fall,
        }
    }
}

impl Paths {
    fn new(balancing: &LoadBalancing, options: &Options) -> Self {
        let Options { etc_dir: etc, run_dir: run, tools_dir: tools, .. } = options;
        // Paths from the document under /etc or /run follow `--etc-dir` and `--run-dir`.
        let relocate = |path: &str| match path.strip_prefix("/run/") {
            Some(rest) => format!("{run}/{rest}"),
            None => {
                path.strip_prefix("/etc/").map_or_else(|| path.to_owned(), |rest| format!("{etc}/{rest}"))
            }
        };

        let socket = relocate(&balancing.stats_socket);
        let dir = if socket.starts_with(&format!("{run}/")) { None } else { socket.rsplit_once('/') };
        Self {
            etc: etc.clone(),
            run: run.clone(),
            tools: tools.clone(),
            state: format!("{run}/bareplane"),
            track: format!("{run}/bareplane/vip.track"),
            fifo: format!("{run}/bareplane/vrrp.fifo"),
            socket_dir: dir.map(|(dir, _)| dir.to_owned()),
            socket,
            master: format!("{run}/haproxy-master.sock"),
            pidfile: format!("{run}/haproxy.pid"),
            ca: relocate(&balancing.ca_file),
            haproxy_dir: format!("{etc}/haproxy"),
            haproxy: format!("{etc}/haproxy/haproxy.cfg"),
            keepalived_dir: format!("{etc}/keepalived"),
            keepalived: format!("{etc}/keepalived/keepalived.conf"),
        }
    }
}

#[cfg(test)]
pub(crate) fn parse_options(args: &[&str]) -> Options {
    use clap::Parser;
    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        options: Options,
    }
    TestCli::parse_from(std::iter::once(&"lb-render").chain(args)).options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_must_be_a_plain_scalar_in_yaml() {
        for image in ["lb", "r.lan:5000/a_b/lb:2.8-alpine", "lb@sha256:0a1b"] {
            assert!(parse_image(image).is_ok(), "{image}");
        }
        for image in ["", "lb: 2.8", "lb:", "lb #2", "lb\nhostPID: true", "@lb", "*lb", "{lb}"] {
            assert!(parse_image(image).is_err(), "{image}");
        }
    }

    #[test]
    fn versions_of_haproxy_are_compared_as_numbers() {
        assert!("2.10".parse::<HaproxyVersion>().unwrap() > "2.6".parse().unwrap());
        assert!("2.1".parse::<HaproxyVersion>().is_err());
        assert!("two".parse::<HaproxyVersion>().is_err());
        assert!("3.0.1".parse::<HaproxyVersion>().is_ok());
    }

    #[test]
    fn paths_that_would_need_quotes_are_refused() {
        assert_eq!(parse_absolute_path("/tmp/lab/lb1/").unwrap(), "/tmp/lab/lb1");
        for path in ["run", "/a b", "/a\"", "/a/../b", "/a#"] {
            assert!(parse_absolute_path(path).is_err(), "{path}");
        }
    }
}
