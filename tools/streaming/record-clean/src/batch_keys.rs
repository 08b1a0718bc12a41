//! Carries the keys of `dedupe` from one batch of `--into` to the next.

use std::collections::BTreeMap;
use std::path::Path;

use cleaner::Cleaner;
use cli::{BatchId, BatchState, Context};

const CONTEXT: &str = "keeping the keys of dedupe";

/// The keys that `dedupe` had before this batch, and the file that takes those after it.
pub(crate) struct BatchKeys {
    state: BatchState,
    /// The text of each part of the keys, by its name.
    parts: BTreeMap<String, String>,
}

impl BatchKeys {
    /// Gives the rules the keys of the earlier batches. Returns `None` without a `dedupe`, or outside of `--into`.
    pub(crate) fn restore(cleaner: &mut Cleaner) -> cli::Result<Option<Self>> {
        let Some(fingerprint) = cleaner.dedupe_fingerprint() else { return Ok(None) };
        let Some(directory) = std::env::var_os(cli::BATCH_MEMORY_VARIABLE) else { return Ok(None) };
        let Some(batch) = BatchId::current()? else { return Ok(None) };

        // A source may have several pipelines, and a pipeline several of these commands.
        let path = Path::new(&directory).join(format!("dedupe-{}-{fingerprint}", batch.stream));
        std::fs::create_dir_all(&directory).context(CONTEXT)?;
        let (state, saved) = BatchState::open_or_reset(&path, &batch)?;

        let parts = match saved {
            Some(json) => serde_json::from_slice(&json).invalid(CONTEXT)?,
            None => BTreeMap::new(),
        };
        cleaner.restore_keys(&parts, CONTEXT)?;
        Ok(Some(Self { state, parts }))
    }

    /// Stores the keys that the rules have after the whole batch.
    pub(crate) fn save(mut self, cleaner: &mut Cleaner) -> cli::Result<()> {
        self.parts.extend(cleaner.take_changed_keys());
        self.parts.retain(|_, text| !text.is_empty());

        let json = serde_json::to_vec(&self.parts).invalid(CONTEXT)?;
        self.state.save(&json)
    }
}
