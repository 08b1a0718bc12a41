//! Reports keepalived's state changes, or runs hooks on them.
//!
//! It reads keepalived's notify FIFO and prints a record for each event, with the
//! previous state, and whether the instance changes too often. It runs hooks one
//! after the other, in the order of the events. (keepalived runs its own notify
//! scripts all at once.)
//!
//! To see the records, without keepalived:
//!
//! ```console
//! $ (echo 'INSTANCE "VI_1" BACKUP 100'; echo 'INSTANCE "VI_1" MASTER 100') | ha-notify
//! {"record":"vrrp-event","time":"[..]Z","scope":"instance","name":"VI_1","from":null,"to":"backup","priority":100,"flap":false}
//! {"record":"vrrp-event","time":"[..]Z","scope":"instance","name":"VI_1","from":"backup","to":"master","priority":100,"flap":false}
//! ```
//!
//! To let keepalived start it, either as reader of the FIFO or as a notify script:
//!
//! ```sh
//! $ cat /etc/keepalived/keepalived.conf
//! global_defs {
//!     vrrp_notify_fifo /run/keepalived.fifo
//!     vrrp_notify_fifo_script "/usr/local/bin/ha-notify --state-file /run/vrrp.json --fifo"
//! }
//! vrrp_instance VI_1 {
//!     notify "/usr/local/bin/ha-notify --state-file /run/vrrp.json --hook MASTER=/etc/keepalived/master"
//! }
//! ```
//!
//! # Hooks
//!
//! `--hook STATE=COMMAND` runs COMMAND at each event of that state: MASTER, BACKUP,
//! FAULT, STOP, DELETED, `MASTER_RX_LOWER_PRI`, `MASTER_PRIORITY`,
//! `BACKUP_PRIORITY`, UP, DOWN, or ANY for all. COMMAND is split at blanks; there
//! is no quoting and no shell. If you need more, write a script.
//!
//! These environment variables describe the event:
//!
//! - `VRRP_SCOPE`, `VRRP_NAME`, `VRRP_STATE`, `VRRP_TIME`
//! - `VRRP_FROM`: the previous state, empty if unknown
//! - `VRRP_PRIORITY`: empty for groups and servers
//! - `VRRP_FLAP`: 1 if the instance changes too often, else 0
//!
//! A hook that fails or exceeds `--hook-timeout` is reported, and the next one
//! runs. If standard output or the state file cannot be written, the hooks of all events
//! that were read still run, and the exit status is 3.
//!
//! # Ending
//!
//! It ends when keepalived closes the FIFO. After SIGTERM, it reads for at most 500
//! ms more, until every instance has stopped, because keepalived writes its STOP
//! events after that signal.
//!
//! # Files
//!
//! - `--state-file`: one JSON object, replaced at each event; `vip-status` counts
//!   state changes in it. Beside it are the locks FILE.lock and FILE.hooks.lock
//! - `--reject`: invalid lines, each as a JSON object with number, reason and text
//!
//! # Exit status
//!
//! 0 keepalived stopped, or the input ended; 1 a hook failed (with `--strict`); 2
//! invalid arguments, an invalid line (without `--reject`), or a file that is no
//! FIFO; 3 another reader uses the FIFO or the state file, or the FIFO does not
//! exist yet: try again.
//!
//! # Notes
//!
//! Prefer the FIFO. As a notify script, it cannot know the order of events that
//! happen at the same time. Runs that share a state file wait for each other.

// `LineReader` yields lines from the FIFO or standard input. `EventProcessor` parses each into an event,
// applies it to the instances' states (`state`), prints it, saves the state file and runs the matching
// `Hook`s.
mod hook;
mod lines;
mod processor;
mod state;

use std::path::PathBuf;
use std::process::ExitCode;

use balancer::keepalived::Event;
use clap::Parser;
use cli::{Answer, Context, Error, Out};

#[derive(Parser)]
struct Args {
    /// Arguments of a notify script: INSTANCE|GROUP, name, state, priority [default: read lines]
    #[arg(num_args = 4, value_names = ["KIND", "NAME", "STATE", "PRIORITY"], conflicts_with = "fifo")]
    event: Vec<String>,
    /// Read keepalived's notify FIFO [default: standard input]
    #[arg(long, value_name = "FILE")]
    fifo: Option<PathBuf>,
    /// Keep the state of every instance in FILE
    #[arg(long, visible_alias = "state", value_name = "FILE")]
    state_file: Option<PathBuf>,
    /// Run COMMAND at each event of STATE, or ANY; may be repeated
    #[arg(long = "hook", value_name = "STATE=COMMAND")]
    hooks: Vec<hook::Hook>,
    /// Time limit for each hook
    #[arg(long, value_name = "TIME", default_value = "5s")]
    hook_timeout: cli::Duration,
    /// Fail (status 1) if a hook failed
    #[arg(long)]
    strict: bool,
    /// Report flapping at COUNT changes within TIME
    #[arg(long, value_name = "COUNT/TIME", default_value = "4/60s")]
    flap: state::FlapThreshold,
    /// Write invalid lines to FILE, and continue
    #[arg(long, value_name = "FILE")]
    reject: Option<PathBuf>,
    /// How long to wait for the FIFO to appear, and for other readers to leave
    #[arg(long, value_name = "TIME", default_value = "10s")]
    timeout: cli::Duration,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut processor = processor::EventProcessor::new(args)?;
    let process_result = match args.event.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [kind, name, state, priority] => {
            let context = "reading keepalived's arguments";
            let event = Event::from_arguments([kind, name, state, priority]).invalid(context)?;
            processor.process_single(&event, out)
        }
        _ => processor.process_stream(args, out),
    };

    processor.report_counts(&args.metrics)?;
    process_result?;
    processor.output_error.take().map_or(Ok(()), Err)?;
    Ok(Answer::from(!args.strict || processor.failed_hooks == 0))
}

/// Calls `attempt` every 5 ms until it returns a value or an error. Fails with `timeout_message` once
/// `timeout` has passed.
fn retry_until_timeout<T>(
    timeout: cli::Duration,
    context: &str,
    mut attempt: impl FnMut() -> std::result::Result<Option<T>, Error>,
    timeout_message: &str,
) -> cli::Result<T> {
    let deadline = std::time::Instant::now() + *timeout;
    loop {
        if let Some(value) = attempt()? {
            return Ok(value);
        }
        if std::time::Instant::now() >= deadline {
            return Err(Error::unavailable(context, timeout_message));
        }
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
}
