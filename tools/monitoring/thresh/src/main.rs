//! Checks metrics against limits: your own, or those of the machine.
//!
//! It prints all records it reads, and adds a `finding` after each value beyond a limit:
//!
//! ```console
//! $ cat limits.yaml
//! version: 1
//! limits:
//! - metric: temperature_celsius
//!   labels: {context: intake}
//!   above: {warning: 30, critical: 35}
//! - from: machine
//! $ redfish-metrics --replay bmc | thresh limits.yaml --findings-only | jq -r '[.status, .target, .current, .why] | join(": ")'
//! warn: bmc/Main chassis: 1: the machine reports a fault
//! fail: bmc/Inlet: 36.5 celsius: it is beyond its limit, and critical
//! ```
//!
//! To send metrics and findings to Zabbix:
//!
//! ```sh
//! $ redfish-metrics --target web1=10.0.9.11 … | thresh limits.yaml --state /var/lib/bareplane/thresh |
//!     zbx-send --server zabbix.lan
//! ```
//!
//! # Limits
//! The first entry that matches a metric is used. Metrics without one are not checked; the closing line
//! counts them. Only the limits are required.
//!
//! - `metric`, `target`, `labels`: which metrics; a value may have `*`, `?` and `[0-9]`
//! - `above`, `below`: `{warning: N, critical: N}`, or one of them
//! - `from: machine`: the limits that come with each value
//! - `hysteresis: N`: an alarm ends only when the value is back within the limit by N
//! - `after: 5m`: an alarm begins only after this time
//! - `ignore_health: true`: only the limits count, not the machine's verdict
//! - `ignore: true`: not checked, and not counted
//!
//! A value that equals its limit is within it.
//!
//! # The machine's verdict
//! A `health` other than ok is a finding, also for a part that is offline and has no value, but not for an
//! absent part. A drive that expects to fail is a warning. A `scrape` record with an error is critical; entries
//! match it as the metric `scrape_up`.
//!
//! A value that the machine could not read is `unknown`. So is a part that has lost its health, a machine that was
//! `not-asked` or read in part, and input that is empty or matches no entry (`nothing-checked`).
//!
//! # State
//! `missing: 10m`, beside `limits`, gives a finding `unknown` when no value came for this long, unless the part
//! was reported as absent. A series is identified by its target, name and label `id`, or else all labels.
//!
//! A power supply, fan or drive that was in use and disappears is a finding `part-present`, until it returns or is
//! acknowledged. It is not judged while its machine is off. An entry with `ignore: true` can match it as the
//! metric `part_present`.
//!
//! ```sh
//! $ thresh limits.yaml --state /var/lib/bareplane/thresh --acknowledge 'web1/PSU 2'
//! ```
//!
//! `hysteresis`, `after` and `missing` need `--state`. With it, the end of an alarm is a finding `pass`.
//! The state is saved only after the reader has consumed the findings; otherwise the next run repeats them.
//!
//! # Exit status
//! 0 no problems, or warnings only; 1 a finding is critical or unknown; 2 invalid arguments, limits or
//! records, or a line of more than 16 MiB.

// `limits` parses the limits file. `LimitChecker` matches each metric of the input to a `Limit`, and
// `AlarmState` (`alarm`) evaluates it against the series' previous level.
mod alarm;
mod limits;

use std::process::ExitCode;
use std::sync::Arc;

use alarm::AlarmState;
use clap::Parser;
use cli::{Answer, ClockArgs, Context, Input, Out, StateArgs};
use limits::{Limit, Limits};
use monitoring_records::{Metric, PART_INFO, Scrape};
use ndjson::{Line, LineReader};
use process::StopSignal;
use records::{Finding, Rule, Severity, Status};
use serde::Deserialize;

#[derive(Parser)]
struct Args {
    /// File with the limits
    limits: Input,
    /// File with metrics; `-` is standard input
    #[arg(default_value = "-")]
    metrics: Input,
    /// Print only the findings
    #[arg(long)]
    findings_only: bool,
    /// Forget a part that has disappeared, or all those of a machine, and exit
    #[arg(long, value_name = "MACHINE[/PART]", requires = "state")]
    acknowledge: Option<String>,
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    at: ClockArgs,
}

/// The `record` field of an input line, which gives its type.
#[derive(Deserialize)]
struct RecordHeader {
    #[serde(default)]
    record: String,
}

/// Newest format version of [`AlarmState`].
const STATE_VERSION: u32 = 1;
const MAX_LINE_BYTES: usize = 16 << 20;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let limits = args.limits.parse_document(limits::parse)?;
    if args.state.path().is_none()
        && let Some(key) = limits.stateful_key()
    {
        let message = format!("`{key}` compares with earlier runs");
        return Err(cli::Error::invalid(format!("reading {}", args.limits), message)
            .hint("keep them with --state FILE"));
    }

    let mut alarms: AlarmState = args.state.load(STATE_VERSION)?.unwrap_or_default();
    alarms.migrate_keys();
    if let Some(selector) = &args.acknowledge {
        if !alarms.acknowledge(selector) {
            return Err(cli::Error::invalid(format!("acknowledging {selector}"), "no such part is missing"));
        }
        return args.state.save(STATE_VERSION, &alarms).map(|()| Answer::Yes);
    }

    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let context = format!("reading {}", args.metrics);
    let mut lines = LineReader::new(args.metrics.rows(&stop)?, MAX_LINE_BYTES);
    let mut checker = LimitChecker {
        args,
        limits: &limits,
        alarms: &mut alarms,
        entry_has_matched: vec![false; limits.entries.len()],
        unchecked_metrics: 0,
        dropped_events: 0,
        is_ok: true,
    };

    while lines.fill().context(&context)? {
        while let Some(line) = lines.next_line() {
            checker.check_line(&line, out)?;
        }
    }
    if let Some(line) = lines.unterminated_line() {
        checker.check_line(&line, out)?;
    }

    let answer = checker.finish(out)?;
    args.state.commit(out, STATE_VERSION, &alarms)?;
    Ok(answer)
}

const NOTHING_CHECKED: Rule =
    Rule::new("thresh", "nothing-checked", Severity::Medium, "no metric was read to which a limit applies");

struct LimitChecker<'a> {
    args: &'a Args,
    limits: &'a Limits,
    alarms: &'a mut AlarmState,
    entry_has_matched: Vec<bool>,
    unchecked_metrics: u64,
    dropped_events: u64,
    is_ok: bool,
}

impl LimitChecker<'_> {
    fn check_line(&mut self, line: &Line, out: &mut Out) -> cli::Result<()> {
        let context = format!("reading {} line {}", self.args.metrics, line.number);
        if line.is_too_long() {
            return Err(cli::Error::invalid(context, "longer than 16 MiB"));
        }
        if line.bytes.trim_ascii().is_empty() {
            return Ok(());
        }

        let header: RecordHeader = serde_json::from_slice(line.bytes).invalid(&context)?;
        if !self.args.findings_only {
            out.write_rows(&[line.bytes, b"\n"].concat())?;
        }

        match header.record.as_str() {
            "metric" => self.check_metric(&serde_json::from_slice(line.bytes).invalid(&context)?, out)?,
            "scrape" => {
                self.check_scrape(&serde_json::from_slice(line.bytes).invalid(&context)?, out)?;
                // A `scrape` record ends one machine's metrics, so flush them to the next command.
                out.flush()?;
            }
            "hardware-event" if self.args.findings_only => self.dropped_events += 1,
            _ => {}
        }

        Ok(())
    }

    /// Reports a machine that could not be read, also if no entry matches it.
    fn check_scrape(&mut self, scrape: &Scrape, out: &mut Out) -> cli::Result<()> {
        let metric = alarm::scrape_metric(scrape);
        let default_limit = Limit::of_machine();
        let entry = self.limits.find_match(&metric);
        if let Some((index, _)) = &entry {
            self.entry_has_matched[*index] = true;
        }

        // An entry with `above` or `below` is meant for the target's readings, so it does not apply to `scrape_up`.
        let limit = entry.map(|(_, limit)| limit).filter(|limit| limit.from_machine || limit.ignore);
        let limit = limit.unwrap_or(&default_limit);
        if !scrape.was_asked() {
            return self.emit_findings((!limit.ignore).then(|| alarm::incomplete_finding(scrape)), out);
        }
        if !scrape.complete && scrape.error.is_none() && !limit.ignore {
            self.emit_findings([alarm::incomplete_finding(scrape)], out)?;
        }

        let finding = self.alarms.evaluate(&metric, limit).map(|finding| {
            let reason = scrape.why.as_deref().or(scrape.error.as_deref()).unwrap_or_default();
            match finding.status {
                Status::Fail => {
                    Finding { why: format!("it could not be read: {reason}"), current: None, ..finding }
                }
                _ => finding,
            }
        });

        let mut presences = self.alarms.parts.finish_scrape(scrape);
        presences.retain(|presence| {
            self.limits.find_match(&presence.metric).is_none_or(|(_, limit)| !limit.ignore)
        });
        self.emit_findings(
            finding.into_iter().chain(presences.iter().filter_map(alarm::presence_finding)),
            out,
        )
    }

    fn check_metric(&mut self, metric: &Metric, out: &mut Out) -> cli::Result<()> {
        self.alarms.parts.observe(metric);
        if metric.name == PART_INFO {
            return Ok(());
        }

        let Some((index, limit)) = self.limits.find_match(metric) else {
            self.unchecked_metrics += 1;
            return Ok(());
        };
        self.entry_has_matched[index] = true;
        let finding = self.alarms.evaluate(metric, limit);
        self.emit_findings(finding, out)
    }

    fn emit_findings(
        &mut self,
        findings: impl IntoIterator<Item = Finding>,
        out: &mut Out,
    ) -> cli::Result<()> {
        self.is_ok &= out.emit_findings(findings)? == Answer::Yes;
        Ok(())
    }

    fn finish(mut self, out: &mut Out) -> cli::Result {
        let args = self.args;
        if self.dropped_events > 0 {
            let message = format!("--findings-only drops {} log entries", self.dropped_events);
            cli::warn_with_hint(message, "read --groups logs in a run of its own, whose output is stored");
        }
        if let Some(missing) = self.limits.missing_after {
            let findings = self.alarms.find_missing(args.at.time(), missing);
            self.emit_findings(findings, out)?;
        }

        // `missing` decides how long there may be no values.
        let may_be_empty = self.limits.missing_after.is_some() && self.unchecked_metrics == 0;
        if self.is_ok && !self.entry_has_matched.contains(&true) && !may_be_empty {
            self.emit_findings([NOTHING_CHECKED.finding(&args.metrics.to_string(), Status::Unknown)], out)?;
        }

        for (limit, _) in self
            .limits
            .entries
            .iter()
            .zip(&self.entry_has_matched)
            .filter(|(limit, is_matched)| !**is_matched && !limit.ignore)
        {
            if let Some(selector) = limit.describe_selector() {
                cli::warn(format!("{}: no metric matches line {}: {selector}", args.limits, limit.line));
            }
        }

        if self.unchecked_metrics > 0 {
            let hint = "a last entry `from: machine` uses the limits that machines report";
            cli::warn_with_hint(
                format!("{} metrics have no limit in {}", self.unchecked_metrics, args.limits),
                hint,
            );
        }
        Ok(Answer::from(self.is_ok))
    }
}
