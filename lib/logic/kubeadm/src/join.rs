//! Renders the configuration of `kubeadm join`.

use platform::{Host, Platform, Role};
use serde_json::json;

use crate::address::node_address;
use crate::api_version::ApiVersion;
use crate::error::invalid;
use crate::json_object::json_object;
use crate::registration::node_registration;
use crate::yaml_writer::to_yaml_documents;
use crate::{Credentials, Result, credentials};

/// Options of `kubeadm join` that are not in the platform document.
#[derive(Clone, Debug)]
pub struct JoinOptions<'a> {
    /// The `apiVersion` of the configuration.
    pub api_version: ApiVersion,
    /// The credentials for joining the cluster.
    pub credentials: &'a Credentials,
    /// The socket of the container runtime.
    pub cri_socket: String,
    /// A directory of patches for the static pods.
    pub patches: Option<String>,
    /// Whether the host becomes a control plane.
    pub control_plane: bool,
    /// Whether secrets are replaced with asterisks.
    pub redact_secrets: bool,
}

/// Renders the `JoinConfiguration` for a node.
///
/// # Errors
/// Fails if the host has another role, a credential is missing, or a value is invalid.
pub fn render_join_config(platform: &Platform, host: &Host, options: &JoinOptions) -> Result<String> {
    let role = if options.control_plane { Role::ControlPlane } else { Role::Worker };
    if !host.has_role(role) || (!options.control_plane && host.has_role(Role::ControlPlane)) {
        let roles: Vec<_> = host.roles.iter().map(|role| role.name()).collect();
        return invalid(format!("{} is {}: it cannot join as {}", host.name, roles.join(", "), role.name()));
    }

    options.api_version.check_supported(platform, host)?;
    let credentials = options.credentials;
    credentials::validate_ca_pin(&credentials.ca_cert_hash)?;

    let token = match (&credentials.token, options.redact_secrets) {
        (Some(token), true) => format!("{}.****************", token.id()),
        (Some(token), false) => token.reveal(),
        (None, _) => return invalid("the credentials have no token"),
    };

    let control_plane = if options.control_plane {
        let certificate_key = match (&credentials.certificate_key, options.redact_secrets) {
            (Some(_), true) => "*".repeat(64),
            (Some(certificate_key), false) => certificate_key.reveal().to_owned(),
            (None, _) => {
                return invalid(
                    "the credentials have no certificate key, which a control plane needs to join",
                );
            }
        };
        let endpoint = json!({"advertiseAddress": node_address(platform, host)?.to_string(), "bindPort": platform.network.api_port});
        Some(json!({"localAPIEndpoint": endpoint, "certificateKey": certificate_key}))
    } else {
        None
    };

    Ok(to_yaml_documents(&[json_object([
        ("apiVersion", Some(json!(options.api_version.name()))),
        ("kind", Some(json!("JoinConfiguration"))),
        (
            "discovery",
            Some(json!({"bootstrapToken": {
                "apiServerEndpoint": credentials.endpoint,
                "token": token,
                "caCertHashes": [credentials.ca_cert_hash],
            }})),
        ),
        ("controlPlane", control_plane),
        (
            "nodeRegistration",
            Some(node_registration(platform, host, &options.cri_socket, options.api_version)?),
        ),
        ("patches", options.patches.as_ref().map(|directory| json!({"directory": directory}))),
    ])]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE_PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    fn example_credentials() -> Credentials {
        Credentials {
            endpoint: "10.77.0.100:6443".into(),
            ca_cert_hash: format!("sha256:{}", "ab".repeat(32)),
            token: Some("abcdef.0123456789abcdef".parse().unwrap()),
            token_expires: None,
            certificate_key: Some("cd".repeat(32).parse().unwrap()),
            certificate_key_expires: None,
        }
    }

    fn render(name: &str, control_plane: bool, credentials: &Credentials) -> Result<String> {
        let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
        let options = JoinOptions {
            api_version: ApiVersion::V1Beta4,
            credentials,
            cri_socket: "unix:///run/containerd/containerd.sock".into(),
            patches: None,
            control_plane,
            redact_secrets: false,
        };
        render_join_config(&platform, platform.host(name).unwrap(), &options)
    }

    #[test]
    fn only_a_control_plane_advertises_an_api_endpoint() {
        let worker_config = render("w1", false, &example_credentials()).unwrap();
        assert!(
            !worker_config.contains("controlPlane") && worker_config.contains("value: \"10.77.0.31\""),
            "{worker_config}"
        );

        let control_plane = render("cp2", true, &example_credentials()).unwrap();
        assert!(
            control_plane.contains("advertiseAddress: \"10.77.0.22\"")
                && control_plane.contains("certificateKey"),
            "{control_plane}"
        );
    }

    #[test]
    fn rejects_a_role_that_the_host_lacks() {
        assert_eq!(
            render("w1", true, &example_credentials()).unwrap_err().to_string(),
            "w1 is worker: it cannot join as control-plane"
        );
        assert_eq!(
            render("cp2", false, &example_credentials()).unwrap_err().to_string(),
            "cp2 is control-plane, etcd: it cannot join as worker"
        );
    }

    #[test]
    fn only_a_control_plane_needs_the_certificate_key() {
        let without_key = Credentials { certificate_key: None, ..example_credentials() };
        assert!(render("w1", false, &without_key).is_ok());
        assert!(render("cp2", true, &without_key).unwrap_err().to_string().contains("no certificate key"));
    }

    #[test]
    fn rejects_the_hash_of_empty_input() {
        let empty_input_pin = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let credentials = Credentials { ca_cert_hash: empty_input_pin.into(), ..example_credentials() };
        assert!(render("w1", false, &credentials).unwrap_err().to_string().contains("hash of empty input"));
    }
}
