//! Events in, documents out.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::sync::Arc;

use cli::{BatchId, Context, Error, RejectWriter};
use elastic::{Bulk, Index, Rejection};
use http_client::Client;
use ndjson::{Line, LineReader};
use process::{Linger, StopSignal};
use records::{Reject, RowError};

use crate::Args;
use crate::crew::Crew;

/// The longest event.
pub(crate) const LINE_BYTES: usize = 16 << 20;

const SENDING: &str = "sending events";

/// What became of the events.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    read: u64,
    created: u64,
    duplicates: u64,
    rejected: u64,
    again: u64,
    sent_bytes: u64,
}

/// Puts all events there.
pub(crate) fn run(args: &Args) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let options = args.way.options()?;
    let index = |_| {
        let client = Client::new(&options).context(format!("asking {}", args.url))?;
        let server = args.url.to_string();
        Ok(Index::new(client, &server, &args.index, *args.request_timeout, *args.retry_timeout, args.gzip))
    };
    let indexes = (0..args.parallel).map(index).collect::<cli::Result<_>>()?;
    let ids = match BatchId::current()? {
        Some(batch) => batch.to_string(),
        None => format!("{:016x}", RandomState::new().hash_one(0)),
    };
    let mut run = Run {
        ids,
        most_bytes: usize::try_from(args.bulk.bytes).unwrap_or(usize::MAX),
        crew: Crew::new(indexes, &stop),
        rejects: args.aside.open()?,
        bulk: Bulk::default(),
        linger: Linger::default(),
        spare: None,
        counts: Counts::default(),
        bad: None,
    };
    let went = run.all(args, &stop);
    let told = run.told(args, went.is_err());
    went.and(told).map(|()| args.aside.answer(run.counts.rejected))
}

struct Run {
    /// What the ids of events without one begin with.
    ids: String,
    most_bytes: usize,
    crew: Crew,
    rejects: Option<RejectWriter>,
    bulk: Bulk,
    linger: Linger,
    /// Room that was used before.
    spare: Option<Bulk>,
    counts: Counts,
    /// What ends the run, once all that was sent has its outcome.
    bad: Option<Error>,
}

impl Run {
    fn all(&mut self, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<()> {
        let doing = format!("reading {}", args.events);
        let mut lines = LineReader::new(args.events.rows(stop)?, LINE_BYTES);
        let mut went = Ok(true);
        while self.bad.is_none() {
            while let Some(line) = lines.next_line() {
                self.line(&line)?;
                if self.bad.is_some() {
                    break;
                }
            }
            // What comes slowly is sent soon, as soon as somebody is free.
            if !lines.input().is_ready_within(self.linger.remaining()) {
                self.send()?;
            }
            went = lines.fill().context(&doing);
            if !matches!(went, Ok(true)) {
                break;
            }
        }
        if matches!(went, Ok(false))
            && self.bad.is_none()
            && let Some(line) = lines.unterminated_line()
        {
            self.line(&line)?;
        }
        // What was read before a signal is sent all the same.
        self.send()?;
        while self.settle()? {}
        if let Some(rejects) = &mut self.rejects {
            rejects.sync()?;
        }
        self.bad.take().map_or(went.map(drop), Err)
    }

    #[inline]
    fn line(&mut self, line: &Line) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() {
            return Ok(());
        }
        self.counts.read += 1;
        let ids = &self.ids;
        if line.is_too_long() {
            return self.reject(RowError::whole_row("longer than 16 MiB").into_reject(
                line.number,
                line.bytes,
                line.length_bytes,
            ));
        }
        if !self.bulk.add(line.bytes, line.number, || format!("{ids}-{}", line.number)) {
            return self.reject(RowError::whole_row("not a JSON object").into_reject(
                line.number,
                line.bytes,
                line.length_bytes,
            ));
        }
        if self.bulk.bytes() >= self.most_bytes { self.send() } else { Ok(()) }
    }

    /// Sends what was read, as soon as somebody is free.
    fn send(&mut self) -> cli::Result<()> {
        self.linger.reset();
        if self.bulk.documents().is_empty() {
            return Ok(());
        }
        while self.crew.is_busy() {
            self.settle()?;
        }
        let next = self.spare.take().unwrap_or_default();
        self.crew.give(std::mem::replace(&mut self.bulk, next))
    }

    /// Takes the outcome of one bulk; false if nothing is on its way.
    fn settle(&mut self) -> cli::Result<bool> {
        let Some((mut bulk, told)) = self.crew.wait()? else { return Ok(false) };
        let delivered = told.context(SENDING)?;
        self.counts.created += delivered.created;
        self.counts.duplicates += delivered.duplicates;
        self.counts.again += delivered.retried;
        self.counts.sent_bytes += delivered.sent_bytes;
        for Rejection { index: at, reason: why } in delivered.rejected {
            let row = bulk.row(at);
            self.reject(RowError::whole_row(why).into_reject(
                bulk.documents()[at].line,
                &row,
                row.len() as u64,
            ))?;
        }
        bulk.clear();
        self.spare = Some(bulk);
        Ok(true)
    }

    /// Puts an event aside, or remembers that it ends the run.
    fn reject(&mut self, reject: Reject) -> cli::Result<()> {
        self.counts.rejected += 1;
        if let Some(rejects) = &mut self.rejects {
            return rejects.write(&reject);
        }
        let doing = format!("{SENDING}: line {}", reject.line);
        self.bad.get_or_insert_with(|| {
            Error::invalid(doing, reject.error).hint("--reject FILE keeps such events and continues")
        });
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn told(&self, args: &Args, has_failed: bool) -> cli::Result<()> {
        let Counts { read, created, duplicates, rejected, again, sent_bytes } = self.counts;
        let left = read - created - duplicates - rejected;
        let counts = format!(
            "{read} in = {created} put + {duplicates} there already + {rejected} rejected + {left} not sent; {again} sent again"
        );
        if has_failed {
            cli::info(counts);
        } else {
            cli::verbose(counts);
        }
        args.metrics.write(&[
            ("efk_ship_in_total", "Events read.", read as f64),
            ("efk_ship_stored_total", "Events stored.", created as f64),
            ("efk_ship_duplicate_total", "Events that were already stored.", duplicates as f64),
            ("efk_ship_rejected_total", "Events rejected.", rejected as f64),
            ("efk_ship_retried_total", "Events sent again.", again as f64),
            ("efk_ship_sent_bytes_total", "Bytes sent.", sent_bytes as f64),
        ])
    }
}
