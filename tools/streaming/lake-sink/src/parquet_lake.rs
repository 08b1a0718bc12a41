//! Refuses to work on a topic whose rows are in a Parquet lake, and not in its table.

use cli::{Context, Error};
use lake::Lake;
use lake::conversion::Progress;
use lake::iceberg::Catalog;
use lake_options::Access;

use crate::Args;
use crate::job::Job;

/// The Parquet lake at the URL of a run.
pub(crate) struct ParquetLake {
    lake: Lake,
    url: String,
    /// The command that converts it.
    command: String,
}

impl ParquetLake {
    pub(crate) fn find(job: &Job, args: &Args, access: &Access) -> cli::Result<Option<Self>> {
        let Some(lake) = access.find_parquet(&job.location)? else { return Ok(None) };
        let url = job.location.to_string();

        let options = match (&args.pipeline, &args.step) {
            (Some(file), Some(step)) => format!(" --pipeline {file} --step {step}"),
            _ if job.location.has_catalog() => {
                format!(" --lake {url}, with the same options for the catalog")
            }
            _ => String::new(),
        };
        let command = format!("lake-sink --in lake:{url}{options}");
        Ok(Some(Self { lake, url, command }))
    }

    /// Fails unless the tables of these topics have all their rows. Without topics, it looks at all.
    pub(crate) fn require_converted(&self, catalog: &Catalog, topics: &[String]) -> cli::Result<()> {
        let context = format!("opening the lake {}", self.url);
        for topic in self.lake.topic_names() {
            if !topics.is_empty() && !topics.contains(&topic) {
                continue;
            }

            let table = catalog.table(&Catalog::table_name(&topic)).context(&context)?;
            let reason = match self.lake.progress(&topic, table.as_ref()).context(&context)? {
                Progress::Done => continue,
                Progress::NotStarted => format!("{topic} is in a Parquet lake, which can only be read"),
                Progress::Unfinished(_) => format!("the conversion of {topic} is not finished"),
                Progress::Overtaken(_) => {
                    format!(
                        "an earlier release has added rows of {topic} to the Parquet lake after its conversion"
                    )
                }
            };
            let hint = format!("stop its writers, and convert it: {}", self.command);
            return Err(Error::invalid(context, reason).hint(hint));
        }

        Ok(())
    }
}
