//! Runs commands on many hosts over ssh, or copies files to them.
//!
//! It reads host records, as `inventory nodes` prints them, and prints one result
//! for each host. It works on many hosts at once; one that hangs or fails does not
//! stop the others.
//!
//! To run a command, copy a program, configure all nodes, run a script on one host
//! after the other, and repeat a command on the hosts where it failed:
//!
//! ```sh
//! $ inventory nodes platform.yaml | ssh-fan run -- uptime
//! {"record":"ssh-result","host":"cp1","error":null,"rc":0,"signal":null,"timed_out":false,...
//! $ inventory nodes platform.yaml | ssh-fan copy node-prep /usr/local/bin/
//! $ inventory nodes platform.yaml | ssh-fan run --stdin platform.yaml --records -- node-prep apply --host {name}
//! $ inventory nodes platform.yaml | ssh-fan script --serial 1 --max-fail 0 my-script.sh {name}
//! $ inventory nodes platform.yaml | ssh-fan run --resume results.ndjson -- uptime
//! ```
//!
//! The arguments after `--` reach the command unchanged, except for placeholders:
//! `{name}`, `{ip}`, `{ip6}`, `{roles}`, `{interface}`, `{os}`, `{kubernetes}` and
//! `{cluster}` are replaced with the host's values. Write `{{` for a brace;
//! templates such as `{{.Names}}` are kept. With `--raw`, the arguments are a shell
//! command line, without placeholders.
//!
//! If a host has no value for a placeholder, nothing runs:
//!
//! ```console
//! $ inventory select role=worker platform.yaml | ssh-fan run -- echo {ip6} || echo $?
//! ssh-fan: filling in the command: w1 has no ip6
//! ssh-fan: filling in the command: w2 has no ip6
//! 2
//! ```
//!
//! Without any host, ssh-fan warns and exits with status 0. In scripts, use
//! `set -o pipefail` to notice that `inventory` has failed.
//!
//! # Sessions
//!
//! ssh runs with `StrictHostKeyChecking=yes` and `BatchMode=yes`: the host's key
//! must be known, and ssh never prompts. Nothing is forwarded.
//!
//! Address, port, user and key come from the host record, or, with `--ssh-config`,
//! from that file. A record with `ssh.host` is reached by that name, with your ssh
//! configuration. To reuse connections in the next run, add `--control-path DIR
//! --keep 1m`.
//!
//! `--become`, or `ssh.sudo` in the record, runs the command with sudo. Its password
//! comes from `--sudo-password` or `ssh.sudo_password`. It travels on standard input,
//! never in a command line, and a wrong one is tried once for each host.
//!
//! After `--host-timeout`, the remote command is stopped too, within two seconds,
//! if the host has timeout(1).
//!
//! # Results
//!
//! `error` is null if the command succeeded. Otherwise it is one of:
//!
//! - refused, unreachable, host-key, auth, hung-up: no session
//! - dropped: the connection was lost while the command ran
//! - timeout: the time limit was reached
//! - host-failed: the command failed, with the exit status in `rc`
//! - output: the output could not be saved as requested
//! - ssh: another error of ssh
//! - skipped: the host was not tried
//!
//! `--resume FILE` skips the hosts whose last record in FILE has no error. Results of
//! another cluster, and records that were cut off, do not count. Append each run to
//! FILE: skipped hosts are not printed again. A host whose result was lost runs again.
//!
//! `--records` passes on the records that the command prints, with `host` as second
//! field. Other lines go to standard error. The host's own result follows, without
//! output. Status 1 with records and no failed step, as from a plan with changes, is a
//! negative answer: messages do not call that host failed, but its `error` is still
//! host-failed, and it counts for `--max-fail`.
//!
//! # Copies
//!
//! Only files with another SHA-256 or mode are sent. Each is checked and then
//! renamed, so that a file is never half-written. `changed` tells whether anything
//! was written.
//!
//! # Exit status
//!
//! 0 all hosts succeeded, or there were none; 1 some hosts failed or gave a negative
//! answer; 2 invalid arguments or input; 3 no host could be reached: try again.

// An `Operation` (`command` or `copy`) yields the tasks for each host. The `Scheduler` runs them with bounded
// concurrency, batches and retries. `session` turns a task into an ssh process and its outcome into a result
// record, with the `ssh` crate for shell quoting and ssh's errors.
mod command;
mod copy;
mod kex;
mod options;
mod resume;
mod scheduler;
mod session;

use std::cell::RefCell;
use std::collections::HashSet;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use process::StopSignal;
use records::HostEntry;

use crate::command::RemoteCommand;
use crate::copy::FileCopy;
use crate::options::{ConnectionArgs, ScheduleArgs};
use crate::scheduler::{Operation, RunSummary, Scheduler};
use crate::session::SessionConfig;

#[derive(Parser)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a command
    Run {
        #[command(flatten)]
        common: CommonArgs,
        /// File to pass to the command's standard input
        #[arg(long, value_name = "FILE")]
        stdin: Option<Input>,
        /// Pass on the records the command prints
        #[arg(long)]
        records: bool,
        /// Pass the arguments to the remote shell as one command line
        #[arg(long)]
        raw: bool,
        /// The command
        #[arg(required = true, last = true, value_name = "COMMAND")]
        words: Vec<String>,
    },
    /// Run a local script
    Script {
        #[command(flatten)]
        common: CommonArgs,
        /// Pass on the records the script prints
        #[arg(long)]
        records: bool,
        /// The script
        file: Input,
        /// Its arguments
        #[arg(trailing_var_arg = true)]
        arguments: Vec<String>,
    },
    /// Copy files and directories
    Copy {
        #[command(flatten)]
        common: CommonArgs,
        /// Files to copy, then the target; a directory if it ends with `/` or there are several files
        #[arg(required = true, num_args = 2.., value_names = ["SOURCE", "TARGET"])]
        paths: Vec<PathBuf>,
    },
}

#[derive(Args)]
struct CommonArgs {
    #[command(flatten)]
    schedule: ScheduleArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Default size limit for a captured output stream, and for one that holds records.
const MAX_OUTPUT_BYTES: usize = 256 << 10;
const MAX_RECORD_OUTPUT_BYTES: usize = 64 << 20;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Cli, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Run { common, stdin, records, raw, words } => {
            if stdin.as_ref().is_some_and(|stdin| {
                *stdin == Input::Stdin
                    && *common.schedule.platform.as_ref().unwrap_or(&common.schedule.hosts) == Input::Stdin
            }) {
                let error = Error::invalid(
                    "reading standard input",
                    "hosts and --stdin cannot both use standard input",
                );
                return Err(error.hint("give the hosts with --hosts FILE"));
            }

            let hosts = read_hosts(&common.schedule)?;
            let command = RemoteCommand::new(words, *raw, stdin.as_ref(), *records)?;
            command.check_placeholders(&hosts)?;
            run_on_hosts(common, &hosts, command, *records, out)
        }
        Command::Script { common, records, file, arguments } => {
            let hosts = read_hosts(&common.schedule)?;
            let command = RemoteCommand::script(file, arguments, *records)?;
            command.check_placeholders(&hosts)?;
            run_on_hosts(common, &hosts, command, *records, out)
        }
        Command::Copy { common, paths } => {
            let hosts = read_hosts(&common.schedule)?;
            let (target, sources) =
                paths.split_last().ok_or_else(|| Error::invalid("copying", "no hosts"))?;
            run_on_hosts(common, &hosts, FileCopy::read(sources, &target.to_string_lossy())?, true, out)
        }
    }
}

/// Reads the hosts to work on, without those that succeeded according to `--resume`.
fn read_hosts(schedule: &ScheduleArgs) -> cli::Result<Vec<HostEntry>> {
    let mut hosts: Vec<HostEntry> = match &schedule.platform {
        Some(file) => {
            let mut platform = file.parse_document(platform::parse)?;
            if let Input::File(path) = file {
                platform.resolve_paths(path.parent().unwrap_or(path));
            }
            platform.host_entries().collect()
        }
        None => schedule.hosts.records()?.collect::<cli::Result<_>>()?,
    };

    if hosts.is_empty() {
        cli::warn("no hosts given");
    }

    let mut names = HashSet::new();
    if let Some(duplicate) = hosts.iter().find(|host| !names.insert(&host.name)) {
        return Err(Error::invalid(
            format!("reading {}", schedule.hosts),
            format!("{} is listed twice", duplicate.name),
        ));
    }
    if let Some(results) = &schedule.resume {
        resume::skip_succeeded_hosts(&mut hosts, results)?;
    }

    Ok(hosts)
}

fn run_on_hosts(
    common: &CommonArgs,
    hosts: &[HostEntry],
    operation: impl Operation,
    needs_full_output: bool,
    out: &mut Out,
) -> cli::Result {
    let stop_signal = StopSignal::on_signals().unavailable("catching signals")?;
    let connection = &common.connection;
    for directory in [&connection.control_path, &connection.output_dir].into_iter().flatten() {
        fs::create_dir_all(directory).context(format!("making {}", directory.display()))?;
    }

    let log_dir = tempfile::tempdir().unavailable("making a directory for ssh's messages")?;
    let limit_output = connection.limit_output.unwrap_or(if needs_full_output {
        MAX_RECORD_OUTPUT_BYTES
    } else {
        MAX_OUTPUT_BYTES
    });
    let session_config = SessionConfig {
        connection,
        sudo: connection.sudo(hosts)?,
        last_input: RefCell::default(),
        log_dir: log_dir.path(),
        max_output_bytes: limit_output,
    };
    let summary =
        Scheduler::new(hosts, &common.schedule, session_config, operation, out).run(&stop_signal)?;
    report_summary(summary)
}

fn report_summary(summary: RunSummary) -> cli::Result {
    let RunSummary { total_hosts, error_count, negative_count, unreachable_count, skipped_count } = summary;
    if error_count == 0 {
        return Ok(Answer::Yes);
    }
    if unreachable_count == total_hosts {
        return Err(Error::unavailable(
            "reaching the hosts",
            format!("none of {total_hosts} hosts could be reached"),
        ));
    }

    if negative_count > 0 {
        cli::info(format!(
            "{negative_count} of {total_hosts} hosts have changes or findings: see the records"
        ));
    }

    let failed_count = summary.failed_count();
    if failed_count > 0 {
        cli::warn(format!(
            "{failed_count} of {total_hosts} hosts failed: {unreachable_count} unreachable, {skipped_count} skipped"
        ));
    }
    Ok(Answer::No)
}
