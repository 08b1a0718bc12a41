//! Finds the results that a store must have, by the topic alone.

use std::collections::HashSet;

use fault::Context;
use kafka::Connection;
use process::StopSignal;
use streaming_records::SourceColumns;

use super::Offsets;
use super::batch::Batch;
use super::reader::Reader;
use crate::Digester;

/// The results of a topic up to the offsets of a store.
pub struct ExpectedResults {
    /// Their columns and their key.
    pub columns: SourceColumns,
    /// The keys that have later messages, as a [`Digester`] writes them. The store may have either version of these.
    pub changing_keys: HashSet<String>,
    batch: Batch,
}

impl ExpectedResults {
    /// Reads the topic. `applied` are the offsets that the store had before its rows were read. Returns `None` if there is
    /// nothing to compare: no result names its columns, or all are being replaced.
    ///
    /// # Errors
    /// Fails if the brokers are unavailable.
    pub fn read(
        connection: &Connection,
        topic: &str,
        applied: &Offsets,
        stop: &StopSignal,
    ) -> fault::Result<Option<Self>> {
        let context = format!("reading topic {topic}");
        let cluster = connection.cluster().context(&context)?;
        let partitions = cluster.topic(topic).context(&context)?.topic_partitions();
        let starts = cluster.start_offsets(&partitions).context(&context)?;
        let ends = cluster.end_offsets(&partitions).context(&context)?;
        let mut cuts = starts.clone();
        for (partition, cut) in &mut cuts {
            *cut = applied.get(partition).map_or(*cut, |offset| (*offset).clamp(*cut, ends[partition]));
        }

        let reader = Reader { connection, stop, context: &context, may_end_early: false };
        let (batch, _) = reader.read(&starts, &cuts, 0)?;
        let (later, _) = reader.read(&cuts, &ends, batch.generation)?;
        let Some(columns) = batch.columns() else { return Ok(None) };
        if later.generation != batch.generation {
            return Ok(None);
        }

        let digester = Digester::new(&columns);
        let changed = later.rows().map(str::to_owned).chain(later.deleted(&columns));
        let changing_keys = changed.map(|row| digester.key(row.as_bytes())).collect();
        Ok(Some(Self { columns, changing_keys, batch }))
    }

    /// Returns the results, each a JSON object.
    pub fn rows(&self) -> impl Iterator<Item = &str> {
        self.batch.rows()
    }
}
