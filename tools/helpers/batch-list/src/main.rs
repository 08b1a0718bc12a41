//! Lists batches that wait to be sent again.
//!
//! Commands with `--state` and `--into`, such as db-extract and log-tail, and `efk-ship --spool` save
//! rows on disk until they are delivered. batch-list counts or prints them, also while such a command
//! runs, and removes nothing.
//!
//! To check if anything waits, or read the waiting rows:
//!
//! ```sh
//! $ batch-list /var/lib/logs/pods || echo "the server is behind"
//! $ batch-list --rows /var/lib/logs/events | jq -r .message
//! ```
//!
//! After a server did not answer:
//!
//! ```console
//! $ echo '{"a":1}' | efk-ship --spool s --url http://127.0.0.1:1 --index logs-a --retry-timeout 0s 2>/dev/null || echo "status $?"
//! status 3
//! $ batch-list s || echo "status $?"
//! {"record":"waiting-batch","state":"s","batch":1,"rows":1,"bytes":8,"whole":true}
//! status 1
//! $ batch-list --rows s || true
//! {"a":1}
//! ```
//!
//! # Exit status
//! 0 nothing waits; 1 something waits; 2 invalid arguments, no such state, or damaged data; 3 it cannot
//! be read now: try again.

use std::io::{ErrorKind, Read};
use std::path::PathBuf;
use std::process::ExitCode;

use batch_spool::Batch;
use clap::Parser;
use cli::{Answer, Context, Error, Out};
use monitoring_records::WaitingBatch;

/// Buffer size for copying rows to standard output.
const CHUNK_BYTES: usize = 256 << 10;

#[derive(Debug, Parser)]
struct Args {
    /// Files given to --state or --spool
    #[arg(value_name = "FILE", required = true)]
    states: Vec<PathBuf>,
    /// Print the rows
    #[arg(long)]
    rows: bool,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut has_pending = false;
    let mut corruption_error = None;
    for state in &args.states {
        let context = format!("reading {}", state.display());
        if !state.exists() {
            return Err(Error::invalid(context, "no such file"));
        }

        for batch in batch_spool::pending_batches(state).context(&context)? {
            // A missing batch was delivered after it was listed.
            let mut rows = match batch.read_rows(state) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                rows => rows.context(&context)?,
            };
            has_pending = true;

            let is_intact = batch.is_intact(&mut rows).context(&context)?;
            if !is_intact {
                let reason = format!("batch {} differs from what was written", batch.number);
                corruption_error.get_or_insert(Error::invalid(&context, reason));
            }
            if !args.rows {
                let Batch { number, rows, bytes, .. } = batch;
                let state = state.display().to_string();
                out.emit(&WaitingBatch { state, batch: number, rows, bytes, whole: is_intact })?;
            } else if is_intact {
                print_rows(batch.read_rows(state).context(&context)?, &context, out)?;
            }
        }
    }

    corruption_error.map_or(Ok(Answer::from(!has_pending)), Err)
}

fn print_rows(mut rows: impl Read, context: &str, out: &mut Out) -> cli::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    while !out.is_closed() {
        match rows.read(&mut buffer).context(context)? {
            0 => break,
            length => out.write(&buffer[..length])?,
        }
    }
    Ok(())
}
