//! Drives a run as the flows do, with the records that their commands print.

use serde_json::{Value, json};

use crate::decision::Decision;
use crate::options::Options;
use crate::query::{Condition, Query};
use crate::reply::Reply;
use crate::results::Mode;
use crate::run::{Line, Outcome, Run, Stop};
use crate::text::Renderer;

const DOCUMENT: &str = "version: 1
cluster: {name: shop, kubernetes: '1.36.3', cni: {calico: v3.31.7}}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [192.0.2.100]}
load_balancing: {vrid: 51, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 192.0.2.11}
  - {name: cp1, roles: [control-plane, etcd], ip: 192.0.2.21}
  - {name: cp2, roles: [control-plane, etcd], ip: 192.0.2.22}
  - {name: cp3, roles: [control-plane, etcd], ip: 192.0.2.23}
  - {name: w1, roles: [worker], ip: 192.0.2.31}
  - {name: w2, roles: [worker], ip: 192.0.2.32}
";
const NODES: &str = "cp1 cp2 cp3 w1 w2";

struct Flow {
    run: Run,
    _dir: tempfile::TempDir,
}

impl Flow {
    fn start(document: &str, line: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("site.yaml");
        std::fs::write(&file, document).unwrap();
        let options = parse("cluster-up", &format!("{line} {}", file.display())).unwrap();
        Self { run: Run::start(options, dir.path()).unwrap(), _dir: dir }
    }

    /// Starts a run whose hosts have answered, except those that are `down`.
    fn logged_in(options: &str, joined: &str, down: &str) -> Self {
        let mut flow = Self::start(DOCUMENT, options);
        let logins = flow.names("all").split(' ').map(|name| {
            let state = json!({"record": "node-state", "joined": joined.contains(name), "ca": "", "uid": 0});
            if down.contains(name) {
                json!({"record": "ssh-result", "host": name, "error": "unreachable"})
            } else {
                json!({"record": "ssh-result", "host": name, "rc": 0, "stdout": format!("Welcome\n{state}\n")})
            }
        }).collect::<Vec<_>>();
        assert_eq!(flow.decide(Decision::Logins, 0, &logins), 0);
        flow
    }

    fn running() -> Self {
        Self::logged_in("apply", NODES, "")
    }

    /// Returns the flow's status after the decision. The state passes through its file, as between two calls.
    fn decide(&mut self, decision: Decision, status: u8, records: &[Value]) -> u8 {
        self.run.store().unwrap();
        self.run = Run::load(&self.run.dir).unwrap();
        status_of(self.run.decide(decision, &reply(status, records)))
    }

    fn names(&self, hosts: &str) -> String {
        self.run.names(&hosts.parse().unwrap()).join(" ")
    }

    fn is(&self, condition: Condition) -> bool {
        self.run.is(condition).unwrap()
    }

    fn get(&self, query: Query) -> String {
        self.run.get(query).unwrap().join(" ")
    }

    /// Returns the host and the check of each printed finding.
    fn findings(&self) -> Vec<String> {
        let text =
            self.run.output.iter().map(|line| if let Line::Output(text) = line { text.as_str() } else { "" });
        let findings = Reply { text: text.collect(), ..Reply::default() }.findings().unwrap();
        findings.iter().map(|finding| format!("{} {}", finding.host(), finding.check)).collect()
    }
}

fn reply(status: u8, records: &[Value]) -> Reply {
    let line =
        |record: &Value| format!("{}\n", record.as_str().map_or_else(|| record.to_string(), str::to_owned));
    Reply { text: records.iter().map(line).collect(), status, subject: String::new() }
}

fn status_of(outcome: Outcome) -> u8 {
    match outcome {
        Ok(()) => 0,
        Err(Stop::Status(status)) => status,
        Err(Stop::Error(error)) => error.status(),
    }
}

fn parse(flow: &str, line: &str) -> cli::Result<Options> {
    Options::parse(flow, &line.split_whitespace().map(str::to_owned).collect::<Vec<_>>(), None)
}

fn finding(host: &str, tool: &str, check: &str, severity: &str) -> Value {
    json!({"record": "finding", "host": host, "tool": tool, "target": host, "check": check, "status": "fail", "severity": severity, "why": "it differs"})
}

fn change(host: &str, path: &str) -> Value {
    json!({"record": "change", "host": host, "target": host, "path": path, "action": "update"})
}

fn failure(host: &str, status: u8) -> Value {
    json!({"record": "ssh-result", "host": host, "error": "host-failed", "rc": status})
}

#[test]
fn a_verb_or_an_option_makes_a_plan_and_the_last_value_counts() {
    for (line, is_plan) in
        [("plan f", true), ("f --plan", true), ("plan --platform=f", true), ("apply f", false), ("f", false)]
    {
        let options = parse("cluster-up", &format!("--key a {line} --key=b -- --key c")).unwrap();
        assert_eq!(
            (options.is_plan, options.file.to_str(), options.get("key")),
            (is_plan, Some("f"), Some("b"))
        );
    }
}

#[test]
fn invalid_command_lines_are_refused() {
    let platform = platform::parse(DOCUMENT).unwrap();
    let check = |flow, line| parse(flow, line).and_then(|options| options.variables(&platform)).map(drop);
    assert!(check("cluster-kubeconfig", "f --user ann --out absent --valid-for 30d").is_ok());
    for (flow, line) in [
        ("cluster-up", "f g"),
        ("cluster-up", "f --key"),
        ("cluster-up", "f --plan=yes"),
        ("cluster-up", "f --max-unavailable 101%"),
        ("cluster-renew", "f --force"),
        ("cluster-renew", "f --within 30d;true"),
        ("cluster-reset", "f"),
        ("cluster-reset", "f --destroy other"),
        ("cluster-backup", "f --out absent/"),
        ("cluster-kubeconfig", "f --user ann --out absent --valid-for 721h"),
        ("cluster-kubeconfig", "f --user ann --out absent --group system:masters"),
        ("cluster-kubeconfig", "f --user ann --out absent --group a,system:masters"),
    ] {
        assert_eq!(check(flow, line).map_err(|error| error.status()), Err(2), "{flow} {line}");
    }
}

#[test]
fn options_win_over_the_keys_of_the_document() {
    let document =
        DOCUMENT.replace("name: shop,", "name: shop, skip_checks: [time], kubeadm: {args: [--v=5]},");
    let from_keys = Flow::start(&document, "plan");
    assert_eq!(
        [from_keys.get(Query::VerifyArgs), from_keys.run.options.kubeadm_args().join(" ")],
        ["--skip=time", "-- --v=5"]
    );
    let from_option = Flow::start(&document, "--skip-checks calico");
    assert_eq!(from_option.get(Query::VerifyArgs), "--skip=calico");
}

#[test]
fn the_seed_is_the_first_control_plane_that_has_joined() {
    let flow = Flow::logged_in("plan", "cp2 cp3", "");
    assert_eq!([flow.names("seed"), flow.names("joining")], ["cp2", "cp1 w1 w2"]);
    assert_eq!(Flow::logged_in("plan", "", "").names("seed"), "cp1");
}

#[test]
fn a_worker_that_is_down_is_left_out_and_a_control_plane_refuses_the_run() {
    let mut flow = Flow::logged_in("apply", NODES, "w2");
    assert_eq!(flow.decide(Decision::ReportMissing, 0, &[]), 0);
    assert_eq!(flow.run.selector(&"all".parse().unwrap()), "name!=w2");
    assert_eq!((status_of(flow.run.end()), flow.findings()), (3, vec!["w2 left-out".into()]));
    let mut flow = Flow::logged_in("plan", NODES, "cp3");
    assert_eq!(
        (flow.decide(Decision::ReportMissing, 0, &[]), flow.findings()),
        (3, vec!["cp3 unreachable".into()])
    );
}

#[test]
fn no_cluster_is_created_while_a_control_plane_is_unaccounted_for() {
    let options = "--select name!=cp3 --skip-checks calico";
    assert_eq!(Flow::logged_in(options, "", "cp3").decide(Decision::Preflight, 0, &[]), 3);
    assert_eq!(Flow::logged_in(options, "cp1", "cp3").decide(Decision::Preflight, 0, &[]), 0);
}

#[test]
fn the_mode_decides_whether_status_1_of_a_host_ends_the_run() {
    let failed_step = json!({"record": "step", "host": "cp1", "step": "join", "ok": false});
    for (is_plan, mode, records, expected) in [
        (true, Mode::Step, vec![failure("cp1", 1)], 0),
        (true, Mode::Strict, vec![failure("cp1", 1)], 1),
        (true, Mode::Query, vec![failure("cp1", 3)], 3),
        (false, Mode::Step, vec![failure("cp1", 1)], 1),
        (false, Mode::Step, vec![failure("w1", 3)], 0),
        (false, Mode::Step, vec![failure("w1", 2), failure("cp1", 3)], 2),
        (false, Mode::Continuing, vec![failure("cp1", 1)], 0),
        (false, Mode::Continuing, vec![failed_step, failure("cp1", 1)], 1),
    ] {
        let mut flow = Flow::logged_in(if is_plan { "plan" } else { "apply" }, NODES, "");
        assert_eq!(
            status_of(flow.run.judge_results(mode, &reply(1, &records))),
            expected,
            "{mode:?} {records:?}"
        );
    }
}

#[test]
fn a_key_that_new_nodes_turn_out_to_need_is_not_given_to_joined_ones() {
    let mut flow = Flow::logged_in("apply", "cp1 cp2 cp3 w1", "");
    assert_eq!(flow.get(Query::DownloadArgs), "");
    flow.decide(Decision::Missing, 0, &[finding("w2", "cluster-up", "kubernetes-packages", "high")]);
    flow.decide(Decision::Keys, 0, &[]);
    assert_eq!(flow.get(Query::DownloadArgs), "--only=kubernetes-key");
    flow.decide(
        Decision::Downloads,
        0,
        &[json!({"record": "download", "name": "kubernetes-key", "path": "/site/key"})],
    );
    assert!(flow.is(Condition::KeyNew) && flow.run.missing.is_empty());
    assert_eq!(flow.get(Query::NewRepositoryArgs), "--key=/run/bareplane/kubernetes.key --repos=kubernetes");
    assert_eq!(flow.get(Query::JoinedRepositoryArgs), "");
}

#[test]
fn upstreams_manifest_does_not_replace_the_calico_of_an_operator() {
    for (namespace, expected) in [("kube-system", "--only=calico"), ("calico-system", "")] {
        let mut flow = Flow::running();
        let set = format!("DaemonSet {namespace} calico-node <none> <none> <none> calico/node:v3.30.1");
        flow.decide(Decision::CalicoWorkloads, 0, &[set.into()]);
        flow.decide(Decision::CalicoDemand, 1, &[finding("calico", "calico-cidr", "manifest", "high")]);
        assert_eq!(flow.get(Query::DownloadArgs), expected);
    }
}

#[test]
fn a_dead_node_refuses_an_upgrade_of_calico() {
    for (ready, expected) in [("False", 1), ("True", 0)] {
        let mut flow = Flow::logged_in("--calico calico.yaml", NODES, "w2");
        let pod = format!("Pod kube-system calico-node-x 192.0.2.32 {ready} calico/node:v3.30.1 <none>");
        flow.decide(Decision::CalicoWorkloads, 0, &[pod.into()]);
        flow.decide(Decision::CalicoVersions, 1, &[change("calico", "calico")]);
        assert_eq!(flow.decide(Decision::Preflight, 0, &[]), expected);
    }
}

#[test]
fn a_virtual_address_is_taken_if_a_machine_answers_and_no_balancer_has_it() {
    let holder = json!([{"mac": "02:00:00:00:00:01"}]);
    for (is_local, holders, expected) in [(false, &holder, 1), (true, &holder, 0), (false, &json!([]), 0)] {
        let mut flow = Flow::running();
        flow.decide(Decision::Vips, 1, &[json!({"record": "vip", "host": "lb1", "vip": "192.0.2.100", "local": is_local, "holders": holders})]);
        assert_eq!(flow.decide(Decision::ReportMissing, 0, &[]), expected);
    }
}

#[test]
fn a_backup_precedes_new_static_pods_but_not_a_resumed_upgrade() {
    let api_server = change("cp1", "/etc/kubernetes/manifests/kube-apiserver.yaml");
    let mut unfinished = finding("cp1", "kubeadm-upgrade", "unfinished-upgrade", "low");
    unfinished["status"] = "warn".into();
    for (records, expected) in [
        (vec![api_server.clone()], true),
        (vec![change("w1", "/usr/bin/kubelet")], false),
        (vec![api_server, unfinished], false),
    ] {
        let mut flow = Flow::running();
        flow.decide(
            Decision::Differences,
            0,
            &[finding("cp1", "cluster-up", "kubernetes-version", "critical")],
        );
        flow.decide(Decision::Upgrade, 0, &records);
        assert!(flow.is(Condition::UpgradeDue) && flow.is(Condition::Allowed));
        assert_eq!(flow.is(Condition::BackupDue), expected);
    }
}

#[test]
fn a_planned_setting_resolves_its_finding_and_a_stalled_rollout_remains() {
    let mut flow = Flow::running();
    flow.decide(Decision::Differences, 0, &[finding("w1", "kubeadm-join", "kubelet-config", "high")]);
    flow.decide(Decision::Reconfigured, 0, &[]);
    assert_eq!(flow.names("reconfigured"), "cp1 cp2 cp3 w1");
    flow.decide(Decision::NodeSettings, 0, &[change("w1", "/var/lib/kubelet/config.yaml")]);
    flow.decide(Decision::ClusterSettings, 0, &[]);
    assert!(flow.is(Condition::ReconfigurationDue) && flow.run.differences.is_empty());
    assert_eq!(flow.names("changing"), "w1");

    let mut stalled = finding("cp1", "kubeadm-reconfigure", "coredns", "high");
    stalled["current"] = "stalled".into();
    let mut flow = Flow::running();
    flow.decide(
        Decision::ClusterSettings,
        0,
        &[stalled, finding("cp1", "kubeadm-reconfigure", "etcd", "high")],
    );
    flow.decide(Decision::ReportDifferences, 0, &[]);
    assert_eq!(flow.findings(), ["cp1 coredns"]);
}

#[test]
fn new_encryption_keys_need_all_control_planes() {
    let mut flow = Flow::logged_in("--select name!=cp3", NODES, "");
    flow.decide(Decision::NodeSettings, 0, &[finding("cp1", "kubeadm-reconfigure", "encryption", "high")]);
    flow.decide(Decision::ClusterSettings, 0, &[]);
    assert_eq!(
        (flow.decide(Decision::ReportDifferences, 0, &[]), flow.findings()),
        (1, vec!["cp3 encryption".into()])
    );
}

#[test]
fn containerd_restarts_after_the_balancers_and_only_where_it_would_start() {
    let mut flow = Flow::running();
    assert!(flow.get(Query::Parts).contains("balancers runtime"));
    let records = [
        change("cp1", "/etc/containerd/config.toml"),
        finding("cp2", "runtime-config", "restart", "high"),
        change("w1", "/etc/containerd/config.toml"),
        finding("w1", "runtime-config", "import", "high"),
    ];
    flow.decide(Decision::Runtime, 0, &records);
    assert_eq!((flow.names("restarting"), flow.findings()), ("cp1 cp2".into(), vec!["w1 import".into()]));
    assert!(flow.run.verify_timeout_s() > 0 && Flow::running().run.verify_timeout_s() == 0);
}

#[test]
fn another_network_plugin_is_installed_once_before_the_verification() {
    let document = DOCUMENT.replace("cni: {calico: v3.31.7}", "other_cni: {addon: mesh}")
        + "addons: [{name: mesh, manifest: mesh.yaml, timeout_s: 90}, {name: old, remove: true, timeout_s: 60}]\n";
    let mut flow = Flow::start(&document, "plan");
    for (part, expected) in [("network", "install mesh default 90"), ("addons", "remove old default 60")] {
        flow.run.decide(Decision::Part, &Reply { subject: part.into(), ..Reply::default() }).unwrap();
        assert_eq!(flow.get(Query::AddonSteps), expected);
    }
}

#[test]
fn the_verdict_omits_hosts_outside_the_run() {
    let mut flow = Flow::logged_in("apply", NODES, "w2");
    assert_eq!(flow.decide(Decision::Verdict, 1, &[finding("w2", "cluster-verify", "nodes", "high")]), 0);
    assert_eq!(flow.decide(Decision::Verdict, 1, &[finding("w1", "cluster-verify", "nodes", "high")]), 1);
    assert_eq!(flow.decide(Decision::Verdict, 1, &[]), 1);
}

#[test]
fn a_reset_refuses_a_host_of_another_cluster() {
    let identity =
        |host, cluster, ca| json!({"record": "node-identity", "host": host, "cluster": cluster, "ca": ca});
    for (ca, expected) in [("ours", 0), ("", 0), ("theirs", 1)] {
        let mut flow = Flow::start(DOCUMENT, "--select name=cp1");
        flow.decide(Decision::Leaving, 0, &[]);
        assert_eq!(
            flow.decide(
                Decision::Identities,
                0,
                &[identity("cp1", "shop", ca), identity("cp2", "shop", "ours")]
            ),
            expected
        );
        assert_eq!(flow.names("operator"), if expected == 0 { "cp2" } else { "" });
    }
}

#[test]
fn a_backup_counts_only_with_the_checksum_of_its_host() {
    for (checksum, expected) in [("aa", 0), ("bb", 3)] {
        let mut flow = Flow::start(DOCUMENT, "apply");
        flow.decide(
            Decision::Backup,
            0,
            &[json!({"record": "etcd-backup", "host": "cp1", "path": "/b", "ok": true, "sha256": "aa", "elapsed_ms": 1})],
        );
        assert_eq!(
            flow.decide(Decision::BackupCopy, 0, &[json!({"ok": true, "sha256": checksum})]),
            expected
        );
    }
}

#[test]
fn only_the_administrators_kubeconfig_of_this_cluster_is_replaced() {
    let own = "clusters: [{name: a, cluster: {certificate-authority-data: Y2E=}}]\nusers: [{name: kubernetes-admin}]";
    let is_replaced = |text: &str| crate::preflight::is_admin_kubeconfig(text, Some("Y2E="));
    assert!(is_replaced(own));
    for (from, to) in [("Y2E=", "eA=="), ("-admin}", "-admin}, {name: ann}"), ("}}]", "}}, {name: b}]")] {
        assert!(!is_replaced(&own.replace(from, to)), "{to}");
    }
}

#[test]
fn text_shares_changes_and_a_stopped_plan_claims_none() {
    for (options, is_complete, expected) in [
        ("plan", true, "Plan: 2 changes on 2 hosts"),
        ("plan", false, "Plan stopped; nothing was changed: 2 pending changes on 2 hosts"),
        ("apply", false, "Stopped: 2 changes on 2 hosts"),
    ] {
        let mut renderer = Renderer::new(&Flow::start(DOCUMENT, options).run, 80);
        let end = json!({"record": "flow-end", "status": 1, "is_complete": is_complete});
        let records = [change("w1", "/etc/\u{1b}hosts"), change("w2", "/etc/\u{1b}hosts"), end];
        let lines: Vec<_> = records.iter().flat_map(|record| renderer.push(&record.to_string())).collect();
        assert_eq!(lines, [format!("{:48}w1 w2", "  update /etc/ hosts"), expected.into()]);
    }
}

#[test]
fn an_expired_key_stops_only_a_run_that_needs_packages() {
    let preflight = |joined, upgrading: &[&str], check| {
        let mut flow = Flow::logged_in("apply --part repositories", joined, "");
        let finding = flow.run.finding("w2", check, "", "");
        flow.run.missing.push(finding);
        flow.run.set_group(crate::hosts::Group::Upgrading, upgrading.iter().copied());
        (flow.decide(Decision::Preflight, 0, &[]), flow)
    };
    let (status, mut flow) = preflight(NODES, &[], "key-expired");
    assert_eq!((status, flow.findings()), (0, vec!["w2 key-expired".to_owned()]));
    flow.run.part = Some(crate::parts::Part::Repositories);
    assert_eq!(flow.names("chosen"), "cp1 cp2 cp3 w1");
    assert_eq!(preflight("cp1 cp2 cp3 w1", &[], "key-expired").0, 1, "w2 is new");
    assert_eq!(preflight(NODES, &["w2"], "key-expired").0, 1);
    assert_eq!(preflight(NODES, &[], "key-revoked").0, 1);
}
