//! Takes a snapshot of a live cluster by querying its API servers concurrently.

use std::net::{IpAddr, SocketAddr};
use std::thread::{self, Scope, ScopedJoinHandle};
use std::time::{Instant, SystemTime};

use cli::{Context, Error};
use fault::{Fault, FaultKind};
use kubernetes::{Client, Config, Deployment, EndpointSlice, Health, IpPool, Lease, Node, Service, Version};
use platform::Platform;

use crate::CheckGroup;
use crate::calico_node::CalicoNode;

const KUBE_SYSTEM_PATH: &str = "/api/v1/namespaces/kube-system";
const NODE_LEASES_PATH: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
const COREDNS_PATH: &str = "/apis/apps/v1/namespaces/kube-system/deployments/coredns";

/// The checks that read the nodes.
const NODE_GROUPS: [CheckGroup; 5] =
    [CheckGroup::Nodes, CheckGroup::Versions, CheckGroup::Addresses, CheckGroup::Calico, CheckGroup::Time];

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
    pub(crate) calico: FetchResult<CalicoNode>,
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
        let control_planes = control_plane_endpoints(platform);
        let control_plane_count = control_planes.len();

        // The probes keep this order: the kubeconfig's server, the control planes, the balanced addresses.
        let mut endpoints = vec![Endpoint { name: String::new(), url: config.server().to_owned() }];
        endpoints.extend(control_planes);
        if groups.contains(&CheckGroup::Vip) {
            endpoints.extend(balanced_endpoints(platform));
        }

        // Use only half of the time, so that a hanging server leaves time for the requests that follow.
        let now = Instant::now();
        let probe_deadline = now + deadline.saturating_duration_since(now) / 2;
        let mut probes = probe_servers(config, &default_client, endpoints, probe_deadline)?;
        let client = choose_client(config, &default_client, &probes[..=control_plane_count])?;

        // An API server without etcd takes seconds to fail `/readyz`, so read the objects meanwhile.
        let mut snapshot = thread::scope(|scope| {
            for probe in &mut probes[1..] {
                scope.spawn(move || probe.fetch_details(deadline));
            }
            Self::fetch_objects(&client, groups, deadline)
        })?;

        let mut api_servers = probes.into_iter().skip(1).map(|probe| probe.server);
        snapshot.servers = api_servers.by_ref().take(control_plane_count).collect();
        snapshot.vips = api_servers.collect();
        Ok((snapshot, client))
    }

    /// Fetches the objects for the selected checks concurrently, so that a hanging request does not delay the
    /// others.
    fn fetch_objects(client: &Client, groups: &[CheckGroup], deadline: Instant) -> cli::Result<Self> {
        let needs_nodes = groups.iter().any(|group| NODE_GROUPS.contains(group));
        let needs_leases = groups.contains(&CheckGroup::Time);
        let needs_dns = groups.contains(&CheckGroup::Coredns);
        let needs_calico = groups.contains(&CheckGroup::Calico);

        thread::scope(|scope| {
            let nodes = Fetch::start_if(needs_nodes, scope, || client.list("/api/v1/nodes", "", deadline));
            let leases = Fetch::start_if(needs_leases, scope, || client.list(NODE_LEASES_PATH, "", deadline));
            let coredns = Fetch::start_if(needs_dns, scope, || client.get(COREDNS_PATH, deadline));
            let service = Fetch::start_if(needs_dns, scope, || fetch_dns_service(client, deadline));
            let slices = Fetch::start_if(needs_dns, scope, || fetch_dns_endpoints(client, deadline));
            let calico = Fetch::start_if(needs_calico, scope, || fetch_calico_node(client, deadline));
            let pools = Fetch::start_if(needs_calico, scope, || fetch_ip_pools(client, deadline));

            let nodes = nodes.join();
            if let Some(Err(error)) = &nodes
                && error.is_denied()
            {
                return Err(Error::invalid(format!("asking {} for the nodes", client.server()), error));
            }

            Ok(Self {
                nodes: into_fetch_result(nodes),
                leases: into_fetch_result(leases.join()),
                coredns: into_fetch_result(coredns.join()),
                dns_service: into_fetch_result(service.join()),
                dns_endpoints: into_fetch_result(slices.join()),
                calico: into_fetch_result(calico.join()),
                pools: into_fetch_result(pools.join()),
                servers: Vec::new(),
                vips: Vec::new(),
                taken_at: SystemTime::now(),
            })
        })
    }
}

/// A request in a thread of its own; `None` if no check needs it.
struct Fetch<'scope, T>(Option<ScopedJoinHandle<'scope, kubernetes::Result<T>>>);

impl<'scope, T: Send + 'scope> Fetch<'scope, T> {
    fn start_if(
        is_needed: bool,
        scope: &'scope Scope<'scope, '_>,
        request: impl FnOnce() -> kubernetes::Result<T> + Send + 'scope,
    ) -> Self {
        if is_needed { Self(Some(scope.spawn(request))) } else { Self(None) }
    }

    /// Returns the reply, if the request was made.
    fn join(self) -> Option<kubernetes::Result<T>> {
        self.0?.join().ok()
    }
}

/// An address at which an API server should answer.
struct Endpoint {
    /// The host name or the virtual address.
    name: String,
    url: String,
}

fn control_plane_endpoints(platform: &Platform) -> Vec<Endpoint> {
    let mut endpoints = Vec::new();
    for host in platform.control_planes() {
        if let Some(address) = host.addresses().next() {
            let url = server_url(address, platform.network.api_port);
            endpoints.push(Endpoint { name: host.name.clone(), url });
        }
    }

    endpoints
}

/// Returns the virtual addresses, and last `network.api_endpoint`.
fn balanced_endpoints(platform: &Platform) -> Vec<Endpoint> {
    let mut endpoints = Vec::new();
    for vip in &platform.network.vips {
        endpoints.push(Endpoint { name: vip.to_string(), url: server_url(*vip, platform.balanced_port()) });
    }

    if let Some((host, port)) = platform.api_endpoint() {
        let url = match host.parse() {
            Ok(address) => server_url(address, port),
            Err(_) => format!("https://{host}:{port}"),
        };
        endpoints.retain(|vip| platform.has_balancers() && vip.url != url);
        endpoints.push(Endpoint { name: host.to_owned(), url });
    }

    endpoints
}

fn fetch_dns_endpoints(client: &Client, deadline: Instant) -> kubernetes::Result<Vec<EndpointSlice>> {
    // Decoded: `kubernetes.io/service-name in (kube-dns,coredns)`.
    let query = "labelSelector=kubernetes.io%2Fservice-name%20in%20%28kube-dns%2Ccoredns%29";
    client.list("/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices", query, deadline)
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

fn into_fetch_result<T>(reply: Option<kubernetes::Result<T>>) -> FetchResult<T> {
    match reply {
        Some(result) => result.map_err(|error| FetchError::from_api_error(&error)),
        None => Err(FetchError { message: "not asked".to_owned(), is_not_found: false }),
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
    endpoints: Vec<Endpoint>,
    deadline: Instant,
) -> cli::Result<Vec<Probe>> {
    let mut clients = vec![default_client.clone()];
    for endpoint in &endpoints[1..] {
        let client = Client::new(&config.with_server(&endpoint.url)).context("reading the kubeconfig")?;
        clients.push(client);
    }

    Ok(thread::scope(|scope| {
        let mut handles = Vec::new();
        for (client, endpoint) in clients.into_iter().zip(endpoints) {
            handles.push(scope.spawn(move || Probe::run(client, endpoint, deadline)));
        }
        handles.into_iter().filter_map(|handle| handle.join().ok()).collect()
    }))
}

impl Probe {
    fn run(client: Client, Endpoint { name, url }: Endpoint, deadline: Instant) -> Self {
        let (version, failure) = match client.version(deadline) {
            Ok(version) => (Ok(version), None),
            Err(error) => (Err(FetchError::from_api_error(&error)), Some(error)),
        };

        // Until `fetch_details` replaces it, the health has the error of the version.
        let health = Err(version.as_ref().err().cloned().unwrap_or_default());
        Self { client, server: ApiServer { name, url, health, version, date: None }, failure }
    }

    /// Fetches the server's time and `/readyz`, if the version request succeeded.
    fn fetch_details(&mut self, deadline: Instant) {
        if self.failure.is_some() {
            return;
        }

        // The connection is already open, so this request takes one round trip.
        let start = Instant::now();
        let sent_at = SystemTime::now();
        let date = self.client.server_time(deadline).ok().flatten();
        self.server.date = date.map(|date| (date, sent_at + start.elapsed() / 2));

        let health = self.client.health("/readyz", deadline);
        self.server.health = health.map_err(|error| FetchError::from_api_error(&error));
    }
}

/// Chooses the client for reading objects: that of the kubeconfig's server or, if it is down, of the first
/// control plane that responds.
fn choose_client(config: &Config, default_client: &Client, probes: &[Probe]) -> cli::Result<Client> {
    let Some(index) = probes.iter().position(|probe| probe.failure.is_none()) else {
        return Err(no_server_error(config, probes));
    };
    if index == 0 {
        return Ok(default_client.clone());
    }

    let reason = probes[0].failure.as_ref().map_or_default(error_message);
    let fallback = &probes[index];
    cli::warn(format!("asking {}: {reason}; asking {} instead", config.server(), fallback.server.name));
    Ok(fallback.client.clone())
}

/// Returns the error for probes that have all failed.
fn no_server_error(config: &Config, probes: &[Probe]) -> Error {
    let mut reasons: Vec<_> = probes
        .iter()
        .filter_map(|probe| Some((probe.server.url.as_str(), probe.failure.as_ref()?)))
        .collect();

    // Report a permanent error in preference to a transient one.
    reasons.sort_by_key(|(_, error)| error.kind() != FaultKind::Invalid);
    let Some((url, worst_error)) = reasons.first() else {
        return Error::unavailable("asking the API", "not asked");
    };

    let context = format!("asking {url}");
    let error = match worst_error.kind() {
        FaultKind::Invalid => Error::invalid(context, worst_error),
        FaultKind::Unavailable => {
            Error::unavailable(context, format!("{}; no control plane answers", error_message(worst_error)))
        }
    };

    if let Some(expires_at) = config.cert_expires_at()
        && expires_at < SystemTime::now()
    {
        return error.hint(format!("the kubeconfig's certificate expired at {}", cli::rfc3339(expires_at)));
    }
    if worst_error.code() == "certificate" {
        return error.hint("the kubeconfig's certificate-authority did not sign it");
    }
    error
}

/// Formats an error like other messages, without the "(os error N)" suffix.
fn error_message(error: &kubernetes::Error) -> String {
    let message = error.to_string();
    message.split(" (os error").next().unwrap_or_default().replacen("Connection", "connection", 1)
}

/// Fetches the calico-node `DaemonSet` from the namespace of the manifest install, or else that of the
/// operator.
fn fetch_calico_node(client: &Client, deadline: Instant) -> kubernetes::Result<CalicoNode> {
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
