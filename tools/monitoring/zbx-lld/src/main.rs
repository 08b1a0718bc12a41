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
//! $ redfish-metrics … | zbx-lld --passthrough --state /var/lib/bareplane/discovery | zbx-send --server zabbix.lan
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
//! health; a value equal to a limit is within it. The trigger for a machine that is silent, or never read
//! completely, needs no discovery. Interface counters are shown as rates, from the second reading on. The file's
//! other templates are `Bareplane checks` for `monitor-check`, and `Bareplane platform` for `bareplane monitor`. In all
//! three, the macro `{$BAREPLANE.SENDERS}` has the addresses that may send; by default, any.
//!
//! # Missing values
//! With `--state`, a partial reading discovers all that was read, and keeps what was missed. Without it, such a reading
//! gets no discovery, since Zabbix would delete the items that it lacks. Nor does a target without values. Parts that are
//! absent or off are left out.
//!
//! With `--state` and `--passthrough`, each power supply, fan and drive also gets the metric `part_present`. If one
//! disappears, its problem stays until it returns, or until someone closes the problem in Zabbix.
//!
//! A discovery must have all metrics of its target: send several sources through one run.
//!
//! # Exit status
//! 0 every target has its discovery; 1 some have none: a message names each;
//! 2 invalid arguments or records, or no metrics; 3 the state is locked, or cannot be saved.

// `read_input` groups the records into a `Target` each, and `discovery` converts that to rows of Zabbix macros.
// `display_name` makes the names in those rows readable and unique.
mod discovery;
mod display_name;

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out, StateArgs};
use monitoring_records::presence::KnownParts;
use monitoring_records::{Metric, Scrape, ZabbixValue};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::discovery::{Row, Target};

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
    #[arg(long)]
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
    #[command(flatten)]
    state: StateArgs,
}

/// Content of the `--state` file.
#[derive(Default, Serialize, Deserialize)]
struct SavedState {
    /// The rows of each target's latest discovery, as JSON: parsed rows take several times the memory.
    rows: BTreeMap<String, String>,
    parts: KnownParts,
}

/// Newest format version of [`SavedState`].
const STATE_VERSION: u32 = 1;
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

    let mut state: SavedState = args.state.load(STATE_VERSION)?.unwrap_or_default();
    let has_state = args.state.path().is_some();
    let known_parts = if has_state && args.passthrough { Some(&mut state.parts) } else { None };
    let (targets, passthrough) = read_input(args, known_parts)?;
    let target_count = targets.len();
    let mut printed_count = 0;
    if target_count == 0 {
        return Err(Error::invalid(format!("reading {}", args.input), "no metrics"));
    }

    for (name, target) in targets {
        // A partial reading is completed with the rows of the state. Without a state, it gets no discovery.
        let partial_reason = if has_state { None } else { target.partial_reason.clone() };
        let earlier_rows = if target.partial_reason.is_some() { state.rows.get(&name) } else { None };
        let earlier_rows = earlier_rows.map(|json| serde_json::from_str::<Vec<Row>>(json)).transpose();
        let earlier_rows = earlier_rows.invalid("reading the state")?.unwrap_or_default();
        let rows = match target.into_rows(&earlier_rows, args.no_scrape) {
            Ok(rows) => rows,
            Err(reason) => {
                cli::warn_with_hint(format!("no discovery of {name}: {}", reason.message), reason.hint);
                continue;
            }
        };

        if let Some(reason) = partial_reason {
            let hint =
                "with --state FILE, a partial reading is discovered, and the items that it missed stay";
            cli::warn_with_hint(format!("no discovery of {name}: {reason}"), hint);
            continue;
        }
        if has_state {
            state.rows.insert(name.clone(), serde_json::to_string(&rows).unwrap_or_default());
        }

        let value = discovery::to_json(rows);
        match (args.raw, target_count) {
            (false, _) => out.emit(&ZabbixValue { host: name, key: args.key.clone(), value })?,
            (true, 1) => out.write(format!("{value}\n").as_bytes())?,
            (true, _) => {
                let reason = format!("--raw needs a single target; there are {target_count}");
                return Err(Error::invalid("reading arguments", reason));
            }
        }
        printed_count += 1;
    }

    cli::verbose(format!(
        "{target_count} targets = {printed_count} discoveries + {} refused",
        target_count - printed_count
    ));
    for record in passthrough {
        out.emit(&serde_json::from_str::<Value>(&record).invalid("printing the records")?)?;
    }

    args.state.commit(out, STATE_VERSION, &state)?;
    Ok(Answer::from(printed_count == target_count))
}

/// Reads the input. Returns the metrics by target, and the records to print with `--passthrough`.
/// With `parts`, it also tracks which parts are present, and adds their metric `part_present` to both.
fn read_input(
    args: &Args,
    mut parts: Option<&mut KnownParts>,
) -> cli::Result<(BTreeMap<String, Target>, Vec<String>)> {
    let mut targets = BTreeMap::<_, Target>::new();
    let mut passthrough = Vec::new();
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
                if let Some(parts) = &mut parts {
                    parts.observe(&metric);
                }
                targets.entry(metric.target.clone()).or_default().add_metric(&metric);
            }
            Some("scrape") => {
                let scrape: Scrape = serde_json::from_value(record.clone()).invalid(record_context())?;
                if scrape.was_asked() {
                    let target = targets.entry(scrape.target.clone()).or_default();
                    target.add_scrape(&scrape);
                    for presence in parts.iter_mut().flat_map(|parts| parts.finish_scrape(&scrape)) {
                        target.add_derived(&presence.metric);
                        if presence.metric.value.is_some() {
                            passthrough
                                .push(serde_json::to_string(&presence.metric).invalid(record_context())?);
                        }
                    }
                }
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
            passthrough.push(record.to_string());
        }
    }

    Ok((targets, passthrough))
}
