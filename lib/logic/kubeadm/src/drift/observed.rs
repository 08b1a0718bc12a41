//! Reads the settings that are in effect on a node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::desired::API_CERTIFICATE;
use super::settings::{self, PRESENT, array_items, flatten, san_setting, value_text};
use super::{Addon, DesiredSettings, Settings, Source};
use crate::address::node_address;
use crate::node_root::{ADMIN_CONF, MANIFESTS_DIR, image_repository_and_tag};
use crate::{NodeChecker, NodeRoot, Result};

/// Flags that override a field of the kubelet's configuration file.
const KUBELET_FLAG_OVERRIDES: [(&str, &str); 6] = [
    ("--cgroup-driver", "cgroupDriver"),
    ("--cluster-dns", "clusterDNS"),
    ("--cluster-domain", "clusterDomain"),
    ("--fail-swap-on", "failSwapOn"),
    ("--max-pods", "maxPods"),
    ("--read-only-port", "readOnlyPort"),
];

/// Returns the object at a path of the Kubernetes API; null if there is none.
pub type GetObject = Box<dyn Fn(&str) -> Result<Value, String>>;
/// Connects to an API server with a kubeconfig. The caller supplies it, so that commands which only read a node's
/// files link no Kubernetes client.
pub type ConnectApi = fn(&Path, SocketAddr) -> Result<GetObject, String>;

/// The parts of a node that a drift check can inspect.
#[derive(Clone, Copy, Debug)]
pub enum InspectionScope {
    /// Only the files of a directory tree.
    Tree,
    /// The files and programs of the local host.
    Host,
    /// The local host, and its API server if it has one.
    Cluster(ConnectApi),
}

impl InspectionScope {
    pub(super) fn is_live(self) -> bool {
        !matches!(self, Self::Tree)
    }
}

/// The settings in effect. A source whose file does not exist has no entry.
#[derive(Debug, Default)]
pub(super) struct ObservedSettings {
    pub(super) sections: BTreeMap<Source, Settings>,
    /// The error from reading the API, if that failed.
    pub(super) api_error: Option<String>,
    /// Whether kube-proxy's `DaemonSet` exists; `None` if that is unknown, or kubeadm was told to leave it out.
    pub(super) has_kube_proxy: Option<bool>,
}

impl ObservedSettings {
    pub(super) fn read(
        checker: &NodeChecker,
        node: &NodeRoot,
        desired: &DesiredSettings,
        scope: InspectionScope,
    ) -> Result<Self> {
        let node_name = node.node_name()?;
        let mut membership = read_membership(node)?;
        if let Some(name) = &node_name {
            // The fully qualified name is equivalent to the short one.
            let is_host = checker.platform.matches_node_name(checker.host, name);
            membership.insert("node name".into(), if is_host { &checker.host.name } else { name }.clone());
        }

        let mut sections = BTreeMap::from([(Source::Membership, membership)]);
        for source in Source::STATIC_PODS {
            sections.extend(read_static_pod(node, source)?.map(|settings| (source, settings)));
        }

        sections.extend(
            read_certificates(node, &desired.certificates_dir)?
                .map(|settings| (Source::Certificates, settings)),
        );
        sections.extend(read_kubelet(node, desired)?);

        let mut observed_settings = Self { sections, ..Self::default() };
        if let InspectionScope::Cluster(connect) = scope
            && desired.sections.keys().any(|source| source.is_in_api())
        {
            let server = SocketAddr::new(
                node_address(checker.platform, checker.host)?,
                checker.platform.network.api_port,
            );
            let node_name = node_name.as_deref().unwrap_or(&checker.host.name);

            // The node's own API server is reachable without the balancers.
            let result = connect(&node.path(ADMIN_CONF), server).and_then(|get_object| {
                observed_settings.read_api_objects(
                    &get_object,
                    node_name,
                    desired,
                    checker.platform.cluster.kube_proxy,
                )
            });
            observed_settings.api_error = result.err().map(|error| format!("{server}: {error}"));
        }

        Ok(observed_settings)
    }
}

impl DesiredSettings {
    /// Reads the settings in the node's files.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed.
    pub fn read_node(&self, checker: &NodeChecker, node: &NodeRoot) -> Result<BTreeMap<Source, Settings>> {
        Ok(ObservedSettings::read(checker, node, self, InspectionScope::Tree)?.sections)
    }
}

/// Reads the endpoint and the CA pins.
fn read_membership(node: &NodeRoot) -> Result<Settings> {
    let mut settings: Settings =
        node.endpoint()?.map(|endpoint| ("endpoint".into(), endpoint)).into_iter().collect();
    let pins = node.ca_pins()?;
    if !pins.is_empty() {
        settings.insert("CA".into(), pins.join(","));
    }
    Ok(settings)
}

pub(super) fn read_static_pod(node: &NodeRoot, source: Source) -> Result<Option<Settings>> {
    let Some(pod) = node.read_yaml(&source.file().unwrap_or_default())? else { return Ok(None) };
    let containers = array_items(&pod["spec"]["containers"]);
    let Some(container) = containers.iter().find(|container| container["name"] == source.check_name()) else {
        return Ok(Some(Settings::new()));
    };
    let args = array_items(&container["command"]).iter().chain(array_items(&container["args"]));
    let mut settings = settings::parse_flags(args.filter_map(Value::as_str));
    if let Some((repository, tag)) = container["image"].as_str().and_then(image_repository_and_tag) {
        settings.extend([("image repository".into(), repository.into()), ("image tag".into(), tag.into())]);
    }

    for mount in array_items(&container["volumeMounts"]) {
        let volume =
            array_items(&pod["spec"]["volumes"]).iter().find(|volume| volume["name"] == mount["name"]);
        let host_path = volume.map_or(&Value::Null, |volume| &volume["hostPath"]);
        settings.extend([settings::volume_setting(mount, &host_path["path"], &host_path["type"])]);
    }

    settings.extend(array_items(&container["env"]).iter().map(settings::env_setting));
    for (flag, path) in crate::api_server::FILE_FLAGS {
        if settings.get(flag).is_some_and(|value| value == path) {
            settings.extend(node.read_text(path)?.map(|content| settings::file_setting(path, &content)));
        }
    }
    if settings.contains_key(&format!("volume {}", platform::ApiServer::FILES_VOLUME)) {
        for name in node.list_directory(platform::ApiServer::FILES_DIR)? {
            let path = crate::api_server::file_path(&name);
            settings.extend(node.read_text(&path)?.map(|content| settings::file_setting(&path, &content)));
        }
    }

    // The kubelet reads every file that is not hidden, so a backup copy may run instead.
    let manifest_name = format!("{}.yaml", source.check_name());
    for name in node
        .list_directory(MANIFESTS_DIR)?
        .into_iter()
        .filter(|name| *name != manifest_name && !name.starts_with('.'))
    {
        let manifest = node.read_yaml(&format!("{MANIFESTS_DIR}/{name}")).ok().flatten();
        if manifest.is_some_and(|manifest| manifest["metadata"]["name"] == source.check_name()) {
            settings.insert(format!("second manifest {name}"), PRESENT.into());
        }
    }

    Ok(Some(settings))
}

fn read_certificates(node: &NodeRoot, directory: &str) -> Result<Option<Settings>> {
    let mut settings = Settings::new();
    for file in [API_CERTIFICATE, "etcd/server.crt", "etcd/peer.crt"] {
        let Some(pem) = node.read_text(&format!("{directory}/{file}"))? else { continue };
        for certificate in pki::x509::parse_certificates(pem.as_bytes())?.into_iter().take(1) {
            let names = certificate
                .dns_names
                .into_iter()
                .chain(certificate.ip_addresses.iter().map(ToString::to_string));
            settings.extend(names.map(|name| san_setting(file, &name)));
            settings.insert(format!("{file} key"), certificate.key_type);
        }
    }

    Ok(Some(settings).filter(|settings| !settings.is_empty()))
}

const KUBELET_OVERRIDE_FILES: [&str; 2] = ["/etc/default/kubelet", "/etc/sysconfig/kubelet"];

/// Returns the administrator's file that overrides a setting of the kubelet, if one does.
pub(super) fn overriding_file(
    node: &NodeRoot,
    source: Source,
    setting: &str,
) -> Result<Option<&'static str>> {
    let flag = match source {
        Source::KubeletFlags => Some(setting),
        Source::KubeletConfig => {
            KUBELET_FLAG_OVERRIDES.into_iter().find(|(_, field)| *field == setting).map(|(flag, _)| flag)
        }
        _ => None,
    };
    let Some(flag) = flag else { return Ok(None) };

    for path in KUBELET_OVERRIDE_FILES.into_iter().rev() {
        let text = node.read_text(path)?.unwrap_or_default();
        if settings::environment_flags(&text, "KUBELET_EXTRA_ARGS").contains_key(flag) {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Reads the kubelet's flags and configuration. The administrator's `KUBELET_EXTRA_ARGS` are included where
/// they override a setting of the documents.
fn read_kubelet(node: &NodeRoot, desired: &DesiredSettings) -> Result<Vec<(Source, Settings)>> {
    let mut overrides = Settings::new();
    for path in KUBELET_OVERRIDE_FILES {
        overrides.extend(settings::environment_flags(
            &node.read_text(path)?.unwrap_or_default(),
            "KUBELET_EXTRA_ARGS",
        ));
    }

    let is_desired = |source: Source, name: &str| {
        let section = desired.sections.get(&source);
        section
            .is_some_and(|section| section.explicit.contains_key(name) || section.implied.contains_key(name))
    };

    let mut config = node.read_yaml(&Source::KubeletConfig.file().unwrap_or_default())?.as_ref().map(flatten);
    // The runtime endpoint is a flag until Kubernetes 1.33, and a configuration field after that.
    let socket = config.as_mut().and_then(|config| config.remove("containerRuntimeEndpoint"));
    let mut sections = Vec::new();
    if let Some(mut config) = config {
        for (flag, field) in
            KUBELET_FLAG_OVERRIDES.into_iter().filter(|(_, field)| is_desired(Source::KubeletConfig, field))
        {
            config.extend(overrides.get(flag).map(|value| (field.to_owned(), value.clone())));
        }
        if is_desired(Source::KubeletConfig, "containerRuntimeEndpoint") {
            config.extend(socket.clone().map(|socket| ("containerRuntimeEndpoint".to_owned(), socket)));
        }
        sections.push((Source::KubeletConfig, config));
    }

    if let Some(file) = node.read_text(&Source::KubeletFlags.file().unwrap_or_default())? {
        let mut flags: Settings =
            socket.map(|url| ("--container-runtime-endpoint".into(), url)).into_iter().collect();
        flags.extend(settings::environment_flags(&file, "KUBELET_KUBEADM_ARGS"));
        flags.extend(overrides.into_iter().filter(|(flag, _)| is_desired(Source::KubeletFlags, flag)));
        if let Some(socket) = flags.get_mut("--container-runtime-endpoint") {
            *socket = socket.replace("unix:///var/run/", "unix:///run/");
        }
        sections.push((Source::KubeletFlags, flags));
    }

    Ok(sections)
}

#[derive(Deserialize)]
struct ConfigMap {
    #[serde(default)]
    data: Settings,
}

#[derive(Deserialize)]
struct Workload {
    spec: WorkloadSpec,
}

#[derive(Deserialize)]
struct WorkloadSpec {
    template: PodTemplate,
}

#[derive(Deserialize)]
struct PodTemplate {
    spec: PodSpec,
}

#[derive(Deserialize)]
struct PodSpec {
    containers: Vec<Container>,
}

#[derive(Deserialize)]
struct Container {
    name: String,
    image: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeObject {
    metadata: NodeMetadata,
    spec: NodeSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeMetadata {
    labels: Settings,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NodeSpec {
    /// Unparsed, like the taints of the documents that they are compared with.
    taints: Vec<Value>,
}

fn decode<T: DeserializeOwned>(get_object: &GetObject, path: &str) -> Result<Option<T>, String> {
    serde_json::from_value(get_object(path)?).map_err(|error| format!("{path}: {error}"))
}

impl ObservedSettings {
    /// Adds the settings that the cluster's objects hold.
    fn read_api_objects(
        &mut self,
        get_object: &GetObject,
        node: &str,
        desired: &DesiredSettings,
        wants_kube_proxy: bool,
    ) -> Result<(), String> {
        let config_map = |name: &str, key: &str| -> Result<Value, String> {
            let config_map = decode::<ConfigMap>(
                get_object,
                &format!("/api/v1/namespaces/kube-system/configmaps/{name}"),
            )?;
            let Some(document) = config_map.and_then(|mut map| map.data.remove(key)) else {
                return Ok(Value::Null);
            };
            let document = yaml::parse(&document).map_err(|problems| {
                problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
            })?;
            Ok(document.value.to_json())
        };

        let cluster = config_map("kubeadm-config", "ClusterConfiguration")?;
        let (mut uploaded_settings, api_only_settings) = settings::split_cluster_configuration(&cluster);
        uploaded_settings
            .extend(settings::uploaded_kubelet_settings(&flatten(&config_map("kubelet-config", "kubelet")?)));

        let names = array_items(&cluster["apiServer"]["certSANs"]).iter();
        uploaded_settings.extend(names.map(|name| san_setting(settings::UPLOADED_NAMES, &value_text(name))));
        uploaded_settings.extend(super::upload::etcd_names(&cluster));
        for addon in Addon::ALL {
            let workload = decode::<Workload>(get_object, &addon.path())?;
            if addon == Addon::KubeProxy && (workload.is_some() || cluster["proxy"]["disabled"] != true) {
                self.has_kube_proxy = Some(workload.is_some());
            }

            let mut containers = workload.iter().flat_map(|workload| &workload.spec.template.spec.containers);
            let container = containers.find(|container| container.name == addon.name());
            let image = container.and_then(|container| image_repository_and_tag(&container.image));

            for (part, value) in
                [("repository", image.map(|image| image.0)), ("tag", image.map(|image| image.1))]
            {
                let name = format!("{}{} image {part}", settings::ADDON_PREFIX, addon.name());
                // An add-on that is not installed cannot differ.
                if let Some(value) = value.or(desired.explicit(Source::UploadedConfig, &name)) {
                    uploaded_settings.insert(name, value.to_owned());
                }
            }
        }

        let node = decode::<NodeObject>(get_object, &format!("/api/v1/nodes/{node}"))?.unwrap_or_default();
        let mut node_settings: Settings = node.spec.taints.iter().map(settings::taint_setting).collect();
        node_settings
            .extend(node.metadata.labels.into_iter().map(|(key, value)| (format!("label {key}"), value)));

        let proxy_config =
            if wants_kube_proxy { Some(config_map("kube-proxy", "config.conf")?) } else { None };
        self.sections.extend([
            (Source::KubeProxy, flatten(&proxy_config.unwrap_or_default())),
            (Source::ClusterConfig, api_only_settings),
            (Source::UploadedConfig, uploaded_settings),
            (Source::Node, node_settings),
        ]);
        Ok(())
    }
}
