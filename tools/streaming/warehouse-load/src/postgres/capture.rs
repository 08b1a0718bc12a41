//! Keeps a table for each table of a capture, or for the results of each query.
//!
//! The table `bareplane_copies` says which tables are the capture's, and has their states and their freshness. A snapshot is collected in a
//! staging table. It then replaces the rows in one transaction, so that the table keeps its readers, grants and views.

mod rows;
pub(super) mod views;

use std::collections::BTreeMap;
use std::sync::Arc;

use capture_stream::{
    Change, Copies, CopyState, FollowOptions, Rejected, ResultFollower, Stream, copy_name, warehouse_column,
};
use cli::{Answer, Context, Error};
use database::UrlText;
use database::WaitPolicy;
use database::load::{Column, Session, quote_identifier, quote_literal};
use kafka_options::BrokerArgs;
use kafka_options::progress::Console;
use message::change::SnapshotRow;
use pipeline::{Pipeline, Sink, Warehouse};
use process::StopSignal;
use streaming_records::SourceColumns;

use self::rows::RowWriter;
use super::columns::source_columns;
use crate::LoadArgs;

const CONTEXT: &str = "writing to the warehouse";

/// The options of a run that reads topics.
pub(crate) struct FollowArgs {
    platform: platform_options::PlatformArgs,
    is_bounded: bool,
    metrics: cli::MetricsArgs,
}

impl From<&LoadArgs> for FollowArgs {
    fn from(args: &LoadArgs) -> Self {
        Self {
            platform: args.platform.clone(),
            is_bounded: args.until.is_some(),
            metrics: args.metrics.clone(),
        }
    }
}

pub(crate) fn follow(
    pipeline: &Pipeline,
    warehouse: &Warehouse,
    args: &FollowArgs,
    stop: &Arc<StopSignal>,
) -> cli::Result {
    let sink = Sink::Warehouse(warehouse.clone());
    let signal = Arc::clone(stop);
    let connection = BrokerArgs::from_documents(args.platform.clone()).connection(pipeline.kafka.as_ref())?;
    if warehouse.capture.is_none() {
        let connection = &connection.with_stop_check(move || signal.is_requested());
        let (schema, table) = warehouse
            .table
            .split_once('.')
            .map_or((warehouse.schema.clone(), &*warehouse.table), |(schema, table)| {
                (Some(schema.to_owned()), table)
            });

        // The owner is the pipeline, so that a step keeps its tables under a new name.
        let mut tables = Tables::open(&Warehouse { schema, ..warehouse.clone() }, &pipeline.name, stop)?;
        let table = Some(table).filter(|name| !name.is_empty());
        let follower = ResultFollower {
            pipeline,
            sink: &sink,
            table,
            connection,
            is_bounded: args.is_bounded,
            stop,
            observer: &Console { metrics: Some(&args.metrics) },
        };
        return follower.run(&mut tables).map(|()| Answer::Yes);
    }

    let stream = Stream::new(
        pipeline,
        Stream::find_capture(pipeline, sink.capture())?,
        connection.with_stop_check(move || signal.is_requested()),
    )?;

    let observer = &Console { metrics: Some(&args.metrics) };
    let options = FollowOptions { sink: &sink, is_bounded: args.is_bounded, stop, observer };
    capture_stream::follow(&stream, &options, || Tables::open(warehouse, &stream.name, stop))
        .map(|()| Answer::Yes)
}

struct Tables {
    session: Session,
    schema: String,
    /// The quoted name of `bareplane_copies`, and that of the capture as a literal.
    ledger: String,
    owner: String,
    snapshots: BTreeMap<String, Snapshot>,
    /// Whether the work on one table is under way. It has a transaction of its own or, inside a group, a savepoint.
    is_in_transaction: bool,
    /// Whether a group is open: one transaction for the work on several tables.
    is_in_group: bool,
}

struct Snapshot {
    columns: SourceColumns,
    /// The OID of its staging table. Another run would have replaced that.
    staging_oid: String,
}

fn quote_column(name: &str) -> String {
    quote_identifier(&warehouse_column(name))
}

fn name_list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| quote_column(name)).collect::<Vec<_>>().join(", ")
}

fn regclass(quoted_name: &str) -> String {
    format!("pg_catalog.to_regclass({})", quote_literal(quoted_name))
}

impl Tables {
    fn open(warehouse: &Warehouse, owner: &str, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let password = warehouse.password.as_ref().map(cli::read_secret).transpose()?;
        let session = Session::open(
            &UrlText::read(&warehouse.url)?.parse()?,
            password.as_deref(),
            &WaitPolicy::until_stop(stop),
        )
        .context(CONTEXT)?;
        let schema = match &warehouse.schema {
            Some(schema) => schema.clone(),
            None => super::missing_table(&session, "").context(CONTEXT)?.schema,
        };
        let quoted = quote_identifier(&schema);

        let owner = quote_literal(owner);
        let ledger = format!("{quoted}.bareplane_copies");
        let tables = Self {
            session,
            schema,
            ledger,
            owner,
            snapshots: BTreeMap::new(),
            is_in_transaction: false,
            is_in_group: false,
        };

        // `IF NOT EXISTS` would need the privilege to create them.
        if tables.value(&format!("pg_catalog.to_regnamespace({})", quote_literal(&quoted)))?.is_none() {
            tables.run(&format!("CREATE SCHEMA {quoted}"))?;
        }
        if tables.value(&regclass(&tables.ledger))?.is_none() {
            tables.run(&format!(
                "CREATE TABLE {} (name text PRIMARY KEY, capture text NOT NULL, storage oid, state text)",
                tables.ledger
            ))?;
        }

        let ledger_name = format!("{}.bareplane_copies", tables.schema);
        let ledger_columns = tables.session.describe_table(&ledger_name).context(CONTEXT)?.columns;
        if !ledger_columns.iter().any(|column| column.name == "fresh_at") {
            tables.run(&format!(
                "ALTER TABLE {} ADD COLUMN IF NOT EXISTS fresh_at timestamptz",
                tables.ledger
            ))?;
        }

        Ok(tables)
    }

    fn run(&self, sql: &str) -> cli::Result<u64> {
        self.session.execute(sql).context(CONTEXT)
    }

    fn value(&self, expression: &str) -> cli::Result<Option<String>> {
        Ok(self.session.query(&format!("SELECT {expression}")).context(CONTEXT)?.concat().pop().flatten())
    }

    fn begin(&mut self) -> cli::Result<()> {
        self.is_in_transaction = true;
        if self.is_in_group {
            return self.run("SAVEPOINT one_table").map(drop);
        }
        self.session.begin().context(CONTEXT)
    }

    fn end(&mut self) -> cli::Result<()> {
        self.is_in_transaction = false;
        if self.is_in_group {
            return self.run("RELEASE one_table").map(drop);
        }
        self.session.commit().context(CONTEXT)
    }

    fn target(&self, topic: &str) -> String {
        format!("{}.{}", quote_identifier(&self.schema), quote_identifier(&copy_name(topic)))
    }

    fn staging(&self, topic: &str) -> String {
        self.target(&format!("bareplane_staging_{}", &files::sha256_hex(topic.as_bytes())[..16]))
    }

    /// Returns an expression that changes when a table is truncated, restored or created again.
    fn storage(&self, topic: &str) -> String {
        let table = regclass(&self.target(topic));
        format!("coalesce(pg_catalog.pg_relation_filenode({table}), {table}::oid)")
    }

    /// Reads a copy's state, and locks it if a transaction is open.
    fn stored_state(&self, topic: &str) -> cli::Result<Option<CopyState>> {
        let Self { ledger, owner, .. } = self;
        let name = quote_literal(&copy_name(topic));
        let lock = if self.is_in_transaction { " FOR UPDATE" } else { "" };
        let json = self.value(&format!(
            "state FROM {ledger} WHERE name = {name} AND capture = {owner} AND storage = {}{lock}",
            self.storage(topic)
        ))?;
        json.as_deref().map(CopyState::from_json).transpose()
    }

    /// Returns whether the table exists. Fails if it has rows that are not this capture's.
    fn check_owner(&self, topic: &str) -> cli::Result<bool> {
        let Self { ledger, owner, .. } = self;
        let target = self.target(topic);
        let name = quote_literal(&copy_name(topic));
        let exists = self.value(&regclass(&target))?.is_some();
        let is_foreign = format!(
            "coalesce((SELECT capture <> {owner} FROM {ledger} WHERE name = {name}), EXISTS (SELECT FROM {target}))"
        );

        if exists && self.value(&is_foreign)?.as_deref() == Some("t") {
            return Err(Error::invalid(
                CONTEXT,
                format!("the table {target} has the rows of another writer"),
            )
            .hint("drop it, or use another `schema` or `prefix`"));
        }
        Ok(exists)
    }

    /// Starts a transaction in which the staging table is this run's.
    fn lock_staging(&mut self, topic: &str) -> cli::Result<SourceColumns> {
        self.begin()?;
        self.run(&format!("LOCK TABLE {}", self.staging(topic)))?;
        let oid = self.value(&format!("{}::oid", regclass(&self.staging(topic))))?;
        let snapshot =
            self.snapshots.get(topic).filter(|snapshot| Some(&snapshot.staging_oid) == oid.as_ref());
        snapshot
            .map(|snapshot| snapshot.columns.clone())
            .ok_or_else(|| Error::unavailable(CONTEXT, "another run is loading this snapshot"))
    }

    /// Gives a table these columns. One whose type differs must have no values.
    fn set_columns(&self, topic: &str, wanted: &[Column]) -> cli::Result<()> {
        let existing = self
            .session
            .describe_table(&format!("{}.{}", self.schema, copy_name(topic)))
            .context(CONTEXT)?
            .columns;

        let mut actions = Vec::new();
        let mut retyped = Vec::new();
        for column in wanted {
            let name = quote_column(&column.name);
            let sql_type = &column.sql_type;
            match existing.iter().find(|other| other.name == warehouse_column(&column.name)) {
                None => actions.push(format!("ADD COLUMN {name} {sql_type}")),
                Some(other) if other.value_type == column.value_type && !other.is_array => {}
                Some(other) => {
                    actions.push(format!("ALTER COLUMN {name} TYPE {sql_type} USING NULL"));
                    retyped.push(other.name.as_str());
                }
            }
        }

        views::without_views(&self.session, &self.target(topic), &retyped, || self.alter(topic, &actions))
    }

    /// Returns the actions that give an empty table this primary key.
    fn key_actions(&self, topic: &str, key: &[String]) -> cli::Result<Vec<String>> {
        let sql = format!(
            "SELECT conname, attname FROM pg_catalog.pg_constraint JOIN pg_catalog.pg_attribute ON attrelid = conrelid AND attnum = ANY (conkey)
             WHERE conrelid = {} AND contype = 'p'",
            regclass(&self.target(topic))
        );
        let rows = self.session.query(&sql).context(CONTEXT)?;
        let [constraint, old_key]: [Vec<_>; 2] =
            [0, 1].map(|index| rows.iter().filter_map(|row| row[index].clone()).collect());
        if database::is_same_key(&old_key, &key.iter().map(|name| warehouse_column(name)).collect::<Vec<_>>())
        {
            return Ok(Vec::new());
        }

        let dropped = constraint.first().map(|name| format!("DROP CONSTRAINT {}", quote_identifier(name)));
        let freed =
            old_key.iter().map(|name| format!("ALTER COLUMN {} DROP NOT NULL", quote_identifier(name)));
        Ok(dropped
            .into_iter()
            .chain(freed)
            .chain((!key.is_empty()).then(|| format!("ADD PRIMARY KEY ({})", name_list(key))))
            .collect())
    }

    fn alter(&self, topic: &str, actions: &[String]) -> cli::Result<()> {
        for action in actions {
            self.run(&format!("ALTER TABLE {} {action}", self.target(topic))).map(drop)?;
        }
        Ok(())
    }

    /// Moves a snapshot into its table, and leaves the transaction open.
    fn replace_rows(&mut self, topic: &str) -> cli::Result<()> {
        let columns = self.lock_staging(topic)?;
        let staging = self.staging(topic);
        let target = self.target(topic);
        let names = name_list(columns.names());
        // The state is read to lock its row.
        self.stored_state(topic)?;
        let table_exists = self.check_owner(topic)?;
        if !table_exists {
            self.run(&format!("ALTER TABLE {staging} RENAME TO {}", quote_identifier(&copy_name(topic))))?;
            return self.alter(topic, &self.key_actions(topic, &columns.key)?);
        }

        // Unlike TRUNCATE, this does not block readers.
        self.run(&format!("DELETE FROM {target}"))?;
        self.set_columns(topic, &source_columns(&columns))?;
        self.alter(topic, &self.key_actions(topic, &columns.key)?)?;
        self.run(&format!(
            "INSERT INTO {target} ({names}) SELECT {names} FROM {staging}; DROP TABLE {staging}"
        ))
        .map(drop)
    }
}

impl Copies for Tables {
    fn check_connection(&mut self) -> cli::Result<()> {
        // This also fails on a server that has become a standby.
        self.run(&format!("DELETE FROM {} WHERE false", self.ledger)).map(drop)
    }

    fn state(&mut self, topic: &str) -> cli::Result<Option<CopyState>> {
        match self.stored_state(topic)? {
            None => self.check_owner(topic).map(|_| None),
            state => Ok(state),
        }
    }

    fn begin_snapshot(&mut self, topic: &str, columns: &SourceColumns) -> cli::Result<()> {
        let definition = |column: &Column| format!("{} {}", quote_column(&column.name), column.sql_type);
        let staging = self.staging(topic);
        let definitions = source_columns(columns).iter().map(definition).collect::<Vec<_>>().join(", ");
        self.begin()?;
        self.run(&format!("DROP TABLE IF EXISTS {staging}; CREATE TABLE {staging} ({definitions})"))?;
        let staging_oid = self.value(&format!("{}::oid", regclass(&staging)))?.unwrap_or_default();
        self.snapshots.insert(topic.to_owned(), Snapshot { columns: columns.clone(), staging_oid });
        self.end()
    }

    fn append_rows(&mut self, topic: &str, rows: &[SnapshotRow]) -> cli::Result<Rejected> {
        let columns = self.lock_staging(topic)?;
        let rejected = RowWriter::new(&self.session, topic, self.staging(topic), &columns)
            .append(rows)
            .context(CONTEXT)?;
        self.end().map(|()| rejected)
    }

    fn apply(
        &mut self,
        topic: &str,
        base: &CopyState,
        columns: &SourceColumns,
        changes: &[Change],
    ) -> cli::Result<Rejected> {
        self.begin()?;
        self.run(&format!("LOCK TABLE {} IN ROW EXCLUSIVE MODE", self.target(topic)))
            .map_err(Error::retryable)?;
        if self.stored_state(topic)?.as_ref() != Some(base) {
            return Err(Error::unavailable(
                CONTEXT,
                "the table was emptied, replaced, or written by another run",
            ));
        }

        if *columns != base.columns {
            let mut added = source_columns(columns);
            added.retain(|column| base.columns.type_of(&column.name).is_none());
            self.set_columns(topic, &added)?;
        }
        RowWriter::new(&self.session, topic, self.target(topic), columns).apply(changes).context(CONTEXT)
    }

    fn commit(&mut self, topic: &str, state: &CopyState) -> cli::Result<()> {
        if self.snapshots.contains_key(topic) {
            self.replace_rows(topic)?;
            self.snapshots.remove(topic);
        }

        let [name, json] = [copy_name(topic), state.to_json()?].map(|text| quote_literal(&text));
        self.run(&format!(
            "INSERT INTO {} (name, capture, storage, state) VALUES ({name}, {}, {}, {json})
             ON CONFLICT (name) DO UPDATE SET capture = excluded.capture, storage = excluded.storage, state = excluded.state",
            self.ledger,
            self.owner,
            self.storage(topic),
        ))?;
        self.end()
    }

    /// The next snapshot replaces the staging table.
    fn abort(&mut self, topic: &str) {
        self.snapshots.remove(topic);
        if !std::mem::take(&mut self.is_in_transaction) {
            return;
        }
        // If this fails, so does the check of the connection.
        if self.is_in_group {
            _ = self.run("ROLLBACK TO one_table; RELEASE one_table");
        } else {
            _ = self.session.roll_back();
        }
    }

    fn has_groups(&self) -> bool {
        true
    }

    fn begin_group(&mut self) -> cli::Result<()> {
        self.is_in_group = true;
        self.session.begin().context(CONTEXT)
    }

    fn commit_group(&mut self) -> cli::Result<()> {
        // The commit of a failed transaction would pass, as a rollback.
        self.check_connection()?;
        self.is_in_group = false;
        self.session.commit().context(CONTEXT)
    }

    fn mark_fresh(&mut self, times: &[(&str, u64)]) -> cli::Result<()> {
        if times.is_empty() {
            return Ok(());
        }

        let rows: Vec<_> = times
            .iter()
            .map(|(topic, time_ms)| format!("({}, {time_ms})", quote_literal(&copy_name(topic))))
            .collect();

        self.run(&format!(
            "UPDATE {} SET fresh_at = pg_catalog.to_timestamp(time_ms / 1000.0) FROM (VALUES {}) AS times (copy, time_ms)
             WHERE name = copy AND capture = {}",
            self.ledger,
            rows.join(", "),
            self.owner
        ))
        .map(drop)
    }
}
