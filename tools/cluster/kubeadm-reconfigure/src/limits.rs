//! The changes that cannot work on a running cluster, beyond those that the drift check calls critical.

use kubeadm::Source;

/// Returns the reason why a setting cannot go from one value to the other; `None` if it can.
pub(crate) fn obstacle(
    source: Source,
    name: &str,
    before: Option<&str>,
    after: Option<&str>,
) -> Option<&'static str> {
    let has_common_item = || items(before).any(|item| items(after).any(|other| other == item));
    match (source, name) {
        (Source::ApiServer, "--service-account-issuer") if !has_common_item() => {
            Some("the tokens of all running pods have the present issuer")
        }
        (Source::ApiServer, "--etcd-servers") if !has_common_item() => {
            Some("the cluster's data is in the present etcd")
        }
        (Source::ApiServer, "--etcd-prefix")
            if before.unwrap_or("/registry") != after.unwrap_or("/registry") =>
        {
            Some("the cluster's data is below the present prefix")
        }
        (Source::ApiServer, "volume k8s-certs") if before.is_some() => {
            Some("the certificates are in the present directory")
        }
        (Source::ControllerManager, _) if name.starts_with("--node-cidr-mask-size") => {
            let is_default = |mask: Option<&str>| matches!(mask, None | Some("24" | "64"));
            let keeps_default =
                (before.is_none() || after.is_none()) && is_default(before) && is_default(after);
            if keeps_default { None } else { Some("nodes keep the pod networks that they were given") }
        }
        (Source::Etcd, "--data-dir" | "--wal-dir" | "volume etcd-data") => {
            Some("the member's data is in the present directory")
        }
        (Source::Etcd, "--name" | "--initial-advertise-peer-urls") => {
            Some("the other members know this one by its present name and address")
        }
        (Source::Etcd, "--force-new-cluster") if after.is_some_and(|value| value != "false") => {
            Some("each member would form a cluster of its own")
        }
        (Source::Etcd, "image tag") if minor_version(before) != minor_version(after) => {
            Some("etcd changes its minor version in an upgrade of Kubernetes")
        }
        (Source::KubeletConfig, "clusterDomain") => Some("running pods and CoreDNS keep the present domain"),
        (Source::KubeletConfig, "cgroupDriver" | "staticPodPath")
        | (Source::KubeletFlags, "--cgroup-driver" | "--container-runtime-endpoint" | "--root-dir") => {
            let is_default =
                |value: Option<&str>| matches!(value, None | Some("/var/lib/kubelet" | "systemd"));
            let keeps_default = source == Source::KubeletFlags && is_default(before) && is_default(after);
            if keeps_default { None } else { Some("the kubelet would lose track of the running pods") }
        }
        _ => None,
    }
}

fn items(list: Option<&str>) -> impl Iterator<Item = &str> {
    list.into_iter().flat_map(|list| list.split(','))
}

fn minor_version(tag: Option<&str>) -> Vec<&str> {
    tag.unwrap_or_default().trim_start_matches('v').split('.').take(2).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_refusal_has_a_neighbour_that_works() {
        for (source, name, before, refused, accepted) in [
            (
                Source::ApiServer,
                "--service-account-issuer",
                Some("https://a"),
                "https://b",
                "https://a,https://b",
            ),
            (Source::ApiServer, "--etcd-servers", Some("e1,e2,e3"), "e4", "e1,e2,e4"),
            (Source::ApiServer, "--etcd-prefix", None, "/other", "/registry"),
            (Source::ControllerManager, "--node-cidr-mask-size", None, "23", "24"),
            (Source::Etcd, "image tag", Some("3.6.5-0"), "3.5.21-0", "v3.6.8"),
            (Source::Etcd, "--force-new-cluster", None, "true", "false"),
            (Source::KubeletFlags, "--root-dir", None, "/srv/kubelet", "/var/lib/kubelet"),
        ] {
            assert!(obstacle(source, name, before, Some(refused)).is_some(), "{name}");
            assert_eq!(obstacle(source, name, before, Some(accepted)), None, "{name}");
        }
    }

    #[test]
    fn refuses_to_remove_a_setting_that_holds_the_data() {
        assert!(obstacle(Source::ApiServer, "--etcd-prefix", Some("/other"), None).is_some());
        assert!(obstacle(Source::Etcd, "--wal-dir", Some("/wal"), None).is_some());
        assert_eq!(obstacle(Source::Etcd, "--force-new-cluster", Some("true"), None), None);
    }
}
