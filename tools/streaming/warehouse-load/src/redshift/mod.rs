//! Loads a lake into Amazon Redshift. Redshift's COPY reads the files that a manifest lists directly from S3.
//! Each commit of the lake is submitted as one transaction.

mod api;
mod changes;
mod columns;
mod endpoint;
mod sql;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::{Answer, Context, Error, Out};
use lake::{Commit, Lake};
use process::StopSignal;
use serde_json::json;
use streaming_records::{Load, LoadPlan};

use self::api::{DataApiClient, StatementFailure, StatementOutcome};
use self::changes::ChangeDatabase;
use self::columns::Column;
use self::sql::{LedgerEntry, Statements, Step, parse_row_count};
use crate::LoadArgs;
use crate::changes::{ChangeLoader, Failure, has_changes};
use crate::config::{LoadConfig, RowSource};
use crate::lake_source::{add_counts, commit_load_id, open, select_topic, with_deleted};
use crate::ledger::{LEDGER_VERSION, unsupported_version, warn_forgotten};

pub(crate) use self::endpoint::Endpoint;

/// Runs or plans the configured loads. `total` accumulates their counts, up to a failure.
pub(crate) fn load(
    config: &LoadConfig,
    endpoint: &Endpoint,
    args: &LoadArgs,
    should_apply: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
    total: &mut Load,
) -> cli::Result {
    let usage_error = |reason: &str| Error::invalid("reading arguments", reason);
    let (url, topic) = match &config.source {
        RowSource::Lake { url, topic } if url.starts_with("s3://") => (url, topic.as_deref()),
        _ => {
            return Err(usage_error("Redshift only loads from S3")
                .hint("write rows there with lake-sink; then use --lake s3://BUCKET/PREFIX"));
        }
    };
    if args.reject_args.is_enabled() {
        return Err(usage_error("--reject: a load into Redshift is all or nothing"));
    }
    let context = format!("reading {} in {endpoint}", config.table);
    let aws_connection = args.aws.connection(aws::REDSHIFT_DATA)?;
    // Another region may have a cluster of the same name.
    if let Some(region) = endpoint.region.as_ref().filter(|region| **region != aws_connection.options.region)
    {
        let reason =
            format!("the cluster is in {region}, but the region is {}", aws_connection.options.region);
        return Err(Error::invalid(context, reason).hint(format!("--region {region}")));
    }
    let mut api = DataApiClient::new(endpoint, aws_connection, stop)
        .map_err(|reason| Error::invalid(&context, reason))?;
    let (schema, table) = config.table.split_once('.').unwrap_or(("public", &config.table));
    let mut sql = Statements {
        schema: schema.to_owned(),
        table: table.to_owned(),
        ledger: args.ledger.clone(),
        has_version_column: true,
        key_columns: config.key_columns.clone(),
        version_field: endpoint.version_field.clone(),
        role: endpoint.role.clone(),
    };
    if let Some(topic) = topic.filter(|_| config.is_of_query && should_apply) {
        let schema = crate::lake_source::schema(&open(url, &args.aws, stop)?, topic)?;
        table::create_if_missing(&mut api, &sql, schema.as_ref(), &context)?;
    }
    let (columns, ledger_columns) = table::describe(&mut api, &mut sql, &context)?;
    if !ledger_columns.is_empty() {
        // Upgrade a ledger of an earlier release. If this user may not alter it, it stays usable, because the
        // missing columns would hold only their defaults.
        let upgrade_statements = if should_apply { sql.upgrade_ledger(&ledger_columns) } else { Vec::new() };
        let is_upgraded = !upgrade_statements.is_empty()
            && matches!(
                api.execute("upgrading the ledger", &upgrade_statements)?,
                StatementOutcome::Finished(_)
            );
        sql.has_version_column = is_upgraded || ledger_columns.iter().any(|name| name == sql::VERSION_COLUMN);
    }
    let mut recorded_loads =
        if ledger_columns.is_empty() { BTreeMap::new() } else { read_ledger(&mut api, &sql, None)? };
    if has_lost_rows(&mut api, &sql, &recorded_loads, &context)? && config.forgets_loads()? {
        recorded_loads.clear();
        if should_apply {
            if let StatementOutcome::Failed(failure) = api.execute(&context, &sql.forget_loads())? {
                return Err(failure.to_error(&context));
            }
            recorded_loads = read_ledger(&mut api, &sql, None)?;
            warn_forgotten(&sql.table_name());
        }
    }
    let lake = open(url, &args.aws, stop)?;
    if should_apply && ledger_columns.is_empty() {
        let context = "creating the ledger";
        if let StatementOutcome::Failed(failure) = api.execute(context, &[sql.create_ledger()])? {
            return Err(failure.to_error(context));
        }
    }
    let mut loader = Loader { api, sql, columns, lake: &lake, url };
    loader.load_commits(topic, recorded_loads, should_apply, out, total)
}

/// Returns whether the table is empty, although its loads have left rows in it.
fn has_lost_rows(
    api: &mut DataApiClient,
    sql: &Statements,
    loads: &BTreeMap<String, Load>,
    context: &str,
) -> cli::Result<bool> {
    if loads.values().all(|load| load.inserted + load.updated == 0) {
        return Ok(false);
    }
    match api.query(context, sql.select_any_row()) {
        Ok(rows) if rows.is_empty() => {}
        Err(error) if error.status() == 3 => return Err(error),
        // A user who only appends may lack the privilege to read.
        _ => return Ok(false),
    }
    let versions = format!("{}_keys", sql.ledger);
    if api.query(context, sql.select_table(&versions))?.is_empty() {
        return Ok(true);
    }
    // Changes may have deleted all rows.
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

/// The client and settings that all loads of a run share.
struct Loader<'a> {
    api: DataApiClient,
    sql: Statements,
    columns: Vec<Column>,
    lake: &'a Lake,
    url: &'a str,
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
    fn load_commits(
        &mut self,
        topic: Option<&str>,
        mut recorded_loads: BTreeMap<String, Load>,
        should_apply: bool,
        out: &mut Out,
        total: &mut Load,
    ) -> cli::Result {
        let context = format!("reading the lake {}", self.url);
        let topic = select_topic(self.lake, topic, &context)?;
        let mut answer = Answer::Yes;
        total.already = true;
        // Killed runs leave manifests behind. Those of loads that are not in the ledger yet may still be in
        // use.
        let leftover_manifests = if should_apply {
            self.lake.list_metadata_files(MANIFEST_DIR).context(&context)?
        } else {
            Vec::new()
        };
        let mut pending = Vec::new();
        for commit in self.lake.entries() {
            let commit = commit.context(&context)?;
            if commit.topic != topic {
                continue;
            }
            if let Some(recorded_load) = recorded_loads.remove(&commit_load_id(&commit)) {
                crate::lake_source::require_same_rows(&commit, None, &recorded_load, &context)?;
                add_counts(total, &recorded_load);
                if !leftover_manifests.is_empty() {
                    self.remove_leftover_manifest(&leftover_manifests, &commit).context(&context)?;
                }
            } else {
                pending.push(commit);
            }
        }
        let is_column = |name: &str| self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
        if has_changes(self.lake, &pending, is_column, &context)? {
            return self.load_changes(&pending, should_apply, out, total);
        }
        for (index, commit) in pending.iter().enumerate() {
            let load_id = commit_load_id(commit);
            let manifest = self.manifest(commit);
            let statements = self.statements(commit, &load_id, &manifest)?;
            let rows = commit.files.iter().map(|file| file.rows).sum();
            if !should_apply {
                let sql = statements.into_iter().map(|(_, statement)| statement).collect();
                let (target, source) = (self.sql.table_name(), self.url.to_owned());
                add_counts(total, &Load { rows, ..Load::default() });
                out.emit(&LoadPlan { target, load_id, source, rows, rejected: 0, sql })?;
                answer = Answer::No;
                continue;
            }
            let load = match self.apply(&load_id, rows, &manifest, &statements)? {
                Outcome::Loaded(load) => load,
                Outcome::CountsDiffer => return Ok(Answer::No),
                Outcome::HasChanges => return self.load_changes(&pending[index..], should_apply, out, total),
            };
            add_counts(total, &load);
            out.emit(&load)?;
            out.flush()?;
        }
        Ok(answer)
    }

    /// Applies or plans commits of change records.
    fn load_changes(
        &mut self,
        mut commits: &[Commit],
        should_apply: bool,
        out: &mut Out,
        total: &mut Load,
    ) -> cli::Result {
        let context = format!("loading {} into {}", self.url, self.sql.table_name());
        while !commits.is_empty() {
            let mut database =
                ChangeDatabase::new(&mut self.api, &self.sql, &self.columns, (self.lake, self.url))?;
            if should_apply && !self.sql.key_columns.is_empty() {
                database.create_versions()?;
            }
            let mut changes = ChangeLoader::new(database, should_apply)?;
            let loads = match changes.load_commits(self.lake, self.url, commits) {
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
            for loads in loads.chunks(LOADS_PER_BATCH).filter(|_| should_apply) {
                if let StatementOutcome::Failed(failure) =
                    self.api.execute(&context, &self.sql.record_loads(loads))?
                {
                    return Err(failure.to_error(&context));
                }
            }
            for load in loads {
                add_counts(total, &load);
                if should_apply {
                    out.emit(&load)?;
                } else {
                    let Load { target, load_id, source, rows, .. } = load;
                    out.emit(&LoadPlan { target, load_id, source, rows, rejected: 0, sql: sql.clone() })?;
                }
            }
            out.flush()?;
        }
        Ok(if should_apply { Answer::Yes } else { Answer::No })
    }

    /// Removes the COPY manifest of a load that is in the ledger, if a killed run left it behind.
    fn remove_leftover_manifest(&self, leftovers: &[String], commit: &Commit) -> lake::Result<()> {
        let name = self.manifest(commit).name;
        let is_leftover = leftovers.iter().any(|leftover| name.ends_with(&format!("/{leftover}")));
        if is_leftover { self.lake.remove_metadata_file(&name) } else { Ok(()) }
    }

    /// Builds the manifest of a commit, with the expected size of each file.
    fn manifest(&self, commit: &Commit) -> Manifest {
        let lake_url = self.url.trim_end_matches('/');
        let entry = |file: &lake::DataFile| json!({"url": format!("{lake_url}/{}", file.file), "mandatory": true, "meta": {"content_length": file.bytes}});
        let entries: Vec<_> = commit.files.iter().map(entry).collect();
        let content = json!({"entries": entries}).to_string().into_bytes();
        let sha256 = data_encoding::HEXLOWER.encode(&<sha2::Sha256 as sha2::Digest>::digest(&content));
        Manifest { name: format!("{MANIFEST_DIR}/{}.manifest", &sha256[..32]), content, sha256 }
    }

    fn statements(&self, commit: &Commit, id: &str, manifest: &Manifest) -> cli::Result<Vec<(Step, String)>> {
        let context = format!("loading {id} into {}", self.sql.table_name());
        let schema = commit.schemas.get(&commit.topic);
        let schema = schema.ok_or_else(|| Error::invalid(&context, "the commit has no columns"))?;
        let columns = columns::map_columns(schema, &self.columns).map_err(|errors| {
            Error::invalid_all(&context, errors).hint("ALTER TABLE … ADD COLUMN …, or another table")
        })?;
        let entry = LedgerEntry {
            id,
            source: self.url,
            sha256: &manifest.sha256,
            rows: commit.files.iter().map(|file| file.rows).sum(),
        };
        let manifest_url = format!("{}/{}", self.url.trim_end_matches('/'), manifest.name);
        Ok(self.sql.load(&entry, &manifest_url, &columns))
    }

    /// Runs a load.
    fn apply(
        &mut self,
        id: &str,
        rows: u64,
        manifest: &Manifest,
        statements: &[(Step, String)],
    ) -> cli::Result<Outcome> {
        let context = format!("loading {id} into {}", self.sql.table_name());
        self.lake.write_metadata_file(&manifest.name, &manifest.content).context(&context)?;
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
                    self.lake.remove_metadata_file(&manifest.name).context(&context)?;
                    return self.handle_failure(&context, step, &failure, rows);
                }
                true
            }
        };
        self.lake.remove_metadata_file(&manifest.name).context(&context)?;
        let recorded_load = read_ledger(&mut self.api, &self.sql, Some(id))?.remove(id);
        let load = recorded_load.ok_or_else(|| Error::unavailable(&context, "it is not in the ledger"))?;
        Ok(Outcome::Loaded(Load { already: was_loaded, source: self.url.to_owned(), ..load }))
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
        match step {
            _ if failure.is_transient() => Err(failure.to_error(context)),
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
            Step::NotLoaded | Step::Other => Err(failure.to_error(context)),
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
