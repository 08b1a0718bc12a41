//! The cluster as the operator sees it: typed requests to the agents, and a survey of etcd, the API servers and
//! the balancers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{panic, thread};

use cli::Context;
use maintenance::identify;
use maintenance::survey::{self, EtcdState};
use platform::{Host, Platform};
use serde::de::DeserializeOwned;

use crate::failure::{Failure, Kind, Result};
use crate::protocol::{ApiRequest, Balancer, BalancerRequest, EtcdRequest, Reply, Request, Vrrp};

pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The way to the agents, with the clock that waits for them.
pub(crate) trait Transport: Sync {
    /// Sends a request, after connecting if necessary.
    fn call(&self, host: &str, request: &Request) -> Reply;
    /// Ends the host's session, which releases its lock.
    fn disconnect(&self, host: &str);
    /// Returns the number of hosts that can be worked on at once.
    fn max_parallel(&self) -> usize;
    fn now(&self) -> Instant;
    fn sleep(&self, duration: Duration);
}

/// The state of everything that the guard judges.
#[derive(Debug)]
pub(crate) struct View {
    pub(crate) etcd: Result<EtcdState>,
    /// The readiness of each control plane's API server.
    pub(crate) api_servers: BTreeMap<String, Result>,
    pub(crate) balancers: BTreeMap<String, Result<Balancer>>,
}

impl View {
    /// Returns the balancers that answered.
    pub(crate) fn reachable_balancers(&self) -> impl Iterator<Item = (&str, &Balancer)> {
        self.balancers.iter().filter_map(|(name, balancer)| Some((name.as_str(), balancer.as_ref().ok()?)))
    }

    /// Returns the balancer that has the virtual address.
    pub(crate) fn holder(&self) -> Option<&str> {
        self.reachable_balancers().find(|(_, balancer)| balancer.vrrp == Vrrp::Master).map(|(name, _)| name)
    }
}

pub(crate) struct Cluster<'a> {
    pub(crate) platform: &'a Platform,
    pub(crate) transport: &'a dyn Transport,
    pub(crate) control_planes: Vec<&'a Host>,
    pub(crate) etcd_hosts: Vec<&'a Host>,
    pub(crate) balancers: Vec<&'a Host>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(platform: &'a Platform, transport: &'a dyn Transport) -> Self {
        Self {
            platform,
            transport,
            control_planes: platform.control_planes().collect(),
            etcd_hosts: identify::etcd_hosts(platform),
            balancers: platform.balancers().collect(),
        }
    }

    pub(crate) fn runs_etcd(&self, host: &Host) -> bool {
        self.etcd_hosts.iter().any(|member| member.name == host.name)
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, host: &str, request: &Request) -> Result<T> {
        let reply = self.transport.call(host, request).map_err(|failure| failure.on_host(host))?;
        Ok(serde_json::from_value(reply).invalid(format!("{host}: reading the agent's reply"))?)
    }

    /// Sends a request to the API server of this control plane.
    pub(crate) fn api_on<T: DeserializeOwned>(&self, host: &Host, request: &ApiRequest) -> Result<T> {
        let address = host.addresses().next().unwrap_or(std::net::Ipv4Addr::LOCALHOST.into());
        let server = SocketAddr::new(address, self.platform.network.api_port);
        self.call(&host.name, &Request::Api { server, request: request.clone() })
    }

    /// Sends a request to the first API server that answers. That of `avoided` is the last choice.
    pub(crate) fn api<T: DeserializeOwned>(&self, avoided: &str, request: &ApiRequest) -> Result<T> {
        self.on_any_control_plane(avoided, |host| self.api_on(host, request))
    }

    /// Sends a request to etcd from the first control plane that can. `avoided` is the last choice.
    pub(crate) fn etcd<T: DeserializeOwned>(&self, avoided: &str, request: EtcdRequest) -> Result<T> {
        let request = Request::Etcd(request);
        self.on_any_control_plane(avoided, |host| self.call(&host.name, &request))
    }

    pub(crate) fn etcd_survey(&self) -> EtcdRequest {
        EtcdRequest::Survey { urls: self.etcd_hosts.iter().copied().filter_map(survey::client_url).collect() }
    }

    pub(crate) fn balancer<T: DeserializeOwned>(&self, host: &str, request: BalancerRequest) -> Result<T> {
        let settings = self.platform.load_balancing.as_ref();
        let socket = settings.map_or_default(|settings| settings.stats_socket.clone());
        self.call(host, &Request::Balancer { socket, vips: self.platform.all_vips().collect(), request })
    }

    fn on_any_control_plane<T>(&self, avoided: &str, call: impl Fn(&Host) -> Result<T>) -> Result<T> {
        let mut hosts = self.control_planes.clone();
        hosts.sort_by_key(|host| host.name == avoided);
        let mut first_failure = None;
        for host in hosts {
            match call(host) {
                Err(failure) if failure.kind != Kind::Refused => {
                    first_failure = first_failure.or(Some(failure));
                }
                result => return result,
            }
        }

        Err(first_failure.unwrap_or_else(|| Failure::new(Kind::Invalid, "invalid", "no control plane")))
    }

    pub(crate) fn balancer_states(&self) -> BTreeMap<String, Result<Balancer>> {
        let fetch = |host: &&Host| (host.name.clone(), self.balancer(&host.name, BalancerRequest::State));
        self.in_parallel(&self.balancers, fetch).into_iter().collect()
    }

    pub(crate) fn view(&self, avoided: &str) -> View {
        let probe = |host: &&Host| (host.name.clone(), self.api_on(host, &ApiRequest::Ready));
        View {
            api_servers: self.in_parallel(&self.control_planes, probe).into_iter().collect(),
            etcd: self.etcd(avoided, self.etcd_survey()),
            balancers: self.balancer_states(),
        }
    }

    /// Repeats `attempt` until it succeeds. After `timeout`, returns its last failure.
    pub(crate) fn wait_for<T>(&self, timeout: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let deadline = self.transport.now() + timeout;
        loop {
            match attempt() {
                Err(failure) if self.transport.now() < deadline => cli::verbose(failure.message),
                result => return result,
            }
            self.transport.sleep(POLL_INTERVAL);
        }
    }

    /// Repeats `attempt` while it fails for a reason that a retry may resolve.
    pub(crate) fn retry<T>(&self, timeout: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        // `wait_for` repeats after every error, so a permanent failure is wrapped in `Ok` to end the wait.
        self.wait_for(timeout, || match attempt() {
            Err(failure) if failure.kind == Kind::Unavailable => Err(failure),
            result => Ok(result),
        })?
    }

    /// Applies `work` to each item, on many at once. The results are in the order of the items.
    pub(crate) fn in_parallel<I: Sync, T: Send>(&self, items: &[I], work: impl Fn(&I) -> T + Sync) -> Vec<T> {
        let thread_count = items.len().min(self.transport.max_parallel());
        if thread_count <= 1 {
            return items.iter().map(work).collect();
        }

        let next_position = AtomicUsize::new(0);
        let take_items = || {
            let positions = std::iter::repeat_with(|| next_position.fetch_add(1, Ordering::Relaxed));
            positions.map_while(|position| Some((position, work(items.get(position)?)))).collect::<Vec<_>>()
        };
        let mut results: Vec<_> = thread::scope(|scope| {
            let threads: Vec<_> = (0..thread_count).map(|_| scope.spawn(take_items)).collect();
            threads
                .into_iter()
                .flat_map(|thread| thread.join().unwrap_or_else(|cause| panic::resume_unwind(cause)))
                .collect()
        });
        results.sort_by_key(|(position, _)| *position);
        results.into_iter().map(|(_, result)| result).collect()
    }
}
