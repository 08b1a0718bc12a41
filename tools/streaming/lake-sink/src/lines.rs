//! Rows from standard input or a file.

use std::borrow::Cow;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use cli::{BatchId, Context, Error, Input};
use lake::InvalidRow;
use ndjson::{Line, LineReader};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use process::StopSignal;

use crate::Args;
use crate::job::From;
use crate::run::{Cut, Row, Run, Whole};

/// The longest line.
const LINE_BYTES: usize = 16 << 20;

/// Reads all there is.
pub(crate) fn all(run: &mut Run, input: &Input, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<()> {
    let mut lines =
        LineReader::new(input.rows(stop)?, LINE_BYTES).with_name_checker(run.job.named(args.messages));
    let doing = format!("reading {}", args.input);
    let mut known = Known::of(run, args, BatchId::current()?);
    let mut interrupted = false;
    if let Some(topic) = run.job.topic.as_ref().filter(|topic| run.lake.has_topic(topic)) {
        // Other columns or folders are told before anything is read.
        run.stream(topic, &known.source)?;
    }
    loop {
        while let Some(line) = lines.next_line() {
            let taken = take(run, &line, &mut known);
            run.whole(taken)?;
        }
        run.commit_old()?;
        let woken = match lines.input() {
            input if input.has_buffered_data() => Woken::Input,
            input => wait(input.input().as_fd(), stop, run.left()).unavailable(&doing)?,
        };
        match woken {
            Woken::Input => {}
            Woken::Time => continue,
            Woken::Signal => {
                interrupted = true;
                break;
            }
        }
        match lines.fill() {
            Ok(true) => {}
            Ok(false) => break,
            Err(_) if stop.is_requested() => {
                interrupted = true;
                break;
            }
            Err(error) => return Err(error).context(doing),
        }
    }
    if interrupted {
        run.commit_all(Cut::Early)?;
        let part = if run.batch.is_some() { "nothing of this batch" } else { "what was read" };
        return Err(Error::unavailable(doing, format!("{}; {part} is in the lake", stop.reason())));
    }
    if let Some(line) = lines.unterminated_line() {
        let taken = take(run, &line, &mut known);
        run.whole(taken)?;
    }
    known.finish()?;
    run.commit_all(Cut::End)?;
    cli::warn_missing_fields(lines.name_checker());
    Ok(())
}

fn take(run: &mut Run, line: &Line, known: &mut Known) -> cli::Result<()> {
    if line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
        return Ok(());
    }
    run.counts.read += 1;
    let job = run.job;
    let Some(topic) = &job.topic else { return message(run, line, known) };
    let offset = known.base + line.number - 1;
    if offset < known.to {
        run.counts.held += 1;
        return known.check(offset, line.bytes);
    }
    let whole = Whole::Line { bytes: line.bytes, name: &known.name };
    let row = Row { offset, number: line.number, whole, value: line.bytes };
    if line.is_too_long() {
        run.settle(topic)?;
        let bad = InvalidRow { field: None, reason: "longer than 16 MiB".to_owned() };
        return run.rejected(topic, &known.source, &row, line.length_bytes, bad);
    }
    run.row(topic, &known.source, row)
}

/// A message: its value is the row. Without an offset it could not be told from others.
fn message(run: &mut Run, line: &Line, known: &Known) -> cli::Result<()> {
    let doing = || format!("reading {} line {}", known.name, line.number);
    if line.is_too_long() {
        return Err(Error::invalid(doing(), "longer than 16 MiB"));
    }
    let message = message::read(line.bytes)
        .invalid(doing())
        .map_err(|error| error.hint("--messages needs the output of kafka-relay"))?;
    let place = message.topic.as_deref().zip(message.partition).zip(message.offset);
    let Some(((topic, partition), offset)) = place.filter(|((topic, _), _)| crate::job::is_name(topic))
    else {
        return Err(Error::invalid(doing(), "a message without topic, partition or offset"));
    };
    let (partition, offset) = (partition.to_string(), u64::try_from(offset).unwrap_or_default());
    if run
        .lake
        .committed_offsets(topic, &partition)
        .is_some_and(|held| (held.from..held.to).contains(&offset))
    {
        run.counts.held += 1;
        return Ok(());
    }
    let value = message.value.as_ref().map_or(&b""[..], Cow::as_ref);
    let whole = Whole::Line { bytes: line.bytes, name: &known.name };
    run.row(topic, &partition, Row { offset, number: line.number, whole, value })
}

/// What the lake holds of an input of lines.
struct Known {
    name: String,
    source: String,
    /// The offset of the input's first row.
    base: u64,
    to: u64,
    last_sha256: Option<String>,
    checked: bool,
}

impl Known {
    /// A source that gives batches is an input of its own: each comes after the last one, or is there.
    fn of(run: &mut Run, args: &Args, batch: Option<BatchId>) -> Self {
        let batch = batch.filter(|_| run.job.topic.is_some() && args.input == From::Input(cli::Input::Stdin));
        let said = args.source.as_ref().map(|source| &source.0);
        let source = said.or(batch.as_ref().map(|batch| &batch.stream)).cloned().unwrap_or("0".to_owned());
        let held = run.job.topic.as_ref().and_then(|topic| run.lake.committed_offsets(topic, &source));
        let to = held.map_or(0, |held| held.to);
        let batch = batch.map(|batch| batch.to_string());
        let is_there = batch.is_some() && held.is_some_and(|held| held.batch == batch);
        let known = Self {
            name: args.input.to_string(),
            source,
            base: if (args.append || batch.is_some()) && !is_there { to } else { 0 },
            to: if is_there { u64::MAX } else { to },
            last_sha256: held.and_then(|held| held.last_sha256.clone()),
            checked: args.append || batch.is_some() || to == 0,
        };
        run.batch = batch;
        known
    }

    /// The last row the lake holds says whether this is the same input.
    fn check(&mut self, offset: u64, line: &[u8]) -> cli::Result<()> {
        if offset + 1 < self.to {
            return Ok(());
        }
        if self.last_sha256.as_ref().is_some_and(|known| *known != lake::row_hash(line)) {
            return Err(self.other());
        }
        self.checked = true;
        Ok(())
    }

    /// An input that ends before what the lake holds of it is another one.
    fn finish(&self) -> cli::Result<()> {
        if self.checked { Ok(()) } else { Err(self.other()) }
    }

    fn other(&self) -> Error {
        let why =
            format!("not the input of which the lake already has {} rows as source {}", self.to, self.source);
        Error::invalid(format!("reading {}", self.name), why)
            .hint("use --source NAME for another input; --append adds these rows each time you run it")
    }
}

enum Woken {
    Input,
    Time,
    Signal,
}

/// Waits for input, a signal, or so long.
fn wait(input: BorrowedFd, stop: &StopSignal, left: Option<Duration>) -> nix::Result<Woken> {
    let mut wanted = [PollFd::new(input, PollFlags::POLLIN), PollFd::new(stop.as_fd(), PollFlags::POLLIN)];
    let left = left.map_or(PollTimeout::NONE, |left| {
        PollTimeout::try_from(left.as_millis() + 1).unwrap_or(PollTimeout::MAX)
    });
    match poll(&mut wanted, left) {
        _ if stop.is_requested() => Ok(Woken::Signal),
        Ok(0) | Err(nix::errno::Errno::EINTR) => Ok(Woken::Time),
        Err(error) => Err(error),
        Ok(_) => Ok(Woken::Input),
    }
}
