//! Events that wait on the disk until the server has them: for sources that give each but once.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use batch_spool::{Pipeline, Spool, SpoolSettings};
use cli::{Answer, Context, Error};
use ndjson::LineReader;
use process::StopSignal;
use serde_json::json;

use crate::Args;
use crate::run::LINE_BYTES;

/// So much goes to the server at a time, or what came in so long.
const BATCH_BYTES: u64 = 32 << 20;
const BATCH_AGE: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(50);

const SPOOLING: &str = "keeping events in the spool";

/// Keeps events beside `path`, and runs this command without `--spool` for each batch of them.
pub(crate) fn run(args: &Args, path: &Path) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let lock = files::Lock::acquire_sidecar(path).context("locked: locking the spool")?;
    let state = json!({"version": 1});
    let settings = SpoolSettings {
        commands: vec![ourselves()?],
        max_batch_bytes: BATCH_BYTES,
        max_batch_age: BATCH_AGE,
        batch_id_variable: cli::BATCH_ID_VARIABLE,
    };
    let mut spool = Spool::open(path, &lock, state.clone(), settings, Arc::clone(&stop)).context(SPOOLING)?;
    let mut lines = LineReader::new(args.events.rows(&stop)?, LINE_BYTES);
    let doing = format!("reading {}", args.events);
    let mut went = Ok(true);
    while matches!(went, Ok(true)) {
        while let Some(line) = lines.next_line() {
            spool.write(line.bytes, 0).and_then(|()| spool.write(b"\n", 1)).context(SPOOLING)?;
        }
        spool.mark(&state).context(SPOOLING)?;
        while !lines.input().is_ready() && spool.is_open() && !stop.sleep(TICK) {
            spool.seal_if_due(&state).context(SPOOLING)?;
        }
        // The source cannot repeat its events: after a failed delivery, those that it has ready are spooled.
        let can_continue =
            spool.is_open() || spool.has_capacity() && lines.input().is_ready_within(BATCH_AGE);
        if !can_continue {
            break;
        }
        went = lines.fill().context(&doing);
    }
    if let Some(line) = lines.unterminated_line().filter(|_| matches!(went, Ok(false))) {
        spool.write(line.bytes, 0).and_then(|()| spool.write(b"\n", 1)).context(SPOOLING)?;
        spool.mark(&state).context(SPOOLING)?;
    }
    let handed = batch_options::finish(spool, &state, &stop, true);
    if stop.is_requested() { handed } else { went.and(handed) }.map(|()| Answer::Yes)
}

/// This very command, as the shell starts it.
fn ourselves() -> cli::Result<Pipeline> {
    let doing = "starting this command for a batch";
    let program = std::env::current_exe().context(doing)?;
    let mut words = vec![quoting::shell_word(&program.to_string_lossy())];
    let mut given = std::env::args().skip(1);
    while let Some(word) = given.next() {
        if word == "--spool" {
            given.next();
        } else if !word.starts_with("--spool=") {
            words.push(quoting::shell_word(&word));
        }
    }
    words.join(" ").parse().map_err(|why: String| Error::invalid(doing, why))
}
