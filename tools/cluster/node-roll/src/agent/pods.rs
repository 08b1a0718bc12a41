//! Requests about the pods of a node, and about their workloads.

use std::collections::{BTreeSet, HashSet};
use std::time::Instant;

use kubernetes::{Client, LabelSelector, Node, Pod, Result, label_query};
use maintenance::drain;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::forecast::{self, NodeFinding, Objects, Turns};
use crate::operation::DrainPolicy;
use crate::protocol::NodePods;
use crate::workload::{Replica, ReplicaState, Workload, WorkloadId};

const PODS: &str = "/api/v1/pods";

/// The common fields of the built-in controllers.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Controller {
    spec: ControllerSpec,
    status: DaemonSetCounts,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ControllerSpec {
    replicas: Option<usize>,
    selector: LabelSelector,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DaemonSetCounts {
    current_number_scheduled: usize,
    desired_number_scheduled: usize,
}

pub(super) struct Pods<'a> {
    pub(super) api: &'a Client,
    pub(super) deadline: Instant,
}

impl Pods<'_> {
    fn list<T: DeserializeOwned>(&self, path: &str, query: &str) -> Result<Vec<T>> {
        match self.api.list(path, query, self.deadline) {
            Err(error) if error.is_not_found() => Ok(Vec::new()),
            result => result,
        }
    }

    /// Returns the UIDs of the pods that match the selector, on one node or on all.
    fn select(&self, selector: Option<&str>, node: Option<&str>) -> Result<Option<HashSet<String>>> {
        let Some(selector) = selector else { return Ok(None) };
        let on_node = node.map_or_default(|node| format!("&fieldSelector=spec.nodeName%3D{node}"));
        let pods: Vec<Pod> = self.api.list(PODS, &(label_query(selector) + &on_node), self.deadline)?;
        Ok(Some(pods.into_iter().map(|pod| pod.metadata.uid).collect()))
    }

    pub(super) fn forecast(&self, turns: &Turns) -> Result<Vec<NodeFinding>> {
        let mut objects = Objects {
            nodes: self.api.list("/api/v1/nodes", "", self.deadline)?,
            pods: self.api.list(PODS, "", self.deadline)?,
            ..Objects::default()
        };
        if let Some(policy) = &turns.drain {
            objects.selected = self.select(policy.pod_selector.as_deref(), None)?;
            objects.budgets = self.list("/apis/policy/v1/poddisruptionbudgets", "")?;
            objects.volumes = self.list("/api/v1/persistentvolumes", "")?;
        }

        Ok(forecast::findings(&objects, turns))
    }

    /// Repeats the part of the forecast that guards against loss, for one node. Budgets guard themselves.
    pub(super) fn inspect(&self, name: &str, policy: DrainPolicy) -> Result<Vec<NodeFinding>> {
        let objects = Objects {
            nodes: vec![self.api.get::<Node>(&Node::path(name), self.deadline)?],
            pods: drain::list_pods(self.api, name, self.deadline)?,
            selected: self.select(policy.pod_selector.as_deref(), Some(name))?,
            ..Objects::default()
        };
        let turns = Turns { batches: vec![vec![name.to_owned()]], drain: Some(policy), may_reboot: false };
        Ok(forecast::findings(&objects, &turns))
    }

    pub(super) fn of_node(
        &self,
        node: &str,
        ids: Option<Vec<WorkloadId>>,
        pod_selector: Option<&str>,
    ) -> Result<NodePods> {
        let pods = drain::list_pods(self.api, node, self.deadline)?;
        let selected = self.select(pod_selector, Some(node))?;
        let ids: BTreeSet<_> =
            ids.map_or_else(|| pods.iter().filter_map(WorkloadId::from_pod).collect(), BTreeSet::from_iter);
        let evictable = drain::evictable_pods(&pods).map(|pod| pod.metadata.uid.clone());

        Ok(NodePods {
            evictable: evictable
                .filter(|uid| selected.as_ref().is_none_or(|uids| uids.contains(uid)))
                .collect(),
            workloads: ids.into_iter().map(|id| self.workload(id, node, &pods)).collect::<Result<_>>()?,
        })
    }

    fn workload(&self, id: WorkloadId, node: &str, local_pods: &[Pod]) -> Result<Workload> {
        let controller = match id.path().map(|path| self.api.get::<Controller>(&path, self.deadline)) {
            Some(Err(error)) if error.is_not_found() => None,
            result => result.transpose()?,
        };
        let listed: Vec<Pod>;
        let (pods, desired) = if id.is_daemon_set() {
            // A node without a pod is waiting for one only if the controller still has some to create.
            let counts = controller.map(|controller| controller.status);
            let is_short =
                counts.map(|counts| counts.current_number_scheduled < counts.desired_number_scheduled);
            (local_pods, is_short.map(usize::from))
        } else {
            let spec = controller.unwrap_or_default().spec;
            listed =
                self.list(&format!("/api/v1/namespaces/{}/pods", id.namespace), &spec.selector.to_query())?;
            (&listed[..], spec.replicas)
        };

        let replica = |pod: &Pod| Replica {
            uid: pod.metadata.uid.clone(),
            state: ReplicaState::from_pod(pod),
            is_local: pod.spec.node_name == node,
            container_id: pod
                .status
                .container_statuses
                .first()
                .map_or_default(|status| status.container_id.clone()),
        };
        let replicas =
            pods.iter().filter(|pod| WorkloadId::from_pod(pod).as_ref() == Some(&id)).map(replica).collect();
        Ok(Workload { id, desired, replicas })
    }
}
