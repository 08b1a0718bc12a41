//! Decides whether the cluster can do without some hosts for a while. Performs no I/O.

use maintenance::{Refusal, quorum};
use platform::{Host, Role};

use crate::cluster::{Cluster, View};
use crate::failure::{Failure, Kind, Result};
use crate::operation::Operation;
use crate::protocol::API_BACKEND;

const DOWNTIME_HINT: &str = "--allow-downtime accepts the interruption";

pub(crate) struct Guard<'a> {
    pub(crate) cluster: &'a Cluster<'a>,
    pub(crate) operation: &'a Operation,
    pub(crate) view: &'a View,
}

impl Guard<'_> {
    /// Checks what every roll needs: all of etcd's members, and an API server. The member of `excused` may be down.
    pub(crate) fn check_cluster(&self, excused: Option<&Host>) -> Result {
        let etcd = self.view.etcd.as_ref().map_err(Failure::clone)?;
        quorum::check_all_alive(etcd, excused.map(|host| self.member_id(host)).transpose()?.flatten())?;
        match self.view.api_servers.values().find_map(|result| result.as_ref().err()) {
            Some(failure) if self.view.api_servers.values().all(Result::is_err) => {
                Err(Refusal::guard(format!("no API server is ready: {}", failure.message)).into())
            }
            _ => Ok(()),
        }
    }

    /// Checks that these hosts can be out of service at the same time.
    pub(crate) fn check_batch(&self, hosts: &[&Host]) -> Result {
        let names: Vec<_> = hosts.iter().map(|host| host.name.as_str()).collect();
        for host in hosts {
            self.check_quorum(host)?;
            self.check_api_servers(host)?;
            self.check_backends(host, &names)?;
            self.check_other_balancer(host)?;
        }
        Ok(())
    }

    /// Checks a host whose step may have started. If its own member is down, or etcd does not answer at all,
    /// finishing the step is the way to bring it back.
    pub(crate) fn check_continuation(&self, host: &Host) -> Result {
        let Ok(etcd) = &self.view.etcd else { return Ok(()) };
        match self.member_id(host)? {
            Some(id) if !etcd.alive_ids.contains(&id) => Ok(()),
            _ => Ok(quorum::check_all_alive(etcd, None)?),
        }
    }

    fn member_id(&self, host: &Host) -> Result<Option<u64>> {
        let (true, Ok(etcd)) = (self.cluster.runs_etcd(host), &self.view.etcd) else { return Ok(None) };
        let member = quorum::find_member(etcd, self.cluster.platform, host, None).map_err(|refusal| {
            refusal.with_hint("etcd-check compares the members with the platform document")
        })?;
        Ok(member.map(|member| member.id))
    }

    fn require_downtime(&self, code: &'static str, reason: String) -> Result {
        if self.operation.allows_downtime {
            Ok(())
        } else {
            Err(Refusal::new(code, reason).with_hint(DOWNTIME_HINT).into())
        }
    }

    fn check_quorum(&self, host: &Host) -> Result {
        let (Some(id), Ok(etcd)) = (self.member_id(host)?, &self.view.etcd) else { return Ok(()) };
        match etcd.members.voters().count() {
            _ if quorum::survives_loss_of(etcd, id) => Ok(()),
            1 => self.require_downtime("quorum", format!("{} has the only member of etcd", host.name)),
            count => {
                let reason = format!("without {}, the {count} members of etcd have no majority", host.name);
                self.require_downtime("quorum", reason)
            }
        }
    }

    fn check_api_servers(&self, host: &Host) -> Result {
        if !host.has_role(Role::ControlPlane) {
            return Ok(());
        }

        // Without a usable kubeconfig, the roll could never find the host ready again.
        if let Some(Err(failure @ Failure { kind: Kind::Invalid, .. })) =
            self.view.api_servers.get(&host.name)
        {
            let hint = "if it has not joined the cluster yet, leave it out with --select";
            return Err(Refusal::guard(&failure.message).with_hint(hint).into());
        }

        let others = self.view.api_servers.iter().filter(|(name, _)| **name != host.name);
        // `None` if one of the other API servers is ready; otherwise the failure of each.
        let failures: Option<Vec<_>> = others.map(|(_, result)| result.as_ref().err()).collect();
        match failures.as_deref() {
            None => Ok(()),
            Some([]) => self.require_downtime("guard", format!("{} is the only control plane", host.name)),
            Some([failure, ..]) => {
                let reason =
                    format!("no API server other than {}'s is ready: {}", host.name, failure.message);
                Err(Refusal::guard(reason).with_hint("cluster-verify shows what is wrong").into())
            }
        }
    }

    /// Checks that each balancer can drain the host, and then still has a server in each of its backends.
    fn check_backends(&self, host: &Host, batch: &[&str]) -> Result {
        let name = &host.name;
        let settings = self.cluster.platform.load_balancing.as_ref();
        let is_server = host.has_role(Role::ControlPlane)
            || (host.has_role(Role::Worker)
                && settings.is_some_and(|settings| !settings.listeners.is_empty()));
        for (balancer_name, balancer) in &self.view.balancers {
            let balancer = match balancer {
                Ok(balancer) => balancer,
                Err(failure) if is_server => {
                    let reason = format!("{name} cannot be drained in haproxy: {}", failure.message);
                    let hint = "bring that balancer back, or remove it from the platform document";
                    return Err(Refusal::guard(reason).with_hint(hint).into());
                }
                Err(_) => continue,
            };

            let is_last = |backend: &str| !balancer.serves_without(backend, batch);
            for (backend, _) in
                balancer.servers_of(name).filter(|(b, server)| server.is_serving() && is_last(b))
            {
                let reason =
                    format!("without {}, {balancer_name} has no server for {backend}", batch.join(", "));
                match backend {
                    // `check_api_servers` has decided about the only control plane.
                    API_BACKEND if self.cluster.control_planes.len() == 1 => {}
                    API_BACKEND => {
                        let hint = "lb-stats on that balancer shows the servers";
                        return Err(Refusal::guard(reason).with_hint(hint).into());
                    }
                    _ => self.require_downtime("guard", reason)?,
                }
            }
        }

        Ok(())
    }

    pub(crate) fn check_other_balancer(&self, host: &Host) -> Result {
        let name = host.name.as_str();
        if !self.operation.hands_over(host) {
            return Ok(());
        }
        if self.cluster.balancers.len() == 1 {
            return self.require_downtime("guard", format!("{name} is the only balancer"));
        }

        if !self
            .view
            .reachable_balancers()
            .any(|(other, balancer)| other != name && balancer.can_hold_address())
        {
            let reason = format!("no balancer other than {name} can hold the virtual address");
            return Err(Refusal::guard(reason)
                .with_hint("vip-status and lb-stats show what is wrong")
                .into());
        }

        let own_state = self.view.reachable_balancers().find(|(other, _)| *other == name);
        match own_state {
            Some((_, balancer)) if balancer.can_hold_address() && !balancer.keepalived.is_active => {
                let reason = format!("keepalived on {name} is not a systemd service, so it cannot hand over");
                self.require_downtime("guard", reason)
            }
            _ => Ok(()),
        }
    }
}
