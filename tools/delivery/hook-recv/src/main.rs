//! Runs a command for each GitLab webhook.
//!
//! It receives webhooks for pushes, tags and merge requests. Each event is stored on disk before GitLab gets
//! an answer. The command then runs once, with the event as JSON on standard input.
//!
//! To run the server, list failed events, and run one of them again:
//!
//! ```sh
//! $ hook-recv --listen 0.0.0.0:8080 --token file:/etc/bareplane/hook-token --allow-project 'shop/*' --allow-ref main -- /usr/local/bin/build
//! $ hook-recv list | jq -r 'select(.state == "failed") | "\(.id) \(.project) \(.ref)"'
//! $ hook-recv replay 17
//! ```
//!
//! The command `build` may be as short as this:
//!
//! ```sh
//! event=$(cat)
//! get() { jq -r "$1" <<<"$event"; }
//! jenkins-run --url https://ci.lan --user hooks --password file:/etc/bareplane/ci-token --job "$(get .project)" \
//!   --param "SHA=$(get .sha)" --param "HOOK=$(get .id)" --idempotency-param HOOK
//! ```
//!
//! # Events
//! Pushed commits, new tags, and merge requests that are opened, get new commits or a new target branch.
//! Other events are stored with a reason, but start nothing: a deleted branch (`deleted`), a closed merge
//! request (`closed`), `[skip ci]` in the newest commit's message (`skip_ci`), new labels, titles or
//! approvals (`no_commit`), anything else (`event`).
//!
//! # Filters
//! `--allow-project`, `--allow-ref` and `--allow-merge-request` limit what is built; `*` matches anything.
//! A merge request is built only if `--allow-merge-request` names it. With either of the last two, only the pushes that
//! `--allow-ref` names are.
//!
//! `--allow-ref` matches pushes, never merge requests. A plain name, `main`, is a branch. A pattern with a
//! wildcard, `v*`, matches branches and tags. To tell them apart, give the full ref: `refs/heads/release/*`,
//! `refs/tags/stable`. Anyone who may push can create a tag `main` or a merge request into `main`, so
//! `--allow-ref main` skips both, with a warning; `refs/heads/main` skips them silently.
//!
//! `--allow-merge-request` matches the target branch. The commit of such an event is not reviewed, and may
//! come from a fork. Its `ref` is `refs/merge-requests/N/head`: check `ref` before you deploy.
//!
//! # Duplicates
//! Repeated deliveries are ignored for as long as events are kept (`--keep`).
//!
//! Each ref runs one command at a time, and only the newest event waits. Events it replaces are marked
//! `joined`. So is an event that arrives after that of a later push (`late`).
//!
//! If the command exits with status 3, it is tried again after 10 s, 20 s, … up to 5 min, `--tries` times in
//! all. Any other status but 0 is a failure, reported on standard error.
//!
//! # Restarts
//! Running commands continue, and the next hook-recv continues with the waiting events. Under systemd, set
//! `KillMode=process`, or systemd kills the commands. In a container, hook-recv waits up to 8 s for them.
//! Commands cut off by a crash of the machine are reported (`cut_off`), but not repeated, because they may be
//! half done: use `replay`.
//!
//! # Access
//! Senders with the token of `--token`, or with its signature if it is a GitLab signing token (`whsec_…`). To
//! replace a token, give both for a while. GitLab sends no webhook for a push of more than three branches or
//! tags, unless you raise its setting `push_event_hooks_limit`.
//!
//! Answers: 202 accepted; 400 not an event; 401 wrong token; 405 not a POST request; 408 not complete within
//! 10 s; 413 larger than `--max-body`; 503 cannot be stored now.
//!
//! # Exit status
//! 0 ended by a signal, or `replay` has queued the event; 1 `replay` found no such event, or its command is
//! running; 2 invalid argument, token, certificate or spool; 3 the address is in use, or the disk is full.

// `Receiver` serves HTTP, checks each request with `Authenticator` and `Filter`, and passes the delivery to
// `SpoolWriter`, which stores it in the SQLite `Spool`. `Scheduler` then starts a separate `hook-recv run`
// process (`runner`) for each pending event.
mod auth;
mod filter;
mod receiver;
mod runner;
mod scheduler;
mod spool;
mod spool_writer;

use std::ffi::OsString;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Duration, Error, Out};
use delivery_records::HookState;
use fault::SecretRef;
use process::StopSignal;
use tokio::runtime::Builder;
use values::units::Size;

use crate::auth::Authenticator;
use crate::filter::Filter;
use crate::receiver::{Counters, Receiver};
use crate::scheduler::Scheduler;
use crate::spool::Spool;
use crate::spool_writer::SpoolWriter;

#[derive(Parser)]
#[command(subcommand_negates_reqs = true)]
struct Args {
    #[command(subcommand)]
    subcommand: Option<Action>,
    /// Store events in FILE, and in files beside it
    #[arg(long, value_name = "FILE", default_value = "/var/lib/bareplane/hooks", global = true)]
    spool: PathBuf,
    /// Address to listen on; [::]:8080 accepts IPv6 as well
    #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
    /// Token that GitLab sends: a variable or a file; may be repeated
    #[arg(long = "token", value_name = "env:NAME|file:PATH", required = true)]
    tokens: Vec<SecretRef>,
    #[command(flatten)]
    filter: Filter,
    /// Largest delivery to accept
    #[arg(long, value_name = "SIZE", default_value = "25MiB")]
    max_body: Size,
    /// Maximum number of connections
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    connections: u32,
    /// How long to keep finished events
    #[arg(long, value_name = "TIME", default_value = "7d")]
    keep: Duration,
    #[command(flatten)]
    command: CommandArgs,
    #[command(flatten)]
    tls: listen_options::ServerTlsArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

/// The command to run for each event, and its limits.
#[derive(clap::Args)]
struct CommandArgs {
    /// Number of commands to run in parallel
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1000))]
    parallel: u32,
    /// Number of tries for a command that exits with status 3
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    tries: u32,
    /// Time limit for each command
    #[arg(long, value_name = "TIME", default_value = "2h")]
    timeout: Duration,
    /// Command to run, with its arguments
    #[arg(required = true, last = true)]
    command: Vec<OsString>,
}

#[derive(Subcommand)]
enum Action {
    /// List the stored events and their results
    List,
    /// Run the command for an event again
    Replay {
        /// ID of the event
        #[arg(required = true)]
        ids: Vec<u64>,
    },
    /// Run the command of one event, as hook-recv does itself
    #[command(hide = true)]
    Run {
        id: u64,
        #[command(flatten)]
        command: CommandArgs,
    },
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.subcommand {
        None => listen(args),
        Some(Action::List) => {
            Spool::open_existing(&args.spool)?.for_each_event(|event| out.emit(&event)).map(|()| Answer::Yes)
        }
        Some(Action::Replay { ids }) => replay(args, ids, out),
        Some(Action::Run { id, command }) => runner::run(command, &args.spool, *id),
    }
}

fn replay(args: &Args, ids: &[u64], out: &mut Out) -> cli::Result {
    let mut spool = Spool::open_existing(&args.spool)?;
    let mut is_all_queued = true;
    for id in ids {
        if let Some(event) = spool.replay(*id).unavailable(format!("event {id}"))? {
            is_all_queued &= event.state == HookState::Pending;
            out.emit(&event)?;
        } else {
            is_all_queued = false;
            cli::warn_with_hint(format!("no event {id}"), "`hook-recv list` shows the events");
        }
    }

    Ok(Answer::from(is_all_queued))
}

fn listen(args: &Args) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let authenticator = Authenticator::new(&args.tokens)?;
    let tls = args.tls.config()?.map(Into::into);
    let spool = Spool::open(&args.spool)?;
    let context = format!("listening on {}", args.listen);
    let listener = TcpListener::bind(args.listen).context(&context)?;
    listener.set_nonblocking(true).context(&context)?;

    let runtime = Builder::new_current_thread().enable_all().build().context(&context)?;

    let counters = Arc::new(Counters::default());
    let (wakeup_sender, wakeups) = channel();
    let scheduler = Scheduler::new(args, wakeup_sender.clone())?;
    let (writer, writer_thread) = SpoolWriter::spawn(spool, wakeup_sender);
    let max_body_bytes = usize::try_from(args.max_body.bytes).unwrap_or(usize::MAX);
    let receiver =
        Receiver::new(authenticator, args.filter.clone(), writer, max_body_bytes, Arc::clone(&counters));
    let connections = usize::try_from(args.connections).unwrap_or(usize::MAX);
    let listener_thread = {
        let stop = Arc::clone(&stop);
        thread::spawn(move || runtime.block_on(receiver.run(listener, tls, connections, &stop)))
    };

    let scheduler_result = scheduler.run(&wakeups, &counters, &stop);
    let thread_error = || Error::unavailable("receiving", "a thread ended unexpectedly");
    listener_thread.join().map_err(|_| thread_error())??;
    writer_thread.join().map_err(|_| thread_error())?;
    scheduler_result.map(|()| Answer::Yes)
}
