//! The settings of an extraction.

use cli::Error;
use database::{CdcOptions, ReadOptions, Url};
use database_options::UrlText;
use pipeline::{Mode, Pipeline, SecretRef, Source, Span};

/// The validated settings of an extraction.
#[derive(Debug)]
pub struct Job {
    /// The database.
    pub url: Url,
    /// Its password.
    pub password: Option<String>,
    /// The table, its columns and its cursor.
    pub query: ReadOptions,
    /// The way in which rows are found.
    pub mode: Mode,
    pub(crate) overlap: Span,
    /// The replication slot, publication and limits for change capture.
    pub capture: CdcOptions,
    /// The source's `resnapshot` in the document.
    pub(crate) resnapshot: Option<String>,
}

/// The settings that either the arguments or the pipeline document provide. They are those of a [`Source`].
#[expect(missing_docs, reason = "see the fields of a source")]
pub struct JobSpec {
    pub url: String,
    pub password: Option<SecretRef>,
    pub query: ReadOptions,
    pub mode: Mode,
    pub overlap: Span,
    pub slot: Option<String>,
    pub publication: Option<String>,
    pub server_id: Option<u32>,
    pub accept_gaps: bool,
    pub accept_schema: bool,
    pub resnapshot: Option<String>,
}

impl JobSpec {
    /// Takes the settings of a source of a valid document.
    pub fn of_source(pipeline: &Pipeline, source: &Source) -> Self {
        let (database, source) = (pipeline.databases[&source.from].clone(), source.clone());
        Self {
            url: database.url,
            password: database.password,
            query: ReadOptions {
                table: source.table,
                columns: source.columns,
                cursor: source.cursor,
                ..ReadOptions::default()
            },
            mode: source.mode,
            overlap: source.overlap,
            slot: source.slot,
            publication: source.publication,
            server_id: source.server_id,
            accept_gaps: source.accept_gaps,
            accept_schema: source.accept_schema,
            resnapshot: source.resnapshot,
        }
    }
}

impl Job {
    /// Validates the settings, and reads the secrets. A slot or a server ID is required only if the job `reads_rows`.
    ///
    /// # Errors
    /// Fails if a setting is missing or does not apply, or if a secret cannot be read.
    pub fn new(spec: JobSpec, reads_rows: bool) -> cli::Result<Self> {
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
        if mode == Mode::Cdc && reads_rows {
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
            accept_schema: spec.accept_schema,
            accept_gaps: spec.accept_gaps,
            ..CdcOptions::default()
        };
        Ok(Self { url, password, query, mode, overlap, capture, resnapshot: spec.resnapshot })
    }

    /// Returns the context that prefixes error messages.
    pub fn context(&self) -> String {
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
