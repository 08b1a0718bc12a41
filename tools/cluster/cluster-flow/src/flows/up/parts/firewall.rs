//! The end of the part `nodes`: the document's own firewall. It precedes the joins, whose peers must admit them.

use super::nodes::NodePreparation;
use crate::flows::up::Up;
use crate::flows::up::trial::Trial;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::Part;
use crate::remote::Remote;
use crate::reply::Hosted;
use crate::run::{Query, Run};
use records::host_files::FIREWALL_RULES;

const STEP: &str = "firewall";

pub(super) struct Firewall;

impl Part<Up> for Firewall {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().firewall.is_some() || run.any_host(|host| host.has_file(FIREWALL_RULES))
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        if up.selects(&NodePreparation) { run.selected() } else { Hosts::default() }
    }

    fn queries(&self, run: &Run, _: &Up, hosts: &Hosts) -> Vec<Query> {
        plan_steps(run, hosts)
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome {
        if run.platform().firewall.is_none() || up.comparison.is_none() {
            return Ok(());
        }
        let open_hosts = hosts.filter(|host| !host.has_file(FIREWALL_RULES));
        for finding in run.query(&open_hosts, &Remote::node_step(STEP, "check"))?.findings()? {
            run.add_danger(&format!("ports.{}", finding.current.as_deref().unwrap_or_default()), finding);
        }
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.steps(&plan_steps(run, hosts))
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        let changes = run.query(hosts, &Remote::node_step(STEP, Verb::Plan))?.changes()?;
        let hosts = hosts.named(changes.iter().map(Hosted::host));
        run.step(&hosts, &install_nft(Verb::Apply))?;

        // If the traffic fails already, this change may be its repair.
        let may_cut_traffic = run.platform().firewall.is_some() && !hosts.joined().is_empty();
        let mut needs_traffic = false;
        if may_cut_traffic {
            let (has_passed, _) = run.attempt(Run::check_traffic)?;
            needs_traffic = has_passed == Ok(true);
        }
        run.has_rolled |= may_cut_traffic && !needs_traffic;

        let lockout_fix = "add the port on which sshd listens to firewall.open";
        Trial { change: Remote::node_step(STEP, Verb::Apply), lockout_fix, needs_traffic }.apply(run, &hosts)
    }
}

fn plan_steps(run: &Run, hosts: &Hosts) -> Vec<(Hosts, Remote)> {
    let mut steps = Vec::new();
    if run.platform().firewall.is_some() {
        steps.push((hosts.clone(), install_nft(Verb::Plan)));
    }
    steps.push((hosts.clone(), Remote::node_step(STEP, Verb::Plan)));
    steps
}

fn install_nft(verb: Verb) -> Remote {
    Remote::node_step("programs", verb).arg("/usr/sbin/nft=nftables")
}
