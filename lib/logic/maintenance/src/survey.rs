//! Queries all members of etcd.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use etcd::{Members, Status, Tls};
use fault::{Fault, FaultKind};
use platform::Host;
use serde::{Deserialize, Serialize};

/// etcd's client port.
pub const CLIENT_PORT: u16 = 2379;
/// Time limit for querying the status of all etcd members.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay between two polls during a leader election.
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time to wait for a leader election. etcd's default election timeout is one second, and votes may split
/// several times.
const MAX_ELECTION_WAIT: Duration = Duration::from_secs(6);

/// The etcd members, and which of them follow a leader.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EtcdState {
    /// The member list of the member that is furthest ahead.
    pub members: Members,
    /// The members that follow a leader.
    pub alive_ids: Vec<u64>,
    /// The leader of the newest term.
    pub leader_id: Option<u64>,
    /// Number of members that respond but have no leader.
    pub leaderless_count: usize,
    /// The ID and client URL of each member that follows a leader.
    pub urls: Vec<(u64, String)>,
}

/// No member responded.
#[derive(Debug, thiserror::Error)]
#[error("none answers: {reasons}")]
pub struct SurveyError {
    reasons: String,
    kind: FaultKind,
}

impl Fault for SurveyError {
    fn kind(&self) -> FaultKind {
        self.kind
    }
}

/// Returns a host's client URL. etcd members set up by kubeadm always use TLS.
pub fn client_url(host: &Host) -> Option<String> {
    host.addresses().next().map(|address| format!("https://{}", SocketAddr::new(address, CLIENT_PORT)))
}

/// Fetches the state of etcd from these endpoints and any further members that they list. Waits for a running
/// election to end: the leader may just have been removed or stopped.
pub fn fetch_state(urls: &[String], tls: &Tls, deadline: Instant) -> Result<EtcdState, SurveyError> {
    let election_deadline = deadline.min(Instant::now() + MAX_ELECTION_WAIT);
    loop {
        let etcd = query_all_members(urls, tls, deadline)?;
        if etcd.leaderless_count == 0 || Instant::now() + ELECTION_POLL_INTERVAL >= election_deadline {
            return Ok(etcd);
        }
        thread::sleep(ELECTION_POLL_INTERVAL);
    }
}

/// The status and member list that one etcd endpoint returned, or its error.
struct MemberResponse {
    url: String,
    result: etcd::Result<(Status, Members)>,
}

fn query_all_members(urls: &[String], tls: &Tls, deadline: Instant) -> Result<EtcdState, SurveyError> {
    let deadline = deadline.min(Instant::now() + SURVEY_TIMEOUT);
    // The given endpoints get half of the time. The rest is for the further members that they list.
    let first_deadline = Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
    let mut responses = query_members(urls, tls, first_deadline);
    let newest_member_list = |responses: &[MemberResponse]| {
        let successes = responses.iter().filter_map(|response| response.result.as_ref().ok());
        successes.max_by_key(|(status, _)| status.raft_index).map(|(_, members)| members.clone())
    };
    let Some(members) = newest_member_list(&responses) else { return Err(no_response_error(&responses)) };

    let has_responded = |id: u64| {
        responses.iter().any(|response| response.result.as_ref().is_ok_and(|(s, _)| s.member_id == id))
    };
    let silent_members = members.list.iter().filter(|member| !has_responded(member.id));
    let discovered_urls: Vec<_> = silent_members
        .filter_map(|member| member.client_urls.first())
        .filter(|url| !urls.contains(url))
        .cloned()
        .collect();

    responses.extend(query_members(&discovered_urls, tls, deadline));
    let members = newest_member_list(&responses).unwrap_or(members);
    let statuses =
        responses.iter().filter_map(|response| Some((&response.result.as_ref().ok()?.0, &response.url)));
    let (following, leaderless): (Vec<_>, Vec<_>) = statuses.partition(|(status, _)| status.leader.is_some());
    let mut urls: Vec<_> = following.iter().map(|(status, url)| (status.member_id, (*url).clone())).collect();
    urls.sort();
    urls.dedup_by_key(|(id, _)| *id);

    Ok(EtcdState {
        members,
        alive_ids: urls.iter().map(|(id, _)| *id).collect(),
        leader_id: following
            .iter()
            .max_by_key(|(status, _)| status.raft_term)
            .and_then(|(status, _)| status.leader),
        leaderless_count: leaderless.len(),
        urls,
    })
}

fn query_members(urls: &[String], tls: &Tls, deadline: Instant) -> Vec<MemberResponse> {
    let query = |url: &str| -> etcd::Result<Option<(Status, Members)>> {
        let client = etcd::Client::new(url, tls)?;
        let status = client.status(deadline)?;
        // A learner rejects the member-list request.
        if status.is_learner { Ok(None) } else { Ok(Some((status, client.members(deadline)?))) }
    };
    let respond = |url: &String| Some(MemberResponse { url: url.clone(), result: query(url).transpose()? });
    thread::scope(|scope| {
        let handles: Vec<_> = urls.iter().map(|url| scope.spawn(move || respond(url))).collect();
        handles.into_iter().filter_map(|handle| handle.join().ok().flatten()).collect()
    })
}

fn no_response_error(responses: &[MemberResponse]) -> SurveyError {
    let failures: Vec<_> = responses.iter().filter_map(|response| response.result.as_ref().err()).collect();
    let mut reasons: Vec<_> = failures.iter().map(ToString::to_string).collect();
    reasons.sort();
    reasons.dedup();
    // A certificate error is permanent, so a retry cannot help even if other members are only down.
    let is_permanent = failures.iter().any(|error| error.kind() == FaultKind::Invalid);
    let kind = if is_permanent { FaultKind::Invalid } else { FaultKind::Unavailable };
    SurveyError { reasons: reasons.join("; "), kind }
}
