//! Tests of failover predictions from configuration files.
use super::*;
use crate::lint::predict;

/// Builds a keepalived.conf from the body of its script, extra instance settings and a priority.
fn keepalived_conf(script: &str, instance: &str, priority: u8) -> String {
    format!(
        "vrrp_script chk {{\n {script}\n}}\nvrrp_instance API {{\n interface eth0\n virtual_router_id 7\n priority {priority}\n {instance}\n virtual_ipaddress {{\n 10.0.0.9\n }}\n track_script {{\n chk\n }}\n}}\n"
    )
}

fn predict_files(files: &[(&str, &str)]) -> Vec<Prediction> {
    let files: Vec<_> = files.iter().map(|(name, text)| SourceFile::new(name, text)).collect();
    predict(&files).unwrap()
}

/// Summarizes a case as `lb1>lb2 609..609`: the master before and after, and the outage in milliseconds.
fn summary(predictions: &[Prediction], case: &str) -> String {
    let prediction = predictions
        .iter()
        .find(|candidate| candidate.case == case)
        .unwrap_or_else(|| panic!("{case} in {predictions:?}"));
    let effect = prediction.fate.as_ref().unwrap();
    let names = |names: &Option<Vec<String>>| names.as_ref().map_or("?".into(), |names| names.join("+"));
    let time = |ms: Option<u32>| ms.map_or("-".into(), |ms| ms.to_string());
    let min = time((!prediction.unknown).then_some(prediction.min_ms));
    let max = time(prediction.max_ms);
    format!("{}>{} {min}..{max}", names(&effect.holders_before), names(&effect.holders_after))
}

/// Predicts the faults of a pair with one check and the priorities 101 and 100.
fn predict_pair(script: &str, instance: &str) -> Vec<Prediction> {
    predict_files(&[
        ("lb1.conf", &keepalived_conf(script, instance, 101)),
        ("lb2.conf", &keepalived_conf(script, instance, 100)),
    ])
}

#[test]
fn the_kubeadm_pair_needs_30_s_for_a_dead_haproxy_and_3_s_for_a_dead_host() {
    let file = |name| {
        let file_text = match name {
            "haproxy.cfg" => include_str!("../../../../../../../tests/fixtures/kubeadm-guide/haproxy.cfg"),
            "keepalived.conf" => {
                include_str!("../../../../../../../tests/fixtures/kubeadm-guide/keepalived.conf")
            }
            "keepalived-backup.conf" => {
                include_str!("../../../../../../../tests/fixtures/kubeadm-guide/keepalived-backup.conf")
            }
            _ => include_str!("../../../../../../../tests/fixtures/kubeadm-guide/check_apiserver.sh"),
        };
        (name, file_text)
    };

    let files = ["haproxy.cfg", "keepalived.conf", "keepalived-backup.conf", "check_apiserver.sh"].map(file);
    let predictions = predict_files(&files);

    // Ten failures 3 s apart, then 3 adverts of 1 s and a skew of 156/256 s, minus the age of the last
    // advert.
    assert_eq!(summary(&predictions, "haproxy-killed"), "keepalived>keepalived-backup 29609..33609");
    assert_eq!(summary(&predictions, "haproxy-hung"), "keepalived>keepalived-backup 31609..35609");
    assert_eq!(summary(&predictions, "host-killed"), "keepalived>keepalived-backup 2609..3609");
    assert_eq!(summary(&predictions, "carrier"), "keepalived>keepalived-backup 2609..3609");
    assert_eq!(summary(&predictions, "keepalived-stopped"), "keepalived>keepalived-backup 609..609");
    assert_eq!(summary(&predictions, "failback"), "keepalived-backup>keepalived 0..1000");
    assert_eq!(summary(&predictions, "api-killed"), "keepalived>keepalived 0..0");

    let silent_server_outage = predictions
        .iter()
        .find(|candidate| candidate.case == "api-silent")
        .and_then(|candidate| candidate.fate.as_ref()?.partial);

    // Three checks, 2 s apart, each try to connect for min(5 s, 2 s). Clients wait for `timeout connect`.
    let partial = cluster_records::PartialOutage {
        one_in: Some(3),
        wait_ms: Some(5000),
        until_min_ms: 10_000,
        until_max_ms: Some(12_000),
    };
    assert_eq!(silent_server_outage, Some(partial));

    let without_script = predict_files(&files[..3]);
    assert_eq!(summary(&without_script, "haproxy-killed"), "keepalived>? -..-", "its script was not read");
    assert!(
        without_script[0].why.contains("check_apiserver.sh is not among the files"),
        "{}",
        without_script[0].why
    );
}

#[test]
fn an_unweighted_check_fails_over_faster_than_a_weighted_one() {
    let killed_summary = |script: &str| summary(&predict_pair(script, ""), "haproxy-killed");
    assert_eq!(killed_summary("script \"killall -0 haproxy\"\n interval 2\n fall 2"), "lb1>lb2 2609..4609");
    assert_eq!(
        killed_summary("script \"killall -0 haproxy\"\n interval 2\n weight -20"),
        "lb1>lb2 2609..5609"
    );
    // The positive weight of a passing check raises both priorities, which shortens the skew to 154/256 s.
    assert_eq!(killed_summary("script \"killall -0 haproxy\"\n interval 2\n weight 2"), "lb1>lb2 2602..5602");
    assert_eq!(summary(&predict_pair("script \"killall -0 haproxy\"", ""), "haproxy-hung"), "lb1>lb1 0..-");
}

#[test]
fn a_small_weight_or_nopreempt_prevents_failover() {
    let small_weight_script = "script \"killall -0 haproxy\"\n weight -1";
    assert_eq!(
        summary(&predict_pair(small_weight_script, ""), "haproxy-killed"),
        "lb1>lb1 0..-",
        "an equal priority does not preempt"
    );

    let large_weight_script = "script \"killall -0 haproxy\"\n weight -2";
    assert_eq!(summary(&predict_pair(large_weight_script, "nopreempt"), "haproxy-killed"), "lb1>lb1 0..-");
    assert_eq!(
        summary(&predict_pair(large_weight_script, "nopreempt\n state MASTER"), "haproxy-killed"),
        "lb1>lb2 2609..4609"
    );
    assert_eq!(
        summary(&predict_pair(large_weight_script, "preempt_delay 5"), "haproxy-killed"),
        "lb1>lb2 7609..9609"
    );
    assert_eq!(summary(&predict_pair(large_weight_script, "nopreempt"), "failback"), "lb2>lb2 0..0");
}

#[test]
fn version_3_scales_the_skew_by_the_advert_interval() {
    let version_3 = "version 3\n advert_int 0.2";
    let predictions = predict_pair("script \"pidof haproxy\"", version_3);
    assert_eq!(summary(&predictions, "keepalived-stopped"), "lb1>lb2 122..122");
    assert_eq!(summary(&predictions, "host-killed"), "lb1>lb2 522..722");

    let version_2_predictions = predict_pair("script \"pidof haproxy\"", "advert_int 0.2");
    assert_eq!(
        summary(&version_2_predictions, "host-killed"),
        "lb1>lb2 2609..3609",
        "version 2 rounds up to a second"
    );
    let five_adverts = predict_pair("script \"pidof haproxy\"", "down_timer_adverts 5");
    assert_eq!(summary(&five_adverts, "host-killed"), "lb1>lb2 4609..5609");
}

#[test]
fn a_tracked_process_has_weight_1_by_default() {
    let tracking_conf = |weight: &str, priority| {
        keepalived_conf("", "", priority)
            .replace("vrrp_script", "vrrp_track_process")
            .replace("track_script", "track_process")
            .replace("{\n \n}", &format!("{{\n process haproxy\n {weight}\n}}"))
    };
    let killed_summary = |weight| {
        let files = [
            ("a/keepalived.conf", tracking_conf(weight, 101)),
            ("b/keepalived.conf", tracking_conf(weight, 100)),
        ];
        summary(&predict_files(&[(files[0].0, &files[0].1), (files[1].0, &files[1].1)]), "haproxy-killed")
    };
    assert_eq!(killed_summary(""), "a>a 0..-");
    assert_eq!(killed_summary("weight 0"), "a>b 609..609");
}

#[test]
fn weights_within_a_sync_group_are_ignored() {
    let group = "vrrp_sync_group G {\n group {\n API\n }\n}\n";
    let script = "script \"killall -0 haproxy\"\n weight -20";
    let lb1 = keepalived_conf(script, "", 101) + group;
    let lb2 = keepalived_conf(script, "", 100) + group;
    assert_eq!(
        summary(&predict_files(&[("lb1.conf", &lb1), ("lb2.conf", &lb2)]), "haproxy-killed"),
        "lb1>lb1 0..-"
    );

    let lb1 = lb1.replace("weight -20", "");
    let lb2 = lb2.replace("weight -20", "");
    assert_eq!(
        summary(&predict_files(&[("lb1.conf", &lb1), ("lb2.conf", &lb2)]), "haproxy-killed"),
        "lb1>lb2 609..1609"
    );
}

#[test]
fn a_sync_group_waits_for_its_slowest_member() {
    let grouped_conf = |priority| {
        let second_instance = keepalived_conf("script /x", "advert_int 4", priority);
        let second_instance =
            second_instance.split_once("}\n").unwrap().1.replace("API", "WEB").replace(" 7\n", " 8\n");
        let group = "vrrp_sync_group G {\n group {\n API\n WEB\n }\n}\n";
        keepalived_conf("script \"pidof haproxy\"", "", priority)
            + &second_instance.replace("10.0.0.9", "10.0.0.10")
            + group
    };

    let predictions = predict_files(&[("lb1.conf", &grouped_conf(101)), ("lb2.conf", &grouped_conf(100))]);
    assert_eq!(
        summary(&predictions, "host-killed"),
        "lb1>lb2 11609..12609",
        "3 x 4 s, though its own advert is 1 s"
    );
}

#[test]
fn failover_with_bfd_is_unknown() {
    let track_bfd = "track_bfd {\n peer\n }";
    assert_eq!(summary(&predict_pair("script \"pidof haproxy\"", track_bfd), "carrier"), "lb1>? -..-");
}

#[test]
fn predicts_each_virtual_address_separately() {
    let second_instance = |priority| {
        keepalived_conf("script /x", "", priority)
            .split_once("}\n")
            .unwrap()
            .1
            .replace("API", "WEB")
            .replace(" 7\n", " 8\n")
            .replace("10.0.0.9", "10.0.0.10")
    };

    let script = "script \"pidof haproxy\"";
    let lb1 = keepalived_conf(script, "", 101) + &second_instance(100);
    let lb2 = keepalived_conf(script, "", 100) + &second_instance(101);
    let predictions = predict_files(&[("lb1.conf", &lb1), ("lb2.conf", &lb2)]);
    let summary_for = |vip: &str| {
        let for_vip: Vec<_> = predictions
            .iter()
            .filter(|prediction| prediction.fate.as_ref().unwrap().vips == [vip])
            .cloned()
            .collect();
        summary(&for_vip, "host-killed")
    };
    assert_eq!(
        (summary_for("10.0.0.9").as_str(), summary_for("10.0.0.10").as_str()),
        ("lb1>lb2 2609..3609", "lb2>lb1 2609..3609")
    );
}

#[test]
fn a_split_brain_or_tied_pair_is_not_predicted() {
    let script = "script \"pidof haproxy\"";
    let with_change = |change: (&str, &str)| {
        let backup_conf = keepalived_conf(script, "", 100).replace(change.0, change.1);
        let predictions =
            predict_files(&[("lb1.conf", &keepalived_conf(script, "", 101)), ("lb2.conf", &backup_conf)]);
        (predictions.len(), summary(&predictions, "none"))
    };
    assert_eq!(with_change(("router_id 7", "router_id 8")), (1, "lb1+lb2>lb1+lb2 -..-".into()));
    assert_eq!(with_change(("priority 100", "priority 101")), (1, "?>? -..-".into()));
    assert!(predict_files(&[("lb1.conf", &keepalived_conf(script, "", 101))]).is_empty(), "one node alone");
}

const HAPROXY_BASE: &str = "defaults\n mode tcp\n timeout connect 4s\n timeout check 1s\nfrontend f\n bind :6443\n default_backend b\nbackend b\n";

/// Returns the effect on clients of a killed server and of a silent one.
fn client_impacts(lines: &str) -> [(Option<f64>, Option<cluster_records::PartialOutage>); 2] {
    let config = haproxy::Config::parse(&format!("{HAPROXY_BASE}{lines}\n")).unwrap();
    [ServerFailure::Killed, ServerFailure::Silent].map(|failure| {
        let impact = servers::predict_server_loss(&config, failure).unwrap();
        (impact.max_outage_ms, impact.partial)
    })
}

#[test]
fn losing_a_balancer_on_a_control_plane_node_also_loses_its_api_server() {
    let unicast_conf = |local: u8, peer: u8| {
        let unicast = format!("unicast_src_ip 10.0.0.{local}\n unicast_peer {{\n 10.0.0.{peer}\n }}");
        keepalived_conf("script \"pidof haproxy\"", &unicast, 200 - local)
    };
    let affected_one_in = |servers: &str| {
        let config = format!("{HAPROXY_BASE} option redispatch\n{servers}");
        let predictions = predict_files(&[
            ("lb1.conf", &unicast_conf(1, 2)),
            ("lb2.conf", &unicast_conf(2, 1)),
            ("haproxy.cfg", &config),
        ]);
        let host_killed =
            predictions.into_iter().find(|prediction| prediction.case == "host-killed").unwrap();
        assert_eq!(host_killed.max_ms, Some(3227));
        host_killed.fate.unwrap().partial.and_then(|affected_one_in| affected_one_in.one_in)
    };
    assert_eq!(affected_one_in(" server a 10.0.0.1:6443 check\n server b 10.0.0.2:6443 check\n"), Some(2));
    assert_eq!(affected_one_in(" server a 10.0.0.3:6443 check\n server b 10.0.0.4:6443 check\n"), None);
}

#[test]
fn a_failed_server_gets_connections_until_it_is_marked_down() {
    let partial_outage = |one_in, wait_ms, until_min_ms, until_max_ms| {
        (Some(0.0), Some(cluster_records::PartialOutage { one_in, wait_ms, until_min_ms, until_max_ms }))
    };
    let two_servers = " server a 10.0.0.1:6443 check inter 3s fall 2\n server b 10.0.0.2:6443 check";

    // The first check fails within one interval, and the second 3 s later.
    assert_eq!(
        client_impacts(two_servers),
        [partial_outage(Some(2), None, 3000, Some(6000)), partial_outage(Some(2), None, 9000, Some(12_000))]
    );

    let redispatch = format!(" option redispatch\n{two_servers}");
    assert_eq!(
        client_impacts(&redispatch),
        [(Some(0.0), None), partial_outage(Some(2), Some(4000), 9000, Some(12_000))]
    );

    let leastconn = format!(" balance leastconn\n{redispatch}");
    assert_eq!(
        client_impacts(&leastconn),
        [(Some(0.0), None), partial_outage(None, Some(4000), 9000, Some(12_000))]
    );

    // A client that is bound to a server by its source address waits for the last of three retries, 1 s
    // apart.
    let source_hash = format!(" balance source\n{redispatch}");
    assert_eq!(
        client_impacts(&source_hash),
        [
            partial_outage(None, Some(2000), 3000, Some(6000)),
            partial_outage(None, Some(12_000), 9000, Some(12_000))
        ]
    );

    let unchecked_config = redispatch.replace(" check inter 3s fall 2", "");
    assert_eq!(client_impacts(&unchecked_config)[1], partial_outage(Some(2), Some(4000), 0, None));
    assert_eq!(client_impacts(" server a 10.0.0.1:6443 check")[0], (None, None), "there is no other");
    let with_backup = " server a 10.0.0.1:6443 check inter 1s fall 2\n server b 10.0.0.2:6443 check backup";
    assert_eq!(client_impacts(with_backup)[0], (Some(2000.0), None));
}

#[test]
fn applications_go_down_with_the_api_only_if_its_check_releases_the_address() {
    let haproxy =
        "listen api\n bind :6443\n server a 10.0.0.1:6443\nlisten web\n bind :80\n server w 10.0.0.2:30080\n";
    let curl = "script \"/usr/bin/curl -fk https://localhost:6443/healthz\"";

    for (script, expected) in [
        (curl, "lb1> 0..-"),
        (&format!("{curl}\n weight -2"), "lb1>lb1 0..0"),
        ("script \"/usr/bin/nc -z localhost 6443\"", "lb1>lb1 0..0"),
        ("script \"/usr/bin/pidof haproxy\"", "lb1>lb1 0..0"),
        ("script \"/etc/missing.sh\"", "lb1>? -..-"),
    ] {
        let [first, second] = [101, 100].map(|priority| keepalived_conf(script, "", priority));
        let predictions =
            predict_files(&[("lb1.conf", &first), ("lb2.conf", &second), ("haproxy.cfg", haproxy)]);
        assert_eq!(summary(&predictions, "api-down"), expected, "{script}");
    }
}
