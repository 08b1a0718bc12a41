//! Decodes the YAML tree into the model.
//!
//! An invalid field is reported and replaced with an empty value, so that [`check`](crate::check) can still
//! validate the rest. Such a partial model is never returned to callers.

mod install;
mod node_groups;
mod operation;
mod protection;
mod services;
mod settings;

use std::collections::BTreeMap;

use values::cidr::{Cidr, Family};
use yaml::{Field, MappingReader};

use crate::check::dangers::{KAFKA_LOGIN, OFFSITE};
use crate::model::{
    Bmc, BmcKind, Check, CheckMode, Cluster, Cni, Defaults, Encap, Endpoints, Failover, Host, Listener,
    LoadBalancing, Network, Platform, Role, Runtime, Ssh, Swap,
};
use crate::operation::Selinux;
use crate::safe_defaults::{OFF, PROFILING, TOKEN_EXTENSION};
use crate::{
    Audit, CertificateRenewal, Encryption, Firewall, Flags, KubeletCertificates, PodSecurity, defaults, rules,
};

/// Decodes the whole document; `None` if it or a required section is not a mapping.
pub(crate) fn decode_platform(root: &Field) -> Option<Platform> {
    let other_formats: [(&str, &[&str]); 5] = [
        ("a pipeline document, not a platform document", &["name", "topics"]),
        ("a pipeline document, not a platform document", &["name", "databases"]),
        ("a pipeline document, not a platform document", &["topics", "sources"]),
        ("a CI document, not a platform document", &["stages"]),
        ("a Kubernetes manifest, not a platform document", &["apiVersion", "kind"]),
    ];
    if root.reject_other_document(&other_formats) {
        return None;
    }

    let mut keys = root.mapping()?;
    let version = keys.required("version", |f| f.integer(1..=1)).unwrap_or_default();
    let cluster = keys.required("cluster", decode_cluster);
    let network = keys.required("network", decode_network);
    let load_balancing = keys.optional("load_balancing", decode_load_balancing);
    let defaults = keys.optional_or("defaults", Defaults::default(), decode_defaults);
    let hosts = keys.required("hosts", |f| f.list(|f| Some(decode_host(f, &defaults)))).unwrap_or_default();

    let packages = keys.optional("packages", operation::decode_packages).unwrap_or_default();
    let maintenance = keys.optional("maintenance", operation::decode_maintenance).unwrap_or_default();
    let firewall =
        decode_protection(&mut keys, "firewall", Some(Firewall::default()), protection::decode_firewall);
    let host_image = keys.optional("host_image", install::decode_host_image);
    let hardening = keys.optional("hardening", protection::decode_hardening);
    let tls = keys.optional("tls", protection::decode_tls);

    let endpoints = keys.optional_or("endpoints", Endpoints::default(), services::decode_endpoints);
    let logins = keys.optional_or("logins", BTreeMap::new(), services::decode_logins);
    let has_monitor = hosts.iter().any(|host| host.has_role(Role::Monitor));
    let monitoring = keys.optional("monitoring", |f| services::decode_monitoring(f, has_monitor));
    let has_audit_log = cluster.as_ref().is_some_and(|cluster| cluster.audit.is_some());
    let logging = keys.optional("logging", |f| services::decode_logging(f, has_audit_log));

    let addons = keys.optional_or("addons", Vec::new(), |f| f.list(|f| Some(services::decode_addon(f))));
    let image_updates = keys.optional("image_updates", services::decode_image_updates);
    let mut accept = keys.optional_or("accept", Vec::new(), |f| f.list(Field::text));
    keys.finish();

    // These two protections need settings from the user, so they cannot be on by default, and their absence is a
    // danger. Writing `off` for one of them accepts that danger.
    let written = root.value().to_json();
    for key in [OFFSITE, KAFKA_LOGIN] {
        if key.split('.').fold(&written, |section, name| &section[name]) == OFF {
            accept.push(key.to_owned());
        }
    }

    Some(Platform {
        version,
        cluster: cluster?,
        network: network?,
        load_balancing,
        defaults,
        hosts,
        packages,
        maintenance,
        firewall,
        hardening,
        host_image,
        tls,
        endpoints,
        logins,
        monitoring,
        logging,
        addons,
        image_updates,
        accept,
    })
}

fn is_off(field: &Field) -> bool {
    matches!(field.value(), yaml::Value::Text(text) if text == OFF)
}

/// Decodes a protection. Returns `None` if its value is `off` or invalid, and `default` if the key is absent.
fn decode_protection<T>(
    keys: &mut MappingReader,
    key: &'static str,
    default: Option<T>,
    decode: impl FnOnce(&Field) -> Option<T>,
) -> Option<T> {
    keys.optional_or(key, default, |field| if is_off(field) { Some(None) } else { Some(decode(field)) })
}

fn has_flag(flags: &Flags, prefix: &str) -> bool {
    flags.keys().any(|name| name.replace('_', "-").starts_with(prefix))
}

/// Gives the protections their defaults, unless the user's own flags do their job.
fn decode_cluster_protections(keys: &mut MappingReader, cluster: &mut Cluster) {
    let api_flags = &cluster.api_server.flags;
    let kubelets = cluster.node_groups.iter().map(|group| &group.kubelet).chain([&cluster.kubelet]);
    let has_own_certificates = kubelets
        .map(|kubelet| &kubelet.flags)
        .any(|flags| has_flag(flags, "tls-cert-file") || has_flag(flags, "rotate-server-certificates"));

    let mut audit = Some(Audit::default());
    let mut encryption = Some(Encryption::default());
    let mut pod_security = Some(PodSecurity::Baseline);
    let mut certificates = Some(KubeletCertificates::Verified);
    if has_flag(api_flags, "audit-policy-file") || has_flag(api_flags, "audit-log-") {
        audit = None;
    }
    if has_flag(api_flags, "encryption-provider-config") {
        encryption = None;
    }

    if has_flag(api_flags, "admission-control-config-file") {
        pod_security = None;
    }
    if has_own_certificates || has_flag(api_flags, "kubelet-certificate-authority") {
        certificates = None;
    }

    cluster.audit = decode_protection(keys, "audit", audit, settings::decode_audit);
    cluster.encryption = decode_protection(keys, "encryption", encryption, settings::decode_encryption);
    cluster.pod_security =
        decode_protection(keys, "pod_security", pod_security, settings::decode_pod_security);
    cluster.kubelet_certificates = decode_protection(
        keys,
        "kubelet_certificates",
        certificates,
        protection::decode_kubelet_certificates,
    );

    cluster.certificate_renewal = decode_protection(
        keys,
        "certificate_renewal",
        Some(CertificateRenewal::default()),
        settings::decode_certificate_renewal,
    );
}

/// Adds the flags of the CIS benchmark that Kubernetes leaves unsafe.
fn add_default_flags(cluster: &mut Cluster) {
    switch_off(&mut cluster.api_server.flags, TOKEN_EXTENSION);
    switch_off(&mut cluster.api_server.flags, PROFILING);
    switch_off(&mut cluster.controller_manager.flags, PROFILING);
    switch_off(&mut cluster.scheduler.flags, PROFILING);
}

/// Sets a flag to false, unless the user has set it.
fn switch_off(flags: &mut Flags, name: &str) {
    flags.entry(name.to_owned()).or_insert_with(|| "false".to_owned());
}

fn decode_cluster(field: &Field) -> Option<Cluster> {
    let mut keys = field.mapping()?;
    let mut cluster = Cluster {
        name: keys.required("name", rules::dns_label).unwrap_or_default(),
        kubernetes: keys.required("kubernetes", rules::kubernetes_version).unwrap_or_default(),
        runtime: keys.optional("runtime", decode_runtime),
        cni: keys.optional("cni", decode_cni),
        other_cni: keys.optional("other_cni", operation::decode_other_cni),
        kube_proxy: keys.optional_or("kube_proxy", defaults::kube_proxy(), Field::boolean),
        failover: keys.optional_or("failover", Failover::default(), |f| {
            f.one_of(&[("standard", Failover::Standard), ("fast", Failover::Fast)])
        }),
        swap: keys.optional_or("swap", Swap::default(), |f| {
            f.one_of(&[("off", Swap::Off), ("no-swap", Swap::NoSwap), ("limited-swap", Swap::LimitedSwap)])
        }),
        max_pods: keys.optional_or("max_pods", defaults::max_pods(), |f| f.integer(1..=65535)),
        max_open_files: keys.optional("max_open_files", |f| f.integer(1024..=1_048_576)),
        image_repository: keys.optional("image_repository", settings::image_repository),
        registry_mirrors: keys
            .optional("registry_mirrors", operation::decode_registry_mirrors)
            .unwrap_or_default(),
        registries: keys.optional("registries", services::decode_registries).unwrap_or_default(),
        kubeadm: keys.optional("kubeadm", operation::decode_kubeadm).unwrap_or_default(),
        skip_checks: keys.optional_or("skip_checks", Vec::new(), |f| f.list(operation::check_group)),
        api_server: keys.optional("api_server", settings::decode_api_server).unwrap_or_default(),
        controller_manager: keys
            .optional("controller_manager", settings::decode_component)
            .unwrap_or_default(),
        scheduler: keys.optional("scheduler", settings::decode_component).unwrap_or_default(),
        etcd: keys.optional("etcd", settings::decode_component).unwrap_or_default(),
        kubelet: keys.optional("kubelet", settings::decode_component).unwrap_or_default(),
        node_groups: keys.optional_or("node_groups", Vec::new(), |f| {
            f.list(|f| Some(node_groups::decode_node_group(f).unwrap_or_default()))
        }),
        oidc: keys.optional("oidc", settings::decode_oidc),
        backup: keys.optional("backup", settings::decode_backup).unwrap_or_default(),
        audit: None,
        encryption: None,
        pod_security: None,
        kubelet_certificates: None,
        certificate_renewal: None,
    };
    decode_cluster_protections(&mut keys, &mut cluster);
    add_default_flags(&mut cluster);
    keys.finish();
    Some(cluster)
}

fn decode_runtime(field: &Field) -> Option<Runtime> {
    let mut keys = field.mapping()?;
    let runtime = Runtime {
        containerd: keys.required("containerd", rules::version).unwrap_or_default(),
        pause: keys.optional("pause", rules::config_token),
    };
    keys.finish();
    Some(runtime)
}

fn decode_cni(field: &Field) -> Option<Cni> {
    if names_other_plugin(field) {
        field.report_with_hint("this key is for Calico", "write `other_cni: {addon: NAME}` instead");
        return None;
    }

    let mut keys = field.mapping()?;
    let encap_choices = [
        ("none", Encap::None),
        ("ipip", Encap::Ipip),
        ("ipip-cross-subnet", Encap::IpipCrossSubnet),
        ("vxlan", Encap::Vxlan),
        ("vxlan-cross-subnet", Encap::VxlanCrossSubnet),
    ];

    let cni = Cni {
        calico: keys.required("calico", rules::version).unwrap_or_default(),
        manifest: keys.optional("manifest", operation::path_or_url),
        encap: keys.optional_or("encap", Encap::default(), |f| f.one_of(&encap_choices)),
        block_size: keys.optional_or("block_size", defaults::block_size(), |f| f.integer(20..=32)),
        block_size6: keys.optional_or("block_size6", defaults::block_size6(), |f| f.integer(116..=128)),
        autodetect: keys.optional_or("autodetect", defaults::autodetect(), rules::autodetect),
        wireguard: keys.optional_or("wireguard", false, Field::boolean),
    };
    keys.finish();
    Some(cni)
}

/// Whether `cni` names another plugin than Calico.
fn names_other_plugin(field: &Field) -> bool {
    let yaml::Value::Map(entries) = field.value() else { return false };
    let has_key = |key: &str| entries.iter().any(|entry| entry.key == key);
    !has_key("calico") && ["cilium", "flannel", "addon"].into_iter().any(has_key)
}

fn decode_network(field: &Field) -> Option<Network> {
    let mut keys = field.mapping()?;
    let mut network = Network {
        node_cidrs: keys.required("node_cidrs", decode_node_networks).unwrap_or_default(),
        bmc_cidrs: keys.optional_or("bmc_cidrs", Vec::new(), |f| f.list(Field::parse)),
        pod_cidr: keys.optional("pod_cidr", |f| decode_cidr(f, Family::V4)),
        pod_cidr6: keys.optional("pod_cidr6", |f| decode_cidr(f, Family::V6)),
        service_cidr: keys.optional("service_cidr", |f| decode_cidr(f, Family::V4)),
        service_cidr6: keys.optional("service_cidr6", |f| decode_cidr(f, Family::V6)),
        node_mask: keys.optional_or("node_mask", defaults::node_mask(), |f| f.integer(1..=32)),
        node_mask6: keys.optional_or("node_mask6", defaults::node_mask6(), |f| f.integer(1..=128)),
        vips: keys.optional_or("vips", Vec::new(), |f| f.list(rules::address)),
        extra_vips: keys.optional_or("extra_vips", Vec::new(), |f| f.list(rules::address)),
        api_endpoint: keys.optional("api_endpoint", operation::api_endpoint),
        api_port: decode_port(&mut keys, "api_port", defaults::api_port()),
        mtu: keys.optional_or("mtu", defaults::mtu(), |f| f.integer(1280..=65535)),
        domain: keys.optional("domain", rules::domain),
        api_name: keys.optional("api_name", rules::domain),
        dns_domain: keys.optional_or("dns_domain", defaults::dns_domain(), rules::domain),
        dns: None,
        proxy: keys.optional("proxy", operation::decode_proxy),
    };
    network.dns = keys.optional("dns", |f| crate::dns::decode(f, &network.dns_domain));
    keys.finish();
    Some(network)
}

fn decode_node_networks(field: &Field) -> Option<Vec<Cidr>> {
    let cidrs = field.list(Field::parse)?;
    if is_empty_list(field) {
        field.report("at least one network is required");
    }
    Some(cidrs)
}

fn is_empty_list(field: &Field) -> bool {
    matches!(field.value(), yaml::Value::List(items) if items.is_empty())
}

/// Decodes a network that must be of the given address family.
fn decode_cidr(field: &Field, family: Family) -> Option<Cidr> {
    let cidr: Cidr = field.parse()?;
    if cidr.family() != family {
        let key = field.path().rsplit('.').next().unwrap_or_default().trim_end_matches('6');
        let correct_key = if family == Family::V4 { format!("{key}6") } else { key.to_owned() };
        field.report_with_hint(
            format!("{cidr} is an {} network", cidr.family()),
            format!("write it under `{correct_key}`"),
        );
        return None;
    }

    Some(cidr)
}

fn decode_port(keys: &mut MappingReader, key: &'static str, default: u16) -> u16 {
    keys.optional_or(key, default, |f| f.integer(1..=65535))
}

fn decode_load_balancing(field: &Field) -> Option<LoadBalancing> {
    let mut keys = field.mapping()?;
    let load_balancing = LoadBalancing {
        vrid: keys.required("vrid", |f| f.integer(1..=255)).unwrap_or_default(),
        advert_ms: keys.optional_or("advert_ms", defaults::advert_ms(), decode_advert_interval),
        preempt: keys.optional_or("preempt", false, Field::boolean),
        check: keys.optional_or("check", Check::default(), decode_health_check),
        interface: keys.optional("interface", rules::interface),
        port: keys.optional("port", |f| f.integer(1..=65535)),
        health_port: decode_port(&mut keys, "health_port", defaults::health_port()),
        stats_socket: keys.optional_or("stats_socket", defaults::stats_socket(), rules::socket_path),
        ca_file: keys.optional_or("ca_file", defaults::ca_file(), rules::path),
        listeners: keys.optional_or("listeners", Vec::new(), |f| {
            f.list(|f| Some(decode_listener(f).unwrap_or_default()))
        }),
    };
    keys.finish();
    Some(load_balancing)
}

fn decode_listener(field: &Field) -> Option<Listener> {
    let port = |f: &Field| f.integer(1..=65535);
    let mut keys = field.mapping()?;
    let listener = Listener {
        name: keys.required("name", rules::dns_label).unwrap_or_default(),
        port: keys.required("port", port).unwrap_or_default(),
        node_port: keys.required("node_port", port).unwrap_or_default(),
        proxy_protocol: keys.optional_or("proxy_protocol", false, Field::boolean),
        health_check_node_port: keys.optional("health_check_node_port", port),
        allow: keys.optional_or("allow", Vec::new(), decode_allowed_networks),
    };
    keys.finish();
    Some(listener)
}

fn decode_allowed_networks(field: &Field) -> Option<Vec<Cidr>> {
    if is_empty_list(field) {
        field.report_with_hint("expected at least one network", "to allow all clients, remove this key");
    }
    field.list(Field::parse)
}

/// Decodes the advertisement interval, which VRRP version 3 sends as 12 bits of centiseconds (RFC 9568,
/// section 5.2.7).
fn decode_advert_interval(field: &Field) -> Option<u32> {
    let interval_ms: u32 = field.integer(10..=40950)?;
    if !interval_ms.is_multiple_of(10) {
        let nearest_ms = (interval_ms + 5) / 10 * 10;
        field.report_with_hint(
            format!("{interval_ms} is not a multiple of 10: VRRP counts centiseconds"),
            format!("write {nearest_ms}"),
        );
        return None;
    }
    Some(interval_ms)
}

fn decode_health_check(field: &Field) -> Option<Check> {
    let mut keys = field.mapping()?;
    let mode_choices = [("track-file", CheckMode::TrackFile), ("script", CheckMode::Script)];
    let mode = keys.optional_or("mode", CheckMode::default(), |f| f.one_of(&mode_choices));
    let default_interval = if mode == CheckMode::Script { 1000 } else { defaults::interval_ms() };
    let check = Check {
        mode,
        interval_ms: keys.optional_or("interval_ms", default_interval, |f| decode_check_interval(f, mode)),
        rise: keys.optional_or("rise", defaults::rise(), |f| f.integer(1..=100)),
        fall: keys.optional_or("fall", defaults::fall(), |f| f.integer(1..=100)),
    };
    keys.finish();
    Some(check)
}

fn decode_check_interval(field: &Field, mode: CheckMode) -> Option<u32> {
    let interval_ms: u32 = field.integer(10..=60000)?;
    if mode == CheckMode::Script && !interval_ms.is_multiple_of(1000) {
        field.report("keepalived runs scripts at whole seconds: use a multiple of 1000 in script mode");
        return None;
    }
    Some(interval_ms)
}

fn decode_defaults(field: &Field) -> Option<Defaults> {
    let mut keys = field.mapping()?;
    let selinux_choices =
        [("keep", Selinux::Keep), ("configure", Selinux::Configure), ("permissive", Selinux::Permissive)];
    let host_defaults = Defaults {
        ssh: keys.optional_or("ssh", Ssh::default(), |f| decode_ssh(f, None)),
        os: keys.optional("os", rules::config_token),
        selinux: keys.optional_or("selinux", Selinux::default(), |f| f.one_of(&selinux_choices)),
        commands: keys.optional("commands", rules::path),
    };
    keys.finish();
    Some(host_defaults)
}

/// Decodes a host's login settings, or with `None` the defaults themselves.
fn decode_ssh(field: &Field, host_defaults: Option<&Ssh>) -> Option<Ssh> {
    let inherited = host_defaults.cloned().unwrap_or_default();
    let mut keys = field.mapping()?;
    let ssh = Ssh {
        user: keys.optional("user", rules::user).or(inherited.user),
        port: decode_port(&mut keys, "port", inherited.port),
        key: keys.optional("key", rules::key_file).or(inherited.key),
        host: keys.optional("host", |f| {
            if host_defaults.is_none() {
                f.report_with_hint("all hosts would be the same machine", "write it in hosts[].ssh");
            }
            rules::ssh_destination(f)
        }),
        by_name: keys.optional("by_name", Field::boolean).or(inherited.by_name),
        config: keys.optional("config", operation::local_path).or(inherited.config),
        sudo: keys.optional("sudo", Field::boolean).or(inherited.sudo),
        sudo_password: keys.optional("sudo_password", rules::secret_reference).or(inherited.sudo_password),
    };
    keys.finish();
    Some(ssh)
}

/// Decodes a host. Returns an empty host if the field is not a mapping, so that later hosts keep their
/// indices.
fn decode_host(field: &Field, host_defaults: &Defaults) -> Host {
    let mut host = Host {
        name: String::new(),
        roles: Vec::new(),
        ip: None,
        ip6: None,
        interface: None,
        priority: None,
        bmc: None,
        uuid: None,
        install: None,
        labels: BTreeMap::new(),
        os: host_defaults.os.clone(),
        kubernetes: None,
        is_implicit_etcd_member: false,
        ssh: host_defaults.ssh.clone(),
    };

    let Some(mut keys) = field.mapping() else { return host };
    host.name = keys.required("name", rules::dns_label).unwrap_or_default();
    host.roles = keys.required("roles", decode_roles).unwrap_or_default();
    host.ip = keys.optional("ip", rules::ipv4);
    host.ip6 = keys.optional("ip6", rules::ipv6);
    host.interface = keys.optional("interface", rules::interface);
    host.priority = keys.optional("priority", |f| f.integer(1..=254));
    host.bmc = keys.optional("bmc", decode_bmc);

    host.uuid = keys.optional("uuid", install::decode_uuid);
    host.install = keys.optional("install", install::decode_install);
    host.labels = keys.optional_or("labels", BTreeMap::new(), decode_labels);
    host.os = keys.optional("os", rules::config_token).or(host.os);
    host.kubernetes = keys.optional("kubernetes", rules::kubernetes_version);
    host.ssh = keys.optional("ssh", |f| decode_ssh(f, Some(&host_defaults.ssh))).unwrap_or(host.ssh);
    keys.finish();
    host
}

fn decode_roles(field: &Field) -> Option<Vec<Role>> {
    let choices = Role::ALL.map(|role| (role.name(), role));
    let mut roles = field.list(|f| f.one_of(&choices))?;
    let listed_count = roles.len();
    roles.sort_unstable();
    roles.dedup();
    if roles.len() < listed_count {
        field.report("a role occurs twice");
    }

    if is_empty_list(field) {
        field.report_with_hint("at least one role is required", "lb, control-plane, etcd, worker, monitor");
    }
    Some(roles)
}

fn decode_bmc(field: &Field) -> Option<Bmc> {
    let mut keys = field.mapping()?;
    let address = keys.required("address", rules::address);
    let kind_choices = [("redfish", BmcKind::Redfish), ("ipmi", BmcKind::Ipmi)];
    let kind = keys.optional_or("kind", BmcKind::default(), |f| f.one_of(&kind_choices));
    let user = keys.optional("user", Field::text);
    let password = keys.optional("password", rules::secret_reference);
    let fingerprint = keys.optional("fingerprint", rules::fingerprint);
    let ca_file = keys.optional("ca_file", rules::path);

    let legacy_ciphers = keys.optional_or("legacy_ciphers", false, Field::boolean);
    keys.finish();
    if fingerprint.is_some() && ca_file.is_some() {
        field.report("use only one of ca_file and fingerprint");
    }
    Some(Bmc { address: address?, kind, user, password, fingerprint, ca_file, legacy_ciphers })
}

fn decode_labels(field: &Field) -> Option<BTreeMap<String, String>> {
    let mut labels = BTreeMap::new();
    for (key, value) in field.entries()? {
        if !rules::is_label_key(key) {
            value.report("a label's key is 1 to 63 letters, digits, `-`, `_`, `.` and `/`");
        } else if let Some(label_value) = rules::label_value(&value) {
            labels.insert(key.to_owned(), label_value);
        }
    }
    Some(labels)
}
