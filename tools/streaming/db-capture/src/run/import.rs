//! Takes over the state file of db-extract, once, with the batches that still wait in its spool.

use std::io::Read;
use std::path::Path;

use cli::{Context, Error};
use pipeline::{Mode, Source};
use streaming_records::{Checkpoint, Position, SourceColumns};

use super::Run;

/// The start of the description in a file that was imported. db-extract refuses a state of another description.
const IMPORTED: &str = "source that db-capture has taken over: ";
const CONTEXT: &str = "importing the state";

/// A state file that db-extract could still continue from.
pub(super) struct StateFile<'a> {
    path: &'a Path,
    description: String,
    _lock: files::Lock,
}

impl StateFile<'_> {
    /// Keeps db-extract from continuing. The position must be committed.
    pub(super) fn retire(self) -> cli::Result<()> {
        let checkpoint =
            Checkpoint { of: format!("{IMPORTED}{}", self.description), ..Checkpoint::default() };
        files::write_state(self.path, &checkpoint).context(CONTEXT)?;
        cli::info(format!(
            "the position is in Kafka now; {} and its volume are no longer needed",
            self.path.display()
        ));
        Ok(())
    }
}

impl<'a> Run<'a> {
    /// Gives a source without a checkpoint that of its state file, if there is one.
    pub(super) fn import_state_file(&mut self, source: &Source) -> cli::Result<Option<StateFile<'a>>> {
        let Some(path) = self.job.state_file else { return Ok(None) };
        if source.mode == Mode::Snapshot || !path.exists() {
            return Ok(None);
        }

        let lock = files::Lock::acquire_sidecar(path).context("locked: locking the state")?;
        let json = files::read_versioned(path, 1).context(CONTEXT)?;
        let stored: Checkpoint =
            serde_json::from_slice(&json).invalid(format!("reading {}", path.display()))?;
        if stored.of.starts_with(IMPORTED) {
            return Ok(None);
        }

        let file = StateFile { path, description: stored.of.clone(), _lock: lock };
        if let Some(one_table) = &mut self.one_table
            && one_table.checkpoint.of.is_empty()
        {
            one_table.checkpoint = stored;
            self.publish_waiting_batches(source, path)?;
        }
        Ok(Some(file))
    }

    fn publish_waiting_batches(&mut self, source: &Source, path: &Path) -> cli::Result<()> {
        let Some(spool_id) = batch_spool::spool_id(path).context(CONTEXT)? else { return Ok(()) };
        // kafka-relay has stored the number of its next batch as an offset of this group.
        let group = format!("{}{spool_id}.1", kafka::BATCH_GROUP_PREFIX);
        let next_number = self.broker.group_offset(&group, &source.to)?.unwrap_or_default().cast_unsigned();

        let name = &source.table;
        for batch in batch_spool::pending_batches(path).context(CONTEXT)? {
            if batch.number < next_number {
                continue;
            }

            let mut lines = Vec::new();
            batch.read_rows(path).and_then(|mut rows| rows.read_to_end(&mut lines)).context(CONTEXT)?;
            if !batch.is_intact(&lines[..]).context(CONTEXT)? {
                let reason = format!("batch {} of {} is damaged", batch.number, path.display());
                let command = self.job.resnapshot_command(name);
                return Err(Error::invalid(CONTEXT, reason)
                    .hint(format!("remove that state; then this publishes all rows again: {command}")));
            }

            let declared = batch.variables.get(SourceColumns::VARIABLE);
            let columns = declared.and_then(|text| SourceColumns::parse(text).ok()).unwrap_or_default();
            let publisher = self.new_publisher(name, &source.to, &columns, Position::default().next())?;
            self.table(name).publisher = Some(publisher);
            let cleaned = self.apply_rules(name, lines, &columns)?;
            self.send(name, cleaned)?;
        }

        Ok(())
    }
}
