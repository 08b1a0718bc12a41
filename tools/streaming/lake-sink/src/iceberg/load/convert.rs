//! Implements `--in lake:URL`: copies a Parquet lake into Iceberg tables, with its offsets.
//!
//! Each commit stores how many rows are copied, so a killed run continues. Only the last one has the offsets.

use std::collections::BTreeMap;

use cli::{Context, Error};
use lake::conversion::{
    Addition, CONVERTED, CONVERTED_OFFSETS, CONVERTING, Contents, EndOffsets, Finished, Progress, Unfinished,
    end_offsets,
};
use lake::iceberg::{Catalog, Table, TableWriter};
use lake::{ColumnType, CommittedOffsets, DataFile, Lake, RowIdentity, Schema, SourceTypes};
use message::change::{self, Op, is_change};

use super::creation::changes_earlier_row;
use super::{Loader, Phase};
use crate::iceberg::topic_writer::{TopicWriter, has_change_columns};
use crate::row::{Row, RowOrigin};

/// The name under which copied rows are numbered. No input can have it.
const INPUT: &str = "-";

/// The conversion of one topic.
struct Conversion<'l, 'a> {
    loader: &'l mut Loader<'a>,
    lake: &'l Lake,
    topic: &'l str,
    context: &'l str,
    /// The number of rows that this run has copied.
    copied_rows: u64,
}

impl Loader<'_> {
    /// Converts `only_topic`, or else the topics of the step, or else all.
    pub(crate) fn convert(&mut self, lake: &Lake, url: &str, only_topic: Option<&str>) -> cli::Result<()> {
        let context = format!("converting the lake {url}");
        let job = self.run.job;
        let mut topics = lake.topic_names();
        match only_topic {
            Some(name) => topics.retain(|topic| topic == name),
            None => topics.retain(|topic| job.topics.is_empty() || job.topics.contains(topic)),
        }
        if topics.is_empty() {
            return Err(Error::invalid(context, "no topic to convert"));
        }

        let url = Catalog::absolute_url(url).context(&context)?;
        for topic in &topics {
            Conversion { loader: self, lake, topic, context: &context, copied_rows: 0 }.run(&url)?;
        }
        Ok(())
    }
}

fn to_json(value: &impl serde::Serialize) -> cli::Result<String> {
    serde_json::to_string(value).invalid("storing the progress of the conversion")
}

impl Conversion<'_, '_> {
    fn run(&mut self, url: &str) -> cli::Result<()> {
        let (table, progress) = self.progress()?;
        let sequence_number = table.as_ref().map_or(0, |table| table.metadata().last_sequence_number);
        match progress {
            Progress::NotStarted => {
                if let Some(table) = table.as_ref() {
                    self.require_other_inputs(table)?;
                }
                let commit = self.lake.entry_count();
                let start =
                    Unfinished { lake: url.to_owned(), topic: self.topic.to_owned(), commit, rows: 0 };
                self.copy(start, sequence_number)?;
            }
            Progress::Unfinished(unfinished) if unfinished.lake != url => {
                let reason =
                    format!("the table of {} is being converted from {}", self.topic, unfinished.lake);
                return Err(Error::invalid(self.context, reason).hint("finish that first"));
            }
            Progress::Unfinished(unfinished) => self.copy(unfinished, sequence_number)?,
            Progress::Done => cli::info(format!("{}: it is converted already", self.topic)),
            Progress::Overtaken(_) => {}
        }

        if let (_, Progress::Overtaken(ends)) = self.progress()? {
            self.add_later_commits(ends)?;
        }
        self.add_interrupted_commits()
    }

    fn progress(&self) -> cli::Result<(Option<Table>, Progress)> {
        let table = self.loader.catalog.topic_table(self.topic).context(self.context)?;
        let progress = self.lake.progress(self.topic, table.as_ref()).context(self.context)?;
        Ok((table, progress))
    }

    /// Fails if an existing table has some rows of the lake's inputs.
    fn require_other_inputs(&self, table: &Table) -> cli::Result<()> {
        let held = table.offsets().context(self.context)?;
        let Some(input) =
            self.lake.topic_offsets(self.topic).into_keys().find(|input| held.contains_key(input))
        else {
            return Ok(());
        };

        let reason = format!(
            "the table {} has some rows of the input {input}, and the Parquet lake has more",
            table.name()
        );
        Err(Error::invalid(self.context, reason)
            .hint("drop the table, or convert into another one with --lake"))
    }

    /// Opens the topic's table, as the loader's only one. A new table gets these properties.
    fn open(
        &mut self,
        partitioning: Vec<pipeline::Partition>,
        properties: BTreeMap<String, String>,
    ) -> cli::Result<()> {
        self.loader.topics.clear();
        let index = self.loader.open_state(self.topic, Phase::Conversion(properties), partitioning)?;
        self.loader.topics[index].partition_count = self.partition_count();
        Ok(())
    }

    fn partition_count(&self) -> usize {
        self.lake.topic_offsets(self.topic).values().filter(|offsets| offsets.are_of_messages()).count()
    }

    fn writer(&mut self) -> Option<&mut TableWriter> {
        Some(&mut self.loader.topics[0].writer.as_mut()?.target.table)
    }

    /// Copies the rows that `progress` lacks. The table's last snapshot must stay the one with `sequence_number`.
    fn copy(&mut self, mut progress: Unfinished, mut sequence_number: i64) -> cli::Result<()> {
        let job = self.loader.run.job;
        let contents = self.lake.contents(self.topic, progress.commit).context(self.context)?;
        let applies_changes = !job.keeps_changes && self.has_changes(&contents)?;
        let plan = job.plan(self.topic);
        if applies_changes && plan.key.is_empty() && progress.rows == 0 {
            self.require_only_inserts(&contents)?;
        }

        if !applies_changes && plan.is_keyed && plan.key.is_empty() {
            cli::warn_with_hint(
                format!(
                    "{}: its key is not known yet, so the earlier versions of edited rows are copied too",
                    self.topic
                ),
                "a new snapshot of the source removes them",
            );
        }

        let partitioning =
            if job.partition_dirs.is_empty() { &contents.partitioning } else { &job.partition_dirs };

        // The directories of change records are by the fields of the envelope, which their rows lack.
        let partitioning = if applies_changes { Vec::new() } else { partitioning.clone() };
        self.open(partitioning, BTreeMap::from([(CONVERTING.to_owned(), to_json(&progress)?)]))?;
        if !applies_changes && self.writer().is_none() {
            self.create_table(&contents.schema)?;
        }

        let mut rows_before_file = 0;
        for (file, committed_at_ms) in &contents.files {
            let held_rows = progress.rows.saturating_sub(rows_before_file);
            rows_before_file += file.rows;
            if held_rows >= file.rows {
                continue;
            }

            if let Some(writer) = self.loader.topics[0].writer.as_mut() {
                writer.target.table.set_commit_time(*committed_at_ms).context(self.context)?;
            }

            self.for_each_row(&contents.schema, file, |conversion, number, line| {
                if number <= held_rows {
                    return Ok(());
                }
                conversion.write(file, number, line)?;
                progress.rows += 1;
                conversion.commit_if_full(&progress, &mut sequence_number)
            })?;
        }

        self.finish(progress, contents.offsets, sequence_number)
    }

    /// Whether the rows are change records.
    fn has_changes(&mut self, contents: &Contents) -> cli::Result<bool> {
        let Some((file, _)) = contents.files.first() else { return Ok(has_change_columns(&contents.schema)) };
        let mut line = Vec::new();
        let mut rows = self.lake.open_rows_as(contents.schema.clone(), file).context(self.context)?;
        Ok(rows.read_row(&mut line).context(self.context)? && is_change(&line))
    }

    /// Fails if a change record needs a key.
    fn require_only_inserts(&mut self, contents: &Contents) -> cli::Result<()> {
        let has_partitions = self.partition_count() > 1;
        let is_truncate = |line: &[u8]| change::read(line).is_some_and(|change| change.op == Op::Truncate);
        for (file, _) in &contents.files {
            self.for_each_row(&contents.schema, file, |conversion, _, line| {
                let needs_key = changes_earlier_row(line) || has_partitions && is_truncate(line);
                if !needs_key {
                    return Ok(());
                }
                let topic = conversion.topic;
                Err(Error::invalid(
                    conversion.context,
                    format!("{topic} has change records, and their key is unknown"),
                )
                .hint(format!(
                    "add --topic {topic} --key COLUMNS to apply them, or --keep-changes to store them as rows"
                )))
            })?;
        }

        Ok(())
    }

    /// Creates the table with the lake's columns. One that has had no value and no type appears with its first value.
    fn create_table(&mut self, schema: &Schema) -> cli::Result<()> {
        let empty_columns = schema.empty_columns();
        let mut columns = schema.columns().to_vec();
        columns
            .retain(|column| column.data_type != ColumnType::Json || !empty_columns.contains(&column.name));
        let schema = Schema::new(columns).unwrap_or_else(|_| schema.clone());

        let state = &self.loader.topics[0];
        let table = self.loader.create_table(state, &schema, &state.plan.key, &SourceTypes::default())?;
        self.loader.topics[0].writer = Some(self.loader.open_writer(state, table, &state.plan.key)?);
        Ok(())
    }

    /// Passes each row of a file to `on_row`, with its number from 1.
    fn for_each_row(
        &mut self,
        schema: &Schema,
        file: &DataFile,
        mut on_row: impl FnMut(&mut Self, u64, &[u8]) -> cli::Result<()>,
    ) -> cli::Result<()> {
        let stop = self.loader.run.stop;
        let mut rows = self.lake.open_rows_as(schema.clone(), file).context(self.context)?;
        let mut line = Vec::new();
        let mut number = 0;
        while rows.read_row(&mut line).context(self.context)? {
            if stop.is_requested() {
                return Err(Error::unavailable(self.context, stop.reason()));
            }
            number += 1;
            on_row(self, number, &line)?;
        }

        if number != file.rows {
            return Err(Error::invalid(
                self.context,
                format!("{} has {number} rows, not {}", file.file, file.rows),
            ));
        }
        Ok(())
    }

    fn write(&mut self, file: &DataFile, number: u64, line: &[u8]) -> cli::Result<()> {
        let origin = RowOrigin::Line { bytes: line, name: &file.file };
        let row =
            Row { offset: self.copied_rows, number, origin, identity: RowIdentity::Line(None), value: line };
        self.copied_rows += 1;
        self.loader.run.counts.rows_read += 1;
        self.loader.write_row(self.topic, INPUT, row)
    }

    fn commit_if_full(&mut self, progress: &Unfinished, sequence_number: &mut i64) -> cli::Result<()> {
        let is_full = self.loader.topics[0].writer.as_ref().is_some_and(TopicWriter::is_full);
        // A change may still wait for its old row.
        if !is_full || self.loader.merge_changes(0, false)? {
            return Ok(());
        }

        let json = to_json(progress)?;
        self.commit(BTreeMap::new(), |writer| {
            writer.require_sequence_number(*sequence_number);
            writer.set_property(CONVERTING, json);
        })?;
        *sequence_number += 1;
        Ok(())
    }

    fn finish(
        &mut self,
        Unfinished { lake, topic, commit, .. }: Unfinished,
        offsets: BTreeMap<String, CommittedOffsets>,
        sequence_number: i64,
    ) -> cli::Result<()> {
        let finished = to_json(&Finished { lake, topic, commit, sequence_number: sequence_number + 1 })?;
        let ends = to_json(&end_offsets(&offsets))?;
        self.commit(offsets, |writer| {
            writer.require_sequence_number(sequence_number);
            writer.remove_property(CONVERTING);
            writer.set_property(CONVERTED, finished);
            writer.set_property(CONVERTED_OFFSETS, ends);
        })
    }

    /// Commits the rows so far with these offsets, after `prepare` has added what else belongs to the commit.
    fn commit(
        &mut self,
        offsets: BTreeMap<String, CommittedOffsets>,
        prepare: impl FnOnce(&mut TableWriter),
    ) -> cli::Result<()> {
        self.loader.finish_sampling(self.topic)?;
        self.loader.merge_changes(0, true)?;
        let Some(writer) = self.writer() else {
            return Err(Error::invalid(
                self.context,
                format!("no change record of {} has a row", self.topic),
            )
            .hint("--row-schema FILE gives the columns of its table"));
        };

        prepare(writer);
        self.loader.topics[0].pending = offsets;
        self.loader.commit_pending(0)
    }

    /// Adds what a writer has committed to the Parquet lake beyond `ends`.
    fn add_later_commits(&mut self, mut ends: EndOffsets) -> cli::Result<()> {
        self.open(Vec::new(), BTreeMap::new())?;
        let lake_ends = end_offsets(&self.lake.topic_offsets(self.topic));
        if let Some((input, _)) =
            lake_ends.iter().find(|(input, end)| ends.get(*input).is_some_and(|known| known > end))
        {
            self.accept_loss(&format!(
                "the Parquet lake was written anew, with other rows of the input {input}"
            ))?;
        }

        for addition in self.lake.commits_after(self.topic, &ends).context(self.context)? {
            ends.insert(addition.input.clone(), addition.offsets.to);
            if self.follows_table(&addition) {
                let json = to_json(&ends)?;
                self.add(addition, |writer| writer.set_property(CONVERTED_OFFSETS, json))?;
            } else if !addition.offsets.are_of_messages() {
                // Messages are not lost: the table has those with these offsets, or gets them from their topic. Lines
                // with the same offsets may be other rows.
                let files: Vec<_> = addition.files.iter().map(|file| &*file.file).collect();
                self.accept_loss(&format!(
                    "both the table and the Parquet lake have got rows of the input {}, so the table may lack those of {}",
                    addition.input,
                    files.join(", ")
                ))?;
            }
        }

        if ends == lake_ends && self.progress()?.1 == Progress::Done {
            return Ok(());
        }

        let json = to_json(&lake_ends)?;
        self.commit(BTreeMap::new(), |writer| writer.set_property(CONVERTED_OFFSETS, json))
    }

    fn accept_loss(&self, reason: &str) -> cli::Result<()> {
        if self.loader.run.job.accepts_gaps {
            cli::warn(format!("{}: {reason}", self.topic));
            return Ok(());
        }
        Err(Error::invalid(self.context, format!("{}: {reason}", self.topic)).hint(
            "--accept-gap continues without them; then load the missing files with --in FILE --source NAME",
        ))
    }

    /// Completes the commits that a killed writer has left. They are no part of the Parquet lake's log, so each
    /// follows the conversion as an ordinary snapshot.
    fn add_interrupted_commits(&mut self) -> cli::Result<()> {
        let additions = self.lake.interrupted_commits(self.topic).context(self.context)?;
        if !additions.is_empty() {
            self.open(Vec::new(), BTreeMap::new())?;
        }
        for addition in additions {
            if self.follows_table(&addition) {
                self.add(addition, |_| ())?;
            }
        }
        Ok(())
    }

    /// Whether the table ends where these rows start.
    fn follows_table(&self, addition: &Addition) -> bool {
        self.loader.topics[0].committed.get(&addition.input).is_none_or(|held| held.to == addition.from)
    }

    fn add(&mut self, addition: Addition, prepare: impl FnOnce(&mut TableWriter)) -> cli::Result<()> {
        for file in &addition.files {
            self.for_each_row(&addition.schema, file, |conversion, number, line| {
                conversion.write(file, number, line)
            })?;
        }
        self.commit(BTreeMap::from([(addition.input, addition.offsets)]), prepare)
    }
}
