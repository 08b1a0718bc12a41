//! Locates and opens the lake, from `--lake`, `--catalog` or a pipeline document.

use std::sync::Arc;

use cli::{Context, Error};
use lake::iceberg::{Catalog, Table};
use lake::{Lake, Topic};
use lake_options::{Access, Location, OpenLake};
use process::StopSignal;

/// Options that identify the lake.
#[derive(Debug, clap::Args)]
pub(crate) struct LakeArgs {
    /// URL of the lake: `file:PATH` or `s3://BUCKET/PREFIX`
    #[arg(long, value_name = "URL")]
    lake: Option<String>,
    /// Take the lake from this pipeline document
    #[arg(long, value_name = "FILE", requires = "step", conflicts_with = "lake")]
    pipeline: Option<cli::Input>,
    /// Name of the sink in the document
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    #[command(flatten)]
    pub(crate) aws: aws_options::AwsArgs,
    #[command(flatten)]
    catalog: lake_options::CatalogArgs,
}

pub(crate) enum Tables {
    Parquet(Box<Lake>, Vec<Topic>),
    /// A catalog, and the names under which it may have a table. Only those that are used get loaded.
    Iceberg(Catalog, Vec<String>),
}

impl LakeArgs {
    pub(crate) fn location(&self) -> cli::Result<Location> {
        if let Some((file, step)) = self.pipeline.as_ref().zip(self.step.as_ref()) {
            return lake_options::read_step(file, step).map(|(location, ..)| location);
        }
        let location = self.catalog.location(self.lake.clone());
        if location.url.is_none() && !location.has_catalog() {
            return Err(Error::invalid("reading arguments", "no lake given")
                .hint("--lake URL, or --pipeline FILE --step NAME"));
        }
        Ok(location)
    }

    /// Opens the lake and lists its tables. Fails if it has none.
    pub(crate) fn open(&self, location: &Location, stop: &Arc<StopSignal>) -> cli::Result<Tables> {
        Tables::open(
            &Access { aws: &self.aws, catalog: &self.catalog, spool_dir: std::env::temp_dir(), stop },
            location,
        )
    }
}

impl Tables {
    pub(crate) fn open(access: &Access, location: &Location) -> cli::Result<Self> {
        let context = format!("opening the lake {location}");
        let tables = match access.open(location, false)? {
            OpenLake::Parquet(lake) => {
                let topics = lake.topics().context(&context)?;
                (!topics.is_empty()).then(|| Tables::Parquet(lake, topics))
            }
            OpenLake::Iceberg(catalog) => {
                let names = catalog.table_names().context(&context)?;
                (!names.is_empty()).then(|| Tables::Iceberg(catalog, names))
            }
        };
        tables.ok_or_else(|| Error::invalid(context, "it is empty").hint("lake-sink writes rows to it"))
    }
}

/// Loads an Iceberg table with its files. Returns `None` if the name is not that of a table.
pub(crate) fn load_table(
    catalog: &Catalog,
    name: &str,
) -> cli::Result<Option<(Table, Vec<lake::iceberg::ScanFile>)>> {
    let context = format!("reading the table {name}");
    let Some(table) = catalog.table(name).context(&context)? else { return Ok(None) };
    let files = table.scan().context(context)?;
    Ok(Some((table, files)))
}
