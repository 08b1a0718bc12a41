//! The part `upgrade`: brings joined nodes to the document's Kubernetes and containerd, and the cluster to its Calico.
//! kubeadm-upgrade(1) decides what each node needs, and node-roll(1) when it may get it.
//!
//! The order is kubeadm's: packages are downloaded, etcd is backed up, the control planes' static pods are upgraded in
//! turn, then Calico, and only then each node is drained for its kubelet. So no kubelet is ever ahead of an API server.

use records::{Change, Severity};

use super::network;
use crate::flows::up::sources::Nodes;
use crate::flows::up::{Up, calico};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::{Arg, NO_TIME_LIMIT, Negative, Remote};
use crate::reply::Hosted;
use crate::run::{Query, Roll, Run};

const ROLL: &str = "upgrade";
const MANIFEST_DIR: &str = "/etc/kubernetes/manifests/";

pub(in crate::flows::up) struct UpgradePlan {
    nodes: Vec<Hosted<Change>>,
    calico: Vec<Hosted<Change>>,
}

pub(in crate::flows::up) struct Upgrade;

impl Part<Up> for Upgrade {
    type Checked = UpgradePlan;

    fn name(&self) -> &'static str {
        "upgrade"
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().joined()
    }

    fn queries(&self, _: &Run, up: &Up, hosts: &Hosts) -> Vec<Query> {
        vec![(hosts.clone(), command(up, Verb::Plan, []))]
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<UpgradePlan> {
        let nodes = if up.comparison.is_some() && run.is_running() {
            plan_nodes(run, up, hosts)?
        } else {
            Vec::new()
        };

        // If a version is refused already, the findings of node-roll's guard would only distract from that.
        let has_refused_version = up.differences(run).any(|finding| finding.check == "kubernetes-version");
        if !nodes.is_empty() && !has_refused_version {
            run.guard_roll(&up.upgrading, ROLL, &["--drain"])?;
            check_skew(run, up)?;
        }

        let calico = calico::compare_versions(run, up)?;
        up.expects_change |= !nodes.is_empty() || !calico.is_empty();
        Ok(UpgradePlan { nodes, calico })
    }

    fn plan(&self, run: &mut Run, up: &mut Up, _: &Hosts, plan: UpgradePlan) -> Outcome {
        run.report_unresolved(&[plan.nodes, plan.calico].concat());
        if up.upgrading.is_empty() && up.has_unfinished_roll(ROLL) {
            run.report.message("the last upgrade was interrupted; its node may still be out of service");
            run.findings.is_unresolved = true;
        }
        Ok(())
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, plan: UpgradePlan) -> Outcome {
        run.step(&up.upgrading, &apply_until(up, "prepare").timeout(NO_TIME_LIMIT))?;
        // A resumed upgrade has its backup, from before any change.
        if plan.changes_etcd() && up.resumed.is_empty() {
            let dir = Arg::literal(&run.platform().cluster.backup.dir);
            let backup = Remote::command("etcd-check", "backup")
                .arg("--dir")
                .arg(dir)
                .args(["--label", "before-upgrade"]);
            run.step(&run.seed(), &backup.timeout("45m"))?;
        }

        if plan.changes_etcd() {
            end_roll_of_nodes(run, up)?;
        }

        roll_until(run, up, &hosts.control_planes(), "control-plane", &[])?;
        if !plan.calico.is_empty() {
            network::converge_manifest(run, up, Verb::Apply)?;
            run.has_rolled = true;
            calico::await_rollout(run, up)?;
            run.report.records(&plan.calico);
        }
        roll_until(run, up, hosts, "node", &["--drain"])
    }
}

impl UpgradePlan {
    /// Whether the upgrade replaces a static pod or Calico, and so changes the data in etcd.
    fn changes_etcd(&self) -> bool {
        let mut paths = self.nodes.iter().filter_map(|change| change.path.as_deref());
        paths.any(|path| path.starts_with(MANIFEST_DIR)) || !self.calico.is_empty()
    }
}

/// In a plan, omits the nodes whose repositories and packages the plan of the upgrade covers.
pub(super) fn without_planned(run: &Run, up: &Up, hosts: &Hosts) -> Hosts {
    if run.is_plan() { hosts.without(&up.upgrading) } else { hosts.clone() }
}

fn command(up: &Up, verb: Verb, options: impl IntoIterator<Item = Arg>) -> Remote {
    Remote::command("kubeadm-upgrade", verb)
        .using(&["runtime-config", "repo-setup"])
        .args(options)
        .args(up.sources.mirror_args.iter().cloned())
        .args(up.sources.keys(Nodes::Joined).1)
        .args(up.kubeadm.node_args())
        .args(up.kubeadm.trailing_args())
}

fn apply_until(up: &Up, stage: &str) -> Remote {
    command(up, Verb::Apply, ["--stop-after".into(), stage.into(), Arg::NoTimeout])
}

/// Ends an unfinished roll of the stage `node`, which an interrupted run with `--select` may have left. It would block
/// the roll of the control planes. The nodes that it has taken out of service are upgraded; with none, it is aborted.
fn end_roll_of_nodes(run: &mut Run, up: &Up) -> Outcome {
    let name = format!("{ROLL}/node");
    let Some(comparison) = &up.comparison else { return Ok(()) };
    if comparison.unfinished_roll.as_ref() != Some(&name) {
        return Ok(());
    }

    let nodes = run.hosts().named(comparison.out_of_service.iter().map(String::as_str));
    if nodes.is_empty() {
        return run.node_roll("abort", &run.selected(), &Roll { name, ..Roll::default() }).map(drop);
    }
    roll_until(run, up, &nodes, "node", &["--drain"])
}

/// Runs kubeadm-upgrade up to a stage on each node that needs it.
fn roll_until(run: &mut Run, up: &Up, hosts: &Hosts, stage: &str, options: &[&str]) -> Outcome {
    let is_due = !run.available(&up.upgrading).is_empty() || up.has_unfinished_roll(ROLL);
    if !is_due || run.available(hosts).is_empty() {
        return Ok(());
    }
    let check = run.check_line(&command(up, Verb::Plan, ["--stop-after".into(), stage.into()]));
    let roll = Roll::new(&format!("{ROLL}/{stage}"), apply_until(up, stage));
    run.roll(Verb::Apply, hosts, &roll.options(&["--check", &check]).options(options))
}

/// Returns the nodes' changes, which replace the comparison's findings about versions.
fn plan_nodes(run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Vec<Hosted<Change>>> {
    let reply = run.query(hosts, &command(up, Verb::Plan, []))?;
    let findings = reply.findings()?;
    let changes = reply.changes()?;

    let unfinished = findings.iter().filter(|finding| finding.check == "unfinished-upgrade");
    up.upgrading = hosts.named(changes.iter().map(Hosted::host));
    up.resumed = up.upgrading.named(unfinished.map(Hosted::host));
    up.drift.leave_to_upgrade(hosts, &up.resumed);

    run.forbid_failures(findings);
    Ok(changes)
}

fn check_skew(run: &mut Run, up: &Up) -> Outcome {
    let mut command = Remote::command("kubeadm-upgrade", "skew");
    if run.options.select.is_some() {
        command = command.arg(format!("--select={}", run.selector(&run.inventory.selected())));
    }
    let command = command.for_host();

    let reply = run.try_on(&run.seed(), &command, Negative::Answer)?;
    if reply.status == 0 {
        run.forbid_failures(reply.findings()?);
        return Ok(());
    }

    let is_refused = up.is_forbidden(run)
        || run.findings.missing.iter().any(|finding| finding.severity == Severity::Critical);

    // An interrupted kubeadm may have left the only API server down, and only continuing brings it back.
    if is_refused || !up.resumed.is_empty() {
        return Ok(());
    }
    run.refuse(reply.status, "the versions of the cluster cannot be checked")
}
