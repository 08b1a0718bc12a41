//! Writes a first document.

use std::fs::OpenOptions;
use std::io::Write;
use std::net::IpAddr;
use std::path::PathBuf;

use cidr::Cidr;
use cli::{Answer, Context, Error, Out, Result};
use quoting::yaml_string;

use crate::discover::{self, Facts};

const PLATFORM: &str = include_str!("../templates/platform.yaml");
const PIPELINE: &str = include_str!("../templates/pipeline.yaml");
const CI: &str = include_str!("../../../../tests/fixtures/examples/ci.yaml");
/// The networks for pods and for services. The first pair that no host's network overlaps is used.
const CLUSTER_NETWORKS: [[&str; 2]; 3] = [
    ["10.244.0.0/16", "10.96.0.0/16"],
    ["172.28.0.0/16", "172.29.0.0/16"],
    ["100.64.0.0/16", "100.65.0.0/16"],
];
const MAX_PARALLEL_LOGINS: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Document {
    Platform,
    Pipeline,
    Ci,
}

#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// The document to write
    #[arg(default_value = "platform")]
    document: Document,
    /// Write to FILE; `-` is standard output [default: the document's name, with .yaml]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Name of the cluster or pipeline
    #[arg(long, value_name = "NAME", default_value = "main")]
    name: String,
    /// Hosts that become balancers, as ssh reaches them
    #[arg(long, value_name = "HOST", value_delimiter = ',', requires_all = ["vip", "control_plane"])]
    lb: Vec<String>,
    /// Hosts that become control planes
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    control_plane: Vec<String>,
    /// Hosts that become workers
    #[arg(long, value_name = "HOST", value_delimiter = ',', requires = "control_plane")]
    worker: Vec<String>,
    /// A free address on the balancers' network, for the API
    #[arg(long, value_name = "ADDRESS", requires = "lb")]
    pub(crate) vip: Option<IpAddr>,
    /// User to log in as
    #[arg(long, value_name = "NAME", requires = "control_plane")]
    pub(crate) user: Option<String>,
    /// Use this ssh configuration
    #[arg(long, value_name = "FILE", requires = "control_plane")]
    pub(crate) ssh_config: Option<PathBuf>,
    /// Accept keys of new hosts; changed keys are still refused
    #[arg(long, requires = "control_plane")]
    pub(crate) accept_new: bool,
}

/// A host of the new document.
struct Host {
    name: String,
    roles: Vec<&'static str>,
    facts: Facts,
}

pub(crate) fn run(args: &InitArgs, out: &mut Out) -> Result {
    let (default_path, next_command) = match args.document {
        Document::Platform => ("platform.yaml", "cluster-up --plan"),
        Document::Pipeline => ("pipeline.yaml", "kafka-topics plan"),
        Document::Ci => ("ci.yaml", "ci-render --target gitlab --out .gitlab-ci.yml"),
    };
    let path = args.out.clone().unwrap_or_else(|| default_path.into());
    let context = format!("writing {}", path.display());
    let is_label = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if !args.name.chars().all(is_label) || !args.name.starts_with(|c: char| c.is_ascii_lowercase()) {
        return Err(Error::invalid("reading --name", "expected lower-case letters, digits and dashes"));
    }
    if args.document != Document::Platform && !args.control_plane.is_empty() {
        return Err(Error::invalid("reading arguments", "only a platform document has hosts"));
    }
    if path.as_os_str() != "-" && path.exists() {
        return Err(Error::invalid(context, "it exists").hint("name another file with --out"));
    }
    let text = match args.document {
        Document::Platform if args.control_plane.is_empty() => {
            render_platform(&args.name, &example_hosts(), "10.77.0.100".parse().ok())?
        }
        Document::Platform => render_platform(&args.name, &discover_hosts(args)?, args.vip)?,
        Document::Pipeline => PIPELINE.replace("@name@", &yaml_string(&args.name)),
        Document::Ci => CI.to_owned(),
    };
    if path.as_os_str() == "-" {
        out.write(text.as_bytes())?;
    } else {
        let file = OpenOptions::new().write(true).create_new(true).open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).context(context)?;
        let path = quoting::shell_word(&path.display().to_string());
        cli::info(format!("wrote {path}; edit it, then run: {next_command} {path}"));
    }
    Ok(Answer::Yes)
}

fn example_hosts() -> Vec<Host> {
    let hosts = [("lb1", 11), ("lb2", 12), ("cp1", 21), ("cp2", 22), ("cp3", 23), ("w1", 31)];
    let host = |(name, number): (&str, u8)| {
        let roles = match number / 10 {
            1 => vec!["lb"],
            2 => vec!["control-plane", "etcd"],
            _ => vec!["worker"],
        };
        let address = IpAddr::from([10, 77, 0, number]);
        let (user, interface, os) = ("root".to_owned(), "eth0".to_owned(), Some("debian-12".to_owned()));
        let facts = Facts {
            hostname: name.to_owned(),
            user,
            port: 22,
            os,
            interface,
            address,
            network: Cidr::enclosing(address, 24)?,
        };
        Some(Host { name: name.to_owned(), roles, facts })
    };
    hosts.into_iter().filter_map(host).collect()
}

/// Asks all hosts, and reports every one that does not answer.
fn discover_hosts(args: &InitArgs) -> Result<Vec<Host>> {
    let mut destinations: Vec<(&String, Vec<&'static str>)> = Vec::new();
    for (names, roles) in [
        (&args.lb, &["lb"][..]),
        (&args.control_plane, &["control-plane", "etcd"]),
        (&args.worker, &["worker"]),
    ] {
        for name in names {
            match destinations.iter_mut().find(|(known, _)| *known == name) {
                Some((_, known_roles)) => known_roles.extend(roles),
                None => destinations.push((name, roles.to_vec())),
            }
        }
    }
    let (mut hosts, mut errors) = (Vec::new(), Vec::new());
    for batch in destinations.chunks(MAX_PARALLEL_LOGINS) {
        let results: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> =
                batch.iter().map(|(name, _)| scope.spawn(|| discover::ask(name, args))).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        });
        for ((destination, roles), result) in batch.iter().zip(results) {
            match result {
                Ok(facts) => {
                    hosts.push(Host { name: host_name(destination, &facts), roles: roles.clone(), facts });
                }
                Err(error) => errors.push(error),
            }
        }
    }
    let last_error = errors.pop();
    errors.iter().for_each(|error| cli::warn(error.to_string()));
    last_error.map_or(Ok(hosts), Err)
}

/// Returns the first label of the destination, or of the host's own name if the destination is an address.
fn host_name(destination: &str, facts: &Facts) -> String {
    let destination = destination.rsplit('@').next().unwrap_or_default();
    let name = if destination.parse::<IpAddr>().is_ok() { &facts.hostname } else { destination };
    name.split('.').next().unwrap_or_default().to_lowercase()
}

fn render_platform(name: &str, hosts: &[Host], vip: Option<IpAddr>) -> Result<String> {
    let mut networks: Vec<_> = hosts.iter().map(|host| host.facts.network).collect();
    networks.sort_by_key(ToString::to_string);
    networks.dedup();
    let is_free = |network: &&str| {
        network.parse().is_ok_and(|network: Cidr| !networks.iter().any(|used| used.overlaps(&network)))
    };
    let [pods, services] =
        CLUSTER_NETWORKS.iter().find(|pair| pair.iter().all(is_free)).unwrap_or(&CLUSTER_NETWORKS[0]);
    let cluster_networks = if networks.iter().all(|network| network.address().is_ipv6()) {
        "pod_cidr6: fd00:244::/56\n  service_cidr6: fd00:96::/112".to_owned()
    } else {
        format!("pod_cidr: {pods}\n  service_cidr: {services}")
    };
    let balancing = vip.map(|vip| {
        let is_shared = hosts.iter().any(|host| host.roles.contains(&"lb") && host.roles.contains(&"control-plane"));
        format!(
            "  # The address of the API, which one balancer holds at a time. No machine may have it.\n  vips: [{}]\n\n\
             load_balancing:\n  # The VRRP router ID, unique on the network segment.\n  vrid: 51\n{}",
            yaml_string(&vip.to_string()),
            if is_shared { "  # The API servers have port 6443 on the same hosts.\n  port: 8443\n" } else { "" }
        )
    });
    let first = &hosts[0].facts;
    let networks: Vec<_> = networks.iter().map(|network| yaml_string(&network.to_string())).collect();
    let text = PLATFORM
        .replace("@name@", &yaml_string(name))
        .replace("@node_cidrs@", &networks.join(", "))
        .replace("@cluster_networks@", &cluster_networks)
        .replace("@balancing@\n", &balancing.unwrap_or_default())
        .replace("@ssh@", &render_ssh(first))
        .replace("@hosts@\n", &hosts.iter().map(|host| render_host(host, first)).collect::<String>());
    let problems = platform::parse(&text).err().unwrap_or_default();
    if problems.is_empty() {
        return Ok(text);
    }
    let reasons = problems.iter().map(|problem| format!("{}: {}", problem.path, problem.message));
    Err(Error::invalid_all("describing the hosts", reasons))
}

fn render_ssh(facts: &Facts) -> String {
    format!("{{user: {}, port: {}}}", yaml_string(&facts.user), facts.port)
}

fn render_host(Host { name, roles, facts }: &Host, defaults: &Facts) -> String {
    let key = if facts.address.is_ipv4() { "ip" } else { "ip6" };
    let os = facts.os.as_ref().map(|os| format!(", os: {}", yaml_string(os))).unwrap_or_default();
    let ssh = if render_ssh(facts) == render_ssh(defaults) {
        String::new()
    } else {
        format!(", ssh: {}", render_ssh(facts))
    };
    let [name, address, interface] =
        [name, &facts.address.to_string(), &facts.interface].map(|text| yaml_string(text));
    format!(
        "  - {{name: {name}, roles: [{}], {key}: {address}, interface: {interface}{os}{ssh}}}\n",
        roles.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_optional_section_is_valid_once_it_is_uncommented() {
        let text = render_platform("shop", &example_hosts(), "10.77.0.100".parse().ok()).unwrap();
        let uncomment = |line: &str| {
            line.strip_prefix('#')
                .filter(|rest| !rest.starts_with(' ') || rest.starts_with("  "))
                .unwrap_or(line)
                .to_owned()
        };
        let platform = platform::parse(&text.lines().map(uncomment).collect::<Vec<_>>().join("\n")).unwrap();
        assert!(
            platform.monitoring.is_some() && platform.logging.is_some() && platform.image_updates.is_some()
        );
        assert!(!platform.addons.is_empty());
    }

    #[test]
    fn cluster_networks_avoid_those_of_the_hosts() {
        let mut hosts = example_hosts().split_off(2);
        for host in &mut hosts {
            host.facts.network = "10.0.0.0/8".parse().unwrap();
        }
        assert!(render_platform("shop", &hosts, None).unwrap().contains("pod_cidr: 172.28.0.0/16"));
    }

    #[test]
    fn pipeline_is_valid() {
        assert_eq!(pipeline::parse(&PIPELINE.replace("@name@", "shop")).unwrap().name, "shop");
    }
}
