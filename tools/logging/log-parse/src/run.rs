//! Runs the parser over the input, writes the events, and handles `--checkpoint` and `--test`.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use cli::{Answer, BatchId, BatchState, Context, Error, Input, Out};
use files::text::InputReader;
use log_lines::{Counts, Format, LogParser};
use monitoring_records::{LogLines, LogMatch};
use process::{InterruptibleReader, StopSignal};

use crate::Args;
use crate::blocks::BlockReader;

/// While more input is ready, events are written in blocks of this size. In a file, such as that of `--into`, the page
/// cache then holds each in one folio, which costs less to write and read than several.
const WRITE_BLOCK_BYTES: usize = 256 << 10;
/// Idle time after which the last event of plain input is complete, as in log-tail.
const QUIET_TIMEOUT: Duration = Duration::from_secs(3);

/// Parses all input lines and writes the events.
pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut parser = new_parser(args)?;
    let checkpoint = match (&args.checkpoint, BatchId::current()?) {
        (Some(path), Some(batch)) => {
            let (checkpoint, saved_state) = BatchState::open_or_reset(path, &batch)?;
            if let Some(saved_state) = saved_state {
                warn_about_former_levels(&String::from_utf8_lossy(&saved_state));
                parser.restore(
                    serde_json::from_slice(&saved_state).invalid(format!("reading {}", path.display()))?,
                );
            }
            Some(checkpoint)
        }
        (Some(_), None) => {
            let reason = "--checkpoint only applies under log-tail --into";
            return Err(Error::invalid("reading arguments", reason));
        }
        (None, _) => None,
    };

    let mut rows = Vec::new();
    let parse_result = parse_all(args, &mut parser, &mut rows, out);
    match &checkpoint {
        Some(checkpoint) if parse_result.is_ok() => {
            checkpoint.save(&serde_json::to_vec(&parser.pending()).invalid("writing the checkpoint")?)?;
        }
        Some(_) => {}
        // Without a checkpoint, write the unfinished events, so that a signal does not lose them.
        None => parser.flush(&mut rows),
    }

    out.write_rows(&rows)?;
    out.flush()?;
    parse_result.and_then(|()| report_counts(args, parser.counts()))
}

/// Warns after an upgrade from a release that copied levels unchanged. Its unfinished events lack `standing`.
fn warn_about_former_levels(saved_state: &str) {
    if saved_state.contains("\"begun\":[{") && !saved_state.contains("\"standing\":") {
        cli::warn_with_hint(
            "since this release, log.level has syslog's names, and message has no header",
            "search for log.level:warning in place of warn; app.level still has a JSON line's own spelling",
        );
    }
}

/// Parses all input lines. The caller must write the events that remain in `rows`.
fn parse_all(args: &Args, parser: &mut LogParser, rows: &mut Vec<u8>, out: &mut Out) -> cli::Result<()> {
    let mut blocks = open_input(&args.lines)?;
    while let Some((header, lines)) = blocks.next_block()? {
        parser.parse_batch(header, lines, rows);
        let is_idle = blocks.would_block();
        let length = if is_idle { rows.len() } else { rows.len() - rows.len() % WRITE_BLOCK_BYTES };
        if length > 0 {
            out.write_rows(&rows[..length])?;
            rows.drain(..length);
        }
        if is_idle {
            out.flush()?;
            if blocks.stays_quiet(QUIET_TIMEOUT) {
                parser.flush(rows);
                out.write_rows(&std::mem::take(rows)).and_then(|()| out.flush())?;
            }
        }

        if out.is_closed() {
            return Ok(());
        }
    }

    Ok(())
}

/// Implements `--test`: prints the detected format of each line.
pub(crate) fn test(args: &Args, out: &mut Out) -> cli::Result {
    let mut parser = new_parser(args)?;
    let mut rows = Vec::new();
    let mut is_all_recognized = true;
    let mut blocks = open_input(&args.lines)?;
    while let Some((header, lines)) = blocks.next_block()? {
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let event_count = |counts: &Counts| counts.events + counts.dropped_events;
            let events_before = event_count(parser.counts());
            parser.parse_batch(&LogLines { quiet: false, ..header.clone() }, line, &mut rows);
            let counts = parser.counts();
            let format = counts.last_format.filter(|_| event_count(counts) > events_before);
            is_all_recognized &= format != Some(Format::Text);
            let like = format.map_or_else(|| "goes on".to_owned(), |format| format.to_string());
            out.emit(&LogMatch { line: counts.lines, like })?;
            rows.clear();
        }
    }

    report_unread_times(parser.counts());
    Ok(Answer::from(is_all_recognized))
}

fn new_parser(args: &Args) -> cli::Result<LogParser> {
    Ok(LogParser::new(args.formats.options()?, &cli::rfc3339(args.clock.time()).to_string()))
}

fn open_input(lines: &Input) -> cli::Result<BlockReader<InputReader<InterruptibleReader<File>>>> {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let input = lines.open().context(format!("reading {lines}"))?;
    let path = match lines {
        Input::Stdin => String::new(),
        Input::File(path) => path.display().to_string(),
    };
    Ok(BlockReader::new(InputReader::text(InterruptibleReader::new(input, &stop)), lines.to_string(), path))
}

fn report_unread_times(counts: &Counts) {
    if let Some(line) = &counts.first_unread_time {
        let events = if counts.unread_times == 1 { "event has" } else { "events have" };
        cli::warn_with_hint(
            format!(
                "{} {events} the time of reading, since their own is not understood; the first: {}",
                counts.unread_times,
                values::units::excerpt(line)
            ),
            "describe it with --time-format and --time-zone",
        );
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn report_counts(args: &Args, counts: &Counts) -> cli::Result {
    let Counts { lines, joined_lines, events, dropped_events, text_events, unread_times, .. } = *counts;
    report_unread_times(counts);
    cli::verbose(format!(
        "{lines} lines = {events} events + {dropped_events} dropped + {joined_lines} joined; {text_events} of no known format"
    ));
    args.metrics.write(&[
        ("log_parse_lines_total", "Lines read.", lines as f64),
        ("log_parse_joined_total", "Lines joined to the event before them.", joined_lines as f64),
        ("log_parse_events_total", "Events printed.", events as f64),
        ("log_parse_dropped_total", "Events dropped by --drop or --min-level.", dropped_events as f64),
        ("log_parse_unparsed_total", "Events without a known format.", text_events as f64),
        ("log_parse_unread_times_total", "Events whose own time was not understood.", unread_times as f64),
    ])?;
    Ok(Answer::Yes)
}
