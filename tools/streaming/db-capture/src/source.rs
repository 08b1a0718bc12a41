//! The database of a capture, with its log if it has one.

use std::collections::BTreeMap;
use std::sync::Arc;

use capture_stream::{Decision, Selection};
use cli::Context;
use database::UrlText;
use database::capture::{Catalog, ChangeLog, LogOptions, TableSnapshot, Tables, open_log};
use database::cursor::{self, CursorOptions, CursorReader};
use database::{Description, ReadKind, ReadOptions, Reader, Url, WaitPolicy, Warning};
use pipeline::{Capture, CaptureMode, Mode, Pipeline};
use process::StopSignal;
use streaming_records::{Bookmark, Checkpoint, KeyRange, Relation, SourceColumns};

const SNAPSHOT_BATCH_ROWS: u32 = 2000;
/// The length limit of a name in PostgreSQL.
const MAX_SLOT_BYTES: usize = 63;

pub(crate) struct Source {
    url: Url,
    password: Option<String>,
    wait_policy: WaitPolicy,
    pub(crate) batch_rows: u32,
    /// The replication slot, in PostgreSQL.
    slot: String,
    /// `None` unless the mode is `cdc`.
    pub(crate) log: Option<Box<dyn ChangeLog>>,
    pub(crate) context: String,
}

/// The way in which a table stays up to date after its snapshot.
pub(crate) enum Sequel {
    Changes(Box<Bookmark>),
    /// Further snapshots, with the reason unless the document asks for them.
    Snapshots(Option<Warning>),
}

/// Returns the names under which a capture reads the log. `source` is the entry of `sources` that it stands for.
fn log_options(pipeline: &Pipeline, capture: &Capture, source: Option<&pipeline::Source>) -> LogOptions {
    let mut name = format!("bareplane_{}_{}", pipeline.name, capture.name).replace('-', "_");
    let hash = &files::sha256_hex(name.as_bytes())[..8];
    if name.len() > MAX_SLOT_BYTES {
        name.replace_range(MAX_SLOT_BYTES - hash.len().., hash);
    }

    // People give their replicas low numbers, so the highest bit avoids a clash with them.
    let derived_server_id = u32::from_str_radix(hash, 16).unwrap_or_default() | 1 << 31;

    let mut options = LogOptions {
        slot: capture.slot.clone().unwrap_or(name),
        publication: capture.publication.clone(),
        server_id: capture.server_id.unwrap_or(derived_server_id),
        repairs_cascades: source.is_none(),
        ..LogOptions::default()
    };
    if let Some(source) = source {
        // A source that names its slot has a publication of that name, which the user maintains.
        options.publication = source.publication.clone().or(source.slot.clone());
        options.accept_gaps = source.accept_gaps;
        options.accept_no_key = true;
    }

    options
}

impl Source {
    pub(crate) fn open(
        pipeline: &Pipeline,
        capture: &Capture,
        source: Option<&pipeline::Source>,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let database = &pipeline.databases[&capture.from];
        let password = database.password.as_ref().map(cli::read_secret).transpose()?;
        let url = UrlText::read(&database.url)?.parse()?;
        let mut opened = Self::without_log(url, password, WaitPolicy::until_stop(stop));

        if capture.mode == CaptureMode::Cdc {
            let options = LogOptions {
                wait_policy: opened.wait_policy.clone(),
                ..log_options(pipeline, capture, source)
            };
            opened.slot.clone_from(&options.slot);
            opened.log =
                Some(open_log(&opened.url, opened.password.as_deref(), options).context(&opened.context)?);
        }
        Ok(opened)
    }

    pub(crate) fn without_log(url: Url, password: Option<String>, wait_policy: WaitPolicy) -> Self {
        let context = format!("reading {url}");
        Self {
            url,
            password,
            wait_policy,
            batch_rows: SNAPSHOT_BATCH_ROWS,
            slot: String::new(),
            log: None,
            context,
        }
    }

    /// Describes how an entry of `sources` reads its table.
    pub(crate) fn description(&self, source: &pipeline::Source) -> Description {
        let kind = match source.mode {
            Mode::Snapshot => ReadKind::Snapshot,
            Mode::Incremental => ReadKind::Incremental,
            Mode::Cdc => ReadKind::Changes(&self.slot),
        };
        let options = ReadOptions {
            cursor: source.cursor.clone(),
            ..self.read_options(&source.table, &source.columns)
        };
        Description::new(kind, &self.url, &options)
    }

    pub(crate) fn open_cursor(
        &self,
        options: &CursorOptions,
        checkpoint: Checkpoint,
    ) -> database::Result<CursorReader> {
        CursorReader::open(&self.url, self.password.as_deref(), options, checkpoint)
    }

    /// See [`cursor::has_changed_rows`].
    pub(crate) fn has_changed_rows(
        &self,
        options: &CursorOptions,
        checkpoint: &mut Checkpoint,
    ) -> database::Result<bool> {
        cursor::has_changed_rows(&self.url, self.password.as_deref(), options, checkpoint)
    }

    pub(crate) fn check_access(&mut self) -> cli::Result<()> {
        self.log.as_mut().map_or(Ok(()), |log| log.check_access()).context(&self.context)
    }

    pub(crate) fn relations(&self) -> database::Result<Vec<Relation>> {
        database::relations(&self.url, self.password.as_deref(), &self.wait_policy)
    }

    /// Returns all relations, and finds the followed tables that have become stale.
    pub(crate) fn check_catalog(&mut self, followed: &mut Tables) -> database::Result<Vec<Relation>> {
        match &mut self.log {
            Some(log) => log.check_catalog(followed),
            None => self.relations(),
        }
    }

    /// Returns the selection that `select` makes from the `relations`. If that misses tables which can be read although
    /// the catalog does not list them, selects again with these added.
    pub(crate) fn select<'a>(
        &self,
        mut relations: Vec<Relation>,
        select: impl Fn(&[Relation]) -> Selection<'a>,
    ) -> Selection<'a> {
        let selection = select(&relations);
        let missing =
            selection.tables.iter().filter(|(_, decision)| matches!(decision, Decision::Missing(_)));
        let unlisted: Vec<_> = missing
            .filter(|(name, _)| self.is_unlisted(name, &relations))
            .map(|(name, _)| Relation::in_schema("", name.clone(), false, String::new()))
            .collect();
        if unlisted.is_empty() {
            return selection;
        }

        relations.extend(unlisted);
        select(&relations)
    }

    /// Whether a name that the catalog does not list can be read, such as a table of another `MySQL` database, and is
    /// not just another spelling of a listed table.
    fn is_unlisted(&self, name: &str, relations: &[Relation]) -> bool {
        let short_name = name.split_once('.').map_or(name, |(_, table)| table);
        !relations.iter().any(|relation| relation.is_table && relation.name.eq_ignore_ascii_case(short_name))
            && !self.columns(name, &[]).is_err_and(|error| error.code == Some("no_such_table"))
    }

    /// Returns the options that read these columns of a table, or all.
    pub(crate) fn read_options(&self, table: &str, columns: &[String]) -> ReadOptions {
        ReadOptions {
            table: table.to_owned(),
            columns: columns.to_vec(),
            needs_all_rows: true,
            batch_rows: self.batch_rows,
            wait_policy: self.wait_policy.clone(),
            ..ReadOptions::default()
        }
    }

    fn catalog(&self) -> Option<&dyn Catalog> {
        self.log.as_ref()?.catalog()
    }

    /// Opens a table for a short query. The reader may occupy the log's connection.
    fn open_briefly(&self, options: ReadOptions) -> database::Result<Reader> {
        match self.catalog() {
            Some(catalog) => catalog.open_table(options),
            None => Reader::open(&self.url, self.password.as_deref(), options),
        }
    }

    /// Returns these columns of a table, or all.
    pub(crate) fn columns(&self, table: &str, columns: &[String]) -> database::Result<SourceColumns> {
        let reader = self.open_briefly(self.read_options(table, columns))?;
        Ok(reader.typed_columns())
    }

    /// Returns the collations of a table's columns.
    pub(crate) fn collations(&self, table: &str) -> database::Result<BTreeMap<String, String>> {
        if let Some(catalog) = self.catalog() {
            return match catalog.collations(table) {
                Err(error) if error.code == Some("no_such_table") => Ok(BTreeMap::new()),
                result => result,
            };
        }

        let tables = [table.to_owned()];
        let mut by_table =
            database::collations(&self.url, self.password.as_deref(), &self.wait_policy, &tables)?;
        Ok(by_table.remove(table).unwrap_or_default())
    }

    /// Returns why the log cannot follow these columns of a table, if the capture reads the log.
    pub(crate) fn find_gap(&mut self, table: &str, columns: &[String]) -> database::Result<Option<Warning>> {
        let options = self.read_options(table, columns);
        self.log.as_mut().map_or(Ok(None), |log| log.find_gap(&options))
    }

    /// Returns the start of a range of a table, with about this many rows; `None` if the table has another order.
    pub(crate) fn first_rows_of(
        &self,
        table: &str,
        range: &KeyRange,
        rows: u32,
    ) -> database::Result<Option<KeyRange>> {
        let options = self.read_options(table, &[]);
        database::first_rows_with(range, rows, &options, |options| self.open_briefly(options))
    }

    /// Starts to read rows of a followed table, with all changes that the log has given. Returns `None` if the log can
    /// no longer have its changes.
    pub(crate) fn read_range(&mut self, options: ReadOptions) -> database::Result<Option<TableSnapshot>> {
        let Some(log) = &mut self.log else { return Ok(None) };
        Ok(log.snapshot(options)?.ok().map(|(rows, _)| rows))
    }

    /// Starts the snapshot with the ID `id`. `gap` is a known reason not to follow the table in the log; such a table is
    /// read whole.
    pub(crate) fn snapshot(
        &mut self,
        options: ReadOptions,
        id: u64,
        mut gap: Option<Warning>,
    ) -> database::Result<(TableSnapshot, Sequel)> {
        if let Some(log) = &mut self.log
            && gap.is_none()
        {
            match log.snapshot(options.clone())? {
                Ok((snapshot, bookmark)) => return Ok((snapshot, Sequel::Changes(Box::new(bookmark)))),
                Err(reason) => gap = Some(reason),
            }
        }
        Ok((self.snapshot_without_log(options, id)?, Sequel::Snapshots(gap)))
    }

    /// Starts to read a whole table, whose changes do not follow.
    pub(crate) fn snapshot_without_log(
        &mut self,
        options: ReadOptions,
        id: u64,
    ) -> database::Result<TableSnapshot> {
        let options = ReadOptions { range: None, ..options };
        let mut position = None;
        if let Some(log) = &mut self.log {
            log.check_whole_copy(&options)?;
            position = log.position().at;
        }

        // Other consumers order records by this position.
        let lsn = position.unwrap_or_else(|| format!("{:X}/{:X}", id >> 32, id & 0xffff_ffff));
        TableSnapshot::without_log(&self.url, self.password.as_deref(), &options, &lsn)
    }
}
