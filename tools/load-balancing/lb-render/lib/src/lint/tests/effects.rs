//! Tests that lint judges a setting by its effect. tests/e2e/load-balancing/lint-and-daemons.sh checks such effects
//! against the daemons.

use records::Status;

use super::{API_PROXIES, HAPROXY_DEFAULTS, has_finding, multicast_conf};
use crate::lint::{SourceFile, lint_files, predict};

fn sources(files: &[(&str, &str)]) -> Vec<SourceFile> {
    files.iter().map(|(name, text)| SourceFile::new(name, text)).collect()
}

/// Returns the checks that fail, separated by spaces.
fn failures(files: &[(&str, &str)]) -> String {
    let findings = lint_files("lb-render", &sources(files)).unwrap();
    let mut checks: Vec<_> = findings
        .into_iter()
        .filter(|finding| finding.status == Status::Fail)
        .map(|finding| finding.check)
        .collect();
    checks.dedup();
    checks.join(" ")
}

fn edited(text: &str, changes: &[(&str, &str)]) -> String {
    changes.iter().fold(text.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

fn haproxy_cfg(changes: &[(&str, &str)]) -> String {
    edited(&format!("{HAPROXY_DEFAULTS}{API_PROXIES}"), changes)
}

#[track_caller]
fn assert_haproxy(changes: &[(&str, &str)], expected_failures: &str) {
    assert_eq!(failures(&[("h", &haproxy_cfg(changes))]), expected_failures);
}

#[test]
fn the_current_kubeadm_guide_gets_only_warnings() {
    let files = [
        ("haproxy.cfg", include_str!("../../../../../../../tests/fixtures/kubeadm-guide/haproxy.cfg")),
        (
            "keepalived.conf",
            include_str!("../../../../../../../tests/fixtures/kubeadm-guide/keepalived.conf"),
        ),
        (
            "check_apiserver.sh",
            include_str!("../../../../../../../tests/fixtures/kubeadm-guide/check_apiserver.sh"),
        ),
    ];
    assert_eq!(failures(&files), "");
    assert!(has_finding(&files, "check-path") && !has_finding(&files, "check-overridden"));
}

#[test]
fn a_connect_rule_decides_whether_the_check_uses_tls() {
    let without_check_ssl = (" check-ssl", "");
    assert_haproxy(&[without_check_ssl], "check-plain");
    assert_haproxy(&[without_check_ssl, ("/readyz", "/readyz\n http-check connect ssl")], "");
    assert_haproxy(&[("/readyz", "/readyz\n http-check connect")], "check-plain");
    assert_haproxy(&[("/readyz", "/readyz\n http-check connect default")], "");
    assert_haproxy(&[(" check-ssl", " port 8081")], "");
}

#[test]
fn a_check_must_be_one_that_an_api_server_passes() {
    for request in [
        "/readyz",
        "GET /",
        "HEAD /readyz",
        "GET /readyz HTTP/1.1",
        "GET /readyz\n http-check expect status 204",
    ] {
        assert_haproxy(&[("GET /readyz", request)], "check-rejected");
    }

    for request in [
        "GET /livez?verbose",
        "GET /\n http-check expect status 401",
        "GET /\n http-check expect ! rstatus ^5",
    ] {
        assert_haproxy(&[("GET /readyz", request)], "");
    }
    assert_haproxy(&[("/readyz", "/api"), ("check-ssl", "check-ssl crt /admin.pem")], "");
}

#[test]
fn api_servers_get_the_clients_tls_and_nothing_else() {
    assert_haproxy(&[("check-ssl", "ssl")], "tls-twice");
    assert_haproxy(&[("bind :6443", "bind :6443 ssl crt /c")], "tls-missing");
    assert_haproxy(&[("bind :6443", "bind :6443 ssl crt /c"), ("check-ssl", "ssl")], "");
    assert_haproxy(&[("backend k\n option", "backend k\n mode http\n option")], "mode-http");
    for keyword in ["send-proxy", "send-proxy-v2-ssl", "check-send-proxy"] {
        assert_haproxy(&[("mode tcp", &format!("mode tcp\n default-server {keyword}"))], "proxy-protocol");
    }

    assert_haproxy(
        &[("mode tcp", "mode tcp\n default-server send-proxy"), ("500ms", "500ms no-send-proxy")],
        "",
    );
}

#[test]
fn an_ingress_beside_the_api_may_use_the_proxy_protocol() {
    let ingress = "listen kube-ingress\n bind :443\n option httpchk GET /healthz\n server w 10.0.0.5:443 check port 10254 send-proxy\n";
    assert_eq!(failures(&[("h", &(haproxy_cfg(&[]) + ingress))]), "");
    assert_eq!(failures(&[("h", &format!("{HAPROXY_DEFAULTS}{ingress}"))]), "");
}

#[test]
fn default_server_applies_only_to_the_servers_below_it() {
    assert_haproxy(&[(" default-server", " server c 10.0.0.3:6443\n default-server")], "check-missing");
}

#[test]
fn reports_an_address_that_two_servers_have() {
    assert!(has_finding(&[("h", &haproxy_cfg(&[("10.0.0.2", "10.0.0.1")]))], "server-twice"));
    assert!(!has_finding(&[("h", &haproxy_cfg(&[("10.0.0.2:6443", "10.0.0.1:7443")]))], "server-twice"));
}

#[test]
fn a_stats_socket_needs_no_expose_fd() {
    let with_socket = format!("global\n stats socket /s level admin\nglobal\n daemon\n{}", haproxy_cfg(&[]));
    assert!(!has_finding(&[("h", &with_socket)], "stats-socket"));
    assert!(has_finding(&[("h", &haproxy_cfg(&[]))], "stats-socket"));
}

#[test]
fn reports_what_haproxy_refuses_but_not_what_it_may_accept() {
    for change in [
        (" verify none", ""),
        ("server b", "server a"),
        ("inter", "intr"),
        ("mode tcp", "reqadd X"),
        (":6443\n default", ":PORT\n default"),
    ] {
        assert_haproxy(&[change], "refused");
    }

    assert_haproxy(&[("bind :6443", "bind \"${ADDRESS}\""), ("2h", "2hours")], "");
    assert_haproxy(&[("mode tcp", "mode tcp\n.if defined(NEW)\n keyword-of-tomorrow\n.endif")], "");
    assert_haproxy(
        &[("default_backend k", "acl a src 10.0.0.0/8\n use_backend k if a !{ src 10.1.1.1 } or LOCALHOST")],
        "",
    );
}

/// Returns the failures of a pair with these changes and further files, and whether the address leaves a killed haproxy.
fn judge_pair(changes: &[(&str, &str)], further_files: &[(&str, &str)]) -> (String, bool) {
    let conf = |priority| edited(&multicast_conf(priority, 7, "10.0.0.9", ""), changes);
    let first = conf(101);
    let second = conf(100);
    let files = [&[("a", first.as_str()), ("b", second.as_str())], further_files].concat();
    let predictions = predict(&sources(&files)).unwrap();
    let moves = predictions
        .iter()
        .any(|prediction| prediction.case == "haproxy-killed" && prediction.max_ms.is_some());
    (failures(&files), moves)
}

#[test]
fn a_check_that_keepalived_ignores_moves_nothing() {
    let definition = "vrrp_script c {\n script \"pidof haproxy\"\n}\n";
    let pidof = ("script /c", "script \"pidof haproxy\"");
    assert_eq!(judge_pair(&[pidof], &[]), (String::new(), true));

    let definition_last = format!(" c\n }}\n}}\n{definition}");
    let changes: [&[(&str, &str)]; 4] = [
        &[pidof, (definition, ""), (" c\n }\n}\n", &definition_last)],
        &[pidof, ("vrrp_script c {", "vrrp_script check {")],
        &[pidof, ("track_script", "track_process")],
        &[
            pidof,
            ("haproxy\"\n}\n", "haproxy\"\n weight -9\n}\nvrrp_sync_group G {\n group {\n API\n }\n}\n"),
        ],
    ];

    for changes in changes {
        assert_eq!(judge_pair(changes, &[]), ("track-ignored".into(), false), "{changes:?}");
    }

    let included = ("vrrp_script c {\n script /c\n}", "include /etc/keepalived/scripts.conf");
    assert_eq!(judge_pair(&[included], &[]), (String::new(), false), "the definition may be in that file");
}

#[test]
fn a_script_needs_an_interpreter_unless_a_shell_reads_it() {
    let with_first_line = |line: &str, changes: &[(&str, &str)]| {
        judge_pair(changes, &[("c", &format!("{line}pidof haproxy\n"))])
    };
    for line in ["#!/bin/sh\n", "#! /bin/bash -e\n", "#!/usr/bin/env bash\n"] {
        assert_eq!(with_first_line(line, &[]), (String::new(), true), "{line}");
    }
    for line in ["", "\n#!/bin/sh\n", "#/bin/sh\n", "#!bin/sh\n", "#!/bin/sh\r\n"] {
        assert_eq!(with_first_line(line, &[]), ("script-interpreter".into(), false), "{line}");
    }
    assert_eq!(with_first_line("", &[("script /c", "script \"/bin/sh /c\"")]), (String::new(), true));
}

#[test]
fn a_command_runs_without_a_shell() {
    let judge = |command: &str| judge_pair(&[("script /c", &format!("script {command}"))], &[]);
    for command in ["killall -0 haproxy", "\"ps -ef | grep haproxy\"", "\"[[ -e /down ]] && exit 1\""] {
        assert_eq!(judge(command), ("script-command".into(), false), "{command}");
    }
    assert_eq!(judge("\"sh -c 'pidof haproxy || exit 1'\""), (String::new(), true));
}

#[test]
fn fails_if_no_check_looks_at_haproxy() {
    let is_blind = |target: &str, bind: &str| {
        let conf =
            multicast_conf(9, 7, "10.0.0.9", "").replace("/c", &format!("\"curl -km1 https://{target}/\""));
        failures(&[("k", &conf), ("h", &haproxy_cfg(&[("bind :6443", &format!("bind {bind}"))]))])
            == "check-blind"
    };
    assert!(is_blind("localhost:6443", ":8443") && is_blind("10.0.0.1:6443", ":8443"));
    for bind in [":8443", ":8440-8450", "\":${PORT}\""] {
        assert!(!is_blind("localhost:8443", bind), "{bind}");
    }
}

#[test]
fn fails_if_a_pair_keeps_the_address_on_a_dead_haproxy() {
    let judge_script = |body: &str| judge_pair(&[], &[("c", &format!("#!/bin/sh\n{body}\n"))]);
    for body in
        ["pidof haproxyd-old\nexit 0", "pidof haproxy || true", "pidof haproxy || echo dead", "pidof sshd"]
    {
        assert_eq!(judge_script(body), ("check-blind".into(), false), "{body}");
    }

    for body in [
        "pidof haproxy || exit 1\nexit 0",
        "set -e\npidof haproxy\nexit 0",
        "pidof haproxy || systemctl stop keepalived\nexit 0",
        "pidof nginx",
    ] {
        assert_eq!(judge_script(body).0, "", "{body}");
    }

    let with_weight = |weight: &str| {
        let scripts = format!(
            "script \"pidof sshd\"\n}}\nvrrp_script h {{\n script \"pidof haproxy\"\n weight {weight}"
        );
        judge_pair(&[("script /c", &scripts), (" c\n }", " c\n h\n }")], &[])
    };
    assert_eq!(with_weight("-1"), ("pair-takeover".into(), false));
    assert_eq!(with_weight("-2"), (String::new(), true));
}

#[test]
fn fails_for_what_lengthens_an_outage() {
    let tcp_check = (" option httpchk GET /readyz\n", "");
    assert_haproxy(&[tcp_check], "check-shallow");
    assert_haproxy(&[tcp_check, (":6443", ":7443")], "check-shallow");
    assert_haproxy(&[tcp_check, (":6443", ":443")], "");
    assert_haproxy(&[("httpchk GET /readyz", "tcp-check\n tcp-check send \"GET /readyz\"")], "");
    assert_haproxy(&[(" timeout server 2h\n", "")], "timeout-missing");
    assert_haproxy(&[(" option redispatch\n", "")], "redispatch");
    assert_haproxy(&[("500ms", "2s")], "");

    assert_haproxy(&[("500ms", "10s")], "check-slow");
    assert_haproxy(&[("10.0.0.2:6443", "10.0.0.2:6443 inter 10s")], "check-slow");
    let conf = |priority| multicast_conf(priority, 7, "10.0.0.9", "state MASTER");
    assert_eq!(failures(&[("a", &conf(101)), ("b", &conf(100))]), "pair-masters");
    assert_eq!(failures(&[("a", &conf(101).replace("/c", "/c\n interval 0.5"))]), "interval-fraction");
}

#[test]
fn curl_needs_a_deadline_in_any_form() {
    let judge = |body: &str| failures(&[("c", &format!("#!/bin/sh\n{body}\n"))]);
    for body in ["curl -f https://localhost/", "URL=https://localhost/\ncurl -f \"$URL\""] {
        assert_eq!(judge(body), "script-deadline", "{body}");
    }

    for body in [
        "timeout 1 curl -f https://localhost/",
        "curl -f https://localhost/ \\\n  --max-time 1",
        "OPTIONS='-f -m 1'\ncurl $OPTIONS https://localhost/",
        "command -v curl",
    ] {
        assert_eq!(judge(body), "", "{body}");
    }
}

#[test]
fn a_pair_may_differ_in_what_keepalived_tolerates() {
    let first = multicast_conf(101, 7, "10.0.0.9\n 10.0.0.10", "version 3\n state MASTER\n advert_int 0.5");
    let second = multicast_conf(100, 7, "10.0.0.10\n 10.0.0.9", "version 3");
    assert_eq!(failures(&[("a", &first), ("b", &second)]), "");
}
