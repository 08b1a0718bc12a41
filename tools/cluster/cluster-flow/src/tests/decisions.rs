//! Single rules of the flows, with prepared responses of the commands.

use clap::ValueEnum;
use serde_json::{Value, json};

use super::hosts::Response;
use super::site::Journal;
use super::{DOCUMENT, Lab, change, finding};
use crate::document::Document;
use crate::flows::FlowName;
use crate::options::{DrainArgs, Options};
use crate::text::Renderer;

const LIST_CALICO: &str =
    "cp1: kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s get pods";

impl Lab {
    fn respond(self, start: &str, status: u8, records: &[Value]) -> Self {
        self.respond_with(start, Response::records(status, records))
    }

    pub(super) fn respond_with(self, start: &str, response: Response) -> Self {
        self.site.borrow_mut().responses.push((start.into(), response));
        self
    }

    fn with_down(self, host: &str) -> Self {
        self.site.borrow_mut().down.insert(host.into());
        self
    }

    pub(super) fn with_new_disk(self, host: &str) -> Self {
        self.site.borrow_mut().cluster.hosts.remove(host);
        self
    }

    pub(super) fn up(&self, options: &str) -> String {
        self.run(DOCUMENT, &format!("cluster-up {options}")).summary()
    }

    /// Returns the host of each command that has this text.
    pub(super) fn ran(&self, text: &str) -> String {
        let site = self.site.borrow();
        site.log
            .iter()
            .filter(|line| line.contains(text))
            .filter_map(|line| line.split(':').next())
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn position(&self, text: &str) -> usize {
        self.site.borrow().log.iter().rposition(|line| line.contains(text)).unwrap()
    }
}

fn with_cluster_keys(keys: &str) -> String {
    DOCUMENT.replace("name: shop,", &format!("name: shop, {keys},"))
}

#[test]
fn a_verb_or_an_option_makes_a_plan_and_the_last_value_counts() {
    for (line, is_plan) in [
        ("plan f", true),
        ("plan --platform=f", true),
        ("apply f", false),
        ("f", false),
        ("plan --become f", true),
    ] {
        let words: Vec<_> =
            format!("--select a {line} --select=b -- --select c").split(' ').map(str::to_owned).collect();
        let (options, _) = Options::parse::<DrainArgs>("cluster-up", &words).unwrap();
        assert_eq!(
            (options.is_plan, options.file.to_str(), options.select.as_deref()),
            (is_plan, Some("f"), Some("b"))
        );
    }
}

#[test]
fn each_flow_has_a_summary_and_a_help_that_fits_80_columns() {
    for flow in FlowName::value_variants() {
        let name = flow.to_possible_value().unwrap().get_name().to_owned().leak();
        let (mut command, _) = flow.manual(name);
        command.clone().debug_assert();
        assert!(!command.get_about().unwrap().to_string().is_empty());

        let help = command.render_long_help().to_string();
        assert!(help.contains("Exit status:") && help.contains("--ssh-config <FILE>"), "{help}");
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    }
}

#[test]
fn invalid_command_lines_are_refused_before_any_command() {
    let lab = Lab::bare().with_down("cp1");
    assert_eq!(
        lab.run(DOCUMENT, "cluster-kubeconfig --user ann --out absent --valid-for 30d --select name=cp1")
            .status,
        3
    );

    for line in [
        "cluster-up other",
        "cluster-up --key",
        "cluster-up --part=",
        "cluster-up --plan",
        "cluster-up --max-unavailable 101%",
        "cluster-renew --force",
        "cluster-renew --within 30d;true",
        "cluster-reset",
        "cluster-reset --destroy other",
        "cluster-backup --out absent/",
        "cluster-kubeconfig --user ann --out absent --valid-for 721h",
        "cluster-kubeconfig --user ann --out absent --group system:masters",
        "cluster-kubeconfig --user ann --out absent --group a,system:masters",
    ] {
        let finished = lab.run(DOCUMENT, line);
        assert_eq!((finished.status, finished.step_count), (2, 0), "{line}");
    }
}

#[test]
fn options_replace_the_keys_of_the_document() {
    let document = with_cluster_keys("skip_checks: [time], kubeadm: {args: [--v=5]}");
    for (options, skip, args) in
        [("", "--skip=time ", "-- --v=5"), ("--skip-checks calico -- --v=1", "--skip=calico ", "-- --v=1")]
    {
        let lab = Lab::running();
        lab.run(&document, &format!("cluster-up plan --select name=cp1 {options}"));
        assert_eq!([lab.ran(skip), lab.ran(args)], ["cp1", "cp1"]);
    }
}

#[test]
fn the_first_control_plane_that_has_joined_acts_for_the_cluster() {
    let lab = Lab::running().with_new_disk("cp1").with_new_disk("lb1");
    lab.up("plan --part init,join,verify");
    assert_eq!([lab.ran("cluster-verify"), lab.ran("kubeadm-join plan")], ["cp2", "w1 w2 cp1"]);
}

#[test]
fn a_worker_that_is_down_is_left_out_and_a_control_plane_refuses_the_run() {
    for (host, summary, changed) in
        [("w2", "3, w2 left-out", "lb1 cp1 cp2 cp3 w1"), ("cp3", "3, cp3 unreachable", "")]
    {
        let lab = Lab::running().with_down(host);
        assert_eq!([lab.up(""), lab.ran("hosts-render")], [summary, changed]);
    }
}

#[test]
fn no_cluster_is_created_while_a_control_plane_is_unaccounted_for() {
    assert_eq!(Lab::bare().with_down("cp3").up("--select name!=cp3"), "3, cp3 unreachable");
    assert_eq!(Lab::running().with_down("cp3").up("--select name!=cp3"), "0");
}

#[test]
fn the_command_and_the_role_decide_whether_a_failure_ends_the_run() {
    let running = Lab::running();
    let failed_step = [json!({"record": "step", "step": "join", "ok": false})];
    for (verb, command, status, records, continues) in [
        ("plan", "cp1: packages", 1, &[][..], true),
        ("plan", "cp1: kubeadm-upgrade plan", 3, &[], false),
        ("apply", "cp1: packages", 1, &[], false),
        ("apply", "w1: packages", 3, &[], true),
        ("apply", "w1: packages", 2, &[], false),
        ("apply", "cp1: node-prep", 1, &[], true),
        ("apply", "cp1: node-prep", 1, &failed_step, false),
    ] {
        let lab = running.fork().respond(command, status, records);
        let finished = lab.run(DOCUMENT, &format!("cluster-up {verb}"));
        assert_eq!((finished.status, !lab.ran("--vip ").is_empty()), (status, continues), "{verb} {command}");
    }
}

#[test]
fn a_key_that_new_nodes_turn_out_to_need_is_not_given_to_joined_ones() {
    let lab = Lab::running().with_new_disk("w2");
    let download = json!({"record": "download", "name": "kubernetes-key", "path": lab.path("file")});
    let lab = lab
        .respond("w2: sources plan {name} {roles} {kubernetes}  --key", 0, &[])
        .respond("w2: sources", 0, &[finding("w2", "cluster-up", "kubernetes-packages", "high")])
        .respond("local: cluster-download --only kubernetes-key ", 0, &[download]);
    assert_eq!([lab.up(""), lab.ran("repo-setup apply")], ["0", "w2"]);
}

#[test]
fn an_expired_key_stops_only_a_run_that_needs_packages() {
    let lab = |check| Lab::running().respond("w2: sources", 0, &[finding("w2", "repo-setup", check, "high")]);
    let settled = lab("key-expired");
    assert_eq!(
        [settled.up("--key FILE"), settled.ran("repo-setup apply")],
        ["0, w2 key-expired", "cp1 cp2 cp3 w1"]
    );
    assert_eq!(
        settled.run(&DOCUMENT.replace("1.35.3", "1.36.3"), "cluster-up --key FILE").summary(),
        "1, w2 key-expired"
    );
    assert_eq!(settled.with_new_disk("w2").up("--key FILE"), "1, w2 key-expired");
    assert_eq!(lab("key-revoked").up("--key FILE"), "1, w2 key-revoked");
}

#[test]
fn upstreams_manifest_does_not_replace_the_calico_of_an_operator() {
    for (namespace, expected) in [("kube-system", "local"), ("calico-system", "")] {
        let set = format!("DaemonSet {namespace} calico-node <none> <none> <none> calico/node:v3.30.1");
        let lab = Lab::running().respond_with(LIST_CALICO, Response::text(set)).respond(
            "local: calico-cidr versions",
            1,
            &[finding("calico", "calico-cidr", "manifest", "high")],
        );
        lab.run(&with_cluster_keys("cni: {calico: v3.31.7}"), "cluster-up plan");
        assert_eq!(lab.ran("cluster-download --only calico"), expected);
    }
}

#[test]
fn a_dead_node_refuses_an_upgrade_of_calico_and_a_stalled_rollout_ends_it() {
    for (ready, expected) in [("False", ["1, w2 calico-rollout", ""]), ("True", ["3", "cp1"])] {
        let pod = format!("Pod kube-system calico-node-x 192.0.2.32 {ready} calico/node:v3.30.1 <none>");
        let lab = Lab::running().with_down("w2").respond_with(LIST_CALICO, Response::text(pod)).respond(
            "local: calico-cidr versions",
            1,
            &[change("calico", "calico")],
        );
        let finished = lab.run(&with_cluster_keys("cni: {calico: v3.31.7}"), "cluster-up --calico FILE");
        assert_eq!([finished.summary(), lab.ran("manifest apply")], expected);
    }
}

#[test]
fn a_virtual_address_is_taken_if_a_machine_answers_and_no_balancer_has_it() {
    let holder = json!([{"mac": "02:00:00:00:00:01"}]);
    for (is_local, holders, expected) in
        [(false, &holder, "1, lb1 vip-taken"), (true, &holder, "0"), (false, &json!([]), "0")]
    {
        let record = json!({"record": "vip", "vip": "192.0.2.100", "local": is_local, "holders": holders});
        assert_eq!(Lab::bare().respond("lb1: vip-status", 1, &[record]).up("--part balancers"), expected);
    }
}

#[test]
fn an_upgrade_of_workers_alone_needs_no_backup() {
    let lab = Lab::running();
    lab.site.borrow_mut().cluster.host("w1").kubelet = Some("1.35.1".into());
    assert_eq!([lab.up(""), lab.ran("apply --stop-after node"), lab.ran("etcd-check")], ["0", "w1", ""]);
}

#[test]
fn a_roll_is_known_by_the_step_that_earlier_releases_have_journalled() {
    let lab = Lab::running();
    let step = "kubeadm-renew apply --host {name} /run/bareplane/platform.yaml".to_owned();
    let journal =
        Journal { name: "renew".into(), step, done: ["cp1".into()].into(), active: Some("cp2".into()) };
    lab.site.borrow_mut().journal = Some(journal);
    assert_eq!(
        [lab.run(DOCUMENT, "cluster-renew").summary(), lab.ran("kubeadm-renew apply")],
        ["0", "cp2 cp3 w1 w2"]
    );
}

#[test]
fn a_stalled_rollout_is_reported_although_no_setting_changes() {
    let mut stalled = finding("cp1", "kubeadm-reconfigure", "coredns", "high");
    stalled["current"] = "stalled".into();
    let records = [stalled, finding("cp1", "kubeadm-reconfigure", "etcd", "high")];
    assert_eq!(
        Lab::running().respond("cp1: kubeadm-reconfigure plan --only cluster", 1, &records).up(""),
        "1, cp1 coredns"
    );
}

#[test]
fn new_encryption_keys_need_all_control_planes() {
    let document = DOCUMENT.replace("generation: 1", "generation: 2");
    assert_eq!(Lab::running().run(&document, "cluster-up --select name!=cp3").summary(), "1, cp3 encryption");
}

#[test]
fn containerd_restarts_after_the_balancers_and_only_where_it_would_start() {
    let broken =
        [change("w1", "/etc/containerd/config.toml"), finding("w1", "runtime-config", "import", "high")];
    let lab = Lab::running().respond("w1: runtime-config plan", 1, &broken);
    lab.site.borrow_mut().cluster.host("cp2").applied.remove("runtime-config");
    assert_eq!([lab.up(""), lab.ran("runtime-config apply")], ["1, w1 import", "cp2"]);
    assert!(lab.position("balancer apply") < lab.position("runtime-config apply"));
    assert!(lab.position("runtime-config apply") < lab.position("--checks traffic"));
}

#[test]
fn the_early_traffic_check_counts_only_if_nothing_has_changed() {
    let lab = Lab::running();
    assert_eq!([lab.up(""), lab.ran("--checks traffic")], ["0", "cp1"]);
    lab.site.borrow_mut().cluster.host("w1").applied.remove("node-prep");
    lab.up("");
    assert!(lab.position("node-prep apply") < lab.position("--checks traffic"));
    let traffic = "cp1: cluster-verify run --kubeconfig /etc/kubernetes/admin.conf - --checks traffic";
    assert_eq!(
        lab.respond(traffic, 1, &[finding("w1", "cluster-verify", "pod-traffic", "high")]).up(""),
        "1, w1 pod-traffic"
    );
}

#[test]
fn another_network_plugin_is_installed_once_before_the_verification() {
    let addons = "addons: [{name: mesh, chart: file, namespace: n, values: {password: p}}, {name: old, remove: true}]\n";
    let lab = Lab::running();
    assert_eq!(
        lab.run(&(with_cluster_keys("other_cni: {addon: mesh}") + addons), "cluster-up").summary(),
        "0"
    );
    assert_eq!(lab.ran("apply install mesh n"), "cp1");
    assert!(["install mesh", "--vip /run", "remove old"].map(|text| lab.position(text)).is_sorted());
}

#[test]
fn the_hosts_document_lacks_only_the_addons() {
    let lab = Lab::bare();
    let addons = "endpoints: {kafka: ['192.0.2.100:9094']}\naddons: [{name: traefik, values: {token: hunter2}}, {name: kafka, values: {replicas: 2}}]";
    std::fs::write(lab.path("site.yaml"), format!("{DOCUMENT}{addons}")).unwrap();
    let mut document = Document::read(lab.path("site.yaml").as_ref(), &[]).unwrap();
    document.platform.addons.clear();
    assert!(!document.host_text.contains("hunter2"));
    assert_eq!(platform::parse(&document.host_text).unwrap(), document.platform);
}

#[test]
fn with_fast_failover_the_hosts_know_of_traefik_but_not_its_values() {
    let lab = Lab::bare();
    let mut platform =
        platform::parse(&format!("{DOCUMENT}addons: [{{name: traefik, values: {{token: hunter2}}}}]"))
            .unwrap();
    platform.cluster.failover = platform::Failover::Fast;
    std::fs::write(lab.path("site.yaml"), serde_json::to_string(&platform).unwrap()).unwrap();
    let text = Document::read(lab.path("site.yaml").as_ref(), &[]).unwrap().host_text;
    assert!(!text.contains("hunter2"));
    assert!(platform::parse(&text).unwrap().built_in_addon("traefik").is_some());
}

#[test]
fn the_verification_omits_hosts_outside_the_run() {
    for (host, expected) in [(Some("w2"), "0"), (Some("w1"), "1, w1 nodes"), (None, "1")] {
        let record = host.map(|host| finding(host, "cluster-verify", "nodes", "high"));
        let lab = Lab::running().respond("cp1: cluster-verify", 1, record.as_slice());
        assert_eq!(lab.up("plan --select name!=w2"), expected);
    }
}

#[test]
fn a_reset_refuses_a_host_of_another_cluster() {
    let identity = |ca| [json!({"record": "node-identity", "cluster": "shop", "ca": ca})];
    for (ca, expected) in [("ours", ["0", "cp2"]), ("", ["0", "cp2"]), ("theirs", ["1, cp1 membership", ""])]
    {
        let lab = Lab::bare()
            .respond("cp1: identify", 0, &identity(ca))
            .respond("cp2: identify", 0, &identity("ours"))
            .respond("cp3: identify", 0, &[]);
        assert_eq!(
            [lab.run(DOCUMENT, "cluster-reset plan --select name=cp1").summary(), lab.ran("node-replace")],
            expected
        );
    }
}

#[test]
fn a_backup_with_another_checksum_than_on_its_host_is_not_saved() {
    let record = json!({"record": "etcd-backup", "path": "/b", "ok": true, "sha256": "aa", "elapsed_ms": 1});
    let lab = Lab::bare().with_down("cp1").respond("cp2: etcd-check", 0, &[record]).respond(
        "local: etcd-check verify",
        0,
        &[json!({"ok": true, "sha256": "bb"})],
    );
    let finished = lab.run(DOCUMENT, "cluster-backup --out FILE");
    assert!(finished.status == 3 && finished.output.messages.contains("from cp2 did not arrive intact"));
    assert_eq!(lab.ran("rm -f -- /b"), "cp2");
}

#[test]
fn text_shares_changes_and_a_stopped_plan_claims_none() {
    for (is_plan, is_complete, expected) in [
        (true, true, "Plan: 2 changes on 2 hosts"),
        (true, false, "Plan stopped; nothing was changed: 2 pending changes on 2 hosts"),
        (false, false, "Stopped: 2 changes on 2 hosts"),
    ] {
        let mut renderer = Renderer::new("cluster-up", is_plan, None);
        assert!(
            ["w1", "w2"]
                .iter()
                .all(|host| renderer.push(&change(host, "/etc/\u{1b}hosts").to_string()).is_empty())
        );
        assert_eq!(renderer.flush(), [format!("{:48}w1 w2", "  update /etc/ hosts")]);
        assert_eq!(renderer.total(1, is_complete).unwrap(), expected);
    }
}

#[test]
fn unfit_machines_are_named_before_any_change() {
    let with_facts = |facts: &[(&str, &str)]| {
        facts.iter().fold(Lab::bare(), |lab, (host, text)| {
            lab.respond_with(&format!("{host}: sh -c PATH"), Response::text(*text))
        })
    };

    let small = "cores 1\nMemTotal:   1000000 kB";
    let lab = with_facts(&[("cp2", small), ("w1", small)]);
    assert_eq!(lab.up(""), "1, cp2 cores, cp2 memory");
    assert_eq!(lab.up("-- --ignore-preflight-errors=Swap,numcpu"), "1, cp2 memory");
    assert_eq!(lab.ran(" apply"), "");

    let lab =
        with_facts(&[("w1", "machine-id 7\nflags\t\t: sse2 pni cx16"), ("w2", "machine-id 7\nfree 900000")]);
    assert_eq!(lab.up(""), "1, w1 processor, w2 disk, w2 machine-id");
}

#[test]
fn a_firewall_is_confirmed_only_after_a_new_login() {
    let hosts = ["lb1", "cp1", "cp2", "cp3", "w1", "w2"];
    for (locked_out, expected) in [
        ("", ["0", "w1 lb1 cp1 cp2 cp3 w2", ""]),
        ("w1", ["1, w1 lockout", "", "w1"]),
        ("cp2", ["1, cp2 lockout", "w1", "lb1 cp1 cp2 cp3 w2"]),
    ] {
        let lab =
            hosts.iter().fold(Lab::running(), |lab, host| {
                lab.respond(&format!("{host}: firewall plan"), 1, &[super::change(host, "firewall.nft")])
                    .respond(&format!("{host}: true"), if *host == locked_out { 255 } else { 0 }, &[])
            });
        let summary = lab.run(&format!("{DOCUMENT}firewall: {{}}"), "cluster-up --part nodes").summary();
        assert_eq!([summary, lab.ran("confirm apply"), lab.ran("rollback apply")], expected);
    }
}

#[test]
fn a_server_that_refuses_its_login_does_not_hold_up_the_cluster() {
    let lab = Lab::bare();
    std::fs::write(lab.path("secret"), "5f".repeat(32)).unwrap();
    let document = format!(
        "{DOCUMENT}endpoints: {{zabbix: {{api: 'https://zabbix.lan', server: 'zabbix.lan:10051'}}}}\nlogins: {{zabbix: {{token: 'file:{0}'}}}}\nmonitoring: {{psk: 'file:{0}'}}\n",
        lab.path("secret")
    );
    lab.site.borrow_mut().responses.push(("local: zbx-sync".into(), Response::records(2, &[])));

    for _ in 0..2 {
        let finished = lab.run(&document, "cluster-up");
        let messages = &finished.output.messages;
        assert!(
            finished.status == 2 && messages.contains("will end early unless zabbix works"),
            "{messages}"
        );
    }
    assert_eq!(lab.run(DOCUMENT, "cluster-up plan").summary(), "0");
}
