//! Takes over the state file of db-extract, once, with the batches that still wait in its spool.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use cli::{Context, Error};
use kafka::{Consumer, Isolation, TopicPartition};
use pipeline::Mode;
use streaming_records::{Checkpoint, SourceColumns};

use super::TableSource;

/// The start of the description in a file that was imported. db-extract refuses a state of another description.
const IMPORTED: &str = "source that db-capture has taken over: ";
const CONTEXT: &str = "importing the state";

impl TableSource<'_> {
    /// Gives a source without a checkpoint its first one.
    pub(super) fn take_over(&mut self) -> cli::Result<()> {
        let path = self.args.state.as_deref().filter(|path| path.exists() && self.job.mode != Mode::Snapshot);
        let lock = path.map(files::Lock::acquire_sidecar).transpose().context("locked: locking the state")?;
        let stored = path.map(read_checkpoint).transpose()?.filter(|stored| !stored.of.starts_with(IMPORTED));
        if self.checkpoint.of.is_empty() {
            if let Some((path, stored)) = path.zip(stored.clone()) {
                self.checkpoint = stored;
                self.publish_waiting_batches(path)?;
            } else {
                self.check_is_first_run()?;
                self.checkpoint = self.job.resume(None, false)?.0;
            }
            self.commit()?;
        }
        if let Some((path, stored)) = path.zip(stored) {
            files::write_state(
                path,
                &Checkpoint { of: format!("{IMPORTED}{}", stored.of), ..Checkpoint::default() },
            )
            .context(CONTEXT)?;
            cli::info(format!(
                "the position is in Kafka now; {} and its volume are no longer needed",
                path.display()
            ));
        }
        drop(lock);
        Ok(())
    }

    /// Fails if the topic shows that this source has run before, with a position that is not at hand.
    fn check_is_first_run(&self) -> cli::Result<()> {
        let (cluster, topic) = (&self.stream.cluster, &self.source.to);
        let is_shared = self.stream.pipeline.sources.iter().filter(|source| source.to == *topic).count() > 1;
        if self.job.mode == Mode::Snapshot || is_shared || self.request() != self.table.request {
            return Ok(());
        }
        let ends = cluster.topic(topic).and_then(|topic| cluster.end_offsets(&topic.topic_partitions()));
        if ends.context(format!("reading topic {topic}"))?.values().all(|end| *end == 0) {
            return Ok(());
        }
        Err(Error::invalid(CONTEXT, format!("topic {topic} has messages, but this source has no position, and would repeat them")).hint(format!(
            "give its earlier state with --state FILE, in a pod by workloads.{}.storage; or --resnapshot publishes all rows again",
            self.source.name
        )))
    }

    fn publish_waiting_batches(&mut self, path: &Path) -> cli::Result<()> {
        let Some(spool_id) = batch_spool::spool_id(path).context(CONTEXT)? else { return Ok(()) };
        // kafka-relay has stored the number of its next batch as an offset of this group.
        let (group, partition) =
            (format!("{}{spool_id}.1", kafka::BATCH_GROUP_PREFIX), TopicPartition::new(&self.source.to, 0));
        let consumer =
            Consumer::assigned(&self.stream.connection, Some(&group), Isolation::Committed, &BTreeMap::new());
        let markers = consumer
            .and_then(|consumer| consumer.committed(std::slice::from_ref(&partition)))
            .context(CONTEXT)?;
        let next_number = markers.get(&partition).map_or(0, |marker| marker.offset.cast_unsigned());
        for batch in batch_spool::pending_batches(path)
            .context(CONTEXT)?
            .iter()
            .filter(|batch| batch.number >= next_number)
        {
            let mut lines = Vec::new();
            batch.read_rows(path).and_then(|mut rows| rows.read_to_end(&mut lines)).context(CONTEXT)?;
            if !batch.is_intact(&lines[..]).context(CONTEXT)? {
                return Err(Error::invalid(
                    CONTEXT,
                    format!("batch {} of {} is damaged", batch.number, path.display()),
                )
                .hint("remove that state; --resnapshot then publishes all rows again"));
            }
            let columns =
                batch.variables.get(SourceColumns::VARIABLE).and_then(|text| SourceColumns::parse(text).ok());
            self.output.write(&lines, &columns.unwrap_or_default(), self.source.accept_gaps)?;
        }
        Ok(())
    }
}

fn read_checkpoint(path: &Path) -> cli::Result<Checkpoint> {
    serde_json::from_slice(&files::read_versioned(path, 1).context(CONTEXT)?)
        .invalid(format!("reading {}", path.display()))
}
