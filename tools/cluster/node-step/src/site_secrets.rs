//! Removes the secrets that the platform has put on a host beside kubeadm's, with the agents that use them.

use cli::Context;
use cluster_records::{AppliedDirectory, AppliedDocument};
use files::Attributes;
use records::host_files;
use records::{Action, Finding, Severity, Status};

use crate::reset::{list, remove};
use crate::step::{CA_CERTIFICATE, Result, Step, exists, read_file};

const UNIT_DIR: &str = "/etc/systemd/system";
const AGENT_HEADER: &str = "# Managed by node-agents(1)";
const ZABBIX_AGENT: &str = "zabbix-agent.service";
const AGENT_DIRS: [&str; 6] = [
    host_files::AGENTS_DIR,
    "/var/lib/bareplane/undo/node-agents",
    host_files::SHIPPER_DIR,
    host_files::MONITOR_DIR,
    host_files::VOLUME_BACKUPS_DIR,
    "/var/cache/bareplane/restic",
];
/// These hold the cluster's keys, its documents, or the registries' logins.
const COPIES: [&str; 8] = [
    host_files::RENEW_DIR,
    host_files::RESTORE_DIR,
    host_files::RESTORE_TEST_DIR,
    "/var/lib/bareplane/access-before-restore",
    "/var/lib/bareplane/undo/runtime-config",
    AppliedDocument::PATH,
    AppliedDirectory::PATH,
    cluster_records::zabbix::DIRECTORY,
];
const CONTAINERD_CONFIG: &str = "/etc/containerd/config.toml";
const ROOT_KUBECONFIG: &str = "/root/.kube/config";

/// Stops the units of node-agents, and removes their files.
pub(crate) fn remove_agents(step: &mut Step) -> Result {
    let entries = list(UNIT_DIR);
    let drop_ins = entries.iter().flat_map(|directory| list(directory));
    let mut paths: Vec<_> = drop_ins.chain(entries.clone()).collect();
    paths.retain(|path| read_file(path).starts_with(AGENT_HEADER));

    if step.is_apply() && !paths.is_empty() {
        let names = paths.iter().filter_map(|path| path.strip_prefix(UNIT_DIR)?.strip_prefix('/'));
        for name in names {
            if name.starts_with(&format!("{ZABBIX_AGENT}.d/")) {
                step.call(&["systemctl", "stop", ZABBIX_AGENT])?;
            } else if !name.contains('/') {
                step.call(&["systemctl", "stop", name])?;
            }
        }
    }

    remove(step, &paths.iter().map(String::as_str).collect::<Vec<_>>())?;
    if step.is_apply() && !paths.is_empty() {
        step.call(&["systemctl", "daemon-reload"])?;
    }
    remove(step, &AGENT_DIRS)
}

/// Removes root's kubeconfig if its only cluster is this one. That shows only as long as the host has the CA.
pub(crate) fn remove_root_kubeconfig(step: &mut Step) -> Result {
    if !exists(ROOT_KUBECONFIG) || !exists(CA_CERTIFICATE) {
        return Ok(());
    }
    let field = "jsonpath={.clusters[*].cluster.certificate-authority-data}";
    let view = ["kubectl", "config", "view", "--raw", "--kubeconfig", ROOT_KUBECONFIG, "-o", field];
    let own_ca = data_encoding::BASE64.encode(read_file(CA_CERTIFICATE).as_bytes());
    if step.read(&view).is_ok_and(|authorities| authorities == own_ca) {
        remove(step, &[ROOT_KUBECONFIG])?;
    }
    Ok(())
}

pub(crate) fn remove_copies(step: &mut Step) -> Result {
    let (settings, logins) = node::registry_logins::split(&read_file(CONTAINERD_CONFIG));
    if !logins.is_empty() {
        step.change(CONTAINERD_CONFIG, Action::Update, |step| {
            files::replace(CONTAINERD_CONFIG.as_ref(), settings.as_bytes(), &Attributes::mode(0o644))
                .context("removing the registries' logins")?;
            step.call(&["systemctl", "try-restart", "containerd"])
        })?;
    }
    remove(step, &COPIES)
}

/// Deletes or names the backups that this host has written. The directory may be shared with others.
pub(crate) fn settle_backups(step: &mut Step, directory: &str, is_deleted: bool) -> Result {
    let ending = format!("Z-{}.tar", step.target);
    let mut backups = [list(directory), list(&format!("{directory}/outgoing"))].concat();
    backups.retain(|path| path.ends_with(&ending));

    if is_deleted {
        return remove(step, &backups.iter().map(String::as_str).collect::<Vec<_>>());
    }
    if !backups.is_empty() {
        let why = format!("the backups in {directory} stay, and have the cluster's keys and Secrets");
        let finding =
            step.finding("backups-remain", &why, "move them away before the machine gets another user");
        step.out.emit(&Finding { status: Status::Warn, severity: Severity::Medium, ..finding })?;
    }
    Ok(())
}
