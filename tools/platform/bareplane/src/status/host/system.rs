//! The checks that read this host's units, files and disks.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::net::{IpAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use cluster_records::zabbix;
use records::host_files::{
    AGENTS_DIR, CLUSTER_LOCK, FIREWALL_RULES, MONITOR_DIR, ROLL_JOURNAL, ROLL_LOCK, SHIPPER_DIR, STATE_DIR,
    ZABBIX_PSK,
};

use super::Prober;
use crate::status::facts::{Disk, FileAge, Firewall, OperationState, Roll, Sample, SilentNode, Unit};
use crate::status::heartbeat::MESSAGES_MARKER;
use crate::status::probes::Probe;

const UNITS: &str = "haproxy keepalived zabbix-agent bareplane-backup.timer bareplane-checks.timer bareplane-hardware.timer \
    bareplane-heartbeat.timer bareplane-renewal.timer bareplane-approver.service bareplane-backup.service bareplane-logs-audit.service \
    bareplane-logs-journal.service bareplane-logs-pods.service bareplane-logs-metadata.service bareplane-renewal.service";
/// The states of the log shippers, as units and as a `DaemonSet`.
const SHIPPER_DIRS: [&str; 2] = [SHIPPER_DIR, "/var/lib/node-logs"];
const WRITTEN_DIRS: [&str; 7] = [
    "/",
    "/var/log",
    STATE_DIR,
    "/var/lib/containerd",
    "/var/lib/etcd",
    "/var/lib/kubelet",
    "/var/lib/node-logs",
];
const MAX_DNS_PODS: usize = 4;

fn show_units(prober: &Prober, units: &str) -> Probe {
    let properties = "Id,ActiveState,Result,LoadState,Type,NRestarts,ExecMainStartTimestampMonotonic";
    let probe = prober.command(&format!("systemctl show --property={properties} {units}"), &[], "");
    if probe.status != Some(0) {
        return probe.as_failure();
    }

    let uptime = fs::read_to_string("/proc/uptime")
        .ok()
        .and_then(|text| text.split('.').next()?.parse::<u64>().ok())
        .unwrap_or_default();

    // An empty line ends the properties of a unit.
    let lines: Vec<_> = probe.text_lines().collect();
    let blocks = lines.split(|line| line.is_empty());
    Probe::of_records(blocks.filter_map(|block| parse_unit(block, uptime)))
}

fn parse_unit(lines: &[&str], uptime_s: u64) -> Option<Unit> {
    let values: BTreeMap<_, _> = lines.iter().filter_map(|line| line.split_once('=')).collect();
    let text = |name: &str| values.get(name).copied().unwrap_or_default();
    let number = |name: &str| text(name).parse::<u64>().unwrap_or_default();

    Some(Unit {
        id: (*values.get("Id")?).to_owned(),
        state: text("ActiveState").to_owned(),
        result: text("Result").to_owned(),
        is_missing: text("LoadState") == "not-found",
        is_oneshot: text("Type") == "oneshot",
        restarts: number("NRestarts"),
        running_s: uptime_s.saturating_sub(number("ExecMainStartTimestampMonotonic") / 1_000_000),
    })
}

pub(super) fn units(prober: &Prober) -> Probe {
    show_units(prober, UNITS)
}

/// The units of pipelines, as dag-render names them.
pub(super) fn steps(prober: &Prober) -> Probe {
    show_units(prober, "--all bareplane-*.*.service bareplane-*.target")
}

pub(super) fn age(path: impl AsRef<Path>) -> Option<Duration> {
    Some(fs::metadata(path).ok()?.modified().ok()?.elapsed().unwrap_or_default())
}

pub(super) fn entries(directory: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn add_descendants(directory: &Path, paths: &mut Vec<PathBuf>) {
    for path in entries(directory) {
        if path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
            add_descendants(&path, paths);
        }
        paths.push(path);
    }
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own == extension)
}

pub(super) fn ages(prober: &Prober) -> Probe {
    let backups = &prober.settings.backup_dir;
    let mut spooled = Vec::new();
    for directory in SHIPPER_DIRS {
        add_descendants(directory.as_ref(), &mut spooled);
    }

    let spool_ages = |is_selected: &dyn Fn(&Path) -> bool| {
        spooled.iter().filter(|path| is_selected(path)).filter_map(age).collect::<Vec<_>>().into_iter()
    };
    let has_rejects = |path: &Path| {
        path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"rejected"))
            && path.metadata().is_ok_and(|metadata| metadata.len() > 0)
    };
    let ages = [
        ("backup", entries(backups).filter(|path| has_extension(path, "tar")).filter_map(age).min()),
        ("ca", age("/etc/kubernetes/pki/ca.crt")),
        ("sent", age(format!("{MONITOR_DIR}/sent"))),
        ("heartbeat", age(format!("{MONITOR_DIR}/{MESSAGES_MARKER}"))),
        ("monitoring", age(ZABBIX_PSK)),
        ("readings", age(format!("{MONITOR_DIR}/readings"))),
        ("zabbix-secrets", age(zabbix::Secrets::PATH)),
        ("zabbix-dump", age(zabbix::DUMP_PATH)),
        ("offsite", age(format!("{backups}/.offsite"))),
        ("offsite-settings", age(format!("{AGENTS_DIR}/backup.json"))),
        ("progress", [CLUSTER_LOCK, ROLL_JOURNAL].into_iter().filter_map(age).min()),
        ("damaged", spool_ages(&|path| has_extension(path, "damaged")).min()),
        ("rejected", spool_ages(&has_rejects).min()),
        (
            "batch",
            spool_ages(&|path| has_extension(path, "batch"))
                .max()
                .filter(|age| *age > Duration::from_mins(5)),
        ),
    ];
    Probe::of_records(
        ages.into_iter()
            .filter_map(|(name, age)| Some(FileAge { name: name.to_owned(), age_s: age?.as_secs() })),
    )
}

/// The metrics of a shipper that has gone are left out.
pub(super) fn shippers(_: &Prober) -> Probe {
    let is_current = |path: &PathBuf| {
        has_extension(path, "prom") && age(path).is_some_and(|age| age < Duration::from_hours(1))
    };
    let pages: Vec<_> = SHIPPER_DIRS
        .into_iter()
        .flat_map(entries)
        .filter(is_current)
        .filter_map(|path| fs::read_to_string(path).ok())
        .collect();
    let now = Sample { name: "now".to_owned(), value: UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() };
    Probe::of_records(pages.iter().flat_map(|page| page.lines()).filter_map(Sample::parse).chain([now]))
}

/// The file systems that the platform writes to, and all other local disks.
pub(super) fn disks(prober: &Prober) -> Probe {
    const DF: &str = "df --output=pcent,ipcent,target";

    let paths: Vec<_> = WRITTEN_DIRS
        .into_iter()
        .chain([&*prober.settings.backup_dir])
        .filter(|path| Path::new(path).exists())
        .collect();
    let written = prober.command(DF, &paths, "");
    if written.status != Some(0) {
        return written.as_failure();
    }

    // This fails if no disk has such a type.
    let others =
        prober.command(&format!("{DF} --local --type=ext4 --type=xfs --type=btrfs --type=zfs"), &[], "");
    let disks: BTreeMap<_, _> = written
        .text_lines()
        .chain(others.text_lines())
        .filter_map(Disk::parse)
        .map(|disk| (disk.mount.clone(), disk))
        .collect();
    Probe::of_records(disks.into_values())
}

fn is_held(lock: &str) -> bool {
    File::open(lock).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

pub(super) fn operation(_: &Prober) -> Probe {
    let journal = match fs::read_to_string(ROLL_JOURNAL) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Probe::failed(format!("reading {ROLL_JOURNAL}: {error}"));
        }
        journal => journal.unwrap_or_default(),
    };

    let is_locked = is_held(CLUSTER_LOCK) || is_held(ROLL_LOCK);
    match Roll::parse_journal(&journal) {
        Ok(roll) => Probe::of_records([OperationState { is_locked, roll }]),
        Err(error) => Probe::failed(format!("the journal of node-roll cannot be read: {error}")),
    }
}

pub(super) fn firewall(prober: &Prober) -> Probe {
    if !Path::new(FIREWALL_RULES).exists() {
        return Probe::of_records([Firewall { is_open: false }]);
    }

    let probe = prober.command("nft list chain inet bareplane_host input", &[], "");
    if probe.status.is_none() {
        return probe;
    }

    let drops_packets = probe.text_lines().any(|line| line.contains("policy drop"));
    Probe::of_records([Firewall { is_open: !drops_packets }])
}

/// Connects to some DNS pods, whose addresses the kubelet may read.
pub(super) fn pods(prober: &Prober) -> Probe {
    let words = format!(
        "kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout {}ms get endpoints kube-dns -n kube-system -o",
        prober.settings.check_timeout_ms
    );
    let probe = prober.command(
        &words,
        &[r#"jsonpath={range .subsets[*].addresses[*]}{.ip} {.nodeName}{"\n"}{end}"#],
        "",
    );

    if probe.status != Some(0) {
        return probe.as_failure();
    }

    let mut endpoints: Vec<_> = probe.text_lines().filter_map(parse_endpoint).collect();

    // Each host tries the same ones in each run, and other hosts try others.
    endpoints.sort_by_cached_key(|(address, _)| {
        files::sha256_hex(format!("{} {address}", prober.host).as_bytes())
    });

    endpoints.truncate(MAX_DNS_PODS);

    let timeout = prober.settings.connect_timeout();
    std::thread::scope(|scope| {
        let mut attempts = Vec::new();
        for (address, node) in endpoints {
            attempts.push((node, scope.spawn(move || is_silent(address, timeout))));
        }

        let mut silent_nodes = Vec::new();
        for (node, attempt) in attempts {
            if attempt.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                silent_nodes.push(SilentNode { node });
            }
        }
        Probe::of_records(silent_nodes)
    })
}

/// Parses a pod's address and the name of its node.
fn parse_endpoint(line: &str) -> Option<(IpAddr, String)> {
    let (address, node) = line.split_once(' ')?;
    Some((address.parse().ok()?, node.to_owned()))
}

/// Whether a DNS pod does not respond. A refusal has crossed the network too.
fn is_silent(address: IpAddr, timeout: Duration) -> bool {
    let connection = TcpStream::connect_timeout(&(address, 53).into(), timeout);
    connection.is_err_and(|error| error.kind() != ErrorKind::ConnectionRefused)
}
