//! Turns audit, OIDC, encryption and Pod Security settings into the API server's flags, volumes and files.

use std::collections::BTreeSet;
use std::path::Path;

use platform::{ApiServer, Audit, AuditLevel, Cluster, KubeletCertificates, Oidc, PodSecurity};
use serde_json::{Value, json};

use crate::encryption::{ENCRYPTION_CONFIG, ENCRYPTION_FLAG};
use crate::error::invalid;
use crate::{Error, Result, yaml_writer};

const AUDIT_POLICY_DIR: &str = "/etc/kubernetes/audit";
const AUDIT_POLICY: &str = "/etc/kubernetes/audit/policy.yaml";
const OIDC_CA: &str = "/etc/kubernetes/pki/oidc-ca.crt";
const PKI_DIR: &str = "/etc/kubernetes/pki";

/// The flags that name a file which [`api_server_files`] may write, with that file.
pub(crate) const FILE_FLAGS: [(&str, &str); 2] =
    [("--audit-policy-file", AUDIT_POLICY), ("--oidc-ca-file", OIDC_CA)];

/// Returns the API server's flags, without the leading dashes.
pub(crate) fn flags(cluster: &Cluster) -> Vec<(&str, String)> {
    let mut flags = Vec::new();
    if let Some(audit) = &cluster.audit {
        flags.extend([
            ("audit-policy-file", AUDIT_POLICY.to_owned()),
            ("audit-log-path", audit.log_path.clone()),
            ("audit-log-maxage", audit.max_age_days.to_string()),
            ("audit-log-maxbackup", audit.max_backups.to_string()),
            ("audit-log-maxsize", audit.max_size_mb.to_string()),
        ]);
    }

    flags.extend(cluster.oidc.iter().flat_map(oidc_flags));
    if cluster.encryption.is_some() {
        flags.push((ENCRYPTION_FLAG.trim_start_matches('-'), ENCRYPTION_CONFIG.to_owned()));
    }
    if cluster.pod_security.is_some() {
        flags.push(("admission-control-config-file", file_path(ApiServer::POD_SECURITY_FILE)));
    }
    if cluster.kubelet_certificates == Some(KubeletCertificates::Verified) {
        flags.push(("kubelet-certificate-authority", format!("{PKI_DIR}/ca.crt")));
    }

    flags.extend(crate::api_version::flag_list(&cluster.api_server.flags));
    flags
}

pub(crate) fn file_path(name: &str) -> String {
    format!("{}/{name}", ApiServer::FILES_DIR)
}

fn oidc_flags(oidc: &Oidc) -> Vec<(&str, String)> {
    let algorithms = Some(oidc.signing_algorithms.join(",")).filter(|list| !list.is_empty());
    let flags = [
        ("oidc-issuer-url", Some(oidc.issuer_url.clone())),
        ("oidc-client-id", Some(oidc.client_id.clone())),
        ("oidc-ca-file", oidc.ca.as_ref().map(|_| OIDC_CA.to_owned())),
        ("oidc-username-claim", oidc.username_claim.clone()),
        ("oidc-username-prefix", oidc.username_prefix.clone()),
        ("oidc-groups-claim", oidc.groups_claim.clone()),
        ("oidc-groups-prefix", oidc.groups_prefix.clone().filter(|prefix| prefix != platform::NO_PREFIX)),
        ("oidc-signing-algs", algorithms),
    ];

    let claims =
        oidc.required_claims.iter().map(|(name, value)| ("oidc-required-claim", format!("{name}={value}")));
    flags.into_iter().filter_map(|(name, value)| Some((name, value?))).chain(claims).collect()
}

/// Adds the volumes that the API server needs to a `ClusterConfiguration` into which the user's documents are
/// already merged.
pub(crate) fn add_volumes(cluster: &Cluster, config: &mut Value) -> Result<()> {
    let mut volumes = Vec::new();
    if let Some(audit) = &cluster.audit {
        volumes.push(("audit-policy", AUDIT_POLICY_DIR, true));
        let log_dir = Path::new(&audit.log_path).parent().and_then(Path::to_str);
        volumes.extend(log_dir.filter(|dir| !dir.is_empty()).map(|dir| ("audit-log", dir, false)));
    }
    if cluster.pod_security.is_some() || !cluster.api_server.files.is_empty() {
        volumes.push((ApiServer::FILES_VOLUME, ApiServer::FILES_DIR, true));
    }

    // kubeadm mounts only the directory of its certificates.
    let is_pki_mounted =
        config["certificatesDir"].as_str().is_none_or(|dir| Path::new(dir) == Path::new(PKI_DIR));
    if !is_pki_mounted && cluster.kubelet_certificates == Some(KubeletCertificates::Verified) {
        return invalid(
            "with your own certificatesDir, set cluster.kubelet_certificates to signed, and name its ca.crt in the \
             API server's flag kubelet-certificate-authority",
        );
    }

    let has_oidc_ca = cluster.oidc.as_ref().is_some_and(|oidc| oidc.ca.is_some());
    if !is_pki_mounted && (has_oidc_ca || cluster.encryption.is_some()) {
        volumes.push(("default-pki", PKI_DIR, true));
    }
    if volumes.is_empty() {
        return Ok(());
    }

    let mut mounts = config["apiServer"]["extraVolumes"].as_array().cloned().unwrap_or_default();
    for (name, dir, is_read_only) in volumes {
        if mounts.iter().any(|mount| mount["name"] == name || mount["mountPath"] == dir) {
            return invalid(format!(
                "the platform document mounts {dir} in the API server as {name}: remove that volume from the extra \
                 documents"
            ));
        }
        mounts.push(json!({
            "name": name, "hostPath": dir, "mountPath": dir, "readOnly": is_read_only, "pathType": "DirectoryOrCreate",
        }));
    }

    config["apiServer"]["extraVolumes"] = mounts.into();
    Ok(())
}

/// Removes the exact duplicates from `merged_args`.
///
/// Fails if an extra document gives one of the platform document's flags another value. kubeadm would pass both values
/// in alphabetical order, and the component would take the last.
pub(crate) fn merge_repeated_flags(flags: &[(&str, String)], merged_args: &mut Vec<Value>) -> Result<()> {
    let mut seen = BTreeSet::new();
    merged_args.retain(|arg| seen.insert([&arg["name"], &arg["value"]].map(Value::to_string)));

    for name in flags.iter().map(|(name, _)| *name).collect::<BTreeSet<_>>() {
        let own_count = flags.iter().filter(|(other, _)| *other == name).count();
        if merged_args.iter().filter(|arg| arg["name"] == name).count() > own_count {
            return invalid(format!(
                "--{name} is set by the platform document and by an extra document: move it to the flags of the former"
            ));
        }
    }
    Ok(())
}

/// Returns the paths and contents of the files that the API server needs, except for the encryption keys.
///
/// # Errors
/// Fails if `cluster.oidc.ca` is not a valid certificate.
pub fn api_server_files(cluster: &Cluster) -> Result<Vec<(String, String)>> {
    let mut files: Vec<_> =
        cluster.api_server.files.iter().map(|(name, text)| (file_path(name), text.clone())).collect();
    if let Some(level) = cluster.pod_security {
        files.push((file_path(ApiServer::POD_SECURITY_FILE), yaml_writer::to_yaml(&admission_config(level))));
    }
    if let Some(audit) = &cluster.audit {
        files.push((AUDIT_POLICY.into(), yaml_writer::to_yaml(&audit_policy(audit))));
    }

    if let Some(pem) = cluster.oidc.as_ref().and_then(|oidc| oidc.ca.as_ref()) {
        let certificates = pki::x509::parse_certificates(pem.as_bytes())
            .map_err(|error| Error::Invalid(format!("cluster.oidc.ca: {error}")))?;
        files.push((OIDC_CA.into(), certificates.iter().map(pki::x509::Certificate::to_pem).collect()));
    }
    Ok(files)
}

/// Returns the configuration of Pod Security admission. It sets `warn` too, because `enforce` rejects only pods: a
/// Deployment whose pods will be rejected would be accepted without a message.
fn admission_config(level: PodSecurity) -> Value {
    let configuration = json!({
        "apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
        "defaults": {"enforce": level, "warn": level},
        "exemptions": {"namespaces": ["kube-system"]},
    });
    json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
        "plugins": [{"name": "PodSecurity", "configuration": configuration}]})
}

fn audit_policy(audit: &Audit) -> Value {
    let mut policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy"});
    if let Some(fields) = &audit.policy {
        for (name, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
            policy[name] = value.clone();
        }
        return policy;
    }

    let level = match audit.level.unwrap_or_default() {
        AuditLevel::Metadata => "Metadata",
        AuditLevel::Request => "Request",
        AuditLevel::RequestResponse => "RequestResponse",
    };

    policy["omitStages"] = json!(["RequestReceived"]);
    policy["omitManagedFields"] = json!(true);
    policy["rules"] = json!([
        {"level": "None", "nonResourceURLs": ["/healthz*", "/livez*", "/readyz*"]},
        {
            "level": "None",
            "verbs": ["get", "update"],
            "resources": [{"group": "coordination.k8s.io", "resources": ["leases"]}],
            "namespaces": ["kube-node-lease", "kube-system"],
        },
        // The bodies of these requests hold credentials.
        {"level": "Metadata", "resources": [
            {"group": "", "resources": ["secrets", "configmaps", "serviceaccounts/token"]},
            {"group": "authentication.k8s.io", "resources": ["tokenreviews"]},
        ]},
        {"level": level},
    ]);
    policy
}

#[cfg(test)]
mod tests {
    use crate::{ApiVersion, ExtraConfig, InitOptions};

    use super::*;

    const EXAMPLE_PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    /// Returns the example with these settings, and with no other protection.
    fn platform_with(settings: &str) -> platform::Platform {
        let text = EXAMPLE_PLATFORM.replacen("cluster:\n", &format!("cluster:\n  {settings}\n"), 1);
        platform::parse(&platform::without_defaults(&text, &platform::SafeDefault::ALL).unwrap()).unwrap()
    }

    fn api_server(settings: &str, extra: &str) -> Result<Value> {
        let extra = format!("{{apiVersion: kubeadm.k8s.io/v1beta4, kind: ClusterConfiguration, {extra}}}");
        let options = InitOptions {
            extra_configs: vec![ExtraConfig::parse(&extra).unwrap()],
            ..InitOptions::default()
        };
        let platform = platform_with(settings);
        let documents = crate::init::build_documents(&platform, platform.host("cp1").unwrap(), &options)?;
        Ok(documents[1]["apiServer"].clone())
    }

    fn mount_paths(settings: &str, extra: &str) -> Vec<Value> {
        let volumes = api_server(settings, extra).unwrap()["extraVolumes"].as_array().cloned();
        volumes.unwrap_or_default().iter().map(|volume| volume["mountPath"].clone()).collect()
    }

    #[test]
    fn mounts_every_directory_that_a_flag_names() {
        assert_eq!(mount_paths("audit: {log_path: /srv/audit/a.log}", ""), [AUDIT_POLICY_DIR, "/srv/audit"]);
        assert_eq!(mount_paths("audit: {log_path: \"-\"}", ""), [AUDIT_POLICY_DIR]);
        assert!(mount_paths("encryption: {}", "").is_empty());
        assert_eq!(mount_paths("encryption: {}", "certificatesDir: /srv/pki"), [PKI_DIR]);
    }

    #[test]
    fn rejects_an_extra_document_that_repeats_a_flag_or_volume() {
        let flag = "apiServer: {extraArgs: [{name: audit-log-path, value: /a}]}";
        assert!(
            api_server("audit: {}", flag).unwrap_err().to_string().starts_with("--audit-log-path is set by")
        );
        let volume = "apiServer: {extraVolumes: [{name: a, hostPath: /a, mountPath: /etc/kubernetes/audit}]}";
        assert!(api_server("audit: {}", volume).is_err());
        assert!(api_server("encryption: {}", flag).is_ok() && api_server("encryption: {}", volume).is_ok());
    }

    #[test]
    fn an_extra_document_may_repeat_a_flag_with_its_value() {
        let flag = "apiServer: {extraArgs: [{name: profiling, value: 'false'}]}";
        let args = api_server("api_server: {flags: {profiling: false}}", flag).unwrap()["extraArgs"].take();
        assert_eq!(args.as_array().unwrap().iter().filter(|arg| arg["name"] == "profiling").count(), 1);
    }

    #[test]
    fn repeats_the_flag_for_each_required_claim_where_the_format_can() {
        let oidc = "oidc: {issuer_url: \"https://id\", client_id: a, required_claims: {a: b, c: d}}";
        let args = api_server(oidc, "").unwrap()["extraArgs"].clone();
        assert_eq!([&args[2]["value"], &args[3]["value"]], ["a=b", "c=d"]);
        let platform = platform_with(oidc);
        let options = InitOptions { api_version: ApiVersion::V1Beta3, ..InitOptions::default() };
        assert!(crate::render_init_config(&platform, platform.host("cp1").unwrap(), &options).is_err());
    }

    #[test]
    fn built_in_policy_matches_secrets_before_it_records_bodies() {
        let policy =
            audit_policy(platform_with("audit: {level: request-response}").cluster.audit.as_ref().unwrap());
        let rules = policy["rules"].as_array().unwrap();
        let secrets =
            rules.iter().position(|rule| rule["resources"][0]["resources"][0] == "secrets").unwrap();
        assert_eq!(rules[secrets]["level"], "Metadata");
        assert!(rules.iter().position(|rule| rule["level"] == "RequestResponse").unwrap() > secrets);
    }

    #[test]
    fn rejects_a_ca_that_is_no_certificate() {
        let ca = r#""-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----""#;
        let platform =
            platform_with(&format!("oidc: {{issuer_url: \"https://id\", client_id: a, ca: {ca}}}"));
        assert!(
            api_server_files(&platform.cluster).unwrap_err().to_string().starts_with("cluster.oidc.ca: ")
        );
    }
}
