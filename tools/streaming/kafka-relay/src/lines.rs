//! From standard input to a topic.

use std::fs::File;
use std::sync::Arc;

use cli::{BatchId, Context, Error};
use ndjson::{FieldNameChecker, Line, LineReader};
use process::{InterruptibleReader, StopSignal};
use text_input::InputReader;

use crate::form::{self, Bad, Form};
use crate::job::{Job, Place, What};
use crate::noted::Noted;
use crate::progress::{Ended, Pace, Progress, Result, told};
use crate::rejects::{Rejection, Rejects};
use crate::target::Target;

const DOING: &str = "reading standard input";

/// Relays all there is.
pub(crate) fn relay(job: &Job, stop: &Arc<StopSignal>, progress: &mut Progress) -> Result<()> {
    let Place::Topic(topic) = &job.to else { return Ok(()) };
    let stdin = InterruptibleReader::new(cli::Input::Stdin.open().context(DOING)?, stop);
    // A value that is a line of its own may be anything.
    let input = if job.form == Form::Raw { InputReader::text(stdin) } else { InputReader::records(stdin) };
    let mut target = Target::open(job, topic)?;
    let batch = BatchId::current()?.filter(|_| job.txn_id.is_some());
    let noted = batch.map(|batch| Noted::open(job, topic, &batch)).transpose()?;
    if noted.as_ref().map_or(Ok(false), Noted::is_there)? {
        cli::verbose(format!("topic {topic} has this batch"));
        return Ok(());
    }
    target.begin()?;
    let mut rejects = Rejects::open(job.reject.as_ref())?;
    // What is escaped in a line is shorter in the message.
    let factor = if job.form == Form::Raw { 1 } else { 6 };
    let most_bytes = job.largest_bytes.saturating_mul(factor).saturating_add(4096);
    let lines = LineReader::new(input, most_bytes).with_name_checker(named(job));
    let pace = Pace::of(job.rate);
    let went = Run { job, stop, target: &mut target, rejects: &mut rejects, pace, progress }.through(lines);
    // Who is told that all is there finds what was put aside.
    let flushed = rejects.flush().map_err(Ended::from);
    let ended = finish(job, &mut target, noted.as_ref(), went.and(flushed));
    progress.to = target.delivered();
    progress.out = progress.to.values().map(|run| run.count).sum();
    if job.txn_id.is_some() && ended.is_err() {
        progress.read = 0;
        progress.rejected = 0;
    }
    // What was read and is neither out nor aside was lost on the way: the error says so.
    progress.read = progress.read.min(progress.out + progress.rejected);
    ended
}

/// The fields that keys and headers are taken from.
fn named(job: &Job) -> FieldNameChecker {
    let mut named = FieldNameChecker::new();
    let headers = job.headers.iter().filter_map(|header| match &header.what {
        What::Field(path) => Some(("--header", path)),
        What::Text(_) => None,
    });
    for (by, path) in job.keys.iter().map(|path| ("--key", path)).chain(headers) {
        // Paths were read once already, when arguments were.
        let _ = match job.form {
            Form::Raw => named.add_field(by, path),
            Form::Envelope => named.add_nested_field(by, "value", path),
            // A text that holds JSON.
            Form::Kcat => Ok(()),
        };
    }
    named
}

/// Everything that was sent is there, or with transactions nothing.
fn finish(job: &Job, target: &mut Target, noted: Option<&Noted>, went: Result<()>) -> Result<()> {
    match (went, &job.txn_id) {
        (Ok(()), _) => {
            let done = match noted.map(Noted::offsets).transpose()? {
                Some((next, group)) => target.commit(Some((&next, group))),
                None => target.commit(None),
            };
            let done = done.map_err(told(target.doing()));
            if done.is_err() {
                let _ = target.abort();
            }
            done.map_err(|ended| partial(job, ended))
        }
        (Err(ended), Some(_)) => {
            let _ = target.abort();
            Err(ended)
        }
        (Err(ended), None) => {
            let _ = target.commit(None);
            Err(partial(job, ended))
        }
    }
}

/// Without transactions, what could be tried again has left something behind.
fn partial(job: &Job, ended: Ended) -> Ended {
    match ended {
        Ended::Failed(error) if job.txn_id.is_none() && error.status() == 3 => {
            let why = error.messages().next().unwrap_or_default();
            let hint = "the topic has part of the input; with --eos it has all of it or nothing";
            Ended::Failed(Error::unavailable("partial", why).hint(hint))
        }
        ended => ended,
    }
}

struct Run<'a> {
    job: &'a Job,
    stop: &'a StopSignal,
    target: &'a mut Target,
    rejects: &'a mut Rejects,
    pace: Pace,
    progress: &'a mut Progress,
}

impl Run<'_> {
    fn through(&mut self, mut lines: LineReader<InputReader<InterruptibleReader<File>>>) -> Result<()> {
        loop {
            while let Some(line) = lines.next_line() {
                let length = line.bytes.len();
                self.line(&line)?;
                self.pace.spend(length);
                while let Some(wait) = self.pace.hold() {
                    if self.stop.sleep(wait) {
                        return Err(Error::unavailable(DOING, self.stop.reason()).into());
                    }
                }
            }
            // Who sends a line now and then learns of a lost one by the next, not hours later.
            self.target.check()?;
            if !lines.fill().context(DOING)? {
                break;
            }
        }
        if let Some(line) = lines.unterminated_line() {
            self.line(&line)?;
        }
        if !self.target.has_seen_changes() {
            cli::warn_missing_fields(lines.name_checker());
        }
        Ok(())
    }

    fn line(&mut self, line: &Line) -> Result<()> {
        if self.job.form != Form::Raw && line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }
        let bad = if line.is_too_long() {
            Some(Bad::whole(format!("{} bytes are more than --max-bytes", line.length_bytes)))
        } else {
            match form::read(self.job.form, line.bytes) {
                Ok(load) => self.target.send(load)?,
                Err(bad) => Some(bad),
            }
        };
        if let Some(bad) = bad {
            let rejection = Rejection {
                line: line.number,
                bad: &bad,
                row: line.bytes,
                row_bytes: line.length_bytes,
                message: None,
            };
            self.rejects.put("reading standard input line", &rejection, Some(self.target))?;
            self.progress.rejected += 1;
        }
        self.progress.read += 1;
        Ok(())
    }
}
