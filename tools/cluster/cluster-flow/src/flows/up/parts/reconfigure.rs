//! The part `reconfigure`: rolls changed settings out to the nodes that have joined. kubeadm-reconfigure(1) decides
//! what each node needs, and node-roll(1) when it may get it.
//!
//! The cluster's `ConfigMaps` follow each roll, so that they only ever hold settings with which the nodes have started.

use platform::Role;
use records::{Action, Change, Severity};

use crate::findings::change;
use crate::flows::up::{Up, comparison, kubelet_certificates};
use crate::hosts::Hosts;
use crate::options::words;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::{Arg, NO_TIME_LIMIT, Remote};
use crate::reply::{HostFinding, Hosted, Reply};
use crate::run::{Query, Roll, Run};

const TOOL: &str = "kubeadm-reconfigure";
const ROLL: &str = "reconfigure";
/// A new key is added, then used for writing, and then the old one is removed.
const KEY_ROUNDS: usize = 3;
/// The value of `current` in a finding about a rollout that does not advance.
const STALLED: &str = "stalled";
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

    fn subjects(&self) -> &'static [&'static str] {
        &["encryption", "audit", "oidc", "pod_security", "kubelet_certificates", "api_server"]
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().joined()
    }

    fn queries(&self, run: &Run, up: &Up, hosts: &Hosts) -> Vec<Query> {
        let seed = hosts.named(run.seed().names());
        vec![(hosts.control_planes(), plan_of(up, "node")), (seed, plan_of(up, "cluster"))]
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Option<SettingsPlan>> {
        if up.comparison.is_none() || !run.is_running() || up.is_forbidden(run) {
            return Ok(None);
        }

        let differing: Vec<_> = up.differences(run).map(Hosted::host).collect();
        let nodes = hosts.named(hosts.control_planes().names().chain(differing)).without(&up.resumed);
        let mut plan = SettingsPlan { nodes: nodes.clone(), ..SettingsPlan::default() };
        let of_nodes = run.start_on(&nodes, &plan_of(up, "node"))?;
        let of_cluster = run.start_on(&plan.seed(run), &plan_of(up, "cluster"))?;
        let mut findings = plan.add(&run.finish_query(of_nodes)?)?;

        // Only a node's own changes need a turn in the roll.
        let with_new_keys = hosts.filter(|host| plan.has_new_keys && host.has_role(Role::ControlPlane));
        let changing = hosts.named(plan.changes.iter().map(Hosted::host).chain(with_new_keys.names()));
        findings.extend(plan.add(&run.finish_query(of_cluster)?)?);

        if !plan.changes.is_empty() {
            up.drift.leave_to_reconfigure(&plan.nodes, !plan.seed(run).is_empty());
        }
        for finding in findings {
            if plan.must_report(run, &finding) {
                run.findings.differences.push(finding);
            }
        }

        if plan.has_new_keys && !up.is_forbidden(run) {
            require_all_control_planes(run);
        }
        if !up.is_forbidden(run) && !changing.is_empty() {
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
        let Some(mut plan) = plan else { return Ok(()) };
        // Nodes in mid-upgrade were not planned, so they are rolled in any case.
        if plan.changes.is_empty() && !up.has_unfinished_roll(ROLL) && up.resumed.is_empty() {
            return Ok(());
        }

        plan.nodes = hosts.named(plan.nodes.names().chain(up.resumed.names()));
        // A change of the kubelets' certificates may need a roll of its own before that of the other settings.
        kubelet_certificates::prepare(run, &plan.changes, |run| plan.roll(run, up, hosts, &[], &[]))?;
        plan.roll(run, up, hosts, &[], &[])?;
        if plan.has_new_keys {
            plan.rotate_keys(run, up, &hosts.control_planes())?;
        }

        let findings = comparison::compare_settings(run, up, &plan.nodes)?;
        run.findings.differences.extend(findings);
        Ok(())
    }
}

fn command(up: &Up, verb: Verb, options: &[&str]) -> Remote {
    Remote::command(TOOL, verb).args(options.iter().copied()).args(up.kubeadm.node_args())
}

fn plan_of(up: &Up, scope: &str) -> Remote {
    command(up, Verb::Plan, &["--only", scope])
}

/// Returns the change of encryption keys that a finding stands for.
fn key_change(finding: &HostFinding) -> Hosted<Change> {
    let current = finding.current.as_deref().unwrap_or("none");
    let want = finding.want.as_deref().unwrap_or("none");
    let inner = Change {
        diff: Some(format!("-providers: {current}\n+providers: {want}\n")),
        path: finding.file.clone(),
        ..change(&finding.target, "", Action::Update)
    };
    Hosted { host: finding.host.clone(), inner }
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

    /// Adds the changes of a plan, and returns its findings about settings.
    fn add(&mut self, reply: &Reply) -> Outcome<Vec<HostFinding>> {
        self.changes.extend(reply.changes()?);

        let mut findings = Vec::new();
        for finding in reply.findings()? {
            match finding.check.as_str() {
                // Versions are a matter of the comparison, and of the part `upgrade`.
                "kubernetes-version" => {}
                // Keys take several rolls, so a node reports them as a finding.
                "encryption" if finding.severity != Severity::Critical => {
                    self.changes.push(key_change(&finding));
                    self.has_new_keys = true;
                }
                _ => findings.push(finding),
            }
        }
        Ok(findings)
    }

    /// Whether the preflight reports this finding of the plan.
    fn must_report(&self, run: &Run, finding: &HostFinding) -> bool {
        if finding.severity == Severity::Critical {
            return true;
        }
        if self.changes.is_empty() {
            // The comparison reports the others.
            return finding.current.as_deref() == Some(STALLED);
        }
        // An apply compares again at its end.
        run.is_plan()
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
        // One more pass than there are rounds, to see that the last round has reached all control planes.
        for _ in 0..=KEY_ROUNDS {
            let current = fetch_keys(run)?;
            let mut next_keys = words(&[TOOL, "next-keys", "--out", &next, &run.work.snapshot()]);
            next_keys.extend(current);
            let reply = run.local(&next_keys)?;
            // With status 0 no round is left. Otherwise the file `next` has the keys of this round.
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
