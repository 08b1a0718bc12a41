//! The part `volumes`: the timers with which each node backs up its claims, and the guard of claims whose data is lost.

use cluster_records::volumes::{ClaimState, HoldPhase};

use super::{Init, Join};
use crate::flows::up::{Up, sections};
use crate::flows::volumes::steps;
use crate::hosts::{Host, Hosts};
use crate::outcome::{Outcome, Verb};
use crate::part::{Commands, Part};
use crate::remote::{Arg, HostFile, NO_TIME_LIMIT, Remote};
use crate::run::Run;

const SECTION: &str = "volumes";
/// The start of the name of each file with a node's own secret key.
const SECRET_PREFIX: &str = "agents/volumes-secret-of-";
/// Prints each of its arguments that is missing, or is a directory with nothing but `lost+found`.
const PRINT_EMPTY: &str = r#"for path; do [ -b "$path" ] || [ -n "$(ls -A "$path" 2>/dev/null | grep -vx lost+found)" ] || echo "$path"; done"#;

pub(in crate::flows::up) struct Volumes;

impl Part<Up> for Volumes {
    /// The logins and the public keys.
    type Checked = Vec<HostFile>;

    fn name(&self) -> &'static str {
        SECTION
    }

    fn is_needed(&self, run: &Run) -> bool {
        run.platform().offsite().is_some() || run.any_host(|host| host.has_agents(SECTION))
    }

    fn commands(&self, _: &Run) -> Commands {
        let names = ["node-agents", "backup-store"];
        Commands::of_area("backup").locally_if(true, &names).on_nodes(&names)
    }

    fn hosts(&self, run: &Run, _: &Up) -> Hosts {
        run.selected().nodes()
    }

    fn preflight(&self, run: &mut Run, up: &mut Up, _: &Hosts) -> Outcome<Vec<HostFile>> {
        // The part `offsite` has named the same missing file already.
        if run.platform().offsite().is_none() || !up.has_local_commands || run.findings.has_local_failure() {
            return Ok(Vec::new());
        }
        sections::stage_agent_files(run, SECTION)
    }

    fn plan(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, files: Vec<HostFile>) -> Outcome {
        converge(run, hosts, files, Verb::Plan)
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, files: Vec<HostFile>) -> Outcome {
        run.provide_commands(hosts, &["backup-store"])?;
        converge(run, hosts, files, Verb::Apply)
    }
}

fn converge(run: &mut Run, hosts: &Hosts, files: Vec<HostFile>, verb: Verb) -> Outcome {
    let Some(offsite) = run.platform().offsite().cloned() else {
        return sections::converge_agents(run, hosts, SECTION, verb);
    };

    run.step(hosts, &Remote::node_step("programs", verb).arg("/usr/bin/restic").timeout(NO_TIME_LIMIT))?;

    // A node with a login of its own must see no other.
    for file in files {
        let receivers = match file.name().strip_prefix(SECRET_PREFIX) {
            Some(name) => hosts.named([name]),
            None if file.name() == "agents/volumes-secret" => {
                hosts.filter(|host| !offsite.node_logins.contains_key(host.name()))
            }
            None => hosts.clone(),
        };
        run.send(&receivers, &[file])?;
    }

    sections::converge_agents(run, hosts, SECTION, verb)?;

    if run.has_cluster() { report_held_claims(run) } else { Ok(()) }
}

fn report_held_claims(run: &mut Run) -> Outcome {
    let seed = run.seed();
    // Other parts report an API that does not answer.
    let (Ok(states), _) = run.attempt(|run| steps::survey(run, &seed))? else { return Ok(()) };

    for state in states {
        let (why, fix) = match state.hold {
            None => continue,
            Some(HoldPhase::Lost) => ("its data is lost", steps::restore_lost(run, None).command),
            Some(_) => {
                ("its restore is unfinished", format!("cluster-restore-volume --claim {} …", state.claim))
            }
        };
        let why = format!("the pods of {} are stopped, since {why}", state.claim);
        run.report_unresolved(&[run.finding(&run.cluster(), "claim-held", why, format!("run `{fix}`"))]);
    }

    Ok(())
}

/// Runs before nodes join. A machine with a new disk may have the name to which local volumes are bound, and its kubelet
/// would start their pods on empty directories.
pub(super) struct LostVolumes;

impl Part<Up> for LostVolumes {
    type Checked = ();

    fn name(&self) -> &'static str {
        ""
    }

    fn is_needed(&self, run: &Run) -> bool {
        let has_history = run.is_running()
            || run.any_host(Host::has_unfinished_restore)
            || run.any_host(Host::has_saved_access);
        run.platform().offsite().is_some() && has_history && !run.is_plan()
    }

    fn hosts(&self, run: &Run, up: &Up) -> Hosts {
        let is_joining = up.selects(&Init) || up.selects(&Join);
        run.selected().nodes().filter(|host| (is_joining && !host.has_joined()) || host.has_saved_access())
    }

    fn preflight(&self, _: &mut Run, _: &mut Up, _: &Hosts) -> Outcome {
        Ok(())
    }

    fn plan(&self, _: &mut Run, _: &mut Up, _: &Hosts, (): ()) -> Outcome {
        Ok(())
    }

    fn apply(&self, run: &mut Run, _: &mut Up, hosts: &Hosts, (): ()) -> Outcome {
        if hosts.is_empty() {
            return Ok(());
        }

        let seed = run.seed();
        let states = steps::survey(run, &seed)?;

        let mut lost = Vec::new();
        for (_, host) in hosts.one_by_one() {
            lost.extend(claims_without_data(run, &host, &states)?);
        }
        if lost.is_empty() { Ok(()) } else { run.step(&seed, &steps::claims_step("hold-lost", &lost)) }
    }
}

fn claims_without_data(run: &mut Run, host: &Hosts, states: &[ClaimState]) -> Outcome<Vec<String>> {
    let mut directories = Vec::new();
    for state in states.iter().filter(|state| !state.is_opted_out) {
        if let Some(volume) = &state.volume
            && let (Some(node), Some(directory)) = (&volume.node, &volume.directory)
            && host.iter().any(|host| steps::is_node_of(run, host, node))
        {
            directories.push((&state.claim, directory));
        }
    }

    if directories.is_empty() {
        return Ok(Vec::new());
    }

    let paths = directories.iter().map(|(_, directory)| Arg::literal(directory));
    let empty = run.output(host, &Remote::system("sh").args(["-c", PRINT_EMPTY, "sh"]).args(paths))?;
    directories.retain(|(_, directory)| empty.lines().any(|line| line == *directory));
    Ok(directories.into_iter().map(|(claim, _)| claim.clone()).collect())
}
