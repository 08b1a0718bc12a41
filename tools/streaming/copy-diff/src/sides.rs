//! Reads the rows of a source table and of its copies.

use std::sync::Arc;

use capture_stream::{TableState, clean, cleaned_columns, copy_name};
use cli::{Context, Error};
use database::{Batch, ReadOptions, Reader, Url, WaitPolicy};
use database_options::UrlText;
use lake::iceberg::Catalog;
use lake_options::{Access, Location, OpenLake};
use pipeline::{SecretRef, Sink, TableRules};
use process::StopSignal;
use streaming_records::{Relation, SourceColumns};

use crate::compare::OnRow;

pub(crate) struct Database {
    url: Url,
    password: Option<String>,
    wait_policy: WaitPolicy,
}

impl Database {
    pub(crate) fn new(url: &str, password: Option<&SecretRef>, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        Ok(Self {
            url: UrlText::read(url)?.parse()?,
            password: password.map(cli::read_secret).transpose()?,
            wait_policy: WaitPolicy::until_stop(stop),
        })
    }

    fn context(&self) -> String {
        format!("reading {}", self.url)
    }

    pub(crate) fn relations(&self) -> cli::Result<Vec<Relation>> {
        database::relations(&self.url, self.password.as_deref(), &self.wait_policy).context(self.context())
    }

    fn open(&self, table: &str, columns: &[String]) -> cli::Result<Reader> {
        let options = ReadOptions {
            table: table.to_owned(),
            columns: columns.to_vec(),
            needs_all_rows: true,
            wait_policy: self.wait_policy.clone(),
            ..ReadOptions::default()
        };
        Reader::open(&self.url, self.password.as_deref(), options).context(self.context())
    }

    fn read(&self, table: &str, rules: &TableRules, on_row: OnRow) -> cli::Result<()> {
        let (mut reader, mut has_more) = (self.open(table, &rules.columns)?, true);
        while has_more {
            let mut batch = Batch::default();
            has_more = reader.next_batch(&mut batch).context(self.context())?;
            let lines = clean(&rules.clean, reader.source_columns(), batch.lines)?.lines;
            lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).for_each(&mut *on_row);
        }
        Ok(())
    }
}

pub(crate) struct SourceTable<'a> {
    database: &'a Database,
    name: &'a str,
    rules: TableRules,
    /// The columns that a copy must have, by the database's catalog.
    pub(crate) cleaned_columns: SourceColumns,
}

impl<'a> SourceTable<'a> {
    pub(crate) fn open(
        database: &'a Database,
        name: &'a str,
        rules: TableRules,
        state: &TableState,
    ) -> cli::Result<Self> {
        let mut columns = database.open(name, &rules.columns)?.typed_columns();
        for omitted in state.bookmark.iter().flat_map(|bookmark| &bookmark.unpublished) {
            cli::info(format!("{name}: {omitted} is not compared, since the log lacks it"));
            columns.columns.retain(|(column, _)| column != omitted);
        }
        Ok(Self { database, name, cleaned_columns: cleaned_columns(&rules.clean, &columns)?, rules })
    }

    pub(crate) fn read(&self, on_row: OnRow) -> cli::Result<()> {
        self.database.read(self.name, &self.rules, on_row)
    }
}

pub(crate) enum Copy {
    Lake(Catalog),
    /// A warehouse, and the start of its tables' names.
    Warehouse(Box<Database>, String),
}

impl Copy {
    pub(crate) fn open(sink: &Sink, access: &Access) -> cli::Result<Self> {
        if let Sink::Warehouse(warehouse) = sink {
            let prefix = warehouse.schema.as_ref().map(|schema| format!("{schema}.")).unwrap_or_default();
            return Ok(Self::Warehouse(
                Box::new(Database::new(&warehouse.url, warehouse.password.as_ref(), access.stop)?),
                prefix,
            ));
        }
        if let Sink::Lake(lake) = sink
            && let OpenLake::Iceberg(catalog) = access.open(&Location::of_step(lake)?, false)?
        {
            return Ok(Self::Lake(catalog));
        }
        Err(Error::invalid(sink.name(), "only Iceberg tables and warehouses can be compared"))
    }

    pub(crate) fn read(&self, topic: &str, on_row: OnRow) -> cli::Result<()> {
        let (name, context) = (copy_name(topic), "reading the lake");
        match self {
            Self::Warehouse(database, prefix) => {
                database.read(&format!("{prefix}{name}"), &TableRules::default(), on_row)
            }
            Self::Lake(catalog) => {
                let table = catalog
                    .table(&name)
                    .context(context)?
                    .ok_or_else(|| Error::invalid(context, format!("there is no table {name}")))?;
                table.for_each_row(on_row).context(context)
            }
        }
    }
}
