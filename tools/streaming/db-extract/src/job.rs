//! The settings of an extraction, from the arguments or from a source of the pipeline document.

use cli::Error;
use database::UrlText;
use database::{Description, ReadKind, ReadOptions, Url};
use pipeline::{SecretRef, Span};
use streaming_records::{Checkpoint, LogPosition};

use crate::{Args, Mode};

/// The validated settings.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) url: Url,
    pub(crate) password: Option<String>,
    /// The table, its columns and its cursor.
    pub(crate) query: ReadOptions,
    pub(crate) mode: Mode,
    /// Any overlap, even of no length, declares the cursor safe.
    pub(crate) overlap: Option<Span>,
    /// The replication slot and its publication; empty unless PostgreSQL's log is read.
    pub(crate) slot: String,
    pub(crate) publication: String,
    pub(crate) server_id: u32,
    pub(crate) accept_schema: bool,
    pub(crate) accept_gaps: bool,
    /// The source's `resnapshot` in the document.
    resnapshot: Option<String>,
}

/// The settings that either the arguments or the document provide.
struct Settings {
    url: String,
    password: Option<SecretRef>,
    query: ReadOptions,
    mode: Mode,
    overlap: Option<Span>,
    slot: Option<String>,
    publication: Option<String>,
    server_id: Option<u32>,
    accept_gaps: bool,
    accept_schema: bool,
    resnapshot: Option<String>,
}

impl Settings {
    fn from_args(args: &Args) -> Self {
        Self {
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
            accept_gaps: false,
            accept_schema: false,
            resnapshot: None,
        }
    }

    fn from_document(document: &cli::Input, step: &str) -> cli::Result<Self> {
        let pipeline = pipeline_options::read(document)?;
        let Some(source) = pipeline.sources.iter().find(|source| source.name == step).cloned() else {
            let names: Vec<_> = pipeline.sources.iter().map(|source| source.name.as_str()).collect();
            return Err(Error::invalid(format!("reading {document}"), format!("no source named {step}"))
                .hint(format!("there are: {}", names.join(", "))));
        };

        let database = pipeline.databases[&source.from].clone();
        Ok(Self {
            url: database.url,
            password: database.password,
            overlap: if source.is_cursor_declared_safe() { Some(source.overlap) } else { None },
            query: ReadOptions {
                table: source.table,
                columns: source.columns,
                cursor: source.cursor,
                ..ReadOptions::default()
            },
            mode: match source.mode {
                pipeline::Mode::Snapshot => Mode::Snapshot,
                pipeline::Mode::Incremental => Mode::Incremental,
                pipeline::Mode::Cdc => Mode::Cdc,
            },
            slot: source.slot,
            publication: source.publication,
            server_id: source.server_id,
            accept_gaps: source.accept_gaps,
            accept_schema: source.accept_schema,
            resnapshot: source.resnapshot,
        })
    }
}

fn invalid(reason: &str) -> Error {
    Error::invalid("reading arguments", reason)
}

impl Job {
    /// Validates the settings, and reads the secrets.
    pub(crate) fn from_args(args: &Args) -> cli::Result<Self> {
        let settings = match (&args.pipeline, &args.step) {
            (Some(document), Some(step)) => Settings::from_document(document, step)?,
            _ => Settings::from_args(args),
        };
        let Settings { mode, overlap, query, .. } = settings;

        let reads_log = mode == Mode::Cdc && args.describe.is_none();
        if reads_log && args.state.is_none() {
            return Err(invalid("change capture needs --state FILE to keep its position"));
        }
        if mode == Mode::Incremental && query.cursor.is_empty() {
            return Err(invalid("incremental reading needs a cursor").hint("--cursor updated_at,id"));
        }

        let has_overlap = overlap.is_some_and(|overlap| overlap.ms > 0);
        if mode != Mode::Incremental && (!query.cursor.is_empty() || has_overlap) {
            return Err(invalid("--cursor and --overlap only apply to --mode incremental"));
        }

        let password = settings.password.map(|secret| cli::read_secret(&secret)).transpose()?;
        let url = UrlText::read(&settings.url)?.parse()?;
        let slot = match url {
            Url::Postgres(_) if reads_log => settings.slot.ok_or_else(|| {
                invalid("change capture from PostgreSQL needs a replication slot").hint("--slot NAME")
            })?,
            Url::Mysql(_) if reads_log && settings.server_id.is_none() => {
                let reason = "change capture from MySQL needs a server id that no other replica uses";
                return Err(invalid(reason).hint("--server-id N"));
            }
            _ => String::new(),
        };

        Ok(Self {
            url,
            password,
            query: ReadOptions { batch_rows: args.batch.min(args.rate.unwrap_or(u32::MAX)), ..query },
            mode,
            overlap,
            publication: settings.publication.unwrap_or_else(|| slot.clone()),
            slot,
            server_id: settings.server_id.unwrap_or_default(),
            accept_schema: settings.accept_schema || args.accept_schema,
            accept_gaps: settings.accept_gaps || args.accept_gaps,
            resnapshot: settings.resnapshot,
        })
    }

    /// Returns the context that prefixes error messages.
    pub(crate) fn context(&self) -> String {
        format!("reading {} in {}", self.query.table, self.url)
    }

    /// Returns the checkpoint to start from, and whether all rows are read again. `should_resnapshot` demands that.
    pub(crate) fn resume(
        &self,
        saved: Option<Checkpoint>,
        should_resnapshot: bool,
    ) -> cli::Result<(Checkpoint, bool)> {
        if let Some(saved) = &saved
            && !self.description().matches(&saved.of)
        {
            let reason = format!("it belongs to the {}, not to the {}", saved.of, self.description());
            return Err(Error::invalid("continuing from the state", reason).hint("remove it to start over"));
        }

        let mut checkpoint = saved.unwrap_or_default();
        let is_requested = self.resnapshot.is_some() && self.resnapshot != checkpoint.resnapshot;
        let should_resnapshot = should_resnapshot || is_requested;
        if should_resnapshot {
            forget_position(&mut checkpoint);
        }

        checkpoint.of = self.description().to_string();
        checkpoint.resnapshot.clone_from(&self.resnapshot);
        Ok((checkpoint, should_resnapshot))
    }

    fn description(&self) -> Description {
        let kind = match self.mode {
            Mode::Snapshot => ReadKind::Snapshot,
            Mode::Incremental => ReadKind::Incremental,
            Mode::Cdc => ReadKind::Changes(&self.slot),
        };
        Description::new(kind, &self.url, &self.query)
    }
}

/// Makes a checkpoint one from which all rows are read again. The output continues, and a slot stays this job's.
pub(crate) fn forget_position(checkpoint: &mut Checkpoint) {
    database::remember_key(checkpoint, &[]);
    let Checkpoint { of, rows, bytes, log, former_keys, resnapshot, .. } = std::mem::take(checkpoint);
    let log = log.map(|_| LogPosition::default());
    *checkpoint = Checkpoint { of, rows, bytes, former_keys, log, resnapshot, ..Checkpoint::default() };
}
