//! Loads a lake into Amazon Redshift, whose COPY reads the files that a manifest lists from S3.
//!
//! `iceberg` loads an Iceberg table. This file loads the commits of a Parquet lake, each as one transaction.

mod api;
mod changes;
mod columns;
mod endpoint;
mod iceberg;
mod sql;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::{Answer, Context, Error};
use lake::Commit;
use lake_options::Location;
use process::StopSignal;
use serde_json::json;
use streaming_records::{Load, LoadPlan};

use self::api::{DataApiClient, StatementFailure, StatementOutcome};
use self::changes::ChangeDatabase;
use self::columns::Column;
use self::sql::{LedgerEntry, Statements, Step, parse_row_count};
use crate::LoadArgs;
use crate::changes::{ChangeLoader, Failure, has_changes};
use crate::config::LoadConfig;
use crate::iceberg::Run;
use crate::lake_source::{ParquetTopic, add_counts, commit_load_id, with_deleted};
use crate::ledger::{LEDGER_VERSION, unsupported_version, warn_forgotten};

pub(crate) use self::endpoint::Endpoint;

pub(crate) fn not_in_s3() -> Error {
    Error::invalid("reading arguments", "Redshift only loads from S3")
        .hint("write rows there with lake-sink; then use --lake s3://BUCKET/PREFIX")
}

pub(crate) fn check_arguments(args: &LoadArgs, lake: &Location) -> cli::Result<()> {
    if !lake.to_string().starts_with("s3://") {
        return Err(not_in_s3());
    }
    if args.reject_args.is_enabled() {
        return Err(Error::invalid("reading arguments", "--reject: a load into Redshift is all or nothing"));
    }
    Ok(())
}

/// The client and settings that all loads into one table share.
pub(crate) struct Loader<'a> {
    config: &'a LoadConfig,
    /// The prefix of errors about the table.
    context: String,
    api: DataApiClient,
    sql: Statements,
    /// Empty while the table does not exist.
    columns: Vec<Column>,
    has_ledger: bool,
    has_fixed_columns: bool,
}

impl<'a> Loader<'a> {
    pub(crate) fn open(
        config: &'a LoadConfig,
        endpoint: &Endpoint,
        args: &LoadArgs,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let context = format!("reading {} in {endpoint}", config.table);
        let aws_connection = args.aws.connection(aws::REDSHIFT_DATA)?;

        // Another region may have a cluster of the same name.
        if let Some(region) =
            endpoint.region.as_ref().filter(|region| **region != aws_connection.options.region)
        {
            let reason =
                format!("the cluster is in {region}, but the region is {}", aws_connection.options.region);
            return Err(Error::invalid(context, reason).hint(format!("--region {region}")));
        }

        let api = DataApiClient::new(endpoint, aws_connection, stop)
            .map_err(|reason| Error::invalid(&context, reason))?;
        let (schema, table) = config.table.split_once('.').unwrap_or(("public", &config.table));
        let sql = Statements {
            schema: schema.to_owned(),
            table: table.to_owned(),
            ledger: args.ledger.clone(),
            has_version_column: true,
            key_columns: config.key_columns.clone(),
            version_field: endpoint.version_field.clone(),
            role: endpoint.role.clone(),
        };

        let mut loader = Self {
            config,
            context,
            api,
            sql,
            columns: Vec::new(),
            has_ledger: false,
            has_fixed_columns: args.fixed_columns,
        };

        // A wrong cluster or login must show, also while the lake has nothing to load.
        loader.describe(false)?;
        Ok(loader)
    }

    /// Reads the columns of the table and of the ledger.
    fn describe(&mut self, should_upgrade: bool) -> cli::Result<()> {
        let (columns, ledger_columns) = table::describe(&mut self.api, &self.sql, &self.context)?;
        self.columns = columns;
        self.has_ledger = !ledger_columns.is_empty();
        if !self.has_ledger {
            return Ok(());
        }

        // If this user may not alter a ledger of an earlier release, it stays usable, because the missing columns
        // would hold only their defaults.
        self.sql.has_version_column = ledger_columns.iter().any(|name| name == sql::VERSION_COLUMN);
        let statements = self.sql.upgrade_ledger(&ledger_columns);
        if should_upgrade && !statements.is_empty() {
            let outcome = self.api.execute("upgrading the ledger", &statements)?;
            self.sql.has_version_column |= matches!(outcome, StatementOutcome::Finished(_));
        }
        Ok(())
    }

    fn create_ledger(&mut self) -> cli::Result<()> {
        let context = "creating the ledger";
        if !self.has_ledger
            && let StatementOutcome::Failed(failure) =
                self.api.execute(context, &[self.sql.create_ledger()])?
        {
            // Two runs cannot create it at the same time.
            self.describe(false)?;
            if !self.has_ledger {
                return Err(failure.to_error(context));
            }
        }

        self.has_ledger = true;
        Ok(())
    }

    /// Loads the commits of a Parquet lake that the ledger lacks.
    fn load_parquet(&mut self, source: &ParquetTopic, run: &mut Run) -> cli::Result {
        self.describe(run.should_apply)?;
        if self.columns.is_empty() {
            return Err(table::no_such_table(&self.sql, &self.context));
        }
        if self.config.needs_key && self.sql.key_columns.is_empty() {
            return Err(crate::config::missing_key());
        }

        table::resolve_names(&mut self.sql, &self.columns, &self.context)?;

        let Self { api, sql, context, .. } = self;
        let mut recorded_loads = if self.has_ledger { read_ledger(api, sql, None)? } else { BTreeMap::new() };
        if has_lost_rows(api, sql, &recorded_loads, context)?
            && self.config.forgets_loads(!sql.key_columns.is_empty())?
        {
            recorded_loads.clear();
            if run.should_apply {
                if let StatementOutcome::Failed(failure) = api.execute(context, &sql.forget_loads())? {
                    return Err(failure.to_error(context));
                }
                recorded_loads = read_ledger(api, sql, None)?;
                warn_forgotten(&sql.table_name());
            }
        }

        if run.should_apply {
            self.create_ledger()?;
        }
        self.load_pending(source, recorded_loads, run)
    }
}

/// Returns whether the table has no rows. A user who only appends may lack the privilege to see that, so a permanent
/// error counts as no. An outage (status 3) is passed on.
fn is_empty(api: &mut DataApiClient, sql: &Statements, context: &str) -> cli::Result<bool> {
    match api.query(context, sql.select_any_row()) {
        Ok(rows) => Ok(rows.is_empty()),
        Err(error) if error.status() == 3 => Err(error),
        Err(_) => Ok(false),
    }
}

/// Returns whether the table is empty, although its loads have left rows in it.
fn has_lost_rows(
    api: &mut DataApiClient,
    sql: &Statements,
    loads: &BTreeMap<String, Load>,
    context: &str,
) -> cli::Result<bool> {
    if loads.values().all(|load| load.inserted + load.updated == 0) || !is_empty(api, sql, context)? {
        return Ok(false);
    }
    let versions = format!("{}_keys", sql.ledger);
    if api.query(context, sql.select_table(&versions))?.is_empty() {
        return Ok(true);
    }
    // Changes may have deleted all rows. Then no key has the action `u`, which marks a row that exists.
    let actions = api.query(context, sql.select_version_actions(&versions))?.concat();
    Ok(actions.is_empty() || actions.iter().flatten().any(|action| action == "u"))
}

/// Reads the table's loads from the ledger, by load ID: all of them, or only `id`.
fn read_ledger(
    api: &mut DataApiClient,
    sql: &Statements,
    id: Option<&str>,
) -> cli::Result<BTreeMap<String, Load>> {
    let context = "reading the ledger";
    let parse_ledger_row = |row: Vec<Option<String>>| {
        let text_at = |index: usize| row.get(index).cloned().flatten().unwrap_or_default();
        let count_at = |index: usize| text_at(index).parse().unwrap_or_default();
        let load = Load {
            target: sql.table_name(),
            load_id: text_at(0),
            sha256: text_at(1),
            already: true,
            rows: count_at(2),
            inserted: count_at(3),
            updated: count_at(4),
            superseded: count_at(5),
            unchanged: count_at(7),
            ..Load::default()
        };
        (text_at(0), with_deleted(load))
    };

    let rows = api.query(context, sql.select_ledger_entries(id))?;
    let version_of = |row: &Vec<Option<String>>| row.get(6)?.as_ref()?.parse::<u64>().ok();
    if let Some(version) = rows.iter().filter_map(version_of).find(|version| *version > LEDGER_VERSION) {
        return Err(unsupported_version(version));
    }
    Ok(rows.into_iter().map(parse_ledger_row).collect())
}

const MANIFEST_DIR: &str = "_load";

/// The number of loads that one batch records. The Data API takes 40 statements.
const LOADS_PER_BATCH: usize = 32;

/// A COPY manifest, which lists the files to load.
struct Manifest {
    /// The manifest's path, relative to the lake.
    name: String,
    content: Vec<u8>,
    sha256: String,
}

/// The result of copying a commit.
enum Outcome {
    Loaded(Load),
    /// Nothing was loaded, because the numbers of rows differ.
    CountsDiffer,
    /// Nothing was loaded, because the rows are flattened changes.
    HasChanges,
}

impl Loader<'_> {
    /// Loads, in order, every commit of a topic that is not in the ledger yet.
    fn load_pending(
        &mut self,
        source: &ParquetTopic,
        mut recorded_loads: BTreeMap<String, Load>,
        run: &mut Run,
    ) -> cli::Result {
        let context = source.context();
        let should_apply = run.should_apply;
        let mut answer = Answer::Yes;

        // Killed runs leave manifests behind. Those of loads that are not in the ledger yet may still be in
        // use.
        let leftover_manifests = if should_apply {
            source.lake.list_metadata_files(MANIFEST_DIR).context(&context)?
        } else {
            Vec::new()
        };

        let mut pending = Vec::new();
        for commit in source.commits() {
            let commit = commit?;
            if let Some(recorded_load) = recorded_loads.remove(&commit_load_id(&commit)) {
                crate::lake_source::require_same_rows(&commit, None, &recorded_load, &context)?;
                add_counts(run.total, &recorded_load);
                if !leftover_manifests.is_empty() {
                    Self::remove_leftover_manifest(source, &leftover_manifests, &commit).context(&context)?;
                }
            } else {
                pending.push(commit);
            }
        }

        let is_column = |name: &str| self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
        if has_changes(&source.lake, &pending, is_column, &context)? {
            return self.load_changes(source, &pending, run);
        }

        for (index, commit) in pending.iter().enumerate() {
            let load_id = commit_load_id(commit);
            let manifest = Self::manifest(source, commit);
            let statements = self.statements(source, commit, &load_id, &manifest)?;
            let rows = commit.files.iter().map(|file| file.rows).sum();
            if !should_apply {
                let sql = statements.into_iter().map(|(_, statement)| statement).collect();
                let target = self.sql.table_name();
                add_counts(run.total, &Load { rows, ..Load::default() });
                run.out.emit(&LoadPlan {
                    target,
                    load_id,
                    source: source.url.clone(),
                    rows,
                    rejected: 0,
                    sql,
                })?;
                answer = Answer::No;
                continue;
            }

            let load = match self.apply_commit(source, &load_id, rows, &manifest, &statements)? {
                Outcome::Loaded(load) => load,
                Outcome::CountsDiffer => return Ok(Answer::No),
                Outcome::HasChanges => return self.load_changes(source, &pending[index..], run),
            };
            add_counts(run.total, &load);
            run.out.emit(&load)?;
            run.out.flush()?;
        }

        Ok(answer)
    }

    /// Applies or plans commits of change records.
    fn load_changes(&mut self, source: &ParquetTopic, mut commits: &[Commit], run: &mut Run) -> cli::Result {
        let should_apply = run.should_apply;
        let context = format!("loading {} into {}", source.url, self.sql.table_name());
        while !commits.is_empty() {
            let mut database =
                ChangeDatabase::new(&mut self.api, &self.sql, &self.columns, (&source.lake, &source.url))?;
            if should_apply && !self.sql.key_columns.is_empty() {
                database.create_versions()?;
            }

            let mut changes = ChangeLoader::new(database, should_apply)?;
            let loads = match changes.load_commits(&source.lake, &source.url, commits) {
                Ok(loads) => loads,
                Err(Failure::Error(error)) => return Err(error),
                Err(Failure::CountsDiffer) => {
                    cli::warn(format!(
                        "{context}: counts differ: rows are missing, or a key occurs twice; the rest was not loaded"
                    ));
                    return Ok(Answer::No);
                }
            };

            let sql = changes.plan();
            commits = &commits[loads.len()..];
            if should_apply {
                for loads in loads.chunks(LOADS_PER_BATCH) {
                    if let StatementOutcome::Failed(failure) =
                        self.api.execute(&context, &self.sql.record_loads(loads))?
                    {
                        return Err(failure.to_error(&context));
                    }
                }
            }

            for load in loads {
                add_counts(run.total, &load);
                if should_apply {
                    run.out.emit(&load)?;
                } else {
                    let Load { target, load_id, source, rows, .. } = load;
                    run.out.emit(&LoadPlan {
                        target,
                        load_id,
                        source,
                        rows,
                        rejected: 0,
                        sql: sql.clone(),
                    })?;
                }
            }

            run.out.flush()?;
        }

        Ok(if should_apply { Answer::Yes } else { Answer::No })
    }

    /// Removes the COPY manifest of a load that is in the ledger, if a killed run left it behind.
    fn remove_leftover_manifest(
        source: &ParquetTopic,
        leftovers: &[String],
        commit: &Commit,
    ) -> lake::Result<()> {
        let name = Self::manifest(source, commit).name;
        let is_leftover = leftovers.iter().any(|leftover| name.ends_with(&format!("/{leftover}")));
        if is_leftover { source.lake.remove_metadata_file(&name) } else { Ok(()) }
    }

    /// Builds the manifest of a commit, with the expected size of each file.
    fn manifest(source: &ParquetTopic, commit: &Commit) -> Manifest {
        let lake_url = source.url.trim_end_matches('/');
        let entry = |file: &lake::DataFile| json!({"url": format!("{lake_url}/{}", file.file), "mandatory": true, "meta": {"content_length": file.bytes}});
        let entries: Vec<_> = commit.files.iter().map(entry).collect();
        let content = json!({"entries": entries}).to_string().into_bytes();
        let sha256 = data_encoding::HEXLOWER.encode(&<sha2::Sha256 as sha2::Digest>::digest(&content));
        Manifest { name: format!("{MANIFEST_DIR}/{}.manifest", &sha256[..32]), content, sha256 }
    }

    fn statements(
        &self,
        source: &ParquetTopic,
        commit: &Commit,
        id: &str,
        manifest: &Manifest,
    ) -> cli::Result<Vec<(Step, String)>> {
        let context = format!("loading {id} into {}", self.sql.table_name());
        let schema = commit.schemas.get(&commit.topic);
        let schema = schema.ok_or_else(|| Error::invalid(&context, "the commit has no columns"))?;
        let columns = columns::map_columns(schema, &self.columns).map_err(|errors| {
            Error::invalid_all(&context, errors).hint("ALTER TABLE … ADD COLUMN …, or another table")
        })?;
        let entry = LedgerEntry {
            id,
            source: &source.url,
            sha256: &manifest.sha256,
            rows: commit.files.iter().map(|file| file.rows).sum(),
        };
        let manifest_url = format!("{}/{}", source.url.trim_end_matches('/'), manifest.name);
        Ok(self.sql.load(&entry, &manifest_url, &columns))
    }

    /// Runs a load.
    fn apply_commit(
        &mut self,
        source: &ParquetTopic,
        id: &str,
        rows: u64,
        manifest: &Manifest,
        statements: &[(Step, String)],
    ) -> cli::Result<Outcome> {
        let context = format!("loading {id} into {}", self.sql.table_name());
        source.lake.write_metadata_file(&manifest.name, &manifest.content).context(&context)?;
        let sql: Vec<_> = statements.iter().map(|(_, statement)| statement.clone()).collect();
        let was_loaded = match self.api.execute(&context, &sql)? {
            StatementOutcome::Finished(_) => false,
            StatementOutcome::Failed(failure) => {
                let step = failure
                    .statement_index
                    .and_then(|index| statements.get(index))
                    .map_or(Step::Other, |(step, _)| *step);
                // A failed `NotLoaded` check means that another run, or a killed one, completed this load
                // after the ledger was read.
                if step != Step::NotLoaded || failure.is_transient() {
                    source.lake.remove_metadata_file(&manifest.name).context(&context)?;
                    return self.handle_failure(&context, step, &failure, rows);
                }
                true
            }
        };

        source.lake.remove_metadata_file(&manifest.name).context(&context)?;
        let recorded_load = read_ledger(&mut self.api, &self.sql, Some(id))?.remove(id);
        let load = recorded_load.ok_or_else(|| Error::unavailable(&context, "it is not in the ledger"))?;
        Ok(Outcome::Loaded(Load { already: was_loaded, source: source.url.clone(), ..load }))
    }

    /// Converts a failed statement into an error or an outcome.
    fn handle_failure(
        &mut self,
        context: &str,
        step: Step,
        failure: &StatementFailure,
        rows: u64,
    ) -> cli::Result<Outcome> {
        let count =
            parse_row_count(&failure.message).map_or_else(|| "other".to_owned(), |count| count.to_string());
        let invalid_load = |reason: String| Err(Error::invalid(context, reason));
        if failure.is_transient() {
            return Err(failure.to_error(context));
        }

        match step {
            Step::CopiedCount | Step::MergedCount => {
                let description =
                    if step == Step::CopiedCount { "were copied" } else { "of its keys are in the table" };
                cli::warn(format!(
                    "{context}: counts differ: the lake has {rows} rows, {count} {description}; nothing was loaded"
                ));
                Ok(Outcome::CountsDiffer)
            }
            Step::NoPlaceholders => Ok(Outcome::HasChanges),
            Step::NoRounding => {
                invalid_load(format!("{count} rows have numbers that the table's columns would round"))
            }
            Step::NoNullKeys => invalid_load(format!("the key of {count} rows is null")),
            Step::UniqueKeys => {
                Err(Error::invalid(context, format!("{count} keys occur twice: which row is newer?"))
                    .hint("use --version-field COLUMN, since COPY does not keep the order of rows"))
            }
            Step::Copy => Err(self.copy_error(context, failure)),
            Step::NotLoaded | Step::NoLostRows | Step::UniqueTable | Step::Other => {
                Err(failure.to_error(context))
            }
        }
    }

    /// Builds the error for a failed COPY, with the details from `SYS_LOAD_ERROR_DETAIL`.
    fn copy_error(&mut self, context: &str, failure: &StatementFailure) -> Error {
        let mut reasons = vec![format!("load_errors: {}", failure.message)];
        if let Some(query_id) = failure.query_id {
            let details = self.api.query("reading SYS_LOAD_ERROR_DETAIL", sql::select_load_errors(query_id));
            reasons.extend(details.unwrap_or_default().into_iter().map(|row| {
                let text_at = |index: usize| {
                    row.get(index).and_then(Option::as_deref).unwrap_or_default().trim().to_owned()
                };
                format!("{} line {}: {}: {} ({})", text_at(0), text_at(1), text_at(2), text_at(4), text_at(3))
            }));
        }

        Error::invalid_all(context, reasons)
    }
}
