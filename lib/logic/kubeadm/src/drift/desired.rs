//! The settings that the documents ask of one node.

use std::collections::BTreeMap;
use std::net::IpAddr;

use platform::{Host, Platform, Role};
use serde_json::Value;

use super::settings::{self, PRESENT, certificate_name, flatten, items, text};
use super::{Section, Settings, Source, defaults};
use crate::document::{address, authority};
use crate::{Credentials, Extra, Init, Result, Site, Verb, init};

pub(super) const API_CERTIFICATE: &str = "apiserver.crt";

/// The settings that the documents ask of one node.
#[derive(Clone, Debug)]
pub struct Desired {
    /// The command that compares.
    pub(super) verb: Verb,
    pub(super) sections: BTreeMap<Source, Section>,
    /// False if the cluster may have been created with more settings than these documents have.
    pub(super) is_complete: bool,
    pub(super) has_patches: bool,
    /// Endpoints that are as good as the configured one.
    pub(super) endpoint_aliases: Vec<String>,
    /// All names that a new API server certificate would be issued for.
    pub(super) certificate_names: Vec<String>,
    pub(super) certificates_dir: String,
}

impl Desired {
    /// The settings of a control plane, as `kubeadm init` would make them.
    ///
    /// # Errors
    /// Fails if the documents contradict each other, or the node's files cannot be read.
    pub fn of_init(platform: &Platform, host: &Host, options: &Init, site: &Site) -> Result<Self> {
        // The other control planes never saw the first one's own configuration.
        let options = if site.was_joined()? { cluster_wide(options) } else { options.clone() };
        Self::new(Verb::Init, platform, host, &options, site)
    }

    /// The settings of a node, as `kubeadm join` would make them in a cluster created with `options`.
    ///
    /// # Errors
    /// Fails if the documents contradict each other, or the node's files cannot be read.
    pub fn of_join(
        platform: &Platform,
        host: &Host,
        options: &Init,
        credentials: Option<&Credentials>,
        site: &Site,
    ) -> Result<Self> {
        let mut options = cluster_wide(options);
        // Several control planes without a virtual address are behind a balancer that only the cluster knows.
        let is_endpoint_known = options.endpoint.is_some() || init::endpoint(platform, &options).is_ok();
        if !is_endpoint_known {
            options.endpoint = Some(host.name.clone());
        }
        let mut desired = Self::new(Verb::Join, platform, host, &options, site)?;
        desired.is_complete = !options.extra.is_empty();
        desired.sections.retain(|source, _| !source.is_in_api());
        let membership = &mut desired.sections.entry(Source::Membership).or_default().explicit;
        if !is_endpoint_known {
            membership.remove("endpoint");
        }
        if let Some(credentials) = credentials {
            membership.insert("CA".into(), credentials.ca_cert_hash.clone());
            if platform.network.vips.is_empty()
                || credentials.endpoint.parse::<std::net::SocketAddr>().is_err()
            {
                desired.endpoint_aliases.push(credentials.endpoint.clone());
            }
        }
        // The names in the certificate come from the cluster's configuration; kubeadm-init compares them.
        desired.sections.remove(&Source::Certificates);
        Ok(desired)
    }

    fn new(verb: Verb, platform: &Platform, host: &Host, options: &Init, site: &Site) -> Result<Self> {
        let documents = init::configurations(platform, host, options)?;
        let of_kind =
            |kind: &str| documents.iter().find(|found| found["kind"] == kind).unwrap_or(&Value::Null);
        let (node, cluster) = (of_kind("InitConfiguration"), of_kind("ClusterConfiguration"));
        let registration = &node["nodeRegistration"];
        let address = address(platform, host)?;

        let version = host.kubernetes.as_ref().unwrap_or(&platform.cluster.kubernetes);
        let mut kubelet_flags = settings::extra_args(&registration["kubeletExtraArgs"]);
        kubelet_flags.insert("--container-runtime-endpoint".into(), socket(&options.socket));
        let membership =
            [("endpoint", &cluster["controlPlaneEndpoint"]), ("node name", &registration["name"])];
        let mut explicit = BTreeMap::from([
            (Source::Version, Settings::from([("version".into(), version.clone())])),
            (Source::Membership, present(membership)),
            (Source::KubeletFlags, kubelet_flags),
            (Source::KubeletConfig, flatten(of_kind("KubeletConfiguration"))),
            (Source::Options, untraceable(node, site)?),
        ]);
        if host.has_role(Role::ControlPlane) {
            let (uploaded, others) = settings::cluster_configuration(cluster);
            explicit.extend(static_pods(node, cluster));
            explicit.extend([
                (Source::Certificates, certificates(platform, cluster, address)),
                (Source::KubeProxy, flatten(of_kind("KubeProxyConfiguration"))),
                (Source::ClusterConfig, others),
                (Source::UploadedConfig, uploaded),
                (Source::Node, node_object(registration)),
            ]);
        }
        let section = |(source, explicit)| {
            (source, Section { explicit, implied: defaults::implied(source, cluster, address) })
        };
        let mut sections: BTreeMap<_, _> = explicit.into_iter().map(section).collect();
        if let Some(certificates) = sections.get_mut(&Source::Certificates) {
            let own = platform.hosts_lines(host).flat_map(|line| line.names);
            certificates.implied.extend(own.map(|name| certificate_name(API_CERTIFICATE, &name)));
        }
        let api_names =
            platform.api_hosts_lines().flat_map(|line| line.names).filter(|_| options.endpoint.is_none());
        Ok(Self {
            verb,
            sections,
            is_complete: true,
            has_patches: node["patches"]["directory"].is_string(),
            endpoint_aliases: api_names.map(|name| authority(&name, platform.balanced_port())).collect(),
            certificate_names: items(&cluster["apiServer"]["certSANs"]).iter().map(text).collect(),
            certificates_dir: cluster["certificatesDir"].as_str().unwrap_or(defaults::PKI).to_owned(),
        })
    }
}

fn cluster_wide(options: &Init) -> Init {
    let extra: Vec<Extra> =
        options.extra.iter().filter(|extra| !extra.is("InitConfiguration")).cloned().collect();
    Init { extra, skip_phases: Vec::new(), ..options.clone() }
}

/// The settings whose value is not null.
fn present<const N: usize>(settings: [(&str, &Value); N]) -> Settings {
    let present = settings.into_iter().filter(|(_, value)| !value.is_null());
    present.map(|(name, value)| (name.to_owned(), text(value))).collect()
}

/// kubeadm adds the scheme to a bare path, and /var/run is a link to /run.
fn socket(url: &str) -> String {
    let url = if url.contains("://") { url.to_owned() } else { format!("unix://{url}") };
    url.replace("unix:///var/run/", "unix:///run/")
}

fn static_pods(node: &Value, cluster: &Value) -> Vec<(Source, Settings)> {
    let (endpoint, networking) = (&node["localAPIEndpoint"], &cluster["networking"]);
    let (repository, etcd) = (&cluster["imageRepository"], &cluster["etcd"]["local"]);
    let api_server = present([
        ("image repository", repository),
        ("--advertise-address", &endpoint["advertiseAddress"]),
        ("--secure-port", &endpoint["bindPort"]),
        ("--service-cluster-ip-range", &networking["serviceSubnet"]),
    ]);
    let controller_manager = present([
        ("image repository", repository),
        ("--cluster-cidr", &networking["podSubnet"]),
        ("--cluster-name", &cluster["clusterName"]),
    ]);
    let mut pods = vec![
        (Source::ApiServer, api_server, &cluster["apiServer"]),
        (Source::ControllerManager, controller_manager, &cluster["controllerManager"]),
        (Source::Scheduler, present([("image repository", repository)]), &cluster["scheduler"]),
    ];
    if cluster["etcd"]["external"].is_null() {
        let settings = present([
            ("image repository", etcd.get("imageRepository").unwrap_or(repository)),
            ("image tag", &etcd["imageTag"]),
            ("--data-dir", &etcd["dataDir"]),
        ]);
        pods.push((Source::Etcd, settings, etcd));
    }
    let with_extras = |(source, mut settings, component): (Source, Settings, &Value)| {
        settings.extend(settings::component(component));
        (source, settings)
    };
    pods.into_iter().map(with_extras).collect()
}

/// The names of other control planes are not required: no client reaches this node by them.
fn certificates(platform: &Platform, cluster: &Value, address: IpAddr) -> Settings {
    let lines = platform.control_planes().flat_map(|host| platform.hosts_lines(host));
    let of_hosts: Vec<_> =
        lines.flat_map(|line| line.names.into_iter().chain([line.address.to_string()])).collect();
    let names =
        items(&cluster["apiServer"]["certSANs"]).iter().map(text).filter(|name| !of_hosts.contains(name));
    let names = names.chain([address.to_string()]);
    let mut settings: Settings = names.map(|name| certificate_name(API_CERTIFICATE, &name)).collect();
    for (file, field) in [("etcd/server.crt", "serverCertSANs"), ("etcd/peer.crt", "peerCertSANs")] {
        let names = items(&cluster["etcd"]["local"][field]).iter();
        settings.extend(names.map(|name| certificate_name(file, &text(name))));
    }
    if let Some(algorithm) = cluster["encryptionAlgorithm"].as_str() {
        settings.insert(format!("{API_CERTIFICATE} key"), algorithm.to_lowercase());
    }
    settings
}

/// The taints and labels that a control plane registers with.
fn node_object(registration: &Value) -> Settings {
    let mut settings: Settings = match registration.get("taints") {
        Some(taints) => items(taints).iter().map(settings::taint).collect(),
        None => [("taint node-role.kubernetes.io/control-plane:NoSchedule".into(), PRESENT.into())].into(),
    };
    let flags = settings::extra_args(&registration["kubeletExtraArgs"]);
    let labels = flags.get("--node-labels").into_iter().flat_map(|labels| labels.split(','));
    let labels = labels.filter_map(|label| label.split_once('='));
    settings.extend(labels.map(|(key, value)| (format!("label {key}"), value.to_owned())));
    settings
}

/// Skipped add-ons, and the digest of each patch.
fn untraceable(node: &Value, site: &Site) -> Result<Settings> {
    let skipped = items(&node["skipPhases"]).iter().map(text).filter(|phase| phase.starts_with("addon"));
    let mut settings: Settings =
        skipped.map(|phase| (format!("--skip-phases {phase}"), PRESENT.into())).collect();
    if let Some(directory) = node["patches"]["directory"].as_str() {
        for name in site.list(directory)? {
            if let Some(patch) = site.read(&format!("{directory}/{name}"))? {
                let digest = files::sha256_hex(patch.as_bytes());
                settings.insert(format!("patch {name}"), format!("sha256:{}", &digest[..12]));
            }
        }
    }
    Ok(settings)
}
