//! Lines in, rows out.

use std::fs::File;
use std::sync::Arc;

use cli::{Answer, BatchId, BatchState, Context, Error, Input, Out};
use log_lines::{Counts, LogParser, Rules};
use logging_records::{LogLines, LogMatch};
use process::{InterruptibleReader, StopSignal};
use text_input::InputReader;

use crate::Args;
use crate::blocks::Blocks;

/// So much is written at once.
const ROWS_BYTES: usize = 256 << 10;

/// Makes rows of all lines.
pub(crate) fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut events = events(args);
    let behind = match (&args.checkpoint, BatchId::current()?) {
        (Some(path), Some(batch)) => {
            let (behind, kept) = BatchState::open(path, &batch)?;
            if let Some(kept) = kept {
                events.restore(serde_json::from_slice(&kept).invalid(format!("reading {}", path.display()))?);
            }
            Some(behind)
        }
        (Some(_), None) => {
            let why = "--checkpoint only applies under log-tail --into";
            return Err(Error::invalid("reading arguments", why));
        }
        (None, _) => None,
    };
    let mut rows = Vec::new();
    let went = through(args, &mut events, &mut rows, out);
    match &behind {
        Some(behind) if went.is_ok() => {
            behind.save(&serde_json::to_vec(&events.pending()).invalid("writing the checkpoint")?)?;
        }
        Some(_) => {}
        // What a signal leaves behind is not lost.
        None => events.flush(&mut rows),
    }
    out.write(&rows)?;
    out.flush()?;
    went.and_then(|()| told(args, events.counts()))
}

/// All lines there are.
fn through(args: &Args, events: &mut LogParser, rows: &mut Vec<u8>, out: &mut Out) -> cli::Result<()> {
    let mut blocks = blocks(&args.lines)?;
    while let Some((head, lines)) = blocks.next()? {
        events.parse_batch(head, lines, rows);
        let is_waiting = blocks.is_waiting();
        if rows.len() >= ROWS_BYTES || is_waiting {
            out.write(rows)?;
            rows.clear();
        }
        if is_waiting {
            out.flush()?;
        }
        if out.is_closed() {
            return Ok(());
        }
    }
    Ok(())
}

/// Says of each line how it is understood.
pub(crate) fn test(args: &Args, out: &mut Out) -> cli::Result {
    let (mut events, mut rows, mut known) = (events(args), Vec::new(), true);
    let mut blocks = blocks(&args.lines)?;
    while let Some((head, lines)) = blocks.next()? {
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let before = events.counts().clone();
            events.parse_batch(&LogLines { quiet: false, ..head.clone() }, line, &mut rows);
            let now = events.counts();
            let like = like(&before, now);
            known &= like != "text";
            out.emit(&LogMatch { line: now.lines, like })?;
            rows.clear();
        }
    }
    Ok(Answer::from(known))
}

fn events(args: &Args) -> LogParser {
    let rules = Rules { rules: args.rules.clone(), multiline_start: args.multiline_start.clone() };
    LogParser::new(rules, &cli::rfc3339(args.at.time()).to_string())
}

fn blocks(lines: &Input) -> cli::Result<Blocks<InputReader<InterruptibleReader<File>>>> {
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let input = lines.open().context(format!("reading {lines}"))?;
    let path = match lines {
        Input::Stdin => String::new(),
        Input::File(path) => path.display().to_string(),
    };
    Ok(Blocks::new(InputReader::text(InterruptibleReader::new(input, &stop)), lines.to_string(), path))
}

/// What has one more than before.
fn like(before: &Counts, now: &Counts) -> String {
    let rules = before.rules.iter().zip(&now.rules).position(|(before, now)| before < now);
    let kinds = [
        (before.json < now.json, "json"),
        (before.access < now.access, "access"),
        (before.syslog < now.syslog, "syslog"),
        (before.text < now.text, "text"),
    ];
    match (rules, kinds.iter().find(|(more, _)| *more)) {
        (Some(rule), _) => format!("rule {}", rule + 1),
        (None, Some((_, kind))) => (*kind).to_owned(),
        (None, None) => "goes on".to_owned(),
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn told(args: &Args, counts: &Counts) -> cli::Result {
    let Counts { lines, joined, json, access, syslog, text, rules } = counts;
    let own: u64 = rules.iter().sum();
    let (text_of, events) = ("of no known form", counts.events());
    cli::verbose(format!(
        "{lines} lines = {events} events + {joined} joined; {json} JSON, {access} requests, {syslog} syslog, {own} by rules, {text} {text_of}"
    ));
    args.metrics.write(&[
        ("log_parse_lines_total", "Lines read.", *lines as f64),
        ("log_parse_joined_total", "Lines joined to the event before them.", *joined as f64),
        ("log_parse_events_total", "Events printed.", events as f64),
        ("log_parse_unparsed_total", "Events without a known format.", *text as f64),
    ])?;
    Ok(Answer::Yes)
}
