//! The steps that concern the host's Kubernetes node.

use super::Turn;
use crate::cluster::View;
use crate::failure::{Failure, Result};
use crate::journal::{NodeRef, Stage};
use crate::operation::DrainPolicy;
use crate::protocol::{ApiRequest, NodeState};

impl Turn<'_> {
    pub(super) fn fetch_node(&self, name: &str) -> Result<Option<NodeState>> {
        self.cluster.api(self.name, &ApiRequest::Node { name: name.to_owned() })
    }

    /// Returns the node as it is before the turn, and refuses one that cannot be drained.
    pub(super) fn inspect_node(&self, name: &str) -> Result<Option<NodeRef>> {
        let Some(NodeState { node, .. }) = self.retry(|| self.fetch_node(name))? else { return Ok(None) };
        if let Some(policy) =
            self.operation.drain.clone().filter(|policy| !policy.force || policy.keeps_empty_dirs)
        {
            let request = ApiRequest::CheckEvictable { name: name.to_owned(), policy };
            self.retry(|| self.cluster.api::<()>(self.name, &request))?;
        }
        if !node.is_ready() {
            cli::warn(format!("{name} is not Ready before its turn, so the roll will not wait for that"));
        }

        Ok(Some(NodeRef { name: name.to_owned(), was_ready: node.is_ready(), uid: node.metadata.uid }))
    }

    /// Cordons the node and evicts its pods.
    pub(super) fn drain_node(&self, view: &View, policy: &DrainPolicy) -> Result {
        let progress = self.progress();
        let Some(node) = &progress.node else { return Ok(()) };

        // The step may have taken the only API server away. The node was drained before it started.
        if progress.stage == Stage::Running && view.api_servers.values().all(Result::is_err) {
            return Ok(());
        }

        self.step("cordon", || {
            let state = self.retry(|| self.fetch_node(&node.name))?;
            if state.is_some_and(|state| !state.node.spec.unschedulable) {
                self.record(|progress| progress.is_cordoned = true)?;
                self.set_schedulable(node, false)?;
            }
            Ok(())
        })?;
        self.step("drain", || self.evict_pods(&node.name, policy))
    }

    fn set_schedulable(&self, node: &NodeRef, is_schedulable: bool) -> Result {
        let request =
            ApiRequest::SetSchedulable { name: node.name.clone(), uid: node.uid.clone(), is_schedulable };
        self.retry(|| self.cluster.api(self.name, &request))
    }

    /// Succeeds if the node is Ready, by a report that its kubelet has made since the step. The API keeps the
    /// old condition for most of a minute after a kubelet has died.
    pub(super) fn probe_node(&self, boot_id: &str, first_heartbeat: &mut Option<String>) -> Result {
        let progress = self.progress();
        let Some(expected) = progress.node.filter(|node| node.was_ready) else { return Ok(()) };
        let not_yet =
            |reason: &str| Err(Failure::unavailable("timeout", format!("node {} {reason}", expected.name)));
        let Some(NodeState { node, lease_renewed_at }) = self.fetch_node(&expected.name)? else {
            return not_yet("is not registered");
        };

        let heartbeat = lease_renewed_at.unwrap_or_default();
        let has_rebooted = progress.boot_id.is_some_and(|old_boot_id| old_boot_id != boot_id);
        let has_reported = if has_rebooted {
            node.status.node_info.boot_id == boot_id
        } else {
            *first_heartbeat.get_or_insert_with(|| heartbeat.clone()) != heartbeat
        };
        match (has_reported, node.is_ready()) {
            (false, _) => not_yet("has no new report from its kubelet"),
            (true, false) => not_yet(&format!(
                "is not Ready: {}",
                node.ready_condition().map_or("", |ready| &ready.message)
            )),
            (true, true) => Ok(()),
        }
    }

    pub(super) fn uncordon(&self) -> Result {
        let progress = self.progress();
        if !progress.is_cordoned {
            return Ok(());
        }

        let Some(node) = progress.node else { return Ok(()) };
        self.step("uncordon", || {
            // A node that was registered again is not the one that this roll cordoned.
            if self
                .retry(|| self.fetch_node(&node.name))?
                .is_some_and(|state| state.node.metadata.uid == node.uid)
            {
                self.set_schedulable(&node, true)?;
            }
            self.record(|progress| progress.is_cordoned = false)
        })
    }
}
