//! Builds the commands that add the replacement machine.

use platform::{Host, Role};
use records::NextStep;

/// Returns the commands in execution order. `document` is the platform document's path as the user gave it.
pub(crate) fn steps(host: &Host, document: &str) -> Vec<NextStep> {
    let host_name = &host.name;
    // The document is copied to the new machine under its base name.
    let copied_name = document.rsplit('/').next().unwrap_or(document);
    let is_control_plane = host.has_role(Role::ControlPlane);
    let step = |location: &str, command: String, reason: &str| NextStep {
        on: location.to_owned(),
        command,
        why: reason.to_owned(),
    };

    let certificates_flag = if is_control_plane { "" } else { "--no-certificates " };
    let mut steps = vec![step(
        "the old machine",
        "kubeadm reset --force".to_owned(),
        "if it ever starts again, it still believes it is part of the cluster",
    )];
    if !is_control_plane && !host.has_role(Role::Worker) {
        return steps;
    }

    steps.extend([
        step(
            "a control plane",
            format!("kubeadm-join renew {certificates_flag}--out credentials.json {document}"),
            "the token and certificate key of the installation have expired",
        ),
        step(
            "a control plane",
            format!(
                "inventory select name={host_name} {document} | ssh-fan copy credentials.json {document} ./"
            ),
            "the new machine joins with them",
        ),
        step(
            host_name,
            format!("node-prep apply --host {host_name} {copied_name}"),
            "swap, kernel, firewall, name, clock",
        ),
        step(
            host_name,
            format!("kubeadm-join apply --host {host_name} --credentials credentials.json {copied_name}"),
            if is_control_plane {
                "joins, as a control plane with a member of etcd"
            } else {
                "joins, as a worker"
            },
        ),
        step(
            "a control plane",
            format!("cluster-verify run --kubeconfig /etc/kubernetes/admin.conf {document}"),
            "checks the whole cluster",
        ),
    ]);
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    fn commands(name: &str) -> Vec<String> {
        let platform = platform::parse(PLATFORM).unwrap();
        steps(platform.host(name).unwrap(), "lab/p.yaml").into_iter().map(|step| step.command).collect()
    }

    #[test]
    fn copies_the_documents_before_the_new_machine_reads_them() {
        let commands = commands("w1");
        assert!(commands[2].ends_with("ssh-fan copy credentials.json lab/p.yaml ./"), "{commands:?}");
        assert_eq!(commands[3], "node-prep apply --host w1 p.yaml");
        assert_eq!(commands[4], "kubeadm-join apply --host w1 --credentials credentials.json p.yaml");
    }

    #[test]
    fn renews_certificates_only_for_a_control_plane() {
        assert!(commands("cp2").contains(&"kubeadm-join renew --out credentials.json lab/p.yaml".to_owned()));
        assert!(
            commands("w1").contains(
                &"kubeadm-join renew --no-certificates --out credentials.json lab/p.yaml".to_owned()
            )
        );
    }
}
