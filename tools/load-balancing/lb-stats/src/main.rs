//! Shows or checks the state of haproxy's servers.
//!
//! It asks haproxy through its stats socket (`--socket`) or its master socket
//! (`--master`), which also knows about processes. `show` prints a record for each
//! server, `workers` for each process, and `metrics` for each metric. `drain`,
//! `maint` and `ready` take a server out of service and put it back.
//!
//! If haproxy is not running:
//!
//! ```console
//! $ lb-stats --socket missing.sock --assert 'up(apiservers) >= 2' || echo "status $?"
//! lb-stats: asking missing.sock: no such file or directory
//! status 3
//! ```
//!
//! On a balancer:
//!
//! ```sh
//! $ lb-stats --socket /run/haproxy/admin.sock --assert 'up(apiservers) >= 2'
//! $ lb-stats --master /run/haproxy-master.sock --assert 'old_workers() == 0 && failed_reloads() == 0'
//! $ lb-stats drain apiservers/cp1 --socket /run/haproxy/admin.sock --wait-sessions 0 --timeout 60s
//! $ lb-stats --socket /run/haproxy/admin.sock --metrics /var/lib/node_exporter/haproxy.prom
//! ```
//!
//! # Assertions
//!
//! Each `--assert` prints a finding. If one is false, the exit status is 1. Compare
//! numbers with `>=`, `<=`, `>`, `<`, `==` and `!=`, and statuses with `==` and
//! `!=`. Join comparisons with `&&`, `||`, `!` and parentheses.
//!
//! B is a backend, S a server. Without B, a function counts all backends; without
//! S, all servers of B.
//!
//! - `up(B)`: servers that get new sessions (up, or never checked)
//! - `down(B)`, `drain(B)`, `maint(B)`: servers with that status
//! - `total(B)`: all servers
//! - `sessions(B/S)`: current sessions
//! - `rate(B/S)`: new sessions in the last second
//! - `failures(B/S)`: failed health checks since haproxy started
//! - `downtime(B/S)`: seconds
//! - `status(B/S)`: `up`, `down`, `drain`, `maint`, `stopping`, `unchecked` or
//!   `unknown`
//! - `workers()`, `old_workers()`: processes; need `--master`
//! - `oldest()`: seconds since the oldest old worker started, 0 if there is none
//! - `failed_reloads()`: failed reloads in a row
//!
//! An unknown backend or server makes the assertion invalid (status 2).
//!
//! `--stats-file FILE` reads the servers from a file instead, with the output of
//! haproxy's command `show stat -1 4 -1 typed`.
//!
//! # In and out of service
//!
//! `drain B/S` sends the server no new sessions. `maint B/S` also stops its health
//! checks. `ready B/S` puts it back into service. If the server is already in that
//! state, nothing is printed. If haproxy then shows another status, as for a server that
//! tracks one in maintenance, this is a finding.
//!
//! `--wait-sessions N` then waits until the server has at most N sessions. If
//! `--timeout` is reached first, the exit status is 1, and the server keeps its new
//! state.
//!
//! haproxy forgets these states when it reloads, unless it has a state file.
//!
//! # Exit status
//!
//! 0 done, or all assertions are true; 1 an assertion is false, a server did not
//! reach its state, or sessions remained at the time limit; 2 invalid arguments, assertion or name; 3 the socket
//! does not exist, or haproxy does not answer properly in time: try again.

// `Haproxy` fetches servers and processes from the sockets or from a saved response. `expression` parses and
// evaluates `--assert`, `metrics` converts the data to metrics, and `server_state` implements `drain`,
// `maint` and `ready`.
mod expression;
mod metrics;
mod server_state;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use balancer::haproxy::{AdminState, LbServer, LbWorker, Socket};
use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error};

use crate::expression::{Expression, Snapshot};
use crate::server_state::ServerName;

#[derive(Debug, Parser)]
struct Args {
    /// haproxy's stats socket
    #[arg(long, value_name = "SOCKET", global = true)]
    socket: Option<PathBuf>,
    /// haproxy's master socket
    #[arg(long, value_name = "SOCKET", global = true)]
    master: Option<PathBuf>,
    /// Read saved output of `show stat -1 4 -1 typed` from FILE; `-` for standard input
    #[arg(long, value_name = "FILE", global = true, conflicts_with = "socket")]
    stats_file: Option<cli::Input>,
    /// Fail (status 1) unless this is true, such as `up(apiservers) >= 2`; may be repeated
    #[arg(long = "assert", value_name = "EXPRESSION", global = true)]
    assertions: Vec<Expression>,
    /// Time limit for the whole run
    #[arg(long, value_name = "DURATION", default_value = "5s", global = true)]
    timeout: cli::Duration,
    /// Also write the metrics to FILE, as a Prometheus textfile
    #[arg(long = "metrics", value_name = "FILE", global = true)]
    metrics_file: Option<PathBuf>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Print a record for each server
    Show {
        /// Only the servers of this backend
        #[arg(long, value_name = "NAME")]
        backend: Option<String>,
    },
    /// Print a record for each haproxy process
    Workers,
    /// Print a record for each metric
    Metrics,
    /// Send a server no new sessions
    Drain(SetStateArgs),
    /// Take a server out of service
    Maint(SetStateArgs),
    /// Put a server back into service
    Ready(SetStateArgs),
}

#[derive(Debug, clap::Args)]
struct SetStateArgs {
    /// The server, as BACKEND/SERVER
    #[arg(value_name = "BACKEND/SERVER")]
    name: ServerName,
    /// Wait until the server has at most COUNT sessions
    #[arg(long, value_name = "COUNT")]
    wait_sessions: Option<u64>,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    let haproxy = Haproxy::new(args)?;
    let answer = match &args.command {
        Some(Command::Show { backend }) => {
            for server in &haproxy.servers(backend.as_deref())? {
                out.emit(server)?;
            }
            Answer::Yes
        }
        Some(Command::Workers) => {
            for worker in &haproxy.workers()? {
                out.emit(worker)?;
            }
            Answer::Yes
        }
        Some(Command::Metrics) => {
            for metric in &haproxy.collect_metrics()? {
                out.emit(metric)?;
            }
            Answer::Yes
        }
        Some(Command::Drain(state_args)) => {
            server_state::set_state(&haproxy, AdminState::Drain, state_args, out)?
        }
        Some(Command::Maint(state_args)) => {
            server_state::set_state(&haproxy, AdminState::Maint, state_args, out)?
        }
        Some(Command::Ready(state_args)) => {
            server_state::set_state(&haproxy, AdminState::Ready, state_args, out)?
        }
        None if args.assertions.is_empty() && args.metrics_file.is_none() => {
            for server in &haproxy.servers(None)? {
                out.emit(server)?;
            }
            Answer::Yes
        }
        None => Answer::Yes,
    };

    if let Some(file) = &args.metrics_file {
        metrics::write(file, &haproxy.collect_metrics()?)?;
    }

    let all_passed = check_assertions(&args.assertions, &haproxy, out)?;
    Ok(if all_passed { answer } else { Answer::No })
}

fn check_assertions(assertions: &[Expression], haproxy: &Haproxy, out: &mut cli::Out) -> cli::Result<bool> {
    if assertions.is_empty() {
        return Ok(true);
    }

    let servers =
        if assertions.iter().any(Expression::needs_servers) { haproxy.servers(None)? } else { vec![] };
    let workers = if assertions.iter().any(Expression::needs_workers) { haproxy.workers()? } else { vec![] };
    let snapshot = Snapshot { servers: &servers, workers: &workers };
    let mut all_passed = true;
    for assertion in assertions {
        let finding = assertion.evaluate(&snapshot).invalid(format!("judging `{assertion}`"))?;
        all_passed &= finding.status == records::Status::Pass;
        out.emit(&records::Finding { target: haproxy.name(), ..finding })?;
    }

    Ok(all_passed)
}

/// The sources of haproxy's state, and the deadline for all requests.
#[derive(Debug)]
struct Haproxy {
    /// The stats socket; `None` with `--stats-file`.
    stats_socket: Option<Socket>,
    /// The `--stats-file` input and its servers. They are parsed once, because standard input cannot be
    /// reread.
    saved_stats: Option<(cli::Input, Vec<LbServer>)>,
    master_socket: Option<Socket>,
    deadline: Instant,
}

/// Size limit for `--stats-file`, as for a response of haproxy.
const MAX_SAVED_STATS_BYTES: u64 = 256 << 20;

impl Haproxy {
    fn new(args: &Args) -> cli::Result<Self> {
        let master_socket = args.master.clone().map(Socket::new);
        let stats_socket = match &args.stats_file {
            Some(_) => None,
            None => args
                .socket
                .clone()
                .map(Socket::new)
                .or_else(|| master_socket.clone().map(Socket::via_current_worker)),
        };

        if stats_socket.is_none() && args.stats_file.is_none() {
            return Err(Error::invalid("reading arguments", "no haproxy socket given")
                .hint("use --socket /run/haproxy/admin.sock, or --master for the master socket"));
        }

        let saved_stats = args
            .stats_file
            .clone()
            .map(|input| read_saved_stats(&input).map(|servers| (input, servers)))
            .transpose()?;
        Ok(Self { stats_socket, saved_stats, master_socket, deadline: Instant::now() + *args.timeout })
    }

    fn name(&self) -> String {
        match (&self.stats_socket, &self.saved_stats) {
            (Some(stats), _) => stats.path().display().to_string(),
            (None, saved_stats) => saved_stats.as_ref().map_or_default(|(input, _)| input.to_string()),
        }
    }

    fn stats_socket(&self) -> cli::Result<&Socket> {
        let message = "a saved answer cannot be changed";
        self.stats_socket
            .as_ref()
            .ok_or_else(|| Error::invalid("reading arguments", message).hint("name the --socket"))
    }

    fn servers(&self, backend: Option<&str>) -> cli::Result<Vec<LbServer>> {
        let Some((_, servers)) = &self.saved_stats else {
            return self
                .stats_socket()?
                .servers(backend, self.deadline)
                .context(format!("asking {}", self.name()));
        };
        let is_in_backend = |server: &&LbServer| backend.is_none_or(|backend| backend == server.backend);
        Ok(servers.iter().filter(is_in_backend).cloned().collect())
    }

    fn workers(&self) -> cli::Result<Vec<LbWorker>> {
        let master = self.master_socket.as_ref().ok_or_else(|| {
            Error::invalid("reading arguments", "only the master socket lists processes")
                .hint("add --master, the path haproxy was given with -S")
        })?;
        master.processes(self.deadline).context(format!("asking {}", master.path().display()))
    }

    fn collect_metrics(&self) -> cli::Result<Vec<monitoring_records::Metric>> {
        let workers = if self.master_socket.is_some() { self.workers()? } else { Vec::new() };
        Ok(metrics::collect(&self.servers(None)?, &workers))
    }
}

fn read_saved_stats(input: &cli::Input) -> cli::Result<Vec<LbServer>> {
    balancer::haproxy::parse_servers(&input.read_text(MAX_SAVED_STATS_BYTES)?)
        .invalid(format!("reading {input}"))
}
