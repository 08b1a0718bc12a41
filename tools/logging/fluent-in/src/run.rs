//! Takes what all senders bring, and says when it is safe.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Out};
use process::StopSignal;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::Args;
use crate::connection::{Parcel, Shared};
use crate::door::Door;
use crate::server::Server;
use crate::sink::Sink;

/// So many senders' events are made safe together, or so many bytes.
const TOGETHER: usize = 256;
const TOGETHER_BYTES: usize = 32 << 20;
/// How often it is looked whether the end was asked for.
const TICK: Duration = Duration::from_millis(100);
/// What had come when the end was asked for has so long to be made safe.
const GRACE: Duration = Duration::from_secs(1);
/// How often the counts are written.
const COUNT: Duration = Duration::from_secs(15);

pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    // Each connection is an open file; the usual limit is near what is allowed here.
    let most = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most });
    let limit_bytes = usize::try_from(args.max_chunk.bytes).unwrap_or(usize::MAX);
    let shared = Shared::new(Door::new(&args.door)?, limit_bytes);
    let server = Server::open(args.listen, shared, args.connections, &stop)?;
    let refused = Arc::clone(&server.refused);
    let mut sink = Sink::open(args, out, &stop)?;
    let (bring, parcels) = sync_channel(TOGETHER);
    thread::spawn(move || server.run(&bring));
    let count = |sink: &Sink| count(args, sink, refused.load(Ordering::Relaxed));
    let went = take(&parcels, &mut sink, &stop, &count);
    // Nobody is told any more that something is safe.
    drop(parcels);
    let handed = sink.finish(&stop);
    let counts = sink.counts;
    cli::verbose(format!(
        "{} events in {} chunks = {} given + {} that came again; {} connections refused",
        counts.events,
        counts.chunks,
        counts.events - counts.doubled,
        counts.doubled,
        refused.load(Ordering::Relaxed)
    ));
    went.and(handed).and(count(&sink)).map(|()| Answer::Yes)
}

fn take(
    parcels: &Receiver<Parcel>,
    sink: &mut Sink,
    stop: &StopSignal,
    count: &impl Fn(&Sink) -> cli::Result<()>,
) -> cli::Result<()> {
    let (mut counted, mut asked) = (Instant::now(), None::<Instant>);
    while sink.is_open() {
        if stop.is_requested() && asked.get_or_insert_with(Instant::now).elapsed() >= GRACE {
            break;
        }
        if counted.elapsed() >= COUNT {
            count(sink)?;
            counted = Instant::now();
        }
        // Who sends waits as well.
        if !sink.has_room() {
            if stop.sleep(TICK) {
                break;
            }
            continue;
        }
        match parcels.recv_timeout(TICK) {
            Ok(first) => {
                let mut bytes = first.rows.len();
                let mut together = vec![first];
                while together.len() < TOGETHER && bytes < TOGETHER_BYTES {
                    let Ok(next) = parcels.try_recv() else { break };
                    bytes += next.rows.len();
                    together.push(next);
                }
                sink.give(together)?;
            }
            Err(RecvTimeoutError::Timeout) => sink.tick()?,
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    Ok(())
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn count(args: &Args, sink: &Sink, refused: u64) -> cli::Result<()> {
    let counts = sink.counts;
    args.metrics.write(&[
        ("fluent_in_events_total", "Events received.", counts.events as f64),
        ("fluent_in_chunks_total", "Chunks received.", counts.chunks as f64),
        ("fluent_in_duplicate_chunks_total", "Repeated chunks.", counts.again as f64),
        (
            "fluent_in_refused_total",
            "Connections refused, or closed after an invalid message.",
            refused as f64,
        ),
    ])
}
