//! Tests of the keys that say how a cluster is reached, built and rolled.

use std::path::Path;

use platform::Platform;
use serde_json::{Value, json};

/// Returns a document with one control plane and one worker, and with values set at dotted paths.
fn document(settings: &[(&str, Value)]) -> String {
    let mut document = json!({
        "version": 1,
        "cluster": {"name": "lab", "kubernetes": "1.34.3", "backup": {"offsite": "off"}},
        "network": {"node_cidrs": ["10.1.0.0/24", "fd01::/64"], "pod_cidr": "10.2.0.0/16", "service_cidr": "10.3.0.0/16"},
        "hosts": [
            {"name": "cp1", "roles": ["control-plane"], "ip": "10.1.0.1"},
            {"name": "w1", "roles": ["worker"], "ip": "10.1.0.9"},
        ],
    });

    for (path, value) in settings {
        let field = path.split('.').fold(&mut document, |parent, key| match key.parse::<usize>() {
            Ok(index) => &mut parent[index],
            Err(_) => &mut parent[key],
        });
        *field = value.clone();
    }
    document.to_string()
}

fn parse(settings: &[(&str, Value)]) -> Platform {
    platform::parse(&document(settings)).unwrap()
}

fn refused_paths(settings: &[(&str, Value)]) -> Vec<String> {
    let problems = platform::parse(&document(settings)).err().unwrap_or_default();
    problems.into_iter().map(|problem| problem.path).collect()
}

fn setup_problems(settings: &[(&str, Value)]) -> Vec<String> {
    parse(settings);
    let found = platform::setup_problems(&document(settings));
    found.iter().map(|found| format!("{} {}", found.part, found.problem.path)).collect()
}

fn three_control_planes() -> (&'static str, Value) {
    let host = |n| json!({"name": format!("cp{n}"), "roles": ["control-plane"], "ip": format!("10.1.0.{n}")});
    ("hosts", json!([host(1), host(2), host(3)]))
}

#[test]
fn accepts_and_refuses_values_of_each_key() {
    for (path, valid, invalid) in [
        ("cluster.kube_proxy", json!(false), json!(["no"])),
        ("cluster.failover", json!("fast"), json!(["quick", true])),
        ("cluster.kubeadm.extra", json!(["a b.yaml", "/c"]), json!([["~/a"], ["https://a/b"], "a"])),
        ("cluster.kubeadm.args", json!(["--v=5"]), json!([[""]])),
        ("cluster.skip_checks", json!(["time", "calico"]), json!([["clock"]])),
        ("cluster.other_cni.ports", json!(["8472/udp"]), json!([[8472], ["0/tcp"], ["1/sctp"]])),
        (
            "cluster.registry_mirrors",
            json!({"docker.io": ["https://m.lan/v2/hub"], "*": ["http://m.lan:5000"]}),
            json!([{"https://docker.io": ["https://m"]}, {"..": ["https://m"]}, {"a": []}, {"a": ["m.lan"]}]),
        ),
        ("network.api_endpoint", json!("lb.lan:443"), json!(["https://lb.lan", "lb.lan:0", "10.3.0.1"])),
        (
            "network.proxy.url",
            json!("http://p.lan:3128/"),
            json!(["p.lan:3128", "http://u:p@p", "http://p/a.pac"]),
        ),
        ("packages.kubernetes.key", json!("https://m.lan/k"), json!(["http://m.lan/k", ""])),
        ("packages.docker.mirror", json!("file:/srv/m"), json!(["m.lan"])),
        ("packages.docker.fingerprints", json!(["ab12 ".repeat(10)]), json!([["AB12AB12"]])),
        ("maintenance.max_unavailable", json!(2), json!([0, "0%", "101%", 1.5, "two", true])),
        ("maintenance.max_unavailable", json!("100%"), json!([])),
        ("maintenance.drain.timeout_s", json!(1), json!([0, "5m"])),
        ("maintenance.drain.grace_period_s", json!(0), json!([-1])),
        (
            "maintenance.drain.pod_selector",
            json!("a.io/b!=c, d notin (e, f),!g,h==,i"),
            json!(["", "a b", "a in (b", "a: b", "a=b,", "a=b=c"]),
        ),
        ("maintenance.check.command", json!("a |\n b"), json!([" "])),
        ("defaults.selinux", json!("configure"), json!(["enforcing"])),
        ("defaults.commands", json!("/opt/bin"), json!(["bin"])),
        ("defaults.ssh.sudo_password", json!("env:A"), json!(["hunter2"])),
        ("defaults.ssh.host", Value::Null, json!(["box"])),
        ("hosts.0.ssh.host", json!("Box_1.lan"), json!(["-oA=b", "root@box", "a b"])),
    ] {
        let platform = parse(&[(path, valid)]);
        assert_eq!(platform::parse(&json!(platform).to_string()), Ok(platform), "{path}");
        for value in invalid.as_array().unwrap() {
            let found = refused_paths(&[(path, value.clone())]);
            assert!(
                found.len() == 1 && found[0].starts_with(&path.replace(".0", "[0]")),
                "{value}: {found:?}"
            );
        }
    }
}

#[test]
fn the_sites_balancer_is_a_virtual_address_or_an_endpoint() {
    assert_eq!(setup_problems(&[three_control_planes()]), ["init network.api_endpoint"]);
    let other_family = ("network.vips", json!(["fd01::9"]));
    assert_eq!(setup_problems(&[three_control_planes(), other_family]), ["init network.api_endpoint"]);

    let vips = ("network.vips", json!(["192.0.2.9"]));
    assert!(setup_problems(&[three_control_planes(), vips.clone()]).is_empty());
    assert_eq!(refused_paths(&[vips, ("load_balancing.vrid", json!(1))]), ["network.vips[0]", "hosts"]);

    for (text, expected) in [("lb:443", ("lb", 443)), ("fd09::1", ("fd09::1", 6443)), ("[::2]:1", ("::2", 1))]
    {
        let settings = [three_control_planes(), ("network.api_endpoint", json!(text))];
        assert!(setup_problems(&settings).is_empty());
        assert_eq!(parse(&settings).api_endpoint(), Some(expected));
        assert_eq!(parse(&settings).balanced_port(), expected.1);
    }
}

#[test]
fn names_the_part_that_would_fail() {
    assert!(setup_problems(&[]).is_empty());
    assert_eq!(setup_problems(&[("network.api_port", json!(2379))]), ["init network.api_port"]);
    let ipv6_only = [("hosts.1.ip", Value::Null), ("hosts.1.ip6", json!("fd01::9"))];
    assert_eq!(setup_problems(&ipv6_only), ["join hosts[1].ip"]);

    let containerd = ("cluster.runtime.containerd", json!("1.7"));
    assert!(setup_problems(std::slice::from_ref(&containerd)).is_empty());
    let found = setup_problems(&[containerd, ("cluster.kubernetes", json!("1.38.0"))]);
    assert_eq!(found, ["packages cluster.runtime.containerd"]);

    let balancer = [
        ("hosts.1.roles", json!(["lb", "worker"])),
        ("network.vips", json!(["10.1.0.100"])),
        ("load_balancing", json!({"vrid": 1, "interface": "eth0", "health_port": 10250})),
    ];
    assert_eq!(setup_problems(&balancer), ["balancers load_balancing.health_port"]);
}

#[test]
fn a_worker_gets_the_login_to_all_backups_only_on_request() {
    let login = json!({"user": "key", "password": "env:KEY"});
    let with = |setting: (&str, Value)| {
        let offsite = json!({"url": "s3://backups/lab", "recipients_file": "/etc/backup.pub"});
        setup_problems(&[("cluster.backup.offsite", offsite), ("logins.backup", login.clone()), setting])
    };

    let key = "cluster.backup.offsite.node_logins";
    assert_eq!(with((key, json!({"cp1": login}))), [format!("volumes {key}")]);
    assert!(with((key, json!({"w1": login}))).is_empty());
    assert!(with(("accept", json!([key]))).is_empty());
    assert!(
        with(("hosts", json!([{"name": "s1", "roles": ["control-plane", "worker"], "ip": "10.1.0.1"}])))
            .is_empty()
    );
}

#[test]
fn requires_one_network_plugin_that_can_start() {
    let calico = ("cluster.cni.calico", json!("v3.31.7"));
    let no_kube_proxy = ("cluster.kube_proxy", json!(false));
    let other = ("cluster.other_cni.addon", json!("cilium"));
    let addons = ("addons", json!([{"name": "cilium", "manifest": "cilium.yaml"}]));
    assert_eq!(refused_paths(&[calico.clone(), no_kube_proxy.clone()]), ["cluster.kube_proxy"]);
    assert_eq!(refused_paths(&[calico, other.clone(), addons.clone()]), ["cluster.other_cni"]);
    assert_eq!(refused_paths(std::slice::from_ref(&other)), ["cluster.other_cni.addon"]);
    assert_eq!(refused_paths(&[("cluster.cni.cilium", json!("1.18"))]), ["cluster.cni"]);
    assert!(refused_paths(&[other, addons, no_kube_proxy]).is_empty());
}

#[test]
fn records_have_the_resolved_login() {
    let mut platform = parse(&[
        ("defaults.ssh", json!({"config": "ssh", "sudo_password": "file:pw"})),
        ("hosts.1.ssh", json!({"host": "box", "sudo": false, "config": "/etc/c"})),
    ]);
    platform.resolve_paths(Path::new("/site"));

    let logins: Vec<_> = platform.host_entries().map(|entry| json!(entry.ssh)).collect();
    let first = json!({"user": null, "port": 22, "key": null, "host": "cp1", "config": "/site/ssh", "sudo": true,
        "sudo_password": "file:/site/pw"});
    assert_eq!(
        logins,
        [first, json!({"user": null, "port": 22, "key": null, "host": "box", "config": "/etc/c"})]
    );
}

#[test]
fn the_cluster_and_the_exceptions_bypass_the_proxy() {
    let proxy = json!({"url": "http://p:3128", "no_proxy": [".corp", "m.example", "192.0.2.0/24"]});
    let platform = parse(&[("network.proxy", proxy), ("network.api_endpoint", json!("api.example:443"))]);
    for direct in [
        "localhost",
        "10.1.0.9",
        "10.2.3.4",
        "10.3.0.1",
        "[fd01::1]",
        "api.example",
        "a.b.svc",
        "A.corp",
        "m.example",
        "x.m.example",
        "192.0.2.1",
    ] {
        assert_eq!(platform.proxy_for(direct), None, "{direct}");
    }

    for proxied in ["registry.k8s.io", "corp", "xm.example", "10.4.0.1"] {
        assert_eq!(platform.proxy_for(proxied), Some("http://p:3128"), "{proxied}");
    }
}
