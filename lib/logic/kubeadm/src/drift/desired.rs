//! Computes the settings that the documents specify for one node.

use std::collections::BTreeMap;
use std::net::IpAddr;

use platform::{Host, Platform, Role};
use serde_json::Value;

use super::settings::{self, PRESENT, array_items, flatten, san_setting, value_text};
use super::{Settings, Source, SourceSettings, defaults};
use crate::address::{authority, node_address};
use crate::{Credentials, ExtraConfig, InitOptions, NodeRoot, Operation, Result, init};

pub(super) const API_CERTIFICATE: &str = "apiserver.crt";

/// The settings that the documents specify for one node.
#[derive(Clone, Debug)]
pub struct DesiredSettings {
    /// The kubeadm subcommand that these settings are for.
    pub(super) operation: Operation,
    pub(super) sections: BTreeMap<Source, SourceSettings>,
    /// Settings that the baseline records for later comparisons, but that this operation does not compare.
    pub(super) recorded_sections: BTreeMap<Source, SourceSettings>,
    documents: Vec<Value>,
    /// False if the cluster may have been created with more settings than these documents have.
    pub(super) is_complete: bool,
    pub(super) has_patches: bool,
    /// Endpoints that are equivalent to the configured one.
    pub(super) endpoint_aliases: Vec<String>,
    /// Endpoints that serve too, and from which a node can move to the configured one.
    pub(super) extra_endpoints: Vec<String>,
    /// All names that a new API server certificate would be issued for.
    pub(super) certificate_names: Vec<String>,
    pub(super) certificates_dir: String,
}

impl DesiredSettings {
    /// Returns the settings that `kubeadm init` would give a control plane.
    ///
    /// # Errors
    /// Fails if the documents contradict each other, or the node's files cannot be read.
    pub fn for_init(
        platform: &Platform,
        host: &Host,
        options: &InitOptions,
        node: &NodeRoot,
    ) -> Result<Self> {
        // Control planes that joined never received the first one's `InitConfiguration`.
        let options = if node.was_joined()? { cluster_wide_options(options, node) } else { options.clone() };
        Self::new(Operation::Init, platform, host, &options, node)
    }

    /// Returns the settings that `kubeadm join` would give a node of a cluster created with `options`.
    ///
    /// # Errors
    /// Fails if the documents contradict each other, or the node's files cannot be read.
    pub fn for_join(
        platform: &Platform,
        host: &Host,
        options: &InitOptions,
        credentials: Option<&Credentials>,
        node: &NodeRoot,
    ) -> Result<Self> {
        let mut options = cluster_wide_options(options, node);
        // Several control planes without a VIP are behind an external balancer, whose address is not in the
        // documents.
        let is_endpoint_known =
            options.endpoint.is_some() || init::control_plane_endpoint(platform, &options).is_ok();
        if !is_endpoint_known {
            options.endpoint = Some(host.name.clone());
        }

        let mut desired_settings = Self::new(Operation::Join, platform, host, &options, node)?;
        desired_settings.is_complete = !options.extra_configs.is_empty();

        // The names in the certificate and the API's objects come from the cluster; kubeadm-init compares them.
        (desired_settings.recorded_sections, desired_settings.sections) =
            std::mem::take(&mut desired_settings.sections)
                .into_iter()
                .partition(|(source, _)| source.is_in_api() || *source == Source::Certificates);

        let membership = &mut desired_settings.sections.entry(Source::Membership).or_default().explicit;
        if !is_endpoint_known {
            membership.remove("endpoint");
        }

        if let Some(credentials) = credentials {
            membership.insert("CA".into(), credentials.ca_cert_hash.clone());
            if platform.network.vips.is_empty()
                || credentials.endpoint.parse::<std::net::SocketAddr>().is_err()
            {
                desired_settings.endpoint_aliases.push(credentials.endpoint.clone());
            }
        }
        Ok(desired_settings)
    }

    /// Returns the documents of `kubeadm init` that have these settings, for a node of any role.
    pub fn documents(&self) -> &[Value] {
        &self.documents
    }

    /// Returns the value that the documents specify for a setting.
    pub fn explicit(&self, source: Source, name: &str) -> Option<&str> {
        self.sections.get(&source)?.explicit.get(name).map(String::as_str)
    }

    /// Returns the directory of kubeadm's certificates.
    pub fn certificates_dir(&self) -> &str {
        &self.certificates_dir
    }

    fn new(
        operation: Operation,
        platform: &Platform,
        host: &Host,
        options: &InitOptions,
        node: &NodeRoot,
    ) -> Result<Self> {
        let documents = init::build_documents(platform, host, options)?;
        let find_kind =
            |kind: &str| documents.iter().find(|document| document["kind"] == kind).unwrap_or(&Value::Null);
        let init_config = find_kind("InitConfiguration");
        let cluster = find_kind("ClusterConfiguration");
        let registration = &init_config["nodeRegistration"];
        let address = node_address(platform, host)?;

        let version = host.kubernetes.as_ref().unwrap_or(&platform.cluster.kubernetes);
        let mut kubelet_flags = settings::parse_extra_args(&registration["kubeletExtraArgs"]);
        kubelet_flags
            .insert("--container-runtime-endpoint".into(), normalize_socket_url(&options.cri_socket));

        let membership =
            [("endpoint", &cluster["controlPlaneEndpoint"]), ("node name", &registration["name"])];
        let mut explicit_by_source = BTreeMap::from([
            (Source::Version, Settings::from([("version".into(), version.clone())])),
            (Source::Membership, non_null_settings(membership)),
            (Source::KubeletFlags, kubelet_flags),
            (Source::KubeletConfig, flatten(find_kind("KubeletConfiguration"))),
            (Source::Options, unobservable_settings(init_config, node)?),
        ]);

        if host.has_role(Role::ControlPlane) {
            let (mut uploaded_settings, api_only_settings) = settings::split_cluster_configuration(cluster);
            uploaded_settings
                .extend(settings::uploaded_kubelet_settings(&explicit_by_source[&Source::KubeletConfig]));

            let shared_names = shared_certificate_names(platform, cluster).into_iter();
            uploaded_settings.extend(shared_names.map(|name| san_setting(settings::UPLOADED_NAMES, &name)));
            uploaded_settings.extend(addon_settings(cluster));
            explicit_by_source.extend(static_pod_settings(init_config, cluster));

            let proxy_config = if platform.cluster.kube_proxy {
                Some(flatten(find_kind("KubeProxyConfiguration")))
            } else {
                None
            };

            let files = crate::api_server_files(&platform.cluster)?;
            let file_settings = files.iter().map(|(path, content)| settings::file_setting(path, content));
            explicit_by_source.entry(Source::ApiServer).or_default().extend(file_settings);

            explicit_by_source.extend([
                (Source::Certificates, certificate_settings(platform, cluster, address)),
                (Source::KubeProxy, proxy_config.unwrap_or_default()),
                (Source::ClusterConfig, api_only_settings),
                (Source::UploadedConfig, uploaded_settings),
                (Source::Node, node_object_settings(registration)),
            ]);
        }

        let section = |(source, explicit)| {
            let implied = defaults::implied_settings(source, cluster, address);
            (source, SourceSettings { explicit, implied })
        };

        let mut sections: BTreeMap<_, _> = explicit_by_source.into_iter().map(section).collect();
        if let Some(certificates) = sections.get_mut(&Source::Certificates) {
            let own_names = platform.hosts_lines(host).flat_map(|line| line.names);
            certificates.implied.extend(own_names.map(|name| san_setting(API_CERTIFICATE, &name)));
        }
        if let Some(uploaded) = sections.get_mut(&Source::UploadedConfig) {
            let names = array_items(&cluster["apiServer"]["certSANs"]).iter();
            uploaded
                .implied
                .extend(names.map(|name| san_setting(settings::UPLOADED_NAMES, &value_text(name))));
        }

        let api_names =
            platform.api_hosts_lines().flat_map(|line| line.names).filter(|_| options.endpoint.is_none());
        let extra_vips =
            platform.network.extra_vips.iter().filter(|_| platform.network.api_endpoint.is_none());

        Ok(Self {
            operation,
            sections,
            recorded_sections: BTreeMap::new(),
            documents: documents.clone(),
            is_complete: true,
            has_patches: init_config["patches"]["directory"].is_string(),
            endpoint_aliases: api_names.map(|name| authority(&name, platform.balanced_port())).collect(),
            extra_endpoints: extra_vips
                .map(|vip| authority(&vip.to_string(), platform.balanced_port()))
                .collect(),
            certificate_names: array_items(&cluster["apiServer"]["certSANs"])
                .iter()
                .map(value_text)
                .collect(),
            certificates_dir: cluster["certificatesDir"]
                .as_str()
                .unwrap_or(defaults::DEFAULT_PKI_DIR)
                .to_owned(),
        })
    }
}

fn cluster_wide_options(options: &InitOptions, node: &NodeRoot) -> InitOptions {
    let cluster_wide_configs: Vec<ExtraConfig> = options
        .extra_configs
        .iter()
        .filter(|config| !config.has_kind("InitConfiguration"))
        .cloned()
        .collect();
    let patches =
        options.patches.clone().or_else(|| ExtraConfig::patches_for_join(&options.extra_configs, node));
    InitOptions { extra_configs: cluster_wide_configs, patches, skip_phases: Vec::new(), ..options.clone() }
}

/// Collects the settings whose value is not null.
fn non_null_settings<const N: usize>(settings: [(&str, &Value); N]) -> Settings {
    let non_null_pairs = settings.into_iter().filter(|(_, value)| !value.is_null());
    non_null_pairs.map(|(name, value)| (name.to_owned(), value_text(value))).collect()
}

/// Normalizes a CRI socket URL. kubeadm adds the scheme to a bare path, and /var/run is a link to /run.
fn normalize_socket_url(url: &str) -> String {
    let url = if url.contains("://") { url.to_owned() } else { format!("unix://{url}") };
    url.replace("unix:///var/run/", "unix:///run/")
}

pub(super) fn static_pod_settings(init_config: &Value, cluster: &Value) -> Vec<(Source, Settings)> {
    let endpoint = &init_config["localAPIEndpoint"];
    let networking = &cluster["networking"];
    let repository = &cluster["imageRepository"];
    let etcd = &cluster["etcd"]["local"];
    let api_server = non_null_settings([
        ("image repository", repository),
        ("--advertise-address", &endpoint["advertiseAddress"]),
        ("--secure-port", &endpoint["bindPort"]),
        ("--service-cluster-ip-range", &networking["serviceSubnet"]),
    ]);

    let controller_manager = non_null_settings([
        ("image repository", repository),
        ("--cluster-cidr", &networking["podSubnet"]),
        ("--cluster-name", &cluster["clusterName"]),
    ]);
    let mut pods = vec![
        (Source::ApiServer, api_server, &cluster["apiServer"]),
        (Source::ControllerManager, controller_manager, &cluster["controllerManager"]),
        (Source::Scheduler, non_null_settings([("image repository", repository)]), &cluster["scheduler"]),
    ];

    if cluster["etcd"]["external"].is_null() {
        let settings = non_null_settings([
            ("image repository", etcd.get("imageRepository").unwrap_or(repository)),
            ("image tag", &etcd["imageTag"]),
            ("--data-dir", &etcd["dataDir"]),
        ]);
        pods.push((Source::Etcd, settings, etcd));
    }

    let with_extras = |(source, mut settings, component): (Source, Settings, &Value)| {
        settings.extend(settings::component_settings(component));
        (source, settings)
    };
    pods.into_iter().map(with_extras).collect()
}

/// Returns the images of kube-proxy and `CoreDNS`, as far as the documents specify them.
fn addon_settings(cluster: &Value) -> Settings {
    let repository = &cluster["imageRepository"];
    let dns = &cluster["dns"];

    // Only in the default registry does kubeadm expect CoreDNS in a directory of its own.
    let dns_repository = match dns.get("imageRepository").unwrap_or(repository) {
        repository if repository == "registry.k8s.io" => &Value::from("registry.k8s.io/coredns"),
        repository => repository,
    };
    non_null_settings([
        ("addon kube-proxy image repository", repository),
        ("addon coredns image repository", dns_repository),
        ("addon coredns image tag", &dns["imageTag"]),
    ])
}

/// Returns the names that the certificate of every API server needs. The names of other control planes are not
/// among them, because no client reaches a node by them.
fn shared_certificate_names(platform: &Platform, cluster: &Value) -> Vec<String> {
    let lines = platform.control_planes().flat_map(|host| platform.hosts_lines(host));
    let control_plane_names: Vec<_> =
        lines.flat_map(|line| line.names.into_iter().chain([line.address.to_string()])).collect();
    let names = array_items(&cluster["apiServer"]["certSANs"]).iter().map(value_text);
    names.filter(|name| !control_plane_names.contains(name)).collect()
}

/// Returns the required names and key type of the certificates.
fn certificate_settings(platform: &Platform, cluster: &Value, address: IpAddr) -> Settings {
    let names = shared_certificate_names(platform, cluster).into_iter().chain([address.to_string()]);
    let mut settings: Settings = names.map(|name| san_setting(API_CERTIFICATE, &name)).collect();
    for (file, field) in [("etcd/server.crt", "serverCertSANs"), ("etcd/peer.crt", "peerCertSANs")] {
        let names = array_items(&cluster["etcd"]["local"][field]).iter();
        settings.extend(names.map(|name| san_setting(file, &value_text(name))));
    }
    if let Some(algorithm) = cluster["encryptionAlgorithm"].as_str() {
        settings.insert(format!("{API_CERTIFICATE} key"), algorithm.to_lowercase());
    }
    settings
}

/// Returns the taints and labels that a control plane registers with.
fn node_object_settings(registration: &Value) -> Settings {
    let mut settings: Settings = match registration.get("taints") {
        Some(taints) => array_items(taints).iter().map(settings::taint_setting).collect(),
        None => [("taint node-role.kubernetes.io/control-plane:NoSchedule".into(), PRESENT.into())].into(),
    };
    let flags = settings::parse_extra_args(&registration["kubeletExtraArgs"]);
    let labels = flags.get("--node-labels").into_iter().flat_map(|labels| labels.split(','));
    let labels = labels.filter_map(|label| label.split_once('='));
    settings.extend(labels.map(|(key, value)| (format!("label {key}"), value.to_owned())));
    settings
}

/// Returns the settings that cannot be read back from the node: skipped add-ons, and the digest of each
/// patch.
fn unobservable_settings(init_config: &Value, node: &NodeRoot) -> Result<Settings> {
    let skipped_addons = array_items(&init_config["skipPhases"])
        .iter()
        .map(value_text)
        .filter(|phase| phase.starts_with("addon"));
    let mut settings: Settings =
        skipped_addons.map(|phase| (format!("--skip-phases {phase}"), PRESENT.into())).collect();
    if let Some(directory) = init_config["patches"]["directory"].as_str() {
        for name in node.list_directory(directory)? {
            if let Some(patch) = node.read_text(&format!("{directory}/{name}"))? {
                let digest = files::sha256_hex(patch.as_bytes());
                settings.insert(format!("patch {name}"), format!("sha256:{}", &digest[..12]));
            }
        }
    }

    Ok(settings)
}
