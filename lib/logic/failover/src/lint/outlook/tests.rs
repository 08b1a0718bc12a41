use super::*;
use crate::lint::predict;

/// A keepalived.conf: what stands in the script, in the instance, and the priority.
fn node(script: &str, instance: &str, priority: u8) -> String {
    format!(
        "vrrp_script chk {{\n {script}\n}}\nvrrp_instance API {{\n interface eth0\n virtual_router_id 7\n priority {priority}\n {instance}\n virtual_ipaddress {{\n 10.0.0.9\n }}\n track_script {{\n chk\n }}\n}}\n"
    )
}

fn fates(files: &[(&str, &str)]) -> Vec<Prediction> {
    let files: Vec<_> = files.iter().map(|(name, text)| File::new(name, text)).collect();
    predict(&files).unwrap()
}

/// `lb1>lb2 609..609`: who has it before and after, and for how long nobody serves.
fn fate(all: &[Prediction], case: &str) -> String {
    let found = all.iter().find(|one| one.case == case).unwrap_or_else(|| panic!("{case} in {all:?}"));
    let fate = found.fate.as_ref().unwrap();
    let names = |names: &Option<Vec<String>>| names.as_ref().map_or("?".into(), |names| names.join("+"));
    let time = |ms: Option<u32>| ms.map_or("-".into(), |ms| ms.to_string());
    let (min, max) = (time(Some(found.min_ms).filter(|_| !found.unknown)), time(found.max_ms));
    format!("{}>{} {min}..{max}", names(&fate.holders_before), names(&fate.holders_after))
}

/// The fates of a pair with one check and the priorities 101 and 100.
fn pair(script: &str, instance: &str) -> Vec<Prediction> {
    fates(&[("lb1.conf", &node(script, instance, 101)), ("lb2.conf", &node(script, instance, 100))])
}

#[test]
fn the_guides_pair_loses_half_a_minute_with_haproxy_and_three_seconds_with_the_host() {
    let file = |name| {
        let text = match name {
            "haproxy.cfg" => include_str!("../../../../../../tests/fixtures/kubeadm-guide/haproxy.cfg"),
            "keepalived.conf" => {
                include_str!("../../../../../../tests/fixtures/kubeadm-guide/keepalived.conf")
            }
            "keepalived-backup.conf" => {
                include_str!("../../../../../../tests/fixtures/kubeadm-guide/keepalived-backup.conf")
            }
            _ => include_str!("../../../../../../tests/fixtures/kubeadm-guide/check_apiserver.sh"),
        };
        (name, text)
    };
    let files = ["haproxy.cfg", "keepalived.conf", "keepalived-backup.conf", "check_apiserver.sh"].map(file);
    let all = fates(&files);
    // Ten failures, 3 s apart; then 3 adverts of 1 s and 156/256 s, less the age of the last advert.
    assert_eq!(fate(&all, "haproxy-killed"), "keepalived>keepalived-backup 29609..33609");
    assert_eq!(fate(&all, "haproxy-hung"), "keepalived>keepalived-backup 31609..35609");
    assert_eq!(fate(&all, "host-killed"), "keepalived>keepalived-backup 2609..3609");
    assert_eq!(fate(&all, "carrier"), "keepalived>keepalived-backup 2609..3609");
    assert_eq!(fate(&all, "keepalived-stopped"), "keepalived>keepalived-backup 609..609");
    assert_eq!(fate(&all, "failback"), "keepalived-backup>keepalived 0..1000");
    assert_eq!(fate(&all, "api-killed"), "keepalived>keepalived 0..0");
    let silent = all.iter().find(|one| one.case == "api-silent").and_then(|one| one.fate.as_ref()?.partial);
    // Checks connect for min(5 s, 2 s), three times, 2 s apart; clients wait for `timeout connect`.
    let partial = load_balancing_records::PartialOutage {
        one_in: Some(3),
        wait_ms: Some(5000),
        until_min_ms: 10_000,
        until_max_ms: Some(12_000),
    };
    assert_eq!(silent, Some(partial));
    let without = fates(&files[..3]);
    assert_eq!(fate(&without, "haproxy-killed"), "keepalived>? -..-", "its script was not read");
    assert!(without[0].why.contains("check_apiserver.sh is not among the files"), "{}", without[0].why);
}

#[test]
fn a_fault_is_told_at_once_and_a_weight_is_not() {
    let killed = |script: &str| fate(&pair(script, ""), "haproxy-killed");
    assert_eq!(killed("script \"killall -0 haproxy\"\n interval 2\n fall 2"), "lb1>lb2 2609..4609");
    assert_eq!(killed("script \"killall -0 haproxy\"\n interval 2\n weight -20"), "lb1>lb2 2609..5609");
    // The bonus of a living haproxy makes both skews shorter: 154/256 s.
    assert_eq!(killed("script \"killall -0 haproxy\"\n interval 2\n weight 2"), "lb1>lb2 2602..5602");
    assert_eq!(fate(&pair("script \"killall -0 haproxy\"", ""), "haproxy-hung"), "lb1>lb1 0..-");
}

#[test]
fn a_weight_that_is_too_small_or_meets_nopreempt_moves_nothing() {
    let weak = "script \"killall -0 haproxy\"\n weight -1";
    assert_eq!(fate(&pair(weak, ""), "haproxy-killed"), "lb1>lb1 0..-", "equal is not more");
    let enough = "script \"killall -0 haproxy\"\n weight -2";
    assert_eq!(fate(&pair(enough, "nopreempt"), "haproxy-killed"), "lb1>lb1 0..-");
    assert_eq!(fate(&pair(enough, "nopreempt\n state MASTER"), "haproxy-killed"), "lb1>lb2 2609..4609");
    assert_eq!(fate(&pair(enough, "preempt_delay 5"), "haproxy-killed"), "lb1>lb2 7609..9609");
    assert_eq!(fate(&pair(enough, "nopreempt"), "failback"), "lb2>lb2 0..0");
}

#[test]
fn version_3_counts_its_skew_in_adverts() {
    let third = "version 3\n advert_int 0.2";
    let all = pair("script \"pidof haproxy\"", third);
    assert_eq!(fate(&all, "keepalived-stopped"), "lb1>lb2 122..122");
    assert_eq!(fate(&all, "host-killed"), "lb1>lb2 522..722");
    let rounded = pair("script \"pidof haproxy\"", "advert_int 0.2");
    assert_eq!(fate(&rounded, "host-killed"), "lb1>lb2 2609..3609", "version 2 rounds up to a second");
    let patient = pair("script \"pidof haproxy\"", "down_timer_adverts 5");
    assert_eq!(fate(&patient, "host-killed"), "lb1>lb2 4609..5609");
}

#[test]
fn a_process_counts_with_weight_1_unless_it_says_otherwise() {
    let follows = |weight: &str, priority| {
        node("", "", priority)
            .replace("vrrp_script", "vrrp_track_process")
            .replace("track_script", "track_process")
            .replace("{\n \n}", &format!("{{\n process haproxy\n {weight}\n}}"))
    };
    let killed = |weight| {
        let files =
            [("a/keepalived.conf", follows(weight, 101)), ("b/keepalived.conf", follows(weight, 100))];
        fate(&fates(&[(files[0].0, &files[0].1), (files[1].0, &files[1].1)]), "haproxy-killed")
    };
    assert_eq!(killed(""), "a>a 0..-");
    assert_eq!(killed("weight 0"), "a>b 609..609");
}

#[test]
fn weights_within_a_sync_group_are_ignored() {
    let group = "vrrp_sync_group G {\n group {\n API\n }\n}\n";
    let script = "script \"killall -0 haproxy\"\n weight -20";
    let (one, two) = (node(script, "", 101) + group, node(script, "", 100) + group);
    assert_eq!(fate(&fates(&[("lb1.conf", &one), ("lb2.conf", &two)]), "haproxy-killed"), "lb1>lb1 0..-");
    let (one, two) = (one.replace("weight -20", ""), two.replace("weight -20", ""));
    assert_eq!(
        fate(&fates(&[("lb1.conf", &one), ("lb2.conf", &two)]), "haproxy-killed"),
        "lb1>lb2 609..1609"
    );
}

#[test]
fn a_sync_group_waits_for_its_slowest_member() {
    let both = |priority| {
        let second = node("script /x", "advert_int 4", priority);
        let second = second.split_once("}\n").unwrap().1.replace("API", "WEB").replace(" 7\n", " 8\n");
        let group = "vrrp_sync_group G {\n group {\n API\n WEB\n }\n}\n";
        node("script \"pidof haproxy\"", "", priority) + &second.replace("10.0.0.9", "10.0.0.10") + group
    };
    let all = fates(&[("lb1.conf", &both(101)), ("lb2.conf", &both(100))]);
    assert_eq!(fate(&all, "host-killed"), "lb1>lb2 11609..12609", "3 x 4 s, though its own advert is 1 s");
}

#[test]
fn what_was_not_looked_into_is_unknown() {
    let watched = "track_bfd {\n peer\n }";
    assert_eq!(fate(&pair("script \"pidof haproxy\"", watched), "carrier"), "lb1>? -..-");
}

#[test]
fn each_address_of_a_pair_has_a_fate_of_its_own() {
    let second = |priority| {
        node("script /x", "", priority)
            .split_once("}\n")
            .unwrap()
            .1
            .replace("API", "WEB")
            .replace(" 7\n", " 8\n")
            .replace("10.0.0.9", "10.0.0.10")
    };
    let script = "script \"pidof haproxy\"";
    let (one, two) = (node(script, "", 101) + &second(100), node(script, "", 100) + &second(101));
    let all = fates(&[("lb1.conf", &one), ("lb2.conf", &two)]);
    let of = |vip: &str| {
        let theirs: Vec<_> =
            all.iter().filter(|one| one.fate.as_ref().unwrap().vips == [vip]).cloned().collect();
        fate(&theirs, "host-killed")
    };
    assert_eq!(
        (of("10.0.0.9").as_str(), of("10.0.0.10").as_str()),
        ("lb1>lb2 2609..3609", "lb2>lb1 2609..3609")
    );
}

#[test]
fn a_pair_that_is_deaf_or_even_is_not_predicted() {
    let script = "script \"pidof haproxy\"";
    let other = |change: (&str, &str)| {
        let second = node(script, "", 100).replace(change.0, change.1);
        let all = fates(&[("lb1.conf", &node(script, "", 101)), ("lb2.conf", &second)]);
        (all.len(), fate(&all, "none"))
    };
    assert_eq!(other(("router_id 7", "router_id 8")), (1, "lb1+lb2>lb1+lb2 -..-".into()));
    assert_eq!(other(("priority 100", "priority 101")), (1, "?>? -..-".into()));
    assert!(fates(&[("lb1.conf", &node(script, "", 101))]).is_empty(), "one node alone");
}

const BALANCER: &str = "defaults\n mode tcp\n timeout connect 4s\n timeout check 1s\nfrontend f\n bind :6443\n default_backend b\nbackend b\n";

/// What clients see when a server is killed, and when it falls silent.
fn lost(lines: &str) -> [(Option<f64>, Option<load_balancing_records::PartialOutage>); 2] {
    let config = haproxy::Config::parse(&format!("{BALANCER}{lines}\n")).unwrap();
    [Loss::Killed, Loss::Silent].map(|loss| {
        let seen = servers::lost(&config, loss).unwrap();
        (seen.max, seen.partial)
    })
}

#[test]
fn a_control_plane_that_balances_takes_its_api_server_along() {
    let side = |own: u8, peer: u8| {
        let unicast = format!("unicast_src_ip 10.0.0.{own}\n unicast_peer {{\n 10.0.0.{peer}\n }}");
        node("script \"pidof haproxy\"", &unicast, 200 - own)
    };
    let partial = |servers: &str| {
        let config = format!("{BALANCER} option redispatch\n{servers}");
        let all = fates(&[("lb1.conf", &side(1, 2)), ("lb2.conf", &side(2, 1)), ("haproxy.cfg", &config)]);
        let dead = all.into_iter().find(|one| one.case == "host-killed").unwrap();
        assert_eq!(dead.max_ms, Some(3227));
        dead.fate.unwrap().partial.and_then(|partial| partial.one_in)
    };
    assert_eq!(partial(" server a 10.0.0.1:6443 check\n server b 10.0.0.2:6443 check\n"), Some(2));
    assert_eq!(partial(" server a 10.0.0.3:6443 check\n server b 10.0.0.4:6443 check\n"), None);
}

#[test]
fn a_lost_server_is_met_until_its_checks_have_taken_it_out() {
    let partial = |one_in, wait_ms, until_min_ms, until_max_ms| {
        (
            Some(0.0),
            Some(load_balancing_records::PartialOutage { one_in, wait_ms, until_min_ms, until_max_ms }),
        )
    };
    let two = " server a 10.0.0.1:6443 check inter 3s fall 2\n server b 10.0.0.2:6443 check";
    // One failed check sooner or later, the other 3 s after it.
    assert_eq!(
        lost(two),
        [partial(Some(2), None, 3000, Some(6000)), partial(Some(2), None, 9000, Some(12_000))]
    );
    let elsewhere = format!(" option redispatch\n{two}");
    assert_eq!(lost(&elsewhere), [(Some(0.0), None), partial(Some(2), Some(4000), 9000, Some(12_000))]);
    let least = format!(" balance leastconn\n{elsewhere}");
    assert_eq!(lost(&least), [(Some(0.0), None), partial(None, Some(4000), 9000, Some(12_000))]);
    // Bound to a server by its address, a client waits for the last of three retries, each a second later.
    let bound = format!(" balance source\n{elsewhere}");
    assert_eq!(
        lost(&bound),
        [partial(None, Some(2000), 3000, Some(6000)), partial(None, Some(12_000), 9000, Some(12_000))]
    );
    let unchecked = elsewhere.replace(" check inter 3s fall 2", "");
    assert_eq!(lost(&unchecked)[1], partial(Some(2), Some(4000), 0, None));
    assert_eq!(lost(" server a 10.0.0.1:6443 check")[0], (None, None), "there is no other");
    let spare = " server a 10.0.0.1:6443 check inter 1s fall 2\n server b 10.0.0.2:6443 check backup";
    assert_eq!(lost(spare)[0], (Some(2000.0), None));
}
