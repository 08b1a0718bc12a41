//! Writes a first document.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use cli::{Answer, Context, Error, Out, Result};
use platform::SetupProblem;
use values::cidr::Cidr;
use values::quoting::yaml_string;

use crate::discover::{self, Facts, Link, RootAccess};
use crate::init_ci;
use crate::init_pipeline::{self, PipelineArgs};

const PLATFORM: &str = include_str!("../templates/platform.yaml");
const SECTIONS: &str = include_str!("../templates/sections.yaml");
const UPKEEP: &str = include_str!("../templates/upkeep.yaml");
pub(crate) const SCAN_POLICY: &str = include_str!("../templates/scan-policy.yaml");
pub(crate) const SCAN_POLICY_FILE: &str = "scan-policy.yaml";
/// The networks for pods and for services. The first pair that no host's network overlaps is used.
const CLUSTER_NETWORKS: [[&str; 2]; 3] = [
    ["10.244.0.0/16", "10.96.0.0/16"],
    ["172.28.0.0/16", "172.29.0.0/16"],
    ["100.64.0.0/16", "100.65.0.0/16"],
];
const MAX_PARALLEL_LOGINS: usize = 50;
const SUDO_VARIABLE: &str = "BAREPLANE_SUDO_PASSWORD";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Document {
    Platform,
    Pipeline,
    Ci,
    ScanPolicy,
}

#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// The document to write
    #[arg(default_value = "platform")]
    document: Document,
    /// Write to FILE; `-` is standard output [default: the document's name, with .yaml]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Name of the cluster, pipeline or Java module
    #[arg(long, value_name = "NAME", default_value = "main")]
    name: String,
    /// Switch on add-ons, TLS, hardening, monitoring, logging, image updates and off-site backups, and write a scan policy too
    #[arg(long)]
    full: bool,
    /// Hosts that become balancers, as ssh reaches them
    #[arg(long, value_name = "HOST", value_delimiter = ',', requires_all = ["vip", "control_plane"])]
    lb: Vec<String>,
    /// Hosts that become control planes: `[USER@]HOST[:PORT]`, or an alias of ssh
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    control_plane: Vec<String>,
    /// Hosts that become workers
    #[arg(long, value_name = "HOST", value_delimiter = ',', requires = "control_plane")]
    worker: Vec<String>,
    /// A free address on the balancers' network, for the API
    #[arg(long, value_name = "ADDRESS", requires = "lb")]
    pub(crate) vip: Option<IpAddr>,
    /// The cluster's networks, if the hosts have several [default: that of --vip, else that on which ssh arrives]
    #[arg(long, value_name = "CIDR", value_delimiter = ',', requires = "control_plane")]
    node_cidr: Vec<Cidr>,
    /// User to log in as
    #[arg(long, value_name = "NAME", requires = "control_plane")]
    pub(crate) user: Option<String>,
    /// Use this ssh configuration
    #[arg(long, value_name = "FILE", requires = "control_plane")]
    pub(crate) ssh_config: Option<PathBuf>,
    /// Accept keys of new hosts; changed keys are still refused
    #[arg(long, requires = "control_plane")]
    pub(crate) accept_new: bool,
    #[command(flatten)]
    pipeline: PipelineArgs,
}

/// A host of the new document.
struct Host {
    name: String,
    /// The name or address by which ssh reached it, without a user.
    destination: String,
    roles: Vec<&'static str>,
    facts: Facts,
}

/// Refuses two mistakes for which the parser's own hints would mislead.
pub(crate) fn check_arguments(argv: &[OsString]) -> Result<()> {
    let words: Vec<_> = argv.iter().map(|word| word.to_string_lossy()).collect();
    let refuse = |reason: String, hint: String| Err(Error::invalid("reading arguments", reason).hint(hint));
    for (index, word) in words.iter().enumerate() {
        let (option, value) =
            word.split_once('=').map_or((&**word, None), |(option, value)| (option, Some(value)));
        if matches!(option, "--master" | "--masters") {
            return refuse(format!("no such option: {option}"), "use --control-plane".to_owned());
        }

        let is_host = |word: &&str| !word.starts_with('-') && !["platform", "pipeline", "ci"].contains(word);
        let following = words[index + 1..].iter().map(|word| &**word).take_while(is_host);
        let hosts: Vec<_> = value.into_iter().chain(following).map(|host| host.trim_matches(',')).collect();

        if matches!(option, "--lb" | "--control-plane" | "--worker") && hosts.len() > 1 {
            return refuse(
                format!("{option} takes one list"),
                format!("use commas: {option} {}", hosts.join(",")),
            );
        }
    }

    Ok(())
}

pub(crate) fn run(args: &InitArgs, out: &mut Out) -> Result {
    let (default_path, next_command) = match args.document {
        Document::Platform => ("platform.yaml", "cluster-up plan"),
        Document::Pipeline => ("pipeline.yaml", "kafka-topics plan"),
        Document::Ci => ("ci.yaml", "ci-render --target gitlab --out .gitlab-ci.yml"),
        Document::ScanPolicy => (SCAN_POLICY_FILE, "img-scan IMAGE | scan-gate"),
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
    if args.document != Document::Pipeline && args.pipeline.url.is_some() {
        return Err(Error::invalid("reading arguments", "--url is for `init pipeline`"));
    }

    let lacks_workers = !args.control_plane.is_empty() && args.worker.is_empty();
    if args.full && (args.document != Document::Platform || lacks_workers) {
        return Err(Error::invalid(
            "reading arguments",
            "--full is for a platform with at least one --worker",
        ));
    }

    if args.document == Document::Ci {
        return init_ci::run(&args.name, &path, out);
    }
    if path.as_os_str() != "-" && path.exists() {
        return Err(Error::invalid(context, "it exists").hint("name another file with --out"));
    }

    let text = match args.document {
        Document::Platform if args.control_plane.is_empty() => {
            let hosts = example_hosts();
            let text = render_platform(&args.name, &hosts, "10.77.0.100".parse().ok(), &[])?;
            with_sections(&text, &hosts, args.full)
        }
        Document::Platform => {
            let mut hosts = discover_hosts(args)?;
            choose_network(&mut hosts, args)?;
            let text = render_platform(&args.name, &hosts, args.vip, &login_method(args, &path)?)?;
            warn_of_missing_settings(&hosts, &text);
            with_sections(&text, &hosts, args.full)
        }
        Document::Pipeline => init_pipeline::render(&args.name, &args.pipeline)?,
        Document::Ci => unreachable!("init_ci writes it"),
        Document::ScanPolicy => SCAN_POLICY.to_owned(),
    };

    if path.as_os_str() == "-" {
        out.write(text.as_bytes())?;
    } else {
        create_file(&path, &text)?;
        let policy = path.with_file_name(SCAN_POLICY_FILE);
        if args.full && !policy.exists() {
            create_file(&policy, SCAN_POLICY)?;
            cli::info(format!("wrote {}, for image-pipeline", policy.display()));
        }

        let path = values::quoting::shell_word(&path.display().to_string());
        let review =
            if args.control_plane.is_empty() && args.pipeline.url.is_none() { "edit" } else { "read" };
        cli::info(format!("wrote {path}; {review} it, then run: {next_command} {path}"));
        if args.document == Document::Platform {
            cli::info(format!("to apply that plan: cluster-up apply {path}"));
        }
    }

    Ok(Answer::Yes)
}

pub(crate) fn create_file(path: &Path, text: &str) -> Result<()> {
    let file = OpenOptions::new().write(true).create_new(true).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).context(format!("writing {}", path.display()))
}

/// Returns the entries of `defaults.ssh` with which other commands log in as `init` did.
fn login_method(args: &InitArgs, document: &Path) -> Result<Vec<String>> {
    let Some(config) = &args.ssh_config else { return Ok(vec!["by_name: true".to_owned()]) };
    let config = std::path::absolute(config).invalid("reading --ssh-config")?;
    let document = std::path::absolute(document).ok().filter(|_| document != Path::new("-"));
    let relative =
        document.as_deref().and_then(Path::parent).and_then(|directory| config.strip_prefix(directory).ok());
    Ok(vec![format!("config: {}", yaml_string(&relative.unwrap_or(&config).to_string_lossy()))])
}

/// Names what cluster-up will need, but the hosts could not tell.
fn warn_of_missing_settings(hosts: &[Host], document: &str) {
    let names = |access| {
        let names: Vec<_> =
            hosts.iter().filter(|host| host.facts.root_access == access).map(|host| &host.name).collect();
        if names.is_empty() { None } else { Some(crate::abridged(&names)) }
    };
    if let Some(names) = names(RootAccess::SudoWithPassword) {
        cli::warn_with_hint(
            format!("sudo needs a password on {names}"),
            format!("set the variable {SUDO_VARIABLE}, or name a file as ssh.sudo_password"),
        );
    }

    if let Some(names) = names(RootAccess::None) {
        cli::warn_with_hint(
            format!("the user is not root, and there is no sudo on {names}"),
            "use --user root, or install sudo",
        );
    }
    for SetupProblem { problem, .. } in platform::setup_problems(document) {
        cli::warn_with_hint(
            format!("{}: {}", problem.path, problem.message),
            problem.hint.unwrap_or("edit the document".to_owned()),
        );
    }
}

fn example_hosts() -> Vec<Host> {
    let hosts = [("lb1", 11), ("lb2", 12), ("cp1", 21), ("cp2", 22), ("cp3", 23), ("w1", 31), ("w2", 32)];
    let host = |(name, number): (&str, u8)| {
        let roles = match number / 10 {
            1 => vec!["lb"],
            2 => vec!["control-plane", "etcd"],
            _ => vec!["worker"],
        };

        let address = IpAddr::from([10, 77, 0, number]);
        let user = "root".to_owned();
        let interface = "eth0".to_owned();
        let os = Some("debian-12".to_owned());
        let facts = Facts {
            hostname: name.to_owned(),
            user,
            root_access: RootAccess::Login,
            port: 22,
            server_port: 22,
            is_enforcing_selinux: false,
            os,
            links: vec![Link { interface, address, network: Cidr::enclosing(address, 24)? }],
        };
        Some(Host { name: name.to_owned(), destination: name.to_owned(), roles, facts })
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

    let mut hosts = Vec::new();
    let mut errors = Vec::new();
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
                    hosts.push(Host {
                        name: host_name(destination, &facts),
                        destination: discover::host_and_port(destination).0.to_owned(),
                        roles: roles.clone(),
                        facts,
                    });
                }
                Err(error) => errors.push(error),
            }
        }
    }

    let last_error = errors.pop();
    for error in &errors {
        cli::warn(error.to_string());
    }
    last_error.map_or(Ok(hosts), Err)
}

fn choose_network(hosts: &mut [Host], args: &InitArgs) -> Result<()> {
    let other = discover::choose_links(
        &mut hosts.iter_mut().map(|host| &mut host.facts).collect::<Vec<_>>(),
        &args.node_cidr,
    );
    if args.node_cidr.is_empty() {
        if args.vip.is_none()
            && let Some(other) = other
        {
            let Link { interface, network, .. } = &hosts[0].facts.links[0];
            cli::warn_with_hint(
                format!("the cluster gets {network} on {interface}, but the hosts also share {other}"),
                format!("for that network, run init with --node-cidr {other}"),
            );
        }
        return Ok(());
    }

    let is_outside =
        |host: &&Host| !args.node_cidr.iter().any(|network| network.contains(host.facts.links[0].address));
    match hosts.iter().filter(is_outside).map(|host| &host.name).collect::<Vec<_>>() {
        names if names.is_empty() => Ok(()),
        names => Err(Error::invalid(
            "reading --node-cidr",
            format!("no address in it on {}", crate::abridged(&names)),
        )),
    }
}

/// Returns the first label of the destination, or of the host's own name if the destination is an address or forwards
/// a port to it.
fn host_name(destination: &str, facts: &Facts) -> String {
    let (host, port) = discover::host_and_port(destination);
    let is_forwarded = port.is_some_and(|port| port != facts.server_port);
    let name = if is_forwarded || host.parse::<IpAddr>().is_ok() { &facts.hostname } else { host };
    name.split('.').next().unwrap_or_default().to_lowercase()
}

/// The firewall knows the port to which ssh connects. Behind a forwarded one, sshd listens on another.
fn render_firewall(hosts: &[Host]) -> String {
    let forwarded = hosts.iter().map(|host| &host.facts).filter(|facts| facts.port != facts.server_port);
    let entries: BTreeSet<_> =
        forwarded.map(|facts| format!("{{port: {}/tcp}}", facts.server_port)).collect();
    if entries.is_empty() {
        return "#firewall:\n#  open: [{port: 9100/tcp, allow: [10.1.0.0/16]}]\n".to_owned();
    }
    format!(
        "firewall:\n  # For sshd, behind the forwarded port.\n  open: [{}]\n",
        Vec::from_iter(entries).join(", ")
    )
}

fn render_platform(
    name: &str,
    hosts: &[Host],
    vip: Option<IpAddr>,
    login_method: &[String],
) -> Result<String> {
    let mut networks: Vec<_> = hosts.iter().map(|host| host.facts.links[0].network).collect();
    networks.sort_by_key(ToString::to_string);
    networks.dedup();

    let is_free = |network: &&str| {
        let mut links = hosts.iter().flat_map(|host| &host.facts.links);
        network.parse().is_ok_and(|network: Cidr| !links.any(|link| link.network.overlaps(&network)))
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

    let site_balancer =
        "  # Your own balancer for the API. Several control planes need it.\n#  api_endpoint: k8s.lan:6443\n";
    let has_selinux = hosts.iter().any(|host| host.roles.contains(&"lb") && host.facts.is_enforcing_selinux);
    let selinux = "  # Lets haproxy and keepalived work while SELinux is enforced.\n  selinux: configure\n";
    let first = &hosts[0].facts;
    let networks: Vec<_> = networks.iter().map(|network| yaml_string(&network.to_string())).collect();
    let text = PLATFORM
        .replace("@name@", &yaml_string(name))
        .replace("@node_cidrs@", &networks.join(", "))
        .replace("@cluster_networks@", &cluster_networks)
        .replace("@balancing@\n", balancing.as_deref().unwrap_or(site_balancer))
        .replace("@ssh@", &format!("{{{}}}", [&login_entries(first), login_method].concat().join(", ")))
        .replace("@selinux@\n", if has_selinux { selinux } else { "" })
        .replace("@firewall@\n", &render_firewall(hosts))
        .replace("@hosts@\n", &hosts.iter().map(|host| render_host(host, first)).collect::<String>());

    let problems = platform::parse(&text).err().unwrap_or_default();
    if problems.is_empty() {
        return Ok(text);
    }

    let reasons = problems.iter().map(|problem| format!("{}: {}", problem.path, problem.message));
    Err(Error::invalid_all("describing the hosts", reasons))
}

/// Returns the value of `node_logins`, with a line for each worker that is no control plane.
fn node_logins(hosts: &[Host]) -> String {
    let mut lines = Vec::new();
    for host in
        hosts.iter().filter(|host| host.roles.contains(&"worker") && !host.roles.contains(&"control-plane"))
    {
        let name = &host.name;
        let variable = name.to_uppercase().replace(['-', '.'], "_");
        lines.push(format!(
            "\n        \"{name}\": {{user: \"{name}\", password: \"env:BACKUP_KEY_{variable}\"}}"
        ));
    }

    if lines.is_empty() { " {}".to_owned() } else { lines.concat() }
}

/// Adds the optional keys and sections, in effect or as comments.
fn with_sections(platform: &str, hosts: &[Host], are_enabled: bool) -> String {
    let prefix = |line: &str| {
        if are_enabled || line.is_empty() || line.trim_start().starts_with('#') { "" } else { "#" }
    };
    let render =
        |text: &str| text.lines().map(|line| format!("{}{line}\n", prefix(line))).collect::<String>();
    platform.replace("# @upkeep@\n", &render(&UPKEEP.replace("@node_logins@", &node_logins(hosts))))
        + &render(&SECTIONS.replace("@release@", env!("CARGO_PKG_VERSION")))
}

fn login_entries(facts: &Facts) -> Vec<String> {
    let mut entries = vec![format!("user: {}", yaml_string(&facts.user)), format!("port: {}", facts.port)];
    if facts.root_access != RootAccess::Login {
        entries.push("sudo: true".to_owned());
    }
    if facts.root_access == RootAccess::SudoWithPassword {
        entries.push(format!("sudo_password: \"env:{SUDO_VARIABLE}\""));
    }
    entries
}

fn render_host(Host { name, destination, roles, facts }: &Host, defaults: &Facts) -> String {
    let link = &facts.links[0];
    let key = if link.address.is_ipv4() { "ip" } else { "ip6" };
    let os = facts.os.as_ref().map_or_default(|os| format!(", os: {}", yaml_string(os)));
    let inherited = login_entries(defaults);
    let mut login = login_entries(facts);
    login.retain(|entry| !inherited.contains(entry));
    if facts.root_access == RootAccess::Login && defaults.root_access != RootAccess::Login {
        login.push("sudo: false".to_owned());
    }

    if destination != name {
        login.push(format!("host: {}", yaml_string(destination)));
    }

    let ssh = if login.is_empty() { String::new() } else { format!(", ssh: {{{}}}", login.join(", ")) };
    let [name, address, interface] =
        [name, &link.address.to_string(), &link.interface].map(|text| yaml_string(text));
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
        let text = with_sections(
            &render_platform("shop", &example_hosts(), "10.77.0.100".parse().ok(), &[]).unwrap(),
            &example_hosts(),
            false,
        );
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
        assert!(!platform.addons.is_empty() && platform.offsite().is_some());
        assert!(platform.offsite().unwrap().node_logins.keys().eq(["w1", "w2"]));
    }

    /// After a change of the template's versions, tests/slow-oracles/default-versions must pass again.
    #[test]
    fn the_versions_are_those_that_have_run_together() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/slow-oracles/default-versions.json");
        let record: serde_json::Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        let text = render_platform("shop", &example_hosts(), "10.77.0.100".parse().ok(), &[]).unwrap();
        let cluster = platform::parse(&text).unwrap().cluster;

        assert_eq!(record["kubernetes"], cluster.kubernetes);
        assert_eq!(record["calico"], cluster.cni.unwrap().calico);
        let containerd_minor = record["containerd"].as_str().unwrap().rsplit_once('.').unwrap().0;
        assert_eq!(containerd_minor, cluster.runtime.unwrap().containerd);
    }

    /// Beside the site's facts, the template chooses versions and sizes. None of them protects anything.
    #[test]
    fn the_required_keys_give_the_same_cluster() {
        let text = render_platform("shop", &example_hosts(), "10.77.0.100".parse().ok(), &[]).unwrap();
        let of_init = platform::parse(&with_sections(&text, &example_hosts(), false)).unwrap();

        let written = serde_json::json!(of_init);
        let required = serde_json::json!({
            "version": 1,
            "cluster": {"name": "shop", "kubernetes": of_init.cluster.kubernetes},
            "network": written["network"],
            "load_balancing": {"vrid": 51},
            "defaults": written["defaults"],
            "hosts": written["hosts"],
        });

        let by_hand = platform::parse(&required.to_string()).unwrap();

        let keys: Vec<_> =
            platform::changes(&by_hand, &of_init).into_iter().map(|change| change.key).collect();
        let choices =
            ["packages", "cluster.cni", "cluster.runtime", "cluster.failover", "cluster.max_open_files"];
        assert_eq!(keys, choices);
        assert!(by_hand.firewall.is_some() && by_hand.cluster.encryption.is_some());
    }

    #[test]
    fn cluster_networks_avoid_those_of_the_hosts() {
        let mut hosts = example_hosts().split_off(2);
        let address = "10.96.0.7".parse().unwrap();
        let network = "10.96.0.0/24".parse().unwrap();
        hosts[3].facts.links.push(Link { interface: "eth1".into(), address, network });
        assert!(render_platform("shop", &hosts, None, &[]).unwrap().contains("pod_cidr: 172.28.0.0/16"));
    }

    #[test]
    fn each_host_is_reached_as_init_reached_it() {
        let mut hosts = example_hosts().split_off(2);
        hosts[0].facts.root_access = RootAccess::SudoWithPassword;
        hosts[0].facts.user = "ops".to_owned();
        hosts[1].destination = discover::host_and_port("ssh://root@CP2.lan:22").0.to_owned();
        hosts[2].destination = discover::host_and_port("root@fd00::3").0.to_owned();

        let text = render_platform("shop", &hosts, None, &["by_name: true".to_owned()]).unwrap();
        let logins: Vec<_> = platform::parse(&text).unwrap().host_entries().map(|host| host.ssh).collect();
        let lines = logins.iter().map(|ssh| {
            format!(
                "{}@{} {} {}",
                ssh.user.as_ref().unwrap(),
                ssh.host.as_ref().unwrap(),
                ssh.sudo,
                ssh.sudo_password.is_some()
            )
        });

        assert_eq!(
            lines.collect::<Vec<_>>(),
            [
                "ops@cp1 true true",
                "root@CP2.lan false false",
                "root@fd00::3 false false",
                "root@w1 false false",
                "root@w2 false false"
            ]
        );
    }

    #[test]
    fn hints_at_commas_and_at_the_option_for_control_planes() {
        let hint = |line: &str| {
            let argv: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            check_arguments(&argv).err().and_then(|error| error.hint_text().map(str::to_owned))
        };
        assert_eq!(hint("--worker=a, b c --vip d").unwrap(), "use commas: --worker a,b,c");
        assert_eq!(hint("--master a").unwrap(), "use --control-plane");
        assert_eq!(hint("--control-plane a,b platform --name c"), None);
    }
}
