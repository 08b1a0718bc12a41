//! Reads all claims of the cluster, with their pods, volumes and holds.

use std::collections::{BTreeMap, BTreeSet};

use cli::Result;
use cluster_records::volumes::{Attempt, BoundVolume, ClaimState, NodeReport, REPORT};
use kubernetes::Node;

use super::api::Api;
use super::hold::Hold;
use super::objects::{Claim, ClaimName, Pod, RESTORED_FROM, Volume};
use crate::volumes::hooks::Hooks;

pub(crate) struct Survey {
    pub(crate) claims: BTreeMap<ClaimName, Claim>,
    pub(crate) holds: BTreeMap<ClaimName, Hold>,
    pods: BTreeMap<ClaimName, Vec<Pod>>,
    volumes: BTreeMap<String, Volume>,
    nodes: Vec<Node>,
    /// The newest attempt for each claim's UID, with its node.
    attempts: BTreeMap<String, (String, Attempt)>,
}

impl Survey {
    pub(crate) fn read(api: &Api) -> Result<Self> {
        let claims: Vec<Claim> = api.list("/api/v1/persistentvolumeclaims", "")?;
        let volumes: Vec<Volume> = api.list("/api/v1/persistentvolumes", "")?;
        let nodes: Vec<Node> = api.list("/api/v1/nodes", "")?;

        let mut pods: BTreeMap<ClaimName, Vec<Pod>> = BTreeMap::new();
        for pod in api.list::<Pod>("/api/v1/pods", "")? {
            for (_, claim) in pod.claims() {
                pods.entry(claim).or_default().push(pod.clone());
            }
        }

        Ok(Self {
            claims: claims.into_iter().map(|claim| (claim.name(), claim)).collect(),
            holds: Hold::list(api)?,
            pods,
            volumes: volumes.into_iter().map(|volume| (volume.metadata.name.clone(), volume)).collect(),
            attempts: newest_attempts(&nodes),
            nodes,
        })
    }

    pub(crate) fn pods_of(&self, claim: &ClaimName) -> &[Pod] {
        self.pods.get(claim).map_or(&[], Vec::as_slice)
    }

    /// Returns the pods of the claim's own workloads that have not ended.
    pub(crate) fn users_of(&self, claim: &ClaimName) -> Vec<&Pod> {
        self.pods_of(claim).iter().filter(|pod| pod.helper().is_none() && !pod.is_finished()).collect()
    }

    pub(crate) fn volume_of(&self, claim: &Claim) -> Option<&Volume> {
        self.volumes.get(claim.bound_volume()?)
    }

    pub(crate) fn last_attempt(&self, claim: &Claim) -> Option<&Attempt> {
        self.attempts.get(&claim.metadata.uid).map(|(_, attempt)| attempt)
    }

    pub(crate) fn is_reachable(&self, node: &str) -> bool {
        self.nodes.iter().any(|known| known.metadata.name == node && !known.is_unreachable())
    }

    pub(crate) fn is_mountable(&self, volume: &Volume) -> bool {
        self.nodes.iter().any(|node| volume.allows(node) && !node.is_unreachable())
    }

    /// Returns the only node that has a volume's data.
    pub(crate) fn home_of(&self, claim: &Claim, volume: &Volume) -> Option<String> {
        if volume.is_unpinned_directory() {
            let node_of_pod = self.pods_of(&claim.name()).iter().find_map(|pod| pod.spec.node_name.clone());
            return node_of_pod.or_else(|| Some(self.attempts.get(&claim.metadata.uid)?.0.clone()));
        }

        let named = volume.named_node()?;
        let registered = self.nodes.iter().find(|node| volume.allows(node));
        Some(registered.map_or(named, |node| &node.metadata.name).to_owned())
    }

    /// Returns the state of each claim that exists, is held, or is named by a pod.
    pub(crate) fn states(&self) -> impl Iterator<Item = ClaimState> {
        let names: BTreeSet<_> =
            self.claims.keys().chain(self.holds.keys()).chain(self.pods.keys()).collect();
        names.into_iter().map(|name| self.state_of(name))
    }

    fn state_of(&self, name: &ClaimName) -> ClaimState {
        let claim = self.claims.get(name);
        let hold = self.holds.get(name);
        let users = self.users_of(name);

        let held_pod = hold.and_then(Hold::workload_pod);
        let has_restore_command = held_pod
            .iter()
            .chain(users.iter().copied())
            .any(|pod| Hooks::read(pod).is_ok_and(|hooks| hooks.restore.is_some()));

        let busy_nodes: BTreeSet<_> =
            self.pods_of(name).iter().filter_map(|pod| pod.spec.node_name.as_ref()).collect();
        let unreachable =
            self.nodes.iter().filter(|node| node.is_unreachable()).map(|node| &node.metadata.name);

        ClaimState {
            claim: name.to_string(),
            volume: claim.and_then(|claim| self.describe_volume(claim)),
            hold: hold.map(|hold| hold.phase),
            policy: hold.map(|_| super::hold::policy_name(name)),
            is_opted_out: claim.is_some_and(|claim| claim.is_opted_out(&users)),
            has_restore_command,
            unreachable_nodes: unreachable.filter(|node| busy_nodes.contains(node)).cloned().collect(),
        }
    }

    fn describe_volume(&self, claim: &Claim) -> Option<BoundVolume> {
        let volume = self.volume_of(claim)?;
        Some(BoundVolume {
            name: volume.metadata.name.clone(),
            origin: claim.origin().to_owned(),
            node: self.home_of(claim, volume),
            directory: volume.host_path().map(str::to_owned),
            is_stranded: !self.nodes.iter().any(|node| volume.allows(node)),
            restored_from: claim.metadata.annotations.get(RESTORED_FROM).cloned(),
        })
    }
}

fn newest_attempts(nodes: &[Node]) -> BTreeMap<String, (String, Attempt)> {
    let mut newest: BTreeMap<String, (String, Attempt)> = BTreeMap::new();
    for node in nodes {
        let report = node.metadata.annotations.get(REPORT).and_then(|text| NodeReport::parse(text));
        for (uid, attempt) in report.unwrap_or_default().claims {
            if newest.get(&uid).is_none_or(|(_, known)| known.tried_at < attempt.tried_at) {
                newest.insert(uid, (node.metadata.name.clone(), attempt));
            }
        }
    }
    newest
}
