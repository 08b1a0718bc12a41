//! Every flow against machines that are not those of their entries, and against results that are missing.

use serde_json::{Value, json};

use super::hosts::{CA, Response};
use super::{DOCUMENT, Lab};

const CHANGING_FLOWS: [&str; 8] = [
    "cluster-up",
    "cluster-up --part hosts --select name=w1",
    "cluster-reboot",
    "cluster-reboot --commands /usr/local/bin",
    "cluster-renew",
    "cluster-reset --destroy shop",
    "cluster-reset --select name=w1",
    "cluster-restore --from FILE",
];
const READING_FLOWS: [&str; 3] = [
    "cluster-backup --out FILE",
    "cluster-kubeconfig --user ann --out FILE --force",
    "cluster-bundle --out FILE",
];

fn machine(hostname: &str, addresses: &[&str], cluster: &str) -> Value {
    json!({"hostname": hostname, "addresses": addresses, "instance": addresses.concat(), "cluster": cluster})
}

impl Lab {
    fn with_machine(self, host: &str, machine: &Value) -> Self {
        self.site.borrow_mut().machines.insert(host.into(), machine.clone());
        self
    }

    /// Runs a flow, and returns its summary. Nothing but the first login may reach a host.
    fn refusal(&self, document: &str, line: &str) -> String {
        self.site.borrow_mut().transcript = Some(String::new());
        let summary = self.run(document, line).summary();
        let transcript = self.site.borrow_mut().transcript.take().unwrap();
        assert_eq!(
            transcript.matches("ssh-fan ").count(),
            transcript.matches(" state plan 192").count(),
            "{line}"
        );
        summary
    }
}

#[test]
fn no_flow_touches_a_host_while_a_machine_is_not_that_of_its_entry() {
    let running = Lab::running();
    for (machine, check) in [
        (machine("hypervisor", &["198.51.100.7"], ""), "identity"),
        (machine("w2", &["192.0.2.32"], ""), "identity"),
        (machine("cp1", &["192.0.2.21"], "staging"), "membership"),
        (machine("localhost", &[], ""), "identity"),
    ] {
        let lab = running.fork().with_machine("cp1", &machine);
        for line in CHANGING_FLOWS {
            assert_eq!(lab.refusal(DOCUMENT, line), format!("1, cp1 {check}"), "{line}: {machine}");
        }
        for line in READING_FLOWS {
            assert_eq!(
                lab.refusal(DOCUMENT, &format!("{line} --select name=cp1")),
                format!("1, cp1 {check}")
            );
        }
    }
}

#[test]
fn the_same_name_is_not_enough_if_the_login_does_not_use_the_address() {
    let lab = Lab::running().with_machine("w1", &machine("w1.lan", &["10.0.0.4"], ""));
    assert_eq!(lab.up("--part hosts"), "0");
    let by_name = format!("{DOCUMENT}defaults: {{ssh: {{by_name: true}}}}");
    assert_eq!(lab.refusal(&by_name, "cluster-up"), "1, w1 identity");
}

#[test]
fn two_entries_may_not_share_a_machine_or_swap_their_names() {
    let both = machine("node", &["192.0.2.31", "192.0.2.32"], "");
    let lab = Lab::bare().with_machine("w1", &both).with_machine("w2", &both);
    assert_eq!(lab.refusal(DOCUMENT, "cluster-up"), "1, w2 identity");
    let lab = Lab::bare()
        .with_machine("cp3", &machine("w1", &["192.0.2.23"], ""))
        .with_machine("w1", &machine("cp3", &["192.0.2.31"], ""));
    assert_eq!(lab.refusal(DOCUMENT, "cluster-up"), "1, cp3 identity, w1 identity");
}

#[test]
fn a_fresh_machine_may_have_any_name_and_a_cluster_that_of_kubeadm() {
    for hostname in ["localhost", "w1"] {
        let lab =
            Lab::running().with_new_disk("w2").with_machine("w2", &machine(hostname, &["192.0.2.32"], ""));
        assert_eq!(lab.up(""), "0");
        assert!(lab.site.borrow().cluster.hosts["w2"].kubelet.is_some());
    }
    for cluster in ["shop", "kubernetes", "cluster.local"] {
        let lab = Lab::running().with_machine("cp1", &machine("cp1", &["192.0.2.21"], cluster));
        assert_eq!(lab.run(DOCUMENT, "cluster-renew").summary(), "0");
    }
}

#[test]
fn a_node_with_another_ca_gets_nothing() {
    let lab = Lab::running();
    lab.site.borrow_mut().cluster.host("w2").files.insert(CA.into(), "of another cluster".into());
    for line in ["cluster-up", "cluster-reboot", "cluster-renew"] {
        assert_eq!(lab.refusal(DOCUMENT, line), "1, w2 membership", "{line}");
    }
}

#[test]
fn workers_are_not_foreign_because_the_control_plane_with_the_ca_is_down() {
    let lab = Lab::running().with_new_disk("cp2").with_new_disk("cp3");
    lab.site.borrow_mut().down.insert("cp1".into());
    assert_eq!(lab.up(""), "3, cp1 unreachable");
}

#[test]
fn a_wrong_machine_that_the_run_does_not_need_is_passed_over() {
    let stranger = machine("hypervisor", &["198.51.100.7"], "");
    let lab = Lab::running().with_machine("w2", &stranger);
    assert_eq!(
        [lab.up("--part hosts --select name!=w2"), lab.ran("hosts-render")],
        ["0, w2 identity", "lb1 cp1 cp2 cp3 w1"]
    );
    let lab = Lab::running().with_machine("cp1", &stranger);
    lab.run(DOCUMENT, READING_FLOWS[0]);
    assert_eq!(lab.ran("etcd-check backup"), "cp2 cp3");
}

#[test]
fn an_exclusion_that_may_have_meant_a_selected_host_stops_every_change() {
    let lab = Lab::running();
    for flow in
        ["cluster-up", "cluster-reboot", "cluster-renew", "cluster-reset", "cluster-restore --from FILE"]
    {
        let finished = lab.run(DOCUMENT, &format!("{flow} --select role=worker&&name!=W2"));
        assert_eq!((finished.status, finished.step_count), (2, 0), "{flow}");
    }
    assert_eq!(lab.up("--part hosts --select name!=storage"), "0");
    assert_eq!(lab.run(DOCUMENT, "cluster-reset --select role=worker&&name!=storage").status, 2);
}

#[test]
fn a_check_without_a_result_is_unknown() {
    for (command, check) in [("w2: sh -c PATH=", "w2 machine"), ("lb1: vip-status --vip", "lb1 vip")] {
        let finished =
            Lab::bare().respond_with(command, Response::records(3, &[])).run(DOCUMENT, "cluster-up");
        assert_eq!(finished.summary(), format!("1, {check}"));
        assert_eq!(finished.output.findings().unwrap()[0].status, records::Status::Unknown);
    }
}

#[test]
fn a_manifest_is_not_applied_while_calicos_pools_cannot_be_read() {
    let pools = "cp1: kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s get ippools";
    let lab = Lab::running().respond_with(pools, Response::records(1, &[]));
    assert_eq!(lab.up("plan --part network --calico FILE"), "1, shop calico-pools");
    assert_eq!(
        [lab.up("--part network --calico FILE"), lab.ran("manifest apply")],
        ["1, shop calico-pools", ""]
    );
}

#[test]
fn a_host_without_a_result_does_not_pass() {
    let running = Lab::running();
    for command in [" state plan ", "hosts-render"] {
        let lab = running.fork();
        lab.site.borrow_mut().unreported = Some(("w2", command));
        assert_eq!(lab.up("--part hosts"), "3", "{command}");
    }
}

#[test]
fn a_local_problem_keeps_its_hint() {
    let lab = Lab::running();
    std::fs::write(lab.path("site.yaml"), DOCUMENT).unwrap();
    let (options, _) =
        crate::options::Options::parse::<crate::options::DrainArgs>("up", &[lab.path("site.yaml")]).unwrap();
    let mut run =
        crate::run::Run::start("up", options, platform::Risk::None, lab.operator(|_| None)).unwrap();
    let error = cli::Error::invalid("reading the key", "it is encrypted").hint("decrypt it");
    let (_, lines) = run.attempt(|run| Ok(run.or_local_problem::<()>(Err(error)))).unwrap();
    assert!(run.findings.has_local_failure());
    assert_eq!(lines.last().unwrap().1, "hint: decrypt it");
}

#[test]
fn the_hint_for_a_key_names_a_part_that_exists() {
    for (name, part) in
        [("firewall", "nodes"), ("encryption", "reconfigure"), ("calico", "network"), ("addon", "addons")]
    {
        let lab = Lab::running();
        assert!(
            lab.run(DOCUMENT, &format!("cluster-up --part {name}"))
                .output
                .messages
                .contains(&format!("`--part {part}`"))
        );
        assert_eq!(lab.up(&format!("--part {part}")), "0");
    }
}
