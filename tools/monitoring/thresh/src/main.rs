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

mod judge;
mod limits;

use std::io::{BufRead, BufReader};
use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use cli::{Answer, ClockArgs, Context, Input, Out, StateArgs};
use judge::Memory;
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

/// What kind of record a line holds.
#[derive(Deserialize)]
struct Head {
    #[serde(default)]
    record: String,
}

/// The newest form of [`Memory`].
const STATE_VERSION: u32 = 1;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let limits = args.limits.parse_document(limits::parse)?;
    if args.state.path().is_none()
        && let Some(what) = limits.remembers()
    {
        let why = format!("`{what}` compares with earlier runs");
        return Err(
            cli::Error::invalid(format!("reading {}", args.limits), why).hint("keep them with --state FILE")
        );
    }
    let mut memory: Memory = args.state.load(STATE_VERSION)?.unwrap_or_default();
    let stop = Arc::new(StopSignal::on_signals().context("catching signals")?);
    let doing = format!("reading {}", args.metrics);
    let mut rows = BufReader::with_capacity(64 << 10, args.metrics.rows(&stop)?);
    let mut run = Run {
        limits: &limits,
        memory: &mut memory,
        used: vec![false; limits.all.len()],
        unjudged: 0,
        well: true,
    };
    let mut line = Vec::new();
    let mut dropped_events = 0_u64;
    while rows.read_until(b'\n', &mut line).context(&doing)? > 0 {
        let head: Head = serde_json::from_slice(&line).invalid(&doing)?;
        if !args.findings_only {
            pass_on(&line, out)?;
        }
        match head.record.as_str() {
            "metric" => run.metric(&serde_json::from_slice(&line).invalid(&doing)?, out)?,
            // One machine is through: whoever watches hears of it now.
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
    let answer = run.end(args, out)?;
    args.state.commit(out, STATE_VERSION, &memory)?;
    Ok(answer)
}

fn pass_on(line: &[u8], out: &mut Out) -> cli::Result<()> {
    if out.is_json() {
        return out.write(line);
    }
    let record: serde_json::Value = serde_json::from_slice(line).invalid("printing a record")?;
    out.emit(&record)
}

struct Run<'a> {
    limits: &'a Limits,
    memory: &'a mut Memory,
    /// Which entries of the limits fitted something.
    used: Vec<bool>,
    unjudged: u64,
    well: bool,
}

impl Run<'_> {
    fn metric(&mut self, metric: &Metric, out: &mut Out) -> cli::Result<()> {
        let Some((number, limit)) = self.limits.of(metric) else {
            self.unjudged += 1;
            return Ok(());
        };
        self.used[number] = true;
        let finding = self.memory.judge(metric, limit);
        self.say(finding, out)
    }

    fn say(&mut self, findings: impl IntoIterator<Item = Finding>, out: &mut Out) -> cli::Result<()> {
        self.well &= out.emit_findings(findings)? == Answer::Yes;
        Ok(())
    }

    fn end(mut self, args: &Args, out: &mut Out) -> cli::Result {
        if let Some(missing) = self.limits.missing {
            let gone = self.memory.missing(args.at.time(), missing);
            self.say(gone, out)?;
        }
        for (limit, _) in
            self.limits.all.iter().zip(&self.used).filter(|(limit, used)| !**used && !limit.ignore)
        {
            if let Some(what) = limit.names() {
                cli::warn(format!("{}: no metric matches line {}: {what}", args.limits, limit.line));
            }
        }
        if self.unjudged > 0 {
            let way = "a last entry `from: machine` uses the limits that machines report";
            cli::warn_with_hint(format!("{} metrics have no limit in {}", self.unjudged, args.limits), way);
        }
        Ok(Answer::from(self.well))
    }
}
