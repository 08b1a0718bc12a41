//! Events in, chunks out.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use cli::{BatchId, Context, Error, RejectWriter};
use data_encoding::BASE64;
use fluent::{Chunk, EventParser, EventTime};
use ndjson::{Line, LineReader};
use process::{Linger, StopSignal};
use records::{Reject, RowError};
use sha2::{Digest, Sha256};

use crate::way::{Sent, Way};
use crate::{Args, host};

/// The longest event.
const LINE_BYTES: usize = 16 << 20;
/// Events of so many tags are collected at a time.
const TAGS: usize = 64;

const SENDING: &str = "sending events";

/// Forwards all events.
pub(crate) fn run(args: &Args) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let batch = BatchId::current()?;
    let names = match &batch {
        // The same again has the same names.
        Some(batch) => batch.to_string().into_bytes(),
        None => host::random()?.to_vec(),
    };
    let mut run = Run {
        args,
        way: Way::new(args, &stop)?,
        reader: EventParser::default(),
        chunks: BTreeMap::new(),
        names,
        sent: 0,
        linger: Linger::default(),
        rejects: args.aside.open()?,
        read: 0,
        rejected: 0,
        bad: None,
    };
    let went = run.all(&stop, batch.is_some());
    let told = run.told(went.is_err());
    went.and(told).map(|()| args.aside.answer(run.rejected))
}

struct Run<'a> {
    args: &'a Args,
    way: Way<'a>,
    reader: EventParser,
    /// What is collected, by tag.
    chunks: BTreeMap<String, Chunk>,
    /// What the names of chunks are made of, and how many have one.
    names: Vec<u8>,
    sent: u64,
    linger: Linger,
    rejects: Option<RejectWriter>,
    read: u64,
    rejected: u64,
    /// What ends the run, once all before it is sent.
    bad: Option<Error>,
}

impl Run<'_> {
    fn all(&mut self, stop: &Arc<StopSignal>, is_batch: bool) -> cli::Result<()> {
        let doing = format!("reading {}", self.args.events);
        let mut lines = LineReader::new(self.args.events.rows(stop)?, LINE_BYTES);
        let mut went = Ok(true);
        while self.bad.is_none() && matches!(went, Ok(true)) {
            let now = now();
            while self.bad.is_none()
                && let Some(line) = lines.next_line()
            {
                self.line(&line, now)?;
            }
            // What comes slowly is sent soon. A batch is cut at the same places whenever it comes.
            if !is_batch && !lines.input().is_ready_within(self.linger.remaining()) {
                self.linger.reset();
                self.send_all()?;
                self.way.settle(0)?;
            }
            went = lines.fill().context(&doing);
        }
        if matches!(went, Ok(false))
            && self.bad.is_none()
            && let Some(line) = lines.unterminated_line()
        {
            self.line(&line, now())?;
        }
        // What was read before a signal is sent all the same.
        self.send_all()?;
        self.way.settle(0)?;
        if let Some(rejects) = &mut self.rejects {
            rejects.sync()?;
        }
        self.bad.take().map_or(went.map(drop), Err)
    }

    #[inline]
    fn line(&mut self, line: &Line, now: EventTime) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() {
            return Ok(());
        }
        self.read += 1;
        let bad =
            |why: &str| RowError::whole_row(why).into_reject(line.number, line.bytes, line.length_bytes);
        if line.is_too_long() {
            return self.reject(bad("longer than 16 MiB"));
        }
        let event = match self.reader.parse(line.bytes) {
            Ok(event) => event,
            Err(why) => return self.reject(bad(&format!("not a JSON object: {why}"))),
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
        if self.chunks.len() > TAGS { self.send_all() } else { Ok(()) }
    }

    /// Sends what is collected.
    fn send_all(&mut self) -> cli::Result<()> {
        while let Some((tag, chunk)) = self.chunks.pop_first() {
            self.send(&tag, &chunk)?;
        }
        Ok(())
    }

    fn send(&mut self, tag: &str, chunk: &Chunk) -> cli::Result<()> {
        self.sent += 1;
        let name = Sha256::new().chain_update(&self.names).chain_update(self.sent.to_be_bytes()).finalize();
        let id = BASE64.encode(&name[..16]);
        let message = chunk.encode(tag, &id).context(SENDING)?;
        self.way.send(Sent { id, message, count: chunk.count() as u64, was_said: false })
    }

    /// Puts an event aside, or remembers that it ends the run.
    fn reject(&mut self, reject: Reject) -> cli::Result<()> {
        self.rejected += 1;
        if let Some(rejects) = &mut self.rejects {
            return rejects.write(&reject);
        }
        let doing = format!("{SENDING}: line {}", reject.line);
        self.bad =
            Some(Error::invalid(doing, reject.error).hint("--reject FILE keeps such events and continues"));
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn told(&self, has_failed: bool) -> cli::Result<()> {
        let (read, rejected) = (self.read, self.rejected);
        let Way { acknowledged, again, .. } = self.way;
        let left = read - acknowledged - rejected;
        let counts = format!(
            "{read} in = {acknowledged} acknowledged + {rejected} rejected + {left} not sent; {again} sent again"
        );
        if has_failed {
            cli::info(counts);
        } else {
            cli::verbose(counts);
        }
        self.args.metrics.write(&[
            ("fluent_out_in_total", "Events read.", read as f64),
            ("fluent_out_acknowledged_total", "Events acknowledged.", acknowledged as f64),
            ("fluent_out_rejected_total", "Events rejected.", rejected as f64),
            ("fluent_out_retried_total", "Events sent again.", again as f64),
        ])
    }
}

fn now() -> EventTime {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    EventTime { seconds: i64::try_from(since.as_secs()).unwrap_or_default(), nanos: since.subsec_nanos() }
}
