//! The steps that move clients away from the host's API server, and the leadership away from its etcd member.

use std::time::Duration;

use maintenance::quorum;
use maintenance::survey::EtcdState;
use platform::{Host, Role};

use super::Turn;
use crate::cluster::View;
use crate::failure::{Failure, Result};
use crate::journal::Stage;
use crate::protocol::{ApiRequest, EtcdRequest, Request};

/// The time for connections that haproxy made before the drain to send their request. A terminating API server
/// closes those that have sent none.
const HANDSHAKE_TIME: Duration = Duration::from_secs(2);
/// The time for writes that are on their way to reach the leader.
const PROPOSAL_TIME: Duration = Duration::from_millis(100);

impl Turn<'_> {
    /// Ends the API server gracefully, so that its clients reconnect to the others. They would otherwise stay,
    /// and stall when its etcd member restarts. The kubelet starts it again.
    pub(super) fn restart_api_server(&self, view: &View) -> Result {
        let is_ready = |name: &str| view.api_servers.get(name).is_some_and(Result::is_ok);
        let has_other = view.api_servers.keys().any(|name| name != self.name && is_ready(name));
        let progress = self.progress();
        if !self.host.has_role(Role::ControlPlane) || !has_other {
            return Ok(());
        }

        let current_pid = self.host_state()?.api_server_pid;
        let Some(pid) = progress.api_server_pid.or(current_pid.filter(|_| is_ready(self.name))) else {
            return Ok(());
        };
        self.step("api-server", || {
            if current_pid == Some(pid) {
                self.record(|progress| progress.api_server_pid = Some(pid))?;
                // haproxy cuts the sessions of a server that fails its check, and a terminating one does at once.
                self.set_health_checks(false)?;
                self.cluster.transport.sleep(HANDSHAKE_TIME);
                let grace_period = self.operation.timeouts.grace_period;
                self.cluster.call::<()>(self.name, &Request::StopApiServer { pid, grace_period })?;
            }

            self.set_health_checks(true)?;
            if progress.stage == Stage::Preparing && !self.operation.step.is_empty() {
                let probe = || self.cluster.api_on::<()>(self.host, &ApiRequest::Ready);
                self.cluster.wait_for(self.operation.timeouts.ready, probe)?;
            }
            Ok(())
        })
    }

    fn has_etcd_peers(&self) -> bool {
        self.cluster.runs_etcd(self.host) && self.cluster.etcd_hosts.len() > 1
    }

    pub(super) fn move_etcd_leader(&self) -> Result {
        if !self.has_etcd_peers() {
            return Ok(());
        }
        self.step("etcd-leader", || self.retry(|| self.transfer_leadership()))
    }

    pub(super) fn move_etcd_leader_if_needed(&self, view: &View) -> Result {
        let is_leader = view.etcd.as_ref().is_ok_and(|etcd| self.own_leader_url(etcd).is_some());
        if is_leader { self.move_etcd_leader() } else { Ok(()) }
    }

    fn member_id(&self, etcd: &EtcdState, host: &Host) -> Option<u64> {
        Some(quorum::find_member(etcd, self.cluster.platform, host, None).ok()??.id)
    }

    /// Returns the client URL of the host's member, if that is the leader.
    fn own_leader_url<'e>(&self, etcd: &'e EtcdState) -> Option<&'e str> {
        let id = self.member_id(etcd, self.host).filter(|id| etcd.leader_id == Some(*id))?;
        etcd.urls.iter().find(|(member_id, _)| *member_id == id).map(|(_, url)| url.as_str())
    }

    /// Chooses a member whose turn is over, or else the one whose turn is last: each transfer delays requests.
    fn successor_id(&self, etcd: &EtcdState) -> Option<u64> {
        let mut hosts: Vec<_> =
            self.cluster.etcd_hosts.iter().filter(|host| host.name != self.name).collect();
        self.replicas.read(|journal| hosts.sort_by_key(|host| journal.done.contains(&host.name)));
        let mut ids = hosts.iter().rev().filter_map(|host| self.member_id(etcd, host));
        ids.find(|id| etcd.alive_ids.contains(id) && etcd.members.voters().any(|member| member.id == *id))
    }

    /// Moves the leadership if the host has it. The leader drops the writes that reach it during the transfer,
    /// and their clients wait until they time out. So the API servers' requests are delayed meanwhile.
    fn transfer_leadership(&self) -> Result {
        let survey = self.cluster.etcd_survey();
        // An external etcd host may have no client certificate.
        let mut origins = std::iter::once(self.host).chain(self.cluster.control_planes.iter().copied());
        let survey_from =
            |host: &Host| self.cluster.call::<EtcdState>(&host.name, &Request::Etcd(survey.clone()));
        let Some((origin, etcd)) = origins.find_map(|host| Some((host, survey_from(host).ok()?))) else {
            return match self.progress().stage {
                Stage::Preparing => Err(Failure::unavailable("unavailable", "etcd does not answer")),
                _ => Ok(()),
            };
        };

        let (Some(url), Some(successor_id)) = (self.own_leader_url(&etcd), self.successor_id(&etcd)) else {
            return Ok(());
        };

        let clients: Vec<_> =
            self.cluster.control_planes.iter().filter(|host| host.name != origin.name).collect();
        let hold = |is_held| {
            let request = Request::Etcd(EtcdRequest::HoldRequests { is_held });
            self.cluster.in_parallel(&clients, |host| self.cluster.call::<()>(&host.name, &request))
        };
        for failure in hold(true).into_iter().filter_map(Result::err) {
            cli::warn(format!("a write may time out while etcd's leader changes: {}", failure.message));
        }

        self.cluster.transport.sleep(PROPOSAL_TIME);
        let request = EtcdRequest::MoveLeader { leader_url: url.to_owned(), successor_id };
        let result = self.cluster.call(&origin.name, &Request::Etcd(request));
        hold(false);
        result
    }
}
