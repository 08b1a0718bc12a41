//! `--spool`: stores events on disk until the server has them, for sources that cannot replay events.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use batch_spool::{Buffering, Pipeline, Spool, SpoolSettings};
use cli::{Answer, Context, Error};
use ndjson::LineReader;
use process::StopSignal;
use serde_json::{Value, json};

use crate::Args;
use crate::run::{self, Lines, MAX_LINE_BYTES};

/// A batch is sent when it reaches this size, or `BATCH_AGE`.
const BATCH_BYTES: u64 = 32 << 20;
const BATCH_AGE: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Whether the spool treats the input as a source that has no end.
const IS_ENDLESS: bool = true;

const SPOOL_OPTIONS: [&str; 2] = ["--spool", "--max-spool-bytes"];
const DISK_FULL_MESSAGE: &str = "the disk of --spool is full: sending events without saving them";
const SPOOL_CONTEXT: &str = "keeping events in the spool";

/// Spools events to files next to `path`, and runs this command without `--spool` for each batch.
pub(crate) fn run(args: &Args, path: &Path) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let mut lines = LineReader::new(args.events.rows(&stop)?, MAX_LINE_BYTES);
    let lock = match files::Lock::acquire_sidecar(path) {
        // A spool that has never had a lock has no batches either.
        Err(error) if error.is_disk_full() => {
            cli::warn(DISK_FULL_MESSAGE);
            return run::ship(args, lines, &stop);
        }
        lock => lock.context("locked: locking the spool")?,
    };

    // The state holds only its version, so there is nothing to load. This call puts a damaged state file aside.
    batch_options::load_or_reset(Some(path), 1, || Ok(Some(())))?;
    let state = json!({"version": 1});
    let settings = SpoolSettings {
        commands: vec![command_without_spool()?],
        max_batch_bytes: BATCH_BYTES,
        max_batch_age: BATCH_AGE,
        batch_id_variable: cli::BATCH_ID_VARIABLE,
        buffering: Some(Buffering {
            max_bytes: args.max_spool_bytes.map_or(batch_options::DEFAULT_SPOOL_BYTES, |size| size.bytes),
            report_retry: Some(batch_options::report_retry),
        }),
    };

    let mut spool =
        Spool::open(path, &lock, state.clone(), settings, Arc::clone(&stop)).context(SPOOL_CONTEXT)?;
    let context = format!("reading {}", args.events);

    // A first write tests the disk, because its free space shows neither a quota nor a limit on the size of files.
    if matches!(spool.seal(&state), Err(batch_spool::Error::File(error)) if error.is_disk_full()) {
        return send_without_spool(args, spool, &state, lines, &stop);
    }

    let mut has_more = Ok(true);
    while matches!(has_more, Ok(true)) {
        if spool.is_disk_full() {
            return send_without_spool(args, spool, &state, lines, &stop);
        }
        while let Some(line) = lines.next_line() {
            spool.write(line.bytes, 0).and_then(|()| spool.write(b"\n", 1)).context(SPOOL_CONTEXT)?;
        }

        spool.mark(&state).context(SPOOL_CONTEXT)?;
        let mut can_read =
            |spool: &Spool| lines.input().is_ready() && (spool.has_capacity() || spool.is_disk_full());
        while !can_read(&spool) && spool.is_open() && !stop.sleep(POLL_INTERVAL) {
            spool.seal_if_due(&state).context(SPOOL_CONTEXT)?;
            batch_options::take_loss(&mut spool);
        }

        // The source cannot repeat its events: after a failed delivery, those that it has ready are spooled.
        let can_continue =
            spool.is_open() || spool.has_capacity() && lines.input().is_ready_within(BATCH_AGE);
        if !can_continue {
            break;
        }
        has_more = lines.fill().context(&context);
    }

    if let Some(line) = lines.unterminated_line()
        && matches!(has_more, Ok(false))
    {
        spool.write(line.bytes, 0).and_then(|()| spool.write(b"\n", 1)).context(SPOOL_CONTEXT)?;
        spool.mark(&state).context(SPOOL_CONTEXT)?;
    }

    let delivery_result = batch_options::finish(spool, &state, &stop, IS_ENDLESS);
    // A signal interrupts the read, which is no error.
    if !stop.is_requested() {
        has_more?;
    }
    delivery_result.map(|()| Answer::Yes)
}

/// Delivers the pending batches, and then sends the rest of the input directly.
fn send_without_spool(
    args: &Args,
    spool: Spool,
    state: &Value,
    lines: Lines,
    stop: &Arc<StopSignal>,
) -> cli::Result {
    cli::warn(DISK_FULL_MESSAGE);
    let spool_result = batch_options::finish(spool, state, stop, IS_ENDLESS);
    let answer = run::ship(args, lines, stop)?;
    spool_result.map(|()| answer)
}

/// Builds the shell command that runs this program with the same arguments, except those of the spool.
fn command_without_spool() -> cli::Result<Pipeline> {
    let context = "starting this command for a batch";
    let program = std::env::current_exe().context(context)?;
    let mut command = vec![values::quoting::shell_word(&program.to_string_lossy())];
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        if SPOOL_OPTIONS.contains(&argument.as_str()) {
            arguments.next();
        } else if !argument.split_once('=').is_some_and(|(name, _)| SPOOL_OPTIONS.contains(&name)) {
            command.push(values::quoting::shell_word(&argument));
        }
    }

    command.join(" ").parse().map_err(|reason: String| Error::invalid(context, reason))
}
