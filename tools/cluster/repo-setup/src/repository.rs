//! The supported package repositories and their URL layouts.

use clap::ValueEnum;
use conf::os_release::Family;
use node::KubernetesUrl;

use crate::system::Distribution;

/// A supported package repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Repository {
    /// kubelet, kubeadm and kubectl
    Kubernetes,
    /// containerd.io and Docker
    Docker,
}

/// The path segment that precedes the minor version in upstream's URLs.
const STABLE_PATH: &str = "/core:/stable:/v";

/// The releases that the suites of apt.kubernetes.io were named after.
const OLD_RELEASES: [&str; 9] =
    ["jessie", "lucid", "precise", "squeeze", "stretch", "trusty", "wheezy", "xenial", "yakkety"];

/// Packages that are upgraded only when the platform's version changes.
pub(crate) const HELD_PACKAGES: [&str; 3] = ["kubelet", "kubeadm", "kubectl"];

impl Repository {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kubernetes => "kubernetes",
            Self::Docker => "docker",
        }
    }

    /// Returns the name for messages.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Kubernetes => "Kubernetes",
            Self::Docker => "Docker",
        }
    }

    /// Returns the upstream base URL.
    pub(crate) fn upstream_url(self) -> &'static str {
        match self {
            Self::Kubernetes => "https://pkgs.k8s.io",
            Self::Docker => "https://download.docker.com",
        }
    }

    /// Returns the fingerprints of the upstream signing keys. Docker has one for apt and one for rpm.
    pub(crate) fn upstream_fingerprints(self) -> &'static [&'static str] {
        match self {
            Self::Kubernetes => &["DE15B14486CD377B9E876E1A234654DA9A296436"],
            Self::Docker => {
                &["9DC858229FC7DD38854AE2D88D81803C0EBFCD88", "060A61C51B558A7F742B77AAC52FEB6B621E9F35"]
            }
        }
    }

    /// Builds the repository URL for a distribution below `prefix`, which is upstream or a mirror.
    pub(crate) fn url(self, prefix: &str, distribution: &Distribution, minor: u32) -> String {
        match (self, distribution.family) {
            (Self::Kubernetes, Family::RedHat) => format!("{prefix}{STABLE_PATH}1.{minor}/rpm/"),
            (Self::Kubernetes, _) => format!("{prefix}{STABLE_PATH}1.{minor}/deb/"),
            (Self::Docker, Family::RedHat) => {
                format!("{prefix}/linux/{}/$releasever/$basearch/stable", distribution.docker_directory())
            }
            (Self::Docker, _) => format!("{prefix}/linux/{}", distribution.docker_directory()),
        }
    }

    /// Returns whether `uri` points to this repository, upstream or on a mirror. `components` are those of
    /// an apt source.
    pub(crate) fn is_at(self, uri: &str, components: &[String]) -> bool {
        match self {
            Self::Kubernetes => KubernetesUrl::parse(uri).is_some(),
            Self::Docker => split_docker_url(uri).is_some_and(|(base, ..)| {
                // Mirrors of the distributions have such paths too, but no channel named `stable`.
                base.contains("docker")
                    || uri.trim_end_matches('/').ends_with("/stable")
                    || components.iter().any(|component| component == "stable")
            }),
        }
    }

    /// Returns the upstream download URL of the signing key.
    pub(crate) fn key_url(self, distribution: &Distribution, minor: u32) -> String {
        let repo_url = self.url(self.upstream_url(), distribution, minor);
        match (self, distribution.family) {
            (Self::Kubernetes, Family::RedHat) => format!("{repo_url}repodata/repomd.xml.key"),
            (Self::Kubernetes, _) => format!("{repo_url}Release.key"),
            (Self::Docker, _) => {
                format!("{}/linux/{}/gpg", self.upstream_url(), distribution.docker_directory())
            }
        }
    }
}

/// Splits `BASE/linux/DISTRIBUTION/REST`.
pub(crate) fn split_docker_url(uri: &str) -> Option<(&str, &str, &str)> {
    let (base, path) = uri.rsplit_once("/linux/")?;
    let (distribution, rest) = path.split_once('/').unwrap_or((path, ""));
    let is_known = ["debian", "ubuntu", "centos", "rhel", "fedora"].contains(&distribution);
    if is_known { Some((base, distribution, rest)) } else { None }
}

/// Returns whether a source is one of the Kubernetes repositories discontinued in 2024, or a mirror of one.
pub(crate) fn is_legacy(uri: &str, suites: &[String]) -> bool {
    let is_google = uri.contains("packages.cloud.google.com") && uri.contains("kubernetes");
    let is_old_suite = |suite: &String| {
        let release = suite.strip_prefix("kubernetes-").and_then(|rest| rest.split('-').next());
        release.is_some_and(|release| OLD_RELEASES.contains(&release))
    };
    is_google || uri.contains("apt.kubernetes.io") || suites.iter().any(is_old_suite)
}

/// Extracts the minor version from the URL of a Kubernetes repository.
pub(crate) fn minor_from_url(uri: &str) -> Option<u32> {
    KubernetesUrl::parse(uri).map(|url| url.minor)
}

/// Returns whether invalid UTF-8 was replaced when the text was read. Writing it back would lose those bytes.
pub(crate) fn has_replacement_chars(text: &str) -> bool {
    text.contains('\u{fffd}')
}

/// Compares two URLs, ignoring trailing slashes.
pub(crate) fn is_same_url(a: &str, b: &str) -> bool {
    a.trim_end_matches('/') == b.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_dockers_repository_by_its_name_or_its_channel() {
        let is_docker = |uri: &str, component: &str| Repository::Docker.is_at(uri, &[component.to_owned()]);
        assert!(is_docker("https://download.docker.com/linux/debian", "test"));
        assert!(is_docker("https://m.lan/linux/debian", "stable"));
        assert!(is_docker("https://m.lan/linux/centos/9/x86_64/stable/", ""));
        assert!(!is_docker("https://m.lan/linux/debian", "main"));
        assert!(!is_docker("https://dl.google.com/linux/chrome/deb/", "stable"));
    }

    #[test]
    fn recognizes_legacy_repositories_by_url_or_suite() {
        let suite = |name: &str| [name.to_owned()];
        assert!(is_legacy("https://apt.kubernetes.io/", &suite("kubernetes-xenial")));
        assert!(is_legacy("https://mirrors.example/kubernetes/apt/", &suite("kubernetes-xenial")));
        assert!(is_legacy("https://packages.cloud.google.com/yum/repos/kubernetes-el7-x86_64", &[]));
        assert!(!is_legacy("https://packages.cloud.google.com/apt", &suite("cloud-sdk")));
        assert!(!is_legacy("https://apt.company.test/", &suite("kubernetes-tools")));
    }
}
