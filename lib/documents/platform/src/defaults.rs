//! Default values of the document's fields, shared by the decoder and the JSON Schema.

use crate::model::{Check, CheckMode, Ssh};
use crate::settings::{Audit, AuditLevel, Backup, CertificateRenewal, Encryption, EncryptionProvider};

pub(crate) fn max_pods() -> u32 {
    110
}

pub(crate) fn kube_proxy() -> bool {
    true
}

pub(crate) fn exclude_annotated() -> bool {
    true
}

pub(crate) fn ships_audit_log() -> bool {
    true
}

pub(crate) fn check_timeout_s() -> u32 {
    300
}

pub(crate) fn block_size() -> u8 {
    26
}

pub(crate) fn block_size6() -> u8 {
    122
}

pub(crate) fn autodetect() -> String {
    // Calico's own default, first-found, may choose the VIP (projectcalico/calico#5094).
    "kubernetes-internal-ip".to_owned()
}

pub(crate) fn node_mask() -> u8 {
    24
}

pub(crate) fn node_mask6() -> u8 {
    64
}

pub(crate) fn api_port() -> u16 {
    6443
}

pub(crate) fn mtu() -> u32 {
    1500
}

pub(crate) fn dns_domain() -> String {
    "cluster.local".to_owned()
}

pub(crate) fn advert_ms() -> u32 {
    100
}

pub(crate) fn health_port() -> u16 {
    8404
}

pub(crate) fn stats_socket() -> String {
    "/run/haproxy/admin.sock".to_owned()
}

pub(crate) fn ca_file() -> String {
    "/etc/kubernetes/pki/ca.crt".to_owned()
}

pub(crate) fn interval_ms() -> u32 {
    100
}

pub(crate) fn rise() -> u32 {
    2
}

pub(crate) fn fall() -> u32 {
    2
}

pub(crate) fn ssh_port() -> u16 {
    22
}

pub(crate) fn audit_log_path() -> String {
    "/var/log/kubernetes/audit/audit.log".to_owned()
}

pub(crate) fn audit_max_age_days() -> u32 {
    30
}

pub(crate) fn audit_max_backups() -> u32 {
    10
}

pub(crate) fn audit_max_size_mb() -> u32 {
    100
}

pub(crate) fn key_generation() -> u32 {
    1
}

pub(crate) fn backup_dir() -> String {
    "/var/backups/bareplane".to_owned()
}

pub(crate) fn backup_keep() -> u32 {
    7
}

pub(crate) fn backup_schedule() -> String {
    "daily".to_owned()
}

pub(crate) fn offsite_region() -> String {
    "us-east-1".to_owned()
}

pub(crate) fn offsite_keep() -> u32 {
    30
}

/// Twice the time from which cert-expiry warns.
pub(crate) fn renewal_period() -> String {
    "60d".to_owned()
}

pub(crate) fn renewal_schedule() -> String {
    "03:00".to_owned()
}

pub(crate) fn mail_security() -> String {
    "starttls".to_owned()
}

pub(crate) fn zabbix_templates() -> Vec<String> {
    vec!["Linux by Zabbix agent active".to_owned()]
}

pub(crate) fn log_server_kind() -> String {
    "elasticsearch".to_owned()
}

pub(crate) fn log_replicas() -> u8 {
    1
}

pub(crate) fn addon_timeout_s() -> u32 {
    300
}

pub(crate) fn charts_branch() -> String {
    "main".to_owned()
}

pub(crate) fn update_schedule() -> String {
    "*/5 * * * *".to_owned()
}

pub(crate) fn groups_prefix() -> String {
    "oidc:".to_owned()
}

impl Default for Audit {
    fn default() -> Self {
        Self {
            level: Some(AuditLevel::default()),
            policy: None,
            log_path: audit_log_path(),
            max_age_days: audit_max_age_days(),
            max_backups: audit_max_backups(),
            max_size_mb: audit_max_size_mb(),
        }
    }
}

impl Default for Encryption {
    fn default() -> Self {
        Self { provider: EncryptionProvider::default(), key_generation: key_generation() }
    }
}

impl Default for CertificateRenewal {
    fn default() -> Self {
        Self { within: renewal_period(), schedule: renewal_schedule() }
    }
}

impl Default for Backup {
    fn default() -> Self {
        Self { dir: backup_dir(), keep: backup_keep(), schedule: backup_schedule(), offsite: None }
    }
}

impl Default for Check {
    fn default() -> Self {
        Self { mode: CheckMode::default(), interval_ms: interval_ms(), rise: rise(), fall: fall() }
    }
}

impl Default for Ssh {
    fn default() -> Self {
        Self {
            user: None,
            port: ssh_port(),
            key: None,
            host: None,
            by_name: None,
            config: None,
            sudo: None,
            sudo_password: None,
        }
    }
}
