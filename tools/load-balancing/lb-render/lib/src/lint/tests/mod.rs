//! Tests of the lint rules.
mod effects;

use super::*;

/// The files of kubeadm's guide before May 2024, which many installations still have.
const KUBEADM_GUIDE: [(&str, &str); 3] = [
    ("haproxy.cfg", include_str!("../../../../../../../tests/fixtures/balancers/kubeadm-2023/haproxy.cfg")),
    (
        "keepalived.conf",
        include_str!("../../../../../../../tests/fixtures/balancers/kubeadm-2023/keepalived.conf"),
    ),
    (
        "check_apiserver.sh",
        include_str!("../../../../../../../tests/fixtures/balancers/kubeadm-2023/check_apiserver.sh"),
    ),
];

/// Returns every finding as `check:line`.
fn lint_summary(files: &[(&str, &str)]) -> Vec<String> {
    let files: Vec<_> = files.iter().map(|(name, text)| SourceFile::new(name, text)).collect();
    let findings = lint_files("lb-render", &files).unwrap();
    findings
        .iter()
        .map(|f| format!("{}:{}", f.check, f.line.map_or("-".into(), |line| line.to_string())))
        .collect()
}

fn has_finding(files: &[(&str, &str)], check: &str) -> bool {
    lint_summary(files).iter().any(|finding| finding.split(':').next() == Some(check))
}

/// Returns a file of the kubeadm guide with the given text replacements.
fn edited_guide(file: usize, changes: &[(&str, &str)]) -> String {
    changes.iter().fold(KUBEADM_GUIDE[file].1.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

#[test]
fn reports_the_problems_of_the_kubeadm_haproxy_cfg() {
    let findings = lint_summary(&KUBEADM_GUIDE[..1]);
    for check in [
        "check-overridden:35",
        "check-path:32",
        "check-slow:23",
        "timeout-short:20",
        "timeout-short:21",
        "connect-slow:19",
        "sessions-kept:37",
        "balance:36",
        "stats-socket:3",
        "hard-stop:3",
    ] {
        assert!(findings.iter().any(|f| f == check), "{check} not in {findings:?}");
    }
}

#[test]
fn reports_the_problems_of_the_kubeadm_keepalived_conf() {
    let findings = lint_summary(&KUBEADM_GUIDE[1..2]);
    for check in [
        "detection-slow:11",
        "weight-slow:28",
        "init-fail:7",
        "script-security:3",
        "authentication:20",
        "multicast:15",
        "advert-slow:15",
        "vrrp-version:15",
        "state-master:16",
        "skew:19",
        "garp-refresh:3",
        "split-repair:3",
    ] {
        assert!(findings.iter().any(|f| f == check), "{check} not in {findings:?}");
    }
}

#[test]
fn a_pair_that_survives_faults_gets_only_warnings() {
    let backup =
        include_str!("../../../../../../../tests/fixtures/balancers/kubeadm-2023/keepalived-backup.conf");
    let guide = [KUBEADM_GUIDE[0], KUBEADM_GUIDE[1], KUBEADM_GUIDE[2], ("keepalived-backup.conf", backup)];
    let files = guide.map(|(name, text)| SourceFile::new(name, text));
    let failed_checks = |files: &[SourceFile]| {
        let findings = lint_files("lb-render", files).unwrap();
        let failures = findings.into_iter().filter(|finding| finding.status == records::Status::Fail);
        failures.map(|finding| finding.check).collect::<Vec<_>>()
    };

    assert!(failed_checks(&files).is_empty(), "{:?}", failed_checks(&files));
    // kubespray's proxy on every node has slow checks, but serves only its own node.
    let node_local_config = "defaults\n mode http\n option redispatch\n retries 5\n timeout connect 30s\n timeout client 15m\n timeout server 15m\n timeout check 30s\nfrontend kube_api_frontend\n bind 127.0.0.1:6443\n mode tcp\n default_backend kube_api_backend\nbackend kube_api_backend\n mode tcp\n balance leastconn\n default-server inter 15s downinter 15s rise 2 fall 2\n option httpchk GET /healthz\n http-check expect status 200\n server node1 10.0.0.1:6443 check check-ssl verify none\n server node2 10.0.0.2:6443 check check-ssl verify none\n";
    assert!(
        failed_checks(&[SourceFile::new("h", node_local_config)]).is_empty(),
        "{:?}",
        failed_checks(&[SourceFile::new("h", node_local_config)])
    );

    let shared_config = node_local_config.replace("127.0.0.1:6443", "*:6443");
    assert_eq!(
        failed_checks(&[SourceFile::new("h", &shared_config)]),
        ["check-slow"],
        "a minute without a third of the API"
    );
}

#[test]
fn reports_the_problems_of_the_kubeadm_check_script() {
    let findings = lint_summary(&KUBEADM_GUIDE[2..]);
    for check in ["script-status:4", "script-insecure:4", "script-grep:5", "script-path:6", "script-status:6"]
    {
        assert!(findings.iter().any(|f| f == check), "{check} not in {findings:?}");
    }

    assert!(!findings.iter().any(|f| f.starts_with("script-deadline")));
    assert!(
        lint_summary(&[("c", "#!/bin/sh\ncurl -fsS --cacert ca -m 1 https://localhost:6443/readyz\n")])
            .is_empty()
    );
    assert!(has_finding(&[("c", "#!/bin/sh\npidof haproxy\n")], "script-process"));

    let inline_script_conf = "vrrp_script a {\n script \"killall -0 haproxy\"\n}\n";
    assert!(
        has_finding(&[("k", inline_script_conf)], "script-process"),
        "the same in keepalived.conf itself"
    );
    assert!(has_finding(&[("c", "#!/bin/sh\ncurl -f https://a/readyz\n")], "script-deadline"));
}

#[test]
fn reports_a_weak_stats_password_unless_bound_to_loopback() {
    let page = |bind: &str, login: &str| {
        format!("listen stats\n bind {bind}\n mode http\n stats enable\n stats auth {login}\n")
    };
    let is_reported = |bind, login| has_finding(&[("h", &page(bind, login))], "stats-password");
    assert!(is_reported("*:8404", "admin:admin"));
    assert!(is_reported("10.0.0.5:8404", "ops:password"));
    assert!(!is_reported("127.0.0.1:8404", "admin:admin"));
    assert!(!is_reported("*:8404", "ops:kR3v9-pQ"));
}

#[test]
fn a_weight_with_nopreempt_never_moves_the_address() {
    let keepalived_conf = edited_guide(1, &[("state MASTER", "state BACKUP\n    nopreempt")]);
    assert!(has_finding(&[("k", &keepalived_conf)], "weight-nopreempt"));
    assert!(!has_finding(&[("k", &keepalived_conf.replace("weight -2", "weight 0"))], "weight-nopreempt"));
    assert!(has_finding(
        &[("k", &edited_guide(1, &[("state MASTER", "state MASTER\n    nopreempt")]))],
        "master-nopreempt"
    ));
}

#[test]
fn reports_fractional_intervals_that_keepalived_cannot_use() {
    let keepalived_conf =
        edited_guide(1, &[("interval 3", "interval 0.3"), ("state MASTER", "advert_int 0.2")]);
    assert!(has_finding(&[("k", &keepalived_conf)], "interval-fraction"));
    assert!(has_finding(&[("k", &keepalived_conf)], "advert-fraction"));
    let version_3 = keepalived_conf.replace("router_id LVS_DEVEL", "vrrp_version 3");
    assert!(!has_finding(&[("k", &version_3)], "advert-fraction"));
    assert!(has_finding(&[("k", &version_3)], "realtime"));
}

#[test]
fn reports_a_realtime_priority_that_breaks_reloads() {
    let keepalived_conf = edited_guide(1, &[("router_id LVS_DEVEL", "vrrp_rt_priority 50")]);
    assert!(has_finding(&[("k", &keepalived_conf)], "realtime-reload"));
    assert!(!has_finding(
        &[("k", &keepalived_conf.replace("vrrp_rt_priority 50", "vrrp_priority -20"))],
        "realtime-reload"
    ));
}

#[test]
fn reports_an_instance_that_tracks_nothing_or_only_a_file() {
    let untracked_conf = edited_guide(1, &[("    track_script {\n        check_apiserver\n    }\n", "")]);
    assert!(has_finding(&[("k", &untracked_conf)], "untracked"));
    let track_file_conf =
        edited_guide(1, &[("track_script {", "track_file {"), ("vrrp_script", "track_file")]);
    assert!(has_finding(&[("k", &track_file_conf)], "track-file-alone"));
    let sync_group_conf = format!(
        "{untracked_conf}vrrp_sync_group G {{\n group {{\n VI_1\n }}\n track_script {{\n check_apiserver\n }}\n}}\n"
    );
    assert!(!has_finding(&[("k", &sync_group_conf)], "untracked"));
}

#[test]
fn reports_mixed_address_families_in_one_instance() {
    assert!(has_finding(
        &[("k", &edited_guide(1, &[("        10.77.0.100", "        10.77.0.100\n        fd00::100")]))],
        "families"
    ));
}

#[test]
fn compares_nodes_that_share_an_address() {
    let unicast = |local: &str, peer: &str, extra_changes: &[(&str, &str)]| {
        let peers = format!(
            "unicast_src_ip {local}\n    unicast_peer {{\n        {peer}\n    }}\n    interface eth0"
        );
        edited_guide(1, &[&[("interface eth0", peers.as_str())], extra_changes].concat())
    };
    let master_conf = unicast("10.77.0.11", "10.77.0.12", &[]);
    let backup = [("state MASTER", "state BACKUP"), ("priority 101", "priority 100")];
    let backup_conf = unicast("10.77.0.12", "10.77.0.11", &backup);
    let pair_checks = |backup_conf: &str| {
        let mut findings = lint_summary(&[("lb1", &master_conf), ("lb2", backup_conf)]);
        findings.retain(|check| check.starts_with("pair-"));
        findings
            .iter()
            .map(|check| check.split(':').next().unwrap_or_default().to_owned())
            .collect::<Vec<_>>()
    };

    assert!(pair_checks(&backup_conf).is_empty());
    assert_eq!(
        pair_checks(&backup_conf.replace("virtual_router_id 51", "virtual_router_id 52")),
        ["pair-vrid"]
    );
    assert_eq!(pair_checks(&backup_conf.replace("priority 100", "priority 101")), ["pair-priority"]);
    assert_eq!(
        pair_checks(&backup_conf.replace("priority 100", "priority 100\n version 3")),
        ["pair-version"]
    );

    assert_eq!(
        pair_checks(&backup_conf.replace("priority 100", "priority 100\n advert_int 2")),
        ["pair-advert"]
    );
    assert_eq!(pair_checks(&backup_conf.replace("state BACKUP", "state MASTER")), ["pair-masters"]);
    assert_eq!(pair_checks(&backup_conf.replace("state BACKUP", "nopreempt")), ["pair-nopreempt"]);
    assert_eq!(pair_checks(&unicast("10.77.0.11", "10.77.0.12", &backup)), ["pair-source-twice"]);
    assert_eq!(pair_checks(&edited_guide(1, &backup)), ["pair-peer"], "multicast beside unicast");

    assert_eq!(
        pair_checks(&backup_conf.replace("10.77.0.100\n", "10.77.0.100\n 10.77.0.101\n")),
        ["pair-addresses"]
    );
    assert_eq!(pair_checks(&backup_conf.replace("    unicast_src_ip 10.77.0.12\n", "")), ["pair-source"]);
    assert_eq!(
        pair_checks(&backup_conf.replace("        10.77.0.11\n", "        10.77.0.13\n")),
        ["pair-peer"]
    );

    assert_eq!(
        pair_checks(&backup_conf.replace("        10.77.0.11\n", "        10.77.0.11\n        10.77.0.12\n")),
        ["pair-self"]
    );
}

#[test]
fn reports_a_bind_to_the_virtual_address() {
    assert!(has_finding(
        &[("h", &edited_guide(0, &[("bind *:6443", "bind 10.77.0.100:6443")]))],
        "bind-address"
    ));
    assert!(!has_finding(
        &[("h", &edited_guide(0, &[("bind *:6443", "bind 10.77.0.100:6443 transparent")]))],
        "bind-address"
    ));

    assert!(!has_finding(
        &[("h", &edited_guide(0, &[("bind *:6443", "bind 127.0.0.1:6443,[::]:6443")]))],
        "bind-address"
    ));
}

#[test]
fn reports_a_port_clash_with_a_local_api_server() {
    let unicast = edited_guide(1, &[("interface eth0", "unicast_src_ip 10.77.0.21\n    interface eth0")]);
    assert!(!has_finding(&KUBEADM_GUIDE[..1], "port-clash"));
    assert!(has_finding(&[KUBEADM_GUIDE[0], ("k", &unicast)], "port-clash"));
    assert!(has_finding(&[("h", &edited_guide(0, &[("10.77.0.21:6443", "127.0.0.1:6443")]))], "port-clash"));
    assert!(!has_finding(&[("h", &edited_guide(0, &[("10.77.0.21:6443", "127.0.0.1:7443")]))], "port-clash"));
}

#[test]
fn reports_missing_or_weak_checks_and_missing_timeouts() {
    assert!(has_finding(&[("h", &edited_guide(0, &[(":6443 check", ":6443")]))], "check-missing"));
    assert!(has_finding(
        &[("h", &edited_guide(0, &[(":6443 check", ":6443 check check-ssl verify none")]))],
        "check-unverified"
    ));
    assert!(has_finding(&[("h", &edited_guide(0, &[("option httpchk GET /healthz", "")]))], "check-shallow"));
    assert!(has_finding(
        &[("h", &edited_guide(0, &[("option redispatch", "no option redispatch")]))],
        "redispatch"
    ));

    for unset in ["", "timeout client 0"] {
        assert!(
            has_finding(&[("h", &edited_guide(0, &[("timeout client 20s", unset)]))], "timeout-missing"),
            "{unset}"
        );
    }
}

#[test]
fn reports_all_parse_errors_with_their_lines() {
    let files = [("a", "frontend x\n log \"\n"), ("b", "global\n node a\\\n"), ("c", "hello")];
    let files = files.map(|(name, text)| SourceFile::new(name, text));
    let errors: Vec<_> =
        lint_files("lb-render", &files).unwrap_err().iter().map(ToString::to_string).collect();

    assert_eq!(
        errors,
        [
            "a line 2: a quote is not closed",
            "b line 2: a backslash is followed by nothing it can escape",
            "c: neither haproxy.cfg, keepalived.conf, a script that starts with #! nor a unit"
        ]
    );
}

/// Builds the keepalived.conf of one node of a multicast pair.
fn multicast_conf(priority: u8, id: u8, address: &str, extra_settings: &str) -> String {
    format!(
        "vrrp_script c {{\n script /c\n}}\nvrrp_instance API {{\n interface eth0\n virtual_router_id {id}\n priority {priority}\n {extra_settings}\n virtual_ipaddress {{\n {address}\n }}\n track_script {{\n c\n }}\n}}\n"
    )
}

#[test]
fn pairs_instances_by_router_id_and_compares_passwords() {
    let password = |secret: &str| format!("authentication {{\n auth_type PASS\n auth_pass {secret}\n }}");
    let master_conf = multicast_conf(101, 7, "10.0.0.9", &password("larkspur"));
    let pair_checks = |second: &str| {
        let findings = lint_summary(&[("a", &master_conf), ("b", second)]);
        findings
            .iter()
            .filter(|check| check.starts_with("pair-"))
            .map(|check| check.split(':').next().unwrap().to_owned())
            .collect::<Vec<_>>()
    };

    assert!(
        pair_checks(&multicast_conf(100, 7, "10.0.0.9", &password("larkspur-and-what-nobody-reads")))
            .is_empty()
    );
    assert_eq!(pair_checks(&multicast_conf(100, 7, "10.0.0.9", &password("larkspru"))), ["pair-password"]);
    assert_eq!(pair_checks(&multicast_conf(100, 7, "10.0.0.9", "")), ["pair-password"]);
    assert_eq!(pair_checks(&multicast_conf(100, 7, "10.0.0.90", &password("larkspur"))), ["pair-addresses"]);
    assert!(
        pair_checks(&multicast_conf(100, 8, "10.0.0.90", &password("larkspur"))).is_empty(),
        "another pair"
    );
}

#[test]
fn reports_a_weight_too_small_to_cause_a_failover() {
    let reports_small_weight = |first: &str| {
        let weighted = |text: &str| text.replace("script /c", "script /c\n weight -20");
        has_finding(
            &[("a", &weighted(first)), ("b", &weighted(&multicast_conf(100, 7, "10.0.0.9", "")))],
            "pair-weight",
        )
    };
    assert!(
        reports_small_weight(&multicast_conf(120, 7, "10.0.0.9", "")),
        "an equal priority does not preempt"
    );

    assert!(!reports_small_weight(&multicast_conf(119, 7, "10.0.0.9", "")));
    assert!(!reports_small_weight(&multicast_conf(99, 7, "10.0.0.9", "")), "this node is not the master");
    assert!(!has_finding(
        &[("a", &multicast_conf(150, 7, "10.0.0.9", "")), ("b", &multicast_conf(100, 7, "10.0.0.9", ""))],
        "pair-weight"
    ));
}

#[test]
fn reports_settings_that_keepalived_rejects_or_ignores() {
    let base_conf = multicast_conf(101, 7, "10.0.0.9", "");
    let strict_conf = format!("global_defs {{\n vrrp_strict\n}}\n{base_conf}");
    assert!(has_finding(&[("k", &strict_conf)], "strict") && !has_finding(&[("k", &base_conf)], "strict"));

    let owner_conf = multicast_conf(255, 7, "10.0.0.9", "").replace("script /c", "script /c\n weight -20");
    assert!(has_finding(&[("k", &owner_conf)], "owner"));
    assert!(!has_finding(&[("k", &owner_conf.replace("priority 255", "priority 254"))], "owner"));

    let conf_with_second_instance =
        |address: &str| format!("{base_conf}{}", multicast_conf(101, 7, address, "").replace("API", "WEB"));
    assert!(has_finding(&[("k", &conf_with_second_instance("10.0.0.10"))], "vrid-twice"));
    assert!(
        !has_finding(&[("k", &conf_with_second_instance("fd00::9"))], "vrid-twice"),
        "each address family has its own router IDs"
    );
}

const HAPROXY_DEFAULTS: &str =
    "defaults\n mode tcp\n option redispatch\n timeout connect 1s\n timeout client 2h\n timeout server 2h\n";
const API_PROXIES: &str = "frontend api\n bind :6443\n default_backend k\nbackend k\n option httpchk GET /readyz\n default-server check check-ssl verify none inter 500ms\n server a 10.0.0.1:6443\n server b 10.0.0.2:6443\n";

#[test]
fn recognizes_api_backends_and_their_frontends() {
    let api_and_web = format!(
        "{HAPROXY_DEFAULTS}{API_PROXIES}frontend web\n bind :443\n default_backend w\nbackend w\n server a 10.0.0.3:443 check\n server b 10.0.0.4:443 check\n"
    );
    assert!(!has_finding(&[("h", &api_and_web)], "check-shallow"), "an ingress needs other health checks");
    assert!(has_finding(
        &[("h", &api_and_web.replace(" option httpchk GET /readyz\n", ""))],
        "check-shallow"
    ));

    assert!(has_finding(
        &[("h", &api_and_web.replace("10.0.0.3:443 check", "10.0.0.3:443"))],
        "check-missing"
    ));

    let http_mode_config = api_and_web.replace("mode tcp", "mode http");
    assert!(
        has_finding(&[("h", &http_mode_config)], "mode-http")
            && !has_finding(&[("h", &api_and_web)], "mode-http")
    );
    assert!(has_finding(
        &[("h", &http_mode_config.replace("bind :6443", "bind :6443 ssl crt /c"))],
        "mode-terminates"
    ));
}

#[test]
fn lints_consecutive_haproxy_files_as_one_configuration() {
    assert!(has_finding(&[("b", API_PROXIES)], "timeout-missing"));
    assert!(!has_finding(&[("a", HAPROXY_DEFAULTS), ("b", API_PROXIES)], "timeout-missing"));
    let plaintext_check_config = API_PROXIES.replace(" check-ssl verify none", "");
    let findings = lint_files(
        "lb-render",
        &[SourceFile::new("a", HAPROXY_DEFAULTS), SourceFile::new("b", &plaintext_check_config)],
    )
    .unwrap();
    let plain_check = findings.iter().find(|finding| finding.check == "check-plain").unwrap();
    assert_eq!((plain_check.file.as_deref(), plain_check.line), (Some("b"), Some(7)), "in its own file");
    assert!(has_finding(&[("a", HAPROXY_DEFAULTS), ("b", API_PROXIES.trim_end())], "last-line"));
}

#[test]
fn a_connect_only_check_ignores_timeout_check() {
    let slow_check_config = format!(
        "{HAPROXY_DEFAULTS} timeout check 9s\n{}",
        API_PROXIES.replace(" option httpchk GET /readyz\n", "").replace("check-ssl verify none ", "")
    );
    assert!(!has_finding(&[("h", &slow_check_config)], "check-slow"));
    assert!(has_finding(&[("h", &slow_check_config.replace("500ms", "4s"))], "check-slow"));
}

#[test]
fn reports_a_tls_handshake_limited_by_a_short_connect_timeout() {
    let short_connect_defaults = HAPROXY_DEFAULTS.replace("connect 1s", "connect 100ms");
    assert!(has_finding(
        &[("h", &format!("{short_connect_defaults} timeout check 1s\n{API_PROXIES}"))],
        "check-hasty"
    ));
    assert!(!has_finding(&[("h", &format!("{short_connect_defaults}{API_PROXIES}"))], "check-hasty"));
    assert!(!has_finding(
        &[("h", &format!("{HAPROXY_DEFAULTS} timeout check 1s\n{API_PROXIES}"))],
        "check-hasty"
    ));

    let plaintext_check_config = API_PROXIES.replace("check-ssl verify none ", "");
    assert!(!has_finding(
        &[("h", &format!("{short_connect_defaults} timeout check 1s\n{plaintext_check_config}"))],
        "check-hasty"
    ));
}
