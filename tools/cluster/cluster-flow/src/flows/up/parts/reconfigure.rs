//! The part `reconfigure`: rolls changed settings out to the nodes that have joined. kubeadm-reconfigure(1) decides
//! what each node needs, and node-roll(1) when it may get it.
//!
//! The cluster's `ConfigMaps` follow each roll, so that they only ever hold settings with which the nodes have started.

use platform::Role;
use records::{Action, Change, Severity, Status};

use crate::findings::change;
use crate::flows::up::{Up, comparison, kubelet_certificates};
use crate::hosts::Hosts;
use crate::local::words;
use crate::part::Part;
use crate::remote::{Arg, NO_TIME_LIMIT, Remote};
use crate::reply::{HostFinding, Hosted, Reply};
use crate::roll::Roll;
use crate::run::{Outcome, Run, Verb};

const TOOL: &str = "kubeadm-reconfigure";
const ROLL: &str = "reconfigure";
/// A new key is added, then used for writing, and then the old one is removed.
const KEY_ROUNDS: usize = 3;
const EXPORTED_KEYS: Arg = Arg::InRunDir("encryption.keys");

#[derive(Default)]
pub(in crate::flows::up) struct SettingsPlan {
    /// The nodes that were planned: the control planes, and the workers for which the comparison has found something.
    nodes: Hosts,
    changes: Vec<Hosted<Change>>,
    has_new_keys: bool,
}

pub(in crate::flows::up) struct Reconfigure;

impl Part<Up> for Reconfigure {
    /// `None` if there is no cluster, or the run is refused anyway.
    type Checked = Option<SettingsPlan>;

    fn name(&self) -> &'static str {
        "reconfigure"
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().joined()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Option<SettingsPlan>> {
        if up.comparison.is_none() || !run.is_running() || run.findings.is_forbidden() {
            return Ok(None);
        }

        let differing = run.findings.differences.iter().map(Hosted::host);
        let nodes = hosts.named(hosts.control_planes().names().chain(differing)).without(&up.resumed);
        let mut plan = SettingsPlan { nodes: nodes.clone(), ..SettingsPlan::default() };
        let of_nodes = run.start_on(&nodes, &command(up, Verb::Plan, &["--only", "node"]))?;
        let of_cluster = run.start_on(&plan.seed(run), &command(up, Verb::Plan, &["--only", "cluster"]))?;
        let mut findings = plan.add(&run.finish_query(of_nodes)?)?;

        // Only a node's own changes need a turn in the roll.
        let with_new_keys = hosts.filter(|host| plan.has_new_keys && host.has_role(Role::ControlPlane));
        let changing = hosts.named(plan.changes.iter().map(Hosted::host).chain(with_new_keys.names()));
        findings.extend(plan.add(&run.finish_query(of_cluster)?)?);
        plan.replace_differences(run, findings);
        if plan.has_new_keys && !run.findings.is_forbidden() {
            require_all_control_planes(run);
        }
        if !run.findings.is_forbidden() && !changing.is_empty() {
            run.guard_roll(&changing, ROLL, &[])?;
        }

        up.expects_change |= !plan.changes.is_empty();
        Ok(Some(plan))
    }

    fn plan(&self, run: &mut Run, up: &mut Up, _: &Hosts, plan: Option<SettingsPlan>) -> Outcome {
        let Some(plan) = plan else { return Ok(()) };
        if plan.changes.is_empty() && up.has_unfinished_roll(ROLL) {
            run.report
                .message("the last change of settings was interrupted; its node may still be out of service");
            run.findings.is_unresolved = true;
        }
        run.report_unresolved(&plan.changes);
        Ok(())
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, plan: Option<SettingsPlan>) -> Outcome {
        // Nodes in mid-upgrade were not planned, so they are rolled in any case.
        let is_due = |plan: &SettingsPlan| {
            !plan.changes.is_empty() || up.has_unfinished_roll(ROLL) || !up.resumed.is_empty()
        };
        let Some(mut plan) = plan.filter(is_due) else { return Ok(()) };
        plan.nodes = hosts.named(plan.nodes.names().chain(up.resumed.names()));
        kubelet_certificates::prepare(run, &plan.changes, |run| plan.roll(run, up, hosts, &[], &[]))?;
        plan.roll(run, up, hosts, &[], &[])?;
        if plan.has_new_keys {
            plan.rotate_keys(run, up, &hosts.control_planes())?;
        }

        comparison::compare_settings(run, up, &plan.nodes)
    }
}

fn command(up: &Up, verb: Verb, options: &[&str]) -> Remote {
    Remote::command(TOOL, verb).args(options.iter().copied()).args(up.kubeadm.node_args())
}

fn require_all_control_planes(run: &mut Run) {
    for name in run.inventory.control_planes().without(&run.selected()).names() {
        let why = "the encryption keys change on all control planes together";
        run.findings.forbid(
            run.finding(name, "encryption", why, "add it to --select")
                .with_values(Some("not selected"), None),
        );
    }
}

impl SettingsPlan {
    /// Returns the seed if it was planned. Otherwise the cluster's objects stay as they are.
    fn seed(&self, run: &Run) -> Hosts {
        self.nodes.named(run.seed().names())
    }

    /// Adds the changes of a plan, and returns its findings. Keys take several rolls, so a node reports them as a finding.
    fn add(&mut self, reply: &Reply) -> Outcome<Vec<HostFinding>> {
        self.changes.extend(reply.changes()?);
        let mut findings = reply.findings()?;
        findings.retain(|finding| finding.check != "kubernetes-version");

        let is_key_change = |finding: &mut HostFinding| {
            finding.check == "encryption" && finding.severity != Severity::Critical
        };
        for finding in findings.extract_if(.., is_key_change) {
            let [current, want] =
                [&finding.current, &finding.want].map(|text| text.as_deref().unwrap_or("none"));
            let diff = Some(format!("-providers: {current}\n+providers: {want}\n"));
            let inner =
                Change { diff, path: finding.file.clone(), ..change(&finding.target, "", Action::Update) };
            self.changes.push(Hosted { host: finding.host, inner });
            self.has_new_keys = true;
        }

        Ok(findings)
    }

    /// Removes the comparison's findings that this plan resolves, and adds those that would remain.
    fn replace_differences(&self, run: &mut Run, mut findings: Vec<HostFinding>) {
        if self.changes.is_empty() {
            // The comparison has reported the others.
            findings.retain(|finding| {
                finding.severity == Severity::Critical || finding.current.as_deref() == Some("stalled")
            });
        } else {
            let has_seed = !self.seed(run).is_empty();
            let planned = self.nodes.name_set();
            run.findings.differences.retain(|finding| {
                let is_shared = ["kube-proxy", "kubeadm-config"].contains(&finding.check.as_str());
                let is_resolved = ["kubeadm-init", "kubeadm-join"].contains(&finding.tool.as_str())
                    && finding.status != Status::Unknown
                    && planned.contains(finding.host())
                    && (has_seed || !is_shared);
                !is_resolved
            });
            // An apply compares again at its end.
            findings.retain(|finding| run.is_plan() || finding.severity == Severity::Critical);
        }

        run.findings.differences.extend(findings);
    }

    /// Changes each node that needs it, and then the cluster's objects.
    fn roll(
        &self,
        run: &mut Run,
        up: &Up,
        hosts: &Hosts,
        step_options: &[&str],
        roll_options: &[&str],
    ) -> Outcome {
        let options = [&["--only", "node", "--ignore-findings"], step_options].concat();
        let check = run.check_line(&command(up, Verb::Plan, &options));
        let roll =
            Roll::new(ROLL, command(up, Verb::Apply, &options)).options(&["--check", &check, "--recheck"]);
        run.roll_or_abort(hosts, &roll.options(roll_options))?;
        if self.seed(run).is_empty() {
            return Ok(());
        }

        // The first control plane changes the objects; the others only record them.
        let objects = command(up, Verb::Apply, &["--only", "cluster", "--ignore-findings"]);
        run.step(&self.nodes.control_planes(), &objects.fan_options(&["--serial", "1"]))
    }

    /// Each round follows from the keys in effect on all control planes, so the next run continues where this one ends.
    fn rotate_keys(&self, run: &mut Run, up: &Up, hosts: &Hosts) -> Outcome {
        let next = run.work.path("next.keys");
        for _ in 0..=KEY_ROUNDS {
            let current = fetch_keys(run)?;
            let reply = run.local(
                &[words(&[TOOL, "next-keys", "--out", &next, &run.work.snapshot()]), current].concat(),
            )?;
            if reply.status == 0 {
                return Ok(());
            }

            let mut options = vec!["--encryption-config", "/dev/stdin"];
            if reply.findings()?.iter().any(|finding| finding.check == "remove-key") {
                run.step(&run.seed(), &Remote::command(TOOL, "rewrite-secrets").timeout(NO_TIME_LIMIT))?;
                options.push("--prune");
            }
            self.roll(run, up, hosts, &options, &["--stdin", &next])?;
        }

        let advice = "one whose join is unfinished must first join or be reset";
        run.refuse(1, format!("the encryption keys did not reach every control plane; {advice}"))
    }
}

/// Returns a local file for each control plane, with the keys that are in effect there.
fn fetch_keys(run: &mut Run) -> Outcome<Vec<String>> {
    let planes = run.hosts().control_planes();
    let mut files = Vec::new();
    run.step(&planes, &Remote::command(TOOL, "export-keys").arg("--out").arg(EXPORTED_KEYS))?;
    for (name, host) in planes.one_by_one() {
        let keys = run.output(&host, &Remote::system("cat").arg(EXPORTED_KEYS))?;
        files.push(run.work.write(&format!("keys-{name}"), keys)?);
    }
    run.step(&planes, &Remote::system("rm").arg("-f").arg(EXPORTED_KEYS))?;
    Ok(files)
}
