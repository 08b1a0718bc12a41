//! Compares Calico in the cluster with its manifest and the document, for the parts `network` and `upgrade`.

use std::time::Duration;

use records::{Change, Status};

use super::Up;
use super::parts::{Network, Upgrade};
use crate::options::words;
use crate::outcome::Outcome;
use crate::remote::Remote;
use crate::reply::{Hosted, Reply};
use crate::run::Run;

/// The columns of `kubectl get pods,daemonsets` that [`Workload::parse`] reads.
const COLUMNS: &str = "custom-columns=KIND:.kind,NAMESPACE:.metadata.namespace,NAME:.metadata.name,\
    ADDRESS:.status.hostIP,READY:.status.conditions[?(@.type==\"Ready\")].status,POD:.spec.containers[0].image,\
    SET:.spec.template.spec.containers[0].image";
/// A rollout fails if no pod has changed for this long.
const STALL_TIMEOUT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Calico {
    /// The pods and daemon sets of calico-node; `None` if the API has not responded.
    workloads: Option<Vec<Workload>>,
    pub(super) has_compared_pools: bool,
}

#[derive(Clone, PartialEq, Eq)]
struct Workload {
    is_daemon_set: bool,
    namespace: String,
    name: String,
    /// The address of a pod's node.
    address: String,
    is_ready: bool,
    image: String,
}

impl Workload {
    fn parse(line: &str) -> Option<Self> {
        let columns: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
        let [kind, namespace, name, address, ready, pod_image, set_image] = columns.try_into().ok()?;
        let is_daemon_set = kind == "DaemonSet";
        let image = if is_daemon_set { set_image } else { pod_image };
        Some(Self { is_daemon_set, namespace, name, address, is_ready: ready == "True", image })
    }
}

impl Calico {
    /// Whether the cluster runs Calico; `None` if that is unknown.
    pub(super) fn is_installed(&self) -> Option<bool> {
        self.workloads.as_ref().map(|workloads| !workloads.is_empty())
    }

    /// Returns the namespace and name of each daemon set.
    fn daemon_sets(&self) -> impl Iterator<Item = [&str; 2]> {
        let sets = self.workloads.iter().flatten().filter(|workload| workload.is_daemon_set);
        sets.map(|set| [set.namespace.as_str(), set.name.as_str()])
    }
}

/// Returns the document's version, unless the skipped check `calico` leaves Calico to the user.
pub(super) fn managed_version(run: &Run) -> Option<String> {
    if run.skips_check("calico") {
        return None;
    }
    run.platform().cluster.cni.as_ref().map(|cni| cni.calico.clone())
}

fn is_compared(run: &Run, up: &Up) -> bool {
    let has_manifest = run.platform().cluster.cni.is_some() && up.sources.calico.path().is_some();
    (up.selects(&Network) || up.selects(&Upgrade))
        && (has_manifest || (managed_version(run).is_some() && run.is_running()))
}

/// Lists the workloads, and returns the output of `calico-cidr versions` for them.
fn read_versions(run: &mut Run, up: &mut Up) -> Outcome<Reply> {
    let list = Remote::kubectl(&[
        "get",
        "pods,daemonsets",
        "--all-namespaces",
        "--selector",
        "k8s-app in (calico-node,canal)",
    ]);
    let text = if run.is_running() {
        run.try_output(&run.seed(), &list.args(["--no-headers", "-o", COLUMNS]))?
    } else {
        None
    };

    up.calico.workloads = text.map(|text| text.lines().filter_map(Workload::parse).collect());
    let images: String =
        up.calico.workloads.iter().flatten().map(|found| format!("{}\n", found.image)).collect();
    let images = run.work.write("calico-images", images)?;
    let mut command =
        words(&["calico-cidr", "versions", "--platform", &run.work.snapshot(), "--installed", &images]);
    command.extend(up.sources.calico.path().map(str::to_owned));
    run.local(&command)
}

/// Whether the cluster lacks Calico, or has an older one that came from upstream's manifest.
pub(super) fn needs_upstream_manifest(run: &mut Run, up: &mut Up) -> Outcome<bool> {
    if up.sources.calico.path().is_some() || managed_version(run).is_none() {
        return Ok(false);
    }
    let findings = if is_compared(run, up) { read_versions(run, up)?.findings()? } else { Vec::new() };
    let is_absent = !run.is_running() || up.calico.is_installed() == Some(false);
    let is_outdated = findings.iter().any(|finding| finding.check == "manifest")
        && up.calico.daemon_sets().eq([["kube-system", "calico-node"]]);
    Ok((is_absent && up.selects(&Network)) || (is_outdated && up.selects(&Upgrade)))
}

/// Returns the change of version that this run makes. Without a manifest, an outdated Calico forbids nothing.
pub(super) fn compare_versions(run: &mut Run, up: &mut Up) -> Outcome<Vec<Hosted<Change>>> {
    if up.comparison.is_none() || !is_compared(run, up) {
        return Ok(Vec::new());
    }

    let reply = read_versions(run, up)?;
    let findings = reply.findings()?;
    let changes = reply.changes()?;

    let has_manifest = up.sources.calico.path().is_some();
    // A warning that no run can resolve is printed only while a version changes.
    let shows_warnings = !run.is_running() || !up.upgrading.is_empty() || !changes.is_empty();
    for mut finding in findings.into_iter().filter(|finding| finding.status != Status::Pass) {
        if !has_manifest && finding.check == "manifest" {
            finding.fix = Some("give its manifest with cluster.cni.manifest or --calico".into());
            run.findings.differences.push(finding);
            continue;
        }

        let counts = if finding.status == Status::Warn { shows_warnings } else { has_manifest };
        if counts {
            run.forbid_failures(vec![finding]);
        }
    }

    if !changes.is_empty() {
        check_dead_nodes(run, &up.calico);
    }
    Ok(changes)
}

/// The pod of a dead node is never replaced, and uses up the daemon set's maxUnavailable.
fn check_dead_nodes(run: &mut Run, calico: &Calico) {
    let is_stuck = |address: String| {
        calico.workloads.iter().flatten().any(|pod| !pod.is_ready && pod.address == address)
    };

    for host in run.inventory.nodes().iter().filter(|host| host.state.is_none()) {
        let addresses = [host.entry.ip.map(|ip| ip.to_string()), host.entry.ip6.map(|ip| ip.to_string())];
        if addresses.into_iter().flatten().any(is_stuck) {
            let why = "this node is down, so Calico's rollout would stall";
            run.add_missing(
                host.name(),
                "calico-rollout",
                why,
                "bring it back, or remove it with node-replace(1)",
            );
        }
    }
}

/// Calico keeps its pools. A manifest with another encapsulation would turn off the backend that they need.
pub(super) fn compare_pools(run: &mut Run, up: &mut Up) -> Outcome {
    if !run.is_running() {
        return Ok(());
    }

    let Some(manifest) = up.sources.calico_manifest.as_ref() else {
        return Ok(());
    };

    let list = Remote::kubectl(&["get", "ippools.crd.projectcalico.org", "-o", "json"]);
    let pools = match run.result_of(&run.seed(), &list)?.into_output() {
        Ok(pools) => pools,
        // The cluster has no Calico. An apply asks again after its preflight, since a part may bring the API back.
        Err(reason) if reason.contains("have a resource type") || !(run.is_plan() || run.is_applying) => {
            return Ok(());
        }
        Err(reason) => {
            let why = format!("Calico's pools are not compared with the manifest: {reason}");
            run.report_unchecked(&run.cluster(), "calico-pools", why, "run this again when the API answers");
            return if run.is_plan() { Ok(()) } else { run.refuse(1, "Calico stays as it is") };
        }
    };

    let pools = run.work.write("pools.json", pools)?;
    let reply = run.local(&["calico-cidr", "check", "--pools", &pools, &run.local_path(manifest)])?;

    up.calico.has_compared_pools = true;
    for mut finding in reply.findings()?.into_iter().filter(|finding| finding.check == "no-effect") {
        finding.status = Status::Fail;
        finding.file = up.sources.calico.path().map(str::to_owned);
        run.findings.forbid(finding);
    }
    Ok(())
}

/// An operator replaces the daemon set only after its own rollout, so the pods are watched before the daemon set.
pub(super) fn await_rollout(run: &mut Run, up: &mut Up) -> Outcome {
    let mut advanced_at = run.system.now();
    let mut previous = up.calico.workloads.clone();
    while read_versions(run, up)?.status != 0 || up.calico.daemon_sets().next().is_none() {
        if up.calico.workloads.is_some() && up.calico.workloads != previous {
            advanced_at = run.system.now();
            previous.clone_from(&up.calico.workloads);
        } else if run.system.now() >= advanced_at + STALL_TIMEOUT {
            return run.refuse(
                3,
                "Calico's rollout does not advance; see `kubectl get pods -A -l k8s-app=calico-node -o wide`",
            );
        }
        run.system.sleep(POLL_INTERVAL)?;
    }

    for [namespace, name] in up.calico.daemon_sets() {
        let status = Remote::kubectl(&[
            "rollout",
            "status",
            "--timeout",
            "8s",
            "--namespace",
            namespace,
            &format!("daemonset/{name}"),
        ]);

        let deadline = run.system.now() + STALL_TIMEOUT;
        while run.try_output(&run.seed(), &status)?.is_none() {
            if run.system.now() >= deadline {
                return run.refuse(3, format!("the new pods of {namespace}/{name} do not become ready"));
            }
            run.system.sleep(POLL_INTERVAL)?;
        }
    }

    Ok(())
}
