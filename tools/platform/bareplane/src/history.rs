//! Lists what was applied, from the journals of the hosts and of this machine.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

use cli::{Answer, Context, Out, Result};
use cluster_records::{AppliedChange, AppliedDocument, HistoryEntry};
use process::RunOptions;
use records::HostEntry;
use records::host_files::STATE_DIR;
use serde::Deserialize;

use crate::remote::{HostResult, RemoteArgs, shell_line};

const SCRIPT: &str = include_str!("../templates/history.sh");
const LOCALHOST: &str = "localhost";
const MAX_SPREAD_OF_COPIES: Duration = Duration::from_mins(1);
/// The commands whose undo finds its server in the platform document.
const PLATFORM_COMMANDS: [&str; 3] = ["es-setup", "kibana-objects", "zbx-sync"];
/// Without these, lb-apply restores the files but leaves the daemons as they are.
const RELOAD_OPTIONS: &str =
    " --haproxy-master /run/haproxy-master.sock --keepalived-pid /run/keepalived.pid";

#[derive(Debug, clap::Args)]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    remote: RemoteArgs,
    /// Only changes newer than this, such as 7d
    #[arg(long, value_name = "TIME")]
    since: Option<cli::Duration>,
    /// Time limit for the whole run
    #[arg(long, value_name = "TIME", default_value = "15s")]
    timeout: cli::Duration,
}

/// The fields of the three kinds of journal that are shown.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Journal {
    Files {
        state: String,
        files: Vec<Named>,
        #[serde(default)]
        settings: Vec<Named>,
    },
    Objects {
        done: bool,
        moves: Vec<Named>,
    },
    LogLine {
        time: String,
        tool: String,
        changes: Vec<String>,
        by: Option<String>,
        state: Option<String>,
    },
}

#[derive(Debug, Deserialize)]
struct Named {
    #[serde(alias = "path")]
    name: String,
}

pub(crate) fn run(args: &HistoryArgs, is_text: bool, out: &mut Out) -> Result {
    let platform = args.remote.document()?;
    let mut results = args.remote.run_script(&platform, SCRIPT, &[STATE_DIR], *args.timeout)?;
    results.push(read_local(&platform.cluster.name, *args.timeout)?);

    let hosts: BTreeMap<_, _> = platform.host_entries().map(|host| (host.name.clone(), host)).collect();
    let mut entries = Vec::new();
    let mut applies = Vec::new();
    let mut is_complete = true;
    for result in &results {
        let host = hosts.get(&result.host);
        let problems = read_journals(&args.remote, host, result, &mut entries, &mut applies);
        for problem in &problems {
            cli::warn(format!("{}: history incomplete: {problem}", result.host));
            is_complete = false;
        }
    }

    let mut entries = merge_runs(entries, applies);
    entries.retain(|entry| !entry.changes.is_empty());
    if let Some(since) = args.since
        && let Some(oldest) = SystemTime::now().checked_sub(*since)
    {
        entries.retain(|entry| values::time::parse_system_time(&entry.time) >= Some(oldest));
    }

    entries.sort_by_cached_key(|entry| {
        (values::time::parse_system_time(&entry.time), entry.host.clone(), entry.journal)
    });
    drop_copies_of_rolls(&mut entries);

    if is_text {
        out.write(entries.iter().map(render).collect::<String>().as_bytes())?;
    } else {
        for entry in &entries {
            out.emit(entry)?;
        }
    }
    if entries.is_empty() && is_complete {
        cli::info("no changes found");
    }

    Ok(Answer::from(is_complete))
}

/// Adds the journals of one machine to `entries`, and the runs of its applied document to `applies`. Returns the
/// reasons why they are incomplete.
fn read_journals(
    remote: &RemoteArgs,
    host: Option<&HostEntry>,
    result: &HostResult,
    entries: &mut Vec<HistoryEntry>,
    applies: &mut Vec<HistoryEntry>,
) -> Vec<String> {
    let mut problems = Vec::from_iter(result.failure());
    let damaged = |path| format!("{path} is damaged, or from a later release");

    let lines = result.stdout.as_deref().unwrap_or_default().lines();
    for [time, path, json] in lines.filter_map(split_line) {
        if path == "applied.json" {
            match parse_applied(&result.host, json) {
                Some(runs) => applies.extend(runs),
                None => problems.push(damaged(path)),
            }
        } else {
            match parse_entry(remote, host, time, path, json) {
                Some(entry) => entries.push(entry),
                None => problems.push(damaged(path)),
            }
        }
    }
    problems
}

/// Returns the runs of cluster-up that have changed keys, as the applied document lists them. After a restore, a new
/// machine has that document from the backup, but no history of its own.
fn parse_applied(host: &str, json: &str) -> Option<Vec<HistoryEntry>> {
    let record: AppliedDocument = serde_json::from_str(json).ok()?;
    let runs = record.changes.chunk_by(|first, second| first.time == second.time);
    Some(runs.map(|changes| entry_of_run(host, changes)).collect())
}

fn entry_of_run(host: &str, changes: &[AppliedChange]) -> HistoryEntry {
    let is_interrupted = changes.iter().any(|change| change.is_pending);
    HistoryEntry {
        time: changes[0].time.clone(),
        host: host.to_owned(),
        tool: "cluster-up".to_owned(),
        by: Some(changes[0].by.clone()),
        journal: None,
        state: if is_interrupted { "interrupted" } else { "done" }.to_owned(),
        changes: changes.iter().map(|change| change.key.clone()).collect(),
        undo: None,
    }
}

/// Leaves one entry for each run of a flow. Only such entries have `by`.
///
/// Every control plane notes a run at its start, as interrupted, and again at its end. The note of the end wins.
/// `applies` add only the runs that no host has noted.
fn merge_runs(entries: Vec<HistoryEntry>, applies: Vec<HistoryEntry>) -> Vec<HistoryEntry> {
    let (notes, mut others): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| entry.by.is_some());
    let mut runs: BTreeMap<_, HistoryEntry> = BTreeMap::new();
    for note in notes {
        let key = (note.time.clone(), note.by.clone());
        if runs.get(&key).is_none_or(|known| known.state == "interrupted") {
            runs.insert(key, note);
        }
    }

    for apply in applies {
        runs.entry((apply.time.clone(), apply.by.clone())).or_insert(apply);
    }

    others.extend(runs.into_values());
    others
}

/// Keeps one entry for each roll, whose end every host with its journal has noted. `entries` must be sorted by time.
fn drop_copies_of_rolls(entries: &mut Vec<HistoryEntry>) {
    // For each roll, the time of its latest occurrence, and the hosts that have noted that one.
    let mut seen: BTreeMap<Vec<String>, (SystemTime, Vec<String>)> = BTreeMap::new();
    entries.retain(|entry| {
        if entry.tool != "node-roll" {
            return true;
        }

        let Some(time) = values::time::parse_system_time(&entry.time) else { return true };
        match seen.get_mut(&entry.changes) {
            Some((first, hosts)) if time < *first + MAX_SPREAD_OF_COPIES && !hosts.contains(&entry.host) => {
                hosts.push(entry.host.clone());
                false
            }
            _ => {
                seen.insert(entry.changes.clone(), (time, vec![entry.host.clone()]));
                true
            }
        }
    });
}

/// Reads the journals that cluster-up keeps on this machine for the cluster's servers.
fn read_local(cluster: &str, timeout: Duration) -> Result<HostResult> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state_home = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    let mut command = Command::new("bash");
    command.args(["-c", SCRIPT, "history"]).args(state_home.map(|home| home.join("bareplane").join(cluster)));

    let options = RunOptions { max_output_bytes: 256 << 20, ..RunOptions::with_timeout(timeout) };
    let output = process::run(&mut command, &options).context("reading the local journals")?;
    Ok(HostResult {
        host: LOCALHOST.to_owned(),
        error: if output.exit.success() { None } else { Some("failed".to_owned()) },
        stdout: Some(String::from_utf8_lossy(&output.stdout).into_owned()),
        stderr: Some(String::from_utf8_lossy(&output.stderr).into_owned()),
        reason: None,
        truncated: output.is_truncated,
    })
}

/// Splits a line of the script; `None` for a login's banner.
fn split_line(line: &str) -> Option<[&str; 3]> {
    let mut fields = line.splitn(3, '\t');
    Some([fields.next()?, fields.next()?, fields.next()?])
}

fn parse_entry(
    remote: &RemoteArgs,
    host: Option<&HostEntry>,
    time: &str,
    path: &str,
    json: &str,
) -> Option<HistoryEntry> {
    let seconds = time.parse().ok()?;
    let modified_at = SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds).ok()?)?;

    // The path of a journal ends with `undo/COMMAND/NUMBER/FILE`, or has no number.
    let (_, below_undo) = path.rsplit_once("/undo/").unwrap_or_default();
    let mut names = below_undo.split('/');
    let tool = names.next().unwrap_or_default();
    let mut entry = HistoryEntry {
        time: cli::rfc3339(modified_at).to_string(),
        host: host.map_or(LOCALHOST, |host| &host.name).to_owned(),
        tool: tool.to_owned(),
        by: None,
        journal: names.next().and_then(|number| number.parse().ok()),
        state: "done".to_owned(),
        changes: Vec::new(),
        undo: None,
    };

    let undo = match serde_json::from_str(json).ok()? {
        Journal::LogLine { time, tool, changes, by, state } => {
            return Some(HistoryEntry {
                time,
                tool,
                by,
                state: state.unwrap_or(entry.state),
                changes,
                ..entry
            });
        }
        Journal::Files { state, files, settings } => {
            entry.state = if ["prepared", "undoing"].contains(&state.as_str()) {
                "interrupted".to_owned()
            } else {
                state
            };
            entry.changes = files.into_iter().chain(settings).map(|named| named.name).collect();
            let reload = if tool == "lb-apply" { RELOAD_OPTIONS } else { "" };
            format!("{} undo {}{reload}", remote.remote_command(tool), entry.journal?)
        }
        Journal::Objects { done, moves } => {
            if !done {
                "interrupted".clone_into(&mut entry.state);
            }
            entry.changes = moves.into_iter().map(|named| named.name).collect();
            if host.is_none() && PLATFORM_COMMANDS.contains(&tool) {
                let document = remote.path().display().to_string();
                shell_line(&[tool, "undo", "--platform", &document, "--journal", path])
            } else {
                format!("{} undo", remote.remote_command(tool))
            }
        }
    };

    if entry.state == "done" {
        entry.undo = Some(match host {
            Some(host) => remote.ssh_line(host, &undo),
            None => undo,
        });
    }
    Some(entry)
}

fn render(entry: &HistoryEntry) -> String {
    let time = entry.time.chars().take(19).collect::<String>().replace('T', " ");
    let state = if entry.state == "done" { String::new() } else { format!(" ({})", entry.state) };
    let actor = entry.by.as_ref().unwrap_or(&entry.host);
    let heading =
        cli::wrap_text("", &format!("{time} UTC  {actor}  {}{state}", entry.tool), crate::columns());
    let changes = if entry.by.is_some() { entry.changes.join(", ") } else { crate::abridged(&entry.changes) };
    // A command is never wrapped, so that it can be copied.
    let undo = entry.undo.as_ref().map(|undo| cli::wrap_text("    undo: ", undo, usize::MAX));
    heading + &cli::wrap_text("    ", &changes, crate::columns()) + &undo.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Args {
        #[command(flatten)]
        remote: RemoteArgs,
    }

    fn entry(path: &str, json: &str) -> Option<HistoryEntry> {
        let platform =
            platform::parse(include_str!("../../../../tests/fixtures/examples/platform.yaml")).unwrap();
        let remote = Args::parse_from(["t", "--become"]).remote;
        parse_entry(&remote, platform.host_entries().next().as_ref(), "86400.5", path, json)
    }

    #[test]
    fn a_run_is_listed_once_with_its_last_state() {
        let note = |time: &str, state: &str| {
            let line = serde_json::json!({"time": time, "tool": "cluster-reset", "by": "ann@desk", "state": state, "changes": ["reset w1"]});
            entry("history.ndjson", &line.to_string()).unwrap()
        };
        let notes = vec![
            note("1", "interrupted"),
            note("1", "failed"),
            note("1", "interrupted"),
            note("2", "interrupted"),
        ];
        let runs = merge_runs(notes, vec![note("2", "done"), note("3", "done")]);
        let states: Vec<_> = runs.iter().map(|run| run.state.as_str()).collect();
        assert_eq!(states, ["failed", "interrupted", "done"]);
    }

    #[test]
    fn a_roll_is_listed_once_for_each_time_that_it_ran() {
        let roll = |host: &str, second: u8| {
            let line = format!(
                r#"{{"time":"2027-01-02T03:04:{second}Z","tool":"node-roll","changes":["renew on cp1"]}}"#
            );
            HistoryEntry { host: host.into(), ..entry("history.ndjson", &line).unwrap() }
        };
        let mut entries = vec![roll("cp1", 10), roll("cp2", 11), roll("cp1", 40), roll("cp2", 40)];
        drop_copies_of_rolls(&mut entries);
        assert_eq!(entries, [roll("cp1", 10), roll("cp1", 40)]);
    }

    #[test]
    fn only_a_change_in_effect_has_an_undo() {
        let path = "/var/lib/bareplane/undo/node-prep/3/journal.json";
        let journal = |state| {
            format!(
                r#"{{"state":"{state}","files":[{{"path":"/etc/fstab"}}],"settings":[{{"name":"swap"}}]}}"#
            )
        };
        let done = entry(path, &journal("done")).unwrap();
        assert_eq!(done.undo.as_deref(), Some("ssh ops@10.77.0.11 sudo node-prep undo 3"));

        assert_eq!(
            (done.time.as_str(), done.changes.join(" ").as_str()),
            ("1970-01-02T00:00:00.500Z", "/etc/fstab swap")
        );

        let interrupted = entry(path, &journal("prepared")).unwrap();
        assert_eq!((interrupted.state.as_str(), interrupted.undo), ("interrupted", None));
        assert_eq!(entry(path, "{\"state\":"), None);
    }
}
