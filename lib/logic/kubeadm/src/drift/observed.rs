//! Reads the settings that are in effect on a node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::desired::API_CERTIFICATE;
use super::settings::{self, PRESENT, certificate_name, flatten, items, text};
use super::{Desired, Settings, Source};
use crate::document::address;
use crate::site::{ADMIN_CONF, KUBELET_CONF, MANIFESTS, image_parts};
use crate::{Judge, Result, Site};

/// The time limit for all requests to the API.
const API_TIMEOUT: Duration = Duration::from_secs(10);
/// Flags that override a field of the kubelet's configuration file.
const OVERRIDES: [(&str, &str); 6] = [
    ("--cgroup-driver", "cgroupDriver"),
    ("--cluster-dns", "clusterDNS"),
    ("--cluster-domain", "clusterDomain"),
    ("--fail-swap-on", "failSwapOn"),
    ("--max-pods", "maxPods"),
    ("--read-only-port", "readOnlyPort"),
];

/// How much of a node can be inspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A directory tree: only its files.
    Tree,
    /// This machine: its files and programs.
    Machine,
    /// This machine, and its API server if it has one.
    Cluster,
}

/// The settings in effect. A source whose file does not exist has no entry.
#[derive(Debug, Default)]
pub(super) struct Observed {
    pub(super) sections: BTreeMap<Source, Settings>,
    /// Why the API could not be read.
    pub(super) api_error: Option<String>,
}

impl Observed {
    pub(super) fn read(judge: &Judge, site: &Site, desired: &Desired, access: Access) -> Result<Self> {
        let node_name = site.node_name()?;
        let mut membership = membership(site)?;
        if let Some(name) = &node_name {
            // A full name is as good as the short one.
            let is_host = judge.platform.matches_node_name(judge.host, name);
            membership.insert("node name".into(), if is_host { &judge.host.name } else { name }.clone());
        }
        let mut sections = BTreeMap::from([(Source::Membership, membership)]);
        for source in Source::STATIC_PODS {
            sections.extend(static_pod(site, source)?.map(|settings| (source, settings)));
        }
        sections.extend(
            certificates(site, &desired.certificates_dir)?.map(|found| (Source::Certificates, found)),
        );
        sections.extend(kubelet(site, desired)?);
        let mut observed = Self { sections, api_error: None };
        if access == Access::Cluster && desired.sections.keys().any(|source| source.is_in_api()) {
            let server =
                SocketAddr::new(address(judge.platform, judge.host)?, judge.platform.network.api_port);
            match api(site, server, node_name.as_deref().unwrap_or(&judge.host.name)) {
                Ok(sections) => observed.sections.extend(sections),
                Err(error) => observed.api_error = Some(format!("{server}: {error}")),
            }
        }
        Ok(observed)
    }
}

/// The endpoint and the CA. A control plane's kubelet may use its local API server, so admin.conf comes first.
fn membership(site: &Site) -> Result<Settings> {
    let mut settings = Settings::new();
    for path in [KUBELET_CONF, ADMIN_CONF] {
        let Some(kubeconfig) = site.document(path)? else { continue };
        if let Some(server) = kubeconfig["clusters"][0]["cluster"]["server"].as_str() {
            settings.insert(
                "endpoint".into(),
                server.trim_start_matches("https://").trim_end_matches('/').into(),
            );
        }
    }
    let pins = site.ca_pins()?;
    if !pins.is_empty() {
        settings.insert("CA".into(), pins.join(","));
    }
    Ok(settings)
}

fn static_pod(site: &Site, source: Source) -> Result<Option<Settings>> {
    let Some(pod) = site.document(&source.file().unwrap_or_default())? else { return Ok(None) };
    let containers = items(&pod["spec"]["containers"]);
    let Some(container) = containers.iter().find(|container| container["name"] == source.check()) else {
        return Ok(Some(Settings::new()));
    };
    let words = items(&container["command"]).iter().chain(items(&container["args"]));
    let mut settings = settings::command_line(words.filter_map(Value::as_str));
    if let Some((repository, tag)) = container["image"].as_str().and_then(image_parts) {
        settings.extend([("image repository".into(), repository.into()), ("image tag".into(), tag.into())]);
    }
    for mount in items(&container["volumeMounts"]) {
        let volume = items(&pod["spec"]["volumes"]).iter().find(|volume| volume["name"] == mount["name"]);
        let host_path = volume.map_or(&Value::Null, |volume| &volume["hostPath"]);
        settings.extend([settings::volume(mount, &host_path["path"], &host_path["type"])]);
    }
    settings.extend(items(&container["env"]).iter().map(settings::variable));
    // The kubelet reads every file that is not hidden, so a backup copy may run instead.
    let own = format!("{}.yaml", source.check());
    for name in site.list(MANIFESTS)?.into_iter().filter(|name| *name != own && !name.starts_with('.')) {
        let other = site.document(&format!("{MANIFESTS}/{name}")).ok().flatten();
        if other.is_some_and(|other| other["metadata"]["name"] == source.check()) {
            settings.insert(format!("second manifest {name}"), PRESENT.into());
        }
    }
    Ok(Some(settings))
}

fn certificates(site: &Site, directory: &str) -> Result<Option<Settings>> {
    let mut settings = Settings::new();
    for file in [API_CERTIFICATE, "etcd/server.crt", "etcd/peer.crt"] {
        let Some(pem) = site.read(&format!("{directory}/{file}"))? else { continue };
        for certificate in x509::parse_certificates(pem.as_bytes())?.into_iter().take(1) {
            let names = certificate
                .dns_names
                .into_iter()
                .chain(certificate.ip_addresses.iter().map(ToString::to_string));
            settings.extend(names.map(|name| certificate_name(file, &name)));
            settings.insert(format!("{file} key"), certificate.key_type);
        }
    }
    Ok(Some(settings).filter(|settings| !settings.is_empty()))
}

/// The kubelet's flags and configuration. The administrator's `KUBELET_EXTRA_ARGS` count where they
/// override a setting of the documents.
fn kubelet(site: &Site, desired: &Desired) -> Result<Vec<(Source, Settings)>> {
    let mut overrides = Settings::new();
    for path in ["/etc/default/kubelet", "/etc/sysconfig/kubelet"] {
        overrides
            .extend(settings::environment_flags(&site.read(path)?.unwrap_or_default(), "KUBELET_EXTRA_ARGS"));
    }
    let is_desired = |source: Source, name: &str| {
        let section = desired.sections.get(&source);
        section
            .is_some_and(|section| section.explicit.contains_key(name) || section.implied.contains_key(name))
    };
    let mut config = site.document(&Source::KubeletConfig.file().unwrap_or_default())?.as_ref().map(flatten);
    // A flag until Kubernetes 1.33, a field since.
    let socket = config.as_mut().and_then(|config| config.remove("containerRuntimeEndpoint"));
    let mut sections = Vec::new();
    if let Some(mut config) = config {
        for (flag, field) in
            OVERRIDES.into_iter().filter(|(_, field)| is_desired(Source::KubeletConfig, field))
        {
            config.extend(overrides.get(flag).map(|value| (field.to_owned(), value.clone())));
        }
        if is_desired(Source::KubeletConfig, "containerRuntimeEndpoint") {
            config.extend(socket.clone().map(|socket| ("containerRuntimeEndpoint".to_owned(), socket)));
        }
        sections.push((Source::KubeletConfig, config));
    }
    if let Some(file) = site.read(&Source::KubeletFlags.file().unwrap_or_default())? {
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

/// Reads the cluster's objects from the node's own API server, which answers without the balancers.
fn api(site: &Site, server: SocketAddr, node: &str) -> kubernetes::Result<Vec<(Source, Settings)>> {
    let config = kubernetes::Config::load(&site.path(ADMIN_CONF))?;
    let client = kubernetes::Client::new(&config.with_server(&format!("https://{server}")))?;
    let deadline = Instant::now() + API_TIMEOUT;
    let get = |path: &str| match client.get::<Value>(path, deadline) {
        Err(error) if error.is_not_found() => Ok(Value::Null),
        response => response,
    };
    let config_map = |name: &str, key: &str| -> kubernetes::Result<Value> {
        let map = get(&format!("/api/v1/namespaces/kube-system/configmaps/{name}"))?;
        let Some(document) = map["data"][key].as_str() else { return Ok(Value::Null) };
        Ok(yaml::parse(document).map_err(kubernetes::Error::Config)?.value.to_json())
    };
    let (uploaded, others) =
        settings::cluster_configuration(&config_map("kubeadm-config", "ClusterConfiguration")?);
    let node = get(&kubernetes::Node::path(node))?;
    let mut registered: Settings = items(&node["spec"]["taints"]).iter().map(settings::taint).collect();
    let labels = node["metadata"]["labels"].as_object().into_iter().flatten();
    registered.extend(labels.map(|(key, value)| (format!("label {key}"), text(value))));
    Ok(vec![
        (Source::KubeProxy, flatten(&config_map("kube-proxy", "config.conf")?)),
        (Source::ClusterConfig, others),
        (Source::UploadedConfig, uploaded),
        (Source::Node, registered),
    ])
}
