//! The part `offsite`: the encrypted copies of `cluster.backup.offsite`, and the first of them.

use platform::Role;
use records::Action;
use records::host_files::AGENTS_DIR;

use crate::findings::change;
use crate::flows::up::{Up, sections};
use crate::hosts::Hosts;
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Arg, HostFile, NO_TIME_LIMIT, Remote};
use crate::reply::Hosted;
use crate::run::Run;

const SECTION: &str = "backup";
/// Succeeds if the last verified copy is newer than the settings and keys.
const IS_COPIED: &str = r#"for file in /etc/bareplane/agents/backup*; do [ -e "$file" ] && [ "$0/.offsite" -nt "$file" ] || exit 1; done"#;

pub(super) struct Offsite;

impl Part<Up> for Offsite {
    /// The login and the public keys.
    type Checked = Vec<HostFile>;

    fn name(&self) -> &'static str {
        "offsite"
    }

    fn keys(&self) -> &'static [&'static str] {
        &["cluster.backup"]
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().offsite().is_some()
            || run.any_host(|host| host.has_file(&format!("{AGENTS_DIR}/backup.json")))
    }

    fn commands(&self, _: &Run) -> Commands {
        let names = ["node-agents", "backup-store"];
        Commands::of_area("backup").locally_if(true, &names).on(Role::ControlPlane, &names)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().control_planes()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, _: &Hosts) -> Outcome<Vec<HostFile>> {
        if run.platform().offsite().is_none() || !up.has_local_commands {
            return Ok(Vec::new());
        }
        // A store that only the control planes reach, or that is down, does not stop the other parts.
        if run.try_local(&["backup-store", "check", &run.work.snapshot()])?.status == 2 {
            run.findings.add_local_status(2);
            return Ok(Vec::new());
        }
        sections::stage_agent_files(run, SECTION)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, files: Vec<HostFile>) -> Outcome {
        converge(run, hosts, &files, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, files: Vec<HostFile>) -> Outcome {
        run.provide_commands(hosts, &["backup-store"])?;
        converge(run, hosts, &files, Verb::Apply)
    }
}

fn converge(run: &mut Run, hosts: &Hosts, files: &[HostFile], verb: Verb) -> Outcome {
    run.send(hosts, files)?;
    sections::converge_agents(run, hosts, SECTION, verb)?;
    let platform::Backup { dir, offsite: Some(offsite), .. } = run.platform().cluster.backup.clone() else {
        return Ok(());
    };
    let is_copied = Remote::system("sh").args(["-c", IS_COPIED]).arg(Arg::literal(&dir));
    let back_up =
        Remote::system("systemctl").args(["start", "bareplane-backup.service"]).timeout(NO_TIME_LIMIT);

    for (name, host) in hosts.one_by_one() {
        if run.try_output(&host, &is_copied)?.is_some() {
            continue;
        }

        let copy = [Hosted::on(name, change(name, &offsite.url, Action::Create))];
        if verb == Verb::Plan {
            run.report_unresolved(&copy);
        } else if run.try_output(&host, &back_up)?.is_some() && run.try_output(&host, &is_copied)?.is_some() {
            run.report.records(&copy);
        } else {
            let why = format!("its backup has not reached {}", offsite.url);
            run.report_unresolved(&[run.finding(
                name,
                "offsite-backup",
                why,
                "see `journalctl -u bareplane-backup` on it",
            )]);
        }
    }

    Ok(())
}
