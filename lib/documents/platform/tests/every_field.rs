//! Makes each field of platform.yaml invalid in turn, and checks that the error names exactly that field.
//!
//! The fields come from the normalised form of `full.yaml`, in which nothing may be null or empty, so a new
//! field without an invalid case fails these tests.

use std::collections::BTreeSet;

use serde_json::{Value, json};

const FULL_YAML: &str = include_str!("full.yaml");

/// Returns invalid values for every field. The last item of a list represents all of its items.
fn invalid_values() -> Vec<(&'static str, Vec<Value>)> {
    [invalid_settings(), invalid_infrastructure(), invalid_dns()].concat()
}

fn invalid_dns() -> Vec<(&'static str, Vec<Value>)> {
    vec![
        ("network.dns.forwarders", vec![json!([]), json!("10.77.0.53")]),
        ("network.dns.forwarders[0]", vec![json!("dns.lan"), json!("10.77.0.53:x")]),
        ("network.dns.zones.corp", vec![json!([]), json!("10.77.0.54")]),
        ("network.dns.zones.corp[0]", vec![json!("dns.lan")]),
    ]
}

fn invalid_settings() -> Vec<(&'static str, Vec<Value>)> {
    vec![
        (
            "cluster.image_repository",
            vec![
                json!("https://registry.lan"),
                json!("registry.lan/"),
                json!("a/B"),
                json!("a/b:1"),
                json!(""),
            ],
        ),
        ("cluster.api_server.extra_names", vec![json!("api.example")]),
        ("cluster.api_server.extra_names[1]", vec![json!("API"), json!("a:6443"), json!("a.*.b"), json!("")]),
        ("cluster.api_server.flags.event-ttl", vec![json!("a\nb"), json!(null)]),
        ("cluster.controller_manager.flags.profiling", vec![json!({})]),
        ("cluster.scheduler.flags.v", vec![json!([2])]),
        ("cluster.etcd.flags.quota-backend-bytes", vec![json!(null)]),
        ("cluster.kubelet.flags.node-labels", vec![json!("a=b c=d"), json!("a=\"b\"")]),
        ("cluster.audit.level", vec![json!("all"), json!("Metadata")]),
        (
            "cluster.audit.log_path",
            vec![json!("audit.log"), json!("/audit.log"), json!("/etc/a.log"), json!("/var/log/")],
        ),
        ("cluster.audit.max_age_days", vec![json!(-1)]),
        ("cluster.audit.max_backups", vec![json!(-1)]),
        ("cluster.audit.max_size_mb", vec![json!(0)]),
        (
            "cluster.oidc.issuer_url",
            vec![
                json!("http://id"),
                json!("https://id?a=b"),
                json!("https://id/.well-known/openid-configuration"),
            ],
        ),
        ("cluster.oidc.client_id", vec![json!(""), json!(7)]),
        (
            "cluster.oidc.ca",
            vec![json!("/etc/ca.crt"), json!("-----BEGIN PRIVATE KEY-----\n-----END PRIVATE KEY-----")],
        ),
        ("cluster.oidc.username_claim", vec![json!("")]),
        ("cluster.oidc.username_prefix", vec![json!("")]),
        ("cluster.oidc.groups_claim", vec![json!("")]),
        ("cluster.oidc.groups_prefix", vec![json!("a\n")]),
        ("cluster.oidc.required_claims.hd", vec![json!(true)]),
        ("cluster.oidc.signing_algorithms", vec![json!("RS256")]),
        ("cluster.oidc.signing_algorithms[0]", vec![json!("HS256"), json!("none")]),
        ("cluster.encryption.provider", vec![json!("kms"), json!("identity")]),
        ("cluster.encryption.key_generation", vec![json!(0), json!("2")]),
        ("cluster.backup.dir", vec![json!("backups")]),
        ("cluster.backup.offsite.url", vec![json!("backups"), json!("s3://"), json!("https://s3.lan")]),
        ("cluster.backup.offsite.region", vec![json!("a b")]),
        ("cluster.backup.offsite.recipients_file", vec![json!("backup.pub")]),
        ("cluster.backup.offsite.keep", vec![json!(0)]),
        ("cluster.certificate_renewal.within", vec![json!("soon"), json!(60)]),
        ("cluster.certificate_renewal.schedule", vec![json!("0 2 * * *")]),
        ("cluster.backup.keep", vec![json!(0)]),
        ("cluster.backup.schedule", vec![json!(""), json!("0 2 * * *"), json!("daily\nUnit=x")]),
        ("load_balancing.listeners[1].name", vec![json!("http"), json!("Web")]),
        (
            "load_balancing.listeners[1].port",
            vec![json!(0), json!(80), json!(8443), json!(8405), json!(22), json!(2222)],
        ),
        ("load_balancing.listeners[1].node_port", vec![json!(0), json!(443), json!(29999), json!(32768)]),
        ("load_balancing.listeners[1].proxy_protocol", vec![json!("v2")]),
        ("load_balancing.listeners[1].health_check_node_port", vec![json!(0), json!(10256), json!(30080)]),
    ]
}

fn invalid_infrastructure() -> Vec<(&'static str, Vec<Value>)> {
    vec![
        ("version", vec![json!(2), json!(0), json!("1"), json!(1.0)]),
        ("cluster.name", vec![json!("Lab"), json!(""), json!("a".repeat(64)), json!(1)]),
        ("cluster.kubernetes", vec![json!("1.36"), json!("v1.36.3"), json!(1.36), json!("latest")]),
        ("cluster.runtime.containerd", vec![json!("two"), json!(2.3), json!("")]),
        ("cluster.runtime.pause", vec![json!("a b"), json!("")]),
        ("cluster.cni.calico", vec![json!("newest"), json!(3.31)]),
        ("cluster.cni.encap", vec![json!("vlxan"), json!(true)]),
        ("cluster.cni.block_size", vec![json!(19), json!(33), json!("26")]),
        ("cluster.cni.block_size6", vec![json!(115), json!(129)]),
        ("cluster.cni.autodetect", vec![json!("last-found"), json!("cidr=")]),
        ("cluster.cni.wireguard", vec![json!("yes"), json!(1)]),
        ("cluster.swap", vec![json!(false), json!("on")]),
        ("cluster.max_pods", vec![json!(0), json!(65536), json!(-1)]),
        ("network.node_cidrs", vec![json!([]), json!("10.77.0.0/24")]),
        ("network.node_cidrs[1]", vec![json!("10.77.0.1/24"), json!("10.77.0.0"), json!("nodes")]),
        ("network.bmc_cidrs", vec![json!("10.78.0.0/24"), json!({})]),
        ("network.bmc_cidrs[0]", vec![json!("10.78.0.1/24"), json!(10)]),
        ("network.pod_cidr", vec![json!("192.167.0.0/12"), json!("fd44::/56"), json!("10.77.0.0/16")]),
        ("network.pod_cidr6", vec![json!("10.200.0.0/16"), json!("fd44::1/56"), json!("fd77::/48")]),
        ("network.service_cidr", vec![json!("10.244.0.0/24"), json!("10.96.0.1/16"), json!("fd96::/112")]),
        ("network.service_cidr6", vec![json!("10.96.0.0/16"), json!("fd44::/112")]),
        ("network.node_mask", vec![json!(0), json!(33)]),
        ("network.node_mask6", vec![json!(0), json!(129)]),
        ("network.vips", vec![json!("10.77.0.100"), json!([])]),
        (
            "network.vips[1]",
            vec![
                json!("10.77.0.11"),
                json!("10.79.0.100"),
                json!("10.77.0.0"),
                json!("10.77.0.255"),
                json!("10.77.0.100/24"),
                json!("127.0.0.1"),
                json!("vip.lan"),
                json!(null),
            ],
        ),
        ("network.api_port", vec![json!(0), json!(65536), json!("6443")]),
        ("network.mtu", vec![json!(1279), json!(65536)]),
        ("network.domain", vec![json!("Lab.example"), json!(".lab"), json!("")]),
        (
            "network.api_name",
            vec![json!("API"), json!("lb1"), json!("lb1.lab.example"), json!("10.77.0.100:6443")],
        ),
        ("network.dns_domain", vec![json!("Cluster.local"), json!("a..b"), json!("")]),
        ("load_balancing.vrid", vec![json!(0), json!(256), json!("51")]),
        ("load_balancing.advert_ms", vec![json!(0), json!(15), json!(40960), json!(0.1)]),
        ("load_balancing.preempt", vec![json!("no"), json!(0)]),
        ("load_balancing.check.mode", vec![json!("file"), json!(true)]),
        ("load_balancing.check.interval_ms", vec![json!(100), json!(0), json!(60001)]),
        ("load_balancing.check.rise", vec![json!(0), json!(101)]),
        ("load_balancing.check.fall", vec![json!(0), json!(101)]),
        ("load_balancing.interface", vec![json!("sixteen-letters-"), json!(""), json!("a b"), json!("a/b")]),
        ("load_balancing.port", vec![json!(0), json!(65536)]),
        ("load_balancing.health_port", vec![json!(0), json!(8443)]),
        ("load_balancing.stats_socket", vec![json!("admin.sock"), json!(format!("/{}", "s".repeat(91)))]),
        ("load_balancing.ca_file", vec![json!("ca.crt"), json!("/a b")]),
        ("defaults.ssh.user", vec![json!("o p"), json!("-o"), json!("")]),
        ("defaults.ssh.port", vec![json!(0), json!(65536)]),
        ("defaults.ssh.key", vec![json!("id"), json!("~/a b")]),
        ("defaults.os", vec![json!("debian 12"), json!(12)]),
        ("hosts[2].name", vec![json!("lb2"), json!("LB1"), json!("lb_1"), json!(""), json!(null)]),
        ("hosts[2].roles", vec![json!([]), json!("lb"), json!(["lb", "lb"]), json!(null)]),
        ("hosts[2].roles[0]", vec![json!("balancer"), json!(1), json!("Lb")]),
        (
            "hosts[2].ip",
            vec![
                json!("10.77.0.12"),
                json!("10.79.0.1"),
                json!("fd77::1"),
                json!("10.77.0.11/24"),
                json!(null),
            ],
        ),
        (
            "hosts[2].ip6",
            vec![json!("fd77::12"), json!("fd79::1"), json!("10.77.0.9"), json!("::1"), json!(null)],
        ),
        ("hosts[2].interface", vec![json!("sixteen-letters-"), json!("")]),
        ("hosts[2].priority", vec![json!(0), json!(255), json!(100), json!(null)]),
        ("hosts[2].bmc.address", vec![json!("10.77.0.12"), json!("10.79.0.1"), json!("bmc1"), json!(null)]),
        ("hosts[2].bmc.kind", vec![json!("ilo")]),
        ("hosts[2].labels.zone", vec![json!("a\nb"), json!(1), json!("z".repeat(64))]),
        ("hosts[2].os", vec![json!("debian 12"), json!(13)]),
        ("hosts[2].kubernetes", vec![json!("1.37.0"), json!("1.32.9"), json!("1.35"), json!("1.36.4")]),
        ("hosts[2].ssh.user", vec![json!("o p")]),
        ("hosts[2].ssh.port", vec![json!(0)]),
        ("hosts[2].ssh.key", vec![json!("id")]),
        ("endpoints.zabbix.server", vec![json!("zabbix.lan"), json!("zabbix.lan:0"), json!(null)]),
        ("endpoints.zabbix.api", vec![json!("zabbix.lan"), json!("https://a:b@zabbix.lan/")]),
        ("endpoints.registries", vec![json!("registry.lan")]),
        ("endpoints.registries[0]", vec![json!("https://registry.lan"), json!("a:0")]),
        ("endpoints.elasticsearch", vec![json!("https://es1.lan:9200")]),
        ("endpoints.elasticsearch[0]", vec![json!("es1.lan:9200")]),
        ("endpoints.kafka", vec![json!("kafka1.lan:9092")]),
        ("endpoints.kafka[0]", vec![json!("kafka1.lan"), json!("kafka1.lan:x")]),
    ]
}

fn full_document() -> Value {
    platform::without_implied(&platform::parse(FULL_YAML).expect("full.yaml is valid"), FULL_YAML)
}

/// Collects the paths of all leaves, lists and list items. The last item represents a list, because a
/// duplicate is reported at its second occurrence.
fn collect_paths(value: &Value, path: &str, paths: &mut BTreeSet<String>) {
    match value {
        Value::Object(map) => {
            assert!(!map.is_empty(), "{path} is empty in full.yaml");
            for (key, child) in map {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                collect_paths(child, &path, paths);
            }
        }
        Value::Array(items) => {
            let last_item = items.last().unwrap_or_else(|| panic!("{path} is empty in full.yaml"));
            if !last_item.is_object() {
                paths.insert(path.to_owned());
            }
            collect_paths(last_item, &format!("{path}[{}]", items.len() - 1), paths);
        }
        leaf => {
            assert!(!leaf.is_null(), "{path} is null in full.yaml");
            paths.insert(path.to_owned());
        }
    }
}

/// Returns a mutable reference to the value at a path.
fn value_at<'a>(document: &'a mut Value, path: &str) -> &'a mut Value {
    let pointer: String =
        path.split(['.', '[']).map(|step| format!("/{}", step.trim_end_matches(']'))).collect();
    document.pointer_mut(&pointer).unwrap_or_else(|| panic!("{path} is in full.yaml"))
}

fn problems(document: &Value) -> Vec<platform::Problem> {
    platform::parse(&document.to_string()).err().unwrap_or_default()
}

#[test]
fn invalid_values_cover_exactly_the_fields() {
    let mut all_paths = BTreeSet::new();
    collect_paths(&full_document(), "", &mut all_paths);
    let tested_paths: BTreeSet<String> =
        invalid_values().into_iter().map(|(path, _)| path.to_owned()).collect();
    assert_eq!(all_paths, tested_paths);
}

#[test]
fn reports_an_invalid_value_at_its_field() {
    for (path, values) in invalid_values() {
        for invalid_value in values {
            let mut document = full_document();
            *value_at(&mut document, path) = invalid_value.clone();
            let reported_problems = problems(&document);
            assert!(!reported_problems.is_empty(), "{path}: {invalid_value} was accepted");
            for problem in reported_problems {
                assert_eq!(problem.path, path, "{path}: {invalid_value}: {problem}");
                assert_eq!(problem.line, 1);
                assert!(problem.column > 1, "{path}: {invalid_value}: {problem}");
            }
        }
    }
}

#[test]
fn reports_a_value_of_the_wrong_type_at_its_field() {
    for (path, _) in invalid_values() {
        let mut document = full_document();
        let field_value = value_at(&mut document, path);
        *field_value = if field_value.is_array() { json!({"a": 1}) } else { json!([[1]]) };
        let reported_problems = problems(&document);
        assert!(!reported_problems.is_empty(), "{path}");
        for problem in &reported_problems {
            assert_eq!(problem.path, path, "{problem}");
        }
    }
}

#[test]
fn reports_an_unknown_key_in_every_mapping() {
    let mappings = [
        "",
        "cluster",
        "cluster.runtime",
        "cluster.cni",
        "cluster.api_server",
        "cluster.kubelet",
        "cluster.audit",
        "cluster.oidc",
        "cluster.encryption",
        "cluster.backup",
        "cluster.backup.offsite",
        "cluster.certificate_renewal",
        "load_balancing.listeners[1]",
        "network",
        "load_balancing",
        "load_balancing.check",
        "defaults",
        "defaults.ssh",
        "hosts[2]",
        "hosts[2].bmc",
        "hosts[2].ssh",
        "endpoints",
        "endpoints.zabbix",
    ];

    for path in mappings {
        let mut document = full_document();
        let mapping = if path.is_empty() { &mut document } else { value_at(&mut document, path) };
        mapping["surprise"] = json!(1);
        let expected = if path.is_empty() { "surprise".to_owned() } else { format!("{path}.surprise") };
        let reported_problems = problems(&document);
        assert_eq!(
            reported_problems.iter().map(|p| p.path.as_str()).collect::<Vec<_>>(),
            [expected.as_str()]
        );
        assert_eq!(reported_problems[0].message, "unknown key");
    }
}

#[test]
fn reports_each_missing_required_field() {
    let required_paths = [
        "version",
        "cluster",
        "cluster.name",
        "cluster.kubernetes",
        "cluster.runtime.containerd",
        "cluster.cni.calico",
        "cluster.oidc.issuer_url",
        "cluster.oidc.client_id",
        "load_balancing.listeners[1].name",
        "load_balancing.listeners[1].port",
        "load_balancing.listeners[1].node_port",
        "network",
        "network.node_cidrs",
        "network.vips",
        "network.pod_cidr",
        "network.service_cidr6",
        "load_balancing",
        "load_balancing.vrid",
        "hosts",
        "hosts[2].name",
        "hosts[2].roles",
        "hosts[2].ip",
        "hosts[2].ip6",
        "hosts[2].priority",
        "hosts[2].bmc.address",
        "endpoints.zabbix.server",
    ];

    for path in required_paths {
        let mut document = full_document();
        let (parent, key) = path.rsplit_once('.').unwrap_or(("", path));
        let parent_mapping = if parent.is_empty() { &mut document } else { value_at(&mut document, parent) };
        parent_mapping.as_object_mut().expect("a mapping").remove(key).expect("a key");
        let reported_problems = problems(&document);
        assert_eq!(reported_problems.iter().map(|p| p.path.as_str()).collect::<Vec<_>>(), [path]);
        assert!(reported_problems[0].message.starts_with("missing"), "{}", reported_problems[0]);
    }
}

#[test]
fn normalised_form_round_trips() {
    let platform = platform::parse(FULL_YAML).expect("full.yaml is valid");
    assert_eq!(platform::parse(&full_document().to_string()).expect("its normal form is valid"), platform);
}

#[test]
fn reports_all_invalid_fields_at_once() {
    let mut document = full_document();
    let invalid_cases = invalid_values();
    let leaves =
        invalid_cases.iter().filter(|(path, _)| !path.ends_with("cidrs") && !path.contains("endpoints."));
    let mut invalid_paths: BTreeSet<&str> = BTreeSet::new();
    for (path, _) in leaves.filter(|(path, _)| !value_at(&mut full_document(), path).is_array()) {
        *value_at(&mut document, path) = json!([[1]]);
        invalid_paths.insert(path);
    }

    let reported_problems = problems(&document);
    let reported_paths: BTreeSet<&str> = reported_problems.iter().map(|p| p.path.as_str()).collect();
    assert_eq!(reported_paths, invalid_paths);
}

/// Returns the schema's entry for a path, following references.
fn schema_entry<'a>(schema: &'a Value, path: &str) -> Option<&'a Value> {
    fn resolve_ref<'a>(root: &'a Value, entry: &'a Value) -> &'a Value {
        // The first variant is the section; the others are `off` and null.
        if let Some(section) = entry["anyOf"].get(0) {
            return resolve_ref(root, section);
        }
        entry["$ref"].as_str().and_then(|name| root.pointer(name.trim_start_matches('#'))).unwrap_or(entry)
    }

    path.split(['.', '[']).try_fold(schema, |entry, step| {
        let entry = resolve_ref(schema, entry);
        match step.strip_suffix(']') {
            Some(_) => entry.get("items"),
            None => {
                entry["properties"].get(step).or(entry.get("additionalProperties").filter(|e| e.is_object()))
            }
        }
    })
}

/// Reads a file of the checkout in which cargo runs this test.
fn read_project_file(path: &str) -> String {
    let crate_dir = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    std::fs::read_to_string(format!("{crate_dir}/../../../{path}")).expect(path)
}

#[test]
fn schema_and_man_page_cover_every_field() {
    let read_file = read_project_file;
    let schema: Value = serde_json::from_str(&read_file("schemas/platform.json")).expect("a schema is JSON");
    let man_page = read_file("man/bareplane-platform.5");
    let mut all_paths = BTreeSet::new();
    collect_paths(&full_document(), "", &mut all_paths);

    for path in all_paths {
        assert!(schema_entry(&schema, &path).is_some(), "schemas/platform.json lacks {path}");
        let name = path.replace("hosts[2]", "hosts[]").replace("listeners[1]", "listeners[]");
        let name = name.trim_end_matches("[0]").trim_end_matches("[1]");
        // A host's ssh is documented under the defaults, and the keys of labels, flags, claims and zones are arbitrary.
        let documented_parent = ["hosts[].ssh", "hosts[].labels", ".flags", ".required_claims", ".zones"]
            .into_iter()
            .find_map(|parent| Some(&name[..name.find(parent)? + parent.len()]));
        assert!(
            man_page.contains(documented_parent.unwrap_or(name)),
            "man/bareplane-platform.5 lacks {path}"
        );
    }
}

#[test]
fn man_page_example_is_valid() {
    let man_page = read_project_file("man/bareplane-platform.5");
    let example = man_page.split(".SH EXAMPLE\n.nf\n").nth(1).and_then(|rest| rest.split(".fi").next());
    let example = example.expect("the page has an example").replace("\\-", "-");
    assert_eq!(platform::parse(&example).err(), None);
}
