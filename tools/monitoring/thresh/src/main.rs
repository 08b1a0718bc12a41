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
//! - `metric`, `target`, `labels`: which metrics; `*` matches any text
//! - `above`, `below`: `{warning: N, critical: N}`, or one of them
//! - `from: machine`: the limits and the health that come with each value
//! - `hysteresis: N` (or `margin`): an alarm ends only when the value is back within the limit by N
//! - `after: 5m`: an alarm begins only after this time
//! - `ignore: true`: not checked, and not counted
//!
//! `missing: 10m`, beside `limits`, gives a finding `unknown` when no value came for this long. So does
//! a value that the machine could not read, but not an absent part.
//!
//! `hysteresis`, `after` and `missing` need `--state`. With it, the end of an alarm is a finding `pass`.
//! The state is saved only after the reader has consumed the findings; otherwise the next run repeats them.
//!
//! # Exit status
//! 0 no problems, or warnings only; 1 a finding is critical or unknown; 2 invalid arguments, limits or
//! records.

// `limits` parses the limits file. `LimitChecker` matches each metric of the input to a `Limit`, and
// `AlarmState` (`alarm`) evaluates it against the series' previous level.
mod alarm;
mod limits;

use std::io::{BufRead, BufReader};
use std::process::ExitCode;
use std::sync::Arc;

use alarm::AlarmState;
use clap::Parser;
use cli::{Answer, ClockArgs, Context, Input, Out, StateArgs};
use limits::Limits;
use monitoring_records::Metric;
use process::StopSignal;
use records::Finding;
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
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let context = format!("reading {}", args.metrics);
    let mut rows = BufReader::with_capacity(64 << 10, args.metrics.rows(&stop)?);
    let mut checker = LimitChecker {
        limits: &limits,
        alarms: &mut alarms,
        entry_has_matched: vec![false; limits.entries.len()],
        unchecked_metrics: 0,
        is_ok: true,
    };
    let mut line = Vec::new();
    let mut dropped_events = 0_u64;
    while rows.read_until(b'\n', &mut line).context(&context)? > 0 {
        let header: RecordHeader = serde_json::from_slice(&line).invalid(&context)?;
        if !args.findings_only {
            out.write_rows(&line)?;
        }
        match header.record.as_str() {
            "metric" => checker.check_metric(&serde_json::from_slice(&line).invalid(&context)?, out)?,
            // A `scrape` record ends one machine's metrics, so flush them to the next command.
            "scrape" => out.flush()?,
            "hardware-event" if args.findings_only => dropped_events += 1,
            _ => {}
        }
        line.clear();
    }
    if dropped_events > 0 {
        let message = format!("--findings-only drops {dropped_events} log entries");
        cli::warn_with_hint(message, "read --groups logs in a run of its own, whose output is stored");
    }
    let answer = checker.finish(args, out)?;
    args.state.commit(out, STATE_VERSION, &alarms)?;
    Ok(answer)
}

struct LimitChecker<'a> {
    limits: &'a Limits,
    alarms: &'a mut AlarmState,
    /// Whether each entry of `limits` has matched a metric.
    entry_has_matched: Vec<bool>,
    unchecked_metrics: u64,
    is_ok: bool,
}

impl LimitChecker<'_> {
    fn check_metric(&mut self, metric: &Metric, out: &mut Out) -> cli::Result<()> {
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

    fn finish(mut self, args: &Args, out: &mut Out) -> cli::Result {
        if let Some(missing) = self.limits.missing_after {
            let findings = self.alarms.find_missing(args.at.time(), missing);
            self.emit_findings(findings, out)?;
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
