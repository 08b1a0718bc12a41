use super::*;

const GUIDE: [(&str, &str); 3] = [
    ("haproxy.cfg", include_str!("../../../../../tests/fixtures/kubeadm-guide/haproxy.cfg")),
    ("keepalived.conf", include_str!("../../../../../tests/fixtures/kubeadm-guide/keepalived.conf")),
    ("check_apiserver.sh", include_str!("../../../../../tests/fixtures/kubeadm-guide/check_apiserver.sh")),
];

/// `check:line` of every finding.
fn checks(files: &[(&str, &str)]) -> Vec<String> {
    let files: Vec<_> = files.iter().map(|(name, text)| File::new(name, text)).collect();
    let findings = judge("lb-render", &files).unwrap();
    findings
        .iter()
        .map(|f| format!("{}:{}", f.check, f.line.map_or("-".into(), |line| line.to_string())))
        .collect()
}

fn has(files: &[(&str, &str)], check: &str) -> bool {
    checks(files).iter().any(|found| found.split(':').next() == Some(check))
}

/// The guide's file with some of its text replaced.
fn changed(file: usize, changes: &[(&str, &str)]) -> String {
    changes.iter().fold(GUIDE[file].1.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

#[test]
fn the_guides_balancer_is_told_what_it_loses() {
    let found = checks(&GUIDE[..1]);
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
        assert!(found.iter().any(|f| f == check), "{check} not in {found:?}");
    }
}

#[test]
fn the_guides_keepalived_is_told_what_it_loses() {
    let found = checks(&GUIDE[1..2]);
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
        assert!(found.iter().any(|f| f == check), "{check} not in {found:?}");
    }
}

#[test]
fn a_pair_that_works_and_survives_gets_no_failure() {
    let backup = include_str!("../../../../../tests/fixtures/kubeadm-guide/keepalived-backup.conf");
    let guide = [GUIDE[0], GUIDE[1], GUIDE[2], ("keepalived-backup.conf", backup)];
    let files = guide.map(|(name, text)| File::new(name, text));
    let failed = |files: &[File]| {
        let findings = judge("lb-render", files).unwrap();
        let failed = findings.into_iter().filter(|finding| finding.status == records::Status::Fail);
        failed.map(|finding| finding.check).collect::<Vec<_>>()
    };
    assert!(failed(&files).is_empty(), "{:?}", failed(&files));
    // As kubespray sets up a proxy on every node: patient, but for itself alone.
    let local = "defaults\n mode http\n option redispatch\n retries 5\n timeout connect 30s\n timeout client 15m\n timeout server 15m\n timeout check 30s\nfrontend kube_api_frontend\n bind 127.0.0.1:6443\n mode tcp\n default_backend kube_api_backend\nbackend kube_api_backend\n mode tcp\n balance leastconn\n default-server inter 15s downinter 15s rise 2 fall 2\n option httpchk GET /healthz\n http-check expect status 200\n server node1 10.0.0.1:6443 check check-ssl verify none\n server node2 10.0.0.2:6443 check check-ssl verify none\n";
    assert!(failed(&[File::new("h", local)]).is_empty(), "{:?}", failed(&[File::new("h", local)]));
    let shared = local.replace("127.0.0.1:6443", "*:6443");
    assert_eq!(failed(&[File::new("h", &shared)]), ["check-slow"], "a minute without a third of the API");
}

#[test]
fn the_guides_script_is_told_what_it_misses() {
    let found = checks(&GUIDE[2..]);
    for check in ["script-status:4", "script-insecure:4", "script-grep:5", "script-path:6", "script-status:6"]
    {
        assert!(found.iter().any(|f| f == check), "{check} not in {found:?}");
    }
    assert!(!found.iter().any(|f| f.starts_with("script-deadline")));
    assert!(
        checks(&[("c", "#!/bin/sh\ncurl -fsS --cacert ca -m 1 https://localhost:6443/readyz\n")]).is_empty()
    );
    assert!(has(&[("c", "#!/bin/sh\npidof haproxy\n")], "script-process"));
    let inline = "vrrp_script a {\n script \"killall -0 haproxy\"\n}\n";
    assert!(has(&[("k", inline)], "script-process"), "the same in keepalived.conf itself");
    assert!(has(&[("c", "#!/bin/sh\ncurl -f https://a/readyz\n")], "script-deadline"));
}

#[test]
fn a_page_of_statistics_with_a_guessed_password_is_told_where_others_reach_it() {
    let page = |bind: &str, login: &str| {
        format!("listen stats\n bind {bind}\n mode http\n stats enable\n stats auth {login}\n")
    };
    let told = |bind, login| has(&[("h", &page(bind, login))], "stats-password");
    assert!(told("*:8404", "admin:admin"));
    assert!(told("10.0.0.5:8404", "ops:password"));
    assert!(!told("127.0.0.1:8404", "admin:admin"));
    assert!(!told("*:8404", "ops:kR3v9-pQ"));
}

#[test]
fn a_weight_with_nopreempt_never_moves_the_address() {
    let text = changed(1, &[("state MASTER", "state BACKUP\n    nopreempt")]);
    assert!(has(&[("k", &text)], "weight-nopreempt"));
    assert!(!has(&[("k", &text.replace("weight -2", "weight 0"))], "weight-nopreempt"));
    assert!(has(
        &[("k", &changed(1, &[("state MASTER", "state MASTER\n    nopreempt")]))],
        "master-nopreempt"
    ));
}

#[test]
fn times_keepalived_cannot_keep_are_found() {
    let text = changed(1, &[("interval 3", "interval 0.3"), ("state MASTER", "advert_int 0.2")]);
    assert!(has(&[("k", &text)], "interval-fraction"));
    assert!(has(&[("k", &text)], "advert-fraction"));
    let third = text.replace("router_id LVS_DEVEL", "vrrp_version 3");
    assert!(!has(&[("k", &third)], "advert-fraction"));
    assert!(has(&[("k", &third)], "realtime"));
}

#[test]
fn real_time_that_a_reload_takes_away_is_found() {
    let text = changed(1, &[("router_id LVS_DEVEL", "vrrp_rt_priority 50")]);
    assert!(has(&[("k", &text)], "realtime-reload"));
    assert!(!has(&[("k", &text.replace("vrrp_rt_priority 50", "vrrp_priority -20"))], "realtime-reload"));
}

#[test]
fn an_instance_that_follows_nothing_or_only_a_file_is_found() {
    let bare = changed(1, &[("    track_script {\n        check_apiserver\n    }\n", "")]);
    assert!(has(&[("k", &bare)], "untracked"));
    let file = changed(1, &[("track_script {", "track_file {")]);
    assert!(has(&[("k", &file)], "track-file-alone"));
    let group = format!(
        "{bare}vrrp_sync_group G {{\n group {{\n VI_1\n }}\n track_script {{\n check_apiserver\n }}\n}}\n"
    );
    assert!(!has(&[("k", &group)], "untracked"));
}

#[test]
fn two_families_in_one_instance_are_found() {
    assert!(has(
        &[("k", &changed(1, &[("        10.77.0.100", "        10.77.0.100\n        fd00::100")]))],
        "families"
    ));
}

#[test]
fn nodes_of_one_address_are_compared() {
    let unicast = |own: &str, peer: &str, more: &[(&str, &str)]| {
        let peers =
            format!("unicast_src_ip {own}\n    unicast_peer {{\n        {peer}\n    }}\n    interface eth0");
        changed(1, &[&[("interface eth0", peers.as_str())], more].concat())
    };
    let first = unicast("10.77.0.11", "10.77.0.12", &[]);
    let backup = [("state MASTER", "state BACKUP"), ("priority 101", "priority 100")];
    let second = unicast("10.77.0.12", "10.77.0.11", &backup);
    let pair = |second: &str| {
        let mut found = checks(&[("lb1", &first), ("lb2", second)]);
        found.retain(|check| check.starts_with("pair-"));
        found.iter().map(|check| check.split(':').next().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    assert!(pair(&second).is_empty());
    assert_eq!(pair(&second.replace("virtual_router_id 51", "virtual_router_id 52")), ["pair-vrid"]);
    assert_eq!(pair(&second.replace("priority 100", "priority 101")), ["pair-priority"]);
    assert_eq!(pair(&second.replace("priority 100", "priority 100\n version 3")), ["pair-version"]);
    assert_eq!(pair(&second.replace("priority 100", "priority 100\n advert_int 2")), ["pair-advert"]);
    assert_eq!(pair(&second.replace("state BACKUP", "state MASTER")), ["pair-masters"]);
    assert_eq!(pair(&second.replace("10.77.0.100\n", "10.77.0.100\n 10.77.0.101\n")), ["pair-addresses"]);
    assert_eq!(pair(&second.replace("    unicast_src_ip 10.77.0.12\n", "")), ["pair-source"]);
    assert_eq!(pair(&second.replace("        10.77.0.11\n", "        10.77.0.13\n")), ["pair-peer"]);
    assert_eq!(
        pair(&second.replace("        10.77.0.11\n", "        10.77.0.11\n        10.77.0.12\n")),
        ["pair-self"]
    );
}

#[test]
fn a_bind_only_the_holder_can_make_is_found() {
    assert!(has(&[("h", &changed(0, &[("bind *:6443", "bind 10.77.0.100:6443")]))], "bind-address"));
    assert!(!has(
        &[("h", &changed(0, &[("bind *:6443", "bind 10.77.0.100:6443 transparent")]))],
        "bind-address"
    ));
    assert!(!has(&[("h", &changed(0, &[("bind *:6443", "bind 127.0.0.1:6443,[::]:6443")]))], "bind-address"));
}

#[test]
fn a_port_taken_by_an_api_server_of_the_same_machine_is_found() {
    let unicast = changed(1, &[("interface eth0", "unicast_src_ip 10.77.0.21\n    interface eth0")]);
    assert!(!has(&GUIDE[..1], "port-clash"));
    assert!(has(&[GUIDE[0], ("k", &unicast)], "port-clash"));
    assert!(has(&[("h", &changed(0, &[("10.77.0.21:6443", "127.0.0.1:6443")]))], "port-clash"));
    assert!(!has(&[("h", &changed(0, &[("10.77.0.21:6443", "127.0.0.1:7443")]))], "port-clash"));
}

#[test]
fn servers_nobody_checks_or_anybody_passes_are_found() {
    assert!(has(&[("h", &changed(0, &[(":6443 check", ":6443")]))], "check-missing"));
    assert!(has(
        &[("h", &changed(0, &[(":6443 check", ":6443 check check-ssl verify none")]))],
        "check-unverified"
    ));
    assert!(has(&[("h", &changed(0, &[("option httpchk GET /healthz", "")]))], "check-shallow"));
    assert!(has(&[("h", &changed(0, &[("option redispatch", "no option redispatch")]))], "redispatch"));
    for none in ["", "timeout client 0"] {
        assert!(has(&[("h", &changed(0, &[("timeout client 20s", none)]))], "timeout-missing"), "{none}");
    }
}

#[test]
fn what_cannot_be_read_is_told_with_its_line_and_all_at_once() {
    let files = [("a", "frontend x\n log \"\n"), ("b", "vrrp_instance A {\n"), ("c", "hello")];
    let files = files.map(|(name, text)| File::new(name, text));
    let errors: Vec<_> = judge("lb-render", &files).unwrap_err().iter().map(ToString::to_string).collect();
    assert_eq!(
        errors,
        [
            "a line 2: a quote is not closed",
            "b line 1: a block opened here is not closed",
            "c: neither haproxy.cfg, keepalived.conf, a script nor a unit"
        ]
    );
}

/// A side of a pair that shares an address by multicast.
fn side(priority: u8, id: u8, address: &str, more: &str) -> String {
    format!(
        "vrrp_script c {{\n script /c\n}}\nvrrp_instance API {{\n interface eth0\n virtual_router_id {id}\n priority {priority}\n {more}\n virtual_ipaddress {{\n {address}\n }}\n track_script {{\n c\n }}\n}}\n"
    )
}

#[test]
fn a_pair_is_known_by_its_number_too_and_by_its_password() {
    let password = |word: &str| format!("authentication {{\n auth_type PASS\n auth_pass {word}\n }}");
    let first = side(101, 7, "10.0.0.9", &password("larkspur"));
    let pair = |second: &str| {
        let found = checks(&[("a", &first), ("b", second)]);
        found
            .iter()
            .filter(|check| check.starts_with("pair-"))
            .map(|check| check.split(':').next().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert!(pair(&side(100, 7, "10.0.0.9", &password("larkspur-and-what-nobody-reads"))).is_empty());
    assert_eq!(pair(&side(100, 7, "10.0.0.9", &password("larkspru"))), ["pair-password"]);
    assert_eq!(pair(&side(100, 7, "10.0.0.9", "")), ["pair-password"]);
    assert_eq!(pair(&side(100, 7, "10.0.0.90", &password("larkspur"))), ["pair-addresses"]);
    assert!(pair(&side(100, 8, "10.0.0.90", &password("larkspur"))).is_empty(), "another pair");
}

#[test]
fn a_weight_that_leaves_the_holder_the_best_is_found() {
    let pair = |first: &str| {
        let weighted = |text: &str| text.replace("script /c", "script /c\n weight -20");
        has(&[("a", &weighted(first)), ("b", &weighted(&side(100, 7, "10.0.0.9", "")))], "pair-weight")
    };
    assert!(pair(&side(120, 7, "10.0.0.9", "")), "equal is not less");
    assert!(!pair(&side(119, 7, "10.0.0.9", "")));
    assert!(!pair(&side(99, 7, "10.0.0.9", "")), "it holds nothing");
    assert!(!has(
        &[("a", &side(150, 7, "10.0.0.9", "")), ("b", &side(100, 7, "10.0.0.9", ""))],
        "pair-weight"
    ));
}

#[test]
fn what_keepalived_refuses_or_ignores_is_found() {
    let one = side(101, 7, "10.0.0.9", "");
    let strict = format!("global_defs {{\n vrrp_strict\n}}\n{one}");
    assert!(has(&[("k", &strict)], "strict") && !has(&[("k", &one)], "strict"));
    let owner = side(255, 7, "10.0.0.9", "").replace("script /c", "script /c\n weight -20");
    assert!(has(&[("k", &owner)], "owner"));
    assert!(!has(&[("k", &owner.replace("priority 255", "priority 254"))], "owner"));
    let twice = |address: &str| format!("{one}{}", side(101, 7, address, "").replace("API", "WEB"));
    assert!(has(&[("k", &twice("10.0.0.10"))], "vrid-twice"));
    assert!(!has(&[("k", &twice("fd00::9"))], "vrid-twice"), "the other family has numbers of its own");
}

const DEFAULTS: &str =
    "defaults\n mode tcp\n option redispatch\n timeout connect 1s\n timeout client 2h\n timeout server 2h\n";
const API: &str = "frontend api\n bind :6443\n default_backend k\nbackend k\n option httpchk GET /readyz\n default-server check check-ssl verify none inter 500ms\n server a 10.0.0.1:6443\n server b 10.0.0.2:6443\n";

#[test]
fn an_api_is_known_by_where_it_leads() {
    let both = format!(
        "{DEFAULTS}{API}frontend web\n bind :443\n default_backend w\nbackend w\n server a 10.0.0.3:443 check\n"
    );
    assert!(!has(&[("h", &both)], "check-shallow"), "an ingress is asked other questions");
    assert!(has(&[("h", &both.replace(" option httpchk GET /readyz\n", ""))], "check-shallow"));
    assert!(has(&[("h", &both.replace("10.0.0.3:443 check", "10.0.0.3:443"))], "check-missing"));
    let http = both.replace("mode tcp", "mode http");
    assert!(has(&[("h", &http)], "mode-http") && !has(&[("h", &both)], "mode-http"));
    assert!(has(&[("h", &http.replace("bind :6443", "bind :6443 ssl crt /c"))], "mode-terminates"));
}

#[test]
fn files_that_haproxy_reads_together_are_judged_together() {
    assert!(has(&[("b", API)], "timeout-missing"));
    assert!(!has(&[("a", DEFAULTS), ("b", API)], "timeout-missing"));
    let plain = API.replace(" check-ssl verify none", "");
    let judged = judge("lb-render", &[File::new("a", DEFAULTS), File::new("b", &plain)]).unwrap();
    let found = judged.iter().find(|finding| finding.check == "check-plain").unwrap();
    assert_eq!((found.file.as_deref(), found.line), (Some("b"), Some(7)), "in its own file");
    assert!(has(&[("a", DEFAULTS), ("b", API.trim_end())], "last-line"));
}

#[test]
fn a_check_that_only_connects_awaits_no_answer() {
    let slow = format!(
        "{DEFAULTS} timeout check 9s\n{}",
        API.replace(" option httpchk GET /readyz\n", "").replace("check-ssl verify none ", "")
    );
    assert!(!has(&[("h", &slow)], "check-slow"));
    assert!(has(&[("h", &slow.replace("500ms", "4s"))], "check-slow"));
}

#[test]
fn a_handshake_that_has_only_the_time_to_connect_is_hasty() {
    let quick = DEFAULTS.replace("connect 1s", "connect 100ms");
    assert!(has(&[("h", &format!("{quick} timeout check 1s\n{API}"))], "check-hasty"));
    assert!(!has(&[("h", &format!("{quick}{API}"))], "check-hasty"));
    assert!(!has(&[("h", &format!("{DEFAULTS} timeout check 1s\n{API}"))], "check-hasty"));
    let plain = API.replace("check-ssl verify none ", "");
    assert!(!has(&[("h", &format!("{quick} timeout check 1s\n{plain}"))], "check-hasty"));
}
