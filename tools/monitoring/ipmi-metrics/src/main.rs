//! Reads sensors and event logs over IPMI.
//!
//! For each machine it prints a `metric` record per value and a `scrape` record, which says if anything
//! is missing. If a machine supports Redfish, redfish-metrics gives more, under the same names.
//!
//! An unreachable host and a wrong password give different errors:
//!
//! ```console
//! $ BMC=secret ipmi-metrics --target cp1=127.0.0.1:1 --user monitor --password env:BMC >scrape; echo "status $?"
//! ipmi-metrics: asking cp1: no service on this port
//! status 3
//! $ jq -r .error scrape
//! refused
//! ```
//!
//! To read one machine, or all machines of the platform:
//!
//! ```sh
//! $ ipmi-metrics --target 10.0.9.11 --user monitor --password file:/etc/bareplane/bmc
//! $ inventory nodes platform.yaml | ipmi-metrics --targets-from - --user monitor --password env:BMC |
//!     thresh limits.yaml | zbx-send --server zabbix.lan
//! $ ipmi-metrics --target cp1=10.0.9.11 … --format prometheus --out /var/lib/node_exporter/bmc.prom
//! $ ipmi-metrics --target cp1=10.0.9.11 … --groups logs --state /var/lib/bareplane/bmc-logs
//! ```
//!
//! # Logins
//! `--user`, `--password` and `--kg` apply to machines without their own. Those come from `hosts[].bmc` of
//! the platform document, or with precedence from `--logins`, by name or address:
//!
//! ```yaml
//! version: 1
//! targets:
//!   cp1: {user: ADMIN, password: "file:/etc/bareplane/bmc/cp1"}
//!   10.0.9.12: {password: "env:BMC2", kg: "env:KG2"}
//! ```
//!
//! The same file serves redfish-metrics(1) and snmp-metrics(1). A key is hexadecimal if it begins with `0x` or
//! has more than 20 digits.
//!
//! # In-band
//! `--target cp1=/dev/ipmi0` reads the machine's own controller through the kernel, without network or login.
//! It needs the modules `ipmi_si` and `ipmi_devintf`, and usually root.
//!
//! # Values
//! A measuring sensor has a metric such as `temperature_celsius`, with its limits and, in `health`, the
//! machine's own rating. A sensor with states has the metric `part_health`: 0 ok, 1 warning, 2
//! critical, for the worst of them; null if only the vendor knows their meaning.
//!
//! A part that is absent, disabled or unreadable has no value; `state` gives the cause. Names can
//! repeat: the label `id`, the sensor number, does not.
//!
//! redfish-metrics(1) describes the output for Prometheus, `--listen`, and the time limits for many machines.
//!
//! # Groups
//! - `sensors`
//! - `power`: power use of the whole machine, if the controller supports DCMI
//! - `system`: whether the machine is on, its faults, and how full its event log is
//! - `logs`: new log entries, only on request
//!
//! # State
//! `--state` saves the sensor list, which is slow to read, and the position in the event log. A log
//! that was cleared, or lost the last entry read, is read from the start.
//!
//! Entries count as delivered once the reader of the output has consumed them. A Prometheus page cannot
//! hold them: with one, logs are not read, and their entries stay new.
//!
//! # Exit status
//! 0 everything was read; 1 something is missing: see the `scrape` records; 2 or 3 no machine could be
//! read. To check the values, use thresh(1).

// `run` reads every target with the `ipmi` crate, using the login from `access`. `SavedState` keeps each
// machine's sensor list and event log position between runs.
mod access;

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use clap::Parser;
use cli::{Out, StateArgs, WatchArgs};
use ipmi::{Bmc, Group, ReadOptions, SdrCache, SelCursor, SessionOptions};
use metric_options::{
    MetricOutputArgs, Reading, ScrapeJob, ScrapeTarget, ScrapeTargetArgs, choice_parser, login_failure,
};
use serde::{Deserialize, Serialize};

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    watch: WatchArgs,
    /// Groups to read [default: all but logs]
    #[arg(long, value_name = "GROUP", value_delimiter = ',', value_parser = choice_parser(&Group::ALL))]
    groups: Vec<Group>,
    #[command(flatten)]
    output: MetricOutputArgs,
    #[command(flatten)]
    state: StateArgs,
    #[command(flatten)]
    targets: ScrapeTargetArgs,
    #[command(flatten)]
    access: access::Options,
}

/// Content of the `--state` file: the cached sensor list and event log position of each machine.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct SavedState {
    machines: BTreeMap<String, MachineState>,
    /// The first machine that the last run did not ask.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next_target: Option<String>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct MachineState {
    sensors: SdrCache,
    log: SelCursor,
}

/// Newest format version of [`SavedState`].
const STATE_VERSION: u32 = 1;

const METRIC_HELP: &[(&str, &str)] = &[
    ("power_on", "1 if the machine is on."),
    ("event_log_entries", "Entries of the event log."),
    ("event_log_free_bytes", "Free space in the event log."),
];

fn main() -> ExitCode {
    platform_options::main(&cli::tool!(), platform_options::Service::Bmc, run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let machines = args.targets.resolve(|host| host.bmc.as_ref().map(|bmc| bmc.address.to_string()))?;
    // A missing login fails only its machine. If no machine has one, the first error ends the run.
    if machines.iter().all(|machine| args.access.user(machine).is_err()) {
        args.access.user(&machines[0])?;
    }

    let mut saved_state: SavedState = args.state.load(STATE_VERSION)?.unwrap_or_default();
    let groups = selected_groups(args);
    let job = ScrapeJob {
        source: "ipmi",
        help: METRIC_HELP,
        targets: &machines,
        jobs: args.targets.jobs,
        output: &args.output,
        is_resumable: args.watch.is_repeated() || args.state.path().is_some(),
    };

    args.watch.run(out, |cycle, out| {
        let secrets = args.access.read_secrets()?;
        let new_state = Mutex::new(saved_state.clone());
        let mut next_target = saved_state.next_target.clone();
        let answer = job.scrape_all(&mut next_target, cycle, out, |target, cycle| {
            let session_options = match args.access.to_session_options(target, &secrets, cycle) {
                Ok(session_options) => session_options,
                Err(error) => return Reading::failed(login_failure(&error)),
            };
            let mut machine = saved_state.machines.get(&target.name).cloned().unwrap_or_default();
            let reading = read_machine(&groups, target, &session_options, &mut machine);
            let mut new_state = new_state.lock().unwrap_or_else(PoisonError::into_inner);
            new_state.machines.insert(target.name.clone(), machine);
            reading
        });

        let new_state =
            SavedState { next_target, ..new_state.into_inner().unwrap_or_else(PoisonError::into_inner) };
        if new_state != saved_state && args.state.commit(out, STATE_VERSION, &new_state)? {
            saved_state = new_state;
        }
        answer
    })
}

/// Reads one BMC, and updates the sensor cache and log position in `machine`.
fn read_machine(
    groups: &BTreeSet<Group>,
    target: &ScrapeTarget,
    session_options: &SessionOptions,
    machine: &mut MachineState,
) -> Reading {
    let mut bmc = match Bmc::open(&target.address, session_options, machine.sensors.cipher()) {
        Ok(bmc) => bmc,
        Err(error) => return Reading::failed(error.reason),
    };
    let request = ReadOptions {
        groups: groups.clone(),
        sdr_cache: machine.sensors.clone(),
        sel_cursor: machine.log.clone(),
    };

    let bmc_reading = ipmi::read(&mut bmc, &request);
    machine.sensors = bmc_reading.sdr_cache;
    machine.log = bmc_reading.sel_cursor;

    Reading {
        metrics: bmc_reading.metrics,
        events: bmc_reading.events,
        missed_items: bmc_reading.missed,
        requests: bmc.requests(),
        failure: bmc_reading.fatal_error.map(|error| error.reason),
        ..Reading::default()
    }
}

fn selected_groups(args: &Args) -> BTreeSet<Group> {
    let default_groups = [Group::Sensors, Group::Power, Group::System];
    let mut groups =
        if args.groups.is_empty() { default_groups.into() } else { args.groups.iter().copied().collect() };
    args.output.skip_logs_on_page(&mut groups, &Group::Logs);
    groups
}
