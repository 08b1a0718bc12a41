//! Reads rows from standard input or a file.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use cli::{BatchId, Context, Error, Input};
use lake::{Checksum, InvalidRow, MessageFingerprint, RowIdentity};
use ndjson::{Line, LineReader};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use pipeline::PartitionSource;
use process::StopSignal;
use row_options::Rows;
use streaming_records::Marks;

use crate::Args;
use crate::decode::MessageDecoder;
use crate::iceberg::load::Loader;
use crate::job::{RowSource, declared_columns};
use crate::loader::{CommitTrigger, Counts, RunState};
use crate::row::{Row, RowOrigin};

const MAX_LINE_BYTES: usize = 16 << 20;

/// Loads all lines of the input into the lake.
pub(crate) fn load(
    loader: &mut Loader,
    input: &Input,
    args: &Args,
    stop: &Arc<StopSignal>,
) -> cli::Result<()> {
    let topic = loader.run().job.topic.as_deref();
    let mut target = Vec::new();
    if let Some(topic) = topic {
        loader.run().declare_columns(topic, &declared_columns()?);
        loader.open_topic(topic, 0)?;
        target = target_columns(loader, topic);
    }

    let mut resume_state = ResumeState::new(loader, args, BatchId::current()?);
    let rows = args.row_input.open(input, stop)?.with_target(&target);
    let result = load_rows(loader, rows, &target, &mut resume_state, args, stop);
    let is_file = matches!(input, Input::File(path) if path.is_file());
    if result.is_ok() || resume_state.is_verified || !resume_state.is_csv || !is_file {
        return result;
    }

    // The table's types decide how CSV becomes lines. The lake may have got this file when a column had another type or
    // none, and then its checksum is that of other lines. Nothing was written yet, so try again without these types.
    loader.run().counts = Counts::default();
    let mut resume_state = ResumeState::new(loader, args, None);
    let rows = args.row_input.open(input, stop)?.quiet();
    let second_result = load_rows(loader, rows, &target, &mut resume_state, args, stop);
    if resume_state.is_verified { second_result } else { result }
}

/// Returns the names and types of the columns that `--row-schema` or the table has settled.
fn target_columns(loader: &mut Loader, topic: &str) -> Vec<(String, String)> {
    let requested = loader.run().job.schema.clone();
    let schema = if requested.is_some() { requested } else { loader.table_schema(topic) };
    let schema = schema.unwrap_or_default();
    let empty_columns = schema.empty_columns();
    let columns = schema.columns().iter().filter(|column| !empty_columns.contains(&column.name));
    columns.map(|column| (column.name.clone(), column.data_type.to_string())).collect()
}

/// Passes on the types of a file's columns, as far as they may add to or change the table.
fn declare_file_columns(run: &mut RunState, topic: &str, rows: &Rows, target: &[(String, String)]) {
    let Some((mut source, all)) = rows.columns_for(target).zip(rows.columns()) else { return };
    // A new partition column needs a type at once, even if it has no values.
    for level in &run.job.partition_dirs {
        if let PartitionSource::Field(field) = &level.source
            && source.type_of(field).is_none()
            && target.iter().all(|(name, _)| name != field)
        {
            source.columns.extend(all.type_of(field).map(|type_name| (field.clone(), type_name.to_owned())));
        }
    }

    run.declare_columns(topic, &source);
}

fn load_rows(
    loader: &mut Loader,
    rows: Rows,
    target: &[(String, String)],
    resume_state: &mut ResumeState,
    args: &Args,
    stop: &Arc<StopSignal>,
) -> cli::Result<()> {
    let job = loader.run().job;
    let topic = job.topic.as_deref();
    let mut decoder = if topic.is_none() { Some(MessageDecoder::new(job, args, stop)?) } else { None };
    let mut has_read_input = false;
    let mut lines = LineReader::new(rows.read_ahead(), MAX_LINE_BYTES)
        .with_name_checker(job.expected_fields(args.messages));
    let context = format!("reading {}", args.input);
    let mut is_interrupted = false;

    if let Some(topic) = topic {
        loader.check_layout(topic, &resume_state.source)?;
    }

    loop {
        while let Some(line) = lines.next_line() {
            let load_result = load_line(loader, &line, resume_state, decoder.as_mut());
            loader.commit_on_invalid(load_result)?;
        }

        loader.commit_if_due()?;
        let wakeup = match lines.input() {
            input if input.has_buffered_data() => Wakeup::Input,
            input => {
                wait_for_input(input.as_fd(), stop, loader.run().time_until_commit()).unavailable(&context)?
            }
        };
        match wakeup {
            Wakeup::Input => {}
            Wakeup::Timeout => continue,
            Wakeup::Signal => {
                is_interrupted = true;
                break;
            }
        }

        let filled = lines.fill();
        if !std::mem::replace(&mut has_read_input, true)
            && let Some(topic) = topic
        {
            resume_state.is_csv = lines.input().is_csv();
            declare_file_columns(loader.run(), topic, lines.input(), target);
        }

        match filled {
            Ok(true) => {}
            Ok(false) => break,
            Err(_) if stop.is_requested() => {
                is_interrupted = true;
                break;
            }
            Err(error) => return Err(error).context(context),
        }
    }

    if is_interrupted {
        loader.commit_all(CommitTrigger::Early)?;
        let stored_rows_text =
            if loader.run().batch.is_some() { "nothing of this batch" } else { "what was read" };
        return Err(Error::unavailable(
            context,
            format!("{}; {stored_rows_text} is in the lake", stop.reason()),
        ));
    }

    if let Some(line) = lines.unterminated_line() {
        let load_result = load_line(loader, &line, resume_state, decoder.as_mut());
        loader.commit_on_invalid(load_result)?;
    }

    resume_state.require_verified()?;
    loader.commit_all(CommitTrigger::End)?;

    // The checker has seen the lines, which may only wrap the rows.
    let run = loader.run();
    if !run.has_decoded_rows && run.counts.rows_read > run.counts.duplicate_rows {
        cli::warn_missing_fields(lines.name_checker());
    }
    Ok(())
}

fn load_line(
    loader: &mut Loader,
    line: &Line,
    resume: &mut ResumeState,
    decoder: Option<&mut MessageDecoder>,
) -> cli::Result<()> {
    if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
        return Ok(());
    }

    loader.run().counts.rows_read += 1;
    let job = loader.run().job;
    let Some(topic) = &job.topic else {
        return decoder.map_or(Ok(()), |decoder| load_message(loader, line, resume, decoder));
    };

    let offset = resume.base_offset + line.number - 1;
    resume.checksum = resume.checksum.map(|checksum| checksum.followed_by(offset, line.bytes));
    if offset < resume.stored_end_offset {
        loader.run().counts.duplicate_rows += 1;
        return resume.verify_line(offset, line.bytes);
    }

    resume.require_verified()?;
    let origin = RowOrigin::Line { bytes: line.bytes, name: &resume.input_name };
    let identity = RowIdentity::Line(resume.checksum);
    let row = Row { offset, number: line.number, origin, identity, value: line.bytes };
    if line.is_too_long() {
        loader.finish_sampling(topic)?;
        let error = InvalidRow { field: None, reason: "longer than 16 MiB".to_owned() };
        return loader.reject_row(topic, &resume.source, &row, line.length_bytes, error);
    }
    loader.write_row(topic, &resume.source, row)
}

/// Loads a line that is a Kafka message, whose value is the row. The message needs an offset, so that
/// duplicates can be detected.
fn load_message(
    loader: &mut Loader,
    line: &Line,
    resume: &ResumeState,
    decoder: &mut MessageDecoder,
) -> cli::Result<()> {
    let context = || format!("reading {} line {}", resume.input_name, line.number);
    if line.is_too_long() {
        return Err(Error::invalid(context(), "longer than 16 MiB"));
    }

    let message = message::read(line.bytes)
        .invalid(context())
        .map_err(|error| error.hint("--messages needs the output of kafka-relay"))?;
    let position = message.topic.as_deref().zip(message.partition).zip(message.offset);
    let Some(((topic, partition), offset)) =
        position.filter(|((topic, _), _)| crate::job::is_valid_topic_name(topic))
    else {
        return Err(Error::invalid(context(), "a message without topic, partition or offset"));
    };

    let partition = partition.to_string();
    let offset = u64::try_from(offset).unwrap_or_default();
    let value = message.value.as_deref();
    let fingerprint = MessageFingerprint::new(offset, message.time_ms, message.key.as_deref(), value);
    let origin = RowOrigin::Line { bytes: line.bytes, name: &resume.input_name };
    let identity = RowIdentity::Message(fingerprint);
    let row = Row { offset, number: line.number, origin, identity, value: value.unwrap_or_default() };
    loader.open_topic(topic, 0)?;

    let stored = loader.committed_offsets(topic, &partition);
    if let Some(stored) = stored.filter(|stored| (stored.from..stored.to).contains(&offset)) {
        row.require_held(&stored.identity, topic, &partition)?;
        loader.run().counts.duplicate_rows += 1;
        return Ok(());
    }

    if loader.needs_replacement(topic, &partition, starts_snapshot(&message)) {
        return Err(Error::invalid(context(), format!("{topic} has snapshots, which replace its table"))
            .hint("read it with --in topics"));
    }
    if Marks::is_bare(message.key.as_deref(), value) {
        // It is no row.
        loader.run().counts.rows_read -= 1;
        return Ok(());
    }
    decoder.load_line(loader, &message, (topic, &partition), row)
}

fn starts_snapshot(message: &message::Message) -> bool {
    let header = message.headers.iter().find(|(name, _)| **name == *Marks::HEADER);
    let marks = header.and_then(|(_, value)| Marks::parse(value.as_deref()?));
    marks.is_some_and(|(_, marks)| marks.position.starts_snapshot())
}

/// The rows of a line input that the lake already has, which a rerun skips.
struct ResumeState {
    input_name: String,
    source: String,
    /// The offset of the input's first row.
    base_offset: u64,
    /// The offset before which the lake has the rows; `u64::MAX` if it has the whole batch.
    stored_end_offset: u64,
    last_sha256: Option<String>,
    /// The checksum of the lines that the lake has; `None` in a lake of an earlier release.
    stored_checksum: Option<Checksum>,
    /// The checksum of the source's lines so far; `None` if they are appended to lines that have none.
    checksum: Option<Checksum>,
    /// Whether the input is known to be the one whose rows the lake has, or needs no such proof.
    is_verified: bool,
    is_csv: bool,
}

impl ResumeState {
    /// Looks up the input in the lake. An `--into` batch is appended after the previous one, unless the lake
    /// already has it.
    fn new(loader: &mut Loader, args: &Args, batch: Option<BatchId>) -> Self {
        let batch = batch.filter(|_| {
            loader.run().job.topic.is_some() && args.input == RowSource::Input(cli::Input::Stdin)
        });
        let source_arg = args.source.as_ref().map(|source| &source.0);
        let source =
            source_arg.or(batch.as_ref().map(|batch| &batch.stream)).cloned().unwrap_or("0".to_owned());
        let stored_offsets =
            loader.run().job.topic.as_ref().and_then(|topic| loader.committed_offsets(topic, &source));
        let stored_end_offset = stored_offsets.map_or(0, |stored_offsets| stored_offsets.to);

        let batch = batch.map(|batch| batch.to_string());
        let has_batch =
            batch.is_some() && stored_offsets.is_some_and(|stored_offsets| stored_offsets.batch == batch);
        let stored_checksum = stored_offsets.and_then(|stored_offsets| stored_offsets.identity.lines);
        let base_offset = if (args.append || batch.is_some()) && !has_batch { stored_end_offset } else { 0 };
        let resume_state = Self {
            input_name: args.input.to_string(),
            source,
            base_offset,
            stored_checksum,
            checksum: if base_offset == 0 { Some(Checksum::default()) } else { stored_checksum },
            stored_end_offset: if has_batch { u64::MAX } else { stored_end_offset },
            last_sha256: stored_offsets.and_then(|stored_offsets| stored_offsets.last_sha256.clone()),
            is_verified: args.append || batch.is_some() || stored_end_offset == 0,
            is_csv: false,
        };
        loader.run().batch = batch;
        resume_state
    }

    /// Verifies that the input is unchanged, by the checksum of the lines that the lake has and the hash of
    /// the last one.
    fn verify_line(&mut self, offset: u64, line: &[u8]) -> cli::Result<()> {
        if offset + 1 < self.stored_end_offset {
            return Ok(());
        }
        if self.stored_checksum.is_some_and(|expected| Some(expected) != self.checksum)
            || self.last_sha256.as_ref().is_some_and(|expected| *expected != lake::row_hash(line))
        {
            return Err(self.mismatch_error());
        }
        self.is_verified = true;
        Ok(())
    }

    /// Fails if the input did not have the last row that the lake has, since it is then a different input.
    fn require_verified(&self) -> cli::Result<()> {
        if self.is_verified { Ok(()) } else { Err(self.mismatch_error()) }
    }

    fn mismatch_error(&self) -> Error {
        let reason = format!(
            "not the input of which the lake already has {} rows as source {}",
            self.stored_end_offset, self.source
        );
        Error::invalid(format!("reading {}", self.input_name), reason)
            .hint("use --source NAME for another input; --append adds these rows each time you run it")
    }
}

enum Wakeup {
    Input,
    Timeout,
    Signal,
}

fn wait_for_input(input: BorrowedFd, stop: &StopSignal, timeout: Option<Duration>) -> nix::Result<Wakeup> {
    let mut poll_fds = [PollFd::new(input, PollFlags::POLLIN), PollFd::new(stop.as_fd(), PollFlags::POLLIN)];
    let timeout = timeout.map_or(PollTimeout::NONE, |timeout| {
        PollTimeout::try_from(timeout.as_millis() + 1).unwrap_or(PollTimeout::MAX)
    });
    match poll(&mut poll_fds, timeout) {
        _ if stop.is_requested() => Ok(Wakeup::Signal),
        Ok(0) | Err(nix::errno::Errno::EINTR) => Ok(Wakeup::Timeout),
        Err(error) => Err(error),
        Ok(_) => Ok(Wakeup::Input),
    }
}
