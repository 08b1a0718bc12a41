//! The part `hardening`: os-harden on every host. It comes last, so that it covers what the other parts install.

use records::Status;

use crate::flows::up::Up;
use crate::flows::up::trial::Trial;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::Remote;
use crate::reply::{HostFinding, Hosted, Outline, Reply};
use crate::run::Run;

const COMMANDS: &[&str] = &["os-audit", "os-harden"];
const LOCKOUT_FIX: &str = "log in with a key, and name it in defaults.ssh.key; or add the rule, such as sshd-tries, to hardening.skip";

pub(super) struct Hardening;

impl Part<Up> for Hardening {
    /// The hosts' plans.
    type Checked = Reply;

    fn name(&self) -> &'static str {
        "hardening"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["hardening"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().hardening.is_some()
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::of_area("base-image").on_all(COMMANDS)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome<Reply> {
        if up.comparison.is_none() {
            return Ok(Reply::default());
        }

        let plan = run.query(hosts, &command(Verb::Plan))?;
        let refusals = plan.text.lines().map(Outline::parse).filter(Outline::is_failed_step);
        for host in refusals.filter_map(|refusal| refusal.host) {
            run.add_missing(&host, "lockout", "after hardening, no administrator could log in", LOCKOUT_FIX);
        }
        Ok(plan)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, _: &Hosts, plan: Reply) -> Outcome {
        run.report_unresolved(&plan.changes()?);
        report_findings(run, plan.findings()?);
        Ok(())
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, mut plan: Reply) -> Outcome {
        if run.report.change_count > 0 || run.has_rolled {
            plan = run.query(hosts, &command(Verb::Plan).hiding_messages(|_| true))?;
        }

        let hosts = hosts.named(plan.changes()?.iter().map(Hosted::host));
        // A host that changes reports its own.
        let mut findings = plan.findings()?;
        findings.retain(|finding| hosts.names().all(|name| name != finding.host()));
        report_findings(run, findings);

        // The run then ends with the check of the traffic.
        run.has_rolled |= run.has_cluster() && !hosts.nodes().is_empty();
        let change = command(Verb::Apply).tolerating_findings();
        Trial { change, lockout_fix: LOCKOUT_FIX, needs_traffic: false }.apply(run, &hosts)
    }
}

fn report_findings(run: &mut Run, findings: Vec<HostFinding>) {
    let (warnings, others): (Vec<_>, Vec<_>) =
        findings.into_iter().partition(|finding| finding.status == Status::Warn);
    run.report.records(&warnings);
    run.report_unresolved(&others);
}

fn command(verb: Verb) -> Remote {
    Remote::node_step("hardening", verb).using(COMMANDS)
}
