//! Finds and runs Bareplane's commands, writes first documents, and shows the state of the whole platform.
//!
//! Without arguments it lists all commands and flows by task. A flow runs several commands in order.
//! `bareplane NAME …` runs one, or says how to install it.
//!
//! To find a command, and to start a platform document:
//!
//! ```console
//! $ bareplane help restore --format json | jq -r '"\(.name): \(.package)"'
//! cluster-restore: bareplane-cluster
//! cluster-restore-volume: bareplane-cluster
//! kubeadm-restore: bareplane-cluster
//! $ bareplane init --out new.yaml && bareplane inventory get 'network.vips[0]' new.yaml
//! bareplane: wrote new.yaml; edit it, then run: cluster-up plan new.yaml
//! bareplane: to apply that plan: cluster-up apply new.yaml
//! 10.77.0.100
//! ```
//!
//! To describe your own hosts, to ask whether all is well, and to see what changed:
//!
//! ```sh
//! $ bareplane init --lb lb1,lb2 --control-plane cp1,cp2,cp3 --worker w1 --vip 10.77.0.100
//! $ bareplane status platform.yaml
//! $ bareplane history --since 7d platform.yaml
//! ```
//!
//! # Init
//! `init` writes a commented `platform.yaml`, `pipeline.yaml`, `ci.yaml` or `scan-policy.yaml`, and never replaces a file.
//!
//! `init ci` also writes `delivery.conf`, the settings of delivery-stages(1). In a Maven or Gradle project it adds those of
//! a `Dockerfile`, `scan-policy.yaml` and a Helm chart that it lacks. It finds the default branch, the version of Java, the
//! port, the directories of log files, and Dropwizard's arguments. Of several modules it takes the one that is an
//! application; `--name` selects another. A further one gets `NAME.Dockerfile`, `chart-NAME` and `delivery-NAME.conf`, and
//! its stages are appended to the pipeline.
//! Warnings name what it cannot decide, and what will not work on a default runner or in a pod. It does not run the
//! build, and reads neither parents outside the directory nor Maven profiles that a property or the JDK activates.
//!
//! Given hosts, it logs in to each over ssh, and fills in its name, address, interface, network and operating system.
//! It takes the address on the network of `--vip`, else the one that ssh reached, else that of the default route.
//! It also writes how it logged in: by which name and port, as which user, with which ssh configuration, and whether sudo
//! is needed. So cluster-up(1) needs no option.
//!
//! `init pipeline --url` writes the steps that copy the tables of a database to Iceberg; see db-capture(1). If the
//! server does not allow change capture, it prints what to set, and chooses snapshots.
//!
//! The platform has Kubernetes 1.37.4, Calico 3.33.1 and containerd 2.3, which have run together in the tests.
//! With `--full` the optional sections are in effect, not comments.
//!
//! # Status
//! `status` prints a line for each area, and then the findings, worst first and causes before their effects, each
//! with the next command to run.
//! It changes nothing. It logs in to each host once, as root or with sudo, and runs `bareplane probe`, which
//! cluster-up(1) has copied there. All checks run in parallel. One that has not ended by `--timeout`, fails to run, or
//! prints what cannot be read is `unknown`, and the status is 1; so is a host without that command. It is only a warning if
//! Zabbix's login is not on this machine. An area that the document does not have is shown as not
//! checked too, but affects no status. The logins use `--fast-kex` of ssh-fan(1); to
//! insist on sntrup761, make it the only entry of `KexAlgorithms`.
//!
//! - `hosts`: each one accepts the login, and the cluster is built. A disk warns from 85 % of its space or inodes, and fails from 98 %.
//!   No roll has stopped half way, and no operation has waited for 45 minutes. It warns of a degraded software RAID array or
//!   bond, a conntrack table that is 90 % full, and of a reboot or, with `monitoring`, apt's security updates that have been
//!   pending for two weeks.
//! - `balancers`: haproxy and keepalived run and reach all their servers; one balancer holds each address.
//! - `etcd`: the checks of etcd-check(1); the backup timer works, and a daily backup and its off-site copy are
//!   at most two days old.
//! - `nodes`: the checks of cluster-verify(1), with components and kubelets, but not traffic, which starts pods.
//!   Instead each node connects to the DNS pods, unless `cluster.skip_checks` has traffic.
//! - `certificates`: the checks of cert-expiry(1) on every node; their renewal works; the certificate of `tls` lasts 21 more days.
//! - `hardware`: the poller's last readings are at most five minutes old, and within their limits. Without
//!   `monitoring`, the BMCs are read directly if the document has their login.
//! - `monitoring`: the agents run, and Zabbix has accepted each host's checks in the last five minutes. It
//!   warns if Zabbix has no recipient, and notes each silence.
//! - `logs`: the shippers run, and Elasticsearch has a heartbeat of each host from the last five minutes.
//! - `kafka`: no consumer group has lost messages, or exceeds the limits of a `--pipeline`.
//! - `rollouts`: workloads have their pods, cron jobs succeed, and Argo CD's applications are healthy; the check workloads
//!   of cluster-verify(1). A finding with the severity `info` is too young for an alarm.
//! - `urls`: those of `monitoring.urls` respond to a control plane, and their certificates stay valid.
//! - `pipelines`: on hosts with the units of dag-render(1), no step has failed, is stopped or keeps restarting.
//!
//! Last come notes on single points of failure, from the check redundancy of cluster-verify(1), and one on the
//! protections that the document leaves off. As records they are findings with the severity `info`.
//! They affect neither an area's status nor the exit status, and Zabbix gets none.
//!
//! `--format html` prints a page, and `prometheus` the gauge `bareplane_area_status` for a textfile collector.
//! `zabbix` prints values for zbx-send(1), for a site without the section `monitoring`. Create a Zabbix host with the
//! cluster's name and the template `Bareplane checks` for them.
//!
//! # Monitor
//! With `monitoring`, a timer runs `monitor` on each host every minute, as root. It runs that host's checks of `status`,
//! prints the values, and sends them to Zabbix. The first control plane whose API port is open also sends the problems
//! of the whole cluster, to the Zabbix host `cluster NAME`. The hosts have no login to Kafka, and none that may search
//! the logs; they check that the log servers respond instead. The status is 0 if Zabbix has the result, else 3.
//!
//! It counts in /run how long each problem has lasted, and sends only those that are due. A run counts only if the host could
//! reach Zabbix before and after its checks, so what it saw while it was cut off raises nothing. While Zabbix is away and
//! at least half of the other hosts accept connections to their SSH port, it keeps the alarms that become due, and sends them later.
//!
//! If Zabbix refuses three runs in a row, says that it has no database, or has sent no heartbeat for four minutes, that control
//! plane itself tells the recipients of `monitoring.notify`, and again when Zabbix is back. bareplane-alarms(7) explains each alarm.
//!
//! # History
//! `history` lists the undo journals of all hosts and of this machine, oldest first, each with the command that
//! reverts it. Undo the newest first: an undo is refused if its files have changed since. By default a command
//! keeps ten journals on a host, and one for a server. Packages, add-ons and rolls have no undo; they are listed
//! from each host's `/var/lib/bareplane/history.ndjson`. So is each run of a flow that changed something, with its
//! operator, the keys that it changed and the nodes that it joined, reset or restored.
//!
//! # Exit status
//! 0 found, written, or healthy with at most warnings; 1 nothing found, a check failed or could not run, or a
//! host's history is missing; 2 invalid arguments or document, or a command is not installed; 3 `init` cannot
//! reach a host. `bareplane NAME` has the status of that command.

// `catalog` knows the other commands. `remote` runs a script on all hosts through ssh-fan, for `status` and
// `history`.
mod catalog;
mod discover;
mod help;
mod history;
mod init;
mod init_ci;
mod init_pipeline;
mod remote;
mod status;

use std::ffi::OsString;
use std::io::IsTerminal;
use std::os::unix::process::CommandExt;
use std::process::ExitCode;

use clap::{Parser, Subcommand, ValueEnum};
use cli::{Error, Out};

#[derive(Parser)]
#[command(
    disable_help_subcommand = true,
    override_usage = "bareplane [COMMAND]\n       bareplane NAME [ARGUMENT]..."
)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Output format [default: text; records for `status` and `history` in a pipe]
    #[arg(long, global = true, help_heading = "Common options")]
    format: Option<Format>,
}

#[derive(Subcommand)]
enum Command {
    /// Find commands by keywords, or show the help of one
    Help {
        /// Keywords, or a command's name
        #[arg(value_name = "WORD")]
        words: Vec<String>,
    },
    /// Write a first platform.yaml, pipeline.yaml or ci.yaml
    Init(init::InitArgs),
    /// Check the health of the whole platform
    Status(status::StatusArgs),
    /// Check this host, and send its problems to Zabbix; for the timer of `monitoring`
    Monitor(status::monitor::MonitorArgs),
    /// Run the checks of this host, and print their results; for `status`
    Probe(status::host::ProbeArgs),
    /// Send the result of another check to Zabbix; for monitor-check
    Report(status::check_result::ReportArgs),
    /// List what was applied, where and when
    History(history::HistoryArgs),
    #[command(external_subcommand)]
    Other(Vec<OsString>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Json,
    Text,
    Html,
    Prometheus,
    Zabbix,
}

fn main() -> ExitCode {
    cli::main_with(&cli::Tool { version: env!("VERSION_WITH_COMMIT"), ..cli::tool!() }, prepare, run)
}

fn prepare(command: clap::Command, argv: &[OsString]) -> cli::Result<clap::Command> {
    if argv.get(1).is_some_and(|name| name == "init") {
        init::check_arguments(argv)?;
    }
    Ok(add_names_for_completion(command, argv))
}

/// Adds the other commands as subcommands, but only to a script for completion, so that the help does not list them.
fn add_names_for_completion(command: clap::Command, argv: &[OsString]) -> clap::Command {
    let [_, option, shell] = argv else { return command };
    let is_shell = ["bash", "zsh", "fish"].iter().any(|name| shell == name);
    if option != "--generate" || !is_shell {
        return command;
    }

    let others = catalog::entries().filter(|entry| entry.name != "bareplane");
    command.subcommands(others.map(|entry| clap::Command::new(entry.name).about(entry.summary)))
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let default_format = if std::io::stdout().is_terminal() { Format::Text } else { Format::Json };
    let format = args.format.unwrap_or(default_format);

    match &args.command {
        None => run_help(&[], args.format, out),
        Some(Command::Help { words }) => run_help(words, args.format, out),
        Some(Command::Init(options)) => init::run(options, out),
        Some(Command::Status(options)) => status::run(options, format, out),
        Some(Command::Monitor(options)) => status::monitor::run(options, out),
        Some(Command::Report(options)) => status::check_result::run(options, out),
        Some(Command::Probe(options)) => status::host::run(options, out),
        Some(Command::History(options)) => history::run(options, is_text(format)?, out),
        Some(Command::Other(argv)) => {
            let arguments = last_raw_arguments(argv.len() - 1);
            Err(execute(&argv[0].to_string_lossy(), &arguments))
        }
    }
}

/// Shows the help of an installed command that is named, or else the commands that match the words.
fn run_help(words: &[String], format: Option<Format>, out: &mut Out) -> cli::Result {
    if let [name] = words
        && format.is_none()
        && name != "bareplane"
        && catalog::locate(name).is_some()
    {
        return Err(execute(name, &["--help".into()]));
    }

    help::print(words, is_text(format.unwrap_or(Format::Text))?, out)
}

/// Whether a subcommand that has only text and records prints text.
fn is_text(format: Format) -> cli::Result<bool> {
    match format {
        Format::Text => Ok(true),
        Format::Json => Ok(false),
        _ => Err(Error::invalid("reading arguments", "only `bareplane status` has this format")),
    }
}

/// Returns the last arguments as they were typed. The parser has replaced typographic dashes, which the data of
/// another command must keep.
fn last_raw_arguments(count: usize) -> Vec<OsString> {
    let mut arguments: Vec<_> = std::env::args_os().collect();
    arguments.split_off(arguments.len().saturating_sub(count))
}

/// Replaces this process with one of Bareplane's commands, and returns only if that fails.
fn execute(name: &str, args: &[OsString]) -> Error {
    match catalog::command(name) {
        Ok(mut command) => Error::invalid(format!("running {name}"), command.args(args).exec()),
        Err(error) => error,
    }
}

/// Returns the width to which text is wrapped.
fn columns() -> usize {
    cli::terminal_columns().unwrap_or(80).min(120)
}

/// Returns a count with its noun, such as `1 host` or `2 hosts`.
fn plural(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Joins the first few names, followed by the number of the others.
fn abridged<S: AsRef<str>>(names: &[S]) -> String {
    const MAX_SHOWN: usize = 6;

    let shown: Vec<_> = names.iter().take(MAX_SHOWN).map(AsRef::as_ref).collect();
    let rest = names.len() - shown.len();
    if rest == 0 { shown.join(", ") } else { format!("{} and {rest} more", shown.join(", ")) }
}
