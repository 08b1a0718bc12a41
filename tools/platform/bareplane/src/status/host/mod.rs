//! The subcommand `probe`: runs the checks of this host side by side, and prints a record for each as it ends.

mod commands;
mod machine;
mod system;

use std::sync::mpsc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Input, Out, Result};
use cluster_records::ProbeResult;
use platform::{Platform, Role};
use serde::{Deserialize, Serialize};

use super::line::Line;
use super::probes::Probe;

const MAX_SETTINGS_BYTES: u64 = 16 << 20;

#[derive(Debug, clap::Args)]
pub(crate) struct ProbeArgs {
    /// The settings that `status` sends; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    settings: Input,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
}

/// The caller of the checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Caller {
    #[default]
    Status,
    /// The timer of the control plane that reports for the cluster.
    Reporter,
    /// The timer of any other host.
    Standby,
}

/// What a host needs to know. It may have another release than the caller, so each field has a default.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Settings {
    pub(super) caller: Caller,
    pub(super) commands: String,
    /// The sections of the document that the commands read, as JSON.
    pub(super) document: String,
    pub(super) balancers: Vec<String>,
    /// The hosts with a kubelet.
    pub(super) nodes: Vec<String>,
    /// The hosts that run only a kubelet.
    pub(super) workers: Vec<String>,
    /// The control planes that check the whole cluster.
    pub(super) observers: Vec<String>,
    pub(super) bmc_poller: Option<String>,
    pub(super) node_checks: String,
    pub(super) stats_socket: String,
    pub(super) backup_dir: String,
    pub(super) vips: Vec<String>,
    pub(super) urls: Vec<String>,
    pub(super) log_servers: Vec<String>,
    pub(super) tls_endpoints: Vec<String>,
    pub(super) timeout_ms: u64,
    /// The time after which a check reports a peer as dead.
    pub(super) check_timeout_ms: u64,
}

impl Settings {
    pub(super) fn new(
        platform: &Platform,
        caller: Caller,
        commands: &str,
        [timeout, check_timeout]: [Duration; 2],
    ) -> Result<Self> {
        let names = |is_selected: &dyn Fn(&platform::Host) -> bool| -> Vec<_> {
            platform.hosts.iter().filter(|host| is_selected(host)).map(|host| host.name.clone()).collect()
        };
        let control_planes = names(&|host| host.has_role(Role::ControlPlane));
        let is_timer = caller != Caller::Status;
        let calico = if platform.cluster.cni.is_some() { ",calico" } else { "" };
        let millis = |time: Duration| time.as_millis().try_into().unwrap_or(u64::MAX);

        Ok(Self {
            caller,
            commands: commands.to_owned(),
            document: reduced_document(platform)?,
            balancers: names(&|host| host.has_role(Role::Lb)),
            nodes: names(&|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker)),
            workers: names(&|host| matches!(host.roles[..], [Role::Worker | Role::Monitor])),
            observers: if is_timer {
                control_planes
            } else {
                super::probes::observers(platform).into_iter().map(str::to_owned).collect()
            },
            bmc_poller: platform.bmc_poller().map(|host| host.name.clone()),
            node_checks: format!("nodes,versions,addresses,vip,api,coredns,time{calico}"),
            stats_socket: platform
                .load_balancing
                .as_ref()
                .map_or_default(|balancing| balancing.stats_socket.clone()),
            backup_dir: platform.cluster.backup.dir.clone(),
            vips: platform.network.vips.iter().map(ToString::to_string).collect(),
            urls: platform.monitoring.as_ref().map_or_default(|monitoring| monitoring.urls.clone()),
            // Only the operator has a login with which to search the logs.
            log_servers: if is_timer && platform.logging.is_some() {
                platform.endpoints.elasticsearch.clone()
            } else {
                Vec::new()
            },
            tls_endpoints: platform.tls_endpoints(),
            timeout_ms: millis(timeout),
            check_timeout_ms: millis(check_timeout),
        })
    }

    pub(super) fn connect_timeout(&self) -> Duration {
        Duration::from_millis((self.check_timeout_ms * 3 / 5).clamp(100, 5000))
    }
}

/// Returns the sections of the document that the commands read, as JSON.
fn reduced_document(platform: &Platform) -> Result<String> {
    const SECTIONS: [&str; 6] = ["version", "cluster", "network", "load_balancing", "hosts", "logins"];

    let mut reduced = platform.without_addons();
    // An off-site store is not valid without its login. That has only the location of the secret.
    reduced.logins.retain(|name, _| name == "backup");

    let mut document = serde_json::to_value(reduced).invalid("printing the document")?;
    if let Some(sections) = document.as_object_mut() {
        sections.retain(|name, _| SECTIONS.contains(&name.as_str()));
    }
    Ok(document.to_string())
}

/// A host and its settings.
#[derive(Clone)]
pub(super) struct Prober {
    pub(super) host: String,
    pub(super) settings: Settings,
}

type Check = (&'static str, fn(&Prober) -> Probe);

impl Prober {
    pub(super) fn checks(&self) -> Vec<Check> {
        let Settings { caller, balancers, nodes, workers, observers, bmc_poller, .. } = &self.settings;
        let is_observer = observers.contains(&self.host);
        let is_poller = bmc_poller.as_ref() == Some(&self.host);
        let reports = is_observer && *caller != Caller::Standby;
        let is_status = *caller == Caller::Status;
        let checks: [(bool, Check); 22] = [
            (true, ("units", system::units)),
            (true, ("ages", system::ages)),
            (true, ("disks", system::disks)),
            (true, ("shippers", system::shippers)),
            (true, ("steps", system::steps)),
            (true, ("operation", system::operation)),
            (true, ("firewall", system::firewall)),
            (true, ("machine", machine::check)),
            (!workers.contains(&self.host), ("components", commands::components)),
            (!self.settings.log_servers.is_empty(), ("log-servers", commands::log_servers)),
            (balancers.contains(&self.host), ("haproxy", commands::haproxy)),
            (balancers.contains(&self.host), ("vip", commands::vip)),
            (is_observer, ("etcd", commands::etcd)),
            (is_observer, ("nodes", commands::nodes)),
            (reports, ("objects", commands::objects)),
            (reports && !self.settings.urls.is_empty(), ("urls", commands::urls)),
            (reports && is_status, ("redundancy", commands::redundancy)),
            (reports && !self.settings.tls_endpoints.is_empty(), ("tls", commands::tls)),
            (nodes.contains(&self.host), ("certificates", commands::certificates)),
            (nodes.contains(&self.host), ("pods", system::pods)),
            (is_poller, ("hardware", commands::hardware)),
            (is_poller && !is_status, ("machine-limits", commands::machine_limits)),
        ];
        checks.into_iter().filter(|(is_wanted, _)| *is_wanted).map(|(_, check)| check).collect()
    }

    /// Returns the results in the order in which they end, up to the time limit.
    pub(super) fn run(&self) -> impl Iterator<Item = (&'static str, Probe)> + use<> {
        let (sender, receiver) = mpsc::channel();
        for (name, check) in self.checks() {
            // A thread that hangs in a dead file system must not hold up the others, so none is joined.
            let prober = self.clone();
            let sender = sender.clone();
            std::thread::spawn(move || sender.send((name, check(&prober))));
        }

        // The commands have been ended by then.
        let deadline =
            Instant::now() + Duration::from_millis(self.settings.timeout_ms) + Duration::from_secs(2);
        std::iter::from_fn(move || {
            receiver.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok()
        })
    }
}

pub(super) fn to_record(check: &str, probe: Probe) -> ProbeResult {
    let mut result = ProbeResult { check: check.to_owned(), status: probe.status, ..ProbeResult::default() };
    for line in probe.lines {
        match line {
            Line::Record(record) => result.records.push(record),
            Line::Damaged(text) | Line::Hint(text) | Line::Text(text) => result.messages.push(text),
        }
    }

    if let Some(defect) = probe.defect {
        result.messages.push(format!("bareplane: {defect}"));
        result.status = result.status.max(Some(2));
    }

    result
}

pub(crate) fn run(args: &ProbeArgs, out: &mut Out) -> Result {
    let settings = args.settings.parse_json(MAX_SETTINGS_BYTES, |text| serde_json::from_slice(text))?;
    let host = cli::host_name(args.host.as_deref())?;
    let prober = Prober { host, settings };

    for (name, probe) in prober.run() {
        out.emit(&to_record(name, probe))?;
        out.flush()?;
    }
    Ok(Answer::Yes)
}
