//! What the new machine needs.

use platform::{Host, Role};
use records::NextStep;

/// The commands, in their order; `document` is the platform document as it was named.
pub(crate) fn steps(host: &Host, document: &str) -> Vec<NextStep> {
    let name = &host.name;
    // Where it is copied to, on the new machine.
    let copy = document.rsplit('/').next().unwrap_or(document);
    let control = host.has_role(Role::ControlPlane);
    let step =
        |on: &str, command: String, why: &str| NextStep { on: on.to_owned(), command, why: why.to_owned() };
    let certificates = if control { "" } else { "--no-certificates " };
    let mut steps = vec![step(
        "the old machine",
        "kubeadm reset --force".to_owned(),
        "if it ever starts again, it still believes it is part of the cluster",
    )];
    if !control && !host.has_role(Role::Worker) {
        return steps;
    }
    steps.extend([
        step(
            "a control plane",
            format!("kubeadm-join renew {certificates}--out credentials.json {document}"),
            "the token and certificate key of the installation have expired",
        ),
        step(
            "a control plane",
            format!("inventory select name={name} {document} | ssh-fan copy credentials.json {document} ./"),
            "the new machine joins with them",
        ),
        step(name, format!("node-prep apply --host {name} {copy}"), "swap, kernel, firewall, name, clock"),
        step(
            name,
            format!("kubeadm-join apply --host {name} --credentials credentials.json {copy}"),
            if control { "joins, as a control plane with a member of etcd" } else { "joins, as a worker" },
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
    fn the_new_machine_has_the_documents_before_it_reads_them() {
        let commands = commands("w1");
        assert!(commands[2].ends_with("ssh-fan copy credentials.json lab/p.yaml ./"), "{commands:?}");
        assert_eq!(commands[3], "node-prep apply --host w1 p.yaml");
        assert_eq!(commands[4], "kubeadm-join apply --host w1 --credentials credentials.json p.yaml");
    }

    #[test]
    fn a_control_plane_needs_certificates_and_a_worker_does_not() {
        assert!(commands("cp2").contains(&"kubeadm-join renew --out credentials.json lab/p.yaml".to_owned()));
        assert!(
            commands("w1").contains(
                &"kubeadm-join renew --no-certificates --out credentials.json lab/p.yaml".to_owned()
            )
        );
    }
}
