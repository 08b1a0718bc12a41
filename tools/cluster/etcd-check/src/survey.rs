//! Discovers all members of the cluster and queries their state.

use std::thread;
use std::time::{Duration, Instant};

use etcd::{Alarm, AlarmKind, Client, Member, Members, Metrics, Status};

use crate::connect::{Connector, find_host};

/// Size limit for a metrics response; far above the real size.
const MAX_METRICS_BYTES: u64 = 16 << 20;

/// The state of all members, as they reported it.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// The members in member-list order, followed by endpoints that match no member.
    pub(crate) nodes: Vec<NodeState>,
    /// The member list of the member with the highest Raft index; `None` if no member returned one.
    pub(crate) members: Option<Members>,
}

/// A member or an unmatched endpoint, and the result of querying it.
#[derive(Debug, Default)]
pub(crate) struct NodeState {
    /// The entry in the member list; `None` if the endpoint matches none.
    pub(crate) member: Option<Member>,
    /// Name of the platform host that the member runs on.
    pub(crate) host: Option<String>,
    /// The URL that was queried.
    pub(crate) endpoint: Option<String>,
    pub(crate) response: Option<MemberResponse>,
    /// The error code and message, if the query failed.
    pub(crate) failure: Option<(&'static str, String)>,
}

/// The state that a responding member reported.
#[derive(Debug)]
pub(crate) struct MemberResponse {
    pub(crate) status: Status,
    /// This member's view of the member list; `None` for a learner, which does not serve it.
    pub(crate) members: Option<Members>,
    /// The alarms of all members; `None` if that request failed.
    pub(crate) alarms: Option<Vec<Alarm>>,
    /// The latency of a request that needs a quorum, or its error message.
    pub(crate) consensus: Result<Duration, String>,
    /// The member's metrics; `None` if no metrics endpoint responded.
    pub(crate) metrics: Option<Metrics>,
}

/// An endpoint, and the result of its status and member-list requests.
struct Probe {
    client: Client,
    result: etcd::Result<(Status, Option<Members>)>,
}

impl Survey {
    /// Queries the configured endpoints, then any further members that they list, and finally fetches details
    /// from all that responded.
    pub(crate) fn collect(connector: &Connector, timeout: Duration) -> cli::Result<Self> {
        let start = Instant::now();
        let mut probes = probe_endpoints(connector.clients(&connector.urls)?, start + timeout / 3);
        let members = newest_member_list(&probes);
        if let Some(members) = &members {
            let discovered_urls = untried_urls(members, &probes);
            probes.extend(probe_endpoints(connector.clients(&discovered_urls)?, start + timeout * 2 / 3));
        }

        // The members queried last may have a newer member list.
        let members = newest_member_list(&probes);
        let metrics = connector.fetch_extra_metrics();
        let deadline = start + timeout;
        let nodes: Vec<_> = thread::scope(|scope| {
            let spawn = |probe| scope.spawn(|| fetch_details(probe, connector, deadline));
            let handles: Vec<_> = probes.into_iter().map(spawn).collect();
            handles.into_iter().filter_map(|handle| handle.join().ok()).collect()
        });

        let mut survey = Self { nodes: match_to_members(nodes, members.as_ref()), members };
        survey.add_metrics(&metrics);
        for node in &mut survey.nodes {
            let endpoint = node.endpoint.as_deref().and_then(etcd::url_host);
            let peers = node.member.iter().flat_map(Member::peer_hosts);
            let hosts = || connector.hosts.iter().flatten();
            node.host = peers
                .chain(endpoint)
                .find_map(|address| find_host(hosts(), address))
                .map(|host| host.name.clone());
        }

        Ok(survey)
    }

    /// Returns the members that responded, with their responses.
    pub(crate) fn responses(&self) -> impl Iterator<Item = (&NodeState, &MemberResponse)> {
        self.nodes.iter().filter_map(|node| Some((node, node.response.as_ref()?)))
    }

    /// Assigns metrics from `--metrics-url` to members by the member ID that they contain.
    fn add_metrics(&mut self, metrics: &[Metrics]) {
        for response in self.nodes.iter_mut().filter_map(|node| node.response.as_mut()) {
            let member_metrics =
                metrics.iter().find(|metrics| metrics.member_id == Some(response.status.member_id));
            response.metrics = member_metrics.copied().or(response.metrics);
        }
    }
}

fn probe_endpoints(clients: Vec<Client>, deadline: Instant) -> Vec<Probe> {
    // A learner rejects the member-list request.
    let query = |client: &Client| {
        let status = client.status(deadline)?;
        let members = if status.is_learner { None } else { Some(client.members(deadline)?) };
        Ok((status, members))
    };
    thread::scope(|scope| {
        let handles: Vec<_> = clients
            .into_iter()
            .map(|client| scope.spawn(move || Probe { result: query(&client), client }))
            .collect();
        handles.into_iter().filter_map(|handle| handle.join().ok()).collect()
    })
}

/// Returns the member list of the member with the highest Raft index, since the others may be out of date.
fn newest_member_list(probes: &[Probe]) -> Option<Members> {
    let results = probes.iter().filter_map(|probe| probe.result.as_ref().ok());
    let member_lists = results.filter_map(|(status, members)| Some((status, members.as_ref()?)));
    member_lists.max_by_key(|(status, _)| status.raft_index).map(|(_, members)| members.clone())
}

/// Returns an untried client URL for each listed member that has not responded.
fn untried_urls(members: &Members, probes: &[Probe]) -> Vec<String> {
    let has_responded = |member: &&Member| {
        probes.iter().any(|a| a.result.as_ref().is_ok_and(|(s, _)| s.member_id == member.id))
    };
    let is_new = |url: &&String| !probes.iter().any(|probe| is_same_url(probe.client.url(), url));
    let silent_members = members.list.iter().filter(|member| !has_responded(member));
    silent_members.filter_map(|member| member.client_urls.iter().find(is_new)).cloned().collect()
}

fn is_same_url(left: &str, right: &str) -> bool {
    left.trim_end_matches('/') == right.trim_end_matches('/')
}

/// Fetches the alarms, metrics and consensus latency of a member that responded, or classifies the error of
/// one that did not.
fn fetch_details(probe: Probe, connector: &Connector, deadline: Instant) -> NodeState {
    let endpoint = Some(probe.client.url().to_owned());
    match probe.result {
        Err(error) => {
            let failure = (error.code(), error.to_string());
            let may_be_tls_error = !["refused", "timeout", "tls"].contains(&failure.0);
            let cause =
                if may_be_tls_error { connector.probe_tls_error(probe.client.url(), deadline) } else { None };
            NodeState { endpoint, failure: Some(cause.unwrap_or(failure)), ..NodeState::default() }
        }
        Ok((status, members)) => {
            let alarms = probe.client.alarms(deadline).ok();
            let url = format!("{}/metrics", probe.client.url().trim_end_matches('/'));
            let metrics = connector.fetch_metrics(&url, deadline);
            let start = Instant::now();
            let consensus = probe.client.check_quorum(deadline);
            let consensus = consensus.map(|()| start.elapsed()).map_err(|error| error.to_string());
            let response = Some(MemberResponse { status, members, alarms, consensus, metrics });
            NodeState { endpoint, response, ..NodeState::default() }
        }
    }
}

/// Pairs each listed member with the result of its endpoint, and appends the endpoints that match no member.
fn match_to_members(mut unmatched: Vec<NodeState>, members: Option<&Members>) -> Vec<NodeState> {
    let mut nodes = Vec::new();
    for member in members.iter().flat_map(|members| &members.list) {
        let has_member_id = |node: &NodeState| {
            node.response.as_ref().is_some_and(|response| response.status.member_id == member.id)
        };
        let has_member_url = |node: &NodeState| {
            let url = node.endpoint.as_deref().unwrap_or_default();
            node.response.is_none() && member.client_urls.iter().any(|client| is_same_url(client, url))
        };
        let position =
            unmatched.iter().position(has_member_id).or_else(|| unmatched.iter().position(has_member_url));
        let node = position.map_or_default(|index| unmatched.remove(index));

        // Two endpoints may lead to one member.
        unmatched.retain(|other| !has_member_id(other) && !has_member_url(other));
        nodes.push(NodeState { member: Some(member.clone()), ..node });
    }

    nodes.extend(unmatched);
    nodes
}

/// Fetches and parses the metrics at `url`; `None` on any error.
pub(crate) fn fetch_metrics(client: &http_client::Client, url: &str, deadline: Instant) -> Option<Metrics> {
    let response = client.get(url, deadline).and_then(http_client::Response::error_for_status).ok()?;
    Some(Metrics::parse(&response.text(MAX_METRICS_BYTES).ok()?))
}

pub(crate) fn alarm_name(kind: AlarmKind) -> String {
    match kind {
        AlarmKind::Nospace => "nospace".to_owned(),
        AlarmKind::Corrupt => "corrupt".to_owned(),
        AlarmKind::Other(number) => format!("alarm-{number}"),
    }
}
