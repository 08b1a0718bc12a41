//! The files that Bareplane keeps on a host, and that more than one command reads or writes.
//!
//! The paths are absolute. A command that works below another root directory strips the first slash. A file that
//! only one command uses has its path in that command.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// The directory of everything that must survive a reboot.
pub const STATE_DIR: &str = "/var/lib/bareplane";
/// One line for each change of this host, which `bareplane history` reads.
pub const HISTORY: &str = "/var/lib/bareplane/history.ndjson";
/// The undo journals, in a directory for each command.
pub const UNDO_DIR: &str = "/var/lib/bareplane/undo";

/// The node's lock, and the markers and journals of the commands around kubeadm.
pub const KUBEADM_DIR: &str = "/var/lib/bareplane/kubeadm";
/// The token and the certificate key with which other nodes join.
pub const JOIN_CREDENTIALS: &str = "/var/lib/bareplane/kubeadm/credentials.json";
/// The progress of an upgrade, while it is unfinished.
pub const UPGRADE_PROGRESS: &str = "/var/lib/bareplane/kubeadm/upgrade.json";

/// The directory of node-roll's journal.
pub const ROLL_DIR: &str = "/var/lib/bareplane/node-roll";
/// A copy of the [`RollJournal`].
pub const ROLL_JOURNAL: &str = "/var/lib/bareplane/node-roll/journal.json";
/// The journals of node-replace, in a directory for each host.
pub const REPLACE_DIR: &str = "/var/lib/bareplane/node-replace";
/// The state of kubeadm-renew.
pub const RENEW_DIR: &str = "/var/lib/bareplane/renew";
/// The state of an unfinished restore.
pub const RESTORE_DIR: &str = "/var/lib/bareplane/restore";
/// The scratch directory of the rehearsal of a restore.
pub const RESTORE_TEST_DIR: &str = "/var/lib/bareplane/restore-test";

/// An empty file for each add-on that was installed from this host.
pub const ADDON_MARKERS_DIR: &str = "/var/lib/bareplane/addons";
/// The alarms that the monitor has raised and sent.
pub const MONITOR_DIR: &str = "/var/lib/bareplane/monitor";
/// The positions and spools of the log shippers.
pub const SHIPPER_DIR: &str = "/var/lib/bareplane/shipper";
/// The state of the backups of this node's volumes.
pub const VOLUME_BACKUPS_DIR: &str = "/var/lib/bareplane/volume-backups";

/// The directory of locks and of the runs' private files, which a reboot empties.
pub const RUN_DIR: &str = "/run/bareplane";
/// The lock that a flow holds on every control plane. Its content names the holder.
pub const CLUSTER_LOCK: &str = "/run/bareplane/cluster.lock";
/// The lock that node-roll holds.
pub const ROLL_LOCK: &str = "/run/bareplane/node-roll.lock";
/// The name of the holder of [`ROLL_LOCK`].
pub const ROLL_HOLDER: &str = "/run/bareplane/node-roll.holder";

/// The rules of the host's firewall.
pub const FIREWALL_RULES: &str = "/etc/bareplane/firewall.nft";
/// The documents and secrets that node-agents installs for the services of a host.
pub const AGENTS_DIR: &str = "/etc/bareplane/agents";
/// The platform document of the monitor.
pub const MONITOR_DOCUMENT: &str = "/etc/bareplane/agents/platform.json";
/// The pre-shared key for Zabbix.
pub const ZABBIX_PSK: &str = "/etc/bareplane/agents/zabbix.psk";
/// The password of the mail server that alarms go to.
pub const NOTIFY_MAIL_SECRET: &str = "/etc/bareplane/agents/notify-mail-secret";
/// The address of that mail server, if it is a secret.
pub const NOTIFY_MAIL_SERVER: &str = "/etc/bareplane/agents/notify-mail-server";
/// The URL of the webhook that alarms go to.
pub const NOTIFY_WEBHOOK: &str = "/etc/bareplane/agents/notify-webhook";
/// The routing key of the paging service that alarms go to.
pub const NOTIFY_ROUTING_KEY: &str = "/etc/bareplane/agents/notify-routing-key";
/// The CA of the servers that alarms go to.
pub const NOTIFY_CA: &str = "/etc/bareplane/agents/notify-ca.crt";
/// The CA of the Zabbix API, for the heartbeat.
pub const NOTIFY_ZABBIX_CA: &str = "/etc/bareplane/agents/notify-zabbix-ca.crt";

/// The journal of a roll: the hosts that are done, and what was changed for each one that is out of service.
///
/// node-roll writes every change here before it makes it, so that a later run can revert it. Only node-roll reads
/// the `Progress` of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollJournal<Progress = IgnoredAny> {
    /// The version of this format.
    pub version: u64,
    /// The number of the run that wrote this copy. Each run has a higher one than all before.
    pub epoch: u64,
    /// The number of the write.
    pub sequence: u64,
    /// The name of the cluster.
    pub cluster: String,
    /// The name of the operation.
    pub name: String,
    /// A hash of the step and its input. `done` is valid only for the same.
    pub fingerprint: String,
    /// The time at which the roll started.
    pub started_at: String,
    /// Whether every host has had its turn.
    pub is_finished: bool,
    /// The hosts whose turn has ended.
    pub done: Vec<String>,
    /// The hosts whose turn has not ended.
    pub active: BTreeMap<String, Progress>,
    /// The code of the last failure, until a turn ends.
    #[serde(default)]
    pub error: Option<String>,
}
