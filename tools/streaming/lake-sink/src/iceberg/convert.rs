//! Implements `--in lake:URL`: copies a lake of Parquet files into Iceberg tables, with its offsets.

use std::collections::BTreeMap;

use cli::{Context, Error};
use lake::{CommittedOffsets, Lake, RowIdentity, Topic};
use streaming_records::SourceColumns;

use super::load::IcebergLoader;
use crate::loader::Loader;
use crate::row::{Row, RowOrigin};

/// Converts each topic in one commit. A topic that was converted before is skipped.
pub(crate) fn convert(
    loader: &mut IcebergLoader,
    lake: &Lake,
    url: &str,
    only_topic: Option<&str>,
) -> cli::Result<()> {
    let context = format!("reading the lake {url}");
    let job = loader.run().job;
    let mut topics = lake.topics().context(&context)?;
    topics.retain(|topic| {
        only_topic
            .map_or(job.topics.is_empty() || job.topics.contains(&topic.name), |name| name == topic.name)
    });
    if topics.is_empty() {
        return Err(Error::invalid(context, "no topic to convert"));
    }
    loader.run().batch = Some(url.to_owned());
    loader.keeps_changes = job.key.is_empty();
    for topic in &topics {
        let partitions = lake.partitions().filter(|(name, _, _)| *name == topic.name);
        let offsets: BTreeMap<_, _> =
            partitions.map(|(_, partition, offsets)| (partition.to_owned(), offsets.clone())).collect();
        loader.partitioning.clone_from(if job.partition_dirs.is_empty() {
            &topic.partitioning
        } else {
            &job.partition_dirs
        });
        let held = loader.held_offsets(&topic.name)?;
        let is_held = |(input, wanted): (&String, &CommittedOffsets)| {
            held.get(input).is_some_and(|held| held.to >= wanted.to)
        };
        if offsets.iter().all(is_held) {
            cli::info(format!("{}: its table has these offsets already", topic.name));
        } else if offsets.keys().any(|input| held.contains_key(input)) {
            let reason = format!("{} has got rows since it was converted", topic.name);
            return Err(Error::invalid(context, reason)
                .hint("read them from their source, or convert into a new table"));
        } else {
            copy_rows(loader, lake, topic, &context)?;
            loader.commit_as(&topic.name, offsets)?;
        }
    }
    Ok(())
}

fn copy_rows(loader: &mut IcebergLoader, lake: &Lake, topic: &Topic, context: &str) -> cli::Result<()> {
    let empty_columns = topic.schema.empty_columns();
    let columns = topic.schema.columns().iter().filter(|column| !empty_columns.contains(&column.name));
    let columns = columns.map(|column| (column.name.clone(), column.data_type.to_string())).collect();
    loader.run().declare_columns(&topic.name, &SourceColumns { columns, ..SourceColumns::default() });
    let (mut offset, mut line) = (0, Vec::new());
    for file in &topic.files {
        let (mut rows, first_offset) = (lake.open_rows(&topic.name, file).context(context)?, offset);
        while rows.read_row(&mut line).context(context)? {
            if loader.run().stop.is_requested() {
                return Err(Error::unavailable(context, loader.run().stop.reason()));
            }
            let origin = RowOrigin::Line { bytes: &line, name: &file.file };
            let row = Row {
                offset,
                number: offset - first_offset + 1,
                origin,
                identity: RowIdentity::Line(None),
                value: &line,
            };
            loader.run().counts.rows_read += 1;
            // No input can have this name.
            loader.write_row(&topic.name, "-", row)?;
            offset += 1;
        }
    }
    Ok(())
}
