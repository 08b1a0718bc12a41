//! The desired state of a repository, and the problems that block changes.

use crate::key::KeyPolicy;
use crate::repository::{Repository, is_same_url};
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
    /// The base URL of `--mirror`, which replaces upstream.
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
    /// Returns the desired URL: on `--mirror` if given, else on the host of the `current` URL, else upstream.
    pub(crate) fn url(&self, current: Option<&str>) -> String {
        let prefix = current.and_then(|uri| self.repository.base_url(uri));
        let prefix = self.mirror.or(prefix).unwrap_or(self.repository.upstream_url());
        let expected_url = self.repository.url(prefix.trim_end_matches('/'), self.distribution, self.minor);
        // Docker has the same packages for RHEL and for its rebuilds.
        let normalize = |uri: &str| uri.replace("/linux/rhel/", "/linux/centos/");
        current
            .filter(|current| is_same_url(&normalize(current), &normalize(&expected_url)))
            .map_or(expected_url.clone(), str::to_owned)
    }

    /// Returns the check name and reason for a source whose URL differs from the desired one.
    pub(crate) fn url_mismatch(&self, current: &str) -> (&'static str, String) {
        let is_other_mirror = self
            .mirror
            .is_some_and(|mirror| self.repository.base_url(current) != Some(mirror.trim_end_matches('/')));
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
