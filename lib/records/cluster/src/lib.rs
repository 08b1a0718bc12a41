//! The cluster: hosts, certificates, etcd, networks.

mod calico;
mod certificate;
mod credentials;
mod etcd;
mod network;
mod ssh;

pub use calico::{CalicoSetting, CalicoState};
pub use certificate::Certificate;
pub use credentials::Credentials;
pub use etcd::{EtcdBackup, EtcdMember};
pub use network::NetworkSize;
pub use ssh::{SshError, SshResult};
