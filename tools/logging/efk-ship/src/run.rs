//! Reads events, batches them into bulk requests, and counts the outcomes.

use std::fs::File;
use std::sync::Arc;

use cli::{BatchId, Context, Error, RejectWriter};
use elastic::{Bulk, Index, Rejection};
use files::text::InputReader;
use http_client::Client;
use ndjson::{Line, LineReader};
use process::{InterruptibleReader, Linger, StopSignal};
use records::{Reject, RowError};

use crate::Args;
use crate::routing::IndexTemplate;
use crate::worker_pool::WorkerPool;

const NOT_JSON: &str = "not a JSON object";

pub(crate) const MAX_LINE_BYTES: usize = 16 << 20;

pub(crate) type Lines = LineReader<InputReader<InterruptibleReader<File>>>;

const SEND_CONTEXT: &str = "sending events";

/// Event counters for the summary line and the metrics.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    read: u64,
    created: u64,
    duplicates: u64,
    rejected: u64,
    in_failure_store: u64,
    retried: u64,
    sent_bytes: u64,
}

/// Sends all input events to the index.
pub(crate) fn run(args: &Args) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let lines = LineReader::new(args.events.rows(&stop)?, MAX_LINE_BYTES);
    ship(args, lines, &stop)
}

/// Sends the rest of the input to the index.
pub(crate) fn ship(args: &Args, lines: Lines, stop: &Arc<StopSignal>) -> cli::Result {
    let options = http_client::Options { servers: args.url.all(), ..args.transport.client_options()? };
    let template =
        IndexTemplate::parse(&args.index).map_err(|reason| Error::invalid("reading --index", reason))?;
    let fixed_index = if template.is_none() { Some(args.index.as_str()) } else { None };
    let connect = |_| {
        let client = Client::new(&options).context(format!("asking {}", args.url))?;
        let server = args.url.first();
        Ok(Index::new(client, &server, fixed_index, *args.request_timeout, *args.retry_timeout, args.gzip))
    };

    let indexes = (0..args.parallel).map(connect).collect::<cli::Result<_>>()?;
    let id_prefix = match BatchId::current()? {
        Some(batch) => batch.to_string(),
        None => format!("{:016x}", getrandom::u64().expect("the system has random numbers")),
    };
    let max_bulk_bytes = usize::try_from(args.bulk.bytes).unwrap_or(usize::MAX);
    let mut shipper = Shipper {
        id_prefix,
        template,
        server: args.url.to_string(),
        first_rejection: None,
        max_bulk_bytes,
        workers: WorkerPool::new(indexes, &args.url.to_string(), stop),
        rejects: args.reject_options.open()?,
        bulk: Bulk::for_size(max_bulk_bytes),
        linger: Linger::default(),
        spare_bulk: None,
        counts: Counts::default(),
        fatal_error: None,
    };

    let ship_result = shipper.ship_all(args, lines);
    let report_result = shipper.report_counts(args, ship_result.is_err());
    ship_result
        .and(report_result)
        .map(|()| args.reject_options.answer(shipper.counts.rejected + shipper.counts.in_failure_store))
}

struct Shipper {
    /// Prefix of the IDs generated for events that have no `_id`.
    id_prefix: String,
    template: Option<IndexTemplate>,
    /// The server, for messages.
    server: String,
    first_rejection: Option<String>,
    max_bulk_bytes: usize,
    workers: WorkerPool,
    rejects: Option<RejectWriter>,
    bulk: Bulk,
    linger: Linger,
    /// The buffer of a finished request, kept for reuse.
    spare_bulk: Option<Bulk>,
    counts: Counts,
    /// The error that ends the run once all requests in flight have finished.
    fatal_error: Option<Error>,
}

impl Shipper {
    fn ship_all(&mut self, args: &Args, mut lines: Lines) -> cli::Result<()> {
        let context = format!("reading {}", args.events);
        let mut has_more = Ok(true);
        while self.fatal_error.is_none() {
            // A copy of the line would wait until the last document has reached the cache.
            while let Some(line) = &lines.next_line() {
                self.add_line(line)?;
                if self.fatal_error.is_some() {
                    break;
                }
            }

            // If the input is slow, send the partial bulk request as soon as a worker is idle.
            if !lines.input().is_ready_within(self.linger.remaining()) {
                self.send()?;
            }

            has_more = lines.fill().context(&context);
            if !matches!(has_more, Ok(true)) {
                break;
            }
        }

        if matches!(has_more, Ok(false))
            && self.fatal_error.is_none()
            && let Some(line) = lines.unterminated_line()
        {
            self.add_line(&line)?;
        }

        // Events that were read before a signal are still sent.
        self.send()?;
        while self.complete_request()? {}
        if let Some(rejects) = &mut self.rejects {
            rejects.sync()?;
        }
        if let Some(error) = self.fatal_error.take() {
            return Err(error);
        }
        has_more.map(drop)
    }

    #[inline]
    fn add_line(&mut self, line: &Line) -> cli::Result<()> {
        if line.bytes.trim_ascii().is_empty() {
            return Ok(());
        }

        self.counts.read += 1;
        let id_prefix = &self.id_prefix;
        if line.is_too_long() {
            return self.reject(RowError::whole_row("longer than 16 MiB").into_reject(
                line.number,
                line.bytes,
                line.length_bytes,
            ));
        }

        let index = self.template.as_ref().map(|template| template.index_of(line.bytes));
        if !self
            .bulk
            .add(line.bytes, line.number, index.as_deref(), || format!("{id_prefix}-{}", line.number))
        {
            return self.reject(RowError::whole_row(NOT_JSON).into_reject(
                line.number,
                line.bytes,
                line.length_bytes,
            ));
        }

        if self.bulk.bytes() >= self.max_bulk_bytes { self.send() } else { Ok(()) }
    }

    /// Submits the current bulk request, after waiting for an idle worker.
    fn send(&mut self) -> cli::Result<()> {
        self.linger.reset();
        if self.bulk.documents().is_empty() {
            return Ok(());
        }
        while self.workers.is_full() {
            self.complete_request()?;
        }
        let empty_bulk = self.spare_bulk.take().unwrap_or_else(|| Bulk::for_size(self.max_bulk_bytes));
        self.workers.submit(std::mem::replace(&mut self.bulk, empty_bulk))
    }

    /// Waits for one bulk request and records its outcome. Returns false if no request is in flight.
    fn complete_request(&mut self) -> cli::Result<bool> {
        let Some((mut bulk, result)) = self.workers.wait()? else { return Ok(false) };
        let delivery_report = result.context(format_args!("{SEND_CONTEXT} to {}", self.server));

        // A refused login or certificate is repaired on the server, so the source should keep reading meanwhile.
        let delivery_report =
            delivery_report.map_err(|error| if cli::is_unattended() { error.retryable() } else { error })?;
        self.counts.created += delivery_report.created;
        self.counts.duplicates += delivery_report.duplicates;
        self.counts.in_failure_store += delivery_report.in_failure_store;
        self.counts.retried += delivery_report.retried;
        self.counts.sent_bytes += delivery_report.sent_bytes;

        for Rejection { index: position, reason } in delivery_report.rejected {
            let row = bulk.row(position);
            self.reject(RowError::whole_row(reason).into_reject(
                bulk.documents()[position].line,
                &row,
                row.len() as u64,
            ))?;
        }

        bulk.clear();
        self.spare_bulk = Some(bulk);
        Ok(true)
    }

    /// Writes an event to the `--reject` file. Without that option, records the error that ends the run.
    fn reject(&mut self, reject: Reject) -> cli::Result<()> {
        self.counts.rejected += 1;
        if let Some(rejects) = &mut self.rejects {
            self.first_rejection.get_or_insert_with(|| reject.error.clone());
            return rejects.write(&reject);
        }

        let context = format!("{SEND_CONTEXT}: line {}", reject.line);
        self.fatal_error.get_or_insert_with(|| {
            let hint = if reject.line == 1 && reject.error == NOT_JSON {
                "pipe a plain log through log-parse first"
            } else {
                "--reject FILE keeps such events and continues"
            };
            Error::invalid(context, reject.error).hint(hint)
        });
        Ok(())
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    fn report_counts(&self, args: &Args, has_failed: bool) -> cli::Result<()> {
        let Counts { read, created, duplicates, rejected, in_failure_store, retried, sent_bytes } =
            self.counts;
        if let Some(reason) = &self.first_rejection {
            cli::warn(format!("{rejected} of {read} events were rejected; the first: {reason}"));
        }

        if in_failure_store > 0 {
            cli::warn_with_hint(
                format!(
                    "{in_failure_store} of {read} events are in the failure store, where no search of the stream finds them"
                ),
                "es-query --index 'STREAM::failures' shows them with the reason",
            );
        }

        let refused = rejected + in_failure_store;
        let unsent_count = read - created - duplicates - rejected - in_failure_store;
        let summary = format!(
            "{read} in = {created} put + {duplicates} there already + {refused} rejected + {unsent_count} not sent; {retried} sent again"
        );
        if has_failed {
            cli::info(summary);
        } else {
            cli::verbose(summary);
        }

        args.metrics.write(&[
            ("efk_ship_in_total", "Events read.", read as f64),
            ("efk_ship_stored_total", "Events stored.", created as f64),
            ("efk_ship_duplicate_total", "Events that were already stored.", duplicates as f64),
            ("efk_ship_rejected_total", "Events rejected.", rejected as f64),
            ("efk_ship_failure_store_total", "Events that are in a failure store.", in_failure_store as f64),
            ("efk_ship_retried_total", "Events sent again.", retried as f64),
            ("efk_ship_sent_bytes_total", "Bytes sent.", sent_bytes as f64),
        ])
    }
}
