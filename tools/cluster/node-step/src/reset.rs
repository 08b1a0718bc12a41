//! The steps of cluster-reset on a host.

use std::fs;

use clap::{Args as Group, ValueEnum};
use cli::{Context, Error};
use cluster_records::NodeIdentity;
use platform::ApiServer;
use records::Action;
use records::host_files::{KUBEADM_DIR, REPLACE_DIR, ROLL_DIR};

use crate::step::{ADMIN_CONF, CA_CERTIFICATE, KUBELET_CONF, Result, Step, exists, failure, read_file, text};
use crate::{backup_timer, balancer, kubeconfig, site_secrets};

/// Exists while a reset is unfinished. It keeps what `kubeadm reset` deletes but a rerun needs.
const PENDING: &str = "/var/lib/bareplane/reset";
const CALICO_STATE: &str = "/var/lib/calico";
const DEVICES: [&str; 5] = ["vxlan.calico", "vxlan-v6.calico", "wireguard.cali", "wg-v6.cali", "kube-ipvs0"];
const CALICO_FILES: [&str; 2] = ["/etc/cni/net.d/10-calico.conflist", "/etc/cni/net.d/calico-kubeconfig"];

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// What stays; '' for nothing more
    #[arg(default_value = "", hide_default_value = true)]
    keep: Keep,
    /// The directory of this host's backups
    #[arg(long, value_name = "DIR", default_value_t = platform::Backup::default().dir)]
    backups: String,
    /// Delete them, instead of naming them
    #[arg(long)]
    delete_backups: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Keep {
    #[value(name = "", hide = true)]
    Nothing,
    /// The CA's certificate, for haproxy on the same host
    #[value(name = "keep-ca")]
    Ca,
}

pub(crate) fn identify(step: &mut Step) -> Result {
    let cluster =
        if read_file(ADMIN_CONF).is_empty() { String::new() } else { kubeconfig::cluster_name(step)? };
    let certificate: String = read_file(CA_CERTIFICATE).split_whitespace().collect();
    let ca = if certificate.is_empty() {
        certificate
    } else {
        format!("sha256:{}", files::sha256_hex(certificate.as_bytes()))
    };
    Ok(step.out.emit(&NodeIdentity { cluster, ca })?)
}

pub(crate) fn reset(step: &mut Step, args: &Args) -> Result {
    let _lock = step.lock()?;
    disable_units(step, [backup_timer::TIMER])?;
    site_secrets::remove_agents(step)?;
    site_secrets::remove_root_kubeconfig(step)?;

    let traces = [
        KUBELET_CONF,
        ADMIN_CONF,
        "/etc/kubernetes/bootstrap-kubelet.conf",
        "/var/lib/kubelet/config.yaml",
        PENDING,
    ];

    if read_file("/etc/kubernetes/manifests/kube-apiserver.yaml").contains(ApiServer::FILES_VOLUME) {
        remove(step, &[ApiServer::FILES_DIR])?;
    }

    let has_keys = list("/etc/kubernetes/pki").iter().any(|path| path.rsplit('.').next() == Some("key"));
    if has_keys || traces.into_iter().any(exists) {
        step.change("/etc/kubernetes", Action::Delete, |step| reset_kubeadm(step, args.keep))?;
    }

    reset_packet_filter(step)?;
    reset_network(step)?;
    remove(step, &["/etc/kubernetes/tmp", "/etc/kubernetes/audit", REPLACE_DIR, ROLL_DIR])?;
    site_secrets::remove_copies(step)?;
    site_secrets::settle_backups(step, &args.backups, args.delete_backups)?;

    // The lock stays, since another command may be waiting for it.
    let state: Vec<_> = list(KUBEADM_DIR).into_iter().filter(|path| !path.ends_with("/lock")).collect();
    if !state.is_empty() {
        step.change(KUBEADM_DIR, Action::Delete, |step| {
            state.iter().try_for_each(|path| delete(step, path))
        })?;
    }
    for path in list("/etc/cni/net.d").into_iter().chain(["/root/.kube/config".to_owned()]) {
        if step.has_changes && exists(&path) && !CALICO_FILES.contains(&path.as_str()) {
            cli::warn(format!("{path} stays"));
        }
    }
    Ok(())
}

pub(crate) fn stop_balancer(step: &mut Step) -> Result {
    let _lock = step.lock()?;
    disable_units(step, balancer::UNITS.into_iter().rev())?;
    site_secrets::remove_agents(step)?;
    remove(step, &[CA_CERTIFICATE, ROLL_DIR])
}

/// Returns the paths of a directory's entries, in order.
pub(crate) fn list(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries.map(|entry| entry.path().display().to_string()).collect();
    paths.sort();
    paths
}

fn delete(step: &Step, path: &str) -> Result {
    step.call(&["rm", "-rf", "--one-file-system", "--", path])
}

pub(crate) fn remove(step: &mut Step, paths: &[&str]) -> Result {
    let existing = paths.iter().filter(|path| exists(path));
    for path in existing {
        step.change(path, Action::Delete, |step| delete(step, path))?;
    }
    Ok(())
}

fn disable_units<'a>(step: &mut Step, units: impl IntoIterator<Item = &'a str>) -> Result {
    for unit in units {
        // systemd calls a unit without an [Install] section enabled.
        if (unit != balancer::ICMP_FILTER && step.unit("is-enabled", unit)) || step.unit("is-active", unit) {
            let path = format!("/run/systemd/units/{unit}");
            step.change(&path, Action::Update, |step| {
                step.call(&["systemctl", "-q", "disable", "--now", unit])
            })?;
        }
    }
    Ok(())
}

fn etcd_data_dir(manifest: &str) -> Option<&str> {
    manifest.lines().find_map(|line| line.trim().strip_prefix("- --data-dir="))
}

/// Saves the name of etcd's data directory, and the CA's certificate if it is to stay.
fn begin_reset(keep: Keep) -> std::io::Result<()> {
    let staged = format!("{PENDING}.new");
    fs::remove_dir_all(&staged).ok();
    fs::create_dir_all(&staged)?;
    let manifests = ["etcd.yaml", ".etcd.yaml.stopped"]
        .map(|name| read_file(&format!("/etc/kubernetes/manifests/{name}")));
    fs::write(format!("{staged}/etcd-dir"), etcd_data_dir(&manifests.join("\n")).unwrap_or_default())?;
    if keep == Keep::Ca && exists(CA_CERTIFICATE) {
        fs::copy(CA_CERTIFICATE, format!("{staged}/ca.crt"))?;
    }
    fs::rename(staged, PENDING)
}

fn reset_kubeadm(step: &Step, keep: Keep) -> Result {
    const RESET: [&str; 3] = ["kubeadm", "reset", "--force"];

    if !exists(PENDING) {
        begin_reset(keep).unavailable(format!("writing {PENDING}"))?;
    }

    // With a kubeconfig, kubeadm would wait for an API server and an etcd cluster that may be gone.
    delete(step, ADMIN_CONF)?;
    let output = step.run(&RESET, "")?;
    if !output.exit.success() {
        return Err(failure(&RESET, &output).into());
    }

    // kubeadm exits with 0 even if it could not remove the containers.
    let log = text(&output.stdout) + &text(&output.stderr);
    if let Some(line) = log.lines().find(|line| line.to_lowercase().contains("failed to remove containers")) {
        return Err(Error::unavailable("running kubeadm", line).into());
    }

    let etcd_dir = read_file(&format!("{PENDING}/etcd-dir"));
    if !etcd_dir.trim().is_empty() {
        // A restore leaves the former data beside the member's.
        let member = format!("{}/member", etcd_dir.trim());
        for path in list(etcd_dir.trim()) {
            if path == member || path.starts_with(&format!("{member}.before-")) {
                delete(step, &path)?;
            }
        }
    }

    let saved_ca = format!("{PENDING}/ca.crt");
    if exists(&saved_ca) {
        step.call(&["install", "-D", "-m", "0644", &saved_ca, CA_CERTIFICATE])?;
    }
    delete(step, PENDING)
}

/// Returns whether a line of iptables-save is a chain of kube-proxy, the kubelet or Calico, or a rule in or into one.
fn is_cluster_rule(line: &str) -> bool {
    let chains = [":", "-A "].map(|start| line.strip_prefix(start)).into_iter().flatten();
    let targets = ["-j ", "-g "].into_iter().flat_map(|option| line.split(option).skip(1));
    chains.chain(targets).any(|name| name.starts_with("KUBE-") || name.starts_with("cali-"))
        || ["--comment cali:", "--comment \"cali:"].iter().any(|comment| line.contains(comment))
}

fn reset_packet_filter(step: &mut Step) -> Result {
    for name in ["iptables", "ip6tables"] {
        let rules = match step.read(&[&format!("{name}-save")]) {
            // A kernel without IPv6 fails too, and has no rules.
            Err(error) if name == "iptables" && step.has("iptables-save") => {
                cli::warn(format!("the cluster's rules may stay until the next reboot: {error}"));
                continue;
            }
            rules => rules.unwrap_or_default(),
        };

        if rules.lines().any(is_cluster_rule) {
            let others: String = rules.split_inclusive('\n').filter(|line| !is_cluster_rule(line)).collect();
            step.change(name, Action::Delete, |step| {
                Ok(step.feed(&[&format!("{name}-restore")], &others).map(drop)?)
            })?;
        }
    }

    for (family, table) in [("ip", "kube-proxy"), ("ip", "calico"), ("ip6", "kube-proxy"), ("ip6", "calico")]
    {
        if step.succeeds(&["nft", "list", "table", family, table]) {
            let path = format!("nftables/{family}/{table}");
            step.change(&path, Action::Delete, |step| step.call(&["nft", "delete", "table", family, table]))?;
        }
    }
    Ok(())
}

fn reset_network(step: &mut Step) -> Result {
    let prints = |step: &Step, words: &[&str]| step.read(words).is_ok_and(|output| !output.is_empty());
    for (name, path) in DEVICES.map(|name| (name, format!("/sys/class/net/{name}"))) {
        if exists(&path) {
            step.change(&path, Action::Delete, |step| step.call(&["ip", "link", "delete", name]))?;
        }
    }

    if exists(CALICO_STATE) {
        // Felix marks its routes with protocol 80. BIRD's routes are Calico's unless the host runs a BIRD of its own.
        let protocols = ["80"].into_iter().chain((!step.has("bird")).then_some("bird"));
        for (protocol, family) in protocols.flat_map(|protocol| [(protocol, "-4"), (protocol, "-6")]) {
            let route = |verb| ["ip", family, "route", verb, "proto", protocol];
            if prints(step, &route("show")) {
                let path = format!("routes/ipv{}/{protocol}", &family[1..]);
                step.change(&path, Action::Delete, |step| step.call(&route("flush")))?;
            }
        }

        if prints(step, &["ip", "-o", "address", "show", "dev", "tunl0"]) {
            let flush = ["ip", "address", "flush", "dev", "tunl0"];
            step.change("/sys/class/net/tunl0", Action::Update, |step| step.call(&flush))?;
        }
    }

    remove(step, &[&CALICO_FILES[..], &["/run/calico", CALICO_STATE]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_clusters_chains_and_the_rules_in_and_into_them_are_removed() {
        for line in [
            ":KUBE-SERVICES - [0:0]",
            "-A cali-INPUT -j DROP",
            "-A INPUT -g KUBE-X",
            "-A FORWARD -m comment --comment \"cali:ab\" -j ACCEPT",
        ] {
            assert!(is_cluster_rule(line), "{line}");
        }

        for line in [
            ":INPUT DROP [0:0]",
            "-A INPUT -m comment --comment \"for KUBE-API\" -j ACCEPT",
            "-A MY-KUBE-X -j DROP",
            "COMMIT",
        ] {
            assert!(!is_cluster_rule(line), "{line}");
        }
    }

    #[test]
    fn a_commented_data_directory_is_not_deleted() {
        assert_eq!(etcd_data_dir("    # - --data-dir=/old\n    - --data-dir=/srv/etcd\n"), Some("/srv/etcd"));
    }
}
