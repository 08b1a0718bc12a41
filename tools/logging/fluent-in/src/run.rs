//! The main loop: writes the batches of all connections to the sink, and reports the counters.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Out};
use process::StopSignal;

use crate::Args;
use crate::auth::Authenticator;
use crate::connection::{EventBatch, SharedState};
use crate::server::Server;
use crate::sink::Sink;

/// Batches are committed in groups of at most this number, or of about `MAX_GROUP_BYTES`.
const MAX_GROUP_BATCHES: usize = 256;
const MAX_GROUP_BYTES: usize = 32 << 20;
/// Interval between checks for a shutdown signal.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time to store the batches that were already received when a shutdown signal arrives.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// Interval between writes of the metrics file.
const METRICS_INTERVAL: Duration = Duration::from_secs(15);

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    // Each connection needs a file descriptor, and the usual soft limit is close to the default of
    // `--connections`.
    process::raise_open_file_limit();

    let max_chunk_bytes = usize::try_from(args.max_chunk.bytes).unwrap_or(usize::MAX);
    let shared = SharedState::new(Authenticator::new(&args.auth)?, max_chunk_bytes);
    let server = Server::bind(args.listen, shared, args.connections, &stop)?;
    let refused_connections = Arc::clone(&server.refused_connections);
    let mut sink = Sink::open(args, out, &stop)?;
    let (batch_sender, batches) = sync_channel(MAX_GROUP_BATCHES);
    thread::spawn(move || server.run(&batch_sender));

    let update_metrics = |sink: &Sink| write_metrics(args, sink, refused_connections.load(Ordering::Relaxed));
    let receive_result = receive_batches(&batches, &mut sink, &stop, &update_metrics);

    // Closing the channel ends the waiting connections without an acknowledgement.
    drop(batches);
    let delivery_result = sink.finish(&stop);
    let counts = sink.counts;
    cli::verbose(format!(
        "{} events in {} chunks = {} given + {} that came again; {} connections refused",
        counts.events,
        counts.chunks,
        counts.events - counts.duplicate_events,
        counts.duplicate_events,
        refused_connections.load(Ordering::Relaxed)
    ));
    receive_result.and(delivery_result).and(update_metrics(&sink)).map(|()| Answer::Yes)
}

fn receive_batches(
    batches: &Receiver<EventBatch>,
    sink: &mut Sink,
    stop: &StopSignal,
    update_metrics: &impl Fn(&Sink) -> cli::Result<()>,
) -> cli::Result<()> {
    let mut metrics_written_at = Instant::now();
    let mut stop_requested_at = None::<Instant>;
    while sink.is_open() {
        if stop.is_requested()
            && stop_requested_at.get_or_insert_with(Instant::now).elapsed() >= SHUTDOWN_GRACE_PERIOD
        {
            break;
        }
        if metrics_written_at.elapsed() >= METRICS_INTERVAL {
            update_metrics(sink).unwrap_or_else(|error| cli::warn(error.to_string()));
            metrics_written_at = Instant::now();
        }

        // Backpressure: while the spool is full, the senders wait too.
        if !sink.has_capacity() {
            sink.tick()?;
            if stop.sleep(POLL_INTERVAL) {
                break;
            }
            continue;
        }

        match batches.recv_timeout(POLL_INTERVAL) {
            Ok(first) => {
                let mut group_bytes = first.rows.len();
                let mut group = vec![first];
                while group.len() < MAX_GROUP_BATCHES && group_bytes < MAX_GROUP_BYTES {
                    let Ok(next_batch) = batches.try_recv() else { break };
                    group_bytes += next_batch.rows.len();
                    group.push(next_batch);
                }
                sink.commit(group)?;
            }
            Err(RecvTimeoutError::Timeout) => sink.tick()?,
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }

    Ok(())
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn write_metrics(args: &Args, sink: &Sink, refused: u64) -> cli::Result<()> {
    let counts = sink.counts;
    args.metrics.write(&[
        ("fluent_in_events_total", "Events received.", counts.events as f64),
        ("fluent_in_lost_events_total", "Events in damaged or missing batches.", counts.lost_events as f64),
        ("fluent_in_chunks_total", "Chunks received.", counts.chunks as f64),
        ("fluent_in_duplicate_chunks_total", "Repeated chunks.", counts.duplicate_chunks as f64),
        (
            "fluent_in_refused_total",
            "Connections refused, or closed after an invalid message.",
            refused as f64,
        ),
    ])
}
