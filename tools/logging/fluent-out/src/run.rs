//! Reads events, collects them into one chunk for each tag, and counts the outcomes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use cli::{BatchId, Context, Error, RejectWriter};
use data_encoding::BASE64;
use log_formats::fluent::{Chunk, EventParser, EventTime};
use ndjson::{Line, LineReader};
use process::{Linger, StopSignal};
use records::{Reject, RowError};
use sha2::{Digest, Sha256};

use crate::sender::{PendingMessage, Sender};
use crate::{Args, connection};

const MAX_LINE_BYTES: usize = 16 << 20;
/// Maximum number of tags with an open chunk. One more tag flushes all chunks.
const MAX_OPEN_CHUNKS: usize = 64;

const SEND_CONTEXT: &str = "sending events";

/// Forwards all events.
pub(crate) fn run(args: &Args) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let batch = BatchId::current()?;
    let chunk_id_seed = match &batch {
        // A repeated batch gets the same chunk IDs, so that the receiver can drop the duplicates.
        Some(batch) => batch.to_string().into_bytes(),
        None => connection::random_bytes()?.to_vec(),
    };
    let mut forwarder = Forwarder {
        args,
        sender: Sender::new(args, &stop)?,
        event_parser: EventParser::default(),
        chunks: BTreeMap::new(),
        chunk_id_seed,
        chunks_sent: 0,
        linger: Linger::default(),
        rejects: args.reject_options.open()?,
        events_read: 0,
        events_rejected: 0,
        fatal_error: None,
    };
    let forward_result = forwarder.forward_all(&stop, batch.is_some());
    let report_result = forwarder.report_counts(forward_result.is_err());
    forward_result.and(report_result).map(|()| args.reject_options.answer(forwarder.events_rejected))
}

struct Forwarder<'a> {
    args: &'a Args,
    sender: Sender<'a>,
    event_parser: EventParser,
    /// The chunks that are being filled, by tag.
    chunks: BTreeMap<String, Chunk>,
    /// Hashed together with `chunks_sent` to produce each chunk ID.
    chunk_id_seed: Vec<u8>,
    chunks_sent: u64,
    linger: Linger,
    rejects: Option<RejectWriter>,
    events_read: u64,
    events_rejected: u64,
    /// The error that ends the run once all earlier events are sent.
    fatal_error: Option<Error>,
}

impl Forwarder<'_> {
    fn forward_all(&mut self, stop: &Arc<StopSignal>, is_batch: bool) -> cli::Result<()> {
        let context = format!("reading {}", self.args.events);
        let mut lines = LineReader::new(self.args.events.rows(stop)?, MAX_LINE_BYTES);
        let mut has_more = Ok(true);
        while self.fatal_error.is_none() && matches!(has_more, Ok(true)) {
            let now = now();
            while self.fatal_error.is_none()
                && let Some(line) = lines.next_line()
            {
                self.add_line(&line, now)?;
            }

            // If the input is slow, flush partial chunks. A batch is exempt, because a retry must split it
            // into the same chunks.
            if !is_batch && !lines.input().is_ready_within(self.linger.remaining()) {
                self.linger.reset();
                self.send_all()?;
                self.sender.wait_for_acks(0)?;
            }
            has_more = lines.fill().context(&context);
        }

        if matches!(has_more, Ok(false))
            && self.fatal_error.is_none()
            && let Some(line) = lines.unterminated_line()
        {
            self.add_line(&line, now())?;
        }

        // Events that were read before a signal are still sent.
        self.send_all()?;
        self.sender.wait_for_acks(0)?;
        if let Some(rejects) = &mut self.rejects {
            rejects.sync()?;
        }
        if let Some(error) = self.fatal_error.take() {
            return Err(error);
        }
        has_more.map(drop)
    }

    #[inline]
    fn add_line(&mut self, line: &Line, now: EventTime) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() {
            return Ok(());
        }

        self.events_read += 1;
        let rejection = |reason: &str| {
            RowError::whole_row(reason).into_reject(line.number, line.bytes, line.length_bytes)
        };
        if line.is_too_long() {
            return self.reject(rejection("longer than 16 MiB"));
        }

        let event = match self.event_parser.parse(line.bytes) {
            Ok(event) => event,
            Err(error) => return self.reject(rejection(&format!("not a JSON object: {error}"))),
        };
        let tag = event.tag.as_deref().filter(|tag| !tag.is_empty()).unwrap_or(&self.args.tag);
        let chunk = match self.chunks.get_mut(tag) {
            Some(chunk) => chunk,
            None => self.chunks.entry(tag.to_owned()).or_insert_with(|| Chunk::new(self.args.mode.into())),
        };
        chunk.push(&event, now);

        if chunk.is_full(usize::try_from(self.args.chunk.bytes).unwrap_or(usize::MAX)) {
            let tag = tag.to_owned();
            if let Some(chunk) = self.chunks.remove(&tag) {
                return self.send(&tag, &chunk);
            }
        }
        if self.chunks.len() > MAX_OPEN_CHUNKS { self.send_all() } else { Ok(()) }
    }

    fn send_all(&mut self) -> cli::Result<()> {
        while let Some((tag, chunk)) = self.chunks.pop_first() {
            self.send(&tag, &chunk)?;
        }
        Ok(())
    }

    fn send(&mut self, tag: &str, chunk: &Chunk) -> cli::Result<()> {
        self.chunks_sent += 1;
        let digest = Sha256::new()
            .chain_update(&self.chunk_id_seed)
            .chain_update(self.chunks_sent.to_be_bytes())
            .finalize();
        let chunk_id = BASE64.encode(&digest[..16]);
        let message = chunk.encode(tag, &chunk_id).context(SEND_CONTEXT)?;

        self.sender.send(PendingMessage {
            chunk_id,
            bytes: message,
            event_count: chunk.count() as u64,
            was_sent: false,
        })
    }

    /// Writes an event to the `--reject` file. Without that option, records the error that ends the run.
    fn reject(&mut self, reject: Reject) -> cli::Result<()> {
        self.events_rejected += 1;
        if let Some(rejects) = &mut self.rejects {
            return rejects.write(&reject);
        }
        let context = format!("{SEND_CONTEXT}: line {}", reject.line);
        self.fatal_error =
            Some(Error::invalid(context, reject.error).hint("--reject FILE keeps such events and continues"));
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn report_counts(&self, has_failed: bool) -> cli::Result<()> {
        let read = self.events_read;
        let rejected = self.events_rejected;
        let Sender { acknowledged_events, retried_events, .. } = self.sender;
        let unsent_count = read - acknowledged_events - rejected;
        let summary = format!(
            "{read} in = {acknowledged_events} acknowledged + {rejected} rejected + {unsent_count} not sent; {retried_events} sent again"
        );

        if has_failed {
            cli::info(summary);
        } else {
            cli::verbose(summary);
        }

        self.args.metrics.write(&[
            ("fluent_out_in_total", "Events read.", read as f64),
            ("fluent_out_acknowledged_total", "Events acknowledged.", acknowledged_events as f64),
            ("fluent_out_rejected_total", "Events rejected.", rejected as f64),
            ("fluent_out_retried_total", "Events sent again.", retried_events as f64),
        ])
    }
}

fn now() -> EventTime {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    EventTime {
        seconds: i64::try_from(since_epoch.as_secs()).unwrap_or_default(),
        nanos: since_epoch.subsec_nanos(),
    }
}
