//! Loads into Amazon Redshift: its own COPY fetches a lake's files from S3, told which by a
//! manifest. Each commit of the lake is one transaction, handed in as a whole.

mod api;
mod columns;
mod place;
mod sql;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use cli::{Answer, Context, Error, Out};
use lake::{Commit, Lake};
use process::StopSignal;
use serde_json::json;
use streaming_records::{Load, LoadPlan};

use self::api::{Api, End, Failure};
use self::columns::Column;
use self::sql::{Entry, Sql, Step, found};
use crate::Asked;
use crate::job::{From, Job};
use crate::ledger::{VERSION, newer};
use crate::of_lake::{add, id, open, topic_of};

pub(crate) use self::place::Place;

/// Makes the loads of a job, or tells what they would be; `all` is their sum, as far as it comes.
pub(crate) fn load(
    job: &Job,
    place: &Place,
    asked: &Asked,
    applies: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
    all: &mut Load,
) -> cli::Result {
    let wrong = |why: &str| Error::invalid("reading arguments", why);
    let (url, topic) = match &job.from {
        From::Lake { url, topic } if url.starts_with("s3://") => (url, topic.as_deref()),
        _ => {
            return Err(wrong("Redshift only loads from S3")
                .hint("write rows there with lake-sink; then use --lake s3://BUCKET/PREFIX"));
        }
    };
    if asked.aside.is_enabled() {
        return Err(wrong("--reject: a load into Redshift is all or nothing"));
    }
    let doing = format!("reading {} in {place}", job.table);
    let access = asked.aws.connection("REDSHIFT_DATA")?;
    let mut api = Api::new(place, access, stop).map_err(|why| Error::invalid(&doing, why))?;
    let (schema, table) = job.table.split_once('.').unwrap_or(("public", &job.table));
    let mut sql = Sql {
        schema: schema.to_owned(),
        table: table.to_owned(),
        ledger: asked.ledger.clone(),
        has_versions: true,
        key: job.key.clone(),
        version_field: place.version_field.clone(),
        role: place.role.clone(),
    };
    let (columns, ledger) = table::look(&mut api, &mut sql, &doing)?;
    if !ledger.is_empty() {
        // Of an earlier release. If it is another's to alter it stays so, and misses defaults alone.
        let grow = if applies { sql.grow_ledger(&ledger) } else { Vec::new() };
        let grown = !grow.is_empty() && matches!(api.run("upgrading the ledger", &grow)?, End::Done(_));
        sql.has_versions = grown || ledger.iter().any(|name| name == sql::VERSION);
    }
    let known = if ledger.is_empty() { BTreeMap::new() } else { known(&mut api, &sql, None)? };
    let lake = open(url, &asked.aws, stop)?;
    if applies && ledger.is_empty() {
        let doing = "creating the ledger";
        if let End::Failed(failure) = api.run(doing, &[sql.make_ledger()])? {
            return Err(failure.error(doing));
        }
    }
    let mut loader = Loader { api, sql, columns, lake: &lake, url };
    loader.all(topic, known, applies, out, all)
}

/// The loads the ledger has of the table, by name: all, or one.
fn known(api: &mut Api, sql: &Sql, id: Option<&str>) -> cli::Result<BTreeMap<String, Load>> {
    let doing = "reading the ledger";
    let load = |row: Vec<Option<String>>| {
        let text = |at: usize| row.get(at).cloned().flatten().unwrap_or_default();
        let count = |at: usize| text(at).parse().unwrap_or_default();
        let load = Load {
            target: sql.name(),
            load_id: text(0),
            sha256: text(1),
            already: true,
            rows: count(2),
            inserted: count(3),
            updated: count(4),
            superseded: count(5),
            ..Load::default()
        };
        (text(0), load)
    };
    let lines = api.ask(doing, sql.known(id))?;
    let version = |line: &Vec<Option<String>>| line.get(6)?.as_ref()?.parse::<u64>().ok();
    if let Some(version) = lines.iter().filter_map(version).find(|version| *version > VERSION) {
        return Err(newer(version));
    }
    Ok(lines.into_iter().map(load).collect())
}

/// What every load of a run is made with.
struct Loader<'a> {
    api: Api,
    sql: Sql,
    columns: Vec<Column>,
    lake: &'a Lake,
    url: &'a str,
}

/// The folder of the lake where they are.
const MANIFESTS: &str = "_load";

/// What COPY is told to fetch.
struct Manifest {
    /// Its name below the lake.
    name: String,
    content: Vec<u8>,
    sha256: String,
}

impl Loader<'_> {
    /// Loads every commit of a topic that was not loaded yet, in their order.
    fn all(
        &mut self,
        topic: Option<&str>,
        mut known: BTreeMap<String, Load>,
        applies: bool,
        out: &mut Out,
        all: &mut Load,
    ) -> cli::Result {
        let doing = format!("reading the lake {}", self.url);
        let topic = topic_of(self.lake, topic, &doing)?;
        let mut answer = Answer::Yes;
        all.already = true;
        // Of runs that were killed; those of loads that are not known yet may still be needed.
        let left =
            if applies { self.lake.list_metadata_files(MANIFESTS).context(&doing)? } else { Vec::new() };
        for commit in self.lake.entries() {
            let commit = commit.context(&doing)?;
            if commit.topic != topic {
                continue;
            }
            let id = id(&commit);
            if let Some(known) = known.remove(&id) {
                crate::of_lake::require_same(&commit, None, &known, &doing)?;
                add(all, &known);
                if !left.is_empty() {
                    self.tidy(&left, &commit).context(&doing)?;
                }
                continue;
            }
            let manifest = self.manifest(&commit);
            let statements = self.statements(&commit, &id, &manifest)?;
            let rows = commit.files.iter().map(|file| file.rows).sum();
            if !applies {
                let sql = statements.into_iter().map(|(_, statement)| statement).collect();
                let (target, source) = (self.sql.name(), self.url.to_owned());
                add(all, &Load { rows, ..Load::default() });
                out.emit(&LoadPlan { target, load_id: id, source, rows, rejected: 0, sql })?;
                answer = Answer::No;
                continue;
            }
            let Some(load) = self.apply(&id, rows, &manifest, &statements)? else {
                return Ok(Answer::No);
            };
            add(all, &load);
            out.emit(&load)?;
            out.flush()?;
        }
        Ok(answer)
    }

    /// Removes the manifest of a load that is known, if it is among those that were left.
    fn tidy(&self, left: &[String], commit: &Commit) -> lake::Result<()> {
        let name = self.manifest(commit).name;
        let is_left = left.iter().any(|left| name.ends_with(&format!("/{left}")));
        if is_left { self.lake.remove_metadata_file(&name) } else { Ok(()) }
    }

    /// The files of a commit, each with the size it has to have.
    fn manifest(&self, commit: &Commit) -> Manifest {
        let lake = self.url.trim_end_matches('/');
        let entry = |file: &lake::DataFile| json!({"url": format!("{lake}/{}", file.file), "mandatory": true, "meta": {"content_length": file.bytes}});
        let entries: Vec<_> = commit.files.iter().map(entry).collect();
        let content = json!({"entries": entries}).to_string().into_bytes();
        let sha256 = data_encoding::HEXLOWER.encode(&<sha2::Sha256 as sha2::Digest>::digest(&content));
        Manifest { name: format!("{MANIFESTS}/{}.manifest", &sha256[..32]), content, sha256 }
    }

    fn statements(&self, commit: &Commit, id: &str, manifest: &Manifest) -> cli::Result<Vec<(Step, String)>> {
        let doing = format!("loading {id} into {}", self.sql.name());
        let schema = commit.schemas.get(&commit.topic);
        let schema = schema.ok_or_else(|| Error::invalid(&doing, "the commit has no columns"))?;
        let columns = columns::fit(schema, &self.columns).map_err(|wrong| {
            Error::invalid_all(&doing, wrong).hint("ALTER TABLE … ADD COLUMN …, or another table")
        })?;
        let entry = Entry {
            id,
            source: self.url,
            sha256: &manifest.sha256,
            rows: commit.files.iter().map(|file| file.rows).sum(),
        };
        let manifest = format!("{}/{}", self.url.trim_end_matches('/'), manifest.name);
        Ok(self.sql.load(&entry, &manifest, &columns))
    }

    /// Makes a load; none if the counts do not agree, and nothing was loaded.
    fn apply(
        &mut self,
        id: &str,
        rows: u64,
        manifest: &Manifest,
        statements: &[(Step, String)],
    ) -> cli::Result<Option<Load>> {
        let doing = format!("loading {id} into {}", self.sql.name());
        self.lake.write_metadata_file(&manifest.name, &manifest.content).context(&doing)?;
        let sql: Vec<_> = statements.iter().map(|(_, statement)| statement.clone()).collect();
        let already = match self.api.run(&doing, &sql)? {
            End::Done(_) => false,
            End::Failed(failure) => {
                let step =
                    failure.at.and_then(|at| statements.get(at)).map_or(Step::Other, |(step, _)| *step);
                // Somebody else has made it since the ledger was read, or a run of ours that was killed.
                if step != Step::New || failure.passes() {
                    self.lake.remove_metadata_file(&manifest.name).context(&doing)?;
                    return self.failed(&doing, step, &failure, rows);
                }
                true
            }
        };
        self.lake.remove_metadata_file(&manifest.name).context(&doing)?;
        let found = known(&mut self.api, &self.sql, Some(id))?.remove(id);
        let load = found.ok_or_else(|| Error::unavailable(&doing, "it is not in the ledger"))?;
        Ok(Some(Load { already, source: self.url.to_owned(), ..load }))
    }

    /// What a statement that failed means: none if the counts do not agree.
    fn failed(&mut self, doing: &str, step: Step, failure: &Failure, rows: u64) -> cli::Result<Option<Load>> {
        let count = found(&failure.why).map_or_else(|| "other".to_owned(), |count| count.to_string());
        let invalid = |why: String| Err(Error::invalid(doing, why));
        match step {
            _ if failure.passes() => Err(failure.error(doing)),
            Step::Complete | Step::There => {
                let place =
                    if step == Step::Complete { "were copied" } else { "of its keys are in the table" };
                cli::warn(format!(
                    "{doing}: counts differ: the lake has {rows} rows, {count} {place}; nothing was loaded"
                ));
                Ok(None)
            }
            Step::Exact => invalid(format!("{count} rows have numbers that the table's columns would round")),
            Step::Keyed => invalid(format!("the key of {count} rows is null")),
            Step::Single => {
                Err(Error::invalid(doing, format!("{count} keys occur twice: which row is newer?"))
                    .hint("use --version-field COLUMN, since COPY does not keep the order of rows"))
            }
            Step::Copy => Err(self.copy_failed(doing, failure)),
            Step::New | Step::Other => Err(failure.error(doing)),
        }
    }

    /// What the system's table has of rows COPY could not take.
    fn copy_failed(&mut self, doing: &str, failure: &Failure) -> Error {
        let mut reasons = vec![format!("load_errors: {}", failure.why)];
        if let Some(query) = failure.query {
            let found = self.api.ask("reading SYS_LOAD_ERROR_DETAIL", sql::load_errors(query));
            reasons.extend(found.unwrap_or_default().into_iter().map(|row| {
                let text =
                    |at: usize| row.get(at).and_then(Option::as_deref).unwrap_or_default().trim().to_owned();
                format!("{} line {}: {}: {} ({})", text(0), text(1), text(2), text(4), text(3))
            }));
        }
        Error::invalid_all(doing, reasons)
    }
}
