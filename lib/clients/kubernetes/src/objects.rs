//! Kubernetes API objects, reduced to the fields that the commands read.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::resources::{ResourceRequirements, Resources};
use crate::scheduling::{Affinity, ClaimSource, Requirement, Toleration};

/// Deserializes null as the type's default value.
pub(crate) fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Option::<T>::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// The metadata that every object has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ObjectMeta {
    /// The object's name, unique among objects of its kind in its namespace.
    pub name: String,
    /// The namespace; empty for a cluster-scoped object.
    pub namespace: String,
    /// The unique ID, which distinguishes the object from a later one with the same name.
    pub uid: String,
    /// The version of the object, which changes with every write.
    pub resource_version: String,
    /// The number of changes to the spec; 0 for kinds that do not count them.
    pub generation: u64,
    /// The time of creation, in RFC 3339.
    pub creation_timestamp: Option<String>,
    /// The key-value pairs that label selectors match.
    #[serde(deserialize_with = "null_as_default")]
    pub labels: BTreeMap<String, String>,
    /// Key-value pairs that tools attach to the object and that selectors do not match.
    #[serde(deserialize_with = "null_as_default")]
    pub annotations: BTreeMap<String, String>,
    /// The objects that own this one.
    #[serde(deserialize_with = "null_as_default")]
    pub owner_references: Vec<OwnerReference>,
    /// The RFC 3339 deletion time; `None` unless deletion has been requested.
    pub deletion_timestamp: Option<String>,
    /// The controllers that must agree before the object is deleted.
    #[serde(deserialize_with = "null_as_default")]
    pub finalizers: Vec<String>,
}

impl ObjectMeta {
    /// Returns the time of creation.
    pub fn created_at(&self) -> Option<SystemTime> {
        values::time::parse_system_time(self.creation_timestamp.as_deref()?)
    }

    /// Returns the owner that recreates the object after its deletion, if there is one.
    pub fn controller(&self) -> Option<&OwnerReference> {
        self.owner_references.iter().find(|owner| owner.controller)
    }
}

/// A reference to the owner of an object.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OwnerReference {
    /// The owner's kind, such as `DaemonSet`.
    pub kind: String,
    /// The name of the owning object.
    pub name: String,
    /// Whether the owner is the controller, which recreates the object after its deletion.
    pub controller: bool,
}

/// A cluster node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    /// The node's name, labels and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The node's desired state: cordoning, pod CIDRs and taints.
    pub spec: NodeSpec,
    /// The node's observed state: conditions, addresses and software versions.
    pub status: NodeStatus,
}

/// The desired state of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeSpec {
    /// Whether the node is cordoned, and so accepts no new pods.
    pub unschedulable: bool,
    /// The CIDRs from which the node's pods get their addresses.
    #[serde(rename = "podCIDRs", deserialize_with = "null_as_default")]
    pub pod_cidrs: Vec<String>,
    /// The taints that keep pods without a matching toleration off the node.
    #[serde(deserialize_with = "null_as_default")]
    pub taints: Vec<Taint>,
}

/// A node taint, which repels pods that do not tolerate it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Taint {
    /// The taint's key, such as `node-role.kubernetes.io/control-plane`.
    pub key: String,
    /// The value that a toleration must have; may be empty.
    pub value: String,
    /// The effect: `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    pub effect: String,
}

/// The observed state of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeStatus {
    /// The `Ready` condition and the pressure conditions.
    #[serde(deserialize_with = "null_as_default")]
    pub conditions: Vec<Condition>,
    /// The IP addresses and host names at which the node is reachable.
    #[serde(deserialize_with = "null_as_default")]
    pub addresses: Vec<NodeAddress>,
    /// The versions of the node's software.
    pub node_info: NodeInfo,
    /// The resources that pods may request.
    #[serde(deserialize_with = "null_as_default", skip_serializing)]
    pub allocatable: Resources,
}

/// A status condition of an object.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Condition {
    /// The time at which the status last changed, in RFC 3339.
    #[serde(rename = "lastTransitionTime")]
    pub changed_at: Option<String>,
    /// The condition's type, such as `Ready`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `True`, `False`, or `Unknown` once status reports have stopped.
    pub status: String,
    /// A machine-readable reason for the status.
    pub reason: String,
    /// A human-readable explanation of the status.
    pub message: String,
}

/// An address of a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeAddress {
    /// The address type, such as `InternalIP` or `Hostname`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The IP address or host name.
    pub address: String,
}

/// The versions of a node's software.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeInfo {
    /// The kubelet version, such as `v1.36.3`; empty until the kubelet has reported.
    pub kubelet_version: String,
    /// The ID of the boot in which the kubelet last reported.
    #[serde(rename = "bootID")]
    pub boot_id: String,
}

impl Node {
    /// Returns the API path of the node with this name.
    pub fn path(name: &str) -> String {
        format!("/api/v1/nodes/{name}")
    }

    /// Returns the `Ready` condition; `None` until the kubelet has reported.
    pub fn ready_condition(&self) -> Option<&Condition> {
        self.status.conditions.iter().find(|condition| condition.kind == "Ready")
    }

    /// Whether the `Ready` condition is `True`.
    pub fn is_ready(&self) -> bool {
        self.ready_condition().is_some_and(|ready| ready.status == "True")
    }

    /// Returns the time at which the node became ready; `None` if it is not.
    pub fn ready_since(&self) -> Option<SystemTime> {
        let ready = self.ready_condition().filter(|_| self.is_ready())?;
        values::time::parse_system_time(ready.changed_at.as_deref()?)
    }

    /// Whether the kubelet has stopped reporting or never has: `Ready` is `Unknown` or missing.
    pub fn is_unreachable(&self) -> bool {
        self.ready_condition().is_none_or(|ready| ready.status == "Unknown")
    }

    /// Returns the `InternalIP` addresses, at which other nodes reach this one.
    pub fn internal_ips(&self) -> impl Iterator<Item = IpAddr> {
        let internal_addresses = self.status.addresses.iter().filter(|address| address.kind == "InternalIP");
        internal_addresses.filter_map(|address| address.address.parse().ok())
    }

    /// Whether the node has the control plane role label.
    pub fn is_control_plane(&self) -> bool {
        self.metadata.labels.contains_key("node-role.kubernetes.io/control-plane")
    }
}

/// A Kubernetes `Pod`, reduced to the fields that the commands read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Pod {
    /// The pod's name, namespace, owners and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The pod's desired state: its node, volumes and containers.
    pub spec: PodSpec,
    /// The pod's observed state: its phase, conditions and container statuses.
    pub status: PodStatus,
}

/// The desired state of a pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodSpec {
    /// The pod's node; empty until the pod is scheduled.
    pub node_name: String,
    /// The volumes that the pod's containers can mount.
    #[serde(deserialize_with = "null_as_default")]
    pub volumes: Vec<Volume>,
    /// The init containers, including sidecars.
    #[serde(deserialize_with = "null_as_default")]
    pub init_containers: Vec<Container>,
    /// The application containers.
    #[serde(deserialize_with = "null_as_default")]
    pub containers: Vec<Container>,
    /// The labels that the pod's node must have.
    #[serde(deserialize_with = "null_as_default")]
    pub node_selector: BTreeMap<String, String>,
    /// Further conditions on the pod's node.
    #[serde(deserialize_with = "null_as_default")]
    pub affinity: Affinity,
    /// The rules by which replicas spread. Their content is not read.
    #[serde(deserialize_with = "null_as_default")]
    pub topology_spread_constraints: Vec<serde::de::IgnoredAny>,
    /// The taints that the pod's node may have.
    #[serde(deserialize_with = "null_as_default")]
    pub tolerations: Vec<Toleration>,
    /// The time between SIGTERM and SIGKILL.
    pub termination_grace_period_seconds: Option<i64>,
    /// The requests of the pod as a whole.
    #[serde(deserialize_with = "null_as_default")]
    pub resources: ResourceRequirements,
}

/// A container in a pod spec.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Container {
    /// The container's name, unique within its pod.
    pub name: String,
    /// The image reference as written in the spec.
    pub image: String,
    /// The container's requests.
    #[serde(deserialize_with = "null_as_default")]
    pub resources: ResourceRequirements,
    /// Set for an init container that is a sidecar.
    #[serde(rename = "restartPolicy")]
    pub restart_policy: Option<String>,
}

/// A volume in a pod spec. Only `emptyDir` and claims are read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Volume {
    /// Set for an `emptyDir` volume, whose data is deleted with the pod.
    pub empty_dir: Option<serde_json::Value>,
    /// Set for a persistent volume.
    pub persistent_volume_claim: Option<ClaimSource>,
}

/// The observed state of a pod.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PodStatus {
    /// The pod's lifecycle phase: `Pending`, `Running`, `Succeeded`, `Failed` or `Unknown`.
    pub phase: String,
    /// The status of each application container.
    #[serde(deserialize_with = "null_as_default")]
    pub container_statuses: Vec<ContainerStatus>,
    /// The status of each init container.
    #[serde(deserialize_with = "null_as_default")]
    pub init_container_statuses: Vec<ContainerStatus>,
    /// The pod's conditions, such as `PodScheduled`.
    #[serde(deserialize_with = "null_as_default")]
    pub conditions: Vec<Condition>,
}

/// The observed state of a container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerStatus {
    /// The name of the container in the pod spec that this status describes.
    pub name: String,
    /// Whether the container is ready to serve.
    pub ready: bool,
    /// The container runtime's ID of the running image; empty before the container starts.
    #[serde(rename = "imageID")]
    pub image_id: String,
    /// The container runtime's ID of the container; empty before it starts.
    #[serde(rename = "containerID")]
    pub container_id: String,
    /// The container's current state.
    #[serde(deserialize_with = "null_as_default")]
    pub state: ContainerState,
    /// The number of its restarts.
    pub restart_count: u32,
}

/// The state of a container. It runs if both fields are `None`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ContainerState {
    /// Set while the container waits to start or restart, with a `reason` such as `CrashLoopBackOff`.
    pub waiting: Option<Condition>,
    /// Set once it has ended, with a `reason` such as `Completed` or `OOMKilled`.
    pub terminated: Option<Condition>,
}

impl Pod {
    /// Returns the pod's API path.
    pub fn path(&self) -> String {
        format!("/api/v1/namespaces/{}/pods/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Returns the pod's name in the form `NAMESPACE/NAME`.
    pub fn namespaced_name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    /// Whether this is the mirror of a static pod, which the kubelet runs from a file.
    pub fn is_mirror(&self) -> bool {
        self.metadata.annotations.contains_key("kubernetes.io/config.mirror")
    }

    /// Whether the pod's controller is a `DaemonSet`.
    pub fn is_daemon_set_pod(&self) -> bool {
        self.metadata.controller().is_some_and(|owner| owner.kind == "DaemonSet")
    }

    /// Whether the pod has terminated: its phase is `Succeeded` or `Failed`.
    pub fn is_finished(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }
}

/// A Kubernetes `Deployment`, reduced to the fields that the commands read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Deployment {
    /// The deployment's name, generation and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The deployment's desired state: replica count, selector and pod template.
    pub spec: DeploymentSpec,
    /// The deployment's observed state: replica counts and rollout conditions.
    pub status: DeploymentStatus,
}

/// The desired state of a deployment.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct DeploymentSpec {
    /// The desired number of pods; `None` means 1.
    pub replicas: Option<u32>,
    /// Selects the deployment's pods.
    pub selector: LabelSelector,
    /// Whether rollouts are paused.
    pub paused: bool,
    /// The template of the deployment's pods.
    pub template: PodTemplate,
}

/// A label selector.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelSelector {
    /// The labels that a selected object must have.
    #[serde(deserialize_with = "null_as_default")]
    pub match_labels: BTreeMap<String, String>,
    /// Further conditions on its labels.
    #[serde(deserialize_with = "null_as_default")]
    pub match_expressions: Vec<Requirement>,
}

/// A set of identical pods. A deployment has one for each revision of its template.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReplicaSet {
    /// The replica set's name, owners and other standard object metadata.
    pub metadata: ObjectMeta,
}

/// The template from which a controller creates pods.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodTemplate {
    /// The spec of each pod.
    pub spec: PodSpec,
}

/// The observed state of a deployment.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DeploymentStatus {
    /// The newest generation that the controller has seen.
    pub observed_generation: u64,
    /// The number of pods, including those of old revisions.
    pub replicas: u32,
    /// The number of pods that have the current template.
    pub updated_replicas: u32,
    /// The number of ready pods.
    pub ready_replicas: u32,
    /// The number of pods that have been ready for at least `minReadySeconds`.
    pub available_replicas: u32,
    /// The conditions, such as `Progressing` and `Available`.
    #[serde(deserialize_with = "null_as_default")]
    pub conditions: Vec<Condition>,
}

/// A Kubernetes `DaemonSet`, which runs one pod on each eligible node.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct DaemonSet {
    /// The daemon set's name, namespace and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The unparsed spec, which includes the pod template.
    pub spec: serde_json::Value,
    /// The numbers of nodes that should run the pod and on which it is ready.
    pub status: DaemonSetStatus,
}

/// The observed state of a daemon set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DaemonSetStatus {
    /// The number of nodes that should run the pod.
    pub desired_number_scheduled: u32,
    /// The number of nodes on which the pod is ready.
    pub number_ready: u32,
}

/// A Kubernetes `Service`, reduced to its metadata and cluster IP addresses.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Service {
    /// The service's name, namespace and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The service's desired state, of which only the cluster IP addresses are read.
    pub spec: ServiceSpec,
}

/// The desired state of a service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceSpec {
    /// The cluster IP addresses; the string `None` for a headless service.
    #[serde(rename = "clusterIPs", deserialize_with = "null_as_default")]
    pub cluster_ips: Vec<String>,
}

/// A subset of the endpoints of a service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct EndpointSlice {
    /// The endpoint slice's name, labels and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The endpoints in this slice.
    #[serde(deserialize_with = "null_as_default")]
    pub endpoints: Vec<Endpoint>,
}

/// One pod behind a service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Endpoint {
    /// The addresses, which all belong to the same pod.
    #[serde(deserialize_with = "null_as_default")]
    pub addresses: Vec<String>,
    /// The endpoint's readiness.
    #[serde(deserialize_with = "null_as_default")]
    pub conditions: EndpointConditions,
    /// The node of the endpoint's pod.
    #[serde(rename = "nodeName")]
    pub node_name: Option<String>,
    /// The namespace, name and UID of that pod.
    #[serde(rename = "targetRef")]
    pub target_ref: Option<ObjectMeta>,
}

/// The readiness of an endpoint.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct EndpointConditions {
    /// Whether the endpoint is ready. The API specifies that `None` counts as ready.
    pub ready: Option<bool>,
}

impl EndpointSlice {
    /// Returns the number of ready endpoints.
    pub fn ready_count(&self) -> usize {
        self.endpoints.iter().filter(|endpoint| endpoint.conditions.ready.unwrap_or(true)).count()
    }
}

/// A lease, which a kubelet renews as its heartbeat.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Lease {
    /// The metadata. A node's lease has the node's name.
    pub metadata: ObjectMeta,
    /// The last renewal and the duration.
    pub spec: LeaseSpec,
}

/// The last renewal and the duration of a lease.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LeaseSpec {
    /// The holder of the lease.
    pub holder_identity: Option<String>,
    /// The RFC 3339 time of the last renewal, by the holder's clock.
    pub renew_time: Option<String>,
    /// The time for which a renewal is valid. A kubelet renews four times per duration.
    pub lease_duration_seconds: Option<u32>,
}

impl Lease {
    /// Whether the holder has not renewed it within its duration.
    pub fn is_expired(&self, now: SystemTime) -> bool {
        let duration =
            std::time::Duration::from_secs(self.spec.lease_duration_seconds.unwrap_or_default().into());
        self.renewed_at().is_none_or(|renewed_at| renewed_at + duration < now)
    }

    /// Returns the time of the last renewal, by the holder's clock.
    pub fn renewed_at(&self) -> Option<SystemTime> {
        values::time::parse_system_time(self.spec.renew_time.as_deref()?)
    }
}

/// A Calico IP pool.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct IpPool {
    /// The IP pool's name and other standard object metadata.
    pub metadata: ObjectMeta,
    /// The IP pool's network, block size and encapsulation modes.
    pub spec: IpPoolSpec,
}

/// The settings of a Calico IP pool.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct IpPoolSpec {
    /// The pool's network in CIDR notation.
    pub cidr: String,
    /// Whether Calico has stopped allocating addresses from the pool.
    pub disabled: bool,
    /// The prefix length of the blocks that are assigned to nodes.
    pub block_size: Option<u8>,
    /// The IP-in-IP encapsulation mode: `Always`, `CrossSubnet` or `Never`.
    pub ipip_mode: Option<String>,
    /// The VXLAN encapsulation mode: `Always`, `CrossSubnet` or `Never`.
    pub vxlan_mode: Option<String>,
    /// What gets addresses from the pool: `Workload`, `Tunnel` or `LoadBalancer`. Empty means the first two.
    pub allowed_uses: Vec<String>,
}

impl IpPoolSpec {
    /// Returns whether new pods get addresses from the pool.
    pub fn is_for_pods(&self) -> bool {
        !self.disabled
            && (self.allowed_uses.is_empty() || self.allowed_uses.iter().any(|name| name == "Workload"))
    }
}

/// The API server's version, as returned by `/version`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Version {
    /// The release, such as `v1.36.3`.
    pub git_version: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn distinguishes_unreachable_from_not_ready_nodes() {
        let node = |ready: &str| -> Node {
            serde_json::from_value(json!({"metadata": {"name": "w1", "labels": null}, "spec": {"taints": null},
                "status": {"conditions": [{"type": "Ready", "status": ready}],
                "addresses": [{"type": "Hostname", "address": "w1"}, {"type": "InternalIP", "address": "10.77.0.31"}]}}))
            .unwrap()
        };
        assert!(node("True").is_ready() && !node("True").is_unreachable());
        assert!(!node("False").is_ready() && !node("False").is_unreachable());

        assert!(node("Unknown").is_unreachable() && Node::default().is_unreachable());
        assert_eq!(
            node("True").internal_ips().collect::<Vec<_>>(),
            ["10.77.0.31".parse::<IpAddr>().unwrap()]
        );
    }

    #[test]
    fn recognizes_daemon_set_and_mirror_pods() {
        let pod = |owner: &str, annotation: &str| -> Pod {
            serde_json::from_value(
                json!({"metadata": {"name": "p", "namespace": "n", "annotations": {annotation: "x"},
                "ownerReferences": [{"kind": owner, "name": "o", "controller": true}]}}),
            )
            .unwrap()
        };
        assert!(pod("DaemonSet", "a").is_daemon_set_pod() && !pod("ReplicaSet", "a").is_daemon_set_pod());
        assert!(pod("Node", "kubernetes.io/config.mirror").is_mirror());
        assert_eq!(pod("ReplicaSet", "a").path(), "/api/v1/namespaces/n/pods/p");
    }

    #[test]
    fn an_endpoint_without_conditions_is_ready() {
        let slice: EndpointSlice = serde_json::from_value(json!({"endpoints": [
            {"addresses": ["a"]}, {"addresses": ["b"], "conditions": {"ready": false}},
            {"addresses": ["c"], "conditions": {"ready": true}}]}))
        .unwrap();
        assert_eq!(slice.ready_count(), 2);
        let empty_slice: EndpointSlice = serde_json::from_value(json!({"endpoints": null})).unwrap();
        assert_eq!(empty_slice.ready_count(), 0);
    }

    #[test]
    fn parses_a_lease_renewal_time_with_microseconds() {
        let lease: Lease =
            serde_json::from_value(json!({"spec": {"renewTime": "1970-01-01T00:00:01.500000Z"}})).unwrap();
        assert_eq!(lease.renewed_at(), Some(SystemTime::UNIX_EPOCH + std::time::Duration::from_millis(1500)));
        assert_eq!(Lease::default().renewed_at(), None);
    }
}
