//! The part `backup`: the timer of `cluster.backup` on each control plane.

use platform::Role;

use crate::flows::up::Up;
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Arg, Remote};
use crate::run::{Query, Run};

pub(super) struct BackupTimer;

impl Part<Up> for BackupTimer {
    type Checked = ();

    fn name(&self) -> &'static str {
        "backup"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["cluster.backup"]
    }

    fn commands(&self, _: &Run) -> Commands {
        Commands::default().on(Role::ControlPlane, &["etcd-check"])
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().control_planes()
    }

    fn queries(&self, run: &Run, _: &Up, hosts: &Hosts) -> Vec<Query> {
        vec![(hosts.clone(), command(run, Verb::Plan))]
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, hosts: &Hosts) -> Outcome {
        // Only systemd knows which other schedules are valid.
        let schedule = run.platform().cluster.backup.schedule.as_str();
        if up.comparison.is_some() && !["daily", "off"].contains(&schedule) {
            let reply = run.query(hosts, &command(run, "check"))?;
            run.findings.differences.extend(reply.findings()?);
        }
        Ok(())
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &command(run, Verb::Plan))
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        run.step(hosts, &command(run, Verb::Apply))
    }
}

fn command(run: &Run, mode: impl Into<Arg>) -> Remote {
    Remote::node_step("backup-timer", mode).arg("--tools-dir").arg(Arg::literal(&run.install_dir()))
}
