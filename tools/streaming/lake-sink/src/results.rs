//! Keeps the Iceberg tables of the queries over tables, beside the step's other topics.

use std::sync::Arc;

use capture_stream::ResultFollower;
use cli::{Answer, Error, Out};
use kafka_options::progress::Console;
use lake_options::Access;
use pipeline::{Pipeline, Sink};

use crate::Args;
use crate::capture::Tables;
use crate::iceberg::load::Loader;
use crate::job::Job;
use crate::loader::RunState;

pub(crate) fn run(
    mut job: Job,
    (pipeline, sink): &(Pipeline, Sink),
    access: &Access,
    args: &Args,
    out: &mut Out,
) -> cli::Result {
    let stop = Arc::clone(access.stop);
    let connection =
        &args.brokers.connection(pipeline.kafka.as_ref())?.with_stop_check(move || stop.is_requested());
    let results = pipeline.copied_results(sink);
    job.topics.retain(|topic| !results.contains(&topic));

    let is_bounded = args.until.is_some();
    let is_alone = job.topics.is_empty();
    let follow_results = || {
        let observer = &Console { metrics: if is_alone { Some(&args.metrics) } else { None } };
        // The owner is the pipeline, so that a step keeps its tables under a new name.
        let mut tables = Tables::open(&job, access, format!("results.{}", pipeline.name))?;
        ResultFollower { pipeline, sink, table: None, connection, is_bounded, stop: access.stop, observer }
            .run(&mut tables)
    };

    if is_alone {
        return follow_results().map(|()| Answer::Yes);
    }

    let catalog = access.open_catalog(&job.location)?;
    let mut loader = Loader::new(RunState::new(&job, args, access.stop, out)?, catalog, None, args);

    // Without an end, neither part may go on alone.
    let end_service = |_: &Error| {
        if !is_bounded {
            _ = nix::sys::signal::raise(nix::sys::signal::SIGTERM);
        }
    };
    std::thread::scope(|scope| {
        let follower = scope.spawn(|| follow_results().inspect_err(end_service));
        let answer = crate::load(&mut loader, args, access.stop).inspect_err(end_service);
        follower.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).and(answer)
    })
}
