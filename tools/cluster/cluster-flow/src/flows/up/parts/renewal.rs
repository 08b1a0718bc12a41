//! The part `renewal`: the timer of `cluster.certificate_renewal` on each node.

use crate::flows::up::{Up, sections};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Arg, Remote};
use crate::run::Run;

pub(in crate::flows::up) struct Renewal;

impl Renewal {
    /// Whether any host has the timer.
    pub(in crate::flows::up) fn is_installed(run: &Run) -> bool {
        run.any_host(|host| host.has_agents(Self.name()))
    }
}

impl Part<Up> for Renewal {
    type Checked = ();

    fn name(&self) -> &'static str {
        "renewal"
    }

    fn subjects(&self) -> &'static [&'static str] {
        &["certificate_renewal"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().cluster.certificate_renewal.is_some() || Self::is_installed(run)
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on_nodes(&["node-agents", "kubeadm-renew"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().nodes()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome {
        if up.comparison.is_none() {
            return Ok(());
        }
        let Some(renewal) = run.platform().cluster.certificate_renewal.clone() else { return Ok(()) };
        let hosts = run.available(hosts);
        let Some((_, host)) = hosts.one_by_one().next() else { return Ok(()) };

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
