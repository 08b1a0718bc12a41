//! Creates Zabbix low-level discovery data from metrics.
//!
//! It prints one value per target, for zbx-send:
//!
//! ```console
//! $ echo '{"record":"metric","name":"fan_speed_rpm","target":"cp1","value":4200,"unit":"rpm","labels":{"id":"Fans/0","name":"Fan 1"},"time":"2026-01-01T00:00:00Z"}' > m
//! $ zbx-lld --no-scrape m
//! {"record":"zabbix-value","host":"cp1","key":"bareplane.discovery","value":"[{\"{#ID}\":\"Fans/0\",\"{#MEASURE}\":\"fan speed\",\"{#METRIC}\":\"fan_speed_rpm\",\"{#NAME}\":\"Fan 1\",\"{#UNIT_SIGN}\":\"rpm\",\"{#UNIT}\":\"!rpm\"}]"}
//! ```
//!
//! To import the template once, then discover and send every minute from cron:
//!
//! ```sh
//! $ zbx-lld --template > bareplane.yaml                # import it once, and link hosts to it
//! $ redfish-metrics … | zbx-lld --passthrough | zbx-send --server zabbix.lan
//! ```
//!
//! # Items and template
//! The item key is `bareplane[METRIC,ID]`, where ID is the label `id`, or else all labels. The macros
//! are `{#METRIC}`, `{#ID}`, `{#NAME}`, `{#MEASURE}`, `{#UNIT}`, one for each other label such as
//! `{#CHASSIS}`, and the machine's own limits such as `{#UPPER_CRITICAL}`. The metric `scrape_complete`
//! says if the machine was read completely. A sensor with a health of its own also gets a `part_health` item.
//! A fatal limit stands in for a missing critical one.
//!
//! The template needs Zabbix 6.0 or later. It has items, and triggers for the machine's own limits and
//! health, for incomplete readings, and for silent machines; a value equal to a limit is within it. Interface counters are shown as rates,
//! from the second reading on. The second template in the file, `Bareplane checks`, is for
//! `scripts/monitor-check`.
//!
//! # Missing values
//! Zabbix deletes items that a discovery no longer has, in time with their history. So a target that
//! was not read completely, or has no values, gets no discovery (status 1). Parts that are absent or
//! off are left out.
//!
//! A discovery must have all metrics of its target: send several sources through one run.
//!
//! # Exit status
//! 0 every target has its discovery; 1 some have none: a message names each; 2 invalid arguments or
//! records, or no metrics.

// `read_input` groups the records by target into `Targets`, and `discovery` converts each complete target to
// rows of Zabbix macros. `display_name` makes the names in those rows readable and unique.
mod discovery;
mod display_name;

use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use monitoring_records::{Metric, Scrape, ZabbixValue};
use serde_json::Value;

use crate::discovery::Targets;

#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent command-line flag")]
struct Args {
    /// File with metrics; `-` is standard input
    #[arg(value_name = "FILE", default_value = "-")]
    input: Input,
    /// Key of the discovery rule in Zabbix
    #[arg(long, value_name = "KEY", default_value = zabbix::DISCOVERY_KEY)]
    key: String,
    /// Also print the records that were read, after the discoveries
    #[arg(long, visible_alias = "pass")]
    passthrough: bool,
    /// Print only the value of the single target, for a Zabbix external check
    #[arg(long, conflicts_with = "passthrough")]
    raw: bool,
    /// Accept metrics without `scrape` records as complete
    #[arg(long)]
    no_scrape: bool,
    /// Print the Zabbix template and exit
    #[arg(long, exclusive = true)]
    template: bool,
}

/// Input limit; far above the number of records of any real fleet.
const MAX_RECORDS: usize = 2_000_000;

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    if args.template {
        out.write(include_bytes!("../template.yaml"))?;
        return Ok(Answer::Yes);
    }
    let (targets, passthrough) = read_input(args)?;
    let mut all_discovered = true;
    let (target_count, mut printed_count) = (targets.len(), 0);
    for (target, discovery) in targets.into_discoveries(args.no_scrape) {
        match discovery {
            Ok(value) if args.raw && target_count == 1 => out.write(format!("{value}\n").as_bytes())?,
            Ok(_) if args.raw => {
                return Err(Error::invalid(
                    "reading arguments",
                    format!("--raw needs a single target; there are {target_count}"),
                ));
            }
            Ok(value) => out.emit(&ZabbixValue { host: target, key: args.key.clone(), value })?,
            Err(reason) => {
                all_discovered = false;
                cli::warn_with_hint(format!("no discovery of {target}: {}", reason.message), reason.hint);
                continue;
            }
        }
        printed_count += 1;
    }
    if target_count == 0 {
        return Err(Error::invalid(format!("reading {}", args.input), "no metrics"));
    }
    cli::verbose(format!(
        "{target_count} targets = {printed_count} discoveries + {} refused",
        target_count - printed_count
    ));
    passthrough.iter().try_for_each(|record| out.emit(record))?;
    Ok(Answer::from(all_discovered))
}

/// Reads the input. Returns the metrics by target, and the records to print again with `--passthrough`.
fn read_input(args: &Args) -> cli::Result<(Targets, Vec<Value>)> {
    let (mut targets, mut passthrough) = (Targets::default(), Vec::new());
    let context = format!("reading {}", args.input);
    for (number, record) in args.input.records::<Value>()?.enumerate() {
        let record = record?;
        if number == MAX_RECORDS {
            return Err(Error::invalid(&context, format!("more than {MAX_RECORDS} records")));
        }
        let record_context = || format!("{context} record {}", number + 1);
        match record["record"].as_str() {
            Some("metric") => {
                let metric: Metric = serde_json::from_value(record.clone()).invalid(record_context())?;
                targets.add_metric(&metric);
            }
            Some("scrape") => {
                let scrape: Scrape = serde_json::from_value(record.clone()).invalid(record_context())?;
                targets.add_scrape(&scrape);
            }
            // Findings and events do not affect a discovery.
            Some(_) => {}
            None => {
                return Err(Error::invalid(
                    record_context(),
                    "not a record of Bareplane: it has no field `record`",
                ));
            }
        }
        if args.passthrough {
            passthrough.push(record);
        }
    }
    Ok((targets, passthrough))
}
