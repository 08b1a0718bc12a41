//! Takes a snapshot of a live cluster by querying its API servers concurrently.

use std::net::{IpAddr, SocketAddr};
use std::thread::{self, ScopedJoinHandle};
use std::time::{Instant, SystemTime};

use cli::{Context, Error};
use fault::{Fault, FaultKind};
use kubernetes::{
    Client, Config, DaemonSet, Deployment, EndpointSlice, Health, IpPool, Lease, Node, Service, Version,
};
use platform::Platform;

use crate::CheckGroup;

const KUBE_SYSTEM_PATH: &str = "/api/v1/namespaces/kube-system";

/// Names of the cluster DNS service, in kubeadm and in kubespray.
pub(crate) const DNS_SERVICE_NAMES: [&str; 2] = ["kube-dns", "coredns"];

/// The result of one request to the Kubernetes API.
pub(crate) type FetchResult<T> = Result<T, FetchError>;

/// A failed or skipped API request.
#[derive(Clone, Debug, Default)]
pub(crate) struct FetchError {
    /// The error message for findings.
    pub(crate) message: String,
    /// Whether the object is known not to exist.
    pub(crate) is_not_found: bool,
}

/// The cluster state that the checks evaluate. Objects that no selected check needs are not fetched.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) nodes: FetchResult<Vec<Node>>,
    pub(crate) leases: FetchResult<Vec<Lease>>,
    pub(crate) coredns: FetchResult<Deployment>,
    pub(crate) dns_service: FetchResult<Service>,
    pub(crate) dns_endpoints: FetchResult<Vec<EndpointSlice>>,
    pub(crate) calico: FetchResult<DaemonSet>,
    pub(crate) pools: FetchResult<Vec<IpPool>>,
    /// The API server of each control plane, reached at the host's own address.
    pub(crate) servers: Vec<ApiServer>,
    /// The API server behind each virtual address, and behind the site's own balancer.
    pub(crate) vips: Vec<ApiServer>,
    /// The local time at which the leases were read.
    pub(crate) taken_at: SystemTime,
}

/// The state of the API server at one address.
#[derive(Clone, Debug)]
pub(crate) struct ApiServer {
    /// The host name or the virtual address.
    pub(crate) name: String,
    /// The base URL of the requests.
    pub(crate) url: String,
    pub(crate) health: FetchResult<Health>,
    pub(crate) version: FetchResult<Version>,
    /// The server's `Date` header and the local time at that moment; `None` if the server sent none.
    pub(crate) date: Option<(SystemTime, SystemTime)>,
}

impl Snapshot {
    /// Also returns the client of the API server that has answered.
    pub(crate) fn fetch(
        config: &Config,
        platform: &Platform,
        groups: &[CheckGroup],
        deadline: Instant,
    ) -> cli::Result<(Self, Client)> {
        let default_client = Client::new(config).context("reading the kubeconfig")?;
        let port = platform.network.api_port;
        let servers: Vec<_> = platform
            .control_planes()
            .filter_map(|host| Some((host.name.clone(), server_url(host.addresses().next()?, port))))
            .collect();
        let balanced_port = platform.balanced_port();
        let mut vips: Vec<_> = platform
            .network
            .vips
            .iter()
            .map(|vip| (vip.to_string(), server_url(*vip, balanced_port)))
            .collect();

        if let Some((host, port)) = platform.api_endpoint() {
            let url = host
                .parse()
                .map_or_else(|_| format!("https://{host}:{port}"), |address| server_url(address, port));
            vips.retain(|(_, vip_url)| platform.has_balancers() && *vip_url != url);
            vips.push((host.to_owned(), url));
        }

        let mut endpoints = vec![(String::new(), config.server().to_owned())];
        endpoints.extend(servers.iter().cloned());
        if groups.contains(&CheckGroup::Vip) {
            endpoints.extend(vips);
        }

        // Use only half of the time, so that a hanging server leaves time for the requests that follow.
        let now = Instant::now();
        let mut probes = probe_servers(
            config,
            &default_client,
            &endpoints,
            now + deadline.saturating_duration_since(now) / 2,
        )?;
        let client = choose_client(config, &default_client, &probes[..=servers.len()])?;

        // An API server without etcd takes seconds to fail `/readyz`, so read the objects meanwhile.
        let mut snapshot = thread::scope(|scope| {
            for probe in &mut probes[1..] {
                scope.spawn(move || probe.fetch_details(deadline));
            }
            Self::fetch_objects(&client, groups, deadline)
        })?;

        let mut api_servers = probes.into_iter().skip(1).map(|probe| probe.server);
        snapshot.servers = api_servers.by_ref().take(servers.len()).collect();
        snapshot.vips = api_servers.collect();
        Ok((snapshot, client))
    }

    /// Fetches the objects for the selected checks concurrently, so that a hanging request does not delay the
    /// others.
    fn fetch_objects(client: &Client, groups: &[CheckGroup], deadline: Instant) -> cli::Result<Self> {
        let is_needed = |needed_by: &[CheckGroup]| groups.iter().any(|group| needed_by.contains(group));
        thread::scope(|scope| {
            macro_rules! fetch_if_needed {
                ($groups:expr, $call:expr) => {
                    is_needed($groups).then(|| scope.spawn(move || $call))
                };
            }

            let nodes = fetch_if_needed!(
                &[
                    CheckGroup::Nodes,
                    CheckGroup::Versions,
                    CheckGroup::Addresses,
                    CheckGroup::Calico,
                    CheckGroup::Time
                ],
                client.list::<Node>("/api/v1/nodes", "", deadline)
            );

            let leases = fetch_if_needed!(
                &[CheckGroup::Time],
                client.list::<Lease>(
                    "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
                    "",
                    deadline
                )
            );

            let coredns = fetch_if_needed!(
                &[CheckGroup::Coredns],
                client
                    .get::<Deployment>("/apis/apps/v1/namespaces/kube-system/deployments/coredns", deadline)
            );

            let service = fetch_if_needed!(&[CheckGroup::Coredns], fetch_dns_service(client, deadline));
            let slices = fetch_if_needed!(
                &[CheckGroup::Coredns],
                client.list::<EndpointSlice>(
                    "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices",
                    // Decoded: `kubernetes.io/service-name in (kube-dns,coredns)`.
                    "labelSelector=kubernetes.io%2Fservice-name%20in%20%28kube-dns%2Ccoredns%29",
                    deadline
                )
            );

            let calico = fetch_if_needed!(&[CheckGroup::Calico], fetch_calico_node(client, deadline));
            let pools = fetch_if_needed!(&[CheckGroup::Calico], fetch_ip_pools(client, deadline));
            let nodes = nodes.map(ScopedJoinHandle::join);
            if let Some(Ok(Err(error))) = &nodes
                && error.is_denied()
            {
                return Err(Error::invalid(format!("asking {} for the nodes", client.server()), error));
            }

            Ok(Self {
                nodes: into_fetch_result(nodes),
                leases: into_fetch_result(leases.map(ScopedJoinHandle::join)),
                coredns: into_fetch_result(coredns.map(ScopedJoinHandle::join)),
                dns_service: into_fetch_result(service.map(ScopedJoinHandle::join)),
                dns_endpoints: into_fetch_result(slices.map(ScopedJoinHandle::join)),
                calico: into_fetch_result(calico.map(ScopedJoinHandle::join)),
                pools: into_fetch_result(pools.map(ScopedJoinHandle::join)),
                servers: Vec::new(),
                vips: Vec::new(),
                taken_at: SystemTime::now(),
            })
        })
    }
}

/// Fetches the cluster DNS service, which kubeadm names kube-dns and kubespray names coredns.
fn fetch_dns_service(client: &Client, deadline: Instant) -> kubernetes::Result<Service> {
    let get_service =
        |name: &str| client.get::<Service>(&format!("{KUBE_SYSTEM_PATH}/services/{name}"), deadline);
    match get_service(DNS_SERVICE_NAMES[0]) {
        Err(error) if error.is_not_found() => get_service(DNS_SERVICE_NAMES[1]),
        result => result,
    }
}

fn into_fetch_result<T>(joined: Option<thread::Result<kubernetes::Result<T>>>) -> FetchResult<T> {
    match joined {
        Some(Ok(result)) => result.map_err(|error| FetchError::from_api_error(&error)),
        _ => Err(FetchError { message: "not asked".to_owned(), is_not_found: false }),
    }
}

impl FetchError {
    fn from_api_error(error: &kubernetes::Error) -> Self {
        Self { message: error_message(error), is_not_found: error.is_not_found() }
    }
}

/// An API server and the outcome of the version request that tests whether it is reachable.
struct Probe {
    client: Client,
    server: ApiServer,
    failure: Option<kubernetes::Error>,
}

/// Requests the version of all servers concurrently. The first entry is the kubeconfig's own server.
fn probe_servers(
    config: &Config,
    default_client: &Client,
    servers: &[(String, String)],
    deadline: Instant,
) -> cli::Result<Vec<Probe>> {
    let mut clients = vec![default_client.clone()];
    for (_, url) in &servers[1..] {
        clients.push(Client::new(&config.with_server(url)).context("reading the kubeconfig")?);
    }

    Ok(thread::scope(|scope| {
        let handles: Vec<_> = clients
            .into_iter()
            .zip(servers)
            .map(|(client, (name, url))| scope.spawn(move || Probe::run(client, name, url, deadline)))
            .collect();
        handles.into_iter().filter_map(|handle| handle.join().ok()).collect()
    }))
}

impl Probe {
    fn run(client: Client, name: &str, url: &str, deadline: Instant) -> Self {
        let (version, failure) = match client.version(deadline) {
            Ok(version) => (Ok(version), None),
            Err(error) => (Err(FetchError::from_api_error(&error)), Some(error)),
        };
        let health = Err(version.as_ref().err().cloned().unwrap_or_default());
        let name = name.to_owned();
        let url = url.to_owned();
        Self { client, server: ApiServer { name, url, health, version, date: None }, failure }
    }

    /// Fetches the server's time and `/readyz`, if the version request succeeded.
    fn fetch_details(&mut self, deadline: Instant) {
        if self.failure.is_none() {
            // The connection is already open, so this request takes one round trip.
            let start = Instant::now();
            let sent_at = SystemTime::now();
            let date = self.client.server_time(deadline).ok().flatten();
            self.server.date = date.map(|date| (date, sent_at + start.elapsed() / 2));
            self.server.health =
                self.client.health("/readyz", deadline).map_err(|error| FetchError::from_api_error(&error));
        }
    }
}

/// Chooses the client for reading objects: that of the kubeconfig's server or, if it is down, of the first
/// control plane that responds.
fn choose_client(config: &Config, default_client: &Client, probes: &[Probe]) -> cli::Result<Client> {
    match probes.iter().position(|probe| probe.failure.is_none()) {
        Some(0) => return Ok(default_client.clone()),
        Some(index) => {
            let default_server_version = probes[0].server.version.as_ref();
            let reason = default_server_version.err().map_or_default(|error| error.message.clone());
            let fallback_probe = &probes[index];
            cli::warn(format!(
                "asking {}: {reason}; asking {} instead",
                config.server(),
                fallback_probe.server.name
            ));
            return Ok(fallback_probe.client.clone());
        }
        None => {}
    }

    let mut reasons: Vec<_> = probes
        .iter()
        .filter_map(|probe| Some((probe.server.url.as_str(), probe.failure.as_ref()?)))
        .collect();

    // Report a permanent error in preference to a transient one.
    reasons.sort_by_key(|(_, error)| error.kind() != FaultKind::Invalid);
    let Some((url, worst_error)) = reasons.first() else {
        return Err(Error::unavailable("asking the API", "not asked"));
    };
    let context = format!("asking {url}");
    let error = match worst_error.kind() {
        FaultKind::Invalid => Error::invalid(context, worst_error),
        FaultKind::Unavailable => {
            Error::unavailable(context, format!("{}; no control plane answers", error_message(worst_error)))
        }
    };

    Err(match config.cert_expires_at().filter(|expires_at| *expires_at < SystemTime::now()) {
        Some(expires_at) => {
            error.hint(format!("the kubeconfig's certificate expired at {}", cli::rfc3339(expires_at)))
        }
        None if worst_error.code() == "certificate" => {
            error.hint("the kubeconfig's certificate-authority did not sign it")
        }
        None => error,
    })
}

/// Formats an error like other messages, without the "(os error N)" suffix.
fn error_message(error: &kubernetes::Error) -> String {
    let message = error.to_string();
    message.split(" (os error").next().unwrap_or_default().replacen("Connection", "connection", 1)
}

/// Fetches the calico-node `DaemonSet` from the namespace of the manifest install, or else that of the
/// operator.
fn fetch_calico_node(client: &Client, deadline: Instant) -> kubernetes::Result<DaemonSet> {
    let path = |namespace| format!("/apis/apps/v1/namespaces/{namespace}/daemonsets/calico-node");
    match client.get(&path("kube-system"), deadline) {
        Err(error) if error.is_not_found() => client.get(&path("calico-system"), deadline),
        result => result,
    }
}

/// Lists Calico's IP pools from its CRDs, or else from its aggregated API.
fn fetch_ip_pools(client: &Client, deadline: Instant) -> kubernetes::Result<Vec<IpPool>> {
    match client.list("/apis/crd.projectcalico.org/v1/ippools", "", deadline) {
        Err(error) if error.is_not_found() => client.list("/apis/projectcalico.org/v3/ippools", "", deadline),
        result => result,
    }
}

fn server_url(address: IpAddr, port: u16) -> String {
    format!("https://{}", SocketAddr::new(address, port))
}
