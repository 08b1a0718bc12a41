//! Gives the cluster's DNS the servers of `network.dns`.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use cli::Context;
use platform::Dns;
use records::Action;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::corefile::{self, Managed};
use crate::step::{Result, Step, with_retries};

/// kubeadm rewrites its own `ConfigMap` at an upgrade, without annotations or comments. So the record is in another.
const RECORD: &str = "bareplane-dns";
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const QUERY_TRIES: usize = 3;

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    managed: Managed,
    /// Whether the pods may still run an earlier Corefile.
    is_pending: bool,
}

pub(crate) fn run(step: &mut Step) -> Result {
    let dns = step.required_platform()?.network.dns.unwrap_or_default();
    let current = kubectl(step, &["get", "configmap", "coredns", "-o", "jsonpath={.data.Corefile}"])?;
    let record = read_record(step)?;

    let wanted = corefile::edit(&current, &record.managed, &dns).map_err(|reason| {
        step.finding(
            "corefile",
            &format!("the Corefile cannot be edited: {reason}"),
            "correct the ConfigMap coredns",
        )
    })?;

    let settled = Record { managed: Managed::new(&dns), is_pending: false };
    if wanted == current && record == settled {
        return Ok(());
    }

    check_servers(step, &dns)?;

    if step.is_apply() {
        write_record(step, &Record { managed: record.managed.union(&settled.managed), is_pending: true })?;
        if let Err(error) = load(step, &wanted) {
            load(step, &current)?;
            let why = "CoreDNS does not start with these servers, and has its former settings again";
            return Err(step
                .finding("dns", why, "see the log of its pods")
                .with_current(error.to_string())
                .into());
        }
        write_record(step, &settled)?;
    }

    step.report_change("Corefile of CoreDNS", Action::Update, Some(changed_lines(&current, &wanted)))
}

fn kubectl(step: &Step, words: &[&str]) -> cli::Result<String> {
    with_retries(|| step.read(&[&["kubectl", "-n", "kube-system"], words].concat()))
}

fn read_record(step: &Step) -> cli::Result<Record> {
    let text =
        kubectl(step, &["get", "configmap", RECORD, "--ignore-not-found", "-o", "jsonpath={.data.record}"])?;
    if text.is_empty() {
        return Ok(Record::default());
    }
    serde_json::from_str(&text).invalid(format!("reading the ConfigMap {RECORD}"))
}

fn write_record(step: &Step, record: &Record) -> cli::Result<()> {
    let object = json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": RECORD, "namespace": "kube-system"},
        "data": {"record": json!(record).to_string()},
    });
    let apply = ["kubectl", "apply", "--server-side", "--force-conflicts", "-f", "-"];
    with_retries(|| step.feed(&apply, &object.to_string())).map(drop)
}

/// Replaces one pod after the other. A pod that reloads the file by itself would only log that it refuses it.
fn load(step: &Step, corefile: &str) -> cli::Result<()> {
    let patch = json!({"data": {"Corefile": corefile}}).to_string();
    kubectl(step, &["patch", "configmap", "coredns", "--type=merge", "--patch", &patch])?;

    let template =
        r#"jsonpath={range .items[*]}{.status.containerStatuses[0].ready} {.metadata.name}{"\n"}{end}"#;
    let listing = kubectl(step, &["get", "pods", "-l", "k8s-app=kube-dns", "-o", template])?;
    let (ready, unready): (Vec<_>, Vec<_>) = listing
        .lines()
        .filter_map(|line| line.split_once(' '))
        .partition(|(is_ready, _)| *is_ready == "true");

    // Without a pod network or on a dead node, these would never become ready.
    for (_, pod) in unready {
        kubectl(step, &["delete", "pod", "--ignore-not-found", "--wait=false", pod])?;
    }

    for (_, pod) in ready {
        kubectl(step, &["delete", "pod", "--ignore-not-found", "--timeout=1m", pod])?;
        step.read(&[
            "kubectl",
            "-n",
            "kube-system",
            "rollout",
            "status",
            "--timeout=3m",
            "deployment/coredns",
        ])?;
    }

    Ok(())
}

/// A mistyped address would take all names of its zone from all pods.
fn check_servers(step: &Step, dns: &Dns) -> Result {
    let zones = dns.zones.iter().map(|(zone, servers)| (zone.as_str(), servers));
    for (zone, servers) in zones.chain([("", &dns.forwarders)]) {
        if !servers.is_empty() && !servers.iter().any(|server| answers(*server, zone)) {
            let subject = if zone.is_empty() { "network.dns.forwarders" } else { zone };
            let why = format!("no server of {subject} answers this host");
            return Err(step
                .finding("dns-server", &why, "correct their addresses, or the firewall before them")
                .into());
        }
    }

    Ok(())
}

/// Asks for the zone's start of authority, as in section 4.1 of RFC 1035. Any response counts.
fn answers(server: SocketAddr, zone: &str) -> bool {
    // An ID, the flag for recursion, and one question.
    let mut query = vec![0x62, 0x70, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in zone.split_terminator('.') {
        query.push(u8::try_from(label.len()).unwrap_or_default());
        query.extend(label.as_bytes());
    }

    // The end of the name, the type SOA, and the class IN.
    query.extend([0, 0, 6, 0, 1]);

    let ask = || {
        let local =
            if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind(SocketAddr::new(local, 0))?;
        socket.set_read_timeout(Some(QUERY_TIMEOUT))?;
        socket.connect(server)?;
        socket.send(&query)?;
        socket.recv(&mut [0; 512])
    };
    (0..QUERY_TRIES).any(|_| ask().is_ok())
}

fn changed_lines(before: &str, after: &str) -> String {
    let only_in = |text: &str, other: &str, sign: char| -> String {
        let lines = text.lines().filter(|line| other.lines().all(|known| known != *line));
        lines.map(|line| format!("{sign}{line}\n")).collect()
    };
    only_in(before, after, '-') + &only_in(after, before, '+')
}
