//! The settings of `cluster.failover: fast`. Each applies only where the documents have no value of their own.

use serde_json::{Value, json};

use crate::ApiVersion;

/// Flags by the component's section of the `ClusterConfiguration`.
const FLAGS: [(&str, &str, &str); 4] = [
    // Five renewals of a lease, so that a kubelet outlasts a failover of the API.
    ("controllerManager", "node-monitor-grace-period", "20s"),
    ("controllerManager", "node-monitor-period", "1s"),
    ("apiServer", "default-not-ready-toleration-seconds", "30"),
    ("apiServer", "default-unreachable-toleration-seconds", "30"),
];

/// Adds the flags to a `ClusterConfiguration`.
pub(crate) fn add_flags(config: &mut Value, api_version: ApiVersion) {
    for (component, name, value) in FLAGS {
        let args = &mut config[component]["extraArgs"];
        let is_same = |other: &str| other.replace('_', "-") == name;
        match args {
            Value::Null => *args = api_version.extra_args(&[(name, value.to_owned())]),
            Value::Array(args) if !args.iter().filter_map(|arg| arg["name"].as_str()).any(is_same) => {
                args.push(json!({"name": name, "value": value}));
            }
            Value::Object(args) if !args.keys().map(String::as_str).any(is_same) => {
                args.insert(name.to_owned(), value.into());
            }
            _ => {}
        }
    }
}

/// Adds the fields to a `KubeletConfiguration`.
pub(crate) fn add_kubelet_settings(config: &mut Value) {
    let Some(config) = config.as_object_mut() else { return };
    // The kubelet validates the three fields with this prefix against each other.
    if !config.keys().any(|name| name.starts_with("shutdownGracePeriod")) {
        // unattended-upgrades limits logind's delay to 30 s. With a longer period, the kubelet would not wait at all.
        config.insert("shutdownGracePeriod".into(), "30s".into());
        config.insert("shutdownGracePeriodCriticalPods".into(), "10s".into());
    }

    for (name, value) in [
        // The kubelet renews its lease after a quarter of this time.
        ("nodeLeaseDurationSeconds", json!(16)),
        // Also the timeout of a renewal.
        ("nodeStatusUpdateFrequency", json!("4s")),
        // The default, which would otherwise follow the previous field.
        ("nodeStatusReportFrequency", json!("5m0s")),
        ("systemReserved", json!({"cpu": "100m", "memory": "256Mi"})),
        ("kubeReserved", json!({"cpu": "100m", "memory": "256Mi"})),
    ] {
        config.entry(name).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_of_the_documents_wins_in_both_formats_and_spellings() {
        for version in [ApiVersion::V1Beta3, ApiVersion::V1Beta4] {
            let own = ("node_monitor_grace_period", "35s".to_owned());
            let mut config =
                json!({"controllerManager": {"extraArgs": version.extra_args(std::slice::from_ref(&own))}});
            add_flags(&mut config, version);
            let expected = version.extra_args(&[own, ("node-monitor-period", "1s".to_owned())]);
            assert_eq!(config["controllerManager"]["extraArgs"], expected);
        }
    }

    #[test]
    fn one_shutdown_setting_of_the_documents_replaces_both_periods() {
        let mut config = json!({"shutdownGracePeriodByPodPriority": [], "kubeReserved": {"cpu": "1"}});
        add_kubelet_settings(&mut config);
        assert!(
            config["shutdownGracePeriod"].is_null() && config["shutdownGracePeriodCriticalPods"].is_null()
        );
        assert_eq!(config["kubeReserved"], json!({"cpu": "1"}));
        assert!(config["systemReserved"].is_object());
    }
}
