//! Record types of the commands that set up and inspect a cluster, its base images and its load balancers.
//!
//! The main types are [`Certificate`], [`Credentials`], [`EtcdMember`], [`EtcdBackup`], [`CalicoSetting`],
//! [`NetworkSize`] and [`SshResult`]. Their serialized form is a public format, and their doc comments are
//! the descriptions in the JSON Schemas.

mod access;
pub mod alarms;
mod applied;
mod base_image;
mod calico;
mod certificate;
mod credentials;
mod download;
mod etcd;
mod identity;
mod load_balancing;
mod network;
mod platform;
mod roll;
pub mod rotation;
mod ssh;
pub mod subject;
pub mod volumes;
pub mod zabbix;

pub use self::base_image::*;
pub use self::load_balancing::*;
pub use self::platform::*;
pub use access::Access;
pub use applied::{AppliedChange, AppliedDirectory, AppliedDocument, ChangeSummary};
pub use calico::{CalicoSetting, CalicoState};
pub use certificate::Certificate;
pub use credentials::Credentials;
pub use download::{Artifact, ArtifactKind, Download, Verification};
pub use etcd::{EtcdBackup, EtcdMember, EtcdRestore, StoredBackup};
pub use identity::NodeIdentity;
pub use network::NetworkSize;
pub use roll::{RollHost, RollState, RollStatus};
pub use ssh::{SshError, SshResult};
