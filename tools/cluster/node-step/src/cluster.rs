//! The steps around `kubeadm init` and `kubeadm join`.

use std::time::Duration;

use clap::Args as Group;
use process::{ProcessExit, Retry};
use records::Action;
use records::host_files::RUN_DIR;

use crate::step::{CA_CERTIFICATE, Result, Step, failure, pass_on_messages, read_file, text, with_retries};

/// kubeadm refuses the name of a ready node. After a restore, a node that is gone stays ready until the controller
/// manager has started and its grace period has passed.
const NODE_EXISTS: &str = r#"status "Ready" already exists"#;
const STALE_NODE_TIMEOUT: Duration = Duration::from_mins(3);

#[derive(Group)]
pub(crate) struct Host {
    /// This host's name in the document
    name: String,
}

#[derive(Group)]
pub(crate) struct JoinArgs {
    /// The arguments of kubeadm-join
    #[arg(value_name = "ARG", trailing_var_arg = true, allow_hyphen_values = true)]
    args: Vec<String>,
}

#[derive(Group)]
pub(crate) struct Manifest {
    /// The manifest
    file: String,
}

/// haproxy verifies the API servers with this CA, so it is created before they start.
pub(crate) fn create_ca(step: &mut Step, host: &Host) -> Result {
    let _lock = step.lock()?;
    if !read_file(CA_CERTIFICATE).is_empty() {
        return Ok(());
    }

    step.change(CA_CERTIFICATE, Action::Create, |step| {
        let config = step.run(&["kubeadm-init", "render", "--host", &host.name, "-"], step.document()?)?;
        pass_on_messages(&config, 0)?;
        step.feed(
            &["kubeadm", "init", "phase", "certs", "ca", "--config", "/dev/stdin"],
            &text(&config.stdout),
        )?;
        Ok(())
    })
}

impl JoinArgs {
    /// Runs kubeadm-join, which takes the node's lock itself. kubeadm gives up on some requests after one failure; the
    /// second try resumes where the first ended.
    pub(crate) fn run(&self, step: &mut Step, verb: &str) -> Result {
        let words: Vec<_> =
            ["kubeadm-join", verb].into_iter().chain(self.args.iter().map(String::as_str)).collect();
        let mut retry =
            Retry::new(Duration::from_secs(5), Duration::from_secs(10)).timeout(STALE_NODE_TIMEOUT);
        let mut first = step.run(&words, "")?;
        while text(&first.stderr).contains(NODE_EXISTS) && retry.wait(None).is_ok() {
            first = step.run(&words, "")?;
        }

        let result = step.pass_on(&first);
        // Status 3 reports a failure that may pass, so only that gets the second try.
        if first.exit != ProcessExit::Code(3) {
            return result;
        }

        cli::warn(format!("kubeadm-join {verb} failed: trying once more"));
        let second = step.run(&words, "")?;
        step.pass_on(&second)
    }
}

pub(crate) fn apply_manifest(step: &mut Step, Manifest { file }: &Manifest) -> Result {
    let kubectl = |verb| ["kubectl", verb, "--server-side", "--force-conflicts", "-f", file];
    // `kubectl diff` exits with 1 both for a difference and for an unreachable cluster.
    let differs = with_retries(|| {
        let output = step.run(&kubectl("diff"), "")?;
        match output.exit {
            ProcessExit::Code(0) => Ok(false),
            ProcessExit::Code(1) if !output.stdout.is_empty() => Ok(true),
            _ => Err(failure(&kubectl("diff"), &output)),
        }
    })?;

    if !differs {
        return Ok(());
    }

    // The records and the history name the same path in every run.
    let path = file.replacen(&step.dir, RUN_DIR, 1);
    step.change(&path, Action::Update, |step| Ok(with_retries(|| step.read(&kubectl("apply")).map(drop))?))
}

/// In a new cluster, the first node that becomes ready gets all DNS pods. Their anti-affinity puts a new one elsewhere.
pub(crate) fn spread_dns(step: &mut Step) -> Result {
    let kubectl = |step: &Step, words: &[&str]| {
        with_retries(|| step.read(&[&["kubectl", "-n", "kube-system"], words].concat()))
    };
    let template = r#"jsonpath={range .items[*]}{.metadata.name} {.spec.nodeName}{"\n"}{end}"#;
    let pods = kubectl(
        step,
        &["get", "pods", "-l", "k8s-app=kube-dns", "--field-selector=status.phase=Running", "-o", template],
    )?;
    let pods: Vec<_> = pods.lines().filter_map(|line| line.split_once(' ')).collect();
    let [(pod, node), _, ..] = pods[..] else { return Ok(()) };

    let template = r#"jsonpath={.items[*].status.conditions[?(@.type=="Ready")].status}"#;
    if pods.iter().any(|(_, other)| *other != node)
        || kubectl(step, &["get", "nodes", "-o", template])?.matches("True").count() < 2
    {
        return Ok(());
    }

    step.change("placement of CoreDNS", Action::Update, |step| {
        kubectl(step, &["delete", "pod", "--ignore-not-found", "--timeout=1m", pod])?;
        Ok(kubectl(step, &["rollout", "status", "--timeout=3m", "deployment/coredns"]).map(drop)?)
    })
}
