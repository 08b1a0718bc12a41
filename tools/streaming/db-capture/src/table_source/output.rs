//! Cleans the rows of a source, and sends them as kafka-relay would, with their types in a header.

use std::borrow::Cow;
use std::sync::Arc;

use capture_stream::{Cleaned, Stream, Writer, clean, cleaned_columns};
use cli::Context;
use pipeline::clean::Rule;
use pipeline::{Source, TableRules, ValueFormat};
use process::StopSignal;
use records::Reject;
use schema_registry_options::{Encoders, EncodingArgs};
use streaming_records::SourceColumns;
use topic_messages::{
    Delivery, PartitionerCheck, Partitioning, ProducerRecord, RecordPreparer, Settings, check_source_key,
};

use crate::RunArgs;

/// The size of the rows that are cleaned at once. Duplicates are found only among these.
const CLEANING_BYTES: usize = 8 << 20;
const DEDUPE_BYTES: usize = 256 << 20;
/// The room that is left for a message's framing.
const ENVELOPE_BYTES: usize = 1000;

pub(super) struct Output<'a> {
    pub(super) writer: Writer<'a>,
    stream: &'a Stream<'a>,
    source: &'a Source,
    rules: Vec<Rule>,
    settings: Settings,
    encoders: Encoders,
    partitioner_check: Option<PartitionerCheck>,
    /// The rows that wait for cleaning, and their columns.
    lines: Vec<u8>,
    columns: SourceColumns,
    pub(super) published_rows: u64,
    pub(super) rejected_rows: u64,
    /// The rejected rows that [`Self::flush`] has returned.
    counted_rejects: u64,
}

impl<'a> Output<'a> {
    pub(super) fn open(
        stream: &'a Stream,
        source: &'a Source,
        args: &RunArgs,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let (topic, context) = (&stream.pipeline.topics[&source.to], format!("writing topic {}", source.to));
        let partition_count =
            stream.cluster.wait_for_topic(&source.to).context(&context)?.topic_partitions().len();
        let mut rules = TableRules { columns: Vec::new(), clean: source.clean.clone() };
        args.step.pipeline.locate_secrets(&mut rules);
        // The schema of an Avro or Protobuf topic is checked when the rows are encoded.
        if topic.format == ValueFormat::Json {
            rules.clean.extend(topic.schema.clone().map(Rule::Schema));
        }
        let registry = args
            .registry
            .connect(stream.pipeline.kafka.as_ref().and_then(|kafka| kafka.registry.as_ref()), stop)?;
        let directory = kafka_options::document_directory(Some(&args.step.pipeline));
        let declared = kafka_options::partitioner(topic);
        let partitioner = declared.unwrap_or_default();
        Ok(Self {
            encoders: EncodingArgs::default().encoders(
                registry.as_ref(),
                &source.to,
                Some(topic),
                directory,
            )?,
            settings: Settings {
                key_paths: topic.key.clone(),
                source_key: Vec::new(),
                key_text: None,
                headers: Vec::new(),
                partitioning: Partitioning::Key(partitioner),
                max_message_bytes: crate::publisher::max_message_bytes(stream, &source.to)?
                    .saturating_sub(ENVELOPE_BYTES),
                has_own_keys: false,
            },
            writer: Writer::transactional(stream, partitioner)?,
            stream,
            source,
            rules: rules.clean,
            partitioner_check: (partition_count > 1)
                .then(|| PartitionerCheck::new(&stream.connection, partitioner, declared.is_some())),
            lines: Vec::new(),
            columns: SourceColumns::default(),
            published_rows: 0,
            rejected_rows: 0,
            counted_rejects: 0,
        })
    }

    pub(super) fn write(
        &mut self,
        lines: &[u8],
        columns: &SourceColumns,
        accepts_gaps: bool,
    ) -> cli::Result<()> {
        if *columns != self.columns {
            self.send_lines()?;
            check_source_key(columns, &self.settings.key_paths, accepts_gaps)?;
            self.columns.clone_from(columns);
        }
        self.lines.extend_from_slice(lines);
        let has_dedupe = self.rules.iter().any(|rule| matches!(rule, Rule::Dedupe(_)));
        if self.lines.len() >= if has_dedupe { DEDUPE_BYTES } else { CLEANING_BYTES } {
            self.send_lines()
        } else {
            Ok(())
        }
    }

    /// Sends all rows. Returns the number of those that were rejected since the last call.
    pub(super) fn flush(&mut self) -> cli::Result<u64> {
        self.send_lines()?;
        Ok(self.rejected_rows - std::mem::replace(&mut self.counted_rejects, self.rejected_rows))
    }

    pub(super) fn abort(&mut self) -> cli::Result<()> {
        self.lines.clear();
        self.writer.abort()
    }

    fn send_lines(&mut self) -> cli::Result<()> {
        if self.lines.is_empty() {
            return Ok(());
        }
        let (topic, context) = (&self.source.to, format!("writing topic {}", self.source.to));
        let Cleaned { lines, mut rejects } =
            clean(&self.rules, &self.columns, std::mem::take(&mut self.lines))?;
        // A rule may remove or mask the key of plain rows.
        let without_key = SourceColumns { key: Vec::new(), ..self.columns.clone() };
        let columns = cleaned_columns(&self.rules, &self.columns)
            .or_else(|_| cleaned_columns(&self.rules, &without_key))?;
        let header =
            serde_json::to_vec(&SourceColumns { former_keys: Vec::new(), ..columns }).invalid(&context)?;
        let header = self
            .encoders
            .value
            .is_none()
            .then_some((Cow::Borrowed(SourceColumns::HEADER), Some(Cow::Borrowed(&header[..]))));
        let mut preparer = RecordPreparer::new(
            &Settings { source_key: self.columns.key.clone(), ..self.settings.clone() },
            0,
        );
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let mut record = ProducerRecord {
                value: Some(line.into()),
                headers: Vec::from_iter(header.clone()),
                ..ProducerRecord::default()
            };
            let delivery = match preparer.build(&mut record, &self.encoders) {
                Ok(delivery) => delivery,
                Err(invalid) => {
                    let reject =
                        Reject::new(self.published_rows + rejects.len() as u64 + 1, line, line.len() as u64);
                    rejects.push(Reject {
                        field: invalid.field,
                        error: invalid.error.replace("--max-bytes", "the topic's max.message.bytes"),
                        ..reject
                    });
                    continue;
                }
            };
            if let Some(check) = self.partitioner_check.take_if(|_| record.key.is_some()) {
                check.run(topic, &context)?;
            }
            let send = |record: &ProducerRecord| {
                record.send_to(topic, |message| self.writer.send_partitioned(message))
            };
            match delivery {
                Delivery::Single => send(&record)?,
                Delivery::KeyChange(for_old_key) => send(&for_old_key).and_then(|()| send(&record))?,
                Delivery::AllPartitions => {
                    for partition in self.stream.cluster.topic(topic).context(&context)?.topic_partitions() {
                        send(&ProducerRecord { partition: Some(partition.partition), ..record.clone() })?;
                    }
                }
            }
            self.published_rows += 1;
        }
        self.rejected_rows += rejects.len() as u64;
        self.writer.reject(&self.source.name, topic, rejects)
    }
}
