//! The desired state of a repository, and the problems that block changes.

use conf::os_release::Family;
use node::KubernetesUrl;

use crate::key::KeyPolicy;
use crate::repository::{Repository, is_same_url, split_docker_url};
use crate::system::Distribution;

/// The desired configuration of a repository.
#[derive(Clone, Debug)]
pub(crate) struct DesiredRepository<'a> {
    pub(crate) repository: Repository,
    pub(crate) distribution: &'a Distribution,
    /// The minor version of Kubernetes.
    pub(crate) minor: u32,
    /// The version pattern that the packages are held at, as apt and dnf match it.
    pub(crate) version_pattern: String,
    /// The URL of `--mirror` or `--docker-mirror`, which replaces upstream.
    pub(crate) mirror: Option<&'a str>,
    /// The key file from the command line.
    pub(crate) key: Option<&'a KeyFile>,
    pub(crate) key_policy: KeyPolicy,
}

/// A key file named on the command line.
#[derive(Clone, Debug)]
pub(crate) struct KeyFile {
    /// The path as the user gave it.
    pub(crate) path: String,
    pub(crate) bytes: Vec<u8>,
}

impl DesiredRepository<'_> {
    /// Returns the desired URL: on the mirror if one is given, else on the server of the `current` URL, else
    /// upstream.
    pub(crate) fn url(&self, current: Option<&str>) -> String {
        let mirror = self.mirror.map(|mirror| mirror.trim_end_matches('/'));
        let is_on_mirror = |base: Option<&str>| mirror.is_none() || mirror == base;
        let adapted_url = match self.repository {
            Repository::Kubernetes => {
                let format = if self.distribution.family == Family::RedHat { "rpm" } else { "deb" };
                let current = current.and_then(KubernetesUrl::parse).filter(|url| is_on_mirror(url.base));
                let template = self.mirror.and_then(KubernetesUrl::parse).or(current);
                template.map(|url| url.with_minor(self.minor, format))
            }
            Repository::Docker => current.and_then(|current| {
                let (base, directory, _) =
                    split_docker_url(current).filter(|(base, ..)| is_on_mirror(Some(base)))?;
                // Docker has the same packages for RHEL and for its rebuilds.
                let is_equivalent = [directory, self.distribution.docker_directory()]
                    .iter()
                    .all(|name| ["rhel", "centos"].contains(name));
                Some(if is_equivalent || directory == self.distribution.docker_directory() {
                    current.to_owned()
                } else {
                    self.repository.url(base, self.distribution, self.minor)
                })
            }),
        };
        adapted_url.unwrap_or_else(|| {
            let base = mirror.unwrap_or(self.repository.upstream_url());
            self.repository.url(base, self.distribution, self.minor)
        })
    }

    /// Returns a source's URLs as they should be. Those for which `is_own` is false stay as they are.
    pub(crate) fn urls(&self, current: &[String], is_own: impl Fn(&str) -> bool) -> Vec<String> {
        let mut urls: Vec<String> = Vec::new();
        for url in current {
            let desired_url = if is_own(url) { Some(self.url(Some(url))) } else { None };
            let desired_url = desired_url.filter(|desired_url| !is_same_url(desired_url, url));
            let url = desired_url.unwrap_or_else(|| url.clone());
            if !urls.iter().any(|listed| is_same_url(listed, &url)) {
                urls.push(url);
            }
        }
        urls
    }

    /// Returns the check name and reason for a source whose URL differs from the desired one.
    pub(crate) fn url_mismatch(&self, current: &str) -> (&'static str, String) {
        let is_other_mirror = self.mirror.is_some()
            && self.url(Some(current)) != Self { mirror: None, ..self.clone() }.url(Some(current));
        if self.repository == Repository::Kubernetes && !is_other_mirror {
            let reason = format!(
                "Kubernetes has one repository for each minor version, and this platform needs 1.{}",
                self.minor
            );
            ("repository-minor", reason)
        } else {
            ("repository-uri", "packages come from another repository".to_owned())
        }
    }
}

/// Problems that block all changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Blockers {
    /// A key is unusable; the report has the details.
    pub(crate) has_bad_key: bool,
    /// The node has joined with another version; the report has the details.
    pub(crate) has_version_mismatch: bool,
    /// A message for each missing key, with its upstream URL.
    pub(crate) missing_keys: Vec<String>,
}

impl Blockers {
    pub(crate) fn add_missing_key(&mut self, desired: &DesiredRepository) {
        let url = desired.repository.key_url(desired.distribution, desired.minor);
        self.missing_keys
            .push(format!("the key of {} is missing; upstream has it at {url}", desired.repository.title()));
    }
}
