//! The supported package repositories and their URL layouts.

use clap::ValueEnum;
use conf::os_release::Family;

use crate::system::Distribution;

/// A supported package repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Repository {
    /// kubelet, kubeadm and kubectl
    Kubernetes,
    /// containerd.io and Docker
    Docker,
}

/// The path segment that precedes the minor version in every Kubernetes repository URL.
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

    /// Returns the fingerprint of the upstream signing key.
    pub(crate) fn upstream_fingerprint(self) -> &'static str {
        match self {
            Self::Kubernetes => "DE15B14486CD377B9E876E1A234654DA9A296436",
            Self::Docker => "9DC858229FC7DD38854AE2D88D81803C0EBFCD88",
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

    /// Returns the base URL (upstream or mirror) if `uri` points to this repository.
    pub(crate) fn base_url(self, uri: &str) -> Option<&str> {
        let (prefix, repo_path) = uri.split_once(match self {
            Self::Kubernetes => STABLE_PATH,
            Self::Docker => "/linux/",
        })?;
        let is_match = match self {
            Self::Kubernetes => true,
            Self::Docker => {
                let distribution = repo_path.split('/').next().unwrap_or_default();
                prefix.contains("docker")
                    && ["debian", "ubuntu", "centos", "rhel", "fedora"].contains(&distribution)
            }
        };
        is_match.then_some(prefix)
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
    uri.split_once(STABLE_PATH)?.1.strip_prefix("1.")?.split('/').next()?.parse().ok()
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
    fn recognizes_upstream_and_mirror_urls() {
        let kubernetes = Repository::Kubernetes;
        assert_eq!(
            kubernetes.base_url("https://pkgs.k8s.io/core:/stable:/v1.35/deb/"),
            Some("https://pkgs.k8s.io")
        );
        assert_eq!(kubernetes.base_url("http://m.lan/k8s/core:/stable:/v1.35/rpm"), Some("http://m.lan/k8s"));
        assert_eq!(kubernetes.base_url("https://pkgs.k8s.io/addons:/cri-o:/stable:/v1.35/deb/"), None);
        assert_eq!(
            Repository::Docker.base_url("https://download.docker.com/linux/debian"),
            Some("https://download.docker.com")
        );
        assert_eq!(Repository::Docker.base_url("https://dl.google.com/linux/chrome/deb/"), None);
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
