//! What the platform document requires of containerd on one host.

use std::collections::BTreeMap;

use platform::{Host, Platform};

use crate::release::Release;

/// Marks a containerd that was started with the document's proxy.
pub(crate) const PROXY_MARKER: &str = "BAREPLANE_PROXY";
const UPSTREAM_REGISTRY: &str = "registry.k8s.io";
const FORMER_UPSTREAM_REGISTRIES: [&str; 3] =
    ["k8s.gcr.io", "gcr.io/google_containers", "gcr.io/google-containers"];

/// The versions and images that the configuration must fit.
#[derive(Clone)]
pub(crate) struct DesiredConfig {
    pub(crate) release: Release,
    /// The minor version of Kubernetes.
    pub(crate) kubernetes_minor: u32,
    /// The containerd release in the platform document.
    pub(crate) platform_release: Option<Release>,
    pub(crate) has_calico: bool,
    /// `cluster.runtime.pause`.
    pub(crate) pause: Option<String>,
    /// `cluster.image_repository`.
    pub(crate) image_repository: Option<String>,
    /// `cluster.registry_mirrors`.
    pub(crate) registry_mirrors: BTreeMap<String, Vec<String>>,
    /// `cluster.registries`.
    pub(crate) registries: platform::Logins,
    /// The content of `--registry-secrets`; null without that option.
    pub(crate) registry_secrets: serde_json::Value,
    /// `cluster.max_open_files`.
    pub(crate) max_open_files: Option<u32>,
    /// containerd's environment variables for `network.proxy`; empty without one.
    pub(crate) proxy_variables: Vec<(&'static str, String)>,
}

/// The decision about the pause image.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum PauseImage {
    Required(String),
    /// The one in effect comes from a mirror, and the document names no other. The node may not reach
    /// upstream, and the mirror may lack other tags.
    Mirrored,
    /// The tag for this version of Kubernetes is unknown.
    Unknown,
}

impl DesiredConfig {
    pub(crate) fn new(platform: &Platform, host: &Host, release: Release) -> Self {
        let runtime = platform.cluster.runtime.as_ref();
        Self {
            release,
            kubernetes_minor: platform.kubernetes_version(host).1,
            platform_release: runtime.and_then(|runtime| runtime.containerd.parse().ok()),
            has_calico: platform.cluster.cni.is_some(),
            pause: runtime.and_then(|runtime| runtime.pause.clone()),
            image_repository: platform.cluster.image_repository.clone(),
            registry_mirrors: platform.cluster.registry_mirrors.clone(),
            registries: platform.cluster.registries.clone(),
            registry_secrets: serde_json::Value::Null,
            max_open_files: platform.cluster.max_open_files,
            proxy_variables: platform.network.proxy.as_ref().map_or_else(Vec::new, |proxy| {
                vec![
                    ("HTTP_PROXY", proxy.url.clone()),
                    ("HTTPS_PROXY", proxy.url.clone()),
                    ("NO_PROXY", platform.no_proxy().join(",")),
                    (PROXY_MARKER, "1".to_owned()),
                ]
            }),
        }
    }

    /// Returns a registry's `password` or `ca`, if it was given.
    pub(crate) fn registry_secret(&self, registry: &str, name: &str) -> Option<&str> {
        self.registry_secrets[registry][name].as_str().filter(|text| !text.is_empty())
    }

    /// Replaces the text of each registry's `ca` with its certificates alone.
    pub(crate) fn parse_registry_cas(&mut self) -> pki::x509::Result<()> {
        let registries =
            self.registry_secrets.as_object_mut().into_iter().flat_map(serde_json::Map::values_mut);
        for ca in registries.filter_map(|secrets| secrets.get_mut("ca")) {
            if let Some(text) = ca.as_str().filter(|text| !text.is_empty()) {
                *ca = pki::x509::Bundle::parse(text.as_bytes())?.to_pem().into();
            }
        }
        Ok(())
    }

    pub(crate) fn registries_with_ca(&self) -> impl Iterator<Item = &str> {
        self.registries
            .iter()
            .filter(|(_, login)| login.ca_file.is_some())
            .map(|(registry, _)| registry.as_str())
    }

    pub(crate) fn has_hosts_files(&self) -> bool {
        !self.registry_mirrors.is_empty() || self.registries_with_ca().next().is_some()
    }

    /// Decides the pause image, given the one in effect.
    pub(crate) fn pause_image(&self, current: &str) -> PauseImage {
        let name = current.split('@').next().unwrap_or_default();
        let (repository, image) = name.rsplit_once('/').unwrap_or(("", name));
        let is_upstream = repository == UPSTREAM_REGISTRY || FORMER_UPSTREAM_REGISTRIES.contains(&repository);

        match (&self.pause, &self.image_repository, self.pause_tag()) {
            (Some(pause), ..) => PauseImage::Required(pause.clone()),
            (None, Some(repository), tag) => {
                let tag =
                    tag.or(image.split_once(':').map(|(_, tag)| tag)).unwrap_or(self.release.pause_tag());
                PauseImage::Required(format!("{}/pause:{tag}", repository.trim_end_matches('/')))
            }
            (None, None, _) if !is_upstream && !current.is_empty() => PauseImage::Mirrored,
            (None, None, Some(tag)) => PauseImage::Required(upstream_pause_image(tag)),
            (None, None, None) => PauseImage::Unknown,
        }
    }

    /// Returns the tag that kubeadm of this minor version uses (from its constants.go).
    pub(crate) fn pause_tag(&self) -> Option<&'static str> {
        match self.kubernetes_minor {
            25 => Some("3.8"),
            26..=30 => Some("3.9"),
            31..=33 => Some("3.10"),
            34 | 35 => Some("3.10.1"),
            36..=38 => Some("3.10.2"),
            _ => None,
        }
    }
}

pub(crate) fn upstream_pause_image(tag: &str) -> String {
    format!("{UPSTREAM_REGISTRY}/pause:{tag}")
}
