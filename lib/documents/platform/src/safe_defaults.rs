//! The protections that a document gets without their keys, and that a cluster of an earlier release may lack.

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use crate::Platform;

/// The value that switches a protection off.
pub(crate) const OFF: &str = "off";
/// The flag that serves a component's profiles to its clients.
pub const PROFILING: &str = "profiling";
/// The API server's flag that accepts a pod's token for a year, instead of an hour.
pub const TOKEN_EXTENSION: &str = "service-account-extend-token-expiration";
/// The value of `groups_prefix` for no prefix.
pub const NO_PREFIX: &str = "-";

/// A protection that is on unless the document switches it off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SafeDefault {
    /// `cluster.audit`.
    Audit,
    /// `cluster.encryption`.
    Encryption,
    /// `cluster.kubelet_certificates`.
    KubeletCertificates,
    /// `cluster.pod_security`.
    PodSecurity,
    /// `cluster.oidc.groups_prefix`.
    GroupsPrefix,
    /// The API server's flag [`TOKEN_EXTENSION`].
    TokenExpiry,
    /// The API server's flag [`PROFILING`].
    ApiServerProfiling,
    /// The controller manager's.
    ControllerManagerProfiling,
    /// The scheduler's.
    SchedulerProfiling,
    /// `cluster.certificate_renewal`.
    Renewal,
    /// `firewall`.
    Firewall,
}

impl SafeDefault {
    /// All of them.
    pub const ALL: [Self; 11] = [
        Self::Audit,
        Self::Encryption,
        Self::KubeletCertificates,
        Self::PodSecurity,
        Self::GroupsPrefix,
        Self::TokenExpiry,
        Self::ApiServerProfiling,
        Self::ControllerManagerProfiling,
        Self::SchedulerProfiling,
        Self::Renewal,
        Self::Firewall,
    ];

    /// Returns the key's path.
    pub fn key(self) -> &'static str {
        match self {
            Self::Audit => "cluster.audit",
            Self::Encryption => "cluster.encryption",
            Self::KubeletCertificates => "cluster.kubelet_certificates",
            Self::PodSecurity => "cluster.pod_security",
            Self::GroupsPrefix => "cluster.oidc.groups_prefix",
            Self::TokenExpiry => "cluster.api_server.flags.service-account-extend-token-expiration",
            Self::ApiServerProfiling => "cluster.api_server.flags.profiling",
            Self::ControllerManagerProfiling => "cluster.controller_manager.flags.profiling",
            Self::SchedulerProfiling => "cluster.scheduler.flags.profiling",
            Self::Renewal => "cluster.certificate_renewal",
            Self::Firewall => "firewall",
        }
    }

    /// Returns the value that switches it on, as YAML.
    pub fn on_value(self) -> &'static str {
        match self {
            Self::Audit | Self::Encryption | Self::Renewal | Self::Firewall => "{}",
            Self::KubeletCertificates => "verified",
            Self::PodSecurity => "baseline",
            Self::GroupsPrefix => "\"oidc:\"",
            Self::TokenExpiry
            | Self::ApiServerProfiling
            | Self::ControllerManagerProfiling
            | Self::SchedulerProfiling => "false",
        }
    }

    /// Returns the value that switches it off.
    pub fn off_value(self) -> &'static str {
        match self {
            Self::GroupsPrefix => NO_PREFIX,
            Self::TokenExpiry
            | Self::ApiServerProfiling
            | Self::ControllerManagerProfiling
            | Self::SchedulerProfiling => "true",
            _ => OFF,
        }
    }

    fn pointer(self) -> String {
        format!("/{}", self.key().replace('.', "/"))
    }

    /// Whether it is on in a document with its defaults filled in.
    pub fn is_on(self, platform: &Platform) -> bool {
        let normalised = json!(platform);
        let value = normalised.pointer(&self.pointer()).unwrap_or(&Value::Null);
        !value.is_null() && value != self.off_value()
    }

    fn is_written(self, document: &Value) -> bool {
        document.pointer(&self.pointer()).is_some_and(|value| !value.is_null())
    }

    fn switch_off(self, document: &mut Value) {
        if self == Self::GroupsPrefix && document["cluster"]["oidc"]["groups_claim"].is_null() {
            return;
        }
        let value = self.key().split('.').fold(document, |section, key| &mut section[key]);
        *value = self.off_value().into();
    }
}

/// Returns the protections that a valid document has without naming them.
pub fn implied_defaults(text: &str) -> Vec<SafeDefault> {
    let Some(written) = to_json(text) else { return Vec::new() };
    let Ok(platform) = crate::parse(text) else { return Vec::new() };
    let is_implied = |default: &SafeDefault| !default.is_written(&written) && default.is_on(&platform);
    SafeDefault::ALL.into_iter().filter(is_implied).collect()
}

/// Returns the document as JSON, with those of these protections switched off that it does not name. With
/// [`SafeDefault::ALL`], that is the meaning which the text had for release 0.3.0.
pub fn without_defaults(text: &str, defaults: &[SafeDefault]) -> Option<String> {
    let mut document = to_json(text).filter(|document| document["cluster"].is_object())?;
    for default in defaults {
        if !default.is_written(&document) {
            default.switch_off(&mut document);
        }
    }
    Some(document.to_string())
}

/// Returns the normalised document without the protections that its text does not name, so that a new default does
/// not make it another document.
pub fn without_implied(platform: &Platform, text: &str) -> Value {
    let written = to_json(text).unwrap_or_default();
    let sections = ["api_server", "controller_manager", "scheduler", "backup"];
    let sections = sections.map(|section| format!("/cluster/{section}"));

    let mut document = json!(platform);
    for pointer in SafeDefault::ALL.map(SafeDefault::pointer).into_iter().chain(sections) {
        if written.pointer(&pointer).is_none()
            && let Some((parent, key)) = pointer.rsplit_once('/')
            && let Some(Value::Object(keys)) = document.pointer_mut(parent)
        {
            keys.shift_remove(key);
        }
    }
    document
}

fn to_json(text: &str) -> Option<Value> {
    Some(yaml::parse(text).ok()?.value.to_json())
}

/// Writes a protection that is off as `off`, since an absent key would switch it on.
#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
pub(crate) fn serialize_or_off<T: Serialize, S: Serializer>(
    section: &Option<T>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match section {
        Some(section) => section.serialize(serializer),
        None => serializer.serialize_str(OFF),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::example_with;

    fn with_oidc() -> String {
        let oidc = "oidc: {issuer_url: 'https://id.lan', client_id: a, groups_claim: groups}";
        example_with("cluster:\n", &format!("cluster:\n  {oidc}\n"))
    }

    #[test]
    fn only_a_written_protection_is_part_of_the_identity() {
        let text = example_with("cluster:\n", "cluster:\n  pod_security: baseline\n");
        let document = without_implied(&crate::parse(&text).unwrap(), &text);
        assert_eq!(document["cluster"]["pod_security"], "baseline");
        for pointer in ["/firewall", "/cluster/encryption", "/cluster/api_server", "/cluster/backup"] {
            assert_eq!(document.pointer(pointer), None, "{pointer}");
        }
    }

    #[test]
    fn each_is_on_without_its_key_and_can_be_switched_off_alone() {
        assert_eq!(implied_defaults(&with_oidc()), SafeDefault::ALL);
        for default in SafeDefault::ALL {
            let platform = crate::parse(&without_defaults(&with_oidc(), &[default]).unwrap()).unwrap();
            let off: Vec<_> = SafeDefault::ALL.into_iter().filter(|other| !other.is_on(&platform)).collect();
            assert_eq!(off, [default]);
            assert_eq!(crate::parse(&json!(platform).to_string()).unwrap(), platform);
        }
    }

    #[test]
    fn a_key_that_is_written_stays() {
        let text = example_with("cluster:\n", "cluster:\n  pod_security: restricted\n");
        let former = crate::parse(&without_defaults(&text, &SafeDefault::ALL).unwrap()).unwrap();
        assert_eq!(former.cluster.pod_security, Some(crate::PodSecurity::Restricted));
        assert_eq!(former.cluster.encryption, None);
    }

    #[test]
    fn a_flag_of_the_users_takes_the_place_of_the_default() {
        let flags = "api_server: {flags: {encryption-provider-config: /etc/kubernetes/pki/kms.yaml}}";
        let platform = crate::parse(&example_with("cluster:\n", &format!("cluster:\n  {flags}\n"))).unwrap();
        assert!(platform.cluster.encryption.is_none() && platform.cluster.audit.is_some());
    }
}
