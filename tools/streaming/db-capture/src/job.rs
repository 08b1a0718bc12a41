//! What a run is to do: a capture of the document, or an entry of `sources`, which runs as a capture of one table.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use cleaner::{HashKey, TableCleaner};
use cli::{Input, MetricsArgs};
use pipeline::clean::Rule;
use pipeline::{Capture, Mode, Pipeline, Source, TableRules};
use streaming_records::SourceColumns;

pub(crate) struct Job<'a> {
    pub(crate) pipeline: &'a Pipeline,
    pub(crate) document: &'a Input,
    pub(crate) capture: &'a Capture,
    /// The name under which it first ran, which its messages, its slot and its topics keep.
    pub(crate) first_name: &'a str,
    /// The entry of `sources` whose one table the capture has.
    pub(crate) source: Option<&'a Source>,
    /// Whether the run ends once it has published what the database has now.
    pub(crate) is_bounded: bool,
    /// The file in which db-extract has kept the source's position.
    pub(crate) state_file: Option<&'a Path>,
    pub(crate) metrics: &'a MetricsArgs,
    /// The time for which rows are read between two commits.
    pub(crate) slice: Duration,
}

impl<'a> Job<'a> {
    /// Returns the name under which messages are marked.
    pub(crate) fn stream_name(&self) -> String {
        format!("{}.{}", self.pipeline.name, self.first_name)
    }

    /// Returns the topic for the changes that wait for the end of their table's snapshot.
    pub(crate) fn held_topic(&self) -> String {
        format!("{}.held", self.stream_name())
    }

    /// Returns the source, if it has this mode.
    pub(crate) fn source_with(&self, mode: Mode) -> Option<&'a Source> {
        self.source.filter(|source| source.mode == mode)
    }

    /// Whether a snapshot may start without a person's request. The readers of a source may count its rows again, or
    /// keep rows that the table has lost.
    pub(crate) fn may_repeat_snapshot(&self) -> bool {
        match self.source {
            Some(source) if source.mode != Mode::Snapshot => {
                !source.never_deleted && self.pipeline.graph().can_repeat_snapshot(&source.to)
            }
            _ => true,
        }
    }

    pub(crate) fn resnapshot_command(&self, table: &str) -> String {
        capture_stream::resnapshot_command(self.capture, table, &self.document.to_string())
    }

    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn write_metrics(&self, published_rows: u64, rejected_rows: u64) -> cli::Result<()> {
        self.metrics.write(&[
            ("db_capture_out_total", "Rows and changes published.", published_rows as f64),
            ("db_capture_rejected_total", "Rows rejected.", rejected_rows as f64),
        ])
    }

    fn with_located_keys(&self, rules: &TableRules) -> TableRules {
        let mut rules = rules.clone();
        // The keys of a source were located when the document was read.
        if self.source.is_none() {
            self.document.locate_secrets(&mut rules);
        }
        rules
    }

    /// Compiles a table's rules for rows with these columns.
    pub(crate) fn cleaner(&self, rules: &TableRules, columns: &SourceColumns) -> cli::Result<TableCleaner> {
        TableCleaner::new(&self.with_located_keys(rules).clean, columns, &cli::read_secret_bytes)
    }

    /// Returns a digest of the keys of the rules `hash`. `None` if there are none, or if one cannot be read, which
    /// [`Self::cleaner`] reports.
    pub(crate) fn hash_key_digest(&self, rules: &TableRules) -> Option<String> {
        if !rules.has_masks() {
            return None;
        }

        let mut digests = BTreeSet::new();
        for rule in self.with_located_keys(rules).clean {
            let Rule::Hash(hash) = rule else { continue };
            let key = HashKey::read(&hash.key?, &cli::read_secret_bytes).ok()?;
            // HMAC replaces a long key by its plain digest, so that digest is a secret too. The prefix gives another.
            let digest = files::sha256_hex(&[b"a check of the key ", &key.bytes[..]].concat());
            digests.insert(digest[..16].to_owned());
        }

        if digests.is_empty() { None } else { Some(Vec::from_iter(digests).join(" ")) }
    }

    /// Returns the columns that a table has after its rules. Those of a source may remove or mask its key.
    pub(crate) fn cleaned_columns(
        &self,
        rules: &TableRules,
        columns: &SourceColumns,
    ) -> cli::Result<SourceColumns> {
        match cleaner::cleaned_columns(&rules.clean, columns) {
            Err(_) if self.source.is_some() => {
                cleaner::cleaned_columns(&rules.clean, &SourceColumns { key: Vec::new(), ..columns.clone() })
            }
            result => result,
        }
    }
}
