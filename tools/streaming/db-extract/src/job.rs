//! Builds the job from the arguments or from a source of the pipeline document.

use cli::Error;
use database::ReadOptions;
use table_feed::{Job, JobSpec};

use crate::{Args, Mode};

pub(crate) fn from_args(args: &Args) -> cli::Result<Job> {
    let mut spec = match (&args.pipeline, &args.step) {
        (Some(document), Some(step)) => spec_from_document(document, step)?,
        _ => spec_from_args(args),
    };
    spec.accept_gaps |= args.accept_gaps;
    spec.accept_schema |= args.accept_schema;
    let reads_rows = args.describe.is_none();
    if spec.mode == pipeline::Mode::Cdc && reads_rows && args.state.is_none() {
        return Err(Error::invalid(
            "reading arguments",
            "change capture needs --state FILE to keep its position",
        ));
    }
    let mut job = Job::new(spec, reads_rows)?;
    job.capture.until_now = args.until.is_some();
    job.capture.heartbeat = args.heartbeat.into();
    job.capture.max_slot_bytes = args.max_slot_bytes.map(|size| size.bytes);
    job.query.batch_rows = args.batch.min(args.rate.unwrap_or(u32::MAX));
    Ok(job)
}

fn spec_from_args(args: &Args) -> JobSpec {
    JobSpec {
        url: args.url.clone().unwrap_or_default(),
        password: args.password.clone(),
        query: ReadOptions {
            table: args.table.clone().unwrap_or_default(),
            columns: args.columns.clone(),
            cursor: args.cursor.clone(),
            ..ReadOptions::default()
        },
        mode: match args.mode {
            Mode::Snapshot => pipeline::Mode::Snapshot,
            Mode::Incremental => pipeline::Mode::Incremental,
            Mode::Cdc => pipeline::Mode::Cdc,
        },
        overlap: args.overlap,
        slot: args.slot.clone(),
        publication: args.publication.clone(),
        server_id: args.server_id,
        accept_gaps: args.accept_gaps,
        accept_schema: false,
        resnapshot: None,
    }
}

fn spec_from_document(document: &cli::Input, step: &str) -> cli::Result<JobSpec> {
    let pipeline = pipeline_options::read(document)?;
    let source = pipeline.sources.iter().find(|source| source.name == step).ok_or_else(|| {
        let names: Vec<_> = pipeline.sources.iter().map(|source| source.name.as_str()).collect();
        Error::invalid(format!("reading {document}"), format!("no source named {step}"))
            .hint(format!("there are: {}", names.join(", ")))
    })?;
    Ok(JobSpec::of_source(&pipeline, source))
}
