//! The part `runtime`: containerd's settings. Nodes that have joined change in a roll.

use records::Change;
use serde_json::{Map, json};

use crate::flows::up::{Up, sections};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Arg, Remote};
use crate::reply::{HostFinding, Hosted};
use crate::run::{Query, Roll, Run};

const ROLL: &str = "runtime";

pub(in crate::flows::up) struct Runtime;

impl Part<Up> for Runtime {
    /// The argument with the registries' passwords and CAs, if there are any. The settings depend on the containerd that
    /// earlier parts install, so they are compared only in this part's turn.
    type Checked = Option<Arg>;

    fn name(&self) -> &'static str {
        "runtime"
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["containerd", "registries", "registry_mirrors"]
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on_nodes(&["runtime-config"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().nodes()
    }

    fn queries(&self, run: &Run, _: &Up, hosts: &Hosts) -> Vec<Query> {
        // Only the preflight reads the registries' secrets.
        if !run.platform().cluster.registries.is_empty() {
            return Vec::new();
        }
        vec![(hosts.clone(), plan_command(None))]
    }

    fn preflight(&self, run: &mut Run, _: &mut Up, _: &Hosts) -> Outcome<Option<Arg>> {
        let mut secrets = Map::new();
        for (registry, login) in run.platform().cluster.registries.clone() {
            if let Some([password, ca]) = run.or_local_problem(sections::read_login_files(&login)) {
                secrets.insert(registry, json!({"password": password, "ca": ca}));
            }
        }
        if secrets.is_empty() {
            return Ok(None);
        }

        let file = run.stage("registries.json", json!(secrets).to_string())?;
        Ok(Some(Arg::File("--registry-secrets=", file)))
    }

    fn plan(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, secrets: Option<Arg>) -> Outcome {
        let plan = plan_command(secrets);
        run.step(&hosts.new_nodes(), &plan)?;
        let pending = Pending::read(run, hosts, &plan)?;
        run.findings.is_unresolved |= up.has_unfinished_roll(ROLL);
        run.report_unresolved(&pending.changes);
        run.report_unresolved(&pending.restarts);
        Ok(())
    }

    fn apply(&self, run: &mut Run, up: &mut Up, hosts: &Hosts, secrets: Option<Arg>) -> Outcome {
        let plan = plan_command(secrets.clone());
        let apply = Remote::command("runtime-config", Verb::Apply)
            .arg("--restart")
            .for_host()
            .args(secrets)
            .tolerating_findings();
        run.step(&hosts.new_nodes(), &apply)?;

        let Pending { changes, restarts, blocked } = Pending::read(run, hosts, &plan)?;
        let due = hosts.named(changes.iter().map(Hosted::host).chain(restarts.iter().map(Hosted::host)));
        for name in due.named(blocked.names()).names() {
            run.report
                .message(format!("{name}: containerd keeps its settings until its findings are resolved"));
        }

        let candidates = if up.has_unfinished_roll(ROLL) { hosts.joined() } else { due };
        let due = candidates.without(&blocked);
        if due.is_empty() {
            return Ok(());
        }

        // Containers keep running while containerd restarts. So no drain is needed, and the only control plane stays up.
        let check = format!("{} >/dev/null", run.check_line(&plan));
        run.roll_or_abort(
            &due,
            &Roll::new(ROLL, apply).options(&["--allow-downtime", "--check", &check, "--recheck"]),
        )
    }
}

fn plan_command(secrets: Option<Arg>) -> Remote {
    Remote::command("runtime-config", Verb::Plan).for_host().args(secrets)
}

/// The plans of the joined nodes.
struct Pending {
    changes: Vec<Hosted<Change>>,
    /// The findings of daemons that still run with earlier settings.
    restarts: Vec<HostFinding>,
    /// The nodes with a failure that no apply fixes, on which containerd might not start again.
    blocked: Hosts,
}

impl Pending {
    /// Prints the findings that a restart does not resolve.
    fn read(run: &mut Run, hosts: &Hosts, plan: &Remote) -> Outcome<Self> {
        let reply = run.query(&hosts.joined(), plan)?;
        let (restarts, findings): (Vec<_>, Vec<_>) =
            reply.findings()?.into_iter().partition(|finding| finding.check == "restart");
        let blocked = hosts.named(findings.iter().filter(|finding| finding.is_failing()).map(Hosted::host));
        run.findings.is_unresolved |= !blocked.is_empty();
        run.report.records(&findings);
        Ok(Self { changes: reply.changes()?, restarts, blocked })
    }
}
