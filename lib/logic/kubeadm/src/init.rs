//! Renders the configuration of `kubeadm init`.

use std::collections::BTreeSet;
use std::net::{Ipv6Addr, SocketAddr};

use platform::{Failover, Host, Platform, Role, Swap};
use serde_json::{Value, json};

use crate::address::{authority, node_address, primary_family};
use crate::api_version::{ApiVersion, flag_list};
use crate::error::invalid;
use crate::json_object::json_object;
use crate::registration::node_registration;
use crate::yaml_writer::to_yaml_documents;
use crate::{CertificateKey, ExtraConfig, Result, Token, api_server, failover};

/// Options of `kubeadm init` that are not in the platform document.
#[derive(Clone, Debug)]
pub struct InitOptions {
    /// The `apiVersion` of the configuration.
    pub api_version: ApiVersion,
    /// A DNS name to use as the API endpoint instead of the VIP.
    pub endpoint: Option<String>,
    /// Additional subject alternative names and addresses for the API server's certificate.
    pub extra_sans: Vec<String>,
    /// The socket of the container runtime.
    pub cri_socket: String,
    /// The image repository; `None` for that of the platform document, or else kubeadm's.
    pub image_repository: Option<String>,
    /// The key type of the certificates, such as `ECDSA-P256`.
    pub key_algorithm: Option<String>,
    /// Validity of certificates, in hours.
    pub certificate_validity_hours: Option<u32>,
    /// Validity of CA certificates, in hours.
    pub ca_validity_hours: Option<u32>,
    /// A directory of patches for the static pods.
    pub patches: Option<String>,
    /// kubeadm phases to skip.
    pub skip_phases: Vec<String>,
    /// TLS files for connecting to an external etcd.
    pub etcd: EtcdTlsFiles,
    /// Lifetime of the bootstrap token, in hours.
    pub token_ttl_hours: u32,
    /// The bootstrap token; `None` lets kubeadm generate one.
    pub token: Option<Token>,
    /// The key that encrypts the uploaded certificates; `None` lets kubeadm generate one.
    pub certificate_key: Option<CertificateKey>,
    /// Additional documents to merge into the configuration.
    pub extra_configs: Vec<ExtraConfig>,
    /// Whether secrets are replaced with asterisks.
    pub redact_secrets: bool,
}

/// Paths of the TLS files with which API servers connect to an external etcd.
#[derive(Clone, Debug)]
pub struct EtcdTlsFiles {
    /// Path of etcd's CA certificate.
    pub ca: String,
    /// Path of the API servers' client certificate.
    pub cert: String,
    /// Path of the client certificate's private key.
    pub key: String,
}

impl Default for InitOptions {
    fn default() -> Self {
        Self {
            api_version: ApiVersion::default(),
            endpoint: None,
            extra_sans: Vec::new(),
            cri_socket: "unix:///run/containerd/containerd.sock".into(),
            image_repository: None,
            key_algorithm: None,
            certificate_validity_hours: None,
            ca_validity_hours: None,
            patches: None,
            skip_phases: Vec::new(),
            // These are the paths in kubeadm's guide to external etcd.
            etcd: EtcdTlsFiles {
                ca: "/etc/kubernetes/pki/etcd/ca.crt".into(),
                cert: "/etc/kubernetes/pki/apiserver-etcd-client.crt".into(),
                key: "/etc/kubernetes/pki/apiserver-etcd-client.key".into(),
            },
            token_ttl_hours: 24,
            token: None,
            certificate_key: None,
            extra_configs: Vec::new(),
            redact_secrets: true,
        }
    }
}

/// Renders the kubeadm configuration for the first control plane.
///
/// # Errors
/// Fails if the host is not a control plane, a value is invalid, or an extra document conflicts with the
/// platform document.
pub fn render_init_config(platform: &Platform, host: &Host, options: &InitOptions) -> Result<String> {
    if !host.has_role(Role::ControlPlane) {
        let control_planes: Vec<_> = platform.control_planes().map(|host| host.name.as_str()).collect();
        return invalid(format!(
            "{} is not a control plane; the platform has {}",
            host.name,
            control_planes.join(", ")
        ));
    }

    if options.api_version == ApiVersion::V1Beta3
        && (options.key_algorithm.is_some()
            || options.certificate_validity_hours.is_some()
            || options.ca_validity_hours.is_some())
    {
        return invalid("v1beta3 supports neither key types nor certificate lifetimes");
    }

    options.api_version.check_supported(platform, host)?;
    let has_several_claims =
        platform.cluster.oidc.as_ref().is_some_and(|oidc| oidc.required_claims.len() > 1);
    if options.api_version == ApiVersion::V1Beta3 && has_several_claims {
        return invalid(
            "v1beta3 cannot repeat a flag, so cluster.oidc.required_claims can have only one claim",
        );
    }

    // Called only to validate the files' contents.
    api_server::api_server_files(&platform.cluster)?;
    Ok(to_yaml_documents(&build_documents(platform, host, options)?))
}

/// Builds the documents of the init configuration as JSON values, for a host of any role.
pub(crate) fn build_documents(platform: &Platform, host: &Host, options: &InitOptions) -> Result<Vec<Value>> {
    // The positions in `configs`.
    const INIT: usize = 0;
    const CLUSTER: usize = 1;
    const KUBELET: usize = 2;

    let mut configs = vec![
        init_configuration(platform, host, options)?,
        cluster_configuration(platform, options)?,
        kubelet_configuration(platform),
    ];
    for extra in &options.extra_configs {
        extra.merge_into(&mut configs)?;
    }

    let cluster = &platform.cluster;
    for (flags, document, pointer) in [
        (flag_list(&platform.node_settings(host).kubelet_flags), INIT, "/nodeRegistration/kubeletExtraArgs"),
        (api_server::flags(cluster), CLUSTER, "/apiServer/extraArgs"),
        (flag_list(&cluster.controller_manager.flags), CLUSTER, "/controllerManager/extraArgs"),
        (flag_list(&cluster.scheduler.flags), CLUSTER, "/scheduler/extraArgs"),
        (flag_list(&cluster.etcd.flags), CLUSTER, "/etcd/local/extraArgs"),
    ] {
        if let Some(Value::Array(merged_args)) = configs[document].pointer_mut(pointer) {
            api_server::merge_repeated_flags(&flags, merged_args)?;
        }
    }

    api_server::add_volumes(cluster, &mut configs[CLUSTER])?;
    if cluster.failover == Failover::Fast {
        failover::add_flags(&mut configs[CLUSTER], options.api_version);
        failover::add_kubelet_settings(&mut configs[KUBELET]);
    }
    Ok(configs)
}

fn init_configuration(platform: &Platform, host: &Host, options: &InitOptions) -> Result<Value> {
    let redact =
        |text: String, placeholder: &str| if options.redact_secrets { placeholder.to_owned() } else { text };
    let token = options.token.as_ref().map(|token| {
        let token_text = redact(token.reveal(), &format!("{}.****************", token.id()));
        json!([{
            "token": token_text,
            "ttl": format!("{}h0m0s", options.token_ttl_hours),
            "usages": ["signing", "authentication"],
            "groups": ["system:bootstrappers:kubeadm:default-node-token"],
        }])
    });

    let certificate_key = options
        .certificate_key
        .as_ref()
        .map(|certificate_key| json!(redact(certificate_key.reveal().to_owned(), &"*".repeat(64))));
    let mut skip_phases = options.skip_phases.clone();

    // v1beta3 has no `proxy.disabled`.
    if !platform.cluster.kube_proxy && options.api_version == ApiVersion::V1Beta3 {
        skip_phases.push("addon/kube-proxy".into());
    }

    Ok(json_object([
        ("apiVersion", Some(json!(options.api_version.name()))),
        ("kind", Some(json!("InitConfiguration"))),
        ("bootstrapTokens", token),
        ("certificateKey", certificate_key),
        (
            "localAPIEndpoint",
            Some(
                json!({"advertiseAddress": node_address(platform, host)?.to_string(), "bindPort": platform.network.api_port}),
            ),
        ),
        (
            "nodeRegistration",
            Some(node_registration(platform, host, &options.cri_socket, options.api_version)?),
        ),
        ("patches", options.patches.as_ref().map(|directory| json!({"directory": directory}))),
        ("skipPhases", (!skip_phases.is_empty()).then(|| json!(skip_phases))),
    ]))
}

fn cluster_configuration(platform: &Platform, options: &InitOptions) -> Result<Value> {
    let network = &platform.network;
    let join_subnets = |ipv4: Option<values::cidr::Cidr>, ipv6: Option<values::cidr::Cidr>| {
        [ipv4, ipv6].into_iter().flatten().map(|cidr| cidr.to_string()).collect::<Vec<_>>().join(",")
    };
    let hours = |hours: u32| json!(format!("{hours}h0m0s"));
    let cluster = &platform.cluster;
    let extra_args = |flags: &[(&str, String)]| {
        if flags.is_empty() { None } else { Some(options.api_version.extra_args(flags)) }
    };
    let component = |flags: &[(&str, String)]| extra_args(flags).map(|args| json!({"extraArgs": args}));
    let local_etcd = component(&flag_list(&cluster.etcd.flags)).map(|local| json!({"local": local}));

    Ok(json_object([
        ("apiVersion", Some(json!(options.api_version.name()))),
        ("kind", Some(json!("ClusterConfiguration"))),
        ("clusterName", Some(json!(platform.cluster.name))),
        ("kubernetesVersion", Some(json!(format!("v{}", platform.cluster.kubernetes)))),
        ("controlPlaneEndpoint", Some(json!(control_plane_endpoint(platform, options)?))),
        ("imageRepository", image_repository(platform, options)?.map(|repository| json!(repository))),
        ("encryptionAlgorithm", options.key_algorithm.as_ref().map(|kind| json!(kind))),
        ("certificateValidityPeriod", options.certificate_validity_hours.map(hours)),
        ("caCertificateValidityPeriod", options.ca_validity_hours.map(hours)),
        (
            "networking",
            Some(json!({
                "dnsDomain": network.dns_domain,
                "podSubnet": join_subnets(network.pod_cidr, network.pod_cidr6),
                "serviceSubnet": join_subnets(network.service_cidr, network.service_cidr6),
            })),
        ),
        (
            "apiServer",
            Some(json_object([
                ("certSANs", Some(json!(api_server_sans(platform, options)))),
                ("extraArgs", extra_args(&api_server::flags(cluster))),
            ])),
        ),
        (
            "controllerManager",
            component(
                &[node_cidr_mask_args(platform), flag_list(&cluster.controller_manager.flags)].concat(),
            ),
        ),
        ("scheduler", component(&flag_list(&cluster.scheduler.flags))),
        ("etcd", external_etcd(platform, options)?.or(local_etcd)),
        (
            "proxy",
            (!cluster.kube_proxy && options.api_version == ApiVersion::V1Beta4)
                .then(|| json!({"disabled": true})),
        ),
    ]))
}

fn image_repository<'a>(platform: &'a Platform, options: &'a InitOptions) -> Result<Option<&'a String>> {
    match (&platform.cluster.image_repository, &options.image_repository) {
        (Some(documented), Some(option)) if documented != option => {
            invalid(format!("--image-repository is {option}, but cluster.image_repository is {documented}"))
        }
        (documented, option) => Ok(documented.as_ref().or(option.as_ref())),
    }
}

/// Returns the `controlPlaneEndpoint`, which cannot be changed after the cluster is created.
///
/// # Errors
/// Fails if several control planes have no common address, or `options.endpoint` is not a bare name or
/// address.
pub fn control_plane_endpoint(platform: &Platform, options: &InitOptions) -> Result<String> {
    let port = platform.balanced_port();
    if let Some(name) = &options.endpoint
        && name.contains(':')
        && name.parse::<Ipv6Addr>().is_err()
    {
        return invalid(format!(
            "{name} is not just a name or address; the port comes from the platform: {port}"
        ));
    }

    if let Some((host, port)) = platform.api_endpoint()
        && options.endpoint.is_none()
    {
        return Ok(authority(host, port));
    }

    let vip = platform.vip(primary_family(platform)).map(|vip| vip.to_string());
    let extra = options.extra_configs.iter().find_map(ExtraConfig::endpoint);
    if vip.is_none()
        && options.endpoint.is_none()
        && let Some(endpoint) = extra
    {
        return Ok(endpoint.to_owned());
    }

    let sole_control_plane =
        platform.control_planes().next().filter(|_| platform.control_planes().count() == 1);
    let sole_address = sole_control_plane
        .map(|host| node_address(platform, host))
        .transpose()?
        .map(|address| address.to_string());
    match options.endpoint.clone().or(vip).or(sole_address) {
        Some(host) => Ok(authority(&host, port)),
        None => invalid("several control planes need one address: set network.vips or network.api_endpoint"),
    }
}

/// Returns the subject alternative names of the API server's certificate: every name and address by which an
/// operator may connect.
fn api_server_sans(platform: &Platform, options: &InitOptions) -> Vec<String> {
    let vips = platform.all_vips().map(|vip| vip.to_string());
    // Include the fully qualified names, which hosts-render writes to /etc/hosts.
    let control_planes = platform.control_planes().flat_map(|host| platform.hosts_lines(host));
    let control_planes =
        control_planes.flat_map(|line| line.names.into_iter().chain([line.address.to_string()]));
    let api_names = platform.api_hosts_lines().flat_map(|line| line.names);
    let configured_names = platform
        .network
        .api_name
        .iter()
        .chain(&options.endpoint)
        .chain(&options.extra_sans)
        .chain(&platform.cluster.api_server.extra_names)
        .cloned();

    let mut seen_names = BTreeSet::new();
    vips.chain(control_planes)
        .chain(api_names)
        .chain(configured_names)
        .chain(platform.api_endpoint().map(|(host, _)| host.to_owned()))
        .filter(|name| seen_names.insert(name.clone()))
        .collect()
}

fn node_cidr_mask_args(platform: &Platform) -> Vec<(&'static str, String)> {
    let network = &platform.network;
    let ipv4_mask = network.node_mask.to_string();
    let ipv6_mask = network.node_mask6.to_string();
    match (network.pod_cidr, network.pod_cidr6) {
        (Some(_), Some(_)) => {
            vec![("node-cidr-mask-size-ipv4", ipv4_mask), ("node-cidr-mask-size-ipv6", ipv6_mask)]
        }
        (None, Some(_)) => vec![("node-cidr-mask-size", ipv6_mask)],
        _ => vec![("node-cidr-mask-size", ipv4_mask)],
    }
}

/// Returns the `etcd.external` section, or `None` if etcd is stacked on the control planes.
fn external_etcd(platform: &Platform, options: &InitOptions) -> Result<Option<Value>> {
    let members: Vec<_> =
        platform.with_role(Role::Etcd).filter(|host| !host.has_role(Role::ControlPlane)).collect();
    if members.is_empty() {
        return Ok(None);
    }

    let endpoints = members
        .iter()
        .map(|host| Ok(format!("https://{}", SocketAddr::new(node_address(platform, host)?, 2379))));
    let endpoints = endpoints.collect::<Result<Vec<_>>>()?;
    let EtcdTlsFiles { ca, cert, key } = &options.etcd;
    Ok(Some(json!({"external": {"endpoints": endpoints, "caFile": ca, "certFile": cert, "keyFile": key}})))
}

/// Builds the `KubeletConfiguration` that kubeadm gives to every kubelet.
fn kubelet_configuration(platform: &Platform) -> Value {
    let swap = match platform.cluster.swap {
        Swap::Off => None,
        Swap::NoSwap => Some("NoSwap"),
        Swap::LimitedSwap => Some("LimitedSwap"),
    };
    json_object([
        ("apiVersion", Some(json!("kubelet.config.k8s.io/v1beta1"))),
        ("kind", Some(json!("KubeletConfiguration"))),
        ("cgroupDriver", Some(json!("systemd"))),
        ("maxPods", Some(json!(platform.cluster.max_pods))),
        ("failSwapOn", Some(json!(swap.is_none()))),
        ("serverTLSBootstrap", platform.cluster.kubelet_certificates.map(|_| json!(true))),
        ("memorySwap", swap.map(|behaviour| json!({"swapBehavior": behaviour}))),
    ])
}

#[cfg(test)]
mod tests;
