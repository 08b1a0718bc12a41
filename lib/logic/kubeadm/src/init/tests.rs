//! The configuration of `kubeadm init` for variations of the example platform.

use super::*;

const EXAMPLE_PLATFORM: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

fn render(changes: &[(&str, &str)], options: &InitOptions) -> Result<String> {
    let platform_yaml = changes.iter().fold(EXAMPLE_PLATFORM.to_owned(), |platform_yaml, (from, to)| {
        assert!(platform_yaml.contains(from), "{from}");
        platform_yaml.replace(from, to)
    });
    let platform = platform::parse(&platform_yaml).unwrap();
    render_init_config(&platform, platform.host("cp1").unwrap(), options)
}

#[test]
fn renders_three_documents_deterministically() {
    let config_yaml = render(&[], &InitOptions::default()).unwrap();
    assert_eq!(config_yaml, render(&[], &InitOptions::default()).unwrap());
    assert_eq!(config_yaml.matches("\nkind: ").count(), 3);
    assert!(config_yaml.contains("controlPlaneEndpoint: \"10.77.0.100:6443\"\n"), "{config_yaml}");
    assert!(config_yaml.contains("advertiseAddress: \"10.77.0.21\"\n"), "{config_yaml}");
    assert!(
        config_yaml.contains("failSwapOn: true\n") && !config_yaml.contains("memorySwap"),
        "{config_yaml}"
    );
}

#[test]
fn certificate_covers_every_name_and_address_of_the_api() {
    let options = InitOptions {
        endpoint: Some("api.lab".into()),
        extra_sans: vec!["10.0.0.9".into()],
        ..InitOptions::default()
    };

    let changes = [("  vips:", "  api_name: k8s.lab\n  vips:")];
    let config_yaml = render(&changes, &options).unwrap();
    for name in ["\"10.77.0.100\"", "k8s.lab", "cp1", "\"10.77.0.22\"", "cp3", "api.lab", "\"10.0.0.9\""] {
        assert!(config_yaml.contains(&format!("    - {name}\n")), "{name}: {config_yaml}");
    }
    assert!(config_yaml.contains("controlPlaneEndpoint: api.lab:6443"));
}

#[test]
fn rejects_an_endpoint_with_a_port_or_scheme() {
    let render_with_endpoint =
        |name: &str| render(&[], &InitOptions { endpoint: Some(name.into()), ..InitOptions::default() });
    assert!(
        render_with_endpoint("fd77::100").unwrap().contains("controlPlaneEndpoint: \"[fd77::100]:6443\"\n")
    );

    for endpoint in ["api.lab:6443", "[fd77::100]:6443", "https://api.lab"] {
        let message = render_with_endpoint(endpoint).unwrap_err().to_string();
        assert!(
            message.contains(endpoint) && message.contains("the port comes from the platform: 6443"),
            "{message}"
        );
    }
}

#[test]
fn certificate_covers_short_and_fully_qualified_names() {
    let changes = [("  vips:", "  domain: lab.example\n  api_name: api\n  vips:")];
    let config_yaml = render(&changes, &InitOptions::default()).unwrap();
    for name in ["cp1", "cp1.lab.example", "api", "api.lab.example"] {
        assert!(config_yaml.contains(&format!("    - {name}\n")), "{name}: {config_yaml}");
    }
}

#[test]
fn redacts_secrets_unless_redaction_is_off() {
    let token: Token = "abcdef.0123456789abcdef".parse().unwrap();
    let certificate_key = CertificateKey::generate().unwrap();
    let options = InitOptions {
        token: Some(token),
        certificate_key: Some(certificate_key.clone()),
        ..InitOptions::default()
    };
    let redacted_config = render(&[], &options).unwrap();
    assert!(
        redacted_config.contains("abcdef.****************") && !redacted_config.contains("0123456789abcdef"),
        "{redacted_config}"
    );

    assert!(!redacted_config.contains(certificate_key.reveal()));
    let unredacted_config = render(&[], &InitOptions { redact_secrets: false, ..options }).unwrap();
    assert!(
        unredacted_config.contains("abcdef.0123456789abcdef")
            && unredacted_config.contains(certificate_key.reveal())
    );
}

#[test]
fn configures_external_etcd_with_its_certificates() {
    let changes = [
        ("roles: [control-plane, etcd], ip: 10.77.0.2", "roles: [control-plane], ip: 10.77.0.2"),
        ("endpoints:\n", "  - {name: e1, roles: [etcd], ip: 10.77.0.41}\nendpoints:\n"),
    ];
    let config_yaml = render(&changes, &InitOptions::default()).unwrap();
    assert!(
        config_yaml.contains("- \"https://10.77.0.41:2379\"")
            || config_yaml.contains("- https://10.77.0.41:2379"),
        "{config_yaml}"
    );
    assert!(config_yaml.contains("caFile: /etc/kubernetes/pki/etcd/ca.crt"));
}

#[test]
fn rejects_a_format_that_the_version_of_kubeadm_does_not_read() {
    for (version, api_version, is_accepted) in [
        ("1.36.3", ApiVersion::V1Beta3, true),
        ("1.37.0", ApiVersion::V1Beta3, false),
        ("1.31.0", ApiVersion::V1Beta4, true),
        ("1.30.9", ApiVersion::V1Beta4, false),
    ] {
        let config = render(&[("1.36.3", version)], &InitOptions { api_version, ..InitOptions::default() });
        assert_eq!(config.is_ok(), is_accepted, "{version}");
    }
}

#[test]
fn rejects_an_image_repository_that_contradicts_the_document() {
    let changes = [("cluster:\n", "cluster:\n  image_repository: mirror.lan/k8s\n")];
    assert!(render(&changes, &InitOptions::default()).unwrap().contains("imageRepository: mirror.lan/k8s\n"));
    let with_option = |repository: &str| {
        render(&changes, &InitOptions { image_repository: Some(repository.into()), ..InitOptions::default() })
    };
    assert!(with_option("mirror.lan/k8s").is_ok() && with_option("other.lan").is_err());
}

#[test]
fn rejects_a_host_that_is_not_a_control_plane() {
    let platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
    let error =
        render_init_config(&platform, platform.host("w1").unwrap(), &InitOptions::default()).unwrap_err();
    assert_eq!(error.to_string(), "w1 is not a control plane; the platform has cp1, cp2, cp3");
}

#[test]
fn passes_limited_swap_to_the_kubelet() {
    let config_yaml =
        render(&[("cluster:\n", "cluster:\n  swap: limited-swap\n")], &InitOptions::default()).unwrap();
    assert!(
        config_yaml.contains("\nfailSwapOn: false\n")
            && config_yaml.contains("\nmemorySwap:\n  swapBehavior: LimitedSwap\n"),
        "{config_yaml}"
    );
}

#[test]
fn uses_the_balancer_port_only_in_the_endpoint() {
    let config_yaml = render(&[("  vrid: 51", "  port: 8443\n  vrid: 51")], &InitOptions::default()).unwrap();
    assert!(
        config_yaml.contains("10.77.0.100:8443") && config_yaml.contains("bindPort: 6443"),
        "{config_yaml}"
    );
}

#[test]
fn the_sites_balancer_is_the_endpoint_unless_the_option_names_another() {
    let changes = [("  vips:", "  api_endpoint: lb.example:443\n  vips:")];
    let config_yaml = render(&changes, &InitOptions::default()).unwrap();
    assert!(
        config_yaml.contains("lb.example:443") && config_yaml.contains("    - lb.example\n"),
        "{config_yaml}"
    );
    let options = InitOptions { endpoint: Some("api.lab".into()), ..InitOptions::default() };
    assert!(render(&changes, &options).unwrap().contains("api.lab:6443"));
}

#[test]
fn both_formats_leave_out_kube_proxy() {
    let mut platform = platform::parse(EXAMPLE_PLATFORM).unwrap();
    platform.cluster.kube_proxy = false;
    let documents = |api_version| {
        let options = InitOptions { api_version, ..InitOptions::default() };
        build_documents(&platform, platform.host("cp1").unwrap(), &options).unwrap()
    };
    assert_eq!(documents(ApiVersion::V1Beta4)[1]["proxy"]["disabled"], true);
    assert_eq!(documents(ApiVersion::V1Beta3)[0]["skipPhases"], json!(["addon/kube-proxy"]));
}
