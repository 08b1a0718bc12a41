//! The model of the settings that can change on a running cluster: flags, audit, OIDC, encryption and backups.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::changes::classes;

/// Command-line flags of a component, by name without the leading dashes.
pub type Flags = BTreeMap<String, String>;

/// Settings of the API servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ApiServer {
    /// Additional DNS names and IP addresses in the serving certificate.
    #[serde(default)]
    pub extra_names: Vec<String>,
    /// Additional flags, by name without the leading dashes.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::schema::flags"))]
    pub flags: Flags,
    /// The text of files that flags name, by their name in /etc/kubernetes/api-server.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
}

classes!(ApiServer { Rolling: extra_names, flags, files; });

impl ApiServer {
    /// The directory of [`Self::files`], on each control plane and in the API server's pod.
    pub const FILES_DIR: &str = "/etc/kubernetes/api-server";
    /// The volume of that directory. Without it, the directory is not ours.
    pub const FILES_VOLUME: &str = "bareplane-files";
    /// The file in that directory that holds `cluster.pod_security`.
    pub const POD_SECURITY_FILE: &str = "pod-security.yaml";
}

/// A level of the Pod Security Standards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PodSecurity {
    /// No privileged containers, and no access to the host's files, processes and network.
    Baseline,
    /// Also no root user, and no capabilities.
    Restricted,
}

impl PodSecurity {
    /// Returns the level's name, in the document and in Kubernetes.
    pub fn name(self) -> &'static str {
        match self {
            Self::Baseline => "baseline",
            Self::Restricted => "restricted",
        }
    }
}

/// Settings of the controller manager, the scheduler, etcd or the kubelet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Component {
    /// Additional flags, by name without the leading dashes.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::schema::flags"))]
    pub flags: Flags,
}

classes!(Component { Rolling: flags; });

/// Audit logging of the API servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Audit {
    /// The level of the built-in policy; absent if `policy` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<AuditLevel>,
    /// An audit policy (audit.k8s.io/v1) to use instead of the built-in one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<serde_json::Map<String, serde_json::Value>>,
    /// The log file on each control plane, or `-` for the API server's standard output.
    #[serde(default = "crate::defaults::audit_log_path")]
    pub log_path: String,
    /// Days for which rotated log files are kept; 0 for no limit.
    #[serde(default = "crate::defaults::audit_max_age_days")]
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = 36500)))]
    pub max_age_days: u32,
    /// Number of rotated log files that are kept; 0 for no limit.
    #[serde(default = "crate::defaults::audit_max_backups")]
    #[cfg_attr(feature = "schema", schemars(range(min = 0, max = 100_000)))]
    pub max_backups: u32,
    /// Size in megabytes at which the log file is rotated.
    #[serde(default = "crate::defaults::audit_max_size_mb")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 100_000)))]
    pub max_size_mb: u32,
}

classes!(Audit { Rolling: level, policy, log_path, max_age_days, max_backups, max_size_mb; });

/// The amount of detail that the built-in audit policy records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum AuditLevel {
    /// User, time, verb and resource.
    #[default]
    Metadata,
    /// Also the request body.
    Request,
    /// Also the response body.
    RequestResponse,
}

/// Authentication of users by the ID tokens of an OIDC provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Oidc {
    /// The provider's https URL, exactly as in the tokens' `iss` claim.
    pub issuer_url: String,
    /// The client ID that must be in the tokens' `aud` claim.
    pub client_id: String,
    /// The provider's CA certificates as PEM text; null to trust the host's.
    pub ca: Option<String>,
    /// The claim with the user name; null for `sub`.
    pub username_claim: Option<String>,
    /// The prefix of user names, or `-` for none; null for the API server's default.
    pub username_prefix: Option<String>,
    /// The claim with the user's groups; null for no groups.
    pub groups_claim: Option<String>,
    /// The prefix of group names, or `-` for none; null without `groups_claim`.
    pub groups_prefix: Option<String>,
    /// Claims that every token must have, with their values.
    #[serde(default)]
    pub required_claims: BTreeMap<String, String>,
    /// The accepted signing algorithms; empty for RS256.
    #[serde(default)]
    pub signing_algorithms: Vec<String>,
}

classes!(Oidc {
    Rolling: issuer_url, client_id, ca, username_claim, username_prefix, groups_claim, groups_prefix,
        required_claims, signing_algorithms;
});

/// Encryption of Secrets in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Encryption {
    /// The cipher.
    #[serde(default)]
    pub provider: EncryptionProvider,
    /// The number of the key. Raising it rotates the key.
    #[serde(default = "crate::defaults::key_generation")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 1_000_000_000)))]
    pub key_generation: u32,
}

classes!(Encryption { Rolling: provider, key_generation; });

/// An encryption provider of the API server that uses a local key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum EncryptionProvider {
    /// The cipher of NaCl's secretbox.
    #[default]
    Secretbox,
    /// AES in CBC mode, without authentication.
    Aescbc,
    /// AES in GCM mode. A key must be rotated after 200,000 writes.
    Aesgcm,
}

/// Backups of etcd, the certificates and the encryption keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// The directory of the backups on each control plane.
    #[serde(default = "crate::defaults::backup_dir")]
    pub dir: String,
    /// Number of backups that each control plane keeps.
    #[serde(default = "crate::defaults::backup_keep")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10000)))]
    pub keep: u32,
    /// The times of the backups as a systemd calendar event, or `off` for no timer.
    #[serde(default = "crate::defaults::backup_schedule")]
    pub schedule: String,
    /// Encrypted copies outside the cluster's machines. A single control plane needs them, or `off`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<crate::schema::OrOff<Offsite>>"))]
    pub offsite: Option<Offsite>,
}

classes!(Backup { AtOnce: dir, schedule, offsite; DeletesData: keep; });

/// The store of encrypted backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Offsite {
    /// `s3://BUCKET/PREFIX`, or the absolute path of a directory that is mounted on the nodes.
    pub url: String,
    /// The URL of the S3 server; absent for Amazon's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// The region of the bucket.
    #[serde(default = "crate::defaults::offsite_region")]
    pub region: String,
    /// The absolute path of a file with public keys in the age format, one on each line.
    pub recipients_file: String,
    /// The logins to S3 with which nodes store their volumes, by host. Each worker that is no control plane needs one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_logins: crate::Logins,
    /// Number of copies that are kept of each control plane, and of each claim.
    #[serde(default = "crate::defaults::offsite_keep")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 10000)))]
    pub keep: u32,
}

classes!(Offsite { AtOnce: url, endpoint, region, recipients_file, node_logins; DeletesData: keep; });

/// The timer with which each node renews its own certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CertificateRenewal {
    /// The time before its expiry from which a certificate is renewed, such as `60d`.
    #[serde(default = "crate::defaults::renewal_period")]
    pub within: String,
    /// The times at which a renewal may start, as a systemd calendar event.
    #[serde(default = "crate::defaults::renewal_schedule")]
    pub schedule: String,
}

classes!(CertificateRenewal { AtOnce: within, schedule; });

impl EncryptionProvider {
    /// All providers.
    pub const ALL: [Self; 3] = [Self::Secretbox, Self::Aescbc, Self::Aesgcm];

    /// Returns the provider's name, in the document and in the API server's configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::Secretbox => "secretbox",
            Self::Aescbc => "aescbc",
            Self::Aesgcm => "aesgcm",
        }
    }
}

/// Returns whether a section is empty, so that the normalised document omits it.
pub(crate) fn is_default<T: Default + PartialEq>(section: &T) -> bool {
    *section == T::default()
}
