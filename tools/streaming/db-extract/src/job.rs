//! Builds the validated job from the arguments or from a source of the pipeline document.

use cli::Error;
use database::{CdcOptions, ReadOptions, Url};
use database_options::UrlText;
use pipeline::{SecretRef, Span};

use crate::{Args, Mode};

/// The validated settings of an extraction.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) url: Url,
    pub(crate) password: Option<String>,
    pub(crate) query: ReadOptions,
    pub(crate) mode: Mode,
    pub(crate) overlap: Span,
    /// The replication slot, publication and limits for `--mode cdc`.
    pub(crate) capture: CdcOptions,
    /// The source's `resnapshot` in the document.
    pub(crate) resnapshot: Option<String>,
}

/// The settings that either the arguments or the pipeline document provide.
struct JobSpec {
    url: String,
    password: Option<SecretRef>,
    query: ReadOptions,
    mode: Mode,
    overlap: Span,
    slot: Option<String>,
    publication: Option<String>,
    server_id: Option<u32>,
    accept_gaps: bool,
    accept_schema: bool,
    resnapshot: Option<String>,
}

impl Job {
    pub(crate) fn from_args(args: &Args) -> cli::Result<Self> {
        let spec = if let (Some(document), Some(step)) = (&args.pipeline, &args.step) {
            let spec = spec_from_document(document, step)?;
            JobSpec { accept_gaps: spec.accept_gaps || args.accept_gaps, ..spec }
        } else {
            spec_from_args(args)
        };
        let JobSpec { query, mode, overlap, .. } = spec;
        let invalid = |reason: &str| Error::invalid("reading arguments", reason);
        if mode == Mode::Incremental && query.cursor.is_empty() {
            return Err(invalid("incremental reading needs a cursor").hint("--cursor updated_at,id"));
        }
        if mode != Mode::Incremental && (!query.cursor.is_empty() || overlap.ms > 0) {
            return Err(invalid("--cursor and --overlap only apply to --mode incremental"));
        }
        let password = spec.password.map(|secret| cli::read_secret(&secret)).transpose()?;
        let url = UrlText::read(&spec.url)?.parse()?;
        let (mut slot, mut publication) = (String::new(), String::new());
        if mode == Mode::Cdc && args.describe.is_none() {
            if args.state.is_none() {
                return Err(invalid("change capture needs --state FILE to keep its position"));
            }
            match (&url, spec.slot, spec.server_id) {
                (Url::Postgres(_), Some(name), _) => {
                    publication = spec.publication.unwrap_or_else(|| name.clone());
                    slot = name;
                }
                (Url::Postgres(_), None, _) => {
                    return Err(invalid("change capture from PostgreSQL needs a replication slot")
                        .hint("--slot NAME"));
                }
                (Url::Mysql(_), _, None) => {
                    return Err(invalid(
                        "change capture from MySQL needs a server id that no other replica uses",
                    )
                    .hint("--server-id N"));
                }
                _ => {}
            }
        }
        let capture = CdcOptions {
            slot,
            publication,
            server_id: spec.server_id.unwrap_or_default(),
            resume_from: None,
            columns: Vec::new(),
            key: None,
            has_delivered_rows: false,
            accept_schema: args.accept_schema || spec.accept_schema,
            accept_gaps: spec.accept_gaps,
            until_now: args.until.is_some(),
            heartbeat: args.heartbeat.into(),
            max_slot_bytes: args.max_slot_bytes.map(|size| size.bytes),
        };
        let query = ReadOptions { batch_rows: args.batch.min(args.rate.unwrap_or(u32::MAX)), ..query };
        Ok(Self { url, password, query, mode, overlap, capture, resnapshot: spec.resnapshot })
    }

    /// Returns the context that prefixes error messages.
    pub(crate) fn context(&self) -> String {
        format!("reading {} in {}", self.query.table, self.url)
    }

    /// Describes the job. The state file stores this text, and a run resumes only if it matches.
    pub(crate) fn description(&self) -> String {
        let (before_url, after_url) = self.description_around_url();
        format!("{before_url}{}{after_url}", self.url)
    }

    /// Returns whether a stored description is this job's. Hosts may have joined or left the URL.
    pub(crate) fn has_description(&self, stored: &str) -> bool {
        let (before_url, after_url) = self.description_around_url();
        let stored_url = stored.strip_prefix(&before_url).and_then(|rest| rest.strip_suffix(&after_url));
        let is_same_database = |text: &str| text.parse().is_ok_and(|url| self.url.is_same_database(&url));
        stored == self.description() || stored_url.is_some_and(is_same_database)
    }

    fn description_around_url(&self) -> (String, String) {
        let ReadOptions { table, columns, cursor, .. } = &self.query;
        let format_list = |name: &str, items: &[String]| match items {
            [] => String::new(),
            items => format!(" {name} {}", items.join(",")),
        };
        let mode = match self.mode {
            Mode::Snapshot => "snapshot".to_owned(),
            Mode::Incremental => "incremental".to_owned(),
            Mode::Cdc => format!(
                "cdc by {}",
                [self.capture.slot.as_str(), "binlog"][usize::from(self.capture.slot.is_empty())]
            ),
        };
        (format!("{mode} of {table} in "), format_list("columns", columns) + &format_list("cursor", cursor))
    }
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
        mode: args.mode,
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
    let mut pipeline = pipeline_options::read(document)?;
    let context = format!("reading {document}");
    let source_names: Vec<_> = pipeline.sources.iter().map(|source| source.name.clone()).collect();
    let source = pipeline.sources.into_iter().find(|source| source.name == step).ok_or_else(|| {
        Error::invalid(&context, format!("no source named {step}"))
            .hint(format!("there are: {}", source_names.join(", ")))
    })?;
    let mode = match source.mode {
        pipeline::Mode::Snapshot => Mode::Snapshot,
        pipeline::Mode::Incremental => Mode::Incremental,
        pipeline::Mode::Cdc => Mode::Cdc,
    };
    let database = pipeline.databases.remove(&source.from);
    let database = database.ok_or_else(|| Error::invalid(context, format!("no database {}", source.from)))?;
    let query = ReadOptions {
        table: source.table,
        columns: source.columns,
        cursor: source.cursor,
        ..ReadOptions::default()
    };
    Ok(JobSpec {
        url: database.url,
        password: database.password,
        query,
        mode,
        overlap: source.overlap,
        slot: source.slot,
        publication: source.publication,
        server_id: source.server_id,
        accept_gaps: source.accept_gaps,
        accept_schema: source.accept_schema,
        resnapshot: source.resnapshot,
    })
}
