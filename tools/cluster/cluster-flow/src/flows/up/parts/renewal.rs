//! The part `renewal`: the timer of `cluster.certificate_renewal` on each node.

use crate::flows::up::{Up, sections};
use crate::hosts::Hosts;
use crate::part::{Commands, Part};
use crate::remote::{Arg, Remote};
use crate::run::{Outcome, Run, Verb};

pub(in crate::flows::up) struct Renewal;

impl Part<Up> for Renewal {
    type Checked = ();

    fn name(&self) -> &'static str {
        "renewal"
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().cluster.certificate_renewal.is_some() || run.has_remains_of(self.name())
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on_nodes(&["node-agents", "kubeadm-renew"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().nodes()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome {
        let renewal =
            if up.comparison.is_some() { run.platform().cluster.certificate_renewal.clone() } else { None };
        let hosts = run.available(hosts);
        let Some((renewal, (_, host))) = renewal.zip(hosts.one_by_one().next()) else { return Ok(()) };

        // systemd-analyze also accepts an event that never comes, but then prints no time from now.
        let analysis =
            Remote::system("systemd-analyze").args(["calendar", "--"]).arg(Arg::literal(&renewal.schedule));
        if !run.try_output(&host, &analysis)?.is_some_and(|text| text.contains("From now")) {
            run.add_local_problem(
                "systemd does not accept cluster.certificate_renewal.schedule, or it never comes\n\
                 hint: write for example `schedule: \"03:00\"`",
            );
        }
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        sections::converge_agents(run, hosts, self.name(), Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        sections::converge_agents(run, hosts, self.name(), Verb::Apply)
    }
}
