//! Writes events to standard output or to the `--into` spool, and persists the state for deduplication.

use std::path::Path;
use std::sync::Arc;

use batch_spool::Spool;
use cli::{Context, Error, Out};
use process::StopSignal;
use serde::{Deserialize, Serialize};

use crate::Args;
use crate::connection::EventBatch;
use crate::dedup::RecentChunks;

/// Current format version of the state file.
const STATE_VERSION: u64 = 1;

const SPOOL_CONTEXT: &str = "keeping events for --into";
/// A server has no end of input, so the spool treats it as an endless source.
const IS_ENDLESS: bool = true;

#[derive(Serialize)]
struct State<'a> {
    version: u64,
    /// The most recently received chunks.
    chunks: &'a RecentChunks,
}

impl<'a> State<'a> {
    fn new(chunks: &'a RecentChunks) -> Self {
        Self { version: STATE_VERSION, chunks }
    }
}

/// Counters for the summary line and the metrics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) chunks: u64,
    pub(crate) events: u64,
    /// Number of events that the spool has lost.
    pub(crate) lost_events: u64,
    /// Number of chunks that had been received before.
    pub(crate) duplicate_chunks: u64,
    /// Number of events in those chunks.
    pub(crate) duplicate_events: u64,
}

/// The destination of all connections' events.
pub(crate) struct Sink<'a> {
    out: &'a mut Out,
    spool: Option<Spool>,
    /// Lock on the state file, held until the process exits.
    _lock: Option<files::Lock>,
    recent_chunks: RecentChunks,
    pub(crate) counts: Counts,
}

impl<'a> Sink<'a> {
    pub(crate) fn open(args: &Args, out: &'a mut Out, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let counts = Counts::default();
        let Some(path) = &args.state else {
            return Ok(Self {
                out,
                spool: None,
                _lock: None,
                recent_chunks: RecentChunks::default(),
                counts,
            });
        };

        let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
        let (stored_chunks, _was_reset) =
            batch_options::load_or_reset(Some(path), STATE_VERSION, || load_state(path).map(Some))?;
        let recent_chunks = stored_chunks.unwrap_or_default();

        let spool = args.into.open((path, &lock), &State::new(&recent_chunks), stop, IS_ENDLESS)?;
        Ok(Self { out, spool, _lock: Some(lock), recent_chunks, counts })
    }

    /// Whether events can be written without blocking.
    pub(crate) fn has_capacity(&self) -> bool {
        self.spool.as_ref().is_none_or(Spool::has_capacity)
    }

    /// Whether the reader or the `--into` pipeline still accepts events.
    pub(crate) fn is_open(&self) -> bool {
        !self.out.is_closed() && self.spool.as_ref().is_none_or(Spool::is_open)
    }

    /// Writes batches, and notifies their connections once the events are stored.
    pub(crate) fn commit(&mut self, batches: Vec<EventBatch>) -> cli::Result<()> {
        for batch in &batches {
            self.write_batch(batch)?;
        }

        if let Some(spool) = &mut self.spool {
            spool.mark_durable(&State::new(&self.recent_chunks)).context(SPOOL_CONTEXT)?;
        } else {
            // Events that the reader left in the pipe when it exited were not delivered, so they get no
            // acknowledgement.
            let is_consumed = self.out.wait_until_consumed()?;
            if !is_consumed {
                return Ok(());
            }
        }

        for EventBatch { rows, on_stored, .. } in batches {
            // A sender that has disconnected in the meantime sends its chunk again.
            let _ = on_stored.send(rows);
        }
        Ok(())
    }

    /// Writes the events of a batch, except those of duplicate chunks.
    fn write_batch(&mut self, batch: &EventBatch) -> cli::Result<()> {
        // The rows in `start..end` are new and not yet written. Consecutive new chunks take a single write.
        let mut start = 0;
        let mut end = 0;
        let mut event_count = 0;
        for chunk in &batch.chunks {
            self.counts.chunks += 1;
            self.counts.events += chunk.event_count;

            let is_new = match chunk.fingerprint {
                Some(fingerprint) => self.recent_chunks.insert(fingerprint),
                None => true,
            };
            if is_new {
                event_count += chunk.event_count;
            } else {
                self.counts.duplicate_chunks += 1;
                self.counts.duplicate_events += chunk.event_count;
                self.write_rows(&batch.rows[start..end], event_count)?;
                start = chunk.end_offset;
                event_count = 0;
            }
            end = chunk.end_offset;
        }

        self.write_rows(&batch.rows[start..end], event_count)
    }

    fn write_rows(&mut self, rows: &[u8], count: u64) -> cli::Result<()> {
        match &mut self.spool {
            Some(spool) => spool.write(rows, count).context(SPOOL_CONTEXT),
            None => self.out.write_rows(rows),
        }
    }

    /// Lets the spool deliver a partial batch while the input is idle.
    pub(crate) fn tick(&mut self) -> cli::Result<()> {
        let Some(spool) = &mut self.spool else { return Ok(()) };
        if spool.is_disk_full() {
            return Ok(());
        }

        if let Some(loss) = batch_options::take_loss(spool) {
            self.counts.lost_events += loss.rows;
        }
        spool.seal_if_due(&State::new(&self.recent_chunks)).context(SPOOL_CONTEXT)?;
        Ok(())
    }

    /// Closes the spool at the end of the run.
    pub(crate) fn finish(&mut self, stop: &StopSignal) -> cli::Result<()> {
        let state = State::new(&self.recent_chunks);
        if let Some(spool) = self.spool.take() {
            batch_options::finish(spool, &state, stop, IS_ENDLESS)?;
        }
        Ok(())
    }
}

fn load_state(path: &Path) -> cli::Result<RecentChunks> {
    #[derive(Deserialize)]
    struct StoredState {
        chunks: String,
    }

    let context = format!("reading {}", path.display());
    if !path.try_exists().context(&context)? {
        return Ok(RecentChunks::default());
    }

    let state_json = files::read_versioned(path, STATE_VERSION).context("reading the state")?;
    if let Ok(state) = serde_json::from_slice::<StoredState>(&state_json)
        && let Some(chunks) = RecentChunks::from_hex(&state.chunks)
    {
        return Ok(chunks);
    }
    Err(Error::invalid(context, "not a state file of fluent-in").hint("use another file to start over"))
}
