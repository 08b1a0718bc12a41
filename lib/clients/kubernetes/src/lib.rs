//! A small blocking client for the Kubernetes API.
//!
//! A [`Config`] holds a context of a kubeconfig: server, CA and credentials. A [`Client`] gets, lists,
//! watches, creates, patches, evicts and deletes objects, and renews its login. Every call ends by its
//! deadline, and an [`Error`] tells whether a retry could help. The object types declare only the fields that
//! the commands read.
//!
//! kube-rs parses and merges kubeconfigs, runs credential plugins and decodes watch events. The requests go
//! through `http_client`, so that proxies, TLS and their errors are those of every other command.
//!
//! ```
//! let text = "current-context: lab\n\
//!     contexts: [{name: lab, context: {cluster: lab, user: me}}]\n\
//!     clusters: [{name: lab, cluster: {server: 'https://10.0.0.10:6443'}}]\n\
//!     users: [{name: me, user: {token: secret}}]\n";
//! let config = kubernetes::Config::parse(text, "/etc/kubernetes".as_ref())?;
//! assert_eq!(config.server(), "https://10.0.0.10:6443");
//! assert!(!format!("{config:?}").contains("secret"));
//! # Ok::<(), kubernetes::Error>(())
//! ```

mod client;
mod config;
mod error;
mod kubeconfig;
mod login;
mod objects;
mod oidc;
mod plugin;
mod resources;
mod scheduling;
mod transport;
mod watch;

pub use client::{Client, Health};
pub use config::{Config, Overrides, Source};
pub use error::{Error, Result};
pub use objects::{
    Condition, Container, ContainerState, ContainerStatus, DaemonSet, DaemonSetStatus, Deployment,
    DeploymentSpec, DeploymentStatus, Endpoint, EndpointConditions, EndpointSlice, IpPool, IpPoolSpec,
    LabelSelector, Lease, LeaseSpec, Node, NodeAddress, NodeInfo, NodeSpec, NodeStatus, ObjectMeta,
    OwnerReference, Pod, PodSpec, PodStatus, PodTemplate, ReplicaSet, Service, ServiceSpec, Taint, Version,
    Volume,
};
pub use resources::{Quantity, ResourceRequirements, Resources};
pub use scheduling::{
    Affinity, ClaimSource, DisruptionBudget, NodeAffinity, PersistentVolume, PersistentVolumeSpec,
    Requirement, Toleration, label_query,
};
pub use watch::{WatchEvent, WatchStream};

// The tests in `tests/` use the crate by its name.
#[cfg(test)]
extern crate self as kubernetes;
#[cfg(test)]
#[path = "../tests/mod.rs"]
mod integration;
