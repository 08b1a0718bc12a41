//! Tests of cross-field validation. Each edits the example document and checks the resulting problems.

const EXAMPLE: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

/// Returns the problems of the example document with one passage replaced.
fn problems_with(passage: &str, replacement: &str) -> Vec<String> {
    assert!(EXAMPLE.contains(passage), "the example holds {passage:?}");
    let problems = platform::parse(&EXAMPLE.replacen(passage, replacement, 1)).err().unwrap_or_default();
    problems.iter().map(ToString::to_string).collect()
}

#[test]
fn example_is_valid() {
    assert_eq!(problems_with("", ""), [""; 0]);
}

#[test]
fn names_the_first_host_with_the_same_uuid_in_any_byte_order() {
    let uuids = [
        "00112233-4455-6677-8899-aabbccddeeff",
        "00112233-4455-6677-8899-aabbccddeefe",
        "33221100-5544-7766-8899-AABBCCDDEEFF",
        "ffeeddcc-bbaa-9988-7766-554433221100",
    ];
    let mut hosts = vec!["hosts:\n".to_owned()];
    for (n, uuid) in uuids.iter().enumerate() {
        hosts.push(format!("  - {{name: m{n}, roles: [worker], ip: 10.77.0.5{n}, uuid: {uuid}}}\n"));
    }

    let problems = problems_with("hosts:\n", &hosts.concat());

    let messages: Vec<_> = problems.iter().map(|problem| problem.split_once(": ").unwrap().1).collect();
    assert_eq!(messages, ["hosts[2].uuid: m0 is the same machine", "hosts[3].uuid: m0 is the same machine"]);
}

#[test]
fn rejects_a_vip_that_is_a_host_address() {
    assert_eq!(
        problems_with("vips: [10.77.0.100]", "vips: [10.77.0.21]"),
        [
            "line 13 column 10: network.vips[0]: 10.77.0.21 is the own address of cp1; choose an address that no machine has"
        ]
    );
}

#[test]
fn rejects_a_vip_outside_the_node_networks() {
    assert_eq!(
        problems_with("vips: [10.77.0.100]", "vips: [10.79.0.100]"),
        ["line 13 column 10: network.vips[0]: 10.79.0.100 is in none of network.node_cidrs: 10.77.0.0/24"]
    );
}

#[test]
fn requires_the_vip_family_on_every_balancer() {
    let problems = problems_with(
        "node_cidrs: [10.77.0.0/24]\n  bmc_cidrs: [10.78.0.0/24]",
        "node_cidrs: [10.77.0.0/24, \"fd77::/64\"]\n  bmc_cidrs: [10.78.0.0/24]",
    );
    assert_eq!(problems, [""; 0]);

    let dual_stack_yaml = EXAMPLE
        .replace("node_cidrs: [10.77.0.0/24]", "node_cidrs: [10.77.0.0/24, \"fd77::/64\"]")
        .replace("vips: [10.77.0.100]", "vips: [10.77.0.100, \"fd77::100\"]")
        .replace("ip: 10.77.0.11}", "ip: 10.77.0.11, ip6: \"fd77::11\"}");
    let problems = platform::parse(&dual_stack_yaml).unwrap_err();
    assert_eq!(
        problems.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["line 23 column 5: hosts[1].ip6: missing: fd77::100 needs an IPv6 address on every balancer"]
    );
    let fixed_yaml = dual_stack_yaml.replace("ip: 10.77.0.12}", "ip: 10.77.0.12, ip6: \"fd77::12\"}");
    assert!(platform::parse(&fixed_yaml).is_ok());
}

#[test]
fn rejects_two_vips_of_one_family() {
    assert_eq!(
        problems_with("vips: [10.77.0.100]", "vips: [10.77.0.100, 10.77.0.101]"),
        ["line 13 column 23: network.vips[1]: a second IPv4 address; only one of each family is supported"]
    );
}

#[test]
fn rejects_an_even_number_of_control_planes_with_a_hint() {
    let problems = platform::parse(
        &EXAMPLE.replace("name: w1, roles: [worker]", "name: w1, roles: [worker, control-plane]"),
    )
    .unwrap_err();
    assert_eq!(
        problems[0].to_string(),
        "line 27 column 16: hosts[5].roles: 4 hosts have the role control-plane: an even number adds no fault \
         tolerance over 3; give the role to 3 or 5 hosts"
    );
}

#[test]
fn balancer_on_a_control_plane_needs_another_port() {
    let colocated_yaml = EXAMPLE
        .replace("  - {name: lb1, roles: [lb], ip: 10.77.0.11}\n", "")
        .replace("  - {name: lb2, roles: [lb], ip: 10.77.0.12}\n", "")
        .replace("[control-plane, etcd]", "[lb, control-plane, etcd]");
    let problems = platform::parse(&colocated_yaml).unwrap_err();
    assert_eq!(
        problems.iter().map(|p| p.path.as_str()).collect::<Vec<_>>(),
        ["hosts[0].roles", "hosts[1].roles", "hosts[2].roles"]
    );
    let platform = platform::parse(&colocated_yaml.replace("vrid: 51", "vrid: 51\n  port: 8443")).unwrap();
    assert_eq!((platform.balanced_port(), platform.network.api_port), (8443, 6443));
}

#[test]
fn rejects_overlapping_pod_and_service_networks() {
    assert_eq!(
        problems_with("service_cidr: 10.96.0.0/16", "service_cidr: 10.244.8.0/24"),
        ["line 12 column 17: network.service_cidr: 10.244.8.0/24 overlaps network.pod_cidr 10.244.0.0/16"]
    );
    assert!(platform::parse_allowing_overlaps(&EXAMPLE.replace("10.96.0.0/16", "10.244.8.0/24")).is_ok());
}

#[test]
fn reports_a_missing_role_unless_it_is_misspelt() {
    let problems = problems_with(
        "roles: [control-plane, etcd], ip: 10.77.0.21",
        "roles: [control-plan, etcd], ip: 10.77.0.21",
    );
    assert_eq!(
        problems,
        [
            "line 24 column 25: hosts[2].roles[0]: `control-plan` is not one of: lb, control-plane, etcd, worker, monitor; did you mean `control-plane`?"
        ]
    );

    let workers_only_yaml = EXAMPLE.replace("[control-plane, etcd]", "[worker]");
    assert_eq!(
        platform::parse(&workers_only_yaml).unwrap_err()[0].to_string(),
        "line 21 column 1: hosts: no host has the role control-plane"
    );
}

#[test]
fn requires_priorities_on_all_balancers_and_no_other_hosts() {
    assert_eq!(
        problems_with("ip: 10.77.0.11}", "ip: 10.77.0.11, priority: 100}"),
        [
            "line 23 column 5: hosts[1].priority: missing: another balancer has one; give one to each balancer, or to none"
        ]
    );
    assert_eq!(
        problems_with("ip: 10.77.0.31,", "ip: 10.77.0.31, priority: 100,"),
        ["line 27 column 59: hosts[5].priority: only a balancer can have a priority"]
    );
}

#[test]
fn parses_unquoted_swap_off_as_a_string() {
    let platform_yaml = EXAMPLE.replace("  name: lab\n", "  name: lab\n  swap: off\n");
    assert_eq!(platform::parse(&platform_yaml).unwrap().cluster.swap, platform::Swap::Off);
}

#[test]
fn reports_a_truncated_document_without_panicking() {
    for end in 0..EXAMPLE.len() {
        if let Err(problems) = platform::parse(&EXAMPLE[..end]) {
            assert!(!problems.is_empty(), "{end}");
        }
    }
}

/// Returns the problems of the example document with more keys under `cluster`, without their positions.
fn problems_with_settings(settings: &str) -> Vec<String> {
    without_positions(&EXAMPLE.replacen("cluster:\n", &format!("cluster:\n  {settings}\n"), 1))
}

fn without_positions(document: &str) -> Vec<String> {
    let problems = platform::parse(document).err().unwrap_or_default();
    problems.iter().map(|problem| format!("{}: {}", problem.path, problem.message)).collect()
}

#[test]
fn accepts_containerd_1_with_any_kubernetes() {
    for version in ["1.35.0", "1.36.3", "1.37.1"] {
        let document = format!(
            "{{version: 1, cluster: {{name: a, kubernetes: \"{version}\", runtime: {{containerd: \"1.7\"}}}}, \
             network: {{node_cidrs: [10.0.0.0/24], pod_cidr: 10.1.0.0/16, service_cidr: 10.2.0.0/16}}, \
             hosts: [{{name: a, roles: [control-plane], ip: 10.0.0.1}}]}}"
        );
        assert_eq!(without_positions(&document), [""; 0]);
    }
}

#[test]
fn rejects_a_flag_only_if_another_field_sets_it() {
    for (flag, section) in [
        ("audit-log-path", "audit: {}"),
        ("encryption-provider-config", "encryption: {}"),
        ("authentication-config", "oidc: {issuer_url: \"https://id\", client_id: a}"),
    ] {
        let flags = format!("api_server: {{flags: {{{flag}: /a}}}}");
        assert_eq!(problems_with_settings(&flags), [""; 0]);
        let problems = problems_with_settings(&format!("{flags}\n  {section}"));
        assert!(problems[0].contains(&format!("{flag}: this flag conflicts with cluster.")), "{problems:?}");
    }

    assert_eq!(
        problems_with_settings("kubelet: {flags: {max_pods: 5}}"),
        ["cluster.kubelet.flags.max_pods: this flag conflicts with cluster.max_pods"]
    );
    assert_eq!(
        problems_with_settings("scheduler: {flags: {--v: 2}}"),
        ["cluster.scheduler.flags.--v: a flag's name has no leading dashes here"]
    );
}

#[test]
fn validates_an_inline_audit_policy() {
    let with_rule = |rule: &str| problems_with_settings(&format!("audit: {{policy: {{rules: [{rule}]}}}}"));
    for rule in
        ["{level: None, nonResourceURLs: [\"/healthz*\"]}", "{level: Request, resources: [{group: \"\"}]}"]
    {
        assert_eq!(with_rule(rule), [""; 0]);
    }

    for rule in [
        "",
        "{level: metadata}",
        "{level: None, user: [a]}",
        "{level: None, nonResourceURLs: [healthz]}",
        "{level: None, nonResourceURLs: [/a], namespaces: [b]}",
        "{level: None, resources: [{group: apps/v1}]}",
        "{level: None, resources: [{resourceNames: [a]}]}",
        "{level: None, omitStages: [Received]}",
    ] {
        assert_eq!(with_rule(rule).len(), 1, "{rule}");
    }

    assert_eq!(problems_with_settings("audit: {level: request, policy: {rules: [{level: None}]}}").len(), 1);
}

fn with_listener(listener: &str) -> String {
    EXAMPLE.replacen(
        "vrid: 51",
        &format!("vrid: 51\n  port: 8443\n  listeners: [{{name: a, {listener}}}]"),
        1,
    )
}

#[test]
fn node_ports_follow_the_range_of_the_api_server() {
    let document = with_listener("port: 80, node_port: 8080");
    assert_eq!(
        without_positions(&document),
        ["load_balancing.listeners[0].node_port: 8080 is not a node port: their range is 30000 to 32767"]
    );

    for (range, problem_count) in [("8000-9000", 0), ("8000+80", 0), ("8000+79", 1), ("9000-8000", 2)] {
        let flags = format!("cluster:\n  api_server: {{flags: {{service-node-port-range: {range}}}}}\n");
        assert_eq!(
            without_positions(&document.replacen("cluster:\n", &flags, 1)).len(),
            problem_count,
            "{range}"
        );
    }
}

#[test]
fn listener_clashes_with_a_node_only_if_the_balancer_is_one() {
    for (port, user) in
        [(6443, "the API server"), (2379, "etcd"), (10250, "the kubelet"), (30080, "a node port")]
    {
        let document = with_listener(&format!("port: {port}, node_port: 30080"));
        assert_eq!(without_positions(&document), [""; 0]);
        assert_eq!(
            without_positions(&document.replacen("[control-plane, etcd]", "[control-plane, etcd, lb]", 1)),
            [format!("load_balancing.listeners[0].port: port {port} is used by {user} on cp1")]
        );
    }
}

#[test]
fn listeners_need_a_worker() {
    let document = with_listener("port: 80, node_port: 30080").replace("roles: [worker]", "roles: [lb]");
    assert_eq!(
        without_positions(&document),
        ["load_balancing.listeners: no host has the role worker, so the listeners have no servers"]
    );
}

#[test]
fn a_bmc_takes_references_to_secrets_and_one_kind_of_trust() {
    let fingerprint = ["AB"; 32].join(":");
    let problems =
        |keys: &str| problems_with("address: 10.78.0.21", &format!("address: 10.78.0.21, {keys}")).concat();
    assert_eq!(
        problems(&format!("user: ADMIN, password: 'file:/run/bmc', fingerprint: '{fingerprint}'")),
        ""
    );
    assert_eq!(problems("ca_file: /etc/bmc.pem"), "");

    assert!(
        problems(&format!("ca_file: /etc/bmc.pem, fingerprint: '{fingerprint}'")).contains("only one of")
    );
    assert!(problems("fingerprint: 'AB:CD'").contains("bmc.fingerprint"));
    for secret in ["hunter2", "20262026"] {
        let message = problems(&format!("password: {secret}"));
        assert!(message.contains("bmc.password") && !message.contains(secret), "{message}");
    }
}
