//! Runs the parser over the input, writes the events, and handles `--checkpoint` and `--test`.

use std::fs::File;
use std::sync::Arc;

use cli::{Answer, BatchId, BatchState, Context, Error, Input, Out};
use log_lines::{Counts, LogParser, Rules};
use logging_records::{LogLines, LogMatch};
use process::{InterruptibleReader, StopSignal};
use text_input::InputReader;

use crate::Args;
use crate::blocks::BlockReader;

/// Events are buffered up to this size before they are written.
const WRITE_BUFFER_BYTES: usize = 256 << 10;

/// Parses all input lines and writes the events.
pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut parser = new_parser(args);
    let checkpoint = match (&args.checkpoint, BatchId::current()?) {
        (Some(path), Some(batch)) => {
            let (checkpoint, saved_state) = BatchState::open(path, &batch)?;
            if let Some(saved_state) = saved_state {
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

/// Parses all input lines. The caller must write the events that remain in `rows`.
fn parse_all(args: &Args, parser: &mut LogParser, rows: &mut Vec<u8>, out: &mut Out) -> cli::Result<()> {
    let mut blocks = open_input(&args.lines)?;
    while let Some((header, lines)) = blocks.next_block()? {
        parser.parse_batch(header, lines, rows);
        let is_idle = blocks.would_block();
        if rows.len() >= WRITE_BUFFER_BYTES || is_idle {
            out.write_rows(rows)?;
            rows.clear();
        }
        if is_idle {
            out.flush()?;
        }
        if out.is_closed() {
            return Ok(());
        }
    }
    Ok(())
}

/// Implements `--test`: prints the detected format of each line.
pub(crate) fn test(args: &Args, out: &mut Out) -> cli::Result {
    let (mut parser, mut rows, mut is_all_recognized) = (new_parser(args), Vec::new(), true);
    let mut blocks = open_input(&args.lines)?;
    while let Some((header, lines)) = blocks.next_block()? {
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let counts_before = parser.counts().clone();
            parser.parse_batch(&LogLines { quiet: false, ..header.clone() }, line, &mut rows);
            let counts_after = parser.counts();
            let format = detected_format(&counts_before, counts_after);
            is_all_recognized &= format != "text";
            out.emit(&LogMatch { line: counts_after.lines, like: format })?;
            rows.clear();
        }
    }
    Ok(Answer::from(is_all_recognized))
}

fn new_parser(args: &Args) -> LogParser {
    let rules = Rules { rules: args.rules.clone(), multiline_start: args.multiline_start.clone() };
    LogParser::new(rules, &cli::rfc3339(args.clock.time()).to_string())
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

/// Names the format of a line, by finding the counter that parsing it has increased.
fn detected_format(before: &Counts, after: &Counts) -> String {
    let rule_index =
        before.events_per_rule.iter().zip(&after.events_per_rule).position(|(before, after)| before < after);
    let kinds = [
        (before.json_events < after.json_events, "json"),
        (before.access_events < after.access_events, "access"),
        (before.syslog_events < after.syslog_events, "syslog"),
        (before.text_events < after.text_events, "text"),
    ];
    match (rule_index, kinds.iter().find(|(has_increased, _)| *has_increased)) {
        (Some(rule), _) => format!("rule {}", rule + 1),
        (None, Some((_, kind))) => (*kind).to_owned(),
        (None, None) => "goes on".to_owned(),
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn report_counts(args: &Args, counts: &Counts) -> cli::Result {
    let Counts {
        lines,
        joined_lines,
        json_events,
        access_events,
        syslog_events,
        text_events,
        events_per_rule,
    } = counts;
    let rule_matches: u64 = events_per_rule.iter().sum();
    let (text_label, events) = ("of no known form", counts.events());
    cli::verbose(format!(
        "{lines} lines = {events} events + {joined_lines} joined; {json_events} JSON, {access_events} requests, {syslog_events} syslog, {rule_matches} by rules, {text_events} {text_label}"
    ));
    args.metrics.write(&[
        ("log_parse_lines_total", "Lines read.", *lines as f64),
        ("log_parse_joined_total", "Lines joined to the event before them.", *joined_lines as f64),
        ("log_parse_events_total", "Events printed.", events as f64),
        ("log_parse_unparsed_total", "Events without a known format.", *text_events as f64),
    ])?;
    Ok(Answer::Yes)
}
