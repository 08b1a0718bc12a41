//! The settings that kubeadm writes on its own, as its phases print them for Kubernetes 1.34.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use serde_json::Value;

use super::settings::{
    ADDON_PREFIX, UPLOADED_KUBELET_PREFIX, UPLOADED_NAMES, array_items, is_zero, parse_extra_args, value_text,
};
use super::{Settings, Source};

pub(super) const DEFAULT_PKI_DIR: &str = "/etc/kubernetes/pki";

// `{pki}` stands for `certificatesDir`.
const API_SERVER_DEFAULTS: &[(&str, &str)] = &[
    ("--allow-privileged", "true"),
    ("--authorization-mode", "Node,RBAC"),
    ("--client-ca-file", "{pki}/ca.crt"),
    ("--enable-admission-plugins", "NodeRestriction"),
    ("--enable-bootstrap-token-auth", "true"),
    ("--etcd-cafile", "{pki}/etcd/ca.crt"),
    ("--etcd-certfile", "{pki}/apiserver-etcd-client.crt"),
    ("--etcd-keyfile", "{pki}/apiserver-etcd-client.key"),
    ("--kubelet-client-certificate", "{pki}/apiserver-kubelet-client.crt"),
    ("--kubelet-client-key", "{pki}/apiserver-kubelet-client.key"),
    ("--kubelet-preferred-address-types", "InternalIP,ExternalIP,Hostname"),
    ("--proxy-client-cert-file", "{pki}/front-proxy-client.crt"),
    ("--proxy-client-key-file", "{pki}/front-proxy-client.key"),
    ("--requestheader-allowed-names", "front-proxy-client"),
    ("--requestheader-client-ca-file", "{pki}/front-proxy-ca.crt"),
    ("--requestheader-extra-headers-prefix", "X-Remote-Extra-"),
    ("--requestheader-group-headers", "X-Remote-Group"),
    ("--requestheader-username-headers", "X-Remote-User"),
    ("--service-account-key-file", "{pki}/sa.pub"),
    ("--service-account-signing-key-file", "{pki}/sa.key"),
    ("--tls-cert-file", "{pki}/apiserver.crt"),
    ("--tls-private-key-file", "{pki}/apiserver.key"),
];
const CONTROLLER_MANAGER_DEFAULTS: &[(&str, &str)] = &[
    ("--allocate-node-cidrs", "true"),
    ("--authentication-kubeconfig", "/etc/kubernetes/controller-manager.conf"),
    ("--authorization-kubeconfig", "/etc/kubernetes/controller-manager.conf"),
    ("--bind-address", "127.0.0.1"),
    ("--client-ca-file", "{pki}/ca.crt"),
    ("--controllers", "*,bootstrapsigner,tokencleaner"),
    ("--kubeconfig", "/etc/kubernetes/controller-manager.conf"),
    ("--leader-elect", "true"),
    ("--requestheader-client-ca-file", "{pki}/front-proxy-ca.crt"),
    ("--root-ca-file", "{pki}/ca.crt"),
    ("--service-account-private-key-file", "{pki}/sa.key"),
    ("--use-service-account-credentials", "true"),
];
const SCHEDULER_DEFAULTS: &[(&str, &str)] = &[
    ("--authentication-kubeconfig", "/etc/kubernetes/scheduler.conf"),
    ("--authorization-kubeconfig", "/etc/kubernetes/scheduler.conf"),
    ("--bind-address", "127.0.0.1"),
    ("--kubeconfig", "/etc/kubernetes/scheduler.conf"),
    ("--leader-elect", "true"),
];
const ETCD_DEFAULTS: &[(&str, &str)] = &[
    ("--cert-file", "{pki}/etcd/server.crt"),
    ("--client-cert-auth", "true"),
    ("--data-dir", "/var/lib/etcd"),
    ("--key-file", "{pki}/etcd/server.key"),
    ("--peer-cert-file", "{pki}/etcd/peer.crt"),
    ("--peer-client-cert-auth", "true"),
    ("--peer-key-file", "{pki}/etcd/peer.key"),
    ("--peer-trusted-ca-file", "{pki}/etcd/ca.crt"),
    ("--snapshot-count", "10000"),
    ("--trusted-ca-file", "{pki}/etcd/ca.crt"),
];
const KUBELET_DEFAULTS: &[(&str, &str)] = &[
    ("authentication.anonymous.enabled", "false"),
    ("authentication.webhook.enabled", "true"),
    ("authentication.x509.clientCAFile", "{pki}/ca.crt"),
    ("authorization.mode", "Webhook"),
    ("healthzBindAddress", "127.0.0.1"),
    ("healthzPort", "10248"),
    ("rotateCertificates", "true"),
    ("staticPodPath", "/etc/kubernetes/manifests"),
];
const CLUSTER_DEFAULTS: &[(&str, &str)] = &[
    ("caCertificateValidityPeriod", "87600h0m0s"),
    ("certificateValidityPeriod", "8760h0m0s"),
    ("certificatesDir", DEFAULT_PKI_DIR),
];

/// Returns the settings that kubeadm defaults, or derives from a `ClusterConfiguration` and the node's
/// address.
pub(super) fn implied_settings(source: Source, cluster: &Value, address: IpAddr) -> Settings {
    let default_table = match source {
        Source::ApiServer => API_SERVER_DEFAULTS,
        Source::ControllerManager => CONTROLLER_MANAGER_DEFAULTS,
        Source::Scheduler => SCHEDULER_DEFAULTS,
        Source::Etcd => ETCD_DEFAULTS,
        Source::KubeletConfig => KUBELET_DEFAULTS,
        Source::ClusterConfig => CLUSTER_DEFAULTS,
        _ => &[],
    };

    let pki = cluster["certificatesDir"].as_str().unwrap_or(DEFAULT_PKI_DIR);
    let mut settings: Settings =
        default_table.iter().map(|(name, value)| ((*name).to_owned(), value.replace("{pki}", pki))).collect();
    let derived_pairs = derived_settings(source, cluster, address).into_iter();
    settings.extend(derived_pairs.map(|(name, value)| (name.to_owned(), value)));
    if parse_extra_args(&cluster["apiServer"]["extraArgs"]).contains_key("--authorization-config") {
        settings.remove("--authorization-mode");
    }
    settings
}

fn derived_settings(source: Source, cluster: &Value, address: IpAddr) -> Vec<(&'static str, String)> {
    let loopback: IpAddr =
        if address.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
    let url = |address: IpAddr, port: u16| format!("https://{}", SocketAddr::new(address, port));
    let networking = &cluster["networking"];
    let etcd = &cluster["etcd"];

    match source {
        Source::ApiServer => {
            let issuer = format!("https://kubernetes.default.svc.{}", value_text(&networking["dnsDomain"]));
            let mut flags = vec![("--service-account-issuer", issuer)];
            if let Some(external) = etcd.get("external") {
                let servers: Vec<_> = array_items(&external["endpoints"]).iter().map(value_text).collect();
                flags.extend([
                    ("--etcd-servers", servers.join(",")),
                    ("--etcd-cafile", value_text(&external["caFile"])),
                    ("--etcd-certfile", value_text(&external["certFile"])),
                    ("--etcd-keyfile", value_text(&external["keyFile"])),
                ]);
            } else {
                let advertised_urls =
                    parse_extra_args(&etcd["local"]["extraArgs"]).remove("--advertise-client-urls");
                flags.push(("--etcd-servers", advertised_urls.unwrap_or_else(|| url(loopback, 2379))));
            }

            flags
        }
        Source::ControllerManager => {
            vec![("--service-cluster-ip-range", value_text(&networking["serviceSubnet"]))]
        }
        Source::Etcd => vec![
            ("--advertise-client-urls", url(address, 2379)),
            ("--initial-advertise-peer-urls", url(address, 2380)),
            ("--listen-client-urls", format!("{},{}", url(loopback, 2379), url(address, 2379))),
            ("--listen-metrics-urls", format!("http://{}", SocketAddr::new(loopback, 2381))),
            ("--listen-peer-urls", url(address, 2380)),
        ],
        Source::KubeletConfig => {
            let dns = cluster_dns(&value_text(&networking["serviceSubnet"]))
                .map(|dns| ("clusterDNS", dns.to_string()));
            dns.into_iter().chain([("clusterDomain", value_text(&networking["dnsDomain"]))]).collect()
        }
        Source::KubeProxy => vec![("clusterCIDR", value_text(&networking["podSubnet"]))],
        _ => Vec::new(),
    }
}

/// Returns the cluster DNS address: the tenth address of the first service network.
fn cluster_dns(service_subnets: &str) -> Option<IpAddr> {
    let first_subnet: values::cidr::Cidr = service_subnets.split(',').next()?.parse().ok()?;
    Some(match first_subnet.address() {
        IpAddr::V4(address) => Ipv4Addr::from(u32::from(address).checked_add(10)?).into(),
        IpAddr::V6(address) => Ipv6Addr::from(u128::from(address).checked_add(10)?).into(),
    })
}

/// Returns whether a setting is expected although the documents do not specify it: kubeadm writes it
/// depending on its version or the host, or another component owns it.
pub(super) fn is_incidental(source: Source, name: &str, value: &str) -> bool {
    if let Some(volume) = name.strip_prefix("volume ") {
        return is_builtin_volume(volume, value);
    }
    if let Some(variable) = name.strip_prefix("env ") {
        return variable.to_lowercase().ends_with("_proxy");
    }

    // A file that the documents do not specify is the user's, whose flag is compared.
    if name.starts_with("file ") {
        return true;
    }

    match source {
        Source::ApiServer | Source::Scheduler => name.starts_with("image"),
        // Both flags are empty if the CA's key is stored elsewhere.
        Source::ControllerManager => {
            name.starts_with("image")
                || (matches!(name, "--cluster-signing-cert-file" | "--cluster-signing-key-file")
                    && matches!(value.rsplit('/').next(), Some("" | "ca.crt" | "ca.key")))
        }
        Source::Etcd => {
            name.starts_with("image")
                || matches!(
                    (name.replace("experimental-", "").as_str(), value),
                    ("--name" | "--initial-cluster" | "--initial-cluster-state", _)
                        | ("--initial-corrupt-check", "true")
                        | ("--feature-gates", "InitialCorruptCheck=true")
                        | ("--watch-progress-notify-interval", "5s")
                )
        }
        Source::KubeletFlags => {
            matches!(name, "--hostname-override" | "--pod-infra-container-image" | "--register-with-taints")
        }
        Source::KubeletConfig => is_zero(value) || name == "resolvConf",
        Source::KubeProxy => {
            is_zero(value)
                || value == "false"
                || matches!(name, "bindAddress" | "clientConnection.kubeconfig")
        }
        Source::ClusterConfig => name.ends_with(".disabled"),
        // Of the other names, only those of the components' flags, volumes and variables have a space.
        Source::UploadedConfig => {
            let prefixes = [UPLOADED_KUBELET_PREFIX, ADDON_PREFIX, &format!("{UPLOADED_NAMES} name ")];
            !name.contains(' ') || prefixes.iter().any(|prefix| name.starts_with(prefix))
        }
        Source::Node => name != "taint node-role.kubernetes.io/control-plane:NoSchedule",
        Source::Options => false,
        Source::Version | Source::Membership | Source::Certificates => true,
    }
}

/// Returns whether a mount, as `HOST_PATH:PATH…`, is one of kubeadm's. Those have the same path on both sides.
fn is_builtin_volume(name: &str, mount: &str) -> bool {
    let mut paths = mount.split(" (").next().unwrap_or_default().split(':');
    let Some(path) = paths.next().filter(|host_path| paths.next() == Some(host_path)) else { return false };
    match name {
        "ca-certs" => path == "/etc/ssl/certs",
        "etc-ca-certificates"
        | "etc-pki"
        | "etc-pki-ca-trust"
        | "etc-pki-tls-certs"
        | "usr-local-share-ca-certificates"
        | "usr-share-ca-certificates" => path.replace('/', "-") == format!("-{name}"),
        _ => {
            matches!(name, "etcd-data" | "flexvolume-dir" | "k8s-certs" | "kubeconfig")
                || name.starts_with("etcd-certs")
        }
    }
}

/// Returns whether `value` is the value that a setting has when it is absent.
pub(super) fn is_default(source: Source, name: &str, value: &str) -> bool {
    // These fields are not pointers in Go, so kubeadm omits their zero value.
    const OMITTED_IF_ZERO: [&str; 11] = [
        "enableContentionProfiling",
        "eventBurst",
        "evictionMaxPodGracePeriod",
        "kernelMemcgNotification",
        "kubeAPIBurst",
        "podsPerCore",
        "protectKernelDefaults",
        "readOnlyPort",
        "registryBurst",
        "runOnce",
        "serverTLSBootstrap",
    ];

    if let Some(field) = name.strip_prefix(UPLOADED_KUBELET_PREFIX) {
        return is_default(Source::KubeletConfig, field, value);
    }

    let is_unset = is_zero(value) || value == "false";
    match (source, name.rsplit(' ').next().unwrap_or(name), value) {
        (_, "--node-cidr-mask-size" | "--node-cidr-mask-size-ipv4", "24")
        | (_, "--node-cidr-mask-size" | "--node-cidr-mask-size-ipv6", "64")
        | (Source::KubeProxy, "mode", "iptables")
        | (Source::KubeletConfig, "maxPods", "110")
        | (Source::KubeletConfig, "failSwapOn", "true") => true,
        (Source::KubeletConfig, ..) => {
            (value.is_empty() && name != "resolvConf") || (is_unset && OMITTED_IF_ZERO.contains(&name))
        }
        (Source::KubeProxy, ..) => value.is_empty(),
        (Source::ClusterConfig, ..) => is_unset && !name.starts_with("featureGates."),
        _ => false,
    }
}
